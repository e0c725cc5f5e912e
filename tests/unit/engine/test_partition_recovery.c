/* SPDX-License-Identifier: MIT
 *
 * The partition engine: remembered answers of idempotency keys, snapshots, recovery. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "partition_world.h"

static void on_snapshot_end(void *arg, int rc)
{
    *(int *)arg = rc;
}

/* ---- idempotency ----------------------------------------------------------------------------- */

static uint32_t put_once(struct world *w, const char *key, const char *idempotency_key,
                         uint64_t hash, int *ret_rc)
{
    struct request r = {.fired = 0};
    struct write_op op = op_put(key, "v");
    int rc;

    r.wb.idempotency_key = kvs_slice_str(idempotency_key);
    r.wb.idempotency_hash = hash;
    rc = world_submit(w, &r, &op, 1, 0, 2);
    if (rc == 0) {
        world_settle(w);
        assert_int_equal(r.fired, 1);
        rc = r.rc;
    }
    request_fini(&r);
    *ret_rc = rc;
    return r.wb.replayed;
}

static void test_idempotency__repeat__gets_the_stored_answer_also_after_recovery(void **state)
{
    /* A repeated request changes nothing and gets the same answer. Another request with the same
     * key is refused. Both also hold after a recovery from the journal and from a snapshot. */
    struct world w;
    int rc;

    (void)state;
    world_open(&w, 1, 0, 0);
    assert_true(put_once(&w, "a", "id", 7, &rc) == 0 && rc == 0);
    for (int round = 0; round < 3; round++) {
        uint64_t leo = world_stats(w.p).leo;

        assert_true(put_once(&w, "a", "id", 7, &rc) == 1 && rc == 0);
        (void)put_once(&w, "a", "id", 8, &rc);
        assert_int_equal(rc, KVS_EREUSED);
        assert_true(world_stats(w.p).leo == leo && world_stats(w.p).idempotency_keys == 1);
        if (round == 1) {
            assert_int_equal(world_snapshot(&w), 0);
        }
        world_stop(&w);
        assert_int_equal(world_recover(&w, &w.p, NULL), 0);
    }
    world_close(&w);
}

static void test_idempotency__repeated_batch__expiry_as_it_was_and_gets_anew(void **state)
{
    /* The repeated answer contains the same versions, but gets read the items again. */
    struct world w;

    (void)state;
    world_open(&w, 1, 0, 0);
    for (int round = 0; round < 3; round++) {
        struct write_op ops[3] = {op_put("a", "1"), op_of(WRITE_GET, "a"), op_of(WRITE_GET, "b")};
        struct request r = {.wb = {.idempotency_key = kvs_slice_str("id")}};

        ops[0].expires_at_ms = world_now(&w) + 100000; /* the same TTL, but later */
        assert_int_equal(world_submit(&w, &r, ops, 3, 0, 2), 0);
        world_settle(&w);
        assert_true(r.fired == 1 && r.rc == 0 && r.wb.replayed == (round > 0));
        assert_true(ops[0].result == WRITE_CREATED && ops[0].version.offset == 0);
        assert_true(ops[0].expires_at_ms == 1700000000000u + 100000u);
        assert_true(ops[1].result == WRITE_GOT && ops[1].got.version.offset == 0);
        assert_true(kvs_slice_eq_str(ops[1].got.key, "a"));
        assert_true(kvs_slice_eq_str(ops[1].got.value, "1"));
        assert_int_equal(ops[2].result, round == 2 ? WRITE_GOT : WRITE_NOT_FOUND);
        request_fini(&r);
        (void)kvs_mock_run(w.mock, 1000);
        if (round == 0) {
            assert_int_equal(world_snapshot(&w), 0);
            world_stop(&w);
            assert_int_equal(world_recover(&w, &w.p, NULL), 0);
        } else if (round == 1) {
            (void)world_do(&w, op_put("b", "2"));
        }
    }
    world_close(&w);
}

static void once(struct world *w, const char *id, struct write_op *ops, uint32_t count,
                 uint32_t atomic, uint32_t replayed)
{
    struct request r = {.wb = {.idempotency_key = kvs_slice_str(id)}};

    assert_int_equal(world_submit(w, &r, ops, count, atomic, 2), 0);
    world_settle(w);
    assert_true(r.fired == 1 && r.rc == 0 && r.wb.replayed == replayed);
    request_fini(&r);
}

