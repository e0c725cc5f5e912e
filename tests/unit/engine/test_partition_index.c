/* SPDX-License-Identifier: MIT
 *
 * Secondary indexes of the partition engine: the keys of a version, their order, what readers of
 * both levels find, and building an index over existing items. After any result of the journal, an
 * index must equal a new one. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include <kvs/levels.h>

#include "partition_world.h"

enum { TAG = 1, SIZE = 2, COLOR = 3, N = 4 };

/* ---- keys of a version ----------------------------------------------------------------------- */

static void put_key(void *arg, const struct item_index *key)
{
    char *text = arg, number[NUMBER_TEXT_SIZE];
    struct kvs_slice s = secondary_decode(key->type, key->encoded, number);
    size_t n = strlen(text);

    (void)snprintf(text + n, 512 - n, "%s%.*s", n == 0 ? "" : "|", (int)s.len, s.ptr);
}

static int left_out; /* the last put reported that an index could not include all keys */

/* The keys that a value gives to an index at `path`, joined by |. */
static const char *keys_at(struct world *w, uint32_t type, const char *path, struct kvs_slice value,
                           char text[512])
{
    struct secondary_def def = {"x", type, 9, .path = ""};
    struct item_view v;
    struct write_op op = op_put("k", "");
    struct kvs_error err;

    (void)snprintf(def.path, sizeof def.path, "%s", path);
    (void)world_do(w, op_of(WRITE_DELETE, "k"));
    assert_int_equal(partition_secondaries_set(w->p, NULL, 0, &err), 0);
    assert_int_equal(partition_secondaries_set(w->p, &def, 1, &err), 0);
    op.value = value;
    left_out = world_do(w, op).result == WRITE_BAD_INDEX;
    if (left_out) { /* a restore still brings such a value */
        assert_int_equal(partition_get(w->p, op.key, NO_PARTITION_KEY, READ_COMMITTED, &v), 0);
        partition_limits_set(
            w->p, &(struct table_limits){.max_value_bytes = KVS_VALUE_SIZE_MAX, .is_copy = 1});
        assert_int_equal(world_do(w, op).result, WRITE_CREATED);
        partition_limits_set(w->p, &(struct table_limits){.max_value_bytes = KVS_VALUE_SIZE_MAX});
    }
    assert_true(!left_out || partition_left_out(w->p, def.id) == 1);
    left_out = (int)partition_left_out(w->p, def.id); /* also of a value that is not JSON */
    assert_int_equal(partition_get(w->p, kvs_slice_str("k"), NO_PARTITION_KEY, READ_COMMITTED, &v),
                     1);
    text[0] = '\0';
    partition_item_indexes(w->p, &v, put_key, text);
    assert_true(partition_verify(w->p) == 0);
    return text;
}

