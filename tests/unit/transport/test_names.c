/* SPDX-License-Identifier: MIT
 *
 * Look-ups of the names of peers, on the fake host and with a name service that the test controls.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <arpa/inet.h>
#include <cmocka.h>

#include "kvs/mock.h"
#include "kvs/names.h"

static uint32_t address, looked; /* 0: the name service does not answer */

static int look(const char *host, struct kvs_names_answer *ret)
{
    struct sockaddr_in *at = (struct sockaddr_in *)&ret->addresses[0].at;

    assert_string_equal(host, "peer");
    looked++;
    if (address == 0) {
        return -1;
    }
    at->sin_family = AF_INET;
    at->sin_addr.s_addr = htonl(address);
    ret->addresses[0].len = sizeof *at;
    ret->count = 1;
    return 0;
}

static uint32_t first(const struct kvs_names_answer *a)
{
    return a->count == 0
               ? 0
               : ntohl(((const struct sockaddr_in *)&a->addresses[0].at)->sin_addr.s_addr);
}

static void on_found(void *arg, const struct kvs_names_answer *answer)
{
    *(uint32_t *)arg = first(answer) == 0 ? 1 : first(answer);
}

static void test_names__peer_that_moves__is_found_and_an_outage_forgets_nobody(void **state)
{
    struct kvs_mock *m = kvs_mock_new(&(struct kvs_mock_conf){.seed = 1});
    const struct kvs_host *host = kvs_mock_host(m);
    struct kvs_names *n = kvs_names_new(host, look, NULL);
    struct kvs_names_answer a;
    struct kvs_names_wait *wait;
    uint32_t found = 0;

    (void)state;
    kvs_mock_enter(m, 0);
    assert_int_equal(kvs_names_find(n, "127.0.0.9", &a, on_found, &found, &wait), 1);
    assert_int_equal(first(&a), 0x7f000009);
    assert_int_equal(kvs_names_find(n, "::1", &a, on_found, &found, &wait), 1);
    assert_int_equal(a.addresses[0].at.ss_family, AF_INET6);

    address = 0;
    assert_int_equal(kvs_names_find(n, "peer", &a, on_found, &found, &wait), 0);
    (void)kvs_mock_run(m, 10);
    assert_int_equal(found, 1); /* the name does not exist */
    (void)kvs_mock_run(m, 2000);
    address = 7;
    assert_int_equal(kvs_names_find(n, "peer", &a, on_found, &found, &wait), 0);
    (void)kvs_mock_run(m, 10);
    assert_int_equal(found, 7);
    assert_int_equal(kvs_names_find(n, "peer", &a, on_found, &found, &wait), 1);
    assert_int_equal(first(&a), 7);
    looked = 0;
    for (int i = 0; i < 100; i++) { /* the address is not looked up again for each connection */
        assert_int_equal(kvs_names_find(n, "peer", &a, on_found, &found, &wait), 1);
    }
    assert_int_equal(looked, 0);
    address = 8;
    (void)kvs_mock_run(m, 1100); /* a name in steady use does not wait */
    assert_int_equal(kvs_names_find_fresh(n, "peer", 0, &a, on_found, &found, &wait), 1);
    (void)kvs_mock_run(m, 10);
    assert_int_equal(kvs_names_find(n, "peer", &a, on_found, &found, &wait), 1);
    assert_int_equal(first(&a), 8);
    address = 9;
    (void)kvs_mock_run(m, 2000); /* after a pause, not even the first attempt uses the old one */
    assert_int_equal(kvs_names_find_fresh(n, "peer", 0, &a, on_found, &found, &wait), 0);
    (void)kvs_mock_run(m, 10);
    assert_int_equal(found, 9);
    (void)kvs_mock_run(m, 2000);
    assert_int_equal(kvs_names_find(n, "peer", &a, on_found, &found, &wait), 1);
    address = 0;
    for (int i = 0; i < 5; i++) { /* during an outage the last address is used */
        found = 0;
        (void)kvs_mock_run(m, 2000);
        assert_int_equal(kvs_names_find_fresh(n, "peer", 0, &a, on_found, &found, &wait), 0);
        (void)kvs_mock_run(m, 10);
        assert_int_equal(found, 9);
    }
    kvs_names_free(n);
    kvs_mock_free(m);
}

static void on_counted(void *arg, const struct kvs_names_answer *answer)
{
    assert_int_equal(first(answer), 7);
    ++*(uint32_t *)arg;
}

static void test_names__slow_name_service__each_caller_is_answered_once_and_soon(void **state)
{
    struct kvs_mock *m = kvs_mock_new(&(struct kvs_mock_conf){.seed = 1});
    struct kvs_names *n = kvs_names_new(kvs_mock_host(m), look, NULL);
    struct kvs_names_answer a;
    struct kvs_names_wait *wait;
    uint32_t answers = 0, wanted = 1;

    (void)state;
    kvs_mock_enter(m, 0);
    address = 7;
    assert_int_equal(kvs_names_find(n, "peer", &a, on_counted, &answers, &wait), 0);
    (void)kvs_mock_run(m, 10);
    for (uint32_t i = 0; i < 1000; i++) {
        static const uint32_t TIMEOUTS_MS[] = {0, 1, 4, 80, 400, 401, 5000};
        uint32_t timeout_ms = TIMEOUTS_MS[i % (sizeof TIMEOUTS_MS / sizeof *TIMEOUTS_MS)];

        kvs_mock_work_time(m, i % 2 == 0 ? UINT64_C(200000000) : UINT64_C(5000000000));
        (void)kvs_mock_run(m, i * 37 % 3000);
        if (kvs_names_find_fresh(n, "peer", timeout_ms, &a, on_counted, &answers, &wait) == 1) {
            assert_int_equal(first(&a), 7);
        } else if (i % 3 == 0) {
            kvs_names_forget(wait);
        } else {
            wanted++;
        }
        (void)kvs_mock_run(m, timeout_ms == 0 || timeout_ms > 400 ? 101 : timeout_ms / 2);
        assert_int_equal(answers, wanted);
    }
    assert_true(wanted > 100);
    kvs_names_free(n);
    (void)kvs_mock_run(m, 10);
    kvs_mock_free(m);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_names__peer_that_moves__is_found_and_an_outage_forgets_nobody),
        cmocka_unit_test(test_names__slow_name_service__each_caller_is_answered_once_and_soon),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
