/* SPDX-License-Identifier: MIT
 *
 * J16: finds the items that a batch gets and then changes; see write_op.unread. */
#include <stdlib.h>

#include "api/batch/batch.h"

static int changes_value(const struct write_op *op)
{
    return !op_only_reads(op) && op->kind != WRITE_TOUCH;
}

static struct kvs_slice owner_in(const struct write_op *op)
{
    return op->partition_key.ptr != NULL ? op->partition_key : op->key;
}

static int items_compare(const struct write_op *a, const struct write_op *b)
{
    int order = kvs_slice_cmp(a->key, b->key);

    return order != 0 ? order : kvs_slice_cmp(owner_in(a), owner_in(b));
}

/* The operations on one item keep their order. */
static int ops_compare(const void *first, const void *second)
{
    const struct write_op *a = *(struct write_op *const *)first;
    const struct write_op *b = *(struct write_op *const *)second;
    int order = items_compare(a, b);

    return order != 0 ? order : (a > b) - (a < b);
}

/* Links the operations on one item, from its first get to its last write. */
static void item_link(struct kvs_arena *arena, struct write_op **begin, struct write_op **end)
{
    uint32_t *unread;

    while (begin < end && (*begin)->kind != WRITE_GET) {
        begin++;
    }
    while (begin < end && end[-1]->kind == WRITE_GET) {
        end--;
    }
    unread = begin < end ? kvs_arena_xcalloc(arena, sizeof *unread) : NULL;
    for (; begin < end; begin++) {
        (*begin)->unread = unread;
    }
}

static int writes_after_get(const struct batch_request *b)
{
    int has_get = 0;

    for (const struct operation *o = b->ops; o < b->ops + b->count; o++) {
        if (has_get && changes_value(&o->op)) {
            return 1;
        }
        has_get |= o->op.kind == WRITE_GET;
    }
    return 0;
}

int rewrites_link(struct batch_request *b)
{
    struct write_op **ops;
    size_t count = 0;

    if (!writes_after_get(b)) {
        return 0;
    }
    ops = batch_alloc(b, b->count * sizeof(struct write_op *));
    if (ops == NULL) {
        return KVS_ENOMEM;
    }
    for (struct operation *o = b->ops; o < b->ops + b->count; o++) {
        if (o->wrong == NULL && (o->op.kind == WRITE_GET || changes_value(&o->op))) {
            ops[count++] = &o->op;
        }
    }
    qsort((void *)ops, count, sizeof(struct write_op *), ops_compare);
    for (size_t begin = 0, end = 1; begin < count; end++) {
        if (end == count || items_compare(ops[begin], ops[end]) != 0) {
            item_link(&b->req->arena, ops + begin, ops + end);
            begin = end;
        }
    }
    return 0;
}
