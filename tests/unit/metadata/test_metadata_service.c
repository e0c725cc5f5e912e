/* SPDX-License-Identifier: MIT
 *
 * The metadata service on the fake host: which member answers, sessions and leases, requests of
 * storage servers and of operators. The members share a log in memory (fake_consensus.h), and each
 * has its own host. */
#include "metadata_members.h"

/* Added by a node whose map is current. */
#define NEWEST ",\"version\":1000"

/* ---- sessions -------------------------------------------------------------------------------- */

/* R9: a node registers and keeps its session by heartbeats. A heartbeat with another epoch, id or
 * incarnation is answered with the request to register again. */
static void test_service__r9_sessions__only_the_present_epoch_counts(void **state)
{
    struct world *w = world_new(1);
    json_int_t epoch = register_node(w, "a", 1);

    (void)state;
    assert_true(epoch > 0);
    assert_string_equal(json_string_value(json_object_get(w->body, "id")), "a");
    assert_int_equal(heartbeat(w, "a", epoch, ",\"incarnation\":\"0000000000000001\"" NEWEST), 200);
    assert_string_equal(json_string_value(json_object_get(w->body, "state")), "active");
    assert_int_equal(number(w, "lease_ms"), 2000);
    assert_true(json_is_false(json_object_get(w->body, "may_shutdown")));
    assert_int_equal(heartbeat(w, "a", epoch + 1, ""), 409);
    assert_string_equal(code(w), "stale_epoch");
    assert_int_equal(heartbeat(w, "b", epoch, ""), 409);
    assert_int_equal(heartbeat(w, "a", epoch, ",\"incarnation\":\"0000000000000009\""), 409);
    assert_true(register_node(w, "a", 1) == epoch);
    assert_true(register_node(w, "a", 2) == 0);
    assert_string_equal(code(w), "node_active");
    assert_int_equal(ask(w, 0, "nodes.register",
                         "{\"id\":\"z\",\"rack\":\"\",\"incarnation\":\"1\",\"endpoints\":[],"
                         "\"cluster_id\":\"another\"}",
                         NULL),
                     409);
    assert_string_equal(code(w), "foreign_cluster");
    world_free(w);
}

/* A node that is silent for the length of a session is fenced, others lead its partitions, and
 * another process may take its place. A node that sends heartbeats stays. */
static void test_service__silent_node__is_fenced_after_a_session(void **state)
{
    struct world *w = world_new(1);
    json_int_t epochs[3];

    (void)state;
    cluster_of(w, epochs, 3, TABLE(""));
    assert_string_equal(leader(w, 0), "a");
    for (int i = 0; i < 8; i++) {
        run(w, 450);
        assert_int_equal(heartbeat(w, "b", epochs[1], ""), 200);
        assert_int_equal(heartbeat(w, "c", epochs[2], ""), 200);
    }
    assert_int_equal(heartbeat(w, "a", epochs[0], ""), 409);
    assert_string_equal(leader(w, 0), "b");
    assert_true(register_node(w, "a", 7) > epochs[0]);
    world_free(w);
}

static void test_service__nodes__listed_by_name(void **state)
{
    static const char *const JOIN[] = {"c", "a", "b"};
    struct world *w = world_new(1);

    (void)state;
    for (size_t i = 0; i < 3; i++) {
        assert_true(register_node(w, JOIN[i], 1) > 0);
    }
    assert_int_equal(ask(w, 0, "nodes.list", NULL, NULL), 200);
    for (size_t i = 0; i < 3; i++) {
        const json_t *node = json_array_get(json_object_get(w->body, "nodes"), i);

        assert_int_equal(json_string_value(json_object_get(node, "id"))[0], 'a' + (int)i);
    }
    world_free(w);
}

/* A new metadata leader does not know when the former one last heard from each node, so every node
 * gets a full session. */
