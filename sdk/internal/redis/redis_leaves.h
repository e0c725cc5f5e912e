/* SPDX-License-Identifier: MIT
 *
 * The sizes of leaves, in which small members of Redis collections share an item. procedure-redis
 * writes them (store/leaves/leaves.h); kvsctl estimates what they save. */
#ifndef REDIS_LEAVES_H
#define REDIS_LEAVES_H

#define LEAF_SIZE          256u /* a leaf is split above so many bytes */
#define LEAF_COUNT         64u  /* or entries */
#define LEAF_MEMBER_MAX    126u /* bytes of a name and its value; a score counts as 8 */
#define LEAF_BOUND_MAX     4u   /* digits in the key of a named leaf; a loose entry has more */
#define COMPACT_COUNT_MAX  128u /* members of a sorted set that needs no named entries */
#define COMPACT_MEMBER_MAX 64u  /* and the bytes of each */

#endif
