/* SPDX-License-Identifier: MIT
 *
 * Recognizes items of Redis that older servers would misread. procedure-redis does not create them
 * below their feature level, but a restore or an import can bring them from another cluster.
 *
 * service-storage refuses them. */
#ifndef ENCODINGS_REDIS_LEVEL_H
#define ENCODINGS_REDIS_LEVEL_H

#include "redis_items.h"
#include "redis_leaves.h"

#define REDIS_LEVEL_MAX KVS_LEVEL_DEFINITIONS /* no item needs a higher one */

/* The feature level that the type and the encoding of the item need; 0: any. */
uint32_t redis_level_of(struct kvs_slice key, struct kvs_slice content_type,
                        struct kvs_slice value);

#endif
