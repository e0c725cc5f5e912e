/* SPDX-License-Identifier: MIT
 *
 * What requests do with the items, and what removes items without a request.
 *
 *   get.c        single items;  cursor.c  items in order;  owners.c  those of one partition key
 *   count.c      counts without a walk
 *   write.c      batches of operations;  operation.c  conditions, limits, new versions
 *   documents.c  filters, patches and selections in operations
 *   checks.c     the filters that new values must pass;  previous.c  the values of deletes
 *   takings.c    the values of unique indexes
 *   apply.c      records that were written before
 *   answers/     remembered responses
 *   holders.c    who holds an item
 *   expire.c     removes expired items;  evict.c  makes room;  skew.c  finds dominant groups */
#ifndef STORAGE_OPERATIONS_H
#define STORAGE_OPERATIONS_H

#include "operations/answers/answers.h"
#include "state.h"

/* ---- get.c ----------------------------------------------------------------------------------- */

/* See partition_undecided. */
int version_undecided(const struct partition *p, const struct item *newest, uint64_t now_ms);

/* Counts a get that has found this item, or NULL. */
static inline void get_count(struct partition *p, struct item *it)
{
    p->counts.hits += it != NULL;
    p->counts.misses += it == NULL;
    if (it != NULL && p->conf.limits.evicts) {
        item_use(it);
    }
}

static inline void access_count(struct partition *p, struct kvs_slice key,
                                struct kvs_slice partition_key)
{
    if (KVS_UNLIKELY(p->tally.skip-- == 0)) {
        tally_add(p, key, partition_key);
    }
}

/* Counts a change for eviction. Those of one commit are one use. */
static inline void change_count(const struct partition *p, struct item *it)
{
    if (p->conf.limits.evicts && it != NULL && !item_pending(&p->items, it)) {
        item_use(it);
    }
}

/* ---- cursor.c, owners.c ---------------------------------------------------------------------- */

/* The version of an entry that the reader may see, or NULL. It may set c->undecided. */
const struct item *cursor_version(struct partition_cursor *c, void *entry);
void cursor_begin(struct partition_cursor *c, struct partition *p, uint32_t read, uint64_t now_ms);
/* These put a cursor of one partition key at the first entry from or after a position, whose ptr is
 * NULL for the beginning. */
void twin_seek(struct partition_cursor *c, struct kvs_slice from, uint32_t mode);
void namesake_seek(struct partition_cursor *c, struct kvs_slice from, uint32_t mode);
/* Whether the cursor has left the entries of its partition key in the twin. */
int twin_is_left(const struct partition_cursor *c);

/* ---- write.c --------------------------------------------------------------------------------- */

#define ANSWER_OF_ONE_MAX 42u /* maximum bytes remembered per operation */

/* Executes the operations of a transaction. Returns 0, STEP_FAILED, STEP_COLLIDED or KVS_ETOOBIG,
 * and undoes nothing. b is NULL if they only read. */
int ops_run(struct partition *p, struct batch *b, struct write_batch *wb, uint64_t now_ms);
/* Leaves the operations after the first `count` to a later call. */
void write_end_behind(struct write_batch *wb, uint32_t count);
/* Whether this item could expire before a write of it is committed. Until a new leader has
 * committed its first record, such a write is refused, and the client tries again: the former
 * leader may still serve reads. It does not know this write, and would report that the item has
 * expired. */
int expires_meanwhile(const struct partition *p, const struct item *it, uint64_t now_ms);

/* ---- operation.c ----------------------------------------------------------------------------- */

#define NUMBER_LEN_MAX    20u  /* of the value that an add writes */
#define RECORD_SIZE_EXTRA 128u /* maximum size of a record without its key, value and indexes */

/* Executes an operation and returns its result (enum write_result). */
uint32_t op_run(struct partition *p, struct batch *b, struct write_batch *wb, struct write_op *op,
                uint64_t now_ms);
/* Gives a repeated patch its selection if the item is unchanged, and otherwise WRITE_FORGOTTEN. */
void op_select_again(struct partition *p, const struct write_batch *wb, struct write_op *op);
/* Whether the item still has op->version. */
int op_is_unchanged(struct partition *p, const struct write_op *op);
/* Executes a put, delete or touch whose conditions hold. `it` is the result of op_present, and may
 * be NULL only for a put. */
uint32_t op_write(struct partition *p, struct batch *b, struct write_op *op, struct item *it,
                  struct kvs_arena *arena);
