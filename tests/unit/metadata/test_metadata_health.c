/* SPDX-License-Identifier: MIT
 *
 * What the metadata service reports as wrong with the cluster, since when, and its events. */
#include "metadata_members.h"

static const char *const IDS[] = {"a", "b", "c", "d"};

static int tells(struct world *w, const char *list, const char *subject, const char *member,
                 const char *text)
{
    const json_t *o;
    size_t i;

    json_array_foreach(json_object_get(w->body, list), i, o)
    {
        if (strcmp(json_string_value(json_object_get(o, "subject")), subject) == 0 &&
            strcmp(json_string_value(json_object_get(o, member)), text) == 0) {
            return 1;
        }
    }
    return 0;
}

/* The report contains what a node reported itself, what is wrong, since when, and the events. */
static void test_health__lost_node__is_a_reason_and_an_event(void **state)
{
    static const char FULL[] =
        ",\"stats\":{\"items\":7,\"configuration\":\"c9\",\"memory_bytes\":90,"
        "\"memory_limit_bytes\":100,\"full_partitions\":2,\"read_p99_us\":1500}";
    struct world *w = world_new(1);
    json_int_t epochs[3], since;
    const json_t *node;

    (void)state;
    cluster_of(w, epochs, 3, TABLE(""));
    assert_int_equal(ask(w, 0, "cluster.get", NULL, NULL), 200);
    assert_int_equal(json_array_size(json_object_get(w->body, "reasons")), 0);
    for (int i = 0; i < 10; i++) {
        run(w, 450);
        assert_int_equal(heartbeat(w, "b", epochs[1], FULL), 200);
        assert_int_equal(heartbeat(w, "c", epochs[2], ""), 200);
    }
    assert_int_equal(ask(w, 0, "cluster.get", NULL, NULL), 200);
    assert_true(tells(w, "reasons", "a", "code", "lost"));
    assert_true(tells(w, "reasons", "b", "code", "memory"));
    assert_true(tells(w, "reasons", "b", "code", "disk_full"));
    assert_true(tells(w, "reasons", "b", "text",
                      "cannot be reached at http://b:1: other servers cannot copy from it"));
    assert_false(tells(w, "reasons", "c", "code", "unreachable"));
    node = json_object_get(json_object_get(w->body, "configurations"), "c9");
    assert_string_equal(json_string_value(json_array_get(node, 0)), "b");
    since = json_integer_value(
        json_object_get(json_array_get(json_object_get(w->body, "reasons"), 0), "since_at"));
    run(w, 1000);
    assert_int_equal(ask(w, 0, "cluster.get", NULL, NULL), 200);
    assert_int_equal(json_integer_value(json_object_get(
                         json_array_get(json_object_get(w->body, "reasons"), 0), "since_at")),
                     since);
    assert_int_equal(ask(w, 0, "nodes.list", NULL, NULL), 200);
    node = json_array_get(json_object_get(w->body, "nodes"), 1);
    assert_int_equal(json_integer_value(json_object_get(node, "items")), 7);
    assert_true(json_real_value(json_object_get(node, "read_p99_ms")) == 1.5);
    assert_int_equal(ask(w, 0, "events.list", NULL, NULL), 200);
    assert_true(tells(w, "events", "a", "text", "joined the cluster"));
    assert_true(tells(w, "events", "a", "text", "has stopped sending heartbeats"));
    run(w, 4000);
    assert_int_equal(ask(w, 0, "cluster.get", NULL, NULL), 200);
    assert_true(tells(w, "reasons", "b", "code", "lost"));
    assert_false(tells(w, "reasons", "b", "code", "memory")); /* its process may not even run */
    world_free(w);
}

static void test_health__hands_over_for_its_disk__was_not_stopped(void **state)
{
    struct world *w = world_new(1);
    json_int_t epochs[3];

    (void)state;
    cluster_of(w, epochs, 3, TABLE(""));
    for (int i = 0; i < 3; i++) {
        (void)heartbeat(w, "a", epochs[0], ",\"want_shutdown\":true,\"for_disk\":true");
    }
    assert_int_equal(ask(w, 0, "events.list", NULL, NULL), 200);
    assert_true(tells(w, "events", "a", "text",
                      "has handed over its partitions: its disk is full or hangs"));
    assert_false(tells(w, "events", "a", "text", "was stopped"));
    world_free(w);
}

