/* SPDX-License-Identifier: MIT
 *
 * The settings of a table, one row each. Parsing, defaults, JSON, the feature level (spec.c) and
 * the schemas of the API (schemas.c) are made from these rows.
 *
 *   FIXED or ALTERABLE(name, schema, kind, member of struct meta_spec, more of struct setting)
 *
 * Logs and snapshots have the JSON of the rows, so a new setting goes to the end, with the `level`
 * that introduces it. Other programs have to pass it on: tables.proto, the options of kvsctl, and
 * the lists of both restores. The test grpc_table_settings fails until they do.
 *
 * `partitions` and the indexes have no rows here, because their schemas vary. */
#ifndef KVS_METADATA_TABLE_SETTINGS_H
#define KVS_METADATA_TABLE_SETTINGS_H

/* clang-format off */
#define TABLE_SETTINGS(FIXED, ALTERABLE)                                                           \
    FIXED(replication_factor, "integer 1..9",                                                      \
          COUNT, replication_factor, .min = 1, .max = META_REPLICA_MAX)                            \
    ALTERABLE(min_in_sync_replicas, "integer 1..",                                                 \
              COUNT, min_isr, .min = 1, .max = META_REPLICA_MAX)                                   \
    ALTERABLE(acks, "'none'|'leader'|'all'",                                                       \
              WORD, acks, WORDS("none", "leader", "all"), .fallback = 2)                           \
    ALTERABLE(ttl, "string|null (a duration, or none)",                                            \
              TTL, ttl_ms, .fallback = 0)                                                          \
    FIXED(index, "string",                                                                         \
          PLUGIN, index, .plugin = "btree")                                                        \
    FIXED(compression, "string",                                                                   \
          PLUGIN, compression, .plugin = "lz4")                                                    \
    ALTERABLE(max_value_bytes, "integer|string",                                                   \
              COUNT, max_value_bytes, .min = 1, .max = KVS_VALUE_SIZE_MAX,                         \
              .fallback = KVS_VALUE_SIZE_DEFAULT)                                                  \
    ALTERABLE(max_items, "integer|string",                                                         \
              COUNT, max_items, .max = INT64_MAX)                                                  \
    ALTERABLE(max_bytes, "integer|string",                                                         \
              COUNT, max_bytes, .max = INT64_MAX)                                                  \
    ALTERABLE(when_full, "'refuse'|'evict' (evict: remove items that are rarely read to make "     \
                         "room. Default: refuse)",                                                 \
              WORD, evicts, WORDS("refuse", "evict"), .level = KVS_LEVEL_RULES)                   \
    ALTERABLE(unclean_recovery, "'manual'|'balanced'|'proactive'",                                 \
              WORD, unclean_recovery, WORDS("manual", "balanced", "proactive"))                    \
    ALTERABLE(split_above_bytes, "integer|string (a longer Redis string is kept in pieces once "   \
                                 "a part of it is changed. Default: 16MiB)",                       \
              COUNT, split_above_bytes, .max = KVS_VALUE_SIZE_MAX, .level = KVS_LEVEL_ENFORCED) \
    ALTERABLE(durability, "'always'|'interval' (interval: writes do not wait for the disks. "      \
                          "Default: always)",                                                      \
              WORD, syncs_later, WORDS("always", "interval"), .level = KVS_LEVEL_ENFORCED)         \
    ALTERABLE(packing, "'blocks'|'none' (none: each entry of a large Redis collection is an item " \
                       "of its own. Default: blocks)",                                             \
              WORD, is_unpacked, WORDS("blocks", "none"), .level = KVS_LEVEL_PROOF)               \
    ALTERABLE(slots, "'off'|'warn'|'on' (on: keys are placed as in Redis Cluster, so a Redis "     \
                     "database can have several partitions. warn: count what that would refuse. "  \
                     "Default: off)",                                                              \
              WORD, slots, WORDS("off", "warn", "on"), .level = KVS_LEVEL_SLOTS)
/* clang-format on */

#endif
