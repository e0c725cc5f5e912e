/* SPDX-License-Identifier: MIT
 *
 * Makes scopes from parameters, and passes them to other servers. */
#ifndef STORAGE_SCOPE_H
#define STORAGE_SCOPE_H

#include "api/api.h"
#include "layout/scope.h"

/* A cursor must keep its hash in later releases, so new parameters count only if they are given. */
static inline uint64_t query_mix(uint64_t hash, struct kvs_slice s)
{
    return kvs_hash64(s.ptr == NULL ? kvs_slice("", 0) : s, hash * 31 + (s.ptr != NULL));
}

/* The keys with this prefix from `start` up to, but without `end`. Each may be missing. */
void scope_of_keys(struct scope *scope, struct kvs_arena *arena, struct kvs_slice prefix,
                   struct kvs_slice start, struct kvs_slice end);
/* Reads the arguments of a SCOPE_RUN. It mixes all but the first `eq`, `from` and `to`
 * into *hash. Returns 0 after it has refused the request. */
int scope_of_index(struct scope *scope, struct storage *s, struct kvs_request *req,
                   const struct table *t, const struct kvs_arg *args, uint64_t *hash);
void problem_building(struct kvs_request *req);
/* What all its positions begin with. */
struct kvs_slice scope_prefix(const struct scope *scope);

/* For other servers. A slice may be missing. */
void slice_put(struct kvs_buf *b, struct kvs_slice s);
struct kvs_slice slice_take(struct kvs_reader *in);
void scope_put(struct kvs_buf *b, const struct scope *scope);
void scope_take(struct kvs_reader *in, struct kvs_arena *arena, struct scope *ret);

#endif
