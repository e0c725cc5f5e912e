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
#include "table_settings.h"

enum setting_kind { KIND_COUNT, KIND_WORD, KIND_TTL, KIND_PLUGIN, KIND_TEXT, KIND_FLAG };

struct table_setting {
    const char *name;
    enum setting_kind kind;
    uint32_t is_alterable;
    size_t offset, size;      /* in struct meta_spec */
    uint64_t min, max;        /* of a COUNT */
    const char *const *words; /* a WORD is kept as its index in this list, which ends with NULL */
    uint64_t fallback;        /* the default of a COUNT, a WORD or a TTL */
    const char *plugin;       /* that of a PLUGIN */
    uint32_t is_sparse;       /* JSON has the setting only if it differs from its default */
};

#define WORDS(...) .words = ((const char *const[]){__VA_ARGS__, NULL})
#define ROW(is_alterable_, name_, kind_, member, ...)                                              \
    {.name = #name_,                                                                               \
     .kind = KIND_##kind_,                                                                         \
     .is_alterable = (is_alterable_),                                                              \
     .offset = offsetof(struct meta_spec, member),                                                 \
     .size = sizeof((struct meta_spec *)NULL)->member,                                             \
     __VA_ARGS__},
#define FIXED_ROW(name, schema, ...)     ROW(0, name, __VA_ARGS__)
#define ALTERABLE_ROW(name, schema, ...) ROW(1, name, __VA_ARGS__)
#define NAME_OF(name, ...)               #name,

/* In the order in which they are read and written. The replication factor comes before min ISR,
 * whose default it sets. */
static const struct table_setting ROWS[] = {
    ROW(0, partitions, COUNT, partitions, .min = 1, .max = KVS_PARTITION_COUNT_MAX, .fallback = 8)
        TABLE_SETTINGS(FIXED_ROW, ALTERABLE_ROW, ALTERABLE_ROW)};
#define ROWS_END (ROWS + KVS_ARRAY_COUNT(ROWS))

#define INDEX_LISTS "indexes", "add_indexes", "drop_indexes"
static const char *const MEMBERS[] = {"name", "partitions",
                                      TABLE_SETTINGS(NAME_OF, NAME_OF, NAME_OF) INDEX_LISTS, NULL};
static const char *const INDEX_MEMBERS[] = {"name", "type", "path", "unique", "id", NULL};
static const char *const INDEX_TYPES[] = {"string", "number", NULL};
static const char *const UNIQUE_WORDS[] = {"partition_key", "table", NULL}; /* enum meta_unique */

static int is_text(const struct table_setting *s)
{
    return s->kind == KIND_PLUGIN || s->kind == KIND_TEXT;
}

static const char *text_fallback(const struct table_setting *s)
{
    return s->kind == KIND_PLUGIN ? s->plugin : "";
}

/* The value of a setting that is no text. */
static uint64_t number_get(const struct meta_spec *spec, const struct table_setting *s)
{
    const void *at = (const char *)spec + s->offset;

    return s->size == sizeof(uint32_t) ? *(const uint32_t *)at : *(const uint64_t *)at;
}

static void number_set(struct meta_spec *spec, const struct table_setting *s, uint64_t n)
{
    void *at = (char *)spec + s->offset;

    if (s->size == sizeof(uint32_t)) {
        *(uint32_t *)at = (uint32_t)n;
    } else {
        *(uint64_t *)at = n;
    }
}

static int copy_text(char *dst, size_t size, const char *text)
{
    size_t len = strlen(text);

    if (len >= size) {
        return KVS_EINVAL;
    }
    memcpy(dst, text, len + 1);
    return 0;
}

int spec_name_valid(const char *name)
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
    spec->min_isr = factor > 1 ? 2 : 1; /* unless the body sets it: see ROWS */
}

