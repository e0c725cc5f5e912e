/* SPDX-License-Identifier: MIT
 *
 * What heartbeats show against a storage server; see sideline.h.
 *
 *   slow replica  a leader waits ten times as long for it as for another follower, or its round
 *                 trips take ten times as long as a round trip and a sync elsewhere; in either case
 *                 also ten times as long as the distance of its zone explains
 *   slow disk     its syncs are slow, and take five times as long as those of most others; less
 *                 clearly if theirs stall, too: then a single sync decides which disk is slowest
 *   full disk     it refuses writes that the other replicas of some partition could take
 *   cut off       two followers of one of its partitions get no answer from it; less clearly, one
 *                 follower misses only this server, and a third server reaches it
 *   flapping      its process has lost its session and returned three times in a row */
#include <stdlib.h>

#include "metadata.h"

#define TIMES_SLOWER      5u
#define TIMES_SLOWER_STAY 3u /* for a server that is sidelined already */
#define FLAPS             3u

int evidence_is_heard(const struct metadata *self, uint32_t slot)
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
static uint64_t others_us(const struct metadata *self, uint32_t slot,
                          uint64_t (*figure)(const struct metadata *self, uint32_t slot))
{
    uint64_t us[META_NODE_MAX];
    uint32_t n = 0;

    for (uint32_t i = 0; i < self->view->state.node_count; i++) {
        if (i != slot && state_is_live(&self->view->state.nodes[i]) && figure(self, i) > 0) {
            us[n++] = figure(self, i);
        }
    }
    qsort(us, n, sizeof *us, by_size);
    return n == 0 ? 0 : us[(n - 1) / 2];
}

static int is_slow(const struct metadata *self, uint32_t slot, int is_sidelined)
{
    uint64_t ms = traffic_sync_us(self, slot) / 1000, others_ms;
    uint64_t limit_ms = timing_slow_sync_ms(metadata_timing(self));

    if (ms < (is_sidelined ? limit_ms / 2 : limit_ms)) {
        return 0;
    }
    others_ms = (others_us(self, slot, traffic_sync_us) + 999) / 1000;
    return is_sidelined ? ms >= TIMES_SLOWER_STAY * others_ms
                        : others_ms > 0 && ms >= TIMES_SLOWER * others_ms;
}

enum weight evidence_slow_disk(const struct metadata *self, uint32_t slot, int is_sidelined)
{
    if (!is_slow(self, slot, is_sidelined)) {
        return WEIGHT_NONE;
    }
    return evidence_others_stall(self, slot) ? WEIGHT_SOME : WEIGHT_CLEAR;
}

int evidence_others_stall(const struct metadata *self, uint32_t slot)
{
    uint64_t limit_us = timing_bad_sync_ms(metadata_timing(self)) * 1000;
    uint32_t others = 0, stalled = 0;

    for (uint32_t i = 0;
         traffic_sync_us(self, slot) >= limit_us && i < self->view->state.node_count; i++) {
        if (i != slot && evidence_is_heard(self, i)) {
            others++;
            stalled += traffic_sync_us(self, i) >= limit_us;
        }
    }
    return stalled > 0 && 2 * stalled >= others;
}

/* ---- full disks ------------------------------------------------------------------------------ */

