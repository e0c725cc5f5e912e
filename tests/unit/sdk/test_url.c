/* SPDX-License-Identifier: MIT
 *
 * kvs_url_split. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "kvs/url.h"

static void part_check(struct kvs_slice part, const char *expected)
{
    assert_int_equal(part.ptr == NULL, expected == NULL);
    assert_true(kvs_slice_eq_str(part, expected));
}

/* A part that is missing differs from one that is empty. */
static void test_url__each_form__gives_its_parts(void **state)
{
    static const struct {
        const char *text, *scheme, *user, *address, *host, *port, *path;
    } ROWS[] = {
        {"https://u:p@w@a.org:1/b@c:2", "https", "u:p@w", "a.org:1", "a.org", "1", "/b@c:2"},
        {"http://a/?to=s3://b", "http", NULL, "a", "a", NULL, "/?to=s3://b"},
        {"grpc://[::1]:9300", "grpc", NULL, "[::1]:9300", "::1", "9300", ""},
        {"http://[::1]/", "http", NULL, "[::1]", "::1", NULL, "/"},
        {"*:9200", NULL, NULL, "*:9200", "*", "9200", ""},
        {":9200", NULL, NULL, ":9200", "", "9200", ""},
        {"/var/lib/kvs", NULL, NULL, "", "", NULL, "/var/lib/kvs"},
        {"://@[:", "", "", "[:", "[", "", ""},
        {"", NULL, NULL, "", "", NULL, ""},
    };

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(ROWS); i++) {
        struct kvs_url url = kvs_url_split(ROWS[i].text);

        part_check(url.scheme, ROWS[i].scheme);
        part_check(url.user, ROWS[i].user);
        part_check(url.address, ROWS[i].address);
        part_check(url.host, ROWS[i].host);
        part_check(url.port, ROWS[i].port);
        assert_string_equal(url.path, ROWS[i].path);
        assert_ptr_equal(url.rest, url.user.ptr != NULL ? url.user.ptr : url.address.ptr);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_url__each_form__gives_its_parts)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
