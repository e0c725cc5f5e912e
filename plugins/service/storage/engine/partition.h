/* SPDX-License-Identifier: MIT
 *
 * The partition engine: one partition of a table in memory, backed by the journal.
 *
 * A partition belongs to one event loop, and all functions are called on its thread. Only recovery
 * runs on another thread, before the loop gets the partition. The engine knows nothing of requests
 * or transports. R1 to R19 are the rules in replication.md.
 *
 * Life of a write
 *   1. partition_write looks up the idempotency key, and checks limits and conditions against the
 *      newest version of each item, committed or not. It assigns offsets, encodes records
 *      (record.h) into the open batch, and puts the new versions into the index.
 *   2. At the end of the loop's round, the open batch is sealed: it gets its header, and is passed
 *      to the journal. Replicated partitions may wait longer; see struct sealer.
 *   3. When the batch is durable, the high watermark advances: immediately with a single replica,
 *      otherwise according to R1. Records below it are committed: the callbacks of their writes are
 *      called, and superseded versions are freed in slices (purge.c).
 *   4. If the disk is full, the batch is rolled back instead: its versions leave the index.
 *
 * Versions. The index points to the newest version of an item. Until that version is committed, the
 * previous one is kept in a ring (struct pending). A delete also creates a version, a tombstone,
 * which is removed after the commit.
 *
 * Memory. An item is a single allocation (item.h). With the ordered index, it should need at most
 * 60 bytes in addition to its key and value.
 *
 * Expiry (R16). The deadline of an item is an absolute time, and part of its record. Reads ignore
 * expired items. partition_expire writes delete records for them, so that followers, indexes and
 * snapshots have the same items. */
#ifndef KVS_STORAGE_PARTITION_H
#define KVS_STORAGE_PARTITION_H

#include "../memory/account.h"
#include "../memory/shares.h"
#include "index_paths.h"
#include "items/walk.h"
#include "kvs/batch.h"
#include "kvs/compression.h"
#include "kvs/index.h"
#include "kvs/persistence.h"
#include "kvs/support.h"
#include "layout/name.h"
#include "layout/position.h"
#include "log/seal.h"
#include "table_renewals.h"
#include "json/forms.h"

struct log;
struct partition;
struct takings;

/* The version of an item. Its text "<epoch>-<offset>" is the ETag. */
struct version {
    uint32_t epoch;
    uint64_t offset;
};

/* U14: among which items no two may have the same entry of an index. */
enum uniqueness { UNIQUE_NOT, UNIQUE_IN_PARTITION_KEY, UNIQUE_IN_TABLE };

/* A secondary index of a table. Its values are either given with the item (then path is empty), or
 * taken from the item's JSON value. */
struct secondary_def {
    char name[KVS_TABLE_NAME_SIZE_MAX + 1];
    uint32_t type;              /* enum secondary_type */
    uint32_t id;                /* unique in the table, never reused */
    char path[INDEX_PATH_SIZE]; /* "" if values are given with the item */
    struct index_paths members; /* if the path is no JSON Pointer. COMPOUND has several */
    uint32_t is_unchecked;      /* J15: it is dropped if a stored item does not fit it */
    uint32_t unique;            /* enum uniqueness, once writes have to keep it (U18) */
    uint32_t awaits_scan; /* U18: it is unchecked and meant to be unique, so it answers no query */
};

/* U13: the filters that every new value must pass. A text is NULL if there is none. */
struct table_checks {
    const char *text;
    const char *former;    /* U18: it returns if the change that has replaced it is undone */
    uint32_t unchecked_id; /* the stored items have yet to pass `text`; see index_findings. Or 0 */
};

/* With this, the `detail` of WRITE_CHECK_FAILED begins. */
#define CHECK_FAILED "the value does not pass the table's check"

struct table_limits {
    uint64_t max_value_bytes;
    uint64_t max_items;   /* limit of one partition; 0: none */
    uint64_t max_bytes;   /* limit for keys and values of one partition; 0: none */
    uint64_t split_above; /* see kvs_txn */
    uint64_t seed;        /* of the table's hash */
    /* S7: responses from before this Unix time are copies that a split has made. */
    uint64_t inherited_before_ms;
    uint32_t syncs_later;     /* its batches count as stored before they are synced */
    uint32_t evicts;          /* items are removed to stay within these limits; see evict.c */
    uint32_t feature_level;   /* see kvs_txn */
    uint32_t txn_flags;       /* KVS_TXN_SEPARATE, and those for packing and slots */
    uint32_t has_plain_calls; /* procedures can run without a partition key */
    uint32_t is_database;     /* Redis clients may use it */
    uint32_t slot_ranges;     /* with KVS_TXN_SLOTS, the number of partitions; otherwise 0 */
    uint32_t is_frozen;       /* S4: it serves nothing, and a leader writes only empty records */
    uint32_t rename_count;
    struct renewals renewals;
    uint32_t keeps_previous; /* U21: the record of a delete has the value that it removes */
    uint32_t is_copy;        /* B2: a restore fills it, so procedures get no upkeep */
};

/* A link in a ring of watches (struct partition_watch), or the head of the ring. */
struct watch_ring {
    struct watch_ring *next, *prev;
};

/* The watches of a loop that have fired, but whose woken() was not called yet. */
struct waker {
    struct watch_ring woken;
    const struct kvs_host *host;
    struct kvs_task task;
    uint32_t armed;
};

/* Removes superseded versions and deleted items in slices. Shared by the partitions of a loop. */
struct purger {
    /* Maximum work in one round, in the unit of write_batch.work; 0: the default, a fraction of a
     * millisecond. */
    uint32_t work_max;
    uint32_t armed;
    struct kvs_task task;
    struct log *first; /* the first log with something to remove */
    struct waker waker;
};

