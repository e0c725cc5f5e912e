/* SPDX-License-Identifier: MIT
 *
 * Reads a stream; see rdb.h. Each level of the format adds fields to the last. */
#include "rdb/rdb.h"

#define ENTRY_DELETED     1u
#define ENTRY_SAME_FIELDS 2u /* it has only values, for the fields of its node */

struct pending {
    struct id id;
    uint64_t time_ms, count;
};

static struct id raw_id(struct rdb *r)
{
    uint64_t ms = __builtin_bswap64(rdb_fixed(r, 8));

    return (struct id){ms, __builtin_bswap64(rdb_fixed(r, 8))};
}

static struct id length_id(struct rdb *r)
{
    uint64_t ms = rdb_length(r);

    return (struct id){ms, rdb_length(r)};
}

static uint64_t pack_number(struct pack *p)
{
    char text[ID_SIZE];
    int64_t n = 0;

    if (pack_has_more(p) && p->at[0] < 0x80 && p->at[1] == 1) { /* most are a byte and its size */
        p->at += 2;
        return p->at[-2];
    }
    if (kvs_i64_parse(pack_next(p, text), &n) != 0) {
        rdb_damaged(p->rdb, "a stream");
    }
    return (uint64_t)n;
}

/* A number of fields, each of which takes at least two bytes. */
static uint64_t pack_count(struct pack *p)
{
    uint64_t n = pack_number(p);

    if (!rdb_is_ok(p->rdb) || n == 0 || n > (uint64_t)(p->end - p->at) / 2) {
        rdb_damaged(p->rdb, "a stream");
        return 0;
    }
    return n;
}

static void read_entry(struct pack *p, struct id base, struct pack names, uint64_t name_count)
{
    struct rdb *r = p->rdb;
    uint64_t flags = pack_number(p), ms = base.ms + pack_number(p), seq = base.seq + pack_number(p);
    int is_same = (flags & ENTRY_SAME_FIELDS) != 0;
    size_t count = 1 + 2 * (size_t)(is_same ? name_count : pack_count(p));
    struct kvs_slice *words;
    char *texts;

    kvs_buf_clear(&r->words);
    words = (struct kvs_slice *)(void *)rdb_room(r, &r->words, count * (sizeof *words + ID_SIZE));
    if (words == NULL) {
        return;
    }
    texts = (char *)(words + count);
    words[0] =
        r->file != NULL ? id_text((struct id){ms, seq}, texts) : entry_id_word(ms, seq, texts);
    for (size_t i = 1; i < count && rdb_is_ok(r); i++) {
        words[i] = pack_next(is_same && i % 2 == 1 ? &names : p, texts + i * ID_SIZE);
    }
    (void)pack_number(p); /* for walking backwards */
    if ((flags & ENTRY_DELETED) == 0) {
        if (id_compare(&(struct id){ms, seq}, &r->top) <= 0) {
            rdb_damaged(r, "a stream");
        }
        r->top = (struct id){ms, seq};
        rdb_part(r, PART_MEMBER, words, count);
    }
}

static void read_node(struct rdb *r)
{
    struct kvs_slice key = rdb_string(r, &r->second);
    struct pack p = pack_read(r, 0), names;
    uint64_t name_count;
    char text[ID_SIZE];

    if (key.len != sizeof(struct id)) {
        rdb_damaged(r, "a stream");
    }
    if (!pack_has_more(&p)) {
        return;
    }
    (void)pack_number(&p); /* live entries */
    (void)pack_number(&p); /* deleted ones */
    name_count = pack_count(&p);
    names = p;
    for (uint64_t i = 0; i <= name_count && rdb_is_ok(r); i++) { /* a zero follows the names */
        (void)pack_next(&p, text);
    }
    while (pack_has_more(&p)) {
        read_entry(&p,
                   (struct id){__builtin_bswap64(kvs_get_u64(key.ptr)),
                               __builtin_bswap64(kvs_get_u64(key.ptr + 8))},
                   names, name_count);
    }
}

