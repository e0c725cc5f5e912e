/* SPDX-License-Identifier: MIT
 *
 * The storage service on the fake host: how it applies the maps of the metadata service. */
#include "storage_node.h"

static void test_start__disk_full__waits_for_room(void **state)
{
    struct world *w = world_new();

    (void)state;
    map_set(w, 1, "", BOTH_HERE);
    kvs_mock_disk_limit(w->mock, 1);
    node_start(w);
    assert_non_null(strstr(kvs_mock_not_ready(w->mock, "data"), "no space left"));
    assert_int_equal(ask(w, "items.get", PARAMS("table", "t1", "key", "k1"), NULL), 503);
    assert_true(said(w, "cannot use its data"));
    kvs_mock_disk_limit(w->mock, 0);
    (void)kvs_mock_run(w->mock, 6000);
    fill(w, "t1", 201);
    world_free(w);
}

static void test_full__only_deletes_since__ends_when_there_is_room(void **state)
{
    static char value[2000];
    struct world *w = world_new();
    uint32_t seed = 1, status;

    (void)state;
    map_set(w, 1, "", BOTH_HERE);
    node_start(w);
    fill(w, "t1", 201);
    kvs_mock_disk_limit(w->mock, 1);
    do {
        for (size_t i = 0; i + 1 < sizeof value; i++) { /* not compressible */
            seed = seed * 1103515245u + 12345u;
            value[i] = (char)('0' + (seed >> 16) % 64);
        }
        status = (uint32_t)ask(w, "items.put", PARAMS("table", "t1", "key", "k1"), value);
    } while (status == 204);
    assert_int_equal(status, 507);
    for (int i = 0; i < 20; i++) {
        char key[16];

        (void)snprintf(key, sizeof key, "k%d", i);
        assert_int_equal(ask(w, "items.delete", PARAMS("table", "t1", "key", key), NULL), 204);
    }
    (void)kvs_mock_run(w->mock, 3000);
    assert_true(kvs_mock_metric(w->mock, "kvs_storage_full_partitions") > 0);
    kvs_mock_disk_limit(w->mock, 0);
    (void)kvs_mock_run(w->mock, 3000);
    assert_int_equal(kvs_mock_metric(w->mock, "kvs_storage_full_partitions"), 0);
    world_free(w);
}

static void test_start__no_metadata_service__says_so(void **state)
{
    struct world *w = world_new();

    (void)state;
    map_set(w, 1, "", BOTH_HERE);
    w->silent = 1;
    node_start(w);
    assert_int_equal(ask(w, "items.get", PARAMS("table", "t1", "key", "k1"), NULL), 503);
    assert_true(said(w, "is waiting for the metadata service"));
    w->silent = 0;
    (void)kvs_mock_run(w->mock, 1000);
    fill(w, "t1", 201);
    world_free(w);
}

/* ---- deltas of the map ----------------------------------------------------------------------- */

#define NODE(id, epoch)                                                                            \
    "{\"id\":\"" id "\",\"state\":\"active\",\"node_epoch\":" #epoch                               \
    ",\"endpoints\":[\"http://" id ":1\"]}"

static void delta_set(struct world *w, const char *nodes, const char *ids, const char *tables,
                      const char *partitions)
{
    uint32_t since = w->version++;

    (void)snprintf(w->map, sizeof w->map,
                   "{\"version\":%u,\"feature_level\":" MAP_LEVEL
                   ",\"cluster_id\":\"c1\",\"next_table_id\":99,\"nodes\":[%s],"
                   "\"delta\":true,\"since\":%u,"
                   "\"table_ids\":[%s],\"tables\":[%s],\"partitions\":[%s]}",
                   w->version, nodes, since, ids, tables, partitions);
    (void)kvs_mock_run(w->mock, 200);
}

/* Tables that are not in the delta stay, even if nodes have other positions in the map. Changed,
 * new and dropped tables are updated. */
