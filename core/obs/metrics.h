/* SPDX-License-Identifier: MIT
 *
 * Metrics in Prometheus text format 0.0.4.
 *
 * A series has a cell for each event loop and a few for all other threads, each on its own cache
 * lines, so loops never wait for each other when they add. Histograms have fixed buckets: 1 us to
 * 60 s for durations (observed in ns) and 64 B to 64 MiB for sizes. Durations are counted in finer
 * buckets than /metrics shows, so that the recorder can tell percentiles. */
#ifndef KVS_CORE_METRICS_H
#define KVS_CORE_METRICS_H

#include "kvs/host.h"
#include "kvs/support.h"

#define KVS__METRIC_FINE_COUNT 56u

/* A histogram of durations. No limit is more than 1.5 times the one before it. */
struct kvs__durations {
    uint64_t within[KVS__METRIC_FINE_COUNT + 1]; /* the last: above all limits */
};
extern const uint64_t kvs__durations_limits_ns[KVS__METRIC_FINE_COUNT];

/* Series that are created from now on get cells for this many loops. Main thread. */
void kvs__metrics_loops_set(uint32_t count);
/* The calling thread runs this loop. */
void kvs__metrics_loop_enter(uint32_t loop);

/* Creates a series, or returns the existing one with the same definition and labels. Returns NULL
 * if out of memory, which the functions below accept. */
struct kvs_metric_ref *kvs__metric(const struct kvs_metric *def, const char *labels);
void kvs__metric_add(struct kvs_metric_ref *ref, int64_t delta);
void kvs__metric_set(struct kvs_metric_ref *ref, int64_t value);
void kvs__metric_observe(struct kvs_metric_ref *ref, uint64_t value);
void kvs__metric_observe_many(struct kvs_metric_ref *ref, uint64_t value, uint32_t count);
/* Reads a histogram of durations. */
void kvs__metric_read(const struct kvs_metric_ref *ref, struct kvs_method_stats *ret);
/* A histogram keeps its memory for the next one with its definition. So a request that is just
 * completing may still observe that of a table which was dropped. */
void kvs__metric_free(struct kvs_metric_ref *ref);
/* Whether the first of these labels names a table. */
int kvs__labels_have_table(const char *labels);
/* Whether it names one that is not among `tables`; see kvs_table_in. NULL: all tables. */
int kvs__labels_are_hidden(const char *labels, const char *tables);

/* The current value of a series. */
struct kvs__reading {
    const char *name, *labels;
    uint32_t type; /* enum kvs_metric_type; the only histograms are those of durations */
    double value;  /* of a counter or gauge */
    struct kvs__durations durations; /* of a histogram */
};
/* Calls fn for each series and for the figures of the process. fn must not call kvs__metrics_each,
 * and must not create or free series, because these functions take the same lock. */
void kvs__metrics_each(void (*fn)(void *arg, const struct kvs__reading *r), void *arg);

/* Writes all series, process figures and memory accounts. Unless `tables` is NULL, series whose
 * first label is `table` are written only for these tables; see kvs_table_in. */
void kvs__metrics_render(struct kvs_buf *b, const char *tables);
void kvs__metrics_fini(void);

#endif
