/* SPDX-License-Identifier: MIT
 *
 * Processes requests; see grpc_private.h. The steps are:
 *
 *   head      path, metadata, timeout; unknown methods and other protocols are refused
 *   message   collected until complete; at most size_max, with a limit per link
 *   serve     the rpc turns it into requests to the host
 *   answer    responses become messages; nghttp2 takes them as flow control allows
 *   trailers  status, message, and the problem document
 *
 * While a service works on a request, its stream exists even if the connection was lost. If nobody
 * waits for the response any more, the request is canceled, but it still counts against streams_max
 * until the service has finished. So an attacker gains nothing by resetting requests as fast as
 * possible (CVE-2023-44487). */
#include <ctype.h>
#include <strings.h>

#include "grpc_private.h"
#include "kvs/access.h"

#define LARGE_ANSWER (64u << 10)

static struct kvs_slice stream_header(struct kvs_request *req, const char *name, uint32_t nth);
static void on_done(struct kvs_request *req);
static ssize_t on_read(nghttp2_session *h2, int32_t id, uint8_t *to, size_t room, uint32_t *flags,
                       nghttp2_data_source *source, void *arg);

/* ---- start and end --------------------------------------------------------------------------- */

struct stream *stream_new(struct link *l, int32_t id)
{
    struct hub *hub = l->hub;
    const struct kvs_host *host = hub->grpc->host;
    struct stream *st = hub->spare;

    if (st != NULL) {
        hub->spare = st->next;
        hub->spare_count--;
    } else {
        st = kvs_xcalloc(host, &grpc_memory, sizeof *st);
    }
    memset((char *)st + sizeof st->req, 0, offsetof(struct stream, metadata) - sizeof st->req);
    st->req.response.body_free = NULL;
    st->req.magic = 0;
    st->hub = hub;
    st->link = l;
    st->id = id;
    st->since_ns = st->moved_ns = l->heard_ns;
    st->for_reply.use = KVS_FOR_OUTPUT;
    kvs_arena_init(&st->arena, host, st->first, sizeof st->first);
    kvs_arena_init(&st->req.arena, host, st->second, sizeof st->second);
    kvs_buf_init(&st->out, host, &grpc_memory);
    kvs_buf_init(&st->cursor, host, &grpc_memory);
    LIST_INSERT_HEAD(&l->streams, st, others);
    l->stream_count++;
    return st;
}

/* Frees the body of the host's last response. */
static void body_clear(struct stream *st)
{
    if (st->req.response.body_free != NULL) {
        st->req.response.body_free(st->req.response.body_arg);
        st->req.response.body_free = NULL;
    }
}

static void request_clear(struct stream *st)
{
    body_clear(st);
    kvs_arena_fini(&st->req.arena);
    st->req.magic = 0;
}

static void stream_free(struct stream *st)
{
    struct hub *hub = st->hub;
    const struct kvs_host *host = hub->grpc->host;
    struct stream *pipeline = st->pipeline;

    request_clear(st);
    kvs_arena_fini(&st->arena);
    kvs_buf_fini(&st->out);
    kvs_buf_fini(&st->cursor);
    message_clear(&st->in, host);
    kvs_reserve_anyway(host, &st->for_message, 0);
    kvs_reserve_anyway(host, &st->for_reply, 0);
    if (hub->spare_count < SPARE_MAX && !hub->stopped) {
        st->next = hub->spare;
        hub->spare = st;
        hub->spare_count++;
    } else {
        kvs_free(host, &grpc_memory, st, sizeof *st);
    }
    if (pipeline != NULL) {
        pipeline->busy--;
        stream_rest(pipeline);
    }
}

/* Frees a stream that was only kept because the service was working. Returns 0 if the stream is
 * still needed. */
static int stream_is_over(struct stream *st)
{
    if (st->link == NULL) {
        stream_free(st);
        return 1;
    }
    if (st->output == OUTPUT_CLOSED) {
        link_touch(st->link); /* the link may wait for the end of this request */
        stream_detach(st);
        return 1;
    }
    return 0;
}

void stream_rest(struct stream *st)
{
    const struct link *l = st->link;

    if (st->busy > 0 || stream_is_over(st) || l->state == LINK_DEAD || l->state == LINK_LINGERING) {
        return;
    }
    if (st->input != INPUT_ARRIVING) {
        stream_end(st, GRPC_OK, NULL);
    } else if (l->state == LINK_DRAINING) {
        stream_end(st, GRPC_UNAVAILABLE, STOPPING_TEXT);
    }
}

