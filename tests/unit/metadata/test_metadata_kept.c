/* SPDX-License-Identifier: MIT
 *
 * R22 and S5 in the metadata: late replicas stay until an operator decides, and a swap marks the
 * incomplete ones. Each step continues from a snapshot. */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "metadata_world.h"
#include "plan/plan.h"

enum { A, B, C, D };

static int stands(struct metadata_world *w, uint32_t slot, uint32_t set)
{
    char *text = state_save(&w->s);

    assert_int_equal(state_load(&w->s, kvs_slice_str(text), NULL), 0);
    free(text);
    return state_is_in(metadata_partition(w, 0), slot, set);
}

static struct metadata_world *cluster(void **state)
{
    struct metadata_world *w = *state;

    w->rules = KVS_LEVEL_LATE_REPLICAS;
    metadata_nodes(w, 3);
    metadata_table(w, 3, 2, NULL);
    assert_int_equal(metadata_start(w, "d", "d", 0), 0);
    return w;
}

/* After an outage, a and c go on without the server that was in sync with a. */
static void go_on_without(struct metadata_world *w, const char *late)
{
    const struct meta_partition *p;

    assert_int_equal(metadata_fence(w, "c"), 0);
    assert_int_equal(metadata_fence(w, late), 0);
    assert_int_equal(metadata_fence(w, "a"), 0);
    assert_int_equal(metadata_start(w, "a", "a", 1) | metadata_start(w, "c", "c", 1), 0);
    p = metadata_partition(w, 0);
    assert_int_equal(
        metadata_run(w,
                     "{\"op\":\"isr.alter\",\"id\":\"a\",\"node_epoch\":%" PRIu64
                     ",\"changes\":[{\"table\":1,\"partition\":0,\"leader_epoch\":%u,"
                     "\"partition_epoch\":%u,\"leaves_one_out\":true,\"isr\":[{\"id\":\"a\","
                     "\"node_epoch\":0},{\"id\":\"c\",\"node_epoch\":%" PRIu64 "}]}]}",
                     metadata_epoch(w, "a"), p->leader_epoch, p->partition_epoch,
                     metadata_epoch(w, "c")),
        0);
}

static struct metadata_world *with_late_b(void **state)
{
    struct metadata_world *w = cluster(state);

    go_on_without(w, "b");
    assert_true(stands(w, B, IN_LATE));
    return w;
}

static void b_reports_records(struct metadata_world *w)
{
    assert_int_equal(metadata_start(w, "b", "b", 1), 0);
    assert_int_equal(metadata_run(w,
                                  "{\"op\":\"replicas.keep\",\"id\":\"b\",\"node_epoch\":%" PRIu64
                                  ",\"streams\":[7,4294967296,4294967297]}",
                                  metadata_epoch(w, "b")),
                     0);
    assert_true(stands(w, B, IN_KEEPING));
}

static size_t steps_planned(struct metadata_world *w, struct wish wish)
{
    struct census *c = calloc(1, sizeof *c);
    struct plan plan;
    size_t count;

    assert_non_null(c);
    assert_int_equal(census_init(c, &w->s), 0);
    assert_int_equal(plan_make(c, &wish, &plan), 0);
    count = plan_length(&plan);
    kvs_buf_fini(&plan.steps);
    census_fini(c);
    free(c);
    return count;
}

static int swap(struct metadata_world *w)
{
    assert_int_equal(metadata_run(w, "{\"op\":\"split.begin\",\"table\":1,\"partitions\":2,"
                                     "\"placement\":[[0,1,2],[0,1,2]]}"),
                     0);
    assert_int_equal(metadata_run(w, "{\"op\":\"split.freeze\",\"successor\":2}"), 0);
    return metadata_run(w,
                        "{\"op\":\"split.swap\",\"successor\":2,\"freeze\":%u,"
                        "\"complete\":[[0,%" PRIu64 "],[2,%" PRIu64 "]]}",
                        w->s.split.freeze, metadata_epoch(w, "a"), metadata_epoch(w, "c"));
}

static void test_kept__repair__waits_for_the_operator(void **state)
{
    struct metadata_world *w = with_late_b(state);

    assert_int_equal(steps_planned(w, (struct wish){.repairs = B}), 0);
    assert_int_equal(metadata_run(w, "{\"op\":\"partition.recover\",\"table\":\"t\","
                                     "\"partition\":0,\"node\":\"a\",\"overrides\":1}"),
                     0);
    assert_int_equal(steps_planned(w, (struct wish){.repairs = B}), 1);
}

