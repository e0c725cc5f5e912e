/* SPDX-License-Identifier: MIT
 *
 * The linearizability checker: histories written by hand, histories of a simulated register, which
 * must pass, and the same with one changed answer, which must fail. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "linear.h"

#define OPS_MAX LINEAR_OPS_MAX

static struct linear_op ops[OPS_MAX];
static uint32_t count;

static struct linear_op *add(uint64_t begin, uint64_t end)
{
    struct linear_op *op = &ops[count++];

    *op = (struct linear_op){.begin = begin, .end = end, .maybe = end == LINEAR_NEVER};
    return op;
}

static void put(uint64_t begin, uint64_t end, uint32_t value)
{
    struct linear_op *op = add(begin, end);

    op->writes = 1;
    op->left = value;
}

static void del(uint64_t begin, uint64_t end, int found)
{
    struct linear_op *op = add(begin, end);

    op->need = op->maybe ? LINEAR_NEED_NOTHING : found ? LINEAR_NEED_IS_NOT : LINEAR_NEED_IS;
    op->writes = (uint8_t)(found || op->maybe);
}

static void get(uint64_t begin, uint64_t end, uint32_t value)
{
    struct linear_op *op = add(begin, end);

    op->need = LINEAR_NEED_IS;
    op->needed = value;
}

static void cas(uint64_t begin, uint64_t end, uint32_t expect, uint32_t value, int done)
{
    struct linear_op *op = add(begin, end);

    op->need = done ? LINEAR_NEED_IS : LINEAR_NEED_IS_NOT;
    op->needed = expect;
    op->writes = (uint8_t)done;
    op->left = value;
}

static void expire(uint64_t begin, uint64_t end, uint32_t value)
{
    struct linear_op *op = add(begin, end);

    op->need = LINEAR_EXPIRES;
    op->needed = value;
}

static enum linear_verdict verdict(void)
{
    enum linear_verdict v = linear_check(ops, count, LINEAR_ABSENT, LINEAR_STEPS_MAX, NULL);

    count = 0;
    return v;
}

#define GOOD() assert_int_equal(verdict(), LINEAR_OK)
#define BAD()  assert_int_equal(verdict(), LINEAR_BAD)

/* The operations of one client take effect in their order. */
static void test_linear__one_client(void **state)
{
    (void)state;
    GOOD();
    put(0, 1, 1), get(2, 3, 1), put(4, 5, 2), get(6, 7, 2), del(8, 9, 1), get(10, 11, 0);
    GOOD();
    put(0, 1, 1), get(2, 3, 0);
    BAD(); /* lost */
    put(0, 1, 1), put(2, 3, 2), get(4, 5, 1);
    BAD(); /* stale */
    get(0, 1, 7);
    BAD(); /* never written */
    put(0, 1, 1), del(2, 3, 0);
    BAD(); /* not found, but it was there */
    del(0, 1, 1);
    BAD(); /* found, but nothing was there */
    put(0, 1, 1), del(2, 3, 1), get(4, 5, 1);
    BAD(); /* resurrected */
}

/* Concurrent operations take effect in any order, but all clients must see the same one. */
static void test_linear__concurrent(void **state)
{
    (void)state;
    put(0, 10, 1), put(0, 10, 2), get(11, 12, 1);
    GOOD();
    put(0, 10, 1), put(0, 10, 2), get(11, 12, 2);
    GOOD();
    put(0, 10, 1), get(1, 2, 0), get(3, 4, 1);
    GOOD();
    put(0, 10, 1), get(1, 2, 1), get(3, 4, 0);
    BAD(); /* seen, then missing */
    put(0, 10, 1), put(0, 10, 2), get(11, 12, 1), get(13, 14, 2);
    BAD();
    put(0, 1, 1), put(2, 20, 2), get(3, 4, 2), get(5, 6, 1);
    BAD(); /* a stale read of another replica */
    put(0, 5, 1), get(5, 6, 0);
    GOOD(); /* operations at the same instant are concurrent */
}

static void test_linear__conditions(void **state)
{
    (void)state;
    cas(0, 1, 0, 1, 1), cas(2, 3, 1, 2, 1), cas(4, 5, 1, 3, 0), get(6, 7, 2);
    GOOD();
    put(0, 1, 1), cas(2, 9, 1, 2, 1), cas(2, 9, 1, 3, 1), get(10, 11, 3);
    BAD(); /* two of them replaced the same version */
    put(0, 1, 1), cas(2, 9, 1, 2, 1), cas(2, 9, 1, 3, 0), get(10, 11, 2);
    GOOD();
    put(0, 1, 1), cas(2, 3, 1, 2, 0);
    BAD(); /* refused although the version was right */
}