static void test_keys__pointer_into_json__finds_what_fits_the_type(void **state)
{
    /* RFC 6901 for any JSON document. Only the value at the path counts. */
    static const struct {
        uint32_t type;
        const char *path, *json, *keys;
    } CASES[] = {
        {SECONDARY_STRING, "/a", "{\"a\":\"x\"}", "x"},
        {SECONDARY_STRING, "/a/b", " \n{\"z\":[{}],\"a\":{\"c\":1,\"b\":\"x\"}}\t", "x"},
        {SECONDARY_STRING, "/a", "{\"a\":[\"x\",1,null,[\"n\"],{\"a\":\"n\"},\"y\"]}", "x|y"},
        {SECONDARY_STRING, "/a/1", "{\"a\":[\"x\",\"y\"]}", "y"},
        {SECONDARY_STRING, "/0/a", "[{\"a\":\"x\"}]", "x"},
        {SECONDARY_STRING, "/a/01", "{\"a\":[\"x\",\"y\"]}", ""},
        {SECONDARY_STRING, "/a/-", "{\"a\":[\"x\",\"y\"]}", ""},
        {SECONDARY_STRING, "/a/2", "{\"a\":[\"x\",\"y\"]}", ""},
        {SECONDARY_STRING, "/a/+1", "{\"a\":[\"x\",\"y\"]}", ""},
        {SECONDARY_STRING, "/a~1b/~0", "{\"a/b\":{\"~\":\"x\"}}", "x"},
        {SECONDARY_STRING, "/", "{\"\":\"x\"}", "x"},
        {SECONDARY_STRING, "/\xc3\xa9", "{\"\\u00e9\":\"\\u20ac\\\"\\\\\"}", "\xe2\x82\xac\"\\"},
        {SECONDARY_STRING, "/a", "{\"a\":\"x\",\"a\":\"y\"}", "y"},
        {SECONDARY_STRING, "/a", "{\"a\":1}", ""},
        {SECONDARY_STRING, "/a", "{\"a\":\"\"}", ""},
        {SECONDARY_STRING, "/a", "{\"a\":\"x\"} more", ""},
        {SECONDARY_STRING, "/a", "{\"a\":\"x\"", ""},
        {SECONDARY_STRING, "/a", "{\"a\":\"x\",}", "x"},
        {SECONDARY_STRING, "/a", "{\"a\":\"x\",\"b\":\"\xff\"}", "x"},
        {SECONDARY_STRING, "/a", "{\"a\":\"x\",\"b\":\"\\ud800\"}", "x"},
        {SECONDARY_STRING, "/a", "{\"b\":[NaN,\"]\\\\\",\"\\\"\"],c:1,\"\\ud800\":2,\"a\":\"x\"}",
         "x"},
        {SECONDARY_STRING, "/a", "{\"a\":[\"\\ud800\",\"x\" y,\"z\",true,false]}",
         "\xef\xbf\xbd|z|true|false"},
        {SECONDARY_STRING, "/a", "\xef\xbb\xbf{\"a\":\"x\"}", "x"},
        {SECONDARY_STRING, "/a", "{\"a\":\"x\",\"b\":\"}", ""},
        {SECONDARY_STRING, "/a", "{\"a\":\"x\"}{\"a\":\"y\"}", ""},
        {SECONDARY_STRING, "/a", "\"x\"", ""},
        {SECONDARY_STRING, "/a", "text", ""},
        {SECONDARY_STRING, "/a", "", ""},
        {SECONDARY_STRING, "/a", "{\"b\":1e999,\"c\":99999999999999999999999,\"a\":\"x\"}", "x"},
        {SECONDARY_NUMBER, "/a", "{\"a\":[1,-0.0,0,2.50,1e3,\"7\",true]}", "1|0|0|2.5|1000"},
        {SECONDARY_NUMBER, "/a", "{\"a\":123456789012345678901234567890}",
         "123456789012345678901234567890"},
        {SECONDARY_NUMBER, "/a", "{\"a\":[1e400,-1e400,1e-400,5e-324]}", "1e-400|5e-324"},
        {SECONDARY_NUMBER, "/a",
         "{\"a\":0.1000000000000000000000000000000000000000000000000000000000000000000001}",
         "0.1000000000000000000000000000000000000000000000000000000000000000000001"},
        {SECONDARY_NUMBER, "/a", "{\"a\":[1.7976931348623157e308]}", "1.7976931348623157e+308"},
        {SECONDARY_NUMBER, "/a", "{\"a\":0x10}", ""},
        {SECONDARY_NUMBER, "/a", "{\"a\":NaN}", ""},
        {SECONDARY_NUMBER, "/a", "{\"a\":-}", ""},
        {SECONDARY_NUMBER, "/a", "{\"a\":{\"a\":1}}", ""},
    };
    struct world w;
    char text[512];

    (void)state;
    world_open(&w, 1, 0, 0);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        const char *keys =
            keys_at(&w, CASES[i].type, CASES[i].path, kvs_slice_str(CASES[i].json), text);

        if (strcmp(keys, CASES[i].keys) != 0) {
            fail_msg("%s of %s: '%s', not '%s'", CASES[i].path, CASES[i].json, keys, CASES[i].keys);
        }
    }
    /* A string may contain a NUL, and so may other members of the document. */
    assert_string_equal(keys_at(&w, SECONDARY_STRING, "/a",
                                kvs_slice_str("{\"b\":\"\\u0000\",\"a\":\"x\\u0000y\"}"), text),
                        "x"); /* the part before the NUL, because keys_at uses %s */
    world_close(&w);
}

