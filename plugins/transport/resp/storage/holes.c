/* SPDX-License-Identifier: MIT
 *
 * Completes the abridged output of a frame that was repeated; see storage.h and redis_frame.h.
 *
 * The reads run in a FRAME_EXEC, where none blocks. After a split, their keys may be in several
 * partitions, which are asked one after the other. A read that fails gets the error as its reply,
 * so that the replies of the writes still arrive. */
#include "storage.h"

#define MGET_OF_ONE "*2\r\n$4\r\nmget\r\n"

struct filling {
    struct call *owner;
    struct kvs_buf abridged;      /* a copy, to which the next three refer */
    struct output rest;           /* the replies that are not copied yet, and the other notes */
    struct kvs_reader all, holes; /* the second has those that are not filled yet */
    uint64_t at;                  /* the offset of `rest` in the replies of the first attempt */
    uint32_t asked_count;         /* of the holes, in the frame that is on its way */
    struct kvs_buf whole;         /* fails if anything goes wrong */
    struct kvs_buf ends; /* for each hole that is filled, the size_t length of `whole` after it */
};

/* ---- the whole output ------------------------------------------------------------------------ */

static void hole_fill(struct filling *f, struct hole h, struct kvs_slice reply)
{
    struct kvs_reader kept = kvs_read_begin(f->rest.replies);
    struct kvs_slice before = kvs_read_bytes(&kept, h.at - f->at);

    f->rest.replies = kept.rest;
    f->at = h.at + h.len;
    kvs_buf_append(&f->whole, before.ptr, before.len);
    kvs_buf_append(&f->whole, reply.ptr, reply.len);
    kvs_buf_append(&f->ends, &f->whole.len, sizeof f->whole.len);
    f->whole.failed |= kept.failed || reply.len == 0 || f->ends.failed;
}

/* Where an offset in the replies of the first attempt is now. */
static uint32_t offset_now(const struct filling *f, uint32_t then)
{
    const size_t *ends = (const size_t *)(const void *)f->ends.ptr;
    struct kvs_reader holes = f->all;
    uint64_t now = then;

    for (struct hole h; hole_next(&holes, &h) && h.at < then;) {
        now = *ends++ + (then - h.at - h.len);
    }
    return (uint32_t)now;
}

static void output_end(struct filling *f)
{
    struct kvs_slice body;
    enum note_kind kind;
    size_t notes_at;

    kvs_buf_append(&f->whole, f->rest.replies.ptr, f->rest.replies.len);
    notes_at = f->whole.len;
    while (note_next(&f->rest.notes, &kind, &body)) {
        kvs_buf_u8(&f->whole, (uint8_t)kind);
        kvs_buf_sized(&f->whole, body);
        if ((kind == NOTE_GAP || kind == NOTE_ORIGIN) && body.len >= sizeof(uint32_t) &&
            !f->whole.failed) {
            kvs_put_u32(f->whole.ptr + f->whole.len - body.len,
                        offset_now(f, kvs_get_u32(body.ptr)));
        }
    }
    kvs_buf_u32(&f->whole, (uint32_t)(f->whole.len - notes_at));
    kvs_buf_u32(&f->whole, (uint32_t)f->rest.taken);
}

static void filling_end(struct call *call)
{
    struct filling *f = call->filling;

    if (!f->whole.failed) {
        output_end(f);
    }
    f->owner->loan = NULL;
    f->owner->is_in_doubt = f->whole.failed;
    if (f->whole.failed) {
        call_finish(f->owner, kvs_slice(NULL, 0),
                    "ERR outcome unknown: this server is out of memory, or is stopping");
    } else {
        call_finish(f->owner, kvs_buf_slice(&f->whole), NULL);
    }
    kvs_buf_fini(&f->abridged);
    kvs_buf_fini(&f->whole);
    kvs_buf_fini(&f->ends);
    kvs_free(call->hub->host, &resp_memory, f, sizeof *f);
    call_abandon(call);
}

/* ---- reading again --------------------------------------------------------------------------- */