static void test_health__journal_has_failed__names_the_disk(void **state)
{
    struct world *w = world_new(1);
    json_int_t epochs[3];

    (void)state;
    cluster_of(w, epochs, 3, TABLE(""));
    assert_int_equal(heartbeat(w, "a", epochs[0], ",\"failed\":true"), 409);
    assert_int_equal(ask(w, 0, "cluster.get", NULL, NULL), 200);
    assert_true(
        tells(w, "reasons", "a", "text", "is out of service: a write to its disk has failed"));
    world_free(w);
}

static void test_health__returned_node__says_how_far_it_is_behind(void **state)
{
    struct world *w = world_new(1);
    json_int_t epochs[3];

    (void)state;
    cluster_of(w, epochs, 3, TABLE(""));
    for (int i = 0; i < 10; i++) {
        run(w, 450);
        assert_int_equal(heartbeat(w, "b", epochs[1], ""), 200);
        assert_int_equal(heartbeat(w, "c", epochs[2], ""), 200);
    }
    epochs[0] = register_node(w, "a", 9);
    assert_int_equal(heartbeat(w, "a", epochs[0], ""), 200);
    assert_int_equal(ask(w, 0, "cluster.get", NULL, NULL), 200);
    assert_true(tells(w, "reasons", "a", "text", "is catching up"));
    assert_int_equal(heartbeat(w, "a", epochs[0], ",\"stats\":{\"behind\":1204}"), 200);
    assert_int_equal(ask(w, 0, "cluster.get", NULL, NULL), 200);
    assert_true(tells(w, "reasons", "a", "text", "is catching up: 1204 records behind"));
    world_free(w);
}

static void test_health__replica_is_moved__names_the_job(void **state)
{
    struct world *w = world_new(1);
    json_int_t epochs[3];

    (void)state;
    cluster_of(w, epochs, 3, TABLE(""));
    assert_int_equal(ask(w, 0, "tables.create",
                         "{\"name\":\"moved\",\"partitions\":1,\"replication_factor\":1}", NULL),
                     201);
    assert_int_equal(heartbeat(w, "d", register_node(w, "d", 9), ""), 200);
    assert_int_equal(ask(w, 0, "partitions.reassign", "{\"replicas\":[\"d\"]}",
                         PARAMS("table", "moved", "partition", "0")),
                     202);
    run(w, 450);
    assert_int_equal(ask(w, 0, "cluster.get", NULL, NULL), 200);
    assert_true(tells(w, "reasons", "d", "text", "is copying 1 new replica for a job"));
    assert_int_equal(kvs_mock_metric(w->mocks[0], "kvs_metadata_partitions_under_replicated"), 1);
    assert_int_equal(kvs_mock_metric(w->mocks[0], "kvs_metadata_partitions_filling"), 1);
    world_free(w);
}

static void test_health__replica_is_lost_during_a_move__is_not_only_filling(void **state)
{
    struct world *w = world_new(1);
    json_int_t epochs[4];

    (void)state;
    cluster_of(w, epochs, 3, TABLE(""));
    epochs[3] = register_node(w, "d", 9);
    assert_int_equal(ask(w, 0, "partitions.reassign", "{\"replicas\":[\"a\",\"b\",\"d\"]}",
                         PARAMS("table", "t", "partition", "0")),
                     202);
    assert_int_equal(kvs_mock_metric(w->mocks[0], "kvs_metadata_partitions_filling"), 1);
    for (int i = 0; i < 10; i++) {
        run(w, 450);
        for (int n = 1; n < 4; n++) {
            assert_int_equal(heartbeat(w, IDS[n], epochs[n], ""), 200);
        }
    }
    assert_int_equal(kvs_mock_metric(w->mocks[0], "kvs_metadata_partitions_under_replicated"), 1);
    assert_int_equal(kvs_mock_metric(w->mocks[0], "kvs_metadata_partitions_filling"), 0);
    assert_int_equal(ask(w, 0, "tables.drop", NULL, PARAMS("table", "t")), 204);
    assert_int_equal(ask(w, 0, "jobs.list", NULL, NULL), 200);
    assert_string_equal(json_string_value(json_object_get(
                            json_array_get(json_object_get(w->body, "jobs"), 0), "failure")),
                        "its table no longer exists");
    world_free(w);
}

