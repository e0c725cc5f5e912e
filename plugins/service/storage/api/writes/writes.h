/* SPDX-License-Identifier: MIT
 *
 * What single writes, batches and transactions have in common.
 *
 *   operation.c  the rules and defaults of an operation, in whichever form it has come
 *   start.c      the way of a request from its handler to its partitions
 *   unique.c     a write that has to find out whether its values of unique indexes are free
 *   single.c     the methods put, patch and delete */
#ifndef STORAGE_WRITES_H
#define STORAGE_WRITES_H

#include "api/api.h"

/* ---- operation.c ----------------------------------------------------------------------------- */

/* An operation comes as the parameters of a request (single.c), as JSON (batch/batch_read.c), or in
 * a message between servers (transactions/operations.c). Those files only decode their form into a
 * write_op. They leave the rest to the next three functions, which they call in this order. An
 * operation in a message needs only the first, because its sender has called all three. */

/* What a decoder has found besides the members of the write_op. */
struct decoded {
    struct forms forms;
    uint64_t latest_ms;  /* from which a time to live is counted; see kvs_latest_ms */
    uint32_t has_expiry; /* the client has chosen expires_at_ms, even if it is 0 */
    uint32_t is_json;    /* the value is known to be valid JSON */
};

/* Why no table could execute the operation; otherwise NULL. */
const char *operation_flaw(const struct write_op *op);
/* Checks the operation against its table, and gives it its forms and the table's defaults. Returns
 * 0, KVS_EINVAL with *ret_detail, or KVS_ENOMEM after failing the arena. */
int operation_complete(struct write_op *op, const struct decoded *d, const struct table *t,
                       struct kvs_arena *arena, const char **ret_detail);
/* Refuses and completes the whole request if it must not contain this operation. Otherwise returns
 * 0, and sets op->spares_part. */
int answer_barred(struct storage *s, struct kvs_request *req, const struct table *t,
                  struct write_op *op);

/* What decides the partition of an item. */
static inline struct kvs_slice placing_key(const struct write_op *op)
{
    return op->partition_key.ptr != NULL ? op->partition_key : op->key;
}

/* The size of the key and the value that an operation adds, as far as its request tells. */
static inline uint64_t operation_size(const struct write_op *op)
{
    int adds = op->kind == WRITE_PUT || op->kind == WRITE_ADD || op->kind == WRITE_PATCH;

    return adds ? op->key.len + op->value.len : 0;
}

/* About how much they add until they are committed. A patch makes a whole new value. */
uint64_t operations_size(struct partition *p, const struct write_op *ops, uint32_t count);

/* ---- unique.c -------------------------------------------------------------------------------- */

struct search;

/* U15: partition_write for a partition that may have unique indexes. After WRITE_MUST_LOOK, `task`
 * is run later on this loop, and calls this again with the same *search. That begins as NULL, and
 * is allocated in wb->arena. The groups of a batch share it, so that they do not each wait for a
 * partition that does not answer. */
int write_uniquely(struct storage *s, const struct table *t, uint32_t partition,
                   struct partition *p, struct write_batch *wb, struct search **search,
                   struct kvs_task *task);

/* ---- start.c --------------------------------------------------------------------------------- */

/* What recognizes the retry of a request; see the members of write_batch with these names. */
struct idempotency {
    struct kvs_slice key; /* ptr is NULL if the request has none */
    uint64_t hash;
    uint64_t (*former_hash)(const void *request);
};

/* The former_hash of a batch. That of a single write adds the content type. */
uint64_t former_hash(const void *request);
void idempotency_attach(const struct idempotency *id, const struct kvs_request *req,
                        struct write_batch *wb);

struct batch_request;

/* Each of these either answers the request, or starts it again, or takes it on. The first ends with
 * r->run in the partition of this key, or forwards the request to its leader. */
void start_routed(struct route *r, const struct table *t, const struct idempotency *id,
                  struct kvs_slice placing_key);
/* The second ends with batch_send. The batch must have its groups. */
void start_batch(struct batch_request *b, const struct table *t);

#endif
