/* SPDX-License-Identifier: MIT
 *
 * J15: an index that is added to a table stays only if all stored items fit it; see machine.h.
 *
 *   table.alter with "check_indexes"  -->  unchecked  -->  index.pass: it stays for good
 *                                                     -->  index.refuse: it is dropped
 *
 * The ids of indexes only grow, so the unchecked ones are those from some id on. */
#include "machine.h"

/* Returns the lowest id of an index with a path that is at least `from`, or 0. */
static uint32_t first_from(const struct meta_spec *spec, uint64_t from)
{
    uint32_t first = 0;

    for (uint32_t i = 0; from != 0 && i < spec->index_count; i++) {
        const struct meta_index *ix = &spec->indexes[i];

        if (ix->id >= from && ix->path[0] != '\0' && (first == 0 || ix->id < first)) {
            first = ix->id;
        }
    }
    return first;
}

static void refusal_forget(struct meta_index_checks *c, const char *name)
{
    for (uint32_t i = 0; i < INDEX_REFUSALS_MAX; i++) {
        if (strcmp(c->refusals[i].name, name) == 0) {
            memmove(&c->refusals[i], &c->refusals[i + 1],
                    (INDEX_REFUSALS_MAX - 1 - i) * sizeof *c->refusals);
            memset(&c->refusals[INDEX_REFUSALS_MAX - 1], 0, sizeof *c->refusals);
        }
    }
}

void index_checks_alter(struct meta_table *t, const struct meta_spec *spec, int checks_new)
{
    struct meta_index_checks *c = &t->index_checks;

    if (c->unchecked_from == 0 && checks_new) {
        c->unchecked_from = t->next_index_id;
    }
    c->unchecked_from = first_from(spec, c->unchecked_from);
    for (uint32_t i = 0; i < spec->index_count; i++) {
        refusal_forget(c, spec->indexes[i].name);
    }
}

/* Reads "table" and "index". Returns the table if that index is unchecked, and otherwise NULL. */
static struct meta_table *table_of(struct meta_work *w, const json_t *cmd, uint64_t *ret_index)
{
    struct meta_table *t;
    uint64_t id = 0;

    *ret_index = 0;
    if (command_u64(cmd, "table", UINT32_MAX, &id) != 0 ||
        command_u64(cmd, "index", UINT32_MAX, ret_index) != 0) {
        return NULL;
    }
    t = state_table_by_id(w->s, id);
    if (t == NULL || w->s->split.table == t->id) { /* S2 */
        return NULL;
    }
    return t->index_checks.unchecked_from != 0 && t->index_checks.unchecked_from <= *ret_index
               ? t
               : NULL;
}

/* {"op":"index.pass","table":id,"index":id}: all items fit the indexes up to this one. */
int index_pass(struct meta_work *w, const json_t *cmd)
{
    uint64_t id;
    struct meta_table *t = table_of(w, cmd, &id);

    if (t == NULL) {
        return KVS_ECONFLICT;
    }
    t = state_own(w->s, t);
    t->index_checks.unchecked_from = first_from(&t->spec, id + 1);
    t->changed = w->s->version + 1;
    return 0;
}

/* {"op":"index.refuse","table":id,"index":id,"reason":".."} */
int index_refuse(struct meta_work *w, const json_t *cmd)
{
    const char *reason = command_text(cmd, "reason", INDEX_REASON_SIZE - 1);
    uint64_t id;
    struct meta_table *t = table_of(w, cmd, &id);
    struct index_refusal *refusals;
    struct meta_index *indexes;
    uint32_t at = 0;

    while (t != NULL && at < t->spec.index_count && t->spec.indexes[at].id != id) {
        at++;
    }
    if (t == NULL || at == t->spec.index_count || reason == NULL) {
        return KVS_ECONFLICT;
    }
    t = state_own(w->s, t);
    refusals = t->index_checks.refusals;
    indexes = t->spec.indexes;
    memmove(refusals + 1, refusals, (INDEX_REFUSALS_MAX - 1) * sizeof *refusals);
    memset(refusals, 0, sizeof *refusals);
    memcpy(refusals->name, indexes[at].name, sizeof refusals->name);
    memcpy(refusals->reason, reason, strlen(reason));
    t->spec.index_count--;
    memmove(&indexes[at], &indexes[at + 1], (t->spec.index_count - at) * sizeof *indexes);
    t->index_checks.unchecked_from = first_from(&t->spec, t->index_checks.unchecked_from);
    t->alter_count++;
    t->altered_at = w->now;
    t->changed = w->s->version + 1;
    return 0;
}

/* ---- snapshots and descriptions -------------------------------------------------------------- */

json_t *index_checks_save(const struct meta_table *t, json_t *take_o)
{
    const struct meta_index_checks *c = &t->index_checks;
    json_t *list = c->refusals[0].name[0] == '\0' ? NULL : json_array();
    int rc = 0;

    for (uint32_t i = 0; i < INDEX_REFUSALS_MAX && c->refusals[i].name[0] != '\0'; i++) {
        rc |= json_array_append_new(list, json_pack("{s:s, s:s}", "name", c->refusals[i].name,
                                                    "reason", c->refusals[i].reason));
    }
    if (c->refusals[0].name[0] != '\0') {
        rc |= json_object_set_new(take_o, "refused_indexes", list);
    }
    if (c->unchecked_from != 0) {
        rc |= json_object_set_new(take_o, "unchecked_from", json_integer(c->unchecked_from));
    }
    if (rc != 0) {
        json_decref(take_o);
        return NULL;
    }
    return take_o;
}

int index_checks_load(const json_t *o, struct meta_table *t)
{
    const json_t *list = json_object_get(o, "refused_indexes");
    struct meta_index_checks *c = &t->index_checks;
    uint64_t from = 0;

    if (command_u64(o, "unchecked_from", UINT32_MAX, &from) != 0 ||
        json_array_size(list) > INDEX_REFUSALS_MAX) {
        return KVS_ECORRUPT;
    }
    c->unchecked_from = (uint32_t)from;
    for (size_t i = 0; i < json_array_size(list); i++) {
        const char *name = command_text(json_array_get(list, i), "name", KVS_TABLE_NAME_SIZE_MAX);
        const char *reason = command_text(json_array_get(list, i), "reason", INDEX_REASON_SIZE - 1);

        if (name == NULL || reason == NULL) {
            return KVS_ECORRUPT;
        }
        memcpy(c->refusals[i].name, name, strlen(name));
        memcpy(c->refusals[i].reason, reason, strlen(reason));
    }
    return 0;
}
