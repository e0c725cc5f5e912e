/* SPDX-License-Identifier: MIT
 *
 * Builds our tree from the JSON that a config server has written; see conf.h.
 *
 * libyaml refuses some JSON, such as long keys and the character DEL. Jansson would change numbers,
 * and drop one of the two `origins` of a setting with two spellings. */
#include "base/mem.h"
#include "conf/conf.h"
#include "kvs/method.h"

struct reader {
    struct kvs__conf *conf;
    const struct kvs__source *source;
    struct kvs_json_reader json;
};

static struct kvs__node *read_node(struct reader *r, uint32_t depth);

static void skip_value(struct reader *r)
{
    struct kvs_json_value v;

    if (kvs_json_read(&r->json, &v) == 0) {
        (void)kvs_json_skip(&r->json, &v); /* kvs_json_end reports a failure */
    }
}

/* Whether to skip a member of the maps `config` and `origins` in a response. They also have
 * sections for other programs, which need not be valid here: for example, they may use variables
 * that are not set. */
static int is_foreign(const struct reader *r, struct kvs_slice name, uint32_t depth)
{
    static const char *const OURS[] = {"node", "plugins", NULL};

    return r->source->is_served && depth == 1 &&
           kvs_word_index(kvs_list_next(&name, '.'), OURS) < 0;
}

static void read_map(struct reader *r, struct kvs__node *n, uint32_t depth)
{
    struct kvs__node **tail = &n->child;
    struct kvs_slice name;
    uint32_t count = 0;

    n->kind = KVS__NODE_MAP;
    while (kvs_json_member(&r->json, &count, &name) > 0) {
        struct kvs__node *child;

        if (is_foreign(r, name, depth)) {
            skip_value(r);
            continue;
        }
        child = read_node(r, depth + 1);
        child->key = kvs__conf_strdup(r->conf, name.ptr, name.len);
        if (name.len == 0 || strlen(child->key) < name.len) {
            kvs__node_refuse(r->conf, child, KVS__CONF_BAD_KEY);
            continue;
        }
        *tail = child;
        tail = &child->next;
    }
}

static void read_list(struct reader *r, struct kvs__node *n, uint32_t depth)
{
    struct kvs__node **tail = &n->child;
    uint32_t count = 0;

    n->kind = KVS__NODE_LIST;
    while (kvs_json_element(&r->json, &count) > 0) {
        *tail = read_node(r, depth + 1);
        tail = &(*tail)->next;
    }
}

static void read_scalar(struct reader *r, struct kvs__node *n, struct kvs_slice text)
{
    n->kind = KVS__NODE_SCALAR;
    n->text = kvs__conf_strdup(r->conf, text.ptr, text.len);
    if (strlen(n->text) < text.len) {
        kvs__node_refuse(r->conf, n, KVS__CONF_HAS_NUL);
    }
    kvs__variables_replace(r->conf, n);
}

/* KVS__CONF_DEPTH_MAX limits the recursion. */
static struct kvs__node *read_node(struct reader *r, uint32_t depth)
{
    struct kvs__node *n = kvs__conf_alloc(r->conf, sizeof *n);
    struct kvs_json_value v;

    n->source = r->source;
    n->line = n->key_line = 1; /* the text counts as one line */
    n->col = n->key_col = (uint32_t)(r->json.at - r->json.begin) + 1;
    if (depth > KVS__CONF_DEPTH_MAX) {
        kvs__node_refuse(r->conf, n, KVS__CONF_TOO_DEEP);
        skip_value(r);
        return n;
    }
    if (kvs_json_read(&r->json, &v) != 0) {
        return n;
    }
    switch (v.type) {
    case KVS_JSON_OBJECT:
        read_map(r, n, depth);
        break;
    case KVS_JSON_ARRAY:
        read_list(r, n, depth);
        break;
    case KVS_JSON_TRUE:
    case KVS_JSON_FALSE:
        read_scalar(r, n, kvs_slice_str(v.type == KVS_JSON_TRUE ? "true" : "false"));
        break;
    case KVS_JSON_NUMBER:
    case KVS_JSON_STRING:
        read_scalar(r, n, v.text);
        break;
    default:
        break;
    }
    return n;
}

struct kvs__node *kvs__json_parse(struct kvs__conf *c, const struct kvs__source *source)
{
    struct reader r = {.conf = c, .source = source};
    struct kvs_arena arena;
    struct kvs__node *root;
    char message[200];

    kvs_arena_init(&arena, kvs__mem_host(), NULL, 0);
    kvs_json_begin(&r.json, kvs_slice_str(source->text), &arena);
    root = read_node(&r, 0);
    if (kvs_json_end(&r.json) != 0) {
        (void)snprintf(message, sizeof message, "this is not JSON: %s", r.json.wrong);
        kvs__conf_unreadable_at(c, source, 0, 0, message);
        root = NULL;
    }
    kvs_arena_fini(&arena);
    return root;
}
