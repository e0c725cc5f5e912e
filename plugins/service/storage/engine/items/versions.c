/* SPDX-License-Identifier: MIT
 *
 * Makes, counts and frees the versions of items, and finds the one that a reader sees. */
#include "items/items.h"

/* Returns the number of a content type, or -1 if the item has to contain it. */
static int type_intern(struct items *items, struct kvs_slice type)
{
    char *copy;

    for (uint32_t i = 0; i < items->type_count; i++) {
        if (kvs_slice_eq(type, items->types[i])) {
            return (int)i;
        }
    }
    copy = items->type_count == TYPE_MAX ? NULL : kvs_alloc(items->host, &storage_other, type.len);
    if (copy == NULL) {
        return -1;
    }
    items->types[items->type_count] = kvs_slice(memcpy(copy, type.ptr, type.len), type.len);
    return (int)items->type_count++;
}

struct item *item_make(struct items *items, const struct item_parts *parts)
{
    int type = type_intern(items, parts->content_type);
    struct item *it;

    if (items->slabs == NULL && items->item_count >= PACK_COUNT_MIN) {
        items->slabs = slabs_new(items->host, &storage_items);
    }
    if (items->slabs != NULL && items->item_bytes >= WIDE_FROM) {
        slabs_widen(items->slabs);
    }
    it = item_new(items->host, items->slabs, &items->item_epochs, parts, type);
    if (it != NULL) {
        it->flags |= (uint8_t)(items->mark | items->copied);
        items->item_bytes += item_size(it);
        items->work += parts->value.len / WRITE_WORK_SIZE;
    }
    return it;
}

void item_discard(struct items *items, struct item *it)
{
    if (KVS_UNLIKELY(it->type == TYPE_NOTE)) {
        event_note_freeing(items, it);
    }
    expiry_settle(items);
    items->item_bytes -= item_size(it);
    item_free(items->host, items->slabs, it);
}

void item_drop(struct items *items, struct item *it)
{
    secondaries_remove(items, it);
    item_discard(items, it);
}

void counters_add(struct items *items, const struct item *it, int sign)
{
    uint64_t one = sign > 0 ? 1 : UINT64_MAX; /* UINT64_MAX acts as -1 */

    if ((it->flags & ITEM_TOMBSTONE) != 0) {
        items->tombstones += one;
        return;
    }
    if (KVS_UNLIKELY(it->type == TYPE_NOTE)) {
        event_note_counted(items, it, sign);
        return;
    }
    items->item_count += one;
    if (it->type == TYPE_PART) {
        items->part_count += one;
        items->part_bytes += one * (item_key_bytes(it) + item_value_len(it));
        items->part_live_bytes += one * item_size(it);
    }
    items->live_bytes += one * item_size(it);
    items->key_bytes += one * item_key_bytes(it);
    items->value_bytes += one * item_value_len(it);
}

static struct item *version_at(const struct items *items, struct item *newest, uint32_t read)
{
    struct item *v = newest;

    while (read == READ_COMMITTED && v != NULL && item_pending(items, v)) {
        v = version_older(items, v);
    }
    return v == NULL || (v->flags & ITEM_TOMBSTONE) != 0 ? NULL : v;
}

struct item *version_visible(const struct items *items, struct item *newest, uint32_t read)
{
    struct item *v = version_at(items, newest, read);

    return v != NULL && v->type == TYPE_NOTE ? NULL : v;
}

struct item *version_stored(const struct items *items, struct item *newest)
{
    return version_at(items, newest, READ_COMMITTED);
}

int item_expired(const struct item *it, uint64_t now_ms)
{
    return (it->flags & ITEM_EXPIRES) != 0 && item_expires_at(it) <= now_ms;
}

void version_parts(const struct items *items, const struct item *it, struct item_parts *ret,
                   char room[KVS_KEY_SIZE_MAX])
{
    item_parts(it, ret, room);
    if ((it->flags & ITEM_TYPE_INLINE) == 0) {
        ret->content_type = items->types[it->type];
    }
}

struct record version_record(const struct items *items, const struct item *it,
                             char room[KVS_KEY_SIZE_MAX])
{
    struct item_parts parts;

    version_parts(items, it, &parts, room);
    return (struct record){.kind = RECORD_PUT,
                           .key = parts.key,
                           .partition_key = parts.partition_key,
                           .value = parts.value,
                           .content_type = parts.content_type,
                           .indexes = parts.indexes,
                           .expires_at_ms = parts.expires_at_ms};
}

void item_view_fill(const struct items *items, const struct item *it, struct item_view *ret,
                    char room[KVS_KEY_SIZE_MAX])
{
    struct item_parts parts;

    version_parts(items, it, &parts, room);
    ret->key = parts.key;
    ret->partition_key = parts.partition_key.len > 0 ? parts.partition_key : parts.key;
    ret->value = parts.value;
    ret->content_type = parts.content_type;
    ret->version = item_version(items, it);
    ret->expires_at_ms = parts.expires_at_ms;
    ret->item = it;
    ret->indexes = NULL;
    ret->outline = parts.outline;
}

struct item *newest_version(const struct items *items, struct kvs_slice key,
                            struct kvs_slice partition_key)
{
    char room[NAME_SIZE_MAX];

    return items->conf->index->get(items->index, name_make(key, partition_key, room));
}
