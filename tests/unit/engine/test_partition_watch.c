/* SPDX-License-Identifier: MIT
 *
 * Waiting for a change of an item (engine/features/watch.c): which waiters are woken, when, and by what. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "partition_world.h"

struct waiting {
    struct partition_watch watch;
    uint32_t woken;
};

static void on_woken(struct partition_watch *w)
{
    KVS_CONTAINER_OF(w, struct waiting, watch)->woken++;
}

static void watch(struct world *w, struct waiting *x, struct kvs_slice key)
{
    x->watch.woken = on_woken;
    assert_int_equal(partition_watch(w->p, key, &x->watch), 0);
}

static void watch_key(struct world *w, struct waiting *x, const char *key)
{
    watch(w, x, kvs_slice_str(key));
}

static void test_watch__its_key_is_committed__woken_once(void **state)
{
    /* A waiter is woken by a put, a touch, a delete and an expiry once they are durable, but not by
     * changes of other keys, even if one begins with the other. */
    static const struct {
        uint32_t kind;
        const char *value;
    } CHANGES[] = {{WRITE_PUT, "1"}, {WRITE_PUT, "2"}, {WRITE_TOUCH, ""}, {WRITE_DELETE, ""}};
    struct world w;

    (void)state;
    world_open(&w, 1, 0, 0);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CHANGES); i++) {
        struct waiting a = {.woken = 0}, b = {.woken = 0};
        struct write_op op = op_of(CHANGES[i].kind, "key");
        struct request r = {.fired = 0};

        op.value = kvs_slice_str(CHANGES[i].value);
        op.expires_at_ms = CHANGES[i].kind == WRITE_TOUCH ? world_now(&w) + 100000 : 0;
        watch_key(&w, &a, "key");
        watch_key(&w, &b, "ke");
        assert_int_equal(world_submit(&w, &r, &op, 1, 0, 2), 0);
        world_round(&w);
        assert_int_equal(a.woken, 0);
        world_settle(&w);
        request_fini(&r);
        assert_int_equal(a.woken, 1);
        (void)world_do(&w, op_put("key2", "x"));
        assert_true(a.woken == 1 && b.woken == 0);
        partition_unwatch(&b.watch);
        partition_unwatch(&a.watch); /* does nothing */
    }
    world_close(&w);
}

static void test_watch__the_item_expires__woken(void **state)
{
    struct world w;
    struct waiting a = {.woken = 0};
    struct write_op op = op_put("key", "x");

    (void)state;
    world_open(&w, 1, 0, 0);
    op.expires_at_ms = world_now(&w) + 10;
    (void)world_do(&w, op);
    watch_key(&w, &a, "key");
    assert_int_equal(partition_expire(w.p, op.expires_at_ms + 1, 10), 1);
    assert_int_equal(a.woken, 0);
    world_settle(&w);
    assert_int_equal(a.woken, 1);
    world_close(&w);
}

static void test_watch__odd_names__woken(void **state)
{
    /* A key with zero bytes, and one that exists under another partition key. */
    struct world w;
    struct waiting a = {.woken = 0}, b = {.woken = 0};
    struct write_op odd = op_put("", "x"), other = op_put("key", "x");

    (void)state;
    world_open(&w, 1, 0, 0);
    odd.key = kvs_slice("a\0b", 3);
    other.partition_key = kvs_slice_str("p");
    watch(&w, &a, odd.key);
    watch_key(&w, &b, "key");
    (void)world_do(&w, odd);
    assert_true(a.woken == 1 && b.woken == 0);
    (void)world_do(&w, other);
    assert_int_equal(b.woken, 1);
    world_close(&w);
}

static void test_watch__prefixes_of_all_lengths__woken(void **state)
{
    /* There are more lengths than the filter distinguishes. Every waiter concerned is woken, and
     * most others are not. */
    enum { COUNT = 40 };
    static const char KEY[] = "abcdefghijklmnopqrstuvwxyz0123456789ABCDEFG";
    struct waiting match[COUNT], other[COUNT];
    struct world w;
    uint32_t for_nothing = 0;

    (void)state;
    memset(match, 0, sizeof match);
    memset(other, 0, sizeof other);
    world_open(&w, 1, 0, 0);
    for (uint32_t i = 0; i < COUNT; i++) {
        char text[sizeof KEY];

        memcpy(text, KEY, sizeof text);
        match[i].watch.woken = other[i].watch.woken = on_woken;
        assert_int_equal(
            partition_watch_prefix(w.p, 0, kvs_slice(text, i), kvs_slice(NULL, 0), &match[i].watch),
            0);
        text[i > 0 ? i - 1 : 0] = '-';
        assert_int_equal(partition_watch_prefix(w.p, 0, kvs_slice(text, i + 1), kvs_slice(NULL, 0),
                                                &other[i].watch),
                         0);
    }
    (void)world_do(&w, op_put("-", "x"));
    assert_true(match[0].woken == 1 && match[1].woken == 0);
    (void)world_do(&w, op_put(KEY, "x"));
    for (uint32_t i = 0; i < COUNT; i++) {
        assert_int_equal(match[i].woken, 1);
        for_nothing += other[i].woken;
        partition_unwatch(&other[i].watch);
    }
    assert_in_range(for_nothing, 0, COUNT - 10);
    world_close(&w);
}

