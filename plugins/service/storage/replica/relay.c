/* SPDX-License-Identifier: MIT
 *
 * R12: a new replica whose leader is in a far zone gets its copy from a nearby follower.
 *
 * A follower that has committed a record of the current epoch has a beginning of its leader's log.
 * So its pages and records are what the leader could have sent a moment ago, and it answers the
 * same two methods. Such an answer acknowledges nothing, and says nothing about freshness.
 *
 * The new replica turns to its leader when it has caught up, and also after any trouble. */
#include <inttypes.h>

#include "features/following.h"
#include "replica/replica.h"
#include "replica/wire.h"

#define TIMES_NEARER 4u
/* A move begins a new epoch, so the follower refuses at first. That takes a few round trips. */
#define MISSES_MAX 30u

/* ---- the new replica ------------------------------------------------------------------------- */

static int is_follower_in_sync(const struct map *m, const struct placement *pl, int node)
{
    return node >= 0 && node != pl->leader && placement_is_in_sync(pl, node) &&
           !m->nodes[node].is_left_out;
}

/* Returns the nearest follower in sync if it is much nearer than the leader, or else NULL. */
static const struct map_node *nearest(const struct part *part, const struct map *m)
{
    const struct placement *pl = part_placement(part);
    uint64_t best_us = node_trip_us(part->svc, m, part->leader) / TIMES_NEARER;
    const struct map_node *best = NULL;

    for (uint32_t i = 0; i < pl->isr_count; i++) {
        const struct map_node *n = &m->nodes[pl->isr[i]];
        uint64_t us = node_trip_us(part->svc, m, n->id);
        int is_known = us != 0 || strcmp(n->zone, part->svc->host->rack) == 0;

        if (is_known && us < best_us && is_follower_in_sync(m, pl, pl->isr[i])) {
            best = n;
            best_us = us;
        }
    }
    return best;
}

/* Only the leader can shrink a cache that does not fit, and judge a log from earlier times. */
static void choose(struct part *part, const struct map *m)
{
    const struct map_node *n;

    if (!part->adding || part_table(part)->limits.evicts || partition_leo(part->partition) > 0) {
        return;
    }
    n = pace_is_far(part) ? nearest(part, m) : NULL;
    if (n != NULL) {
        memcpy(part->relay.id, n->id, sizeof part->relay.id);
        KVS_LOG(part->svc->host, KVS_LOG_INFO, "copy_nearby", "partition=%s/%u from=%s leader=%s",
                part_table(part)->name, part->number, n->id, part->leader);
    }
}

void relay_review(struct part *part)
{
    const struct map *m = part->svc->loops[part->loop].map;
    struct relay *r = &part->relay;

    if (part->role == ROLE_FOLLOWER && !r->is_chosen) {
        r->is_chosen = 1;
        choose(part, m);
    }
    if (!part_is_relayed(part)) {
        return;
    }
    if (r->is_over || part->role != ROLE_FOLLOWER || !part->adding ||
        !is_follower_in_sync(m, part_placement(part), map_node_index(m, r->id))) {
        r->id[0] = '\0';
        part->asked_epoch = 0; /* so that the leader is asked at once */
    }
}

void relay_end(struct part *part)
{
    if (part_is_relayed(part) && !part->closed) {
        part->relay.is_over = 1;
        part->svc->loops[part->loop].needs_fetchers = 1;
        part_progress(part);
    }
}

int relay_answered(struct part *part, const struct fetch_entry *e)
{
    int has_copy = part->copied_epoch != 0;

    if (e->status == FETCH_OK && partition_leo(part->partition) < e->hw) {
        part->relay.misses = 0;
        return 1;
    }
    if (e->status == FETCH_TOO_OLD && !has_copy) {
        return 1;
    }
    if (e->status != FETCH_NOT_LEADER || ++part->relay.misses > MISSES_MAX) {
        relay_end(part);
    }
    return 0;
}

/* ---- the follower ---------------------------------------------------------------------------- */

int relay_may_serve(const struct part *part, uint32_t leader_epoch)
{
    if (part == NULL || part->closed || part->role != ROLE_FOLLOWER ||
        part->leader_epoch != leader_epoch) {
        return 0;
    }
    if (part->health != HEALTH_SOUND || !part_whole(part) || part->stale) {
        return 0;
    }
    return part_placement(part)->moving && partition_now(part->partition).epoch == leader_epoch;
}

void relay_hold(struct part *part, uint64_t offset)
{
    part->relay.asked_ns = kvs_mono_ns(part->svc->host);
    if (offset != UINT64_MAX) {
        part->relay.held = offset;
        part->relay.renewed = part->renewed;
    }
    hold_update(part, part->relay.asked_ns);
}

uint64_t relay_held(const struct part *part, uint64_t now_ns)
{
    const struct relay *r = &part->relay;

    if (r->asked_ns == 0 || now_ns - r->asked_ns >= HOLD_NS || r->renewed != part->renewed) {
        return UINT64_MAX;
    }
    return relay_may_serve(part, part->leader_epoch) ? r->held : UINT64_MAX;
}
