/* SPDX-License-Identifier: MIT
 *
 * SLOWLOG: the newest slow requests of this server's Redis clients; see server.h.
 *
 * A request is a whole frame, so an entry has its first command, and says how many have followed.
 * A token sees the entries of the tables that it covers. */
#include <pthread.h>
#include <stdio.h>

#include "server.h"

#define WORDS_MAX     8u
#define WORD_SIZE_MAX 128u
#define DEFAULT_COUNT 10
#define NOTE_SIZE     48u

struct word {
    size_t len; /* of the whole word */
    char bytes[WORD_SIZE_MAX];
};

struct slow {
    uint64_t at_ms, us;
    uint32_t argc, command_count;
    int is_of_notifications;
    char table[KVS_TABLE_NAME_SIZE_MAX + 1], peer[ADDRESS_SIZE];
    struct word client, words[WORDS_MAX];
};

struct slowlog {
    pthread_mutex_t lock;               /* no other lock is taken while it is held */
    uint64_t first, next;               /* ids; guarded by: lock */
    struct slow entries[SLOWLOG_COUNT]; /* guarded by: lock */
};

struct slowlog *slowlog_new(const struct kvs_host *host)
{
    struct slowlog *log = kvs_xcalloc(host, &resp_memory, sizeof *log);

    (void)pthread_mutex_init(&log->lock, NULL);
    return log;
}

void slowlog_free(const struct kvs_host *host, struct slowlog *log)
{
    (void)pthread_mutex_destroy(&log->lock);
    kvs_free(host, &resp_memory, log, sizeof *log);
}

static size_t kept_len(size_t len)
{
    return len < WORD_SIZE_MAX ? len : WORD_SIZE_MAX;
}

static void word_keep(struct word *w, struct kvs_slice text)
{
    w->len = text.len;
    if (text.len > 0) {
        memcpy(w->bytes, text.ptr, kept_len(text.len));
    }
}

/* A setting may be a password. And a transaction may begin with what the readers of its table must
 * not see, such as AUTH or PUBLISH. */
static uint32_t words_shown(const struct call *call, struct kvs_slice name, uint32_t argc)
{
    const struct command *command = command_find(&call->hub->resp->commands, name);

    if (command == NULL || (call->database != CHANNELS_DB &&
                            (command_is(command, AFTER_UNIT) || command_is(command, CHANNELS)))) {
        return 1;
    }
    return command->id == CMD_config && argc > 3 ? 3 : argc;
}

/* Under overload every request is slow, so this must be cheap. */
void slowlog_add(const struct call *call, struct kvs_slice commands, uint32_t count, uint64_t ns)
{
    const struct conn *c = call->conn;
    struct slowlog *log = c->hub->resp->slowlog;
    struct kvs_slice argv[WORDS_MAX];
    struct scanner scanner = {0};
    struct slow *s;
    uint64_t at_ms;
    uint32_t argc;

    if (commands.len == 0 || command_scan(&scanner, commands) != SCAN_DONE || scanner.count == 0) {
        return;
    }
    command_split(commands.ptr, scanner.count < WORDS_MAX ? scanner.count : WORDS_MAX, argv);
    argc = words_shown(call, argv[0], scanner.count);
    at_ms = kvs_now_ms(c->hub->host);
    (void)pthread_mutex_lock(&log->lock);
    s = &log->entries[log->next++ % SLOWLOG_COUNT];
    s->at_ms = at_ms;
    s->us = ns / 1000;
    s->argc = argc;
    s->command_count = count;
    s->is_of_notifications = call->database == CHANNELS_DB &&
                             names_notifications(argv, argc < WORDS_MAX ? argc : WORDS_MAX);
    for (uint32_t i = 0; i < argc && i < WORDS_MAX; i++) {
        word_keep(&s->words[i], argv[i]);
    }
    word_keep(&s->client, kvs_buf_slice(&c->name));
    memcpy(s->table, call->table, sizeof s->table);
    memcpy(s->peer, c->peer, sizeof s->peer);
    log->first += log->next - log->first > SLOWLOG_COUNT;
    (void)pthread_mutex_unlock(&log->lock);
}

/* Replies with `len` bytes and, unless `more` is 0, a note that so many things are left out. */
static void reply_cut(struct out *o, const char *bytes, size_t len, size_t more, const char *things)
{
    char text[WORD_SIZE_MAX + NOTE_SIZE];

    memcpy(text, bytes, len);
    len +=
        more == 0 ? 0 : (size_t)snprintf(text + len, NOTE_SIZE, "... (%zu more %s)", more, things);
    reply_bulk(o, kvs_slice(text, len));
}

