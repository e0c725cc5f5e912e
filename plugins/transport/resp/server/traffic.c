/* SPDX-License-Identifier: MIT
 *
 * Tells the host of the commands in a frame: for /metrics, the usage of tables, hot keys and slow
 * requests. See server.h. */
#include "server.h"

struct traffic {
    struct kvs_commands told; /* must be first */
    const char *commands;
    const struct row *rows;
};

struct kvs_slice row_key(const char *commands, struct row row)
{
    const struct command *command = row.command;
    uint32_t count_at = command->first_key > 0 ? 0 : keys_counted(command).count_at;
    uint32_t at = count_at > 0 ? count_at + 1 : (uint32_t)command->first_key;
    struct kvs_slice argv[KVS_COMMAND_FIRST_KEY_MAX + 1];
    int64_t count;

    if (at > 0 && at < row.argc && !command_is(command, CHANNELS) &&
        !command_is(command, SUBSCRIBES)) {
        command_split(commands + row.at, at + 1, argv);
        if (count_at == 0 || (integer_parse(argv[count_at], &count) && count > 0)) {
            return argv[at];
        }
    }
    return kvs_slice(NULL, 0);
}

static const char *describe(const struct kvs_commands *all, uint32_t index,
                            struct kvs_slice *ret_key)
{
    const struct traffic *t = (const struct traffic *)all;
    struct kvs_slice key = row_key(t->commands, t->rows[index]);

    if (key.ptr != NULL) {
        *ret_key = key;
    }
    return command_method(t->rows[index].command);
}

/* Other errors are the client's own, like a status 4xx. */
static void failures_count(const struct conn *c, struct kvs_reader notes, struct kvs_commands *all)
{
    static const char *const CODES[] = {"OOM", "MISCONF", "NOREPLICAS", "LOADING", NULL};
    struct kvs_slice body;
    enum note_kind kind;

    while (notes.rest.len > 0 && note_next(&notes, &kind, &body)) {
        struct kvs_reader r = kvs_read_begin(body);
        struct kvs_slice name = kvs_read_sized(&r);

        if (kind == NOTE_ERROR && kvs_word_index(kvs_list_next(&r.rest, ' '), CODES) >= 0) {
            const struct command *command = command_find(&c->hub->resp->commands, name);

            all->failures[command == NULL || command_is(command, FREES)]++;
        }
    }
}

void stats_frame(struct call *call, struct kvs_slice commands, const struct kvs_buf *rows,
                 uint64_t ns, const struct output *o)
{
    const struct conn *c = call->conn;
    const struct kvs_host *host = c->hub->host;
    struct traffic t = {{.size = sizeof t.told,
                         .start_ns = c->job->began_ns,
                         .duration_ns = ns,
                         .describe = describe},
                        commands.ptr,
                        (const void *)rows->ptr};

    if (kvs_audit_wants(host, KVS_AUDIT_CHANGES)) {
        call->is_unreported = 0;
        audit_frame(call, commands, rows, o);
    }
    if (!call->is_counted || c->hub->is_stopped) {
        return;
    }
    for (size_t i = 0; i < rows->len / sizeof *t.rows && t.rows[i].at < commands.len; i++) {
        t.told.counts[command_is(t.rows[i].command, FREES)]++;
    }
    if (o != NULL) {
        failures_count(c, o->notes, &t.told);
    } else if (call->status / 100 != 4 || call->status == 429) {
        memcpy(t.told.failures, t.told.counts, sizeof t.told.counts);
    }
    t.told.req = &call->req;
    host->count_commands(host->ctx, &t.told);
}
