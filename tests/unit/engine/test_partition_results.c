/* SPDX-License-Identifier: MIT
 *
 * What a split leaves of the remembered responses (S7), and which group keeps a partition busy. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "kvs/hashing.h"
#include "operations/answers/results.h"
#include "operations/skew.h"
#include "partition_world.h"
#include "redis_slots.h"

#define OPS_MAX 300u
#define SEED    77u

static const struct kvs_mem_tag TAG = {"test"};
static uint64_t luck = 1;
static char keys[OPS_MAX][16], root[OPS_MAX];
static struct write_op first[OPS_MAX], again[OPS_MAX];

static uint32_t dice(uint32_t sides)
{
    luck = luck * 6364136223846793005u + 1442695040888963407u;
    return (uint32_t)(luck >> 33) % sides;
}

static void limits_set(struct world *w, uint32_t has_slots)
{
    struct table_limits limits = w->conf.limits;

    limits.seed = SEED;
    limits.slot_ranges = has_slots;
    partition_limits_set(w->p, &limits);
}

static void batch_draw(uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        (void)snprintf(keys[i], sizeof keys[i], "k%u", dice(1000000));
        first[i] = (struct write_op){.kind = dice(2) == 0 ? WRITE_ADD : WRITE_PUT,
                                     .key = kvs_slice_str(keys[i]),
                                     .result = WRITE_CREATED + dice(WRITE_FORBIDDEN),
                                     .version = {dice(1u << 31), dice(1u << 20)},
                                     .place = i};
        first[i].number = first[i].kind == WRITE_ADD ? (int64_t)dice(2000) - 1000 : 0;
        root[i] = (char)(first[i].kind == WRITE_ADD);
    }
}

/* Repeats the operations that the child has, of which the first `done` places were executed. */
static void retry_check(struct kvs_slice results, uint32_t has_slots, uint32_t child,
                        uint32_t children, uint32_t count, uint32_t done)
{
    struct write_batch wb = {.ops = again, .root = kvs_slice(root, count)};
    uint32_t known = 0, asked;

    for (uint32_t i = 0; i < count; i++) {
        if (child == (has_slots ? redis_item_partition(first[i].key, children)
                                : kvs_hash_bucket2(first[i].key, SEED, 1, children))) {
            again[wb.count++] = (struct write_op){.kind = first[i].kind, .place = i};
            known += i < done;
        }
    }
    asked = wb.count;
    if (asked == 0) {
        return;
    }
    assert_true(results.len > 0);
    assert_int_equal(results_give(results, 0, &wb), 0);
    assert_int_equal(wb.count, known);
    assert_true(known == asked || wb.end == done); /* the key of the next slice */
    for (uint32_t i = 0; i < known; i++) {
        const struct write_op *op = &first[again[i].place];

        assert_int_equal(again[i].result, op->result);
        assert_int_equal(again[i].version.epoch, op->version.epoch);
        assert_int_equal(again[i].version.offset, op->version.offset);
        assert_int_equal(again[i].number, op->number);
    }
}

/* As releases before 0.7.0 have stored them. */
static void results_put_without_homes(const struct write_batch *wb, struct kvs_buf *b)
{
    for (const struct write_op *op = wb->ops; op < wb->ops + wb->count; op++) {
        kvs_buf_u8(b, (uint8_t)op->result);
        kvs_buf_varint(b, op->version.epoch);
        kvs_buf_varint(b, op->version.offset);
        kvs_buf_varint(b, op->expires_at_ms);
        if (op->kind == WRITE_ADD) {
            kvs_buf_varint(b, (uint64_t)op->number);
        }
    }
}

