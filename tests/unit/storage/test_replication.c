/* SPDX-License-Identifier: MIT
 *
 * The rules of replication in the storage service; each test is named after its rule. Those of the
 * metadata service are in test_metadata_rules.c. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "engine/state.h"
#include "replica/wire.h"
#include "replica_world.h"

static struct replica_world w;

static int setup(void **state)
{
    (void)state;
    replica_world_open(&w, 1, 0, 2);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    replica_world_close(&w);
    return 0;
}

/* Lets time pass while no call of a follower arrives. */
static void silence(uint64_t ms)
{
    for (uint64_t i = 0; i < ms; i += 100) {
        replica_lose_all(&w);
        replica_time(&w, 100);
    }
    replica_lose_all(&w);
}

/* Delivers all messages and completes all appends without letting time pass, except for messages of
 * this method or from this node. */
static void settle_but(const char *method, uint32_t from)
{
    uint32_t more = 1;

    while (more) {
        more = 0;
        for (uint32_t i = 0; i < w.message_count; i++) {
            if (strcmp(w.messages[i].method, method) != 0 && w.messages[i].from != from) {
                replica_deliver(&w, i);
                more = 1;
                break;
            }
        }
        for (uint32_t i = 0; i < REPLICAS; i++) {
            more += (uint32_t)replica_journal_step(&w, i);
        }
    }
}

/* Lets time pass, delivers all messages and completes all appends. */
static void pass(uint64_t ms)
{
    for (uint64_t i = 0; i < ms; i += 100) {
        replica_time(&w, 100);
        replica_upkeep(&w, 0);
        replica_settle(&w);
    }
}

/* Node 2 has left the ISR and may return. Its earlier calls are lost. */
static void leave_isr(void)
{
    replica_settle(&w);
    replica_fence(&w, 2);
    w.fenced = 0;
    replica_maps(&w);
}

/* Node 2 has everything needed for the ISR, and its leader is about to request that. */
static void want_alter(void)
{
    leave_isr();
    for (uint32_t i = 0; i < 50 && !replica_asks_to_alter(&w); i++) {
        settle_but("partitions.alter", REPLICAS);
        replica_time(&w, 20);
    }
    assert_true(replica_asks_to_alter(&w));
}

/* ---- the high watermark ---------------------------------------------------------------------- */

/* R1: a member being added already counts, because it may be elected as soon as the metadata
 * service has agreed. */
static void test_replication__r1_member_being_added__is_waited_for(void **state)
{
    uint64_t was;

    (void)state;
    want_alter();
    was = replica_hw(&w, 0);
    w.node[2].stuck = 1;
    replica_put_text(&w, "k", "v");
    settle_but("partitions.alter", REPLICAS);
    assert_int_equal(partition_durable(replica_partition(&w, 1)), replica_leo(&w, 0));
    assert_int_equal(w.isr, 3);
    assert_int_equal(replica_hw(&w, 0), was);
    w.node[2].stuck = 0;
    settle_but("partitions.alter", REPLICAS);
    assert_int_equal(replica_hw(&w, 0), replica_leo(&w, 0));
    assert_true(replica_heal(&w));
}

/* R5: a refused member no longer counts once the leader has given it up, and it is not requested
 * again. */
static void test_replication__r5_refused__is_given_up(void **state)
{
    uint32_t altered;

    (void)state;
    want_alter();
    w.node[2].stuck = 1;
    replica_put_text(&w, "k", "v");
    settle_but("partitions.alter", REPLICAS);
    assert_true(replica_hw(&w, 0) < replica_leo(&w, 0));
    w.fenced = 4;
    altered = w.alter_count;
    replica_settle(&w);
    assert_int_equal(w.isr, 3);
    assert_int_equal(w.alter_count, altered + 1); /* the ISR as it was before */
    assert_int_equal(replica_hw(&w, 0), replica_leo(&w, 0));
    w.node[2].stuck = 0;
    w.fenced = 0; /* it was never down: it enters when the leader asks again ten seconds later */
    pass(9900);
    assert_int_equal(w.alter_count, altered + 1);
    pass(600);
    assert_int_equal(w.isr, 7);
    assert_true(replica_heal(&w));
}

/* A change whose result is unknown is requested again after a pause. */
static void test_replication__r5_no_answer__asked_again_after_half_a_second(void **state)
{
    (void)state;
    want_alter();
    for (int i = 0; i < 3; i++) {
        replica_lose(&w, replica_find(&w, "partitions.alter", 0));
        replica_time(&w, 400);
        replica_upkeep(&w, 0);
        assert_false(replica_asks_to_alter(&w));
        replica_time(&w, 200);
        replica_upkeep(&w, 0);
        assert_true(replica_asks_to_alter(&w));
    }
    assert_true(replica_heal(&w));
}

