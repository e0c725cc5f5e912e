/* SPDX-License-Identifier: MIT
 *
 * The partition engine when the journal refuses batches, and closing a partition. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "partition_world.h"

static void test_journal__disk_full__tail_is_rolled_back_and_no_version_comes_again(void **state)
{
    /* All uncommitted writes are lost, including those not yet sealed, and later writes succeed.
     * Their versions may have been reported, so none is used again. */
    struct world w;
    struct request r[3];
    struct write_op ops[3] = {op_put("a", "2"), op_of(WRITE_DELETE, "b"), op_put("c", "1")};

    (void)state;
    world_open(&w, 1, 0, 0);
    (void)world_do(&w, op_put("a", "1"));
    (void)world_do(&w, op_put("b", "1"));
    for (int i = 0; i < 3; i++) {
        memset(&r[i], 0, sizeof r[i]);
        assert_int_equal(world_submit(&w, &r[i], &ops[i], 1, 0, 2), 0);
        if (i < 2) {
            world_round(&w);
        }
    }
    journal_fail(&w.journal, KVS_ENOSPC);
    for (int i = 0; i < 3; i++) {
        assert_true(r[i].fired == 1 && r[i].rc == KVS_ENOSPC);
        request_fini(&r[i]);
    }
    world_settle(&w);
    assert_true(world_stats(w.p).leo == 2 && world_stats(w.p).hw == 2 &&
                world_stats(w.p).failed == 0);
    assert_true(world_stats(w.p).item_count == 2 && world_stats(w.p).tombstones == 0);
    assert_true(world_has(&w, "a", READ_UNCOMMITTED, "1"));
    assert_true(world_has(&w, "b", READ_UNCOMMITTED, "1"));
    assert_true(world_has(&w, "c", READ_UNCOMMITTED, NULL));
    (void)kvs_mock_run(w.mock, 200);
    assert_true(world_do(&w, op_put("d", "1")).version.offset == 5);
    assert_true(world_recovers(&w));
    world_close(&w);
}

static void test_journal__disk_full__puts_wait_a_moment_and_deletes_pass(void **state)
{
    /* After the disk was full, operations that add data are refused immediately for a while.
     * Deletes are sent to the journal in marked batches of their own, so that they do not fail with
     * the others. */
    struct world w;
    struct request r;
    struct write_op ops[3] = {op_put("a", "2"), op_of(WRITE_TOUCH, "b"), op_of(WRITE_DELETE, "a")};

    (void)state;
    world_open(&w, 1, 0, 0);
    (void)world_do(&w, op_put("a", "1"));
    (void)world_do(&w, op_put("b", "1"));
    for (int step = 0; step < 2; step++) {
        memset(&r, 0, sizeof r);
        assert_int_equal(world_submit(&w, &r, ops, 3, 0, 2), 0);
        world_round(&w);
        assert_int_equal(w.journal.flight[0]->frees, step);
        if (step == 0) {
            journal_fail(&w.journal, KVS_ENOSPC);
        }
        world_settle(&w);
        assert_int_equal(r.fired, 1);
        assert_int_equal(r.rc, step == 0 ? KVS_ENOSPC : 0);
        request_fini(&r);
    }
    assert_true(ops[0].result == WRITE_NO_SPACE && ops[1].result == WRITE_NO_SPACE);
    assert_true(ops[2].result == WRITE_DELETED);
    (void)kvs_mock_run(w.mock, 200);
    assert_int_equal(world_do(&w, op_put("a", "3")).result, WRITE_CREATED);
    assert_int_equal(world_do(&w, op_put("a", "4")).result, WRITE_REPLACED);
    assert_true(world_recovers(&w));
    world_close(&w);
}

static uint64_t full_until_of(const struct world *w)
{
    struct partition_stats st;

    partition_stats(w->p, &st);
    return st.full_until_ns;
}

