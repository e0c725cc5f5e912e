/* SPDX-License-Identifier: MIT
 *
 * A request from its target to its response; see rest_private.h.
 *
 *   begin      copies the raw target before libmicrohttpd splits it
 *   handle 1   the headers are complete: finds the method, refuses what is too large
 *   handle 2+  parts of the body
 *   handle n   dispatches the request. If there is no response yet, it waits in place, or is
 *              suspended until done()
 *   handle ..  only if it waits in place: there is nothing to do yet
 *   handle n+1 queues the response
 *   completed  the response was sent or lost: frees the exchange, unless its service is still
 *              working
 *
 * If the service takes the body in pieces (KVS_METHOD_BODY_PIECES), the request is dispatched with
 * the first piece. Each further piece is read when the service has processed the previous one.
 * response.c handles responses in pieces.
 *
 * While a request waits in place, libmicrohttpd asks for its response in each run of the daemon.
 * That is cheap for a few requests; further ones are suspended (IN_PLACE_MAX), and so are those
 * that take long (IN_PLACE_MS). */
#include <stdlib.h>
#include <strings.h>
#include <sys/socket.h>

#include "kvs/access.h"
#include "kvs/support.h"
#include "rest_private.h"

#define SPARE_MAX  1024u
#define PIECE_SIZE (1u << 20) /* size of the pieces in which a service gets a body */
/* If a request is refused, a body up to this size is still read. Otherwise the connection could be
 * reset before the response arrives. */
#define SWALLOW_SIZE_MAX (1u << 20)

static struct kvs_slice exchange_header(struct kvs_request *req, const char *name, uint32_t nth);
static void exchange_done(struct kvs_request *req);

/* ---- life cycle ------------------------------------------------------------------------------ */

static struct exchange *exchange_new(struct server *s)
{
    const struct kvs_host *host = s->rest->host;
    struct exchange *x = s->spare;

    if (x != NULL) {
        s->spare = x->next;
        s->spare_count--;
    } else {
        x = kvs_xcalloc(host, &rest_memory, sizeof *x);
    }
    /* req.args and the array `first` are not cleared, because they are large. Routing clears the
     * arguments that it uses. */
    memset(x, 0, offsetof(struct kvs_request, args));
    memset((char *)x + offsetof(struct kvs_request, body_size_max), 0,
           offsetof(struct exchange, first) - offsetof(struct kvs_request, body_size_max));
    x->server = s;
    x->req.magic = KVS_REQUEST_MAGIC;
    x->req.size = sizeof x->req;
    x->req.loop = s->loop;
    x->req.header = exchange_header;
    x->req.done = exchange_done;
    x->req.transport = "rest";
    x->req.transport_data = x;
    kvs_arena_init(&x->req.arena, host, x->first, sizeof x->first);
    return x;
}

static void exchange_free(struct exchange *x)
{
    struct server *s = x->server;

    if (x->req.response.body_free != NULL) {
        x->req.response.body_free(x->req.response.body_arg);
    }
    kvs_arena_fini(&x->req.arena);
    body_drop(x);
    x->req.magic = 0;
    if (s->spare_count < SPARE_MAX && !s->stopped) {
        x->next = s->spare;
        s->spare = x;
        s->spare_count++;
    } else {
        kvs_free(s->rest->host, &rest_memory, x, sizeof *x);
    }
}

void exchange_spare_free(struct server *s)
{
    while (s->spare != NULL) {
        struct exchange *next = s->spare->next;

        kvs_free(s->rest->host, &rest_memory, s->spare, sizeof *s->spare);
        s->spare = next;
    }
}

