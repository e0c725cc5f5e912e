/* SPDX-License-Identifier: MIT
 *
 * A connection: its states and buffers; see resp_private.h.
 *
 * Large replies go from the response straight to the socket. When that is full, the connection
 * pauses, so that its output stays small. But some clients send a whole pipeline before they read
 * any reply. So if nothing is read for a moment, it goes on executing while its output grows, up to
 * OUTPUT_MAX, or less if all connections together have too much. Beyond OUTPUT_MAX it only takes
 * the rest of the pipeline, so that the client can begin to read. */
#include <errno.h>
#include <stdio.h>

#include "resp_private.h"

#define OUTPUT_MAX      (256u << 20)
#define READ_AHEAD_MAX  (1u << 20)   /* input that is read while earlier commands are not done */
#define HELD_INPUT_MAX  (256u << 20) /* the same if they wait for the client to read */
#define KEPT_SIZE_MAX   (256u << 10) /* a larger buffer is freed as soon as it is empty */
#define STALL_MS        60000u       /* for a handshake, and for a client that must read */
#define BACKLOG_MS      2000u        /* the same for a subscriber with a large backlog */
#define DIRECT_SIZE_MIN (32u << 10)
#define LARGE_REPLY     (1u << 20)
#define PAUSE_MS        20u
#define TURN_NS         2000000u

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
    struct weight w = {0};

    weigh(&w, &c->in);
    weigh(&w, &c->output);
    weigh(&w, &c->muted);
    weigh(&w, &c->authorization);
    weigh(&w, &c->name);
    job_weigh(&c->job, &w);
    multi_weigh(&c->multi, &w);
    gaps_weigh(&c->gaps, &w);
    blocked_weigh(&c->blocked, &w);
    survey_weigh(&c->survey, &w);
    clearance_weigh(&c->clearance, &w);
    tracking_weigh(&c->tracking, &w);
    backlog_count(c);
    w.size -= c->backlog;
    if (w.size != c->counted) {
        (void)atomic_fetch_add_explicit(&c->hub->resp->buffer_bytes, w.size - c->counted,
                                        memory_order_relaxed);
        c->counted = w.size;
    }
    return !w.failed;
}

/* Backlogs count up to backlog_max. */
static int buffers_are_full(const struct conn *c, uint64_t backlog_max)
{
    const struct resp *r = c->hub->resp;
    uint64_t backlog = atomic_load_explicit(&r->backlog_bytes, memory_order_relaxed);

    return atomic_load_explicit(&r->buffer_bytes, memory_order_relaxed) +
               (backlog < backlog_max ? backlog : backlog_max) >
           r->conf->buffers_size_max;
}

int conn_is_congested(const struct conn *c)
{
    size_t waiting = c->output.len - c->sent;

    return waiting > READ_SIZE && (waiting > OUTPUT_MAX || buffers_are_full(c, UINT64_MAX));
}

/* Congestion stops only the next command of a connection, so each could still hold one reply. The
 * limit is doubled because buffers double: clients that were stopped in time get no error. */
int reply_is_too_much(const struct conn *c, size_t len)
{
    const struct resp *r = c->hub->resp;

    return len > LARGE_REPLY && atomic_load_explicit(&r->buffer_bytes, memory_order_relaxed) / 2 >
                                    r->conf->buffers_size_max;
}

/* Removes the bytes before *used, unless that means moving more than it frees. */
static void buffer_compact(struct kvs_buf *b, size_t *used)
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
    kvs_buf_fini(&c->name);
    (void)conn_weigh(c);
    kvs_free(c->hub->host, &resp_memory, c, sizeof *c);
}

/* No more commands are executed. */
static void parts_end(struct conn *c)
{
    blocked_end(c, BLOCKED_GONE);
    job_end(c);
    subscriber_end(c);
    tracking_abort(c);
    monitor_end(c);
    clearance_end(c);
    survey_end(c);
    multi_end(&c->multi);
    gaps_end(&c->gaps);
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
    parts_end(c);
    kvs_buf_fini(&c->output);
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
    parts_end(c);
}

/* ---- events ---------------------------------------------------------------------------------- */

