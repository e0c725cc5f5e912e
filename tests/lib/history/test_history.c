/* SPDX-License-Identifier: MIT
 *
 * Histories of a test run: how the file is read, and for each rule a history that breaks it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "history_file.h"
#include "linear.h"

static char shown[8192];

/* Reads the text and returns the number of violations, or -1 if it is refused. `shown` is what was
 * printed. */
static int check_with(const char *text, uint32_t load_min, struct history_verdict *v)
{
    struct history_limits limits = {.steps_max = LINEAR_STEPS_MAX, .load_min = load_min};
    struct history h;
    FILE *in = fmemopen((void *)(uintptr_t)text, strlen(text), "r");
    FILE *out = fmemopen(shown, sizeof shown, "w");
    int rc;

    assert_non_null(in);
    assert_non_null(out);
    history_init(&h);
    rc = history_read(&h, in, "h", out);
    if (rc == 0) {
        history_check(&h, &limits, v, out);
        rc = (int)v->violations;
    }
    history_fini(&h);
    (void)fclose(in);
    (void)fclose(out);
    return rc;
}

static int check(const char *text)
{
    struct history_verdict v;

    return check_with(text, 0, &v);
}

#define VIOLATES(text, word)                                                                       \
    do {                                                                                           \
        assert_int_equal(check(text), 1);                                                          \
        assert_non_null(strstr(shown, word));                                                      \
    } while (0)
#define HOLDS(text) assert_int_equal(check(text), 0)

/* An invalid line is refused with its number. */
static void test_history__bad_lines_are_refused(void **state)
{
    static const char *const LINES[] = {
        "1 10 20 put k v1 - ok - - -",
        "1 10 20 put k v1 - ok - - - 0 more",
        "x 10 20 put k v1 - ok - - - 0",
        "1 -1 20 put k v1 - ok - - - 0",
        "1 30 20 put k v1 - ok - - - 0",
        "1 10 - put k v1 - ok - - - 0",
        "1 10 20 set k v1 - ok - - - 0",
        "1 10 20 put - v1 - ok - - - 0",
        "1 10 20 put k - - ok - - - 0",
        "1 10 20 put k nil - ok - - - 0",
        "1 10 20 cas k v1 - ok - - - 0",
        "1 10 20 put k v1 v0 ok - - - 0",
        "1 10 20 put k v1 - fine - - - 0",
        "1 10 20 put k v1 - failed - - - 0",
        "1 10 20 get k - - ok - - - 0",
        "1 10 20 get k - - unknown v1 - - 0",
        "1 10 20 put k v1 - ok maybe - - 0",
        "1 10 20 put k v1 - ok - 5 - 0",
        "1 10 20 put k v1 - ok - 5-x - 0",
        "1 10 20 put k v1 - ok - - 3 0",
        "1 10 20 put k v1 - ok - - 3@ 0",
        "1 10 20 put k v1 - ok - - - soon",
        "1 99999999999999999999 20 put k v1 - ok - - - 0",
    };

    (void)state;
    for (size_t i = 0; i < sizeof LINES / sizeof LINES[0]; i++) {
        char text[256];

        (void)snprintf(text, sizeof text, "# a comment\n%s\n", LINES[i]);
        assert_int_equal(check(text), -1);
        assert_non_null(strstr(shown, "h:2: wrong "));
    }
    assert_int_equal(check("1 10 20 put k v1 - ok - - - 0"), -1); /* truncated */
}

/* Each rule of registers, read from a file. */
static void test_history__registers(void **state)
{
    (void)state;
    HOLDS("");
    HOLDS("1 10 20 put k a - ok new 1-0 0@n1 0\n"
          "2 30 40 cas k b a ok old 1-1 0@n1 0\n"
          "2 50 60 cas k c a failed - - - 0\n"
          "2 51 - put k d - unknown - - - 0\n"
          "1 70 80 get k - - ok b 1-1 0@n1 0\n"
          "1 90 91 del k - - ok - 1-2 0@n1 0\n"
          "1 92 93 del k - - failed - - - 0\n"
          "1 94 95 cas k e nil ok new 1-4 0@n1 0\n"
          "1 96 97 put k f - not_applied - - - 0\n"
          "1 98 99 get k - - ok e 1-4 0@n1 0\n"
          "1 100 101 get k - - ok d 1-9 0@n1 0\n"
          "1 102 103 get k - - unknown - - - 0\n");
    VIOLATES("1 10 20 put k a - ok - - - 0\n1 30 40 get k - - ok nil - - 0\n", "key k");
    VIOLATES("1 10 20 put k a - not_applied - - - 0\n1 30 40 get k - - ok a - - 0\n", "key k");
    VIOLATES("1 10 20 put k a - ok old - - 0\n", "key k");
    VIOLATES("1 10 20 put k a - ok - - - 0\n1 30 40 put k b - ok new - - 0\n", "key k");
    VIOLATES("1 10 20 put k a - ok - - - 0\n1 30 40 del k - - failed - - - 0\n", "key k");
    VIOLATES("1 10 20 put k a - ok - - - 0\n1 30 40 cas k b a failed - - - 0\n", "key k");
    VIOLATES("1 10 20 put k a - ok - - - 0\n2 30 40 cas k b a ok - - - 0\n"
             "3 30 40 cas k c a ok - - - 0\n",
             "key k");
    HOLDS("1 10 20 put k a - ok - - - 0\n1 30 40 get k2 - - ok nil - - 0\n"); /* another key */
}

