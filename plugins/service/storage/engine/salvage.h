/* SPDX-License-Identifier: MIT
 *
 * A partition whose files lack records (R20). Memory has those before the first missing one. */
#ifndef STORAGE_SALVAGE_H
#define STORAGE_SALVAGE_H

#include "partition.h"

/* Called during recovery. The partition then has no role, and serves nothing. */
void partition_damage(struct partition *p);
/* Removes what follows the gap from the journal. Returns 1 once that is durable; until then, call
 * it again from time to time. */
int partition_salvage(struct partition *p);
/* For a replica that has to lead in `epoch` although its log ends before the newest item of its
 * snapshot: continues the log after that item. A snapshot must be written before any record. */
int partition_skip_lost(struct partition *p, uint32_t epoch);

#endif
