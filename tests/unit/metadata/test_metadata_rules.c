/* SPDX-License-Identifier: MIT
 *
 * The rules of replication in the metadata state machine; each test is named after its rule. A
 * shape is written "leader|replicas|isr|elr|last known elr". */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "metadata_world.h"

/* ---- R3, R6: nodes that leave the ISR -------------------------------------------------------- */

/* R3, R6: fencing removes a node from the ISR. If fewer than min ISR members remain, it becomes
 * eligible. */
static void test_metadata__r6_fenced_below_min_isr__goes_to_the_elr(void **state)
{
    struct metadata_world *w = *state;

    metadata_nodes(w, 3);
    metadata_table(w, 3, 2, NULL);
    assert_shape(w, 0, "a|a,b,c|a,b,c||");
    assert_int_equal(metadata_fence(w, "b"), 0);
    assert_shape(w, 0, "a|a,b,c|a,c||");
    assert_int_equal(metadata_fence(w, "c"), 0);
    assert_shape(w, 0, "a|a,b,c|a|c|");
    assert_int_equal(metadata_fence(w, "a"), 0);
    assert_shape(w, 0, "-|a,b,c||a,c|");
}

/* R6: when min ISR members are in sync again, the ELR is emptied, because records are committed
 * without its members. */
static void test_metadata__r6_isr_is_large_enough__empties_the_elr(void **state)
{
    struct metadata_world *w = *state;

    metadata_nodes(w, 3);
    metadata_table(w, 3, 2, NULL);
    assert_int_equal(metadata_fence(w, "b"), 0);
    assert_int_equal(metadata_fence(w, "c"), 0);
    assert_int_equal(metadata_again(w, "b"), 0);
    assert_int_equal(metadata_alter(w, 0, "a,b"), 0);
    assert_shape(w, 0, "a|a,b,c|a,b||");
}

/* R6: if a leader shrinks the ISR below min ISR, all removed replicas become eligible. */
static void test_metadata__r6_leader_shrinks__elr_holds_who_went(void **state)
{
    struct metadata_world *w = *state;

    metadata_nodes(w, 3);
    metadata_table(w, 3, 2, NULL);
    assert_int_equal(metadata_alter(w, 0, "a"), 0);
    assert_shape(w, 0, "a|a,b,c|a|b,c|");
    assert_int_equal(metadata_alter(w, 0, "a,b,c"), 0);
    assert_shape(w, 0, "a|a,b,c|a,b,c||");
}

/* R6: a lower min ISR empties the ELR immediately, because its members may lack what is committed
 * from now on. */
static void test_metadata__r6_lower_min_isr__empties_the_elr(void **state)
{
    struct metadata_world *w = *state;

    metadata_nodes(w, 3);
    metadata_table(w, 3, 2, NULL);
    assert_int_equal(metadata_alter(w, 0, "a"), 0);
    assert_int_equal(metadata_run(w, "{\"op\":\"table.alter\",\"name\":\"t\",\"body\":"
                                     "{\"min_in_sync_replicas\":1}}"),
                     0);
    assert_shape(w, 0, "a|a,b,c|a||");
    assert_int_equal(metadata_fence(w, "a"), 0);
    assert_shape(w, 0, "-|a,b,c||a|");
}

/* ---- R4, R5: requests to change the ISR ------------------------------------------------------ */

struct stale {
    const char *who;
    /* Difference from the valid value. */
    int leader_epoch, partition_epoch, node_epoch, member_epoch;
    const char *member;
    int code; /* the expected result */
};

static int alter_stale(struct metadata_world *w, const struct stale *c)
{
    const struct meta_partition *p = metadata_partition(w, 0);

    return metadata_run(
        w,
        "{\"op\":\"isr.alter\",\"id\":\"%s\",\"node_epoch\":%d,\"changes\":[{\"table\":1,"
        "\"partition\":0,\"leader_epoch\":%d,\"partition_epoch\":%d,\"isr\":["
        "{\"id\":\"a\",\"node_epoch\":%d},{\"id\":\"%s\",\"node_epoch\":%d}]}]}",
        c->who, (int)metadata_epoch(w, c->who) + c->node_epoch,
        (int)p->leader_epoch + c->leader_epoch, (int)p->partition_epoch + c->partition_epoch,
        (int)metadata_epoch(w, "a"), c->member,
        (int)metadata_epoch(w, c->member) + c->member_epoch);
}