static void test_delta__only_what_changed__the_rest_stays(void **state)
{
    static const char NODES[] = NODE("a", 9) "," NODE("mock-1", 7) "," NODE("b", 8);
    static const char T3[] = "{\"id\":3,\"name\":\"t3\",\"partitions\":2,\"hash\":{\"seed\":\"7\"},"
                             "\"acks\":\"all\",\"min_in_sync_replicas\":1,\"max_value_bytes\":9,"
                             "\"index\":\"btree\",\"compression\":\"none\",\"indexes\":[]}";
    struct world *w = world_new();
    int here;

    (void)state;
    map_set(w, 2, "", ALONE(1, 0, 1) "," AWAY(1, 1, 1) "," ALONE(2, 0, 1) "," ALONE(2, 1, 1));
    node_start(w);
    fill(w, "t2", 201);
    here = 20 - answered(w, "t1", 502);
    assert_true(here > 0 && here < 20);
    delta_set(w, NODES, "1,2", "", "");
    assert_int_equal(answered(w, "t2", 200), 20);
    assert_int_equal(answered(w, "t1", 502), 20 - here);
    assert_int_equal(answered(w, "t1", 404), here);
    delta_set(w, NODES, "1,3", T3, ALONE(3, 0, 1) "," ALONE(3, 1, 1));
    assert_int_equal(answered(w, "t2", 404), 20);
    fill(w, "t3", 201);
    assert_int_equal(answered(w, "t1", 502), 20 - here);
    delta_set(w, NODES, "1,3", T3, AWAY(3, 0, 2) "," ALONE(3, 1, 1));
    assert_int_equal(answered(w, "t3", 502), here);
    assert_int_equal(answered(w, "t3", 200), 20 - here);
    assert_int_equal(w->wholes, 0);
    world_free(w);
}

/* A delta that refers to something this node does not know changes nothing, and the complete map is
 * requested. */
static void test_delta__of_no_sense__asks_for_the_whole(void **state)
{
    static const char *const IDS[] = {"1,9", "", "1,1", "x"};
    static const char NODES[] = NODE("mock-1", 7) "," NODE("b", 8);

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(IDS); i++) {
        struct world *w = world_new();

        map_set(w, 1, "", BOTH_HERE);
        node_start(w);
        fill(w, "t1", 201);
        if (i == 1) {
            w->version++; /* based on a version that this node never had */
        }
        delta_set(w, NODES, IDS[i], "", "");
        assert_true(w->wholes > 0);
        assert_int_equal(answered(w, "t1", 200), 20);
        map_set(w, 1, "", ALONE(1, 0, 1) "," AWAY(1, 1, 2));
        assert_in_range(answered(w, "t1", 502), 1, 19);
        w->wholes = 0;
        (void)kvs_mock_run(w->mock, 1000);
        assert_int_equal(w->wholes, 0);
        world_free(w);
    }
}

/* Two answers with maps may arrive in the wrong order. The newer map stays. */
static void test_map__an_older_one_comes_late__changes_nothing(void **state)
{
    struct world *w = world_new();
    int away;

    (void)state;
    map_set(w, 1, "", BOTH_HERE);
    node_start(w);
    map_set(w, 1, "", ALONE(1, 0, 1) "," AWAY(1, 1, 2));
    away = answered(w, "t1", 502);
    assert_in_range(away, 1, 19);
    w->version -= 2;
    w->late = 1;
    map_set(w, 1, "", BOTH_HERE);
    (void)kvs_mock_run(w->mock, 1000);
    assert_int_equal(w->late, 0);
    assert_int_equal(answered(w, "t1", 502), away);
    world_free(w);
}

/* ---- settings -------------------------------------------------------------------------------- */

static uint32_t heartbeats_in(struct world *w, uint64_t ms)
{
    uint32_t before = w->heartbeats;

    (void)kvs_mock_run(w->mock, ms);
    return w->heartbeats - before;
}

/* A new heartbeat interval applies immediately. */
static void test_settings__heartbeat_interval__obeyed_at_once(void **state)
{
    struct world *w = world_new();

    (void)state;
    map_set(w, 1, "", BOTH_HERE);
    node_start(w);
    assert_in_range(heartbeats_in(w, 10000), 19, 21);
    map_set(w, 1, "\"heartbeat_interval\":2000", BOTH_HERE);
    assert_in_range(heartbeats_in(w, 10000), 4, 6);
    map_set(w, 1, "\"heartbeat_interval\":60000", BOTH_HERE);
    assert_int_equal(heartbeats_in(w, 10000), 0);
    map_set(w, 1, "\"heartbeat_interval\":100", BOTH_HERE);
    assert_in_range(heartbeats_in(w, 10000), 98, 102);
    world_free(w);
}

/* R13: a node whose journal failed is no longer part of the cluster and knows it. When it stops, no
 * other node waits for it, so it does not wait either. */
