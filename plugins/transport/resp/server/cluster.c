/* SPDX-License-Identifier: MIT
 *
 * CLUSTER; see server.h.
 *
 * Any server forwards any command, so no map that a client has can be wrong. By default it has one
 * primary with all slots: the server that was asked, which the client is known to reach. The others
 * are its replicas, from which the client gets another map when that one fails. Some clients choose
 * cluster mode, with its limits, if CLUSTER NODES works.
 *
 * With `shards`, the primaries are the leaders of the selected database. Clients know only one role
 * for each address, so a server that leads any partition is not named as a replica of others.
 *
 * Some clients add up PUBSUB NUMSUB of all nodes, but any server counts all subscribers. So one
 * counts none for a client that takes it for a replica: that has sent READONLY, and has neither
 * written nor asked for the map since. Libraries that name themselves keep their count, except
 * those of Node.js. */
#include <inttypes.h>
#include <stdio.h>
#include <strings.h>

#include "redis_places.h"
#include "server.h"

#define ID_LEN  40u
#define SOLE_ID "6b76730000000000000000000000000000000000" /* of the only primary */

struct node {
    struct address address;
    char id[ID_LEN + 1];
    struct kvs_slice roles;     /* see redis_places.h */
    const struct node *primary; /* itself, or the one whose replica it is */
};

struct view {
    struct node *nodes; /* the first is this server */
    uint32_t node_count, range_count;
    int has_leaders; /* as its primaries, so that all servers have the same view */
    struct node *leaders[REDIS_PARTITIONS_MAX];
};

/* ---- the view -------------------------------------------------------------------------------- */

static void id_write(struct node *n, struct kvs_slice name)
{
    char text[ADDRESS_SIZE];

    (void)snprintf(text, sizeof text, "%.*s", (int)name.len, name.ptr);
    (void)snprintf(n->id, sizeof n->id, "%016" PRIx64 "%.24s", server_mark(text), SOLE_ID);
}

static int is_loopback(const struct address *a)
{
    return strncmp(a->host, "127.", 4) == 0 || strcmp(a->host, "::1") == 0 ||
           strcmp(a->host, "localhost") == 0;
}

/* Whether the address leads the client to a further server. Those behind a balancer share one. */
static int is_further(const struct view *v, const struct address *a)
{
    for (const struct node *n = v->nodes; n < v->nodes + v->node_count; n++) {
        if (n->address.port == a->port && strcmp(n->address.host, a->host) == 0) {
            return 0;
        }
    }
    return !is_loopback(a) || is_loopback(&v->nodes[0].address);
}

struct record {
    struct kvs_slice name, url, roles;
};

static int record_next(struct kvs_reader *places, struct record *ret)
{
    ret->name = kvs_read_sized(places);
    ret->url = kvs_read_sized(places);
    ret->roles = kvs_read_sized(places);
    return !places->failed;
}

static void nodes_read(struct view *v, const struct conn *c, struct kvs_reader places)
{
    struct record r;

    address_of(c, &v->nodes[0].address);
    id_write(&v->nodes[0], kvs_slice_str(c->hub->host->node_id));
    for (v->node_count = 1; record_next(&places, &r);) {
        struct node *n = &v->nodes[v->node_count];

        address_read(r.url, &n->address);
        if (kvs_slice_eq_str(r.name, c->hub->host->node_id)) {
            v->nodes[0].roles = r.roles;
        } else if (is_further(v, &n->address)) {
            id_write(n, r.name);
            n->roles = r.roles;
            v->node_count++;
        }
        v->range_count = (uint32_t)r.roles.len;
    }
}

static enum place_role role_of(const struct node *n, uint32_t range)
{
    return range < n->roles.len ? (enum place_role)n->roles.ptr[range] : PLACE_NONE;
}

/* Clients refuse a map with a gap. So without a leader, it is a replica, or else this server. */
static struct node *leader_of(const struct view *v, uint32_t range)
{
    struct node *best = v->nodes;

