/* SPDX-License-Identifier: MIT
 *
 * Copies of a partition as of one moment (engine/features/copy.c) are compared with what readers saw at that
 * moment, while writes arrive, become durable and fail. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "partition_world.h"

#define KEYS   200u
#define ROUNDS 60u
#define STEPS  400u

struct expectation {
    char value[24]; /* "": there is no item */
    uint32_t taken;
};

struct run {
    struct world w;
    struct expectation keys[KEYS]; /* when the copy began */
    uint64_t random;
    uint32_t taken;
};

static uint32_t draw(struct run *r, uint32_t below)
{
    r->random = r->random * 6364136223846793005u + 1442695040888963407u;
    return (uint32_t)(r->random >> 33) % below;
}

static const char *key_of(uint32_t i)
{
    static char text[16];

    (void)snprintf(text, sizeof text, "key%u", i);
    return text;
}

static void on_item(void *arg, const struct item_view *item)
{
    struct run *r = arg;
    uint32_t i = (uint32_t)strtoul(item->key.ptr + 3, NULL, 10);

    assert_true(i < KEYS);
    assert_int_equal(r->keys[i].taken, 0);
    assert_true(kvs_slice_eq_str(item->value, r->keys[i].value));
    r->keys[i].taken = 1;
    r->taken++;
}

static uint32_t look(struct run *r)
{
    struct item_view v;
    uint32_t there = 0;

    for (uint32_t i = 0; i < KEYS; i++) {
        int found =
            partition_get(r->w.p, kvs_slice_str(key_of(i)), NO_PARTITION_KEY, READ_COMMITTED, &v);

        r->keys[i].taken = 0;
        (void)snprintf(r->keys[i].value, sizeof r->keys[i].value, "%.*s",
                       found ? (int)v.value.len : 0, found ? v.value.ptr : "");
        there += found != 0;
    }
    r->taken = 0;
    return there;
}

/* Does one random thing: a write without a waiter, the end of a round, a posted task, or a result
 * of the journal, which completes an append or fails all of them. */
static void happen(struct run *r)
{
    static uint32_t count;
    uint32_t what = draw(r, 100);
    struct request q = {.fired = 0};
    char value[24];
    struct write_op op;

    (void)snprintf(value, sizeof value, "value %u", count++);
    if (what < 70) {
        op = what < 50 ? op_put(key_of(draw(r, KEYS)), value)
                       : op_of(WRITE_DELETE, key_of(draw(r, KEYS)));
        op.expires_at_ms = what < 10 ? world_now(&r->w) + 1000000 : 0;
        assert_int_equal(world_submit(&r->w, &q, &op, 1, 0, 0), 0);
        request_fini(&q);
    } else if (what < 80) {
        world_round(&r->w);
    } else if (what < 85) {
        (void)world_post_one(&r->w);
    } else if (what < 98 || r->w.journal.flight_count == 0) {
        (void)journal_complete(&r->w.journal);
    } else {
        journal_fail(&r->w.journal, KVS_ENOMEM);
    }
}

static void copy_once(struct run *r)
{
    uint32_t there = look(r), walk_at = draw(r, STEPS), leave_at = draw(r, 3 * STEPS);
    int more = 1;

    assert_int_equal(partition_copy_begin(r->w.p, partition_hw(r->w.p), on_item, r), 0);
    assert_int_equal(partition_copy_begin(r->w.p, partition_hw(r->w.p), on_item, r), KVS_EBUSY);
    for (uint32_t i = 0; more; i++) {
        happen(r);
        if (i == leave_at) {
            partition_copy_release(r->w.p);
        }
        more = i < walk_at || partition_copy_step(r->w.p, 1 + draw(r, 4));
        if (!more && i < leave_at) {
            assert_int_equal(r->taken, there);
        }
    }
    assert_int_equal(partition_copy_step(r->w.p, 1), 0);
}

static void run_copies(uint32_t flags)
{
    static struct run r;

    memset(&r, 0, sizeof r);
    r.random = 7 + flags;
    world_open(&r.w, 1, flags, 0);
    r.w.purger.work_max = 2; /* a small limit, so it takes several rounds */
    for (uint32_t i = 0; i < ROUNDS; i++) {
        for (uint32_t n = draw(&r, 300); n > 0; n--) {
            happen(&r);
        }
        copy_once(&r);
    }
    world_settle(&r.w);
    assert_true(world_recovers(&r.w));
    world_close(&r.w);
}

/* Each item is copied once, as readers of committed data saw it when the copy began. There are
 * several copies, and some are abandoned. */
static void test_copy__writes_meanwhile__each_item_once_as_it_was(void **state)
{
    (void)state;
    run_copies(0);
}

/* The same in an unordered table, where items are found by a scan that may repeat some. */
static void test_copy__unordered_table__the_same(void **state)
{
    (void)state;
    run_copies(WORLD_HASH);
}

/* A copy as of a later offset contains everything below it, even if all of it is committed at once.
 */
