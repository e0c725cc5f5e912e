/* SPDX-License-Identifier: MIT
 *
 * Sends requests for items over plain HTTP without libcurl, which would take up most of the time of
 * such a request; see client_private.h.
 *
 * libcurl only opens the connection, since it handles names, addresses and errors. The connection
 * is then used here, for one request at a time. If a server sends a response that this file does
 * not support, libcurl is used for that server from then on. Only requests that may be repeated are
 * sent in this way: reads, and writes with an idempotency key. So if a server closes a kept
 * connection, the request is repeated on another one, as with libcurl. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "client_private.h"

#define BODY_SIZE_MAX (256u << 10) /* beside a larger body, the time of libcurl does not matter */

struct conn {
    struct conn *next, **at; /* links in `idle` of its server, or in `closed` */
    struct kvs_client *client;
    struct server *server;
    struct call *call; /* the call that uses the connection, or NULL */
    int fd;            /* -1 if it was closed */
    int kept;          /* it has been used before */
    uint64_t idle_since_ms;
    struct kvs_slice unsent; /* the end of the body of the call */
    struct reply reply;
};

/* The connections to a server. */
struct plain {
    struct conn *idle;
    int odd; /* the server's responses are not supported here, so libcurl is used */
};

static struct plain *plain_of(struct server *s)
{
    if (s->plain == NULL) {
        s->plain = calloc(1, sizeof *s->plain);
    }
    return s->plain;
}

/* ---- connections ----------------------------------------------------------------------------- */

static void conn_unlink(struct conn *k)
{
    if (k->at != NULL) {
        *k->at = k->next;
        if (k->next != NULL) {
            k->next->at = k->at;
        }
        k->at = NULL;
    }
}

static void conn_link(struct conn **list, struct conn *k)
{
    k->next = *list;
    k->at = list;
    if (k->next != NULL) {
        k->next->at = &k->next;
    }
    *list = k;
}

/* Closes a connection. Its memory is kept until the end of client_turn, because there may still be
 * an event for it. */
static void conn_close(struct conn *k)
{
    conn_unlink(k);
    wire_close_socket(k->client, k->fd);
    k->fd = -1;
    if (k->call != NULL) {
        k->call->conn = NULL;
        k->call = NULL;
    }
    conn_link(&k->client->wire.closed, k);
}

static void conn_rest(struct conn *k)
{
    k->call->conn = NULL;
    k->call = NULL;
    k->kept = 1;
    k->idle_since_ms = wire_now_ms();
    conn_link(&k->server->plain->idle, k);
}

/* Creates a connection, which owns fd. Returns NULL if out of memory. */
static struct conn *conn_new(struct kvs_client *c, struct server *s, int fd)
{
    struct conn *k = calloc(1, sizeof *k);
    struct epoll_event e = {.events = EPOLLIN, .data.u64 = wire_tag_conn(k)};

    if (k == NULL || epoll_ctl(c->wire.epoll, EPOLL_CTL_ADD, fd, &e) != 0) {
        (void)close(fd);
        free(k);
        return NULL;
    }
    k->client = c;
    k->server = s;
    k->fd = fd;
    kvs_buf_init(&k->reply.head, &client_heap, &client_memory);
    return k;
}

void plain_sweep(struct kvs_client *c)
{
    struct conn *k = c->wire.closed, *next;

    c->wire.closed = NULL;
    for (; k != NULL; k = next) {
        next = k->next;
        kvs_buf_fini(&k->reply.head);
        free(k);
    }
}

/* ---- requests -------------------------------------------------------------------------------- */

int plain_takes(const struct call *call)
{
    const struct server *s = call->asked;

    int is_for_items =
        call->partition_key.ptr != NULL || (call->table != NULL && call->read != NULL);

    return is_for_items && (call->flags & CALL_FRESH) == 0 && call->body.len <= BODY_SIZE_MAX &&
           strncmp(s->url, "http://", 7) == 0 && (s->plain == NULL || !s->plain->odd);
}

static void write_head(struct kvs_buf *b, const struct call *call)
{
    kvs_buf_clear(b);
    kvs_buf_append_str(b, call->verb);
    kvs_buf_append_str(b, " ");
    kvs_buf_append_str(b, call->path);
    kvs_buf_append_str(b, " HTTP/1.1\r\nHost: ");
    kvs_buf_append_str(b, call->asked->url + strlen("http://"));
    kvs_buf_append_str(b, "\r\n");
    for (const struct curl_slist *h = call->sent_headers; h != NULL; h = h->next) {
        size_t len = strlen(h->data);

        /* Headers without a value are instructions for libcurl. */
        if (strcmp(h->data + len - 2, ": ") != 0) {
            kvs_buf_append(b, h->data, len);
            kvs_buf_append_str(b, "\r\n");
        }
    }
    if (call->body.ptr != NULL) {
        kvs_buf_printf(b, "Content-Length: %zu\r\n\r\n", call->body.len);
    } else {
        kvs_buf_append_str(b, "\r\n");
    }
}

/* Sets the events to wait for. Returns 0 or -1. */
static int conn_watch(struct conn *k)
{
    struct epoll_event e = {.events = k->unsent.len > 0 ? EPOLLIN | EPOLLOUT : EPOLLIN,
                            .data.u64 = wire_tag_conn(k)};

    return epoll_ctl(k->client->wire.epoll, EPOLL_CTL_MOD, k->fd, &e);
}

