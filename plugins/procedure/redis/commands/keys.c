/* SPDX-License-Identifier: MIT
 *
 * Commands for keys of any type. */
#include "commands.h"
#include "plugins/plugins.h"
#include "streams/streams.h"

#define FLUSH_COUNT 2048u /* keys that FLUSHDB deletes at a time */

void cmd_exists(struct call *c)
{
    uint64_t count = 0;
    struct value v;

    for (uint32_t i = 1; i < c->argc; i++) {
        count += (uint64_t)value_find(c, c->argv[i], &v);
    }
    reply_count(c->out, count);
}

void cmd_type(struct call *c)
{
    struct value v;

    reply_status(c->out, value_find(c, c->argv[1], &v) ? type_name(c, &v.item) : "none");
}

void cmd_del(struct call *c)
{
    uint64_t count = 0;
    struct value v;

    for (uint32_t i = 1; i < c->argc; i++) {
        if (value_find(c, c->argv[i], &v)) {
            value_delete(c, v.item.key);
            count++;
        }
    }
    reply_count(c->out, count);
}

void cmd_dbsize(struct call *c)
{
    struct kvs_txn_counts counts;

    c->txn->count(c->txn, &counts);
    reply_count(c->out, is_counted_elsewhere(c) ? 0 : counts.items);
}

/* Deletes the parts with this prefix, which belong to no key. Returns 0 if there are more. */
static int parts_flush(struct call *c, const char *prefix, uint32_t *count)
{
    struct kvs_txn_cursor at;

    for (int more = c->txn->seek(c->txn, &at, kvs_slice_str(prefix), kvs_slice(NULL, 0), 0);
         more && call_spend(c, 1); more = c->txn->next(c->txn, &at)) {
        if (!kvs_slice_eq_str(at.item.content_type, KVS_PART_TYPE)) {
            continue;
        }
        if (c->place == CALL_ALONE && (*count)++ == FLUSH_COUNT) {
            return 0;
        }
        cleaner_note_lease(c->request->db, at.item.key);
        item_delete(c, at.item.key);
    }
    return 1;
}

/* Earlier releases let HTTP write items with a partition key. Returns 0 if there are more. */
static int hidden_flush(struct call *c)
{
    uint32_t max = c->place == CALL_ALONE ? FLUSH_COUNT : INT32_MAX;
    int count;

    if (c->txn->del_hidden == NULL || call_has_failed(c)) {
        return 1;
    }
    count = c->txn->del_hidden(c->txn, kvs_slice_str(KEYS_END), max);
    return !call_wrote(c, count < 0 ? count : 0) || (uint32_t)count < max;
}

void cmd_flushdb(struct call *c)
{
    struct kvs_txn_cursor at;
    uint32_t count = 0;

    if (c->argc > 2 || (c->argc == 2 && !arg_is(c, 1, "sync") && !arg_is(c, 1, "async"))) {
        (void)refuse(c, SYNTAX_ERROR);
        return;
    }
    states_outdate(c->request->db);
    for (int more = c->txn->seek(c->txn, &at, kvs_slice("", 0), kvs_slice(NULL, 0), 0);
         more && kvs_slice_cmp(at.item.key, kvs_slice_str(KEYS_END)) < 0 && !call_has_failed(c);
         more = c->txn->next(c->txn, &at)) {
        if (c->place == CALL_ALONE && count++ == FLUSH_COUNT) {
            c->request->unit.outcome = UNIT_UNFINISHED;
            return;
        }
        value_delete(c, at.item.key);
    }
    if (!hidden_flush(c) || !parts_flush(c, KVS_LEASE_PREFIX, &count) ||
        !parts_flush(c, KVS_WAITING_PREFIX, &count) || !parts_flush(c, DEFINITION_PREFIX, &count)) {
        c->request->unit.outcome = UNIT_UNFINISHED;
        return;
    }
    if (c->place == CALL_IN_SCRIPT) {
        struct kvs_buf nothing;

        buf_init(&nothing, c->request->db);
        note_add(c->request, NOTE_FLUSH, &nothing);
    }
    reply_ok(c->out);
}

