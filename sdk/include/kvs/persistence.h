/* SPDX-License-Identifier: MIT
 *
 * Kind `persistence`: a durable journal shared by many streams, and their snapshots. A stream has
 * the records of one partition (batch.h).
 *
 * Normal operation
 *   1. The service calls recover() once, from a pool thread. For each stream it gets the newest
 *      complete snapshot, then every batch after it, in journal order.
 *   2. It appends batches (batch.h) from its loops. The callback of an append means that the batch
 *      is durable, as configured by `sync`.
 *   3. From time to time it writes a snapshot of a stream that covers everything below an offset;
 *      the plugin then deletes journal segments that no stream needs.
 *   4. A leader reads batches for a follower that is behind (read, hold). A follower removes what
 *      its leader does not have (truncate), or starts again with an empty stream (reset).
 *
 * Order. Appends of one loop become durable in the order they were made, and their callbacks are
 * called in that order. There is no order between loops.
 *
 * Failure modes
 *   KVS_ENOSPC    The disk is full. The append fails, and so do all appends that its loop made
 *                 before the callback ran. The service removes these records from memory and
 *                 continues. Each later append is attempted, so writes succeed again as soon as
 *                 there is space.
 *   KVS_EFAILED   A write or fsync has failed. Until a restart every append is refused, but data in
 *                 memory can still be read. The plugin never repeats an fsync, because the kernel
 *                 may report success the second time although data were lost.
 *   KVS_ECORRUPT  Recovery has found damage other than a torn tail. err names the file and the byte
 *                 offset, and nothing from there on is used.
 *   KVS_ENOKEY    Intact data cannot be decrypted (kvs/encryption.h). Nothing was changed.
 *
 * Instances of this kind keep all their files below `host->fs`. */
#ifndef KVS_PERSISTENCE_H
#define KVS_PERSISTENCE_H

#include "kvs/batch.h"
#include "kvs/plugin.h"

#define KVS_PERSISTENCE_CAP_DURABLE 1u /* data survive the end of the process */

/* An append to the journal. It must stay valid until cb is called. */
struct kvs_append {
    struct kvs_task task;   /* used by the plugin until cb */
    struct kvs_slice batch; /* a sealed batch; it is not copied, so it must be valid until cb */
    uint64_t stream;        /* as in the batch header */
    uint64_t base_offset;   /* as in the batch header */
    uint32_t count;         /* as in the batch header */
    int32_t rc;             /* used by the plugin: the result for cb */
    uint32_t loop;          /* used by the plugin: the loop on which cb is called */
    /* 1: the batch only deletes items, so on a full disk it may use the space reserved for that.
     * KVS_APPEND_COPY, only for plugins with `is_full`: another server has stored the batch, and
     * later deletes wait until this one has it, too. It may use most of that space.
     * KVS_APPEND_HISTORY, only for plugins with `inherit`: an old batch from another server, which
     * is only stored for `read`. It should not displace what other streams keep for that. */
    uint32_t frees;
    /* Called on the loop that appended, but never before append() has returned. */
    void (*cb)(struct kvs_append *append, int rc);
};

#define KVS_APPEND_COPY    2u /* see kvs_append.frees */
#define KVS_APPEND_HISTORY 3u

/* Describes a snapshot. It has the effect of every record below `offset`; recovery replays the
 * records from there on. `meta` is data of the service (at most 64 KiB), which recovery returns. */
struct kvs_snapshot_info {
    uint64_t stream;
    uint64_t offset;
    uint64_t item_count;
    uint32_t leader_epoch;
    uint32_t reserved;
    struct kvs_slice meta;
};

/* A step in writing a snapshot. It must stay valid until cb is called. */
struct kvs_snapshot_step {
    struct kvs_task task; /* used by the plugin until cb */
    /* Uncompressed bytes, 1..KVS_SNAPSHOT_BLOCK_MAX; must be valid until cb. */
    struct kvs_slice block;
    int32_t rc;
    uint32_t loop;
    void *plugin_data;
    void (*cb)(struct kvs_snapshot_step *step, int rc); /* called on the loop of the caller */
};

/* A request to read batches of a stream. It must stay valid until cb is called and, if cb gets 0,
 * until `free` is called. */
