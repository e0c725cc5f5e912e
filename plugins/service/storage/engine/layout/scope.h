/* SPDX-License-Identifier: MIT
 *
 * The entries that a list, an index query or a live query covers, before its filter. */
#ifndef STORAGE_LAYOUT_SCOPE_H
#define STORAGE_LAYOUT_SCOPE_H

#include "kvs/support.h"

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

/* The span that has this position, or NULL. */
static inline const struct span *scope_find(const struct scope *scope, struct kvs_slice position)
{
    for (const struct span *span = scope->spans; span < scope->spans + scope->span_count; span++) {
        if (span->high.ptr == NULL || kvs_slice_cmp(position, span->high) < 0) {
            return kvs_slice_cmp(position, span->low) >= 0 ? span : NULL;
        }
    }
    return NULL;
}

#endif
