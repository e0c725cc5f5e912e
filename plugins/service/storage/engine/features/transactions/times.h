/* SPDX-License-Identifier: MIT
 *
 * What a partition does so that backups, archives and deletions leave transactions whole. T12 to
 * T17 are the rules in transactions-backups.md. times.c has the times, and pauses.c the rest. */
#ifndef STORAGE_TIMES_H
#define STORAGE_TIMES_H

#include "partition.h"

#define PAUSE_MS 2000u

/* T12: no transaction that this replica has seen has a later time. 0 if it has seen none. */
uint64_t partition_latest_transaction(struct partition *p);
/* T13: raises the floor above asked_ms, as far as the clock allows. Every transaction with an
 * earlier time than the result is below the high watermark. The replica must lead, with a lease. */
uint64_t partition_complete_before(struct partition *p, uint64_t asked_ms);

/* T15: stops prepares and decisions for PAUSE_MS, or until partition_release with this id. Returns
 * 0 or KVS_ENOMEM. */
int partition_pause(struct partition *p, uint64_t id);
int partition_is_paused(const struct partition *p);
/* Changes whenever the partition prepares, decides or gets another leader epoch. */
uint64_t partition_pause_stamp(const struct partition *p);

/* The number of intents and decisions, including those whose removal is not committed. */
uint64_t partition_note_count(const struct partition *p);
/* T16: the same for those that link this partition, whose table has the first id `own_id`, with
 * another table, if one of the two has the first id `closed_id`. */
uint64_t partition_link_count(const struct partition *p, uint32_t own_id, uint32_t closed_id);

#endif
