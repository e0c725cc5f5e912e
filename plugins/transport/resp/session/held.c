/* SPDX-License-Identifier: MIT
 *
 * The messages of commands that have run ahead; see shares.h.
 *
 * A share that is committed holds its messages until the replies that they belong to are taken.
 * So they are published in the order of the pipeline, and after all earlier commands. The
 * connection keeps an intent open while transactions or scripts have messages here.
 *
 *   message   u32 offset in the replies; u8 1 if its count belongs there; sized command
 *
 * The replies have a placeholder for each such count, so that they can be told apart. */
#include "shares.h"

#define PLACEHOLDER ":0\r\n"

struct message {
    size_t at;
    uint32_t has_gap;
    struct kvs_slice command;
};

static void message_put(struct share *s, struct message m)
{
    if (m.command.ptr != NULL) {
        kvs_buf_u32(&s->messages, (uint32_t)m.at);
        kvs_buf_u8(&s->messages, (uint8_t)m.has_gap);
        kvs_buf_sized(&s->messages, m.command);
    }
}

/* Removes the next message, if it belongs to a reply that has been taken. */
static int message_take(struct share *s, struct message *ret)
{
    struct kvs_reader r;

    if (s->messages_at == s->messages.len) {
        return 0;
    }
    r = kvs_read_begin(
        kvs_slice(s->messages.ptr + s->messages_at, s->messages.len - s->messages_at));
    ret->at = kvs_read_u32(&r);
    ret->has_gap = kvs_read_u8(&r);
    ret->command = kvs_read_sized(&r);
    if (r.failed || ret->at >= s->replies_at) {
        return 0;
    }
    s->messages_at = s->messages.len - r.rest.len;
    return 1;
}

void held_add(struct share *s, const struct output *o)
{
    struct message last = {.at = s->replies.len};
    struct kvs_reader notes = o->notes;
    struct kvs_slice body;
    enum note_kind kind;
    size_t copied = 0;

    while (notes.rest.len > 0 && note_next(&notes, &kind, &body)) {
        size_t at = body.len < sizeof(uint32_t) ? 0 : kvs_get_u32(body.ptr);

        if (kind == NOTE_PUBLISH || kind == NOTE_ORIGIN) {
            message_put(s, last);
            last.command = kind == NOTE_PUBLISH ? body : kvs_slice(NULL, 0);
        }
        if ((kind == NOTE_GAP || kind == NOTE_ORIGIN) && at >= copied && at <= o->replies.len) {
            kvs_buf_append(&s->replies, o->replies.ptr + copied, at - copied);
            copied = at;
            last.at = s->replies.len;
        }
        if (kind == NOTE_GAP) {
            message_put(s, (struct message){last.at, 1, last.command});
            last.command = kvs_slice(NULL, 0);
            kvs_buf_append_str(&s->replies, PLACEHOLDER);
        }
    }
    message_put(s, last);
    kvs_buf_append(&s->replies, o->replies.ptr + copied, o->replies.len - copied);
}

int held_exist(const struct shares *all)
{
    for (uint32_t i = 0; i < all->count; i++) {
        if (all->all[i]->messages_at < all->all[i]->messages.len) {
            return 1;
        }
    }
    return 0;
}

/* ---- in their turn --------------------------------------------------------------------------- */

void release_begin(struct release *r, struct conn *c)
{
    *r = (struct release){.conn = c};
    conn_buf_init(c, &r->waiting);
}

void release_reply(struct release *r, struct share *s)
{
    struct conn *c = r->conn;
    struct kvs_slice reply = share_take(s);

    c->output.failed |= reply.len == 0;
    for (struct message m; message_take(s, &m);) {
        size_t left = s->replies_at - m.at; /* of the reply, from the message on */

        c->out.buf = &r->waiting;
        kvs_buf_append(&c->job->publishes, m.command.ptr, m.command.len);
        r->message_count++;
        if (m.has_gap && left <= reply.len && left >= strlen(PLACEHOLDER)) {
            kvs_buf_append(&r->waiting, reply.ptr, reply.len - left);
            c->output.failed |= r->waiting.failed;
            gaps_leave(&c->gaps, kvs_buf_slice(&r->waiting), r->message_count);
            kvs_buf_clear(&r->waiting);
            r->message_count = 0;
            left -= strlen(PLACEHOLDER);
            reply = kvs_slice(reply.ptr + reply.len - left, left);
        }
    }
    conn_reply(c, reply, NULL);
}

void release_end(struct release *r, const struct shares *all)
{
    struct conn *c = r->conn;

    if (c->out.buf != &r->waiting) {
        return;
    }
    c->out.buf = &c->output;
    c->output.failed |= r->waiting.failed | c->job->publishes.failed;
    if (c->gaps.is_open) {
        gaps_leave(&c->gaps, kvs_buf_slice(&r->waiting), 0);
    } else {
        kvs_buf_append(&c->output, r->waiting.ptr, r->waiting.len); /* the job holds them back */
    }
    kvs_buf_fini(&r->waiting);
    if (c->job->publishes.failed) {
        (void)intent_unkeep(c); /* it stays open, which disconnects the subscribers */
        return;
    }
    c->job->intent = held_exist(all) ? 0 : intent_unkeep(c);
    job_next(c);
}

/* ---- without their client -------------------------------------------------------------------- */

int held_collect(struct share *s, struct kvs_buf *frame, int is_in_turn)
{
    size_t at = s->replies_at;

    frame->failed |= s->messages.failed | s->replies.failed;
    if (frame->failed || at == s->replies.len) {
        return 0;
    }
    frame->failed |= share_take(s).len == 0;
    for (struct message m; message_take(s, &m);) {
        if (is_in_turn || !m.has_gap || m.at > at) {
            kvs_buf_append(frame, m.command.ptr, m.command.len);
        }
    }
    return 1;
}
