/* SPDX-License-Identifier: MIT
 *
 * Writes an RDB file of version 9, in its plain encodings; see rdb.h. The number of members
 * precedes them, so it is filled in afterwards. The checksum is computed by reading the file again.
 *
 * That version has no place for the highest deleted ID of a stream, nor for its counts of entries
 * added and read. A file with libraries gets version 10, the first that has them. */
#include <errno.h>
#include <unistd.h>

#include "redis/rdb.h"

#define FLUSH_BYTES  (1u << 20)
#define NODE_ENTRIES 100u
#define NODE_BYTES   4096u

/* A pending entry, as its consumer lists it. */
struct owned {
    uint64_t consumer; /* its number within the group */
    struct id id;
};

struct writer {
    struct sink sink; /* must be first */
    int fd, error, has_libraries;
    int is_for_newer;   /* see rdb_is_disputed */
    struct kvs_buf out; /* what follows the first `flushed` bytes */
    uint64_t flushed;
    uint32_t db; /* UINT32_MAX before the first key */
    /* The current key. */
    struct key key;
    uint64_t key_at, count_at, count;
    int is_lost;
    /* Its stream. `count` is the number of nodes, and after has_last_id that of groups. */
    struct kvs_buf node, names; /* entries of the listpack; its first fields */
    struct id base, last;
    uint64_t node_entries, node_items, length;
    int has_last_id, has_group;
    /* Its current group. */
    struct kvs_buf pending, owned; /* the entries as in the file, and as struct owned */
    json_t *consumers;             /* their numbers, by name */
};

static void put_byte(struct kvs_buf *b, unsigned byte)
{
    kvs_buf_append(b, &(uint8_t){(uint8_t)byte}, 1);
}

static void put_fixed(struct kvs_buf *b, uint64_t n, size_t len)
{
    uint8_t bytes[8];

    kvs_put_u64(bytes, n);
    kvs_buf_append(b, bytes, len);
}

static void put_long_length(struct kvs_buf *b, uint64_t n)
{
    put_byte(b, n > UINT32_MAX ? 0x81 : 0x80);
    put_fixed(b, n > UINT32_MAX ? __builtin_bswap64(n) : __builtin_bswap32((uint32_t)n),
              n > UINT32_MAX ? 8 : 4);
}

static void put_length(struct kvs_buf *b, uint64_t n)
{
    if (n < 0x40) {
        put_byte(b, (unsigned)n);
    } else {
        put_long_length(b, n);
    }
}

static void put_string(struct kvs_buf *b, struct kvs_slice s)
{
    put_length(b, s.len);
    kvs_buf_append(b, s.ptr, s.len);
}

static void put_id(struct kvs_buf *b, struct id id)
{
    put_fixed(b, __builtin_bswap64(id.ms), 8);
    put_fixed(b, __builtin_bswap64(id.seq), 8);
}

/* ---- the file -------------------------------------------------------------------------------- */

static void write_at(struct writer *w, uint64_t at, const char *bytes, size_t len)
{
    while (len > 0 && w->error == 0) {
        ssize_t n = pwrite(w->fd, bytes, len, (off_t)at);

        w->error = n < 0 ? errno : 0;
        n = n < 0 ? 0 : n;
        at += (uint64_t)n;
        bytes += n;
        len -= (size_t)n;
    }
}

static void flush(struct writer *w)
{
    write_at(w, w->flushed, w->out.ptr, w->out.len);
    w->flushed += w->out.len;
    kvs_buf_clear(&w->out);
}

/* Drops what was written from this offset on. */
static void cut_back(struct writer *w, uint64_t at)
{
    w->out.len = at > w->flushed ? (size_t)(at - w->flushed) : 0;
    w->flushed = at - w->out.len;
}

static void count_begin(struct writer *w)
{
    w->count = 0;
    put_long_length(&w->out, 0);
    w->count_at = w->flushed + w->out.len - 4;
}