static void test_idempotency__first_try_comes_late__hears_what_the_second_did(void **state)
{
    /* The first attempt is delayed, and the second one finds nothing to do and reports that. When
     * the first one arrives and there is an item, it must not be executed. This also holds after a
     * recovery. */
    struct world w;

    (void)state;
    world_open(&w, 1, 0, 0);
    for (int round = 0; round < 3; round++) {
        struct write_op del = op_of(WRITE_DELETE, "a"), cas = op_put("b", "2"), both[2];

        cas.if_match = 1;
        both[0] = op_put("c", "3");
        both[1] = op_of(WRITE_DELETE, "a");
        once(&w, "del", &del, 1, 0, round > 0);
        once(&w, "cas", &cas, 1, 0, round > 0);
        once(&w, "both", both, 2, 1, round > 0);
        assert_true(del.result == WRITE_NOT_FOUND && cas.result == WRITE_PRECONDITION);
        assert_true(both[0].result == WRITE_CONFLICT && both[1].result == WRITE_NOT_FOUND);
        if (round == 0) {
            (void)world_do(&w, op_put("a", "1"));
        }
        assert_true(world_has(&w, "a", READ_COMMITTED, "1"));
        assert_true(world_has(&w, "b", READ_COMMITTED, NULL));
        assert_true(world_has(&w, "c", READ_COMMITTED, NULL));
        if (round == 1) {
            world_stop(&w);
            assert_int_equal(world_recover(&w, &w.p, NULL), 0);
        }
    }
    world_close(&w);
}

static void on_progress(void *arg)
{
    (void)arg;
}

static void test_leader_acks__nothing_to_write__is_answered_though_followers_lag(void **state)
{
    /* The delete finds nothing to write, and what it has read is already durable on the leader. So
     * it is answered at once, because no later event would complete it. */
    struct write_op put = op_put("a", "1"), del = op_of(WRITE_DELETE, "b");
    struct request r = {0}, looks = {0};
    struct world w;

    (void)state;
    world_open(&w, 1, 0, 0);
    world_stop(&w);
    w.conf.replicated = 1;
    w.conf.on_progress = on_progress;
    assert_int_equal(world_start(&w), 0);
    assert_int_equal(partition_lead(w.p, 1), 0);
    assert_int_equal(world_submit(&w, &r, &put, 1, 0, 1), 0);
    world_settle(&w);
    assert_true(r.fired == 1 && r.rc == 0 && partition_hw(w.p) < partition_leo(w.p));
    assert_int_equal(world_submit(&w, &looks, &del, 1, 0, 1), 0);
    assert_true(looks.fired == 1 && looks.rc == 0 && del.result == WRITE_NOT_FOUND);
    request_fini(&r);
    request_fini(&looks);
    world_close(&w);
}

static void test_idempotency__refused_for_want_of_room__the_repeat_may_succeed(void **state)
{
    struct world w;

    (void)state;
    world_open(&w, 1, 0, 0);
    for (uint32_t over = 2; over-- > 0;) {
        struct request r = {
            .wb = {.idempotency_key = kvs_slice_str("id"), .verdict = over ? REFUSED : GRANTED}};
        struct write_op op = op_put("a", "1");

        assert_int_equal(world_submit(&w, &r, &op, 1, 0, 2), 0);
        world_settle(&w);
        assert_true(r.fired == 1 && r.rc == 0 && r.wb.replayed == 0);
        assert_int_equal(op.result, over ? WRITE_OVER_MEMORY : WRITE_CREATED);
        request_fini(&r);
    }
    world_close(&w);
}

static int claim(struct world *w, const char *id, uint64_t hash)
{
    struct request r = {
        .wb = {.idempotency_key = kvs_slice_str(id), .idempotency_hash = hash, .claim = 1}};
    int rc = world_submit(w, &r, NULL, 0, 0, 1);

    if (rc == 0) {
        world_settle(w);
        assert_true(r.fired == 1 && r.rc == 0);
    }
    request_fini(&r);
    return rc;
}

