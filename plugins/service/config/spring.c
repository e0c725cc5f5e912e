/* SPDX-License-Identifier: MIT
 *
 * Builds the responses for clients of Spring Cloud Config, on a thread of the read queue (see
 * config.h).
 *
 *   sources   {"name":"shop","profiles":["prod"],..,"propertySources":[{"name":..,"source":{..}}]}:
 *             highest precedence first, flat, with placeholders. Clients merge them
 *   merged    one document as JSON, YAML or properties, placeholders resolved
 *   plain     any file, placeholders resolved */
#include "config.h"

#include <stdio.h>

#define PLAIN_MAX (16u << 20) /* maximum size of a file with resolved placeholders */

static int first_problem(const struct config_problems *problems, int rc, struct kvs_error *err)
{
    char text[400];

    return problems->count == 0
               ? rc
               : kvs_err(err, rc == KVS_EINVAL ? rc : KVS_ECONFLICT, "%s",
                         config_problem_text(&problems->list[0], text, sizeof text));
}

/* ---- sources --------------------------------------------------------------------------------- */

/* Clients assume that a source belongs to a profile if its name contains "-PROFILE" or ",PROFILE",
 * so the address of a repository must not contain that. */
static int is_misleading(const char *address, const struct asked *who)
{
    for (uint32_t i = 0; i < who->profile_count; i++) {
        size_t len = strlen(who->profiles[i]);

        for (const char *p = address; (p = strstr(p, who->profiles[i])) != NULL; p += len) {
            if (p > address && (p[-1] == '-' || p[-1] == ',')) {
                return 1;
            }
        }
    }
    return 0;
}

static void put_name(struct kvs_buf *b, struct config_ask *a, const struct document *d)
{
    char address[CONFIG_REPOSITORY_MAX + 1], number[40] = "";
    const char *path;

    if (strcmp(d->path, CONFIG_OVERRIDES) == 0) {
        kvs_json_str(b, kvs_slice_str(CONFIG_OVERRIDES));
        return;
    }
    (void)source_shown(a->loop->self->conf, address);
    if (is_misleading(address, &a->who)) {
        (void)snprintf(address, sizeof address, "repository");
    }
    if (d->is_one_of) {
        (void)snprintf(number, sizeof number, " (document #%u)", d->index);
    }
    path = kvs_arena_printf(&a->arena, "%s/%s%s", address, d->path, number);
    kvs_json_str(b, kvs_slice_str(path == NULL ? "" : path));
}

static void put_source(struct kvs_buf *b, struct config_ask *a, const struct document *d)
{
    int origins = (a->flags & MAKE_ORIGINS) != 0 && strcmp(d->path, CONFIG_OVERRIDES) != 0;

    kvs_buf_append_str(b, "{\"name\":");
    put_name(b, a, d);
    kvs_buf_append_str(b, ",\"source\":{");
    for (const struct value *v = d->root.child; v != NULL; v = v->next) {
        struct value settled = *v;

        value_settle(&settled, DOOR_SPRING, &a->arena);
        kvs_buf_append_str(b, v == d->root.child ? "" : ",");
        kvs_json_str(b, v->key);
        kvs_buf_append_str(b, origins ? ":{\"value\":" : ":");
        value_json(b, &settled, DOOR_SPRING);
        if (origins) {
            kvs_buf_printf(b, ",\"origin\":\"%u:%u\"}", v->line, v->column);
        }
    }
    kvs_buf_append_str(b, "}}");
}

int make_sources(struct config_ask *a, git_repository *repo, struct kvs_buf *b,
                 struct kvs_error *err)
{
    struct config_problems problems = {0};
    struct composed c;
    int rc = compose(a->loop->self, repo, a->content, &a->who, DOOR_SPRING, &a->arena, &c,
                     &problems, err);