    for (struct node *n = v->nodes; n < v->nodes + v->node_count; n++) {
        best = role_of(n, range) > role_of(best, range) ? n : best;
    }
    return best;
}

static void roles_assign(struct view *v, int is_sharded)
{
    if (!is_sharded) {
        memcpy(v->nodes[0].id, SOLE_ID, sizeof SOLE_ID);
    }
    v->has_leaders = is_sharded && v->range_count > 0 && v->range_count <= REDIS_PARTITIONS_MAX;
    if (!v->has_leaders) {
        v->range_count = 1;
        for (uint32_t i = 0; i < v->node_count; i++) {
            v->nodes[i].roles = kvs_slice("\1", 1); /* PLACE_REPLICA */
        }
    }
    for (uint32_t range = 0; range < v->range_count; range++) {
        v->leaders[range] = leader_of(v, range);
        v->leaders[range]->primary = v->leaders[range];
    }
    for (struct node *n = v->nodes; n < v->nodes + v->node_count; n++) {
        uint32_t range = v->range_count - 1;

        while (range > 0 && role_of(n, range) == PLACE_NONE) {
            range--;
        }
        n->primary = n->primary != NULL ? n->primary : v->leaders[range];
    }
}

static uint32_t first_slot(const struct view *v, uint32_t range)
{
    return redis_first_slot(range, v->range_count);
}

/* ---- the replies ----------------------------------------------------------------------------- */

static void slots_node(struct out *o, const struct node *n)
{
    reply_array(o, 4);
    reply_text(o, n->address.host);
    reply_int(o, n->address.port);
    reply_text(o, n->id);
    reply_head(o, AS_MAP, 0);
}

static void cluster_slots(struct out *o, const struct view *v)
{
    reply_array(o, v->range_count);
    for (uint32_t range = 0; range < v->range_count; range++) {
        size_t at = o->buf->len;
        uint64_t count = 3;

        reply_int(o, first_slot(v, range));
        reply_int(o, first_slot(v, range + 1) - 1);
        slots_node(o, v->leaders[range]);
        for (const struct node *n = v->nodes; n < v->nodes + v->node_count; n++) {
            if (n->primary != n && role_of(n, range) != PLACE_NONE) {
                slots_node(o, n);
                count++;
            }
        }
        reply_head_at(o, at, AS_ARRAY, count);
    }
}

static void shard_node(struct out *o, const struct node *n)
{
    const char *const texts[] = {
        "id",       n->id,           "ip",   n->address.host,
        "endpoint", n->address.host, "role", n->primary == n ? "master" : "replica",
        "health",   "online"};

    reply_head(o, AS_MAP, KVS_ARRAY_COUNT(texts) / 2 + 2);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(texts); i++) {
        reply_text(o, texts[i]);
    }
    reply_text(o, "port");
    reply_int(o, n->address.port);
    reply_text(o, "replication-offset");
    reply_int(o, 0);
}

static void shard_reply(struct out *o, const struct view *v, const struct node *primary)
{
    uint64_t count = 0;
    size_t at;

    reply_head(o, AS_MAP, 2);
    reply_text(o, "slots");
    at = o->buf->len;
    for (uint32_t range = 0; range < v->range_count; range++) {
        if (v->leaders[range] == primary) {
            reply_int(o, first_slot(v, range));
            reply_int(o, first_slot(v, range + 1) - 1);
            count += 2;
        }
    }
    reply_head_at(o, at, AS_ARRAY, count);
    reply_text(o, "nodes");
    at = o->buf->len;
    shard_node(o, primary);
    count = 1;
    for (const struct node *n = v->nodes; n < v->nodes + v->node_count; n++) {
        if (n->primary == primary && n != primary) {
            shard_node(o, n);
            count++;
        }
    }
    reply_head_at(o, at, AS_ARRAY, count);
}

