/* SPDX-License-Identifier: MIT
 *
 * Parts of kvsctl: texts, keys, latencies of a load, synonyms, help. */
#include "backup/backup.h"
#include "bench/bench.h" /* before cmocka, which has a macro fail() */

#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "archive/s3_private.h"

static struct ctl ctl;

static int begin(void **state)
{
    (void)state;
    ctl_init(&ctl);
    return 0;
}

static int end(void **state)
{
    (void)state;
    ctl_fini(&ctl);
    return 0;
}

/* Numbers as they are printed, at the limits of their units. */
static void test_text__numbers(void **state)
{
    (void)state;
    assert_string_equal(number_text(&ctl, 0), "0");
    assert_string_equal(number_text(&ctl, 999), "999");
    assert_string_equal(number_text(&ctl, 1204311), "1,204,311");
    assert_string_equal(rounded_text(&ctl, 98437.0), "98,400");
    assert_string_equal(rounded_text(&ctl, 999.6), "1,000");
    assert_string_equal(amount_text(&ctl, 29599312), "29.6 million");
    assert_string_equal(bytes_text(&ctl, 1023), "1023 B");
    assert_string_equal(bytes_text(&ctl, 48201), "47.1 KiB");
    assert_string_equal(bytes_text(&ctl, 1u << 20), "1 MiB");
    assert_string_equal(bytes_text(&ctl, 140u << 20), "140 MiB");
    assert_string_equal(bytes_text(&ctl, 410u << 20), "0.4 GiB");
    assert_string_equal(span_text(&ctl, 6400), "6.4 s");
    assert_string_equal(span_text(&ctl, 88000), "88 s");
    assert_string_equal(span_text(&ctl, 300000), "5 min");
}

/* Any bytes can be written as text and read back unchanged. */
static void test_keys__round_trip(void **state)
{
    char bytes[256];
    struct kvs_slice back;

    (void)state;
    for (int i = 0; i < 256; i++) {
        bytes[i] = (char)i;
    }
    assert_true(key_parse(&ctl, key_text(&ctl, kvs_slice(bytes, sizeof bytes)), &back));
    assert_true(kvs_slice_eq(back, kvs_slice(bytes, sizeof bytes)));
    assert_string_equal(key_text(&ctl, kvs_slice("\0\xffx", 3)), "\\x00\\xffx");
    assert_string_equal(key_text(&ctl, kvs_slice_str("caf\xc3\xa9")), "caf\xc3\xa9");
    assert_false(key_parse(&ctl, "a\\", &back));
    assert_false(key_parse(&ctl, "\\x0", &back));
    assert_false(key_parse(&ctl, "\\n", &back));
}

/* A percentile is never too low, and at most 1.6 % too high. */
static void test_histogram__exact_enough(void **state)
{
    struct histogram *h = test_calloc(1, sizeof *h);

    (void)state;
    for (uint64_t us = 1; us < (1ull << 35); us = us * 5 / 4 + 1) {
        memset(h, 0, sizeof *h);
        histogram_add(h, us, 1);
        histogram_add(h, us * 2 + 1, 1);
        assert_true(histogram_at(h, 0.5) >= us);
        assert_true(histogram_at(h, 0.5) <= us + us / 63 + 1);
        assert_int_equal(histogram_at(h, 1.0), us * 2 + 1);
    }
    memset(h, 0, sizeof *h);
    for (uint64_t us = 1; us <= 10000; us++) {
        histogram_add(h, us, 1);
    }
    assert_in_range(histogram_at(h, 0.99), 9900, 10000);
    assert_in_range(histogram_below(h, 5000), 4900, 5000);
    test_free(h);
}

/* Each kind of operation has its share, and only existing keys are used. */
static void test_workload__shares(void **state)
{
    struct workload w;
    uint32_t steps[STEP_COUNT], hot = 0;

    (void)state;
    for (char letter = 'a'; letter <= 'f'; letter++) {
        assert_true(workload_init(&w, letter, 0, SPREAD_UNIFORM, 1000));
        memset(steps, 0, sizeof steps);
        for (int i = 0; i < 20000; i++) {
            enum step step = workload_step(&w);

            steps[step]++;
            assert_true(workload_key(&w, step) < w.keys);
        }
        for (int i = 0; i < STEP_COUNT; i++) {
            assert_in_range(steps[i] + 400, w.percent[i] * 200, w.percent[i] * 200 + 800);
        }
    }
    assert_false(workload_init(&w, 'g', 0, SPREAD_UNIFORM, 1000));
    assert_true(workload_init(&w, '\0', 95, SPREAD_HOT, 1000));
    for (int i = 0; i < 10000; i++) {
        hot += workload_key(&w, STEP_READ) <= 10;
    }
    assert_in_range(hot, 8700, 9300);
}

/* With a Zipf distribution, one key in a thousand gets an eighth of all requests. */
static void test_workload__zipf(void **state)
{
    struct workload w;
    uint32_t counts[1000] = {0}, most = 0;

    (void)state;
    assert_true(workload_init(&w, '\0', 95, SPREAD_ZIPFIAN, 1000));
    for (int i = 0; i < 100000; i++) {
        counts[workload_key(&w, STEP_READ)]++;
    }
    for (int i = 0; i < 1000; i++) {
        most = counts[i] > most ? counts[i] : most;
    }
    assert_in_range(most, 11000, 15000);
}

