/* SPDX-License-Identifier: MIT
 *
 * What the loss of a server or of a zone would mean; see plan.h. A zone is a value of node.rack. */
#include "plan.h"

uint32_t zones_number(const struct meta_state *s, uint16_t ret_zones[META_NODE_MAX])
{
    uint16_t first[META_NODE_MAX];
    uint16_t count = 0;

    for (uint32_t i = 0; i < s->node_count; i++) {
        uint16_t z = 0;

        while (z < count && strcmp(s->nodes[first[z]].rack, s->nodes[i].rack) != 0) {
            z++;
        }
        if (z == count && s->nodes[i].state != NODE_REMOVED) {
            first[count++] = (uint16_t)i;
        }
        ret_zones[i] = z;
    }
    return count;
}

static uint32_t most_in_a_zone(const uint16_t *zones, const uint16_t *slots, uint8_t count)
{
    uint32_t most = 0;

    for (uint8_t a = 0; a < count; a++) {
        uint32_t n = 0;

        for (uint8_t b = a; b < count; b++) {
            n += zones[slots[a]] == zones[slots[b]];
        }
        most = n > most ? n : most;
    }
    return most;
}

struct exposure zones_exposure(const struct meta_state *s)
{
    uint16_t zones[META_NODE_MAX];
    struct exposure e = {.zone_count = zones_number(s, zones)};

    for (uint32_t k = 0; k < s->table_count; k++) {
        const struct meta_table *t = s->tables[k];

        for (uint32_t i = 0; i < t->spec.partitions && !state_is_copy(t); i++) {
            const struct meta_partition *p = &t->partitions[i];
            uint8_t count = state_final_count(p);
            uint32_t most =
                e.zone_count < 2
                    ? 0
                    : most_in_a_zone(zones, p->target_count > 0 ? p->target : p->replicas, count);

            e.to_server += state_count_in(p, IN_ISR) <= t->spec.min_isr;
            if (most > 0 && count < most + t->spec.min_isr) {
                e.to_zone++;
                e.misplaced += count > t->spec.min_isr;
                e.crowded += count > t->spec.min_isr && (most - 1) * e.zone_count >= count;
            }
        }
    }
    return e;
}

/* ---- the loss of each zone ------------------------------------------------------------------- */

struct geography {
    uint32_t zone_count;
    uint16_t zones[META_NODE_MAX]; /* by slot */
    uint16_t sizes[META_NODE_MAX]; /* by zone: its storage servers */
};

static uint32_t count_outside(const struct geography *g, const uint16_t *slots, uint8_t count,
                              uint32_t zone)
{
    uint32_t n = 0;

    for (uint8_t i = 0; i < count; i++) {
        n += g->zones[slots[i]] != zone;
    }
    return n;
}

/* The lowest replication factor that leaves min_isr replicas outside of any one zone when they are
 * spread evenly; 0: there are too few servers for that. */
static uint32_t factor_needed(const struct geography *g, uint32_t min_isr)
{
    for (uint32_t most = 1; most + min_isr <= META_REPLICA_MAX; most++) {
        uint32_t room = 0;

        for (uint32_t z = 0; z < g->zone_count; z++) {
            room += g->sizes[z] < most ? g->sizes[z] : most;
        }
        if (room >= most + min_isr) {
            return most + min_isr;
        }
    }
    return 0;
}

/* The remedy for those partitions of a table that have too many replicas in one zone. */
static struct zone_loss table_remedy(const struct geography *g, const struct meta_table *t)
{
    uint32_t factor = factor_needed(g, t->spec.min_isr);
    /* A table that gets further replicas also gets the default minimum, unless it asks for more. */
    uint32_t min_isr = t->spec.min_isr > 2 ? t->spec.min_isr : 2;

    if (factor != 0 && factor <= t->spec.replication_factor) {
        return (struct zone_loss){.remedy = REMEDY_BALANCE, .table = t};
    }
    factor = factor_needed(g, min_isr);
    return (struct zone_loss){.remedy = factor == 0 ? REMEDY_SERVERS : REMEDY_REPLICAS,
                              .table = t,
                              .factor = factor,
                              .min_isr = min_isr};
}

static void loss_add(struct zone_loss *loss, struct zone_loss more)
{
    uint32_t stopped = loss->stopped + more.stopped;

    if (more.remedy > loss->remedy) {
        *loss = more;
    }
    loss->stopped = stopped;
}

