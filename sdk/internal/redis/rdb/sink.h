/* SPDX-License-Identifier: MIT
 *
 * Keys of Redis on their way from a source to a sink, piece by piece, so that no collection has to
 * fit into memory. */
#ifndef RDB_SINK_H
#define RDB_SINK_H

#include "kvs/binary.h"

enum kind {
    KIND_NONE, /* the key does not exist */
    KIND_STRING,
    KIND_LIST,
    KIND_SET,
    KIND_HASH,
    KIND_ZSET,
    KIND_STREAM,
    KIND_DOCUMENT, /* of a module for JSON; its only member is the text */
    KIND_OTHER,    /* of another module, or of a later version */
    KIND_LIBRARY,  /* not a key, but a library of functions; its only member is the code */
};

struct key {
    uint32_t db;
    enum kind kind;
    struct kvs_slice name;  /* valid until the end of the key */
    uint64_t expires_ms;    /* by the clock of the target; 0: never */
    uint64_t size;          /* only from a server: bytes of a string, or members of a collection */
    uint64_t member_bytes;  /* only from a server: the size that a member probably has */
    int may_have_deadlines; /* a hash whose fields may; a reader of RDB does not set it */
    int is_outline;         /* it comes without its members, to save time */
    char type[16];          /* as TYPE names it; always set for KIND_OTHER */
};

#define STRING_BYTES_MAX (512u << 20)

#define DOCUMENT_TYPE      "ReJSON-RL"
#define DOCUMENT_BYTES_MAX KVS_VALUE_SIZE_MAX
#define DOCUMENT_DEPTH_MAX 512u /* of one that is decoded */

/* A server's string above the size of an item comes as several members, which follow each other. */
static inline int is_long_string(const struct key *key)
{
    return key->kind == KIND_STRING && key->size > KVS_VALUE_SIZE_MAX;
}

/* The pieces of a value, and their words. Numbers are text. */
enum part {
    /* A value; field, value, and perhaps a deadline; score, member; or ID, fields and values. */
    PART_MEMBER,
    PART_RESET,    /* not of a stream: the members so far no longer count */
    PART_LAST_ID,  /* after the entries: the last ID, entries added, the highest deleted ID */
    PART_GROUP,    /* name, last delivered ID, entries read or -1 */
    PART_CONSUMER, /* of the last group: name, and perhaps when it was seen */
    PART_PENDING,  /* of the last group: ID, time and number of deliveries, consumer */
};

/* Whether these words of a PART_MEMBER end with the deadline of a field, in Unix milliseconds. */
static inline int has_field_deadline(const struct key *key, size_t word_count)
{
    return key->kind == KIND_HASH && word_count == 3;
}

/* In a listpack, older servers take a byte more than newer ones for the size of such a text. No
 * form suits both. */
static inline int rdb_is_disputed(size_t len)
{
    return len + 5 == (1u << 14) - 1 || len + 5 == (1u << 21) - 1;
}

/* What a target may be unable to keep, in the order of LOSS_NAMES. From LOSS_MODULES on, that is
 * the whole key. */
enum loss {
    LOSS_GROUPS,
    LOSS_FIELD_DEADLINES,
    LOSS_PRODUCERS,
    LOSS_FUNCTIONS,
    LOSS_MODULES,
    LOSS_LARGE,
    LOSS_DATABASES,
    LOSS_COUNT,
};

struct sink {
    void (*begin)(struct sink *s, const struct key *key);
    void (*part)(struct sink *s, enum part part, const struct kvs_slice *words, size_t count);
    /* The source has something that has no part. Behind the gate: the whole key is left out;
     * or, with LOSS_COUNT, it is taken back as if it had not begun. */
    void (*lose)(struct sink *s, enum loss loss);
    int (*end)(struct sink *s); /* returns 0 if the source should stop */
};

#endif
