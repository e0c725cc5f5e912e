/* SPDX-License-Identifier: MIT
 *
 * Makes, counts and frees the versions of items, and finds the one that a reader sees. */
#include "partition_private.h"

/* Returns the number of a content type, or -1 if the item has to contain it. */
static int type_intern(struct partition *p, struct kvs_slice type)
{
    char *copy;

    for (uint32_t i = 0; i < p->type_count; i++) {
        if (kvs_slice_eq(type, p->types[i])) {
            return (int)i;
        }
    }
    copy = p->type_count == TYPE_MAX ? NULL : kvs_alloc(p->host, &storage_other, type.len);
    if (copy == NULL) {
        return -1;
    }
    p->types[p->type_count] = kvs_slice(memcpy(copy, type.ptr, type.len), type.len);
    return (int)p->type_count++;
}

struct item *item_make(struct partition *p, const struct item_parts *parts)
{
    int type = type_intern(p, parts->content_type);
    struct item *it;

    if (p->slabs == NULL && p->item_count >= PACK_COUNT_MIN) {
        p->slabs = slabs_new(p->host, &storage_items);
    }
    if (p->slabs != NULL && p->item_bytes >= WIDE_FROM) {
        slabs_widen(p->slabs);
    }
    it = item_new(p->host, p->slabs, &p->item_epochs, parts, type);
    if (it != NULL) {
        it->flags |= (uint8_t)(p->mark | p->copied);
        p->item_bytes += item_size(it);
        p->work += parts->value.len / WRITE_WORK_SIZE;
    }
    return it;
}

void item_discard(struct partition *p, struct item *it)
{
    if (KVS_UNLIKELY(it->type == TYPE_NOTE)) {
        event_note_freeing(p, it);
    }
    expiry_settle(p);
    p->item_bytes -= item_size(it);
    item_free(p->host, p->slabs, it);
}

void item_drop(struct partition *p, struct item *it)
{
    secondaries_remove(p, it);
    item_discard(p, it);
}

void counters_add(struct partition *p, const struct item *it, int sign)
{
    uint64_t one = sign > 0 ? 1 : UINT64_MAX; /* UINT64_MAX acts as -1 */

    if ((it->flags & ITEM_TOMBSTONE) != 0) {
        p->tombstones += one;
        return;
    }
    if (KVS_UNLIKELY(it->type == TYPE_NOTE)) {
        event_note_counted(p, it, sign);
        return;
    }
    p->item_count += one;
    if (it->type == TYPE_PART) {
        p->part_count += one;
        p->part_bytes += one * (item_key_bytes(it) + item_value_len(it));
        p->part_live_bytes += one * item_size(it);
    }
    p->live_bytes += one * item_size(it);
    p->key_bytes += one * item_key_bytes(it);
    p->value_bytes += one * item_value_len(it);
}

static struct item *version_at(const struct partition *p, struct item *newest, uint32_t read)
{
    struct item *v = newest;

    while (read == READ_COMMITTED && v != NULL && item_pending(p, v)) {
        v = version_older(p, v);
    }
    return v == NULL || (v->flags & ITEM_TOMBSTONE) != 0 ? NULL : v;
}

struct item *version_visible(const struct partition *p, struct item *newest, uint32_t read)
{
    struct item *v = version_at(p, newest, read);

    return v != NULL && v->type == TYPE_NOTE ? NULL : v;
}

struct item *version_stored(const struct partition *p, struct item *newest)
{
    return version_at(p, newest, READ_COMMITTED);
}

int item_expired(const struct item *it, uint64_t now_ms)
{
    return (it->flags & ITEM_EXPIRES) != 0 && item_expires_at(it) <= now_ms;
}

void version_parts(const struct partition *p, const struct item *it, struct item_parts *ret,
                   char room[KVS_KEY_SIZE_MAX])
{
    item_parts(it, ret, room);
    if ((it->flags & ITEM_TYPE_INLINE) == 0) {
        ret->content_type = p->types[it->type];
    }
}

struct record version_record(const struct partition *p, const struct item *it,
                             char room[KVS_KEY_SIZE_MAX])
{
    struct item_parts parts;

    version_parts(p, it, &parts, room);
    return (struct record){.kind = RECORD_PUT,
                           .key = parts.key,
                           .partition_key = parts.partition_key,
                           .value = parts.value,
                           .content_type = parts.content_type,
                           .indexes = parts.indexes,
                           .expires_at_ms = parts.expires_at_ms};
}

void item_view_fill(const struct partition *p, const struct item *it, struct item_view *ret,
                    char room[KVS_KEY_SIZE_MAX])
{
    struct item_parts parts;

    version_parts(p, it, &parts, room);
    ret->key = parts.key;
    ret->partition_key = parts.partition_key.len > 0 ? parts.partition_key : parts.key;
    ret->value = parts.value;
    ret->content_type = parts.content_type;
    ret->version = item_version(p, it);
    ret->expires_at_ms = parts.expires_at_ms;
    ret->item = it;
    ret->indexes = NULL;
}

struct item *newest_version(const struct partition *p, struct kvs_slice key,
                            struct kvs_slice partition_key)
{
    char room[NAME_SIZE_MAX];

    return p->conf.index->get(p->index, name_make(key, partition_key, room));
}