static void test_service__new_metadata_leader__gives_a_whole_session(void **state)
{
    struct world *w = world_new(3);
    json_int_t epochs[3];

    (void)state;
    cluster_of(w, epochs, 3, TABLE(""));
    run(w, 2500);
    fake_lead(&w->c, 1);
    run(w, 2500);
    for (int i = 0; i < 15; i++) { /* if all were silent, they would wait for each other (R6) */
        assert_int_equal(heartbeat(w, "a", epochs[0], ""), 200);
        run(w, 100);
    }
    assert_int_equal(heartbeat(w, "b", epochs[1], ""), 409);
    world_free(w);
}

/* R14: a metadata leader that no majority confirms gives shorter and shorter leases, and none once
 * a newer leader may fence. When it is confirmed again, they have full length. */
static void test_service__r14_unconfirmed_leader__gives_no_lease(void **state)
{
    struct world *w = world_new(3);
    json_int_t epoch = register_node(w, "a", 1), first, lease;

    (void)state;
    assert_int_equal(heartbeat(w, "a", epoch, NEWEST), 200);
    first = number(w, "lease_ms");
    assert_in_range(first, 1500, 2000);
    w->c.held = 1;
    run(w, 1500);
    assert_int_equal(heartbeat(w, "a", epoch, NEWEST), 200);
    lease = number(w, "lease_ms");
    assert_true(lease < first && lease > 0);
    run(w, 1500);
    assert_int_equal(heartbeat(w, "a", epoch, NEWEST), 200);
    assert_int_equal(number(w, "lease_ms"), 0);
    fake_release(&w->c);
    run(w, 1000);
    assert_int_equal(heartbeat(w, "a", epoch, NEWEST), 200);
    assert_in_range(number(w, "lease_ms"), 1500, 2000);
    world_free(w);
}

/* R14: a node gets no lease while its fencing is being committed, because others lead immediately
 * afterwards. */
static void test_service__r14_fencing_under_way__gives_no_lease(void **state)
{
    struct world *w = world_new(1);
    json_int_t epoch = register_node(w, "a", 1);

    (void)state;
    assert_int_equal(heartbeat(w, "a", epoch, NEWEST), 200);
    assert_true(number(w, "lease_ms") > 0);
    w->c.held = 1;
    run(w, 4000);
    assert_int_equal(heartbeat(w, "a", epoch, NEWEST), 200);
    assert_int_equal(number(w, "lease_ms"), 0);
    fake_release(&w->c);
    run(w, 100);
    assert_int_equal(heartbeat(w, "a", epoch, NEWEST), 409);
    world_free(w);
}

/* R14: shorter sessions only take effect when the leases that were granted before have ended. */
static void test_service__r14_shorter_session__begins_after_the_leases(void **state)
{
    static const char LONG[] = "{\"session_timeout\":\"10s\",\"lease\":\"5s\"}";
    static const char SHORT[] = "{\"session_timeout\":\"1s\",\"lease\":\"500ms\"}";
    struct world *w = world_new(3);
    const struct kvs_host *host = kvs_mock_host(w->mocks[0]);
    uint64_t begin_ns, lease_ms;
    json_int_t epoch;

    (void)state;
    assert_int_equal(ask(w, 0, "configuration.set", LONG, NULL), 200);
    assert_int_equal(ask(w, 0, "configuration.set", "{\"replica_lag_time_max\":\"4s\"}", NULL),
                     400);
    epoch = register_node(w, "a", 1);
    begin_ns = kvs_mono_ns(host);
    assert_int_equal(heartbeat(w, "a", epoch, NEWEST), 200);
    lease_ms = (uint64_t)number(w, "lease_ms");
    assert_true(lease_ms > 4000);
    assert_int_equal(ask(w, 0, "configuration.set", SHORT, NULL), 200);
    assert_true(kvs_mono_ns(host) - begin_ns >= lease_ms * 1000000);
    world_free(w);
}

/* R14: a node that lost a leadership gets no lease until its map shows that, nor one whose map is
 * older than what a new metadata leader knows. */