/* Sends the head, and as much of the body as the kernel takes. Returns 0 or -1. */
static int send_first(struct conn *k, const struct kvs_buf *head, struct kvs_slice body)
{
    struct iovec pieces[] = {{head->ptr, head->len}, {(void *)(uintptr_t)body.ptr, body.len}};
    ssize_t n = sendmsg(k->fd, &(struct msghdr){.msg_iov = pieces, .msg_iovlen = 2},
                        MSG_NOSIGNAL | MSG_DONTWAIT);

    if (n < (ssize_t)head->len) {
        return -1;
    }
    k->unsent.len = head->len + body.len - (size_t)n;
    if (k->unsent.len == 0) {
        return 0;
    }
    k->unsent.ptr = body.ptr + body.len - k->unsent.len;
    return conn_watch(k);
}

/* If the connection has failed, receiving notices that. A response may have arrived before. */
static void send_rest(struct conn *k)
{
    ssize_t n = send(k->fd, k->unsent.ptr, k->unsent.len, MSG_NOSIGNAL | MSG_DONTWAIT);

    if (n > 0) {
        k->unsent = kvs_slice(k->unsent.ptr + n, k->unsent.len - (size_t)n);
    }
    if (k->unsent.len == 0) {
        (void)conn_watch(k); /* changing a registration needs no memory, so it cannot fail */
    }
}

/* Sends the request of a call. Returns 0 if that was not possible; the connection is then
 * closed. */
static int conn_ask(struct conn *k, struct call *call)
{
    struct kvs_buf *b = &k->client->wire.request;

    conn_unlink(k);
    write_head(b, call);
    if ((k->kept && wire_now_ms() - k->idle_since_ms > CLIENT_IDLE_MS_MAX) || b->failed ||
        send_first(k, b, call->body) != 0) {
        conn_close(k);
        return 0;
    }
    reply_clear(&k->reply);
    call->sent = 1;
    k->call = call;
    call->conn = k;
    wire_watch(call);
    return 1;
}

void plain_leave(struct call *call)
{
    if (call->conn != NULL) {
        conn_close(call->conn);
    }
    call->opens = 0;
}

void plain_forget(struct server *s)
{
    while (s->plain != NULL && s->plain->idle != NULL) {
        conn_close(s->plain->idle);
    }
}

int plain_send(struct call *call)
{
    struct plain *p = plain_of(call->asked);

    if (p == NULL) {
        return KVS_ENOMEM;
    }
    while (p->idle != NULL) {
        if (conn_ask(p->idle, call)) {
            return 0;
        }
    }
    call->opens = 1;
    wire_watch(call);
    if (wire_begin(call) != 0) {
        plain_leave(call);
        return KVS_ENOMEM;
    }
    return 0;
}

/* ---- responses ------------------------------------------------------------------------------- */

void plain_opened(struct call *call, int fd)
{
    struct conn *k = fd < 0 ? NULL : conn_new(call->client, call->asked, fd);

    if (k == NULL || !conn_ask(k, call)) {
        wire_go_on(call, wire_begin(call));
    }
}

static void answered(struct conn *k)
{
    struct call *call = k->call;

    call->facts = (struct facts){.end = TRY_ANSWERED, .status = k->reply.status};
    if (k->reply.keeps && k->unsent.len == 0) {
        conn_rest(k);
    } else {
        conn_close(k);
    }
    call_ended(call);
}

void plain_event(struct conn *k)
{
    struct kvs_client *c = k->client;
    struct call *call = k->call;
    struct server *s = k->server;
    enum reply_state state;
    ssize_t n;

    if (k->fd < 0) {
        return;
    }
    if (k->unsent.len > 0) {
        send_rest(k);
    }
    n = recv(k->fd, c->wire.in, sizeof c->wire.in, MSG_DONTWAIT);
    if (n < 0 && (errno == EAGAIN || errno == EINTR)) {
        return;
    }
    if (call == NULL) { /* the server has closed it, or sent something that was not requested */
        conn_close(k);
        return;
    }
    if (n <= 0 && k->kept && !k->reply.headed && k->reply.head.len == 0) {
        conn_close(k);
        wire_doubt(call);
        wire_go_on(call, plain_send(call));
        return;
    }
    if (n <= 0) {
        (void)snprintf(call->why, sizeof call->why, "%s",
                       n == 0 ? "the response was cut off" : strerror(errno));
        wire_lose(call);
        return;
    }
    state = reply_take(&k->reply, call, kvs_slice(c->wire.in, (size_t)n));
    if (state == REPLY_WHOLE) {
        answered(k);
    } else if (state == REPLY_ODD) {
        s->plain->odd = 1;
        conn_close(k);
        wire_doubt(call);
        wire_go_on(call, wire_begin(call));
    }
}

void plain_close(struct kvs_client *c)
{
    for (uint32_t i = 0; i < c->map.server_count; i++) {
        plain_forget(c->map.servers[i]);
        free(c->map.servers[i]->plain);
        c->map.servers[i]->plain = NULL;
    }
    plain_sweep(c);
}
