/* SPDX-License-Identifier: MIT
 *
 * MONITOR; see server.h.
 *
 * While the server has a monitor, each loop writes down the commands of its connections. At the end
 * of a round it sends them to the loops that have one, each as the u32 number of its database and a
 * sized line. A monitor gets those of the tables that its token may read. */
#include <inttypes.h>

#include "server.h"

#define NOTIFICATIONS_DB (CHANNELS_DB - 1) /* the channels, but not for a limited token */
#define NOTIFICATIONS    "__key"           /* so begin their channels, and patterns for them */

enum right { RIGHT_UNKNOWN, RIGHT_GIVEN, RIGHT_REFUSED };

void monitor_begin(const struct local *l)
{
    struct conn *c = l->conn;
    const char *refusal = token_refusal(c, NULL);

    if (refusal != NULL) {
        reply_error(l->out, "%s", refusal);
        return;
    }
    if (!c->monitor->is_on) {
        c->monitor->is_on = 1;
        conn_buf_init(c, &c->monitor->rights);
        LIST_INSERT_HEAD(&c->hub->monitors, c, monitor->others);
        (void)atomic_fetch_add_explicit(&c->hub->monitor_count, 1, memory_order_relaxed);
        (void)atomic_fetch_add_explicit(&c->hub->resp->monitor_count, 1, memory_order_relaxed);
    }
    reply_ok(l->out);
}

void monitor_end(struct conn *c)
{
    if (c->monitor->is_on) {
        c->monitor->is_on = 0;
        kvs_buf_fini(&c->monitor->rights);
        LIST_REMOVE(c, monitor->others);
        (void)atomic_fetch_sub_explicit(&c->hub->monitor_count, 1, memory_order_relaxed);
        (void)atomic_fetch_sub_explicit(&c->hub->resp->monitor_count, 1, memory_order_relaxed);
    }
}

int names_notifications(const struct kvs_slice *argv, uint32_t argc)
{
    for (uint32_t i = 1; i < argc; i++) {
        if (argv[i].len >= strlen(NOTIFICATIONS) &&
            memcmp(argv[i].ptr, NOTIFICATIONS, strlen(NOTIFICATIONS)) == 0) {
            return 1;
        }
    }
    return 0;
}

/* ---- at the monitors ------------------------------------------------------------------------- */

/* Asks the host at most once in a sweep for each table. */
static int may_see(struct conn *c, uint32_t database)
{
    size_t count = (size_t)c->hub->resp->conf->database_count + 2;
    size_t i = database == CHANNELS_DB        ? count - 1
               : database == NOTIFICATIONS_DB ? count - 2
                                              : database;
    struct monitor *m = c->monitor;

    if (m->rights.len == 0 || m->checked_ms != c->hub->swept_ms) {
        kvs_buf_clear(&m->rights);
        if (kvs_buf_reserve(&m->rights, count) == NULL) {
            return 0;
        }
        m->rights.len = count;
        m->checked_ms = c->hub->swept_ms;
        memset(m->rights.ptr, RIGHT_UNKNOWN, count);
    }
    if (m->rights.ptr[i] == RIGHT_UNKNOWN) {
        int may = database == NOTIFICATIONS_DB
                      ? token_may_read(c, CHANNELS_DB) && !lacks_databases(c)
                      : token_may_read(c, database);

        may = may && (!c->was_restricted ||
                      token_denial(c, database == NOTIFICATIONS_DB ? CHANNELS_DB : database,
                                   &COMMANDS[CMD_monitor], NULL, 0) == DENIAL_NONE);
        m->rights.ptr[i] = may ? RIGHT_GIVEN : RIGHT_REFUSED;
    }
    return m->rights.ptr[i] == RIGHT_GIVEN;
}

/* Showing a line may disconnect any monitor. So the first moves to another list before its turn. */
static void on_lines(struct hub *hub, struct conn *nobody, struct kvs_slice lines)
{
    LIST_HEAD(, conn) served = LIST_HEAD_INITIALIZER(served);
    struct conn *c;

    (void)nobody;
    while ((c = LIST_FIRST(&hub->monitors)) != NULL) {
        LIST_REMOVE(c, monitor->others);
        LIST_INSERT_HEAD(&served, c, monitor->others);
        conn_wake(c);
        for (struct kvs_reader r = kvs_read_begin(lines); r.rest.len > 0 && c->monitor->is_on;) {
            uint32_t database = kvs_read_u32(&r);
            struct kvs_slice line = kvs_read_sized(&r);

            if (may_see(c, database)) {
                backlog_add(c, line, kvs_slice(NULL, 0));
            }
        }
    }
    while ((c = LIST_FIRST(&served)) != NULL) {
        LIST_REMOVE(c, monitor->others);
        LIST_INSERT_HEAD(&hub->monitors, c, monitor->others);
    }
}