struct kvs_journal_read {
    struct kvs_work work; /* used by the plugin until cb */
    void *plugin_data;    /* used by the plugin until free */
    uint64_t plugin_size; /* used by the plugin until free */
    uint64_t stream;
    uint64_t from_offset; /* the first record to read */
    uint32_t max_bytes;   /* 1..KVS_JOURNAL_READ_MAX; larger values mean the maximum */
    int32_t rc;           /* used by the plugin: the result for cb */
    /* Set if cb gets 0: complete batches as they were appended, without gaps. The first one
     * contains from_offset. Empty if there is nothing at or after from_offset yet. */
    struct kvs_slice bytes;
    /* The offset after the last of these batches, or from_offset if there are none. If cb gets
     * KVS_ENOTFOUND, this is the first offset from which everything can be read, or UINT64_MAX if
     * nothing can. A plugin may also leave it unchanged. */
    uint64_t next_offset;
    /* Releases `bytes`. Must be called once after cb has got 0, and before fini of the plugin.
     * Thread-safe. */
    void (*free)(struct kvs_journal_read *read);
    /* Called on the loop that made the request, but never before read() has returned. */
    void (*cb)(struct kvs_journal_read *read, int rc);
};

/* Maximum size of a read, unless a single batch is larger. */
#define KVS_JOURNAL_READ_MAX   (8u << 20)
#define KVS_SNAPSHOT_BLOCK_MAX (32u << 20) /* more than the largest item */
#define KVS_SNAPSHOT_META_MAX  (64u << 10)

struct kvs_snapshot; /* a snapshot that is being written; defined by the plugin */

/* Callbacks of a recovery. They come in this order for each stream: snapshot_begin,
 * snapshot_block.., snapshot_end, batch..; streams without a snapshot only have batches. All of
 * them are called on the thread that called recover. If one returns an error, the recovery stops
 * and returns that error. */
struct kvs_recover_ops {
    int (*snapshot_begin)(void *arg, const struct kvs_snapshot_info *info, struct kvs_error *err);
    int (*snapshot_block)(void *arg, uint64_t stream, struct kvs_slice raw, struct kvs_error *err);
    int (*snapshot_end)(void *arg, uint64_t stream, struct kvs_error *err);
    /* Gets a verified batch at or after the offset of the stream's snapshot. The payload is still
     * compressed. */
    int (*batch)(void *arg, const struct kvs_batch_header *h, struct kvs_slice payload,
                 struct kvs_error *err);
    /* Reports how many bytes were read so far, for the log and /readyz. May be NULL. */
    void (*progress)(void *arg, uint64_t done_bytes, uint64_t total_bytes);
};

/* What `salvage` needs beyond kvs_recover_ops. The callbacks get the same `arg`. */
struct kvs_salvage {
    /* [stream_count]: the streams that the service expects. If it is unknown what a damaged file
     * contained, all of them count as damaged. */
    const uint64_t *streams;
    uint64_t stream_count;
    /* What was passed for this stream so far is unusable. Batches from offset 0 on may follow. */
    int (*forget)(void *arg, uint64_t stream, struct kvs_error *err);
    /* Called at the end for each stream that lacks records. The service has got those before the
     * first missing one. `why` names a file. */
    int (*damaged)(void *arg, uint64_t stream, const char *why, struct kvs_error *err);
};

#define KVS_GAP_ALL UINT64_MAX
typedef int kvs_gap_fn(void *arg, uint64_t stream, uint64_t bytes, struct kvs_error *err);

struct kvs_recover_report {
    uint64_t snapshot_count, batch_count, record_count, byte_count;
    uint64_t torn_bytes;     /* bytes of incomplete writes that were removed from the end */
    uint32_t clean_shutdown; /* the previous process was shut down cleanly */
    uint32_t reserved;
};

struct kvs_persistence_status {
    uint64_t journal_bytes, journal_segments;
    uint64_t snapshot_bytes, snapshot_count;
    uint64_t appended_bytes, synced_batches, sync_count;
    int32_t failed; /* 0, or the error after which the journal accepts no more appends */
    /* Result of the last append that was completed: KVS_ENOSPC while the disk is full. */
    int32_t last_append;
    uint64_t snapshot_interval_ms; /* configured interval between snapshots; 0: no snapshots */
    uint64_t journal_size_max;     /* configured maximum size of the journal; 0: no limit */
    uint32_t synced;               /* 1: an append that has succeeded survives a power failure */
    uint32_t waited_ms;            /* time since the disk stopped responding; 0: it responds */
};

/* What a stream takes on the disk. */
struct kvs_stream_size {
    uint64_t snapshot_bytes; /* 0: it has none */
    uint64_t journal_bytes;  /* roughly: its batches that can be read */
    uint64_t spare_bytes;    /* of all streams: what is deleted when the disk is full */
};

