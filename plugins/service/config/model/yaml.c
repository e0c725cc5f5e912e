/* SPDX-License-Identifier: MIT
 *
 * Parses YAML with libfyaml; see model.h. Anchors, aliases and `<<` are expanded: a map's own keys
 * take precedence over merged ones, and earlier merged maps over later ones. */
#include <libfyaml.h>
#include <stdlib.h>

#include "model.h"

struct yaml {
    struct reader *r;
    struct kvs_buf key, name; /* name of the current value: for clients of Spring, for our own */
    uint32_t strange;         /* parent keys that are not text, so that key and name differ */
};

/* ---- places ---------------------------------------------------------------------------------- */

/* Sets the position of a value. Maps and lists have none, and keep the one that was set before. */
static void locate(const struct yaml *y, struct value *v, struct fy_node *fyn)
{
    struct fy_token *token = fyn == NULL ? NULL : fy_node_get_scalar_token(fyn);
    const struct fy_mark *mark = token == NULL ? NULL : fy_token_start_mark(token);
    enum fy_node_style style = token == NULL ? FYNS_ANY : fy_node_get_style(fyn);

    /* Since 0.8, libfyaml has an empty token for a missing value. */
    if (mark == NULL || (style == FYNS_PLAIN && fy_token_get_text_length(token) == 0)) {
        return;
    }
    v->line = (uint32_t)mark->line + 1;
    v->column = (uint32_t)mark->column + 1;
    if (style == FYNS_SINGLE_QUOTED || style == FYNS_DOUBLE_QUOTED || fy_node_is_alias(fyn)) {
        v->column -= v->column > 1;
    } else if (style == FYNS_LITERAL || style == FYNS_FOLDED) {
        uint32_t column = kvs_yaml_block_column(y->r->text, mark->input_pos);

        v->line -= column > 0;
        v->column = column > 0 ? column : v->column;
    }
}

static int complain(const struct yaml *y, struct fy_node *at, const struct value *near,
                    const char *what)
{
    struct value v = *near;

    locate(y, &v, at);
    return reader_complain(y->r, v.line, v.column, what);
}

/* Returns the text of a scalar; ptr is NULL if it is not a scalar, or is empty. Lives as long as
 * the node. */
static struct kvs_slice scalar_text(const struct yaml *y, struct fy_node *fyn)
{
    struct fy_token *token = fy_node_get_scalar_token(fyn);
    const struct fy_mark *mark = token == NULL ? NULL : fy_token_start_mark(token);
    struct kvs_slice text;

    if (mark == NULL || !kvs_yaml_text(y->r->arena, y->r->text, mark->input_pos,
                                       (uint32_t)fy_node_get_style(fyn), &text)) {
        text.ptr = fy_node_get_scalar(fyn, &text.len);
    }
    return text;
}

/* ---- maps ------------------------------------------------------------------------------------ */

struct pair {
    struct kvs_slice name;
    struct fy_node *key, *value;
    uint32_t level, order; /* level 0: in the map itself; higher: in a map merged into it */
    uint32_t hidden, reserved;
};

struct pairs {
    struct pair *list;
    uint32_t count, room;
};

static int by_name(const void *a, const void *b)
{
    const struct pair *x = a, *y = b;
    int c = kvs_slice_cmp(x->name, y->name);

    return c != 0                 ? c
           : x->level != y->level ? (x->level < y->level ? -1 : 1)
           : x->order != y->order ? (x->order < y->order ? -1 : 1)
                                  : 0;
}

static int by_order(const void *a, const void *b)
{
    const struct pair *x = a, *y = b;

    return x->order < y->order ? -1 : x->order > y->order;
}

static int add_pair(struct yaml *y, struct pairs *all, const struct pair *one)
{
    if (all->count == all->room) {
        uint32_t room = 2 * all->room + 8;
        struct pair *more = kvs_arena_alloc(y->r->arena, room * sizeof *more);

        if (more == NULL) {
            return reader_no_memory(y->r);
        }
        if (all->count > 0) {
            memcpy(more, all->list, all->count * sizeof *more);
        }
        all->list = more;
        all->room = room;
    }
    all->list[all->count++] = *one;
    return 0;
}

/* The node that an alias refers to. */
static struct fy_node *followed(struct fy_node *fyn)
{
    return fyn != NULL && fy_node_is_alias(fyn) ? fy_node_resolve_alias(fyn) : fyn;
}

