/* SPDX-License-Identifier: MIT
 *
 * The transitions of an exchange; see the drawings in rest_private.h. */
#include "rest_private.h"

#define TO(state) (1u << (state))

void exchange_move(struct exchange *x, enum exchange_state to)
{
    static const uint32_t ALLOWED[] = {
        [EXCHANGE_HEAD] = TO(EXCHANGE_BODY) | TO(EXCHANGE_REFUSED),
        [EXCHANGE_BODY] = TO(EXCHANGE_SERVING) | TO(EXCHANGE_REFUSED),
        [EXCHANGE_REFUSED] = TO(EXCHANGE_SERVING),
        [EXCHANGE_SERVING] = TO(EXCHANGE_ANSWERED) | TO(EXCHANGE_LATE),
        [EXCHANGE_LATE] = TO(EXCHANGE_ANSWERED),
        [EXCHANGE_ANSWERED] = TO(EXCHANGE_SERVING) | TO(EXCHANGE_BODY),
    };

    KVS_ASSERT(x->server->rest->host, (ALLOWED[x->state] & TO(to)) != 0);
    x->state = to;
}

static void queue_remove(struct exchange *x)
{
    struct exchange **at = &x->server->queued;

    while (*at != x) {
        at = &(*at)->next;
    }
    *at = x->next;
}

/* Also keeps the server's records of its exchanges. */
void exchange_put(struct exchange *x, enum exchange_place to)
{
    static const uint32_t ALLOWED[] = {
        [PLACE_RUNNING] =
            TO(PLACE_IN_PLACE) | TO(PLACE_QUEUED) | TO(PLACE_SUSPENDED) | TO(PLACE_GONE),
        [PLACE_IN_PLACE] = TO(PLACE_RUNNING) | TO(PLACE_GONE),
        [PLACE_QUEUED] = TO(PLACE_RUNNING) | TO(PLACE_SUSPENDED) | TO(PLACE_GONE),
        [PLACE_SUSPENDED] = TO(PLACE_RUNNING) | TO(PLACE_PARKING),
        [PLACE_PARKING] = TO(PLACE_PARKED) | TO(PLACE_RELEASED),
        [PLACE_PARKED] = TO(PLACE_GONE),
        [PLACE_RELEASED] = TO(PLACE_GONE),
        [PLACE_GONE] = 0,
    };
    struct server *s = x->server;

    KVS_ASSERT(s->rest->host, (ALLOWED[x->place] & TO(to)) != 0);
    if (x->place == PLACE_IN_PLACE) {
        s->in_place--;
    } else if (x->place == PLACE_QUEUED) {
        queue_remove(x);
    } else if (x->place == PLACE_SUSPENDED) {
        library_settle(s);
        MHD_resume_connection(x->mhd);
    }
    x->place = to;
    if (to == PLACE_IN_PLACE) {
        s->in_place++;
    } else if (to == PLACE_QUEUED) {
        x->next = s->queued;
        s->queued = x;
    } else if (to == PLACE_SUSPENDED) {
        MHD_suspend_connection(x->mhd);
    } else if (to != PLACE_RUNNING && x->connection != NULL) {
        x->connection->active = NULL;
        x->connection->since_ns = s->now_ns;
        x->connection = NULL;
        x->mhd = NULL;
    }
}
