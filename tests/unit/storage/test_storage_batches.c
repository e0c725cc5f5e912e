/* SPDX-License-Identifier: MIT
 *
 * Batches of clients on the fake host: waiting, repetition, fairness and memory. */
#include "storage_node.h"

static void test_batch__leader_comes_late__waits_for_it(void **state)
{
    struct world *w = world_new();
    struct kvs_buf ops;

    (void)state;
    map_set(w, 1, "", ALONE(1, 0, 1) "," P(1, 1, "", 1, ME "," B, ME "," B));
    node_start(w);
    map_text(w, w->next, sizeof w->next, 1, "",
             ALONE(1, 0, 1) "," P(1, 1, "mock-1", 2, ME "," B, ME));
    w->next_in = 5;
    kvs_buf_init(&ops, kvs_mock_host(w->mock), &test_memory);
    for (int i = 0; i < 20; i++) {
        kvs_buf_printf(&ops, "%c{\"op\":\"add\",\"key\":\"k%d\"}", i == 0 ? '[' : ',', i);
    }
    kvs_buf_append(&ops, "]", 2);
    assert_int_equal(ask(w, "items.batch", PARAMS("table", "t1"), ops.ptr), 200);
    assert_false(said(w, "problem"));
    kvs_buf_fini(&ops);
    for (int i = 0; i < 20; i++) {
        char key[16];

        (void)snprintf(key, sizeof key, "k%d", i);
        assert_int_equal(ask(w, "items.get", PARAMS("table", "t1", "key", key), NULL), 200);
        assert_true(said(w, "1") && w->a->body.len == 1);
    }
    world_free(w);
}

static void keep_success(void *arg, const struct kvs_mock_answer *answer)
{
    assert_int_equal(answer->status, 200);
    assert_null(memmem(answer->body.ptr, answer->body.len, "problem", 7));
    *(int *)arg = 1;
}

/* The next leader truncated what the first attempt added, then this node leads again. The amount is
 * added once. */
static void test_batch__add_that_was_undone__counts_once(void **state)
{
    struct world *w = world_new();
    int done = 0;
    struct kvs_mock_ask batch = {.method = "items.batch",
                                 .params = PARAMS("table", "t1"),
                                 .content_type = "application/json",
                                 .cb = keep_success,
                                 .arg = &done};
    struct kvs_buf ops;

    (void)state;
    map_set(w, 1, "", ALONE(1, 0, 1) "," P(1, 1, "mock-1", 1, ME "," B, ME "," B));
    node_start(w);
    kvs_buf_init(&ops, kvs_mock_host(w->mock), &test_memory);
    for (int i = 0; i < 40; i++) {
        kvs_buf_printf(&ops, "%c{\"op\":\"add\",\"key\":\"k%d\"}", i == 0 ? '[' : ',', i / 2);
    }
    kvs_buf_append(&ops, "]", 2);
    batch.body = kvs_slice_str(ops.ptr);
    assert_int_equal(kvs_mock_ask(w->mock, &batch), 0);
    (void)kvs_mock_run(w->mock, 100);
    w->end = 1;
    w->hw = 1000;
    map_text(w, w->map, sizeof w->map, 1, "",
             ALONE(1, 0, 1) "," P(1, 1, "b", 2, ME "," B, ME "," B));
    map_text(w, w->next, sizeof w->next, 1, "",
             ALONE(1, 0, 1) "," P(1, 1, "mock-1", 3, ME "," B, ME));
    w->next_in = 8;
    kvs_mock_run_until(w->mock, &done);
    kvs_buf_fini(&ops);
    for (int i = 0; i < 20; i++) {
        char key[16];

        (void)snprintf(key, sizeof key, "k%d", i);
        assert_int_equal(ask(w, "items.get", PARAMS("table", "t1", "key", key), NULL), 200);
        assert_true(said(w, "2") && w->a->body.len == 1);
    }
    world_free(w);
}

static void count_answer(void *arg, const struct kvs_mock_answer *answer)
{
    uint32_t *answered = arg;

    assert_true(answer->status == 200 || answer->status == 404);
    ++*answered;
}

/* A large batch is parsed and rendered in slices, so that others are served in between. Nothing
 * waits for the journal here. */