/* A write without an answer takes effect once at any later time, or never. */
static void test_linear__unanswered(void **state)
{
    (void)state;
    put(0, LINEAR_NEVER, 1), get(5, 6, 0), get(100, 101, 1);
    GOOD();
    put(0, LINEAR_NEVER, 1), get(5, 6, 0), get(100, 101, 0);
    GOOD();
    put(0, LINEAR_NEVER, 1), get(5, 6, 1), get(7, 8, 0);
    BAD();
    put(0, LINEAR_NEVER, 1), get(1, 2, 1), put(3, 4, 2), get(5, 6, 2), get(7, 8, 1);
    BAD(); /* twice */
    put(5, LINEAR_NEVER, 1), get(1, 2, 1);
    BAD(); /* before it began */
    put(0, 1, 1), del(2, LINEAR_NEVER, 1), get(3, 4, 1), get(5, 6, 0);
    GOOD();
    put(0, 1, 1), del(2, LINEAR_NEVER, 1), get(3, 4, 0), put(5, 6, 2), get(7, 8, 0);
    BAD();
    put(0, 1, 1), del(2, LINEAR_NEVER, 1), del(2, LINEAR_NEVER, 1), get(3, 4, 0), put(5, 6, 2),
        get(7, 8, 0);
    GOOD(); /* the second one */
    put(0, 1, 1), cas(2, LINEAR_NEVER, 1, 2, 1), put(3, 4, 3), get(5, 6, 2);
    BAD(); /* its condition no longer held */
}

/* An item disappears at its deadline, not before, and does not return. */
static void test_linear__expiry(void **state)
{
    (void)state;
    put(0, 1, 1), expire(100, 101, 1), get(50, 51, 1), get(110, 111, 0);
    GOOD();
    put(0, 1, 1), expire(100, 101, 1), get(110, 111, 1);
    BAD();
    put(0, 1, 1), expire(100, 101, 1), get(50, 51, 0);
    BAD();
    put(0, 1, 1), expire(100, 101, 1), put(50, 51, 2), get(110, 111, 2);
    GOOD(); /* by then it has another value */
    put(0, LINEAR_NEVER, 1), expire(100, LINEAR_NEVER, 1), get(50, 51, 1), get(110, 111, 1),
        get(120, 121, 0);
    GOOD();
}

/* ---- a simulated register -------------------------------------------------------------------- */

static uint64_t rng;

static uint32_t dice(uint32_t n)
{
    rng ^= rng << 13;
    rng ^= rng >> 7;
    rng ^= rng << 17;
    return (uint32_t)(rng % n);
}

/* An operation that takes effect at `at`. value: one that nobody wrote. */
static void simulate(uint32_t *reg, uint64_t at, uint32_t value, uint32_t spread)
{
    uint64_t begin = at - dice(spread) - 1, end = dice(12) == 0 ? LINEAR_NEVER : at + dice(spread);
    int happens = end != LINEAR_NEVER || dice(2) == 0;
    uint32_t expect = dice(3) == 0 ? value - 1 : *reg;

    switch (dice(8)) {
    case 0:
        del(begin, end, *reg != LINEAR_ABSENT);
        *reg = happens ? LINEAR_ABSENT : *reg;
        break;
    case 1:
    case 2:
        put(begin, end, value);
        *reg = happens ? value : *reg;
        break;
    case 3:
        if (end == LINEAR_NEVER) {
            cas(begin, end, expect, value, 1);
        } else {
            cas(begin, end, expect, value, expect == *reg);
        }
        *reg = happens && expect == *reg ? value : *reg;
        break;
    default:
        get(begin, end == LINEAR_NEVER ? at : end, *reg);
    }
}

static void simulate_all(uint32_t n, uint64_t seed, uint32_t spread)
{
    uint32_t reg = LINEAR_ABSENT;

    rng = seed * 2654435761u + 88172645463325252u;
    count = 0;
    for (uint32_t i = 0; i < n; i++) {
        simulate(&reg, 1000 + 10ull * i, i + 2, spread);
    }
}

/* A correct register passes in few steps, however much operations overlap. */
static void test_linear__a_correct_register_passes(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 100; seed++) {
        uint64_t steps = 0;

        simulate_all(seed % 10 == 0 ? 1000 : 120, seed, 5 + (uint32_t)(seed % 8) * 12);
        assert_int_equal(linear_check(ops, count, LINEAR_ABSENT, LINEAR_STEPS_MAX, &steps),
                         LINEAR_OK);
        assert_true(steps <= 10ull * count);
    }
}

