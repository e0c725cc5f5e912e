/* SPDX-License-Identifier: MIT
 *
 * What a connection waits for; see resp_private.h. It has one job at a time, which keeps its
 * commands in order, also when they are forwarded.
 *
 *   PIPELINE or EXEC --> PUBLISH --> YIELD --> READY    each step only if it is needed
 *                           |
 *                           v              PUBLISH  what a unit has published follows its commit
 *                          WAIT            YIELD    blocked clients take what it has pushed
 *                          ^  |            WAIT     the last command is blocked: blocked.c
 *                          |  v
 *                          RETRY --> READY, also when its time is over
 *
 * If a frame fails, each of its commands gets the error. The connection stays open: some clients
 * would otherwise send the commands again, and an INCR could count twice. */
#include "resp_private.h"

#define FLUSHDB  "*1\r\n$7\r\nflushdb\r\n"
#define PLAIN_MS 5000u /* see conn.plain_until_ms */

static void on_done(struct call *call, struct kvs_slice output, const char *error);

void job_init(struct conn *c)
{
    conn_buf_init(c, &c->job.publishes);
    conn_buf_init(c, &c->job.yield);
}

void job_weigh(const struct job *j, struct weight *w)
{
    w->size += j->call == NULL ? 0 : j->call->frame.cap; /* if that has failed, it is refused */
    weigh(w, &j->publishes);
    weigh(w, &j->yield);
}

static struct call *job_begin(struct conn *c, enum job_kind job, enum frame_kind kind,
                              int with_facts, struct kvs_slice context)
{
    if (c->state != CONN_BUSY) {
        conn_state_set(c, CONN_BUSY);
    }
    if (c->job.call == NULL) {
        c->job.call = call_new(c);
    }
    c->job.kind = job;
    c->job.call->done = on_done;
    if (kind == FRAME_SUBSCRIBER) {
        subscriber_frame(c, c->job.call, kind);
    } else {
        frame_begin(c->job.call, kind, with_facts, context);
    }
    return c->job.call;
}

static void job_send(struct conn *c, struct kvs_slice commands, uint32_t flags)
{
    c->job.len = commands.len;
    c->job.call->may_write = flags & FREES;
    kvs_buf_append(&c->job.call->frame, commands.ptr, commands.len);
    call_send(c->job.call);
}

/* ---- beginnings ------------------------------------------------------------------------------ */

void job_pipeline(struct conn *c, size_t len, uint32_t count, uint32_t flags)
{
    enum frame_kind kind = (flags & IS_MIXED) != 0              ? FRAME_MIXED
                           : (flags & SUBSCRIBES) == SUBSCRIBES ? FRAME_SUBSCRIBER
                           : (flags & CHANNELS) != 0            ? FRAME_PUBLISH
                                                                : FRAME_PIPELINE;
    struct call *call =
        job_begin(c, JOB_PIPELINE, kind, (flags & NEEDS_FACTS) != 0,
                  kind == FRAME_MIXED ? kvs_buf_slice(&c->multi.watches) : kvs_slice(NULL, 0));

    call->frame.failed |= c->multi.watches.failed;
    c->job.count = count;
    job_send(c, kvs_slice(c->in.ptr + c->in_at, len), flags);
}

void job_exec(struct conn *c)
{
    const struct multi *m = &c->multi;
    struct call *call = job_begin(c, JOB_EXEC, FRAME_EXEC, (m->flags & NEEDS_FACTS) != 0,
                                  kvs_buf_slice(&m->watches));

    call->frame.failed |= m->queued.failed | m->watches.failed;
    job_send(c, kvs_buf_slice(&m->queued), m->flags);
}

static void flush(struct conn *c, uint32_t database)
{
    struct call *call = job_begin(c, JOB_FLUSHALL, FRAME_PIPELINE, 0, kvs_slice(NULL, 0));

    call->database = database;
    call->may_create = 0;
    call->is_delayed = 1;
    job_send(c, kvs_slice_str(FLUSHDB), FREES);
}

void job_flushall(struct conn *c)
{
    flush(c, 0);
}

void job_wait(struct conn *c, enum job_kind kind, struct kvs_slice context, uint64_t ms)
{
    uint32_t is_again = c->job.kind == kind; /* the last wait may have ended at once */
    struct call *call = job_begin(c, kind, FRAME_WAIT, 0, context);

    call->is_delayed = is_again;
    call->may_create = 0;
    call->wait_ms = ms < POLL_MS ? ms : POLL_MS;
    call_send(call);
}

