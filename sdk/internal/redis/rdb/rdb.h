/* SPDX-License-Identifier: MIT
 *
 * Values in RDB, the format in which Redis and Valkey write snapshots and the replies of DUMP.
 *
 *   input.c    lengths, strings, and the entries of listpacks and ziplists
 *   read.c     values;  stream.c  streams;  modules.c  JSON documents
 *   write.c    writes values in their plain encodings
 *   payload.c  DUMP and RESTORE, for procedure-redis. Whole files are in sdk/ctl/redis
 *
 * The two vendors give the types from 22 on different meanings. No memory is taken for a size in
 * the input before its bytes have arrived. */
#ifndef RDB_RDB_H
#define RDB_RDB_H

#include "rdb/payload.h"
#include "rdb/words.h"

#define RDB_WORK_BYTES (16u << 10)  /* between two calls of rdb_user.allows */
#define RDB_STRING_MAX (128u << 20) /* of a name, a member or a pack */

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

/* What precedes each value that a module has saved. */
enum rdb_tag { TAG_END, TAG_SIGNED, TAG_UNSIGNED, TAG_FLOAT, TAG_DOUBLE, TAG_STRING };

uint64_t rdb_crc(uint64_t crc, const void *bytes, size_t len);

/* ---- writing --------------------------------------------------------------------------------- */

/* The caller zeroes it, and sets the first members. */
struct rdb_writer {
    struct sink sink; /* must be first; for the caller */
    struct rdb_user user;
    int is_payload;               /* scores are doubles, and streams keep their counts */
    int is_for_newer;             /* see rdb_is_disputed */
    enum rdb_code deadlines_code; /* for a hash that may have some; 0: as any other */
    /* If the caller removes bytes from the beginning of `out`, it counts them in `flushed`. Then
     * `amend` may be asked to replace some. */
    void (*amend)(struct rdb_writer *w, uint64_t at, const char *bytes, size_t len);
    struct kvs_buf out;
    uint64_t flushed;
    size_t work;
    /* The current key. */
    struct key key;
    uint64_t count_at, count;
    /* Its stream. `count` is the number of nodes, and after has_last_id that of groups. */
    struct kvs_buf node, names; /* entries of the listpack; its first fields */
    struct id first, base, last;
    uint64_t node_entries, node_items, length;
    int has_last_id, has_group;
    /* Its current group: the pending entries as in the file; struct owned, and their names. */
    struct kvs_buf pending, owned, owners;
    uint64_t pending_count;
};

void rdb_writer_init(struct rdb_writer *w);
void rdb_writer_fini(struct rdb_writer *w);
/* Writes the type of a key and, except in a payload, its name. */
void rdb_write_begin(struct rdb_writer *w, const struct key *key);
void rdb_write_part(struct rdb_writer *w, enum part part, const struct kvs_slice *words,
                    size_t count);
/* Returns 0 if the parts were no whole value. */
int rdb_write_end(struct rdb_writer *w);
/* Drops what was written from this offset on. */
void rdb_cut_back(struct rdb_writer *w, uint64_t at);
void rdb_put_length(struct kvs_buf *b, uint64_t n);

/* ---- reading --------------------------------------------------------------------------------- */

/* The caller zeroes it, and sets `user`, `sink`, and either `file` or `rest`. */
struct rdb {
    struct rdb_user user;
    struct sink *sink;
    FILE *file;
    struct kvs_slice rest; /* of a payload */
    uint64_t offset, crc;  /* in the file */
    size_t work;
    int is_valkey, is_in_key, is_stopped;
    int is_base; /* the file belongs to an append-only log, and lacks the changes after it */
    int lacks_checksum, has_indexes; /* the latter: a search module has saved some */
    uint64_t earliest_ms;            /* of the deadlines in the current hash */
    uint64_t module_version;         /* of the current value of a module */
    struct id top;                   /* of the last entry of the current stream */
    struct kvs_buf name, first, second, packed, words;
    /* Why the reading has ended early, or "". After that, all reads return zeros. */
    char wrong[240];
};

void rdb_init(struct rdb *r);
void rdb_fini(struct rdb *r);
int rdb_is_type(const struct rdb *r, uint32_t code);
/* Passes on what follows a type, or RDB_LIBRARY. Sets the kind and the name of the key. */
void rdb_read_key(struct rdb *r, uint32_t code, struct key *key);
/* Skips what follows RDB_MODULE_DATA, which belongs to no key, and sets has_indexes. */
void rdb_read_module_data(struct rdb *r);
/* Skips what a module has saved: values, each after its tag. */
void rdb_skip_module(struct rdb *r);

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
/* Room for `n` more bytes; or NULL, and then the reading has ended. */
char *rdb_room(struct rdb *r, struct kvs_buf *b, size_t n);
void rdb_bytes(struct rdb *r, void *to, size_t len);
uint64_t rdb_fixed(struct rdb *r, size_t len); /* little-endian, of up to 8 bytes */
uint64_t rdb_length(struct rdb *r);
void rdb_skip_lengths(struct rdb *r, unsigned count);
/* May use `to` for its bytes. ptr is NULL if the string was too large; the sink knows that. */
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

/* Reads the next string, with r->first. */
struct pack pack_read(struct rdb *r, int is_ziplist);
int pack_has_more(const struct pack *p);
/* An entry that is a number is written into `text`. A missing entry is damage. */
struct kvs_slice pack_next(struct pack *p, char text[ID_SIZE]);
int64_t rdb_signed(uint64_t bits, unsigned bit_count);
struct kvs_slice signed_word(int64_t n, char text[ID_SIZE]);

void rdb_read_stream(struct rdb *r, unsigned level);
/* Sets the type of the key, and its kind if rdb_read_document can read what follows. */
void rdb_read_module_id(struct rdb *r, struct key *key);
void rdb_read_document(struct rdb *r);

#endif