/* R4, R5: a request with any epoch that is not the current one, from a node that does not lead, or
 * with a member that is fenced, unknown or no replica changes nothing. The valid request is then
 * accepted. */
static void test_metadata__r5_any_mismatch__changes_nothing(void **state)
{
    static const struct stale CASES[] = {
        {"a", -1, 0, 0, 0, "b", 0},          {"a", 1, 0, 0, 0, "b", 0},
        {"a", 0, -1, 0, 0, "b", 0},          {"a", 0, 1, 0, 0, "b", 0},
        {"a", 0, 0, -1, 0, "b", KVS_ESTATE}, {"a", 0, 0, 1, 0, "b", KVS_ESTATE},
        {"c", 0, 0, 0, 0, "b", 0},           {"a", 0, 0, 0, -1, "b", 0},
        {"a", 0, 0, 0, 1, "b", 0},           {"a", 0, 0, 0, 0, "d", 0},
        {"a", 0, 0, 0, 0, "zz", 0},          {"zz", 0, 0, 0, 0, "b", KVS_ESTATE},
    };
    struct metadata_world *w = *state;
    uint64_t version;

    metadata_nodes(w, 4);
    metadata_table(w, 3, 2, NULL);
    assert_int_equal(metadata_fence(w, "b"), 0);
    assert_int_equal(metadata_again(w, "b"), 0);
    assert_shape(w, 0, "a|a,b,c|a,c||");
    version = w->s.version;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        assert_int_equal(alter_stale(w, &CASES[i]), CASES[i].code);
        assert_shape(w, 0, "a|a,b,c|a,c||");
        assert_int_equal(w->s.version, version);
    }
    assert_int_equal(metadata_alter(w, 0, "a,b,c"), 0);
    assert_shape(w, 0, "a|a,b,c|a,b,c||");
}

/* R5: a leader cannot be missing from its own ISR, even if its request to shrink the ISR races with
 * another change. */
static void test_metadata__r5_isr_without_its_leader__is_refused(void **state)
{
    struct metadata_world *w = *state;

    metadata_nodes(w, 3);
    metadata_table(w, 3, 2, NULL);
    assert_int_equal(metadata_alter(w, 0, "b,c"), 0);
    assert_shape(w, 0, "a|a,b,c|a,b,c||");
    assert_int_equal(metadata_partition(w, 0)->partition_epoch, 1);
}

/* R8: the disk id is kept if a process of an older version does not report one. */
static void test_metadata__r8_disk_not_told__is_remembered(void **state)
{
    struct metadata_world *w = *state;
    static const char *const DISKS[] = {",\"disk\":\"1a\"", "", ",\"disk\":\"1a\""};

    for (uint32_t i = 0; i < KVS_ARRAY_COUNT(DISKS); i++) {
        assert_int_equal(metadata_run(w,
                                      "{\"op\":\"node.register\",\"id\":\"a\",\"rack\":\"\","
                                      "\"incarnation\":\"%x\",\"endpoints\":[],\"takeover\":1%s}",
                                      i + 1, DISKS[i]),
                         0);
        assert_int_equal(state_node(&w->s, "a", NULL)->disk, 0x1a);
    }
}

/* R3, R5: a leader whose journal failed is fenced, and its later requests are refused, so the
 * others stay in sync. Otherwise the ISR would shrink to the replica whose disk is gone. */
