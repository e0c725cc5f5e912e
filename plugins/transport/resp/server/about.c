/* SPDX-License-Identifier: MIT
 *
 * What the transport tells about the server in INFO; see server.h. */
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "kvs/batch.h"
#include "kvs/net.h"
#include "kvs/url.h"
#include "server.h"

#define RESIDENT_AGE_NS 100000000u

/* ---- the address of this server -------------------------------------------------------------- */

void address_read(struct kvs_slice url, struct address *ret)
{
    char text[sizeof ret->host];
    struct kvs_url parts;

    (void)snprintf(text, sizeof text, "%.*s", (int)url.len, url.ptr);
    parts = kvs_url_split(text);
    ret->port = parts.port.ptr == NULL ? 0 : strtol(parts.port.ptr, NULL, 10);
    (void)snprintf(ret->host, sizeof ret->host, "%.*s", (int)parts.host.len, parts.host.ptr);
}

void address_of(const struct conn *c, struct address *ret)
{
    const struct kvs_str_list *advertised = &c->hub->resp->conf->advertise;
    char text[ADDRESS_SIZE] = ":0";
    struct sockaddr_storage at;
    socklen_t len = sizeof at;

    if (advertised->count == 0 && getsockname(c->fd, (struct sockaddr *)&at, &len) == 0) {
        kvs_address_text((const struct sockaddr *)&at, len, text, sizeof text);
    }
    address_read(kvs_slice_str(advertised->count > 0 ? advertised->items[0] : text), ret);
}

/* ---- INFO ------------------------------------------------------------------------------------ */

/* The kernel answers from memory. Returns 0 if it does not. */
static uint64_t resident_read(void)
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

/* Reading it is the dearest part of INFO, so it may be as old as in Redis. */
static uint64_t resident_pages(struct hub *hub)
{
    uint64_t now_ns = kvs_mono_ns(hub->host);

    if (now_ns >= hub->resident_due_ns) {
        hub->resident_pages = resident_read();
        hub->resident_due_ns = now_ns + RESIDENT_AGE_NS;
    }
    return hub->resident_pages;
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
        "# Server\r\nredis_version:%s\r\nredis_git_sha1:00000000\r\n"
        "redis_git_dirty:0\r\nredis_build_id:%x\r\nredis_mode:%s\r\n"
        "os:%s %s %s\r\narch_bits:64\r\nmultiplexing_api:epoll\r\nprocess_id:%ld\r\nrun_id:",
        REDIS_VERSIONS[r->conf->redis_version],
        kvs_crc32c(0, r->host->version, strlen(r->host->version)), server_mode(c), system.sysname,
        system.release, system.machine, (long)getpid());
    for (size_t i = 0; i < sizeof r->run_id; i += sizeof(uint32_t)) {
        kvs_buf_printf(b, "%08" PRIx32, kvs_get_u32((const char *)r->run_id + i));
    }
    kvs_buf_printf(b,
                   "\r\ntcp_port:%" PRId64 "\r\nserver_time_usec:%" PRIu64 "000\r\n"
                   "uptime_in_seconds:%" PRIu64 "\r\nuptime_in_days:%" PRIu64 "\r\nhz:10\r\n"
                   "configured_hz:10\r\nlru_clock:%" PRIu64 "\r\nio_threads_active:%d\r\n",
                   a.port, now_ms, uptime_s, uptime_s / 86400, now_ms / 1000 % (1u << 24),
                   r->hub_count > 1);
    kvs_buf_printf(
        b,
        "server_name:kvs\r\nkvs_version:%s\r\nkvs_node:%s\r\nkvs_databases:%" PRId64 "\r\n"
        "kvs_resident_bytes:%" PRIu64 "\r\nkvs_system_bytes:%" PRIu64 "\r\n",
        r->host->version, r->host->node_id, r->conf->database_count,
        resident_pages(c->hub) * page_size, (uint64_t)sysconf(_SC_PHYS_PAGES) * page_size);
}

static void seconds_write(struct kvs_buf *b, const char *name, struct timeval t)
{
    kvs_buf_printf(b, "used_cpu_%s:%ld.%06ld\r\n", name, (long)t.tv_sec, (long)t.tv_usec);
}

static void usage_write(const struct resp *r, struct kvs_buf *b)
{
    struct rusage own = {0}, children = {0};
    struct kvs_command_names names;

    kvs_buf_append_str(b, "# CPU\r\n");
    (void)getrusage(RUSAGE_SELF, &own);
    (void)getrusage(RUSAGE_CHILDREN, &children);
    seconds_write(b, "sys", own.ru_stime);
    seconds_write(b, "user", own.ru_utime);
    seconds_write(b, "sys_children", children.ru_stime);
    seconds_write(b, "user_children", children.ru_utime);
    kvs_buf_append_str(b, "# Modules\r\n");
    for (uint32_t i = 0; module_at(r->host, i, &names); i++) {
        kvs_buf_printf(b, "module:name=%s,ver=%" PRIu32 "\r\n", names.module, names.version);
    }
    stats_write(r, b);
}

void about_settings(const struct conn *c, struct kvs_buf *b)
{
    const struct resp *r = c->hub->resp;
    struct address a;

    address_of(c, &a);
    kvs_buf_printf(b,
                   "# Server\r\nredis_mode:%s\r\ntcp_port:%" PRId64 "\r\nkvs_databases:%" PRId64
                   "\r\nmaxclients:%" PRId64 "\r\ndb%u",
                   server_mode(c), a.port, r->conf->database_count, r->conf->connections_max,
                   c->database);
}

void about_server(const struct conn *c, struct kvs_buf *b)
{
    const struct resp *r = c->hub->resp;

    server_write(c, b);
    kvs_buf_printf(b,
                   "# Clients\r\nconnected_clients:%" PRIu64 "\r\ncluster_connections:0\r\n"
                   "maxclients:%" PRId64 "\r\nblocked_clients:%" PRIu64 "\r\n",
                   atomic_load_explicit(&r->conn_count, memory_order_relaxed),
                   r->conf->connections_max,
                   atomic_load_explicit(&r->blocked_count, memory_order_relaxed));
    usage_write(r, b);
    kvs_buf_printf(b, "db%u", c->database);
}
