/* SPDX-License-Identifier: MIT
 *
 * The log of a partition on three replicas, under any schedule: one leader at a time writes, others
 * fetch, leaders change, nodes crash, recover and are rebuilt, journals are slow or full, snapshots
 * are taken. */
#include "features/procedures/procedures.h"
#include "features/transactions/steps.h"
#include "replica_logs.h"

/* ---- random schedules ------------------------------------------------------------------------ */

/* Some writes that all replicas in sync receive. */
static void go_on(void)
{
    for (uint32_t k = dice(20); k > 0; k--) {
        uint32_t i = dice(NODES);

        if (dice(3) == 0) {
            put_one();
        }
        run_round();
        (void)journal_complete(&nodes[i].journal);
        if (in_sync[i]) {
            fetch(i);
        }
        advance();
    }
}

static void step(void)
{
    uint32_t i = dice(NODES);

    switch (dice(26)) {
    case 0:
        elect_any();
        break;
    case 1:
        crash(i);
        break;
    case 2:
        snapshot(i);
        break;
    case 3: /* the leader, or the metadata service, shrinks the ISR */
        if (i != leader && isr_count() > 1) {
            in_sync[i] = 0;
        }
        break;
    case 4:
    case 5:
    case 6:
    case 7:
        put_one();
        break;
    case 8:
    case 9:
        run_round();
        break;
    case 10:
    case 11:
    case 12:
    case 13:
    case 14:
    case 15:
        (void)journal_complete(&nodes[i].journal);
        break;
    case 16: /* its disk is full for a moment */
        journal_fail(&nodes[i].journal, KVS_ENOSPC);
        (void)kvs_mock_run(w.mock, dice(400));
        break;
    case 17: /* its disk was lost, or it was away for long */
        if (i != leader && !in_sync[i]) {
            build_anew(i, go_on);
        }
        break;
    default:
        fetch(i);
        break;
    }
    advance();
}

static void run(uint32_t seed)
{
    begin(seed);
    for (uint32_t i = 0; i < 3000; i++) {
        step();
    }
    if (partition_failed(nodes[leader].p)) {
        elect_any();
    }
    end();
}

/* A write by node 0. copied: node 1 has it, too. */
static struct client_write *write_before_election(int copied)
{
    struct client_write *p = &writes[0];

    begin(1);
    heal();
    put_one();
    settle(0);
    if (copied) {
        fetch(1);
        settle(1);
    }
    assert_false(p->done);
    return p;
}

/* Node 0 leads and has a waiting write when another node is elected. It answers when it knows the
 * outcome. */
static void test_replica__write_waits_at_election__answered_as_it_ends(void **state)
{
    struct client_write *p = write_before_election(1);

    (void)state;
    elect(1); /* it has the write */
    heal();
    assert_true(p->done && last_acked[p->key[1] - '0'] > 0 && !p->refused);
    end();

    p = write_before_election(0);
    elect(1); /* it does not have the write */
    heal();
    assert_true(p->done && p->refused);
    end();

    p = write_before_election(1);
    elect(2); /* it does not have the write, so the write is truncated here */
    settle(2);
    fetch(0);
    settle(0);
    assert_int_equal(partition_leo(nodes[0].p), partition_epoch_start(nodes[2].p));
    assert_false(p->done);
    elect(1); /* it still has the write */
    heal();
    assert_true(p->done && !p->refused);
    end();
}

/* The journal is about to truncate what the new leader does not have, when the map makes this node
 * the only replica. The truncated records do not count as committed, and the log continues after
 * them. */
static void test_replica__only_replica_while_it_truncates__keeps_what_is_left(void **state)
{
    struct client_write *p = write_before_election(0);
    struct partition *only = nodes[0].p;

    (void)state;
    elect(1);
    settle(1);
    fetch(0);
    assert_non_null(nodes[0].journal.truncation);
    partition_replicated_set(only, 0);
    assert_int_equal(partition_lead(only, ++epoch), 0);
    leader = 0;
    put_one();
    run_round();
    while (journal_complete(&nodes[0].journal) > 0) {
    }
    assert_true(p->done && writes[1].done);
    assert_int_equal(partition_hw(only), partition_leo(only));
    assert_int_equal(writes[1].op.version.offset + 1, partition_leo(only));
    assert_int_equal(partition_verify(only), 0);
    finish();
}