static void test_metadata__r5_leader_without_disk__shrinks_nothing(void **state)
{
    struct metadata_world *w = *state;
    uint64_t epoch;

    metadata_nodes(w, 3);
    metadata_table(w, 3, 2, NULL);
    epoch = metadata_epoch(w, "a");
    assert_int_equal(metadata_run(w, "{\"op\":\"node.fence\",\"id\":\"a\",\"failed\":1}"), 0);
    assert_shape(w, 0, "b|a,b,c|b,c||");
    assert_int_equal(
        metadata_run(w,
                     "{\"op\":\"isr.alter\",\"id\":\"a\",\"node_epoch\":%d,\"changes\":[{"
                     "\"table\":1,\"partition\":0,\"leader_epoch\":1,\"partition_epoch\":1,"
                     "\"isr\":[{\"id\":\"a\",\"node_epoch\":%d}]}]}",
                     (int)epoch, (int)epoch),
        KVS_ESTATE);
    assert_shape(w, 0, "b|a,b,c|b,c||");
    /* Below min ISR it is not eligible either, unless it is the last one. */
    assert_int_equal(metadata_run(w, "{\"op\":\"node.fence\",\"id\":\"b\",\"failed\":1}"), 0);
    assert_shape(w, 0, "c|a,b,c|c||b");
    assert_int_equal(metadata_run(w, "{\"op\":\"node.fence\",\"id\":\"c\",\"failed\":1}"), 0);
    assert_shape(w, 0, "-|a,b,c||c|b");
}

/* R5: an ISR equal to the current one also counts as a change. With it a leader gives up an earlier
 * request, which is void from then on. */
static void test_metadata__r5_same_isr__new_partition_epoch(void **state)
{
    struct metadata_world *w = *state;

    metadata_nodes(w, 3);
    metadata_table(w, 3, 2, NULL);
    assert_int_equal(metadata_alter(w, 0, "c,b,a"), 0);
    assert_int_equal(metadata_partition(w, 0)->partition_epoch, 2);
    assert_int_equal(metadata_partition(w, 0)->leader_epoch, 1);
}

/* ---- R7: elections --------------------------------------------------------------------------- */

/* R7: the preferred replica comes first, then the one that leads the fewest partitions. Both epochs
 * increase. */
static void test_metadata__r7_leader_lost__least_leading_of_the_isr(void **state)
{
    struct metadata_world *w = *state;
    uint32_t leads[3] = {0};

    metadata_nodes(w, 3);
    metadata_table(w, 3, 1, "\"partitions\":12");
    assert_int_equal(metadata_fence(w, "a"), 0);
    for (uint32_t i = 0; i < 12; i++) {
        const struct meta_partition *p = metadata_partition(w, i);

        leads[p->leader]++;
        assert_int_equal(p->leader_epoch, p->replicas[0] == 0 ? 2 : 1);
        assert_int_equal(p->partition_epoch, 2);
    }
    assert_int_equal(leads[1], 6);
    assert_int_equal(leads[2], 6);
}

/* R3, R7: if no member of the ISR is alive, an eligible replica becomes leader and the only member
 * of the ISR. */
static void test_metadata__r7_isr_empty__live_elr_member_leads(void **state)
{
    struct metadata_world *w = *state;
    uint32_t leader_epoch;

    metadata_nodes(w, 3);
    metadata_table(w, 3, 2, NULL);
    assert_int_equal(metadata_fence(w, "b"), 0);
    assert_int_equal(metadata_fence(w, "c"), 0);
    assert_int_equal(metadata_fence(w, "a"), 0);
    leader_epoch = metadata_partition(w, 0)->leader_epoch;
    /* It left while two remained, so it may lack records. */
    assert_int_equal(metadata_again(w, "b"), 0);
    assert_shape(w, 0, "-|a,b,c||a,c|");
    assert_int_equal(metadata_partition(w, 0)->leader_epoch, leader_epoch);
    assert_int_equal(metadata_again(w, "c"), 0);
    assert_shape(w, 0, "c|a,b,c|c|a|");
    assert_int_equal(metadata_partition(w, 0)->leader_epoch, leader_epoch + 1);
}

/* R7: the only member of an ISR is elected again after a restart, with and without the marker. */
static void test_metadata__r7_single_member_isr__leads_again(void **state)
{
    struct metadata_world *w = *state;

    metadata_nodes(w, 1);
    metadata_table(w, 1, 1, NULL);
    for (int clean = 0; clean < 2; clean++) {
        uint32_t epoch = metadata_partition(w, 0)->leader_epoch;

        assert_int_equal(metadata_fence(w, "a"), 0);
        assert_shape(w, 0, "-|a||a|");
        assert_int_equal(metadata_start(w, "a", "a", clean), 0);
        assert_shape(w, 0, "a|a|a||");
        assert_int_equal(metadata_partition(w, 0)->leader_epoch, epoch + 2);
    }
    assert_int_equal(w->s.unclean_elections, 0);
}

