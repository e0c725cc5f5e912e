/* SPDX-License-Identifier: MIT
 *
 * Numbers the frames that may write, so that one whose outcome is unknown can be sent again; see
 * storage.h, and struct kvs_sequence in kvs/transport.h.
 *
 * Each loop is a sender. It has a floor for each table, so that one without a leader does not make
 * the others keep their responses. */
#include "storage.h"

static struct open_calls *open_calls_of(const struct call *call)
{
    return &call->hub->open[call->database == CHANNELS_DB ? DATABASES_MAX : call->database];
}

void numbers_init(struct hub *hub)
{
    hub->host->random(hub->host->ctx, &hub->sender, sizeof hub->sender);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(hub->open); i++) {
        TAILQ_INIT(&hub->open[i]);
    }
}

struct kvs_sequence *number_give(struct call *call)
{
    struct kvs_sequence *q = &call->sequence;

    if (call->open_in == NULL) {
        call->open_in = open_calls_of(call);
        TAILQ_INSERT_TAIL(call->open_in, call, open);
        q->sender = call->hub->sender;
        q->number = ++call->hub->last_frame;
        q->is_repeatable = 0;
    }
    q->is_repeated = call->is_in_doubt;
    q->floor = TAILQ_FIRST(call->open_in)->sequence.number;
    return q;
}

void number_end(struct call *call)
{
    if (call->open_in != NULL) {
        TAILQ_REMOVE(call->open_in, call, open);
        call->open_in = NULL;
    }
}
