/* SPDX-License-Identifier: MIT
 *
 * Reading and validating table definitions; see state.h.
 *
 * spec_parse reads everything that any released version accepted, in requests, log commands and
 * snapshots. spec_check checks new requests, before the command is proposed. It does not check the
 * log, because rules that are added later must not invalidate what was acknowledged. */
#include <inttypes.h>

#include "kvs/support.h"
#include "state.h"

#define NAME_FORM "at most 64 characters (a to z, 0 to 9, _ and -), starting with a letter"

/* In the order in which they are read: the replication factor sets a matching default for min
 * ISR. */
static const char *const MEMBERS[] = {
    "name",
    "partitions",
    "replication_factor",
    "min_in_sync_replicas",
    "acks",
    "ttl",
    "index",
    "indexes",
    "add_indexes",
    "drop_indexes",
    "compression",
    "max_value_bytes",
    "max_items",
    "max_bytes",
    "when_full",
    "unclean_recovery",
    NULL,
};

static const char *const INDEX_MEMBERS[] = {"name", "type", "path", "id", NULL};
static const char *const ACKS[] = {"none", "leader", "all", NULL};
static const char *const RECOVERIES[] = {"manual", "balanced", "proactive", NULL};
static const char *const WHEN_FULL[] = {"refuse", "evict", NULL};
static const char *const INDEX_TYPES[] = {"string", "number", NULL};

static int copy_text(char *dst, size_t size, const char *text)
{
    size_t len = strlen(text);

    if (len >= size) {
        return KVS_EINVAL;
    }
    memcpy(dst, text, len + 1);
    return 0;
}

static int spec_name_valid(const char *name)
{
    size_t len = strlen(name);

    if (len == 0 || len > KVS_TABLE_NAME_SIZE_MAX || name[0] < 'a' || name[0] > 'z') {
        return 0;
    }
    return strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789_-") == len;
}

static void set_replication_factor(struct meta_spec *spec, uint32_t factor)
{
    spec->replication_factor = factor;
    spec->min_isr = factor > 1 ? 2 : 1; /* unless the body sets it: see MEMBERS */
}

void spec_defaults(struct meta_spec *spec, uint32_t active_nodes)
{
    memset(spec, 0, sizeof *spec);
    spec->partitions = 8;
    set_replication_factor(spec, active_nodes < 3 ? (active_nodes == 0 ? 1 : active_nodes) : 3);
    spec->acks = 2;
    memcpy(spec->index, "btree", sizeof "btree");
    memcpy(spec->compression, "lz4", sizeof "lz4");
    spec->max_value_bytes = KVS_VALUE_SIZE_DEFAULT;
}

/* Reads a number, or text with an optional unit of bytes: gRPC sends all large numbers as text. */
static int parse_count(const json_t *v, const char *name, uint64_t min, uint64_t max,
                       uint64_t *ret_v, struct kvs_error *err)
{
    int whole = json_is_integer(v) && json_integer_value(v) >= 0;
    uint64_t n = whole ? (uint64_t)json_integer_value(v) : 0;

    if ((!whole &&
         (!json_is_string(v) ||
          kvs_bytes_parse(kvs_slice(json_string_value(v), json_string_length(v)), &n) != 0)) ||
        n < min || n > max) {
        return strstr(name, "bytes") == NULL
                   ? kvs_err(err, KVS_EINVAL,
                             "'%s' must be a whole number, %" PRIu64 " to %" PRIu64, name, min, max)
                   : kvs_err(err, KVS_EINVAL,
                             "'%s' must be a size such as '64MiB', %" PRIu64 " to %" PRIu64
                             " bytes",
                             name, min, max);
    }
    *ret_v = n;
    return 0;
}

static int parse_word(const json_t *v, const char *name, const char *const *words, uint32_t *ret_i,
                      struct kvs_error *err)
{
    const char *text = json_string_value(v);
    char all[120] = "";

