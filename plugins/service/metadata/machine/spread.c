/* SPDX-License-Identifier: MIT
 *
 * Plans the replicas of existing partitions: another number of them, or an even distribution; see
 * state.h. A plan changes nothing. Jobs start its moves, and handlers use it for a preview.
 *
 * Each change by a balance lowers, in this order of importance, the differences between nodes in
 * replicas of the table, in all replicas, in preferred leaders of the table, and in all preferred
 * leaders. So repeating it ends. */
#include "machine.h"

/* What the nodes will have when running and planned moves are complete. */
struct tally {
    uint32_t holds[META_NODE_MAX], leads[META_NODE_MAX];
};

struct planner {
    const struct meta_state *s;
    struct tally all, table;
};

static void tally_table(struct tally *n, const struct meta_table *t)
{
    for (uint32_t i = 0; i < t->spec.partitions; i++) {
        const struct meta_partition *p = &t->partitions[i];
        const uint16_t *slots = p->target_count > 0 ? p->target : p->replicas;

        n->leads[slots[0]]++;
        for (uint8_t r = 0; r < state_final_count(p); r++) {
            n->holds[slots[r]]++;
        }
    }
}

static void tally_change(struct tally *n, const struct meta_partition *p,
                         const struct meta_change *c)
{
    n->leads[p->replicas[0]]--;
    n->leads[c->target[0]]++;
    for (uint8_t r = 0; r < p->replica_count; r++) {
        n->holds[p->replicas[r]]--;
    }
    for (uint8_t r = 0; r < c->count; r++) {
        n->holds[c->target[r]]++;
    }
}

/* Whether passing one from node a to node b makes the counts more even. */
static int evens_out(const uint32_t *table, const uint32_t *all, uint32_t a, uint32_t b)
{
    return table[a] > table[b] + 1 || (table[a] > table[b] && all[a] > all[b] + 1);
}

/* ---- one partition --------------------------------------------------------------------------- */

/* The node that should get the replica of `from` or, if that is -1, a further one; -1: none. */
static int receiver(const struct planner *pl, const struct meta_change *c, int from)
{
    return placement_pick(pl->s, c->target, c->count, from, pl->table.holds, pl->all.holds);
}

/* The replica to give up: never the leader; one that is not in sync, then one that shares its rack,
 * then the one on the fullest node. */
static uint16_t least_needed(const struct planner *pl, const struct meta_partition *p,
                             const struct meta_change *c)
{
    uint64_t most = 0;
    uint16_t found = c->target[0];

    for (uint8_t i = 0; i < c->count; i++) {
        uint16_t slot = c->target[i];
        uint64_t spare = (uint64_t)!state_is_in(p, slot, IN_ISR) << 48 |
                         (uint64_t)placement_rack_shared(pl->s, c->target, c->count, slot, slot)
                             << 32 |
                         (pl->all.holds[slot] + 1);

        if (slot != p->leader && spare > most) {
            most = spare;
            found = slot;
        }
    }
    return found;
}

/* Returns 0 if there are too few active nodes. */
static int resize(const struct planner *pl, const struct meta_partition *p, uint32_t factor,
                  struct meta_change *c)
{
    while (c->count > factor) {
        slots_remove(c->target, &c->count, least_needed(pl, p, c));
    }
    while (c->count < factor) {
        int slot = receiver(pl, c, -1);

        if (slot < 0) {
            return 0;
        }
        slots_add(c->target, &c->count, (uint32_t)slot);
    }
    return 1;
}

/* Passes one replica on, from the fullest node that can. Replicas never come closer in racks. */
static void pass_replica(const struct planner *pl, struct meta_change *c)
{
    int at = -1, to = -1;

    for (uint8_t i = 0; i < c->count; i++) {
        uint16_t from = c->target[i];
        int other = pl->s->nodes[from].state == NODE_ACTIVE ? receiver(pl, c, from) : -1;

        if (other >= 0 && evens_out(pl->table.holds, pl->all.holds, from, (uint32_t)other) &&
            placement_rack_shared(pl->s, c->target, c->count, from, (uint32_t)other) <=
                placement_rack_shared(pl->s, c->target, c->count, from, from) &&
            (at < 0 || placement_has_less(pl->table.holds, pl->all.holds, c->target[at], from))) {
            at = i;
            to = other;
        }
    }
    if (at >= 0) {
        c->target[at] = (uint16_t)to;
    }
}

/* Makes the replica on the node with the fewest leaderships the preferred leader, if that helps. */
static void pass_lead(const struct planner *pl, const struct meta_partition *p,
                      struct meta_change *c)
{
    uint16_t first = c->target[0];
    uint8_t best = 0;

    for (uint8_t i = 1; i < c->count; i++) {
        if (pl->s->nodes[c->target[i]].state == NODE_ACTIVE &&
            placement_has_less(pl->table.leads, pl->all.leads, c->target[i], c->target[best])) {
            best = i;
        }
    }
    if (first != p->replicas[0] ||
        evens_out(pl->table.leads, pl->all.leads, first, c->target[best])) {
        c->target[0] = c->target[best];
        c->target[best] = first;
    }
}

/* ---- plans ----------------------------------------------------------------------------------- */

/* factor 0: balances. Returns nonzero if fn has. */
static int plan_table(struct planner *pl, uint32_t at, uint32_t factor, meta_change_fn *fn,
                      void *arg)
{
    memset(&pl->table, 0, sizeof pl->table);
    tally_table(&pl->table, pl->s->tables[at]);
    for (uint32_t i = 0; i < pl->s->tables[at]->spec.partitions; i++) {
        /* Looked up each time, because fn may replace the table (state_own). */
        struct meta_table *t = pl->s->tables[at];
        const struct meta_partition *p = &t->partitions[i];
        struct meta_change c = {.table = t, .partition = i, .count = p->replica_count};

        memcpy(c.target, p->replicas, sizeof c.target);
        if (p->target_count > 0 || p->leader < 0 || c.count == factor ||
            (factor > 0 && !resize(pl, p, factor, &c))) {
            continue;
        }
        if (factor == 0) {
            pass_replica(pl, &c);
        }
        pass_lead(pl, p, &c);
        if (memcmp(c.target, p->replicas, sizeof c.target) != 0 || c.count != p->replica_count) {
            tally_change(&pl->all, p, &c);
            tally_change(&pl->table, p, &c);
            if (fn(arg, &c) != 0) {
                return 1;
            }
        }
    }
    return 0;
}

void state_plan(const struct meta_state *s, uint32_t table, uint32_t factor, meta_change_fn *fn,
                void *arg)
{
    struct planner pl = {.s = s};

    for (uint32_t k = 0; k < s->table_count; k++) {
        tally_table(&pl.all, s->tables[k]);
    }
    for (uint32_t k = 0; k < s->table_count; k++) {
        if ((table == 0 || s->tables[k]->id == table) && plan_table(&pl, k, factor, fn, arg) != 0) {
            return;
        }
    }
}
