/* SPDX-License-Identifier: MIT
 *
 * The tree, the way to a key, and the weights of nodes: what the files of this plugin share. */
#ifndef BTREE_TREE_H
#define BTREE_TREE_H

#include "node.h"

#define LINE_SIZE    64u /* of the cache */
#define DEPTH_MAX    16u
#define FINGER_COUNT 4u
#define TRAIL_COUNT  (2 * KVS_INDEX_MANY_MAX)

struct kvs_index_map {
    const struct kvs_host *host;
    struct kvs_index_conf conf;
    struct head *root; /* NULL if the map is empty */
    uint64_t count, memory;
    int (*is_counted)(void *arg, const void *entry); /* NULL: all entries are */
    uint64_t shape;          /* counts the nodes that were created or freed */
    struct fingers *fingers; /* NULL while the map is small */
    struct trails *trails;   /* the same */
};

/* The path from the root to a leaf. In step[i], it continues with child `at` of `node`. */
struct path {
    uint32_t depth; /* number of inner nodes in the path */
    struct {
        struct inner *node;
        uint32_t at;
    } step[DEPTH_MAX];
    struct leaf *leaf;
};

/* The place of a key. Its path is valid until a node is created or freed. */
struct finger {
    uint64_t shape; /* that of the map when the path was found */
    uint32_t at;    /* in the leaf */
    struct path path;
};

struct fingers {
    uint32_t oldest, latest, hashes[FINGER_COUNT];
    struct finger fingers[FINGER_COUNT + 1]; /* the last is that of locate_once */
};

/* The paths of the keys that get_many has found last. Writes of these keys often follow. */
struct trails {
    uint32_t next, hashes[TRAIL_COUNT];
    uint32_t followed; /* not 0: a trail has led to the last key; its number modulo TRAIL_COUNT */
    struct finger fingers[TRAIL_COUNT];
};

static inline uint32_t hash_of(struct kvs_slice key)
{
    uint64_t word = 0, middle = 0, first = 0;

    if (key.len >= sizeof word) {
        memcpy(&word, key.ptr + key.len - sizeof word, sizeof word);
        memcpy(&middle, key.ptr + (key.len - sizeof word) * 2 / 3, sizeof word);
        memcpy(&first, key.ptr, sizeof word);
    }
    for (size_t i = 0; key.len < sizeof word && i < key.len; i++) {
        word = word << 8 | (uint8_t)key.ptr[i];
    }
    return (uint32_t)((word + 31 * middle + 61 * first + key.len) * UINT64_C(0x9e3779b97f4a7c15) >>
                      32);
}

/* Finds where a key is or belongs, in a map that is not empty. The result may be in `room`. */
struct finger *locate(const struct kvs_index_map *m, struct kvs_slice key, struct finger *room,
                      int *ret_exact);
/* The same if no write of the key is expected. It displaces no finger of `locate`. */
struct finger *locate_once(const struct kvs_index_map *m, struct kvs_slice key, struct finger *room,
                           int *ret_exact);

/* Called for an insert or a delete. If a trail has led there, the key of the next trail will
 * probably have the same fate, so this loads what that would change. */
void trail_foresee(const struct kvs_index_map *m);

/* Finds the leaf that contains the key, or into which it would be inserted. */
static inline struct leaf *descend(const struct kvs_index_map *m, struct kvs_slice key,
                                   struct path *p)
{
    struct head *h = m->root;

    p->depth = 0;
    while (!h->is_leaf) {
        struct inner *n = (struct inner *)(void *)h;
        int exact;
        uint32_t at = node_search(&m->conf, &n->h, n->heads, n->separators, key, &exact);

        at += exact != 0; /* an equal separator is the first entry of the child to its right */
        p->step[p->depth].node = n;
        p->step[p->depth].at = at;
        p->depth++;
        h = n->children[at];
    }
    p->leaf = (struct leaf *)(void *)h;
    return p->leaf;
}

/* ---- weights --------------------------------------------------------------------------------- */

static inline int is_counted(const struct kvs_index_map *m, const void *entry)
{
    return m->is_counted == NULL || m->is_counted(m->conf.arg, entry) != 0;
}

static inline uint32_t uncounted_among(const struct kvs_index_map *m, void *const *entries,
                                       uint32_t count)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < count; i++) {
        n += !is_counted(m, entries[i]);
    }
    return n;
}

/* Called after entries have moved between two leaves. Usually all count, and none is read. */
static inline void leaves_recount(const struct kvs_index_map *m, struct leaf *left,
                                  struct leaf *right)
{
    uint32_t both = left->h.uncounted + right->h.uncounted;

    left->h.uncounted = both == 0 ? 0 : uncounted_among(m, left->entries, left->h.count);
    right->h.uncounted = both - left->h.uncounted;
}

static inline uint64_t weight_before(const struct inner *n, uint32_t child)
{
    uint64_t sum = 0;

    for (uint32_t i = 0; i < child; i++) {
        sum += n->weights[i];
    }
    return sum;
}

static inline uint64_t weight_of(const struct head *h)
{
    return h->is_leaf ? h->count - h->uncounted
                      : weight_before((const struct inner *)(const void *)h, h->count + 1u);
}

static inline void path_weigh(const struct path *p, int change)
{
    for (uint32_t i = 0; change != 0 && i < p->depth; i++) {
        p->step[i].node->weights[p->step[i].at] += (uint64_t)(int64_t)change;
    }
}

/* ---- read.c: functions of struct kvs_index_ops ----------------------------------------------- */

void btree_get_many(const struct kvs_index_map *m, const struct kvs_slice *keys, uint32_t count,
                    void **ret_entries);
int btree_each(const struct kvs_index_map *m, int (*fn)(void *arg, void *entry), void *arg);
void btree_next(struct kvs_index_cursor *c);
void btree_prev(struct kvs_index_cursor *c);
void btree_seek(struct kvs_index_map *m, struct kvs_slice key, uint32_t mode,
                struct kvs_index_cursor *ret_cursor);
void btree_rank_by(struct kvs_index_map *m, int (*fn)(void *arg, const void *entry));
uint64_t btree_rank(const struct kvs_index_map *m, struct kvs_slice key);
void btree_seek_rank(struct kvs_index_map *m, uint64_t rank, struct kvs_index_cursor *c);

#endif
