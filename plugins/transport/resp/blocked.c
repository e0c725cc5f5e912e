/* SPDX-License-Identifier: MIT
 *
 * A command that waits for data, such as BLPOP; see resp_private.h, and README.md for its way.
 *
 *   begin -> wait -> waited -- news --> the command is tried again -- nothing --> begin
 *             ^ |      |                     |
 *             '-|------' none                v
 *               '-- its time is over -----> end  <-- an error; the connection closes
 *
 * A wait makes the connection a member of a line, which wakes it. A leader of 0.3 lets the request
 * wait instead. A wait takes nothing. Only a try does, and it is sent only if the client is still
 * there. */
#include "resp_private.h"

static void on_told(struct member *m, enum event_kind kind, struct kvs_slice body);

void blocked_init(struct conn *c)
{
    c->blocked.member.told = on_told;
    conn_buf_init(c, &c->blocked.note);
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
void blocked_begin(struct conn *c, struct kvs_slice note)
{
    struct blocked *b = &c->blocked;
    uint64_t timeout_ms = block_note_read(note).timeout_ms;

    if (!b->is_on) {
        b->is_on = 1;
        b->until_ms = timeout_ms == 0 ? UINT64_MAX : now_ms(c) + timeout_ms + 1;
        (void)atomic_fetch_add_explicit(&c->hub->resp->blocked_count, 1, memory_order_relaxed);
    }
    b->note.len = 0;
    kvs_buf_append(&b->note, note.ptr, note.len);
}

int blocked_wait(struct conn *c)
{
    const struct blocked *b = &c->blocked;
    uint64_t at_ms;

    if (!b->is_on) {
        return 0;
    }
    at_ms = now_ms(c);
    if (at_ms >= b->until_ms) {
        blocked_end(c, BLOCKED_TIME);
        return 0;
    }
    job_wait(c, JOB_WAIT, block_note_read(kvs_buf_slice(&b->note)).context, b->until_ms - at_ms);
    return 1;
}

static void wait_end(struct conn *c, int is_known)
{
    member_leave(&c->blocked.member, is_known);
    kvs_timer_end(c->hub->host, &c->blocked.timer);
}

/* Nothing is lost if a wait fails, so the next try may as well find out what is wrong. Returns
 * whether there is one. */
static int try_again(struct conn *c, int has_news, int has_failed)
{
    int is_worth_a_try = has_news || (has_failed && now_ms(c) < c->blocked.until_ms);
    struct block_note note;

    if (!is_worth_a_try || !conn_is_present(c)) {
        return 0;
    }
    note = block_note_read(kvs_buf_slice(&c->blocked.note));
    job_retry(c, note.context, note.command, has_failed);
    return 1;
}

static void on_told(struct member *m, enum event_kind kind, struct kvs_slice body)
{
    struct conn *c = m->conn;

    wait_end(c, 0);
    job_interrupt(c);
    if (!try_again(c, kind == EVENT_WAKE && body.len > 0 && body.ptr[0] != 0, kind != EVENT_WAKE)) {
        job_go_on(c);
    }
}

static void on_time(void *arg)
{
    struct conn *c = arg;

    c->blocked.timer = NULL;
    conn_wake(c);
    blocked_end(c, BLOCKED_TIME);
    job_go_on(c);
}

int blocked_waited(struct conn *c, int has_news, int has_failed)
{
    const struct kvs_host *host = c->hub->host;
    struct blocked *b = &c->blocked;
    uint64_t at_ms = now_ms(c);

    if (has_news || has_failed || b->member.line == NULL) {
        wait_end(c, has_failed && c->job.call->status >= 500);
        return try_again(c, has_news, has_failed);
    }
    if (b->until_ms != UINT64_MAX) {
        b->timer = host->timer_start(host->ctx, b->until_ms > at_ms ? b->until_ms - at_ms : 0, 0,
                                     on_time, c);
    }
    return 1;
}

void blocked_withdraw(struct conn *c, struct kvs_slice note)
{
    struct call *call = call_new(c);

    frame_begin(call, FRAME_UNBLOCK, 0, block_note_read(note).context);
    call_send_last(call);
}

void blocked_end(struct conn *c, enum blocked_end why)
{
    struct blocked *b = &c->blocked;

    if (!b->is_on) {
        return;
    }
    wait_end(c, 1);
    if (why == BLOCKED_TIME) {
        reply_null_array(&c->out);
    }
    if (why != BLOCKED_SERVED) {
        blocked_withdraw(c, kvs_buf_slice(&b->note));
    }
    b->is_on = 0;
    kvs_buf_fini(&b->note);
    (void)atomic_fetch_sub_explicit(&c->hub->resp->blocked_count, 1, memory_order_relaxed);
}
