/* SPDX-License-Identifier: MIT
 *
 * index-hash: an unordered map for tables accessed only by key.
 *
 * The hash table uses open addressing with linear probing. It has an array of tags of one byte
 * (seven bits of the hash, or a mark for an empty or deleted slot) and an array of pointers to
 * entries. Probing reads tags, and an entry only if its tag matches. The hash is XXH3-64 with a
 * random seed for each instance, so that clients cannot cause collisions on purpose.
 *
 * The hash table is resized incrementally: a second one is allocated, and each change moves a few
 * slots, so that no operation takes long. The second table has room for all entries that can be
 * added meanwhile. While both tables exist, a key is in exactly one of them. */
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "kvs/index.h"

#define TAG_EMPTY   0x00u
#define TAG_DELETED 0x01u
#define TAG_USED    0x80u /* marks a used slot; the other seven bits are from the hash */
#define CAP_MIN     16u
#define MOVES       16u /* number of slots that each change moves while the table grows */

struct table {
    uint8_t *tags;  /* [cap] */
    void **entries; /* [cap] */
    uint64_t cap;   /* number of slots, a power of two; 0: there is no table */
    uint64_t used;  /* number of entries */
    uint64_t taken; /* number of entries and deleted slots */
};

struct kvs_index_map {
    const struct kvs_host *host;
    struct kvs_index_conf conf;
    uint64_t seed;
    /* While old.cap is not 0, the slots of `old` below `moved` are already in `now`. */
    struct table now, old;
    uint64_t moved;
};

struct hash_self {
    const struct kvs_host *host;
    uint64_t seed;
};

static const struct kvs_mem_tag self_tag = {"index.hash"};

static uint64_t hash_of(const struct kvs_index_map *m, struct kvs_slice key)
{
    return XXH3_64bits_withSeed(key.len == 0 ? "" : key.ptr, key.len, m->seed);
}

static struct kvs_slice key_of(const struct kvs_index_map *m, const void *entry)
{
    return m->conf.key_of(m->conf.arg, entry);
}

/* ---- one table ------------------------------------------------------------------------------- */

static int table_make(struct kvs_index_map *m, struct table *t, uint64_t cap)
{
    memset(t, 0, sizeof *t);
    t->tags = kvs_alloc(m->host, m->conf.tag, cap);
    t->entries = kvs_alloc(m->host, m->conf.tag, cap * sizeof *t->entries);
    if (t->tags == NULL || t->entries == NULL) {
        kvs_free(m->host, m->conf.tag, t->tags, cap);
        kvs_free(m->host, m->conf.tag, t->entries, cap * sizeof *t->entries);
        memset(t, 0, sizeof *t);
        return KVS_ENOMEM;
    }
    memset(t->tags, TAG_EMPTY, cap);
    t->cap = cap;
    return 0;
}

static void table_drop(struct kvs_index_map *m, struct table *t)
{
    kvs_free(m->host, m->conf.tag, t->tags, t->cap);
    kvs_free(m->host, m->conf.tag, t->entries, t->cap * sizeof *t->entries);
    memset(t, 0, sizeof *t);
}

/* The slot of the key, or t->cap if it is not in the table. */
static uint64_t table_find(const struct kvs_index_map *m, const struct table *t,
                           struct kvs_slice key, uint64_t hash)
{
    uint8_t tag = (uint8_t)(TAG_USED | (hash >> 57));
    uint64_t at = hash & (t->cap - 1);

    if (t->cap == 0) {
        return 0;
    }
    while (t->tags[at] != TAG_EMPTY) {
        if (t->tags[at] == tag && kvs_slice_eq(key_of(m, t->entries[at]), key)) {
            return at;
        }
        at = (at + 1) & (t->cap - 1);
    }
    return t->cap;
}

/* Adds an entry. There is always a free slot, because the table is never full. */
static void table_add(struct table *t, uint64_t hash, void *entry)
{
    uint64_t at = hash & (t->cap - 1);

    while ((t->tags[at] & TAG_USED) != 0) {
        at = (at + 1) & (t->cap - 1);
    }
    t->taken += t->tags[at] == TAG_EMPTY;
    t->used++;
    t->tags[at] = (uint8_t)(TAG_USED | (hash >> 57));
    t->entries[at] = entry;
}

static void *table_take(struct table *t, uint64_t at)
{
    int at_end = t->tags[(at + 1) & (t->cap - 1)] == TAG_EMPTY;

    /* If the next slot is empty, no probe continues past this one, so it can become empty, too. */
    t->tags[at] = (uint8_t)(at_end ? TAG_EMPTY : TAG_DELETED);
    t->taken -= (uint64_t)at_end;
    t->used--;
    return t->entries[at];
}

/* ---- growing --------------------------------------------------------------------------------- */

