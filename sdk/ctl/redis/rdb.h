/* SPDX-License-Identifier: MIT
 *
 * RDB files, the snapshots of Redis and Valkey.
 *
 *   rdb_input.c   lengths, strings, and the entries of listpacks and ziplists
 *   rdb_read.c    records and values
 *   rdb_stream.c  streams
 *   rdb_write.c   writes version 9, which every server since Redis 5 loads
 *
 * A file is REDIS and four digits or VALKEY and three, records that each begin with a code, the
 * code 255, and a CRC-64 of all that. Records have no size, so an unknown one ends the reading. The
 * two vendors give the types from 22 on different meanings. No memory is allocated for a size in
 * the file before its bytes have arrived. */
#ifndef CTL_REDIS_RDB_H
#define CTL_REDIS_RDB_H

#include "redis/keys.h"

#define RDB_STRING_MAX (64u << 20) /* of a name, a member or a pack */

enum rdb_code {
    RDB_STRING = 0,
    RDB_LIST = 1,
    RDB_SET = 2,
    RDB_ZSET_TEXT = 3,
    RDB_HASH = 4,
    RDB_ZSET = 5,
    RDB_MODULE = 7,
    RDB_HASH_ZIPMAP = 9,
    RDB_LIST_ZIPLIST = 10,
    RDB_INTSET = 11,
    RDB_ZSET_ZIPLIST = 12,
    RDB_HASH_ZIPLIST = 13,
    RDB_LIST_ZIPLISTS = 14,
    RDB_STREAM_1 = 15,
    RDB_HASH_LISTPACK = 16,
    RDB_ZSET_LISTPACK = 17,
    RDB_LIST_LISTPACKS = 18,
    RDB_STREAM_2 = 19,
    RDB_SET_LISTPACK = 20,
    RDB_STREAM_3 = 21,
    RDB_HASH_DEADLINES_VALKEY = 22,
    RDB_HASH_DEADLINES = 24,
    RDB_HASH_DEADLINES_LISTPACK = 25,
    RDB_STREAM_4 = 26,
    RDB_STREAM_5 = 27,
    RDB_SLOT = 244,
    RDB_LIBRARY = 245,
    RDB_MODULE_DATA = 247,
    RDB_IDLE = 248,
    RDB_FREQUENCY = 249,
    RDB_FIELD = 250,
    RDB_SIZES = 251,
    RDB_DEADLINE_MS = 252,
    RDB_DEADLINE_S = 253,
    RDB_DATABASE = 254,
    RDB_END = 255,
};

struct rdb {
    FILE *file;
    struct sink *sink;
    uint64_t offset, crc;
    int is_valkey, is_in_key;
    int is_base; /* it belongs to an append-only log, and lacks the changes after it */
    int lacks_checksum;
    uint64_t earliest_ms; /* of the deadlines in the current hash */
    struct id top;        /* of the last entry of the current stream */
    struct kvs_buf name, first, second, packed, words;
    char
        wrong[240]; /* why the reading has ended early, or "". After that, all reads return zeros */
};

/* Passes all keys to the sink, before the checksum is known. Returns 0 with r->wrong. The caller
 * sets `file` and `sink`, and zeroes the rest. */
int rdb_read(struct rdb *r);
uint64_t rdb_crc(uint64_t crc, const void *bytes, size_t len);

/* In a listpack, older servers take a byte more than newer ones for the size of such a text. No
 * form suits both. */
static inline int rdb_is_disputed(size_t len)
{
    return len + 5 == (1u << 14) - 1 || len + 5 == (1u << 21) - 1;
}

/* Writes to an empty regular file, which must be open for reading too. */
struct sink *rdb_writer_new(int fd, int is_for_newer);
/* Completes the file, and frees the sink. Returns 0 or an errno. */
int rdb_writer_end(struct sink *take_sink);

/* ---- used by rdb_read ------------------------------------------------------------------------ */

static inline int rdb_is_ok(const struct rdb *r)
{
    return r->wrong[0] == '\0';
}

static inline void rdb_part(struct rdb *r, enum part part, const struct kvs_slice *words,
                            size_t count)
{
    if (rdb_is_ok(r)) {
        r->sink->part(r->sink, part, words, count);
    }
}

void rdb_fail(struct rdb *r, const char *fmt, ...) KVS_PRINTF(2, 3);
void rdb_damaged(struct rdb *r, const char *what);
void rdb_bytes(struct rdb *r, void *to, size_t len);
uint64_t rdb_fixed(struct rdb *r, size_t len); /* little-endian, of up to 8 bytes */
uint64_t rdb_length(struct rdb *r);
void rdb_skip_lengths(struct rdb *r, unsigned count);
/* Replaces the contents of `to`. ptr is NULL if the string was too large; the sink knows that. */
struct kvs_slice rdb_string_up_to(struct rdb *r, struct kvs_buf *to, uint32_t max);

static inline struct kvs_slice rdb_string(struct rdb *r, struct kvs_buf *to)
{
    return rdb_string_up_to(r, to, RDB_STRING_MAX);
}

/* The entries of a listpack or ziplist. */
struct pack {
    struct rdb *rdb;
    const uint8_t *at, *end;
    int is_ziplist;
};

/* Reads the next string of the file, into r->first. */
struct pack pack_read(struct rdb *r, int is_ziplist);
int pack_has_more(const struct pack *p);
/* An entry that is a number is written into `text`. A missing entry is damage. */
struct kvs_slice pack_next(struct pack *p, char text[ID_SIZE]);
int64_t rdb_signed(uint64_t bits, unsigned bit_count);
struct kvs_slice signed_word(int64_t n, char text[ID_SIZE]);

void rdb_read_stream(struct rdb *r, unsigned level);

#endif
