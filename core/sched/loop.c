/* SPDX-License-Identifier: MIT
 *
 * Starts and stops the event loops and their threads; see sched.h. */
#define _GNU_SOURCE /* pthread_setname_np */
#include <stdio.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "obs/metrics.h"
#include "obs/panic.h"
#include "sched/sched_private.h"

struct loop kvs__loops[KVS__LOOP_MAX];
struct thread kvs__threads[KVS__LOOP_MAX];
_Thread_local struct thread *kvs__here;
static uint32_t loop_n;

uint32_t kvs__loop_current(void)
{
    const struct thread *t = kvs__here;

    return t == NULL || t->loop == NULL ? KVS_LOOP_NONE : t->loop->index;
}

uint32_t kvs__loop_count(void)
{
    return loop_n;
}

uint32_t kvs__loop_thread(uint32_t loop)
{
    return atomic_load(&kvs__loops[loop].thread)->index;
}

uint64_t kvs__loop_busy_ns(uint32_t loop)
{
    return atomic_load_explicit(&kvs__loops[loop].busy_ns, memory_order_relaxed);
}

uint64_t kvs__loop_silence_ms(uint32_t loop)
{
    uint64_t turned =
        atomic_load_explicit(&kvs__threads[kvs__loop_thread(loop)].turned_ns, memory_order_relaxed);
    uint64_t now = uv_hrtime();

    return turned == 0 || turned > now ? 0 : (now - turned) / 1000000u;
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
    kvs__callback_returned(); /* now, or the main thread could overtake these tasks */
    (void)pthread_mutex_lock(&e->lock);
    e->done = 1;
    (void)pthread_cond_signal(&e->cond);
    (void)pthread_mutex_unlock(&e->lock);
}

void kvs__loop_run_on(uint32_t loop, void (*fn)(void *arg), void *arg)
{
    struct blocking_call e = {.task = {.run = blocking_call_run}, .fn = fn, .arg = arg};

    KVS__ASSERT(kvs__here == NULL); /* a loop that waits for another could deadlock */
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

/* ---- a thread -------------------------------------------------------------------------------- */

/* Only resets the eventfd; the tasks run before the thread waits again. */
static void on_wake(uv_poll_t *handle, int status, int events)
{
    uint64_t count;

    (void)handle;
    (void)status;
    (void)events;
    (void)!read(kvs__here->wake_fd, &count, sizeof count);
}

static void on_go_on(uv_idle_t *handle)
{
    (void)handle;
}

/* A thread without loops has nothing to show to the watchdog, and sleeps until one arrives. */
static void on_pulse(uv_timer_t *handle)
{
    if (kvs__here->loops == 0) {
        (void)uv_timer_stop(handle);
    }
}

static void on_before_wait(uv_prepare_t *handle)
{
    (void)handle;
    if (kvs__round_finish()) {
        (void)uv_idle_stop(&kvs__here->go_on);
    } else {
        (void)uv_idle_start(&kvs__here->go_on, on_go_on);
    }
}

static void close_walk(uv_handle_t *handle, void *arg)
{
    (void)arg;
    if (!uv_is_closing(handle)) {
        uv_close(handle, NULL); /* it is a member of struct thread */
    }
}

static void *thread_main(void *arg)
{
    struct thread *t = arg;

    kvs__here = t;
    kvs__metrics_loop_enter(t->index);
    while (!t->stopping) {
        (void)uv_run(&t->uv, UV_RUN_ONCE);
    }
    (void)kvs__round_finish();
    kvs__handles_detach(&kvs__loops[t->index]);
    uv_walk(&t->uv, close_walk, NULL);
    (void)uv_run(&t->uv, UV_RUN_DEFAULT);
    return NULL;
}

/* ---- start and stop -------------------------------------------------------------------------- */

static void loop_init(uint32_t index)
{
    struct loop *l = &kvs__loops[index];

    *l = (struct loop){
        .index = index, .deferred.tail = &l->deferred.first, .thread = &kvs__threads[index]};
    TAILQ_INIT(&l->timers);
    TAILQ_INIT(&l->spare);
    TAILQ_INIT(&l->watches);
}

static int thread_init(uint32_t index)
{
    struct thread *t = &kvs__threads[index];

    *t = (struct thread){.index = index,
                         .after.tail = &t->after.first,
                         .loops = UINT64_C(1) << index,
                         .wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
    if (t->wake_fd < 0 || uv_loop_init(&t->uv) != 0) {
        if (t->wake_fd >= 0) {
            (void)close(t->wake_fd);
        }
        return KVS_ENOMEM;
    }
    (void)uv_poll_init(&t->uv, &t->wake, t->wake_fd);
    (void)uv_idle_init(&t->uv, &t->go_on);
    (void)uv_prepare_init(&t->uv, &t->before_wait);
    (void)uv_timer_init(&t->uv, &t->pulse);
    (void)uv_poll_start(&t->wake, UV_READABLE, on_wake);
    (void)uv_prepare_start(&t->before_wait, on_before_wait);
    (void)uv_timer_start(&t->pulse, on_pulse, 500, 500);
    return 0;
}

int kvs__loops_start(uint32_t count, struct kvs_error *err)
{
    KVS__ASSERT(loop_n == 0 && count > 0 && count <= KVS__LOOP_MAX);
    kvs__metrics_loops_set(count);
    kvs__rounds_init();
    for (uint32_t i = 0; i < count; i++) {
        loop_init(i);
        if (thread_init(i) != 0) {
            kvs__loops_stop();
            return kvs_err(err, KVS_ENOMEM, "event loop %u: out of memory", i);
        }
        loop_n = i + 1;
    }
    for (uint32_t i = 0; i < count; i++) {
        struct thread *t = &kvs__threads[i];
        int rc = pthread_create(&t->id, NULL, thread_main, t);
        char name[16];

        if (rc != 0) {
            t->id = 0; /* pthread_create may have set it */
            kvs__loops_stop();
            return kvs_err_os(err, rc, "cannot start the thread of event loop %u", i);
        }
        (void)snprintf(name, sizeof name, "kvs-loop-%u", i % KVS__LOOP_MAX);
        (void)pthread_setname_np(t->id, name);
    }
    kvs__load_init();
    return 0;
}

static void do_nothing(void *arg)
{
    (void)arg;
}

static void stop_here(void *arg)
{
    (void)arg;
    kvs__here->stopping = 1;
    uv_stop(&kvs__here->uv); /* do not wait in this round */
}

void kvs__loops_stop(void)
{
    for (uint32_t i = 0; i < loop_n; i++) {
        while (!kvs__loop_move(i, i)) {
            kvs__loop_run_on(i, do_nothing, NULL);
        }
    }
    for (uint32_t i = 0; i < loop_n; i++) {
        if (kvs__threads[i].id != 0) {
            kvs__loop_run_on(i, stop_here, NULL);
            (void)pthread_join(kvs__threads[i].id, NULL);
        }
    }
    for (uint32_t i = 0; i < loop_n; i++) {
        (void)uv_loop_close(&kvs__threads[i].uv);
        (void)close(kvs__threads[i].wake_fd);
        loop_init(i); /* so that a sanitizer reports timers and watches that were not stopped */
    }
    loop_n = 0;
}
