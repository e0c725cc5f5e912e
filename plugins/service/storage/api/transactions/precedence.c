/* SPDX-License-Identifier: MIT
 *
 * T18: transactions that have found no memory take turns; see transactions.h.
 *
 * One coordinator of a server has precedence at a time. The others wait in a queue of their loop,
 * and hold nothing but their requests meanwhile. Loops cannot call each other, so the first of each
 * queue looks every LOOK_MS, and gives way to one that has waited longer. */
#include "api/transactions/transactions.h"

#define LOOK_MS  1u
#define PAUSE_MS 20u /* before a further try with precedence, so that others free their memory */

static struct loop *loop_of_caller(struct storage *s)
{
    return &s->loops[s->host->loop_current(s->host->ctx)];
}

static int is_oldest(const struct storage *s, uint64_t since_ns)
{
    for (uint32_t i = 0; i < s->host->loop_count; i++) {
        uint64_t other_ns = atomic_load(&s->loops[i].crowded_since_ns);

        if (other_ns != 0 && other_ns < since_ns) {
            return 0;
        }
    }
    return 1;
}

static void first_wake(struct loop *l)
{
    struct coordinator *first = TAILQ_FIRST(&l->crowded);

    atomic_store(&l->crowded_since_ns, first == NULL ? 0 : first->precedence.since_ns);
    if (first != NULL) {
        kvs_wake(l->svc->host, &first->precedence.wait);
    }
}

static void on_look(struct kvs_wait *w, uint32_t why)
{
    struct coordinator *c = KVS_CONTAINER_OF(w, struct coordinator, precedence.wait);
    struct precedence *own = &c->precedence;
    struct storage *s = c->route.svc;
    struct loop *l = loop_of_caller(s);
    int is_first = TAILQ_FIRST(&l->crowded) == c;
    int may_wait = why == KVS_WAKE_READY || why == KVS_WAKE_TIME;
    uint64_t waited_ms = (kvs_mono_ns(s->host) + 1 - own->since_ns) / 1000000u;

    if (may_wait && is_first && is_oldest(s, own->since_ns)) {
        own->is_held = !atomic_exchange(&s->precedence_is_held, 1);
    }
    if (!own->is_held && may_wait && waited_ms < HOLD_WAIT_MS) {
        kvs_suspend(s->host, c->route.req, w, is_first ? LOOK_MS : HOLD_WAIT_MS - waited_ms);
        return;
    }
    TAILQ_REMOVE(&l->crowded, c, precedence.link);
    if (is_first) {
        first_wake(l);
    }
    own->then(c, own->is_held);
}

static void on_paused(struct kvs_wait *w, uint32_t why)
{
    struct coordinator *c = KVS_CONTAINER_OF(w, struct coordinator, precedence.wait);

    c->precedence.then(c, why == KVS_WAKE_TIME || why == KVS_WAKE_READY);
}

void precedence_await(struct coordinator *c, void (*then)(struct coordinator *c, uint32_t has_it))
{
    struct precedence *own = &c->precedence;
    struct storage *s = c->route.svc;
    struct loop *l = loop_of_caller(s);

    own->then = then;
    if (own->is_held) {
        own->wait.resume = on_paused;
        kvs_suspend(s->host, c->route.req, &own->wait, PAUSE_MS);
        return;
    }
    own->wait.resume = on_look;
    own->since_ns = kvs_mono_ns(s->host) + 1;
    kvs_suspend(s->host, c->route.req, &own->wait, HOLD_WAIT_MS);
    if (TAILQ_EMPTY(&l->crowded)) {
        TAILQ_INIT(&l->crowded); /* it begins zeroed */
    }
    TAILQ_INSERT_TAIL(&l->crowded, c, precedence.link);
    if (TAILQ_FIRST(&l->crowded) == c) {
        first_wake(l);
    }
    s->host->metric_add(s->host->ctx, s->metrics[METRIC_MEMORY_TURNS], 1);
}

void precedence_end(struct coordinator *c)
{
    struct storage *s = c->route.svc;

    if (c->precedence.is_held) {
        c->precedence.is_held = 0;
        atomic_store(&s->precedence_is_held, 0);
        first_wake(loop_of_caller(s));
    }
}
