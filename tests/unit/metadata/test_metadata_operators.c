/* SPDX-License-Identifier: MIT
 *
 * What operators ask of the metadata service: draining and removing servers, moving replicas,
 * electing leaders, members. */
#include "metadata_members.h"

/* Drain answers 202 with a job, which ends when the node leads nothing. It can be undone, and jobs
 * are listed. */
static void test_service__drain__is_a_job(void **state)
{
    struct world *w = world_new(1);
    json_int_t epochs[3], job;
    char id[24];

    (void)state;
    cluster_of(w, epochs, 3, TABLE(""));
    assert_int_equal(ask(w, 0, "nodes.drain", NULL, PARAMS("id", "zz")), 404);
    assert_int_equal(ask(w, 0, "nodes.drain", NULL, PARAMS("id", "a")), 202);
    job = number(w, "id");
    (void)snprintf(id, sizeof id, "%" JSON_INTEGER_FORMAT, job);
    assert_non_null(strstr(header(w, "Location"), id));
    assert_int_equal(ask(w, 0, "jobs.get", NULL, PARAMS("id", id)), 200);
    assert_string_equal(json_string_value(json_object_get(w->body, "state")), "done");
    assert_string_equal(leader(w, 0), "b");
    assert_int_equal(ask(w, 0, "jobs.cancel", NULL, PARAMS("id", id)), 409);
    assert_int_equal(ask(w, 0, "jobs.cancel", NULL, PARAMS("id", "999999")), 404);
    assert_int_equal(ask(w, 0, "tables.elect_preferred", NULL, PARAMS("table", "t")), 200);
    assert_int_equal(number(w, "led_by_preferred"), 0);
    assert_int_equal(ask(w, 0, "nodes.undrain", NULL, PARAMS("id", "a")), 200);
    assert_string_equal(json_string_value(json_object_get(w->body, "state")), "active");
    assert_int_equal(ask(w, 0, "tables.elect_preferred", NULL, PARAMS("table", "t")), 200);
    assert_int_equal(number(w, "led_by_preferred"), 1);
    assert_string_equal(leader(w, 0), "a");
    assert_int_equal(ask(w, 0, "jobs.list", NULL, NULL), 200);
    assert_int_equal(json_array_size(json_object_get(w->body, "jobs")), 1);
    world_free(w);
}

/* Removing a node is refused if data or replicas would be lost. Otherwise it is a job that can be
 * cancelled. */
static void test_service__remove__refused_or_a_job(void **state)
{
    struct world *w = world_new(1);
    json_int_t epochs[4];
    char id[24];

    (void)state;
    cluster_of(w, epochs, 3, TABLE(""));
    assert_int_equal(ask(w, 0, "nodes.remove", NULL, PARAMS("id", "a")), 409);
    assert_string_equal(code(w), "not_enough_nodes");
    epochs[3] = register_node(w, "d", 4);
    assert_int_equal(ask(w, 0, "nodes.remove", NULL, PARAMS("id", "a")), 202);
    (void)snprintf(id, sizeof id, "%" JSON_INTEGER_FORMAT, number(w, "id"));
    assert_string_equal(json_string_value(json_object_get(w->body, "kind")), "remove");
    assert_int_equal(
        json_integer_value(json_object_get(json_object_get(w->body, "progress"), "left")), 1);
    let_plan(w, epochs, 4);
    assert_int_equal(json_array_size(json_object_get(partition(w, 0), "adding")), 1);
    assert_int_equal(json_array_size(json_object_get(partition(w, 0), "removing")), 1);
    assert_int_equal(ask(w, 0, "nodes.undrain", NULL, PARAMS("id", "a")), 409);
    assert_int_equal(ask(w, 0, "nodes.drain", NULL, PARAMS("id", "a")), 202);
    assert_string_equal(text(w, "kind"), "drain");
    assert_int_equal(ask(w, 0, "nodes.remove", NULL, PARAMS("id", "a")), 202);
    assert_string_equal(text(w, "kind"), "remove");
    assert_int_equal(ask(w, 0, "jobs.list", NULL, NULL), 200);
    assert_int_equal(listed(w, "jobs"), 2);
    assert_int_equal(ask(w, 0, "jobs.cancel", NULL, PARAMS("id", id)), 200);
    assert_string_equal(json_string_value(json_object_get(w->body, "state")), "canceled");
    assert_true(number(w, "finished_at") > 0);
    assert_int_equal(json_array_size(json_object_get(partition(w, 0), "replicas")), 3);
    world_free(w);
}

