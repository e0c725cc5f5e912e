/* SPDX-License-Identifier: MIT
 *
 * The partition engine: writes, reads and expiry. Results of the journal and closing are in
 * test_partition_journal.c, snapshots and recovery in test_partition_recovery.c, indexes in
 * test_partition_index.c, and everything together with faults in tests/fault/test_store.c. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "partition_world.h"

/* ---- writes and reads ------------------------------------------------------------------------ */

static void test_write__put_get_delete__versions_and_parts_come_back(void **state)
{
    /* An item is returned with all its parts, and its version contains the offset of its record. */
    struct world w;
    struct write_op op = op_put("k", "v1");
    struct item_view v;

    (void)state;
    world_open(&w, 1, 0, 0);
    op.partition_key = kvs_slice_str("pk");
    op.content_type = kvs_slice_str("text/plain");
    op = world_do(&w, op);
    assert_int_equal(op.result, WRITE_CREATED);
    assert_true(op.version.epoch == 1 && op.version.offset == 0);
    assert_int_equal(
        partition_get(w.p, kvs_slice_str("k"), kvs_slice_str("pk"), READ_COMMITTED, &v), 1);
    assert_true(kvs_slice_eq_str(v.key, "k") && kvs_slice_eq_str(v.partition_key, "pk"));
    assert_true(kvs_slice_eq_str(v.value, "v1"));
    assert_true(kvs_slice_eq_str(v.content_type, "text/plain"));
    assert_true(v.version.offset == 0 && v.expires_at_ms == 0);

    op.value = kvs_slice_str("");
    op.content_type = NO_PARTITION_KEY;
    op = world_do(&w, op);
    assert_int_equal(op.result, WRITE_REPLACED);
    assert_true(op.version.offset == 1);
    assert_int_equal(
        partition_get(w.p, kvs_slice_str("k"), kvs_slice_str("pk"), READ_COMMITTED, &v), 1);
    assert_true(v.value.len == 0 && v.content_type.len == 0);

    op.kind = WRITE_DELETE;
    assert_int_equal(world_do(&w, op).result, WRITE_DELETED);
    assert_int_equal(world_do(&w, op).result, WRITE_NOT_FOUND);
    assert_true(world_has(&w, "k", READ_UNCOMMITTED, NULL));
    assert_true(world_stats(w.p).item_count == 0 && world_stats(w.p).tombstones == 0);
    assert_true(world_stats(w.p).leo == 3 && world_stats(w.p).hw == 3);
    assert_int_equal(world_stats(w.p).reads, 3);
    assert_true(world_recovers(&w));
    world_close(&w);
}

static void test_write__before_it_is_durable__committed_readers_see_the_former_version(void **state)
{
    /* Both read levels, step by step, with a chain of uncommitted versions. */
    static const char *const COMMITTED[] = {"a", "b", NULL, "c"};
    struct world w;
    struct request r[3];
    struct write_op ops[3] = {op_put("k", "b"), op_of(WRITE_DELETE, "k"), op_put("k", "c")};

    (void)state;
    world_open(&w, 1, 0, 0);
    (void)world_do(&w, op_put("k", "a"));
    for (int i = 0; i < 3; i++) {
        memset(&r[i], 0, sizeof r[i]);
        assert_int_equal(world_submit(&w, &r[i], &ops[i], 1, 0, 1), 0);
        world_round(&w);
    }
    assert_int_equal(w.journal.flight_count, 3);
    for (int i = 0; i < 4; i++) {
        assert_true(world_has(&w, "k", READ_COMMITTED, COMMITTED[i]));
        assert_true(world_has(&w, "k", READ_UNCOMMITTED, "c"));
        for (int n = 0; n < 3; n++) {
            assert_int_equal(r[n].fired, n < i);
        }
        (void)journal_complete(&w.journal);
    }
    for (int i = 0; i < 3; i++) {
        assert_int_equal(r[i].rc, 0);
        request_fini(&r[i]);
    }
    assert_true(world_recovers(&w));
    world_close(&w);
}