static void test_keys__what_an_index_cannot_hold__is_said(void **state)
{
    /* Up to the limits all keys are included. Beyond them the item is stored and the result reports
     * it. */
    struct world w;
    char json[4096], text[512];
    size_t n;

    (void)state;
    world_open(&w, 1, 0, 0);
    for (size_t len = 512; len <= 513; len++) {
        (void)snprintf(json, sizeof json, "{\"a\":\"%0*d\"}", (int)len, 0);
        (void)keys_at(&w, SECONDARY_STRING, "/a", kvs_slice_str(json), text);
        assert_int_equal(left_out, len > 512);
        (void)snprintf(json, sizeof json, "{\"a\":[\"y\",\"\\u0041%0*d\"]}", (int)len - 1, 0);
        (void)keys_at(&w, SECONDARY_STRING, "/a", kvs_slice_str(json), text);
        assert_int_equal(left_out, len > 512);
    }
    for (int count = 64; count <= 65; count++) {
        n = (size_t)snprintf(json, sizeof json, "{\"a\":[null");
        for (int i = 0; i < count; i++) {
            n += (size_t)snprintf(json + n, sizeof json - n, ",%d", i);
        }
        (void)snprintf(json + n, sizeof json - n, "]}");
        (void)keys_at(&w, SECONDARY_NUMBER, "/a", kvs_slice_str(json), text);
        assert_int_equal(left_out, count > 64);
    }
    assert_string_equal(
        keys_at(&w, SECONDARY_NUMBER, "/a", kvs_slice_str("{\"a\":[1e999,\"1\",{},2]}"), text),
        "2");
    assert_int_equal(left_out, 1);
    assert_string_equal(keys_at(&w, SECONDARY_NUMBER, "/a", kvs_slice_str("{\"b\":1}"), text), "");
    assert_int_equal(left_out, 0);
    assert_true(world_stats(w.p).item_count == 1);
    assert_true(partition_verify(w.p) == 0);
    world_close(&w);
}

static void test_keys__explicit__text_is_checked(void **state)
{
    /* Decimal numbers of any size that fits into a double. Everything else is no number. */
    static const struct {
        const char *text, *shown; /* NULL: the put is refused */
    } CASES[] = {
        {"1", "1"},
        {"-0", "0"},
        {"+5", "5"},
        {".5", "0.5"},
        {"1e308", "1e+308"},
        {"9007199254740993", "9007199254740993"},
        {"-9007199254740993", "-9007199254740993"},
        {"18446744073709551615", "18446744073709551615"},
        {"-9223372036854775808", "-9223372036854775808"},
        {"18446744073709551616", "18446744073709551616"},
        {"-1e-300", "-1e-300"},
        {"1e-999", "1e-999"},
        {"007", "7"},
        {"", NULL},
        {"nan", NULL},
        {"NaN", NULL},
        {"inf", NULL},
        {"1e999", NULL},
        {"-1e999", NULL},
        {"0x10", NULL},
        {"1 ", NULL},
        {" 1", NULL},
        {"1e", NULL},
        {"-", NULL},
        {"1,5", NULL},
        {"12345678901234567890123456789012345678901234567890"
         "123456789012345678901234567890123456789012345678901",
         NULL},
    };
    struct world w;

    (void)state;
    world_open(&w, 1, 0, 4);
    w.conf.limits.feature_level = KVS_LEVEL_EXACT_NUMBERS;
    partition_limits_set(w.p, &w.conf.limits);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        struct index_value v = {kvs_slice_str("size"), kvs_slice_str(CASES[i].text)};
        struct write_op op = op_put("k", "v");
        struct item_view item;
        char text[512] = "";

        op.indexes = &v;
        op.index_count = 1;
        op = world_do(&w, op);
        assert_int_equal(op.result == WRITE_BAD_INDEX, CASES[i].shown == NULL);
        if (CASES[i].shown == NULL) {
            continue;
        }
        assert_int_equal(
            partition_get(w.p, kvs_slice_str("k"), NO_PARTITION_KEY, READ_COMMITTED, &item), 1);
        partition_item_indexes(w.p, &item, put_key, text);
        assert_string_equal(text, CASES[i].shown);
    }
    assert_true(partition_verify(w.p) == 0 && world_recovers(&w));
    world_close(&w);
}

