/* SPDX-License-Identifier: MIT
 *
 * Groups the writes of the partitions that a server leads. Writes that arrive while a group is
 * being replicated form the next group, so that replicas get a few large batches instead of many
 * small ones. If nothing is being replicated, a write is not delayed.
 *
 * A *rider* is a batch for which no client waits. It is sealed with the next batch of its loop for
 * which one does, so that both share their syncs, or else after RIDE_MS. */
#ifndef STORAGE_SEAL_H
#define STORAGE_SEAL_H

#include <stdatomic.h>

#include "kvs/host.h"

/* One for each loop. */
struct sealer {
    const struct kvs_host *host;
    struct sealers *all;
    struct kvs_timer *timer;      /* limits the delay; set while batches wait */
    struct kvs_task *waiting;     /* tasks that seal the batches that wait */
    struct kvs_timer *ride_timer; /* set while there are riders */
    struct kvs_task *riders;      /* their tasks */
    uint64_t call_count;          /* of seal_riders */
    struct kvs_task ended;        /* another loop has ended the group */
    uint64_t group;               /* number of the newest group */
    uint32_t under_way;           /* partitions with batches of that group that are not committed */
    uint32_t loop;
};

struct sealers {
    /* A bit for each loop: it has a part of the group; it waits for the end; `ended` is posted. */
    _Atomic uint64_t under_way, waiting, told;
    struct sealer *of[64];
};

void sealer_init(struct sealer *g, const struct kvs_host *host, uint32_t loop, struct sealers *all);

#endif
