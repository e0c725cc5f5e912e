/* SPDX-License-Identifier: MIT
 *
 * FT.CREATE, FT.DROPINDEX and FT._LIST; see commands.h. The first two announce their change to all
 * partitions, so that these begin to build the index, or free it. Clients compare some of the
 * errors with those of Redis, so these have no code such as ERR. */
#include "commands.h"

#define REMINDED_SIZE_MAX (128u << 10)

/* `stored` is valid until the step ends. */
static int schema_make(struct step *s, struct kvs_slice *ret_stored)
{
    const struct kvs_host *host = s->search->host;
    struct kvs_command_call *c = s->call;
    struct schema schema;
    uint64_t id;

    host->random(host->ctx, &id, sizeof id);
    schema_store(&s->row, id, (struct arguments){c->argv + 2, c->argv + c->argc});
    if (!step_check(s, &s->row)) {
        return 0;
    }
    *ret_stored = kvs_buf_slice(&s->row);
    if (!schema_parse(s, *ret_stored, &schema)) {
        return 0;
    }
    for (uint32_t i = 0; schema.is_json && i < schema.field_count; i++) {
        if (field_path(s, &schema, &schema.fields[i]) == NULL) {
            return 0;
        }
    }
    return 1;
}

int create_run(struct step *s, struct catalog *catalog)
{
    struct kvs_command_definition added = {.name = s->call->argv[1]};

    if (added.name.len == 0 || added.name.len > KVS_COMMAND_DEFINITION_NAME_SIZE_MAX) {
        return refuse(s, "ERR the name of an index has 1 to %u bytes",
                      KVS_COMMAND_DEFINITION_NAME_SIZE_MAX);
    }
    if (catalog_find(s, catalog) != NULL) {
        return refuse(s, "Index already exists");
    }
    if (catalog->count == INDEX_COUNT_MAX) {
        return refuse(s, "ERR a database may have %u indexes", INDEX_COUNT_MAX);
    }
    if (!schema_make(s, &added.value)) {
        return 0;
    }
    if (!s->call->define(s->call, added.name, added.value)) {
        return step_fail(s);
    }
    catalog->all[catalog->count++] = added;
    return plan_write(s, catalog, (struct plan){.action = ACTION_ANNOUNCE, .stored = added.value});
}

int announce_scan(struct step *s, const struct plan *plan)
{
    struct schema schema;
    struct index *index;

    if (plan->stored.len == 0) {
        return 1;
    }
    if (!schema_parse(s, plan->stored, &schema)) {
        return 0;
    }
    index = state_index(s, &schema);
    return index == NULL || index->is_complete || build_continue(s, index, &schema); /* or upkeep */
}

int announce_finish(struct step *s, const struct plan *plan)
{
    (void)plan;
    kvs_resp_status(s->call, "OK");
    return 1;
}

/* With DD, the schema is deleted last, so that the command can be repeated after a failure. */
int drop_run(struct step *s, struct catalog *catalog)
{
    struct kvs_command_call *c = s->call;
    struct kvs_command_definition *found = catalog_find(s, catalog);
    struct plan plan = {.action = ACTION_ANNOUNCE};
    int has_option = c->argc == 3 && c->argv[2].len > 0; /* redis-py 5.0 sends an empty one */

    if (c->argc > 3 || (has_option && !kvs_command_arg_is(c, 2, "DD"))) {
        return refuse(s, "ERR the only option of FT.DROPINDEX is DD");
    }
    if (found == NULL) { /* Redis OM compares the whole message, so nothing may be added */
        return refuse(s, "Unknown Index name");
    }
    if (has_option) {
        plan = (struct plan){.action = ACTION_DELETE, .stored = found->value};
    } else if (!c->define(c, found->name, kvs_slice(NULL, 0))) {
        return step_fail(s);
    }
    *found = catalog->all[--catalog->count];
    return plan_write(s, catalog, plan);
}

/* It reads the keys, because a slice that writes must not make rows (Q3). */
int delete_scan(struct step *s, const struct plan *plan)
{
    struct schema schema;
    struct key_walk keys;

    if (!schema_parse(s, plan->stored, &schema) ||
        !keys_begin(s, &schema, s->call->cursor, &keys)) {
        return 0;
    }
    while (keys.key.name.ptr != NULL) {
        const struct kvs_slice words[] = {kvs_slice_str("DEL"), keys.key.name};
        const struct row *row;

        if (!row_read(s, &schema, &keys.key, NULL, &row)) {
            return 0;
        }
        if (row != NULL && !row->is_failed && !step_call(s, words, KVS_ARRAY_COUNT(words), NULL)) {
            return 0;
        }
        if (s->is_late) {
            kvs_buf_append(s->call->next, keys.key.position.ptr, keys.key.position.len);
            return 1;
        }
        if (!keys_next(s, &keys)) {
            return 0;
        }
    }
    return 1;
}

/* Meanwhile, somebody may have created another index with the same name. */
int delete_finish(struct step *s, const struct plan *plan)
{
    const struct kvs_command_definition *found;
    struct catalog catalog;

    if (!catalog_read(s, &catalog)) {
        return 0;
    }
    found = catalog_find(s, &catalog);
    if (found != NULL && kvs_slice_eq(found->value, plan->stored) &&
        !s->call->define(s->call, found->name, kvs_slice(NULL, 0))) {
        return step_fail(s);
    }
    return announce_finish(s, plan);
}

/* The plugin's reminder. If the schemas are too many for a plan, it has a random run of them. */
static int remind_run(struct step *s, const struct catalog *catalog)
{
    const struct kvs_host *host = s->search->host;
    uint32_t first;

    host->random(host->ctx, &first, sizeof first);
    first %= INDEX_COUNT_MAX;
    for (uint32_t i = 0; i < catalog->count && s->row.len < REMINDED_SIZE_MAX; i++) {
        kvs_buf_sized(&s->row, catalog->all[(first + i) % catalog->count].value);
    }
    return step_check(s, &s->row) &&
           plan_write(s, catalog,
                      (struct plan){.action = ACTION_REMIND, .schemas = kvs_buf_slice(&s->row)});
}

/* The upkeep builds the indexes that this begins. */
int remind_scan(struct step *s, const struct plan *plan)
{
    struct kvs_reader schemas = kvs_read_begin(plan->schemas);

    if (state_has_all(s)) {
        return 1;
    }
    while (schemas.rest.len > 0 && step_spend(s, WORK_PER_US)) {
        struct kvs_slice stored = kvs_read_sized(&schemas);
        struct schema schema;

        if (state_wants(s, schema_id(stored)) && schema_parse(s, stored, &schema)) {
            (void)state_index(s, &schema); /* without memory, a later reminder tries again */
        }
    }
    return !s->has_failed;
}

int list_run(struct step *s, struct catalog *catalog)
{
    if (s->call->argc == 2 && kvs_command_arg_is(s->call, 1, "_REMIND")) {
        return remind_run(s, catalog);
    }
    if (s->call->argc > 1) {
        return refuse(s, "ERR wrong number of arguments for 'ft._list' command");
    }
    kvs_resp_array(s->call, catalog->count);
    for (uint32_t i = 0; i < catalog->count; i++) {
        kvs_resp_string(s->call, catalog->all[i].name);
    }
    return 1;
}