/* Invalid reassignments are refused; a valid one is a job. */
static void test_service__r12_reassign__refused_or_a_job(void **state)
{
    static const struct {
        const char *partition, *body;
        uint32_t status;
    } CASES[] = {
        {"9", "{\"replicas\":[\"a\",\"b\"]}", 404},  {"0", "{\"replicas\":[\"a\"]}", 400},
        {"0", "{\"replicas\":\"a\"}", 400},          {"0", "{}", 400},
        {"0", "{\"replicas\":[\"a\",\"zz\"]}", 404}, {"0", "{\"replicas\":[\"a\",\"a\"]}", 400},
        {"0", "{\"replicas\":[\"b\",\"d\"]}", 202},  {"0", "{\"replicas\":[\"a\",\"b\"]}", 409},
    };
    struct world *w = world_new(1);
    json_int_t epochs[4];

    (void)state;
    cluster_of(w, epochs, 4, TABLE(""));
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        assert_int_equal(ask(w, 0, "partitions.reassign", CASES[i].body,
                             PARAMS("table", "t", "partition", CASES[i].partition)),
                         CASES[i].status);
    }
    assert_int_equal(ask(w, 0, "partitions.reassign", "{\"replicas\":[\"a\",\"b\"]}",
                         PARAMS("table", "none", "partition", "0")),
                     404);
    assert_int_equal(json_array_size(json_object_get(partition(w, 0), "adding")), 1);
    world_free(w);
}

/* R12, R14: a move that takes the leadership from a removed node ends when that node uses a map
 * without it. */
static void test_service__r12_leader_goes__move_ends_when_it_knows(void **state)
{
    struct world *w = world_new(1);
    json_int_t e[4];
    char body[500], seen[64];

    (void)state;
    cluster_of(w, e, 4, TABLE(""));
    assert_int_equal(heartbeat(w, "a", e[0], ",\"version\":1"), 200);
    assert_int_equal(ask(w, 0, "partitions.reassign", "{\"replicas\":[\"b\",\"c\",\"d\"]}",
                         PARAMS("table", "t", "partition", "0")),
                     202);
    (void)snprintf(
        body, sizeof body,
        "{\"id\":\"a\",\"node_epoch\":%d,\"changes\":[{\"table\":1,\"partition\":0,"
        "\"leader_epoch\":1,\"partition_epoch\":2,\"isr\":[{\"id\":\"a\",\"node_epoch\":%d},"
        "{\"id\":\"b\",\"node_epoch\":%d},{\"id\":\"c\",\"node_epoch\":%d},"
        "{\"id\":\"d\",\"node_epoch\":%d}]}]}",
        (int)e[0], (int)e[0], (int)e[1], (int)e[2], (int)e[3]);
    assert_int_equal(ask(w, 0, "partitions.alter", body, NULL), 200);
    run(w, 500);
    assert_int_equal(ask(w, 0, "tables.elect_preferred", NULL, PARAMS("table", "t")), 200);
    assert_string_equal(leader(w, 0), "b"); /* it does not return to a */
    assert_int_equal(json_array_size(json_object_get(partition(w, 0), "isr")), 4);
    assert_int_equal(ask(w, 0, "metadata.get", NULL, NULL), 200);
    (void)snprintf(seen, sizeof seen, ",\"version\":%" JSON_INTEGER_FORMAT, number(w, "version"));
    assert_int_equal(heartbeat(w, "a", e[0], seen), 200);
    run(w, 500);
    assert_int_equal(json_array_size(json_object_get(partition(w, 0), "isr")), 3);
    assert_int_equal(ask(w, 0, "jobs.list", NULL, NULL), 200);
    assert_string_equal(json_string_value(json_object_get(
                            json_array_get(json_object_get(w->body, "jobs"), 0), "state")),
                        "done");
    world_free(w);
}

