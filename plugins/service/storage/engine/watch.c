/* SPDX-License-Identifier: MIT
 *
 * Watches: requests that wait for a change of an item; see partition.h.
 *
 * Each committed record is checked once, in the order of the log, when it is purged. Its key is
 * looked up in a hash table of all watched keys, and once more for each length of a watched prefix.
 * The table stores only hashes of keys. So a watch may fire for another item, for example one with
 * the same key and another partition key; that does no harm, because the request reads the item
 * again. An empty record fires all watches.
 *
 * Watches that have fired are put into a queue. Each round of the loop calls a limited number of
 * their callbacks, so that a key with thousands of watches does not block the loop. */
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "partition_private.h"

#define WAKES_PER_ROUND 256u
#define BUCKETS_MIN     16u
#define PER_BUCKET      4u /* average number of watches before the table grows */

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
    if (w->length == 0) {
        return;
    }
    while (t->lengths[i].length != w->length - 1) {
        i++;
    }
    if (--t->lengths[i].count == 0) {
        t->lengths[i] = t->lengths[--t->length_count];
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

/* Hashes a key or a prefix, encoded as in the names of items (name.h). */
static uint64_t hash_of(struct kvs_slice key, int is_prefix)
{
    return XXH3_64bits_withSeed(key.ptr, key.len, (XXH64_hash_t)is_prefix);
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

static int watch(struct partition *p, struct kvs_slice text, uint32_t length,
                 struct partition_watch *w)
{
    int rc = p->closing ? KVS_ESTATE : reserve(p);

    if (rc == 0) {
        w->hash = hash_of(text, length > 0);
        w->length = length;
        w->partition = p;
        ring_add(bucket_of(&p->watches, w->hash), w);
        p->watches.count++;
    }
    return rc;
}

int partition_watch(struct partition *p, struct kvs_slice key, struct partition_watch *w)
{
    char room[NAME_SIZE_MAX];

    return watch(p, name_from(key, room), 0, w);
}

/* Returns the index in `lengths` for watched prefixes of this length. If there are too many
 * different lengths, the prefix is cut to the next shorter one in the list. The last entry of the
 * list is for the empty prefix, which matches every key. */
static uint32_t length_place(struct watches *t, uint32_t length)
{
    uint32_t best = t->length_count;

    for (uint32_t i = 0; i < t->length_count; i++) {
        if (t->lengths[i].length == length) {
            return i;
        }
        if (t->lengths[i].length < length &&
            (best == t->length_count || t->lengths[i].length > t->lengths[best].length)) {
            best = i;
        }
    }
    if (best == t->length_count || t->length_count < PREFIX_LENGTHS - 1) {
        best = t->length_count++;
        t->lengths[best].length = best < PREFIX_LENGTHS - 1 ? length : 0;
        t->lengths[best].count = 0;
    }
    return best;
}

int partition_watch_prefix(struct partition *p, struct kvs_slice prefix, struct partition_watch *w)
{
    char room[NAME_SIZE_MAX];
    struct kvs_slice text = name_from(prefix, room);
    uint32_t at = length_place(&p->watches, (uint32_t)text.len);
    int rc;

    text.len = p->watches.lengths[at].length;
    rc = watch(p, text, (uint32_t)text.len + 1, w);
    p->watches.lengths[at].count += rc == 0;
    if (p->watches.lengths[at].count == 0) {
        p->watches.length_count--; /* the entry was added for this watch, which failed */
    }
    return rc;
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
            wake(p, w);
        }
    }
}

void watches_pass(struct partition *p, const struct pending *e)
{
    const struct watches *t = &p->watches;
    struct kvs_slice key;

    if (e->item == NULL) {
        /* An empty record may stand for a change that this replica does not know about. */
        if (e->answer == NULL) {
            partition_wake(p);
        }
        return;
    }
    key = kvs_slice(item_name(e->item).ptr, item_key_bytes(e->item));
    wake_all(p, hash_of(key, 0));
    for (uint32_t i = t->length_count; i > 0; i--) { /* backwards: wake_all may remove lengths */
        if (t->lengths[i - 1].length <= key.len) {
            wake_all(p, hash_of(kvs_slice(key.ptr, t->lengths[i - 1].length), 1));
        }
    }
    if (t->count == 0) {
        buckets_free(p);
    }
}

void watches_wake(struct partition *p, struct kvs_slice key)
{
    char room[NAME_SIZE_MAX];

    if (p->watches.count > 0) {
        wake_all(p, hash_of(name_from(key, room), 0));
    }
    if (p->watches.count == 0) {
        buckets_free(p);
    }
}
