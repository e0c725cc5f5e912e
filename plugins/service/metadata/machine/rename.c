/* SPDX-License-Identifier: MIT
 *
 * Gives a table another name, which a second table may give up in the same step, as may further
 * pairs of tables; see machine.h, and storage/renaming.md for the rules N1 to N7.
 *
 *             rename.begin            rename.commit
 *   serving ----------------> frozen ---------------> serving under the new names
 *           <----------------
 *             rename.abort
 *
 * One renaming runs at a time. The last two commands name it by its version, so one that comes late
 * has no effect on a later attempt. */
#include <sodium.h>
#include <stdlib.h>

#include "kvs/batch.h"
#include "machine.h"

const struct meta_table *state_table_of(const struct meta_state *s, uint64_t id)
{
    for (uint32_t k = 0; id != 0 && k < s->table_count; k++) {
        const struct meta_table *t = s->tables[k];
        int is_it = t->id == id || t->first_id == id;

        for (uint32_t i = 0; i < META_FORMER_MAX; i++) {
            is_it |= t->formers[i].id == id;
        }
        if (is_it) {
            return t;
        }
    }
    return NULL;
}

static uint32_t side_count(const struct meta_renaming *r)
{
    uint32_t count = 0;

    while (count < RENAMING_SIDES && r->sides[count].table != 0) {
        count++;
    }
    return count;
}

static int has_side(const struct meta_renaming *r, uint32_t id)
{
    for (uint32_t i = 0; i < RENAMING_SIDES && r->sides[i].table != 0; i++) {
        if (r->sides[i].table == id) {
            return 1;
        }
    }
    return 0;
}

int state_is_renaming(const struct meta_state *s, uint32_t id)
{
    return has_side(&s->renaming, id);
}

int32_t state_unsettled(const struct meta_table *t)
{
    for (uint32_t i = 0; t != NULL && i < t->spec.partitions; i++) {
        if (t->partitions[i].leader < 0 || state_count_in(&t->partitions[i], IN_ELR) > 0) {
            return (int32_t)i;
        }
    }
    return -1;
}

int state_sides_are_settled(const struct meta_state *s)
{
    for (uint32_t i = side_count(&s->renaming); i-- > 0;) {
        if (state_unsettled(state_table_by_id(s, s->renaming.sides[i].table)) >= 0) {
            return 0;
        }
    }
    return 1;
}

/* Reads [{"table":id,"name":".."}..], in which no table or name occurs twice. */
static int sides_read(const json_t *list, struct meta_renaming *ret)
{
    size_t count = json_array_size(list);

    for (size_t i = 0; i < count && count <= RENAMING_SIDES; i++) {
        const char *name = command_text(json_array_get(list, i), "name", KVS_TABLE_NAME_SIZE_MAX);
        uint64_t id = 0;

        if (command_u64(json_array_get(list, i), "table", UINT32_MAX, &id) != 0 || id == 0 ||
            name == NULL || !spec_name_valid(name)) {
            return KVS_EINVAL;
        }
        for (size_t k = 0; k < i; k++) {
            if (ret->sides[k].table == id || strcmp(ret->sides[k].name, name) == 0) {
                return KVS_EINVAL;
            }
        }
        ret->sides[i].table = (uint32_t)id;
        memcpy(ret->sides[i].name, name, strlen(name));
    }
    return ret->sides[0].table == 0 ? KVS_EINVAL : 0;
}

/* Whether the tables exist, and no third one has a name that they are to get. */
static int sides_check(const struct meta_state *s, const struct meta_renaming *r)
{
    for (uint32_t i = 0; i < RENAMING_SIDES && r->sides[i].table != 0; i++) {
        const struct meta_table *holder = state_table(s, r->sides[i].name);

        if (state_table_by_id(s, r->sides[i].table) == NULL) {
            return KVS_ENOTFOUND;
        }
        if (holder != NULL && holder->id != r->sides[i ^ 1].table) {
            return KVS_EEXIST;
        }
        if (s->split.table == r->sides[i].table) {
            return KVS_ECONFLICT;
        }
    }
    return 0;
}

