/* SPDX-License-Identifier: MIT
 *
 * libkvs-client with a real server.
 *
 *   test_client_live ENDPOINT [CA CERTIFICATE KEY FOREIGN-CA]        the last four for https */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>

#include "kvs/client.h"

#define S kvs_slice_str

static const char *endpoint, *tls[4];
static struct kvs_client *c;
static struct kvs_result *r;

static int connect_to(struct kvs_client **ret_client)
{
    return kvs_client_new(KVS_CLIENT_CONF(.endpoints = endpoint, .timeout_ms = 60000,
                                          .ca_file = tls[0], .cert_file = tls[1],
                                          .key_file = tls[2]),
                          ret_client, NULL);
}

static int begin(void **state)
{
    (void)state;
    if (connect_to(&c) != 0) {
        return -1;
    }
    return kvs_table_create(c,
                            "{\"name\":\"live\",\"partitions\":4,\"indexes\":"
                            "[{\"name\":\"color\",\"type\":\"string\"}]}",
                            NULL);
}

static int end(void **state)
{
    int rc = kvs_table_delete(c, "live", NULL);

    (void)state;
    kvs_client_free(c);
    return rc;
}

/* Any bytes are returned unchanged, including empty values, and under keys that are special in
 * paths. */
static void test_live__bytes__come_back(void **state)
{
    static const struct kvs_slice KEYS[] = {
        {".", 1}, {"..", 2}, {"a/b?c=d&e#f", 11}, {"\0\xff", 2}, {"%2F", 3}};
    static const struct kvs_slice VALUES[] = {
        {"\0\xff", 2}, {"", 0}, {"{\"a\":1}", 7}, {"x", 1}, {"y", 1}};

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(KEYS); i++) {
        assert_int_equal(kvs_item_put(c, "live", KEYS[i], VALUES[i], NULL), 0);
        assert_int_equal(kvs_item_get(c, "live", KEYS[i], &r), 0);
        assert_true(kvs_slice_eq(r->item.value, VALUES[i]));
        assert_non_null(r->item.value.ptr);
        if (VALUES[i].len > 0) {
            assert_string_equal(r->item.content_type, "application/octet-stream");
        }
        kvs_result_free(r);
    }
}

/* A write with a condition on the version only succeeds at that version. Otherwise the result
 * contains the current version. */
static void test_live__swap__only_at_its_version(void **state)
{
    char version[64];

    (void)state;
    assert_int_equal(kvs_item_swap(c, "live", S("s"), NULL, S("1"), &r), 0);
    (void)snprintf(version, sizeof version, "%s", r->item.version);
    kvs_result_free(r);
    assert_int_equal(kvs_item_swap(c, "live", S("s"), NULL, S("2"), &r), KVS_EPRECONDITION);
    assert_string_equal(r->item.version, version);
    assert_int_equal(r->fate, KVS_FATE_NOT_APPLIED);
    kvs_result_free(r);
    assert_int_equal(kvs_item_swap(c, "live", S("s"), version, S("3"), NULL), 0);
    assert_int_equal(kvs_item_swap(c, "live", S("s"), version, S("4"), NULL), KVS_EPRECONDITION);
}

/* A write that is repeated with the same idempotency key takes effect once. */
static void test_live__repeated_key__applied_once(void **state)
{
    const struct kvs_op op = {
        .kind = KVS_OP_PUT, .key = S("once"), .value = S("v"), .idempotency_key = "my-key-1"};
    char version[64];

    (void)state;
    assert_int_equal(kvs_item_run(c, "live", &op, &r), 0);
    assert_string_equal(r->idempotency_key, "my-key-1");
    (void)snprintf(version, sizeof version, "%s", r->item.version);
    kvs_result_free(r);
    assert_int_equal(kvs_item_run(c, "live", &op, &r), 0);
    assert_string_equal(r->item.version, version);
    kvs_result_free(r);
}

