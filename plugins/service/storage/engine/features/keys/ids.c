/* SPDX-License-Identifier: MIT
 *
 * The marker and the parts of one id; see keys_private.h. */
#include "keys_private.h"
#include "kvs/method.h"
#include "redis_slots.h"

KVS_STATIC_ASSERT(ID_SLOT_SIZE == REDIS_SLOT_SIZE, "an id begins with a slot");

static void id_put(struct kvs_slice head, char *id, size_t size, uint64_t number)
{
    redis_slot_put(id, redis_item_slot(head));
    id_digits_put(id, size, number);
}

int key_is_here(const struct invocation *t, struct kvs_slice key)
{
    return redis_item_partition(key, t->txn.partition_count) == t->txn.partition;
}

void txn_choose_id(struct kvs_txn *txn, struct kvs_slice head, char *id, uint32_t size)
{
    const struct kvs_host *host = invocation_of(txn)->p->host;
    uint64_t number;

    host->random(host->ctx, &number, sizeof number);
    id_put(head, id, size, number);
}

int key_rename_parts(struct large_key *k, uint64_t number)
{
    char *value = kvs_arena_strdup(k->t->call->wb.arena, k->head.value), *id;

    if (value == NULL) {
        return KVS_ENOMEM;
    }
    id = value + (k->told.id.ptr - k->head.value.ptr);
    id_put(k->head.key, id, k->told.id.len, number);
    k->head.value.ptr = value;
    k->told.id.ptr = id;
    return 0;
}

int key_peek(const struct large_key *k, const char *prefix, struct kvs_txn_item *ret)
{
    char room[ID_KEY_MAX];
    int is_found = k->t->txn.peek(&k->t->txn, id_key(prefix, k->told.id, room), ret);

    ret->key = kvs_slice(NULL, 0);
    return is_found;
}

static int part_put(struct kvs_txn *txn, struct kvs_slice key, struct kvs_slice value)
{
    return txn->put(txn, &(struct kvs_txn_item){key, value, kvs_slice_str(KVS_PART_TYPE), 0}, 0);
}

int key_put_marker(const struct large_key *k)
{
    char room[ID_KEY_MAX];

    return part_put(&k->t->txn, id_key(k->layout->of->marker_prefix, k->told.id, room),
                    k->head.key);
}

int key_put_part(const struct large_key *k, struct kvs_slice rest, struct kvs_slice value)
{
    char room[KVS_KEY_SIZE_MAX];
    size_t len = id_key(k->layout->of->part_prefix, k->told.id, room).len;

    if (rest.len > sizeof room - len) {
        return KVS_EINVAL;
    }
    memcpy(room + len, rest.ptr, rest.len);
    return part_put(&k->t->txn, kvs_slice(room, len + rest.len), value);
}

int key_belongs_here(const struct large_key *k)
{
    return k->t->txn.partition_count == 1 || key_is_here(k->t, k->head.key);
}

int key_is_installed(const struct large_key *k)
{
    struct kvs_txn_item stored;
    struct kvs_head told;

    return k->t->txn.peek(&k->t->txn, k->head.key, &stored) &&
           layout_describe(k->layout, &stored, &told) > 0 && kvs_slice_eq(told.id, k->told.id);
}

int key_has_scope(const struct large_key *k, struct kvs_slice scope)
{
    char room[ID_KEY_MAX];
    const struct item *marker = newest_version(
        &k->t->p->items, id_key(k->layout->of->marker_prefix, k->told.id, room), scope);

    return marker != NULL && (marker->flags & ITEM_TOMBSTONE) == 0;
}

int parts_erase(struct invocation *t, const struct kvs_layout *l, struct kvs_slice id,
                uint64_t most)
{
    struct kvs_txn *txn = &t->txn;
    struct kvs_txn_cursor at;
    char room[ID_KEY_MAX];
    uint64_t count = 0;

    for (int more = txn->seek(txn, &at, id_key(l->part_prefix, id, room), kvs_slice(NULL, 0), 0);
         more; more = txn->next(txn, &at)) {
        int rc;

        if (!kvs_slice_eq_str(at.item.content_type, KVS_PART_TYPE)) {
            continue;
        }
        rc = count == most ? 1 : txn->del(txn, at.item.key);
        rc = rc != 0 ? rc : pace_step(t, &count);
        if (rc != 0) {
            return rc;
        }
    }
    return txn->del(txn, id_key(l->marker_prefix, id, room));
}

/* The procedure's upkeep does not see parts with a partition key. */
int key_release(const struct large_key *k)
{
    struct invocation *t = k->t;
    const struct kvs_slice scope = t->call->partition_key;
    const struct kvs_slice keyed = scope.ptr != NULL ? scope : k->head.key;
    struct kvs_txn_item marker;
    int rc = 0;

    if (key_is_installed(k)) {
        return 0;
    }
    if (!key_has_scope(k, keyed)) {
        (void)k->layout->procedure.ops->removed(key_state(k), &k->head);
        return 0;
    }
    invocation_scope(t, keyed);
    if (key_peek(k, k->layout->of->marker_prefix, &marker) &&
        kvs_slice_eq(marker.value, k->head.key)) {
        rc = parts_erase(t, k->layout->of, k->told.id, UINT64_MAX);
    }
    invocation_scope(t, scope);
    return rc;
}

int refusal_explain(const struct invocation *t, int rc, struct kvs_error *err)
{
    switch (rc) {
    case KVS_ENOMEM:
        t->call->is_table_full = t->txn.flags & KVS_TXN_TABLE_FULL;
        return kvs_err(err, rc, "%s has no room for the old and the new parts of a large key",
                       t->call->is_table_full
                           ? "the table is full: with its max_items and max_bytes, it"
                           : "the server is full: with its memory_limit, it");
    case KVS_ENOSPC:
        return kvs_err(err, rc, "the disk is full");
    case KVS_ETOOBIG:
        return kvs_err(err, rc, "a part of the key is larger than max_value_bytes of the table");
    case KVS_ETOOMANY:
        return kvs_err(err, rc, "the key is too large for one step: see procedures.writes_max");
    case KVS_EINVAL:
        return kvs_err(err, rc, "the head or a part has an invalid key or content type");
    default:
        return rc;
    }
}
