/* SPDX-License-Identifier: MIT
 *
 * The client's copy of the cluster map, and parsing of responses. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>

#include "client_private.h"
#include "kvs/hashing.h"

#define HASH "\"hash\":{\"algorithm\":\"jump-xxh3-64\",\"version\":1,\"seed\":\"9\"}"
#define NODES                                                                                      \
    "\"members\":[{\"id\":\"m1\",\"endpoints\":[\"http://m:9200\"]}],"                             \
    "\"nodes\":[{\"id\":\"s1\",\"endpoints\":[\"http://s1:9201\"]},"                               \
    "{\"id\":\"s2\",\"endpoints\":[\"http://s2:9201\"]}],"
#define TABLE(id, name, n)     "{\"id\":" id ",\"name\":\"" name "\",\"partitions\":" n "," HASH "}"
#define PART(table, n, leader) "{\"table\":" table ",\"partition\":" n ",\"leader\":" leader "}"

static const char WHOLE[] =
    "{\"version\":5,\"cluster_id\":\"c\"," NODES "\"tables\":[" TABLE("2", "zoo", "2") "," TABLE(
        "1", "ant", "1") "],"
                         "\"partitions\":[" PART("2", "0", "\"s2\"") "," PART(
                             "2", "1", "null") "," PART("1", "0", "\"s1\"") "]}";

static int begin(void **state)
{
    struct map *m = malloc(sizeof *m);

    map_init(m);
    *state = m;
    return map_read(m, kvs_slice_str(WHOLE), NULL);
}

static int end(void **state)
{
    map_fini(*state);
    free(*state);
    return 0;
}

static const char *leader(const struct map *m, const char *table, uint32_t partition)
{
    const struct server *s = map_table(m, table)->leaders[partition];

    return s == NULL ? "none" : s->url;
}

/* Tables, leaders and servers are found. The client computes the same partition for a key as the
 * server. */
static void test_map__whole__is_taken(void **state)
{
    const struct map *m = *state;
    struct kvs_slice key = kvs_slice_str("first");

    assert_int_equal(m->version, 5);
    assert_string_equal(leader(m, "zoo", 0), "http://s2:9201");
    assert_string_equal(leader(m, "zoo", 1), "none");
    assert_string_equal(leader(m, "ant", 0), "http://s1:9201");
    assert_null(map_table(m, "bee"));
    assert_int_equal(map_partition(map_table(m, "zoo"), key), kvs_hash_bucket(key, 9, 2));
    assert_int_equal(map_partition(NULL, key), -1);
    assert_int_equal(map_find(m, "s1")->kinds, SERVER_STORAGE);
    assert_int_equal(map_find(m, "m:9200")->kinds, SERVER_METADATA);
    assert_null(map_find(m, "s9"));
}

/* A request without a partition key goes to a fenced server only if the others have failed. */
static void test_map__fenced__chosen_last(void **state)
{
    static struct kvs_client client;
    struct call call = {.client = &client, .flags = CALL_ITEMS, .table = ""};
    struct server *fenced = map_find(*state, "s1"), *active = map_find(*state, "s2");
    int is_direct;

    client.map = *(struct map *)*state;
    fenced->is_fenced = 1;
    for (uint32_t i = 0; i < client.map.server_count; i++) {
        assert_ptr_equal(choose_server(&call, 1, &is_direct), active);
    }
    server_failed(active, 0, 1);
    assert_ptr_equal(choose_server(&call, 1, &is_direct), fenced);
}

/* A server takes a write with a known key for a repetition, and acknowledges it without applying
 * it. */
static void test_keys__of_one_client__are_serial(void **state)
{
    static struct kvs_client one, other;
    char key[40], expected[40];

    (void)state;
    assert_int_equal(client_seed(&one, NULL), 0);
    assert_int_equal(client_seed(&other, NULL), 0);
    assert_int_equal(strlen(one.key_stem), 11);
    assert_memory_not_equal(one.key_stem, other.key_stem, sizeof one.key_stem);
    for (unsigned number = 1; number < 5000; number++) {
        client_new_key(&one, key);
        (void)snprintf(expected, sizeof expected, "%x~%.10s", number, one.key_stem + 1);
        assert_string_equal(key, expected);
    }
}

