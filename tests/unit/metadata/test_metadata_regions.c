/* SPDX-License-Identifier: MIT
 *
 * R14 and R15 with zones that are far apart: leader_zone, and longer leases. In most cases, each
 * node has a zone of its own name, and each step continues from a snapshot. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "metadata_world.h"

#define PARTITIONS 6u

enum { A, B, C, D };

static void reload(struct metadata_world *w)
{
    char *text = state_save(&w->s);

    assert_int_equal(state_load(&w->s, kvs_slice_str(text), NULL), 0);
    free(text);
}

static uint32_t led_by(struct metadata_world *w, int32_t slot)
{
    uint32_t count = 0;

    reload(w);
    for (uint32_t i = 0; i < PARTITIONS; i++) {
        count += metadata_partition(w, i)->leader == slot;
    }
    return count;
}

static int set(struct metadata_world *w, const char *values)
{
    return metadata_run(w, "{\"op\":\"setting.set\",\"values\":%s}", values);
}

static void gather(struct metadata_world *w, int slot, uint32_t max)
{
    assert_int_equal(
        metadata_run(w, "{\"op\":\"leaders.gather\",\"nodes\":[%d],\"max\":%u}", slot, max), 0);
}

static struct metadata_world *cluster(void **state, const char *settings, const char *table)
{
    struct metadata_world *w = *state;

    w->rules = KVS_LEVEL_REGIONS;
    metadata_nodes(w, 3);
    assert_int_equal(set(w, settings), 0);
    metadata_table(w, 3, 2, table);
    return w;
}

static void test_leader_zone__new_table__is_led_there(void **state)
{
    struct metadata_world *w = cluster(state, "{\"leader_zone\":\"b\"}", "\"partitions\":6");

    assert_int_equal(led_by(w, B), PARTITIONS);
    assert_int_equal(state_leader_imbalance(&w->s), 0);
    assert_int_equal(metadata_run(w, "{\"op\":\"leaders.prefer\"}"), 0);
    assert_int_equal(led_by(w, B), PARTITIONS);

    assert_int_equal(set(w, "{\"leader_zone\":null}"), 0);
    assert_int_equal(metadata_run(w, "{\"op\":\"leaders.prefer\"}"), 0);
    assert_int_equal(led_by(w, B), PARTITIONS / 3);
}

static void test_leader_zone__of_a_table__goes_first(void **state)
{
    struct metadata_world *w =
        cluster(state, "{\"leader_zone\":\"b\"}", "\"partitions\":6,\"leader_zone\":\"c\"");

    gather(w, B, PARTITIONS);
    assert_int_equal(led_by(w, C), PARTITIONS);
}

static void test_leader_zone__failover__stays_within_it(void **state)
{
    struct metadata_world *w = cluster(state, "{}", "\"partitions\":6");

    assert_int_equal(set(w, "{\"leader_zone\":\"b\"}"), 0);
    assert_int_equal(metadata_fence(w, "a"), 0);
    assert_int_equal(led_by(w, B), 2 * PARTITIONS / 3);
}

static void test_leader_zone__return__needs_sync_and_a_command(void **state)
{
    struct metadata_world *w = cluster(state, "{\"leader_zone\":\"b\"}", "\"partitions\":6");

    assert_int_equal(metadata_fence(w, "b") | metadata_again(w, "b"), 0);
    gather(w, B, PARTITIONS);
    assert_int_equal(led_by(w, B), 0);
    for (uint32_t i = 0; i < PARTITIONS; i++) {
        assert_int_equal(metadata_alter(w, i, "a,b,c"), 0);
    }
    gather(w, A, PARTITIONS);
    assert_int_equal(led_by(w, B), 0);
    gather(w, B, 4);
    assert_int_equal(led_by(w, B), 4);
    gather(w, B, 4);
    assert_int_equal(led_by(w, B), PARTITIONS);
}

static void test_leader_zone__unknown_or_invalid__changes_no_leader(void **state)
{
    struct metadata_world *w = cluster(state, "{\"leader_zone\":\"z\"}", "\"partitions\":6");

    assert_int_equal(led_by(w, A), PARTITIONS / 3);
    assert_int_equal(set(w, "{\"leader_zone\":7,\"repair_after\":1}"), KVS_EINVAL);
    assert_int_equal(set(w, "{\"leader_zone\":\"a\",\"repair_after\":[]}"), KVS_EINVAL);
    assert_string_equal(w->s.leader_zone, "z");
    assert_false(setting_is_set(&w->s, SETTING_REPAIR_AFTER));
}

/* Creates a table with four replicas on a and c in zone x, and on b and d in zone y. */
static void two_zones(struct metadata_world *w, const char *settings)
{
    w->rules = KVS_LEVEL_REGIONS;
    for (uint32_t i = 0; i < 4; i++) {
        assert_int_equal(metadata_start(w, metadata_name(i), i % 2 == 0 ? "x" : "y", 0), 0);
    }
    assert_int_equal(set(w, settings), 0);
    metadata_table(w, 4, 2, "\"partitions\":32");
}

static void assert_shared(struct metadata_world *w, int32_t one, int32_t other)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < 32; i++) {
        int32_t leader = metadata_partition(w, i)->leader;

        assert_true(leader == one || leader == other);
        count += leader == one;
    }
    assert_in_range(count, 15, 17);
    assert_int_equal(state_leader_imbalance(&w->s), 0);
}

static void test_leader_zone__two_servers__share_a_new_table(void **state)
{
    two_zones(*state, "{\"leader_zone\":\"x\"}");
    assert_shared(*state, A, C);
}

static void test_leader_zone__two_servers__share_an_older_table(void **state)
{
    struct metadata_world *w = *state;

    two_zones(w, "{}");
    assert_int_equal(set(w, "{\"leader_zone\":\"y\"}"), 0);
    gather(w, B, 32);
    gather(w, D, 32);
    assert_shared(w, B, D);
}

static void test_far__lease__is_longer_but_ends_before_a_session(void **state)
{
    struct metadata_world *w = cluster(state, "{}", NULL);

    w->now_ms = 1000;
    assert_int_equal(metadata_run(w, "{\"op\":\"leases.shorten\"}"), 0);
    assert_int_equal(metadata_run(w, "{\"op\":\"zones.distance\",\"far\":true}"), 0);
    reload(w);
    assert_int_equal(setting_get(&w->s, SETTING_LEASE), 1000);
    assert_int_equal(set(w, "{\"session_timeout\":1000}"), 0);
    assert_int_equal(setting_get(&w->s, SETTING_LEASE), 500);
    assert_int_equal(metadata_run(w, "{\"op\":\"zones.distance\",\"far\":false}"), 0);
    assert_int_equal(setting_get(&w->s, SETTING_LEASE), 400);
    assert_int_equal(w->s.former_leases_ms, 1200);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, metadata_setup, metadata_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_leader_zone__new_table__is_led_there),
        TEST(test_leader_zone__of_a_table__goes_first),
        TEST(test_leader_zone__failover__stays_within_it),
        TEST(test_leader_zone__return__needs_sync_and_a_command),
        TEST(test_leader_zone__unknown_or_invalid__changes_no_leader),
        TEST(test_leader_zone__two_servers__share_a_new_table),
        TEST(test_leader_zone__two_servers__share_an_older_table),
        TEST(test_far__lease__is_longer_but_ends_before_a_session),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
