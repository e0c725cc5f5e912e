/* SPDX-License-Identifier: MIT
 *
 * Event loops; see sched.h. */
#define _GNU_SOURCE /* pthread_setname_np */
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>
#include <uv.h>

#include "base/mem.h"
#include "obs/metrics.h"
#include "obs/panic.h"
#include "sched/sched.h"

#define SPARE_TIMERS  256u    /* stopped timers kept for reuse, per loop */
#define WAKE_DELAY_NS 250000u /* after this time, wake-ups no longer wait for the end of a round */

KVS_STATIC_ASSERT(KVS__LOOP_MAX <= 64, "loop.to_wake has a bit for each");

struct task_list {
    struct kvs_task *first, **tail;
};

struct loop { /* NOLINT(clang-analyzer-optin.performance.Padding): see the cache line below */
    uv_loop_t uv;
    uv_poll_t wake;
    uv_prepare_t before_wait;
    uv_idle_t go_on;  /* active while there are tasks: the loop polls without waiting */
    uv_timer_t pulse; /* wakes an idle loop regularly, for the watchdog */
    pthread_t thread;
    uint32_t index;
    int stopping;
    struct task_list deferred, after;
    uint64_t to_wake;  /* bit i: this loop has posted to loop i, and has not woken it yet */
    uint64_t wakes_ns; /* when that is due */
    struct kvs_timer *spare;
    uint32_t spare_count;
    uint64_t round_ns; /* start of the first callback of this round; 0: none yet */
    _Atomic uint64_t turned_ns;
    /* What other threads use has a cache line of its own. */
    _Alignas(64) _Atomic(struct kvs_task *) mailbox; /* newest first */
    atomic_int waiting;                              /* the loop waits, and nobody has woken it */
    int wake_fd;                                     /* an eventfd */
};

struct kvs_timer {
    uv_timer_t uv;
    void (*fn)(void *arg);
    void *arg;
    int once;
    struct kvs_timer *next; /* next one in loop.spare */
};

struct kvs_watch {
    uv_poll_t uv;
    void (*fn)(void *arg, uint32_t events);
    void *arg;
};

static struct loop *loops[KVS__LOOP_MAX];
static uint32_t loop_n;
static _Thread_local struct loop *here;
static struct kvs_metric_ref *round_seconds;

static uint64_t clock_ns(clockid_t clock)
{
    struct timespec t = {0};

    (void)clock_gettime(clock, &t);
    return (uint64_t)t.tv_sec * 1000000000u + (uint64_t)t.tv_nsec;
}

/* Leases depend on this clock, and CLOCK_MONOTONIC stands still while the machine is suspended. */
uint64_t kvs__mono_ns(void)
{
    return clock_ns(CLOCK_BOOTTIME);
}

uint64_t kvs__processor_ns(void)
{
    return clock_ns(CLOCK_THREAD_CPUTIME_ID);
}

uint64_t kvs__now_ms(void)
{
    return clock_ns(CLOCK_REALTIME) / 1000000u;
}

/* ---- rounds ---------------------------------------------------------------------------------- */

/* Called first in every callback from libuv. The first call of a round records when its work
 * began. */
static void round_begins(struct loop *l)
{
    if (l->round_ns == 0) {
        l->round_ns = uv_hrtime();
        /* While the loop works, posts need not wake it. */
        atomic_store_explicit(&l->waiting, 0, memory_order_relaxed);
    }
}

static void round_ends(struct loop *l)
{
    uint64_t now = uv_hrtime();

    if (l->round_ns != 0) {
        kvs__metric_observe(round_seconds, now - l->round_ns);
        l->round_ns = 0;
    }
    atomic_store_explicit(&l->turned_ns, now, memory_order_relaxed);
}

/* ---- mailbox and deferred tasks -------------------------------------------------------------- */

static void list_push(struct task_list *list, struct kvs_task *task)
{
    task->next = NULL;
    *list->tail = task;
    list->tail = &task->next;
}

static void list_run_first(struct task_list *list)
{
    struct kvs_task *task = list->first;

    list->first = task->next;
    if (list->first == NULL) {
        list->tail = &list->first;
    }
    task->run(task);
}

static void loop_wake(struct loop *l)
{
    static const uint64_t ONE = 1;

    if (atomic_load(&l->waiting) && atomic_load(&l->mailbox) != NULL &&
        atomic_exchange(&l->waiting, 0)) {
        (void)!write(l->wake_fd, &ONE, sizeof ONE);
    }
}

static void others_wake(struct loop *l)
{
    for (; l->to_wake != 0; l->to_wake &= l->to_wake - 1) {
        loop_wake(loops[__builtin_ctzll(l->to_wake)]);
    }
}

