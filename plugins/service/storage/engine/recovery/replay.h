/* SPDX-License-Identifier: MIT
 *
 * Recovers a partition from its snapshot and its log. Runs on one pool thread, before any loop sees
 * the partition. */
#ifndef STORAGE_REPLAY_H
#define STORAGE_REPLAY_H

#include "partition.h"

int partition_recover_begin(struct partition *p, const struct kvs_snapshot_info *info,
                            struct kvs_error *err);
int partition_recover_block(struct partition *p, struct kvs_slice raw, struct kvs_error *err);
int partition_recover_end(struct partition *p, struct kvs_error *err);
int partition_recover_batch(struct partition *p, const struct kvs_batch_header *h,
                            struct kvs_slice payload, struct kvs_error *err);
/* Completes a recovery. After any failed step, the partition can only be freed.
 *
 * A snapshot may contain versions that are newer than its offset. If the log does not reach them, a
 * partition with a single replica returns KVS_ECORRUPT. With several replicas, it stays unreadable
 * until it has caught up with its leader. */
int partition_recover_finish(struct partition *p, struct kvs_error *err);

/* ---- salvage.c: its files lack records (R20)
 * -------------------------------------------------- */

/* Called during recovery. The partition then has no role, and serves nothing. */
void partition_damage(struct partition *p);
/* Removes what follows the gap from the journal. Returns 1 once that is durable; until then, call
 * it again from time to time. */
int partition_salvage(struct partition *p);
/* For a replica that has to lead in `epoch` although its log ends before the newest item of its
 * snapshot: continues the log after that item. A snapshot must be written before any record. */
int partition_skip_lost(struct partition *p, uint32_t epoch);

/* ---- remains.c: its snapshot lacks items ----------------------------------------------------- */

/* What such a partition has lost. */
struct loss {
    uint64_t bytes;         /* of the snapshot; KVS_GAP_ALL: all of it */
    uint64_t item_count;    /* roughly; 0: unknown, or none */
    uint64_t removed_count; /* large keys that lacked parts, or their head */
    struct kvs_buf removed; /* the names of the first of them, as JSON strings with commas */
};

/* Implements kvs_gap_fn. */
int partition_recover_gap(struct partition *p, uint64_t bytes, struct kvs_error *err);
/* After the last batch, lets the procedures remove what lacks parts. The partition then has no
 * history: no other log matches its own, and it is unreadable until partition_skip_lost. */
int partition_mend(struct partition *p, struct kvs_error *err);
/* NULL unless there was a gap. */
const struct loss *partition_loss(const struct partition *p);

/* Adds to the `meta` of a snapshot at `offset` that it has the effect of all records below `end`.
 * They are then journaled, but not applied: a history can need much more memory than its result. */
void meta_put_superseded(struct kvs_buf *meta, uint64_t offset, uint64_t end);

#endif
