/* SPDX-License-Identifier: MIT
 *
 * The times that a partition gives to transactions (T12), and what it promises to the archive about
 * them (T13); see times.h. */
#include "times.h"

#include "features/transactions/transactions_private.h"

#define ELECTION_LEAD_MS 2000u  /* covers the clocks of other servers (R24) */
#define AHEAD_MS_MAX     60000u /* a later time comes from a clock that was wrong */

static void raise_to(uint64_t *ms, uint64_t to_ms)
{
    *ms = to_ms > *ms ? to_ms : *ms;
}

static uint64_t earlier(uint64_t a_ms, uint64_t b_ms)
{
    return a_ms < b_ms ? a_ms : b_ms;
}

uint64_t partition_floor(struct partition *p)
{
    uint64_t now_ms = kvs_now_ms(p->host);

    if (p->log.floor_ms > now_ms + AHEAD_MS_MAX) {
        p->log.floor_ms = 0;
    }
    raise_to(&p->log.floor_ms, now_ms);
    return p->log.floor_ms;
}

void times_lead(struct partition *p)
{
    raise_to(&p->log.floor_ms, kvs_now_ms(p->host) + ELECTION_LEAD_MS);
    p->times.stamp += kvs_mono_ns(p->host); /* a restart does not always change the epoch */
}

uint64_t partition_latest_transaction(struct partition *p)
{
    uint64_t now_ms = p->log.latest_ms == 0 ? 0 : kvs_now_ms(p->host);

    if (p->log.latest_ms > now_ms + AHEAD_MS_MAX) {
        p->log.latest_ms = now_ms + ELECTION_LEAD_MS; /* it may have hidden a correct one */
    }
    return p->log.latest_ms;
}

/* A draft may have been undone, so that the log does not reach `end`. */
static int is_uncommitted(const struct partition *p, const struct dated *d)
{
    return p->items.hw < d->end && p->items.hw < p->items.leo;
}

/* Under constant load, some transaction is always uncommitted. So they are kept in two groups, of
 * which only the newer one grows. */
static void dated_add(struct partition *p, uint64_t time_ms)
{
    struct dated *older = &p->times.dated[0], *newer = &p->times.dated[1];

    if (!is_uncommitted(p, older)) {
        *older = *newer;
        *newer = (struct dated){0};
    }
    if (!is_uncommitted(p, newer) || time_ms < newer->earliest_ms) {
        newer->earliest_ms = time_ms;
    }
    raise_to(&newer->end, p->items.leo);
}

void times_limit(struct partition *p, struct batch *b, uint64_t time_ms)
{
    b->time_max_ms = b->time_max_ms != 0 && b->time_max_ms < time_ms ? b->time_max_ms : time_ms;
    dated_add(p, time_ms);
}

/* An intent has a holder until its removal is committed, so it also stands for its records while
 * they are not. */
uint64_t partition_complete_before(struct partition *p, uint64_t asked_ms)
{
    const struct holder *h = p->holds == NULL ? NULL : TAILQ_FIRST(&p->holds->notes);
    uint64_t before_ms = partition_floor(p);

    raise_to(&before_ms, earlier(asked_ms + 1, kvs_now_ms(p->host) + ELECTION_LEAD_MS));
    p->log.floor_ms = before_ms;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(p->times.dated); i++) {
        if (is_uncommitted(p, &p->times.dated[i])) {
            before_ms = earlier(before_ms, p->times.dated[i].earliest_ms);
        }
    }
    for (; h != NULL; h = TAILQ_NEXT(h, link)) {
        if (h->kind == HOLDER_INTENT) {
            before_ms = earlier(before_ms, intent_of(h->note).floor_ms);
        }
    }
    return before_ms;
}
