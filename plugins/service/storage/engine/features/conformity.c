/* SPDX-License-Identifier: MIT
 *
 * U18: a leader tests its stored items against a new check, in steps between requests.
 *
 * Writes keep the check already, and so will every later leader. But an intent is applied without a
 * test, so the walk begins only when the intents from before are gone. */
#include <stdio.h>

#include "features/features_private.h"
#include "features/scan.h"
#include "features/transactions/holds.h"
#include "operations/checks.h"
#include "operations/holders.h"

struct trial {
    struct partition *p;
    uint64_t now_ms, work_end;
    uint32_t lacks_memory;
};

static int has_older_intent(const struct partition *p, uint64_t horizon)
{
    const struct holder *h = p->holds == NULL ? NULL : TAILQ_FIRST(&p->holds->notes);

    for (; h != NULL; h = TAILQ_NEXT(h, link)) {
        if (h->kind == HOLDER_INTENT && intent_is_before(p, h, horizon)) {
            return 1;
        }
    }
    return 0;
}

static void version_try(struct trial *t, const struct item *it)
{
    struct checks *c = t->p->checks;
    char culprit[CULPRIT_SIZE] = "it is too large to be tested", name[ITEM_SHOWN_SIZE];
    uint32_t result;

    if (it->type == TYPE_NOTE || (it->flags & ITEM_TOMBSTONE) != 0 || item_expired(it, t->now_ms)) {
        return;
    }
    result = check_test(t->p, &c->all[0], it, culprit);
    if (result == WRITE_NO_MEMORY) {
        t->lacks_memory = 1;
    } else if (result != WRITE_NONE) {
        item_show(it, name);
        (void)snprintf(c->reason, sizeof c->reason, "the item %s does not pass it: %s", name,
                       culprit);
        c->conformity = CONFORMITY_REFUTED;
    }
}

/* A pending version may be rolled back, so those before it count, too. */
static enum walk_next visit(void *trial, struct item *newest)
{
    struct trial *t = trial;
    struct items *items = &t->p->items;

    for (const struct item *it = newest; it != NULL; it = version_older(items, it)) {
        version_try(t, it);
        if (!item_pending(items, it)) {
            break;
        }
    }
    if (t->lacks_memory) {
        return WALK_RETRY;
    }
    if (t->p->checks->conformity == CONFORMITY_REFUTED || items->work >= t->work_end) {
        return WALK_REST;
    }
    return WALK_ON;
}

int conformity_step(struct partition *p, uint32_t max)
{
    struct checks *c = p->checks;
    struct trial t = {.p = p, .work_end = p->items.work + max};
    int rc;

    if (c->unchecked_id == 0 || c->conformity != CONFORMITY_OPEN || !log_knows_committed(&p->log)) {
        return 0;
    }
    if (c->horizon == 0) {
        c->horizon = horizon_now(p->host);
    }
    if (has_older_intent(p, c->horizon)) {
        return 0;
    }
    t.now_ms = kvs_now_ms(p->host);
    rc = item_walk_step(&p->items, &c->walk, max, visit, &t);
    if (rc < 0 || t.lacks_memory) {
        return 0;
    }
    if (rc == 1 && c->conformity == CONFORMITY_OPEN) {
        c->conformity = CONFORMITY_PROVEN;
    }
    return c->conformity == CONFORMITY_OPEN;
}
