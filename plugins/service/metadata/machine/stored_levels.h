/* SPDX-License-Identifier: MIT
 *
 * The feature levels at or below the floor at which a rule of the state machine has changed. A
 * stored log must be replayed by the rules that wrote it, so only this folder uses these names. R1
 * and so on are the rules of replication. */
#ifndef METADATA_STORED_LEVELS_H
#define METADATA_STORED_LEVELS_H

/* 0.3.0: commands carry the level. Leader epochs follow the clock (R17), every move that drops a
 * replica ends with move.finish (R14), and moves find another server if theirs is lost (R12). */
#define KVS_LEVEL_CARRIED 3u

/* 0.4.0: the level counts storage servers, and servers below it are refused. */
#define KVS_LEVEL_ENFORCED 4u

/* 0.5.0: servers compare how far they had got (R20 to R23). */
#define KVS_LEVEL_PROOF 5u

/* 0.6.0: servers that fall silent together are fenced together (R6), and a replica that is merely
 * in doubt leads if no other can (R8). */
#define KVS_LEVEL_SURVIVORS 6u
#define KVS_LEVEL_CRASHES   6u /* a registration after a crash is recorded as an outage */
#define KVS_LEVEL_GUIDED    6u /* the leader plans moves by memory and zone, and repairs */
#define KVS_LEVEL_CLOCKS    6u /* deadlines follow the time of the majority (R24) */
#define KVS_LEVEL_SALVAGE   6u /* an accepted loss keeps the intact blocks of a snapshot */

/* 0.7.0 */
#define KVS_LEVEL_AWAITS_REBUILD 7u /* no table is created while a rebuild is offered (R25) */
#define KVS_LEVEL_LEFT_OUT       7u /* a swap marks the replicas that are incomplete (S5) */
#define KVS_LEVEL_LATE_REPLICAS  7u /* a probation notes that it has not waited for all (R21) */
#define KVS_LEVEL_LEAN_COPIES    7u /* a table keeps what it was before each split (S3) */
#define KVS_LEVEL_SETUP          7u /* tokens can be created from a hash */

/* 0.8.0: the state knows who has, and who uses, which procedure (R18). */
#define KVS_LEVEL_PROCEDURES 8u

/* 0.9.0: maps have the level of the release that founded the cluster. */
#define KVS_LEVEL_MAPPED_ORIGIN 9u

/* 0.11.0 */
#define KVS_LEVEL_SAME_DEFAULTS  11u /* no default depends on the cluster's first release */
#define KVS_LEVEL_OWN_VERSIONS   11u /* a new table begins above the epochs of all others */
#define KVS_LEVEL_JOB_RESTS      11u /* a canceled job keeps how much it had left to move */
#define KVS_LEVEL_HEIRS          11u /* a move that is ready keeps the lead among its targets */
#define KVS_LEVEL_FACTOR_FOLLOWS 11u /* a replication factor that was never chosen keeps growing */

#endif