static void test_write__acks__none_answers_at_once_others_when_durable(void **state)
{
    /* With acks=0 the callback runs within the call; with 1 and 2 after the journal. The writes of
     * a round form one batch. */
    struct world w;
    struct request r[3];
    struct write_op ops[3] = {op_put("a", "1"), op_put("b", "2"), op_put("c", "3")};

    (void)state;
    world_open(&w, 1, 0, 0);
    for (uint32_t i = 0; i < 3; i++) {
        memset(&r[i], 0, sizeof r[i]);
        assert_int_equal(world_submit(&w, &r[i], &ops[i], 1, 0, i), 0);
        assert_int_equal(r[i].fired, i == 0);
    }
    assert_int_equal(w.journal.flight_count, 0);
    world_round(&w);
    assert_int_equal(w.journal.flight_count, 1);
    assert_int_equal(w.journal.flight[0]->count, 3);
    assert_int_equal(r[1].fired, 0);
    world_settle(&w);
    for (uint32_t i = 0; i < 3; i++) {
        assert_true(r[i].fired == 1 && r[i].rc == 0);
        request_fini(&r[i]);
    }
    world_close(&w);
}

static void test_write__conditions__hold_against_the_newest_version(void **state)
{
    /* If-Match and create-only are compared with uncommitted versions, and the result contains the
     * current version. */
    struct world w;
    struct write_op op;
    struct version first;

    (void)state;
    world_open(&w, 1, 0, 0);
    first = world_do(&w, op_put("k", "1")).version;
    op = op_put("k", "2");
    op.if_absent = 1;
    op = world_do(&w, op);
    assert_int_equal(op.result, WRITE_PRECONDITION);
    assert_true(op.version.offset == first.offset && op.version.epoch == first.epoch);
    op = op_put("k", "2");
    op.if_match = 1;
    op.if_version = first;
    assert_int_equal(world_do(&w, op).result, WRITE_REPLACED);
    assert_int_equal(world_do(&w, op).result, WRITE_PRECONDITION);
    op.key = kvs_slice_str("none");
    op.version = first;
    op = world_do(&w, op);
    assert_int_equal(op.result, WRITE_PRECONDITION);
    /* The result contains no version, because there is no item. The version that the caller had
     * stored there is cleared. */
    assert_true(op.version.epoch == 0);
    op = op_of(WRITE_DELETE, "k");
    op.if_match = 1;
    op.if_version = first;
    assert_int_equal(world_do(&w, op).result, WRITE_PRECONDITION);
    assert_true(world_has(&w, "k", READ_COMMITTED, "2"));
    world_close(&w);
}

static void test_write__atomic_batch_fails__nothing_remains(void **state)
{
    /* If an atomic batch fails, its earlier puts, deletes and touches are undone. */
    struct world w;
    struct request r = {.fired = 0};
    struct write_op ops[5] = {op_put("new", "x"), op_put("old", "y"), op_of(WRITE_DELETE, "gone"),
                              op_of(WRITE_DELETE, "absent"), op_put("never", "z")};
    uint64_t before;

    (void)state;
    world_open(&w, 1, 0, 0);
    (void)world_do(&w, op_put("old", "1"));
    (void)world_do(&w, op_put("gone", "1"));
    before = partition_digest(w.p);
    assert_int_equal(world_submit(&w, &r, ops, 5, 1, 2), 0);
    world_settle(&w);
    assert_true(r.fired == 1 && r.rc == 0);
    assert_int_equal(ops[3].result, WRITE_NOT_FOUND);
    for (int i = 0; i < 5; i++) {
        assert_true(i == 3 || ops[i].result == WRITE_CONFLICT);
    }
    assert_true(partition_digest(w.p) == before);
    assert_true(world_stats(w.p).leo == 2);
    request_fini(&r);
    /* Without `atomic` each operation succeeds or fails by itself. */
    assert_int_equal(world_submit(&w, &r, ops, 5, 0, 2), 0);
    world_settle(&w);
    assert_int_equal(ops[0].result, WRITE_CREATED);
    assert_int_equal(ops[2].result, WRITE_DELETED);
    assert_int_equal(ops[3].result, WRITE_NOT_FOUND);
    assert_int_equal(ops[4].result, WRITE_CREATED);
    request_fini(&r);
    assert_true(world_recovers(&w));
    world_close(&w);
}

