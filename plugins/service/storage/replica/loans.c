/* SPDX-License-Identifier: MIT
 *
 * R26: the follower's side of the loans with which it answers pages; see replica.h. The leader's
 * side is lead_lend. */
#include "features/transactions/holds.h"
#include "replica/replica.h"

/* A follower with a loan has to fetch more often, so it asks only while pages arrive. */
#define WISH_NS UINT64_C(10000000000)

int loan_use(struct part *part, const struct map *m, const struct placement *pl, uint64_t now_ns)
{
    int had_wish = now_ns < part->wish_end_ns;

    part->wish_end_ns = now_ns + WISH_NS;
    if (!had_wish && part->is_idle) {
        follow_wake(part);
    }
    return part_has_loan(part, m, pl, now_ns) && part->health == HEALTH_SOUND &&
           part_may_read(part, READ_ANY) && partition_role(part->partition) == PARTITION_FOLLOWER &&
           !partition_has_intents(part->partition);
}

/* It counts a tenth less, because the clocks of two servers do not run at the same speed. */
void loan_take(struct part *part, uint16_t loan_ms)
{
    part->loan_end_ns =
        timing_at_least(part->loan_end_ns, part->asked_ns + loan_ms * UINT64_C(900000));
}
