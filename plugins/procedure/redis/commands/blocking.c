/* SPDX-License-Identifier: MIT
 *
 * Commands that wait for keys, and WATCH.
 *
 * A command that finds nothing ends with a NOTE_BLOCK. The transport then sends a FRAME_WAIT, which
 * only reads. When that returns, or the connection is woken through its line, it sends the command
 * again if its client is still there. The context of both begins with a u8 of enum wait:
 *
 *   WAIT_TURN    u64 id of a waiter: pops take turns; see store/waiters.h
 *   WAIT_STREAM  keys and their stamps: readers take nothing, so a change wakes all of them
 *   WAIT_OTHERS  u64 cause: a client that has pushed waits for the turns of others */
#include "commands.h"
#include "store/topics.h"
#include "store/waiters.h"

enum wait { WAIT_TURN = 1, WAIT_STREAM, WAIT_OTHERS };

/* ---- arguments ------------------------------------------------------------------------------- */

int arg_timeout(struct call *c, uint32_t i, uint64_t *ret_ms)
{
    double seconds, ms;

    if (!arg_double(c, i, "ERR timeout is not a float or out of range", &seconds)) {
        return 0;
    }
    ms = seconds * 1000;
    if (ms < 0 || ms + (double)c->txn->now_ms >= (double)INT64_MAX) {
        return refuse(c, ms < 0 ? "ERR timeout is negative" : "ERR timeout is out of range");
    }
    *ret_ms = (uint64_t)ms + ((double)(uint64_t)ms < ms);
    return 1;
}

int pop_parse(struct call *c, uint32_t is_from_end, struct pop *ret)
{
    *ret = (struct pop){&c->argv[1], c->argc - 2, is_from_end, 1, 0, {NULL, 0}};
    return arg_timeout(c, c->argc - 1, &ret->timeout_ms);
}

int multiple_pop_parse(struct call *c, const char *first, const char *last, struct pop *ret)
{
    uint32_t blocks = (uint32_t)command_is(c->command, BLOCKS), i = 1 + blocks;
    int64_t key_count;

    if (!arg_least(c, i++, 1, "ERR numkeys should be greater than 0", &key_count)) {
        return 0;
    }
    if (key_count >= c->argc - i) {
        return refuse(c, SYNTAX_ERROR);
    }
    *ret = (struct pop){.keys = &c->argv[i], .key_count = (uint32_t)key_count, .count = 1};
    i += ret->key_count;
    ret->is_from_end = (uint32_t)arg_is(c, i, last);
    if (!ret->is_from_end && !arg_is(c, i, first)) {
        return refuse(c, SYNTAX_ERROR);
    }
    if (arg_is(c, ++i, "count") && i + 1 < c->argc) {
        if (!arg_least(c, i + 1, 1, "ERR count should be greater than 0", &ret->count)) {
            return 0;
        }
        i += 2;
    }
    return (i == c->argc || refuse(c, SYNTAX_ERROR)) &&
           (!blocks || arg_timeout(c, 1, &ret->timeout_ms));
}

static int may_block(const struct call *c)
{
    return c->place == CALL_ALONE && command_is(c->command, BLOCKS);
}

struct kvs_slice pop_find(struct call *c, struct pop *pop, enum type type, struct collection *ret)
{
    uint64_t share;

    for (uint32_t i = 0; i < pop->key_count; i++) {
        if (!collection_open(c, pop->keys[i], type, ret)) {
            return kvs_slice(NULL, 0);
        }
        share = may_block(c) ? waiter_share(c, ret) : ret->count;
        if (share > 0) {
            pop->count = (uint64_t)pop->count < share ? pop->count : (int64_t)share;
            return pop->keys[i];
        }
    }
    block_on(c, pop, type, c->argv);
    return kvs_slice(NULL, 0);
}

/* ---- stamps ---------------------------------------------------------------------------------- */