void stream_spare_free(struct hub *hub)
{
    while (hub->spare != NULL) {
        struct stream *next = hub->spare->next;

        kvs_free(hub->grpc->host, &grpc_memory, hub->spare, sizeof *hub->spare);
        hub->spare = next;
    }
    hub->spare_count = 0;
}

void stream_schedule(struct stream *st)
{
    if (!st->is_scheduled) {
        st->is_scheduled = 1;
        TAILQ_INSERT_TAIL(&st->hub->scheduled, st, next_scheduled);
    }
}

static void unschedule(struct stream *st)
{
    if (st->is_scheduled) {
        st->is_scheduled = 0;
        TAILQ_REMOVE(&st->hub->scheduled, st, next_scheduled);
    }
}

static void timers_stop(struct stream *st)
{
    const struct kvs_host *host = st->hub->grpc->host;

    kvs_timer_end(host, &st->deadline);
    kvs_timer_end(host, &st->pause);
}

void stream_closed(struct stream *st)
{
    if (st->busy) {
        stream_output(st, OUTPUT_CLOSED);
        timers_stop(st);
        if (st->rpc->many) { /* calls of a pipeline may wait until these replies have been read */
            kvs_buf_fini(&st->out);
            stream_owe(st, 0);
        }
    } else {
        stream_detach(st);
    }
}

void stream_hold(struct stream *st, size_t size)
{
    st->link->held += size - st->held;
    total_add(&st->hub->grpc->held, &st->hub->held, size - st->held);
    st->held = size;
}

void stream_detach(struct stream *st)
{
    struct link *l = st->link;

    LIST_REMOVE(st, others);
    l->stream_count--;
    stream_hold(st, 0);
    l->owed -= st->owed;
    if (st->input == INPUT_DELAYED) {
        stream_input(st, INPUT_COMPLETE);
    }
    if (st->output != OUTPUT_CLOSED) {
        stream_output(st, OUTPUT_CLOSED);
    }
    l->used = 1;
    unschedule(st);
    timers_stop(st);
    st->link = NULL;
    if (!st->busy) {
        stream_free(st);
    } else if (stream_is_asking(st)) {
        kvs_cancel(&st->req);
    }
}

/* ---- answering ------------------------------------------------------------------------------- */

/* Adds a trailer. Long texts are different each time, so they are not added to the table with which
 * HTTP/2 compresses repeated headers. */
static void trailer_put(struct stream *st, const char *name, struct kvs_slice value)
{
    nghttp2_nv *nv = &st->trailers[st->trailer_count];

    if (value.len > 0 && st->trailer_count < TRAILER_MAX) {
        *nv = (nghttp2_nv){(uint8_t *)(uintptr_t)name, (uint8_t *)(uintptr_t)value.ptr,
                           strlen(name), value.len,
                           value.len < 16 ? NGHTTP2_NV_FLAG_NONE : NGHTTP2_NV_FLAG_NO_INDEX};
        st->trailer_count++;
    }
}

/* Encodes an arbitrary text for a header, in the arena. It is empty if out of memory. */
static struct kvs_slice encoded(struct stream *st,
                                void (*encode)(struct kvs_buf *b, struct kvs_slice text),
                                struct kvs_slice text)
{
    struct kvs_buf b;

    kvs_buf_init(&b, st->hub->grpc->host, &grpc_memory);
    encode(&b, text);
    return kvs_arena_keep(&st->arena, &b);
}

/* Whether this is a header that only browsers use. */
static int for_browsers(const char *name)
{
    return strcmp(name, "X-Content-Type-Options") == 0 ||
           strcmp(name, "Content-Security-Policy") == 0;
}

/* Adds the response headers that are not fields of the reply, such as KVS-Map-Version and
 * Retry-After. An error has no reply, so it gets all of them. */
static void trailers_of_headers(struct stream *st)
{
    const struct kvs_response *r = &st->req.response;
    int has_reply = r->status < 400;

    for (uint32_t i = 0; i < r->header_count; i++) {
        const char *name = r->headers[i].name;
        char *lower;

        if ((has_reply && reply_field(st, name) != NULL) || for_browsers(name)) {
            continue;
        }
        lower = kvs_arena_xstrdup(&st->arena, kvs_slice_str(name));
        for (char *p = lower; *p != '\0'; p++) {
            *p = (char)tolower((unsigned char)*p);
        }
        trailer_put(st, lower, kvs_slice_str(r->headers[i].value));
    }
}

