/* SPDX-License-Identifier: MIT
 *
 * The cluster map: which nodes have which partitions. GET /v1/metadata for clients, metadata.watch
 * for storage servers (the same, plus API tokens and the secret that signs cursors). Long polls
 * wait for a newer version.
 *
 * The text of a table is cached until the table changes. A version of the map is assembled once,
 * and shared by all requests that wait for it. With delta=true the response contains only tables
 * that changed after the client's version, with all their partitions, and the ids of all existing
 * tables. Storage servers ask for a sparse delta, which has only the partitions that changed. A
 * caller who may see only some tables gets a map with only those. */
#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

#include "metadata.h"

enum { ARG_AFTER = 0, ARG_WAIT = 1, ARG_DELTA = 2, ARG_IF_NONE_MATCH = 3, ARG_SPARSE = 4 };

enum form { FORM_WHOLE, FORM_DELTA, FORM_SPARSE };

static const struct kvs_mem_tag TAG = {"metadata.map"};

/* ---- texts ----------------------------------------------------------------------------------- */

static void put_ids(struct kvs_buf *b, const char *name, const struct meta_state *s,
                    const uint16_t *slots, uint8_t count)
{
    kvs_buf_append_str(b, name);
    for (uint8_t i = 0; i < count; i++) {
        kvs_buf_append(b, ",", i > 0);
        kvs_json_str(b, kvs_slice_str(s->nodes[slots[i]].id));
    }
    kvs_buf_append_str(b, "]");
}

static void put_those_in(struct kvs_buf *b, const char *name, const struct meta_state *s,
                         const struct meta_partition *p, uint32_t set)
{
    const struct slots those = state_slots_in(p, set);

    put_ids(b, name, s, those.at, those.count);
}

/* The members of a partition object, without braces. */
static void put_partition(struct kvs_buf *b, const struct meta_state *s,
                          const struct meta_partition *p)
{
    static const struct {
        const char *name;
        uint32_t set;
    } RARE[] = {{",\"damaged\":[", IN_DAMAGED},
                {",\"left_out\":[", IN_LEFT_OUT},
                {",\"late\":[", IN_LATE},
                {",\"diverged\":[", IN_KEEPING}};
    uint8_t kept = (uint8_t)(p->replica_count - p->adding_count), gone = 0;
    uint16_t removing[META_SLOT_MAX];

    for (uint8_t i = 0; p->target_count > 0 && i < kept; i++) {
        if (!state_slot_in(p->target, p->target_count, p->replicas[i])) {
            removing[gone++] = p->replicas[i];
        }
    }
    kvs_buf_append_str(b, "\"leader\":");
    if (p->leader < 0) {
        kvs_buf_append_str(b, "null");
    } else {
        kvs_json_str(b, kvs_slice_str(s->nodes[p->leader].id));
    }
    kvs_buf_append_str(b, ",\"leader_epoch\":");
    kvs_json_u64(b, p->leader_epoch);
    kvs_buf_append_str(b, ",\"partition_epoch\":");
    kvs_json_u64(b, p->partition_epoch);
    put_ids(b, ",\"replicas\":[", s, p->replicas, p->replica_count);
    put_those_in(b, ",\"isr\":[", s, p, IN_ISR);
    put_those_in(b, ",\"elr\":[", s, p, IN_ELR);
    put_those_in(b, ",\"last_known_elr\":[", s, p, IN_LAST_KNOWN);
    put_ids(b, ",\"adding\":[", s, p->replicas + kept, p->adding_count);
    put_ids(b, ",\"removing\":[", s, removing, gone);
    kvs_buf_append_str(b, ",\"unclean_elections\":");
    kvs_json_u64(b, p->unclean);
    if (p->unclean_epoch != 0) {
        kvs_buf_printf(b, ",\"unclean_epoch\":%" PRIu32, p->unclean_epoch);
    }
    if (p->probation_epoch != 0) {
        kvs_buf_printf(b, ",\"probation_epoch\":%" PRIu32, p->probation_epoch);
    }
    if (p->unawaited_epoch != 0) {
        kvs_buf_printf(b, ",\"unawaited_epoch\":%" PRIu32, p->unawaited_epoch);
    }
    if (p->swap_epoch != 0) {
        kvs_buf_printf(b, ",\"swap_epoch\":%" PRIu32, p->swap_epoch);
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(RARE); i++) {
        if (state_count_in(p, RARE[i].set) > 0) {
            put_those_in(b, RARE[i].name, s, p, RARE[i].set);
        }
    }
}