/* For calls of procedures that use kvs_txn.pace. */
struct call_limits {
    uint64_t writes_max, size_max; /* of a unit; 0: those of kvs/procedure.h */
    uint64_t turn_ns;              /* after this time, a call becomes a long one */
};

/* What a partition needs. partition_new copies the structure; its pointers must remain valid as
 * long as the partition. */
struct partition_conf {
    const struct kvs_host *host;
    uint64_t stream;
    uint32_t leader_epoch;
    const struct kvs_persistence_ops *persistence;
    void *persistence_self;
    const struct kvs_index_ops *index; /* for the items */
    void *index_self;
    /* For secondary indexes and expiry. NULL: the partition can have neither. */
    const struct kvs_index_ops *ordered;
    void *ordered_self;
    /* Compresses batches and snapshots; NULL: they are not compressed. */
    const struct kvs_compression_ops *codec;
    void *codec_self;
    const char *codec_name; /* "lz4" or "none" */
    /* Finds a loaded codec by its id, for batches that were compressed with another codec. Returns
     * NULL if it is not loaded. */
    const struct kvs_compression_ops *(*codec_by_id)(const struct kvs_host *host, uint32_t id,
                                                     void **ret_self);
    struct table_limits limits;
    struct call_limits calls;
    struct account *account;       /* of this server */
    _Atomic uint64_t *table_bytes; /* the sum of what its table has posted there; may be NULL */
    /* When the disk last refused an append of any partition of this server. Its owner sets it to 0
     * after a while; see partition_sealed. May be NULL. */
    _Atomic uint64_t *full_at_ns;
    /* When it last had room for added data; set only while full_at_ns is not 0. NULL if that is. */
    _Atomic uint64_t *stored_at_ns;
    struct purger *purger; /* shared by the partitions of a loop and freed after them */
    struct sealer *sealer; /* shared like purger; NULL: batches are sealed in every round */
    /* Set if there are several replicas. Then partition_hw_set sets the high watermark; otherwise,
     * it is the end of what is durable here. */
    uint32_t replicated;
    uint32_t cache_bytes; /* maximum size of the recent batches kept for followers */
    /* Called when there is a new batch, or one has become durable, so that followers can fetch it
     * and the high watermark can advance. */
    void (*on_progress)(void *arg);
    void *on_progress_arg;
    /* R14: whether this leader's lease is valid, so that it knows what is committed. Called with
     * on_progress_arg. NULL: it is always valid. */
    int (*lease)(void *arg);
    uint64_t idempotency_window_ms;          /* by default 600,000 */
    uint64_t idempotency_count_max;          /* by default 100,000 */
    const struct secondary_def *secondaries; /* [secondary_count] */
    uint32_t secondary_count;
    struct table_checks checks; /* its texts are copied */
};

static inline int journal_inherits(const struct kvs_persistence_ops *journal)
{
    return journal->inherit != NULL;
}

int partition_new(const struct partition_conf *conf, struct partition **ret_p,
                  struct kvs_error *err);
/* Frees the partition. No append may be in progress (see partition_close). Accepts NULL. */
void partition_free(struct partition *p);

/* ---- writes ---------------------------------------------------------------------------------- */

enum write_kind {
    WRITE_PUT = 1,
    WRITE_DELETE = 2,
    WRITE_TOUCH = 3,
    WRITE_GET = 4,
    WRITE_ADD = 5,   /* adds to an integer value; a missing item counts as 0 */
    WRITE_PATCH = 6, /* applies forms->patch, and writes the result as a put */
    WRITE_CHECK = 7, /* only tests its conditions, in a transaction */
};

/* The result of an operation; the service converts it to a status. */
enum write_result {
    WRITE_NONE = 0,
    WRITE_CREATED,
    WRITE_REPLACED,
    WRITE_DELETED,
    WRITE_TOUCHED,
    WRITE_GOT, /* a get in a batch has filled `got` */
    WRITE_NOT_FOUND,
    WRITE_PRECONDITION, /* a condition failed; `version` is the current one */
    WRITE_TOO_LARGE,    /* the value exceeds the table's limit */
    WRITE_LIMIT,        /* the partition has reached max_items or max_bytes */
    WRITE_BAD_INDEX,    /* an index cannot hold its value, or takes none; see `detail` */
    WRITE_NO_MEMORY,
    WRITE_CONFLICT,    /* another operation of the atomic batch failed */
    WRITE_OVER_MEMORY, /* a put was refused because of `verdict` */
    WRITE_NO_SPACE,    /* the disk was full a moment ago */
    WRITE_NO_ROOM,     /* a get whose value does not fit into the response */
    WRITE_NOT_NUMBER,  /* an add to a value that is not an integer, or the sum exceeds 64 bits */
    /* A get was refused: the results of other batches use too much memory (`node_room`). */
    WRITE_BUSY,
    WRITE_UNDECIDED, /* a get of a batch with `reads`; see partition_undecided */
    WRITE_FORBIDDEN, /* see `spares_part` */

    WRITE_UNMATCHED,    /* the value does not pass forms->where; `version` is the current one */
    WRITE_PATCH_FAILED, /* the patch does not fit the value; see `detail` */
    WRITE_TOO_COSTLY,   /* the forms need too much work for this value */
    WRITE_FORGOTTEN,    /* a repeated patch or get has lost its value; never stored */
    WRITE_TRACED,       /* it was not executed, because it may be a repetition; never stored */
    WRITE_HELD,         /* T7: an intent holds the item; see `detail` */
    WRITE_CHECKED,      /* the conditions of a check hold */
    WRITE_DUPLICATE,    /* U14: another item has its value of a unique index; see `detail` */
    WRITE_CHECK_FAILED, /* U13: the new value does not pass the table's check; see `detail` */
};

