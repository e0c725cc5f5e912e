/* SPDX-License-Identifier: MIT
 *
 * The state of a partition, for the files of the engine; partition.h is its interface.
 *
 * The engine has layers. A folder calls only those below it, and reports to those above it through
 * events.c. Each folder has a header that describes its files.
 *
 *   recovery/    roles, following a leader, snapshots and replay
 *   features/    transactions, procedures, watches, changes, copies, builds and splits
 *   operations/  reads, writes, remembered responses, expiry and eviction
 *   log/         batches, commit, truncation, and the writes that wait
 *   items/       versions, their offsets, and the indexes
 *   layout/      formats
 *
 * The functions of items/ and log/ get only their own structures. partition.c has the life cycle,
 * and replication.c passes the service's questions on to the log. */
#ifndef STORAGE_STATE_H
#define STORAGE_STATE_H

#include "features/clean.h"
#include "log/log.h"
#include "operations/skew.h"

/* ---- operations/ ----------------------------------------------------------------------------- */

/* The remembered responses (answers/). Their sizes are in struct posting. */
struct answers {
    struct kvs_index_map *by_key;   /* those that have an idempotency key */
    struct answer *oldest, *newest; /* the same, sorted by offset */
    uint64_t count;
    struct senders *senders; /* of numbered calls; NULL until there is one */
    uint64_t reply_count;    /* the responses to those */
    struct traces *traces;   /* NULL while there are none */
    uint64_t traces_end;     /* then: the place at which the next queue of them begins */
};

/* Since this process started; see struct partition_stats. */
struct counts {
    uint64_t reads, hits, misses, evictions, expirations;
};

/* The present round of removals of expired items (expire.c). */
struct round {
    uint32_t size, done;
    uint64_t end; /* the offset after a complete round; 0: it goes on */
};

/* See evict.c. */
struct eviction {
    struct item_walk hand;
    uint32_t is_among_parts; /* the hand has stopped there, without having found an item */
    uint32_t is_overdrawn;   /* this write may exceed the limits: eviction will catch up with it */
    uint64_t ceiling;        /* of live_bytes; 0: none. See partition_shrink */
    uint64_t parts_leaving;  /* parts that procedures are about to delete */
};

/* ---- features/ ------------------------------------------------------------------------------- */

/* The walk that empties slabs (pack.c). */
struct packing {
    uint32_t is_running;
    uint64_t waste; /* the least that the slabs have wasted since the last walk */
    struct item_walk walk;
};

/* A copy in progress (copy.c). */
enum copy_state { COPY_NONE = 0, COPY_WAITS, COPY_RUNS };

struct copy {
    enum copy_state state;
    uint64_t offset;   /* the copy contains the committed records below this offset */
    uint64_t begun_ns; /* when the high watermark reached the offset */
    struct item_walk walk;
    uint32_t rests; /* `take` has called partition_copy_rest */
    void (*take)(void *arg, const struct item_view *item); /* NULL after partition_copy_release */
    void *arg;
};

/* Requests waiting for changes of items in this partition (watch.c), by the hash of the key. */
#define SHAPE_COUNT_MAX 16u

struct watches {
    struct watch_ring *buckets; /* [bucket_count], a power of two; NULL: there are no watches */
    uint32_t bucket_count, count;
    struct {
        struct watch_shape shape;
        uint32_t count; /* of its watches */
    } shapes[SHAPE_COUNT_MAX];
    uint32_t shape_count;
    uint64_t added_ns; /* of the newest watch */
};

/* The requests that wait for their turn (procedures/turns.c). */
struct turns {
    struct kvs_task task, *first, *last, *served;
    uint64_t spent_ns; /* by procedures, since the loop last had a turn, or the long call began */
    uint32_t is_posted;
};

struct procedures {
    uint32_t epoch;         /* the leader epoch to which `states` and `deletes` belong */
    uint32_t has_rewritten; /* see kvs_txn.advise_split */
    struct procedure_state *states;
    uint64_t announced;          /* they take the records below this offset as kept */
    struct deletes *deletes;     /* NULL until a procedure needs it */
    struct long_call *long_call; /* it occupies the log (procedures/long.c); or NULL */
    struct turns turns;
};

/* See transactions/times.h. */
struct times {
    /* T13: the transactions that this leader has begun to commit, the older ones first. */
    struct dated {
        uint64_t earliest_ms, end; /* end: the offset after their last record */
    } dated[2];
    uint64_t stamp; /* T15: changes with each note that it writes, and with each election */
};

/* ---- recovery/ ------------------------------------------------------------------------------- */

struct recovery {
    struct snapshot_run *snapshot; /* the one that is being written, or NULL */
    uint64_t snapshot_offset;      /* of the newest complete one */
    uint32_t epoch;                /* the leader epoch in which the recovered one was begun */
    uint32_t is_former;            /* that one has journal format 1 */
    struct kvs_index_map *former;  /* during a recovery: see former.c; or NULL */
    struct remains *remains;       /* NULL unless items of its snapshot are lost; see remains.c */
};

/* ---- the partition --------------------------------------------------------------------------- */

struct partition {
    struct partition_conf conf;
    const struct kvs_host *host;
    struct items items;
    struct log log;

    struct answers answers;
    struct holds *holds;   /* NULL unless a transaction is under way, or has just been */
    struct checks *checks; /* NULL unless its table has one */
    struct counts counts;
    struct tally tally;
    struct item_walk skew_walk;
    struct round round;
    struct eviction eviction;

    struct procedures procedures;
    struct delete_ends *delete_ends; /* NULL until partition_locate */
    struct times times;
    struct watches watches;
    struct copy copy;
    struct cleaning cleaning;
    struct packing packing;

    struct recovery recovery;
};

#endif
