/* SPDX-License-Identifier: MIT
 *
 * Chooses the nodes for a partition; see machine.h. Deterministic: the rack with the fewest
 * replicas of the partition, then the node with the fewest replicas, then the lowest slot. Only
 * active nodes are chosen, unless there are too few of them for a new table.
 *
 * So equal nodes form groups that share all their partitions, which makes replication cheaper. */
#include "machine.h"

void placement_load(const struct meta_state *s, uint32_t load[META_NODE_MAX])
{
    memset(load, 0, META_NODE_MAX * sizeof *load);
    for (uint32_t t = 0; t < s->table_count; t++) {
        for (uint32_t i = 0; i < s->tables[t]->spec.partitions; i++) {
            const struct meta_partition *p = &s->tables[t]->partitions[i];

            for (uint8_t r = 0; r < p->replica_count; r++) {
                load[p->replicas[r]]++;
            }
        }
    }
}

uint32_t placement_rack_shared(const struct meta_state *s, const uint16_t *slots, uint8_t count,
                               int without, uint32_t slot)
{
    uint32_t n = 0;

    for (uint8_t i = 0; i < count; i++) {
        n += (int)slots[i] != without && strcmp(s->nodes[slots[i]].rack, s->nodes[slot].rack) == 0;
    }
    return n;
}

int placement_has_less(const uint32_t *table, const uint32_t *all, uint32_t a, uint32_t b)
{
    return table != NULL && table[a] != table[b] ? table[a] < table[b] : all[a] < all[b];
}

static int is_active(const struct meta_state *s, const struct meta_node *n)
{
    (void)s;
    return n->state == NODE_ACTIVE;
}

static int stays(const struct meta_state *s, const struct meta_node *n)
{
    return n->state == NODE_ACTIVE ||
           (n->state != NODE_REMOVED && state_job_running(s, JOB_REMOVE, n->id) == NULL);
}

uint32_t state_table_room(const struct meta_state *s, uint64_t level)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < s->node_count; i++) {
        n += (uint32_t)(level >= KVS_LEVEL_ENFORCED ? stays : is_active)(s, &s->nodes[i]);
    }
    return n;
}

static int pick_among(int (*may)(const struct meta_state *s, const struct meta_node *n),
                      const struct meta_state *s, const uint16_t *slots, uint8_t count, int without,
                      const uint32_t *table, const uint32_t *all)
{
    uint32_t best_shared = 0;
    int best = -1;

    for (uint32_t i = 0; i < s->node_count; i++) {
        uint32_t shared;

        if (!may(s, &s->nodes[i]) || state_slot_in(slots, count, i)) {
            continue;
        }
        shared = placement_rack_shared(s, slots, count, without, i);
        if (best < 0 || shared < best_shared ||
            (shared == best_shared && placement_has_less(table, all, i, (uint32_t)best))) {
            best = (int)i;
            best_shared = shared;
        }
    }
    return best;
}

int placement_pick(const struct meta_state *s, const uint16_t *slots, uint8_t count, int without,
                   const uint32_t *table, const uint32_t *all)
{
    return pick_among(is_active, s, slots, count, without, table, all);
}

/* Makes one replica the first, and thereby the preferred leader: the one whose node leads the
 * fewest partitions of this table, then of all tables. */
static void prefer_least_leading(struct meta_partition *p, const uint32_t *own,
                                 const uint32_t *load)
{
    uint8_t best = 0;
    uint16_t slot;

    for (uint8_t i = 1; i < p->replica_count; i++) {
        if (placement_has_less(own, load, p->replicas[i], p->replicas[best])) {
            best = i;
        }
    }
    slot = p->replicas[best];
    memmove(&p->replicas[1], &p->replicas[0], best * sizeof slot);
    p->replicas[0] = slot;
}

static void add_replicas(int (*may)(const struct meta_state *s, const struct meta_node *n),
                         const struct meta_state *s, struct meta_partition *p, uint32_t factor,
                         uint32_t *load)
{
    while (p->replica_count < factor) {
        int slot = pick_among(may, s, p->replicas, p->replica_count, -1, NULL, load);

        if (slot < 0) {
            return;
        }
        p->replicas[p->replica_count++] = (uint16_t)slot;
        load[slot]++;
    }
}

