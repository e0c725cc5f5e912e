/* SPDX-License-Identifier: MIT
 *
 * When a server is sidelined, and when it returns; see sideline.h. */
#include <inttypes.h>

#include "metadata.h"

#define RELAPSES_MAX 5u /* each doubles the time to return */

static uint64_t at_once(struct timing t)
{
    (void)t;
    return 0;
}

static uint64_t a_session(struct timing t)
{
    return t.session_ms;
}

static const struct verdict {
    uint32_t bit;
    const char *member, *name; /* in the command, and in the map */
    evidence_fn *weigh;
    /* For how long there must be no evidence to leave, or some, or clear evidence to enter. */
    uint64_t (*ms[WEIGHT_CLEAR + 1])(struct timing t);
    const char *text;
} VERDICTS[VERDICT_COUNT] = {
    /* clang-format off */
    {DRAIN_SLOW, "slow", "slow_disk", evidence_slow_disk,
     {timing_calm_ms, timing_calm_ms, a_session}, "is sidelined: its disk is slow"},
    {DRAIN_FULL, "full", "disk_full", evidence_full_disk,
     {a_session, timing_horizon_ms, timing_horizon_ms}, "is sidelined: its disk is full"},
    {DRAIN_CUT, "cut", "cut_off", evidence_cut_off,
     {timing_calm_ms, timing_link_ms, timing_horizon_ms},
     "is sidelined: other servers cannot reach it"},
    {DRAIN_LATE, "late", "slow_replica", evidence_slow_replica,
     {timing_calm_ms, timing_link_ms, a_session}, "is sidelined: writes wait long for it"},
    {DRAIN_FLAPS, "flaps", "flapping", evidence_flapping,
     {timing_calm_ms, at_once, at_once}, "is sidelined: it keeps losing its session"},
    {DRAIN_CLOCK, "clock", "clock", evidence_wrong_clock,
     {a_session, at_once, at_once}, "is sidelined: its clock is wrong"},
    /* clang-format on */
};

json_t *sideline_view(const struct meta_node *n)
{
    json_t *view = (n->drain & DRAIN_SIDELINED) == 0 ? NULL : json_object();

    for (const struct verdict *v = VERDICTS; view != NULL && v < VERDICTS + VERDICT_COUNT; v++) {
        (void)json_object_set_new(view, v->name, json_boolean(n->drain & v->bit));
    }
    return view;
}

const char *sideline_text(const struct meta_node *n)
{
    for (const struct verdict *v = VERDICTS; v < VERDICTS + VERDICT_COUNT; v++) {
        if ((n->drain & v->bit) != 0) {
            return v->text;
        }
    }
    return NULL;
}

/* Whether `holds` has been true for this long. *since_ns is 0 while it is not. */
static int has_held(uint64_t *since_ns, int holds, uint64_t ms, uint64_t now)
{
    *since_ns = !holds ? 0 : *since_ns != 0 ? *since_ns : now;
    return holds && now - *since_ns >= ms * NS_PER_MS;
}

static int is_within(uint64_t then_ns, uint64_t ms, uint64_t now)
{
    return then_ns != 0 && now - then_ns < ms * NS_PER_MS;
}

static uint32_t doublings(const struct failures *f)
{
    return f->count > 0 ? f->count - 1 : 0;
}

/* R15: notes a new session of a server. If it has ended the former one in order, it starts afresh.
 * The time for a relapse grows with the wait, or a server that fails when it leads would never
 * relapse. */
static void failures_update(struct metadata *self, uint32_t slot, uint64_t now)
{
    struct conduct *c = &self->nodes[slot].conduct;
    struct failures *f = &c->failures;

    if (!c->is_lost) {
        *f = (struct failures){0};
        return;
    }
    if (!is_within(f->ended_ns, timing_relapse_ms(metadata_timing(self)) << doublings(f), now)) {
        f->count = 0;
    }
    f->count += doublings(f) < RELAPSES_MAX;
    f->ended_ns = now;
    KVS_LOG(self->host, KVS_LOG_INFO, "node_returned", "node=%s failures=%u settling_ms=%" PRIu64,
            self->view->state.nodes[slot].id, f->count, leaders_settling_ms(self, slot));
}