/* The name of the encoding that comes closest in Redis. */
static const char *encoding_of(const struct value *v)
{
    struct collection k;
    int64_t number;

    if (v->type == TYPE_STRING) {
        return integer_parse(v->item.value, &number) ? "int" : "raw";
    }
    return head_read(&v->item, &k) && (k.is_spread || k.deadlines.count > 0)
               ? TYPES[v->type].spread
               : TYPES[v->type].packed;
}

void cmd_object(struct call *c)
{
    struct value v;

    if (c->argc != 3 ||
        !(arg_is(c, 1, "encoding") || arg_is(c, 1, "refcount") || arg_is(c, 1, "idletime"))) {
        refuse_subcommand(c);
    } else if (!value_find(c, c->argv[2], &v)) {
        reply_null(c->out);
    } else if (arg_is(c, 1, "encoding")) {
        reply_text(c->out, encoding_of(&v));
    } else if (arg_is(c, 1, "idletime")) {
        reply_count(c->out, idle_seconds(c, c->argv[2]));
    } else {
        reply_int(c->out, 1);
    }
}

static uint64_t memory_of(struct call *c, const struct value *v)
{
    struct collection k;

    if (v->type == TYPE_STRING || !collection_of(c, v, &k) || !k.is_spread) {
        return ITEM_COST + v->item.key.len + v->item.value.len;
    }
    return 2 * (ITEM_COST + v->item.key.len) + collection_memory(&k) +
           (k.type == TYPE_STREAM ? groups_memory(&k) : 0);
}

void cmd_memory(struct call *c)
{
    struct value v;

    if (!arg_is(c, 1, "usage") || (c->argc != 3 && !(c->argc == 5 && arg_is(c, 3, "samples")))) {
        refuse_subcommand(c);
    } else if (value_find(c, c->argv[2], &v)) {
        reply_count(c->out, memory_of(c, &v));
    } else {
        reply_null(c->out);
    }
}

/* ---- RENAME and COPY ------------------------------------------------------------------------- */

static void copy_to(struct call *c, const struct value *from, struct kvs_slice key)
{
    struct kvs_txn_item item = from->item;
    struct collection k;

    if (from->type == TYPE_STRING || !collection_of(c, from, &k) || !k.is_spread) {
        item.key = key;
        value_write(c, &item);
    } else {
        collection_copy(&k, key);
    }
}

static void rename_to(struct call *c, const struct value *from, struct kvs_slice key)
{
    struct kvs_txn_item moved = from->item;
    struct collection k;

    moved.key = key;
    if (has_deadlines(&from->item)) {
        alarm_clear(c, &from->item);
    }
    if (from->type != TYPE_STRING && collection_of(c, from, &k)) {
        if (!collection_can_move(&k, key)) {
            collection_copy(&k, key);
            collection_erase(&k);
            return;
        }
        collection_moved(&k, key);
    }
    value_write(c, &moved);
    item_delete(c, from->item.key);
}

void cmd_rename(struct call *c)
{
    int may_replace = !call_has(c, ONLY_NEW), is_renamed;
    struct value from, to;

    if (!value_find(c, c->argv[1], &from)) {
        (void)refuse(c, NO_SUCH_KEY);
        return;
    }
    is_renamed =
        (!value_find(c, c->argv[2], &to) || may_replace) && !kvs_slice_eq(c->argv[1], c->argv[2]);
    if (is_renamed) {
        rename_to(c, &from, to.item.key);
    }
    if (may_replace) {
        reply_ok(c->out);
    } else {
        reply_int(c->out, is_renamed);
    }
}

void cmd_copy(struct call *c)
{
    struct value from, to;
    int64_t database;
    int is_copied, may_replace = 0;

    for (uint32_t i = 3; i < c->argc; i++) {
        if (arg_is(c, i, "db") && i + 1 < c->argc) {
            if (!arg_integer(c, ++i, &database) ||
                !((c->request->answers.ptr != NULL && database == c->request->database) ||
                  refuse(c, "ERR COPY works only within a database"))) {
                return;
            }
            continue;
        }
        may_replace = 1;
        if (!arg_is(c, i, "replace")) {
            (void)refuse(c, SYNTAX_ERROR);
            return;
        }
    }
    if (kvs_slice_eq(c->argv[1], c->argv[2])) {
        (void)refuse(c, "ERR source and destination objects are the same");
        return;
    }
    is_copied =
        value_find(c, c->argv[1], &from) && (!value_find(c, c->argv[2], &to) || may_replace);
    if (is_copied) {
        copy_to(c, &from, to.item.key);
    }
    reply_int(c->out, is_copied);
}

