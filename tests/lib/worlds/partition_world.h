/* SPDX-License-Identifier: MIT
 *
 * A partition with everything it needs, for tests: fake host, fake journal, and the real index and
 * compression plugins. Posted tasks wait in the world, so the test decides when each slice of a
 * snapshot is processed. */
#ifndef KVS_TESTS_PARTITION_WORLD_H
#define KVS_TESTS_PARTITION_WORLD_H

#include "fake_journal.h"
#include "kvs/method.h"
#include "kvs/mock.h"
#include "partition.h"
#include "recovery/replay.h"

#define NO_PARTITION_KEY kvs_slice(NULL, 0)

#define WORLD_STREAM 0x100000002u

struct world {
    struct kvs_mock *mock;
    struct kvs_host host; /* the mock's host with another `post` */
    struct journal journal;
    struct partition_conf conf;
    struct secondary_def defs[8];
    struct partition *p;
    struct kvs_task *posted, **posted_tail;
    void *btree_self, *hash_self, *lz4_self;
    const struct kvs_plugin *btree, *hash, *lz4;
    struct account account;
    struct purger purger;
    int snapshot_done, snapshot_rc, closed;
};

enum world_flags { WORLD_HASH = 1, WORLD_LZ4 = 2 };

/* Indexes: 1 "tag" explicit string, 2 "size" explicit number, 3 "color" string at /color, 4 "n"
 * number at /stats/n. index_count: how many of them exist. */
void world_open(struct world *w, uint64_t seed, uint32_t flags, uint32_t index_count);
/* Completes everything in progress, closes the partition and frees everything; the mock checks for
 * leaks. */
void world_close(struct world *w);
int world_start(struct world *w); /* partition_new; world_open has called it once */
/* Closes and frees only the partition. */
void world_stop(struct world *w);

/* "btree", "hash" or "lz4", loaded as kvsd loads it. */
const struct kvs_plugin *world_plugin(const char *name);
/* The callbacks of recovery; arg: the partition. */
extern const struct kvs_recover_ops WORLD_RECOVER_OPS;
#define WORLD_SECONDARY_COUNT 4u
extern const struct secondary_def WORLD_SECONDARIES[WORLD_SECONDARY_COUNT];

uint64_t world_now(const struct world *w);
/* Ends the loop's round: open batches are sealed. */
void world_round(struct world *w);
/* Ends the round and completes all appends. */
void world_settle(struct world *w);
/* Runs the oldest posted task; 0: there is none. */
int world_post_one(struct world *w);
/* Writes a whole snapshot and returns its result. */
int world_snapshot(struct world *w);
/* Recovers another partition from this journal. */
int world_recover(struct world *w, struct partition **ret_p, struct kvs_error *err);

/* Whether such a recovery results in the partition's committed state. */
int world_recovers(struct world *w);
struct partition_stats world_stats(const struct partition *p);

/* A write with one or more operations; `fired` counts callbacks. */
struct request {
    struct write_batch wb;
    struct kvs_arena arena;
    int fired, rc;
};

/* Submits a request; it and its operations must exist until the callback. */
int world_submit(struct world *w, struct request *r, struct write_op *ops, uint32_t count,
                 uint32_t atomic, uint32_t acks);
void request_fini(struct request *r);

struct write_op op_put(const char *key, const char *value);
struct write_op op_of(uint32_t kind, const char *key);
/* Executes one operation, which is durable when this returns. Returns the operation with its
 * results. */
struct write_op world_do(struct world *w, struct write_op op);
/* Whether the key exists with this value; NULL: whether it is absent. */
int world_has(struct world *w, const char *key, uint32_t read, const char *value);
/* The keys found in a secondary index, separated by spaces, in buf (512 bytes). */
const char *world_keys(struct partition *p, uint32_t secondary, uint32_t descending, uint32_t read,
                       char buf[512]);

#endif
