/* SPDX-License-Identifier: MIT
 *
 * A heap that merges sorted sources by their present positions; see list.h. */
#ifndef STORAGE_LIST_HEAP_H
#define STORAGE_LIST_HEAP_H

#include "kvs/base.h"

struct heap_entry {
    struct kvs_slice position;
    void *source;
};

struct heap {
    struct heap_entry *at; /* [count]; at[0] comes first */
    uint32_t count;
    uint32_t descending;
};

static inline int heap_before(const struct heap *h, const struct heap_entry *a,
                              const struct heap_entry *b)
{
    int c = kvs_slice_cmp(a->position, b->position);

    return h->descending ? c > 0 : c < 0;
}

/* Puts e into the heap at i. Since e usually belongs near the leaves, smaller elements first move
 * up until a leaf is free, with one comparison per level. Then e moves up from that leaf. */
static inline void heap_sift(struct heap *h, uint32_t i, struct heap_entry e)
{
    uint32_t hole = i;

    for (uint32_t child = 2 * hole + 1; child < h->count; child = 2 * hole + 1) {
        if (child + 1 < h->count && heap_before(h, &h->at[child + 1], &h->at[child])) {
            child++;
        }
        h->at[hole] = h->at[child];
        hole = child;
    }
    while (hole > i && heap_before(h, &e, &h->at[(hole - 1) / 2])) {
        h->at[hole] = h->at[(hole - 1) / 2];
        hole = (hole - 1) / 2;
    }
    h->at[hole] = e;
}

/* Called once, after the entries were stored in any order. */
static inline void heap_order(struct heap *h)
{
    for (uint32_t i = h->count / 2; i > 0; i--) {
        heap_sift(h, i - 1, h->at[i - 1]);
    }
}

/* The first source has moved on to this position. */
static inline void heap_advance(struct heap *h, struct kvs_slice position)
{
    heap_sift(h, 0, (struct heap_entry){position, h->at[0].source});
}

/* The first source has ended. */
static inline void heap_pop(struct heap *h)
{
    if (--h->count > 0) {
        heap_sift(h, 0, h->at[h->count]);
    }
}

#endif
