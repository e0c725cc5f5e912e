/* SPDX-License-Identifier: MIT
 *
 * Forks and interruptions; see kvs/client.h.
 *
 * A child process shares the sockets and the epoll instance of its parent. It must close its
 * descriptors without writing to them, and without removing them from that instance. */
#include <errno.h>
#include <pthread.h>
#include <unistd.h>

#include "client_private.h"

/* Counted instead of comparing process ids, which would cost system calls in every request. */
static atomic_uint fork_count;

static void on_fork(void)
{
    (void)atomic_fetch_add_explicit(&fork_count, 1, memory_order_relaxed);
}

static void watch_forks(void)
{
    (void)pthread_atfork(NULL, NULL, on_fork); /* fails only if there is no memory at all */
}

uint32_t process_generation(void)
{
    return atomic_load_explicit(&fork_count, memory_order_relaxed);
}

void process_init(struct kvs_client *c)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    (void)pthread_once(&once, watch_forks);
    c->generation = process_generation();
}

void process_check_fork(struct kvs_client *c)
{
    if (c->generation == process_generation()) {
        return;
    }
    c->generation = process_generation();
    c->closing = 1;
    wire_disown(c);
    calls_cancel(c);
    wire_close(c);
    c->follow.call = NULL;
    c->polled = 0;
    atomic_store_explicit(&c->interrupted, 0, memory_order_relaxed);
    /* If this fails, all calls end with KVS_ECANCELED. */
    c->closing = client_seed(c, NULL) != 0 || wire_open(c, NULL) != 0;
}

void kvs_client_interrupt(struct kvs_client *c)
{
    const uint64_t one = 1;
    int saved = errno;
    ssize_t written;

    /* Pairs with the load in process_check_interrupt. */
    atomic_store_explicit(&c->interrupted, 1, memory_order_release);
    written = write(c->wire.wake, &one, sizeof one);
    (void)written; /* if the counter is full, the descriptor is readable anyway */
    errno = saved;
}

void process_check_interrupt(struct kvs_client *c)
{
    if (atomic_load_explicit(&c->interrupted, memory_order_acquire) && calls_interrupt(c) > 0) {
        atomic_store_explicit(&c->interrupted, 0, memory_order_relaxed);
    }
}
