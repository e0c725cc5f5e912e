/* SPDX-License-Identifier: MIT
 *
 * One channel for the fetches from this server to each leader, whatever the number of event loops.
 *
 * The fetcher of each loop (follow.c) sends its positions as a `fetch_call`. Loop 0 joins them into
 * a single replica.fetch, and divides the response. It then awaits the fetchers that got a part, so
 * that their next calls travel together again, with those of any other loop that asks meanwhile. If
 * nobody is awaited, a call leaves at once. So requests merge under load, and to a fetcher all this
 * looks like a network with some delay. */
#ifndef STORAGE_CHANNEL_H
#define STORAGE_CHANNEL_H

#include "replica/replica.h"

struct fetch_call {
    struct kvs_task task;
    struct fetch_call *next;
    /* Set by the caller, and unchanged until `done` is called on its loop. */
    struct storage *svc;
    void (*done)(struct fetch_call *call);
    /* Its node_mark. Idle partitions and each lane change it, and so have channels of their own. */
    uint64_t leader;
    uint32_t is_idle; /* see FETCH_IDLE */
    uint32_t wishes;  /* FETCH_EAGER, FETCH_BORROWS, and the bits of R27 */
    char endpoint[128];
    struct kvs_buf positions; /* without any, the call travels alone */
    uint64_t node_epoch;
    uint32_t loop, wait_ms, timeout_ms;
    int shrink;
    /* Valid in `done`, as in struct kvs_call. The reply may have entries for other loops. */
    int rc;
    uint32_t status;
    struct kvs_slice reply;
    /* Others wait until this caller sends again, or passes. */
    uint32_t is_awaited;
    _Atomic uint32_t is_sent; /* it is the leader who is being waited for */
    struct kvs_buf copy;      /* of the reply */
};

/* `done` is never called within this function. */
void channel_send(struct fetch_call *call);
/* Lets the others go on without this caller. Not while its call is in progress. */
void channel_pass(struct fetch_call *call);
void channel_end(struct loop *l);

#endif
