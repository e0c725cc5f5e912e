/* SPDX-License-Identifier: MIT
 *
 * Calls to peers; see grpc_private.h.
 *
 * Each event loop has one connection (link) per peer. A call creates a link if none has room. A
 * failed call returns KVS_EUNREACHABLE if no part of it was passed to the socket, or the peer has
 * reported that it ignored the call. After any other error, the call may have taken effect.
 *
 * A call is a message on a stream of Peer/Calls. When the response has arrived, the stream is kept
 * for the next call, because the headers of a new stream cost more than a small call.
 *
 * Callbacks run in the last step of a round, when the timer fires, or in client_cancel, but never
 * within nghttp2 or client_call. When a call has ended early, its stream remains until nghttp2 has
 * closed it, but no longer refers to the caller's memory. */
#define _GNU_SOURCE
#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "grpc_private.h"
#include "kvs/url.h"

#define IDLE_MAX 64u /* maximum number of streams that a link keeps for later calls */

/* A stream with the call that uses it. */
struct outcall {
    LIST_ENTRY(outcall) others; /* in link->calls */
    struct outcall *next;       /* in hub->finished or link->idle */
    struct hub *hub;
    struct link *link; /* NULL if the stream has ended */
    /* NULL after the callback was called. A stream that is kept then waits for its next call. */
    struct kvs_call *call;
    struct kvs_timer *timer;
    int32_t id;
    int rc;
    uint32_t sent;     /* a part of the call was passed to the socket, or will be in this round */
    uint32_t is_whole; /* nghttp2 has taken the whole call */
    uint32_t finished; /* it is in hub->finished */
    uint32_t is_idle;  /* it is in link->idle */
    uint32_t deferred; /* nghttp2 must be notified when there is more data */
    uint32_t is_turned_away; /* the peer stops or is full, and has not taken the call */
    uint32_t grpc_status;
    struct kvs_buf credential; /* the header `authorization` of the stream */
    struct kvs_buf head;       /* the message without the body, which belongs to the caller */
    size_t head_at, body_at;
    struct message in;
    struct kvs_arena arena;
};

/* ---- start and end --------------------------------------------------------------------------- */

static void outcall_free(struct outcall *o)
{
    const struct kvs_host *host = o->hub->grpc->host;

    kvs_buf_fini(&o->credential);
    kvs_buf_fini(&o->head);
    message_clear(&o->in, host);
    kvs_arena_fini(&o->arena);
    kvs_free(host, &grpc_memory, o, sizeof *o);
}

static void idle_remove(struct outcall *o)
{
    struct outcall **at = &o->link->idle;

    while (*at != o) {
        at = &(*at)->next;
    }
    *at = o->next;
    o->link->idle_count--;
    o->is_idle = 0;
}

static void outcall_unlink(struct outcall *o)
{
    struct link *l = o->link;

    if (o->is_idle) {
        idle_remove(o);
    }
    LIST_REMOVE(o, others);
    l->stream_count--;
    l->used = 1;
    o->link = NULL;
}

/* Lets the callback run in the last step of this round. */
static void outcall_finish(struct outcall *o, int rc)
{
    struct hub *hub = o->hub;

    kvs_timer_end(hub->grpc->host, &o->timer);
    o->rc = rc;
    o->finished = 1;
    o->next = hub->finished;
    hub->finished = o;
    hub_round(hub);
}

/* Called when the stream has ended. The callback will run, unless it was called before. */
static void outcall_end(struct outcall *o, int rc)
{
    outcall_unlink(o);
    if (o->finished) {
        return;
    }
    if (o->call == NULL) {
        kvs_timer_end(o->hub->grpc->host, &o->timer);
        outcall_free(o);
        return;
    }
    outcall_finish(o, rc);
}

/* Ends a stream without a call. on_stream_close frees it. */
static void outcall_reset(const struct outcall *o)
{
    (void)nghttp2_submit_rst_stream(o->link->h2, NGHTTP2_FLAG_NONE, o->id, NGHTTP2_NO_ERROR);
    link_touch(o->link);
}

/* Keeps the stream of a completed call, or ends it. */
static void outcall_rest(struct outcall *o)
{
    struct link *l = o->link;

    o->finished = 0;
    o->call = NULL;
    if (l == NULL) {
        outcall_free(o);
        return;
    }
    if (l->state != LINK_OPEN || l->idle_count >= IDLE_MAX || !o->is_whole) {
        outcall_reset(o);
        return;
    }
    kvs_arena_fini(&o->arena);
    kvs_arena_init(&o->arena, o->hub->grpc->host, NULL, 0);
    message_next(&o->in, o->hub->grpc->host);
    o->is_idle = 1;
    o->next = l->idle;
    l->idle = o;
    l->idle_count++;
}

