/* SPDX-License-Identifier: MIT
 *
 * A command that waits for data, such as BLPOP; see waiting.h, and README.md for its way.
 *
 *   begin -> wait -> waited -- news --> the command is tried again -- nothing --> begin
 *             ^ |      |                     |
 *             '-|------' none                v
 *               '-- its time is over -----> end  <-- an error; the connection closes
 *
 * A wait makes the connection a member of a line, which wakes it. A wait takes nothing.
 * Only a try does, and it is sent only if the client is still there. */
#include "waiting.h"

static void on_told(struct member *m, enum event_kind kind, struct kvs_slice body);

void blocked_init(struct conn *c)
{
    c->blocked->member.told = on_told;
    conn_buf_init(c, &c->blocked->note);
}

void blocked_weigh(const struct blocked *b, struct weight *w)
{
    weigh(w, &b->note);
}

struct block_note block_note_read(struct kvs_slice body)
{
    struct kvs_reader r = kvs_read_begin(body);
    struct block_note note;

    note.timeout_ms = kvs_read_u64(&r);
    note.context = kvs_read_sized(&r);
    note.command = r.rest;
    return note;
}

static uint64_t now_ms(const struct conn *c)
{
    return kvs_mono_ns(c->hub->host) / 1000000;
}

/* The time of a command runs from its first note. */
void blocked_begin(struct conn *c, struct place place, struct kvs_slice note)
{
    struct blocked *b = c->blocked;
    uint64_t timeout_ms = block_note_read(note).timeout_ms;

    if (!b->is_on) {
        b->is_on = 1;
        b->until_ms = timeout_ms == 0 ? UINT64_MAX : now_ms(c) + timeout_ms + 1;
        (void)atomic_fetch_add_explicit(&c->hub->resp->blocked_count, 1, memory_order_relaxed);
    }
    b->place = place;
    b->note.len = 0;
    kvs_buf_append(&b->note, note.ptr, note.len);
}

uint64_t blocked_time_left_ms(struct conn *c)
{
    const struct blocked *b = c->blocked;
    uint64_t at_ms;

    if (!b->is_on) {
        return 0;
    }
    at_ms = now_ms(c);
    if (at_ms >= b->until_ms) {
        blocked_end(c, BLOCKED_TIME);
        return 0;
    }
    return b->until_ms - at_ms;
}

static void wait_end(struct conn *c, int is_known)
{
    member_leave(&c->blocked->member, is_known);
    kvs_timer_end(c->hub->host, &c->blocked->timer);
}

/* Nothing is lost if a wait fails, so the next try may as well find out what is wrong. */
static void retry_choose(struct conn *c, int has_news, int has_failed)
{
    if ((has_news || (has_failed && now_ms(c) < c->blocked->until_ms)) && conn_is_present(c)) {
        c->blocked->retry = has_failed ? RETRY_SOON : RETRY_NOW;
    }
}

static void on_told(struct member *m, enum event_kind kind, struct kvs_slice body)
{
    struct conn *c = m->conn;

    wait_end(c, 0);
    retry_choose(c, kind == EVENT_WAKE && body.len > 0 && body.ptr[0] != 0, kind != EVENT_WAKE);
    job_finish(c);
}

static void on_time(void *arg)
{
    struct conn *c = arg;

    c->blocked->timer = NULL;
    conn_wake(c);
    blocked_end(c, BLOCKED_TIME);
    job_finish(c);
}

void blocked_expire(struct conn *c, int with_error)
{
    c->blocked->until_ms = 0;
    c->blocked->ends_in_error = with_error != 0;
    if ((job_traits(c) & JOB_MAY_BE_LEFT) != 0) {
        kvs_timer_end(c->hub->host, &c->blocked->timer);
        on_time(c);
    }
}

int blocked_waited(struct conn *c, int has_news, int has_failed)
{
    const struct kvs_host *host = c->hub->host;
    struct blocked *b = c->blocked;
    uint64_t at_ms = now_ms(c);

    if (has_news || has_failed || b->member.line == NULL) {
        wait_end(c, has_failed && c->job->call->status >= 500);
        retry_choose(c, has_news, has_failed);
        return 0;
    }
    if (b->until_ms != UINT64_MAX) {
        b->timer = host->timer_start(host->ctx, b->until_ms > at_ms ? b->until_ms - at_ms : 0, 0,
                                     on_time, c);
    }
    return 1;
}

void blocked_withdraw(struct conn *c, struct place place, struct kvs_slice note)
{
    struct call *call = call_new(c);

    frame_begin(call, FRAME_UNBLOCK, block_note_read(note).context);
    call->place = place;
    call_send_last(call);
}

void blocked_end(struct conn *c, enum blocked_end why)
{
    struct blocked *b = c->blocked;

    if (!b->is_on) {
        return;
    }
    wait_end(c, 1);
    if (why == BLOCKED_TIME && b->ends_in_error) {
        reply_error(&c->out, "UNBLOCKED client unblocked via CLIENT UNBLOCK");
    } else if (why == BLOCKED_TIME) {
        reply_null_array(&c->out);
    }
    if (why != BLOCKED_SERVED) {
        blocked_withdraw(c, b->place, kvs_buf_slice(&b->note));
    }
    b->is_on = b->ends_in_error = 0;
    kvs_buf_fini(&b->note);
    (void)atomic_fetch_sub_explicit(&c->hub->resp->blocked_count, 1, memory_order_relaxed);
}