/* N1: {"op":"rename.begin","sides":[{"table":id,"name":".."}..],"drops":true?} */
int rename_begin(struct meta_work *w, const json_t *cmd)
{
    struct meta_renaming wanted = {.version = w->s->version + 1,
                                   .drops = json_is_true(json_object_get(cmd, "drops"))};
    int rc = sides_read(json_object_get(cmd, "sides"), &wanted);

    if (side_count(&wanted) > 2 && (w->level < KVS_LEVEL_JOINT_RENAMES || wanted.drops)) {
        return KVS_EINVAL;
    }
    rc = rc != 0 ? rc : w->s->renaming.version != 0 ? KVS_ECONFLICT : sides_check(w->s, &wanted);
    if (rc == 0) {
        w->s->renaming = wanted;
    }
    return rc;
}

static int is_current(const struct meta_state *s, const json_t *cmd)
{
    uint64_t version = 0;

    return command_u64(cmd, "version", INT64_MAX, &version) == 0 && version != 0 &&
           version == s->renaming.version;
}

/* {"op":"rename.abort","version":n,"has_items":true?} */
int rename_abort(struct meta_work *w, const json_t *cmd)
{
    struct meta_table *t = state_table_by_id(w->s, w->s->renaming.sides[0].table);

    if (!is_current(w->s, cmd)) {
        return KVS_ESTATE;
    }
    if (t != NULL && state_is_copy(t) && json_is_true(json_object_get(cmd, "has_items"))) {
        state_own(w->s, t)->restore.stage = RESTORE_BLOCKED;
    }
    w->s->renaming = (struct meta_renaming){0};
    return 0;
}

static uint32_t name_bit(const char *name)
{
    return kvs_crc32c(0, name, strlen(name)) % (8 * USED_NAMES_SIZE);
}

void name_give_up(struct meta_work *w, const struct meta_table *t)
{
    uint32_t bit = name_bit(t->name);

    if (w->level >= KVS_LEVEL_OWN_VERSIONS && !state_is_copy(t)) {
        w->s->used_names[bit / 8] |= (uint8_t)(1u << bit % 8);
    }
}

/* N3: the table has just got its name, and a new epoch. If it has had that name before, clients may
 * hold its versions of that time, which no later holder of the name has repeated. Those stay. */
static void versions_renew(const struct meta_state *s, struct meta_table *t)
{
    struct renewal fresh = {.to = table_highest_epoch(t)};
    struct renewals *r = &t->renewals;
    uint32_t bit = name_bit(t->name);

    memmove(t->leaving_epochs + 1, t->leaving_epochs,
            sizeof t->leaving_epochs - sizeof *t->leaving_epochs);
    t->leaving_epochs[0] = fresh.to;
    if ((s->used_names[bit / 8] >> bit % 8 & 1) == 0) {
        return;
    }
    for (uint32_t i = FORMER_NAME_MAX; i-- > 0;) {
        if (strcmp(t->former_names[i].name, t->name) == 0) {
            fresh.from = t->leaving_epochs[i];
        }
    }
    if (r->count == RENEWAL_COUNT_MAX) { /* one that covers both of the oldest replaces them */
        r->all[1].from = r->all[0].from < r->all[1].from ? r->all[0].from : r->all[1].from;
        memmove(r->all, r->all + 1, --r->count * sizeof *r->all);
    }
    r->all[r->count++] = fresh;
}

static void name_set(const struct meta_work *w, struct meta_table *t, const char *name)
{
    struct former_name *names = t->former_names;

    memmove(names + 1, names, sizeof t->former_names - sizeof *names);
    memcpy(names[0].name, t->name, sizeof t->name);
    names[0].until_ms = w->now > names[1].until_ms ? w->now : names[1].until_ms;
    memcpy(t->name, name, sizeof t->name);
    t->rename_count++;
}