/* Touch changes only the time to live. */
static void test_live__touch__sets_expiry(void **state)
{
    (void)state;
    assert_int_equal(kvs_item_touch(c, "live", S("t"), 60000, NULL), KVS_ENOTFOUND);
    assert_int_equal(kvs_item_put(c, "live", S("t"), S("v"), NULL), 0);
    assert_int_equal(kvs_item_touch(c, "live", S("t"), 60000, &r), 0);
    assert_true(r->item.expires_at_ms > 0);
    kvs_result_free(r);
    assert_int_equal(kvs_item_get(c, "live", S("t"), &r), 0);
    assert_true(r->item.expires_at_ms > 0);
    kvs_result_free(r);
    assert_int_equal(kvs_item_touch(c, "live", S("t"), KVS_TTL_NONE, NULL), 0);
    assert_int_equal(kvs_item_get(c, "live", S("t"), &r), 0);
    assert_true(r->item.expires_at_ms == 0);
    kvs_result_free(r);
}

static void test_live__add__counts(void **state)
{
    int64_t sum = 0;

    (void)state;
    assert_int_equal(kvs_item_add(c, "live", S("hits"), 1, &sum, NULL), 0);
    assert_int_equal(sum, 1);
    assert_int_equal(kvs_item_add(c, "live", S("hits"), -44, &sum, &r), 0);
    assert_int_equal(sum, -43);
    assert_true(kvs_slice_eq_str(r->item.value, "-43"));
    kvs_result_free(r);
    assert_int_equal(kvs_item_put(c, "live", S("hits"), S("many"), NULL), 0);
    assert_int_equal(kvs_item_add(c, "live", S("hits"), 1, &sum, &r), KVS_ECONFLICT);
    assert_string_equal(r->problem, "not_a_number");
    kvs_result_free(r);
    assert_int_equal(kvs_item_delete(c, "live", S("hits"), NULL), 0);
}

/* With so many partitions, the client often finds no idempotency key in the one of the item. */
static void test_live__add_with_many_partitions__each_counts(void **state)
{
    (void)state;
    assert_int_equal(kvs_table_create(c, "{\"name\":\"wide\",\"partitions\":512}", NULL), 0);
    for (int64_t i = 1; i <= 50; i++) {
        int64_t sum = 0;

        assert_int_equal(kvs_item_add(c, "wide", S("hits"), 1, &sum, NULL), 0);
        assert_int_equal(sum, i);
    }
    assert_int_equal(kvs_table_delete(c, "wide", NULL), 0);
}

/* A batch returns all results in order, including an invalid operation. Then a list and a query
 * return each item once, in order. */
