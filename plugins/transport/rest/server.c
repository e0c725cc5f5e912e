/* SPDX-License-Identifier: MIT
 *
 * A libmicrohttpd daemon on its event loop, and its connections; see rest_private.h.
 *
 * libmicrohttpd runs without threads of its own: the event loop watches its epoll descriptor, so a
 * request is parsed, handled and answered on one thread. A request whose response takes time waits
 * in place or is suspended. */
#include <fcntl.h>
#include <linux/tcp.h> /* netinet/tcp.h has no tcpi_bytes_acked */
#include <netinet/in.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "rest_private.h"

#define SWEEP_MS 250u /* how often timeouts are checked */
/* How long the shutdown continues to read and discard what clients still send. */
#define LINGER_DRAIN_MS 1000u
/* How long a client may stop reading while responses use too much memory. */
#define PRESSED_MS 1000u

static void on_kick(struct kvs_task *task);

static void on_in_place_time(void *arg)
{
    struct server *s = arg;

    s->in_place_timer = NULL; /* a timer that has fired is freed by the host */
    server_run(s);
}

void server_run(struct server *s)
{
    const struct kvs_host *host = s->rest->host;

    if (!library_run(s) && !s->kicked) {
        s->kicked = 1;
        s->kick.run = on_kick;
        kvs_post(host, s->loop, &s->kick);
    }
    if (s->in_place > 0 && s->in_place_timer == NULL && !s->stopped) {
        s->in_place_timer = host->timer_start(host->ctx, IN_PLACE_MS + 1, 0, on_in_place_time, s);
    }
}

static void on_kick(struct kvs_task *task)
{
    struct server *s = KVS_CONTAINER_OF(task, struct server, kick);

    s->kicked = 0;
    if (s->daemon != NULL) {
        server_run(s);
    }
}

void server_kick(struct server *s)
{
    const struct kvs_host *host = s->rest->host;

    if (!s->kicked) {
        s->kicked = 1;
        s->kick.run = on_kick;
        host->defer(host->ctx, &s->kick);
    }
}

static void on_events(void *arg, uint32_t events)
{
    (void)events;
    server_run(arg);
}

/* Whether the client has read any part of its response since the last check. */
static int moves_on(struct connection *c)
{
    struct tcp_info info;
    socklen_t len = sizeof info;
    uint64_t acked;

    if (getsockopt(c->fd, IPPROTO_TCP, TCP_INFO, &info, &len) != 0) {
        return 0;
    }
    acked = info.tcpi_bytes_acked;
    if (acked == c->acked) {
        return 0;
    }
    c->acked = acked;
    return 1;
}

/* Whether the client has closed its side of the connection. libmicrohttpd does not notice the end
 * if it arrives together with other bytes. Two checks in a row must see the end, so that
 * libmicrohttpd has processed what came before. An idle connection that was found open is not
 * checked again. */
static int ended(struct connection *c)
{
    int known = c->look;
    char byte;

    if (c->active == NULL && known == LOOK_OPEN) {
        return 0;
    }
    c->look = recv(c->fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT) == 0 ? LOOK_ENDED : LOOK_OPEN;
    return c->look == LOOK_ENDED && known == LOOK_ENDED;
}

uint64_t server_patience_ms(const struct server *s)
{
    uint64_t limit_ms = s->rest->conf->request_timeout_ms;
    int pressed = atomic_load_explicit(&s->rest->unsent, memory_order_relaxed) >
                      s->rest->conf->answers_size_max / 2 ||
                  kvs_memory_is_short(s->rest->host);

    return pressed && limit_ms > PRESSED_MS ? PRESSED_MS : limit_ms;
}

/* Whether a client has stopped sending a body whose memory other requests need. */
static int upload_stalls(const struct exchange *x, uint64_t now)
{
    return x->body_cap > KVS_STALL_SIZE && now > x->heard_ns + KVS_STALL_MS * UINT64_C(1000000) &&
           kvs_memory_is_short(x->server->rest->host);
}

/* The time after which moves_on is asked. It needs two checks to see that nothing moves. */
static uint64_t patience_for(const struct exchange *x)
{
    uint64_t patience_ms = server_patience_ms(x->server);
    int is_relayed = x->req.forwarded && x->req.response.body.len > KVS_STALL_SIZE;

    return is_relayed && patience_ms > KVS_PEER_STALL_MS / 2 ? KVS_PEER_STALL_MS / 2 : patience_ms;
}

/* Checks a request that its service is working on. */
static void check_waiting(struct connection *c, uint64_t age_ms)
{
    struct exchange *x = c->active;

    if (!x->peer && exchange_is_revoked(x)) {
        exchange_late(x, 401);
    } else if (age_ms > x->answer_ms) {
        exchange_late(x, 504);
    } else if (!kvs_canceled(&x->req) && client_has_left(c)) {
        kvs_cancel(&x->req);
    }
}

