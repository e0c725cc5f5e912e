/* SPDX-License-Identifier: MIT
 *
 * Merges the flat values of documents into a tree; see model.h.
 *
 * Maps are merged. Scalars and lists are replaced as a whole. A name can have a value and also
 * begin longer names, as in level.shop=WARN and level.shop.db=DEBUG. Then both are kept, and are
 * written as {"shop":"WARN","shop.db":"DEBUG"}.
 *
 * Only for our own clients, a later document can replace a map with a scalar, or a scalar with a
 * map, if both are nested in YAML without dots in their keys. A later null removes any map. */
#include "model.h"

#define GAP_MAX  10000u                 /* maximum number of list elements that were not set */
#define NODE_MAX (5 * CONFIG_VALUE_MAX) /* maximum number of values, maps and lists of a tree */
#define SELF     kvs_slice("", 1)       /* no key has this name */

/* ---- names ----------------------------------------------------------------------------------- */

/* A part of a key: "db", "[0]", or "[/x.y]" for a name that contains dots. */
struct part {
    struct kvs_slice name;
    int is_index;
    int is_dotted; /* it is written within or before a key with dots */
};

/* Returns the part at *p and moves *p after it. */
static struct part next_part(const char **p, const char *end)
{
    const char *from = *p, *close;
    struct part part = {{from, 0}, 0, 0};

    if (from == end) {
        return part;
    }
    if (*from == '\0' && (close = memchr(from + 1, '\0', (size_t)(end - from - 1))) != NULL) {
        part.name = kvs_slice(from + 1, (size_t)(close - from - 1));
        *p = close + 1;
    } else if (*from == '[' && (close = memchr(from, ']', (size_t)(end - from))) != NULL &&
               close > from + 1 && (close + 1 == end || close[1] == '.' || close[1] == '[')) {
        part.name = kvs_slice(from + 1, (size_t)(close - from - 1));
        part.is_index = part.name.len < 10;
        for (size_t i = 0; i < part.name.len; i++) {
            part.is_index &= part.name.ptr[i] >= '0' && part.name.ptr[i] <= '9';
        }
        *p = close + 1;
    } else {
        while (*p < end && **p != '.' && (**p != '[' || *p == from)) {
            ++*p;
        }
        part.name = kvs_slice(from, (size_t)(*p - from));
    }
    *p += *p < end && **p == '.';
    return part;
}

static int complain(const struct value *flat, struct config_problems *problems, const char *what)
{
    config_problem_add(problems, flat->path, flat->line, flat->column, "'%.*s' %s",
                       (int)(flat->key.len < 80 ? flat->key.len : 80), flat->key.ptr, what);
    return KVS_ECONFLICT;
}

/* Returns an element of a list. If necessary, creates it and the missing elements before it. */
static struct value *element(struct tree *t, struct value *list, struct kvs_slice index)
{
    uint32_t n = 0;

    for (size_t i = 0; i < index.len; i++) {
        n = 10 * n + (uint32_t)(index.ptr[i] - '0');
    }
    while (list->count <= n) {
        char *name = kvs_arena_printf(t->all.arena, "%u", list->count);
        struct value *v;

        if (list->count < n && t->gap_count++ >= GAP_MAX) {
            return NULL;
        }
        v = name == NULL ? NULL : value_member(&t->all, list, kvs_slice_str(name));
        if (v == NULL) {
            return NULL;
        }
        v->kind = VALUE_GAP;
    }
    while (index.len > 1 && index.ptr[0] == '0') { /* skip leading zeros, as in [007] */
        index = kvs_slice(index.ptr + 1, index.len - 1);
    }
    return value_find(&t->all, list, index);
}

void tree_init(struct tree *t, enum door door, struct kvs_arena *arena)
{
    *t = (struct tree){.all = {.arena = arena}, .door = door, .root = {.kind = VALUE_MAP}};
}

/* Returns the member of a map whose name is several parts, such as "shop.example", and moves *p
 * after it. Only names that are longer than `min_len` count. */
