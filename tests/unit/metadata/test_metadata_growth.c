/* SPDX-License-Identifier: MIT
 *
 * The jobs that change the replication factor and balance the nodes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "metadata_world.h"

static int setup(void **state)
{
    int rc = metadata_setup(state);
    struct metadata_world *w = *state;

    w->rules = KVS_LEVEL_CARRIED;
    return rc;
}

static const struct meta_spec *spec(const struct metadata_world *w)
{
    return &state_table(&w->s, "t")->spec;
}

static int replicate(struct metadata_world *w, int factor, int min_isr)
{
    return metadata_run(w,
                        "{\"op\":\"table.alter\",\"name\":\"t\",\"body\":{},"
                        "\"replicate\":{\"factor\":%d,\"min_isr\":%d}}",
                        factor, min_isr);
}

/* Lets the new replicas of a partition catch up, and its move end. */
static void catch_up(struct metadata_world *w, uint32_t partition)
{
    const struct meta_partition *p = metadata_partition(w, partition);
    char isr[2 * META_SLOT_MAX] = "";

    for (size_t r = 0; r < p->replica_count; r++) {
        isr[2 * r] = w->s.nodes[p->replicas[r]].id[0];
        isr[2 * r + 1] = r + 1 < p->replica_count ? ',' : '\0';
    }
    if (state_count_in(p, IN_ISR) < p->replica_count) {
        assert_int_equal(metadata_alter(w, partition, isr), 0);
    }
    (void)metadata_run(w,
                       "{\"op\":\"move.finish\",\"table\":1,\"partition\":%u,\"leader_epoch\":%u}",
                       partition, metadata_partition(w, partition)->leader_epoch);
}

/* Runs all jobs to their end. No partition may refuse writes meanwhile. */
static void complete(struct metadata_world *w)
{
    for (uint32_t round = 0; w->s.jobs_running > 0; round++) {
        assert_in_range(round, 0, 200);
        for (uint32_t i = 0; i < spec(w)->partitions; i++) {
            assert_true(state_count_in(metadata_partition(w, i), IN_ISR) >= spec(w)->min_isr);
            catch_up(w, i);
        }
    }
}

/* Checks that nodes differ by at most one replica, and by at most `leaders` leaderships. */
static void assert_even(struct metadata_world *w, uint32_t leaders)
{
    uint32_t holds[8] = {0}, leads[8] = {0};

    for (uint32_t i = 0; i < spec(w)->partitions; i++) {
        const struct meta_partition *p = metadata_partition(w, i);

        assert_int_equal(p->replica_count, spec(w)->replication_factor);
        leads[p->leader]++;
        for (uint8_t r = 0; r < p->replica_count; r++) {
            holds[p->replicas[r]]++;
        }
    }
    for (uint32_t a = 0; a < w->s.node_count; a++) {
        for (uint32_t b = 0; b < w->s.node_count; b++) {
            assert_in_range(holds[a], 0, holds[b] + 1);
            assert_in_range(leads[a], 0, leads[b] + leaders);
        }
    }
}

static void test_growth__one_to_three__min_isr_rises_last(void **state)
{
    struct metadata_world *w = *state;

    metadata_nodes(w, 1);
    metadata_table(w, 1, 1, "\"partitions\":12");
    assert_int_equal(replicate(w, 3, 2), KVS_ENOREPLICAS);
    assert_int_equal(metadata_start(w, "b", "b", 0), 0);
    assert_int_equal(metadata_start(w, "c", "c", 0), 0);
    assert_int_equal(replicate(w, 3, 2), 0);
    assert_int_equal(spec(w)->min_isr, 1);
    assert_int_equal(replicate(w, 2, 2), KVS_ECONFLICT);
    assert_int_equal(replicate(w, 3, 2), 0);
    assert_int_equal(w->s.job_count, 1);
    complete(w);
    assert_int_equal(spec(w)->min_isr, 2);
    assert_even(w, 0);
}

static void test_growth__fewer__keeps_the_leader_and_those_in_sync(void **state)
{
    struct metadata_world *w = *state;

    metadata_nodes(w, 3);
    metadata_table(w, 3, 2, NULL);
    assert_int_equal(metadata_fence(w, "a"), 0);
    assert_int_equal(replicate(w, 2, 1), 0);
    assert_int_equal(spec(w)->min_isr, 1);
    assert_int_equal(
        metadata_run(w, "{\"op\":\"move.finish\",\"table\":1,\"partition\":0,\"leader_epoch\":%u}",
                     metadata_partition(w, 0)->leader_epoch),
        0);
    assert_shape(w, 0, "b|b,c|b,c||");
    assert_int_equal(w->s.jobs[0].state, JOB_DONE);
}

static void test_growth__canceled__running_moves_are_undone(void **state)
{
    struct metadata_world *w = *state;

    metadata_nodes(w, 3);
    metadata_table(w, 1, 1, NULL);
    assert_int_equal(replicate(w, 3, 2), 0);
    assert_int_equal(metadata_run(w, "{\"op\":\"job.cancel\",\"id\":%d}", (int)w->s.jobs[0].id), 0);
    assert_shape(w, 0, "a|a|a||");
    assert_int_equal(spec(w)->min_isr, 1);
}