static int gather(struct yaml *y, struct pairs *all, struct fy_node *map, uint32_t level,
                  const struct value *near);

/* Adds the members of the maps that `<<: *x` or `<<: [*x, *y]` merges into this one. */
static int gather_merged(struct yaml *y, struct pairs *all, struct fy_node *value, uint32_t level,
                         const struct value *near)
{
    struct fy_node *from = followed(value), *item;
    void *at = NULL;
    int rc = 0;

    if (from != NULL && fy_node_is_mapping(from)) {
        return gather(y, all, from, level, near);
    }
    if (from == NULL || !fy_node_is_sequence(from)) {
        return complain(y, value, near, "'<<' takes a map, or a list of maps: '<<: *name'");
    }
    while (rc == 0 && (item = fy_node_sequence_iterate(from, &at)) != NULL) {
        item = followed(item);
        rc = item != NULL && fy_node_is_mapping(item)
                 ? gather(y, all, item, level, near)
                 : complain(y, value, near, "'<<' takes a map, or a list of maps: '<<: *name'");
    }
    return rc;
}

/* Collects all members of a map, and of those merged into it. Recursion is limited to
 * CONFIG_DEPTH_MAX. */
static int gather(struct yaml *y, struct pairs *all, struct fy_node *map, uint32_t level,
                  const struct value *near)
{
    struct fy_node_pair *one;
    void *at = NULL;
    int rc = level > CONFIG_DEPTH_MAX ? complain(y, map, near, "merges maps too deeply") : 0;

    while (rc == 0 && (one = fy_node_mapping_iterate(map, &at)) != NULL) {
        struct pair p = {.key = followed(fy_node_pair_key(one)),
                         .value = fy_node_pair_value(one),
                         .level = level,
                         .order = all->count};

        p.name = p.key == NULL ? p.name : scalar_text(y, p.key);
        if (p.name.len == 0 || memchr(p.name.ptr, '\0', p.name.len) != NULL) {
            return complain(y, p.key, near, "a key must be a scalar");
        }
        if (kvs_slice_eq_str(p.name, "<<") && fy_node_get_style(p.key) == FYNS_PLAIN) {
            rc = gather_merged(y, all, p.value, level + 1, near);
        } else if (++y->r->value_count > CONFIG_VALUE_MAX) {
            rc = complain(y, p.key, near, "a file can have at most 100000 values: split it");
        } else {
            rc = add_pair(y, all, &p);
        }
    }
    return rc;
}

/* Hides members overridden by own keys or earlier merged maps. Sorts the members first, because
 * comparing each key with all previous ones would take minutes for a large file. */
static int settle_pairs(struct yaml *y, struct pairs *all, const struct value *near)
{
    qsort(all->list, all->count, sizeof *all->list, by_name);
    for (uint32_t i = 1; i < all->count; i++) {
        struct pair *one = &all->list[i], *before = one - 1;

        if (!kvs_slice_eq(one->name, before->name)) {
            continue;
        }
        if (one->level == 0) {
            return complain(y, one->key, near, "duplicate key");
        }
        one->hidden = 1;
    }
    qsort(all->list, all->count, sizeof *all->list, by_order);
    return 0;
}

/* ---- values ---------------------------------------------------------------------------------- */

static int read_node(struct yaml *y, struct fy_node *fyn, struct value *near, uint32_t depth);

/* Appends a key to the names for both kinds of clients. For those of Spring, a key that is not
 * text, such as 7 or true, is put in brackets. */
static void push_key(struct yaml *y, const struct pair *p)
{
    struct value word = {.kind = fy_node_get_style(p->key) == FYNS_PLAIN ? VALUE_WORD : VALUE_TEXT,
                         .text = p->name};
    int is_bracket = p->name.ptr[0] == '[';

    value_settle(&word, DOOR_SPRING, y->r->arena);
    kvs_buf_append_str(&y->name, y->name.len == 0 || is_bracket ? "" : ".");
    kvs_buf_append(&y->name, p->name.ptr, p->name.len);
    if (word.kind == VALUE_PLAIN) {
        y->strange++;
        kvs_buf_append_str(&y->key, "[");
        kvs_buf_append(&y->key, word.text.ptr, word.text.len);
        kvs_buf_append_str(&y->key, "]");
    } else {
        kvs_buf_append_str(&y->key, y->key.len == 0 || is_bracket ? "" : ".");
        kvs_buf_append(&y->key, p->name.ptr, p->name.len);
    }
}

