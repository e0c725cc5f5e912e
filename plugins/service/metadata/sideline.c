/* SPDX-License-Identifier: MIT
 *
 * R18: the leader sidelines storage servers that send heartbeats, but hold their partitions up.
 *
 *   cause       evidence in heartbeats                           for as long as
 *   slow disk   its syncs are slow, and take five times as long  a session
 *               as those of most other servers
 *   full disk   its disk refuses writes that the other replicas  a horizon
 *               of some partition could take without it
 *   cut off     two followers of one of its partitions get no    a horizon
 *               answer from it
 *   one link    a follower gets no answer from it, but from all  two sessions
 *               others; a third server reaches it
 *
 * A sidelined server is drained: it leads only what no other server can lead. It keeps its session,
 * so wrong evidence costs a change of leaders and nothing else. It returns when it has been well
 * for a while, by a stricter measure, so that a server on the edge does not come and go.
 *
 * Everything runs on loop 0; timing.h has the times. */
#include <inttypes.h>
#include <stdlib.h>

#include "metadata.h"

#define TIMES_SLOWER      5u
#define TIMES_SLOWER_STAY 3u /* for a server that is sidelined already */

int sideline_is_heard(const struct metadata *self, uint32_t slot)
{
    uint64_t heard_ns = self->nodes[slot].heard_ns;

    return self->leading && heard_ns != 0 && state_is_live(&self->view->state.nodes[slot]) &&
           kvs_mono_ns(self->host) - heard_ns <=
               timing_horizon_ms(metadata_timing(self)) * NS_PER_MS;
}

/* ---- slow disks ------------------------------------------------------------------------------ */

static int by_size(const void *a, const void *b)
{
    const uint64_t *x = a, *y = b;

    return (*x > *y) - (*x < *y);
}

/* The median of the other servers, or the faster of two; 0: unknown. */
static uint64_t others_sync_ms(const struct metadata *self, uint32_t slot)
{
    uint64_t us[META_NODE_MAX];
    uint32_t n = 0;

    for (uint32_t i = 0; i < self->view->state.node_count; i++) {
        if (i != slot && sideline_is_heard(self, i) && traffic_sync_us(self, i) > 0) {
            us[n++] = traffic_sync_us(self, i);
        }
    }
    qsort(us, n, sizeof *us, by_size);
    return n == 0 ? 0 : us[(n - 1) / 2] / 1000 + 1;
}

static int is_slow(const struct metadata *self, uint32_t slot, int is_sidelined)
{
    uint64_t ms = traffic_sync_us(self, slot) / 1000, others_ms;
    uint64_t limit_ms = timing_slow_sync_ms(metadata_timing(self));

    if (ms < (is_sidelined ? limit_ms / 2 : limit_ms)) {
        return 0;
    }
    others_ms = others_sync_ms(self, slot);
    return is_sidelined ? ms >= TIMES_SLOWER_STAY * others_ms
                        : others_ms > 0 && ms >= TIMES_SLOWER * others_ms;
}

/* ---- full disks ------------------------------------------------------------------------------ */

static uint32_t count_roomy(const struct metadata *self, const struct meta_partition *p)
{
    uint32_t n = 0;

    for (uint8_t i = 0; i < p->replica_count; i++) {
        n += traffic_full(self, p->replicas[i]) == 0 && sideline_is_heard(self, p->replicas[i]);
    }
    return n;
}

/* If too few others have space, it stays: they need it to commit deletes. */
static int is_full_and_dispensable(const struct metadata *self, uint32_t slot)
{
    const struct meta_state *s = &self->view->state;

    for (uint32_t k = 0; traffic_full(self, slot) > 0 && k < s->table_count; k++) {
        for (uint32_t i = 0; i < s->tables[k]->spec.partitions; i++) {
            const struct meta_partition *p = &s->tables[k]->partitions[i];

            if (state_slot_in(p->replicas, p->replica_count, slot) &&
                count_roomy(self, p) >= s->tables[k]->spec.min_isr) {
                return 1;
            }
        }
    }
    return 0;
}

/* ---- links ----------------------------------------------------------------------------------- */

int sideline_misses(const struct metadata *self, uint32_t slot, uint32_t other)
{
    return traffic_is_cut_from(self, slot, other) && sideline_is_heard(self, slot) &&
           sideline_is_heard(self, other);
}

static uint32_t count_missing(const struct metadata *self, const struct meta_partition *p)
{
    uint32_t n = 0;

    for (uint8_t i = 0; i < p->replica_count; i++) {
        n += (uint32_t)sideline_misses(self, p->replicas[i], (uint32_t)p->leader);
    }
    return n;
}

/* Whether only the link from one follower to this server is broken, so that requests which the
 * follower forwards fail. A third server does better as their leader. */
static int has_broken_link(const struct metadata *self, uint32_t slot)
{
    int is_missed = 0, has_third = 0;

    for (uint32_t i = 0; i < self->view->state.node_count; i++) {
        if (sideline_misses(self, i, slot)) {
            is_missed |= traffic_cut_count(self, i) == 1;
        } else {
            has_third |= i != slot && sideline_is_heard(self, i);
        }
    }
    return is_missed && has_third;
}

