/* SPDX-License-Identifier: MIT
 *
 * Plugins of the first release are recognized, and get the host's functions in the order they
 * expect. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "abi/layout.h"
#include "kvs/index.h"

static void test_table__of_the_first_release__has_its_order(void **state)
{
    static const struct {
        size_t then, now;
    } MOVED[] = {
        {0, offsetof(struct kvs_host, size)},
        {176, offsetof(struct kvs_host, watch_start)},
        {184, offsetof(struct kvs_host, watch_stop)},
        {192, offsetof(struct kvs_host, queue_new)},
        {264, offsetof(struct kvs_host, metric_free)},
        {272, offsetof(struct kvs_host, ready_set)},
        {304, offsetof(struct kvs_host, call)},
        {312, offsetof(struct kvs_host, fault)},
        {320, offsetof(struct kvs_host, panic)},
    };
    struct kvs_host host, then;
    uint64_t *words = (uint64_t *)&host;

    (void)state;
    for (size_t i = 0; i < sizeof host / sizeof *words; i++) {
        words[i] = 1000 + i;
    }
    host.size = sizeof host;
    then = host;
    abi_table_first(&then);
    assert_int_equal(then.size, 328);
    for (size_t i = 1; i < KVS_ARRAY_COUNT(MOVED); i++) {
        assert_memory_equal((char *)&then + MOVED[i].then, (char *)&host + MOVED[i].now, 8);
    }
}

static void test_plugin__size_of_its_ops__tells_the_first_release(void **state)
{
    struct {
        uint32_t size;
    } ops = {96};
    struct kvs_plugin p = {.abi_major = 1, .kind = KVS_KIND_INDEX, .ops = &ops};

    (void)state;
    assert_int_equal(abi_layout_of_ops(&p), ABI_LAYOUT_FIRST);
    ops.size = sizeof(struct kvs_index_ops);
    assert_int_equal(abi_layout_of_ops(&p), ABI_LAYOUT_TODAY); /* ba76ec6 */
    ops.size = 96;
    p.abi_minor = 1;
    assert_int_equal(abi_layout_of_ops(&p), ABI_LAYOUT_TODAY);
    p = (struct kvs_plugin){.abi_major = 1, .kind = KVS_KIND_COMPRESSION, .ops = &ops};
    assert_int_equal(abi_layout_of_ops(&p), ABI_LAYOUT_UNKNOWN);
}

static void test_plugin__texts_in_its_file__tell_the_release(void **state)
{
    static const char FIRST[] = "\0failed earlier and stopped for good\0";
    static const char SECOND[] = "\0Misdirected Request\0HTTP Version Not Supported";

    (void)state;
    assert_int_equal(abi_layout_of_file(kvs_slice(FIRST, sizeof FIRST)), ABI_LAYOUT_FIRST);
    assert_int_equal(abi_layout_of_file(kvs_slice(SECOND, sizeof SECOND)), ABI_LAYOUT_TODAY);
    assert_int_equal(abi_layout_of_file(kvs_slice_str("hello")), ABI_LAYOUT_UNKNOWN);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_table__of_the_first_release__has_its_order),
        cmocka_unit_test(test_plugin__size_of_its_ops__tells_the_first_release),
        cmocka_unit_test(test_plugin__texts_in_its_file__tell_the_release),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