static void test_live__many__batch_list_query(void **state)
{
    enum { COUNT = 2500 };
    static const char *const RED[] = {"color", "red", NULL};
    static struct kvs_op ops[COUNT];
    static char keys[COUNT][16];
    const struct kvs_query list = {.prefix = S("m"), .without_values = 1};
    const struct kvs_query red = {.index = "color", .eq = S("red"), .page_items = 7};
    struct kvs_query range = {.index = "color", .from = S("b"), .page_items = 7};
    const struct kvs_item *item;
    struct kvs_iter *it;
    char until[] = "s";
    int n = 0;

    (void)state;
    for (int i = 0; i < COUNT; i++) {
        (void)snprintf(keys[i], sizeof keys[i], "m%05d", i);
        ops[i] = (struct kvs_op){.kind = KVS_OP_PUT, .key = S(keys[i]), .value = S("v")};
        ops[i].index = i % 100 == 0 ? RED : NULL;
    }
    ops[77].key = S("");
    assert_int_equal(kvs_batch_run(c, "live", ops, COUNT, 0, &r), KVS_EINVAL);
    assert_int_equal(r->result_count, COUNT);
    for (int i = 0; i < COUNT; i++) {
        assert_int_equal(r->results[i]->code, i == 77 ? KVS_EINVAL : 0);
        assert_int_equal(r->results[i]->fate, i == 77 ? KVS_FATE_NOT_APPLIED : KVS_FATE_APPLIED);
    }
    kvs_result_free(r);
    assert_int_equal(kvs_iter_begin(c, "live", &list, &it), 0);
    while (kvs_iter_next(it, &item) == 0 && item != NULL) {
        n += n == 77;
        assert_true(kvs_slice_eq_str(item->key, keys[n]));
        assert_null(item->value.ptr);
        n++;
    }
    assert_int_equal(n, COUNT);
    kvs_iter_end(it);
    n = 0;
    assert_int_equal(kvs_iter_begin(c, "live", &red, &it), 0);
    while (kvs_iter_next(it, &item) == 0 && item != NULL) {
        assert_true(kvs_slice_eq_str(item->key, keys[100 * n++]));
    }
    assert_int_equal(n, COUNT / 100);
    kvs_iter_end(it);
    /* The texts of a query are copied. */
    range.to = kvs_slice(until, 1);
    assert_int_equal(kvs_iter_begin(c, "live", &range, &it), 0);
    until[0] = 'a';
    for (n = 0; kvs_iter_next(it, &item) == 0 && item != NULL; n++) {
    }
    assert_int_equal(n, COUNT / 100);
    kvs_iter_end(it);
}

/* More operations for a partition than fit into one request. */
static void test_live__long_batch__is_cut(void **state)
{
    enum { COUNT = KVS_BATCH_OPERATION_COUNT_MAX + 1 };
    static struct kvs_op ops[COUNT];

    (void)state;
    for (int i = 0; i < COUNT; i++) {
        ops[i] = (struct kvs_op){.kind = KVS_OP_GET, .key = S("none"), .partition_key = S("p")};
    }
    ops[COUNT - 1].kind = KVS_OP_PUT;
    assert_int_equal(kvs_batch_run(c, "live", ops, COUNT, 0, &r), KVS_ENOTFOUND);
    assert_int_equal(r->result_count, COUNT);
    assert_int_equal(r->results[COUNT - 2]->code, KVS_ENOTFOUND);
    assert_int_equal(r->results[COUNT - 1]->status, 201);
    kvs_result_free(r);
}

static void copy_restore(const char *query)
{
    struct kvs_ask ask = {.verb = "POST", .path = "/v1/tables/sums/backup"};
    struct kvs_result *backup;

    assert_int_equal(kvs_ask_run(c, &ask, &backup), 0);
    ask = (struct kvs_ask){.verb = "POST", .path = query, .body = backup->body};
    assert_int_equal(kvs_ask_run(c, &ask, NULL), 0);
    kvs_result_free(backup);
}

/* A new client has a map with all tables. */
static void batch_run_anew(const char *table, const struct kvs_op *ops, size_t count, char key[128])
{
    struct kvs_client *fresh;

    assert_int_equal(connect_to(&fresh), 0);
    (void)kvs_item_get(fresh, table, S("none"), NULL);    /* it is missing */
    (void)kvs_batch_run(fresh, table, ops, count, 0, &r); /* the caller reads the sums */
    (void)snprintf(key, 128, "%s", r->idempotency_key);
    kvs_result_free(r);
    kvs_client_free(fresh);
}

/* A batch that is repeated on a restored table is not applied again, although that divides it in
 * another way. It both reads and writes, and one of its parts needs two requests. */