/* Counts lost sessions and relapses. A restart clears both, and free space is no matter of luck. */
static void conduct_update(struct node_watch *w, const struct meta_node *n, struct timing t,
                           uint64_t now)
{
    struct conduct *c = &w->conduct;
    uint32_t is_sidelined = (n->drain & DRAIN_SIDELINED & ~DRAIN_FULL) != 0;
    uint64_t relapse_ms = timing_relapse_ms(t) << c->relapses;

    if (c->node_epoch == 0 || c->incarnation != n->incarnation) {
        *c = (struct conduct){.incarnation = n->incarnation, .failures = c->failures};
    } else if (c->node_epoch != n->node_epoch && c->is_lost) {
        c->returns = is_within(c->returned_ns, relapse_ms, now) ? c->returns + 1 : 1;
        c->returned_ns = now;
    }
    if (is_sidelined && !c->was_sidelined) {
        c->relapses = is_within(c->released_ns, relapse_ms, now)
                          ? c->relapses + (c->relapses < RELAPSES_MAX)
                          : 0;
    } else if (!is_sidelined && c->was_sidelined) {
        c->released_ns = now;
    }
    c->flapped_ns = (n->drain & DRAIN_FLAPS) != 0 ? now : c->flapped_ns;
    c->node_epoch = n->node_epoch;
    c->is_lost = w->doomed_epoch == n->node_epoch;
    c->was_sidelined = is_sidelined;
}

/* Returns the bits that a server should have. */
static uint32_t verdicts_find(struct metadata *self, uint32_t slot, int pardons, uint64_t now)
{
    uint32_t bits = self->view->state.nodes[slot].drain & DRAIN_SIDELINED;
    struct conduct *c = &self->nodes[slot].conduct;
    struct timing t = metadata_timing(self);
    int is_heard = evidence_is_heard(self, slot);

    for (uint32_t i = 0; i < VERDICT_COUNT; i++) {
        const struct verdict *v = &VERDICTS[i];
        int was = (bits & v->bit) != 0;
        enum weight weight = v->weigh(self, slot, was);
        uint64_t ms = !was      ? v->ms[weight](t)
                      : pardons ? 0
                                : v->ms[weight](t) << (v->bit == DRAIN_FULL ? 0 : c->relapses);
        /* The heartbeats of a slow replica are late, too. */
        int counts = is_heard || (v->bit == DRAIN_LATE && !was &&
                                  state_is_live(&self->view->state.nodes[slot]));

        if (has_held(&c->differs_ns[i], counts && (weight != WEIGHT_NONE) != was, ms, now)) {
            bits ^= v->bit;
        }
    }
    return bits;
}

static const char *flag(uint32_t bit)
{
    return bit != 0 ? "true" : "false";
}

static void verdicts_propose(struct metadata *self, uint32_t slot, uint32_t bits)
{
    const struct meta_node *n = &self->view->state.nodes[slot];
    json_t *command = json_pack("{s:s, s:s, s:I}", "op", "node.sideline", "id", n->id, "node_epoch",
                                (json_int_t)n->node_epoch);

    for (uint32_t i = 0; i < VERDICT_COUNT; i++) {
        (void)json_object_set_new(command, VERDICTS[i].member,
                                  json_integer((bits & VERDICTS[i].bit) != 0));
        if (((bits ^ n->drain) & VERDICTS[i].bit) != 0) {
            self->nodes[slot].conduct.differs_ns[i] = 0;
        }
    }
    KVS_LOG(self->host, bits != 0 ? KVS_LOG_WARN : KVS_LOG_INFO, "node_sidelined",
            "node=%s slow_disk=%s cut_off=%s disk_full=%s sync_us=%" PRIu64
            " slow_replica=%s flapping=%s clock=%s",
            n->id, flag(bits & DRAIN_SLOW), flag(bits & DRAIN_CUT), flag(bits & DRAIN_FULL),
            traffic_sync_us(self, slot), flag(bits & DRAIN_LATE), flag(bits & DRAIN_FLAPS),
            flag(bits & DRAIN_CLOCK));
    metadata_propose_own(self, command, &self->sidelining);
}

