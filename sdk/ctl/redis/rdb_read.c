/* SPDX-License-Identifier: MIT
 *
 * Reads the records of an RDB file; see rdb.h. */
#include <math.h>

#include "redis/rdb.h"

#define HEAD_SIZE        9u
#define CHECKSUM_VERSION 5u  /* the first that has one */
#define MARK_SIZE        40u /* follows a file that redis-cli --rdb has written to a pipe */
#define NODE_PLAIN       1u  /* a node of a list that is a single element */

/* ---- values ---------------------------------------------------------------------------------- */

static int is_score(struct kvs_slice word)
{
    char text[400], *end;

    (void)snprintf(text, sizeof text, "%.*s", (int)word.len, word.ptr);
    return !isnan(strtod(text, &end)) && word.len > 0 && (size_t)(end - text) == word.len;
}

/* A score as text after its length. The three highest lengths are scores themselves. */
static struct kvs_slice read_text_score(struct rdb *r)
{
    static const char *const SPECIAL[] = {"nan", "inf", "-inf"};
    size_t len = (size_t)rdb_fixed(r, 1);
    char *text = buf_room(&r->second, UINT8_MAX);
    struct kvs_slice word = len >= 253 ? kvs_slice_str(SPECIAL[len - 253]) : kvs_slice(text, len);

    rdb_bytes(r, text, len >= 253 ? 0 : len);
    if (rdb_is_ok(r) && !is_score(word)) {
        rdb_damaged(r, "a score");
    }
    return word;
}

/* Passes on a member of two words, unless its deadline has passed. 0 and -1 stand for none. */
static void take_pair(struct rdb *r, const struct kvs_slice words[2], uint64_t expires_ms)
{
    if (expires_ms != 0 && expires_ms != UINT64_MAX && rdb_is_ok(r)) {
        if (expires_ms <= now_ms()) {
            return;
        }
        r->sink->lose(r->sink, LOSS_FIELD_DEADLINES);
    }
    rdb_part(r, PART_MEMBER, words, 2);
}

static void read_member(struct rdb *r, uint32_t code)
{
    struct kvs_slice words[2];
    char text[ID_SIZE];
    uint64_t bits, expires_ms = code == RDB_HASH_DEADLINES ? rdb_length(r) : 0;
    double score;

    expires_ms += expires_ms == 0 ? 0 : r->earliest_ms - 1;
    words[0] =
        rdb_string_up_to(r, &r->first, code == RDB_STRING ? STRING_BYTES_MAX : RDB_STRING_MAX);
    if (code == RDB_STRING || code == RDB_LIST || code == RDB_SET) {
        rdb_part(r, PART_MEMBER, words, 1);
        return;
    }
    if (code == RDB_ZSET) {
        bits = rdb_fixed(r, 8);
        memcpy(&score, &bits, sizeof score);
        if (isnan(score)) {
            rdb_damaged(r, "a score");
        }
        words[1] = words[0];
        words[0] = kvs_slice(text, (size_t)snprintf(text, sizeof text, "%.17g", score));
    } else if (code == RDB_ZSET_TEXT) {
        words[1] = words[0];
        words[0] = read_text_score(r);
    } else {
        words[1] = rdb_string(r, &r->second);
        expires_ms = code == RDB_HASH_DEADLINES_VALKEY ? rdb_fixed(r, 8) : expires_ms;
    }
    take_pair(r, words, expires_ms);
}

/* `width`: the number of entries for each member. */
static void read_pack(struct rdb *r, enum kind kind, int is_ziplist, size_t width)
{
    struct pack p = pack_read(r, is_ziplist);
    struct kvs_slice words[3] = {{"", 0}};
    char texts[3][ID_SIZE];

    while (pack_has_more(&p)) {
        for (size_t i = 0; i < width; i++) {
            words[kind == KIND_ZSET ? 1 - i : i] = pack_next(&p, texts[i]);
        }
        if (kind == KIND_ZSET && rdb_is_ok(r) && !is_score(words[0])) {
            rdb_damaged(r, "a score");
        }
        if (width == 3) {
            take_pair(r, words, number_of(words[2]));
        } else {
            rdb_part(r, PART_MEMBER, words, width);
        }
    }
}