static int digest_walk_all(struct world *w, struct digest_walk *walk, uint32_t slice)
{
    int rc;

    item_walk_init(&walk->items, kvs_mock_host(w->mock));
    for (rc = 1; rc == 1;) {
        rc = partition_digest_step(w->p, walk, slice);
    }
    item_walk_reset(&walk->items);
    return rc;
}

static void test_digest__in_slices__equals_the_whole_unless_more_is_committed(void **state)
{
    /* A digest that is computed in slices is not affected by uncommitted writes, but is abandoned
     * after a commit. */
    (void)state;
    for (uint32_t flags = 0; flags <= WORLD_HASH; flags += WORLD_HASH) {
        struct digest_walk walk = {0}, again = {0};
        struct request r = {.fired = 0};
        struct write_op op = op_put("k05", "new");
        char key[16];
        struct world w;

        world_open(&w, 1, flags, 0);
        assert_int_equal(digest_walk_all(&w, &walk, 3), 0);
        assert_true(walk.sum == 0);
        for (int i = 0; i < 10; i++) {
            (void)snprintf(key, sizeof key, "k%02d", i);
            (void)world_do(&w, op_put(key, key));
        }
        (void)world_do(&w, op_of(WRITE_DELETE, "k03"));
        for (uint32_t slice = 1; slice < 12; slice++) {
            memset(&walk, 0, sizeof walk);
            assert_int_equal(digest_walk_all(&w, &walk, slice), 0);
            assert_true(walk.sum == partition_digest(w.p));
        }
        item_walk_init(&again.items, kvs_mock_host(w.mock));
        assert_int_equal(partition_digest_step(w.p, &again, 3), flags == WORLD_HASH ? 0 : 1);
        assert_int_equal(world_submit(&w, &r, &op, 1, 0, 2), 0);
        assert_int_equal(partition_digest_step(w.p, &again, 3), flags == WORLD_HASH ? 0 : 1);
        world_settle(&w);
        assert_int_equal(partition_digest_step(w.p, &again, 3), KVS_ECONFLICT);
        item_walk_reset(&again.items);
        request_fini(&r);
        assert_true(walk.sum != partition_digest(w.p));
        world_close(&w);
    }
}

static void test_write__get_inside_a_batch__is_a_copy_of_the_uncommitted_item(void **state)
{
    /* A GET in a batch sees the earlier writes of the batch, and its result is valid even if the
     * item is deleted. */
    struct world w;
    struct request r = {.fired = 0};
    struct write_op ops[3] = {op_put("k", "value"), op_of(WRITE_GET, "k"),
                              op_of(WRITE_DELETE, "k")};

    (void)state;
    world_open(&w, 1, 0, 0);
    ops[0].content_type = kvs_slice_str("a/b");
    assert_int_equal(world_submit(&w, &r, ops, 3, 1, 2), 0);
    world_settle(&w);
    assert_int_equal(ops[1].result, WRITE_GOT);
    assert_true(kvs_slice_eq_str(ops[1].got.value, "value"));
    assert_true(kvs_slice_eq_str(ops[1].got.content_type, "a/b"));
    assert_true(kvs_slice_eq_str(ops[1].got.partition_key, "k"));
    request_fini(&r);
    world_close(&w);
}

