/* SPDX-License-Identifier: MIT
 *
 * Shared by the load tests of `kvsctl bench` and of the dashboard: chooses operations and keys, and
 * counts durations. This code uses no clock and no sockets. */
#ifndef KVS_LOAD_H
#define KVS_LOAD_H

#include "kvs/base.h"

/* ---- histogram.c: times in microseconds, accurate to 1.6 %, up to 18 hours ------------------- */

#define HISTOGRAM_STEPS   ((size_t)64) /* number of buckets for each power of two */
#define HISTOGRAM_BUCKETS (HISTOGRAM_STEPS * 32u)

/* One thread adds values. Others may read them at the same time with histogram_sum. */
struct histogram {
    uint64_t counts[HISTOGRAM_BUCKETS];
    uint64_t count, max_us;
    /* The caller sets this: the number of requests that were answered before the end of the
     * test. */
    uint64_t in_time;
};

void histogram_add(struct histogram *h, uint64_t us, uint64_t times);
/* Adds the contents of h to *sum. */
void histogram_sum(struct histogram *sum, const struct histogram *h);
/* Subtracts `before`, an earlier state, from *h. The maximum stays. */
void histogram_since(struct histogram *h, const struct histogram *before);
/* Returns the duration within which this share of the requests was answered (0.99: the 99th
 * percentile), or 0 if there are none. */
uint64_t histogram_at(const struct histogram *h, double share);
/* Number of requests that took at most that long. */
uint64_t histogram_below(const struct histogram *h, uint64_t us);
/* The longest duration that is counted in a bucket. */
uint64_t histogram_bound(size_t bucket);

/* ---- workload.c ------------------------------------------------------------------------------ */

enum step { STEP_READ, STEP_UPDATE, STEP_INSERT, STEP_SCAN, STEP_MODIFY, STEP_COUNT };
/* HOT: nine of ten requests use one percent of the keys. */
enum spread { SPREAD_UNIFORM, SPREAD_ZIPFIAN, SPREAD_HOT, SPREAD_LATEST };

/* The workload of one client, or of all clients of a thread. A copy with another seed acts like
 * another client. */
struct workload {
    uint32_t percent[STEP_COUNT]; /* the sum is 100 */
    uint32_t spread;              /* enum spread */
    uint64_t keys;                /* number of keys, which grows with each insert */
    uint64_t seed;
    double zeta, zeta2; /* constants of the Zipf distribution over the initial keys */
    uint64_t zipf_keys;
};

/* Initializes a workload: 'a' to 'f' are the core workloads of YCSB; with 0, read_percent
 * determines the operations. Returns 0 if the letter is unknown. */
int workload_init(struct workload *w, char letter, uint32_t read_percent, uint32_t spread,
                  uint64_t keys);
enum step workload_step(struct workload *w);
uint64_t workload_key(struct workload *w, enum step step);

#endif
