/* SPDX-License-Identifier: MIT
 *
 * Reads that wait for a change; see api.h.
 *
 *   read -> unchanged -> watch the key, in the same round of the loop -> woken -> read again
 *
 * A request that is woken starts again like a new read. If another server leads the partition by
 * then, the request is forwarded with the remaining time. A waiting request also reads again every
 * LOOK_MS, because a server that has lost its leadership without noticing receives no changes. For
 * the same reason, a forwarded request returns after FORWARDED_MS, and the server that forwarded it
 * sends it again. */
#include <inttypes.h>

#include "api/api.h"

#define LOOK_MS      3000u
#define FORWARDED_MS 10000u
/* Forwarded requests may use only a tenth of the places for waiting requests. While such a request
 * waits, it occupies one of the few connections between two servers, which all forwarded requests
 * share. */
#define FORWARDED_PART 10u

static int64_t left_ms(const struct storage *s, const struct kvs_request *req)
{
    return (int64_t)(kvs_wait_ms(req) + req->start_ns / 1000000u) -
           (int64_t)(kvs_mono_ns(s->host) / 1000000u);
}

void wait_pass_on(const struct storage *s, struct kvs_request *req, uint32_t arg)
{
    int64_t left = left_ms(s, req);

    req->args[arg].text = kvs_slice_str(
        kvs_arena_xprintf(&req->arena, "%" PRId64 "ms", left > 0 ? left : INT64_C(0)));
}

/* ---- waiting --------------------------------------------------------------------------------- */

static _Atomic uint32_t *counter(struct storage *s, const struct kvs_request *req)
{
    return &s->waiting[req->forwarded != 0];
}

void problem_too_many(const struct storage *s, struct kvs_request *req)
{
    kvs_problem(req,
                &(struct kvs_problem){.status = 429,
                                      .code = "too_many",
                                      .retryable = 1,
                                      .limit = (uint64_t)s->conf->waiting_max,
                                      .retry_after_ms = 1000},
                "too many requests are waiting on this server: send the request to the leader of "
                "the partition, or raise changes.waiting_max");
}

/* Takes one of the places for waiting requests without checking the limit. */
static void wait_stay(struct storage *s, const struct kvs_request *req)
{
    (void)atomic_fetch_add_explicit(counter(s, req), 1, memory_order_relaxed);
}

int wait_enter(struct storage *s, struct kvs_request *req)
{
    uint32_t max = (uint32_t)s->conf->waiting_max;

    if (atomic_load_explicit(counter(s, req), memory_order_relaxed) >=
        (req->forwarded ? max / FORWARDED_PART + 1 : max)) {
        problem_too_many(s, req);
        return 0;
    }
    wait_stay(s, req);
    return 1;
}

void wait_leave(struct storage *s, const struct kvs_request *req)
{
    (void)atomic_fetch_sub_explicit(counter(s, req), 1, memory_order_relaxed);
}

static void unwatch(struct wait *w)
{
    LIST_REMOVE(w, others);
    for (struct wait_key *k = w->keys; k != NULL; k = k->next) {
        partition_unwatch(&k->watch);
    }
    kvs_timer_end(w->route.svc->host, &w->timer);
    wait_leave(w->route.svc, w->route.req);
}

static void look_again(struct wait *w)
{
    unwatch(w);
    route_resume(&w->route);
}

static void on_woken(struct partition_watch *watch)
{
    look_again(KVS_CONTAINER_OF(watch, struct wait_key, watch)->wait);
}

static void on_time(void *arg)
{
    struct wait *w = arg;

    w->timer = NULL; /* a timer that has fired is freed by the host */
    look_again(w);
}

static void complete(struct wait *w)
{
    kvs_complete(w->route.svc->host, w->route.req);
}

/* If a forwarded request has waited for FORWARDED_MS, ends it, so that the other server sends it
 * again. Returns 1 if it was ended. */
static int tell(struct wait *w)
{
    const struct kvs_request *req = w->route.req;
    uint64_t waited_ns = kvs_mono_ns(w->route.svc->host) - req->start_ns;

    if (!req->forwarded || waited_ns < FORWARDED_MS * UINT64_C(1000000)) {
        return 0;
    }
    kvs_problem(w->route.req,
                &(struct kvs_problem){.status = 421, .code = "not_here", .retryable = 1},
                "nothing has changed yet: retry");
    complete(w);
    return 1;
}

static void watch(struct wait *w, struct partition *p, uint64_t ms)
{
    const struct kvs_host *host = w->route.svc->host;
    struct kvs_request *req = w->route.req;

    LIST_INSERT_HEAD(&w->route.svc->loops[host->loop_current(host->ctx)].waits, w, others);
    w->timer = host->timer_start(host->ctx, ms < LOOK_MS ? ms : LOOK_MS, 0, on_time, w);
    for (struct wait_key *k = w->keys; k != NULL; k = k->next) {
        k->wait = w;
        k->watch.woken = on_woken;
        if (partition_watch(p, k->key, &k->watch) != 0) {
            unwatch(w);
            kvs_no_memory(req);
            complete(w);
            return;
        }
    }
    w->has_waited = 1;
    req->routing.restarts = 0; /* the request may be routed again as often as a new one */
}

int wait_begin(struct wait *w, struct partition *p, uint64_t limit_ms)
{
    struct storage *s = w->route.svc;
    struct kvs_request *req = w->route.req;
    int64_t left = kvs_wait_ms(req) == 0 ? 0 : left_ms(s, req);

    if (left <= 0) {
        return 0;
    }
    if (atomic_load_explicit(&s->draining, memory_order_relaxed)) {
        problem_stopping(req);
        complete(w);
    } else if (!tell(w)) {
        /* A request that was already waiting keeps its place. */
        if (!w->has_waited && !wait_enter(s, req)) {
            complete(w);
            return 1;
        }
        if (w->has_waited) {
            wait_stay(s, req);
        }
        watch(w, p, limit_ms != 0 && limit_ms < (uint64_t)left ? limit_ms : (uint64_t)left);
    }
    return 1;
}

/* ---- the end --------------------------------------------------------------------------------- */

/* A request is canceled on the loop where it arrived, so the loop where it waits has to look. */
void waits_drop_canceled(struct loop *l)
{
    struct wait *next;

    for (struct wait *w = LIST_FIRST(&l->waits); w != NULL; w = next) {
        next = LIST_NEXT(w, others);
        if (kvs_canceled(w->route.req)) {
            unwatch(w);
            kvs_no_client(w->route.req);
            complete(w);
        }
    }
}

static void end_on_loop(struct kvs_task *task)
{
    const struct loop *l = KVS_CONTAINER_OF(task, struct loop, wakes);

    for (uint32_t i = 0; l->map != NULL && i < l->map->table_count; i++) {
        const struct table *t = l->map->tables[i];

        for (uint32_t k = 0; k < t->partition_count; k++) {
            if (t->parts[k] != NULL && loop_of(l->svc, t->id, k) == l->index) {
                partition_wake(t->parts[k]->partition);
            }
        }
    }
}

void waits_end(struct storage *s)
{
    atomic_store_explicit(&s->draining, 1, memory_order_relaxed);
    for (uint32_t i = 0; i < s->host->loop_count; i++) {
        s->loops[i].wakes.run = end_on_loop;
        kvs_post(s->host, i, &s->loops[i].wakes); /* also makes `draining` visible to the loop */
    }
}
