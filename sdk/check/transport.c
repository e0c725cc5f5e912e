/* SPDX-License-Identifier: MIT
 *
 * The contract of kind `transport`, in a live world: it must listen, and it must call peers. If it
 * speaks HTTP, a request must reach the host, and its response the client. */
#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/socket.h>
#include <unistd.h>

#include "kvs/url.h"
#include "transport_private.h"

#define LARGE_MIB     64u
#define LARGE_WAIT_MS 100000u /* long, since the machine may be busy and TLS takes time */
#define OOM_MAX       500u

static const struct kvs_transport_ops *ops;

/* ---- listening ------------------------------------------------------------------------------- */

void transport_start(struct world *w, uint32_t loop_count)
{
    const struct kvs_opt *listen = check_option(check.plugin, "listen");
    const char *sets[CHECK_SET_MAX + 1];
    uint32_t n = 0;

    if (listen != NULL && (listen->type == KVS_OPT_LIST || listen->type == KVS_OPT_STR)) {
        sets[n++] = "listen=127.0.0.1:0"; /* first, so that --set can override it */
    } else if (check.set_count == 0) {
        check_skip("it has no option 'listen': set its address with --set");
    }
    for (uint32_t i = 0; i < check.set_count; i++) {
        sets[n++] = check.sets[i];
    }
    ops = check.plugin->ops;
    live_route = echo_route;
    live_dispatch = echo_dispatch;
    world_open(w, 1, loop_count, 1);
    echo.host = w->host;
    world_init(w, check_conf(check.plugin, sets, n));
    world_start(w);
    live_pump(w->mock, 1);
}

/* Splits "scheme://host:port" into host and port. */
void transport_endpoint(struct world *w, char text[128], char host[64], char port[8])
{
    size_t len = ops->endpoint(w->self, 0, text, 128);
    struct kvs_url url;

    CHECK(len > 0 && len < 128 && strlen(text) == len,
          "after start, the length returned by endpoint(0) is not that of its text");
    url = kvs_url_split(text);
    CHECK(url.scheme.ptr != NULL && url.host.len > 0 && url.port.ptr != NULL,
          "endpoint '%s' is not scheme://host:port", text);
    CHECK(strcmp(url.port.ptr, "0") != 0 && url.port.len < 8 &&
              url.port.ptr[strspn(url.port.ptr, "0123456789")] == '\0',
          "endpoint '%s' has no real port", text);
    (void)snprintf(host, 64, "%.*s", (int)url.host.len, url.host.ptr);
    (void)snprintf(port, 8, "%s", url.port.ptr);
}

int transport_connect(struct world *w)
{
    char text[128], host[64], port[8];
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *info = NULL;
    int fd, rc;

    transport_endpoint(w, text, host, port);
    rc = getaddrinfo(host, port, &hints, &info);
    CHECK(rc == 0, "endpoint '%s': %s", text, gai_strerror(rc));
    fd = socket(info->ai_family, info->ai_socktype, info->ai_protocol);
    rc = connect(fd, info->ai_addr, info->ai_addrlen);
    CHECK(rc == 0, "connecting to its endpoint '%s': %s", text, strerror(errno));
    freeaddrinfo(info);
    return fd;
}

static void endpoints(void)
{
    struct world w;
    char text[128], host[64], port[8];

    transport_start(&w, 2);
    transport_endpoint(&w, text, host, port);
    CHECK(ops->endpoint(w.self, 1000, text, sizeof text) == 0, "endpoint 1000 exists");
    world_close(&w);
}

static void connections(void)
{
    struct world w;
    int fds[8];

    transport_start(&w, 2);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(fds); i++) {
        fds[i] = transport_connect(&w);
        live_pump(w.mock, 1);
    }
    (void)close(fds[0]);
    live_pump(w.mock, 5);
    world_close(&w); /* while connections are open */
    for (size_t i = 1; i < KVS_ARRAY_COUNT(fds); i++) {
        (void)close(fds[i]);
    }
}

static void drained(void)
{
    struct world w;
    int fd;

    transport_start(&w, 2);
    fd = transport_connect(&w);
    live_pump(w.mock, 5);
    ops->drain(w.self);
    live_pump(w.mock, 5);
    world_close(&w);
    (void)close(fd);
}

static void started_again(void)
{
    for (uint32_t i = 0; i < 3; i++) {
        struct world w;

        transport_start(&w, 1);
        world_close(&w);
    }
}

