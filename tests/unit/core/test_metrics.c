/* SPDX-License-Identifier: MIT
 *
 * Metrics: values are counted by any thread, and the text is valid for Prometheus. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include <pthread.h>

#include "base/mem.h"
#include "obs/metrics.h"
#include "prometheus.h"

#define THREADS 24 /* more than there are cells, so some are shared */
#define ADDS    2000

static const struct kvs_metric COUNTER = {.name = "t_things_total",
                                          .type = KVS_METRIC_COUNTER,
                                          .unit = "",
                                          .help = "Things \\ with\na second line."},
                               GAUGE = {.name = "t_level",
                                        .type = KVS_METRIC_GAUGE,
                                        .unit = "",
                                        .help = "A level."},
                               SECONDS = {.name = "t_wait_seconds",
                                          .type = KVS_METRIC_HISTOGRAM,
                                          .unit = "seconds",
                                          .help = "How long."},
                               BYTES = {.name = "t_size_bytes",
                                        .type = KVS_METRIC_HISTOGRAM,
                                        .unit = "bytes",
                                        .help = "How large."};

/* The text if it is valid; otherwise prints what is wrong and returns "". */
static const char *rendered(void)
{
    static char text[1 << 16];
    static struct prom p;
    struct kvs_buf b;

    kvs_buf_init(&b, kvs__mem_host(), &kvs__mem_core);
    kvs__metrics_render(&b, NULL);
    (void)snprintf(text, sizeof text, "%.*s", (int)b.len, b.ptr);
    kvs_buf_fini(&b);
    if (!prom_check(&p, text)) {
        print_error("%s\n", p.why);
        text[0] = '\0';
    }
    prom_free(&p);
    return text;
}

static int has(const char *text)
{
    const char *all = rendered();

    if (strstr(all, text) == NULL) {
        print_error("%snot there: %s\n", all, text);
    }
    return strstr(all, text) != NULL;
}

static void test_metrics__same_definition_and_labels__are_one_series(void **state)
{
    struct kvs_metric_ref *a = kvs__metric(&COUNTER, ""), *b = kvs__metric(&COUNTER, "x=\"1\"");

    (void)state;
    assert_ptr_equal(a, kvs__metric(&COUNTER, ""));
    assert_ptr_not_equal(a, b);
    kvs__metric_add(a, 3);
    kvs__metric_add(b, 4);
    assert_true(has("# HELP t_things_total Things \\\\ with\\na second line.\n"
                    "# TYPE t_things_total counter\n"));
    assert_true(has("\nt_things_total 3\n"));
    assert_true(has("\nt_things_total{x=\"1\"} 4\n"));
    kvs__metric_free(b);
    assert_null(strstr(rendered(), "x=\"1\""));
    assert_true(has("\nt_things_total 3\n"));
    kvs__metrics_fini();
    assert_null(strstr(rendered(), "t_things_total"));
}

static void test_metrics__gauge__goes_up_and_down(void **state)
{
    struct kvs_metric_ref *g = kvs__metric(&GAUGE, "place=\"a \\\"b\\\" \\\\ c\"");

    (void)state;
    kvs__metric_set(g, 10);
    kvs__metric_add(g, -14);
    assert_true(has("t_level{place=\"a \\\"b\\\" \\\\ c\"} -4\n"));
    kvs__metrics_fini();
}

/* A value equal to a limit counts below it. Values beyond the last limit are only in +Inf. */
static void test_metrics__histogram__is_cumulative(void **state)
{
    struct kvs_metric_ref *h = kvs__metric(&SECONDS, "op=\"get\""), *s = kvs__metric(&BYTES, "");

    (void)state;
    kvs__metric_observe(h, 1000);          /* 1 us: equal to the first limit */
    kvs__metric_observe(h, 1001);          /* above */
    kvs__metric_observe(h, 100000000);     /* 0.1 s */
    kvs__metric_observe(h, 3600000000000); /* an hour */
    assert_true(has("# UNIT t_wait_seconds seconds\n"));
    assert_true(has("t_wait_seconds_bucket{op=\"get\",le=\"1e-06\"} 1\n"));
    assert_true(has("t_wait_seconds_bucket{op=\"get\",le=\"2.5e-06\"} 2\n"));
    assert_true(has("t_wait_seconds_bucket{op=\"get\",le=\"0.05\"} 2\n"));
    assert_true(has("t_wait_seconds_bucket{op=\"get\",le=\"0.1\"} 3\n"));
    assert_true(has("t_wait_seconds_bucket{op=\"get\",le=\"60\"} 3\n"));
    assert_true(has("t_wait_seconds_bucket{op=\"get\",le=\"+Inf\"} 4\n"));
    assert_true(has("t_wait_seconds_sum{op=\"get\"} 3600.100002001\n"));
    assert_true(has("t_wait_seconds_count{op=\"get\"} 4\n"));
    kvs__metric_observe(s, 0);
    kvs__metric_observe(s, 65);
    assert_true(has("t_size_bytes_bucket{le=\"64\"} 1\n"));
    assert_true(has("t_size_bytes_bucket{le=\"128\"} 2\n"));
    assert_true(has("t_size_bytes_sum{} 65\n"));
    kvs__metrics_fini();
}

/* The search for a bucket begins at an estimate, which must never be too high. */
static void test_metrics__durations__are_counted_at_their_limit(void **state)
{
    struct kvs_metric_ref *h = kvs__metric(&SECONDS, "");
    struct kvs_method_stats stats;

    (void)state;
    kvs__metric_read(h, &stats);
    for (uint32_t i = 0; i < stats.bucket_count; i++) {
        kvs__metric_observe(h, stats.limit_ns[i]);
        kvs__metric_observe(h, stats.limit_ns[i] + 1);
    }
    kvs__metric_observe(h, UINT64_MAX);
    kvs__metric_read(h, &stats);
    for (uint32_t i = 0; i < stats.bucket_count; i++) {
        assert_int_equal(stats.within[i], i == 0 ? 1 : 2);
    }
    assert_int_equal(stats.count, 2 * stats.bucket_count + 1);
    kvs__metrics_fini();
}

