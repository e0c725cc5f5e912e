/* SPDX-License-Identifier: MIT
 *
 * The share of the cleaning; see clean.h. */
#include "features/features_private.h"
#include "features/procedures/procedures.h"

#define SLICE_ITEMS 200u
#define SLICES_MAX  128u /* in one round */
#define OWED_NS_MAX 250000000u
#define WEIGHED_MAX 64u    /* expired items; of more than these, nobody knows the size */
#define AHEAD_MAX   16384u /* uncommitted records, up to which owed removals wait for no follower */

static uint64_t expired_weigh(const struct partition *p)
{
    uint64_t now_ms = kvs_now_ms(p->host), bytes = 0;
    struct kvs_index_cursor at = {0};

    if (p->items.expiry != NULL && !p->conf.limits.is_copy && kvs_clock_is_judged(p->host)) {
        p->conf.ordered->seek(p->items.expiry, kvs_slice(NULL, 0), KVS_INDEX_GE, &at);
    }
    for (uint32_t n = 0; at.entry != NULL && item_expired(at.entry, now_ms); n++) {
        if (n == WEIGHED_MAX) {
            return p->items.live_bytes;
        }
        bytes += item_size(at.entry);
        p->conf.ordered->next(&at);
    }
    return bytes == 0 ? 0 : bytes + p->items.part_live_bytes; /* any of them may own the parts */
}

/* Too much only makes a write wait before it is refused. Too little would refuse it wrongly. */
static void expired_post(struct partition *p, enum kvs_upkeep of_procedures)
{
    uint64_t bytes = 0;

    if (account_limit(p->conf.account) != 0) {
        bytes =
            expired_weigh(p) + (of_procedures == KVS_UPKEEP_DONE ? 0 : p->items.part_live_bytes);
        bytes += p->items.purged < p->cleaning.removed_end; /* so writes wait for what is leaving */
    }
    if (bytes != p->items.posting.expired_bytes) {
        p->items.posting.expired_bytes = bytes;
        items_post(&p->items);
    }
}

int partition_post_expired(struct partition *p)
{
    uint64_t bytes = p->procedures.long_call == NULL ? expired_weigh(p) : 0;

    if (bytes <= p->items.posting.expired_bytes) {
        return 0;
    }
    p->items.posting.expired_bytes = bytes;
    items_post(&p->items);
    return 1;
}

static enum kvs_upkeep slice_run(struct partition *p, struct kvs_slice table, int has_clients)
{
    uint64_t leo = p->items.leo;
    int has_more = kvs_clock_is_judged(p->host) &&
                   partition_expire(p, kvs_now_ms(p->host), SLICE_ITEMS) == SLICE_ITEMS;
    enum kvs_upkeep wish;

    has_more |= partition_evict(p, SLICE_ITEMS) >= SLICE_ITEMS;
    wish = partition_upkeep(p, table, has_clients);
    if (p->items.leo > leo || p->items.leo < p->cleaning.removed_end) {
        p->cleaning.removed_end = p->items.leo;
    }
    if (p->procedures.long_call == NULL) {
        expired_post(p, wish);
    }
    return has_more || (wish != KVS_UPKEEP_DONE && !has_clients) ? KVS_UPKEEP_AT_ONCE : wish;
}

enum kvs_upkeep partition_clean(struct partition *p, struct kvs_slice table, int has_clients)
{
    uint64_t written =
        p->cleaning.leo != 0 && p->items.leo > p->cleaning.leo ? p->items.leo - p->cleaning.leo : 0;
    uint64_t further = 2 * written / SLICE_ITEMS;
    enum kvs_upkeep wish = slice_run(p, table, has_clients);

    for (uint32_t n = 0; wish == KVS_UPKEEP_AT_ONCE && n < further && n < SLICES_MAX; n++) {
        wish = slice_run(p, table, has_clients);
    }
    p->cleaning.leo = wish == KVS_UPKEEP_AT_ONCE || p->round.end != 0 ? p->items.leo : 0;
    return wish;
}

void cleaning_owe(struct partition *p, uint64_t calls_ns)
{
    p->cleaning.until_ns =
        kvs_mono_ns(p->host) + (calls_ns / 2 < OWED_NS_MAX ? calls_ns / 2 : OWED_NS_MAX);
}

void cleaning_catch_up(struct partition *p)
{
    int has_more = 0;

    if (!p->log.closing && !p->items.is_damaged && takes_writes(&p->log)) {
        p->round.end = p->items.leo - p->items.hw < AHEAD_MAX ? 0 : p->round.end;
        has_more = partition_clean(p, kvs_slice("", 0), 0) != KVS_UPKEEP_DONE ||
                   p->items.purged < p->items.hw;
    }
    if (!has_more || kvs_mono_ns(p->host) >= p->cleaning.until_ns) {
        p->cleaning.until_ns = 0;
    }
}
