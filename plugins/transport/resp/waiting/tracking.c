/* SPDX-License-Identifier: MIT
 *
 * Invalidations for clients that cache; see waiting.h, and commands/tracking.c of procedure-redis.
 *
 * The connection is a member of a line for each partition that it uses, and the leader sends its
 * invalidations there. They could overtake the reply that they invalidate, so they are held while a
 * frame is on its way.
 *
 * If a line is lost, all keys are invalidated, and the next frame joins a new one. But with BCAST a
 * connection may only listen. It rejoins beside its job, one partition after the other, and then
 * all keys are invalidated again. If that fails, it is closed. BCAST covers all databases that its
 * token may read, so it joins new ones in the same way. */
#include "waiting.h"

#define PUSH_HEAD    ">2\r\n$10\r\ninvalidate\r\n"
#define MESSAGE_HEAD "*3\r\n$7\r\nmessage\r\n$20\r\n__redis__:invalidate\r\n"
#define EVERY_KEY    "_\r\n"

struct tracker {
    struct member member;
    struct tracker *next;
    uint32_t must_rejoin;
};

void tracking_init(struct conn *c)
{
    conn_buf_init(c, &c->tracking->prefixes);
    conn_buf_init(c, &c->tracking->held);
}

void tracking_weigh(const struct tracking *t, struct weight *w)
{
    weigh(w, &t->prefixes);
    weigh(w, &t->held);
}

/* ---- to another connection ------------------------------------------------------------------- */

/* Without bytes, an invalidation may have been missed. */
static void on_redirected(struct hub *hub, struct conn *c, struct kvs_slice push)
{
    struct kvs_slice keys;

    (void)hub;
    conn_wake(c);
    if (push.len <= strlen(PUSH_HEAD)) {
        conn_dismiss(c);
        return;
    }
    keys = kvs_slice(push.ptr + strlen(PUSH_HEAD), push.len - strlen(PUSH_HEAD));
    if (c->out.protocol == 3) {
        backlog_push(c, push);
    } else if (is_subscribed(c)) {
        backlog_add(c, kvs_slice_str(MESSAGE_HEAD),
                    kvs_slice_eq_str(keys, EVERY_KEY) ? kvs_slice_str("$-1\r\n") : keys);
    }
}

int redirect_is_broken(const struct tracking *t)
{
    return t->redirect != NULL && atomic_load_explicit(&t->redirect->is_gone, memory_order_relaxed);
}

static void redirect_send(struct conn *c, struct kvs_slice push)
{
    struct conn *to = c->tracking->redirect;
    struct kvs_buf broken;
    struct out o = {.buf = &broken, .protocol = 3};

    if (!redirect_is_broken(c->tracking)) {
        letter_post(to->hub, to, push, on_redirected);
    } else if (c->out.protocol == 3) {
        conn_buf_init(c, &broken);
        reply_head(&o, AS_PUSH, 2);
        reply_text(&o, "tracking-redir-broken");
        reply_count(&o, to->id);
        c->output.failed |= broken.failed;
        gaps_append(c, kvs_buf_slice(&broken));
        kvs_buf_fini(&broken);
    }
}

void redirect_set(struct tracking *t, struct conn *take_to)
{
    letter_release(t->redirect);
    t->redirect = take_to;
}

void tracking_end(struct conn *c)
{
    struct tracking *t = c->tracking;

    call_abandon(t->rejoining);
    t->rejoining = NULL;
    while (t->trackers != NULL) {
        struct tracker *first = t->trackers;

        t->trackers = first->next;
        member_leave(&first->member, 1);
        kvs_free(c->hub->host, &resp_memory, first, sizeof *first);
    }
    redirect_set(t, NULL);
    kvs_buf_fini(&t->prefixes);
    kvs_buf_fini(&t->held);
    t->options = t->is_excepted = t->is_joining = 0;
    t->naming_count = 0;
}

void tracking_renew(struct conn *c)
{
    for (struct tracker *t = c->tracking->trackers; t != NULL; t = t->next) {
        member_renew(&t->member);
    }
    c->tracking->naming_count = 0; /* the token may cover further databases */
}

