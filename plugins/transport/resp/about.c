/* SPDX-License-Identifier: MIT
 *
 * What the transport tells about the server: COMMAND, CLUSTER, and its part of INFO; see
 * resp_private.h.
 *
 * For clients in cluster mode, kvs is a cluster of one node with all slots: the server that they
 * have asked. But some clients choose that mode, with its limits, if CLUSTER NODES works. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "../listen.h"
#include "resp_private.h"

#define SLOT_COUNT 16384u
#define NODE_ID    "6b76730000000000000000000000000000000000"

/* ---- the address of this server -------------------------------------------------------------- */

struct address {
    char text[ADDRESS_SIZE * 3];
    const char *host;
    int64_t port;
};

static void address_of(const struct conn *c, struct address *a)
{
    const struct kvs_str_list *advertised = &c->hub->resp->conf->advertise;
    struct sockaddr_storage at;
    socklen_t len = sizeof at;
    char *colon;

    (void)snprintf(a->text, sizeof a->text, "%s",
                   advertised->count > 0 ? strstr(advertised->items[0], "://") + 3 : ":0");
    if (advertised->count == 0 && getsockname(c->fd, (struct sockaddr *)&at, &len) == 0) {
        address_text((const struct sockaddr *)&at, len, a->text, sizeof a->text);
    }
    colon = strrchr(a->text, ':');
    a->host = a->text + (a->text[0] == '[');
    a->port = 0;
    if (colon != NULL) {
        a->port = strtol(colon + 1, NULL, 10);
        colon[a->text[0] == '[' ? -1 : 0] = '\0';
    }
}

void about_server(const struct conn *c, struct kvs_buf *b)
{
    struct resp *r = c->hub->resp;
    uint64_t uptime_s = (kvs_now_ms(r->host) - r->started_ms) / 1000;
    struct address a;

    address_of(c, &a);
    kvs_buf_printf(b,
                   "# Server\r\nredis_version:" REDIS_VERSION "\r\nredis_mode:standalone\r\n"
                   "server_name:kvs\r\nkvs_version:%s\r\nkvs_node:%s\r\narch_bits:64\r\n"
                   "process_id:%ld\r\ntcp_port:%" PRId64 "\r\nuptime_in_seconds:%" PRIu64 "\r\n"
                   "uptime_in_days:%" PRIu64 "\r\n"
                   "# Clients\r\nconnected_clients:%" PRIu64 "\r\nblocked_clients:%" PRIu64 "\r\n"
                   "maxclients:%" PRId64 "\r\ndb%u",
                   r->host->version, r->host->node_id, (long)getpid(), a.port, uptime_s,
                   uptime_s / 86400, atomic_load_explicit(&r->conn_count, memory_order_relaxed),
                   atomic_load_explicit(&r->blocked_count, memory_order_relaxed),
                   r->conf->connections_max, c->database);
}

/* ---- CLUSTER --------------------------------------------------------------------------------- */

static void cluster_slots(struct out *o, const struct address *a)
{
    reply_array(o, 1);
    reply_array(o, 3);
    reply_int(o, 0);
    reply_int(o, SLOT_COUNT - 1);
    reply_array(o, 4);
    reply_text(o, a->host);
    reply_int(o, a->port);
    reply_text(o, NODE_ID);
    reply_head(o, AS_MAP, 0);
}

static void cluster_shards(struct out *o, const struct address *a)
{
    const char *const texts[] = {"id",    NODE_ID, "ip",     a->host,  "endpoint",
                                 a->host, "role",  "master", "health", "online"};

    reply_array(o, 1);
    reply_head(o, AS_MAP, 2);
    reply_text(o, "slots");
    reply_array(o, 2);
    reply_int(o, 0);
    reply_int(o, SLOT_COUNT - 1);
    reply_text(o, "nodes");
    reply_array(o, 1);
    reply_head(o, AS_MAP, KVS_ARRAY_COUNT(texts) / 2 + 2);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(texts); i++) {
        reply_text(o, texts[i]);
    }
    reply_text(o, "port");
    reply_int(o, a->port);
    reply_text(o, "replication-offset");
    reply_int(o, 0);
}

void about_cluster(const struct local *l)
{
    uint32_t allowed = l->conn->hub->resp->conf->cluster_commands;
    char line[sizeof(struct address) + 128];
    struct address a;

    address_of(l->conn, &a);
    if (allowed == CLUSTER_NONE || (allowed == CLUSTER_SLOTS && local_is(l, 1, "nodes"))) {
        reply_error(l->out, "ERR This instance has cluster support disabled");
    } else if (local_is(l, 1, "slots")) {
        cluster_slots(l->out, &a);
    } else if (local_is(l, 1, "shards")) {
        cluster_shards(l->out, &a);
    } else if (local_is(l, 1, "nodes")) {
        (void)snprintf(line, sizeof line,
                       NODE_ID " %s:%" PRId64 "@0 myself,master - 0 0 1 connected 0-%u\n", a.host,
                       a.port, SLOT_COUNT - 1);
        reply_verbatim(l->out, kvs_slice_str(line));
    } else if (local_is(l, 1, "info")) {
        reply_verbatim(l->out, kvs_slice_str("cluster_state:ok\r\ncluster_slots_assigned:16384\r\n"
                                             "cluster_slots_ok:16384\r\ncluster_known_nodes:1\r\n"
                                             "cluster_size:1\r\n"));
    } else if (local_is(l, 1, "myid")) {
        reply_text(l->out, NODE_ID);
    } else {
        local_unknown(l);
    }
}

/* ---- COMMAND --------------------------------------------------------------------------------- */

static void command_describe(struct out *o, const struct command *c)
{
    if (c == NULL) {
        reply_null(o);
        return;
    }
    reply_array(o, 10);
    reply_text(o, c->name);
    reply_int(o, c->arity);
    reply_head(o, AS_SET, 1 + (uint64_t)command_is(c, ADDS) + (uint64_t)command_is(c, BLOCKS));
    reply_status(o, command_is(c, FREES) ? "write" : c->first_key > 0 ? "readonly" : "fast");
    if (command_is(c, ADDS)) {
        reply_status(o, "denyoom");
    }
    if (command_is(c, BLOCKS)) {
        reply_status(o, "blocking");
    }
    reply_int(o, c->first_key);
    reply_int(o, c->last_key);
    reply_int(o, c->key_step);
    for (int i = 0; i < 4; i++) { /* categories, tips, key specifications and subcommands */
        reply_array(o, 0);
    }
}

void about_command(const struct local *l)
{
    int is_info = local_is(l, 1, "info"), is_list = local_is(l, 1, "list") && l->argc == 2;

    if (is_info && l->argc > 2) {
        reply_array(l->out, l->argc - 2);
        for (uint32_t i = 2; i < l->argc; i++) {
            command_describe(l->out, command_find(&l->conn->hub->resp->commands, l->argv[i]));
        }
    } else if (l->argc == 1 || is_info || is_list) {
        reply_array(l->out, COMMAND_COUNT);
        for (const struct command *c = COMMANDS; c < COMMANDS + COMMAND_COUNT; c++) {
            is_list ? reply_text(l->out, c->name) : command_describe(l->out, c);
        }
    } else if (local_is(l, 1, "count")) {
        reply_int(l->out, COMMAND_COUNT);
    } else if (local_is(l, 1, "docs")) {
        reply_head(l->out, AS_MAP, 0);
    } else {
        local_unknown(l);
    }
}
