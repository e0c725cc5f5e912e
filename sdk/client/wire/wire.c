/* SPDX-License-Identifier: MIT
 *
 * Sends an attempt over HTTP/1.1; see client_private.h.
 *
 * libcurl's multi interface says which sockets to watch, and when to call it again. The sockets and
 * a timer are in one epoll descriptor, which programs may poll. The timer is only set if something
 * is due earlier than before, which saves system calls: it may fire too early, but never too late.
 *
 * If a server closes a kept connection before it has sent a response, libcurl repeats the request
 * by itself. The server may have executed the first one, so writes without an idempotency key
 * always get a new connection (CALL_FRESH). */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#include "client_private.h"

#define CONNECT_MS_MAX   5000u
#define CONNECTIONS_KEPT 1024L
#define EVENTS_MAX       64
#define NEVER            UINT64_MAX

uint64_t wire_now_ns(void)
{
    struct timespec t;

    (void)clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000000000u + (uint64_t)t.tv_nsec;
}

uint64_t wire_now_ms(void)
{
    return wire_now_ns() / CLIENT_NS_PER_MS;
}

uint64_t wire_unix_ms(void)
{
    struct timespec t;

    (void)clock_gettime(CLOCK_REALTIME, &t);
    return (uint64_t)t.tv_sec * 1000 + (uint64_t)t.tv_nsec / CLIENT_NS_PER_MS;
}

/* An epoll event contains a descriptor, or the address of a conn or link. The two lowest bits,
 * which are always free, say which. */
enum { TAG_CONN = 0, TAG_FD = 1, TAG_LINK = 2, TAGS = 3 };

static uint64_t tag_fd(int fd)
{
    return (uint64_t)fd << 2 | TAG_FD;
}

uint64_t wire_tag_conn(struct conn *k)
{
    return (uintptr_t)k | TAG_CONN;
}

uint64_t wire_tag_link(struct link *l)
{
    return (uintptr_t)l | TAG_LINK;
}

/* ---- sockets and timers ---------------------------------------------------------------------- */

/* libcurl's own sockets would stay open in programs that this one starts. */
static curl_socket_t open_socket(void *arg, curlsocktype purpose, struct curl_sockaddr *address)
{
    struct call *call = arg; /* NULL for mux.c */

    (void)purpose;
    if (call != NULL && address_skip(call, address)) {
        return CURL_SOCKET_BAD;
    }
    return socket(address->family, address->socktype | SOCK_CLOEXEC, address->protocol);
}

void wire_close_socket(const struct kvs_client *c, int fd)
{
    /* close alone does not remove it while a child process has a copy of the descriptor. */
    (void)epoll_ctl(c->wire.epoll, EPOLL_CTL_DEL, fd, NULL);
    (void)close(fd);
}

static int on_socket(CURL *easy, curl_socket_t fd, int what, void *arg, void *known)
{
    struct kvs_client *c = arg;
    struct epoll_event e = {.data.u64 = tag_fd(fd)};

    (void)easy;
    if (what == CURL_POLL_REMOVE) {
        (void)epoll_ctl(c->wire.epoll, EPOLL_CTL_DEL, fd, NULL); /* it may already be closed */
        return 0;
    }
    e.events = ((what & CURL_POLL_IN) != 0 ? (uint32_t)EPOLLIN : 0) |
               ((what & CURL_POLL_OUT) != 0 ? (uint32_t)EPOLLOUT : 0);
    if (epoll_ctl(c->wire.epoll, known == NULL ? EPOLL_CTL_ADD : EPOLL_CTL_MOD, fd, &e) != 0) {
        return -1;
    }
    if (known == NULL) {
        (void)curl_multi_assign(c->wire.multi, fd, c);
    }
    return 0;
}

static int on_timer(CURLM *multi, long timeout_ms, void *arg)
{
    struct kvs_client *c = arg;

    (void)multi;
    c->wire.curl_due_ns =
        timeout_ms < 0 ? NEVER : wire_now_ns() + (uint64_t)timeout_ms * CLIENT_NS_PER_MS;
    return 0;
}

