/* SPDX-License-Identifier: MIT
 *
 * Log records: the payload of a batch.
 *
 *   varint  length of the rest
 *   u8      kind
 *   u8      flags
 *           [u64 time, u64 id, varint changes, varint tables]: the origin of a PUT, DELETE or
 *           TOUCH. From feature level 11
 *   PUT     varint, key; [varint, partition key]; [varint, content type]; [u64 expiry];
 *           [varint, explicit secondary keys]; varint, value
 *   DELETE  varint, key; [varint, partition key]. From feature level 12, a flag can say that the
 *           item had expired. The other expiries are in batches that have such a flag.
 *           U21: from the same level, [varint, content type]; varint, the removed value may follow;
 *           or a flag says that there was no room for these
 *   TOUCH   varint, key; [varint, partition key]; u64 expiry (0: never)
 *   NOOP    varint 0 (R11: the first record of a new leader). T12: one with an origin only keeps
 *           the time of a transaction, in a snapshot, or for a record that a split leaves out
 *   ANSWER  varint, idempotency key; u64 hash of the request; u64 time; the results
 *           (answers/results.h)
 *   REPLY   u64 sender; varint floor; varint number; the response of a procedure. From feature
 *           level 6. In a snapshot, the number 0 gives only the floor
 *   TRACES  any number of: u64 hash; u32 number; u32 second (answers/traces.c). In
 *           snapshots from feature level 11, and in the log of a restored table from level 12
 *
 * Journals of format 1 identify items by their key alone, and their ANSWER records have no expiry:
 * see former.c. Snapshots mark the ANSWER records that come from such a journal with a flag. Those
 * of releases up to 0.10.0 also mark its PUT records, which means nothing to this one.
 *
 * Integers are little-endian, varints LEB128. The offset of a record follows from its position in
 * the batch. */
#ifndef STORAGE_RECORD_H
#define STORAGE_RECORD_H

#include "kvs/support.h"
#include "partition.h"

#define RECORD_PUT    1u
#define RECORD_DELETE 2u
#define RECORD_TOUCH  3u
#define RECORD_ANSWER 4u
#define RECORD_NOOP   5u
#define RECORD_REPLY  6u
#define RECORD_TRACES 7u

/* T1: the keys of notes are this prefix, a byte and eight more. No item can get such a key. */
#define NOTE_PREFIX      "\xff\xffkvs-note\x9d\x41\xe7\x1b\xc6\x8a"
#define NOTE_PREFIX_SIZE 16u
#define NOTE_KEY_SIZE    25u

static inline int key_is_of_note(struct kvs_slice key)
{
    return key.len == NOTE_KEY_SIZE && memcmp(key.ptr, NOTE_PREFIX, NOTE_PREFIX_SIZE) == 0;
}

/* T12: the transaction that has written a record, if that has several partition keys or tables. */
struct origin {
    uint64_t time_ms; /* 0: there is none */
    uint64_t id;
    uint32_t change_count; /* in this table */
    uint64_t tables;       /* those that it changes (table_sets.h); 0: it is within one partition */
};

/* Whether other partitions may have parts of its transaction. */
static inline int origin_is_shared(const struct origin *origin)
{
    return origin->tables != 0;
}

/* U21: whether a DELETE has the value and the content type that it removes. */
enum previous { PREVIOUS_UNWANTED, PREVIOUS_KEPT, PREVIOUS_LOST };

struct record {
    uint32_t kind;
    struct origin origin;
    struct kvs_slice key, partition_key, content_type, indexes, value;
    uint64_t expires_at_ms;
    uint64_t hash, time_ms;         /* for ANSWER, whose key is the idempotency key */
    uint64_t sender, floor, number; /* for REPLY */
    struct kvs_slice answers;       /* for both: the results; for TRACES: those */
    uint32_t former;                /* for PUT and ANSWER: it comes from a journal of format 1 */
    uint32_t is_expiry; /* for DELETE: the next record replaces an item that had expired */
    uint32_t previous;  /* for DELETE: enum previous */
};

/* Makes room for the record, so that writing it cannot fail. After KVS_ENOMEM, b is unchanged. */
int record_reserve(struct kvs_buf *b, const struct record *r);
/* Appends a record to b. Sets b->failed if out of memory. */
void record_put(struct kvs_buf *b, const struct record *r);
/* Reads the first record and removes it from *bytes. Returns KVS_ECORRUPT if the input is
 * damaged. */
int record_take(struct kvs_slice *bytes, struct record *ret_r);

/* Reads the first pair (id, encoded key) of the explicit secondary keys of a record or item, and
 * removes it from *bytes. */
int index_key_take(struct kvs_slice *bytes, uint32_t *ret_id, struct kvs_slice *ret_encoded);

#endif