static struct value *whole_member(const struct tree *t, const struct value *map, const char **p,
                                  const char *end, size_t min_len)
{
    uint32_t parts = 0;

    for (const char *to = *p; map->has_whole && to <= end && parts < CONFIG_DEPTH_MAX; to++) {
        struct value *v;

        if ((to < end && *to != '.' && *to != '[') || parts++ == 0 ||
            (size_t)(to - *p) <= min_len) {
            continue;
        }
        v = value_find(&t->all, map, kvs_slice(*p, (size_t)(to - *p)));
        if (v != NULL) {
            *p = to + (to < end && *to == '.');
            return v;
        }
    }
    return NULL;
}

/* Recursion is limited by the depth of the tree. */
static struct value *find_below(const struct tree *t, const struct value *at, const char *p,
                                const char *end)
{
    const char *rest = p;
    struct value *v = value_find(&t->all, at, next_part(&rest, end).name), *found = NULL;
    size_t len = 0;

    do {
        found = v == NULL || rest == end ? v : find_below(t, v, rest, end);
        rest = p;
        v = found != NULL ? NULL : whole_member(t, at, &rest, end, len);
        len = v == NULL ? 0 : v->name.len;
    } while (v != NULL);
    return found;
}

struct value *tree_find(const struct tree *t, struct kvs_slice name)
{
    struct value *v = name.len == 0 || name.len > CONFIG_KEY_MAX
                          ? NULL
                          : find_below(t, &t->root, name.ptr, name.ptr + name.len);

    return v != NULL && v->self != NULL ? v->self : v;
}

const struct value *tree_next(const struct value *map, const struct value *v)
{
    while (v != NULL && v->next == NULL && v->parent != map) {
        v = v->parent;
    }
    v = v == NULL ? map->child : v->next;
    while (v != NULL && v->self != NULL && map->kind == VALUE_MAP) {
        v = v->child;
    }
    return v;
}

struct kvs_slice tree_name(const struct value *v)
{
    return v->parent->self == v ? kvs_slice("", 0) : v->name;
}

/* ---- merging --------------------------------------------------------------------------------- */

static int is_scalar(const struct value *v)
{
    return v->kind == VALUE_TEXT || v->kind == VALUE_PLAIN;
}

/* Whether `at`, which is not empty, remains when something of another kind gets its name. */
static int keeps_both(const struct tree *t, const struct value *at, uint32_t kind, uint32_t rank,
                      int is_dotted)
{
    if (at->rank == rank) {
        return 1;
    }
    return (at->kind == VALUE_MAP || kind == VALUE_MAP) &&
           (t->door == DOOR_SPRING || is_dotted || at->dotted_len > 0);
}

/* Turns a value into a map without losing it: the elements of a list become members, and a scalar
 * becomes `self`. */
static int make_map(struct tree *t, struct value *at)
{
    if (is_scalar(at)) {
        at->self = value_member(&t->all, at, SELF);
        if (at->self == NULL) {
            return KVS_ENOMEM;
        }
        value_copy(at->self, at);
        at->self->rank = at->rank;
    }
    at->kind = VALUE_MAP;
    return 0;
}

/* Prepares `at` for a member or an element. Returns 1, 0 if a document with higher precedence hides
 * that, or KVS_ENOMEM. The line and column of a map or list are those of its first value. */
static int enter(struct tree *t, struct value *at, uint32_t kind, const struct value *flat,
                 uint32_t rank, int is_dotted)
{
    int is_empty = !is_scalar(at) && at->count == 0;

    if (at->kind == kind && (kind == VALUE_MAP || at->rank == rank)) {
        /* it remains */
    } else if (!is_empty && keeps_both(t, at, kind, rank, is_dotted)) {
        if (make_map(t, at) != 0) {
            return KVS_ENOMEM;
        }
    } else if (at->rank > rank && (!is_empty || kind == VALUE_LIST)) {
        return 0;
    } else {
        value_clear(at);
        value_copy(
            at, &(struct value){
                    .kind = kind, .path = flat->path, .line = flat->line, .column = flat->column});
    }
    at->rank = at->rank > rank ? at->rank : rank;
    at->dotted_len |= (uint32_t)is_dotted;
    return 1;
}

