/* SPDX-License-Identifier: MIT
 *
 * See redis_items.h. */
#include "redis_items.h"

#include <gnutls/crypto.h>

#define RECORD_KINDS   "cgnop" /* the first bytes of their names; see format.md */
#define NAME_WHOLE_MAX 512u    /* bytes of a name that is not cut in its key */

size_t redis_key_store(struct kvs_slice name, char *room)
{
    size_t escape_len = redis_key_is_escaped(name) ? PREFIX_SIZE : 0;
    int is_long = name.len + escape_len > KVS_KEY_SIZE_MAX, is_hashed;
    struct kvs_writer w = kvs_write_begin(room, is_long ? LONG_KEY_SIZE : KVS_KEY_SIZE_MAX);
    gnutls_hash_hd_t hash;

    if (!is_long) {
        kvs_write_bytes(&w, ESCAPED_PREFIX, escape_len);
        kvs_write_bytes(&w, name.ptr, name.len);
        return kvs_written(&w);
    }
    kvs_write_bytes(&w, LONG_PREFIX, strlen(LONG_PREFIX));
    if (gnutls_hash_init(&hash, GNUTLS_DIG_SHA256) != 0) {
        return 0;
    }
    is_hashed = gnutls_hash(hash, ESCAPED_PREFIX, escape_len) == 0 &&
                gnutls_hash(hash, name.ptr, name.len) == 0;
    gnutls_hash_deinit(hash, room + kvs_written(&w));
    return is_hashed ? LONG_KEY_SIZE : 0;
}

struct head_type {
    const char *content_type;
    uint32_t field_count, entries_per_member;
};

static const struct head_type *head_type_find(struct kvs_slice content_type)
{
    static const struct head_type TYPES[] = {{HEAD_PREFIX "hash", 0, 1},
                                             {HEAD_PREFIX "set", 0, 1},
                                             {HEAD_PREFIX "list", 3, 1},
                                             {HEAD_PREFIX "zset", 0, 2},
                                             {HEAD_PREFIX "stream", STREAM_FIELD_COUNT, 1},
                                             {PIECES_TYPE, 1, 1}};

    for (size_t i = 0; i < KVS_ARRAY_COUNT(TYPES); i++) {
        if (kvs_slice_eq_str(content_type, TYPES[i].content_type)) {
            return &TYPES[i];
        }
    }
    return NULL;
}

static void varints_skip(struct kvs_reader *r, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        (void)kvs_read_varint(r);
    }
}

/* Reads the figures of the blocks, and returns how many items hold so many entries. */
static uint64_t items_with_blocks(struct kvs_reader *r, uint64_t entry_count)
{
    uint64_t block_count = kvs_read_varint(r), in_blocks = kvs_read_varint(r);

    block_count += kvs_read_varint(r);
    in_blocks += kvs_read_varint(r);
    return block_count + (entry_count > in_blocks ? entry_count - in_blocks : 0);
}

/* Reads on from those figures to the number of items that a removal has left so far. */
static uint64_t items_with_removal(struct kvs_reader *r)
{
    for (int end = 0; end < 2; end++) {
        (void)kvs_read_u8(r);
        if (kvs_read_u8(r) != 0) {
            (void)kvs_read_sized(r);
        }
    }
    varints_skip(r, 3);
    return kvs_read_varint(r);
}

int head_parts_read(struct kvs_slice key, struct kvs_slice content_type, struct kvs_slice value,
                    struct head_parts *ret)
{
    const struct head_type *type = head_type_find(content_type);
    struct kvs_reader r = kvs_read_begin(value);
    uint8_t format, form;
    uint64_t count;

    if (is_digest(key)) {
        (void)kvs_read_sized(&r);
    }
    format = kvs_read_u8(&r);
    form = kvs_read_u8(&r);
    if (type == NULL || format < HEAD_FORMAT || format > HEAD_FORMAT_BOTH || form == HEAD_PACKED ||
        form > HEAD_WITH_SELECTION) {
        return 0;
    }
    count = kvs_read_varint(&r) * type->entries_per_member;
    varints_skip(&r, type->field_count);
    if (format_has_deadlines(format)) {
        count += 2 * kvs_read_varint(&r);
        varints_skip(&r, 2);
    }
    if (format_has_long_values(format)) {
        count += kvs_read_varint(&r);
    }
    ret->id_at = value.len - r.rest.len;
    (void)kvs_read_bytes(&r, ENTRY_SPACE_AT - PREFIX_SIZE);
    if (form >= HEAD_WITH_BLOCKS) {
        count = items_with_blocks(&r, count);
    }
    if (form >= HEAD_WITH_REMOVAL) {
        count = items_with_removal(&r);
    }
    ret->item_count = count;
    ret->omits_groups = type->field_count == STREAM_FIELD_COUNT && form < HEAD_WITH_REMOVAL;
    return !r.failed;
}

void part_census_add(struct part_census *c, struct kvs_slice key, struct kvs_slice value)
{
    struct kvs_reader name = kvs_read_begin(key), r = kvs_read_begin(value);
    uint8_t space, kind;

    (void)kvs_read_bytes(&name, ENTRY_SPACE_AT);
    space = kvs_read_u8(&name);
    kind = kvs_read_u8(&name);
    c->item_count++;
    if (space != LOOSE_SPACES[1] || kind == 0 || strchr(RECORD_KINDS, kind) == NULL) {
        return;
    }
    c->record_count++;
    c->has_first_records |= kind <= GROUP_RECORD;
    if (kind == 'n') {
        c->has_number = 1;
        c->record_count_told++;
    } else if (kind == GROUP_RECORD) {
        if (1 + name.rest.len > NAME_WHOLE_MAX) {
            (void)kvs_read_sized(&r);
        }
        varints_skip(&r, 4);
        c->record_count_told += 1 + 2 * kvs_read_varint(&r); /* the pending entries */
        c->record_count_told += kvs_read_varint(&r);         /* the consumers */
    }
}

int part_census_cmp(const struct part_census *c, const struct head_parts *head)
{
    uint64_t told = head->item_count + (head->omits_groups ? c->record_count_told : 0);

    if (head->omits_groups && c->record_count > 0 && !c->has_number) {
        return -1;
    }
    return (c->item_count > told) - (c->item_count < told);
}