json_t *partition_view(const struct metadata *self, struct kvs_request *req,
                       const struct meta_partition *p)
{
    struct kvs_buf b;
    json_t *o;

    kvs_buf_init(&b, self->host, &TAG);
    kvs_buf_append_str(&b, "{");
    put_partition(&b, &self->view->state, p);
    kvs_buf_append_str(&b, "}");
    if (b.failed) {
        kvs_arena_fail(&req->arena);
    }
    o = json_loadb(b.ptr, b.len, 0, NULL);
    kvs_buf_fini(&b);
    return o;
}

static void put_numbered(struct kvs_buf *b, const struct meta_state *s, const struct meta_table *t,
                         uint32_t i)
{
    kvs_buf_printf(b, "{\"table\":%u,\"partition\":%u,", t->id, i);
    put_partition(b, s, &t->partitions[i]);
    kvs_buf_append_str(b, "}");
}

/* The map also says when a table was altered, so that an archive can date its definitions, and
 * where storage servers find its changes from before a split. */
static json_t *dated_view(const struct meta_table *t)
{
    json_t *o = table_view(t);
    int hides_copy = t->rename_count > 0 && json_object_get(o, "former_names") == NULL;

    o = renewals_save(t, names_save(t, o));
    if (hides_copy && json_object_set_new(json_array_get(json_object_get(o, "former_names"), 0),
                                          "hidden", json_true()) != 0) {
        json_decref(o);
        return NULL;
    }
    if (t->alter_count > 0) {
        (void)json_object_set_new(o, "alter_count", json_integer((json_int_t)t->alter_count));
        (void)json_object_set_new(o, "altered_at", json_integer((json_int_t)t->altered_at));
    }
    if (state_is_copy(t) &&
        json_object_update_new(o, json_pack("{s:s, s:b, s:b}", "copy_for", t->restore.name, "alone",
                                            (int)t->restore.is_alone, "filling",
                                            t->restore.stage == RESTORE_FILLING)) != 0) {
        json_decref(o);
        return NULL;
    }
    if (t->formers[0].id != 0) {
        (void)json_object_set_new(o, "formers", formers_json(t));
    }
    return o;
}

/* Writes the text of the table and its partitions to t->text, unless it is there already. */
static int table_text(const struct metadata *self, struct meta_table *t)
{
    const struct meta_state *s = &self->view->state;
    json_t *view = t->text != NULL ? NULL : dated_view(t);
    char *table = view == NULL ? NULL : json_dumps(view, JSON_COMPACT);
    struct kvs_buf b;

    json_decref(view);
    if (t->text != NULL) {
        return 0;
    }
    kvs_buf_init(&b, self->host, &TAG);
    kvs_buf_append_str(&b, table == NULL ? "" : table);
    t->text_table_len = b.len;
    for (uint32_t i = 0; i < t->spec.partitions; i++) {
        kvs_buf_append(&b, ",", i > 0);
        put_numbered(&b, s, t, i);
    }
    t->text_partitions_len = b.len - t->text_table_len;
    t->text = table == NULL || b.failed ? NULL : malloc(b.len);
    if (t->text != NULL) {
        memcpy(t->text, b.ptr, b.len);
    }
    free(table);
    kvs_buf_fini(&b);
    return t->text == NULL ? KVS_ENOMEM : 0;
}

/* The settings that storage servers follow. Durations are in milliseconds. */
static json_t *settings_json(const struct metadata *self)
{
    json_t *o = json_object();

    for (int i = 0; i < SETTING_COUNT; i++) {
        uint64_t v = i == SETTING_SESSION_TIMEOUT
                         ? metadata_session_timeout(self)
                         : setting_get(&self->view->state, (enum meta_setting)i);

        (void)json_object_set_new(o, SETTINGS[i].name, json_integer((json_int_t)v));
    }
    if (self->view->state.is_far) { /* R25: it explains the lease */
        (void)json_object_set_new(o, "far", json_true());
    }
    leader_zone_save(&self->view->state, o);
    former_leases_save(&self->view->state, o);
    return o;
}

static json_t *members_json(const struct meta_state *s)
{
    json_t *list = json_array();

    for (uint32_t i = 0; i < s->member_count; i++) {
        const struct meta_member *m = &s->members[i];

        (void)json_array_append_new(list, json_pack("{s:s, s:o, s:s*}", "id", m->id, "endpoints",
                                                    endpoints_json(m->endpoints, m->endpoint_count),
                                                    "rack", m->rack[0] == '\0' ? NULL : m->rack));
    }
    return list;
}

