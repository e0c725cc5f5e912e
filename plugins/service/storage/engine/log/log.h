/* SPDX-License-Identifier: MIT
 *
 * The log of a partition: its batches on their way through the journal, their commit or truncation,
 * and the requests that wait for them. R1 to R27 are the rules in replication.md.
 *
 *   log.c      life cycle;  state.c  what the role and the offsets allow
 *   batches.c  the open batch;  codec.c  compression;  seal.c  when batches are sealed
 *   journal.c  appends and their results;  recent.c  batches in memory for followers
 *   commit.c   moves the high watermark;  purge.c  removes what commits supersede
 *   truncate.c removes records from the end;  unit.c  units of several batches
 *   waiters.c  writes that wait;  confirm.c  strong reads without a lease
 *   epochs.c   which leader has written which records;  times.c  the times of batches */
#ifndef STORAGE_LOG_H
#define STORAGE_LOG_H

#include <sys/queue.h>

#include "items/offsets.h"

#define OPEN_BATCH_SIZE   (1u << 20)  /* a batch of this size is sealed immediately */
#define SPARE_BATCH_SIZE  (64u << 10) /* larger buffers are not kept for the next batch */
#define COMPRESS_SIZE_MIN 1024u
#define FLIGHT_BYTES_MAX  (32u << 20) /* with more in flight, acks=none is refused */
#define FULL_MS           200u        /* how long puts are refused after the disk was full */

/* A batch being filled or written. */
struct batch {
    struct kvs_append append; /* must be first */
    struct log *log;
    struct batch *next;          /* the next one in log.flight */
    struct batch *newer, *older; /* links in the cache of recent batches */
    uint32_t in_flight, cached;
    struct kvs_buf buf; /* room for the header, then records */
    size_t promised;    /* the length that `buf` may reach with the present write */
    uint32_t adds;      /* it has records that need space, not only deletes */
    uint32_t undone;    /* its records were rolled back, so the result of the journal is ignored */
    uint32_t expires, is_continued; /* KVS_BATCH_EXPIRES, KVS_BATCH_CONTINUED */
    /* It is open, and has only records of upkeep, for which no request waits. The next request or
     * upkeep has it sealed, so that it needs no sync of its own. */
    uint32_t may_wait;
    uint64_t rides_from;  /* with may_wait, it is a rider: 1 + sealer.call_count then; or 0 */
    uint64_t time_max_ms; /* T12: it commits a transaction with this time; or 0 */
    int32_t codec_rc;     /* not 0: a codec that sees all has failed, so nobody may get the batch */
};

struct epoch {
    uint64_t start;
    uint32_t epoch;
    uint32_t reserved;
};

#define EPOCH_MAX 4096u /* older epochs are forgotten, since no follower is that far behind */

struct log {
    const struct kvs_host *host;
    const struct partition_conf *conf;
    struct items *items; /* they have the offsets */

    uint32_t role;  /* enum partition_role */
    int32_t failed; /* see partition_failed */
    uint32_t closing;
    /* The service sets these; see partition_refuse_all and the functions after it. */
    uint32_t refuse_all, is_on_probation, followers_are_full, is_witnessed, are_all_compared;
    uint64_t full_until_ns; /* the disk was full: only deletes are accepted until then */
    uint64_t occupied_from; /* see log_occupy */
    uint32_t is_occupied;
    uint32_t pin_count; /* see log_pin */
    void (*close_done)(void *arg);
    void *close_arg;

    struct epoch *epochs; /* [epoch_count], with room for epoch_cap; sorted by start */
    uint32_t epoch_count, epoch_cap;
    uint64_t epoch_start;         /* start of the epoch in which this partition leads */
    uint64_t served;              /* followers may have the records below this offset */
    uint64_t told;                /* clients may know versions below this offset; see skip_told */
    uint64_t recover_end;         /* offset after the newest record in the snapshot */
    uint64_t superseded_end;      /* see meta_put_superseded */
    uint64_t rollback_count;      /* after each, offsets are used again */
    uint64_t journaled_bytes;     /* since the newest snapshot */
    uint64_t floor_ms, latest_ms; /* T12 */

    struct batch *open, *spare, *flight; /* flight: being journaled, newest first */
    uint64_t slim_leo;                   /* leo at the last call of log_slim */
    struct kvs_task seal_task;
    uint32_t seal_armed, appends_under_way;
    uint32_t is_riding;  /* seal_task is among the riders of its sealer */
    uint64_t gathered;   /* group of its newest batch (struct sealer); 0: that batch is committed */
    uint32_t left_plain; /* so many more batches are not compressed; see maybe_compress */