static const char *reason(struct world *w, size_t i, const char *member)
{
    const json_t *o = json_array_get(json_object_get(w->body, "reasons"), i);

    return json_string_value(json_object_get(o, member));
}

/* The servers that were lost are listed first, then their effect on the table, then on each
 * partition. */
static void test_health__most_nodes_lost__names_them_before_tables(void **state)
{
    struct world *w = world_new(1);
    json_int_t epochs[3];
    char clock[64];

    (void)state;
    cluster_of(w, epochs, 3,
               "{\"name\":\"t\",\"partitions\":5,\"replication_factor\":3,"
               "\"min_in_sync_replicas\":2}");
    (void)snprintf(clock, sizeof clock, ",\"stats\":{\"clock_ms\":%llu}",
                   (unsigned long long)kvs_now_ms(kvs_mock_host(w->mocks[0])));
    assert_int_equal(heartbeat(w, "a", epochs[0], clock), 200);
    assert_int_equal(heartbeat(w, "b", epochs[1], clock), 200);
    for (int i = 0; i < 10; i++) {
        run(w, 450);
        assert_int_equal(heartbeat(w, "c", epochs[2], ""), 200);
    }
    assert_int_equal(ask(w, 0, "cluster.get", NULL, NULL), 200);
    assert_string_equal(reason(w, 0, "subject"), "a");
    assert_string_equal(reason(w, 0, "severity"), "bad");
    assert_string_equal(reason(w, 1, "subject"), "b");
    assert_string_equal(reason(w, 2, "subject"), "t");
    assert_string_equal(reason(w, 2, "code"), "too_few_in_sync");
    assert_null(reason(w, 2, "part_of"));
    assert_string_equal(reason(w, 3, "subject"), "t/0");
    assert_string_equal(reason(w, 7, "subject"), "t/4");
    assert_string_equal(reason(w, 7, "code"), "too_few_in_sync");
    assert_string_equal(reason(w, 7, "part_of"), "t");
    assert_null(reason(w, 8, "subject"));
    assert_string_equal(json_string_value(json_object_get(w->body, "status")), "unavailable");
    world_free(w);
}

/* A copied node.id: the second server never joins, and health says why. */
static void test_health__two_servers_with_one_id__are_named(void **state)
{
    struct world *w = world_new(1);
    json_int_t epochs[3];

    (void)state;
    cluster_of(w, epochs, 3, TABLE(""));
    for (int i = 0; i < 30; i++) {
        run(w, 450);
        for (int k = 0; k < 3; k++) {
            assert_int_equal(heartbeat(w, IDS[k], epochs[k], ""), 200);
        }
        assert_int_equal(register_node(w, "a", 999), 0);
        assert_string_equal(code(w), "node_active");
        assert_int_equal(ask(w, 0, "cluster.get", NULL, NULL), 200);
        assert_true(i > 2 || !tells(w, "reasons", "a", "code", "same_id"));
    }
    assert_true(tells(w, "reasons", "a", "code", "same_id"));
    world_free(w);
}

/* Deadlines depend on the clocks of the servers. So a server with a wrong clock is reported, even
 * if it is the metadata leader, which compares the clocks. */
static void test_health__clock_is_off__names_the_server(void **state)
{
    static const struct {
        int64_t off[3];
        const char *id;
    } CASES[] = {
        {{0, 500, -500}, NULL},
        {{0, 3600000, 100}, "b"},
        {{-60000, 0, 0}, "a"},
        {{-7200000, -7200000, -7201000}, "m1"},
    };

    (void)state;
    for (size_t k = 0; k < KVS_ARRAY_COUNT(CASES); k++) {
        struct world *w = world_new(1);
        json_int_t epochs[3];
        int64_t now_ms;

        cluster_of(w, epochs, 3, TABLE(""));
        now_ms = (int64_t)kvs_now_ms(kvs_mock_host(w->mocks[0]));
        for (int i = 0; i < 3; i++) {
            char stats[64];

            (void)snprintf(stats, sizeof stats, ",\"stats\":{\"clock_ms\":%" PRId64 "}",
                           now_ms + CASES[k].off[i]);
            assert_int_equal(heartbeat(w, IDS[i], epochs[i], stats), 200);
        }
        run(w, 200);
        assert_int_equal(ask(w, 0, "cluster.get", NULL, NULL), 200);
        assert_int_equal(json_array_size(json_object_get(w->body, "reasons")), CASES[k].id != NULL);
        assert_true(CASES[k].id == NULL || tells(w, "reasons", CASES[k].id, "code", "clock"));
        world_free(w);
    }
}

