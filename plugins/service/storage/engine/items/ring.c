/* SPDX-License-Identifier: MIT
 *
 * The ring of the records that are not purged yet. It keeps the version that each has superseded. */
#include "partition_private.h"

#define RING_KEPT 8192u /* a larger ring shrinks when it is nearly empty */

static int ring_resize(struct partition *p, uint64_t cap)
{
    struct pending *grown;

    grown = kvs_alloc(p->host, &storage_other, cap * sizeof *grown);
    if (grown == NULL) {
        return KVS_ENOMEM;
    }
    for (uint64_t o = p->purged; o < p->leo; o++) {
        grown[o & (cap - 1)] = *pending_at(p, o);
    }
    kvs_free(p->host, &storage_other, p->ring, p->ring_cap * sizeof *p->ring);
    p->ring = grown;
    p->ring_cap = cap;
    return 0;
}

int ring_reserve(struct partition *p, uint64_t n)
{
    uint64_t need = p->leo - p->purged + n, cap = p->ring_cap;

    while (cap < need) {
        cap *= 2;
    }
    return cap == p->ring_cap ? 0 : ring_resize(p, cap);
}

void ring_slim(struct partition *p)
{
    if (p->ring_cap > RING_KEPT && p->leo - p->purged < RING_KEPT / 4) {
        (void)ring_resize(p, RING_KEPT);
    }
}

int version_apply(struct partition *p, struct item *fresh)
{
    struct item *previous;
    void *old = NULL;

    if (ring_reserve(p, 1) != 0) {
        return KVS_ENOMEM;
    }
    if (event_version_adding(p, fresh) != 0) {
        return KVS_ENOMEM;
    }
    if (names_put(p, fresh, &old) != 0) {
        return KVS_ENOMEM;
    }
    previous = old;
    if (previous != NULL) {
        previous->flags |= ITEM_SUPERSEDED;
        fresh->uses = (fresh->flags & ITEM_TOMBSTONE) != 0 ? 0 : previous->uses;
        counters_add(p, previous, -1);
    }
    expiry_replace(p, previous, fresh);
    counters_add(p, fresh, 1);
    if ((fresh->flags & ITEM_TOMBSTONE) != 0) {
        event_delete_added(p, fresh);
    }
    offsets_push(p, (struct pending){fresh, previous, NULL});
    return 0;
}

void version_undo(struct partition *p, const struct pending *e)
{
    void *old;

    expiry_replace(p, e->item, e->previous);
    counters_add(p, e->item, -1);
    if (e->previous == NULL) {
        names_del(p, e->item);
    } else if ((e->previous->flags & ITEM_TOMBSTONE) != 0 && item_offset(e->previous) < p->purged) {
        /* The previous version is a delete that was purged in the meantime, so the key no longer
         * exists. */
        names_del(p, e->item);
        item_drop(p, e->previous);
    } else {
        (void)names_put(p, e->previous, &old); /* replacing an entry never fails */
        e->previous->flags &= (uint8_t)~ITEM_SUPERSEDED;
        counters_add(p, e->previous, 1);
    }
    item_drop(p, e->item);
}

/* Removes a deleted item, unless it was written again in the meantime. */
static void bury(struct partition *p, struct item *it)
{
    if ((it->flags & (ITEM_TOMBSTONE | ITEM_SUPERSEDED)) == ITEM_TOMBSTONE) {
        names_del(p, it);
        counters_add(p, it, -1);
        item_drop(p, it);
    }
}

void version_purge(struct partition *p, const struct pending *e)
{
    if (e->previous != NULL) {
        p->work += item_value_len(e->previous) / WRITE_WORK_SIZE;
        item_drop(p, e->previous);
    }
    if (e->item != NULL) {
        p->work++;
        bury(p, e->item);
    }
}
