/* SPDX-License-Identifier: MIT
 *
 * RANDOMKEY, within one partition. The transport weighs the partitions by their sizes. */
#include "commands.h"

#define DRAWS_MAX  1000u /* that find only what has expired, or has a partition key */
#define NEIGHBOURS 64u   /* without ranks, it chooses among so many */

static int key_near(struct call *c, struct kvs_txn_cursor *at, struct kvs_slice key, uint32_t how)
{
    return c->txn->seek(c->txn, at, kvs_slice("", 0), key, how) && is_key(at);
}

/* Makes up a key that lies among the others: each of its bytes is drawn between the lowest and the
 * highest one that follows the bytes before it. */
static struct kvs_slice key_invent(struct call *c, char key[KVS_KEY_SIZE_MAX])
{
    struct kvs_txn_cursor low, high;
    size_t len = 0;

    while (
        len < KVS_KEY_SIZE_MAX &&
        c->txn->seek(c->txn, &low, kvs_slice(key, len), kvs_slice(key, len), KVS_WALK_AFTER) &&
        c->txn->seek(c->txn, &high, kvs_slice(key, len), kvs_slice(NULL, 0), KVS_WALK_BACKWARD)) {
        uint32_t first = (unsigned char)low.item.key.ptr[len];
        uint32_t last = (unsigned char)high.item.key.ptr[len];

        key[len] = (char)(first + call_random(c, last - first + 1));
        if (!key_near(c, &low, kvs_slice(key, len + 1), 0)) {
            break;
        }
        key[len] = low.item.key.ptr[len];
        len++;
    }
    return kvs_slice(key, len);
}

/* Moves on, once around at most, until the cursor is at a key that exists. */
static int key_settle(struct call *c, struct kvs_txn_cursor *at)
{
    for (uint32_t wraps = 0; wraps < 2 && call_spend(c, 1);) {
        struct kvs_txn_item item = item_unwrap(at->item);

        if (!is_spent(c->txn, &item)) {
            return 1;
        }
        if (!c->txn->next(c->txn, at) || !is_key(at)) {
            wraps += key_near(c, at, kvs_slice("", 0), 0) ? 1 : 2;
        }
    }
    return 0;
}

/* Without ranks, some keys are more likely than others. */
static int key_guess(struct call *c, struct kvs_txn_cursor *at)
{
    char invented[KVS_KEY_SIZE_MAX] = "";
    struct kvs_txn_counts counts;
    struct kvs_slice first = kvs_slice("", 0);
    int has_key = key_near(c, at, key_invent(c, invented), 0) || key_near(c, at, first, 0);

    c->txn->count(c->txn, &counts);
    counts.items = counts.items == 0 || counts.items > NEIGHBOURS ? NEIGHBOURS : counts.items;
    for (uint64_t n = call_random(c, counts.items); has_key && n > 0; n--) {
        has_key = (c->txn->next(c->txn, at) && is_key(at)) || key_near(c, at, first, 0);
    }
    return has_key && key_settle(c, at);
}

/* A seek passes over what the call cannot see. The key behind that must not inherit its chance. */
static int key_draw(struct call *c, struct kvs_txn_cursor *at)
{
    struct kvs_txn *txn = c->txn;
    uint64_t count = txn->rank(txn, kvs_slice(KEYS_END, PREFIX_SIZE)), passed = 0;

    for (uint32_t i = 0;
         i < DRAWS_MAX && count > 0 && passed < 4 * count + DRAWS_MAX && call_spend(c, 1); i++) {
        uint64_t drawn = call_random(c, count);
        int has_key = txn->seek_rank(txn, at, kvs_slice("", 0), drawn, 0) && is_key(at);
        uint64_t found = has_key ? txn->rank(txn, at->item.key) : count;

        if (has_key && found <= drawn) {
            struct kvs_txn_item item = item_unwrap(at->item);

            if (!is_spent(txn, &item)) {
                return 1;
            }
        } else {
            passed += found - drawn;
            (void)call_spend(c, found - drawn);
        }
    }
    return 0;
}

void cmd_randomkey(struct call *c)
{
    struct kvs_txn_cursor at;

    if (((c->txn->flags & KVS_TXN_RANKED) != 0 && key_draw(c, &at)) || key_guess(c, &at)) {
        reply_bulk(c->out, redis_key(item_unwrap(at.item).key));
    } else {
        reply_null(c->out);
    }
}
