/* SPDX-License-Identifier: MIT
 *
 * Numbers the frames that may write, so that one whose outcome is unknown can be sent again; see
 * storage.h, and struct kvs_sequence in kvs/transport.h.
 *
 * Each loop is a sender. It has a floor for each partition, so that one without a leader does not
 * make the others keep their responses. But after a split, a frame for a former partition is looked
 * up in a new one. So while such a frame is open, the floor is that of the whole table. */
#include "storage.h"

void numbers_init(struct hub *hub)
{
    hub->host->random(hub->host->ctx, &hub->sender, sizeof hub->sender);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(hub->layouts); i++) {
        hub->layouts[i].count = 1;
        TAILQ_INIT(&hub->layouts[i].open);
    }
    for (size_t i = 0; i < OPEN_BUCKETS; i++) {
        TAILQ_INIT(&hub->open_by_partition[i]);
    }
}

void layout_learn(struct hub *hub, uint32_t database, uint32_t count)
{
    struct layout *layout = layout_of(hub, database);

    if (layout->count != count) {
        layout->count = count;
        layout->outdated_number = hub->last_frame;
    }
}

static void number_begin(struct call *call, struct layout *layout)
{
    struct hub *hub = call->hub;

    call->sequence.sender = hub->sender;
    call->sequence.number = ++hub->last_frame;
    call->sequence.is_repeatable = 0;
    call->open_in = &layout->open;
    TAILQ_INSERT_TAIL(call->open_in, call, open);
    if (call->place.count != layout->count) {
        layout->outdated_number = hub->last_frame;
    } else if (layout->count > 1) {
        call->bucket = &hub->open_by_partition[bucket_of(call->database, call->place)];
        TAILQ_INSERT_TAIL(call->bucket, call, in_bucket);
    }
}

static uint64_t lowest_of(const struct hub *hub, const struct open_calls *open)
{
    return TAILQ_EMPTY(open) ? hub->last_frame + 1 : TAILQ_FIRST(open)->sequence.number;
}

uint64_t number_floor(struct hub *hub, uint32_t database, struct place place)
{
    const struct layout *layout = layout_of(hub, database);
    uint64_t floor = lowest_of(hub, &layout->open);

    return place.count > 1 && place.count == layout->count && floor > layout->outdated_number
               ? lowest_of(hub, &hub->open_by_partition[bucket_of(database, place)])
               : floor;
}

struct kvs_sequence *number_give(struct call *call)
{
    struct layout *layout = layout_of(call->hub, call->database);
    struct kvs_sequence *q = &call->sequence;

    if (call->open_in == NULL) {
        number_begin(call, layout);
    }
    q->is_repeated = call->is_in_doubt;
    q->floor = number_floor(call->hub, call->database, call->place);
    return q;
}

void number_end(struct call *call)
{
    if (call->open_in != NULL) {
        TAILQ_REMOVE(call->open_in, call, open);
        call->open_in = NULL;
    }
    if (call->bucket != NULL) {
        TAILQ_REMOVE(call->bucket, call, in_bucket);
        call->bucket = NULL;
    }
}
