/* SPDX-License-Identifier: MIT
 *
 * The processors and the memory that a process may use, also in a container. */
#define _GNU_SOURCE /* sched_setaffinity */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/groups.h"
#include "base/processors.h"

static char top[] = "/tmp/kvs-processors-XXXXXX";

static const char *path_of(const char *name)
{
    static char path[128];

    (void)snprintf(path, sizeof path, "%s/%s", top, name);
    return path;
}

static void put(const char *name, const char *text)
{
    FILE *f = fopen(path_of(name), "we");

    assert_non_null(f);
    assert_true(fputs(text, f) >= 0);
    assert_int_equal(fclose(f), 0);
}

static int setup(void **state)
{
    (void)state;
    return mkdtemp(top) == NULL || mkdir(path_of("pods"), 0700) != 0 ||
           mkdir(path_of("pods/a"), 0700) != 0;
}

static int teardown(void **state)
{
    char command[80];

    (void)state;
    (void)snprintf(command, sizeof command, "rm -rf %s", top);
    return system(command); /* NOLINT(cert-env33-c): a path of our own */
}

static uint32_t quota(const char *groups)
{
    char file[64];

    put("groups", groups);
    (void)snprintf(file, sizeof file, "%s/groups", top);
    return kvs__groups_processors(file, top);
}

/* A fraction of a processor counts as one. The lowest quota between the group and the root applies.
 */
static void test_processors__a_quota__counts_in_whole_processors(void **state)
{
    static const char OWN[] = "12:cpuset:/x\n0::/pods/a\n";

    (void)state;
    assert_int_equal(quota(OWN), UINT32_MAX); /* no file sets a quota */
    put("pods/a/cpu.max", "max 100000\n");
    assert_int_equal(quota(OWN), UINT32_MAX);
    put("pods/a/cpu.max", "50000 100000\n");
    assert_int_equal(quota(OWN), 1);
    put("pods/a/cpu.max", "400000 100000\n");
    assert_int_equal(quota(OWN), 4);
    put("pods/a/cpu.max", "400001 100000\n");
    assert_int_equal(quota(OWN), 5);
    put("pods/cpu.max", "300000 100000\n");
    assert_int_equal(quota(OWN), 3);
    put("cpu.max", "200000 100000\n");
    assert_int_equal(quota(OWN), 2);
}

/* In a container that sees its group as the root, the file contains the name from outside, or "/".
 */
static void test_processors__a_group_seen_as_the_root__is_found(void **state)
{
    (void)state;
    put("cpu.max", "200000 100000\n");
    assert_int_equal(quota("0::/\n"), 2);
    assert_int_equal(quota("0::/system.slice/outside\n"), 2);
}

/* Version 1 has a hierarchy for each controller, of which only `cpu` counts. */
static void test_processors__a_quota_of_version_1__counts(void **state)
{
    (void)state;
    assert_int_equal(mkdir(path_of("cpu"), 0700), 0);
    assert_int_equal(mkdir(path_of("cpu/a"), 0700), 0);
    put("cpu/a/cpu.cfs_period_us", "100000\n");
    put("cpu/a/cpu.cfs_quota_us", "-1\n");
    assert_int_equal(quota("3:cpu:/a\n"), UINT32_MAX);
    put("cpu/a/cpu.cfs_quota_us", "250000\n");
    assert_int_equal(quota("5:cpuset:/x\n4:cpu,cpuacct:/a\n0::/\n"), 3);
    assert_int_equal(quota("5:cpuset:/a\n4:cpuacct:/a\n"), UINT32_MAX);
    put("cpu/cpu.cfs_period_us", "50000\n");
    put("cpu/cpu.cfs_quota_us", "100000\n");
    assert_int_equal(quota("4:cpuacct,cpu:/docker/outside\n"), 2);
}