static void all_lost_but_b(struct metadata_world *w, const char *recovery)
{
    char more[128];

    metadata_nodes(w, 3);
    (void)snprintf(more, sizeof more, "\"partitions\":1,\"unclean_recovery\":\"%s\"", recovery);
    metadata_table(w, 3, 2, more);
    assert_int_equal(metadata_fence(w, "b"), 0);
    assert_int_equal(metadata_fence(w, "c"), 0);
    assert_int_equal(metadata_fence(w, "a"), 0);
    assert_shape(w, 0, "-|a,b,c||a,c|");
    assert_int_equal(metadata_again(w, "b"), 0);
}

/* R7: with manual recovery nothing happens by itself. An operator's choice counts as an unclean
 * election. */
static void test_metadata__r7_manual__waits_for_an_operator(void **state)
{
    static const char RECOVER[] =
        "{\"op\":\"partition.recover\",\"table\":\"t\",\"partition\":0,\"node\":\"%s\"}";
    struct metadata_world *w = *state;

    all_lost_but_b(w, "manual");
    assert_shape(w, 0, "-|a,b,c||a,c|");
    assert_int_equal(metadata_run(w, RECOVER, "a"), KVS_ENOREPLICAS);
    assert_int_equal(metadata_run(w, RECOVER, "zz"), KVS_ENOREPLICAS);
    assert_int_equal(metadata_run(w, RECOVER, "b"), 0);
    assert_shape(w, 0, "b|a,b,c|b||");
    assert_int_equal(metadata_partition(w, 0)->unclean, 1);
    assert_int_equal(w->s.unclean_elections, 1);
    assert_int_equal(metadata_run(w, RECOVER, "b"), KVS_ECONFLICT); /* the partition has a leader */
}

/* R7: with balanced recovery the last known member is elected, but only if no replica can become
 * eligible any more. */
static void test_metadata__r7_balanced__takes_the_last_known(void **state)
{
    struct metadata_world *w = *state;

    all_lost_but_b(w, "balanced");
    assert_shape(w, 0, "-|a,b,c||a,c|"); /* a and c may still return with everything */
    assert_int_equal(metadata_start(w, "c", "c", 0), 0);
    assert_shape(w, 0, "-|a,b,c||a|c");
    /* The last eligible replica returns with another disk, so c is the best one left. */
    metadata_partition(w, 0);
    state_node(&w->s, "a", NULL)->disk = 1;
    assert_int_equal(
        metadata_run(w, "{\"op\":\"node.register\",\"takeover\":0,\"id\":\"a\",\"rack\":\"a\","
                        "\"incarnation\":\"99\",\"disk\":\"2\",\"endpoints\":[]}"),
        0);
    assert_shape(w, 0, "c|a,b,c|c||");
    assert_int_equal(w->s.unclean_elections, 1);
}

/* R7: with proactive recovery any live replica is elected immediately. */
static void test_metadata__r7_proactive__takes_any_live_replica(void **state)
{
    struct metadata_world *w = *state;

    all_lost_but_b(w, "proactive");
    assert_shape(w, 0, "b|a,b,c|b||");
    assert_int_equal(w->s.unclean_elections, 1);
    assert_int_equal(metadata_again(w, "a"), 0);
    assert_shape(w, 0, "b|a,b,c|b||");
}

/* ---- R8, R9: restarts ------------------------------------------------------------------------ */

/* R8: a node that has the marker of its last epoch stays eligible; with an older marker it does
 * not. */
static void test_metadata__r8_restart__marker_decides_about_the_elr(void **state)
{
    struct metadata_world *w = *state;

    metadata_nodes(w, 3);
    metadata_table(w, 3, 2, NULL);
    assert_int_equal(metadata_alter(w, 0, "a"), 0);
    assert_int_equal(metadata_fence(w, "b"), 0);
    assert_int_equal(metadata_start(w, "b", "b", 1), 0);
    assert_shape(w, 0, "a|a,b,c|a|b,c|");
    assert_int_equal(metadata_fence(w, "b"), 0);
    assert_int_equal(
        metadata_run(w,
                     "{\"op\":\"node.register\",\"takeover\":0,\"id\":\"b\",\"rack\":\"b\","
                     "\"incarnation\":\"77\",\"clean_epoch\":%d,\"endpoints\":[]}",
                     (int)metadata_epoch(w, "b") - 1),
        0);
    assert_shape(w, 0, "a|a,b,c|a|c|b");
}

