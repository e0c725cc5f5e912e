/* SPDX-License-Identifier: MIT
 *
 * Items keep their versions and their small headers, however many leaders have written them
 * (layout/epoch_table.h). */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "layout/epoch_table.h"
#include "partition_world.h"

#define NUMBER_COUNT (1u << EPOCH_NUMBER_BITS)
#define CLOCK_EPOCH  125000000u /* an epoch that follows the clock */

static const struct kvs_mem_tag test_memory = {"test"};

/* Different epochs in no order, as a snapshot has them. The first is 0. */
static uint32_t scattered(uint32_t i)
{
    return i * 2654435761u;
}

static void test_table__epochs_in_no_order__keep_their_numbers(void **state)
{
    struct kvs_mock *m = kvs_mock_new(&(struct kvs_mock_conf){.seed = 1});
    const struct kvs_host *host = kvs_mock_host(m);
    struct epoch_table t = {0};

    (void)state;
    for (uint32_t i = 0; i < NUMBER_COUNT; i++) {
        assert_int_equal(epoch_table_number(host, &test_memory, &t, scattered(i)), i);
        assert_int_equal(epoch_table_number(host, &test_memory, &t, scattered(i / 2)), i / 2);
    }
    assert_int_equal(epoch_table_number(host, &test_memory, &t, scattered(NUMBER_COUNT)), -1);
    for (uint32_t i = 0; i < NUMBER_COUNT; i++) {
        assert_int_equal(epoch_table_number(host, &test_memory, &t, scattered(i)), i);
        assert_int_equal(t.epochs[i], scattered(i));
    }
    epoch_table_fini(host, &test_memory, &t);
    assert_int_equal(kvs_mock_memory(m, "test"), 0);
    kvs_mock_free(m);
}

static const char *key_of(char room[16], uint32_t i)
{
    (void)snprintf(room, 16, "k%08x", scattered(i));
    return room;
}

/* Item i was written in the epoch CLOCK_EPOCH + i. */
static void assert_epochs(struct partition *p, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        struct item_view item;
        char key[16];

        assert_true(partition_get(p, kvs_slice_str(key_of(key, i)), NO_PARTITION_KEY,
                                  READ_COMMITTED, &item));
        assert_int_equal(item.version.epoch, CLOCK_EPOCH + i);
    }
}

static void test_items__more_epochs_than_numbers__keep_their_versions(void **state)
{
    enum { COUNT = NUMBER_COUNT + 500 };
    struct kvs_error err = {0};
    struct partition *again;
    struct world w;
    char key[16];

    (void)state;
    world_open(&w, 1, 0, 0);
    for (uint32_t i = 0; i < COUNT; i++) {
        assert_int_equal(partition_lead(w.p, CLOCK_EPOCH + i), 0);
        assert_int_equal(world_do(&w, op_put(key_of(key, i), "v")).version.epoch, CLOCK_EPOCH + i);
    }
    assert_epochs(w.p, COUNT);
    assert_true(world_recovers(&w));

    /* A snapshot has the items in the order of their keys, so other epochs get the numbers. */
    assert_int_equal(world_snapshot(&w), 0);
    assert_int_equal(world_recover(&w, &again, &err), 0);
    assert_epochs(again, COUNT);
    assert_int_equal(partition_digest(again), partition_digest(w.p));
    partition_free(again);
    world_close(&w);
}

static uint64_t memory_of_items(uint32_t epoch)
{
    struct world w;
    uint64_t bytes;
    char key[16];

    world_open(&w, 1, 0, 0);
    assert_int_equal(partition_lead(w.p, epoch), 0);
    for (uint32_t i = 0; i < 100; i++) {
        assert_int_equal(world_do(&w, op_put(key_of(key, i), "v")).result, WRITE_CREATED);
    }
    bytes = kvs_mock_memory(w.mock, "storage.items");
    world_close(&w);
    return bytes;
}

static void test_items__large_epoch__need_no_more_memory(void **state)
{
    (void)state;
    assert_int_equal(memory_of_items(CLOCK_EPOCH), memory_of_items(2));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_table__epochs_in_no_order__keep_their_numbers),
        cmocka_unit_test(test_items__more_epochs_than_numbers__keep_their_versions),
        cmocka_unit_test(test_items__large_epoch__need_no_more_memory),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
