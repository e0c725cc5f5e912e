/* SPDX-License-Identifier: MIT
 *
 * The history of metrics: recorded values are returned, with gaps where there are none, also after
 * a restart, after a month and from a damaged disk. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/mem.h"
#include "builtin/recorder.h"
#include "host/host_private.h"
#include "obs/metrics.h"

#define T0        UINT64_C(1789999200000) /* a full hour */
#define STEP      ((uint64_t)KVS__RECORDER_STEP_MS)
#define MINUTE    UINT64_C(60000)
#define HOUR      (60 * MINUTE)
#define FILE_NAME "recorded"

static const struct kvs_metric LEVEL = {.name = "t_level", .type = KVS_METRIC_GAUGE, .unit = ""},
                               THINGS = {.name = "t_things_total",
                                         .type = KVS_METRIC_COUNTER,
                                         .unit = ""},
                               WAIT = {.name = "t_wait_seconds",
                                       .type = KVS_METRIC_HISTOGRAM,
                                       .unit = "seconds"};
static struct kvs_metric_ref *level, *things, *waits;
static struct kvs__recorder *recorder;
static char top[] = "/tmp/kvs-recorder-XXXXXX";

static void reopen(void)
{
    struct kvs_error err = {0};

    kvs__recorder_close(recorder);
    recorder = NULL;
    assert_int_equal(kvs__recorder_open(&kvs__fs, NULL, FILE_NAME, &recorder, &err), 0);
}

static int setup(void **state)
{
    struct kvs_error err;
    const char *path;

    (void)state;
    waits = kvs__metric(&WAIT, "method=\"a\""); /* the newest series is read first */
    things = kvs__metric(&THINGS, "");
    level = kvs__metric(&LEVEL, "");
    return mkdtemp(top) == NULL || kvs__datadir_open(top, "node-1", &path, &err) != 0;
}

static int teardown(void **state)
{
    char command[80];

    (void)state;
    kvs__recorder_close(recorder);
    kvs__metrics_fini();
    kvs__datadir_close();
    (void)snprintf(command, sizeof command, "rm -rf %s", top);
    return system(command); /* NOLINT(cert-env33-c): a path of our own */
}

static int begin(void **state)
{
    (void)state;
    kvs__recorder_close(recorder);
    recorder = NULL;
    kvs__datadir_remove(FILE_NAME);
    reopen();
    return 0;
}

static void take(uint64_t at_ms, int64_t value)
{
    struct kvs_error err = {0};

    kvs__metric_set(level, value);
    assert_int_equal(kvs__recorder_take(recorder, at_ms, &err), 0);
}

/* The member "figures" of a response. */
static const char *figures_of(struct kvs__recorder_query q)
{
    static char text[1 << 14];
    struct kvs_error err = {0};
    struct kvs_buf b;

    kvs_buf_init(&b, kvs__mem_host(), &kvs__mem_core);
    assert_int_equal(kvs__recorder_show(recorder, &q, &b, &err), 0);
    (void)snprintf(text, sizeof text, "%.*s", (int)b.len, b.ptr);
    kvs_buf_fini(&b);
    assert_non_null(strstr(text, "\"figures\":"));
    return strstr(text, "\"figures\":") + 10;
}

/* The response without the metrics of the process itself. */
static void expect(uint64_t from, uint64_t to, uint64_t step, const char *figures)
{
    struct kvs__recorder_query q = {from, to, step, kvs_slice_str("t_level,t_things,t_wait"), NULL};

    assert_string_equal(figures_of(q), figures);
}

/* The first three steps, for a caller who may see these tables. */
static const char *first_steps(const char *names, const char *tables)
{
    return figures_of(
        (struct kvs__recorder_query){T0, T0 + 3 * STEP, STEP, kvs_slice_str(names), tables});
}