/* A follower may have caught up within a moment of its last refusal, and then stay idle. */
static void test_journal__disk_stores_right_after_a_refusal__is_not_full_for_long(void **state)
{
    _Atomic uint64_t full_at_ns = 0, stored_at_ns = 0;
    struct write_op op = op_put("a", "2");
    struct request r = {0};
    struct world w;

    (void)state;
    world_open(&w, 1, 0, 0);
    partition_free(w.p);
    w.conf.full_at_ns = &full_at_ns;
    w.conf.stored_at_ns = &stored_at_ns;
    assert_int_equal(world_start(&w), 0);
    (void)world_do(&w, op_put("a", "1"));
    assert_int_equal(world_submit(&w, &r, &op, 1, 0, 2), 0);
    world_round(&w);
    journal_fail(&w.journal, KVS_ENOSPC);
    world_settle(&w);
    request_fini(&r);
    (void)kvs_mock_run(w.mock, 300);
    assert_int_equal(world_do(&w, op_of(WRITE_DELETE, "a")).result, WRITE_DELETED);
    assert_true(full_until_of(&w) != 0);
    stored_at_ns = full_at_ns + 1; /* by another partition */
    assert_true(full_until_of(&w) == 0);
    (void)world_do(&w, op_put("a", "3"));
    assert_true(stored_at_ns > full_at_ns + 1);
    world_close(&w);
}

static void test_journal__put_over_committed_delete_is_undone__tombstone_goes(void **state)
{
    /* A delete was committed while a newer version hid it. When that version is undone, the item is
     * gone. */
    struct world w;
    struct request r[2];
    struct write_op ops[2] = {op_of(WRITE_DELETE, "k"), op_put("k", "2")};

    (void)state;
    world_open(&w, 1, 0, 0);
    (void)world_do(&w, op_put("k", "1"));
    for (int i = 0; i < 2; i++) {
        memset(&r[i], 0, sizeof r[i]);
        assert_int_equal(world_submit(&w, &r[i], &ops[i], 1, 0, 2), 0);
        world_round(&w);
    }
    (void)journal_complete(&w.journal);
    world_round(&w); /* the delete is purged */
    assert_true(r[0].fired == 1 && r[1].fired == 0);
    journal_fail(&w.journal, KVS_ENOSPC);
    assert_true(world_has(&w, "k", READ_UNCOMMITTED, NULL));
    assert_true(world_stats(w.p).tombstones == 0 && world_stats(w.p).item_count == 0);
    request_fini(&r[0]);
    request_fini(&r[1]);
    assert_true(world_recovers(&w));
    world_close(&w);
}

static void test_journal__refuses_at_once__what_is_under_way_is_still_answered(void **state)
{
    /* If an append is refused, the partition must still handle the callback of the earlier one,
     * which may succeed or fail. Its writer is told in both cases. */
    for (int fails = 0; fails < 2; fails++) {
        struct world w;
        struct request r[2];
        struct write_op ops[2] = {op_put("a", "1"), op_put("b", "1")};

        (void)state;
        world_open(&w, 1, 0, 0);
        memset(r, 0, sizeof r);
        assert_int_equal(world_submit(&w, &r[0], &ops[0], 1, 0, 2), 0);
        world_round(&w);
        w.journal.refuse = KVS_EFAILED;
        assert_int_equal(world_submit(&w, &r[1], &ops[1], 1, 0, 2), 0);
        world_round(&w);
        assert_true(r[1].fired == 1 && r[1].rc == KVS_EFAILED && r[0].fired == 0);
        if (fails) {
            journal_fail(&w.journal, KVS_EFAILED);
        } else {
            (void)journal_complete(&w.journal);
        }
        assert_true(r[0].fired == 1 && r[0].rc == (fails ? KVS_EFAILED : 0));
        assert_true(world_has(&w, "a", READ_UNCOMMITTED, fails ? NULL : "1"));
        assert_true(world_has(&w, "b", READ_UNCOMMITTED, NULL));
        assert_true(world_stats(w.p).hw == world_stats(w.p).leo);
        request_fini(&r[0]);
        request_fini(&r[1]);
        world_close(&w);
    }
}

