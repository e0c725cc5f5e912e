/* SPDX-License-Identifier: MIT
 *
 * What holds for a partition after every command; see metadata_world.h. */
#include "metadata_world.h"

static void must(const struct metadata_life *life, int holds, const char *what)
{
    if (!holds) {
        metadata_fail(life, what);
    }
}

static void check_lists(const struct metadata_life *life, const struct meta_state *s,
                        const struct meta_partition *p)
{
    must(life,
         state_count_in(p, IN_ISR) > 0 ? state_is_in(p, (uint32_t)p->leader, IN_ISR)
                                       : p->leader < 0,
         "the leader is not in the ISR");
    for (uint8_t i = 0; i < p->replica_count; i++) {
        uint32_t slot = p->replicas[i];
        int in_isr = state_is_in(p, slot, IN_ISR);
        int in_elr = state_is_in(p, slot, IN_ELR);

        must(life, !state_slot_in(p->replicas, i, slot), "a replica twice");
        must(life, !in_isr || state_is_live(&s->nodes[slot]), "a fenced node in the ISR");
        must(life, !in_elr || !state_is_live(&s->nodes[slot]) || p->leader >= 0,
             "an eligible replica lives and nobody leads (R7)");
        must(life, s->nodes[slot].state != NODE_REMOVED, "a removed node has a replica");
        must(life,
             !in_isr || s->nodes[p->leader].state != NODE_DRAINING ||
                 s->nodes[slot].state != NODE_ACTIVE,
             "a draining node leads what another could (R13)");
    }
    must(life, (p->target_count > 0 || p->adding_count == 0) && p->adding_count <= p->replica_count,
         "replicas come without a move");
}

static uint32_t broken_links(const struct meta_state *s, const struct meta_partition *p,
                             uint32_t slot)
{
    uint32_t n = 0;

    for (uint8_t i = 0; i < p->replica_count; i++) {
        n += state_is_live(&s->nodes[p->replicas[i]]) &&
             (slots_have(&s->nodes[slot].misses, p->replicas[i]) ||
              slots_have(&s->nodes[p->replicas[i]].misses, slot));
    }
    return n;
}

static void check_links(const struct metadata_life *life, const struct meta_state *s,
                        const struct meta_partition *p)
{
    for (uint8_t i = 0; i < state_count_in(p, IN_ISR) && !p->handed; i++) {
        const struct meta_node *n = &s->nodes[state_slots_in(p, IN_ISR).at[i]];

        must(life,
             n->state != s->nodes[p->leader].state ||
                 (n->drain & (DRAIN_FULL | DRAIN_SHUTDOWN)) != 0 ||
                 broken_links(s, p, state_slots_in(p, IN_ISR).at[i]) >=
                     broken_links(s, p, (uint32_t)p->leader),
             "another replica has better links than the leader (R18)");
    }
}

void metadata_check_partition(const struct metadata_life *life, const struct meta_state *s,
                              const struct meta_partition *p)
{
    check_lists(life, s, p);
    check_links(life, s, p);
}