static int read_map(struct yaml *y, struct fy_node *fyn, struct value *near, uint32_t depth)
{
    size_t key_len = y->key.len, name_len = y->name.len;
    uint32_t strange = y->strange;
    struct pairs all = {0};
    int rc = gather(y, &all, fyn, 0, near);

    rc = rc != 0 || all.count == 0 ? rc : settle_pairs(y, &all, near);
    for (uint32_t i = 0; rc == 0 && i < all.count; i++) {
        const struct pair *p = &all.list[i];
        const struct fy_mark *end = fy_token_end_mark(fy_node_get_scalar_token(p->key));
        struct value here = *near;

        if (p->hidden) {
            continue;
        }
        locate(y, &here, p->key);
        if (end != NULL) { /* for a missing value: after the colon */
            here.line = (uint32_t)end->line + 1;
            here.column = (uint32_t)end->column + 2;
        }
        push_key(y, p);
        rc = read_node(y, p->value, &here, depth + 1);
        y->key.len = key_len;
        y->name.len = name_len;
        y->strange = strange;
    }
    return rc;
}

static int read_list(struct yaml *y, struct fy_node *fyn, struct value *near, uint32_t depth)
{
    size_t key_len = y->key.len, name_len = y->name.len;
    struct fy_node *item;
    void *at = NULL;
    uint32_t i = 0;
    int rc = 0;

    while (rc == 0 && (item = fy_node_sequence_iterate(fyn, &at)) != NULL) {
        kvs_buf_printf(&y->key, "[%u]", i);
        kvs_buf_printf(&y->name, "[%u]", i++);
        rc = ++y->r->value_count > CONFIG_VALUE_MAX
                 ? complain(y, item, near, "a file can have at most 100000 values: split it")
                 : read_node(y, item, near, depth + 1);
        y->key.len = key_len;
        y->name.len = name_len;
    }
    return rc;
}

/* Applies !!str and similar tags where possible. */
static int apply_tag(struct yaml *y, struct fy_node *fyn, struct value *v)
{
    static const char *const SAME[] = {"int", "float", "bool", "null", "map", "seq", "timestamp"};
    size_t len = 0;
    const char *tag = fy_node_get_tag(fyn, &len);
    static const char CORE[] = "tag:yaml.org,2002:";
    struct kvs_slice name;

    if (tag == NULL || len == 0) {
        return 0;
    }
    name = kvs_slice(tag, len);
    if (len > sizeof CORE - 1 && memcmp(tag, CORE, sizeof CORE - 1) == 0) {
        name = kvs_slice(tag + sizeof CORE - 1, len - (sizeof CORE - 1));
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(SAME); i++) {
        if (kvs_slice_eq_str(name, SAME[i])) {
            v->kind = i < 4 && v->kind == VALUE_TEXT ? VALUE_WORD : v->kind;
            return 0;
        }
    }
    if (kvs_slice_eq_str(name, "str") && v->kind != VALUE_MAP) {
        v->kind = VALUE_TEXT;
        return 0;
    }
    return complain(y, fyn, v, "this tag (!name) is not supported");
}

static int put(struct yaml *y, struct value *v)
{
    v->key = kvs_buf_slice(&y->key);
    v->own = y->strange > 0 ? kvs_buf_slice(&y->name) : v->key;
    return y->key.failed || y->name.failed ? reader_no_memory(y->r) : reader_put(y->r, v);
}

/* Reads a value of any kind. near: the position to use if it has none of its own. Recursion is
 * limited to CONFIG_DEPTH_MAX. */
static int read_node(struct yaml *y, struct fy_node *fyn, struct value *near, uint32_t depth)
{
    struct fy_node *at = followed(fyn);
    struct value v = {.kind = VALUE_NULL, .line = near->line, .column = near->column};
    struct kvs_slice text = {NULL, 0};

    if (at == NULL && fyn != NULL) {
        return complain(y, fyn, near, "this alias (*name) has no anchor (&name) above it");
    }
    if (depth > CONFIG_DEPTH_MAX) {
        return complain(y, at, near, "is nested more than 50 levels deep; that is the limit");
    }
    locate(y, &v, at);
    v.kind = at == NULL                            ? VALUE_NULL
             : fy_node_is_mapping(at)              ? VALUE_MAP
             : fy_node_is_sequence(at)             ? VALUE_LIST
             : fy_node_get_style(at) == FYNS_PLAIN ? VALUE_WORD
                                                   : VALUE_TEXT;
    if (at != NULL && apply_tag(y, at, &v) != 0) {
        return 1;
    }
    if (at != NULL && fy_node_is_mapping(at) && !fy_node_mapping_is_empty(at)) {
        return read_map(y, at, near, depth);
    }
    if (at != NULL && fy_node_is_sequence(at) && !fy_node_sequence_is_empty(at)) {
        return read_list(y, at, near, depth);
    }
    text = v.kind == VALUE_WORD || v.kind == VALUE_TEXT ? scalar_text(y, at) : text;
    v.text = kvs_slice(kvs_arena_strdup(y->r->arena, text), text.len);
    return v.text.ptr == NULL ? reader_no_memory(y->r) : put(y, &v);
}

