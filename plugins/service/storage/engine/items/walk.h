/* SPDX-License-Identifier: MIT
 *
 * A walk through the newest versions of all items, in steps between which the items may change.
 *
 * An ordered index is read in the order of its names. A hashed one is read with its scan(), which may
 * visit an item twice; without a scan(), it is read in one step. */
#ifndef STORAGE_WALK_H
#define STORAGE_WALK_H

#include "kvs/support.h"

struct item;
struct items;

struct item_walk {
    struct kvs_buf name; /* of the last item that it has visited in an ordered index */
    uint64_t scan;       /* its position in a hashed index */
    uint32_t prefetches; /* set it if the visitor reads the values of most items */
};

/* What a visitor returns. In a hashed index, a step ends only between two calls of scan(), so the
 * visitor may still get the other items of the present call. */
enum walk_next {
    WALK_ON,
    WALK_REST,  /* the step ends, and the next one begins after this item */
    WALK_RETRY, /* the step ends, and the next one visits this item again */
};

typedef enum walk_next walk_fn(void *arg, struct item *newest);

void item_walk_init(struct item_walk *w, const struct kvs_host *host);
/* Goes back to the beginning, and frees its memory. The walk can then be used again. */
void item_walk_reset(struct item_walk *w);
/* Makes sure that no step fails until the next reset. Returns 0 or KVS_ENOMEM. */
int item_walk_reserve(struct item_walk *w);
/* Visits at most `max` items of an ordered index, or calls scan() at most so often. The visitor must
 * not change the index. Returns 1 at the end, and 0 if there is more. After KVS_ENOMEM, the next
 * step starts from the beginning. */
int item_walk_step(const struct items *items, struct item_walk *w, uint32_t max, walk_fn *visit,
                   void *arg);

#endif