/* A write that began while there was a single replica waits as long as any other once there are
 * several. */
static void test_replica__more_replicas_during_a_write__it_is_not_given_up(void **state)
{
    struct client_write *p = &writes[0];

    (void)state;
    begin(1);
    heal();
    (void)kvs_mock_run(w.mock, WRITE_WAIT_MS + 1);
    partition_replicated_set(nodes[0].p, 0);
    put_one();
    run_round();
    partition_replicated_set(nodes[0].p, 1);
    partition_give_up(nodes[0].p);
    assert_false(p->done);
    heal();
    assert_true(p->done && last_acked[p->key[1] - '0'] > 0);
    end();
}

/* Under load with acks=leader, there is always an append in progress. A leader still gets to its
 * next epoch, because it accepts no writes until it can begin. */
static void test_replica__next_epoch_under_load__begins(void **state)
{
    struct write_op ops[] = {op_put("a", "1"), op_put("b", "1")};
    struct request r = {.fired = 0};

    (void)state;
    begin(1);
    heal();
    kvs_arena_init(&r.arena, w.conf.host, NULL, 0);
    r.wb = (struct write_batch){.ops = ops, .count = 1, .acks = 1, .arena = &r.arena};
    r.wb.cb = on_answered;
    assert_int_equal(partition_write(nodes[0].p, &r.wb), 0);
    run_round();
    assert_int_equal(partition_lead(nodes[0].p, epoch + 1), KVS_EBUSY);
    r.wb.ops = &ops[1];
    assert_int_equal(partition_write(nodes[0].p, &r.wb), KVS_ENOTLEADER);
    assert_int_equal(journal_complete(&nodes[0].journal), 1);
    assert_true(r.fired == 1 && r.rc == 0);
    elect(0);
    assert_int_equal(partition_role(nodes[0].p), PARTITION_LEADER);
    heal();
    request_fini(&r);
    end();
}

static void on_looked(struct write_batch *wb, int rc)
{
    assert_int_equal(rc, 0);
    KVS_CONTAINER_OF(wb, struct request, wb)->fired++;
}

/* R14: a write that changed nothing reports what is committed, so it is a read and needs the lease.
 * Without a lease another leader may have changed that. */
static void test_replica__r14_write_that_only_looks__needs_the_lease(void **state)
{
    struct write_op ops[] = {op_of(WRITE_DELETE, "none"), op_of(WRITE_GET, "none")};

    (void)state;
    begin(1);
    for (uint32_t i = 0; i < 2 * KVS_ARRAY_COUNT(ops); i++) {
        struct write_op *op = &ops[i / 2];
        struct request r = {.fired = 0};

        heal();
        lease_held = i % 2 == 0;
        r.wb = (struct write_batch){.ops = op, .count = 1, .acks = 2, .arena = &r.arena};
        r.wb.cb = on_looked;
        kvs_arena_init(&r.arena, w.conf.host, NULL, 0);
        assert_int_equal(partition_write(nodes[0].p, &r.wb), lease_held ? 0 : KVS_ENOTLEADER);
        assert_int_equal(r.fired, lease_held);
        assert_true(!lease_held || op->result == WRITE_NOT_FOUND);
        request_fini(&r);
    }
    lease_held = 1;
    end();
}

static void on_outcome(struct write_batch *wb, int rc)
{
    assert_int_not_equal(rc, 0);
    KVS_CONTAINER_OF(wb, struct request, wb)->fired++;
}

/* The same applies to a write that waited while another node led, even if this node leads again. */
static void test_replica__r14_another_led_meanwhile__what_was_seen_is_not_told(void **state)
{
    struct write_op op = op_of(WRITE_DELETE, "none");
    struct request r = {.fired = 0};

    (void)state;
    (void)write_before_election(1);
    r.wb = (struct write_batch){.ops = &op, .count = 1, .acks = 2, .arena = &r.arena};
    r.wb.cb = on_outcome;
    kvs_arena_init(&r.arena, w.conf.host, NULL, 0);
    assert_int_equal(partition_write(nodes[0].p, &r.wb), 0);
    assert_int_equal(r.fired, 0); /* it read something that is not committed */
    elect(1);
    elect(0);
    heal();
    assert_int_equal(r.fired, 1);
    request_fini(&r);
    end();
}