struct index_value { /* a value for an index, given with an item */
    struct kvs_slice name;
    struct kvs_slice value; /* as text; for number indexes a decimal number */
};

/* A key of an item in a secondary index. The keys of an item form a list. */
struct item_index {
    const struct item_index *next;
    const char *name; /* keys of the same index have the same pointer */
    uint32_t type;    /* enum secondary_type */
    struct kvs_slice encoded;
};

struct item_view { /* an item that was read; valid until control returns to the loop */
    struct kvs_slice key;
    struct kvs_slice partition_key; /* equals key if none was given */
    struct kvs_slice value;
    struct kvs_slice content_type; /* empty if it has none */
    struct version version;
    uint64_t expires_at_ms; /* 0: never */
    const void *item;
    const struct item_index *indexes; /* the keys of a copied item, whose `item` is NULL */
    struct kvs_slice outline;         /* of the value, unless `item` is NULL */
};

/* Whether the item is the head of a Redis string in pieces. */
int item_is_in_pieces(const struct item_view *item);
/* If such a string and its key could be one item, makes *item that item, with the version of the
 * head, which every change writes. A head whose pieces are not here stays as it is. Returns 0 or
 * KVS_ENOMEM. */
int item_join(struct partition *p, uint32_t read, struct kvs_arena *arena, struct item_view *item);
/* forms_apply for an item. It checks the JSON of a version only once. A part of a large key counts
 * as not JSON. A string in pieces that may be JSON is joined, or else is too costly. */
enum forms_outcome item_apply(struct partition *p, uint32_t read, struct kvs_arena *arena,
                              struct parsed_forms *parsed, struct item_view *item,
                              struct forms_result *ret);

struct write_op {
    uint32_t kind; /* enum write_kind */
    uint32_t if_absent;
    uint32_t if_match; /* the version must be if_version */
    uint32_t result;   /* out: enum write_result */
    struct version if_version;
    /* Out: version of the new record; after WRITE_PRECONDITION the current one. */
    struct version version;
    struct kvs_slice key, partition_key; /* partition_key.ptr is NULL if it equals the key */
    struct kvs_slice value; /* of a PATCH: its text, which counts as its size at first */
    struct kvs_slice content_type;
    /* PUT, TOUCH; for ADD and PATCH if it creates the item; for PATCH also with `sets_expiry`. */
    uint64_t expires_at_ms;
    const struct forms *forms; /* valid ones, or NULL */
    /* Out, in the arena: what forms->select has left of the value; otherwise ptr is NULL. */
    struct kvs_slice selected;
    int64_t number;                    /* ADD: the amount to add; out: the sum */
    const struct index_value *indexes; /* [index_count] */
    uint32_t index_count;
    uint32_t if_present;  /* the item must exist */
    struct item_view got; /* WRITE_GET: copied into the batch's arena, so it is valid in cb */
    const char *detail;   /* what is wrong, for some results; static or in the arena */
    /* Set by the engine: refuse it if an index cannot hold its value. Otherwise that value is left
     * out, as for procedures, restores and touches. */
    uint32_t must_fit;
    int32_t failed;             /* for the caller: the code with which the write failed */
    uint32_t spares_part;       /* refuse it if the present item has KVS_PART_TYPE */
    uint32_t place;             /* see write_batch.root */
    enum text_state text_state; /* of the value of a put */
    uint32_t sets_expiry;
    uint32_t is_settled;     /* J17: an earlier attempt has its final result */
    uint32_t loses_previous; /* set by the engine: its record has no room for that (U21) */
    uint32_t upserts;        /* D1: for `forms`, a missing item counts as {} */
    /* J16: if a request gets an item and then changes it, those operations share this place, which
     * has the reason why the get lacks its value, or WRITE_NONE. Otherwise it is NULL. */
    uint32_t *unread;
    struct takings *takings; /* set by the engine, from the batch */
};

static inline int op_only_reads(const struct write_op *op)
{
    return op->kind == WRITE_GET || op->kind == WRITE_CHECK;
}

/* Whether its `detail` is a part of its result, and is remembered with that. */
static inline int op_has_detail(const struct write_op *op)
{
    return op->result == WRITE_PATCH_FAILED || op->result == WRITE_BAD_INDEX ||
           op->result == WRITE_DUPLICATE || op->result == WRITE_CHECK_FAILED;
}

/* Whether the operation was refused because of the item, and not for lack of space. */
int op_is_refused(const struct write_op *op);
/* The length of the value that the operation would replace; 0 if there is none. */
uint64_t partition_present_size(struct partition *p, const struct write_op *op);

/* Whether `type` can be returned as a Content-Type. */
#define CONTENT_TYPE_RULE "content_type must be printable ASCII of at most 128 bytes"
int content_type_ok(struct kvs_slice type);

struct kvs_arena;

/* The work of an operation is estimated as 1, plus 1 for each index key and for each
 * WRITE_WORK_SIZE bytes of its value. */
#define WRITE_WORK_SIZE 1024u
/* Maximum work of an atomic write, for example of 10,000 operations with two index keys each. They
 * take about 30 ms. */
#define WRITE_ATOMIC_WORK_MAX 32768u

