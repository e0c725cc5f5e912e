/* SPDX-License-Identifier: MIT
 *
 * Converts the cluster map from JSON to a struct map; see node.h.
 *
 * If "delta" is set, the JSON has only the tables that changed after version "since", and the ids
 * of all tables. If "sparse" is set, too, it has only their partitions that changed. The rest is
 * copied from the newest map of this server. While a table is split, every map has "split", with
 * the successor and its placements; while one is renamed, "renaming"; while transactions must
 * keep away from some, "bars". */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "kvs/hashing.h"
#include "kvs/procedure.h"
#include "node/session.h"

/* Defaults for settings that the map does not have. */
#define HEARTBEAT_MS          500u
#define LEASE_MS              2000u
#define LAG_MS                10000u
#define SESSION_MS            3000u
#define MOVE_BYTES_PER_SECOND (64u << 20)

static int by_name(const void *a, const void *b)
{
    return strcmp((*(struct table *const *)a)->name, (*(struct table *const *)b)->name);
}

static int by_id(const void *a, const void *b)
{
    uint32_t x = (*(const struct table *const *)a)->id, y = (*(const struct table *const *)b)->id;

    return x < y ? -1 : x > y;
}

/* ---- reading --------------------------------------------------------------------------------- */

static const char *text_at(const json_t *o, const char *name)
{
    const char *text = json_string_value(json_object_get(o, name));

    return text == NULL ? "" : text;
}

static uint64_t number_at(const json_t *o, const char *name)
{
    json_int_t v = json_integer_value(json_object_get(o, name));

    return v < 0 ? 0 : (uint64_t)v;
}

static uint64_t setting_at(const json_t *settings, const char *name, uint64_t fallback)
{
    return json_is_integer(json_object_get(settings, name)) ? number_at(settings, name) : fallback;
}

static void read_settings(struct map *m, const json_t *o)
{
    m->settings.timing.heartbeat_ms = setting_at(o, "heartbeat_interval", HEARTBEAT_MS);
    m->settings.timing.lease_ms = setting_at(o, "lease", LEASE_MS);
    m->settings.lag_ms = setting_at(o, "replica_lag_time_max", LAG_MS);
    m->settings.timing.session_ms = setting_at(o, "session_timeout", SESSION_MS);
    m->settings.late_ms = setting_at(o, "late_replica_wait", m->settings.timing.session_ms);
    m->settings.former_leases_ms = number_at(o, "former_leases");
    m->settings.former_leases_until_ms = number_at(o, "former_leases_until");
    m->settings.move_bytes_per_second =
        setting_at(o, "replica_move_bytes_per_second", MOVE_BYTES_PER_SECOND);
}

static int read_members(struct storage *s, struct secondary_def *d, const char *types)
{
    struct kvs_arena arena;
    int rc;

    kvs_arena_init(&arena, s->host, NULL, 0);
    rc = index_paths_parse(&arena, d->path, types, &d->members, NULL);
    kvs_arena_fini(&arena);
    if (d->members.count > 1) {
        d->type = SECONDARY_COMPOUND;
    }
    return rc;
}

static enum uniqueness uniqueness_of(const json_t *index)
{
    if (strcmp(text_at(index, "unique"), "table") == 0) {
        return UNIQUE_IN_TABLE;
    }
    return *text_at(index, "unique") == '\0' ? UNIQUE_NOT : UNIQUE_IN_PARTITION_KEY;
}

/* U18: writes keep a new unique index once it is built everywhere, which its scan shows. */
static void read_uniqueness(const struct table *t, const json_t *index, const json_t *scan,
                            struct secondary_def *d)
{
    d->unique = t->limits.is_copy ? UNIQUE_NOT : uniqueness_of(index);
    d->awaits_scan = d->unique != UNIQUE_NOT && d->is_unchecked && d->path[0] != '\0';
    if (d->awaits_scan && d->id > number_at(scan, "through")) {
        d->unique = UNIQUE_NOT;
    }
}

