/* SPDX-License-Identifier: MIT
 *
 * The tables from which transactions must keep away: those that are closed before their deletion
 * (T16), and those of a restore that is half done (T17). See machine.h, and
 * storage/transactions-backups.md for the rules. */
#include "machine.h"

static struct meta_table *table_meant(const struct meta_state *s, const json_t *cmd)
{
    return state_table_by_id(s, (uint64_t)json_integer_value(json_object_get(cmd, "table")));
}

/* {"op":"table.close","table":id}. Several requests share one closure. */
int table_close(struct meta_work *w, const json_t *cmd)
{
    struct meta_table *t = table_meant(w->s, cmd);

    if (t == NULL) {
        return KVS_ECONFLICT; /* it was split or deleted, and the request looks again */
    }
    t = state_own(w->s, t);
    t->closed = t->closed != 0 ? t->closed : w->s->version + 1;
    t->closed_at = w->now;
    return 0;
}

/* {"op":"table.reopen","table":id,"closed":version} */
int table_reopen(struct meta_work *w, const json_t *cmd)
{
    struct meta_table *t = table_meant(w->s, cmd);

    if (t == NULL || (json_int_t)t->closed != json_integer_value(json_object_get(cmd, "closed"))) {
        return COMMAND_NO_EFFECT;
    }
    t = state_own(w->s, t);
    t->closed = t->closed_at = 0;
    return 0;
}

/* ---- the map --------------------------------------------------------------------------------- */

/* The source of the copy that will take the name of `t`, or NULL. A blocked copy will not, unless a
 * caller asks for that. */
static const char *source_awaited(const struct meta_state *s, const struct meta_table *t)
{
    const struct meta_table *copy = state_copy_for(s, t->name);

    if (copy == NULL || copy->restore.stage == RESTORE_BLOCKED || copy->restore.source[0] == '\0') {
        return NULL;
    }
    return copy->restore.source;
}

/* B6: a table keeps its source until the last one of that source has its name. */
json_t *bars_json(const struct meta_state *s)
{
    int has_copies = state_copy_count(s) > 0;
    json_t *bars = json_array();

    for (uint32_t k = 0; k < s->table_count && bars != NULL; k++) {
        const struct meta_table *t = s->tables[k];
        const char *restored =
            has_copies && t->restore.source[0] != '\0' ? t->restore.source : NULL;
        const char *replaced = has_copies ? source_awaited(s, t) : NULL;

        if (state_is_copy(t) || (t->closed == 0 && restored == NULL && replaced == NULL)) {
            continue;
        }
        if (json_array_append_new(
                bars, json_pack("{s:I, s:b, s:s*, s:s*}", "table", (json_int_t)t->id, "closed",
                                t->closed != 0, "restored", restored, "replaced", replaced)) != 0) {
            json_decref(bars);
            return NULL;
        }
    }
    return bars;
}
