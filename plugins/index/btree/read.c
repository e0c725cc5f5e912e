/* SPDX-License-Identifier: MIT
 *
 * Reads the entries of a tree in order, from a key or a rank, or several at once; see btree.c. */
#include "tree.h"

/* ---- walking --------------------------------------------------------------------------------- */

static struct leaf *edge(const struct kvs_index_map *m, int last)
{
    struct head *h = m->root;

    if (h == NULL) {
        return NULL;
    }
    while (!h->is_leaf) {
        struct inner *n = (struct inner *)(void *)h;

        h = n->children[last ? n->h.count : 0];
    }
    return (struct leaf *)(void *)h;
}

int btree_each(const struct kvs_index_map *m, int (*fn)(void *arg, void *entry), void *arg)
{
    for (struct leaf *l = edge(m, 0); l != NULL; l = l->next) {
        for (uint32_t i = 0; i < l->h.count; i++) {
            int rc = fn(arg, l->entries[i]);

            if (rc != 0) {
                return rc;
            }
        }
    }
    return 0;
}

/* The cursor stores the leaf in opaque[0] and the position in opaque[1]. */
static void cursor_set(struct kvs_index_cursor *c, struct leaf *l, uint32_t at)
{
    c->opaque[0] = (uint64_t)(uintptr_t)l;
    c->opaque[1] = at;
    c->entry = l == NULL ? NULL : l->entries[at];
}

static struct leaf *cursor_leaf(const struct kvs_index_cursor *c)
{
    uintptr_t p = (uintptr_t)c->opaque[0];

    return (struct leaf *)p; /* NOLINT(performance-no-int-to-ptr) */
}

#define FAR_AHEAD 6u /* entries: for a caller that does little with each */

/* Loads a later entry into the cache while the caller looks at the current one. */
static void fetch_ahead(const struct leaf *l, uint32_t at)
{
    __builtin_prefetch(l->entries[at]);
    __builtin_prefetch((const char *)l->entries[at] + 64);
}

/* A long walk would otherwise wait for the memory at the beginning of each leaf. */
static void fetch_following(const struct leaf *l, uint32_t at)
{
    uint32_t far = at + FAR_AHEAD;

    if (at + 1 < l->h.count) {
        fetch_ahead(l, at + 1);
    }
    if (far + FAR_AHEAD == l->h.count && l->next != NULL) {
        __builtin_prefetch(l->next);
        __builtin_prefetch(l->next->entries);
    }
    if (far < l->h.count) {
        fetch_ahead(l, far);
    } else if (l->next != NULL && far - l->h.count < l->next->h.count) {
        fetch_ahead(l->next, far - l->h.count);
    }
}

void btree_next(struct kvs_index_cursor *c)
{
    struct leaf *l = cursor_leaf(c);
    uint32_t at = (uint32_t)c->opaque[1] + 1;

    if (c->entry == NULL) {
        return;
    }
    if (at == l->h.count) {
        l = l->next;
        at = 0;
    }
    if (l != NULL) {
        fetch_following(l, at);
    }
    cursor_set(c, l, at);
}

void btree_prev(struct kvs_index_cursor *c)
{
    struct leaf *l = cursor_leaf(c);
    uint32_t at = (uint32_t)c->opaque[1];

    if (c->entry == NULL) {
        return;
    }
    if (at == 0) {
        l = l->prev;
        at = l == NULL ? 0 : l->h.count;
    } else if (at > 1) {
        fetch_ahead(l, at - 2);
    }
    cursor_set(c, l, at - 1);
}

void btree_seek(struct kvs_index_map *m, struct kvs_slice key, uint32_t mode,
                struct kvs_index_cursor *ret_cursor)
{
    struct kvs_index_cursor *c = ret_cursor;
    int exact, backward = mode == KVS_INDEX_LE || mode == KVS_INDEX_LT;
    struct finger room, *f;
    struct leaf *l;
    uint32_t at;

    memset(c, 0, sizeof *c);
    c->map = m;
    if (m->root == NULL || (mode == KVS_INDEX_LE && key.len == 0)) {
        return;
    }
    if (key.len == 0) {
        l = edge(m, backward);
        cursor_set(c, l, backward ? l->h.count - 1u : 0);
        return;
    }
    f = locate_once(m, key, &room, &exact);
    l = f->path.leaf;
    at = f->at;
    if (backward) {
        /* Finds the last entry before the position. For KVS_INDEX_LE, this may also be the entry at
         * the position, if its key is equal. */
        at += mode == KVS_INDEX_LE && exact;
        if (at == 0) {
            l = l->prev;
            at = l == NULL ? 0 : l->h.count;
        }
        cursor_set(c, l, at - 1);
        return;
    }
    at += mode == KVS_INDEX_GT && exact;
    if (at == l->h.count) {
        l = l->next;
        at = 0;
    }
    cursor_set(c, l, at);
}

/* ---- ranks ----------------------------------------------------------------------------------- */

void btree_rank_by(struct kvs_index_map *m, int (*fn)(void *arg, const void *entry))
{
    m->is_counted = fn;
}