static void count_end(struct writer *w)
{
    char bytes[4];

    kvs_put_u32(bytes, __builtin_bswap32((uint32_t)w->count));
    if (w->count_at >= w->flushed) {
        memcpy(w->out.ptr + (w->count_at - w->flushed), bytes, sizeof bytes);
    } else {
        write_at(w, w->count_at, bytes, sizeof bytes);
    }
}

/* ---- streams --------------------------------------------------------------------------------- */

/* Appends the size of an entry of a listpack, in groups of seven bits. */
static void pack_end(struct kvs_buf *b, size_t size, int is_padded)
{
    unsigned groups = is_padded ? 2 : 1;

    for (size_t rest = size >> 7; rest > 0; rest >>= 7) {
        groups++;
    }
    for (unsigned i = groups; i-- > 0;) {
        put_byte(b, (unsigned)((size >> (7 * i)) & 127) | (i + 1 < groups ? 128 : 0));
    }
}

static void pack_number(struct kvs_buf *b, uint64_t n)
{
    put_byte(b, n < 128 ? (unsigned)n : 0xf4);
    put_fixed(b, n, n < 128 ? 0 : 8);
    pack_end(b, n < 128 ? 1 : 9, 0);
}

static void pack_text(const struct writer *w, struct kvs_buf *b, struct kvs_slice s)
{
    put_byte(b, s.len < 64 ? 0x80 | (unsigned)s.len : 0xf0);
    put_fixed(b, s.len, s.len < 64 ? 0 : 4);
    kvs_buf_append(b, s.ptr, s.len);
    pack_end(b, s.len + (s.len < 64 ? 1 : 5), rdb_is_disputed(s.len) && !w->is_for_newer);
}

static void node_end(struct writer *w)
{
    uint64_t items = w->node_items + 2;

    if (w->node_entries == 0) {
        return;
    }
    put_length(&w->out, sizeof w->base);
    put_id(&w->out, w->base);
    put_length(&w->out, w->node.len + 11);
    put_fixed(&w->out, w->node.len + 11, 4);
    put_fixed(&w->out, items < UINT16_MAX ? items : UINT16_MAX, 2);
    pack_number(&w->out, w->node_entries);
    pack_number(&w->out, 0); /* deleted entries */
    kvs_buf_append(&w->out, w->node.ptr, w->node.len);
    put_byte(&w->out, 0xff);
    kvs_buf_clear(&w->node);
    w->node_entries = 0;
    w->count++;
}

/* A node has entries with the same fields, which it names once. */
static void put_entry(struct writer *w, const struct kvs_slice *words, size_t count)
{
    size_t before = w->names.len;

    for (size_t i = 1; i < count; i += 2) {
        pack_text(w, &w->names, words[i]);
    }
    if (w->node_entries == NODE_ENTRIES || w->node.len > NODE_BYTES || w->names.len != 2 * before ||
        memcmp(w->names.ptr, w->names.ptr + before, before) != 0) {
        node_end(w);
    }
    kvs_buf_drop(&w->names, before);
    w->last = id_of(words[0]);
    if (w->node_entries++ == 0) {
        w->base = w->last;
        pack_number(&w->node, count / 2);
        kvs_buf_append(&w->node, w->names.ptr, w->names.len);
        pack_number(&w->node, 0);
        w->node_items = count / 2 + 2;
    }
    pack_number(&w->node, 2); /* the flag for the fields of its node */
    pack_number(&w->node, w->last.ms - w->base.ms);
    pack_number(&w->node, w->last.seq - w->base.seq);
    for (size_t i = 2; i < count; i += 2) {
        pack_text(w, &w->node, words[i]);
    }
    pack_number(&w->node, count / 2 + 3);
    w->node_items += count / 2 + 4;
    w->length++;
}

static void put_last_id(struct writer *w, struct id last)
{
    node_end(w);
    count_end(w);
    put_length(&w->out, w->length);
    put_length(&w->out, last.ms);
    put_length(&w->out, last.seq);
    count_begin(w);
    w->has_last_id = 1;
}

