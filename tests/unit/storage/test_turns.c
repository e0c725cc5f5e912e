/* SPDX-License-Identifier: MIT
 *
 * When the copy of a split gives way to clients. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "replica/replica.h"

#define SECOND (1000u / UPKEEP_MS)

static int is_in_use_after(struct loop *l, uint32_t upkeeps, uint32_t requests_in_each)
{
    l->leisure.request_count = requests_in_each;
    while (upkeeps-- > 0) {
        turn_upkeep(l);
    }
    return l->leisure.in_use > 0;
}

static void test_turns__light_load__counts_through_a_stall(void **state)
{
    static struct loop l;

    (void)state;
    assert_false(is_in_use_after(&l, 5 * SECOND, 1)); /* such as probes */
    assert_true(is_in_use_after(&l, 1, 5));
    assert_true(is_in_use_after(&l, SECOND / 2, 0));
    assert_false(is_in_use_after(&l, SECOND / 2, 0));
    assert_false(is_in_use_after(&l, SECOND, 0));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_turns__light_load__counts_through_a_stall),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
