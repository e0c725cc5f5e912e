/* SPDX-License-Identifier: MIT
 *
 * J15: changes that wait for the check of their indexes, when they overlap and across snapshots. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "kvs/levels.h"
#include "metadata_world.h"

#define INDEX(name) "{\"name\":\"" name "\",\"path\":\"/" name "\"}"
#define HOUR_MS     3600000u

static int setup(void **state)
{
    int rc = metadata_setup(state);
    struct metadata_world *w = *state;

    w->rules = KVS_FEATURE_FLOOR;
    metadata_nodes(w, 3);
    return rc | metadata_run(w,
                             "{\"op\":\"table.create\",\"seed\":\"1\",\"body\":{\"name\":\"t\","
                             "\"indexes\":[%s]}}",
                             INDEX("a"));
}

/* Continues with the state from a snapshot. */
static void reload(struct metadata_world *w)
{
    char *text = state_save(&w->s);

    assert_int_equal(state_load(&w->s, kvs_slice_str(text), NULL), 0);
    free(text);
}

static void alter(struct metadata_world *w, const char *members)
{
    assert_int_equal(
        metadata_run(w,
                     "{\"op\":\"table.alter\",\"name\":\"t\",\"check_indexes\":true,\"body\":{%s}}",
                     members),
        0);
    reload(w);
}

/* Passes or refuses the only index, and returns the table. */
static const struct meta_table *judge(struct metadata_world *w, const char *verdict)
{
    assert_int_equal(metadata_run(w,
                                  "{\"op\":\"index.%s\",\"table\":1,\"index\":%u,\"reason\":\"r\"}",
                                  verdict, state_table(&w->s, "t")->spec.indexes[0].id),
                     0);
    reload(w);
    assert_int_equal(state_table(&w->s, "t")->spec.index_count, 1);
    return state_table(&w->s, "t");
}

static void test_refusal__later_change_of_a_setting__stays(void **state)
{
    struct metadata_world *w = *state;
    const struct meta_table *t;

    alter(w, "\"indexes\":[" INDEX("b") "],\"ttl\":\"1h\",\"max_items\":5");
    alter(w, "\"ttl\":\"2h\"");
    t = judge(w, "refuse");
    assert_string_equal(t->spec.indexes[0].name, "a");
    assert_int_equal(t->spec.ttl_ms, 2 * HOUR_MS);
    assert_int_equal(t->spec.max_items, 0);
    assert_int_equal(t->index_checks.unchecked_from, 0);
    assert_null(t->index_checks.changes);
}

static void test_refusal__dropped_index_was_unchecked__is_checked_again(void **state)
{
    struct metadata_world *w = *state;
    const struct meta_table *t;

    alter(w, "\"indexes\":[" INDEX("b") "]");
    alter(w, "\"indexes\":[" INDEX("c") "]");
    t = judge(w, "refuse");
    assert_string_equal(t->spec.indexes[0].name, "b");
    assert_int_equal(t->index_checks.unchecked_from, t->spec.indexes[0].id);
    assert_int_equal(judge(w, "pass")->index_checks.unchecked_from, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, metadata_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_refusal__later_change_of_a_setting__stays),
        TEST(test_refusal__dropped_index_was_unchecked__is_checked_again),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
