/* SPDX-License-Identifier: MIT
 *
 * Commands that wait for keys, and WATCH.
 *
 * Waiting takes nothing, or a job could be taken for a client that has gone. A command that finds
 * nothing ends with a NOTE_BLOCK. The transport then sends a FRAME_WAIT, which only reads, and when
 * that returns, the command again if its client is still there.
 *
 * A change of a key runs all its waiters, the oldest first. Only as many of them return as the key
 * has members. If those do not come back for them, the others follow after OFFER_MS. */
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "commands.h"

#define OFFERS   256u
#define OFFER_MS 100u

/* How many waiters were told of one version of a key. Keys share the slots by their hashes. */
struct offers {
    struct {
        uint64_t stamp, count, at_ms;
    } slots[OFFERS];
};

void offers_free(struct database *db)
{
    kvs_free(db->host, &redis_memory, db->offers, sizeof *db->offers);
}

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
    *ret = (struct pop){&c->argv[1], c->argc - 2, is_from_end, 1, 0};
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

struct kvs_slice pop_find(struct call *c, const struct pop *pop, enum type type,
                          struct collection *ret)
{
    for (uint32_t i = 0; i < pop->key_count; i++) {
        if (!collection_open(c, pop->keys[i], type, ret)) {
            return kvs_slice(NULL, 0);
        }
        if (ret->exists) {
            return pop->keys[i];
        }
    }
    block_on(c, pop, type, c->argv);
    return kvs_slice(NULL, 0);
}

/* ---- stamps ---------------------------------------------------------------------------------- */

/* Appends the key of each item, sized, and its stamp. */
static void stamps_put(struct call *c, struct kvs_buf *b, const struct kvs_slice *keys,
                       uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        struct kvs_slice key = item_key(c, keys[i]);

        kvs_buf_sized(b, key);
        kvs_buf_u64(b, c->txn->stamp(c->txn, key));
    }
}

static int stamp_read(struct kvs_reader *r, struct kvs_slice *ret_key, uint64_t *ret_stamp)
{
    *ret_key = kvs_read_sized(r);
    *ret_stamp = kvs_read_u64(r);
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

/* Within MULTI it has no effect. Otherwise the transport answers it. */
void cmd_unwatch(struct call *c)
{
    reply_ok(c->out);
}

int watches_hold(struct request *r)
{
    struct kvs_reader watches = kvs_read_begin(r->context);
    struct kvs_slice key;
    uint64_t stamp;

    while (stamp_read(&watches, &key, &stamp)) {
        if (r->txn->stamp(r->txn, key) != stamp) {
            return 0;
        }
    }
    return 1;
}

/* ---- waiting --------------------------------------------------------------------------------- */

void block_on(struct call *c, const struct pop *pop, enum type type, const struct kvs_slice *argv)
{
    struct kvs_buf context, note;

    if (c->place != CALL_ALONE || !command_is(c->command, BLOCKS)) {
        reply_null_array(c->out);
        return;
    }
    if (!call_check(c, command_is(c->command, FREES) && (c->txn->flags & KVS_TXN_READ_ONLY) != 0
                           ? KVS_EACCES
                           : 0)) {
        return;
    }
    buf_init(&context, c->request->db);
    buf_init(&note, c->request->db);
    kvs_buf_u8(&context, (uint8_t)type);
    stamps_put(c, &context, pop->keys, pop->key_count);
    kvs_buf_u64(&note, pop->timeout_ms);
    buf_nest(&note, &context);
    reply_command(&(struct out){.buf = &note, .protocol = 2}, argv, c->argc);
    note_add(c->request, NOTE_BLOCK, &note);
    c->request->progress = UNIT_BLOCKED;
}

/* Whether one more waiter may be told of this version of a collection. */
static int offer(struct request *r, const struct collection *k)
{
    uint64_t hash = XXH3_64bits(k->key.ptr, k->key.len), stamp = r->txn->stamp(r->txn, k->key);
    struct offers *all = r->db->offers;
    size_t i = hash % OFFERS;

    if (all == NULL) {
        all = r->db->offers = kvs_xcalloc(r->db->host, &redis_memory, sizeof *all);
    }
    if (all->slots[i].stamp != stamp || r->txn->now_ms - all->slots[i].at_ms >= OFFER_MS) {
        all->slots[i].stamp = stamp;
        all->slots[i].count = 0;
        all->slots[i].at_ms = r->txn->now_ms;
    }
    return all->slots[i].count++ < k->count;
}

void blocked_wait(struct request *r)
{
    struct kvs_reader context = kvs_read_begin(r->context), again;
    enum type type = (enum type)kvs_read_u8(&context);
    uint64_t stamp, limit_ms = 0;
    struct kvs_txn_item item;
    struct kvs_slice key;
    struct collection k;

    again = context;
    while (stamp_read(&context, &key, &stamp)) {
        if (!r->txn->peek(r->txn, key, &item) || type_of(&item) != type) {
            continue;
        }
        if (type == TYPE_STREAM ? r->txn->stamp(r->txn, key) != stamp
                                : !head_read(&item, &k) || offer(r, &k)) {
            reply_int(&r->out, 1);
            return;
        }
        limit_ms = type == TYPE_STREAM ? limit_ms : OFFER_MS;
    }
    while (stamp_read(&again, &key, &stamp)) {
        r->txn->wait(r->txn, key, limit_ms);
    }
}