static void open_response(struct stream *st)
{
    nghttp2_data_provider data = {.source = {.ptr = st}, .read_callback = on_read};
    nghttp2_nv nv[3 + TRAILER_MAX] = {NV(":status", "200", 3),
                                      NV("content-type", "application/grpc", 16),
                                      NV("grpc-accept-encoding", "identity", 8)};
    uint32_t n = 3;
    int nothing = st->output == OUTPUT_ENDED && st->out.len == 0 && st->body.len == 0;

    if (nothing) { /* the response consists only of trailers */
        memcpy(nv + n, st->trailers, st->trailer_count * sizeof *nv);
        n += st->trailer_count;
    } else if (st->rpc->serve == pipeline_serve) {
        const char *loop = kvs_arena_xprintf(&st->arena, "%u", st->hub->loop + 1);

        nv[n++] = (nghttp2_nv)NV("kvs-loop", loop, strlen(loop));
    }
    (void)nghttp2_submit_response(st->link->h2, st->id, nv, n, nothing ? NULL : &data);
    link_touch(st->link);
}

void stream_owe(struct stream *st, size_t size)
{
    st->link->owed += size - st->owed;
    st->owed = size;
    kvs_reserve_anyway(st->hub->grpc->host, &st->for_reply, st->out.len);
}

/* Hands the response to nghttp2; `to` is OUTPUT_SENDING or OUTPUT_ENDED. */
static void send_as(struct stream *st, enum stream_output to)
{
    enum stream_output from = st->output;

    if (from != to) {
        stream_output(st, to);
    }
    stream_owe(st, st->out.len + st->body.len);
    if (from == OUTPUT_NONE) {
        open_response(st);
    } else if (from == OUTPUT_IDLE) {
        (void)nghttp2_session_resume_data(st->link->h2, st->id);
        link_touch(st->link);
    }
}

void stream_send(struct stream *st)
{
    if (!stream_is_ended(st)) {
        send_as(st, OUTPUT_SENDING);
    }
}

void stream_end(struct stream *st, uint32_t status, const char *message)
{
    static const char *const NUMBERS[] = {"0", "1",  "2",  "3",  "4",  "5",  "6",  "7", "8",
                                          "9", "10", "11", "12", "13", "14", "15", "16"};

    if (stream_is_ended(st)) {
        return;
    }
    if (st->pipeline != NULL) { /* see pipeline.c */
        stream_end(st->pipeline, status, message);
        if (!st->busy) {
            stream_detach(st);
        }
        return;
    }
    trailer_put(st, "grpc-status", kvs_slice_str(NUMBERS[status]));
    if (message != NULL) {
        trailer_put(st, "grpc-message", encoded(st, status_text, kvs_slice_str(message)));
    }
    if (st->req.magic != 0) {
        trailer_put(st, "kvs-request-id", kvs_slice_str(st->req.id));
    }
    timers_stop(st);
    send_as(st, OUTPUT_ENDED);
}

void stream_end_problem(struct stream *st)
{
    const struct kvs_response *r = &st->req.response;
    int no_method = st->req.method == NULL && r->status == 404;
    struct kvs_problem_seen seen;

    if (stream_is_ended(st)) {
        return;
    }
    kvs_problem_read(r->body, &seen);
    trailer_put(st, "grpc-message", encoded(st, status_text, kvs_slice_str(seen.detail)));
    trailer_put(st, "kvs-problem-bin", encoded(st, kvs_base64, r->body));
    trailer_put(st, "kvs-leader", encoded(st, status_text, kvs_slice_str(seen.leader)));
    trailers_of_headers(st);
    stream_end(st, no_method ? GRPC_UNIMPLEMENTED : status_of(r->status, kvs_slice_str(seen.code)),
               NULL);
}

void stream_end_well(struct stream *st)
{
    if (!stream_is_ended(st)) {
        trailers_of_headers(st);
        stream_end(st, GRPC_OK, NULL);
    }
}