/* ---- order ----------------------------------------------------------------------------------- */

static void put_sized(struct world *w, const char *key, const char *size, const char *tag)
{
    struct index_value v[2] = {{kvs_slice_str("size"), kvs_slice_str(size)},
                               {kvs_slice_str("tag"), kvs_slice_str(tag)}};
    struct write_op op = op_put(key, "v");

    op.indexes = v;
    op.index_count = 2;
    assert_true(world_do(w, op).result != WRITE_BAD_INDEX);
}

static void test_walk__numbers__in_the_order_of_numbers_both_ways(void **state)
{
    /* Sorted by value, then by key, for any sign and exponent. */
    static const char *const RISING[] = {"-1.7976931348623157e308",
                                         "-9223372036854775808",
                                         "-9223372036854775807",
                                         "-1e10",
                                         "-2",
                                         "-1.5",
                                         "-1e-300",
                                         "-5e-324",
                                         "0",
                                         "5e-324",
                                         "1e-300",
                                         "0.1",
                                         "1",
                                         "9",
                                         "10",
                                         "1e10",
                                         "9007199254740992",
                                         "9007199254740993",
                                         "1234567890123456788",
                                         "1234567890123456789",
                                         "18446744073709551615",
                                         "1.7976931348623157e308"};
    struct world w;
    char key[8], up[512] = "", down[512] = "", buf[512];

    (void)state;
    world_open(&w, 1, 0, 4);
    for (size_t i = KVS_ARRAY_COUNT(RISING); i > 0; i--) {
        (void)snprintf(key, sizeof key, "k%02u", (unsigned)(i * 7 % KVS_ARRAY_COUNT(RISING)));
        put_sized(&w, key, RISING[i - 1], "t");
    }
    put_sized(&w, "k99", "-0.0", "t"); /* equals 0, so it is sorted by its key */
    for (size_t i = 1; i <= KVS_ARRAY_COUNT(RISING); i++) {
        (void)snprintf(up + strlen(up), sizeof up - strlen(up), "%sk%02u", i == 1 ? "" : " ",
                       (unsigned)(i * 7 % KVS_ARRAY_COUNT(RISING)));
        (void)strcat(up, i == 9 ? " k99" : "");
    }
    for (const char *at = up + strlen(up); at > up;) {
        const char *end = at;

        while (at > up && at[-1] != ' ') {
            at--;
        }
        (void)snprintf(down + strlen(down), sizeof down - strlen(down), "%s%.*s",
                       down[0] == '\0' ? "" : " ", (int)(end - at), at);
        at -= at > up;
    }
    assert_string_equal(world_keys(w.p, SIZE, 0, READ_COMMITTED, buf), up);
    assert_string_equal(world_keys(w.p, SIZE, 1, READ_COMMITTED, buf), down);
    assert_true(world_recovers(&w));
    world_close(&w);
}

