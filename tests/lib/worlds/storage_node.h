/* SPDX-License-Identifier: MIT
 *
 * A storage server on the fake host, with the real journal on the fake disk. The test plays the
 * metadata service and the other node, b. Used by test_storage_*.c. */
#ifndef STORAGE_NODE_H
#define STORAGE_NODE_H

#include <dlfcn.h>
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>
#include <jansson.h>

#include "api/api.h"
#include "kvs/mock.h"
#include "kvs/service.h"
#include "kvs/support.h"
#include "kvs/transport.h"
#include "layout/record.h"
#include "replica/wire.h"
#include "wal_private.h"

#define MAP_LEVEL "11" /* the feature level in the maps of the fake metadata service */
KVS_STATIC_ASSERT(KVS_FEATURE_FLOOR == 11, "raise MAP_LEVEL");

enum { BTREE, LZ4, WAL, STORAGE, PLUGIN_COUNT };

struct world {
    struct kvs_mock *mock;
    const struct kvs_plugin *plugins[PLUGIN_COUNT];
    void *instances[PLUGIN_COUNT];
    uint32_t started;
    const struct kvs_mock_answer *a;
    /* The state of the metadata service. */
    char map[4096], next[4096]; /* next: replaces `map` after next_in more requests */
    uint32_t next_in, version,
        wholes; /* wholes: number of requests for a complete map by a node that already had one */
    uint32_t ended;  /* the session of the node has ended */
    uint32_t silent; /* it does not answer requests for maps */
    uint32_t late; /* number of requests for maps that get the current map, even if it is not new */
    uint64_t heartbeat_ms;      /* delay of its answers to heartbeats */
    struct kvs_call *heartbeat; /* a heartbeat waiting for its answer */
    int min_isr;                /* of all tables */
    const char *refusal;        /* answer to registrations; NULL: they are accepted */
    const char *cluster;
    uint32_t next_table_id;
    char reply[128];
    /* Requests it received. */
    uint32_t heartbeats, alters;
    char altered[512];
    /* The other node, b, is a leader. Each fetch returns one record; partition 0 returns pages
     * only. */
    uint32_t fetches, pages, shares;
    uint64_t hw;  /* the high watermark it reports */
    uint64_t end; /* where its log of epoch 1 ends and epoch 2 begins; 0: it has epoch 1 only */
    const char *endpoints; /* its addresses */
    const char *deaf;      /* addresses with this prefix do not answer */
    char peer[64];         /* the address last used */
    struct storage_conf conf;
    uint32_t grpc; /* the node can use gRPC to call others */
};

/* An answer of node b that was not delivered yet. */
struct reply {
    struct world *world;
    struct kvs_call *call;
    struct kvs_buf bytes;
};

static const struct wal_conf WAL_CONF = {.sync = WAL_SYNC_ALWAYS,
                                         .sync_interval_ms = 100,
                                         .segment_size = 1 << 20,
                                         .snapshot_interval_ms = 60000};
static const struct storage_conf CONF = {.replication_transport = "",
                                         .idempotency_window_ms = 600000,
                                         .idempotency_keys_max = 1000,
                                         .waiting_max = 100};

/* ---- the metadata service -------------------------------------------------------------------- */

#define P(table, partition, leader, epoch, replicas, isr)                                          \
    "{\"table\":" #table ",\"partition\":" #partition ",\"leader\":\"" leader                      \
    "\",\"leader_epoch\":" #epoch ",\"partition_epoch\":" #epoch ",\"replicas\":[" replicas        \
    "],\"isr\":[" isr "]}"
#define ME "\"mock-1\""
#define B  "\"b\""

static void map_text(struct world *w, char *text, size_t size, int tables, const char *settings,
                     const char *partitions)
{
    static const char TABLE[] = "{\"id\":%d,\"name\":\"t%d\",\"partitions\":2,\"hash\":{\"seed\":"
                                "\"7\"},\"acks\":\"all\",\"min_in_sync_replicas\":%d,"
                                "\"max_value_bytes\":500000,\"index\":\"btree\",\"compression\":"
                                "\"none\",\"indexes\":[]}";
    int n = snprintf(text, size,
                     "{\"version\":%u,\"feature_level\":" MAP_LEVEL
                     ",\"cluster_id\":\"%s\",\"cluster_secret\":\"00\","
                     "\"next_table_id\":%u,\"nodes\":["
                     "{\"id\":\"mock-1\",\"state\":\"active\",\"node_epoch\":7,\"endpoints\":[]},"
                     "{\"id\":\"b\",\"state\":\"active\",\"node_epoch\":8,\"endpoints\":["
                     "%s]}],\"settings\":{%s},\"tables\":[",
                     ++w->version, w->cluster, w->next_table_id, w->endpoints, settings);

    for (int i = 1; i <= tables; i++) {
        n += snprintf(text + n, size - (size_t)n, "%s", i > 1 ? "," : "");
        n += snprintf(text + n, size - (size_t)n, TABLE, i, i, w->min_isr);
    }
    n += snprintf(text + n, size - (size_t)n, "],\"partitions\":[%s]}", partitions);
    assert_true((size_t)n < size);
}

