/* SPDX-License-Identifier: MIT
 *
 * The storage service on the fake host: responses to clients. */
#include "storage_node.h"

static void count_any(void *arg, const struct kvs_mock_answer *answer)
{
    (void)answer;
    ++*(uint32_t *)arg;
}

/* Starts a node with items, and a write of k1 that waits for a second replica. *put counts the
 * responses to it. */
static struct world *world_with_waiting_write(int min_isr, uint32_t *put)
{
    struct world *w = world_new();
    struct kvs_mock_ask ask_put = {.method = "items.put",
                                   .params = PARAMS("table", "t1", "key", "k1"),
                                   .body = kvs_slice_str("new"),
                                   .content_type = "text/plain",
                                   .cb = count_any,
                                   .arg = put};

    map_set(w, 1, "", BOTH_HERE);
    node_start(w);
    fill(w, "t1", 201);
    w->min_isr = min_isr;
    map_set(w, 1, "",
            P(1, 0, "mock-1", 1, ME "," B, ME "," B) "," P(1, 1, "mock-1", 1, ME "," B, ME "," B));
    assert_int_equal(kvs_mock_ask(w->mock, &ask_put), 0);
    (void)kvs_mock_run(w->mock, 100);
    return w;
}

/* A batch of gets answers whatever a GET could. It neither sees nor waits for a write in progress.
 */
static void test_batch__of_gets_beside_a_write_that_waits__answered(void **state)
{
    static const char GETS[] = "[{\"op\":\"get\",\"key\":\"k1\"},{\"op\":\"get\",\"key\":\"k2\"}]";
    uint32_t put = 0;
    struct world *w = world_with_waiting_write(1, &put);

    (void)state;
    assert_int_equal(ask(w, "items.get", PARAMS("table", "t1", "key", "k1"), NULL), 200);
    assert_int_equal(ask(w, "items.batch", PARAMS("table", "t1"), GETS), 200);
    assert_int_equal(put, 0);
    assert_true(said(w, "\"value\":\"v\"") && !said(w, "new") && !said(w, "problem"));
    assert_int_equal(ask(w, "items.batch", PARAMS("table", "t1", "Idempotency-Key", "once"), GETS),
                     200);
    assert_int_equal(put, 0);
    assert_false(said(w, "problem"));
    world_free(w);
}

/* A new leader does not know if its last records are committed. Without enough replicas it will not
 * learn that, so strong reads are refused immediately, with what still works. */
static void test_reads__new_leader_lacks_replicas__say_so(void **state)
{
    static const char GETS[] = "[{\"op\":\"get\",\"key\":\"k1\"}]";
    uint32_t put = 0;
    struct world *w = world_with_waiting_write(2, &put);

    (void)state;
    map_set(w, 1, "", P(1, 0, "mock-1", 2, ME "," B, ME) "," P(1, 1, "mock-1", 2, ME "," B, ME));
    assert_int_equal(ask(w, "items.get", PARAMS("table", "t1", "key", "k1"), NULL), 503);
    assert_true(said(w, "not_enough_replicas") && said(w, "read=uncommitted"));
    assert_int_equal(ask(w, "items.list", PARAMS("table", "t1"), NULL), 503);
    assert_true(said(w, "not_enough_replicas"));
    assert_int_equal(ask(w, "items.batch", PARAMS("table", "t1"), GETS), 200);
    assert_true(said(w, "not_enough_replicas"));
    assert_int_equal(
        ask(w, "items.get", PARAMS("table", "t1", "key", "k1", "read", "uncommitted"), NULL), 200);
    assert_int_equal(ask(w, "items.list", PARAMS("table", "t1", "read", "uncommitted"), NULL), 200);
    world_free(w);
}

/* If a get has to be tried again, all of its partition are. The results of the failed attempt are
 * discarded, so they do not count towards the size of the response. */
