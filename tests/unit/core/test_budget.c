/* SPDX-License-Identifier: MIT
 *
 * The memory of requests: which reservations are granted, and that all are given back. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/mem.h"
#include "kvs/budget.h"
#include "kvs/method.h"
#include "kvs/support.h"

#define MIB(n) ((uint64_t)(n) << 20)
#define LIMIT  MIB(1024) /* the shares are 16 MiB for inputs, and 64 MiB for outputs */

static const struct kvs_mem_tag tag = {"test"};
static const struct kvs_host *host;
static struct kvs_held held_bytes;

static struct kvs_held held(void *bytes)
{
    return *(struct kvs_held *)bytes;
}

static int setup(void **state)
{
    (void)state;
    host = kvs__mem_host();
    held_bytes = (struct kvs_held){LIMIT, LIMIT};
    host->budget->limit_set(LIMIT, held, &held_bytes);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    return host->budget->taken(KVS_FOR_INPUT) != 0 || host->budget->taken(KVS_FOR_OUTPUT) != 0;
}

/* How many requests of this size are granted at once, beside what is reserved already. */
static uint32_t granted(uint32_t use, uint64_t bytes)
{
    struct kvs_reservation all[1000];
    uint32_t count = 0;

    for (; count < KVS_ARRAY_COUNT(all); count++) {
        all[count] = (struct kvs_reservation){.use = use};
        if (kvs_reserve(host, &all[count], bytes, 0) != KVS_LACK_NONE) {
            break;
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        kvs_reserve_anyway(host, &all[i], 0);
    }
    return count;
}

static void test_reserve__many_requests__get_a_share_and_a_part_of_the_free_memory(void **state)
{
    (void)state;
    assert_int_equal(granted(KVS_FOR_OUTPUT, MIB(4)), 16);
    assert_int_equal(granted(KVS_FOR_INPUT, MIB(4)), 4);
    assert_true(kvs_memory_is_short(host));
    held_bytes = (struct kvs_held){0}; /* 1000 MiB are free */
    assert_int_equal(granted(KVS_FOR_OUTPUT, MIB(4)), 16 + 125);
    assert_int_equal(granted(KVS_FOR_INPUT, MIB(2)), 8 + 125);
    host->budget->limit_set(0, held, &held_bytes);
    assert_int_equal(granted(KVS_FOR_OUTPUT, LIMIT), 1000);
}

static void test_reserve__beside_a_huge_response__serves_usual_ones_and_writes(void **state)
{
    struct kvs_reservation huge = {.use = KVS_FOR_OUTPUT};

    (void)state;
    assert_int_equal(kvs_reserve(host, &huge, MIB(80), 0), KVS_LACK_NONE);
    assert_int_equal(granted(KVS_FOR_OUTPUT, MIB(4)), 0);
    assert_int_equal(granted(KVS_FOR_OUTPUT, MIB(1)), 16);
    assert_int_equal(granted(KVS_FOR_OUTPUT, 64 << 10), 256);
    assert_int_equal(granted(KVS_FOR_OUTPUT, KVS_BUDGET_SMALL - 1), 1000);
    assert_int_equal(granted(KVS_FOR_INPUT, MIB(16)), 2);
    kvs_reserve_anyway(host, &huge, 0);
}

static void test_reserve__too_much__says_whether_others_are_the_cause(void **state)
{
    struct kvs_reservation mine = {.use = KVS_FOR_OUTPUT}, others = mine;

    (void)state;
    assert_int_equal(kvs_reserve(host, &mine, MIB(100), 0), KVS_LACK_LASTING);
    assert_int_equal(mine.bytes, 0);
    kvs_reserve_anyway(host, &others, MIB(60));
    assert_int_equal(kvs_reserve(host, &mine, MIB(10), 0), KVS_LACK_PASSING);
    assert_int_equal(kvs_reserve(host, &mine, MIB(10), KVS_RESERVE_FIRST), KVS_LACK_NONE);
    assert_int_equal(kvs_reserve(host, &mine, MIB(30), KVS_RESERVE_FIRST), KVS_LACK_PASSING);
    assert_int_equal(kvs_reserve(host, &mine, MIB(20), MIB(60)), KVS_LACK_NONE);
    kvs_reserve_anyway(host, &mine, 0);
    kvs_reserve_anyway(host, &others, 0);
}

static void test_reserve__a_further_step__has_precedence_over_new_requests(void **state)
{
    struct kvs_reservation mine = {.use = KVS_FOR_INPUT}, all = mine;

    (void)state;
    kvs_reserve_anyway(host, &all, MIB(16));
    assert_int_equal(kvs_reserve(host, &mine, MIB(4), MIB(1)), KVS_LACK_PASSING);
    assert_int_equal(kvs_reserve(host, &mine, MIB(4), MIB(4)), KVS_LACK_NONE);
    kvs_reserve_anyway(host, &all, MIB(21));
    assert_int_equal(kvs_reserve(host, &mine, MIB(5), MIB(5)), KVS_LACK_PASSING);
    kvs_reserve_anyway(host, &mine, 0);
    kvs_reserve_anyway(host, &all, 0);
}

static void test_reserve__beside_a_large_input__leaves_room_for_its_write(void **state)
{
    (void)state;
    held_bytes = (struct kvs_held){MIB(900), MIB(900)}; /* 214 MiB are left below the ceiling */
    assert_int_equal(granted(KVS_FOR_OUTPUT, MIB(64)), 2);
    assert_int_equal(granted(KVS_FOR_INPUT, MIB(64)), 1);
    assert_int_equal(granted(KVS_FOR_INPUT, MIB(50)), 2);
}

static void test_reserve__beside_a_cache__asks_it_to_shrink(void **state)
{
    struct kvs_reservation r = {.use = KVS_FOR_INPUT};

    (void)state;
    held_bytes.least = MIB(100);
    assert_int_equal(kvs_reserve(host, &r, MIB(1100), 0), KVS_LACK_LASTING);
    assert_int_equal(kvs_reserve(host, &r, MIB(300), 0), KVS_LACK_PASSING);
    held_bytes.now = host->budget->held_max();
    assert_in_range(held_bytes.now, MIB(800), MIB(850));
    assert_int_equal(kvs_reserve(host, &r, MIB(300), 0), KVS_LACK_NONE);
    kvs_reserve_anyway(host, &r, 0);
}

static void test_buffers_and_arenas__are_counted_until_they_are_freed(void **state)
{
    struct kvs_request req = {0};
    struct kvs_buf b;

    (void)state;
    kvs_arena_init(&req.arena, host, NULL, 0);
    assert_non_null(kvs_arena_alloc(&req.arena, MIB(1)));
    assert_non_null(kvs_arena_reserve(&req.arena, MIB(2), 0));
    assert_in_range(host->budget->taken(KVS_FOR_INPUT), MIB(3), MIB(3) + 100);
    kvs_buf_init(&b, kvs_output_memory(host, &req), &tag);
    assert_non_null(kvs_buf_reserve(&b, MIB(1)));
    assert_null(kvs_buf_reserve(&b, MIB(100)));
    assert_int_equal(host->budget->taken(KVS_FOR_OUTPUT), MIB(1));
    kvs_buf_fini(&b);
    kvs_buf_init(&b, host, &tag);
    assert_non_null(kvs_buf_reserve(&b, MIB(2)));
    kvs_respond_buf(&req, 200, "text/plain", &b);
    assert_int_equal(host->budget->taken(KVS_FOR_OUTPUT), MIB(2));
    req.response.body_free(req.response.body_arg);
    assert_null(kvs_arena_reserve(&req.arena, MIB(100), 0));
    assert_true(kvs_arena_failed(&req.arena));
    kvs_arena_fini(&req.arena);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_reserve__many_requests__get_a_share_and_a_part_of_the_free_memory),
        TEST(test_reserve__beside_a_huge_response__serves_usual_ones_and_writes),
        TEST(test_reserve__too_much__says_whether_others_are_the_cause),
        TEST(test_reserve__a_further_step__has_precedence_over_new_requests),
        TEST(test_reserve__beside_a_large_input__leaves_room_for_its_write),
        TEST(test_reserve__beside_a_cache__asks_it_to_shrink),
        TEST(test_buffers_and_arenas__are_counted_until_they_are_freed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