static void test_walk__strings_with_nul__in_the_order_of_bytes(void **state)
{
    /* A string sorts before longer ones that begin with it, even if they continue with 0x00. */
    static const struct kvs_slice RISING[] = {{"", 0},        {"\0", 1},  {"\0\0", 2}, {"\0\1", 2},
                                              {"\1", 1},      {"a", 1},   {"a\0", 2},  {"a\0b", 3},
                                              {"a\0\xff", 3}, {"a\1", 2}, {"ab", 2},   {"\xff", 1},
                                              {"\xff\0", 2}};
    struct world w;
    char buf[512], all[512] = "";

    (void)state;
    world_open(&w, 1, 0, 4);
    for (size_t i = KVS_ARRAY_COUNT(RISING); i > 0; i--) {
        struct index_value v = {kvs_slice_str("tag"), RISING[i - 1]};
        struct write_op op;
        char key[8];

        (void)snprintf(key, sizeof key, "%c", (int)('a' + (int)i));
        op = op_put(key, "v");
        op.indexes = &v;
        op.index_count = 1;
        assert_int_equal(world_do(&w, op).result, WRITE_CREATED);
    }
    for (size_t i = 1; i <= KVS_ARRAY_COUNT(RISING); i++) {
        (void)snprintf(all + strlen(all), sizeof all - strlen(all), "%s%c", i == 1 ? "" : " ",
                       (int)('a' + (int)i));
    }
    assert_string_equal(world_keys(w.p, TAG, 0, READ_COMMITTED, buf), all);
    world_close(&w);
}

/* ---- versions in progress -------------------------------------------------------------------- */

static void test_read__versions_under_way__each_level_finds_its_own(void **state)
{
    /* An item whose color changes is found once, where its reader sees it. If the change is undone,
     * the item is found as before. */
    struct world w;
    struct request r[2];
    struct write_op ops[2] = {op_put("k", "{\"color\":\"blue\"}"), op_of(WRITE_DELETE, "k")};
    char buf[512];

    (void)state;
    for (int fails = 0; fails < 2; fails++) {
        world_open(&w, 1, 0, 4);
        (void)world_do(&w, op_put("k", "{\"color\":\"red\"}"));
        for (int i = 0; i < 2; i++) {
            struct item_view v;
            char text[512] = "";

            memset(&r[i], 0, sizeof r[i]);
            assert_int_equal(world_submit(&w, &r[i], &ops[i], 1, 0, 2), 0);
            world_round(&w);
            assert_string_equal(world_keys(w.p, COLOR, 0, READ_COMMITTED, buf), "k");
            assert_string_equal(world_keys(w.p, COLOR, 0, READ_UNCOMMITTED, buf),
                                i == 0 ? "k" : "");
            assert_int_equal(
                partition_get(w.p, kvs_slice_str("k"), NO_PARTITION_KEY, READ_COMMITTED, &v), 1);
            partition_item_indexes(w.p, &v, put_key, text);
            assert_string_equal(text, "red");
        }
        if (fails) {
            journal_fail(&w.journal, KVS_ENOSPC);
        } else {
            (void)journal_complete(&w.journal);
            assert_string_equal(world_keys(w.p, COLOR, 0, READ_COMMITTED, buf), "k");
            assert_true(partition_verify(w.p) == 0);
            world_settle(&w);
        }
        assert_string_equal(world_keys(w.p, COLOR, 0, READ_COMMITTED, buf), fails ? "k" : "");
        assert_true(partition_verify(w.p) == 0 && world_recovers(&w));
        request_fini(&r[0]);
        request_fini(&r[1]);
        world_close(&w);
    }
}

/* ---- indexes added to data ------------------------------------------------------------------- */

static void add_index(struct world *w, uint32_t count)
{
    struct kvs_error err;

    w->conf.secondary_count = count; /* a recovery uses the same definition */
    assert_int_equal(partition_secondaries_set(w->p, w->defs, count, &err), 0);
}

