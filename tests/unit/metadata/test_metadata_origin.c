/* SPDX-License-Identifier: MIT
 *
 * Up to the floor, a cluster keeps the defaults of the release that it comes from. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "metadata_world.h"

static void raise_to(struct metadata_world *w, uint32_t level, uint32_t origin)
{
    assert_int_equal(
        metadata_run(w, "{\"op\":\"level.raise\",\"level\":%u,\"origin\":%u,\"node_epoch\":99}",
                     level, origin),
        0);
}

/* A cluster with the table "t", before its level has risen. */
static struct metadata_world *cluster(void **state)
{
    metadata_nodes(*state, 1);
    metadata_table(*state, 1, 1, NULL);
    return *state;
}

/* Asks the state as a snapshot keeps it. */
static void assert_ways(struct metadata_world *w, int rejoins, int is_unpacked)
{
    char *text = state_save(&w->s);

    assert_int_equal(state_load(&w->s, kvs_slice_str(text), NULL), 0);
    free(text);
    assert_int_equal(setting_get(&w->s, SETTING_SEPARATE_DATABASES), 1);
    assert_int_equal(setting_get(&w->s, SETTING_REMOVED_SERVERS_REJOIN), rejoins);
    assert_int_equal(state_table(&w->s, "t")->spec.packing == PACKING_NONE, is_unpacked);
}

/* Only the tables that it brings along stay unpacked. */
static void test_origin__from_0_3__keeps_its_ways(void **state)
{
    struct metadata_world *w = cluster(state);

    raise_to(w, KVS_LEVEL_PROOF, 0);
    assert_ways(w, 1, 1);
    assert_int_equal(metadata_run(w, "{\"op\":\"table.drop\",\"name\":\"t\"}"), 0);
    metadata_table(w, 1, 1, NULL);
    assert_ways(w, 1, 0);
}

/* Its programs have lived with 0.4, whichever release has founded it. */
static void test_origin__through_0_4__keeps_the_ways_of_that(void **state)
{
    struct metadata_world *w = cluster(state);

    raise_to(w, KVS_LEVEL_ENFORCED, 0);
    assert_ways(w, 0, 0);
    raise_to(w, KVS_LEVEL_PROOF, 0);
    assert_ways(w, 0, 0);
}

/* A table may be created in the moment before the level of a new cluster rises. */
static void test_origin__new_cluster__has_the_new_ways(void **state)
{
    struct metadata_world *w = cluster(state);

    raise_to(w, KVS_LEVEL_PROOF, KVS_LEVEL_PROOF);
    assert_ways(w, 0, 0);
}

/* A stored command of 0.10.0 lifts the state, and a later one ends the former defaults. */
static void test_origin__lifted__has_the_same_defaults_from_their_level_on(void **state)
{
    struct metadata_world *w = cluster(state);

    w->rules = KVS_LEVEL_SAME_DEFAULTS - 1;
    assert_int_equal(
        metadata_run(w, "{\"op\":\"setting.set\",\"values\":{\"separate_databases\":0}}"), 0);
    assert_int_equal(w->s.level, KVS_LEVEL_SAME_DEFAULTS - 1);
    assert_ways(w, 1, 1);
    assert_int_equal(setting_get(&w->s, SETTING_REPAIR_AFTER), 0);
    raise_to(w, KVS_LEVEL_SAME_DEFAULTS, 0);
    assert_ways(w, 0, 1);
    assert_int_equal(setting_get(&w->s, SETTING_REPAIR_AFTER), 15 * 60000);
}

/* A command of this release does both. */
static void test_origin__lifted_to_the_floor__has_the_same_defaults(void **state)
{
    struct metadata_world *w = cluster(state);

    w->rules = KVS_FEATURE_FLOOR;
    assert_int_equal(
        metadata_run(w, "{\"op\":\"setting.set\",\"values\":{\"separate_databases\":0}}"), 0);
    assert_int_equal(w->s.level, KVS_FEATURE_FLOOR);
    assert_ways(w, 0, 1);
    assert_int_equal(setting_get(&w->s, SETTING_REPAIR_AFTER), 15 * 60000);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, metadata_setup, metadata_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_origin__from_0_3__keeps_its_ways),
        TEST(test_origin__lifted_to_the_floor__has_the_same_defaults),
        TEST(test_origin__through_0_4__keeps_the_ways_of_that),
        TEST(test_origin__new_cluster__has_the_new_ways),
        TEST(test_origin__lifted__has_the_same_defaults_from_their_level_on),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