/* R12: the answer to a repeated change of the ISR may arrive after a replica was added and before
 * the map that contains it. The leader still takes the replicas from that map. */
static void test_replication__r12_replica_came_before_the_map__is_known(void **state)
{
    struct placement *pl = &w.node[0].placement;

    (void)state;
    leave_isr();
    pl->replica_count = 2;
    w.partition_epoch++;
    replica_map(&w, 0);
    assert_int_equal(replica_part(&w, 0)->lead->count, 2);
    pl->replica_count = 3;
    replica_part(&w, 0)->lead->partition_epoch = ++w.partition_epoch;
    assert_true(replica_heal(&w));
}

/* R1: a leader learns of a higher min ISR from the response to a change of its ISR. An older map
 * that arrives later does not lower it again: writes would be committed with too few replicas. */
static void test_replication__r1_min_isr_was_raised__older_map_changes_nothing(void **state)
{
    (void)state;
    w.min_isr = 3;
    w.node[2].stuck = 1;
    replica_put_text(&w, "k", "v");
    pass(11000);
    assert_int_equal(w.isr, 3);
    kvs_mock_enter(w.node[0].mock, REPLICA_LOOP);
    roles_take(&w.node[0].s->loops[REPLICA_LOOP], &w.node[0].table, w.node[0].parts[0]);
    assert_false(replica_put(&w, 0, "k", kvs_slice_str("too few"), 0));
    w.min_isr = 2;
    w.node[2].stuck = 0;
    assert_true(replica_heal(&w));
}

/* The leader's journal keeps what a silent follower lacks for five minutes. */
static void test_replication__silent_follower__its_records_are_kept_for_a_while(void **state)
{
    uint64_t from;

    (void)state;
    replica_settle(&w);
    from = replica_leo(&w, 2);
    replica_crash(&w, 2);
    replica_fence(&w, 2);
    replica_map(&w, 0);
    replica_map(&w, 1);
    replica_put_text(&w, "k", "v");
    pass(290000);
    assert_int_equal(w.node[0].journal.held, from);
    pass(11000);
    assert_int_equal(w.node[0].journal.held, replica_leo(&w, 0));
    assert_true(replica_restart(&w, 2));
    w.fenced = 0;
    assert_true(replica_heal(&w));
}

/* R5: the request is refused because the follower registered again. However long the answer takes,
 * no second request is on its way that could be accepted behind the leader's back. */
static void test_replication__r5_slow_refusal__loses_nothing(void **state)
{
    (void)state;
    want_alter();
    replica_crash(&w, 2);
    assert_true(replica_restart(&w, 2));
    replica_maps(&w);
    settle_but("partitions.alter", REPLICAS); /* the leader learns the new epoch */
    replica_time(&w, 600);
    replica_upkeep(&w, 0);
    w.node[2].stuck = 1;
    replica_put_text(&w, "k", "v");
    settle_but("partitions.alter", REPLICAS);
    replica_deliver(&w, replica_find(&w, "partitions.alter", 0));
    assert_false(replica_asks_to_alter(&w));
    replica_deliver(&w, replica_find(&w, "partitions.alter", 1));
    assert_int_equal(w.isr, 3);
    assert_true(replica_hw(&w, 0) < replica_leo(&w, 0)); /* until the refusal is confirmed */
    w.node[2].stuck = 0;
    assert_true(replica_heal(&w));
    assert_true(replica_has(&w, 2, "k", "v"));
}

/* R2: with too few replicas, new writes are refused immediately, and the outcome of those in
 * progress is unknown after their timeout. */
static void test_replication__r2_too_few_replicas__refused_or_unknown(void **state)
{
    (void)state;
    replica_put_text(&w, "a", "on its way");
    replica_lose_all(&w);
    w.last_rc = 0;
    replica_fence(&w, 1);
    replica_fence(&w, 2);
    replica_map(&w, 0);
    assert_false(replica_put(&w, 0, "b", kvs_slice_str("refused"), 0));
    while (replica_journal_step(&w, 0)) {
    }
    assert_true(replica_has(&w, 0, "a", NULL));
    silence(10500);
    replica_upkeep(&w, 0);
    assert_int_equal(w.last_rc, KVS_ETIMEDOUT);
    w.fenced = 0;
    assert_true(replica_heal(&w));
    assert_true(replica_has(&w, 1, "a", "on its way")); /* it was committed later */
    assert_true(replica_has(&w, 1, "b", NULL));
}