void wire_wake(struct kvs_client *c, uint64_t at_ns)
{
    struct itimerspec t;

    at_ns = at_ns == 0 ? 1 : at_ns; /* 0 would stop the timer */
    if (at_ns < c->wire.armed_ns) {
        t = (struct itimerspec){.it_value = {.tv_sec = (time_t)(at_ns / 1000000000u),
                                             .tv_nsec = (long)(at_ns % 1000000000u)}};
        c->wire.armed_ns = at_ns;
        (void)timerfd_settime(c->wire.timer, TFD_TIMER_ABSTIME, &t, NULL);
    }
}

/* ---- the response ---------------------------------------------------------------------------- */

void wire_doubt(struct call *call)
{
    call->retry.doubt |= call->retry.write && call->sent;
}

/* Called when libcurl is about to send the request. This happens again if a kept connection had
 * been closed. */
static int on_request(void *arg, char *ip, char *own_ip, int port, int own_port)
{
    struct call *call = arg;

    (void)ip;
    (void)own_ip;
    (void)port;
    (void)own_port;
    if (!call->opens) {
        wire_doubt(call);
        call->sent = 1;
    }
    return CURL_PREREQFUNC_OK;
}

static size_t on_body(char *data, size_t size, size_t count, void *arg)
{
    return reply_body(arg, data, size * count) == 0 ? size * count : 0;
}

static size_t on_header(char *line, size_t size, size_t count, void *arg)
{
    struct kvs_slice name, value;
    struct call *call = arg;
    size_t len = size * count;

    if (len > 2) {
        /* A status line begins new headers. Trailers have no status line, so `headed` stays set. */
        call->headed &= len < 5 || memcmp(line, "HTTP/", 5) != 0;
        reply_split(line, len, &name, &value);
        reply_header(call, name, value);
    } else {
        call->headed = 1; /* the empty line after the last header */
    }
    return len;
}

/* ---- sending --------------------------------------------------------------------------------- */

#define SET(easy, option, value)                                                                   \
    do {                                                                                           \
        if (curl_easy_setopt((easy), (option), (value)) != CURLE_OK) {                             \
            return KVS_ENOMEM;                                                                     \
        }                                                                                          \
    } while (0)