static uint32_t primary_count(const struct view *v)
{
    uint32_t count = 0;

    for (const struct node *n = v->nodes; n < v->nodes + v->node_count; n++) {
        count += n->primary == n;
    }
    return count;
}

static void cluster_shards(struct out *o, const struct view *v)
{
    reply_array(o, primary_count(v));
    for (const struct node *n = v->nodes; n < v->nodes + v->node_count; n++) {
        if (n->primary == n) {
            shard_reply(o, v, n);
        }
    }
}

static void text_reply(struct out *o, struct kvs_buf *take_text)
{
    o->buf->failed |= take_text->failed;
    reply_verbatim(o, kvs_buf_slice(take_text));
    kvs_buf_fini(take_text);
}

static void cluster_nodes(struct out *o, const struct view *v)
{
    struct kvs_buf b;

    kvs_buf_init(&b, o->buf->host, &resp_memory);
    for (const struct node *n = v->nodes; n < v->nodes + v->node_count; n++) {
        kvs_buf_printf(&b, "%s %s:%" PRId64 "@0 %s%s %s 0 0 1 connected", n->id, n->address.host,
                       n->address.port, n == v->nodes ? "myself," : "",
                       n->primary == n ? "master" : "slave",
                       n->primary == n ? "-" : n->primary->id);
        for (uint32_t range = 0; range < v->range_count; range++) {
            if (v->leaders[range] == n) {
                kvs_buf_printf(&b, " %u-%u", first_slot(v, range), first_slot(v, range + 1) - 1);
            }
        }
        kvs_buf_append_str(&b, "\n");
    }
    text_reply(o, &b);
}

static void cluster_info(struct out *o, const struct view *v)
{
    struct kvs_buf b;

    kvs_buf_init(&b, o->buf->host, &resp_memory);
    kvs_buf_printf(&b,
                   "cluster_state:ok\r\ncluster_slots_assigned:16384\r\ncluster_slots_ok:16384\r\n"
                   "cluster_slots_pfail:0\r\ncluster_slots_fail:0\r\ncluster_known_nodes:%u\r\n"
                   "cluster_size:%u\r\ncluster_current_epoch:1\r\ncluster_my_epoch:1\r\n"
                   "cluster_stats_messages_sent:0\r\ncluster_stats_messages_received:0\r\n"
                   "total_cluster_links_buffer_limit_exceeded:0\r\n",
                   v->node_count, primary_count(v));
    text_reply(o, &b);
}

static void cluster_myshardid(struct out *o, const struct view *v)
{
    reply_text(o, v->nodes[0].primary->id);
}

static void cluster_myid(struct out *o, const struct view *v)
{
    reply_text(o, v->nodes[0].id);
}

static void read_only(struct out *o, const struct view *v)
{
    (void)v;
    reply_ok(o);
}

/* ---- the command ----------------------------------------------------------------------------- */

typedef void view_fn(struct out *o, const struct view *v);

struct inquiry {
    struct kvs_call call; /* must be first */
    struct kvs_call_arg arg;
    struct conn *conn;
    view_fn *reply;
    char table[KVS_TABLE_NAME_SIZE_MAX + 1];
};

static void view_reply(struct conn *c, view_fn *reply, struct kvs_slice places)
{
    struct view v = {0};
    size_t size = sizeof *v.nodes;
    struct record r;

    for (struct kvs_reader all = kvs_read_begin(places); record_next(&all, &r);) {
        size += sizeof *v.nodes;
    }
    v.nodes = kvs_xcalloc(c->hub->host, &resp_memory, size);
    nodes_read(&v, c, kvs_read_begin(places));
    v.range_count = has_shards(c) && token_may_read(c, c->database) ? v.range_count : 0;
    roles_assign(&v, has_shards(c));
    if (v.node_count == 1 ||
        (v.nodes->primary == v.nodes && (reply != read_only || v.has_leaders))) {
        c->is_to_replica = 0;
    } else if (reply == read_only) {
        c->is_to_replica = 1;
    }
    if (reply == cluster_slots || reply == cluster_shards || reply == cluster_nodes) {
        belief_end(c);
    }
    reply(&c->out, &v);
    kvs_free(c->hub->host, &resp_memory, v.nodes, size);
}

