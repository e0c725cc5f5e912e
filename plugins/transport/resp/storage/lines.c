/* SPDX-License-Identifier: MIT
 *
 * One poll for all connections of a loop that wait for the same partition with the same token; see
 * storage.h, and "Lines" in redis_frame.h. The host checks the token with each poll.
 *
 * A member stays in its line when its client sends AUTH, so that it misses nothing. The line is
 * then mixed: the token of each member is checked every second, and if that of the line ends, it
 * goes on with another.
 *
 *   NEW -- a member is confirmed --> POLLED -- a poll fails; the incarnation changes --> LOST
 *
 * A lost line takes no members. In its next turn it tells those that it has, and is freed. */
#include "storage.h"

#define IDLE_MS       5000u /* so long a line stays without members */
#define LOST_PER_TURN 256u

struct line {
    LIST_ENTRY(line) others;
    struct hub *hub;
    LIST_HEAD(, member) members;
    struct place place;
    uint32_t database, is_lost, is_mixed;
    struct kvs_buf authorization;
    uint64_t id, incarnation, received; /* the incarnation of a NEW line is 0 */
    uint64_t used_ms;                   /* by hub.swept_ms */
    struct turn turn;                   /* sends what is due */
    struct call *poll, *leave;          /* NULL: none is in progress */
    struct kvs_buf left;                /* numbers of members, which the leader has to be told */
};

static void on_turn(struct turn *turn);
static int line_review(struct line *line);

static int has_token_of(const struct line *line, const struct conn *c)
{
    return kvs_slice_eq(kvs_buf_slice(&line->authorization), kvs_buf_slice(&c->authorization));
}

static struct line *line_of(struct conn *c, uint32_t database, struct place place)
{
    struct kvs_slice authorization = kvs_buf_slice(&c->authorization);
    struct hub *hub = c->hub;
    struct line *line = LIST_FIRST(&hub->lines);

    while (line != NULL && (line->is_lost || line->database != database ||
                            !places_equal(line->place, place) || !has_token_of(line, c))) {
        line = LIST_NEXT(line, others);
    }
    if (line == NULL) {
        line = kvs_xcalloc(hub->host, &resp_memory, sizeof *line);
        line->hub = hub;
        line->database = database;
        line->place = place;
        line->turn.run = on_turn;
        hub->host->random(hub->host->ctx, &line->id, sizeof line->id);
        conn_buf_init(c, &line->left);
        conn_buf_init(c, &line->authorization);
        kvs_buf_append(&line->authorization, authorization.ptr, authorization.len);
        LIST_INSERT_HEAD(&hub->lines, line, others);
    }
    line->used_ms = hub->swept_ms;
    return line;
}

static void line_free(struct line *line)
{
    turn_cancel(line->hub, &line->turn);
    call_abandon(line->poll);
    call_abandon(line->leave);
    LIST_REMOVE(line, others);
    kvs_buf_fini(&line->left);
    kvs_buf_fini(&line->authorization);
    kvs_free(line->hub->host, &resp_memory, line, sizeof *line);
}

static void line_lose(struct line *line, const char *why)
{
    if (!line->is_lost && !LIST_EMPTY(&line->members)) {
        KVS_LOG(
            line->hub->host, KVS_LOG_INFO, "waiting_ended",
            "reason='%s' effect='subscribers are disconnected, client caches are emptied, blocked "
            "commands try again'",
            why);
    }
    line->is_lost = 1;
    turn_await(line->hub, &line->turn);
}

void lines_sweep(struct hub *hub)
{
    for (struct line *line = LIST_FIRST(&hub->lines), *next; line != NULL; line = next) {
        next = LIST_NEXT(line, others);
        if (line->is_mixed && !line->is_lost && !hub->is_stopped) {
            (void)line_review(line);
        }
        if (!LIST_EMPTY(&line->members) || line->leave != NULL) {
            line->used_ms = hub->swept_ms;
        }
        if (hub->is_stopped || hub->swept_ms - line->used_ms > IDLE_MS) {
            line_free(line);
        }
    }
}

/* ---- members --------------------------------------------------------------------------------- */