static void capabilities(void)
{
    const struct kvs_transport_ops *o = check.plugin->ops;

    CHECK((o->call != NULL) == ((check.plugin->caps & KVS_TRANSPORT_CAP_CALL) != 0),
          "call exists if and only if caps say KVS_TRANSPORT_CAP_CALL");
}

/* ---- calls to peers -------------------------------------------------------------------------- */

static const struct kvs_call_arg CALL_ARGS[] = {
    {"bytes", {"a\0b/%", 5}}, {"twice", {"1", 1}}, {"empty", {"", 0}}, {"twice", {"2", 1}}};

struct call_run {
    struct kvs_call call;
    struct world *w;
    int in_call, fired;
    int refused, rc; /* what call has returned, and what the callback got */
    uint32_t status;
    int as_expected;
    size_t body_len;
};

static void on_called(struct kvs_call *call, int rc)
{
    struct call_run *r = KVS_CONTAINER_OF(call, struct call_run, call);

    CHECK(!r->in_call, "the callback of a call fires inside call()");
    CHECK(r->w->host->loop_current(r->w->host->ctx) == 0,
          "the callback of a call runs on another loop");
    r->fired++;
    r->rc = rc;
    if (rc != 0) {
        return;
    }
    r->status = call->status;
    CHECK(call->reply.len == r->body_len + 5 && memcmp(call->reply.ptr, "echo:", 5) == 0 &&
              (r->body_len == 0 || memcmp(call->reply.ptr + 5, call->body.ptr, r->body_len) == 0),
          "the reply to a body of %zu bytes is not what the peer answered", r->body_len);
    CHECK(call->reply_type != NULL && strcmp(call->reply_type, "application/octet-stream") == 0,
          "the content type of the reply is lost");
    for (uint64_t i = 0; i < call->reply_header_count; i++) {
        r->as_expected |= strcasecmp(call->reply_headers[i].name, "KVS-Check") == 0 &&
                          strcmp(call->reply_headers[i].value, "header") == 0;
    }
}

static void make_call(void *arg)
{
    struct call_run *r = arg;
    struct kvs_error err = {0};

    r->call.method = r->call.method == NULL ? "check.echo" : r->call.method;
    r->call.args = CALL_ARGS;
    r->call.arg_count = KVS_ARRAY_COUNT(CALL_ARGS);
    r->call.content_type = "text/plain";
    r->call.flags = KVS_CALL_FORWARDED;
    r->call.cb = on_called;
    r->in_call = 1;
    r->refused = ops->call(r->w->self, &r->call, &err);
    r->in_call = 0;
}

static void start_call(struct call_run *r)
{
    r->w->host->run_on(r->w->host->ctx, 0, make_call, r);
}

static void end_call(struct call_run *r)
{
    CHECK_CODE(r->refused, 0, "call");
    (void)live_wait(r->w->mock, &r->fired, WAIT_MS + (uint32_t)r->call.timeout_ms);
    CHECK(r->fired == 1, "the callback of a call fired %d times", r->fired);
}

static void run_call(struct call_run *r)
{
    start_call(r);
    end_call(r);
}

static void open_calls(struct world *w, char text[128])
{
    char host[64], port[8];

    if ((check.plugin->caps & KVS_TRANSPORT_CAP_CALL) == 0) {
        check_skip("it cannot call peers");
    }
    transport_start(w, 2);
    transport_endpoint(w, text, host, port);
}

/* Returns the i-th way to name the peer: by its endpoint, by host and port without a scheme if it
 * uses HTTP, or by a host name. */
static const char *peer_name(uint32_t i, const char *endpoint, char name[128])
{
    const char *authority = kvs_url_split(endpoint).rest;

    if (i == 2 && strncmp(authority, "127.0.0.1:", 10) == 0) {
        (void)snprintf(name, 128, "%.*slocalhost%s", (int)(authority - endpoint), endpoint,
                       strrchr(endpoint, ':'));
        return name;
    }
    return i == 1 && strncmp(endpoint, "http", 4) == 0 ? authority : endpoint;
}

static void calls_itself(void)
{
    static char body[BODY_SIZE];
    char text[128], name[128];
    struct world w;

    open_calls(&w, text);
    memset(body, 'y', sizeof body);
    body[1] = '\0';
    for (uint32_t i = 0; i < 9; i++) {
        struct call_run r = {.w = &w};

        r.body_len = i % 3 == 0 ? 0 : i % 3 == 1 ? 10 : sizeof body;
        r.call.peer = peer_name(i / 3, text, name);
        r.call.body = kvs_slice(body, r.body_len);
        r.call.timeout_ms = i == 0 ? 0 : WAIT_MS;
        echo.later = (int)(i & 1);
        run_call(&r);
        CHECK(r.rc == 0 && r.status == 200, "a call to itself ends with %s, status %u",
              kvs_code_name(r.rc), r.status);
        CHECK(r.as_expected, "headers of the answer are lost");
    }
    world_close(&w);
}

