/* SPDX-License-Identifier: MIT
 *
 * The ring of the records that are not purged yet. It keeps the version that each has superseded. */
#include "items/offsets.h"

#define RING_KEPT 8192u /* a larger ring shrinks when it is nearly empty */

static int ring_resize(struct items *items, uint64_t cap)
{
    struct pending *grown;

    grown = kvs_alloc(items->host, &storage_other, cap * sizeof *grown);
    if (grown == NULL) {
        return KVS_ENOMEM;
    }
    for (uint64_t o = items->purged; o < items->leo; o++) {
        grown[o & (cap - 1)] = *pending_at(items, o);
    }
    kvs_free(items->host, &storage_other, items->ring, items->ring_cap * sizeof *items->ring);
    items->ring = grown;
    items->ring_cap = cap;
    return 0;
}

int ring_reserve(struct items *items, uint64_t n)
{
    uint64_t need = items->leo - items->purged + n, cap = items->ring_cap;

    while (cap < need) {
        cap *= 2;
    }
    return cap == items->ring_cap ? 0 : ring_resize(items, cap);
}

void ring_slim(struct items *items)
{
    if (items->ring_cap > RING_KEPT && items->leo - items->purged < RING_KEPT / 4) {
        (void)ring_resize(items, RING_KEPT);
    }
}

int version_apply(struct items *items, struct item *fresh)
{
    struct item *previous;
    void *old = NULL;

    if (ring_reserve(items, 1) != 0) {
        return KVS_ENOMEM;
    }
    if (event_version_adding(items, fresh) != 0) {
        return KVS_ENOMEM;
    }
    if (names_put(items, fresh, &old) != 0) {
        return KVS_ENOMEM;
    }
    previous = old;
    if (previous != NULL) {
        previous->flags |= ITEM_SUPERSEDED;
        fresh->uses = (fresh->flags & ITEM_TOMBSTONE) != 0 ? 0 : previous->uses;
        counters_add(items, previous, -1);
    }
    expiry_replace(items, previous, fresh);
    counters_add(items, fresh, 1);
    if ((fresh->flags & ITEM_TOMBSTONE) != 0) {
        event_delete_added(items, fresh);
    }
    offsets_push(items, (struct pending){fresh, previous, NULL});
    return 0;
}

void version_undo(struct items *items, const struct pending *e)
{
    void *old;

    KVS_ASSERT(items->host, (e->item->flags & ITEM_SUPERSEDED) == 0); /* the newest goes first */
    expiry_replace(items, e->item, e->previous);
    counters_add(items, e->item, -1);
    if (e->previous == NULL) {
        names_del(items, e->item);
    } else if ((e->previous->flags & ITEM_TOMBSTONE) != 0 &&
               item_offset(e->previous) < items->purged) {
        /* The previous version is a delete that was purged in the meantime, so the key no longer
         * exists. */
        names_del(items, e->item);
        item_drop(items, e->previous);
    } else {
        (void)names_put(items, e->previous, &old); /* replacing an entry never fails */
        e->previous->flags &= (uint8_t)~ITEM_SUPERSEDED;
        counters_add(items, e->previous, 1);
    }
    item_drop(items, e->item);
}

/* Removes a deleted item, unless it was written again in the meantime. */
static void bury(struct items *items, struct item *it)
{
    if ((it->flags & (ITEM_TOMBSTONE | ITEM_SUPERSEDED)) == ITEM_TOMBSTONE) {
        names_del(items, it);
        counters_add(items, it, -1);
        item_drop(items, it);
    }
}

void version_purge(struct items *items, const struct pending *e)
{
    if (e->previous != NULL) {
        KVS_ASSERT(items->host, (e->previous->flags & ITEM_SUPERSEDED) != 0);
        items->work += item_value_len(e->previous) / WRITE_WORK_SIZE;
        item_drop(items, e->previous);
    }
    if (e->item != NULL) {
        items->work++;
        bury(items, e->item);
    }
}