/* Adds a partition that accepts writes to the losses of the zones that it needs. */
static void partition_weigh(const struct geography *g, const struct meta_partition *p,
                            uint32_t min_isr, struct zone_loss crowded, struct zone_loss *losses)
{
    const struct slots isr = state_slots_in(p, IN_ISR);
    const uint16_t *final = p->target_count > 0 ? p->target : p->replicas;

    for (uint8_t i = 0; i < isr.count; i++) {
        uint32_t zone = g->zones[isr.at[i]];
        struct zone_loss one = {.remedy = REMEDY_PATIENCE};

        if (count_outside(g, isr.at, i, zone) < i) {
            continue; /* an earlier replica is in this zone */
        }
        if (count_outside(g, isr.at, isr.count, zone) >= min_isr) {
            continue;
        }
        if (count_outside(g, final, state_final_count(p), zone) < min_isr) {
            one = crowded;
        }
        one.stopped = 1;
        loss_add(&losses[zone], one);
    }
}

void zones_losses(const struct meta_state *s, struct zone_loss ret[META_NODE_MAX + 1])
{
    struct geography g = {0};
    struct zone_loss already = {.remedy = REMEDY_PATIENCE};

    g.zone_count = zones_number(s, g.zones);
    memset(ret, 0, (g.zone_count + 1) * sizeof *ret);
    for (uint32_t i = 0; i < s->node_count; i++) {
        if (s->nodes[i].state != NODE_REMOVED) {
            g.sizes[g.zones[i]]++;
        }
    }
    for (uint32_t k = 0; k < s->table_count; k++) {
        const struct meta_table *t = s->tables[k];
        struct zone_loss crowded = table_remedy(&g, t);

        for (uint32_t i = 0; i < t->spec.partitions && !state_is_copy(t); i++) {
            if (state_count_in(&t->partitions[i], IN_ISR) < t->spec.min_isr) {
                already.stopped++;
            } else {
                partition_weigh(&g, &t->partitions[i], t->spec.min_isr, crowded, ret);
            }
        }
    }
    for (uint32_t z = 0; z <= g.zone_count && already.stopped > 0; z++) {
        loss_add(&ret[z], already);
    }
}

uint32_t zones_in_doubt(const struct meta_state *s, const char *zone)
{
    uint8_t is_outside[META_NODE_MAX];
    uint32_t count = 0;
    int is_any_unknown = 0;

    for (uint32_t i = 0; i < s->node_count; i++) {
        is_outside[i] = s->nodes[i].rack[0] != '\0' && strcmp(s->nodes[i].rack, zone) != 0;
        is_any_unknown |= s->nodes[i].rack[0] == '\0' && state_is_live(&s->nodes[i]);
    }
    for (uint32_t k = 0; is_any_unknown && k < s->table_count; k++) {
        const struct meta_table *t = s->tables[k];

        for (uint32_t i = 0; i < t->spec.partitions && !state_is_copy(t); i++) {
            const struct slots isr = state_slots_in(&t->partitions[i], IN_ISR);
            uint32_t left = 0;

            for (uint8_t r = 0; r < isr.count; r++) {
                left += is_outside[isr.at[r]];
            }
            count += left < t->spec.min_isr;
        }
    }
    return count;
}

/* ---- outages --------------------------------------------------------------------------------- */

int zones_in_outage(const struct meta_state *s)
{
    uint16_t zones[META_NODE_MAX], up[META_NODE_MAX] = {0}, down[META_NODE_MAX] = {0};
    uint8_t holds[META_NODE_MAX] = {0};
    uint32_t zone_count = zones_number(s, zones), all = 0, all_down = 0;

    for (uint32_t k = 0; k < s->table_count; k++) {
        for (uint32_t i = 0; i < s->tables[k]->spec.partitions; i++) {
            const struct meta_partition *p = &s->tables[k]->partitions[i];

            for (uint8_t r = 0; r < p->replica_count; r++) {
                holds[p->replicas[r]] = 1;
            }
        }
    }
    for (uint32_t i = 0; i < s->node_count; i++) {
        if (state_is_live(&s->nodes[i])) {
            up[zones[i]]++;
        } else if (holds[i]) { /* one that was repaired no longer counts */
            down[zones[i]]++;
        }
    }
    for (uint32_t z = 0; z < zone_count; z++) {
        if (up[z] == 0 && down[z] > 1) {
            return 1;
        }
        all += (uint32_t)up[z] + down[z];
        all_down += down[z];
    }
    return 3 * all_down >= all;
}