static void test_write__limits__are_kept(void **state)
{
    /* Limits of value size, number of items and bytes. Replacing a value by a smaller one and
     * deleting are always possible. */
    struct world w;
    struct table_limits l = {.max_value_bytes = 10, .max_items = 2, .max_bytes = 14};

    (void)state;
    world_open(&w, 1, 0, 0);
    partition_limits_set(w.p, &l);
    assert_int_equal(world_do(&w, op_put("a", "12345678901")).result, WRITE_TOO_LARGE);
    assert_int_equal(world_do(&w, op_put("a", "1234567890")).result, WRITE_CREATED);
    assert_int_equal(world_do(&w, op_put("b", "123")).result, WRITE_LIMIT);
    assert_int_equal(world_do(&w, op_put("b", "12")).result, WRITE_CREATED);
    assert_int_equal(world_do(&w, op_put("c", "")).result, WRITE_LIMIT);
    l.max_bytes = 0;
    partition_limits_set(w.p, &l);
    /* Only the number of items is exceeded. */
    assert_int_equal(world_do(&w, op_put("c", "")).result, WRITE_LIMIT);
    l.max_bytes = 14;
    partition_limits_set(w.p, &l);
    assert_int_equal(world_do(&w, op_put("b", "123")).result, WRITE_LIMIT);
    assert_int_equal(world_do(&w, op_put("a", "1")).result, WRITE_REPLACED);
    assert_int_equal(world_do(&w, op_put("b", "123")).result, WRITE_REPLACED);
    assert_int_equal(world_do(&w, op_of(WRITE_DELETE, "a")).result, WRITE_DELETED);
    assert_int_equal(world_do(&w, op_put("c", "")).result, WRITE_CREATED);
    world_close(&w);
}

static void test_write__over_memory__puts_are_refused_and_deletes_pass(void **state)
{
    /* Beyond the memory limit, operations that add data are refused, also within a batch; those
     * that free or read it continue. */
    struct world w;
    struct write_op ops[4] = {op_put("k", "2"), op_of(WRITE_GET, "k"), op_of(WRITE_DELETE, "k"),
                              op_put("k", "3")};
    struct request r = {.wb = {.verdict = REFUSED}};

    (void)state;
    world_open(&w, 1, 0, 0);
    (void)world_do(&w, op_put("k", "1"));
    assert_int_equal(world_submit(&w, &r, ops, 4, 0, 2), 0);
    world_settle(&w);
    assert_true(ops[0].result == WRITE_OVER_MEMORY && ops[1].result == WRITE_GOT);
    assert_true(ops[2].result == WRITE_DELETED && ops[3].result == WRITE_OVER_MEMORY);
    assert_true(world_has(&w, "k", READ_COMMITTED, NULL) && world_recovers(&w));
    request_fini(&r);
    world_close(&w);
}

static void test_write__retry_after_retryable_results__executes_only_those(void **state)
{
    /* J17. The first put is overtaken by the delete, so it must not come back. */
    struct world w;

    (void)state;
    world_open(&w, 1, 0, 0);
    (void)world_do(&w, op_put("gone", "1"));
    for (uint32_t attempt = 0; attempt < 3; attempt++) {
        struct write_op ops[3] = {op_put("gone", "2"), op_of(WRITE_DELETE, "gone"),
                                  op_of(WRITE_ADD, "sum")};
        struct request r = {.wb = {.verdict = attempt == 0 ? REFUSED : GRANTED,
                                   .idempotency_key = kvs_slice_str("once")}};

        ops[2].number = 5;
        assert_int_equal(world_submit(&w, &r, ops, 3, 0, 2), 0);
        world_settle(&w);
        assert_true(ops[0].result == WRITE_OVER_MEMORY && ops[1].result == WRITE_DELETED);
        assert_int_equal(ops[2].result, attempt == 0 ? WRITE_OVER_MEMORY : WRITE_CREATED);
        assert_true(world_has(&w, "sum", READ_COMMITTED, attempt == 0 ? NULL : "5"));
        request_fini(&r);
    }
    assert_true(world_has(&w, "gone", READ_COMMITTED, NULL) && world_recovers(&w));
    world_close(&w);
}

/* ---- expiry ---------------------------------------------------------------------------------- */

