/* SPDX-License-Identifier: MIT
 *
 * Whether data of Redis fits into the cluster.
 *
 *   estimate.c  what a key will take in kvs, judging by its first members
 *   room.c      compares that with the limits of tables and servers */
#ifndef CTL_SIZING_H
#define CTL_SIZING_H

#include "frame/ctl.h"
#include "rdb/sink.h"

#define PATTERN_WORDS 64u

/* What a copy adds to one table. */
struct demand {
    const char *table;
    const json_t *definition, *partitions; /* NULL if it does not exist yet */
    const json_t *servers; /* otherwise: an object with the names of those that would get it */
    int has_blocks, has_leaves;
    uint64_t item_count, bytes; /* of keys and values */
};

/* ---- estimate.c ------------------------------------------------------------------------------ */

/* The members of one key that were read. It begins as zeros, but for the key. */
struct member_sample {
    struct key key;
    uint64_t count, bytes;
    uint64_t small_count, small_bytes, leaf_bytes; /* of those for leaves: as text, and encoded */
    uint64_t timed_count, timed_bytes;             /* fields with a deadline, and their names */
    uint64_t pattern[PATTERN_WORDS]; /* digests of the words of a stream's first entry */
    uint64_t repeated_bytes;         /* of the later entries, which a block has only once */
};

void member_sample_add(struct member_sample *s, const struct kvs_slice *words, size_t count);
void demand_add(struct demand *d, const struct member_sample *s);
/* The first members may be unusually long. This bounds the error by the memory of the source. */
void demand_limit(struct demand *d, uint64_t source_bytes);
uint64_t demand_memory(const struct demand *d); /* of one replica */

/* ---- room.c ---------------------------------------------------------------------------------- */

/* What a token may not ask counts as unlimited. */
struct room {
    struct ctl *ctl;
    const json_t *cluster, *nodes;
    json_t *planned; /* what each server gets of the new tables so far */
    struct demand *demands;
    size_t count;
    int keeps_keys; /* otherwise what the tables have now is taken to be replaced */
};

void room_begin(struct room *r, struct ctl *ctl, size_t table_count_max);
struct demand *room_demand(struct room *r, const char *table); /* adds one */
/* Says which limit the demands exceed if they are multiplied by `scale`; or returns NULL. */
const char *room_shortage(const struct room *r, double scale);

#endif
