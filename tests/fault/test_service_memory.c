/* SPDX-License-Identifier: MIT
 *
 * service-storage when an allocation fails while a request is served: each one in turn, once or
 * permanently. The response is 507, or the same as without the failure. A write took effect if and
 * only if its response says so. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "fuzz_service.h"

#define N_MAX 10000u
#define JSON  "application/json"

static const char ITEMS[] = "[{\"op\":\"put\",\"key\":\"a\",\"value\":\"{\\\"color\\\":\\\"red\\\"}"
                            "\",\"indexes\":{\"tag\":\"x\","
                            "\"size\":1}},{\"op\":\"put\",\"key\":\"b\",\"value\":\"2\","
                            "\"indexes\":{\"tag\":[\"x\",\"y\"]}},"
                            "{\"op\":\"put\",\"key\":\"c\",\"value\":\"3\",\"ttl\":\"1h\"}]";

struct step {
    const char *method, *params[10], *body;
    uint32_t status; /* without a failure */
};

static const struct step FILL = {"items.batch", {"table", "t", NULL}, ITEMS, 200};

static struct kvs_slice body_of(const struct step *s)
{
    return kvs_slice_str(s->body == NULL ? "" : s->body);
}

static uint32_t ask(struct fuzz_service *f, const struct step *s)
{
    const struct kvs_mock_answer *a = fuzz_ask(f, s->method, s->params, body_of(s), JSON);

    if (a->status == 507 || a->status >= 400) {
        assert_true(a->body.len > 0 && a->body.ptr[0] == '{');
    }
    return a->status;
}

/* The committed version of a key as one number, or 0 if it does not exist. */
static uint64_t version_of(struct fuzz_service *f, const char *key, const char *partition_key)
{
    uint64_t sum = 0;

    for (uint32_t i = 0; i < 3; i++) {
        struct item_view v;

        if (partition_get(f->table.parts[i]->partition, kvs_slice_str(key),
                          kvs_slice_str(partition_key), READ_COMMITTED, &v)) {
            sum += v.version.offset + 1;
        }
    }
    return sum;
}

/* One request with a failure. Returns whether an allocation failed. */
static int run(const struct step *s, const char *key, uint64_t n, int once)
{
    struct fuzz_service f;
    uint32_t status;
    uint64_t before;
    int fired;

    fuzz_service_open(&f);
    assert_int_equal(ask(&f, &FILL), 200);
    before = version_of(&f, key, key);
    kvs_mock_fail_alloc(f.world.mock, n, once);
    status = ask(&f, s);
    fired = kvs_mock_fault_fired(f.world.mock);
    kvs_mock_fail_alloc(f.world.mock, 0, 0);
    if (status != s->status) {
        assert_true(fired);
        assert_true(status == 507 || status == 503);
        assert_true(version_of(&f, key, key) == before);
    }
    assert_int_equal(ask(&f, &FILL), 200);
    fuzz_service_close(&f); /* checks that indexes equal their items and that nothing is left */
    return fired;
}

static void sweep(const struct step *s, const char *key)
{
    for (int once = 0; once < 2; once++) {
        uint64_t n = 1;

        while (run(s, key, n, once)) {
            n++;
            assert_true(n < N_MAX);
        }
        assert_true(n > 1);
    }
}

static void test_memory__writes__answered_and_true(void **state)
{
    /* Single writes with all their parameters. */
    static const struct step STEPS[] = {
        {"items.put",
         {"table", "t", "key", "a", "KVS-Index", "tag=new", "Idempotency-Key", "k", NULL},
         "{\"color\":[\"blue\",\"green\"],\"stats\":{\"n\":1e3}}",
         204},
        {"items.put", {"table", "t", "key", "a", "ttl", "1h", "If-Match", "*", NULL}, "v", 204},
        {"items.put", {"table", "t", "key", "new", NULL}, "{\"color\":\"x\"}", 201},
        {"items.delete", {"table", "t", "key", "a", "Idempotency-Key", "k", NULL}, NULL, 204},
    };

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(STEPS); i++) {
        sweep(&STEPS[i], STEPS[i].params[3]);
    }
}

