/* SPDX-License-Identifier: MIT
 *
 * U18, U19: a partition's part in the scan of a unique index for duplicates. The rules are in
 * constraints.md, and api/transactions/scan.c compares the pages of all partitions. */
#ifndef STORAGE_SCAN_H
#define STORAGE_SCAN_H

#include "partition.h"

#define ITEM_SHOWN_SIZE 128u

struct item;

struct scan_row {
    struct kvs_slice position; /* of the value */
    struct version version;
    const char *name; /* from item_show; "" unless it is asked for, or is one of a pair */
};

struct scan_page {
    uint32_t secondary_id, has_names;
    struct kvs_slice from; /* a position; empty for the beginning */
    uint64_t room;         /* about how many bytes it may examine, after the first value or entry */
    /* UNIQUE_IN_TABLE: gets the first two items of each value, in the order of the index.
     * UNIQUE_IN_PARTITION_KEY: gets only duplicates, as one pair of items after the other. */
    void (*take)(void *arg, const struct scan_row *row);
    void *arg;
    /* Out: the `from` of the next page; empty at the end. It is valid in this round of the loop. */
    struct kvs_slice next;
};

/* Whether the index is complete here, and writes have to keep it. */
int partition_keeps_unique(const struct partition *p, uint32_t secondary_id);
/* Reads the newest versions of such an index. It leaves out expired items, and entries that lack a
 * member. */
void partition_scan(struct partition *p, struct scan_page *page);
/* Names an item for a message, as valid UTF-8 (build.c). */
void item_show(const struct item *it, char text[ITEM_SHOWN_SIZE]);

#endif