static void test_recorder__a_pause__is_a_gap(void **state)
{
    /* Two readings, a pause of twenty seconds, and one more: the gap gets no rate. */
    (void)state;
    take(T0, 5);
    kvs__metric_add(things, 10);
    take(T0 + STEP, 7);
    take(T0 + 11 * STEP, 9);
    expect(T0, T0 + 3 * STEP, STEP,
           "{\"t_level\":[5,7,null],\"t_things_total:rate\":[null,5,null]}}\n");
    expect(T0 + 10 * STEP, T0 + 12 * STEP, STEP,
           "{\"t_level\":[null,9],\"t_things_total:rate\":[null,null]}}\n");
}

static void test_recorder__a_restart__keeps_what_was_told(void **state)
{
    (void)state;
    take(T0, 5);
    reopen();
    take(T0 + STEP, 6);
    expect(T0, T0 + 2 * STEP, STEP, "{\"t_level\":[5,6],\"t_things_total:rate\":[null,null]}}\n");
}

static void test_recorder__a_peak__is_still_seen_a_month_later(void **state)
{
    /* In coarser steps a gauge keeps its highest value, and a rate its average. */
    (void)state;
    take(T0, 1);
    kvs__metric_add(things, 40);
    take(T0 + STEP, 100);
    take(T0 + 2 * STEP, 1);
    take(T0 + 30 * MINUTE, 2);
    expect(T0, T0 + 2 * MINUTE, MINUTE,
           "{\"t_level\":[100,null],\"t_things_total:rate\":[10,null]}}\n");
    expect(T0, T0 + 45 * MINUTE, 15 * MINUTE,
           "{\"t_level\":[100,null,2],\"t_things_total:rate\":[10,null,null]}}\n");
    take(T0 + 2 * HOUR, 3); /* the ring with steps of two seconds starts again */
    take(T0 + 2 * HOUR + STEP, 3);
    expect(T0, T0 + 2 * STEP, STEP,
           "{\"t_level\":[null,null],\"t_things_total:rate\":[null,null]}}\n");
    expect(T0, T0 + HOUR, HOUR, "{\"t_level\":[100],\"t_things_total:rate\":[10]}}\n");
}

static void test_recorder__requests__have_a_rate_and_percentiles(void **state)
{
    (void)state;
    take(T0, 0);
    for (int i = 0; i < 100; i++) {
        /* ns: in the buckets from 0.7 to 1 ms, and from 70 to 100 ms. */
        kvs__metric_observe(waits, i < 98 ? 900000 : 90000000);
    }
    take(T0 + STEP, 0);
    take(T0 + 2 * STEP, 0);
    expect(T0 + STEP, T0 + 3 * STEP, STEP,
           "{\"t_level\":[0,0],\"t_things_total:rate\":[0,0],"
           "\"t_wait_seconds{method=\\\"a\\\"}:rate\":[50,0],"
           "\"t_wait_seconds{method=\\\"a\\\"}:p50\":[0.000853061,null],"
           "\"t_wait_seconds{method=\\\"a\\\"}:p99\":[0.085,null]}}\n");
}

static void test_recorder__a_damaged_file__is_begun_again(void **state)
{
    struct kvs_error err = {0};
    struct kvs_slice junk = kvs_slice_str("kvshist0");
    struct kvs_file *f = NULL;

    (void)state;
    take(T0, 5);
    assert_int_equal(kvs__fs.open(kvs__fs.ctx, FILE_NAME, KVS_FS_WRITE, &f, &err), 0);
    assert_int_equal(kvs__fs.write(kvs__fs.ctx, f, 0, &junk, 1, &err), 0);
    kvs__fs.close(kvs__fs.ctx, f);
    reopen();
    take(T0 + STEP, 6);
    expect(T0, T0 + 2 * STEP, STEP,
           "{\"t_level\":[null,6],\"t_things_total:rate\":[null,null]}}\n");
}

static int refuse(void *ctx, struct kvs_file *file, uint64_t offset, const struct kvs_slice *slices,
                  uint32_t count, struct kvs_error *err)
{
    (void)ctx, (void)file, (void)offset, (void)slices, (void)count;
    return kvs_err(err, KVS_ENOSPC, "no space");
}