void job_retry(struct conn *c, struct kvs_slice context, struct kvs_slice command, int is_delayed)
{
    struct call *call = job_begin(c, JOB_RETRY, FRAME_PIPELINE, 0, context);

    call->is_delayed = is_delayed != 0;
    call->may_create = 0; /* the table was there, so somebody has deleted it */
    job_send(c, command, FREES);
}

/* ---- ends ------------------------------------------------------------------------------------ */

/* The client has left during a write. If that is committed, what it has published still follows. */
static void on_orphan_done(struct call *call, struct kvs_slice bytes, const char *error)
{
    struct call *last = NULL;
    struct kvs_slice body;
    enum note_kind kind;
    struct output o;

    for (int is_valid = error == NULL && output_read(bytes, &o);
         is_valid && note_next(&o.notes, &kind, &body);) {
        if (kind == NOTE_PUBLISH && last == NULL) {
            last = call_new(call->conn);
            frame_begin(last, FRAME_PUBLISH, 0, kvs_slice(NULL, 0));
            last->may_write = 1;
        }
        if (kind == NOTE_PUBLISH) {
            kvs_buf_append(&last->frame, body.ptr, body.len);
        } else if (kind == NOTE_BLOCK) {
            blocked_withdraw(call->conn, body);
        }
    }
    if (last != NULL) {
        call_send_last(last);
    }
    call_abandon(call);
}

void job_end(struct conn *c)
{
    struct call *call = c->job.call;

    c->job.call = NULL;
    kvs_buf_fini(&c->job.publishes);
    kvs_buf_fini(&c->job.yield);
    if (call != NULL && call->state == CALL_SENT && call->may_write) {
        call->done = c->job.kind == JOB_PUBLISH ? call_last_done : on_orphan_done;
        call_doubt(call);
    } else {
        call_abandon(call);
    }
}

/* Starts what has to follow a frame, or makes the connection READY. */
static void go_on(struct conn *c)
{
    while (c->job.publishes.len == 0 && c->blocked.is_on && c->gaps.is_open) {
        (void)gaps_next(c); /* the replies before a blocked command do not wait for it */
    }
    if (c->job.publishes.len > 0) {
        (void)job_begin(c, JOB_PUBLISH, FRAME_PUBLISH, 0, kvs_slice(NULL, 0));
        job_send(c, kvs_buf_slice(&c->job.publishes), FREES);
    } else if (c->job.yield.len > 0) {
        struct block_note yield = block_note_read(kvs_buf_slice(&c->job.yield));

        job_wait(c, JOB_YIELD, yield.context, yield.timeout_ms);
    } else if (!blocked_wait(c)) {
        conn_state_set(c, CONN_READY);
    }
}

/* Returns whether a command is blocked. */
static int notes_take(struct conn *c, struct kvs_reader notes)
{
    struct kvs_slice body;
    enum note_kind kind;
    int is_blocked = 0;

    while (note_next(&notes, &kind, &body)) {
        if (kind == NOTE_WATCH) {
            multi_watch(c, body);
        } else if (kind == NOTE_UNWATCH) {
            kvs_buf_fini(&c->multi.watches);
        } else if (kind == NOTE_PUBLISH) {
            kvs_buf_append(&c->job.publishes, body.ptr, body.len);
        } else if (kind == NOTE_BLOCK) {
            blocked_begin(c, body);
            is_blocked = 1;
        } else if (kind == NOTE_YIELD) {
            kvs_buf_append(&c->job.yield, body.ptr, body.len);
        } else if (kind == NOTE_UNKNOWN) {
            unknown_count(c, body);
        } else {
            subscriber_note(c, kind, body);
        }
    }
    return is_blocked;
}

/* How many commands are in the first `len` bytes of the pipeline. */
static uint32_t commands_in(const struct conn *c, size_t len)
{
    uint32_t count = 0;

    for (size_t at = 0; len < c->job.len && at < len; count++) {
        struct scanner s = {0};

        if (command_scan(&s, kvs_slice(c->in.ptr + c->in_at + at, len - at)) != SCAN_DONE) {
            break;
        }
        at += s.len;
    }
    return len < c->job.len ? count : c->job.count;
}