/* A write of one or more operations. The caller owns it, and everything it points to, until cb. */
struct write_batch {
    struct write_op *ops; /* [count] */
    uint32_t count;
    uint32_t atomic; /* either all operations succeed or none */
    /* The work that this call may do; NULL: unlimited. The call subtracts what it has done. If that
     * is not enough for all operations, `more` is set, and `count` becomes the number of completed
     * ones, at least one. Atomic writes ignore this limit. */
    uint32_t *work;
    uint32_t more;          /* out: some operations remain */
    uint64_t patched_bytes; /* out: the size of the values that patches have written */
    /* When to call cb. 0 (acks=none): immediately; 1 (acks=leader): when the write is durable on
     * this server; 2 (acks=all): when it is committed. */
    uint32_t acks;
    /* out: this request was already executed under the same idempotency key, and the results are
     * those of the first time. */
    uint32_t replayed;
    struct kvs_slice idempotency_key; /* ptr is NULL if there is none */
    /* Only claims the key for this request and executes no operations. Fails with KVS_EREUSED if
     * another request has used the key. */
    uint32_t claim;
    /* Hash of the whole request. If the key was used with another hash, the write fails with
     * KVS_EREUSED. */
    uint64_t idempotency_hash;
    /* Computes the hash that journal format 1 had instead. It is called only for a response of that
     * format. NULL if there were no such requests then. */
    uint64_t (*former_hash)(const void *arg);
    const void *former_arg;
    /* S7: the operations of the request in the same root, in order: an odd byte for each add, and
     * an even one for the others. `ops` are some of them, each at its `place`. If it is empty, they
     * are all. The response is remembered for the places from `begin` to `end`, which is out. */
    struct kvs_slice root;
    uint32_t begin, end;
    struct kvs_arena *arena; /* for `got` and `detail` */
    _Atomic int64_t *room;   /* how many bytes the gets of the request may still return; or NULL */
    /* If room is set: how many bytes the gets of all batches on this server may still return. The
     * partition subtracts what it uses; the caller adds it again when the memory is free. */
    _Atomic int64_t *node_room;
    /* If not NULL, the values that are returned are added to this reservation; see
     * share_reserve. */
    struct kvs_reservation *reservation;
    _Atomic uint64_t *reserved_bytes;
    enum verdict verdict; /* of the account; operations that free memory are always allowed */
    /* The whole request consists of gets. They read what is committed and do not wait. Otherwise a
     * get sees the effects of the operations before it. */
    uint32_t reads;
    /* It is atomic by the rules of a transaction: a missing item fails every condition but
     * if_absent, and a get or delete of it without a condition fails nothing. */
    uint32_t is_transaction;
    uint32_t may_ride;  /* no client waits for the open batch; see log/seal.h */
    uint32_t failed_at; /* out, after STEP_FAILED: the index of the operation */
    /* After TURN_MISSED: hold_wait.horizon, and the `detail` for WRITE_HELD. */
    uint64_t horizon;
    const char *held_detail;
    /* U15: what is known about the values of unique indexes. If it is NULL, no operation can give
     * an item a new one. */
    struct takings *takings;
    struct write_batch *next;       /* used by the partition */
    uint64_t last_offset, since_ns; /* used by the partition */
    /* Used by the partition. is_read: nothing was added to the log; epoch: the leader epoch in
     * which the write was executed. */
    uint32_t is_read, epoch;
    void (*cb)(struct write_batch *wb, int rc);
};

/* Executes a write. If it returns 0, cb is called once on this loop, possibly within this call. If
 * cb gets 0, the results of the operations are final.
 *
 * WRITE_MUST_LOOK means that nothing was written yet; see operations/takings.h. Other codes,
 * returned or passed to cb:
 *
 *   KVS_EREUSED    the idempotency key was used for another request
 *   KVS_EBUSY      nothing was written: the disk cannot keep up (only with acks 0)
 *   KVS_ENOSPC     nothing was written
 *   KVS_EFAILED    nothing was written
 *   KVS_ETOOBIG    the atomic write is too much work
 *   KVS_ECONFLICT  nothing was written, because this replica has only just become leader and an
 *                  item is about to expire; try again
 *   KVS_ECANCELED  the partition is closing; the outcome is unknown
 *   KVS_ENOMEM */
#define WRITE_MUST_LOOK 1
int partition_write(struct partition *p, struct write_batch *wb);

/* ---- replication ----------------------------------------------------------------------------- */

/* A partition with a single replica starts as leader. Others start without a role. */
enum partition_role { PARTITION_IDLE = 0, PARTITION_LEADER = 1, PARTITION_FOLLOWER = 2 };

uint32_t partition_role(const struct partition *p);
/* Sets partition_conf.replicated when the number of replicas changes from or to one. */
void partition_replicated_set(struct partition *p, uint32_t replicated);
/* Starts to lead in `epoch`, which must be newer than every epoch in the log. With several
 * replicas, the epoch begins with an empty record (R11). Returns KVS_ENOMEM, or KVS_EBUSY if
 * appends are in progress: then call it again after on_progress. Until then, the partition accepts
 * no writes. */
int partition_lead(struct partition *p, uint32_t epoch);
/* Stops leading, or follows another leader. Waiting writes succeed if the new leader commits them,
 * and fail with KVS_EUNREACHABLE if it commits other records in their place. Writes that were not
 * passed to the journal yet fail immediately with the same code. */
void partition_follow(struct partition *p, uint32_t epoch);
/* Gives up the role because no leader is known. Waiting writes fail with KVS_ENOTLEADER, as their
 * outcome is unknown. */
void partition_idle(struct partition *p);

uint64_t partition_leo(const struct partition *p);
/* R19: whether this offset lies between the batches of a unit that is not committed. */
int partition_within_unit(const struct partition *p, uint64_t offset);
/* The end of the last whole unit on its disk. */
uint64_t partition_whole_end(const struct partition *p);
uint64_t partition_hw(const struct partition *p);
/* Followers may get the records below this offset: those passed to the journal or, if the disk was
 * full recently, only the durable ones. */
uint64_t partition_sealed(const struct partition *p);
/* Whether appends or a truncation are in progress. */
int partition_busy(const struct partition *p);
/* Returns 0, or the error that made the partition stop accepting writes. */
int partition_failed(const struct partition *p);
/* The end of the durable records. A follower acknowledges this offset. */
uint64_t partition_durable(const struct partition *p);
/* Called after partition_recover_end when all pages of a leader's snapshot have been received. The
 * log continues at the offset of the snapshot. */