static void read_intset(struct rdb *r)
{
    struct kvs_slice s = rdb_string(r, &r->first), word;
    uint32_t width = s.len < 8 ? 0 : kvs_get_u32(s.ptr);
    char text[ID_SIZE];

    if (s.ptr != NULL && ((width != 2 && width != 4 && width != 8) ||
                          s.len != 8 + (uint64_t)width * kvs_get_u32(s.ptr + 4))) {
        rdb_damaged(r, "a set");
    }
    for (size_t at = 8; at < s.len && rdb_is_ok(r); at += width) {
        uint8_t bytes[8] = {0};

        memcpy(bytes, s.ptr + at, width);
        word = signed_word(rdb_signed(kvs_get_u64(bytes), 8 * width), text);
        rdb_part(r, PART_MEMBER, &word, 1);
    }
}

/* Skips what a module has saved: values, each after its tag. */
static void skip_module(struct rdb *r)
{
    for (uint64_t tag = rdb_length(r); tag != 0 && rdb_is_ok(r); tag = rdb_length(r)) {
        if (tag <= 2) {
            (void)rdb_length(r);
        } else if (tag <= 4) {
            (void)rdb_fixed(r, tag == 3 ? 4 : 8);
        } else if (tag == 5) {
            (void)rdb_string(r, &r->first);
        } else {
            rdb_damaged(r, "the data of a module");
        }
    }
}

static void read_members(struct rdb *r, uint32_t code)
{
    for (uint64_t n = rdb_length(r); n > 0 && rdb_is_ok(r); n--) {
        if (code != RDB_LIST_ZIPLISTS && code != RDB_LIST_LISTPACKS) {
            read_member(r, code);
        } else if (code == RDB_LIST_LISTPACKS && rdb_length(r) == NODE_PLAIN) {
            read_member(r, RDB_LIST);
        } else {
            read_pack(r, KIND_LIST, code == RDB_LIST_ZIPLISTS, 1);
        }
    }
}

enum form {
    FORM_UNKNOWN,
    FORM_ONE,
    FORM_MEMBERS,
    FORM_LISTPACK,
    FORM_ZIPLIST,
    FORM_INTSET,
    FORM_STREAM,
    FORM_MODULE
};

static const struct type {
    enum kind kind;
    enum form form;
    unsigned detail; /* entries for each member of a pack; or the level of a stream */
} TYPES[] = {
    [RDB_STRING] = {KIND_STRING, FORM_ONE, 0},
    [RDB_LIST] = {KIND_LIST, FORM_MEMBERS, 0},
    [RDB_SET] = {KIND_SET, FORM_MEMBERS, 0},
    [RDB_ZSET_TEXT] = {KIND_ZSET, FORM_MEMBERS, 0},
    [RDB_HASH] = {KIND_HASH, FORM_MEMBERS, 0},
    [RDB_ZSET] = {KIND_ZSET, FORM_MEMBERS, 0},
    [RDB_MODULE] = {KIND_OTHER, FORM_MODULE, 0},
    [RDB_LIST_ZIPLIST] = {KIND_LIST, FORM_ZIPLIST, 1},
    [RDB_INTSET] = {KIND_SET, FORM_INTSET, 0},
    [RDB_ZSET_ZIPLIST] = {KIND_ZSET, FORM_ZIPLIST, 2},
    [RDB_HASH_ZIPLIST] = {KIND_HASH, FORM_ZIPLIST, 2},
    [RDB_LIST_ZIPLISTS] = {KIND_LIST, FORM_MEMBERS, 0},
    [RDB_STREAM_1] = {KIND_STREAM, FORM_STREAM, 1},
    [RDB_HASH_LISTPACK] = {KIND_HASH, FORM_LISTPACK, 2},
    [RDB_ZSET_LISTPACK] = {KIND_ZSET, FORM_LISTPACK, 2},
    [RDB_LIST_LISTPACKS] = {KIND_LIST, FORM_MEMBERS, 0},
    [RDB_STREAM_2] = {KIND_STREAM, FORM_STREAM, 2},
    [RDB_SET_LISTPACK] = {KIND_SET, FORM_LISTPACK, 1},
    [RDB_STREAM_3] = {KIND_STREAM, FORM_STREAM, 3},
    [RDB_HASH_DEADLINES_VALKEY] = {KIND_HASH, FORM_MEMBERS, 0},
    [RDB_HASH_DEADLINES] = {KIND_HASH, FORM_MEMBERS, 0},
    [RDB_HASH_DEADLINES_LISTPACK] = {KIND_HASH, FORM_LISTPACK, 3},
    [RDB_STREAM_4] = {KIND_STREAM, FORM_STREAM, 4},
    [RDB_STREAM_5] = {KIND_STREAM, FORM_STREAM, 5},
};