/* R8: a node that was registered but lost power before it got the answer has lost nothing. */
static void test_metadata__r8_unheard_registration__stays_eligible(void **state)
{
    struct metadata_world *w = *state;
    uint64_t told;

    metadata_nodes(w, 3);
    metadata_table(w, 3, 2, NULL);
    assert_int_equal(metadata_alter(w, 0, "a"), 0);
    told = metadata_epoch(w, "b");
    assert_int_equal(metadata_fence(w, "b"), 0);
    for (int process = 0x77; process <= 0x79; process++) {
        assert_int_equal(
            metadata_run(w,
                         "{\"op\":\"node.register\",\"takeover\":0,\"id\":\"b\",\"rack\":\"b\","
                         "\"incarnation\":\"%x\",\"clean_epoch\":%d,\"endpoints\":[],"
                         "\"tried\":[\"0000000000000076\",\"%016x\"]}",
                         process, (int)told, process == 0x79 ? 0x77 : process - 1),
            0);
        assert_shape(w, 0, process == 0x79 ? "a|a,b,c|a|c|b" : "a|a,b,c|a|b,c|");
        assert_int_equal(metadata_fence(w, "b"), 0);
    }
}

/* R8: a process that was only disconnected has lost nothing. */
static void test_metadata__r8_same_process__stays_eligible(void **state)
{
    struct metadata_world *w = *state;

    metadata_nodes(w, 3);
    metadata_table(w, 3, 2, NULL);
    assert_int_equal(metadata_alter(w, 0, "a"), 0);
    assert_int_equal(metadata_fence(w, "b"), 0);
    assert_int_equal(metadata_again(w, "b"), 0);
    assert_shape(w, 0, "a|a,b,c|a|b,c|");
}

/* R8: after all nodes were killed and returned, the last one that was in sync or eligible leads. */
static void test_metadata__r8_whole_cluster_killed__comes_back(void **state)
{
    struct metadata_world *w = *state;

    metadata_nodes(w, 3);
    metadata_table(w, 3, 2, NULL);
    for (char id[2] = "a"; id[0] <= 'c'; id[0]++) {
        assert_int_equal(metadata_fence(w, id), 0);
    }
    assert_shape(w, 0, "-|a,b,c||b,c|");
    assert_int_equal(metadata_start(w, "b", "b", 0), 0);
    assert_shape(w, 0, "-|a,b,c||c|b");
    assert_int_equal(metadata_start(w, "a", "a", 0), 0);
    assert_shape(w, 0, "-|a,b,c||c|b");
    assert_int_equal(metadata_start(w, "c", "c", 0), 0);
    assert_shape(w, 0, "c|a,b,c|c||b");
    assert_int_equal(metadata_alter(w, 0, "a,b,c"), 0);
    assert_shape(w, 0, "c|a,b,c|a,b,c||");
    assert_int_equal(w->s.unclean_elections, 0);
}

/* R8: a node that returns with another disk has no data, even if it was the last member. */
static void test_metadata__r8_another_disk__is_never_eligible(void **state)
{
    struct metadata_world *w = *state;

    metadata_nodes(w, 1);
    metadata_table(w, 1, 1, NULL);
    state_node(&w->s, "a", NULL)->disk = 1;
    assert_int_equal(metadata_fence(w, "a"), 0);
    assert_int_equal(
        metadata_run(w,
                     "{\"op\":\"node.register\",\"takeover\":0,\"id\":\"a\",\"rack\":\"\","
                     "\"incarnation\":\"99\",\"clean_epoch\":%d,\"disk\":\"2\","
                     "\"endpoints\":[]}",
                     (int)metadata_epoch(w, "a")),
        0);
    assert_shape(w, 0, "-|a|||");
    assert_int_equal(
        metadata_run(w, "{\"op\":\"partition.recover\",\"table\":\"t\",\"partition\":0}"), 0);
    assert_shape(w, 0, "a|a|a||");
    assert_int_equal(w->s.unclean_elections, 1);
}

/* R9: a new process waits until the former epoch is fenced. The same process may repeat its request
 * and gets the same epoch. An old epoch is never accepted. */