void client_detach(struct link *l)
{
    struct outcall *o = LIST_FIRST(&l->calls), *next;

    for (; o != NULL; o = next) {
        next = LIST_NEXT(o, others);
        outcall_end(o, l->hub->stopped                 ? KVS_ECANCELED
                       : o->sent && !o->is_turned_away ? KVS_EPEER
                                                       : KVS_EUNREACHABLE);
    }
}

void client_finish(struct hub *hub)
{
    struct outcall *due = hub->finished, *in_order = NULL;

    hub->finished = NULL;
    while (due != NULL) {
        struct outcall *next = due->next;

        due->next = in_order;
        in_order = due;
        due = next;
    }
    while (in_order != NULL) {
        struct outcall *o = in_order;

        in_order = o->next;
        if (o->rc == 0 &&
            peer_response_read(kvs_slice(o->in.data, o->in.len), &o->arena, o->call) != 0) {
            o->rc = KVS_EPEER; /* even if out of memory, because the peer has executed the call */
        }
        o->call->cb(o->call, o->rc);
        outcall_rest(o); /* after cb, because o contains the response */
    }
}

/* Ends a call without its response, and tells the peer. */
static void outcall_give_up(struct outcall *o, int rc)
{
    struct kvs_call *call = o->call;

    kvs_timer_end(o->hub->grpc->host, &o->timer);
    o->call = NULL;
    if (o->id > 0 && o->link->h2 != NULL) {
        (void)nghttp2_submit_rst_stream(o->link->h2, NGHTTP2_FLAG_NONE, o->id, NGHTTP2_CANCEL);
        link_touch(o->link);
    }
    call->cb(call, rc);
}

static void on_timeout(void *arg)
{
    struct outcall *o = arg;

    o->timer = NULL; /* a timer that has fired is freed by the host */
    outcall_give_up(o, o->sent ? KVS_ETIMEDOUT : KVS_EUNREACHABLE);
}

/* ---- callbacks of nghttp2 -------------------------------------------------------------------- */

static ssize_t on_read(nghttp2_session *h2, int32_t id, uint8_t *to, size_t room, uint32_t *flags,
                       nghttp2_data_source *source, void *arg)
{
    struct outcall *o = source->ptr;
    size_t n = o->head.len - o->head_at, more;

    (void)h2;
    (void)id;
    (void)flags;
    (void)arg;
    if (o->call == NULL && !o->is_idle) {
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE; /* resets the stream */
    }
    if (o->call == NULL || o->is_whole) {
        o->deferred = 1;
        return NGHTTP2_ERR_DEFERRED;
    }
    o->sent = 1;
    n = n > room ? room : n;
    if (n > 0) {
        memcpy(to, o->head.ptr + o->head_at, n);
        o->head_at += n;
    }
    more = o->call->body.len - o->body_at;
    more = more > room - n ? room - n : more;
    if (more > 0) {
        memcpy(to + n, o->call->body.ptr + o->body_at, more);
        o->body_at += more;
    }
    o->is_whole = o->head_at == o->head.len && o->body_at == o->call->body.len;

    return (ssize_t)(n + more);
}

static int on_header(nghttp2_session *h2, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_len, const uint8_t *value, size_t value_len, uint8_t flags,
                     void *arg)
{
    struct outcall *o = nghttp2_session_get_stream_user_data(h2, frame->hd.stream_id);
    uint64_t v;

    (void)flags;
    (void)arg;
    if (o != NULL && kvs_slice_eq_str(kvs_slice(name, name_len), "grpc-status")) {
        o->grpc_status = kvs_u64_parse(kvs_slice(value, value_len), &v) == 0 && v <= 16
                             ? (uint32_t)v
                             : GRPC_UNKNOWN;
    }
    /* The status alone would not do: a proxy also sends it when it has lost the peer. */
    if (o != NULL && kvs_slice_eq_str(kvs_slice(name, name_len), "grpc-message")) {
        o->is_turned_away = kvs_slice_eq_str(kvs_slice(value, value_len), STOPPING_TEXT) ||
                            kvs_slice_eq_str(kvs_slice(value, value_len), NO_ROOM_TEXT);
    }
    return 0;
}

