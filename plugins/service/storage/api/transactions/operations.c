/* SPDX-License-Identifier: MIT
 *
 * The operations of a transaction in a message, and their execution; see transactions.h.
 *
 *   u8 kind, varint flags, sized key, varints: expiry, amount, epoch and offset of if_version;
 *   then, each sized and only if its flag is set: the texts of `struct texts`; varint number of
 *   index values, each a sized name and a sized value */
#include "api/transactions/transactions.h"

#define IF_ABSENT     1u
#define IF_MATCH      2u
#define IF_PRESENT    4u
#define SETS_EXPIRY   8u
#define SPARES_PART   16u
#define IS_JSON_PATCH 32u
#define UPSERTS       64u
#define HAS_TEXT      128u /* the first one; the next bits are for the others */

enum { PARTITION_KEY, VALUE, CONTENT_TYPE, WHERE, SELECT, TEXT_COUNT };

void operation_put(struct kvs_buf *b, const struct write_op *op)
{
    const struct forms forms = op->forms != NULL ? *op->forms : (struct forms){0};
    const struct kvs_slice texts[TEXT_COUNT] = {op->partition_key, op->value, op->content_type,
                                                forms.where, forms.select};
    uint32_t flags = (op->if_absent ? IF_ABSENT : 0) | (op->if_match ? IF_MATCH : 0) |
                     (op->if_present ? IF_PRESENT : 0) | (op->sets_expiry ? SETS_EXPIRY : 0) |
                     (op->spares_part ? SPARES_PART : 0) | (op->upserts ? UPSERTS : 0) |
                     (forms.patch_format == PATCH_OPERATIONS ? IS_JSON_PATCH : 0);

    for (uint32_t i = 0; i < TEXT_COUNT; i++) {
        flags |= texts[i].ptr != NULL ? HAS_TEXT << i : 0;
    }
    kvs_buf_u8(b, (uint8_t)op->kind);
    kvs_buf_varint(b, flags);
    kvs_buf_sized(b, op->key);
    kvs_buf_varint(b, op->expires_at_ms);
    kvs_buf_varint(b, (uint64_t)op->number);
    kvs_buf_varint(b, op->if_version.epoch);
    kvs_buf_varint(b, op->if_version.offset);
    for (uint32_t i = 0; i < TEXT_COUNT; i++) {
        if (texts[i].ptr != NULL) {
            kvs_buf_sized(b, texts[i]);
        }
    }
    kvs_buf_varint(b, op->index_count);
    for (uint32_t i = 0; i < op->index_count; i++) {
        kvs_buf_sized(b, op->indexes[i].name);
        kvs_buf_sized(b, op->indexes[i].value);
    }
}

static void indexes_take(struct kvs_reader *in, struct kvs_arena *arena, struct write_op *op)
{
    uint64_t count = kvs_read_varint(in);
    struct index_value *values;

    if (count == 0) {
        return;
    }
    values =
        count > KVS_INDEX_KEYS_PER_ITEM_MAX ? NULL : kvs_arena_alloc(arena, count * sizeof *values);
    if (values == NULL) {
        kvs_read_fail(in);
        return;
    }
    for (uint64_t i = 0; i < count; i++) {
        values[i].name = kvs_read_sized(in);
        values[i].value = kvs_read_sized(in);
    }
    op->indexes = values;
    op->index_count = (uint32_t)count;
}

static void operation_take(struct kvs_reader *in, struct kvs_arena *arena, struct write_op *op)
{
    struct kvs_slice texts[TEXT_COUNT] = {0};
    struct forms forms;
    const char *detail;
    uint64_t flags;

    *op = (struct write_op){.kind = kvs_read_u8(in)};
    flags = kvs_read_varint(in);
    op->key = kvs_read_sized(in);
    op->expires_at_ms = kvs_read_varint(in);
    op->number = (int64_t)kvs_read_varint(in);
    op->if_version.epoch = (uint32_t)kvs_read_varint(in);
    op->if_version.offset = kvs_read_varint(in);
    for (uint32_t i = 0; i < TEXT_COUNT; i++) {
        texts[i] = (flags & HAS_TEXT << i) != 0 ? kvs_read_sized(in) : texts[i];
    }
    indexes_take(in, arena, op);
    op->if_absent = (flags & IF_ABSENT) != 0;
    op->if_match = (flags & IF_MATCH) != 0;
    op->if_present = (flags & IF_PRESENT) != 0;
    op->sets_expiry = (flags & SETS_EXPIRY) != 0;
    op->spares_part = (flags & SPARES_PART) != 0;
    op->upserts = (flags & UPSERTS) != 0;
    op->partition_key = texts[PARTITION_KEY];
    op->value = texts[VALUE];
    op->content_type = texts[CONTENT_TYPE];
    forms = (struct forms){texts[WHERE], op->kind == WRITE_PATCH ? op->value : kvs_slice(NULL, 0),
                           texts[SELECT],
                           (flags & IS_JSON_PATCH) != 0 ? PATCH_OPERATIONS : PATCH_MERGE, 0};
    if (in->failed || operation_flaw(op) != NULL) {
        kvs_read_fail(in);
        return;
    }
    if (op->kind == WRITE_PATCH && op->value.ptr == NULL) {
        kvs_read_fail(in);
        return;
    }
    if (forms_attach(arena, &forms, op, &detail) != 0) {
        kvs_read_fail(in);
    }
}

struct write_op *operations_take(struct kvs_reader *in, uint64_t count, struct kvs_arena *arena)
{
    struct write_op *ops;

    if (count == 0 || count > KVS_BATCH_OPERATION_COUNT_MAX) {
        kvs_read_fail(in);
        return NULL;
    }
    /* The coordinator has found room for all operations. If its small parts could be refused, each
     * of many transactions would lose one, and none would succeed. */
    ops = count * sizeof *ops <= KVS_PEER_BODY_SMALL
              ? kvs_arena_alloc(arena, count * sizeof *ops)
              : kvs_arena_reserve(arena, count * sizeof *ops, in->rest.len);
    for (uint64_t i = 0; ops != NULL && i < count && !in->failed; i++) {
        operation_take(in, arena, &ops[i]);
    }
    return in->failed ? NULL : ops;
}

/* ---- execution ------------------------------------------------------------------------------- */

void execution_init(struct execution *x, struct storage *s, struct write_op *ops, uint32_t count,
                    uint64_t max_bytes, uint32_t has_precedence)
{
    x->wb = (struct write_batch){.ops = ops,
                                 .count = count,
                                 .acks = 2,
                                 .arena = &x->arena,
                                 .room = &x->room,
                                 .node_room = &s->gets_room,
                                 .reservation = &x->results,
                                 .reserved_bytes = has_precedence ? NULL : &x->reserved_bytes};
    x->results = (struct kvs_reservation){.use = KVS_FOR_OUTPUT};
    x->max_bytes = max_bytes;
    atomic_init(&x->reserved_bytes, 0);
    atomic_init(&x->room, (int64_t)max_bytes);
    kvs_arena_init(&x->arena, s->host, NULL, 0);
}

void execution_fini(struct execution *x, struct storage *s)
{
    (void)atomic_fetch_add_explicit(&s->gets_room, (int64_t)x->max_bytes - atomic_load(&x->room),
                                    memory_order_relaxed);
    kvs_reserve_anyway(s->host, &x->results, 0);
    kvs_arena_fini(&x->arena);
}
