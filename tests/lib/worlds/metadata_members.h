/* SPDX-License-Identifier: MIT
 *
 * Members of a metadata service that share a log in memory (fake_consensus.h), each on its own fake
 * host, and the requests that storage servers send to them. Used by several test programs. */
#ifndef METADATA_MEMBERS_H
#define METADATA_MEMBERS_H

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

/* The plugin's configuration. The members must have the offsets that the plugin's option table
 * contains. */
struct conf {
    uint64_t session_timeout_ms;
    const char *cluster_name;
    struct kvs_str_list join;
    uint32_t auto_balance;
    const char *leader_zone;
};

struct world {
    struct fake_cluster c;
    struct kvs_mock *mocks[FAKE_MEMBER_MAX];
    void *services[FAKE_MEMBER_MAX];
    const struct kvs_mock_answer *a; /* the last answer */
    json_t *body;                    /* the parsed body of that answer */
    const char *tables;              /* the only tables that the caller may see; NULL: all */
};

/* The metadata plugin, which is linked into the test. */
const struct kvs_plugin *kvs_plugin_entry(void);

static const struct conf CONF = {3000, "test", {0}, 0, NULL};
static const struct kvs_plugin *plugin;

static size_t endpoint(void *self, uint32_t i, char *buf, size_t size)
{
    return i == 0 ? (size_t)snprintf(buf, size, "http://%s:1", (const char *)self) : 0;
}

/* The first member answers requests for its own version without a call. */
static void on_own_version(void *arg, struct kvs_call *call)
{
    (void)arg;
    call->status = 200;
    call->reply = kvs_slice_str("{\"configuration\":\"c1\"}");
}

static void on_version(void *call_)
{
    struct kvs_call *call = call_;

    call->status = 200;
    call->reply = kvs_slice_str("{\"configuration\":\"c2\"}");
    call->cb(call, 0);
}

static const char *refusing = ""; /* the addresses that refuse connections */

static void on_refused(void *call_)
{
    struct kvs_call *call = call_;

    call->cb(call, (call->flags & KVS_CALL_KNOCK) != 0 ? KVS_ENOTFOUND : KVS_EUNREACHABLE);
}

/* The third member and node b cannot be reached at their addresses. */
static int call_peer(void *self, struct kvs_call *call, struct kvs_error *err)
{
    const struct kvs_host *host =
        kvs_mock_host(KVS_CONTAINER_OF(self, struct fake_member, id)->mock);

    (void)err;
    if (strcmp(call->peer, "http://m3:1") == 0 || strcmp(call->peer, "http://b:1") == 0 ||
        strcmp(call->method, "host.version") != 0) {
        return KVS_EUNREACHABLE;
    }
    assert_non_null(host->timer_start(
        host->ctx, 1, 0, strstr(refusing, call->peer) != NULL ? on_refused : on_version, call));
    return 0;
}

static const struct kvs_transport_ops TRANSPORT = {
    .size = sizeof TRANSPORT, .endpoint = endpoint, .call = call_peer};

/* ---- the world ------------------------------------------------------------------------------- */

static void run(struct world *w, uint64_t ms)
{
    for (uint64_t t = 0; t <= ms; t += 50) {
        for (uint32_t i = 0; i < w->c.member_count; i++) {
            (void)kvs_mock_run(w->mocks[i], 50);
        }
    }
}

static struct world *world_new(uint32_t members)
{
    struct world *w = calloc(1, sizeof *w);
    struct kvs_error err;

    plugin = kvs_plugin_entry();
    w->c.member_count = members;
    w->c.leader = -1;
    for (uint32_t i = 0; i < members; i++) {
        struct fake_member *m = &w->c.members[i];

        (void)snprintf(m->id, sizeof m->id, "m%u", i + 1);
        w->mocks[i] = kvs_mock_new(&(struct kvs_mock_conf){.seed = i + 1, .node_id = m->id});
        m->cluster = &w->c;
        m->mock = w->mocks[i];
        kvs_mock_add(m->mock, KVS_KIND_CONSENSUS, "fake", &FAKE_CONSENSUS_OPS, m);
        kvs_mock_add(m->mock, KVS_KIND_TRANSPORT, "fake", &TRANSPORT, m->id);
        assert_int_equal(plugin->init(kvs_mock_host(m->mock), &CONF, &w->services[i], &err), 0);
    }
    for (uint32_t i = 0; i < members; i++) {
        assert_int_equal(plugin->start(w->services[i], &err), 0);
    }
    kvs_mock_on_call(w->mocks[0], "host.version", on_own_version, NULL);
    fake_lead(&w->c, 0);
    run(w, 500);
    return w;
}

static void world_free(struct world *w)
{
    if (w->c.held) {
        fake_release(&w->c);
    }
    run(w, 100);
    for (uint32_t i = 0; i < w->c.member_count; i++) {
        kvs_mock_drain(w->mocks[i], w->services[i], NULL, NULL, NULL);
        plugin->stop(w->services[i]);
        (void)kvs_mock_run(w->mocks[i], 1); /* calls in progress end */
        plugin->fini(w->services[i]);
        kvs_mock_free(w->mocks[i]);
    }
    json_decref(w->body);
    free(w);
}