static int by_name(const void *a, const void *b)
{
    return strcmp((*(struct meta_table *const *)a)->name, (*(struct meta_table *const *)b)->name);
}

/* N2, N3: {"op":"rename.commit","version":n}. Every live node has frozen the tables. */
int rename_commit(struct meta_work *w, const json_t *cmd)
{
    struct meta_state *s = w->s;
    const struct meta_renaming r = s->renaming;
    uint32_t count = side_count(&r), epoch;
    struct meta_table *tables[RENAMING_SIDES];

    if (!is_current(s, cmd) || !state_sides_are_settled(s)) {
        return KVS_ESTATE;
    }
    s->renaming = (struct meta_renaming){0};
    if (sides_check(s, &r) != 0) {
        return 0;
    }
    for (uint32_t i = 0; i < count; i++) {
        tables[i] = state_own(s, state_table_by_id(s, r.sides[i].table));
        name_give_up(w, tables[i]);
        epoch = table_highest_epoch(tables[i]);
        s->dropped_epoch = epoch > s->dropped_epoch ? epoch : s->dropped_epoch;
    }
    for (uint32_t i = 0; i < count; i++) { /* while the list is still sorted */
        restore_named(w, tables[i], count > 1 && !r.drops);
    }
    /* Each gets an epoch of its own, so that their next versions differ. */
    epoch = s->dropped_epoch;
    for (uint32_t i = 0; i < count; i++) {
        name_set(w, tables[i], r.sides[i].name);
        table_epochs_raise(w, tables[i], epoch);
        KVS_DASSERT(s->host, "N3", table_leads_above(tables[i], epoch));
        if (w->level >= KVS_LEVEL_OWN_VERSIONS) {
            versions_renew(s, tables[i]);
        }
        tables[i]->changed = s->version + 1;
        epoch = table_highest_epoch(tables[i]);
    }
    qsort(s->tables, s->table_count, sizeof(struct meta_table *), by_name);
    if (r.drops) {
        table_remove_id(s, r.sides[1].table);
    }
    return 0;
}

/* ---- snapshots and maps ---------------------------------------------------------------------- */

json_t *renaming_json(const struct meta_state *s)
{
    const struct meta_renaming *r = &s->renaming;
    json_t *sides = r->version == 0 ? NULL : json_array();

    for (uint32_t i = 0; i < RENAMING_SIDES && r->sides[i].table != 0; i++) {
        if (json_array_append_new(sides,
                                  json_pack("{s:I, s:s}", "table", (json_int_t)r->sides[i].table,
                                            "name", r->sides[i].name)) != 0) {
            json_decref(sides);
            return NULL;
        }
    }
    return sides == NULL ? NULL
                         : json_pack("{s:I, s:o, s:o*}", "version", (json_int_t)r->version, "sides",
                                     sides, "drops", r->drops ? json_true() : NULL);
}

int renaming_load(struct meta_state *s, const json_t *o)
{
    s->renaming.drops = json_is_true(json_object_get(o, "drops"));
    return o == NULL || (command_u64(o, "version", s->version, &s->renaming.version) == 0 &&
                         s->renaming.version != 0 &&
                         sides_read(json_object_get(o, "sides"), &s->renaming) == 0)
               ? 0
               : KVS_ECORRUPT;
}

json_t *names_save(const struct meta_table *t, json_t *take_o)
{
    json_t *list = t->rename_count == 0 ? NULL : json_array();
    int rc = 0;

    for (uint32_t i = 0; i < FORMER_NAME_MAX && i < t->rename_count; i++) {
        rc |= json_array_append_new(list,
                                    json_pack("{s:s, s:I}", "name", t->former_names[i].name,
                                              "until", (json_int_t)t->former_names[i].until_ms));
    }
    if (t->rename_count > 0) {
        rc |= json_object_set_new(take_o, "former_names", list);
        rc |= json_object_set_new(take_o, "rename_count", json_integer(t->rename_count));
    }
    if (rc != 0) {
        json_decref(take_o);
    }
    return rc != 0 ? NULL : take_o;
}

