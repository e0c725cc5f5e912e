/* SPDX-License-Identifier: MIT
 *
 * Gives small numbers to the epochs of a partition's items. An epoch follows the clock and needs 32
 * bits, but a partition has few of them, so the header of an item stores only the number.
 *
 * Numbers exist only in memory, and differ between replicas. A number keeps its epoch for as long
 * as the table exists. */
#ifndef STORAGE_EPOCH_TABLE_H
#define STORAGE_EPOCH_TABLE_H

#include "kvs/host.h"

#define EPOCH_NUMBER_BITS 12u

/* All zeros is an empty table. */
struct epoch_table {
    uint32_t *epochs; /* [capacity], by number */
    uint16_t *sorted; /* [capacity], the numbers in the order of their epochs */
    uint32_t count, capacity;
};

/* Returns the number of an epoch, and adds the epoch if it is new. Returns -1 if all numbers are
 * taken or there is no memory. */
int epoch_table_number(const struct kvs_host *host, const struct kvs_mem_tag *tag,
                       struct epoch_table *t, uint32_t epoch);
void epoch_table_fini(const struct kvs_host *host, const struct kvs_mem_tag *tag,
                      struct epoch_table *t);

#endif
