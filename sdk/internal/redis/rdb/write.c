/* SPDX-License-Identifier: MIT
 *
 * Writes values in their plain encodings; see rdb.h. The number of members precedes them, so it is
 * filled in afterwards. */
#include "rdb/rdb.h"

#define NODE_ENTRIES       100u
#define NODE_BYTES         4096u
#define REDIS_DEADLINE_MAX ((UINT64_C(1) << 46) - 1)    /* of a field */
#define DOCUMENT_ID        UINT64_C(0x45e25238df912c03) /* version 3; see modules.c */

/* A pending entry as its consumer lists it, or the consumer itself. */
struct owned {
    struct kvs_slice name; /* ptr is set when the group is complete */
    struct id id;
    uint64_t seen_ms;
    int is_entry;
};

static void put_byte(struct kvs_buf *b, unsigned byte)
{
    kvs_buf_u8(b, (uint8_t)byte);
}

static inline void put_fixed(struct kvs_buf *b, uint64_t n, size_t len)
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

void rdb_put_length(struct kvs_buf *b, uint64_t n)
{
    if (n < 0x40) {
        put_byte(b, (unsigned)n);
    } else if (n < 0x4000) {
        put_byte(b, 0x40 | (unsigned)(n >> 8));
        put_byte(b, (unsigned)n);
    } else {
        put_long_length(b, n);
    }
}

static void put_string(struct kvs_buf *b, struct kvs_slice s)
{
    rdb_put_length(b, s.len);
    kvs_buf_append(b, s.ptr, s.len);
}

static void put_id(struct kvs_buf *b, struct id id)
{
    put_fixed(b, __builtin_bswap64(id.ms), 8);
    put_fixed(b, __builtin_bswap64(id.seq), 8);
}

static void put_short_id(struct kvs_buf *b, struct id id)
{
    rdb_put_length(b, id.ms);
    rdb_put_length(b, id.seq);
}

void rdb_cut_back(struct rdb_writer *w, uint64_t at)
{
    w->out.len = at > w->flushed ? (size_t)(at - w->flushed) : 0;
    w->flushed = at - w->out.len;
}

static void count_begin(struct rdb_writer *w)
{
    w->count = 0;
    put_long_length(&w->out, 0);
    w->count_at = w->flushed + w->out.len - 4;
}

