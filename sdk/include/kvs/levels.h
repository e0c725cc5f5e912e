/* SPDX-License-Identifier: MIT
 *
 * What the feature levels above the floor add. A feature may be used once the cluster has reached
 * its level, since no server that would misread it can take part from then on; see
 * KVS_FEATURE_LEVEL. Code compares the level with these names, never with a number. A name is
 * deleted when KVS_FEATURE_FLOOR reaches its level. */
#ifndef KVS_LEVELS_H
#define KVS_LEVELS_H

#define KVS_LEVEL_JOINT_RENAMES  12u /* several tables can be replaced in one step */
#define KVS_LEVEL_EXACT_NUMBERS  12u /* the given entries of an index keep all digits */
#define KVS_LEVEL_LATE_DROPS     12u /* an index without a path outlasts the check of a new one */
#define KVS_LEVEL_PAUSES         12u /* a backup must pause transactions, or say that it need not */
#define KVS_LEVEL_POSITIONS      12u /* a consistent read can say since when nothing has changed */
#define KVS_LEVEL_PRECEDENCE     12u /* transactions take turns when memory is short */
#define KVS_LEVEL_EXPIRY_RECORDS 12u /* a delete among the writes of a call can be an expiry */
#define KVS_LEVEL_SAVED_TRACES   12u /* backups and the logs of restored tables have traces */
#define KVS_LEVEL_SWEEPS         12u /* a server can count and sum its share of a page itself */
#define KVS_LEVEL_LOANS          12u /* a follower can read pages with the lease of its leader */
#define KVS_LEVEL_RIDERS         12u /* a transaction can be answered before it is applied */
#define KVS_LEVEL_RULES          12u /* checks, unique indexes, and queries in transactions */
#define KVS_LEVEL_KEPT_DRAINS    12u /* a canceled removal leaves a drained server drained */
#define KVS_LEVEL_REGIONS        12u /* leader_zone, and longer leases for distant zones */

#endif
