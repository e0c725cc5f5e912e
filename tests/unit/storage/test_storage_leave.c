/* SPDX-License-Identifier: MIT
 *
 * The storage service on the fake host: replicas and tables that a node no longer has. */
#include "storage_node.h"

/* When a replica is moved away, its memory is freed and its journal is deleted. If it returns it is
 * empty, also after a restart, and the other partition has lost nothing. */
static void test_leave__moved_away_and_back__begins_anew(void **state)
{
    (void)state;
    for (int how = 0; how < 3;
         how++) { /* without a restart, after an orderly one, after a power failure */
        struct world *w = world_new();
        int here, kept;
        uint64_t full, part;

        map_set(w, 1, "", BOTH_HERE);
        node_start(w);
        fill(w, "t1", 201);
        full = kvs_mock_memory(w->mock, "storage.items");
        map_set(w, 1, "", AWAY(1, 0, 2) "," ALONE(1, 1, 1));
        part = kvs_mock_memory(w->mock, "storage.items");
        kept = answered(w, "t1", 200);
        assert_true(kept > 0 && kept < 20 && part > 0 && part < full);
        assert_int_equal(answered(w, "t1", 502), 20 - kept); /* forwarded to b */
        if (how == 1) {
            node_stop(w);
        } else if (how == 2) {
            node_kill(w);
        }
        if (how > 0) {
            node_start(w);
            assert_int_equal(answered(w, "t1", 200), kept);
        }
        map_set(w, 1, "", ALONE(1, 0, 3) "," ALONE(1, 1, 1));
        assert_int_equal(answered(w, "t1", 200), kept);
        assert_int_equal(answered(w, "t1", 404), 20 - kept);
        here = ask(w, "items.put", PARAMS("table", "t1", "key", "fresh"), "v") == 201;
        assert_true(here);
        node_stop(w);
        node_start(w);
        assert_int_equal(answered(w, "t1", 200), kept);
        assert_int_equal(ask(w, "items.get", PARAMS("table", "t1", "key", "fresh"), NULL), 200);
        world_free(w);
    }
}

/* Replicas and tables that a node lost while it was down are deleted at its start and do not
 * return. */
static void test_leave__while_down__cleaned_up_at_the_start(void **state)
{
    (void)state;
    for (int how = 0; how < 2; how++) {
        struct world *w = world_new();
        int kept;

        map_set(w, 2, "", BOTH_HERE "," ALONE(2, 0, 1) "," ALONE(2, 1, 1));
        node_start(w);
        fill(w, "t1", 201);
        fill(w, "t2", 201);
        if (how == 0) {
            node_stop(w);
        } else {
            node_kill(w);
        }
        map_set(w, 1, "", AWAY(1, 0, 2) "," ALONE(1, 1, 1));
        node_start(w);
        kept = answered(w, "t1", 200);
        assert_true(kept > 0 && kept < 20);
        assert_int_equal(ask(w, "items.get", PARAMS("table", "t2", "key", "k1"), NULL), 404);
        /* It starts again without having been written to: nothing is recovered. */
        node_stop(w);
        map_set(w, 1, "", ALONE(1, 0, 3) "," ALONE(1, 1, 1));
        node_start(w);
        assert_int_equal(answered(w, "t1", 200), kept);
        assert_int_equal(answered(w, "t1", 404), 20 - kept);
        world_free(w);
    }
}

/* A metadata service that never knew a table does not report it as dropped, so its data stays. */
static void test_leave__unknown_to_the_metadata__stays_on_disk(void **state)
{
    struct world *w = world_new();

    (void)state;
    map_set(w, 2, "", BOTH_HERE "," ALONE(2, 0, 1) "," ALONE(2, 1, 1));
    node_start(w);
    fill(w, "t2", 201);
    node_stop(w);
    w->next_table_id = 2;
    map_set(w, 1, "", BOTH_HERE);
    node_start(w);
    assert_int_equal(answered(w, "t2", 404), 20);
    (void)kvs_mock_run(w->mock, 5000);
    node_stop(w);
    w->next_table_id = 3;
    map_set(w, 2, "", BOTH_HERE "," ALONE(2, 0, 2) "," ALONE(2, 1, 2));
    node_start(w);
    assert_int_equal(answered(w, "t2", 200), 20);
    world_free(w);
}

/* A replica that returns before the former one is deleted waits for that, and requests are answered
 * with a retry. Then it starts empty. */
