/* SPDX-License-Identifier: MIT
 *
 * What a connection waits for; see resp_private.h. It has one job at a time, which keeps its
 * commands in order, also when they are forwarded.
 *
 *   PIPELINE or EXEC --> PUBLISH --> YIELD --> READY    each step only if it is needed
 *                           |
 *                           v              PUBLISH  what a unit has published follows its commit
 *                          WAIT            YIELD    blocked clients take what it has pushed
 *                          ^  |            WAIT     the last command is blocked
 *                          |  v
 *                          RETRY --> READY, also when its time is over
 *
 * If a frame fails, each of its commands gets the error. The connection stays open: some clients
 * would otherwise send the commands again, and an INCR could count twice. */
#include "resp_private.h"

#define FLUSHDB "*1\r\n$7\r\nflushdb\r\n"

static void on_done(struct call *call, struct kvs_slice output, const char *error);

static struct call *job_begin(struct conn *c, enum job job, enum frame_kind kind, int with_facts,
                              struct kvs_slice context)
{
    if (c->state != CONN_BUSY) {
        conn_state_set(c, CONN_BUSY);
    }
    if (c->call == NULL) {
        c->call = call_new(c);
    }
    c->job = job;
    c->call->done = on_done;
    if (kind == FRAME_SUBSCRIBER) {
        subscriber_frame(c, c->call, kind);
    } else {
        frame_begin(c->call, kind, with_facts, context);
    }
    return c->call;
}

static void job_send(struct conn *c, struct kvs_slice commands, uint32_t flags)
{
    c->job_len = commands.len;
    c->call->may_write = flags & FREES;
    kvs_buf_append(&c->call->frame, commands.ptr, commands.len);
    call_send(c->call);
}

/* ---- beginnings ------------------------------------------------------------------------------ */

void job_pipeline(struct conn *c, size_t len, uint32_t count, uint32_t flags)
{
    enum frame_kind kind = (flags & SUBSCRIBES) == SUBSCRIBES ? FRAME_SUBSCRIBER
                           : (flags & CHANNELS) != 0          ? FRAME_PUBLISH
                                                              : FRAME_PIPELINE;

    (void)job_begin(c, JOB_PIPELINE, kind, (flags & NEEDS_FACTS) != 0, kvs_slice(NULL, 0));
    c->job_count = count;
    job_send(c, kvs_slice(c->in.ptr + c->in_at, len), flags);
}

