/* SPDX-License-Identifier: MIT
 *
 * What a connection waits for; see resp_private.h. It has one job at a time, which keeps its
 * commands in order, also when they are forwarded.
 *
 *   PIPELINE or EXEC --> PUBLISH --> YIELD --> ASK --> READY    each step only if it is needed
 *                           |
 *                           v              PUBLISH  what a unit has published follows its commit
 *                          WAIT            YIELD    blocked clients take what it has pushed
 *                          ^  |            ASK      the next unit publishes: clearance.c
 *                          |  v            WAIT     the last command is blocked: blocked.c
 *                          RETRY --> READY, also when its time is over
 *
 * A SURVEY takes the place of ASK if the next unit has questions to other databases: survey.c.
 *
 * If a frame fails, each of its commands gets the error. The connection stays open: some clients
 * would otherwise send the commands again, and an INCR could count twice. */
#include "resp_private.h"

#define FLUSHDB  "*1\r\n$7\r\nflushdb\r\n"
#define EXEC     "*1\r\n$4\r\nexec\r\n"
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

static struct call *job_call(struct conn *c, enum job_kind job)
{
    if (c->state != CONN_BUSY) {
        conn_state_set(c, CONN_BUSY);
    }
    if (c->job.call == NULL) {
        c->job.call = call_new(c);
    }
    c->job.kind = job;
    c->job.call->done = on_done;
    return c->job.call;
}

static struct call *job_begin(struct conn *c, enum job_kind job, enum frame_kind kind,
                              uint32_t flags, struct kvs_slice context)
{
    struct call *call = job_call(c, job);

    if (kind == FRAME_SUBSCRIBER) {
        subscriber_frame(c, call);
        return call;
    }
    frame_begin(call, kind, (flags & NEEDS_FACTS) != 0, context);
    if (job == JOB_PIPELINE && (flags & AT_HOME) == AT_HOME) {
        call->database = 0;
    }
    if ((flags & NEEDS_NAMES) != 0 && !is_plain(c)) {
        frame_add_names(call);
    }
    if (job == JOB_PIPELINE || job == JOB_EXEC || job == JOB_RETRY || job == JOB_TRACK) {
        tracking_add(c, call);
    }
    if ((flags & ASKS) != 0) {
        survey_add(c, call);
    }
    if (kind != FRAME_PUBLISH && (flags & MAY_PUBLISH) != 0) {
        clearance_add(c, call);
    }
    return call;
}

static void job_send(struct conn *c, struct kvs_slice commands, uint32_t flags)
{
    c->job.len = commands.len;
    c->job.began_ns = kvs_mono_ns(c->hub->host);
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
        job_begin(c, JOB_PIPELINE, kind, flags,
                  kind == FRAME_MIXED ? kvs_buf_slice(&c->multi.watches) : kvs_slice(NULL, 0));

    call->frame.failed |= c->multi.watches.failed;
    c->job.count = count;
    job_send(c, kvs_slice(c->in.ptr + c->in_at, len), flags);
}

void job_exec(struct conn *c)
{
    const struct multi *m = &c->multi;
    struct call *call = job_begin(c, JOB_EXEC, FRAME_EXEC, m->flags, kvs_buf_slice(&m->watches));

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

void job_track(struct conn *c)
{
    (void)job_begin(c, JOB_TRACK, FRAME_PIPELINE, 0, kvs_slice(NULL, 0));
    job_send(c, kvs_slice(NULL, 0), 0);
}

void job_wait(struct conn *c, enum job_kind kind, struct kvs_slice context, uint64_t ms)
{
    uint32_t is_again = c->job.kind == kind; /* the last wait may have ended at once */
    struct call *call = job_begin(c, kind, FRAME_WAIT, 0, context);

    call->is_delayed = is_again;
    call->may_create = 0;
    call->wait_ms = ms < POLL_MS ? ms : POLL_MS;
    if (kind == JOB_WAIT && !is_plain(c)) {
        member_add(&c->blocked.member, call);
    }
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
            intent_frame(last, FRAME_PUBLISH, call->intent);
            call->intent = 0;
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
    intent_end(call);
    call_abandon(call);
}

void job_end(struct conn *c)
{
    struct call *call = c->job.call;
    int is_publishing = c->job.kind == JOB_PUBLISH && c->job.publishes.len > 0;

    c->job.call = NULL;
    kvs_buf_fini(&c->job.publishes);
    kvs_buf_fini(&c->job.yield);
    if (call == NULL) {
        return;
    }
    if (is_publishing && call->state != CALL_IDLE) {
        call->done = call_last_done; /* the messages of committed units still follow */
    } else if (call->state == CALL_SENT && call->may_write) {
        call->done = on_orphan_done;
        call_doubt(call);
    } else {
        intent_end(call);
        call_abandon(call);
    }
}

void job_interrupt(struct conn *c)
{
    if (c->job.call != NULL && c->job.call->state != CALL_IDLE) {
        call_abandon(c->job.call);
        c->job.call = NULL;
    }
}

void job_go_on(struct conn *c)
{
    if (c->state != CONN_BUSY) {
        return;
    }
    while (c->job.publishes.len == 0 && c->blocked.is_on && c->gaps.is_open) {
        (void)gaps_next(c); /* the replies before a blocked command do not wait for it */
    }
    if (c->job.publishes.len > 0) {
        intent_frame(job_call(c, JOB_PUBLISH), FRAME_PUBLISH, c->job.intent);
        job_send(c, kvs_buf_slice(&c->job.publishes), FREES);
    } else if (c->job.yield.len > 0) {
        struct block_note yield = block_note_read(kvs_buf_slice(&c->job.yield));

        job_wait(c, JOB_YIELD, yield.context, yield.timeout_ms);
    } else if (survey_goes_on(c)) {
        return;
    } else if (c->clearance.is_needed) {
        clearance_ask(c, job_call(c, JOB_ASK));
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
        } else if (kind == NOTE_ASK) {
            clearance_note(c, body);
        } else if (kind == NOTE_QUESTIONS) {
            kvs_buf_append(&c->survey.questions, body.ptr, body.len);
        } else if (kind == NOTE_ERROR) {
            stats_note(c, body);
        } else if (kind == NOTE_PUSH || (kind == NOTE_LINE && c->job.kind != JOB_WAIT &&
                                         c->job.call->kind != FRAME_SUBSCRIBER)) {
            tracking_note(c, kind, body);
        } else if (kind == NOTE_LINE) {
            member_confirm(c->job.kind == JOB_WAIT ? &c->blocked.member : &c->subscriber.member,
                           body);
        } else if (kind == NOTE_UNKNOWN) {
            unknown_count(c, body);
        } else {
            subscriber_note(c, kind, body);
        }
    }
    return is_blocked;
}

