/* SPDX-License-Identifier: MIT
 *
 * Commands about the server. They may be part of a transaction or a script, so they are here and
 * not in the transport. */
#include <inttypes.h>

#include "changes.h"

#define STREAM_BLOCK_NAME "stream-node-max-entries"

void cmd_ping(struct call *c)
{
    if (c->argc > 2) {
        reply_wrong_arity(c->out, c->command->name);
    } else if (c->argc == 2) {
        reply_bulk(c->out, c->argv[1]);
    } else {
        reply_status(c->out, "PONG");
    }
}

void cmd_echo(struct call *c)
{
    reply_bulk(c->out, c->argv[1]);
}

void cmd_time(struct call *c)
{
    char text[NUMBER_TEXT_SIZE];

    reply_array(c->out, 2);
    reply_bulk(c->out, integer_text((int64_t)(c->txn->now_ms / 1000), text));
    reply_bulk(c->out, integer_text((int64_t)(c->txn->now_ms % 1000 * 1000), text));
}

/* kvs looks like a server without replicas. Its own have a write before it is acknowledged. */
void cmd_wait(struct call *c)
{
    int64_t number;

    if (arg_integer(c, 1, &number) && arg_least(c, 2, 0, "ERR timeout is negative", &number)) {
        reply_int(c->out, 0);
    }
}

static const char *eviction_policy(const struct call *c)
{
    return (c->txn->flags & KVS_TXN_EVICTS) != 0 ? "allkeys-lru" : "noeviction";
}

/* ---- CONFIG ---------------------------------------------------------------------------------- */

/* Settings of Redis that programs ask for, with the values that describe kvs best. */
static const char *const SETTINGS[][2] = {
    {"appendfsync", "always"},
    {"appendonly", "yes"},
    {"databases", "16"},
    {"maxmemory", "0"},
    {"maxmemory-policy", NULL},
    {"notify-keyspace-events", ""},
    {"save", ""},
    {"proto-max-bulk-len", "16777216"},
    {STREAM_BLOCK_NAME, NULL},
    {"timeout", "0"},
};

static void reply_setting(struct call *c, const char *name, const char *value)
{
    char text[NUMBER_TEXT_SIZE];

    reply_text(c->out, name);
    if (strcmp(name, STREAM_BLOCK_NAME) == 0) {
        reply_bulk(c->out, integer_text((int64_t)c->request->db->stream_block, text));
    } else if (strcmp(name, NOTIFY_SETTING) == 0) {
        reply_bulk(c->out, notifications_text(c->request->db, text));
    } else {
        reply_text(c->out, value == NULL ? eviction_policy(c) : value);
    }
}

static void config_get(struct call *c)
{
    size_t at = c->out->buf->len;
    uint64_t count = 0;

    for (size_t k = 0; k < KVS_ARRAY_COUNT(SETTINGS); k++) {
        uint32_t i = 2;

        while (i < c->argc && !arg_is(c, i, SETTINGS[k][0]) &&
               !glob_matches(c, c->argv[i], kvs_slice_str(SETTINGS[k][0]))) {
            i++;
        }
        if (i < c->argc) {
            reply_setting(c, SETTINGS[k][0], SETTINGS[k][1]);
            count++;
        }
    }
    reply_head_at(c->out, at, AS_MAP, count);
}

/* Whether a setting only tunes how Redis works inside, or already has this value. */
static int changes_nothing(struct call *c, struct kvs_slice name, struct kvs_slice value)
{
    static const char *const PATTERNS[] = {"*-max-listpack-*",
                                           "*-max-ziplist-*",
                                           "set-max-intset-entries",
                                           "stream-node-max-bytes",
                                           "hll-sparse-max-bytes",
                                           "list-compress-depth",
                                           "lazyfree-*",
                                           "hz"};

    if (is_word(name, "requirepass")) {
        return value.len == 0; /* there are only tokens */
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(SETTINGS); i++) {
        if (is_word(name, SETTINGS[i][0])) {
            return is_word(value, SETTINGS[i][1] == NULL ? eviction_policy(c) : SETTINGS[i][1]);
        }
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(PATTERNS); i++) {
        if (glob_matches(c, kvs_slice_str(PATTERNS[i]), name)) {
            return 1;
        }
    }
    return 0;
}

