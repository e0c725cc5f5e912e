/* SPDX-License-Identifier: MIT
 *
 * Writes of a transaction that can still be undone. features/transactions/steps.h adds records to
 * them, and ends them. */
#ifndef STORAGE_DRAFT_H
#define STORAGE_DRAFT_H

#include "partition.h"

#define STEP_FAILED    1 /* an operation has failed, and nothing is written */
#define STEP_COLLIDED  2 /* somebody else has an item, and nothing is written */
#define STEP_MUST_LOOK 3 /* U16: it takes a unique value, but wb->takings is NULL */

/* T2: until an intent is applied, the versions in its results have this epoch. Their offset has
 * the number of the intent above 32 bits, and that of the record below. */
#define EPOCH_UNKNOWN UINT32_MAX

/* Records in the open batch. draft_undo or draft_end must follow in the same round. */
struct draft {
    struct batch *batch;
    uint64_t leo; /* of the partition before them, like the next two of the batch */
    size_t len;
    uint32_t count;
};

/* Executes the operations of an atomic batch by the rules of a transaction. Unless it returns 0,
 * there is no draft. wb->takings gets the values of unique indexes, which nothing has tested
 * yet. */
int draft_begin(struct partition *p, struct write_batch *wb, struct draft *ret_d);
void draft_undo(struct partition *p, const struct draft *d);

#endif
