/* SPDX-License-Identifier: MIT
 *
 * Remembers where the last few keys were searched; see tree.h. A write usually follows a read of
 * the same key, and then needs no second descent. Nor do keys that are visited in their order, as
 * when a range is deleted. */
#include "tree.h"

static uint32_t hash_of(struct kvs_slice key)
{
    uint64_t word = 0, middle = 0;

    if (key.len >= sizeof word) {
        memcpy(&word, key.ptr + key.len - sizeof word, sizeof word);
        memcpy(&middle, key.ptr + (key.len - sizeof word) * 2 / 3, sizeof word);
    }
    for (size_t i = 0; key.len < sizeof word && i < key.len; i++) {
        word = word << 8 | (uint8_t)key.ptr[i];
    }
    return (uint32_t)((word + 31 * middle + key.len) * UINT64_C(0x9e3779b97f4a7c15) >> 32);
}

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

static struct finger *finger_set(const struct kvs_index_map *m, struct finger *f,
                                 struct kvs_slice key, int *ret_exact)
{
    struct leaf *l = descend(m, key, &f->path);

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