    if (rc != 0) {
        return first_problem(&problems, rc, err);
    }
    kvs_buf_append_str(b, "{\"name\":");
    kvs_json_str(b, kvs_slice_str(a->application));
    kvs_buf_append_str(b, ",\"profiles\":[");
    for (uint32_t i = 0; i < a->who.profile_count; i++) {
        kvs_buf_append_str(b, i == 0 ? "" : ",");
        kvs_json_str(b, kvs_slice_str(a->who.profiles[i]));
    }
    kvs_buf_append_str(b, "],\"label\":");
    kvs_json_str(b, kvs_slice_str(a->who.label));
    kvs_buf_printf(b, ",\"version\":\"%s\",\"state\":\"\",\"propertySources\":[", a->version);
    for (uint32_t i = 0; i < c.count; i++) {
        kvs_buf_append_str(b, i == 0 ? "" : ",");
        put_source(b, a, c.list[i]);
    }
    kvs_buf_append_str(b, "]}");
    return 0;
}

/* ---- merged ---------------------------------------------------------------------------------- */

/* Values by key, in the order in which the keys first occurred. Lists are written last. A source
 * replaces a list of an earlier source as a whole, so `lists` has one complete list for each
 * name. */
struct merged {
    struct values all;
    struct value plain, lists;
};

/* Returns the name of the list in a key: "db.hosts" for "db.hosts[0].name", empty for other
 * keys. */
static struct kvs_slice list_of(struct kvs_slice key)
{
    const char *bracket = memchr(key.ptr, '[', key.len);

    return kvs_slice(key.ptr, bracket == NULL ? 0 : (size_t)(bracket - key.ptr));
}

static int put(struct merged *m, const struct value *v, uint32_t rank)
{
    struct kvs_slice name = list_of(v->key);
    int is_list = memchr(v->key.ptr, '[', v->key.len) != NULL;
    struct value *parent = is_list ? value_member(&m->all, &m->lists, name) : &m->plain, *at;

    if (parent != NULL && is_list && parent->rank != rank) {
        value_clear(parent);
        parent->kind = VALUE_LIST;
        parent->rank = rank;
    }
    at = parent == NULL ? NULL : value_member(&m->all, parent, v->key);
    if (at == NULL) {
        return KVS_ENOMEM;
    }
    value_copy(at, v);
    at->rank = rank;
    value_settle(at, DOOR_SPRING, m->all.arena);
    return 0;
}

static struct value *find(const void *among, struct kvs_slice key)
{
    const struct merged *m = among;
    struct kvs_slice name = list_of(key);
    const struct value *list = name.len == 0 ? NULL : value_find(&m->all, &m->lists, name);

    return list == NULL ? value_find(&m->all, &m->plain, key) : value_find(&m->all, list, key);
}

static int merge(struct config_ask *a, git_repository *repo, struct merged *m,
                 struct config_problems *problems, struct kvs_error *err)
{
    struct composed c;
    int rc = compose(a->loop->self, repo, a->content, &a->who, DOOR_SPRING, &a->arena, &c, problems,
                     err);

    *m = (struct merged){
        .all = {.arena = &a->arena}, .plain = {.kind = VALUE_MAP}, .lists = {.kind = VALUE_MAP}};
    for (uint32_t i = c.count; rc == 0 && i-- > 0;) {
        for (const struct value *v = c.list[i]->root.child; rc == 0 && v != NULL; v = v->next) {
            rc = kvs_slice_eq_str(v->key, "spring.profiles") ? 0 : put(m, v, c.count - i);
        }
    }
    return rc;
}

static struct resolver resolver_of(struct merged *m, struct config_problems *problems)
{
    return (struct resolver){.arena = m->all.arena,
                             .problems = problems,
                             .door = DOOR_SPRING,
                             .strict = 1,
                             .find = find,
                             .among = m};
}

static void put_properties(struct kvs_buf *b, const struct value *parent)
{
    for (const struct value *v = parent->child; v != NULL; v = v->next) {
        kvs_buf_append_str(b, b->len == 0 ? "" : "\n");
        kvs_buf_append(b, v->key.ptr, v->key.len);
        kvs_buf_append_str(b, ": ");
        kvs_buf_append(b, v->text.ptr, v->text.len);
    }
}

