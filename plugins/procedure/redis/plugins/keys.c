/* SPDX-License-Identifier: MIT
 *
 * Lets a plugin walk through the keys of a partition; see plugins.h.
 *
 * The position of a key is the key of its item. Long keys are stored under digests, so a walk with
 * a prefix has to visit all of these, too. */
#include "plugins.h"

KVS_STATIC_ASSERT(KVS_COMMAND_POSITION_SIZE_MAX == KVS_KEY_SIZE_MAX, "it is the key of an item");

#define ONLY_IN_SLICES "only scan and upkeep can walk through keys"

/* A walk that goes on from its last key need not seek again. */
struct key_walk {
    struct kvs_slice prefix;   /* of the names; a copy */
    struct kvs_slice range;    /* the prefix of the items at which the cursor is */
    struct kvs_slice position; /* of the last key that was returned; or empty */
    struct kvs_txn_cursor cursor;
};

static int begins_with(struct kvs_slice text, struct kvs_slice prefix)
{
    return text.len >= prefix.len && kvs_slice_eq(kvs_slice(text.ptr, prefix.len), prefix);
}

/* Moves to the first item of a range that lies behind `after`. */
static int range_seek(struct kvs_txn *txn, struct key_walk *w, struct kvs_slice range,
                      struct kvs_slice after)
{
    w->range = range;
    if (after.len == 0 || kvs_slice_cmp(after, range) < 0) {
        return txn->seek(txn, &w->cursor, range, kvs_slice(NULL, 0), 0);
    }
    return begins_with(after, range) && txn->seek(txn, &w->cursor, range, after, KVS_WALK_AFTER);
}

/* The range has ended. Goes on with the digests, unless it has included them. */
static int digests_follow(struct kvs_txn *txn, struct key_walk *w, struct kvs_slice after)
{
    if (redis_key_is_escaped(w->range)) {
        return 0;
    }
    return range_seek(txn, w, kvs_slice_str(LONG_PREFIX), after);
}

static int walk_begin(struct call *c, struct key_walk *w, struct kvs_slice prefix,
                      struct kvs_slice after)
{
    int is_escaped = prefix.len > 0 && redis_key_is_escaped(prefix);

    w->prefix = call_copy(c, prefix);
    if (range_seek(c->txn, w, is_escaped ? kvs_slice_str(ESCAPED_PREFIX) : w->prefix, after)) {
        return 1;
    }
    return digests_follow(c->txn, w, after);
}

static int walk_step(struct call *c, struct key_walk *w)
{
    return c->txn->next(c->txn, &w->cursor) || digests_follow(c->txn, w, kvs_slice("", 0));
}

/* Fills `ret`, unless the item is a hash whose fields have all expired. */
static void key_describe(struct call *c, struct kvs_txn_item stored, struct kvs_command_key *ret)
{
    struct kvs_txn_item item;
    struct collection k;

    stored.key = call_copy(c, stored.key);
    item = item_unwrap(stored);
    if (call_has_failed(c) || is_spent(c->txn, &item)) {
        return;
    }
    *ret = (struct kvs_command_key){.name = redis_key(item.key),
                                    .position = stored.key,
                                    .type = TYPES[type_of(&item)].name,
                                    .expires_at_ms = item.expires_at_ms};
    if (has_deadlines(&item) && head_read(&item, &k) && k.deadlines.count > 0 &&
        (item.expires_at_ms == 0 || k.deadlines.first_ms < item.expires_at_ms)) {
        ret->expires_at_ms = k.deadlines.first_ms;
    }
}

int run_walk(struct kvs_command_call *told, struct kvs_slice prefix, struct kvs_slice after,
             struct kvs_command_key *ret)
{
    struct run *run = run_of(told);
    struct call *c = run->call;
    struct key_walk *w = run->walk;
    int has_item;

    *ret = (struct kvs_command_key){0};
    if (!run->may_use_keys) {
        return run_blame(run, ONLY_IN_SLICES);
    }
    if (w == NULL) {
        w = run->walk = told->alloc(told, sizeof *w);
        if (w == NULL) {
            return 0;
        }
        w->position = kvs_slice("", 0);
    }
    if (after.len > 0 && kvs_slice_eq(after, w->position) && kvs_slice_eq(prefix, w->prefix)) {
        has_item = walk_step(c, w);
    } else {
        has_item = walk_begin(c, w, prefix, after);
    }
    for (; has_item && is_key(&w->cursor) && call_spend(c, 1); has_item = walk_step(c, w)) {
        if (begins_with(redis_key(item_unwrap(w->cursor.item).key), prefix)) {
            key_describe(c, w->cursor.item, ret);
        }
        if (ret->name.ptr != NULL) {
            break;
        }
    }
    w->position = ret->position;
    return call_spend(c, 1);
}

int run_find(struct kvs_command_call *told, struct kvs_slice position, struct kvs_command_key *ret)
{
    struct run *run = run_of(told);
    struct call *c = run->call;
    struct kvs_txn_item item;

    *ret = (struct kvs_command_key){0};
    if (!run->may_use_keys) {
        return run_blame(run, ONLY_IN_SLICES);
    }
    if (is_redis_key(position) && c->txn->peek(c->txn, position, &item)) {
        key_describe(c, item, ret);
    }
    return call_spend(c, 1);
}