/* Either text may be NULL. */
static int checks_copy(struct storage *s, struct table *t, const char *text, const char *former)
{
    t->check = text == NULL ? NULL : map_text_copy(s, text);
    t->former_check = former == NULL ? NULL : map_text_copy(s, former);
    if ((text != NULL && t->check == NULL) || (former != NULL && t->former_check == NULL)) {
        return KVS_ENOMEM;
    }
    return 0;
}

static int read_constraints(struct storage *s, struct table *t, const json_t *o)
{
    const json_t *change, *former = NULL;
    size_t i;

    if (t->limits.is_copy) {
        return 0;
    }
    t->limits.keeps_previous = json_is_true(json_object_get(o, "keep_previous"));
    t->check_id = (uint32_t)number_at(o, "check_id");
    t->scan_id = number_at(json_object_get(o, "scan"), "id");
    t->scan_from = (uint32_t)number_at(json_object_get(o, "scan"), "from");
    json_array_foreach(json_object_get(o, "unchecked_changes"), i, change)
    {
        if (!json_is_string(former)) {
            former = json_object_get(json_object_get(change, "settings"), "check");
        }
    }
    return checks_copy(s, t, json_string_value(json_object_get(o, "check")),
                       json_string_value(former));
}

static int read_secondaries(struct storage *s, struct table *t, const json_t *table)
{
    const json_t *list = json_object_get(table, "indexes");
    int rc = 0;

    t->secondary_count = (uint32_t)json_array_size(list);
    t->secondaries =
        kvs_calloc(s->host, &storage_service, (t->secondary_count + 1) * sizeof *t->secondaries);
    if (t->secondaries == NULL) {
        return KVS_ENOMEM;
    }
    for (uint32_t i = 0; i < t->secondary_count && rc == 0; i++) {
        const json_t *o = json_array_get(list, i);
        struct secondary_def *d = &t->secondaries[i];

        d->id = (uint32_t)number_at(o, "id");
        d->type = strcmp(text_at(o, "type"), "number") == 0 ? SECONDARY_NUMBER : SECONDARY_STRING;
        (void)snprintf(d->name, sizeof d->name, "%s", text_at(o, "name"));
        (void)snprintf(d->path, sizeof d->path, "%s", text_at(o, "path"));
        d->is_unchecked = t->unchecked_from != 0 && d->id >= t->unchecked_from;
        read_uniqueness(t, o, json_object_get(table, "scan"), d);
        rc = index_path_has_members(d->path) ? read_members(s, d, text_at(o, "type")) : 0;
    }
    return rc;
}

static int index_ordered(struct storage *s, const char *name)
{
    const void *ops = NULL;

    return s->host->find(s->host->ctx, KVS_KIND_INDEX, name, &ops, NULL, NULL) == 0 &&
           ((const struct kvs_index_ops *)ops)->seek != NULL;
}

static void read_formers(struct table *t, const json_t *list)
{
    struct former later = {t->id, t->partition_count};

    while (t->former_count < TABLE_FORMER_MAX) {
        const json_t *o = json_array_get(list, t->former_count);
        struct former f = {(uint32_t)number_at(o, "id"), (uint32_t)number_at(o, "partitions")};

        if (f.id >= later.id || f.partition_count == 0 ||
            f.partition_count > later.partition_count) {
            return;
        }
        later = t->formers[t->former_count++] = f;
    }
}

static void read_renewals(struct renewals *r, const json_t *list)
{
    for (; r->count < RENEWAL_COUNT_MAX && r->count < json_array_size(list); r->count++) {
        const json_t *o = json_array_get(list, r->count);

        r->all[r->count] =
            (struct renewal){(uint32_t)number_at(o, "from"), (uint32_t)number_at(o, "to")};
    }
}

static void read_names(struct table *t, const json_t *o)
{
    (void)snprintf(t->name, sizeof t->name, "%s", text_at(o, "name"));
    t->limits.rename_count = (uint32_t)number_at(o, "rename_count");
    t->naming = (uint64_t)t->first_id << 32 | t->limits.rename_count;
    for (uint32_t i = 0; i < FORMER_NAME_MAX; i++) {
        const json_t *former = json_array_get(json_object_get(o, "former_names"), i);
        struct former_name *to = &t->former_names[i];

        /* To clients, a restored table that has replaced none was never renamed. */
        (void)snprintf(to->name, sizeof to->name, "%s",
                       json_is_true(json_object_get(former, "hidden")) ? ""
                                                                       : text_at(former, "name"));
        to->until_ms = number_at(former, "until");
    }
}