/* A batch of gets needs the same as a GET: the lease, but no other replicas in sync. If an item has
 * expired and its next version is not committed, the result is undecided. */
static void test_replica__gets_alone__depend_on_no_write(void **state)
{
    struct write_op old[] = {op_put("kept", "old"), op_put("gone", "old")};
    struct write_op new[] = {op_put("kept", "new"), op_put("gone", "new")};
    struct write_op gets[] = {op_of(WRITE_GET, "kept"), op_of(WRITE_GET, "gone"),
                              op_of(WRITE_GET, "none")};
    struct request r = {.fired = 0}, waits = {.fired = 0};

    (void)state;
    begin(1);
    heal();
    old[1].expires_at_ms = world_now(&w) + 1000;
    kvs_arena_init(&r.arena, w.conf.host, NULL, 0);
    kvs_arena_init(&waits.arena, w.conf.host, NULL, 0);
    r.wb = (struct write_batch){.ops = old, .count = 2, .acks = 2, .arena = &r.arena};
    r.wb.cb = on_answered;
    assert_int_equal(partition_write(nodes[0].p, &r.wb), 0);
    heal();
    assert_int_equal(r.fired, 1);
    waits.wb = (struct write_batch){.ops = new, .count = 2, .acks = 2, .arena = &waits.arena};
    waits.wb.cb = on_answered;
    assert_int_equal(partition_write(nodes[0].p, &waits.wb), 0);
    partition_refuse_all(nodes[0].p, 1);
    (void)kvs_mock_run(w.mock, 1000);
    r.wb = (struct write_batch){.ops = gets, .count = 3, .acks = 2, .reads = 1, .arena = &r.arena};
    r.wb.cb = on_answered;
    lease_held = 0;
    assert_int_equal(partition_write(nodes[0].p, &r.wb), KVS_ENOTLEADER);
    lease_held = 1;
    assert_int_equal(partition_write(nodes[0].p, &r.wb), 0);
    assert_int_equal(r.fired, 2);
    assert_int_equal(waits.fired, 0);
    assert_int_equal(gets[0].result, WRITE_GOT);
    assert_true(kvs_slice_eq_str(gets[0].got.value, "old"));
    assert_int_equal(gets[1].result, WRITE_UNDECIDED);
    assert_int_equal(gets[2].result, WRITE_NOT_FOUND);
    partition_refuse_all(nodes[0].p, 0);
    heal();
    assert_int_equal(waits.fired, 1);
    request_fini(&r);
    request_fini(&waits);
    end();
}

/* A repeated write that is committed may be answered by any replica, because no other leader can
 * undo it. Together with a read it needs the lease. */
static void test_replica__repeat_of_a_committed_write__needs_no_lease(void **state)
{
    struct write_op ops[] = {op_put("k", "v"), op_of(WRITE_GET, "k")};

    (void)state;
    begin(1);
    for (uint32_t count = 1; count <= 2; count++) {
        for (int repeat = 0; repeat < 2; repeat++) {
            struct request r = {.fired = 0};

            lease_held = !repeat;
            r.wb = (struct write_batch){.ops = ops, .count = count, .acks = 2, .arena = &r.arena};
            r.wb.idempotency_key = kvs_slice_str(count == 1 ? "write" : "both");
            r.wb.cb = on_answered;
            kvs_arena_init(&r.arena, w.conf.host, NULL, 0);
            assert_int_equal(partition_write(nodes[0].p, &r.wb), 0);
            heal();
            assert_int_equal(r.fired, 1);
            assert_int_equal(r.rc, repeat && count == 2 ? KVS_ENOTLEADER : 0);
            assert_int_equal(r.wb.replayed, repeat);
            request_fini(&r);
        }
    }
    lease_held = 1;
    end();
}

/* R16: the former leader may still answer that an item has expired. If a new leader accepted a
 * write to the item before the deadline and committed it afterwards, the item would return. */