static int bars_add(const struct meta_state *s, json_t *root)
{
    json_t *bars = bars_json(s);

    if (bars != NULL && json_array_size(bars) == 0) {
        json_decref(bars);
        return 0;
    }
    return json_object_set_new(root, "bars", bars);
}

/* Everything except tables and partitions. Storage servers also get the secrets, including the
 * tokens if they changed after version `since`. */
static json_t *head_json(const struct metadata *self, int with_secret, uint64_t since)
{
    const struct meta_state *s = &self->view->state;
    json_t *nodes = json_array(), *root;
    struct kvs_slice prefixes = state_redis_prefixes(s);
    char secret[2 * META_SECRET_SIZE + 1];

    for (uint32_t i = 0; i < s->node_count; i++) {
        if (s->nodes[i].state != NODE_REMOVED) {
            (void)json_array_append_new(nodes, node_view(&s->nodes[i]));
        }
    }
    root = json_pack("{s:I, s:s, s:I, s:o, s:o, s:o}", "version", (json_int_t)s->version,
                     "cluster_id", s->cluster_id, "next_table_id", (json_int_t)s->next_table_id,
                     "members", members_json(s), "nodes", nodes, "settings", settings_json(self));
    (void)json_object_set_new(root, "feature_level", json_integer(s->level));
    if (root != NULL && with_secret) {
        (void)sodium_bin2hex(secret, sizeof secret, s->secret, sizeof s->secret);
        (void)json_object_set_new(root, "cluster_secret", json_string(secret));
        (void)json_object_set_new(root, "first_level", json_integer(state_origin(s)));
        history_save(s, root);
        if (prefixes.len > 0) {
            (void)json_object_set_new(root, "redis_prefixes",
                                      json_stringn(prefixes.ptr, prefixes.len));
        }
    }
    /* A storage server would take a map without them for their end. */
    if (with_secret &&
        (bars_add(s, root) != 0 ||
         (s->split.table != 0 && json_object_set_new(root, "split", split_map(s)) != 0) ||
         (s->renaming.version != 0 &&
          json_object_set_new(root, "renaming", renaming_json(s)) != 0))) {
        json_decref(root);
        return NULL;
    }
    if (root != NULL && with_secret && (since == 0 || s->tokens_version > since)) {
        tokens_save(s, root);
    }
    return root;
}

/* B2: only storage servers know the copies. */
static int is_shown(const struct meta_table *t, const char *globs, int with_secret)
{
    return (with_secret || !state_is_copy(t)) && table_is_in(t, globs);
}

/* Appends the tables that changed after `since`, followed by their partitions. */
static int put_tables(const struct metadata *self, struct kvs_buf *b, uint64_t since,
                      const char *globs, int with_secret)
{
    const struct meta_state *s = &self->view->state;

    for (int part = 0; part < 2; part++) {
        const char *comma = "";

        kvs_buf_append_str(b, part == 0 ? ",\"tables\":[" : "],\"partitions\":[");
        for (uint32_t i = 0; i < s->table_count; i++) {
            struct meta_table *t = s->tables[i];

            if (t->changed <= since || !is_shown(t, globs, with_secret)) {
                continue;
            }
            if (table_text(self, t) != 0) {
                return KVS_ENOMEM;
            }
            kvs_buf_append_str(b, comma);
            comma = ",";
            kvs_buf_append(b, t->text + (part == 0 ? 0 : t->text_table_len),
                           part == 0 ? t->text_table_len : t->text_partitions_len);
        }
    }
    kvs_buf_append_str(b, "]");
    return 0;
}

void map_view(const struct meta_state *was, const struct meta_state *is)
{
    for (uint32_t k = 0; k < is->table_count; k++) {
        struct meta_table *t = is->tables[k];
        const struct meta_table *b;

        if (t->versions != NULL) {
            continue; /* the last view has this very table */
        }
        b = was == NULL ? NULL : state_table_then(was, t);
        t->versions = malloc(t->spec.partitions * sizeof *t->versions);
        for (uint32_t i = 0; t->versions != NULL && i < t->spec.partitions; i++) {
            int is_same = b != NULL && b->versions != NULL &&
                          memcmp(&b->partitions[i], &t->partitions[i], sizeof *t->partitions) == 0;

            t->versions[i] = is_same ? b->versions[i] : t->changed;
        }
    }
}