static void take_output(struct conn *c, const struct output *o)
{
    const struct kvs_host *host = c->hub->host;
    int is_subscribing = c->job.call->kind == FRAME_SUBSCRIBER;
    uint64_t received = c->subscriber.received, messages_len;

    if (c->job.kind == JOB_PIPELINE) {
        host->metric_add(host->ctx, c->hub->resp->executed, commands_in(c, o->taken));
        c->in_at += o->taken;
        if (o->taken == 0) {
            session_repeat(c);
        }
    }
    c->is_admitted = 1;
    if (!notes_take(c, o->notes)) {
        blocked_end(c, BLOCKED_SERVED);
    }
    if (c->job.kind == JOB_EXEC || c->job.call->kind == FRAME_MIXED) {
        gaps_begin(c, o);
        return;
    }
    /* The replies of a FRAME_SUBSCRIBER begin with messages, and are never muted. */
    messages_len = c->subscriber.received - received < o->replies.len
                       ? c->subscriber.received - received
                       : o->replies.len;
    gaps_append(c, kvs_slice(o->replies.ptr, messages_len));
    kvs_buf_append(is_subscribing && !c->gaps.is_open ? &c->output : c->out.buf,
                   o->replies.ptr + messages_len, o->replies.len - messages_len);
}

/* Whether the commands should be sent again in plain frames: the leader is of 0.3, or the token or
 * the table is wrong, which does not concern all of them. */
static int needs_plain(const struct call *call)
{
    return call->kind == FRAME_MIXED && call->status >= 400 && call->status <= 404;
}

static void take_error(struct conn *c, const char *error)
{
    if (needs_plain(c->job.call)) {
        c->plain_until_ms = c->hub->swept_ms + PLAIN_MS;
        return;
    }
    if (c->job.kind == JOB_PIPELINE) {
        session_refuse(c, c->job.len, error);
    } else {
        reply_line(&c->out, '-', kvs_slice_str(error));
    }
    blocked_end(c, BLOCKED_FAILED);
}

/* The unit is committed, so a failure can only be logged, and replace the counts of an EXEC. */
static void published(struct conn *c, const struct output *o, const char *error)
{
    if (error != NULL) {
        KVS_LOG(c->hub->host, KVS_LOG_WARN, "publish_failed", "peer=%s error='%s'", c->peer, error);
    }
    gaps_published(&c->gaps, o->replies, error);
    kvs_buf_drop(&c->job.publishes, error != NULL ? c->job.publishes.len : o->taken);
    if (c->job.publishes.len == 0) {
        kvs_buf_fini(&c->job.publishes);
    }
}

/* Returns whether FLUSHALL goes on. */
static int flushed(struct conn *c, const struct output *o, const char *error)
{
    int is_missing = c->job.call->status == 404;
    uint32_t next = c->job.call->database + (is_missing || o->taken > 0);

    if (error != NULL && !is_missing) {
        take_error(c, error);
    } else if (o->replies.len > 0 && o->replies.ptr[0] == '-') {
        kvs_buf_append(c->out.buf, o->replies.ptr, o->replies.len);
    } else if (next == c->hub->resp->conf->database_count) {
        reply_ok(&c->out);
    } else {
        flush(c, next);
        return 1;
    }
    return 0;
}

static void on_done(struct call *call, struct kvs_slice bytes, const char *error)
{
    struct conn *c = call->conn;
    struct output o = {0};
    int goes_on = 0;

    if (error == NULL && (!output_read(bytes, &o) || o.taken > c->job.len)) {
        o = (struct output){0};
        error = "ERR outcome unknown: the leader has sent a malformed response";
    }
    if (c->job.kind == JOB_FLUSHALL) {
        goes_on = flushed(c, &o, error);
    } else if (c->job.kind == JOB_WAIT) {
        goes_on = blocked_waited(c, o.replies.len > 0, error != NULL);
    } else if (c->job.kind == JOB_YIELD) {
        kvs_buf_fini(&c->job.yield); /* whatever has happened */
    } else if (c->job.kind == JOB_PUBLISH) {
        published(c, &o, error);
    } else if (error != NULL) {
        take_error(c, error);
    } else {
        take_output(c, &o);
    }
    if (!goes_on && c->state == CONN_BUSY) {
        go_on(c);
    }
}