static void test_memory__reads__answered(void **state)
{
    /* Items, changes, and lists and queries in both formats. */
    static const struct step STEPS[] = {
        {"items.get", {"table", "t", "key", "a", NULL}, NULL, 200},
        {"items.get", {"table", "t", "key", "a", "format", "envelope", NULL}, NULL, 200},
        {"items.get", {"table", "t", "key", "nobody", "wait", "20ms", NULL}, NULL, 404},
        {"items.list", {"table", "t", "limit", "2", NULL}, NULL, 200},
        {"items.list",
         {"table", "t", "Accept", "application/x-ndjson", "limit", "1", NULL},
         NULL,
         200},
        {"items.query", {"table", "t", "index", "tag", "eq", "x", "limit", "1", NULL}, NULL, 200},
        {"items.query",
         {"table", "t", "index", "size", "from", "0", "order", "desc", NULL},
         NULL,
         200},
        {"items.changes", {"table", "t", "after", "start", NULL}, NULL, 200},
        {"items.changes", {"table", "t", "after", "start", "max_bytes", "1", NULL}, NULL, 200},
        {"items.changes", {"table", "t", "prefix", "b", "wait", "20ms", NULL}, NULL, 200},
        {"storage.status", {"table", "1", NULL}, NULL, 200},
    };

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(STEPS); i++) {
        sweep(&STEPS[i], "a");
    }
}

#define TEXT_SIZE 16384u
#define LONG_SIZE 3000u /* more than the first piece of a request's memory */

/* Sends a request to a new server, whose nth allocation then fails (0: none). Returns whether that
 * has happened. text receives the status, the headers and the body. */
static int respond(const struct step *s, uint64_t n, int once, char text[TEXT_SIZE])
{
    const struct kvs_mock_answer *a;
    struct fuzz_service f;
    int fired, len;

    fuzz_service_open(&f);
    assert_int_equal(ask(&f, &FILL), 200);
    kvs_mock_fail_alloc(f.world.mock, n, once);
    a = fuzz_ask(&f, s->method, s->params, body_of(s), JSON);
    fired = kvs_mock_fault_fired(f.world.mock);
    kvs_mock_fail_alloc(f.world.mock, 0, 0);
    len = snprintf(text, TEXT_SIZE, "%u\n", a->status);
    for (uint32_t i = 0; i < a->header_count; i++) {
        len += snprintf(text + len, TEXT_SIZE - (size_t)len, "%s: %s\n", a->headers[i].name,
                        a->headers[i].value);
    }
    len += snprintf(text + len, TEXT_SIZE - (size_t)len, "%.*s", (int)a->body.len, a->body.ptr);
    assert_in_range(len, 1, TEXT_SIZE - 1);
    fuzz_service_close(&f);
    return fired;
}

/* A page never lacks anything, and never has items that were not asked for. */
static void test_memory__pages__whole_or_refused(void **state)
{
    static const struct step STEPS[] = {
        {"items.list", {"table", "t", "limit", "2", NULL}, NULL, 200},
        {"items.list",
         {"table", "t", "limit", "1", "Accept", "application/x-ndjson", NULL},
         NULL,
         200},
        {"items.query", {"table", "t", "index", "tag", "eq", "y", NULL}, NULL, 200},
        {"items.query", {"table", "t", "index", "tag", "from", "y", NULL}, NULL, 200},
        {"items.query", {"table", "t", "index", "tag", "to", "y", NULL}, NULL, 200},
        {"items.changes", {"table", "t", "after", "start", NULL}, NULL, 200},
    };
    char expected[TEXT_SIZE], text[TEXT_SIZE];

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(STEPS); i++) {
        (void)respond(&STEPS[i], 0, 0, expected);
        for (int once = 0; once < 2; once++) {
            for (uint64_t n = 1; respond(&STEPS[i], n, once, text); n++) {
                if (strncmp(text, "50", 2) != 0) {
                    assert_string_equal(text, expected);
                }
            }
        }
    }
}

/* Clients repeat a request that failed for lack of memory, but not one that is malformed. */
static void test_memory__requests__not_called_malformed(void **state)
{
    static char index[LONG_SIZE + 1] = "tag=", escaped[LONG_SIZE + 1], coded[LONG_SIZE + 1];
    const struct step steps[] = {
        {"items.put", {"table", "t", "key", "a", "KVS-Index", index, NULL}, "v", 204},
        {"items.batch", {"table", "t", NULL}, escaped, 200},
        {"items.batch", {"table", "t", NULL}, coded, 200},
    };
    char text[TEXT_SIZE];

    (void)state;
    memset(index + 4, 'x', LONG_SIZE - 4);
    for (size_t at = 500; at < LONG_SIZE;
         at += 500) { /* as several values, which the index holds */
        (void)snprintf(index + at, 6, ",tag=");
        index[at + 5] = 'y';
    }
    (void)snprintf(escaped, sizeof escaped,
                   "[{\"op\":\"put\",\"key\":\"a\",\"value\":\"\\n%0*d\"}]", (int)LONG_SIZE - 50,
                   0);
    (void)snprintf(coded, sizeof coded,
                   "[{\"op\":\"put\",\"key\":\"a\",\"value_base64\":\"%0*d\"}]",
                   (int)LONG_SIZE / 8 * 4, 0);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(steps); i++) {
        for (uint64_t n = 1; respond(&steps[i], n, 1, text); n++) {
            if (strncmp(text, "400", 3) == 0 || strstr(text, "\"status\":400") != NULL) {
                fail_msg("step %zu, n %u: %s", i, (unsigned)n, text);
            }
        }
    }
}