void tracking_abort(struct conn *c)
{
    if (c->tracking->redirect != NULL && !redirect_is_broken(c->tracking)) {
        redirect_send(c, kvs_slice_str(PUSH_HEAD EVERY_KEY));
    }
    tracking_end(c);
}

/* ---- invalidations --------------------------------------------------------------------------- */

static int is_reading(const struct conn *c)
{
    uint32_t traits = job_traits(c);

    return (traits & JOB_READS_KEYS) != 0 &&
           ((traits & JOB_HAS_SHARES) != 0 || c->job->call->database != CHANNELS_DB);
}

static void push_send(struct conn *c, struct kvs_slice push)
{
    if (c->tracking->redirect != NULL) {
        redirect_send(c, push);
    } else if (c->out.protocol == 3) {
        gaps_append(c, push);
    }
}

/* The keys that a frame is reading may be tracked in a lost line, too. */
static void cache_empty(struct conn *c)
{
    push_send(c, kvs_slice_str(PUSH_HEAD EVERY_KEY));
    if (is_reading(c)) {
        kvs_buf_sized(&c->tracking->held, kvs_slice_str(PUSH_HEAD EVERY_KEY));
    }
}

static void tracking_fail(struct conn *c)
{
    if (c->tracking->redirect != NULL) {
        redirect_send(c, kvs_slice("", 0));
    }
    conn_dismiss(c);
}

static void rejoin_next(struct conn *c);

static void on_lost(struct tracker *t, int is_whole_line)
{
    struct conn *c = t->member.conn;
    int is_wide = (c->tracking->options & TRACKING_BCAST) != 0;

    cache_empty(c);
    if (!token_may_read(c, t->member.database) || (is_wide && !is_whole_line)) {
        tracking_fail(c);
    } else if (is_wide) {
        t->must_rejoin = 1;
        rejoin_next(c);
    }
}

static void on_told(struct member *m, enum event_kind kind, struct kvs_slice body)
{
    struct conn *c = m->conn;

    if (kind != EVENT_PUSH) {
        on_lost(KVS_CONTAINER_OF(m, struct tracker, member), body.len > 0);
    } else if (c->tracking->redirect != NULL) {
        redirect_send(c, body);
    } else if (is_reading(c)) {
        kvs_buf_sized(&c->tracking->held, body);
    } else if (c->out.protocol == 3) {
        backlog_push(c, body);
    }
}

static struct tracker *tracker_of(struct conn *c, uint32_t database, struct place place)
{
    struct tracker *t = c->tracking->trackers;

    while (t != NULL && (t->member.database != database || !places_equal(t->member.place, place))) {
        t = t->next;
    }
    if (t == NULL) {
        t = kvs_xcalloc(c->hub->host, &resp_memory, sizeof *t);
        t->member = (struct member){.place = place, .database = database, .told = on_told};
        t->next = c->tracking->trackers;
        c->tracking->trackers = t;
    }
    return t;
}

/* The table has other partitions than the call has assumed. */
static void rejoin_all(struct conn *c, const struct call *call)
{
    struct place place = {0, layout_of(c->hub, call->database)->count};

    member_leave(call->member, 0);
    for (; place.partition < place.count; place.partition++) {
        tracker_of(c, call->database, place)->must_rejoin = 1;
    }
}

int tracking_passes_over(struct conn *c, const struct call *call)
{
    if (call->status != 404 && !(call->status == 400 && call->is_foreign)) {
        return 0;
    }
    for (struct tracker **link = &c->tracking->trackers, *t; (t = *link) != NULL;) {
        if (t->member.database != call->database) {
            link = &t->next;
            continue;
        }
        *link = t->next;
        member_leave(&t->member, 0);
        kvs_free(c->hub->host, &resp_memory, t, sizeof *t);
    }
    if (call->status == 404) {
        c->tracking->naming_count = 0; /* a sweep may have seen its next table meanwhile */
    }
    return 1;
}