static void add_planned(const struct meta_state *s, struct meta_partition *p, uint32_t factor,
                        const json_t *list, uint32_t *load)
{
    struct slots planned = {0};

    if (list == NULL || load_slots(list, s->node_count, planned.at, &planned.count) != 0) {
        return;
    }
    for (uint8_t i = 0; i < planned.count && p->replica_count < factor; i++) {
        if (s->nodes[planned.at[i]].state == NODE_ACTIVE) {
            p->replicas[p->replica_count++] = planned.at[i];
            load[planned.at[i]]++;
        }
    }
}

void place_table(struct meta_work *w, struct meta_table *t, const json_t *placement)
{
    uint32_t load[META_NODE_MAX], leads[META_NODE_MAX] = {0}, own[META_NODE_MAX] = {0};
    struct meta_state *s = w->s;

    placement_load(s, load);
    for (uint32_t k = 0; k < s->table_count; k++) {
        for (uint32_t i = 0; i < s->tables[k]->spec.partitions; i++) {
            leads[s->tables[k]->partitions[i].replicas[0]]++;
        }
    }
    for (uint32_t i = 0; i < t->spec.partitions; i++) {
        struct meta_partition *p = &t->partitions[i];
        uint8_t active;

        add_planned(s, p, t->spec.replication_factor, json_array_get(placement, i), load);
        add_replicas(is_active, s, p, t->spec.replication_factor, load);
        prefer_least_leading(p, own, leads);
        own[p->replicas[0]]++;
        leads[p->replicas[0]]++;
        active = p->replica_count;
        add_replicas(stays, s, p, t->spec.replication_factor, load);
        /* R6: nothing can be committed yet, so those that are down lack nothing. */
        if (w->level >= KVS_LEVEL_SURVIVORS) {
            roster_note_others(p, -1, ON_JOINING);
        }
        roster_isr_set(p, p->replicas, active, t->spec.min_isr);
        KVS_ASSERT(s->host, active > 0 && p->replica_count == t->spec.replication_factor);
        p->leader = (int32_t)state_preferred(s, t, p);
        p->leader_epoch = s->dropped_epoch + 1;
        p->partition_epoch = 1;
    }
}

void place_over_loops(struct meta_partition *parts, uint32_t count)
{
    for (uint32_t next = 1; next < count; next++) {
        for (uint32_t i = next; i < count; i++) {
            if (parts[i].leader == parts[next - 1].leader) {
                const struct meta_partition other = parts[next];

                parts[next] = parts[i];
                parts[i] = other;
                break;
            }
        }
    }
}

int state_removable(const struct meta_state *s, uint32_t slot, const char **ret_table,
                    uint32_t *ret_partition)
{
    uint32_t load[META_NODE_MAX] = {0};

    for (uint32_t k = 0; k < s->table_count; k++) {
        for (uint32_t i = 0; i < s->tables[k]->spec.partitions; i++) {
            const struct meta_partition *p = &s->tables[k]->partitions[i];
            uint32_t eligible = (uint32_t)state_is_in(p, slot, IN_ISR | IN_ELR);
            int known =
                state_is_in(p, slot, IN_ISR | IN_ELR | IN_LAST_KNOWN | IN_DAMAGED | IN_KEPT);

            *ret_table = s->tables[k]->name;
            *ret_partition = i;
            if (!state_slot_in(p->replicas, p->replica_count, slot)) {
                continue;
            }
            if (s->nodes[slot].state == NODE_FENCED && known &&
                state_count_in(p, IN_ISR | IN_ELR) == eligible) {
                return KVS_ECONFLICT;
            }
            if (placement_pick(s, p->replicas, p->replica_count, (int)slot, NULL, load) < 0) {
                return KVS_ENOREPLICAS;
            }
        }
    }
    return 0;
}
