/* SPDX-License-Identifier: MIT
 *
 * A persistence plugin made of arrays, for tests of the layers above it. It has one stream.
 * Appends, reads and snapshot steps wait until the test completes them, or fail on request, and
 * everything durable can be replayed.
 *
 * It checks that the caller fulfils the contract of kvs/persistence.h: batches must be sealed and
 * consecutive, at most two snapshot blocks are in progress, and no block is larger than allowed. */
#ifndef KVS_TESTS_FAKE_JOURNAL_H
#define KVS_TESTS_FAKE_JOURNAL_H

#include "kvs/persistence.h"

#define JOURNAL_FLIGHT_MAX 4096u
#define JOURNAL_READ_MAX   64u

struct journal_bytes {
    char *ptr;
    size_t len;
};

struct journal_blocks {
    struct kvs_snapshot_info info; /* info.meta points to `meta` */
    struct journal_bytes meta;
    struct journal_bytes *blocks; /* [count] */
    uint32_t count;
};

struct journal {
    struct kvs_append *flight[JOURNAL_FLIGHT_MAX]; /* [flight_count], oldest first */
    uint32_t flight_count;
    struct journal_bytes *batches; /* [batch_count]: durable, in order */
    uint32_t batch_count, append_count;
    uint64_t next_offset;                 /* of the next durable record */
    struct kvs_snapshot_step *truncation; /* in progress, before all appends in progress */
    uint64_t truncate_at;
    uint32_t no_room;                /* the next truncation fails because the disk is full */
    struct kvs_snapshot_step *reset; /* in progress, like a truncation */
    int is_fresh; /* after a reset, the next append or snapshot may have any offset */
    struct kvs_journal_read *reads[JOURNAL_READ_MAX]; /* [read_count] in progress */
    uint32_t read_count, reset_count;
    uint64_t held;     /* set by hold(); 0: never called */
    int refuse;        /* code with which append() refuses at once; 0: it accepts */
    int fail_snapshot; /* code of the next snapshot steps */

    struct journal_blocks writing, kept; /* kept: what recovery finds */
    int is_writing, has_kept;
    struct kvs_snapshot_step *steps[2]; /* [step_count] in progress */
    uint32_t step_count, step_commit;   /* step_commit: the step in progress is the commit */
};

extern const struct kvs_persistence_ops journal_ops; /* self: struct journal */

void journal_fini(struct journal *j);
/* Completes the oldest append. 0: none is in progress. */
int journal_complete(struct journal *j);
/* All appends and reads in progress fail; callbacks are called in order. */
void journal_fail(struct journal *j, int code);
/* Completes the oldest read. 0: none is in progress. */
int journal_read_one(struct journal *j);
/* Deletes old batches, as segments would be: those contained in the snapshot, unless they are held.
 */
void journal_trim(struct journal *j);
/* A power failure: everything in progress is forgotten, without callbacks. */
void journal_cut(struct journal *j);
/* Completes the oldest snapshot step (or fails with fail_snapshot). 0: none is in progress. */
int journal_step(struct journal *j);
/* Passes the snapshot and the batches after it to the callbacks, like recover() of a plugin. */
int journal_replay(const struct journal *j, const struct kvs_recover_ops *ops, void *arg,
                   struct kvs_error *err);

#endif