static void test_leave__back_too_soon__waits(void **state)
{
    struct world *w = world_new();
    int kept;

    (void)state;
    map_set(w, 1, "", BOTH_HERE);
    node_start(w);
    fill(w, "t1", 201);
    kvs_mock_disk_limit(w->mock, 1); /* full: the journal cannot record that the stream is void */
    map_set(w, 1, "", AWAY(1, 0, 2) "," ALONE(1, 1, 1));
    kept = answered(w, "t1", 200);
    map_set(w, 1, "", ALONE(1, 0, 3) "," ALONE(1, 1, 1));
    map_set(w, 1, "", AWAY(1, 0, 4) "," ALONE(1, 1, 1)); /* and again */
    map_set(w, 1, "", ALONE(1, 0, 5) "," ALONE(1, 1, 1));
    assert_int_equal(answered(w, "t1", 200), kept);
    for (int i = 0; i < 20; i++) {
        char key[16];

        (void)snprintf(key, sizeof key, "k%d", i);
        if (ask(w, "items.get", PARAMS("table", "t1", "key", key), NULL) != 200) {
            assert_int_equal(w->a->status, 503);
            assert_true(said(w, "\"retryable\":true"));
        }
    }
    (void)kvs_mock_run(w->mock, 1000);
    assert_true(kvs_mock_metric(w->mock, "kvs_storage_full_partitions") > 0);
    kvs_mock_disk_limit(w->mock, 0);
    (void)kvs_mock_run(w->mock, 3000);
    assert_int_equal(kvs_mock_metric(w->mock, "kvs_storage_full_partitions"), 0);
    assert_int_equal(answered(w, "t1", 200), kept);
    assert_int_equal(answered(w, "t1", 404), 20 - kept);
    assert_int_equal(ask(w, "items.put", PARAMS("table", "t1", "key", "fresh"), "v"), 201);
    world_free(w);
}

/* A write that waits for followers when its replica is removed gets the outcome "unknown". If a
 * table is dropped, its leaderships are gone, so the node can stop immediately. */
static void test_leave__while_a_write_waits__answered(void **state)
{
    static const char BOTH[] =
        P(1, 0, "mock-1", 1, ME "," B, ME "," B) "," P(1, 1, "mock-1", 1, ME "," B, ME "," B);

    (void)state;
    for (int tables = 0; tables < 2; tables++) {
        struct world *w = world_new();

        map_set(w, 1, "", BOTH);
        node_start(w);
        map_text(w, w->next, sizeof w->next, tables, "",
                 tables == 0 ? "" : AWAY(1, 0, 2) "," AWAY(1, 1, 2));
        w->next_in = 20; /* about a second */
        assert_int_equal(ask(w, "items.put", PARAMS("table", "t1", "key", "k"), "v"), 504);
        assert_true(said(w, "\"outcome\":\"unknown\""));
        (void)kvs_mock_run(w->mock, 500);
        assert_true(kvs_mock_memory(w->mock, "storage.items") == 0);
        assert_int_equal(ask(w, "items.put", PARAMS("table", "t1", "key", "k"), "v"),
                         tables == 0 ? 404 : 502);
        node_stop(w);
        assert_true(w->heartbeats < 10); /* it did not wait until it led nothing */
        world_free(w);
    }
}

/* A metadata service of another cluster knows nothing about the data here, so nothing is deleted.
 */
static void test_leave__foreign_cluster__keeps_everything(void **state)
{
    struct world *w = world_new();

    (void)state;
    map_set(w, 1, "", BOTH_HERE);
    node_start(w);
    fill(w, "t1", 201);
    node_stop(w);
    w->cluster = "c2";
    map_set(w, 0, "", "");
    node_start(w);
    assert_non_null(strstr(kvs_mock_not_ready(w->mock, "data"), "belongs to cluster 'c1'"));
    assert_int_equal(ask(w, "items.get", PARAMS("table", "t1", "key", "k1"), NULL), 503);
    node_stop(w);
    w->cluster = "c1";
    map_set(w, 1, "", BOTH_HERE);
    node_start(w);
    assert_int_equal(answered(w, "t1", 200), 20);
    w->cluster = "c2"; /* while it is running */
    map_set(w, 0, "", "");
    assert_int_equal(answered(w, "t1", 200), 20);
    w->cluster = "c1";
    map_set(w, 1, "", ALONE(1, 0, 1) "," AWAY(1, 1, 2));
    assert_in_range(answered(w, "t1", 502), 1, 19);
    world_free(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_leave__moved_away_and_back__begins_anew),
        cmocka_unit_test(test_leave__while_down__cleaned_up_at_the_start),
        cmocka_unit_test(test_leave__unknown_to_the_metadata__stays_on_disk),
        cmocka_unit_test(test_leave__back_too_soon__waits),
        cmocka_unit_test(test_leave__while_a_write_waits__answered),
        cmocka_unit_test(test_leave__foreign_cluster__keeps_everything),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