static struct member *member_find(const struct hub *hub, uint32_t number)
{
    struct member *m = LIST_FIRST(&hub->members[number % MEMBER_BUCKETS]);

    while (m != NULL && m->number != number) {
        m = LIST_NEXT(m, in_bucket);
    }
    return m;
}

void member_add(struct member *m, struct call *call)
{
    struct hub *hub = call->hub;
    char body[sizeof(uint64_t) + 2 * sizeof(uint32_t)];
    struct kvs_writer w = kvs_write_begin(body, sizeof body);

    if (m->line == NULL) {
        while (member_find(hub, ++hub->last_number) != NULL) {
        }
        m->conn = call->conn;
        m->database = call->database;
        m->place = call->place;
        m->line = line_of(m->conn, m->database, m->place);
        m->number = hub->last_number;
        m->frame_number = 0;
        LIST_INSERT_HEAD(&m->line->members, m, in_line);
        LIST_INSERT_HEAD(&hub->members[m->number % MEMBER_BUCKETS], m, in_bucket);
    }
    kvs_write_u64(&w, m->line->id);
    kvs_write_u32(&w, m->number);
    kvs_write_u32(&w, ++m->frame_number);
    call->member = m;
    call->member_number = m->number;
    frame_add(call, ADDED_MEMBER, kvs_slice(body, sizeof body), kvs_slice(NULL, 0));
}

void member_confirm(const struct call *call, struct kvs_slice note)
{
    struct kvs_reader r = kvs_read_begin(note);
    uint64_t incarnation = kvs_read_u64(&r);
    const struct member *m = call->member; /* it may have left, and joined another line */
    struct line *line = m != NULL && m->number == call->member_number ? m->line : NULL;

    if (line != NULL && line->incarnation == 0) {
        line->incarnation = incarnation;
        turn_await(line->hub, &line->turn);
    } else if (line != NULL && line->incarnation != incarnation) {
        line_lose(line, "the table has another leader");
    }
}

static void number_leave(struct line *line, uint32_t number)
{
    kvs_buf_u32(&line->left, number);
    turn_await(line->hub, &line->turn);
}

void member_leave(struct member *m, int is_known)
{
    if (m->line == NULL) {
        return;
    }
    if (is_known) {
        number_leave(m->line, m->number);
    }
    LIST_REMOVE(m, in_line);
    LIST_REMOVE(m, in_bucket);
    m->line = NULL;
}

static void member_tell(struct member *m, enum event_kind kind, struct kvs_slice body)
{
    struct conn *c = m->conn;

    conn_wake(c); /* which holds it */
    if (kind == EVENT_LOST) {
        member_leave(m, 0);
    }
    m->told(m, kind, body);
}

void member_renew(struct member *m)
{
    if (m->line != NULL && !has_token_of(m->line, m->conn)) {
        m->line->is_mixed = 1;
    }
}

/* Ends the members whose own token is refused. Unless one that is left has the token of the line,
 * the line takes another. Returns whether it has. */
static int line_review(struct line *line)
{
    LIST_HEAD(, member) refused = LIST_HEAD_INITIALIZER(refused);
    const struct kvs_buf *heir = NULL;
    int is_kept = 0;

    for (struct member *m = LIST_FIRST(&line->members), *next; m != NULL; m = next) {
        next = LIST_NEXT(m, in_line);
        if (!token_may_read(m->conn, line->database)) {
            LIST_REMOVE(m, in_line);
            LIST_INSERT_HEAD(&refused, m, in_line);
        } else if (has_token_of(line, m->conn)) {
            is_kept = 1;
        } else {
            heir = &m->conn->authorization;
        }
    }
    line->is_mixed = heir != NULL;
    if (!is_kept && heir != NULL) {
        kvs_buf_clear(&line->authorization);
        kvs_buf_append(&line->authorization, heir->ptr, heir->len);
    }
    while (!LIST_EMPTY(&refused)) {
        number_leave(line, LIST_FIRST(&refused)->number);
        member_tell(LIST_FIRST(&refused), EVENT_LOST, kvs_slice("", 0));
    }
    return !is_kept && heir != NULL;
}

