/* SPDX-License-Identifier: MIT
 *
 * Limits the connections to each server; see client_private.h.
 *
 * Further calls wait here, and not inside libcurl, because waiting for one of the client's own
 * connections is no failed attempt: the time of an attempt begins when it leaves the queue. Long
 * polls do not count, so that they cannot hold up other calls. Nor do the requests of a function,
 * because the calls in the queue may be waiting for the items that it has reserved. */
#include "client_private.h"

static void step_out(struct call *call)
{
    struct server *s = call->asked;

    *(call->before == NULL ? &s->queue_first : &call->before->behind) = call->behind;
    *(call->behind == NULL ? &s->queue_last : &call->behind->before) = call->before;
    call->client->wire.queued_count--;
    call_move(call, CALL_FLYING);
}

int queue_admit(struct call *call)
{
    struct server *s = call->asked;

    if (call->admitted || call->poll != NULL ||
        (call->flags & (CALL_INTERNAL | CALL_UNQUEUED)) != 0) {
        return 1;
    }
    if (s->busy_count < call->client->conf.connections) {
        s->busy_count++;
        call->admitted = 1;
        return 1;
    }
    call->behind = NULL;
    call->before = s->queue_last;
    *(s->queue_last == NULL ? &s->queue_first : &s->queue_last->behind) = call;
    s->queue_last = call;
    call->client->wire.queued_count++;
    call_move(call, CALL_QUEUED);
    call->try_due_ns = call->retry.deadline_ms * CLIENT_NS_PER_MS;
    wire_watch(call);
    return 0;
}

void queue_leave(struct call *call)
{
    if (call->state == CALL_QUEUED) {
        step_out(call);
    }
    if (call->admitted) {
        call->admitted = 0;
        call->asked->busy_count--;
    }
}

void queue_serve(struct kvs_client *c)
{
    for (uint32_t i = 0; c->wire.queued_count > 0 && i < c->map.server_count; i++) {
        struct server *s = c->map.servers[i];

        while (s->queue_first != NULL && s->busy_count < c->conf.connections) {
            struct call *call = s->queue_first;
            uint64_t due_ns;

            step_out(call);
            call->began_ns = wire_now_ns();
            due_ns = call->began_ns + call->try_timeout_ms * CLIENT_NS_PER_MS;
            call->try_due_ns = due_ns < call->try_due_ns ? due_ns : call->try_due_ns;
            wire_go_on(call, wire_send_alone(call));
        }
    }
}

void queue_dismiss(struct server *s)
{
    while (s->queue_last != NULL) {
        call_choose_again(s->queue_last);
    }
}
