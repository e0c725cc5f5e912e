/* SPDX-License-Identifier: MIT
 *
 * Prints the results of kvsctl bench, for people and for programs. */
#include <math.h>

#include "bench/bench.h"

#define BAR_COLUMNS 40u

static const double SHARES[] = {0.5, 0.9, 0.99, 0.999, 0.9999};

static double ms_at(const struct histogram *h, double share)
{
    return (double)histogram_at(h, share) / 1000.0;
}

static char *errors_text(struct ctl *ctl, uint64_t n)
{
    return n == 0 ? textf(ctl, "no errors") : plural(ctl, n, "error", "errors");
}

void report_live(struct ctl *ctl, const struct measured *m, double at, double of)
{
    const struct histogram *h = m->reads.count >= m->writes.count ? &m->reads : &m->writes;
    uint64_t count = m->reads.in_time + m->writes.in_time;

    live(ctl, textf(ctl, "%.0f of %.0f s   %s/s   p50 %.2f ms   p99 %.2f ms   %s", at, of,
                    number_text(ctl, at > 0 ? (uint64_t)((double)count / at) : 0), ms_at(h, 0.5),
                    ms_at(h, 0.99), errors_text(ctl, m->errors)));
}

static void put_times(struct ctl *ctl, const char *name, const struct histogram *h, double seconds)
{
    if (h->count == 0) {
        return;
    }
    (void)printf("  %-6s  %8s", name, number_text(ctl, (uint64_t)((double)h->in_time / seconds)));
    for (size_t i = 0; i < KVS_ARRAY_COUNT(SHARES); i++) {
        (void)printf("  %6.2f", ms_at(h, SHARES[i]));
    }
    (void)printf("  %7.2f\n", (double)h->max_us / 1000.0);
}

/* A bar of up to 40 columns. If the terminal supports it, the last column can be partly filled. */
static char *block_bar(struct ctl *ctl, double share)
{
    static const char *const PARTS[] = {"",
                                        "\xe2\x96\x8f",
                                        "\xe2\x96\x8e",
                                        "\xe2\x96\x8d",
                                        "\xe2\x96\x8c",
                                        "\xe2\x96\x8b",
                                        "\xe2\x96\x8a",
                                        "\xe2\x96\x89"};
    uint32_t eighths = (uint32_t)(share * BAR_COLUMNS * 8 + 0.5);
    char *out = textf(ctl, "%s", "");

    for (uint32_t i = 0; i < eighths / 8; i++) {
        out = textf(ctl, "%s%s", out, ctl->utf8 ? "\xe2\x96\x88" : "#");
    }
    return ctl->utf8 ? textf(ctl, "%s%s", out, PARTS[eighths % 8]) : out;
}

/* Prints the percentage of requests in five ranges of latency around the median, and above. Each
 * bound is 1.4 times the previous one. */
static void put_shape(struct ctl *ctl, const struct measured *m)
{
    uint64_t total = m->reads.count + m->writes.count, before = 0, below;
    const struct histogram *h = m->reads.count >= m->writes.count ? &m->reads : &m->writes;
    double median = ms_at(h, 0.5), share[6], most = 0, bound[5];
    int middle = (int)ceil(2 * log2(median < 0.01 ? 0.01 : median) - 0.05);

    for (int i = 0; i < 6; i++) {
        bound[i < 5 ? i : 4] = pow(2, (middle - 2 + (i < 5 ? i : 4)) / 2.0);
        below = i == 5 ? total
                       : histogram_below(&m->reads, (uint64_t)(bound[i] * 1000)) +
                             histogram_below(&m->writes, (uint64_t)(bound[i] * 1000));
        share[i] = (double)(below - before) / (double)total;
        before = below;
        most = share[i] > most ? share[i] : most;
    }
    (void)printf("\n");
    for (int i = 0; i < 6; i++) {
        char label[24] = "more";

        if (i < 5) {
            (void)snprintf(label, sizeof label, "%.*f",
                           bound[i] < 0.095  ? 2
                           : bound[i] < 1000 ? 1
                                             : 0,
                           bound[i]);
        }
        (void)printf("  %-5s%*s%s%7.1f %%  %s\n", i == 0 ? "up to" : "", bound[4] < 10 ? 4 : 6,
                     label, i == 0 ? " ms" : "   ", share[i] * 100,
                     block_bar(ctl, share[i] / most));
    }
}

void report_text(struct ctl *ctl, const struct measured *m)
{
    uint64_t total = m->reads.in_time + m->writes.in_time;

    (void)printf("%s operations per second for %s, %s.\n",
                 number_text(ctl, (uint64_t)((double)total / m->seconds)),
                 span_text(ctl, (uint64_t)(m->seconds + 0.5) * 1000), errors_text(ctl, m->errors));
    if (m->errors > 0) {
        (void)printf("The first error: %s\n", m->first_error);
    }
    if (m->late > 0) {
        (void)printf("The rate of %s per second was not reached: %s due but never sent.\n",
                     number_text(ctl, m->rate),
                     plural(ctl, m->late, "request was", "requests were"));
    }
    if (total == 0) {
        return;
    }
    (void)printf("\n             OPS/S  p50 ms     p90     p99   p99.9  p99.99  slowest\n");
    put_times(ctl, "reads", &m->reads, m->seconds);
    put_times(ctl, "writes", &m->writes, m->seconds);
    put_shape(ctl, m);
}

/* ---- for programs ---------------------------------------------------------------------------- */

static json_t *buckets_json(const struct histogram *h)
{
    json_t *buckets = json_array();

    for (size_t i = 0; i < HISTOGRAM_BUCKETS; i++) {
        if (h->counts[i] > 0) {
            (void)json_array_append_new(
                buckets,
                json_pack("[f, I]", (double)histogram_bound(i) / 1000.0, (json_int_t)h->counts[i]));
        }
    }
    return buckets;
}

static json_t *times_json(const struct histogram *h, double seconds)
{
    return json_pack("{s:I, s:f, s:f, s:f, s:f, s:f, s:f, s:f, s:o}", "count", (json_int_t)h->count,
                     "per_second", (double)h->in_time / seconds, "p50_ms", ms_at(h, 0.5), "p90_ms",
                     ms_at(h, 0.9), "p99_ms", ms_at(h, 0.99), "p999_ms", ms_at(h, 0.999),
                     "p9999_ms", ms_at(h, 0.9999), "max_ms", (double)h->max_us / 1000.0,
                     "histogram", buckets_json(h));
}

void report_json(const struct measured *m, json_t *take_settings)
{
    uint64_t total = m->reads.in_time + m->writes.in_time;
    json_t *o = json_pack("{s:o, s:f, s:I, s:f, s:I, s:I, s:o, s:o}", "settings", take_settings,
                          "seconds", m->seconds, "operations", (json_int_t)total, "per_second",
                          (double)total / m->seconds, "errors", (json_int_t)m->errors, "never_sent",
                          (json_int_t)m->late, "reads", times_json(&m->reads, m->seconds), "writes",
                          times_json(&m->writes, m->seconds));

    (void)json_dumpf(o, stdout, JSON_COMPACT | JSON_REAL_PRECISION(6));
    (void)fputc('\n', stdout);
    json_decref(o);
}