/* Sets a new map, which the node receives shortly afterwards. */
static void map_set(struct world *w, int tables, const char *settings, const char *partitions)
{
    map_text(w, w->map, sizeof w->map, tables, settings, partitions);
    if (w->started) {
        (void)kvs_mock_run(w->mock, 200);
    }
}

static void on_watch(void *arg, struct kvs_call *call)
{
    struct world *w = arg;
    uint64_t after = 0;
    uint32_t nothing = 503; /* nothing new arrived in time: the node asks again later */

    if (w->next_in > 0 && --w->next_in == 0) {
        memcpy(w->map, w->next, sizeof w->map);
    }
    for (uint64_t i = 0; i < call->arg_count; i++) {
        if (strcmp(call->args[i].name, "after") == 0) {
            (void)kvs_u64_parse(call->args[i].value, &after);
        } else if (strcmp(call->args[i].name, "delta") == 0) {
            w->wholes += (uint32_t)kvs_slice_eq_str(call->args[i].value, "false");
        } else if (kvs_slice_eq_str(call->args[i].value, "0ms")) {
            nothing = 304;
        }
    }
    call->status = w->silent                                              ? 503
                   : w->late > 0 && w->late-- > 0                         ? 200
                   : after >= strtoull(strchr(w->map, ':') + 1, NULL, 10) ? nothing
                                                                          : 200;
    call->reply = kvs_slice_str(w->map);
}

static void on_register(void *arg, struct kvs_call *call)
{
    const struct world *w = arg;

    call->status = w->refusal == NULL ? 200 : 409;
    call->reply =
        kvs_slice_str(w->refusal == NULL ? "{\"node_epoch\":7,\"version\":1}" : w->refusal);
}

static void heartbeat_answer(const struct world *w, struct kvs_call *call)
{
    call->status = w->ended ? 409 : 200;
    call->reply = kvs_slice_str("{\"version\":1,\"lease_ms\":2000,\"may_shutdown\":false}");
}

static void heartbeat_answer_late(void *arg)
{
    struct world *w = arg;

    heartbeat_answer(w, w->heartbeat);
    w->heartbeat->cb(w->heartbeat, 0);
}

static void on_heartbeat(void *arg, struct kvs_call *call)
{
    struct world *w = arg;
    const struct kvs_host *host = kvs_mock_host(w->mock);

    w->heartbeats++;
    if (w->heartbeat_ms == 0) {
        heartbeat_answer(w, call);
        return;
    }
    call->status = 0;
    w->heartbeat = call;
    assert_non_null(host->timer_start(host->ctx, w->heartbeat_ms, 0, heartbeat_answer_late, w));
}

static void on_alter(void *arg, struct kvs_call *call)
{
    struct world *w = arg;

    w->alters++;
    (void)snprintf(w->altered, sizeof w->altered, "%.*s", (int)call->body.len, call->body.ptr);
    call->status = 503;
    call->reply = kvs_slice_str("{}");
}

static size_t endpoint(void *self, uint32_t i, char *buf, size_t size)
{
    (void)self;
    return i == 0 ? (size_t)snprintf(buf, size, "http://mock-1:1") : 0;
}

/* ---- the other node -------------------------------------------------------------------------- */

static const struct kvs_mem_tag test_memory = {"test"};

static void put_noop(struct kvs_buf *b, uint32_t epoch, uint64_t stream, uint64_t offset)
{
    struct record r = {.kind = RECORD_NOOP};
    size_t at = b->len;
    struct kvs_batch_header h = {
        .leader_epoch = epoch, .count = 1, .stream = stream, .base_offset = offset};

    assert_non_null(kvs_buf_reserve(b, KVS_BATCH_HEADER_SIZE));
    b->len += KVS_BATCH_HEADER_SIZE;
    record_put(b, &r);
    h.total_size = (uint32_t)(b->len - at);
    h.raw_size = h.total_size - KVS_BATCH_HEADER_SIZE;
    kvs_batch_seal(b->ptr + at, &h);
}

