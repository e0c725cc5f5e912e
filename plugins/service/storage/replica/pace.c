/* SPDX-License-Identifier: MIT
 *
 * Limits how many bytes per second this server fetches to fill new replicas (R12). All its event
 * loops share the limit.
 *
 * After each read, the next one has to wait as long as its bytes take at the configured rate.
 * Delays below a millisecond add up until they are long enough, so the average is correct. A single
 * read is never split. A change of the rate ends the wait.
 *
 * A link to a far zone may be much narrower than that rate. So after each read from there, copies
 * also pause for as long as it has taken beyond a round trip, and leave half of the link to
 * writes. A page reserves the link for as long as recent ones needed, so that several are on their
 * way only if the link is wide. */
#include "replica/replica.h"

#define WAIT_NS_MAX 60000000000u /* wait at most a minute, however low the rate */
#define LINK_NS_MAX 5000000000u
#define LINK_NS_NEW 500000000u /* what a read is assumed to need before one was measured */

void pace_pay(struct loop *l, uint64_t bytes)
{
    struct storage *s = l->svc;
    uint64_t rate = l->map->settings.move_bytes_per_second, now = kvs_mono_ns(s->host), next;
    uint64_t until = atomic_load_explicit(&s->paid_until_ns, memory_order_relaxed);

    if (rate == 0) {
        return;
    }
    if (atomic_exchange_explicit(&s->paid_rate, rate, memory_order_relaxed) != rate) {
        atomic_store_explicit(&s->paid_until_ns, until = 0, memory_order_relaxed);
    }
    bytes = bytes > UINT32_MAX ? UINT32_MAX : bytes; /* avoids an overflow in the product below */
    do {
        next = (until > now ? until : now) + bytes * 1000000000u / rate;
        next = next > now + WAIT_NS_MAX ? now + WAIT_NS_MAX : next;
    } while (!atomic_compare_exchange_weak_explicit(&s->paid_until_ns, &until, next,
                                                    memory_order_relaxed, memory_order_relaxed));
}

static uint64_t rate_wait_ms(const struct loop *l)
{
    uint64_t until = atomic_load_explicit(&l->svc->paid_until_ns, memory_order_relaxed);
    uint64_t now = kvs_mono_ns(l->svc->host);

    if (l->map == NULL || until <= now ||
        l->map->settings.move_bytes_per_second !=
            atomic_load_explicit(&l->svc->paid_rate, memory_order_relaxed)) {
        return 0;
    }
    return (until - now) / 1000000u;
}

static uint64_t link_need_ns(struct storage *s)
{
    uint64_t need_ns = atomic_load_explicit(&s->link_need_ns, memory_order_relaxed);

    return need_ns != 0 ? need_ns : LINK_NS_NEW;
}

void pace_link(struct part *part, const char *id, uint64_t asked_ns)
{
    struct storage *s = part->svc;
    uint64_t trip_ns = node_trip_us(s, s->loops[part->loop].map, id) * 1000u;
    uint64_t now = kvs_mono_ns(s->host), busy_ns;

    if (trip_ns < TRIP_FAR_US * UINT64_C(1000)) {
        return;
    }
    busy_ns = timing_at_most(timing_at_least(now - asked_ns, trip_ns + 1) - trip_ns, LINK_NS_MAX);
    atomic_store_explicit(&s->link_free_ns, now + busy_ns, memory_order_relaxed);
    /* It falls slowly, because the last page of a partition is short. */
    atomic_store_explicit(&s->link_need_ns, timing_at_least(busy_ns, link_need_ns(s) / 4 * 3),
                          memory_order_relaxed);
}

int pace_link_take(struct part *part)
{
    struct storage *s = part->svc;
    uint64_t until = atomic_load_explicit(&s->link_free_ns, memory_order_relaxed);
    uint64_t now = kvs_mono_ns(s->host);

    if (!pace_is_far(part)) {
        return 1;
    }
    return until <= now && atomic_compare_exchange_strong_explicit(
                               &s->link_free_ns, &until, now + 2 * link_need_ns(s),
                               memory_order_relaxed, memory_order_relaxed);
}

int pace_is_far(const struct part *part)
{
    const struct map *m = part->svc->loops[part->loop].map;

    return m != NULL && node_trip_us(part->svc, m, part_source(part)) >= TRIP_FAR_US;
}

static uint64_t link_wait_ms(const struct part *part)
{
    uint64_t until = atomic_load_explicit(&part->svc->link_free_ns, memory_order_relaxed);
    uint64_t now = kvs_mono_ns(part->svc->host);

    return until > now && pace_is_far(part) ? (until - now) / 1000000u : 0;
}

uint64_t pace_wait_ms(struct part *part)
{
    uint64_t ms = part->adding ? rate_wait_ms(&part->svc->loops[part->loop]) : 0;

    if (part->health == HEALTH_COPYING || (part->adding && part->filling != FILLING_NONE)) {
        ms = timing_at_least(ms, link_wait_ms(part));
    }
    return ms > 0 || part->filling == FILLING_NONE ? ms : filling_pause_ms(part);
}
