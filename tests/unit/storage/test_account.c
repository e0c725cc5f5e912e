/* SPDX-License-Identifier: MIT
 *
 * The account of a server's memory: its marks, and each purpose at each of them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "partition.h"

#define MIB(n) ((uint64_t)(n) << 20)
#define LIMIT  MIB(960) /* shrink 864, build 1020, overdrawn 1080, ceiling 1120, floor 96 */

static void hold(struct account *a, struct holding h)
{
    struct holding posted = {0};

    account_post(a, &posted, h);
}

static void test_marks__any_limit__rise_and_fit_into_a_third_more(void **state)
{
    (void)state;
    for (uint64_t limit = MIB(32); limit < UINT64_C(1) << 61; limit = limit * 3 + 1) {
        struct marks m = marks_of(limit, limit + limit / 3);

        assert_true(m.cache_floor < m.shrink && m.shrink < m.refuse && m.refuse == limit);
        assert_true(m.refuse < m.build && m.build < m.refuse + m.overdraft);
        assert_true(m.refuse + m.overdraft < m.ceiling && m.ceiling <= m.fatal + 2);
        assert_true(marks_default_limit(limit + limit / 3) <= limit);
    }
    assert_int_equal(marks_of(0, 0).fatal, MARK_NEVER);
    assert_int_equal(marks_of(0, MIB(8)).fatal, MIB(7));
    assert_int_equal(marks_of(INT64_MAX, 0).ceiling, MARK_NEVER);
    assert_int_equal(marks_of(1024, 0).ceiling, 1024 + MIB(4));
}

static void test_ask__each_purpose_at_each_mark(void **state)
{
    static const struct {
        struct holding held;
        uint64_t size;
        enum purpose why;
        enum verdict verdict;
    } ROWS[] = {
        {{.all = LIMIT}, 100, FOR_WRITE, GRANTED},
        {{.all = LIMIT + 1}, 100, FOR_WRITE, ONLY_SMALLER},
        {{.all = MIB(1120)}, 100, FOR_WRITE, REFUSED},
        /* The allocator takes 60 MiB of what is left below the ceiling, and the program 24. */
        {{.all = LIMIT}, MIB(38), FOR_WRITE, GRANTED},
        {{.all = LIMIT}, MIB(39), FOR_WRITE, REFUSED},
        /* Near the limit, a large write or a further slice waits for the commits of others. */
        {{.all = MIB(900), .leaving = MIB(2)}, MIB(10), FOR_WRITE, GRANTED},
        {{.all = MIB(950), .leaving = MIB(2)}, MIB(10), FOR_WRITE, WAIT},
        {{.all = MIB(950), .leaving = MIB(2)}, 0, FOR_GROWTH, GRANTED},
        {{.all = MIB(1020), .leaving = MIB(2)}, 0, FOR_GROWTH, WAIT},
        {{.all = MIB(1020)}, 0, FOR_GROWTH, GRANTED},
        {{.all = MIB(1021)}, 0, FOR_GROWTH, REFUSED},
        /* What is being freed or forgotten does not refuse a write, within the overdraft. */
        {{.all = MIB(1000), .leaving = MIB(40)}, 100, FOR_WRITE, GRANTED},
        {{.all = MIB(1081), .leaving = MIB(500)}, 100, FOR_WRITE, WAIT},
        {{.all = MIB(1081), .leaving = MIB(500)}, 100, FOR_URGENT_WRITE, REFUSED},
        {{.all = MIB(1000), .remembered = MIB(280)}, 100, FOR_WRITE, GRANTED},
        {{.all = MIB(1000), .remembered = MIB(279)}, 100, FOR_WRITE, ONLY_SMALLER},
        /* Beside a cache, a large write reserves, and a small one only if the server is full. */
        {{.all = MIB(100), .cached = MIB(100)}, SMALL_WRITE, FOR_WRITE, WAIT},
        {{.all = MIB(1080), .cached = MIB(500)}, 100, FOR_WRITE, GRANTED},
        {{.all = MIB(1081), .cached = MIB(500)}, 100, FOR_WRITE, WAIT},
        {{.all = MIB(1081), .cached = MIB(500)}, 0, FOR_WRITE, ONLY_SMALLER},
        {{.all = MIB(1081), .cached = MIB(500)}, 100, FOR_URGENT_WRITE, ONLY_SMALLER},
        {{.all = MIB(961), .cached = MIB(96)}, 100, FOR_WRITE, ONLY_SMALLER},
        {{.all = LIMIT, .cached = MIB(500)}, MIB(400), FOR_WRITE, REFUSED},
        {{.all = MIB(1792)}, MIB(100), FOR_REMOVAL, GRANTED},
        {{.all = MIB(1793)}, MIB(100), FOR_REMOVAL, REFUSED},
        {{.all = MIB(1793)}, MIB(1), FOR_REMOVAL, GRANTED},
        {{.all = MIB(1020)}, 0, FOR_INDEX, GRANTED},
        {{.all = MIB(1021)}, 0, FOR_INDEX, REFUSED},
        {{.all = MIB(1021), .cached = MIB(97)}, 0, FOR_INDEX, WAIT},
        {{.all = MIB(864)}, 0, FOR_HISTORY, GRANTED},
        {{.all = MIB(865)}, 0, FOR_HISTORY, REFUSED},
        {{.all = MIB(865), .cached = MIB(97)}, 0, FOR_HISTORY, WAIT},
        {{.all = LIMIT, .cached = MIB(500)}, 0, FOR_FILLING, GRANTED},
        {{.all = LIMIT + 1, .cached = MIB(500)}, 0, FOR_FILLING, WAIT},
        {{.all = MIB(2000), .incoming = MIB(500)}, 0, FOR_FILLING, GRANTED},
        {{.all = MIB(957)}, MIB(3), FOR_PAGES, GRANTED},
        {{.all = MIB(958)}, MIB(3), FOR_PAGES, REFUSED},
        {{.all = MIB(970), .leaving = MIB(10)}, 0, FOR_BACKLOG, GRANTED},
        {{.all = MIB(961)}, 0, FOR_BACKLOG, REFUSED},
        {{.all = MIB(961), .cached = MIB(97)}, 0, FOR_BACKLOG, WAIT},
        {{.all = MIB(1020), .incoming = MIB(500)}, 0, FOR_CACHE_COPY, GRANTED},
        {{.all = MIB(1021), .incoming = MIB(500)}, 0, FOR_CACHE_COPY, REFUSED},
        {{.all = MIB(1021), .incoming = MIB(96)}, 0, FOR_CACHE_COPY, GRANTED},
    };

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(ROWS); i++) {
        struct account a = {.limit = LIMIT, .container = MIB(2048)}, unlimited = {0};

        hold(&a, ROWS[i].held);
        hold(&unlimited, ROWS[i].held);
        if (account_ask(&a, ROWS[i].why, ROWS[i].size) != ROWS[i].verdict ||
            account_ask(&unlimited, ROWS[i].why, ROWS[i].size) != GRANTED) {
            fail_msg("row %zu", i);
        }
    }
}

