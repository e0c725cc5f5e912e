/* SPDX-License-Identifier: MIT
 *
 * Loops, and the threads that run them; see sched.h. */
#ifndef KVS_CORE_SCHED_PRIVATE_H
#define KVS_CORE_SCHED_PRIVATE_H

#include <pthread.h>
#include <stdatomic.h>
#include <sys/queue.h>
#include <uv.h>

#include "sched/sched.h"

KVS_STATIC_ASSERT(KVS__LOOP_MAX <= 64, "a set of loops or threads has a bit for each");

struct task_list {
    struct kvs_task *first, **tail;
};

#define LANE_COUNT 16u

struct kvs_watch {
    TAILQ_ENTRY(kvs_watch) others, in_lane;
    uv_poll_t *uv;
    struct loop *loop;
    struct lane *lane; /* in which it waits for its turn, or NULL */
    void (*fn)(void *arg, uint32_t events);
    void *arg;
    int fd;
    uint32_t events;
    uint32_t has_begun; /* it has had a turn as a newcomer */
};

struct lane {
    TAILQ_HEAD(lane_watches, kvs_watch) watches; /* the oldest first */
    uint32_t turn_count;
};

struct newcomers {
    struct lane lanes[LANE_COUNT];
    uint32_t count, next_lane;
    uint64_t spent_ns; /* on them, in this round */
};

/* In both structures, what other threads use has a cache line of its own. */
struct loop { /* NOLINT(clang-analyzer-optin.performance.Padding) */
    uint32_t index;
    uint32_t spare_count;
    struct task_list deferred;
    TAILQ_HEAD(, kvs_timer) timers, spare; /* running ones, oldest first; stopped ones */
    TAILQ_HEAD(, kvs_watch) watches;
    _Atomic uint64_t busy_ns;
    struct kvs_task leave;
    _Atomic(struct thread *) destination; /* NULL unless it is moving */

    _Alignas(64) _Atomic(struct kvs_task *) mailbox; /* newest first */
    _Atomic(struct thread *) thread;
};

struct thread { /* NOLINT(clang-analyzer-optin.performance.Padding) */
    uv_loop_t uv;
    uv_poll_t wake;
    uv_prepare_t before_wait;
    uv_idle_t go_on;  /* active while there are tasks: the thread polls without waiting */
    uv_timer_t pulse; /* wakes an idle thread regularly, for the watchdog */
    pthread_t id;
    uint32_t index;
    int stopping;
    int has_waited;    /* its last round has left no task */
    struct loop *loop; /* whose callback runs, or ran last in this round */
    struct task_list after;
    struct newcomers newcomers;
    /* Its loops; those with deferred tasks; with tasks from its other loops; about to leave. */
    uint64_t loops, deferring, addressed, leaving;
    uint64_t passes, passes_ns; /* spent on `addressed` in this round */
    uint64_t to_wake;           /* threads to which it has posted, and which it has not woken yet */
    uint64_t wakes_ns;          /* when that is due */
    uint64_t round_ns;          /* start of the first callback of this round */
    uint64_t entered_ns;        /* when it turned to `loop` */
    _Atomic uint64_t turned_ns;
    _Atomic uint64_t awake_ns; /* when it last had nothing to do */

    _Alignas(64) _Atomic uint64_t mail; /* loops that have tasks, or are arriving */
    atomic_int waiting;                 /* it waits, and nobody has woken it */
    int wake_fd;                        /* an eventfd */
};

extern struct loop kvs__loops[KVS__LOOP_MAX];
extern struct thread kvs__threads[KVS__LOOP_MAX];
extern _Thread_local struct thread *kvs__here;

/* round.c. Every task, timer and watch runs between the first two. */
void kvs__callback_begins(struct loop *l);
void kvs__callback_returned(void);
void kvs__rounds_init(void);
/* The part of a round that follows its events. Returns whether the thread may wait now. */
int kvs__round_finish(void);

/* newcomers.c. The first takes a watch that is ready, and calls it now or in its turn. */
void kvs__newcomer_add(struct kvs_watch *w);
void kvs__newcomer_remove(struct kvs_watch *w); /* if it waits */
void kvs__newcomers_run(void);                  /* once in each round */

/* handles.c: takes the timers and watches of a loop from the calling thread, or gives them to
 * it. */
void kvs__handles_detach(struct loop *l);
void kvs__handles_attach(struct loop *l);

#endif