static void test_batch__large__others_have_their_turn(void **state)
{
    static const char *const FORMS[] = {"application/json", "application/x-ndjson"};

    (void)state;
    for (int form = 0; form < 2; form++) {
        struct world *w = world_new();
        struct kvs_mock_ask batch = {.method = "items.batch",
                                     .params = PARAMS("table", "t1"),
                                     .content_type = FORMS[form],
                                     .cb = count_answer},
                            get = {.method = "items.get",
                                   .params = PARAMS("table", "t1", "key", "k"),
                                   .cb = count_answer};
        uint32_t batches = 0, gets = 0, asked = 0;
        struct kvs_buf ops;

        map_set(w, 1, "", BOTH_HERE);
        node_start(w);
        kvs_buf_init(&ops, kvs_mock_host(w->mock), &test_memory);
        kvs_buf_append_str(&ops, form == 0 ? "[" : "");
        for (int i = 0; i < 5000; i++) {
            kvs_buf_printf(&ops, "%s{\"op\":\"get\",\"key\":\"k%d\"}",
                           i == 0      ? ""
                           : form == 0 ? ","
                                       : "\n",
                           i);
        }
        kvs_buf_append_str(&ops, form == 0 ? "]" : "");
        batch.body = kvs_buf_slice(&ops);
        batch.arg = &batches;
        get.arg = &gets;
        assert_int_equal(kvs_mock_ask(w->mock, &batch), 0);
        while (batches == 0) {
            if (asked == gets) {
                assert_int_equal(kvs_mock_ask(w->mock, &get), 0);
                asked++;
            }
            assert_true(kvs_mock_step(w->mock));
        }
        assert_true(gets >= 20); /* ten slices for parsing, ten for rendering */
        kvs_buf_fini(&ops);
        (void)kvs_mock_run(w->mock, 10);
        world_free(w);
    }
}

static void keep_status(void *arg, const struct kvs_mock_answer *answer)
{
    uint32_t *status = arg;

    *status = answer->status;
}

/* The operations of one partition are written in slices, too. In between, others see the first of
 * these items but not the last. */
static void test_batch__large_in_one_partition__others_have_their_turn(void **state)
{
    struct world *w = world_new();
    struct kvs_mock_ask batch = {.method = "items.batch",
                                 .params = PARAMS("table", "t1"),
                                 .content_type = "application/json",
                                 .cb = keep_status},
                        get = {.method = "items.get", .cb = keep_status};
    uint32_t answered = 0, first = 0, last = 0, between = 0;
    struct kvs_buf ops;

    (void)state;
    map_set(w, 1, "", BOTH_HERE);
    node_start(w);
    kvs_buf_init(&ops, kvs_mock_host(w->mock), &test_memory);
    for (int i = 0; i < 5000; i++) {
        kvs_buf_printf(&ops,
                       "%c{\"op\":\"put\",\"key\":\"k%d\",\"partition_key\":\"p\",\"value\":\"\"}",
                       i == 0 ? '[' : ',', i);
    }
    kvs_buf_append_str(&ops, "]");
    batch.body = kvs_buf_slice(&ops);
    batch.arg = &answered;
    assert_int_equal(kvs_mock_ask(w->mock, &batch), 0);
    while (answered == 0) {
        first = last = 0;
        get.params =
            PARAMS("table", "t1", "key", "k0", "partition_key", "p", "read", "uncommitted");
        get.arg = &first;
        assert_int_equal(kvs_mock_ask(w->mock, &get), 0);
        while (first == 0) {
            assert_true(kvs_mock_step(w->mock));
        }
        get.params =
            PARAMS("table", "t1", "key", "k4999", "partition_key", "p", "read", "uncommitted");
        get.arg = &last;
        assert_int_equal(kvs_mock_ask(w->mock, &get), 0);
        while (last == 0) {
            assert_true(kvs_mock_step(w->mock));
        }
        between += first == 200 && last == 404;
    }
    assert_int_equal(answered, 200);
    assert_true(between > 0);
    kvs_buf_fini(&ops);
    world_free(w);
}

/* An operation may consist of nothing but errors. The first one is reported, and the others cost no
 * memory. */
