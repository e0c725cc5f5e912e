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

/* ---- U18, U19 -------------------------------------------------------------------------------- */

#define UNIQUE(name) "{\"name\":\"" name "\",\"path\":\"/" name "\",\"unique\":\"table\"}"

static const struct meta_table *table(struct metadata_world *w)
{
    return state_table(&w->s, "t");
}

static void tell(struct metadata_world *w, const char *verdict, uint32_t id)
{
    assert_int_equal(metadata_run(w,
                                  "{\"op\":\"index.%s\",\"table\":1,\"index\":%u,\"reason\":\"r\"}",
                                  verdict, id),
                     0);
    reload(w);
}

/* Reports a duplicate in the index with this id, if there is one. */
static int scanned(struct metadata_world *w, uint64_t scan, uint32_t id)
{
    int rc = metadata_run(w,
                          "{\"op\":\"index.scanned\",\"table\":1,\"scan\":%u,"
                          "\"duplicates\":[{\"index\":%u,\"reason\":\"r\"}]}",
                          (unsigned)scan, id);

    reload(w);
    return rc;
}

static void test_check__replaced_while_unchecked__the_last_that_passed_returns(void **state)
{
    struct metadata_world *w = *state;

    alter(w, "\"check\":\"@.a\"");
    tell(w, "pass", table(w)->index_checks.check_id);
    alter(w, "\"check\":\"@.b\"");
    alter(w, "\"check\":\"@.c\"");
    tell(w, "refuse", table(w)->index_checks.check_id);
    assert_string_equal(table(w)->spec.check, "@.a");
    assert_int_equal(table(w)->index_checks.unchecked_from, 0);
    assert_int_equal(table(w)->index_checks.check_id, 0);
}

static void test_check__index_of_its_change_is_refused__is_undone(void **state)
{
    struct metadata_world *w = *state;

    alter(w, "\"check\":\"@.a\",\"add_indexes\":[" INDEX("b") "]");
    tell(w, "refuse", table(w)->spec.indexes[1].id);
    assert_string_equal(table(w)->spec.check, "");
    assert_string_equal(table(w)->index_checks.refusals[1].name, CHECK_NAME);
    assert_int_equal(table(w)->index_checks.unchecked_from, 0);
}

static void test_unique__passed_by_the_leaders__stays_only_after_its_scan(void **state)
{
    struct metadata_world *w = *state;
    uint64_t scan;
    uint32_t id;

    alter(w, "\"indexes\":[" UNIQUE("b") "]");
    id = table(w)->spec.indexes[0].id;
    tell(w, "pass", id);
    scan = table(w)->index_checks.scan.id;
    assert_int_equal(table(w)->index_checks.scan.through, id);
    assert_int_equal(table(w)->index_checks.unchecked_from, id);
    assert_int_equal(scanned(w, scan - 1, 0), KVS_ECONFLICT);
    assert_int_equal(scanned(w, scan, 0), 0);
    assert_int_equal(table(w)->index_checks.unchecked_from, 0);
    assert_int_equal(table(w)->spec.indexes[0].id, id);
}

static void test_unique__returns_with_an_undone_change__is_scanned_and_durable(void **state)
{
    struct metadata_world *w = *state;

    alter(w, "\"indexes\":[" UNIQUE("b") "]");
    judge(w, "pass");
    assert_int_equal(scanned(w, table(w)->index_checks.scan.id, 0), 0);
    alter(w, "\"indexes\":[" INDEX("c") "]");
    alter(w, "\"durability\":\"interval\"");
    assert_string_equal(judge(w, "refuse")->spec.indexes[0].name, "b");
    assert_int_equal(table(w)->spec.syncs_later, 0);
    assert_int_equal(scanned(w, table(w)->index_checks.scan.id, table(w)->spec.indexes[0].id), 0);
    assert_int_equal(table(w)->spec.index_count, 1);
    assert_int_equal(json_array_size(table(w)->index_checks.duplicates), 1);
    alter(w, "\"drop_indexes\":[\"b\"]");
    assert_null(table(w)->index_checks.duplicates);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, metadata_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_check__replaced_while_unchecked__the_last_that_passed_returns),
        TEST(test_check__index_of_its_change_is_refused__is_undone),
        TEST(test_unique__passed_by_the_leaders__stays_only_after_its_scan),
        TEST(test_unique__returns_with_an_undone_change__is_scanned_and_durable),
        TEST(test_refusal__later_change_of_a_setting__stays),
        TEST(test_refusal__dropped_index_was_unchecked__is_checked_again),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