void *exchange_begin(void *arg, const char *uri, struct MHD_Connection *mhd)
{
    struct exchange *x = exchange_new(arg);
    size_t len = strlen(uri);
    char *copy = kvs_arena_strdup(&x->req.arena, kvs_slice(uri, len));

    if (copy == NULL) {
        exchange_free(x);
        return NULL;
    }
    x->req.target = head_origin_form(kvs_slice(copy, len));
    x->target_len = len;
    library_hide_query(x->server, uri);
    x->length = LENGTH_NONE;
    x->mhd = mhd;
    x->connection = library_connection(mhd);
    x->req.peer = kvs_arena_xstrdup(&x->req.arena, kvs_slice_str(x->connection->peer));
    x->connection->active = x;
    x->connection->look = LOOK_NONE;
    x->connection->since_ns = x->server->now_ns;
    return x;
}

/* ---- headers --------------------------------------------------------------------------------- */

struct nth_header {
    const char *name;
    size_t name_len;
    uint32_t nth;
    struct kvs_slice value;
};

static enum MHD_Result nth_visit(void *arg, enum MHD_ValueKind kind, const char *key,
                                 size_t key_len, const char *value, size_t value_len)
{
    struct nth_header *h = arg;

    (void)kind;
    if (key_len == h->name_len && strncasecmp(key, h->name, key_len) == 0 && h->nth-- == 0) {
        h->value = kvs_slice(value == NULL ? "" : value, value_len);
        return MHD_NO;
    }
    return MHD_YES;
}

/* This thread only looks at the headers. The request, with its arena, may belong to another one. */
static _Thread_local int is_looking;

int exchange_is_revoked(struct exchange *x)
{
    const struct kvs_host *host = x->server->rest->host;
    int is_revoked;

    is_looking = 1;
    is_revoked = host->revoked(host->ctx, &x->req);
    is_looking = 0;
    return is_revoked;
}

/* Returns a header value that remains valid as long as the request. For a long poll, the value is
 * copied, because libmicrohttpd frees the memory of the connection; see park.c. */
static struct kvs_slice lasting(struct exchange *x, struct kvs_slice value)
{
    return value.ptr == NULL || is_looking || !kvs_may_rest(&x->req)
               ? value
               : kvs_slice(kvs_arena_strdup(&x->req.arena, value), value.len);
}

static struct kvs_slice exchange_header(struct kvs_request *req, const char *name, uint32_t nth)
{
    struct exchange *x = req->transport_data;
    struct nth_header h = {name, strlen(name), nth, {NULL, 0}};
    const char *value = NULL;
    size_t len = 0;

    if (x->parked != NULL) {
        return park_header(x->parked, name, nth);
    }
    if (x->mhd == NULL ||
        (x->has_lengths && !lengths_may_have(&x->name_lengths, h.name_len, nth))) {
        return kvs_slice(NULL, 0);
    }
    if (nth > 0) {
        (void)MHD_get_connection_values_n(x->mhd, MHD_HEADER_KIND, nth_visit, &h);
        return lasting(x, h.value);
    }
    if (MHD_lookup_connection_value_n(x->mhd, MHD_HEADER_KIND, name, h.name_len, &value, &len) !=
        MHD_YES) {
        return kvs_slice(NULL, 0);
    }
    return lasting(x, kvs_slice(value == NULL ? "" : value, len));
}

static uint32_t verb_of(const char *method)
{
    static const char *const VERBS[] = {"",      "GET",  "PUT",     "POST", "DELETE",
                                        "PATCH", "HEAD", "OPTIONS", NULL};

    /* An unknown method becomes -1, for which the router responds with 405. */
    return (uint32_t)kvs_word_index(kvs_slice_str(method), VERBS);
}

/* ---- steps ----------------------------------------------------------------------------------- */

/* Checks the client's certificate, once per connection. */
static int client_ok(struct exchange *x)
{
    if (!x->connection->client_ok) {
        x->connection->client_ok = (uint32_t)tls_client_ok(x->connection, x->mhd);
    }
    return (int)x->connection->client_ok;
}

static int in_pieces(const struct exchange *x)
{
    return !x->peer && x->req.method != NULL &&
           (x->req.method->flags & KVS_METHOD_BODY_PIECES) != 0;
}

