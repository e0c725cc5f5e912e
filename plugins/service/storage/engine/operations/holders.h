/* SPDX-License-Identifier: MIT
 *
 * The table of who holds which item. Operations look into it, and features/transactions/ fills it.
 *
 * A partition has `holds` only while it needs them, so other requests pay one test. */
#ifndef STORAGE_HOLDERS_H
#define STORAGE_HOLDERS_H

#include "operations/hold.h"
#include "operations/operations.h"

#define NS_PER_MS UINT64_C(1000000)

enum holder_kind {
    HOLDER_INTENT, /* these two last as long as a version of their note */
    HOLDER_DECISION,
    HOLDER_ATTEMPT,     /* T2: it is open at its home */
    HOLDER_RESERVATION, /* also the turn of a writer whose task is posted */
    HOLDER_WRITER,      /* it waits to become a reservation */
    HOLDER_READER,      /* it waits for an intent of the attempt that is its owner */
    HOLDER_BARRIER,     /* T8: a procedure waits */
    HOLDER_OBSERVER,    /* T9: a read that is not verified yet */
    HOLDER_RELEASE, /* it has found nothing, so it may have overtaken the request that reserves */
    HOLDER_CLAIM,   /* U15: a plain write wants these values of unique indexes */
    HOLDER_RANGE,   /* U10: like an observer, for the result of a query */
    HOLDER_KINDS,
};

/* An entry of the hash table: an item, or the id of its holder. */
struct hold {
    TAILQ_ENTRY(hold) link; /* those with one hash are in the order of their numbers */
    struct holder *holder;
    uint64_t word;
};

struct hold_wait;

struct holder {
    TAILQ_ENTRY(holder) link;
    enum holder_kind kind;
    uint32_t count;
    uint32_t is_plain; /* it is no transaction, so its gets pass reservations */
    uint64_t owner, number;
    uint64_t since_ns;
    uint64_t due_ns;   /* when it ends; for a note, when the upkeep next looks at it */
    uint64_t until_ms; /* of an observer: the first deadline of its items; 0: one has changed */
    const struct item *note;
    struct kvs_arena *arena; /* of a range observer, which it frees; or NULL */
    struct range *range;     /* in that arena */
    struct kvs_task *task;
    struct hold_wait *wait; /* valid as long as `task` is set */
    struct kvs_reservation memory;
    struct hold name;
    struct hold holds[]; /* [count] */
};

TAILQ_HEAD(hold_list, hold);
TAILQ_HEAD(holder_list, holder);

struct holds {
    struct hold_list *buckets; /* [bucket_count], a power of two */
    uint64_t bucket_count, hold_count;
    uint64_t number, front_number; /* of the holder that is last in the order, and the first */
    uint32_t impatience;           /* rises with each wait that is given up; falls with each turn */
    uint32_t queue_cut; /* the number of turns until queues may have their full length again */
    struct holder_list notes, claims; /* the oldest first */
    uint32_t counts[HOLDER_KINDS];
};

uint64_t hold_of_name(struct kvs_slice name);
/* Appends the holds of these operations. */
void holds_put(struct kvs_buf *b, const struct write_op *ops, uint32_t count);
/* Returns NULL if out of memory. */
struct holder *holder_new(struct partition *p, enum holder_kind kind, uint64_t owner,
                          struct kvs_slice holds);
/* Moves it before all others in the order. */
void holder_put_first(struct partition *p, struct holder *h);
void holder_free(struct partition *p, struct holder *h);
/* The two halves of holder_free. */
void holder_unlink(struct partition *p, struct holder *h);
void holder_discard(const struct partition *p, struct holder *h);
/* The first entry for this item or id, and the one after `h`; or NULL. */
struct hold *hold_first(const struct partition *p, uint64_t word);
struct hold *hold_next(const struct hold *h);
struct holder *holder_find(const struct partition *p, enum holder_kind kind, uint64_t owner);

static inline uint32_t holder_count(const struct partition *p, enum holder_kind kind)
{
    return p->holds == NULL ? 0 : p->holds->counts[kind];
}

/* Whether a reader with this horizon (struct hold_wait) has to wait for the intent. */
int intent_is_before(const struct partition *p, const struct holder *intent, uint64_t horizon);
/* An intent before the horizon that has this item, and writes it unless `word` does; or NULL. */
const struct holder *intent_at(const struct partition *p, uint64_t word, uint64_t horizon);

#endif