static void test_build__old_data_that_does_not_fit__same_after_recovery(void **state)
{
    /* Keys that fit are in the index, the others are not. This stays so when the item is touched or
     * replaced, and after a recovery at any of these moments. */
    struct world w;
    char json[1024], buf[512];
    struct write_op op;
    uint64_t done;

    (void)state;
    (void)snprintf(json, sizeof json, "{\"color\":[\"a\",\"%0600d\",\"b\"]}", 0);
    world_open(&w, 1, 0, 0);
    (void)world_do(&w, op_put("k", json));
    add_index(&w, 3);
    assert_string_equal(partition_building(w.p, 0, &done), "tag");
    assert_int_equal(done, 0);
    while (partition_build_step(w.p, 1)) {
    }
    assert_null(partition_building(w.p, 0, &done));
    assert_true(partition_secondary_state(w.p, COLOR) == 2);
    for (int step = 0; step < 3; step++) {
        assert_string_equal(world_keys(w.p, COLOR, 0, READ_COMMITTED, buf), "k");
        assert_true(partition_verify(w.p) == 0 && world_recovers(&w));
        world_stop(&w);
        assert_int_equal(world_recover(&w, &w.p, NULL), 0);
        assert_int_equal(partition_left_out(w.p, COLOR), step < 2);
        assert_string_equal(world_keys(w.p, COLOR, 0, READ_COMMITTED, buf), "k");
        op = step == 0 ? op_of(WRITE_TOUCH, "k") : op_put("k", "{\"color\":\"a\"}");
        assert_int_equal(world_do(&w, op).result, step == 0 ? WRITE_TOUCHED : WRITE_REPLACED);
    }
    assert_int_equal(world_do(&w, op_put("k", json)).result, WRITE_BAD_INDEX);
    assert_string_equal(world_keys(w.p, COLOR, 0, READ_COMMITTED, buf), "k");
    (void)world_do(&w, op_of(WRITE_DELETE, "k"));
    assert_string_equal(world_keys(w.p, COLOR, 0, READ_COMMITTED, buf), "");
    assert_true(partition_verify(w.p) == 0);
    world_close(&w);
}

static void test_build__writes_under_way_are_undone__others_take_their_offsets(void **state)
{
    /* The new index begins at an offset that is used again after a truncation. Each version is in
     * the index once. */
    struct world w;
    struct request r;
    struct write_op lost = op_put("lost", "{\"color\":\"red\"}");
    char buf[512];

    (void)state;
    world_open(&w, 1, 0, 0);
    (void)world_do(&w, op_put("a", "{\"color\":\"red\"}"));
    memset(&r, 0, sizeof r);
    assert_int_equal(world_submit(&w, &r, &lost, 1, 0, 2), 0);
    world_round(&w);
    add_index(&w, 3);
    journal_fail(&w.journal, KVS_ENOSPC);
    request_fini(&r);
    (void)kvs_mock_run(w.mock, 200);
    (void)world_do(&w, op_put("b", "{\"color\":\"red\"}"));
    while (partition_build_step(w.p, 1)) {
    }
    assert_string_equal(world_keys(w.p, COLOR, 0, READ_COMMITTED, buf), "a b");
    assert_true(partition_verify(w.p) == 0);
    (void)world_do(&w, op_of(WRITE_DELETE, "b"));
    assert_string_equal(world_keys(w.p, COLOR, 0, READ_COMMITTED, buf), "a");
    assert_true(partition_verify(w.p) == 0 && world_recovers(&w));
    world_close(&w);
}

