/* SPDX-License-Identifier: MIT
 *
 * Cleaning: expiry, eviction and the upkeep of procedures. This is the one place that decides how
 * much of a partition's time they get while they are behind:
 *
 *   in each round of the loop   one slice, and two removals for each record that clients have added
 *   after calls that took long  half as long as those, before the next request
 *   when memory is short        all that they need: the account makes writes wait for them */
#ifndef STORAGE_CLEAN_H
#define STORAGE_CLEAN_H

#include "kvs/procedure.h"

struct partition;

struct cleaning {
    uint64_t leo;         /* the end of the log after the last slice, if that has left work; or 0 */
    uint64_t until_ns;    /* requests wait for it until then; or 0 */
    uint64_t removed_end; /* the end of the log after its last removal */
};

/* Does the share of this round, and returns how soon it should be called again. */
enum kvs_upkeep partition_clean(struct partition *p, struct kvs_slice table, int has_clients);

/* Tells the account what has expired since the last slice. Returns whether anything has. */
int partition_post_expired(struct partition *p);

/* Calls have kept the cleaning away for so long. */
void cleaning_owe(struct partition *p, uint64_t calls_ns);
/* Does one slice of what is owed. Call it in each round while cleaning.until_ns is set. */
void cleaning_catch_up(struct partition *p);

#endif