/* R4: a replica does not enter the ISR before it has what is committed. */
static void test_replication__r4_behind__does_not_enter(void **state)
{
    (void)state;
    replica_settle(&w);
    replica_crash(&w, 2);
    replica_fence(&w, 2);
    assert_true(replica_restart(&w, 2));
    replica_map(&w, 0);
    replica_map(&w, 1);
    replica_put_text(&w, "k", "v");
    settle_but("partitions.alter", 2);
    assert_int_equal(replica_hw(&w, 0), replica_leo(&w, 0));
    w.node[2].stuck = 1; /* it receives the record but does not store it */
    replica_map(&w, 2);
    settle_but("partitions.alter", REPLICAS);
    assert_true(replica_leo(&w, 2) == replica_leo(&w, 0));
    assert_false(replica_asks_to_alter(&w));
    w.node[2].stuck = 0;
    settle_but("partitions.alter", REPLICAS);
    assert_true(replica_asks_to_alter(&w));
    assert_true(replica_heal(&w));
}

/* R10: records that only a former leader has are truncated, also in memory. */
static void test_replication__r10_tail_of_a_former_leader__is_cut(void **state)
{
    (void)state;
    replica_put_text(&w, "a", "1");
    replica_settle(&w);
    replica_put_text(&w, "a", "2");
    replica_put_text(&w, "b", "2");
    replica_lose_all(&w);
    while (replica_journal_step(&w, 0)) {
    }
    replica_lose_all(&w);
    assert_true(replica_leo(&w, 0) > replica_leo(&w, 1));
    replica_elect(&w, 1);
    replica_maps(&w);
    replica_put_text(&w, "c", "3");
    assert_true(replica_heal(&w));
    assert_true(replica_has(&w, 0, "a", "1"));
    assert_true(replica_has(&w, 0, "b", NULL));
    assert_true(replica_has(&w, 0, "c", "3"));
}

/* R11: a new leader writes a record of its own first. Until that is committed, nothing counts as
 * committed, not even earlier records. */
static void test_replication__r11_new_leader__commits_its_own_record_first(void **state)
{
    uint64_t was;

    (void)state;
    replica_put_text(&w, "a", "1");
    replica_settle(&w);
    was = replica_leo(&w, 1);
    replica_elect(&w, 1);
    replica_map(&w, 1);
    while (replica_journal_step(&w, 1)) {
    }
    assert_int_equal(replica_leo(&w, 1), was + 1);
    assert_int_equal(partition_epoch_start(replica_partition(&w, 1)), was);
    assert_true(replica_hw(&w, 1) <= was);
    replica_maps(&w);
    replica_settle(&w);
    assert_int_equal(replica_hw(&w, 1), was + 1);
}

/* R14: there are no strong reads after the lease, whatever the map contains. */
static void test_replication__r14_lease__ends_in_time(void **state)
{
    struct storage *s = w.node[0].s;

    (void)state;
    assert_false(lead_lease(replica_part(&w, 0))); /* it never had one */
    atomic_store(&s->lease_until_ns, kvs_mono_ns(&w.node[0].host) + 2000000000u);
    assert_true(lead_lease(replica_part(&w, 0)));
    replica_time(&w, 1999);
    assert_true(lead_lease(replica_part(&w, 0)));
    replica_time(&w, 1);
    assert_false(lead_lease(replica_part(&w, 0)));
    assert_int_equal(partition_role(replica_partition(&w, 0)), PARTITION_LEADER);
}

#define WAITS 1

static void on_confirmed(void *result, int rc)
{
    *(int *)result = rc;
}

/* A read of node 0, which has no lease. */
static void confirm(int *ret_result)
{
    *ret_result = WAITS;
    kvs_mock_enter(w.node[0].mock, REPLICA_LOOP);
    assert_true(partition_may_confirm(replica_partition(&w, 0)));
    assert_int_equal(partition_confirm(replica_partition(&w, 0), on_confirmed, ret_result), 0);
}

/* R14: only a record that followers cannot have had confirms a read. */
static void test_replication__r14_no_lease__reads_of_a_round_share_a_new_record(void **state)
{
    int first, second;
    uint64_t was;

    (void)state;
    replica_put_text(&w, "a", "1");
    replica_time(&w, 10);
    was = replica_leo(&w, 0);
    confirm(&first);
    confirm(&second);
    assert_int_equal(replica_leo(&w, 0), was + 1);
    assert_int_equal(first, WAITS);
    assert_true(replica_heal(&w));
    assert_int_equal(first, 0);
    assert_int_equal(second, 0);
}

