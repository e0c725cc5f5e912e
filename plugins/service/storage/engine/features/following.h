/* SPDX-License-Identifier: MIT
 *
 * The committed changes of a partition, for clients that follow them (changes.c). */
#ifndef STORAGE_FOLLOWING_H
#define STORAGE_FOLLOWING_H

#include "layout/record.h"

enum change_kind { CHANGE_PUT = 1, CHANGE_TOUCH, CHANGE_DELETE, CHANGE_EXPIRE, CHANGE_COPY };

/* A committed change of an item. Its slices are valid until `take` returns. */
struct log_change {
    uint32_t kind;     /* enum change_kind */
    uint32_t previous; /* enum previous, of a DELETE or an EXPIRE (U21) */
    struct version version;
    struct kvs_slice key, partition_key; /* partition_key is empty if it equals the key */
    /* For PUT and COPY; see partition_change_indexes. With PREVIOUS_KEPT, what was removed. */
    struct kvs_slice value, content_type, indexes;
    uint64_t expires_at_ms; /* for PUT, COPY and TOUCH; 0: never */
    uint64_t written_at_ms; /* 0 for COPY */
    /* T12: the id of its transaction, with the rest of the origin; or 0. */
    uint64_t transaction, tables;
    uint32_t change_count;
};

/* How far the items of a partition have been copied, in the order of their positions in an
 * index. */
struct copied {
    uint32_t len;    /* length of the last position copied; 0: none yet */
    uint32_t is_all; /* the copy is complete */
    char name[KVS_INDEX_MAP_KEY_MAX];
};

/* Reads changes from a position in the log. A position means the same on every replica: it follows
 * all records below at.offset, the last of which belongs to the epoch at.epoch. */
struct change_reader {
    struct version at; /* advances after each batch */
    int64_t room; /* how many bytes may still be read; no batch is started if nothing is left */
    uint32_t is_within_unit; /* the last batch that was read is continued by the next */
    /* If not NULL, puts and touches are only returned for items that were already copied. */
    const struct copied *copied;
    void (*take)(void *arg, const struct log_change *c);
    void (*take_trace)(void *arg, struct kvs_slice word); /* B9: see saved_traces.h; or NULL */
    void *arg;
};

/* The position that follows everything committed on this replica. */
struct version partition_now(const struct partition *p);
/* The position up to which watches have fired for committed changes. */
struct version partition_passed(const struct partition *p);
/* Checks whether the log of this replica continues from a position. Returns 0 if it does,
 * KVS_ESTATE if it has not reached the position yet, or KVS_ECONFLICT if it never will, because
 * records before it were lost. Only a replica that may serve strong reads can tell that about a
 * position beyond the end of its log. */
int partition_follows(const struct partition *p, struct version at);
/* Calls r->take for the committed changes that follow r->at, from complete batches in memory.
 * Returns KVS_ENOTFOUND if the next batch is no longer in memory: then read it from the journal and
 * call partition_changes_of. Other codes: KVS_ENOMEM, KVS_ECORRUPT. */
int partition_changes(struct partition *p, struct change_reader *r);
/* Like partition_changes, for batches read from the journal. *batches advances past those that were
 * used. `end` is the high watermark when the read was started: batches above it may have been
 * replaced since. Returns KVS_ENOTFOUND if the batches begin after r->at. */
int partition_changes_of(struct partition *p, struct kvs_slice *batches, uint64_t end,
                         struct change_reader *r);
/* Copies the next items of a range, if they have not expired at now_ms: calls r->take with
 * CHANGE_COPY. All changes up to partition_now must have been taken in the same round of the loop.
 * Returns 1 at the end of the range. */
int partition_copy_on(struct partition *p, struct cursor_range range, uint64_t now_ms,
                      struct copied *c, struct change_reader *r);
/* D12: calls r->take with CHANGE_PUT for the item of a touch, unless it has changed since. */
void partition_take_touched(struct partition *p, const struct log_change *c,
                            struct change_reader *r);
/* Calls fn with each position that a put has in an index; 0 is the primary one. */
void partition_change_positions(struct partition *p, const struct log_change *c,
                                uint32_t secondary_id,
                                void (*fn)(void *arg, struct kvs_slice position), void *arg);
/* The keys of a put, for item_view.indexes. */
const struct item_index *partition_change_keys(struct partition *p, const struct log_change *c,
                                               struct kvs_arena *arena);
/* Calls fn for each index key that was given with a put, if its index still exists. */
void partition_change_indexes(struct partition *p, const struct log_change *c,
                              void (*fn)(void *arg, const struct item_index *key), void *arg);

#endif