static void test_build__writes_between_steps__equals_recomputation(void **state)
{
    /* Writes are made, undone and committed while the index is built, in both kinds of table. */
    (void)state;
    for (uint64_t seed = 1; seed <= 60; seed++) {
        struct world w;
        struct request r[4];
        struct write_op ops[4];
        char keys[4][8], values[4][64];

        world_open(&w, seed, seed % 4 == 0 ? WORLD_HASH : 0, 0);
        for (uint32_t round = 0; round < 60; round++) {
            uint64_t x;

            for (uint32_t i = 0; i < 4; i++) {
                w.host.random(w.host.ctx, &x, sizeof x);
                (void)snprintf(keys[i], sizeof keys[i], "k%u", (unsigned)(x % 20));
                (void)snprintf(values[i], sizeof values[i], "{\"color\":[\"c%u\",\"c%u\"]}",
                               (unsigned)(x >> 8) % 3, (unsigned)(x >> 16) % 3);
                ops[i] =
                    (x >> 24) % 4 == 0 ? op_of(WRITE_DELETE, keys[i]) : op_put(keys[i], values[i]);
                memset(&r[i], 0, sizeof r[i]);
                assert_int_equal(world_submit(&w, &r[i], &ops[i], 1, 0, 2), 0);
                if ((x >> 32) % 2 == 0) {
                    world_round(&w);
                }
                if (round == 20 && i == 2) {
                    add_index(&w, 4);
                }
                (void)((x >> 40) % 3 == 0 && partition_build_step(w.p, 1));
                (void)((x >> 44) % 4 == 0 && journal_complete(&w.journal));
            }
            world_round(&w);
            if (round % 3 == 2) {
                journal_fail(&w.journal, KVS_ENOSPC);
                (void)kvs_mock_run(w.mock, 200);
            }
            world_settle(&w);
            for (uint32_t i = 0; i < 4; i++) {
                assert_int_equal(r[i].fired, 1);
                request_fini(&r[i]);
            }
            assert_true(partition_verify(w.p) == 0);
        }
        while (partition_build_step(w.p, 3)) {
        }
        assert_true(partition_secondary_state(w.p, COLOR) == 2);
        assert_true(partition_verify(w.p) == 0 && world_recovers(&w));
        world_close(&w);
    }
}

static void test_build__dropped_under_way__leaves_nothing(void **state)
{
    /* An index is removed while it is being built, and created again under the same name. */
    struct world w;
    char key[16], buf[512];

    (void)state;
    for (uint32_t hash = 0; hash < 2; hash++) {
        world_open(&w, 1, hash ? WORLD_HASH : 0, 0);
        for (int i = 0; i < 20; i++) {
            (void)snprintf(key, sizeof key, "k%02d", i);
            (void)world_do(&w, op_put(key, "{\"color\":\"red\"}"));
        }
        add_index(&w, 3);
        (void)partition_build_step(w.p, 5);
        assert_true(partition_secondary_state(w.p, COLOR) == 1);
        add_index(&w, 2);
        assert_true(partition_secondary_state(w.p, COLOR) == 0);
        (void)world_do(&w, op_of(WRITE_DELETE, "k00"));
        add_index(&w, 3);
        while (partition_build_step(w.p, 5)) {
        }
        assert_int_equal(strlen(world_keys(w.p, COLOR, 0, READ_COMMITTED, buf)), 19 * 4 - 1);
        assert_true(partition_verify(w.p) == 0 && world_recovers(&w));
        world_close(&w);
    }
}

static const struct kvs_mem_tag page_memory = {"test.pages"};

static void on_page(struct partition *q, struct kvs_slice block, uint32_t page)
{
    static const uint32_t DEFINED_AT = 5;
    struct kvs_error err;

    if (page == DEFINED_AT) {
        assert_int_equal(partition_secondaries_set(q, WORLD_SECONDARIES, 4, &err), 0);
    }
    assert_int_equal(partition_recover_block(q, block, &err), 0);
}

/* Copies the items of w->p page by page into q, while they change. */
static void build_anew(struct world *w, struct partition *q)
{
    struct kvs_buf block, meta, after, next;
    struct kvs_snapshot_info info = {.stream = WORLD_STREAM};
    uint32_t done = 0;

    kvs_buf_init(&meta, &w->host, &page_memory);
    kvs_buf_init(&after, &w->host, &page_memory);
    for (uint32_t page = 0; !done; page++) {
        char key[16];

        kvs_buf_init(&block, &w->host, &page_memory);
        kvs_buf_init(&next, &w->host, &page_memory);
        assert_int_equal(partition_export(w->p, kvs_buf_slice(&after), 1, &block, &meta,
                                          &info.offset, &next, &done),
                         0);
        info.meta = kvs_buf_slice(&meta);
        assert_true(page > 0 || partition_recover_begin(q, &info, NULL) == 0);
        on_page(q, kvs_buf_slice(&block), page);
        kvs_buf_fini(&block);
        kvs_buf_fini(&after);
        after = next;
        (void)snprintf(key, sizeof key, "k%02u", (unsigned)(page * 7 % 20));
        (void)world_do(w, op_put(key, page % 2 == 0 ? "{\"color\":\"blue\"}" : "{}"));
    }
    kvs_buf_fini(&meta);
    kvs_buf_fini(&after);
    assert_int_equal(partition_recover_end(q, NULL), 0);
}

