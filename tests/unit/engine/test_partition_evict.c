/* SPDX-License-Identifier: MIT
 *
 * Tables that evict, and half-empty slabs; see evict.c and pack.c. Every test runs with the ordered
 * index and with the hash index. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "partition_world.h"

static struct world w;
static uint32_t flags;

static int setup(void **state)
{
    (void)state;
    world_open(&w, 1, flags, 4);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    world_settle(&w);
    assert_true(world_recovers(&w));
    world_close(&w);
    return 0;
}

static void limit(uint64_t items, uint64_t bytes)
{
    partition_limits_set(w.p, &(struct table_limits){1u << 20, items, bytes, .evicts = 1});
}

static const char *key_of(uint32_t i)
{
    static char keys[1024][12];

    (void)snprintf(keys[i % 1024], sizeof keys[0], "k%05u", i * 7919 % 100000);
    return keys[i % 1024];
}

static void fill(uint32_t from, uint32_t to)
{
    for (uint32_t i = from; i < to; i++) {
        assert_int_equal(world_do(&w, op_put(key_of(i), "v")).result, WRITE_CREATED);
    }
}

static int has(uint32_t i)
{
    return world_has(&w, key_of(i), READ_COMMITTED, "v");
}

static uint64_t items(void)
{
    return world_stats(w.p).item_count;
}

static void test_evict__every_write__succeeds_within_the_limits(void **state)
{
    static char value[200];

    (void)state;
    limit(300, 20000);
    for (uint32_t i = 0; i < 3000; i++) {
        struct write_op op = op_put(key_of(i % 700), "");
        struct partition_stats st;

        op.value = kvs_slice(value, i < 1500 ? i % 50 : i * 31 % sizeof value);
        assert_in_range(world_do(&w, op).result, WRITE_CREATED, WRITE_REPLACED);
        st = world_stats(w.p);
        assert_true(st.item_count <= 300 && st.key_bytes + st.value_bytes <= 20000);
    }
    assert_true(world_stats(w.p).value_bytes > 18000);
}

static void test_evict__hot_items__survive_a_flood_of_cold_ones(void **state)
{
    (void)state;
    limit(200, 0);
    fill(0, 20);
    for (uint32_t round = 0; round < 100; round++) {
        for (uint32_t i = 0; i < 20; i++) {
            assert_true(has(i));
        }
        fill(20 + 20 * round, 40 + 20 * round);
    }
    assert_int_equal(world_stats(w.p).hits, 2000);
    assert_int_equal(world_stats(w.p).evictions, 2020 - items());
}

static void test_evict__expired_items__go_first(void **state)
{
    struct write_op op = op_put("old", "v");

    (void)state;
    limit(3, 0);
    op.expires_at_ms = world_now(&w) + 10;
    (void)world_do(&w, op);
    fill(0, 2);
    (void)kvs_mock_run(w.mock, 20);
    fill(2, 3);
    assert_true(has(0) && has(1) && has(2));
    assert_int_equal(world_stats(w.p).evictions, 0);
}

static void test_evict__write_that_adds_nothing__evicts_nothing(void **state)
{
    static char large[101];
    struct write_op taken = op_put("new", "v"), huge = op_put("huge", "");

    (void)state;
    limit(5, 100);
    fill(0, 5);
    taken.if_present = 1;
    huge.value = kvs_slice(large, sizeof large);
    assert_int_equal(world_do(&w, op_put(key_of(0), "w")).result, WRITE_REPLACED);
    assert_int_equal(world_do(&w, taken).result, WRITE_PRECONDITION);
    assert_int_equal(world_do(&w, huge).result, WRITE_LIMIT);
    assert_int_equal(items(), 5);
}

static void test_evict__atomic_batch__keeps_its_own_items(void **state)
{
    struct write_op ops[5];
    struct request r = {0};

    (void)state;
    limit(4, 0);
    fill(0, 4);
    assert_true(has(0) && has(1)); /* the other two would go first */
    for (uint32_t i = 0; i < 5; i++) {
        ops[i] = op_put(key_of(i + 2), "v");
        ops[i].if_present = i < 2;
    }
    assert_int_equal(world_submit(&w, &r, ops, 5, 1, 2), 0);
    world_settle(&w);
    request_fini(&r);
    assert_int_equal(world_stats(w.p).evictions, 0); /* five can never fit */
    assert_int_equal(world_submit(&w, &r, ops, 4, 1, 2), 0);
    world_settle(&w);
    request_fini(&r);
    assert_true(has(2) && has(3) && has(4) && has(5));
}