static void test_replication__r14_no_lease_and_no_follower__reads_are_refused(void **state)
{
    int result;

    (void)state;
    confirm(&result);
    silence(WRITE_WAIT_MS + 100);
    replica_upkeep(&w, 0);
    assert_int_equal(result, KVS_EUNREACHABLE);
    assert_false(partition_may_confirm(replica_partition(&w, 0)));
    assert_true(replica_heal(&w));
    assert_true(partition_may_confirm(replica_partition(&w, 0)));
}

/* The high watermark of the next leader passes the offset for which the read has waited. */
static void test_replication__r14_no_lease_and_replaced__read_fails(void **state)
{
    int result;

    (void)state;
    replica_elect(&w, 1);
    replica_map(&w, 1);
    replica_map(&w, 2);
    confirm(&result);
    replica_settle(&w);
    assert_int_equal(result, WAITS);
    replica_map(&w, 0);
    assert_true(replica_heal(&w));
    assert_int_equal(result, KVS_EUNREACHABLE);
}

/* R16: an expired item is gone on all replicas, whether or not it was removed, and does not return
 * after a failover. The removal is written to the log. */
static void test_replication__r16_expired__is_not_resurrected(void **state)
{
    uint64_t before;

    (void)state;
    assert_true(replica_put(&w, 0, "k", kvs_slice_str("v"), kvs_now_ms(&w.node[0].host) + 60000));
    assert_true(replica_heal(&w));
    assert_true(replica_has(&w, 1, "k", "v"));
    replica_time(&w, 60001);
    for (uint32_t i = 0; i < REPLICAS; i++) {
        assert_true(replica_has(&w, i, "k", NULL));
    }
    replica_elect(&w, 1);
    replica_maps(&w);
    replica_settle(&w);
    assert_true(replica_has(&w, 1, "k", NULL));
    before = replica_leo(&w, 1);
    replica_upkeep(&w, 0); /* a follower removes nothing by itself */
    replica_upkeep(&w, 2);
    assert_int_equal(replica_leo(&w, 1), before);
    replica_upkeep(&w, 1);
    assert_int_equal(replica_leo(&w, 1), before + 1);
    assert_true(replica_heal(&w));
    for (uint32_t i = 0; i < REPLICAS; i++) {
        struct partition_stats st;

        partition_stats(replica_partition(&w, i), &st);
        assert_int_equal(st.item_count, 0);
    }
}

/* ---- the ISR --------------------------------------------------------------------------------- */

/* R3: a new leader does not remove healthy followers before their first fetch. */
static void test_replication__r3_new_leader__gives_followers_their_time(void **state)
{
    (void)state;
    silence(60000); /* what the former leader knew about them is outdated */
    replica_elect(&w, 1);
    replica_maps(&w);
    while (replica_journal_step(&w, 1)) {
    }
    silence(9500);
    replica_upkeep(&w, 1);
    assert_false(replica_asks_to_alter(&w));
    silence(1000);
    replica_upkeep(&w, 1);
    assert_true(replica_asks_to_alter(&w));
    assert_true(replica_heal(&w));
}

/* A client that reads from a follower sees committed data within 20 ms, whichever replica confirmed
 * it last. The follower does not have to wait until its poll ends. */
static void test_replication__committed_after_a_poll_began__followers_hear(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < 4; i++) {
        replica_put_text(&w, "a", "1");
        replica_settle(&w);
        replica_time(&w, 25);
        replica_settle(&w);
        assert_int_equal(replica_hw(&w, 0), replica_leo(&w, 0));
        assert_int_equal(replica_hw(&w, 1), replica_leo(&w, 0));
        assert_int_equal(replica_hw(&w, 2), replica_leo(&w, 0));
    }
}

/* A follower sends a fetch to a node as soon as it learns that the node leads, even if an earlier
 * fetch still waits there. */
static void test_replication__leader_again__asked_beside_a_call_that_waits(void **state)
{
    uint32_t asked = 0;

    (void)state;
    for (int leader = 1; leader >= 0; leader--) {
        replica_elect(&w, leader);
        replica_maps(&w);
    }
    for (uint32_t i = 0; i < w.message_count; i++) {
        const struct message *m = &w.messages[i];

        asked += m->from == 2 && m->to == 0 && strcmp(m->method, "replica.fetch") == 0;
    }
    assert_int_equal(asked, 2);
    assert_true(replica_heal(&w));
}

