/* SPDX-License-Identifier: MIT
 *
 * Shared by the files that take part in transactions; holds.h and steps.h are their interface.
 *
 *   waits.c    who has to wait for whom
 *   notes.c    intents and decisions as items
 *   draft.c    adds records to a write that can still be undone
 *   steps.c    prepares, applies and removes intents; remembers responses
 *   observe.c  consistent reads
 *   ranges.c   queries in transactions;  values.c  the owners of unique values
 *   rivals.c   who is about to change what those two look at
 *   locate.c   since when an item is unchanged
 *   times.c    the times of transactions;  pauses.c  pauses for backups */
#ifndef STORAGE_TRANSACTIONS_PRIVATE_H
#define STORAGE_TRANSACTIONS_PRIVATE_H

#include "features/features_private.h"
#include "features/transactions/holds.h"
#include "features/transactions/looks.h"
#include "features/transactions/steps.h"
#include "operations/holders.h"

/* ---- waits.c --------------------------------------------------------------------------------- */

/* Frees a holder, and gives those that have waited for it their turn. */
void holder_end(struct partition *p, struct holder *h);

/* Has the task posted when this intent or claim has ended. */
enum hold_turn reader_wait(struct partition *p, struct hold_wait *w, const struct holder *intent,
                           struct kvs_task *task);

/* ---- rivals.c, ranges.c ---------------------------------------------------------------------- */

/* Whether an intent's record matters to a look. */
typedef int record_fn(struct partition *p, const struct record *r, void *arg);

/* The rival that decides what the looker does: one with a lower id, if there is any. Either may be
 * NULL. */
const struct holder *rival_choose(const struct looker *who, const struct holder *a,
                                  const struct holder *b);
/* Such a rival among the intents before the horizon that have a record which matters; or NULL. */
const struct holder *rival_find(struct partition *p, const struct looker *who, uint64_t horizon,
                                record_fn *matters, void *arg);
/* Such a rival among the intents that hold this item; or NULL. */
const struct holder *rival_holding(const struct partition *p, const struct looker *who,
                                   const struct item *it);
/* Returns LOOK_LATER, LOOK_MISSED or LOOK_COLLIDED. */
int rival_meet(struct partition *p, struct looker *who, const struct holder *rival);
/* The item is about to get this version. */
void ranges_tell(struct partition *p, const struct item *fresh);

/* ---- notes.c --------------------------------------------------------------------------------- */

enum note_kind { NOTE_INTENT = 'i', NOTE_DECISION = 'd' };

/* The value of an intent. */
struct intent {
    uint32_t home_id;  /* the first id of the home's table */
    uint64_t floor_ms; /* T13 */
    /* What its records add to the partition, if that has a limit. */
    uint32_t added_count, added_bytes;
    struct kvs_slice home_key, holds, records;
};

struct kvs_slice note_key(enum note_kind kind, uint64_t attempt, char room[NOTE_KEY_SIZE]);
/* The newest version of a note, unless it is deleted. */
struct item *note_find(const struct partition *p, enum note_kind kind, uint64_t attempt,
                       struct kvs_slice partition_key);
void intent_put(struct kvs_buf *b, const struct intent *intent);
struct intent intent_of(const struct item *note);
/* The decision with this idempotency key, or NULL. */
const struct holder *decision_find(const struct partition *p, struct kvs_slice key,
                                   struct decision *ret_d, struct kvs_slice *ret_value);

/* ---- draft.c --------------------------------------------------------------------------------- */

/* Begins a draft without operations. These functions return codes of partition_write. */
int draft_open(struct partition *p, uint64_t bytes, struct draft *ret_d);
int draft_add(struct partition *p, const struct draft *d, const struct record *r);
int draft_note(struct partition *p, const struct draft *d, struct kvs_slice key,
               struct kvs_slice partition_key, struct kvs_slice value);
int draft_unnote(struct partition *p, const struct draft *d, const struct item *note);
void draft_keep(struct partition *p, const struct draft *d);

/* ---- observe.c ------------------------------------------------------------------------------- */

/* The item has changed, or is about to. */
void observers_tell(struct partition *p, uint64_t word);

#endif