/* ---- backups --------------------------------------------------------------------------------- */

static const char *header_of(const struct kvs_mock_answer *a, const char *name)
{
    for (uint32_t i = 0; i < a->header_count; i++) {
        if (strcmp(a->headers[i].name, name) == 0) {
            return a->headers[i].value;
        }
    }
    return NULL;
}

/* Starts the backup of a partition, and sets the cursor of its first page. */
static void backup_start(struct fuzz_service *f, const char *partition, char cursor[64])
{
    const char *params[] = {"table", "t", "partition", partition, NULL};
    const struct kvs_mock_answer *a;
    const char *at;

    do {
        a = fuzz_ask(f, "backup.begin", params, kvs_slice("", 0), NULL);
    } while (a->status == 507);
    assert_int_equal(a->status, 201);
    at = memmem(a->body.ptr, a->body.len, "\"cursor\":\"", 10);
    assert_non_null(at);
    (void)snprintf(cursor, 64, "%.*s", (int)strcspn(at + 10, "\""), at + 10);
}

/* Backs up a partition, as a client that repeats what failed. Returns the number of its items. */
static uint32_t back_up(struct fuzz_service *f, const char *partition)
{
    char cursor[64];
    const char *params[] = {"table", "t", "partition", partition, "cursor", cursor, NULL};
    uint32_t items = 0;

    backup_start(f, partition, cursor);
    while (cursor[0] != '\0') {
        const struct kvs_mock_answer *a =
            fuzz_ask(f, "backup.page", params, kvs_slice("", 0), NULL);
        const char *next = header_of(a, "KVS-Next");

        if (a->status == 404) {
            backup_start(f, partition, cursor);
            items = 0;
        } else if (a->status != 507) {
            assert_int_equal(a->status, 200);
            for (size_t i = 0; i < a->body.len; i++) {
                items += a->body.ptr[i] == '\n';
            }
            (void)snprintf(cursor, sizeof cursor, "%s", next == NULL ? "" : next);
        }
    }
    return items;
}

/* A backup that seems complete has every item, whichever allocation failed. */
static void test_memory__backup__has_every_item(void **state)
{
    int fired = 1;

    (void)state;
    for (uint64_t n = 1; fired; n++) {
        struct fuzz_service f;

        fuzz_service_open(&f);
        assert_int_equal(ask(&f, &FILL), 200);
        kvs_mock_fail_alloc(f.world.mock, n, 1);
        assert_int_equal(back_up(&f, "0") + back_up(&f, "1") + back_up(&f, "2"), 3);
        fired = kvs_mock_fault_fired(f.world.mock);
        kvs_mock_fail_alloc(f.world.mock, 0, 0);
        fuzz_service_close(&f);
    }
}

