/* SPDX-License-Identifier: MIT */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>
#include <jansson.h>

#include "kvs/hashing.h"

static const char *vectors_path;

static uint64_t number(const json_t *o, const char *name)
{
    const char *text = json_string_value(json_object_get(o, name));

    assert_non_null(text);
    return strtoull(text, NULL, 10);
}

static uint32_t small(const json_t *o, const char *name)
{
    assert_true(json_is_integer(json_object_get(o, name)));
    return (uint32_t)json_integer_value(json_object_get(o, name));
}

static struct kvs_slice key_of(const json_t *o, char buf[KVS_KEY_SIZE_MAX])
{
    const char *hex = json_string_value(json_object_get(o, "key_hex"));
    size_t n = strlen(hex) / 2;

    assert_true(n <= KVS_KEY_SIZE_MAX);
    for (size_t i = 0; i < n; i++) {
        char byte[3] = {hex[2 * i], hex[2 * i + 1], '\0'};

        buf[i] = (char)strtoul(byte, NULL, 16);
    }
    return kvs_slice(buf, n);
}

static json_t *vectors(void)
{
    json_t *all = json_load_file(vectors_path, 0, NULL);

    assert_non_null(all);
    return all;
}

/* Hashes and buckets equal those of the second implementation, which wrote the vectors. */
static void test_hashing__vectors__agree(void **state)
{
    json_t *all = vectors(), *v, *buckets = json_object_get(all, "buckets");
    char buf[KVS_KEY_SIZE_MAX];
    size_t i;

    (void)state;
    json_array_foreach(json_object_get(all, "hash"), i, v)
    {
        assert_true(kvs_hash64(key_of(v, buf), number(v, "seed")) == number(v, "hash"));
    }
    assert_true(i > 10);
    json_array_foreach(json_object_get(all, "jump"), i, v)
    {
        assert_int_equal(kvs_hash_jump(number(v, "hash"), small(v, "count")), small(v, "bucket"));
    }
    assert_true(i > 10);
    assert_string_equal(json_string_value(json_object_get(buckets, "algorithm")),
                        KVS_HASH_ALGORITHM);
    assert_int_equal(small(buckets, "version"), KVS_HASH_VERSION);
    json_array_foreach(json_object_get(buckets, "vectors"), i, v)
    {
        assert_int_equal(kvs_hash_bucket(key_of(v, buf), number(v, "seed"), small(v, "count")),
                         small(v, "bucket"));
    }
    assert_true(i > 10);
    buckets = json_object_get(all, "buckets2");
    assert_int_equal(small(buckets, "version"), KVS_HASH_VERSION2);
    json_array_foreach(json_object_get(buckets, "vectors"), i, v)
    {
        assert_int_equal(kvs_hash_bucket2(key_of(v, buf), number(v, "seed"), small(v, "roots"),
                                          small(v, "count")),
                         small(v, "bucket"));
    }
    assert_true(i > 10);
    json_decref(all);
}

static void check_ring(const json_t *of)
{
    struct kvs_ring *ring;
    char buf[KVS_KEY_SIZE_MAX];
    const char *name, *owners[3];
    json_t *weight, *v;
    size_t i;

    assert_string_equal(json_string_value(json_object_get(of, "algorithm")), KVS_RING_ALGORITHM);
    assert_int_equal((small(of, "version") == 1 ? kvs_ring_new : kvs_ring_new2)(
                         small(of, "points"), number(of, "seed"), &ring),
                     0);
    json_object_foreach(json_object_get(of, "servers"), name, weight)
    {
        assert_int_equal(kvs_ring_add(ring, name, (uint32_t)json_integer_value(weight)), 0);
    }
    json_array_foreach(json_object_get(of, "vectors"), i, v)
    {
        const json_t *want = json_object_get(v, "owners");
        struct kvs_slice key = key_of(v, buf);

        assert_int_equal(kvs_ring_owners(ring, key, 3, owners), 3);
        for (size_t k = 0; k < 3; k++) {
            assert_string_equal(owners[k], json_string_value(json_array_get(want, k)));
        }
        assert_ptr_equal(kvs_ring_find(ring, key), owners[0]);
    }
    assert_true(i > 5);
    kvs_ring_free(ring);
}

