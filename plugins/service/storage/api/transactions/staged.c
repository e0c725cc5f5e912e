/* SPDX-License-Identifier: MIT
 *
 * What a staged attempt does between its intents and its decision: it looks at its queries and its
 * unique values (U10, U16), or yields to a rival (U11); see transactions.h. */
#include "api/transactions/transactions.h"

#define RIVALRY_NS UINT64_C(1000000000) /* so long after a collision, newcomers look first */

static void on_way_clear(struct coordinator *c)
{
    looks_merge(c);
    c->attempt.has_yielded = 0;
    if (c->attempt.trouble == TROUBLE_NONE) {
        home_begin(c);
    } else {
        home_decide(c);
    }
}

/* A query waits until no rival has intents. If each newcomer wrote its own at once, that moment
 * would never come. So where queries have just collided, a first attempt yields in advance. */
void staged_begin(struct coordinator *c)
{
    struct storage *s = c->route.svc;

    if (c->query_count == 0 || c->collision_count > 0 ||
        kvs_mono_ns(s->host) >= loop_here(s)->rivalry_until_ns) {
        home_begin(c);
        return;
    }
    c->attempt.has_yielded = 1;
    round_begin(c, on_way_clear);
    looks_send(c);
    round_end(c);
}

static void on_rivals_gone(struct coordinator *c)
{
    looks_merge(c); /* a rival that has changed a result spares it another attempt */
    trouble_note(c, TROUBLE_COLLISION);
    home_decide(c);
}

/* If the next attempt began at once, its lower id would make the rival give up in turn, and in a
 * crowd nobody would ever finish. */
static void rivals_await(struct coordinator *c)
{
    struct storage *s = c->route.svc;
    struct loop *l = &s->loops[s->host->loop_current(s->host->ctx)];

    if (c->query_count > 0) {
        l->rivalry_until_ns = kvs_mono_ns(s->host) + RIVALRY_NS;
    }
    attempt_abort(c);
    c->attempt.trouble = TROUBLE_NONE;
    c->attempt.has_yielded = 1;
    round_begin(c, on_rivals_gone);
    values_seek(c);
    looks_send(c);
    round_end(c);
}

static void on_verified(struct coordinator *c)
{
    if (c->attempt.trouble == TROUBLE_COLLISION && !kvs_canceled(c->route.req)) {
        rivals_await(c);
    } else {
        home_decide(c);
    }
}

/* A result that has changed fails the transaction at once. It need not be from one moment, because
 * nothing is written, and the client learns only that it should read again. */
static void on_looked(struct coordinator *c)
{
    looks_merge(c);
    round_begin(c, on_verified);
    if (c->attempt.trouble == TROUBLE_NONE) {
        looks_verify(c);
    }
    round_end(c);
}

/* If a write has failed, an outdated query may be the cause, and then that has to be reported. */
void staged_look(struct coordinator *c)
{
    const struct attempt *a = &c->attempt;

    if (a->trouble != TROUBLE_NONE && a->trouble != TROUBLE_FAILURE) {
        home_decide(c);
        return;
    }
    round_begin(c, on_looked);
    if (a->trouble == TROUBLE_NONE) {
        values_seek(c);
    }
    looks_send(c);
    round_end(c);
}