int names_load(const json_t *o, struct meta_table *t)
{
    uint64_t count = 0;

    if (command_u64(o, "rename_count", UINT32_MAX, &count) != 0) {
        return KVS_ECORRUPT;
    }
    t->rename_count = (uint32_t)count;
    for (uint32_t i = 0; i < FORMER_NAME_MAX && i < count; i++) {
        const json_t *former = json_array_get(json_object_get(o, "former_names"), i);
        const char *name = command_text(former, "name", KVS_TABLE_NAME_SIZE_MAX);

        if (name == NULL || !spec_name_valid(name) ||
            command_u64(former, "until", INT64_MAX, &t->former_names[i].until_ms) != 0) {
            return KVS_ECORRUPT;
        }
        memcpy(t->former_names[i].name, name, strlen(name));
    }
    return 0;
}

json_t *renewals_save(const struct meta_table *t, json_t *take_o)
{
    json_t *epochs, *list;
    int rc = 0;

    if (t->leaving_epochs[0] == 0) {
        return take_o;
    }
    epochs = json_array();
    list = json_array();
    for (uint32_t i = 0; i < FORMER_NAME_MAX && t->leaving_epochs[i] != 0; i++) {
        rc |= json_array_append_new(epochs, json_integer(t->leaving_epochs[i]));
    }
    for (const struct renewal *r = t->renewals.all; r < t->renewals.all + t->renewals.count; r++) {
        rc |= json_array_append_new(
            list, json_pack("{s:I, s:I}", "from", (json_int_t)r->from, "to", (json_int_t)r->to));
    }
    rc |= json_object_set_new(take_o, "leaving_epochs", epochs);
    rc |= json_object_set_new(take_o, "renewals", list);
    if (rc != 0) {
        json_decref(take_o);
    }
    return rc != 0 ? NULL : take_o;
}

int renewals_load(const json_t *o, struct meta_table *t)
{
    const json_t *epochs = json_object_get(o, "leaving_epochs");
    const json_t *list = json_object_get(o, "renewals");

    for (uint32_t i = 0; i < FORMER_NAME_MAX; i++) {
        t->leaving_epochs[i] = (uint32_t)json_integer_value(json_array_get(epochs, i));
    }
    for (size_t i = 0; i < json_array_size(list); i++) {
        uint64_t from = 0, to = 0;

        if (i == RENEWAL_COUNT_MAX ||
            command_u64(json_array_get(list, i), "from", UINT32_MAX, &from) != 0 ||
            command_u64(json_array_get(list, i), "to", UINT32_MAX, &to) != 0) {
            return KVS_ECORRUPT;
        }
        t->renewals.all[t->renewals.count++] = (struct renewal){(uint32_t)from, (uint32_t)to};
    }
    return 0;
}

void used_names_save(const struct meta_state *s, json_t *root)
{
    char hex[2 * USED_NAMES_SIZE + 1];

    if (!sodium_is_zero(s->used_names, sizeof s->used_names)) {
        (void)sodium_bin2hex(hex, sizeof hex, s->used_names, sizeof s->used_names);
        (void)json_object_set_new(root, "used_names", json_string(hex));
    }
}

int used_names_load(struct meta_state *s, const json_t *root)
{
    const json_t *hex = json_object_get(root, "used_names");

    if (hex == NULL) {
        return 0;
    }
    if (json_string_length(hex) != 2 * sizeof s->used_names ||
        sodium_hex2bin(s->used_names, sizeof s->used_names, json_string_value(hex),
                       json_string_length(hex), NULL, NULL, NULL) != 0) {
        return KVS_ECORRUPT;
    }
    return 0;
}
