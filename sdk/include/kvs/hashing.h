/* SPDX-License-Identifier: MIT
 *
 * A library for consistent hashing (libkvshash): it finds the partition or server of a key.
 *
 * For numbered buckets, such as the partitions of a table: jump consistent hash (Lamping and Veach,
 * 2014) over XXH3-64 of the key with the table's seed. Clients and servers use the same code; a
 * table's metadata names the algorithm ("jump-xxh3-64"), version and seed.
 *
 * For named servers that come and go, such as caches: a ring of virtual nodes (Karger et al.,
 * 1997), "ring-xxh3-64". sdk/hashing has a README.md that compares both, and hashing.json with test
 * vectors for other languages; they are installed in share/kvs/hashing. */
#ifndef KVS_HASHING_H
#define KVS_HASHING_H

#include "kvs/base.h"
#include "kvs/error.h"

#ifdef __cplusplus
extern "C" {
#endif

/* ---- numbered buckets ------------------------------------------------------------------------ */

#define KVS_HASH_ALGORITHM "jump-xxh3-64"
#define KVS_HASH_VERSION   1u /* of kvs_hash_bucket */
#define KVS_HASH_VERSION2  2u /* of kvs_hash_bucket2 */

/* XXH3-64 of the bytes with the seed. Thread-safe. */
uint64_t kvs_hash64(struct kvs_slice key, uint64_t seed);

/* Returns the bucket of a hash, 0 .. count-1; count is 1..2^31-1. If count grows by one, 1/count of
 * the keys move, all of them to the new bucket. Thread-safe. */
uint32_t kvs_hash_jump(uint64_t hash, uint32_t count);

/* Combines both functions: returns the partition of a key in a table with `count` partitions.
 * Thread-safe. */
uint32_t kvs_hash_bucket(struct kvs_slice key, uint64_t seed, uint32_t count);

/* The same for a table that was created with `roots` partitions and split to `count`, a multiple of
 * them. A second hash divides each root, so if count is multiplied by k, the keys of partition p
 * stay in the partitions p * k to p * k + k - 1. Thread-safe. */
uint32_t kvs_hash_bucket2(struct kvs_slice key, uint64_t seed, uint32_t roots, uint32_t count);

/* ---- named servers --------------------------------------------------------------------------- */

#define KVS_RING_ALGORITHM      "ring-xxh3-64"
#define KVS_RING_VERSION        1u         /* of kvs_ring_new */
#define KVS_RING_VERSION2       2u         /* of kvs_ring_new2 */
#define KVS_RING_POINTS_DEFAULT 1024u      /* virtual nodes of a server with weight 1 */
#define KVS_RING_WEIGHT_MAX     1000u      /* maximum weight of a server */
#define KVS_RING_POINT_COUNT    (1u << 28) /* maximum number of virtual nodes in a ring */
#define KVS_RING_SERVER_COUNT   (1u << 16) /* maximum number of servers in a ring */

/* A ring of 2^32 positions. Server s has points * weight virtual nodes, number i at the position
 * of a key of 16 bytes: kvs_hash64(s, seed) and i, both little-endian. A key belongs to the first
 * virtual node at or after its position, the high 32 bits of kvs_hash64(key, seed); after the last
 * position the search continues at 0. If several virtual nodes have the same position, the server
 * whose name is less (memcmp) gets the key. So two rings with the same servers always agree, no
 * matter in which order the servers were added and removed.
 *
 * Threads  Any number of threads may read at the same time, while no thread adds or removes
 *          servers.
 * Memory   16 to 19 KiB for each server of weight 1. */
struct kvs_ring;

/* points is the number of virtual nodes of a server with weight 1; 0 means the default. Fewer take
 * less memory, but the keys are spread less evenly. Returns 0 or KVS_ENOMEM. */
int kvs_ring_new2(uint32_t points, uint64_t seed, struct kvs_ring **ret_ring) KVS_MUST_CHECK;
/* Only for data that was placed with it. Virtual node i is at the high 32 bits of
 * kvs_hash64(s, seed + 1 + i). Short, similar names then share positions: of db1, db2 and db3, the
 * first gets nearly all keys. */
int kvs_ring_new(uint32_t points, uint64_t seed, struct kvs_ring **ret_ring) KVS_MUST_CHECK;
void kvs_ring_free(struct kvs_ring *ring);

/* Adds a server with a weight of 1 .. KVS_RING_WEIGHT_MAX. With twice the weight, it gets twice as
 * many keys. Returns 0, KVS_EINVAL (no name, or an invalid weight), KVS_EEXIST, KVS_ETOOMANY or
 * KVS_ENOMEM. After an error the ring is unchanged. */
int kvs_ring_add(struct kvs_ring *ring, const char *server, uint32_t weight) KVS_MUST_CHECK;
/* Removes a server. Only its own keys move. Returns 0 or KVS_ENOTFOUND. */
int kvs_ring_remove(struct kvs_ring *ring, const char *server) KVS_MUST_CHECK;
uint32_t kvs_ring_count(const struct kvs_ring *ring); /* number of servers */

/* Returns the server of a key, or NULL if the ring is empty. The name is valid until the server is
 * removed. */
const char *kvs_ring_find(const struct kvs_ring *ring, struct kvs_slice key);

/* Stores the first `count` different servers for a key: its owner, followed by those that would get
 * the key if the ones before them were removed. Returns their number, which is at most
 * kvs_ring_count. */
uint32_t kvs_ring_owners(const struct kvs_ring *ring, struct kvs_slice key, uint32_t count,
                         const char **ret_servers);

#ifdef __cplusplus
}
#endif

#endif
