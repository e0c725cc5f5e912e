/* SPDX-License-Identifier: MIT
 *
 * R18: what the writes of one partition would suffer under each leader; see machine.h.
 *
 * Each cost outweighs all lower ones together: slow writes are better than a replica that falls
 * behind, and that is better than a leader that takes no writes. A link counts against both ends,
 * because a server learns of a broken one only when it follows the other end. */
#include "machine.h"

#define COST_SLOW      1u
#define COST_LINK      2u /* for each live replica that it cannot reach */
#define COST_NO_WRITES (COST_LINK * (META_SLOT_MAX + 1))

uint32_t leader_cost(const struct meta_state *s, const struct meta_partition *p, uint32_t slot)
{
    const struct meta_node *n = &s->nodes[slot];
    uint32_t cost = 0;

    if (s->level < KVS_LEVEL_PROOF) {
        return 0;
    }
    cost += (n->drain & (DRAIN_SLOW | DRAIN_LATE | DRAIN_FLAPS | DRAIN_CLOCK)) != 0 ? COST_SLOW : 0;
    cost += (n->drain & (DRAIN_FULL | DRAIN_SHUTDOWN)) != 0 ? COST_NO_WRITES : 0;
    for (uint8_t i = 0; i < p->replica_count; i++) {
        const struct meta_node *other = &s->nodes[p->replicas[i]];

        if (state_is_live(other) &&
            (slots_have(&other->misses, slot) || slots_have(&n->misses, p->replicas[i]))) {
            cost += COST_LINK;
        }
    }
    return cost;
}
