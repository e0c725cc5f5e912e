/* SPDX-License-Identifier: MIT
 *
 * Calls to peers over HTTP; see rest_private.h and peer.c.
 *
 * Each loop has a client of its own, which uses libcurl (multi.c). Connections are kept and reused,
 * for one call at a time.
 *
 * A request must not be sent twice, but libcurl repeats it if a kept connection turns out to be
 * closed. So the body comes from a function that refuses to start again once the body was read. The
 * second attempt then fails, and the caller gets KVS_EPEER: the outcome is unknown. */
#include <errno.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <unistd.h>

#include "kvs/access.h"
#include "kvs/support.h"
#include "kvs/url.h"
#include "multi.h"
#include "rest_private.h"

#define CONNECT_TIMEOUT_MS 2000L
#define CONNECTION_AGE_S   45L /* less than the idle_timeout of a server, which is 60 s */
/* This is also enough for a value whose bytes take six in JSON. */
#define REPLY_SIZE_MAX PEER_BODY_SIZE_MAX
#define HEADERS_MAX    16u
#define PEER_LEN_MAX   250u

struct client {
    struct rest *rest;
    struct multi multi;
    LIST_HEAD(, outcall) calls;
    int stopping;
};

/* A call that is in progress. */
struct outcall {
    LIST_ENTRY(outcall) others; /* in client->calls */
    struct client *client;
    struct kvs_call *call;
    CURL *easy;
    struct curl_slist *request_headers;
    struct kvs_arena arena; /* for the headers of the response */
    struct kvs_buf head, reply;
    size_t sent; /* bytes of `head` and of the call's body that were sent */
    struct kvs_header headers[HEADERS_MAX];
    uint32_t header_count;
    const char *type;
    const char *url;
    struct kvs_names_wait *wait; /* waits for the peer's address */
    struct kvs_timer *patience;  /* the time limit for the look-up */
    struct curl_slist *where;    /* the address, for libcurl */
    int over;                    /* the peer is known to be down */
};

static void client_check(struct client *c);

/* ---- one call -------------------------------------------------------------------------------- */

static size_t take_from(struct kvs_slice from, size_t at, char *to, size_t room)
{
    size_t n = at < from.len ? from.len - at : 0;

    n = n > room ? room : n;
    if (n > 0) {
        memcpy(to, from.ptr + at, n);
    }
    return n;
}

static size_t on_read(char *to, size_t size, size_t count, void *arg)
{
    struct outcall *o = arg;
    size_t room = size * count, n = take_from(kvs_buf_slice(&o->head), o->sent, to, room);

    o->sent += n;
    if (o->sent >= o->head.len) {
        size_t more = take_from(o->call->body, o->sent - o->head.len, to + n, room - n);

        o->sent += more;
        n += more;
    }
    return n;
}

static int on_rewind(void *arg, curl_off_t offset, int origin)
{
    const struct outcall *o = arg;

    (void)offset;
    (void)origin;
    return o->sent == 0 ? CURL_SEEKFUNC_OK : CURL_SEEKFUNC_FAIL;
}

static size_t on_body(char *data, size_t size, size_t count, void *arg)
{
    struct outcall *o = arg;

    if (o->reply.len + size * count > REPLY_SIZE_MAX) {
        return 0;
    }
    kvs_buf_append(&o->reply, data, size * count);
    return o->reply.failed ? 0 : size * count;
}

/* Whether the header belongs to the connection, not to the response. */
static int of_the_wire(const char *name)
{
    static const char *const WIRE[] = {"content-length", "content-encoding", "transfer-encoding",
                                       "connection",     "keep-alive",       "date",
                                       "kvs-request-id"};

    for (size_t i = 0; i < KVS_ARRAY_COUNT(WIRE); i++) {
        if (strcasecmp(name, WIRE[i]) == 0) {
            return 1;
        }
    }
    return 0;
}

