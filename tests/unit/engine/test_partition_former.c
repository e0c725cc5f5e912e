/* SPDX-License-Identifier: MIT
 *
 * How the engine reads a journal of format 1, in which items were identified by their key alone. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "layout/record.h"
#include "partition_world.h"

#define OF(k, pk) .key = kvs_slice_str(k), .partition_key = kvs_slice_str(pk)

static const struct kvs_mem_tag TAG = {"tests.former"};

static void replay(struct world *w, const struct record *records, uint32_t count)
{
    struct kvs_batch_header h = {.flags = KVS_BATCH_FORMAT_1,
                                 .leader_epoch = 1,
                                 .stream = WORLD_STREAM,
                                 .base_offset = partition_leo(w->p),
                                 .count = count};
    struct kvs_error err;
    struct kvs_buf b;

    kvs_buf_init(&b, &w->host, &TAG);
    for (uint32_t i = 0; i < count; i++) {
        record_put(&b, &records[i]);
    }
    assert_int_equal(partition_recover_batch(w->p, &h, kvs_buf_slice(&b), &err), 0);
    kvs_buf_fini(&b);
    w->journal.is_fresh = 1; /* these records are not in it, so the next offset may be any */
}

/* NULL: the item does not exist. */
static void check(struct world *w, const char *key, const char *partition_key, const char *value)
{
    struct kvs_slice pk = partition_key == NULL ? NO_PARTITION_KEY : kvs_slice_str(partition_key);
    struct item_view v;
    int there = partition_get(w->p, kvs_slice_str(key), pk, READ_COMMITTED, &v);

    assert_int_equal(there, value != NULL);
    assert_true(value == NULL || kvs_slice_eq_str(v.value, value));
}

static void again(struct world *w, int with_snapshot)
{
    if (with_snapshot) {
        assert_int_equal(world_snapshot(w), 0);
    }
    world_stop(w);
    assert_int_equal(world_recover(w, &w->p, NULL), 0);
}

static void test_former__deletes_touches_and_puts__mean_the_key(void **state)
{
    (void)state;
    for (uint32_t flags = 0; flags <= WORLD_HASH; flags += WORLD_HASH) {
        struct world w;
        uint64_t late;

        world_open(&w, 1, flags, 0);
        late = world_now(&w) + 100000;
        replay(&w,
               (struct record[]){
                   {.kind = RECORD_PUT, OF("deleted", "a"), .value = kvs_slice_str("1")},
                   {.kind = RECORD_PUT, OF("touched", "a"), .value = kvs_slice_str("2")},
                   {.kind = RECORD_PUT, OF("moved", "a"), .value = kvs_slice_str("3")},
                   {.kind = RECORD_PUT, OF("plain", ""), .value = kvs_slice_str("4")},
                   {.kind = RECORD_DELETE, .key = kvs_slice_str("deleted")},
                   {.kind = RECORD_TOUCH, .key = kvs_slice_str("touched"), .expires_at_ms = late},
                   {.kind = RECORD_PUT, OF("moved", "b"), .value = kvs_slice_str("5")},
                   {.kind = RECORD_PUT, OF("plain", "b"), .value = kvs_slice_str("6")},
                   {.kind = RECORD_PUT, OF("plain", "plain"), .value = kvs_slice_str("7")},
               },
               9);
        for (int round = 0; round < 3; round++) {
            struct item_view v;

            check(&w, "deleted", "a", NULL);
            check(&w, "touched", "a", "2");
            check(&w, "touched", "b", NULL);
            check(&w, "moved", "a", NULL);
            check(&w, "moved", "b", "5");
            check(&w, "moved", NULL, NULL);
            check(&w, "plain", "b", NULL);
            check(&w, "plain", NULL, "7");
            assert_true(partition_get(w.p, kvs_slice_str("touched"), kvs_slice_str("a"),
                                      READ_COMMITTED, &v));
            assert_true(v.expires_at_ms == late && kvs_slice_eq_str(v.partition_key, "a"));
            assert_int_equal(world_stats(w.p).item_count, 3);
            again(&w, 1);
        }
        world_close(&w);
    }
}

static uint64_t hash_at(const void *arg)
{
    return *(const uint64_t *)arg;
}

static void test_former__answers__have_no_expiry_and_a_hash_of_their_own(void **state)
{
    static const char ANSWER[] = {WRITE_CREATED, 1, 5, WRITE_REPLACED, 1, 6};
    struct world w;

    (void)state;
    world_open(&w, 1, 0, 0);
    replay(&w,
           (struct record[]){{.kind = RECORD_ANSWER,
                              .key = kvs_slice_str("id"),
                              .hash = 7,
                              .time_ms = world_now(&w),
                              .answers = {ANSWER, sizeof ANSWER}}},
           1);
    for (int round = 0; round < 3; round++) {
        struct write_op ops[2] = {op_put("a", "1"), op_put("b", "2")};
        struct request r = {.wb = {.idempotency_key = kvs_slice_str("id"),
                                   .idempotency_hash = 8,
                                   .former_hash = hash_at,
                                   .former_arg = &(uint64_t){7}}};

        assert_int_equal(world_submit(&w, &r, ops, 2, 0, 2), 0);
        assert_true(r.fired == 1 && r.rc == 0 && r.wb.replayed == 1);
        assert_true(ops[0].result == WRITE_CREATED && ops[0].version.offset == 5);
        assert_true(ops[1].result == WRITE_REPLACED && ops[1].version.offset == 6);
        request_fini(&r);
        r = (struct request){.wb = {.idempotency_key = kvs_slice_str("id"),
                                    .idempotency_hash = 7,
                                    .former_hash = hash_at,
                                    .former_arg = &(uint64_t){8}}};
        assert_int_equal(world_submit(&w, &r, ops, 2, 0, 2), KVS_EREUSED);
        request_fini(&r);
        again(&w, 1);
    }
    world_close(&w);
}

static void test_former__epochs_that_were_counted_anew__are_read(void **state)
{
    /* ba76ec6 continued under lower epochs what f57b77b had begun, and wrote both into its
     * snapshots. */
    char meta[36];
    struct kvs_snapshot_info info = {
        .stream = WORLD_STREAM, .offset = 30, .meta = {meta, sizeof meta}};
    struct kvs_error err;
    struct world w;
    uint32_t epoch;
    uint64_t end;

    (void)state;
    for (uint32_t i = 0; i < 3; i++) {
        kvs_put_u32(meta + 12 * (size_t)i, i == 2 ? 2 : i + 3);
        kvs_put_u64(meta + 12 * (size_t)i + 4, 10 * (uint64_t)i);
    }
    world_open(&w, 1, 0, 0);
    w.journal.is_fresh = 1;
    assert_int_equal(partition_recover_begin(w.p, &info, &err), 0);
    assert_int_equal(partition_recover_end(w.p, &err), 0);
    assert_int_equal(partition_recover_finish(w.p, &err), 0);
    partition_epoch_end(w.p, 9, &epoch, &end);
    assert_true(epoch == 2 && end == 30);
    assert_int_equal(world_do(&w, op_put("a", "1")).result, WRITE_CREATED);
    world_close(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_former__deletes_touches_and_puts__mean_the_key),
        cmocka_unit_test(test_former__answers__have_no_expiry_and_a_hash_of_their_own),
        cmocka_unit_test(test_former__epochs_that_were_counted_anew__are_read),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
