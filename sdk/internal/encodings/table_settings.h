/* SPDX-License-Identifier: MIT
 *
 * The members of a table's definition. Parsing, defaults and JSON (spec.c of
 * service-metadata), the schemas of the API (schemas.c) and every restore (definition.c) are made
 * from these rows. Backups have all members, and a split changes only the layout.
 *
 *   FIXED, ALTERABLE or LIMIT(name, schema, kind, member of struct meta_spec, more of its row)
 *
 * A LIMIT is alterable, and a restore sets it only after it has written the items.
 *
 * Logs and snapshots have the JSON of the rows, so a new setting goes to the end, with `is_sparse`.
 * Its handlers call levels_require. tables.proto and the options of kvsctl have to pass it on; the
 * test grpc_table_settings fails until they do.
 *
 * The layout and the indexes have no rows, because their schemas vary. */
#ifndef KVS_TABLE_SETTINGS_H
#define KVS_TABLE_SETTINGS_H

#include <stdint.h>

#define TABLE_LAYOUT         "partitions", "roots"
#define SPLIT_PARTITIONS_MAX 256u
#define CHECK_LEN_MAX        2048u

/* B3: beside other tables, a restore stops at this share of a memory_limit. */
#define RESTORE_FULL_PERCENT 98u

/* S1: whether a table can have these partitions if it counts as created with `roots`. */
static inline int table_roots_fit(uint64_t roots, uint64_t partitions)
{
    return roots > 0 && partitions % roots == 0 &&
           (roots == partitions || partitions <= SPLIT_PARTITIONS_MAX);
}

/* clang-format off */
#define TABLE_SETTINGS(FIXED, ALTERABLE, LIMIT)                                                    \
    FIXED(replication_factor, "integer 1..9",                                                      \
          COUNT, replication_factor, .min = 1, .max = META_REPLICA_MAX)                            \
    ALTERABLE(min_in_sync_replicas, "integer 1..",                                                 \
              COUNT, min_isr, .min = 1, .max = META_REPLICA_MAX)                                   \
    ALTERABLE(acks, "'none'|'leader'|'all'",                                                       \
              WORD, acks, WORDS("none", "leader", "all"), .fallback = 2)                           \
    ALTERABLE(ttl, "string|null (the default time to live of items; null: no expiry)",             \
              TTL, ttl_ms, .fallback = 0)                                                          \
    FIXED(index, "string",                                                                         \
          PLUGIN, index, .plugin = "btree")                                                        \
    FIXED(compression, "string",                                                                   \
          PLUGIN, compression, .plugin = "lz4")                                                    \
    LIMIT(max_value_bytes, "integer|string",                                                       \
          COUNT, max_value_bytes, .min = 1, .max = KVS_VALUE_SIZE_MAX,                             \
          .fallback = KVS_VALUE_SIZE_DEFAULT)                                                      \
    LIMIT(max_items, "integer|string",                                                             \
          COUNT, max_items, .max = INT64_MAX)                                                      \
    LIMIT(max_bytes, "integer|string",                                                             \
          COUNT, max_bytes, .max = INT64_MAX)                                                      \
    LIMIT(when_full, "'refuse'|'evict' (evict: remove items that are rarely read to make "         \
                     "room. Default: refuse)",                                                     \
          WORD, evicts, WORDS("refuse", "evict"), .is_sparse = 1)                       \
    ALTERABLE(unclean_recovery, "'manual'|'balanced'|'proactive'",                                 \
              WORD, unclean_recovery, WORDS("manual", "balanced", "proactive"))                    \
    ALTERABLE(split_above_bytes, "integer|string (when a command such as APPEND changes a Redis "  \
                                 "string above this size, kvs stores the string as several "       \
                                 "items, so that later changes write less. Default: 16MiB)",       \
              COUNT, split_above_bytes, .max = KVS_VALUE_SIZE_MAX, .is_sparse = 1) \
    ALTERABLE(durability, "'always'|'interval' (interval: writes do not wait for the disks, "      \
                          "which are synced periodically, so a power loss can lose the latest "    \
                          "acknowledged writes. Default: always)",                                 \
              WORD, syncs_later, WORDS("always", "interval"), .is_sparse = 1)         \
    ALTERABLE(packing, "'blocks'|'none'|'leaves' (which small elements of Redis collections are "  \
                       "stored together to save memory. With `none`, no elements are. With "       \
                       "`blocks`, those of lists and streams are. With `leaves`, those of "        \
                       "hashes, sets and sorted sets are, too. Default: `leaves` for a Redis "     \
                       "database, otherwise `blocks`)",                                           \
              WORD, packing, WORDS("blocks", "none", "leaves"), .is_sparse = 1)          \
    ALTERABLE(slots, "'off'|'warn'|'on' (on: keys are placed as in Redis Cluster, so a Redis "     \
                     "database can have several partitions. warn: accept all commands, but "       \
                     "count in a metric those that `on` would refuse. Default: off)",              \
              WORD, slots, WORDS("off", "warn", "on"), .is_sparse = 1)                             \
    ALTERABLE(check, "string|null (a filter that every new value must pass, such as "              \
                     "`@.left >= 0`; null: none)",                                                 \
              TEXT, check, .is_sparse = 1)                                                         \
    ALTERABLE(keep_previous, "boolean (the change feed shows the value that a delete, an expiry "  \
                             "or an eviction has removed. Default: false)",                        \
              FLAG, keeps_previous, .is_sparse = 1)                                                \
    ALTERABLE(leader_zone, "string|null (the zone whose servers lead its partitions; null: the "   \
                           "cluster's `leader_zone`)",                                             \
              TEXT, leader_zone, .is_sparse = 1)
/* clang-format on */

#endif
