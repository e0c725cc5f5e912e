/* SPDX-License-Identifier: MIT
 *
 * A connection: its states and buffers; see conn.h.
 *
 * Large replies go from the response straight to the socket. When that is full, the connection
 * pauses, so that its output stays small. But some clients send a whole pipeline before they read
 * any reply. So if nothing is read for a moment, it goes on executing while its output grows, up to
 * OUTPUT_MAX, or less if all connections together have too much. Beyond OUTPUT_MAX it only takes
 * the rest of the pipeline, so that the client can begin to read. */
#include <errno.h>

#include "conn.h"

#define OUTPUT_MAX      (253u << 20) /* the last replies must not double its buffer */
#define KEPT_SIZE_MAX   (256u << 10) /* a larger buffer is freed as soon as it is empty */
#define DIRECT_SIZE_MIN (32u << 10)
#define LARGE_REPLY     (1u << 20)
#define PAUSE_MS        20u

void conn_state_set(struct conn *c, enum conn_state to)
{
    static const uint32_t ALLOWED[] = {
        [CONN_HANDSHAKE] = 1u << CONN_READY | 1u << CONN_DEAD,
        [CONN_READY] = 1u << CONN_BUSY | 1u << CONN_CLOSING | 1u << CONN_DEAD,
        [CONN_BUSY] = 1u << CONN_READY | 1u << CONN_CLOSING | 1u << CONN_DEAD,
        [CONN_CLOSING] = 1u << CONN_DEAD,
        [CONN_DEAD] = 0,
    };

    KVS_ASSERT(c->hub->host, (ALLOWED[c->state] & 1u << to) != 0);
    c->state = to;
}

/* ---- buffers --------------------------------------------------------------------------------- */

int conn_weigh(struct conn *c)
{
    struct weight w = {.size = c->lent.size};
    size_t unread;

    weigh(&w, &c->in);
    weigh(&w, &c->output);
    weigh(&w, &c->muted);
    weigh(&w, &c->authorization);
    weigh(&w, &c->who);
    weigh(&w, &c->name);
    gaps_weigh(&c->gaps, &w);
    c->ops->weigh(c, &w);
    /* What is lent was counted when it was made. */
    kvs_reserve_anyway(c->hub->host, &c->room.output,
                       c->output.len - c->sent + c->gaps.pieces.len + w.replies);
    backlog_count(c);
    w.size -= c->backlog;
    unread = c->lent.rest.len + c->output.len - c->sent > READ_SIZE ? w.size : 0;
    if (unread != c->unread) {
        (void)atomic_fetch_add_explicit(&c->hub->resp->unread_bytes, unread - c->unread,
                                        memory_order_relaxed);
        c->unread = unread;
    }
    if (w.size != c->counted) {
        (void)atomic_fetch_add_explicit(&c->hub->resp->buffer_bytes, w.size - c->counted,
                                        memory_order_relaxed);
        c->counted = w.size;
    }
    return !w.failed;
}

int buffers_are_full(const struct conn *c)
{
    const struct resp *r = c->hub->resp;

    return atomic_load_explicit(&r->buffer_bytes, memory_order_relaxed) +
               atomic_load_explicit(&r->backlog_bytes, memory_order_relaxed) >
           r->conf->buffers_size_max;
}

int buffers_have_room(const struct conn *c, size_t size)
{
    const struct resp *r = c->hub->resp;
    uint64_t all = atomic_load_explicit(&r->buffer_bytes, memory_order_relaxed);
    uint64_t unread = atomic_load_explicit(&r->unread_bytes, memory_order_relaxed);

    return all + size <= r->conf->buffers_size_max + unread;
}

int conn_is_congested(const struct conn *c)
{
    size_t waiting = c->lent.rest.len + c->output.len - c->sent;

    return waiting > READ_SIZE && (waiting > OUTPUT_MAX || buffers_are_full(c) ||
                                   !kvs_memory_is_spare(c->hub->host, KVS_FOR_OUTPUT, READ_SIZE));
}

/* Congestion stops only the next command of a connection, so each could still hold one reply. The
 * limit is doubled because buffers double: clients that were stopped in time get no error. */