/* r->words has the pending entries of its group, in the order of their IDs. */
static void read_consumer(struct rdb *r, unsigned level)
{
    struct kvs_slice name = rdb_string(r, &r->first);
    char texts[3][ID_SIZE];

    rdb_part(r, PART_CONSUMER, (struct kvs_slice[]){name, number_word(rdb_fixed(r, 8), texts[0])},
             2);
    (void)rdb_fixed(r, level >= 3 ? 8 : 0); /* when it was last active */
    for (uint64_t n = rdb_length(r); n > 0 && rdb_is_ok(r); n--) {
        struct id id = raw_id(r);
        const struct pending *p =
            r->words.len == 0
                ? NULL
                : bsearch(&id, r->words.ptr, r->words.len / sizeof *p, sizeof *p, id_compare);

        if (p == NULL || p->time_ms > INT64_MAX || p->count > INT64_MAX) {
            rdb_damaged(r, "a consumer group");
            return;
        }
        rdb_part(r, PART_PENDING,
                 (struct kvs_slice[]){id_text(id, texts[0]), number_word(p->time_ms, texts[1]),
                                      number_word(p->count, texts[2]), name},
                 4);
    }
}

static void read_group(struct rdb *r, unsigned level)
{
    struct kvs_slice words[3];
    char texts[2][ID_SIZE];
    uint64_t n;

    words[0] = rdb_string(r, &r->first);
    words[1] = id_text(length_id(r), texts[0]);
    words[2] = signed_word(level >= 2 ? (int64_t)rdb_length(r) : -1, texts[1]);
    rdb_part(r, PART_GROUP, words, 3);
    kvs_buf_clear(&r->words);
    for (n = rdb_length(r); n > 0 && rdb_room(r, &r->words, sizeof(struct pending)) != NULL; n--) {
        struct pending p;

        p.id = raw_id(r);
        p.time_ms = rdb_fixed(r, 8);
        p.count = rdb_length(r);
        kvs_buf_append(&r->words, &p, sizeof p);
    }
    if (r->words.len > 0) {
        qsort(r->words.ptr, r->words.len / sizeof(struct pending), sizeof(struct pending),
              id_compare);
    }
    for (n = rdb_length(r); n > 0 && rdb_is_ok(r); n--) {
        read_consumer(r, level);
    }
    n = level >= 5 ? rdb_length(r) : 0; /* pending entries that no consumer has */
    if (n > 0 && rdb_is_ok(r)) {
        r->sink->lose(r->sink, LOSS_GROUPS);
    }
    for (; n > 0 && rdb_is_ok(r); n--) {
        (void)raw_id(r);
    }
}

static void read_producers(struct rdb *r)
{
    uint64_t count;

    rdb_skip_lengths(r, 2);
    count = rdb_length(r);
    if (count > 0 && rdb_is_ok(r)) {
        r->sink->lose(r->sink, LOSS_PRODUCERS);
    }
    for (; count > 0 && rdb_is_ok(r); count--) {
        (void)rdb_string(r, &r->first);
        for (uint64_t n = rdb_length(r); n > 0 && rdb_is_ok(r); n--) {
            (void)rdb_string(r, &r->first);
            rdb_skip_lengths(r, 2);
        }
    }
    rdb_skip_lengths(r, 2);
}

void rdb_read_stream(struct rdb *r, unsigned level)
{
    struct id last, deleted = {0, 0};
    char texts[3][ID_SIZE];
    uint64_t added;

    r->top = (struct id){0, 0};
    for (uint64_t n = rdb_length(r); n > 0 && rdb_is_ok(r); n--) {
        read_node(r);
    }
    added = rdb_length(r); /* the length, which is the best guess at level 1 */
    last = length_id(r);
    if (id_compare(&last, &r->top) < 0) {
        rdb_damaged(r, "a stream");
    }
    if (level >= 2) {
        rdb_skip_lengths(r, 2); /* the first ID */
        deleted = length_id(r);
        added = rdb_length(r);
    }
    rdb_part(r, PART_LAST_ID,
             (struct kvs_slice[]){id_text(last, texts[0]), number_word(added, texts[1]),
                                  id_text(deleted, texts[2])},
             3);
    for (uint64_t n = rdb_length(r); n > 0 && rdb_is_ok(r); n--) {
        read_group(r, level);
    }
    if (level >= 4) {
        read_producers(r);
    }
}
