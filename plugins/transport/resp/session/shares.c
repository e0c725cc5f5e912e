/* SPDX-License-Identifier: MIT
 *
 * Sends each partition its share, and keeps what comes back; see shares.h.
 *
 * No share blocks. One whose unit needs answers or a clearance ends there. The needs of all shares
 * are fetched together, and each frame of the next round gets all that was fetched. */
#include "shares.h"

#define REPLIES_KEPT_MAX (64u << 10)
#define SHARES_KEPT      16u /* more exist only while jobs need them */

void shares_weigh(const struct shares *all, struct weight *w)
{
    for (uint32_t i = 0; i < all->made_count; i++) {
        const struct share *s = all->all[i];

        w->size += sizeof *s + sizeof *s->call + s->rows.cap + s->uncounted.cap;
        w->size += s->call == NULL ? 0 : s->call->frame.cap;
        weigh(w, &s->replies);
        w->replies += 2 * (s->replies.len - s->replies_at);
        weigh(w, &s->error);
        weigh(w, &s->messages);
        weigh(w, &s->need);
    }
}

/* Frees all but the first ones. */
static void shares_trim(struct shares *all, const struct conn *c, uint32_t count)
{
    while (all->made_count > count) {
        struct share *s = all->all[--all->made_count];

        all->by_partition[s->partition] = NULL;
        call_abandon(s->call);
        kvs_buf_fini(&s->rows);
        kvs_buf_fini(&s->uncounted);
        kvs_buf_fini(&s->replies);
        kvs_buf_fini(&s->error);
        kvs_buf_fini(&s->messages);
        kvs_buf_fini(&s->need);
        kvs_free(c->hub->host, &resp_memory, s, sizeof *s);
    }
}

void shares_fini(struct shares *all, const struct conn *c)
{
    shares_trim(all, c, 0);
}

static void results_clear(struct share *s)
{
    if (s->replies.cap > REPLIES_KEPT_MAX) {
        kvs_buf_fini(&s->replies);
    }
    kvs_buf_clear(&s->replies);
    kvs_buf_fini(&s->messages);
    s->replies_at = s->messages_at = 0;
    s->reply_count = s->failed_count = s->is_returned = 0;
}

static void need_clear(struct share *s)
{
    kvs_buf_fini(&s->need);
    s->need_kind = 0;
}