    /* Recent batches are kept for clients that follow changes, for this many more calls of
     * log_slim. */
    uint32_t followed;
    struct batch *cache_newest, *cache_oldest;
    const struct batch *cache_read;     /* where the last reader of changes stopped, or NULL */
    uint64_t cache_bytes, cache_memory; /* their lengths, and what is allocated for them */
    uint64_t cache_share;               /* see partition_trim_recent; 0: not known yet */

    struct log *purge_next; /* the next one in the list of its purger, if `purging` is set */
    uint64_t written;       /* work of the writes since the last purge */
    uint32_t purging;

    uint32_t truncating; /* a follower's journal is being truncated at `truncate_to` */
    uint64_t truncate_to;
    struct kvs_snapshot_step truncate;
    struct unit *units; /* those of several batches that are not committed; the newest first */
    /* How far the replicas have come within one, and when. While they go on, writes wait. */
    uint64_t unit_reached, unit_moved_ns;
    /* The journal has batches of an abandoned unit from `offset` on. */
    struct {
        struct kvs_snapshot_step step;
        uint64_t offset;
        uint32_t is_owed, is_under_way;
    } cut;

    struct write_batch *waiters, **waiters_tail;         /* sorted by last_offset */
    struct write_batch *durable_waiters, **durable_tail; /* acks=leader with several replicas */
    /* Waiting writes whose records were truncated after this replica stopped leading; see
     * waiters_lose. */
    struct write_batch *lost, **lost_tail;
    uint64_t lost_from;                        /* offset of the truncation */
    uint32_t lost_epoch;                       /* the epoch in which they were written */
    STAILQ_HEAD(, confirmation) confirmations; /* oldest first; see confirm.c */
    uint64_t stalled_end; /* a confirmation has waited in vain for the records below this offset */
};

/* ---- log.c ----------------------------------------------------------------------------------- */

/* The structure must be zeroed, and `conf` and `items` must outlast it. */
void log_init(struct log *log, const struct partition_conf *conf, struct items *items);
void log_fini(struct log *log);
/* After `closing` was set: calls done(arg) when nothing is in progress, and nothing is pinned. */
void log_close(struct log *log, void (*done)(void *arg), void *arg);
/* Calls that function if it is time. The log may be freed when this returns. */
void close_check(struct log *log);
/* A layer above has work in progress, for which closing has to wait. log_unpin includes
 * close_check. */
void log_pin(struct log *log);
void log_unpin(struct log *log);

/* ---- state.c --------------------------------------------------------------------------------- */

/* Whether this replica may write anything but empty records. */
static inline int takes_writes(const struct log *log)
{
    return log->role == PARTITION_LEADER && !log->conf->limits.is_frozen;
}

/* Returns 0, or why this replica takes no writes. */
int write_is_possible(const struct log *log);
/* Whether it leads, but has not committed a record of its epoch. */
int is_new_leader(const struct log *log);
/* R16: whether it is such a leader, and another replica may have writes that it lacks, such as the
 * renewal of an item. That replica could still be elected and commit them. */
int may_lack_renewals(const struct log *log);
/* The same, and a full disk has refused its first record, so there is no commit to wait for. */
int cannot_decide_expiry(const struct log *log);
/* The offset after the last sealed batch. */
uint64_t sealed_end(const struct log *log);
/* Until log_vacate, one writer adds records to batches of its own, which the rest of the log does
 * not see. Nothing else is written, and nothing is purged. No batch may be open. */
void log_occupy(struct log *log);
void log_vacate(struct log *log);
/* See partition_leo and partition_sealed. */
uint64_t log_end(const struct log *log);
uint64_t log_fetchable_end(const struct log *log);
/* See the functions of partition.h with the same endings. */
int log_knows_committed(const struct log *log);
int log_is_frozen(const struct log *log);
int log_may_read(const struct log *log, uint32_t read);
int log_has_too_few(const struct log *log);
int log_is_busy(const struct log *log);
int log_is_readable(const struct log *log);

/* ---- batches.c, codec.c ---------------------------------------------------------------------- */

/* Returns the open batch with room for `bytes` and creates one if necessary. Returns NULL if out of
 * memory. */
struct batch *batch_open(struct log *log, uint64_t bytes);
/* Called when a request waits for the end of the log; see batch.may_wait. */
void batch_hurry(struct log *log);
/* Creates a batch for the leader's next records. Returns NULL if out of memory. */
struct batch *batch_begin(struct log *log);
/* Passes the open batch to the journal. */
void batch_seal(struct log *log);
/* Creates an empty batch, for example for records received from the leader. Returns NULL if out of
 * memory. */
