/* SPDX-License-Identifier: MIT
 *
 * Remembers where the last few keys were searched; see tree.h. A write usually follows a read of
 * the same key, and then needs no second descent. Nor do keys that are visited in their order, as
 * when a range is deleted, or keys that get_many has just looked up. */
#include "tree.h"

static int compare(const struct kvs_index_map *m, const void *entry, struct kvs_slice key)
{
    return kvs_slice_cmp(m->conf.key_of(m->conf.arg, entry), key);
}

/* Whether the key is, or belongs, where the finger points. Only the keys there can tell. */
static int finger_fits(const struct kvs_index_map *m, const struct finger *f, struct kvs_slice key,
                       int *ret_exact)
{
    const struct leaf *l = f->path.leaf;
    int order;

    if (f->shape != m->shape || f->at > l->h.count) {
        return 0;
    }
    order = f->at < l->h.count ? compare(m, l->entries[f->at], key)
            : l->next == NULL  ? 1
                               : compare(m, l->next->entries[0], key);
    *ret_exact = order == 0;
    if (order <= 0) {
        return order == 0 && f->at < l->h.count;
    }
    return f->at == 0 ? l->prev == NULL : compare(m, l->entries[f->at - 1], key) < 0;
}

/* Moves the finger that was used last to the key, if that is its entry or the next one. */
static struct finger *latest_follow(const struct kvs_index_map *m, struct kvs_slice key)
{
    struct finger *f = &m->fingers->fingers[m->fingers->latest];
    const struct leaf *l = f->path.leaf;
    uint32_t head;

    if (f->shape != m->shape) {
        return NULL;
    }
    head = head_of(key, l->h.skip);
    for (uint32_t at = f->at; at <= f->at + 1 && at < l->h.count; at++) {
        if (l->heads[at] == head && compare(m, l->entries[at], key) == 0) {
            f->at = at;
            return f;
        }
    }
    return NULL;
}

/* Sets the finger without a descent, if a trail leads to the key. Returns whether one does. */
static int trail_follow(const struct kvs_index_map *m, struct finger *f, struct kvs_slice key,
                        int *ret_exact)
{
    struct trails *all = m->trails;
    const struct finger *trail;
    uint32_t hash = hash_of(key), found = 0;
    struct leaf *l;

    /* Without a branch, so that the compiler compares several hashes at once. If two are equal, the
     * trail is probably a wrong one, which does no harm. */
    for (uint32_t i = 0; i < TRAIL_COUNT; i++) {
        found |= (0u - (uint32_t)(all->hashes[i] == hash)) & (TRAIL_COUNT + i);
    }
    trail = &all->fingers[found % TRAIL_COUNT];
    all->followed = found;
    if (found == 0 || trail->shape != m->shape) {
        return 0;
    }
    l = trail->path.leaf;
    f->at = node_search_loaded(&m->conf, &l->h, l->heads, l->entries, key, ret_exact);
    /* Outside of its entries, the key may belong into a neighbour by now. */
    if (!*ret_exact && (f->at == 0 || f->at == l->h.count)) {
        return 0;
    }
    f->shape = m->shape;
    f->path.leaf = l;
    f->path.depth = trail->path.depth;
    memcpy(f->path.step, trail->path.step, trail->path.depth * sizeof *f->path.step);
    return 1;
}

void trail_foresee(const struct kvs_index_map *m)
{
    const struct finger *next;
    const struct path *p;

    if (m->trails == NULL || m->trails->followed == 0) {
        return;
    }
    next = &m->trails->fingers[(m->trails->followed + 1) % TRAIL_COUNT];
    p = &next->path;
    if (next->shape != m->shape || p->depth == 0) {
        return;
    }
    __builtin_prefetch(&p->step[p->depth - 1].node->weights[p->step[p->depth - 1].at]);
    for (uint32_t at = next->at; at < p->leaf->h.count; at += LINE_SIZE / sizeof(void *)) {
        __builtin_prefetch(&p->leaf->entries[at]);
    }
    __builtin_prefetch(&p->leaf->entries[p->leaf->h.count]);
}

static struct finger *finger_set(const struct kvs_index_map *m, struct finger *f,
                                 struct kvs_slice key, int *ret_exact)
{
    struct leaf *l;

    if (m->trails != NULL && trail_follow(m, f, key, ret_exact)) {
        return f;
    }
    l = descend(m, key, &f->path);
    f->at = node_search(&m->conf, &l->h, l->heads, l->entries, key, ret_exact);
    f->shape = m->shape;
    return f;
}

struct finger *locate_once(const struct kvs_index_map *m, struct kvs_slice key, struct finger *room,
                           int *ret_exact)
{
    struct finger *f;

    if (m->fingers == NULL) {
        return finger_set(m, room, key, ret_exact);
    }
    if ((f = latest_follow(m, key)) != NULL) {
        *ret_exact = 1;
        return f;
    }
    m->fingers->latest = FINGER_COUNT;
    return finger_set(m, &m->fingers->fingers[FINGER_COUNT], key, ret_exact);
}

struct finger *locate(const struct kvs_index_map *m, struct kvs_slice key, struct finger *room,
                      int *ret_exact)
{
    struct fingers *all = m->fingers;
    uint32_t hash, i = 0;
    struct finger *f;

    if (all == NULL) {
        return finger_set(m, room, key, ret_exact);
    }
    if ((f = latest_follow(m, key)) != NULL) {
        *ret_exact = 1;
        return f;
    }
    hash = hash_of(key);
    while (i < FINGER_COUNT && all->hashes[i] != hash) {
        i++;
    }
    all->latest = i < FINGER_COUNT ? i : all->oldest++ % FINGER_COUNT;
    all->hashes[all->latest] = hash;
    f = &all->fingers[all->latest];
    return i < FINGER_COUNT && finger_fits(m, f, key, ret_exact) ? f
                                                                 : finger_set(m, f, key, ret_exact);
}