static size_t on_header(char *line, size_t size, size_t count, void *arg)
{
    struct outcall *o = arg;
    size_t n = size * count, len = n;
    const char *colon = memchr(line, ':', n);
    char *name, *value;

    if (colon == NULL) { /* a status line, or the empty line at the end of the headers */
        /* After 100 Continue, there is another status line, and the headers begin again. */
        o->header_count = n > 5 ? 0 : o->header_count;
        return n;
    }
    while (len > 0 && (line[len - 1] == '\r' || line[len - 1] == '\n')) {
        len--;
    }
    name = kvs_arena_strdup(&o->arena, kvs_slice(line, (size_t)(colon - line)));
    for (colon++; colon < line + len && *colon == ' '; colon++) {
    }
    value = kvs_arena_strdup(&o->arena, kvs_slice(colon, (size_t)(line + len - colon)));
    if (name == NULL || value == NULL) {
        return 0;
    }
    if (strcasecmp(name, "content-type") == 0) {
        o->type = value;
    } else if (o->header_count < HEADERS_MAX && !of_the_wire(name)) {
        o->headers[o->header_count++] = (struct kvs_header){name, value};
    }
    return n;
}

/* Takes a call away from libcurl and from the client, so that nothing can end it again. */
static void outcall_detach(struct outcall *o)
{
    const struct kvs_host *host = o->client->rest->host;

    if (o->easy != NULL) {
        (void)curl_multi_remove_handle(o->client->multi.curl, o->easy);
        curl_easy_cleanup(o->easy);
    }
    if (o->wait != NULL) {
        kvs_names_forget(o->wait);
        host->timer_stop(host->ctx, o->patience);
    }
    LIST_REMOVE(o, others);
}

static void outcall_free(struct outcall *o)
{
    const struct kvs_host *host = o->client->rest->host;

    curl_slist_free_all(o->where);
    curl_slist_free_all(o->request_headers);
    kvs_buf_fini(&o->head);
    kvs_buf_fini(&o->reply);
    kvs_arena_fini(&o->arena);
    kvs_free(host, &rest_memory, o, sizeof *o);
}

/* Returns "/v1/nodes" for a call whose method is "GET /v1/nodes": it imitates a request of a
 * client. Returns NULL for a peer call. */
static const char *plain_target(const struct kvs_call *call)
{
    const char *blank = strchr(call->method, ' ');

    return blank == NULL ? NULL : blank + 1;
}

/* Whether the peer may have executed the call. If there is no body, only libcurl knows whether the
 * request was sent. */
static int may_have_arrived(const struct outcall *o)
{
    int has_body = plain_target(o->call) == NULL || o->call->body.len > 0;
    long sent = 0;

    if (!has_body) {
        (void)curl_easy_getinfo(o->easy, CURLINFO_REQUEST_SIZE, &sent);
    }
    return o->sent > 0 || sent > 0;
}

/* Whether the connection has failed because of the peer, and not for lack of sockets here. */
static int nobody_accepts(const struct outcall *o, CURLcode code)
{
    long error = 0;

    (void)curl_easy_getinfo(o->easy, CURLINFO_OS_ERRNO, &error);
    return code == CURLE_OPERATION_TIMEDOUT ||
           (code == CURLE_COULDNT_CONNECT &&
            (error == ECONNREFUSED || error == EHOSTUNREACH || error == ENETUNREACH));
}

/* The code for a failed call. */
static int outcome_of(const struct outcall *o, CURLcode code)
{
    if ((o->call->flags & KVS_CALL_KNOCK) != 0 && nobody_accepts(o, code)) {
        return KVS_ENOTFOUND;
    }
    switch (code) {
    case CURLE_OK:
        return 0;
    case CURLE_COULDNT_CONNECT:
    case CURLE_COULDNT_RESOLVE_HOST:
    case CURLE_SSL_CONNECT_ERROR:
    case CURLE_PEER_FAILED_VERIFICATION:
    case CURLE_URL_MALFORMAT:
        return may_have_arrived(o) ? KVS_EPEER : KVS_EUNREACHABLE;
    case CURLE_OPERATION_TIMEDOUT:
        return may_have_arrived(o) ? KVS_ETIMEDOUT : KVS_EUNREACHABLE;
    case CURLE_OUT_OF_MEMORY:
        return may_have_arrived(o) ? KVS_EPEER : KVS_ENOMEM;
    default:
        return KVS_EPEER;
    }
}

static void finish(struct outcall *o, int rc)
{
    struct kvs_call *call = o->call;
    long status = 0;

    if (rc == 0) {
        (void)curl_easy_getinfo(o->easy, CURLINFO_RESPONSE_CODE, &status);
        call->status = (uint32_t)status;
        call->reply = kvs_buf_slice(&o->reply);
        call->reply_type = o->type;
        call->reply_headers = o->headers;
        call->reply_header_count = o->header_count;
    }
    outcall_detach(o); /* before cb, which may end other calls or all of them */
    call->cb(call, rc);
    outcall_free(o); /* after cb, because o contains the response */
}