    for (uint32_t i = 0; words[i] != NULL; i++) {
        if (text != NULL && strcmp(words[i], text) == 0) {
            *ret_i = i;
            return 0;
        }
        (void)snprintf(all + strlen(all), sizeof all - strlen(all), "%s'%s'", i == 0 ? "" : ", ",
                       words[i]);
    }
    return text == NULL
               ? kvs_err(err, KVS_EINVAL, "'%s' must be one of %s", name, all)
               : kvs_err(err, KVS_EINVAL, "'%s' must be one of %s, not '%.32s'", name, all, text);
}

static int parse_plugin_name(const json_t *v, const char *member, char dst[32],
                             struct kvs_error *err)
{
    const char *text = json_string_value(v);

    if (text == NULL || text[0] == '\0' ||
        strspn(text, "abcdefghijklmnopqrstuvwxyz0123456789-") != strlen(text) ||
        copy_text(dst, 32, text) != 0) {
        return kvs_err(err, KVS_EINVAL, "'%s' must be the name of a plugin", member);
    }
    return 0;
}

static int parse_ttl(const json_t *v, uint64_t *ret_ms, struct kvs_error *err)
{
    const char *text = json_string_value(v);

    if (json_is_null(v) || (text != NULL && strcmp(text, "none") == 0)) {
        *ret_ms = 0;
        return 0;
    }
    if (text == NULL || kvs_duration_parse(kvs_slice(text, json_string_length(v)), ret_ms) != 0 ||
        *ret_ms == 0) {
        return kvs_err(err, KVS_EINVAL, "'ttl' must be a duration such as '30s', or 'none'");
    }
    return 0;
}

int members_known(const json_t *object, const char *const *words, const char **ret_member,
                  struct kvs_error *err)
{
    void *it;

    for (it = json_object_iter((json_t *)(uintptr_t)object); it != NULL;
         it = json_object_iter_next((json_t *)(uintptr_t)object, it)) {
        const char *key = json_object_iter_key(it);
        char guess[KVS_GUESS_SIZE];

        if (kvs_word_index(kvs_slice_str(key), words) < 0) {
            *ret_member = key;
            return kvs_err(err, KVS_EINVAL, UNKNOWN_MEMBER " '%s'%s", key,
                           kvs_guess(kvs_slice_str(key), words, guess));
        }
    }
    return 0;
}

static int parse_index(const json_t *v, struct meta_index *ix, struct kvs_error *err)
{
    const json_t *path = json_object_get(v, "path");
    const json_t *type = json_object_get(v, "type");
    const char *name = json_string_value(json_object_get(v, "name"));
    const char *member;
    int rc;

    if (!json_is_object(v)) {
        return kvs_err(err, KVS_EINVAL, "an index is an object with name, type and path");
    }
    rc = members_known(v, INDEX_MEMBERS, &member, err);
    if (rc != 0) {
        return rc;
    }
    memset(ix, 0, sizeof *ix);
    if (name == NULL || !spec_name_valid(name)) {
        return kvs_err(err, KVS_EINVAL, "an index needs a 'name' of " NAME_FORM);
    }
    (void)copy_text(ix->name, sizeof ix->name, name);
    if (type != NULL) {
        rc = parse_word(type, "type", INDEX_TYPES, &ix->type, err);
        if (rc != 0) {
            return rc;
        }
    }
    if (path != NULL && !json_is_null(path)) {
        const char *text = json_string_value(path);

        if (text == NULL || (text[0] != '/' && text[0] != '\0') ||
            copy_text(ix->path, sizeof ix->path, text) != 0) {
            return kvs_err(err, KVS_EINVAL,
                           "'path' of index '%s' must be a JSON Pointer such as '/a/b'", name);
        }
    }
    return 0;
}

static const struct meta_index *spec_index(const struct meta_spec *spec, const char *name)
{
    for (uint32_t i = 0; i < spec->index_count; i++) {
        if (strcmp(spec->indexes[i].name, name) == 0) {
            return &spec->indexes[i];
        }
    }
    return NULL;
}

static int add_index(struct meta_spec *spec, const json_t *v, uint32_t *next_id,
                     struct kvs_error *err)
{
    struct meta_index ix;
    int rc = parse_index(v, &ix, err);

