/* SPDX-License-Identifier: MIT
 *
 * Accepts connections on all event loops; see kvs/net.h. */
#define _GNU_SOURCE /* accept4, POLLRDHUP */
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

#include "kvs/net.h"
#include "kvs/support.h"
#include "refusals.h"
#include "reserve.h"

#define ACCEPTS_MIN      16u /* in one turn */
#define DOUBLINGS_MAX    4u
#define ACCEPTS_AT_CLOSE 1024u
#define REST_MS          250u /* without free descriptors */
#define HESITATION_MS    250u
#define DRAIN_LOOK_MS    5u
#define URLS_MAX         8u /* further addresses work, but are not published */
#define ADDRESS_SIZE     80u
#define EVENTS           (KVS_WATCH_READ | KVS_WATCH_NEWCOMER)

static const struct kvs_mem_tag TAG = {"transport.listeners"};

/* One address on one loop. */
struct acceptor {
    struct acceptor *next;
    const struct kvs_host *host;
    void (*accept)(void *arg, uint32_t loop, int take_fd, const char *peer);
    void *arg;
    uint32_t loop;
    uint32_t doubling_count; /* of ACCEPTS_MIN, for the next turn */
    int fd;
    struct kvs_watch *watch;
    struct kvs_timer *rest;
    struct kvs_refusals refusals;
};

struct kvs_listeners {
    const struct kvs_host *host;
    const struct kvs_str_list *listen, *advertise;
    struct acceptor *acceptors;
    _Atomic uint32_t url_count; /* its release publishes a URL to url_at */
    char urls[URLS_MAX][KVS_URL_SIZE];
    char ports[KVS_FACT_SIZE];
};

/* ---- on a loop ------------------------------------------------------------------------------- */

/* Returns 0, or the errno that has ended it early. */
static int accept_some(struct acceptor *a, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        struct sockaddr_storage at;
        socklen_t len = sizeof at;
        char peer[ADDRESS_SIZE];
        int fd = accept4(a->fd, (struct sockaddr *)&at, &len, SOCK_NONBLOCK | SOCK_CLOEXEC);

        if (fd < 0) {
            return errno;
        }
        if (kvs_descriptor_use(fd) == KVS_FOR_SERVER) {
            kvs_refused_for_reserve(&a->refusals, a->host);
            (void)close(fd);
            continue;
        }
        kvs_address_text((const struct sockaddr *)&at, len, peer, sizeof peer);
        a->accept(a->arg, a->loop, fd, peer);
    }
    return 0;
}

static void on_rested(void *arg)
{
    struct acceptor *a = arg;

    a->rest = NULL;
    a->host->watch_modify(a->host->ctx, a->watch, EVENTS);
}

/* Turns grow while connections are left over. If a busy loop took only a few in each round, the
 * kernel's queue would fill up, and all connections would come from clients that have given up. */
static void on_ready(void *arg, uint32_t events)
{
    struct acceptor *a = arg;
    const struct kvs_host *host = a->host;
    int error = accept_some(a, ACCEPTS_MIN << a->doubling_count);

    (void)events;
    if (error != 0) {
        a->doubling_count = 0;
    } else if (a->doubling_count < DOUBLINGS_MAX) {
        a->doubling_count++;
    }
    if (error == EMFILE || error == ENFILE || error == ENOBUFS || error == ENOMEM) {
        KVS_LOG(host, KVS_LOG_WARN, "accept_failed", "error='%s' next='retrying'", strerror(error));
        kvs_refused_by_system(&a->refusals, host, error);
        host->watch_modify(host->ctx, a->watch, 0); /* or it would keep waking the loop */
        a->rest = host->timer_start(host->ctx, REST_MS, 0, on_rested, a);
    }
}

struct start {
    struct acceptor *acceptor;
    struct kvs_error *err;
    int rc;
};

static void acceptor_start(void *arg)
{
    struct start *s = arg;
    struct acceptor *a = s->acceptor;

    s->rc = a->host->watch_start(a->host->ctx, a->fd, EVENTS, on_ready, a, &a->watch, s->err);
}

static void acceptor_stop(void *arg)
{
    struct acceptor *a = arg;

    kvs_timer_end(a->host, &a->rest);
    if (a->watch != NULL) {
        a->host->watch_stop(a->host->ctx, a->watch);
        (void)accept_some(a, ACCEPTS_AT_CLOSE); /* the others get a reset */
    }
    (void)close(a->fd);
}

int kvs_socket_has_ended(int fd)
{
    return poll(&(struct pollfd){.fd = fd, .events = POLLRDHUP}, 1, 0) > 0;
}

