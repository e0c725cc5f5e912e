/* SPDX-License-Identifier: MIT
 *
 * New connections, until the daemon gets them; see rest_private.h.
 *
 * libmicrohttpd would do all handshakes that are ready in one run. So a connection with TLS stays
 * here until its first message has arrived, and the host gives it a turn. The daemon answers that
 * message, which is the expensive one, within this turn. One that has borrowed a reserved
 * descriptor waits here, too, and makes way for others while it is silent. */
#include <unistd.h>

#include "rest_private.h"

struct arrival {
    LIST_ENTRY(arrival) others;
    struct server *server;
    struct kvs_watch *watch;
    uint64_t since_ns, leaves_ns;
    int fd;
};

/* Returns its socket. */
static int arrival_end(struct arrival *a)
{
    const struct kvs_host *host = a->server->rest->host;
    int fd = a->fd;

    if (a->watch != NULL) {
        host->watch_stop(host->ctx, a->watch);
    }
    server_count(a->server, -1);
    LIST_REMOVE(a, others);
    kvs_free(host, &rest_memory, a, sizeof *a);
    return fd;
}

static void on_turn(void *arg, uint32_t events)
{
    struct server *s = ((struct arrival *)arg)->server;
    int fd = arrival_end(arg);

    (void)events;
    if (kvs_socket_has_ended(fd)) {
        (void)close(fd);
        return;
    }
    server_add(s, fd);
    server_run(s);
}

static void arrival_begin(struct server *s, int fd)
{
    const struct kvs_host *host = s->rest->host;
    struct arrival *a = kvs_xcalloc(host, &rest_memory, sizeof *a);

    *a = (struct arrival){.server = s, .since_ns = kvs_mono_ns(host), .fd = fd};
    a->leaves_ns = kvs_descriptor_lent_until(fd, a->since_ns);
    LIST_INSERT_HEAD(&s->lobby, a, others);
    server_count(s, 1);
    if (host->watch_start(host->ctx, fd, KVS_WATCH_READ | KVS_WATCH_NEWCOMER, on_turn, a, &a->watch,
                          NULL) != 0) {
        (void)close(arrival_end(a));
    }
}

static void borrower_dismiss(struct server *s)
{
    struct arrival *oldest = NULL;
    uint64_t count = 0;

    for (struct arrival *a = LIST_FIRST(&s->lobby); a != NULL; a = LIST_NEXT(a, others)) {
        oldest = a->leaves_ns != UINT64_MAX ? a : oldest;
        count += oldest == a;
    }
    if (oldest != NULL && count >= kvs_borrowers_max(s->rest->host->loop_count) &&
        recv(oldest->fd, &(char){0}, 1, MSG_PEEK) <= 0) {
        kvs_refused_for_reserve(&s->rest->refusals, s->rest->host);
        (void)close(arrival_end(oldest));
    }
}

void lobby_enter(void *servers, uint32_t loop, int take_fd, const char *peer)
{
    struct server *s = ((struct server **)servers)[loop];
    struct rest *rest = s->rest;

    (void)peer;
    if (kvs_socket_is_given_up(take_fd)) {
        (void)close(take_fd);
    } else if (atomic_load_explicit(&rest->open, memory_order_relaxed) >=
               (uint64_t)rest->conf->connections_max) {
        kvs_refused_at_limit(&rest->refusals, rest->host, "rest");
        rest->host->metric_add(rest->host->ctx, rest->refused, 1);
        (void)close(take_fd);
    } else if (s->secure || kvs_descriptor_use(take_fd) != KVS_FOR_CLIENTS) {
        if (kvs_descriptor_use(take_fd) != KVS_FOR_CLIENTS) {
            borrower_dismiss(s);
        }
        arrival_begin(s, take_fd);
    } else {
        server_add(s, take_fd);
        server_kick(s);
    }
}

void lobby_sweep(struct server *s, uint64_t now_ns)
{
    for (struct arrival *a = LIST_FIRST(&s->lobby), *next; a != NULL; a = next) {
        next = LIST_NEXT(a, others);
        if (now_ns > a->leaves_ns ||
            (now_ns - a->since_ns) / 1000000u > s->rest->conf->idle_timeout_ms) {
            (void)close(arrival_end(a));
        }
    }
}