static void test_service__r14_old_map__gives_no_lease(void **state)
{
    struct world *w = world_new(2);
    json_int_t epochs[3], version;
    char old[32], present[32];

    (void)state;
    cluster_of(w, epochs, 3, TABLE(""));
    assert_int_equal(heartbeat(w, "a", epochs[0], NEWEST), 200);
    version = number(w, "version");
    (void)snprintf(old, sizeof old, ",\"version\":%" JSON_INTEGER_FORMAT, version);
    assert_int_equal(heartbeat(w, "a", epochs[0], old), 200);
    assert_true(number(w, "lease_ms") > 0);
    assert_int_equal(ask(w, 0, "nodes.drain", NULL, PARAMS("id", "a")), 202);
    assert_string_not_equal(leader(w, 0), "a");
    assert_int_equal(heartbeat(w, "a", epochs[0], old), 200);
    assert_int_equal(number(w, "lease_ms"), 0);
    (void)snprintf(present, sizeof present, ",\"version\":%" JSON_INTEGER_FORMAT,
                   number(w, "version"));
    assert_int_equal(heartbeat(w, "a", epochs[0], present), 200);
    assert_true(number(w, "lease_ms") > 0);
    fake_lead(&w->c, 1);
    run(w, 500);
    assert_int_equal(heartbeat(w, "a", epochs[0], old), 200);
    assert_int_equal(number(w, "lease_ms"), 0);
    world_free(w);
}

/* The deletion of a table, or the change in *state, waits for a node that reports an older map, but
 * not forever. */
static void test_service__table_change__waits_until_nodes_know(void **state)
{
    struct world *w = world_new(1);
    const struct kvs_host *host = kvs_mock_host(w->mocks[0]);
    json_int_t epochs[3];
    uint64_t begin_ns;
    char old[32];

    cluster_of(w, epochs, 3, TABLE(""));
    for (uint32_t i = 0; i < 3; i++) {
        assert_int_equal(heartbeat(w, (const char[]){(char)('a' + i), 0}, epochs[i], NEWEST), 200);
    }
    (void)snprintf(old, sizeof old, ",\"version\":%" JSON_INTEGER_FORMAT, number(w, "version"));
    begin_ns = kvs_mono_ns(host);
    assert_int_equal(ask(w, 0, "tables.drop", NULL, PARAMS("table", "t")), 204);
    assert_in_range((kvs_mono_ns(host) - begin_ns) / 1000000, 0, 100);

    assert_int_equal(ask(w, 0, "tables.create", TABLE(""), NULL), 201);
    assert_int_equal(heartbeat(w, "b", epochs[1], old), 200);
    begin_ns = kvs_mono_ns(host);
    assert_int_equal(*state == NULL ? ask(w, 0, "tables.drop", NULL, PARAMS("table", "t"))
                                    : ask(w, 0, "tables.alter", *state, PARAMS("table", "t")),
                     *state == NULL ? 204 : 200);
    assert_in_range((kvs_mono_ns(host) - begin_ns) / 1000000, 2000, 2100);
    world_free(w);
}

static void test_service__table_change__waits_for_a_node_without_heartbeats(void **state)
{
    struct world *w = world_new(1);
    const struct kvs_host *host = kvs_mock_host(w->mocks[0]);
    json_int_t epochs[3];
    uint64_t begin_ns;

    (void)state;
    cluster_of(w, epochs, 3, TABLE(""));
    begin_ns = kvs_mono_ns(host);
    assert_int_equal(ask(w, 0, "tables.drop", NULL, PARAMS("table", "t")), 204);
    assert_in_range((kvs_mono_ns(host) - begin_ns) / 1000000, 2000, 2100);
    world_free(w);
}

/* A node whose journal failed is fenced immediately. */
static void test_service__failed_node__is_fenced(void **state)
{
    struct world *w = world_new(1);
    json_int_t epochs[3];

    (void)state;
    cluster_of(w, epochs, 3, TABLE(""));
    assert_int_equal(heartbeat(w, "a", epochs[0], ",\"failed\":true"), 409);
    assert_string_equal(leader(w, 0), "b");
    world_free(w);
}

/* R13: a node that wants to stop hands over what it leads, waits until all nodes use that map, and
 * is fenced before it ends. */