static void test_evict__limit_lowered__is_reached_in_slices(void **state)
{
    (void)state;
    limit(0, 0);
    fill(0, 1000);
    limit(100, 0);
    assert_in_range(partition_evict(w.p, 200), 200, 300);
    while (partition_evict(w.p, 200) > 0) {
    }
    assert_in_range(items(), 95, 100);
}

static void test_evict__shrink__holds_until_it_is_lifted(void **state)
{
    (void)state;
    limit(0, 0);
    fill(0, 1000);
    partition_shrink(w.p, 5);
    (void)partition_evict(w.p, 200);
    assert_in_range(items(), 935, 950);
    assert_true(w.account.leaving > 0);
    partition_shrink(w.p, 0);
    fill(1000, 1500);
    assert_in_range(items(), 935, 951);
    partition_shrink(w.p, -1);
    fill(1500, 1600);
    assert_true(items() > 1000);
}

static void test_evict__other_table__loses_nothing(void **state)
{
    (void)state;
    fill(0, 200);
    partition_shrink(w.p, 5);
    assert_int_equal(partition_evict(w.p, 200), 0);
    assert_int_equal(items(), 200);
}

static void test_evict__disk_refuses__items_return(void **state)
{
    struct write_op op = op_put("new", "v");
    struct request r = {0};

    (void)state;
    limit(3, 0);
    fill(0, 3);
    assert_int_equal(world_submit(&w, &r, &op, 1, 0, 2), 0);
    world_round(&w);
    journal_fail(&w.journal, KVS_ENOSPC);
    assert_int_equal(r.rc, KVS_ENOSPC);
    request_fini(&r);
    assert_true(has(0) && has(1) && has(2));
}

/* Without packing, the items that stay would keep nearly all slabs. */
static void test_pack__few_items_stay__their_slabs_are_freed(void **state)
{
    uint64_t before;

    (void)state;
    for (uint32_t i = 0; i < 20000; i++) {
        struct write_op op = op_put(key_of(i), "v");

        op.expires_at_ms = i % 32 == 0 ? world_now(&w) + 60000 : 0;
        assert_int_equal(world_do(&w, op).result, WRITE_CREATED);
    }
    for (uint32_t i = 0; i < 20000; i++) {
        if (i % 16 != 0) {
            (void)world_do(&w, op_of(WRITE_DELETE, key_of(i)));
        }
    }
    world_settle(&w);
    before = kvs_mock_memory(w.mock, "storage.items");
    for (uint32_t i = 0; partition_pack(w.p, 100); i += 16) {
        (void)world_do(&w, op_put(key_of(20000 + i), "v")); /* the index changes meanwhile */
        (void)world_do(&w, op_of(WRITE_DELETE, key_of(20000 + i)));
    }
    assert_true(kvs_mock_memory(w.mock, "storage.items") < before / 4);
    for (uint32_t i = 0; i < 20000; i++) {
        assert_int_equal(has(i), i % 16 == 0);
    }
    assert_int_equal(partition_expire(w.p, world_now(&w) + 60000, 20000), 20000 / 32);
    assert_int_equal(items(), 20000 / 32);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(test_evict__every_write__succeeds_within_the_limits),
        CASE(test_evict__hot_items__survive_a_flood_of_cold_ones),
        CASE(test_evict__expired_items__go_first),
        CASE(test_evict__write_that_adds_nothing__evicts_nothing),
        CASE(test_evict__atomic_batch__keeps_its_own_items),
        CASE(test_evict__limit_lowered__is_reached_in_slices),
        CASE(test_evict__shrink__holds_until_it_is_lifted),
        CASE(test_evict__other_table__loses_nothing),
        CASE(test_evict__disk_refuses__items_return),
        CASE(test_pack__few_items_stay__their_slabs_are_freed),
    };
    int failed = cmocka_run_group_tests_name("ordered", tests, NULL, NULL);

    flags = WORLD_HASH;
    return failed + cmocka_run_group_tests_name("hash", tests, NULL, NULL);
}
