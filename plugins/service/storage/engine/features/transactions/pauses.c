/* SPDX-License-Identifier: MIT
 *
 * Pauses transactions for a backup (T15), and counts the notes that keep a table from being deleted
 * (T16); see times.h.
 *
 * A pause is a barrier, like that of a procedure: prepares collide with it, and their next attempt
 * waits for it. It has one hold, by which the home of a transaction finds it. */
#include "features/transactions/transactions_private.h"
#include "times.h"

#define PAUSE_HOLD UINT64_C(0x70617573652d3100)

int partition_pause(struct partition *p, uint64_t id)
{
    char hold[sizeof(uint64_t)];
    struct holder *h;

    kvs_put_u64(hold, PAUSE_HOLD);
    h = holder_new(p, HOLDER_BARRIER, id, kvs_slice(hold, sizeof hold));
    if (h == NULL) {
        return KVS_ENOMEM;
    }
    h->due_ns = h->since_ns + PAUSE_MS * NS_PER_MS;
    return 0;
}

int partition_is_paused(const struct partition *p)
{
    for (const struct hold *h = hold_first(p, PAUSE_HOLD); h != NULL; h = hold_next(h)) {
        if (h->holder->kind == HOLDER_BARRIER) {
            return 1;
        }
    }
    return 0;
}

uint64_t partition_pause_stamp(const struct partition *p)
{
    return p->times.stamp ^ (uint64_t)p->conf.leader_epoch << 32;
}

uint64_t partition_note_count(const struct partition *p)
{
    return (uint64_t)holder_count(p, HOLDER_INTENT) + holder_count(p, HOLDER_DECISION);
}

static int is_link(uint32_t own_id, uint32_t other_id, uint32_t closed_id)
{
    return own_id != other_id && (own_id == closed_id || other_id == closed_id);
}

static int decision_is_link(const struct item *note, uint32_t own_id, uint32_t closed_id)
{
    char room[KVS_KEY_SIZE_MAX];
    struct item_parts parts;
    struct kvs_reader votes;
    struct decision d;

    item_parts(note, &parts, room);
    if (decision_read(parts.value, &d) != 0) {
        return 0;
    }
    votes = kvs_read_begin(d.votes);
    for (uint32_t i = 0; i < d.vote_count; i++) {
        if (is_link(own_id, vote_take(&votes).table_id, closed_id)) {
            return 1;
        }
    }
    return 0;
}

uint64_t partition_link_count(const struct partition *p, uint32_t own_id, uint32_t closed_id)
{
    const struct holder *h = p->holds == NULL ? NULL : TAILQ_FIRST(&p->holds->notes);
    uint64_t count = 0;

    for (; h != NULL; h = TAILQ_NEXT(h, link)) {
        if (h->kind == HOLDER_INTENT) {
            count += (uint64_t)is_link(own_id, intent_of(h->note).home_id, closed_id);
        } else {
            count += (uint64_t)decision_is_link(h->note, own_id, closed_id);
        }
    }
    return count;
}