    if (rc != 0) {
        return rc;
    }
    if (spec_index(spec, ix.name) != NULL) {
        return kvs_err(err, KVS_ECONFLICT, "index '%s' already exists", ix.name);
    }
    if (spec->index_count == KVS_INDEX_COUNT_MAX) {
        return kvs_err(err, KVS_EINVAL, "a table has at most %u indexes", KVS_INDEX_COUNT_MAX);
    }
    ix.id = (*next_id)++;
    spec->indexes[spec->index_count++] = ix;
    return 0;
}

/* Replaces the list: unchanged indexes keep their id, changed ones count as new. */
static int set_indexes(struct meta_spec *spec, const json_t *list, uint32_t *next_id,
                       struct kvs_error *err)
{
    struct meta_spec old = *spec;
    size_t i;
    json_t *v;

    if (!json_is_array(list)) {
        return kvs_err(err, KVS_EINVAL, "'indexes' must be an array");
    }
    spec->index_count = 0;
    json_array_foreach(list, i, v)
    {
        const struct meta_index *before;
        struct meta_index *now;
        int rc = add_index(spec, v, next_id, err);

        if (rc != 0) {
            return rc;
        }
        now = &spec->indexes[spec->index_count - 1];
        before = spec_index(&old, now->name);
        if (before != NULL && before->type == now->type && strcmp(before->path, now->path) == 0) {
            now->id = before->id;
        }
    }
    return 0;
}

static int drop_indexes(struct meta_spec *spec, const json_t *list, struct kvs_error *err)
{
    size_t i;
    json_t *v;

    if (!json_is_array(list)) {
        return kvs_err(err, KVS_EINVAL, "'drop_indexes' must be an array of names");
    }
    json_array_foreach(list, i, v)
    {
        const char *name = json_string_value(v);
        const struct meta_index *ix = name == NULL ? NULL : spec_index(spec, name);
        size_t at = ix == NULL ? 0 : (size_t)(ix - spec->indexes);

        if (ix == NULL) {
            return kvs_err(err, KVS_ENOTFOUND, "there is no index '%.64s'",
                           name == NULL ? "" : name);
        }
        spec->index_count--;
        memmove(&spec->indexes[at], &spec->indexes[at + 1], (spec->index_count - at) * sizeof *ix);
    }
    return 0;
}

static int parse_indexes(const json_t *body, const char *key, struct meta_spec *spec,
                         uint32_t *next_id, struct kvs_error *err)
{
    const json_t *list = json_object_get(body, key);
    size_t i;
    json_t *v;

    if (strcmp(key, "indexes") == 0) {
        return set_indexes(spec, list, next_id, err);
    }
    if (strcmp(key, "drop_indexes") == 0) {
        return drop_indexes(spec, list, err);
    }
    if (!json_is_array(list)) {
        return kvs_err(err, KVS_EINVAL, "'add_indexes' must be an array");
    }
    json_array_foreach(list, i, v)
    {
        int rc = add_index(spec, v, next_id, err);

        if (rc != 0) {
            return rc;
        }
    }
    return 0;
}

static int parse_number_member(const char *key, const json_t *v, struct meta_spec *spec,
                               struct kvs_error *err)
{
    uint64_t n = 0;
    int rc;

    if (strcmp(key, "partitions") == 0) {
        rc = parse_count(v, key, 1, KVS_PARTITION_COUNT_MAX, &n, err);
        spec->partitions = rc == 0 ? (uint32_t)n : spec->partitions;
    } else if (strcmp(key, "replication_factor") == 0) {
        rc = parse_count(v, key, 1, META_REPLICA_MAX, &n, err);
        if (rc == 0) {
            set_replication_factor(spec, (uint32_t)n);
        }
    } else if (strcmp(key, "min_in_sync_replicas") == 0) {
        rc = parse_count(v, key, 1, META_REPLICA_MAX, &n, err);
        spec->min_isr = rc == 0 ? (uint32_t)n : spec->min_isr;
    } else if (strcmp(key, "max_value_bytes") == 0) {
        rc = parse_count(v, key, 1, KVS_VALUE_SIZE_MAX, &spec->max_value_bytes, err);
    } else if (strcmp(key, "max_items") == 0) {
        rc = parse_count(v, key, 0, INT64_MAX, &spec->max_items, err);
    } else {
        rc = parse_count(v, key, 0, INT64_MAX, &spec->max_bytes, err);
    }
    return rc;
}

