/* SPDX-License-Identifier: MIT
 *
 * The rules of feature level 3: moves respect leases (R14), and epochs follow the clock (R17). The
 * other tests of the state machine show that commands without a level keep their effect. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "metadata_world.h"

#define IN_2027_MS UINT64_C(1800000000000)
#define HOUR_MS    UINT64_C(3600000)

static int setup(void **state)
{
    int rc = metadata_setup(state);
    struct metadata_world *w = *state;

    w->rules = KVS_LEVEL_CARRIED;
    w->now_ms = IN_2027_MS;
    return rc;
}

static uint32_t epoch(struct metadata_world *w)
{
    return metadata_partition(w, 0)->leader_epoch;
}

static int reassign(struct metadata_world *w, const char *list)
{
    return metadata_run(
        w, "{\"op\":\"partition.reassign\",\"table\":\"t\",\"partition\":0,\"replicas\":[%s]}",
        list);
}

static int finish(struct metadata_world *w)
{
    return metadata_run(
        w, "{\"op\":\"move.finish\",\"table\":1,\"partition\":0,\"leader_epoch\":%u}", epoch(w));
}

/* ---- R14 ------------------------------------------------------------------------------------- */

/* The removal takes the leadership from `a` before the move is ready. `a` may not have heard of
 * it. */
static void test_metadata__r14_leader_removed__stays_in_sync_until_it_knows(void **state)
{
    struct metadata_world *w = *state;

    metadata_nodes(w, 4);
    metadata_table(w, 3, 2, NULL);
    assert_int_equal(metadata_run(w, "{\"op\":\"node.remove\",\"id\":\"a\"}"), 0);
    assert_int_equal(metadata_alter(w, 0, "a,b,c,d"), 0);
    assert_shape(w, 0, "b|a,b,c,d|a,b,c,d||");
    assert_true(state_move_waits(state_table(&w->s, "t"), metadata_partition(w, 0)));
    assert_int_equal(finish(w), 0);
    assert_shape(w, 0, "b|d,b,c|d,b,c||");
    assert_null(state_node(&w->s, "a", NULL));
}

static void test_metadata__r12_heir_is_sidelined__move_still_ends(void **state)
{
    struct metadata_world *w = *state;

    w->rules = KVS_LEVEL_HEIRS;
    metadata_nodes(w, 4);
    metadata_table(w, 3, 2, NULL);
    assert_int_equal(reassign(w, "\"a\",\"c\",\"d\""), 0);
    assert_int_equal(metadata_alter(w, 0, "a,b,c,d"), 0);
    assert_int_equal(metadata_run(w, "{\"op\":\"node.sideline\",\"id\":\"a\",\"slow\":1}"), 0);
    assert_shape(w, 0, "c|a,b,c,d|a,b,c,d||");
    assert_int_equal(finish(w), 0);
    assert_shape(w, 0, "c|a,c,d|a,c,d||");
}

/* A new replica that is in sync may have led, so a cancellation lets it leave like any other. */
static void test_metadata__r14_cancel__new_replica_in_sync_leaves_by_a_move(void **state)
{
    struct metadata_world *w = *state;
    uint64_t job;

    metadata_nodes(w, 5);
    metadata_table(w, 3, 2, NULL);
    assert_int_equal(reassign(w, "\"d\",\"e\",\"a\""), 0);
    job = w->value;
    assert_int_equal(metadata_alter(w, 0, "a,b,c,d"), 0);
    assert_int_equal(metadata_run(w, "{\"op\":\"job.cancel\",\"id\":%d}", (int)job), 0);
    assert_shape(w, 0, "a|a,b,c,d,e|a,b,c,d||");
    assert_int_equal(finish(w), 0);
    assert_shape(w, 0, "a|a,b,c|a,b,c||");
}

