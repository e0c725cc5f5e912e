/* SPDX-License-Identifier: MIT
 *
 * Ten times per second, upkeep on each loop deletes expired items, builds indexes, shrinks caches
 * and starts snapshots. */
#ifndef STORAGE_UPKEEP_H
#define STORAGE_UPKEEP_H

#include "service.h"

/* The timer of a loop; `arg` is that. */
void upkeep_loop(void *arg);
/* Runs loop.work, which continues what an upkeep has left. */
void upkeep_work(struct kvs_task *task);

#endif