/* gRPC is only used if it is as secure as REST and on the same host. */
static void test_map__grpc__only_beside_rest(void **state)
{
    static const struct {
        const char *rest, *grpc, *port;
    } CASES[] = {{"http://a:1", "grpc://a:2", "2"},   {"http://[::1]:1", "grpc://[::1]:2", "2"},
                 {"https://a:1", "grpcs://a:2", "2"}, {"https://a:1", "grpc://a:2", ""},
                 {"http://a:1", "grpc://b:2", ""},    {"http://ab:1", "grpc://a:2", ""},
                 {"http://a:1", "grpc://a:2 x", ""},  {"http://a:1", "grpc", ""},
                 {"http://a:1", "http://a:2", ""}};
    struct map *m = *state;

    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        char json[512];

        (void)snprintf(json, sizeof json,
                       "{\"version\":%zu,\"cluster_id\":\"c\",\"nodes\":[{\"id\":\"s\","
                       "\"endpoints\":[\"%s\",\"%s\"]},{\"id\":\"odd\",\"endpoints\":[7]}],"
                       "\"tables\":[],\"partitions\":[]}",
                       i + 6, CASES[i].rest, CASES[i].grpc);
        assert_int_equal(map_read(m, kvs_slice_str(json), NULL), 0);
        assert_string_equal(map_find(m, "s")->grpc_port, CASES[i].port);
    }
}

/* A delta replaces tables that changed, drops those that are gone, and keeps the rest. */
static void test_map__delta__changes_only_what_it_says(void **state)
{
    struct map *m = *state;

    assert_int_equal(
        map_read(m,
                 kvs_slice_str("{\"version\":6,\"cluster_id\":\"c\",\"delta\":true,"
                               "\"table_ids\":[2,3]," NODES
                               "\"tables\":[" TABLE("3", "bee", "1") "],\"partitions\":[" PART(
                                   "3", "0", "\"s1\"") "]}"),
                 NULL),
        0);
    assert_null(map_table(m, "ant"));
    assert_string_equal(leader(m, "bee", 0), "http://s1:9201");
    assert_string_equal(leader(m, "zoo", 0), "http://s2:9201");
}

/* A delta of another cluster cannot be applied to this map, so the client requests the whole map.
 */
static void test_map__delta_of_another_cluster__not_mixed(void **state)
{
    struct map *m = *state;

    assert_int_equal(
        map_read(m,
                 kvs_slice_str("{\"version\":6,\"cluster_id\":\"d\",\"delta\":true,"
                               "\"table_ids\":[2]," NODES "\"tables\":[],\"partitions\":[]}"),
                 NULL),
        KVS_EPEER);
    assert_int_equal(m->version, 0);
}

/* An older map of the same cluster comes from a server that lags behind and is ignored. An older
 * map of another cluster replaces this one. */
static void test_map__older__only_of_another_cluster(void **state)
{
    struct map *m = *state;

    assert_int_equal(map_read(m,
                              kvs_slice_str("{\"version\":2,\"cluster_id\":\"c\"," NODES
                                            "\"tables\":[],\"partitions\":[]}"),
                              NULL),
                     0);
    assert_int_equal(m->version, 5);
    assert_non_null(map_table(m, "zoo"));
    assert_int_equal(map_read(m,
                              kvs_slice_str("{\"version\":2,\"cluster_id\":\"d\"," NODES
                                            "\"tables\":[],\"partitions\":[]}"),
                              NULL),
                     0);
    assert_int_equal(m->version, 2);
    assert_null(map_table(m, "zoo"));
}

/* A single server that listens on all addresses does not list a usable one, so the client uses the
 * address that it connected to. With several servers the addresses in the map are used. */
