/* SPDX-License-Identifier: MIT
 *
 * When a server reports that a table needs more partitions. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "outgrown.h"

#define STREAM(table) ((uint64_t)(table) << 32)

/* Returns the result of the last of `count` upkeeps, in which tables 1 and 2 share the work. */
static uint32_t busy_after(struct strain *strain, uint32_t count, uint64_t percent,
                           int is_saturated)
{
    struct outgrown_look look = {0};
    uint32_t id = 0;

    outgrown_add(&look, STREAM(1), 0, percent);
    outgrown_add(&look, STREAM(2), 0, 100 - percent);
    while (count-- > 0) {
        id = outgrown_busy(&look, is_saturated, strain);
    }
    return id;
}

static void test_large__from_a_third_of_a_limit(void **state)
{
    struct outgrown_look look = {0};

    (void)state;
    outgrown_add(&look, STREAM(7), 100, 0);
    outgrown_add(&look, STREAM(8), 99, 0);
    assert_int_equal(outgrown_large(&look, 300), 7);
    assert_int_equal(outgrown_large(&look, 303), 0);
    assert_int_equal(outgrown_large(&look, 0), 0);
}

static void test_busy__only_if_one_partition_saturates_its_loop_for_long(void **state)
{
    struct strain strain = {0};

    (void)state;
    assert_int_equal(busy_after(&strain, 9 * OUTGROWN_LOOKS, 100, 0), 0);
    assert_int_equal(busy_after(&strain, 9 * OUTGROWN_LOOKS, 70, 1), 0);
    assert_int_equal(busy_after(&strain, OUTGROWN_LOOKS - 1, 80, 1), 0);
    assert_int_equal(busy_after(&strain, 9 * OUTGROWN_LOOKS, 80, 1), 1);
    assert_int_equal(busy_after(&strain, OUTGROWN_LOOKS, 80, 0), 1);
    assert_int_equal(busy_after(&strain, 1, 20, 1), 0);
    assert_int_equal(busy_after(&strain, 2 * OUTGROWN_LOOKS, 20, 1), 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_large__from_a_third_of_a_limit),
        cmocka_unit_test(test_busy__only_if_one_partition_saturates_its_loop_for_long),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