/* Returns how long the frame with these commands has taken, and lists it if that was slow. */
static uint64_t job_time(struct conn *c, struct kvs_slice commands, uint32_t count)
{
    uint64_t ns = kvs_mono_ns(c->hub->host) - c->job.began_ns;

    if (KVS_UNLIKELY(ns / 1000 > SLOWLOG_US && c->job.call != NULL)) {
        slowlog_add(c, commands, count, ns);
    }
    return ns;
}

static void commands_drop(struct conn *c, size_t len, int is_cut)
{
    struct kvs_slice commands = {c->in.ptr + c->in_at, len};
    uint64_t ns = job_time(c, commands, c->job.count);
    uint32_t count = stats_commands(c, commands, ns / c->job.count);

    c->hub->host->metric_add(c->hub->host->ctx, c->hub->resp->executed, count);
    /* The rest of a pipeline with large replies is not scanned and copied for each piece. */
    c->job.count_max = is_cut ? 2 * count : 0;
    monitor_show(c, c->database, kvs_slice(c->in.ptr + c->in_at, len));
    c->in_at += len;
    c->is_admitted = 1;
    if (len == 0) {
        session_repeat(c);
    } else {
        c->clearance.ask_count = c->tracking.is_excepted = 0;
    }
}

/* The replies of a subscriber are never muted. */
static void subscriber_reply(struct conn *c, struct kvs_slice replies)
{
    kvs_buf_append(c->gaps.is_open ? c->out.buf : &c->output, replies.ptr, replies.len);
}

void job_subscribed(struct conn *c, size_t taken, struct kvs_slice replies)
{
    job_interrupt(c);
    commands_drop(c, taken < c->job.len ? taken : c->job.len, 0);
    subscriber_reply(c, replies);
    job_go_on(c);
}

static void take_output(struct conn *c, const struct output *o)
{
    struct call *call = c->job.call;
    enum frame_kind kind = call->kind;
    uint64_t received = c->subscriber.received;

    if (c->job.kind == JOB_PIPELINE) {
        commands_drop(c, o->taken, o->taken < c->job.len && o->replies.len >= READ_SIZE);
    }
    if (!notes_take(c, o->notes)) {
        blocked_end(c, BLOCKED_SERVED);
    }
    if (c->state != CONN_BUSY) {
        return;
    }
    survey_used(c, o->taken > 0);
    c->job.intent = call->intent;
    call->intent = c->job.publishes.len > 0 ? 0 : call->intent;
    intent_end(call);
    if (kind == FRAME_EXEC && (c->clearance.is_needed || c->survey.questions.len > 0)) {
        session_insert(c, kvs_slice_str(EXEC));
    } else if (kind == FRAME_EXEC) {
        stats_command(c, &COMMANDS[CMD_exec],
                      job_time(c, kvs_buf_slice(&c->multi.queued), c->multi.count));
        c->tracking.is_excepted = 0;
        multi_end(&c->multi);
        gaps_begin(c, o);
    } else if (kind == FRAME_MIXED) {
        gaps_begin(c, o);
    } else if (kind == FRAME_SUBSCRIBER) { /* its replies begin with messages */
        size_t len = c->subscriber.received - received < o->replies.len
                         ? c->subscriber.received - received
                         : o->replies.len;

        gaps_append(c, kvs_slice(o->replies.ptr, len));
        subscriber_reply(c, kvs_slice(o->replies.ptr + len, o->replies.len - len));
    } else {
        conn_reply(c, o->replies);
    }
    tracking_replied(c, 0);
}