static int parse_member(const char *key, const json_t *v, const json_t *body,
                        struct meta_spec *spec, uint32_t *next_id, struct kvs_error *err)
{
    if (strcmp(key, "acks") == 0) {
        return parse_word(v, key, ACKS, &spec->acks, err);
    }
    if (strcmp(key, "unclean_recovery") == 0) {
        return parse_word(v, key, RECOVERIES, &spec->unclean_recovery, err);
    }
    if (strcmp(key, "when_full") == 0) {
        spec->evicts = 0;
        return json_is_null(v) ? 0 : parse_word(v, key, WHEN_FULL, &spec->evicts, err);
    }
    if (strcmp(key, "ttl") == 0) {
        return parse_ttl(v, &spec->ttl_ms, err);
    }
    if (strcmp(key, "index") == 0) {
        return parse_plugin_name(v, key, spec->index, err);
    }
    if (strcmp(key, "compression") == 0) {
        return parse_plugin_name(v, key, spec->compression, err);
    }
    if (strstr(key, "indexes") != NULL) {
        return parse_indexes(body, key, spec, next_id, err);
    }
    return parse_number_member(key, v, spec, err);
}

static int alterable(const char *key)
{
    static const char *const FIXED[] = {"name",  "partitions",  "replication_factor",
                                        "index", "compression", NULL};

    for (size_t i = 0; FIXED[i] != NULL; i++) {
        if (strcmp(FIXED[i], key) == 0) {
            return 0;
        }
    }
    return 1;
}

/* The default value of a member, for a new table with as many replicas as `spec`. A new reference,
 * or NULL. */
static json_t *default_of(const struct meta_spec *spec, const char *key)
{
    struct meta_spec fresh;
    json_t *all, *v;

    spec_defaults(&fresh, 0);
    set_replication_factor(&fresh, spec->replication_factor);
    all = spec_json(&fresh);
    v = json_incref(json_object_get(all, key));
    json_decref(all);
    return v;
}

/* Reads the value of a member. null (RFC 7396) selects the default, which lists of indexes do not
 * have. */
static int parse_value(const char *key, const json_t *v, const json_t *body, struct meta_spec *spec,
                       uint32_t *next_id, struct kvs_error *err)
{
    json_t *fallback =
        json_is_null(v) && strstr(key, "indexes") == NULL ? default_of(spec, key) : NULL;
    int rc = parse_member(key, fallback != NULL ? fallback : v, body, spec, next_id, err);

    json_decref(fallback);
    return rc;
}

int spec_parse(const json_t *body, uint32_t mode, struct meta_spec *spec, char *name,
               uint32_t *next_index_id, const char **ret_member, struct kvs_error *err)
{
    const char *given;
    int rc;

    *ret_member = "";
    if (!json_is_object(body)) {
        return kvs_err(err, KVS_EINVAL, "the body must be a JSON object");
    }
    rc = members_known(body, MEMBERS, ret_member, err);
    if (rc != 0) {
        return rc;
    }
    if (mode == SPEC_CREATE) {
        given = json_string_value(json_object_get(body, "name"));
        if (given == NULL || !spec_name_valid(given)) {
            *ret_member = "name";
            return kvs_err(err, KVS_EINVAL, "a table needs a 'name' of " NAME_FORM);
        }
        (void)copy_text(name, KVS_TABLE_NAME_SIZE_MAX + 1, given);
    }
    /* In the order of MEMBERS, not of the client, so that the same body always gives the same
     * state. */
    for (size_t i = 0; MEMBERS[i] != NULL; i++) {
        const json_t *v = json_object_get(body, MEMBERS[i]);

        if (v == NULL || (mode == SPEC_CREATE && i == 0)) {
            continue;
        }
        *ret_member = MEMBERS[i];
        if (mode == SPEC_ALTER && !alterable(MEMBERS[i])) {
            return kvs_err(err, KVS_EINVAL, "'%s' of a table cannot be changed", MEMBERS[i]);
        }
        rc = parse_value(MEMBERS[i], v, body, spec, next_index_id, err);
        if (rc != 0) {
            return rc;
        }
    }
    *ret_member = "";
    return 0;
}

