/* SPDX-License-Identifier: MIT
 *
 * Keeps a call within the memory of the server; see calls.h.
 *
 * Calls of several partitions run at the same time, so each books what it takes in the server's
 * account as it goes, and learns what is left. A small call books nothing, unless the server is
 * full: memory_admit counts it. */
#include "calls.h"

#define SMALL_REMOVAL  (8u << 20) /* is never refused */
#define OUTGROWN_MAX   (4u << 20) /* of buffers that a growing batch has left to the allocator */
#define BOOKED_STEP    (64u << 10)
#define WRITE_OVERHEAD 64u /* of a pending version, besides its item and record */

/* What the call has besides its items. */
static uint64_t claim_of(const struct transaction *t)
{
    uint64_t outgrown = t->size < OUTGROWN_MAX ? t->size : OUTGROWN_MAX;

    return t->held_bytes + t->size + outgrown + t->writes * WRITE_OVERHEAD;
}

static struct call_room book(struct transaction *t, uint64_t claim)
{
    uint64_t stored = partition_memory(t->p);
    int64_t grown = t->booked.stored == 0 ? 0 : (int64_t)(stored - t->booked.stored);
    int64_t claimed = (int64_t)(claim - t->booked.claim);

    t->booked =
        (struct booking){stored, claim, claim < t->booked.checked ? claim : t->booked.checked};
    return t->call->book(t->call, grown, claimed);
}

/* Whether a write of this size has to ask the account. */
static int is_due(const struct transaction *t, size_t size)
{
    return t->call->book != NULL && claim_of(t) + size >= t->booked.checked + BOOKED_STEP;
}

static struct call_room ask(struct transaction *t)
{
    t->booked.checked = claim_of(t);
    return book(t, t->booked.checked);
}

/* A removal needs memory until its commit, too. It goes beyond any limit but that of the container:
 * there the process would be killed, and again at each start. */
static int room_for_removal(struct transaction *t)
{
    return !is_due(t, 0) || !ask(t).is_fatal || claim_of(t) < SMALL_REMOVAL;
}

int room_allows(struct transaction *t, size_t size, uint32_t flags)
{
    uint32_t is_full = t->call->wb.over_memory;
    struct call_room room;

    flags &= KVS_PUT_OVERDRAWS;
    if (flags == KVS_PUT_FREES || (is_full && flags == 0)) {
        return flags == KVS_PUT_FREES && room_for_removal(t);
    }
    if (t->call->book == NULL || (!is_full && !is_due(t, size))) {
        return 1;
    }
    room = ask(t);
    /* Until the commit it is there twice, as an item and as a record. */
    return 2 * size < (is_full ? room.lasting_bytes : room.told.room_bytes) + room.evictable_bytes;
}

static int txn_hold(struct kvs_txn *txn, uint64_t bytes)
{
    struct transaction *t = transaction_of(txn);
    int is_less = bytes < t->held_bytes;

    t->held_bytes = bytes;
    if (t->call->book == NULL || (!is_less && claim_of(t) < t->booked.claim + BOOKED_STEP)) {
        return 1;
    }
    return book(t, claim_of(t)).told.room_bytes > 0 || is_less;
}

static void txn_memory(struct kvs_txn *txn, struct kvs_txn_memory *ret)
{
    struct transaction *t = transaction_of(txn);

    *ret = book(t, claim_of(t)).told;
}

void room_offer(struct transaction *t)
{
    t->txn.hold = txn_hold;
    t->txn.memory = t->call->book == NULL ? NULL : txn_memory;
}

void room_settle(struct transaction *t, int has_ended)
{
    if (t->booked.stored != 0 || t->booked.claim != 0) {
        (void)book(t, has_ended ? 0 : claim_of(t));
    }
}
