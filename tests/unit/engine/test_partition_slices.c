/* SPDX-License-Identifier: MIT
 *
 * Writes that are too much work for one round: where they stop, and how a repeated request
 * continues. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "partition_world.h"

#define OPS 100u

struct large {
    struct request r;
    struct write_op ops[OPS];
    char keys[OPS][8];
    uint32_t work;
};

static void large_init(struct large *l, uint32_t kind)
{
    memset(l, 0, sizeof *l);
    for (uint32_t i = 0; i < OPS; i++) {
        (void)snprintf(l->keys[i], sizeof l->keys[i], "k%u", i % 60); /* some keys are used twice */
        l->ops[i] = op_of(kind, l->keys[i]);
        l->ops[i].value = kvs_slice_str(kind == WRITE_PUT ? l->keys[OPS - 1 - i] : "");
        l->ops[i].number = 1;
    }
}

/* Writes from operation `at` on. Returns where it stopped. */
static uint32_t go_on(struct world *w, struct large *l, uint32_t at, uint32_t work)
{
    l->work = work;
    l->r.wb.work = &l->work;
    assert_int_equal(world_submit(w, &l->r, &l->ops[at], OPS - at, 0, 1), 0);
    world_settle(w);
    assert_true(l->r.fired == 1 && l->r.rc == 0);
    request_fini(&l->r);
    assert_int_equal(l->r.wb.more, at + l->r.wb.count < OPS);
    assert_true(l->r.wb.count >= 1);
    return at + l->r.wb.count;
}

static void test_work__spent__the_rest_is_for_later(void **state)
{
    /* All operations are executed once and in order, wherever a slice ends. Keys of indexes count
     * as work, whether they were given or found in the value. */
    static const struct index_value TAGS[] = {{{"tag", 3}, {"a", 1}}, {{"tag", 3}, {"b", 1}}};
    static const uint32_t DONE[] = {
        /* Operations in a slice of 40 units of work. An operation needs one unit, and another one
         * for each index key. */
        40, 14, 20};

    (void)state;
    for (int form = 0; form < 3; form++) {
        struct world w;
        struct large l;
        uint32_t at = 0, slices = 0;

        world_open(&w, 1, 0, 4);
        large_init(&l, WRITE_PUT);
        for (uint32_t i = 0; i < OPS && form > 0; i++) {
            l.ops[i].indexes = TAGS;
            l.ops[i].index_count = form == 1 ? 2 : 0;
            l.ops[i].value = form == 1 ? l.ops[i].value : kvs_slice_str("{\"color\":\"red\"}");
        }
        while (at < OPS) {
            uint32_t end = go_on(&w, &l, at, 40);

            assert_int_equal(end - at, end < OPS ? DONE[form] : OPS - at);
            at = end;
            slices++;
        }
        assert_int_equal(slices, (OPS + DONE[form] - 1) / DONE[form]);
        for (uint32_t i = 0; i < OPS; i++) {
            assert_int_equal(l.ops[i].result, i < 60 ? WRITE_CREATED : WRITE_REPLACED);
            assert_int_equal(l.ops[i].version.offset, i);
        }
        assert_true(form == 2 || world_has(&w, "k0", READ_COMMITTED, l.keys[OPS - 1 - 60]));
        assert_int_equal(partition_verify(w.p), 0);
        assert_true(world_recovers(&w));
        world_close(&w);
    }
}

static void test_work__repeat__stops_where_the_first_try_did(void **state)
{
    /* The repeated request may be divided differently. No operation may be executed twice. */
    struct world w;
    struct large l;
    uint32_t at = 0;

    (void)state;
    world_open(&w, 1, 0, 0);
    for (uint32_t work = 7; work < 300; work += 100) {
        at = 0;
        large_init(&l, WRITE_ADD);
        while (at < OPS) {
            char key[8];

            (void)snprintf(key, sizeof key, "id%u", at);
            l.r.wb.idempotency_key = kvs_slice_str(key);
            l.r.wb.idempotency_hash = 1;
            at = go_on(&w, &l, at, at % 2 == 0 ? work : 300 - work);
            assert_int_equal(l.r.wb.replayed, work > 7);
        }
    }
    assert_true(world_has(&w, "k0", READ_COMMITTED, "2"));
    assert_true(world_has(&w, "k59", READ_COMMITTED, "1"));
    world_close(&w);
}

