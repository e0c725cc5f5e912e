/* SPDX-License-Identifier: MIT
 *
 * An item is identified by its partition key and its key. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "layout/name.h"
#include "partition_world.h"

#define TEXT(s)                                                                                    \
    {                                                                                              \
        (s), sizeof(s) - 1                                                                         \
    }

/* In order: by key, then by partition key. ptr NULL stands for the key itself. */
static const struct {
    struct kvs_slice key, partition_key;
} IN_ORDER[] = {
    {TEXT("\0"), {NULL, 0}},    {TEXT("\0"), TEXT("\0\0")},   {TEXT("\0\0"), {NULL, 0}},
    {TEXT("a"), TEXT("\0")},    {TEXT("a"), TEXT("Z")},       {TEXT("a"), {NULL, 0}},
    {TEXT("a"), TEXT("a\0")},   {TEXT("a"), TEXT("b")},       {TEXT("a\0"), TEXT("a")},
    {TEXT("a\0"), {NULL, 0}},   {TEXT("a\0"), TEXT("b")},     {TEXT("a\0\1b"), {NULL, 0}},
    {TEXT("a\0\2"), {NULL, 0}}, {TEXT("a\0\xff"), TEXT("a")}, {TEXT("a\1"), {NULL, 0}},
    {TEXT("aa"), TEXT("a")},    {TEXT("b"), TEXT("a")},       {TEXT("\xff\xff"), {NULL, 0}},
};

static void test_name__sorts_by_key_then_partition_key__and_gives_the_key_back(void **state)
{
    char before[NAME_SIZE_MAX], room[NAME_SIZE_MAX], key[KVS_KEY_SIZE_MAX], from[NAME_SIZE_MAX];
    struct kvs_slice last = {before, 0};

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(IN_ORDER); i++) {
        struct kvs_slice name = name_make(IN_ORDER[i].key, IN_ORDER[i].partition_key, room);

        assert_true(kvs_slice_cmp(last, name) < 0);
        assert_true(kvs_slice_cmp(name_from(IN_ORDER[i].key, from), name) <= 0);
        assert_true(
            kvs_slice_eq(name_key(name, IN_ORDER[i].partition_key.len, key), IN_ORDER[i].key));
        if (i > 0 && !kvs_slice_eq(IN_ORDER[i - 1].key, IN_ORDER[i].key)) {
            assert_true(kvs_slice_cmp(name_from(IN_ORDER[i].key, from), last) > 0);
        }
        memcpy(before, room, name.len);
        last.len = name.len;
    }
}

static void test_name__longest_keys__fit(void **state)
{
    char key[KVS_KEY_SIZE_MAX] = {0}, partition_key[KVS_KEY_SIZE_MAX], room[NAME_SIZE_MAX];
    char back[KVS_KEY_SIZE_MAX];
    struct kvs_slice k = {key, sizeof key}, pk = {partition_key, sizeof partition_key}, name;

    (void)state;
    memset(partition_key, 'p', sizeof partition_key);
    name = name_make(k, pk, room);
    assert_int_equal(name.len, NAME_SIZE_MAX);
    assert_true(kvs_slice_eq(name_key(name, pk.len, back), k));
}

static struct write_op op_in(uint32_t kind, size_t i, const char *value)
{
    struct write_op op = {.kind = kind,
                          .key = IN_ORDER[i].key,
                          .partition_key = IN_ORDER[i].partition_key,
                          .value = kvs_slice_str(value)};

    return op;
}

static void check_there(struct world *w, size_t gone)
{
    struct partition_cursor c;
    size_t at = 0;

    partition_seek(w->p, kvs_slice(NULL, 0), READ_COMMITTED, world_now(w), &c);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(IN_ORDER); i++) {
        struct kvs_slice pk = IN_ORDER[i].partition_key;
        struct item_view v;
        int there = partition_get(w->p, IN_ORDER[i].key, pk, READ_COMMITTED, &v);

        assert_int_equal(there, i != gone);
        if (i == gone) {
            continue;
        }
        assert_int_equal(v.value.len, 2); /* it is not a string: no NUL follows */
        assert_int_equal((v.value.ptr[0] - '0') * 10 + v.value.ptr[1] - '0', i);
        assert_true(c.valid && kvs_slice_eq(c.item.key, IN_ORDER[i].key));
        assert_true(kvs_slice_eq(c.item.partition_key, pk.len > 0 ? pk : IN_ORDER[i].key));
        partition_next(&c);
        at++;
    }
    assert_true(!c.valid && at > 0);
}

