/* SPDX-License-Identifier: MIT
 *
 * GET /v1/tables/{t}/partitions on the fake host: the answers of the storage nodes are merged. A
 * node that is silent, refuses or sends nonsense does not affect the others. */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>
#include <jansson.h>

#include "fake_consensus.h"
#include "kvs/service.h"
#include "kvs/transport.h"

struct conf {
    uint64_t session_timeout_ms;
    const char *cluster_name;
    struct kvs_str_list join;
    uint32_t auto_balance;
    const char *leader_zone;
};

/* How the node at "http://ID:1" answers a call. */
enum manner { ANSWERS, SILENT, REFUSES, ABSURD, NOT_HTTP };

struct node {
    const char *id;
    enum manner manner;
    const char *reply;
    struct kvs_call *call; /* in progress */
    struct kvs_timer *timer;
    char digest[8]; /* argument of the last call */
    struct world *world;
};

struct world {
    struct fake_cluster c;
    void *service;
    struct node nodes[3];
    uint32_t under_way, at_once; /* calls in progress now, and their maximum */
    json_t *body;
};

const struct kvs_plugin *kvs_plugin_entry(void);

static const struct conf CONF = {3000, "test", {0}, 0, NULL};

/* ---- nodes ----------------------------------------------------------------------------------- */

static size_t endpoint(void *self, uint32_t i, char *buf, size_t size)
{
    (void)self;
    return i == 0 ? (size_t)snprintf(buf, size, "http://m1:1") : 0;
}

static void on_time(void *arg)
{
    struct node *n = arg;

    n->timer = NULL;
    n->world->under_way--;
    n->call->status = n->manner == ANSWERS || n->manner == ABSURD ? 200 : 0;
    n->call->reply = kvs_slice_str(n->reply);
    n->call->cb(n->call, n->manner == SILENT    ? KVS_ETIMEDOUT
                         : n->manner == REFUSES ? KVS_EUNREACHABLE
                                                : 0);
}

static int call(void *self, struct kvs_call *call, struct kvs_error *err)
{
    struct world *w = self;
    const struct kvs_host *host = kvs_mock_host(w->c.members[0].mock);
    struct node *n = NULL;

    (void)err;
    for (uint32_t i = 0; i < 3; i++) {
        char url[32];

        (void)snprintf(url, sizeof url, "http://%s:1", w->nodes[i].id);
        n = strcmp(call->peer, url) == 0 ? &w->nodes[i] : n;
    }
    if (n == NULL || n->manner == NOT_HTTP || strcmp(call->method, "host.version") == 0) {
        return KVS_ENOTSUP;
    }
    assert_string_equal(call->method, "storage.status");
    assert_int_equal(call->arg_count, 2);
    assert_string_equal(call->args[0].name, "table");
    assert_int_equal(call->args[0].value.ptr[0], '1');
    (void)snprintf(n->digest, sizeof n->digest, "%.*s", (int)call->args[1].value.len,
                   call->args[1].value.ptr);
    assert_true(call->timeout_ms > 0);
    n->call = call;
    n->timer =
        host->timer_start(host->ctx, n->manner == SILENT ? call->timeout_ms : 10, 0, on_time, n);
    w->under_way++;
    w->at_once = w->under_way > w->at_once ? w->under_way : w->at_once;
    return 0;
}

static const struct kvs_transport_ops TRANSPORT = {
    .size = sizeof TRANSPORT, .endpoint = endpoint, .call = call};

/* ---- the world ------------------------------------------------------------------------------- */

static uint32_t ask(struct world *w, const char *method, const char *body,
                    const char *const *params)
{
    const struct kvs_service_ops *ops = kvs_plugin_entry()->ops;
    const struct kvs_mock_answer *a;
    uint32_t i = 0;

    while (strcmp(ops->methods[i].name, method) != 0) {
        i++;
        assert_true(i < ops->method_count);
    }
    a = kvs_mock_request(w->c.members[0].mock, &ops->methods[i], w->service, params,
                         kvs_slice_str(body), body == NULL ? NULL : "application/json");
    json_decref(w->body);
    w->body = json_loadb(a->body.ptr == NULL ? "" : a->body.ptr, a->body.len, 0, NULL);
    return a->status;
}

