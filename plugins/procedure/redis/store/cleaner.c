/* SPDX-License-Identifier: MIT
 *
 * Deletes the entries of spread collections whose heads are gone; see store.h.
 *
 * Each such collection has a marker, from its id to the key of its head. If no head with that id is
 * there, and no import has a lease on it, its entries are garbage.
 *
 * The cleaner is usually told of them, and checks the marker again before each step, because the
 * unit that told it may have been undone. It also sweeps slowly through all markers, for those of
 * which nobody has told it: after a failover, or a delete over REST. In the same way it learns of
 * removals; see removals.c.
 *
 * Clients must not notice that this takes time. So the cleaner lets them go first, writers delete
 * two entries for each they add, and the memory of a collection that a command gives up is a
 * credit: so much may be written into the overdraft of a full server, until shortly after the
 * garbage is gone. */
#include "store.h"

#define DELETES_MAX   512u   /* in one step */
#define DELETES_FEW   64u    /* the same if it delays clients: it takes less time than a sync */
#define SWEEP_COUNT   32u    /* markers that are checked in one step */
#define NOTED_MAX     65536u /* the sweep finds the others */
#define REMOVALS_MAX  64u    /* the same for removals */
#define REMOVAL_STEPS 8u     /* in one step of the cleaner */
#define DEBT_MIN      64u    /* writers make no smaller step */
#define CREDIT_MS     1000u  /* for the commit of the last step, and until storage has freed it */

struct noted {
    char id[ID_SIZE];
    uint64_t items; /* that are left; 0 if unknown */
};

struct cleaner {
    struct kvs_buf noted;    /* of struct noted; the last one is being deleted */
    uint64_t garbage;        /* the sum of their items */
    struct kvs_buf removals; /* ids; the first one is being worked on */
    struct kvs_buf deleted;  /* the key of the last entry that was deleted */
    struct kvs_buf swept;    /* the key of the last marker that was checked */
    uint32_t debt;           /* deletes that writers owe */
    uint64_t busy_ms;        /* when there last was garbage */
};

struct cleaner *cleaner_new(const struct database *db)
{
    struct cleaner *c = kvs_xcalloc(db->host, &redis_memory, sizeof *c);

    buf_init(&c->noted, db);
    buf_init(&c->removals, db);
    buf_init(&c->deleted, db);
    buf_init(&c->swept, db);
    return c;
}

void cleaner_free(struct database *db)
{
    kvs_buf_fini(&db->cleaner->noted);
    kvs_buf_fini(&db->cleaner->removals);
    kvs_buf_fini(&db->cleaner->deleted);
    kvs_buf_fini(&db->cleaner->swept);
    kvs_free(db->host, &redis_memory, db->cleaner, sizeof *db->cleaner);
}

static void note(struct cleaner *c, const char *id, uint64_t items)
{
    struct noted n = {.items = items};

    if (c->noted.len > 0 && memcmp(c->noted.ptr + c->noted.len - sizeof n, id, ID_SIZE) == 0) {
        return;
    }
    if (c->noted.len < NOTED_MAX * sizeof n) {
        memcpy(n.id, id, ID_SIZE);
        kvs_buf_append(&c->noted, &n, sizeof n);
        c->garbage += c->noted.failed ? 0 : items;
        c->noted.failed = 0;
    }
}

uint64_t cleaner_note_parts(struct database *db, const struct collection *k)
{
    uint64_t items = 1 + collection_items(k);

    note(db->cleaner, k->id, items);
    return items;
}

uint64_t cleaner_note(struct database *db, const struct kvs_txn_item *item)
{
    struct collection k;

    return item->content_type.len > 0 && head_read(item, &k) && k.is_spread
               ? cleaner_note_parts(db, &k)
               : 0;
}

void cleaner_note_id(struct database *db, const char id[ID_SIZE])
{
    note(db->cleaner, id, 0);
}

void cleaner_note_lease(struct database *db, struct kvs_slice key)
{
    if (key.len == PREFIX_SIZE + ID_SIZE && memcmp(key.ptr, KVS_LEASE_PREFIX, PREFIX_SIZE) == 0) {
        cleaner_note_id(db, key.ptr + PREFIX_SIZE);
    }
}