/* Also across two splits, with slots turned on in between, and for responses without homes. */
static void test_results__sifted__every_retry_is_answered(void **state)
{
    uint64_t before_bytes = 0, after_bytes = 0;
    struct world w;

    (void)state;
    world_open(&w, 1, 0, 0);
    for (uint32_t round = 0; round < 2000; round++) {
        uint32_t count = 1 + dice(dice(2) == 0 ? 3 : OPS_MAX), one = 2 + dice(7), two = 2 + dice(7);
        uint32_t done = dice(4) == 0 ? 1 + dice(count) : count, is_old = dice(10) == 0;
        uint32_t had_slots = dice(2), has_slots = dice(10) == 0 ? !had_slots : had_slots;
        struct write_batch wb = {.ops = first, .count = done, .end = done, .more = done < count};
        struct kvs_buf all, half, own;

        batch_draw(count);
        limits_set(&w, had_slots);
        kvs_buf_init(&all, &w.host, &TAG);
        if (is_old) {
            results_put_without_homes(&wb, &all);
        } else {
            results_put(w.p, &wb, &all);
        }
        for (uint32_t child = 0; child < one * two; child++) {
            struct homes parent = homes_of(has_slots, child / two, one);
            struct homes homes = homes_of(has_slots, child, one * two);

            kvs_buf_init(&half, &w.host, &TAG);
            kvs_buf_init(&own, &w.host, &TAG);
            results_sift(kvs_buf_slice(&all), &parent, &half);
            results_sift(kvs_buf_slice(&half), &homes, &own);
            retry_check(kvs_buf_slice(&own), has_slots, child, one * two, count, done);
            after_bytes += is_old || has_slots != had_slots ? 0 : own.len;
            kvs_buf_fini(&half);
            kvs_buf_fini(&own);
        }
        before_bytes += is_old || has_slots != had_slots ? 0 : all.len;
        kvs_buf_fini(&all);
    }
    assert_in_range(after_bytes, before_bytes, before_bytes * 3 / 2);
    world_close(&w);
}

static void test_results__of_a_call__go_to_one_child(void **state)
{
    struct kvs_slice key = kvs_slice_str("ann");
    char results[RESULTS_HOME_SIZE + 2];
    struct world w;

    (void)state;
    world_open(&w, 1, 0, 0);
    limits_set(&w, 0);
    assert_int_equal(results_put_home(w.p, NO_PARTITION_KEY, results), 0);
    assert_int_equal(results_put_home(w.p, key, results), RESULTS_HOME_SIZE);
    results[RESULTS_HOME_SIZE] = 1;
    results[RESULTS_HOME_SIZE + 1] = 'x';
    for (uint32_t child = 0; child < 8; child++) {
        struct homes homes = homes_of(0, child, 8);
        struct kvs_buf own;

        kvs_buf_init(&own, &w.host, &TAG);
        results_sift(kvs_slice(results, sizeof results), &homes, &own);
        assert_true(kvs_slice_eq_str(results_of_call(kvs_buf_slice(&own)),
                                     child == kvs_hash_bucket2(key, SEED, 1, 8) ? "\1x" : ""));
        kvs_buf_fini(&own);
    }
    world_close(&w);
}

static const char *busy_after(struct world *w, const char *format, uint32_t percent)
{
    for (uint32_t i = 0; i < 300000; i++) {
        struct item_view item;
        char key[32];

        (void)snprintf(key, sizeof key, "%s%u", dice(100) < percent ? format : "other", dice(9999));
        (void)partition_get(w->p, kvs_slice_str(key), NO_PARTITION_KEY, READ_COMMITTED, &item);
    }
    return partition_busy_group(w->p);
}

static void test_tally__most_accesses_have_one_tag__it_is_named(void **state)
{
    struct world w;

    (void)state;
    world_open(&w, 1, 0, 0);
    limits_set(&w, 1);
    assert_string_equal(busy_after(&w, "", 0), "");
    assert_string_equal(busy_after(&w, "{jobs}", 85), "the tag {jobs}");
    assert_string_equal(busy_after(&w, "{mail}", 85), "the tag {mail}");
    assert_string_equal(busy_after(&w, "{mail}", 45), "");
    world_close(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_results__sifted__every_retry_is_answered),
        cmocka_unit_test(test_results__of_a_call__go_to_one_child),
        cmocka_unit_test(test_tally__most_accesses_have_one_tag__it_is_named),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
