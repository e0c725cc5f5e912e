/* SPDX-License-Identifier: MIT
 *
 * Suspended requests, for kvsd and the fake host alike; see kvs_suspend in kvs/method.h.
 *
 *   add -> listed -- woken, client left --> its task is queued --> resume
 *             '----- time, shutdown -----------------------------^
 *
 * The first reason takes a wait off the list, so later ones find nothing to end. A request is
 * canceled on the loop where it arrived; a loop to which it has moved looks every LOOK_MS. */
#include "kvs/method.h"
#include "kvs/support.h"

#define LOOK_MS 100u

static uint32_t loop_of(const struct kvs_waits *waits)
{
    return waits->host->loop_current(waits->host->ctx);
}

static int needs_client(const struct kvs_wait *w)
{
    return (w->flags & KVS_WAIT_WITHOUT_CLIENT) == 0;
}

static int has_left(const struct kvs_wait *w)
{
    return needs_client(w) && kvs_canceled(w->req);
}

static int must_stop(const struct kvs_wait *w)
{
    return w->waits->stage >=
           ((w->flags & KVS_WAIT_THROUGH_DRAIN) != 0 ? KVS_WAITS_DRAINED : KVS_WAITS_DRAINING);
}

/* ---- the end of a wait ----------------------------------------------------------------------- */

static void resume(struct kvs_task *task)
{
    struct kvs_wait *w = KVS_CONTAINER_OF(task, struct kvs_wait, task);
    uint32_t why = has_left(w) ? KVS_WAKE_CANCELED : w->why;

    w->req->flags &= ~KVS_REQUEST_SUSPENDED;
    w->req = NULL;
    w->resume(w, why);
}

static void unlist(struct kvs_wait *w, uint32_t why)
{
    struct kvs_waits *waits = w->waits;

    w->why = why;
    *w->link = w->next;
    if (w->next != NULL) {
        w->next->link = w->link;
    }
    w->link = NULL;
    kvs_timer_end(waits->host, &w->timer);
    if (w->req->loop == loop_of(waits)) {
        kvs_on_cancel(w->req, NULL, NULL);
    } else if (needs_client(w) && --waits->away_count == 0) {
        kvs_timer_end(waits->host, &waits->look);
    }
}

static void resume_soon(struct kvs_wait *w, uint32_t why)
{
    const struct kvs_host *host = w->waits->host;

    unlist(w, why);
    host->defer(host->ctx, &w->task);
}

void kvs_waits_wake(void *unused, struct kvs_wait *w)
{
    (void)unused;
    if (w->link != NULL) {
        resume_soon(w, KVS_WAKE_READY);
    }
}

static void on_time(void *arg)
{
    struct kvs_wait *w = arg;

    w->timer = NULL; /* a timer that has fired is freed by the host */
    unlist(w, KVS_WAKE_TIME);
    resume(&w->task);
}

static void on_cancel(void *arg)
{
    resume_soon(arg, KVS_WAKE_CANCELED);
}

static void on_look(void *arg)
{
    const struct kvs_waits *waits = arg;
    struct kvs_wait *next;

    for (struct kvs_wait *w = waits->first; w != NULL; w = next) {
        next = w->next;
        if (has_left(w)) {
            resume_soon(w, KVS_WAKE_CANCELED);
        }
    }
}

static struct kvs_wait *first_to_stop(const struct kvs_waits *waits)
{
    struct kvs_wait *w = waits->first;

    while (w != NULL && !must_stop(w)) {
        w = w->next;
    }
    return w;
}

void kvs_waits_end(struct kvs_waits *waits, uint32_t stage)
{
    waits->stage = stage;
    /* Begin at the head each time, because a request that resumes may wake others. */
    for (struct kvs_wait *w = first_to_stop(waits); w != NULL; w = first_to_stop(waits)) {
        unlist(w, KVS_WAKE_STOPPING);
        resume(&w->task);
    }
}

/* ---- its beginning --------------------------------------------------------------------------- */

static void watch_client(struct kvs_wait *w)
{
    struct kvs_waits *waits = w->waits;
    const struct kvs_host *host = waits->host;

    if (w->req->loop == loop_of(waits)) {
        kvs_on_cancel(w->req, needs_client(w) ? on_cancel : NULL, w);
    } else if (needs_client(w) && waits->away_count++ == 0) {
        waits->look = host->timer_start(host->ctx, LOOK_MS, LOOK_MS, on_look, waits);
    }
}

void kvs_waits_add(struct kvs_waits *waits, const struct kvs_host *host, struct kvs_request *req,
                   struct kvs_wait *w, uint64_t limit_ms)
{
    KVS_ASSERT(host, w->req == NULL); /* it does not wait already */
    waits->host = host;
    req->flags |= KVS_REQUEST_SUSPENDED;
    w->req = req;
    w->waits = waits;
    w->task.run = resume;
    if (has_left(w) || must_stop(w)) {
        /* In the next round, so that a service which suspends it again cannot block the loop. */
        w->why = KVS_WAKE_STOPPING;
        kvs_post(host, loop_of(waits), &w->task);
        return;
    }
    w->next = waits->first;
    w->link = &waits->first;
    if (w->next != NULL) {
        w->next->link = &w->next;
    }
    waits->first = w;
    if (limit_ms != KVS_WAIT_FOREVER) {
        w->timer = host->timer_start(host->ctx, limit_ms, 0, on_time, w);
    }
    watch_client(w);
}
