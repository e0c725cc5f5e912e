/* SPDX-License-Identifier: MIT
 *
 * Makes room in a partition of a table that evicts.
 *
 * Only the leader evicts, with the same records as for expiry. Expired items go first. The others
 * are chosen by a clock: reads and changes raise a small counter in the item, and a hand goes round
 * the index, lowers the counters and takes the items that are at zero. Counters are neither stored
 * nor replicated, so a read stays a read; a new leader chooses poorly for a while.
 *
 * Room is made before a write, never in the middle of it, and a little more than it needs, so that
 * few writes have to begin a batch. The limits count what is left after the records so far, whether
 * or not they are committed. So a follower that stalls does not make the leader evict more. */
#include "operations/holders.h"

#define SPARE_MAX     64u    /* items that go beyond the need; about 1 % at most, also in bytes */
#define VICTIMS_MAX   64u    /* chosen at a time */
#define PATIENCE      128u   /* after this many items in vain, the hand takes any */
#define LOWERED_MAX   16384u /* lowered counters that cost no patience: busy keys are neighbours */
#define PASSED_MAX    4096u  /* then it gives up: all are deleted, or belong to the write */
#define PARTS_MAX     16384u /* or if it has passed so many parts, which it never takes */
#define EVICTIONS_MAX 4096u  /* for one write; partition_evict does the rest */

/* What a write adds to the partition. */
struct need {
    uint64_t items, bytes;
};

/* What remains of a total when procedures have deleted the parts of removed items, if those are of
 * average size among the parts. */
static uint64_t staying(const struct partition *p, uint64_t total, uint64_t of_parts)
{
    if (KVS_LIKELY(p->eviction.parts_leaving == 0)) {
        return total;
    }
    return total - (p->eviction.parts_leaving >= p->items.part_count
                        ? of_parts
                        : of_parts / p->items.part_count * p->eviction.parts_leaving);
}

static int is_crowded(const struct partition *p, struct need n)
{
    const struct table_limits *l = &p->conf.limits;
    uint64_t bytes = p->items.key_bytes + p->items.value_bytes;

    n.items += p->items.intended_count;
    n.bytes += p->items.intended_bytes;
    return (l->max_items != 0 &&
            staying(p, p->items.item_count, p->items.part_count) + n.items > l->max_items) ||
           (l->max_bytes != 0 && staying(p, bytes, p->items.part_bytes) + n.bytes > l->max_bytes) ||
           (p->eviction.ceiling != 0 &&
            staying(p, p->items.live_bytes, p->items.part_live_bytes) + n.bytes >
                p->eviction.ceiling);
}

int partition_may_evict(const struct partition *p)
{
    return p->conf.limits.evicts && takes_writes(&p->log) && !p->log.refuse_all &&
           !p->log.closing && p->log.failed == 0 && !p->log.is_occupied;
}

/* ---- the hand -------------------------------------------------------------------------------- */

struct choice {
    const struct partition *p;
    struct item *victims[VICTIMS_MAX];
    uint32_t count, wanted;
    uint32_t passed; /* items since the last victim */
    uint32_t parts, lowered;
};

static void look_at(struct choice *c, struct item *it)
{
    if (c->count == VICTIMS_MAX) {
        return;
    }
    if (it->type == TYPE_PART) {
        c->parts++;
        return;
    }
    c->passed++;
    if ((it->flags & ITEM_TOMBSTONE) != 0 || it->is_spared || it->type == TYPE_NOTE ||
        item_is_held(c->p, it)) {
        return;
    }
    if (c->passed > PATIENCE || (it->uses == 0 && !item_pending(&c->p->items, it))) {
        c->victims[c->count++] = it;
        c->passed = 0;
    } else if (it->uses > 0) {
        it->uses--;
        c->passed -= c->lowered++ < LOWERED_MAX;
    }
}

static int goes_on(const struct choice *c)
{
    return c->count < c->wanted && c->passed < PASSED_MAX && c->parts < PARTS_MAX;
}

static enum walk_next hand_visit(void *choice, struct item *newest)
{
    look_at(choice, newest);
    return goes_on(choice) ? WALK_ON : WALK_REST;
}

/* Chooses about c->wanted items. One of them may be chosen twice. */
static void choose(struct partition *p, struct choice *c, uint64_t now_ms)
{
    struct item *expired = expired_first(p, now_ms);

    if (expired != NULL) {
        c->victims[c->count++] = expired;
        return;
    }
    while (p->items.item_count > 0 && goes_on(c)) {
        (void)item_walk_step(&p->items, &p->eviction.hand, UINT32_MAX, hand_visit, c);
        if (goes_on(c)) { /* it has reached the end */
            item_walk_reset(&p->eviction.hand);
        }
    }
}

/* Evicts until the need fits, and some items more, but about `max` at most. Returns their
 * number, or `max` if the hand has yet to get past a long run of parts. */