static void config_set(struct call *c)
{
    int64_t block = (int64_t)c->request->db->stream_block;
    uint32_t notify_at = 0;

    for (uint32_t i = 2; i < c->argc; i += 2) {
        if (arg_is(c, i, STREAM_BLOCK_NAME)) {
            if (!call_check(c, (c->txn->flags & KVS_TXN_READ_ONLY) != 0 ? KVS_EACCES : 0) ||
                !arg_least(c, i + 1, 0, NOT_POSITIVE, &block)) {
                return;
            }
        } else if (arg_is(c, i, NOTIFY_SETTING)) {
            notify_at = i + 1;
        } else if (!changes_nothing(c, c->argv[i], c->argv[i + 1])) {
            reply_error(c->out,
                        "ERR CONFIG SET failed: kvs cannot set '%.*s'. Limits and eviction are "
                        "settings of the table: see kvsctl tables change --help",
                        (int)c->argv[i].len, c->argv[i].ptr);
            return;
        }
    }
    if (notify_at != 0 && !notifications_set(c, notify_at)) {
        return;
    }
    c->request->db->stream_block = (uint64_t)block;
    reply_ok(c->out);
}

void cmd_config(struct call *c)
{
    if (arg_is(c, 1, "get") && c->argc > 2) {
        config_get(c);
    } else if (arg_is(c, 1, "set") && c->argc > 2 && c->argc % 2 == 0) {
        config_set(c);
    } else {
        refuse_subcommand(c);
    }
}

/* ---- INFO ------------------------------------------------------------------------------------ */

/* The facts of the transport end with the beginning of the line for this database. */
static void info_write(struct call *c, struct kvs_buf *b)
{
    struct kvs_slice facts = c->request->facts, database = kvs_slice_str("db0");
    struct kvs_txn_counts n;

    c->txn->count(c->txn, &n);
    if (facts.len > 0) {
        database = kvs_slice(facts.ptr + facts.len, 0);
        while (database.ptr > facts.ptr && database.ptr[-1] != '\n') {
            database = kvs_slice(database.ptr - 1, database.len + 1);
        }
        kvs_buf_append(b, facts.ptr, facts.len - database.len);
    } else { /* in a script, or over HTTP */
        kvs_buf_append_str(b, "# Server\r\nredis_version:" REDIS_VERSION
                              "\r\nredis_mode:standalone\r\n");
    }
    kvs_buf_printf(b,
                   "# Memory\r\nused_memory:%" PRIu64 "\r\nused_memory_human:%.2fM\r\n"
                   "maxmemory:0\r\nmaxmemory_policy:%s\r\n"
                   "# Persistence\r\nloading:0\r\naof_enabled:1\r\n"
                   "# Stats\r\nevicted_keys:%" PRIu64 "\r\nkeyspace_hits:%" PRIu64 "\r\n"
                   "keyspace_misses:%" PRIu64 "\r\n"
                   "# Replication\r\nrole:master\r\nconnected_slaves:0\r\n"
                   "# Cluster\r\ncluster_enabled:0\r\n# Keyspace\r\n",
                   n.memory_bytes, (double)n.memory_bytes / (1 << 20), eviction_policy(c),
                   n.evictions, n.hits, n.misses);
    if (n.items > 0) {
        kvs_buf_printf(b, "%.*s:keys=%" PRIu64 ",expires=%" PRIu64 ",avg_ttl=0\r\n",
                       (int)database.len, database.ptr, n.items, n.expiring);
    }
}

static int is_asked_for(const struct call *c, struct kvs_slice title)
{
    static const char *const ALL[] = {"all", "default", "everything", NULL};
    char name[NUMBER_TEXT_SIZE] = "";

    for (size_t i = 2; i < title.len && i < sizeof name; i++) {
        name[i - 2] = (char)(title.ptr[i] == '\r' ? '\0' : title.ptr[i] | 0x20);
    }
    for (uint32_t i = 1; i < c->argc; i++) {
        if (arg_is(c, i, name) || arg_among(c, i, ALL) >= 0) {
            return 1;
        }
    }
    return c->argc == 1;
}

void cmd_info(struct call *c)
{
    struct kvs_buf all, chosen;
    struct kvs_slice rest;
    int is_chosen = 0;

    buf_init(&all, c->request->db);
    buf_init(&chosen, c->request->db);
    info_write(c, &all);
    for (rest = kvs_buf_slice(&all); rest.len > 0;) {
        const char *end = memchr(rest.ptr, '\n', rest.len);
        struct kvs_slice line = {rest.ptr, end == NULL ? rest.len : (size_t)(end + 1 - rest.ptr)};

        if (line.ptr[0] == '#') {
            is_chosen = is_asked_for(c, line);
            kvs_buf_append_str(&chosen, is_chosen && chosen.len > 0 ? "\r\n" : "");
        }
        kvs_buf_append(&chosen, line.ptr, is_chosen ? line.len : 0);
        rest = kvs_slice(rest.ptr + line.len, rest.len - line.len);
    }
    if (call_check(c, all.failed || chosen.failed ? KVS_ENOMEM : 0)) {
        reply_verbatim(c->out, kvs_buf_slice(&chosen));
    }
    kvs_buf_fini(&all);
    kvs_buf_fini(&chosen);
}