static void test_idempotency__claimed__only_this_request_may_go_on(void **state)
{
    /* A claim is kept as long as an answer, and is replaced by the answer of its request. */
    struct world w;
    int rc;

    (void)state;
    world_open(&w, 1, 0, 0);
    assert_int_equal(claim(&w, "id", 7), 0);
    for (int round = 0; round < 3; round++) {
        assert_int_equal(claim(&w, "id", 7), 0);
        assert_int_equal(claim(&w, "id", 8), KVS_EREUSED);
        (void)put_once(&w, "a", "id", 8, &rc);
        assert_int_equal(rc, KVS_EREUSED);
        if (round == 1) {
            assert_int_equal(world_snapshot(&w), 0);
        }
        world_stop(&w);
        assert_int_equal(world_recover(&w, &w.p, NULL), 0);
    }
    assert_true(put_once(&w, "a", "id", 7, &rc) == 0 && rc == 0);
    assert_true(put_once(&w, "a", "id", 7, &rc) == 1 && rc == 0);
    assert_int_equal(claim(&w, "id", 7), 0);
    assert_int_equal(claim(&w, "id", 8), KVS_EREUSED);
    assert_true(world_stats(w.p).idempotency_keys == 1 && world_recovers(&w));
    world_close(&w);
}

static void test_idempotency__answer_is_rolled_back__claim_is_there_again(void **state)
{
    /* An answer replaced the claim. If only the answer is undone, the claim is there again; if both
     * are, nothing is. */
    (void)state;
    for (int durable = 0; durable < 2; durable++) {
        struct world w;
        struct request r[2];
        struct write_op op = op_put("a", "1");

        world_open(&w, 1, 0, 0);
        memset(r, 0, sizeof r);
        for (int i = 0; i < 2; i++) {
            r[i].wb.idempotency_key = kvs_slice_str("id");
            r[i].wb.idempotency_hash = 7;
            r[i].wb.claim = i == 0;
            assert_int_equal(world_submit(&w, &r[i], &op, (uint32_t)i, 0, 1), 0);
            world_round(&w);
            if (i == 0 && durable) {
                world_settle(&w);
            }
        }
        assert_int_equal(world_stats(w.p).idempotency_keys, 1);
        journal_fail(&w.journal, KVS_ENOSPC);
        assert_true(r[0].rc == (durable ? 0 : KVS_ENOSPC) && r[1].rc == KVS_ENOSPC);
        assert_int_equal(world_stats(w.p).idempotency_keys, durable);
        assert_int_equal(claim(&w, "id", 8), durable ? KVS_EREUSED : 0);
        assert_true(world_recovers(&w));
        request_fini(&r[0]);
        request_fini(&r[1]);
        world_close(&w);
    }
}

static void test_idempotency__original_is_rolled_back__key_is_free_again(void **state)
{
    /* A repeated request waits for the original. If that fails, both fail, and a third attempt
     * succeeds. */
    struct world w;
    struct request r[2];
    struct write_op ops[2] = {op_put("a", "1"), op_put("a", "1")};
    int rc;

    (void)state;
    world_open(&w, 1, 0, 0);
    for (int i = 0; i < 2; i++) {
        memset(&r[i], 0, sizeof r[i]);
        r[i].wb.idempotency_key = kvs_slice_str("id");
        assert_int_equal(world_submit(&w, &r[i], &ops[i], 1, 0, 2), 0);
        world_round(&w);
    }
    assert_true(r[1].wb.replayed == 1 && r[1].fired == 0);
    journal_fail(&w.journal, KVS_ENOSPC);
    for (int i = 0; i < 2; i++) {
        assert_true(r[i].fired == 1 && r[i].rc == KVS_ENOSPC);
        request_fini(&r[i]);
    }
    assert_true(world_stats(w.p).idempotency_keys == 0);
    assert_true(put_once(&w, "a", "id", 0, &rc) == 0 && rc == 0);
    assert_true(world_recovers(&w));
    world_close(&w);
}

static void test_idempotency__window__is_bounded_by_time_and_count(void **state)
{
    /* If there are too many answers the oldest are removed; after the window all are. */
    struct world w;
    char id[16];
    int rc;

    (void)state;
    world_open(&w, 1, 0, 0);
    world_stop(&w);
    w.conf.idempotency_count_max = 5;
    w.conf.idempotency_window_ms = 1000;
    assert_int_equal(world_start(&w), 0);
    for (int i = 0; i < 8; i++) {
        (void)snprintf(id, sizeof id, "id%d", i);
        assert_true(put_once(&w, "a", id, 0, &rc) == 0 && rc == 0);
    }
    (void)partition_expire(w.p, world_now(&w), 10);
    assert_true(world_stats(w.p).idempotency_keys == 5);
    assert_true(put_once(&w, "a", "id7", 0, &rc) == 1 && rc == 0);
    (void)kvs_mock_run(w.mock, 1001);
    (void)partition_expire(w.p, world_now(&w), 10);
    assert_true(world_stats(w.p).idempotency_keys == 0);
    assert_true(put_once(&w, "a", "id7", 0, &rc) == 0 && rc == 0);
    world_close(&w);
}

