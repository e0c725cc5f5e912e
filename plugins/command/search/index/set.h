/* SPDX-License-Identifier: MIT
 *
 * An ordered set of structures that begin with their name, a struct kvs_slice. It does not own
 * them. Rows, terms, posting lists and marks are all kept in such sets.
 *
 * It is a sorted array that is cut into chunks, so a walk is as fast as in an array, and an
 * insertion moves only one chunk. Most posting lists have one member, which needs no chunk.
 *
 * A set may have a *key* beside each member, which is compared before the name. That orders rows by
 * a number. It also spares a search most of its cache misses, since each name is behind a
 * pointer. */
#ifndef SEARCH_SET_H
#define SEARCH_SET_H

#include "search.h"

/* A member has one cell. If the set has keys, the next cell has its key. */
union cell {
    struct kvs_slice *member;
    uint64_t key;
};

struct chunk {
    uint32_t count, capacity; /* of members; it is never empty */
    union cell cells[];
};

/* It is zero at first, except for has_keys. */
struct set {
    union {
        struct kvs_slice *only; /* if there are no chunks, and no keys */
        struct chunk **chunks;
    };
    size_t count;
    uint32_t chunk_count;
    uint32_t chunk_capacity : 31, has_keys : 1;
};

/* Any change of the set ends a walk. */
struct set_walk {
    const struct set *set;
    void *member; /* NULL at the end */
    uint32_t chunk, index;
};

/* For a set without keys, every `key` is 0. */

/* Starts at the first member that is not below this key and name, or is above them. */
struct set_walk set_from(const struct set *set, uint64_t key, struct kvs_slice name);
struct set_walk set_after(const struct set *set, uint64_t key, struct kvs_slice name);
int set_back(struct set_walk *w); /* for a set with keys. Returns 0 at its beginning */
/* The number of members from one walk up to another, or any number above `most`. */
size_t set_distance(struct set_walk from, struct set_walk to, size_t most);
/* These return NULL if there is no such member. */
void *set_find(const struct set *set, uint64_t key, struct kvs_slice name);
void *set_last(const struct set *set);
void *set_remove(const struct kvs_host *host, struct set *set, uint64_t key, struct kvs_slice name);
void *set_pop(const struct kvs_host *host, struct set *set); /* removes the last one */
/* Does nothing if a member has that key and name. Returns 0 if out of memory. */
int set_add(const struct kvs_host *host, struct set *set, uint64_t key, struct kvs_slice *member);
void set_fini(const struct kvs_host *host, struct set *set);

static inline struct set_walk set_first(const struct set *set)
{
    return set_from(set, 0, kvs_slice("", 0));
}

static inline struct set_walk set_end(const struct set *set)
{
    return (struct set_walk){.set = set, .chunk = set->chunk_count};
}

/* Finds the member at the place of the walk, which may be just behind its chunk. */
static inline void set_settle(struct set_walk *w)
{
    const struct set *set = w->set;

    if (w->chunk < set->chunk_count && w->index == set->chunks[w->chunk]->count) {
        w->chunk++;
        w->index = 0;
    }
    w->member = w->chunk < set->chunk_count
                    ? set->chunks[w->chunk]->cells[w->index << set->has_keys].member
                    : NULL;
}

static inline void set_next(struct set_walk *w)
{
    w->index++;
    set_settle(w);
}

/* Of the member of a walk through a set with keys. */
static inline uint64_t set_key(const struct set_walk *w)
{
    return w->set->chunks[w->chunk]->cells[2 * w->index + 1].key;
}

#endif
