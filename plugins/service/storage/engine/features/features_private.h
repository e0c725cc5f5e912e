/* SPDX-License-Identifier: MIT
 *
 * What is built on reads and writes. events.c tells these features what happens to the log.
 *
 *   procedures/     calls of procedures;  keys/  their large keys
 *   transactions/   notes, who waits for them, and their times
 *   watch.c         notifies waiting requests;  changes.c  the committed log for clients
 *   copy.c          consistent copies;  saved_traces.c  the traces of recent writes in them
 *   build.c         builds secondary indexes;  check.c  digests, and checks of indexes
 *   conformity.c    tests stored items against a new check;  scan.c  looks for duplicates
 *   clean.c         the time that cleaning gets;  pack.c  gives back half-empty slabs
 *   divide.c        what a split gives to each child */
#ifndef STORAGE_FEATURES_PRIVATE_H
#define STORAGE_FEATURES_PRIVATE_H

#include "features/procedures/procedures.h"
#include "operations/operations.h"

/* ---- conformity.c ---------------------------------------------------------------------------- */

/* Tests about `max` items against the unchecked check. Returns 1 if it can go on at once. */
int conformity_step(struct partition *p, uint32_t max);

/* ---- procedures/ ----------------------------------------------------------------------------- */

/* What a procedure keeps for a partition (procedures/states.c). */
struct procedure_state {
    struct procedure_state *next;
    const struct kvs_procedure_ops *ops;
    void *state;
    uint64_t parts_leaving; /* its share of the partition's */
};

/* The stamp of a missing item counts the deletes of all names that share its bucket. The names that
 * were last asked for keep their counts, so that only their own deletes change their stamps. */
#define DELETE_BUCKETS 2048u
#define DELETE_KEPT    8u

struct delete_bucket {
    uint64_t count;
    struct {
        uint64_t hash, count;
    } kept[DELETE_KEPT]; /* the newest first */
};

struct deletes {
    uint64_t base; /* random, so that the stamps of another leader are different */
    struct delete_bucket buckets[DELETE_BUCKETS];
};

void deletes_note(struct deletes *all, struct kvs_slice name);
/* Frees the state of the procedures if it belongs to an earlier leadership. */
void procedures_check(struct partition *p);
/* The state of a procedure, which is created if necessary. */
void *procedure_state(struct partition *p, struct procedure procedure);
/* Creates the state of the procedures that free parts, if this leader has parts: no client may call
 * them before heads are removed. */
void procedures_wake(struct partition *p);
/* Tells the procedures of an item that has expired or is evicted. */
void procedures_tell_removed(struct partition *p, const struct item *it);
/* Tells the procedures that observe the partition. Either version may be NULL or a tombstone. */
void procedures_tell_change(struct partition *p, enum kvs_txn_cause cause,
                            const struct item *before, const struct item *after);
/* The same for the records from this offset on. A procedure's own writes are told at once, and
 * others when their writer has decided to keep them. */
void procedures_tell_writes(struct partition *p, uint64_t from);
/* The writer of these records has kept them, so a roll_back now is a KVS_CAUSE_UNDONE. */
void procedures_rely(struct partition *p, uint64_t from);
void procedures_free(struct partition *p);
/* Undoes the long call, if there is one, and refuses it with this code. */
void long_call_stop(struct partition *p, int rc);

/* ---- transactions/ --------------------------------------------------------------------------- */

/* By the hash of a name: no item with that hash was deleted from this offset on. */
struct delete_ends {
    uint64_t offsets[64];
};

/* Called for a new version if it is a note, or there are holds. Returns 0 or KVS_ENOMEM. */
int holds_meet(struct partition *p, const struct item *fresh);
void note_count(struct partition *p, const struct item *note, int sign);
void note_end(struct partition *p, const struct item *note); /* before it is freed */
/* The tombstone is about to get the offset leo. */
void delete_ends_note(struct partition *p, const struct item *tombstone);
/* Ends all attempts, reservations and waits. */
void holds_wake(struct partition *p);
void times_lead(struct partition *p); /* this replica begins to lead */
/* The batch commits a transaction at its home, and must not get a later time. */
void times_limit(struct partition *p, struct batch *b, uint64_t time_ms);

/* ---- watch.c --------------------------------------------------------------------------------- */

/* Called for each committed record if p->watches.count > 0. Notifies the requests that wait for its
 * key. */
void watches_pass(struct partition *p, const struct pending *e);
/* Notifies the requests that wait for this key, although nothing has changed. */
void watches_wake(struct partition *p, struct kvs_slice key);

/* ---- copy.c ---------------------------------------------------------------------------------- */

/* Called before this version is freed. Passes it to a copy that still needs it. */
void copy_rescue(struct partition *p, struct item *superseded);
/* Starts the copy if the high watermark has reached its offset. */
void copy_look(struct partition *p);

#endif