/* Sets the options that all requests of a client have in common. */
static int set_up(const struct kvs_client *c, CURL *easy)
{
    SET(easy, CURLOPT_PROTOCOLS_STR, "http,https");
    SET(easy, CURLOPT_NOPROXY, "*"); /* ignores proxies in the environment, too */
    SET(easy, CURLOPT_NOSIGNAL, 1L);
    SET(easy, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    SET(easy, CURLOPT_OPENSOCKETFUNCTION, open_socket);
    SET(easy, CURLOPT_DNS_CACHE_TIMEOUT, 1L); /* a server may come back with another address */
#if LIBCURL_VERSION_NUM >= 0x075700
    SET(easy, CURLOPT_QUICK_EXIT, 1L); /* kvs_client_free does not wait for name servers */
    /* The CA file may change. A libcurl that has no such cache refuses the option. */
    (void)curl_easy_setopt(easy, CURLOPT_CA_CACHE_TIMEOUT, 0L);
#endif
    SET(easy, CURLOPT_WRITEFUNCTION, on_body);
    SET(easy, CURLOPT_HEADERFUNCTION, on_header);
    if (c->ca_file != NULL) {
        SET(easy, CURLOPT_CAINFO, c->ca_file);
        /* Otherwise the CAs of the system would be trusted, too. */
        SET(easy, CURLOPT_CAPATH, NULL);
    }
    if (c->cert_file != NULL) {
        SET(easy, CURLOPT_SSLCERT, c->cert_file);
        SET(easy, CURLOPT_SSLKEY, c->key_file == NULL ? c->cert_file : c->key_file);
    }
    return 0;
}

CURL *wire_easy(const struct kvs_client *c)
{
    CURL *easy = curl_easy_init();

    if (easy != NULL && set_up(c, easy) != 0) {
        curl_easy_cleanup(easy);
        easy = NULL;
    }
    return easy;
}

static CURL *easy_get(struct kvs_client *c)
{
    return c->wire.idle_count > 0 ? c->wire.idle[--c->wire.idle_count] : wire_easy(c);
}

static void easy_put(struct kvs_client *c, CURL *easy)
{
    struct wire *w = &c->wire;

    if (w->idle_count == w->idle_cap) {
        uint32_t cap = w->idle_cap == 0 ? 16 : w->idle_cap * 2;
        CURL **more = realloc(w->idle, cap * sizeof(CURL *));

        if (more == NULL) {
            curl_easy_cleanup(easy);
            return;
        }
        w->idle = more;
        w->idle_cap = cap;
    }
    w->idle[w->idle_count++] = easy;
}

/* Keeps libcurl from using connections that a NAT may have forgotten: those that are old, and those
 * that were already idle when another one turned out to be silent. */
static int set_reuse(const struct call *call, CURL *easy)
{
    uint64_t silent_ms = call->asked->silent_ms, idle_ms = wire_now_ms() - silent_ms;
    long is_once = (call->flags & CALL_FRESH) != 0;

    idle_ms = silent_ms == 0 || idle_ms > CLIENT_IDLE_MS_MAX ? CLIENT_IDLE_MS_MAX : idle_ms;
    SET(easy, CURLOPT_MAXAGE_CONN, idle_ms < 1000 ? 1L : (long)(idle_ms / 1000));
    SET(easy, CURLOPT_FRESH_CONNECT, is_once || call->silent_before ? 1L : 0L);
    SET(easy, CURLOPT_FORBID_REUSE, is_once); /* otherwise idle connections would pile up */
    return 0;
}

static int set_request(const struct call *call, CURL *easy)
{
    uint64_t now = wire_now_ns();
    uint64_t timeout_ms =
        1 + (call->try_due_ns > now ? (call->try_due_ns - now) / CLIENT_NS_PER_MS : 0);
    uint64_t connect_ms = timeout_ms / 2 + 1; /* includes the TLS handshake */

    /* The path must not be normalized, because "." and ".." are valid keys. */
    SET(easy, CURLOPT_URL, call->asked->url);
    SET(easy, CURLOPT_REQUEST_TARGET, call->path);
    if (call->body.ptr == NULL) {
        SET(easy, CURLOPT_HTTPGET, 1L);
    } else {
        SET(easy, CURLOPT_POST, 1L);
        SET(easy, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)call->body.len);
        SET(easy, CURLOPT_POSTFIELDS, call->body.ptr);
    }
    SET(easy, CURLOPT_CUSTOMREQUEST, call->verb);
    SET(easy, CURLOPT_NOBODY, strcmp(call->verb, "HEAD") == 0 ? 1L : 0L);
    SET(easy, CURLOPT_HTTPHEADER, call->sent_headers);
    SET(easy, CURLOPT_TIMEOUT_MS, (long)timeout_ms);
    SET(easy, CURLOPT_CONNECTTIMEOUT_MS,
        (long)(connect_ms > CONNECT_MS_MAX ? CONNECT_MS_MAX : connect_ms));
    SET(easy, CURLOPT_CONNECT_ONLY, call->opens ? 1L : 0L);
    SET(easy, CURLOPT_PRIVATE, call);
    SET(easy, CURLOPT_OPENSOCKETDATA, call);
    SET(easy, CURLOPT_PREREQFUNCTION, on_request);
    SET(easy, CURLOPT_PREREQDATA, call);
    SET(easy, CURLOPT_WRITEDATA, call);
    SET(easy, CURLOPT_HEADERDATA, call);
    SET(easy, CURLOPT_ERRORBUFFER, call->why);
    return set_reuse(call, easy);
}

int wire_begin(struct call *call)
{
    struct kvs_client *c = call->client;
    CURL *easy = easy_get(c);

    if (easy == NULL) {
        return KVS_ENOMEM;
    }
    if (set_request(call, easy) != 0 || curl_multi_add_handle(c->wire.multi, easy) != CURLM_OK) {
        curl_easy_cleanup(easy);
        return KVS_ENOMEM;
    }
    call->easy = easy;
    return 0;
}

int wire_send(struct call *call, uint64_t timeout_ms)
{
    call->why[0] = '\0';
    call->silent_before = call->timed_out;
    call->headed = call->sent = call->timed_out = 0;
    call->addresses = ADDRESSES_READY;
    call->began_ns = wire_now_ns();
    call->try_due_ns = call->began_ns + timeout_ms * CLIENT_NS_PER_MS;
    token_refresh(call->client, call->began_ns);
    return mux_takes(call) && mux_send(call) == 0 ? 0 : wire_send_alone(call);
}

