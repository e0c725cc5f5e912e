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
         p->isr_count > 0 ? state_slot_in(p->isr, p->isr_count, (uint32_t)p->leader)
                          : p->leader < 0,
         "the leader is not in the ISR");
    for (uint8_t i = 0; i < p->replica_count; i++) {
        uint32_t slot = p->replicas[i];
        int in_isr = state_slot_in(p->isr, p->isr_count, slot);
        int in_elr = state_slot_in(p->elr, p->elr_count, slot);
        int known = state_slot_in(p->last_known, p->last_known_count, slot);

        must(life, !state_slot_in(p->replicas, i, slot), "a replica twice");
        must(life, in_isr + in_elr + known <= 1, "a replica in two of ISR, ELR, last known ELR");
        must(life, !in_isr || state_is_live(&s->nodes[slot]), "a fenced node in the ISR");
        must(life, !in_elr || !state_is_live(&s->nodes[slot]) || p->leader >= 0,
             "an eligible replica lives and nobody leads (R7)");
        must(life, s->nodes[slot].state != NODE_REMOVED, "a removed node has a replica");
    }
    for (uint8_t i = 0; i < p->isr_count; i++) {
        must(life, state_slot_in(p->replicas, p->replica_count, p->isr[i]),
             "the ISR holds what is no replica");
        must(life,
             s->nodes[p->leader].state != NODE_DRAINING || s->nodes[p->isr[i]].state != NODE_ACTIVE,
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
    for (uint8_t i = 0; i < p->isr_count && !p->handed; i++) {
        const struct meta_node *n = &s->nodes[p->isr[i]];

        must(life,
             n->state != s->nodes[p->leader].state ||
                 (n->drain & (DRAIN_FULL | DRAIN_SHUTDOWN)) != 0 ||
                 broken_links(s, p, p->isr[i]) >= broken_links(s, p, (uint32_t)p->leader),
             "another replica has better links than the leader (R18)");
    }
}

void metadata_check_partition(const struct metadata_life *life, const struct meta_state *s,
                              const struct meta_partition *p)
{
    check_lists(life, s, p);
    check_links(life, s, p);
}
