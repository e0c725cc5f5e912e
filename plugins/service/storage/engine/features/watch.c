/* SPDX-License-Identifier: MIT
 *
 * Watches: requests that wait for a change of an item; see partition.h.
 *
 * Each committed record is checked once, in the order of the log, when it is purged. Its key is
 * looked up in a hash table of all watched keys, and once more for each shape of a watched prefix:
 * its length, its index, and whether it is limited to a partition key. In a secondary index, both
 * the old and the new version are looked up (D15). The table stores only hashes of keys. So a watch
 * may fire for another item, for example one with the same key and another partition key; that does
 * no harm, because the request reads the item again. An empty record fires all watches.
 *
 * Watches that have fired are put into a queue. Each round of the loop calls a limited number of
 * their callbacks, so that a key with thousands of watches does not block the loop. */
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "features/features_private.h"

#define WAKES_PER_ROUND 256u
#define BUCKETS_MIN     16u
#define PER_BUCKET      4u /* average number of watches before the table grows */
#define WATCHED_NS      UINT64_C(1000000000)

/* ---- lists ----------------------------------------------------------------------------------- */

static void ring_init(struct watch_ring *r)
{
    r->next = r->prev = r;
}

static void ring_add(struct watch_ring *r, struct partition_watch *w)
{
    w->ring.next = r;
    w->ring.prev = r->prev;
    r->prev->next = &w->ring;
    r->prev = &w->ring;
}

static void ring_remove(struct partition_watch *w)
{
    w->ring.next->prev = w->ring.prev;
    w->ring.prev->next = w->ring.next;
    w->ring.next = w->ring.prev = NULL;
}

/* ---- waking ---------------------------------------------------------------------------------- */

static void on_wake(struct kvs_task *task)
{
    struct waker *k = KVS_CONTAINER_OF(task, struct waker, task);
    const struct kvs_host *host = k->host;

    for (uint32_t n = 0; n < WAKES_PER_ROUND && k->woken.next != &k->woken; n++) {
        struct partition_watch *w = KVS_CONTAINER_OF(k->woken.next, struct partition_watch, ring);

        ring_remove(w);
        w->woken(w);
    }
    k->armed = k->woken.next != &k->woken;
    if (k->armed) {
        kvs_post(host, host->loop_current(host->ctx), task);
    }
}

static void forget(struct partition *p, struct partition_watch *w)
{
    struct watches *t = &p->watches;
    uint32_t i = 0;

    ring_remove(w);
    w->partition = NULL;
    t->count--;
    if (!w->has_shape) {
        return;
    }
    while (memcmp(&t->shapes[i].shape, &w->shape, sizeof w->shape) != 0) {
        i++;
    }
    if (--t->shapes[i].count == 0) {
        t->shapes[i] = t->shapes[--t->shape_count];
    }
}

static void wake(struct partition *p, struct partition_watch *w)
{
    struct waker *k = &p->conf.purger->waker;

    forget(p, w);
    if (k->woken.next == NULL) {
        ring_init(&k->woken);
    }
    ring_add(&k->woken, w);
    if (!k->armed) {
        k->armed = 1;
        k->host = p->host;
        k->task.run = on_wake;
        p->host->defer(p->host->ctx, &k->task);
    }
}

/* ---- the hash table -------------------------------------------------------------------------- */

/* The key is encoded as in the names of items (name.h). */
static uint64_t hash_of_key(struct kvs_slice key)
{
    return XXH3_64bits(key.ptr, key.len);
}

static uint64_t hash_of_prefix(const struct watch_shape *shape, struct kvs_slice position,
                               struct kvs_slice owner)
{
    uint64_t seed = shape->has_owner ? XXH3_64bits(owner.ptr, owner.len) : 1;

    return XXH3_64bits_withSeed(position.ptr, shape->length, seed + shape->secondary_id);
}

static struct watch_ring *bucket_of(const struct watches *t, uint64_t hash)
{
    return &t->buckets[hash & (t->bucket_count - 1)];
}