static void test_work__repeat_of_what_was_refused__finds_room(void **state)
{
    /* If the first slice fails for lack of space, the repeated request executes it once. */
    struct world w;
    struct large l;
    struct table_limits limits;

    (void)state;
    world_open(&w, 1, 0, 0);
    limits = w.conf.limits;
    limits.max_bytes = 1;
    partition_limits_set(w.p, &limits);
    for (int i = 0; i < 3; i++) {
        large_init(&l, WRITE_PUT);
        l.ops[0].expires_at_ms = world_now(&w) + 1000 + (uint64_t)i;
        l.r.wb.idempotency_key = kvs_slice_str("id");
        assert_int_equal(go_on(&w, &l, 0, i == 0 ? 10 : 5 + 50 * (uint32_t)i), 10);
        assert_int_equal(l.ops[9].result, i == 0 ? WRITE_LIMIT : WRITE_CREATED);
        assert_int_equal(l.r.wb.replayed, i == 2);
        assert_int_equal(l.ops[0].expires_at_ms, world_now(&w) + 1000 + (i == 0 ? 0 : 1));
        partition_limits_set(w.p, &w.conf.limits);
    }
    world_close(&w);
}

static void test_work__unknown_indexes__the_search_for_near_names_counts(void **state)
{
    struct index_value unknown = {kvs_slice_str("customer-by-the-number-that-the-old-shop-gave"),
                                  kvs_slice_str("a")};
    struct world w;
    struct large l;

    (void)state;
    world_open(&w, 1, 0, 4);
    large_init(&l, WRITE_PUT);
    for (uint32_t i = 0; i < OPS; i++) {
        l.ops[i].indexes = &unknown;
        l.ops[i].index_count = 1;
    }
    assert_in_range(go_on(&w, &l, 0, 512), 1, OPS / 2);
    assert_int_equal(l.ops[0].result, WRITE_BAD_INDEX);
    world_close(&w);
}

static void test_work__atomic__whole_or_too_large(void **state)
{
    /* An atomic batch cannot be divided. One that would block the loop for long is refused and
     * changes nothing. */
    static const struct index_value TAG = {{"tag", 3}, {"a", 1}};
    enum { KEYS = 64, COUNT = WRITE_ATOMIC_WORK_MAX / (KEYS + 1) + 1 };
    struct world w;
    struct request r;
    struct write_op *ops = calloc(COUNT, sizeof *ops);
    struct index_value tags[KEYS];
    uint32_t work = 1;

    (void)state;
    assert_non_null(ops);
    world_open(&w, 1, 0, 1);
    for (int i = 0; i < KEYS; i++) {
        tags[i] = TAG;
    }
    for (int i = 0; i < COUNT; i++) {
        ops[i] = op_put("k", "v");
        ops[i].indexes = tags;
        ops[i].index_count = KEYS;
    }
    memset(&r, 0, sizeof r);
    r.wb.work = &work;
    assert_int_equal(world_submit(&w, &r, ops, COUNT, 1, 1), KVS_ETOOBIG);
    request_fini(&r);
    assert_true(world_has(&w, "k", READ_UNCOMMITTED, NULL));
    assert_int_equal(world_stats(w.p).leo, 0);
    assert_int_equal(world_submit(&w, &r, ops, COUNT - 1, 1, 1), 0);
    world_settle(&w);
    assert_true(r.fired == 1 && r.rc == 0 && r.wb.more == 0 && r.wb.count == COUNT - 1);
    request_fini(&r);
    assert_int_equal(partition_verify(w.p), 0);
    world_close(&w);
    free(ops);
}

/* ---- after the commit ------------------------------------------------------------------------ */

#define ITEMS      100u
#define ITEM_KEYS  64u
#define PURGE_WORK 512u

/* The ordered index plugin, with a counter of removed entries. */
static struct kvs_index_ops counting;
static void *(*real_del)(struct kvs_index_map *map, struct kvs_slice key);
static uint32_t removed;

static void *counted_del(struct kvs_index_map *map, struct kvs_slice key)
{
    removed++;
    return real_del(map, key);
}