void job_exec(struct conn *c)
{
    struct kvs_buf queued = c->queued;
    uint32_t flags = c->queued_flags;

    (void)job_begin(c, JOB_EXEC, FRAME_EXEC, (flags & NEEDS_FACTS) != 0,
                    kvs_buf_slice(&c->watches));
    c->call->frame.failed |= queued.failed | c->watches.failed;
    kvs_buf_init(&c->queued, c->hub->host, &resp_memory);
    session_reset_multi(c);
    job_send(c, kvs_buf_slice(&queued), flags);
    kvs_buf_fini(&queued);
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

/* ---- blocked commands ------------------------------------------------------------------------ */

/* The body of a NOTE_BLOCK, or of a NOTE_YIELD, which has no command. */
struct blocked {
    uint64_t timeout_ms;
    struct kvs_slice context, command;
};

static struct blocked blocked_read(struct kvs_slice note)
{
    struct kvs_reader r = kvs_read_begin(note);
    struct blocked b;

    b.timeout_ms = kvs_read_u64(&r);
    b.context = kvs_read_sized(&r);
    b.command = r.rest;
    return b;
}

static uint64_t now_ms(const struct conn *c)
{
    return kvs_mono_ns(c->hub->host) / 1000000;
}

/* The time of a command runs from its first note. */
static void block(struct conn *c, struct kvs_slice note)
{
    uint64_t timeout_ms = blocked_read(note).timeout_ms;

    if (c->blocked.len == 0) {
        (void)atomic_fetch_add_explicit(&c->hub->resp->blocked_count, 1, memory_order_relaxed);
        c->blocked_until_ms = timeout_ms == 0 ? UINT64_MAX : now_ms(c) + timeout_ms + 1;
    }
    c->blocked.len = 0;
    kvs_buf_append(&c->blocked, note.ptr, note.len);
}

static void unblock(struct conn *c)
{
    if (c->blocked.len > 0) {
        (void)atomic_fetch_sub_explicit(&c->hub->resp->blocked_count, 1, memory_order_relaxed);
        kvs_buf_fini(&c->blocked);
    }
}

/* Tells the leader that a blocked command will not be tried again, so that nobody waits for it. */
static void note_cancel(struct conn *c, struct kvs_slice note)
{
    struct call *call = call_new(c);

    frame_begin(call, FRAME_UNBLOCK, 0, blocked_read(note).context);
    call_send_last(call);
}

static void give_up(struct conn *c)
{
    if (c->blocked.len > 0) {
        note_cancel(c, kvs_buf_slice(&c->blocked));
        unblock(c);
    }
}

static void wait_send(struct conn *c, enum job job, struct kvs_slice context, uint64_t ms)
{
    uint32_t is_again = c->job == job; /* the last wait may have ended at once */
    struct call *call = job_begin(c, job, FRAME_WAIT, 0, context);

    call->is_delayed = is_again;
    call->may_create = 0;
    call->wait_ms = ms < POLL_MS ? ms : POLL_MS;
    call_send(call);
}

static void retry(struct conn *c, uint32_t is_delayed)
{
    struct blocked b = blocked_read(kvs_buf_slice(&c->blocked));
    struct call *call = job_begin(c, JOB_RETRY, FRAME_PIPELINE, 0, b.context);

    call->is_delayed = is_delayed;
    call->may_create = 0; /* the table was there, so somebody has deleted it */
    job_send(c, b.command, FREES);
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
            note_cancel(call->conn, body);
        }
    }
    if (last != NULL) {
        call_send_last(last);
    }
    call_abandon(call);
}

void job_end(struct conn *c)
{
    struct call *call = c->call;

    c->call = NULL;
    give_up(c);
    if (call != NULL && call->state == CALL_SENT && call->may_write) {
        call->done = c->job == JOB_PUBLISH ? call_last_done : on_orphan_done;
        call_doubt(call);
    } else {
        call_abandon(call);
    }
}