/* ---- errors ---------------------------------------------------------------------------------- */

static void report(struct reader *r, struct fy_diag *diag)
{
    uint32_t before = r->problems->count, line, column;
    struct fy_diag_error *e;
    void *at = NULL;

    if (kvs_yaml_find_blank(r->text, &line, &column)) {
        (void)reader_complain(r, line, column, KVS_YAML_BLANK);
        return;
    }
    while ((e = fy_diag_errors_iterate(diag, &at)) != NULL) {
        (void)reader_complain(
            r, e->line < 1 ? 1 : (uint32_t)e->line, e->column < 1 ? 1 : (uint32_t)e->column,
            kvs_yaml_at_variable(r->text, e->line, e->column) ? KVS_YAML_VARIABLE : e->msg);
    }
    if (r->problems->count == before) {
        (void)reader_complain(r, 1, 1, "this is not valid YAML");
    }
}

/* ---- documents ------------------------------------------------------------------------------- */

static int read_document(struct yaml *y, struct fy_node *root)
{
    struct value top = {.line = 1, .column = 1};
    size_t len = 0;

    if (root == NULL || (fy_node_is_scalar(root) && fy_node_get_style(root) == FYNS_PLAIN &&
                         (fy_node_get_scalar(root, &len) == NULL || len == 0))) {
        return 0; /* empty */
    }
    if (reader_begin(y->r) != 0) {
        return 1;
    }
    kvs_buf_clear(&y->key);
    kvs_buf_clear(&y->name);
    if (!fy_node_is_mapping(root)) {
        kvs_buf_append_str(&y->key, "document");
        kvs_buf_append_str(&y->name, "document");
    } else if (fy_node_mapping_is_empty(root)) {
        return 0;
    }
    return read_node(y, root, &top, 0);
}

void yaml_read(struct reader *r)
{
    size_t mark = r->text.len >= 3 && memcmp(r->text.ptr, "\xef\xbb\xbf", 3) == 0 ? 3 : 0;
    struct yaml y = {.r = r};
    struct fy_diag_cfg diag_cfg;
    struct fy_parse_cfg cfg = {.flags =
                                   FYPCF_QUIET | FYPCF_COLLECT_DIAG | FYPCF_ALLOW_DUPLICATE_KEYS};
    struct fy_parser *parser;
    struct fy_document *doc;
    int rc = 0;

    r->text = kvs_slice(r->text.ptr + mark, r->text.len - mark);
    fy_diag_cfg_default(&diag_cfg);
    diag_cfg.fp = NULL;
    cfg.diag = fy_diag_create(&diag_cfg);
    if (cfg.diag == NULL) {
        (void)reader_no_memory(r);
        return;
    }
    fy_diag_set_collect_errors(cfg.diag, true);
    kvs_buf_init(&y.key, r->arena->host, &config_memory);
    kvs_buf_init(&y.name, r->arena->host, &config_memory);
    parser = fy_parser_create(&cfg);
    if (parser != NULL && fy_parser_set_string(parser, r->text.ptr, r->text.len) == 0) {
        while (rc == 0 && (doc = fy_parse_load_document(parser)) != NULL) {
            rc = read_document(&y, fy_document_root(doc));
            fy_parse_document_destroy(parser, doc);
        }
    }
    if (parser == NULL) {
        (void)reader_no_memory(r);
    } else if (rc == 0 && fy_diag_got_error(cfg.diag)) {
        report(r, cfg.diag);
    }
    fy_parser_destroy(parser);
    fy_diag_destroy(cfg.diag);
    kvs_buf_fini(&y.key);
    kvs_buf_fini(&y.name);
}
