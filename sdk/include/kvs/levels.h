/* SPDX-License-Identifier: MIT
 *
 * What each feature level adds. A feature may be used once the cluster has reached its level, since
 * no server that would misread it can take part from then on; see KVS_FEATURE_LEVEL. Code compares
 * the level with these names, never with a number. R1 and so on are the rules of replication. */
#ifndef KVS_LEVELS_H
#define KVS_LEVELS_H

/* 0.2.0 */

#define KVS_LEVEL_CALLER_TABLES 2u /* a forwarded request names the tables its caller may see */
#define KVS_LEVEL_SETTLED       2u /* the command leaders.prefer has the field `settled` */

/* 0.3.0 */

/* Commands of the metadata log carry the level. Leader epochs follow the clock (R17), every move
 * that drops a replica ends with move.finish (R14), and moves find another server if theirs is lost
 * (R12). The replication factor can change, nodes can be balanced, tables can evict, and leases can
 * be short. */
#define KVS_LEVEL_RULES       3u
#define KVS_LEVEL_FIRST_EPOCH 3u /* tables accept `first_epoch` */

/* 0.4.0 */

/* The level counts storage servers, rises only by level.raise, and servers below it are refused. */
#define KVS_LEVEL_ENFORCED        4u
#define KVS_LEVEL_SPARSE_MAPS     4u /* a map may have only the tables that changed */
#define KVS_LEVEL_LARGE_UNITS     4u /* a unit may have several batches (R19) */
#define KVS_LEVEL_RAFT_ASKS       4u /* members of the quorum know FRAME_ASK */
#define KVS_LEVEL_REDIS_ENCODINGS 4u /* blocks, and groups of streams */
#define KVS_LEVEL_REDIS_FUNCTIONS 4u
#define KVS_LEVEL_REDIS_NOTIFY    4u /* leaders send keyspace notifications */

/* 0.5.0 */

#define KVS_LEVEL_PROOF          5u /* servers compare how far they had got (R20 to R23) */
#define KVS_LEVEL_PACKING        5u /* tables accept `packing` */
#define KVS_LEVEL_EXACT_LISTS    5u /* a list can be limited to one partition key */
#define KVS_LEVEL_RAFT_REPORTS   5u /* members know FRAME_REPORT, and snapshots with a checksum */
#define KVS_LEVEL_REDIS_REMOVALS 5u /* large collections are removed in the background */

/* 0.6.0 */

/* Servers that fall silent together are fenced together (R6), and a replica that is merely in doubt
 * leads if no other can (R8). */
#define KVS_LEVEL_SURVIVORS 6u
#define KVS_LEVEL_CRASHES   6u /* a registration after a crash is recorded as an outage */
#define KVS_LEVEL_REBUILD   6u /* the metadata can be rebuilt from the storage servers */
#define KVS_LEVEL_GUIDED    6u /* the leader plans moves by memory and zone, and repairs */
#define KVS_LEVEL_CLOCKS    6u /* deadlines follow the time of the majority (R24) */
#define KVS_LEVEL_SALVAGE   6u /* an accepted loss keeps the intact blocks of a snapshot */
/* LREM and XGROUP DELCONSUMER, too, remove in the background. */
#define KVS_LEVEL_REDIS_SELECTIONS 6u
/* Leaders record the responses of procedures, so that a call can be repeated. */
#define KVS_LEVEL_REPEATS 6u
#define KVS_LEVEL_SLOTS   6u /* tables accept `slots` */
#define KVS_LEVEL_SPLITS  6u /* a table can get more partitions (S1 to S10) */

/* 0.7.0 */

#define KVS_LEVEL_ROOTS          7u /* tables accept `roots` */
#define KVS_LEVEL_AWAITS_REBUILD 7u /* no table is created while a rebuild is offered (R25) */
#define KVS_LEVEL_MODERN_TLS     7u /* servers that began with it refuse TLS 1.0 and 1.1 */
#define KVS_LEVEL_LEFT_OUT       7u /* a swap marks the replicas that are incomplete (S5) */
#define KVS_LEVEL_LATE_REPLICAS  7u /* a probation notes that it has not waited for all (R21) */
/* A copy does not apply the history that its pages have, and a split fails on a full disk. */
#define KVS_LEVEL_LEAN_COPIES 7u
/* A call with a partition key uses the parts of the Redis collection with that name. */
#define KVS_LEVEL_SHARED_PARTS    7u
#define KVS_LEVEL_HAND_OVER       7u /* a split waits for what procedures have to pass on (S5) */
#define KVS_LEVEL_REDIS_DEADLINES 7u /* fields of hashes can expire */
/* An archive that exists already becomes encrypted. */
#define KVS_LEVEL_ENCRYPTED_ARCHIVES 7u
#define KVS_LEVEL_SETUP              7u /* cluster.setup, and tokens that are created from a hash */
#define KVS_LEVEL_RENAMES            7u /* tables can be renamed (N1 to N6) */

/* 0.8.0 */

#define KVS_LEVEL_RESTRICTIONS 8u /* leaders heed the commands and channels of a caller */
#define KVS_LEVEL_ROTATION     8u /* servers that began with it rotate their audit trail */
#define KVS_LEVEL_REDIS_LEAVES 8u /* small members of collections share items */

#define KVS_LEVEL_RESTORES   8u /* a restore is a job, and fills a hidden copy (B1 to B6) */
#define KVS_LEVEL_LARGE_KEYS 8u /* the methods keys.*, and a `prefix` for backups */
#define KVS_LEVEL_PROCEDURES 8u /* the state knows who has, and who uses, which procedure (R18) */

/* 0.9.0 */

#define KVS_LEVEL_STOPS  9u /* the state knows which servers have been told that they may stop */
#define KVS_LEVEL_CLAIMS 9u /* a restore has an owner, a record and one placement (B6 to B8) */
/* In clusters that began with it, a list that is written at once goes straight into blocks. */
#define KVS_LEVEL_REDIS_PADDING 9u

/* 0.10.0 */

#define KVS_LEVEL_QUERIES    10u /* compound indexes, filters, selections, counts and patches */
#define KVS_LEVEL_RAFT_PULSE 10u /* members repeat their reports, so that silence means a fault */
#define KVS_LEVEL_LOSSES     10u /* the state knows which servers a restart would cost their data */
/* Command plugins store definitions, and FLUSHDB deletes them. */
#define KVS_LEVEL_DEFINITIONS 10u

#endif