static void test_service__r13_shutdown__waits_until_others_have_seen(void **state)
{
    struct world *w = world_new(1);
    json_int_t epochs[3];
    char seen[64];

    (void)state;
    cluster_of(w, epochs, 3, TABLE(""));
    assert_int_equal(heartbeat(w, "b", epochs[1], ",\"version\":2"), 200);
    assert_int_equal(heartbeat(w, "a", epochs[0], ",\"want_shutdown\":true"), 200);
    assert_string_equal(json_string_value(json_object_get(w->body, "state")), "draining");
    assert_true(json_is_false(json_object_get(w->body, "may_shutdown")));
    assert_string_equal(leader(w, 0), "b");
    assert_int_equal(heartbeat(w, "a", epochs[0], ",\"want_shutdown\":true"), 200);
    assert_true(json_is_false(json_object_get(w->body, "may_shutdown")));
    (void)snprintf(seen, sizeof seen, ",\"version\":%" JSON_INTEGER_FORMAT, number(w, "version"));
    assert_int_equal(heartbeat(w, "b", epochs[1], seen), 200);
    /* R14: by its own map it still leads. */
    assert_int_equal(heartbeat(w, "a", epochs[0], ",\"want_shutdown\":true,\"version\":2"), 200);
    assert_true(json_is_false(json_object_get(w->body, "may_shutdown")));
    assert_int_equal(heartbeat(w, "a", epochs[0], ",\"want_shutdown\":true"), 200);
    assert_true(json_is_true(json_object_get(w->body, "may_shutdown")));
    assert_int_equal(number(w, "lease_ms"), 0);
    assert_int_equal(json_array_size(json_object_get(partition(w, 0), "isr")), 2);
    assert_int_equal(heartbeat(w, "a", epochs[0], ",\"want_shutdown\":true"), 200);
    assert_true(json_is_true(json_object_get(w->body, "may_shutdown")));
    world_free(w);
}

/* ---- changes of the ISR ---------------------------------------------------------------------- */

/* R5: each change gets its own answer, which describes the partition. */
static void test_service__r5_alter__tells_of_each_change(void **state)
{
    static const struct {
        int table, partition, leader_epoch, partition_epoch;
        const char *isr, *status;
    } CASES[] = {
        {1, 0, 1, 1, "ab", "ok"},
        {1, 0, 1, 1, "a", "stale_partition_epoch"},
        {1, 0, 9, 1, "a", "stale_leader_epoch"},
        {1, 1, 1, 1, "a", "not_leader"},
        {7, 0, 1, 1, "a", "not_found"},
        {1, 0, 1, 2, "az", "ineligible_replica"},
    };
    struct world *w = world_new(1);
    json_int_t e[3];
    char body[2000];
    size_t at;

    (void)state;
    cluster_of(w, e, 3,
               "{\"name\":\"t\",\"partitions\":2,\"replication_factor\":3,"
               "\"min_in_sync_replicas\":2}");
    at = (size_t)snprintf(body, sizeof body, "{\"id\":\"a\",\"node_epoch\":%d,\"changes\":[",
                          (int)e[0]);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        at += (size_t)snprintf(body + at, sizeof body - at,
                               "%s{\"table\":%d,\"partition\":%d,\"leader_epoch\":%d,"
                               "\"partition_epoch\":%d,\"isr\":[",
                               i == 0 ? "" : ",", CASES[i].table, CASES[i].partition,
                               CASES[i].leader_epoch, CASES[i].partition_epoch);
        for (const char *c = CASES[i].isr; *c != '\0'; c++) {
            at +=
                (size_t)snprintf(body + at, sizeof body - at, "%s{\"id\":\"%c\",\"node_epoch\":%d}",
                                 c == CASES[i].isr ? "" : ",", *c, (int)e[*c == 'b']);
        }
        at += (size_t)snprintf(body + at, sizeof body - at, "]}");
    }
    (void)snprintf(body + at, sizeof body - at, "]}");
    assert_int_equal(ask(w, 0, "partitions.alter", body, NULL), 200);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        json_t *r = json_array_get(json_object_get(w->body, "results"), i);

        assert_string_equal(json_string_value(json_object_get(r, "status")), CASES[i].status);
        if (i < 4) {
            assert_int_equal(json_array_size(json_object_get(r, "isr")), i == 3 ? 3 : 2);
            assert_int_equal(json_integer_value(json_object_get(r, "min_in_sync_replicas")), 2);
            assert_int_equal(json_integer_value(json_object_get(r, "partition_epoch")),
                             i == 3 ? 1 : 2);
        }
    }
    (void)snprintf(body, sizeof body, "{\"id\":\"a\",\"node_epoch\":%d,\"changes\":[]}",
                   (int)e[0] + 1);
    assert_int_equal(ask(w, 0, "partitions.alter", body, NULL), 409);
    assert_string_equal(code(w), "stale_epoch");
    assert_int_equal(
        ask(w, 0, "partitions.alter", "{\"id\":\"a\",\"node_epoch\":1,\"changes\":[{}]}", NULL),
        400);
    world_free(w);
}

