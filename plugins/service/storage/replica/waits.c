/* SPDX-License-Identifier: MIT
 *
 * R18: how long a leader waits for each follower; see replica.h.
 *
 * The time from a response to the next fetch is what a write costs at that follower, whatever the
 * cause: network, processor or disk. It can also be measured outside the ISR, and without writes.
 * A follower is compared only with the others of the same partition, which get the same records,
 * and with the round trip to its zone: distance is no fault. */
#include "replica/replica.h"

/* A follower is slow when its slow times outweigh the others by this much, until they no longer
 * do. One pause, however long, counts for half of it. */
#define SLOW_NS UINT64_C(2000000000)

/* The last wait for the fastest follower in the ISR; 0: there is none. */
static uint64_t fastest_us(const struct leader *lead, const struct replica *except)
{
    uint64_t us = 0;

    for (uint32_t i = 0; i < lead->count; i++) {
        const struct replica *r = &lead->replicas[i];

        if (r != except && r->in_isr && r->wait_us != 0 && (us == 0 || r->wait_us < us)) {
            us = r->wait_us;
        }
    }
    return us;
}

static int was_slow(const struct part *part, const struct replica *r, uint64_t usual_us)
{
    const struct map *m = part->svc->loops[part->loop].map;

    if (!timing_is_slow(m->settings.timing, r->wait_us, usual_us, (int)r->is_left_out)) {
        return 0;
    }
    return timing_is_slow(m->settings.timing, r->wait_us,
                          timing_distance_us(node_trip_us(part->svc, m, r->id)),
                          (int)r->is_left_out);
}

static void judge(const struct part *part, struct replica *r)
{
    const struct storage *s = part->svc;
    uint64_t now_ns = kvs_mono_ns(s->host), usual_us = fastest_us(part->lead, r);
    uint64_t span_ns = timing_at_most(now_ns - r->waited_ns, SLOW_NS / 2);
    uint64_t own_us = atomic_load_explicit(&s->disk_time.sync_us, memory_order_relaxed);

    r->wait_us = (now_ns - r->fetched_ns) / 1000 + 1;
    r->waited_ns = now_ns;
    if (usual_us != 0 && (r->in_isr || r->is_left_out) &&
        was_slow(part, r, timing_at_least(usual_us, own_us))) {
        r->slow_ns = timing_at_most(r->slow_ns + span_ns, SLOW_NS);
    } else {
        r->slow_ns -= timing_at_most(span_ns, r->slow_ns);
    }
    r->is_slow = r->slow_ns == SLOW_NS || (r->is_slow && r->slow_ns > 0);
}

/* A fetch of the other kind does not follow a response: the former one may still be waiting. */
void waits_fetched(struct part *part, const char *id, uint32_t is_idle)
{
    for (uint32_t i = 0; i < part->lead->count; i++) {
        struct replica *r = &part->lead->replicas[i];

        if (strcmp(r->id, id) != 0) {
            continue;
        }
        if (r->fetched_ns != 0 && r->is_idle == is_idle) {
            judge(part, r);
        }
        r->is_idle = is_idle;
    }
}

static void mark_add(uint64_t marks[MARKS_MAX], uint64_t mark)
{
    for (uint32_t i = 0; i < MARKS_MAX; i++) {
        if (marks[i] == 0 || marks[i] == mark) {
            marks[i] = mark;
            return;
        }
    }
}

void waits_add(struct waits *sum, const struct part *part, uint64_t now_ns)
{
    const struct leader *lead = part->lead;

    for (uint32_t i = 0; lead != NULL && i < lead->count; i++) {
        const struct replica *r = &lead->replicas[i];

        sum->us = timing_at_least(sum->us, r->in_isr ? r->wait_us : 0);
        if (r->is_slow && now_ns < r->waited_ns + 2 * SLOW_NS) {
            mark_add(sum->slow, node_mark(r->id));
        }
    }
}

void waits_show(const struct waits *sum, struct sums *to)
{
    atomic_store_explicit(&to->wait_us, sum->us, memory_order_relaxed);
    for (uint32_t i = 0; i < MARKS_MAX; i++) {
        atomic_store_explicit(&to->marks[MARK_SLOW][i], sum->slow[i], memory_order_relaxed);
    }
}
