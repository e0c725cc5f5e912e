/* SPDX-License-Identifier: MIT
 *
 * What passes between loops; see resp_private.h. A letter has bytes for the connections of another
 * loop. Letters from one loop to another keep their order.
 *
 * The system gives a new connection to any loop, but a database lives on one, and a frame that
 * crosses over may cost two wake-ups. So a connection moves to the loop that serves its frames. If
 * that is saturated, connections move away, and other loops do their reading and writing. */
#include "resp_private.h"

#define STREAK 16u /* frames that justify a move: it costs about as much as two crossings */
/* Under load only one connection in SHARES may move in a period, so that they do not all leave and
 * come back together. The host measures the effect about as often. */
#define SHARES    8u
#define PERIOD_NS 250000000u

/* ---- letters --------------------------------------------------------------------------------- */

struct letter {
    struct kvs_task task;
    struct hub *hub;
    struct conn *conn;
    struct kvs_buf bytes;
    void (*deliver)(struct hub *hub, struct conn *conn, struct kvs_slice bytes);
};

static void on_arrival(struct kvs_task *task)
{
    struct letter *l = KVS_CONTAINER_OF(task, struct letter, task);
    struct resp *r = l->hub->resp;

    l->deliver(l->hub, l->conn, l->bytes.failed ? kvs_slice(NULL, 0) : kvs_buf_slice(&l->bytes));
    kvs_buf_fini(&l->bytes);
    kvs_free(r->host, &resp_memory, l, sizeof *l);
    (void)atomic_fetch_sub_explicit(&r->listing_count, 1, memory_order_release);
}

void letter_post(struct hub *to, struct conn *conn, struct kvs_slice bytes,
                 void (*deliver)(struct hub *hub, struct conn *conn, struct kvs_slice bytes))
{
    struct letter *l = kvs_xcalloc(to->host, &resp_memory, sizeof *l);

    *l = (struct letter){.task.run = on_arrival, .hub = to, .conn = conn, .deliver = deliver};
    kvs_buf_init(&l->bytes, to->host, &resp_memory);
    kvs_buf_append(&l->bytes, bytes.ptr, bytes.len);
    (void)atomic_fetch_add_explicit(&to->resp->listing_count, 1, memory_order_relaxed);
    kvs_post(to->host, to->loop, &l->task);
}

static void on_release(struct hub *hub, struct conn *c, struct kvs_slice nothing)
{
    (void)hub;
    (void)nothing;
    conn_release(c);
}

void letter_release(struct conn *c)
{
    if (c != NULL) {
        letter_post(c->hub, c, kvs_slice(NULL, 0), on_release);
    }
}

/* ---- connections that move ------------------------------------------------------------------- */

void affinity_note(struct conn *c, const struct kvs_request *req)
{
    struct affinity *a = &c->affinity;

    if (req->best_loop_plus_one != (uint64_t)a->loop + 1) {
        a->loop = (uint32_t)req->best_loop_plus_one - 1;
        a->streak = 0;
    }
    a->streak += a->streak < STREAK && a->loop < c->hub->resp->hub_count;
}

static uint32_t load_of(const struct conn *c, uint32_t loop)
{
    const struct kvs_host *host = c->hub->host;

    return KVS_HAS(host, loop_load) && host->loop_load != NULL ? host->loop_load(host->ctx, loop)
                                                               : KVS_LOOP_HAS_ENOUGH;
}

static int has_its_period(const struct conn *c)
{
    return (kvs_mono_ns(c->hub->host) / PERIOD_NS + c->id) % SHARES == 0;
}

static uint32_t loop_choose(const struct conn *c)
{
    const struct affinity *a = &c->affinity;
    uint32_t here = c->hub->loop, count = c->hub->resp->hub_count;

    if (a->loop != here && load_of(c, a->loop) == KVS_LOOP_TAKES_MORE) {
        return !a->has_helped || has_its_period(c) ? a->loop : here;
    }
    if (load_of(c, here) == KVS_LOOP_NEEDS_HELP && has_its_period(c)) {
        /* Always the first that has time: few busy loops sleep less often than many idle ones. */
        for (uint32_t i = 1; i < count; i++) {
            if (load_of(c, (here + i) % count) == KVS_LOOP_TAKES_MORE) {
                return (here + i) % count;
            }
        }
    }
    return here;
}

/* Whether it waits for its client and for nothing else. */
static int is_idle(const struct conn *c)
{
    return c->state == CONN_READY && c->in.len == 0 && c->output.len == 0 && c->pause == NULL &&
           !c->has_ended && !c->gaps.is_open;
}

/* Whether its hub has it in a line or a list, or its clock is running for it. */
static int is_tied(const struct conn *c)
{
    return is_subscribed(c) || c->subscriber.member.line != NULL || c->tracking.options != 0 ||
           c->monitor.is_on || c->hub->swept_ms < c->unmixed_until_ms;
}

/* Its next commands must not overtake those that monitors have yet to get from this loop. */
static int lets_go(const struct hub *hub)
{
    return hub->monitored_end.run == NULL &&
           atomic_load_explicit(&hub->resp->search_count, memory_order_relaxed) == 0 &&
           !atomic_load_explicit(&hub->resp->is_draining, memory_order_relaxed);
}

static void on_moved(struct hub *hub, struct conn *c, struct kvs_slice nothing)
{
    (void)nothing;
    if (conn_attach(c, hub) != 0 || hub->is_stopped) {
        conn_close(c);
    } else {
        conn_pump(c); /* the server may have begun to drain */
    }
    conn_release(c);
}

int conn_move(struct conn *c)
{
    struct hub *hub = c->hub;
    uint32_t loop = c->affinity.streak < STREAK ? hub->loop : loop_choose(c);

    if (loop == hub->loop || !is_idle(c) || is_tied(c) || !lets_go(hub)) {
        return 0;
    }
    job_end(c);
    if (c->holds > 2) { /* besides the socket and the caller: a call, a turn, a redirection */
        return 0;
    }
    conn_detach(c);
    c->unmixed_until_ms = c->plain_until_ms = 0; /* each hub has its own clock */
    c->affinity.has_helped = loop != c->affinity.loop;
    c->affinity.streak = 0;
    letter_post(hub->resp->hubs[loop], c, kvs_slice(NULL, 0), on_moved);
    return 1;
}