static void test_recorder__a_full_disk__is_told(void **state)
{
    struct kvs_fs full = kvs__fs;
    struct kvs__recorder *r = NULL;
    struct kvs_error err = {0};

    (void)state;
    full.write = refuse;
    assert_int_equal(kvs__recorder_open(&full, NULL, FILE_NAME, &r, &err), 0);
    assert_int_equal(kvs__recorder_take(r, T0, &err), KVS_ENOSPC);
    kvs__recorder_close(r);
}

/* The names of new metrics could not be written. They are written with the next reading; otherwise
 * their values would be lost at a restart, or belong to other metrics. */
static void test_recorder__a_disk_with_room_again__has_all_names(void **state)
{
    struct kvs_fs fs = kvs__fs;
    struct kvs_error err = {0};

    (void)state;
    kvs__recorder_close(recorder);
    fs.write = refuse;
    assert_int_equal(kvs__recorder_open(&fs, NULL, FILE_NAME, &recorder, &err), 0);
    assert_int_equal(kvs__recorder_take(recorder, T0, &err), KVS_ENOSPC);
    fs.write = kvs__fs.write;
    take(T0 + STEP, 6);
    reopen();
    expect(T0 + STEP, T0 + 2 * STEP, STEP, "{\"t_level\":[6],\"t_things_total:rate\":[0]}}\n");
}

static void test_recorder__more_metrics_than_columns__are_left_out(void **state)
{
    static struct kvs_metric many[200];
    static char names[200][16];
    struct kvs_metric_ref *refs[200];

    (void)state;
    take(T0, 1);
    for (int i = 0; i < 200; i++) {
        (void)snprintf(names[i], sizeof names[i], "m_%d", i);
        many[i] = (struct kvs_metric){.name = names[i], .type = KVS_METRIC_GAUGE, .unit = ""};
        refs[i] = kvs__metric(&many[i], "");
    }
    take(T0 + STEP, 2);
    expect(T0, T0 + 2 * STEP, STEP, "{\"t_level\":[1,2],\"t_things_total:rate\":[null,0]}}\n");
    for (int i = 0; i < 200; i++) {
        kvs__metric_free(refs[i]);
    }
}

/* Empty rows have the time 0, which is also the beginning of 1970. */
static void test_recorder__the_year_1970__has_no_values(void **state)
{
    struct kvs__recorder_query q = {0, STEP, STEP, kvs_slice(NULL, 0), NULL};
    struct kvs_error err = {0};
    struct kvs_buf b;

    (void)state;
    take(T0, 1);
    kvs_buf_init(&b, kvs__mem_host(), &kvs__mem_core);
    assert_int_equal(kvs__recorder_show(recorder, &q, &b, &err), 0);
    kvs_buf_append(&b, "", 1);
    for (const char *at = strstr(b.ptr, ":["); at != NULL; at = strstr(at + 1, ":[")) {
        assert_int_equal(at[2], 'n'); /* null */
    }
    kvs_buf_fini(&b);
}

static void test_recorder__too_many_points__are_refused(void **state)
{
    struct kvs__recorder_query q = {0, T0, STEP, kvs_slice(NULL, 0), NULL};
    struct kvs_error err = {0};
    struct kvs_buf b;

    (void)state;
    kvs_buf_init(&b, kvs__mem_host(), &kvs__mem_core);
    assert_int_equal(kvs__recorder_show(recorder, &q, &b, &err), KVS_EINVAL);
    q.to_ms = 0;
    assert_int_equal(kvs__recorder_show(recorder, &q, &b, &err), KVS_EINVAL);
    kvs_buf_fini(&b);
}

static void test_recorder__a_percentile__is_within_a_factor_of_1_5(void **state)
{
    uint64_t at = T0;

    (void)state;
    take(at, 0);
    for (uint64_t ns = 1000; ns <= UINT64_C(60000000000); ns += ns / 5) {
        struct kvs__recorder_query q = {at + STEP, at + 2 * STEP, STEP,
                                        kvs_slice_str("t_wait_seconds{method=\"a\"}:p"), NULL};
        uint32_t found = 0;

        kvs__metric_observe(waits, ns);
        take(at += STEP, 0);
        for (const char *c = strchr(figures_of(q), '['); c != NULL; c = strchr(c + 1, '[')) {
            double shown_ns = strtod(c + 1, NULL) * 1e9;

            assert_true(ns == 1000 || (shown_ns > (double)ns / 1.5 && shown_ns < (double)ns * 1.5));
            found++;
        }
        assert_int_equal(found, 2);
    }
}

