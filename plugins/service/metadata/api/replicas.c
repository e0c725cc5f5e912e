/* SPDX-License-Identifier: MIT
 *
 * GET /v1/tables/{t}/partitions: combines the map with the replicas' own status.
 *
 * All nodes with a replica of the table are asked at the same time (storage.status), and the other
 * active ones for the requests that they have forwarded. The response
 * is sent when the last one has answered or the time is up. Everything runs on loop 0. A node that
 * does not answer is reported as `unreachable`, with the information from the map. */
#include "metadata.h"

#define STATUS_MS 500u  /* timeout per node; a client that polls waits for the slowest one */
#define DIGEST_MS 3000u /* timeout if the node must read all items, or runs in this process */

enum { ARG_TABLE = 0, ARG_DIGEST = 1 };

struct asked {
    struct kvs_call call; /* must be the first member */
    struct survey *of;
    const char *id;
    json_t *reply; /* the response of storage.status, or NULL if there was none */
    json_t **rows; /* [partition_count], borrowed from the reply; NULL: no replica on this node */
    uint16_t slot;
};

struct survey {
    struct metadata *self;
    struct kvs_request *req;
    replicas_fn *fn; /* NULL: respond with the partitions */
    int digest;
    struct kvs_call_arg args[2];
    uint32_t table_id, partition_count;
    uint32_t count, left;
    struct asked *nodes;                  /* [count] */
    struct asked *by_slot[META_NODE_MAX]; /* the same nodes */
};

/* ---- the response ---------------------------------------------------------------------------- */

/* Returns the node that was asked about this slot. NULL if there is none, or if the slot belongs to
 * another node by now, since slots are reused. */
static const struct asked *asked_of(const struct survey *v, const struct meta_state *s,
                                    uint16_t slot)
{
    const struct asked *a = v->by_slot[slot];

    return a != NULL && strcmp(a->id, s->nodes[slot].id) == 0 ? a : NULL;
}

static json_t *row_of(const struct asked *a, uint32_t partition)
{
    return a == NULL || a->rows == NULL ? NULL : a->rows[partition];
}

/* Sets `lag` to the distance to the end of the leader's log, if the leader has reported that.
 * Otherwise the replica's own estimate remains. */
static void lag_tell(json_t *o, const json_t *leader_row)
{
    const json_t *leo = json_object_get(leader_row, "leo");
    json_int_t ahead = json_integer_value(leo) - json_integer_value(json_object_get(o, "leo"));

    if (leo != NULL && json_object_get(o, "leo") != NULL) {
        (void)json_object_set_new(o, "lag", json_integer(ahead < 0 ? 0 : ahead));
    }
}

static json_t *replica_json(const struct survey *v, const struct meta_state *s, uint16_t slot,
                            uint32_t partition, const json_t *leader_row)
{
    const struct asked *a = asked_of(v, s, slot);
    json_t *row = row_of(a, partition);
    json_t *o = json_pack("{s:s}", "node", s->nodes[slot].id);

    if (row == NULL) {
        (void)json_object_set_new(
            o, "state", json_string(a == NULL || a->reply == NULL ? "unreachable" : "absent"));
        return o;
    }
    (void)json_object_update_missing(o, row);
    (void)json_object_del(o, "partition");
    (void)json_object_del(o, "table");
    lag_tell(o, leader_row);
    return o;
}

static json_t *partition_json(const struct survey *v, const struct meta_table *t, uint32_t i)
{
    const struct meta_state *s = &v->self->view->state;
    const struct meta_partition *p = &t->partitions[i];
    const json_t *leader = p->leader < 0 ? NULL : row_of(asked_of(v, s, (uint16_t)p->leader), i);
    json_t *replicas = json_array(), *o = partition_view(v->self, v->req, p);

    for (uint8_t r = 0; r < p->replica_count; r++) {
        (void)json_array_append_new(replicas, replica_json(v, s, p->replicas[r], i, leader));
    }
    (void)json_object_set_new(o, "id", json_integer((json_int_t)i));
    (void)json_object_set_new(o, "replica_status", replicas);
    return o;
}

static void survey_sizes(struct survey *v)
{
    uint64_t *sizes = kvs_arena_xcalloc(&v->req->arena, v->partition_count * sizeof *sizes);

    for (uint32_t i = 0; i < v->partition_count; i++) {
        json_int_t most = 0;

        for (uint32_t k = 0; k < v->count; k++) {
            json_int_t size =
                json_integer_value(json_object_get(row_of(&v->nodes[k], i), "memory_bytes"));

            most = size > most ? size : most;
        }
        sizes[i] = (uint64_t)most;
    }
    v->fn(v->self, v->req, sizes);
}

static json_t *usage_json(const struct survey *v)
{
    json_t *list = json_array();

    for (uint32_t i = 0; i < v->count; i++) {
        json_t *usage = json_object_get(v->nodes[i].reply, "usage");

        if (json_is_object(usage)) {
            (void)json_array_append(list, usage);
        }
    }
    return list;
}