int wire_send_alone(struct call *call)
{
    if (!queue_admit(call)) {
        return 0;
    }
    call_headers_of_try(call);
    return call->no_memory ? KVS_ENOMEM : plain_takes(call) ? plain_send(call) : wire_begin(call);
}

void wire_cancel(struct call *call)
{
    mux_leave(call);
    plain_leave(call);
    if (call->easy != NULL) {
        (void)curl_multi_remove_handle(call->client->wire.multi, call->easy);
        (void)curl_easy_setopt(call->easy, CURLOPT_ERRORBUFFER, NULL);
        easy_put(call->client, call->easy);
        call->easy = NULL;
    }
}

/* ---- the end of an attempt ------------------------------------------------------------------- */

void wire_lose(struct call *call)
{
    call->facts = (struct facts){.end = call->sent ? TRY_LOST : TRY_NOT_SENT};
    wire_cancel(call);
    call_ended(call);
}

void wire_go_on(struct call *call, int rc)
{
    if (rc != 0) {
        call->no_memory = 1;
        (void)snprintf(call->why, sizeof call->why, "out of memory");
        wire_lose(call);
    }
}

static void no_answer(struct call *call)
{
    call->timed_out = 1;
    (void)snprintf(call->why, sizeof call->why, "no response within %llu ms",
                   (unsigned long long)((wire_now_ns() - call->began_ns) / CLIENT_NS_PER_MS));
}

/* Describes why there was no response: "connection refused", "no response within 3000 ms", or
 * libcurl's message. */
static void explain(struct call *call, CURLcode code)
{
    long os_errno = 0;

    (void)curl_easy_getinfo(call->easy, CURLINFO_OS_ERRNO, &os_errno);
    if (code == CURLE_OPERATION_TIMEDOUT) {
        no_answer(call);
    } else if (code == CURLE_COULDNT_CONNECT && os_errno != 0) {
        (void)snprintf(call->why, sizeof call->why, "%s", strerror((int)os_errno));
        call->why[0] = ascii_lower(call->why[0]); /* like all messages */
    } else if (call->why[0] == '\0') {
        (void)snprintf(call->why, sizeof call->why, "%s", curl_easy_strerror(code));
    }
}

static void facts_of(struct call *call, CURLcode code)
{
    struct facts *f = &call->facts;
    long status = 0;

    *f = (struct facts){.end = TRY_ANSWERED};
    (void)curl_easy_getinfo(call->easy, CURLINFO_RESPONSE_CODE, &status);
    f->status = (int32_t)status;
    if (code == CURLE_OK && !call->headed) {
        /* libcurl reports no error if the connection was closed within the headers. */
        code = CURLE_GOT_NOTHING;
        (void)snprintf(call->why, sizeof call->why, "the response was cut off");
    }
    /* If too_big or no_memory is set, this client has stopped reading, which is no error of the
     * connection. */
    if (code != CURLE_OK && !call->too_big && !call->no_memory) {
        f->end = call->sent ? TRY_LOST : TRY_NOT_SENT;
        f->status = 0;
        f->hopeless = code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CERTPROBLEM ||
                      code == CURLE_SSL_CACERT_BADFILE;
        explain(call, code);
    }
}

int wire_take_socket(const struct kvs_client *c, CURL *easy)
{
    curl_socket_t fd = CURL_SOCKET_BAD;
    int own;

    (void)curl_easy_getinfo(easy, CURLINFO_ACTIVESOCKET, &fd);
    own = fd == CURL_SOCKET_BAD ? -1 : fcntl(fd, F_DUPFD_CLOEXEC, 0);
    /* The connection continues to be used with a copy of the descriptor, so the original one must
     * cause no more events. */
    (void)epoll_ctl(c->wire.epoll, EPOLL_CTL_DEL, fd, NULL);
    return own;
}

