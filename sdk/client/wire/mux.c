/* SPDX-License-Identifier: MIT
 *
 * Lets many calls for items share one connection (link) to a server, as a pipeline over gRPC; see
 * client_private.h.
 *
 * opening -> asking -> ready -> leaving -> ended
 *
 * A link is opened in the background when several calls are in progress. Calls do not wait for it:
 * they use HTTP/1.1 until it is ready, and also if it fails. libcurl opens the connection, and
 * nghttp2 then uses its socket. The first request asks for the id of the cluster, because the same
 * address may belong to another cluster, for example behind a tunnel. The second one is the
 * pipeline.
 *
 * A busy client opens further links to the same server, so that several of its cores can work; see
 * lanes.c. The server's system chooses their event loops, so one that repeats a loop is closed.
 *
 * If a reply is not understood, the request is sent again over HTTP/1.1 within the same attempt. So
 * only requests that may be repeated use links. If a request times out, and the link was silent the
 * whole time, the link is closed.
 *
 * nghttp2 uses callbacks while it reads and writes; calls are completed after it has returned. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#include <nghttp2/nghttp2.h>

#include "client_private.h"
#include "kvs/url.h"

#define SHARED_BODY_MAX (32u << 10) /* larger values would delay the other calls */
#define OUT_SIZE        (64u << 10)
#define WINDOW          (16 << 20)
/* After this much time without data, the connection may have been closed. */
#define QUIET_NS        1000000000u
#define AGAIN_MS        10000u /* delay after a connection has failed */
#define READS_MAX       3u
#define SOON_NS         10000000u
#define EARLY_MIN       16u   /* fewer calls are not worth a system call of their own */
#define MISSES_PER_LOOP 8u    /* so many tries for each loop almost always reach a missing one */
#define SLOTS           1024u /* a power of two, so that ids can continue after an overflow */

struct link {
    struct link *next;
    struct kvs_client *client;
    struct server *server;
    CURL *easy;          /* opens the connection; NULL afterwards */
    nghttp2_session *h2; /* NULL before it is connected, and after it was closed */
    int fd;              /* -1 before it is connected, and after it was closed */
    uint32_t watched;    /* events that epoll waits for */
    int ended, leaving, is_dirty;
    int32_t question, pipeline; /* stream ids: Cluster/Get, Items/Pipeline; 0: ended */
    int is_known;               /* the server belongs to this cluster */
    int is_open;                /* the server has accepted the pipeline */
    uint32_t loop;              /* the server's event loop, counted from 1; 0: unknown */
    struct kvs_buf answer;      /* response to Cluster/Get */
    struct kvs_buf asked;       /* requests for the pipeline, beginning at asked_at */
    size_t asked_at;
    int is_waiting;            /* nghttp2 must be notified when there are more requests */
    struct kvs_buf heard;      /* replies that were not read yet */
    struct call *calls[SLOTS]; /* by id */
    uint64_t last_id;
    uint32_t call_count;
    uint64_t heard_ns;
    struct kvs_buf out; /* bytes to send, beginning at out_at */
    size_t out_at;
    char authority[MAP_URL_SIZE];
};

/* ---- the end --------------------------------------------------------------------------------- */

static struct call **slot(struct link *l, uint64_t id)
{
    return &l->calls[id % SLOTS];
}

/* Removes a call from its link. */
static void detach(struct call *call)
{
    *slot(call->link, call->link_id) = NULL;
    call->link->call_count--;
    call->link->server->shared_count--;
    call->link = NULL;
}

/* Continues the attempt without the link. The request may have been executed. */
static void send_alone(struct call *call)
{
    detach(call);
    call->flags |= CALL_ALONE;
    wire_doubt(call);
    kvs_buf_clear(&call->record->body);
    wire_go_on(call, wire_send_alone(call));
}

static void close_easy(struct link *l)
{
    if (l->easy != NULL) {
        (void)curl_multi_remove_handle(l->client->wire.multi, l->easy);
        curl_easy_cleanup(l->easy);
        l->easy = NULL;
    }
}

/* Keeps further calls from finding this link. */
static void link_hide(const struct link *l)
{
    struct lanes *lanes = l->server->lanes;

    if (l->server->link == l) {
        l->server->link = NULL;
    } else if (lanes != NULL && lanes->opening == l) {
        lanes->opening = NULL;
    } else if (lanes != NULL && lanes->links[l->loop] == l) {
        lanes->links[l->loop] = NULL;
        lanes->count--;
    }
}