static void test_copy__at_an_offset__what_is_below_it(void **state)
{
    struct run r = {.random = 1};
    struct write_op ops[3] = {op_put("key1", "newer"), op_put("key1", "newest"),
                              op_of(WRITE_DELETE, "key2")};
    struct request q[3];

    (void)state;
    world_open(&r.w, 1, 0, 0);
    (void)world_do(&r.w, op_put("key1", "old"));
    (void)world_do(&r.w, op_put("key2", "old"));
    assert_int_equal(look(&r), 2);
    (void)snprintf(r.keys[1].value, sizeof r.keys[1].value, "newest");
    assert_int_equal(partition_copy_begin(r.w.p, 1, on_item, &r), KVS_ESTATE);
    assert_int_equal(partition_copy_begin(r.w.p, 4, on_item, &r), 0);
    assert_int_equal(partition_copy_step(r.w.p, 100), 1);
    for (int i = 0; i < 3; i++) {
        memset(&q[i], 0, sizeof q[i]);
        assert_int_equal(world_submit(&r.w, &q[i], &ops[i], 1, 0, 2), 0);
    }
    assert_int_equal(r.taken, 0);
    world_settle(&r.w);
    assert_int_equal(partition_hw(r.w.p), 5);
    assert_int_equal(partition_copy_step(r.w.p, 100), 0);
    assert_int_equal(r.taken, 2);
    for (int i = 0; i < 3; i++) {
        request_fini(&q[i]);
    }
    world_close(&r.w);
}

/* If nothing is written, the leader writes empty records to reach the offset of a copy. A copy that
 * was released does not wait for its offset. */
static void test_copy__nobody_writes__the_leader_reaches_the_offset(void **state)
{
    struct run r = {.random = 1};

    (void)state;
    world_open(&r.w, 1, 0, 0);
    (void)world_do(&r.w, op_put("key1", "old"));
    assert_int_equal(look(&r), 1);
    assert_int_equal(partition_copy_begin(r.w.p, 50, on_item, &r), 0);
    partition_copy_release(r.w.p);
    assert_int_equal(partition_copy_step(r.w.p, 1), 0);
    assert_int_equal(partition_copy_begin(r.w.p, 50, on_item, &r), 0);
    assert_int_equal(partition_copy_reach(r.w.p), 0);
    assert_int_equal(partition_leo(r.w.p), 50);
    world_settle(&r.w);
    assert_int_equal(partition_copy_step(r.w.p, 100), 0);
    assert_int_equal(r.taken, 1);
    assert_true(world_recovers(&r.w));
    world_close(&r.w);
}

static void on_large_item(void *arg, const struct item_view *item)
{
    struct run *r = arg;

    (void)item;
    r->taken++;
    partition_copy_rest(r->w.p);
}

/* If the items are large, the receiver has enough before the end of a slice. */
static void test_copy__taker_has_enough__the_step_ends(void **state)
{
    struct run r = {.random = 1};
    uint32_t steps = 0;

    (void)state;
    world_open(&r.w, 1, 0, 0);
    for (uint32_t i = 0; i < 5; i++) {
        (void)world_do(&r.w, op_put(key_of(i), "large"));
    }
    assert_int_equal(partition_copy_begin(r.w.p, partition_hw(r.w.p), on_large_item, &r), 0);
    while (partition_copy_step(r.w.p, 1000)) {
        assert_int_equal(r.taken, ++steps);
    }
    assert_int_equal(r.taken, 5);
    world_close(&r.w);
}

/* An index plugin need not have scan(). Its table must still be sent in pages of limited size. */
static void test_export__index_without_scan__pages_have_every_item(void **state)
{
    static const struct kvs_mem_tag PAGES = {"test.pages"};
    static char value[100000];
    struct kvs_snapshot_info info = {.stream = WORLD_STREAM};
    struct kvs_buf block, meta, after, next;
    struct kvs_index_ops ops;
    struct partition *q;
    struct world w;
    uint32_t done = 0;
    char key[16];

    (void)state;
    world_open(&w, 1, WORLD_HASH, 0);
    world_stop(&w);
    ops = *w.conf.index;
    ops.scan = NULL;
    w.conf.index = &ops;
    assert_int_equal(world_start(&w), 0);
    memset(value, 'v', sizeof value - 1);
    for (int i = 0; i < 200; i++) {
        (void)snprintf(key, sizeof key, "k%d", i);
        (void)world_do(&w, op_put(key, value));
    }
    assert_int_equal(partition_new(&w.conf, &q, NULL), 0);
    kvs_buf_init(&meta, &w.host, &PAGES);
    kvs_buf_init(&after, &w.host, &PAGES);
    for (uint32_t page = 0; !done; page++) {
        kvs_buf_init(&block, &w.host, &PAGES);
        kvs_buf_init(&next, &w.host, &PAGES);
        assert_int_equal(partition_export(w.p, kvs_buf_slice(&after), 1 << 20, &block, &meta,
                                          &info.offset, &next, &done),
                         0);
        assert_in_range(block.len, 0, 8 << 20);
        info.meta = kvs_buf_slice(&meta);
        assert_true(page > 0 || partition_recover_begin(q, &info, NULL) == 0);
        assert_int_equal(partition_recover_block(q, kvs_buf_slice(&block), NULL), 0);
        kvs_buf_fini(&block);
        kvs_buf_fini(&after);
        after = next;
    }
    kvs_buf_fini(&meta);
    kvs_buf_fini(&after);
    assert_int_equal(partition_recover_end(q, NULL), 0);
    assert_int_equal(world_stats(q).item_count, 200);
    partition_free(q);
    world_close(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_copy__writes_meanwhile__each_item_once_as_it_was),
        cmocka_unit_test(test_copy__unordered_table__the_same),
        cmocka_unit_test(test_copy__at_an_offset__what_is_below_it),
        cmocka_unit_test(test_copy__nobody_writes__the_leader_reaches_the_offset),
        cmocka_unit_test(test_copy__taker_has_enough__the_step_ends),
        cmocka_unit_test(test_export__index_without_scan__pages_have_every_item),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