void partition_built(struct partition *p);
/* Returns 0 if the partition must not be read yet: it was built from a snapshot, and its log has
 * not reached the newest version in that snapshot. */
int partition_readable(const struct partition *p);
/* The offset at which the current epoch of this leader begins (R4, R11). */
uint64_t partition_epoch_start(const struct partition *p);
/* Appends the first record of the epoch again if a full disk has refused it. */
void partition_epoch_retry(struct partition *p);
/* The epoch of the last record, 0 for an empty log (R10). */
uint32_t partition_last_epoch(const struct partition *p);
/* R10: finds the newest epoch in the log that is not newer than `epoch`, and the offset after its
 * last record. Both are 0 if there is none. */
void partition_epoch_end(const struct partition *p, uint32_t epoch, uint32_t *ret_epoch,
                         uint64_t *ret_end);

/* R10: returns where to truncate this log, which diverges from the leader's. `epoch` and `end` are
 * the result of partition_epoch_end on the leader, for the last epoch of this log. If this log does
 * not have `epoch`, the leader must be asked again after the truncation. */
uint64_t partition_diverged(const struct partition *p, uint32_t epoch, uint64_t end);
/* The epoch of the record at this offset; 0 if it is forgotten. */
uint32_t partition_epoch_at(const struct partition *p, uint64_t offset);

/* R1: sets the high watermark: records below hw are committed. It never decreases, and never
 * exceeds what is durable here. */
void partition_hw_set(struct partition *p, uint64_t hw);
/* R2: writes that have waited for longer than this fail with KVS_ETIMEDOUT. Their outcome is
 * unknown. */
#define WRITE_WAIT_MS 10000u
void partition_give_up(struct partition *p);
/* Called periodically. Frees the buffer for the next write if it has not been used since the last
 * call. */
void partition_slim(struct partition *p);
/* Called before partition_slim. Frees the oldest recent batches until they fit into keep_bytes, but
 * only committed ones that were there at its last call. Readers then get them from the journal.
 * Until the next call, committed ones may take twice as much. */
void partition_trim_recent(struct partition *p, uint64_t keep_bytes);
/* The size of the remembered responses that have an idempotency key. */
uint64_t partition_response_bytes(const struct partition *p);
/* R2: refuses writes with acks=all from now on, or accepts them again. */
void partition_refuse_all(struct partition *p, uint32_t refuse);
/* R21: while this is set, a leader does not assume that it has everything that is committed. */
void partition_probation_set(struct partition *p, uint32_t is_on_probation);
/* Whether this epoch is older than those that the log still lists. */
int partition_forgot_epoch(const struct partition *p, uint32_t epoch);
/* Whether it knows the epochs of the records from `offset` on, and of the one before. */
int partition_knows_history(const struct partition *p, uint64_t offset);
/* Refuses writes that add data, as on a full disk, from now on; or accepts them again. */
void partition_followers_full(struct partition *p, uint32_t are_full);
/* R14: whether enough other replicas are in sync that a commit shows that this one still leads. */
void partition_witnessed(struct partition *p, uint32_t is_witnessed);
/* R16: whether all other replicas have fetched in this epoch, so none has a write that it lacks. */
void partition_compared(struct partition *p, uint32_t are_all_compared);

/* Appends batches to b, starting with the one that contains `from`: at least one, and about
 * max_bytes. Returns 0, with nothing appended if there is nothing new, or KVS_ENOTFOUND if the
 * batches are no longer in memory. */
int partition_fetch(struct partition *p, uint64_t from, uint64_t max_bytes, struct kvs_buf *b);
/* Applies and journals batches received from the leader. They must be complete and continue this
 * log. on_progress is called when they are durable. Returns KVS_ECORRUPT, KVS_ECONFLICT (they do
 * not continue this log, or belong to an older epoch), KVS_ESTATE (the leader lacks records that
 * are committed here, so the replica must be rebuilt), KVS_ENOMEM or KVS_EFAILED; batches before
 * the invalid one are kept. */
int partition_replicate(struct partition *p, struct kvs_slice batches, struct kvs_error *err);
/* Returns a page of the partition's data for a replica that is being rebuilt: first the committed
 * items, then the remembered responses. The page is appended to b. It has about max_bytes and the
 * format of a snapshot block (partition_recover_block). An item may occur twice.
 *
 * `after` is the end of the previous page, or empty for the first one; `ret_next` gets the end of
 * this page. Such positions are valid only on this server, and while this partition exists. For the
 * first page, *ret_offset is the offset from which the log must follow, and the history of epochs
 * is appended to `meta`. Returns KVS_ENOMEM, or KVS_EINVAL if the position is invalid. */
int partition_export(struct partition *p, struct kvs_slice after, size_t max_bytes,
                     struct kvs_buf *b, struct kvs_buf *meta, uint64_t *ret_offset,
                     struct kvs_buf *ret_next, uint32_t *ret_done);
#define EXPORT_POSITION_MAX (1u + NAME_SIZE_MAX)
/* Appends the history of epochs to `meta`, for a log that will continue at `offset`, where a batch
 * must begin. */
void partition_epochs(const struct partition *p, uint64_t offset, struct kvs_buf *meta);

/* R10: removes the records from `offset` on, where a batch must begin. on_progress is called when
 * the journal has removed them, too. Returns KVS_EBUSY if appends or a truncation are in progress,
 * KVS_ESTATE if some of the records are committed here (then the replica must be rebuilt), or a
 * code of the persistence plugin. */
int partition_truncate(struct partition *p, uint64_t offset);

/* ---- reads ----------------------------------------------------------------------------------- */

#define READ_COMMITTED   0u
#define READ_UNCOMMITTED 1u
#define READ_WHOLE       3u /* only for cursors: as of partition_whole_end */

