/* SPDX-License-Identifier: MIT
 *
 * The rules and defaults of an operation, in whichever form it has come; see writes.h. */
#include "api/writes/writes.h"
#include "kvs/procedure.h"
#include "redis_slots.h"
#include "table_names.h"

static int key_ok(struct kvs_slice key)
{
    return key.len >= 1 && key.len <= KVS_KEY_SIZE_MAX;
}

const char *operation_flaw(const struct write_op *op)
{
    if (op->kind < WRITE_PUT || op->kind > WRITE_CHECK) {
        return "op must be put, patch, delete, get, touch, add, check or query";
    }
    if (!key_ok(op->key) || !key_ok(placing_key(op))) {
        return "key and partition_key must be 1 to 1024 bytes long";
    }
    if (op->content_type.len > 0 && !content_type_ok(op->content_type)) {
        return CONTENT_TYPE_RULE;
    }
    if (op->kind == WRITE_PUT && op->value.ptr == NULL) {
        return "a put needs value, value_base64 or json";
    }
    return NULL;
}

/* Returns why the operation cannot do without an expiry time of its own, or NULL. */
static const char *expiry_complete(struct write_op *op, const struct decoded *d,
                                   const struct table *t)
{
    op->sets_expiry = op->kind == WRITE_PATCH && d->has_expiry;
    if (d->has_expiry || op->kind == WRITE_DELETE || op_only_reads(op)) {
        return NULL;
    }
    if (t->ttl_ms != 0) {
        op->expires_at_ms = d->latest_ms + t->ttl_ms;
    } else if (op->kind == WRITE_TOUCH) {
        return "a touch needs a ttl, because the table has none: give a duration such as 30m, or "
               "`none` to remove the expiry time";
    }
    return NULL;
}

static const char *value_flaw(struct write_op *op, const struct decoded *d, const struct table *t,
                              struct kvs_arena *arena)
{
    if (d->is_json) {
        return NULL;
    }
    if (t->limits.is_copy) {
        return NULL; /* a restore brings whatever was stored */
    }
    if (op->value.len > t->limits.max_value_bytes) {
        return NULL; /* it gets that error from its partition */
    }
    return json_flaw(arena->host, arena, op);
}

/* Why a write must be refused that Redis clients could not see; otherwise NULL. A restore keeps
 * such items, and a delete removes them. */
static const char *hiding_flaw(const struct table *t, const struct write_op *op)
{
    if (op->partition_key.len == 0 || !t->limits.is_database || !t->limits.has_plain_calls ||
        t->limits.is_copy) {
        return NULL;
    }
    if (op->kind != WRITE_PUT && op->kind != WRITE_ADD && op->kind != WRITE_PATCH) {
        return NULL;
    }
    if (kvs_slice_eq(op->partition_key, op->key) ||
        kvs_slice_eq_str(op->content_type, KVS_PART_TYPE)) {
        return NULL;
    }
    return "this table is a Redis database, whose clients would not see an item with a partition "
           "key: leave that out";
}

int operation_complete(struct write_op *op, const struct decoded *d, const struct table *t,
                       struct kvs_arena *arena, const char **ret_detail)
{
    const char *flaw = expiry_complete(op, d, t);

    if (flaw == NULL) {
        flaw = value_flaw(op, d, t, arena);
    }
    if (flaw == NULL) {
        flaw = hiding_flaw(t, op);
    }
    if (flaw != NULL) {
        *ret_detail = flaw;
        return KVS_EINVAL;
    }
    return forms_attach(arena, &d->forms, op, ret_detail);
}

/* Refuses an item of Redis that a table with slots would cut off from what it belongs to. */
static int answer_misplaced(struct storage *s, struct kvs_request *req, const struct table *t,
                            const struct write_op *op)
{
    uint32_t count = t->successor_count != 0 ? t->successor_count : t->partition_count; /* S3 */
    int is_placed_by_key =
        op->partition_key.ptr == NULL || kvs_slice_eq(op->partition_key, op->key);

    if (t->limits.slot_ranges == 0 || op->kind != WRITE_PUT || !is_placed_by_key ||
        !redis_item_is_misplaced(op->key, op->content_type, op->value, count)) {
        return 0;
    }
    kvs_refuse(req, 409, "conflict",
               "this data of Redis was written without slots, and table '%s' would scatter it over "
               "its partitions: load it into a table with one partition",
               t->name);
    kvs_complete(s->host, req);
    return 1;
}

/* Whether the table may be database 0 or a copy of it, and the client lacks other databases. */
static int lacks_databases(struct kvs_request *req, const struct table *t)
{
    return (t->partition_count == 1 || t->limits.slot_ranges != 0) && t->is_guarded &&
           table_is_shared_beyond(kvs_slice_str(table_public_name(t)), request_tables(req));
}

/* A token that lacks some databases of Redis must not change the functions that they share. This
 * refuses a write that would store one, and makes other writes spare one that exists. */
static int answer_not_shared(struct storage *s, struct kvs_request *req, const struct table *t,
                             struct write_op *op)
{
    op->spares_part =
        redis_key_is_shared(op->key) && op->kind != WRITE_GET && lacks_databases(req, t);
    if (!op->spares_part || !kvs_slice_eq_str(op->content_type, KVS_PART_TYPE)) {
        return 0;
    }
    kvs_refuse(req, 403, "forbidden", SHARED_LIBRARIES);
    kvs_complete(s->host, req);
    return 1;
}

int answer_barred(struct storage *s, struct kvs_request *req, const struct table *t,
                  struct write_op *op)
{
    return answer_misplaced(s, req, t, op) || answer_not_shared(s, req, t, op);
}

uint64_t operations_size(struct partition *p, const struct write_op *ops, uint32_t count)
{
    uint64_t size = 0;

    for (const struct write_op *op = ops; op < ops + count; op++) {
        size += operation_size(op);
        if (op->kind == WRITE_PATCH) {
            size += partition_present_size(p, op);
        }
    }
    return size;
}
