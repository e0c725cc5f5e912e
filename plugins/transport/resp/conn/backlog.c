/* SPDX-License-Identifier: MIT
 *
 * Messages that clients have not read yet; see conn.h.
 *
 * A line cannot wait for one of its members. So messages pile up in the output of a client that
 * does not read. All such backlogs together get half of buffers_size_max. They get at most three
 * quarters of the memory for responses, which leaves room for other clients, or else ROOM_MIN, so
 * that a large message reaches many subscribers. Beyond that, those that hold the most are
 * disconnected. */
#include "conn.h"

#define LARGE_SIZE (32u << 20) /* the limit of Redis */
#define UNSENT_MAX (256u << 20)
#define ROOM_MIN   (52u << 20) /* even a full server grants that to one request */

static size_t unsent(const struct conn *c)
{
    return c->lent.rest.len + c->output.len - c->sent + c->gaps.pieces.len;
}

int backlog_is_large(const struct conn *c)
{
    return c->is_pushed_to && unsent(c) > LARGE_SIZE;
}

void backlog_count(struct conn *c)
{
    size_t size = c->is_pushed_to ? c->output.cap + c->gaps.pieces.cap : 0;

    if (size != c->backlog) {
        (void)atomic_fetch_add_explicit(&c->hub->resp->backlog_bytes, size - c->backlog,
                                        memory_order_relaxed);
        c->backlog = size;
    }
    if (size > atomic_load_explicit(&c->hub->largest_backlog, memory_order_relaxed)) {
        atomic_store_explicit(&c->hub->largest_backlog, size, memory_order_relaxed);
    }
}

uint64_t backlogs_share(const struct resp *r)
{
    const struct kvs_budget *budget = r->host->budget;
    uint64_t share = r->conf->buffers_size_max / 2;
    uint64_t room = budget == NULL ? share : budget->capacity(KVS_FOR_OUTPUT) / 4 * 3;

    room = room > ROOM_MIN ? room : ROOM_MIN;
    return room < share ? room : share;
}

static int backlogs_are_full(const struct resp *r)
{
    return atomic_load_explicit(&r->backlog_bytes, memory_order_relaxed) > backlogs_share(r);
}

static void disconnect(struct conn *c)
{
    KVS_LOG(c->hub->host, KVS_LOG_WARN, "subscriber_too_slow",
            "peer=%s unread_bytes=%zu effect='it is disconnected'", c->peer, unsent(c));
    conn_hold(c);
    conn_close(c);
    conn_release(c);
}

/* Buffers grow by doubling, so many have the size of the largest. Each loop disconnects its own. */
static void shed(struct hub *hub)
{
    const struct resp *r = hub->resp;
    size_t largest = 1, left = 0;

    for (uint32_t i = 0; i < r->hub_count; i++) {
        size_t size = atomic_load_explicit(&r->hubs[i]->largest_backlog, memory_order_relaxed);

        largest = size > largest ? size : largest;
    }
    if (atomic_load_explicit(&hub->largest_backlog, memory_order_relaxed) < largest) {
        return;
    }
    for (struct conn *c = LIST_FIRST(&hub->conns), *next; c != NULL; c = next) {
        next = LIST_NEXT(c, others);
        if (c->backlog >= largest && backlogs_are_full(r)) {
            disconnect(c);
        } else if (c->backlog > left) {
            left = c->backlog;
        }
    }
    atomic_store_explicit(&hub->largest_backlog, left, memory_order_relaxed);
}

void backlog_add(struct conn *c, struct kvs_slice head, struct kvs_slice rest)
{
    if (c->state == CONN_CLOSING || c->state == CONN_DEAD) {
        return;
    }
    c->is_pushed_to = 1;
    gaps_append(c, head);
    gaps_append(c, rest);
    if (c->output.cap + c->gaps.pieces.cap == c->backlog) {
        return;
    }
    (void)conn_weigh(c); /* if that fails, the next pump closes it */
    if (backlogs_are_full(c->hub->resp)) {
        conn_flush(c); /* it may not have had its turn yet */
    }
    if (c->state != CONN_DEAD && unsent(c) > UNSENT_MAX) {
        disconnect(c);
    } else if (backlogs_are_full(c->hub->resp)) {
        shed(c->hub);
    }
}

void backlog_push(struct conn *c, struct kvs_slice push)
{
    if (push.len > 0) {
        backlog_add(c, kvs_slice(c->out.protocol == 3 ? ">" : "*", 1),
                    kvs_slice(push.ptr + 1, push.len - 1));
    }
}

void backlogs_sweep(struct hub *hub)
{
    size_t largest = 0;

    for (const struct conn *c = LIST_FIRST(&hub->conns); c != NULL; c = LIST_NEXT(c, others)) {
        largest = c->backlog > largest ? c->backlog : largest;
    }
    atomic_store_explicit(&hub->largest_backlog, largest, memory_order_relaxed);
    if (backlogs_are_full(hub->resp)) {
        shed(hub);
    }
}
