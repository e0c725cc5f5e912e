/* SPDX-License-Identifier: MIT
 *
 * A version of an item.
 *
 *   header        12 bytes, or 22 if it is wide: one of its numbers is large, or it has a partition
 *                 key. A narrow header holds the epoch's number in the partition's epoch_table
 *   [expiry]      8 bytes big-endian, if ITEM_EXPIRES. Expiry and name are adjacent, because
 *                 together they are the item's key in the expiry index
 *   [tag]         4 bytes, if it has a partition key: a hash of that. Tag and name are its key in
 *                 the twin of the primary index (twins.c)
 *   name          key and partition key: name.h
 *   [indexes]     u16 length and explicit secondary keys: (varint id, varint length, encoded)..
 *   [type]        u8 length and content type, if it is not interned
 *   [outline]     u8 length and json/outline.h, if the value has at least OUTLINED_SIZE_MIN bytes
 *                 and is not shared. It is empty unless the value looks like an object
 *   value         or, from SHARED_SIZE_MIN on, a pointer to it: versions that differ only in
 *                 their expiry share it
 *
 * Apart from its flags and the members for eviction, a version never changes. */
#ifndef STORAGE_ITEM_H
#define STORAGE_ITEM_H

#include <stddef.h>

#include "epoch_table.h"
#include "name.h"
#include "partition.h"
#include "slab.h"

#define TYPE_MAX  64u /* maximum number of interned content types */
#define TYPE_PART 1u  /* the number of KVS_PART_TYPE; 0 is the empty type */
#define TYPE_NOTE 2u  /* T1 */

#define ITEM_EXPIRES     1u
#define ITEM_TOMBSTONE   2u
#define ITEM_INDEXES     4u
#define ITEM_TYPE_INLINE 8u
#define ITEM_SUPERSEDED  16u  /* the index has a newer version of this item */
#define ITEM_MARK        32u  /* see build.c */
#define ITEM_COPIED      64u  /* see copy.c */
#define ITEM_PACKED      128u /* it was allocated from the slabs */

#define OUTLINED_SIZE_MIN 256u /* a smaller value is scanned quickly */
#define SHARED_SIZE_MIN   8192u
#define TAG_SIZE          4u

/* The beginning of a header. The functions below read the numbers that follow it. */
struct item {
    uint8_t flags;
    uint8_t type : 6;       /* number of the interned content type */
    uint8_t text_state : 2; /* enum text_state of its value, from the put or the first reader */
    uint16_t uses : 2, is_spared : 1; /* see evict.c, pack.c */
    uint16_t is_wide : 1;
    uint16_t extra : 12; /* the epoch's number; or if it is wide, the length of the partition key */
} __attribute__((packed));

#define NARROW_NAME_BITS   8u
#define NARROW_VALUE_BITS  13u
#define NARROW_OFFSET_BITS 43u

struct narrow_header {
    struct item item;
    uint64_t numbers; /* from the lowest bits: the lengths of name and value, and the offset */
} __attribute__((packed));

struct wide_header {
    struct item item;
    uint64_t offset;
    uint32_t epoch, value_len;
    uint16_t name_len;
} __attribute__((packed));

KVS_STATIC_ASSERT(sizeof(struct narrow_header) == 12, "the cost of a usual item");
KVS_STATIC_ASSERT(sizeof(struct wide_header) == 22, "the cost of any other");
KVS_STATIC_ASSERT(KVS_KEY_SIZE_MAX < 1u << EPOCH_NUMBER_BITS, "a partition key fits `extra`");

static inline uint64_t narrow_numbers(const struct item *it)
{
    return ((const struct narrow_header *)it)->numbers;
}

static inline const struct wide_header *wide_header_of(const struct item *it)
{
    return (const struct wide_header *)it;
}

static inline uint64_t item_offset(const struct item *it)
{
    return it->is_wide ? wide_header_of(it)->offset
                       : narrow_numbers(it) >> (NARROW_NAME_BITS + NARROW_VALUE_BITS);
}

static inline uint32_t item_epoch(const struct epoch_table *table, const struct item *it)
{
    return it->is_wide ? wide_header_of(it)->epoch : table->epochs[it->extra];
}