static void link_end(struct link *l)
{
    if (l->ended) {
        return;
    }
    l->ended = 1;
    link_hide(l);
    close_easy(l);
    if (l->fd >= 0) {
        wire_close_socket(l->client, l->fd);
    }
    nghttp2_session_del(l->h2);
    l->h2 = NULL;
    for (uint32_t i = 0; i < SLOTS; i++) {
        if (l->calls[i] != NULL) {
            send_alone(l->calls[i]);
        }
    }
}

/* Accepts no new calls. Those in progress may complete. */
static void link_leave(struct link *l)
{
    l->leaving = l->is_dirty = 1;
    link_hide(l);
}

static void link_free(struct link *l)
{
    kvs_buf_fini(&l->out);
    kvs_buf_fini(&l->answer);
    kvs_buf_fini(&l->asked);
    kvs_buf_fini(&l->heard);
    free(l);
}

void mux_sweep(struct kvs_client *c)
{
    struct link **at = &c->wire.links;

    while (*at != NULL) {
        struct link *l = *at;

        if (!l->ended) {
            at = &l->next;
            continue;
        }
        *at = l->next;
        link_free(l);
    }
}

void mux_disown(struct kvs_client *c)
{
    for (struct link *l = c->wire.links; l != NULL; l = l->next) {
        l->easy = NULL;
        l->server->link_after_ms = 0;
    }
}

void mux_close(struct kvs_client *c)
{
    for (struct link *l = c->wire.links; l != NULL; l = l->next) {
        link_end(l);
    }
    mux_sweep(c);
}

/* ---- callbacks of nghttp2 -------------------------------------------------------------------- */

/* Provides the requests of the pipeline. */
static ssize_t on_read(nghttp2_session *h2, int32_t id, uint8_t *to, size_t room, uint32_t *flags,
                       nghttp2_data_source *source, void *arg)
{
    struct link *l = arg;
    size_t n = l->asked.len - l->asked_at;

    (void)h2;
    (void)id;
    (void)flags;
    (void)source;
    if (n == 0) {
        kvs_buf_clear(&l->asked);
        l->asked_at = 0;
        l->is_waiting = 1;
        return NGHTTP2_ERR_DEFERRED;
    }
    n = n < room ? n : room;
    memcpy(to, l->asked.ptr + l->asked_at, n);
    l->asked_at += n;
    return (ssize_t)n;
}

static int on_header(nghttp2_session *h2, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_len, const uint8_t *value, size_t value_len, uint8_t flags,
                     void *arg)
{
    struct link *l = arg;
    uint64_t loop;

    (void)h2;
    (void)flags;
    if (frame->hd.stream_id == l->pipeline && !l->is_open &&
        kvs_slice_eq_str(kvs_slice(name, name_len), "kvs-loop") &&
        kvs_u64_parse(kvs_slice(value, value_len), &loop) == 0 && loop <= LANES_MAX) {
        l->loop = (uint32_t)loop;
    }
    if (frame->hd.stream_id == l->question &&
        kvs_slice_eq_str(kvs_slice(name, name_len), "kvs-problem-bin")) {
        /* Storage servers refuse this request if they cannot relay it. The link is
         * used anyway, because their addresses come from the map of this cluster. */
        l->is_known = (l->server->kinds & SERVER_METADATA) == 0;
    }
    return 0;
}

static int on_data(nghttp2_session *h2, uint8_t flags, int32_t id, const uint8_t *data, size_t len,
                   void *arg)
{
    struct link *l = arg;

    (void)h2;
    (void)flags;
    l->is_dirty = 1; /* so that nghttp2 sends WINDOW_UPDATE */
    kvs_buf_append(id == l->question ? &l->answer : &l->heard, data, len);
    return 0;
}

static void pipeline_ended(struct link *l)
{
    l->pipeline = 0;
    link_leave(l);
}