static void test_live__batch_after_restore__applied_once(void **state)
{
    enum { COUNT = KVS_BATCH_OPERATION_COUNT_MAX + 8 };
    static const char *const KEYS[] = {"a", "b", "c", "d", "e", "f"};
    static const char *const GIVEN[] = {"", "own"};
    static struct kvs_op ops[COUNT];

    (void)state;
    for (size_t i = 0; i < COUNT; i++) {
        ops[i] = (struct kvs_op){.kind = KVS_OP_ADD, .key = S(KEYS[i < 6 ? i : 0]), .by = 1};
    }
    ops[COUNT - 1].kind = KVS_OP_GET;
    ops[COUNT - 1].by = 0;
    for (size_t k = 0; k < KVS_ARRAY_COUNT(GIVEN); k++) {
        char key[128];

        assert_int_equal(kvs_table_create(c, "{\"name\":\"sums\",\"partitions\":4}", NULL), 0);
        ops[0].idempotency_key = k == 0 ? NULL : GIVEN[k];
        batch_run_anew("sums", ops, COUNT, key);
        copy_restore("/v1/restore?table=copy&partitions=7&seed=1");
        ops[0].idempotency_key = key;
        batch_run_anew("copy", ops, COUNT, (char[128]){0});
        for (size_t i = 0; i < KVS_ARRAY_COUNT(KEYS); i++) {
            assert_int_equal(kvs_item_get(c, "copy", S(KEYS[i]), &r), 0);
            assert_int_equal(strtol(r->item.value.ptr, NULL, 10), i == 0 ? COUNT - 6 : 1);
            kvs_result_free(r);
        }
        assert_int_equal(kvs_table_delete(c, "copy", NULL), 0);
        assert_int_equal(kvs_table_delete(c, "sums", NULL), 0);
    }
}

/* A batch with all kinds of operations. With KVS_BATCH_ALL_OR_NONE nothing changes if one condition
 * fails. */
static void test_live__batch__kinds_and_all_or_none(void **state)
{
    struct kvs_op ops[] = {
        {.kind = KVS_OP_PUT, .key = S("p"), .partition_key = S("same"), .value = S("1")},
        {.kind = KVS_OP_GET, .key = S("p"), .partition_key = S("same")},
        {.kind = KVS_OP_DELETE, .key = S("p"), .partition_key = S("same")},
        {.kind = KVS_OP_DELETE, .key = S("p"), .partition_key = S("same")},
    };

    (void)state;
    assert_int_equal(kvs_batch_run(c, "live", ops, 4, 0, &r), KVS_ENOTFOUND);
    assert_int_equal(r->results[0]->status, 201);
    assert_true(kvs_slice_eq_str(r->results[1]->item.value, "1"));
    assert_int_equal(r->results[1]->fate, KVS_FATE_NONE);
    assert_int_equal(r->results[2]->code, 0);
    assert_int_equal(r->results[3]->code, KVS_ENOTFOUND);
    kvs_result_free(r);
    ops[1] = ops[0];
    ops[1].if_version = "9-9";
    assert_int_not_equal(kvs_batch_run(c, "live", ops, 2, KVS_BATCH_ALL_OR_NONE, NULL), 0);
    ops[0].kind = KVS_OP_GET;
    assert_int_equal(kvs_item_run(c, "live", &ops[0], NULL), KVS_ENOTFOUND);
    assert_int_equal(kvs_batch_run(c, "live", ops, 0, 0, &r), 0);
    assert_int_equal(r->result_count, 0);
    kvs_result_free(r);
}

/* Invalid calls return a message that says why, without a request to the server. */
static void test_live__wrong_calls__say_what(void **state)
{
    const struct kvs_ask ask = {.verb = "GET", .path = "nodes"};

    (void)state;
    assert_int_equal(kvs_item_get(c, "live", S(""), &r), KVS_EINVAL);
    assert_int_equal(r->tries, 0);
    assert_non_null(strstr(r->detail, "key"));
    kvs_result_free(r);
    assert_int_equal(kvs_ask_run(c, &ask, &r), KVS_EINVAL);
    assert_non_null(strstr(r->detail, "path"));
    kvs_result_free(r);
    assert_int_equal(kvs_item_get(c, "nothere", S("k"), &r), KVS_ENOTFOUND);
    assert_string_equal(r->problem, "table_not_found");
    assert_true(r->request_id[0] != '\0');
    kvs_result_free(r);
}