static void move_some(struct kvs_index_map *m)
{
    struct table *old = &m->old;

    for (uint32_t i = 0; i < MOVES && old->cap != 0; i++) {
        uint64_t at = m->moved++;

        if ((old->tags[at] & TAG_USED) != 0) {
            void *entry = old->entries[at];

            table_add(&m->now, hash_of(m, key_of(m, entry)), entry);
            old->tags[at] = TAG_DELETED;
            old->used--;
        }
        if (m->moved == old->cap) {
            table_drop(m, old);
        }
    }
}

/* Makes room for one more entry. After KVS_ENOMEM, nothing has changed. */
static int make_room(struct kvs_index_map *m)
{
    uint64_t cap = m->now.cap, count = m->now.used;
    uint64_t added_max = cap / MOVES + 1; /* until all slots are moved */
    struct table fresh;
    int rc;

    if (m->old.cap != 0) {
        KVS_ASSERT(m->host, m->now.taken + m->old.used < cap / 2);
        return 0;
    }
    if (cap != 0 && (m->now.taken + 1) * 8 <= cap * 7 && (cap <= CAP_MIN || count * 16 >= cap)) {
        return 0;
    }
    cap = CAP_MIN;
    while ((count + added_max) * 2 > cap) {
        cap *= 2;
    }
    rc = table_make(m, &fresh, cap);
    if (rc != 0) {
        /* No memory to grow: probing gets slower, but there is still room. */
        return (m->now.taken + 1) < m->now.cap ? 0 : rc;
    }
    m->old = m->now;
    m->now = fresh;
    m->moved = 0;
    return 0;
}

/* ---- ops ------------------------------------------------------------------------------------- */

static int hash_map_new(void *self, const struct kvs_index_conf *conf,
                        struct kvs_index_map **ret_map)
{
    const struct hash_self *s = self;
    struct kvs_index_map *m = kvs_calloc(s->host, conf->tag, sizeof *m);

    if (m == NULL) {
        return KVS_ENOMEM;
    }
    m->host = s->host;
    m->conf = *conf;
    m->seed = s->seed;
    *ret_map = m;
    return 0;
}

static void hash_map_free(struct kvs_index_map *m)
{
    if (m != NULL) {
        table_drop(m, &m->now);
        table_drop(m, &m->old);
        kvs_free(m->host, m->conf.tag, m, sizeof *m);
    }
}

static void *hash_get(const struct kvs_index_map *m, struct kvs_slice key)
{
    uint64_t hash = hash_of(m, key), at = table_find(m, &m->now, key, hash);

    if (at < m->now.cap) {
        return m->now.entries[at];
    }
    at = table_find(m, &m->old, key, hash);
    return at < m->old.cap ? m->old.entries[at] : NULL;
}

static int hash_put(struct kvs_index_map *m, void *entry, void **ret_old)
{
    struct kvs_slice key = key_of(m, entry);
    uint64_t hash = hash_of(m, key), at;
    int rc;

    *ret_old = NULL;
    move_some(m);
    at = table_find(m, &m->now, key, hash);
    if (at < m->now.cap) {
        *ret_old = m->now.entries[at];
        m->now.entries[at] = entry;
        return 0;
    }
    at = table_find(m, &m->old, key, hash);
    if (at < m->old.cap) {
        *ret_old = m->old.entries[at];
        m->old.entries[at] = entry;
        return 0;
    }
    rc = make_room(m);
    if (rc == 0) {
        table_add(&m->now, hash, entry);
    }
    return rc;
}

static void *hash_del(struct kvs_index_map *m, struct kvs_slice key)
{
    uint64_t hash = hash_of(m, key), at;

    move_some(m);
    at = table_find(m, &m->now, key, hash);
    if (at < m->now.cap) {
        return table_take(&m->now, at);
    }
    at = table_find(m, &m->old, key, hash);
    if (at >= m->old.cap) {
        return NULL;
    }
    m->old.tags[at] = TAG_DELETED;
    m->old.used--;
    return m->old.entries[at];
}

static uint64_t hash_count(const struct kvs_index_map *m)
{
    return m->now.used + m->old.used;
}

static uint64_t hash_memory(const struct kvs_index_map *m)
{
    return sizeof *m + (m->now.cap + m->old.cap) * (1 + sizeof(void *));
}

static int table_each(const struct table *t, int (*fn)(void *arg, void *entry), void *arg)
{
    for (uint64_t i = 0; i < t->cap; i++) {
        int rc = (t->tags[i] & TAG_USED) != 0 ? fn(arg, t->entries[i]) : 0;

        if (rc != 0) {
            return rc;
        }
    }
    return 0;
}

static int hash_each(const struct kvs_index_map *m, int (*fn)(void *arg, void *entry), void *arg)
{
    int rc = table_each(&m->now, fn, arg);

    return rc != 0 ? rc : table_each(&m->old, fn, arg);
}

/* ---- scanning while the map changes ------------------------------------------------------------
 *
 * Entries are visited in the order of their hashes with the bits reversed. The low bits of a hash
 * select its slot, so each slot covers one range of this order, whatever the size of the table. A
 * position therefore stays valid when the table grows or shrinks between two steps. */