/* The host has reported the request if it has refused it, too. */
static void refuse_uncertified(struct exchange *x)
{
    const struct kvs_request *req = &x->req;
    const char *reason = "a client certificate signed by the configured CA is required";
    int is_reported = req->response.status != 0;

    exchange_refuse(x, &(struct kvs_problem){.status = 403, .code = "forbidden"}, reason);
    if (!is_reported) {
        kvs_audit(x->server->rest->host,
                  &(struct kvs_audit_event){.size = sizeof(struct kvs_audit_event),
                                            .level = KVS_AUDIT_CHANGES,
                                            .status = 403,
                                            .is_refused = 1,
                                            .from = req->peer,
                                            .transport = req->transport,
                                            .action = x->peer ? "cluster.call" : req->method->name,
                                            .request = req->id,
                                            .reason = kvs_slice_str(reason)});
    }
}

/* Refuses a request whose headers are malformed or too large, or whose client has not presented a
 * required certificate. Returns 1 if it was refused. */
static int refuse_head(struct exchange *x, const char *fault)
{
    uint64_t limit = x->server->rest->conf->header_size_max;

    if (fault != NULL) {
        exchange_refuse(x, &(struct kvs_problem){.status = 400, .code = "malformed"}, fault);
    } else if (x->target_len > limit) {
        exchange_refuse_as(x, 414);
    } else if (x->head_size > limit) {
        exchange_refuse_as(x, 431);
    } else if (x->server->secure && !x->connection->client_ok) {
        refuse_uncertified(x);
    } else {
        return 0;
    }
    return 1;
}

/* Refuses requests while the server stops, except calls of other servers and public methods such as
 * health checks. The last run of the daemon refuses these, too, because it could not close a
 * connection that is suspended during that run. */
static int refuse_stopping(struct exchange *x)
{
    if (!x->server->stopped &&
        (atomic_load_explicit(&x->server->rest->draining, memory_order_relaxed) == 0 || x->peer ||
         x->req.method->access == KVS_ACCESS_NONE)) {
        return 0;
    }
    exchange_refuse(x,
                    &(struct kvs_problem){
                        .status = 503, .code = "stopping", .retryable = 1, .retry_after_ms = 1000},
                    "this server is stopping: try another server");
    return 1;
}

#define REFUSED_COUNT_MAX 8u /* requests of a connection whose required certificate is refused */

/* Finds the method of a request, and checks whether to accept the request. Routing comes before the
 * checks, because it assigns the request id, which refusals contain, too. */
static void exchange_route(struct exchange *x, const char *method, const char *fault)
{
    struct rest *rest = x->server->rest;
    const struct kvs_host *host = rest->host;
    int rc;

    exchange_move(x, EXCHANGE_BODY);
    x->req.verb = verb_of(method);
    x->req.method_name = x->server->front;
    x->peer = x->req.method_name == NULL && peer_is(x);
    x->req.access = x->peer ? KVS_ACCESS_PEER : KVS_ACCESS_NONE;
    if (x->server->secure && client_ok(x) && !x->peer) {
        kvs_tls_certificate_give(&x->req, x->connection->certificate);
    }
    if (x->connection->needs_secret) {
        x->req.flags |= KVS_REQUEST_NEEDS_SECRET;
    }
    rc = x->peer ? host->admit(host->ctx, &x->req) : host->route(host->ctx, &x->req);
    if (x->connection->session != NULL && x->connection->certificate.len == 0 &&
        (x->connection->client_ok ? x->req.response.status == 401
                                  : ++x->connection->refused_count >= REFUSED_COUNT_MAX)) {
        x->req.flags |= KVS_REQUEST_LAST; /* its certificate is not trusted, but the next may be */
    }
    if (refuse_head(x, fault)) {
        return;
    }
    if (rc != 0) {
        exchange_move(x, EXCHANGE_REFUSED);
        return;
    }
    x->req.pieces = !x->peer;
    if (x->peer) {
        x->connection->leaves_ns = UINT64_MAX;
        x->req.body_size_max = PEER_BODY_SIZE_MAX;
    } else if (in_pieces(x)) {
        x->req.body_size_max = UINT64_MAX;
    } else if (x->req.body_size_max == 0 || x->req.body_size_max > rest->conf->body_size_max) {
        x->req.body_size_max = rest->conf->body_size_max;
    }
    if (!refuse_stopping(x) && x->length != LENGTH_NONE && x->length > x->req.body_size_max) {
        exchange_refuse_size(x);
    }
}

