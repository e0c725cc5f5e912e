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
 *                           entries cannot be computed again, so every backup needs them
 *
 * U18: a new check takes the last id of its change, and the note has the former one. A unique index
 * has a further stage, in which writes keep it while the stored items are scanned:
 *
 *   unchecked  -->  index.pass: scan.through covers it  -->  index.scanned: it stays, or is refused
 *
 * U19: a scan of an index that has passed only notes the duplicates. See constraints.md of the
 * storage service. */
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

/* Like first_from, but the id of the check counts, too. */
static uint32_t first_open(const struct meta_index_checks *c, const struct meta_spec *spec,
                           uint64_t from)
{
    uint32_t first = first_from(spec, from);

    if (from != 0 && c->check_id >= from && (first == 0 || c->check_id < first)) {
        return c->check_id;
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
    return c->check_id != 0 && change_has_added(change, c->check_id);
}

/* The check that all stored items are known to pass; "" if there is none. */
static const char *check_passed(const struct meta_table *t)
{
    const json_t *change;
    size_t i;

    if (t->index_checks.check_id == 0) {
        return t->spec.check;
    }
    json_array_foreach(t->index_checks.changes, i, change)
    {
        const json_t *former = json_object_get(json_object_get(change, "settings"), "check");

        if (json_is_string(former)) {
            return json_string_value(former);
        }
    }
    return "";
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

    if (json_object_get(settings, "check") != NULL) {
        (void)json_object_set_new(settings, "check",
                                  *check_passed(t) == '\0' ? json_null()
                                                           : json_string(check_passed(t)));
    }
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

static void duplicates_set(struct meta_index_checks *c, json_t *take_list)
{
    json_decref(c->duplicates);
    c->duplicates = json_array_size(take_list) > 0 ? json_incref(take_list) : NULL;
    json_decref(take_list);
}

/* Forgets the duplicates of the indexes that the table is about to lose. */
static void duplicates_sift(struct meta_table *t, const struct meta_spec *spec)
{
    json_t *kept = json_array(), *pair;
    size_t i;

    json_array_foreach(t->index_checks.duplicates, i, pair)
    {
        const char *name = command_text(pair, "index", KVS_TABLE_NAME_SIZE_MAX);

        for (uint32_t k = 0; name != NULL && k < spec->index_count; k++) {
            if (spec->indexes[k].id < t->next_index_id &&
                strcmp(spec->indexes[k].name, name) == 0) {
                (void)json_array_append(kept, pair);
            }
        }
    }
    duplicates_set(&t->index_checks, kept);
}

/* The id that the check of `spec` has until the stored items have passed it, or 0. */
static uint32_t check_number(struct meta_table *t, const struct meta_spec *spec, uint32_t *next_id)
{
    if (strcmp(spec->check, t->spec.check) == 0) {
        return t->index_checks.check_id;
    }
    refusal_forget(&t->index_checks, CHECK_NAME);
    return spec->check[0] == '\0' ? 0 : (*next_id)++;
}

void index_checks_alter(const struct meta_work *w, struct meta_table *t, struct meta_spec *spec,
                        uint32_t *next_id, int checks_new)
{
    struct meta_index_checks *c = &t->index_checks;
    uint32_t check_id = check_number(t, spec, next_id);
    json_t *change, *changes, *drops;

    for (uint32_t i = 0; i < spec->index_count; i++) {
        if (spec->indexes[i].id >= t->next_index_id) {
            refusal_forget(c, spec->indexes[i].name);
        }
    }
    if (c->duplicates != NULL) {
        duplicates_sift(t, spec);
    }
    checks_new |= check_id >= t->next_index_id;
    if (c->unchecked_from == 0 && !checks_new) {
        return;
    }
    drops = checks_new && w->level >= KVS_LEVEL_LATE_DROPS ? drops_defer(t, spec) : NULL;
    change = change_new(t, spec, *next_id);
    c->check_id = check_id;
    if (drops != NULL) {
        (void)json_object_set_new(change, "drops", drops);
    }
    changes = changes_without(c->changes, json_object_get(change, "settings"));
    if (checks_new && !change_adds_only_one(change)) {
        (void)json_array_append(changes, change);
    }
    json_decref(change);
    c->unchecked_from =
        first_open(c, spec, c->unchecked_from != 0 ? c->unchecked_from : t->next_index_id);
    drops_finish(c, changes, spec);
    changes_set(c, spec, changes);
}

/* ---- scans ----------------------------------------------------------------------------------- */

void index_scan_order(const struct meta_work *w, struct meta_table *t)
{
    if (spec_uniqueness(&t->spec) != UNIQUE_NOWHERE && !state_is_copy(t)) {
        t->index_checks.scan.id = w->s->version + 1;
        t->index_checks.scan.from = 1;
        t->changed = w->s->version + 1;
    }
}

/* Whether an unchecked index up to this id is unique. */
static int needs_scan(const struct meta_table *t, uint64_t id)
{
    for (const struct meta_index *ix = t->spec.indexes; ix < t->spec.indexes + t->spec.index_count;
         ix++) {
        if (ix->unique != UNIQUE_NOWHERE && ix->id <= id && is_unchecked(&t->index_checks, ix)) {
            return 1;
        }
    }
    return 0;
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

static void check_remove(struct meta_table *t)
{
    memset(t->spec.check, 0, sizeof t->spec.check);
    t->index_checks.check_id = 0;
}

/* `refused` is the name of the index that is the cause, or CHECK_NAME. That has been removed
 * already. */
static void change_undo(struct meta_work *w, struct meta_table *t, const json_t *change,
                        const char *refused)
{
    char reason[INDEX_REASON_SIZE];
    json_t *index;
    size_t i;

    if (strcmp(refused, CHECK_NAME) == 0) {
        (void)snprintf(reason, sizeof reason, "the same change set a check, which was refused");
    } else {
        (void)snprintf(reason, sizeof reason,
                       "the same change added the index '%s', which was refused", refused);
    }
    if (t->index_checks.check_id != 0 && change_has_added(change, t->index_checks.check_id)) {
        refusal_note(&t->index_checks, CHECK_NAME, reason);
        check_remove(t);
    }
    for (uint32_t at = t->spec.index_count; at-- > 0;) {
        if (change_has_added(change, t->spec.indexes[at].id)) {
            refusal_note(&t->index_checks, t->spec.indexes[at].name, reason);
            index_remove(&t->spec, at);
        }
    }
    json_array_foreach(json_object_get(change, "indexes"), i, index)
    {
        index_return(t, index);
        if (json_object_get(index, "unique") != NULL) {
            index_scan_order(w, t); /* writes have not kept it meanwhile */
        }
    }
    settings_return(w, t, json_object_get(change, "settings"));
    if (spec_risks_duplicates(&t->spec)) { /* a later change has chosen one of the two */
        json_t *always = json_pack("{s:s}", "durability", "always");

        settings_return(w, t, always);
        json_decref(always);
    }
}

/* ---- commands -------------------------------------------------------------------------------- */

/* Continues with the indexes from this id on. */
static void checks_advance(struct meta_table *t, uint64_t from)
{
    struct meta_index_checks *c = &t->index_checks;

    if (c->check_id < from) {
        c->check_id = 0;
    }
    c->unchecked_from = first_open(c, &t->spec, from);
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

/* The indexes up to this id stay for good. */
static void checks_pass(const struct meta_work *w, struct meta_table *t, uint64_t id)
{
    uint32_t count = t->spec.index_count;
    json_t *changes = json_incref(t->index_checks.changes);

    checks_advance(t, id + 1);
    drops_finish(&t->index_checks, changes, &t->spec);
    json_decref(changes);
    if (t->spec.index_count < count) {
        t->alter_count++;
        t->altered_at = w->now;
    }
}

/* {"op":"index.pass","table":id,"index":id}: all items fit the indexes up to this one. */
int index_pass(struct meta_work *w, const json_t *cmd)
{
    uint64_t id;
    struct meta_table *t = table_of(w, cmd, &id);

    if (t == NULL || t->index_checks.scan.id != 0) {
        return KVS_ECONFLICT;
    }
    t = state_own(w->s, t);
    if (needs_scan(t, id)) {
        t->index_checks.scan = (struct index_scan){.id = w->s->version + 1,
                                                   .from = t->index_checks.unchecked_from,
                                                   .through = (uint32_t)id};
    } else {
        checks_pass(w, t, id);
    }
    t->changed = w->s->version + 1;
    return 0;
}

/* Removes the index or the check with this id, and undoes its change. */
static void checks_refuse(struct meta_work *w, struct meta_table *t, uint64_t id,
                          const char *reason)
{
    const struct meta_index *ix = index_by_id(&t->spec, id);
    char name[KVS_TABLE_NAME_SIZE_MAX + 1] = CHECK_NAME;
    const json_t *change;
    size_t i;

    if (ix != NULL) {
        memcpy(name, ix->name, sizeof name);
        index_remove(&t->spec, (uint32_t)(ix - t->spec.indexes));
    } else {
        check_remove(t);
    }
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
}

/* {"op":"index.refuse","table":id,"index":id,"reason":".."} */
int index_refuse(struct meta_work *w, const json_t *cmd)
{
    const char *reason = command_text(cmd, "reason", INDEX_REASON_SIZE - 1);
    uint64_t id;
    struct meta_table *t = table_of(w, cmd, &id);

    if (t == NULL || reason == NULL ||
        (index_by_id(&t->spec, id) == NULL && id != t->index_checks.check_id)) {
        return KVS_ECONFLICT;
    }
    t = state_own(w->s, t);
    checks_refuse(w, t, id, reason);
    t->changed = w->s->version + 1;
    return 0;
}

/* Refuses the unchecked indexes that have duplicates, and returns the duplicates of the others. */
static json_t *pairs_judge(struct meta_work *w, struct meta_table *t, const json_t *pairs)
{
    json_t *kept = json_array(), *pair;
    size_t i;

    json_array_foreach(pairs, i, pair)
    {
        const struct meta_index *ix = index_by_id(&t->spec, number_at(pair, "index"));
        const char *reason = command_text(pair, "reason", INDEX_REASON_SIZE - 1);

        if (ix == NULL || reason == NULL) {
            continue;
        }
        if (is_unchecked(&t->index_checks, ix)) {
            checks_refuse(w, t, ix->id, reason);
        } else if (json_array_size(kept) < DUPLICATES_MAX) {
            (void)json_array_append_new(
                kept, json_pack("{s:s, s:s}", "index", ix->name, "reason", reason));
        }
    }
    return kept;
}

/* {"op":"index.scanned","table":id,"scan":id,"duplicates":[{"index":id,"reason":".."}..]} */
int index_scanned(struct meta_work *w, const json_t *cmd)
{
    struct meta_table *t = state_table_by_id(w->s, number_at(cmd, "table"));
    struct index_scan scan;
    json_t *duplicates;

    if (t == NULL || w->s->split.table == t->id || t->index_checks.scan.id == 0 ||
        t->index_checks.scan.id != number_at(cmd, "scan")) {
        return KVS_ECONFLICT;
    }
    t = state_own(w->s, t);
    scan = t->index_checks.scan;
    t->index_checks.scan = (struct index_scan){0};
    duplicates = pairs_judge(w, t, json_object_get(cmd, "duplicates"));
    if (scan.from == 1) {
        duplicates_set(&t->index_checks, duplicates);
    } else {
        json_decref(duplicates);
    }
    if (t->index_checks.unchecked_from != 0 && t->index_checks.unchecked_from <= scan.through) {
        checks_pass(w, t, scan.through);
    }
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
    if (c->check_id != 0) {
        rc |= json_object_set_new(take_o, "check_id", json_integer(c->check_id));
    }
    if (c->scan.id != 0) {
        rc |= json_object_set_new(take_o, "scan",
                                  json_pack("{s:I, s:I, s:I}", "id", (json_int_t)c->scan.id, "from",
                                            (json_int_t)c->scan.from, "through",
                                            (json_int_t)c->scan.through));
    }
    if (c->duplicates != NULL) {
        rc |= json_object_set_new(take_o, "duplicates", json_deep_copy(c->duplicates));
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
    uint64_t check_id = spec->check[0] == '\0' ? 0 : number_at(saved, "check_id");
    uint64_t highest = check_id;
    size_t k;

    for (uint32_t i = 0; i < spec->index_count; i++) {
        uint64_t id = number_at(json_array_get(json_object_get(saved, "indexes"), i), "id");

        spec->indexes[i].id = (uint32_t)id;
        if (id == 0 || id == check_id || index_by_id(spec, id) != &spec->indexes[i]) {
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
    ret->check_id = (uint32_t)check_id;
    ret->unchecked_from = first_open(ret, spec, number_at(saved, "unchecked_from"));
    changes_set(ret, spec, json_deep_copy(changes));
    return 0;
}

static int rules_load(const json_t *o, struct meta_index_checks *c)
{
    const json_t *scan = json_object_get(o, "scan");
    uint64_t check_id = 0, from = 0, through = 0;

    if (command_u64(o, "check_id", UINT32_MAX, &check_id) != 0 ||
        command_u64(scan, "id", INT64_MAX, &c->scan.id) != 0 ||
        command_u64(scan, "from", UINT32_MAX, &from) != 0 ||
        command_u64(scan, "through", UINT32_MAX, &through) != 0) {
        return KVS_ECORRUPT;
    }
    c->check_id = (uint32_t)check_id;
    c->scan.from = (uint32_t)from;
    c->scan.through = (uint32_t)through;
    return 0;
}

int index_checks_load(const json_t *o, struct meta_table *t)
{
    const json_t *list = json_object_get(o, "refused_indexes");
    struct meta_index_checks *c = &t->index_checks;
    uint64_t from = 0;

    if (command_u64(o, "unchecked_from", UINT32_MAX, &from) != 0 ||
        json_array_size(list) > INDEX_REFUSALS_MAX || rules_load(o, c) != 0) {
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
    c->duplicates = json_incref(json_object_get(o, "duplicates"));
    return 0;
}

void index_checks_fini(struct meta_index_checks *c)
{
    json_decref(c->changes);
    json_decref(c->duplicates);
}