static int overdue(struct server *s, struct connection *c, uint64_t now)
{
    const struct rest_conf *conf = s->rest->conf;
    uint64_t age_ms = (now - c->since_ns) / 1000000u;

    /* A request that is being executed gets its response first, unless it is a wait. */
    if (now > c->leaves_ns &&
        (c->active == NULL || c->active->state != EXCHANGE_SERVING || c->active->rests)) {
        kvs_refused_for_reserve(&s->rest->refusals, s->rest->host);
        return 1;
    }
    if (c->active == NULL) {
        return age_ms > conf->idle_timeout_ms || ended(c);
    }
    switch (c->active->state) {
    case EXCHANGE_BODY:
        return age_ms > conf->request_timeout_ms || ended(c) || upload_stalls(c->active, now);
    case EXCHANGE_HEAD:
    case EXCHANGE_REFUSED:
        return age_ms > conf->request_timeout_ms || ended(c);
    case EXCHANGE_SERVING:
        check_waiting(c, age_ms);
        break;
    case EXCHANGE_LATE:
        break;
    case EXCHANGE_ANSWERED:
        if (age_ms > patience_for(c->active)) {
            if (!moves_on(c)) {
                return 1;
            }
            c->since_ns = now;
        }
        break;
    }
    return 0;
}

/* Ends connections that are idle for too long, whose request does not arrive, or whose response is
 * not read. Only calls shutdown(); the daemon then finds the end of the stream and cleans up. */
static void on_sweep(void *arg)
{
    struct server *s = arg;
    uint64_t now;

    /* First process what has arrived: if this process was paused, clients are not to blame. */
    server_run(s);
    now = kvs_mono_ns(s->rest->host);
    for (struct connection *c = LIST_FIRST(&s->connections); c != NULL; c = LIST_NEXT(c, others)) {
        if (overdue(s, c, now) || (c->session != NULL && tls_is_withdrawn(c))) {
            (void)shutdown(c->fd, SHUT_RDWR);
        }
    }
    lobby_sweep(s, now);
    park_sweep(s, now);
    linger_sweep(s, now, s->rest->conf->request_timeout_ms);
    server_run(s);
}

void server_add(struct server *s, int take_fd)
{
    struct sockaddr_storage at;
    socklen_t len = sizeof at;

    if (getpeername(take_fd, (struct sockaddr *)&at, &len) != 0) {
        (void)close(take_fd);
        return;
    }
    /* If that fails, libmicrohttpd closes the connection. */
    (void)MHD_add_connection(s->daemon, take_fd, (struct sockaddr *)&at, len);
}

static void name_peer(struct connection *c)
{
    struct sockaddr_storage at;
    socklen_t len = sizeof at;

    if (getpeername(c->fd, (struct sockaddr *)&at, &len) == 0) {
        kvs_address_text((const struct sockaddr *)&at, len, c->peer, sizeof c->peer);
    }
}

void server_count(struct server *s, int more)
{
    const struct kvs_host *host = s->rest->host;

    (void)atomic_fetch_add_explicit(&s->rest->open, (uint32_t)more, memory_order_relaxed);
    host->metric_add(host->ctx, s->rest->connections, more);
}

static void on_connection(void *arg, struct MHD_Connection *mhd, void **socket_context,
                          enum MHD_ConnectionNotificationCode what)
{
    struct server *s = arg;
    const struct kvs_host *host = s->rest->host;
    struct connection *c = *socket_context;

    if (what == MHD_CONNECTION_NOTIFY_STARTED) {
        server_count(s, 1);
    } else if (c == NULL || !c->is_parked) {
        server_count(s, -1);
    }
    if (what == MHD_CONNECTION_NOTIFY_STARTED) {
        c = kvs_xcalloc(host, &rest_memory, sizeof *c);
        c->fd = library_socket(mhd);
        c->server = s;
        if (s->secure) {
            tls_begin(c, mhd);
        }
        name_peer(c);
        park_begin(c);
        c->since_ns = kvs_mono_ns(host);
        c->leaves_ns = kvs_descriptor_lent_until(c->fd, c->since_ns);
        LIST_INSERT_HEAD(&s->connections, c, others);
        *socket_context = c;
    } else if (c != NULL) {
        /* c->active is set only if the request was refused while its target was read. libmicrohttpd
         * does not report the end of such a request, so this is done here. */
        void *left = c->active;

        exchange_completed(s, mhd, &left, MHD_REQUEST_TERMINATED_WITH_ERROR);
        if (c->linger) {
            /* A copy, because libmicrohttpd closes this descriptor. */
            int fd = fcntl(c->fd, F_DUPFD_CLOEXEC, 0);

            if (fd >= 0 && kvs_descriptor_use(fd) != KVS_FOR_CLIENTS) {
                (void)close(fd);
            } else if (fd >= 0) {
                linger(s, fd);
            }
        }
        if (s->secure) {
            tls_end(c);
        }
        LIST_REMOVE(c, others);
        *socket_context = NULL;
        kvs_free(host, &rest_memory, c, sizeof *c);
    }
}

