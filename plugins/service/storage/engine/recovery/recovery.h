/* SPDX-License-Identifier: MIT
 *
 * How a replica gets its data and its role. replay.h is the interface of the recovery.
 *
 *   replica.c   leads and follows
 *   snapshot.c  writes snapshots in slices;  replay.c  reads snapshots and batches
 *   former.c    the meaning of records in journal format 1
 *   salvage.c   files that lack records;  remains.c  a snapshot that lacks items */
#ifndef STORAGE_RECOVERY_H
#define STORAGE_RECOVERY_H

#include "features/features_private.h"
#include "recovery/replay.h"

/* ---- snapshot.c ------------------------------------------------------------------------------ */

/* Called before a remembered response is removed from the list. If a snapshot would continue with
 * this response, it continues with the next one instead. */
void snapshot_answer_goes(struct partition *p, const struct answer *a);

/* ---- replay.c -------------------------------------------------------------------------------- */

/* The value of leo and hw while committed records are replayed. The offsets of their versions must
 * be below hw, otherwise the versions would count as pending. */
#define REPLAY_POSITION (UINT64_MAX / 2)

/* Applies the records of a batch from leo on. Those that a snapshot may already contain are
 * committed immediately. The others are pending if there are several replicas. *ret_adds is set if
 * there are puts. */
int replay_records(struct partition *p, const struct kvs_batch_header *h, struct kvs_slice raw,
                   uint32_t *ret_adds, struct kvs_error *err);
/* Applies a record of the past as committed. The log then ends after it. */
int replay_committed(struct partition *p, const struct record *r, uint32_t epoch, uint64_t offset,
                     struct kvs_error *err);

/* ---- remains.c ------------------------------------------------------------------------------- */

/* Called at the beginning and at the end of a snapshot with gaps. */
void remains_begin(struct partition *p, const struct kvs_snapshot_info *info);
int remains_end(struct partition *p, struct kvs_error *err);
void remains_free(struct partition *p);

/* ---- former.c -------------------------------------------------------------------------------- */

/* Converts a record of format 1. Returns 1 if *ret_gone must be applied first: it deletes the item
 * that had the key until now. */
int former_record(struct partition *p, struct record *r, struct record *ret_gone);
/* Called after such a record was applied. Returns 0 or KVS_ENOMEM. */
int former_note(struct partition *p, const struct record *r);
/* Frees the notes, which only the recovery needs. */
void former_free(struct partition *p);

#endif