/* Called after every task, timer and watch. */
static void callback_returned(struct loop *l)
{
    while (l->after.first != NULL) {
        list_run_first(&l->after);
    }
    if (l->to_wake != 0 && uv_hrtime() >= l->wakes_ns) {
        others_wake(l);
    }
}

static void mailbox_run(struct loop *l)
{
    /* Acquire pairs with the release of the push, so that writes of the posting thread are visible.
     */
    struct kvs_task *newest = atomic_exchange_explicit(&l->mailbox, NULL, memory_order_acquire);
    struct kvs_task *in_order = NULL;

    if (newest != NULL) {
        round_begins(l);
    }
    while (newest != NULL) {
        struct kvs_task *next = newest->next;

        newest->next = in_order;
        in_order = newest;
        newest = next;
    }
    while (in_order != NULL) {
        struct kvs_task *task = in_order;

        in_order = task->next; /* run may free the task */
        task->run(task);
        callback_returned(l);
    }
}

static void on_wake(uv_poll_t *handle, int status, int events)
{
    struct loop *l = handle->data;
    uint64_t count;

    (void)status;
    (void)events;
    round_begins(l);
    /* Only resets the eventfd; the tasks run before the loop waits again. */
    (void)!read(l->wake_fd, &count, sizeof count);
}

static void on_go_on(uv_idle_t *handle)
{
    (void)handle;
}

static void on_before_wait(uv_prepare_t *handle)
{
    struct loop *l = handle->data;

    mailbox_run(l);
    others_wake(l); /* so that they work while this loop writes to its sockets */
    while (l->deferred.first != NULL) {
        list_run_first(&l->deferred);
        callback_returned(l);
    }
    others_wake(l);
    round_ends(l);
    /* First announce the wait, then check the mailbox again. A post does the same in reverse: it
     * pushes, then checks whether the loop waits. All four operations are sequentially consistent,
     * so at least one side sees the other. */
    atomic_store(&l->waiting, 1);
    if (atomic_load(&l->mailbox) != NULL) {
        atomic_store_explicit(&l->waiting, 0, memory_order_relaxed);
        (void)uv_idle_start(&l->go_on, on_go_on);
    } else {
        (void)uv_idle_stop(&l->go_on);
    }
}

static void on_pulse(uv_timer_t *handle)
{
    (void)handle;
}

void kvs__loop_post(uint32_t loop, struct kvs_task *task)
{
    struct loop *l, *from = here;
    struct kvs_task *head;

    KVS__ASSERT(loop < loop_n);
    l = loops[loop];
    head = atomic_load_explicit(&l->mailbox, memory_order_relaxed);
    do {
        task->next = head;
    } while (!atomic_compare_exchange_weak(&l->mailbox, &head, task));
    if (from == NULL) {
        loop_wake(l);
    } else if (from != l) {
        from->wakes_ns = from->to_wake == 0 ? uv_hrtime() + WAKE_DELAY_NS : from->wakes_ns;
        from->to_wake |= UINT64_C(1) << loop;
    }
}

void kvs__loop_defer(struct kvs_task *task)
{
    KVS__ASSERT(here != NULL);
    list_push(&here->deferred, task);
}

void kvs__loop_after(struct kvs_task *task)
{
    KVS__ASSERT(here != NULL);
    list_push(&here->after, task);
}

uint32_t kvs__loop_current(void)
{
    return here == NULL ? KVS_LOOP_NONE : here->index;
}

uint32_t kvs__loop_count(void)
{
    return loop_n;
}

uint64_t kvs__loop_silence_ms(uint32_t loop)
{
    uint64_t turned = atomic_load_explicit(&loops[loop]->turned_ns, memory_order_relaxed);
    uint64_t now = uv_hrtime();

    return turned == 0 || turned > now ? 0 : (now - turned) / 1000000u;
}

uint64_t kvs__loop_processor_ns(uint32_t loop)
{
    clockid_t clock;

    return pthread_getcpuclockid(loops[loop]->thread, &clock) == 0 ? clock_ns(clock) : 0;
}

/* ---- run_on ---------------------------------------------------------------------------------- */

struct blocking_call {
    struct kvs_task task;
    void (*fn)(void *arg);
    void *arg;
    pthread_mutex_t lock;
    pthread_cond_t cond;
    int done; /* guarded by: lock */
};

static void blocking_call_run(struct kvs_task *task)
{
    struct blocking_call *e = KVS_CONTAINER_OF(task, struct blocking_call, task);

    e->fn(e->arg);
    callback_returned(here); /* now, or the main thread could overtake these tasks */
    (void)pthread_mutex_lock(&e->lock);
    e->done = 1;
    (void)pthread_cond_signal(&e->cond);
    (void)pthread_mutex_unlock(&e->lock);
}