/* The journal refuses a full batch just when more is written into it. The records of expired items
 * in that batch are lost, so nothing has expired. */
static void test_journal__refuses_while_items_expire__nothing_expires(void **state)
{
    static char value[600 << 10];
    struct write_op ops[3] = {op_put("gone", "1"), op_put("a", ""), op_put("b", "")};
    struct request r = {.fired = 0};
    struct world w;

    (void)state;
    world_open(&w, 1, 0, 0);
    ops[0].expires_at_ms = 1;
    memset(value, 'v', sizeof value);
    ops[1].value = ops[2].value = kvs_slice(value, sizeof value);
    assert_int_equal(world_submit(&w, &r, ops, 3, 0, 2), 0);
    w.journal.refuse = KVS_EFAILED;
    assert_int_equal(partition_expire(w.p, world_now(&w), 10), 0);
    assert_true(r.fired == 1 && r.rc == KVS_EFAILED);
    assert_true(world_stats(w.p).item_count == 0 && world_stats(w.p).tombstones == 0);
    request_fini(&r);
    world_close(&w);
}

static void test_journal__failed_for_good__writes_are_refused_and_reads_go_on(void **state)
{
    /* A failed fsync is permanent. */
    struct world w;
    struct request r = {.fired = 0}, late = {.fired = 0};
    struct write_op op = op_put("b", "1"), again = op_put("c", "1");

    (void)state;
    world_open(&w, 1, 0, 0);
    (void)world_do(&w, op_put("a", "1"));
    assert_int_equal(world_submit(&w, &r, &op, 1, 0, 2), 0);
    world_round(&w);
    journal_fail(&w.journal, KVS_EFAILED);
    assert_true(r.fired == 1 && r.rc == KVS_EFAILED);
    assert_int_equal(world_submit(&w, &late, &again, 1, 0, 2), KVS_EFAILED);
    assert_int_equal(late.fired, 0);
    assert_int_equal(partition_expire(w.p, UINT64_MAX, 10), 0);
    assert_true(world_has(&w, "a", READ_COMMITTED, "1"));
    assert_true(world_stats(w.p).failed == KVS_EFAILED);
    request_fini(&r);
    request_fini(&late);
    world_close(&w);
}

static void test_journal__more_than_a_batch_holds__becomes_several(void **state)
{
    /* 3 MiB of values in one round become batches of about 1 MiB each. */
    struct world w;
    static char big[200000];
    struct request r[16];
    struct write_op ops[16];
    char keys[16][8];

    (void)state;
    world_open(&w, 1, WORLD_LZ4, 0);
    for (uint32_t i = 0; i < 16; i++) {
        memset(big, (int)('a' + i), sizeof big);
        (void)snprintf(keys[i], sizeof keys[i], "k%u", i);
        ops[i] = op_put(keys[i], "");
        ops[i].value = kvs_slice(big, sizeof big);
        memset(&r[i], 0, sizeof r[i]);
        assert_int_equal(world_submit(&w, &r[i], &ops[i], 1, 0, 2), 0);
    }
    assert_true(w.journal.flight_count >= 2);
    world_settle(&w);
    for (uint32_t i = 0; i < 16; i++) {
        assert_true(r[i].fired == 1 && r[i].rc == 0);
        request_fini(&r[i]);
    }
    assert_true(w.journal.batch_count >= 3);
    assert_true(w.journal.batches[0].len < 100000); /* it is compressed */
    assert_true(world_recovers(&w));
    world_close(&w);
}

