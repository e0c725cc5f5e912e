/* SPDX-License-Identifier: MIT
 *
 * Event loops and queues: the threads of the process.
 *
 * A loop has timers, watches and a mailbox: a lock-free stack to which many threads push. One
 * thread at a time runs it, with libuv. In a round, a thread handles the events that have occurred,
 * runs the tasks in the mailboxes of its loops in order, then the deferred tasks, and waits again.
 *
 * Waking a thread costs more than most tasks. So loops share a thread until that is saturated
 * (plan.h), and move between two rounds. Only a thread that is waiting is woken. A loop does that
 * at the end of its round, once for all that it has posted; others do it at once. The push itself
 * is never delayed: a task must not be overtaken by one that another thread posts later. A
 * uv_async_t would be slower if both threads share a processor.
 *
 * A queue is a thread that runs blocking work in order and posts the results back to a loop.
 *
 * Shutdown order: services stop; owners free their queues; then loops_stop runs the tasks left in
 * the mailboxes and joins the threads. */
#ifndef KVS_CORE_SCHED_H
#define KVS_CORE_SCHED_H

#include "kvs/host.h"

#define KVS__LOOP_MAX 64u

/* Main thread. Returns KVS_ENOMEM or KVS_EIO. */
int kvs__loops_start(uint32_t count, struct kvs_error *err);
void kvs__loops_stop(void);
uint32_t kvs__loop_count(void);

uint32_t kvs__loop_current(void);
void kvs__loop_post(uint32_t loop, struct kvs_task *task);              /* thread-safe */
void kvs__loop_defer(struct kvs_task *task);                            /* only on a loop */
void kvs__loop_run_on(uint32_t loop, void (*fn)(void *arg), void *arg); /* main thread */
/* Runs the task as soon as the running task, timer or watch has returned. Only on a loop. */
void kvs__loop_after(struct kvs_task *task);
/* Milliseconds since the loop last completed a round, for the watchdog. Thread-safe. */
uint64_t kvs__loop_silence_ms(uint32_t loop);
/* Whether some thread has worked without a rest for a while. Thread-safe. */
int kvs__threads_are_saturated(void);
uint64_t kvs__loop_busy_ns(uint32_t loop); /* the duration of its callbacks; thread-safe */

/* There are as many threads as loops, and loop i begins on thread i. Thread-safe. */
uint32_t kvs__loop_thread(uint32_t loop);
/* Returns 1 if the loop is there. Otherwise it begins to move, unless it is moving already. Main
 * thread. */
int kvs__loop_move(uint32_t loop, uint32_t thread);
uint64_t kvs__thread_processor_ns(uint32_t thread);

#define KVS__LOAD_PERIOD_MS 250

void kvs__load_init(void);
/* The main thread calls this once in a period; further calls do no harm. Loops move only with
 * `may_share`. */
void kvs__load_measure(int may_share);
/* An enum kvs_loop_load, from the last measurement. Thread-safe. */
uint32_t kvs__loop_load(uint32_t loop);
/* The same for a loop that uses so much of a processor. `available_percent` is what all loops use,
 * plus the time in which the processors are idle. */
uint32_t kvs__load_of(uint64_t used_percent, uint64_t available_percent);

struct kvs_timer *kvs__timer_start(uint64_t delay_ms, uint64_t period_ms, void (*fn)(void *arg),
                                   void *arg);
/* The time from one firing of a periodic timer to the next. */
uint64_t kvs__timer_interval_ms(uint64_t now_ms, uint64_t period_ms);
void kvs__timer_stop(struct kvs_timer *timer);

int kvs__watch_start(int fd, uint32_t events, void (*fn)(void *arg, uint32_t events), void *arg,
                     struct kvs_watch **ret_watch, struct kvs_error *err);
void kvs__watch_modify(struct kvs_watch *watch, uint32_t events); /* events 0: pause */
void kvs__watch_stop(struct kvs_watch *watch);

/* Creates a queue with its own thread. Set `dedicated` for short work that clients wait for; see
 * wake.c. */
int kvs__queue_new(const char *name, int dedicated, struct kvs_queue **ret_queue,
                   struct kvs_error *err);
void kvs__queue_submit(struct kvs_queue *queue, struct kvs_work *work);
void kvs__queue_free(struct kvs_queue *queue);

/* Asks the scheduler to run the calling thread soon after it wakes up; see wake.c. */
void kvs__thread_wakes_first(void);

uint64_t kvs__mono_ns(void);
uint64_t kvs__processor_ns(void); /* of the calling thread */
uint64_t kvs__now_ms(void);       /* Unix time */

#endif
