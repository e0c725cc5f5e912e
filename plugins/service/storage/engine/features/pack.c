/* SPDX-License-Identifier: MIT
 *
 * Gives back the memory of half-empty slabs.
 *
 * When most items of one size are gone, the few that remain keep all their slabs. So once an eighth
 * of the slabs is unused, a walk through the index copies the items of such slabs into others. Only
 * the index and the expiry index point to an item whose record is purged; other items wait for the
 * next walk. */
#include "features/features_private.h"

#define WASTE_PART 8u
#define WASTE_MIN  (64u << 10) /* more than the last walk has left; less is not worth another */
#define STEP_MAX   256u

/* Items to be moved. The index must not change during a step of a walk. */
struct step {
    struct partition *p;
    struct item *items[STEP_MAX];
    uint32_t count, seen;
};

static enum walk_next look_at(void *step, struct item *it)
{
    struct step *s = step;

    s->seen++;
    if ((it->flags & (ITEM_PACKED | ITEM_TOMBSTONE)) == ITEM_PACKED &&
        it->type != TYPE_NOTE && /* its holder points to it */
        item_offset(it) < s->p->items.purged && !it->is_spared && s->count < STEP_MAX &&
        slabs_is_leaving(s->p->items.slabs, it, item_own_size(it))) {
        it->is_spared = 1; /* a scan may visit it twice */
        s->items[s->count++] = it;
    }
    return WALK_ON;
}

static void move(struct partition *p, struct item *it)
{
    struct item *copy = slabs_alloc(p->items.slabs, item_own_size(it));
    void *old;

    it->is_spared = 0;
    if (copy == NULL) {
        return;
    }
    memcpy(copy, it, item_own_size(it));
    (void)names_put(&p->items, copy, &old); /* replacing never fails */
    secondaries_move(&p->items, it, copy);
    expiry_replace(&p->items, it, copy);
    expiry_settle(&p->items);
    slabs_free(p->items.slabs, it, item_own_size(it));
}

static int is_due(struct partition *p)
{
    uint64_t waste = slabs_waste(p->items.slabs);

    p->packing.waste = waste < p->packing.waste ? waste : p->packing.waste;
    return waste - p->packing.waste > WASTE_MIN + slabs_size(p->items.slabs) / WASTE_PART;
}

int partition_pack(struct partition *p, uint32_t max)
{
    struct packing *k = &p->packing;

    if (p->items.slabs == NULL || p->log.closing || p->procedures.long_call != NULL ||
        (p->conf.index->seek == NULL && !items_have_scan(&p->items))) {
        return 0;
    }
    k->is_running = k->is_running || is_due(p);
    for (uint32_t n = 0; k->is_running && n < max;) {
        struct step s;

        s.p = p;
        s.count = s.seen = 0;
        if (item_walk_step(&p->items, &k->walk, p->conf.index->seek != NULL ? STEP_MAX : 1, look_at,
                           &s) != 0) {
            item_walk_reset(&k->walk);
            k->is_running = 0;
        }
        for (uint32_t i = 0; i < s.count; i++) {
            move(p, s.items[i]);
        }
        k->waste = slabs_waste(p->items.slabs);
        n += s.seen + 1;
    }
    return k->is_running != 0;
}
