/* SPDX-License-Identifier: MIT
 *
 * The error replies of units that are refused; see unit.h. */
#include <inttypes.h>
#include <stdio.h>

#include "store/store.h"

#define OOM "OOM command not allowed when used memory > 'maxmemory': "

/* Those that name no limit. */
static const char *const TEXTS[FAILURE_COUNT] = {
    [FAILURE_READ_ONLY] = "NOPERM this token or request may only read",
    [FAILURE_VALUE_SIZE] = ("ERR string exceeds maximum allowed size: see max_value_bytes of the "
                            "table. If that is 16MiB, strings and the values of hash fields may "
                            "have 128MiB, and APPEND, SETRANGE and the commands for bits go up to "
                            "512MiB. Other elements and keys stay within 16MiB"),
    [FAILURE_DISK_FULL] = "MISCONF the disk is full, so nothing was written; DEL still works",
    [FAILURE_DAMAGED] = "ERR this key is damaged, or was written by a newer version of kvs",
    [FAILURE_UNKNOWN_TYPE] = (WRONG_TYPE ": its type needs a newer version of kvs"),
    [FAILURE_SCRIPT_MEMORY] = ("ERR the script was stopped and undone, because it needed more than "
                               "scripts.memory_limit"),
};

enum failure failure_of_write(int rc)
{
    switch (rc) {
    case KVS_ECANCELED:
        return FAILURE_CANCELED;
    case KVS_EACCES:
        return FAILURE_READ_ONLY;
    case KVS_ETOOBIG:
        return FAILURE_VALUE_SIZE;
    case KVS_ETOOMANY:
        return FAILURE_WRITE_LIMIT;
    case KVS_ENOSPC:
        return FAILURE_DISK_FULL;
    default:
        return FAILURE_MEMORY;
    }
}

void unit_vfail(struct request *r, const char *fmt, va_list args)
{
    if (r->unit.failure == FAILURE_NONE) {
        r->unit.failure = FAILURE_WORDED;
        (void)vsnprintf(r->db->unit_texts.error, sizeof r->db->unit_texts.error, fmt, args);
    }
}

void unit_fail(struct request *r, const char *fmt, ...)
{
    va_list args;

    va_start(args, fmt);
    unit_vfail(r, fmt, args);
    va_end(args);
}

static void reply_full(struct request *r)
{
    if ((r->txn->flags & KVS_TXN_TABLE_FULL) != 0) {
        reply_error(&r->out,
                    OOM
                    "table '%.*s' is full, so nothing was written. See its max_bytes and max_items",
                    (int)r->txn->table.len, r->txn->table.ptr);
    } else {
        reply_error(&r->out,
                    OOM "the server has no room, so nothing was written. See its memory_limit");
    }
}

void reply_failure(struct request *r)
{
    switch (r->unit.failure) {
    case FAILURE_MEMORY:
        reply_full(r);
        break;
    case FAILURE_DENIED:
        reply_denial(&r->out, DENIAL_COMMAND, r->command);
        break;
    case FAILURE_CHANNEL_DENIED:
        reply_denial(&r->out, DENIAL_CHANNEL, r->command);
        break;
    case FAILURE_WRITE_LIMIT:
        reply_error(&r->out,
                    "ERR a command, transaction or script may write at most %" PRIu64
                    " items and %" PRIu64 " MiB, "
                    "so nothing was written: do it in smaller steps, or %s",
                    r->txn->writes_max, r->txn->size_max >> 20,
                    r->txn->writes_max == KVS_UNIT_WRITES_MAX
                        ? "upgrade all servers"
                        : "raise procedures.writes_max and procedures.size_max of service-storage");
        break;
    case FAILURE_SCRIPT_TIME:
        reply_error(&r->out,
                    "ERR the script was stopped and undone, because it ran too long: the limit is "
                    "%" PRIu64 " ms (scripts.timeout), and %u times that for a transaction",
                    r->db->redis->conf->script_timeout_ms, UNIT_TIMEOUTS);
        break;
    case FAILURE_COMMAND_TIME:
        reply_error(&r->out,
                    "ERR the command or transaction was stopped and undone, because it ran too "
                    "long: the limit is %" PRIu64 " ms (commands.timeout). Do it in smaller steps, "
                    "as with SCAN",
                    r->db->redis->conf->command_timeout_ms);
        break;
    case FAILURE_PUBLISH_LIMIT:
        reply_error(&r->out,
                    "ERR a transaction or script may publish at most %u MiB, so nothing was done",
                    PUBLISHED_SIZE_MAX >> 20);
        break;
    case FAILURE_REPLY_SIZE:
        reply_error(&r->out, "ERR the reply would exceed %u MiB, so nothing was done: ask for less",
                    r->unit.reply_size_max >> 20);
        break;
    case FAILURE_WORDED:
        reply_line(&r->out, '-', kvs_slice_str(r->db->unit_texts.error));
        break;
    case FAILURE_PUBLISH_REFUSED:
        reply_line(&r->out, '-', r->clearance.rest);
        break;
    default:
        reply_error(&r->out, "%s", TEXTS[r->unit.failure]);
    }
}