/* The owners of keys on a ring also equal those of the second implementation. */
static void test_ring__vectors__agree(void **state)
{
    json_t *all = vectors(), *v;
    size_t i;

    (void)state;
    json_array_foreach(json_object_get(all, "rings"), i, v)
    {
        check_ring(v);
    }
    assert_int_equal(i, 4);
    json_decref(all);
}

static struct kvs_slice key_number(uint32_t i, char buf[16])
{
    return kvs_slice(buf, (size_t)snprintf(buf, 16, "key%u", i));
}

/* Invalid arguments are refused, and an empty ring has no owners. */
static void test_ring__bad_calls__refused(void **state)
{
    const char *owners[4];
    struct kvs_ring *ring;

    (void)state;
    assert_int_equal(kvs_ring_new(0, 1, &ring), 0);
    assert_null(kvs_ring_find(ring, kvs_slice_str("a")));
    assert_int_equal(kvs_ring_owners(ring, kvs_slice_str("a"), 4, owners), 0);
    assert_int_equal(kvs_ring_add(ring, "", 1), KVS_EINVAL);
    assert_int_equal(kvs_ring_add(ring, "a", 0), KVS_EINVAL);
    assert_int_equal(kvs_ring_add(ring, "a", KVS_RING_WEIGHT_MAX + 1), KVS_EINVAL);
    assert_int_equal(kvs_ring_add(ring, "a", 1), 0);
    assert_int_equal(kvs_ring_add(ring, "a", 2), KVS_EEXIST);
    assert_int_equal(kvs_ring_remove(ring, "b"), KVS_ENOTFOUND);
    assert_int_equal(kvs_ring_owners(ring, kvs_slice_str("a"), 4, owners), 1);
    assert_int_equal(kvs_ring_remove(ring, "a"), 0);
    assert_int_equal(kvs_ring_count(ring), 0);
    assert_null(kvs_ring_find(ring, kvs_slice_str("a")));
    kvs_ring_free(ring);
}

/* When a server leaves, its keys go to the next owners and all others stay. When it returns, it
 * gets the same keys again, whatever happened in between. */
static void test_ring__server_leaves_and_returns__only_its_keys_move(void **state)
{
    enum { KEYS = 20000 };
    static const char *was[KEYS][2];
    struct kvs_ring *ring;
    char name[16], buf[16];
    uint32_t moved = 0;

    (void)state;
    assert_int_equal(kvs_ring_new2(64, 3, &ring), 0);
    for (uint32_t i = 0; i < 9; i++) {
        (void)snprintf(name, sizeof name, "s%u", i);
        assert_int_equal(kvs_ring_add(ring, name, 1 + i % 2), 0);
    }
    for (uint32_t i = 0; i < KEYS; i++) {
        assert_int_equal(kvs_ring_owners(ring, key_number(i, buf), 2, was[i]), 2);
        assert_ptr_not_equal(was[i][0], was[i][1]);
        was[i][0] = strcmp(was[i][0], "s4") == 0 ? "s4" : was[i][0];
        was[i][1] = strcmp(was[i][1], "s4") == 0 ? "s4" : was[i][1];
    }
    assert_int_equal(kvs_ring_remove(ring, "s4"), 0);
    for (uint32_t i = 0; i < KEYS; i++) {
        int left = strcmp(was[i][0], "s4") == 0;

        moved += (uint32_t)left;
        assert_string_equal(kvs_ring_find(ring, key_number(i, buf)), was[i][left]);
    }
    assert_true(moved > 0 && moved < KEYS / 4);
    assert_int_equal(kvs_ring_add(ring, "new", 1), 0);
    assert_int_equal(kvs_ring_add(ring, "s4", 1), 0);
    assert_int_equal(kvs_ring_remove(ring, "new"), 0);
    for (uint32_t i = 0; i < KEYS; i++) {
        assert_string_equal(kvs_ring_find(ring, key_number(i, buf)), was[i][0]);
    }
    kvs_ring_free(ring);
}

/* The owner as the header defines it: the first point at or after the key, or else the first of the
 * ring. If several servers have that point, the one with the lower name. */
static const char *owner_by_definition(const char *const *servers, uint32_t count, uint32_t points,
                                       struct kvs_slice key)
{
    static uint32_t ring[4][512]; /* of one ring, filled by the first call */
    uint32_t position = (uint32_t)(kvs_hash64(key, 7) >> 32), least = UINT32_MAX;
    const char *owner = NULL;

