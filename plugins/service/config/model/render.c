/* SPDX-License-Identifier: MIT
 *
 * Writes values as JSON; see model.h. Recursion is limited to CONFIG_DEPTH_MAX. */
#include "model.h"

#include <stdio.h>

/* Appends the name that a member from tree_next has in `map`. */
static void put_name(struct kvs_buf *b, const struct value *map, const struct value *v)
{
    struct kvs_slice name = tree_name(v);

    if (v->parent != map) {
        put_name(b, map, v->parent);
        kvs_buf_append_str(b, v->parent->self == v ? "" : ".");
    }
    kvs_buf_append(b, name.ptr, name.len);
}

static void put_name_json(struct kvs_buf *b, const struct value *map, const struct value *v)
{
    struct kvs_buf name;

    if (v->parent == map) {
        kvs_json_str(b, tree_name(v));
        return;
    }
    kvs_buf_init(&name, b->host, b->tag);
    put_name(&name, map, v);
    kvs_json_str(b, kvs_buf_slice(&name));
    b->failed |= name.failed;
    kvs_buf_fini(&name);
}

void value_json(struct kvs_buf *b, const struct value *v, enum door door)
{
    int is_map = v->kind == VALUE_MAP, is_single = v->kind != VALUE_LIST && !is_map;

    if (v->kind == VALUE_PLAIN) {
        kvs_buf_append(b, v->text.ptr, v->text.len);
        return;
    }
    if (v->kind == VALUE_GAP || (v->kind == VALUE_NULL && door == DOOR_OWN)) {
        kvs_buf_append_str(b, "null");
        return;
    }
    /* Spring has no empty maps or lists. */
    if (is_single || (v->count == 0 && door == DOOR_SPRING)) {
        kvs_json_str(b, v->kind == VALUE_TEXT ? v->text : kvs_slice("", 0));
        return;
    }
    kvs_buf_append_str(b, is_map ? "{" : "[");
    for (const struct value *c = tree_next(v, NULL); c != NULL; c = tree_next(v, c)) {
        kvs_json_comma(b);
        if (is_map) {
            put_name_json(b, v, c);
            kvs_buf_append_str(b, ":");
        }
        value_json(b, c, door);
    }
    kvs_buf_append_str(b, is_map ? "}" : "]");
}

/* Writes the origins of all values. `path` has the names of the parents, separated by dots. */
static void put_origins(struct kvs_buf *b, const struct value *v, struct kvs_buf *path)
{
    size_t len = path->len;
    char place[160];

    for (const struct value *c = tree_next(v, NULL); c != NULL; c = tree_next(v, c)) {
        path->len = len;
        kvs_buf_append_str(path, len == 0 ? "" : ".");
        put_name(path, v, c);
        if (c->kind == VALUE_MAP && c->child != NULL) {
            put_origins(b, c, path);
            continue;
        }
        kvs_buf_append_str(b, buf_ends_with(b, '{') ? "" : ",");
        kvs_json_str(b, kvs_buf_slice(path));
        (void)snprintf(place, sizeof place, "%.120s:%u:%u", c->path, c->line, c->column);
        config_text_mend(place);
        kvs_buf_append_str(b, ":");
        kvs_json_str(b, kvs_slice_str(place));
    }
    path->len = len;
}

void value_origins(struct kvs_buf *b, const struct value *root)
{
    struct kvs_buf path;

    kvs_buf_init(&path, b->host, b->tag);
    kvs_buf_append_str(b, "{");
    put_origins(b, root, &path);
    kvs_buf_append_str(b, "}");
    b->failed |= path.failed;
    kvs_buf_fini(&path);
}