struct batch *batch_new(struct log *log);
/* Frees a batch if it is neither being written nor cached. */
void batch_release(struct batch *b);
void batches_free(struct log *log);
/* Appends an empty record. Returns 0 or KVS_ENOMEM. */
int append_noop(struct log *log);
/* Writes empty records at offsets whose records the journal has refused. Those records may have
 * been acknowledged (acks=none) or read uncommitted, and no version may be used twice. */
int skip_told(struct log *log);
/* See partition_slim. */
void log_slim(struct log *log);
/* Compresses a batch of the leader and writes its header. */
void batch_pack(struct log *log, struct batch *b, uint64_t now_ms);
/* Compresses what follows the header of a batch with the codec. Returns KVS_ETOOBIG if that does
 * not help, or another error; then `buf` is unchanged. */
int batch_compress(const struct log *log, struct kvs_buf *buf);
/* Decompresses the records of a batch. If *ret_owned is not NULL, the caller frees it (raw_size + 1
 * bytes). */
int batch_unpack(struct log *log, const struct kvs_batch_header *h, struct kvs_slice *payload,
                 char **ret_owned, struct kvs_error *err);
/* Returns KVS_EFORMAT. The checksum was good, so this is no damage, and nothing may be repaired or
 * given up for it. */
int undecodable(struct kvs_error *err, const char *what);

/* ---- seal.c ---------------------------------------------------------------------------------- */

/* Schedules log->seal_task, which seals the open batch: at the end of this round, or when the group
 * that is being replicated is committed. */
void seal_soon(struct log *log);
/* Makes the open batch a rider, unless the log has no sealer. */
void seal_ride(struct log *log);
/* For seal_task, if the open batch may wait. Returns 1 if it is a rider whose time has come. */
int seal_rider_is_due(struct log *log);
/* seal_soon for a log that is riding. */
void seal_alight(struct log *log);
/* Called when a client waits for a batch of this log. seal_soon for all riders of its loop. */
void seal_riders(struct log *log);
/* At the end of this round, seals all batches that wait. Called for writes that wait only for the
 * local journal. */
void seal_now(struct log *log);
/* These functions keep track of the group that is being replicated (struct sealer). seal_begun is
 * called when the leader has sealed a batch, seal_committed when the high watermark has
 * advanced. */
void seal_begun(struct log *log);
void seal_committed(struct log *log);

/* ---- journal.c ------------------------------------------------------------------------------- */

/* Passes a sealed batch to the journal. Its members buf and append must be set. */
void batch_append(struct log *log, struct batch *b);
/* Whether the disk cannot keep up with clients that do not wait for it. */
int disk_is_behind(const struct log *log);
/* Whether the disk has just refused an append of any partition. A put that tries it again takes the
 * deletes in the same write of the journal with it, so the whole server pauses, not each
 * partition. */
int disk_is_full(const struct log *log);
/* See full_until_ns of partition_stats. */
uint64_t full_until(const struct log *log);

/* ---- recent.c -------------------------------------------------------------------------------- */

/* Keeps a sealed batch for followers and releases old ones. There are never gaps between the recent
 * batches. */
void cache_add(struct log *log, struct batch *b);
/* Forgets the recent batches that end after `offset`, even those that are still being written. */
void cache_cut(struct log *log, uint64_t offset);
void cache_remove(struct log *log, struct batch *b);
/* Returns the recent batch that has the record at `from`, or the newest batch if there is no such
 * record yet. NULL means that the record is older than the recent batches. */
const struct batch *cache_find(const struct log *log, uint64_t from);
/* See the functions of partition.h with the same endings. */
void log_trim_recent(struct log *log, uint64_t keep_bytes);
int log_fetch(struct log *log, uint64_t from, uint64_t max_bytes, struct kvs_buf *b);

/* ---- commit.c, purge.c ----------------------------------------------------------------------- */

/* Called when the journal has all records below `end`. Commits them if there is only one replica,
 * and otherwise completes the writes with acks=leader. */
void durable_to(struct log *log, uint64_t end);
/* Commits the records below `hw` and completes the writes that wait for them. */
void commit_to(struct log *log, uint64_t hw);
/* Called when more records are committed. Purges them in slices, starting at the end of this
 * round. */
void purge_soon(struct log *log);
/* Purges everything immediately. Called on any thread that has exclusive access. */
void purge_all(struct log *log);
/* Removes the log from the list of its purger. */
void purge_end(struct log *log);

/* ---- truncate.c ------------------------------------------------------------------------------ */

/* Removes the records from `offset` on, and their versions from the index. On its own, it serves a
 * writer that takes back records which no sealed batch has. */
void roll_back(struct log *log, uint64_t offset);
/* Removes the open batch and its records, if there is one. */
void open_undo(struct log *log);
/* Removes the records from `offset` on from memory, and ignores what the journal reports of their
 * batches. The caller decides what becomes of the writes that wait for them, and of the journal. */
