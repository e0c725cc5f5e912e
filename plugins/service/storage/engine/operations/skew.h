/* SPDX-License-Identifier: MIT
 *
 * Finds out whether most of a partition is one group of items, which no split can divide: those
 * with the same partition key or, in a table with slots, the same slot.
 *
 * It walks the items twice, in slices. A majority vote by size leaves the only group that can have
 * most of them, and the second pass weighs and names it. Items may change meanwhile.
 *
 * The same question for its accesses is answered by a vote among a sample of them, the tally. */
#ifndef STORAGE_SKEW_H
#define STORAGE_SKEW_H

#include "kvs/support.h"

#define SKEW_LABEL_SIZE 64u

struct partition;

/* Zeroed, it is at the beginning. The partition keeps the position, so it has one search at a time. */
struct skew {
    uint32_t has_begun, pass, group;
    uint64_t group_bytes, all_bytes;
    /* The result, in ASCII: "the tag {bull}", "the partition key 'ann'", "the slot 7"; or "". */
    char label[SKEW_LABEL_SIZE];
};

struct tally {
    uint32_t skip; /* accesses before the next sample */
    uint32_t group, lead, count;
    char label[SKEW_LABEL_SIZE];
};

void tally_add(struct partition *p, struct kvs_slice key, struct kvs_slice partition_key);
/* The label of the group that most of the recent accesses were for, or "". */
const char *partition_busy_group(const struct partition *p);

/* Looks at about `max` items. Returns 1 when the result is there. */
int partition_skew(struct partition *p, struct skew *k, uint32_t max);

#endif
