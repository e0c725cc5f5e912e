/* SPDX-License-Identifier: MIT
 *
 * What keeps a request from an item, and how it waits. T1 to T17 are the rules in transactions.md.
 *
 * An intent holds its items until its removal is committed (T7). A reservation makes other writers
 * wait, but exists only in memory, and safety never depends on it (T10). */
#ifndef STORAGE_HOLDS_H
#define STORAGE_HOLDS_H

#include "operations/hold.h"

#define HOLD_WAIT_MS    3000u
#define RESERVED_MS_MAX 2000u

enum hold_turn {
    TURN_NOW,
    TURN_LATER,  /* the task is posted later. It looks for the partition, and asks again */
    TURN_MISSED, /* the request has waited for HOLD_WAIT_MS, or was released */
};

/* The state of a request that may have to wait. It begins zeroed, and so it is after TURN_NOW. */
struct hold_wait {
    uint64_t owner, since_ns;
    uint32_t is_released; /* its owner no longer wants the items */
    /* A reader waits only for the intents from before this time. A request that visits several
     * partitions in turn sets the same horizon for each. Otherwise it is that of the first call. */
    uint64_t horizon;
    /* After TURN_MISSED: the home of the intent, with a key that is valid in this round. The first
     * id of its table is 0 if a reservation is in the way. */
    uint32_t home_id;
    struct kvs_slice home_key;
};

static inline uint64_t horizon_now(const struct kvs_host *host)
{
    return kvs_mono_ns(host) + 1;
}

/* Before partition_write. */
enum hold_turn partition_await_write(struct partition *p, struct hold_wait *w,
                                     const struct write_op *ops, uint32_t count,
                                     struct kvs_task *task);
/* T7, T8: waits for the intents before the horizon that write these items, or any items if `ops`
 * is NULL. */
enum hold_turn partition_await_read(struct partition *p, struct hold_wait *w,
                                    const struct write_op *ops, uint32_t count,
                                    struct kvs_task *task);
/* T8: before partition_run. Waits until there are no intents, and admits no new ones meanwhile. */
enum hold_turn partition_await_calm(struct partition *p, struct hold_wait *w,
                                    struct kvs_task *task);

/* T10: reserves items for RESERVED_MS_MAX. Those who wait are served in their order. Without a
 * task, it does not wait. */
enum hold_turn partition_reserve(struct partition *p, struct hold_wait *w, uint64_t owner,
                                 struct kvs_slice holds, struct kvs_task *task);
/* Whether a transaction with this reservation can use the items without passing anybody. */
int partition_is_free(struct partition *p, uint64_t owner, const struct write_op *ops,
                      uint32_t count);
/* T11: whether somebody is in its way at an item that it both checks and writes. */
int partition_has_rival(struct partition *p, uint64_t owner, const struct write_op *ops,
                        uint32_t count);
/* Ends the reservations of this owner after keep_ms, which may be 0. With 0, its requests also stop
 * waiting. Also ends the open attempt or the read that has this id. */
void partition_release(struct partition *p, uint64_t owner, uint64_t keep_ms);

/* Precedes the release by a client. If the owner has nothing, its request to reserve may still be
 * on its way, and is refused when it arrives. */
void partition_release_expect(struct partition *p, uint64_t owner);
/* A request has got its turn after its caller had given up. Ends only one reservation of the owner,
 * since a repetition of the request has another. */
void partition_turn_pass(struct partition *p, uint64_t owner);

int partition_has_intents(const struct partition *p);

/* Called periodically. Ends the reservations and waits that are over. */
void partition_holds_upkeep(struct partition *p);

#endif