void shares_begin(struct shares *all, const struct conn *c)
{
    KVS_ASSERT(c->hub->host, all->open_count == 0);
    shares_trim(all, c, all->count + SHARES_KEPT);
    while (all->count > 0) {
        struct share *s = all->all[--all->count];

        results_clear(s);
        need_clear(s);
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

static void doubt_note(struct share *s)
{
    s->of->is_in_doubt |= s->call->is_in_doubt && (s->flags & MAY_PUBLISH) != 0;
}

/* How many commands without a row begin within the first `len` bytes. */
static uint32_t uncounted_within(const struct share *s, size_t len)
{
    uint32_t count = 0;

    while (count < s->uncounted.len / sizeof count &&
           kvs_get_u32(s->uncounted.ptr + count * sizeof count) < len) {
        count++;
    }
    return count;
}

static void error_take(struct share *s, const char *error)
{
    const struct conn *c = s->call->conn;

    stats_frame(s->call, commands_of(s), &s->rows, kvs_mono_ns(c->hub->host) - c->job->began_ns,
                NULL);
    kvs_buf_clear(&s->error);
    kvs_buf_append(&s->error, error, strlen(error) + 1);
    s->failed_count = (uint32_t)(s->rows.len / sizeof(struct row)) + uncounted_within(s, SIZE_MAX);
    need_clear(s);
    doubt_note(s);
}

/* Commands that have only read may still be refused if there is no room for their replies. */
static int lacks_room(const struct share *s, size_t len)
{
    for (uint32_t i = 0; len > READ_SIZE && i < s->of->count; i++) {
        len += s->of->all[i]->replies.len - s->of->all[i]->replies_at;
    }
    return !s->call->may_write && reply_is_too_much(s->call->conn, len);
}

/* Returns 0 if the connection is closing, and the share may be gone. */
static int notes_take(struct share *s, struct kvs_reader notes)
{
    struct conn *c = s->call->conn;
    struct kvs_slice body;
    enum note_kind kind;

    while (c->state == CONN_BUSY && note_next(&notes, &kind, &body)) {
        if (kind == NOTE_ASK || kind == NOTE_QUESTIONS) {
            s->need_kind = kind;
            kvs_buf_append(&s->need, body.ptr, body.len);
        } else if (kind != NOTE_PUBLISH) {
            job_note(c, s->call, kind, body);
        }
    }
    return c->state == CONN_BUSY;
}

static int output_is_valid(struct share *s, struct kvs_slice bytes, struct output *ret)
{
    int is_valid = output_read(bytes, ret) && ret->taken <= commands_of(s).len;

    s->call->is_in_doubt |= !is_valid;
    return is_valid;
}

/* Returns 0 if it is not back yet, or may be gone. */
static int output_take(struct share *s, struct kvs_slice bytes)
{
    struct call *call = s->call;
    struct output o;
    int has_room;

    if (!output_is_valid(s, bytes, &o)) {
        error_take(s, MALFORMED_OUTPUT);
        return 1;
    }
    has_room = !lacks_room(s, o.replies.len);
    if (has_room) {
        held_add(s, &o); /* first, because a note may end the connection */
    }
    if (!notes_take(s, o.notes)) {
        return 0;
    }
    if (!has_room) {
        error_take(s, BUFFERS_FULL);
        return 1;
    }
    if (o.taken == 0 && s->need_kind == 0) { /* a FLUSHDB has more to do */
        call->is_delayed = 1;
        call_send(call);
        return 0;
    }
    s->reply_count += job_count(call, kvs_slice(commands_of(s).ptr, o.taken), &s->rows, &o) +
                      uncounted_within(s, o.taken);
    return 1;
}

static void on_done(struct call *call, struct kvs_slice bytes, const char *error)
{
    struct share *s = call->share;
    struct shares *all = s->of;
    struct conn *c = call->conn;

    if (call->is_outdated || (error != NULL && call_needs_unmixing(call))) {
        s->is_returned = 1;
        call->is_unreported = 0;
    } else if (error != NULL) {
        error_take(s, error);
    } else if (!output_take(s, bytes)) {
        return;
    }
    if (--all->open_count > 0) {
        kvs_reserve_anyway(c->hub->host, &c->room.output, c->room.output.bytes + 2 * bytes.len);
        return;
    }
    if (!conn_weigh(c)) {
        conn_refuse(c, NULL); /* replies are missing */
    } else if (!all->ended(all, c)) {
        job_finish(c);
    }
}

/* ---- a connection that has ended ------------------------------------------------------------- */

static void on_orphan_done(struct call *call, struct kvs_slice bytes, const char *error)
{
    struct share *s = call->share;
    struct output o;

    if (error == NULL && output_is_valid(s, bytes, &o)) {
        held_add(s, &o);
    }
    doubt_note(s);
    if (--s->of->open_count == 0) {
        (void)s->of->ended(s->of, call->conn);
    }
}

int shares_leave(struct shares *all)
{
    uint32_t flags = 0;

    all->open_count = 0;
    for (uint32_t i = 0; i < all->count; i++) {
        flags |= all->all[i]->flags;
    }
    for (uint32_t i = 0; i < all->count; i++) {
        struct share *s = all->all[i];

        /* Whether a PUBLISH takes effect depends on the other shares, too. */
        if (s->call->state == CALL_SENT && (flags & MAY_PUBLISH) != 0) {
            all->open_count++;
            s->call->done = on_orphan_done;
            call_doubt(s->call);
        } else if (s->call->state != CALL_IDLE) {
            doubt_note(s);
            call_abandon(s->call);
            s->call = NULL;
        }
    }
    return all->open_count > 0;
}

/* ---- needs ----------------------------------------------------------------------------------- */

static int need_is_repeated(const struct shares *all, const struct share *s)
{
    for (uint32_t i = 0; i < s->index; i++) {
        const struct share *earlier = all->all[i];

        if (share_may_go(earlier) && earlier->need_kind == s->need_kind &&
            kvs_slice_eq(kvs_buf_slice(&earlier->need), kvs_buf_slice(&s->need))) {
            return 1;
        }
    }
    return 0;
}

int shares_fetch(struct shares *all, struct conn *c, int may_fetch)
{
    const struct place nowhere = {UINT32_MAX, all->partition_count}; /* so each one is asked */
    size_t size = 0;
    int has_needs = 0;

    for (uint32_t i = 0; i < all->count; i++) {
        struct share *s = all->all[i];

        if (s->need_kind == 0 || !share_may_go(s)) {
            continue;
        }
        has_needs = 1;
        if (!may_fetch || size + s->need.len > FRAME_SIZE_MAX) {
            s->is_returned = 1;
        } else if (!need_is_repeated(all, s)) {
            size += s->need.len;
            need_note(c, nowhere, s->need_kind, kvs_buf_slice(&s->need));
        }
    }
    for (uint32_t i = 0; i < all->count; i++) {
        if (share_may_go(all->all[i])) {
            need_clear(all->all[i]);
        }
    }
    if (has_needs) {
        (void)need_fetch(c); /* without a job, the connection stays READY */
    }
    return has_needs;
}

/* ---- sending --------------------------------------------------------------------------------- */

struct share *share_add(struct shares *all, struct conn *c, uint32_t partition)
{
    struct share *s = all->by_partition[partition];

    if (s == NULL && all->made_count >= SHARES_KEPT && all->made_count > all->count) {
        s = all->by_partition[partition] = all->all[all->count];
        all->by_partition[s->partition] = NULL;
        s->partition = partition;
    } else if (s == NULL) {
        s = all->by_partition[partition] = kvs_xcalloc(c->hub->host, &resp_memory, sizeof *s);
        *s = (struct share){
            .of = all, .call = call_new(c), .index = all->made_count++, .partition = partition};
        all->all[s->index] = s;
        s->call->share = s;
        s->call->done = on_done;
        conn_buf_init(c, &s->rows);
        s->uncounted = s->replies = s->error = s->messages = s->need = s->rows;
    }
    all->all[s->index] = all->all[all->count];
    all->all[s->index]->index = s->index;
    all->all[all->count] = s;
    s->index = all->count++;
    s->flags = s->word_count = 0;
    return s;
}

void share_begin(struct share *s)
{
    struct call *call = s->call;

    if (s->reply_count == 0) {
        results_clear(s);
    }
    kvs_buf_clear(&s->rows);
    kvs_buf_clear(&s->uncounted);
    frame_begin(call, (s->flags & IS_MIXED) != 0 ? FRAME_MIXED : FRAME_PIPELINE,
                kvs_slice(NULL, 0));
    call->place = (struct place){s->partition, s->of->partition_count};
    call->is_counted = 1;
    call->needs_all = (s->flags & COMMITS) != 0;
    call->may_write = (s->flags & FREES) | call->needs_all;
    tracking_add(call->conn, call, 0);
    manners_add(call, s->flags);
    if ((s->flags & ASKS) != 0) {
        survey_add(call->conn, call);
    }
    if ((s->flags & MAY_PUBLISH) != 0) {
        clearance_lend(call->conn, call);
    }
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
        uint32_t has_failed = s->rows.failed | s->uncounted.failed;

        s->passed_count = 0;
        if (s->is_due) {
            s->is_due = 0;
            s->call->frame.failed |= has_failed;
            s->replies.failed |= has_failed; /* it could not tell which have failed */
            all->open_count++;
            call_send(s->call);
        }
    }
}