static void test_batch__mistakes_without_end__told_of_the_first(void **state)
{
    struct world *w = world_new();
    struct kvs_buf ops;

    (void)state;
    map_set(w, 1, "", BOTH_HERE);
    node_start(w);
    kvs_buf_init(&ops, kvs_mock_host(w->mock), &test_memory);
    kvs_buf_append_str(&ops, "[{\"op\":\"get\"");
    for (int i = 0; i < 200000; i++) {
        kvs_buf_append_str(&ops, i % 2 == 0 ? ",\"keyy\":1" : ",\"op\":1");
    }
    kvs_buf_append(&ops, "}]", 3);
    kvs_mock_fail_alloc(w->mock, 12, 1); /* requests start with 2 KiB and double it */
    assert_int_equal(ask(w, "items.batch", PARAMS("table", "t1"), ops.ptr), 200);
    assert_false(kvs_mock_fault_fired(w->mock));
    kvs_mock_fail_alloc(w->mock, 0, 1);
    assert_true(said(w, "unknown member 'keyy'. Did you mean 'key'?"));
    kvs_buf_fini(&ops);
    world_free(w);
}

/* Short requests may ask for much data. Together they get what the node has memory for; the others
 * are told to retry, and then succeed. */
static void test_batch__many_ask_for_much__memory_is_bounded(void **state)
{
    enum { BATCHES = 24, GETS = 48 };
    struct world *w = world_new();
    struct kvs_mock_ask batch = {.method = "items.batch",
                                 .params = PARAMS("table", "t1"),
                                 .content_type = "application/json",
                                 .cb = count_answer};
    uint32_t answered = 0;
    uint64_t now, peak = 0;
    struct kvs_buf value, ops;

    (void)state;
    map_set(w, 1, "", BOTH_HERE);
    node_start(w);
    kvs_buf_init(&value, kvs_mock_host(w->mock), &test_memory);
    kvs_buf_init(&ops, kvs_mock_host(w->mock), &test_memory);
    for (int i = 0; i < 1 << 14; i++) {
        kvs_buf_append_str(&value, "0123456789abcdef");
    }
    kvs_buf_append(&value, "", 1);
    assert_int_equal(ask(w, "items.put", PARAMS("table", "t1", "key", "k"), value.ptr), 201);
    for (int i = 0; i < GETS; i++) {
        kvs_buf_printf(&ops, "%c{\"op\":\"get\",\"key\":\"k\"}", i == 0 ? '[' : ',');
    }
    kvs_buf_append(&ops, "]", 2);
    batch.body = kvs_slice_str(ops.ptr);
    batch.arg = &answered;
    for (int i = 0; i < BATCHES; i++) {
        assert_int_equal(kvs_mock_ask(w->mock, &batch), 0);
    }
    while (answered < BATCHES) {
        assert_true(kvs_mock_step(w->mock));
        now = kvs_mock_memory(w->mock, "request.arena") +
              kvs_mock_memory(w->mock, "storage.client_batches");
        peak = now > peak ? now : peak;
    }
    assert_in_range(peak, 64u << 20, 400u << 20); /* all of them would need 288 MiB, twice */
    assert_int_equal(ask(w, "items.batch", PARAMS("table", "t1"), ops.ptr), 200);
    assert_false(said(w, "problem"));
    kvs_buf_fini(&value);
    kvs_buf_fini(&ops);
    world_free(w);
}

static void test_batch__check_without_atomic__is_malformed(void **state)
{
    static const char CHECK[] = "[{\"op\":\"check\",\"key\":\"k\",\"if_present\":true}]";
    struct world *w = world_new();

    (void)state;
    map_set(w, 1, "", BOTH_HERE);
    node_start(w);
    fill(w, "t1", 201);
    assert_int_equal(ask(w, "items.batch", PARAMS("table", "t1"), CHECK), 200);
    assert_true(said(w, "\"status\":400"));
    world_free(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_batch__check_without_atomic__is_malformed),
        cmocka_unit_test(test_batch__leader_comes_late__waits_for_it),
        cmocka_unit_test(test_batch__add_that_was_undone__counts_once),
        cmocka_unit_test(test_batch__large__others_have_their_turn),
        cmocka_unit_test(test_batch__large_in_one_partition__others_have_their_turn),
        cmocka_unit_test(test_batch__mistakes_without_end__told_of_the_first),
        cmocka_unit_test(test_batch__many_ask_for_much__memory_is_bounded),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