KVS_PRINTF(2, 0)
static void on_mhd_log(void *arg, const char *fmt, va_list args)
{
    const struct server *s = arg;
    char text[256];

    (void)vsnprintf(text, sizeof text, fmt, args);
    KVS_LOG(s->rest->host, KVS_LOG_DEBUG, "libmicrohttpd", "message='%s'", text);
}

/* Keeps the target as it was received. The router decodes it once, and keys may contain %00. */
static size_t keep_escapes(void *arg, struct MHD_Connection *mhd, char *text)
{
    (void)arg;
    (void)mhd;
    return strlen(text);
}

void server_start(void *arg)
{
    struct server *s = arg;
    const struct rest_conf *conf = s->rest->conf;
    const struct kvs_host *host = s->rest->host;
    const union MHD_DaemonInfo *info;
    struct MHD_OptionItem plain = {MHD_OPTION_END, 0, NULL};

    s->daemon = MHD_start_daemon(
        library_flags(s), 0, NULL, NULL, exchange_handle, s, MHD_OPTION_EXTERNAL_LOGGER, on_mhd_log,
        s, MHD_OPTION_CONNECTION_LIMIT,
        /* One more, so that lobby_enter refuses connections first. */
        (unsigned)conf->connections_max + 1, MHD_OPTION_CONNECTION_MEMORY_LIMIT,
        (size_t)conf->header_size_max + 8192, MHD_OPTION_URI_LOG_CALLBACK, exchange_begin, s,
        MHD_OPTION_NOTIFY_COMPLETED, exchange_completed, s, MHD_OPTION_NOTIFY_CONNECTION,
        on_connection, s, MHD_OPTION_UNESCAPE_CALLBACK, keep_escapes, s,
        MHD_OPTION_STRICT_FOR_CLIENT, library_strictness(s), MHD_OPTION_ARRAY,
        s->secure ? tls_options(s->rest->tls) : &plain, MHD_OPTION_END);
    if (s->daemon == NULL) {
        s->rc =
            kvs_err(&s->err, KVS_EIO, "libmicrohttpd does not start: see the log at level debug");
        return;
    }
    info = MHD_get_daemon_info(s->daemon, MHD_DAEMON_INFO_EPOLL_FD);
    s->rc = host->watch_start(host->ctx, info->epoll_fd, KVS_WATCH_READ, on_events, s, &s->watch,
                              &s->err);
    if (s->rc == 0 && s->rest->clients[s->loop] == NULL) {
        s->rest->clients[s->loop] = client_new(s->rest);
        s->rc =
            s->rest->clients[s->loop] == NULL ? kvs_err(&s->err, KVS_ENOMEM, "out of memory") : 0;
    }
    if (s->rc == 0) {
        s->timer = host->timer_start(host->ctx, SWEEP_MS, SWEEP_MS, on_sweep, s);
    }
}

void server_stop(void *arg)
{
    struct server *s = arg;
    const struct kvs_host *host = s->rest->host;

    client_free(s->rest->clients[s->loop]);
    s->rest->clients[s->loop] = NULL;
    s->stopped = 1;
    lobby_sweep(s, UINT64_MAX);
    park_stop(s);
    kvs_timer_end(host, &s->timer);
    kvs_timer_end(host, &s->in_place_timer);
    if (s->watch != NULL) {
        host->watch_stop(host->ctx, s->watch);
        s->watch = NULL;
    }
    if (s->daemon != NULL) {
        /* libmicrohttpd refuses to stop while connections are suspended. */
        for (struct connection *c = LIST_FIRST(&s->connections); c != NULL;
             c = LIST_NEXT(c, others)) {
            handshake_resume(c);
            if (c->active != NULL) {
                exchange_resume(c->active);
            }
        }
        server_run(s);
        MHD_stop_daemon(s->daemon);
        s->daemon = NULL;
    }
    linger_sweep(s, UINT64_MAX, 0);
    exchange_spare_free(s);
    if (s->stand_in >= 0) {
        (void)close(s->stand_in);
        s->stand_in = -1;
    }
}

void server_busy(void *arg)
{
    struct server *s = arg;

    linger_sweep(s, kvs_mono_ns(s->rest->host), LINGER_DRAIN_MS);
    s->busy = s->lingering_count + park_busy(s);
    for (const struct connection *c = LIST_FIRST(&s->connections); c != NULL;
         c = LIST_NEXT(c, others)) {
        s->busy += c->active != NULL && !exchange_is_served(c->active);
    }
}
