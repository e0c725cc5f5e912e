/* SPDX-License-Identifier: MIT
 *
 * A server at a redis:// address as a side of a copy; see side.h. */
#include "redis/side.h"

#define WHOLE_BYTES_MAX   (64u << 20)
#define REPLIES_BYTES_MIN (16u << 10)
#define DATABASES_USUAL   16u

static struct kvs_slice exchange(struct side *s, const struct commands *c)
{
    struct kvs_slice replies, rest;

    link_send(s->link, c);
    rest = replies = link_receive(s->link, c->count, 1);
    s->used_us = mono_us();
    return side_is_unavailable(s, reply_next(&rest)) ? kvs_slice("", 0) : replies;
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

/* Executes the commands in one step, if the user may. If the server discards the transaction, the
 * reason is the only reply. */
static struct kvs_slice transact(struct side *s, const struct commands *c)
{
    struct commands all = {.count = c->count};
    struct kvs_slice rest;

    if (!s->has_transactions || c->count == 1) {
        return exchange(s, c);
    }
    buf_begin(&all.bytes);
    commands_add(&all, "MULTI", NULL);
    kvs_buf_append(&all.bytes, c->bytes.ptr, c->bytes.len);
    commands_add(&all, "EXEC", NULL);
    rest = exchange(s, &all);
    kvs_buf_fini(&all.bytes);
    while (rest.len > 0) {
        const char *begin = rest.ptr;
        struct reply r = reply_next(&rest);

        if (r.type != '+') {
            return r.type == '*' ? r.text : kvs_slice(begin, (size_t)(rest.ptr - begin));
        }
    }
    return rest;
}

static struct kvs_slice read_values(struct side *s, enum run run, const struct commands *c)
{
    struct trouble *t = s->trouble;
    struct kvs_slice replies = run == RUN_AT_ONCE ? transact(s, c) : exchange(s, c);
    size_t len;

    if (is_fine(t) && run == RUN_AT_ONCE && is_undone(replies, c->count)) {
        replies = exchange(s, c); /* a full server refuses all transactions */
    }
    if (has_prefix(kvs_slice_str(t->why), "lost the connection")) {
        len = strlen(t->why);
        (void)snprintf(t->why + len, sizeof t->why - len,
                       ". If that repeats, raise its client-output-buffer-limit, or add --rate");
        s->replies_bytes_max = s->replies_bytes_max / 4 + REPLIES_BYTES_MIN;
        s->whole_bytes_max = s->whole_bytes_max / 2 + REPLIES_BYTES_MIN;
    }
    return replies;
}

static struct kvs_slice write_to_server(struct side *s, const struct commands *c)
{
    struct kvs_slice replies = kvs_slice("", 0);

    if (s->client == NULL && s->is_retried) {
        struct reply r = ask_between(s, "CLIENT INFO", NULL);

        s->client = r.type == '$' ? kvs_arena_strdup(&s->trouble->ctl->arena, r.text) : "";
    }
    if (is_fine(s->trouble)) {
        replies = transact(s, c);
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
    if (!is_fine(s->trouble)) {
        return kvs_slice("", 0);
    }
    if (run == RUN_WRITE) {
        return write_to_server(s, c);
    }
    return run == RUN_READ ? exchange(s, c) : read_values(s, run, c);
}

/* A server that accepts any SELECT may ignore it, and show the same keys under each number. */
static uint32_t databases_to_try(struct side *s)
{
    if (s->is_other_kvs || select_database(s, INT32_MAX).type != '+') {
        return DATABASES_MAX;
    }
    if (side_has_keys(s, INT32_MAX)) {
        s->database_limit = 1;
    }
    return (uint32_t)least(s->database_limit, DATABASES_USUAL);
}

/* For users who may not call INFO. */
static void list_by_trying(struct side *s)
{
    for (uint32_t db = 0, end = databases_to_try(s); db < end && is_fine(s->trouble); db++) {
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
                (struct database){.number = db,
                                  .key_count = r.type == '-' ? 0 : (uint64_t)r.number,
                                  .expiring_count = UINT32_MAX,
                                  .is_uncounted = r.type == '-'};
        }
    }
}

static void list_counted(struct side *s)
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
        } else if (has_prefix(name, "db") && info_number(value, "keys") > 0) {
            s->databases[s->database_count++] = (struct database){
                .number = (uint32_t)number_of(kvs_slice(name.ptr + 2, name.len - 2)),
                .key_count = info_number(value, "keys"),
                .expiring_count = info_number(value, "expires")};
        }
    }
}

/* Some servers count their keys only on demand, and some proxies not at all. */
static void list_uncounted(struct side *s)
{
    size_t counted = s->database_count;

    for (uint32_t db = 0, end = databases_to_try(s);
         db < end && s->database_count < DATABASES_MAX && is_fine(s->trouble); db++) {
        if (side_database(s, db) != NULL) {
            continue;
        }
        if (db != s->selected && select_database(s, db).type != '+') {
            break;
        }
        if (side_has_keys(s, db)) {
            s->databases[s->database_count++] =
                (struct database){.number = db, .expiring_count = UINT32_MAX, .is_uncounted = 1};
        }
    }
    s->counts_keys = counted > 0 && counted == s->database_count;
}

