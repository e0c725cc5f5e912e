/* SPDX-License-Identifier: MIT
 *
 * Timers and watches; see sched.h. They belong to a loop, but a handle of libuv belongs to a
 * thread. So they get new handles when their loop moves. */
#include <stdlib.h>

#include "base/mem.h"
#include "obs/panic.h"
#include "sched/sched_private.h"

#define SPARE_TIMERS 256u /* stopped timers kept for reuse, per loop */

struct kvs_timer {
    TAILQ_ENTRY(kvs_timer) others;
    uv_timer_t *uv;
    struct loop *loop;
    void (*fn)(void *arg);
    void *arg;
    uint64_t period_ms;
    uint64_t due_ms; /* on the clock of uv_now */
};

static void on_closed(uv_handle_t *handle)
{
    free(handle);
}

/* ---- timers ---------------------------------------------------------------------------------- */

static void timer_attach(struct kvs_timer *t)
{
    t->uv = kvs__mem_needed(malloc(sizeof *t->uv));
    (void)uv_timer_init(&kvs__here->uv, t->uv);
    t->uv->data = t;
}

static void timer_free(struct kvs_timer *t)
{
    uv_close((uv_handle_t *)t->uv, on_closed);
    free(t);
}

static struct kvs_timer *timer_new(struct loop *l)
{
    struct kvs_timer *t = TAILQ_FIRST(&l->spare);

    if (t != NULL) {
        TAILQ_REMOVE(&l->spare, t, others);
        l->spare_count--;
        return t;
    }
    t = kvs__mem_needed(calloc(1, sizeof *t));
    t->loop = l;
    timer_attach(t);
    return t;
}

static uint64_t due_after(uint64_t ms)
{
    uint64_t now_ms = uv_now(&kvs__here->uv);

    return ms > UINT64_MAX - now_ms ? UINT64_MAX : now_ms + ms;
}

/* Waking up is most of what an idle server does. So periodic timers move towards the multiples of
 * their periods, where they fire together. An interval is never longer than the period, and at most
 * an eighth shorter. */
uint64_t kvs__timer_interval_ms(uint64_t now_ms, uint64_t period_ms)
{
    uint64_t late_ms = now_ms % period_ms;

    return period_ms - (late_ms < period_ms / 8 ? late_ms : period_ms / 8);
}

static void on_timer(uv_timer_t *handle)
{
    struct kvs_timer *t = handle->data;
    void (*fn)(void *arg) = t->fn;
    void *arg = t->arg;

    kvs__callback_begins(t->loop);
    if (t->period_ms == 0) {
        kvs__timer_stop(t);
    } else {
        uint64_t interval_ms = kvs__timer_interval_ms(uv_now(handle->loop), t->period_ms);

        t->due_ms = due_after(interval_ms);
        (void)uv_timer_start(handle, on_timer, interval_ms, t->period_ms);
    }
    fn(arg);
    kvs__callback_returned();
}

struct kvs_timer *kvs__timer_start(uint64_t delay_ms, uint64_t period_ms, void (*fn)(void *arg),
                                   void *arg)
{
    struct kvs_timer *t;

    KVS__ASSERT(kvs__here != NULL);
    /* Delays count from the current time, not from the start of the round. */
    uv_update_time(&kvs__here->uv);
    t = timer_new(kvs__here->loop);
    t->fn = fn;
    t->arg = arg;
    t->period_ms = period_ms;
    t->due_ms = due_after(delay_ms);
    TAILQ_INSERT_TAIL(&t->loop->timers, t, others);
    (void)uv_timer_start(t->uv, on_timer, delay_ms, period_ms);
    return t;
}

/* Every call with a timeout needs a timer, and closing a handle costs an extra round, so stopped
 * timers are kept for reuse. */
void kvs__timer_stop(struct kvs_timer *timer)
{
    struct loop *l = timer == NULL ? NULL : timer->loop;

    if (l == NULL) {
        return;
    }
    TAILQ_REMOVE(&l->timers, timer, others);
    if (l->spare_count == SPARE_TIMERS) {
        timer_free(timer);
        return;
    }
    (void)uv_timer_stop(timer->uv);
    TAILQ_INSERT_HEAD(&l->spare, timer, others);
    l->spare_count++;
}

/* ---- watches --------------------------------------------------------------------------------- */

