/* SPDX-License-Identifier: MIT
 *
 * Collects the names of changed keys; see move.h. A server sends them to a connection with client
 * tracking, which needs no setting and no right to replicate. kvs has them in the changes of its
 * tables, because every change of a collection rewrites its head. */
#include "redis/move.h"
#include "redis_items.h"

#define PAGES_MAX 8u /* at a time, unless all are needed */

void marks_add(struct marks *k, struct kvs_slice name)
{
    if (move_matches(k->move, name)) {
        need_memory(json_object_setn_new_nocheck(k->names, name.len == 0 ? "" : name.ptr, name.len,
                                                 json_null()) == 0);
    }
}

/* ---- a server -------------------------------------------------------------------------------- */

/* Takes messages up to the next reply, and returns it. If not `waits`, there may be none. */
static struct reply take_messages(struct marks *k, int waits)
{
    for (;;) {
        struct kvs_slice bytes = link_receive(k->link, 1, waits);
        struct reply r = reply_next(&bytes), names = reply_at(r, 1);

        if (r.type != '>') {
            return r;
        }
        k->needs_sweep |= names.number < 0; /* a flush */
        while (names.type == '*' && names.text.len > 0) {
            marks_add(k, reply_next(&names.text).text);
        }
    }
}

static struct reply ask(struct marks *k, const char *form)
{
    commands_clear(&k->side->one);
    commands_add(&k->side->one, form, NULL);
    link_send(k->link, &k->side->one);
    k->asked_us = mono_us();
    return take_messages(k, 1);
}

static void begin_tracking(struct marks *k)
{
    struct reply r;

    link_close(k->link);
    k->link = link_open(k->side->trouble, &k->side->address);
    if (k->link == NULL) {
        return;
    }
    r = ask(k, "HELLO 3");
    r = r.type == '-' ? r : ask(k, "CLIENT TRACKING ON BCAST");
    if (r.type == '-') {
        trouble_set(k->side->trouble, REFUSED,
                    "%s cannot be followed, because it refuses client tracking (%.*s). Stop the "
                    "programs that write to it, and copy it without --follow",
                    k->side->label, (int)r.text.len, r.text.ptr);
    }
}

/* A server sends names at the end of its turn, so only the second reply follows them. */
static void collect_messages(struct marks *k, int is_all)
{
    for (int i = 0; i < (is_all ? 2 : 1) && is_fine(k->side->trouble); i++) {
        (void)(is_all || mono_us() - k->asked_us > IDLE_US ? ask(k, "PING") : take_messages(k, 0));
    }
}

const struct tracker CLIENT_TRACKER = {begin_tracking, collect_messages, .misses_groups = 1};

/* ---- kvs ------------------------------------------------------------------------------------- */

/* The server itself removes what has expired, and the parts of deleted collections. */
static int is_upkeep(struct kvs_slice key, const char *kind)
{
    struct kvs_slice prefix = kvs_slice(key.ptr, key.len < PREFIX_SIZE ? key.len : PREFIX_SIZE);

    return strcmp(kind, "expire") == 0 || kvs_slice_eq_str(prefix, ENTRY_PREFIX) ||
           kvs_slice_eq_str(prefix, MARKER_PREFIX) || kvs_slice_eq_str(prefix, ALARM_PREFIX);
}

static void mark_item(struct marks *k, struct kvs_slice key, const json_t *change)
{
    k->has_writes |= !is_upkeep(key, s_of(change, "kind"));
    if (is_digest(key)) {
        k->has_unnamed = 1;
    } else if (is_redis_key(key)) {
        marks_add(k, redis_key(key));
    }
}

/* Returns the number of changes. */
static size_t take_page(struct marks *k, const char *table, struct kvs_slice body)
{
    json_t *page = json_loadb(body.ptr, body.len, JSON_ALLOW_NUL, NULL), *change;
    size_t count = json_array_size(json_object_get(page, "changes")), i, len;
    char bytes[KVS_KEY_SIZE_MAX + 4];

    json_array_foreach(json_object_get(page, "changes"), i, change)
    {
        const json_t *key = json_object_get(change, "key");

        if (key != NULL) {
            mark_item(k, kvs_slice(json_string_value(key), json_string_length(key)), change);
        } else if (kvs_base64_decode(kvs_slice_str(s_of(change, "key_base64")), bytes, sizeof bytes,
                                     &len) == 0) {
            mark_item(k, kvs_slice(bytes, len), change);
        }
    }
    (void)json_object_set(k->cursors, table, json_object_get(page, "next"));
    json_decref(page);
    return count;
}