/* R7: an unclean election needs an explicit parameter, a partition without a leader, and a live
 * replica. */
static void test_service__r7_elect_unclean__by_hand_and_counted(void **state)
{
    struct world *w = world_new(1);
    json_int_t epochs[3];

    (void)state;
    cluster_of(w, epochs, 3, TABLE(""));
#define UNCLEAN(body)                                                                              \
    ask(w, 0, "partitions.elect_unclean", body, PARAMS("table", "t", "partition", "0"))
    assert_int_equal(UNCLEAN("{\"node\":\"b\"}"), 400);
    assert_int_equal(UNCLEAN("{\"node\":\"b\",\"accept_data_loss\":true}"), 409);
    for (int i = 0; i < 3; i++) { /* all but c are lost, then c is lost and b returns */
        static const char *const ORDER[] = {"b", "a", "c"};
        static const int AT[] = {1, 0, 2};

        assert_int_equal(heartbeat(w, ORDER[i], epochs[AT[i]], ",\"failed\":true"), 409);
    }
    assert_string_equal(leader(w, 0), "");
    assert_int_equal(UNCLEAN("{\"node\":\"b\",\"accept_data_loss\":true}"), 409);
    assert_non_null(strstr(text(w, "detail"), "this server is down"));
    assert_int_equal(UNCLEAN("{\"accept_data_loss\":true}"), 409);
    assert_non_null(strstr(text(w, "detail"), "no server with a replica is running"));
    epochs[1] = register_node(w, "b", 22);
    assert_string_equal(leader(w, 0), "");
    /* An invalid server must not count as none: then any replica could lead. */
    assert_int_equal(UNCLEAN("{\"node\":5,\"accept_data_loss\":true}"), 409);
    assert_int_equal(UNCLEAN("{\"node\":\"d\",\"accept_data_loss\":true}"), 409);
    assert_non_null(strstr(text(w, "detail"), "there is no such server"));
    assert_string_equal(leader(w, 0), "");
    /* A new leader does not know whether b still runs. */
    fake_lead(&w->c, -1);
    run(w, 10);
    fake_lead(&w->c, 0);
    run(w, 10);
    assert_int_equal(UNCLEAN("{\"accept_data_loss\":true}"), 503);
    assert_int_equal(heartbeat(w, "b", epochs[1], ""), 200);
    assert_int_equal(UNCLEAN("{\"accept_data_loss\":true}"), 200);
    assert_string_equal(leader(w, 0), "b");
    assert_int_equal(json_integer_value(json_object_get(partition(w, 0), "unclean_elections")), 1);
    assert_int_equal(ask(w, 0, "cluster.get", NULL, NULL), 200);
    assert_int_equal(json_integer_value(json_object_get(json_object_get(w->body, "partitions"),
                                                        "unclean_elections")),
                     1);
    assert_int_equal(kvs_mock_metric(w->mocks[0], "kvs_metadata_unclean_elections"), 1);
    world_free(w);
}

/* R15: after the interval the preferred replicas become leaders again by themselves. */
static void test_service__r15_interval__leaders_go_back(void **state)
{
    struct world *w = world_new(1);
    json_int_t epochs[3];

    (void)state;
    cluster_of(w, epochs, 3, TABLE(""));
    assert_int_equal(ask(w, 0, "configuration.set",
                         "{\"leader_rebalance_interval\":\"5s\",\"session_timeout\":\"10m\"}",
                         NULL),
                     200);
    assert_int_equal(ask(w, 0, "nodes.drain", NULL, PARAMS("id", "a")), 202);
    assert_int_equal(ask(w, 0, "nodes.undrain", NULL, PARAMS("id", "a")), 200);
    assert_string_equal(leader(w, 0), "b");
    run(w, 12000);
    assert_string_equal(leader(w, 0), "a");
    world_free(w);
}