/* Reads an item without writing: for batches of reads, and for repeated requests. J12: those do not
 * test its conditions again. */
uint32_t op_read(struct partition *p, const struct write_batch *wb, struct write_op *op,
                 uint32_t read);
/* The newest version. Operations are based on it, even if it is not committed yet. */
struct item *op_present(struct partition *p, const struct write_op *op, uint64_t now_ms);
/* Whether the conditions of the operation hold for this item, and its value is not too large. */
int op_would_run(const struct partition *p, struct write_op *op, const struct item *it);
int op_changed(uint32_t result); /* whether this result means that there is a new version */

/* ---- documents.c ----------------------------------------------------------------------------- */

/* What the forms of an operation have made of a value. It is valid until evaluation_fini. */
struct evaluation {
    struct forms_result result;
    struct kvs_arena arena;
    char room[FORMS_ROOM_SIZE];
};

/* Applies forms to a version. Returns WRITE_NONE if the operation can go on, or else its result. In
 * either case, evaluation_fini has to follow. */
uint32_t evaluation_init(struct evaluation *e, struct partition *p, const struct forms *forms,
                         const struct item *it, uint32_t read);
/* Also copies the detail of a failed patch into the operation. */
void evaluation_fini(struct evaluation *e, struct write_op *op, struct kvs_arena *arena);

/* ---- previous.c ------------------------------------------------------------------------------ */

/* U21: completes the record that is about to delete `it`, in a table with keeps_previous. */
void previous_attach(struct partition *p, struct batch *b, const struct item *it, struct record *r);

/* ---- takings.c ------------------------------------------------------------------------------- */

struct draft;

/* A result other than 0 ends the visit, and is returned from it. */
typedef int unique_value_fn(void *arg, struct secondary *s, struct kvs_slice value);
typedef int owner_fn(const struct partition *p, const struct item *it, const void *arg);

/* Visits the values (struct taking) that a put has in unique indexes. */
int unique_values_each(struct partition *p, const struct record *put, unique_value_fn *fn,
                       void *arg);
uint64_t hold_of_value(struct kvs_slice value);
/* The first item that has the value and `counts`, even if it has expired; or NULL. */
const struct item *owner_find(struct partition *p, struct kvs_slice value, uint32_t read,
                              owner_fn *counts, const void *arg);
/* Returns WRITE_NONE if the new version may be stored, and otherwise the result of its operation. */
uint32_t unique_test(struct partition *p, struct write_op *op, const struct item *fresh,
                     struct kvs_arena *arena);
/* Precedes the operations of a plain write. Returns 0, WRITE_MUST_LOOK or KVS_ENOMEM. */
int takings_prepare(struct partition *p, struct write_batch *wb, uint64_t now_ms);
/* U16: adds the values that the items have at the end of a draft. If k is NULL, it returns
 * STEP_MUST_LOOK for the first new one. */
int takings_collect(struct partition *p, const struct write_batch *wb, struct takings *k,
                    const struct draft *d, uint64_t now_ms);

/* ---- apply.c --------------------------------------------------------------------------------- */

/* Applies the next record of a log as a pending version at leo, which is incremented. */
int record_apply(struct partition *p, const struct record *r, uint32_t epoch, uint64_t offset,
                 struct kvs_error *err);

/* ---- holders.c ------------------------------------------------------------------------------- */

int item_is_held(const struct partition *p, const struct item *it);
/* T7: whether the operation has to wait for an intent before the horizon (holds.h). */
int op_is_held(const struct partition *p, const struct write_op *op, uint64_t horizon);
void holds_free(struct partition *p);

/* ---- expire.c, evict.c ----------------------------------------------------------------------- */

/* The expired item with the earliest deadline, or NULL. */
struct item *expired_first(struct partition *p, uint64_t now_ms);
/* The batch for item_remove, or NULL if out of memory. It may seal another one, and that may free
 * items that are not committed. removals_seal must be called before anything else is written. */
struct batch *removals_open(struct partition *p);
void removals_seal(struct partition *p);
/* Writes a delete record that no client has asked for. Returns 0 or KVS_ENOMEM. */
int item_remove(struct partition *p, struct batch *b, const struct item *it);
/* Only the version and the record of that, for any batch; see record.is_expiry. */
int removal_write(struct partition *p, struct batch *b, const struct item *it, uint32_t is_expiry);
/* Evicts as many items as this write needs, or fewer if it will be refused anyway. May shorten
 * it. */
void room_make(struct partition *p, struct write_batch *wb);

#endif