static void test_expiry__deadline_passes__invisible_at_once_and_removed_by_records(void **state)
{
    /* Reads ignore expired items; partition_expire writes their deletes, oldest first. */
    struct world w;
    struct write_op op;
    uint64_t now;
    int i;

    (void)state;
    world_open(&w, 1, 0, 0);
    now = world_now(&w);
    assert_true(partition_next_expiry(w.p) == 0);
    for (i = 0; i < 3; i++) {
        op = op_put(i == 0 ? "x" : i == 1 ? "y" : "z", "v");
        op.expires_at_ms = now + 300 - 100 * (uint64_t)i;
        (void)world_do(&w, op);
    }
    (void)world_do(&w, op_put("stays", "v"));
    assert_true(partition_next_expiry(w.p) == now + 100);
    assert_true(world_stats(w.p).expiring == 3);
    assert_int_equal(partition_expire(w.p, now + 99, 10), 0);
    (void)kvs_mock_run(w.mock, 200);
    assert_true(world_has(&w, "z", READ_COMMITTED, NULL));
    /* At the deadline itself the item has expired. */
    assert_true(world_has(&w, "y", READ_COMMITTED, NULL));
    assert_true(world_has(&w, "x", READ_COMMITTED, "v"));
    assert_int_equal(world_do(&w, op_of(WRITE_DELETE, "z")).result, WRITE_NOT_FOUND);
    assert_int_equal(world_do(&w, op_of(WRITE_TOUCH, "z")).result, WRITE_NOT_FOUND);
    assert_true(world_stats(w.p).item_count == 4);
    assert_int_equal(partition_expire(w.p, world_now(&w), 1), 1);
    assert_true(partition_next_expiry(w.p) == now + 200);
    assert_int_equal(partition_expire(w.p, world_now(&w), 10), 1);
    world_settle(&w);
    assert_true(world_stats(w.p).item_count == 2 && world_stats(w.p).expiring == 1);
    assert_true(world_recovers(&w));
    world_close(&w);
}

static void test_expiry__while_a_newer_version_waits__nothing_is_decided(void **state)
{
    /* An item expires while a put that replaced it waits to be committed. No reader may be told
     * that the key does not exist, because the item would disappear and then return as replaced. */
    struct world w;
    struct request r = {.fired = 0};
    struct write_op old = op_put("k", "1"), fresh = op_put("k", "2");
    struct kvs_slice key = kvs_slice_str("k");
    struct item_view v;

    (void)state;
    world_open(&w, 1, 0, 0);
    old.expires_at_ms = world_now(&w) + 100;
    (void)world_do(&w, old);
    assert_int_equal(world_submit(&w, &r, &fresh, 1, 0, 2), 0);
    world_round(&w);
    assert_int_equal(partition_undecided(w.p, key, NO_PARTITION_KEY), 0);
    (void)kvs_mock_run(w.mock, 200);
    assert_int_equal(partition_get(w.p, key, NO_PARTITION_KEY, READ_COMMITTED, &v), 0);
    assert_int_equal(partition_undecided(w.p, key, NO_PARTITION_KEY), 1);
    world_settle(&w);
    assert_true(fresh.result == WRITE_REPLACED && r.fired == 1);
    assert_int_equal(partition_undecided(w.p, key, NO_PARTITION_KEY), 0);
    assert_true(world_has(&w, "k", READ_COMMITTED, "2"));
    request_fini(&r);
    world_close(&w);
}

static void test_expiry__its_delete_waits__there_is_nothing(void **state)
{
    /* The item is gone whether or not the delete was written, so readers need not try again. */
    struct world w;
    struct write_op old = op_put("k", "1");
    struct kvs_slice key = kvs_slice_str("k");

    (void)state;
    world_open(&w, 1, 0, 0);
    old.expires_at_ms = world_now(&w) + 100;
    (void)world_do(&w, old);
    (void)kvs_mock_run(w.mock, 200);
    assert_int_equal(partition_expire(w.p, world_now(&w), 10), 1);
    assert_true(world_has(&w, "k", READ_COMMITTED, NULL));
    assert_int_equal(partition_undecided(w.p, key, NO_PARTITION_KEY), 0);
    world_close(&w);
}