/* B2. A backup may have more than the limits allow: they can be lowered, and a cache may spread its
 * items differently. */
static void read_copy(struct table *t, const char *copy_for)
{
    (void)snprintf(t->copy_for, sizeof t->copy_for, "%s", copy_for);
    if (*copy_for != '\0') {
        t->limits.is_copy = 1;
        t->limits.max_value_bytes = KVS_VALUE_SIZE_MAX;
        t->limits.max_items = t->limits.max_bytes = 0;
        t->limits.evicts = t->limits.syncs_later = 0;
        t->unchecked_from = 0; /* J15: the check waits until all items are there */
    }
}

static struct table *read_table(struct storage *s, const json_t *o)
{
    struct table *t = kvs_calloc(s->host, &storage_service, sizeof *t);
    const char *acks = text_at(o, "acks");

    if (t == NULL) {
        return NULL;
    }
    t->id = (uint32_t)number_at(o, "id");
    t->partition_count = (uint32_t)number_at(o, "partitions");
    t->seed = strtoull(text_at(json_object_get(o, "hash"), "seed"), NULL, 0);
    t->first_id = (uint32_t)setting_at(o, "first_id", t->id);
    t->root_count = (uint32_t)setting_at(o, "roots", t->partition_count);
    t->recounted_ms = t->split_at_ms = t->limits.inherited_before_ms = number_at(o, "split_at");
    read_formers(t, json_object_get(o, "formers"));
    t->unchecked_from = (uint32_t)number_at(o, "unchecked_from");
    t->limits.seed = t->seed;
    t->ttl_ms = number_at(o, "ttl_ms");
    t->created_at_ms = number_at(o, "created_at");
    t->acks = strcmp(acks, "none") == 0 ? 0 : strcmp(acks, "leader") == 0 ? 1 : 2;
    t->min_isr = (uint32_t)number_at(o, "min_in_sync_replicas");
    t->limits.max_value_bytes = number_at(o, "max_value_bytes");
    t->limits.max_items = number_at(o, "max_items");
    t->limits.max_bytes = number_at(o, "max_bytes");
    t->limits.split_above = number_at(o, "split_above_bytes");
    t->limits.syncs_later = strcmp(text_at(o, "durability"), "interval") == 0;
    t->limits.txn_flags = strcmp(text_at(o, "packing"), "none") == 0 ? KVS_TXN_UNPACKED : 0;
    t->limits.txn_flags |= strcmp(text_at(o, "packing"), "leaves") == 0 ? KVS_TXN_LEAVES : 0;
    t->limits.txn_flags |= strcmp(text_at(o, "slots"), "warn") == 0 ? KVS_TXN_SLOTS_WARN : 0;
    if (strcmp(text_at(o, "slots"), "on") == 0) {
        t->limits.txn_flags |= KVS_TXN_SLOTS;
        t->limits.slot_ranges = t->partition_count;
    }
    t->limits.has_plain_calls = t->partition_count == 1 || t->limits.slot_ranges > 0;
    t->limits.evicts = strcmp(text_at(o, "when_full"), "evict") == 0;
    read_names(t, o);
    read_renewals(&t->limits.renewals, json_object_get(o, "renewals"));
    t->is_filling = json_is_true(json_object_get(o, "filling"));
    t->is_alone = json_is_true(json_object_get(o, "alone"));
    read_copy(t, text_at(o, "copy_for"));
    (void)snprintf(t->index, sizeof t->index, "%s", text_at(o, "index"));
    (void)snprintf(t->compression, sizeof t->compression, "%s", text_at(o, "compression"));
    t->ordered = (uint32_t)index_ordered(s, t->index);
    t->refusal = newer_table(s, t, o);
    /* Limits apply to the whole table. Each partition gets an equal share, rounded up. */
    if (t->partition_count > 0) {
        t->limits.max_items = (t->limits.max_items + t->partition_count - 1) / t->partition_count;
        t->limits.max_bytes = (t->limits.max_bytes + t->partition_count - 1) / t->partition_count;
        t->placements =
            kvs_calloc(s->host, &storage_service, t->partition_count * sizeof *t->placements);
        t->parts =
            kvs_calloc(s->host, &storage_service, t->partition_count * sizeof(struct part *));
    }
    t->definition = map_text_of(s, o, 0);
    if (t->root_count == 0 || t->partition_count % t->root_count != 0 || t->placements == NULL ||
        t->parts == NULL || t->definition == NULL || read_secondaries(s, t, o) != 0 ||
        read_constraints(s, t, o) != 0) {
        table_free(s, t);
        return NULL;
    }
    return t;
}

