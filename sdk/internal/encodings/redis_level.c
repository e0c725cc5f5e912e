/* SPDX-License-Identifier: MIT
 *
 * See redis_level.h. The format is in format.md of procedure-redis. */
#include "redis_level.h"

#include "kvs/binary.h"
#include "kvs/procedure.h"

static int read_literal(struct kvs_reader *r, const char *text)
{
    return kvs_slice_eq_str(kvs_read_bytes(r, strlen(text)), text);
}

static void varints_skip(struct kvs_reader *r, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        (void)kvs_read_varint(r);
    }
}

static int packs_group(struct kvs_reader *r)
{
    varints_skip(r, 1 + STREAM_FIELD_COUNT);
    while (r->rest.len > 0 && !r->failed) {
        struct kvs_slice name = kvs_read_bytes(r, kvs_read_varint(r) / 2);

        if (name.len > 0 && name.ptr[0] == GROUP_RECORD) {
            return 1;
        }
        (void)kvs_read_sized(r);
    }
    return 0;
}

/* Such a head has a byte behind all that 0.7.0 knows. Those types have no selector. */
static int has_leaves(struct kvs_slice key, struct kvs_slice content_type, struct kvs_slice value)
{
    struct kvs_reader start = kvs_read_begin(value), r = start;
    struct head_parts head;
    uint8_t form;

    if (!head_parts_read(key, content_type, value, &head)) {
        return 0;
    }
    if (is_digest(key)) {
        (void)kvs_read_sized(&start);
    }
    (void)kvs_read_u8(&start);
    form = kvs_read_u8(&start);
    (void)kvs_read_bytes(&r, head.id_at + PART_ID_SIZE);
    varints_skip(&r, 4);
    for (int end = 0; end < 2; end++) {
        (void)kvs_read_u8(&r);
        if (kvs_read_u8(&r) != 0) {
            (void)kvs_read_sized(&r);
        }
    }
    varints_skip(&r, form == HEAD_WITH_REMOVAL ? 4 : 0);
    return form != HEAD_WITH_SELECTION && !r.failed && r.rest.len > 0;
}

static uint32_t head_level(struct kvs_reader *key, struct kvs_slice type, struct kvs_slice value)
{
    struct kvs_reader r = kvs_read_begin(value);
    uint8_t format, layout;

    if (read_literal(key, LONG_PREFIX)) {
        (void)kvs_read_sized(&r);
    }
    format = kvs_read_u8(&r);
    if (format_has_long_values(format)) {
        return REDIS_LEVEL_LONG_VALUES;
    }
    if (format_has_deadlines(format)) {
        return KVS_LEVEL_REDIS_DEADLINES;
    }
    layout = kvs_read_u8(&r);
    if (layout == HEAD_WITH_REMOVAL || layout == HEAD_WITH_SELECTION) {
        return layout == HEAD_WITH_REMOVAL ? KVS_LEVEL_REDIS_REMOVALS : KVS_LEVEL_REDIS_SELECTIONS;
    }
    return kvs_slice_eq_str(type, "pieces") || layout == HEAD_WITH_BLOCKS ||
                   (layout == HEAD_PACKED && kvs_slice_eq_str(type, "stream") && packs_group(&r))
               ? KVS_LEVEL_REDIS_ENCODINGS
               : 0;
}

static uint32_t part_level(struct kvs_reader *key)
{
    struct kvs_slice prefix = kvs_read_bytes(key, PREFIX_SIZE);
    char space;

    if (kvs_slice_eq_str(prefix, DEFINITION_PREFIX)) {
        return KVS_LEVEL_DEFINITIONS;
    }
    if (!kvs_slice_eq_str(prefix, ENTRY_PREFIX)) {
        return 0;
    }
    (void)kvs_read_bytes(key, ENTRY_SPACE_AT - PREFIX_SIZE);
    space = (char)kvs_read_u8(key);
    if (space == LOOSE_SPACES[0] && key->rest.len <= LEAF_BOUND_MAX) {
        return KVS_LEVEL_REDIS_LEAVES;
    }
    return space == BLOCK_SPACES[0] || space == BLOCK_SPACES[1] ||
                   (space == LOOSE_SPACES[1] && kvs_read_u8(key) == GROUP_RECORD)
               ? KVS_LEVEL_REDIS_ENCODINGS
               : 0;
}

uint32_t redis_level_of(struct kvs_slice key, struct kvs_slice content_type, struct kvs_slice value)
{
    struct kvs_reader name = kvs_read_begin(key), type = kvs_read_begin(content_type);

    if (read_literal(&type, HEAD_PREFIX)) {
        uint32_t level = head_level(&name, type.rest, value);

        if (level < KVS_LEVEL_REDIS_LEAVES && has_leaves(key, content_type, value)) {
            return KVS_LEVEL_REDIS_LEAVES;
        }
        return level;
    }
    return kvs_slice_eq_str(content_type, KVS_PART_TYPE) ? part_level(&name) : 0;
}
