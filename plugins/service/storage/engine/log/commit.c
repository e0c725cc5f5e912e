/* SPDX-License-Identifier: MIT
 *
 * Moves the end of what is durable, and the high watermark. */
#include "log/log.h"

void durable_to(struct log *log, uint64_t end)
{
    KVS_ASSERT(log->host, end <= sealed_end(log));
    offsets_set_durable(log->items, end);
    if (!log->conf->replicated) {
        commit_to(log, end);
        return;
    }
    waiters_durable(log);
    log->conf->on_progress(log->conf->on_progress_arg);
}

void commit_to(struct log *log, uint64_t hw)
{
    KVS_ASSERT(log->host, log->items->purged <= log->items->hw && hw <= log->items->leo);
    hw = KVS_UNLIKELY(log->units != NULL) ? units_reach(log, hw) : hw; /* R19 */
    if (log->items->hw < hw) {
        event_committing(log, hw);
        offsets_commit(log->items, hw);
        KVS_DASSERT(log->host, "R19", !log_within_unit(log, log->items->hw));
        units_committed(log);
        purge_soon(log);
        seal_committed(log);
    }
    waiters_committed(log);
    confirmations_commit(log);
    lost_look(log);
}