/* Whether a server can be called at `url` instead of `rest`, for example grpcs://host:2 instead of
 * https://host:1. `url` must have the same host and be as secure. */
static int is_beside(const char *url, const char *rest)
{
    const char *port = strrchr(url, ':');
    size_t len = (size_t)(port - url);

    return rest[0] == '\0' ||
           (len > 4 && strncmp(url + 4, rest + 4, len - 4) == 0 && strchr(":/", rest[len]) != NULL);
}

/* Finds the first URL with this scheme; if `beside` is given, the first one that can be used
 * instead of it. */
static void read_endpoint(char to[128], const json_t *urls, const char *scheme, const char *beside)
{
    for (size_t i = 0; i < json_array_size(urls) && to[0] == '\0'; i++) {
        const char *url = json_string_value(json_array_get(urls, i));

        if (url != NULL && strncmp(url, scheme, strlen(scheme)) == 0 &&
            (beside == NULL || is_beside(url, beside))) {
            (void)snprintf(to, 128, "%s", url);
        }
    }
}

/* Reads the addresses of a server. If it has none for the transport that this server uses, it is
 * called over HTTP. */
static void read_endpoints(const struct storage *s, struct map_node *n, const json_t *urls)
{
    int chosen = s->conf->replication_transport[0] != '\0';

    read_endpoint(n->rest, urls, "http", NULL);
    read_endpoint(n->redis, urls, "redis", NULL);
    read_endpoint(n->peer, urls, s->peer_scheme, chosen ? NULL : n->rest);
    if (n->peer[0] == '\0') {
        memcpy(n->peer, n->rest, sizeof n->peer);
    }
}

static void zones_number(struct map *m, const char *own)
{
    const char *names[OTHER_ZONE_MAX];
    uint32_t count = 0;

    for (struct map_node *n = m->nodes; own[0] != '\0' && n < m->nodes + m->node_count; n++) {
        uint32_t k = 0;

        if (n->zone[0] == '\0' || strcmp(n->zone, own) == 0) {
            continue;
        }
        while (k < count && strcmp(names[k], n->zone) != 0) {
            k++;
        }
        if (k == count && count < OTHER_ZONE_MAX) {
            names[count++] = n->zone;
        }
        n->other_zone = k < count ? k + 1 : 0;
    }
}

static int read_nodes(struct storage *s, struct map *m, const json_t *list)
{
    size_t n = json_array_size(list);

    m->nodes = kvs_calloc(s->host, &storage_service, (n + 1) * sizeof *m->nodes);
    if (m->nodes == NULL) {
        return KVS_ENOMEM;
    }
    m->node_count = (uint32_t)n;
    for (size_t i = 0; i < n; i++) {
        const json_t *o = json_array_get(list, i), *sidelined = json_object_get(o, "sidelined");
        struct map_node *node = &m->nodes[i];

        (void)snprintf(node->id, sizeof node->id, "%s", text_at(o, "id"));
        (void)snprintf(node->zone, sizeof node->zone, "%s", text_at(o, "rack"));
        node->node_epoch = number_at(o, "node_epoch");
        node->active = strcmp(text_at(o, "state"), "fenced") != 0;
        node->draining = strcmp(text_at(o, "state"), "draining") == 0;
        node->is_left_out = json_is_true(json_object_get(sidelined, "slow_disk")) ||
                            json_is_true(json_object_get(sidelined, "disk_full")) ||
                            json_is_true(json_object_get(sidelined, "slow_replica")) ||
                            json_is_true(json_object_get(sidelined, "flapping"));
        m->left_out_count += node->is_left_out;
        read_endpoints(s, node, json_object_get(o, "endpoints"));
    }
    m->me = map_node_index(m, s->host->node_id);
    zones_number(m, s->host->rack);
    return 0;
}

