/* SPDX-License-Identifier: MIT
 *
 * Shared by the files that run procedures; procedures.h is their interface.
 *
 *   run.c     a call from its beginning to its answer;  states.c  what procedures keep
 *   reads.c   the functions of kvs_txn that read;  writes.c  and those that write
 *   parts.c   which parts a call with a partition key shares with other calls
 *   room.c    the memory that a call may take
 *   repeats.c the responses of calls that may be sent again
 *   long.c    calls that run in slices, on a stack of their own (fiber.c)
 *   turns.c   requests that wait for such a call, or for the next round of the loop */
#ifndef STORAGE_CALLS_H
#define STORAGE_CALLS_H

#include "features/features_private.h"

/* A call gets no further unit after this time, or once its batch has so many records. */
#define TURN_NS      2000000u
#define TURN_RECORDS 4096u

/* A point to which writes can be undone. */
struct savepoint {
    uint64_t leo;
    size_t len;      /* of the batch that was being filled */
    uint64_t size;   /* invocation.size */
    uint64_t writes; /* invocation.writes */
};

/* What a call has claimed from the account. */
struct claim {
    uint64_t bytes;
    uint64_t checked; /* when a write has last asked for room */
};

struct invocation {
    struct kvs_txn txn; /* must be first */
    struct partition *p;
    struct procedure_call *call;
    /* NULL until the first write. A long call has batches of its own, linked to the older ones. */
    struct batch *batch;
    struct savepoint start, unit;
    uint64_t size, writes; /* bytes of its records, and how many count towards the limit */
    uint64_t unit_bytes;   /* of the keys and values that the unit has put, and not replaced */
    uint64_t held_bytes;   /* see kvs_txn.hold */
    struct claim claim;
    struct kvs_buf abridged; /* see kvs_txn.abridged */
    uint64_t begun_ns;
    struct long_call *slices; /* NULL unless it is a long call */
    uint32_t is_paced;        /* the procedure has called `pace`, so it can be run as a long call */
    int canceled;             /* why the call must be refused as a whole, or a CALL_IS_*, or 0 */
    const char *violation;    /* U12: the detail of the last put that has failed a check; or NULL */
    uint32_t shares_parts;    /* see parts.c */
    /* The last look-up, because a write usually follows it. Valid if has_last is set. */
    uint32_t has_last;
    struct item *last;
    size_t last_len;
    uint32_t foreseen_at, foreseen_count; /* the next key that is expected, and their number */
    char last_key[KVS_KEY_SIZE_MAX];      /* from here on, the members are not zeroed */
    struct kvs_slice foreseen_keys[KVS_FORESEEN_MAX];
    void *foreseen[KVS_FORESEEN_MAX]; /* their newest versions */
    char foreseen_bytes[2 * KVS_KEY_SIZE_MAX];
};

/* After any change of the index. */
static inline void lookups_forget(struct invocation *t)
{
    t->has_last = t->foreseen_count = 0;
}

static inline struct invocation *invocation_of(struct kvs_txn *txn)
{
    return (struct invocation *)txn;
}

static inline void rely_on(struct invocation *t, enum call_basis basis)
{
    t->call->basis = basis > t->call->basis ? basis : t->call->basis;
}

/* Makes sure that the call is undone and refused, whatever the procedure returns. */
static inline int cancel(struct invocation *t, int rc)
{
    t->canceled = t->canceled != 0 ? t->canceled : rc;
    return KVS_ECANCELED;
}

static inline int is_key(struct kvs_slice key)
{
    return key.len > 0 && key.len <= KVS_KEY_SIZE_MAX;
}

/* ---- reads.c, writes.c ----------------------------------------------------------------------- */

/* Set the members of t->txn. */
void reads_offer(struct invocation *t);
void writes_offer(struct invocation *t);

/* The item with this key, as the call sees it, or NULL. Sets t->last to its newest version. */
struct item *look_up(struct invocation *t, struct kvs_slice key);
void item_tell(const struct partition *p, const struct item *it, struct kvs_txn_item *ret,
               char room[KVS_KEY_SIZE_MAX]);
void undo_to(struct invocation *t, struct savepoint to);
/* Sets t->batch, before the first record. Returns 0, or KVS_ECANCELED. */
int write_begin(struct invocation *t);
/* Why the partition takes no writes of this call, or 0. */
int write_refusal(const struct invocation *t);
/* Seals the open batch if a whole call might not fit into it. That cannot wait until the first
 * write: if the journal refuses the batch, versions are freed that the call may have seen. */
int batch_prepare(struct partition *p);

/* ---- parts.c --------------------------------------------------------------------------------- */

/* For a call that `shares_parts`: whether this part, or this new marker, has no partition key. */
int part_is_shared(const struct invocation *t, struct kvs_slice key);
int marker_is_shared(const struct invocation *t, const struct write_op *put);
/* kvs_txn.parts_can_follow */
int parts_can_follow(struct kvs_txn *txn, struct kvs_slice marker, struct kvs_slice head);

/* That of the item which the call sees under this key. */
static inline struct kvs_slice partition_key_for(const struct invocation *t, struct kvs_slice key)
{
    return KVS_UNLIKELY(t->shares_parts) && part_is_shared(t, key) ? kvs_slice(NULL, 0)
                                                                   : t->call->partition_key;
}

/* ---- room.c ---------------------------------------------------------------------------------- */

void room_offer(struct invocation *t);
/* Whether a write of this size and with these KVS_PUT_* flags is allowed. */
int room_allows(struct invocation *t, size_t size, uint32_t flags);
/* Corrects the account after writes were undone, and at the end of the call. */
void room_settle(struct invocation *t, int has_ended);

/* ---- repeats.c ------------------------------------------------------------------------------- */

/* Called for such a call when its procedure has returned. May cancel and undo it. */
void response_keep(struct invocation *t);

/* ---- run.c ----------------------------------------------------------------------------------- */

void invocation_begin(struct invocation *t, struct partition *p, struct procedure_call *call);
/* From now on, the call has this partition key, or none. */
void invocation_scope(struct invocation *t, struct kvs_slice partition_key);
/* In a table with slots, whether the key belongs to this partition; in keys/ids.c. */
int key_is_here(const struct invocation *t, struct kvs_slice key);
/* Implements kvs_txn.choose_id; also there. */
void txn_choose_id(struct kvs_txn *txn, struct kvs_slice head, char *id, uint32_t size);
/* Runs the procedure, and undoes its writes if it fails or is canceled. */
void invocation_run(struct invocation *t);

/* ---- long.c ---------------------------------------------------------------------------------- */

/* Starts a call again that was canceled with CALL_IS_LONG. Returns CALL_IS_LONG or an error. */
int long_begin(struct partition *p, struct procedure_call *call);
/* Runs the next slice of p->procedures.long_call, and ends it if that was the last. */
void long_resume(struct partition *p);
/* Implements kvs_txn.pace. */
uint64_t txn_pace(struct kvs_txn *txn);

/* ---- turns.c --------------------------------------------------------------------------------- */

/* Has the long call and the waiting requests continued in the next round of the loop. */
void turn_soon(struct partition *p);

#endif
