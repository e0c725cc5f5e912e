/* SPDX-License-Identifier: MIT
 *
 * Decides how many links a server gets, and which event loop has the partition of a call; see
 * client_private.h. This code uses no sockets and no clock.
 *
 * A connection belongs to one event loop of the server, which reads all its calls and writes all
 * its replies. So one link limits a client to what one core can do. If a call has to cross to
 * another thread, the reply names the loop of its partition, and mux.c then opens further links
 * (lanes). Each costs system calls of its own, so there are only as many as the calls can fill. */
#include <stdlib.h>

#include "client_private.h"

#define CALLS_PER_LANE 16u
#define PERIOD_NS      1000000000u

/* Returns NULL if only servers can determine the partition. */
static uint8_t *place_of(const struct call *call)
{
    const struct table *t = map_table(&call->client->map, call->table);
    int partition = call->partition_key.ptr == NULL ? -1 : map_partition(t, call->partition_key);

    if (partition < 0) {
        return NULL;
    }
    return &call->asked->lanes->loops[(t->id * 257u + (uint32_t)partition) % LANE_PLACES_MAX];
}

void lanes_learn(const struct call *call, uint64_t loop)
{
    struct server *s = call->asked;
    uint8_t *place;

    if (loop == 0 || loop > LANES_MAX) {
        return;
    }
    if (s->lanes == NULL && s->shared_count >= 2 * CALLS_PER_LANE) {
        s->lanes = calloc(1, sizeof *s->lanes); /* it works without */
    }
    if (s->lanes == NULL || (place = place_of(call)) == NULL) {
        return;
    }
    *place = (uint8_t)loop;
    if (loop > s->lanes->last_loop) {
        s->lanes->last_loop = (uint32_t)loop;
    }
}

uint32_t lanes_loop(const struct call *call)
{
    const uint8_t *place = place_of(call);

    return place == NULL ? 0 : *place;
}

uint32_t lanes_wanted(const struct call *call)
{
    const struct server *s = call->asked;
    struct lanes *all = s->lanes;
    uint32_t filled;

    if (call->began_ns >= all->period_end_ns) {
        all->former_peak = call->began_ns < all->period_end_ns + PERIOD_NS ? all->peak : 0;
        all->peak = 0;
        all->period_end_ns = call->began_ns + PERIOD_NS;
    }
    if (s->shared_count >= all->peak) {
        all->peak = s->shared_count + 1;
    }
    filled = (all->peak > all->former_peak ? all->peak : all->former_peak) / CALLS_PER_LANE;
    return filled == 0 ? 0 : filled - 1;
}