static void on_places(struct kvs_call *call, int rc)
{
    struct inquiry *q = (struct inquiry *)call;
    struct conn *c = q->conn;
    struct resp *r = c->hub->resp;

    if (c->state == CONN_BUSY) {
        view_reply(c, q->reply, rc == 0 && call->status == 200 ? call->reply : kvs_slice("", 0));
        job_finish(c);
        conn_wake(c);
    }
    conn_release(c);
    kvs_free(r->host, &resp_memory, q, sizeof *q);
    (void)atomic_fetch_sub_explicit(&r->listing_count, 1, memory_order_release);
}

static void inquiry_begin(struct conn *c, view_fn *reply)
{
    static const struct job_kind INQUIRY = {NULL, 0};
    const struct kvs_host *host = c->hub->host;
    struct inquiry *q = kvs_xcalloc(host, &resp_memory, sizeof *q);

    (void)snprintf(q->table, sizeof q->table, "%s%u", c->hub->resp->conf->table_prefix,
                   c->database);
    q->conn = c;
    q->reply = reply;
    q->arg = (struct kvs_call_arg){"table", kvs_slice_str(q->table)};
    q->call = (struct kvs_call){
        .method = "storage.places", .args = &q->arg, .arg_count = 1, .cb = on_places};
    if (host->call(host->ctx, &q->call, NULL) != 0) {
        kvs_free(host, &resp_memory, q, sizeof *q);
        view_reply(c, reply, kvs_slice("", 0));
        return;
    }
    conn_hold(c);
    job_begin(c, &INQUIRY);
    (void)atomic_fetch_add_explicit(&c->hub->resp->listing_count, 1, memory_order_relaxed);
}

/* Redis Insight takes a server whose CLUSTER INFO works for a cluster, and then cannot do without
 * CLUSTER NODES. Other clients need the first, and must not get the second. */
static int needs_nodes(const struct conn *c)
{
    static const char PREFIX[] = "redisinsight";

    return c->name.len >= strlen(PREFIX) && strncasecmp(c->name.ptr, PREFIX, strlen(PREFIX)) == 0;
}

void about_cluster(const struct local *l)
{
    static const struct {
        const char *name;
        view_fn *reply;
    } VIEWS[] = {{"slots", cluster_slots}, {"shards", cluster_shards},
                 {"nodes", cluster_nodes}, {"info", cluster_info},
                 {"myid", cluster_myid},   {"myshardid", cluster_myshardid}};
    uint32_t allowed = l->conn->hub->resp->conf->cluster_commands;

    if (allowed == CLUSTER_SLOTS && (local_is(l, 1, "nodes") || needs_nodes(l->conn))) {
        allowed = CLUSTER_NONE;
    }
    if (allowed == CLUSTER_NONE) {
        reply_error(l->out, "ERR This instance has cluster support disabled");
        return;
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(VIEWS); i++) {
        if (local_is(l, 1, VIEWS[i].name)) {
            inquiry_begin(l->conn, VIEWS[i].reply);
            return;
        }
    }
    if (local_is(l, 1, "keyslot") && l->argc == 3) {
        reply_int(l->out, redis_cluster_slot(l->argv[2]));
    } else {
        local_unknown(l);
    }
}

void about_role(const struct local *l)
{
    l->conn->is_to_replica = 0;
    if (local_is(l, 0, "readonly") && l->conn->hub->resp->conf->cluster_commands != CLUSTER_NONE) {
        inquiry_begin(l->conn, read_only);
    } else {
        reply_ok(l->out);
    }
}
