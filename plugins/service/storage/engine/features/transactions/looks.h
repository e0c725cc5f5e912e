/* SPDX-License-Identifier: MIT
 *
 * What a partition does when a request looks at entries that it does not hold: at the result of a
 * query in a transaction, or for the owners of unique values. U6 to U17 are the rules in rules.md.
 *
 * A *rival* is another request that is about to change what is looked at. Of two that look at each
 * other, the one with the lower id waits, and the other one gives up all that it has. A request
 * that holds nothing has the id 0, so it always waits. */
#ifndef STORAGE_LOOKS_H
#define STORAGE_LOOKS_H

#include "features/transactions/holds.h"
#include "layout/scope.h"
#include "operations/takings.h"

#define LOOK_ENTRIES_MAX 10000u
#define LOOK_COST_MAX    (16u << 20) /* see forms_result.cost */

/* These functions return one of the following, or a code of partition_write. */
enum look_result {
    LOOK_DONE,      /* partition_await_reads has to follow, without operations */
    LOOK_PENDING,   /* it has seen what is not committed, so partition_await_log has to follow */
    LOOK_LATER,     /* like TURN_LATER */
    LOOK_MISSED,    /* like TURN_MISSED */
    LOOK_COLLIDED,  /* the caller has to give up what it has, and try again */
    LOOK_BUILDING,  /* the index is missing, or not complete */
    LOOK_TOO_LARGE, /* it has reached one of the two limits above, or `take` has refused a row */
};

struct looker {
    uint64_t id; /* of its attempt or claim */
    struct hold_wait *wait;
    struct kvs_task *task;
};

/* A query. */
struct sight {
    struct scope scope;
    struct forms forms;
    uint32_t counts; /* only the number of the items matters, and what `select` takes of them */
    uint32_t descending;
    uint32_t limit; /* it ends after so many items of each span; or 0 */
};

struct range_look {
    const struct sight *sight;
    /* If it is not 0, an observer with this id stays until partition_look_again. */
    uint64_t observer;
    /* Gets the items of each span in turn, with their positions behind its head. Returns 0 to go
     * on. The rows are valid only after LOOK_DONE or LOOK_PENDING. */
    int (*take)(void *arg, struct partition *p, const struct item_view *item,
                struct kvs_slice position, struct kvs_slice selected);
    void *arg;
    uint64_t examined; /* out */
};

/* U10: reads the newest versions. */
int partition_look_at_range(struct partition *p, struct looker *who, struct range_look *look);
/* LOOK_DONE if the result is as it was. Ends the observer, unless it returns LOOK_LATER. */
int partition_look_again(struct partition *p, struct looker *who, uint64_t observer);

/* U15: gives the state TAKING_TAKEN to the values that an item has, unless the looker's own intents
 * write that item. They must be sorted. With `is_own`, this partition has the looker's claim and
 * finds the owners when it writes, so only rivals count. */
int partition_look_for_values(struct partition *p, struct looker *who, struct takings *k,
                              uint32_t is_own);

#endif
