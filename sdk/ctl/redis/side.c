/* SPDX-License-Identifier: MIT
 *
 * What both kinds of sides share; see side.h. */
#include <poll.h>

#include "redis/side.h"

#define REPLIES_BYTES_MAX (4u << 20)
#define KEY_SHOWN_MAX     200u
#define CLOCK_SLACK_MS    1000u

void pause_ms(uint64_t ms)
{
    (void)poll(NULL, 0, (int)ms);
}

void trouble_set(struct trouble *t, enum outcome how, const char *fmt, ...)
{
    va_list args;

    if (t->how == DONE) {
        t->how = how;
        va_start(args, fmt);
        (void)vsnprintf(t->why, sizeof t->why, fmt, args);
        va_end(args);
    }
}

enum outcome trouble_tell(struct trouble *t)
{
    live(t->ctl, "");
    if (interrupted) {
        return INTERRUPTED;
    }
    return t->how == DONE || t->why[0] == '\0' ? t->how : fail(t->ctl, t->how, "%s", t->why);
}

void key_describe(struct kvs_buf *b, const struct key *key)
{
    kvs_buf_append_str(b, key->kind == KIND_LIBRARY ? "library '" : "key '");
    key_append(
        b, kvs_slice(key->name.ptr, key->name.len < KEY_SHOWN_MAX ? key->name.len : KEY_SHOWN_MAX));
    kvs_buf_append_str(b, key->name.len > KEY_SHOWN_MAX ? "..'" : "'");
    if (key->kind != KIND_LIBRARY) {
        kvs_buf_printf(b, " in database %" PRIu32, key->db);
    }
}

int side_is_unavailable(struct side *s, struct reply r)
{
    if (r.type != '-' || !(has_prefix(r.text, "LOADING ") || has_prefix(r.text, "BUSY ") ||
                           has_prefix(r.text, "MASTERDOWN "))) {
        return 0;
    }
    s->trouble->is_passing |= s->trouble->how == DONE;
    trouble_set(s->trouble, LATER, "%s is unavailable (%.*s)", s->label, (int)r.text.len,
                r.text.ptr);
    return 1;
}

void side_refused(struct side *s, struct reply r, const char *act, const struct key *key)
{
    struct kvs_buf b;

    if (side_is_unavailable(s, r)) {
        return;
    }
    buf_begin(&b);
    kvs_buf_printf(&b, "%s refused to %s%s", s->label, act, key == NULL ? "" : " ");
    if (key != NULL) {
        key_describe(&b, key);
    }
    kvs_buf_printf(&b, ": %.*s", (int)r.text.len, r.text.ptr);
    if (has_prefix(r.text, "MOVED ") || has_prefix(r.text, "ASK ")) {
        kvs_buf_append_str(&b, ". Slots are being moved between the nodes: try again after that");
    }
    trouble_set(s->trouble, reply_says(r, "NOPERM") ? DENIED : REFUSED, "%.*s", (int)b.len, b.ptr);
    kvs_buf_fini(&b);
}

struct kvs_slice side_run(struct side *s, uint32_t db, enum run run, const struct commands *c)
{
    if (c->count == 0 || !is_fine(s->trouble)) {
        return kvs_slice("", 0);
    }
    return s->kind->run(s, db, run, c);
}

struct reply side_ask(struct side *s, uint32_t db, const char *form, const struct kvs_slice *words)
{
    struct kvs_slice replies;

    if (db == DB_PROBE) {
        s->kind->create(s, db);
    }
    commands_clear(&s->one);
    commands_add(&s->one, form, words);
    replies = side_run(s, db, RUN_READ, &s->one);
    return reply_next(&replies);
}

int side_knows(struct side *s, const char *form)
{
    struct reply r = side_ask(s, DB_PROBE, form, NULL);

    return !reply_says(r, "unknown command") && !reply_says(r, "unknown subcommand");
}