/* A get whose result no overlapping write explains is found wherever it is. */
static void test_linear__a_wrong_answer_fails(void **state)
{
    uint32_t tried = 0;

    (void)state;
    for (uint64_t seed = 1; seed <= 100; seed++) {
        uint64_t steps = 0;
        uint32_t at, victim = OPS_MAX;

        simulate_all(seed % 10 == 0 ? 1000 : 120, seed, 5 + (uint32_t)(seed % 8) * 12);
        at = dice(count);
        for (uint32_t i = 0; i < count && victim == OPS_MAX; i++) {
            uint32_t k = (at + i) % count;

            victim = !ops[k].writes && ops[k].need == LINEAR_NEED_IS && k > 2 ? k : OPS_MAX;
        }
        /* The value of an operation that begins later, or a value that nobody wrote. */
        ops[victim].needed =
            victim + 60 < count && ops[victim + 60].writes && ops[victim + 60].left != LINEAR_ABSENT
                ? ops[victim + 60].left
                : 1000000;
        assert_int_equal(linear_check(ops, count, LINEAR_ABSENT, LINEAR_STEPS_MAX, &steps),
                         LINEAR_BAD);
        assert_true(steps <= 10000ull * count);
        tried++;
    }
    assert_int_equal(tried, 100);
}

/* ---- all orders, tried one by one ------------------------------------------------------------ */

#define SMALL_MAX 7u

/* Whether the operations that are not in `done` can follow in some order. The depth is at most
 * SMALL_MAX. */
static int any_order(uint32_t n, uint32_t done, uint32_t reg)
{
    uint64_t end = LINEAR_NEVER;
    int left = 0;

    for (uint32_t i = 0; i < n; i++) {
        if ((done >> i & 1) == 0 && !ops[i].maybe) {
            left = 1;
            end = ops[i].end < end ? ops[i].end : end;
        }
    }
    for (uint32_t i = 0; left && i < n; i++) {
        const struct linear_op *op = &ops[i];
        uint32_t next = op->writes ? op->left : reg;
        int fits = op->need == LINEAR_NEED_IS       ? reg == op->needed
                   : op->need == LINEAR_NEED_IS_NOT ? reg != op->needed
                                                    : 1;

        if (op->need == LINEAR_EXPIRES) {
            next = reg == op->needed ? LINEAR_ABSENT : reg;
        }
        if ((done >> i & 1) == 0 && op->begin <= end && fits &&
            any_order(n, done | 1u << i, next)) {
            return 1;
        }
    }
    return !left;
}

static void random_op(uint32_t i, uint32_t value)
{
    uint64_t begin = dice(20), end = dice(5) == 0 ? LINEAR_NEVER : begin + dice(12);

    switch (dice(7)) {
    case 0:
        del(begin, end, (int)dice(2));
        break;
    case 1:
    case 2:
        put(begin, end, value);
        if (end != LINEAR_NEVER && dice(3) == 0) {
            ops[i].need = dice(2) == 0 ? LINEAR_NEED_IS : LINEAR_NEED_IS_NOT;
        }
        break;
    case 3:
        cas(begin, end, dice(SMALL_MAX), value, end == LINEAR_NEVER || dice(2) == 0);
        break;
    case 4:
        expire(begin, end, 1 + dice(SMALL_MAX));
        break;
    default:
        get(begin, end == LINEAR_NEVER ? begin : end, dice(SMALL_MAX));
    }
}

/* A small history. twice: values may be written more than once. */
static uint32_t small_history(uint64_t seed, int twice)
{
    uint32_t n;

    rng = seed * 0x9e3779b97f4a7c15u;
    n = 2 + dice(SMALL_MAX - 1);
    count = 0;
    for (uint32_t i = 0; i < n; i++) {
        random_op(i, twice && dice(2) == 0 ? 1 + dice(3) : 1 + i);
    }
    count = 0;
    return n;
}

/* For small histories of every kind the result equals that of trying every order. */
static void test_linear__agrees_with_every_order(void **state)
{
    uint32_t verdicts[2] = {0, 0};

    (void)state;
    for (uint64_t seed = 1; seed <= 30000; seed++) {
        uint32_t n = small_history(seed, seed % 2 == 0);
        int good = any_order(n, 0, LINEAR_ABSENT);

        verdicts[good]++;
        assert_int_equal(linear_check(ops, n, LINEAR_ABSENT, LINEAR_STEPS_MAX, NULL),
                         good ? LINEAR_OK : LINEAR_BAD);
    }
    assert_true(verdicts[0] > 2000 && verdicts[1] > 2000);
}

