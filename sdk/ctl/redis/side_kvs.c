/* SPDX-License-Identifier: MIT
 *
 * The kvs cluster as a side of a copy; see side.h. */
#include "redis/side.h"
#include "redis_frame.h"

#define CALL_MS_DEFAULT   30000u
#define PEEK_MS           10000u
#define AGAIN_MS          200u
#define DATABASES_DEFAULT 16u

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
    } else if (is_fine(t) && strcmp(r->problem, "layout_changed") == 0) {
        t->is_passing = 1;
        trouble_set(t, LATER, "a database of kvs has got more partitions meanwhile");
    } else if (is_fine(t)) {
        live(t->ctl, "");
        t->how = fail_result(t->ctl, r);
    }
}

static int call(struct side *s, uint32_t db, const char *verb, const char *route, enum run run,
                struct kvs_slice body, struct kvs_buf *to)
{
    char table[KVS_TABLE_NAME_SIZE_MAX + 1], path[240];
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

int side_call(struct side *s, struct place at, enum run run, struct kvs_slice input,
              struct kvs_buf *to)
{
    const char *method = run == RUN_READ ? "/read" : "/run?acks=all";
    uint32_t count = side_partition_count(s, at.db);
    char route[64];

    (void)snprintf(route, sizeof route, "%s%cpartition=%" PRIu32 "&of=%" PRIu32, method,
                   run == RUN_READ ? '?' : '&', at.partition, count);
    return call(s, at.db, "POST", count == 1 ? method : route, run, input, to);
}

/* Sends one step, and keeps its plan. If the command goes on, the reply has no type. */
static struct reply step_call(struct side *s, struct place at, enum run run, enum command_step step,
                              struct kvs_slice command, struct kvs_buf *plan)
{
    struct kvs_buf context, frame;
    struct output o = {0};
    struct kvs_slice body;
    enum note_kind kind;

    buf_begin(&context);
    buf_begin(&frame);
    kvs_buf_u8(&context, (uint8_t)step);
    kvs_buf_sized(&context, kvs_buf_slice(plan));
    frame_head(&frame, FRAME_STEP, 2, kvs_slice("", 0), kvs_buf_slice(&context));
    kvs_buf_append(&frame, command.ptr, command.len);
    need_memory(frame.ptr != NULL);
    kvs_buf_clear(&s->replies);
    if (!side_call(s, at, run, kvs_buf_slice(&frame), &s->replies)) {
        side_unconfirmed(s);
    }
    kvs_buf_fini(&context);
    kvs_buf_fini(&frame);
    if (!is_fine(s->trouble) || !output_read(kvs_buf_slice(&s->replies), &o)) {
        return (struct reply){.text = {"", 0}};
    }
    while (note_next(&o.notes, &kind, &body)) {
        if (kind == NOTE_PLAN && body.len > sizeof(uint64_t)) {
            kvs_buf_append(plan, body.ptr + sizeof(uint64_t), body.len - sizeof(uint64_t));
        }
    }
    return reply_next(&o.replies);
}

struct reply side_step_through(struct side *s, uint32_t db, enum run run, struct kvs_slice command)
{
    struct kvs_buf plan;
    struct reply r;

    buf_begin(&plan);
    r = step_call(s, (struct place){db, 0}, run, STEP_RUN, command, &plan);
    for (uint32_t i = 0; run != RUN_READ && i < side_partition_count(s, db); i++) {
        if (r.type == 0 && is_fine(s->trouble)) {
            r = step_call(s, (struct place){db, i}, run, STEP_SCAN, command, &plan);
        }
    }
    if (r.type == 0 && is_fine(s->trouble)) {
        r = step_call(s, (struct place){db, 0}, run, STEP_FINISH, command, &plan);
    }
    kvs_buf_fini(&plan);
    return r;
}

/* The count depends on all writes so far, so its response waits for them. */
void side_await_commit(struct side *s, const struct database *d)
{
    for (struct place at = {d->number, 0};
         d->acks_early && at.partition < side_partition_count(s, at.db) && is_fine(s->trouble);
         at.partition++) {
        if (!side_call(s, at, RUN_REPEATABLE, kvs_slice_str("DBSIZE\r\n"), &s->output)) {
            side_unconfirmed(s);
        }
    }
    kvs_buf_clear(&s->output);
}

/* A table that the token does not cover would look like an empty database. */
static void check_access(struct side *s, uint32_t db)
{
    char table[KVS_TABLE_NAME_SIZE_MAX + 1];
    struct kvs_result *r;

    if (side_database(s, db) != NULL || !is_fine(s->trouble)) {
        return;
    }
    r = side_request(s, (struct kvs_ask){.path = path_of(s->trouble->ctl, "/v1/tables/%s",
                                                         side_table(s, db, table))});
    if (outcome_of(r) == DENIED) {
        trouble_set(s->trouble, DENIED, "this token does not cover the table %s", table);
    }
    kvs_result_free(r);
}

static void create_table(struct side *s, uint32_t db)
{
    if (is_fine(s->trouble) &&
        (db == DB_PROBE ? s->database_count == 0 : side_database(s, db) == NULL)) {
        (void)call(s, db, "PUT", "", RUN_READ, kvs_slice(NULL, 0), &s->output);
        if (db != DB_PROBE && s->database_count < DATABASES_MAX) {
            s->databases[s->database_count++] = (struct database){.number = db};
        }
    }
}

static int run_unit(struct side *s, struct place at, enum run run, struct kvs_slice commands,
                    struct kvs_buf *to)
{
    return run == RUN_WRITE ? side_write_fenced(s, at, commands, to)
                            : side_call(s, at, RUN_READ, commands, to);
}

/* The commands of a partition are one unit. If that is undone, a single error is the whole output;
 * then each read is sent alone, to find the one that causes it. */
static struct kvs_slice run_in_kvs(struct side *s, uint32_t db, enum run run,
                                   const struct commands *c)
{
    struct kvs_slice rest = kvs_buf_slice(&c->bytes);
    struct framing f = {.missing = c->count};
    int is_known;

    kvs_buf_clear(&s->replies);
    is_known = side_divide(s, db, run, rest, run_unit, &s->replies);
    if (run != RUN_WRITE && framing_advance(&f, kvs_buf_slice(&s->replies)) != 1) {
        kvs_buf_clear(&s->replies);
        while (rest.len > 0 && is_known && is_fine(s->trouble)) {
            const char *begin = rest.ptr;

            (void)reply_next(&rest);
            is_known = side_divide(s, db, run, kvs_slice(begin, (size_t)(rest.ptr - begin)),
                                   run_unit, &s->replies);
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
                .number = (uint32_t)db,
                .acks_early = strcmp(s_of(table, "acks"), "all") != 0,
                .slot_ranges = has(table, "slots") ? (uint32_t)least(u_of(table, "partitions"),
                                                                     REDIS_PARTITIONS_MAX)
                                                   : 0};
        }
    }
    json_decref(answer);
    kvs_result_free(r);
    for (i = 0; i < s->database_count; i++) {
        s->databases[i].key_count =
            (uint64_t)side_ask(s, s->databases[i].number, "DBSIZE", NULL).number;
    }
}