/* ---- new tables ------------------------------------------------------------------------------ */

static void on_joined(struct kvs_proposal *p, int rc)
{
    (void)p;
    assert_int_equal(rc, 0);
}

/* Two more storage servers register. */
static void others_join(void *world)
{
    static struct kvs_proposal joins[2];
    static const char *const COMMANDS[] = {"{\"op\":\"node.register\",\"id\":\"b\",\"rack\":\"\","
                                           "\"incarnation\":\"2\",\"takeover\":0}",
                                           "{\"op\":\"node.register\",\"id\":\"c\",\"rack\":\"\","
                                           "\"incarnation\":\"3\",\"takeover\":0}"};
    struct world *w = world;

    for (size_t i = 0; i < KVS_ARRAY_COUNT(joins); i++) {
        joins[i] = (struct kvs_proposal){
            .entry = kvs_slice_str(COMMANDS[i]), .timeout_ms = 1000, .cb = on_joined};
        assert_int_equal(FAKE_CONSENSUS_OPS.propose(&w->c.members[0], &joins[i]), 0);
    }
}

static void others_will_join(void *world)
{
    const struct kvs_host *host = kvs_mock_host(((struct world *)world)->mocks[0]);

    assert_non_null(host->timer_start(host->ctx, 1000, 0, others_join, world));
}

/* A table that is created while a cluster starts does not get fewer replicas than later ones: they
 * cannot be changed. null means the default of the cluster. */
static void test_service__create__waits_for_servers_that_start(void **state)
{
    struct world *w = world_new(3);
    const struct kvs_host *host = kvs_mock_host(w->mocks[0]);

    (void)state;
    assert_int_equal(ask(w, 0, "quorum.endpoints",
                         "{\"id\":\"m2\",\"endpoints\":[\"http://m2:1\"],\"level\":3}", NULL),
                     200);
    assert_true(register_node(w, "a", 1) > 0);
    host->run_on(host->ctx, 0, others_will_join, w);
    assert_int_equal(ask(w, 0, "tables.create", "{\"name\":\"t\"}", NULL), 201);
    assert_int_equal(number(w, "replication_factor"), 3);
    assert_int_equal(ask(w, 0, "configuration.set", "{\"default_partitions\":3}", NULL), 200);
    assert_int_equal(ask(w, 0, "tables.create",
                         "{\"name\":\"u\",\"partitions\":null,\"replication_factor\":null}", NULL),
                     201);
    assert_int_equal(number(w, "partitions"), 3);
    assert_int_equal(number(w, "replication_factor"), 3);
    assert_int_equal(ask(w, 0, "tables.alter", "{\"indexes\":[{\"name\":\"x\",\"path\":\"/a\"}]}",
                         PARAMS("table", "u")),
                     200);
    assert_int_equal(ask(w, 0, "tables.alter", "{\"indexes\":[{\"name\":\"x\",\"path\":\"/~a\"}]}",
                         PARAMS("table", "u")),
                     400);
    world_free(w);
}

