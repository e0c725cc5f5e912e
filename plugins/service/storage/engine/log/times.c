/* SPDX-License-Identifier: MIT
 *
 * T12: the times of the batches and the transactions that the log has. */
#include "log/log.h"

static void raise_to(uint64_t *ms, uint64_t to_ms)
{
    *ms = to_ms > *ms ? to_ms : *ms;
}

void times_note(struct log *log, const struct origin *origin)
{
    if (KVS_LIKELY(origin->time_ms == 0)) {
        return;
    }
    raise_to(&log->floor_ms, origin->time_ms);
    if (origin_is_shared(origin)) {
        raise_to(&log->latest_ms, origin->time_ms);
    }
}

uint64_t times_of_batch(struct log *log, const struct batch *b, uint64_t now_ms)
{
    uint64_t time_ms = b->time_max_ms != 0 && b->time_max_ms < now_ms ? b->time_max_ms : now_ms;

    raise_to(&log->floor_ms, time_ms);
    return time_ms;
}