/* Whether each ~ of a JSON Pointer belongs to ~0, which means ~, or to ~1, which means / (RFC
 * 6901). */
static int pointer_valid(const char *text)
{
    for (const char *p = strchr(text, '~'); p != NULL; p = strchr(p + 1, '~')) {
        if (p[1] != '0' && p[1] != '1') {
            return 0;
        }
    }
    return 1;
}

int spec_check(const struct meta_spec *spec, const struct meta_spec *before, struct kvs_error *err)
{
    if (spec->ttl_ms > KVS_TTL_MAX_MS && (before == NULL || spec->ttl_ms != before->ttl_ms)) {
        return kvs_err(err, KVS_EINVAL, "'ttl' must be a duration of at most %llu days, or 'none'",
                       (unsigned long long)(KVS_TTL_MAX_MS / 86400000u));
    }
    for (uint32_t i = 0; i < spec->index_count; i++) {
        const struct meta_index *ix = &spec->indexes[i];
        const struct meta_index *was = before == NULL ? NULL : spec_index(before, ix->name);

        if (!pointer_valid(ix->path) && (was == NULL || strcmp(was->path, ix->path) != 0)) {
            return kvs_err(err, KVS_EINVAL,
                           "'path' of index '%s' must be a JSON Pointer, in which ~ is written ~0",
                           ix->name);
        }
    }
    if (spec->min_isr > spec->replication_factor) {
        return kvs_err(err, KVS_EINVAL,
                       "'min_in_sync_replicas' (%u) must not be above 'replication_factor' (%u)",
                       spec->min_isr, spec->replication_factor);
    }
    return 0;
}

static json_t *indexes_json(const struct meta_spec *spec)
{
    json_t *list = json_array();

    for (uint32_t i = 0; list != NULL && i < spec->index_count; i++) {
        const struct meta_index *ix = &spec->indexes[i];
        json_t *o = json_pack("{s:s, s:s, s:i}", "name", ix->name, "type", INDEX_TYPES[ix->type],
                              "id", (int)ix->id);

        if (ix->path[0] != '\0') {
            (void)json_object_set_new(o, "path", json_string(ix->path));
        }
        if (json_array_append_new(list, o) != 0) {
            json_decref(list);
            return NULL;
        }
    }
    return list;
}

/* `when_full` is left out unless it is set, because 0.2.0 refuses snapshots that have it. */
json_t *spec_json(const struct meta_spec *spec)
{
    char ttl[32];

    return json_pack(
        "{s:I, s:I, s:I, s:s, s:s, s:s, s:s, s:I, s:I, s:I, s:s*, s:s, s:o}", "partitions",
        (json_int_t)spec->partitions, "replication_factor", (json_int_t)spec->replication_factor,
        "min_in_sync_replicas", (json_int_t)spec->min_isr, "acks", ACKS[spec->acks], "ttl",
        spec->ttl_ms == 0 ? "none" : kvs_duration_text(spec->ttl_ms, ttl), "index", spec->index,
        "compression", spec->compression, "max_value_bytes", (json_int_t)spec->max_value_bytes,
        "max_items", (json_int_t)spec->max_items, "max_bytes", (json_int_t)spec->max_bytes,
        "when_full", spec->evicts ? WHEN_FULL[1] : NULL, "unclean_recovery",
        RECOVERIES[spec->unclean_recovery], "indexes", indexes_json(spec));
}

void spec_plain(json_t *body, const struct meta_spec *spec)
{
    json_t *all = spec_json(spec), *v;
    const char *key;

    json_object_foreach(all, key, v)
    {
        if (json_object_get(body, key) != NULL && strcmp(key, "indexes") != 0) {
            (void)json_object_set(body, key, v);
        }
    }
    json_decref(all);
}
