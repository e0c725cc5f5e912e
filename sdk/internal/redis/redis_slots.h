/* SPDX-License-Identifier: MIT
 *
 * Where the items of Redis belong in a table with slots. The slot of an item follows from its key
 * alone, so that storage, restores and splits can place it without knowing what it is:
 *
 *   a key of Redis, also after ESCAPED_PREFIX   CRC-16 of the key or its {tag}, as in Redis Cluster
 *   LONG_PREFIX, a digest                       the first two bytes of the digest
 *   FF, a letter, two digits                    those digits; see redis_slot_put
 *   any other key that begins with FF           0
 *
 * The id of a collection begins with the digits of its head's slot, so its marker and its entries
 * follow the head. Each partition has one range of slots: if their number is multiplied by k,
 * partition p is a part of the former p / k. */
#ifndef REDIS_SLOTS_H
#define REDIS_SLOTS_H

#include "redis_items.h"

#define REDIS_SLOT_COUNT     16384u
#define REDIS_SLOT_SIZE      2u            /* digits in a key */
#define REDIS_PARTITIONS_MAX 256u          /* of a table with slots */
#define REDIS_SLOTS_HASH     "slots-crc16" /* its `hash.algorithm`, with several partitions */

/* The first part of a key in braces. If that is empty, the key has no tag. */
struct kvs_slice redis_key_tag(struct kvs_slice name);
/* As CLUSTER KEYSLOT replies. */
uint32_t redis_cluster_slot(struct kvs_slice name);
/* The slot of the item with this key. */
uint32_t redis_item_slot(struct kvs_slice key);
/* The slot of the item for a key of Redis. A key that is stored under a digest has no tag. */
uint32_t redis_key_slot(struct kvs_slice name);

static inline uint32_t redis_slot_partition(uint32_t slot, uint32_t partition_count)
{
    return slot * partition_count / REDIS_SLOT_COUNT;
}

static inline uint32_t redis_item_partition(struct kvs_slice key, uint32_t partition_count)
{
    return redis_slot_partition(redis_item_slot(key), partition_count);
}

static inline uint32_t redis_first_slot(uint32_t partition, uint32_t partition_count)
{
    return (partition * REDIS_SLOT_COUNT + partition_count - 1) / partition_count;
}

/* Each digit has seven bits of the slot, and its highest bit set. */
static inline void redis_slot_put(char to[REDIS_SLOT_SIZE], uint32_t slot)
{
    to[0] = (char)(slot >> 7 | 0x80);
    to[1] = (char)(slot | 0x80);
}

/* Whether the item would be cut off from what it belongs to, in a table with slots and so many
 * partitions: a marker from its head, or the setting of notifications from all but partition 0.
 * With REDIS_SLOT_COUNT, whether that holds for any number of partitions. */
int redis_item_is_misplaced(struct kvs_slice key, struct kvs_slice content_type,
                            struct kvs_slice value, uint32_t partition_count);

#endif