struct kvs_persistence_ops {
    uint32_t size;
    uint32_t reserved;
    /* Reads the journal. Called once, on a pool thread, before any other function except hold,
     * erase, blob_put and blob_get. Blocks. Returns KVS_ECORRUPT, KVS_EIO, KVS_EFORMAT (a newer
     * format, which err names), KVS_ENOMEM, or what a callback has returned. */
    int (*recover)(void *self, const struct kvs_recover_ops *ops, void *arg,
                   struct kvs_recover_report *ret_report, struct kvs_error *err);
    /* Appends a batch. Called on a loop. Returns 0 if cb will be called. Otherwise the batch was
     * refused: KVS_EFAILED, KVS_ESTATE (not recovered yet, or stopping), KVS_ETOOBIG. */
    int (*append)(void *self, struct kvs_append *append);
    /* Write a snapshot: begin, then the blocks in sequence (at most two at a time), then commit or
     * abort. codec is the name of a compression plugin, or "none". A stream can have only one
     * snapshot in progress (KVS_EBUSY). When the callback of commit has got 0, recovery uses the
     * new snapshot, and the previous one is deleted. After a step has failed (KVS_ENOSPC, KVS_EIO),
     * only abort is allowed. */
    int (*snapshot_begin)(void *self, const struct kvs_snapshot_info *info, const char *codec,
                          struct kvs_snapshot **ret_snapshot, struct kvs_error *err);
    void (*snapshot_block)(void *self, struct kvs_snapshot *snapshot,
                           struct kvs_snapshot_step *step);
    void (*snapshot_commit)(void *self, struct kvs_snapshot *snapshot,
                            struct kvs_snapshot_step *step);
    void (*snapshot_abort)(void *self, struct kvs_snapshot *snapshot);
    /* Removes a stream permanently: deletes its snapshot, and makes later recoveries skip its
     * batches. The id of the table must never be used again. cb is called when the removal is
     * durable. */
    int (*stream_drop)(void *self, uint64_t stream, struct kvs_snapshot_step *step);
    /* Store small blobs by name ([a-z0-9_.-]{1,64}, at most 64 KiB), which are replaced atomically
     * and durably. These functions block: call them on the main thread or a pool thread. If there
     * is no blob, blob_get returns 0 and *ret_len is 0. It returns KVS_ETOOBIG if buf is too
     * small. */
    int (*blob_put)(void *self, const char *name, struct kvs_slice bytes, struct kvs_error *err);
    int (*blob_get)(void *self, const char *name, void *buf, size_t buf_size, size_t *ret_len,
                    struct kvs_error *err);
    void (*status)(void *self, struct kvs_persistence_status *ret_status); /* thread-safe */
    /* Reads batches of a stream, beginning with the one that contains from_offset: as many as fit
     * into max_bytes, but at least one. Returns only batches that are intact, durable, and not
     * removed by truncate or reset. Only on a loop. The read itself runs on a pool thread, one at a
     * time, while appends continue. May be NULL, and then `hold` is NULL, too: the plugin cannot
     * read batches.
     *
     * Returns 0 if cb will be called, or KVS_ESTATE (not recovered yet, or stopping). cb can get
     * KVS_ENOTFOUND (the record is no longer stored, or its position is unknown), KVS_ECORRUPT,
     * KVS_EIO, KVS_ENOMEM, or KVS_ECANCELED (stopping). Batches before a damaged one are still
     * returned. A read that was started before the callback of a truncate or reset may return
     * batches that these have removed. */
    int (*read)(void *self, struct kvs_journal_read *read);
    /* Keeps the records from `offset` on for read(), even if recovery no longer needs them.
     * UINT64_MAX, the default, keeps none. The setting is lost at a restart, so call this before
     * recover(). Changing the offset takes little time; disk space is freed later, when segments
     * are checked. Thread-safe. May be NULL. */
    void (*hold)(void *self, uint64_t stream, uint64_t offset);
    /* Removes the records of a stream from `offset` on, so that recovery and reads skip them. Later
     * appends continue at `offset`, which is the start of a batch or the end of the stream. A batch
     * that ends after `offset` is removed as a whole.
     *
     * The call takes effect in order with the appends of its loop. When step->cb is called, the
     * removal is durable, whatever `sync` says. Only on a loop. Truncations that are waiting are
     * done together, but take about three fsyncs, so do not use this in the write path. May be
     * NULL, and then `reset` is NULL, too; replicated tables need both.
     *
     * Returns 0 if cb will be called, KVS_ECONFLICT if a snapshot, complete or in progress,
     * contains records at or after offset (reset the stream instead), KVS_EFAILED, KVS_ESTATE or
     * KVS_ENOMEM. cb can get:
     *
     *   KVS_ENOSPC     nothing was removed. The appends that the loop made before this callback
     *                  fail, too, as after a failed append
     *   KVS_EFAILED    the outcome is unknown until the next start
     *   KVS_ECANCELED  stopping */
    int (*truncate)(void *self, uint64_t stream, uint64_t offset, struct kvs_snapshot_step *step);
    /* Removes all records and the snapshot of a stream, because its replica will be rebuilt. Unlike
     * after stream_drop, the stream can be used again: for appends made after this call, at any
     * offset, and for snapshots begun after cb. A power failure leaves the stream either unchanged
     * or empty. Only on a loop.
     *
     * Returns 0 if cb will be called, KVS_EBUSY if a snapshot is being written (abort it first),
     * KVS_EFAILED, KVS_ESTATE or KVS_ENOMEM. cb can get the codes of truncate. After KVS_ECANCELED,
     * the next start completes the reset. After any other code, such as KVS_EIO, the records were
     * removed, but the snapshot may remain. Until the next start or a successful reset, new
     * snapshots then cannot be committed (KVS_ECONFLICT). */
    int (*reset)(void *self, uint64_t stream, struct kvs_snapshot_step *step);
    /* How long the disk took for the last appends, which it wrote and synced together; 0: there
     * were none. Thread-safe. May be NULL. */
    uint64_t (*commit_ns)(void *self);
    /* Whether appends have begun to use the reserved space. While it is being asked, the plugin
     * finds out by itself when there is room again. Called on any loop. May be NULL. */
    uint32_t (*is_full)(void *self);
    /* Like append, but cb may be called as soon as the batch survives the end of the process. It
     * becomes durable soon, at the latest with any later append or snapshot. May be NULL. */
    int (*append_unsynced)(void *self, struct kvs_append *append);
    /* The next three are all set or all NULL; they need truncate and reset. */
    /* Takes the place of recover, for a service whose streams have no gaps. It also notices files
     * that are missing or outdated, and goes on after damage. A damaged stream keeps its files, and
     * is reported at each start, until they are restored or the stream is truncated, reset or
     * dropped. It must get no appends or snapshots before that. */
    int (*salvage)(void *self, const struct kvs_recover_ops *ops, const struct kvs_salvage *salvage,
                   void *arg, struct kvs_recover_report *ret_report, struct kvs_error *err);
    /* A number that rises when appends become durable, and falls only if durable ones are lost. 0:
     * unknown. Thread-safe. */
    uint64_t (*progress)(void *self);
    /* Whether a file that this stream depends on was found damaged, or is being rewritten under a
     * new key, so that a snapshot has to replace it. Thread-safe, and cheap while there is none. */
    uint32_t (*needs_snapshot)(void *self, uint64_t stream);
    /* Like salvage, but a stream that has lost its snapshot, or a part of it, is passed again with
     * what remains, before it is reported as damaged:
     *
     *   forget, gap, snapshot_begin, snapshot_block or gap.., snapshot_end, batch..
     *
     * Each `gap` stands for so many bytes of lost blocks; the first is 0, or KVS_GAP_ALL if the
     * file is lost. The batches end before the first lost one. May be NULL. */
    int (*salvage_remains)(void *self, const struct kvs_recover_ops *ops,
                           const struct kvs_salvage *salvage, kvs_gap_fn *gap, void *arg,
                           struct kvs_recover_report *ret_report, struct kvs_error *err);
    /* Durably removes all streams, and the memory of those that were dropped; blobs stay. Called
     * before the recovery, and again at the next start if it was interrupted. Blocks. May be
     * NULL. */
    int (*erase)(void *self, struct kvs_error *err);
    /* Says that `stream` continues the offsets of `former`, which is lower, and may be dropped. A
     * read of records that the stream lacks then returns batches of `former`, or of what that
     * inherits from, as long as they are stored; and `hold` keeps them, too. The setting is lost at
     * a restart. Returns 0 or KVS_ENOMEM. Thread-safe. May be NULL. */
    int (*inherit)(void *self, uint64_t stream, uint64_t former);
    /* Called after the recovery. Thread-safe. May be NULL. */
    void (*measure)(void *self, uint64_t stream, struct kvs_stream_size *ret_size);
};

#endif