/* Whether this replica may return what it has read at this level (R11, R14). Call this after
 * reading: the process may have been paused, and another replica may lead by now. For uncommitted
 * reads, it only has to be the leader. */
int partition_may_read(const struct partition *p, uint32_t read);
/* Whether a request with this idempotency key was executed here, and not only claimed it. */
int partition_has_answered(struct partition *p, struct kvs_slice key);
int partition_knows_retries(const struct partition *p); /* whether that may hold for any key */

/* A serial idempotency key is a hexadecimal number, and a stem: "~" and ten characters that name a
 * client. That client uses each number once, and in rising order. */
#define SERIAL_KEY_STEM 11u
struct serial_key {
    uint32_t is_serial;
    uint64_t number;
};
struct serial_key serial_key_of(struct kvs_slice key);
int partition_is_frozen(const struct partition *p); /* see table_limits */
/* R14: whether a leader that may not read for lack of a lease can use partition_confirm. */
int partition_may_confirm(const struct partition *p);
/* Called after reading. Calls `done` later: with 0 once it is certain that no other leader had
 * committed anything at this moment, or with KVS_EUNREACHABLE if that is still unknown after
 * WRITE_WAIT_MS. Returns KVS_ENOMEM, and then does not call it. */
int partition_confirm(struct partition *p, void (*done)(void *arg, int rc), void *arg);
/* R11: whether this replica leads, and has committed everything that former leaders did. */
int partition_knows_committed(const struct partition *p);
/* Whether this leader serves no strong reads because too few replicas are in sync: since it became
 * leader, it could not commit anything (R1, R11). */
int partition_too_few(const struct partition *p);

/* Returns 1 and the item, or 0 if it does not exist or has expired. */
int partition_get(struct partition *p, struct kvs_slice key, struct kvs_slice partition_key,
                  uint32_t read, struct item_view *ret_item);

/* For a strong read that found nothing: returns 1 if the committed version has expired, but a newer
 * one that replaces it is not committed yet, an intent holds it, or the leader is too new to know.
 * Then try the read again. Otherwise the item would seem to disappear and come back. */
int partition_undecided(const struct partition *p, struct kvs_slice key,
                        struct kvs_slice partition_key);

/* Walks visible items in the order of keys, or in that of a secondary index. A cursor is valid
 * until control returns to the loop. If it has skipped CURSOR_SKIP_MAX invisible entries (expired,
 * deleted or not committed yet), it stops at the next one with `rests` set, so that the caller can
 * do other work and continue later. */
#define CURSOR_SKIP_MAX 128u

/* What a cursor walks. The entries of one partition key are those of the last two together; see
 * twins.c. */
enum cursor_source { SOURCE_INDEX, SOURCE_TWIN, SOURCE_NAMESAKE };

struct partition_cursor {
    struct partition *p;
    const struct kvs_index_ops *ops;
    struct kvs_index_cursor at;
    /* These run before `at`, and fetch entries and so many bytes of their items into the cache. */
    struct kvs_index_cursor next_entries, next_items;
    uint32_t fetched_size;           /* 0: they do not */
    const uint64_t *fetched_members; /* see cursor_range */
    enum cursor_source source;
    struct kvs_slice owner;
    uint32_t tag; /* of the owner */
    uint32_t read, secondary, descending, valid;
    uint32_t is_reversed; /* see cursor_range */
    uint32_t rests;       /* stopped at an invisible entry: only `position` and the key are set */
    /* It rests at an item that may or may not exist (partition_undecided). A page must not pass
     * it. */
    uint32_t undecided;
    uint32_t is_unsettled; /* see partition_peek_range */
    /* R26: it has passed or reached an item that is being changed, or has expired. Only the leader
     * knows what a strong read shows of that. */
    uint32_t has_met_change;
    uint64_t now_ms;
    struct kvs_slice begin, end; /* the bounds of its cursor_range in the order of the walk */
    struct item_view item;       /* the current item, if valid */
    /* Where to continue: a name; for a secondary index, the value followed by a name. */
    struct kvs_slice position;
    /* For a secondary index: the part of `position` that is the value. */
    struct kvs_slice secondary_key;
    char room[KVS_KEY_SIZE_MAX]; /* for a key that contains zero bytes */
};

/* partition_seek finds the first item whose key is not less than `key`; partition_seek_after finds
 * the first item after the position of a cursor. The primary index must be ordered: by key, then by
 * partition key. */
void partition_seek(struct partition *p, struct kvs_slice key, uint32_t read, uint64_t now_ms,
                    struct partition_cursor *ret_c);
void partition_seek_after(struct partition *p, struct kvs_slice position, uint32_t read,
                          uint64_t now_ms, struct partition_cursor *ret_c);

/* The positions from `low` up to, but without `high`. There need be no entries at these bounds, and
 * ptr is NULL for one that is missing. The slices must outlast the cursor. */
struct cursor_range {
    uint32_t secondary_id; /* 0: the primary index, whose positions are names */
    uint32_t descending;
    struct kvs_slice low, high;
    struct kvs_slice after;  /* if it is given, the walk begins after it, in its direction */
    uint32_t includes_after; /* or rather at it */
    /* An item with several entries in the range is shown at the first one; or if this is set, at
     * the last. */
    uint32_t is_reversed;
    uint32_t reads_values, is_short; /* hints: it fetches values ahead, or nothing */
    const uint64_t *members; /* it fetches only these of each value (json/outline.h); or NULL */
    enum cursor_source source;
    struct kvs_slice owner; /* the partition key, unless the source is SOURCE_INDEX */
};

void partition_seek_range(struct partition *p, const struct cursor_range *range, uint32_t read,
                          uint64_t now_ms, struct partition_cursor *ret_c);