/* A value exists exactly until its deadline, on leaders and replicas. */
static void test_history__deadlines(void **state)
{
    (void)state;
    HOLDS("1 1000000 2000000 put k a - ok - - - 1000\n"
          "1 500000000 501000000 get k - - ok a - - 0\n"
          "1 1100000000 1200000000 get k - - ok nil - - 0\n");
    VIOLATES("1 1000000 2000000 put k a - ok - - - 1000\n"
             "1 1100000000 1200000000 get k - - ok a - - 0\n",
             "the deadline of a");
    VIOLATES("1 1000000 2000000 put k a - ok - - - 1000\n"
             "1 500000000 501000000 get k - - ok nil - - 0\n",
             "key k");
    VIOLATES("1 1000000 2000000 put k a - ok - - - 1000\n"
             "1 1100000000 1200000000 any k - - ok a - - 0\n",
             "after its deadline");
}

/* Replicas return only what was committed, and a session never goes back in time. */
static void test_history__sessions(void **state)
{
    (void)state;
    HOLDS("1 10 20 put k a - ok - 1-0 0@n1 0\n1 30 40 put k b - ok - 1-1 0@n1 0\n"
          "2 50 51 any k - - ok b 1-1 0@n2 0\n3 60 61 any k - - ok a 1-0 0@n3 0\n");
    VIOLATES("1 10 20 put k a - ok - 1-0 0@n1 0\n1 30 40 put k b - ok - 1-1 0@n1 0\n"
             "2 50 51 any k - - ok b 1-1 0@n2 0\n2 60 61 any k - - ok a 1-0 0@n3 0\n",
             "go back");
    VIOLATES("1 10 20 put k a - ok - 1-0 0@n1 0\n1 30 - put k b - unknown - - - 0\n"
             "2 50 51 any k - - ok b 1-1 0@n2 0\n3 60 61 get k - - ok a 1-0 0@n1 0\n",
             "not committed");
    VIOLATES("2 50 51 any k - - ok b 1-1 0@n2 0\n", "never written");
    VIOLATES("1 10 20 put k a - not_applied - - - 0\n2 50 51 any k - - ok a 1-1 0@n2 0\n",
             "never written");
    VIOLATES("2 50 51 any k - - ok a 1-1 0@n2 0\n1 60 70 put k a - ok - - - 0\n",
             "before it was written");
    VIOLATES("1 10 20 put k a - ok - - - 0\n1 30 40 put q a - ok - - - 0\n", "written twice");
}

/* Versions are positions in one log that has one writer at a time. */
static void test_history__versions(void **state)
{
    (void)state;
    HOLDS("1 10 20 put k a - ok - 1-0 0@n1 0\n1 30 40 put q b - ok - 2-1 0@n2 0\n"
          "1 50 60 put r c - ok - 1-0 1@n2 0\n");
    VIOLATES("1 10 20 put k a - ok - 1-7 0@n1 0\n1 10 40 put q b - ok - 2-7 0@n2 0\n",
             "at one place");
    VIOLATES("1 10 20 put k a - ok - 1-7 0@n1 0\n1 10 40 put q b - ok - 1-8 0@n2 0\n",
             "two leaders");
    VIOLATES("1 10 20 put k a - ok - 2-7 0@n1 0\n1 10 40 put q b - ok - 1-8 0@n2 0\n",
             "epoch goes back");
    VIOLATES("1 10 20 put k a - ok - 1-7 0@n1 0\n1 30 40 put q b - ok - 1-6 0@n1 0\n", "went back");
    VIOLATES("1 10 20 put k a - ok - 1-7 0@n1 0\n1 30 40 get k - - ok a 1-6 0@n1 0\n",
             "another version");
}

/* A run without load before the fault is not counted as passed, and neither is a key with too many
 * operations. */
static void test_history__what_says_nothing(void **state)
{
    static char text[1002 * 48];
    struct history_verdict v;

    (void)state;
    assert_int_equal(check_with("1 10 20 put k a - ok - - - 0\n! 25 fault\n"
                                "1 30 40 put k b - ok - - - 0\n",
                                1, &v),
                     0);
    assert_false(v.light);
    assert_int_equal(v.acknowledged, 2);
    assert_int_equal(check_with("1 10 20 put k a - ok - - - 0\n! 15 fault\n", 1, &v), 0);
    assert_true(v.light);
    for (uint32_t i = 0, at = 0; i <= HISTORY_KEY_OPS; i++) {
        at += (uint32_t)snprintf(text + at, sizeof text - at, "1 %u %u put k v%u - ok - - - 0\n",
                                 10 * i, 10 * i + 5, i);
    }
    assert_int_equal(check_with(text, 0, &v), 0);
    assert_int_equal(v.undecided, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_history__bad_lines_are_refused),
        cmocka_unit_test(test_history__registers),
        cmocka_unit_test(test_history__deadlines),
        cmocka_unit_test(test_history__sessions),
        cmocka_unit_test(test_history__versions),
        cmocka_unit_test(test_history__what_says_nothing),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