static void test_shrink__above_the_mark__by_what_stays(void **state)
{
    struct account a = {.limit = LIMIT};
    struct holding posted = {0};

    (void)state;
    account_post(&a, &posted, (struct holding){.all = MIB(864), .cached = MIB(500)});
    assert_int_equal(account_shrink(&a), SHRINK_NONE);
    account_post(&a, &posted, (struct holding){.all = MIB(875), .cached = MIB(500)});
    assert_int_equal(account_shrink(&a), 3);
    account_post(&a, &posted, (struct holding){.all = LIMIT, .cached = MIB(500)});
    assert_int_equal(account_shrink(&a), SHRINK_MAX);
    account_post(&a, &posted, (struct holding){.all = MIB(964), .cached = MIB(500)});
    assert_int_equal(account_shrink(&a), 21);
    account_post(&a, &posted,
                 (struct holding){.all = MIB(964), .leaving = MIB(100), .cached = MIB(400)});
    assert_int_equal(account_shrink(&a), SHRINK_NONE);
    account_post(&a, &posted, (struct holding){.all = MIB(964), .cached = MIB(96)});
    assert_int_equal(account_shrink(&a), SHRINK_NONE);
    account_post(&a, &posted, (struct holding){0});
    assert_int_equal(a.all + a.cached + a.leaving, 0);
}

static void count_call(void *count)
{
    ++*(int *)count;
}

static void test_post__growth_above_the_mark__calls_back_once_for_each_step(void **state)
{
    int calls = 0;
    struct account a = {.limit = LIMIT, .on_crowded = count_call, .arg = &calls};
    struct holding posted = {0};

    (void)state;
    for (uint64_t mib = 1; mib <= 960; mib++) {
        account_post(&a, &posted, (struct holding){.all = MIB(mib), .cached = MIB(mib)});
        assert_true(mib > 864 || calls == 0);
    }
    assert_int_equal(calls, 3);
}

static void test_reserve__up_to_the_ceiling__leaves_room_to_others(void **state)
{
    struct account a = {.limit = LIMIT};

    (void)state;
    hold(&a, (struct holding){.all = MIB(900), .cached = MIB(100)});
    account_claim(&a, (int64_t)MIB(20));
    assert_true(account_reserve(&a, MIB(150), 0));
    assert_false(account_reserve(&a, MIB(51), 0));
    assert_false(account_reserve(&a, MIB(50), 1));
    assert_true(account_has_room(&a, MIB(50), 0));
    account_release(&a, MIB(150));
    assert_true(account_reserve(&a, MIB(200), 0));
}

static void test_awaited__evictions_pause__stalls_only_until_they_continue(void **state)
{
    const uint64_t second = 1000000000;
    struct account a = {.limit = LIMIT};
    struct holding posted = {0};

    (void)state;
    account_post(&a, &posted, (struct holding){.all = MIB(1100), .leaving = MIB(300)});
    account_awaited(&a, second, second);
    account_freed(&a, &posted, MIB(20));
    account_awaited(&a, second, 4 * second);
    assert_false(account_stalls(&a, 4 * second));
    account_awaited(&a, second, 6 * second + 1);
    account_freed(&a, &posted, 100);
    assert_true(account_stalls(&a, 7 * second));
    assert_false(account_stalls(&a, 17 * second));
    account_freed(&a, &posted, MIB(20));
    assert_false(account_stalls(&a, 7 * second));
    account_awaited(&a, 8 * second, 8 * second);
    assert_false(account_stalls(&a, 8 * second));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_marks__any_limit__rise_and_fit_into_a_third_more),
        cmocka_unit_test(test_ask__each_purpose_at_each_mark),
        cmocka_unit_test(test_shrink__above_the_mark__by_what_stays),
        cmocka_unit_test(test_post__growth_above_the_mark__calls_back_once_for_each_step),
        cmocka_unit_test(test_reserve__up_to_the_ceiling__leaves_room_to_others),
        cmocka_unit_test(test_awaited__evictions_pause__stalls_only_until_they_continue),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
