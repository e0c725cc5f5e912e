/* SPDX-License-Identifier: MIT
 *
 * Lists and queries of service-storage when items have expired but were not removed yet. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "fuzz_service.h"

#define EXPIRED 30000u /* in each partition, more than a cursor passes in one round */

static void put(struct fuzz_service *f, const char *key, const char *ttl)
{
    const char *params[] = {"table", "t", "key", key, "KVS-Index", "tag=x", "ttl", ttl, NULL};
    const struct kvs_mock_answer *a = fuzz_ask(f, "items.put", params, kvs_slice_str("v"), NULL);

    assert_int_equal(a->status, 201);
}

/* Writes "first", many expired items, "second", and "third". */
static void fill(struct fuzz_service *f)
{
    char key[32];

    put(f, "first", "none");
    for (uint32_t i = 0; i < EXPIRED; i++) {
        (void)snprintf(key, sizeof key, "old-%05u", i);
        put(f, key, "1s");
    }
    put(f, "second", "none");
    put(f, "third", "none");
    kvs_mock_wall_jump(f->world.mock, 2000);
}

static void expect_keys(struct fuzz_service *f, const char *method, const char *const *params,
                        const char *expected)
{
    const struct kvs_mock_answer *a = fuzz_ask(f, method, params, kvs_slice("", 0), NULL);
    char keys[256], *text = strndup(a->body.ptr, a->body.len);
    size_t n = 0;

    assert_int_equal(a->status, 200);
    keys[0] = '\0';
    for (const char *at = strstr(text, "\"key\":\""); at != NULL; at = strstr(at, "\"key\":\"")) {
        at += 7;
        n += (size_t)snprintf(keys + n, sizeof keys - n, "%.*s ", (int)strcspn(at, "\""), at);
    }
    n += (size_t)snprintf(keys + n, sizeof keys - n, "%s",
                          strstr(text, "\"next\"") == NULL ? "end" : "more");
    assert_string_equal(keys, expected);
    free(text);
}

static void test_lists__many_expired_items__passed_in_rounds(void **state)
{
    struct fuzz_service f;
    struct partition_cursor c;
    uint32_t rests = 0;

    (void)state;
    fuzz_service_open(&f);
    fill(&f);
    expect_keys(&f, "items.list", (const char *[]){"table", "t", NULL}, "first second third end");
    expect_keys(&f, "items.list", (const char *[]){"table", "t", "limit", "1", NULL}, "first more");
    expect_keys(&f, "items.list", (const char *[]){"table", "t", "start", "g", "limit", "2", NULL},
                "second third end");
    expect_keys(&f, "items.list", (const char *[]){"table", "t", "prefix", "old-", NULL}, "end");
    expect_keys(&f, "items.query",
                (const char *[]){"table", "t", "index", "tag", "eq", "x", "order", "desc", NULL},
                "third second first end");
    expect_keys(&f, "items.query", (const char *[]){"table", "t", "index", "tag", "eq", "y", NULL},
                "end");
    /* This needs several rounds, because a cursor does not pass them all at once. */
    partition_seek(f.table.parts[0]->partition, kvs_slice_str("g"), READ_COMMITTED,
                   kvs_now_ms(f.world.host), &c);
    for (; c.valid && c.rests; partition_next(&c)) {
        rests++;
    }
    assert_in_range(rests, EXPIRED / 3 / CURSOR_SKIP_MAX / 2, EXPIRED);
    fuzz_service_close(&f);
}

/* ---- indexes that are being built ------------------------------------------------------------ */

/* The response of another server to items.share: its index is being built. */
static const char BUILDING[8] = {4, 0, 1};

static const struct kvs_host *caller;

static void on_answer(struct kvs_task *task)
{
    struct kvs_call *call = KVS_CONTAINER_OF(task, struct kvs_call, task);

    call->status = 200;
    call->reply = kvs_slice(BUILDING, sizeof BUILDING);
    call->cb(call, 0);
}

static int on_call(void *ctx, struct kvs_call *call, struct kvs_error *err)
{
    (void)ctx;
    (void)err;
    call->task.run = on_answer;
    kvs_post(caller, 0, &call->task);
    return 0;
}

/* Asks for all items of partitions 0 to 2 in the index "tag"; see list_away.c. */
static const struct kvs_mock_answer *share(struct fuzz_service *f, uint8_t version)
{
    static const char *const NONE[] = {NULL};
    char body[160];
    struct kvs_writer w = kvs_write_begin(body, sizeof body);
    const uint32_t head[] = {version, 1, 1, 10, 0, 4096, 0, 0, 0};
    const uint32_t scope[] = {1, UINT32_MAX, 1, UINT32_MAX, UINT32_MAX, 0};
    const uint32_t tail[] = {0, UINT32_MAX, 3, 0, 1, 2};

    for (size_t i = 0; i < KVS_ARRAY_COUNT(head); i++) {
        kvs_write_u32(&w, head[i]);
    }
    for (size_t i = 0; i < 10; i++) { /* no position, no further limits and no forms */
        kvs_write_u32(&w, UINT32_MAX);
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(scope); i++) {
        kvs_write_u32(&w, scope[i]);
    }
    kvs_write_u16(&w, 0);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(tail); i++) {
        kvs_write_u32(&w, tail[i]);
    }
    return fuzz_ask(f, "items.share", NONE, kvs_slice(body, kvs_written(&w)),
                    "application/octet-stream");
}

/* While an index is being built, queries say so, whichever servers have the partitions. */
static void test_query__index_being_built__says_so_at_once(void **state)
{
    static const char *const QUERY[] = {"table", "t", "index", "tag", NULL};
    const struct kvs_mock_answer *a;
    struct map_node nodes[2] = {{.id = "mock-1"},
                                {.id = "b", .rest = "http://b", .peer = "http://b"}};
    struct fuzz_service f;

    (void)state;
    fuzz_service_open(&f);
    for (char key[] = "a"; key[0] <= 'z'; key[0]++) {
        put(&f, key, "none");
    }
    for (uint32_t i = 0; i < 3; i++) { /* drops the index and creates it again */
        struct partition *p = f.parts[i]->partition;

        assert_int_equal(partition_secondaries_set(p, FUZZ_SECONDARIES + 1, 3, NULL), 0);
        assert_int_equal(partition_secondaries_set(p, FUZZ_SECONDARIES, 4, NULL), 0);
    }
    a = fuzz_ask(&f, "items.query", QUERY, kvs_slice("", 0), NULL);
    assert_int_equal(a->status, 503);
    assert_non_null(memmem(a->body.ptr, a->body.len, "index_building", 14));
    assert_int_equal(share(&f, 3)->status, 400);
    a = share(&f, 4);
    assert_int_equal(a->status, 200);
    assert_memory_equal(a->body.ptr, BUILDING, sizeof BUILDING);
    for (uint32_t i = 0; i < 3; i++) {
        while (partition_build_step(f.parts[i]->partition, 100)) {
        }
    }
    caller = f.world.host;
    f.world.table.call = on_call;
    f.map.nodes = nodes;
    f.map.node_count = 2;
    f.placements[2].leader = 1;
    f.placements[2].replica_count = 2;
    f.placements[2].isr_count = 0; /* so that this server cannot answer alone */
    a = fuzz_ask(&f, "items.query", QUERY, kvs_slice("", 0), NULL);
    assert_int_equal(a->status, 503);
    assert_non_null(memmem(a->body.ptr, a->body.len, "index_building", 14));
    fuzz_service_close(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_query__index_being_built__says_so_at_once),
        cmocka_unit_test(test_lists__many_expired_items__passed_in_rounds),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
