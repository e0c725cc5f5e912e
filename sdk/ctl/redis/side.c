/* SPDX-License-Identifier: MIT
 *
 * The sides of a copy; see side.h. */
#include <poll.h>

#include "redis/side.h"

#define CALL_MS_DEFAULT   30000u
#define AGAIN_MS          200u
#define DATABASES_DEFAULT 16u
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

/* Whether a server refuses all commands for now. That is treated like a lost connection. */
static int is_unavailable(struct side *s, struct reply r)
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

    if (is_unavailable(s, r)) {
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

/* ---- kvs ------------------------------------------------------------------------------------- */

const char *side_table(const struct side *s, uint32_t db, char name[KVS_TABLE_NAME_SIZE_MAX + 1])
{
    /* The table of the channels stays empty, so creating it takes no choice from the user. */
    if (db == DB_PROBE && s->database_count == 0) {
        (void)snprintf(name, KVS_TABLE_NAME_SIZE_MAX + 1, "%schannels", s->prefix);
    } else {
        (void)snprintf(name, KVS_TABLE_NAME_SIZE_MAX + 1, "%s%" PRIu32, s->prefix,
                       db == DB_PROBE ? s->databases[0].number : db);
    }
    return name;
}

struct kvs_result *side_request(struct side *s, struct kvs_ask ask)
{
    struct ctl *ctl = s->trouble->ctl;
    uint64_t begin_us = mono_us();
    struct kvs_result *r = NULL;

    ask.timeout_ms = option_number(ctl, "timeout", CALL_MS_DEFAULT);
    if (ask.verb == NULL || (ask.flags & KVS_ASK_REPEATABLE) != 0) {
        ask.try_timeout_ms = ask.timeout_ms / 2 + 1; /* leaves time for another server */
    }
    for (;;) {
        (void)kvs_ask_run(ctl->client, &ask, &r);
        if (r == NULL) {
            out_of_memory();
        }
        if (outcome_of(r) != LATER || !s->has_responded || interrupted ||
            mono_us() - begin_us > ask.timeout_ms * 1000) {
            s->has_responded |= r->code == 0;
            return r;
        }
        kvs_result_free(r);
        pause_ms(AGAIN_MS);
    }
}

void side_fail(struct side *s, const struct kvs_result *r)
{
    struct trouble *t = s->trouble;

    if (is_fine(t) && s->is_retried && (outcome_of(r) == LATER || outcome_of(r) == UNKNOWN)) {
        t->is_passing = 1;
        trouble_set(t, LATER, "kvs is unavailable (%s)", r->detail);
    } else if (is_fine(t) && s->is_retried && strcmp(r->problem, "table_not_found") == 0) {
        t->is_passing = 1; /* the next try lists the tables again */
        trouble_set(t, LATER, "a database of kvs was deleted");
    } else if (is_fine(t)) {
        live(t->ctl, "");
        t->how = fail_result(t->ctl, r);
    }
}

static int call(struct side *s, uint32_t db, const char *verb, const char *route, enum run run,
                struct kvs_slice body, struct kvs_buf *to)
{
    char table[KVS_TABLE_NAME_SIZE_MAX + 1], path[200];
    struct kvs_result *r;
    int is_known;

    (void)snprintf(path, sizeof path, "/v1/tables/%s/procedures/redis%s", side_table(s, db, table),
                   route);
    r = side_request(s, (struct kvs_ask){.verb = verb,
                                         .path = path,
                                         .body = body,
                                         .content_type = "application/octet-stream",
                                         .flags = run == RUN_WRITE ? 0 : KVS_ASK_REPEATABLE});
    is_known = r->code == 0 || run == RUN_READ || r->fate != KVS_FATE_UNKNOWN;
    if (r->code == 0) {
        kvs_buf_append(to, r->body.ptr, r->body.len);
    } else if (is_known) {
        side_fail(s, r);
    }
    kvs_result_free(r);
    return is_known;
}

void side_unconfirmed(struct side *s)
{
    s->trouble->is_passing |= s->trouble->how == DONE;
    trouble_set(s->trouble, UNKNOWN, "kvs does not confirm writes: see kvsctl cluster status");
}

int side_call(struct side *s, uint32_t db, enum run run, struct kvs_slice input, struct kvs_buf *to)
{
    return call(s, db, "POST", run == RUN_READ ? "/read" : "/run?acks=all", run, input, to);
}

/* The count depends on all writes so far, so its response waits for them. */
void side_await_commit(struct side *s, const struct database *d)
{
    if (d->acks_early && is_fine(s->trouble) &&
        !side_call(s, d->number, RUN_REPEATABLE, kvs_slice_str("DBSIZE\r\n"), &s->output)) {
        side_unconfirmed(s);
    }
    kvs_buf_clear(&s->output);
}

void side_check_access(struct side *s, uint32_t db)
{
    char table[KVS_TABLE_NAME_SIZE_MAX + 1];
    struct kvs_result *r;

    if (s == NULL || !s->is_kvs || side_database(s, db) != NULL || !is_fine(s->trouble)) {
        return;
    }
    r = side_request(s, (struct kvs_ask){.path = path_of(s->trouble->ctl, "/v1/tables/%s",
                                                         side_table(s, db, table))});
    if (outcome_of(r) == DENIED) {
        trouble_set(s->trouble, DENIED, "this token does not cover the table %s", table);
    }
    kvs_result_free(r);
}

void side_create(struct side *s, uint32_t db)
{
    if (s->is_kvs && is_fine(s->trouble) &&
        (db == DB_PROBE ? s->database_count == 0 : side_database(s, db) == NULL)) {
        (void)call(s, db, "PUT", "", RUN_READ, kvs_slice(NULL, 0), &s->output);
        if (db != DB_PROBE && s->database_count < DATABASES_MAX) {
            s->databases[s->database_count++] = (struct database){.number = db};
        }
    }
}

static int run_unit(struct side *s, uint32_t db, enum run run, struct kvs_slice commands)
{
    return run == RUN_WRITE ? side_write_fenced(s, db, commands, &s->replies)
                            : side_call(s, db, run, commands, &s->replies);
}

/* The commands are one unit. If that is undone, a single error is its whole output; then each
 * command is sent alone, to find the one that causes it. */
static struct kvs_slice run_in_kvs(struct side *s, uint32_t db, enum run run,
                                   const struct commands *c)
{
    struct kvs_slice rest = kvs_buf_slice(&c->bytes);
    struct framing f = {.missing = c->count};
    int is_known;

    kvs_buf_clear(&s->replies);
    is_known = run_unit(s, db, run, rest);
    if (is_known && framing_advance(&f, kvs_buf_slice(&s->replies)) != 1) {
        kvs_buf_clear(&s->replies);
        while (rest.len > 0 && is_known && is_fine(s->trouble)) {
            const char *begin = rest.ptr;

            (void)reply_next(&rest);
            is_known = run_unit(s, db, run, kvs_slice(begin, (size_t)(rest.ptr - begin)));
        }
    }
    return !is_known                                   ? kvs_slice(NULL, 0)
           : is_fine(s->trouble) && s->replies.len > 0 ? kvs_buf_slice(&s->replies)
                                                       : kvs_slice("", 0);
}

static void list_tables(struct side *s)
{
    struct kvs_result *r = side_request(s, (struct kvs_ask){.path = "/v1/tables"});
    size_t i, len = strlen(s->prefix);
    json_t *answer, *table;
    uint64_t db;

    if (r->code != 0) {
        side_fail(s, r);
    }
    answer = json_loadb(r->body.ptr, r->body.len, 0, NULL);
    json_array_foreach(json_object_get(answer, "tables"), i, table)
    {
        const char *name = s_of(table, "name");

        if (strncmp(name, s->prefix, len) == 0 &&
            kvs_u64_parse(kvs_slice_str(name + len), &db) == 0 && db < s->database_limit &&
            (name[len] != '0' || name[len + 1] == '\0')) {
            s->databases[s->database_count++] = (struct database){
                .number = (uint32_t)db, .acks_early = strcmp(s_of(table, "acks"), "all") != 0};
        }
    }
    json_decref(answer);
    kvs_result_free(r);
    for (i = 0; i < s->database_count; i++) {
        s->databases[i].key_count =
            (uint64_t)side_ask(s, s->databases[i].number, "DBSIZE", NULL).number;
    }
}

static void open_kvs(struct side *s)
{
    const json_t *options = redis_options(s->trouble->ctl);
    uint64_t limit = u_of(find_in(options, "name", "databases"), "value");

    s->label = "kvs";
    s->is_kvs = s->is_version_7 = 1;
    s->prefix =
        options == NULL ? "redis-" : s_of(find_in(options, "name", "table_prefix"), "value");
    s->database_limit = limit == 0 || limit > DATABASES_MAX ? DATABASES_DEFAULT : (uint32_t)limit;
    s->fences = kvs_arena_calloc(&s->trouble->ctl->arena, s->database_limit * sizeof *s->fences);
    for (uint32_t db = 0; db < s->database_limit; db++) {
        buf_begin(&s->fences[db].stamp);
    }
}

/* ---- servers --------------------------------------------------------------------------------- */

static struct kvs_slice exchange(struct side *s, const struct commands *c)
{
    struct kvs_slice replies, rest;

    link_send(s->link, c);
    rest = replies = link_receive(s->link, c->count, 1);
    s->used_us = mono_us();
    return is_unavailable(s, reply_next(&rest)) ? kvs_slice("", 0) : replies;
}

/* Unlike side_ask, it leaves s->one alone. */
static struct reply ask_between(struct side *s, const char *form, const struct kvs_slice *words)
{
    struct commands c = {.count = 0};
    struct kvs_slice replies;

    buf_begin(&c.bytes);
    commands_add(&c, form, words);
    replies = is_fine(s->trouble) ? exchange(s, &c) : kvs_slice("", 0);
    kvs_buf_fini(&c.bytes);
    return reply_next(&replies);
}

static struct reply select_database(struct side *s, uint32_t db)
{
    char text[ID_SIZE];
    struct reply r = ask_between(s, "SELECT ?", WORDS(number_word(db, text)));

    s->selected = r.type == '+' ? db : s->selected;
    return r;
}

static struct kvs_slice write_to_server(struct side *s, const struct commands *c)
{
    struct kvs_slice replies = kvs_slice("", 0);

    if (s->client == NULL && s->is_retried) {
        struct reply r = ask_between(s, "CLIENT INFO", NULL);

        s->client = r.type == '$' ? kvs_arena_strdup(&s->trouble->ctl->arena, r.text) : "";
    }
    if (is_fine(s->trouble)) {
        replies = exchange(s, c);
        s->is_in_doubt |= replies.len == 0;
    }
    return replies;
}

/* The server may not have noticed that the connection is lost, and still execute what arrives on
 * it. The ID alone could be another client's after a restart. */
static void end_former_client(struct side *s)
{
    struct kvs_slice rest = kvs_slice_str(s->client == NULL ? "" : s->client);
    struct kvs_slice id = kvs_list_next(&rest, ' '), address = kvs_list_next(&rest, ' ');

    if (s->is_in_doubt && kvs_slice_eq_str(kvs_list_next(&id, '='), "id") &&
        kvs_slice_eq_str(kvs_list_next(&address, '='), "addr")) {
        s->is_in_doubt = ask_between(s, "CLIENT KILL ID ? ADDR ?", WORDS(id, address)).type != ':';
    }
    s->client = is_fine(s->trouble) ? NULL : s->client;
}

static struct kvs_slice run_in_server(struct side *s, uint32_t db, enum run run,
                                      const struct commands *c)
{
    if (db != DB_PROBE && db != s->selected) {
        struct reply r = select_database(s, db);

        if (r.type == '-') {
            side_refused(s, r, textf(s->trouble->ctl, "select database %" PRIu32, db), NULL);
        }
    }
    return run == RUN_WRITE      ? write_to_server(s, c)
           : is_fine(s->trouble) ? exchange(s, c)
                                 : kvs_slice("", 0);
}

/* For users who may not call INFO. */
static void list_by_trying(struct side *s)
{
    s->may_have_field_deadlines = side_knows(s, "HPTTL");
    for (uint32_t db = 0; db < DATABASES_MAX && is_fine(s->trouble); db++) {
        struct reply r = select_database(s, db);

        if (reply_says(r, "NOPERM")) {
            side_refused(s, r, "list its databases, which needs INFO or SELECT", NULL);
        }
        if (r.type == '-' && db > 0) {
            return;
        }
        r = side_ask(s, db, "DBSIZE", NULL);
        if (r.type == '-' || r.number > 0) {
            s->databases[s->database_count++] =
                (struct database){.number = db, .key_count = (uint64_t)r.number};
        }
    }
}

static void list_keyspace(struct side *s)
{
    struct reply r = side_ask(s, DB_PROBE, "INFO keyspace", NULL);
    struct kvs_slice value;

    if (r.type == '-' || s->is_other_kvs) { /* its INFO has only one database */
        list_by_trying(s);
        return;
    }
    while (r.text.len > 0) {
        struct kvs_slice name = info_next(&r.text, &value);

        if (has_prefix(name, "db") && s->database_count == DATABASES_MAX) {
            trouble_set(s->trouble, REFUSED, "%s has keys in more than %u databases", s->label,
                        DATABASES_MAX);
        } else if (has_prefix(name, "db")) {
            s->databases[s->database_count++] = (struct database){
                .number = (uint32_t)number_of(kvs_slice(name.ptr + 2, name.len - 2)),
                .key_count = info_number(value, "keys")};
            s->may_have_field_deadlines |=
                info_number(value, "subexpiry") + info_number(value, "keys_with_volatile_items") >
                0;
        }
    }
}

void side_reconnect(struct side *s)
{
    struct kvs_slice info;

    if (s->is_kvs || !is_fine(s->trouble)) {
        side_list_databases(s);
        for (size_t i = 0; s->is_kvs && i < s->database_count; i++) {
            uint32_t db = s->databases[i].number;

            if (s->fences[db].is_in_doubt && !side_raise_fence(s, db)) {
                side_unconfirmed(s);
            }
        }
        return;
    }
    link_close(s->link);
    s->link = link_open(s->trouble, &s->address);
    s->selected = 0;
    info = side_ask(s, DB_PROBE, "INFO", NULL).text;
    if (kvs_slice_eq_str(info_value(info, "loading"), "1")) {
        trouble_set(s->trouble, LATER, "%s is still loading its data", s->label);
        s->trouble->is_passing = 1;
    }
    if (info_value(info, "sentinel_masters").len > 0) {
        trouble_set(s->trouble, REFUSED,
                    "%s is a Sentinel, which has no keys. Name the primary that it watches",
                    s->label);
    }
    s->is_cluster_node = kvs_slice_eq_str(info_value(info, "cluster_enabled"), "1");
    s->is_other_kvs = info_value(info, "kvs_version").len > 0;
    if (s->is_cluster_node) {
        (void)side_ask(s, DB_PROBE, "READONLY", NULL); /* or a replica redirects every read */
    }
    s->is_version_7 = side_knows(s, "PEXPIRETIME");
    end_former_client(s);
}

void side_keep_alive(struct side *s)
{
    if (s != NULL && !s->is_kvs && mono_us() - s->used_us > IDLE_US) {
        (void)side_ask(s, DB_PROBE, "PING", NULL);
    }
}

int side_is_orphan(struct side *s)
{
    return !s->is_kvs &&
           kvs_slice_eq_str(info_value(side_ask(s, DB_PROBE, "INFO replication", NULL).text,
                                       "master_link_status"),
                            "down");
}

uint64_t side_evictions(struct side *s)
{
    return s->is_kvs ? 0
                     : number_of(info_value(side_ask(s, DB_PROBE, "INFO stats", NULL).text,
                                            "evicted_keys"));
}

void side_try_database(struct side *s, uint32_t db)
{
    if (!s->is_kvs && db > 0 && db < s->database_limit &&
        reply_says(select_database(s, db), "out of range")) {
        s->database_limit = db;
    }
}

/* ---- both ------------------------------------------------------------------------------------ */

struct kvs_slice side_run(struct side *s, uint32_t db, enum run run, const struct commands *c)
{
    if (c->count == 0 || !is_fine(s->trouble)) {
        return kvs_slice("", 0);
    }
    return s->is_kvs ? run_in_kvs(s, db, run, c) : run_in_server(s, db, run, c);
}

struct reply side_ask(struct side *s, uint32_t db, const char *form, const struct kvs_slice *words)
{
    struct kvs_slice replies;

    if (db == DB_PROBE) {
        side_create(s, db);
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
    return s->is_kvs ? side_database(s, db) != NULL : db < s->database_limit;
}

void side_list_databases(struct side *s)
{
    if (is_fine(s->trouble)) {
        s->database_count = 0;
        (s->is_kvs ? list_tables : list_keyspace)(s);
    }
}

struct side *side_open(struct trouble *t, const char *url)
{
    struct side *s = kvs_arena_calloc(&t->ctl->arena, sizeof *s);

    s->trouble = t;
    s->database_limit = UINT32_MAX;
    buf_begin(&s->one.bytes);
    buf_begin(&s->replies);
    buf_begin(&s->output);
    if (url != NULL) {
        address_parse(t, url, &s->address);
        s->label = s->address.label;
        side_reconnect(s);
    } else if (is_fine(t)) {
        open_kvs(s);
    }
    side_list_databases(s);
    return s;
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
        for (uint32_t db = 0; s->fences != NULL && db < s->database_limit; db++) {
            kvs_buf_fini(&s->fences[db].stamp);
        }
    }
}