static uint8_t read_ids(const struct map *m, const json_t *list, int16_t ids[STORAGE_REPLICA_MAX])
{
    uint8_t n = 0;

    for (size_t i = 0; i < json_array_size(list) && n < STORAGE_REPLICA_MAX; i++) {
        const char *id = json_string_value(json_array_get(list, i));
        int at = id == NULL ? -1 : map_node_index(m, id);

        if (at >= 0) {
            ids[n++] = (int16_t)at;
        }
    }
    return n;
}

static uint8_t names_me(const struct map *m, const json_t *list)
{
    int16_t ids[STORAGE_REPLICA_MAX];
    uint8_t count = read_ids(m, list, ids);

    while (count > 0 && ids[count - 1] != m->me) {
        count--;
    }
    return count > 0;
}

static void read_kept(const struct map *m, const json_t *o, struct placement *p)
{
    int16_t keeping[STORAGE_REPLICA_MAX];
    uint8_t count = read_ids(m, json_object_get(o, "diverged"), keeping);

    p->kept_count = read_ids(m, json_object_get(o, "late"), p->kept);
    while (count-- > 0 && p->kept_count < STORAGE_REPLICA_MAX) {
        p->kept[p->kept_count++] = keeping[count];
        p->is_keeping |= keeping[count] == m->me;
    }
}

static void read_placements(struct map *m, const json_t *list)
{
    struct table *t = NULL; /* the table of the previous partition: the list is sorted by table */

    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *o = json_array_get(list, i);
        uint64_t id = number_at(o, "table");
        uint64_t number = number_at(o, "partition");
        struct placement *p;

        t = t != NULL && t->id == id ? t : map_table_by_id(m, (uint32_t)id);
        if (t == NULL || number >= t->partition_count) {
            continue;
        }
        p = &t->placements[number];
        *p = (struct placement){0};
        p->leader = (int16_t)map_node_index(m, text_at(o, "leader"));
        p->leader_epoch = (uint32_t)number_at(o, "leader_epoch");
        p->partition_epoch = (uint32_t)number_at(o, "partition_epoch");
        p->replica_count = read_ids(m, json_object_get(o, "replicas"), p->replicas);
        p->isr_count = read_ids(m, json_object_get(o, "isr"), p->isr);
        p->elr_count = read_ids(m, json_object_get(o, "elr"), p->elr);
        p->last_known_count = read_ids(m, json_object_get(o, "last_known_elr"), p->last_known);
        p->probation_epoch = (uint32_t)number_at(o, "probation_epoch");
        p->unawaited_epoch = (uint32_t)number_at(o, "unawaited_epoch");
        /* Earlier feature levels have not recorded when an unclean election was. */
        p->unclean_epoch = (uint32_t)setting_at(
            o, "unclean_epoch", number_at(o, "unclean_elections") == 0 ? 0 : p->leader_epoch);
        p->left_out_epoch =
            names_me(m, json_object_get(o, "left_out")) ? (uint32_t)number_at(o, "swap_epoch") : 0;
        read_kept(m, o, p);
        p->adding = names_me(m, json_object_get(o, "adding"));
        p->moving = json_array_size(json_object_get(o, "adding")) +
                        json_array_size(json_object_get(o, "removing")) >
                    0;
    }
}

static void read_secret(struct storage *s, const char *hex)
{
    for (size_t i = 0; i < sizeof s->secret && hex[2 * i] != '\0' && hex[2 * i + 1] != '\0'; i++) {
        char byte[3] = {hex[2 * i], hex[2 * i + 1], '\0'};

        s->secret[i] = (uint8_t)strtoul(byte, NULL, 16);
    }
}

/* Reads the API tokens of the cluster. A delta without them means that they have not changed. */
static void read_tokens(struct storage *s, const json_t *root)
{
    if (json_object_get(root, "tokens") != NULL || !json_is_true(json_object_get(root, "delta"))) {
        tokens_take(s, root);
    }
}