/* With many keys the sum of the distribution is estimated, which is accurate enough. */
static void test_workload__many_keys(void **state)
{
    struct workload w;
    double sum = 0;

    (void)state;
    for (int i = 1; i <= 1000000; i++) {
        sum += pow(i, -0.99);
    }
    assert_true(workload_init(&w, '\0', 95, SPREAD_ZIPFIAN, 1000000));
    assert_true(fabs(w.zeta - sum) < 1e-6);
}

static char page[65536];

/* The first page lists every command, and no line of any help text is wider than a terminal. */
static void test_help__complete_and_narrow(void **state)
{
    FILE *f = fmemopen(page, sizeof page, "w");
    const struct command *c;

    (void)state;
    assert_non_null(f);
    help_top(f);
    (void)fflush(f);
    for (size_t i = 0; (c = command_at(i)) != NULL; i++) {
        const char *line = strstr(page, c->noun);

        assert_true((c->flags & COMMAND_HIDDEN) != 0 ||
                    (line != NULL && (c->verb == NULL || strstr(line, c->verb) != NULL)));
    }
    help_options(f);
    for (size_t i = 0; (c = command_at(i)) != NULL; i++) {
        help_command(f, c);
        assert_true((c->flags & COMMAND_HIDDEN) != 0 || c->examples != NULL);
    }
    (void)fclose(f);
    for (const char *p = page; *p != '\0';) {
        size_t len = strcspn(p, "\n");

        if (len > 80) {
            fail_msg("wider than 80 columns: %.*s", (int)len, p);
        }
        p += len + (p[len] == '\n');
    }
}

/* The names that other programs use for a command lead to ours. */
static void test_commands__synonyms(void **state)
{
    static const struct {
        const char *first, *second, *noun, *verb;
    } MEANT[] = {
        {"set", "notes", "items", "put"},      {"tables", "make", "tables", "create"},
        {"table", "drop", "tables", "delete"}, {"item", "gte", "items", "get"},
        {"nodes", "ls", "nodes", "list"},      {"quorum", "rm", "quorum", "remove"},
    };
    size_t used;

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(MEANT); i++) {
        const struct command *c = command_meant(MEANT[i].first, MEANT[i].second, &used);

        assert_non_null(c);
        assert_string_equal(c->noun, MEANT[i].noun);
        assert_string_equal(c->verb, MEANT[i].verb);
    }
    assert_null(command_meant("xyzzy", NULL, &used));
    assert_null(
        command_meant("mugins", NULL, &used)); /* similar to "plugins", but something else */
}

/* Only Amazon S3 gets the bucket in its host name by default, and only its users go to its STS.
 * Nothing is sent. */
static void test_archive__addresses(void **state)
{
    static const struct {
        const char *endpoint, *bucket, *url, *sts;
    } ROWS[] = {
        {"https://s3.r.amazonaws.com", "b", "https://b.s3.r.amazonaws.com",
         "https://sts.r.amazonaws.com"},
        {"https://s3.r.amazonaws.com", "s3", "https://s3.s3.r.amazonaws.com",
         "https://sts.r.amazonaws.com"},
        {"https://b.s3.r.amazonaws.com", "b", "https://b.s3.r.amazonaws.com",
         "https://sts.r.amazonaws.com"},
        {"https://s3.r.amazonaws.com", "a.b", "https://s3.r.amazonaws.com/a.b",
         "https://sts.r.amazonaws.com"},
        {"https://s3.r.amazonaws.com.cn", "b", "https://b.s3.r.amazonaws.com.cn",
         "https://sts.r.amazonaws.com.cn"},
        {"http://s3-1.elb.amazonaws.com", "b", "http://s3-1.elb.amazonaws.com/b", ""},
        {"https://b.example.org:9000", "b", "https://b.example.org:9000/b", ""},
    };
    char url[S3_URL_SIZE];

    (void)state;
    assert_int_equal(unsetenv("AWS_ENDPOINT_URL") + unsetenv("AWS_ENDPOINT_URL_STS"), 0);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(ROWS); i++) {
        address_of_bucket(ROWS[i].endpoint, ROWS[i].bucket, STORE_BY_AUTO, url);
        assert_string_equal(url, ROWS[i].url);
        address_of_sts(ROWS[i].endpoint, ROWS[i].bucket, "r", url);
        assert_string_equal(url, ROWS[i].sts);
    }
    address_of_bucket(ROWS[0].endpoint, "b", STORE_BY_PATH, url);
    assert_string_equal(url, "https://s3.r.amazonaws.com/b");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_text__numbers),
        cmocka_unit_test(test_keys__round_trip),
        cmocka_unit_test(test_histogram__exact_enough),
        cmocka_unit_test(test_workload__shares),
        cmocka_unit_test(test_workload__zipf),
        cmocka_unit_test(test_workload__many_keys),
        cmocka_unit_test(test_help__complete_and_narrow),
        cmocka_unit_test(test_commands__synonyms),
        cmocka_unit_test(test_archive__addresses),
    };

    return cmocka_run_group_tests(tests, begin, end);
}
