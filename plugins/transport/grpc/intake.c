/* SPDX-License-Identifier: MIT
 *
 * Receives requests: the callbacks of nghttp2 for the server side; see grpc_private.h and
 * server.c. */
#include "grpc_private.h"

/* Bodies up to this size are accepted however much memory others use. */
#define BODY_SMALL (64u << 10)
/* In place of KVS_STALL_MS for a list, whose client may work on each item before it reads on. */
#define LIST_STALL_MS 10000u
/* Smaller responses to another server may stay unread for any time. */
#define PEER_UNREAD_MAX (512u << 10)

/* ---- the request on its way in --------------------------------------------------------------- */

static void on_deadline(void *arg)
{
    struct stream *st = arg;

    st->deadline = NULL; /* a timer that has fired is freed by the host */
    stream_end(st, GRPC_DEADLINE_EXCEEDED, "the deadline of the call has passed");
}

static void refuse_http(struct stream *st, const char *status)
{
    const nghttp2_nv nv[] = {NV(":status", status, 3)};

    stream_output(st, OUTPUT_ENDED);
    (void)nghttp2_submit_response(st->link->h2, st->id, nv, 1, NULL);
    link_touch(st->link);
}

static void on_head(struct stream *st)
{
    const struct kvs_host *host = st->hub->grpc->host;

    if (!st->is_post) {
        refuse_http(st, "405");
    } else if (!st->is_grpc) {
        refuse_http(st, "415");
    } else if (st->rpc == NULL) {
        stream_end(st, GRPC_UNIMPLEMENTED, "this server has no such method");
    } else if (st->is_encoded) {
        stream_end(st, GRPC_UNIMPLEMENTED, "compressed messages are not supported");
    } else if (st->rpc->serve == peer_serve && peer_admit(st) != 0) {
        peer_answer(st);
        stream_end(st, GRPC_OK, NULL);
    } else {
        if (st->timeout_ms != UINT64_MAX) {
            st->deadline = host->timer_start(host->ctx, st->timeout_ms, 0, on_deadline, st);
        }
        if (st->rpc->greets) {
            stream_send(st);
        }
    }
}

/* Whether the client has left too many responses unread, so that its requests must wait. */
static int owes_much(const struct link *l)
{
    return l->owed > OWED_MAX;
}

/* Health checks and calls of other servers never wait: a server must not seem dead because a large
 * response was not read. */
void stream_serve(struct stream *st)
{
    int is_public = st->rpc->request != NULL;

    if (is_public && owes_much(st->link)) {
        stream_input(st, INPUT_DELAYED);
    } else {
        st->rpc->serve(st);
    }
}

int server_can_resume(const struct link *l)
{
    return l->delayed > 0 && !owes_much(l);
}

void server_resume(struct link *l)
{
    while (server_can_resume(l)) {
        struct stream *oldest = NULL;

        for (struct stream *st = LIST_FIRST(&l->streams); st != NULL; st = LIST_NEXT(st, others)) {
            oldest = st->input == INPUT_DELAYED && (oldest == NULL || st->id <= oldest->id)
                         ? st
                         : oldest;
        }
        KVS_ASSERT(l->hub->grpc->host, oldest != NULL);
        stream_input(oldest, INPUT_COMPLETE);
        if (!stream_is_ended(oldest)) {
            oldest->rpc->serve(oldest);
        }
    }
}

/* Called when the client has sent everything. */
static void on_request_end(struct stream *st)
{
    stream_input(st, INPUT_COMPLETE);
    if (stream_is_ended(st)) {
        return;
    }
    if (st->rpc->many && stream_is_between(st)) {
        stream_rest(st);
    } else if (!st->in.complete) {
        stream_end(st, GRPC_INTERNAL, "the request ends before its message is complete");
    } else {
        stream_serve(st);
    }
}

/* Whether the bodies of all requests use too much memory. Small bodies are always accepted, so that
 * slow clients with large bodies cannot block other clients. */
static int bodies_full(const struct stream *st, size_t more)
{
    const struct grpc *grpc = st->hub->grpc;

    return st->in.len + more > BODY_SMALL && st->rpc->serve != peer_serve &&
           atomic_load_explicit(&grpc->held, memory_order_relaxed) + more >
               grpc->conf->bodies_size_max;
}

/* Long values that another server forwards must not keep out its heartbeats and fetches. */
static int link_is_full(const struct stream *st, size_t more)
{
    if (st->rpc->serve == peer_serve && st->in.len + more <= BODY_SMALL) {
        return 0;
    }
    return st->link->held + more > 2 * link_budget(st);
}

/* Reserves the announced size of a message, as soon as that is known. A public one is unpacked into
 * a copy, and a batch becomes JSON besides. Returns 0, or a code for refuse_message. */