/* ---- tables that did not change -------------------------------------------------------------- */

static void places_translate(int16_t *places, uint8_t *count, const int16_t *translation)
{
    uint8_t n = 0;

    for (uint8_t i = 0; i < *count; i++) {
        if (translation[places[i]] >= 0) {
            places[n++] = translation[places[i]];
        }
    }
    *count = n;
}

static void placements_copy(struct table *t, const struct table *old, const int16_t *translation)
{
    memcpy(t->placements, old->placements, t->partition_count * sizeof *t->placements);
    for (size_t i = 0; i < t->partition_count; i++) {
        struct placement *p = &t->placements[i];

        p->leader = p->leader < 0 ? p->leader : translation[p->leader];
        places_translate(p->replicas, &p->replica_count, translation);
        places_translate(p->isr, &p->isr_count, translation);
        places_translate(p->elr, &p->elr_count, translation);
        places_translate(p->last_known, &p->last_known_count, translation);
        places_translate(p->kept, &p->kept_count, translation);
    }
}

static struct table *table_copy(struct storage *s, const struct table *old,
                                const int16_t *translation)
{
    struct table *t = kvs_calloc(s->host, &storage_service, sizeof *t);
    size_t n = old->partition_count;

    if (t == NULL) {
        return NULL;
    }
    *t = *old;
    t->successor_count = t->freeze = t->limits.is_frozen = 0; /* see split_read */
    t->namesake_ms = 0;
    t->restored_from = t->replaced_from = t->is_closed = 0; /* see bars_read */
    t->recounted_ms = t->split_at_ms;
    t->secondaries =
        kvs_calloc(s->host, &storage_service, (t->secondary_count + 1) * sizeof *t->secondaries);
    t->placements = kvs_calloc(s->host, &storage_service, n * sizeof *t->placements);
    t->parts = kvs_calloc(s->host, &storage_service, n * sizeof(struct part *));
    t->definition = map_text_copy(s, old->definition);
    if (checks_copy(s, t, old->check, old->former_check) != 0 || t->secondaries == NULL ||
        t->placements == NULL || t->parts == NULL || t->definition == NULL) {
        table_free(s, t);
        return NULL;
    }
    memcpy(t->secondaries, old->secondaries, t->secondary_count * sizeof *t->secondaries);
    placements_copy(t, old, translation);
    return t;
}

/* Appends the unchanged tables, copied from the newest map. The `at` tables that have changed get
 * their former placements, which read_placements overwrites as far as they have changed, too. */
static int copy_tables(struct storage *s, struct map *m, const json_t *ids, uint32_t at)
{
    const struct map *base = s->newest;
    uint32_t brought = at;
    int16_t *translation =
        kvs_alloc(s->host, &storage_service, (base->node_count + 1) * sizeof *translation);
    int rc = translation == NULL ? KVS_ENOMEM : 0;

    for (uint32_t i = 0; rc == 0 && i < base->node_count; i++) {
        translation[i] = (int16_t)map_node_index(m, base->nodes[i].id);
    }
    for (size_t i = 0; rc == 0 && i < json_array_size(ids); i++) {
        uint32_t id = (uint32_t)json_integer_value(json_array_get(ids, i)), k = 0;
        const struct table *old = map_table_by_id(base, id);

        while (k < brought && m->tables[k]->id != id) {
            k++;
        }
        if (k < brought) {
            if (old != NULL && old->partition_count == m->tables[k]->partition_count) {
                placements_copy(m->tables[k], old, translation);
            }
            continue;
        }
        m->tables[at] =
            old == NULL || at == m->table_count ? NULL : table_copy(s, old, translation);
        rc = m->tables[at++] == NULL ? KVS_EPEER : 0;
    }
    kvs_free(s->host, &storage_service, translation, (base->node_count + 1) * sizeof *translation);
    return rc != 0 || at != m->table_count ? KVS_EPEER : 0;
}

/* ---- the whole map --------------------------------------------------------------------------- */

/* Its name ends with a character that no other name has. It is for logs and metrics. */
static struct table *successor_read(struct storage *s, const json_t *o)
{
    struct table *t = read_table(s, o);

