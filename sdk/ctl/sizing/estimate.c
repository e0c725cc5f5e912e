/* SPDX-License-Identifier: MIT
 *
 * See sizing.h. It follows format.md of procedure-redis. */
#include <xxhash.h>

#include "item_cost.h"
#include "redis_leaves.h"
#include "sizing/sizing.h"

#define PART_BYTES         16u /* the key of a part, besides its name */
#define ORDINAL_BYTES      6u  /* a position, score or deadline makes that so much longer */
#define HEAD_MEMBERS       128u
#define HEAD_BYTES         1024u
#define BLOCK_MEMBERS      64u /* of a list or stream share an item, if that saves a quarter */
#define PADDED_MEMBERS     16u /* so do as few at the end of a new list */
#define BLOCK_BYTES        (48u << 10)
#define PACKED_BYTES       4u /* of a member in a block, besides its value */
#define SCORE_BYTES        8u
#define TINY_MAX           111u /* such a number takes one byte in a leaf */
#define CONTENT_GROWTH_MAX 3u   /* contents may be stored twice, and numbers as text */
#define LEAF_PERCENT       75u  /* how full leaves usually are */

/* The size of a word in a leaf, where it has `len` bytes unless it is a number. */
static uint64_t token_bytes(struct kvs_slice word, size_t len)
{
    uint64_t v;

    if (kvs_u64_parse(word, &v) != 0 || (word.len > 1 && word.ptr[0] == '0')) {
        return 1 + len;
    }
    return v <= TINY_MAX ? 1 : 1 + (uint64_t)(64 - __builtin_clzll(v) + 7) / 8;
}

static void pattern_add(struct member_sample *s, size_t i, struct kvs_slice word)
{
    uint64_t digest = XXH3_64bits(word.ptr, word.len);

    if (s->count == 0) {
        s->pattern[i] = digest;
    } else if (i == 0 || s->pattern[i] == digest) { /* IDs share nearly all their digits */
        s->repeated_bytes += word.len;
    }
}

void member_sample_add(struct member_sample *s, const struct kvs_slice *words, size_t count)
{
    uint64_t bytes = 0, leaf_bytes = 0;

    if (has_field_deadline(&s->key, count)) {
        s->timed_count++;
        s->timed_bytes += words[0].len;
        count--;
    }
    for (size_t i = 0; i < count; i++) {
        size_t len = s->key.kind == KIND_ZSET && i == 0 ? SCORE_BYTES : words[i].len;

        bytes += len + (s->key.kind == KIND_STREAM);
        leaf_bytes += token_bytes(words[i], len);
        if (s->key.kind == KIND_STREAM && i < PATTERN_WORDS) {
            pattern_add(s, i, words[i]);
        }
    }
    s->count++;
    s->bytes += bytes;
    if (bytes <= LEAF_MEMBER_MAX) {
        s->small_count++;
        s->small_bytes += bytes;
        s->leaf_bytes += leaf_bytes;
    }
}

/* From the sample to the whole key. A file has all members, and does not tell their number. */
static uint64_t scaled(const struct member_sample *s, uint64_t n)
{
    return s->key.size == 0 ? n : (uint64_t)((double)n * (double)s->key.size / (double)s->count);
}

static void parts_add(struct demand *d, uint64_t count, uint64_t bytes)
{
    d->item_count += count;
    d->bytes += count * PART_BYTES + bytes;
}

static void sequence_add(struct demand *d, const struct member_sample *s, uint64_t count)
{
    uint64_t each = s->bytes / s->count + 1, loose = each + ITEM_COST + PART_BYTES + ORDINAL_BYTES;
    uint64_t repeated = s->count > 1 ? s->repeated_bytes / (s->count - 1) : 0;
    uint64_t block = BLOCK_MEMBERS * ((each > repeated ? each - repeated : 0) + PACKED_BYTES);

    if (d->has_blocks && each * BLOCK_MEMBERS <= BLOCK_BYTES &&
        loose + block <= BLOCK_MEMBERS * loose / 4 * 3) {
        parts_add(d, count / BLOCK_MEMBERS, count / BLOCK_MEMBERS * (each + block));
        if (s->key.kind == KIND_LIST && count > BLOCK_MEMBERS &&
            count % BLOCK_MEMBERS >= PADDED_MEMBERS) {
            parts_add(d, 1, count % BLOCK_MEMBERS * each + (uint64_t)BLOCK_MEMBERS * PACKED_BYTES);
            return;
        }
        count %= BLOCK_MEMBERS;
    }
    parts_add(d, count, count * (each + ORDINAL_BYTES));
}

static void named_add(struct demand *d, const struct member_sample *s, uint64_t count)
{
    uint64_t small = d->has_leaves ? scaled(s, s->small_count) : 0;
    uint64_t by_size = scaled(s, s->leaf_bytes) * 100 / LEAF_PERCENT / LEAF_SIZE;
    uint64_t by_count = small * 100 / LEAF_PERCENT / LEAF_COUNT;
    uint64_t parted = small - (uint64_t)((double)small * (double)small / (double)count);

    if (small > 0) {
        by_count = parted > by_count ? parted : by_count; /* a loose entry ends a leaf */
        parts_add(d, 1 + (by_size > by_count ? by_size : by_count), scaled(s, s->leaf_bytes));
    }
    parts_add(d, count - small, scaled(s, s->bytes - (small > 0 ? s->small_bytes : 0)));
    if (s->key.kind == KIND_ZSET && (small < count || count > COMPACT_COUNT_MAX ||
                                     s->bytes / s->count > COMPACT_MEMBER_MAX + SCORE_BYTES)) {
        parts_add(d, count, scaled(s, s->bytes));
    }
    parts_add(d, 2 * scaled(s, s->timed_count),
              2 * scaled(s, s->timed_bytes + s->timed_count * ORDINAL_BYTES));
}

void demand_add(struct demand *d, const struct member_sample *s)
{
    int is_sequence = s->key.kind == KIND_LIST || s->key.kind == KIND_STREAM;
    uint64_t copies = s->key.kind == KIND_ZSET ? 2 : 1, entries, bytes;

    d->item_count++;
    d->bytes += s->key.name.len;
    if (s->count == 0 || s->key.kind == KIND_STRING || s->key.kind == KIND_DOCUMENT) {
        d->bytes += s->count == 0 ? s->key.size : s->bytes;
        return;
    }
    entries = scaled(s, copies * s->count + 2 * s->timed_count);
    bytes = scaled(s, copies * s->bytes + 2 * (s->timed_bytes + s->timed_count * SCORE_BYTES)) +
            entries * (s->key.kind == KIND_LIST ? UINT64_C(2) * ORDINAL_BYTES : 1 + copies);
    if (entries <= HEAD_MEMBERS && bytes <= HEAD_BYTES) {
        d->bytes += bytes;
        return;
    }
    parts_add(d, 1, s->key.name.len + PART_BYTES); /* its marker, and the value of its head */
    (is_sequence ? sequence_add : named_add)(d, s, scaled(s, s->count));
}

void demand_limit(struct demand *d, uint64_t source_bytes)
{
    uint64_t most = d->item_count * (PART_BYTES + SCORE_BYTES) + CONTENT_GROWTH_MAX * source_bytes;

    d->bytes = d->bytes < most ? d->bytes : most;
}

uint64_t demand_memory(const struct demand *d)
{
    return d->item_count * ITEM_COST + d->bytes;
}