#define SCAN_SLOTS 4096u /* maximum number of slots that a step examines */

enum least { LEAST_NONE, LEAST_FOUND, LEAST_BEYOND };

static uint64_t reversed(uint64_t v)
{
    v = (v >> 1 & 0x5555555555555555u) | (v & 0x5555555555555555u) << 1;
    v = (v >> 2 & 0x3333333333333333u) | (v & 0x3333333333333333u) << 2;
    v = (v >> 4 & 0x0f0f0f0f0f0f0f0fu) | (v & 0x0f0f0f0f0f0f0f0fu) << 4;
    return __builtin_bswap64(v);
}

/* `at` is a position in the order of a scan, and belongs to one slot. Among the entries whose hash
 * selects the same slot, finds the first position that is not before `at`. Returns 0 if there is
 * none. */
static int slot_least(const struct kvs_index_map *m, const struct table *t, uint64_t at,
                      uint64_t *ret_place)
{
    uint64_t mask = t->cap - 1, slot = reversed(at) & mask, i = slot;
    int found = 0;

    for (uint64_t n = 0; n < t->cap && t->tags[i] != TAG_EMPTY; n++, i = (i + 1) & mask) {
        uint64_t hash, place;

        if ((t->tags[i] & TAG_USED) == 0) {
            continue;
        }
        hash = hash_of(m, key_of(m, t->entries[i]));
        place = reversed(hash);
        if ((hash & mask) == slot && place >= at && (!found || place < *ret_place)) {
            *ret_place = place;
            found = 1;
        }
    }
    return found;
}

/* Finds the first position of an entry in the table that is not before `at`. Returns LEAST_BEYOND
 * if it has examined SCAN_SLOTS slots without finding one; *ret_place is then where to continue. */
static enum least table_least(const struct kvs_index_map *m, const struct table *t, uint64_t at,
                              uint64_t *ret_place)
{
    /* Size of the range that a slot covers; cap is 2^n with n > 0. */
    uint64_t stretch = t->cap == 0 ? 0 : UINT64_MAX / t->cap + 1;

    if (t->used == 0) {
        return LEAST_NONE;
    }
    for (uint32_t n = 0; n < SCAN_SLOTS; n++) {
        if (slot_least(m, t, at, ret_place)) {
            return LEAST_FOUND;
        }
        at = (at / stretch + 1) * stretch;
        if (at == 0) {
            return LEAST_NONE;
        }
    }
    *ret_place = at;
    return LEAST_BEYOND;
}

static void place_visit(const struct kvs_index_map *m, const struct table *t, uint64_t place,
                        void (*fn)(void *arg, void *entry), void *arg)
{
    uint64_t mask = t->cap - 1, i = reversed(place) & mask;

    for (uint64_t n = 0; n < t->cap && t->tags[i] != TAG_EMPTY; n++, i = (i + 1) & mask) {
        if ((t->tags[i] & TAG_USED) != 0 &&
            hash_of(m, key_of(m, t->entries[i])) == reversed(place)) {
            fn(arg, t->entries[i]);
        }
    }
}

static uint64_t hash_scan(const struct kvs_index_map *m, uint64_t at,
                          void (*fn)(void *arg, void *entry), void *arg)
{
    uint64_t place = 0, other = 0;
    enum least now = table_least(m, &m->now, at, &place);
    enum least old = table_least(m, &m->old, at, &other);

    if (now == LEAST_NONE || (old != LEAST_NONE && other < place) ||
        (old == LEAST_FOUND && other == place)) {
        now = old;
        place = other;
    }
    if (now == LEAST_FOUND) {
        place_visit(m, &m->now, place, fn, arg);
        place_visit(m, &m->old, place, fn, arg);
        place++;
    }
    return now == LEAST_NONE ? 0 : place;
}

static int hash_init(const struct kvs_host *host, const void *conf, void **ret_self,
                     struct kvs_error *err)
{
    struct hash_self *s = kvs_alloc(host, &self_tag, sizeof *s);

    (void)conf;
    if (s == NULL) {
        return kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    s->host = host;
    host->random(host->ctx, &s->seed, sizeof s->seed);
    *ret_self = s;
    return 0;
}

static void hash_fini(void *self)
{
    struct hash_self *s = self;

    kvs_free(s->host, &self_tag, s, sizeof *s);
}

static const struct kvs_index_ops ops = {
    .size = sizeof ops,
    .map_new = hash_map_new,
    .map_free = hash_map_free,
    .get = hash_get,
    .put = hash_put,
    .del = hash_del,
    .count = hash_count,
    .memory = hash_memory,
    .each = hash_each,
    .scan = hash_scan,
};

KVS_PLUGIN(.kind = KVS_KIND_INDEX, .caps = KVS_CAP_ANY_THREAD, .name = "hash", .version = "1.0.0",
           .summary = "unordered: single keys only, a little smaller and faster than btree",
           .ops = &ops, .init = hash_init, .fini = hash_fini);