static uint32_t count_roomy(const struct metadata *self, const struct meta_partition *p)
{
    uint32_t n = 0;

    for (uint8_t i = 0; i < p->replica_count; i++) {
        n += traffic_full(self, p->replicas[i]) == 0 && evidence_is_heard(self, p->replicas[i]);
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

enum weight evidence_full_disk(const struct metadata *self, uint32_t slot, int is_sidelined)
{
    (void)is_sidelined;
    return is_full_and_dispensable(self, slot) ? WEIGHT_CLEAR : WEIGHT_NONE;
}

/* ---- links ----------------------------------------------------------------------------------- */

int evidence_misses(const struct metadata *self, uint32_t slot, uint32_t other)
{
    return slots_have(&traffic_links(self, slot)->cut_from, other) &&
           evidence_is_heard(self, slot) && evidence_is_heard(self, other);
}

static uint32_t count_missing(const struct metadata *self, const struct meta_partition *p)
{
    uint32_t n = 0;

    for (uint8_t i = 0; i < p->replica_count; i++) {
        n += (uint32_t)evidence_misses(self, p->replicas[i], (uint32_t)p->leader);
    }
    return n;
}

/* Whether only the link from one follower to this server is broken, so that requests which the
 * follower forwards fail. A third server does better as their leader. */
static int has_broken_link(const struct metadata *self, uint32_t slot)
{
    int is_missed = 0, has_third = 0;

    for (uint32_t i = 0; i < self->view->state.node_count; i++) {
        if (evidence_misses(self, i, slot)) {
            is_missed |= traffic_links(self, i)->cut_from.count == 1;
        } else {
            has_third = has_third || (i != slot && evidence_is_heard(self, i));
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
        missing += (uint32_t)evidence_misses(self, i, slot);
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

enum weight evidence_cut_off(const struct metadata *self, uint32_t slot, int is_sidelined)
{
    if (!self->has_complaints) {
        return WEIGHT_NONE;
    }
    if (is_cut_off(self, slot, is_sidelined)) {
        return WEIGHT_CLEAR;
    }
    return has_broken_link(self, slot) ? WEIGHT_SOME : WEIGHT_NONE;
}

/* ---- slow replicas --------------------------------------------------------------------------- */

/* The two ends of a slow link accuse each other. Once one is sidelined, its word does not count. */
static int is_accused(const struct metadata *self, uint32_t slot)
{
    const struct meta_state *s = &self->view->state;

    for (uint32_t i = 0; self->has_complaints && i < s->node_count; i++) {
        if (slots_have(&traffic_links(self, i)->slow, slot) && state_is_live(&s->nodes[i]) &&
            (s->nodes[i].drain & DRAIN_SIDELINED) == 0) {
            return 1;
        }
    }
    return 0;
}

static uint64_t trip_us(const struct metadata *self, uint32_t slot)
{
    uint64_t us = traffic_links(self, slot)->ping_us;

    return us == 0 ? 0 : us + traffic_sync_us(self, slot);
}

static int is_remote(const struct metadata *self, uint32_t slot, int is_sidelined)
{
    uint64_t us = traffic_links(self, slot)->ping_us;
    uint64_t usual_us = timing_is_slow(metadata_timing(self), us, 0, is_sidelined)
                            ? others_us(self, slot, trip_us)
                            : 0;

    if (usual_us == 0) {
        return 0;
    }
    usual_us = timing_at_least(usual_us, distance_us(self, self->view->state.nodes[slot].rack));
    return timing_is_slow(metadata_timing(self), us, usual_us, is_sidelined);
}

/* A server that copies replicas has more to do than the others, for a while. */
static int is_catching_up(const struct meta_state *s, uint32_t slot)
{
    for (uint32_t k = 0; k < s->table_count; k++) {
        for (uint32_t i = 0; i < s->tables[k]->spec.partitions; i++) {
            const struct meta_partition *p = &s->tables[k]->partitions[i];

            if (p->leader >= 0 && state_slot_in(p->replicas, p->replica_count, slot) &&
                !state_is_in(p, slot, IN_ISR)) {
                return 1;
            }
        }
    }
    return 0;
}

enum weight evidence_slow_replica(const struct metadata *self, uint32_t slot, int is_sidelined)
{
    const struct meta_state *s = &self->view->state;

    if (is_remote(self, slot, is_sidelined)) {
        return WEIGHT_CLEAR;
    }
    if ((s->nodes[slot].drain & (DRAIN_SLOW | DRAIN_FULL)) != 0 || !is_accused(self, slot)) {
        return WEIGHT_NONE;
    }
    return is_sidelined || !is_catching_up(s, slot) ? WEIGHT_SOME : WEIGHT_NONE;
}

void evidence_survey(struct metadata *self)
{
    const struct meta_state *s = &self->view->state;
    uint64_t limit_us = timing_slow_wait_us(metadata_timing(self));

    self->needs_pings = self->has_complaints = 0;
    for (uint32_t i = 0; i < s->node_count; i++) {
        const struct links *links = traffic_links(self, i);

        if (state_is_live(&s->nodes[i])) {
            self->needs_pings |=
                (s->nodes[i].drain & DRAIN_LATE) != 0 || links->wait_us >= limit_us;
            self->has_complaints |= links->cut_from.count + links->slow.count > 0;
        }
    }
}

/* ---- flapping -------------------------------------------------------------------------------- */

/* If most servers lose their sessions, the cause is elsewhere. That is measured from this server's
 * return. Measured from now, the last one to return would become an exception a minute later. */
static int is_exception(const struct metadata *self, uint32_t slot)
{
    const struct meta_state *s = &self->view->state;
    uint64_t returned_ns = self->nodes[slot].conduct.returned_ns;
    uint64_t span_ns = timing_relapse_ms(metadata_timing(self)) * NS_PER_MS;
    uint64_t since_ns = returned_ns - timing_at_most(span_ns, returned_ns);
    uint32_t all = 0, steady = 0;

    for (uint32_t i = 0; i < s->node_count; i++) {
        all += s->nodes[i].state != NODE_REMOVED;
        steady +=
            s->nodes[i].state == NODE_ACTIVE && self->nodes[i].conduct.returned_ns <= since_ns;
    }
    return kvs_mono_ns(self->host) - returned_ns < span_ns && 2 * steady >= all;
}

enum weight evidence_flapping(const struct metadata *self, uint32_t slot, int is_sidelined)
{
    const struct conduct *c = &self->nodes[slot].conduct;

    return !is_sidelined && c->returns >= FLAPS &&
                   c->returned_ns > timing_at_least(c->released_ns, c->flapped_ns) &&
                   is_exception(self, slot)
               ? WEIGHT_CLEAR
               : WEIGHT_NONE;
}