static void note_map(void *arg, uint64_t version)
{
    *(uint64_t *)arg = version;
}

/* A client learns of a table created by another one, and finds the partition of a key. */
static void test_live__map__is_followed(void **state)
{
    uint64_t seen = 0, before;
    struct kvs_location at;
    struct kvs_client *watcher;

    (void)state;
    assert_int_equal(
        kvs_client_new(KVS_CLIENT_CONF(.endpoints = endpoint, .timeout_ms = 60000,
                                       .ca_file = tls[0], .cert_file = tls[1], .key_file = tls[2],
                                       .on_map = note_map, .arg = &seen),
                       &watcher, NULL),
        0);
    while (seen == 0) {
        (void)kvs_client_wait(watcher, 1000);
    }
    before = seen;
    assert_int_equal(kvs_table_create(c, "{\"name\":\"other\",\"partitions\":3}", NULL), 0);
    while (seen == before) {
        (void)kvs_client_wait(watcher, 1000);
    }
    assert_int_equal(kvs_client_locate(watcher, "other", S("k"), &at), 0);
    assert_true(at.partition < 3);
    assert_int_equal(kvs_client_locate(watcher, "nothere", S("k"), &at), KVS_ENOTFOUND);
    assert_int_equal(kvs_table_delete(c, "other", NULL), 0);
    kvs_client_free(watcher);
}

#define AT_ONCE 8

static void on_one(void *arg, struct kvs_result *take_result)
{
    struct kvs_result **to = arg;

    while (*to != NULL) {
        to++;
    }
    *to = take_result;
}

static int same(const char *a, const char *b)
{
    return a == NULL || b == NULL ? a == b : strcmp(a, b) == 0;
}

/* The number of gRPC connections of the server; -1: it does not support gRPC. */
static int shares(void)
{
    const struct kvs_ask ask = {.path = "/metrics"};
    const char *line;
    int n;

    assert_int_equal(kvs_ask_run(c, &ask, &r), 0);
    line = strstr(r->body.ptr, "\nkvs_grpc_connections ");
    n = line == NULL ? -1 : atoi(strchr(line, ' '));
    kvs_result_free(r);
    return n;
}

/* Concurrent calls may share a gRPC connection. The results must be the same as over HTTP; with the
 * same idempotency key, the server returns the same response. */