static void finish_all(struct client *c)
{
    CURLMsg *m;
    int left;

    while ((m = curl_multi_info_read(c->multi.curl, &left)) != NULL) {
        char *private = NULL;

        if (m->msg == CURLMSG_DONE &&
            curl_easy_getinfo(m->easy_handle, CURLINFO_PRIVATE, &private) == CURLE_OK) {
            struct outcall *o = (struct outcall *)(void *)private;

            finish(o, outcome_of(o, m->data.result));
        }
    }
}

static void on_progress(void *arg)
{
    struct client *c = arg;

    finish_all(c);
    client_check(c);
}

/* ---- making a call --------------------------------------------------------------------------- */

/* Whether this is a URL for this transport. "host:port" without a scheme is one. */
static int speaks_http(const char *peer)
{
    struct kvs_slice scheme = kvs_url_split(peer).scheme;

    return scheme.ptr == NULL || kvs_slice_eq_str(scheme, "http") ||
           kvs_slice_eq_str(scheme, "https");
}

static void url_make(struct outcall *o)
{
    const struct kvs_call *call = o->call;
    const char *scheme = kvs_url_split(call->peer).scheme.ptr != NULL ? ""
                         : o->client->rest->tls != NULL               ? "https://"
                                                                      : "http://";
    const char *target = plain_target(call);

    o->url =
        kvs_arena_xprintf(&o->arena, "%s%s%s%s", scheme, call->peer,
                          target != NULL ? "" : "/v1/peer/", target != NULL ? "" : call->method);
}

#define SET(o, option, value)                                                                      \
    do {                                                                                           \
        if (curl_easy_setopt((o)->easy, (option), (value)) != CURLE_OK) {                          \
            return KVS_ENOMEM;                                                                     \
        }                                                                                          \
    } while (0)

static int set_tls(struct outcall *o)
{
    const struct rest_conf *conf = o->client->rest->conf;
    const char *ca = conf->tls.peer_ca[0] != '\0' ? conf->tls.peer_ca : conf->tls.client_ca;

    /* The CA file may change. A libcurl that has no such cache refuses the option. */
    (void)curl_easy_setopt(o->easy, CURLOPT_CA_CACHE_TIMEOUT, 0L);
    if (ca[0] != '\0') {
        SET(o, CURLOPT_CAINFO, ca);
        SET(o, CURLOPT_CAPATH, NULL); /* trust only the configured CA, not those of the system */
    }
    if (o->client->rest->tls != NULL) {
        SET(o, CURLOPT_SSLCERT, conf->tls.certificate);
        SET(o, CURLOPT_SSLKEY, conf->tls.key);
    }
    return 0;
}

static int add_header(struct outcall *o, const char *line)
{
    struct curl_slist *more = line == NULL ? NULL : curl_slist_append(o->request_headers, line);

    o->request_headers = more == NULL ? o->request_headers : more;
    return more == NULL ? KVS_ENOMEM : 0;
}

/* This server's certificate may be only for servers; see KVS_REQUEST_NEEDS_SECRET. */
static int add_server_header(struct outcall *o)
{
    const struct kvs_host *host = o->client->rest->host;
    uint8_t key[KVS_CLUSTER_KEY_SIZE];
    char hex[2 * sizeof key + 1];

    if (o->client->rest->tls == NULL || strncmp(o->url, "https:", 6) != 0 ||
        host->cluster_key(host->ctx, KVS_SERVER_HEADER, 0, key) != 0) {
        return 0;
    }
    for (size_t i = 0; i < sizeof key; i++) {
        (void)snprintf(hex + 2 * i, 3, "%02x", key[i]);
    }
    return add_header(o, kvs_arena_printf(&o->arena, KVS_SERVER_HEADER ": %s", hex));
}

/* Prepares a call that imitates a request of a client; its arguments are sent as headers. If there
 * is no body, libcurl may send the request twice when a kept connection was closed. So a request
 * that may change something always gets a new connection. */
