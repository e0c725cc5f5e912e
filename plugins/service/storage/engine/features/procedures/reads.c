/* SPDX-License-Identifier: MIT
 *
 * What procedures read: items, walks, ranks and stamps; see calls.h. */
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "calls.h"

#define PASSED_MAX 4u /* deleted items that a walk passes one by one */

/* The private part of struct kvs_txn_cursor. */
struct walk {
    struct kvs_index_cursor at;
    struct kvs_slice prefix;
    uint64_t leo; /* `at` is valid as long as nothing is written */
    uint32_t is_backward;
} __attribute__((may_alias));

KVS_STATIC_ASSERT(sizeof(struct walk) <= sizeof((struct kvs_txn_cursor *)0)->opaque, "ABI");
KVS_STATIC_ASSERT(KVS_FORESEEN_MAX <= KVS_INDEX_MANY_MAX, "one call of get_many");

void item_tell(const struct partition *p, const struct item *it, struct kvs_txn_item *ret,
               char room[KVS_KEY_SIZE_MAX])
{
    struct item_parts parts;

    version_parts(&p->items, it, &parts, room);
    *ret = (struct kvs_txn_item){parts.key, parts.value, parts.content_type, parts.expires_at_ms};
}

/* ---- reads ----------------------------------------------------------------------------------- */

static void txn_see_expiry(struct kvs_txn *txn)
{
    struct invocation *t = invocation_of(txn);

    if (may_lack_renewals(&t->p->log)) {
        rely_on(t, BASIS_PENDING);
    }
}

/* Returns this version if it is an item that exists. The response depends on it either way. */
static struct item *see(struct invocation *t, struct item *newest)
{
    rely_on(t,
            newest != NULL && item_pending(&t->p->items, newest) ? BASIS_PENDING : BASIS_COMMITTED);
    if (newest == NULL || (newest->flags & ITEM_TOMBSTONE) != 0 || newest->type == TYPE_NOTE) {
        return NULL;
    }
    if (!item_expired(newest, t->txn.now_ms)) {
        return newest;
    }
    txn_see_expiry(&t->txn);
    return NULL;
}

/* Not for a long call: tombstones may be freed while it pauses. */
static void txn_foresee(struct kvs_txn *txn, const struct kvs_slice *keys, uint32_t count)
{
    struct invocation *t = invocation_of(txn);
    struct kvs_slice names[KVS_FORESEEN_MAX];
    size_t names_len = 0, keys_len = 0;
    char room[2 * NAME_SIZE_MAX];
    uint32_t n = 0;

    for (; n < count && n < KVS_FORESEEN_MAX && t->slices == NULL && is_key(keys[n]) &&
           names_len <= NAME_SIZE_MAX && keys_len <= KVS_KEY_SIZE_MAX;
         n++) {
        names[n] = name_make(keys[n], partition_key_for(t, keys[n]), room + names_len);
        names_len += names[n].len;
        t->foreseen_keys[n] =
            kvs_slice(memcpy(t->foreseen_bytes + keys_len, keys[n].ptr, keys[n].len), keys[n].len);
        keys_len += keys[n].len;
    }
    if (n > 0) {
        t->p->conf.index->get_many(t->p->items.index, names, n, t->foreseen);
    }
    t->foreseen_at = 0;
    t->foreseen_count = n;
}

/* The procedure may have skipped one of the keys that it has foreseen. */
static struct item *newest_find(struct invocation *t, struct kvs_slice key)
{
    for (uint32_t i = t->foreseen_at; i < t->foreseen_count && i <= t->foreseen_at + 1; i++) {
        if (kvs_slice_eq(t->foreseen_keys[i], key)) {
            t->foreseen_at = i + 1;
            return t->foreseen[i];
        }
    }
    return newest_version(&t->p->items, key, partition_key_for(t, key));
}

struct item *look_up(struct invocation *t, struct kvs_slice key)
{
    if (!is_key(key)) {
        return NULL;
    }
    if (!t->has_last || !kvs_slice_eq(key, kvs_slice(t->last_key, t->last_len))) {
        t->last = newest_find(t, key);
        t->last_len = key.len;
        memcpy(t->last_key, key.ptr, key.len);
        t->has_last = 1;
    }
    return see(t, t->last);
}

static int tell_found(struct invocation *t, const struct item *it, struct kvs_slice key,
                      struct kvs_txn_item *ret)
{
    char room[KVS_KEY_SIZE_MAX];

    if (it != NULL) {
        item_tell(t->p, it, ret, room);
        ret->key = key;
    }
    return it != NULL;
}

