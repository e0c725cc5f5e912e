/* SPDX-License-Identifier: MIT
 *
 * Removes the collections that have lost entries with a damaged snapshot; see store.h.
 *
 * Only their heads are removed here. The cleaner deletes the entries later, and finds them by their
 * markers. So every id that has entries gets its marker back. Those that have lost their
 * head are reported, too. */
#include "store.h"

#define ID_KEY_SIZE (PREFIX_SIZE + ID_SIZE)

static int has_prefix(struct kvs_slice key, struct kvs_slice prefix)
{
    return key.len >= prefix.len && memcmp(key.ptr, prefix.ptr, prefix.len) == 0;
}

/* Moves on to the next item, and keeps its key in `room`: it has to outlast other calls. */
static int step(struct kvs_remains *r, struct kvs_slice *key, char room[KVS_KEY_SIZE_MAX],
                struct kvs_txn_item *ret)
{
    if (!r->seek(r, *key, KVS_WALK_AFTER, ret)) {
        return 0;
    }
    memcpy(room, ret->key.ptr, ret->key.len);
    ret->key = *key = kvs_slice(room, ret->key.len);
    return 1;
}

static uint64_t count_items(struct kvs_remains *r, struct kvs_slice prefix)
{
    char room[KVS_KEY_SIZE_MAX];
    struct kvs_slice key = prefix;
    struct kvs_txn_item item;
    uint64_t n = 0;

    while (step(r, &key, room, &item) && has_prefix(key, prefix)) {
        n++;
    }
    return n;
}

/* The head of a stream does not count the records of its groups, so it proves nothing. */
static int is_whole(struct kvs_remains *r, const struct collection *k)
{
    char room[ID_KEY_SIZE];
    struct kvs_slice prefix = key_join(room, ENTRY_PREFIX, kvs_slice(k->id, ID_SIZE));

    return !r->may_lack(r, prefix) ||
           (k->type != TYPE_STREAM &&
            count_items(r, prefix) ==
                (has_removal(k) ? k->removal.part_count : collection_items(k)));
}

static int find(struct kvs_remains *r, struct kvs_slice key, struct kvs_txn_item *ret)
{
    return r->seek(r, key, 0, ret) && kvs_slice_eq(ret->key, key);
}

static int marker_restore(struct kvs_remains *r, const char *id, struct kvs_slice head_key)
{
    char room[ID_KEY_SIZE];
    struct kvs_slice key = key_join(room, MARKER_PREFIX, kvs_slice(id, ID_SIZE));
    struct kvs_txn_item found;

    return find(r, key, &found)
               ? 0
               : r->put(r, &(struct kvs_txn_item){key, head_key, kvs_slice_str(KVS_PART_TYPE), 0});
}

enum pass { RESTORE_MARKERS, REMOVE_INCOMPLETE };

static int heads_visit(struct kvs_remains *r, enum pass pass)
{
    char room[KVS_KEY_SIZE_MAX], name[KVS_KEY_SIZE_MAX];
    struct kvs_slice key = {"", 0};
    struct kvs_txn_item item;
    int rc = 0;

    while (rc == 0 && step(r, &key, room, &item) && is_redis_key(key)) {
        struct collection k;
        size_t len;

        item = item_unwrap(item);
        if (!head_read(&item, &k) || !k.is_spread) {
            continue;
        }
        len = redis_key(item.key).len < sizeof name ? redis_key(item.key).len : sizeof name;
        memcpy(name, redis_key(item.key).ptr, len);
        if (pass == RESTORE_MARKERS) {
            rc = marker_restore(r, k.id, key);
        } else if (!is_whole(r, &k)) {
            rc = r->remove(r, key, kvs_slice(name, len));
        }
    }
    return rc;
}

/* Reports the collection with this id if its head is lost. If its marker is, too, it has no name,
 * and gets a marker that names no head. */
static int orphan_report(struct kvs_remains *r, const char *id)
{
    const struct kvs_slice unnamed = {NULL, 0};
    struct kvs_slice head = kvs_slice_str(KEYS_END);
    char room[KVS_KEY_SIZE_MAX];
    struct kvs_txn_item item;

    if (!find(r, key_join(room, MARKER_PREFIX, kvs_slice(id, ID_SIZE)), &item)) {
        int rc = marker_restore(r, id, head);

        return rc != 0 ? rc : r->remove(r, head, unnamed);
    }
    if (item.value.len == 0 || item.value.len > sizeof room || !is_redis_key(item.value)) {
        return 0;
    }
    head = kvs_slice(memcpy(room, item.value.ptr, item.value.len), item.value.len);
    return find(r, head, &item) || !r->may_lack(r, head)
               ? 0
               : r->remove(r, head, is_digest(head) ? unnamed : redis_key(head));
}

static int orphans_report(struct kvs_remains *r)
{
    char after[ID_KEY_SIZE + 1];
    struct kvs_slice key = kvs_slice_str(ENTRY_PREFIX);
    struct kvs_txn_item item;
    int rc = 0;

    while (rc == 0 && r->seek(r, key, KVS_WALK_AFTER, &item) && item.key.len > ID_KEY_SIZE &&
           has_prefix(item.key, kvs_slice_str(ENTRY_PREFIX)) &&
           kvs_slice_eq_str(item.content_type, KVS_PART_TYPE) &&
           item.key.ptr[ID_KEY_SIZE] != '\xff') {
        memcpy(after, item.key.ptr, ID_KEY_SIZE);
        after[ID_KEY_SIZE] = '\xff';
        key = kvs_slice(after, sizeof after);
        rc = orphan_report(r, after + PREFIX_SIZE);
    }
    return rc;
}

int store_mend(void *self, struct kvs_remains *remains)
{
    int rc = heads_visit(remains, RESTORE_MARKERS);

    (void)self;
    rc = rc != 0 ? rc : orphans_report(remains);
    return rc != 0 ? rc : heads_visit(remains, REMOVE_INCOMPLETE);
}