static void test_stop__journal_failed_and_session_over__at_once(void **state)
{
    static const char LED[] = P(1, 0, "mock-1", 1, ME "," B, ME "," B) "," AWAY(1, 1, 1);
    struct world *w = world_new();
    const struct kvs_host *host = kvs_mock_host(w->mock);
    uint64_t begin;

    (void)state;
    map_set(w, 1, "", AWAY(1, 0, 1) "," AWAY(1, 1, 1));
    node_start(w);
    kvs_mock_fail_sync(w->mock, 1, 0);
    map_set(w, 1, "", LED); /* its first record cannot be made durable */
    w->ended = 1;
    (void)kvs_mock_run(w->mock, 1000);
    begin = kvs_mono_ns(host);
    node_stop(w);
    assert_true(kvs_mono_ns(host) - begin < UINT64_C(1000000000));
    world_free(w);
}

/* R3: a silent follower leaves the ISR after the time that the cluster's settings define. */
static void test_settings__r3_silent_follower__leaves_after_a_session(void **state)
{
    static const char LED[] = P(1, 0, "mock-1", 1, ME "," B, ME "," B) "," AWAY(1, 1, 1);
    struct world *w = world_new();

    (void)state;
    map_set(w, 1, "", LED);
    node_start(w);
    (void)kvs_mock_run(w->mock, 2000);
    assert_int_equal(w->alters, 0);
    map_set(w, 1, "\"replica_lag_time_max\":20000,\"session_timeout\":20000", LED);
    (void)kvs_mock_run(w->mock, 6000);
    assert_int_equal(w->alters, 0); /* silent for 8 s; by default 3 s are enough */
    map_set(w, 1, "\"replica_lag_time_max\":20000", LED); /* with the default session */
    assert_true(w->alters > 0);
    assert_non_null(strstr(w->altered, "\"isr\":[{\"id\":\"mock-1\",\"node_epoch\":7}]"));
    world_free(w);
}

/* R14: without a lease nothing is read as committed, neither an item nor a list. Uncommitted reads
 * return what the leader has. */
static void test_read__r14_no_lease__uncommitted_only(void **state)
{
    static const struct {
        const char *read;
        uint32_t status;
    } CASES[] = {{"committed", 503}, {"uncommitted", 200}};
    struct world *w = world_new();

    (void)state;
    map_set(w, 1, "", P(1, 0, "mock-1", 1, ME "," B, ME) "," P(1, 1, "mock-1", 1, ME "," B, ME));
    node_start(w);
    fill(w, "t1", 201);
    w->ended = 1;
    (void)kvs_mock_run(w->mock, 3000);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        const char *read = CASES[i].read;

        assert_int_equal(
            ask(w, "items.get", PARAMS("table", "t1", "key", "k1", "read", read), NULL),
            CASES[i].status);
        assert_int_equal(ask(w, "items.list", PARAMS("table", "t1", "read", read), NULL),
                         CASES[i].status);
    }
    world_free(w);
}

/* A leader without a lease may have been replaced, so it does not know how far behind it is. */
static void test_read__r14_no_lease__max_lag_counts(void **state)
{
    static const char *const GET[] = {"table", "t1",      "key",   "k1", "read",
                                      "any",   "max_lag", "500ms", NULL};
    struct world *w = world_new();

    (void)state;
    map_set(w, 1, "", P(1, 0, "mock-1", 1, ME "," B, ME) "," P(1, 1, "mock-1", 1, ME "," B, ME));
    node_start(w);
    fill(w, "t1", 201);
    assert_int_equal(ask(w, "items.get", GET, NULL), 200);
    w->ended = 1;
    (void)kvs_mock_run(w->mock, 3000);
    assert_int_equal(ask(w, "items.get", GET, NULL), 503);
    assert_int_equal(ask(w, "items.get", PARAMS("table", "t1", "key", "k1", "read", "any"), NULL),
                     200);
    world_free(w);
}

/* R14: the lease begins when the heartbeat was sent, because the metadata service does not count
 * from a later moment. If it is answered after 1.9 of 2 s, the lease is nearly over. */