static void test_idempotency__window_passes_before_the_commit__is_kept(void **state)
{
    /* The answer is kept until its record is committed, because the record may still be lost. */
    struct world w;
    struct request r = {.wb = {.idempotency_key = kvs_slice_str("id")}};
    struct write_op op = op_put("a", "v");

    (void)state;
    world_open(&w, 1, 0, 0);
    assert_int_equal(world_submit(&w, &r, &op, 1, 0, 2), 0);
    world_round(&w);
    for (uint32_t keys = 2; keys-- > 0;) { /* one key, then none */
        (void)kvs_mock_run(w.mock, w.conf.idempotency_window_ms + 1);
        (void)partition_expire(w.p, world_now(&w), 10);
        assert_int_equal(world_stats(w.p).idempotency_keys, keys);
        world_settle(&w);
    }
    assert_true(r.fired == 1 && r.rc == 0);
    request_fini(&r);
    world_close(&w);
}

/* ---- snapshots and recovery ------------------------------------------------------------------ */

static void churn(struct world *w, uint32_t from, uint32_t count)
{
    char key[16], value[32];

    for (uint32_t i = from; i < from + count; i++) {
        struct write_op op;

        (void)snprintf(key, sizeof key, "k%03u", i * 37 % 100);
        (void)snprintf(value, sizeof value, "{\"color\":\"c%u\"}", i % 7);
        op = i % 5 == 4 ? op_of(WRITE_DELETE, key)
                        : (i % 5 == 3 ? op_of(WRITE_TOUCH, key) : op_put(key, value));
        op.expires_at_ms = i % 3 == 0 ? world_now(w) + 100000 + i : 0;
        (void)world_do(w, op);
    }
}

static void test_snapshot__writes_between_its_slices__recovery_equals(void **state)
{
    /* The walk of an ordered and of an unordered table, while every kind of change happens. */
    (void)state;
    for (uint32_t flags = 0; flags < 4; flags++) {
        struct world w;
        uint64_t begun_at;
        uint32_t n = 0;
        int rc = 1, more = 1;

        world_open(&w, 1, flags, 4);
        churn(&w, 0, 150);
        begun_at = world_stats(w.p).hw;
        assert_int_equal(partition_snapshot_begin(w.p, 3, on_snapshot_end, &rc), 0);
        while (more) {
            more = world_post_one(&w);
            more |= n % 3 == 0 && journal_step(&w.journal);
            more |= w.journal.step_count > 0;
            churn(&w, 150 + 4 * n++, 4);
            assert_int_equal(partition_verify(w.p), 0);
        }
        assert_int_equal(rc, 0);
        assert_true(w.journal.has_kept && partition_snapshot_offset(w.p) == begun_at);
        assert_true(world_recovers(&w));
        churn(&w, 2000, 50);
        assert_int_equal(world_snapshot(&w), 0);
        assert_true(world_recovers(&w));
        world_close(&w);
    }
}

static void test_snapshot__many_answers__a_few_between_requests(void **state)
{
    /* Clients send a key with every write, so there may be as many answers as items. They do not
     * block the loop either. Old answers are removed while the snapshot is being written. */
    struct world w;
    struct partition *again;
    struct kvs_error err;
    uint32_t slices = 0, first = 0;
    char id[16];
    int rc = 1, written;

    (void)state;
    world_open(&w, 1, 0, 0);
    world_stop(&w);
    w.conf.idempotency_count_max = 200;
    assert_int_equal(world_start(&w), 0);
    for (uint32_t i = 0; i < 200; i++) {
        (void)snprintf(id, sizeof id, "id%u", i);
        assert_true(put_once(&w, "a", id, 0, &written) == 0 && written == 0);
    }
    assert_int_equal(partition_snapshot_begin(w.p, 5, on_snapshot_end, &rc), 0);
    while (world_post_one(&w) || journal_step(&w.journal)) {
        (void)snprintf(id, sizeof id, "new%u", slices++);
        assert_true(put_once(&w, "a", id, 0, &written) == 0 && written == 0);
        first += partition_expire(w.p, world_now(&w), 10);
    }
    assert_int_equal(rc, 0);
    assert_in_range(slices, 200 / 5 / 2, 100); /* at most half of them were removed */
    assert_int_equal(world_recover(&w, &again, &err), 0);
    assert_true(first > 0 && world_stats(again).idempotency_keys >= 200);
    partition_free(again);
    world_close(&w);
}