static void on_rejoined(struct call *call, struct kvs_slice bytes, const char *error)
{
    struct conn *c = call->conn;
    struct kvs_slice body;
    enum note_kind kind;
    struct output o = {0};

    c->tracking->rejoining = NULL;
    if (call->is_outdated) {
        rejoin_all(c, call);
    } else if (error != NULL ? !tracking_passes_over(c, call) : !output_read(bytes, &o)) {
        tracking_fail(c);
    }
    while (note_next(&o.notes, &kind, &body)) {
        if (kind == NOTE_LINE) {
            member_confirm(call, body);
        }
    }
    call_abandon(call);
    rejoin_next(c);
    if (c->tracking->rejoining == NULL) {
        cache_empty(c);
    }
}

static void rejoin_next(struct conn *c)
{
    struct tracker *t = c->tracking->trackers;
    struct call *call;

    while (t != NULL && !t->must_rejoin) {
        t = t->next;
    }
    if (t == NULL || c->tracking->rejoining != NULL || c->is_dismissed || c->hub->is_stopped) {
        return;
    }
    t->must_rejoin = 0;
    call = c->tracking->rejoining = call_new(c);
    tracking_join(c, call, t->member.database, t->member.place);
    call->wait_ms = POLL_MS; /* so it fails at once on a server that is cut off */
    call->done = on_rejoined;
    call_send(call);
}

void tracking_join(struct conn *c, struct call *call, uint32_t database, struct place place)
{
    frame_begin(call, FRAME_PIPELINE, kvs_slice(NULL, 0));
    call->database = database;
    call->place = place;
    call->may_create = 0;
    tracking_add(c, call, 0);
}

static int tracks_database(const struct conn *c, uint32_t database)
{
    const struct tracker *t = c->tracking->trackers;

    while (t != NULL && t->member.database != database) {
        t = t->next;
    }
    return t != NULL;
}

static void databases_join(struct conn *c)
{
    for (uint32_t database = 0; database < c->hub->resp->conf->database_count; database++) {
        const struct layout *l = layout_of(c->hub, database);

        if (l->naming == 0 || tracks_database(c, database) || !token_may_read(c, database)) {
            continue;
        }
        for (struct place place = {0, l->count}; place.partition < place.count; place.partition++) {
            tracker_of(c, database, place)->must_rejoin = 1;
        }
    }
    rejoin_next(c);
}

void trackings_sweep(struct hub *hub)
{
    for (struct conn *c = LIST_FIRST(&hub->conns); c != NULL; c = LIST_NEXT(c, others)) {
        struct tracking *t = c->tracking;

        if ((t->options & TRACKING_BCAST) != 0 && !t->is_joining &&
            t->naming_count != hub->naming_count) {
            t->naming_count = hub->naming_count;
            databases_join(c);
        }
    }
}

void tracking_add(struct conn *c, struct call *call, int may_opt_in)
{
    struct tracking *t = c->tracking;
    int reads =
        (t->options & TRACKING_BCAST) == 0 &&
        ((t->options & TRACKING_OPTIN) != 0 ? t->is_excepted || may_opt_in : !t->is_excepted);
    char flags = (char)((reads ? TRACKS_READS : 0) |
                        ((t->options & TRACKING_NOLOOP) != 0 ? TRACKS_NO_LOOP : 0));

    if (t->options == 0 || call->database == CHANNELS_DB) {
        return;
    }
    member_add(&tracker_of(c, call->database, call->place)->member, call);
    frame_add(call, ADDED_TRACKING, kvs_slice(&flags, 1), kvs_buf_slice(&t->prefixes));
}

void tracking_note(struct conn *c, struct kvs_slice body)
{
    if (c->tracking->options != 0) {
        kvs_buf_sized(&c->tracking->held, body);
    }
}

void tracking_replied(struct conn *c, int is_in_doubt)
{
    struct tracking *t = c->tracking;
    struct kvs_reader all;

    if (is_in_doubt && t->options != 0) { /* those of its own changes were in the lost response */
        kvs_buf_sized(&t->held, kvs_slice_str(PUSH_HEAD EVERY_KEY));
    }
    if (t->held.failed || t->held.ptr == NULL) {
        return; /* without memory, the pump closes the connection */
    }
    for (all = kvs_read_begin(kvs_buf_slice(&t->held)); all.rest.len > 0;) {
        push_send(c, kvs_read_sized(&all));
    }
    kvs_buf_fini(&t->held);
}