static const struct kvs_method *asked;
static const char *asked_tables;

/* Limits the request to the tables that the caller may see. In kvsd, the host does this for the
 * caller's token. */
static void with_tables(void *service, struct kvs_request *req)
{
    req->tables = asked_tables;
    asked->handler(service, req);
}

/* Sends a request to a member; params: name, value, .., NULL. Returns the status. */
static uint32_t ask(struct world *w, uint32_t member, const char *method, const char *body,
                    const char *const *params)
{
    const struct kvs_service_ops *ops = plugin->ops;
    struct kvs_method as_told;
    uint32_t i = 0;

    while (i < ops->method_count && strcmp(ops->methods[i].name, method) != 0) {
        i++;
    }
    assert_true(i < ops->method_count);
    asked = &ops->methods[i];
    asked_tables = w->tables;
    as_told = *asked;
    as_told.handler = with_tables;
    json_decref(w->body);
    w->a = kvs_mock_request(w->mocks[member], &as_told, w->services[member], params,
                            kvs_slice_str(body), body == NULL ? NULL : "application/json");
    w->body = json_loadb(w->a->body.ptr == NULL ? "" : w->a->body.ptr, w->a->body.len, 0, NULL);
    return w->a->status;
}

#define PARAMS(...) ((const char *const[]){__VA_ARGS__, NULL})

static inline const char *text(const struct world *w, const char *name)
{
    const char *value = json_string_value(json_object_get(w->body, name));

    return value == NULL ? "" : value;
}

static inline const char *code(const struct world *w)
{
    return text(w, "code");
}

static json_int_t number(const struct world *w, const char *name)
{
    return json_integer_value(json_object_get(w->body, name));
}

static inline const char *header(const struct world *w, const char *name)
{
    for (uint32_t i = 0; i < w->a->header_count; i++) {
        if (strcmp(w->a->headers[i].name, name) == 0) {
            return w->a->headers[i].value;
        }
    }
    return NULL;
}

static uint32_t node_level = KVS_FEATURE_LEVEL; /* what the storage servers report */

/* Registers the node at member 0. Returns its epoch; 0: it was refused. */
static json_int_t register_node(struct world *w, const char *id, int incarnation)
{
    char body[300];

    (void)snprintf(body, sizeof body,
                   "{\"id\":\"%s\",\"rack\":\"%s\",\"incarnation\":\"%016x\",\"endpoints\":"
                   "[\"http://%s:1\"],\"clean_epoch\":0,\"level\":%u}",
                   id, id, (unsigned)incarnation, id, node_level);
    return ask(w, (uint32_t)(w->c.leader < 0 ? 0 : w->c.leader), "nodes.register", body, NULL) ==
                   200
               ? number(w, "node_epoch")
               : 0;
}

static inline uint32_t heartbeat(struct world *w, const char *id, json_int_t epoch,
                                 const char *more)
{
    char body[300];

    (void)snprintf(body, sizeof body,
                   "{\"id\":\"%s\",\"node_epoch\":%" JSON_INTEGER_FORMAT ",\"level\":%u%s}", id,
                   epoch, node_level, more);
    return ask(w, (uint32_t)(w->c.leader < 0 ? 0 : w->c.leader), "nodes.heartbeat", body, NULL);
}

static inline void cluster_of(struct world *w, json_int_t epochs[3], int nodes, const char *table)
{
    static const char *const IDS[] = {"a", "b", "c", "d"};

    for (int i = 0; i < nodes; i++) {
        epochs[i] = register_node(w, IDS[i], i + 1);
        assert_true(epochs[i] > 0);
    }
    if (table != NULL) {
        assert_int_equal(ask(w, 0, "tables.create", table, NULL), 201);
    }
}

/* The leader begins the moves of a job once it has heard the nodes. */
static inline void let_plan(struct world *w, const json_int_t *epochs, int nodes)
{
    for (int i = 0; i < nodes; i++) {
        const char id[] = {(char)('a' + i), '\0'};

        assert_int_equal(heartbeat(w, id, epochs[i], ",\"version\":1"), 200);
    }
    run(w, 300);
}

#define TABLE(more)                                                                                \
    "{\"name\":\"t\",\"partitions\":1,\"replication_factor\":3,\"min_in_sync_replicas\":2" more "}"

static json_t *partition(struct world *w, size_t i)
{
    assert_int_equal(ask(w, 0, "tables.partitions", NULL, PARAMS("table", "t")), 200);
    return json_array_get(json_object_get(w->body, "partitions"), i);
}

static inline const char *leader(struct world *w, size_t i)
{
    const char *id = json_string_value(json_object_get(partition(w, i), "leader"));

    return id == NULL ? "" : id;
}

static inline size_t listed(const struct world *w, const char *name)
{
    return json_array_size(json_object_get(w->body, name));
}

#endif
