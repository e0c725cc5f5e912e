/* SPDX-License-Identifier: MIT
 *
 * The partition key of the parts of a collection, in a call that has one; see calls.h.
 *
 * The item whose key is the call's partition key has none of its own, so other calls see it, too.
 * If it is the head of a collection, they must see the same parts. The marker of a collection
 * (struct kvs_layout) says whose the parts are: if it has no partition key, they have none.
 *
 * A new collection is shared in a Redis database, and in any table that has slots or is about to
 * get them. In any other, its parts keep the partition key, which holds them together in a split or
 * a restore. So do all parts that were written before 0.7.0, and they take
 * precedence. */
#include "calls.h"
#include "features/keys/keys.h"
#include "redis_items.h"

/* The key of the marker with the id of this marker or part; otherwise empty. Earlier builds of
 * procedure-redis have no layout. */
static struct kvs_slice marker_key(const struct invocation *t, struct kvs_slice key,
                                   char room[ID_KEY_MAX])
{
    const struct kvs_txn_item part = {key, .content_type = kvs_slice_str(KVS_PART_TYPE)};
    const struct layout *l;
    struct layouts layouts;
    enum item_role role;

    if (key.len < ENTRY_SPACE_AT || key.ptr[0] != RESERVED_PREFIX[0]) {
        return kvs_slice(NULL, 0);
    }
    if (key.ptr[1] == MARKER_PREFIX[1] || key.ptr[1] == ENTRY_PREFIX[1]) {
        return id_key(MARKER_PREFIX, kvs_slice(key.ptr + PREFIX_SIZE, PART_ID_SIZE), room);
    }
    layouts_find(t->p->host, &layouts);
    l = layout_of(&layouts, &part, &role);
    if (role != ITEM_MARKER && role != ITEM_PART) {
        return kvs_slice(NULL, 0);
    }
    return id_key(l->of->marker_prefix, layout_id(l->of, key), room);
}

static const struct item *live_find(const struct invocation *t, struct kvs_slice key,
                                    struct kvs_slice partition_key)
{
    const struct item *it = newest_version(&t->p->items, key, partition_key);

    return it != NULL && (it->flags & ITEM_TOMBSTONE) == 0 ? it : NULL;
}

/* The marker without a partition key that has the id of this marker or entry, or NULL. */
static const struct item *marker_find(const struct invocation *t, struct kvs_slice key)
{
    char room[ID_KEY_MAX];

    key = marker_key(t, key, room);
    return key.len == 0 ? NULL : live_find(t, key, kvs_slice(NULL, 0));
}

int part_is_shared(const struct invocation *t, struct kvs_slice key)
{
    const struct item *it = marker_find(t, key);
    struct kvs_txn_item marker;
    char room[KVS_KEY_SIZE_MAX];

    if (it == NULL || live_find(t, key, t->call->partition_key) != NULL) {
        return 0;
    }
    item_tell(t->p, it, &marker, room);
    return kvs_slice_eq(marker.value, t->call->partition_key);
}

static int shares_new_parts(const struct invocation *t, struct kvs_slice head)
{
    const struct table_limits *l = &t->p->conf.limits;
    int is_shared =
        l->is_database || l->slot_ranges > 0 || (l->txn_flags & KVS_TXN_SLOTS_WARN) != 0;

    return is_shared && kvs_slice_eq(head, t->call->partition_key);
}

int marker_is_shared(const struct invocation *t, const struct write_op *put)
{
    char room[ID_KEY_MAX];

    return kvs_slice_eq(put->key, marker_key(t, put->key, room)) &&
           kvs_slice_eq_str(put->content_type, KVS_PART_TYPE) && shares_new_parts(t, put->value) &&
           marker_find(t, put->key) == NULL;
}

int parts_can_follow(struct kvs_txn *txn, struct kvs_slice marker, struct kvs_slice head)
{
    const struct invocation *t = invocation_of(txn);

    return !t->shares_parts || (!part_is_shared(t, marker) && !shares_new_parts(t, head));
}