    if (t != NULL) {
        (void)snprintf(t->name, sizeof t->name, "%.*s+", (int)sizeof t->name - 2,
                       text_at(o, "name"));
        t->limits.syncs_later = 0; /* S5: the swap deletes the only other copy */
        t->limits.inherited_before_ms = UINT64_MAX;
    }
    return t;
}

static int read_tables(struct storage *s, struct map *m, const json_t *root)
{
    const json_t *list = json_object_get(root, "tables"), *ids = json_object_get(root, "table_ids");
    size_t brought = json_array_size(list);
    const json_t *successor = json_object_get(json_object_get(root, "split"), "successor");
    uint32_t hidden = successor != NULL;
    int delta = json_is_true(json_object_get(root, "delta"));

    m->table_count = (uint32_t)(delta ? json_array_size(ids) : brought) + hidden;
    m->tables =
        kvs_calloc(s->host, &storage_service, (m->table_count + 1) * sizeof(struct table *));
    m->by_id = kvs_calloc(s->host, &storage_service, (m->table_count + 1) * sizeof(struct table *));
    if (m->tables == NULL || m->by_id == NULL || brought + hidden > m->table_count ||
        (delta && (s->newest == NULL || number_at(root, "since") > s->newest->version))) {
        return KVS_EPEER;
    }
    for (uint32_t i = 0; i < brought; i++) {
        m->tables[i] = read_table(s, json_array_get(list, i));
        if (m->tables[i] == NULL) {
            return KVS_ENOMEM;
        }
    }
    if (hidden) {
        m->successor = m->tables[brought] = successor_read(s, successor);
        if (m->successor == NULL) {
            return KVS_ENOMEM;
        }
    }
    return delta ? copy_tables(s, m, ids, (uint32_t)brought + hidden) : 0;
}

/* Tells a table that it is being split, and places its successor. */
static int split_read(struct map *m, const json_t *split)
{
    struct table *t = map_table_by_id(m, (uint32_t)number_at(split, "table"));

    if (m->successor == NULL) {
        return 0;
    }
    if (t == NULL || t == m->successor || m->successor->partition_count % t->partition_count != 0 ||
        m->successor->partition_count / t->partition_count > SPLIT_FACTOR_MAX) {
        return KVS_EPEER;
    }
    m->successor->parent_id = t->id;
    t->successor_count = m->successor->partition_count;
    t->freeze = (uint32_t)number_at(split, "freeze");
    m->has_frozen = t->limits.is_frozen = t->freeze != 0;
    read_placements(m, json_object_get(split, "partitions"));
    return 0;
}

static void namesake_note(struct table *t, const struct table *former, uint64_t until_ms)
{
    t->namesake_ms = timing_at_least(t->namesake_ms, until_ms);
    if (former->partition_count != t->partition_count) {
        t->recounted_ms = timing_at_least(t->recounted_ms, until_ms);
    }
}

/* N1, N4: freezes the tables that are being renamed, and tells each if another one has had its
 * name. */
static void renaming_read(struct map *m, const json_t *renaming)
{
    const json_t *side;
    size_t k;

    json_array_foreach(json_object_get(renaming, "sides"), k, side)
    {
        struct table *t = map_table_by_id(m, (uint32_t)number_at(side, "table"));

        if (t != NULL) {
            m->has_frozen = t->limits.is_frozen = 1;
        }
    }
    for (k = 0; k < m->table_count; k++) {
        const struct table *t = m->tables[k];

        for (uint32_t i = 0; i < FORMER_NAME_MAX && t->former_names[i].name[0] != '\0'; i++) {
            struct table *heir = map_table_by_name(m, kvs_slice_str(t->former_names[i].name));

            if (heir != NULL && heir->first_id != t->first_id) {
                namesake_note(heir, t, t->former_names[i].until_ms);
            }
        }
    }
}