static void count_end(struct rdb_writer *w)
{
    char bytes[4];

    if (w->out.failed) {
        return;
    }
    kvs_put_u32(bytes, __builtin_bswap32((uint32_t)w->count));
    if (w->count_at >= w->flushed) {
        memcpy(w->out.ptr + (w->count_at - w->flushed), bytes, sizeof bytes);
    } else {
        w->amend(w, w->count_at, bytes, sizeof bytes);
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

static inline void pack_number(struct kvs_buf *b, uint64_t n)
{
    if (n < 128) {
        put_fixed(b, 1u << 8 | n, 2); /* with its size */
        return;
    }
    put_byte(b, 0xf4);
    put_fixed(b, n, 8);
    put_byte(b, 9);
}

static void pack_text(const struct rdb_writer *w, struct kvs_buf *b, struct kvs_slice s)
{
    if (s.len < 64) {
        put_byte(b, 0x80 | (unsigned)s.len);
        kvs_buf_append(b, s.ptr, s.len);
        put_byte(b, 1 + (unsigned)s.len);
        return;
    }
    put_byte(b, 0xf0);
    put_fixed(b, s.len, 4);
    kvs_buf_append(b, s.ptr, s.len);
    pack_end(b, 5 + s.len, rdb_is_disputed(s.len) && !w->is_for_newer);
}

static void node_end(struct rdb_writer *w)
{
    uint64_t items = w->node_items + 2;

    if (w->node_entries == 0) {
        return;
    }
    rdb_put_length(&w->out, sizeof w->base);
    put_id(&w->out, w->base);
    rdb_put_length(&w->out, w->node.len + 11);
    put_fixed(&w->out, w->node.len + 11, 4);
    put_fixed(&w->out, items < UINT16_MAX ? items : UINT16_MAX, 2);
    pack_number(&w->out, w->node_entries);
    pack_number(&w->out, 0); /* deleted entries */
    kvs_buf_append(&w->out, w->node.ptr, w->node.len);
    put_byte(&w->out, 0xff);
    w->out.failed |= w->node.failed;
    kvs_buf_clear(&w->node);
    w->node_entries = 0;
    w->count++;
}

/* A node has entries with the same fields, which it names once. */
static void put_entry(struct rdb_writer *w, const struct kvs_slice *words, size_t count)
{
    size_t before = w->names.len;

    for (size_t i = 1; i < count; i += 2) {
        pack_text(w, &w->names, words[i]);
    }
    if (w->names.failed || w->names.len == before) {
        w->out.failed = 1;
        return;
    }
    if (w->node_entries == NODE_ENTRIES || w->node.len > NODE_BYTES || w->names.len != 2 * before ||
        memcmp(w->names.ptr, w->names.ptr + before, before) != 0) {
        node_end(w);
    }
    kvs_buf_drop(&w->names, before);
    w->last = w->is_payload ? (struct id){kvs_get_u64(words[0].ptr), kvs_get_u64(words[0].ptr + 8)}
                            : id_of(words[0]);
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
    w->first = w->length++ == 0 ? w->last : w->first;
}

static void put_last_id(struct rdb_writer *w, const struct kvs_slice *words)
{
    node_end(w);
    count_end(w);
    rdb_put_length(&w->out, w->length);
    put_short_id(&w->out, id_of(words[0]));
    if (w->is_payload) {
        put_short_id(&w->out, w->length == 0 ? (struct id){0, 0} : w->first);
        put_short_id(&w->out, id_of(words[2]));
        rdb_put_length(&w->out, number_of(words[1]));
    }
    count_begin(w);
    w->has_last_id = 1;
}

static int owned_compare(const void *a, const void *b)
{
    const struct owned *x = a, *y = b;
    int order = kvs_slice_cmp(x->name, y->name);

    return order != 0                   ? order
           : x->is_entry != y->is_entry ? x->is_entry - y->is_entry
                                        : id_compare(&x->id, &y->id);
}

/* Returns the number of consumers. */
static uint64_t owned_sort(struct owned *all, size_t count, const char *names)
{
    uint64_t different = 0;
    int is_sorted = 1;

    for (size_t i = 0; i < count; names += all[i++].name.len) {
        all[i].name.ptr = names;
        is_sorted &= i == 0 || owned_compare(&all[i - 1], &all[i]) <= 0;
    }
    if (!is_sorted) {
        qsort(all, count, sizeof *all, owned_compare);
    }
    for (size_t i = 0; i < count; i++) {
        different += i == 0 || !kvs_slice_eq(all[i - 1].name, all[i].name);
    }
    return different;
}

static void put_pending_and_consumers(struct rdb_writer *w)
{
    struct owned *all = (void *)w->owned.ptr;
    size_t count = w->owned.len / sizeof *all;

    rdb_put_length(&w->out, w->pending_count);
    kvs_buf_append(&w->out, w->pending.ptr, w->pending.len);
    rdb_put_length(&w->out, owned_sort(all, count, w->owners.len == 0 ? "" : w->owners.ptr));
    for (size_t first = 0, end = 0; first < count; first = end) {
        size_t entries = 0;

        while (end < count && kvs_slice_eq(all[end].name, all[first].name)) {
            entries += all[end++].is_entry != 0;
        }
        put_string(&w->out, all[first].name);
        put_fixed(&w->out, all[first].seen_ms != 0 ? all[first].seen_ms : kvs_now_ms(w->user.host),
                  8);
        rdb_put_length(&w->out, entries);
        for (size_t i = end - entries; i < end; i++) {
            put_id(&w->out, all[i].id);
        }
    }
}

static void group_end(struct rdb_writer *w)
{
    w->out.failed |= w->pending.failed | w->owned.failed | w->owners.failed;
    if (w->has_group && !w->out.failed) {
        put_pending_and_consumers(w);
    }
    w->pending.len = w->owned.len = w->owners.len = 0;
    w->pending_count = 0;
    w->has_group = 0;
}

static void owned_add(struct rdb_writer *w, struct owned owned)
{
    kvs_buf_append(&w->owners, owned.name.ptr, owned.name.len);
    kvs_buf_append(&w->owned, &owned, sizeof owned);
}

static void put_of_group(struct rdb_writer *w, enum part part, const struct kvs_slice *words,
                         size_t count)
{
    if (part == PART_GROUP) {
        group_end(w);
        put_string(&w->out, words[0]);
        put_short_id(&w->out, id_of(words[1]));
        if (w->is_payload) {
            rdb_put_length(&w->out,
                           kvs_slice_eq_str(words[2], "-1") ? UINT64_MAX : number_of(words[2]));
        }
        w->has_group = 1;
        w->count++;
    } else if (part == PART_CONSUMER) {
        owned_add(w,
                  (struct owned){.name = words[0], .seen_ms = count > 1 ? number_of(words[1]) : 0});
    } else {
        struct id id = id_of(words[0]);

        put_id(&w->pending, id);
        put_fixed(&w->pending, number_of(words[1]), 8);
        rdb_put_length(&w->pending, number_of(words[2]));
        w->pending_count++;
        owned_add(w, (struct owned){.name = words[3], .id = id, .is_entry = 1});
    }
}

/* ---- keys ------------------------------------------------------------------------------------ */

static int has_count(const struct key *key)
{
    return is_long_string(key) ||
           (key->kind != KIND_STRING && key->kind != KIND_DOCUMENT && key->kind != KIND_LIBRARY);
}

/* The type of the current key if it is written with deadlines; otherwise 0. */
static enum rdb_code deadlines_code(const struct rdb_writer *w)
{
    return w->key.kind == KIND_HASH && w->key.may_have_deadlines ? w->deadlines_code : 0;
}

static void put_field(struct rdb_writer *w, const struct kvs_slice *words, size_t count)
{
    uint64_t at_ms = has_field_deadline(&w->key, count) ? number_of(words[2]) : 0;

    if (deadlines_code(w) == RDB_HASH_DEADLINES) {
        rdb_put_length(&w->out, at_ms < REDIS_DEADLINE_MAX ? at_ms : REDIS_DEADLINE_MAX);
    }
    put_string(&w->out, words[0]);
    put_string(&w->out, words[1]);
    if (deadlines_code(w) == RDB_HASH_DEADLINES_VALKEY) {
        put_fixed(&w->out, at_ms == 0 ? UINT64_MAX : at_ms, 8);
    }
}

void rdb_write_begin(struct rdb_writer *w, const struct key *key)
{
    static const uint8_t CODES[] = {
        [KIND_LIST] = RDB_LIST,      [KIND_SET] = RDB_SET,         [KIND_HASH] = RDB_HASH,
        [KIND_ZSET] = RDB_ZSET,      [KIND_STREAM] = RDB_STREAM_1, [KIND_DOCUMENT] = RDB_MODULE,
        [KIND_LIBRARY] = RDB_LIBRARY};

    w->key = *key;
    w->count = w->length = 0;
    w->has_last_id = 0;
    put_byte(&w->out, deadlines_code(w) != 0                      ? deadlines_code(w)
                      : key->kind == KIND_STREAM && w->is_payload ? RDB_STREAM_2
                                                                  : CODES[key->kind]);
    if (key->kind != KIND_LIBRARY && !w->is_payload) {
        put_string(&w->out, key->name);
    }
    if (deadlines_code(w) == RDB_HASH_DEADLINES) {
        put_fixed(&w->out, 1, 8); /* the deadlines count from this one, plus 1 */
    }
    if (has_count(key)) {
        count_begin(w);
    }
}

static uint64_t score_bits(struct kvs_slice text)
{
    double score = score_of(text);
    uint64_t bits;

    memcpy(&bits, &score, sizeof bits);
    return bits;
}

/* Returns whether these words may be written. */
static int spend(struct rdb_writer *w, const struct kvs_slice *words, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        w->work += 1 + words[i].len;
    }
    if (w->work >= RDB_WORK_BYTES && w->user.allows != NULL) {
        w->out.failed |=
            !w->user.allows(w->user.arg, w->work + w->out.len + w->node.len + w->pending.len +
                                             w->owned.len + w->owners.len);
        w->work = 0;
    }
    return !w->out.failed;
}

void rdb_write_part(struct rdb_writer *w, enum part part, const struct kvs_slice *words,
                    size_t count)
{
    if (!spend(w, words, count)) {
        return;
    }
    if (part == PART_RESET) {
        rdb_cut_back(w, w->count_at - 1);
        count_begin(w);
    } else if (part == PART_LAST_ID) {
        put_last_id(w, words);
    } else if (part != PART_MEMBER) {
        put_of_group(w, part, words, count);
    } else if (w->key.kind == KIND_STREAM) {
        put_entry(w, words, count);
    } else if (w->key.kind == KIND_DOCUMENT) {
        rdb_put_length(&w->out, DOCUMENT_ID);
        rdb_put_length(&w->out, TAG_STRING);
        put_string(&w->out, words[0]);
        rdb_put_length(&w->out, TAG_END);
        w->count++;
    } else if (is_long_string(&w->key)) {
        kvs_buf_append(&w->out, words[0].ptr, words[0].len);
        w->count += words[0].len;
    } else if (w->key.kind == KIND_ZSET) {
        put_string(&w->out, words[1]);
        put_fixed(&w->out, w->is_payload ? kvs_get_u64(words[0].ptr) : score_bits(words[0]), 8);
        w->count++;
    } else {
        w->key.kind == KIND_HASH ? put_field(w, words, count) : put_string(&w->out, words[0]);
        w->count++;
    }
}

int rdb_write_end(struct rdb_writer *w)
{
    node_end(w);
    group_end(w);
    if (has_count(&w->key)) {
        count_end(w);
    }
    return w->key.kind == KIND_STREAM ? w->has_last_id : w->count > 0;
}

void rdb_writer_init(struct rdb_writer *w)
{
    kvs_buf_init(&w->out, w->user.host, w->user.tag);
    w->node = w->names = w->pending = w->owned = w->owners = w->out;
}

void rdb_writer_fini(struct rdb_writer *w)
{
    kvs_buf_fini(&w->out);
    kvs_buf_fini(&w->node);
    kvs_buf_fini(&w->names);
    kvs_buf_fini(&w->pending);
    kvs_buf_fini(&w->owned);
    kvs_buf_fini(&w->owners);
}
