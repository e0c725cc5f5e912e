/* SPDX-License-Identifier: MIT
 *
 * The entries that a list, an index query or a live query covers, before its filter. */
#ifndef STORAGE_SCOPE_H
#define STORAGE_SCOPE_H

#include "api/api.h"

#define SPAN_COUNT_MAX 32u

/* The positions from `low` up to, but without `high`. ptr is NULL for a missing bound. */
struct span {
    struct kvs_slice low, high;
    /* D7: its positions begin with so many bytes of `low`, which do not count for their order. */
    uint32_t head_size;
};

struct scope {
    uint32_t secondary_id; /* 0: the primary index, whose positions are names */
    uint32_t span_count;
    struct span *spans;     /* ascending; one for each value of `in`, or else a single one */
    struct kvs_slice owner; /* the partition key that items must have; ptr is NULL for any */
};

/* A cursor must keep its hash in later releases, so new parameters count only if they are given. */
static inline uint64_t query_mix(uint64_t hash, struct kvs_slice s)
{
    return kvs_hash64(s.ptr == NULL ? kvs_slice("", 0) : s, hash * 31 + (s.ptr != NULL));
}

/* The keys with this prefix from `start` up to, but without `end`. Each may be missing. */
void scope_of_keys(struct scope *scope, struct kvs_arena *arena, struct kvs_slice prefix,
                   struct kvs_slice start, struct kvs_slice end);
/* Reads the SCOPE_RUN that begins at `first`. It mixes all but the first `eq`, `from` and `to`
 * into *hash. Returns 0 after it has refused the request. */
int scope_of_index(struct scope *scope, struct storage *s, struct kvs_request *req,
                   const struct table *t, uint32_t first, uint64_t *hash);
void problem_building(struct kvs_request *req);
/* The span that has this position, or NULL. */
const struct span *scope_find(const struct scope *scope, struct kvs_slice position);
/* What all its positions begin with. */
struct kvs_slice scope_prefix(const struct scope *scope);

/* For other servers. A slice may be missing. */
void slice_put(struct kvs_buf *b, struct kvs_slice s);
struct kvs_slice slice_take(struct kvs_reader *in);
void scope_put(struct kvs_buf *b, const struct scope *scope);
void scope_take(struct kvs_reader *in, struct kvs_arena *arena, struct scope *ret);

#endif