static void test_batch__gets_come_again__have_the_room_they_had(void **state)
{
    static const char GETS[] = "[{\"op\":\"get\",\"key\":\"large\",\"partition_key\":\"p\"},"
                               "{\"op\":\"get\",\"key\":\"gone\",\"partition_key\":\"p\"}]";
    struct world *w = world_new();
    uint32_t put = 0;
    struct kvs_mock_ask ask_put = {.method = "items.put",
                                   .params =
                                       PARAMS("table", "t1", "key", "gone", "partition_key", "p"),
                                   .body = kvs_slice_str("new"),
                                   .content_type = "text/plain",
                                   .cb = count_any,
                                   .arg = &put};
    char large[1001];

    (void)state;
    memset(large, 'x', sizeof large - 1);
    large[sizeof large - 1] = '\0';
    map_set(w, 1, "", BOTH_HERE);
    node_start(w);
    assert_int_equal(
        ask(w, "items.put", PARAMS("table", "t1", "key", "large", "partition_key", "p"), large),
        201);
    assert_int_equal(ask(w, "items.put",
                         PARAMS("table", "t1", "key", "gone", "partition_key", "p", "ttl", "1s"),
                         "old"),
                     201);
    map_set(w, 1, "",
            P(1, 0, "mock-1", 1, ME "," B, ME "," B) "," P(1, 1, "mock-1", 1, ME "," B, ME "," B));
    assert_int_equal(kvs_mock_ask(w->mock, &ask_put), 0);
    (void)kvs_mock_run(w->mock, 1000);
    assert_int_equal(
        ask(w, "items.batch", PARAMS("table", "t1", "atomic", "true", "max_bytes", "1500"), GETS),
        503);
    assert_false(said(w, "too_large"));
    assert_int_equal(ask(w, "items.batch", PARAMS("table", "t1", "max_bytes", "1500"), GETS), 200);
    assert_int_equal(put, 0);
    assert_true(said(w, "not_committed"));
    assert_false(said(w, "too_large"));
    world_free(w);
}

/* A list is sent as NDJSON if the client prefers that, in any valid notation. */
static void test_list__accept__as_weighed(void **state)
{
    static const struct {
        const char *accept;
        int lines;
    } CASES[] = {
        {"application/x-ndjson", 1},
        {"Application/X-NDJSON ; charset=utf-8", 1},
        {"text/html, application/x-ndjson;q=0.5", 1},
        {"application/json;q=0.2, application/x-ndjson;q=0.21", 1},
        {"application/x-ndjson, */*", 1},
        {"application/x-ndjson;q=0", 0},
        {"application/x-ndjson; Q=0.000, */*;q=0.1", 0},
        {"application/x-ndjson;q=0.5, application/json", 0},
        {"application/x-ndjsonp", 0},
        {"text/html", 0},
        {",;", 0},
        {"", 0},
    };
    struct world *w = world_new();

    (void)state;
    map_set(w, 1, "", BOTH_HERE);
    node_start(w);
    fill(w, "t1", 201);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        assert_int_equal(
            ask(w, "items.list", PARAMS("table", "t1", "Accept", CASES[i].accept), NULL), 200);
        if (said(w, "{\"items\":[") == CASES[i].lines) {
            fail_msg("Accept: %s", CASES[i].accept);
        }
    }
    world_free(w);
}

/* R16: a leader that has not committed anything yet refuses to write an item that is about to
 * expire. The error says that, and not that it does not lead. */
static void test_lead__item_expires_before_anything_is_committed__says_so(void **state)
{
    static const char *const BODIES[] = {"v", "[{\"op\":\"put\",\"key\":\"k\",\"value\":\"v\"}]"};
    static const char *const METHODS[] = {"items.put", "items.batch"};
    struct world *w = world_new();

    (void)state;
    map_set(w, 1, "", BOTH_HERE);
    node_start(w);
    assert_int_equal(ask(w, "items.put", PARAMS("table", "t1", "key", "k", "ttl", "9s"), "v"), 201);
    map_set(w, 1, "",
            P(1, 0, "mock-1", 2, ME "," B, ME "," B) "," P(1, 1, "mock-1", 2, ME "," B, ME "," B));
    for (int i = 0; i < 2; i++) {
        (void)ask(w, METHODS[i], i == 0 ? PARAMS("table", "t1", "key", "k") : PARAMS("table", "t1"),
                  BODIES[i]);
        assert_int_equal(w->a->status, i == 0 ? 503 : 200);
        assert_true(said(w, "only just become leader"));
        assert_true(said(w, "\"outcome\":\"not_applied\""));
        assert_false(said(w, "no longer leads"));
    }
    world_free(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_batch__of_gets_beside_a_write_that_waits__answered),
        cmocka_unit_test(test_reads__new_leader_lacks_replicas__say_so),
        cmocka_unit_test(test_batch__gets_come_again__have_the_room_they_had),
        cmocka_unit_test(test_list__accept__as_weighed),
        cmocka_unit_test(test_lead__item_expires_before_anything_is_committed__says_so),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