/* The metadata leader sums up the requests of all nodes, so charts of the cluster keep the requests
 * of a server that was lost. */
static void test_health__requests_of_all_nodes__are_metrics(void **state)
{
    static const char STATS[] =
        ",\"stats\":{\"reads_per_second\":5,\"writes_per_second\":2,\"read_p50_us\":9}";
    struct world *w = world_new(1);
    json_int_t epochs[3];

    (void)state;
    cluster_of(w, epochs, 3, TABLE(""));
    for (int i = 0; i < 3; i++) {
        assert_int_equal(heartbeat(w, IDS[i], epochs[i], STATS), 200);
    }
    run(w, 1100);
    assert_int_equal(kvs_mock_metric(w->mocks[0], "kvs_metadata_reads_per_second"), 15);
    assert_int_equal(kvs_mock_metric(w->mocks[0], "kvs_metadata_writes_per_second"), 6);
    for (int i = 0; i < 10; i++) {
        run(w, 450);
        assert_int_equal(heartbeat(w, "b", epochs[1], STATS), 200);
    }
    assert_int_equal(kvs_mock_metric(w->mocks[0], "kvs_metadata_reads_per_second"), 5);
    fake_lead(&w->c, -1);
    run(w, 100);
    assert_int_equal(kvs_mock_metric(w->mocks[0], "kvs_metadata_reads_per_second"), 0);
    world_free(w);
}

/* The health report names a metadata server that is down, and a quorum without a leader. */
static void test_health__members_away__is_a_reason(void **state)
{
    struct world *w = world_new(3);
    json_int_t epochs[3];

    (void)state;
    cluster_of(w, epochs, 3, TABLE(""));
    assert_int_equal(ask(w, 0, "cluster.get", NULL, NULL), 200);
    assert_int_equal(json_array_size(json_object_get(w->body, "reasons")), 0);
    w->c.members[1].away = 1;
    assert_int_equal(ask(w, 0, "cluster.get", NULL, NULL), 200);
    assert_true(tells(w, "reasons", w->c.members[1].id, "code", "member_lost"));
    assert_int_equal(json_array_size(json_object_get(w->body, "reasons")), 1);
    fake_lead(&w->c, -1);
    run(w, 100);
    assert_int_equal(ask(w, 0, "cluster.get", NULL, NULL), 200);
    assert_true(tells(w, "reasons", "cluster", "code", "no_quorum"));
    assert_string_equal(json_string_value(json_object_get(w->body, "status")), "degraded");
    world_free(w);
}

/* A voter whose disk hangs still responds. It is no spare, and without it nothing may commit. */
static void test_health__member_stores_nothing__is_a_reason(void **state)
{
    struct world *w = world_new(3);
    const char *id = w->c.members[1].id;
    json_int_t epochs[3];

    (void)state;
    cluster_of(w, epochs, 3, TABLE(""));
    w->c.members[1].stalled = 1;
    run(w, 1000);
    assert_int_equal(ask(w, 0, "cluster.get", NULL, NULL), 200);
    assert_false(tells(w, "reasons", id, "code", "member_stalled"));
    run(w, 6000);
    assert_int_equal(ask(w, 0, "cluster.get", NULL, NULL), 200);
    assert_true(tells(w, "reasons", id, "code", "member_stalled"));
    assert_true(tells(w, "reasons", id, "severity", "warn"));
    w->c.members[2].away = 1;
    assert_int_equal(ask(w, 0, "cluster.get", NULL, NULL), 200);
    assert_true(tells(w, "reasons", id, "severity", "bad"));
    w->c.members[1].stalled = 0;
    assert_int_equal(ask(w, 0, "cluster.get", NULL, NULL), 200);
    assert_false(tells(w, "reasons", id, "code", "member_stalled"));
    world_free(w);
}

/* Whether the answer names the table to a caller who may only see `tables`. */
static int names_payroll(struct world *w, const char *method, const char *tables)
{
    char *text;
    int found;

    w->tables = tables;
    assert_int_equal(ask(w, 0, method, NULL, NULL), 200);
    w->tables = NULL;
    text = json_dumps(w->body, 0);
    found = strstr(text, "payroll") != NULL;
    free(text);
    return found;
}

