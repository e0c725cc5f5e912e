/* SPDX-License-Identifier: MIT
 *
 * Remembers where the last few keys were searched; see tree.h. A write usually follows a read of
 * the same key, and then needs no second descent. */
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

struct finger *locate(const struct kvs_index_map *m, struct kvs_slice key, struct finger *room,
                      int *ret_exact)
{
    struct fingers *all = m->fingers;
    struct finger *f = room;
    struct leaf *l;

    if (all != NULL) {
        uint32_t hash = hash_of(key), i = 0;

        while (i < FINGER_COUNT && all->hashes[i] != hash) {
            i++;
        }
        if (i == FINGER_COUNT) {
            i = all->oldest++ % FINGER_COUNT;
            all->hashes[i] = hash;
        } else if (finger_fits(m, &all->fingers[i], key, ret_exact)) {
            return &all->fingers[i];
        }
        f = &all->fingers[i];
    }
    l = descend(m, key, &f->path);
    f->at = node_search(&m->conf, &l->h, l->heads, l->entries, key, ret_exact);
    f->shape = m->shape;
    return f;
}