static void on_watch(uv_poll_t *handle, int status, int events)
{
    struct kvs_watch *w = handle->data;
    uint32_t what = 0;

    kvs__callback_begins(w->loop);
    if (status >= 0 && (w->events & KVS_WATCH_NEWCOMER) != 0) {
        kvs__newcomer_add(w);
        return;
    }
    if (status < 0) {
        /* Report it as readable and writable, so that the owner gets the error when it reads or
         * writes. libuv has paused the watch, but a read may return data before the error. */
        what = KVS_WATCH_READ | KVS_WATCH_WRITE;
        kvs__watch_modify(w, w->events);
    }
    what |= (events & UV_READABLE) != 0 ? KVS_WATCH_READ : 0;
    what |= (events & UV_WRITABLE) != 0 ? KVS_WATCH_WRITE : 0;
    w->fn(w->arg, what);
    kvs__callback_returned();
}

static int uv_events(uint32_t events)
{
    return ((events & KVS_WATCH_READ) != 0 ? UV_READABLE : 0) |
           ((events & KVS_WATCH_WRITE) != 0 ? UV_WRITABLE : 0);
}

/* Returns 0, or an error of libuv. */
static int watch_attach(struct kvs_watch *w)
{
    int rc;

    w->uv = kvs__mem_needed(malloc(sizeof *w->uv));
    rc = uv_poll_init(&kvs__here->uv, w->uv, w->fd);
    if (rc != 0) {
        free(w->uv);
        return rc;
    }
    w->uv->data = w;
    kvs__watch_modify(w, w->events);
    return 0;
}

int kvs__watch_start(int fd, uint32_t events, void (*fn)(void *arg, uint32_t events), void *arg,
                     struct kvs_watch **ret_watch, struct kvs_error *err)
{
    struct kvs_watch *w = kvs__mem_needed(malloc(sizeof *w));
    int rc;

    KVS__ASSERT(kvs__here != NULL);
    *w = (struct kvs_watch){
        .loop = kvs__here->loop, .fn = fn, .arg = arg, .fd = fd, .events = events};
    rc = watch_attach(w);
    if (rc != 0) {
        free(w);
        return kvs_err(err, KVS_EIO, "cannot watch descriptor %d: %s", fd, uv_strerror(rc));
    }
    TAILQ_INSERT_TAIL(&w->loop->watches, w, others);
    *ret_watch = w;
    return 0;
}

void kvs__watch_modify(struct kvs_watch *watch, uint32_t events)
{
    kvs__newcomer_remove(watch);
    watch->events = events;
    if (uv_events(events) == 0) {
        (void)uv_poll_stop(watch->uv);
    } else {
        (void)uv_poll_start(watch->uv, uv_events(events), on_watch);
    }
}

void kvs__watch_stop(struct kvs_watch *watch)
{
    if (watch != NULL) {
        kvs__newcomer_remove(watch);
        TAILQ_REMOVE(&watch->loop->watches, watch, others);
        uv_close((uv_handle_t *)watch->uv, on_closed);
        free(watch);
    }
}

/* ---- moving ---------------------------------------------------------------------------------- */

void kvs__handles_detach(struct loop *l)
{
    struct kvs_timer *t, *next;
    struct kvs_watch *w;

    for (t = TAILQ_FIRST(&l->spare); t != NULL; t = next) {
        next = TAILQ_NEXT(t, others);
        timer_free(t);
    }
    TAILQ_INIT(&l->spare);
    l->spare_count = 0;
    TAILQ_FOREACH(t, &l->timers, others)
    {
        uv_close((uv_handle_t *)t->uv, on_closed);
    }
    TAILQ_FOREACH(w, &l->watches, others)
    {
        kvs__newcomer_remove(w);
        uv_close((uv_handle_t *)w->uv, on_closed);
    }
}

void kvs__handles_attach(struct loop *l)
{
    struct kvs_timer *t;
    struct kvs_watch *w;
    uint64_t now_ms;

    uv_update_time(&kvs__here->uv);
    now_ms = uv_now(&kvs__here->uv);
    TAILQ_FOREACH(t, &l->timers, others)
    {
        timer_attach(t);
        (void)uv_timer_start(t->uv, on_timer, t->due_ms > now_ms ? t->due_ms - now_ms : 0,
                             t->period_ms);
    }
    TAILQ_FOREACH(w, &l->watches, others)
    {
        int rc = watch_attach(w);

        KVS__ASSERT(rc == 0); /* its descriptor was closed, or another loop watches it, too */
    }
}