void spec_defaults(struct meta_spec *spec, uint32_t active_nodes)
{
    memset(spec, 0, sizeof *spec);
    for (const struct table_setting *s = ROWS; s < ROWS_END; s++) {
        if (is_text(s)) {
            (void)copy_text((char *)spec + s->offset, s->size, text_fallback(s));
        } else {
            number_set(spec, s, s->fallback);
        }
    }
    set_replication_factor(spec, active_nodes < 3 ? (active_nodes == 0 ? 1 : active_nodes) : 3);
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
    char all[120] = "", guess[KVS_GUESS_SIZE];

    for (uint32_t i = 0; words[i] != NULL; i++) {
        if (text != NULL && strcmp(words[i], text) == 0) {
            *ret_i = i;
            return 0;
        }
        (void)snprintf(all + strlen(all), sizeof all - strlen(all), "%s'%s'", i == 0 ? "" : ", ",
                       words[i]);
    }
    return text == NULL ? kvs_err(err, KVS_EINVAL, "'%s' must be one of %s", name, all)
                        : kvs_err(err, KVS_EINVAL, "'%s' must be one of %s, not '%.32s'%s", name,
                                  all, text, kvs_guess(kvs_slice_str(text), words, guess));
}

static int parse_plugin_name(const json_t *v, const char *member, char *dst, size_t size,
                             struct kvs_error *err)
{
    const char *text = json_string_value(v);

    if (text == NULL || text[0] == '\0' ||
        strspn(text, "abcdefghijklmnopqrstuvwxyz0123456789-") != strlen(text) ||
        copy_text(dst, size, text) != 0) {
        return kvs_err(err, KVS_EINVAL, "'%s' must be the name of a plugin", member);
    }
    return 0;
}

static int parse_text(const json_t *v, const char *member, char *dst, size_t size,
                      struct kvs_error *err)
{
    size_t len = json_string_length(v);

    if (!json_is_string(v) || len >= size || strlen(json_string_value(v)) != len) {
        return kvs_err(err, KVS_EINVAL, "'%s' must be a text of at most %zu bytes", member,
                       size - 1);
    }
    memset(dst, 0, size);
    memcpy(dst, json_string_value(v), len);
    return 0;
}

