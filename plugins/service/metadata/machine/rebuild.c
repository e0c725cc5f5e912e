/* SPDX-License-Identifier: MIT
 *
 * R25: replaces the state of a cluster that was founded after a loss with what a storage server has
 * kept; see machine.h, and storage/node/map_file.c for the form of the map.
 *
 * The plan is {"map":{..},"disks":{node id: hex}}, with the disks of the nodes that have offered
 * their data. It may be larger than an entry of the log, so it arrives in pieces. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "kvs/batch.h"
#include "machine.h"

#define INDEX_IDS_SKIPPED 4096u /* those of dropped indexes are unknown */

/* The nodes of the map, by their index in it. */
struct cast {
    uint16_t slots[META_NODE_MAX];
    uint8_t is_present[META_NODE_MAX];
    uint32_t count;
};

/* ---- until an operator decides --------------------------------------------------------------- */

int state_has_offered(const struct meta_state *s, const char *id)
{
    struct kvs_slice left = kvs_buf_slice(&s->offerers), line;

    while (state_line_next(&left, &line)) {
        if (kvs_slice_eq_str(line, id)) {
            return 1;
        }
    }
    return 0;
}

int state_misses_offerer(const struct meta_state *s)
{
    struct kvs_slice left = kvs_buf_slice(&s->offerers), line;
    char id[META_NODE_ID_SIZE];

    while (state_line_next(&left, &line)) {
        (void)snprintf(id, sizeof id, "%.*s", (int)line.len, line.ptr);
        if (state_node(s, id, NULL) == NULL) {
            return 1;
        }
    }
    return 0;
}

/* {"op":"rebuild.await","id"}: this server has offered its data. */
int rebuild_await(struct meta_work *w, const json_t *cmd)
{
    struct kvs_buf *ids = &w->s->offerers;
    const char *id = command_text(cmd, "id", META_NODE_ID_SIZE - 1);

    if (id == NULL || id[0] == '\0' || strchr(id, '\n') != NULL) {
        return KVS_EINVAL;
    }
    if (!state_is_blank(w->s) || w->s->has_declined || state_has_offered(w->s, id) ||
        ids->len > (size_t)META_NODE_MAX * META_NODE_ID_SIZE) {
        return COMMAND_NO_EFFECT;
    }
    kvs_buf_printf(ids, "%s\n", id);
    KVS_ASSERT(w->s->host, !ids->failed);
    return 0;
}

/* {"op":"rebuild.decline"} */
int rebuild_decline(struct meta_work *w, const json_t *cmd)
{
    (void)cmd;
    if (w->s->has_declined) {
        return COMMAND_NO_EFFECT;
    }
    w->s->has_declined = 1;
    w->s->offerers.len = 0;
    return 0;
}

/* ---- the rebuild ----------------------------------------------------------------------------- */

static int may_rebuild(const struct meta_work *w)
{
    return w->level >= KVS_LEVEL_AWAITS_REBUILD ? w->s->rebuilt == 0 : state_is_blank(w->s);
}

/* {"op":"rebuild.piece","offset":n,"text":".."}: the offset 0 begins a new plan. */
int rebuild_piece(struct meta_work *w, const json_t *cmd)
{
    struct kvs_buf *plan = &w->s->plan;
    const char *text = command_text(cmd, "text", SIZE_MAX);
    uint64_t offset = 0;

    if (text == NULL || command_u64(cmd, "offset", META_PLAN_MAX, &offset) != 0) {
        return KVS_EINVAL;
    }
    if (!may_rebuild(w) || (offset != 0 && offset != plan->len)) {
        return KVS_ECONFLICT;
    }
    plan->len = offset;
    kvs_buf_append_str(plan, text);
    KVS_ASSERT(w->s->host, !plan->failed);
    return 0;
}

/* The node is fenced until it registers. An incarnation of 0 says that its session is unknown. */
static int node_take(struct meta_state *s, const json_t *o, const json_t *disks, struct cast *cast)
{
    const char *id = command_text(o, "id", META_NODE_ID_SIZE - 1);
    const char *rack = command_text(o, "rack", META_NODE_ID_SIZE - 1);
    struct meta_node n = {.state = NODE_FENCED};
    uint32_t slot = s->node_count;

    if (id == NULL || rack == NULL || cast->count == META_NODE_MAX ||
        command_u64(o, "node_epoch", INT64_MAX - 1, &n.node_epoch) != 0 ||
        command_u64(o, "registered_at", INT64_MAX, &n.registered_at) != 0 ||
        endpoints_read(json_object_get(o, "endpoints"), n.endpoints, &n.endpoint_count) != 0 ||
        (state_node(s, id, &slot) == NULL && slot == META_NODE_MAX)) {
        return KVS_EINVAL;
    }
    memcpy(n.id, id, strlen(id) + 1);
    memcpy(n.rack, rack, strlen(rack) + 1);
    cast->is_present[cast->count] = command_hex(disks, id, &n.disk) == 0;
    if (slot == s->node_count) {
        state_must_grow(s, (void **)&s->nodes, s->node_count++, &s->node_cap, sizeof *s->nodes);
        s->nodes[slot] = n;
    } else if (cast->is_present[cast->count]) { /* else it has registered with an empty disk */
        s->nodes[slot] = n;
    }
    cast->slots[cast->count++] = (uint16_t)slot;
    return 0;
}