/* Appends the key of each item, sized, its stamp, and the id of the state that has given it. */
static void stamps_put(struct call *c, struct kvs_buf *b, const struct kvs_slice *keys,
                       uint32_t count)
{
    char room[LONG_KEY_SIZE];

    for (uint32_t i = 0; i < count && call_spend(c, 1); i++) {
        struct kvs_slice key = stored_key(c, item_key(c, keys[i]), room);

        kvs_buf_sized(b, key);
        kvs_buf_u64(b, call_is(c, CMD_watch) ? stamp_watch(c, key) : c->txn->stamp(c->txn, key));
        kvs_buf_u64(b, c->request->db->id);
    }
}

struct stamped {
    struct kvs_slice key;
    uint64_t stamp, giver;
};

static int stamp_read(struct kvs_reader *r, struct stamped *ret)
{
    ret->key = kvs_read_sized(r);
    ret->stamp = kvs_read_u64(r);
    ret->giver = kvs_read_u64(r);
    return !r->failed;
}

void cmd_watch(struct call *c)
{
    struct kvs_buf note;

    buf_init(&note, c->request->db);
    stamps_put(c, &note, &c->argv[1], c->argc - 1);
    note_add(c->request, NOTE_WATCH, &note);
    reply_ok(c->out);
}

void watches_end(struct request *r)
{
    struct kvs_buf nothing;

    if (r->context.len > 0 || r->notes.len > r->watches_at) {
        buf_init(&nothing, r->db);
        note_add(r, NOTE_UNWATCH, &nothing);
    }
    r->context.len = 0;
    r->watches_at = r->notes.len;
}

void cmd_unwatch(struct call *c)
{
    if (c->place == CALL_ALONE) {
        watches_end(c->request);
    }
    reply_ok(c->out);
}

/* A new leader cannot tell whether a key that is missing has changed. That must be an error: some
 * programs take the usual reply to mean that somebody else has done their work. */
static int stamps_hold(struct request *r, struct kvs_slice stamps)
{
    struct kvs_reader watches = kvs_read_begin(stamps);
    struct kvs_txn_item item;
    struct stamped s;

    while (stamp_read(&watches, &s)) {
        if (stamp_of(r, s.key) == s.stamp) {
            continue;
        }
        if (s.giver == r->db->id || r->txn->peek(r->txn, s.key, &item)) {
            reply_null_array(&r->out);
        } else {
            reply_error(&r->out, "EXECABORT Transaction discarded because the database has had a "
                                 "failover since WATCH: try again.");
        }
        return 0;
    }
    return 1;
}

static int stamps_admit(struct request *r, struct kvs_slice stamps)
{
    struct kvs_reader watches = kvs_read_begin(stamps);
    struct stamped s;
    int is_admitted = 1;

    while (is_admitted && stamp_read(&watches, &s)) {
        is_admitted = slot_admit(r, redis_item_slot(s.key), redis_key(s.key));
    }
    return is_admitted;
}

static int watches_pass(struct request *r, int (*test)(struct request *r, struct kvs_slice stamps))
{
    struct kvs_reader notes = kvs_read_begin(kvs_buf_slice(&r->notes));
    int holds = test(r, r->context);
    struct kvs_slice body;
    enum note_kind kind;

    (void)kvs_read_bytes(&notes, r->watches_at);
    while (holds && note_next(&notes, &kind, &body)) {
        holds = kind != NOTE_WATCH || test(r, body);
    }
    return holds;
}

/* The slots come first: a key of another partition would look changed, and be tried for ever. A
 * unit that is run again at once has passed, and its own undone writes must not count. */
int watches_hold(struct request *r)
{
    r->command = NULL;
    return (r->bound == BOUND_NONE || watches_pass(r, stamps_admit)) &&
           (r->unit.removes_at_once || watches_pass(r, stamps_hold));
}

/* ---- waiting --------------------------------------------------------------------------------- */