/* Called when the headers are complete. A response at this point would end the connection. So a
 * refusal is sent after the body, unless the headers are malformed, the body is large or of unknown
 * length, or the client waits for permission to send it. */
static enum MHD_Result exchange_head(struct exchange *x, const char *method, const char *url,
                                     const char *version)
{
    const char *fault = head_fault(x, method, url, version);
    int body = x->chunked || (x->length != LENGTH_NONE && x->length > 0);

    x->is_old = strcmp(version, "HTTP/1.1") != 0;
    exchange_route(x, method, fault);
    if (x->state == EXCHANGE_REFUSED &&
        (fault != NULL || (body && (x->chunked || x->expects || x->length > SWALLOW_SIZE_MAX)))) {
        x->connection->linger = 1;
        return response_send(x);
    }
    if (x->state == EXCHANGE_BODY && body && !x->chunked) {
        body_reserve(x, in_pieces(x) && x->length > PIECE_SIZE ? PIECE_SIZE : (size_t)x->length);
    }
    return MHD_YES;
}

/* Whether the request may wait in place; see IN_PLACE_MAX. */
static int may_wait_in_place(const struct exchange *x)
{
    return x->server->in_place < IN_PLACE_MAX && library_may_wait_in_place(x->server) &&
           (x->req.method->flags & KVS_METHOD_BODY_PIECES) == 0 && !x->rests;
}

void exchange_resume(struct exchange *x)
{
    if (x->place == PLACE_SUSPENDED) {
        exchange_put(x, PLACE_RUNNING);
    }
}

void exchange_next(struct exchange *x)
{
    void (*next)(struct kvs_request * req) = x->req.next;

    x->req.next = NULL;
    exchange_move(x, EXCHANGE_SERVING);
    next(&x->req);
}

void exchange_settle(struct exchange *x)
{
    if (x->place != PLACE_GONE || exchange_is_served(x)) {
        return;
    }
    if (x->req.next != NULL) { /* the service expects more pieces, so it has to stop first */
        x->req.gone = 1;
        exchange_next(x);
    } else {
        exchange_free(x);
    }
}

static void exchange_done(struct kvs_request *req)
{
    struct exchange *x = req->transport_data;

    exchange_move(x, EXCHANGE_ANSWERED);
    switch (x->place) {
    case PLACE_IN_PLACE:
    case PLACE_SUSPENDED:
        exchange_resume(x);
        server_kick(x->server);
        break;
    case PLACE_PARKING:
    case PLACE_PARKED:
        park_answer(x);
        break;
    case PLACE_GONE:
        exchange_settle(x);
        break;
    case PLACE_RUNNING: /* the daemon is running, or about to */
    case PLACE_QUEUED:
    case PLACE_RELEASED:
        break;
    }
}

/* Refuses requests while unread responses use too much memory; overdue() in server.c disconnects
 * the clients that do not read them. */
static int refuse_busy(struct exchange *x)
{
    const struct rest *rest = x->server->rest;

    if (atomic_load_explicit(&rest->unsent, memory_order_relaxed) <= rest->conf->answers_size_max ||
        x->peer || x->req.method->access == KVS_ACCESS_NONE) {
        return 0;
    }
    exchange_refuse(x,
                    &(struct kvs_problem){
                        .status = 503, .code = "busy", .retryable = 1, .retry_after_ms = 1000},
                    "the responses in progress have reached answers_size_max: try again");
    return 1;
}