/* Nothing is known about the disk of an absent node, so it is not eligible. */
static int partition_take(const json_t *v, const struct cast *cast, struct meta_partition *p)
{
    uint16_t replicas[META_SLOT_MAX], eligible[META_SLOT_MAX];
    uint8_t replica_count, eligible_count;
    json_int_t epochs[3], unawaited_epoch = json_integer_value(json_array_get(v, 5));
    struct slots kept = {0};

    if (json_unpack((json_t *)(uintptr_t)v, "[III]", &epochs[0], &epochs[1], &epochs[2]) != 0 ||
        (uint64_t)(epochs[0] | epochs[1] | epochs[2] | unawaited_epoch) > UINT32_MAX ||
        load_slots(json_array_get(v, 3), cast->count, replicas, &replica_count) != 0 ||
        load_slots(json_array_get(v, 4), cast->count, eligible, &eligible_count) != 0 ||
        (json_array_size(v) > 6 &&
         load_slots(json_array_get(v, 6), cast->count, kept.at, &kept.count) != 0) ||
        replica_count == 0) {
        return KVS_EINVAL;
    }
    *p = (struct meta_partition){.leader = -1,
                                 .leader_epoch = (uint32_t)epochs[0],
                                 .partition_epoch = (uint32_t)epochs[1],
                                 .unclean_epoch = (uint32_t)epochs[2],
                                 .unawaited_epoch = (uint32_t)unawaited_epoch};
    for (uint8_t i = 0; i < replica_count; i++) {
        uint32_t slot = cast->slots[replicas[i]];
        enum standing was = cast->is_present[replicas[i]] ? STANDING_ELIGIBLE : STANDING_LAST_KNOWN;

        roster_add(p, slot,
                   state_slot_in(eligible, eligible_count, replicas[i]) ? was
                   : slots_have(&kept, replicas[i])                     ? STANDING_LATE
                                                                        : STANDING_BEHIND);
    }
    return 0;
}

/* Reads what table_view has written. */
static int definition_take(json_t *view, struct meta_table *t)
{
    /* clang-format off */
    static const char *const FACTS[] = {
        "id", "ttl_ms", "state", "created_at", "hash", "alter_count", "altered_at", "first_id",
        "roots", "split_at", "formers", "rename_count", "former_names", "leaving_epochs",
        "renewals", "copy_for", "filling", "unchecked_from", "unchecked_changes",
        "refused_indexes", "check_id", "scan", "duplicates"};
    /* clang-format on */
    const char *seed = command_text(json_object_get(view, "hash"), "seed", 20);
    uint64_t id = 0;
    json_t *settings;
    int rc;

    if (seed == NULL || kvs_u64_parse(kvs_slice_str(seed), &t->seed) != 0 ||
        command_u64(view, "id", INT32_MAX, &id) != 0 ||
        command_u64(view, "created_at", INT64_MAX, &t->created_at) != 0 ||
        command_u64(view, "alter_count", INT64_MAX, &t->alter_count) != 0 ||
        command_u64(view, "altered_at", INT64_MAX, &t->altered_at) != 0) {
        return KVS_EINVAL;
    }
    settings = json_copy(view);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(FACTS); i++) {
        (void)json_object_del(settings, FACTS[i]);
    }
    t->id = (uint32_t)id;
    rc = load_spec(settings, t);
    json_decref(settings);
    if (rc != 0 || lineage_load(view, t) != 0 || index_checks_load(view, t) != 0) {
        return KVS_EINVAL;
    }
    t->next_index_id = INDEX_IDS_SKIPPED;
    for (uint32_t i = 0; i < t->spec.index_count; i++) {
        uint32_t next = t->spec.indexes[i].id + INDEX_IDS_SKIPPED;

        t->next_index_id = next > t->next_index_id ? next : t->next_index_id;
    }
    return 0;
}

