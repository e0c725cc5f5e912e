/* SPDX-License-Identifier: MIT
 *
 * Reads the values of YAML documents; see model.h. Aliases and `<<` are expanded: a map's own keys
 * take precedence over merged ones, and earlier merged maps over later ones. Everything that is
 * expanded counts towards the limits, even if it is empty or hidden. */
#include <stdlib.h>

#include "yaml_private.h"

#define NOT_A_MAP "'<<' takes a map, or a list of maps: '<<: *name'"

struct yaml {
    struct reader *r;
    struct kvs_buf key, own; /* the names of the current value; see struct value */
    size_t dotted_len;
};

static int complain(const struct yaml *y, const struct node *at, const char *what)
{
    return reader_complain(y->r, at->line, at->column, what);
}

static int count_one(struct yaml *y, const struct node *at)
{
    return ++y->r->value_count > CONFIG_VALUE_MAX ? complain(y, at, CONFIG_TOO_MANY) : 0;
}

/* The node that an alias refers to, which is NULL if there is none. */
static const struct node *followed(const struct node *n)
{
    return n->kind == NODE_ALIAS ? n->child : n;
}

static int has_tag(const struct node *n, const char *tag)
{
    return n->tag != NULL && strcmp(n->tag, tag) == 0;
}

/* ---- maps ------------------------------------------------------------------------------------ */

struct pair {
    const struct node *key, *value;
    uint32_t map; /* 0: in the map itself; otherwise the merged map, by falling precedence */
    uint32_t order, hidden;
};

struct pairs {
    struct pair *list;
    uint32_t count, room, map_count;
};

static int by_order(const void *a, const void *b)
{
    const struct pair *x = a, *y = b;

    return x->order < y->order ? -1 : x->order > y->order;
}

static int by_name(const void *a, const void *b)
{
    const struct pair *x = a, *y = b;
    int c = kvs_slice_cmp(x->key->text, y->key->text);

    return c != 0 ? c : x->map != y->map ? (x->map < y->map ? -1 : 1) : by_order(a, b);
}