static void test_read__r14_heartbeat_answered_late__short_lease(void **state)
{
    struct world *w = world_new();

    (void)state;
    map_set(w, 1, "", P(1, 0, "mock-1", 1, ME "," B, ME) "," P(1, 1, "mock-1", 1, ME "," B, ME));
    node_start(w);
    fill(w, "t1", 201);
    w->heartbeat_ms = 1900;
    w->heartbeats = 0;
    while (w->heartbeats == 0) {
        (void)kvs_mock_run(w->mock, 10);
    }
    (void)kvs_mock_run(w->mock, 1910);
    assert_int_equal(ask(w, "items.get", PARAMS("table", "t1", "key", "k1"), NULL), 200);
    (void)kvs_mock_run(w->mock, 100);
    assert_int_equal(ask(w, "items.get", PARAMS("table", "t1", "key", "k1"), NULL), 503);
    w->heartbeat_ms = 0;
    (void)kvs_mock_run(w->mock, 2000);
    world_free(w);
}

#define NEW_HERE(table, partition)                                                                 \
    "{\"table\":" #table ",\"partition\":" #partition ",\"leader\":\"b\",\"leader_epoch\":1,"      \
    "\"partition_epoch\":1,\"replicas\":[" B "," ME "],\"isr\":[" B "],\"adding\":[" ME "]}"

/* R12: a new replica is filled at the configured rate, from pages of a snapshot or from records.
 * Others are not limited. */
static void test_settings__r12_replica_move_bytes_per_second__bounds_new_replicas(void **state)
{
    (void)state;
    for (int records = 0; records < 2; records++) {
        struct world *w = world_new();
        const char *map =
            records ? AWAY(1, 0, 1) "," NEW_HERE(1, 1) : NEW_HERE(1, 0) "," AWAY(1, 1, 1);
        const char *old = records ? AWAY(1, 0, 1) "," P(1, 1, "b", 1, B "," ME, B)
                                  : P(1, 0, "b", 1, B "," ME, B) "," AWAY(1, 1, 1);
        const uint32_t *n = records ? &w->fetches : &w->pages;
        uint32_t slow, before;

        map_set(w, 1, "\"replica_move_bytes_per_second\":330", map);
        node_start(w);
        before = *n;
        (void)kvs_mock_run(w->mock, 20000);
        slow = *n - before;
        assert_in_range(slow, records ? 60 : 180, records ? 110 : 205);
        map_set(w, 1, "\"replica_move_bytes_per_second\":0", map);
        before = *n;
        (void)kvs_mock_run(w->mock, 20000);
        assert_true(*n - before > 10 * slow);
        map_set(w, 1, "\"replica_move_bytes_per_second\":1", map);
        before = *n;
        (void)kvs_mock_run(w->mock, 20000);
        assert_true(*n - before < 3);
        map_set(w, 1, "\"replica_move_bytes_per_second\":1", AWAY(1, 0, 2) "," AWAY(1, 1, 2));
        (void)kvs_mock_run(w->mock, 2000); /* it was removed while it waited for its turn */
        assert_true(kvs_mock_memory(w->mock, "storage.index") == 0);
        map_set(w, 1, "\"replica_move_bytes_per_second\":1", old);
        before = *n;
        (void)kvs_mock_run(w->mock, 20000);
        assert_true(*n - before > 10 * slow);
        world_free(w);
    }
}

/* A replica added to a running node does not answer before it has what was read through this node
 * before. Otherwise reads would go back in time. */
static void test_replica__new_and_behind__the_leader_answers(void **state)
{
    static const char OLD[] = AWAY(1, 0, 1) "," AWAY(1, 1, 1) "," AWAY(2, 0, 1) "," AWAY(2, 1, 1);
    static const char NEW[] = AWAY(1, 0, 1) "," NEW_HERE(1, 1) "," AWAY(2, 0, 1) "," NEW_HERE(2, 1);
    struct world *w = world_new();

    (void)state;
    map_set(w, 2, "", OLD);
    node_start(w);
    w->hw = 1000;
    map_set(w, 2, "", NEW);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(answered(w, "t1", 502), 20);
        assert_int_equal(answered(w, "t2", 502), 20); /* on another loop than the requests */
        (void)kvs_mock_run(w->mock, 2000);
    }
    (void)kvs_mock_run(w->mock, 10000); /* one record per fetch */
    assert_in_range(answered(w, "t1", 404), 1, 19);
    assert_in_range(answered(w, "t2", 404), 1, 19);
    world_free(w);
}

/* When a partition has only one replica left, it no longer needs the others: writes do not wait for
 * them, and no ISR is requested. */