static int message_reserve(struct stream *st)
{
    const struct kvs_host *host = st->hub->grpc->host;
    int is_peer = st->rpc->serve == peer_serve;
    uint64_t bytes = (uint64_t)st->in.size * (is_peer ? 1 : st->rpc->list == NULL ? 2 : 3);
    uint32_t lack;

    if (st->in.complete || bytes == st->for_message.bytes ||
        (is_peer && bytes <= KVS_PEER_BODY_SMALL)) {
        return 0;
    }
    lack = kvs_reserve(host, &st->for_message, bytes, 0);
    if (lack == KVS_LACK_LASTING && !is_peer) {
        return KVS_ENOSPC;
    }
    return lack == KVS_LACK_NONE ? 0 : KVS_ETOOMANY;
}

/* Takes the next bytes of a request. If the request has a single message, it is handled when the
 * client has sent everything. If it has many (rpc->many), each is handled when it is complete. */
static int take_messages(struct stream *st, struct kvs_slice bytes)
{
    struct grpc *grpc = st->hub->grpc;
    size_t size_max = st->rpc->size_max == 0 ? grpc->conf->message_size_max : st->rpc->size_max;
    size_t taken;
    int rc = 0;

    if (link_is_full(st, bytes.len) || bodies_full(st, bytes.len)) {
        return KVS_ETOOMANY;
    }
    while (rc == 0 && bytes.len > 0 && !stream_is_ended(st)) {
        if (st->in.complete) {
            if (!st->rpc->many || st->busy || !stream_is_sent(st)) {
                return KVS_EINVAL;
            }
            stream_answered(st);
        }
        rc = message_take(&st->in, grpc->host, bytes, size_max, &taken);
        bytes = kvs_slice(bytes.ptr + taken, bytes.len - taken);
        if (rc == 0 && st->in.complete && st->rpc->many) {
            st->rpc->serve(st);
        }
    }
    stream_hold(st, st->in.len);
    return rc == 0 ? message_reserve(st) : rc;
}

static void refuse_message(struct stream *st, int rc)
{
    static const struct {
        int rc;
        uint32_t status;
        const char *text;
    } WHY[] = {
        {KVS_ENOTSUP, GRPC_INTERNAL, "a message is compressed, but grpc-encoding does not say so"},
        {KVS_EINVAL, GRPC_INTERNAL, "this method accepts one message at a time"},
        {KVS_ETOOBIG, GRPC_RESOURCE_EXHAUSTED, "the message is larger than this method accepts"},
        {KVS_ETOOMANY, GRPC_RESOURCE_EXHAUSTED, NO_ROOM_TEXT},
        {KVS_ENOSPC, GRPC_RESOURCE_EXHAUSTED,
         "this message needs more memory than the server has left: send less at a time, or raise "
         "memory_limit"},
        {KVS_ENOMEM, GRPC_RESOURCE_EXHAUSTED, "out of memory"},
    };

    for (size_t i = 0; i < KVS_ARRAY_COUNT(WHY); i++) {
        if (WHY[i].rc == rc) {
            stream_end(st, WHY[i].status, WHY[i].text);
        }
    }
}

static int on_data(nghttp2_session *h2, uint8_t flags, int32_t id, const uint8_t *data, size_t len,
                   void *arg)
{
    struct stream *st = nghttp2_session_get_stream_user_data(h2, id);

    (void)flags;
    (void)nghttp2_session_consume(h2, id, len);
    link_touch(arg); /* so that nghttp2 sends WINDOW_UPDATE */
    if (st != NULL && !stream_is_ended(st)) {
        refuse_message(st, take_messages(st, kvs_slice(data, len)));
    }
    return 0;
}

static int on_begin_headers(nghttp2_session *h2, const nghttp2_frame *frame, void *arg)
{
    struct link *l = arg;
    struct stream *st;

    if (frame->hd.type != NGHTTP2_HEADERS || frame->headers.cat != NGHTTP2_HCAT_REQUEST) {
        return 0;
    }
    if (l->stream_count >= (uint64_t)l->hub->grpc->conf->streams_max) {
        /* Requests that the client has reset still count, because they take processor time. After
         * this error code, clients send the request again later. */
        (void)nghttp2_submit_rst_stream(h2, NGHTTP2_FLAG_NONE, frame->hd.stream_id,
                                        NGHTTP2_REFUSED_STREAM);
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    }
    st = stream_new(l, frame->hd.stream_id);
    st->timeout_ms = UINT64_MAX;
    return nghttp2_session_set_stream_user_data(h2, frame->hd.stream_id, st);
}

static const struct rpc *rpc_find(struct kvs_slice path)
{
    for (const struct rpc *rpc = RPCS; rpc->path != NULL; rpc++) {
        if (kvs_slice_eq_str(path, rpc->path)) {
            return rpc;
        }
    }
    return NULL;
}