static void reply_slow(struct out *o, uint64_t id, const struct slow *s)
{
    uint32_t shown = s->argc < WORDS_MAX ? s->argc : WORDS_MAX;

    reply_array(o, 6);
    reply_count(o, id);
    reply_count(o, s->at_ms / 1000);
    reply_count(o, s->us);
    reply_array(o, (uint64_t)shown + (s->argc > shown) + (s->command_count > 1));
    for (uint32_t i = 0; i < shown; i++) {
        size_t len = kept_len(s->words[i].len);

        reply_cut(o, s->words[i].bytes, len, s->words[i].len - len, "bytes");
    }
    if (s->argc > shown) {
        reply_cut(o, "", 0, s->argc - shown, "arguments");
    }
    if (s->command_count > 1) {
        reply_cut(o, "", 0, s->command_count - 1, "commands");
    }
    reply_text(o, s->peer);
    reply_bulk(o, kvs_slice(s->client.bytes, kept_len(s->client.len)));
}

/* Returns 0 if there is no entry below *id. The copy keeps allocations out of the lock. */
static int entry_before(struct slowlog *log, uint64_t *id, struct slow *ret)
{
    int has_entry;

    (void)pthread_mutex_lock(&log->lock);
    *id = *id < log->next ? *id : log->next;
    has_entry = *id > log->first;
    if (has_entry) {
        *ret = log->entries[--*id % SLOWLOG_COUNT];
    }
    (void)pthread_mutex_unlock(&log->lock);
    return has_entry;
}

/* Counts the newest entries that the client may see, and replies with them unless o is NULL. */
static uint64_t entries_visit(struct conn *c, uint64_t most, struct out *o)
{
    uint64_t id = UINT64_MAX, count = 0;
    int is_limited = lacks_databases(c);
    struct kvs_buf tables;
    struct slow s;

    conn_buf_init(c, &tables);
    token_tables(c, &tables);
    kvs_buf_u8(&tables, 0);
    while (!tables.failed && count < most && entry_before(c->hub->resp->slowlog, &id, &s)) {
        if (kvs_table_in(tables.ptr, kvs_slice_str(s.table)) &&
            !(s.is_of_notifications && is_limited)) {
            count++;
            if (o != NULL) {
                reply_slow(o, id, &s);
            }
        }
    }
    kvs_buf_fini(&tables);
    return count;
}

static void slowlog_reset(const struct local *l)
{
    struct slowlog *log = l->conn->hub->resp->slowlog;
    struct identity who = {0};

    if (token_refusal(l->conn, &who) != NULL || !who.is_admin) {
        reply_error(l->out, "NOPERM SLOWLOG RESET needs a token with the role admin");
        return;
    }
    (void)pthread_mutex_lock(&log->lock);
    log->first = log->next;
    (void)pthread_mutex_unlock(&log->lock);
    reply_ok(l->out);
}

void slowlog_command(const struct local *l)
{
    size_t at = l->out->buf->len;
    int64_t count = DEFAULT_COUNT;

    if (local_is(l, 1, "len") && l->argc == 2) {
        reply_count(l->out, entries_visit(l->conn, UINT64_MAX, NULL));
    } else if (local_is(l, 1, "reset") && l->argc == 2) {
        slowlog_reset(l);
    } else if (!local_is(l, 1, "get") || l->argc > 3) {
        local_unknown(l);
    } else if (l->argc == 3 && (!integer_parse(l->argv[2], &count) || count < -1)) {
        reply_error(l->out, "ERR count should be greater than or equal to -1");
    } else {
        reply_head_at(l->out, at, AS_ARRAY, entries_visit(l->conn, (uint64_t)count, l->out));
    }
}

/* Monitoring programs ask with every scrape. These are the replies of a Redis whose latency monitor
 * is off, as it is by default. */
void latency_command(const struct local *l)
{
    if (local_is(l, 1, "latest") || local_is(l, 1, "history")) {
        reply_array(l->out, 0);
    } else if (local_is(l, 1, "histogram")) {
        reply_head(l->out, AS_MAP, 0);
    } else if (local_is(l, 1, "reset")) {
        reply_int(l->out, 0);
    } else {
        local_unknown(l);
    }
}
