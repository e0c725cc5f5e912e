/* SPDX-License-Identifier: MIT
 *
 * J15: an index that is added to a table stays only if all stored items fit it; see machine.h.
 *
 *   table.alter with "check_indexes"  -->  unchecked  -->  index.pass: it stays for good
 *                                                     -->  index.refuse: the change is undone
 *
 * The ids of indexes only grow, so the unchecked ones are those from some id on. If a change does
 * more than add one index, the table keeps a note of it until its indexes have passed:
 *
 *   {"from":id,"to":id,     it has added the indexes from the first id on, and below the second
 *    "settings":{..},       the former values, as in a request
 *    "indexes":[..],        those that it has dropped; without "id" if they were unchecked
 *    "drops":[id..]}        those without a path, which it drops only when it has passed. Their
 *                           entries cannot be computed again, so every backup needs them */
#include <stdio.h>

#include "kvs/levels.h"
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

static void refusal_note(struct meta_index_checks *c, const char *name, const char *reason)
{
    memmove(c->refusals + 1, c->refusals, (INDEX_REFUSALS_MAX - 1) * sizeof *c->refusals);
    memset(c->refusals, 0, sizeof *c->refusals);
    memcpy(c->refusals->name, name, strlen(name));
    memcpy(c->refusals->reason, reason, strlen(reason));
}

static const struct meta_index *index_by_id(const struct meta_spec *spec, uint64_t id)
{
    for (uint32_t i = 0; i < spec->index_count; i++) {
        if (spec->indexes[i].id == id) {
            return &spec->indexes[i];
        }
    }
    return NULL;
}

static int is_unchecked(const struct meta_index_checks *c, const struct meta_index *ix)
{
    return c->unchecked_from != 0 && ix->id >= c->unchecked_from && ix->path[0] != '\0';
}

/* ---- the notes of changes -------------------------------------------------------------------- */

static uint64_t number_at(const json_t *o, const char *name)
{
    return (uint64_t)json_integer_value(json_object_get(o, name));
}

static int change_has_added(const json_t *change, uint64_t id)
{
    return number_at(change, "from") <= id && id < number_at(change, "to");
}

static int change_is_open(const struct meta_index_checks *c, const struct meta_spec *spec,
                          const json_t *change)
{
    for (const struct meta_index *ix = spec->indexes; ix < spec->indexes + spec->index_count;
         ix++) {
        if (is_unchecked(c, ix) && change_has_added(change, ix->id)) {
            return 1;
        }
    }
    return 0;
}

/* Keeps those of the changes that have added an index of `spec` that is still unchecked. */
static void changes_set(struct meta_index_checks *c, const struct meta_spec *spec,
                        json_t *take_changes)
{
    json_t *kept = json_array(), *change;
    size_t i;

    json_array_foreach(take_changes, i, change)
    {
        if (change_is_open(c, spec, change)) {
            (void)json_array_append(kept, change);
        }
    }
    json_decref(take_changes);
    json_decref(c->changes);
    c->changes = json_array_size(kept) > 0 ? json_incref(kept) : NULL;
    json_decref(kept);
}

/* The former values of the settings that differ; null stands for the default. The numbers of
 * replicas are left out, because a job changes them, which may have ended. */
static json_t *settings_former(json_t *before, json_t *after)
{
    json_t *former = json_object(), *names = json_copy(before), *v;
    const char *name;

    (void)json_object_update(names, after);
    (void)json_object_del(names, "indexes");
    (void)json_object_del(names, "replication_factor");
    (void)json_object_del(names, "min_in_sync_replicas");
    json_object_foreach(names, name, v)
    {
        json_t *was = json_object_get(before, name);

        if (!json_equal(was, json_object_get(after, name))) {
            (void)json_object_set(former, name, was != NULL ? was : json_null());
        }
    }
    json_decref(names);
    return former;
}

/* Returns the note for a table that is about to get `spec`. */
static json_t *change_new(const struct meta_table *t, const struct meta_spec *spec,
                          uint32_t next_id)
{
    json_t *before = spec_json(&t->spec), *after = spec_json(spec), *dropped = json_array();
    json_t *settings = settings_former(before, after);

    for (uint32_t i = 0; i < t->spec.index_count; i++) {
        json_t *index = json_array_get(json_object_get(before, "indexes"), i);

        if (is_unchecked(&t->index_checks, &t->spec.indexes[i])) {
            (void)json_object_del(index, "id");
        }
        if (index_by_id(spec, t->spec.indexes[i].id) == NULL) {
            (void)json_array_append(dropped, index);
        }
    }
    json_decref(before);
    json_decref(after);
    return json_pack("{s:I, s:I, s:o, s:o}", "from", (json_int_t)t->next_index_id, "to",
                     (json_int_t)next_id, "settings", settings, "indexes", dropped);
}

static int change_adds_only_one(const json_t *change)
{
    return number_at(change, "to") == number_at(change, "from") + 1 &&
           json_object_size(json_object_get(change, "settings")) == 0 &&
           json_array_size(json_object_get(change, "indexes")) == 0 &&
           json_object_get(change, "drops") == NULL;
}