static int begins_with(struct kvs_slice s, const char *text)
{
    size_t len = strlen(text);

    return s.len >= len && memcmp(s.ptr, text, len) == 0;
}

/* Keeps the headers that the caller has set, since services may ask for them. */
static void keep_metadata(struct stream *st, struct kvs_slice name, struct kvs_slice value)
{
    struct kvs_slice *pair = &st->metadata[(size_t)2 * st->metadata_count];

    if (st->metadata_count == METADATA_MAX || name.len == 0 || name.ptr[0] == ':' ||
        begins_with(name, "grpc-") || kvs_slice_eq_str(name, "te")) {
        return;
    }
    pair[0] = kvs_slice(kvs_arena_xstrdup(&st->arena, name), name.len);
    pair[1] = kvs_slice(kvs_arena_xstrdup(&st->arena, value), value.len);
    st->metadata_count++;
    lengths_add(&st->name_lengths, name.len);
}

static int on_header(nghttp2_session *h2, const nghttp2_frame *frame, const uint8_t *name_,
                     size_t name_len, const uint8_t *value_, size_t value_len, uint8_t flags,
                     void *arg)
{
    struct stream *st = nghttp2_session_get_stream_user_data(h2, frame->hd.stream_id);
    struct kvs_slice name = {(const char *)name_, name_len},
                     value = {(const char *)value_, value_len};

    (void)flags;
    (void)arg;
    if (st == NULL || frame->headers.cat != NGHTTP2_HCAT_REQUEST) {
        return 0;
    }
    st->header_bytes += (uint32_t)(name_len + value_len);
    if (st->header_bytes > HEADER_BYTES_MAX) {
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    }
    if (kvs_slice_eq_str(name, ":path")) {
        st->rpc = rpc_find(value);
    } else if (kvs_slice_eq_str(name, ":method")) {
        st->is_post = (uint32_t)kvs_slice_eq_str(value, "POST");
    } else if (kvs_slice_eq_str(name, "content-type")) {
        st->is_grpc = (uint32_t)begins_with(value, "application/grpc");
    } else if (kvs_slice_eq_str(name, "grpc-encoding")) {
        st->is_encoded = (uint32_t)!kvs_slice_eq_str(value, "identity");
    } else if (kvs_slice_eq_str(name, "grpc-timeout")) {
        (void)timeout_parse(value, &st->timeout_ms); /* an invalid timeout is ignored */
    } else {
        keep_metadata(st, name, value);
    }
    return 0;
}

