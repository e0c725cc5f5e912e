/* SPDX-License-Identifier: MIT
 *
 * The name of an item: its key and partition key as one string of bytes, which sorts by key and
 * then by partition key. Indexes, cursors and positions identify items by name.
 *
 *   key, with 00 written as 00 ff
 *   00
 *   02                   the partition key equals the key
 *   01, partition key    it sorts before the key
 *   03, partition key    it sorts after the key */
#ifndef STORAGE_NAME_H
#define STORAGE_NAME_H

#include "kvs/support.h"

#define NAME_SIZE_MAX (3 * KVS_KEY_SIZE_MAX + 2)

/* Writes a name and returns it. If the item has no partition key, partition_key.ptr is NULL or
 * partition_key equals the key. */
struct kvs_slice name_make(struct kvs_slice key, struct kvs_slice partition_key,
                           char room[NAME_SIZE_MAX]);
/* Returns the key in a name. partition_key_len is the length of its partition key, or 0 if it has
 * none. The result points into the name, or into `room` if the key contains a zero byte. */
struct kvs_slice name_key(struct kvs_slice name, size_t partition_key_len,
                          char room[KVS_KEY_SIZE_MAX]);
/* The common beginning of all names of this key. A walk that starts there visits `key` and all
 * later keys. */
struct kvs_slice name_from(struct kvs_slice key, char room[NAME_SIZE_MAX]);

#endif