static void test_metadata__r9_fast_restart__waits_for_the_fence(void **state)
{
    struct metadata_world *w = *state;
    uint64_t old, version;

    metadata_nodes(w, 3);
    metadata_table(w, 3, 2, NULL);
    old = metadata_epoch(w, "a");
    version = w->s.version;
    assert_int_equal(metadata_start(w, "a", "a", 0), KVS_EBUSY);
    assert_int_equal(metadata_again(w, "a"), 0);
    assert_int_equal(w->value, old);
    assert_int_equal(w->s.version, version);
    assert_int_equal(metadata_fence(w, "a"), 0);
    assert_int_equal(metadata_start(w, "a", "a", 0), 0);
    assert_true(w->value > old);
    assert_shape(w, 0, "b|a,b,c|b,c||"); /* it has to catch up first */
    assert_int_equal(
        metadata_run(w, "{\"op\":\"node.fence\",\"id\":\"a\",\"node_epoch\":%d}", (int)old),
        KVS_ESTATE);
    assert_int_equal(state_node(&w->s, "a", NULL)->state, NODE_ACTIVE);
}

/* R9: within one process the former incarnation has certainly ended. */
static void test_metadata__r9_takeover__fences_and_registers(void **state)
{
    struct metadata_world *w = *state;

    metadata_nodes(w, 1);
    metadata_table(w, 1, 1, NULL);
    assert_int_equal(metadata_run(w, "{\"op\":\"node.register\",\"id\":\"a\",\"rack\":\"a\","
                                     "\"incarnation\":\"99\",\"takeover\":1,\"endpoints\":[]}"),
                     0);
    assert_shape(w, 0, "a|a|a||");
    assert_int_equal(metadata_partition(w, 0)->leader_epoch, 2);
    assert_int_equal(metadata_partition(w, 0)->partition_epoch, 2);
}

/* ---- R13, R15: leaderships ------------------------------------------------------------------- */

/* R13: a node that shuts down leads nothing, stays in sync, and enters no ISR. */
static void test_metadata__r13_shutdown__leads_nothing(void **state)
{
    struct metadata_world *w = *state;

    metadata_nodes(w, 3);
    metadata_table(w, 3, 2, "\"partitions\":6");
    assert_int_equal(metadata_run(w, "{\"op\":\"node.shutdown\",\"id\":\"a\",\"node_epoch\":%d}",
                                  (int)metadata_epoch(w, "a")),
                     0);
    for (uint32_t i = 0; i < 6; i++) {
        assert_int_not_equal(metadata_partition(w, i)->leader, 0);
        assert_int_equal(state_count_in(metadata_partition(w, i), IN_ISR), 3);
    }
    assert_int_equal(state_leads_movable(&w->s, 0), 0);
    assert_shape(w, 0, "b|a,b,c|a,b,c||");
    assert_int_equal(metadata_alter(w, 0, "b,c"), 0);
    assert_int_equal(metadata_alter(w, 0, "a,b,c"), 0);
    assert_shape(w, 0, "b|a,b,c|b,c||");
    assert_int_equal(metadata_fence(w, "a"), 0);
    assert_int_equal(metadata_start(w, "a", "a", 1), 0);
    assert_int_equal(state_node(&w->s, "a", NULL)->state, NODE_ACTIVE);
}

/* R13: partitions that no other node can lead stay until one can. */
static void test_metadata__r13_drain__moves_when_another_is_in_sync(void **state)
{
    struct metadata_world *w = *state;

    metadata_nodes(w, 2);
    metadata_table(w, 2, 1, NULL);
    assert_int_equal(metadata_alter(w, 0, "a"), 0);
    assert_int_equal(metadata_run(w, "{\"op\":\"node.drain\",\"id\":\"a\",\"now\":5}"), 0);
    assert_shape(w, 0, "a|a,b|a||");
    assert_int_equal(state_job(&w->s, w->value)->state, JOB_RUNNING);
    assert_int_equal(state_job_left(&w->s, state_job(&w->s, w->value)), 1);
    assert_int_equal(metadata_alter(w, 0, "a,b"), 0);
    assert_shape(w, 0, "b|a,b|a,b||");
    assert_int_equal(w->s.jobs[0].state, JOB_DONE);
    assert_int_equal(state_node(&w->s, "a", NULL)->state, NODE_DRAINING);
    /* After a restart it is still draining, until that is undone. */
    assert_int_equal(metadata_fence(w, "a"), 0);
    assert_int_equal(metadata_start(w, "a", "a", 1), 0);
    assert_int_equal(state_node(&w->s, "a", NULL)->state, NODE_DRAINING);
    assert_int_equal(metadata_run(w, "{\"op\":\"node.undrain\",\"id\":\"a\"}"), 0);
    assert_int_equal(state_node(&w->s, "a", NULL)->state, NODE_ACTIVE);
}

