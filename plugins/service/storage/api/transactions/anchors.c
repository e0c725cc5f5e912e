/* SPDX-License-Identifier: MIT
 *
 * U11: lets the transactions that have the same query take turns; see transactions.h.
 *
 * The *anchor* of a query is a hash of its range, which is reserved like an item in the partition
 * of that hash. Without it, functions that count and then add would all make each other fail.
 * Safety never depends on it. Anchors are reserved before items, and in a fixed order, so nobody
 * waits in a circle. */
#include <stdlib.h>

#include "api/scope.h"
#include "api/transactions/transactions.h"

/* It differs from the owner of the items, whose reservation ends with their intents. */
static uint64_t owner_of_anchors(const struct coordinator *c)
{
    return c->reservation ^ UINT64_C(0x616e63686f720000);
}

static uint64_t word_of(const struct scope *scope)
{
    uint64_t hash = query_mix(scope->secondary_id, scope->owner);

    for (uint32_t i = 0; i < scope->span_count; i++) {
        hash = query_mix(query_mix(hash, scope->spans[i].low), scope->spans[i].high);
    }
    return hash & ~(uint64_t)HOLD_WRITES;
}

static int anchor_compare(const void *left, const void *right)
{
    const struct anchor *a = left, *b = right;

    if (a->party.to.first_id != b->party.to.first_id) {
        return a->party.to.first_id < b->party.to.first_id ? -1 : 1;
    }
    return (a->word < b->word) - (a->word > b->word); /* an exclusive one first */
}

static void anchor_add(struct coordinator *c, const struct asked *q)
{
    struct attempt *a = &c->attempt;
    const struct table *t = plan_table(c, q->index);
    const struct scope *scope = &q->sight.scope;
    uint64_t word = word_of(scope);
    uint32_t partition = scope->owner.ptr != NULL ? table_partition(t, scope->owner)
                                                  : (uint32_t)(word >> 32) % t->partition_count;
    struct anchor *anchor = &a->anchors[a->anchor_count++];

    *anchor = (struct anchor){party_make(c, t, partition),
                              word | (q->is_written || c->keep_ms != 0 ? HOLD_WRITES : 0)};
    anchor->party.may_hold = c->is_reserved;
}

static void anchor_send(struct coordinator *c, struct anchor *anchor);

static void on_reserved(struct message *m, int rc)
{
    struct anchor *anchor = (struct anchor *)m;
    struct coordinator *c = anchor->party.c;

    if (party_answered(&anchor->party, STEP_RESERVE, rc) && kvs_canceled(c->route.req)) {
        trouble_note(c, TROUBLE_COLLISION);
    }
    anchor_send(c, anchor + 1);
}

/* A first attempt needs only those of the tables that it writes. */
static int is_needed(const struct anchor *anchor)
{
    return (anchor->word & HOLD_WRITES) != 0 || anchor->party.c->collision_count > 0;
}

static void anchor_ask(struct anchor *anchor, enum step_kind kind,
                       void (*answered)(struct message *m, int rc))
{
    const struct coordinator *c = anchor->party.c;

    message_begin(c->route.svc, &anchor->party.message,
                  &(struct step_head){.kind = kind,
                                      .to = anchor->party.to,
                                      .reservation = c->attempt.anchor_owner});
    kvs_buf_u64(&anchor->party.message.body, anchor->word);
    anchor->party.may_hold = 1;
    message_send(c->route.svc, &anchor->party.message, answered);
}

/* Reserves the next one that is needed. */
static void anchor_send(struct coordinator *c, struct anchor *anchor)
{
    const struct attempt *a = &c->attempt;
    const struct anchor *end = a->anchors + a->anchor_count;

    while (anchor < end && !is_needed(anchor)) {
        anchor++;
    }
    if (anchor == end || a->trouble != TROUBLE_NONE) {
        attempt_reserve(c);
        return;
    }
    anchor_ask(anchor, c->fails_if_busy ? STEP_TRY : STEP_RESERVE, on_reserved);
}

void anchors_reserve(struct coordinator *c)
{
    struct attempt *a = &c->attempt;

    a->anchor_owner = c->reservation != 0 ? owner_of_anchors(c) : a->id ^ UINT64_MAX << 1;
    a->anchors = kvs_arena_xcalloc(&a->arena, c->query_count * sizeof *a->anchors);
    for (uint32_t i = 0; i < c->query_count; i++) {
        anchor_add(c, &c->queries[i]);
    }
    qsort(a->anchors, a->anchor_count, sizeof *a->anchors, anchor_compare);
    anchor_send(c, a->anchors);
}

void anchors_renew(struct coordinator *c)
{
    struct attempt *a = &c->attempt;

    for (uint32_t i = 0; i < a->anchor_count; i++) {
        if (is_needed(&a->anchors[i])) {
            a->awaited_count++;
            anchor_ask(&a->anchors[i], STEP_TRY, on_renewed);
        }
    }
}

void anchors_release(struct coordinator *c, uint32_t keep_ms)
{
    struct attempt *a = &c->attempt;

    for (uint32_t i = 0; i < a->anchor_count; i++) {
        struct party *party = &a->anchors[i].party;

        if (party->may_hold) {
            party->may_hold = 0;
            party->to.naming = 0;
            message_tell(c->route.svc, &(struct step_head){STEP_ABORT, party->to, 0,
                                                           a->anchor_owner, keep_ms, 0});
        }
    }
}