void kvs__loop_run_on(uint32_t loop, void (*fn)(void *arg), void *arg)
{
    struct blocking_call e = {.task = {.run = blocking_call_run}, .fn = fn, .arg = arg};

    KVS__ASSERT(here == NULL); /* a loop that waits for another could deadlock */
    (void)pthread_mutex_init(&e.lock, NULL);
    (void)pthread_cond_init(&e.cond, NULL);
    kvs__loop_post(loop, &e.task);
    (void)pthread_mutex_lock(&e.lock);
    while (!e.done) {
        (void)pthread_cond_wait(&e.cond, &e.lock);
    }
    (void)pthread_mutex_unlock(&e.lock);
    (void)pthread_cond_destroy(&e.cond);
    (void)pthread_mutex_destroy(&e.lock);
}

/* ---- timers and watches ---------------------------------------------------------------------- */

static void timer_closed(uv_handle_t *handle)
{
    free(KVS_CONTAINER_OF(handle, struct kvs_timer, uv));
}

/* Every call with a timeout needs a timer, and closing a handle costs the loop an extra round, so
 * stopped timers are kept for reuse. */
static void timer_end(struct kvs_timer *t)
{
    if (here->spare_count == SPARE_TIMERS) {
        uv_close((uv_handle_t *)&t->uv, timer_closed);
        return;
    }
    (void)uv_timer_stop(&t->uv);
    t->next = here->spare;
    here->spare = t;
    here->spare_count++;
}

static struct kvs_timer *timer_new(void)
{
    struct kvs_timer *t = here->spare;

    if (t != NULL) {
        here->spare = t->next;
        here->spare_count--;
        return t;
    }
    t = kvs__mem_needed(calloc(1, sizeof *t));
    (void)uv_timer_init(&here->uv, &t->uv);
    return t;
}

static void on_timer(uv_timer_t *handle)
{
    struct kvs_timer *t = KVS_CONTAINER_OF(handle, struct kvs_timer, uv);
    void (*fn)(void *arg) = t->fn;
    void *arg = t->arg;

    round_begins(here);
    if (t->once) {
        timer_end(t);
    }
    fn(arg);
    callback_returned(here);
}

struct kvs_timer *kvs__timer_start(uint64_t delay_ms, uint64_t period_ms, void (*fn)(void *arg),
                                   void *arg)
{
    struct kvs_timer *t;

    KVS__ASSERT(here != NULL);
    t = timer_new();
    t->fn = fn;
    t->arg = arg;
    t->once = period_ms == 0;
    /* Delays count from the current time, not from the start of the round. */
    uv_update_time(&here->uv);
    (void)uv_timer_start(&t->uv, on_timer, delay_ms, period_ms);
    return t;
}

void kvs__timer_stop(struct kvs_timer *timer)
{
    if (timer != NULL) {
        timer_end(timer);
    }
}

static void on_watch(uv_poll_t *handle, int status, int events)
{
    struct kvs_watch *w = KVS_CONTAINER_OF(handle, struct kvs_watch, uv);
    uint32_t what = 0;

    round_begins(here);
    if (status < 0) {
        /* Report it as readable and writable, so that the owner gets the error when it reads or
         * writes. */
        what = KVS_WATCH_READ | KVS_WATCH_WRITE;
    }
    what |= (events & UV_READABLE) != 0 ? KVS_WATCH_READ : 0;
    what |= (events & UV_WRITABLE) != 0 ? KVS_WATCH_WRITE : 0;
    w->fn(w->arg, what);
    callback_returned(here);
}

static void watch_closed(uv_handle_t *handle)
{
    free(KVS_CONTAINER_OF(handle, struct kvs_watch, uv));
}

static int uv_events(uint32_t events)
{
    return ((events & KVS_WATCH_READ) != 0 ? UV_READABLE : 0) |
           ((events & KVS_WATCH_WRITE) != 0 ? UV_WRITABLE : 0);
}

int kvs__watch_start(int fd, uint32_t events, void (*fn)(void *arg, uint32_t events), void *arg,
                     struct kvs_watch **ret_watch, struct kvs_error *err)
{
    struct kvs_watch *w;
    int rc;