static int add_pair(struct yaml *y, struct pairs *all, const struct pair *one)
{
    if (all->count == all->room) {
        uint32_t room = 2 * all->room + 4;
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

static int gather(struct yaml *y, struct pairs *all, const struct node *map, uint32_t depth);

/* Adds the members of the maps that `<<: *x` or `<<: [*x, *y]` merges into this one. */
static int gather_merged(struct yaml *y, struct pairs *all, const struct node *value,
                         uint32_t depth)
{
    const struct node *from = followed(value);
    int rc = 0;

    if (from != NULL && from->kind == NODE_MAP) {
        return gather(y, all, from, depth);
    }
    if (from == NULL || from->kind != NODE_LIST) {
        return complain(y, value, NOT_A_MAP);
    }
    for (const struct node *n = from->child; rc == 0 && n != NULL; n = n->next) {
        const struct node *map = followed(n);

        rc = map == NULL || map->kind != NODE_MAP
                 ? complain(y, value, NOT_A_MAP)
                 : count_one(y, n) != 0 || gather(y, all, map, depth) != 0;
    }
    return rc;
}

static const char *key_check(const struct node *key)
{
    if (key == NULL || (key->kind != NODE_TEXT && (key->kind != NODE_WORD || key->text.len == 0))) {
        return "a key must be a scalar";
    }
    return key->text.len > CONFIG_KEY_MAX                       ? CONFIG_KEY_TOO_LONG
           : memchr(key->text.ptr, '\0', key->text.len) != NULL ? "a key must not contain \\0"
                                                                : NULL;
}

/* Collects all members of a map, and of those merged into it. Recursion is limited to
 * CONFIG_DEPTH_MAX. */
static int gather(struct yaml *y, struct pairs *all, const struct node *map, uint32_t depth)
{
    uint32_t number = all->map_count++;
    int rc = depth > CONFIG_DEPTH_MAX ? complain(y, map, "merges maps too deeply") : 0;

    for (const struct node *n = map->child; rc == 0 && n != NULL && n->next != NULL;
         n = n->next->next) {
        struct pair p = {.key = followed(n), .value = n->next, .map = number, .order = all->count};
        const char *wrong = key_check(p.key);

        if (wrong != NULL || count_one(y, n) != 0) {
            return wrong == NULL ? 1 : complain(y, n, wrong);
        }
        rc = p.key->kind == NODE_WORD && kvs_slice_eq_str(p.key->text, "<<")
                 ? gather_merged(y, all, p.value, depth + 1)
                 : add_pair(y, all, &p);
    }
    return rc;
}

/* Hides members overridden by own keys or earlier merged maps. Sorts the members first, because
 * comparing each key with all previous ones would take minutes for a large file. */
static int settle_pairs(struct yaml *y, struct pairs *all)
{
    qsort(all->list, all->count, sizeof *all->list, by_name);
    for (uint32_t i = 1; i < all->count; i++) {
        struct pair *one = &all->list[i], *before = one - 1;

        if (!kvs_slice_eq(one->key->text, before->key->text)) {
            continue;
        }
        if (one->map == 0) {
            return complain(y, one->key, "duplicate key");
        }
        one->hidden = 1;
    }
    qsort(all->list, all->count, sizeof *all->list, by_order);
    return 0;
}

/* ---- names ----------------------------------------------------------------------------------- */

/* Whether a key in quotes would otherwise be split. "[a.b]" and "list[0]" mean what they do for
 * Spring; YAML has no other way to write them. */
static int stays_whole(const struct node *key)
{
    struct kvs_slice s = key->text;
    const char *open = memchr(s.ptr, '[', s.len), *close = memchr(s.ptr, ']', s.len);
    int has_dot = memchr(s.ptr, '.', s.len) != NULL;

    if (key->kind != NODE_TEXT || (open == s.ptr && close == s.ptr + s.len - 1 && s.len > 2)) {
        return 0;
    }
    return s.len == 0 || has_dot ||
           (open != NULL && (s.ptr[s.len - 1] != ']' || open[1] < '0' || open[1] > '9'));
}

/* Appends a key to both names. For Spring, a key that is not text, such as 7 or true, is put in
 * brackets. */
static void push_key(struct yaml *y, const struct node *key)
{
    struct kvs_slice name = key->text;
    struct value word = {.kind = key->kind == NODE_WORD && !has_tag(key, "str") ? VALUE_WORD
                                                                                : VALUE_TEXT,
                         .text = name};
    size_t is_whole = y->r->door == DOOR_OWN && stays_whole(key);
    int is_bracket = name.ptr[0] == '[';

    kvs_buf_append_str(&y->own, y->own.len == 0 || (is_bracket && !is_whole) ? "" : ".");
    kvs_buf_append(&y->own, "", is_whole);
    kvs_buf_append(&y->own, name.ptr, name.len);
    kvs_buf_append(&y->own, "", is_whole);
    if (!is_whole && !is_bracket && memchr(name.ptr, '.', name.len) != NULL) {
        y->dotted_len = y->own.len;
    }
    value_settle(&word, DOOR_SPRING, y->r->arena);
    if (word.kind == VALUE_PLAIN) {
        kvs_buf_printf(&y->key, "[%.*s]", (int)word.text.len, word.text.ptr);
    } else {
        kvs_buf_append_str(&y->key, y->key.len == 0 || is_bracket ? "" : ".");
        kvs_buf_append(&y->key, name.ptr, name.len);
    }
}

/* ---- values ---------------------------------------------------------------------------------- */

static int read_node(struct yaml *y, const struct node *n, uint32_t depth);

/* Reads a map, or an !!omap, which is written as a list of maps. */
static int read_map(struct yaml *y, const struct node *map, uint32_t depth)
{
    size_t key_len = y->key.len, own_len = y->own.len, dotted_len = y->dotted_len;
    struct pairs all = {0};
    int rc = gather_merged(y, &all, map, 0);

    rc = rc != 0 || all.count == 0 ? rc : settle_pairs(y, &all);
    for (uint32_t i = 0; rc == 0 && i < all.count; i++) {
        const struct pair *p = &all.list[i];

        if (!p->hidden) {
            push_key(y, p->key);
            rc = read_node(y, p->value, depth + 1);
            y->key.len = key_len;
            y->own.len = own_len;
            y->dotted_len = dotted_len;
        }
    }
    return rc;
}

/* Reads a list, or a !!set, which is written as the keys of a map. */
static int read_list(struct yaml *y, const struct node *list, uint32_t depth)
{
    size_t key_len = y->key.len, own_len = y->own.len;
    uint32_t i = 0;
    int rc = 0;

    for (const struct node *n = list->child; rc == 0 && n != NULL;
         n = list->kind == NODE_MAP && n->next != NULL ? n->next->next : n->next) {
        kvs_buf_printf(&y->key, "[%u]", i);
        kvs_buf_printf(&y->own, "[%u]", i++);
        rc = count_one(y, n) != 0 || read_node(y, n, depth + 1) != 0;
        y->key.len = key_len;
        y->own.len = own_len;
    }
    return rc;
}

/* Returns the kind of value that a node is with its tag, or VALUE_GAP if the tag is unknown. */
static uint32_t kind_of(const struct node *n)
{
    static const uint32_t KINDS[] = {[NODE_WORD] = VALUE_WORD,
                                     [NODE_TEXT] = VALUE_TEXT,
                                     [NODE_MAP] = VALUE_MAP,
                                     [NODE_LIST] = VALUE_LIST};
    static const char *const WORDS[] = {"int", "float", "bool", "null", NULL};
    static const char *const SAME[] = {"map", "seq", "timestamp", "pairs", NULL};
    struct kvs_slice tag = kvs_slice_str(n->tag);
    int is_scalar = n->kind == NODE_WORD || n->kind == NODE_TEXT;

    if (n->tag == NULL || kvs_word_index(tag, SAME) >= 0) {
        return KINDS[n->kind];
    }
    if (kvs_word_index(tag, WORDS) >= 0) {
        return is_scalar ? VALUE_WORD : KINDS[n->kind];
    }
    if (has_tag(n, "str") || has_tag(n, "binary")) {
        return is_scalar ? VALUE_TEXT : VALUE_GAP;
    }
    return has_tag(n, "set") && n->kind == NODE_MAP     ? VALUE_LIST
           : has_tag(n, "omap") && n->kind == NODE_LIST ? VALUE_MAP
                                                        : VALUE_GAP;
}

/* Clients get bytes as base64 without white space. */
static struct kvs_slice without_space(struct kvs_arena *arena, struct kvs_slice text)
{
    char *out = kvs_arena_alloc(arena, text.len + 1);
    size_t len = 0;

    for (size_t i = 0; out != NULL && i < text.len; i++) {
        out[len] = text.ptr[i];
        len += text.ptr[i] != ' ' && text.ptr[i] != '\n';
    }
    return kvs_slice(out, len);
}

/* Reads a value of any kind. Recursion is limited to CONFIG_DEPTH_MAX. */
static int read_node(struct yaml *y, const struct node *n, uint32_t depth)
{
    const struct node *at = followed(n);
    struct value v = {.text = {"", 0}};

    if (at == NULL) {
        return complain(y, n, "this alias (*name) has no anchor (&name) above it");
    }
    v.kind = kind_of(at);
    if (depth > CONFIG_DEPTH_MAX || v.kind == VALUE_GAP) {
        return complain(
            y, at, v.kind == VALUE_GAP ? "this tag (!name) is not supported" : CONFIG_TOO_DEEP);
    }
    if (at->child != NULL) {
        return v.kind == VALUE_MAP ? read_map(y, at, depth) : read_list(y, at, depth);
    }
    if (v.kind == VALUE_WORD || v.kind == VALUE_TEXT) { /* aliases share the text */
        v.text = has_tag(at, "binary") ? without_space(y->r->arena, at->text) : at->text;
    }
    v.line = at->line;
    v.column = at->column;
    v.key = kvs_buf_slice(&y->key);
    v.own = kvs_buf_slice(&y->own);
    v.dotted_len = (uint32_t)y->dotted_len;
    return y->key.failed || y->own.failed || v.text.ptr == NULL ? reader_no_memory(y->r)
                                                                : reader_put(y->r, &v);
}

/* ---- documents ------------------------------------------------------------------------------- */

static int read_document(struct yaml *y, const struct node *root)
{
    const char *name = root->kind == NODE_MAP && !has_tag(root, "set") ? "" : "document";

    if (root->kind == NODE_WORD && root->text.len == 0) {
        return 0;
    }
    if (reader_begin(y->r) != 0) {
        return 1;
    }
    kvs_buf_clear(&y->key);
    kvs_buf_clear(&y->own);
    kvs_buf_append_str(&y->key, name);
    kvs_buf_append_str(&y->own, name);
    return root->kind == NODE_MAP && root->child == NULL ? 0 : read_node(y, root, 0);
}

/* Replaces r->text with a copy whose lines end with \n. */
static int text_take(struct reader *r, struct kvs_buf *text)
{
    if (reader_check_text(r) != 0) {
        return 1;
    }
    kvs_text_plain(text, r->text);
    if (text->failed) {
        return reader_no_memory(r);
    }
    for (size_t i = 0; i < text->len; i++) {
        text->ptr[i] = text->ptr[i] == '\r' ? '\n' : text->ptr[i];
    }
    r->text = kvs_buf_slice(text);
    return 0;
}

void yaml_read(struct reader *r)
{
    struct yaml y = {.r = r};
    struct node *root = NULL;
    struct kvs_buf text;
    int rc;

    kvs_buf_init(&text, r->arena->host, &config_memory);
    kvs_buf_init(&y.key, r->arena->host, &config_memory);
    kvs_buf_init(&y.own, r->arena->host, &config_memory);
    rc = text_take(r, &text);
    rc = rc != 0 ? rc : yaml_parse(r, &root);
    for (; rc == 0 && root != NULL; root = root->next) {
        rc = read_document(&y, root);
    }
    kvs_buf_fini(&y.key);
    kvs_buf_fini(&y.own);
    kvs_buf_fini(&text);
}
