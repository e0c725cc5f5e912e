/* SPDX-License-Identifier: MIT
 *
 * The layout of large Redis keys; see REDIS_LAYOUT in whole.h. */
#include "redis_items.h"
#include "whole/whole.h"

static int describe(void *self, const struct kvs_txn_item *item, struct kvs_head *ret)
{
    struct kvs_reader r = kvs_read_begin(item->value);
    struct kvs_slice name = kvs_read_sized(&r);
    struct head_parts told;

    (void)self;
    ret->name = redis_name(is_digest(item->key) && name.len > KVS_KEY_SIZE_MAX ? name : item->key);
    if (!head_parts_read(item->key, item->content_type, item->value, &told)) {
        return 0;
    }
    ret->id = kvs_slice(item->value.ptr + told.id_at, PART_ID_SIZE);
    ret->part_count = told.item_count;
    ret->is_open = (uint32_t)told.omits_groups;
    return 1;
}

const struct kvs_layout REDIS_LAYOUT = {.size = sizeof REDIS_LAYOUT,
                                        .id_size = PART_ID_SIZE,
                                        .head_type = HEAD_PREFIX,
                                        .marker_prefix = MARKER_PREFIX,
                                        .part_prefix = ENTRY_PREFIX,
                                        .derived_prefix = ALARM_PREFIX,
                                        .alias_prefix = ESCAPED_PREFIX,
                                        .describe = describe};

int is_in_pieces(const struct kvs_item *item)
{
    return kvs_slice_eq_str(kvs_slice_str(item->content_type), PIECES_TYPE);
}

struct kvs_slice document_of(struct kvs_slice key, struct kvs_slice value)
{
    return redis_value_of(key, value);
}