/* A request may complete just after its table was dropped. */
static void test_metrics__freed_histogram__can_still_be_observed(void **state)
{
    struct kvs_metric_ref *h = kvs__metric(&SECONDS, "table=\"old\"");

    (void)state;
    kvs__metric_free(h);
    kvs__metric_observe(h, 1000);
    assert_null(strstr(rendered(), "old"));
    assert_ptr_equal(kvs__metric(&SECONDS, "table=\"new\""), h);
    assert_true(has("t_wait_seconds_count{table=\"new\"} 0\n"));
    kvs__metrics_fini();
}

static void *add_many(void *arg)
{
    struct kvs_metric_ref *const *refs = arg;

    for (int i = 0; i < ADDS; i++) {
        kvs__metric_add(refs[0], 1);
        kvs__metric_observe(refs[1], (uint64_t)i * 1000);
    }
    return NULL;
}

/* Threads lose no counts, and a text written in the meantime is valid. */
static void test_metrics__many_threads__lose_nothing(void **state)
{
    struct kvs_metric_ref *refs[2] = {kvs__metric(&COUNTER, ""), kvs__metric(&SECONDS, "")};
    pthread_t threads[THREADS];
    char line[80];

    (void)state;
    for (int i = 0; i < THREADS; i++) {
        assert_int_equal(pthread_create(&threads[i], NULL, add_many, refs), 0);
    }
    for (int i = 0; i < 100; i++) {
        assert_string_not_equal(rendered(), "");
    }
    for (int i = 0; i < THREADS; i++) {
        assert_int_equal(pthread_join(threads[i], NULL), 0);
    }
    (void)snprintf(line, sizeof line, "\nt_things_total %d\n", THREADS * ADDS);
    assert_true(has(line));
    (void)snprintf(line, sizeof line, "t_wait_seconds_count{} %d\n", THREADS * ADDS);
    assert_true(has(line));
    kvs__metrics_fini();
}

static void test_metrics__memory_out__counts_nothing_and_goes_on(void **state)
{
    struct kvs_metric_ref *other = kvs__metric(&GAUGE, "which=\"other\"");

    (void)state;
    kvs__metric_set(other, 7);
    kvs__metric_add(NULL, 1);
    kvs__metric_set(NULL, 1);
    kvs__metric_observe(NULL, 1);
    kvs__metric_free(NULL);
    assert_true(has("t_level{which=\"other\"} 7\n"));
    kvs__metric_free(other);
}

static void test_metrics__accounts_and_process__are_shown(void **state)
{
    static const struct kvs_mem_tag ODD = {"t\"odd\\\n"};
    void *p = kvs__mem_alloc(&ODD, 77);

    (void)state;
    assert_true(has("kvs_memory_bytes{tag=\"t\\\"odd\\\\\\n\"} 77\n"));
    assert_true(has("# TYPE process_resident_memory_bytes gauge\n"));
    assert_true(has("# TYPE process_cpu_seconds_total counter\n"));
    kvs__mem_free(&ODD, p, 77);
}

/* The checker itself works: each of these texts breaks one rule of the format. */
static void test_metrics__checker__refuses_what_is_wrong(void **state)
{
    static const char *const WRONG[] = {
        "a 1\n",
        "# TYPE a gauge\na 1\n",
        "# HELP a h\n# TYPE a gauge\na 1",
        "# HELP a h\n# TYPE a gauge\na x\n",
        "# HELP a h\n# TYPE a gauge\na{b=\"c} 1\n",
        "# HELP a h\n# TYPE a gauge\na{b=\"c\\d\"} 1\n",
        "# HELP a h\n# TYPE a gauge\na 1\na 1\n",
        "# HELP a h\n# TYPE a counter\na 1\n",
        "# HELP a h\n# TYPE a gauge\n# UNIT a seconds\na 1\n",
        "# HELP a h\n# TYPE a gauge\na 1\n# HELP a h\n# TYPE a gauge\n",
        "# HELP a h\\x\n# TYPE a gauge\na 1\n",
        "# HELP a h\n# TYPE a histogram\na_bucket{le=\"1\"} 2\na_bucket{le=\"+Inf\"} 1\n",
        "# HELP a h\n# TYPE a histogram\na_bucket{le=\"2\"} 1\na_bucket{le=\"1\"} 1\n",
        "# HELP a h\n# TYPE a histogram\na_bucket{le=\"1\"} 1\na_sum 1\na_count 1\n",
        "# HELP a h\n# TYPE a histogram\na_bucket{le=\"+Inf\"} 1\na_sum 1\na_count 2\n",
    };
    static struct prom p;

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(WRONG); i++) {
        assert_false(prom_check(&p, WRONG[i]));
        prom_free(&p);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_metrics__same_definition_and_labels__are_one_series),
        cmocka_unit_test(test_metrics__gauge__goes_up_and_down),
        cmocka_unit_test(test_metrics__histogram__is_cumulative),
        cmocka_unit_test(test_metrics__durations__are_counted_at_their_limit),
        cmocka_unit_test(test_metrics__freed_histogram__can_still_be_observed),
        cmocka_unit_test(test_metrics__many_threads__lose_nothing),
        cmocka_unit_test(test_metrics__memory_out__counts_nothing_and_goes_on),
        cmocka_unit_test(test_metrics__accounts_and_process__are_shown),
        cmocka_unit_test(test_metrics__checker__refuses_what_is_wrong),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
