/* SPDX-License-Identifier: MIT
 *
 * Clients of the replicas; see replica_world.h. */
#include <stdlib.h>

#include "partition_world.h"
#include "replica_world.h"

struct client {
    struct write_batch wb; /* first */
    struct write_op op;
    struct kvs_arena arena;
    struct replica_world *w;
    struct replica_node *node;
    struct client *next;
    char text[];
};

static void client_free(struct client *c)
{
    struct client **at = &c->node->clients;

    while (*at != c) {
        at = &(*at)->next;
    }
    *at = c->next;
    kvs_arena_fini(&c->arena);
    free(c);
}

static void on_written(struct write_batch *wb, int rc)
{
    struct client *c = (struct client *)wb;

    c->w->last_rc = rc;
    if (rc == 0 && c->w->on_acked != NULL) {
        c->w->on_acked(&c->op);
    }
    client_free(c);
}

void replica_clients_free(struct replica_node *n)
{
    while (n->clients != NULL) {
        client_free(n->clients);
    }
}

int replica_put(struct replica_world *w, uint32_t node, const char *key, struct kvs_slice value,
                uint64_t expires_at_ms)
{
    struct replica_node *n = &w->node[node];
    size_t key_len = strlen(key);
    struct client *c = calloc(1, sizeof *c + key_len + value.len);

    if (c == NULL) {
        replica_stop_test("out of memory");
    }
    memcpy(c->text, key, key_len);
    if (value.len > 0) {
        memcpy(c->text + key_len, value.ptr, value.len);
    }
    c->op = (struct write_op){.kind = value.ptr == NULL ? WRITE_DELETE : WRITE_PUT,
                              .key = kvs_slice(c->text, key_len),
                              .value = kvs_slice(c->text + key_len, value.len),
                              .expires_at_ms = expires_at_ms};
    kvs_arena_init(&c->arena, &n->host, NULL, 0);
    c->wb = (struct write_batch){
        .ops = &c->op, .count = 1, .acks = 2, .arena = &c->arena, .cb = on_written};
    c->w = w;
    c->node = n;
    c->next = n->clients;
    n->clients = c;
    kvs_mock_enter(n->mock, REPLICA_LOOP);
    if (partition_write(n->parts[0]->partition, &c->wb) != 0) {
        client_free(c);
        return 0;
    }
    (void)kvs_mock_run(n->mock, 0);
    return 1;
}

void replica_put_text(struct replica_world *w, const char *key, const char *value)
{
    if (!replica_put(w, (uint32_t)w->leader, key, kvs_slice_str(value), 0)) {
        replica_stop_test("the leader refuses a write");
    }
}

int replica_has(struct replica_world *w, uint32_t node, const char *key, const char *value)
{
    struct item_view v;
    int found = partition_get(replica_partition(w, node), kvs_slice_str(key), NO_PARTITION_KEY,
                              READ_COMMITTED, &v);

    return value == NULL ? !found : found && kvs_slice_eq_str(v.value, value);
}