/* A caller limited to some tables gets the report without the names of others. */
static void test_health__token_for_some_tables__hears_of_no_other(void **state)
{
    static const char *const LISTS[] = {"cluster.get", "events.list", "jobs.list"};
    struct world *w = world_new(1);
    json_int_t epochs[4];
    char job[24];

    (void)state;
    cluster_of(w, epochs, 4, TABLE(""));
    assert_int_equal(ask(w, 0, "tables.create",
                         "{\"name\":\"payroll\",\"partitions\":1,\"replication_factor\":3}", NULL),
                     201);
    assert_int_equal(ask(w, 0, "partitions.reassign", "{\"replicas\":[\"a\",\"b\"]}",
                         PARAMS("table", "payroll", "partition", "0")),
                     202);
    (void)snprintf(job, sizeof job, "%" JSON_INTEGER_FORMAT, number(w, "id"));
    for (int i = 0; i < 4; i++) {
        assert_int_equal(heartbeat(w, IDS[i], epochs[i], ",\"failed\":true"), 409);
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(LISTS); i++) {
        assert_true(names_payroll(w, LISTS[i], NULL));
        assert_true(names_payroll(w, LISTS[i], "pay*"));
    }
    assert_false(names_payroll(w, "cluster.get", "t"));
    assert_true(tells(w, "reasons", "t/0", "code", "no_leader"));
    assert_true(tells(w, "reasons", "cluster", "code", "more"));
    assert_false(names_payroll(w, "events.list", "t"));
    assert_true(tells(w, "events", "t", "text", "was created"));
    assert_true(tells(w, "events", "a", "text", "joined the cluster"));
    assert_false(names_payroll(w, "jobs.list", "t"));
    w->tables = "t";
    assert_int_equal(ask(w, 0, "jobs.get", NULL, PARAMS("id", job)), 404);
    world_free(w);
}

static void archive_report(struct world *w, const char *server)
{
    char body[160];

    (void)snprintf(body, sizeof body,
                   "{\"server\":\"%s\",\"to\":\"/%s\",\"late_after\":1000,\"current\":true}",
                   server, server);
    assert_int_equal(ask(w, 0, "archive.report", body, NULL), 200);
}

static size_t archive_count(struct world *w)
{
    run(w, 200);
    assert_int_equal(ask(w, 0, "cluster.archives", NULL, NULL), 200);
    return json_array_size(json_object_get(w->body, "archives"));
}

/* Its folder is missed only while the cluster writes no other. That of a member always is. */
static void test_health__archive_of_a_removed_server__is_forgotten(void **state)
{
    struct world *w = world_new(2);

    (void)state;
    assert_int_equal(ask(w, 0, "quorum.endpoints",
                         "{\"id\":\"m2\",\"endpoints\":[\"http://m2:1\"],\"level\":4}", NULL),
                     200);
    archive_report(w, "gone");
    archive_report(w, "m2");
    assert_int_equal(archive_count(w), 2);
    run(w, 10000);
    assert_int_equal(archive_count(w), 2);
    archive_report(w, "m1");
    assert_int_equal(archive_count(w), 2);
    assert_string_equal(json_string_value(json_object_get(
                            json_array_get(json_object_get(w->body, "archives"), 1), "server")),
                        "m2");
    world_free(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_health__archive_of_a_removed_server__is_forgotten),
        cmocka_unit_test(test_health__lost_node__is_a_reason_and_an_event),
        cmocka_unit_test(test_health__hands_over_for_its_disk__was_not_stopped),
        cmocka_unit_test(test_health__journal_has_failed__names_the_disk),
        cmocka_unit_test(test_health__returned_node__says_how_far_it_is_behind),
        cmocka_unit_test(test_health__replica_is_moved__names_the_job),
        cmocka_unit_test(test_health__replica_is_lost_during_a_move__is_not_only_filling),
        cmocka_unit_test(test_health__most_nodes_lost__names_them_before_tables),
        cmocka_unit_test(test_health__two_servers_with_one_id__are_named),
        cmocka_unit_test(test_health__clock_is_off__names_the_server),
        cmocka_unit_test(test_health__requests_of_all_nodes__are_metrics),
        cmocka_unit_test(test_health__members_away__is_a_reason),
        cmocka_unit_test(test_health__member_stores_nothing__is_a_reason),
        cmocka_unit_test(test_health__token_for_some_tables__hears_of_no_other),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
