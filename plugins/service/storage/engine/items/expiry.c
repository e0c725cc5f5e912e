/* SPDX-License-Identifier: MIT
 *
 * The expiry index, which orders the newest versions by their deadlines.
 *
 * In a large index, the places of the old and of the new deadline are seldom in the cache. So
 * changes wait until there are several, and the index then loads all their places at once. They are
 * applied before a version is freed or moved, before the index is read, and before the partition
 * posts its memory. */
#include "items/items.h"

static void places_load(const struct items *items, struct item *const *versions)
{
    struct kvs_slice keys[EXPIRY_WAITING_MAX];
    void *found[EXPIRY_WAITING_MAX];
    uint32_t n = 0;

    for (uint32_t i = 0; i < items->expiring.count; i++) {
        if (versions[i] != NULL) {
            keys[n++] = item_expiry_key(versions[i]);
        }
    }
    if (n > 1) {
        items->conf->ordered->get_many(items->expiry, keys, n, found);
    }
}

void expiry_apply(struct items *items)
{
    const struct kvs_index_ops *ordered = items->conf->ordered;
    struct expiry_changes *c = &items->expiring;

    if (ordered->get_many != NULL && ordered->count(items->expiry) > CACHED_MAX) {
        places_load(items, c->added);
        places_load(items, c->removed);
    }
    for (uint32_t i = 0; i < c->count; i++) {
        void *old = NULL;

        if (c->added[i] != NULL && ordered->put(items->expiry, c->added[i], &old) != 0) {
            items->expiry_dirty = 1;
        }
        /* If the deadline has not changed, the new version has taken the place of the old one. */
        if (c->removed[i] != NULL && c->removed[i] != old) {
            (void)ordered->del(items->expiry, item_expiry_key(c->removed[i]));
        }
    }
    c->count = 0;
}

static struct item *if_expiring(struct item *it)
{
    return it != NULL && item_is_expiring(it) ? it : NULL;
}

void expiry_replace(struct items *items, struct item *former, struct item *newest)
{
    struct expiry_changes *c = &items->expiring;

    c->removed[c->count] = if_expiring(former);
    c->added[c->count] = if_expiring(newest);
    if (items->expiry == NULL || (c->removed[c->count] == NULL && c->added[c->count] == NULL)) {
        return;
    }
    if (++c->count == EXPIRY_WAITING_MAX) {
        expiry_apply(items);
    }
}

static int add_visit(void *arg, void *entry)
{
    struct items *items = arg;
    void *old;

    return item_is_expiring(entry) ? items->conf->ordered->put(items->expiry, entry, &old) : 0;
}

struct item *expiry_first(struct items *items)
{
    struct kvs_index_cursor c;

    expiry_settle(items);
    if (items->expiry_dirty) { /* entries are missing for lack of memory */
        items->expiry_dirty = items->conf->index->each(items->index, add_visit, items) != 0;
        items_post(items);
    }
    items->conf->ordered->seek(items->expiry, kvs_slice(NULL, 0), KVS_INDEX_GE, &c);
    return c.entry;
}

uint64_t expiry_count(const struct items *items)
{
    return items->expiry == NULL ? 0 : items->conf->ordered->count(items->expiry);
}
