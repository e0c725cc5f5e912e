/* SPDX-License-Identifier: MIT
 *
 * The bytes of a block; see blocks.h.
 *
 *   block   u8 number of entries; sized prefix; sized pattern; for each entry a u16, the offset of
 *           its end among the entries; the entries
 *   entry   its sized key, without the prefix; its value
 *
 * Only lists and streams have a prefix, so the keys of other types are read without a copy. Only
 * streams have a pattern: the fields and values of one entry, most of which the others repeat. Each
 * string of a value is then a varint 0 if the pattern has it in the same place, or else a varint of
 * its length plus 1, and its bytes. */
#include "blocks.h"

#define RAW_SIZE_MAX (48u << 10) /* of the keys and values; so offsets fit into 16 bits */
#define LOOSE_COST   (ITEM_COST + SPACE_SIZE + 1) /* of a loose entry, besides name and value */
#define END_SIZE     sizeof(uint16_t)

/* ---- writing --------------------------------------------------------------------------------- */

static void header_write(struct kvs_buf *to, const struct block *b, struct kvs_slice ends)
{
    kvs_buf_u8(to, (uint8_t)(ends.len / END_SIZE));
    kvs_buf_sized(to, b->prefix);
    kvs_buf_sized(to, b->pattern);
    kvs_buf_append(to, ends.ptr, ends.len);
}

static struct kvs_slice prefix_of(struct kvs_slice first, struct kvs_slice last)
{
    size_t len = 0;

    while (len < first.len && len < last.len && first.ptr[len] == last.ptr[len]) {
        len++;
    }
    return kvs_slice(first.ptr, len);
}

/* Returns 0 if the value does not consist of sized strings. */
static int strings_write(struct kvs_buf *to, struct kvs_slice value, struct kvs_slice pattern)
{
    struct kvs_reader own = kvs_read_begin(value), usual = kvs_read_begin(pattern);

    while (own.rest.len > 0) {
        struct kvs_slice string = kvs_read_sized(&own);

        if (kvs_slice_eq(string, kvs_read_sized(&usual)) && !usual.failed) {
            kvs_buf_u8(to, 0);
        } else {
            kvs_buf_varint(to, string.len + 1);
            kvs_buf_append(to, string.ptr, string.len);
        }
    }
    return !own.failed;
}

int block_write(struct kvs_buf *to, enum type type, const struct pair entries[BLOCK_COUNT])
{
    struct kvs_slice prefix = {"", 0}, pattern = type == TYPE_STREAM ? entries[0].value : prefix;
    int shares = type == TYPE_LIST || type == TYPE_STREAM;
    char ends[BLOCK_COUNT * END_SIZE] = {0};
    size_t raw = 0, begin;

    prefix = shares ? prefix_of(entries[0].name, entries[BLOCK_COUNT - 1].name) : prefix;
    for (uint32_t i = 0; i < BLOCK_COUNT; i++) {
        size_t len = entries[i].name.len;

        raw += len + entries[i].value.len;
        if (raw > RAW_SIZE_MAX || (shares && len > SHORT_KEY_SIZE) || len < prefix.len) {
            return 0;
        }
    }
    header_write(to, &(struct block){.prefix = prefix, .pattern = pattern},
                 kvs_slice(ends, sizeof ends));
    begin = to->len;
    for (uint32_t i = 0; i < BLOCK_COUNT; i++) {
        struct pair e = entries[i];

        kvs_buf_sized(to, kvs_slice(e.name.ptr + prefix.len, e.name.len - prefix.len));
        if (pattern.len == 0) {
            kvs_buf_append(to, e.value.ptr, e.value.len);
        } else if (!strings_write(to, e.value, pattern)) {
            return 0;
        }
        kvs_put_u16(ends + i * END_SIZE, (uint16_t)(to->len - begin));
    }
    if (to->failed) {
        return 0;
    }
    memcpy(to->ptr + begin - sizeof ends, ends, sizeof ends);
    return to->len <= (raw + (size_t)BLOCK_COUNT * LOOSE_COST) / 4 * 3;
}

/* Where an entry begins, or the last one ends. */
static size_t offset_of(const struct block *b, uint32_t index)
{
    size_t offset = index == 0 ? 0 : kvs_get_u16(b->ends + (index - 1) * END_SIZE);

    return offset < b->entries.len ? offset : b->entries.len;
}

static inline struct kvs_slice bytes_at(const struct block *b, uint32_t index)
{
    size_t begin = offset_of(b, index), end = offset_of(b, index + 1);

    return kvs_slice(b->entries.ptr + begin, end > begin ? end - begin : 0);
}

void block_write_without(struct kvs_buf *to, const struct block *b, uint64_t gone)
{
    char ends[BLOCK_COUNT * END_SIZE];
    size_t count = 0, size = 0;

    for (uint32_t i = b->first; i < b->end; i++) {
        if ((gone & bit_of(i)) == 0) {
            size += bytes_at(b, i).len;
            kvs_put_u16(ends + count++ * END_SIZE, (uint16_t)size);
        }
    }
    header_write(to, b, kvs_slice(ends, count * END_SIZE));
    for (uint32_t first = b->first, i = first; i <= b->end; i++) {
        if (i == b->end || (gone & bit_of(i)) != 0) {
            size_t begin = offset_of(b, first), end = offset_of(b, i);

            kvs_buf_append(to, b->entries.ptr + begin, end > begin ? end - begin : 0);
            first = i + 1;
        }
    }
}

