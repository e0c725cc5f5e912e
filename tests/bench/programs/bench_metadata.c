/* SPDX-License-Identifier: MIT
 *
 * The metadata service with 100,000 partitions on 100 nodes, on the fake host: the processor time
 * of a change, a heartbeat, a lost node and a snapshot, without network and disk. Prints rows of a
 * table; figures are medians of RUNS.
 *
 *   bench_metadata [TABLES [NODES]]     tables of 100 partitions, factor 3; default 1000, 100 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include <jansson.h>

#include "fake_consensus.h"
#include "kvs/service.h"
#include "kvs/support.h"
#include "metadata.h"

#define RUNS      9u
#define BODY_SIZE 160u

const struct kvs_plugin *kvs_plugin_entry(void);

struct bench {
    struct fake_cluster c;
    struct kvs_mock *mock;
    const struct kvs_plugin *plugin;
    void *service;
    const struct kvs_mock_answer *a;
    uint64_t nodes, tables;
};

static double now_ms(void)
{
    struct timespec t;

    (void)clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec * 1e3 + (double)t.tv_nsec / 1e6;
}

static int by_value(const void *a, const void *b)
{
    double x = *(const double *)a, y = *(const double *)b;

    return x < y ? -1 : x > y;
}

static void row(const struct bench *b, const char *what, double *took, const char *unit)
{
    qsort(took, RUNS, sizeof *took, by_value);
    (void)printf("| metadata, %" PRIu64 " partitions on %" PRIu64 " nodes: %s | %.2f %s | | |\n",
                 b->tables * 100, b->nodes, what, took[RUNS / 2], unit);
}

static void ask(struct bench *b, const char *method, const char *body, const char *const *params,
                uint32_t status)
{
    const struct kvs_service_ops *ops = b->plugin->ops;
    uint32_t i = 0;

    while (strcmp(ops->methods[i].name, method) != 0) {
        i++;
    }
    b->a = kvs_mock_request(b->mock, &ops->methods[i], b->service, params, kvs_slice_str(body),
                            body == NULL ? NULL : "application/json");
    if (b->a->status != status) {
        (void)fprintf(stderr, "%s: %u %.*s\n", method, b->a->status, (int)b->a->body.len,
                      b->a->body.ptr);
        abort();
    }
}

static void register_node(struct bench *b, uint64_t i)
{
    char body[200];

    (void)snprintf(body, sizeof body,
                   "{\"id\":\"storage-%" PRIu64 "\",\"rack\":\"r%" PRIu64
                   "\",\"incarnation\":\"%" PRIx64 "\",\"endpoints\":[\"http://10.0.0.%" PRIu64
                   ":9201\",\"grpc://10.0.0.%" PRIu64 ":9301\"],\"level\":%u}",
                   i, i % 5, i + 1, i, i, KVS_FEATURE_LEVEL);
    ask(b, "nodes.register", body, NULL, 200);
}

static json_int_t epoch_of(struct bench *b, uint64_t i)
{
    json_t *body;
    json_int_t epoch;

    register_node(b, i); /* the same process, so its epoch stays the same */
    body = json_loadb(b->a->body.ptr, b->a->body.len, 0, NULL);
    epoch = json_integer_value(json_object_get(body, "node_epoch"));
    json_decref(body);
    return epoch;
}

/* `more` has further members, each after a comma. */
static void heartbeat_write(struct bench *b, uint64_t i, const char *more, char body[BODY_SIZE])
{
    (void)snprintf(body, BODY_SIZE,
                   "{\"id\":\"storage-%" PRIu64 "\",\"node_epoch\":%" JSON_INTEGER_FORMAT
                   ",\"level\":%u%s}",
                   i, epoch_of(b, i), KVS_FEATURE_LEVEL, more);
}

static void setup(struct bench *b)
{
    static const struct metadata_conf CONF = {.session_timeout_ms = 600000};
    struct kvs_error err;
    char body[200];

    b->plugin = kvs_plugin_entry();
    b->mock = kvs_mock_new(&(struct kvs_mock_conf){.seed = 1, .node_id = "m1"});
    b->c.member_count = 1;
    b->c.members[0] = (struct fake_member){.cluster = &b->c, .mock = b->mock, .id = "m1"};
    kvs_mock_add(b->mock, KVS_KIND_CONSENSUS, "fake", &FAKE_CONSENSUS_OPS, &b->c.members[0]);
    if (b->plugin->init(kvs_mock_host(b->mock), &CONF, &b->service, &err) != 0 ||
        b->plugin->start(b->service, &err) != 0) {
        abort();
    }
    fake_lead(&b->c, 0);
    (void)kvs_mock_run(b->mock, 200);
    ask(b, "configuration.set", "{\"table_count_max\":4096}", NULL, 200);
    for (uint64_t i = 0; i < b->nodes; i++) {
        register_node(b, i);
    }
    for (uint64_t i = 0; i < b->tables; i++) {
        (void)snprintf(
            body, sizeof body,
            "{\"name\":\"table-%" PRIu64 "\",\"partitions\":100,\"replication_factor\":3}", i);
        ask(b, "tables.create", body, NULL, 201);
    }
}

static void read_version(struct bench *b, char *text, size_t size)
{
    ask(b, "metadata.watch", NULL, NULL, 200);
    for (uint32_t i = 0; i < b->a->header_count; i++) {
        if (strcmp(b->a->headers[i].name, "ETag") == 0) {
            (void)snprintf(text, size, "%.*s", (int)strlen(b->a->headers[i].value) - 2,
                           b->a->headers[i].value + 1);
        }
    }
}