static void events_set(struct conn *c, uint32_t events)
{
    if (events != c->events) {
        c->events = events;
        c->hub->host->watch_modify(c->hub->host->ctx, c->watch, events);
    }
}

static void send_output(struct conn *c)
{
    while (c->sent < c->output.len) {
        ssize_t n = socket_send(c, c->output.ptr + c->sent, c->output.len - c->sent);

        if (n <= 0) {
            if (n == 0 || (errno != EAGAIN && errno != EINTR)) {
                conn_close(c);
            }
            break;
        }
        c->sent += (size_t)n;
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
        c->stalled_ms = 0;
    }
}

void conn_reply(struct conn *c, struct kvs_slice replies)
{
    const struct kvs_host *host = c->hub->host;
    struct kvs_slice earlier;

    if (replies.len < DIRECT_SIZE_MIN || c->out.buf != &c->output || c->output.failed ||
        c->job.publishes.len > 0 || c->job.yield.len > 0) {
        kvs_buf_append(c->out.buf, replies.ptr, replies.len);
        return;
    }
    earlier =
        kvs_slice(c->output.len == 0 ? NULL : c->output.ptr + c->sent, c->output.len - c->sent);
    send_some(c, &earlier);
    c->sent = c->output.len - earlier.len;
    if (earlier.len == 0) {
        c->output.len = c->sent = 0;
        send_some(c, &replies);
    }
    kvs_buf_append(&c->output, replies.ptr, replies.len);
    if (replies.len > 0 && !c->reads_late && c->pause == NULL) {
        c->pause = host->timer_start(host->ctx, PAUSE_MS, 0, on_pause_over, c);
    }
}

void conn_flush(struct conn *c)
{
    if (c->state != CONN_DEAD && conn_weigh(c)) {
        send_output(c);
        (void)conn_weigh(c);
    }
}

static void receive(struct conn *c)
{
    ssize_t n = socket_recv(c, c->hub->scratch, READ_SIZE);

    if (n < 0 && errno != EAGAIN && errno != EINTR) {
        conn_close(c);
    } else if (n == 0) {
        c->has_ended = 1;
    } else if (n > 0 && c->state != CONN_CLOSING) {
        kvs_buf_append(&c->in, c->hub->scratch, (size_t)n);
        c->heard_ms = c->hub->swept_ms;
    }
}

int conn_is_present(struct conn *c)
{
    if (!c->has_ended && c->in.len - c->in_at < READ_AHEAD_MAX) {
        receive(c);
    }
    if (c->has_ended || (c->state == CONN_BUSY && c->in.len > c->in_at && socket_has_ended(c))) {
        conn_refuse(c, NULL);
    }
    return c->state == CONN_BUSY;
}

static void on_turn(struct turn *turn)
{
    struct conn *c = KVS_CONTAINER_OF(turn, struct conn, turn);

    conn_pump(c);
    conn_release(c);
}

/* Goes on in a later round, after the other connections. */
static void await_turn(struct conn *c)
{
    if (!c->turn.is_awaited) {
        c->turn.run = on_turn;
        conn_hold(c);
        turn_await(c->hub, &c->turn);
    }
}

static void on_wake(struct kvs_task *task)
{
    struct conn *c = KVS_CONTAINER_OF(task, struct conn, wake);

    c->is_woken = 0;
    if (c->needs_pump && round_has_time(c->hub)) {
        conn_pump(c);
    } else if (c->needs_pump) {
        await_turn(c);
    }
    if (!conn_move(c)) {
        conn_release(c);
    }
}

void conn_wake(struct conn *c)
{
    c->needs_pump = 1;
    if (!c->is_woken) {
        c->is_woken = 1;
        c->wake.run = on_wake;
        conn_hold(c);
        c->hub->host->defer(c->hub->host->ctx, &c->wake);
    }
}

/* A server that stops lets only the command in progress finish. */
static int must_stop(const struct conn *c)
{
    return atomic_load_explicit(&c->hub->resp->is_draining, memory_order_relaxed) &&
           !c->gaps.is_open;
}

static int waits_for_client(const struct conn *c)
{
    return c->pause != NULL || conn_is_congested(c);
}

/* Executes commands. After a while it lets other connections have their turn. Returns whether a
 * complete command may be left. */
