/* SPDX-License-Identifier: MIT
 *
 * What recovery shares with remains.c, for a snapshot of which blocks are lost. */
#ifndef ENGINE_REMAINS_H
#define ENGINE_REMAINS_H

#include "partition_private.h"

/* Applies a record of the past as committed. The log then ends after it. */
int replay_committed(struct partition *p, const struct record *r, uint32_t epoch, uint64_t offset,
                     struct kvs_error *err);
/* Called at the beginning and at the end of a snapshot with gaps. */
void remains_begin(struct partition *p, const struct kvs_snapshot_info *info);
int remains_end(struct partition *p, struct kvs_error *err);
void remains_free(struct partition *p);

#endif
