/* SPDX-License-Identifier: MIT
 *
 * An HTTP/2 connection, on the client or on the server side; see grpc_private.h.
 *
 * To close a connection gracefully, a server first sends a GOAWAY that announces the end. Once a
 * PING has been answered, it sends another GOAWAY that names the last request, and after the last
 * response it shuts down its side of the connection. Then it waits until the client closes the
 * connection: if a socket is closed while it has unread bytes, the system discards responses that
 * were not delivered yet.
 *
 * Code that has something to send calls link_touch. At the end of the event loop's round, each of
 * these links is written once, so all responses of a round are sent with one system call. What the
 * socket does not accept is kept until it is writable. */
#define _GNU_SOURCE
#include <errno.h>
#include <linux/tcp.h> /* netinet/tcp.h has no tcpi_notsent_bytes */
#include <netinet/in.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "grpc_private.h"
#include "reserve.h"

#define READS_PER_EVENT  16u
#define WRITES_PER_ROUND 16u
#define LINGER_NS        5000000000u /* how long the other side may take to close the connection */
#define UNREAD_SIZE      (64u << 10) /* after this many bytes, a PING may wait for a slow reader */
#define UNANSWERED_MAX   3u /* TCP segments in a row, after which a machine counts as gone */
/* nghttp2 returns at most 16 KiB and a frame header at a time. */
#define FRAME_SIZE_MAX (32u << 10)

static void on_round(struct kvs_task *task);

/* ---- rounds ---------------------------------------------------------------------------------- */

/* When called during the last step of a round, schedules another round, so that other work of the
 * loop comes first. */
void hub_round(struct hub *hub)
{
    const struct kvs_host *host = hub->grpc->host;

    if (hub->round_due) {
        return;
    }
    hub->round_due = 1;
    hub->round.run = on_round;
    if (hub->in_round) {
        kvs_post(host, hub->loop, &hub->round);
    } else {
        host->defer(host->ctx, &hub->round);
    }
}

void link_touch(struct link *l)
{
    if (!l->dirty) {
        l->dirty = 1;
        l->next_dirty = l->hub->dirty;
        l->hub->dirty = l;
        hub_round(l->hub);
    }
}

static void link_on_events(void *arg, uint32_t events);

/* ---- start and end --------------------------------------------------------------------------- */

int link_watch(struct link *l, uint32_t events)
{
    const struct kvs_host *host = l->hub->grpc->host;

    if (l->watching == events) {
        return 0;
    }
    l->watching = events;
    if (l->watch == NULL) {
        return host->watch_start(host->ctx, l->fd, events, link_on_events, l, &l->watch, NULL);
    }
    if (events != 0) {
        host->watch_modify(host->ctx, l->watch, events);
        return 0;
    }
    host->watch_stop(host->ctx, l->watch); /* before the descriptor is closed */
    l->watch = NULL;
    return 0;
}

static int session_begin(struct link *l)
{
    struct grpc *grpc = l->hub->grpc;
    const nghttp2_settings_entry settings[] = {
        {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS,
         l->is_client ? 0 : (uint32_t)grpc->conf->streams_max},
        {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, STREAM_WINDOW},
        {NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, HEADER_BYTES_MAX},
        {NGHTTP2_SETTINGS_ENABLE_PUSH, 0},
    };
    int rc = l->is_client
                 ? nghttp2_session_client_new2(&l->h2, grpc->client_callbacks, l, grpc->option)
                 : nghttp2_session_server_new2(&l->h2, grpc->server_callbacks, l, grpc->option);

    if (rc != 0 ||
        nghttp2_submit_settings(l->h2, NGHTTP2_FLAG_NONE, settings,
                                KVS_ARRAY_COUNT(settings) - (l->is_client ? 0 : 1)) != 0 ||
        nghttp2_session_set_local_window_size(l->h2, NGHTTP2_FLAG_NONE, 0, LINK_WINDOW) != 0) {
        return KVS_ENOMEM;
    }
    return 0;
}

static void link_count(struct hub *hub, int more)
{
    const struct kvs_host *host = hub->grpc->host;

    (void)atomic_fetch_add_explicit(&hub->grpc->link_count, (uint32_t)more, memory_order_relaxed);
    host->metric_add(host->ctx, hub->grpc->connections, more);
}