static void test_map__one_process__is_where_it_answered(void **state)
{
    struct map *m = *state;
    int rc;
    struct server *from = map_server(m, kvs_slice_str("https://kvs.example.org:443"), &rc);

    assert_int_equal(map_read(m, kvs_slice_str(WHOLE), from), 0);
    assert_string_equal(leader(m, "ant", 0), "http://s1:9201");
    assert_int_equal(
        map_read(m,
                 kvs_slice_str(
                     "{\"version\":6,\"cluster_id\":\"c\","
                     "\"members\":[{\"id\":\"s\",\"endpoints\":[\"http://0.0.0.0:9200\"]}],"
                     "\"nodes\":[{\"id\":\"s\",\"endpoints\":[\"http://0.0.0.0:9200\"]}],"
                     "\"tables\":[" TABLE("1", "ant", "1") "],"
                                                           "\"partitions\":[" PART("1", "0",
                                                                                   "\"s\"") "]}"),
                 from),
        0);
    assert_string_equal(leader(m, "ant", 0), from->url);
    assert_int_equal(from->kinds, SERVER_METADATA | SERVER_STORAGE);
}

/* An invalid map does not change the tables. */
static void test_map__nonsense__refused(void **state)
{
    static const char *const TEXTS[] = {
        "",
        "[]",
        "{}",
        "{\"version\":9,\"tables\":[],\"partitions\":{}}",
        "{\"version\":9,\"tables\":[{\"id\":1,\"partitions\":0}],\"partitions\":[]}",
        "{\"version\":9,\"tables\":[{\"id\":1,\"partitions\":5000}],\"partitions\":[]}",
        "{\"version\":9,\"tables\":[" TABLE("1", "a", "1") "],\"partitions\":[" PART("1", "1",
                                                                                     "null") "]}",
        "{\"version\":9,\"tables\":[],\"partitions\":[" PART("1", "0", "null") "]}",
    };
    struct map *m = *state;

    for (size_t i = 0; i < KVS_ARRAY_COUNT(TEXTS); i++) {
        assert_int_equal(map_read(m, kvs_slice_str(TEXTS[i]), NULL), KVS_EPEER);
        assert_non_null(map_table(m, "zoo"));
    }
}

/* Endpoints in the forms that people write. With https_only, endpoints without TLS are refused. */
static void test_map__endpoints__forms(void **state)
{
    static const struct {
        const char *from, *url; /* url NULL: refused */
    } CASES[] = {
        {"kvs-1", "http://kvs-1:9200"},
        {"kvs-1:80", "http://kvs-1:80"},
        {"https://kvs-1", "https://kvs-1"},
        {"http://a:1/", "http://a:1"},
        {"[::1]", "http://[::1]:9200"},
        {"[::1]:9201", "http://[::1]:9201"},
        {"", NULL},
        {"http://", NULL},
        {"http://a/b", NULL},
        {"a b", NULL},
        {"http://user@host", NULL},
        {":9200", NULL},
        {"kvs-1:", NULL},
        {"kvs-1:http", NULL},
        {"kvs-1:0", NULL},
        {"[::1]:65536", NULL},
        {"kvs-1:65535", "http://kvs-1:65535"},
        {"ftp://a", NULL},
    };
    struct map *m = *state;
    struct server *s;
    int rc;

    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        s = map_server(m, kvs_slice_str(CASES[i].from), &rc);
        assert_int_equal(rc, CASES[i].url == NULL ? KVS_EINVAL : 0);
        if (CASES[i].url != NULL) {
            assert_string_equal(s->url, CASES[i].url);
            assert_ptr_equal(map_server(m, kvs_slice_str(CASES[i].from), &rc), s);
        }
    }
    m->https_only = 1;
    assert_null(map_server(m, kvs_slice_str("http://kvs-1:9200"), &rc));
    assert_int_equal(rc, KVS_EACCES);
}

static struct answer as_json(const char *text)
{
    return (struct answer){.json = kvs_slice_str(text)};
}

