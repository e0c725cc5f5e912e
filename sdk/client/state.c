/* SPDX-License-Identifier: MIT
 *
 * The states of a call, and the lists that go with them; see enum call_state. */
#include "client_private.h"

#define TO(state) (1u << (state))

static const uint32_t MOVES[] = {
    [CALL_READY] = TO(CALL_WAITS_MAP) | TO(CALL_FLYING) | TO(CALL_PARTS) | TO(CALL_FINISHED),
    [CALL_WAITS_MAP] = TO(CALL_READY) | TO(CALL_FINISHED),
    [CALL_FLYING] = TO(CALL_QUEUED) | TO(CALL_PAUSED) | TO(CALL_FINISHED),
    [CALL_QUEUED] = TO(CALL_FLYING),
    [CALL_PAUSED] = TO(CALL_READY) | TO(CALL_FINISHED),
    [CALL_PARTS] = TO(CALL_FINISHED),
    [CALL_FINISHED] = 0,
};

void call_link(struct call **list, struct call *call)
{
    call->next = *list;
    call->at = list;
    if (call->next != NULL) {
        call->next->at = &call->next;
    }
    *list = call;
}

void call_unlink(struct call *call)
{
    if (call->at != NULL) {
        *call->at = call->next;
        if (call->next != NULL) {
            call->next->at = call->at;
        }
        call->at = NULL;
    }
}

static struct call **list_of(struct kvs_client *c, enum call_state state)
{
    switch (state) {
    case CALL_FLYING:
    case CALL_QUEUED:
        return &c->flying;
    case CALL_WAITS_MAP:
    case CALL_PAUSED:
        return &c->resting;
    case CALL_FINISHED:
        return &c->finished;
    case CALL_READY:
    case CALL_PARTS:
        break;
    }
    return NULL;
}

void call_move(struct call *call, enum call_state to)
{
    struct call **list = list_of(call->client, to);

    KVS_ASSERT(&client_heap, (MOVES[call->state] & TO(to)) != 0);
    if (list != &call->client->flying) { /* nothing may refer to an attempt that is over */
        KVS_ASSERT(&client_heap, call->easy == NULL && call->conn == NULL && call->link == NULL);
        KVS_ASSERT(&client_heap, !call->admitted);
    }
    if (list != list_of(call->client, call->state)) {
        call_unlink(call);
        if (list != NULL) {
            call_link(list, call);
        }
    }
    call->state = to;
}