void stream_answered(struct stream *st)
{
    /* A stream of pages may now wait for a long time. */
    int keeps_buffer = st->out.cap <= LARGE_ANSWER && st->rpc->more == NULL;

    (keeps_buffer ? kvs_buf_clear : kvs_buf_fini)(&st->out);
    st->out_at = st->body_at = 0;
    st->body = kvs_slice(NULL, 0);
    stream_owe(st, 0);
    if (!st->busy && st->in.complete) { /* otherwise st->in belongs to the next message */
        body_clear(st);
        message_next(&st->in, st->hub->grpc->host);
        kvs_reserve_anyway(st->hub->grpc->host, &st->for_message, 0);
        stream_hold(st, 0);
    }
}

static size_t take(struct kvs_slice from, size_t *at, uint8_t *to, size_t room)
{
    size_t n = from.len - *at;

    n = n > room ? room : n;
    if (n > 0) {
        memcpy(to, from.ptr + *at, n);
    }
    *at += n;
    return n;
}

static ssize_t on_read(nghttp2_session *h2, int32_t id, uint8_t *to, size_t room, uint32_t *flags,
                       nghttp2_data_source *source, void *arg)
{
    struct stream *st = source->ptr;
    size_t n = take(kvs_buf_slice(&st->out), &st->out_at, to, room);

    (void)arg;
    n += take(st->body, &st->body_at, to + n, room - n);
    if (st->out_at < st->out.len || st->body_at < st->body.len) {
        return (ssize_t)n;
    }
    if (st->output == OUTPUT_ENDED) {
        *flags |= NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM;
        return nghttp2_submit_trailer(h2, id, st->trailers, st->trailer_count) != 0
                   ? NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE
                   : (ssize_t)n;
    }
    if (n > 0) {
        return (ssize_t)n;
    }
    stream_answered(st);
    stream_output(st, OUTPUT_IDLE);
    if (st->rpc->more != NULL) {
        stream_schedule(st);
    }
    return NGHTTP2_ERR_DEFERRED;
}

/* Whether a list must wait because too many responses are unread. The limit is lower than for other
 * requests, so that many lists cannot use up the memory for other responses. */
static int must_wait(const struct link *l)
{
    return l->owed > OWED_MAX / 2;
}

/* Lets the next list continue. This happens once per round, because a page may take many
 * milliseconds. */
void stream_run_scheduled(struct hub *hub)
{
    struct stream *st = TAILQ_FIRST(&hub->scheduled);

    while (st != NULL && must_wait(st->link)) {
        /* Skip this stream until its client has read more. */
        st = TAILQ_NEXT(st, next_scheduled);
    }
    if (st == NULL) {
        return;
    }
    unschedule(st);
    if (!st->busy && !stream_is_ended(st) && st->pause == NULL) {
        st->rpc->more(st);
    }
    if (!TAILQ_EMPTY(&hub->scheduled)) {
        hub_round(hub);
    }
}

static void on_pause(void *arg)
{
    struct stream *st = arg;

    st->pause = NULL; /* a timer that has fired is freed by the host */
    st->rpc->more(st);
}

void stream_wake(struct stream *st)
{
    const struct kvs_host *host = st->hub->grpc->host;

    if (st->pause != NULL) {
        host->timer_stop(host->ctx, st->pause);
        on_pause(st);
    }
}

void stream_pause(struct stream *st, uint64_t ms)
{
    const struct kvs_host *host = st->hub->grpc->host;

    st->pause = host->timer_start(host->ctx, ms, 0, on_pause, st);
}

/* ---- requests of the host -------------------------------------------------------------------- */

static struct kvs_slice stream_header(struct kvs_request *req, const char *name, uint32_t nth)
{
    const struct stream *st = req->transport_data;
    size_t len = strlen(name);

    st = st->pipeline != NULL ? st->pipeline : st;
    if (!lengths_may_have(&st->name_lengths, len, nth)) {
        return kvs_slice(NULL, 0);
    }
    for (uint32_t i = 0; i < st->metadata_count; i++) {
        struct kvs_slice have = st->metadata[(size_t)2 * i];

        if (have.len == len && strncasecmp(have.ptr, name, len) == 0 && nth-- == 0) {
            return st->metadata[(size_t)2 * i + 1];
        }
    }
    return kvs_slice(NULL, 0);
}