static void fetched(struct reply *r, struct kvs_slice body)
{
    struct world *w = r->world;
    size_t at = FETCH_HEAD_SIZE + (uint8_t)body.ptr[1] + (uint8_t)body.ptr[2];
    char head[FETCH_ANSWER_SIZE] = {FETCH_VERSION};

    w->fetches++;
    kvs_put_u32(head + 4, kvs_get_u32(body.ptr + 4));
    kvs_buf_append(&r->bytes, head, sizeof head);
    for (; at < body.len; at += FETCH_POSITION_SIZE) {
        uint32_t epoch = w->end > 0 ? 2 : 1;
        struct fetch_entry e = {.status = FETCH_TOO_OLD, .leader_epoch = epoch, .hw = w->hw};
        struct fetch_position p;
        char entry[FETCH_ENTRY_SIZE];
        struct kvs_buf batch;

        fetch_position_get(&(struct kvs_reader){kvs_slice(body.ptr + at, body.len - at), 0}, &p);
        kvs_buf_init(&batch, kvs_mock_host(w->mock), &test_memory);
        if (p.last_epoch < epoch && p.offset > w->end) {
            e.status = FETCH_DIVERGING;
            e.epoch = 1;
            e.end = w->end;
        } else if ((uint32_t)p.stream == 1) {
            put_noop(&batch, epoch, p.stream, p.offset);
            e.status = FETCH_OK;
        }
        e.stream = p.stream;
        e.size = (uint32_t)batch.len;
        fetch_entry_put(entry, &e);
        kvs_buf_append(&r->bytes, entry, sizeof entry);
        kvs_buf_append(&r->bytes, batch.ptr, batch.len);
        kvs_buf_fini(&batch);
    }
}

/* Returns a page of 33 bytes. There is always another one. */
static void paged(struct reply *r)
{
    char page[33] = {1};

    r->world->pages++;
    kvs_put_u32(page + 4, 1);
    kvs_put_u64(page + 8, 10);
    kvs_put_u32(page + 20, 1);
    page[32] = 'k';
    kvs_buf_append(&r->bytes, page, sizeof page);
}

/* The answer to items.share: no rows. */
static void shared(struct reply *r)
{
    static const char NONE[8] = {4};

    /* Without this flag, b would also wait for a leader in each call. */
    assert_true((r->call->flags & KVS_CALL_FORWARDED) != 0);
    r->world->shares++;
    kvs_buf_append(&r->bytes, NONE, sizeof NONE);
}

static void on_answer(void *arg)
{
    struct reply *r = arg;

    r->call->status = 200;
    r->call->reply = kvs_buf_slice(&r->bytes);
    r->call->cb(r->call, 0);
    kvs_buf_fini(&r->bytes);
    free(r);
}

static int call(void *self, struct kvs_call *call, struct kvs_error *err)
{
    struct world *w = self;
    const struct kvs_host *host = kvs_mock_host(w->mock);
    struct reply *r;

    (void)err;
    (void)snprintf(w->peer, sizeof w->peer, "%s", call->peer);
    assert_non_null(strstr(w->endpoints, w->peer));
    if (strcmp(call->method, "items.batch") == 0 ||
        strncmp(call->peer, w->deaf, strlen(w->deaf)) == 0) {
        return KVS_EUNREACHABLE;
    }
    r = calloc(1, sizeof *r);
    r->world = w;
    r->call = call;
    kvs_buf_init(&r->bytes, host, &test_memory);
    if (strcmp(call->method, "replica.fetch") == 0) {
        fetched(r, call->body);
    } else if (strcmp(call->method, "items.share") == 0) {
        shared(r);
    } else {
        assert_string_equal(call->method, "replica.snapshot");
        paged(r);
    }
    assert_non_null(host->timer_start(host->ctx, 5, 0, on_answer, r));
    return 0;
}

static const struct kvs_transport_ops TRANSPORT = {
    .size = sizeof TRANSPORT, .endpoint = endpoint, .call = call};

/* ---- the node -------------------------------------------------------------------------------- */

static const struct kvs_plugin *plugin_open(const char *path)
{
    void *module = dlopen(path, RTLD_NOW | RTLD_LOCAL);
    void *symbol = module == NULL ? NULL : dlsym(module, KVS_PLUGIN_ENTRY_NAME);
    kvs_plugin_entry_fn entry;

    if (symbol == NULL) {
        fail_msg("%s", dlerror());
    }
    memcpy(&entry, &symbol, sizeof entry);
    return entry();
}

