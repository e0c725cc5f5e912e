/* SPDX-License-Identifier: MIT
 *
 * A retry within the idempotency window is never executed again, even if its response was
 * dropped. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "partition_world.h"

#define WINDOW_MS 60000u
#define KEPT      5u

static void world_begin(struct world *w)
{
    world_open(w, 1, 0, 0);
    world_stop(w);
    w->conf.idempotency_count_max = KEPT;
    w->conf.idempotency_window_ms = WINDOW_MS;
    assert_int_equal(world_start(w), 0);
}

/* Returns whether a put with this idempotency key was executed. */
static int is_executed(struct world *w, const char *end, uint32_t number)
{
    struct request r = {.fired = 0};
    struct write_op op = op_put("k", "v");
    uint64_t leo = partition_leo(w->p);
    char key[40];

    (void)snprintf(key, sizeof key, "%x%s", number, end);
    r.wb.idempotency_key = kvs_slice_str(key);
    assert_int_equal(world_submit(w, &r, &op, 1, 0, 2), 0);
    world_settle(w);
    assert_int_equal(r.fired, 1);
    assert_int_equal(r.rc, 0);
    request_fini(&r);
    while (partition_expire(w->p, world_now(w), 100) > 0) {
    }
    return partition_leo(w->p) != leo;
}

static void on_snapshot_end(void *arg, int rc)
{
    *(int *)arg = rc;
}

static void restart_from_snapshot(struct world *w)
{
    int rc = 1;

    assert_int_equal(partition_snapshot_begin(w->p, 7, on_snapshot_end, &rc), 0);
    while (world_post_one(w) || journal_step(&w->journal)) {
    }
    assert_int_equal(rc, 0);
    world_stop(w);
    assert_int_equal(world_recover(w, &w->p, NULL), 0);
}

static void test_traces__own_keys__last_for_the_window_and_through_snapshots(void **state)
{
    enum { COUNT = 1500 };
    struct world w;
    uint64_t before;

    (void)state;
    world_begin(&w);
    assert_true(is_executed(&w, "-first", 0));
    before = world_stats(w.p).memory_bytes;
    for (uint32_t i = 0; i < COUNT; i++) {
        assert_true(is_executed(&w, "-own", 2 * i));
    }
    assert_int_equal(world_stats(w.p).idempotency_keys, KEPT);
    assert_true(world_stats(w.p).memory_bytes > before + 16 * COUNT);
    restart_from_snapshot(&w);
    for (uint32_t i = 0; i < 2 * COUNT; i++) {
        assert_int_equal(is_executed(&w, "-own", i), i % 2);
    }
    (void)kvs_mock_run(w.mock, WINDOW_MS + 2000);
    assert_true(is_executed(&w, "-later", 0));
    assert_true(is_executed(&w, "-own", 0));
    assert_true(world_stats(w.p).memory_bytes < before + 16 * COUNT);
    world_close(&w);
}

static void test_traces__serial_keys__take_no_memory_for_each_write(void **state)
{
    enum { COUNT = 3000 };
    struct world w;
    uint64_t before = 0;

    (void)state;
    world_begin(&w);
    for (uint32_t i = 1; i <= COUNT; i++) {
        assert_true(is_executed(&w, "~client-one", i));
        before = i == 300 ? world_stats(w.p).memory_bytes : before;
        (void)kvs_mock_run(w.mock, 10);
    }
    assert_true(world_stats(w.p).memory_bytes <= before + 8192);
    restart_from_snapshot(&w);
    for (uint32_t i = 1; i <= COUNT; i += 7) {
        assert_false(is_executed(&w, "~client-one", i));
    }
    assert_true(is_executed(&w, "~client-one", COUNT + 1));
    assert_true(is_executed(&w, "~client-two", 1));
    world_close(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_traces__own_keys__last_for_the_window_and_through_snapshots),
        cmocka_unit_test(test_traces__serial_keys__take_no_memory_for_each_write),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
