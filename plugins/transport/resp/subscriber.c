/* SPDX-License-Identifier: MIT
 *
 * The subscriptions of a connection; see resp_private.h, and channels.c of procedure-redis.
 *
 * A subscribed connection polls for its messages, beside its job. Before it changes subscriptions,
 * it abandons the poll: the response to that change begins with the messages so far, so each
 * message comes after the confirmation of its subscription and before that of its end. */
#include "resp_private.h"

#define CONTEXT_SIZE 17u

static void poll_abandon(struct conn *c)
{
    struct call *poll = c->subscriber.poll;

    c->subscriber.poll = NULL;
    call_abandon(poll);
}

void subscriber_frame(struct conn *c, struct call *call, enum frame_kind kind)
{
    char context[CONTEXT_SIZE];
    struct kvs_writer w = kvs_write_begin(context, sizeof context);

    poll_abandon(c);
    if (!is_subscribed(c)) {
        c->hub->host->random(c->hub->host->ctx, &c->subscriber.id, sizeof c->subscriber.id);
    }
    kvs_write_u64(&w, c->subscriber.id);
    kvs_write_u64(&w, c->subscriber.received);
    kvs_write_u8(&w, (uint8_t)is_subscribed(c));
    frame_begin(call, kind, 0, kvs_slice(context, sizeof context));
}

static void lose(struct conn *c, const char *why)
{
    KVS_LOG(c->hub->host, KVS_LOG_INFO, "subscriber_lost", "peer=%s reason='%s'", c->peer, why);
    conn_refuse(c, NULL);
}

void subscriber_note(struct conn *c, enum note_kind kind, struct kvs_slice body)
{
    struct kvs_reader r = kvs_read_begin(body);

    if (kind == NOTE_SUBSCRIBER) {
        c->subscriber.received = kvs_read_u64(&r);
        for (size_t i = 0; i < KVS_ARRAY_COUNT(c->subscriber.counts); i++) {
            c->subscriber.counts[i] = kvs_read_u32(&r);
        }
    } else if (kind == NOTE_LOST) {
        memset(c->subscriber.counts, 0, sizeof c->subscriber.counts);
        lose(c, "it was too slow, or the channels have another leader");
    }
}

static void on_polled(struct call *call, struct kvs_slice bytes, const char *error)
{
    struct conn *c = call->conn;
    struct kvs_slice body;
    enum note_kind kind;
    struct output o;

    c->subscriber.poll = NULL;
    if (error != NULL || !output_read(bytes, &o)) {
        lose(c, error != NULL ? error : "a malformed response");
    } else {
        gaps_append(c, o.replies);
        while (note_next(&o.notes, &kind, &body)) {
            subscriber_note(c, kind, body);
        }
    }
    call_abandon(call);
}

void subscriber_poll(struct conn *c)
{
    int is_changing = c->state == CONN_BUSY && c->job.kind == JOB_PIPELINE &&
                      c->job.call->kind == FRAME_SUBSCRIBER;
    struct call *call;

    if (!is_subscribed(c) || c->subscriber.poll != NULL || is_changing || conn_is_congested(c)) {
        return;
    }
    call = call_new(c);
    subscriber_frame(c, call, FRAME_SUBSCRIBER);
    call->wait_ms = POLL_MS;
    call->may_create = 0;
    call->done = on_polled;
    c->subscriber.poll = call;
    call_send(call);
}

void subscriber_end(struct conn *c)
{
    struct call *call = is_subscribed(c) ? call_new(c) : NULL;

    poll_abandon(c);
    if (call != NULL) {
        subscriber_frame(c, call, FRAME_LEAVE);
        memset(c->subscriber.counts, 0, sizeof c->subscriber.counts);
        call_send_last(call);
    }
}
