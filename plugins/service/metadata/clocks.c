/* SPDX-License-Identifier: MIT
 *
 * R24: finds the time of the majority of the servers; see ../clocks.h. Everything runs on loop 0.
 *
 * Storage servers show their clocks with their heartbeats, other members with quorum.clock. The
 * leader holds each as its *zero*, the time that it would have shown when the leader's monotonic
 * clock began. The time of the cluster is the first of these that exists:
 *
 *   1. that of most of the clocks that are heard, if they are at least two
 *   2. the one that this server has learnt earlier, which its monotonic clock has kept
 *   3. of clocks that have disagreed for a while, the earliest one that the state does not refute.
 *      If it is wrong, items live too long; a later one would delete them */
#include <stdlib.h>

#include "metadata.h"

#define TRIP_MS_MAX 500 /* a report that took longer says too little */
#define JITTER_MS   20  /* smaller changes are those of the network */
#define REPORT_MS   1000u
#define FRESH_MS    3000u /* a server that has been silent for longer has no vote */
#define CLOCK_MAX   (META_NODE_MAX + META_MEMBER_MAX + 1)

static int64_t mono_ms(const struct metadata *self)
{
    return (int64_t)(kvs_mono_ns(self->host) / NS_PER_MS);
}

static int is_near(int64_t a_ms, int64_t b_ms, int64_t within_ms)
{
    return a_ms - b_ms <= within_ms && b_ms - a_ms <= within_ms;
}

/* ---- the clocks ------------------------------------------------------------------------------ */

/* Where the clock of a server is held: with its node if it has one. -1: it is unknown. */
static int place_of(const struct meta_state *s, const char *id)
{
    const struct meta_member *m = state_member(s, id);
    uint32_t slot;

    if (state_node(s, id, &slot) != NULL) {
        return (int)slot;
    }
    return m == NULL ? -1 : (int)(META_NODE_MAX + (m - s->members));
}

const char *clocks_server(const struct meta_state *s, uint32_t i)
{
    const char *id = i < s->node_count ? s->nodes[i].id : s->members[i - s->node_count].id;

    if (i < s->node_count) {
        return s->nodes[i].state == NODE_REMOVED ? NULL : id;
    }
    return state_node(s, id, NULL) == NULL ? id : NULL;
}

/* Returns 0 if the clock at this place has not been heard lately. */
static int zero_at(const struct metadata *self, int place, int64_t *ret_zero_ms)
{
    const struct clock_sample *c = place < 0 ? NULL : &self->clocks.samples[place];

    if (c == NULL || c->heard_ns == 0 || !self->leading ||
        kvs_mono_ns(self->host) - c->heard_ns >
            timing_at_least(FRESH_MS, metadata_session_timeout(self)) * NS_PER_MS) {
        return 0;
    }
    *ret_zero_ms = c->zero_ms;
    return 1;
}

int clocks_offset(const struct metadata *self, const char *id, int64_t *ret_ms)
{
    int64_t agreed_ms = kvs_clock_get(self->host), zero_ms;

    if (strcmp(id, self->host->node_id) == 0) {
        zero_ms = kvs_clock_own(self->host);
    } else if (!zero_at(self, place_of(&self->view->state, id), &zero_ms)) {
        return 0;
    }
    *ret_ms = zero_ms - (kvs_clock_is_agreed(agreed_ms) ? agreed_ms : kvs_clock_own(self->host));
    return 1;
}

enum weight evidence_wrong_clock(const struct metadata *self, uint32_t slot, int is_sidelined)
{
    int64_t ms;

    if (!kvs_clock_is_agreed(kvs_clock_get(self->host))) {
        return WEIGHT_NONE;
    }
    if (!clocks_offset(self, self->view->state.nodes[slot].id, &ms)) {
        return is_sidelined ? WEIGHT_CLEAR : WEIGHT_NONE;
    }
    return is_near(ms, 0, is_sidelined ? KVS_CLOCK_TOLERANCE_MS : CLOCK_WRONG_MS) ? WEIGHT_NONE
                                                                                  : WEIGHT_CLEAR;
}

