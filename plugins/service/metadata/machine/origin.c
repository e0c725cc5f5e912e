/* SPDX-License-Identifier: MIT
 *
  * The release that a cluster comes from. Below KVS_LEVEL_SAME_DEFAULTS, two defaults depend on
  * it, so a stored log needs it:
 *
 *   up to 0.3   removed_servers_rejoin is 1, and the existing tables get `packing: none`
 *   up to 0.5   repair_after is 0
 *
 * Releases before 0.5.0 do not record their founding, so a cluster comes from the last of them
 * whose level it has reached. That is settled when it reaches KVS_LEVEL_PROOF, because from then
 * on all members keep it. */
#include "machine.h"

uint32_t state_origin(const struct meta_state *s)
{
    if (s->origin != 0) {
        return s->origin;
    }
    return s->level < KVS_LEVEL_ENFORCED ? KVS_LEVEL_CARRIED : KVS_LEVEL_ENFORCED;
}

uint64_t origin_default(const struct meta_state *s, enum meta_setting which)
{
    if (which == SETTING_REMOVED_SERVERS_REJOIN) {
        return state_origin(s) < KVS_LEVEL_ENFORCED;
    }
    if (which == SETTING_REPAIR_AFTER && state_origin(s) < KVS_LEVEL_GUIDED) {
        return 0;
    }
    return SETTINGS[which].fallback;
}

/* Only a table with one partition can be a database of Redis. */
static void keep_unpacked(struct meta_state *s)
{
    for (uint32_t i = 0; i < s->table_count; i++) {
        if (s->tables[i]->spec.partitions == 1) {
            struct meta_table *t = state_own(s, s->tables[i]);

            t->spec.packing = PACKING_NONE;
            t->changed = s->version + 1;
        }
    }
}

void level_reach(struct meta_state *s, uint32_t level, uint32_t founded)
{
    if (s->level < KVS_LEVEL_PROOF && level >= KVS_LEVEL_PROOF) {
        s->origin = founded;
        s->origin = state_origin(s);
        if (s->origin < KVS_LEVEL_ENFORCED) {
            keep_unpacked(s);
        }
    }
    s->level = level > s->level ? level : s->level;
}

int state_doubts_factor(const struct meta_state *s, const struct meta_table *t)
{
    if (s->level < KVS_LEVEL_FACTOR_FOLLOWS || state_origin(s) >= KVS_LEVEL_FACTOR_FOLLOWS) {
        return 0;
    }
    return !t->is_factor_meant;
}