static int nest(struct tree *t, const struct value *parent, struct config_problems *problems)
{
    int rc = 0;

    for (const struct value *v = parent->child; rc == 0 && v != NULL; v = v->next) {
        rc = tree_put(t, v, v->rank, problems);
    }
    return rc;
}

/* Returns what the response contains. A document that is only a list or a string was read as a
 * value named `document`, so that value is returned instead of the map around it. */
static const struct value *document_of(const struct tree *t)
{
    const struct value *only = t->root.child;

    return t->root.count == 1 && only->self == NULL && kvs_slice_eq_str(only->name, "document")
               ? only
               : &t->root;
}

static int write_merged(struct config_ask *a, const struct merged *m, struct kvs_buf *b,
                        struct config_problems *problems)
{
    struct tree t;
    int rc;

    if (strcmp(a->path, "properties") == 0) {
        put_properties(b, &m->plain);
        for (const struct value *list = m->lists.child; list != NULL; list = list->next) {
            put_properties(b, list);
        }
        return 0;
    }
    tree_init(&t, DOOR_SPRING, &a->arena);
    rc = nest(&t, &m->plain, problems);
    for (const struct value *list = m->lists.child; rc == 0 && list != NULL; list = list->next) {
        rc = nest(&t, list, problems);
    }
    if (rc == 0 && t.root.count == 0 && strcmp(a->path, "json") == 0) {
        kvs_buf_append_str(b, "{}");
    } else if (rc == 0 && strcmp(a->path, "json") == 0) {
        value_json(b, &t.root, DOOR_SPRING);
    } else if (rc == 0) {
        value_yaml(b, document_of(&t), &a->arena);
    }
    return rc;
}

int make_merged(struct config_ask *a, git_repository *repo, struct kvs_buf *b,
                struct kvs_error *err)
{
    struct config_problems problems = {0};
    struct merged m;
    int rc = merge(a, repo, &m, &problems, err);
    struct resolver r = resolver_of(&m, &problems);

    if (rc == 0 && (a->flags & MAKE_RAW) == 0) {
        rc = values_resolve(&r, &m.plain);
        rc = rc != 0 ? rc : values_resolve(&r, &m.lists);
        rc = rc == KVS_ECONFLICT ? KVS_EINVAL : rc; /* a circular reference */
    }
    rc = rc != 0 ? rc : write_merged(a, &m, b, &problems);
    return first_problem(&problems, rc, err);
}

/* ---- plain files ----------------------------------------------------------------------------- */

int make_plain(struct config_ask *a, git_repository *repo, struct kvs_buf *b, struct kvs_error *err)
{
    struct config_problems problems = {0};
    const struct config *self = a->loop->self;
    const struct value blame = {.path = a->path, .text = kvs_slice_str(a->path)};
    struct kvs_slice bytes;
    const char *found = NULL;
    struct resolver r;
    struct merged m;
    int rc = compose_plain(self, repo, a->commit, &a->who, a->path, &a->arena, &found, &bytes, err);

    if (rc == 0 && compose_is_foreign(self, found, &a->who)) {
        return owners_refuse(found, err);
    }
    if (rc != 0 || (a->flags & (MAKE_RAW | MAKE_BYTES)) != 0 || !kvs_utf8_valid(bytes) ||
        memchr(bytes.ptr, '$', bytes.len) == NULL) {
        kvs_buf_append(b, bytes.ptr, rc == 0 ? bytes.len : 0);
        return rc;
    }
    rc = merge(a, repo, &m, &problems, err);
    r = resolver_of(&m, &problems);
    if (rc == 0) {
        rc = text_resolve(&r, &blame, bytes, PLAIN_MAX, b);
        rc = rc == KVS_ECONFLICT ? KVS_EINVAL : rc; /* a circular reference */
    }
    return first_problem(&problems, rc, err);
}