void partition_next(struct partition_cursor *c);
/* Like partition_seek_range, but it reads no item yet. While the cursor is valid and unsettled, it
 * has only a position, before which it will find nothing. partition_seek_on does the rest. */
void partition_peek_range(struct partition *p, const struct cursor_range *range, uint32_t read,
                          uint64_t now_ms, struct partition_cursor *ret_c);
void partition_seek_on(struct partition_cursor *c);
/* If the range has more than `count` entries, visible or not, returns the position with which so
 * many end. Otherwise its ptr is NULL. */
struct kvs_slice partition_cut(struct partition *p, const struct cursor_range *range,
                               uint32_t count);

/* A count that needs no visit of each item. */
struct range_count {
    struct kvs_slice through; /* if it is given, the range ends with this position */
    uint32_t portion;
    uint64_t count; /* out: what a cursor would find */
    /* Out: if the range has more than `portion` entries, the position with which so many end. */
    struct kvs_slice cut;
};

/* For an ascending range of a whole index. Returns 0 if only a cursor can count it. */
int partition_count_range(struct partition *p, const struct cursor_range *range, uint32_t read,
                          uint64_t now_ms, struct range_count *t);

/* Calls fn for each key of an item in secondary indexes, grouped by index. It leaves compound
 * indexes out. p may be NULL if the item is a copy. */
void partition_item_indexes(struct partition *p, const struct item_view *item,
                            void (*fn)(void *arg, const struct item_index *key), void *arg);

/* ---- waiting (watch.c) ----------------------------------------------------------------------- */

/* Waits for a change of an item. Must be zeroed before its first use. */
/* What is hashed of an item to find the watches of a kind. */
struct watch_shape {
    uint32_t length; /* of the beginning of its positions */
    uint32_t secondary_id;
    uint32_t has_owner;
};

struct partition_watch {
    /* Called once, as a task of the partition's loop, when an item with this key was committed,
     * this replica stopped leading, or it is being removed. The owner of the watch must then read
     * the current state. */
    void (*woken)(struct partition_watch *w);
    struct watch_ring ring;      /* private to the partition, like the following members */
    struct partition *partition; /* NULL after woken() was called */
    uint64_t hash;
    uint32_t has_shape; /* 0: a key is watched */
    struct watch_shape shape;
    /* If a record has fired it, the position before that record: no earlier one concerns it. */
    struct version passed;
};

/* Calls woken() when something is committed for this key, with any partition key. No change is
 * missed if this is called in the same round of the loop as a read. Returns KVS_ENOMEM, or
 * KVS_ESTATE if the partition is being removed. */
int partition_watch(struct partition *p, struct kvs_slice key, struct partition_watch *w);
/* Like partition_watch, for the items that have or had a position with this prefix in an index (0:
 * the primary one), and this partition key unless its ptr is NULL. woken() may also be called
 * because of other items. */
int partition_watch_prefix(struct partition *p, uint32_t secondary_id, struct kvs_slice prefix,
                           struct kvs_slice owner, struct partition_watch *w);
static inline int partition_watches(const struct partition_watch *w)
{
    return w->partition != NULL;
}
/* Whether it has watches, or got one a moment ago, whose owner will soon wait again. */
int partition_is_watched(const struct partition *p);
/* Removes a watch, so that woken() is no longer called. Does nothing if it is not set. */
void partition_unwatch(struct partition_watch *w);
/* Fires all watches, and ends all waits for holds. */
void partition_wake(struct partition *p);

/* ---- upkeep ---------------------------------------------------------------------------------- */

/* Writes delete records for at most `max` expired items, and removes at most `max` remembered
 * responses. Returns the larger of the two numbers; if that is `max`, there may be more. */
uint32_t partition_expire(struct partition *p, uint64_t now_ms, uint32_t max);
/* Whether partition_expire has waited for a commit that has now happened. */
int partition_may_expire_more(const struct partition *p);
/* Evicts about `max` items at most while the partition exceeds its limits. Returns their number. */
uint32_t partition_evict(struct partition *p, uint32_t max);
/* Whether this replica evicts, and its evictions would be committed. */
int partition_may_evict(const struct partition *p);
/* Gives a partition that evicts one more limit: its present size less `percent`. 0 keeps a limit
 * that is already set, and a negative number lifts it. */
void partition_shrink(struct partition *p, int percent);
/* Looks at about `max` items, and moves them out of half-empty slabs. Returns 1 if there is more to
 * do. Items move, so no view of one may be in use. */
int partition_pack(struct partition *p, uint32_t max);
/* Removes at most `max` responses that were remembered before this time, although their window has
 * not ended. Returns their number. */
uint32_t partition_forget(struct partition *p, uint64_t before_ms, uint32_t max);
/* The earliest deadline; 0 if there is none. */
uint64_t partition_next_expiry(struct partition *p);

/* Changes the secondary indexes of the table. New ones are built in the background:
 * partition_build_step adds up to `max` items per call, and returns 1 while there is more to do.
 * Until an index is complete, queries fail with KVS_ESTATE. */
int partition_secondaries_set(struct partition *p, const struct secondary_def *defs, uint32_t count,
                              struct kvs_error *err);
int partition_build_step(struct partition *p, uint32_t max);
/* Whether the next step only frees a dropped index. */
int partition_is_shedding(const struct partition *p);
/* For a partition that is still empty: leave to a build this index, or those that `former` has not
 * completed. */
void partition_secondary_defer(struct partition *p, uint32_t secondary_id);
void partition_defer_like(struct partition *p, const struct partition *former);
/* The name of the i-th index that is still being built, or NULL if there are no more. ret_done is
 * the approximate number of items that it has. */
const char *partition_building(const struct partition *p, uint32_t i, uint64_t *ret_done);
/* The number of items with a value at the path of an index that it cannot store. Until a change is
 * committed, both versions count. */
