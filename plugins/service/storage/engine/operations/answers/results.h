/* SPDX-License-Identifier: MIT
 *
 * How the results of a remembered response are encoded, and how a split divides them (S7).
 *
 *   a claim   nothing
 *   a batch   [WHOLE], then for each place of its root, in order, one of:
 *               u8 result, [u8 home], varints epoch, offset, expires_at_ms, [the sum of an add]
 *               the same with the result WITH_TEXT, then u8 result, varint length, bytes: what a
 *                 patch has selected, or why it has failed (J12)
 *               ELSEWHERE, varint: so many operations ran in other partitions
 *   a call    [HOMED, u8 flags, u8 home], then its response (features/procedures/repeats.c)
 *
 * A response does not have the keys of its items. The *home* of a key says in which 256th of its
 * root it lies, or of all slots; that is enough for a child to take only the results that a retry
 * can ask it for. WHOLE: the request had no other operations in this partition, so a child without
 * any of them needs nothing. Results that were stored before 0.7.0 have no homes. */
#ifndef STORAGE_RESULTS_H
#define STORAGE_RESULTS_H

#include "partition.h"

#define RESULTS_HOME_SIZE 3u /* before the response of a call */

/* The homes of the keys that a partition may have. */
struct homes {
    uint32_t has_slots, first, last;
};

/* Those of the i-th of `count` partitions that divide a root, or all slots. */
struct homes homes_of(uint32_t has_slots, uint32_t i, uint32_t count);

void results_put(const struct partition *p, const struct write_batch *wb, struct kvs_buf *b);
/* Copies the results and their number into the batch. `former`: they come from journal format 1.
 * Returns 0 or KVS_EREUSED. */
int results_give(struct kvs_slice results, uint32_t former, struct write_batch *wb);

/* Writes what precedes the response of a call, and returns its size. */
size_t results_put_home(const struct partition *p, struct kvs_slice partition_key,
                        char to[RESULTS_HOME_SIZE]);
struct kvs_slice results_of_call(struct kvs_slice results);

/* Appends to b what a partition with these homes needs of the results; that may be nothing. */
void results_sift(struct kvs_slice results, const struct homes *homes, struct kvs_buf *b);

#endif