static void test_replica__r16_expires_at_a_change_of_leaders__write_comes_again(void **state)
{
    struct write_op ops[] = {op_put("soon", "1"), op_put("late", "1"), op_put("never", "1")};
    struct request r = {.fired = 0};

    (void)state;
    begin(1);
    heal();
    ops[0].expires_at_ms = world_now(&w) + WRITE_WAIT_MS;
    ops[1].expires_at_ms = world_now(&w) + WRITE_WAIT_MS + 1;
    r.wb = (struct write_batch){.ops = ops, .count = 3, .acks = 2, .arena = &r.arena};
    r.wb.cb = on_answered;
    kvs_arena_init(&r.arena, w.conf.host, NULL, 0);
    assert_int_equal(partition_write(nodes[0].p, &r.wb), 0);
    heal();
    elect(1);
    assert_int_equal(partition_write(nodes[1].p, &r.wb), KVS_ECONFLICT);
    r.wb.ops = &ops[1];
    r.wb.count = 2;
    assert_int_equal(partition_write(nodes[1].p, &r.wb), 0);
    heal();
    r.wb.ops = ops;
    r.wb.count = 3;
    assert_int_equal(partition_write(nodes[1].p, &r.wb), 0);
    heal();
    assert_int_equal(ops[0].result, WRITE_REPLACED);
    assert_int_equal(r.fired, 3);
    request_fini(&r);
    end();
}

static int look(void *state, struct kvs_txn *txn, struct kvs_slice input, struct kvs_buf *output,
                struct kvs_error *err)
{
    struct kvs_txn_item item;

    (void)state;
    (void)output;
    (void)err;
    assert_false(txn->peek(txn, input, &item));
    return 0;
}

static void on_unexpected(struct write_batch *wb, int rc)
{
    (void)wb;
    fail_msg("answered with %d", rc);
}

/* Returns how a procedure that looks for the key is answered. */
static int look_with_procedure(struct partition *p, const char *key, struct kvs_arena *arena)
{
    static const struct kvs_procedure_ops LOOK = {.size = sizeof LOOK, .run = look};
    struct procedure_call call = {.wb = {.acks = 2, .arena = arena, .cb = on_unexpected},
                                  .procedure.ops = &LOOK,
                                  .input = kvs_slice_str(key),
                                  .is_read_only = 1};

    assert_int_equal(partition_run(p, &call), 0);
    return partition_answer(p, &call);
}

/* R16: a leader that cannot commit lacks the renewal of an item, and the leader that has it is
 * elected again. No kind of read may have reported in between that the item has expired. */
static void test_replica__r16_renewal_survives_another_leader__never_seen_expired(void **state)
{
    struct write_op put = op_put("lock", "1"), get = op_of(WRITE_GET, "lock");
    struct request r = {.fired = 0}, renewal = {.fired = 0};
    struct item_view item;

    (void)state;
    begin(1);
    heal();
    put.expires_at_ms = world_now(&w) + 1000;
    kvs_arena_init(&r.arena, w.conf.host, NULL, 0);
    kvs_arena_init(&renewal.arena, w.conf.host, NULL, 0);
    r.wb = (struct write_batch){.ops = &put, .count = 1, .acks = 2, .arena = &r.arena};
    r.wb.cb = on_answered;
    assert_int_equal(partition_write(nodes[0].p, &r.wb), 0);
    heal();
    put = op_put("lock", "2");
    renewal.wb = (struct write_batch){.ops = &put, .count = 1, .acks = 2, .arena = &renewal.arena};
    renewal.wb.cb = on_answered;
    assert_int_equal(partition_write(nodes[0].p, &renewal.wb), 0);
    settle(0);
    elect(1);
    partition_refuse_all(nodes[1].p, 1);
    (void)kvs_mock_run(w.mock, 1000);

    r.wb = (struct write_batch){.ops = &get, .count = 1, .acks = 2, .reads = 1, .arena = &r.arena};
    r.wb.cb = on_answered;
    assert_int_equal(partition_write(nodes[1].p, &r.wb), 0);
    assert_int_equal(get.result, WRITE_UNDECIDED);
    assert_int_equal(partition_await_reads(nodes[1].p, &r.wb), KVS_ENOREPLICAS);
    assert_int_equal(look_with_procedure(nodes[1].p, "lock", &r.arena), KVS_ENOREPLICAS);

    partition_refuse_all(nodes[1].p, 0);
    elect(0);
    heal();
    assert_true(partition_get(nodes[0].p, get.key, get.partition_key, READ_COMMITTED, &item));
    assert_true(kvs_slice_eq_str(item.value, "2"));
    request_fini(&r);
    request_fini(&renewal);
    end();
}