static void test_replica__all_others_moved_away__leads_alone(void **state)
{
    static const char LED[] = P(1, 0, "mock-1", 1, ME "," B, ME) "," ALONE(1, 1, 1);
    static const char MIN_ISR[] = "\"min_in_sync_replicas\":";
    struct world *w = world_new();

    (void)state;
    map_set(w, 1, "", LED);
    *(strstr(w->map, MIN_ISR) + strlen(MIN_ISR)) = '2';
    node_start(w);
    assert_int_equal(answered(w, "t1", 404), 20);
    map_set(w, 1, "", ALONE(1, 0, 2) "," ALONE(1, 1, 1));
    fill(w, "t1", 201);
    w->alters = 0;
    (void)kvs_mock_run(w->mock, 12000);
    assert_int_equal(w->alters, 0);
    world_free(w);
}

/* Only a node that can ask the metadata service knows that there is no such table. */
static void test_table__unknown_and_out_of_touch__may_be_there(void **state)
{
    struct world *w = world_new();

    (void)state;
    map_set(w, 1, "", BOTH_HERE);
    node_start(w);
    assert_int_equal(ask(w, "items.get", PARAMS("table", "t2", "key", "k"), NULL), 404);
    w->silent = 1;
    assert_int_equal(ask(w, "items.get", PARAMS("table", "t2", "key", "k"), NULL), 503);
    assert_non_null(strstr(w->a->body.ptr, "another server"));
    assert_int_equal(ask(w, "items.put", PARAMS("table", "t1", "key", "k"), "v"), 201);
    w->silent = 0;
    assert_int_equal(ask(w, "items.get", PARAMS("table", "t2", "key", "k"), NULL), 404);
    world_free(w);
}

/* A list over two nodes. While leaders change, only the node that received the request waits. */
static void test_list__partition_of_another_node__asked_for_a_client(void **state)
{
    struct world *w = world_new();

    (void)state;
    map_set(w, 1, "", ALONE(1, 0, 1) "," AWAY(1, 1, 1));
    node_start(w);
    assert_int_equal(ask(w, "items.list", PARAMS("table", "t1"), NULL), 200);
    assert_int_equal(w->shares, 1);
    world_free(w);
}

#define FOLLOWED P(1, 0, "b", 1, ME "," B, ME "," B) "," P(1, 1, "b", 1, ME "," B, ME "," B)
#define REST     "\"http://b:1\""

/* Servers call each other over gRPC if both support it and it needs no extra hop, unless a setting
 * says otherwise. */
static void test_peer__endpoints__the_best_that_both_have(void **state)
{
    static const struct {
        const char *setting;
        uint32_t grpc;
        const char *endpoints, *peer;
    } CASES[] = {
        {"", 1, REST ",\"grpc://b:2\"", "grpc://b:2"},
        {"", 1, "\"grpc://b:2\"," REST, "grpc://b:2"},
        {"", 0, REST ",\"grpc://b:2\"", "http://b:1"},
        {"", 1, REST, "http://b:1"},
        {"", 1, REST ",\"grpc://127.0.0.1:2\"", "http://b:1"},
        {"", 1, REST ",\"grpc://b.org:2\",\"grpc://b:3\"", "grpc://b:3"},
        {"", 1, "\"http://b.org:1\",\"grpc://b:2\"", "http://b.org:1"},
        {"", 1, "\"http://[::1]:1\",\"grpc://[::1]:2\"", "grpc://[::1]:2"},
        {"", 1, "\"https://b:1\",\"grpc://b:2\"", "https://b:1"},
        {"", 1, "\"https://b\",\"grpcs://b:2\"", "grpcs://b:2"},
        {"", 1, "\"grpc://b:2\"", "grpc://b:2"},
        {"rest", 1, REST ",\"grpc://b:2\"", "http://b:1"},
        {"grpc", 1, REST ",\"grpc://b.org:2\"", "grpc://b.org:2"},
        {"grpc", 1, REST, "http://b:1"},
    };

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        struct world *w = world_new();

        w->conf.replication_transport = CASES[i].setting;
        w->grpc = CASES[i].grpc;
        w->endpoints = CASES[i].endpoints;
        map_set(w, 1, "", FOLLOWED);
        node_start(w);
        assert_true(w->fetches > 0);
        assert_string_equal(w->peer, CASES[i].peer);
        w->peer[0] = '\0';
        assert_int_equal(ask(w, "items.list", PARAMS("table", "t1"), NULL), 200);
        assert_true(w->shares > 0);
        assert_string_equal(w->peer, CASES[i].peer);
        world_free(w);
    }
}