/* Returns whether the commands should be sent again in other frames: the leader runs 0.3; or the
 * token or the table is wrong, which does not concern all commands of a FRAME_MIXED. */
static int falls_back(struct conn *c, const struct call *call)
{
    if (call_is_too_new(call) && !is_plain(c)) {
        c->plain_until_ms = c->hub->swept_ms + PLAIN_MS;
    } else if (call->kind != FRAME_MIXED || call->status < 400 || call->status > 404) {
        return 0;
    }
    c->unmixed_until_ms = c->hub->swept_ms + PLAIN_MS;
    return 1;
}

static void take_error(struct conn *c, const char *error)
{
    struct call *call = c->job.call;
    int is_repeated = falls_back(c, call), is_in_doubt = call->is_in_doubt != 0;

    survey_used(c, 1);
    intent_end(call);
    if (call->kind == FRAME_SUBSCRIBER) {
        subscriber_fail(c, call, error);
    }
    if (c->state != CONN_BUSY) {
        return;
    }
    if (is_repeated && c->job.kind == JOB_EXEC) {
        session_insert(c, kvs_slice_str(EXEC));
    } else if (is_repeated && c->job.kind == JOB_PIPELINE) {
        session_repeat(c);
    } else if (c->job.kind == JOB_PIPELINE) {
        session_refuse(c, c->job.len, error);
    } else {
        reply_line(&c->out, '-', kvs_slice_str(error));
        if (c->job.kind == JOB_EXEC) {
            multi_end(&c->multi);
        }
    }
    c->tracking.is_excepted &= (uint32_t)is_repeated;
    tracking_replied(c, is_in_doubt);
    blocked_end(c, BLOCKED_FAILED);
}

/* The unit is committed, so a failure can only replace the counts of an EXEC. Its intent stays
 * open, which disconnects the subscribers. */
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

/* Clients turn tracking on before they select their database, so the token need not reach this
 * one. But BCAST would miss the changes of a table that somebody else creates later. */
static void tracked(struct conn *c, const struct output *o, const char *error)
{
    const struct call *call = c->job.call;
    int is_wide = (c->tracking.options & TRACKING_BCAST) != 0;

    if (error == NULL || (call->status == 403 && !(is_wide && call->has_created))) {
        (void)notes_take(c, o->notes);
        reply_ok(&c->out);
        return;
    }
    error = call_is_too_new(call) ? "ERR client tracking needs kvs 0.4 on all servers" : error;
    if (c->last == &COMMANDS[CMD_select]) {
        conn_refuse(c, error); /* its client would go on trusting its cache */
    } else {
        reply_error(&c->out, "%s", error);
        tracking_end(c);
    }
}

/* Whether the commands of this output have had no effect, so that they may still be refused. */
static int has_only_read(const struct conn *c, const struct output *o)
{
    return (c->job.kind == JOB_PIPELINE || c->job.kind == JOB_EXEC) && !c->job.call->may_write &&
           c->job.call->database != CHANNELS_DB && o->notes.rest.len == 0;
}

static void on_done(struct call *call, struct kvs_slice bytes, const char *error)
{
    struct conn *c = call->conn;
    struct output o = {0};
    int goes_on = 0;

    if (error == NULL && (!output_read(bytes, &o) || o.taken > c->job.len)) {
        o = (struct output){0};
        error = "ERR outcome unknown: the leader has sent a malformed response";
        call->is_in_doubt = 1;
    } else if (reply_is_too_much(c, o.replies.len) && has_only_read(c, &o)) {
        c->job.len = o.taken;
        error = BUFFERS_FULL;
    }
    if (c->job.kind == JOB_FLUSHALL) {
        goes_on = flushed(c, &o, error);
    } else if (c->job.kind == JOB_WAIT) {
        (void)notes_take(c, o.notes);
        (void)falls_back(c, call);
        goes_on = blocked_waited(c, o.replies.len > 0, error != NULL);
    } else if (c->job.kind == JOB_TRACK) {
        tracked(c, &o, error);
    } else if (c->job.kind == JOB_ASK) {
        clearance_answered(c, o.replies, error);
    } else if (c->job.kind == JOB_YIELD) {
        kvs_buf_fini(&c->job.yield); /* whatever has happened */
    } else if (c->job.kind == JOB_PUBLISH) {
        published(c, &o, error);
    } else if (error != NULL) {
        take_error(c, error);
    } else if (call->kind == FRAME_SUBSCRIBER && c->subscriber.member.line != NULL) {
        (void)notes_take(c, o.notes);
        goes_on = 1; /* until the line brings its replies */
    } else {
        take_output(c, &o);
    }
    if (!goes_on) {
        job_go_on(c);
    }
}