static void test_partition__one_key_under_many_partition_keys__is_many_items(void **state)
{
    /* Each item is put, read, touched, deleted and recovered by itself. Walks find all of them in
     * order. */
    struct world w;

    (void)state;
    world_open(&w, 1, 0, 0);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(IN_ORDER); i++) {
        char value[8] = {(char)('0' + i / 10), (char)('0' + i % 10), '\0'};

        assert_int_equal(world_do(&w, op_in(WRITE_PUT, i, value)).result, WRITE_CREATED);
    }
    check_there(&w, SIZE_MAX);
    assert_true(world_recovers(&w));
    for (size_t i = 0; i < KVS_ARRAY_COUNT(IN_ORDER); i++) {
        char value[8] = {(char)('0' + i / 10), (char)('0' + i % 10), '\0'};
        struct write_op touch = op_in(WRITE_TOUCH, i, "");

        touch.expires_at_ms = world_now(&w) + 1000000 + i;
        assert_int_equal(world_do(&w, touch).result, WRITE_TOUCHED);
        assert_int_equal(world_do(&w, op_in(WRITE_DELETE, i, "")).result, WRITE_DELETED);
        check_there(&w, i);
        assert_int_equal(world_do(&w, op_in(WRITE_PUT, i, value)).result, WRITE_CREATED);
    }
    assert_true(world_recovers(&w));
    world_close(&w);
}

static void test_partition__expiry_of_one__leaves_the_others(void **state)
{
    struct world w;
    struct write_op soon = op_put("k", "soon"), late = op_put("k", "late");
    struct item_view v;

    (void)state;
    world_open(&w, 1, 0, 0);
    soon.partition_key = kvs_slice_str("a");
    soon.expires_at_ms = world_now(&w) + 100;
    late.partition_key = kvs_slice_str("z");
    (void)world_do(&w, soon);
    (void)world_do(&w, late);
    (void)kvs_mock_run(w.mock, 200);
    assert_int_equal(partition_expire(w.p, world_now(&w), 10), 1);
    world_settle(&w);
    assert_int_equal(partition_get(w.p, soon.key, soon.partition_key, READ_COMMITTED, &v), 0);
    assert_int_equal(partition_get(w.p, late.key, late.partition_key, READ_COMMITTED, &v), 1);
    assert_int_equal(world_stats(w.p).item_count, 1);
    assert_true(world_recovers(&w));
    world_close(&w);
}

static void test_cursor__reading_whole__ends_where_the_disk_does(void **state)
{
    struct write_op ops[] = {op_put("a", "new"), op_of(WRITE_DELETE, "b")};
    struct partition_cursor c;
    struct request r = {0};
    struct world w;

    (void)state;
    world_open(&w, 1, 0, 0);
    (void)world_do(&w, op_put("b", "old"));
    assert_int_equal(world_submit(&w, &r, ops, KVS_ARRAY_COUNT(ops), 1, 1), 0);
    assert_true(world_has(&w, "a", READ_UNCOMMITTED, "new"));
    partition_seek(w.p, kvs_slice(NULL, 0), READ_WHOLE, world_now(&w), &c);
    assert_true(c.valid && kvs_slice_eq_str(c.item.value, "old"));
    world_settle(&w);
    partition_seek(w.p, kvs_slice(NULL, 0), READ_WHOLE, world_now(&w), &c);
    assert_true(c.valid && kvs_slice_eq_str(c.item.value, "new"));
    request_fini(&r);
    world_close(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_name__sorts_by_key_then_partition_key__and_gives_the_key_back),
        cmocka_unit_test(test_name__longest_keys__fit),
        cmocka_unit_test(test_partition__one_key_under_many_partition_keys__is_many_items),
        cmocka_unit_test(test_partition__expiry_of_one__leaves_the_others),
        cmocka_unit_test(test_cursor__reading_whole__ends_where_the_disk_does),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
