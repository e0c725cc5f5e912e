/* SPDX-License-Identifier: MIT
 *
 * What a partition does for a transaction; see transactions.md. The functions that write return
 * the codes of partition_write, and call wb->cb as that does. partition_defer must precede them. */
#ifndef STORAGE_STEPS_H
#define STORAGE_STEPS_H

#include "kvs/binary.h"
#include "layout/record.h"
#include "operations/draft.h"

/* ---- drafts ---------------------------------------------------------------------------------- */

/* The number of its records. */
uint32_t draft_count(const struct partition *p, const struct draft *d);
/* T12: gives its records an origin. At the home, their batch gets no later time. */
int draft_date(struct partition *p, const struct draft *d, const struct origin *origin);
int draft_end(struct partition *p, const struct draft *d, struct write_batch *wb);
/* Calls wb->cb once all that this leader has seen is committed, and it is known to have led. */
int partition_await_log(struct partition *p, struct write_batch *wb);

/* ---- responses ------------------------------------------------------------------------------- */

/* What identifies a request and its retries. */
struct request_name {
    struct kvs_slice key; /* the idempotency key; ptr is NULL if there is none */
    uint64_t hash;
    struct kvs_slice home_key; /* T5: the partition key that the response follows in a split */
};

enum recalled {
    RECALLED_NOTHING,
    RECALLED_RESPONSE,
    RECALLED_DECISION,
    RECALLED_BATCH, /* it ran as an atomic batch in a release before 0.11.0 */
    RECALLED_TRACE, /* it may have run, but its response was dropped */
};

struct recollection {
    struct kvs_slice bytes; /* the response, or the value of the decision; valid in this round */
    uint64_t attempt;       /* of a decision */
    uint32_t is_committed;
};

int draft_remember(struct partition *p, const struct draft *d, const struct request_name *name,
                   struct kvs_slice response);
/* T3: returns an enum recalled, or KVS_EREUSED. */
int partition_recall_request(struct partition *p, const struct request_name *name,
                             struct recollection *ret);

/* ---- participants ---------------------------------------------------------------------------- */

/* An intent as the home knows it. */
struct vote {
    struct kvs_slice partition_key;
    struct version version;
    uint32_t table_id; /* the first one */
    /* The number of its records. In a decision, that of all records in its table. */
    uint32_t change_count;
};

struct preparation {
    struct write_batch *wb; /* the operations with one partition key follow each other */
    uint64_t attempt, reservation;
    uint32_t home_id; /* the first id of its table */
    struct kvs_slice home_key;
    uint32_t first_number; /* of its intents among those of the attempt */
    /* Out: one for each partition key. There must be room for one for each operation. */
    struct vote *votes;
    uint32_t vote_count;
};

/* T2: writes the intents. After 0, partition_await_commit has to follow. */
int partition_prepare(struct partition *p, struct preparation *prep);
int partition_await_commit(struct partition *p, struct write_batch *wb);
/* T4: applies an intent, if it is still there. *ret_first is the version of its first record, or
 * has the epoch 0 if that is no longer known. Unless `remembers` is set, it is known only once.
 * partition_await_log has to follow. */
int partition_apply(struct partition *p, const struct origin *origin, const struct vote *vote,
                    uint32_t remembers, struct version *ret_first);
/* Whether no request waits for the open batch, or for an item. */
int partition_is_unawaited(const struct partition *p);
/* T6: removes the intents of an attempt. Nobody waits for that. */
int partition_abort(struct partition *p, uint64_t attempt);

/* T9: executes gets and checks, and returns 0 or STEP_*. If `read` is not 0, watches the items
 * under that id. Unless they have collided, partition_await_reads has to follow. */
int partition_observe(struct partition *p, struct write_batch *wb, uint64_t read);
int partition_await_reads(struct partition *p, struct write_batch *wb);
/* Whether the items are as they were read. Ends the read. With 1, partition_await_reads has to
 * follow, without operations. */
int partition_is_unchanged(struct partition *p, uint64_t read);

/* T11: the leader epoch, and the offset below which the log is committed. */
struct version partition_locate(struct partition *p);
/* Whether it is known that no record from some offset on has changed the item. *ret_since gets that
 * offset, and the leader epoch. */
int partition_unchanged_since(struct partition *p, const struct write_op *op,
                              struct version *ret_since);

/* ---- the home -------------------------------------------------------------------------------- */

/* The value of a decision. */
struct decision {
    struct request_name name;
    uint64_t time_ms, tables; /* as in its origin */
    uint32_t vote_count;
    struct kvs_slice votes;    /* as vote_put writes them */
    struct kvs_slice response; /* which lacks the versions that the intents will get */
};

void vote_put(struct kvs_buf *b, const struct vote *v);
struct vote vote_take(struct kvs_reader *in);
void decision_put(struct kvs_buf *b, const struct decision *d);
/* Returns 0 or KVS_ECORRUPT. */
int decision_read(struct kvs_slice value, struct decision *ret_d);

/* T2: an attempt is open until partition_release, or until the leader epoch ends. */
int partition_attempt_open(struct partition *p, uint64_t attempt);
int partition_attempt_is_open(const struct partition *p, uint64_t attempt);
/* T6: whether the attempt is open or has a decision. Otherwise that is true after
 * partition_await_log. */
int partition_knows_attempt(const struct partition *p, uint64_t attempt);
int draft_decide(struct partition *p, const struct draft *d, uint64_t attempt,
                 struct kvs_slice home_key, struct kvs_slice decision);
/* T5: replaces a decision with its response. Nobody waits for that. Needs no partition_defer, but
 * may return KVS_EBUSY. */
int partition_conclude(struct partition *p, uint64_t attempt, const struct request_name *name,
                       struct kvs_slice response);

/* ---- upkeep ---------------------------------------------------------------------------------- */

/* A note. Its slices are valid in this round. */
struct note_view {
    uint64_t attempt;
    struct kvs_slice decision; /* its value; ptr is NULL for an intent */
    uint32_t home_id;          /* these two are of an intent */
    struct kvs_slice home_key;
};

/* T4, T6: on a leader, calls fn for the committed notes that have been left alone for a second, and
 * at once for a decision that it has not seen yet. fn must not use the partition. */
void partition_notes_due(struct partition *p, void (*fn)(void *arg, const struct note_view *note),
                         void *arg);

uint64_t partition_intent_count(const struct partition *p);
/* Calls fn for the intents that this replica has had for longer than age_ms, the oldest first. */
void partition_old_intents(const struct partition *p, uint64_t age_ms,
                           void (*fn)(void *arg, const struct note_view *note, uint64_t age_ms),
                           void *arg);

/* T12: the least time that a transaction of this partition can get. */
uint64_t partition_floor(struct partition *p);

#endif
