/* SPDX-License-Identifier: MIT
 *
 * Ends the session when the server stops; see node.h. Runs on loop 0.
 *
 * R13: the server first hands over its leaderships, and serves requests until the other servers
 * know the new leaders. If it stopped earlier, new leaders would wait for its acknowledgements. */
#include "node/session.h"

#define LEAVE_MS       10000u /* how long that may take */
#define LEAVE_QUIET_MS 3000u  /* a shorter limit, if the metadata service does not respond */
#define LEAVE_TICK_MS  50u

static void departure_end(struct storage *s)
{
    kvs_timer_end(s->host, &s->session->leave_timer);
    s->stopped = 1;
    s->session->departed(s);
}

static void on_tick(void *arg)
{
    struct storage *s = arg;
    const struct session *n = s->session;
    uint64_t now = kvs_mono_ns(s->host);

    if (n->state == SESSION_ACTIVE && now < n->leave_until_ns &&
        now - n->heard_ns < LEAVE_QUIET_MS * UINT64_C(1000000)) {
        session_heartbeat(s);
    } else {
        departure_end(s);
    }
}

/* Whether this server has a replica of a partition that another one has, too. */
static int shares_partition(const struct map *m)
{
    for (uint32_t i = 0; i < m->table_count; i++) {
        for (uint32_t k = 0; k < m->tables[i]->partition_count; k++) {
            const struct placement *pl = &m->tables[i]->placements[k];

            if (pl->replica_count > 1 && placement_has(pl, m->me)) {
                return 1;
            }
        }
    }
    return 0;
}

void departure_begin(struct storage *s, void (*done)(struct storage *s))
{
    struct session *n = s->session;

    n->departed = done;
    /* A server of a cluster has leaderships to hand over, or leaders that wait for it. Others stop
     * immediately. */
    if (!session_is_registered(s) ||
        (s->conf->metadata.count == 0 && !shares_partition(s->newest))) {
        departure_end(s);
        return;
    }
    n->heard_ns = kvs_mono_ns(s->host);
    n->leave_until_ns = n->heard_ns + LEAVE_MS * UINT64_C(1000000);
    n->leave_timer = s->host->timer_start(s->host->ctx, LEAVE_TICK_MS, LEAVE_TICK_MS, on_tick, s);
    session_heartbeat(s);
}