/* Gives 64 keys to every item, from `first` on, or deletes all items. */
static void write_all(struct world *w, uint32_t kind, uint32_t first)
{
    struct write_op *ops = calloc(ITEMS, sizeof *ops);
    struct index_value sizes[ITEM_KEYS];
    char names[ITEMS][8], numbers[ITEM_KEYS][8];
    struct request r = {.fired = 0};

    assert_non_null(ops);
    for (uint32_t i = 0; i < ITEM_KEYS; i++) {
        (void)snprintf(numbers[i], sizeof numbers[i], "%u", first + i);
        sizes[i] = (struct index_value){{"size", 4}, kvs_slice_str(numbers[i])};
    }
    for (uint32_t i = 0; i < ITEMS; i++) {
        (void)snprintf(names[i], sizeof names[i], "k%u", i);
        ops[i] = op_of(kind, names[i]);
        ops[i].value = kvs_slice_str(numbers[0]);
        ops[i].indexes = sizes;
        ops[i].index_count = kind == WRITE_PUT ? ITEM_KEYS : 0;
    }
    assert_int_equal(world_submit(w, &r, ops, ITEMS, 0, 2), 0);
    removed = 0;
    world_settle(w);
    assert_true(r.fired == 1 && r.rc == 0);
    request_fini(&r);
    free(ops);
}

static uint32_t found(struct world *w, uint32_t size)
{
    char text[8], encoded[KVS_INDEX_KEY_SIZE_MAX];
    struct partition_cursor c;
    uint32_t n = 0;
    size_t len;

    (void)snprintf(text, sizeof text, "%u", size);
    assert_int_equal(secondary_encode(SECONDARY_NUMBER, kvs_slice_str(text), encoded, &len), 0);
    partition_seek_range(w->p, &(struct cursor_range){2, .low = kvs_slice(encoded, len)},
                         READ_COMMITTED, 0, &c);
    while (c.valid && (c.rests || kvs_slice_eq(c.secondary_key, kvs_slice(encoded, len)))) {
        n += !c.rests;
        partition_next(&c);
    }
    return n;
}

static void test_commit__of_many_keys__removes_the_old_ones_in_slices(void **state)
{
    /* Readers see what is committed immediately and nothing else, and no round does much work. */
    struct world w;
    uint64_t memory;

    (void)state;
    world_open(&w, 1, 0, 2);
    world_stop(&w);
    counting = *w.conf.ordered;
    real_del = counting.del;
    counting.del = counted_del;
    w.conf.ordered = &counting;
    w.purger.work_max = PURGE_WORK;
    assert_int_equal(world_start(&w), 0);
    write_all(&w, WRITE_PUT, 100);
    memory = world_stats(w.p).memory_bytes;
    for (uint32_t kind = WRITE_PUT; kind <= WRITE_DELETE; kind++) {
        uint32_t rounds = 0, there = kind == WRITE_PUT ? ITEMS : 0;

        write_all(&w, kind, 200);
        do {
            assert_true(removed <= PURGE_WORK + ITEM_KEYS);
            assert_int_equal(found(&w, 100), 0);
            assert_int_equal(found(&w, 263), there);
            assert_int_equal(world_stats(w.p).item_count, there);
            assert_int_equal(partition_verify(w.p), 0);
            removed = 0;
            rounds++;
        } while (world_post_one(&w));
        assert_true(rounds >= ITEMS * ITEM_KEYS / (PURGE_WORK + ITEM_KEYS));
        assert_true(world_stats(w.p).memory_bytes < memory + memory / 10);
        assert_int_equal(world_stats(w.p).tombstones, 0);
    }
    assert_true(world_recovers(&w));
    world_close(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_work__spent__the_rest_is_for_later),
        cmocka_unit_test(test_work__repeat__stops_where_the_first_try_did),
        cmocka_unit_test(test_work__repeat_of_what_was_refused__finds_room),
        cmocka_unit_test(test_work__unknown_indexes__the_search_for_near_names_counts),
        cmocka_unit_test(test_work__atomic__whole_or_too_large),
        cmocka_unit_test(test_commit__of_many_keys__removes_the_old_ones_in_slices),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