static void borrower_dismiss(struct hub *hub)
{
    struct link *oldest = NULL;
    uint64_t count = 0;

    for (struct link *l = LIST_FIRST(&hub->links); l != NULL; l = LIST_NEXT(l, others)) {
        oldest = l->leaves_ns != UINT64_MAX && !l->greeted && l->state != LINK_DEAD ? l : oldest;
        count += oldest == l;
    }
    if (oldest != NULL && count >= kvs_borrowers_max(hub->grpc->host->loop_count)) {
        kvs_refused_for_reserve(&hub->grpc->refusals, hub->grpc->host);
        link_close(oldest, "its descriptor is reserved for other servers");
    }
}

struct link *link_new(struct hub *hub, int fd, int is_client, const char *peer)
{
    const struct kvs_host *host = hub->grpc->host;
    struct link *l = kvs_xcalloc(host, &grpc_memory, sizeof *l);
    int on = 1;

    if (fd >= 0) {
        (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    }
    if (!is_client && kvs_descriptor_use(fd) != KVS_FOR_CLIENTS) {
        borrower_dismiss(hub);
    }
    l->hub = hub;
    l->fd = fd;
    l->is_client = is_client != 0;
    l->since_ns = l->heard_ns = l->used_ns = kvs_mono_ns(host);
    l->leaves_ns = is_client ? UINT64_MAX : kvs_descriptor_lent_until(fd, l->since_ns);
    (void)snprintf(l->peer, sizeof l->peer, "%s", peer);
    LIST_INSERT_HEAD(&hub->links, l, others);
    link_count(hub, 1);
    if (session_begin(l) != 0) {
        link_close(l, "out of memory");
    }
    return l;
}

static int speaks(const struct link *l)
{
    return l->state == LINK_OPEN || l->state == LINK_CLOSING || l->state == LINK_DRAINING;
}

void link_close(struct link *l, const char *why)
{
    if (speaks(l)) {
        tls_bye(l);
    }
    if (l->state != LINK_DEAD) {
        link_move(l, LINK_DEAD);
        KVS_LOG(l->hub->grpc->host, KVS_LOG_DEBUG, "link_closed", "peer=%s side=%s why='%s'",
                l->peer, l->is_client ? "client" : "server", why);
        link_touch(l);
    }
}

/* Frees a link. nghttp2_session_del runs no callbacks, so the link's streams and calls have to be
 * ended here. */
static void link_free(struct link *l)
{
    struct hub *hub = l->hub;
    const struct kvs_host *host = hub->grpc->host;

    (void)link_watch(l, 0);
    if (l->finding != NULL) {
        kvs_names_forget(l->finding);
    }
    nghttp2_session_del(l->h2);
    while (!LIST_EMPTY(&l->streams)) {
        stream_detach(LIST_FIRST(&l->streams));
    }
    client_detach(l);
    tls_close(l);
    if (l->fd >= 0) {
        (void)close(l->fd);
    }
    kvs_free(host, &grpc_memory, l->rest, l->rest_cap);
    LIST_REMOVE(l, others);
    link_count(hub, -1);
    kvs_free(host, &grpc_memory, l, sizeof *l);
}

/* ---- bytes ----------------------------------------------------------------------------------- */

static ssize_t socket_send(struct link *l, const char *data, size_t len)
{
    ssize_t n;

    if (l->secure != NULL) {
        return kvs_tls_send(&l->secure->tls, data, len);
    }
    do {
        n = send(l->fd, data, len, MSG_NOSIGNAL);
    } while (n < 0 && errno == EINTR);
    return n;
}

static ssize_t socket_recv(struct link *l, char *data, size_t size)
{
    ssize_t n;

    if (l->secure != NULL) {
        return kvs_tls_recv(&l->secure->tls, data, size);
    }
    do {
        n = recv(l->fd, data, size, 0);
    } while (n < 0 && errno == EINTR);
    return n;
}

/* Returns the number of bytes that were sent. Closes the link if the socket has failed. */
static size_t send_some(struct link *l, const char *data, size_t len)
{
    size_t at = 0;

    while (at < len) {
        ssize_t n = socket_send(l, data + at, len - at);

        if (n < 0) {
            if (errno != EAGAIN && errno != EWOULDBLOCK) {
                link_close(l, "writing to the socket failed");
            }
            break;
        }
        at += (size_t)n;
    }
    l->unheard += at;
    return at;
}

static void keep_rest(struct link *l, const char *data, size_t len)
{
    const struct kvs_host *host = l->hub->grpc->host;

    if (l->rest_cap < len) {
        kvs_free(host, &grpc_memory, l->rest, l->rest_cap);
        l->rest = kvs_alloc(host, &grpc_memory, len);
        l->rest_cap = l->rest == NULL ? 0 : len;
        if (l->rest == NULL) {
            link_close(l, "out of memory");
            return;
        }
    }
    memcpy(l->rest, data, len);
    l->rest_at = 0;
    l->rest_len = len;
}

/* Sends the bytes that the socket did not accept before. Returns 1 if nothing is left. */
static int send_rest(struct link *l)
{
    const struct kvs_host *host = l->hub->grpc->host;

    l->rest_at += send_some(l, l->rest + l->rest_at, l->rest_len - l->rest_at);
    if (l->rest_at < l->rest_len) {
        return 0;
    }
    kvs_free(host, &grpc_memory, l->rest, l->rest_cap);
    l->rest = NULL;
    l->rest_at = l->rest_len = l->rest_cap = 0;
    return 1;
}

/* Copies frames from nghttp2 into the scratch buffer. */
static size_t fill(struct link *l)
{
    char *to = l->hub->scratch;
    size_t len = 0;

    while (len < SCRATCH_SIZE - FRAME_SIZE_MAX) {
        const uint8_t *data;
        ssize_t n = nghttp2_session_mem_send(l->h2, &data);

        if (n < 0) {
            link_close(l, nghttp2_strerror((int)n));
            break;
        }
        if (n == 0) {
            break;
        }
        KVS_ASSERT(l->hub->grpc->host, (size_t)n <= FRAME_SIZE_MAX);
        memcpy(to + len, data, (size_t)n);
        len += (size_t)n;
    }
    return len;
}

/* Sends everything, but no more than a link may send in one round. */
static void link_write(struct link *l)
{
    for (uint32_t i = 0; i < WRITES_PER_ROUND && l->state != LINK_DEAD; i++) {
        size_t len, sent;

        if (l->rest_len > 0 && !send_rest(l)) {
            return;
        }
        len = fill(l);
        if (len == 0) {
            return;
        }
        sent = send_some(l, l->hub->scratch, len);
        if (sent < len && l->state != LINK_DEAD) {
            keep_rest(l, l->hub->scratch + sent, len - sent);
        }
    }
}

/* Whether there is more to send. If so, the link waits until the socket is writable. If only the
 * limit of this round was reached, the socket is writable already, so the link continues right
 * after other work of the loop. */
static int wants_write(const struct link *l)
{
    return l->rest_len > 0 || nghttp2_session_want_write(l->h2) != 0;
}

/* Called when nothing more will be sent. A client closes the connection. A server shuts down its
 * side, and waits until the client closes the connection. */
static void link_finish(struct link *l)
{
    if (l->is_client) {
        link_close(l, "both sides are finished");
        return;
    }
    link_move(l, LINK_LINGERING);
    l->since_ns = kvs_mono_ns(l->hub->grpc->host);
    while (!LIST_EMPTY(&l->streams)) { /* a client that violates the protocol may leave some */
        stream_detach(LIST_FIRST(&l->streams));
    }
    tls_bye(l);
    if (shutdown(l->fd, SHUT_WR) != 0 || link_watch(l, KVS_WATCH_READ) != 0) {
        link_close(l, "the connection cannot be shut down");
    }
}

static void link_flush(struct link *l)
{
    if (speaks(l)) {
        server_resume(l);
        link_write(l);
    }
    if (speaks(l)) {
        int write = wants_write(l);

        if (!write && (nghttp2_session_want_read(l->h2) == 0 ||
                       (l->state == LINK_DRAINING && l->stream_count == 0))) {
            link_finish(l);
        } else if (link_watch(l, KVS_WATCH_READ | (write ? KVS_WATCH_WRITE : 0u)) != 0) {
            link_close(l, "the event loop cannot watch the socket");
        }
    }
    if (l->state == LINK_DEAD) {
        link_free(l); /* it is still dirty, so that ending its streams does not queue it again */
        return;
    }
    l->dirty = 0;
    if (server_can_resume(l)) {
        link_touch(l); /* responses were sent, so requests that wait may continue */
    }
}

static void flush_dirty(struct hub *hub)
{
    while (hub->dirty != NULL) {
        struct link *l = hub->dirty;

        hub->dirty = l->next_dirty;
        link_flush(l); /* clears l->dirty at its end, so until then link_touch does nothing */
    }
}

/* The last step of a round. Callbacks may start calls, which are sent as well. */
static void on_round(struct kvs_task *task)
{
    struct hub *hub = KVS_CONTAINER_OF(task, struct hub, round);

    hub->in_round = 1;
    client_finish(hub);
    flush_dirty(hub);
    hub->round_due = 0;
    client_finish(hub); /* for calls whose connection has failed */
    stream_run_scheduled(hub);
    if (hub->dirty != NULL) {
        hub_round(hub);
    }
    hub->in_round = 0;
}

/* Discards everything that arrives until the other side closes the connection. */
static void link_ignore(struct link *l)
{
    for (uint32_t i = 0; i < READS_PER_EVENT; i++) {
        ssize_t n = recv(l->fd, l->hub->scratch, SCRATCH_SIZE, 0);

        if (n <= 0) {
            if (n == 0 || (errno != EAGAIN && errno != EWOULDBLOCK && errno != EINTR)) {
                link_close(l, "both sides are finished");
            }
            return;
        }
    }
}

static void link_read(struct link *l)
{
    for (uint32_t i = 0; i < READS_PER_EVENT; i++) {
        ssize_t n = socket_recv(l, l->hub->scratch, SCRATCH_SIZE), taken;

        if (n <= 0) {
            if (n == 0 || (errno != EAGAIN && errno != EWOULDBLOCK)) {
                link_close(l, n == 0 ? "the other side closed the connection"
                                     : "the connection was lost");
            }
            return;
        }
        l->heard_ns = kvs_mono_ns(l->hub->grpc->host);
        l->pinged_ns = l->unheard = 0;
        taken = nghttp2_session_mem_recv(l->h2, (const uint8_t *)l->hub->scratch, (size_t)n);
        if (taken < 0) {
            link_close(l, nghttp2_strerror((int)taken));
            return;
        }
        if (l->secure == NULL && (size_t)n < SCRATCH_SIZE) {
            return;
        }
    }
}

/* ---- connecting ------------------------------------------------------------------------------ */

static void link_handshake(struct link *l)
{
    uint32_t events = KVS_WATCH_READ;
    const char *why = "";
    int rc = tls_handshake(l, &events, &why);

    if (rc == KVS_EBUSY) {
        if (link_watch(l, events) != 0) {
            link_close(l, "the event loop cannot watch the socket");
        }
        return;
    }
    if (rc != 0) {
        KVS_LOG(l->hub->grpc->host, KVS_LOG_INFO, "tls_failed", "peer=%s why='%s'", l->peer, why);
        link_close(l, why);
        return;
    }
    link_move(l, LINK_OPEN);
    link_touch(l);
    link_read(l); /* read what has arrived together with the last message of the handshake */
}

void link_connected(struct link *l)
{
    int secure = l->hub->grpc->conf->tls.certificate[0] != '\0';

    if (l->is_client) {
        secure = strncmp(l->endpoint, "grpcs://", 8) == 0;
    }
    if (!secure) {
        link_move(l, LINK_OPEN);
        link_touch(l);
        return;
    }
    if (tls_open(l) != 0) {
        link_close(l, "TLS cannot start: out of memory, or no CA certificate is configured");
        return;
    }
    link_move(l, LINK_HANDSHAKING);
    if (l->is_client) {
        link_handshake(l);
    } else if (link_watch(l, KVS_WATCH_READ | KVS_WATCH_NEWCOMER) != 0) {
        link_close(l, "the event loop cannot watch the socket");
    }
}

static void link_on_events(void *arg, uint32_t events)
{
    struct link *l = arg;

    switch (l->state) {
    case LINK_CONNECTING:
        client_connected(l);
        break;
    case LINK_HANDSHAKING:
        link_handshake(l);
        break;
    case LINK_OPEN:
    case LINK_CLOSING:
    case LINK_DRAINING:
        if ((events & KVS_WATCH_READ) != 0) {
            link_read(l);
        }
        break;
    case LINK_LINGERING:
        link_ignore(l);
        break;
    case LINK_DEAD:
        return;
    }
    link_touch(l);
}

/* ---- ending ---------------------------------------------------------------------------------- */

void link_shutdown(struct link *l)
{
    if (l->state > LINK_OPEN) {
        return;
    }
    if (l->state != LINK_OPEN || l->is_client) {
        link_close(l, "stopping");
        return;
    }
    link_move(l, LINK_CLOSING);
    if (nghttp2_submit_shutdown_notice(l->h2) != 0) {
        link_close(l, "out of memory");
    }
    for (struct stream *st = LIST_FIRST(&l->streams); st != NULL; st = LIST_NEXT(st, others)) {
        stream_wake(st);
    }
    link_touch(l);
}

/* Whether this is a stream of many messages that waits for the next one. */
static int is_resting(const struct stream *st)
{
    return st->rpc != NULL && st->rpc->many && !st->busy && stream_is_between(st);
}

static int is_idle(const struct link *l)
{
    const struct stream *st = LIST_FIRST(&l->streams);

    while (st != NULL && is_resting(st)) {
        st = LIST_NEXT(st, others);
    }
    return st == NULL;
}

void link_ping_answered(struct link *l)
{
    l->pinged_ns = 0;
    if (l->state == LINK_CLOSING && !l->is_client) {
        link_move(l, LINK_DRAINING);
        (void)nghttp2_submit_goaway(l->h2, NGHTTP2_FLAG_NONE,
                                    nghttp2_session_get_last_proc_stream_id(l->h2),
                                    NGHTTP2_NO_ERROR, NULL, 0);
        for (struct stream *st = LIST_FIRST(&l->streams); st != NULL; st = LIST_NEXT(st, others)) {
            if (is_resting(st)) {
                stream_rest(st);
            }
        }
        link_touch(l);
    }
}

/* Whether the PING may be waiting behind responses that a living client has not read yet. A proxy
 * stops reading while its own client is slow. Its machine then still acknowledges what it gets, and
 * answers the probes for room. */
static int is_slow_reader(const struct link *l)
{
    struct tcp_info info = {0};
    socklen_t len = sizeof info;

    return !l->is_client && getsockopt(l->fd, IPPROTO_TCP, TCP_INFO, &info, &len) == 0 &&
           (info.tcpi_notsent_bytes > 0 || l->unheard > UNREAD_SIZE) &&
           info.tcpi_retransmits < UNANSWERED_MAX && info.tcpi_probes < UNANSWERED_MAX;
}

static void keep_alive(struct link *l, uint64_t now)
{
    const struct grpc_conf *conf = l->hub->grpc->conf;

    if (l->pinged_ns != 0) {
        uint64_t waited_ms = (now - l->pinged_ns) / 1000000u;

        if (waited_ms > conf->keepalive_timeout_ms &&
            (waited_ms > conf->idle_timeout_ms || !is_slow_reader(l))) {
            link_close(l, "a PING was not answered");
        }
    } else if (now - l->heard_ns > conf->keepalive_interval_ms * 1000000u) {
        l->pinged_ns = now;
        (void)nghttp2_submit_ping(l->h2, NGHTTP2_FLAG_NONE, NULL);
        link_touch(l);
    }
}

void hub_sweep(struct hub *hub)
{
    const struct grpc_conf *conf = hub->grpc->conf;
    uint64_t now = kvs_mono_ns(hub->grpc->host);

    for (struct link *l = LIST_FIRST(&hub->links); l != NULL; l = LIST_NEXT(l, others)) {
        uint64_t age = now - l->since_ns;

        if (l->state == LINK_DEAD) {
            continue;
        }
        if (l->state == LINK_LINGERING) {
            if (age > LINGER_NS) {
                link_close(l, "the other side did not close the connection in time");
            }
        } else if (now > l->leaves_ns) {
            kvs_refused_for_reserve(&hub->grpc->refusals, hub->grpc->host);
            link_close(l, "its descriptor is reserved for other servers");
        } else if (l->is_client && !l->greeted) {
            if (age > conf->connect_timeout_ms * 1000000u) {
                link_close(l, "the connection was not set up in time");
            }
        } else if (!l->greeted) {
            if (age > conf->request_timeout_ms * 1000000u) {
                link_close(l, "the other side did not speak HTTP/2 in time");
            }
        } else if (l->secure != NULL && kvs_tls_is_withdrawn(&l->secure->tls)) {
            link_close(l, "its certificate is no longer trusted");
        } else {
            keep_alive(l, now);
            if (!l->is_client) {
                server_sweep(l, now);
            }
            if (l->state == LINK_DEAD) {
                continue;
            }
            if (l->used || !is_idle(l)) {
                l->used = 0;
                l->used_ns = now;
            } else if (!l->is_client && now - l->used_ns > conf->idle_timeout_ms * 1000000u) {
                link_shutdown(l);
            }
        }
    }
}

void hub_stop(struct hub *hub)
{
    hub->stopped = 1;
    for (struct link *l = LIST_FIRST(&hub->links); l != NULL; l = LIST_NEXT(l, others)) {
        link_close(l, "stopping");
    }
    flush_dirty(hub);
    client_finish(hub);
}
