/* SPDX-License-Identifier: MIT
 *
 * What the caller of a restore tells the cluster about the items of a backup, so that the cluster
 * can judge it before anything is written. */
#ifndef KVS_INVENTORY_H
#define KVS_INVENTORY_H

#include <jansson.h>

#include "redis_slots.h"

/* Zeroed, it is empty. */
struct inventory {
    uint64_t items, bytes; /* of keys and values; without items that have expired */
    json_t *libraries;     /* a checksum for each shared library of Redis, by name; or NULL */
    uint8_t is_scattered[REDIS_PARTITIONS_MAX + 1]; /* by the number of partitions with slots */
    /* A caller that wants the sizes of partitions sets these as the table has them. */
    uint32_t count, roots, has_slots;
    uint64_t seed;
    struct inventory_size {
        uint64_t items, bytes;
    } * sizes; /* [count] */
};

/* Adds whole lines of a backup. */
void inventory_add(struct inventory *v, struct kvs_slice lines, uint64_t now_ms);
/* Adds an item to `libraries`, if it is one. */
void inventory_add_library(struct inventory *v, const json_t *item);
/* The member `content` of a request to begin a restore; a new reference. */
json_t *inventory_json(const struct inventory *v);
json_t *inventory_sizes(const struct inventory *v); /* likewise, `sizes` */
void inventory_fini(struct inventory *v);

#endif