#define PARAMS(...) ((const char *const[]){__VA_ARGS__, NULL})

/* One metadata server, and a table with two partitions on the storage nodes a, b and c. */
static struct world *world_new(void)
{
    static const char *const IDS[] = {"a", "b", "c"};
    struct world *w = calloc(1, sizeof *w);
    struct fake_member *m = &w->c.members[0];
    struct kvs_error err;
    char body[300];

    w->c.member_count = 1;
    w->c.leader = -1;
    (void)snprintf(m->id, sizeof m->id, "m1");
    m->mock = kvs_mock_new(&(struct kvs_mock_conf){.seed = 1, .node_id = m->id});
    m->cluster = &w->c;
    kvs_mock_add(m->mock, KVS_KIND_CONSENSUS, "fake", &FAKE_CONSENSUS_OPS, m);
    kvs_mock_add(m->mock, KVS_KIND_TRANSPORT, "fake", &TRANSPORT, w);
    assert_int_equal(kvs_plugin_entry()->init(kvs_mock_host(m->mock), &CONF, &w->service, &err), 0);
    assert_int_equal(kvs_plugin_entry()->start(w->service, &err), 0);
    fake_lead(&w->c, 0);
    (void)kvs_mock_run(m->mock, 500);
    for (int i = 0; i < 3; i++) {
        w->nodes[i] = (struct node){.id = IDS[i], .manner = REFUSES, .world = w};
        (void)snprintf(body, sizeof body,
                       "{\"id\":\"%s\",\"rack\":\"\",\"incarnation\":\"%016x\",\"endpoints\":"
                       "[\"grpc://%s:2\",\"http://%s:1\"],\"clean_epoch\":0,\"level\":%u}",
                       IDS[i], (unsigned)i + 1, IDS[i], IDS[i], KVS_FEATURE_LEVEL);
        assert_int_equal(ask(w, "nodes.register", body, NULL), 200);
    }
    assert_int_equal(ask(w, "tables.create",
                         "{\"name\":\"t\",\"partitions\":2,\"replication_factor\":3,"
                         "\"min_in_sync_replicas\":2}",
                         NULL),
                     201);
    return w;
}

static void world_free(struct world *w)
{
    struct fake_member *m = &w->c.members[0];

    (void)kvs_mock_run(m->mock, 100);
    kvs_plugin_entry()->stop(w->service);
    (void)kvs_mock_run(m->mock, 0);
    kvs_plugin_entry()->fini(w->service);
    kvs_mock_free(m->mock);
    json_decref(w->body);
    free(w);
}

/* What the last response contains about a node's replica of a partition. */
static const json_t *row(const struct world *w, size_t partition, const char *node)
{
    const json_t *p = json_array_get(json_object_get(w->body, "partitions"), partition);
    const json_t *list = json_object_get(p, "replica_status");

    assert_int_equal(json_array_size(list), 3);
    for (size_t i = 0; i < 3; i++) {
        const json_t *o = json_array_get(list, i);

        if (strcmp(json_string_value(json_object_get(o, "node")), node) == 0) {
            return o;
        }
    }
    fail_msg("nothing is said of %s", node);
    return NULL;
}

static const char *text(const struct world *w, size_t partition, const char *node, const char *name)
{
    const char *s = json_string_value(json_object_get(row(w, partition, node), name));

    return s == NULL ? "" : s;
}

static json_int_t number(const struct world *w, size_t partition, const char *node,
                         const char *name)
{
    const json_t *v = json_object_get(row(w, partition, node), name);

    return json_is_integer(v) ? json_integer_value(v) : -1;
}

#define ROW(node, partition, more)                                                                 \
    "{\"node\":\"" node "\",\"table\":1,\"partition\":" partition ",\"state\":\"online\"," more "}"

/* ---- cases ----------------------------------------------------------------------------------- */