static void test_snapshot__several_blocks_on_their_way__none_is_lost(void **state)
{
    /* With a slow disk, the second block is half full when the first one is written. */
    static char value[4096];

    (void)state;
    memset(value, 'v', sizeof value);
    for (uint32_t flags = 0; flags < 2; flags++) {
        struct world w;
        uint32_t turn = 0;
        int rc = 1, more = 1;

        world_open(&w, 1, flags, 0);
        for (uint32_t i = 0; i < 300; i++) {
            struct write_op op;
            char key[16];

            (void)snprintf(key, sizeof key, "k%03u", i);
            op = op_put(key, "");
            op.value = kvs_slice(value, sizeof value);
            (void)world_do(&w, op);
        }
        assert_int_equal(partition_snapshot_begin(w.p, 3, on_snapshot_end, &rc), 0);
        while (more) {
            more = world_post_one(&w);
            more |= turn++ % 7 == 6 && journal_step(&w.journal);
            more |= w.journal.step_count > 0;
        }
        assert_int_equal(rc, 0);
        assert_true(world_recovers(&w));
        world_close(&w);
    }
}

static void test_snapshot__a_step_fails__it_is_given_up_and_another_works(void **state)
{
    /* The former snapshot stays, and the partition continues. */
    struct world w;

    (void)state;
    world_open(&w, 1, 0, 0);
    churn(&w, 0, 40);
    assert_int_equal(world_snapshot(&w), 0);
    churn(&w, 40, 40);
    w.journal.fail_snapshot = KVS_ENOSPC;
    assert_int_equal(world_snapshot(&w), KVS_ENOSPC);
    assert_true(partition_snapshot_offset(w.p) < world_stats(w.p).hw);
    assert_true(world_recovers(&w));
    w.journal.fail_snapshot = 0;
    assert_int_equal(world_snapshot(&w), 0);
    assert_true(partition_snapshot_offset(w.p) == world_stats(w.p).hw);
    assert_true(world_recovers(&w));
    world_close(&w);
}

static void test_snapshot__of_nothing__recovers_to_nothing_at_the_right_offset(void **state)
{
    /* All items are deleted, but offsets continue. */
    struct world w;

    (void)state;
    world_open(&w, 1, 0, 0);
    (void)world_do(&w, op_put("k", "v"));
    (void)world_do(&w, op_of(WRITE_DELETE, "k"));
    assert_int_equal(world_snapshot(&w), 0);
    assert_true(world_recovers(&w));
    world_close(&w);
}

static void test_snapshot__largest_value__fits_a_block(void **state)
{
    /* Values of KVS_VALUE_SIZE_MAX. The fake journal checks the limit for blocks. */
    struct world w;
    struct write_op op = op_put("big", "");
    char *big = malloc(KVS_VALUE_SIZE_MAX);

    (void)state;
    assert_non_null(big);
    memset(big, 'x', KVS_VALUE_SIZE_MAX);
    world_open(&w, 1, 0, 0);
    churn(&w, 0, 20);
    op.value = kvs_slice(big, KVS_VALUE_SIZE_MAX);
    (void)world_do(&w, op);
    assert_int_equal(world_snapshot(&w), 0);
    assert_true(world_recovers(&w));
    free(big);
    world_close(&w);
}

/* An index plugin of the first release has no scan(), so an unordered table is read in one go. */
static void test_snapshot__index_without_scan__is_written_in_blocks(void **state)
{
    static char value[15 << 20];
    struct kvs_index_ops ops;
    struct world w;

    (void)state;
    world_open(&w, 1, WORLD_HASH, 0);
    world_stop(&w);
    ops = *w.conf.index;
    ops.size = offsetof(struct kvs_index_ops, scan);
    w.conf.index = &ops;
    assert_int_equal(world_start(&w), 0);
    for (char key[] = "a"; key[0] <= 'e'; key[0]++) {
        struct write_op op = op_put(key, "");

        op.value = kvs_slice(value, sizeof value);
        assert_int_equal(world_do(&w, op).result, WRITE_CREATED);
    }
    assert_int_equal(world_snapshot(&w), 0);
    assert_true(world_recovers(&w));
    world_close(&w);
}