/* Repeats a transfer within the same attempt. */
static void begin_again(struct call *call)
{
    int opens = call->opens;

    wire_cancel(call);
    kvs_buf_clear(&call->record->body);
    call->why[0] = '\0';
    call->headed = call->sent = call->timed_out = 0;
    call->opens = opens;
    wire_go_on(call, wire_begin(call));
}

static void try_done(struct call *call, CURLcode code)
{
    if (call->opens && code == CURLE_OK) {
        int fd = wire_take_socket(call->client, call->easy);

        wire_cancel(call);
        plain_opened(call, fd);
        return;
    }
    facts_of(call, code);
    if (address_try_another(call)) {
        begin_again(call);
        return;
    }
    wire_cancel(call);
    call_ended(call);
}

static void collect(struct kvs_client *c)
{
    CURLMsg *msg;
    int left;

    while ((msg = curl_multi_info_read(c->wire.multi, &left)) != NULL) {
        CURLcode code = msg->data.result;
        struct call *call = NULL;

        if (msg->msg == CURLMSG_DONE && !mux_opened(c, msg->easy_handle, code) &&
            curl_easy_getinfo(msg->easy_handle, CURLINFO_PRIVATE, &call) == CURLE_OK) {
            try_done(call, code);
        }
    }
}

/* ---- timeouts -------------------------------------------------------------------------------- */

void wire_watch(const struct call *call)
{
    struct wire *w = &call->client->wire;

    w->try_due_ns = call->try_due_ns < w->try_due_ns ? call->try_due_ns : w->try_due_ns;
}

/* Ends the attempts that have timed out. */
static void expire(struct kvs_client *c, uint64_t now_ns)
{
    struct call *call, *next;

    if (now_ns < c->wire.try_due_ns) {
        return;
    }
    c->wire.try_due_ns = NEVER;
    for (call = c->flying; call != NULL; call = next) {
        int is_queued = call->state == CALL_QUEUED;

        next = call->next;
        if (call->link == NULL && call->conn == NULL && !is_queued && !call->opens) {
            continue; /* libcurl checks its timeout */
        }
        if (call->try_due_ns <= now_ns && is_queued) {
            call_choose_again(call); /* which finds that the deadline has passed */
        } else if (call->try_due_ns <= now_ns) {
            no_answer(call);
            wire_lose(call);
            next = c->flying; /* start again, because calls may have been added or removed */
        } else {
            wire_watch(call);
        }
    }
}

uint64_t wire_due_ns(const struct kvs_client *c)
{
    return c->wire.curl_due_ns < c->wire.try_due_ns ? c->wire.curl_due_ns : c->wire.try_due_ns;
}

void wire_turn(struct kvs_client *c, int timeout_ms)
{
    struct epoll_event events[EVENTS_MAX];
    int running, n;

    mux_flush(c);
    n = epoll_wait(c->wire.epoll, events, EVENTS_MAX, timeout_ms);
    for (int i = 0; i < n; i++) {
        int what =
            ((events[i].events & (uint32_t)EPOLLIN) != 0 ? CURL_CSELECT_IN : 0) |
            ((events[i].events & (uint32_t)EPOLLOUT) != 0 ? CURL_CSELECT_OUT : 0) |
            ((events[i].events & (uint32_t)(EPOLLERR | EPOLLHUP)) != 0 ? CURL_CSELECT_ERR : 0);
        uint64_t tag = events[i].data.u64, times;

        if ((tag & TAGS) == TAG_CONN) {
            plain_event((struct conn *)(uintptr_t)tag);
        } else if ((tag & TAGS) == TAG_LINK) {
            mux_event((struct link *)(uintptr_t)(tag - TAG_LINK));
        } else if (tag == tag_fd(c->wire.wake)) {
            (void)eventfd_read(c->wire.wake, &times);
        } else if (tag != tag_fd(c->wire.timer)) {
            (void)curl_multi_socket_action(c->wire.multi, (int)(tag >> 2), what, &running);
        } else if (read(c->wire.timer, &times, sizeof times) == (ssize_t)sizeof times) {
            c->wire.armed_ns = NEVER;
        }
    }
    if (c->wire.curl_due_ns <= wire_now_ns()) {
        c->wire.curl_due_ns = NEVER;
        (void)curl_multi_socket_action(c->wire.multi, CURL_SOCKET_TIMEOUT, 0, &running);
    }
    collect(c);
    expire(c, wire_now_ns());
    queue_serve(c);
    plain_sweep(c);
    mux_sweep(c);
}