static int set_plain(struct outcall *o)
{
    const struct kvs_call *call = o->call;
    char *verb = kvs_arena_xstrdup(&o->arena, kvs_slice(call->method, strcspn(call->method, " ")));
    int has_body = call->body.len > 0;

    if (add_header(o, "Expect:") != 0 || add_server_header(o) != 0) {
        return KVS_ENOMEM;
    }
    for (uint64_t i = 0; i < call->arg_count; i++) {
        struct kvs_slice v = call->args[i].value;
        /* libcurl omits a header without a value, unless it is written with a semicolon. */
        const char *line = kvs_arena_printf(&o->arena, "%s%s%.*s", call->args[i].name,
                                            v.len == 0 ? ";" : ": ", (int)v.len, v.ptr);

        if (line != NULL && strpbrk(line, "\r\n") != NULL) {
            return KVS_EINVAL;
        }
        if (add_header(o, line) != 0) {
            return KVS_ENOMEM;
        }
    }
    if (has_body && add_header(o, kvs_arena_printf(
                                      &o->arena, "Content-Type: %s",
                                      call->content_type == NULL ? "" : call->content_type)) != 0) {
        return KVS_ENOMEM;
    }
    /* libcurl would normalize "/v1/./peer/x", but ".." can be a key. */
    SET(o, CURLOPT_REQUEST_TARGET, plain_target(call));
    SET(o, CURLOPT_POST, has_body ? 1L : 0L);
    SET(o, CURLOPT_HTTPGET, has_body ? 0L : 1L);
    SET(o, CURLOPT_CUSTOMREQUEST, verb);
    SET(o, CURLOPT_FRESH_CONNECT, has_body || strcmp(verb, "GET") == 0 ? 0L : 1L);
    return 0;
}

static int set_headers(struct outcall *o)
{
    const char *authorization = o->call->authorization;
    const char *line = authorization == NULL
                           ? NULL
                           : kvs_arena_printf(&o->arena, "Authorization: %s", authorization);

    if (add_header(o, "Content-Type: application/vnd.kvs.peer") != 0 ||
        add_header(o, "Expect:") != 0 || add_header(o, "Accept:") != 0 ||
        (authorization != NULL && add_header(o, line) != 0)) {
        return KVS_ENOMEM;
    }
    return 0;
}

/* KVS_CALL_KNOCK. It uses no TLS, because a busy process does not complete a handshake. */
static int set_knock(struct outcall *o)
{
    const char *plain = kvs_arena_xprintf(&o->arena, "http://%s", kvs_url_split(o->url).rest);
    char host[KVS_NAMES_HOST_SIZE], port[8];

    if (kvs_names_split(o->url, host, port) == 0 && port[0] == '\0' &&
        strncmp(o->url, "https", 5) == 0) {
        SET(o, CURLOPT_PORT, 443L);
    }
    SET(o, CURLOPT_URL, plain);
    SET(o, CURLOPT_CONNECT_ONLY, 1L);
    SET(o, CURLOPT_FRESH_CONNECT, 1L);
    SET(o, CURLOPT_FORBID_REUSE, 1L);
    return 0;
}

/* A call for a client must not take a reserved descriptor. */
static curl_socket_t on_socket(void *is_for_client, curlsocktype purpose, struct curl_sockaddr *to)
{
    int fd = socket(to->family, to->socktype | SOCK_CLOEXEC, to->protocol);

    (void)purpose;
    if (fd >= 0 && is_for_client != NULL && kvs_descriptor_use(fd) != KVS_FOR_CLIENTS) {
        (void)close(fd);
        errno = EMFILE;
        return CURL_SOCKET_BAD;
    }
    return fd;
}