/* ---- the verdict ----------------------------------------------------------------------------- */

static int has_three_servers(const struct metadata *self)
{
    const struct meta_state *s = &self->view->state;
    uint32_t n = 0;

    for (uint32_t i = 0; i < s->node_count + s->member_count && n < 3; i++) {
        n += clocks_server(s, i) != NULL;
    }
    return n >= 3 || metadata_quorum(self).member_count >= 3;
}

static int by_size(const void *a, const void *b)
{
    const int64_t *x = a, *y = b;

    return (*x > *y) - (*x < *y);
}

/* Lists the zeros of the clocks that are heard, in rising order. */
static uint32_t zeros_list(const struct metadata *self, int64_t ret_zeros[CLOCK_MAX])
{
    const struct meta_state *s = &self->view->state;
    uint32_t n = 1;

    ret_zeros[0] = kvs_clock_own(self->host);
    for (uint32_t i = 0; i < s->node_count + s->member_count; i++) {
        int place = (int)(i < s->node_count ? i : META_NODE_MAX + i - s->node_count);
        const char *id = zero_at(self, place, &ret_zeros[n]) ? clocks_server(s, i) : NULL;

        n += id != NULL && strcmp(id, self->host->node_id) != 0;
    }
    qsort(ret_zeros, n, sizeof *ret_zeros, by_size);
    return n;
}

/* A time that has passed: each node had been heard by then. A leader with a wrong clock may have
 * dated some of them, but not those that are down. */
static int64_t passed_ms(const struct meta_state *s)
{
    uint64_t least = INT64_MAX;

    for (uint32_t i = 0; i < s->node_count; i++) {
        const struct meta_node *n = &s->nodes[i];

        if (n->state != NODE_REMOVED) {
            least = timing_at_most(least, timing_at_least(n->registered_at, n->progress_at));
        }
    }
    return least == INT64_MAX ? 0 : (int64_t)least;
}

static int64_t earliest_possible(const struct metadata *self, const int64_t *zeros, uint32_t n)
{
    int64_t least_ms = passed_ms(&self->view->state) - mono_ms(self) - CLOCK_WRONG_MS;
    uint32_t i = 0;

    while (i + 1 < n && zeros[i] < least_ms) {
        i++;
    }
    return zeros[i];
}

static void clocks_judge(struct metadata *self)
{
    int64_t zeros[CLOCK_MAX], before = kvs_clock_get(self->host), median;
    uint64_t now = kvs_mono_ns(self->host), session_ms = metadata_session_timeout(self);
    uint32_t n, agreeing = 0;
    struct clocks *c = &self->clocks;

    if (!has_three_servers(self)) {
        kvs_clock_set(self->host, KVS_CLOCK_OWN);
        return;
    }
    n = zeros_list(self, zeros);
    median = zeros[(n - 1) / 2];
    for (uint32_t i = 0; i < n; i++) {
        agreeing += (uint32_t)is_near(zeros[i], median, KVS_CLOCK_TOLERANCE_MS);
    }
    if (agreeing >= 2 && 2 * agreeing > n) {
        if (!kvs_clock_is_agreed(before) || !is_near(before, median, JITTER_MS)) {
            kvs_clock_set(self->host, median);
        }
    } else if (!kvs_clock_is_agreed(before) && n >= 2) {
        c->disputed_ns = c->disputed_ns == 0 ? now : c->disputed_ns;
        if (now - c->disputed_ns > session_ms / 2 * NS_PER_MS) {
            kvs_clock_set(self->host, earliest_possible(self, zeros, n));
        }
    } else {
        clock_wait(&c->link, self->host, session_ms);
    }
}

/* ---- reports --------------------------------------------------------------------------------- */