static int txn_peek(struct kvs_txn *txn, struct kvs_slice key, struct kvs_txn_item *ret)
{
    struct invocation *t = invocation_of(txn);

    access_count(t->p, key, t->call->partition_key);
    return tell_found(t, look_up(t, key), key, ret);
}

static int txn_get(struct kvs_txn *txn, struct kvs_slice key, struct kvs_txn_item *ret)
{
    struct invocation *t = invocation_of(txn);
    struct item *it = look_up(t, key);

    t->p->counts.reads++;
    access_count(t->p, key, t->call->partition_key);
    get_count(t->p, it);
    return tell_found(t, it, key, ret);
}

static void txn_use(struct kvs_txn *txn, struct kvs_slice key)
{
    struct invocation *t = invocation_of(txn);

    change_count(t->p, look_up(t, key));
}

static uint64_t txn_identity(struct kvs_txn *txn, struct kvs_slice key)
{
    struct invocation *t = invocation_of(txn);
    const struct item *it = look_up(t, key);
    uint64_t parts[] = {t->p->log.rollback_count, it == NULL ? UINT64_MAX : item_offset(it),
                        it == NULL ? 0 : item_version(&t->p->items, it).epoch};

    return XXH3_64bits_withSeed(parts, sizeof parts, (uintptr_t)it);
}

/* Returns the name's place in `kept`, or the last one. */
static uint32_t kept_place(const struct delete_bucket *b, uint64_t hash)
{
    uint32_t i = 0;

    while (i < DELETE_KEPT - 1 && b->kept[i].hash != hash) {
        i++;
    }
    return i;
}

void deletes_note(struct deletes *all, struct kvs_slice name)
{
    uint64_t hash = XXH3_64bits(name.ptr, name.len);
    struct delete_bucket *b = &all->buckets[hash % DELETE_BUCKETS];
    uint32_t i = kept_place(b, hash);

    b->count++;
    b->kept[i].count = b->kept[i].hash == hash ? b->count : b->kept[i].count;
}

static uint64_t deletes_count(struct deletes *all, struct kvs_slice name)
{
    uint64_t hash = XXH3_64bits(name.ptr, name.len);
    struct delete_bucket *b = &all->buckets[hash % DELETE_BUCKETS];
    uint32_t i = kept_place(b, hash);
    uint64_t count = b->kept[i].hash == hash ? b->kept[i].count : b->count;

    memmove(&b->kept[1], &b->kept[0], i * sizeof b->kept[0]);
    b->kept[0].hash = hash;
    b->kept[0].count = count;
    return count;
}

static uint64_t txn_stamp(struct kvs_txn *txn, struct kvs_slice key)
{
    struct invocation *t = invocation_of(txn);
    const struct item *it = look_up(t, key);
    struct partition *p = t->p;
    char room[NAME_SIZE_MAX];

    if (it != NULL) {
        struct version version = item_version(&p->items, it);

        return XXH3_64bits_withSeed(&version.offset, sizeof version.offset, version.epoch);
    }
    if (p->procedures.deletes == NULL) {
        p->procedures.deletes = kvs_xcalloc(p->host, &storage_other, sizeof *p->procedures.deletes);
        p->host->random(p->host->ctx, &p->procedures.deletes->base,
                        sizeof p->procedures.deletes->base);
    }
    if (!is_key(key)) {
        return 0;
    }
    return p->procedures.deletes->base +
           deletes_count(p->procedures.deletes, name_make(key, partition_key_for(t, key), room));
}

static void txn_count(struct kvs_txn *txn, struct kvs_txn_counts *ret)
{
    struct invocation *t = invocation_of(txn);
    struct partition *p = t->p;

    expiry_settle(&p->items);
    rely_on(t, p->items.hw < p->items.leo ? BASIS_PENDING : BASIS_COMMITTED);
    *ret = (struct kvs_txn_counts){.items = p->items.item_count - p->items.part_count,
                                   .expiring = expiry_count(&p->items),
                                   .memory_bytes = items_holding(&p->items).all,
                                   .hits = p->counts.hits,
                                   .misses = p->counts.misses,
                                   .evictions = p->counts.evictions};
}

/* ---- walks ----------------------------------------------------------------------------------- */

static int is_ours(const struct invocation *t, const struct item *it, struct kvs_slice key)
{
    struct kvs_slice name = item_name(it), wanted = partition_key_for(t, key);

    if (item_partition_key_len(it) == 0) {
        return wanted.ptr == NULL || kvs_slice_eq(wanted, key);
    }
    return kvs_slice_eq(wanted, kvs_slice(name.ptr + name.len - item_partition_key_len(it),
                                          item_partition_key_len(it)));
}