/* Each change of the quorum reaches consensus, and each refusal has its own message. */
static void test_service__quorum__changes_and_refusals(void **state)
{
    static const struct {
        int rc;
        uint32_t status;
        const char *code;
    } CASES[] = {
        {KVS_EEXIST, 409, "already_exists"},    {KVS_ENOTFOUND, 404, "member_not_found"},
        {KVS_ECONFLICT, 409, "quorum_at_risk"}, {KVS_EBUSY, 503, "busy"},
        {KVS_ENOTLEADER, 503, "no_leader"},     {KVS_ETIMEDOUT, 504, "outcome_unknown"},
    };
    struct world *w = world_new(3);

    (void)state;
    run(w, 500);
    assert_int_equal(ask(w, 0, "quorum.add", "{\"id\":\"m4\",\"address\":\"127.0.0.1:9\"}", NULL),
                     201);
    assert_string_equal(w->c.changed, "add m4 127.0.0.1:9");
    assert_int_equal(ask(w, 0, "quorum.add", "{\"id\":\"m4\"}", NULL), 400);
    assert_int_equal(
        ask(w, 0, "quorum.add", "{\"id\":\"m4\",\"address\":\"x:1\",\"role\":\"king\"}", NULL),
        400);
    assert_int_equal(ask(w, 0, "quorum.transfer", NULL, NULL), 200);
    assert_string_equal(w->c.changed, "transfer  ");
    assert_int_equal(ask(w, 0, "quorum.transfer", "{\"id\":\"m2\"}", NULL), 200);
    assert_string_equal(w->c.changed, "transfer m2 ");
    assert_int_equal(ask(w, 1, "quorum.snapshot", NULL, NULL), 200);
    assert_string_equal(w->c.changed, "snapshot  ");
    assert_int_equal(ask(w, 1, "quorum.remove", NULL, PARAMS("id", "m2")), 502);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        w->c.change_rc = CASES[i].rc;
        assert_int_equal(ask(w, 0, "quorum.remove", NULL, PARAMS("id", "m9")), CASES[i].status);
        assert_string_equal(code(w), CASES[i].code);
    }
    w->c.change_rc = KVS_ENOTFOUND;
    assert_int_equal(ask(w, 0, "quorum.transfer", NULL, NULL), 409);
    /* An id that is too long is unknown, too. */
    assert_int_equal(ask(w, 0, "quorum.remove", NULL,
                         PARAMS("id", "m-0123456789-0123456789-0123456789-0123456789-0123456789-"
                                      "0123456789")),
                     404);
    w->c.change_rc = 0;
    assert_int_equal(ask(w, 0, "quorum.remove", NULL, PARAMS("id", "m3")), 200);
    assert_string_equal(w->c.changed, "remove m3 ");
    /* The leader hands over first. Here it stays the leader. */
    assert_int_equal(ask(w, 0, "quorum.remove", NULL, PARAMS("id", "m1")), 503);
    assert_string_equal(w->c.changed, "transfer  ");
    world_free(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_service__drain__is_a_job),
        cmocka_unit_test(test_service__remove__refused_or_a_job),
        cmocka_unit_test(test_service__r12_reassign__refused_or_a_job),
        cmocka_unit_test(test_service__r12_leader_goes__move_ends_when_it_knows),
        cmocka_unit_test(test_service__r7_elect_unclean__by_hand_and_counted),
        cmocka_unit_test(test_service__r15_interval__leaders_go_back),
        cmocka_unit_test(test_service__quorum__changes_and_refusals),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