/* The tables come in the order of their names. */
static int table_take(struct meta_state *s, const json_t *o, const struct cast *cast,
                      uint64_t next_id)
{
    const json_t *partitions = json_object_get(o, "partitions");
    struct meta_table read = {0}, *t;
    int rc = definition_take(json_object_get(o, "table"), &read);

    if (rc != 0 || read.id == 0 || read.id >= next_id || state_table_by_id(s, read.id) != NULL ||
        json_array_size(partitions) != read.spec.partitions || s->table_count == META_TABLE_MAX ||
        (s->table_count > 0 && strcmp(s->tables[s->table_count - 1]->name, read.name) >= 0)) {
        index_checks_fini(&read.index_checks);
        return KVS_EINVAL;
    }
    t = state_must_alloc(s, sizeof *t);
    memcpy(t, &read, offsetof(struct meta_table, refs));
    atomic_init(&t->refs, 1);
    t->partitions = state_must_alloc(s, t->spec.partitions * sizeof *t->partitions);
    state_must_grow(s, (void **)&s->tables, s->table_count, &s->table_cap,
                    sizeof(struct meta_table *));
    s->tables[s->table_count++] = t;
    for (uint32_t i = 0; i < t->spec.partitions && rc == 0; i++) {
        rc = partition_take(json_array_get(partitions, i), cast, &t->partitions[i]);
    }
    return rc;
}

/* The map has the values that were in effect. Those that equal their default stay unset. */
static void settings_take(struct meta_state *s, const json_t *values)
{
    s->short_leases = 1;
    s->is_far = json_is_true(json_object_get(values, "far"));
    (void)leader_zone_read(json_object_get(values, LEADER_ZONE), s->leader_zone, NULL);
    for (int i = 0; i < SETTING_COUNT; i++) {
        uint64_t v;

        if (setting_read(&SETTINGS[i], json_object_get(values, SETTINGS[i].name), &v, NULL) == 0) {
            s->settings[i] = v == setting_default(s, (enum meta_setting)i) ? UINT64_MAX : v;
        }
    }
}

/* Their ids are those of other tables from now on. The storage servers set their items aside. */
static void interim_tables_remove(struct meta_state *s)
{
    s->interim_tables = s->next_table_id - 1;
    while (s->table_count > 0) {
        table_remove(s, s->table_count - 1);
    }
    if (s->interim_tables > 0) {
        memset(&s->split, 0, sizeof s->split);
        s->job_count = s->jobs_running = 0;
    }
}

/* A map without it is from 0.8.0 or earlier. Members of those releases keep the new origin. */
static void origin_take(struct meta_state *s, const json_t *map)
{
    uint64_t level = KVS_LEVEL_MAPPED_ORIGIN - 1;

    if (s->level >= KVS_LEVEL_MAPPED_ORIGIN &&
        command_u64(map, "first_level", s->level, &level) == 0) {
        s->origin = (uint32_t)level;
    }
}

static int plan_take(struct meta_work *w, const json_t *plan)
{
    struct meta_state *s = w->s;
    const json_t *map = json_object_get(plan, "map"), *v;
    const char *id = command_text(map, "cluster_id", sizeof s->cluster_id - 1);
    uint64_t version = 0, next_id = 1;
    struct cast cast = {0};
    size_t i;

    if (id == NULL || id[0] == '\0' ||
        command_u64(map, "version", UINT64_C(1) << 52, &version) != 0 ||
        command_u64(map, "next_table_id", INT32_MAX, &next_id) != 0 ||
        state_secret(json_string_value(json_object_get(map, "cluster_secret")), s->secret) != 0) {
        return KVS_EINVAL;
    }
    memcpy(s->interim_id, s->cluster_id, sizeof s->interim_id);
    memset(s->cluster_id, 0, sizeof s->cluster_id);
    memcpy(s->cluster_id, id, strlen(id));
    origin_take(s, map);
    settings_take(s, json_object_get(map, "settings"));
    prefixes_add(s, command_text(map, "redis_prefixes", SIZE_MAX));
    interim_tables_remove(s);
    json_array_foreach(json_object_get(map, "nodes"), i, v)
    {
        if (node_take(s, v, json_object_get(plan, "disks"), &cast) != 0) {
            return KVS_EINVAL;
        }
    }
    json_array_foreach(json_object_get(map, "tables"), i, v)
    {
        if (table_take(s, v, &cast, next_id) != 0) {
            return KVS_EINVAL;
        }
    }
    history_leap(w, version, (uint32_t)next_id);
    s->rebuilt = s->version + 1;
    return 0;
}

/* {"op":"rebuild.apply","sum":n}: `sum` is the CRC-32C of the plan, since pieces of two requests
 * may have been mixed. */
int rebuild_apply(struct meta_work *w, const json_t *cmd)
{
    struct meta_state *s = w->s, former;
    uint64_t sum = 0;
    json_t *plan;
    int rc = command_u64(cmd, "sum", UINT32_MAX, &sum);

    if (rc != 0 || !may_rebuild(w) || s->plan.len == 0 ||
        sum != kvs_crc32c(0, s->plan.ptr, s->plan.len)) {
        return KVS_ECONFLICT;
    }
    rc = state_copy(s, &former);
    KVS_ASSERT(s->host, rc == 0);
    plan = json_loadb(s->plan.ptr, s->plan.len, 0, NULL);
    rc = plan_take(w, plan);
    json_decref(plan);
    if (rc == 0) {
        s->plan.len = s->offerers.len = 0;
        state_fini(&former);
    } else {
        state_fini(s);
        *s = former;
    }
    return rc;
}