uint64_t cleaner_garbage(const struct database *db)
{
    return db->cleaner->garbage;
}

void cleaner_note_removal(struct database *db, const char id[ID_SIZE])
{
    struct kvs_buf *ids = &db->cleaner->removals;

    for (size_t at = 0; at < ids->len; at += ID_SIZE) {
        if (memcmp(ids->ptr + at, id, ID_SIZE) == 0) {
            return;
        }
    }
    if (ids->len < (size_t)REMOVALS_MAX * ID_SIZE) {
        kvs_buf_append(ids, id, ID_SIZE);
        ids->failed = 0;
    }
}

static int removal_find(struct kvs_txn *txn, const struct kvs_txn_item *marker,
                        struct collection *ret)
{
    struct kvs_txn_item head;

    return item_peek(txn, marker->value, &head) && head_read(&head, ret) && has_removal(ret);
}

/* Returns whether it has removed anything. */
static int remove_noted(struct database *db, struct kvs_txn *txn)
{
    struct cleaner *c = db->cleaner;
    int has_removed = 0;

    for (uint32_t i = 0; i < REMOVAL_STEPS && c->removals.len > 0 && txn->begin(txn); i++) {
        char room[PREFIX_SIZE + ID_SIZE];
        struct kvs_slice key = key_join(room, MARKER_PREFIX, kvs_slice(c->removals.ptr, ID_SIZE));
        struct kvs_txn_item marker;
        struct collection k;

        if (txn->peek(txn, key, &marker) && removal_find(txn, &marker, &k) &&
            removal_step(db, txn, k)) {
            c->busy_ms = txn->now_ms;
            has_removed = 1;
        } else {
            kvs_buf_drop(&c->removals, ID_SIZE);
        }
    }
    return has_removed;
}

/* A head that cannot be read may have a newer format, so its entries are kept. */
static int is_garbage(struct kvs_txn *txn, const struct kvs_txn_item *marker)
{
    char room[PREFIX_SIZE + ID_SIZE];
    struct kvs_txn_item head, lease;
    struct collection k;
    struct kvs_slice id;

    if (marker->key.len != PREFIX_SIZE + ID_SIZE ||
        !kvs_slice_eq_str(marker->content_type, KVS_PART_TYPE)) {
        return 0;
    }
    id = kvs_slice(marker->key.ptr + PREFIX_SIZE, ID_SIZE);
    if (item_peek(txn, marker->value, &head) && type_of(&head) != TYPE_STRING &&
        (!head_read(&head, &k) || (k.is_spread && memcmp(k.id, id.ptr, ID_SIZE) == 0))) {
        return 0;
    }
    return !txn->peek(txn, key_join(room, KVS_LEASE_PREFIX, id), &lease);
}

int cleaner_adopt(struct database *db, struct kvs_txn *txn, const struct kvs_txn_item *marker)
{
    if (!is_garbage(txn, marker)) {
        return 0;
    }
    note(db->cleaner, marker->key.ptr + PREFIX_SIZE, 0);
    return 1;
}

static void remember(struct kvs_buf *b, struct kvs_slice key)
{
    kvs_buf_clear(b);
    kvs_buf_append(b, key.ptr, key.len);
}

/* Starts a walk behind the key that was remembered, if it has this prefix. */
static int resume(struct kvs_txn *txn, struct kvs_txn_cursor *at, struct kvs_slice prefix,
                  const struct kvs_buf *last)
{
    int continues = last->len >= prefix.len && memcmp(last->ptr, prefix.ptr, prefix.len) == 0;

    return txn->seek(txn, at, prefix, continues ? kvs_buf_slice(last) : kvs_slice(NULL, 0),
                     KVS_WALK_AFTER);
}

/* Deletes entries with this id, and at last the marker. Returns 1 if that is done, 0 if the budget
 * is used up, or the code of a delete that failed. */