static uint32_t evict(struct partition *p, struct need need, uint32_t max)
{
    uint64_t now_ms = kvs_now_ms(p->host);
    uint64_t percent = (p->items.item_count - p->items.part_count) / 100;
    uint32_t spare = percent < SPARE_MAX ? (uint32_t)percent : SPARE_MAX;
    struct need ample = {need.items + spare,
                         need.bytes + (p->items.key_bytes + p->items.value_bytes) / 100};
    uint32_t n = 0, before;

    event_evicting(p);
    do {
        struct batch *b = removals_open(p);
        struct choice c = {.p = p, .wanted = is_crowded(p, need) ? 1 : spare};

        before = n;
        if (b != NULL) {
            choose(p, &c, now_ms);
        }
        p->eviction.is_among_parts =
            c.count == 0 && c.parts >= PARTS_MAX && p->items.item_count > p->items.part_count;
        for (uint32_t i = 0; i < c.count && is_crowded(p, spare > 0 ? ample : need); i++) {
            spare -= !is_crowded(p, need);
            if ((c.victims[i]->flags & ITEM_SUPERSEDED) == 0 &&
                item_remove(p, b, c.victims[i]) == 0) {
                p->counts.evictions += !item_expired(c.victims[i], now_ms);
                n++;
            }
        }
    } while (n > before && n < max && is_crowded(p, spare > 0 ? ample : need));
    removals_seal(p);
    return p->eviction.is_among_parts && n < max ? max : n;
}

/* ---- for a write ----------------------------------------------------------------------------- */

/* For a patch, this is without the value that it changes. */
static struct need need_of(const struct write_op *op)
{
    if (op->kind != WRITE_PUT && op->kind != WRITE_ADD && op->kind != WRITE_PATCH) {
        return (struct need){0};
    }
    return (struct need){1, op->key.len + (op->kind == WRITE_ADD ? NUMBER_LEN_MAX : op->value.len)};
}

static struct need sum(struct need a, struct need b)
{
    return (struct need){a.items + b.items, a.bytes + b.bytes};
}

/* Whether this would fit into the partition if it were empty. */
static int can_fit(const struct partition *p, struct need n)
{
    const struct table_limits *l = &p->conf.limits;

    return (l->max_items == 0 || n.items <= l->max_items) &&
           (l->max_bytes == 0 || n.bytes <= l->max_bytes);
}

/* What the operations that will succeed add, given the items that they replace. The rest of a batch
 * that cannot fit as a whole is left to the next slice, if there can be one. */
static struct need growth_of(struct partition *p, struct write_batch *wb)
{
    uint64_t now_ms = kvs_now_ms(p->host);
    struct need all = {0}, growth = {0};

    for (uint32_t i = 0; i < wb->count; i++) {
        const struct item *it = op_present(p, &wb->ops[i], now_ms);
        uint64_t had = it == NULL ? 0 : item_key_bytes(it) + item_value_len(it);
        struct need n = need_of(&wb->ops[i]);

        if (wb->ops[i].kind == WRITE_PATCH && it != NULL) {
            n.bytes += item_value_len(it);
        }
        if (!op_would_run(p, &wb->ops[i], it) || !can_fit(p, n)) {
            if (wb->atomic) {
                return (struct need){0};
            }
            continue;
        }
        all = sum(all, n);
        if (!can_fit(p, all)) {
            if (wb->atomic || wb->work == NULL) {
                return (struct need){0};
            }
            write_end_behind(wb, i);
            break;
        }
        growth =
            sum(growth, (struct need){it == NULL ? n.items : 0, n.bytes > had ? n.bytes - had : 0});
    }
    return growth;
}

static void spare_items(struct partition *p, const struct write_batch *wb, unsigned is_spared)
{
    for (uint32_t i = 0; i < wb->count; i++) {
        struct item *it = newest_version(&p->items, wb->ops[i].key, wb->ops[i].partition_key);

        if (it != NULL) {
            it->is_spared = is_spared & 1u;
        }
    }
}

void room_make(struct partition *p, struct write_batch *wb)
{
    struct need need = {0};

    p->eviction.is_overdrawn = 0;
    for (uint32_t i = 0; i < wb->count; i++) {
        need = sum(need, need_of(&wb->ops[i]));
    }
    if (need.items == 0 || !is_crowded(p, need) || !partition_may_evict(p) ||
        wb->verdict != GRANTED || disk_is_full(&p->log)) {
        return;
    }
    need = growth_of(p, wb);
    if (need.bytes > 0 && is_crowded(p, need)) {
        spare_items(p, wb, 1);
        p->eviction.is_overdrawn = evict(p, need, EVICTIONS_MAX) >= EVICTIONS_MAX;
        /* T7: what transactions hold or intend can only be evicted when they have ended. */
        p->eviction.is_overdrawn |= holder_count(p, HOLDER_INTENT) > 0 && is_crowded(p, need);
        spare_items(p, wb, 0);
    }
}

/* ---- between writes -------------------------------------------------------------------------- */

uint32_t partition_evict(struct partition *p, uint32_t max)
{
    return partition_may_evict(p) && is_crowded(p, (struct need){0})
               ? evict(p, (struct need){0}, max)
               : 0;
}

void partition_shrink(struct partition *p, int percent)
{
    uint64_t wanted =
        p->items.live_bytes - p->items.live_bytes / 100 * (uint64_t)(percent < 0 ? 0 : percent);

    if (percent < 0 || !partition_may_evict(p)) {
        p->eviction.ceiling = 0;
    } else if (p->eviction.ceiling == 0 || percent > 0) {
        p->eviction.ceiling = wanted;
    }
}