uint64_t btree_rank(const struct kvs_index_map *m, struct kvs_slice key)
{
    const struct leaf *l;
    struct path p;
    uint64_t rank;
    uint32_t at;
    int exact;

    if (m->root == NULL || key.len == 0) {
        return 0;
    }
    l = descend(m, key, &p);
    at = node_search(&m->conf, &l->h, l->heads, l->entries, key, &exact);
    rank = at - (l->h.uncounted == 0 ? 0 : uncounted_among(m, l->entries, at));
    for (uint32_t i = 0; i < p.depth; i++) {
        rank += weight_before(p.step[i].node, p.step[i].at);
    }
    return rank;
}

void btree_seek_rank(struct kvs_index_map *m, uint64_t rank, struct kvs_index_cursor *c)
{
    struct head *h = m->root;
    struct leaf *l;
    uint32_t at = 0;

    memset(c, 0, sizeof *c);
    c->map = m;
    if (h == NULL || rank >= weight_of(h)) {
        return;
    }
    while (!h->is_leaf) {
        const struct inner *n = (const struct inner *)(const void *)h;

        for (at = 0; rank >= n->weights[at]; at++) {
            rank -= n->weights[at];
        }
        h = n->children[at];
    }
    l = (struct leaf *)(void *)h;
    at = h->uncounted == 0 ? (uint32_t)rank : 0;
    while (h->uncounted != 0 && (!is_counted(m, l->entries[at]) || rank-- > 0)) {
        at++;
    }
    cursor_set(c, l, at);
}

/* ---- several keys ---------------------------------------------------------------------------- */

/* Chooses where the path of each key is stored. */
static void trails_begin(const struct kvs_index_map *m, const struct kvs_slice *keys,
                         uint32_t count, struct finger *room, struct finger **ret_fingers)
{
    struct trails *all = m->trails;

    for (uint32_t i = 0; i < count; i++) {
        ret_fingers[i] = room;
        if (all != NULL) {
            uint32_t at = all->next++ % TRAIL_COUNT;

            all->hashes[at] = hash_of(keys[i]);
            ret_fingers[i] = &all->fingers[at];
        }
    }
}

/* All keys descend level by level, so what one needs next is loaded while the others search. */
static void leaves_find(const struct kvs_index_map *m, const struct kvs_slice *keys, uint32_t count,
                        struct finger *const *fingers, struct head **nodes)
{
    struct head *const *children[KVS_INDEX_MANY_MAX];
    uint32_t depth = 0;
    int exact;

    for (uint32_t i = 0; i < count; i++) {
        nodes[i] = m->root;
    }
    for (; !nodes[0]->is_leaf; depth++) { /* all leaves have the same depth */
        for (uint32_t i = 0; i < count; i++) {
            struct inner *n = (struct inner *)(void *)nodes[i];
            uint32_t at =
                node_search_loaded(&m->conf, &n->h, n->heads, n->separators, keys[i], &exact);

            at += exact != 0;
            fingers[i]->path.step[depth].node = n;
            fingers[i]->path.step[depth].at = at;
            children[i] = &n->children[at];
            __builtin_prefetch(children[i]);
        }
        for (uint32_t i = 0; i < count; i++) {
            nodes[i] = *children[i];
#pragma GCC unroll 8
            for (size_t line = 0; line < offsetof(struct leaf, entries); line += LINE_SIZE) {
                __builtin_prefetch((const char *)nodes[i] + line);
            }
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        fingers[i]->shape = m->shape;
        fingers[i]->path.depth = depth;
        fingers[i]->path.leaf = (struct leaf *)(void *)nodes[i];
    }
}

void btree_get_many(const struct kvs_index_map *m, const struct kvs_slice *keys, uint32_t count,
                    void **ret_entries)
{
    struct finger room, *fingers[KVS_INDEX_MANY_MAX];
    struct head *nodes[KVS_INDEX_MANY_MAX];
    void *const *places[KVS_INDEX_MANY_MAX];
    int exact;

    memset((void *)ret_entries, 0, count * sizeof *ret_entries);
    if (m->root == NULL || count == 0) {
        return;
    }
    trails_begin(m, keys, count, &room, fingers);
    leaves_find(m, keys, count, fingers, nodes);
    for (uint32_t i = 0; i < count; i++) {
        const struct leaf *l = (const struct leaf *)(void *)nodes[i];
        uint32_t at = node_guess(&l->h, l->heads, keys[i]);
        int may_exist = at < l->h.count && l->heads[at] == head_of(keys[i], l->h.skip);

        fingers[i]->at = at;
        places[i] = may_exist ? &l->entries[at] : NULL;
        __builtin_prefetch(&l->entries[at]);
    }
    for (uint32_t i = 0; i < count; i++) {
        if (places[i] != NULL) {
            char *entry = ret_entries[i] = *places[i];

            __builtin_prefetch(entry);
            __builtin_prefetch(entry + LINE_SIZE);
            __builtin_prefetch(entry + 2 * (size_t)LINE_SIZE);
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        const struct leaf *l = (const struct leaf *)(void *)nodes[i];

        if (places[i] != NULL &&
            !kvs_slice_eq(m->conf.key_of(m->conf.arg, ret_entries[i]), keys[i])) {
            uint32_t at =
                node_search_loaded(&m->conf, &l->h, l->heads, l->entries, keys[i], &exact);

            ret_entries[i] = exact ? l->entries[at] : NULL;
        }
    }
}
