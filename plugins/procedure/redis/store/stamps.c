/* SPDX-License-Identifier: MIT
 *
 * The stamps for WATCH; see store.h.
 *
 * Consumers rewrite the head of their stream, which changes its stamp, but must not abort
 * an EXEC. So for a watched stream, the leader remembers which version of the head still stands for
 * the one that was watched. If it forgets that, an EXEC is aborted needlessly. */
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "store.h"

#define SLOT_COUNT 4096u

struct stamps {
    struct slot {
        uint64_t key_hash, stamp;
        uint64_t versions[2]; /* after and before the last rewrite, which may be undone */
    } slots[SLOT_COUNT];
};

/* Returns 0 unless it is a stream. The stamp of a write that was undone may be given to the next
 * one, so the contents count, too. */
static uint64_t version_of(struct kvs_txn *txn, struct kvs_slice key)
{
    struct kvs_txn_item head;

    if (!txn->peek(txn, key, &head) || type_of(&head) != TYPE_STREAM) {
        return 0;
    }
    return 1 | XXH3_64bits_withSeed(head.value.ptr, head.value.len,
                                    txn->stamp(txn, key) + head.expires_at_ms);
}

/* The slot of this key if it knows the current version, or NULL. */
static struct slot *slot_find(const struct request *r, struct kvs_slice key)
{
    uint64_t hash = XXH3_64bits(key.ptr, key.len), version;
    struct slot *s = r->db->stamps == NULL ? NULL : &r->db->stamps->slots[hash % SLOT_COUNT];

    if (s == NULL || s->key_hash != hash || (version = version_of(r->txn, key)) == 0) {
        return NULL;
    }
    return version == s->versions[0] || version == s->versions[1] ? s : NULL;
}

uint64_t stamp_of(const struct request *r, struct kvs_slice key)
{
    const struct slot *s = slot_find(r, key);

    return s != NULL ? s->stamp : r->txn->stamp(r->txn, key);
}

uint64_t stamp_watch(struct call *c, struct kvs_slice key)
{
    struct request *r = c->request;
    uint64_t hash = XXH3_64bits(key.ptr, key.len), version = version_of(r->txn, key);
    uint64_t stamp = stamp_of(r, key);
    struct database *db = r->db;
    struct kvs_txn_item head;
    struct collection k;

    if (item_peek(r->txn, key, &head) && head_read(&head, &k) && has_removal(&k)) {
        (void)removal_await(c, &k); /* its steps change the stamp */
    }
    if (version != 0) {
        if (db->stamps == NULL) {
            db->stamps = kvs_xcalloc(db->host, &redis_memory, sizeof *db->stamps);
        }
        db->stamps->slots[hash % SLOT_COUNT] = (struct slot){hash, stamp, {version, version}};
    }
    return stamp;
}

void collection_save_unwatched(struct collection *k)
{
    struct request *r = k->call->request;
    char room[LONG_KEY_SIZE];
    struct kvs_slice key = stored_key(k->call, k->key, room);
    struct slot *s = k->exists && k->is_changed ? slot_find(r, key) : NULL;
    uint64_t before = s == NULL ? 0 : version_of(r->txn, key);

    collection_save(k);
    if (s != NULL) {
        s->versions[0] = version_of(r->txn, key);
        s->versions[1] = before;
    }
}

void stamps_free(struct database *db)
{
    kvs_free(db->host, &redis_memory, db->stamps, sizeof *db->stamps);
}