/* A change waits two seconds for nodes that do not report its map. The periodic work of that fake
 * time would be measured, so they report all maps in advance. */
static void nodes_keep_up(struct bench *b)
{
    char body[BODY_SIZE];

    for (uint64_t i = 0; i < b->nodes; i++) {
        heartbeat_write(b, i, ",\"version\":1000000000", body);
        ask(b, "nodes.heartbeat", body, NULL, 200);
    }
}

/* A change, from the request to the answer for one watcher per node. */
static void bench_change(struct bench *b, const char *delta, const char *what)
{
    double took[RUNS];
    char body[64], after[24];
    uint64_t bytes = 0;

    for (uint32_t r = 0; r < RUNS; r++) {
        const char *const params[] = {"after", after, "delta", delta, NULL};
        double t;

        read_version(b, after, sizeof after);
        (void)snprintf(body, sizeof body, "{\"ttl\":\"%um\"}", r + 1);
        t = now_ms();
        ask(b, "tables.alter", body, (const char *const[]){"table", "table-7", NULL}, 200);
        for (uint64_t i = 0; i < b->nodes; i++) {
            ask(b, "metadata.watch", NULL, params, 200);
            bytes = b->a->body.len;
        }
        took[r] = now_ms() - t;
    }
    (void)snprintf(body, sizeof body, "%s (%" PRIu64 " KiB each)", what, bytes >> 10);
    row(b, body, took, "ms");
}

/* A partition of a large table starts to move: until every node has the changes. */
static void bench_move(struct bench *b)
{
    double took[RUNS];
    char text[96], after[24], partition[12];
    uint64_t bytes = 0;

    ask(b, "configuration.set", "{\"replica_moves_max\":100}", NULL, 200);
    ask(b, "tables.create", "{\"name\":\"large\",\"partitions\":2000}", NULL, 201);
    for (uint32_t r = 0; r < RUNS; r++) {
        const char *const params[] = {"after", after, "delta", "true", "sparse", "true", NULL};
        double t;

        read_version(b, after, sizeof after);
        (void)snprintf(partition, sizeof partition, "%u", r);
        t = now_ms();
        ask(b, "partitions.reassign",
            "{\"replicas\":[\"storage-9\",\"storage-10\",\"storage-11\"]}",
            (const char *const[]){"table", "large", "partition", partition, NULL}, 202);
        for (uint64_t i = 0; i < b->nodes; i++) {
            ask(b, "metadata.watch", NULL, params, 200);
            bytes = b->a->body.len;
        }
        took[r] = now_ms() - t;
    }
    (void)snprintf(text, sizeof text,
                   "one of a table's 2000 partitions moves (%" PRIu64 " KiB each)", bytes >> 10);
    row(b, text, took, "ms");
}

static void bench_heartbeats(struct bench *b)
{
    double took[RUNS];
    char body[BODY_SIZE];

    heartbeat_write(b, 3, "", body);
    for (uint32_t r = 0; r < RUNS; r++) {
        double t = now_ms();

        for (int i = 0; i < 1000; i++) {
            ask(b, "nodes.heartbeat", body, NULL, 200);
        }
        took[r] = now_ms() - t;
    }
    row(b, "a heartbeat", took, "us");
}

static void bench_fence(struct bench *b)
{
    double took[RUNS];
    char body[BODY_SIZE];

    for (uint32_t r = 0; r < RUNS; r++) {
        double t;

        heartbeat_write(b, r, ",\"failed\":true", body);
        t = now_ms();
        ask(b, "nodes.heartbeat", body, NULL, 409);
        took[r] = now_ms() - t;
    }
    row(b, "a node is fenced, all its partitions have new leaders", took, "ms");
}

static void bench_snapshot(struct bench *b)
{
    const struct kvs_fsm *fsm = &b->c.members[0].fsm;
    double saved[RUNS], loaded[RUNS];

    for (uint32_t r = 0; r < RUNS; r++) {
        void (*release)(void *) = NULL;
        struct kvs_slice bytes;
        struct kvs_error err;
        void *arg = NULL;
        double t = now_ms();

        if (fsm->snapshot(fsm->arg, &bytes, &release, &arg) != 0) {
            abort();
        }
        saved[r] = now_ms() - t;
        t = now_ms();
        if (fsm->restore(fsm->arg, bytes, &err) != 0) {
            abort();
        }
        loaded[r] = now_ms() - t;
        release(arg);
    }
    row(b, "a snapshot is written to memory", saved, "ms");
    row(b, "a snapshot is loaded", loaded, "ms");
}

int main(int argc, char **argv)
{
    struct bench b;

    memset(&b, 0, sizeof b);
    b.tables = 1000;
    b.nodes = 100;
    if ((argc > 1 && kvs_u64_parse(kvs_slice_str(argv[1]), &b.tables) != 0) ||
        (argc > 2 && kvs_u64_parse(kvs_slice_str(argv[2]), &b.nodes) != 0) || b.tables < 8 ||
        b.nodes < RUNS + 3) {
        (void)fprintf(stderr, "usage: bench_metadata [TABLES [NODES]]\n");
        return 2;
    }
    setup(&b);
    nodes_keep_up(&b);
    bench_change(&b, "true", "a change, deltas for all nodes");
    bench_change(&b, "false", "a change, whole maps for all nodes");
    bench_heartbeats(&b);
    bench_fence(&b);
    bench_snapshot(&b);
    bench_move(&b);
    b.plugin->stop(b.service);
    (void)kvs_mock_run(b.mock, 0);
    b.plugin->fini(b.service);
    kvs_mock_free(b.mock);
    return 0;
}