/* ---- life cycle ------------------------------------------------------------------------------ */

static int watch_input(const struct wire *w, int fd)
{
    struct epoll_event e = {.events = EPOLLIN, .data.u64 = tag_fd(fd < 0 ? 0 : fd)};

    return fd < 0 ? -1 : epoll_ctl(w->epoll, EPOLL_CTL_ADD, fd, &e);
}

static int bytes_waiting(int fd)
{
    int count = -1;

    return ioctl(fd, FIONREAD, &count) == 0 ? count : -1;
}

/* A multi handle has a pair of sockets for curl_multi_wakeup, which older versions of libcurl leave
 * open in programs that this one starts. It does not name them, but they get the lowest free
 * numbers, and a wakeup proves that no other thread has taken those. */
static CURLM *multi_new(int any_fd)
{
    int first = fcntl(any_fd, F_DUPFD_CLOEXEC, 0), second = fcntl(any_fd, F_DUPFD_CLOEXEC, 0);
    CURLM *multi;

    (void)close(first); /* -1 does no harm */
    (void)close(second);
    multi = curl_multi_init();
    if (multi != NULL && bytes_waiting(first) == 0 && curl_multi_wakeup(multi) == CURLM_OK &&
        bytes_waiting(first) == 1) {
        (void)fcntl(first, F_SETFD, FD_CLOEXEC);
        (void)fcntl(second, F_SETFD, FD_CLOEXEC);
    }
    return multi;
}

int wire_open(struct kvs_client *c, struct kvs_error *err)
{
    struct wire *w = &c->wire;

    w->armed_ns = w->curl_due_ns = w->try_due_ns = NEVER;
    w->epoll = epoll_create1(EPOLL_CLOEXEC);
    w->timer = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC);
    w->wake = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    if (w->epoll < 0 || watch_input(w, w->timer) != 0 || watch_input(w, w->wake) != 0) {
        return kvs_err_os(err, errno, "cannot open a descriptor to wait on");
    }
    w->multi = multi_new(w->epoll);
    if (w->multi == NULL) {
        return kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    (void)curl_multi_setopt(w->multi, CURLMOPT_SOCKETFUNCTION, on_socket);
    (void)curl_multi_setopt(w->multi, CURLMOPT_SOCKETDATA, c);
    (void)curl_multi_setopt(w->multi, CURLMOPT_TIMERFUNCTION, on_timer);
    (void)curl_multi_setopt(w->multi, CURLMOPT_TIMERDATA, c);
    (void)curl_multi_setopt(w->multi, CURLMOPT_MAXCONNECTS, CONNECTIONS_KEPT);
    return 0;
}

static void close_descriptors(struct wire *w)
{
    int *fds[] = {&w->epoll, &w->timer, &w->wake};

    for (size_t i = 0; i < KVS_ARRAY_COUNT(fds); i++) {
        if (*fds[i] >= 0) {
            (void)close(*fds[i]);
            *fds[i] = -1;
        }
    }
}

void wire_disown(struct kvs_client *c)
{
    /* The handles of libcurl are never freed: it would end the parent's TLS sessions, and wait for
     * threads that do not exist here. This keeps them reachable, for leak checkers. */
    static CURLM *_Atomic inherited;

    atomic_store_explicit(&inherited, c->wire.multi, memory_order_relaxed);
    c->wire.multi = NULL;
    for (struct call *call = c->flying; call != NULL; call = call->next) {
        call->easy = NULL;
    }
    mux_disown(c);
    close_descriptors(&c->wire);
}

void wire_close(struct kvs_client *c)
{
    struct wire *w = &c->wire;

    mux_close(c);
    plain_close(c);
    kvs_buf_fini(&w->request);
    kvs_buf_init(&w->request, &client_heap, &client_memory);
    while (w->idle_count > 0) {
        curl_easy_cleanup(w->idle[--w->idle_count]);
    }
    free(w->idle);
    w->idle = NULL;
    w->idle_cap = 0;
    (void)curl_multi_cleanup(w->multi);
    w->multi = NULL;
    close_descriptors(w);
}