/* An entry as it is stored. */
static inline struct pair stored_at(const struct block *b, uint32_t index)
{
    struct kvs_reader r = kvs_read_begin(bytes_at(b, index));
    struct kvs_slice key = kvs_read_sized(&r);

    return (struct pair){key, r.rest};
}

void block_write_with(struct kvs_buf *to, const struct block *b, uint32_t index,
                      struct kvs_slice value)
{
    size_t end = offset_of(b, index + 1), old_len = stored_at(b, index).value.len;
    char ends[BLOCK_COUNT * END_SIZE];

    for (uint32_t i = 0; i < b->count; i++) {
        kvs_put_u16(ends + i * END_SIZE,
                    (uint16_t)(offset_of(b, i + 1) + (i < index ? 0 : value.len - old_len)));
    }
    header_write(to, b, kvs_slice(ends, b->count * END_SIZE));
    kvs_buf_append(to, b->entries.ptr, end - old_len);
    kvs_buf_append(to, value.ptr, value.len);
    kvs_buf_append(to, b->entries.ptr + end, b->entries.len - end);
}

/* ---- reading --------------------------------------------------------------------------------- */

int block_read(struct kvs_slice bytes, struct block *ret)
{
    struct kvs_reader r = kvs_read_begin(bytes);

    ret->first = 0;
    ret->end = ret->count = kvs_read_u8(&r);
    ret->prefix = kvs_read_sized(&r);
    ret->pattern = kvs_read_sized(&r);
    ret->ends = kvs_read_bytes(&r, ret->count * END_SIZE).ptr;
    ret->entries = r.rest;
    return !r.failed && ret->count > 0 && ret->count <= BLOCK_COUNT &&
           ret->prefix.len <= SHORT_KEY_SIZE &&
           kvs_get_u16(ret->ends + (ret->count - 1) * END_SIZE) == r.rest.len;
}

struct kvs_slice block_key(const struct block *b, uint32_t index, char room[SHORT_KEY_SIZE])
{
    struct kvs_slice rest = stored_at(b, index).name;
    size_t most = b->prefix.len == 0 ? ENTRY_KEY_SIZE - SPACE_SIZE : SHORT_KEY_SIZE - b->prefix.len;

    rest.len = rest.len < most ? rest.len : most; /* only in a damaged block */
    if (b->prefix.len == 0) {
        return rest;
    }
    memcpy(room, b->prefix.ptr, b->prefix.len);
    memcpy(room + b->prefix.len, rest.ptr, rest.len);
    return kvs_slice(room, b->prefix.len + rest.len);
}

struct kvs_slice block_value(struct call *c, const struct block *b, uint32_t index)
{
    struct kvs_reader own = kvs_read_begin(stored_at(b, index).value);
    struct kvs_reader usual = kvs_read_begin(b->pattern);
    size_t size = own.rest.len + b->pattern.len;
    struct kvs_writer w;
    char *room;

    if (b->pattern.len == 0) {
        return own.rest;
    }
    room = call_alloc(c, size);
    if (room == NULL) {
        return kvs_slice("", 0);
    }
    w = kvs_write_begin(room, size);
    while (own.rest.len > 0) {
        uint64_t tag = kvs_read_varint(&own);
        struct kvs_slice string = kvs_read_sized(&usual);

        string = tag == 0 ? string : kvs_read_bytes(&own, tag - 1);
        kvs_write_varint(&w, string.len);
        kvs_write_bytes(&w, string.ptr, string.len);
    }
    (void)call_check(c, own.failed ? FAILURE_DAMAGED : 0);
    return kvs_slice(room, kvs_written(&w));
}

int block_has_value(const struct block *b, uint32_t index)
{
    struct kvs_reader r = kvs_read_begin(bytes_at(b, index));

    (void)kvs_read_sized(&r);
    while (b->pattern.len > 0 && r.rest.len > 0) {
        uint64_t tag = kvs_read_varint(&r);

        (void)kvs_read_bytes(&r, tag == 0 ? 0 : tag - 1);
    }
    return !r.failed;
}

int block_find(const struct block *b, struct kvs_slice key, uint32_t *ret_index)
{
    size_t shared = key.len < b->prefix.len ? key.len : b->prefix.len;
    int order = kvs_slice_cmp(kvs_slice(key.ptr, shared), b->prefix);
    uint32_t low = b->first, high = b->end;

    if (order != 0) {
        *ret_index = order < 0 ? low : high;
        return 0;
    }
    key = kvs_slice(key.ptr + shared, key.len - shared);
    while (low < high) {
        uint32_t middle = (low + high) / 2;

        order = kvs_slice_cmp(key, stored_at(b, middle).name);
        if (order == 0) {
            *ret_index = middle;
            return 1;
        }
        low = order > 0 ? middle + 1 : low;
        high = order > 0 ? high : middle;
    }
    *ret_index = low;
    return 0;
}