uint64_t partition_left_out(const struct partition *p, uint32_t secondary_id);
/* J15: what a leader knows about the unchecked indexes. An unchecked check counts as one. */
struct index_findings {
    uint32_t passed;    /* all items fit the indexes up to this id */
    uint32_t unfit;     /* the id of an index that an item does not fit, or 0 */
    const char *reason; /* which names that item */
};
struct index_findings partition_index_findings(const struct partition *p);
/* Returns 0 if the index is unknown, 1 if it is being built, 2 if it is ready. */
uint32_t partition_secondary_state(struct partition *p, uint32_t secondary_id);
void partition_checks_set(struct partition *p, const struct table_checks *checks);
void partition_limits_set(struct partition *p, const struct table_limits *limits);

/* Starts a snapshot, which is written in slices while the partition is in use. Each slice reads
 * about `slice_items` items and passes blocks to the persistence plugin. done(arg, rc) is called
 * when the snapshot has been committed or has failed. */
int partition_snapshot_begin(struct partition *p, uint32_t slice_items,
                             void (*done)(void *arg, int rc), void *arg);
/* Copies all items that are committed when the high watermark reaches `offset`, without later
 * changes. Each item is passed to `take` once, in no particular order, including expired ones. This
 * happens in partition_copy_step, or just before a newer version replaces the item. `take` must not
 * use the partition. Returns KVS_EBUSY if a copy is in progress or the partition cannot be read
 * yet, KVS_ESTATE if the high watermark is already higher, or KVS_ENOMEM. */
int partition_copy_begin(struct partition *p, uint64_t offset,
                         void (*take)(void *arg, const struct item_view *item), void *arg);
/* If a copy waits for its offset and this replica leads, writes empty records until the log has
 * reached it. Returns KVS_ENOMEM, or the error that prevents writes (partition_failed). */
int partition_copy_reach(struct partition *p);
/* When the last copy reached its offset and began. */
uint64_t partition_copy_begun_ns(const struct partition *p);
/* Copies about `max` items. Returns 0 if the copy is complete, or there is none. */
int partition_copy_step(struct partition *p, uint32_t max);
/* Ends the current step early. Called by `take`. */
void partition_copy_rest(struct partition *p);
/* Makes sure that `take` is no longer called. The copy must still be completed by calls of
 * partition_copy_step. */
void partition_copy_release(struct partition *p);

/* The offset of the newest complete snapshot. */
uint64_t partition_snapshot_offset(const struct partition *p);

/* Refuses writes from now on. Calls done(arg) when no append and no snapshot is in progress. */
void partition_close(struct partition *p, void (*done)(void *arg), void *arg);

struct partition_stats {
    uint64_t item_count, key_bytes, value_bytes, memory_bytes;
    uint64_t reads;                   /* number of gets, and of walks started */
    uint64_t hits, misses, evictions; /* since this process started; the first two count gets */
    uint64_t leo, hw, log_start;
    uint64_t tombstones, expiring, idempotency_keys;
    uint64_t remembered_since_ms; /* of the oldest response; UINT64_MAX: there is none */
    uint64_t journaled_bytes;     /* since the newest snapshot */
    /* The disk was full, so puts are refused until this time. 0: it was not, or that time has
     * passed and it has stored added data of any partition since the refusal. */
    uint64_t full_until_ns;
    int32_t failed;
    uint32_t leader_epoch;
    uint32_t has_waiters;   /* requests wait to learn whether their records are committed */
    uint32_t has_rewritten; /* a procedure has called kvs_txn.advise_split */
};
void partition_stats(const struct partition *p, struct partition_stats *ret);
struct holding partition_holding(const struct partition *p);
struct holding partition_posted(const struct partition *p); /* as the account has it */
/* Set while a follower is being copied or catches up. A cache cannot give way then. */
void partition_incoming_set(struct partition *p, uint32_t is_incoming);
/* Whether the account has that, as it must unless a batch or a call is open. For checks. */
int partition_has_posted(const struct partition *p);
/* Takes a closed partition out of the account, before another thread frees it. */
void partition_withdraw(struct partition *p);
const char *partition_codec(const struct partition *p); /* name of its codec, or "none" */
/* A digest of all committed items with their versions (XXH3-64), independent of their order. It is
 * the same on all replicas and after a recovery. */
uint64_t partition_digest(struct partition *p);
/* Computes the same digest in slices between requests. The caller owns the walk, which must be
 * zeroed except for `items` (item_walk_init), and resets `items` in the end. Each call reads about
 * `max` items, or all of them if the table is unordered. Returns 1 while there is more; 0 when
 * `sum` is the digest; KVS_ECONFLICT if something was committed since the first call;
 * KVS_ENOMEM. */
struct digest_walk {
    uint64_t sum, hw;
    struct item_walk items;
    uint32_t begun, reserved;
};
int partition_digest_step(struct partition *p, struct digest_walk *walk, uint32_t max);
/* What this item contributes to the digest. */
uint64_t partition_item_digest(const struct partition *p, const struct item_view *item);
/* Checks every secondary index against the items and returns the number of differences. Used only
 * by tests. */
uint64_t partition_verify(struct partition *p);
/* For checks while the partition is in use. Returns how many keys of an item are missing from their
 * indexes. The item is one that partition_copy_begin passes to `take`. */
uint64_t partition_item_unindexed(struct partition *p, const struct item_view *item);
/* Reads about `max` entries of secondary indexes and counts those that belong to no version. The
 * caller owns the walk, which must be zeroed except for `after` (kvs_buf_init), and frees `after`.
 * Returns 1 while there is more, 0, or KVS_ENOMEM. */
struct index_walk {
    uint64_t unbacked;
    uint32_t index, reserved;
    struct kvs_buf after;
};
int partition_index_step(struct partition *p, struct index_walk *walk, uint32_t max);

#endif
