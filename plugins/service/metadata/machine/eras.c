/* SPDX-License-Identifier: MIT
 *
 * R23: metadata that was set back; see ../../history.h and machine.h. */
#include "machine.h"

/* How far versions and table ids jump beyond what was reported, since servers that are down may
 * have seen more. */
#define VERSIONS_SKIPPED  (1u << 20)
#define TABLE_IDS_SKIPPED 4096u

void era_note(struct meta_work *w, const json_t *cmd)
{
    struct history *h = &w->s->history;
    json_int_t id = json_integer_value(json_object_get(cmd, "era"));

    if (id == 0 || w->s->level < KVS_LEVEL_PROOF ||
        (h->count > 0 && h->eras[h->count - 1].id == id)) {
        return;
    }
    if (h->count == HISTORY_ERA_MAX) {
        memmove(h->eras, h->eras + 1, --h->count * sizeof *h->eras);
    }
    h->eras[h->count++] = (struct era){(json_int_t)w->s->version, id};
}

/* {"op":"history.doubt","seen":[..]}: a storage server has seen this map. The leader's view may
 * merely be late, so it is decided here whether the state lacks it. */
int history_doubt(struct meta_work *w, const json_t *cmd)
{
    struct meta_state *s = w->s;
    struct seen_map seen = seen_map_read(json_object_get(cmd, "seen"));

    if (history_has(&s->history, s->version, &seen) || seen.version <= s->lost.version) {
        return COMMAND_NO_EFFECT;
    }
    s->lost = seen;
    level_reach(s, KVS_LEVEL_PROOF, s->origin); /* it had got that far */
    return 0;
}

int state_lacks_renaming(const struct meta_state *s)
{
    const struct meta_table *t = state_table_of(s, (uint64_t)s->lost.naming >> 32);

    return s->lost.naming != 0 && (t == NULL || t->rename_count < (uint32_t)s->lost.naming);
}

const struct meta_table *state_id_reused(const struct meta_state *s)
{
    for (uint32_t i = 0; i < s->table_count; i++) {
        if (s->tables[i]->id < s->lost.next_table_id &&
            (json_int_t)s->tables[i]->created_at > s->lost.table_created_at) {
            return s->tables[i];
        }
    }
    return NULL;
}

/* Without its eras, and with a higher version, the state follows from any map that was seen. All
 * sessions end, and the next leaders are on probation, because the lists of in-sync replicas are
 * outdated. */
void history_leap(struct meta_work *w, uint64_t version, uint32_t next_table_id)
{
    struct meta_state *s = w->s;

    s->version += version + VERSIONS_SKIPPED;
    s->next_table_id += next_table_id + TABLE_IDS_SKIPPED;
    s->tokens_version = s->version + 1;
    s->dropped_epoch = epoch_after(w, s->dropped_epoch);
    s->history.count = 0;
    s->lost = (struct seen_map){0};
    split_abort(w, SPLIT_SET_BACK, ""); /* the table may have been written since its freeze */
    s->renaming = (struct meta_renaming){0};
    for (uint32_t slot = 0; slot < s->node_count; slot++) {
        if (state_is_live(&s->nodes[slot])) {
            node_session_end(w, slot, &(struct evidence){.loss = LOSS_NONE});
        }
    }
    for (uint32_t k = 0; k < s->table_count; k++) {
        struct meta_table *t = state_own(s, s->tables[k]);

        table_epochs_raise(w, t, 0);
        t->changed = s->version + 1;
        for (uint32_t i = 0; i < t->spec.partitions; i++) {
            t->partitions[i].elr_restarted = 1;
            t->partitions[i].probation_epoch = 0; /* later epochs may have committed records */
        }
    }
}

/* {"op":"history.accept"}: the cluster continues with this state. */
int history_accept(struct meta_work *w, const json_t *cmd)
{
    struct meta_state *s = w->s;

    (void)cmd;
    if (!state_is_set_back(s) || state_id_reused(s) != NULL || state_lacks_swap(s) ||
        state_lacks_renaming(s)) {
        return KVS_ECONFLICT;
    }
    history_leap(w, (uint64_t)s->lost.version, (uint32_t)s->lost.next_table_id);
    return 0;
}