static void buckets_free(struct partition *p)
{
    struct watches *t = &p->watches;

    kvs_free(p->host, &storage_other, t->buckets, t->bucket_count * sizeof *t->buckets);
    t->buckets = NULL;
    t->bucket_count = 0;
}

/* Makes room for one more watch. If there is no memory for a larger table, the existing one gets
 * slower. */
static int reserve(struct partition *p)
{
    struct watches *t = &p->watches, grown = *t;

    if (t->count < t->bucket_count * PER_BUCKET) {
        return 0;
    }
    grown.bucket_count = t->bucket_count == 0 ? BUCKETS_MIN : t->bucket_count * 4;
    grown.buckets = kvs_alloc(p->host, &storage_other, grown.bucket_count * sizeof *grown.buckets);
    if (grown.buckets == NULL) {
        return t->buckets == NULL ? KVS_ENOMEM : 0;
    }
    for (uint32_t i = 0; i < grown.bucket_count; i++) {
        ring_init(&grown.buckets[i]);
    }
    for (uint32_t i = 0; i < t->bucket_count; i++) {
        while (t->buckets[i].next != &t->buckets[i]) {
            struct partition_watch *w =
                KVS_CONTAINER_OF(t->buckets[i].next, struct partition_watch, ring);

            ring_remove(w);
            ring_add(bucket_of(&grown, w->hash), w);
        }
    }
    buckets_free(p);
    *t = grown;
    return 0;
}

static int watch(struct partition *p, uint64_t hash, struct partition_watch *w)
{
    int rc = p->log.closing ? KVS_ESTATE : reserve(p);

    if (rc == 0) {
        w->hash = hash;
        w->passed = (struct version){0};
        w->partition = p;
        ring_add(bucket_of(&p->watches, w->hash), w);
        p->watches.count++;
        p->watches.added_ns = kvs_mono_ns(p->host);
    }
    return rc;
}

int partition_watch(struct partition *p, struct kvs_slice key, struct partition_watch *w)
{
    char room[NAME_SIZE_MAX];

    w->has_shape = 0;
    return watch(p, hash_of_key(name_from(key, room)), w);
}

/* Whether a watch of the shape `wide` fires whenever one of the other does. */
static int shape_covers(const struct watch_shape *wide, const struct watch_shape *other)
{
    return (wide->secondary_id == other->secondary_id ||
            (wide->secondary_id == 0 && wide->length == 0)) &&
           wide->length <= other->length && wide->has_owner <= other->has_owner;
}

/* Returns the index in `shapes` for this shape. If there are too many, it takes the narrowest one
 * that covers it. The last place is kept for the shape that covers all. */
static uint32_t shape_place(struct watches *t, const struct watch_shape *shape)
{
    uint32_t best = t->shape_count;

    for (uint32_t i = 0; i < t->shape_count; i++) {
        const struct watch_shape *known = &t->shapes[i].shape;

        if (memcmp(known, shape, sizeof *shape) == 0) {
            return i;
        }
        if (shape_covers(known, shape) &&
            (best == t->shape_count || shape_covers(&t->shapes[best].shape, known))) {
            best = i;
        }
    }
    if (best == t->shape_count || t->shape_count < SHAPE_COUNT_MAX - 1) {
        best = t->shape_count++;
        t->shapes[best].shape = best < SHAPE_COUNT_MAX - 1 ? *shape : (struct watch_shape){0};
        t->shapes[best].count = 0;
    }
    return best;
}

int partition_watch_prefix(struct partition *p, uint32_t secondary_id, struct kvs_slice prefix,
                           struct kvs_slice owner, struct partition_watch *w)
{
    struct watches *t = &p->watches;
    uint32_t at =
        shape_place(t, &(struct watch_shape){(uint32_t)prefix.len,
                                             prefix.len > 0 ? secondary_id : 0, owner.ptr != NULL});
    int rc;

    w->has_shape = 1;
    w->shape = t->shapes[at].shape;
    rc = watch(p, hash_of_prefix(&w->shape, prefix, owner), w);
    t->shapes[at].count += rc == 0;
    if (t->shapes[at].count == 0) {
        t->shape_count--; /* the entry was added for this watch, which failed */
    }
    return rc;
}