static inline uint32_t item_value_len(const struct item *it)
{
    return it->is_wide
               ? wide_header_of(it)->value_len
               : (uint32_t)(narrow_numbers(it) >> NARROW_NAME_BITS) % (1u << NARROW_VALUE_BITS);
}

static inline uint32_t item_name_len(const struct item *it)
{
    return it->is_wide ? wide_header_of(it)->name_len
                       : (uint32_t)narrow_numbers(it) % (1u << NARROW_NAME_BITS);
}

/* 0: the partition key equals the key. */
static inline uint32_t item_partition_key_len(const struct item *it)
{
    return it->is_wide ? it->extra : 0u;
}

/* What follows the header. */
static inline const char *item_data(const struct item *it)
{
    return (const char *)it +
           (it->is_wide ? sizeof(struct wide_header) : sizeof(struct narrow_header));
}

/* The contents of an item. The slices point into it. */
struct item_parts {
    struct kvs_slice key, partition_key, value, indexes, content_type;
    struct kvs_slice outline; /* of the value; item_new makes its own */
    uint64_t expires_at_ms;   /* 0: never */
    uint64_t offset;
    uint32_t epoch; /* only for item_new; item_epoch reads it */
    uint32_t tombstone;
    enum text_state text_state;  /* of the value */
    struct shared_value *shared; /* where the value was when it was read from an item, or NULL */
};

static inline int item_has_tag(const struct item *it)
{
    return item_partition_key_len(it) > 0;
}

static inline size_t item_name_at(const struct item *it)
{
    return ((it->flags & ITEM_EXPIRES) != 0 ? 8u : 0u) + (item_has_tag(it) ? TAG_SIZE : 0u);
}

static inline struct kvs_slice item_name(const struct item *it)
{
    return kvs_slice(item_data(it) + item_name_at(it), item_name_len(it));
}

/* Only for items with a tag. */
static inline struct kvs_slice item_twin_key(const struct item *it)
{
    return kvs_slice(item_name(it).ptr - TAG_SIZE, TAG_SIZE + item_name_len(it));
}

/* Whether this version belongs into the expiry index while it is the newest. */
static inline int item_is_expiring(const struct item *it)
{
    return (it->flags & (ITEM_EXPIRES | ITEM_TOMBSTONE)) == ITEM_EXPIRES;
}

/* Expiry and name, which together are the item's key in the expiry index. Only for items with
 * ITEM_EXPIRES. */
static inline struct kvs_slice item_expiry_key(const struct item *it)
{
    return kvs_slice(item_data(it), item_name_at(it) + item_name_len(it));
}

/* The size of key and partition key, as counted for limits. */
static inline uint64_t item_key_bytes(const struct item *it)
{
    return (uint64_t)item_name_len(it) - item_partition_key_len(it) - 2;
}

/* Counts a read or a change, for evict.c. */
static inline void item_use(struct item *it)
{
    if (it->uses < 3) {
        it->uses++;
    }
}

#define LINE_SIZE 64u /* of the processor's cache */

static inline void item_prefetch(const void *at, uint32_t size)
{
    for (uint32_t i = 0; at != NULL && i < size; i += LINE_SIZE) {
        __builtin_prefetch((const char *)at + i);
    }
}

uint32_t tag_of(struct kvs_slice partition_key);
uint64_t item_expires_at(const struct item *it); /* 0: never */
size_t item_size(const struct item *it);         /* its memory, with the value */
size_t item_own_size(const struct item *it);     /* size of its allocation */
/* Has the processor load these members of the value; see struct outline. Without an outline, it
 * loads the first `size` bytes of the item. */
void item_prefetch_members(const struct item *it, uint64_t members, uint32_t size);
/* Fills ret with the contents of an item. `room` is used if the key contains zero bytes; see
 * name_key. partition_key.ptr is NULL if it equals the key. content_type is set only if it is not
 * interned. */
void item_parts(const struct item *it, struct item_parts *ret, char room[KVS_KEY_SIZE_MAX]);
/* Creates an item, or returns NULL if out of memory. slabs may be NULL. type is the number of the
 * interned content type, or -1. */
struct item *item_new(const struct kvs_host *host, struct slabs *slabs, struct epoch_table *epochs,
                      const struct item_parts *parts, int type);
void item_free(const struct kvs_host *host, struct slabs *slabs, struct item *it);

#endif
