/* SPDX-License-Identifier: MIT
 *
 * R18: the round trip to other storage servers; see node.h. Runs on loop 0.
 *
 * The distance of each other zone is measured all the time, at its servers in turn.
 *
 * A leader that waits long for all its followers may have a bad link, or all links may be like
 * that. To find out, the metadata leader has every server send empty fetches to the next two. */
#include <stdio.h>

#include "node/session.h"
#include "replica/channel.h"

#define PEERS 2u

struct pings {
    struct ping {
        struct fetch_call call; /* must be first */
        uint64_t sent_ns, last_us;
        uint64_t us; /* the shorter of the last two, so that one delay does not count; 0: unknown */
        uint32_t is_busy;
        uint32_t node; /* of a zone: the index in the map of the server that was asked last */
    } to[PEERS], zones[OTHER_ZONE_MAX];
};

static void on_answer(struct fetch_call *call)
{
    struct ping *p = (struct ping *)call;
    uint64_t us = call->rc == 0 ? (kvs_mono_ns(call->svc->host) - p->sent_ns) / 1000 + 1 : 0;

    p->is_busy = 0;
    p->us = timing_at_most(us, p->last_us);
    p->last_us = us;
    channel_pass(call);
}

static int is_due(const struct storage *s, const struct ping *p, uint64_t now_ns)
{
    return !p->is_busy &&
           now_ns - p->sent_ns >= timing_fetch_wait_ms(s->newest->settings.timing) * 1000000u;
}

static void ping_send(struct storage *s, struct ping *p, const struct map_node *n, uint64_t now_ns)
{
    struct timing t = s->newest->settings.timing;

    if (!is_due(s, p, now_ns)) {
        return;
    }
    /* Without a leader, it does not queue behind the fetches. */
    p->call = (struct fetch_call){.svc = s,
                                  .done = on_answer,
                                  .shrink = SHRINK_NONE,
                                  .timeout_ms = (uint32_t)timing_fetch_timeout_ms(t)};
    (void)snprintf(p->call.endpoint, sizeof p->call.endpoint, "%s", node_way(n, 0));
    p->is_busy = 1;
    p->sent_ns = now_ns;
    channel_send(&p->call);
}

/* Loops go on using the last round trip while a zone does not answer. */
static void zone_look(struct storage *s, uint32_t zone, uint64_t now_ns)
{
    const struct map *m = s->newest;
    struct ping *p = &s->pings->zones[zone - 1];

    if (p->us != 0) {
        atomic_store_explicit(&s->trips_us[zone], p->us, memory_order_relaxed);
    }
    if (!is_due(s, p, now_ns)) {
        return;
    }
    for (uint32_t i = 1; i <= m->node_count; i++) {
        uint32_t node = (p->node + i) % m->node_count;

        if (m->nodes[node].other_zone == zone && m->nodes[node].active) {
            p->node = node;
            ping_send(s, p, &m->nodes[node], now_ns);
            return;
        }
    }
    p->us = p->last_us = 0;
    p->sent_ns = now_ns;
}

void ping_look(struct storage *s, uint64_t now_ns)
{
    const struct map *m = s->newest;
    int has_zone = s->host->rack[0] != '\0' && m->me >= 0;
    uint32_t count = 0;

    if ((s->session->wants_pings || has_zone) && s->pings == NULL) {
        s->pings = kvs_arena_xcalloc(&s->states, sizeof *s->pings);
    }
    for (uint32_t zone = 1; has_zone && zone <= OTHER_ZONE_MAX; zone++) {
        zone_look(s, zone, now_ns);
    }
    for (uint32_t i = 1;
         s->session->wants_pings && m->me >= 0 && i < m->node_count && count < PEERS; i++) {
        const struct map_node *n = &m->nodes[((uint32_t)m->me + i) % m->node_count];

        if (n->active) {
            ping_send(s, &s->pings->to[count++], n, now_ns);
        }
    }
    while (s->pings != NULL && count < PEERS) {
        s->pings->to[count++].us = 0;
    }
}

uint64_t ping_us(const struct storage *s)
{
    return s->pings == NULL ? 0 : timing_at_most(s->pings->to[0].us, s->pings->to[1].us);
}

json_t *ping_trips(const struct storage *s)
{
    const struct map *m = s->newest;
    json_t *trips = NULL;

    for (uint32_t i = 0; s->pings != NULL && i < OTHER_ZONE_MAX; i++) {
        const struct ping *p = &s->pings->zones[i];

        if (p->us != 0 && p->node < m->node_count && m->nodes[p->node].other_zone == i + 1) {
            trips = trips != NULL ? trips : json_object();
            (void)json_object_set_new(trips, m->nodes[p->node].zone,
                                      json_integer((json_int_t)p->us));
        }
    }
    return trips;
}