static void open_kvs(struct side *s, const char *url)
{
    const json_t *options = is_fine(s->trouble) ? plugin_options(s->trouble->ctl, "resp") : NULL;
    uint64_t limit = u_of(find_in(options, "name", "databases"), "value");

    (void)url;
    s->label = "kvs";
    s->lists_in_order = s->is_version_7 = 1;
    s->prefix =
        options == NULL ? "redis-" : s_of(find_in(options, "name", "table_prefix"), "value");
    s->database_limit = limit == 0 || limit > DATABASES_MAX ? DATABASES_DEFAULT : (uint32_t)limit;
    s->fences =
        kvs_arena_calloc(&s->trouble->ctl->arena, s->database_limit * sizeof(struct fence *));
}

static void reconnect(struct side *s)
{
    side_list_databases(s);
    for (size_t i = 0; i < s->database_count; i++) {
        for (struct place at = {s->databases[i].number, 0};
             at.partition < side_partition_count(s, at.db); at.partition++) {
            if (side_fence(s, at)->is_in_doubt && !side_raise_fence(s, at)) {
                side_unconfirmed(s);
            }
        }
    }
}

static int has_table(const struct side *s, uint32_t db)
{
    return side_database(s, db) != NULL;
}

static struct reply no_info(struct side *s, const char *section)
{
    (void)s;
    (void)section;
    return (struct reply){.text = {"", 0}};
}

static void counts_add(struct side *s, uint32_t db, struct counts *sum)
{
    struct ctl *ctl = s->trouble->ctl;
    char table[KVS_TABLE_NAME_SIZE_MAX + 1];
    const char *path = path_of(ctl, "/v1/tables/%s/partitions", side_table(s, db, table));
    const json_t *all = json_object_get(ctl_peek(ctl, NULL, path, PEEK_MS), "partitions"), *p;
    size_t i;

    json_array_foreach(all, i, p)
    {
        const json_t *leader =
            find_in(json_object_get(p, "replica_status"), "node", s_of(p, "leader"));

        sum->evictions += u_of(leader, "evictions");
    }
}

static struct counts counts_of(struct side *s, const uint32_t *dbs, size_t count)
{
    struct counts sum = {0};

    for (size_t i = 0; i < count && is_fine(s->trouble); i++) {
        counts_add(s, dbs[i], &sum);
    }
    return sum;
}

static void begin_writing(struct side *s, uint32_t db)
{
    create_table(s, db);
    for (uint32_t i = 0; i < side_partition_count(s, db); i++) {
        (void)side_raise_fence(s, (struct place){db, i}); /* or the first write does */
    }
}

static int watch_begin(struct side *s, const struct key *key)
{
    side_watch(s, key->db, key->name, &s->stamp);
    return 1;
}

static int watch_end(struct side *s, const struct key *key)
{
    side_watch(s, key->db, key->name, &s->replies);
    return kvs_slice_eq(kvs_buf_slice(&s->stamp), kvs_buf_slice(&s->replies));
}

const struct side_kind KVS_SIDE = {
    .open = open_kvs,
    .reconnect = reconnect,
    .run = run_in_kvs,
    .info = no_info,
    .counts = counts_of,
    .list_databases = list_tables,
    .slot_ranges = side_slot_ranges,
    .may_have = has_table,
    .try_database = check_access,
    .create = create_table,
    .begin_writing = begin_writing,
    .watch_begin = watch_begin,
    .watch_end = watch_end,
    .tracker = &CHANGES_TRACKER,
    .delete_form = "DEL ?",
    .library_db = 0,
    .member_bytes_max = KVS_VALUE_SIZE_MAX,
    .memory_setting = "max_bytes of the table or memory_limit",
};
