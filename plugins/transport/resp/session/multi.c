/* SPDX-License-Identifier: MIT
 *
 * MULTI and WATCH: a transaction until it is sent; see session.h.
 *
 *   NONE -- MULTI --> QUEUING -- a command is refused --> FAILED
 *     ^------ EXEC, DISCARD, RESET: multi_end, which also forgets the watches
 *
 * The leader keeps nothing for a transaction. WATCH returns the versions of its keys in a note, and
 * EXEC sends them back with the commands. */
#include "session.h"

void multi_init(struct conn *c)
{
    conn_buf_init(c, &c->multi->queued);
    conn_buf_init(c, &c->multi->rows);
    conn_buf_init(c, &c->multi->watches);
}

void multi_weigh(const struct multi *m, struct weight *w)
{
    weigh(w, &m->queued);
    weigh(w, &m->rows);
    weigh(w, &m->watches);
}

void multi_end(struct multi *m)
{
    m->state = MULTI_NONE;
    m->flags = m->count = m->is_sent = m->has_long_value = 0;
    kvs_buf_fini(&m->queued);
    kvs_buf_fini(&m->rows);
    kvs_buf_fini(&m->watches);
}

/* ---- the queue ------------------------------------------------------------------------------- */

int multi_takes(const struct multi *m, const struct command *command)
{
    return m->state != MULTI_NONE && command->id != CMD_exec && command->id != CMD_discard &&
           command->id != CMD_quit && command->id != CMD_reset;
}

static int is_allowed(const struct local *l)
{
    int64_t database;

    if (l->command->id == CMD_select) { /* which must change nothing */
        return integer_parse(l->argv[1], &database) && database == l->conn->database;
    }
    return !command_is(l->command, NO_MULTI) &&
           !(l->command->id == CMD_client && local_is(l, 1, "reply"));
}

int multi_queue(const struct local *l, struct kvs_slice bytes)
{
    struct multi *m = l->conn->multi;
    uint32_t size_max;

    if (!is_allowed(l)) {
        reply_error(l->out, "ERR Command '%s' not allowed inside a transaction",
                    l->command->id == CMD_client ? "client|reply" : l->command->name);
        return 0;
    }
    m->has_long_value |= bytes.len > KVS_VALUE_SIZE_MAX && takes_long_values(l->command);
    size_max = m->has_long_value ? LONG_UNIT_SIZE_MAX : COMMAND_SIZE_MAX;
    if (m->queued.len + m->watches.len + bytes.len > size_max) {
        reply_error(l->out, "ERR a transaction may have %u MiB", size_max >> 20);
        return 0;
    }
    if (m->state == MULTI_QUEUING) {
        row_add(&m->rows, m->queued.len, l->command, l->argc);
        kvs_buf_append(&m->queued, bytes.ptr, bytes.len);
        m->flags |= flags_of(l->command);
        m->count++;
    }
    reply_status(l->out, "QUEUED");
    return 1;
}

void multi_fail(struct multi *m)
{
    if (m->state == MULTI_QUEUING) {
        m->state = MULTI_FAILED;
    }
}

void multi_watch(struct conn *c, struct kvs_slice note)
{
    struct multi *m = c->multi;

    m->watched_database =
        m->watches.len == 0 || m->watched_database == c->database ? c->database : CHANNELS_DB;
    kvs_buf_append(&m->watches, note.ptr, note.len);
    m->watches.failed |= m->watches.len > COMMAND_SIZE_MAX;
}

/* ---- the commands ---------------------------------------------------------------------------- */

void multi_begin(const struct local *l)
{
    l->conn->multi->state = MULTI_QUEUING;
    reply_ok(l->out);
}

void multi_exec(const struct local *l)
{
    struct multi *m = l->conn->multi;

    if (m->state == MULTI_NONE) {
        reply_error(l->out, "ERR EXEC without MULTI");
        return;
    }
    if (m->state == MULTI_FAILED) {
        reply_error(l->out, "EXECABORT Transaction discarded because of previous errors.");
    } else if (m->watches.len > 0 && m->watched_database != l->conn->database) {
        reply_error(l->out, "EXECABORT Transaction discarded because it watches keys of another "
                            "database.");
    } else {
        m->is_sent = 1;
        job_exec(l->conn); /* which ends it when it has its reply */
        return;
    }
    multi_end(m);
}

void multi_discard(const struct local *l)
{
    if (l->conn->multi->state == MULTI_NONE) {
        reply_error(l->out, "ERR DISCARD without MULTI");
        return;
    }
    reply_ok(l->out);
    multi_end(l->conn->multi);
}

void multi_unwatch(const struct local *l)
{
    kvs_buf_fini(&l->conn->multi->watches);
    reply_ok(l->out);
}