/* ---- at the other connections ---------------------------------------------------------------- */

static void on_round_end(struct kvs_task *task)
{
    struct hub *hub = KVS_CONTAINER_OF(task, struct hub, monitored_end);
    struct resp *r = hub->resp;

    for (uint32_t i = 0; i < r->hub_count && !hub->monitored.failed && !hub->is_stopped; i++) {
        if (atomic_load_explicit(&r->hubs[i]->monitor_count, memory_order_relaxed) > 0) {
            letter_post(r->hubs[i], NULL, kvs_buf_slice(&hub->monitored), on_lines);
        }
    }
    kvs_buf_fini(&hub->monitored);
    hub->monitored_end.run = NULL;
}

static void word_put(struct kvs_buf *b, struct kvs_slice word)
{
    static const char PLAIN[] = "\\\"\n\r\t\a\b", ESCAPED[] = "\\\"nrtab",
                      HEX[] = "0123456789abcdef";

    kvs_buf_append_str(b, " \"");
    if (word.len > COMMAND_SIZE_MAX) { /* to escape a long value would hold up the loop */
        kvs_buf_printf(b, "(%zu bytes)", word.len);
        word.len = 0;
    }
    for (size_t i = 0; i < word.len; i++) {
        unsigned char byte = (unsigned char)word.ptr[i];
        const char *special = memchr(PLAIN, byte, sizeof PLAIN - 1);

        if (special != NULL) {
            kvs_buf_append(b, (char[]){'\\', ESCAPED[special - PLAIN]}, 2);
        } else if (byte < ' ' || byte > '~') {
            kvs_buf_append(b, (char[]){'\\', 'x', HEX[byte >> 4], HEX[byte & 15]}, 4);
        } else {
            kvs_buf_u8(b, byte);
        }
    }
    kvs_buf_u8(b, '"');
}

/* The database that a monitor must be able to read to see this command. */
static uint32_t audience_of(struct conn *c, uint32_t database, const struct command *command,
                            const struct kvs_slice *argv, uint32_t argc)
{
    if (!command_is(command, CHANNELS) && !command_is(command, SUBSCRIBES)) {
        return command_is(command, AT_HOME) && !lacks_databases(c) ? 0 : database;
    }
    return names_notifications(argv, argc) ? NOTIFICATIONS_DB : CHANNELS_DB;
}

static void command_show(struct conn *c, uint32_t database, const struct kvs_slice *argv,
                         uint32_t argc)
{
    const struct command *command = command_find(&c->hub->resp->commands, argv[0]);
    uint64_t now_ms = kvs_now_ms(c->hub->host);
    struct kvs_buf line, *all = &c->hub->monitored;
    uint32_t shown = argc; /* the others may be tokens */

    if (command == NULL || command->id == CMD_monitor) {
        return;
    }
    if (command->id == CMD_auth || command->id == CMD_hello || command->id == CMD_config) {
        shown = command->id == CMD_auth ? 1 : 2;
    }
    conn_buf_init(c, &line);
    kvs_buf_printf(&line, "+%" PRIu64 ".%06" PRIu64 " [%" PRIu32 " %s]", now_ms / 1000,
                   now_ms % 1000 * 1000, c->database, c->peer);
    for (uint32_t i = 0; i < argc; i++) {
        word_put(&line, i < shown ? argv[i] : kvs_slice_str("(redacted)"));
    }
    kvs_buf_append_str(&line, "\r\n");
    if (line.ptr != NULL) {
        kvs_buf_u32(all, audience_of(c, database, command, argv, argc));
        kvs_buf_sized(all, kvs_buf_slice(&line));
    }
    all->failed |= line.failed;
    kvs_buf_fini(&line);
}

void monitor_show(struct conn *c, uint32_t database, struct kvs_slice commands)
{
    struct hub *hub = c->hub;

    if (KVS_LIKELY(atomic_load_explicit(&hub->resp->monitor_count, memory_order_relaxed) == 0)) {
        return;
    }
    if (hub->monitored_end.run == NULL) {
        conn_buf_init(c, &hub->monitored);
        hub->monitored_end.run = on_round_end;
        hub->host->defer(hub->host->ctx, &hub->monitored_end);
    }
    for (struct scanner s = {0}; commands.len > 0 && command_scan(&s, commands) == SCAN_DONE;
         s = (struct scanner){0}) {
        struct kvs_slice *argv = kvs_alloc(hub->host, &resp_memory, s.count * sizeof *argv);

        if (argv != NULL) {
            command_split(commands.ptr, s.count, argv);
            command_show(c, database, argv, s.count);
        }
        kvs_free(hub->host, &resp_memory, argv, s.count * sizeof *argv);
        commands = kvs_slice(commands.ptr + s.len, commands.len - s.len);
    }
}
