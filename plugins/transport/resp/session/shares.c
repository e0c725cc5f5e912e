/* SPDX-License-Identifier: MIT
 *
 * Sends each partition its share, and keeps what comes back; see shares.h.
 *
 * No share blocks or publishes: its frame has no clearance and no answers, so a unit that needs
 * either is returned without effect. Therefore nothing is left to do for a client that leaves. */
#include "shares.h"

#define REPLIES_KEPT_MAX (64u << 10)

void shares_weigh(const struct shares *all, struct weight *w)
{
    for (uint32_t i = 0; i < all->made_count; i++) {
        const struct share *s = all->all[i];

        w->size += sizeof *s + sizeof *s->call + s->call->frame.cap + s->rows.cap;
        weigh(w, &s->replies);
    }
}

void shares_fini(struct shares *all, const struct conn *c)
{
    for (uint32_t i = 0; i < all->made_count; i++) {
        struct share *s = all->all[i];

        call_abandon(s->call);
        kvs_buf_fini(&s->rows);
        kvs_buf_fini(&s->replies);
        kvs_free(c->hub->host, &resp_memory, s, sizeof *s);
    }
}

static void result_clear(struct share *s)
{
    if (s->replies.cap > REPLIES_KEPT_MAX) {
        kvs_buf_fini(&s->replies);
    }
    kvs_buf_clear(&s->replies);
    s->rest = kvs_slice("", 0);
    s->done_count = s->has_failed = s->is_returned = 0;
}

void shares_begin(struct shares *all, const struct conn *c)
{
    KVS_ASSERT(c->hub->host, all->open_count == 0);
    while (all->count > 0) {
        struct share *s = all->all[--all->count];

        all->by_partition[s->partition] = NULL;
        result_clear(s);
    }
    all->partition_count = partition_count(c);
}

/* ---- what comes back ------------------------------------------------------------------------- */

static struct kvs_slice commands_of(const struct share *s)
{
    const struct kvs_buf *frame = &s->call->frame;

    return frame->failed ? kvs_slice("", 0)
                         : kvs_slice(frame->ptr + s->commands_at, frame->len - s->commands_at);
}

static void error_take(struct share *s, const char *error)
{
    const struct conn *c = s->call->conn;

    stats_frame(s->call, commands_of(s), &s->rows, kvs_mono_ns(c->hub->host) - c->job->began_ns,
                NULL);
    kvs_buf_append(&s->replies, error, strlen(error) + 1);
    s->done_count = (uint32_t)(s->rows.len / sizeof(struct row));
    s->has_failed = 1;
}

/* Commands that have only read may still be refused if there is no room for their replies. */
static int lacks_room(const struct share *s, size_t len)
{
    for (uint32_t i = 0; len > READ_SIZE && i < s->of->count; i++) {
        len += s->of->all[i]->rest.len;
    }
    return !s->call->may_write && reply_is_too_much(s->call->conn, len);
}

/* Returns 0 if the connection is closing, and the share is gone. */
static int notes_take(struct share *s, struct kvs_reader notes)
{
    struct conn *c = s->call->conn;
    struct kvs_slice body;
    enum note_kind kind;

    while (c->state == CONN_BUSY && note_next(&notes, &kind, &body)) {
        if (kind == NOTE_ASK || kind == NOTE_QUESTIONS) {
            s->is_returned = 1;
        } else {
            job_note(c, s->call, kind, body);
        }
    }
    return c->state == CONN_BUSY;
}

/* Returns 0 if it is not back yet, or gone. */
static int output_take(struct share *s, struct kvs_slice bytes)
{
    struct call *call = s->call;
    struct output o;

    if (!output_read(bytes, &o) || o.taken > commands_of(s).len) {
        call->is_in_doubt = 1;
        error_take(s, MALFORMED_OUTPUT);
        return 1;
    }
    if (!notes_take(s, o.notes)) {
        return 0;
    }
    if (o.taken == 0 && !s->is_returned) { /* a FLUSHDB has more to do */
        call->is_delayed = 1;
        call_send(call);
        return 0;
    }
    if (lacks_room(s, o.replies.len)) {
        error_take(s, BUFFERS_FULL);
        return 1;
    }
    s->done_count = job_count(call, kvs_slice(commands_of(s).ptr, o.taken), &s->rows, &o);
    kvs_buf_append(&s->replies, o.replies.ptr, o.replies.len);
    s->rest = kvs_buf_slice(&s->replies);
    return 1;
}

static void on_done(struct call *call, struct kvs_slice bytes, const char *error)
{
    struct share *s = call->share;
    struct shares *all = s->of;
    struct conn *c = call->conn;

    if (call->is_outdated) {
        s->is_returned = 1;
    } else if (error != NULL) {
        error_take(s, error);
    } else if (!output_take(s, bytes)) {
        return;
    }
    if (--all->open_count > 0) {
        return;
    }
    if (!conn_weigh(c)) {
        conn_refuse(c, NULL); /* replies are missing */
    } else if (all->ended == NULL || !all->ended(c)) {
        job_finish(c);
    }
}

/* ---- sending --------------------------------------------------------------------------------- */

struct share *share_add(struct shares *all, struct conn *c, uint32_t partition)
{
    struct share *s = all->all[all->count];

    if (all->count == all->made_count) {
        s = all->all[all->made_count++] = kvs_xcalloc(c->hub->host, &resp_memory, sizeof *s);
        *s = (struct share){.of = all, .call = call_new(c), .index = all->count};
        s->call->share = s;
        s->call->done = on_done;
        conn_buf_init(c, &s->rows);
        conn_buf_init(c, &s->replies);
    }
    all->count++;
    all->by_partition[partition] = s;
    s->partition = partition;
    s->flags = s->word_count = 0;
    return s;
}

void share_begin(struct share *s)
{
    struct call *call = s->call;

    result_clear(s);
    kvs_buf_clear(&s->rows);
    frame_begin(call, (s->flags & IS_MIXED) != 0 ? FRAME_MIXED : FRAME_PIPELINE,
                kvs_slice(NULL, 0));
    call->place = (struct place){s->partition, s->of->partition_count};
    call->is_counted = 1;
    call->needs_all = (s->flags & COMMITS) != 0;
    call->may_write = (s->flags & FREES) | call->needs_all;
    tracking_add(call->conn, call, 0);
    manners_add(call, s->flags);
    need_add(call->conn, call, (s->flags & ASKS) != 0, (s->flags & MAY_PUBLISH) != 0);
    abridging_add(call, s->flags);
    s->commands_at = call->frame.len;
    s->is_due = 1;
}

void shares_send(struct shares *all, struct conn *c)
{
    static const struct job_kind SHARES = {NULL, JOB_READS_KEYS | JOB_HAS_SHARES};

    job_begin(c, &SHARES);
    c->job->began_ns = kvs_mono_ns(c->hub->host);
    for (uint32_t i = 0; i < all->count; i++) {
        struct share *s = all->all[i];

        if (s->is_due) {
            s->is_due = 0;
            s->call->frame.failed |= s->rows.failed;
            s->replies.failed |= s->rows.failed; /* it could not tell which have failed */
            all->open_count++;
            call_send(s->call);
        }
    }
}