static int on_frame(nghttp2_session *h2, const nghttp2_frame *frame, void *arg)
{
    struct link *l = arg;
    struct stream *st = nghttp2_session_get_stream_user_data(h2, frame->hd.stream_id);

    l->greeted = 1;
    link_touch(l); /* so that nghttp2 sends its acknowledgements */
    if (frame->hd.type == NGHTTP2_PING && (frame->hd.flags & NGHTTP2_FLAG_ACK) != 0) {
        link_ping_answered(l);
    }
    if (st == NULL || (frame->hd.type != NGHTTP2_DATA && frame->hd.type != NGHTTP2_HEADERS)) {
        return 0;
    }
    if (frame->hd.type == NGHTTP2_HEADERS && frame->headers.cat == NGHTTP2_HCAT_REQUEST &&
        !stream_is_ended(st)) { /* the headers may have arrived too late */
        on_head(st);
    }
    if ((frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0 && st->input == INPUT_ARRIVING) {
        on_request_end(st);
    }
    return 0;
}

/* After the GOAWAY that announces the end, sends a PING. When the client answers the PING, all
 * requests that it had sent before have arrived, and the final GOAWAY can follow
 * (link_ping_answered). If both were submitted together, nghttp2 would send the PING first. */
static int on_frame_sent(nghttp2_session *h2, const nghttp2_frame *frame, void *arg)
{
    const struct link *l = arg;

    return frame->hd.type == NGHTTP2_GOAWAY && l->state == LINK_CLOSING
               ? nghttp2_submit_ping(h2, NGHTTP2_FLAG_NONE, NULL)
               : 0;
}

static int on_stream_close(nghttp2_session *h2, int32_t id, uint32_t error, void *arg)
{
    struct stream *st = nghttp2_session_get_stream_user_data(h2, id);

    (void)error;
    link_touch(arg);
    if (st != NULL) {
        stream_closed(st);
    }
    return 0;
}

int server_callbacks_new(nghttp2_session_callbacks **ret)
{
    if (nghttp2_session_callbacks_new(ret) != 0) {
        return KVS_ENOMEM;
    }
    nghttp2_session_callbacks_set_on_begin_headers_callback(*ret, on_begin_headers);
    nghttp2_session_callbacks_set_on_header_callback(*ret, on_header);
    nghttp2_session_callbacks_set_on_frame_recv_callback(*ret, on_frame);
    nghttp2_session_callbacks_set_on_frame_send_callback(*ret, on_frame_sent);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(*ret, on_data);
    nghttp2_session_callbacks_set_on_stream_close_callback(*ret, on_stream_close);
    return 0;
}

/* Whether the host works on a request whose response nobody will get. */
static int is_abandoned(const struct stream *st)
{
    const struct stream *carrier = st->pipeline != NULL ? st->pipeline : st;

    return stream_is_asking(st) && stream_is_ended(carrier) && !kvs_canceled(&st->req);
}

static void cancel_abandoned(struct link *l)
{
    struct stream *st = LIST_FIRST(&l->streams);

    while (st != NULL) {
        if (is_abandoned(st)) {
            kvs_cancel(&st->req);
            st = LIST_FIRST(&l->streams); /* that may have freed the stream, and its pipeline */
        } else {
            st = LIST_NEXT(st, others);
        }
    }
}

/* Ends a response that the host is working on, if its token is no longer valid or it is late. */
static void check_asking(struct stream *st, uint64_t now)
{
    const struct kvs_host *host = st->hub->grpc->host;

    if (host->revoked(host->ctx, &st->req)) {
        stream_end(st, GRPC_UNAUTHENTICATED, "the token was deleted or changed, or has expired");
    } else if (st->due_ns != 0 && now > st->due_ns) {
        stream_end(st, GRPC_DEADLINE_EXCEEDED,
                   "no response in time: a write may or may not take effect");
    }
}

/* Whether the stream has held memory for too long without any progress. Many small responses of one
 * connection count like a large one. */
static int stream_stalls(struct stream *st, uint64_t now)
{
    uint64_t unsent = st->out.len - st->out_at + st->body.len - st->body_at;
    uint64_t moved = st->in.len + st->out_at + st->body_at + st->count;
    int is_peer = st->rpc != NULL && st->rpc->serve == peer_serve;
    int is_list = st->rpc != NULL && st->rpc->serve == pages_serve;
    int is_arriving = !st->in.complete && st->for_message.bytes > KVS_STALL_SIZE;
    int is_unread = is_peer ? unsent > PEER_UNREAD_MAX && st->req.forwarded
                            : unsent > 0 && st->link->owed > KVS_STALL_SIZE;
    uint64_t limit_ms = is_peer ? KVS_PEER_STALL_MS : is_list ? LIST_STALL_MS : KVS_STALL_MS;

    if (moved != st->moved || (!is_unread && !is_arriving)) {
        st->moved = moved;
        st->moved_ns = now;
    }
    return (now - st->moved_ns) / 1000000u > limit_ms &&
           (is_peer || kvs_memory_is_short(st->hub->grpc->host));
}

/* Ends the streams whose memory others need. Returns 0 if that takes the whole connection, because
 * not even the reset can be sent. */
static int stalled_shed(struct link *l, uint64_t now)
{
    for (struct stream *st = LIST_FIRST(&l->streams); st != NULL; st = LIST_NEXT(st, others)) {
        if (st->id == 0 || st->output == OUTPUT_CLOSED || !stream_stalls(st, now)) {
            continue;
        }
        if (st->is_shed) {
            link_close(l, "it does not read its responses");
            return 0;
        }
        st->is_shed = 1;
        (void)nghttp2_submit_rst_stream(l->h2, NGHTTP2_FLAG_NONE, st->id,
                                        NGHTTP2_ENHANCE_YOUR_CALM);
        link_touch(l);
    }
    return 1;
}

/* Ends requests that do not arrive in time or get no response, and those that the client continues
 * to send after the response. */
void server_sweep(struct link *l, uint64_t now)
{
    uint64_t timeout_ns = l->hub->grpc->conf->request_timeout_ms * 1000000u;

    if (!stalled_shed(l, now)) {
        return;
    }
    for (struct stream *st = LIST_FIRST(&l->streams); st != NULL; st = LIST_NEXT(st, others)) {
        if (stream_is_asking(st) && !stream_is_ended(st)) {
            check_asking(st, now);
        }
        if (st->input != INPUT_ARRIVING || now - st->since_ns < timeout_ns) {
            continue;
        }
        if (st->output == OUTPUT_ENDED) {
            (void)nghttp2_submit_rst_stream(l->h2, NGHTTP2_FLAG_NONE, st->id, NGHTTP2_NO_ERROR);
        } else if (st->rpc == NULL || !st->rpc->many) {
            stream_end(st, GRPC_DEADLINE_EXCEEDED, "the request did not arrive in time");
        } else {
            continue;
        }
        link_touch(l);
    }
    cancel_abandoned(l);
}
