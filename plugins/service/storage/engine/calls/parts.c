/* SPDX-License-Identifier: MIT
 *
 * The partition key of the parts of a collection, in a call that has one; see calls.h.
 *
 * The item whose key is the call's partition key has none of its own, so other calls see it, too.
 * If it is the head of a collection, they must see the same parts. The marker of a collection
 * (redis_items.h) says whose the parts are: if it has no partition key, they have none.
 *
 * A new collection is shared only in a table with slots. In any other, its parts keep the partition
 * key, which holds them together in a split or a restore. So do all parts that were written below
 * KVS_LEVEL_SHARED_PARTS, and they take precedence. */
#include "calls.h"
#include "redis_items.h"

static int has_prefix(struct kvs_slice key, const char *prefix)
{
    return key.len >= ENTRY_SPACE_AT && memcmp(key.ptr, prefix, PREFIX_SIZE) == 0;
}

static const struct item *live_find(const struct transaction *t, struct kvs_slice key,
                                    struct kvs_slice partition_key)
{
    const struct item *it = newest_version(t->p, key, partition_key);

    return it != NULL && (it->flags & ITEM_TOMBSTONE) == 0 ? it : NULL;
}

/* The marker without a partition key that has the id of this marker or entry, or NULL. */
static const struct item *marker_find(const struct transaction *t, struct kvs_slice key)
{
    char name[ENTRY_SPACE_AT];

    memcpy(name, key.ptr, sizeof name);
    name[1] = MARKER_PREFIX[1];
    return live_find(t, kvs_slice(name, sizeof name), kvs_slice(NULL, 0));
}

int part_is_shared(const struct transaction *t, struct kvs_slice key)
{
    const struct item *it = has_prefix(key, MARKER_PREFIX) || has_prefix(key, ENTRY_PREFIX)
                                ? marker_find(t, key)
                                : NULL;
    struct kvs_txn_item marker;
    char room[KVS_KEY_SIZE_MAX];

    if (it == NULL || live_find(t, key, t->call->partition_key) != NULL) {
        return 0;
    }
    item_tell(t->p, it, &marker, room);
    return kvs_slice_eq(marker.value, t->call->partition_key);
}

static int shares_new_parts(const struct transaction *t, struct kvs_slice head)
{
    return t->p->conf.limits.slot_ranges > 0 && kvs_slice_eq(head, t->call->partition_key);
}

int marker_is_shared(const struct transaction *t, const struct write_op *put)
{
    return put->key.len == ENTRY_SPACE_AT && has_prefix(put->key, MARKER_PREFIX) &&
           kvs_slice_eq_str(put->content_type, KVS_PART_TYPE) && shares_new_parts(t, put->value) &&
           marker_find(t, put->key) == NULL;
}

int parts_can_follow(struct kvs_txn *txn, struct kvs_slice marker, struct kvs_slice head)
{
    const struct transaction *t = transaction_of(txn);

    return !t->shares_parts || (!part_is_shared(t, marker) && !shares_new_parts(t, head));
}
