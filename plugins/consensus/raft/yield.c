/* SPDX-License-Identifier: MIT
 *
 * consensus-raft: a leader whose disk is slower than those of the others hands over.
 *
 * The library commits nothing that the leader's own disk lacks. So the leader adds up the time in
 * which a majority of the voters had entries on their disks that it had not, and hands over when
 * that reaches the election timeout. An entry that it writes as fast as they do clears the sum. If
 * all disks are slow, or the others are no majority without it, it stays.
 *
 * Saving the successor's term blocks this thread for as long as the disk takes. So the status names
 * the successor beforehand, and the service sends its requests there meanwhile. */
#include <inttypes.h>

#include "raft_private.h"

static int is_ahead(const struct raft_plugin *self, unsigned i)
{
    return self->raft.configuration.servers[i].id != self->raft_id &&
           raft_lib_match_index(&self->raft, i) > self->raft.last_stored;
}

static void on_yielded(struct raft_transfer *req)
{
    struct raft_plugin *self = KVS_CONTAINER_OF(req, struct raft_plugin, transfer_req);

    self->transfer_busy = 0;
    self->yield.successor = 0;
}

static void hand_over(struct raft_plugin *self)
{
    raft_id id = raft_best_successor(self);

    if (id == 0 || self->transfer != NULL || self->transfer_busy) {
        return;
    }
    KVS_LOG(self->host, KVS_LOG_WARN, "slow_disk",
            "behind_ms=%" PRIu64 " effect='another member takes the lead'", self->yield.behind_ms);
    self->yield = (struct raft_yield){.successor = id};
    self->transfer_busy = 1;
    if (raft_transfer(&self->raft, &self->transfer_req, id, on_yielded) != 0) {
        on_yielded(&self->transfer_req);
    }
}

void raft_yield_tick(struct raft_plugin *self, uint64_t tick_ms)
{
    struct raft_yield *y = &self->yield;
    const struct raft *r = &self->raft;

    if (!self->raft_started || !raft_shim_leading(&self->shim)) {
        y->behind_ms = 0;
        return;
    }
    if (raft_majority(self, is_ahead)) {
        y->behind_ms += tick_ms;
        y->behind_index = raft_shim_last_index(r);
    } else if (r->last_stored > y->behind_index) {
        y->behind_ms = 0;
    }
    if (y->behind_ms >= self->conf->election_timeout_ms) {
        hand_over(self);
    }
}
