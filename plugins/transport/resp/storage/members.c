/* SPDX-License-Identifier: MIT
 *
 * The members that a line has on one loop; see lines.h. */
#include "lines.h"
#include "redis_restrictions.h"

#define LOST_PER_TURN 256u

static uint32_t bucket_of_member(uint32_t number)
{
    return number / HUB_MAX % MEMBER_BUCKETS;
}

static struct member *member_find(const struct hub *hub, uint32_t number)
{
    struct member *m = LIST_FIRST(&hub->members[bucket_of_member(number)]);

    while (m != NULL && m->number != number) {
        m = LIST_NEXT(m, in_bucket);
    }
    return m;
}

static void member_join(struct member *m, const struct call *call)
{
    struct hub *hub = call->hub;

    do {
        m->number = ++hub->last_number * HUB_MAX + hub->loop;
    } while (member_find(hub, m->number) != NULL);
    m->conn = call->conn;
    m->database = call->database;
    m->place = call->place;
    m->frame_number = m->is_confirmed = m->hears_keys = m->is_misplaced = 0;
    m->permit = permit_of(m->conn, m->database);
    m->line = line_join(call, m->permit->tables);
    LIST_INSERT_HEAD(&m->permit->members, m, in_permit);
    LIST_INSERT_HEAD(&m->line->branches[hub->loop].members, m, in_line);
    LIST_INSERT_HEAD(&hub->members[bucket_of_member(m->number)], m, in_bucket);
}

void member_add(struct member *m, struct call *call)
{
    char body[sizeof(uint64_t) + 2 * sizeof(uint32_t)];
    struct kvs_writer w = kvs_write_begin(body, sizeof body);

    if (m->line != NULL && !m->is_confirmed && (m->permit->is_void || m->is_misplaced)) {
        member_leave(m, 0); /* it may have the right by now */
    }
    if (m->line == NULL) {
        member_join(m, call);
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
    struct member *m = call->member; /* it may have left, and joined another line */

    if (m != NULL && m->number == call->member_number && m->line != NULL) {
        m->is_confirmed = 1;
        line_confirm(m->line, kvs_read_u64(&r));
    }
}

void member_leave(struct member *m, int is_known)
{
    if (m->line == NULL) {
        return;
    }
    if (is_known) {
        line_tell_left(m->line, m->number);
    }
    LIST_REMOVE(m, in_permit);
    LIST_REMOVE(m, in_line);
    LIST_REMOVE(m, in_bucket);
    line_release(m->line);
    m->line = NULL;
}

static int tables_cover(const char *wide, const char *narrow)
{
    struct kvs_slice patterns = kvs_slice_str(narrow == NULL ? "*" : narrow);

    if (wide != NULL && (strpbrk(wide, "?[") != NULL || strchr(patterns.ptr, '[') != NULL)) {
        return texts_equal(wide, narrow); /* only a star can stand for a part of a pattern */
    }
    while (wide != NULL && patterns.len > 0) {
        if (!kvs_table_in(wide, kvs_list_next(&patterns, ','))) {
            return 0;
        }
    }
    return 1;
}

/* The leader checks restrictions only at SUBSCRIBE, and filters notifications by the line. */
static int may_stay(const struct member *m, const struct permit *next)
{
    const char *restrictions = next->call->req.restrictions;

    if (m->database != CHANNELS_DB) {
        return m->line->tables == NULL;
    }
    return restrictions_keep_subscriptions(restrictions, m->permit->call->req.restrictions) &&
           (!m->hears_keys || tables_cover(next->tables, m->line->tables));
}

/* It stays in its line, so that it misses nothing. */
void member_renew(struct member *m)
{
    struct permit *next = m->line == NULL ? NULL : permit_of(m->conn, m->database);

    if (next != NULL) {
        m->is_misplaced |= !may_stay(m, next);
        next->has_misplaced |= m->is_misplaced;
        m->permit = next;
        LIST_REMOVE(m, in_permit);
        LIST_INSERT_HEAD(&next->members, m, in_permit);
    }
}

/* ---- events ---------------------------------------------------------------------------------- */

static void member_tell(struct member *m, enum event_kind kind, struct kvs_slice body)
{
    conn_wake(m->conn);  /* which holds it */
    m->is_confirmed = 1; /* an event may overtake the response to its frame */
    if (kind == EVENT_LOST) {
        member_leave(m, 0);
    }
    m->told(m, kind, body);
}

void member_expel(struct member *m)
{
    member_leave(m, 1);
    member_tell(m, EVENT_LOST, kvs_slice_str("token"));
}

static void event_deliver(const struct branch *b, const struct event *e, uint32_t number)
{
    struct member *m = member_find(b->hub, number);

    if (m == NULL || m->line != b->line) {
        if (e->kind == EVENT_PUSH || e->kind == EVENT_REPLIES) {
            line_tell_left(b->line, number); /* its leaving may have overtaken its last frame */
        }
    } else if (!m->is_misplaced && permit_holds(m->permit)) {
        member_tell(m, e->kind, e->body);
    } else {
        member_expel(m);
    }
}

static void on_turn(struct turn *turn);

static void branch_await(struct branch *b)
{
    if (!b->turn.is_awaited) {
        line_hold(b->line);
        b->turn.run = on_turn;
        turn_await(b->hub, &b->turn);
    }
}

static void on_turn(struct turn *turn)
{
    struct branch *b = KVS_CONTAINER_OF(turn, struct branch, turn);

    for (uint32_t n = 0; b->is_lost && n < LOST_PER_TURN && !LIST_EMPTY(&b->members); n++) {
        member_tell(LIST_FIRST(&b->members), EVENT_LOST, kvs_slice_str("line"));
    }
    if (!b->is_lost) {
        line_tell_read(b->line);
    } else if (!LIST_EMPTY(&b->members)) {
        branch_await(b);
    }
    line_release(b->line);
}

void branch_deliver(struct branch *b)
{
    struct kvs_reader events = kvs_read_begin(kvs_buf_slice(&b->line->events));
    struct event e;

    b->hub->delivery_count++;
    while (event_next(&events, &e)) {
        for (size_t at = 0; at < e.numbers.len; at += sizeof(uint32_t)) {
            uint32_t number = kvs_get_u32(e.numbers.ptr + at);

            if (loop_of_member(number) == b->hub->loop) {
                event_deliver(b, &e, number);
            }
        }
    }
    /* Connections send what they were given before this turn, so the line does not outrun them. */
    if (b->hub->is_stopped) {
        line_tell_read(b->line);
    } else {
        branch_await(b);
    }
}

void branch_lose(struct branch *b)
{
    b->is_lost = 1;
    if (!LIST_EMPTY(&b->members)) {
        branch_await(b);
    }
}