/* The system knows that even if this server was too busy to look in between. The segment that ends
 * a stream counts as an acknowledgment, but not as data. All these times are ages. */
int kvs_socket_is_given_up(int fd)
{
    struct tcp_info info;
    socklen_t len = sizeof info;

    return getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) == 0 &&
           info.tcpi_state == TCP_CLOSE_WAIT &&
           info.tcpi_last_data_sent >= info.tcpi_last_data_recv &&
           info.tcpi_last_data_recv > info.tcpi_last_ack_recv + HESITATION_MS;
}

/* ---- on the main thread ---------------------------------------------------------------------- */

struct kvs_listeners *kvs_listeners_new(const struct kvs_host *host,
                                        const struct kvs_str_list *listen,
                                        const struct kvs_str_list *advertise)
{
    struct kvs_listeners *all = kvs_xcalloc(host, &TAG, sizeof *all);

    all->host = host;
    all->listen = listen;
    all->advertise = advertise;
    kvs_reach_remember(host, listen, advertise->count > 0 ? advertise->items[0] : "");
    return all;
}

static int acceptor_add(struct kvs_listeners *all, const struct kvs_listener *listener,
                        uint32_t loop, int take_fd, struct kvs_error *err)
{
    struct start s = {kvs_xcalloc(all->host, &TAG, sizeof(struct acceptor)), err, 0};

    *s.acceptor = (struct acceptor){.next = all->acceptors,
                                    .host = all->host,
                                    .accept = listener->accept,
                                    .arg = listener->arg,
                                    .loop = loop,
                                    .fd = take_fd};
    all->acceptors = s.acceptor;
    all->host->run_on(all->host->ctx, loop, acceptor_start, &s);
    return s.rc;
}

int kvs_listeners_open(struct kvs_listeners *all, const struct kvs_listener *listener,
                       struct kvs_error *err)
{
    uint32_t n = atomic_load_explicit(&all->url_count, memory_order_relaxed);
    char address[ADDRESS_SIZE] = "";
    char *url = listener->ret_url;
    size_t len = strlen(all->ports);
    uint16_t port = 0;

    for (uint32_t loop = 0; loop < all->host->loop_count; loop++) {
        int fd = -1;
        int rc = kvs_listen_open(listener->address, all->listen, &port, &fd, address,
                                 sizeof address, err);

        rc = rc != 0 ? rc : acceptor_add(all, listener, loop, fd, err);
        if (rc != 0) {
            return rc;
        }
    }
    (void)snprintf(all->ports + len, sizeof all->ports - len, "%s%u", len > 0 ? " " : "", port);
    kvs_remember(all->host, KVS_FACT_PORTS, all->ports);
    if (url == NULL && n < URLS_MAX) {
        url = all->urls[n++];
    }
    if (url != NULL) {
        (void)snprintf(url, KVS_URL_SIZE, "%s://%s", listener->scheme, address);
    }
    atomic_store_explicit(&all->url_count, n, memory_order_release);
    return 0;
}

void kvs_listeners_close(struct kvs_listeners *all)
{
    while (all->acceptors != NULL) {
        struct acceptor *a = all->acceptors;

        all->acceptors = a->next;
        all->host->run_on(all->host->ctx, a->loop, acceptor_stop, a);
        kvs_free(all->host, &TAG, a, sizeof *a);
    }
}

void kvs_listeners_free(struct kvs_listeners *all)
{
    if (all != NULL) {
        KVS_ASSERT(all->host, all->acceptors == NULL);
        kvs_free(all->host, &TAG, all, sizeof *all);
    }
}

void kvs_drain_wait(uint64_t limit_ms, uint32_t (*count)(void *self), void *self)
{
    const struct timespec pause = {0, DRAIN_LOOK_MS * 1000000L};

    for (uint64_t ms = 0; ms < limit_ms && count(self) > 0; ms += DRAIN_LOOK_MS) {
        (void)nanosleep(&pause, NULL);
    }
}

/* ---- URLs ------------------------------------------------------------------------------------ */

static const char *url_at(const struct kvs_listeners *all, uint32_t i)
{
    return i < atomic_load_explicit(&all->url_count, memory_order_acquire) ? all->urls[i] : "";
}

size_t kvs_listeners_endpoint(const struct kvs_listeners *all, uint32_t i, char *buf,
                              size_t buf_size)
{
    return kvs_endpoint_get(url_at(all, i), buf, buf_size);
}

size_t kvs_listeners_advertised(const struct kvs_listeners *all, uint32_t i, char *buf,
                                size_t buf_size)
{
    return kvs_advertise_get(all->advertise, i, url_at(all, i), buf, buf_size);
}