void stream_request_begin(struct stream *st)
{
    struct kvs_request *req = &st->req;

    request_clear(st);
    /* req->args is not cleared, because routing clears the arguments that it uses. */
    memset(req, 0, offsetof(struct kvs_request, args));
    memset((char *)req + offsetof(struct kvs_request, body_size_max), 0,
           sizeof *req - offsetof(struct kvs_request, body_size_max));
    kvs_arena_init(&req->arena, st->hub->grpc->host, st->second, sizeof st->second);
    req->magic = KVS_REQUEST_MAGIC;
    req->size = sizeof *req;
    req->loop = st->hub->loop;
    req->header = stream_header;
    req->done = on_done;
    req->transport = "grpc";
    req->peer =
        st->link == NULL ? NULL : kvs_arena_xstrdup(&req->arena, kvs_slice_str(st->link->peer));
    req->transport_data = st;
    if (st->link != NULL) {
        kvs_tls_certificate_give(req, st->link->certificate);
        req->flags |= st->link->needs_secret ? KVS_REQUEST_NEEDS_SECRET : 0;
    }
}

static int refuse(struct kvs_request *req, const struct kvs_problem *problem, const char *detail)
{
    req->response.header_count = 0;
    kvs_problem(req, problem, "%s", detail);
    return 1;
}

static int needs_new_certificate(const struct link *l, const struct kvs_request *req)
{
    return (req->flags & KVS_REQUEST_LAST) != 0 ||
           (req->response.status == 401 && l->secure != NULL && l->certificate.len == 0 &&
            kvs_tls_client_certificate(l->secure->tls.session).len > 0);
}

/* Makes all checks that are needed before the service gets the request. */
static int request_route(struct stream *st, struct kvs_slice body)
{
    struct grpc *grpc = st->hub->grpc;
    struct kvs_request *req = &st->req;
    int rc = grpc->host->route(grpc->host->ctx, req);

    if (st->link != NULL && needs_new_certificate(st->link, req)) {
        link_shutdown(st->link);
    }
    if (rc != 0) {
        return 1;
    }
    /* Other servers may send larger bodies, because values grow when they are encoded as JSON. For
     * them, message_size_max is the only limit. */
    if (req->access != KVS_ACCESS_PEER && req->body_size_max != 0 &&
        body.len > req->body_size_max) {
        return refuse(
            req,
            &(struct kvs_problem){.status = 413, .code = "too_large", .limit = req->body_size_max},
            "the body is larger than this method accepts");
    }
    if (!st->begun && atomic_load_explicit(&grpc->draining, memory_order_relaxed) != 0 &&
        req->method->access != KVS_ACCESS_NONE) {
        return refuse(
            req,
            &(struct kvs_problem){
                .status = 503, .code = "stopping", .retryable = 1, .retry_after_ms = 1000},
            "this server is stopping: try another server");
    }
    return 0;
}

void stream_request(struct stream *st, const char *method, param_fn *param, struct kvs_slice body,
                    struct kvs_slice content_type)
{
    const struct kvs_host *host = st->hub->grpc->host;
    struct kvs_request *req = &st->req;

    req->method_name = method;
    req->param = param;
    st->busy = 1;
    if (request_route(st, body) != 0) {
        on_done(req);
        return;
    }
    st->begun = 1;
    st->due_ns = (req->method->flags & KVS_METHOD_LONG_POLL) != 0
                     ? 0
                     : req->start_ns +
                           (st->hub->grpc->conf->answer_timeout_ms + kvs_wait_ms(req)) * 1000000u;
    req->body = body;
    req->content_type = content_type;
    host->dispatch(host->ctx, req);
}

/* Whether this response is too much for a client that has not read earlier ones. That happens if
 * several requests with large responses are in progress. Lists are exempt: pages_more has counted
 * each page before requesting it. */
static int owes_too_much(const struct stream *st)
{
    size_t size = st->req.response.body.len;

    return size > LARGE_ANSWER && st->rpc->more != pages_more &&
           st->link->owed + size > 4 * link_budget(st);
}

static void on_done(struct kvs_request *req)
{
    struct stream *st = req->transport_data;

    if (req->response.status == 304) {
        req->response.body.len = 0; /* the client already has what the body would contain */
    }
    st->busy = 0;
    if (stream_is_over(st) || stream_is_ended(st)) {
        return;
    }
    if (owes_too_much(st)) {
        request_clear(st);
        stream_end(st, GRPC_RESOURCE_EXHAUSTED, "the client does not read its responses");
        return;
    }
    st->rpc->answer(st);
    if (st->pipeline != NULL) {
        stream_detach(st);
    } else if (st->rpc->many) {
        stream_rest(st);
    } else if (st->body.ptr == NULL) { /* the body has been converted into a message */
        body_clear(st);
    }
}