static int set_request(struct outcall *o)
{
    const struct kvs_call *call = o->call;

    int plain = plain_target(call) != NULL, rc;

    SET(o, CURLOPT_POST, 1L);
    rc = plain ? set_plain(o) : set_headers(o);
    if (rc != 0) {
        return rc;
    }
    SET(o, CURLOPT_URL, o->url);
    SET(o, CURLOPT_PROTOCOLS_STR, "http,https");
    SET(o, CURLOPT_PROXY, "");
    SET(o, CURLOPT_HTTPHEADER, o->request_headers);
    SET(o, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)(o->head.len + call->body.len));
    SET(o, CURLOPT_READFUNCTION, on_read);
    SET(o, CURLOPT_READDATA, o);
    SET(o, CURLOPT_SEEKFUNCTION, on_rewind);
    SET(o, CURLOPT_SEEKDATA, o);
    SET(o, CURLOPT_WRITEFUNCTION, on_body);
    SET(o, CURLOPT_WRITEDATA, o);
    SET(o, CURLOPT_HEADERFUNCTION, on_header);
    SET(o, CURLOPT_HEADERDATA, o);
    SET(o, CURLOPT_PRIVATE, o);
    SET(o, CURLOPT_OPENSOCKETFUNCTION, on_socket);
    SET(o, CURLOPT_OPENSOCKETDATA, plain || (call->flags & KVS_CALL_FORWARDED) != 0 ? o : NULL);
    SET(o, CURLOPT_CLOSESOCKETFUNCTION, multi_close_socket);
    SET(o, CURLOPT_CLOSESOCKETDATA, &o->client->multi);
    SET(o, CURLOPT_NOSIGNAL, 1L);
    SET(o, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    SET(o, CURLOPT_CONNECTTIMEOUT_MS, CONNECT_TIMEOUT_MS);
    SET(o, CURLOPT_MAXAGE_CONN, CONNECTION_AGE_S);
    SET(o, CURLOPT_TIMEOUT_MS, call->timeout_ms > 86400000 ? 86400000L : (long)call->timeout_ms);
    return (call->flags & KVS_CALL_KNOCK) != 0 ? set_knock(o) : set_tls(o);
}

/* ---- the peer's address ---------------------------------------------------------------------- */

/* Passes the addresses to libcurl (CURLOPT_RESOLVE: "HOST:PORT:ADDRESS,.."). Otherwise it would
 * look them up itself, keep them for a minute, and block the loop when it gives up. */
static int set_addresses(struct outcall *o, const struct kvs_names_answer *a)
{
    char host[KVS_NAMES_HOST_SIZE], port[8],
        text[KVS_NAMES_HOST_SIZE + 16 + KVS_NAMES_ADDRESS_MAX * 64];
    size_t n;

    (void)kvs_names_split(o->url, host, port);
    if (strchr(host, ':') != NULL) {
        return 0; /* an IPv6 address needs no look-up, and the list cannot contain it */
    }
    n = (size_t)snprintf(text, sizeof text, "%s:%s", host,
                         port[0] != '\0'                    ? port
                         : strncmp(o->url, "https", 5) == 0 ? "443"
                                                            : "80");
    for (uint32_t i = 0; i < a->count; i++) {
        char address[56];

        if (getnameinfo((const struct sockaddr *)&a->addresses[i].at, a->addresses[i].len, address,
                        sizeof address, NULL, 0, NI_NUMERICHOST) == 0) {
            int is_v6 = a->addresses[i].at.ss_family == AF_INET6;

            n += (size_t)snprintf(text + n, sizeof text - n, "%c%s%s%s", i == 0 ? ':' : ',',
                                  is_v6 ? "[" : "", address, is_v6 ? "]" : "");
        }
    }
    o->where = curl_slist_append(NULL, text);
    if (o->where == NULL) {
        return KVS_ENOMEM;
    }
    SET(o, CURLOPT_RESOLVE, o->where);
    return 0;
}

static int send_to(struct outcall *o, const struct kvs_names_answer *a)
{
    int rc = set_addresses(o, a);

    return rc != 0                                                             ? rc
           : curl_multi_add_handle(o->client->multi.curl, o->easy) == CURLM_OK ? 0
                                                                               : KVS_ENOMEM;
}

static void on_impatient(void *arg)
{
    struct outcall *o = arg;

    kvs_names_forget(o->wait);
    o->wait = NULL;
    finish(o, KVS_EUNREACHABLE);
}

static void on_found(void *arg, const struct kvs_names_answer *answer)
{
    struct outcall *o = arg;
    const struct kvs_host *host = o->client->rest->host;
    int rc = answer->count == 0 ? KVS_EUNREACHABLE : send_to(o, answer);

    o->wait = NULL;
    host->timer_stop(host->ctx, o->patience);
    if (rc != 0) {
        finish(o, rc);
    }
}

static int find_and_send(struct outcall *o)
{
    const struct kvs_host *host = o->client->rest->host;
    uint64_t timeout_ms = o->call->timeout_ms, patience_ms = (uint64_t)CONNECT_TIMEOUT_MS;
    char name[KVS_NAMES_HOST_SIZE], port[8];
    struct kvs_names_answer answer;
    int found = kvs_names_split(o->url, name, port);

    if (found != 0) {
        return found;
    }
    found = kvs_names_find_fresh(o->client->rest->names, name, timeout_ms, &answer, on_found, o,
                                 &o->wait);
    if (found != 0) {
        return found < 0 ? KVS_ENOMEM : answer.count == 0 ? KVS_EUNREACHABLE : send_to(o, &answer);
    }
    patience_ms = timeout_ms != 0 && timeout_ms < patience_ms ? timeout_ms : patience_ms;
    o->patience = host->timer_start(host->ctx, patience_ms, 0, on_impatient, o);
    return 0;
}

