/* SPDX-License-Identifier: MIT
 *
 * Completes the reply of an EXEC, or the replies of a FRAME_MIXED; see conn.h and NOTE_GAP.
 *
 * A transaction may have commands about the connection or the channels, which its database cannot
 * answer. When it is committed, its messages are published. Then its reply is sent piece by piece.
 * A gap gets the reply of its PUBLISH, or its command is put before the input and so executed next.
 * Messages for this connection must not get in between, so they become further pieces.
 *
 *   piece   sized bytes for the client; u32 count; sized command, or nothing
 *
 * The count is MESSAGES, or that of the replies of PUBLISH that follow the bytes. Only the last of
 * them is sent; the others are of scripts. */
#include "conn.h"

#define MESSAGES UINT32_MAX /* the bytes of this piece are no replies */

void gaps_init(struct conn *c)
{
    conn_buf_init(c, &c->gaps.pieces);
    conn_buf_init(c, &c->gaps.counts);
}

void gaps_weigh(const struct gaps *g, struct weight *w)
{
    weigh(w, &g->pieces);
    weigh(w, &g->counts);
}

void gaps_end(struct gaps *g)
{
    kvs_buf_fini(&g->pieces);
    kvs_buf_fini(&g->counts);
    g->pieces_at = g->counts_at = 0;
    g->is_open = 0;
}

static void piece_add(struct gaps *g, struct kvs_slice bytes, uint32_t counts,
                      struct kvs_slice command)
{
    g->is_open = 1;
    kvs_buf_sized(&g->pieces, bytes);
    kvs_buf_u32(&g->pieces, counts);
    kvs_buf_sized(&g->pieces, command);
}

void gaps_leave(struct gaps *g, struct kvs_slice replies, uint32_t message_count)
{
    piece_add(g, replies, message_count, kvs_slice("", 0));
}

void gaps_append(struct conn *c, struct kvs_slice bytes)
{
    if (!c->gaps.is_open) {
        kvs_buf_append(&c->output, bytes.ptr, bytes.len);
    } else if (bytes.len > 0) {
        piece_add(&c->gaps, bytes, MESSAGES, kvs_slice("", 0));
    }
}

static size_t line_len(struct kvs_slice bytes)
{
    const char *end = bytes.len == 0 ? NULL : memchr(bytes.ptr, '\n', bytes.len);

    return end == NULL ? bytes.len : (size_t)(end + 1 - bytes.ptr);
}

int gaps_begin(struct conn *c, const struct output *o, enum frame_kind frame)
{
    size_t head_len = frame == FRAME_EXEC ? line_len(o->replies) : 0, at = 0;
    struct kvs_reader notes = o->notes;
    struct kvs_slice body;
    enum note_kind kind;
    uint32_t counts = 0;

    while (note_next(&notes, &kind, &body)) {
        struct kvs_reader gap = kvs_read_begin(body);
        size_t end = head_len + kvs_read_u32(&gap);

        counts += kind == NOTE_PUBLISH;
        if (kind == NOTE_GAP && end >= at && end <= o->replies.len) {
            piece_add(&c->gaps, kvs_slice(o->replies.ptr + at, end - at),
                      gap.rest.len == 0 ? counts : 0, gap.rest);
            counts = gap.rest.len == 0 ? 0 : counts;
            at = end;
        }
    }
    if (c->gaps.is_open) {
        /* Even if it is empty, so that there are gaps until the last has its reply. */
        piece_add(&c->gaps, kvs_slice(o->replies.ptr + at, o->replies.len - at), 0,
                  kvs_slice("", 0));
    }
    return c->gaps.is_open != 0;
}

void gaps_published(struct gaps *g, struct kvs_slice replies, const char *error)
{
    if (g->is_open && error != NULL) {
        reply_line(&(struct out){.buf = &g->counts}, '-', kvs_slice_str(error));
    } else if (g->is_open) {
        kvs_buf_append(&g->counts, replies.ptr, replies.len);
    }
}

/* The last line is never passed: an error stands for all that follow. */
static struct kvs_slice count_take(struct gaps *g)
{
    struct kvs_slice rest = kvs_slice(g->counts.ptr + g->counts_at, g->counts.len - g->counts_at);
    size_t len = line_len(rest);

    g->counts_at += len < rest.len ? len : 0;
    return kvs_slice(rest.ptr, len);
}

struct kvs_slice gaps_next(struct conn *c)
{
    struct gaps *g = &c->gaps;
    struct kvs_reader r =
        kvs_read_begin(kvs_slice(g->pieces.ptr + g->pieces_at, g->pieces.len - g->pieces_at));
    struct kvs_slice bytes = kvs_read_sized(&r), count = kvs_slice(NULL, 0), command;
    uint32_t counts = kvs_read_u32(&r);

    for (uint32_t n = 0; counts != MESSAGES && n < counts; n++) {
        count = count_take(g);
    }
    command = kvs_read_sized(&r);
    if (counts != MESSAGES) {
        kvs_buf_append(c->out.buf, bytes.ptr, bytes.len);
        kvs_buf_append(c->out.buf, count.ptr, count.len);
    } else if (is_subscribed(c) || c->out.protocol == 3) { /* or they would be taken for replies */
        kvs_buf_append(&c->output, bytes.ptr, bytes.len);
    }
    g->pieces_at = g->pieces.len - r.rest.len;
    if (r.rest.len > 0) {
        return command;
    }
    c->output.failed |= g->pieces.failed | g->counts.failed;
    gaps_end(g);
    return kvs_slice(NULL, 0);
}
