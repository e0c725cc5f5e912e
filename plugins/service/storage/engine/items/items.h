/* SPDX-License-Identifier: MIT
 *
 * The items of a partition in memory: their versions, their indexes, and the offsets of the log
 * that decide which version a reader sees. This layer knows nothing of batches, roles or requests.
 *
 *   items.c      life cycle;  versions.c  makes, counts and finds versions
 *   ring.c       adds, undoes and purges versions;  offsets.h  changes the offsets
 *   secondary.c  secondary indexes;  secondary_keys.c  their values
 *   twins.c      the entries of one partition key;  expiry.c  the index of deadlines
 *   walk.c       walks through all items;  posting.c  posts the memory to the account
 *
 * Offsets: purged <= hw <= leo. `leo` is the end of the log, and `hw` is the high watermark:
 * records below it are committed, later ones are pending. Records below `purged` were handled by
 * log/purge.c. The ring has an entry for each record from `purged` on. An item is pending if hw <=
 * item->offset < leo. An item with a higher offset is committed, too: it comes from a snapshot, and
 * the log has not reached that offset yet (partition_readable). */
#ifndef STORAGE_ITEMS_H
#define STORAGE_ITEMS_H

#include "events.h"
#include "items/posting.h"
#include "items/secondary.h"
#include "kvs/binary.h"
#include "layout/item.h"
#include "layout/record.h"
#include "layout/tags.h"

#define PACK_COUNT_MIN 512u       /* minimum number of items for slabs to be worthwhile */
#define WIDE_FROM      (8u << 20) /* and bytes, for wide ones */
#define CACHED_MAX     8192u      /* entries; a smaller index is probably in the cache */

/* A record that is not committed, or not purged yet. */
struct pending {
    struct item *item;     /* the new version or tombstone; NULL: no item was changed */
    struct item *previous; /* the previous version in the index, or NULL */
    struct answer *answer; /* the response remembered by this record, or NULL */
};

/* An entry of a secondary index: a (value, name) pair. `refs` counts the versions of the item that
 * have the value. */
struct entry {
    struct item *item; /* a version that has the value, or NULL if none is known */
    uint32_t refs : 22;
    uint32_t len : 13;        /* length of the composite key */
    uint32_t prefix_len : 11; /* length of its first part, the value */
    uint32_t has_tag : 1;     /* the item's tag precedes the composite key; see twins.c */
    uint32_t is_packed : 1;   /* it was allocated from the slabs */
    char bytes[];
} __attribute__((packed));

#define ENTRY_REFS_MAX   ((1u << 22) - 1)
#define ENTRY_LEN_MAX    ((1u << 13) - 1)
#define ENTRY_PREFIX_MAX ((1u << 11) - 1)

KVS_STATIC_ASSERT(sizeof(struct entry) == 14, "the cost of an entry");
KVS_STATIC_ASSERT(KVS_INDEX_MAP_KEY_MAX <= ENTRY_LEN_MAX, "a composite key fits");
KVS_STATIC_ASSERT(POSITION_SIZE_MAX <= ENTRY_PREFIX_MAX, "a value fits");

static inline struct kvs_slice entry_position(const struct entry *e)
{
    return kvs_slice(e->bytes + (e->has_tag ? TAG_SIZE : 0u), e->len);
}

static inline struct kvs_slice entry_value(const struct entry *e)
{
    return kvs_slice(entry_position(e).ptr, e->prefix_len);
}

static inline struct kvs_slice entry_name(const struct entry *e)
{
    return kvs_slice(entry_position(e).ptr + e->prefix_len, (size_t)e->len - e->prefix_len);
}

static inline struct kvs_slice entry_twin_key(const struct entry *e)
{
    return kvs_slice(e->bytes, TAG_SIZE + e->len);
}

/* An entry is an item in the primary index, which has the id 0. */
static inline struct kvs_slice position_in(uint32_t secondary_id, const void *entry)
{
    return secondary_id != 0 ? entry_position(entry) : item_name(entry);
}

enum build_state { BUILD_NONE = 0, BUILD_RUNNING = 1, BUILD_READY = 2, BUILD_WAITS = 3 };

struct secondary {
    struct secondary_def def;
    struct kvs_index_map *map;
    struct kvs_index_map *twin; /* or NULL; see twins.c */
    enum build_state state;
    uint64_t left_out;        /* versions with a value at its path that it cannot store */
    struct secondary *next;   /* the next one in partition.dropped */
    uint32_t has_had_several; /* an item has had several entries in it */
    /* J15, while def.is_unchecked: a leader has looked at all items, or found one that does not
     * fit. */
    uint32_t is_searched;
    char unfit_reason[INDEX_REASON_SIZE];
};