/* R5: a leader cannot be missing from its own ISR if the metadata service changes the ISR while the
 * leader requests a smaller one. The test environment fails a test whose leader requests an ISR
 * without itself. */
static void test_replication__r5_race_in_shrink__leader_stays(void **state)
{
    (void)state;
    silence(11000);
    replica_upkeep(&w, 0);
    assert_true(replica_asks_to_alter(&w));
    replica_fence(&w, 2);
    replica_settle(&w); /* refused, because the request has an older partition epoch */
    assert_int_equal(w.isr, 3);
    replica_map(&w, 0);
    silence(600);
    replica_upkeep(&w, 0);
    replica_deliver(&w, replica_find(&w, "partitions.alter", 0));
    assert_int_equal(w.isr, 1);
    w.fenced = 0;
    assert_true(replica_heal(&w));
}

/* R7: the only member of an ISR is elected again. */
static void test_replication__r7_single_member_isr__leads_again(void **state)
{
    (void)state;
    replica_put_text(&w, "k", "v");
    replica_settle(&w);
    replica_fence(&w, 1);
    replica_fence(&w, 2);
    replica_crash(&w, 0);
    replica_elect(&w, -1);
    replica_maps(&w);
    assert_true(replica_restart(&w, 0));
    replica_elect(&w, 0);
    replica_maps(&w);
    assert_int_equal(partition_role(replica_partition(&w, 0)), PARTITION_LEADER);
    w.fenced = 0;
    assert_true(replica_heal(&w));
    assert_true(replica_has(&w, 2, "k", "v"));
}

/* R3: a leader whose disk is gone can no longer shrink the ISR. The others stay in sync, so one of
 * them can lead. */
static void test_replication__r3_leader_without_disk__shrinks_nothing(void **state)
{
    (void)state;
    w.node[0].stuck = 1;
    replica_put_text(&w, "k", "v");
    replica_settle(&w); /* the followers have it, but the leader's journal does not */
    assert_int_equal(replica_leo(&w, 1), replica_leo(&w, 0));
    kvs_mock_enter(w.node[0].mock, REPLICA_LOOP);
    journal_fail(&w.node[0].journal, KVS_EIO);
    silence(11000);
    replica_upkeep(&w, 0);
    assert_false(replica_asks_to_alter(&w));
    assert_int_equal(w.isr, 7);
}

/* R4: after a fast restart the map still shows the former process of this node as leader. The new
 * one does not take that role. */
static void test_replication__r4_fast_restart__leads_not_by_an_old_map(void **state)
{
    uint64_t epoch = w.node[0].node_epoch;

    (void)state;
    replica_put_text(&w, "k", "v");
    replica_settle(&w);
    replica_crash(&w, 0);
    assert_true(replica_restart(&w, 0));
    assert_true(w.node[0].node_epoch > epoch);
    w.node[0].s->loops[REPLICA_LOOP].node_epoch = w.node[0].node_epoch;
    w.node[0].nodes[0].node_epoch = epoch;
    w.node[0].placement.leader = 0;
    w.node[0].placement.leader_epoch = w.leader_epoch;
    kvs_mock_enter(w.node[0].mock, REPLICA_LOOP);
    roles_take(&w.node[0].s->loops[REPLICA_LOOP], &w.node[0].table, w.node[0].parts[0]);
    assert_int_equal(partition_role(replica_partition(&w, 0)), PARTITION_IDLE);
    replica_fence(&w, 0);
    replica_elect(&w, 1);
    w.fenced = 0;
    replica_maps(&w);
    assert_true(replica_heal(&w));
    assert_true(replica_has(&w, 1, "k", "v"));
}