/* ---- expiry ---------------------------------------------------------------------------------- */

int arg_deadline(struct call *c, uint32_t i, uint32_t how, int may_be_past, int64_t *ret_ms)
{
    int64_t given, from = 0;

    if (!arg_integer(c, i, &given)) {
        return 0;
    }
    if ((how & TIME_RELATIVE) != 0) {
        from = (int64_t)(given > 0 ? c->txn->latest_ms : c->txn->now_ms);
    }
    if ((given < 1 && !may_be_past) ||
        __builtin_mul_overflow(given, (how & TIME_SECONDS) != 0 ? 1000 : 1, ret_ms) ||
        __builtin_add_overflow(*ret_ms, from, ret_ms)) {
        reply_error(c->out, "ERR invalid expire time in '%s' command", c->command->name);
        return 0;
    }
    return 1;
}

enum { IF_NONE = 1, IF_SOME = 2, IF_LATER = 4, IF_EARLIER = 8 };

int conditions_parse(struct call *c, uint32_t end, uint32_t *ret)
{
    static const char *const WORDS[] = {"nx", "xx", "gt", "lt", NULL};

    *ret = 0;
    for (uint32_t i = 3; i < end; i++) {
        int k = arg_among(c, i, WORDS);

        if (k < 0) {
            reply_error(c->out, "ERR Unsupported option %.*s", (int)c->argv[i].len, c->argv[i].ptr);
            return 0;
        }
        *ret |= 1u << k;
    }
    if ((*ret & IF_NONE) != 0 && *ret != IF_NONE) {
        return refuse(c, "ERR NX and XX, GT or LT options at the same time are not compatible");
    }
    return (*ret & IF_LATER) == 0 || (*ret & IF_EARLIER) == 0 ||
           refuse(c, "ERR GT and LT options at the same time are not compatible");
}

int conditions_hold(uint32_t wanted, uint64_t old_ms, int64_t at_ms)
{
    uint32_t holding = old_ms == 0 ? IF_NONE | IF_EARLIER : IF_SOME;

    holding |= old_ms != 0 && at_ms > (int64_t)old_ms ? IF_LATER : 0;
    holding |= at_ms < (int64_t)old_ms ? IF_EARLIER : 0;
    return (wanted & ~holding) == 0;
}

void cmd_expire(struct call *c)
{
    uint32_t wanted;
    struct value v;
    int64_t at_ms;
    int is_set;

    if (!conditions_parse(c, c->argc, &wanted) || !arg_deadline(c, 2, c->variant, 1, &at_ms)) {
        return;
    }
    is_set = value_find(c, c->argv[1], &v) && conditions_hold(wanted, v.item.expires_at_ms, at_ms);
    if (is_set) {
        value_expire(c, &v, at_ms < 1 ? 1 : (uint64_t)at_ms);
    }
    reply_int(c->out, is_set);
}

void cmd_persist(struct call *c)
{
    struct value v;
    int expires = value_find(c, c->argv[1], &v) && v.item.expires_at_ms != 0;

    if (expires) {
        value_expire(c, &v, 0);
    }
    reply_int(c->out, expires);
}

void reply_deadline(struct call *c, uint64_t at_ms)
{
    uint64_t ms = at_ms - (call_has(c, TIME_RELATIVE) ? c->txn->now_ms : 0);

    reply_count(c->out, call_has(c, TIME_SECONDS) ? (ms + 500) / 1000 : ms);
}

void cmd_ttl(struct call *c)
{
    struct value v;

    if (!value_find(c, c->argv[1], &v) || v.item.expires_at_ms == 0) {
        reply_int(c->out, v.type == TYPE_NONE ? -2 : -1);
    } else {
        reply_deadline(c, v.item.expires_at_ms);
    }
}