static void test_growth__snapshot_in_between__job_continues(void **state)
{
    struct metadata_world *w = *state;
    char *text;

    metadata_nodes(w, 3);
    metadata_table(w, 1, 1, "\"partitions\":4");
    assert_int_equal(replicate(w, 3, 3), 0);
    text = state_save(&w->s);
    assert_int_equal(state_load(&w->s, kvs_slice_str(text), NULL), 0);
    free(text);
    complete(w);
    assert_int_equal(spec(w)->min_isr, 3);
}

static void test_growth__all_partitions_reassigned__factor_follows(void **state)
{
    struct metadata_world *w = *state;

    metadata_nodes(w, 2);
    metadata_table(w, 1, 1, NULL);
    assert_int_equal(metadata_run(w, "{\"op\":\"partition.reassign\",\"table\":\"t\","
                                     "\"partition\":0,\"replicas\":[\"a\",\"b\"]}"),
                     0);
    complete(w);
    assert_int_equal(spec(w)->replication_factor, 2);
}

static void test_balance__any_number_of_new_nodes__ends_even(void **state)
{
    (void)state;
    for (int nodes = 4; nodes <= 7; nodes++) {
        for (int factor = 1; factor <= 3; factor++) {
            struct metadata_world w;
            uint64_t version;

            metadata_world_init(&w);
            w.rules = KVS_LEVEL_CARRIED;
            metadata_nodes(&w, 3);
            metadata_table(&w, factor, 1, "\"partitions\":32");
            for (char id[2] = "d"; id[0] < 'a' + nodes; id[0]++) {
                assert_int_equal(metadata_start(&w, id, id, 0), 0);
            }
            assert_int_equal(metadata_run(&w, "{\"op\":\"cluster.balance\"}"), 0);
            complete(&w);
            assert_even(&w, 2);
            version = state_table(&w.s, "t")->changed;
            assert_int_equal(metadata_run(&w, "{\"op\":\"cluster.balance\"}"), 0);
            assert_int_equal(state_table(&w.s, "t")->changed, version);
            metadata_world_fini(&w);
        }
    }
}

static void test_balance__racks__stay_apart(void **state)
{
    struct metadata_world *w = *state;
    uint32_t on_new = 0;

    metadata_nodes(w, 3);
    metadata_table(w, 3, 2, "\"partitions\":8");
    assert_int_equal(metadata_start(w, "d", "a", 0), 0);
    assert_int_equal(metadata_run(w, "{\"op\":\"cluster.balance\"}"), 0);
    complete(w);
    for (uint32_t i = 0; i < 8; i++) {
        const struct meta_partition *p = metadata_partition(w, i);

        on_new += (uint32_t)state_slot_in(p->replicas, p->replica_count, 3);
        assert_true(state_slot_in(p->replicas, p->replica_count, 1) &&
                    state_slot_in(p->replicas, p->replica_count, 2));
    }
    assert_int_equal(on_new, 4);
}

/* Moves that have ended stay, those that run are undone, and no further one starts. */
static void test_balance__canceled__keeps_what_has_moved(void **state)
{
    struct metadata_world *w = *state;
    uint32_t moving = 0, on_new = 0;

    metadata_nodes(w, 3);
    metadata_table(w, 3, 2, "\"partitions\":32");
    assert_int_equal(metadata_start(w, "d", "d", 0), 0);
    assert_int_equal(metadata_run(w, "{\"op\":\"cluster.balance\"}"), 0);
    while (metadata_partition(w, moving)->replica_count == 3) {
        moving++;
    }
    catch_up(w, moving);
    w->rules = KVS_LEVEL_JOB_RESTS;
    assert_int_equal(metadata_run(w, "{\"op\":\"job.cancel\",\"id\":%d}", (int)w->s.jobs[0].id), 0);
    assert_int_equal(w->s.jobs[0].state, JOB_CANCELED);
    for (uint32_t i = 0; i < 32; i++) {
        const struct meta_partition *p = metadata_partition(w, i);

        assert_int_equal(p->target_count, 0);
        assert_int_equal(p->replica_count, 3);
        assert_int_equal(state_count_in(p, IN_ISR), 3);
        on_new += (uint32_t)state_slot_in(p->replicas, p->replica_count, 3);
    }
    assert_int_equal(on_new, 1);
    assert_in_range(state_job_left(&w->s, &w->s.jobs[0]), 1, w->s.jobs[0].total);
    assert_int_equal(metadata_run(w, "{\"op\":\"cluster.balance\"}"), 0);
    complete(w);
    assert_even(w, 2);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, setup, metadata_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(test_growth__one_to_three__min_isr_rises_last),
        CASE(test_growth__fewer__keeps_the_leader_and_those_in_sync),
        CASE(test_growth__canceled__running_moves_are_undone),
        CASE(test_growth__snapshot_in_between__job_continues),
        CASE(test_growth__all_partitions_reassigned__factor_follows),
        CASE(test_balance__any_number_of_new_nodes__ends_even),
        CASE(test_balance__racks__stay_apart),
        CASE(test_balance__canceled__keeps_what_has_moved),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