static int set_leaf(struct tree *t, struct value *at, const struct value *leaf, uint32_t rank,
                    int is_dotted)
{
    if (at->count > 0 && is_scalar(leaf) && keeps_both(t, at, leaf->kind, rank, is_dotted)) {
        at->kind = VALUE_MAP;
        at->rank = at->rank > rank ? at->rank : rank;
        at->dotted_len |= (uint32_t)is_dotted;
        at->self = value_member(&t->all, at, SELF);
        at = at->self;
        if (at == NULL) {
            return KVS_ENOMEM;
        }
    } else if (at->count > 0 && !is_scalar(leaf) &&
               (at->rank == rank ||
                (at->kind == VALUE_MAP && (leaf->kind == VALUE_MAP || t->door == DOOR_SPRING)))) {
        return 0; /* an empty value adds nothing */
    }
    if (at->rank <= rank) {
        value_clear(at);
        value_copy(at, leaf);
        at->rank = rank;
        at->dotted_len = (uint32_t)is_dotted;
    }
    return 0;
}

/* Returns the child that the part at *p names, and moves *p after it. A key with dots also
 * overrides the same key in quotes. */
static struct value *child_take(struct tree *t, struct value *at, const struct part *part,
                                const char *from, const char **p, const char *end)
{
    struct value *whole = part->is_dotted ? whole_member(t, at, &from, end, 0) : NULL;

    if (whole != NULL) {
        *p = from;
        return whole;
    }
    if (at->kind == VALUE_LIST) {
        return element(t, at, part->name);
    }
    at->has_whole |= part->name.len > 0 && memchr(part->name.ptr, '.', part->name.len) != NULL;
    return value_member(&t->all, at, part->name);
}

/* A key in quotes also overrides the same key with dots. */
static int set_twin(struct tree *t, const struct value *at, const struct value *leaf, uint32_t rank)
{
    struct value *twin = at->parent->has_whole && at->name.len > 0
                             ? find_below(t, at->parent, at->name.ptr, at->name.ptr + at->name.len)
                             : NULL;

    return twin != NULL && twin != at && twin->dotted_len > 0 && is_scalar(twin) &&
                   t->door == DOOR_OWN
               ? set_leaf(t, twin, leaf, rank, 1)
               : 0;
}

int tree_put(struct tree *t, const struct value *flat, uint32_t rank,
             struct config_problems *problems)
{
    const char *p = flat->own.ptr, *end = p + flat->own.len, *dotted_end = p + flat->dotted_len;
    struct value *at = &t->root, leaf = *flat;
    uint32_t depth = 0;
    int rc, is_dotted = 0;

    do {
        const char *from = p;
        struct part part = next_part(&p, end);

        if (++depth > CONFIG_DEPTH_MAX || t->all.count > NODE_MAX) {
            return complain(
                flat, problems,
                depth > CONFIG_DEPTH_MAX
                    ? "has more than 50 parts; that is the limit"
                    : "makes more than 500000 values, maps and lists; that is the limit");
        }
        part.is_dotted = from < dotted_end;
        rc = enter(t, at, part.is_index && at != &t->root ? VALUE_LIST : VALUE_MAP, flat, rank,
                   is_dotted);
        if (rc <= 0) {
            return rc;
        }
        is_dotted = part.is_dotted;
        at = child_take(t, at, &part, from, &p, end);
        if (at == NULL) {
            return t->gap_count > GAP_MAX ? complain(flat, problems,
                                                     "is far beyond the end of its list: number "
                                                     "the elements from [0] without gaps")
                                          : KVS_ENOMEM;
        }
    } while (p < end);
    value_settle(&leaf, t->door, t->all.arena);
    rc = set_leaf(t, at, &leaf, rank, is_dotted);
    return rc != 0 ? rc : set_twin(t, at, &leaf, rank);
}