static void test_recovery__a_batch_is_missing_or_damaged__is_refused(void **state)
{
    /* Missing, truncated or damaged records and a missing codec are never accepted. */
    struct world w;
    struct partition *again;
    struct kvs_error err = {0};
    struct kvs_batch_header h;
    struct kvs_slice payload;
    char *copy;

    (void)state;
    world_open(&w, 1, 0, 0);
    (void)world_do(&w, op_put("k", "value"));
    (void)world_do(&w, op_put("l", "value"));
    assert_int_equal(kvs_batch_open(kvs_slice(w.journal.batches[1].ptr, w.journal.batches[1].len),
                                    &h, &payload, &err),
                     0);
    assert_int_equal(partition_new(&w.conf, &again, &err), 0);
    assert_int_equal(partition_recover_batch(again, &h, payload, &err), KVS_ECORRUPT);
    h.base_offset = 0;
    h.codec = 99;
    assert_int_equal(partition_recover_batch(again, &h, payload, &err), KVS_ENOTFOUND);
    h.codec = KVS_CODEC_LZ4;
    h.raw_size = 100;
    assert_int_equal(partition_recover_batch(again, &h, payload, &err), KVS_EFORMAT);
    h.codec = KVS_CODEC_NONE;
    copy = malloc(payload.len);
    assert_non_null(copy);
    for (size_t cut = 0; cut < payload.len; cut++) {
        memcpy(copy, payload.ptr, payload.len);
        assert_int_equal(partition_recover_batch(again, &h, kvs_slice(copy, cut), &err),
                         KVS_EFORMAT);
    }
    h.count = 2; /* there is one */
    assert_int_equal(partition_recover_batch(again, &h, payload, &err), KVS_EFORMAT);
    free(copy);
    partition_free(again);
    world_close(&w);
}

static int no_memory(void *self, struct kvs_slice src, void *dst, size_t dst_len)
{
    (void)self;
    (void)src;
    (void)dst;
    (void)dst_len;
    return KVS_ENOMEM;
}

static const struct kvs_compression_ops *codec_without_memory(const struct kvs_host *host,
                                                              uint32_t id, void **ret_self)
{
    static const struct kvs_compression_ops OPS = {.size = sizeof OPS, .decompress = no_memory};

    (void)host;
    (void)id;
    *ret_self = NULL;
    return &OPS;
}

static void test_recovery__no_memory_to_decompress__is_no_damage(void **state)
{
    /* Damage would mean that the data must be restored from a backup. */
    struct kvs_batch_header h = {.codec = KVS_CODEC_LZ4, .count = 1, .raw_size = 9};
    struct kvs_error err = {0};
    struct partition *again;
    struct world w;

    (void)state;
    world_open(&w, 1, 0, 0);
    w.conf.codec_by_id = codec_without_memory;
    assert_int_equal(partition_new(&w.conf, &again, &err), 0);
    assert_int_equal(partition_recover_batch(again, &h, kvs_slice("x", 1), &err), KVS_ENOMEM);
    partition_free(again);
    world_close(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_recovery__no_memory_to_decompress__is_no_damage),
        cmocka_unit_test(test_idempotency__repeat__gets_the_stored_answer_also_after_recovery),
        cmocka_unit_test(test_idempotency__repeated_batch__expiry_as_it_was_and_gets_anew),
        cmocka_unit_test(test_idempotency__first_try_comes_late__hears_what_the_second_did),
        cmocka_unit_test(test_leader_acks__nothing_to_write__is_answered_though_followers_lag),
        cmocka_unit_test(test_idempotency__refused_for_want_of_room__the_repeat_may_succeed),
        cmocka_unit_test(test_idempotency__claimed__only_this_request_may_go_on),
        cmocka_unit_test(test_idempotency__answer_is_rolled_back__claim_is_there_again),
        cmocka_unit_test(test_idempotency__original_is_rolled_back__key_is_free_again),
        cmocka_unit_test(test_idempotency__window__is_bounded_by_time_and_count),
        cmocka_unit_test(test_idempotency__window_passes_before_the_commit__is_kept),
        cmocka_unit_test(test_snapshot__writes_between_its_slices__recovery_equals),
        cmocka_unit_test(test_snapshot__many_answers__a_few_between_requests),
        cmocka_unit_test(test_snapshot__several_blocks_on_their_way__none_is_lost),
        cmocka_unit_test(test_snapshot__a_step_fails__it_is_given_up_and_another_works),
        cmocka_unit_test(test_snapshot__of_nothing__recovers_to_nothing_at_the_right_offset),
        cmocka_unit_test(test_snapshot__largest_value__fits_a_block),
        cmocka_unit_test(test_snapshot__index_without_scan__is_written_in_blocks),
        cmocka_unit_test(test_recovery__a_batch_is_missing_or_damaged__is_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
