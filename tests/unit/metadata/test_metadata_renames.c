/* SPDX-License-Identifier: MIT
 *
 * The commands of a renaming: those that come late, what happens in between, and snapshots. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "metadata_world.h"

#define BEGIN(sides)   "{\"op\":\"rename.begin\",\"sides\":[" sides "]}"
#define SIDE(id, name) "{\"table\":" #id ",\"name\":\"" name "\"}"
#define REPLACE        BEGIN(SIDE(2, "t") "," SIDE(1, "a"))

static int create(struct metadata_world *w, const char *name, int first_epoch)
{
    return metadata_run(w,
                        "{\"op\":\"table.create\",\"seed\":\"1\",\"first_epoch\":%d,\"body\":{"
                        "\"name\":\"%s\",\"partitions\":2,\"replication_factor\":1}}",
                        first_epoch, name);
}

static int setup(void **state)
{
    int rc = metadata_setup(state);
    struct metadata_world *w = *state;

    w->rules = KVS_FEATURE_FLOOR;
    metadata_nodes(w, 3);
    return rc != 0 ? rc : create(w, "t", 900) | create(w, "u", 5);
}

static int step(struct metadata_world *w, const char *op, uint64_t version)
{
    return metadata_run(w, "{\"op\":\"rename.%s\",\"version\":%d}", op, (int)version);
}

/* Continues with the state from a snapshot. */
static void reload(struct metadata_world *w)
{
    char *text = state_save(&w->s), *again;

    assert_int_equal(state_load(&w->s, kvs_slice_str(text), NULL), 0);
    again = state_save(&w->s);
    assert_string_equal(text, again);
    free(text);
    free(again);
}

static uint32_t epoch_of(struct metadata_world *w, const char *name)
{
    return state_table(&w->s, name)->partitions[1].leader_epoch;
}

static void test_rename__commit__changes_both_names_and_raises_the_epochs(void **state)
{
    struct metadata_world *w = *state;
    uint32_t epoch = epoch_of(w, "t");

    assert_int_equal(metadata_run(w, REPLACE), 0);
    reload(w);
    assert_int_equal(state_table(&w->s, "t")->id, 1);
    assert_int_equal(step(w, "commit", w->s.renaming.version), 0);
    reload(w);
    assert_int_equal(state_table(&w->s, "t")->id, 2);
    assert_string_equal(state_table(&w->s, "a")->former_names[0].name, "t");
    assert_null(state_table(&w->s, "u"));
    assert_true(epoch_of(w, "t") > epoch && epoch_of(w, "a") > epoch_of(w, "t"));
    assert_int_equal(create(w, "u", 0), 0);
    assert_true(epoch_of(w, "u") > epoch);
}

static void test_rename__late_commands__do_not_end_the_next_attempt(void **state)
{
    struct metadata_world *w = *state;
    uint64_t first;

    assert_int_equal(metadata_run(w, REPLACE), 0);
    first = w->s.renaming.version;
    assert_int_equal(metadata_run(w, BEGIN(SIDE(2, "v"))), KVS_ECONFLICT);
    assert_int_equal(metadata_run(w, "{\"op\":\"split.begin\",\"table\":1,\"partitions\":4}"),
                     KVS_ECONFLICT);
    assert_int_equal(step(w, "abort", first), 0);
    assert_int_equal(step(w, "commit", first), KVS_ESTATE);
    assert_int_equal(metadata_run(w, REPLACE), 0);
    assert_int_equal(step(w, "commit", first), KVS_ESTATE);
    assert_int_equal(step(w, "abort", first), KVS_ESTATE);
    assert_true(state_is_renaming(&w->s, 1) && state_is_renaming(&w->s, 2));
}