static void test_write__larger_than_any_batch__is_refused_and_harms_nothing(void **state)
{
    /* A record that could not be read back is not written, and the partition continues. */
    struct world w;
    struct request r = {.fired = 0};
    struct write_op ops[5];
    char *big = calloc(1, KVS_VALUE_SIZE_MAX);

    (void)state;
    world_open(&w, 1, 0, 0);
    assert_non_null(big);
    for (int i = 0; i < 5; i++) {
        ops[i] = op_put("k", "");
        ops[i].value = kvs_slice(big, KVS_VALUE_SIZE_MAX);
    }
    assert_int_equal(world_submit(&w, &r, ops, 5, 1, 2), KVS_ETOOBIG);
    world_settle(&w);
    assert_int_equal(r.fired, 0);
    assert_true(world_stats(w.p).leo == 0 && world_stats(w.p).failed == 0);
    request_fini(&r);
    free(big);
    world_close(&w);
}

/* ---- closing --------------------------------------------------------------------------------- */

static void free_when_closed(void *arg)
{
    struct world *w = arg;

    partition_free(w->p);
    w->p = NULL;
    w->closed++;
}

static void test_close__in_the_round_of_a_write__may_be_freed_by_the_callback(void **state)
{
    /* The partition still has a task for the end of the round, so closing must not end before it.
     */
    static const uint32_t KINDS[] = {WRITE_GET, WRITE_PUT};

    (void)state;
    for (int i = 0; i < 2; i++) {
        struct world w;
        struct request r = {.fired = 0}, late = {.fired = 0};
        struct write_op op = op_of(KINDS[i], "k"), again = op_put("c", "1");

        world_open(&w, 1, 0, 0);
        assert_int_equal(world_submit(&w, &r, &op, 1, 0, 2), 0);
        partition_close(w.p, free_when_closed, &w);
        if (w.p != NULL) {
            assert_int_equal(world_submit(&w, &late, &again, 1, 0, 2), KVS_ECANCELED);
            request_fini(&late);
        }
        world_settle(&w);
        assert_true(w.closed == 1 && w.p == NULL && r.fired == 1);
        request_fini(&r);
        world_close(&w);
    }
}

static void on_snapshot_end(void *arg, int rc)
{
    *(int *)arg = rc;
}

static void test_close__snapshot_under_way__is_given_up(void **state)
{
    /* Closing waits for steps in progress, but not for the end of a walk. */
    struct world w;
    int rc = 1;

    (void)state;
    world_open(&w, 1, 0, 0);
    (void)world_do(&w, op_put("k", "v"));
    assert_int_equal(partition_snapshot_begin(w.p, 1, on_snapshot_end, &rc), 0);
    assert_int_equal(partition_snapshot_begin(w.p, 1, on_snapshot_end, &rc), KVS_EBUSY);
    partition_close(w.p, free_when_closed, &w);
    world_round(&w);
    assert_int_equal(w.closed, 0);
    while (world_post_one(&w) || journal_step(&w.journal)) {
    }
    assert_int_equal(rc, KVS_ECANCELED);
    assert_true(w.closed == 1 && !w.journal.is_writing && !w.journal.has_kept);
    world_close(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_journal__disk_full__tail_is_rolled_back_and_no_version_comes_again),
        cmocka_unit_test(test_journal__disk_stores_right_after_a_refusal__is_not_full_for_long),
        cmocka_unit_test(test_journal__disk_full__puts_wait_a_moment_and_deletes_pass),
        cmocka_unit_test(test_journal__put_over_committed_delete_is_undone__tombstone_goes),
        cmocka_unit_test(test_journal__refuses_at_once__what_is_under_way_is_still_answered),
        cmocka_unit_test(test_journal__refuses_while_items_expire__nothing_expires),
        cmocka_unit_test(test_journal__failed_for_good__writes_are_refused_and_reads_go_on),
        cmocka_unit_test(test_journal__more_than_a_batch_holds__becomes_several),
        cmocka_unit_test(test_write__larger_than_any_batch__is_refused_and_harms_nothing),
        cmocka_unit_test(test_close__in_the_round_of_a_write__may_be_freed_by_the_callback),
        cmocka_unit_test(test_close__snapshot_under_way__is_given_up),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