    KVS__ASSERT(here != NULL);
    w = calloc(1, sizeof *w);
    if (w == NULL) {
        return kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    w->fn = fn;
    w->arg = arg;
    rc = uv_poll_init(&here->uv, &w->uv, fd);
    if (rc != 0) {
        free(w);
        return kvs_err(err, KVS_EIO, "cannot watch descriptor %d: %s", fd, uv_strerror(rc));
    }
    rc = uv_poll_start(&w->uv, uv_events(events), on_watch);
    if (rc != 0) {
        kvs__watch_stop(w);
        return kvs_err(err, KVS_EIO, "cannot watch descriptor %d: %s", fd, uv_strerror(rc));
    }
    *ret_watch = w;
    return 0;
}

void kvs__watch_modify(struct kvs_watch *watch, uint32_t events)
{
    if (events == 0) {
        (void)uv_poll_stop(&watch->uv);
    } else {
        (void)uv_poll_start(&watch->uv, uv_events(events), on_watch);
    }
}

void kvs__watch_stop(struct kvs_watch *watch)
{
    if (watch != NULL) {
        uv_close((uv_handle_t *)&watch->uv, watch_closed);
    }
}

/* ---- start and stop -------------------------------------------------------------------------- */

static void close_walk(uv_handle_t *handle, void *arg)
{
    (void)arg;
    /* Nothing is freed here: the loop's own handles are members of its structure. Timers and
     * watches that their owners did not stop are leaks, which a sanitizer should report. */
    if (!uv_is_closing(handle)) {
        uv_close(handle, NULL);
    }
}

static void *loop_main(void *arg)
{
    struct loop *l = arg;

    here = l;
    kvs__metrics_loop_enter(l->index);
    while (!l->stopping) {
        (void)uv_run(&l->uv, UV_RUN_ONCE);
    }
    on_before_wait(&l->before_wait);
    while (l->spare != NULL) {
        struct kvs_timer *t = timer_new();

        uv_close((uv_handle_t *)&t->uv, timer_closed);
    }
    uv_walk(&l->uv, close_walk, NULL);
    (void)uv_run(&l->uv, UV_RUN_DEFAULT);
    return NULL;
}

static struct loop *loop_new(uint32_t index)
{
    struct loop *l = aligned_alloc(_Alignof(struct loop), sizeof *l);

    if (l == NULL) {
        return NULL;
    }
    memset(l, 0, sizeof *l);
    l->index = index;
    l->deferred.tail = &l->deferred.first;
    l->after.tail = &l->after.first;
    l->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (l->wake_fd < 0 || uv_loop_init(&l->uv) != 0) {
        if (l->wake_fd >= 0) {
            (void)close(l->wake_fd);
        }
        free(l);
        return NULL;
    }
    (void)uv_poll_init(&l->uv, &l->wake, l->wake_fd);
    (void)uv_idle_init(&l->uv, &l->go_on);
    (void)uv_prepare_init(&l->uv, &l->before_wait);
    (void)uv_timer_init(&l->uv, &l->pulse);
    l->wake.data = l;
    l->before_wait.data = l;
    (void)uv_poll_start(&l->wake, UV_READABLE, on_wake);
    (void)uv_prepare_start(&l->before_wait, on_before_wait);
    (void)uv_timer_start(&l->pulse, on_pulse, 500, 500);
    return l;
}

int kvs__loops_start(uint32_t count, struct kvs_error *err)
{
    static const struct kvs_metric ROUND = KVS_METRIC(
        "kvs_loop_round_seconds", HISTOGRAM, "seconds", "Duration of a round of an event loop.",
        "New requests can wait this long: rounds above 0.01 s delay them noticeably.");

    kvs__metrics_loops_set(count);
    round_seconds = kvs__metric(&ROUND, "");
    KVS__ASSERT(loop_n == 0 && count > 0 && count <= KVS__LOOP_MAX);
    for (uint32_t i = 0; i < count; i++) {
        loops[i] = loop_new(i);
        if (loops[i] == NULL) {
            kvs__loops_stop();
            return kvs_err(err, KVS_ENOMEM, "event loop %u: out of memory", i);
        }
        loop_n = i + 1;
    }
    for (uint32_t i = 0; i < count; i++) {
        char name[16];
        int rc = pthread_create(&loops[i]->thread, NULL, loop_main, loops[i]);

        if (rc != 0) {
            loops[i]->thread = 0; /* pthread_create may have set it */
            kvs__loops_stop();
            return kvs_err_os(err, rc, "cannot start the thread of event loop %u", i);
        }
        (void)snprintf(name, sizeof name, "kvs-loop-%u", i);
        (void)pthread_setname_np(loops[i]->thread, name);
    }
    return 0;
}

static void stop_here(void *arg)
{
    (void)arg;
    here->stopping = 1;
    uv_stop(&here->uv); /* do not wait in this round */
}

void kvs__loops_stop(void)
{
    for (uint32_t i = 0; i < loop_n; i++) {
        if (loops[i]->thread != 0) {
            kvs__loop_run_on(i, stop_here, NULL);
            (void)pthread_join(loops[i]->thread, NULL);
        }
    }
    for (uint32_t i = 0; i < loop_n; i++) {
        (void)uv_loop_close(&loops[i]->uv);
        (void)close(loops[i]->wake_fd);
        free(loops[i]);
        loops[i] = NULL;
    }
    loop_n = 0;
}