const struct database *side_database(const struct side *s, uint32_t db)
{
    for (size_t i = 0; i < s->database_count; i++) {
        if (s->databases[i].number == db) {
            return &s->databases[i];
        }
    }
    return NULL;
}

int side_may_have(const struct side *s, uint32_t db)
{
    return s->kind->may_have(s, db);
}

int side_has_keys(struct side *s, uint32_t db)
{
    char cursor[ID_SIZE] = "0";
    struct reply r;

    do {
        struct kvs_slice next;

        r = side_ask(s, db, "SCAN ? COUNT 10", WORDS(kvs_slice_str(cursor)));
        next = reply_at(r, 0).text;
        (void)snprintf(cursor, sizeof cursor, "%.*s", (int)next.len, next.ptr);
    } while (r.type == '*' && reply_at(r, 1).number <= 0 && strcmp(cursor, "0") != 0);
    if (r.type == '-') {
        side_refused(s, r, "list its keys", NULL);
    }
    return r.type == '*' && reply_at(r, 1).number > 0;
}

void side_list_databases(struct side *s)
{
    if (is_fine(s->trouble)) {
        s->database_count = 0;
        s->kind->list_databases(s);
    }
}

struct side *side_open(struct trouble *t, const char *url)
{
    struct side *s = kvs_arena_calloc(&t->ctl->arena, sizeof *s);

    s->kind = url == NULL ? &KVS_SIDE : &SERVER_SIDE;
    s->trouble = t;
    s->replies_bytes_max = REPLIES_BYTES_MAX;
    s->whole_bytes_max = s->inspect_bytes_left = UINT64_MAX;
    buf_begin(&s->stamp);
    s->database_limit = UINT32_MAX;
    buf_begin(&s->one.bytes);
    buf_begin(&s->replies);
    buf_begin(&s->output);
    s->kind->open(s, url);
    side_list_databases(s);
    return s;
}

void side_keep_alive(struct side *s)
{
    if (s != NULL && s->link != NULL && mono_us() - s->used_us > IDLE_US) {
        (void)side_ask(s, DB_PROBE, "PING", NULL);
    }
}

int side_is_orphan(struct side *s)
{
    return kvs_slice_eq_str(info_value(s->kind->info(s, "replication").text, "master_link_status"),
                            "down");
}

uint64_t side_evictions(struct side *s)
{
    return number_of(info_value(s->kind->info(s, "stats").text, "evicted_keys"));
}

struct reply side_libraries(struct side *s, struct kvs_buf *to)
{
    return side_may_have(s, 0)
               ? reply_keep(to, side_ask(s, s->kind->library_db, "FUNCTION LIST WITHCODE", NULL))
               : (struct reply){.type = 0};
}

int64_t side_clock_ms(struct side *s)
{
    uint64_t before_ms = now_ms();
    struct reply r = side_ask(s, DB_PROBE, "TIME", NULL);
    uint64_t ms = number_of(reply_at(r, 0).text) * 1000 + number_of(reply_at(r, 1).text) / 1000;

    /* A slow reply is no reason to move deadlines. */
    if (r.type != '*' || (ms + CLOCK_SLACK_MS >= before_ms && ms <= now_ms() + CLOCK_SLACK_MS)) {
        return 0;
    }
    return (int64_t)(ms - now_ms());
}

void side_close(struct side *s)
{
    if (s != NULL) {
        link_close(s->link);
        kvs_buf_fini(&s->one.bytes);
        kvs_buf_fini(&s->replies);
        kvs_buf_fini(&s->output);
        kvs_buf_fini(&s->stamp);
        for (uint32_t db = 0; s->fences != NULL && db < s->database_limit; db++) {
            for (uint32_t i = 0; s->fences[db] != NULL && i < REDIS_PARTITIONS_MAX; i++) {
                kvs_buf_fini(&s->fences[db][i].stamp);
            }
        }
    }
}
