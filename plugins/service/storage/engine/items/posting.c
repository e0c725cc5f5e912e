/* SPDX-License-Identifier: MIT
 *
 * Posts what a partition holds to the account of its server; see posting.h. */
#include "items/items.h"

static uint64_t twin_memory(const struct items *items, const struct kvs_index_map *twin)
{
    return twin == NULL ? 0 : items->conf->ordered->memory(twin);
}

static uint64_t maps_memory(const struct items *items)
{
    const struct kvs_index_ops *ordered = items->conf->ordered;
    uint64_t bytes = items->conf->index->memory(items->index) + twin_memory(items, items->twin);

    bytes += items->expiry == NULL ? 0 : ordered->memory(items->expiry);
    for (uint32_t i = 0; i < items->secondary_count; i++) {
        bytes += ordered->memory(items->secondaries[i]->map) +
                 twin_memory(items, items->secondaries[i]->twin);
    }
    for (const struct secondary *s = items->dropped; s != NULL; s = s->next) {
        bytes += ordered->memory(s->map) + twin_memory(items, s->twin);
    }
    return bytes;
}

struct holding items_holding(const struct items *items)
{
    uint64_t staying = items->live_bytes + items->entry_bytes + maps_memory(items);
    struct holding h = {.remembered = items->posting.answer_bytes +
                                      items->conf->index->memory(items->posting.answers),
                        .replies = items->posting.reply_bytes,
                        .intents = items->intent_bytes,
                        .leaving = items->item_bytes - items->live_bytes};

    if (items->conf->limits.evicts && !items->is_damaged) {
        *(items->posting.is_incoming ? &h.incoming : &h.cached) = staying;
    }
    h.expired = items->is_damaged ? 0 : items->posting.expired_bytes;
    h.all = staying + h.remembered + h.leaving + h.replies + items->posting.trace_bytes;
    h.remembered -=
        items->posting.inherited_bytes; /* they take nobody's share: the split had room for them */
    return h;
}

static void table_add(const struct items *items, uint64_t bytes)
{
    if (items->conf->table_bytes != NULL && bytes != 0) {
        (void)atomic_fetch_add_explicit(items->conf->table_bytes, bytes, memory_order_relaxed);
    }
}

static void post(struct items *items, struct holding now)
{
    table_add(items, now.all - items->posting.posted.all);
    account_post(items->conf->account, &items->posting.posted, now);
}

void items_post(struct items *items)
{
    expiry_settle(items);
    items->posting.posted_item_bytes = items->item_bytes;
    post(items, items_holding(items));
}

void post_growth(struct items *items)
{
    if (items->item_bytes >= items->posting.posted_item_bytes + SMALL_WRITE) {
        items_post(items);
    }
}

void post_freed(struct items *items, uint64_t before_bytes)
{
    uint64_t freed = before_bytes - items->item_bytes;

    if (before_bytes != items->posting.posted_item_bytes || freed > items->posting.posted.leaving) {
        items_post(items);
        return;
    }
    items->posting.posted_item_bytes = items->item_bytes;
    table_add(items, 0 - freed);
    account_freed(items->conf->account, &items->posting.posted, freed);
}

void items_withdraw(struct items *items)
{
    post(items, (struct holding){0});
}