void log_truncate(struct log *log, uint64_t offset);

/* ---- unit.c ---------------------------------------------------------------------------------- */

/* Called for each batch that the log gets, when it is cut, and when the high watermark moves. */
void units_note(struct log *log, uint64_t base_offset, uint32_t count, uint32_t is_continued);
void units_truncate(struct log *log, uint64_t offset);
void units_committed(struct log *log);
int unit_is_open(const struct log *log); /* the log ends within a unit */
/* Where the unit begins that this offset lies within; otherwise the offset itself. */
uint64_t unit_begin(const struct log *log, uint64_t offset);
/* Called when the replicas have everything below this offset. Returns how much is committed. */
uint64_t units_reach(struct log *log, uint64_t offset);
/* Removes the log from the beginning of a unit on: from memory now, from the journal later. */
void unit_abandon(struct log *log, uint64_t begin);
/* Has the journal remove what was abandoned. Returns 0 if batches may be appended from now on. */
int unit_cut(struct log *log);
/* See the functions of partition.h with the same endings. */
int log_within_unit(const struct log *log, uint64_t offset);
uint64_t log_whole_end(const struct log *log);

/* ---- waiters.c ------------------------------------------------------------------------------- */

/* Calls wb->cb now, or when everything below leo is committed: even a failed condition may depend
 * on versions that could still be lost. If there is nothing to commit, the write counts as a read,
 * and R14 applies. */
int wait_or_answer(struct log *log, struct write_batch *wb);
/* These complete the writes that have waited for the journal, and those that are committed. */
void waiters_durable(struct log *log);
void waiters_committed(struct log *log);
/* Fails the waiting writes whose last record is at or after `offset`. */
void fail_waiters(struct log *log, uint64_t offset, int rc);
/* Fails all waiting writes, including those whose records were truncated. */
void waiters_end(struct log *log, int rc);
/* Called when the records from `offset` on were truncated. Another replica may still have them and
 * become leader, so the writes that wait for them end only when records are committed at these
 * offsets again. */
void waiters_lose(struct log *log, uint64_t offset);
/* Fails the waiting writes whose records were truncated, as soon as other records are committed at
 * their offsets. */
void lost_look(struct log *log);
/* See partition_give_up. */
void log_give_up(struct log *log);

/* ---- confirm.c ------------------------------------------------------------------------------- */

/* Calls wb->cb for a request that has added nothing to the log, as soon as what it has seen may be
 * told (R14). Returns 0, or a code without calling it. */
int confirm_batch(struct log *log, struct write_batch *wb);
/* Ends the confirmations whose record is committed. */
void confirmations_commit(struct log *log);
/* Ends the confirmations that have waited for too long, or all if there is a lease again. */
void confirmations_expire(struct log *log, uint64_t now_ns);
/* Called after a long call. Writes a record for those that have none to wait for. */
void confirmations_resume(struct log *log);
void confirmations_fail(struct log *log);
/* See the functions of partition.h with the same endings. */
int log_may_confirm(const struct log *log);
int log_confirm(struct log *log, void (*done)(void *arg, int rc), void *arg);

/* ---- epochs.c -------------------------------------------------------------------------------- */

/* Records that this epoch starts at `start`. Returns 0 or KVS_ENOMEM. */
int epoch_note(struct log *log, uint32_t epoch, uint64_t start);
void epochs_truncate(struct log *log, uint64_t offset);
/* Encodes the history of epochs below `end`, which snapshots contain. epochs_decode reads it, and
 * returns 0, KVS_ECORRUPT or KVS_ENOMEM. */
void epochs_encode(const struct log *log, uint64_t end, struct kvs_buf *b);
int epochs_decode(struct log *log, struct kvs_slice meta);
/* The position at `offset`. Its epoch is that of the record before. */
struct version log_position(const struct log *log, uint64_t offset);
/* See the functions of partition.h with the same endings. */
uint32_t log_epoch_at(const struct log *log, uint64_t offset);
uint32_t log_last_epoch(const struct log *log);
void log_epoch_end(const struct log *log, uint32_t epoch, uint32_t *ret_epoch, uint64_t *ret_end);
int log_forgot_epoch(const struct log *log, uint32_t epoch);
int log_knows_history(const struct log *log, uint64_t offset);
uint64_t log_diverged(const struct log *log, uint32_t epoch, uint64_t end);

/* ---- times.c --------------------------------------------------------------------------------- */

/* T12: a record of the log has this origin. */
void times_note(struct log *log, const struct origin *origin);
/* The time that the batch gets when it is sealed. */
uint64_t times_of_batch(struct log *log, const struct batch *b, uint64_t now_ms);

#endif
