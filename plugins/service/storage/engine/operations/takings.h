/* SPDX-License-Identifier: MIT
 *
 * The values of unique indexes that a write gives to its items. U14 to U17 are the rules in
 * rules.md.
 *
 * partition_write first tries its operations, and undoes them. If other partitions may have one of
 * the new values, or a rival may want it, it claims the values and returns WRITE_MUST_LOOK. The
 * caller then asks the partitions (partition_look_for_values), and calls it again. */
#ifndef STORAGE_TAKINGS_H
#define STORAGE_TAKINGS_H

#include "partition.h"

enum taking_state { TAKING_UNKNOWN, TAKING_FREE, TAKING_TAKEN };

struct taking {
    /* u32 id of the index; a sized partition key, which is empty for UNIQUE_IN_TABLE; then the
     * position of the value. */
    struct kvs_slice value;
    uint32_t state; /* enum taking_state */
    /* These are only for transactions. */
    uint32_t is_new; /* its item does not have the value yet */
    uint32_t op;     /* the index of the operation that has written the item last */
    uint32_t table_id;
};

struct takings {
    struct kvs_arena *arena; /* for `all` and its values */
    struct taking *all;      /* [count] */
    uint32_t count, capacity;
    uint32_t is_alone; /* the table has only this partition */
    /* The look has not ended in time. Operations with unknown values then get WRITE_HELD, with this
     * detail. Otherwise it is NULL. */
    const char *failure;
    /* An operation has got WRITE_HELD for its value. Then all later ones get that too, so that a
     * retry runs them in their order. */
    uint32_t is_stuck;
    uint64_t id, next_id; /* of the claim, and of the one that the next call may make */

    /* Used by the engine. */
    enum { TAKINGS_TRIED, TAKINGS_ENFORCED, TAKINGS_DEFERRED } stage;
    uint32_t sorted_count, needs_look;
};

/* The parts of a value. */
struct unique_value {
    uint32_t secondary_id;
    struct kvs_slice owner, position;
};

/* The id is 0 if the value is malformed. */
struct unique_value unique_value_of(struct kvs_slice value);
/* Copies the value. Returns 0 or KVS_ENOMEM. */
int takings_add(struct takings *k, struct taking taking);
/* Sorts them by table and value, and then by operation. */
void takings_sort(struct takings *k);
/* Searches those that were sorted. They must belong to one table. */
struct taking *taking_find(const struct takings *k, struct kvs_slice value);
int partition_has_unique(const struct partition *p);
/* Where the name of the index begins in a result of the next function; or NULL. */
const char *duplicate_index(const char *text);
/* What is wrong with a value of this index. Returns NULL if out of memory. */
const char *duplicate_text(const struct secondary_def *def, struct kvs_arena *arena);

#endif
