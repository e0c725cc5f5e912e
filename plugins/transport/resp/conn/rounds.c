/* SPDX-License-Identifier: MIT
 *
 * Shares the time of an event loop; see conn.h.
 *
 * Thousands of connections may have work at once: pipelines, or a message for each. Those for which
 * a round has no time wait in a queue, and the loop runs its timers and serves other sockets before
 * it goes on with them. */
#include "conn.h"

#define ROUND_NS 5000000u

static void on_end(struct kvs_task *task)
{
    KVS_CONTAINER_OF(task, struct rounds, end)->until_ns = 0;
}

int round_has_time(struct hub *hub)
{
    struct rounds *r = &hub->rounds;

    if (!TAILQ_EMPTY(&r->turns)) {
        return 0;
    }
    if (r->until_ns != 0) {
        return kvs_mono_ns(hub->host) < r->until_ns;
    }
    r->until_ns = kvs_mono_ns(hub->host) + ROUND_NS;
    r->end.run = on_end;
    hub->host->defer(hub->host->ctx, &r->end);
    return 1;
}

void turn_cancel(struct hub *hub, struct turn *turn)
{
    if (turn->is_awaited) {
        turn->is_awaited = 0;
        TAILQ_REMOVE(&hub->rounds.turns, turn, others);
    }
}

static void first_run(struct hub *hub)
{
    struct turn *turn = TAILQ_FIRST(&hub->rounds.turns);

    turn_cancel(hub, turn);
    turn->run(turn);
}

static void next_post(struct hub *hub);

static void on_next(struct kvs_task *task)
{
    struct hub *hub = KVS_CONTAINER_OF(task, struct hub, rounds.next);
    uint64_t until_ns = kvs_mono_ns(hub->host) + ROUND_NS;
    struct turn end = {0}; /* the turns behind it belong to the next round */

    turn_await(hub, &end);
    while (TAILQ_FIRST(&hub->rounds.turns) != &end &&
           (hub->is_stopped || kvs_mono_ns(hub->host) < until_ns)) {
        first_run(hub);
    }
    turn_cancel(hub, &end);
    hub->rounds.is_posted = 0;
    next_post(hub);
}

static void next_post(struct hub *hub)
{
    struct rounds *r = &hub->rounds;

    if (r->is_posted || TAILQ_EMPTY(&r->turns)) {
        return;
    }
    r->is_posted = 1;
    r->next.run = on_next;
    if (hub->is_stopped) { /* there may be no further round */
        hub->host->defer(hub->host->ctx, &r->next);
    } else {
        kvs_post(hub->host, hub->loop, &r->next);
    }
}

void turn_await(struct hub *hub, struct turn *turn)
{
    if (!turn->is_awaited) {
        turn->is_awaited = 1;
        TAILQ_INSERT_TAIL(&hub->rounds.turns, turn, others);
        next_post(hub);
    }
}

void rounds_stop(struct hub *hub)
{
    while (!TAILQ_EMPTY(&hub->rounds.turns)) {
        first_run(hub);
    }
}