/* ---- leader and followers -------------------------------------------------------------------- */

/* Followers forward requests that need the leader or may concern something new, answer reads with
 * their age, and report if no leader is known. The leader asks the quorum before it answers a read.
 */
static void test_service__follower__forwards_writes_and_ages_reads(void **state)
{
    struct world *w = world_new(3);
    uint32_t barriers;

    (void)state;
    run(w, 1000);
    assert_int_equal(ask(w, 1, "tables.create", "{\"name\":\"t\"}", NULL), 502);
    assert_string_equal(code(w), "forwarded");
    assert_string_equal(json_string_value(json_object_get(w->body, "leader")), "http://m1:1");
    assert_int_equal(ask(w, 2, "nodes.heartbeat", "{\"id\":\"a\"}", NULL), 502);
    assert_int_equal(ask(w, 1, "tables.list", NULL, NULL), 200);
    assert_non_null(header(w, "KVS-Map-Age-Ms"));
    assert_true(atoi(header(w, "KVS-Map-Age-Ms")) <= 1000);
    assert_int_equal(ask(w, 1, "tables.get", NULL, PARAMS("table", "new")), 502);
    assert_int_equal(ask(w, 0, "tables.get", NULL, PARAMS("table", "new")), 404);
    assert_int_equal(ask(w, 1, "jobs.get", NULL, PARAMS("id", "99")), 502);
    assert_int_equal(ask(w, 0, "jobs.get", NULL, PARAMS("id", "99")), 404);
    assert_int_equal(ask(w, 1, "metadata.watch", NULL, PARAMS("after", "1", "wait", "1s")), 200);
    assert_non_null(header(w, "KVS-Map-Age-Ms"));
    assert_int_equal(ask(w, 1, "metadata.watch", NULL, PARAMS("after", "1", "wait", "0s")), 502);
    /* Without `after`, a client has no map yet. It must not get an outdated one as its first
     * map. */
    assert_int_equal(ask(w, 1, "metadata.watch", NULL, NULL), 502);
    barriers = w->c.members[0].barriers;
    assert_int_equal(ask(w, 0, "tables.list", NULL, NULL), 200);
    assert_null(header(w, "KVS-Map-Age-Ms"));
    assert_int_equal(w->c.members[0].barriers, barriers + 1);
    assert_int_equal(ask(w, 0, "metadata.watch", NULL, NULL), 200);
    assert_int_equal(w->c.members[0].barriers, barriers + 2);
    fake_lead(&w->c, -1);
    run(w, 5000);
    assert_int_equal(ask(w, 1, "tables.create", "{\"name\":\"t\"}", NULL), 503);
    assert_string_equal(code(w), "no_leader");
    assert_int_equal(ask(w, 1, "tables.list", NULL, NULL), 200);
    assert_true(atoi(header(w, "KVS-Map-Age-Ms")) >= 4000);
    assert_int_equal(ask(w, 1, "tables.get", NULL, PARAMS("table", "new")), 404);
    assert_int_equal(ask(w, 1, "metadata.watch", NULL, NULL), 503);
    fake_lead(&w->c, 2);
    run(w, 1000);
    assert_int_equal(ask(w, 1, "tables.create", "{\"name\":\"t\"}", NULL), 502);
    assert_string_equal(json_string_value(json_object_get(w->body, "leader")), "http://m3:1");
    assert_int_equal(ask(w, 2, "nodes.heartbeat", "{\"id\":\"a\"}", NULL), 409);
    world_free(w);
}

struct told {
    uint32_t count;
    char body[200];
};

static void on_endpoints(void *arg, struct kvs_call *call)
{
    struct told *told = arg;

    told->count++;
    (void)snprintf(told->body, sizeof told->body, "%.*s", (int)call->body.len, call->body.ptr);
    call->status = 503;
}

static size_t members_in_map(struct world *w)
{
    assert_int_equal(ask(w, 0, "metadata.get", NULL, NULL), 200);
    return json_array_size(json_object_get(w->body, "members"));
}