int reply_is_too_much(const struct conn *c, size_t len)
{
    const struct resp *r = c->hub->resp;

    return len > LARGE_REPLY && atomic_load_explicit(&r->buffer_bytes, memory_order_relaxed) / 2 >
                                    r->conf->buffers_size_max;
}

void buffer_compact(struct kvs_buf *b, size_t *used)
{
    if (*used < b->len - *used) {
        return;
    }
    kvs_buf_drop(b, *used);
    *used = 0;
    if (b->len == 0 && b->cap > KEPT_SIZE_MAX) {
        kvs_buf_fini(b);
    }
}

void buffer_shrink(struct kvs_buf *b)
{
    struct kvs_buf small;

    if (b->cap <= KEPT_SIZE_MAX || b->len > b->cap / 4 || b->failed) {
        return;
    }
    kvs_buf_init(&small, b->host, b->tag);
    kvs_buf_append(&small, b->ptr, b->len);
    if (!small.failed) {
        kvs_buf_fini(b);
        *b = small;
    }
}

/* ---- life cycle ------------------------------------------------------------------------------ */

void conn_hold(struct conn *c)
{
    c->holds++;
}

void conn_release(struct conn *c)
{
    if (--c->holds > 0) {
        return;
    }
    KVS_ASSERT(c->hub->host, c->state == CONN_DEAD);
    kvs_buf_fini(&c->in);
    kvs_buf_fini(&c->output);
    kvs_buf_fini(&c->muted);
    kvs_buf_fini(&c->authorization);
    kvs_buf_fini(&c->who);
    kvs_buf_fini(&c->name);
    (void)conn_weigh(c);
    kvs_reserve_anyway(c->hub->host, &c->room.output, 0);
    room_end(c);
    c->ops->free(c);
}

void conn_detach(struct conn *c)
{
    if (c->watch != NULL) {
        c->hub->host->watch_stop(c->hub->host->ctx, c->watch);
        c->watch = NULL;
    }
    LIST_REMOVE(c, others);
}

void conn_close(struct conn *c)
{
    struct resp *r = c->hub->resp;

    if (c->state == CONN_DEAD) {
        return;
    }
    conn_detach(c);
    kvs_timer_end(r->host, &c->pause);
    socket_close(c);
    conn_state_set(c, CONN_DEAD);
    atomic_store_explicit(&c->is_gone, 1, memory_order_relaxed);
    c->ops->end(c);
    kvs_buf_fini(&c->output);
    loan_end(c);
    room_end(c);
    c->sent = 0;
    (void)conn_weigh(c);
    (void)atomic_fetch_sub_explicit(&r->conn_count, 1, memory_order_relaxed);
    r->host->metric_add(r->host->ctx, r->connections, -1);
    c->holds--; /* that of the socket */
}

void conn_refuse(struct conn *c, const char *error)
{
    if (c->state != CONN_READY && c->state != CONN_BUSY) {
        return;
    }
    if (error != NULL) {
        reply_line(&c->out, '-', kvs_slice_str(error));
    }
    /* If a part has run out of memory, replies may be missing, and the output must not be sent. */
    c->output.failed |= !conn_weigh(c);
    conn_state_set(c, CONN_CLOSING);
    c->ops->end(c);
    room_end(c);
}

void conn_dismiss(struct conn *c)
{
    c->is_dismissed = 1;
    c->is_interrupted = 1; /* its client may be sending the next command */
    conn_wake(c);
}

/* ---- sending and receiving ------------------------------------------------------------------- */