static void node_start(struct world *w)
{
    const void *const confs[] = {NULL, NULL, &WAL_CONF, &w->conf};
    struct kvs_error err = {0};

    kvs_mock_add(w->mock, KVS_KIND_TRANSPORT, "rest", &TRANSPORT, w);
    if (w->grpc) {
        kvs_mock_add(w->mock, KVS_KIND_TRANSPORT, "grpc", &TRANSPORT, w);
    }
    kvs_mock_on_call(w->mock, "metadata.watch", on_watch, w);
    kvs_mock_on_call(w->mock, "nodes.register", on_register, w);
    kvs_mock_on_call(w->mock, "nodes.heartbeat", on_heartbeat, w);
    kvs_mock_on_call(w->mock, "partitions.alter", on_alter, w);
    for (uint32_t i = 0; i < PLUGIN_COUNT; i++) {
        const struct kvs_plugin *p = w->plugins[i];

        if (p->init(kvs_mock_host(w->mock), confs[i], &w->instances[i], &err) != 0) {
            fail_msg("%s", err.msg);
        }
        kvs_mock_add(w->mock, p->kind, p->name, p->ops, w->instances[i]);
    }
    for (uint32_t i = 0; i < PLUGIN_COUNT; i++) {
        if (w->plugins[i]->start != NULL && w->plugins[i]->start(w->instances[i], &err) != 0) {
            fail_msg("%s", err.msg);
        }
    }
    w->started = 1;
    (void)kvs_mock_run(w->mock, 500);
}

static void on_drained(void *arg)
{
    *(int *)arg = 1;
}

static void node_stop(struct world *w)
{
    const struct kvs_service_ops *ops = w->plugins[STORAGE]->ops;
    int drained = 0;

    kvs_mock_drain(w->mock, w->instances[STORAGE], ops->drain, on_drained, &drained);
    kvs_mock_run_until(w->mock, &drained);
    (void)kvs_mock_run(w->mock, 10); /* calls to b end, as when a transport stops */
    for (uint32_t i = PLUGIN_COUNT; i > 0; i--) {
        if (w->plugins[i - 1]->stop != NULL) {
            w->plugins[i - 1]->stop(w->instances[i - 1]);
        }
    }
    (void)kvs_mock_run(w->mock, 0);
    for (uint32_t i = PLUGIN_COUNT; i > 0; i--) {
        w->plugins[i - 1]->fini(w->instances[i - 1]);
    }
    w->started = 0;
}

/* Kills the process: the mock forgets everything but the disk. */
static inline void node_kill(struct world *w)
{
    kvs_mock_crash(w->mock, 1);
    w->started = 0;
}

static struct world *world_new(void)
{
    static const char *const FILES[] = {KVS_BTREE_SO, KVS_LZ4_SO, KVS_WAL_SO, KVS_STORAGE_SO};
    struct world *w = calloc(1, sizeof *w);

    w->cluster = "c1";
    w->next_table_id = 9;
    w->min_isr = 1;
    w->endpoints = "\"http://b:1\"";
    w->deaf = "-";
    w->conf = CONF;
    w->mock = kvs_mock_new(&(struct kvs_mock_conf){.seed = 1, .loop_count = 2, .log_level = 3});
    for (uint32_t i = 0; i < PLUGIN_COUNT; i++) {
        w->plugins[i] = plugin_open(FILES[i]);
    }
    return w;
}

static void world_free(struct world *w)
{
    if (w->started) {
        node_stop(w);
    }
    kvs_mock_free(w->mock); /* nothing may be left */
    free(w);
}

static uint32_t ask(struct world *w, const char *method, const char *const *params,
                    const char *body)
{
    const struct kvs_service_ops *ops = w->plugins[STORAGE]->ops;
    uint32_t i = 0;

    while (strcmp(ops->methods[i].name, method) != 0) {
        i++;
        assert_true(i < ops->method_count);
    }
    w->a = kvs_mock_request(w->mock, &ops->methods[i], w->instances[STORAGE], params,
                            kvs_slice_str(body),
                            body == NULL     ? NULL
                            : body[0] == '[' ? "application/json"
                                             : "text/plain");
    return w->a->status;
}

#define PARAMS(...) ((const char *const[]){__VA_ARGS__, NULL})

/* Requests 20 keys that belong to both partitions of t1. */
static inline void fill(struct world *w, const char *table, uint32_t status)
{
    char key[16];

    for (int i = 0; i < 20; i++) {
        (void)snprintf(key, sizeof key, "k%d", i);
        assert_int_equal(ask(w, "items.put", PARAMS("table", table, "key", key), "v"), status);
    }
}

/* Returns how many of these requests had this status. */
static inline int answered(struct world *w, const char *table, uint32_t status)
{
    char key[16];
    int n = 0;

    for (int i = 0; i < 20; i++) {
        (void)snprintf(key, sizeof key, "k%d", i);
        n += ask(w, "items.get", PARAMS("table", table, "key", key, "read", "any"), NULL) == status;
    }
    return n;
}

static inline int said(const struct world *w, const char *what)
{
    return w->a->body.ptr != NULL && memmem(w->a->body.ptr, w->a->body.len, what, strlen(what));
}

#define ALONE(table, partition, epoch) P(table, partition, "mock-1", epoch, ME, ME)
#define AWAY(table, partition, epoch)  P(table, partition, "b", epoch, B, B)
#define BOTH_HERE                      ALONE(1, 0, 1) "," ALONE(1, 1, 1)

#endif