/* Whether a call was refused for a token that the line no longer needs. It has had no effect. */
static int is_outlived(struct line *line, const struct call *call)
{
    if ((call->status != 401 && call->status != 403) || line->is_lost) {
        return 0;
    }
    return !kvs_slice_eq(call_authorization(call), kvs_buf_slice(&line->authorization)) ||
           (line->is_mixed && line_review(line));
}

/* ---- requests -------------------------------------------------------------------------------- */

static void event_deliver(struct line *line, const struct event *e)
{
    struct kvs_reader numbers = kvs_read_begin(e->numbers);

    while (numbers.rest.len > 0) {
        uint32_t number = kvs_read_u32(&numbers);
        struct member *m = member_find(line->hub, number);

        if (m != NULL && m->line == line) {
            member_tell(m, e->kind, e->body);
        } else if (e->kind == EVENT_PUSH || e->kind == EVENT_REPLIES) {
            number_leave(line, number); /* its leaving may have overtaken its last frame */
        }
    }
}

static void on_polled(struct call *call, struct kvs_slice bytes, const char *error)
{
    struct line *line = call->line;
    struct kvs_slice body;
    enum note_kind kind;
    struct output o = {0};
    struct event e;

    if (error != NULL ? !is_outlived(line, call) : !output_read(bytes, &o)) {
        line_lose(line, error != NULL ? error : "a malformed response");
    }
    while (note_next(&o.notes, &kind, &body)) {
        if (kind == NOTE_LOST) {
            line_lose(line, "this server was too slow, or the table has another leader");
        }
    }
    for (struct kvs_reader events = kvs_read_begin(o.replies); event_next(&events, &e);) {
        event_deliver(line, &e);
    }
    line->received += o.replies.len;
    line->poll = NULL;
    call_abandon(call);
    turn_await(line->hub, &line->turn);
}

/* The leader would count these members for ever, so a failure ends the line. */
static void on_left(struct call *call, struct kvs_slice bytes, const char *error)
{
    struct line *line = call->line;

    (void)bytes;
    if (error != NULL && is_outlived(line, call)) {
        kvs_buf_append(&line->left, call->frame.ptr + call->head_len,
                       call->frame.len - call->head_len);
    } else if (error != NULL && line->incarnation != 0) {
        line_lose(line, error);
    }
    line->leave = NULL;
    call_abandon(call);
    turn_await(line->hub, &line->turn);
}

static struct call *line_call(struct line *line, enum frame_kind kind)
{
    struct call *call = call_for_line(line->hub, line, kvs_buf_slice(&line->authorization));
    char context[3 * sizeof(uint64_t)];
    struct kvs_writer w = kvs_write_begin(context, sizeof context);

    kvs_write_u64(&w, line->id);
    kvs_write_u64(&w, line->incarnation);
    kvs_write_u64(&w, line->received);
    frame_begin(call, kind, kvs_slice(context, sizeof context));
    call->database = line->database;
    call->place = line->place;
    call->may_create = 0;
    return call;
}

/* Connections send what they were given before the line has its turn, so it does not outrun
 * them. */
static void on_turn(struct turn *turn)
{
    struct line *line = KVS_CONTAINER_OF(turn, struct line, turn);

    if (line->is_lost || line->hub->is_stopped) {
        if (LIST_EMPTY(&line->members)) {
            line_free(line);
            return;
        }
        for (uint32_t n = 0; n < LOST_PER_TURN && !LIST_EMPTY(&line->members); n++) {
            member_tell(LIST_FIRST(&line->members), EVENT_LOST, kvs_slice_str("line"));
        }
        turn_await(line->hub, turn);
        return;
    }
    if (line->leave == NULL && (line->left.len > 0 || line->left.failed)) {
        line->leave = line_call(line, FRAME_LINE_LEAVE);
        line->leave->done = on_left;
        kvs_buf_append(&line->leave->frame, line->left.ptr, line->left.len);
        line->leave->frame.failed |= line->left.failed;
        kvs_buf_fini(&line->left);
        call_send(line->leave);
    }
    if (line->poll == NULL && line->incarnation != 0) {
        line->poll = line_call(line, FRAME_LINE);
        line->poll->done = on_polled;
        line->poll->wait_ms = POLL_MS;
        call_send(line->poll);
    }
}