static void survey_answer(struct survey *v)
{
    struct meta_table *t = tables_wanted(v->self, v->req);
    json_t *list;

    if (t != NULL && (t->id != v->table_id || t->spec.partitions != v->partition_count)) {
        metadata_problem(v->self, v->req, 503, "table_changed", 1,
                         "the table was split or created again in the meantime; ask again");
    } else if (t != NULL && v->fn != NULL) {
        survey_sizes(v);
    } else if (t != NULL) {
        list = json_array();
        for (uint32_t i = 0; i < v->partition_count; i++) {
            (void)json_array_append_new(list, partition_json(v, t, i));
        }
        metadata_reply(v->self, v->req, 200,
                       json_pack("{s:o, s:o}", "partitions", list, "usage", usage_json(v)));
    }
}

/* ---- asking the nodes ------------------------------------------------------------------------ */

static void survey_one_less(struct survey *v)
{
    if (--v->left > 0) {
        return;
    }
    survey_answer(v);
    for (uint32_t i = 0; i < v->count; i++) {
        json_decref(v->nodes[i].reply);
    }
}

/* Sorts the rows of a node by partition; ignores invalid ones and those of other nodes. */
static void rows_read(struct asked *a)
{
    struct survey *v = a->of;
    size_t k;
    json_t *row;

    a->rows = kvs_arena_xcalloc(&v->req->arena, v->partition_count * sizeof(json_t *));
    json_array_foreach(json_object_get(a->reply, "partitions"), k, row)
    {
        const char *node = json_string_value(json_object_get(row, "node"));
        json_int_t i = json_integer_value(json_object_get(row, "partition"));

        if (node != NULL && strcmp(node, a->id) == 0 && i >= 0 && i < v->partition_count) {
            a->rows[i] = row;
        }
    }
}

static void on_status(struct kvs_call *call, int rc)
{
    struct asked *a = (struct asked *)call;

    kvs_charge(a->of->req);
    if (rc == 0 && call->status == 200) {
        a->reply = json_loadb(call->reply.ptr, call->reply.len, 0, NULL);
        rows_read(a);
    }
    survey_one_less(a->of);
}

static void ask_node(struct asked *a, const struct meta_node *n)
{
    struct survey *v = a->of;
    int slow = v->digest || strcmp(v->self->host->node_id, a->id) == 0;

    a->call = (struct kvs_call){.method = "storage.status",
                                .args = v->args,
                                .arg_count = 2,
                                .timeout_ms = slow ? DIGEST_MS : STATUS_MS,
                                .cb = on_status};
    v->left += node_call(v->self, v->req, n, &a->call) == 0;
}

static void node_add(struct survey *v, uint16_t slot)
{
    if (v->by_slot[slot] == NULL) {
        v->by_slot[slot] = &v->nodes[v->count++];
        *v->by_slot[slot] = (struct asked){.of = v, .slot = slot};
    }
}

static void nodes_find(struct survey *v, const struct meta_state *s, const struct meta_table *t)
{
    v->nodes = kvs_arena_xcalloc(&v->req->arena, (s->node_count + 1) * sizeof *v->nodes);
    for (uint32_t i = 0; i < t->spec.partitions; i++) {
        const struct meta_partition *p = &t->partitions[i];

        for (uint8_t r = 0; r < p->replica_count; r++) {
            node_add(v, p->replicas[r]);
        }
    }
    for (uint32_t slot = 0; v->fn == NULL && slot < s->node_count; slot++) {
        if (s->nodes[slot].state == NODE_ACTIVE) {
            node_add(v, (uint16_t)slot);
        }
    }
    for (uint32_t i = 0; i < v->count; i++) {
        v->nodes[i].id =
            kvs_arena_xstrdup(&v->req->arena, kvs_slice_str(s->nodes[v->nodes[i].slot].id));
    }
}

void replicas_measure(struct metadata *self, struct kvs_request *req, const struct meta_table *t,
                      replicas_fn *fn)
{
    const struct meta_state *s = &self->view->state;
    struct survey *v = kvs_arena_xcalloc(&req->arena, sizeof *v);

    v->self = self;
    v->req = req;
    v->fn = fn;
    v->digest = fn == NULL && req->args[ARG_DIGEST].u != 0;
    v->table_id = t->id;
    v->partition_count = t->spec.partitions;
    v->args[0] =
        (struct kvs_call_arg){"table", kvs_slice_str(kvs_arena_xprintf(&req->arena, "%u", t->id))};
    v->args[1] = (struct kvs_call_arg){"digest", kvs_slice_str(v->digest ? "true" : "false")};
    nodes_find(v, s, t);
    v->left = 1; /* so that no response is sent before all nodes have been asked */
    for (uint32_t i = 0; i < v->count; i++) {
        ask_node(&v->nodes[i], &s->nodes[v->nodes[i].slot]);
    }
    survey_one_less(v);
}

static void partitions_on_view(struct metadata *self, struct kvs_request *req)
{
    const struct meta_table *t = tables_wanted(self, req);

    if (t != NULL) {
        replicas_measure(self, req, t, NULL);
    }
}

METADATA_HANDLER(tables_partitions, NEED_FRESH, partitions_on_view);