int partition_is_watched(const struct partition *p)
{
    const struct watches *w = &p->watches;

    return w->count > 0 || (w->added_ns != 0 && kvs_mono_ns(p->host) - w->added_ns < WATCHED_NS);
}

void partition_unwatch(struct partition_watch *w)
{
    struct partition *p = w->partition;

    if (w->ring.next == NULL) {
        return;
    }
    if (p == NULL) {
        ring_remove(w);
        return;
    }
    forget(p, w);
    if (p->watches.count == 0) {
        buckets_free(p);
    }
}

void partition_wake(struct partition *p)
{
    const struct watches *t = &p->watches;

    holds_wake(p);
    for (uint32_t i = 0; i < t->bucket_count; i++) {
        while (t->buckets[i].next != &t->buckets[i]) {
            wake(p, KVS_CONTAINER_OF(t->buckets[i].next, struct partition_watch, ring));
        }
    }
    buckets_free(p);
}

static void wake_all(struct partition *p, uint64_t hash)
{
    struct watch_ring *bucket = bucket_of(&p->watches, hash), *next;

    for (struct watch_ring *at = bucket->next; at != bucket; at = next) {
        struct partition_watch *w = KVS_CONTAINER_OF(at, struct partition_watch, ring);

        next = at->next;
        if (w->hash == hash) {
            w->passed = w->has_shape
                            ? log_position(&p->log, p->items.purged - (p->items.purged > 0))
                            : w->passed;
            wake(p, w);
        }
    }
}

/* The record that is being purged. */
struct passing {
    struct partition *p;
    struct kvs_slice owner;
};

static void position_pass(const struct passing *g, uint32_t secondary_id, struct kvs_slice position)
{
    const struct watches *t = &g->p->watches;

    for (uint32_t i = t->shape_count; i > 0; i--) { /* backwards: wake_all may remove shapes */
        const struct watch_shape *shape = &t->shapes[i - 1].shape;

        if (shape->secondary_id == secondary_id && shape->length <= position.len) {
            wake_all(g->p, hash_of_prefix(shape, position, g->owner));
        }
    }
}

static int key_pass(void *passing, struct secondary *s, struct kvs_slice encoded)
{
    char position[POSITION_SIZE_MAX];

    position_pass(passing, s->def.id,
                  kvs_slice(position, position_of_value(s->def.type, encoded, position)));
    return 0;
}

static int has_secondary_shape(const struct watches *t)
{
    uint32_t ids = 0;

    for (uint32_t i = 0; i < t->shape_count; i++) {
        ids |= t->shapes[i].shape.secondary_id;
    }
    return ids != 0;
}

static void prefixes_pass(struct partition *p, const struct pending *e)
{
    char room[KVS_KEY_SIZE_MAX];
    struct item_parts parts;
    struct passing g = {.p = p};

    item_parts(e->item, &parts, room);
    g.owner = parts.partition_key.len > 0 ? parts.partition_key : parts.key;
    position_pass(&g, 0, item_name(e->item));
    if (has_secondary_shape(&p->watches)) {
        (void)secondaries_each(&p->items, e->item, key_pass, &g);
    }
    if (has_secondary_shape(&p->watches) && e->previous != NULL) {
        (void)secondaries_each(&p->items, e->previous, key_pass, &g);
    }
}

void watches_pass(struct partition *p, const struct pending *e)
{
    const struct watches *t = &p->watches;

    if (e->item == NULL) {
        /* An empty record may stand for a change that this replica does not know about. */
        if (e->answer == NULL) {
            partition_wake(p);
        }
        return;
    }
    wake_all(p, hash_of_key(kvs_slice(item_name(e->item).ptr, item_key_bytes(e->item))));
    if (t->shape_count > 0) {
        prefixes_pass(p, e);
    }
    if (t->count == 0) {
        buckets_free(p);
    }
}

void watches_wake(struct partition *p, struct kvs_slice key)
{
    char room[NAME_SIZE_MAX];

    if (p->watches.count > 0) {
        wake_all(p, hash_of_key(name_from(key, room)));
    }
    if (p->watches.count == 0) {
        buckets_free(p);
    }
}