/* Starts what has to follow a frame, or makes the connection READY. */
static void go_on(struct conn *c)
{
    uint64_t at_ms = c->blocked.len == 0 ? 0 : now_ms(c);

    if (c->publishes.len > 0) {
        (void)job_begin(c, JOB_PUBLISH, FRAME_PUBLISH, 0, kvs_slice(NULL, 0));
        job_send(c, kvs_buf_slice(&c->publishes), FREES);
    } else if (c->yield.len > 0) {
        struct blocked b = blocked_read(kvs_buf_slice(&c->yield));

        wait_send(c, JOB_YIELD, b.context, b.timeout_ms);
    } else if (c->blocked.len > 0 && at_ms < c->blocked_until_ms) {
        wait_send(c, JOB_WAIT, blocked_read(kvs_buf_slice(&c->blocked)).context,
                  c->blocked_until_ms - at_ms);
    } else {
        if (c->blocked.len > 0) {
            reply_null_array(&c->out);
            give_up(c);
        }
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
            c->watched_database = c->watches.len == 0 || c->watched_database == c->database
                                      ? c->database
                                      : CHANNELS_DB;
            kvs_buf_append(&c->watches, body.ptr, body.len);
            c->watches.failed |= c->watches.len > COMMAND_SIZE_MAX;
        } else if (kind == NOTE_PUBLISH) {
            kvs_buf_append(&c->publishes, body.ptr, body.len);
        } else if (kind == NOTE_BLOCK) {
            block(c, body);
            is_blocked = 1;
        } else if (kind == NOTE_YIELD) {
            kvs_buf_append(&c->yield, body.ptr, body.len);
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

    for (size_t at = 0; len < c->job_len && at < len; count++) {
        struct scanner s = {0};

        if (command_scan(&s, kvs_slice(c->in.ptr + c->in_at + at, len - at)) != SCAN_DONE) {
            break;
        }
        at += s.len;
    }
    return len < c->job_len ? count : c->job_count;
}

static void take_output(struct conn *c, const struct output *o)
{
    const struct kvs_host *host = c->hub->host;
    int is_subscribing = c->call->kind == FRAME_SUBSCRIBER;
    uint64_t received = c->received, messages_len;

    if (c->job == JOB_PIPELINE) {
        host->metric_add(host->ctx, c->hub->resp->executed, commands_in(c, o->taken));
        c->in_at += o->taken;
    }
    c->is_admitted = 1;
    if (!notes_take(c, o->notes)) {
        unblock(c);
    }
    if (c->job == JOB_EXEC) {
        gaps_begin(c, o);
        return;
    }
    /* The replies of a FRAME_SUBSCRIBER begin with messages, and are never muted. */
    messages_len =
        c->received - received < o->replies.len ? c->received - received : o->replies.len;
    gaps_append(c, kvs_slice(o->replies.ptr, messages_len));
    kvs_buf_append(is_subscribing && !has_gaps(c) ? &c->output : c->out.buf,
                   o->replies.ptr + messages_len, o->replies.len - messages_len);
}

static void take_error(struct conn *c, const char *error)
{
    for (uint32_t i = 0; i < (c->job == JOB_PIPELINE ? c->job_count : 1); i++) {
        reply_line(&c->out, '-', kvs_slice_str(error));
    }
    c->in_at += c->job == JOB_PIPELINE ? c->job_len : 0;
    give_up(c);
}

/* The unit is committed, so a failure can only be logged, and replace the counts of an EXEC. */
static void published(struct conn *c, const struct output *o, const char *error)
{
    if (error != NULL) {
        KVS_LOG(c->hub->host, KVS_LOG_WARN, "publish_failed", "peer=%s error='%s'", c->peer, error);
    }
    if (has_gaps(c) && error != NULL) {
        reply_line(&(struct out){.buf = &c->counts}, '-', kvs_slice_str(error));
    } else if (has_gaps(c)) {
        kvs_buf_append(&c->counts, o->replies.ptr, o->replies.len);
    }
    kvs_buf_drop(&c->publishes, error != NULL ? c->publishes.len : o->taken);
    if (c->publishes.len == 0) {
        kvs_buf_fini(&c->publishes);
    }
}

/* Returns whether FLUSHALL goes on. */
static int flushed(struct conn *c, const struct output *o, const char *error)
{
    int is_missing = c->call->status == 404;
    uint32_t next = c->call->database + (is_missing || o->taken > 0);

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

/* Returns whether the blocked command is tried again. Nothing is lost if a wait fails, so the next
 * try may as well find out what is wrong. */
static int waited(struct conn *c, const struct output *o, const char *error)
{
    int is_worth_a_try = o->replies.len > 0 || (error != NULL && now_ms(c) < c->blocked_until_ms);

    if (is_worth_a_try && conn_is_present(c)) {
        retry(c, error != NULL);
        return 1;
    }
    return c->state != CONN_BUSY;
}

static void on_done(struct call *call, struct kvs_slice bytes, const char *error)
{
    struct conn *c = call->conn;
    struct output o = {0};
    int goes_on = 0;

    if (error == NULL && (!output_read(bytes, &o) || o.taken > c->job_len)) {
        o = (struct output){0};
        error = "ERR outcome unknown: the leader has sent a malformed response";
    }
    if (c->job == JOB_FLUSHALL) {
        goes_on = flushed(c, &o, error);
    } else if (c->job == JOB_WAIT) {
        goes_on = waited(c, &o, error);
    } else if (c->job == JOB_YIELD) {
        kvs_buf_fini(&c->yield); /* whatever has happened */
    } else if (c->job == JOB_PUBLISH) {
        published(c, &o, error);
    } else if (error != NULL) {
        take_error(c, error);
    } else {
        take_output(c, &o);
    }
    if (!goes_on && c->state == CONN_BUSY) {
        go_on(c);
    }
    conn_pump(c);
}