static int on_data(nghttp2_session *h2, uint8_t flags, int32_t id, const uint8_t *data, size_t len,
                   void *arg)
{
    struct link *l = arg;
    struct outcall *o = nghttp2_session_get_stream_user_data(h2, id);
    size_t taken;

    (void)flags;
    (void)nghttp2_session_consume(h2, id, len);
    link_touch(l);
    if (o == NULL || o->call == NULL || o->finished) {
        return 0;
    }
    if (message_take(&o->in, l->hub->grpc->host, kvs_slice(data, len),
                     l->hub->grpc->conf->message_size_max, &taken) != 0) {
        (void)nghttp2_submit_rst_stream(h2, NGHTTP2_FLAG_NONE, id, NGHTTP2_CANCEL);
    } else if (o->in.complete) {
        outcall_finish(o, 0);
    }
    return 0;
}

static int on_frame_sent(nghttp2_session *h2, const nghttp2_frame *frame, void *arg)
{
    struct outcall *o = nghttp2_session_get_stream_user_data(h2, frame->hd.stream_id);

    (void)arg;
    if (o != NULL && frame->hd.type == NGHTTP2_HEADERS) {
        o->sent = 1;
    }
    return 0;
}

/* Lets the next call create a new link. */
static void link_retire(struct link *l)
{
    if (l->state == LINK_OPEN) {
        link_move(l, LINK_CLOSING);
    }
}