static int owned_compare(const void *a, const void *b)
{
    const struct owned *x = a, *y = b;

    return x->consumer != y->consumer ? (x->consumer > y->consumer) - (x->consumer < y->consumer)
                                      : id_compare(&x->id, &y->id);
}

/* Adds the consumer if it is new. */
static uint64_t consumer_number(struct writer *w, struct kvs_slice name)
{
    const char *text = name.len == 0 ? "" : name.ptr;

    if (json_object_getn(w->consumers, text, name.len) == NULL) {
        json_t *number = json_integer((json_int_t)json_object_size(w->consumers));

        need_memory(json_object_setn_new_nocheck(w->consumers, text, name.len, number) == 0);
    }
    return (uint64_t)json_integer_value(json_object_getn(w->consumers, text, name.len));
}

static void put_pending_and_consumers(struct writer *w)
{
    struct owned *owned = (void *)w->owned.ptr;
    size_t count = w->owned.len / sizeof *owned, i = 0, end = 0;

    if (count > 0) {
        qsort(owned, count, sizeof *owned, owned_compare);
    }
    put_length(&w->out, count);
    kvs_buf_append(&w->out, w->pending.ptr, w->pending.len);
    put_length(&w->out, json_object_size(w->consumers));
    for (void *at = json_object_iter(w->consumers); at != NULL; /* in the order of their numbers */
         at = json_object_iter_next(w->consumers, at)) {
        uint64_t number = (uint64_t)json_integer_value(json_object_iter_value(at));

        while (end < count && owned[end].consumer == number) {
            end++;
        }
        put_string(&w->out, kvs_slice(json_object_iter_key(at), json_object_iter_key_len(at)));
        put_fixed(&w->out, now_ms(), 8);
        put_length(&w->out, end - i);
        for (; i < end; i++) {
            put_id(&w->out, owned[i].id);
        }
    }
}

static void group_end(struct writer *w)
{
    if (w->has_group) {
        put_pending_and_consumers(w);
        (void)json_object_clear(w->consumers);
    }
    kvs_buf_clear(&w->pending);
    kvs_buf_clear(&w->owned);
    w->has_group = 0;
}

static void put_of_group(struct writer *w, enum part part, const struct kvs_slice *words)
{
    if (part == PART_GROUP) {
        group_end(w);
        put_string(&w->out, words[0]);
        put_length(&w->out, id_of(words[1]).ms);
        put_length(&w->out, id_of(words[1]).seq);
        w->has_group = 1;
        w->count++;
    } else if (part == PART_CONSUMER) {
        (void)consumer_number(w, words[0]);
    } else {
        struct owned owned = {consumer_number(w, words[3]), id_of(words[0])};

        put_id(&w->pending, owned.id);
        put_fixed(&w->pending, number_of(words[1]), 8);
        put_length(&w->pending, number_of(words[2]));
        kvs_buf_append(&w->owned, &owned, sizeof owned);
    }
}

/* ---- keys ------------------------------------------------------------------------------------ */

static void on_begin(struct sink *s, const struct key *key)
{
    static const uint8_t CODES[KIND_LIBRARY + 1] = {[KIND_LIST] = RDB_LIST,
                                                    [KIND_SET] = RDB_SET,
                                                    [KIND_HASH] = RDB_HASH,
                                                    [KIND_ZSET] = RDB_ZSET,
                                                    [KIND_STREAM] = RDB_STREAM_1};
    struct writer *w = (struct writer *)s;

    if (key->db != w->db && key->kind != KIND_LIBRARY) {
        put_byte(&w->out, RDB_DATABASE);
        put_length(&w->out, w->db = key->db);
    }
    w->key = *key;
    w->key_at = w->flushed + w->out.len;
    w->count = w->length = 0;
    w->is_lost = w->has_last_id = 0;
    if (key->kind == KIND_LIBRARY) {
        put_byte(&w->out, RDB_LIBRARY);
        w->has_libraries = 1;
        return;
    }
    if (key->expires_ms != 0) {
        put_byte(&w->out, RDB_DEADLINE_MS);
        put_fixed(&w->out, key->expires_ms, 8);
    }
    put_byte(&w->out, CODES[key->kind]);
    put_string(&w->out, key->name);
    if (key->kind != KIND_STRING || is_long_string(key)) {
        count_begin(w);
    }
}