static void list_keyspace(struct side *s)
{
    list_counted(s);
    if (!s->counts_keys && !s->is_other_kvs) {
        list_uncounted(s);
    }
}

/* A server disconnects a client whose replies exceed a limit, and evicts keys to make room. */
static void limit_replies(struct side *s, struct kvs_slice info)
{
    uint64_t max = number_of(info_value(info, "maxmemory")),
             used = number_of(info_value(info, "used_memory"));
    struct kvs_slice limits =
        reply_at(ask_between(s, "CONFIG GET client-output-buffer-limit", NULL), 1).text;

    s->whole_bytes_max = least(s->whole_bytes_max, WHOLE_BYTES_MAX);
    if (max > 0) {
        s->whole_bytes_max =
            least(s->whole_bytes_max, s->replies_bytes_max + (max - least(max, used)) / 2);
    }
    (void)kvs_list_next(&limits, ' '); /* "normal", then its hard and soft limits */
    for (int i = 0; i < 2; i++) {
        uint64_t limit = number_of(kvs_list_next(&limits, ' '));

        if (limit > 0) {
            s->replies_bytes_max = least(s->replies_bytes_max, limit / 4 + 1);
            s->whole_bytes_max = least(s->whole_bytes_max, limit / 2);
        }
    }
}

static void reconnect(struct side *s)
{
    struct kvs_slice info;

    if (!is_fine(s->trouble)) {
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
    s->is_other_kvs = s->lists_in_order = info_value(info, "kvs_version").len > 0;
    limit_replies(s, info);
    if (s->is_cluster_node) {
        (void)side_ask(s, DB_PROBE, "READONLY", NULL); /* or a replica redirects every read */
    }
    s->is_version_7 = side_knows(s, "PEXPIRETIME");
    s->has_transactions = reply_says(ask_between(s, "EXEC", NULL), "without MULTI") &&
                          ask_between(s, "MULTI", NULL).type == '+' &&
                          ask_between(s, "EXEC", NULL).type == '*';
    end_former_client(s);
}

static void try_database(struct side *s, uint32_t db)
{
    if (db > 0 && db < s->database_limit && reply_says(select_database(s, db), "out of range")) {
        s->database_limit = db;
    }
}

static void open_server(struct side *s, const char *url)
{
    address_parse(s->trouble, url, &s->address);
    s->label = s->address.label;
    reconnect(s);
}

static uint32_t slot_ranges(struct side *s, uint32_t db)
{
    struct kvs_slice info =
        s->is_other_kvs ? side_ask(s, db, "INFO memory", NULL).text : kvs_slice("", 0);

    return (uint32_t)least(number_of(info_value(info, "kvs_partitions")), REDIS_PARTITIONS_MAX);
}

static int is_in_range(const struct side *s, uint32_t db)
{
    return db < s->database_limit;
}

static void needs_nothing(struct side *s, uint32_t db)
{
    (void)s;
    (void)db;
}

static struct reply info_of(struct side *s, const char *section)
{
    return side_ask(s, DB_PROBE, "INFO ?", WORDS(kvs_slice_str(section)));
}

static struct counts counts_of(struct side *s, const uint32_t *dbs, size_t count)
{
    struct kvs_slice info = side_ask(s, DB_PROBE, "INFO", NULL).text;

    (void)dbs;
    (void)count;
    return (struct counts){number_of(info_value(info, "rdb_changes_since_last_save")),
                           number_of(info_value(info, "evicted_keys"))};
}

static int watch_begin(struct side *s, const struct key *key)
{
    return s->has_transactions && side_ask(s, key->db, "WATCH ?", &key->name).type == '+';
}

static int watch_end(struct side *s, const struct key *key)
{
    (void)key;
    return ask_between(s, "MULTI", NULL).type != '+' || ask_between(s, "EXEC", NULL).number >= 0;
}

const struct side_kind SERVER_SIDE = {
    .open = open_server,
    .reconnect = reconnect,
    .run = run_in_server,
    .info = info_of,
    .counts = counts_of,
    .list_databases = list_keyspace,
    .slot_ranges = slot_ranges,
    .may_have = is_in_range,
    .try_database = try_database,
    .create = needs_nothing,
    .begin_writing = needs_nothing,
    .watch_begin = watch_begin,
    .watch_end = watch_end,
    .tracker = &CLIENT_TRACKER,
    .delete_form = "UNLINK ?",
    .flush_form = "FLUSHDB ASYNC",
    .usage_form = "MEMORY USAGE ? SAMPLES 64",
    .library_db = DB_PROBE,
    .member_bytes_max = STRING_BYTES_MAX,
    .memory_setting = "its maxmemory",
};
