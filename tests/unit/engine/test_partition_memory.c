/* SPDX-License-Identifier: MIT
 *
 * The memory that a partition uses, what it reports about that, and how it is freed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "partition_world.h"

static void test_write__acks_none_and_a_slow_disk__memory_has_a_bound(void **state)
{
    /* Writes that do not wait are refused while 32 MiB are on their way to the journal, whoever
     * wrote them. */
    static char value[1 << 20];
    struct world w;
    struct request r[64];
    struct write_op ops[64];
    int refused = -1;

    (void)state;
    memset(value, 'v', sizeof value);
    world_open(&w, 1, 0, 0);
    for (int i = 0; i < 64; i++) {
        int rc;

        ops[i] = op_put("k", "");
        ops[i].value = kvs_slice(value, sizeof value);
        memset(&r[i], 0, sizeof r[i]);
        rc = world_submit(&w, &r[i], &ops[i], 1, 0, 0);
        world_round(&w);
        if (rc != 0 && refused < 0) {
            assert_int_equal(rc, KVS_EBUSY);
            refused = i;
        }
    }
    assert_in_range(refused, 30, 40);
    world_settle(&w);
    for (int i = 0; i < 64; i++) {
        request_fini(&r[i]);
    }
    assert_int_equal(world_do(&w, op_put("k", "v")).result, WRITE_REPLACED);
    w.account.flight = 33 << 20; /* of another partition */
    ops[0] = op_put("k", "v");
    assert_int_equal(world_submit(&w, &r[0], &ops[0], 1, 0, 0), KVS_EBUSY);
    w.account.flight = 0;
    request_fini(&r[0]);
    world_close(&w);
}

static void test_slim__no_write_since__buffer_is_given_back(void **state)
{
    struct world w;

    (void)state;
    world_open(&w, 1, 0, 0);
    for (int round = 0; round < 2; round++) {
        (void)world_do(&w, op_put("k", "v"));
        partition_slim(w.p);
        assert_true(kvs_mock_memory(w.mock, "storage.batches") > 0);
        partition_slim(w.p);
        assert_true(kvs_mock_memory(w.mock, "storage.batches") == 0);
    }
    world_close(&w);
}

static uint64_t held(const struct world *w)
{
    return kvs_mock_memory(w->mock, "storage.items") + kvs_mock_memory(w->mock, "storage.index") +
           kvs_mock_memory(w->mock, "storage.other");
}

static void test_stats__memory__counts_all_that_grows_with_the_items(void **state)
{
    /* A memory limit covers everything the server uses: entries of indexes, deadlines and
     * remembered answers as well as items. */
    struct world w;
    uint64_t real = 0, told = 0;
    char key[16];

    (void)state;
    world_open(&w, 1, 0, 4);
    for (int i = 0; i <= 300; i++) {
        struct write_op op = op_put(key, "{\"color\":[\"red\",\"green\"],\"stats\":{\"n\":7}}");
        struct request r;

        (void)snprintf(key, sizeof key, "k%03d", i);
        op.key = kvs_slice_str(key);
        op.expires_at_ms = world_now(&w) + 1000000 + (uint64_t)i;
        memset(&r, 0, sizeof r);
        r.wb.idempotency_key = kvs_slice_str(key);
        assert_int_equal(world_submit(&w, &r, &op, 1, 0, 2), 0);
        world_settle(&w);
        request_fini(&r);
        real = i == 0 ? held(&w) : real; /* only count what the further items add */
        told = i == 0 ? world_stats(w.p).memory_bytes : told;
    }
    assert_int_equal(world_stats(w.p).memory_bytes - told, held(&w) - real);
    world_close(&w);
}

static void test_stats__memory__counts_versions_that_wait(void **state)
{
    /* While nothing is committed, every former version is kept. A few keys can use all memory. */
    struct world w;
    struct request r[20];
    struct write_op ops[20];
    uint64_t real, told;

    (void)state;
    world_open(&w, 1, 0, 0);
    (void)world_do(&w, op_put("k", "value"));
    real = kvs_mock_memory(w.mock, "storage.items");
    told = world_stats(w.p).memory_bytes;
    for (size_t i = 0; i < 20; i++) {
        ops[i] = op_put("k", "value");
        memset(&r[i], 0, sizeof r[i]);
        assert_int_equal(world_submit(&w, &r[i], &ops[i], 1, 0, 1), 0);
    }
    assert_true(world_stats(w.p).memory_bytes > told);
    assert_int_equal(world_stats(w.p).memory_bytes - told,
                     kvs_mock_memory(w.mock, "storage.items") - real);
    world_settle(&w);
    assert_int_equal(world_stats(w.p).memory_bytes, told);
    for (size_t i = 0; i < 20; i++) {
        request_fini(&r[i]);
    }
    world_close(&w);
}

/* The value of an item by its number. Long values have their own memory. */
static const char *value_of(char room[640], uint32_t seed)
{
    size_t len = seed * 7919u % 600;

    memset(room, 'a' + (int)(seed % 26), len);
    room[len] = '\0';
    return room;
}

/* Items are packed into pages, so they need little memory. They stay valid whatever happens to
 * others, and their memory is freed. */