static void test_watch__the_write_is_undone__not_woken(void **state)
{
    struct world w;
    struct waiting a = {.woken = 0};
    struct write_op op = op_put("key", "x");
    struct request r = {.fired = 0};

    (void)state;
    world_open(&w, 1, 0, 0);
    watch_key(&w, &a, "key");
    w.journal.refuse = KVS_ENOSPC;
    assert_int_equal(world_submit(&w, &r, &op, 1, 0, 2), 0);
    world_settle(&w);
    request_fini(&r);
    assert_true(r.rc == KVS_ENOSPC && a.woken == 0);
    partition_unwatch(&a.watch);
    world_close(&w);
}

static void test_watch__thousands_for_one_key__woken_in_turns(void **state)
{
    /* Waiters are woken in several rounds, so that the loop does other work in between. One that
     * stops waiting in the meantime is not called. */
    enum { COUNT = 3000 };
    static struct waiting all[COUNT];
    struct world w;
    uint32_t woken = 0, rounds = 0;

    (void)state;
    memset(all, 0, sizeof all);
    world_open(&w, 1, 0, 0);
    for (uint32_t i = 0; i < COUNT; i++) {
        watch_key(&w, &all[i], "key");
    }
    (void)world_do(&w, op_put("key", "x"));
    partition_unwatch(&all[COUNT - 1].watch);
    do {
        uint32_t before = woken;

        woken = 0;
        for (uint32_t i = 0; i < COUNT; i++) {
            assert_true(all[i].woken <= 1 && (i == 0 || all[i].woken <= all[i - 1].woken));
            woken += all[i].woken;
        }
        assert_in_range(woken - before, 1, COUNT / 4);
        rounds++;
    } while (world_post_one(&w));
    assert_int_equal(woken, COUNT - 1);
    assert_true(rounds > 4);
    world_close(&w);
}

static void test_watch__the_partition_closes__woken_and_no_more_taken(void **state)
{
    struct world w;
    struct waiting a = {.woken = 0};

    (void)state;
    world_open(&w, 1, 0, 0);
    watch_key(&w, &a, "key");
    partition_close(w.p, NULL, NULL);
    world_round(&w);
    assert_int_equal(a.woken, 1);
    assert_int_equal(partition_watch(w.p, kvs_slice_str("key"), &a.watch), KVS_ESTATE);
    partition_free(w.p);
    w.p = NULL;
    world_close(&w);
}

/* A client that reads and watches in the same round misses no change: if it was not woken, it has
 * the current item. */
static void test_watch__any_schedule__nobody_waits_for_what_has_changed(void **state)
{
    enum { KEYS = 5, COUNT = 40, STEPS = 20000 };
    struct {
        struct waiting x;
        uint32_t key;
        uint64_t seen; /* offset of the version; UINT64_MAX: there was no item */
    } all[COUNT];
    struct world w;
    uint64_t random = 7;

    (void)state;
    memset(all, 0, sizeof all);
    world_open(&w, 1, 0, 0);
    w.purger.work_max = 2; /* a small limit, so records are handled in many rounds */
    for (uint32_t i = 0; i < COUNT; i++) {
        all[i].x.woken = 1;
    }
    for (uint32_t step = 0; step < STEPS; step++) {
        char key[2] = "a";
        uint32_t what;

        random = random * 6364136223846793005u + 1442695040888963407u;
        what = (uint32_t)(random >> 40) % 10;
        key[0] = (char)('a' + (random >> 50) % KEYS);
        if (what < 5) {
            struct write_op op = op_put(key, "x");
            struct request r = {.fired = 0};

            op.kind = what == 0 ? WRITE_DELETE : WRITE_PUT;
            assert_int_equal(world_submit(&w, &r, &op, 1, 0, 0), 0);
            request_fini(&r);
        } else if (what < 7) {
            (void)journal_complete(&w.journal);
            world_round(&w);
        } else if (what == 7) {
            (void)world_post_one(&w);
        } else {
            uint32_t i = (uint32_t)(random >> 45) % COUNT;
            struct item_view v;

            if (all[i].x.woken) {
                all[i].x.woken = 0;
                all[i].key = (uint32_t)(key[0] - 'a');
                all[i].seen =
                    partition_get(w.p, kvs_slice_str(key), NO_PARTITION_KEY, READ_COMMITTED, &v)
                        ? v.version.offset
                        : UINT64_MAX;
                watch_key(&w, &all[i].x, key);
            }
        }
        if (step % 500 == 0) {
            world_settle(&w);
            while (world_post_one(&w)) {
                world_settle(&w);
            }
            for (uint32_t i = 0; i < COUNT; i++) {
                struct item_view v;
                char of[2] = {(char)('a' + all[i].key), '\0'};
                uint64_t is =
                    partition_get(w.p, kvs_slice_str(of), NO_PARTITION_KEY, READ_COMMITTED, &v)
                        ? v.version.offset
                        : UINT64_MAX;

                assert_true(all[i].x.woken || all[i].seen == is);
            }
        }
    }
    for (uint32_t i = 0; i < COUNT; i++) {
        partition_unwatch(&all[i].x.watch);
    }
    world_close(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_watch__its_key_is_committed__woken_once),
        cmocka_unit_test(test_watch__the_item_expires__woken),
        cmocka_unit_test(test_watch__odd_names__woken),
        cmocka_unit_test(test_watch__prefixes_of_all_lengths__woken),
        cmocka_unit_test(test_watch__the_write_is_undone__not_woken),
        cmocka_unit_test(test_watch__thousands_for_one_key__woken_in_turns),
        cmocka_unit_test(test_watch__the_partition_closes__woken_and_no_more_taken),
        cmocka_unit_test(test_watch__any_schedule__nobody_waits_for_what_has_changed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