static void step(const struct invocation *t, struct walk *w)
{
    (w->is_backward ? t->p->conf.index->prev : t->p->conf.index->next)(&w->at);
}

/* Moves to the next entry that counts for ranks, however many deleted items lie between. */
static void leap(struct invocation *t, struct walk *w)
{
    const struct partition *p = t->p;
    uint64_t rank = p->conf.index->rank(p->items.index, item_name(w->at.entry));

    rely_on(t, p->items.hw < p->items.leo ? BASIS_PENDING : BASIS_COMMITTED);
    p->conf.index->seek_rank(p->items.index, rank - w->is_backward, &w->at);
}

/* Moves on to the first item that the call may see, starting with the current entry. */
static int settle(struct invocation *t, struct kvs_txn_cursor *c)
{
    struct walk *w = (struct walk *)c->opaque;

    w->leo = t->p->items.leo;
    for (uint32_t passed = 0; w->at.entry != NULL; passed++) {
        const struct kvs_slice *key = &c->item.key;
        const struct item *it = w->at.entry;

        item_tell(t->p, w->at.entry, &c->item, c->room);
        if (key->len < w->prefix.len ||
            !kvs_slice_eq(kvs_slice(key->ptr, w->prefix.len), w->prefix)) {
            break;
        }
        if (is_ours(t, w->at.entry, *key) && see(t, w->at.entry) != NULL) {
            return 1;
        }
        if (passed >= PASSED_MAX && (it->flags & ITEM_TOMBSTONE) != 0 &&
            (t->txn.flags & KVS_TXN_RANKED) != 0) {
            leap(t, w);
        } else {
            step(t, w);
        }
    }
    w->at.entry = NULL;
    return 0;
}

/* A name that is above the names of this key, and below those of all later keys (name.h). */
static struct kvs_slice name_behind(struct kvs_slice key, char room[NAME_SIZE_MAX])
{
    size_t len = name_from(key, room).len;

    room[len] = '\0';
    room[len + 1] = '\4';
    return kvs_slice(room, len + 2);
}

/* The least name above those of all keys with this prefix. Empty if there is none. */
static struct kvs_slice name_behind_all(struct kvs_slice prefix, char room[NAME_SIZE_MAX])
{
    size_t len = name_from(prefix, room).len;

    while (len > 0 && room[len - 1] == '\xff') {
        len--;
    }
    if (len > 0) {
        room[len - 1] = (char)((unsigned char)room[len - 1] + 1);
    }
    return kvs_slice(room, len);
}

static int txn_seek(struct kvs_txn *txn, struct kvs_txn_cursor *c, struct kvs_slice prefix,
                    struct kvs_slice key, uint32_t how)
{
    struct invocation *t = invocation_of(txn);
    struct walk *w = (struct walk *)c->opaque;
    uint32_t is_backward = (how & KVS_WALK_BACKWARD) != 0, is_after = (how & KVS_WALK_AFTER) != 0;
    struct kvs_slice bound;
    char room[NAME_SIZE_MAX];

    *w = (struct walk){.prefix = prefix, .is_backward = is_backward};
    if ((txn->flags & KVS_TXN_ORDERED) == 0) {
        (void)cancel(t, KVS_ENOTSUP);
        return 0;
    }
    if (prefix.len > KVS_KEY_SIZE_MAX || (key.len == 0 && key.ptr != NULL && is_backward)) {
        return 0;
    }
    if (key.len > KVS_KEY_SIZE_MAX) { /* it lies just behind its own beginning */
        bound = name_behind(kvs_slice(key.ptr, KVS_KEY_SIZE_MAX), room);
    } else if (key.ptr == NULL) {
        bound = is_backward ? name_behind_all(prefix, room) : name_from(prefix, room);
    } else {
        bound = is_backward == is_after ? name_from(key, room) : name_behind(key, room);
    }
    rely_on(t, BASIS_COMMITTED);
    t->p->conf.index->seek(t->p->items.index, bound, is_backward ? KVS_INDEX_LT : KVS_INDEX_GE,
                           &w->at);
    return settle(t, c);
}

static int txn_next(struct kvs_txn *txn, struct kvs_txn_cursor *c)
{
    struct invocation *t = invocation_of(txn);
    struct walk *w = (struct walk *)c->opaque;

    if (w->at.entry == NULL) {
        return 0;
    }
    if (w->leo == t->p->items.leo) {
        step(t, w);
    } else { /* the version still exists, even if it is no longer in the index */
        t->p->conf.index->seek(t->p->items.index, item_name(w->at.entry),
                               w->is_backward ? KVS_INDEX_LT : KVS_INDEX_GT, &w->at);
    }
    return settle(t, c);
}

