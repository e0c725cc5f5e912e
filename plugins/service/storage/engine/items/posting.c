/* SPDX-License-Identifier: MIT
 *
 * Posts what a partition holds to the account of its server; see posting.h. */
#include "partition_private.h"

static uint64_t twin_memory(const struct partition *p, const struct kvs_index_map *twin)
{
    return twin == NULL ? 0 : p->conf.ordered->memory(twin);
}

static uint64_t maps_memory(const struct partition *p)
{
    const struct kvs_index_ops *ordered = p->conf.ordered;
    uint64_t bytes = p->conf.index->memory(p->index) + twin_memory(p, p->twin);

    bytes += p->expiry == NULL ? 0 : ordered->memory(p->expiry);
    for (uint32_t i = 0; i < p->secondary_count; i++) {
        bytes += ordered->memory(p->secondaries[i]->map) + twin_memory(p, p->secondaries[i]->twin);
    }
    for (const struct secondary *s = p->dropped; s != NULL; s = s->next) {
        bytes += ordered->memory(s->map) + twin_memory(p, s->twin);
    }
    return bytes;
}

struct holding partition_holding(const struct partition *p)
{
    uint64_t staying = p->live_bytes + p->entry_bytes + maps_memory(p);
    struct holding h = {.remembered = p->answer_bytes + p->conf.index->memory(p->answers),
                        .replies = p->reply_bytes,
                        .intents = p->intent_bytes,
                        .leaving = p->item_bytes - p->live_bytes};

    if (p->conf.limits.evicts && !p->is_damaged) {
        *(p->is_incoming ? &h.incoming : &h.cached) = staying;
    }
    h.expired = p->is_damaged ? 0 : p->cleaning.expired_bytes;
    h.all = staying + h.remembered + h.leaving + h.replies + p->trace_bytes;
    h.remembered -= p->inherited_bytes; /* they take nobody's share: the split had room for them */
    return h;
}

uint64_t partition_response_bytes(const struct partition *p)
{
    return p->answer_bytes;
}

static void table_add(const struct partition *p, uint64_t bytes)
{
    if (p->conf.table_bytes != NULL && bytes != 0) {
        (void)atomic_fetch_add_explicit(p->conf.table_bytes, bytes, memory_order_relaxed);
    }
}

static void post(struct partition *p, struct holding now)
{
    table_add(p, now.all - p->posted.all);
    account_post(p->conf.account, &p->posted, now);
}

void partition_post(struct partition *p)
{
    expiry_settle(p);
    p->posted_item_bytes = p->item_bytes;
    post(p, partition_holding(p));
}

void post_growth(struct partition *p)
{
    if (p->item_bytes >= p->posted_item_bytes + SMALL_WRITE) {
        partition_post(p);
    }
}

void post_freed(struct partition *p, uint64_t before_bytes)
{
    uint64_t freed = before_bytes - p->item_bytes;

    if (before_bytes != p->posted_item_bytes || freed > p->posted.leaving) {
        partition_post(p);
        return;
    }
    p->posted_item_bytes = p->item_bytes;
    table_add(p, 0 - freed);
    account_freed(p->conf.account, &p->posted, freed);
}

struct holding partition_posted(const struct partition *p)
{
    return p->posted;
}

void partition_incoming_set(struct partition *p, uint32_t is_incoming)
{
    p->is_incoming = is_incoming;
    partition_post(p);
}

void partition_withdraw(struct partition *p)
{
    post(p, (struct holding){0});
}

int partition_has_posted(const struct partition *p)
{
    struct holding now = partition_holding(p);

    return p->open != NULL || p->is_occupied || memcmp(&now, &p->posted, sizeof now) == 0;
}