static const struct kvs_metric USED = {.name = "u_total", .type = KVS_METRIC_COUNTER, .unit = ""};

static struct kvs_metric_ref *table_use(const char *name, uint32_t number, int64_t count)
{
    struct kvs_metric_ref *ref;
    char labels[100];

    (void)snprintf(labels, sizeof labels, "table=\"%s%" PRIu32 "\"", name, number);
    ref = kvs__metric(&USED, labels);
    kvs__metric_add(ref, count);
    return ref;
}

static void test_recorder__a_table__is_shown_to_those_who_ask_and_may(void **state)
{
    static const char ONE[] = "{\"u_total{table=\\\"a1\\\"}:rate\":[null,5,1]}}\n";
    struct kvs_metric_ref *used, *idle = table_use("b", 1, 0);

    (void)state;
    take(T0, 0);
    used = table_use("a", 1, 10);
    take(T0 + STEP, 0);
    kvs__metric_free(used); /* dropped, and created again */
    used = table_use("a", 1, 2);
    take(T0 + 2 * STEP, 0);
    reopen();
    assert_string_equal(first_steps("u_", NULL), ONE);
    assert_string_equal(first_steps("u_", "a*"), ONE);
    assert_string_equal(first_steps("u_", "b*"), "{}}\n");
    assert_null(strstr(first_steps("", NULL), "u_total"));
    kvs__metric_free(used);
    kvs__metric_free(idle);
}

/* Dropped tables have filled all sheets. A new one gets a column of theirs, but not its values. */
static void test_recorder__dropped_tables__make_room(void **state)
{
    static struct kvs_metric_ref *dropped[14 * 128];
    struct kvs_metric_ref *used;

    (void)state;
    take(T0 - STEP, 0);
    for (uint32_t i = 0; i < KVS_ARRAY_COUNT(dropped); i++) {
        dropped[i] = table_use("old", i, 100);
    }
    take(T0, 0);
    for (uint32_t i = 1; i < KVS_ARRAY_COUNT(dropped); i++) {
        kvs__metric_free(dropped[i]);
    }
    used = table_use("new", 1, 4);
    take(T0 + STEP, 0);
    take(T0 + 2 * STEP, 0);
    assert_string_equal(first_steps("u_", NULL),
                        "{\"u_total{table=\\\"new1\\\"}:rate\":[null,null,2],"
                        "\"u_total{table=\\\"old0\\\"}:rate\":[50,0,0]}}\n");
    kvs__metric_free(used);
    kvs__metric_free(dropped[0]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_recorder__a_pause__is_a_gap, begin),
        cmocka_unit_test_setup(test_recorder__a_restart__keeps_what_was_told, begin),
        cmocka_unit_test_setup(test_recorder__a_peak__is_still_seen_a_month_later, begin),
        cmocka_unit_test_setup(test_recorder__a_damaged_file__is_begun_again, begin),
        cmocka_unit_test_setup(test_recorder__a_full_disk__is_told, begin),
        cmocka_unit_test_setup(test_recorder__a_disk_with_room_again__has_all_names, begin),
        cmocka_unit_test_setup(test_recorder__more_metrics_than_columns__are_left_out, begin),
        cmocka_unit_test_setup(test_recorder__the_year_1970__has_no_values, begin),
        cmocka_unit_test_setup(test_recorder__too_many_points__are_refused, begin),
        cmocka_unit_test_setup(test_recorder__requests__have_a_rate_and_percentiles, begin),
        cmocka_unit_test_setup(test_recorder__a_percentile__is_within_a_factor_of_1_5, begin),
        cmocka_unit_test_setup(test_recorder__a_table__is_shown_to_those_who_ask_and_may, begin),
        cmocka_unit_test_setup(test_recorder__dropped_tables__make_room, begin),
    };

    return cmocka_run_group_tests(tests, setup, teardown);
}