/* Returns a copy of the notes without these settings, which a later change has chosen. */
static json_t *changes_without(const json_t *changes, json_t *settings)
{
    json_t *copy = changes == NULL ? json_array() : json_deep_copy(changes), *change, *v;
    const char *name;
    size_t i;

    json_array_foreach(copy, i, change)
    {
        json_object_foreach(settings, name, v)
        {
            (void)json_object_del(json_object_get(change, "settings"), name);
        }
    }
    return copy;
}

static void index_remove(struct meta_spec *spec, uint32_t at)
{
    spec->index_count--;
    memmove(&spec->indexes[at], &spec->indexes[at + 1],
            (spec->index_count - at) * sizeof *spec->indexes);
}

static void index_insert(struct meta_spec *spec, const struct meta_index *ix)
{
    uint32_t at = spec->index_count++;

    for (; at > 0 && spec->indexes[at - 1].id > ix->id; at--) {
        spec->indexes[at] = spec->indexes[at - 1];
    }
    spec->indexes[at] = *ix;
}

static int must_stay(const struct meta_table *t, const struct meta_spec *spec,
                     const struct meta_index *ix)
{
    return ix->path[0] == '\0' && index_by_id(spec, ix->id) == NULL &&
           first_from(spec, t->next_index_id) != 0;
}

const char *index_checks_obstacle(const struct meta_table *t, const struct meta_spec *spec)
{
    uint32_t count = spec->index_count;

    for (const struct meta_index *ix = t->spec.indexes; ix < t->spec.indexes + t->spec.index_count;
         ix++) {
        if (!must_stay(t, spec, ix)) {
            continue;
        }
        for (uint32_t i = 0; i < spec->index_count; i++) {
            if (strcmp(spec->indexes[i].name, ix->name) == 0) {
                return ix->name;
            }
        }
        if (++count > KVS_INDEX_COUNT_MAX) {
            return ix->name;
        }
    }
    return NULL;
}

/* Puts the dropped indexes without a path back. Returns their ids, or NULL if there are none. */
static json_t *drops_defer(const struct meta_table *t, struct meta_spec *spec)
{
    json_t *ids = NULL;

    if (index_checks_obstacle(t, spec) != NULL) {
        return NULL;
    }
    for (const struct meta_index *ix = t->spec.indexes; ix < t->spec.indexes + t->spec.index_count;
         ix++) {
        if (must_stay(t, spec, ix)) {
            index_insert(spec, ix);
            ids = ids == NULL ? json_array() : ids;
            (void)json_array_append_new(ids, json_integer(ix->id));
        }
    }
    return ids;
}

/* Carries out the drops of the changes that have no unchecked index any more. */
static void drops_finish(const struct meta_index_checks *c, const json_t *changes,
                         struct meta_spec *spec)
{
    const json_t *change, *id;
    size_t i, k;

    json_array_foreach(changes, i, change)
    {
        json_array_foreach(json_object_get(change, "drops"), k, id)
        {
            const struct meta_index *ix = index_by_id(spec, (uint64_t)json_integer_value(id));

            if (ix != NULL && !change_is_open(c, spec, change)) {
                index_remove(spec, (uint32_t)(ix - spec->indexes));
            }
        }
    }
}

void index_checks_alter(const struct meta_work *w, struct meta_table *t, struct meta_spec *spec,
                        uint32_t next_id, int checks_new)
{
    struct meta_index_checks *c = &t->index_checks;
    json_t *change, *changes, *drops;

    for (uint32_t i = 0; i < spec->index_count; i++) {
        if (spec->indexes[i].id >= t->next_index_id) {
            refusal_forget(c, spec->indexes[i].name);
        }
    }
    if (c->unchecked_from == 0 && !checks_new) {
        return;
    }
    drops = checks_new && w->level >= KVS_LEVEL_LATE_DROPS ? drops_defer(t, spec) : NULL;
    change = change_new(t, spec, next_id);
    if (drops != NULL) {
        (void)json_object_set_new(change, "drops", drops);
    }
    changes = changes_without(c->changes, json_object_get(change, "settings"));
    if (checks_new && !change_adds_only_one(change)) {
        (void)json_array_append(changes, change);
    }
    json_decref(change);
    c->unchecked_from =
        first_from(spec, c->unchecked_from != 0 ? c->unchecked_from : t->next_index_id);
    drops_finish(c, changes, spec);
    changes_set(c, spec, changes);
}

/* ---- undoing a change ------------------------------------------------------------------------ */

/* Adds a dropped index again, unless later changes have left no room or name for it. With its
 * former id, it finds the entries that items have of their own, and needs no check. */
static void index_return(struct meta_table *t, json_t *index)
{
    json_t *body = json_pack("{s:[O]}", "add_indexes", index);
    uint64_t id = number_at(index, "id");
    uint32_t at = t->spec.index_count;
    struct meta_index *indexes = t->spec.indexes, added;
    const char *member;
    int rc = spec_parse(body, SPEC_ALTER, &t->spec, NULL, &t->next_index_id, &member, NULL);

    json_decref(body);
    if (rc != 0) {
        return;
    }
    added = indexes[at];
    if (id != 0 && id < added.id && index_by_id(&t->spec, id) == NULL) {
        added.id = (uint32_t)id;
    }
    for (; at > 0 && indexes[at - 1].id > added.id; at--) {
        indexes[at] = indexes[at - 1];
    }
    indexes[at] = added;
}

