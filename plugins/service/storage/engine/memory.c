/* SPDX-License-Identifier: MIT
 *
 * Posts what a partition holds to the account of its server; see partition_private.h. */
#include "partition_private.h"

static uint64_t maps_memory(const struct partition *p)
{
    const struct kvs_index_ops *ordered = p->conf.ordered;
    uint64_t bytes = p->conf.index->memory(p->index);

    bytes += p->expiry == NULL ? 0 : ordered->memory(p->expiry);
    for (uint32_t i = 0; i < p->secondary_count; i++) {
        bytes += ordered->memory(p->secondaries[i]->map);
    }
    for (const struct secondary *s = p->dropped; s != NULL; s = s->next) {
        bytes += ordered->memory(s->map);
    }
    return bytes;
}

struct holding partition_holding(const struct partition *p)
{
    uint64_t staying = p->live_bytes + p->entry_bytes + maps_memory(p);
    struct holding h = {.remembered = p->answer_bytes + p->conf.index->memory(p->answers),
                        .leaving = p->item_bytes - p->live_bytes,
                        .cached = p->conf.limits.evicts ? staying : 0};

    h.all = staying + h.remembered + h.leaving + p->reply_bytes;
    return h;
}

static void post(struct partition *p, struct holding now)
{
    if (p->conf.table_bytes != NULL && now.all != p->posted.all) {
        (void)atomic_fetch_add_explicit(p->conf.table_bytes, now.all - p->posted.all,
                                        memory_order_relaxed);
    }
    account_post(p->conf.account, &p->posted, now);
}

void partition_post(struct partition *p)
{
    p->posted_item_bytes = p->item_bytes;
    post(p, partition_holding(p));
}

void partition_withdraw(struct partition *p)
{
    post(p, (struct holding){0});
}

int partition_has_posted(const struct partition *p)
{
    struct holding now = partition_holding(p);

    return p->open != NULL || p->long_call != NULL || memcmp(&now, &p->posted, sizeof now) == 0;
}