    assert_true(count <= 4 && points <= 512);
    for (uint32_t s = 0; s < count; s++) {
        for (uint32_t i = 0; i < points; i++) {
            uint32_t at = ring[s][i], ahead;

            if (at == 0) {
                at = ring[s][i] = (uint32_t)(kvs_hash64(kvs_slice_str(servers[s]), 8 + i) >> 32);
            }
            ahead = at - position;
            if (owner == NULL || ahead < least ||
                (ahead == least && strcmp(servers[s], owner) < 0)) {
                least = ahead;
                owner = servers[s];
            }
        }
    }
    return owner;
}

/* The 100,000 keys include all those for which a shortened position equals that of a virtual node,
 * and parts of the ring with more virtual nodes than fit into their line. */
static void test_ring__any_key__owner_is_the_one_defined(void **state)
{
    static const char *const SERVERS[] = {"a", "b", "c", "d"};
    struct kvs_ring *ring;
    char buf[16];

    (void)state;
    assert_int_equal(kvs_ring_new(512, 7, &ring), 0);
    for (uint32_t i = 0; i < KVS_ARRAY_COUNT(SERVERS); i++) {
        assert_int_equal(kvs_ring_add(ring, SERVERS[i], 1), 0);
    }
    for (uint32_t i = 0; i < 100000; i++) {
        const char *owner,
            *want = owner_by_definition(SERVERS, KVS_ARRAY_COUNT(SERVERS), 512, key_number(i, buf));

        assert_string_equal(kvs_ring_find(ring, key_number(i, buf)), want);
        assert_int_equal(kvs_ring_owners(ring, key_number(i, buf), 1, &owner), 1);
        assert_string_equal(owner, want);
    }
    kvs_ring_free(ring);
}

/* If a bucket is added, keys move only to that bucket. */
static void test_jump__one_more_bucket__keys_move_only_there(void **state)
{
    uint32_t moved = 0;

    (void)state;
    for (uint64_t i = 0; i < 100000; i++) {
        uint64_t hash = kvs_hash64(kvs_slice(&i, sizeof i), 1);
        uint32_t before = kvs_hash_jump(hash, 10), after = kvs_hash_jump(hash, 11);

        assert_true(before < 10 && (after == before || after == 10));
        moved += after != before;
    }
    /* About 1/11 of the keys move. The keys are fixed, so the number is always the same. */
    assert_in_range(moved, 8000, 10200);
}

/* Names of any length that differ in a single byte get even shares, whatever the seed. */
static void test_ring__similar_names__even_shares(void **state)
{
    enum { SERVERS = 4, SHARE = 2000 };

    (void)state;
    for (uint32_t round = 0; round < 300; round++) {
        uint32_t len = round < 200 ? 1 + round % 10 : 3 * (round - 199), at = round / 10 % len;
        uint32_t counts[SERVERS] = {0};
        char name[304] = "", key[16];
        struct kvs_ring *ring;

        assert_int_equal(kvs_ring_new2(0, round < 100 ? 0 : UINT64_MAX / round, &ring), 0);
        memset(name, 'a' + (int)(round % 26), len);
        for (int i = 0; i < SERVERS; i++) {
            name[at] = (char)('1' + i);
            assert_int_equal(kvs_ring_add(ring, name, 1), 0);
        }
        for (uint32_t i = 0; i < SERVERS * SHARE; i++) {
            counts[kvs_ring_find(ring,
                                 kvs_slice(key, (size_t)snprintf(key, sizeof key, "%u", i)))[at] -
                   '1']++;
        }
        for (int i = 0; i < SERVERS; i++) {
            assert_in_range(counts[i], SHARE * 85 / 100, SHARE * 115 / 100);
        }
        kvs_ring_free(ring);
    }
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_hashing__vectors__agree),
        cmocka_unit_test(test_ring__vectors__agree),
        cmocka_unit_test(test_ring__bad_calls__refused),
        cmocka_unit_test(test_ring__server_leaves_and_returns__only_its_keys_move),
        cmocka_unit_test(test_ring__any_key__owner_is_the_one_defined),
        cmocka_unit_test(test_ring__similar_names__even_shares),
        cmocka_unit_test(test_jump__one_more_bucket__keys_move_only_there),
    };

    if (argc != 2) {
        (void)fprintf(stderr, "usage: test_hashing hashing.json\n");
        return 2;
    }
    vectors_path = argv[1];
    return cmocka_run_group_tests(tests, NULL, NULL);
}