static void test_expiry__touch_and_replace__move_the_deadline(void **state)
{
    /* A touch changes only the deadline. A put without TTL and a touch without a deadline remove
     * it. */
    struct world w;
    struct write_op op = op_put("k", "v");
    struct item_view v;
    uint64_t now;

    (void)state;
    world_open(&w, 1, 0, 0);
    now = world_now(&w);
    op.expires_at_ms = now + 100;
    op.partition_key = kvs_slice_str("pk");
    op.content_type = kvs_slice_str("t/t");
    (void)world_do(&w, op);
    op.kind = WRITE_TOUCH;
    op.expires_at_ms = now + 500;
    assert_int_equal(world_do(&w, op).result, WRITE_TOUCHED);
    assert_true(partition_next_expiry(w.p) == now + 500);
    (void)kvs_mock_run(w.mock, 200);
    assert_int_equal(partition_expire(w.p, world_now(&w), 10), 0);
    assert_int_equal(partition_get(w.p, kvs_slice_str("k"), kvs_slice_str("pk"), 0, &v), 1);
    assert_true(v.expires_at_ms == now + 500 && v.version.offset == 1);
    assert_true(kvs_slice_eq_str(v.partition_key, "pk") && kvs_slice_eq_str(v.value, "v"));
    assert_true(kvs_slice_eq_str(v.content_type, "t/t"));
    assert_true(world_recovers(&w));
    op.expires_at_ms = 0;
    assert_int_equal(world_do(&w, op).result, WRITE_TOUCHED);
    assert_true(partition_next_expiry(w.p) == 0 && world_stats(w.p).expiring == 0);
    assert_int_equal(world_do(&w, op_of(WRITE_TOUCH, "none")).result, WRITE_NOT_FOUND);
    assert_true(world_recovers(&w));
    world_close(&w);
}

static void test_expiry__removal_is_rolled_back__item_expires_again(void **state)
{
    /* The disk is full while an expired item is removed. It stays invisible, and the removal is
     * repeated. */
    struct world w;
    struct write_op op = op_put("k", "v");
    uint64_t now;

    (void)state;
    world_open(&w, 1, 0, 0);
    now = world_now(&w);
    op.expires_at_ms = now + 10;
    (void)world_do(&w, op);
    assert_int_equal(partition_expire(w.p, now + 10, 10), 1);
    assert_int_equal(partition_expire(w.p, now + 10, 10), 0);
    world_round(&w);
    journal_fail(&w.journal, KVS_ENOSPC);
    assert_true(partition_next_expiry(w.p) == now + 10 && world_stats(w.p).expiring == 1);
    assert_int_equal(partition_expire(w.p, now + 10, 10), 1);
    world_settle(&w);
    assert_true(world_stats(w.p).item_count == 0);
    assert_true(world_recovers(&w));
    world_close(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_write__put_get_delete__versions_and_parts_come_back),
        cmocka_unit_test(
            test_write__before_it_is_durable__committed_readers_see_the_former_version),
        cmocka_unit_test(test_write__acks__none_answers_at_once_others_when_durable),
        cmocka_unit_test(test_write__conditions__hold_against_the_newest_version),
        cmocka_unit_test(test_write__atomic_batch_fails__nothing_remains),
        cmocka_unit_test(test_digest__in_slices__equals_the_whole_unless_more_is_committed),
        cmocka_unit_test(test_write__get_inside_a_batch__is_a_copy_of_the_uncommitted_item),
        cmocka_unit_test(test_write__over_memory__puts_are_refused_and_deletes_pass),
        cmocka_unit_test(test_write__retry_after_retryable_results__executes_only_those),
        cmocka_unit_test(test_write__limits__are_kept),
        cmocka_unit_test(test_expiry__deadline_passes__invisible_at_once_and_removed_by_records),
        cmocka_unit_test(test_expiry__while_a_newer_version_waits__nothing_is_decided),
        cmocka_unit_test(test_expiry__its_delete_waits__there_is_nothing),
        cmocka_unit_test(test_expiry__touch_and_replace__move_the_deadline),
        cmocka_unit_test(test_expiry__removal_is_rolled_back__item_expires_again),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