/* Notes the links of a server that stay broken, and forgets those that stay well, after the times
 * of the verdict "cut". */
static void links_judge(struct metadata *self, uint32_t slot, int pardons, uint64_t now)
{
    const struct meta_node *n = &self->view->state.nodes[slot];
    const struct slots *told = &traffic_links(self, slot)->cut_from;
    struct conduct *c = &self->nodes[slot].conduct;
    struct timing t = metadata_timing(self);
    struct slots missed = {0};
    uint32_t known = 0;
    int has_healed, has_broken;

    for (uint8_t i = 0; i < told->count; i++) {
        if (evidence_misses(self, slot, told->at[i]) && !slots_have(&missed, told->at[i])) {
            missed.at[missed.count++] = told->at[i];
            known += (uint32_t)slots_have(&n->misses, told->at[i]);
        }
    }
    has_healed = has_held(&c->links_ns[0], evidence_is_heard(self, slot) && known < n->misses.count,
                          pardons ? 0 : timing_calm_ms(t) << c->relapses, now);
    has_broken = has_held(&c->links_ns[1], known < missed.count, timing_link_ms(t), now);
    if ((has_healed || has_broken) && (!self->sidelining || pardons)) {
        c->links_ns[0] = c->links_ns[1] = 0;
        KVS_LOG(self->host, has_broken ? KVS_LOG_WARN : KVS_LOG_INFO, "node_links",
                "node=%s broken=%u", n->id, missed.count);
        metadata_propose_own(self,
                             json_pack("{s:s, s:s, s:I, s:o}", "op", "node.links", "id", n->id,
                                       "node_epoch", (json_int_t)n->node_epoch, "misses",
                                       slots_json(missed.at, missed.count)),
                             &self->sidelining);
    }
}

static void judge(struct metadata *self, uint32_t slot, int pardons, uint64_t now)
{
    const struct meta_node *n = &self->view->state.nodes[slot];
    struct conduct *c = &self->nodes[slot].conduct;
    struct timing t = metadata_timing(self);
    int is_bad = evidence_is_heard(self, slot) &&
                 traffic_sync_us(self, slot) / 1000 >= timing_bad_sync_ms(t);
    uint32_t bits;

    if (c->node_epoch != n->node_epoch) {
        failures_update(self, slot, now);
    }
    conduct_update(&self->nodes[slot], n, t, now);
    c->has_bad_disk = (uint32_t)has_held(&c->bad_disk_ns, is_bad, t.session_ms, now);
    bits = verdicts_find(self, slot, pardons, now);
    if (bits != (n->drain & DRAIN_SIDELINED) && (!self->sidelining || pardons)) {
        verdicts_propose(self, slot, bits);
    }
    links_judge(self, slot, pardons, now);
    /* Over a slow link, leases would end before they arrive. */
    if ((n->drain & bits & DRAIN_LATE) != 0 && strcmp(n->id, self->host->node_id) == 0) {
        quorum_give_way(self, now);
    }
}

void sideline_tick(struct metadata *self, uint64_t now)
{
    evidence_survey(self);
    for (uint32_t i = 0; i < self->view->state.node_count; i++) {
        judge(self, i, 0, now);
    }
}

void sideline_pardon(struct metadata *self)
{
    for (uint32_t i = 0; i < self->view->state.node_count; i++) {
        judge(self, i, 1, kvs_mono_ns(self->host));
    }
}