/* This also holds if the history may begin with any state. */
static void test_linear__agrees_from_any_state(void **state)
{
    uint32_t verdicts[2] = {0, 0};

    (void)state;
    for (uint64_t seed = 1; seed <= 20000; seed++) {
        uint32_t n = small_history(seed, 0);
        int good = any_order(n, 0, 1000); /* a value that nobody knows */

        for (uint32_t reg = 0; reg <= SMALL_MAX && !good; reg++) {
            /* The first state cannot be a value that an operation of the window has certainly
             * written. Operations that may have written it need not be explained. */
            uint32_t written = 0, done = 0;

            for (uint32_t i = 0; i < n && reg != LINEAR_ABSENT; i++) {
                if (ops[i].writes && ops[i].left == reg) {
                    written |= !ops[i].maybe;
                    done |= 1u << i;
                }
            }
            good = !written && any_order(n, done, reg);
        }
        verdicts[good]++;
        assert_int_equal(linear_check(ops, n, LINEAR_ANY, LINEAR_STEPS_MAX, NULL),
                         good ? LINEAR_OK : LINEAR_BAD);
    }
    assert_true(verdicts[0] > 1000 && verdicts[1] > 1000);
}

/* A lost write among many other operations is found, and the window that is printed contains little
 * else. */
static void test_linear__the_window_is_small(void **state)
{
    struct linear_report report;

    (void)state;
    for (uint32_t at = 5; at < 400; at += 67) {
        int seen_put = 0, seen_get = 0;

        count = 0;
        for (uint32_t i = 0; i < 400; i++) {
            put(100ull * i + 10, 100ull * i + 20, i + 1);
            get(100ull * i + 30, 100ull * i + 40, i == at ? i : i + 1);
        }
        assert_int_equal(linear_explain(ops, count, LINEAR_STEPS_MAX, &report), LINEAR_BAD);
        assert_in_range(report.window_count, 2, 3);
        for (uint32_t i = 0; i < report.window_count; i++) {
            seen_put |= report.window[i] == 2 * at;
            seen_get |= report.window[i] == 2 * at + 1;
        }
        assert_true(seen_put && seen_get);
        free(report.window);
    }
    count = 0;
}

/* Sixty unanswered writes do not make the search exponential. */
static void test_linear__many_unanswered_writes_stay_cheap(void **state)
{
    uint64_t steps = 0;

    (void)state;
    count = 0;
    for (uint32_t i = 0; i < 60; i++) {
        put(i, LINEAR_NEVER, 1000 + i);
        del(i, LINEAR_NEVER, 1);
    }
    for (uint32_t i = 0; i < 200; i++) {
        put(1000 + 10 * i, 1002 + 10 * i, i + 1);
        get(1004 + 10 * i, 1006 + 10 * i, i + 1);
    }
    get(9000, 9001, 5);
    assert_int_equal(linear_check(ops, count, LINEAR_ABSENT, LINEAR_STEPS_MAX, &steps), LINEAR_BAD);
    assert_true(steps < 1000000);
    count--;
    steps = 0;
    assert_int_equal(linear_check(ops, count, LINEAR_ABSENT, LINEAR_STEPS_MAX, &steps), LINEAR_OK);
    assert_true(steps < 1000);
    count = 0;
}

/* A history that cannot be decided is not reported as correct. */
static void test_linear__out_of_steps_is_undecided(void **state)
{
    (void)state;
    put(0, 10, 1), put(0, 10, 2), get(11, 12, 1);
    assert_int_equal(linear_check(ops, count, LINEAR_ABSENT, 1, NULL), LINEAR_UNDECIDED);
    assert_int_equal(linear_check(ops, LINEAR_OPS_MAX + 1, LINEAR_ABSENT, 10, NULL),
                     LINEAR_UNDECIDED);
    count = 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_linear__one_client),
        cmocka_unit_test(test_linear__concurrent),
        cmocka_unit_test(test_linear__conditions),
        cmocka_unit_test(test_linear__unanswered),
        cmocka_unit_test(test_linear__expiry),
        cmocka_unit_test(test_linear__a_correct_register_passes),
        cmocka_unit_test(test_linear__a_wrong_answer_fails),
        cmocka_unit_test(test_linear__agrees_with_every_order),
        cmocka_unit_test(test_linear__agrees_from_any_state),
        cmocka_unit_test(test_linear__the_window_is_small),
        cmocka_unit_test(test_linear__many_unanswered_writes_stay_cheap),
        cmocka_unit_test(test_linear__out_of_steps_is_undecided),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