static void test_live__at_once__the_same_as_alone(void **state)
{
    static const char *const INDEX[] = {"color", "r\xc3\xb6t = 50 %", "color", "", NULL};
    const struct kvs_op ops[] = {
        {.kind = KVS_OP_PUT, .key = {"w\0%/", 4}, .value = {"\0\xff", 2}, .idempotency_key = "w1"},
        {.kind = KVS_OP_PUT,
         .key = {"x", 1},
         .partition_key = {"p", 1},
         .value = {"{\"a\":1}", 7},
         .content_type = "application/json",
         .ttl_ms = 3600000,
         .acks = KVS_ACKS_ALL,
         .flags = KVS_OP_IF_ABSENT,
         .index = INDEX,
         .idempotency_key = "w2"},
        {.kind = KVS_OP_PUT, .key = {"y", 1}, .ttl_ms = KVS_TTL_NONE, .idempotency_key = "w3"},
        {.kind = KVS_OP_PUT, .key = {"y", 1}, .if_version = "9-9", .idempotency_key = "w4"},
        {.kind = KVS_OP_GET, .key = {"w\0%/", 4}},
        {.kind = KVS_OP_GET, .key = {"x", 1}, .partition_key = {"p", 1}, .read = KVS_READ_ANY},
        {.kind = KVS_OP_GET, .key = {"y", 1}},
        {.kind = KVS_OP_GET, .key = {"none", 4}},
        {.kind = KVS_OP_DELETE, .key = {"y", 1}, .acks = KVS_ACKS_LEADER, .idempotency_key = "w5"},
        {.kind = KVS_OP_DELETE, .key = {"none", 4}, .idempotency_key = "w6"},
    };
    /* Never shares a connection, because its calls are made one by one. */
    struct kvs_client *single;

    (void)state;
    assert_int_equal(connect_to(&single), 0);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(ops); i++) {
        struct kvs_result *alone, *all[AT_ONCE] = {NULL};

        (void)kvs_item_run(single, "live", &ops[i], &alone);
        for (int k = 0; k < AT_ONCE; k++) {
            assert_int_equal(kvs_item_start(c, "live", &ops[i], on_one, all), 0);
        }
        while (kvs_client_wait(c, -1) > 0) {
        }
        for (int k = 0; k < AT_ONCE; k++) {
            assert_int_equal(all[k]->code, alone->code);
            assert_int_equal(all[k]->status, alone->status);
            assert_int_equal(all[k]->fate, alone->fate);
            assert_string_equal(all[k]->problem, alone->problem);
            assert_string_equal(all[k]->detail, alone->detail);
            assert_true(same(all[k]->item.version, alone->item.version));
            assert_true(alone->code != 0 || /* over HTTP a refusal has the type of its document */
                        same(all[k]->item.content_type, alone->item.content_type));
            assert_int_equal(all[k]->item.expires_at_ms, alone->item.expires_at_ms);
            assert_true(kvs_slice_eq(all[k]->item.value, alone->item.value));
            assert_true(all[k]->request_id[0] != '\0');
            kvs_result_free(all[k]);
        }
        kvs_result_free(alone);
    }
    kvs_client_free(single);
    if (tls[0] == NULL) { /* with TLS there is no shared connection */
        assert_int_not_equal(shares(), 0);
    }
}

/* A server with a certificate of an unknown authority gets no request, and the call fails
 * immediately. */
static void test_live__foreign_authority__refused(void **state)
{
    struct kvs_client *stranger;

    (void)state;
    if (tls[3] == NULL) {
        skip();
    }
    assert_int_equal(kvs_client_new(KVS_CLIENT_CONF(.endpoints = endpoint, .ca_file = tls[3],
                                                    .timeout_ms = 60000),
                                    &stranger, NULL),
                     0);
    assert_int_equal(kvs_item_put(stranger, "live", S("k"), S("v"), &r), KVS_EACCES);
    assert_int_equal(r->fate, KVS_FATE_NOT_APPLIED);
    assert_true(r->detail[0] != '\0');
    kvs_result_free(r);
    kvs_client_free(stranger);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_live__bytes__come_back),
        cmocka_unit_test(test_live__swap__only_at_its_version),
        cmocka_unit_test(test_live__repeated_key__applied_once),
        cmocka_unit_test(test_live__touch__sets_expiry),
        cmocka_unit_test(test_live__add__counts),
        cmocka_unit_test(test_live__add_with_many_partitions__each_counts),
        cmocka_unit_test(test_live__many__batch_list_query),
        cmocka_unit_test(test_live__long_batch__is_cut),
        cmocka_unit_test(test_live__batch_after_restore__applied_once),
        cmocka_unit_test(test_live__batch__kinds_and_all_or_none),
        cmocka_unit_test(test_live__wrong_calls__say_what),
        cmocka_unit_test(test_live__map__is_followed),
        cmocka_unit_test(test_live__at_once__the_same_as_alone),
        cmocka_unit_test(test_live__foreign_authority__refused),
    };

    if (argc != 2 && argc != 6) {
        (void)fprintf(stderr, "usage: test_client_live ENDPOINT [CA CERT KEY FOREIGN-CA]\n");
        return 2;
    }
    endpoint = argv[1];
    for (int i = 2; i < argc; i++) {
        tls[i - 2] = argv[i];
    }
    return cmocka_run_group_tests(tests, begin, end);
}
