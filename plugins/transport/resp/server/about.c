/* SPDX-License-Identifier: MIT
 *
 * What the transport tells about the server: CLUSTER, and its part of INFO; see
 * server.h.
 *
 * For clients in cluster mode, kvs is a cluster of one node with all slots: the server that they
 * have asked. But some clients choose that mode, with its limits, if CLUSTER NODES works. */
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "../../listen.h"
#include "kvs/batch.h"
#include "redis_slots.h"
#include "server.h"

#define NODE_ID "6b76730000000000000000000000000000000000"
#define CLUSTER_INFO                                                                               \
    "cluster_state:ok\r\ncluster_slots_assigned:16384\r\ncluster_slots_ok:16384\r\n"               \
    "cluster_slots_pfail:0\r\ncluster_slots_fail:0\r\ncluster_known_nodes:1\r\ncluster_size:1\r\n" \
    "cluster_current_epoch:1\r\ncluster_my_epoch:1\r\ncluster_stats_messages_sent:0\r\n"           \
    "cluster_stats_messages_received:0\r\ntotal_cluster_links_buffer_limit_exceeded:0\r\n"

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

/* ---- INFO ------------------------------------------------------------------------------------ */

/* The kernel answers from memory. Returns 0 if it does not. */
static uint64_t resident_pages(void)
{
    int fd = open("/proc/self/statm", O_RDONLY | O_CLOEXEC);
    char text[128] = "";
    const char *second;

    if (fd < 0) {
        return 0;
    }
    second = read(fd, text, sizeof text - 1) > 0 ? strchr(text, ' ') : NULL;
    (void)close(fd);
    return second == NULL ? 0 : strtoull(second, NULL, 10);
}

static void server_write(const struct conn *c, struct kvs_buf *b)
{
    const struct resp *r = c->hub->resp;
    uint64_t now_ms = kvs_now_ms(r->host), uptime_s = (now_ms - r->started_ms) / 1000;
    uint64_t page_size = (uint64_t)sysconf(_SC_PAGESIZE);
    struct utsname system = {0};
    struct address a;

    address_of(c, &a);
    (void)uname(&system);
    kvs_buf_printf(
        b,
        "# Server\r\nredis_version:" REDIS_VERSION "\r\nredis_git_sha1:00000000\r\n"
        "redis_git_dirty:0\r\nredis_build_id:%x\r\nredis_mode:standalone\r\n"
        "os:%s %s %s\r\narch_bits:64\r\nmultiplexing_api:epoll\r\nprocess_id:%ld\r\nrun_id:",
        kvs_crc32c(0, r->host->version, strlen(r->host->version)), system.sysname, system.release,
        system.machine, (long)getpid());
    for (size_t i = 0; i < sizeof r->run_id; i++) {
        kvs_buf_printf(b, "%02x", r->run_id[i]);
    }
    kvs_buf_printf(b,
                   "\r\ntcp_port:%" PRId64 "\r\nserver_time_usec:%" PRIu64 "000\r\n"
                   "uptime_in_seconds:%" PRIu64 "\r\nuptime_in_days:%" PRIu64 "\r\nhz:10\r\n"
                   "configured_hz:10\r\nlru_clock:%" PRIu64 "\r\nio_threads_active:%d\r\n",
                   a.port, now_ms, uptime_s, uptime_s / 86400, now_ms / 1000 % (1u << 24),
                   r->hub_count > 1);
    kvs_buf_printf(b,
                   "server_name:kvs\r\nkvs_version:%s\r\nkvs_node:%s\r\nkvs_databases:%" PRId64
                   "\r\n"
                   "kvs_resident_bytes:%" PRIu64 "\r\nkvs_system_bytes:%" PRIu64 "\r\n",
                   r->host->version, r->host->node_id, r->conf->database_count,
                   resident_pages() * page_size, (uint64_t)sysconf(_SC_PHYS_PAGES) * page_size);
}

static void seconds_write(struct kvs_buf *b, const char *name, struct timeval t)
{
    kvs_buf_printf(b, "used_cpu_%s:%ld.%06ld\r\n", name, (long)t.tv_sec, (long)t.tv_usec);
}

void about_server(const struct conn *c, struct kvs_buf *b)
{
    const struct resp *r = c->hub->resp;
    struct rusage own = {0}, children = {0};

    server_write(c, b);
    kvs_buf_printf(b,
                   "# Clients\r\nconnected_clients:%" PRIu64 "\r\ncluster_connections:0\r\n"
                   "maxclients:%" PRId64 "\r\nblocked_clients:%" PRIu64 "\r\n# CPU\r\n",
                   atomic_load_explicit(&r->conn_count, memory_order_relaxed),
                   r->conf->connections_max,
                   atomic_load_explicit(&r->blocked_count, memory_order_relaxed));
    (void)getrusage(RUSAGE_SELF, &own);
    (void)getrusage(RUSAGE_CHILDREN, &children);
    seconds_write(b, "sys", own.ru_stime);
    seconds_write(b, "user", own.ru_utime);
    seconds_write(b, "sys_children", children.ru_stime);
    seconds_write(b, "user_children", children.ru_utime);
    stats_write(r, b);
    kvs_buf_printf(b, "db%u", c->database);
}

/* ---- CLUSTER --------------------------------------------------------------------------------- */

static void cluster_slots(struct out *o, const struct address *a)
{
    reply_array(o, 1);
    reply_array(o, 3);
    reply_int(o, 0);
    reply_int(o, REDIS_SLOT_COUNT - 1);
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
    reply_int(o, REDIS_SLOT_COUNT - 1);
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
                       a.port, REDIS_SLOT_COUNT - 1);
        reply_verbatim(l->out, kvs_slice_str(line));
    } else if (local_is(l, 1, "info")) {
        reply_verbatim(l->out, kvs_slice_str(CLUSTER_INFO));
    } else if (local_is(l, 1, "keyslot") && l->argc == 3) {
        reply_int(l->out, redis_cluster_slot(l->argv[2]));
    } else if (local_is(l, 1, "myid")) {
        reply_text(l->out, NODE_ID);
    } else {
        local_unknown(l);
    }
}
