/* SPDX-License-Identifier: MIT
 *
 * Removes items whose deadline has passed.
 *
 * R16: only the leader does so, with delete records. They are in batches of their own, whose flag
 * tells clients that follow changes that nobody has asked for these deletes.
 *
 * A write is committed only after all records before it. So removals go in rounds, each of which
 * waits until followers have the former one. A round grows by what clients have written meanwhile,
 * so that it keeps up with them.
 *
 * U21: records that have the removed values are large. So a call also ends by size, and does not
 * run ahead of the disk. */
#include "operations/operations.h"

#define ROUND_MIN 512u
#define ROUND_MAX 65536u

struct item *expired_first(struct partition *p, uint64_t now_ms)
{
    struct item *it =
        p->items.expiry == NULL || p->log.failed != 0 ? NULL : expiry_first(&p->items);
    struct kvs_index_cursor at;

    /* T7: an item that is held is removed later. */
    while (it != NULL && item_expires_at(it) <= now_ms && item_is_held(p, it)) {
        p->conf.ordered->seek(p->items.expiry, item_expiry_key(it), KVS_INDEX_GT, &at);
        it = at.entry;
    }
    return it == NULL || item_expires_at(it) > now_ms ? NULL : it;
}

struct batch *removals_open(struct partition *p)
{
    if (p->log.open != NULL && !p->log.open->expires) {
        batch_seal(&p->log);
    }
    return skip_told(&p->log) != 0 ? NULL : batch_open(&p->log, 0);
}

void removals_seal(struct partition *p)
{
    if (p->log.open != NULL && p->log.open->expires) {
        batch_seal(&p->log);
    }
}

int removal_write(struct partition *p, struct batch *b, const struct item *it, uint32_t is_expiry)
{
    struct record r = {.kind = RECORD_DELETE, .is_expiry = is_expiry};
    struct item_parts parts;
    char room[KVS_KEY_SIZE_MAX];
    struct item *tombstone;

    KVS_ASSERT(p->host, p->log.role == PARTITION_LEADER); /* R16 */
    KVS_DASSERT(p->host, "S4", !p->conf.limits.is_frozen);
    item_parts(it, &parts, room);
    r.key = parts.key;
    r.partition_key = parts.partition_key;
    if (KVS_UNLIKELY(p->conf.limits.keeps_previous)) {
        previous_attach(p, b, it, &r);
    }
    if (record_reserve(&b->buf, &r) != 0) {
        return KVS_ENOMEM;
    }
    parts = (struct item_parts){.key = r.key,
                                .partition_key = r.partition_key,
                                .tombstone = 1,
                                .epoch = p->conf.leader_epoch,
                                .offset = p->items.leo};
    tombstone = item_make(&p->items, &parts);
    if (tombstone == NULL || version_apply(&p->items, tombstone) != 0) {
        if (tombstone != NULL) {
            item_discard(&p->items, tombstone);
        }
        return KVS_ENOMEM;
    }
    record_put(&b->buf, &r);
    b->append.count++;
    return 0;
}

int item_remove(struct partition *p, struct batch *b, const struct item *it)
{
    if (removal_write(p, b, it, 0) != 0) {
        return KVS_ENOMEM;
    }
    b->expires = 1;
    event_item_removed(p, it);
    p->log.written++;
    return 0;
}

int partition_may_expire_more(const struct partition *p)
{
    return p->round.end != 0 && (p->items.hw >= p->round.end || p->items.leo < p->round.end);
}

/* How many removals may be written now, but at most `max`. */
static uint32_t round_allows(struct partition *p, uint32_t max)
{
    if (!p->conf.replicated) {
        return max;
    }
    if (partition_may_expire_more(p)) {
        uint64_t size = ROUND_MIN + (p->items.leo > p->round.end ? p->items.leo - p->round.end : 0);

        p->round.size = size < ROUND_MAX ? (uint32_t)size : ROUND_MAX;
        p->round.end = p->round.done = 0;
    }
    return p->round.end != 0 ? 0 : max;
}

static void round_count(struct partition *p, uint32_t n)
{
    p->round.done += n;
    if (n > 0 && p->conf.replicated && p->round.done >= ROUND_MIN &&
        p->round.done >= p->round.size) {
        p->round.end = p->items.leo;
    }
}

uint32_t partition_expire(struct partition *p, uint64_t now_ms, uint32_t max)
{
    uint32_t n = 0, forgotten = answers_trim(p, now_ms, max), allowed = round_allows(p, max);
    uint64_t previous_bytes = 0;

    if (p->conf.limits.keeps_previous && disk_is_behind(&p->log)) {
        return forgotten;
    }
    while (n < allowed && previous_bytes < OPEN_BATCH_SIZE && !p->log.closing &&
           takes_writes(&p->log) && !p->log.is_occupied && expired_first(p, now_ms) != NULL) {
        struct batch *b = removals_open(p);
        /* Look up the item only now: if the journal has refused the previous batch, the items in it
         * were freed. */
        const struct item *it = b == NULL ? NULL : expired_first(p, now_ms);

        if (it == NULL || item_remove(p, b, it) != 0) {
            break; /* readers do not see the item, and the next call tries again */
        }
        previous_bytes += p->conf.limits.keeps_previous ? item_value_len(it) : 0;
        n++;
    }
    p->counts.expirations += n;
    round_count(p, n);
    removals_seal(p);
    if (previous_bytes >= OPEN_BATCH_SIZE) {
        return max;
    }
    return n > forgotten ? n : forgotten;
}

uint64_t partition_next_expiry(struct partition *p)
{
    const struct item *it = p->items.expiry == NULL ? NULL : expiry_first(&p->items);

    return it == NULL ? 0 : item_expires_at(it);
}