void exchange_wait(struct exchange *x)
{
    if (x->place == PLACE_RUNNING) { /* libmicrohttpd may ask several times in one run */
        exchange_put(x, library_suspends_in_callback(x->server) ? PLACE_SUSPENDED : PLACE_QUEUED);
    }
}

/* Queues the response. If the request's body was not read to its end, libmicrohttpd accepts no
 * response, so it is written directly to the socket. */
static enum MHD_Result exchange_answer(struct exchange *x)
{
    if (!x->req.body_more) {
        return response_send(x);
    }
    response_write(x, x->mhd);
    x->connection->linger = 1;
    return MHD_NO;
}

/* Checks whether the service has processed a piece of the body and wants the next one. If so, makes
 * room for it. */
static int piece_taken(struct exchange *x)
{
    if (x->req.next == NULL || x->req.response.status != 0) {
        return 0;
    }
    exchange_move(x, EXCHANGE_BODY);
    body_drop(x);
    x->connection->since_ns = x->heard_ns = x->server->now_ns;
    return 1;
}

/* Passes the request to its service, with the complete body or a piece of it. */
static enum MHD_Result exchange_dispatch(struct exchange *x)
{
    const struct kvs_host *host = x->server->rest->host;

    x->req.body = kvs_slice(x->body, x->body_len);
    x->req.content_type = exchange_header(&x->req, "Content-Type", 0);
    if (x->peer && peer_route(x) != 0) {
        exchange_move(x, EXCHANGE_REFUSED);
        return response_send(x);
    }
    if (x->req.next != NULL) {
        exchange_next(x);
    } else if (refuse_stopping(x) || refuse_busy(x)) {
        return exchange_answer(x);
    } else {
        exchange_move(x, EXCHANGE_SERVING);
        x->rests = (uint32_t)kvs_may_rest(&x->req);
        x->answer_ms = x->peer || (x->req.method->flags & KVS_METHOD_LONG_POLL) != 0
                           ? UINT64_MAX
                           : x->server->rest->conf->answer_timeout_ms + kvs_wait_ms(&x->req);
        host->dispatch(host->ctx, &x->req);
    }
    x->connection->since_ns = x->server->now_ns;
    if (x->state == EXCHANGE_ANSWERED) {
        return piece_taken(x) ? MHD_YES : exchange_answer(x);
    }
    if (may_wait_in_place(x)) {
        exchange_put(x, PLACE_IN_PLACE);
    } else {
        exchange_wait(x);
    }
    return MHD_YES;
}

/* Called when a part of the body has arrived. */
static enum MHD_Result exchange_upload(struct exchange *x, const char *data, size_t *size)
{
    if (in_pieces(x) && x->state == EXCHANGE_BODY && x->body_len + *size > PIECE_SIZE) {
        enum MHD_Result rc;

        x->req.body_more = 1;
        rc = exchange_dispatch(x);
        if (rc != MHD_YES || x->state != EXCHANGE_BODY) {
            return rc; /* the service is still processing the previous piece */
        }
    }
    body_take(x, data, *size);
    *size = 0;
    return MHD_YES;
}

void exchange_suspend_queued(struct server *s)
{
    while (s->queued != NULL) {
        struct exchange *x = s->queued;

        if (!exchange_is_served(x) || s->stopped) {
            exchange_put(x, PLACE_RUNNING);
            continue;
        }
        exchange_put(x, PLACE_SUSPENDED);
        if (park(x)) {
            server_kick(
                s); /* so that libmicrohttpd frees the connection, which has no client now */
        }
    }
}

/* Ends a request whose service does not respond, with a 401 or 504. The exchange is freed when the
 * service has finished. */
static enum MHD_Result exchange_give_up(struct exchange *x, void **con_cls)
{
    struct kvs_buf b;

    kvs_buf_init(&b, x->server->rest->host, &rest_memory);
    response_late(x, &b);
    response_send_text(x->mhd, &b);
    kvs_buf_fini(&b);
    *con_cls = NULL;
    x->connection->linger = 1;
    exchange_put(x, PLACE_GONE);
    kvs_cancel(&x->req);
    return MHD_NO;
}

