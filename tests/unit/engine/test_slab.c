/* SPDX-License-Identifier: MIT
 *
 * Blocks of memory of one owner, in pages (slab.h). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "kvs/mock.h"
#include "kvs/support.h"
#include "layout/slab.h"

#define LIVE 4096u

static const struct kvs_mem_tag test_memory = {"test"};

static uint64_t held(struct kvs_mock *m)
{
    return kvs_mock_memory(m, "test");
}

/* The first blocks of a size are allocated elsewhere, until there are enough for a slab. */
static void warm_up(struct slabs *s, size_t size)
{
    for (uint32_t i = 0; i < KVS_PAGE_SIZE / 24; i++) {
        void *block = slabs_alloc(s, size);

        if (block != NULL) {
            slabs_free(s, block, size);
        }
    }
}

static void test_slab__any_size__costs_little(void **state)
{
    struct kvs_mock *m = kvs_mock_new(&(struct kvs_mock_conf){.seed = 1});
    void *blocks[1000];

    (void)state;
    for (size_t size = 24; size <= SLAB_BLOCK_MAX; size++) {
        struct slabs *s = slabs_new(kvs_mock_host(m), &test_memory);
        uint64_t empty = held(m), cost;

        warm_up(s, size);
        assert_int_equal(held(m), empty);
        for (uint32_t i = 0; i < 1000; i++) {
            blocks[i] = slabs_alloc(s, size);
            assert_non_null(blocks[i]);
            assert_int_equal((uintptr_t)blocks[i] % SLAB_ALIGN, 0);
        }
        cost = (held(m) - empty) / 1000;
        assert_true(cost <= size + 8 + size / 8);
        assert_true(size != 140 || cost <= 143); /* key of 16 bytes, value of 100 */
        for (uint32_t i = 0; i < 1000; i++) {
            slabs_free(s, blocks[i], size);
        }
        assert_int_equal(held(m), empty);
        slabs_end(s);
    }
    kvs_mock_free(m);
}

/* Blocks that exist at the same time never overlap, whatever the order in which they are allocated
 * and freed. */
static void test_slab__random_order__nothing_overlaps(void **state)
{
    struct kvs_mock *m = kvs_mock_new(&(struct kvs_mock_conf){.seed = 2});
    const struct kvs_host *host = kvs_mock_host(m);
    struct slabs *s = slabs_new(host, &test_memory);
    struct {
        unsigned char *at;
        size_t size;
    } live[LIVE] = {{NULL, 0}};
    uint64_t empty = held(m);

    (void)state;
    slabs_widen(s);
    for (uint32_t i = 0; i < 200000; i++) {
        uint32_t r[2], k;

        host->random(host->ctx, r, sizeof r);
        k = r[0] % LIVE;
        if (live[k].at != NULL) {
            for (size_t n = 0; n < live[k].size; n++) {
                assert_int_equal(live[k].at[n], k % 251);
            }
            slabs_free(s, live[k].at, live[k].size);
            live[k].at = NULL;
        } else {
            live[k].size = 24 + r[1] % (i % 16 == 0 ? 9000 : SLAB_BLOCK_MAX - 23);
            live[k].at = slabs_alloc(s, live[k].size);
            if (live[k].at != NULL) {
                memset(live[k].at, (int)(k % 251), live[k].size);
            }
        }
    }
    for (uint32_t k = 0; k < LIVE; k++) {
        if (live[k].at != NULL) {
            slabs_free(s, live[k].at, live[k].size);
        }
    }
    assert_int_equal(held(m), empty);
    slabs_end(s);
    kvs_mock_free(m);
}

static void test_slab__too_large_or_no_memory__null(void **state)
{
    struct kvs_mock *m = kvs_mock_new(&(struct kvs_mock_conf){.seed = 3});
    struct slabs *s = slabs_new(kvs_mock_host(m), &test_memory);

    (void)state;
    warm_up(s, 100);
    assert_null(slabs_alloc(s, SLAB_BLOCK_MAX + 1));
    assert_null(slabs_alloc(s, 1 << 20));
    kvs_mock_fail_alloc(m, 1, 1);
    assert_null(slabs_alloc(s, 100));
    slabs_end(s);
    slabs_end(NULL);
    kvs_mock_free(m);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_slab__any_size__costs_little),
        cmocka_unit_test(test_slab__random_order__nothing_overlaps),
        cmocka_unit_test(test_slab__too_large_or_no_memory__null),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
