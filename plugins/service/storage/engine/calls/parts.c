/* SPDX-License-Identifier: MIT
 *
 * The partition key of the parts of a collection, in a call that has one; see calls.h.
 *
 * The item whose key is the call's partition key has none of its own, so other calls see it, too.
 * If it is the head of a collection, they must see the same parts, which therefore have none
 * either. The marker of a collection says whose the parts are (redis_items.h). Collections that
 * 0.6 and earlier have created in such a call keep their partition key. */
#include "calls.h"
#include "redis_items.h"

static int has_prefix(struct kvs_slice key, const char *prefix)
{
    return key.len >= ENTRY_SPACE_AT && memcmp(key.ptr, prefix, PREFIX_SIZE) == 0;
}

/* The marker without a partition key that has the id of this marker or entry, or NULL. */
static const struct item *marker_find(const struct transaction *t, struct kvs_slice key)
{
    char name[ENTRY_SPACE_AT];
    const struct item *it;

    memcpy(name, key.ptr, sizeof name);
    name[1] = MARKER_PREFIX[1];
    it = newest_version(t->p, kvs_slice(name, sizeof name), kvs_slice(NULL, 0));
    return it != NULL && (it->flags & ITEM_TOMBSTONE) == 0 ? it : NULL;
}

int part_is_shared(const struct transaction *t, struct kvs_slice key)
{
    const struct item *it = has_prefix(key, MARKER_PREFIX) || has_prefix(key, ENTRY_PREFIX)
                                ? marker_find(t, key)
                                : NULL;
    struct kvs_txn_item marker;
    char room[KVS_KEY_SIZE_MAX];

    if (it == NULL) {
        return 0;
    }
    item_tell(t->p, it, &marker, room);
    return kvs_slice_eq(marker.value, t->txn.shared_key);
}

int marker_is_shared(const struct transaction *t, const struct write_op *put)
{
    return put->key.len == ENTRY_SPACE_AT && has_prefix(put->key, MARKER_PREFIX) &&
           kvs_slice_eq_str(put->content_type, KVS_PART_TYPE) &&
           kvs_slice_eq(put->value, t->txn.shared_key) && marker_find(t, put->key) == NULL;
}
