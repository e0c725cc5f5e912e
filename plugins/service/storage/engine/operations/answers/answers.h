/* SPDX-License-Identifier: MIT
 *
 * The responses that a partition remembers, so that requests can be repeated.
 *
 *   idempotency.c  their records, and those that have an idempotency key
 *   senders.c      those to numbered calls
 *   traces.c       what remains of those that are dropped early
 *   results.c      how their results are encoded */
#ifndef STORAGE_ANSWERS_H
#define STORAGE_ANSWERS_H

#include "layout/record.h"
#include "operations/answers/results.h"

struct batch;

/* A remembered response: to a request with an idempotency key, or to a numbered call. */
struct answer {
    struct answer *newer, *older; /* in the list of the partition, by offset; or of its sender */
    struct sender *sender;        /* NULL if it has a key */
    /* The previous response or claim of this key. It is kept until this one is committed. */
    struct answer *replaced;
    union {
        uint64_t hash;
        uint64_t number; /* if it has a sender */
    };
    uint64_t time_ms, offset;
    uint32_t key_len, results_len;
    uint32_t former;     /* it comes from journal format 1 */
    uint32_t is_pending; /* the ring refers to it */
    char data[];         /* the key, then the results */
};

/* What a partition knows of one who numbers calls (senders.c). */
struct sender {
    struct sender *next;
    struct answer *oldest, *newest;
    uint64_t id, floor;
    uint64_t offset;       /* of its last record */
    uint64_t bytes;        /* of its responses */
    uint64_t logged_bytes; /* those that its last record has left to the other replicas */
    uint64_t heard_ms;     /* monotonic; it is set later than `is_heard`, by the upkeep */
    uint32_t is_heard;
};

static inline size_t answer_size(const struct answer *a)
{
    return sizeof *a + a->key_len + a->results_len;
}

static inline struct kvs_slice answer_results(const struct answer *a)
{
    return kvs_slice(a->data + a->key_len, a->results_len);
}

/* ---- idempotency.c --------------------------------------------------------------------------- */

int answers_init(struct partition *p);
struct answer *answer_find(struct partition *p, struct kvs_slice key);
/* Copies the results and their number into the batch. Returns 0 or KVS_EREUSED. */
int answer_give(const struct answer *a, struct write_batch *wb);
/* Creates a response whose results have two parts. Returns NULL if out of memory. */
struct answer *answer_new(struct partition *p, struct kvs_slice key, struct kvs_slice head,
                          struct kvs_slice rest);
void answer_free(struct partition *p, struct answer *a);
/* Applies an ANSWER or a REPLY at leo, which is incremented. Returns 0 or KVS_ENOMEM. */
int answer_apply(struct partition *p, const struct record *r, uint64_t offset);
/* The same for a leader, which adds the record to its batch. take_a has its results, or is NULL for
 * lack of memory. If it is the only record of the request (`is_alone`), it frees no space. So on a
 * full disk, it must not use the space that is reserved for deletes. */
int answer_write(struct partition *p, struct batch *b, const struct record *r,
                 struct answer *take_a, uint32_t is_alone);
/* Removes a response that is rolled back. The one that it has replaced is valid again. */
void answer_remove(struct partition *p, struct answer *a);
void answer_committed(struct partition *p, struct answer *a);
/* Returns the response that the key had before this offset, or NULL. */
const struct answer *answer_before(const struct answer *a, uint64_t offset);
/* Removes at most `max` responses that are too old or exceed the limit. Returns their number. */
uint32_t answers_trim(struct partition *p, uint64_t now_ms, uint32_t max);
void answers_recount(struct partition *p); /* after a change of inherited_before_ms */
void answers_free(struct partition *p);

/* ---- senders.c ------------------------------------------------------------------------------- */

/* Finds or creates a sender, and raises its floor. */
struct sender *sender_hear(struct partition *p, uint64_t id, uint64_t floor);
/* The first sender whose id is not lower, and the one that follows; or NULL. */
struct sender *sender_from(const struct partition *p, uint64_t id);
struct sender *sender_after(const struct partition *p, const struct sender *s);
/* The size of its responses; 0 if all are below its floor. */
uint64_t sender_needs(const struct sender *s);
/* The sum of that for the senders that were heard a moment ago, and so are about to free it. */
uint64_t senders_need(const struct partition *p);
struct answer *reply_find(const struct sender *s, uint64_t number);
void reply_add(struct partition *p, struct sender *s, uint64_t number, struct answer *take_a);
void reply_remove(struct partition *p, struct answer *a);
void reply_committed(struct partition *p, struct answer *a); /* which may free it */
/* Drops at most `max` responses that are below their floors, or whose senders have been silent for
 * long. Returns their number. */
uint32_t senders_trim(struct partition *p, uint32_t max);
void senders_free(struct partition *p);

/* S7: the place of the i-th operation among those of its root. */
static inline uint32_t answer_place(const struct write_batch *wb, uint32_t i)
{
    return wb->root.len == 0 ? wb->begin + i : wb->ops[i].place;
}

/* ---- traces.c -------------------------------------------------------------------------------- */

#define TRACE_NUMBER_BITS 31u

struct trace {
    uint64_t hash;
    uint32_t number : TRACE_NUMBER_BITS;
    uint32_t is_renewed : 1;
    uint32_t second; /* Unix time of its last response, rounded up */
};

/* The trace of a response from this time. */
struct trace trace_dated(struct kvs_slice key, uint64_t time_ms);
int trace_has_expired(const struct partition *p, const struct trace *t, uint64_t now_ms);
/* The first trace of the queue from *place on, or NULL. *place, which begins at 0, moves behind it. */
const struct trace *trace_next(const struct partition *p, uint64_t *place);

/* Call it before a response is dropped. After KVS_ENOMEM, the response must stay. */
int trace_leave(struct partition *p, const struct answer *a, uint64_t now_ms);
/* Whether a request with this key, which may be absent, may have been executed already. */
int trace_exists(const struct partition *p, struct kvs_slice key);
uint32_t traces_trim(struct partition *p, uint64_t now_ms, uint32_t max);
/* Writes the traces from *place on, which begins at 0, as far as they fit. Returns their size. */
size_t traces_save(const struct partition *p, uint64_t *place, char *to, size_t size);
/* Returns 0, KVS_ECORRUPT or KVS_ENOMEM. */
int traces_load(struct partition *p, struct kvs_slice saved);
void traces_free(struct partition *p);

#endif