static int execute(struct conn *c)
{
    const struct kvs_host *host = c->hub->host;
    uint64_t until_ns = 0;

    for (uint32_t n = 0; c->state == CONN_READY && !c->turn.is_awaited && !waits_for_client(c);
         n++) {
        if (must_stop(c)) {
            return 1;
        }
        if (!session_step(c)) {
            return 0;
        }
        calls_collect(c); /* a read on this loop is answered at once */
        if ((c->in_at == c->in.len && !c->gaps.is_open) || c->state != CONN_READY) {
            continue;
        }
        if (n == 0) {
            until_ns = kvs_mono_ns(host) + TURN_NS;
        } else if (kvs_mono_ns(host) > until_ns || !conn_weigh(c)) {
            await_turn(c);
        }
    }
    return 1;
}

/* A client that has sent everything still gets its replies. But it may have gone, so nothing must
 * be taken for it. */
static int is_finished(const struct conn *c, int has_commands)
{
    if (c->state == CONN_BUSY) {
        return c->job.kind == JOB_WAIT && (c->has_ended || must_stop(c));
    }
    return must_stop(c) || (c->has_ended && !has_commands);
}

static size_t read_ahead_max(const struct conn *c)
{
    return conn_is_congested(c) && !buffers_are_full(c, UINT64_MAX) ? HELD_INPUT_MAX
                                                                    : READ_AHEAD_MAX;
}

/* Most clients read only when they have sent their whole command. If the socket were closed before
 * that, they would see a reset instead of the error, and try again. */
static void finish(struct conn *c)
{
    if (c->is_interrupted && !c->has_ended && !must_stop(c)) {
        kvs_buf_fini(&c->in);
        c->in_at = 0;
        (void)conn_weigh(c);
        socket_shut(c);
    } else {
        conn_close(c);
    }
}

static void pump(struct conn *c)
{
    int has_commands = execute(c);
    /* The replies to MULTI and its commands go with that to EXEC. The reply of a unit waits for its
     * messages and for the clients that it has woken, which therefore precede whatever its client
     * causes next. */
    int holds_back =
        c->state == CONN_BUSY &&
        (c->job.kind == JOB_EXEC || c->job.kind == JOB_PUBLISH || c->job.kind == JOB_YIELD);

    c->needs_pump = !STAILQ_EMPTY(&c->answered);

    if (is_finished(c, has_commands)) {
        conn_refuse(c, NULL);
    }
    if (c->state == CONN_BUSY && c->has_ended && c->job.call != NULL) {
        call_doubt(c->job.call);
    }
    /* What backlogs have beyond their share is being freed, perhaps by another loop. */
    if (c->state == CONN_READY && !has_commands && c->in.len + c->multi.queued.len > READ_SIZE &&
        buffers_are_full(c, backlogs_share(c->hub->resp))) {
        c->is_interrupted = 1;
        conn_refuse(c, BUFFERS_FULL);
    }
    subscriber_poll(c);
    buffer_compact(&c->in, &c->in_at);
    if (!conn_weigh(c)) {
        conn_close(c); /* replies may be missing, so the later ones would be misunderstood */
        return;
    }
    if (c->state != CONN_DEAD && !holds_back) {
        int has_waited = waits_for_client(c);

        conn_flush(c);
        if (has_waited && !waits_for_client(c)) {
            await_turn(c);
        }
    }
    if (c->state == CONN_CLOSING && c->output.len == 0) {
        finish(c);
    }
    if (c->state != CONN_DEAD) {
        int reads = !c->has_ended && (!has_commands || c->in.len - c->in_at < read_ahead_max(c));
        int sends = c->output.len > 0 && !holds_back;

        events_set(c, (reads ? KVS_WATCH_READ : 0) | (sends ? KVS_WATCH_WRITE : 0));
    }
}

void conn_pump(struct conn *c)
{
    conn_hold(c);
    calls_collect(c);
    if (c->state != CONN_DEAD && c->state != CONN_HANDSHAKE) {
        pump(c);
    }
    conn_release(c);
}