void clocks_heard(struct metadata *self, const char *id, const json_t *report)
{
    json_int_t told_ms = json_integer_value(json_object_get(report, "clock_ms"));
    json_int_t term, stamp_ms, held_ms, trip_ms = 0; /* older releases have no echo */
    int place = place_of(&self->view->state, id);

    if (json_unpack(json_object_get(report, "echo"), "[III]", &term, &stamp_ms, &held_ms) == 0) {
        trip_ms = (uint64_t)term != self->leader_term || stamp_ms < 0 || held_ms < 0 ||
                          stamp_ms > INT64_MAX / 2 || held_ms > INT64_MAX / 2
                      ? INT64_MAX
                      : mono_ms(self) - stamp_ms - held_ms;
    }
    if (place >= 0 && told_ms > 0 && told_ms < INT64_MAX / 2 && trip_ms <= TRIP_MS_MAX &&
        trip_ms >= -TRIP_MS_MAX) {
        self->clocks.samples[place] =
            (struct clock_sample){told_ms + trip_ms / 2 - mono_ms(self), kvs_mono_ns(self->host)};
    }
}

json_t *clocks_response(struct metadata *self)
{
    int64_t zero_ms;

    if (!kvs_clock_is_agreed(kvs_clock_get(self->host))) {
        clocks_judge(self); /* the server waits for it */
    }
    zero_ms = kvs_clock_get(self->host);
    return json_pack(
        "{s:[I, I], s:o*, s:o*}", "stamp", (json_int_t)self->leader_term, (json_int_t)mono_ms(self),
        "now", kvs_clock_is_agreed(zero_ms) ? json_integer(zero_ms + mono_ms(self)) : NULL,
        "pending", !kvs_clock_is_agreed(zero_ms) && has_three_servers(self) ? json_true() : NULL);
}

static void clock_on_leader(struct metadata *self, struct kvs_request *req)
{
    json_t *body = metadata_body(self, req);
    const char *id = json_string_value(json_object_get(body, "id"));

    if (body != NULL) {
        clocks_heard(self, id == NULL ? "" : id, json_object_get(body, "clock"));
        metadata_reply(self, req, 200, clocks_response(self));
    }
    json_decref(body);
}

METADATA_HANDLER(quorum_clock, NEED_LEADER, clock_on_leader);

static void on_reported(struct kvs_call *call, int rc)
{
    struct metadata *self = KVS_CONTAINER_OF(call, struct metadata, clocks.call);
    struct clocks *c = &self->clocks;
    json_int_t term = c->link.term;

    free(c->body);
    c->body = NULL;
    if (rc == 0 && call->status == 200 && !self->leading) {
        json_t *response = json_loadb(call->reply.ptr, call->reply.len, 0, NULL);

        clock_take(&c->link, self->host, response, c->sent_ns, metadata_session_timeout(self));
        c->sent_ns = c->link.term == term ? c->sent_ns : 0; /* a new leader needs the echo */
        json_decref(response);
    }
}

/* The call goes to this server, which forwards it to the leader. */
static void report(struct metadata *self, uint64_t now)
{
    struct clocks *c = &self->clocks;
    json_t *body = json_pack("{s:s, s:o}", "id", self->host->node_id, "clock",
                             clock_report(&c->link, self->host));

    c->sent_ns = now;
    c->body = json_dumps(body, JSON_COMPACT);
    json_decref(body);
    c->call = (struct kvs_call){.method = "quorum.clock",
                                .body = kvs_slice_str(c->body),
                                .content_type = "application/json",
                                .timeout_ms = REPORT_MS,
                                .cb = on_reported};
    if (c->body != NULL && self->host->call(self->host->ctx, &c->call, NULL) != 0) {
        on_reported(&c->call, KVS_EUNREACHABLE);
    }
}

void clocks_tick(struct metadata *self, uint64_t now)
{
    struct clocks *c = &self->clocks;

    if (self->leading) {
        clocks_judge(self);
    } else if (self->view->state.level < KVS_LEVEL_CLOCKS) {
        clock_wait(&c->link, self->host, metadata_session_timeout(self));
    } else if (c->body == NULL && (c->sent_ns == 0 || !kvs_clock_is_judged(self->host) ||
                                   now - c->sent_ns >= REPORT_MS * (uint64_t)NS_PER_MS)) {
        report(self, now);
    }
}

void clocks_forget(struct metadata *self)
{
    memset(self->clocks.samples, 0, sizeof self->clocks.samples);
    self->clocks.disputed_ns = 0;
}