static int on_frame(nghttp2_session *h2, const nghttp2_frame *frame, void *arg)
{
    const struct outcall *o = nghttp2_session_get_stream_user_data(h2, frame->hd.stream_id);
    struct link *l = arg;

    l->greeted = 1;
    link_touch(l);
    if (frame->hd.type == NGHTTP2_GOAWAY) {
        link_retire(l);
        for (struct outcall *idle = l->idle; idle != NULL; idle = idle->next) {
            outcall_reset(idle);
        }
    } else if (o != NULL && frame->hd.type <= NGHTTP2_HEADERS &&
               (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0) {
        outcall_reset(o); /* the peer has ended the stream, but this side is still open */
    } else if (frame->hd.type == NGHTTP2_PING && (frame->hd.flags & NGHTTP2_FLAG_ACK) != 0) {
        link_ping_answered(l);
    }
    return 0;
}

static int on_stream_close(nghttp2_session *h2, int32_t id, uint32_t error, void *arg)
{
    struct outcall *o = nghttp2_session_get_stream_user_data(h2, id);
    int rc = KVS_EPEER;

    link_touch(arg);
    if (o == NULL) {
        return 0;
    }
    if (error == NGHTTP2_REFUSED_STREAM || !o->sent || o->is_turned_away) {
        rc = KVS_EUNREACHABLE;
    } else if (error == NGHTTP2_NO_ERROR && o->grpc_status == GRPC_OK && o->in.complete) {
        rc = 0;
    } else if (error == NGHTTP2_NO_ERROR && o->grpc_status == GRPC_DEADLINE_EXCEEDED) {
        rc = KVS_ETIMEDOUT;
    }
    outcall_end(o, rc);
    return 0;
}

int client_callbacks_new(nghttp2_session_callbacks **ret)
{
    if (nghttp2_session_callbacks_new(ret) != 0) {
        return KVS_ENOMEM;
    }
    nghttp2_session_callbacks_set_on_header_callback(*ret, on_header);
    nghttp2_session_callbacks_set_on_frame_recv_callback(*ret, on_frame);
    nghttp2_session_callbacks_set_on_frame_send_callback(*ret, on_frame_sent);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(*ret, on_data);
    nghttp2_session_callbacks_set_on_stream_close_callback(*ret, on_stream_close);
    return 0;
}

/* ---- connecting ------------------------------------------------------------------------------ */

/* Connects to the next address of the peer, skipping those that fail immediately. */
static void connect_next(struct link *l)
{
    int on = 1;

    while (l->address_at < l->where.count) {
        struct kvs_names_address *a = &l->where.addresses[l->address_at++];
        uint16_t port = htons((uint16_t)strtoul(l->port, NULL, 10));

        (void)link_watch(l, 0);
        if (l->fd >= 0) {
            (void)close(l->fd);
        }
        if (a->at.ss_family == AF_INET6) {
            ((struct sockaddr_in6 *)&a->at)->sin6_port = port;
        } else {
            ((struct sockaddr_in *)&a->at)->sin_port = port;
        }
        l->fd = socket(a->at.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
        if (l->fd < 0) {
            continue;
        }
        (void)setsockopt(l->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
        if (connect(l->fd, (const struct sockaddr *)&a->at, a->len) == 0) {
            link_connected(l);
            return;
        }
        if (errno == EINPROGRESS && link_watch(l, KVS_WATCH_WRITE) == 0) {
            return;
        }
    }
    link_close(l, "the peer cannot be reached");
}

void client_connected(struct link *l)
{
    int error = 0;
    socklen_t len = sizeof error;

    if (getsockopt(l->fd, SOL_SOCKET, SO_ERROR, &error, &len) != 0 || error != 0) {
        connect_next(l);
    } else {
        link_connected(l);
    }
}

static void on_found(void *arg, const struct kvs_names_answer *answer)
{
    struct link *l = arg;

    l->finding = NULL;
    l->where = *answer;
    if (l->state != LINK_DEAD) {
        connect_next(l);
    }
}

/* A further call would wait for the end of another, and all of them may be long polls. */
static int is_full(const struct link *l)
{
    uint32_t most =
        l->greeted
            ? nghttp2_session_get_remote_settings(l->h2, NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS)
            : (uint32_t)l->hub->grpc->conf->streams_max;

    return l->idle == NULL && l->stream_count >= most;
}

static struct link *link_to(struct hub *hub, const char *endpoint, uint64_t timeout_ms)
{
    struct link *l = LIST_FIRST(&hub->links);
    char host[KVS_NAMES_HOST_SIZE];
    int found;

    while (l != NULL && (!l->is_client || l->state > LINK_OPEN ||
                         strcmp(l->endpoint, endpoint) != 0 || is_full(l))) {
        l = LIST_NEXT(l, others);
    }
    if (l != NULL) {
        return l;
    }
    l = link_new(hub, -1, 1, kvs_url_split(endpoint).rest);
    if (l->state == LINK_DEAD) {
        return NULL;
    }
    (void)snprintf(l->endpoint, sizeof l->endpoint, "%s", endpoint);
    (void)kvs_names_split(endpoint, host, l->port); /* endpoint_of has checked it */
    found = kvs_names_find_fresh(hub->grpc->names, host, timeout_ms, &l->where, on_found, l,
                                 &l->finding);
    if (found > 0) {
        connect_next(l);
    } else if (found < 0) {
        link_close(l, "out of memory");
    }
    return l;
}

/* ---- making a call --------------------------------------------------------------------------- */

/* Sends o->call on a new stream. */
static int outcall_submit(struct outcall *o)
{
    nghttp2_data_provider data = {.source = {.ptr = o}, .read_callback = on_read};
    struct link *l = o->link;
    const char *scheme = strncmp(l->endpoint, "grpcs", 5) == 0 ? "https" : "http";
    const char *path = "/kvs.v1.Peer/Calls";
    nghttp2_nv nv[] = {NV(":method", "POST", 4),        NV(":scheme", scheme, strlen(scheme)),
                       NV(":path", path, strlen(path)), NV(":authority", l->peer, strlen(l->peer)),
                       NV("te", "trailers", 8),         NV("content-type", "application/grpc", 16),
                       NV("authorization", "", 0)};
    uint32_t n = KVS_ARRAY_COUNT(nv) - 1;

    o->head_at = o->body_at = 0;
    o->is_whole = o->sent = 0;
    o->grpc_status = GRPC_UNKNOWN;
    if (o->credential.len > 0) {
        nv[n++] = (nghttp2_nv)NV("authorization", o->credential.ptr, o->credential.len);
    }
    o->id = nghttp2_submit_request(l->h2, NULL, nv, n, &data, o);
    link_touch(l);
    if (o->id == NGHTTP2_ERR_STREAM_ID_NOT_AVAILABLE) {
        link_retire(l); /* after a billion calls, all its stream ids are used */
    }
    return o->id > 0 ? 0 : o->id == NGHTTP2_ERR_NOMEM ? KVS_ENOMEM : KVS_EUNREACHABLE;
}

/* Copies the URL of a peer. Returns KVS_ENOTSUP if the URL is for another transport; "host:port"
 * without a scheme stands for HTTP. */
static int endpoint_of(const char *peer, char endpoint[128])
{
    char host[KVS_NAMES_HOST_SIZE], port[8];
    int n;

    if (strncmp(peer, "grpc://", 7) != 0 && strncmp(peer, "grpcs://", 8) != 0) {
        return KVS_ENOTSUP;
    }
    n = snprintf(endpoint, 128, "%s", peer);
    return n < 0 || n >= 128 || kvs_names_split(peer, host, port) != 0 || port[0] == '\0'
               ? KVS_EINVAL
               : 0;
}

static struct kvs_slice credential_of(const struct kvs_call *call)
{
    return kvs_slice_str(call->authorization == NULL ? "" : call->authorization);
}

/* Takes a stream that waits for a call, or returns NULL. */
static struct outcall *idle_take(struct link *l, const struct kvs_call *call)
{
    struct outcall *o;

    while ((o = l->idle) != NULL) {
        idle_remove(o);
        if (kvs_slice_eq(kvs_buf_slice(&o->credential), credential_of(call))) {
            return o;
        }
        outcall_reset(o); /* the secret of the cluster has changed */
    }
    return NULL;
}

static struct outcall *outcall_new(struct link *l, const struct kvs_call *call)
{
    const struct kvs_host *host = l->hub->grpc->host;
    struct outcall *o = kvs_xcalloc(host, &grpc_memory, sizeof *o);
    struct kvs_slice credential = credential_of(call);

    o->hub = l->hub;
    o->link = l;
    kvs_arena_init(&o->arena, host, NULL, 0);
    kvs_buf_init(&o->head, host, &grpc_memory);
    kvs_buf_init(&o->credential, host, &grpc_memory);
    kvs_buf_append(&o->credential, credential.ptr, credential.len);
    LIST_INSERT_HEAD(&l->calls, o, others);
    l->stream_count++;
    return o;
}

/* Sends a call on this stream, which is submitted if it is new. After an error, the stream ends. */
static int outcall_send(struct outcall *o, struct kvs_call *call)
{
    const struct kvs_host *host = o->hub->grpc->host;
    int rc = 0;

    kvs_buf_clear(&o->head);
    peer_request_write(&o->head, call);
    rc = o->head.failed || o->credential.failed ? KVS_ENOMEM : 0;
    if (rc == 0 && call->timeout_ms != 0) {
        o->timer = host->timer_start(host->ctx, call->timeout_ms, 0, on_timeout, o);
    }
    o->call = rc == 0 ? call : NULL;
    if (o->id != 0) {
        o->head_at = o->body_at = 0;
        o->is_whole = o->sent = 0;
        if (rc != 0) {
            outcall_reset(o);
        } else if (o->deferred) {
            (void)nghttp2_session_resume_data(o->link->h2, o->id);
        }
        o->deferred = 0;
        link_touch(o->link);
        return rc;
    }
    rc = rc == 0 ? outcall_submit(o) : rc;
    if (rc != 0) {
        o->call = NULL;
        outcall_end(o, rc);
    }
    return rc;
}

static int call_begin(struct hub *hub, const char *endpoint, struct kvs_call *call)
{
    struct link *l = link_to(hub, endpoint, call->timeout_ms);
    struct outcall *o;

    if (l == NULL) {
        return KVS_ENOMEM;
    }
    o = idle_take(l, call);
    return outcall_send(o != NULL ? o : outcall_new(l, call), call);
}

int client_call(struct hub *hub, struct kvs_call *call, struct kvs_error *err)
{
    char endpoint[128];
    int rc = hub->stopped ? KVS_ESTATE : endpoint_of(call->peer, endpoint);

    if (rc == 0 && (call->flags & KVS_CALL_FORWARDED) != 0 &&
        call->body.len > hub->grpc->conf->message_size_max) {
        rc = KVS_ETOOBIG; /* the peer would refuse it, and the caller would try again */
    }
    rc = rc != 0 ? rc : call_begin(hub, endpoint, call);
    if (rc == KVS_EUNREACHABLE) { /* all stream ids of the link are used: try with a new link */
        rc = call_begin(hub, endpoint, call);
    }
    return rc == 0 ? 0
                   : kvs_err(err, rc, "call '%s' of '%s': %s", call->method, call->peer,
                             kvs_code_text(rc));
}

int client_cancel(struct hub *hub, const struct kvs_call *call)
{
    for (struct link *l = LIST_FIRST(&hub->links); l != NULL; l = LIST_NEXT(l, others)) {
        for (struct outcall *o = LIST_FIRST(&l->calls); o != NULL; o = LIST_NEXT(o, others)) {
            if (o->call == call && !o->finished) {
                outcall_give_up(o, KVS_ECANCELED);
                return 1;
            }
        }
    }
    return 0;
}

/* Closes the links to a peer. Their calls end at the end of the round. If the callbacks call the
 * peer again, a new link is created. */
void client_hang_up(struct hub *hub, const char *peer)
{
    for (struct link *l = LIST_FIRST(&hub->links); l != NULL; l = LIST_NEXT(l, others)) {
        if (l->is_client && strcmp(l->endpoint, peer) == 0) {
            link_close(l, "the peer is known to be down");
        }
    }
}
