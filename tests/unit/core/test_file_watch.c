/* SPDX-License-Identifier: MIT
 *
 * Files that change under a running server: core/conf/watch.c. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "conf/watch.h"

static char top[32];

static void put(const char *name, const char *text)
{
    FILE *f = fopen(name, "we");

    assert_non_null(f);
    assert_true(fputs(text, f) >= 0);
    assert_int_equal(fclose(f), 0);
}

static int setup(void **state)
{
    (void)state;
    (void)snprintf(top, sizeof top, "/tmp/kvs-watch-XXXXXX");
    assert_non_null(mkdtemp(top));
    assert_int_equal(chdir(top), 0);
    put("a", "one\n");
    kvs__watch_add("a");
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    kvs__watch_fini();
    (void)unlink("a");
    (void)unlink("b");
    return rmdir(top);
}

static void expect_nothing(void)
{
    assert_null(kvs__watch_poll());
    assert_null(kvs__watch_poll());
}

static void expect_change(void)
{
    assert_null(kvs__watch_poll());
    assert_non_null(kvs__watch_poll());
    kvs__watch_accept();
    expect_nothing();
}

/* In place, by a rename, deleted, as a link, and behind that link. */
static void test_watch__any_replacement__is_noticed_once(void **state)
{
    (void)state;
    expect_nothing();
    put("a", "three\n");
    expect_change();
    put("b", "no end of line");
    assert_int_equal(rename("b", "a"), 0);
    expect_change();
    assert_int_equal(unlink("a"), 0);
    expect_change();
    put("b", "four\n");
    assert_int_equal(symlink("b", "a"), 0);
    expect_change();
    put("b", "eleven\n");
    expect_change();
}

/* A certificate and its key are written one after the other. */
static void test_watch__second_file_follows__waits_for_both(void **state)
{
    (void)state;
    kvs__watch_add("b");
    put("a", "certificate\n");
    assert_null(kvs__watch_poll());
    put("b", "key\n");
    expect_change();
}

/* The writer stalls after opening the file, and again within a line. */
static void test_watch__half_written__waits_for_the_rest(void **state)
{
    (void)state;
    put("a", "");
    expect_nothing();
    put("a", "half a sec");
    expect_nothing();
    put("a", "half a secret\n");
    expect_change();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_watch__any_replacement__is_noticed_once, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_watch__second_file_follows__waits_for_both, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_watch__half_written__waits_for_the_rest, setup,
                                        teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