static int outcall_start(struct outcall *o)
{
    int rc;

    o->easy = curl_easy_init();
    if (o->easy == NULL || o->head.failed) {
        return KVS_ENOMEM;
    }
    if (strlen(o->call->peer) > PEER_LEN_MAX) {
        return KVS_EINVAL;
    }
    url_make(o);
    rc = set_request(o);
    return rc != 0 ? rc : find_and_send(o);
}

int client_call(struct client *c, struct kvs_call *call, struct kvs_error *err)
{
    const struct kvs_host *host = c->rest->host;
    struct outcall *o;
    int rc;

    if (!speaks_http(call->peer)) {
        return KVS_ENOTSUP;
    }
    if (c->stopping) {
        return kvs_err(err, KVS_ESTATE, "call '%s' of '%s': stopping", call->method, call->peer);
    }
    o = kvs_xcalloc(host, &rest_memory, sizeof *o);
    o->client = c;
    o->call = call;
    LIST_INSERT_HEAD(&c->calls, o, others);
    kvs_arena_init(&o->arena, host, NULL, 0);
    kvs_buf_init(&o->head, host, &rest_memory);
    kvs_buf_init(&o->reply, host, &rest_memory);
    if (plain_target(call) == NULL) {
        peer_encode(&o->head, call);
    }
    rc = outcall_start(o);
    if (rc != 0) {
        outcall_detach(o);
        outcall_free(o);
        client_check(c);
        return kvs_err(err, rc, "call '%s' of '%s': %s", call->method, call->peer,
                       kvs_code_text(rc));
    }
    return 0;
}

int client_cancel(struct client *c, const struct kvs_call *call)
{
    struct outcall *o = LIST_FIRST(&c->calls);

    while (o != NULL && o->call != call) {
        o = LIST_NEXT(o, others);
    }
    if (o == NULL) {
        return 0;
    }
    finish(o, KVS_ECANCELED); /* closes the connection, which tells the peer */
    return 1;
}

/* First marks the calls that have to end: their callbacks may start new calls to the same peer,
 * which must continue. */
void client_hang_up(struct client *c, const char *peer)
{
    struct outcall *o;

    for (o = LIST_FIRST(&c->calls); o != NULL; o = LIST_NEXT(o, others)) {
        o->over = strcmp(o->call->peer, peer) == 0;
    }
    do {
        for (o = LIST_FIRST(&c->calls); o != NULL && !o->over; o = LIST_NEXT(o, others)) {
        }
        if (o != NULL) {
            finish(o, may_have_arrived(o) ? KVS_EPEER : KVS_EUNREACHABLE);
        }
    } while (o != NULL);
}

/* ---- life cycle ------------------------------------------------------------------------------ */

/* If the handle of libcurl has failed, ends all calls and creates a new handle. */
static void client_check(struct client *c)
{
    if (!c->multi.broken && c->multi.curl != NULL) {
        return;
    }
    while (!LIST_EMPTY(&c->calls)) {
        finish(LIST_FIRST(&c->calls), KVS_EPEER);
    }
    multi_close(&c->multi);
    (void)multi_open(&c->multi, c->rest->host, on_progress, c);
}

struct client *client_new(struct rest *rest)
{
    struct client *c = kvs_xcalloc(rest->host, &rest_memory, sizeof *c);

    c->rest = rest;
    if (multi_open(&c->multi, c->rest->host, on_progress, c) != 0) {
        kvs_free(rest->host, &rest_memory, c, sizeof *c);
        return NULL;
    }
    return c;
}

void client_free(struct client *c)
{
    if (c == NULL) {
        return;
    }
    c->stopping = 1;
    while (!LIST_EMPTY(&c->calls)) {
        finish(LIST_FIRST(&c->calls), KVS_ECANCELED);
    }
    multi_close(&c->multi);
    kvs_free(c->rest->host, &rest_memory, c, sizeof *c);
}
