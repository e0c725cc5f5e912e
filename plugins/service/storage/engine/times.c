/* SPDX-License-Identifier: MIT
 *
 * T12: the times that a partition gives to transactions; see partition_private.h. */
#include "holds/steps.h"
#include "partition_private.h"

#define ELECTION_LEAD_MS 2000u  /* covers the clocks of other servers (R24) */
#define AHEAD_MS_MAX     60000u /* a later time comes from a clock that was wrong */

static void raise_to(uint64_t *ms, uint64_t to_ms)
{
    *ms = to_ms > *ms ? to_ms : *ms;
}

uint64_t partition_floor(struct partition *p)
{
    uint64_t now_ms = kvs_now_ms(p->host);

    if (p->times.floor_ms > now_ms + AHEAD_MS_MAX) {
        p->times.floor_ms = 0;
    }
    raise_to(&p->times.floor_ms, now_ms);
    return p->times.floor_ms;
}

void times_lead(struct partition *p)
{
    raise_to(&p->times.floor_ms, kvs_now_ms(p->host) + ELECTION_LEAD_MS);
}

void times_note(struct partition *p, const struct origin *origin)
{
    raise_to(&p->times.floor_ms, origin->time_ms);
}

void times_limit(struct batch *b, uint64_t time_ms)
{
    b->time_max_ms = b->time_max_ms != 0 && b->time_max_ms < time_ms ? b->time_max_ms : time_ms;
}

uint64_t times_of_batch(struct partition *p, const struct batch *b, uint64_t now_ms)
{
    uint64_t time_ms = b->time_max_ms != 0 && b->time_max_ms < now_ms ? b->time_max_ms : now_ms;

    raise_to(&p->times.floor_ms, time_ms);
    return time_ms;
}
