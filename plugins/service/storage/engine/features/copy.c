/* SPDX-License-Identifier: MIT
 *
 * A consistent copy of the committed items for a backup, while the partition continues to work.
 *
 * The copy has the items as of the moment at which the high watermark reached a given offset, so
 * every replica can make the same copy. It reads them in slices. If a version of that moment is
 * about to be removed because of a newer one, it is copied first. So each item is copied exactly
 * once, in no particular order, and old versions need not be kept.
 *
 * A version was copied if its flag ITEM_COPIED equals the partition's flag. New versions get the
 * partition's flag, too. The next copy starts by inverting the partition's flag. That works only if
 * all versions have the same flag, so a copy must always be completed, even if it is no longer
 * needed. */
#include "features/features_private.h"

static void give(struct partition *p, struct item *it)
{
    struct copy *c = &p->copy;
    struct item_view view;
    char room[KVS_KEY_SIZE_MAX];

    if ((it->flags & ITEM_COPIED) == p->items.copied) {
        return;
    }
    it->flags ^= ITEM_COPIED;
    if (c->take != NULL && (it->flags & ITEM_TOMBSTONE) == 0 && it->type != TYPE_NOTE) {
        item_view_fill(&p->items, it, &view, room);
        c->take(c->arg, &view);
    }
}

void copy_rescue(struct partition *p, struct item *superseded)
{
    if (p->copy.state == COPY_RUNS) {
        give(p, superseded);
    }
}

void copy_look(struct partition *p)
{
    if (p->copy.state != COPY_WAITS || p->items.hw != p->copy.offset) {
        return;
    }
    p->copy.state = COPY_RUNS;
    p->copy.begun_ns = kvs_mono_ns(p->host);
    p->items.copied ^= ITEM_COPIED;
    /* Exclude versions that do not belong to the copy: those that have been superseded, and those
     * that are not committed yet. */
    for (uint64_t o = p->items.purged; o < p->items.leo; o++) {
        const struct pending *e = pending_at(&p->items, o);
        struct item *it = o < p->items.hw ? e->previous : e->item;

        if (it != NULL) {
            it->flags ^= ITEM_COPIED;
        }
    }
}

int partition_copy_begin(struct partition *p, uint64_t offset,
                         void (*take)(void *arg, const struct item_view *item), void *arg)
{
    struct copy *c = &p->copy;

    if (c->state != COPY_NONE || p->log.closing || !log_is_readable(&p->log)) {
        return KVS_EBUSY;
    }
    if (offset < p->items.hw) {
        return KVS_ESTATE;
    }
    if (item_walk_reserve(&c->walk) != 0) {
        return KVS_ENOMEM;
    }
    c->walk.prefetches = 1;
    c->offset = offset;
    c->take = take;
    c->arg = arg;
    c->state = COPY_WAITS;
    copy_look(p);
    return 0;
}

int partition_copy_reach(struct partition *p)
{
    int rc = 0;

    while (rc == 0 && p->log.role == PARTITION_LEADER && p->copy.state == COPY_WAITS &&
           p->procedures.long_call == NULL && p->items.leo < p->copy.offset) {
        rc = p->log.failed != 0 ? p->log.failed : append_noop(&p->log);
    }
    return rc;
}

static enum walk_next visit(void *arg, struct item *newest)
{
    struct partition *p = arg;

    for (struct item *it = newest; it != NULL; it = version_older(&p->items, it)) {
        give(p, it);
    }
    return p->copy.rests ? WALK_REST : WALK_ON;
}

int partition_copy_step(struct partition *p, uint32_t max)
{
    p->copy.rests = 0;
    if (p->copy.state == COPY_RUNS &&
        item_walk_step(&p->items, &p->copy.walk, max, visit, p) == 1) {
        p->copy.state = COPY_NONE;
        item_walk_reset(&p->copy.walk);
    }
    return p->copy.state != COPY_NONE;
}

void partition_copy_rest(struct partition *p)
{
    p->copy.rests = 1;
}

uint64_t partition_copy_begun_ns(const struct partition *p)
{
    return p->copy.begun_ns;
}

void partition_copy_release(struct partition *p)
{
    p->copy.take = NULL;
    if (p->copy.state == COPY_WAITS) {
        p->copy.state = COPY_NONE;
        item_walk_reset(&p->copy.walk);
    }
}
