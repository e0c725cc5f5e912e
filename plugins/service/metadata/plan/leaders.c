/* SPDX-License-Identifier: MIT
 *
 * R15: brings leaderships into the zone that `leader_zone` names. Elections prefer that zone by
 * themselves (machine/election.c); this moves the leaders that were elected while it was down. */
#include "metadata.h"

uint64_t leaders_settling_ms(const struct metadata *self, uint32_t slot)
{
    uint32_t failures = self->nodes[slot].conduct.failures.count;

    return timing_calm_ms(metadata_timing(self)) << (failures > 0 ? failures - 1 : 0);
}

/* Whether a server has been up for long enough that it will probably stay. */
static int has_settled(const struct metadata *self, uint32_t slot)
{
    uint64_t now_ms = kvs_now_ms(self->host),
             since_ms = self->view->state.nodes[slot].registered_at;
    uint64_t silent_ms = (kvs_mono_ns(self->host) - self->nodes[slot].heard_ns) / NS_PER_MS;

    if (silent_ms > timing_horizon_ms(metadata_timing(self))) {
        return 0;
    }
    return now_ms < since_ms || now_ms - since_ms >= leaders_settling_ms(self, slot);
}

/* The slots of the servers that should take leaderships now; NULL: there are none. */
static json_t *heirs_find(const struct metadata *self)
{
    const struct meta_state *s = &self->view->state;
    uint8_t is_heir[META_NODE_MAX] = {0};
    json_t *slots = NULL;

    for (uint32_t k = 0; k < s->table_count; k++) {
        const struct meta_table *t = s->tables[k];

        for (uint32_t i = 0; state_leader_zone(s, t)[0] != '\0' && i < t->spec.partitions; i++) {
            int32_t heir = state_zone_heir(s, t, &t->partitions[i]);

            if (heir >= 0) {
                is_heir[heir] = 1;
            }
        }
    }
    for (uint32_t i = 0; i < s->node_count; i++) {
        if (is_heir[i] && has_settled(self, i)) {
            slots = slots != NULL ? slots : json_array();
            (void)json_array_append_new(slots, json_integer(i));
        }
    }
    return slots;
}

void leaders_tick(struct metadata *self)
{
    const struct meta_state *s = &self->view->state;
    json_t *heirs = self->electing || state_is_set_back(s) ? NULL : heirs_find(self);

    if (heirs != NULL) {
        metadata_propose_own(self,
                             json_pack("{s:s, s:o, s:I}", "op", "leaders.gather", "nodes", heirs,
                                       "max",
                                       (json_int_t)setting_get(s, SETTING_LEADER_MOVES_PER_SECOND)),
                             &self->electing);
    }
}

int leaders_must_wait(const struct metadata *self)
{
    const struct meta_state *s = &self->view->state;

    for (uint32_t k = 0; k < s->table_count; k++) {
        const struct meta_table *t = s->tables[k];

        for (uint32_t i = 0; state_leader_zone(s, t)[0] != '\0' && i < t->spec.partitions; i++) {
            int32_t heir = state_heir(s, t, &t->partitions[i]);

            if (heir >= 0 && !has_settled(self, (uint32_t)heir)) {
                return 1;
            }
        }
    }
    return 0;
}

/* ---- a zone that does not exist -------------------------------------------------------------- */

/* Such a name is no error, because the servers may join later, and a backup may be restored into a
 * cluster with other zones. */
static int is_unknown(const struct meta_state *s, const char *zone)
{
    for (uint32_t i = 0; i < s->node_count; i++) {
        if (s->nodes[i].state != NODE_REMOVED && strcmp(s->nodes[i].rack, zone) == 0) {
            return 0;
        }
    }
    return zone[0] != '\0';
}

void leaders_suggest(json_t *list, const struct metadata *self, const char *globs)
{
    const struct meta_state *s = &self->view->state;

    if (globs == NULL && is_unknown(s, s->leader_zone)) {
        suggest(list, "leader_zone_unknown",
                json_sprintf("leader_zone is '%s', but no storage server is in that zone",
                             s->leader_zone),
                "advice",
                json_string("choose a zone from `kvsctl nodes list` with `kvsctl settings change "
                            "--leader-zone`"));
    }
    for (uint32_t k = 0; k < s->table_count; k++) {
        const struct meta_table *t = s->tables[k];

        if (!state_is_copy(t) && table_is_in(t, globs) && is_unknown(s, t->spec.leader_zone)) {
            suggest(list, "leader_zone_unknown",
                    json_sprintf("the leader_zone of table %s is '%s', but no storage server is in "
                                 "that zone",
                                 t->name, t->spec.leader_zone),
                    "command", json_sprintf("kvsctl tables change %s --leader-zone none", t->name));
            return;
        }
    }
}