/* All nodes are asked at the same time, each row is assigned to its replica, and the lag is the
 * difference to the leader's log. */
static void test_replicas__all_answer__merged(void **state)
{
    struct world *w = world_new();

    (void)state;
    for (int i = 0; i < 3; i++) {
        w->nodes[i].manner = ANSWERS;
    }
    w->nodes[0].reply = "{\"partitions\":[" ROW("a", "1", "\"leo\":7,\"hw\":7,\"lag\":0") "," ROW(
        "a", "0", "\"leo\":10,\"hw\":9,\"lag\":1") "]}";
    w->nodes[1].reply = "{\"partitions\":[" ROW("b", "0", "\"leo\":6,\"hw\":6,\"lag\":0") "," ROW(
        "b", "1", "\"leo\":8,\"hw\":null,\"lag\":0") "]}";
    w->nodes[2].reply = "{\"partitions\":[" ROW("c", "0", "\"leo\":10,\"hw\":9,\"lag\":1") "]}";
    assert_int_equal(ask(w, "tables.partitions", NULL, PARAMS("table", "t")), 200);
    assert_int_equal(w->at_once, 3);
    assert_string_equal(w->nodes[1].digest, "false");
    assert_string_equal(json_string_value(json_object_get(
                            json_array_get(json_object_get(w->body, "partitions"), 0), "leader")),
                        "a");
    assert_int_equal(number(w, 0, "a", "leo"), 10);
    assert_int_equal(number(w, 0, "a", "lag"), 0);
    assert_int_equal(number(w, 0, "b", "lag"), 4);
    assert_int_equal(number(w, 0, "c", "lag"), 0);
    assert_string_equal(text(w, 0, "c", "state"), "online");
    assert_true(json_is_null(json_object_get(row(w, 1, "b"), "hw"))); /* R11 */
    assert_null(json_object_get(row(w, 1, "b"), "table"));
    assert_string_equal(text(w, 1, "c", "state"), "absent");
    world_free(w);
}

/* If a node refuses, does not answer in time, or sends nonsense, the response contains the others.
 */
static void test_replicas__some_do_not_answer__unreachable(void **state)
{
    static const struct {
        enum manner manner;
        const char *reply, *state;
    } CASES[] = {
        {SILENT, NULL, "unreachable"},
        {REFUSES, NULL, "unreachable"},
        {NOT_HTTP, NULL, "unreachable"},
        {ABSURD, "not JSON", "unreachable"},
        {ABSURD, "[]", "absent"},
        {ABSURD,
         "{\"partitions\":[1,{},{\"node\":\"b\"," /* of another node, or without a place */
         "\"partition\":0},{\"node\":\"c\",\"partition\":40000000},"
         "{\"node\":\"c\",\"partition\":-1}]}",
         "absent"},
    };
    struct world *w = world_new();

    (void)state;
    w->nodes[0].manner = w->nodes[1].manner = ANSWERS;
    w->nodes[0].reply = "{\"partitions\":[" ROW("a", "0", "\"leo\":3,\"digest\":\"00ff\"") "]}";
    w->nodes[1].reply = "{\"partitions\":[" ROW("b", "0", "\"leo\":3,\"digest\":null") "]}";
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        w->nodes[2].manner = CASES[i].manner;
        w->nodes[2].reply = CASES[i].reply;
        assert_int_equal(ask(w, "tables.partitions", NULL, PARAMS("table", "t", "digest", "true")),
                         200);
        assert_string_equal(w->nodes[0].digest, "true");
        assert_string_equal(text(w, 0, "a", "digest"), "00ff");
        assert_true(json_is_null(json_object_get(row(w, 0, "b"), "digest")));
        assert_string_equal(text(w, 0, "c", "state"), CASES[i].state);
        assert_int_equal(number(w, 0, "c", "leo"), -1);
    }
    assert_int_equal(ask(w, "tables.partitions", NULL, PARAMS("table", "u")), 404);
    world_free(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_replicas__all_answer__merged),
        cmocka_unit_test(test_replicas__some_do_not_answer__unreachable),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