static void test_build__defined_while_a_replica_is_built__equals_recomputation(void **state)
{
    /* In the meantime the replica has no valid state: versions arrive twice and in any order. */
    struct world w;
    struct partition *q;
    struct kvs_error err;
    char key[16], mine[512], its[512];

    (void)state;
    world_open(&w, 1, 0, 0);
    for (int i = 0; i < 20; i++) {
        (void)snprintf(key, sizeof key, "k%02d", i);
        (void)world_do(&w, op_put(key, "{\"color\":\"red\"}"));
    }
    assert_int_equal(partition_new(&w.conf, &q, &err), 0);
    build_anew(&w, q);
    assert_int_equal(partition_build_step(q, 5), 0); /* not before the log has caught up */
    assert_int_equal(partition_secondary_state(q, COLOR), 1);
    assert_int_equal(journal_replay(&w.journal, &WORLD_RECOVER_OPS, q, &err), 0);
    assert_int_equal(partition_recover_finish(q, &err), 0);
    while (partition_build_step(q, 5)) {
    }
    assert_int_equal(partition_secondary_state(q, COLOR), 2);
    assert_true(partition_verify(q) == 0);
    add_index(&w, 4);
    while (partition_build_step(w.p, 5)) {
    }
    assert_string_equal(world_keys(q, COLOR, 0, READ_COMMITTED, its),
                        world_keys(w.p, COLOR, 0, READ_COMMITTED, mine));
    partition_free(q);
    world_close(&w);
}

static void test_drop__many_entries__go_a_few_at_a_time(void **state)
{
    /* The loop is never blocked: a removed index is not used any more, and its entries are freed in
     * steps. */
    struct world w;
    char key[16];
    uint64_t left;

    (void)state;
    world_open(&w, 1, 0, 3);
    for (int i = 0; i < 100; i++) {
        (void)snprintf(key, sizeof key, "k%02d", i);
        (void)world_do(&w, op_put(key, "{\"color\":\"red\"}"));
    }
    left = world_stats(w.p).memory_bytes;
    add_index(&w, 2);
    assert_true(partition_secondary_state(w.p, COLOR) == 0);
    (void)world_do(&w, op_of(WRITE_DELETE, "k00"));
    for (int i = 0; i < 10; i++) {
        assert_int_equal(partition_build_step(w.p, 10), 1);
        assert_true(world_stats(w.p).memory_bytes < left);
        left = world_stats(w.p).memory_bytes;
    }
    while (partition_build_step(w.p, 10)) {
    }
    assert_true(partition_verify(w.p) == 0);
    add_index(&w, 3);
    (void)partition_build_step(w.p, 10);
    add_index(&w, 2); /* the rest is freed with the partition */
    world_close(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_keys__pointer_into_json__finds_what_fits_the_type),
        cmocka_unit_test(test_keys__what_an_index_cannot_hold__is_said),
        cmocka_unit_test(test_keys__explicit__text_is_checked),
        cmocka_unit_test(test_walk__numbers__in_the_order_of_numbers_both_ways),
        cmocka_unit_test(test_walk__strings_with_nul__in_the_order_of_bytes),
        cmocka_unit_test(test_read__versions_under_way__each_level_finds_its_own),
        cmocka_unit_test(test_build__old_data_that_does_not_fit__same_after_recovery),
        cmocka_unit_test(test_build__writes_under_way_are_undone__others_take_their_offsets),
        cmocka_unit_test(test_build__writes_between_steps__equals_recomputation),
        cmocka_unit_test(test_build__dropped_under_way__leaves_nothing),
        cmocka_unit_test(test_build__defined_while_a_replica_is_built__equals_recomputation),
        cmocka_unit_test(test_drop__many_entries__go_a_few_at_a_time),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