static int is_type(const struct rdb *r, uint32_t code)
{
    return code < KVS_ARRAY_COUNT(TYPES) && TYPES[code].form != FORM_UNKNOWN &&
           (code < RDB_HASH_DEADLINES_VALKEY ||
            r->is_valkey == (code == RDB_HASH_DEADLINES_VALKEY));
}

static void read_value(struct rdb *r, uint32_t code)
{
    const struct type *t = &TYPES[code];

    if (t->kind == KIND_HASH && code >= RDB_HASH_DEADLINES_VALKEY) {
        r->earliest_ms = rdb_fixed(r, r->is_valkey ? 0 : 8);
    }
    switch (t->form) {
    case FORM_ONE:
        read_member(r, code);
        break;
    case FORM_MEMBERS:
        read_members(r, code);
        break;
    case FORM_INTSET:
        read_intset(r);
        break;
    case FORM_STREAM:
        rdb_read_stream(r, t->detail);
        break;
    case FORM_MODULE:
        rdb_skip_lengths(r, 1);
        skip_module(r);
        break;
    default:
        read_pack(r, t->kind, t->form == FORM_ZIPLIST, t->detail);
    }
}

/* ---- records --------------------------------------------------------------------------------- */

static void read_key(struct rdb *r, uint32_t code, struct key *key)
{
    struct kvs_slice text = rdb_string(r, &r->name);

    if (!rdb_is_ok(r)) {
        return;
    }
    key->kind = code == RDB_LIBRARY ? KIND_LIBRARY : TYPES[code].kind;
    key->name = code == RDB_LIBRARY ? library_title(text) : text;
    r->sink->begin(r->sink, key);
    r->is_in_key = 1;
    if (code == RDB_LIBRARY) {
        rdb_part(r, PART_MEMBER, &text, 1);
    } else {
        read_value(r, code);
    }
    r->is_in_key = 0;
    key->expires_ms = 0;
    if (rdb_is_ok(r) && !r->sink->end(r->sink)) {
        rdb_fail(r, "stopped");
    }
}

static void read_field(struct rdb *r)
{
    struct kvs_slice name = rdb_string(r, &r->first), value = rdb_string(r, &r->second);

    r->is_base |= kvs_slice_eq_str(value, "1") &&
                  (kvs_slice_eq_str(name, "aof-base") || kvs_slice_eq_str(name, "aof-preamble"));
}