static void on_part(struct sink *s, enum part part, const struct kvs_slice *words, size_t count)
{
    struct writer *w = (struct writer *)s;

    if (part == PART_RESET) {
        cut_back(w, w->count_at - 1);
        count_begin(w);
    } else if (part == PART_LAST_ID) {
        put_last_id(w, id_of(words[0]));
    } else if (part != PART_MEMBER) {
        put_of_group(w, part, words);
    } else if (w->key.kind == KIND_STREAM) {
        put_entry(w, words, count);
    } else if (is_long_string(&w->key)) {
        kvs_buf_append(&w->out, words[0].ptr, words[0].len);
        w->count += words[0].len;
    } else if (w->key.kind == KIND_ZSET) {
        double score = score_of(words[0]);
        uint64_t bits;

        memcpy(&bits, &score, sizeof bits);
        put_string(&w->out, words[1]);
        put_fixed(&w->out, bits, 8);
        w->count++;
    } else {
        for (size_t i = 0; i < count; i++) {
            put_string(&w->out, words[i]);
        }
        w->count++;
    }
    if (w->out.len >= FLUSH_BYTES) {
        flush(w);
    }
}

static void on_lose(struct sink *s, enum loss loss)
{
    (void)loss;
    ((struct writer *)s)->is_lost = 1;
}

static int on_end(struct sink *s)
{
    struct writer *w = (struct writer *)s;

    node_end(w);
    group_end(w);
    if (w->is_lost || (w->key.kind == KIND_STREAM ? !w->has_last_id : w->count == 0)) {
        cut_back(w, w->key_at);
    } else if (is_long_string(&w->key) ||
               (w->key.kind != KIND_STRING && w->key.kind != KIND_LIBRARY)) {
        count_end(w);
    }
    return w->error == 0;
}

struct sink *rdb_writer_new(int fd, int is_for_newer)
{
    struct writer *w = kvs_calloc(&ctl_heap, &ctl_memory, sizeof *w);

    *w = (struct writer){.sink = {on_begin, on_part, on_lose, on_end},
                         .fd = fd,
                         .is_for_newer = is_for_newer,
                         .db = UINT32_MAX};
    buf_begin(&w->out);
    buf_begin(&w->node);
    buf_begin(&w->names);
    buf_begin(&w->pending);
    buf_begin(&w->owned);
    w->consumers = json_object();
    kvs_buf_append_str(&w->out, "REDIS0000");
    return &w->sink;
}

int rdb_writer_end(struct sink *take_sink)
{
    struct writer *w = (struct writer *)take_sink;
    char *chunk = buf_room(&w->node, FLUSH_BYTES);
    uint64_t crc = 0;
    ssize_t n = 0;
    int error;

    put_byte(&w->out, RDB_END);
    flush(w);
    write_at(w, 0, w->has_libraries ? "REDIS0010" : "REDIS0009", 9);
    w->error = w->error != 0 || ftruncate(w->fd, (off_t)w->flushed) == 0 ? w->error : errno;
    for (off_t at = 0; w->error == 0 && (n = pread(w->fd, chunk, FLUSH_BYTES, at)) > 0; at += n) {
        crc = rdb_crc(crc, chunk, (size_t)n);
    }
    w->error = n < 0 ? errno : w->error;
    put_fixed(&w->out, crc, 8);
    flush(w);
    error = w->error != 0 || fsync(w->fd) == 0 ? w->error : errno;
    kvs_buf_fini(&w->out);
    kvs_buf_fini(&w->node);
    kvs_buf_fini(&w->names);
    kvs_buf_fini(&w->pending);
    kvs_buf_fini(&w->owned);
    json_decref(w->consumers);
    kvs_free(&ctl_heap, &ctl_memory, w, sizeof *w);
    return error;
}