/* If one way is blocked, for example by a firewall, another one is used. */
static void test_peer__no_answer_over_grpc__asked_over_rest(void **state)
{
    struct world *w = world_new();

    (void)state;
    w->grpc = 1;
    w->endpoints = REST ",\"grpc://b:2\"";
    w->deaf = "grpc";
    map_set(w, 1, "", FOLLOWED);
    node_start(w);
    assert_true(w->fetches > 0);
    assert_int_equal(ask(w, "items.list", PARAMS("table", "t1"), NULL), 200);
    assert_true(w->shares > 0);
    world_free(w);
}

/* If one part of a batch has no leader for a moment, only that part is sent again. */
/* ---- backups --------------------------------------------------------------------------------- */

static void begin_backup(struct world *w, const char *partition, char *cursor, size_t size)
{
    json_t *o;

    assert_int_equal(ask(w, "backup.begin", PARAMS("table", "t1", "partition", partition), NULL),
                     201);
    o = json_loadb(w->a->body.ptr, w->a->body.len, 0, NULL);
    (void)snprintf(cursor, size, "%s", json_string_value(json_object_get(o, "cursor")));
    json_decref(o);
}

/* A client that fetches all partitions in turn may need more time for one round than the timeout
 * after which a backup without requests is abandoned. Its backups are kept. */
static void test_backup__slow_round__none_is_given_up(void **state)
{
    struct world *w = world_new();
    char first[48], second[48];

    (void)state;
    map_set(w, 1, "", BOTH_HERE);
    node_start(w);
    begin_backup(w, "0", first, sizeof first);
    begin_backup(w, "1", second, sizeof second);
    for (int i = 0; i < 3; i++) {
        (void)kvs_mock_run(w->mock, 20000);
        assert_int_equal(
            ask(w, "backup.page", PARAMS("table", "t1", "partition", "0", "cursor", first), NULL),
            200);
    }
    assert_int_equal(
        ask(w, "backup.page", PARAMS("table", "t1", "partition", "1", "cursor", second), NULL),
        200);
    (void)kvs_mock_run(w->mock, 40000);
    assert_int_equal(
        ask(w, "backup.page", PARAMS("table", "t1", "partition", "1", "cursor", second), NULL),
        404); /* there were no requests for either backup, so they were abandoned */
    world_free(w);
}

/* The reason why a server is refused is reported where operators look. A server that was removed
 * does not try again. */
static void test_session__refused__says_why(void **state)
{
    static const struct {
        const char *answer, *says;
        int tries_on;
    } CASES[] = {
        {"{\"code\":\"node_active\"}", "otherwise change node.id", 1},
        {"{\"code\":\"stale_epoch\"}", "was removed from the cluster", 0},
        {"{\"code\":\"foreign_cluster\",\"detail\":\"this is 'x'\"}", "this is 'x'", 1},
        {"<html>", "no reason given", 1},
    };

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        struct world *w = world_new();

        map_set(w, 1, "", BOTH_HERE);
        w->refusal = CASES[i].answer;
        node_start(w);
        assert_non_null(strstr(kvs_mock_not_ready(w->mock, "data"), CASES[i].says));
        w->refusal = NULL;
        (void)kvs_mock_run(w->mock, 500);
        assert_int_equal(kvs_mock_not_ready(w->mock, "data") == NULL, CASES[i].tries_on);
        world_free(w);
    }
}

/* Sets the codec of a table in the current map. */
static void codec_set(struct world *w, const char *table, const char codec[4])
{
    memcpy(strstr(strstr(w->map, table), "\"compression\":\"") + 15, codec, 4);
}

/* A table that needs a plugin which this node does not have cannot be used here. Everything else
 * works, and what the table has stored before is not deleted. */