/* Returns an address on this machine with another port, and the scheme of the endpoint. */
static const char *peer_at(uint32_t port, const char *endpoint, char name[128])
{
    (void)snprintf(name, 128, "%.*s://127.0.0.1:%u", (int)strcspn(endpoint, ":"), endpoint, port);
    return name;
}

/* Returns a socket with a free port of this machine. It does not listen yet. */
static int socket_open(uint32_t *ret_port)
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t len = sizeof at;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);

    CHECK(fd >= 0 && bind(fd, (struct sockaddr *)&at, len) == 0 &&
              getsockname(fd, (struct sockaddr *)&at, &len) == 0,
          "no free port for the check: %s", strerror(errno));
    *ret_port = ntohs(at.sin_port);
    return fd;
}

static void calls_nobody(void)
{
    char text[128], name[128];
    struct world w;
    struct call_run r = {.w = &w};
    uint32_t port;
    int fd = socket_open(&port);

    open_calls(&w, text);
    r.call.peer = peer_at(port, text, name);
    r.call.timeout_ms = WAIT_MS;
    run_call(&r);
    CHECK(r.rc == KVS_EUNREACHABLE, "a refused connection gives %s, not KVS_EUNREACHABLE",
          kvs_code_name(r.rc));
    world_close(&w);
    (void)close(fd);
}

/* Accepts the connection that a call has opened. */
static int accept_call(struct world *w, int fd)
{
    int peer = -1;

    for (uint32_t turn = 0; turn < WAIT_MS && peer < 0; turn++) {
        live_pump(w->mock, 1);
        peer = accept(fd, NULL, NULL);
    }
    CHECK(peer >= 0, "a call makes no connection");
    return peer;
}

/* If a peer accepts a call and disconnects, the outcome is unknown, so the code must never be
 * KVS_EUNREACHABLE. */
static void calls_lost(void)
{
    char text[128], name[128], spill[256];
    uint32_t port;
    int fd = socket_open(&port), peer;
    struct world w;
    struct call_run r = {.w = &w};

    open_calls(&w, text);
    if (strstr(text, "s://") != NULL) {
        check_skip("TLS fails before anything of a call is sent");
    }
    CHECK(listen(fd, 4) == 0, "no listening socket for the check: %s", strerror(errno));
    r.call.peer = peer_at(port, text, name);
    r.call.timeout_ms = WAIT_MS;
    start_call(&r);
    peer = accept_call(&w, fd);
    for (uint32_t turn = 0; turn < 50; turn++) { /* until the call has arrived */
        live_pump(w.mock, 1);
    }
    CHECK(recv(peer, spill, sizeof spill, 0) > 0, "a call sends nothing");
    (void)close(peer);
    end_call(&r);
    CHECK(r.rc == KVS_EPEER,
          "a peer that disconnects after a call was sent gives %s, not KVS_EPEER",
          kvs_code_name(r.rc));
    r.fired = 0;
    start_call(&r);
    peer = accept_call(&w, fd); /* the plugin may have opened another connection */
    world_close(&w);
    CHECK(r.fired == 1, "stopping during a call runs its callback %d times", r.fired);
    (void)close(peer);
    (void)close(fd);
}

/* Sends the largest body that servers send to each other. */
static void calls_large(void)
{
    const size_t size = (size_t)LARGE_MIB << 20;
    char *body = malloc(size), text[128];
    struct world w;
    struct call_run r = {.w = &w, .body_len = size};

    open_calls(&w, text);
    CHECK(body != NULL, "out of memory");
    for (size_t i = 0; i < size; i++) {
        body[i] = (char)(i * 2654435761u >> 13);
    }
    r.call.peer = text;
    r.call.body = kvs_slice(body, size);
    r.call.timeout_ms = LARGE_WAIT_MS;
    run_call(&r);
    CHECK(r.rc == 0 && r.status == 200, "a call to itself with %u MiB ends with %s, status %u",
          LARGE_MIB, kvs_code_name(r.rc), r.status);
    world_close(&w);
    free(body);
}

/* Lets each allocation of a call fail in turn, on either side. The call must still end once and
 * free everything, and the next call must succeed. */
