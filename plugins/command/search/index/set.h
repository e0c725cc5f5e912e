/* SPDX-License-Identifier: MIT
 *
 * An ordered set of structures that begin with their name, a struct kvs_slice. It does not own
 * them. Rows, terms, posting lists and marks are all kept in such sets.
 *
 * It is a sorted array that is cut into chunks, so a walk is as fast as in an array, and an
 * insertion moves only one chunk. Most posting lists have one member, which needs no chunk. */
#ifndef SEARCH_SET_H
#define SEARCH_SET_H

#include "search.h"

struct chunk {
    uint32_t count, capacity; /* it is never empty */
    struct kvs_slice *members[];
};

/* It is zero at first. */
struct set {
    union {
        struct kvs_slice *only; /* if there are no chunks */
        struct chunk **chunks;
    };
    size_t count;
    uint32_t chunk_count, chunk_capacity;
};

/* Any change of the set ends a walk. */
struct set_walk {
    const struct set *set;
    void *member; /* NULL at the end */
    uint32_t chunk, index;
};

/* Starts at the first member whose name is not below this one, or is above it. */
struct set_walk set_from(const struct set *set, struct kvs_slice name);
struct set_walk set_after(const struct set *set, struct kvs_slice name);
void set_next(struct set_walk *w);
/* These return NULL if there is no such member. */
void *set_find(const struct set *set, struct kvs_slice name);
void *set_last(const struct set *set);
void *set_remove(const struct kvs_host *host, struct set *set, struct kvs_slice name);
void *set_pop(const struct kvs_host *host, struct set *set); /* removes the last one */
/* Does nothing if a member has that name. Returns 0 if out of memory. */
int set_add(const struct kvs_host *host, struct set *set, struct kvs_slice *member);
void set_fini(const struct kvs_host *host, struct set *set);

#endif