/* `key` collects what precedes the next key. */
static void read_record(struct rdb *r, uint32_t code, struct key *key)
{
    uint64_t n;

    switch (code) {
    case RDB_DATABASE:
        n = rdb_length(r);
        key->db = n > INT32_MAX ? INT32_MAX : (uint32_t)n;
        break;
    case RDB_DEADLINE_MS:
    case RDB_DEADLINE_S:
        n = code == RDB_DEADLINE_MS ? rdb_fixed(r, 8) : rdb_fixed(r, 4) * 1000;
        key->expires_ms = (int64_t)n <= 0 ? 1 : n;
        break;
    case RDB_FIELD:
        read_field(r);
        break;
    case RDB_IDLE:
    case RDB_SIZES:
    case RDB_SLOT:
        rdb_skip_lengths(r, code == RDB_IDLE ? 1 : code == RDB_SIZES ? 2 : 3);
        break;
    case RDB_HASH_ZIPMAP:
        rdb_fail(r, "it has a hash of a version before Redis 2.6, which is too old. Start a newer "
                    "server on the file, and copy from redis://HOST:PORT");
        break;
    case RDB_FREQUENCY:
        (void)rdb_fixed(r, 1);
        break;
    case RDB_MODULE_DATA: /* it belongs to no key; for example, the definition of an index */
        rdb_skip_lengths(r, 3);
        skip_module(r);
        break;
    default:
        if (code == RDB_LIBRARY || is_type(r, code)) {
            read_key(r, code, key);
        } else {
            rdb_fail(r,
                     "byte %" PRIu64
                     " begins a record of the unknown type %u, so the file is damaged or of "
                     "another version. Start its server, and copy from redis://HOST:PORT",
                     r->offset - 1, code);
        }
    }
}

static void refuse_log(struct rdb *r)
{
    rdb_fail(r, "this is an append-only file. Start Redis on a copy of its folder, and copy from "
                "redis://HOST:PORT");
}

static void read_head(struct rdb *r)
{
    char head[HEAD_SIZE + 1] = "";
    size_t len = fread(head, 1, HEAD_SIZE, r->file), name_len;

    r->offset = len;
    r->crc = rdb_crc(0, head, len);
    r->is_valkey = strncmp(head, "VALKEY", 6) == 0;
    name_len = r->is_valkey ? 6 : strncmp(head, "REDIS", 5) == 0 ? 5 : 0;
    r->lacks_checksum = number_of(kvs_slice_str(head + name_len)) < CHECKSUM_VERSION;
    if (head[0] == '*' || strncmp(head, "file ", 5) == 0 || strncmp(head, "#TS:", 4) == 0) {
        refuse_log(r);
    } else if (memcmp(head, "\x1f\x8b", 2) == 0) {
        rdb_fail(r, "it is compressed. Unpack it, as in: zcat FILE | kvsctl redis copy -");
    } else if (name_len == 0 || len < HEAD_SIZE || number_of(kvs_slice_str(head + name_len)) == 0) {
        rdb_fail(r, "this is not an RDB file of Redis or Valkey");
    }
}

static void read_tail(struct rdb *r)
{
    uint64_t crc = r->crc, stored = rdb_fixed(r, r->lacks_checksum ? 0 : 8);
    char rest[MARK_SIZE + 2] = "";
    size_t len = fread(rest, 1, MARK_SIZE + 1, r->file);

    r->lacks_checksum = stored == 0; /* also if rdbchecksum is off */
    if (stored != 0 && stored != crc) {
        rdb_fail(r, "it is damaged: its checksum is wrong");
    }
    if (rest[0] == '*' || rest[0] == '#') {
        refuse_log(r);
    }
    if (len > 0 && (len != MARK_SIZE || strspn(rest, "0123456789abcdef") != MARK_SIZE)) {
        rdb_fail(r, "it is damaged: more bytes follow its end");
    }
}

int rdb_read(struct rdb *r)
{
    struct kvs_buf *const buffers[] = {&r->name, &r->first, &r->second, &r->packed, &r->words};
    struct key key = {0};
    uint32_t code;

    for (size_t i = 0; i < KVS_ARRAY_COUNT(buffers); i++) {
        buf_begin(buffers[i]);
    }
    read_head(r);
    while ((code = (uint32_t)rdb_fixed(r, 1)) != RDB_END && rdb_is_ok(r)) {
        read_record(r, code, &key);
    }
    read_tail(r);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(buffers); i++) {
        kvs_buf_fini(buffers[i]);
    }
    return rdb_is_ok(r);
}
