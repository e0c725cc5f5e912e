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