/* R15: preferred replicas that are in sync become leaders again, a limited number at a time. */
static void test_metadata__r15_prefer__gives_leaderships_back(void **state)
{
    struct metadata_world *w = *state;
    char isr[] = "a,b,c";
    uint32_t back = 0;

    metadata_nodes(w, 3);
    metadata_table(w, 3, 2, "\"partitions\":9");
    assert_int_equal(metadata_fence(w, "a"), 0);
    assert_int_equal(metadata_again(w, "a"), 0);
    assert_int_equal(state_leader_imbalance(&w->s), 0); /* it is not in sync yet */
    for (uint32_t i = 0; i < 9; i++) {
        assert_int_equal(metadata_alter(w, i, isr), 0);
    }
    assert_int_equal(state_leader_imbalance(&w->s), 100);
    assert_int_equal(metadata_run(w, "{\"op\":\"leaders.prefer\",\"max\":2}"), 0);
    assert_int_equal(w->value, 2);
    assert_int_equal(state_leader_imbalance(&w->s), 33);
    assert_int_equal(metadata_run(w, "{\"op\":\"leaders.prefer\",\"table\":\"t\"}"), 0);
    assert_int_equal(w->value, 1);
    assert_int_equal(state_leader_imbalance(&w->s), 0);
    for (uint32_t i = 0; i < 9; i++) {
        const struct meta_partition *p = metadata_partition(w, i);

        assert_int_equal(p->leader, p->replicas[0]);
        back += p->leader == 0;
    }
    assert_int_equal(back, 3);
    assert_int_equal(metadata_run(w, "{\"op\":\"leaders.prefer\",\"table\":\"x\"}"), KVS_ENOTFOUND);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, metadata_setup, metadata_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(test_metadata__r6_fenced_below_min_isr__goes_to_the_elr),
        CASE(test_metadata__r6_isr_is_large_enough__empties_the_elr),
        CASE(test_metadata__r6_leader_shrinks__elr_holds_who_went),
        CASE(test_metadata__r6_lower_min_isr__empties_the_elr),
        CASE(test_metadata__r5_any_mismatch__changes_nothing),
        CASE(test_metadata__r5_isr_without_its_leader__is_refused),
        CASE(test_metadata__r8_disk_not_told__is_remembered),
        CASE(test_metadata__r5_leader_without_disk__shrinks_nothing),
        CASE(test_metadata__r5_same_isr__new_partition_epoch),
        CASE(test_metadata__r7_leader_lost__least_leading_of_the_isr),
        CASE(test_metadata__r7_isr_empty__live_elr_member_leads),
        CASE(test_metadata__r7_single_member_isr__leads_again),
        CASE(test_metadata__r7_manual__waits_for_an_operator),
        CASE(test_metadata__r7_balanced__takes_the_last_known),
        CASE(test_metadata__r7_proactive__takes_any_live_replica),
        CASE(test_metadata__r8_restart__marker_decides_about_the_elr),
        CASE(test_metadata__r8_unheard_registration__stays_eligible),
        CASE(test_metadata__r8_same_process__stays_eligible),
        CASE(test_metadata__r8_whole_cluster_killed__comes_back),
        CASE(test_metadata__r8_another_disk__is_never_eligible),
        CASE(test_metadata__r9_fast_restart__waits_for_the_fence),
        CASE(test_metadata__r9_takeover__fences_and_registers),
        CASE(test_metadata__r13_shutdown__leads_nothing),
        CASE(test_metadata__r13_drain__moves_when_another_is_in_sync),
        CASE(test_metadata__r15_prefer__gives_leaderships_back),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