/* The same if a full disk has refused the first record of the leader, so nothing is pending. */
static void test_replica__r16_first_record_is_refused__never_seen_expired(void **state)
{
    struct write_op put = op_put("lock", "1"), get = op_of(WRITE_GET, "lock");
    struct request r = {.fired = 0}, renewal = {.fired = 0};
    struct item_view item;
    int was_missing;

    (void)state;
    begin(1);
    heal();
    put.expires_at_ms = world_now(&w) + 1000;
    kvs_arena_init(&r.arena, w.conf.host, NULL, 0);
    kvs_arena_init(&renewal.arena, w.conf.host, NULL, 0);
    r.wb = (struct write_batch){.ops = &put, .count = 1, .acks = 2, .arena = &r.arena};
    r.wb.cb = on_answered;
    assert_int_equal(partition_write(nodes[0].p, &r.wb), 0);
    heal();
    put = op_put("lock", "2");
    renewal.wb = (struct write_batch){.ops = &put, .count = 1, .acks = 2, .arena = &renewal.arena};
    renewal.wb.cb = on_answered;
    assert_int_equal(partition_write(nodes[0].p, &renewal.wb), 0);
    settle(0);
    elect(1);
    run_round();
    journal_fail(&nodes[1].journal, KVS_ENOSPC);
    (void)kvs_mock_run(w.mock, 1000);
    assert_int_equal(partition_leo(nodes[1].p), partition_epoch_start(nodes[1].p));

    r.fired = 0;
    r.wb = (struct write_batch){.ops = &get, .count = 1, .acks = 2, .arena = &r.arena};
    r.wb.cb = on_answered;
    assert_int_equal(partition_observe(nodes[1].p, &r.wb, 0), 0);
    was_missing = partition_await_reads(nodes[1].p, &r.wb) == 0 && r.fired == 1 && r.rc == 0 &&
                  get.result == WRITE_NOT_FOUND;

    elect(0);
    heal();
    assert_true(partition_get(nodes[0].p, get.key, get.partition_key, READ_COMMITTED, &item));
    assert_false(was_missing);
    request_fini(&r);
    request_fini(&renewal);
    end();
}

/* Whatever happens, acknowledged writes survive and the replicas are equal in the end. */
static void test_replica__any_schedule__replicas_agree(void **state)
{
    const char *one = getenv("SEED");

    (void)state;
    if (one != NULL) {
        run((uint32_t)atoi(one));
        return;
    }
    for (uint32_t seed = 1; seed <= 200; seed++) {
        run(seed);
    }
    /* Otherwise the schedules have covered too little. */
    assert_true(acked_count > 5000);
    assert_true(truncations > 100);
    assert_true(elections > 1000);
    assert_true(acked_late > 100);
    assert_true(refused_count > 100);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_replica__any_schedule__replicas_agree),
        cmocka_unit_test(test_replica__write_waits_at_election__answered_as_it_ends),
        cmocka_unit_test(test_replica__only_replica_while_it_truncates__keeps_what_is_left),
        cmocka_unit_test(test_replica__more_replicas_during_a_write__it_is_not_given_up),
        cmocka_unit_test(test_replica__next_epoch_under_load__begins),
        cmocka_unit_test(test_replica__r14_write_that_only_looks__needs_the_lease),
        cmocka_unit_test(test_replica__r14_another_led_meanwhile__what_was_seen_is_not_told),
        cmocka_unit_test(test_replica__gets_alone__depend_on_no_write),
        cmocka_unit_test(test_replica__repeat_of_a_committed_write__needs_no_lease),
        cmocka_unit_test(test_replica__r16_expires_at_a_change_of_leaders__write_comes_again),
        cmocka_unit_test(test_replica__r16_renewal_survives_another_leader__never_seen_expired),
        cmocka_unit_test(test_replica__r16_first_record_is_refused__never_seen_expired),
    };

    return cmocka_run_group_tests_name("replica", tests, NULL, NULL);
}