/* Called for a part of the body, and with none at its end. */
static enum MHD_Result exchange_body(struct exchange *x, const char *data, size_t *size)
{
    if (*size > 0) {
        return exchange_upload(x, data, size);
    }
    x->req.body_more = 0;
    return x->state == EXCHANGE_REFUSED ? response_send(x) : exchange_dispatch(x);
}

static int has_waited_long(const struct exchange *x)
{
    return x->server->now_ns - x->connection->since_ns > IN_PLACE_MS * UINT64_C(1000000);
}

enum MHD_Result exchange_handle(void *arg, struct MHD_Connection *mhd, const char *url,
                                const char *method, const char *version, const char *upload_data,
                                size_t *upload_data_size, void **con_cls)
{
    struct exchange *x = *con_cls;
    struct server *s = arg;

    (void)mhd;
    if (x == NULL || x->mhd == NULL) {
        return MHD_NO; /* there was no memory for the target, or park.c has taken the socket */
    }
    s->progress |= x->state != EXCHANGE_SERVING || x->place != PLACE_IN_PLACE || s->stopped;
    switch (x->state) {
    case EXCHANGE_HEAD:
        return exchange_head(x, method, url, version);
    case EXCHANGE_SERVING:
        if (x->place == PLACE_IN_PLACE && has_waited_long(x)) {
            exchange_put(x, PLACE_RUNNING);
            exchange_wait(x);
            s->progress = 1;
        }
        return s->stopped ? MHD_NO : MHD_YES;
    case EXCHANGE_LATE:
        return exchange_give_up(x, con_cls);
    case EXCHANGE_ANSWERED:
        if (x->place == PLACE_IN_PLACE) {
            exchange_put(x, PLACE_RUNNING);
        }
        if (!piece_taken(x)) {
            return exchange_answer(x);
        }
        break;
    case EXCHANGE_BODY:
    case EXCHANGE_REFUSED:
        break;
    }
    return exchange_body(x, upload_data, upload_data_size);
}

void exchange_completed(void *arg, struct MHD_Connection *mhd, void **con_cls,
                        enum MHD_RequestTerminationCode how)
{
    struct exchange *x = *con_cls;

    (void)mhd;
    (void)how;
    /* If the next request is here already, this run has used up its event without reading it. */
    ((struct server *)arg)->progress = 1;
    if (x == NULL) {
        return;
    }
    *con_cls = NULL;
    if (x->connection == NULL) {
        exchange_put(x, x->place == PLACE_PARKING ? PLACE_PARKED : PLACE_GONE);
        exchange_settle(x);
        return;
    }
    total_add(&x->server->rest->unsent, &x->server->unsent, 0 - x->unsent);
    x->connection->look = LOOK_NONE;
    park_note(x->connection, x);
    exchange_put(x, PLACE_GONE);
    if (exchange_is_served(x)) {
        kvs_cancel(&x->req); /* exchange_done frees the exchange */
    } else {
        exchange_settle(x);
    }
}

void exchange_late(struct exchange *x, uint32_t status)
{
    x->late_status = status;
    exchange_move(x, EXCHANGE_LATE);
    exchange_resume(x);
}

/* Called when libmicrohttpd refuses a request that was read only partly or not at all. Creates an
 * exchange only to write the response. */
void exchange_refused(struct MHD_Connection *mhd, unsigned status)
{
    struct connection *c = library_connection(mhd);
    struct exchange *x = c == NULL ? NULL : exchange_new(c->server);
    const struct kvs_host *host;

    if (x == NULL) {
        return; /* libmicrohttpd sends its own page */
    }
    host = c->server->rest->host;
    /* Without x->mhd, it has no headers: they may not have been read. */
    (void)host->route(host->ctx, &x->req);
    exchange_refuse_as(x, status);
    response_write(x, mhd);
    (void)shutdown(c->fd, SHUT_WR);
    c->linger = 1;
    exchange_free(x);
}
