/* SPDX-License-Identifier: MIT
 *
 * Who is next: the blocked pops of a database, in a queue for each key.
 *
 * Waiting takes nothing, or a job could be taken for a client that has gone. So a push cannot serve
 * a waiter. It gives it a turn, and its transport sends the pop again.
 *
 *   (blocks) -> WAITING <-> its TURN -> (has its reply, or is forgotten)
 *
 * Two rules make this look as if the push had served it. A blocking pop leaves enough members for
 * those before it in the queue. And the reply of the push waits until the turns that it has caused
 * are over, including those that follow from them.
 *
 * A waiter that misses its turn has probably lost its server, like others behind it. All of that
 * queue are then forgotten: those that are alive try again, and so form a new one. */
#ifndef REDIS_WAITERS_H
#define REDIS_WAITERS_H

#include "store.h"

/* Puts the command of this call into the queues of these keys, unless it is there already. It wants
 * up to `count` members. Returns its id, or 0 if the unit has failed. */
uint64_t waiter_enter(struct call *c, const struct kvs_slice *keys, uint32_t key_count,
                      enum type type, uint64_t count);
/* Whether a blocking pop may take up to `count` members of a collection now. */
int waiter_may_take(struct call *c, const struct collection *k, uint64_t count);
/* Makes this request the next try of a waiter. It leaves its queues unless it blocks again. */
void waiter_resume(struct request *r, uint64_t id);
/* For the poll of a waiter: returns whether it should try again, and otherwise waits. */
int waiter_poll(struct request *r, uint64_t id);

/* Tells of an item that was written. */
void waiters_note(struct database *db, struct kvs_slice stored_key, enum type type);
/* At the end of each request: gives the turns that have become possible. Returns a cause for
 * turns_await if the reply has to wait for them, or else 0. */
uint64_t turns_give(struct request *r);
/* Waits while there are turns with this cause. */
void turns_await(struct request *r, uint64_t cause);

void waiters_upkeep(struct database *db, struct kvs_txn *txn);
void waiters_free(struct database *db);

#endif