/* One follower alone proves nothing: it may be the one that is cut off. */
static int is_cut_off(const struct metadata *self, uint32_t slot, int is_sidelined)
{
    const struct meta_state *s = &self->view->state;
    uint32_t missing = 0;

    for (uint32_t i = 0; i < s->node_count; i++) {
        missing += (uint32_t)sideline_misses(self, i, slot);
    }
    if (missing < 2 || is_sidelined) {
        return missing >= 2;
    }
    for (uint32_t k = 0; k < s->table_count; k++) {
        for (uint32_t i = 0; i < s->tables[k]->spec.partitions; i++) {
            const struct meta_partition *p = &s->tables[k]->partitions[i];

            if (p->leader == (int32_t)slot && count_missing(self, p) >= 2) {
                return 1;
            }
        }
    }
    return 0;
}

/* ---- verdicts -------------------------------------------------------------------------------- */

/* Whether `holds` has been true for this long. *since_ns is 0 while it is not. */
static int has_held(uint64_t *since_ns, int holds, uint64_t ms, uint64_t now)
{
    *since_ns = !holds ? 0 : *since_ns != 0 ? *since_ns : now;
    return holds && now - *since_ns >= ms * NS_PER_MS;
}

/* calm_ms: for how long a sidelined server must have been well. */
static void judge(struct metadata *self, uint32_t slot, int any_cut, uint64_t calm_ms, uint64_t now)
{
    const struct meta_node *n = &self->view->state.nodes[slot];
    struct timing t = metadata_timing(self);
    struct node_watch *w = &self->nodes[slot];
    int is_heard = sideline_is_heard(self, slot);
    int was_slow = (n->drain & DRAIN_SLOW) != 0, was_cut = (n->drain & DRAIN_CUT) != 0;
    int slow = was_slow ^ has_held(&w->slow_differs_ns,
                                   is_heard && is_slow(self, slot, was_slow) != was_slow,
                                   was_slow ? calm_ms : t.session_ms, now);
    int is_off = any_cut && is_cut_off(self, slot, was_cut);
    int is_missed = is_off || (any_cut && has_broken_link(self, slot));
    uint64_t cut_ms = is_off ? timing_horizon_ms(t) : timing_link_ms(t);
    int cut = was_cut ^ has_held(&w->cut_differs_ns, is_heard && is_missed != was_cut,
                                 was_cut ? calm_ms : cut_ms, now);
    int was_full = (n->drain & DRAIN_FULL) != 0;
    /* Free space is not a matter of degree, so a session is calm enough. */
    int full =
        was_full ^
        has_held(&w->full_differs_ns, is_heard && is_full_and_dispensable(self, slot) != was_full,
                 was_full ? timing_at_most(calm_ms, t.session_ms) : timing_horizon_ms(t), now);

    w->has_bad_disk = (uint32_t)has_held(
        &w->bad_disk_ns, is_heard && traffic_sync_us(self, slot) / 1000 >= timing_bad_sync_ms(t),
        t.session_ms, now);
    if ((slow == was_slow && cut == was_cut && full == was_full) ||
        (self->sidelining && calm_ms > 0) ||
        self->view->state.level < state_op_level("node.sideline")) {
        return;
    }
    w->slow_differs_ns = slow != was_slow ? 0 : w->slow_differs_ns;
    w->cut_differs_ns = cut != was_cut ? 0 : w->cut_differs_ns;
    w->full_differs_ns = full != was_full ? 0 : w->full_differs_ns;
    KVS_LOG(self->host, slow || cut || full ? KVS_LOG_WARN : KVS_LOG_INFO, "node_sidelined",
            "node=%s slow_disk=%s cut_off=%s disk_full=%s sync_us=%" PRIu64, n->id,
            slow ? "true" : "false", cut ? "true" : "false", full ? "true" : "false",
            traffic_sync_us(self, slot));
    metadata_propose_own(self,
                         json_pack("{s:s, s:s, s:I, s:i, s:i, s:i}", "op", "node.sideline", "id",
                                   n->id, "node_epoch", (json_int_t)n->node_epoch, "slow", slow,
                                   "cut", cut, "full", full),
                         &self->sidelining);
}

static void judge_all(struct metadata *self, uint64_t calm_ms, uint64_t now)
{
    uint32_t count = self->view->state.node_count;
    int any_cut = 0;

    for (uint32_t i = 0; i < count; i++) {
        any_cut |= traffic_cut_count(self, i) > 0;
    }
    for (uint32_t i = 0; i < count; i++) {
        judge(self, i, any_cut, calm_ms, now);
    }
}

void sideline_tick(struct metadata *self, uint64_t now)
{
    judge_all(self, timing_calm_ms(metadata_timing(self)), now);
}

void sideline_pardon(struct metadata *self)
{
    judge_all(self, 0, kvs_mono_ns(self->host));
}