static void settings_return(struct meta_work *w, struct meta_table *t, const json_t *settings)
{
    struct meta_spec spec = t->spec;
    const char *member;

    if (spec_parse(settings, SPEC_ALTER, &spec, NULL, &t->next_index_id, &member, NULL) != 0) {
        return;
    }
    if (spec.partitions > 1) { /* a split has placed the items by it */
        spec.slots = t->spec.slots;
    }
    trust_durability(w, t, &spec);
    t->spec = spec;
    table_settle(w, t);
}

/* `refused` is the name of the index that is the cause, and has been removed already. */
static void change_undo(struct meta_work *w, struct meta_table *t, const json_t *change,
                        const char *refused)
{
    char reason[INDEX_REASON_SIZE];
    json_t *index;
    size_t i;

    (void)snprintf(reason, sizeof reason, "the same change added the index '%s', which was refused",
                   refused);
    for (uint32_t at = t->spec.index_count; at-- > 0;) {
        if (change_has_added(change, t->spec.indexes[at].id)) {
            refusal_note(&t->index_checks, t->spec.indexes[at].name, reason);
            index_remove(&t->spec, at);
        }
    }
    json_array_foreach(json_object_get(change, "indexes"), i, index)
    {
        index_return(t, index);
    }
    settings_return(w, t, json_object_get(change, "settings"));
}

/* ---- commands -------------------------------------------------------------------------------- */

/* Continues with the indexes from this id on. */
static void checks_advance(struct meta_table *t, uint64_t from)
{
    struct meta_index_checks *c = &t->index_checks;

    c->unchecked_from = first_from(&t->spec, from);
    changes_set(c, &t->spec, json_incref(c->changes));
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
    uint32_t count;
    json_t *changes;

    if (t == NULL) {
        return KVS_ECONFLICT;
    }
    t = state_own(w->s, t);
    count = t->spec.index_count;
    changes = json_incref(t->index_checks.changes);
    checks_advance(t, id + 1);
    drops_finish(&t->index_checks, changes, &t->spec);
    json_decref(changes);
    if (t->spec.index_count < count) {
        t->alter_count++;
        t->altered_at = w->now;
    }
    t->changed = w->s->version + 1;
    return 0;
}

/* {"op":"index.refuse","table":id,"index":id,"reason":".."} */
int index_refuse(struct meta_work *w, const json_t *cmd)
{
    const char *reason = command_text(cmd, "reason", INDEX_REASON_SIZE - 1);
    uint64_t id;
    struct meta_table *t = table_of(w, cmd, &id);
    char name[KVS_TABLE_NAME_SIZE_MAX + 1];
    const json_t *change;
    uint32_t at = 0;
    size_t i;

    while (t != NULL && at < t->spec.index_count && t->spec.indexes[at].id != id) {
        at++;
    }
    if (t == NULL || at == t->spec.index_count || reason == NULL) {
        return KVS_ECONFLICT;
    }
    t = state_own(w->s, t);
    memcpy(name, t->spec.indexes[at].name, sizeof name);
    index_remove(&t->spec, at);
    json_array_foreach(t->index_checks.changes, i, change)
    {
        if (change_has_added(change, id)) {
            change_undo(w, t, change, name);
        }
    }
    refusal_note(&t->index_checks, name, reason);
    checks_advance(t, t->index_checks.unchecked_from);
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
    if (c->changes != NULL) {
        rc |= json_object_set_new(take_o, "unchecked_changes", json_deep_copy(c->changes));
    }
    if (rc != 0) {
        json_decref(take_o);
        return NULL;
    }
    return take_o;
}

int index_checks_inherit(const json_t *saved, struct meta_spec *spec, uint32_t *next_id,
                         struct meta_index_checks *ret)
{
    const json_t *changes = json_object_get(saved, "unchecked_changes"), *change;
    uint64_t highest = 0;
    size_t k;

    for (uint32_t i = 0; i < spec->index_count; i++) {
        uint64_t id = number_at(json_array_get(json_object_get(saved, "indexes"), i), "id");

        spec->indexes[i].id = (uint32_t)id;
        if (id == 0 || index_by_id(spec, id) != &spec->indexes[i]) {
            return KVS_EINVAL;
        }
        highest = id > highest ? id : highest;
    }
    json_array_foreach(changes, k, change)
    {
        highest = number_at(change, "to") > highest ? number_at(change, "to") : highest;
    }
    if (highest > INT32_MAX) {
        return KVS_EINVAL;
    }
    *next_id = (uint32_t)highest + 1;
    ret->unchecked_from = first_from(spec, number_at(saved, "unchecked_from"));
    changes_set(ret, spec, json_deep_copy(changes));
    return 0;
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
    c->changes = json_incref(json_object_get(o, "unchecked_changes"));
    return 0;
}