static void calls_without_memory(void)
{
    char text[128];

    for (uint64_t nth = 1; nth < OOM_MAX; nth++) {
        struct world w;
        struct call_run r = {.w = &w, .body_len = 10};
        int fired;

        open_calls(&w, text);
        r.call.peer = text;
        r.call.body = kvs_slice_str("0123456789");
        r.call.timeout_ms = 200;
        echo.dispatched = 0;
        kvs_mock_fail_alloc(w.mock, nth, 1);
        start_call(&r);
        (void)live_wait(w.mock, r.refused != 0 ? &r.refused : &r.fired, WAIT_MS);
        fired = kvs_mock_fault_fired(w.mock);
        kvs_mock_fail_alloc(w.mock, 0, 0);
        CHECK(r.fired == (r.refused == 0), "allocation %llu of a call fails: the call never ends",
              (unsigned long long)nth);
        CHECK(r.rc == 0 || r.rc == KVS_EPEER || r.rc == KVS_ETIMEDOUT || echo.dispatched == 0,
              "allocation %llu of a call fails: the call ends with %s, but the peer executed it",
              (unsigned long long)nth, kvs_code_name(r.rc));
        r = (struct call_run){.w = &w};
        r.call.peer = text;
        r.call.timeout_ms = WAIT_MS;
        run_call(&r);
        CHECK(r.rc == 0, "after allocation %llu of a call failed, the next one ends with %s",
              (unsigned long long)nth, kvs_code_name(r.rc));
        world_close(&w);
        if (!fired) {
            return;
        }
    }
    CHECK(0, "a call still allocates after %u allocations", OOM_MAX);
}

static void calls_foreign(void)
{
    char text[128];
    struct world w;
    struct call_run r = {.w = &w};

    open_calls(&w, text);
    r.call.peer = "carrier-pigeon://127.0.0.1:1";
    start_call(&r);
    CHECK_CODE(r.refused, KVS_ENOTSUP, "a call of carrier-pigeon://");
    world_close(&w);
    CHECK(r.fired == 0, "a call that was refused calls back");
}

/* Lets calls time out, each later than the one before, until one has reached the service. The first
 * ones may end while they connect. */
static void time_out(struct world *w, const char *peer, const char *method)
{
    int rc = KVS_EUNREACHABLE;

    for (uint32_t ms = 1; rc != KVS_ETIMEDOUT || !echo.is_held; ms *= 2) {
        struct call_run r = {.w = w, .call = {.peer = peer, .method = method, .timeout_ms = ms}};

        CHECK(ms < 2 * WAIT_MS, "%s does not both arrive and end with KVS_ETIMEDOUT", method);
        run_call(&r);
        rc = r.rc;
        CHECK(rc == KVS_ETIMEDOUT || rc == KVS_EUNREACHABLE,
              "%s without a response gives %s, not KVS_ETIMEDOUT", method, kvs_code_name(rc));
    }
    echo_release();
}

static void calls_end(void)
{
    char text[128];
    struct world w;
    struct call_run canceled = {.w = &w, .call.peer = text};

    open_calls(&w, text);
    live_dispatch = echo_hold;
    time_out(&w, text, "check.echo");
    if (strncmp(text, "http", 4) == 0) {
        time_out(&w, text, "DELETE /check?a=%00b");
    }
    start_call(&canceled);
    CHECK(live_wait(w.mock, &echo.is_held, WAIT_MS), "a second call does not arrive");
    live_dispatch = echo_dispatch;
    echo_release();
    world_close(&w);
    CHECK(canceled.fired == 1, "stopping during a call runs its callback %d times", canceled.fired);
}

const struct check_case check_transport_cases[] = {
    {"call exists if and only if KVS_TRANSPORT_CAP_CALL is set", capabilities},
    {"listens on a free port and reports it", endpoints},
    {"accepts connections, and stops while some are open", connections},
    {"drains and stops", drained},
    {"starts and stops three times", started_again},
    {"a call to itself: arguments, bodies, headers", calls_itself},
    {"a refused connection is reported as unreachable", calls_nobody},
    {"a peer that disconnects during a call: outcome unknown", calls_lost},
    {"a call to itself with 64 MiB", calls_large},
    {"calls end when out of memory", calls_without_memory},
    {"a call to another scheme is refused immediately", calls_foreign},
    {"calls end after their timeout, and when the plugin stops", calls_end},
    {"HTTP: an immediate response", transport_http_at_once},
    {"HTTP: a later response", transport_http_later},
    {"HTTP: a request that route refuses", transport_http_refused},
    {"HTTP: long polls while another request waits", transport_http_beside_waiting},
    {NULL, NULL},
};