static void test_metadata__r14_cancel__new_replica_not_in_sync_leaves_at_once(void **state)
{
    struct metadata_world *w = *state;

    metadata_nodes(w, 4);
    metadata_table(w, 3, 2, NULL);
    assert_int_equal(reassign(w, "\"d\",\"b\",\"a\""), 0);
    assert_int_equal(metadata_run(w, "{\"op\":\"job.cancel\",\"id\":%d}", (int)w->value), 0);
    assert_shape(w, 0, "a|a,b,c|a,b,c||");
}

static void test_metadata__remove_receiver_dies__another_server_receives(void **state)
{
    struct metadata_world *w = *state;

    metadata_nodes(w, 5);
    metadata_table(w, 3, 2, NULL);
    assert_int_equal(metadata_run(w, "{\"op\":\"node.remove\",\"id\":\"c\"}"), 0);
    assert_shape(w, 0, "a|a,b,c,d|a,b,c||");
    assert_int_equal(metadata_fence(w, "d"), 0);
    assert_shape(w, 0, "a|a,b,c,e|a,b,c||");
    assert_int_equal(metadata_alter(w, 0, "a,b,c,e"), 0);
    assert_int_equal(finish(w), 0);
    assert_null(state_node(&w->s, "c", NULL));
}

/* ---- R17 ------------------------------------------------------------------------------------- */

/* A new process of `a` registers without a fence in between, as a standalone server does. */
static int take_over(struct metadata_world *w)
{
    return metadata_run(w, "{\"op\":\"node.register\",\"takeover\":1,\"id\":\"a\",\"rack\":\"a\","
                           "\"incarnation\":\"ff\",\"endpoints\":[]}");
}

static void test_metadata__r17_only_replica_restarts__new_epoch(void **state)
{
    struct metadata_world *w = *state;
    uint32_t before;

    metadata_nodes(w, 1);
    metadata_table(w, 1, 1, NULL);
    before = epoch(w);
    assert_int_equal(metadata_again(w, "a"), 0);
    assert_int_equal(epoch(w), before);
    assert_int_equal(take_over(w), 0);
    assert_true(epoch(w) > before);
}

/* The same commands an hour later, as after a data directory was put back, give a later epoch. */
static void test_metadata__r17_state_put_back__epochs_do_not_repeat(void **state)
{
    uint32_t epochs[2];

    (void)state;
    for (uint32_t i = 0; i < 2; i++) {
        struct metadata_world w;

        metadata_world_init(&w);
        w.rules = KVS_LEVEL_CARRIED;
        w.now_ms = IN_2027_MS;
        metadata_nodes(&w, 1);
        metadata_table(&w, 1, 1, NULL);
        w.now_ms += (i + 1) * HOUR_MS;
        assert_int_equal(take_over(&w), 0);
        epochs[i] = epoch(&w);
        metadata_world_fini(&w);
    }
    assert_true(epochs[1] > epochs[0]);
}

static void test_metadata__r17_clock_goes_back__epochs_still_rise(void **state)
{
    struct metadata_world *w = *state;
    uint32_t before;

    metadata_nodes(w, 3);
    metadata_table(w, 3, 2, NULL);
    assert_int_equal(metadata_fence(w, "a"), 0);
    before = epoch(w);
    w->now_ms -= HOUR_MS;
    assert_int_equal(metadata_fence(w, "b"), 0);
    assert_int_equal(epoch(w), before + 1);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, setup, metadata_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(test_metadata__r14_leader_removed__stays_in_sync_until_it_knows),
        CASE(test_metadata__r12_heir_is_sidelined__move_still_ends),
        CASE(test_metadata__r14_cancel__new_replica_in_sync_leaves_by_a_move),
        CASE(test_metadata__r14_cancel__new_replica_not_in_sync_leaves_at_once),
        CASE(test_metadata__remove_receiver_dies__another_server_receives),
        CASE(test_metadata__r17_only_replica_restarts__new_epoch),
        CASE(test_metadata__r17_state_put_back__epochs_do_not_repeat),
        CASE(test_metadata__r17_clock_goes_back__epochs_still_rise),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