/* The index being built (build.c). */
struct build {
    struct secondary *index; /* NULL: none */
    uint32_t uneven;         /* ITEM_MARK differs between versions: a build was aborted */
    uint32_t searching;      /* the index is complete; the walk looks for an item that it lacks */
    uint32_t evening;        /* all versions are getting the same ITEM_MARK; the build follows */
    int32_t rc;              /* result of the current step */
    uint64_t done;           /* approximate number of items processed */
    struct item_walk walk;
};

#define EXPIRY_WAITING_MAX KVS_INDEX_MANY_MAX

/* Changes of the expiry index that wait, in their order. Either version may be NULL. */
struct expiry_changes {
    uint32_t count;
    struct item *removed[EXPIRY_WAITING_MAX], *added[EXPIRY_WAITING_MAX];
};

struct items {
    const struct kvs_host *host;
    const struct partition_conf *conf;
    union {
        struct {
            const uint64_t leo, hw, purged;
            const uint64_t durable; /* the journal has the records below it */
        };
        struct {
            uint64_t leo, hw, purged, durable;
        } offsets; /* only for offsets.h */
    };
    struct pending *ring; /* [ring_cap]; a record is at offset & (ring_cap - 1) */
    uint64_t ring_cap;

    struct kvs_index_map *index;
    struct kvs_index_map *twin;   /* of `index`, or NULL; see twins.c */
    struct kvs_index_map *expiry; /* the newest versions that have a deadline; or NULL */
    struct slabs *slabs;          /* memory of the versions; NULL if there are few */
    struct slabs *entry_slabs;    /* the same for the entries of secondary indexes */
    uint32_t mark;                /* ITEM_MARK or 0, for new versions; see features/build.c */
    uint32_t copied;              /* ITEM_COPIED or 0, for new versions; see features/copy.c */
    uint32_t expiry_dirty;        /* the expiry index lacks entries, because memory ran out */
    uint32_t is_damaged;          /* see recovery/salvage.c */
    uint32_t has_unique;          /* one of its secondary indexes is unique */
    uint32_t type_count, secondary_count;

    uint64_t item_count, key_bytes, value_bytes, tombstones;
    /* T2: what the intents will add to item_count, and to key_bytes and value_bytes. */
    uint64_t intended_count, intended_bytes;
    uint64_t intent_bytes;    /* the size of the intents themselves */
    uint64_t part_count;      /* items of TYPE_PART, which item_count includes */
    uint64_t part_bytes;      /* their share of key_bytes and value_bytes */
    uint64_t part_live_bytes; /* and of live_bytes */
    uint64_t item_bytes;      /* size of all versions, including those not purged yet */
    uint64_t live_bytes;      /* size of the newest versions, without tombstones */
    uint64_t entry_bytes;     /* size of the entries of secondary indexes */
    uint64_t work;            /* work done so far, in the unit of write_batch.work */
    struct posting posting;

    struct secondary *secondaries[KVS_INDEX_COUNT_MAX]; /* [secondary_count] */
    struct secondary *dropped; /* removed indexes, whose entries are freed in steps */
    struct build build;
    struct kvs_buf scratch; /* for composite keys and explicit index keys */
    struct expiry_changes expiring;
    struct epoch_table item_epochs;
    struct kvs_slice types[TYPE_MAX]; /* [type_count]; those above TYPE_NOTE are allocated */
};

/* ---- items.c --------------------------------------------------------------------------------- */

/* The structure must be zeroed, and `conf` must outlast it. items_fini has to follow, also after
 * KVS_ENOMEM. */
int items_init(struct items *items, const struct partition_conf *conf);
void items_fini(struct items *items);

/* ---- versions.c ------------------------------------------------------------------------------ */

/* Returns the version that is visible at this read level, or NULL. The caller checks whether it has
 * expired. */
struct item *version_visible(const struct items *items, struct item *newest, uint32_t read);
/* The committed version for a snapshot, which may be a note; or NULL. */
struct item *version_stored(const struct items *items, struct item *newest);
void item_view_fill(const struct items *items, const struct item *it, struct item_view *ret,
                    char room[KVS_KEY_SIZE_MAX]);
/* Like item_parts, including an interned content type. */
void version_parts(const struct items *items, const struct item *it, struct item_parts *ret,
                   char room[KVS_KEY_SIZE_MAX]);