/* T16, T17: [{"table":id,"closed":true?,"restored":source?,"replaced":source?}..] */
static void bars_read(struct map *m, const json_t *bars)
{
    const json_t *bar;
    size_t k;

    json_array_foreach(bars, k, bar)
    {
        struct table *t = map_table_by_id(m, (uint32_t)number_at(bar, "table"));
        const char *restored = text_at(bar, "restored"), *replaced = text_at(bar, "replaced");

        if (t != NULL) {
            m->has_barred = 1;
            t->is_closed = json_is_true(json_object_get(bar, "closed"));
            t->restored_from = *restored == '\0' ? 0 : kvs_hash64(kvs_slice_str(restored), 0) | 1;
            t->replaced_from = *replaced == '\0' ? 0 : kvs_hash64(kvs_slice_str(replaced), 0) | 1;
        }
    }
}

static int sort_tables(struct map *m)
{
    qsort(m->tables, m->table_count, sizeof m->tables[0], by_name);
    memcpy(m->by_id, m->tables, m->table_count * sizeof m->tables[0]);
    qsort(m->by_id, m->table_count, sizeof m->by_id[0], by_id);
    for (uint32_t i = 1; i < m->table_count; i++) {
        if (m->by_id[i]->id == m->by_id[i - 1]->id) {
            return KVS_EPEER;
        }
    }
    return 0;
}

/* Whether each partition has a place. A server would delete its replica of one that has none. */
static int is_placed(const struct map *m)
{
    for (uint32_t i = 0; i < m->table_count; i++) {
        for (uint32_t k = 0; k < m->tables[i]->partition_count; k++) {
            if (m->tables[i]->placements[k].replica_count == 0) {
                return 0;
            }
        }
    }
    return 1;
}

static int is_first(const struct storage *s)
{
    return s->newest == NULL && s->session->state != SESSION_RECOVERING;
}

/* Whether this is the map of another cluster, or of metadata that was rebuilt since this server
 * started. Such a map must not be used: local tables that are missing from it would be deleted. */
static int foreign(const struct storage *s, const json_t *root)
{
    if (is_first(s)) {
        return 0;
    }
    return strcmp(text_at(root, "cluster_id"), s->cluster_id) != 0 ||
           (s->newest != NULL && number_at(root, "rebuilt") > s->newest->version);
}

struct map *map_read(struct storage *s, struct kvs_slice text)
{
    json_t *root = json_loadb(text.ptr, text.len, 0, NULL);
    struct map *m = root == NULL || foreign(s, root) || newer_cluster(s, root)
                        ? NULL
                        : kvs_calloc(s->host, &storage_service, sizeof *m);
    int is_read;

    if (m == NULL) {
        json_decref(root);
        return NULL;
    }
    m->version = number_at(root, "version");
    m->next_table_id = (uint32_t)number_at(root, "next_table_id");
    history_parse(json_object_get(root, "eras"), &m->history);
    m->is_set_back = json_object_get(root, "lost") != NULL;
    m->rebuilt = number_at(root, "rebuilt");
    m->interim_tables = (uint32_t)number_at(root, "interim_tables");
    (void)snprintf(m->interim_id, sizeof m->interim_id, "%s", text_at(root, "interim_id"));
    m->head = map_file_head(s, root);
    is_read = m->head != NULL && !seen_rules_out(s, m) &&
              read_nodes(s, m, json_object_get(root, "nodes")) == 0 &&
              read_tables(s, m, root) == 0 && sort_tables(m) == 0 &&
              split_read(m, json_object_get(root, "split")) == 0 &&
              (!is_first(s) || tokens_hold(s, root) == 0);
    if (is_read) {
        renaming_read(m, json_object_get(root, "renaming"));
        bars_read(m, json_object_get(root, "bars"));
        read_placements(m, json_object_get(root, "partitions"));
    }
    if (!is_read || (json_is_true(json_object_get(root, "sparse")) && !is_placed(m))) {
        map_free(s, m);
        json_decref(root);
        return NULL;
    }
    read_settings(m, json_object_get(root, "settings"));
    newer_encodings(m, root);
    if (s->session->state != SESSION_RECOVERING) { /* otherwise it is a guide */
        usage_attach(s, m);
    }
    if (is_first(s)) {
        read_secret(s, text_at(root, "cluster_secret"));
        (void)snprintf(s->cluster_id, sizeof s->cluster_id, "%s", text_at(root, "cluster_id"));
    } else {
        read_tokens(s, root);
    }
    json_decref(root);
    return m;
}