static int on_frame(nghttp2_session *h2, const nghttp2_frame *frame, void *arg)
{
    struct link *l = arg;

    (void)h2;
    l->is_dirty = 1; /* so that nghttp2 sends its acknowledgements */
    if (frame->hd.type == NGHTTP2_GOAWAY) {
        link_leave(l);
    } else if (frame->hd.type <= NGHTTP2_HEADERS && frame->hd.stream_id == l->pipeline) {
        l->is_open = 1;
        if ((frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0) {
            pipeline_ended(l);
        }
    }
    return 0;
}

static int on_stream_close(nghttp2_session *h2, int32_t id, uint32_t error, void *arg)
{
    struct link *l = arg;

    (void)h2;
    (void)error;
    if (id == l->question) {
        l->question = 0;
        l->is_known |= message_names_cluster(kvs_buf_slice(&l->answer), l->client->map.cluster_id);
        if (!l->is_known) {
            link_leave(l);
        }
    } else {
        pipeline_ended(l);
    }
    return 0;
}

static nghttp2_session *session_new(struct link *l)
{
    const nghttp2_settings_entry settings[] = {
        {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, WINDOW},
        {NGHTTP2_SETTINGS_ENABLE_PUSH, 0},
    };
    nghttp2_session_callbacks *on;
    nghttp2_session *h2 = NULL;

    if (nghttp2_session_callbacks_new(&on) != 0) {
        return NULL;
    }
    nghttp2_session_callbacks_set_on_header_callback(on, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(on, on_data);
    nghttp2_session_callbacks_set_on_frame_recv_callback(on, on_frame);
    nghttp2_session_callbacks_set_on_stream_close_callback(on, on_stream_close);
    if (nghttp2_session_client_new(&h2, on, l) == 0 &&
        (nghttp2_submit_settings(h2, NGHTTP2_FLAG_NONE, settings, KVS_ARRAY_COUNT(settings)) != 0 ||
         nghttp2_session_set_local_window_size(h2, NGHTTP2_FLAG_NONE, 0, WINDOW) != 0)) {
        nghttp2_session_del(h2);
        h2 = NULL;
    }
    nghttp2_session_callbacks_del(on);
    return h2;
}

/* ---- bytes ----------------------------------------------------------------------------------- */

/* Completes the calls that have a reply. Returns -1 if the link can no longer be used. */
static int settle(struct link *l)
{
    struct kvs_slice left = kvs_buf_slice(&l->heard), message;
    int more = 0;

    while (!l->heard.failed && (more = message_next(&left, &message)) > 0) {
        uint64_t id = message_id(message);
        struct call *call = *slot(l, id);
        int status;

        if (call == NULL || call->link_id != id) {
            continue; /* the call has been given up */
        }
        status = message_read(call, message);
        if (status != 0) {
            detach(call);
            call->facts = (struct facts){.end = TRY_ANSWERED, .status = status};
            call_ended(call);
        } else {
            send_alone(call);
        }
    }
    kvs_buf_drop(&l->heard, l->heard.len - left.len);
    return more < 0 || l->heard.failed || l->pipeline == 0 ? -1 : 0;
}

/* Sets the events to wait for. Returns -1 if the link can no longer be used. */
static int link_watch(struct link *l, uint32_t events)
{
    struct epoll_event e = {.events = events, .data.u64 = wire_tag_link(l)};
    int how = l->watched == 0 ? EPOLL_CTL_ADD : EPOLL_CTL_MOD;

    if (l->watched == events) {
        return 0;
    }
    l->watched = events;
    return epoll_ctl(l->client->wire.epoll, how, l->fd, &e);
}

/* Moves what nghttp2 wants to send into `out`. */
static int fill(struct link *l)
{
    const uint8_t *data;
    ssize_t n = 0;

    kvs_buf_clear(&l->out);
    l->out_at = 0;
    while (l->out.len < OUT_SIZE && (n = nghttp2_session_mem_send(l->h2, &data)) > 0) {
        kvs_buf_append(&l->out, data, (size_t)n);
    }
    return n < 0 || l->out.failed ? -1 : 0;
}

static int link_write(struct link *l)
{
    for (;;) {
        ssize_t n;

        if (l->out_at == l->out.len && fill(l) != 0) {
            return -1;
        }
        if (l->out.len == 0) {
            return link_watch(l, EPOLLIN);
        }
        n = send(l->fd, l->out.ptr + l->out_at, l->out.len - l->out_at,
                 MSG_NOSIGNAL | MSG_DONTWAIT);
        if (n < 0) {
            return errno == EAGAIN ? link_watch(l, EPOLLIN | EPOLLOUT) : -1;
        }
        l->out_at += (size_t)n;
    }
}

/* Stops after a few reads, so that callbacks free the first results before more memory is needed.
 * But no attempt may time out while its reply is waiting here. */
static int link_read(struct link *l)
{
    struct wire *w = &l->client->wire;
    uint32_t count = 0;
    ssize_t n;

    do {
        n = recv(l->fd, w->in, sizeof w->in, MSG_DONTWAIT);
        if (n < 0 && errno == EAGAIN) {
            return 0;
        }
        if (n <= 0 || nghttp2_session_mem_recv(l->h2, (const uint8_t *)w->in, (size_t)n) < 0) {
            return -1;
        }
        l->heard_ns = wire_now_ns();
    } while (n == (ssize_t)sizeof w->in &&
             (++count < READS_MAX || l->heard_ns + SOON_NS >= w->try_due_ns));
    return 0;
}

void mux_event(struct link *l)
{
    int rc;

    if (!l->ended) {
        l->is_dirty = 1;
        rc = link_read(l);
        if (settle(l) != 0 || rc != 0) {
            link_end(l);
        }
    }
}

void mux_flush(struct kvs_client *c)
{
    c->wire.unsent_count = 0;
    for (struct link *l = c->wire.links; l != NULL; l = l->next) {
        if (!l->ended && l->is_dirty) {
            l->is_dirty = 0;
            if ((l->h2 != NULL && link_write(l) != 0) || (l->leaving && l->call_count == 0)) {
                link_end(l);
            }
        }
    }
}

void mux_flush_early(struct kvs_client *c)
{
    if (c->wire.unsent_count >= EARLY_MIN && c->wire.unsent_count >= c->call_count / 2 &&
        !c->closing && c->generation == process_generation()) { /* a callback may have forked */
        mux_flush(c);
    }
}

/* ---- opening --------------------------------------------------------------------------------- */

#define NV(name, value, len)                                                                       \
    {                                                                                              \
        (uint8_t *)(uintptr_t)(name), (uint8_t *)(uintptr_t)(value), sizeof(name) - 1, (len),      \
            NGHTTP2_NV_FLAG_NO_COPY_NAME                                                           \
    }

/* Sends a request, which the server may forward unless it is direct. Returns the id of its stream,
 * or a negative number. */
static int32_t submit(struct link *l, const char *path, int is_direct,
                      nghttp2_data_source_read_callback read)
{
    const char *token = l->client->token;
    size_t count = 6;
    nghttp2_nv nv[8] = {
        NV(":method", "POST", 4),        NV(":scheme", "http", 4),
        NV(":path", path, strlen(path)), NV(":authority", l->authority, strlen(l->authority)),
        NV("te", "trailers", 8),         NV("content-type", "application/grpc", 16),
    };
    const nghttp2_data_provider data = {.read_callback = read};

    if (is_direct) {
        nv[count++] = (nghttp2_nv)NV("kvs-route", "direct", 6);
    }
    if (token != NULL) {
        nv[count++] = (nghttp2_nv)NV("authorization", token, strlen(token));
    }
    l->is_dirty = 1;
    return nghttp2_submit_request(l->h2, NULL, nv, count, &data, NULL);
}

/* Provides the body of a request whose message has no fields. */
static ssize_t read_nothing(nghttp2_session *h2, int32_t id, uint8_t *to, size_t room,
                            uint32_t *flags, nghttp2_data_source *source, void *arg)
{
    (void)h2;
    (void)id;
    (void)room;
    (void)source;
    (void)arg;
    memset(to, 0, 5);
    *flags |= NGHTTP2_DATA_FLAG_EOF;
    return 5;
}

#define SET(easy, option, value) (curl_easy_setopt((easy), (option), (value)) == CURLE_OK)

static int set_up(struct link *l)
{
    char url[MAP_URL_SIZE + 16];

    (void)snprintf(url, sizeof url, "http://%s", l->authority);
    return SET(l->easy, CURLOPT_URL, url) && SET(l->easy, CURLOPT_CONNECT_ONLY, 1L) &&
           SET(l->easy, CURLOPT_CONNECTTIMEOUT_MS, (long)AGAIN_MS);
}

/* Returns NULL if it fails. */
static struct link *link_open(struct kvs_client *c, struct server *s)
{
    struct kvs_url url = kvs_url_split(s->url);
    size_t len = url.address.len - (url.port.ptr == NULL ? 0 : url.port.len + 1);
    struct link *l = calloc(1, sizeof *l);

    if (l == NULL) {
        return NULL;
    }
    (void)snprintf(l->authority, sizeof l->authority, "%.*s:%s", (int)len, url.address.ptr,
                   s->grpc_port);
    l->client = c;
    l->server = s;
    l->fd = -1;
    kvs_buf_init(&l->out, &client_heap, &client_memory);
    kvs_buf_init(&l->answer, &client_heap, &client_memory);
    kvs_buf_init(&l->asked, &client_heap, &client_memory);
    kvs_buf_init(&l->heard, &client_heap, &client_memory);
    l->easy = wire_easy(c);
    if (l->easy == NULL || !set_up(l) ||
        curl_multi_add_handle(c->wire.multi, l->easy) != CURLM_OK) {
        curl_easy_cleanup(l->easy);
        free(l);
        return NULL;
    }
    l->next = c->wire.links;
    c->wire.links = l;
    return l;
}

int mux_opened(struct kvs_client *c, CURL *easy, CURLcode code)
{
    struct link *l = c->wire.links;

    while (l != NULL && l->easy != easy) {
        l = l->next;
    }
    if (l == NULL) {
        return 0;
    }
    l->fd = code == CURLE_OK ? wire_take_socket(c, easy) : -1;
    close_easy(l);
    l->h2 = l->fd < 0 ? NULL : session_new(l);
    if (l->h2 == NULL || link_watch(l, EPOLLIN) != 0) {
        link_end(l);
    } else {
        /* Of the metadata servers, only the leader would answer a direct question. */
        l->question = submit(l, "/kvs.v1.Cluster/Get", 0, read_nothing);
        l->pipeline = submit(l, "/kvs.v1.Items/Pipeline", 1, on_read);
    }
    return 1;
}

/* ---- calls ----------------------------------------------------------------------------------- */

/* Whether the socket has nothing to read, not even the end of the connection. */
static int is_quiet(const struct link *l)
{
    char byte;

    return recv(l->fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT) < 0 && errno == EAGAIN;
}

/* Whether other calls are in progress, each of which would need a connection of its own. */
static int are_many(const struct call *newest)
{
    return newest->next != NULL && (newest->next->flags & CALL_INTERNAL) == 0;
}

/* Whether calls to this server may share a connection. Connections with TLS are left to libcurl,
 * which uses one per call. */
static int may_share(const struct server *s)
{
    return s->grpc_port[0] != '\0' && strncmp(s->url, "http://", 7) == 0;
}

static int is_ready(const struct link *l)
{
    return l != NULL && l->is_known && l->is_open;
}

/* Whether the server accepts another call on this link, and the connection seems to work. */
static int has_room(const struct link *l, uint64_t now_ns)
{
    uint32_t max =
        nghttp2_session_get_remote_settings(l->h2, NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS);

    /* Do not use the whole limit: the server also counts the pipeline, and calls that were given up
     * here but are still in progress there. */
    return l->call_count < (max < SLOTS ? max : SLOTS) * 7 / 8 &&
           (l->call_count > 0 || now_ns < l->heard_ns + QUIET_NS || is_quiet(l));
}

static int is_stale(const struct link *l, uint64_t now_ns)
{
    return l->call_count == 0 && now_ns > l->heard_ns + CLIENT_IDLE_MS_MAX * CLIENT_NS_PER_MS;
}

/* The link that was being opened is ready. */
static void lane_adopt(struct server *s)
{
    struct lanes *all = s->lanes;
    struct link *l = all->opening;

    if (l->loop != 0 && l->loop != s->link->loop && all->links[l->loop] == NULL) {
        all->links[l->loop] = l;
        all->opening = NULL;
        all->count++;
        all->open_after_ms = all->miss_count = 0;
        return;
    }
    link_leave(l);
    if (++all->miss_count < MISSES_PER_LOOP * all->last_loop) {
        all->open_after_ms = 0;
    }
}

static struct link *link_of_loop(const struct server *s, uint32_t loop)
{
    return loop == s->link->loop ? s->link : s->lanes->links[loop];
}

/* Opens or closes lanes, if the server should have more or fewer. */
static void lanes_adjust(const struct call *call, uint32_t loop)
{
    struct server *s = call->asked;
    struct lanes *all = s->lanes;
    uint32_t wanted = lanes_wanted(call);

    if (is_ready(all->opening)) {
        lane_adopt(s);
    }
    for (uint32_t i = LANES_MAX; i > 0 && all->count > 2 * wanted; i--) {
        if (all->links[i] != NULL) {
            link_leave(all->links[i]);
        }
    }
    if (loop == 0 || all->count >= wanted || link_of_loop(s, loop) != NULL ||
        wire_now_ms() < all->open_after_ms) {
        return;
    }
    if (all->opening != NULL) {
        link_leave(all->opening); /* it did not become ready */
    }
    all->open_after_ms = wire_now_ms() + AGAIN_MS;
    all->opening = link_open(call->client, s);
}

/* The loops without a link are dealt out to the links in turn, so that all have the same work. */
static struct link *link_for_loop(const struct server *s, uint32_t loop)
{
    uint32_t turn = 0;

    if (link_of_loop(s, loop) != NULL) {
        return link_of_loop(s, loop);
    }
    for (uint32_t i = 1; i < loop; i++) {
        turn += link_of_loop(s, i) == NULL;
    }
    turn %= s->lanes->count + 1;
    for (uint32_t i = 1; i <= LANES_MAX && turn > 0; i++) {
        if (s->lanes->links[i] != NULL && --turn == 0) {
            return s->lanes->links[i];
        }
    }
    return s->link;
}

static struct link *link_choose(const struct call *call)
{
    const struct server *s = call->asked;
    struct link *l;
    uint32_t loop;

    if (s->lanes == NULL) {
        return s->link;
    }
    loop = lanes_loop(call);
    lanes_adjust(call, loop);
    l = loop == 0 ? s->link : link_for_loop(s, loop);
    if (l != s->link && is_stale(l, call->began_ns)) {
        link_leave(l);
        return s->link;
    }
    return l != s->link && has_room(l, call->began_ns) ? l : s->link;
}

int mux_takes(const struct call *call)
{
    struct server *s = call->asked;
    struct link *l = s->link;

    if (call->op == NULL || call->body.len > SHARED_BODY_MAX ||
        (call->flags & (CALL_DIRECT | CALL_ALONE)) != CALL_DIRECT) {
        return 0;
    }
    if (is_ready(l) && is_stale(l, call->began_ns)) {
        link_leave(l);
        l = NULL;
    }
    if (!is_ready(l) && may_share(s) && are_many(call) && wire_now_ms() >= s->link_after_ms) {
        if (l != NULL) {
            link_leave(l); /* this link did not become ready */
        }
        s->link_after_ms = wire_now_ms() + AGAIN_MS;
        s->link = link_open(call->client, s);
        l = NULL;
    }
    return is_ready(l) && has_room(l, call->began_ns);
}

int mux_send(struct call *call)
{
    struct link *l = link_choose(call);

    do {
        l->last_id++;
    } while (*slot(l, l->last_id) != NULL);
    if (l->asked_at > l->asked.len / 2) { /* otherwise a slow server lets the buffer grow forever */
        kvs_buf_drop(&l->asked, l->asked_at);
        l->asked_at = 0;
    }
    message_write(call, l->last_id, &l->asked);
    if (l->asked.failed) { /* the pipeline would continue in the middle of a message */
        link_end(l);
        return KVS_ENOMEM;
    }
    call->link = l;
    call->link_id = l->last_id;
    call->sent = 1;
    *slot(l, l->last_id) = call;
    l->call_count++;
    l->server->shared_count++;
    l->client->wire.unsent_count++;
    l->is_dirty = 1;
    if (l->is_waiting) {
        l->is_waiting = 0;
        (void)nghttp2_session_resume_data(l->h2, l->pipeline);
    }
    wire_watch(call);
    return 0;
}

void mux_renew(struct kvs_client *c)
{
    for (struct link *l = c->wire.links; l != NULL; l = l->next) {
        if (!l->ended && !l->leaving) {
            link_leave(l);
            l->server->link_after_ms = 0;
        }
    }
}

void mux_leave(struct call *call)
{
    struct link *l = call->link;

    if (l == NULL) {
        return;
    }
    detach(call);
    /* Nothing was received since the call began, so the server or the connection is not
     * responding. */
    if (l->heard_ns < call->began_ns) {
        link_leave(l);
    }
}
