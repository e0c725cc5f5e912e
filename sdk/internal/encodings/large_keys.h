/* SPDX-License-Identifier: MIT
 *
 * The bodies of the methods keys.describe and keys.load; struct kvs_layout explains large keys.
 * They are binary, because they carry millions of parts. "Sized" bytes follow their length as a
 * varint.
 *
 *   item       sized key, sized content type, sized value
 *   describe   any number of items
 *   load       u8 of enum load_flag; u64 number of the load; varint number of all parts plus 1,
 *              or 0; the head as an item; varint deadline; then for each part its sized key from
 *              after the id, and its sized value
 *
 * A key is loaded in one or more steps with the same number, each of which may be repeated. Its
 * parts get an id that follows from that number. Until the last step, nothing reads them, and a
 * lease keeps the procedure from deleting them. */
#ifndef ENCODINGS_LARGE_KEYS_H
#define ENCODINGS_LARGE_KEYS_H

#include "kvs/binary.h"
#include "kvs/procedure.h"

#define DESCRIBED_MAX 4096u /* items in one request */
#define ID_KEY_MAX    (KVS_PART_PREFIX_SIZE + KVS_ID_SIZE_MAX)
#define ID_SLOT_SIZE  2u
#define HEADS_END     "\377\002"

enum load_flag {
    LOAD_FIRST = 1,
    LOAD_LAST = 2, /* installs the key if it is whole, and otherwise drops its parts */
    LOAD_IF_ABSENT = 4,
    LOAD_SALVAGE = 8, /* a key that is not whole is installed with what has come */
    LOAD_HOLD = 16,   /* the caller will write the head and delete the lease, within an hour */
    /* Adds parts in one step to the installed key of this load, if its head `is_open` and it has no
     * further parts yet. */
    LOAD_EXTEND = 32,
    LOAD_DROP = 64,
    LOAD_SALVAGE_NEW = 128, /* like LOAD_SALVAGE, unless the table has the key */
};

enum load_state {
    LOAD_STORED, /* the next step may follow */
    LOAD_INSTALLED,
    LOAD_SALVAGED,
    LOAD_HELD,
    LOAD_EXISTS,
    LOAD_INCOMPLETE,
    LOAD_DROPPED, /* also if its lease has ended */
};
#define LOAD_STATES "stored", "installed", "salvaged", "held", "exists", "incomplete", "dropped"

/* Writes the id of a load from after its slot. The first six bytes have 42 bits of the number. */
static inline void id_digits_put(char *id, size_t size, uint64_t number)
{
    for (size_t i = ID_SLOT_SIZE; i < size; i++, number >>= 7) {
        id[i] = (char)(number | 0x80);
    }
}

static inline int bytes_begin(struct kvs_slice bytes, struct kvs_slice prefix)
{
    return bytes.len >= prefix.len && kvs_slice_eq(kvs_slice(bytes.ptr, prefix.len), prefix);
}

/* Nothing begins with NULL. */
static inline int bytes_begin_str(struct kvs_slice bytes, const char *prefix)
{
    return prefix != NULL && bytes_begin(bytes, kvs_slice_str(prefix));
}

/* The key of a marker or a lease, or the beginning of those of parts. */
static inline struct kvs_slice id_key(const char *prefix, struct kvs_slice id, char *room)
{
    memcpy(room, prefix, KVS_PART_PREFIX_SIZE);
    memcpy(room + KVS_PART_PREFIX_SIZE, id.ptr, id.len);
    return kvs_slice(room, KVS_PART_PREFIX_SIZE + id.len);
}

static inline int is_part_prefix(const char *prefix)
{
    return prefix != NULL && strlen(prefix) == KVS_PART_PREFIX_SIZE && prefix[0] == HEADS_END[0] &&
           (prefix[1] | 0x20) >= 'a' && (prefix[1] | 0x20) <= 'z' &&
           strcmp(prefix, KVS_LEASE_PREFIX) != 0 && strcmp(prefix, KVS_WAITING_PREFIX) != 0;
}

/* Returns what is wrong with the constants of a layout, or NULL. */
static inline const char *layout_flaw(const struct kvs_layout *l)
{
    if (l->id_size < KVS_ID_SIZE_MIN || l->id_size > KVS_ID_SIZE_MAX) {
        return "id_size must be 8 to 32";
    }
    if (!bytes_begin_str(kvs_slice_str(l->head_type), KVS_HEAD_TYPE_PREFIX)) {
        return "head_type must begin with " KVS_HEAD_TYPE_PREFIX;
    }
    if (!is_part_prefix(l->marker_prefix) || !is_part_prefix(l->part_prefix) ||
        (l->derived_prefix != NULL && !is_part_prefix(l->derived_prefix))) {
        return "a prefix of parts must be the byte FF and a letter other than v and w";
    }
    return strcmp(l->marker_prefix, l->part_prefix) < 0 ? NULL : "markers must sort before parts";
}

/* What an item is in a layout, as far as its key and content type tell. */
enum item_role { ITEM_OTHER, ITEM_DESCRIBED, ITEM_MARKER, ITEM_PART, ITEM_DERIVED };

static inline enum item_role layout_role(const struct kvs_layout *l, struct kvs_slice key,
                                         struct kvs_slice content_type)
{
    size_t id_end = KVS_PART_PREFIX_SIZE + l->id_size;

    if (!kvs_slice_eq_str(content_type, KVS_PART_TYPE)) {
        return (bytes_begin_str(content_type, l->head_type) ||
                bytes_begin_str(key, l->alias_prefix)) &&
                       kvs_slice_cmp(key, kvs_slice_str(HEADS_END)) < 0
                   ? ITEM_DESCRIBED
                   : ITEM_OTHER;
    }
    if (key.len >= id_end && bytes_begin_str(key, l->part_prefix)) {
        return ITEM_PART;
    }
    if (key.len == id_end && bytes_begin_str(key, l->marker_prefix)) {
        return ITEM_MARKER;
    }
    return bytes_begin_str(key, l->derived_prefix) ? ITEM_DERIVED : ITEM_OTHER;
}

/* Of a marker or a part. */
static inline struct kvs_slice layout_id(const struct kvs_layout *l, struct kvs_slice key)
{
    return kvs_slice(key.ptr + KVS_PART_PREFIX_SIZE, l->id_size);
}

/* Whether it is a lease, or waits for other files. */
static inline int item_is_transient(struct kvs_slice key, struct kvs_slice content_type)
{
    return (bytes_begin_str(key, KVS_LEASE_PREFIX) || bytes_begin_str(key, KVS_WAITING_PREFIX)) &&
           kvs_slice_eq_str(content_type, KVS_PART_TYPE);
}

static inline void item_encode(struct kvs_buf *b, const struct kvs_txn_item *item)
{
    kvs_buf_sized(b, item->key);
    kvs_buf_sized(b, item->content_type);
    kvs_buf_sized(b, item->value);
}

static inline struct kvs_txn_item item_decode(struct kvs_reader *r)
{
    struct kvs_txn_item item = {.key = kvs_read_sized(r)};

    item.content_type = kvs_read_sized(r);
    item.value = kvs_read_sized(r);
    return item;
}

#endif