static void read_append(struct call *call, struct hole h)
{
    const struct kvs_buf *first = &call->filling->owner->frame;
    struct kvs_slice source;

    if (h.source_back > first->len || h.source_len > h.source_back) {
        call->frame.failed = 1;
        return;
    }
    source = kvs_slice(first->ptr + first->len - h.source_back, h.source_len);
    if (h.is_element) {
        kvs_buf_append_str(&call->frame, MGET_OF_ONE);
        reply_bulk(&(struct out){.buf = &call->frame, .protocol = 2}, source);
    } else {
        kvs_buf_append(&call->frame, source.ptr, source.len);
    }
}

/* Sends the next reads that have the same partition, or ends the work if there are none. */
static void reads_send(struct call *call)
{
    struct filling *f = call->filling;
    struct kvs_reader holes = f->holes;

    frame_begin(call, FRAME_EXEC, kvs_slice(NULL, 0));
    frame_add(call, ADDED_ANY_SLOT, kvs_slice("", 0), kvs_slice("", 0));
    call_aim(call, f->owner->database, 0);
    call->is_counted = 1;
    call->may_create = 0;
    f->asked_count = 0;
    for (struct hole h; hole_next(&holes, &h); f->asked_count++) {
        uint32_t partition = redis_slot_partition((uint32_t)h.slot, call->place.count);

        if (f->asked_count > 0 && partition != call->place.partition) {
            break;
        }
        call->place.partition = partition;
        read_append(call, h);
    }
    f->whole.failed |= f->asked_count > 0 && (f->owner->is_abandoned || call->hub->is_stopped);
    if (f->asked_count == 0 || f->whole.failed) {
        filling_end(call);
    } else {
        call_send(call);
    }
}

/* The output is an array of replies, or one error for all. */
static void on_read(struct call *call, struct kvs_slice bytes, const char *error)
{
    struct filling *f = call->filling;
    struct output o = {.replies = kvs_slice("", 0)};
    struct kvs_buf refusal;
    struct hole h;

    kvs_buf_init(&refusal, call->hub->host, &resp_memory);
    if (error != NULL || !output_read(bytes, &o) || o.replies.len == 0) {
        reply_line(&(struct out){.buf = &refusal}, '-',
                   kvs_slice_str(error != NULL ? error : MALFORMED_OUTPUT));
    } else if (o.replies.ptr[0] == '-') {
        kvs_buf_append(&refusal, o.replies.ptr, o.replies.len);
    }
    (void)kvs_list_next(&o.replies, '\n');
    while (!call->is_outdated && f->asked_count-- > 0 && hole_next(&f->holes, &h)) {
        struct kvs_slice reply = refusal.len > 0 ? kvs_buf_slice(&refusal) : reply_take(&o.replies);

        if (h.is_element && reply.len > 0 && reply.ptr[0] == AS_ARRAY) {
            (void)kvs_list_next(&reply, '\n');
        }
        hole_fill(f, h, reply);
    }
    kvs_buf_fini(&refusal);
    reads_send(call);
}

int holes_fill(struct call *owner, struct kvs_slice output)
{
    const struct kvs_host *host = owner->hub->host;
    struct kvs_slice body = kvs_slice("", 0);
    enum note_kind kind;
    struct filling *f;
    struct call *call;
    struct output o;

    if (owner->conn == NULL || !output_read(output, &o) || o.notes.rest.len == 0 ||
        o.notes.rest.ptr[0] != NOTE_HOLES) {
        return 0;
    }
    f = kvs_xcalloc(host, &resp_memory, sizeof *f);
    f->owner = owner;
    kvs_buf_init(&f->abridged, host, &resp_memory);
    kvs_buf_init(&f->whole, host, &resp_memory);
    kvs_buf_init(&f->ends, host, &resp_memory);
    kvs_buf_append(&f->abridged, output.ptr, output.len);
    f->whole.failed = f->abridged.ptr == NULL ||
                      !output_read(kvs_buf_slice(&f->abridged), &f->rest) ||
                      !note_next(&f->rest.notes, &kind, &body);
    f->all = f->holes = kvs_read_begin(body);
    call = call_new(owner->conn);
    call->filling = f;
    call->done = on_read;
    reads_send(call);
    return 1;
}