static int delete_some(struct cleaner *c, struct kvs_txn *txn, const char *id, uint32_t *budget)
{
    char rooms[2][PREFIX_SIZE + ID_SIZE];
    struct kvs_slice entries = key_join(rooms[0], ENTRY_PREFIX, kvs_slice(id, ID_SIZE));
    struct kvs_txn_item marker;
    struct kvs_txn_cursor at;
    int rc;

    if (!txn->peek(txn, key_join(rooms[1], MARKER_PREFIX, kvs_slice(id, ID_SIZE)), &marker) ||
        !is_garbage(txn, &marker)) {
        return 1;
    }
    /* At the end, look from the beginning once more: earlier deletes may have been rolled back. */
    for (int more = resume(txn, &at, entries, &c->deleted);
         more || txn->seek(txn, &at, entries, kvs_slice(NULL, 0), 0); more = txn->next(txn, &at)) {
        rc = txn->del(txn, at.item.key);
        if (rc != 0 || --*budget == 0) {
            remember(&c->deleted, at.item.key);
            return rc;
        }
    }
    rc = txn->del(txn, marker.key);
    return rc != 0 ? rc : 1;
}

static void sweep(struct database *db, struct kvs_txn *txn)
{
    struct cleaner *c = db->cleaner;
    struct collection k;
    struct kvs_txn_cursor at;
    int more = resume(txn, &at, kvs_slice_str(MARKER_PREFIX), &c->swept);

    for (uint32_t n = 1; more; more = txn->next(txn, &at), n++) {
        if (!cleaner_adopt(db, txn, &at.item) && removal_find(txn, &at.item, &k)) {
            cleaner_note_removal(db, k.id);
        }
        if (n == SWEEP_COUNT) {
            remember(&c->swept, at.item.key);
            return;
        }
    }
    kvs_buf_clear(&c->swept);
}

/* Returns 1 unless a delete has failed. */
static int delete_noted(struct cleaner *c, struct kvs_txn *txn, uint32_t budget)
{
    c->busy_ms = txn->now_ms;
    c->debt -= budget < c->debt ? budget : c->debt;
    while (c->noted.len > 0 && budget > 1) {
        struct noted *n = (struct noted *)(void *)(c->noted.ptr + c->noted.len) - 1;
        uint32_t before = --budget;
        int rc = delete_some(c, txn, n->id, &budget);
        uint64_t gone = rc > 0 || before - budget > n->items ? n->items : before - budget;

        n->items -= gone;
        c->garbage -= gone;
        if (rc <= 0) {
            return rc == 0;
        }
        c->noted.len -= sizeof *n;
    }
    return 1;
}

enum kvs_upkeep cleaner_step(struct database *db, struct kvs_txn *txn)
{
    struct cleaner *c = db->cleaner;
    uint32_t budget = (txn->flags & KVS_TXN_HAS_CLIENTS) != 0 ? DELETES_FEW : DELETES_MAX;
    int has_removed = remove_noted(db, txn), has_deleted;

    if (c->noted.len == 0) {
        sweep(db, txn);
    }
    if (c->noted.len == 0 && txn->now_ms - c->busy_ms > CREDIT_MS) {
        db->credit_bytes = 0;
    }
    has_deleted = c->noted.len > 0 && delete_noted(c, txn, budget);
    /* Commands may wait for a removal. Where there was garbage, the sweep may find more. */
    return has_removed ? KVS_UPKEEP_AT_ONCE : has_deleted ? KVS_UPKEEP_AT_LEISURE : KVS_UPKEEP_DONE;
}

int cleaner_charge(struct database *db, uint64_t bytes)
{
    int has_credit = bytes <= db->credit_bytes;

    db->cleaner->debt = db->cleaner->noted.len > 0 ? db->cleaner->debt + 2 : 0;
    db->credit_bytes = has_credit ? db->credit_bytes - bytes : 0;
    return has_credit;
}

void cleaner_keep_up(struct database *db, struct kvs_txn *txn)
{
    struct cleaner *c = db->cleaner;

    while (c->debt >= DEBT_MIN && c->noted.len > 0 && txn->begin(txn) &&
           delete_noted(c, txn, c->debt < DELETES_MAX ? c->debt : DELETES_MAX)) {
    }
}
