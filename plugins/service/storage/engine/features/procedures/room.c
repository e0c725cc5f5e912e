/* SPDX-License-Identifier: MIT
 *
 * Keeps a call within the memory of the server; see calls.h.
 *
 * Calls of several partitions run at the same time, so each tells the account what it takes as it
 * goes, and learns what is left. A small call does not, unless the server is full. */
#include "calls.h"

#define OUTGROWN_MAX   (4u << 20) /* of buffers that a growing batch has left to the allocator */
#define CLAIM_STEP     (64u << 10)
#define WRITE_OVERHEAD 64u /* of a pending version, besides its item and record */

/* What the call has besides its items. */
static uint64_t claim_of(const struct invocation *t)
{
    uint64_t outgrown = t->size < OUTGROWN_MAX ? t->size : OUTGROWN_MAX;

    return t->held_bytes + t->size + outgrown + t->writes * WRITE_OVERHEAD;
}

static void claim_set(struct invocation *t, uint64_t bytes)
{
    items_post(&t->p->items);
    account_claim(t->p->conf.account, (int64_t)(bytes - t->claim.bytes));
    t->claim.bytes = bytes;
    t->claim.checked = bytes < t->claim.checked ? bytes : t->claim.checked;
}

/* What was reserved stays with the call, even if records from other leaders fill the server. */
static struct balance balance_of(struct invocation *t)
{
    uint64_t spent = claim_of(t) + t->size;
    struct balance b;

    claim_set(t, claim_of(t));
    b = account_balance(t->p->conf.account);
    if (t->call->reserved_bytes > spent + b.room && b.working <= b.marks.fatal) {
        b.room = t->call->reserved_bytes - spent;
    }
    return b;
}

/* Whether a write of this size has to ask the account. */
static int is_due(const struct invocation *t, size_t size)
{
    return claim_of(t) + size >= t->claim.checked + CLAIM_STEP;
}

/* A removal needs memory until its commit, too. */
static int room_for_removal(struct invocation *t)
{
    if (!is_due(t, 0)) {
        return 1;
    }
    t->claim.checked = claim_of(t);
    claim_set(t, t->claim.checked);
    return account_ask(t->p->conf.account, FOR_REMOVAL, t->claim.bytes) == GRANTED;
}

int room_allows(struct invocation *t, size_t size, uint32_t flags)
{
    int is_full = t->call->wb.verdict != GRANTED;
    struct balance b;

    flags &= KVS_PUT_OVERDRAWS;
    if (t->call->is_upkeep) {
        return 1;
    }
    if (flags == KVS_PUT_FREES || (is_full && flags == 0)) {
        return flags == KVS_PUT_FREES && room_for_removal(t);
    }
    if (!is_full && !is_due(t, size)) {
        return 1;
    }
    t->claim.checked = claim_of(t);
    b = balance_of(t);
    return write_least_bytes(size) <
           (is_full ? b.lasting : b.room) + (b.lasting == 0 ? 0 : b.evictable);
}

static int txn_hold(struct kvs_txn *txn, uint64_t bytes)
{
    struct invocation *t = invocation_of(txn);
    int is_less = bytes < t->held_bytes;

    t->held_bytes = bytes;
    if (t->call->is_upkeep || (!is_less && claim_of(t) < t->claim.bytes + CLAIM_STEP)) {
        return 1;
    }
    return balance_of(t).room > 0 || is_less;
}

static void txn_memory(struct kvs_txn *txn, struct kvs_txn_memory *ret)
{
    struct invocation *t = invocation_of(txn);
    /* Upkeep claims nothing, since nothing would settle its claim. */
    struct balance b = t->call->is_upkeep ? account_balance(t->p->conf.account) : balance_of(t);

    *ret = (struct kvs_txn_memory){b.used, account_limit(t->p->conf.account), b.room};
}

void room_offer(struct invocation *t)
{
    t->txn.hold = txn_hold;
    t->txn.memory = txn_memory;
    t->txn.wanted_bytes = account_wanted(t->p->conf.account);
}

void room_settle(struct invocation *t, int has_ended)
{
    if (t->claim.bytes != 0) {
        claim_set(t, has_ended ? 0 : claim_of(t));
    } else {
        post_growth(&t->p->items);
    }
}
