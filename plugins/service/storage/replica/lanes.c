/* SPDX-License-Identifier: MIT
 *
 * R27: further requests of a follower whose leader is far away; see replica.h, and pipe.c for the
 * leader.
 *
 * A fetcher (follow.c) has one request at a time. A write that just misses a response would wait a
 * round trip for the next request. So while there are writes, each *lane* keeps another request
 * waiting at the leader. Lanes only carry records and acknowledge them. Everything else, such as a
 * log that diverges, loans and freshness, is left to the fetcher.
 *
 * Lanes pause after any trouble, and also while responses are large: more of those at once would
 * only queue up on the link. */
#include <stdio.h>

#include "replica/channel.h"
#include "replica/wire.h"

#define OPEN_NS  UINT64_C(5000000000) /* after the last records */
#define PAUSE_NS 1000000000u

static const struct kvs_mem_tag lanes_memory = {"storage.lanes"};

/* The lanes from one loop to one leader. */
struct pipeline {
    struct pipeline *next;
    char id[NODE_ID_SIZE];
    uint64_t news_ns, paused_until_ns;
    uint32_t has_gap; /* a response has overtaken another one, or one was lost */
    struct lane {
        struct fetch_call call; /* must be first */
        struct pipeline *of;
        uint32_t is_busy, upkeeps; /* since its last response */
    } lanes[LANE_COUNT];
};

static struct pipeline *pipeline_of(const struct loop *l, const char *id)
{
    struct pipeline *p = l->pipelines;

    while (p != NULL && strcmp(p->id, id) != 0) {
        p = p->next;
    }
    return p;
}

static int is_open(const struct loop *l, const struct pipeline *p)
{
    uint64_t now_ns = kvs_mono_ns(l->svc->host);

    return now_ns - p->news_ns < OPEN_NS && now_ns >= p->paused_until_ns && !l->ending &&
           !journal_is_full(l->svc);
}

/* ---- responses ------------------------------------------------------------------------------- */

struct kvs_slice lanes_fit(struct part *part, struct kvs_slice batches)
{
    struct pipeline *p = pipeline_of(&part->svc->loops[part->loop], part->leader);
    uint64_t leo = partition_leo(part->partition);

    if (p == NULL) {
        return batches;
    }
    /* A malformed batch stays, and is refused when it is applied. */
    while (batches.len >= KVS_BATCH_HEADER_SIZE && fetch_batch_end(batches.ptr) <= leo) {
        uint32_t size = kvs_batch_size(batches.ptr);

        if (size < KVS_BATCH_HEADER_SIZE || size > batches.len) {
            return batches;
        }
        batches = kvs_slice(batches.ptr + size, batches.len - size);
    }
    if (batches.len >= KVS_BATCH_HEADER_SIZE && fetch_batch_begin(batches.ptr) > leo) {
        p->has_gap = 1;
        batches.len = 0;
    }
    return batches;
}

/* An epoch has only one leader, and it gives records only to a log that is a beginning of its
 * own. */
static int entry_take(struct loop *l, const struct fetch_entry *e, struct kvs_slice batches)
{
    struct part *part = part_find(l, (uint32_t)(e->stream >> 32), (uint32_t)e->stream);
    struct pipeline *p = part == NULL ? NULL : pipeline_of(l, part->leader);

    if (p == NULL || e->status != FETCH_OK || !part_follows(part) ||
        e->leader_epoch != part->leader_epoch || part->stale) {
        return 1;
    }
    part->leader_hw = timing_at_least(part->leader_hw, e->hw);
    if (batches.len > 0) {
        p->news_ns = part->news_ns = kvs_mono_ns(l->svc->host);
    }
    return filling_replicate(part, lanes_fit(part, batches), NULL) == 0;
}

int lanes_take(struct loop *l, struct kvs_slice reply)
{
    struct kvs_reader in = kvs_read_begin(reply);
    int is_well = (uint8_t)kvs_read_u32(&in) == FETCH_VERSION;

    for (uint32_t n = kvs_read_u32(&in); is_well && n > 0; n--) {
        struct fetch_entry e;
        struct kvs_slice batches;

        fetch_entry_get(&in, &e);
        batches = kvs_read_bytes(&in, e.size);
        if (in.failed) {
            return 0;
        }
        if (loop_of(l->svc, (uint32_t)(e.stream >> 32), (uint32_t)e.stream) == l->index) {
            is_well = entry_take(l, &e, batches);
        }
    }
    return is_well;
}

static void on_answer(struct fetch_call *call)
{
    struct lane *lane = (struct lane *)call;
    struct loop *l = &call->svc->loops[call->loop];

    lane->is_busy = lane->upkeeps = 0;
    if (l->ending) {
        lanes_upkeep(l, 0);
        return;
    }
    if (call->rc != 0 || call->status != 200 || !lanes_take(l, call->reply)) {
        lane->of->paused_until_ns = kvs_mono_ns(l->svc->host) + PAUSE_NS;
    }
    follow_progress(l);
}

