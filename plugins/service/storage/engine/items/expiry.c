/* SPDX-License-Identifier: MIT
 *
 * The expiry index, which orders the newest versions by their deadlines; see partition_private.h.
 *
 * In a large index, the places of the old and of the new deadline are seldom in the cache. So
 * changes wait until there are several, and the index then loads all their places at once. They are
 * applied before a version is freed or moved, before the index is read, and before the partition
 * posts its memory. */
#include "partition_private.h"

static void places_load(const struct partition *p, struct item *const *items)
{
    struct kvs_slice keys[EXPIRY_WAITING_MAX];
    void *found[EXPIRY_WAITING_MAX];
    uint32_t n = 0;

    for (uint32_t i = 0; i < p->expiring.count; i++) {
        if (items[i] != NULL) {
            keys[n++] = item_expiry_key(items[i]);
        }
    }
    if (n > 1) {
        p->conf.ordered->get_many(p->expiry, keys, n, found);
    }
}

void expiry_apply(struct partition *p)
{
    const struct kvs_index_ops *ordered = p->conf.ordered;
    struct expiry_changes *c = &p->expiring;

    if (ordered->get_many != NULL && ordered->count(p->expiry) > CACHED_MAX) {
        places_load(p, c->added);
        places_load(p, c->removed);
    }
    for (uint32_t i = 0; i < c->count; i++) {
        void *old = NULL;

        if (c->added[i] != NULL && ordered->put(p->expiry, c->added[i], &old) != 0) {
            p->expiry_dirty = 1;
        }
        /* If the deadline has not changed, the new version has taken the place of the old one. */
        if (c->removed[i] != NULL && c->removed[i] != old) {
            (void)ordered->del(p->expiry, item_expiry_key(c->removed[i]));
        }
    }
    c->count = 0;
}

static struct item *if_expiring(struct item *it)
{
    return it != NULL && item_is_expiring(it) ? it : NULL;
}

void expiry_replace(struct partition *p, struct item *former, struct item *newest)
{
    struct expiry_changes *c = &p->expiring;

    c->removed[c->count] = if_expiring(former);
    c->added[c->count] = if_expiring(newest);
    if (p->expiry == NULL || (c->removed[c->count] == NULL && c->added[c->count] == NULL)) {
        return;
    }
    if (++c->count == EXPIRY_WAITING_MAX) {
        expiry_apply(p);
    }
}

static int add_visit(void *arg, void *entry)
{
    struct partition *p = arg;
    void *old;

    return item_is_expiring(entry) ? p->conf.ordered->put(p->expiry, entry, &old) : 0;
}

struct item *expiry_first(struct partition *p)
{
    struct kvs_index_cursor c;

    expiry_settle(p);
    if (p->expiry_dirty) { /* entries are missing for lack of memory */
        p->expiry_dirty = p->conf.index->each(p->index, add_visit, p) != 0;
        partition_post(p);
    }
    p->conf.ordered->seek(p->expiry, kvs_slice(NULL, 0), KVS_INDEX_GE, &c);
    return c.entry;
}

uint64_t expiry_count(const struct partition *p)
{
    return p->expiry == NULL ? 0 : p->conf.ordered->count(p->expiry);
}