static void test_items__many__packed_and_given_back(void **state)
{
    enum { COUNT = 4000 };
    static uint32_t seeds[COUNT]; /* 0: deleted */
    char key[16], room[640];
    uint64_t empty;
    struct world w;

    (void)state;
    world_open(&w, 1, 0, 0);
    empty = kvs_mock_memory(w.mock, "storage.items");
    for (uint32_t i = 0; i < COUNT; i++) {
        (void)snprintf(key, sizeof key, "key-%05u", i);
        memset(room, 'v', 100);
        room[100] = '\0';
        assert_int_equal(world_do(&w, op_put(key, room)).result, WRITE_CREATED);
    }
    assert_true((kvs_mock_memory(w.mock, "storage.items") - empty) / COUNT < 9 + 100 + 34);
    for (uint32_t n = 0; n < 5 * COUNT; n++) {
        uint32_t i = n * 7001u % COUNT;

        (void)snprintf(key, sizeof key, "key-%05u", i);
        seeds[i] = n % 5 == 0 ? 0 : n;
        (void)world_do(&w, seeds[i] == 0 ? op_of(WRITE_DELETE, key)
                                         : op_put(key, value_of(room, seeds[i])));
    }
    for (uint32_t i = 0; i < COUNT; i++) {
        (void)snprintf(key, sizeof key, "key-%05u", i);
        assert_true(
            world_has(&w, key, READ_COMMITTED, seeds[i] == 0 ? NULL : value_of(room, seeds[i])));
    }
    assert_int_equal(partition_verify(w.p), 0);
    assert_true(world_recovers(&w));
    for (uint32_t i = 0; i < COUNT; i++) {
        (void)snprintf(key, sizeof key, "key-%05u", i);
        (void)world_do(&w, op_of(WRITE_DELETE, key));
    }
    assert_true(kvs_mock_memory(w.mock, "storage.items") - empty < 4096);
    world_close(&w);
}

/* If keys arrive in random order, the index needs less than 17 bytes per key: 12 for the entry, and
 * the rest is free space in leaves. */
static void test_btree__keys_in_no_order__leaves_are_well_filled(void **state)
{
    enum { COUNT = 20000 };
    struct world w;
    struct request r;
    uint64_t empty;

    (void)state;
    world_open(&w, 1, 0, 0);
    empty = kvs_mock_memory(w.mock, "storage.index");
    for (uint32_t i = 0; i < COUNT; i++) {
        char key[16];
        struct write_op op;

        (void)snprintf(key, sizeof key, "%08x", i * 2654435761u);
        op = op_put(key, "");
        memset(&r, 0, sizeof r);
        assert_int_equal(world_submit(&w, &r, &op, 1, 0, 0), 0);
        request_fini(&r);
    }
    assert_true((kvs_mock_memory(w.mock, "storage.index") - empty) / COUNT < 17);
    world_close(&w);
}

/* If there is no memory to log a change, it does not happen. Whichever allocation fails, a recovery
 * returns what readers saw. */
static void test_expiry__nth_allocation_fails__log_tells_all(void **state)
{
    char key[16];
    int fired = 1;

    (void)state;
    for (uint64_t n = 1; fired; n++) {
        struct world w;

        world_open(&w, 1, 0, 0);
        for (int i = 0; i < 40; i++) {
            struct write_op op;

            (void)snprintf(key, sizeof key, "k%02d", i);
            op = op_put(key, "v");
            op.expires_at_ms = world_now(&w) + 1000;
            (void)world_do(&w, op);
        }
        (void)kvs_mock_run(w.mock, 2000);
        partition_slim(w.p);
        partition_slim(w.p);
        kvs_mock_fail_alloc(w.mock, n, 1);
        (void)partition_expire(w.p, world_now(&w), 100);
        fired = kvs_mock_fault_fired(w.mock);
        kvs_mock_fail_alloc(w.mock, 0, 1);
        world_settle(&w);
        assert_true(world_recovers(&w));
        world_close(&w);
    }
}

/* The same for sums in items with index keys and a content type, whose records are longer than the
 * request. */
static void test_add__nth_allocation_fails__log_tells_all(void **state)
{
    static char tag[400], value[3700]; /* together they fill the buffer */
    struct index_value tags[8];
    int fired = 1;

    (void)state;
    memset(tag, 't', sizeof tag);
    memset(value, 'v', sizeof value);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(tags); i++) {
        tags[i] = (struct index_value){kvs_slice_str("tag"), kvs_slice(tag, sizeof tag - i)};
    }
    for (uint64_t n = 1; fired; n++) {
        struct write_op ops[] = {op_of(WRITE_ADD, "sum"), op_put("a", ""), op_put("b", "")};
        struct write_op sum = op_put("sum", "1");
        struct request r = {.fired = 0};
        struct world w;

        world_open(&w, 1, 0, 1);
        sum.indexes = tags;
        sum.index_count = KVS_ARRAY_COUNT(tags);
        (void)world_do(&w, sum);
        partition_slim(w.p);
        partition_slim(w.p);
        ops[0].number = 1;
        ops[1].value = ops[2].value = kvs_slice(value, sizeof value);
        kvs_mock_fail_alloc(w.mock, n, 1);
        (void)world_submit(&w, &r, ops, KVS_ARRAY_COUNT(ops), 0, 2);
        fired = kvs_mock_fault_fired(w.mock);
        kvs_mock_fail_alloc(w.mock, 0, 1);
        world_settle(&w);
        request_fini(&r);
        assert_true(world_recovers(&w));
        world_close(&w);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_write__acks_none_and_a_slow_disk__memory_has_a_bound),
        cmocka_unit_test(test_slim__no_write_since__buffer_is_given_back),
        cmocka_unit_test(test_stats__memory__counts_all_that_grows_with_the_items),
        cmocka_unit_test(test_stats__memory__counts_versions_that_wait),
        cmocka_unit_test(test_items__many__packed_and_given_back),
        cmocka_unit_test(test_expiry__nth_allocation_fails__log_tells_all),
        cmocka_unit_test(test_add__nth_allocation_fails__log_tells_all),
        cmocka_unit_test(test_btree__keys_in_no_order__leaves_are_well_filled),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
