/* SPDX-License-Identifier: MIT
 *
 * Reads values; see rdb.h. */
#include <math.h>

#include "rdb/rdb.h"

#define NODE_PLAIN 1u /* a node of a list that is a single element */

static struct kvs_slice score_word(struct rdb *r, double score, char room[ID_SIZE])
{
    uint64_t bits;

    if (isnan(score)) {
        rdb_damaged(r, "a score");
    }
    if (r->file != NULL) {
        return kvs_slice(room, (size_t)snprintf(room, ID_SIZE, "%.17g", score));
    }
    memcpy(&bits, &score, sizeof bits);
    kvs_put_u64(room, bits);
    return kvs_slice(room, sizeof bits);
}

/* NaN if it is none. */
static double score_parse(struct kvs_slice word)
{
    char text[400], *end;
    double score;

    if (word.len == 0 || word.len >= sizeof text) {
        return (double)NAN;
    }
    memcpy(text, word.ptr, word.len);
    text[word.len] = '\0';
    score = strtod(text, &end);
    return (size_t)(end - text) == word.len ? score : (double)NAN;
}

/* As text, a score follows its length. The three highest lengths are scores themselves. */
static double read_score(struct rdb *r, int is_text)
{
    uint64_t n = rdb_fixed(r, is_text ? 1 : 8);
    char text[UINT8_MAX];
    double score;

    if (!is_text) {
        memcpy(&score, &n, sizeof score);
        return score;
    }
    if (n >= 253) {
        return n == 253 ? (double)NAN : n == 254 ? HUGE_VAL : -HUGE_VAL;
    }
    rdb_bytes(r, text, (size_t)n);
    return score_parse(kvs_slice(text, (size_t)n));
}

/* Passes on a member of two words, with its deadline. 0 and -1 stand for none. */
static void take_pair(struct rdb *r, const struct kvs_slice words[2], uint64_t expires_ms)
{
    char text[ID_SIZE];

    if (expires_ms == 0 || expires_ms == UINT64_MAX) {
        rdb_part(r, PART_MEMBER, words, 2);
    } else if (expires_ms > INT64_MAX) {
        rdb_damaged(r, "the deadline of a field");
    } else {
        rdb_part(r, PART_MEMBER,
                 (struct kvs_slice[]){words[0], words[1], number_word(expires_ms, text)}, 3);
    }
}

static void read_member(struct rdb *r, uint32_t code)
{
    struct kvs_slice words[2];
    char text[ID_SIZE];
    uint64_t expires_ms = code == RDB_HASH_DEADLINES ? rdb_length(r) : 0;

    expires_ms += expires_ms == 0 ? 0 : r->earliest_ms - 1;
    words[0] =
        rdb_string_up_to(r, &r->first, code == RDB_STRING ? STRING_BYTES_MAX : RDB_STRING_MAX);
    if (code == RDB_STRING || code == RDB_LIST || code == RDB_SET) {
        rdb_part(r, PART_MEMBER, words, 1);
        return;
    }
    if (code == RDB_ZSET || code == RDB_ZSET_TEXT) {
        words[1] = words[0];
        words[0] = score_word(r, read_score(r, code == RDB_ZSET_TEXT), text);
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
        if (kind == KIND_ZSET) {
            words[0] = score_word(r, score_parse(words[0]), texts[2]);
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
    char *text;

    if (s.ptr != NULL && ((width != 2 && width != 4 && width != 8) ||
                          s.len != 8 + (uint64_t)width * kvs_get_u32(s.ptr + 4))) {
        rdb_damaged(r, "a set");
    }
    for (size_t at = 8; at < s.len && (text = rdb_room(r, &r->second, ID_SIZE)) != NULL;
         at += width) {
        uint8_t bytes[8] = {0};

        memcpy(bytes, s.ptr + at, width);
        word = signed_word(rdb_signed(kvs_get_u64(bytes), 8 * width), text);
        rdb_part(r, PART_MEMBER, &word, 1);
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

int rdb_is_type(const struct rdb *r, uint32_t code)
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
        rdb_skip_module(r);
        break;
    default:
        read_pack(r, t->kind, t->form == FORM_ZIPLIST, t->detail);
    }
}

void rdb_read_key(struct rdb *r, uint32_t code, struct key *key)
{
    struct kvs_slice text =
        r->file != NULL || code == RDB_LIBRARY ? rdb_string(r, &r->name) : kvs_slice("", 0);

    key->kind = code == RDB_LIBRARY ? KIND_LIBRARY : TYPES[code].kind;
    if (code == RDB_MODULE) {
        rdb_read_module_id(r, key);
    }
    if (!rdb_is_ok(r)) {
        return;
    }
    key->name = code == RDB_LIBRARY ? library_title(text) : text;
    r->sink->begin(r->sink, key);
    r->is_in_key = 1;
    if (code == RDB_LIBRARY) {
        rdb_part(r, PART_MEMBER, &text, 1);
    } else if (key->kind == KIND_DOCUMENT) {
        rdb_read_document(r);
    } else {
        read_value(r, code);
    }
    r->is_in_key = 0;
    key->expires_ms = 0;
    if (rdb_is_ok(r) && !r->sink->end(r->sink)) {
        rdb_fail(r, "stopped");
    }
}