/* The record that would write this version. Its slices are valid as long as the item and `room`. */
struct record version_record(const struct items *items, const struct item *it,
                             char room[KVS_KEY_SIZE_MAX]);
/* The newest version, including tombstones, or NULL. */
struct item *newest_version(const struct items *items, struct kvs_slice key,
                            struct kvs_slice partition_key);
int item_expired(const struct item *it, uint64_t now_ms);
/* Creates a version, and interns its content type. Returns NULL if out of memory. */
struct item *item_make(struct items *items, const struct item_parts *parts);
/* Frees a version that was never in an index. */
void item_discard(struct items *items, struct item *it);
/* Frees a version that is no longer in any index. */
void item_drop(struct items *items, struct item *it);
void counters_add(struct items *items, const struct item *it, int sign);

/* The place of its record in the log. It is the same in all replicas, whichever map they use. */
static inline struct version item_stored_version(const struct items *items, const struct item *it)
{
    return (struct version){item_epoch(&items->item_epochs, it), item_offset(it)};
}

/* N3: the version that clients see. */
static inline struct version item_version(const struct items *items, const struct item *it)
{
    struct version version = item_stored_version(items, it);

    version.epoch = renewals_apply(&items->conf->limits.renewals, version.epoch);
    return version;
}

static inline int item_is_marked(const struct items *items, const struct item *it)
{
    return (it->flags & ITEM_MARK) == items->mark;
}

/* ---- ring.c ---------------------------------------------------------------------------------- */

/* Makes room for n more pending records. */
int ring_reserve(struct items *items, uint64_t n);
void ring_slim(struct items *items);
/* Adds a version (or tombstone) to the index as the newest one, and to the ring at leo, which is
 * incremented. After KVS_ENOMEM, nothing has changed, and the caller still owns the version. */
int version_apply(struct items *items, struct item *fresh);
/* Takes back the version of a record that was popped. */
void version_undo(struct items *items, const struct pending *e);
/* Frees what a committed record has superseded or deleted. */
void version_purge(struct items *items, const struct pending *e);

static inline struct pending *pending_at(const struct items *items, uint64_t offset)
{
    return &items->ring[offset & (items->ring_cap - 1)];
}

static inline int item_pending(const struct items *items, const struct item *it)
{
    return item_offset(it) >= items->hw && item_offset(it) < items->leo;
}

/* The version superseded by this one, while it exists. */
static inline struct item *version_older(const struct items *items, const struct item *it)
{
    return item_offset(it) >= items->purged && item_offset(it) < items->leo
               ? pending_at(items, item_offset(it))->previous
               : NULL;
}

/* ---- twins.c --------------------------------------------------------------------------------- */

int names_put_tagged(struct items *items, struct item *it, void **ret_old);

/* Like `put` and `del` of the primary index, but they also keep its twin. */
static inline int names_put(struct items *items, struct item *it, void **ret_old)
{
    return item_has_tag(it) ? names_put_tagged(items, it, ret_old)
                            : items->conf->index->put(items->index, it, ret_old);
}

void names_del(struct items *items, const struct item *it);
/* The same for a secondary index. entries_put takes only new entries. */
int entries_put(struct items *items, struct secondary *s, struct entry *e);
void entries_del(struct items *items, struct secondary *s, const struct entry *e);

/* ---- expiry.c -------------------------------------------------------------------------------- */

/* Notes that a key has another newest version. Either may be NULL. */
void expiry_replace(struct items *items, struct item *former, struct item *newest);
void expiry_apply(struct items *items);
uint64_t expiry_count(const struct items *items);
/* The version with the earliest deadline, or NULL. */
struct item *expiry_first(struct items *items);

static inline void expiry_settle(struct items *items)
{
    if (items->expiring.count > 0) {
        expiry_apply(items);
    }
}

/* ---- walk.c ---------------------------------------------------------------------------------- */

static inline int items_have_scan(const struct items *items)
{
    return items->conf->index->scan != NULL;
}

/* A step of a walk through an unordered table, like scan() of its index. If the index plugin has no
 * scan(), the table is read in one go. */
uint64_t items_scan(const struct items *items, uint64_t at, void (*fn)(void *arg, void *entry),
                    void *arg);

/* About the size of its items, but at most 1 KiB. */
static inline uint32_t prefetch_size(const struct items *items)
{
    uint64_t size = LINE_SIZE + (items->item_count > 0 ? items->live_bytes / items->item_count : 0);

    return size < 1024 ? (uint32_t)size : 1024;
}

#endif
