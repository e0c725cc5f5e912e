/* SPDX-License-Identifier: MIT
 *
 * Counts durations in buckets: 64 of one microsecond each, then 64 for each power of two. */
#include "load/load.h"

static size_t bucket_of(uint64_t us)
{
    size_t power = 0;

    while (us >> power >= HISTOGRAM_STEPS * 2) {
        power++;
    }
    power = us < HISTOGRAM_STEPS ? 0 : power + 1;
    power = power >= HISTOGRAM_BUCKETS / HISTOGRAM_STEPS ? HISTOGRAM_BUCKETS / HISTOGRAM_STEPS - 1
                                                         : power;
    return power == 0
               ? (size_t)us
               : power * HISTOGRAM_STEPS + (size_t)((us >> (power - 1)) & (HISTOGRAM_STEPS - 1));
}

uint64_t histogram_bound(size_t bucket)
{
    size_t power = bucket / HISTOGRAM_STEPS;
    uint64_t step = bucket % HISTOGRAM_STEPS;

    return power == 0 ? step : ((HISTOGRAM_STEPS + step + 1) << (power - 1)) - 1;
}

static void store(uint64_t *p, uint64_t v)
{
    __atomic_store_n(p, v, __ATOMIC_RELAXED);
}

static uint64_t load(const uint64_t *p)
{
    return __atomic_load_n(p, __ATOMIC_RELAXED);
}

void histogram_add(struct histogram *h, uint64_t us, uint64_t times)
{
    uint64_t *bucket = &h->counts[bucket_of(us)];

    store(bucket, *bucket + times);
    store(&h->count, h->count + times);
    if (us > h->max_us) {
        store(&h->max_us, us);
    }
}

void histogram_sum(struct histogram *sum, const struct histogram *h)
{
    uint64_t max_us = load(&h->max_us);

    /* Add up the buckets: h->count may already include values that are not in them yet. */
    for (size_t i = 0; i < HISTOGRAM_BUCKETS; i++) {
        uint64_t n = load(&h->counts[i]);

        sum->counts[i] += n;
        sum->count += n;
    }
    sum->max_us = max_us > sum->max_us ? max_us : sum->max_us;
}

void histogram_since(struct histogram *h, const struct histogram *before)
{
    for (size_t i = 0; i < HISTOGRAM_BUCKETS; i++) {
        h->counts[i] -= before->counts[i];
    }
    h->count -= before->count;
}

uint64_t histogram_at(const struct histogram *h, double share)
{
    uint64_t want = (uint64_t)(share * (double)h->count + 0.999999), seen = 0;

    for (size_t i = 0; i < HISTOGRAM_BUCKETS; i++) {
        seen += h->counts[i];
        if (seen >= want && seen > 0) {
            uint64_t bound = histogram_bound(i);

            return bound < h->max_us ? bound : h->max_us;
        }
    }
    return h->max_us;
}

uint64_t histogram_below(const struct histogram *h, uint64_t us)
{
    uint64_t seen = 0;

    for (size_t i = 0; i < HISTOGRAM_BUCKETS && histogram_bound(i) <= us; i++) {
        seen += h->counts[i];
    }
    return seen;
}