/* The mark shares its room with the transaction of the change. */
static void test_answer__changes__say_that_a_value_was_lost(void **state)
{
    struct record *rec = record_new();

    (void)state;
    assert_int_equal(
        answer_page(rec, as_json("{\"changes\":["
                                 "{\"kind\":\"delete\",\"key\":\"a\",\"previous_lost\":true,"
                                 "\"transaction\":{\"id\":\"7\",\"changes\":2}},"
                                 "{\"kind\":\"delete\",\"key\":\"b\"}],\"next\":\"n\"}")),
        0);
    assert_int_equal(rec->r.items[0].previous_lost, 1);
    assert_int_equal(rec->r.items[0].transaction_changes, 2);
    assert_null(rec->r.items[0].value.ptr);
    assert_int_equal(rec->r.items[1].previous_lost, 0);
    kvs_result_free(&rec->r);
}

/* A page with binary keys and values, absent and empty values, and unknown members. */
static void test_answer__page__items(void **state)
{
    struct record *rec = record_new();
    const struct kvs_item *items;

    (void)state;
    assert_int_equal(
        answer_page(rec,
                    as_json("{\"new\":[{}],\"items\":["
                            "{\"key\":\"a\\u0000\",\"value_base64\":\"AP8=\",\"version\":\"1-2\","
                            "\"expires_at\":77,\"indexes\":{\"x\":[1]}},"
                            "{\"key_base64\":\"/w==\",\"value\":\"\",\"expires_at\":null},"
                            "{\"key\":\"c\"}],\"next\":\"n\"}")),
        0);
    assert_int_equal(rec->r.item_count, 3);
    assert_string_equal(rec->r.next, "n");
    items = rec->r.items;
    assert_int_equal(items[0].key.len, 2);
    assert_memory_equal(items[0].value.ptr, "\0\xff", 2);
    assert_string_equal(items[0].version, "1-2");
    assert_int_equal(items[0].expires_at_ms, 77);
    assert_memory_equal(items[1].key.ptr, "\xff", 1);
    assert_true(items[1].value.ptr != NULL && items[1].value.len == 0);
    assert_null(items[2].value.ptr);
    assert_memory_equal(items[2].json.ptr, "{\"key\":\"c\"}", items[2].json.len);
    kvs_result_free(&rec->r);
}

/* The results of a batch are read in order. If one can be retried, it is reported; a wrong number
 * of lines is refused. */
static void test_answer__lines__results(void **state)
{
    static const char LINES[] =
        "{\"status\":201,\"version\":\"1-9\",\"expires_at\":5}\n"
        "{\"status\":412,\"problem\":{\"code\":\"precondition_failed\",\"detail\":\"d\","
        "\"outcome\":\"not_applied\"}}\n"
        "{\"status\":503,\"problem\":{\"code\":\"no_leader\",\"retryable\":true}}\n";
    struct record *rec = record_new();
    struct kvs_result *results;
    struct facts passing;

    (void)state;
    assert_int_equal(answer_lines(rec, as_json(LINES), 3, &results, &passing), 0);
    assert_string_equal(results[0].item.version, "1-9");
    assert_int_equal(results[0].item.expires_at_ms, 5);
    assert_string_equal(results[1].problem, "precondition_failed");
    assert_int_equal(results[1].fate, KVS_FATE_NOT_APPLIED);
    assert_int_equal(passing.status, 503);
    assert_int_equal(answer_lines(rec, as_json(LINES), 4, &results, &passing), KVS_EPEER);
    assert_int_equal(answer_lines(rec, as_json(LINES), 2, &results, &passing), KVS_EPEER);
    assert_int_equal(answer_lines(rec, as_json("{}\n"), 1, &results, &passing), KVS_EPEER);
    kvs_result_free(&rec->r);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, begin, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(test_map__whole__is_taken),
        CASE(test_map__delta__changes_only_what_it_says),
        CASE(test_map__fenced__chosen_last),
        CASE(test_map__grpc__only_beside_rest),
        CASE(test_map__delta_of_another_cluster__not_mixed),
        CASE(test_map__older__only_of_another_cluster),
        CASE(test_map__one_process__is_where_it_answered),
        CASE(test_map__nonsense__refused),
        CASE(test_map__endpoints__forms),
        cmocka_unit_test(test_keys__of_one_client__are_serial),
        cmocka_unit_test(test_answer__page__items),
        cmocka_unit_test(test_answer__changes__say_that_a_value_was_lost),
        cmocka_unit_test(test_answer__lines__results),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