void block_on(struct call *c, const struct pop *pop, enum type type, const struct kvs_slice *argv)
{
    int takes_turns = type != TYPE_STREAM || pop->group.ptr != NULL;
    struct kvs_buf context, note;

    if (!may_block(c)) {
        reply_null_array(c->out);
        return;
    }
    if (!call_check(c, command_is(c->command, FREES) && (c->txn->flags & KVS_TXN_READ_ONLY) != 0
                           ? FAILURE_READ_ONLY
                           : 0)) {
        return;
    }
    buf_init(&context, c->request->db);
    buf_init(&note, c->request->db);
    kvs_buf_u8(&context, takes_turns ? WAIT_TURN : WAIT_STREAM);
    if (!takes_turns) {
        stamps_put(c, &context, pop->keys, pop->key_count);
    } else {
        kvs_buf_u64(&context, waiter_enter(c, pop->keys, pop->key_count, type, pop->group,
                                           (uint64_t)pop->count));
    }
    kvs_buf_u64(&note, pop->timeout_ms);
    buf_nest(&note, &context);
    reply_command(&(struct out){.buf = &note, .protocol = 2}, argv, c->argc);
    note_add(c->request, NOTE_BLOCK, &note);
    c->request->unit.outcome = UNIT_BLOCKED;
}

/* Returns whether one of the streams has changed, and otherwise waits for that. */
static int streams_poll(struct request *r, struct kvs_reader stamps)
{
    struct kvs_txn *txn = r->txn;
    struct kvs_reader again = stamps;
    struct kvs_txn_item item;
    struct stamped s;

    while (stamp_read(&stamps, &s)) {
        if (txn->peek(txn, s.key, &item) && type_of(&item) == TYPE_STREAM &&
            txn->stamp(txn, s.key) != s.stamp) {
            return 1;
        }
    }
    while (stamp_read(&again, &s)) {
        key_await(r, s.key);
    }
    return 0;
}

void blocked_wait(struct request *r)
{
    struct kvs_reader context = kvs_read_begin(r->context);
    enum wait wait = (enum wait)kvs_read_u8(&context);
    struct subscriber *member;
    int has_news;

    if (wait == WAIT_OTHERS) {
        turns_await(r, kvs_read_u64(&context));
        return;
    }
    member = member_enter(r);
    while (member != NULL && member->count > 0) { /* the frame is repeated */
        subscription_free(r->db, TAILQ_FIRST(&member->subscriptions));
    }
    r->subscriber = member;
    has_news =
        wait == WAIT_STREAM ? streams_poll(r, context) : waiter_poll(r, kvs_read_u64(&context));
    if (has_news) {
        reply_int(&r->out, 1);
    }
    if (member != NULL && member->is_lost) {
        subscriber_lose(r->db, member);
    } else if (member != NULL && member->count == 0) {
        subscriber_free(r->db, member);
    }
    r->subscriber = NULL;
}

/* Pops look at their keys with the next request or upkeep. */
void blocked_notice(struct database *db, const struct kvs_txn_change *change)
{
    const struct kvs_txn_item *item = change->after != NULL ? change->after : change->before;

    if (item != NULL) {
        waiters_note(db, item->key, change->after != NULL ? type_of(item) : TYPE_NONE);
        members_wake(db, item->key, change->after != NULL && type_of(item) == TYPE_STREAM);
    }
}

void blocked_resume(struct request *r)
{
    struct kvs_reader context = kvs_read_begin(r->context);

    if (kvs_read_u8(&context) == WAIT_TURN) {
        waiter_resume(r, kvs_read_u64(&context));
    }
}

void blocked_serve(struct request *r)
{
    uint64_t cause = turns_give(r);
    struct kvs_buf context, note;

    if (cause == 0) {
        return;
    }
    buf_init(&context, r->db);
    buf_init(&note, r->db);
    kvs_buf_u8(&context, WAIT_OTHERS);
    kvs_buf_u64(&context, cause);
    kvs_buf_u64(&note, r->db->redis->conf->turn_timeout_ms);
    buf_nest(&note, &context);
    note_add(r, NOTE_YIELD, &note);
}