static void test_table__needs_a_missing_plugin__others_work(void **state)
{
    struct world *w = world_new();

    (void)state;
    map_set(w, 1, "", BOTH_HERE);
    node_start(w);
    map_text(w, w->map, sizeof w->map, 3, "",
             BOTH_HERE "," ALONE(2, 0, 1) "," ALONE(2, 1, 1) "," ALONE(3, 0, 1) "," ALONE(3, 1, 1));
    codec_set(w, "t2", "zlib");
    (void)kvs_mock_run(w->mock, 200);
    fill(w, "t3", 201);
    assert_int_equal(answered(w, "t2", 503), 20);
    node_stop(w);
    node_start(w);
    assert_int_equal(answered(w, "t3", 200), 20);
    node_stop(w);
    codec_set(w, "t3", "zlib");
    node_start(w);
    assert_non_null(strstr(kvs_mock_not_ready(w->mock, "data"), "'t3'"));
    node_stop(w);
    codec_set(w, "t3", "none");
    node_start(w);
    assert_int_equal(answered(w, "t3", 200), 20);
    world_free(w);
}

/* ---- snapshots on a full disk ---------------------------------------------------------------- */

static const struct kvs_persistence_ops *wal;
static uint32_t snapshots_begun;

static int count_begin(void *self, const struct kvs_snapshot_info *info, const char *codec,
                       struct kvs_snapshot **ret_snapshot, struct kvs_error *err)
{
    snapshots_begun++;
    return wal->snapshot_begin(self, info, codec, ret_snapshot, err);
}

/* The journal is always longer than it should be. */
static void say_long(void *self, struct kvs_persistence_status *ret)
{
    wal->status(self, ret);
    ret->journal_size_max = 1;
}

/* If the journal is too long, but the disk has no room for snapshots, they are not tried all the
 * time. They succeed soon after there is room. */
static void test_snapshots__disk_full__tried_now_and_then(void **state)
{
    struct world *w = world_new();
    struct kvs_plugin plugin = *w->plugins[WAL];
    struct kvs_persistence_ops ops;
    struct kvs_persistence_status st;

    (void)state;
    wal = plugin.ops;
    ops = *wal;
    ops.snapshot_begin = count_begin;
    ops.status = say_long;
    plugin.ops = &ops;
    w->plugins[WAL] = &plugin;
    map_set(w, 1, "", BOTH_HERE);
    node_start(w);
    fill(w, "t1", 201);
    kvs_mock_disk_limit(w->mock, 1);
    fill(w, "t1", 204); /* the journal still has room in its file */
    snapshots_begun = 0;
    (void)kvs_mock_run(w->mock, 4000);
    assert_in_range(snapshots_begun, 1, 4);
    kvs_mock_disk_limit(w->mock, 0);
    (void)kvs_mock_run(w->mock, 10000);
    wal->status(w->instances[WAL], &st);
    assert_int_equal(st.snapshot_count, 2);
    world_free(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_snapshots__disk_full__tried_now_and_then),
        cmocka_unit_test(test_start__disk_full__waits_for_room),
        cmocka_unit_test(test_full__only_deletes_since__ends_when_there_is_room),
        cmocka_unit_test(test_start__no_metadata_service__says_so),
        cmocka_unit_test(test_table__needs_a_missing_plugin__others_work),
        cmocka_unit_test(test_session__refused__says_why),
        cmocka_unit_test(test_backup__slow_round__none_is_given_up),
        cmocka_unit_test(test_delta__only_what_changed__the_rest_stays),
        cmocka_unit_test(test_delta__of_no_sense__asks_for_the_whole),
        cmocka_unit_test(test_map__an_older_one_comes_late__changes_nothing),
        cmocka_unit_test(test_settings__heartbeat_interval__obeyed_at_once),
        cmocka_unit_test(test_stop__journal_failed_and_session_over__at_once),
        cmocka_unit_test(test_settings__r3_silent_follower__leaves_after_a_session),
        cmocka_unit_test(test_read__r14_heartbeat_answered_late__short_lease),
        cmocka_unit_test(test_read__r14_no_lease__uncommitted_only),
        cmocka_unit_test(test_read__r14_no_lease__max_lag_counts),
        cmocka_unit_test(test_table__unknown_and_out_of_touch__may_be_there),
        cmocka_unit_test(test_list__partition_of_another_node__asked_for_a_client),
        cmocka_unit_test(test_peer__endpoints__the_best_that_both_have),
        cmocka_unit_test(test_peer__no_answer_over_grpc__asked_over_rest),
        cmocka_unit_test(test_replica__new_and_behind__the_leader_answers),
        cmocka_unit_test(test_replica__all_others_moved_away__leads_alone),
        cmocka_unit_test(test_settings__r12_replica_move_bytes_per_second__bounds_new_replicas),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