static int parse_ttl(const json_t *v, const char *name, uint64_t *ret_ms, struct kvs_error *err)
{
    const char *text = json_string_value(v);

    if (text != NULL && strcmp(text, "none") == 0) {
        *ret_ms = 0;
        return 0;
    }
    if (text == NULL || kvs_duration_parse(kvs_slice(text, json_string_length(v)), ret_ms) != 0 ||
        *ret_ms == 0) {
        return kvs_err(err, KVS_EINVAL, "'%s' must be a duration such as '30s', or 'none'", name);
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

/* In a valid path, all commas outside of quotes separate members. */
static uint32_t member_count_of(const char *path)
{
    uint32_t count = 1;
    char quote = '\0';

    for (const char *p = path; index_path_has_members(path) && *p != '\0'; p++) {
        if (quote == '\0') {
            count += *p == ',';
            quote = *p == '"' || *p == '\'' ? *p : '\0';
        } else if (*p == '\\' && p[1] != '\0') {
            p++;
        } else if (*p == quote) {
            quote = '\0';
        }
    }
    return count;
}

/* Reads the `type` of an index whose path is known. */
static int parse_types(const json_t *v, struct meta_index *ix, struct kvs_error *err)
{
    uint32_t count = member_count_of(ix->path), given = 0;
    struct kvs_slice rest = kvs_slice(json_string_value(v), json_string_length(v));

    if (count > INDEX_MEMBERS_MAX) {
        return kvs_err(err, KVS_EINVAL, "'path' of index '%s' can list at most %u paths", ix->name,
                       INDEX_MEMBERS_MAX);
    }
    if (v == NULL) {
        return 0;
    }
    if (count == 1) {
        return parse_word(v, "type", INDEX_TYPES, &ix->type, err);
    }
    for (; rest.len > 0 && given < count; given++) {
        int type = kvs_word_index(kvs_list_next(&rest, ','), INDEX_TYPES);

        if (type < 0) {
            break;
        }
        ix->type |= (uint32_t)type << given;
    }
    if (given < count || rest.len > 0) {
        return kvs_err(err, KVS_EINVAL,
                       "index '%s' has %u paths, so its 'type' must list as many of 'string' and "
                       "'number', separated by commas",
                       ix->name, count);
    }
    return 0;
}

static json_t *types_json(const struct meta_index *ix)
{
    char text[INDEX_MEMBERS_MAX * sizeof "string"] = "";
    uint32_t count = member_count_of(ix->path);

    for (uint32_t i = 0; i < count; i++) {
        (void)snprintf(text + strlen(text), sizeof text - strlen(text), "%s%s", i == 0 ? "" : ",",
                       INDEX_TYPES[ix->type >> i & 1]);
    }
    return json_string(text);
}

static int parse_unique(const json_t *v, struct meta_index *ix, struct kvs_error *err)
{
    uint32_t word = 0;
    int rc;

    if (v == NULL || json_is_null(v)) {
        return 0;
    }
    rc = parse_word(v, "unique", UNIQUE_WORDS, &word, err);
    if (rc == 0) {
        ix->unique = UNIQUE_PER_PARTITION_KEY + word;
    }
    return rc;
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
    if (path != NULL && !json_is_null(path)) {
        const char *text = json_string_value(path);

        if (text != NULL && index_path_has_members(text) && strlen(text) >= sizeof ix->path) {
            return kvs_err(err, KVS_EINVAL, "'path' of index '%s' can have at most %u bytes", name,
                           INDEX_PATH_SIZE - 1);
        }
        if (text == NULL || (text[0] != '/' && text[0] != '\0' && !index_path_has_members(text)) ||
            copy_text(ix->path, sizeof ix->path, text) != 0) {
            return kvs_err(err, KVS_EINVAL,
                           "'path' of index '%s' must be a JSON Pointer such as '/a/b', or paths "
                           "such as '$.a.b,$.c'",
                           name);
        }
    }
    rc = parse_types(type, ix, err);
    return rc != 0 ? rc : parse_unique(json_object_get(v, "unique"), ix, err);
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
        if (before != NULL && before->type == now->type && before->unique == now->unique &&
            strcmp(before->path, now->path) == 0) {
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

static int parse_indexes(const json_t *list, const char *key, struct meta_spec *spec,
                         uint32_t *next_id, struct kvs_error *err)
{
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

static int parse_value(const struct table_setting *s, const json_t *v, struct meta_spec *spec,
                       struct kvs_error *err)
{
    uint64_t n = 0;
    uint32_t i = 0;
    int rc = 0;

    switch (s->kind) {
    case KIND_PLUGIN:
        return parse_plugin_name(v, s->name, (char *)spec + s->offset, s->size, err);
    case KIND_TEXT:
        return parse_text(v, s->name, (char *)spec + s->offset, s->size, err);
    case KIND_FLAG:
        if (!json_is_boolean(v)) {
            return kvs_err(err, KVS_EINVAL, "'%s' must be true or false", s->name);
        }
        n = json_is_true(v);
        break;
    case KIND_COUNT:
        rc = parse_count(v, s->name, s->min, s->max, &n, err);
        break;
    case KIND_WORD:
        rc = parse_word(v, s->name, s->words, &i, err);
        n = i;
        break;
    case KIND_TTL:
        rc = parse_ttl(v, s->name, &n, err);
        break;
    }
    if (rc == 0) {
        number_set(spec, s, n);
    }
    return rc;
}

/* null (RFC 7396) selects the default, for a new table with as many replicas as `spec`. */
static int parse_setting(const struct table_setting *s, const json_t *v, struct meta_spec *spec,
                         struct kvs_error *err)
{
    struct meta_spec fresh;
    int rc = 0;

    if (json_is_null(v)) {
        spec_defaults(&fresh, 0);
        set_replication_factor(&fresh, spec->replication_factor);
        memcpy((char *)spec + s->offset, (const char *)&fresh + s->offset, s->size);
    } else {
        rc = parse_value(s, v, spec, err);
    }
    if (rc == 0 && s->offset == offsetof(struct meta_spec, replication_factor)) {
        set_replication_factor(spec, spec->replication_factor);
    }
    return rc;
}

static int refuse_change(const char *member, struct kvs_error *err)
{
    return kvs_err(err, KVS_EINVAL, "'%s' of a table cannot be changed", member);
}

int spec_parse(const json_t *body, uint32_t mode, struct meta_spec *spec, char *name,
               uint32_t *next_index_id, const char **ret_member, struct kvs_error *err)
{
    static const char *const LISTS[] = {INDEX_LISTS};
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
    } else if (json_object_get(body, "name") != NULL) {
        *ret_member = "name";
        return refuse_change("name", err);
    }
    /* In a fixed order, not that of the client, so that the same body always gives the same
     * state. */
    for (const struct table_setting *s = ROWS; s < ROWS_END && rc == 0; s++) {
        const json_t *v = json_object_get(body, s->name);

        if (v != NULL) {
            rc = mode == SPEC_ALTER && !s->is_alterable ? refuse_change(s->name, err)
                                                        : parse_setting(s, v, spec, err);
            *ret_member = rc == 0 ? "" : s->name;
        }
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(LISTS) && rc == 0; i++) {
        const json_t *list = json_object_get(body, LISTS[i]);

        rc = list == NULL ? 0 : parse_indexes(list, LISTS[i], spec, next_index_id, err);
        *ret_member = rc == 0 ? "" : LISTS[i];
    }
    return rc;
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

static int slots_check(const struct meta_spec *spec, const struct meta_spec *before,
                       struct kvs_error *err)
{
    if (before != NULL && before->partitions > 1 && spec->slots != before->slots) {
        return kvs_err(err, KVS_EINVAL,
                       "'slots' can be changed only while a table has one partition, because it "
                       "decides where the items are");
    }
    if (spec->slots == SLOTS_WARN && spec->partitions > 1) {
        return kvs_err(err, KVS_EINVAL,
                       "'slots' can be 'warn' only with one partition: set it to 'on' for %u",
                       spec->partitions);
    }
    if (spec->slots == SLOTS_ON && spec->partitions > SLOTS_PARTITIONS_MAX) {
        return kvs_err(err, KVS_EINVAL, "a table with 'slots' has at most %u 'partitions'",
                       SLOTS_PARTITIONS_MAX);
    }
    return 0;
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
    if (spec_risks_duplicates(spec)) {
        return kvs_err(err, KVS_EINVAL,
                       "an index with 'unique': 'table' needs 'durability': 'always', because a "
                       "power loss could otherwise leave two items with the same value");
    }
    return slots_check(spec, before, err);
}

static json_t *indexes_json(const struct meta_spec *spec)
{
    json_t *list = json_array();

    for (uint32_t i = 0; list != NULL && i < spec->index_count; i++) {
        const struct meta_index *ix = &spec->indexes[i];
        json_t *o = json_pack("{s:s, s:o, s:i}", "name", ix->name, "type", types_json(ix), "id",
                              (int)ix->id);

        if (ix->path[0] != '\0') {
            (void)json_object_set_new(o, "path", json_string(ix->path));
        }
        if (ix->unique != UNIQUE_NOWHERE) {
            (void)json_object_set_new(
                o, "unique", json_string(UNIQUE_WORDS[ix->unique - UNIQUE_PER_PARTITION_KEY]));
        }
        if (json_array_append_new(list, o) != 0) {
            json_decref(list);
            return NULL;
        }
    }
    return list;
}

static json_t *setting_json(const struct meta_spec *spec, const struct table_setting *s)
{
    uint64_t n = is_text(s) ? 0 : number_get(spec, s);
    char ttl[32];

    switch (s->kind) {
    case KIND_PLUGIN:
    case KIND_TEXT:
        return json_string((const char *)spec + s->offset);
    case KIND_FLAG:
        return json_boolean(n != 0);
    case KIND_WORD:
        return json_string(s->words[n]);
    case KIND_TTL:
        return json_string(n == 0 ? "none" : kvs_duration_text(n, ttl));
    default:
        return json_integer((json_int_t)n);
    }
}

static int is_default(const struct meta_spec *spec, const struct table_setting *s)
{
    return is_text(s) ? strcmp((const char *)spec + s->offset, text_fallback(s)) == 0
                      : number_get(spec, s) == s->fallback;
}

json_t *spec_json(const struct meta_spec *spec)
{
    json_t *o = json_object();
    int rc = 0;

    for (const struct table_setting *s = ROWS; s < ROWS_END; s++) {
        if (s->is_sparse == 0 || !is_default(spec, s)) {
            rc |= json_object_set_new(o, s->name, setting_json(spec, s));
        }
    }
    if (rc != 0 || json_object_set_new(o, "indexes", indexes_json(spec)) != 0) {
        json_decref(o);
        return NULL;
    }
    return o;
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
