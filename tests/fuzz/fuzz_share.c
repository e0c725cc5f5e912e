/* SPDX-License-Identifier: MIT
 *
 * Messages between storage servers for a client's request. The first byte chooses: 0 a request of
 * items.share; 1 the answer to one, for a list; 2 the same for an index query, and 4 for a filtered
 * list; others the answer to forwarded operations of a batch. The client's response has a status,
 * and that of a batch is JSON. */
#include <jansson.h>

#include "fuzz_service.h"

static struct fuzz_service f;
static struct kvs_slice reply;
static uint32_t reply_status, call_count;

static void on_answer(struct kvs_task *task)
{
    struct kvs_call *call = KVS_CONTAINER_OF(task, struct kvs_call, task);

    call->status = reply_status;
    call->reply = reply;
    call->cb(call, 0);
}

static int on_call(void *ctx, struct kvs_call *call, struct kvs_error *err)
{
    const struct kvs_host *host = f.world.host;

    (void)ctx;
    (void)err;
    call_count++;
    call->task.run = on_answer;
    kvs_post(host, host->loop_current(host->ctx), &call->task);
    return 0;
}

/* Another node leads partition 2. */
static void open_two(struct map_node nodes[2])
{
    fuzz_service_open(&f);
    f.world.table.call = on_call;
    call_count = 0;
    memset(nodes, 0, 2 * sizeof nodes[0]);
    (void)snprintf(nodes[0].id, sizeof nodes[0].id, "mock-1");
    (void)snprintf(nodes[1].id, sizeof nodes[1].id, "other");
    (void)snprintf(nodes[1].rest, sizeof nodes[1].rest, "http://other");
    (void)snprintf(nodes[1].peer, sizeof nodes[1].peer, "http://other");
    f.map.nodes = nodes;
    f.map.node_count = 2;
    f.placements[2].leader = 1;
    f.placements[2].replica_count = 2;
}

static void put_some(void)
{
    static const char BODY[] =
        "[{\"op\":\"put\",\"key\":\"a\",\"value\":{\"color\":\"red\",\"stats\":{\"n\":1}}},"
        "{\"op\":\"put\",\"key\":\"b\",\"value\":{\"color\":\"blue\",\"stats\":{\"n\":2}}},"
        "{\"op\":\"put\",\"key\":\"c\",\"value\":\"x\"},"
        "{\"op\":\"put\",\"key\":\"d\",\"value\":\"y\"},"
        "{\"op\":\"delete\",\"key\":\"e\"},{\"op\":\"get\",\"key\":\"f\"}]";
    const struct kvs_mock_answer *answer =
        fuzz_ask(&f, "items.batch", (const char *[]){"table", "t", NULL}, kvs_slice_str(BODY),
                 "application/json");
    json_t *v = json_loadb(answer->body.ptr, answer->body.len, JSON_ALLOW_NUL, NULL);

    FUZZ_CHECK(v != NULL, "the answer of a batch is not JSON");
    json_decref(v);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct map_node nodes[2];

    if (size < 1) {
        return 0;
    }
    open_two(nodes);
    reply = kvs_slice("[]", 2);
    reply_status = 503;
    if (data[0] <= 2 || data[0] == 4) {
        put_some();
    }
    reply = kvs_slice(data + 1, size - 1);
    reply_status = 200;
    switch (data[0]) {
    case 0:
        (void)fuzz_ask(&f, "items.share", NULL, reply, "application/octet-stream");
        break;
    case 1:
        (void)fuzz_ask(&f, "items.list", (const char *[]){"table", "t", NULL}, kvs_slice("", 0),
                       NULL);
        break;
    case 2:
        (void)fuzz_ask(&f, "items.query",
                       (const char *[]){"table", "t", "index", "color", "limit", "3", NULL},
                       kvs_slice("", 0), NULL);
        break;
    case 4:
        (void)fuzz_ask(&f, "items.list",
                       (const char *[]){"table", "t", "where", "@", "max_examined", "9", NULL},
                       kvs_slice("", 0), NULL);
        break;
    default:
        put_some();
        break;
    }
    FUZZ_CHECK(data[0] == 0 || call_count > 0, "the other node is not asked");
    fuzz_service_close(&f);
    return 0;
}
