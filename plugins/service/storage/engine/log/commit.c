/* SPDX-License-Identifier: MIT
 *
 * Moves the end of what is durable, and the high watermark. */
#include "partition_private.h"

/* Called when all records below `end` are in the journal. Commits them if there is only one
 * replica, otherwise completes writes with acks=leader. */
void durable_to(struct partition *p, uint64_t end)
{
    KVS_ASSERT(p->host, end <= sealed_end(p));
    offsets_set_durable(p, end);
    if (!p->conf.replicated) {
        commit_to(p, end);
        return;
    }
    waiters_durable(p);
    p->conf.on_progress(p->conf.on_progress_arg);
}

void commit_to(struct partition *p, uint64_t hw)
{
    KVS_ASSERT(p->host, p->purged <= p->hw && hw <= p->leo);
    hw = KVS_UNLIKELY(p->units != NULL) ? units_reach(p, hw) : hw; /* R19 */
    if (p->hw < hw) {
        event_committing(p, hw);
        offsets_commit(p, hw);
        KVS_DASSERT(p->host, "R19", !partition_within_unit(p, p->hw));
        units_committed(p);
        purge_soon(p);
        seal_committed(p);
    }
    waiters_committed(p);
    confirmations_commit(p);
    lost_look(p);
}