static size_t read_changes(struct marks *k, const char *table)
{
    struct kvs_result *r;
    struct kvs_buf path;
    size_t count = 0;

    k->needs_sweep |= !has(k->cursors, table);
    buf_begin(&path);
    kvs_buf_printf(&path, "/v1/tables/%s/changes?values=false&after=", table);
    kvs_percent_encode(&path,
                       kvs_slice_str(has(k->cursors, table) ? s_of(k->cursors, table) : "now"));
    kvs_buf_append(&path, "", 1);
    r = side_request(k->side, (struct kvs_ask){.path = path.ptr});
    if (r->code == 0) {
        count = take_page(k, table, r->body);
    } else if (r->status == 410) {
        (void)json_object_del(k->cursors, table);
        count = 1; /* the next page begins anew */
    } else {
        side_fail(k->side, r);
    }
    kvs_result_free(r);
    kvs_buf_fini(&path);
    return count;
}

static int is_chosen(const struct marks *k, const struct database *d)
{
    return !k->move->has_fixed_routes || move_route(k->move, d->number) != NULL;
}

static void collect_changes(struct marks *k, int is_all)
{
    struct side *s = k->side;
    char table[KVS_TABLE_NAME_SIZE_MAX + 1];
    size_t count = 0;

    for (size_t i = 0; i < s->database_count; i++) {
        count += is_chosen(k, &s->databases[i]) != 0;
    }
    if (json_object_size(k->cursors) > count) { /* a table was deleted */
        (void)json_object_clear(k->cursors);
        k->needs_sweep = 1;
    }
    for (size_t i = 0; i < s->database_count; i++) {
        if (!is_chosen(k, &s->databases[i])) {
            continue;
        }
        if (is_all) { /* the changes have only what is committed */
            side_await_commit(s, &s->databases[i]);
        }
        (void)side_table(s, s->databases[i].number, table);
        for (size_t n = 0;
             (is_all || n < PAGES_MAX) && is_fine(s->trouble) && read_changes(k, table); n++) {
        }
    }
}

static void begin_changes(struct marks *k)
{
    (void)json_object_clear(k->cursors);
    collect_changes(k, 1); /* a refusal to await commits must not wait for the switch */
}

const struct tracker CHANGES_TRACKER = {begin_changes, collect_changes, .knows_databases = 1};

void marks_await_writes(struct marks *k, struct move *m)
{
    *k = (struct marks){
        .move = m, .side = m->source, .names = json_object(), .cursors = json_object()};
    collect_changes(k, 0);
    k->needs_sweep = 0;
}

int marks_show_writes(struct marks *k)
{
    struct side *s = k->side;
    char table[KVS_TABLE_NAME_SIZE_MAX + 1];

    for (size_t i = 0; i < s->database_count; i++) {
        (void)side_table(s, s->databases[i].number, table);
        while (is_chosen(k, &s->databases[i]) && !k->has_writes && !k->needs_sweep &&
               is_fine(s->trouble) && read_changes(k, table) > 0) {
            (void)json_object_clear(k->names);
        }
    }
    return k->has_writes || k->needs_sweep;
}

/* ---- both ------------------------------------------------------------------------------------ */

void marks_collect(struct marks *k, int is_all)
{
    k->side->kind->tracker->collect(k, is_all);
}

void marks_begin(struct marks *k, struct move *m)
{
    k->move = m;
    k->side = m->source;
    k->names = k->names != NULL ? k->names : json_object();
    k->cursors = k->cursors != NULL ? k->cursors : json_object();
    if (is_fine(&m->trouble)) {
        k->side->kind->tracker->begin(k);
    }
    k->needs_sweep = 1;
}

void marks_end(struct marks *k)
{
    link_close(k->link);
    json_decref(k->names);
    json_decref(k->cursors);
}