/* ---- requests -------------------------------------------------------------------------------- */

static struct pipeline *pipeline_new(struct loop *l, const char *id)
{
    struct pipeline *p = kvs_xcalloc(l->svc->host, &lanes_memory, sizeof *p);

    (void)snprintf(p->id, sizeof p->id, "%s", id);
    for (uint32_t i = 0; i < LANE_COUNT; i++) {
        p->lanes[i].of = p;
        p->lanes[i].call = (struct fetch_call){
            .svc = l->svc, .done = on_answer, .leader = node_mark(id) + 1 + i, .loop = l->index};
        kvs_buf_init(&p->lanes[i].call.positions, l->svc->host, &lanes_memory);
    }
    p->next = l->pipelines;
    l->pipelines = p;
    return p;
}

void lanes_heard(struct loop *l, const char *id, size_t bytes)
{
    struct pipeline *p;

    if (l->map->feature_level < KVS_LEVEL_REGIONS ||
        node_trip_us(l->svc, l->map, id) < TRIP_PIPED_US) {
        return;
    }
    p = pipeline_of(l, id);
    p = p != NULL ? p : pipeline_new(l, id);
    p->news_ns = kvs_mono_ns(l->svc->host);
    if (bytes >= LANE_BYTES) {
        p->paused_until_ns = p->news_ns + PAUSE_NS;
    }
}

static uint32_t wishes_take(struct pipeline *p)
{
    uint32_t wishes = FETCH_PIPED | (p->has_gap ? FETCH_AGAIN : 0);

    p->has_gap = 0;
    return wishes;
}

uint32_t lanes_wishes(struct loop *l, const char *id)
{
    struct pipeline *p = pipeline_of(l, id);

    return p != NULL && is_open(l, p) ? wishes_take(p) : 0;
}

/* The lanes wait for different times, so that they do not all return together. */
static void lane_send(struct loop *l, struct lane *lane, const char *endpoint,
                      struct part *const *parts, size_t count)
{
    uint64_t wait_ms = timing_fetch_wait_ms(l->map->settings.timing);
    struct fetch_call *c = &lane->call;

    kvs_buf_clear(&c->positions);
    for (size_t i = 0; i < count; i++) {
        if (part_follows(parts[i]) && !parts[i]->stale && !parts[i]->adding) {
            const struct fetch_position at = part_position(parts[i]);
            char bytes[FETCH_POSITION_SIZE];

            fetch_position_put(bytes, &at);
            kvs_buf_append(&c->positions, bytes, sizeof bytes);
        }
    }
    if (c->positions.len == 0 || c->positions.failed) {
        channel_pass(c);
        return;
    }
    (void)snprintf(c->endpoint, sizeof c->endpoint, "%s", endpoint);
    c->wishes = FETCH_LANE | wishes_take(lane->of);
    c->node_epoch = l->node_epoch;
    c->shrink = SHRINK_NONE;
    c->wait_ms = (uint32_t)(wait_ms + wait_ms * (uint64_t)(lane - lane->of->lanes) / LANE_COUNT);
    c->timeout_ms = (uint32_t)timing_fetch_timeout_ms(l->map->settings.timing);
    lane->is_busy = 1;
    channel_send(c);
}

static int is_any_busy(struct part *const *parts, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (part_follows(parts[i]) && partition_busy(parts[i]->partition)) {
            return 1;
        }
    }
    return 0;
}

void lanes_send(struct loop *l, const char *id, const char *endpoint, struct part *const *parts,
                size_t count)
{
    struct pipeline *p = pipeline_of(l, id);

    for (uint32_t i = 0; p != NULL && i < LANE_COUNT; i++) {
        if (p->lanes[i].is_busy) {
            continue;
        }
        if (!is_open(l, p)) {
            channel_pass(&p->lanes[i].call);
        } else if (is_any_busy(parts, count)) {
            return;
        } else {
            lane_send(l, &p->lanes[i], endpoint, parts, count);
        }
    }
}

/* A pipeline outlasts its lanes, because the fetcher may still get a piped response. */
void lanes_upkeep(struct loop *l, uint64_t now_ns)
{
    for (struct pipeline **at = &l->pipelines, *p; (p = *at) != NULL;) {
        int is_used = !l->ending && now_ns - p->news_ns < 2 * OPEN_NS;

        for (struct lane *lane = p->lanes; lane < p->lanes + LANE_COUNT; lane++) {
            is_used |= (int)lane->is_busy;
            if (!lane->is_busy && ++lane->upkeeps > 1) {
                channel_pass(&lane->call); /* it does not hold up the other loops */
            }
        }
        if (is_used) {
            at = &p->next;
            continue;
        }
        *at = p->next;
        for (struct lane *lane = p->lanes; lane < p->lanes + LANE_COUNT; lane++) {
            channel_pass(&lane->call);
            kvs_buf_fini(&lane->call.positions);
        }
        kvs_free(l->svc->host, &lanes_memory, p, sizeof *p);
    }
}