static void test_memory__atomic_batch__all_or_nothing(void **state)
{
    /* The results may be lost if memory runs out. Then the response says that the operations took
     * effect. */
    static const struct step STEP = {
        "items.batch",
        {"table", "t", "atomic", "true", "Idempotency-Key", "k", NULL},
        "[{\"op\":\"put\",\"key\":\"p\",\"partition_key\":\"z\",\"value\":\"{\\\"color\\\":"
        "\\\"q\\\"}\"},"
        "{\"op\":\"put\",\"key\":\"q\",\"partition_key\":\"z\",\"value\":\"2\",\"indexes\":{"
        "\"tag\":"
        "\"w\"}},{\"op\":\"get\",\"key\":\"p\",\"partition_key\":\"z\"}]",
        200};

    (void)state;
    for (int once = 0; once < 2; once++) {
        uint64_t n = 1;

        for (int fired = 1; fired; n++) {
            struct fuzz_service f;
            const struct kvs_mock_answer *a;
            int there, applied;

            fuzz_service_open(&f);
            kvs_mock_fail_alloc(f.world.mock, n, once);
            a = fuzz_ask(&f, STEP.method, STEP.params, body_of(&STEP), JSON);
            fired = kvs_mock_fault_fired(f.world.mock);
            kvs_mock_fail_alloc(f.world.mock, 0, 0);
            there = (version_of(&f, "p", "z") != 0) + (version_of(&f, "q", "z") != 0);
            assert_true(there == 0 || there == 2);
            applied = a->status == 200
                          ? memmem(a->body.ptr, a->body.len, "\"status\":201", 12) != NULL
                          : memmem(a->body.ptr, a->body.len, "\"outcome\":\"applied\"", 19) != NULL;
            if ((there == 2) != applied) {
                fail_msg("n %u: %d items, but: %.*s", (unsigned)n, there, (int)a->body.len,
                         a->body.ptr);
            }
            fuzz_service_close(&f);
        }
        assert_true(n > 5);
    }
}

/* ---- another server -------------------------------------------------------------------------- */

static const struct kvs_host *caller;
static uint32_t executed; /* number of batches that the other server has executed */

/* The other server has created all items. */
static void on_answer(struct kvs_task *task)
{
    static const char CREATED[] = ",{\"status\":201}";
    static char text[512];
    struct kvs_call *call = KVS_CONTAINER_OF(task, struct kvs_call, task);
    const char *at = call->body.ptr, *end = at + call->body.len;
    size_t len = 0;

    while ((at = memmem(at, (size_t)(end - at), "\"op\"", 4)) != NULL) {
        memcpy(text + len, CREATED, sizeof CREATED);
        len += sizeof CREATED - 1;
        at++;
    }
    text[0] = '[';
    text[len] = ']';
    executed++;
    call->status = 200;
    call->reply = kvs_slice(text, len + 1);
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

/* If another server has executed a part of a batch, a response without results never says that
 * nothing was applied. */
static void test_memory__batch_of_two_servers__outcome_is_true(void **state)
{
    static const struct step BATCH = {"items.batch",
                                      {"table", "t", NULL},
                                      "[{\"op\":\"put\",\"key\":\"a\",\"value\":\"1\"},{\"op\":"
                                      "\"put\",\"key\":\"b\",\"value\":\"1\"},"
                                      "{\"op\":\"put\",\"key\":\"c\",\"value\":\"1\"},{\"op\":"
                                      "\"put\",\"key\":\"d\",\"value\":\"1\"},"
                                      "{\"op\":\"get\",\"key\":\"e\"},{\"op\":\"get\",\"key\":"
                                      "\"f\"},{\"op\":\"get\",\"key\":\"g\"}]",
                                      200};
    int fired = 1;
    uint32_t refused = 0;

    (void)state;
    for (uint64_t n = 1; fired; n++) {
        struct map_node nodes[2] = {{.id = "mock-1"}, {.id = "b", .peer = "http://b"}};
        const struct kvs_mock_answer *a;
        struct fuzz_service f;

        fuzz_service_open(&f);
        f.map.nodes = nodes;
        f.map.node_count = 2;
        for (uint32_t i = 0; i < 2; i++) {
            f.placements[i].leader = 1;
            f.placements[i].replica_count = 2;
        }
        caller = f.world.host;
        f.world.table.call = on_call;
        executed = 0;
        kvs_mock_fail_alloc(f.world.mock, n, 0);
        a = fuzz_ask(&f, BATCH.method, BATCH.params, body_of(&BATCH), JSON);
        fired = kvs_mock_fault_fired(f.world.mock);
        kvs_mock_fail_alloc(f.world.mock, 0, 0);
        if (a->status != 200 && executed > 0) {
            assert_null(memmem(a->body.ptr, a->body.len, "not_applied", 11));
            refused++;
        }
        fuzz_service_close(&f);
    }
    assert_true(refused > 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_memory__writes__answered_and_true),
        cmocka_unit_test(test_memory__reads__answered),
        cmocka_unit_test(test_memory__pages__whole_or_refused),
        cmocka_unit_test(test_memory__requests__not_called_malformed),
        cmocka_unit_test(test_memory__backup__has_every_item),
        cmocka_unit_test(test_memory__atomic_batch__all_or_nothing),
        cmocka_unit_test(test_memory__batch_of_two_servers__outcome_is_true),
    };

    fuzz_memory_of_mock = 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