/* The map contains the addresses of followers, because each one reports its own to the leader. */
static void test_service__follower__tells_where_it_is_reached(void **state)
{
    struct world *w = world_new(2);
    struct told told = {0};

    (void)state;
    kvs_mock_on_call(w->mocks[1], "quorum.endpoints", on_endpoints, &told);
    run(w, 3000);
    assert_in_range(told.count, 10, 16);
    assert_string_equal(
        told.body, "{\"id\":\"m2\",\"endpoints\":[\"http://m2:1\"],\"level\":12,\"rack\":\"\"}");
    assert_int_equal(members_in_map(w), 1);
    assert_int_equal(ask(w, 0, "quorum.endpoints", told.body, NULL), 200);
    assert_int_equal(members_in_map(w), 2);
    run(w, 100);
    told.count = 0;
    run(w, 3000);
    assert_int_equal(told.count, 0);
    assert_int_equal(
        ask(w, 0, "quorum.endpoints", "{\"id\":\"m9\",\"endpoints\":[\"http://m9:1\"]}", NULL),
        404);
    world_free(w);
}

static void assert_configurations(struct world *w, const char *expected)
{
    json_t *all = json_loads(expected, 0, NULL);

    assert_int_equal(ask(w, 0, "cluster.get", NULL, NULL), 200);
    assert_true(json_equal(json_object_get(w->body, "configurations"), all));
    json_decref(all);
}

/* Every metadata server is also asked for the version of its configuration. One that does not
 * answer is left out, and one that is a storage server as well reports it as such. */
static void test_service__configurations__of_members(void **state)
{
    struct world *w = world_new(3);

    (void)state;
    for (int i = 2; i <= 3; i++) {
        char body[80];

        (void)snprintf(body, sizeof body, "{\"id\":\"m%d\",\"endpoints\":[\"http://m%d:1\"]}", i,
                       i);
        assert_int_equal(ask(w, 0, "quorum.endpoints", body, NULL), 200);
    }
    run(w, 3000);
    assert_configurations(w, "{\"c1\":[\"m1\"],\"c2\":[\"m2\"]}");
    (void)heartbeat(w, "m2", register_node(w, "m2", 1), ",\"stats\":{\"configuration\":\"c3\"}");
    assert_configurations(w, "{\"c1\":[\"m1\"],\"c3\":[\"m2\"]}");
    world_free(w);
}

/* A request for a map that is newer than this server's waits instead of getting an older one. */
static void test_service__watch_ahead__waits(void **state)
{
    struct world *w = world_new(1);
    uint64_t before;

    (void)state;
    before = kvs_mock_host(w->mocks[0])->mono_ns(kvs_mock_host(w->mocks[0])->ctx);
    assert_int_equal(ask(w, 0, "metadata.watch", NULL, PARAMS("after", "100", "wait", "2s")), 200);
    assert_true(kvs_mock_host(w->mocks[0])->mono_ns(kvs_mock_host(w->mocks[0])->ctx) - before >=
                2000000000u);
    assert_non_null(json_object_get(w->body, "settings"));
    assert_non_null(json_object_get(w->body, "members"));
    world_free(w);
}

/* A delta contains the tables changed since the caller's version, with all their partitions, and
 * the ids of all tables. With the caller's map this is the complete new one. */