/* A text that cannot be understood sets no limit. */
static void test_processors__text_that_is_no_quota__is_none(void **state)
{
    static const char *const NONE[] = {"", "\n", "200000\n", "200000 0\n", "x 100000\n", "-1 1\n"};

    (void)state;
    for (size_t i = 0; i < sizeof NONE / sizeof *NONE; i++) {
        put("cpu.max", NONE[i]);
        assert_int_equal(quota("0::/\n"), UINT32_MAX);
    }
    put("cpu.max", "200000 100000\n");
    assert_int_equal(quota("3:memory:/\n"), UINT32_MAX);
    assert_int_equal(quota(""), UINT32_MAX);
    assert_int_equal(kvs__groups_processors("/nowhere/cgroup", top), UINT32_MAX);
}

static uint64_t memory(const char *groups)
{
    put("groups", groups);
    return kvs__groups_memory(path_of("groups"), top);
}

/* Each version has its own way to say that there is no limit. */
static void test_groups__a_limit_of_memory__is_the_lowest(void **state)
{
    (void)state;
    put("pods/a/memory.max", "max\n");
    assert_int_equal(memory("0::/pods/a\n"), 0);
    put("pods/memory.max", "8589934592\n");
    assert_int_equal(memory("0::/pods/a\n"), UINT64_C(8) << 30);
    put("pods/a/memory.high", "1073741824\n");
    assert_int_equal(memory("0::/pods/a\n"), 1 << 30);
    put("pods/a/memory.high", "max\n");
    put("pods/memory.high", "17179869184\n");
    assert_int_equal(memory("0::/pods/a\n"), UINT64_C(8) << 30);
    assert_int_equal(mkdir(path_of("memory"), 0700), 0);
    put("memory/memory.limit_in_bytes", "9223372036854771712\n");
    assert_int_equal(memory("4:memory:/docker/outside\n0::/\n"), 0);
    put("memory/memory.limit_in_bytes", "1048576\n");
    assert_int_equal(memory("5:cpu:/\n4:memory:/docker/outside\n0::/\n"), 1 << 20);
}

/* As with taskset, or in a container with its own processors. */
static void test_processors__bound_to_one__is_one(void **state)
{
    cpu_set_t all, one;
    size_t cpu = 0;

    (void)state;
    assert_int_equal(sched_getaffinity(0, sizeof all, &all), 0);
    while (!CPU_ISSET(cpu, &all)) {
        cpu++;
    }
    CPU_ZERO(&one);
    CPU_SET(cpu, &one);
    assert_int_equal(sched_setaffinity(0, sizeof one, &one), 0);
    assert_int_equal(kvs__processors(), 1);
    assert_int_equal(sched_setaffinity(0, sizeof all, &all), 0);
}

/* Only the processors that this process may use count, and waiting for a disk is idle time. */
static void test_processors__idle_time__is_that_of_the_allowed_ones(void **state)
{
    char text[160];
    cpu_set_t all;
    size_t cpu = 0;

    (void)state;
    assert_int_equal(sched_getaffinity(0, sizeof all, &all), 0);
    while (!CPU_ISSET(cpu, &all)) {
        cpu++;
    }
    (void)snprintf(text, sizeof text,
                   "cpu  0 1 1 9999 9 0\ncpu%zu 1 2 3 %ld %ld 6\ncpu99999 1 1 1 7 7 0\nintr 5\n",
                   cpu, 2 * sysconf(_SC_CLK_TCK), sysconf(_SC_CLK_TCK));
    put("stat", text);
    assert_int_equal(kvs__processors_idle_ns(path_of("stat")), 3000000000u);
    put("stat", "cpu\ncpu0\n");
    assert_int_equal(kvs__processors_idle_ns(path_of("stat")), UINT64_MAX);
    assert_int_equal(kvs__processors_idle_ns("/nowhere/stat"), UINT64_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_processors__a_quota__counts_in_whole_processors),
        cmocka_unit_test(test_processors__a_group_seen_as_the_root__is_found),
        cmocka_unit_test(test_processors__a_quota_of_version_1__counts),
        cmocka_unit_test(test_processors__text_that_is_no_quota__is_none),
        cmocka_unit_test(test_groups__a_limit_of_memory__is_the_lowest),
        cmocka_unit_test(test_processors__bound_to_one__is_one),
        cmocka_unit_test(test_processors__idle_time__is_that_of_the_allowed_ones),
    };

    return cmocka_run_group_tests(tests, setup, teardown);
}