static void send_output(struct conn *c)
{
    while (c->sent < c->output.len) {
        struct kvs_slice *lent = &c->lent.rest;
        ssize_t n = lent->len > 0
                        ? socket_send(c, lent->ptr, lent->len)
                        : socket_send(c, c->output.ptr + c->sent, c->output.len - c->sent);

        if (n <= 0) {
            if (n == 0 || (errno != EAGAIN && errno != EINTR)) {
                conn_close(c);
            }
            break;
        }
        if (lent->len == 0) {
            c->sent += (size_t)n;
        } else if ((size_t)n < lent->len) {
            *lent = kvs_slice(lent->ptr + n, lent->len - (size_t)n);
        } else {
            loan_end(c);
        }
        c->transmitted += (size_t)n;
        c->stalled_ms = 0;
    }
    buffer_compact(&c->output, &c->sent);
    if (c->output.len == 0) {
        c->reads_late = 0;
        kvs_timer_end(c->hub->host, &c->pause);
    }
    if (c->is_pushed_to && c->output.len == 0 && !c->output.failed && !c->gaps.is_open) {
        c->is_pushed_to = 0;
        kvs_buf_fini(&c->output); /* there may be thousands of them */
    }
}

static void on_pause_over(void *arg)
{
    struct conn *c = arg;

    c->pause = NULL;
    c->reads_late = 1;
    conn_wake(c);
}

/* Removes what the socket takes. An error shows when the rest is sent. */
static void send_some(struct conn *c, struct kvs_slice *bytes)
{
    for (ssize_t n; bytes->len > 0 && (n = socket_send(c, bytes->ptr, bytes->len)) > 0;) {
        *bytes = kvs_slice(bytes->ptr + n, bytes->len - (size_t)n);
        c->transmitted += (size_t)n;
        c->stalled_ms = 0;
    }
}

void conn_reply(struct conn *c, struct kvs_slice replies, struct loan *loan)
{
    const struct kvs_host *host = c->hub->host;
    struct kvs_slice earlier;

    if (replies.len < DIRECT_SIZE_MIN || c->out.buf != &c->output || c->output.failed) {
        kvs_buf_append(c->out.buf, replies.ptr, replies.len);
        return;
    }
    earlier =
        kvs_slice(c->output.len == 0 ? NULL : c->output.ptr + c->sent, c->output.len - c->sent);
    if (c->lent.loan == NULL) {
        send_some(c, &earlier);
    }
    c->sent = c->output.len - earlier.len;
    if (earlier.len == 0) {
        c->output.len = c->sent = 0;
        send_some(c, &replies);
        if (replies.len >= LOAN_SIZE_MIN && loan != NULL) {
            loan_take(c, loan, &replies);
        }
    }
    kvs_buf_append(&c->output, replies.ptr, replies.len);
    if (replies.len > 0 && !c->reads_late && c->pause == NULL) {
        c->pause = host->timer_start(host->ctx, PAUSE_MS, 0, on_pause_over, c);
    }
}

void conn_flush_weighed(struct conn *c)
{
    size_t cap = c->output.cap + c->lent.size;

    send_output(c);
    if (c->output.cap + c->lent.size != cap || c->backlog > 0 ||
        c->room.output.bytes >= KVS_BUDGET_SMALL) {
        (void)conn_weigh(c);
    }
}

void conn_flush(struct conn *c)
{
    if (c->state != CONN_DEAD && conn_weigh(c)) {
        conn_flush_weighed(c);
    }
}

void conn_receive(struct conn *c)
{
    ssize_t n = socket_recv(c, c->hub->scratch, READ_SIZE);

    if (n < 0 && errno != EAGAIN && errno != EINTR) {
        conn_close(c);
    } else if (n == 0) {
        c->has_ended = 1;
    } else if (n > 0 && c->state != CONN_CLOSING) {
        kvs_buf_append(&c->in, c->hub->scratch, (size_t)n);
        c->received += (size_t)n;
        c->heard_ms = c->hub->swept_ms;
    }
}

int conn_is_present(struct conn *c)
{
    if (!c->has_ended && c->in.len - c->in_at < READ_AHEAD_MAX) {
        conn_receive(c);
    }
    if (c->has_ended ||
        (c->state == CONN_BUSY && c->in.len > c->in_at && kvs_socket_has_ended(c->fd))) {
        conn_refuse(c, NULL);
    }
    return c->state == CONN_BUSY;
}

void conn_wake(struct conn *c)
{
    c->needs_pump = 1;
    if (!c->is_woken) {
        c->is_woken = 1;
        conn_hold(c);
        c->hub->host->defer(c->hub->host->ctx, &c->wake);
    }
}