static void handshake(struct conn *c)
{
    uint32_t events = KVS_WATCH_READ;
    int rc = socket_handshake(c, &events);

    if (rc == 0) {
        conn_state_set(c, CONN_READY);
    }
    if (rc == 0 || rc == KVS_EBUSY) {
        events_set(c, events);
    } else {
        conn_close(c);
    }
}

static void on_event(void *arg, uint32_t events)
{
    struct conn *c = arg;

    conn_hold(c);
    if (c->state == CONN_HANDSHAKE) {
        handshake(c);
    } else if ((events & KVS_WATCH_READ) != 0 && (c->events & KVS_WATCH_READ) != 0) {
        receive(c);
    }
    if (round_has_time(c->hub)) {
        conn_pump(c);
    } else if (c->state != CONN_DEAD && c->state != CONN_HANDSHAKE) {
        events_set(c, c->has_ended || c->in.len - c->in_at >= READ_AHEAD_MAX ? 0 : KVS_WATCH_READ);
        await_turn(c);
    }
    conn_release(c);
}

int conn_attach(struct conn *c, struct hub *hub)
{
    c->hub = hub;
    c->events = KVS_WATCH_READ;
    c->heard_ms = hub->swept_ms;
    LIST_INSERT_HEAD(&hub->conns, c, others);
    return hub->host->watch_start(hub->host->ctx, c->fd, c->events, on_event, c, &c->watch, NULL);
}

void conn_new(struct hub *hub, int fd, const char *peer)
{
    const struct kvs_host *host = hub->host;
    struct conn *c = kvs_xcalloc(host, &resp_memory, sizeof *c);

    c->hub = hub;
    conn_buf_init(c, &c->in);
    conn_buf_init(c, &c->output);
    conn_buf_init(c, &c->muted);
    conn_buf_init(c, &c->authorization);
    conn_buf_init(c, &c->name);
    job_init(c);
    multi_init(c);
    gaps_init(c);
    blocked_init(c);
    tracking_init(c);
    clearance_init(c);
    survey_init(c);
    STAILQ_INIT(&c->answered);
    c->fd = fd;
    c->holds = 2; /* the socket, and this function */
    c->out = (struct out){.buf = &c->output, .protocol = 2};
    c->id = 1 + atomic_fetch_add_explicit(&hub->resp->last_id, 1, memory_order_relaxed);
    c->opened_ms = kvs_now_ms(host);
    (void)snprintf(c->peer, sizeof c->peer, "%s", peer);
    (void)atomic_fetch_add_explicit(&hub->resp->conn_count, 1, memory_order_relaxed);
    host->metric_add(host->ctx, hub->resp->connections, 1);
    if (conn_attach(c, hub) != 0 || socket_open(c) != 0) {
        conn_close(c);
    } else {
        handshake(c);
    }
    conn_release(c);
}

/* Frees the buffers of a connection that has nothing to do. */
static void slim(struct conn *c)
{
    if (c->in.len == 0 && c->output.len == 0 && c->state == CONN_READY) {
        kvs_buf_fini(&c->in);
        kvs_buf_fini(&c->output);
        job_end(c);
    }
}

void conns_sweep(struct hub *hub)
{
    uint64_t now_ms = kvs_now_ms(hub->host);

    for (struct conn *c = LIST_FIRST(&hub->conns), *next; c != NULL; c = next) {
        int must_move = c->state == CONN_HANDSHAKE || c->state == CONN_CLOSING ||
                        conn_is_congested(c) || backlog_is_large(c);

        next = LIST_NEXT(c, others);
        conn_hold(c);
        c->stalled_ms = !must_move ? 0 : c->stalled_ms == 0 ? now_ms : c->stalled_ms;
        if (must_move && now_ms > c->stalled_ms + (backlog_is_large(c) ? BACKLOG_MS : STALL_MS)) {
            KVS_LOG(hub->host, KVS_LOG_INFO, "client_stalled", "peer=%s unread_bytes=%zu", c->peer,
                    c->output.len - c->sent);
            conn_close(c);
        } else {
            slim(c);
            clearance_sweep(c);
            (void)conn_weigh(c);
            if (c->output.len > 0) {
                await_turn(c); /* the other connections may have freed buffers */
            }
        }
        conn_release(c);
    }
}