static void test_rename__name_taken_meanwhile__thaws_and_renames_nothing(void **state)
{
    struct metadata_world *w = *state;

    assert_int_equal(metadata_run(w, REPLACE), 0);
    assert_int_equal(create(w, "a", 0), 0);
    assert_int_equal(step(w, "commit", w->s.renaming.version), 0);
    assert_false(state_is_renaming(&w->s, 1));
    assert_int_equal(state_table(&w->s, "t")->id, 1);
}

static void test_rename__partition_without_leader__does_not_commit(void **state)
{
    struct metadata_world *w = *state;

    assert_int_equal(metadata_run(w, REPLACE), 0);
    assert_int_equal(metadata_fence(w, w->s.nodes[metadata_partition(w, 0)->leader].id), 0);
    assert_int_equal(step(w, "commit", w->s.renaming.version), KVS_ESTATE);
}

static void test_rename__wrong_sides__are_rejected(void **state)
{
    struct metadata_world *w = *state;

    assert_int_equal(metadata_run(w, BEGIN(SIDE(2, "t"))), KVS_EEXIST);
    assert_int_equal(metadata_run(w, BEGIN(SIDE(2, "u"))), KVS_EEXIST);
    assert_int_equal(metadata_run(w, BEGIN(SIDE(7, "v"))), KVS_ENOTFOUND);
    assert_int_equal(metadata_run(w, BEGIN(SIDE(2, "V"))), KVS_EINVAL);
    assert_int_equal(metadata_run(w, BEGIN(SIDE(2, "v") "," SIDE(1, "v"))), KVS_EINVAL);
    assert_int_equal(metadata_run(w, BEGIN(SIDE(2, "v") "," SIDE(2, "w"))), KVS_EINVAL);
    assert_int_equal(metadata_run(w, BEGIN("")), KVS_EINVAL);
}

static void test_rename__many_times__keeps_the_last_names(void **state)
{
    struct metadata_world *w = *state;

    for (int i = 0; i < 12; i++) {
        assert_int_equal(metadata_run(w, BEGIN(SIDE(1, "n%d")), i), 0);
        assert_int_equal(step(w, "commit", w->s.renaming.version), 0);
        reload(w);
    }
    assert_string_equal(state_table(&w->s, "n11")->former_names[FORMER_NAME_MAX - 1].name, "n3");
}

static uint32_t shown(struct metadata_world *w, const char *name, uint32_t epoch)
{
    return renewals_apply(&state_table(&w->s, name)->renewals, epoch);
}

/* The table 1 keeps returning to a name that no other table has had. */
static void test_rename__more_renewals_than_are_kept__no_version_falls(void **state)
{
    struct metadata_world *w = *state;
    uint32_t first = epoch_of(w, "t"), away = 0, before = 0;

    w->rules = KVS_LEVEL_OWN_VERSIONS;
    for (int i = 0; i < 3 * (int)RENEWAL_COUNT_MAX; i++) {
        assert_int_equal(metadata_run(w, BEGIN(SIDE(1, "n%d")), i), 0);
        assert_int_equal(step(w, "commit", w->s.renaming.version), 0);
        away = i == 0 ? epoch_of(w, "n0") : away;
        reload(w);
        assert_int_equal(metadata_run(w, BEGIN(SIDE(1, "t"))), 0);
        assert_int_equal(step(w, "commit", w->s.renaming.version), 0);
        reload(w);
        assert_int_equal(shown(w, "t", first), first);
        assert_true(shown(w, "t", away) > away && shown(w, "t", away) >= before);
        before = shown(w, "t", away);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, metadata_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_rename__commit__changes_both_names_and_raises_the_epochs),
        TEST(test_rename__late_commands__do_not_end_the_next_attempt),
        TEST(test_rename__name_taken_meanwhile__thaws_and_renames_nothing),
        TEST(test_rename__partition_without_leader__does_not_commit),
        TEST(test_rename__wrong_sides__are_rejected),
        TEST(test_rename__many_times__keeps_the_last_names),
        TEST(test_rename__more_renewals_than_are_kept__no_version_falls),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
