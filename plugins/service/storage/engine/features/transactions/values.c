/* SPDX-License-Identifier: MIT
 *
 * U15 to U17: finds out whether the values of unique indexes are free in a partition; see
 * looks.h. */
#include "features/transactions/transactions_private.h"

static int is_of_others(const struct partition *p, const struct item *it, const void *looker)
{
    const struct looker *who = looker;

    for (const struct hold *h = hold_first(p, hold_of_name(item_name(it))); h != NULL;
         h = hold_next(h)) {
        if (h->holder->kind == HOLDER_INTENT && h->holder->owner == who->id &&
            (h->word & HOLD_WRITES) != 0) {
            return 0;
        }
    }
    return 1;
}

static const struct item *expired_owner(struct partition *p, const struct looker *who,
                                        struct kvs_slice value, uint64_t now_ms)
{
    const struct item *it = owner_find(p, value, READ_UNCOMMITTED, is_of_others, who);

    return it != NULL && item_expired(it, now_ms) && !item_is_held(p, it) ? it : NULL;
}

/* U17: a value is free only once its expiry is committed. Otherwise a new leader with a slower
 * clock could renew the item. */
static int owners_expire(struct partition *p, const struct looker *who, const struct takings *k,
                         uint64_t now_ms)
{
    int rc = 0;

    for (const struct taking *one = k->all; rc == 0 && one < k->all + k->count; one++) {
        while (rc == 0 && expired_owner(p, who, one->value, now_ms) != NULL) {
            struct batch *b = removals_open(p); /* that may free items */
            const struct item *it = b == NULL ? NULL : expired_owner(p, who, one->value, now_ms);

            rc = it == NULL ? KVS_ENOMEM : item_remove(p, b, it);
            p->counts.expirations += rc == 0;
        }
    }
    removals_seal(p);
    return rc;
}

static int value_is_wanted(void *takings, struct secondary *s, struct kvs_slice value)
{
    const struct taking *wanted = taking_find(takings, value);

    (void)s;
    return wanted != NULL && wanted->state != TAKING_TAKEN;
}

static int takes_value(struct partition *p, const struct record *r, void *takings)
{
    return r->kind == RECORD_PUT && unique_values_each(p, r, value_is_wanted, takings) != 0;
}

static const struct holder *claim_find(const struct partition *p, const struct looker *who,
                                       struct kvs_slice value)
{
    const struct holder *rival = NULL;

    for (const struct hold *h = hold_first(p, hold_of_value(value)); h != NULL; h = hold_next(h)) {
        if (h->holder->kind == HOLDER_CLAIM && h->holder->since_ns < who->wait->horizon) {
            rival = rival_choose(who, rival, h->holder);
        }
    }
    return rival;
}

/* Whether this partition knows the index as the looker does. */
static int is_ready(const struct partition *p, struct kvs_slice value)
{
    const struct secondary *s = secondary_find(&p->items, unique_value_of(value).secondary_id);

    return s != NULL && s->state == BUILD_READY && s->def.unique != UNIQUE_NOT;
}

static int owners_look(struct partition *p, struct looker *who, struct takings *k, uint32_t is_own)
{
    const struct holder *rival = NULL;
    int is_pending = 0;

    for (struct taking *one = k->all; one < k->all + k->count; one++) {
        const struct item *it = owner_find(p, one->value, READ_UNCOMMITTED, is_of_others, who);
        const struct holder *holder = it == NULL ? NULL : rival_holding(p, who, it);

        if (p->items.hw < p->items.leo) {
            is_pending |= it != owner_find(p, one->value, READ_COMMITTED, is_of_others, who);
        }
        one->state = it != NULL && holder == NULL && !is_own ? TAKING_TAKEN : TAKING_FREE;
        if (one->state != TAKING_TAKEN) {
            rival =
                rival_choose(who, rival_choose(who, rival, holder), claim_find(p, who, one->value));
        }
    }
    rival = rival_choose(who, rival, rival_find(p, who, who->wait->horizon, takes_value, k));
    if (rival != NULL) {
        return rival_meet(p, who, rival);
    }
    return is_pending ? LOOK_PENDING : LOOK_DONE;
}

int partition_look_for_values(struct partition *p, struct looker *who, struct takings *k,
                              uint32_t is_own)
{
    uint64_t now_ms = kvs_now_ms(p->host);
    int rc = write_is_possible(&p->log);

    if (rc != 0) {
        return rc;
    }
    for (const struct taking *one = k->all; one < k->all + k->count; one++) {
        if (!is_ready(p, one->value)) {
            return LOOK_BUILDING;
        }
    }
    /* U16: those who want a value later see this looker. If it waited for them, too, it would never
     * finish while they keep arriving. */
    if (who->wait->horizon == 0) {
        who->wait->horizon = horizon_now(p->host);
    }
    if (expired_first(p, now_ms) != NULL) {
        rc = owners_expire(p, who, k, now_ms);
    }
    return rc != 0 ? rc : owners_look(p, who, k, is_own);
}