/* Like put_tables, with only the partitions that changed after `since`. */
static int put_sparse(const struct meta_state *s, struct kvs_buf *b, uint64_t since)
{
    json_t *tables = json_array();
    const char *comma = "";
    char *text;

    kvs_buf_append_str(b, ",\"sparse\":true,\"partitions\":[");
    for (uint32_t k = 0; k < s->table_count; k++) {
        const struct meta_table *t = s->tables[k];

        if (t->changed > since && json_array_append_new(tables, dated_view(t)) != 0) {
            json_decref(tables);
            return KVS_ENOMEM;
        }
        for (uint32_t i = 0; t->changed > since && i < t->spec.partitions; i++) {
            if (t->versions == NULL || t->versions[i] > since) {
                kvs_buf_append_str(b, comma);
                comma = ",";
                put_numbered(b, s, t, i);
            }
        }
    }
    text = json_dumps(tables, JSON_COMPACT);
    json_decref(tables);
    if (text == NULL) {
        return KVS_ENOMEM;
    }
    kvs_buf_append_str(b, "],\"tables\":");
    kvs_buf_append_str(b, text);
    free(text);
    return 0;
}

static void put_table_ids(struct kvs_buf *b, const struct meta_state *s, const char *globs,
                          int with_secret)
{
    const char *comma = "";

    kvs_buf_append_str(b, ",\"table_ids\":[");
    for (uint32_t i = 0; i < s->table_count; i++) {
        if (is_shown(s->tables[i], globs, with_secret)) {
            kvs_buf_printf(b, "%s%u", comma, s->tables[i]->id);
            comma = ",";
        }
    }
    kvs_buf_append_str(b, "]");
}

/* since: see map_text. globs: the tables to include; NULL: all. */
static struct map_text *map_render(const struct metadata *self, int with_secret, uint64_t since,
                                   enum form form, const char *globs)
{
    struct map_text *m = kvs_calloc(self->host, &TAG, sizeof *m);
    json_t *head = m == NULL ? NULL : head_json(self, with_secret, since);
    char *text = head == NULL ? NULL : json_dumps(head, JSON_COMPACT);
    int rc = text == NULL ? KVS_ENOMEM : 0;

    json_decref(head);
    if (m == NULL) {
        return NULL;
    }
    atomic_init(&m->refs, 1);
    m->host = self->host;
    m->since = since;
    kvs_buf_init(&m->text, self->host, &TAG);
    if (rc == 0) {
        kvs_buf_append(&m->text, text, strlen(text) - 1);
        if (since > 0) {
            put_table_ids(&m->text, &self->view->state, globs, with_secret);
            kvs_buf_printf(&m->text, ",\"delta\":true,\"since\":%" PRIu64, since);
        }
        rc = form == FORM_SPARSE ? put_sparse(&self->view->state, &m->text, since)
                                 : put_tables(self, &m->text, since, globs, with_secret);
        kvs_buf_append_str(&m->text, "}");
    }
    free(text);
    if (rc != 0 || m->text.failed) {
        map_text_unref(m);
        return NULL;
    }
    return m;
}

void map_text_unref(void *arg)
{
    struct map_text *m = arg;

    /* Responses are freed on any loop. The text is freed only after all of them have read it. */
    if (m != NULL && atomic_fetch_sub_explicit(&m->refs, 1, memory_order_acq_rel) == 1) {
        kvs_buf_fini(&m->text);
        kvs_free(m->host, &TAG, m, sizeof *m);
    }
}

/* ---- answers --------------------------------------------------------------------------------- */

static int known_version(const struct kvs_request *req, uint64_t *ret_v);

static enum form form_for(const struct kvs_request *req, int with_secret, uint64_t since)
{
    if (since == 0) {
        return FORM_WHOLE;
    }
    return with_secret && req->tables == NULL && req->args[ARG_SPARSE].u != 0 ? FORM_SPARSE
                                                                              : FORM_DELTA;
}

/* A reference to the map for this caller, or NULL. */
static struct map_text *map_for(struct metadata *self, const struct kvs_request *req,
                                int with_secret, uint64_t since)
{
    enum form form = form_for(req, with_secret, since);
    struct map_text **cache = &self->view->maps[with_secret][form];

    if (req->tables != NULL) {
        return map_render(self, with_secret, since, form, req->tables);
    }
    if (*cache == NULL || (*cache)->since != since) {
        map_text_unref(*cache);
        *cache = map_render(self, with_secret, since, form, NULL);
    }
    if (*cache != NULL) {
        (void)atomic_fetch_add_explicit(&(*cache)->refs, 1, memory_order_relaxed);
    }
    return *cache;
}