static void test_kept__move__ends_only_when_it_has_caught_up(void **state)
{
    struct metadata_world *w = with_late_b(state);
    const struct meta_table *t;

    assert_int_equal(metadata_run(w, "{\"op\":\"partition.reassign\",\"table\":\"t\","
                                     "\"partition\":0,\"replicas\":[\"a\",\"c\",\"d\"]}"),
                     0);
    assert_int_equal(metadata_alter(w, 0, "a,c,d"), 0);
    assert_true(stands(w, B, IN_LATE));
    t = state_table(&w->s, "t");
    assert_false(state_move_waits(t, t->partitions));
    assert_int_equal(metadata_again(w, "b"), 0);
    assert_int_equal(metadata_alter(w, 0, "a,b,c,d"), 0);
    t = state_table(&w->s, "t");
    assert_true(state_move_waits(t, t->partitions));
}

static void test_kept__removal_of_its_server__gives_up_only_a_late_one(void **state)
{
    struct metadata_world *w = with_late_b(state);

    assert_int_equal(metadata_run(w, "{\"op\":\"node.remove\",\"id\":\"b\"}"), 0);
    assert_false(stands(w, B, IN_KEPT));
    b_reports_records(w);
    assert_int_equal(metadata_fence(w, "b"), 0);
    assert_int_equal(metadata_run(w, "{\"op\":\"node.remove\",\"id\":\"b\"}"), 0);
    assert_true(stands(w, B, IN_KEEPING));
}

static void test_kept__release__keeps_the_leader_and_its_isr(void **state)
{
    static const char RELEASE[] = "\"op\":\"replicas.release\",\"table\":1,\"partition\":0";
    struct metadata_world *w = with_late_b(state);
    uint32_t epoch = metadata_partition(w, 0)->partition_epoch;

    b_reports_records(w);
    assert_int_equal(metadata_run(w, "{%s,\"partition_epoch\":%u}", RELEASE, epoch), KVS_ECONFLICT);
    assert_int_equal(metadata_run(w, "{%s,\"partition_epoch\":%u}", RELEASE, epoch + 1), 0);
    assert_false(stands(w, B, IN_KEPT));
    assert_shape(w, 0, "a|a,b,c|a,c||");
    assert_int_equal(w->s.unclean_elections, 0);
}

static void test_kept__added_by_a_move__survives_its_cancel(void **state)
{
    struct metadata_world *w = cluster(state);
    uint64_t job;

    assert_int_equal(metadata_start(w, "e", "e", 0), 0);
    assert_int_equal(metadata_run(w, "{\"op\":\"partition.reassign\",\"table\":\"t\",\"partition\":"
                                     "0,\"replicas\":[\"a\",\"c\",\"d\",\"e\"]}"),
                     0);
    job = w->value;
    assert_int_equal(metadata_alter(w, 0, "a,d"), 0);
    go_on_without(w, "d");
    assert_int_equal(metadata_run(w, "{\"op\":\"job.cancel\",\"id\":%" PRIu64 "}", job),
                     KVS_ECONFLICT);
    assert_true(stands(w, D, IN_LATE));
}

static void test_probation__min_isr_1__others_stay_eligible(void **state)
{
    struct metadata_world *w = cluster(state);

    assert_int_equal(metadata_fence(w, "c") | metadata_fence(w, "b") | metadata_fence(w, "a"), 0);
    assert_int_equal(metadata_start(w, "a", "a", 1), 0);
    assert_int_equal(
        metadata_run(
            w, "{\"op\":\"table.alter\",\"name\":\"t\",\"body\":{\"min_in_sync_replicas\":1}}"),
        0);
    assert_true(stands(w, B, IN_ELR));
    assert_int_equal(metadata_alter(w, 0, "a"), 0);
    assert_shape(w, 0, "a|a,b,c|a||");
}

static void test_kept__swap__is_refused(void **state)
{
    struct metadata_world *w = with_late_b(state);

    b_reports_records(w);
    assert_int_equal(swap(w), KVS_ESTATE);
}

static void test_left_out__restart__keeps_the_mark_until_it_is_in_sync(void **state)
{
    struct metadata_world *w = cluster(state);

    assert_int_equal(swap(w), 0);
    assert_int_equal(metadata_fence(w, "b"), 0);
    assert_int_equal(metadata_start(w, "b", "b", 1), 0);
    assert_true(stands(w, B, IN_LEFT_OUT));
    assert_in_range(metadata_partition(w, 0)->swap_epoch, 1,
                    metadata_partition(w, 0)->leader_epoch - 1);
    assert_int_equal(metadata_alter(w, 0, "a,b,c"), 0);
    assert_true(stands(w, B, IN_ISR));
    assert_int_equal(metadata_partition(w, 0)->swap_epoch, 0);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, metadata_setup, metadata_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_kept__repair__waits_for_the_operator),
        TEST(test_kept__move__ends_only_when_it_has_caught_up),
        TEST(test_kept__removal_of_its_server__gives_up_only_a_late_one),
        TEST(test_kept__release__keeps_the_leader_and_its_isr),
        TEST(test_kept__added_by_a_move__survives_its_cancel),
        TEST(test_probation__min_isr_1__others_stay_eligible),
        TEST(test_kept__swap__is_refused),
        TEST(test_left_out__restart__keeps_the_mark_until_it_is_in_sync),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
