/* SPDX-License-Identifier: MIT
 *
 * The commands of a split: those that come late, what ends the job, and snapshots in between. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "metadata_world.h"

static int begin(struct metadata_world *w, int partitions)
{
    return metadata_run(w, "{\"op\":\"split.begin\",\"table\":1,\"partitions\":%d}", partitions);
}

static int setup(void **state)
{
    int rc = metadata_setup(state);
    struct metadata_world *w = *state;

    w->rules = 6 /* the first level with splits */;
    metadata_nodes(w, 4);
    metadata_table(w, 3, 2, "\"partitions\":2");
    return rc != 0 ? rc : begin(w, 4);
}

/* `nodes`: those that are complete, such as "ab". */
static int step(struct metadata_world *w, const char *op, uint32_t freeze, const char *nodes)
{
    char list[128] = "";

    for (const char *n = nodes; *n != '\0'; n++) {
        (void)snprintf(list + strlen(list), sizeof list - strlen(list), "%s[%d,%d]",
                       n == nodes ? "" : ",", *n - 'a', (int)w->s.nodes[*n - 'a'].node_epoch);
    }
    return metadata_run(w, "{\"op\":\"split.%s\",\"successor\":2,\"freeze\":%u,\"complete\":[%s]}",
                        op, freeze, list);
}

static uint32_t freeze(struct metadata_world *w)
{
    assert_int_equal(step(w, "freeze", 0, ""), 0);
    return w->s.split.freeze;
}

/* Continues with the state from a snapshot. */
static void reload(struct metadata_world *w)
{
    struct meta_split before = w->s.split;
    char *text = state_save(&w->s);

    assert_int_equal(state_load(&w->s, kvs_slice_str(text), NULL), 0);
    free(text);
    assert_memory_equal(&before, &w->s.split, sizeof before);
}

static void test_split__swap__keeps_the_lineage_and_raises_the_epochs(void **state)
{
    struct metadata_world *w = *state;
    uint32_t epoch = freeze(w);
    const struct meta_table *t;

    reload(w);
    assert_int_equal(metadata_fence(w, "d"), 0);
    assert_int_equal(step(w, "swap", epoch, "abc"), 0);
    reload(w);
    t = state_table(&w->s, "t");
    assert_true(t->id == 2 && t->first_id == 1 && t->roots == 2 && t->spec.partitions == 4);
    assert_int_equal(w->s.jobs[0].state, JOB_DONE);
    for (const struct meta_partition *p = t->partitions; p < t->partitions + 4; p++) {
        assert_true(p->leader >= 0 && p->leader_epoch > epoch);
        assert_false(state_is_in(p, 3, IN_ISR));
    }
}

static void test_split__swap__needs_its_own_freeze_and_enough_live_nodes(void **state)
{
    struct metadata_world *w = *state;
    uint32_t first = freeze(w), second;

    assert_int_equal(step(w, "thaw", first, ""), 0);
    assert_int_equal(step(w, "swap", first, "abcd"), KVS_ESTATE);
    assert_int_equal(step(w, "swap", 0, "abcd"), KVS_ESTATE);
    second = freeze(w);
    assert_int_equal(step(w, "swap", first, "abcd"), KVS_ESTATE);
    assert_int_equal(step(w, "thaw", first, ""), KVS_ESTATE);
    assert_int_equal(step(w, "swap", second, "a"), KVS_ESTATE);
    assert_int_equal(metadata_fence(w, "d"), 0);
    assert_int_equal(step(w, "swap", second, "abcd"), KVS_ESTATE);
    assert_int_equal(state_table(&w->s, "t")->id, 1);
}

static void test_split__swap__ends_a_move_of_a_former_partition(void **state)
{
    struct metadata_world *w = *state;
    const struct meta_partition *p = state_table(&w->s, "t")->partitions;
    const struct meta_table *t;
    char other = 'a';

    while (state_slot_in(p->replicas, p->replica_count, (uint32_t)(other - 'a'))) {
        other++;
    }
    assert_int_equal(metadata_run(w,
                                  "{\"op\":\"partition.reassign\",\"table\":\"t\",\"partition\":0,"
                                  "\"replicas\":[\"%c\",\"%c\",\"%c\"]}",
                                  other, 'a' + p->replicas[1], 'a' + p->replicas[2]),
                     0);
    assert_int_equal(w->s.jobs[1].state, JOB_RUNNING);
    assert_int_equal(step(w, "swap", freeze(w), "abcd"), 0);
    reload(w);
    t = state_table(&w->s, "t");
    assert_true(w->s.jobs[1].state == JOB_FAILED && w->s.jobs[1].table == t->id);
    assert_int_equal(w->s.jobs[1].fault, JOB_OUTDATED);
    for (p = t->partitions; p < t->partitions + 4; p++) {
        assert_true(p->replica_count == 3 && state_count_in(p, IN_ISR) == 3);
    }
}

static void test_split__cancel__thaws_and_ignores_late_commands(void **state)
{
    struct metadata_world *w = *state;
    uint32_t epoch = freeze(w);

    assert_int_equal(begin(w, 8), KVS_ECONFLICT);
    assert_int_equal(metadata_run(w, "{\"op\":\"job.cancel\",\"id\":%d}", (int)w->s.jobs[0].id), 0);
    assert_int_equal(w->s.split.freeze, 0);
    assert_int_equal(begin(w, 5), KVS_EINVAL);
    assert_int_equal(begin(w, 18), KVS_EINVAL);
    assert_int_equal(begin(w, 4), 0);
    assert_int_equal(step(w, "freeze", 0, ""), KVS_ESTATE);
    assert_int_equal(step(w, "swap", epoch, "abcd"), KVS_ESTATE);
}

static void assert_failed(struct metadata_world *w, enum split_fault fault)
{
    reload(w);
    assert_true(w->s.split.table == 0 && w->s.split.freeze == 0);
    assert_int_equal(w->s.jobs[0].state, JOB_FAILED);
    assert_int_equal(w->s.jobs[0].fault, fault);
}

static void test_split__table_dropped__fails(void **state)
{
    struct metadata_world *w = *state;

    (void)freeze(w);
    assert_int_equal(metadata_run(w, "{\"op\":\"table.drop\",\"name\":\"t\"}"), 0);
    assert_failed(w, SPLIT_DROPPED);
}

static void test_split__node_removed__fails(void **state)
{
    struct metadata_world *w = *state;

    (void)freeze(w);
    assert_int_equal(metadata_run(w, "{\"op\":\"node.remove\",\"id\":\"a\"}"), 0);
    assert_failed(w, SPLIT_REMOVED);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, metadata_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_split__swap__keeps_the_lineage_and_raises_the_epochs),
        TEST(test_split__swap__needs_its_own_freeze_and_enough_live_nodes),
        TEST(test_split__swap__ends_a_move_of_a_former_partition),
        TEST(test_split__cancel__thaws_and_ignores_late_commands),
        TEST(test_split__table_dropped__fails),
        TEST(test_split__node_removed__fails),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
