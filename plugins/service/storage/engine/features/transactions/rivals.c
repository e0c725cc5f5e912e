/* SPDX-License-Identifier: MIT
 *
 * Finds the requests that are about to change what another one looks at; see looks.h.
 *
 * Intents are few and short-lived, and have their records. So a look reads those, and transactions
 * store nothing for the queries of others. */
#include "features/transactions/transactions_private.h"

const struct holder *rival_choose(const struct looker *who, const struct holder *a,
                                  const struct holder *b)
{
    if (b == NULL || b->owner == who->id) {
        return a;
    }
    return a == NULL || b->owner < a->owner ? b : a;
}

static int intent_matters(struct partition *p, const struct holder *h, record_fn *matters,
                          void *arg)
{
    struct kvs_slice records = intent_of(h->note).records;
    struct record r;

    while (records.len > 0 && record_take(&records, &r) == 0) {
        if (matters(p, &r, arg)) {
            return 1;
        }
    }
    return 0;
}

const struct holder *rival_find(struct partition *p, const struct looker *who, uint64_t horizon,
                                record_fn *matters, void *arg)
{
    const struct holder *h = p->holds == NULL ? NULL : TAILQ_FIRST(&p->holds->notes), *rival = NULL;

    for (; h != NULL; h = TAILQ_NEXT(h, link)) {
        if (h->kind == HOLDER_INTENT && rival_choose(who, rival, h) == h &&
            intent_is_before(p, h, horizon) && intent_matters(p, h, matters, arg)) {
            rival = h;
        }
    }
    return rival;
}

const struct holder *rival_holding(const struct partition *p, const struct looker *who,
                                   const struct item *it)
{
    const struct holder *rival = NULL;

    for (const struct hold *h = hold_first(p, hold_of_name(item_name(it))); h != NULL;
         h = hold_next(h)) {
        if (h->holder->kind == HOLDER_INTENT) {
            rival = rival_choose(who, rival, h->holder);
        }
    }
    return rival;
}

int rival_meet(struct partition *p, struct looker *who, const struct holder *rival)
{
    if (rival->owner < who->id) {
        return LOOK_COLLIDED;
    }
    return reader_wait(p, who->wait, rival, who->task) == TURN_LATER ? LOOK_LATER : LOOK_MISSED;
}
