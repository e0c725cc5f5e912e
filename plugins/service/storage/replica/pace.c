/* SPDX-License-Identifier: MIT
 *
 * Limits how many bytes per second this server fetches to fill new replicas (R12). All its event
 * loops share the limit.
 *
 * After each read, the next one has to wait as long as its bytes take at the configured rate.
 * Delays below a millisecond add up until they are long enough, so the average is correct. A single
 * read is never split. A change of the rate ends the wait. */
#include "replica/replica.h"

#define WAIT_NS_MAX 60000000000u /* wait at most a minute, however low the rate */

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

uint64_t pace_wait_ms(struct part *part)
{
    uint64_t ms = part->adding ? rate_wait_ms(&part->svc->loops[part->loop]) : 0;

    return ms > 0 || part->filling == FILLING_NONE ? ms : filling_pause_ms(part);
}