static uint64_t txn_rank(struct kvs_txn *txn, struct kvs_slice key)
{
    struct invocation *t = invocation_of(txn);
    char room[NAME_SIZE_MAX];

    rely_on(t, BASIS_COMMITTED);
    return t->p->conf.index->rank(t->p->items.index,
                                  key.len > KVS_KEY_SIZE_MAX
                                      ? name_behind(kvs_slice(key.ptr, KVS_KEY_SIZE_MAX), room)
                                      : name_from(key, room));
}

static int txn_seek_rank(struct kvs_txn *txn, struct kvs_txn_cursor *c, struct kvs_slice prefix,
                         uint64_t rank, uint32_t how)
{
    struct invocation *t = invocation_of(txn);
    struct walk *w = (struct walk *)c->opaque;

    *w = (struct walk){.prefix = prefix, .is_backward = (how & KVS_WALK_BACKWARD) != 0};
    rely_on(t, BASIS_COMMITTED);
    t->p->conf.index->seek_rank(t->p->items.index, rank, &w->at);
    return settle(t, c);
}

/* ---- waiting --------------------------------------------------------------------------------- */

static void txn_wait(struct kvs_txn *txn, struct kvs_slice key, uint64_t limit_ms)
{
    struct procedure_call *call = invocation_of(txn)->call;

    /* No item can have a longer key, but the call must wait all the same. */
    key.len = key.len < KVS_KEY_SIZE_MAX ? key.len : KVS_KEY_SIZE_MAX;
    if (call->is_read_only && is_key(key)) {
        call->wait(call, key, limit_ms);
    }
}

static void txn_wake(struct kvs_txn *txn, struct kvs_slice key)
{
    if (is_key(key)) {
        watches_wake(invocation_of(txn)->p, key);
    }
}

static int hidden_delete(struct invocation *t, struct kvs_slice key, struct kvs_slice partition_key)
{
    int rc;

    invocation_scope(t, partition_key);
    rc = t->txn.del(&t->txn, key);
    invocation_scope(t, kvs_slice(NULL, 0));
    return rc;
}

static int txn_del_hidden(struct kvs_txn *txn, struct kvs_slice end, uint32_t max)
{
    struct invocation *t = invocation_of(txn);
    const struct kvs_index_ops *index = t->p->conf.index;
    char name_room[NAME_SIZE_MAX], key_room[KVS_KEY_SIZE_MAX];
    struct kvs_index_cursor at;
    uint32_t count = 0;

    if (t->call->partition_key.ptr != NULL || index->seek == NULL) {
        return 0;
    }
    for (index->seek(t->p->items.index, kvs_slice("", 0), KVS_INDEX_GT, &at);
         at.entry != NULL && count < max;) {
        struct kvs_slice name = item_name(at.entry);
        size_t scope_len = item_partition_key_len(at.entry);
        struct kvs_txn_item item;
        int rc;

        item_tell(t->p, at.entry, &item, key_room);
        if (kvs_slice_cmp(item.key, end) >= 0) {
            break;
        }
        if (scope_len == 0 || see(t, at.entry) == NULL) {
            index->next(&at);
            continue;
        }
        name.ptr = memcpy(name_room, name.ptr, name.len); /* the delete replaces the entry */
        item.key.ptr = memmove(key_room, item.key.ptr, item.key.len);
        rc = hidden_delete(t, item.key, kvs_slice(name.ptr + name.len - scope_len, scope_len));
        if (rc < 0) {
            return rc;
        }
        count++;
        index->seek(t->p->items.index, name, KVS_INDEX_GT, &at);
    }
    return (int)count;
}

void reads_offer(struct invocation *t)
{
    const struct kvs_index_ops *index = t->p->conf.index;

    t->txn.get = txn_get;
    t->txn.peek = txn_peek;
    t->txn.foresee = index->get_many != NULL ? txn_foresee : NULL;
    t->txn.seek = txn_seek;
    t->txn.next = txn_next;
    t->txn.stamp = txn_stamp;
    t->txn.use = txn_use;
    t->txn.identity = txn_identity;
    t->txn.see_expiry = txn_see_expiry;
    t->txn.del_hidden = txn_del_hidden;
    t->txn.wait = txn_wait;
    t->txn.wake = txn_wake;
    t->txn.count = txn_count;
    t->txn.rank = txn_rank;
    t->txn.seek_rank = txn_seek_rank;
    t->txn.flags |= index->seek != NULL ? KVS_TXN_ORDERED : 0;
}