static void answer(struct metadata *self, struct kvs_request *req, int with_secret, uint32_t status)
{
    struct view *v = self->view;
    struct map_text *map;
    uint64_t since = 0;

    if (kvs_arg_given(req, ARG_DELTA) && req->args[ARG_DELTA].u != 0 &&
        (!known_version(req, &since) || since > v->state.version)) {
        since = 0;
    }
    map = map_for(self, req, with_secret, since);
    if (map == NULL) {
        metadata_problem(self, req, 507, "no_memory", 1, "the server is out of memory");
        return;
    }
    metadata_tell_age(self, req);
    kvs_response_header(req, "ETag",
                        kvs_arena_xprintf(&req->arena, "\"%" PRIu64 "\"", v->state.version));
    req->response.status = status;
    req->response.content_type = "application/json";
    req->response.body = kvs_buf_slice(&map->text);
    req->response.body_free = map_text_unref;
    req->response.body_arg = map;
    metadata_complete(self, req);
}

static void answer_public(struct metadata *self, struct kvs_request *req)
{
    answer(self, req, 0, 200);
}

static void answer_peer(struct metadata *self, struct kvs_request *req)
{
    answer(self, req, 1, 200);
}

static void unchanged(struct metadata *self, struct kvs_request *req)
{
    answer(self, req, 0, 304); /* HTTP sends the length of the map, but not the map */
}

/* The version that the client has: `after`, or the newest one in If-None-Match. Returns 0 if the
 * client sent neither. */
static int known_version(const struct kvs_request *req, uint64_t *ret_v)
{
    struct kvs_slice tags = kvs_arg(req, ARG_IF_NONE_MATCH);
    int known = 0;

    if (kvs_arg_given(req, ARG_AFTER)) {
        *ret_v = req->args[ARG_AFTER].u;
        return 1;
    }
    while (tags.len > 0) {
        struct kvs_slice tag = kvs_list_next(&tags, ',');
        size_t weak = tag.len > 2 && memcmp(tag.ptr, "W/", 2) == 0 ? 2 : 0;
        uint64_t v;

        if (tag.len > weak + 2 && tag.ptr[weak] == '"' && tag.ptr[tag.len - 1] == '"' &&
            kvs_u64_parse(kvs_slice(tag.ptr + weak + 1, tag.len - weak - 2), &v) == 0) {
            *ret_v = known && *ret_v > v ? *ret_v : v;
            known = 1;
        }
    }
    return known;
}

static void serve(struct metadata *self, struct kvs_request *req, metadata_fn *fn)
{
    uint64_t version = 0, wait_ms = kvs_arg_given(req, ARG_WAIT) ? req->args[ARG_WAIT].u : 0;

    if (!known_version(req, &version)) {
        fn(self, req);
    } else if (version > self->view->state.version) {
        /* The client has seen a newer version at another server, so wait until this one catches up.
         * If it does not, the version may have come from another cluster; then the client gets the
         * current map. */
        metadata_wait(self, req, version + 1, wait_ms, fn, fn);
    } else {
        metadata_wait(self, req, version + 1, wait_ms, fn, unchanged);
    }
}

static void get_on_view(struct metadata *self, struct kvs_request *req)
{
    serve(self, req, answer_public);
}

static void watch_on_view(struct metadata *self, struct kvs_request *req)
{
    serve(self, req, answer_peer);
}

METADATA_HANDLER(map_get, NEED_VIEW, get_on_view);

/* The first map of a storage server must be current, because the server deletes data of tables that
 * are not in it. Later requests usually wait for changes. A request that does not wait is sent
 * because the storage server needs something that its map does not contain, so the leader answers
 * it. */
void map_watch(void *self, struct kvs_request *req)
{
    if (kvs_arg_given(req, ARG_AFTER) && kvs_arg_given(req, ARG_WAIT) &&
        req->args[ARG_WAIT].u > 0) {
        metadata_serve(self, req, NEED_VIEW, watch_on_view);
    } else if (kvs_arg_given(req, ARG_AFTER)) {
        metadata_serve(self, req, NEED_WATCH, watch_on_view);
    } else {
        metadata_serve(self, req, NEED_LATEST, watch_on_view);
    }
}
