/* SPDX-License-Identifier: MIT
 *
 * Tells a leader that its outputs have arrived, so that its replicas free them; see storage.h.
 *
 * Each numbered frame does that with its floor. But a loop that has become idle sends none, so it
 * owes the partition a receipt: a numbered frame without commands, with the token of a client. */
#include "storage.h"

#define IDLE_MS     50u
#define OUTPUT_COST 80u   /* what a remembered output takes besides its bytes */
#define OWED_MIN    1024u /* less is left to the next frame */

struct receipt {
    LIST_ENTRY(receipt) others, in_bucket;
    uint32_t database;
    struct place place;
    uint64_t number, bytes; /* the highest number of the outputs, and their size at most */
    uint32_t is_fresh;      /* one has arrived since the last look */
    struct kvs_buf authorization;
    struct call *call; /* that is on its way, or NULL */
};

static void on_look(void *arg);

static struct receipt *receipt_of(struct hub *hub, uint32_t database, struct place place)
{
    struct receipt *r = LIST_FIRST(&hub->receipts_by_partition[bucket_of(database, place)]);

    while (r != NULL && (r->database != database || r->place.partition != place.partition ||
                         r->place.count != place.count)) {
        r = LIST_NEXT(r, in_bucket);
    }
    if (r == NULL) {
        r = kvs_xcalloc(hub->host, &resp_memory, sizeof *r);
        *r = (struct receipt){.database = database, .place = place};
        kvs_buf_init(&r->authorization, hub->host, &resp_memory);
        LIST_INSERT_HEAD(&hub->receipts, r, others);
        LIST_INSERT_HEAD(&hub->receipts_by_partition[bucket_of(database, place)], r, in_bucket);
        (void)atomic_fetch_add_explicit(&hub->resp->receipt_count, 1, memory_order_relaxed);
    }
    return r;
}

static void receipt_add(const struct call *call, struct place place, uint64_t size)
{
    struct hub *hub = call->hub;
    struct receipt *r = receipt_of(hub, call->database, place);

    if (!r->is_fresh) {
        struct kvs_slice authorization = call_authorization(call);

        kvs_buf_clear(&r->authorization);
        kvs_buf_append(&r->authorization, authorization.ptr, authorization.len);
    }
    r->number = call->sequence.number > r->number ? call->sequence.number : r->number;
    r->bytes += size + OUTPUT_COST;
    r->is_fresh = 1;
    if (hub->receipt_timer == NULL) {
        hub->receipt_timer = hub->host->timer_start(hub->host->ctx, IDLE_MS, IDLE_MS, on_look, hub);
    }
}

void receipt_owe(const struct call *call, size_t size)
{
    if (call->open_in != NULL && call->sequence.is_repeatable && call->receipt == NULL &&
        !call->hub->is_stopped) {
        receipt_add(call, call->place, size);
    }
}

/* After a split, each partition that has come from this one has a copy of the outputs. */
static void on_done(struct call *call, struct kvs_slice output, const char *error)
{
    uint32_t count = layout_of(call->hub, call->database)->count;
    uint32_t factor = call->is_outdated ? count / call->place.count : 0;

    (void)output;
    (void)error;
    for (uint32_t i = 0; i < factor; i++) {
        receipt_add(call, (struct place){call->place.partition * factor + i, count}, OWED_MIN);
    }
    call->receipt->call = NULL;
    call_abandon(call);
}

static void receipt_send(struct hub *hub, struct receipt *r)
{
    struct call *call = call_for_line(hub, NULL, kvs_buf_slice(&r->authorization));

    frame_begin(call, FRAME_PIPELINE, kvs_slice(NULL, 0));
    call->receipt = r;
    call->database = r->database;
    call->place = r->place;
    call->may_write = call->is_counted = 1;
    call->may_create = 0;
    call->done = on_done;
    r->call = call;
    r->bytes = 0;
    call_send(call);
}

static void receipt_free(struct hub *hub, struct receipt *r)
{
    call_abandon(r->call);
    LIST_REMOVE(r, others);
    LIST_REMOVE(r, in_bucket);
    kvs_buf_fini(&r->authorization);
    kvs_free(hub->host, &resp_memory, r, sizeof *r);
    (void)atomic_fetch_sub_explicit(&hub->resp->receipt_count, 1, memory_order_relaxed);
}

static void on_look(void *arg)
{
    struct hub *hub = arg;

    for (struct receipt *r = LIST_FIRST(&hub->receipts), *next; r != NULL; r = next) {
        int is_idle = !r->is_fresh && r->call == NULL;

        next = LIST_NEXT(r, others);
        r->is_fresh = 0;
        if (hub->is_stopped || (is_idle && r->bytes < OWED_MIN)) {
            receipt_free(hub, r);
        } else if (is_idle && number_floor(hub, r->database, r->place) > r->number) {
            receipt_send(hub, r);
        }
    }
    if (LIST_EMPTY(&hub->receipts)) {
        kvs_timer_end(hub->host, &hub->receipt_timer);
    }
}

void receipts_stop(struct hub *hub)
{
    on_look(hub);
}