static void test_replication__recent_batches__give_way_once_committed(void **state)
{
    struct partition *p = replica_partition(&w, 0);

    (void)state;
    w.node[2].stuck = 1;
    for (int i = 0; i < 20; i++) {
        replica_put_text(&w, "k", "v");
        replica_settle(&w);
    }
    for (int is_committed = 0; is_committed < 2; is_committed++) {
        kvs_mock_enter(w.node[0].mock, REPLICA_LOOP);
        partition_slim(p);
        partition_trim_recent(p, 0);
        assert_int_equal(cache_find(&p->log, replica_leo(&w, 0) - 20) == NULL, is_committed);
        replica_fence(&w, 2);
        replica_maps(&w);
        replica_settle(&w);
    }
    w.node[2].stuck = w.fenced = 0;
    assert_true(p->log.cache_memory == 0 && replica_heal(&w)); /* from the journal */
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

static void test_replication__compressed_batches__count_as_more(void **state)
{
    enum { SIZE = 100, COUNT = 4 };
    static const uint32_t CASES[][2] = {{SIZE, COUNT}, {200 * FETCH_EXPANSION, 2}, {1 << 20, 1}};
    char log[COUNT * SIZE] = {0};

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        struct kvs_batch_header h = {.total_size = SIZE, .count = 1, .raw_size = CASES[i][0]};
        struct kvs_slice batches = kvs_slice(log, sizeof log);

        for (size_t at = 0; at < sizeof log; at += SIZE) {
            kvs_batch_seal(log + at, &h);
        }
        assert_true(fetch_batches_limit(&batches, sizeof log) >= sizeof log);
        assert_int_equal(batches.len, CASES[i][1] * SIZE);
    }
}

/* R21: a leader without history has others copy its items, but not before it has compared their
 * logs; not even if one of those ends with the record of an earlier probation. */
static void test_replication__r21_leader_without_history__gives_way_to_a_fuller_one(void **state)
{
    (void)state;
    replica_crash(&w, 2);
    replica_fence(&w, 2);
    replica_maps(&w);
    replica_put_text(&w, "k", "acknowledged");
    pass(1000);
    replica_crash(&w, 0);
    replica_fence(&w, 0);
    replica_elect(&w, 1);
    w.node[1].placement.probation_epoch = w.leader_epoch;
    replica_maps(&w);
    replica_settle(&w);
    assert_int_equal(partition_last_epoch(replica_partition(&w, 1)), w.leader_epoch);

    assert_true(replica_restart(&w, 2));
    replica_partition(&w, 2)->log.epoch_count = 0; /* as after a damaged snapshot */
    w.node[2].placement.probation_epoch = w.leader_epoch;
    w.isr = 1u << 2;
    replica_elect(&w, 2);
    replica_maps(&w);
    for (uint32_t i = 0; i < 50 && !replica_asks_to_alter(&w); i++) {
        settle_but("partitions.alter", REPLICAS);
        replica_time(&w, 20);
    }
    assert_false(part_is_lost(replica_part(&w, 1)));
    assert_string_equal(replica_part(&w, 2)->yield.id, w.node[1].id);
    assert_true(replica_has(&w, 1, "k", "acknowledged"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_replication__compressed_batches__count_as_more),
        CASE(test_replication__r1_member_being_added__is_waited_for),
        CASE(test_replication__r5_refused__is_given_up),
        CASE(test_replication__r5_slow_refusal__loses_nothing),
        CASE(test_replication__r5_no_answer__asked_again_after_half_a_second),
        CASE(test_replication__r12_replica_came_before_the_map__is_known),
        CASE(test_replication__r1_min_isr_was_raised__older_map_changes_nothing),
        CASE(test_replication__silent_follower__its_records_are_kept_for_a_while),
        CASE(test_replication__r2_too_few_replicas__refused_or_unknown),
        CASE(test_replication__r4_behind__does_not_enter),
        CASE(test_replication__r10_tail_of_a_former_leader__is_cut),
        CASE(test_replication__r11_new_leader__commits_its_own_record_first),
        CASE(test_replication__r14_lease__ends_in_time),
        CASE(test_replication__r14_no_lease__reads_of_a_round_share_a_new_record),
        CASE(test_replication__r14_no_lease_and_no_follower__reads_are_refused),
        CASE(test_replication__r14_no_lease_and_replaced__read_fails),
        CASE(test_replication__r16_expired__is_not_resurrected),
        CASE(test_replication__r3_new_leader__gives_followers_their_time),
        CASE(test_replication__committed_after_a_poll_began__followers_hear),
        CASE(test_replication__leader_again__asked_beside_a_call_that_waits),
        CASE(test_replication__r5_race_in_shrink__leader_stays),
        CASE(test_replication__r7_single_member_isr__leads_again),
        CASE(test_replication__r3_leader_without_disk__shrinks_nothing),
        CASE(test_replication__r4_fast_restart__leads_not_by_an_old_map),
        CASE(test_replication__recent_batches__give_way_once_committed),
        CASE(test_replication__r21_leader_without_history__gives_way_to_a_fuller_one),
    };

    return cmocka_run_group_tests_name("replication", tests, NULL, NULL);
}
