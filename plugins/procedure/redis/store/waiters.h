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
 * A waiter that misses its turn is forgotten; if it is alive, it tries again and joins at the end.
 * After two misses in a row a server has probably failed, with many more. So the whole queue is
 * forgotten. */
#ifndef REDIS_WAITERS_H
#define REDIS_WAITERS_H

#include "store.h"

/* Puts the command of this call into the queues of these keys, unless it is there already. It wants
 * up to `count` members. A stream has a queue for each group. Returns its id, or 0 if the unit has
 * failed. */
uint64_t waiter_enter(struct call *c, const struct kvs_slice *keys, uint32_t key_count,
                      enum type type, struct kvs_slice group, uint64_t count);
/* How many members of a collection a blocking pop may take now. */
uint64_t waiter_share(struct call *c, const struct collection *k);
/* Makes a waiter that of this request. Unless the request ends blocked, turns_give removes it. */
void waiter_resume(struct request *r, uint64_t id);
/* For the poll of a waiter: returns whether it should try again, and otherwise waits. */
int waiter_poll(struct request *r, uint64_t id);

/* Has the connection of a FRAME_WAIT woken by this key: through its line, or else by letting the
 * request wait. */
void key_await(struct request *r, struct kvs_slice key);
/* Wakes the members of lines that wait for this key; see EVENT_WAKE. */
void members_wake(struct database *db, struct kvs_slice key, int has_news);

/* Tells of an item that was written, or with TYPE_NONE, deleted. */
void waiters_note(struct database *db, struct kvs_slice stored_key, enum type type);
/* At the end of each request: gives the turns that have become possible. Returns a cause for
 * turns_await if the reply has to wait for them, or else 0. */
uint64_t turns_give(struct request *r);
/* Waits while there are turns with this cause. */
void turns_await(struct request *r, uint64_t cause);

/* How many entries of a stream its group has yet to read, up to `most`. In
 * commands/streams/groups.c. */
#define BACKLOG_GONE (UINT64_MAX / 2) /* the group is gone, which all its waiters have to learn */
uint64_t group_backlog(struct database *db, struct kvs_txn *txn, struct collection *k,
                       struct kvs_slice group, uint64_t most);

void waiters_upkeep(struct database *db, struct kvs_txn *txn);
void waiters_free(struct database *db);

#endif