static void test_service__delta__holds_what_changed(void **state)
{
    struct world *w = world_new(1);
    json_int_t epochs[3];
    char after[24], *whole;

    (void)state;
    cluster_of(w, epochs, 3, TABLE(""));
    for (uint32_t i = 0; i < 3; i++) {
        assert_int_equal(heartbeat(w, (const char[]){(char)('a' + i), 0}, epochs[i], NEWEST), 200);
    }
    assert_int_equal(ask(w, 0, "tables.create", "{\"name\":\"u\",\"partitions\":5}", NULL), 201);
    assert_int_equal(ask(w, 0, "metadata.get", NULL, PARAMS("delta", "true")), 200);
    assert_int_equal(listed(w, "tables"), 2);
    assert_int_equal(listed(w, "partitions"), 6);
    assert_null(json_object_get(w->body, "delta"));
    (void)snprintf(after, sizeof after, "%" JSON_INTEGER_FORMAT, number(w, "version"));
    assert_int_equal(
        ask(w, 0, "metadata.watch", NULL, PARAMS("after", after, "wait", "0ms", "delta", "true")),
        304);
    assert_int_equal(ask(w, 0, "tables.alter", "{\"ttl\":\"5m\"}", PARAMS("table", "u")), 200);
    assert_int_equal(ask(w, 0, "metadata.watch", NULL, PARAMS("after", after, "delta", "true")),
                     200);
    assert_true(json_is_true(json_object_get(w->body, "delta")));
    assert_non_null(json_object_get(w->body, "cluster_secret"));
    assert_int_equal(listed(w, "tables"), 1);
    assert_int_equal(listed(w, "partitions"), 5);
    assert_int_equal(listed(w, "table_ids"), 2);
    assert_int_equal(ask(w, 0, "tables.drop", NULL, PARAMS("table", "u")), 204);
    assert_int_equal(ask(w, 0, "metadata.watch", NULL, PARAMS("after", after, "delta", "true")),
                     200);
    assert_int_equal(listed(w, "tables"), 0);
    assert_int_equal(listed(w, "table_ids"), 1);
    /* The text cached for a table follows its changes, and equals a new one. */
    assert_int_equal(heartbeat(w, "a", epochs[0], ",\"failed\":true"), 409);
    assert_int_equal(ask(w, 0, "metadata.get", NULL, NULL), 200);
    assert_int_equal(listed(w, "partitions"), 1);
    whole = json_dumps(json_array_get(json_object_get(w->body, "partitions"), 0), JSON_SORT_KEYS);
    assert_string_equal(whole, "{\"adding\": [], \"elr\": [], \"isr\": [\"b\", \"c\"], "
                               "\"last_known_elr\": [], \"leader\": \"b\", \"leader_epoch\": 2, "
                               "\"partition\": 0, \"partition_epoch\": 2, \"removing\": [], "
                               "\"replicas\": [\"a\", \"b\", \"c\"], \"table\": 1, "
                               "\"unclean_elections\": 0}");
    free(whole);
    world_free(w);
}

int main(void)
{
    static char ttl[] = "{\"ttl\":\"5m\"}", factor[] = "{\"ttl\":\"5m\",\"replication_factor\":3}";
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_service__r9_sessions__only_the_present_epoch_counts),
        cmocka_unit_test(test_service__silent_node__is_fenced_after_a_session),
        cmocka_unit_test(test_service__nodes__listed_by_name),
        cmocka_unit_test(test_service__new_metadata_leader__gives_a_whole_session),
        cmocka_unit_test(test_service__r14_unconfirmed_leader__gives_no_lease),
        cmocka_unit_test(test_service__r14_fencing_under_way__gives_no_lease),
        cmocka_unit_test(test_service__r14_shorter_session__begins_after_the_leases),
        cmocka_unit_test(test_service__r14_old_map__gives_no_lease),
        cmocka_unit_test(test_service__table_change__waits_until_nodes_know),
        cmocka_unit_test_prestate(test_service__table_change__waits_until_nodes_know, ttl),
        cmocka_unit_test_prestate(test_service__table_change__waits_until_nodes_know, factor),
        cmocka_unit_test(test_service__table_change__waits_for_a_node_without_heartbeats),
        cmocka_unit_test(test_service__failed_node__is_fenced),
        cmocka_unit_test(test_service__r13_shutdown__waits_until_others_have_seen),
        cmocka_unit_test(test_service__r5_alter__tells_of_each_change),
        cmocka_unit_test(test_service__create__waits_for_servers_that_start),
        cmocka_unit_test(test_service__follower__forwards_writes_and_ages_reads),
        cmocka_unit_test(test_service__follower__tells_where_it_is_reached),
        cmocka_unit_test(test_service__configurations__of_members),
        cmocka_unit_test(test_service__watch_ahead__waits),
        cmocka_unit_test(test_service__delta__holds_what_changed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
