/* SPDX-License-Identifier: MIT
 *
 * Shared by the files of persistence-wal. Read them in this order:
 *
 *   README.md         formats, meaning of `sync`, failure modes
 *   wal.c             options, lifecycle, append and completion on the loops
 *   writer.c          group commit on the journal thread; sync.c makes it durable
 *   segment.c         creates segment files
 *   history.c         segments that recovery no longer needs: kept for a while, reused, removed
 *   compact.c         rewrites segments without dropped streams, if the disk is full
 *   recover.c         reads the journal at startup; frames.c reads one file, sectors.c its bytes
 *   snapshot.c        writes snapshots on a separate thread; snapshot_read.c reads them
 *   drop.c            drops streams, or erases all of them
 *   runs.c            an index of where batches are; read.c reads them, detail.c has a more exact
 *                     index
 *   inherit.c         streams that continue others
 *   truncate.c        truncates and resets streams
 *   blob.c            small named files
 *   manifest.c        how far each stream had got, so that recovery notices what is missing
 *   damage.c          which streams lack records after damage
 *   remains.c         what is left of a stream whose snapshot is damaged
 *   scrub.c           checks the files in the background
 *   stored.c          batches as they are in a frame, with or without encryption
 *   rekey.c           which files are under which key; replaces those of former keys
 *
 * Terms:
 *
 *   stream    the log of one partition; the journal contains all streams of the server
 *   batch     consecutive records of a stream; each append stores one
 *   frame     the batches that were written together
 *   segment   a file of the journal; it is old when recovery no longer needs it
 *   run       a part of a segment that has consecutive batches of a stream
 *   void      truncated; void records remain in the files, but are never returned
 *
 * Threads. At the end of each round, an event loop passes its new appends to the journal thread
 * through `inbox`. It gets them back through `outbox` when they have been written or have failed.
 * `lock` protects both. Segments belong to the journal thread. What is known about each stream,
 * such as the offset of its snapshot, is shared with the snapshot thread and protected by
 * `streams_lock`. Reads on a pool thread use the index of batches, which `read_lock` protects. No
 * thread holds two of these locks at the same time. */
#ifndef WAL_PRIVATE_H
#define WAL_PRIVATE_H

#include <pthread.h>
#include <stdatomic.h>

#include "format.h"
#include "kvs/binary.h"
#include "kvs/compression.h"
#include "kvs/encryption.h"
#include "kvs/persistence.h"
#include "kvs/support.h"
#include "sectors.h"
#include "streams.h"

struct recovery;

#define APPEND_UNSYNCED 1 /* kvs_append.rc until it has a result: it waits for no sync */

enum wal_sync { WAL_SYNC_ALWAYS = 0, WAL_SYNC_INTERVAL = 1, WAL_SYNC_OS = 2 };

struct wal_conf {
    uint32_t sync;
    uint64_t sync_interval_ms;
    uint64_t segment_size;
    uint64_t snapshot_interval_ms;
    uint64_t journal_size_max;
    uint64_t keep_size, keep_time_ms;    /* keep_size 0: keep no old segments */
    uint64_t scrub_rate, scrub_pause_ms; /* scrub_rate 0: no scrubbing */
};

/* ---- reading files --------------------------------------------------------------------------- */

/* What to do about a damaged file; part of messages. */
#define WAL_RESTORE "Restore this file, or restore this server's data from a backup or a replica"

/* Reads a segment file (frames.c). */
struct reader {
    struct wal *w;
    struct kvs_file *file;
    char path[64];
    uint64_t size;
    uint8_t *buf;
    size_t cap;
    uint64_t start; /* position of buf[0] in the file */
    size_t len;
    uint32_t has_holes; /* buf has zeros in place of sectors that the disk cannot read */
};

/* If the buffer is smaller than n bytes, replaces it with a larger, empty one. Returns 0 or
 * KVS_ENOMEM. */
int buffer_room(struct wal *w, uint8_t **at, size_t *cap, size_t n);
/* Opens a segment file. The reader must be closed even after an error. */
int reader_open(struct wal *w, uint64_t seq, uint32_t flags, struct reader *r,
                struct kvs_error *err);
void reader_close(struct reader *r);
/* Reads n bytes at `offset`. *ret_p is NULL if the file is too short. */
int reader_at(struct reader *r, uint64_t offset, size_t n, const uint8_t **ret_p,
              struct kvs_error *err);
/* Reads the frame at `offset`. Sets *ret_ok if it is complete. The payload is valid until the next
 * read. */
int frame_at(struct reader *r, uint64_t salt, uint64_t offset, int *ret_ok, struct frame *ret_f,
             const uint8_t **ret_payload, struct kvs_error *err);

/* ---- lists of appends ------------------------------------------------------------------------ */

/* A list of appends, linked through their tasks. */
struct append_list {
    struct kvs_task *head, **tail;
};

static inline void append_list_clear(struct append_list *l)
{
    l->head = NULL;
    l->tail = &l->head;
}

static inline void append_list_push(struct append_list *l, struct kvs_task *task)
{
    task->next = NULL;
    *l->tail = task;
    l->tail = &task->next;
}

static inline void append_list_join(struct append_list *l, struct append_list *from)
{
    if (from->head != NULL) {
        *l->tail = from->head;
        l->tail = from->tail;
        append_list_clear(from);
    }
}

static inline struct kvs_task *append_list_pop(struct append_list *l)
{
    struct kvs_task *task = l->head;

    l->head = task->next;
    if (l->head == NULL) {
        l->tail = &l->head;
    }
    return task;
}

static inline struct kvs_append *append_of(struct kvs_task *task)
{
    return KVS_CONTAINER_OF(task, struct kvs_append, task);
}

/* ---- segments -------------------------------------------------------------------------------- */

struct segment {
    struct segment *next; /* the next newer segment */
    uint64_t seq, salt, first_number, size;
    uint64_t skipped;   /* numbers from first_number on that no frame has (compact.c) */
    uint64_t end;       /* end of the last frame, where the next one is written */
    uint64_t written;   /* all blocks before this position have been written (writer.c) */
    uint64_t made_size; /* for recovery: the size in the header */
    uint64_t torn;      /* for recovery: bytes of unfinished frames after `end` */
    uint64_t begun_ms;  /* when it was created, in Unix time */
    uint64_t imported;  /* bytes of KVS_APPEND_HISTORY in the segment before it */
    uint64_t key_id;    /* of all its batches; 0: they are not encrypted */
    /* End offset of each stream in it. Empty for old segments that existed at startup. */
    struct stream_map streams;
    struct run_index index;
    uint32_t format, flags;
    uint32_t is_damaged; /* it lacks frames, and gets no more */
    uint32_t resists;    /* it could not be compacted */
    /* `streams` is incomplete because memory ran out, so the segment must never be removed. */
    uint32_t keep;
    uint32_t is_old;    /* recovery no longer needs it (history.c) */
    uint32_t is_unread; /* guarded by: read_lock; an old segment that is not indexed yet */
};

static inline struct place segment_first(const struct segment *s)
{
    return (struct place){s->first_number + s->skipped, SEGMENT_HEADER_SIZE};
}

/* frames.c. Passes the frames from `next` up to the number or position `until`, and advances
 * `next`. */
typedef int frame_fn(void *arg, struct place at, struct kvs_slice payload, struct kvs_error *err);
int frames_visit(struct wal *w, const struct segment *s, struct place *next, struct place until,
                 frame_fn *fn, void *arg, struct kvs_error *err);

struct loop_state {
    struct wal *wal;
    struct kvs_task flush;     /* runs at the end of a round: passes `mine` to the journal thread */
    struct kvs_task completed; /* runs the callbacks of `outbox` */
    struct append_list mine;   /* appends of this round; used only by the loop */
    struct append_list outbox; /* guarded by: lock */
    uint32_t posted;           /* guarded by: lock */
    /* Guarded by: lock; an append has failed. Later ones fail, too, until the loop has learned of
     * it. */
    uint32_t failing;
    uint32_t flush_armed;
    uint32_t has_unsynced;        /* `mine` has an append that waits for no sync */
    struct kvs_timer *sync_timer; /* runs from such an append until a sync is asked for */
};

/* The head of the manifest (manifest.c). */
struct manifest {
    uint64_t number;     /* of the next frame */
    uint64_t closed_seq; /* it accounts for everything in the segments below this one */
    uint64_t next_seq;
    uint64_t void_number; /* the highest frame number in the list of truncations */
    /* A sum over that list. Up to 0.11 it had other terms; a mismatch only lowers the ends. */
    uint32_t voids_sum;
};

#define WAL_LOOP_MAX 64u

struct wal {
    const struct kvs_host *host;
    const struct wal_conf *conf;
    struct kvs_queue *journal, *syncs, *pool, *reads;
    _Atomic int32_t failed; /* 0, or the code of a permanent failure */
    _Atomic int32_t last_append;
    _Atomic uint32_t is_full;   /* see kvs_persistence_ops */
    _Atomic uint32_t room_busy; /* room_work is submitted */
    struct kvs_work room_work;
    _Atomic uint64_t room_ns; /* when it was last submitted */
    _Atomic uint32_t open;    /* between recovery and stop */
    _Atomic uint64_t busy_ns; /* when the current write began; 0: there is none */

    pthread_mutex_t lock;
    struct append_list inbox; /* guarded by: lock */
    uint32_t writing;         /* guarded by: lock; `work` has been submitted */
    struct loop_state loops[WAL_LOOP_MAX];
    struct kvs_work work;      /* runs the writer */
    struct kvs_work sync_work; /* syncs regularly, with sync: interval */
    struct kvs_work trim_work; /* removes segments that are no longer needed */
    struct kvs_work mark_work; /* for drops: finds the last segment that has the stream */
    struct kvs_work drop_work; /* for drops: lists the streams, removes their snapshots */
    _Atomic uint64_t untold;   /* a bit for each loop whose `completed` is yet to be posted */
    _Atomic uint32_t sync_busy, trim_busy;
    _Atomic uint32_t owes_sync;      /* appends have completed that are not synced */
    _Atomic uint32_t has_sync_timer; /* that of one loop serves all */
    /* `turn` is held by whoever does the work of the journal thread: that thread, a loop
     * (writer_try), or sync_aside. They are taken in this order; see sync.c. */
    pthread_mutex_t turnstile, turn, sync_lock;
    _Atomic uint64_t aside_ns; /* when sync_aside began; 0: it does not run */
    struct kvs_timer *trim_timer;

    /* Used only by the journal thread; also by recovery and stop, while that thread is idle. */
    struct segment *segments, *current; /* from the oldest to the newest; old ones come first */
    struct kvs_file *file;              /* file of `current` */
    uint64_t next_number, durable_number, next_seq;
    _Atomic uint64_t progress; /* see kvs_persistence_ops; any thread reads it */
    /* The end of each stream, except for appends to the segments from ends_seq on. For a damaged
     * stream, it is the end that the stream should have. */
    struct stream_map ends;
    uint64_t ends_seq;
    struct stream_map damaged; /* 1 for each stream that lacks records */
    uint32_t keeps_manifest;   /* the journal was opened with `salvage` */
    uint32_t has_manifest;
    /* It is unknown what a damaged file contained, and the manifest does not say so yet. Until it
     * does, restoring the file makes all streams whole again. */
    uint32_t is_loss_unknown;
    uint32_t dirty; /* something was written that is not synced yet */
    /* The newest segment existed at startup; it is shortened once it has a successor. */
    uint32_t cut;
    uint32_t erase;              /* there is a failed frame at the end of `current` */
    _Atomic uint32_t recyclable; /* number of reusable files, journal/free-<n> */
    struct kvs_slice *slices;    /* [SLICES_MAX] */
    struct kvs_buf encrypted;    /* the payload of the frame that is being written */
    uint64_t shed_seq;           /* segments below it are not kept for their history (rekey.c) */

    pthread_mutex_t blob_lock; /* held while a blob is written, or rewritten */

    pthread_mutex_t streams_lock;
    /* Guarded by: streams_lock; offset of the stream's snapshot, or STREAM_DROPPED. */
    struct stream_map snapshots;
    struct stream_map sizes; /* guarded by: streams_lock; size of the stream's snapshot in bytes */
    /* Guarded by: streams_lock; offset of a snapshot whose commit may have failed. */
    struct stream_map doubts;
    /* Guarded by: streams_lock; 1 + offset that a follower needs, 0: none. */
    struct stream_map holds;
    struct stream_map formers; /* guarded by: streams_lock; 1 + the stream that it inherits from */
    /* Guarded by: streams_lock; 1 + the offset that a snapshot needs to replace a damaged file. */
    struct stream_map wanted;
    struct stream_map stale;     /* guarded by: streams_lock; the same for a file of a former key */
    struct kvs_snapshot *active; /* guarded by: streams_lock */
    /* Guarded by: streams_lock; drops that wait. asked: for the journal thread; marked: for the
     * snapshot thread. */
    struct drop *asked, *marked;
    /* Guarded by: streams_lock; mark_work and drop_work have been submitted. */
    uint32_t mark_busy, drop_busy;
    uint32_t stopping;           /* guarded by: streams_lock; no more work may be submitted */
    _Atomic uint32_t has_wanted; /* one of these two has ever had an entry */
    /* Used only by the snapshot thread and by recovery. */
    struct dropped *dropped; /* [dropped_cap] */
    size_t dropped_count, dropped_cap;
    struct scrub *scrub; /* NULL: turned off */

    /* Protects the fields marked with it, the links in the list of segments, and their indexes.
     * Only the journal thread and recovery change the list. */
    pthread_mutex_t read_lock;
    pthread_cond_t unpinned;
    /* Guarded by: read_lock; the segment that is being read. It and newer ones must stay. */
    uint64_t pinned;
    uint32_t is_paused;  /* guarded by: read_lock; no read may begin */
    uint32_t pin_hurt;   /* guarded by: read_lock; a segment stayed only because it was pinned */
    uint64_t void_count; /* guarded by: read_lock; number of truncations and resets so far */
    /* [void_cap]; guarded by: read_lock, changed only by the journal thread. */
    struct voided *voids;
    size_t void_size, void_cap;
    uint32_t owes_voids; /* recovery has found no room to write the end of a reset */
    uint8_t *scratch;    /* [scratch_size]; used only by the reading thread */
    size_t scratch_size;
    struct detail details[2];

    /* oldest_seq: the lowest seq of all segments; first_seq: of those that recovery needs. Raised
     * only when the removal or renaming of files is durable, because a power failure could bring
     * them back. */
    _Atomic uint64_t oldest_seq, first_seq;
    /* Old segments with a lower seq can no longer be read, because one of them is damaged. */
    _Atomic uint64_t lost_seq;
    _Atomic uint64_t journal_bytes, journal_segments, snapshot_bytes, snapshot_count;
    _Atomic uint32_t is_short;  /* the disk is full: remove old segments */
    _Atomic uint64_t old_bytes; /* size of old segments */
    /* Used only by the journal thread: the sum of segment.imported, and what `current` has. */
    uint64_t imported, importing;
    _Atomic uint64_t appended_bytes, synced_batches, sync_count;
    _Atomic uint64_t commit_ns; /* see kvs_persistence_ops */
    struct kvs_metric_ref *sync_seconds, *write_bytes, *read_bytes, *group_size, *segment_gauge;
    struct kvs_metric_ref *kept_bytes, *kept_since, *damaged_files;
};

extern const struct kvs_mem_tag wal_memory;

/* wal.c. Parses 16 lower-case hexadecimal digits. Returns 1 if they are valid. */
int hex16(const char *text, uint64_t *ret_v);
/* Posts `completed` to those of these loops that are in `untold`. Any thread. */
void loops_tell(struct wal *w, uint64_t loops);
/* Passes the appends of a loop to the journal thread. Called on that loop. */
void loop_flush(struct loop_state *l);
/* Adds an append to the list of its loop, which is passed to the journal thread at the end of the
 * round. */
void loop_push(struct loop_state *l, struct kvs_append *append);

/* sync.c. The first two make everything that was written durable; a failure is permanent. */
int writer_sync(struct wal *w, struct kvs_error *err); /* with the turn */
int sync_aside(struct wal *w);                         /* on the queue `syncs` */
void sync_run(struct kvs_work *work);
void turn_take(struct wal *w);

/* writer.c, on the journal thread */
void writer_run(struct kvs_work *work);
/* On a loop: writes the inbox there and then, if that needs nothing but the page cache. */
void writer_try(struct wal *w);
/* Logs a permanent failure, and refuses appends from then on. */
void writer_fail(struct wal *w, const struct kvs_error *err);
/* Begins a new segment. Any failure but a lack of space or memory is permanent. */
int writer_roll(struct wal *w);
/* Tries to begin a new segment while the disk is full. */
void writer_room_run(struct kvs_work *work);
/* Notes that appends wait for the disk, unless some do already. Returns since when. */
uint64_t writer_busy(struct wal *w);
/* Writes all appends that the loops have passed on. */
void writer_flush(struct wal *w);
/* Erases a frame whose write failed, if there is one. */
int writer_erase(struct wal *w, struct kvs_error *err);

/* segment.c */
void segment_path(char out[64], uint64_t seq);
/* Creates a new current segment under the first key, with room for a frame of `count` batches that
 * have `size` bytes together. Returns KVS_ENOSPC or KVS_EIO. */
int segment_roll(struct wal *w, uint64_t size, uint64_t count, struct kvs_error *err);
/* After a start, continues to write to the newest segment, because the disk has no room for a new
 * one. Returns KVS_ENOSPC if that is not possible. */
int segment_resume(struct wal *w, struct kvs_error *err);
/* Notes that the segment has a batch of this stream that ends at offset `end`. */
void segment_note(struct wal *w, struct segment *s, uint64_t stream, uint64_t end);
void segments_free(struct wal *w);
/* The newest segment, or NULL. */
struct segment *segment_newest(const struct wal *w);
void segment_add(struct wal *w, struct segment *take_s);
/* Frees a segment that is no longer in the list. */
void segment_drop(struct wal *w, struct segment *s);
/* Adds the segment to the totals, or subtracts it if sign is -1. */
void segment_count(struct wal *w, const struct segment *s, int sign);

int segment_head_write(struct wal *w, struct kvs_file *file, const struct segment *s,
                       struct kvs_error *err);
/* The key of an open segment file, also of a reusable one. KVS_ECORRUPT: a damaged header. */
int segment_key_read(struct reader *r, uint64_t *ret_key_id, struct kvs_error *err);

/* stored.c */
/* A batch in a frame. If it is encrypted, h has only total_size, which is that in the frame,
 * stream, base_offset and count. */
struct stored {
    struct kvs_batch_header h;
    struct kvs_slice bytes, payload;
    uint32_t is_encrypted;
};

/* The size of `count` batches that have `size` bytes together, in a segment with this key. */
static inline uint64_t stored_size(uint64_t key_id, uint64_t size, uint64_t count)
{
    return size + (key_id != 0 ? count * STORED_OVERHEAD : 0);
}

/* Appends the encrypted form of a batch. */
int stored_put(struct wal *w, uint64_t key_id, const struct kvs_append *a, struct kvs_buf *to,
               struct kvs_error *err);
/* Like kvs_batch_open. Needs no key. */
int stored_open(struct kvs_slice bytes, struct stored *ret_b, struct kvs_error *err);
/* Appends the batch as the service has made it. Returns KVS_ECORRUPT, KVS_ENOKEY or KVS_ENOMEM. */
int stored_get(struct wal *w, const struct stored *b, struct kvs_buf *to, struct kvs_error *err);
/* Passes it to the service. */
int stored_pass(struct recovery *v, const struct stored *b, struct kvs_error *err);

/* rekey.c */
int wal_rekey(void *self, struct kvs_rekey *rekey, struct kvs_error *err);

/* history.c */
#define RECYCLE_MAX 4u /* reusable files */

/* Keeps, reuses or removes the oldest segments that no stream needs anymore. On the journal
 * thread. */
void segments_trim(struct wal *w);
/* Makes room on a full disk: removes a reusable file or an old segment, or else compacts a segment.
 * Returns 0 if nothing was gained. On the journal thread. */
int history_shed(struct wal *w);
int segments_compact(struct wal *w); /* compact.c: the last of these */
/* Asks the journal thread for all the room that history_shed can make. Thread-safe. */
void history_make_room(struct wal *w);
/* The first segment that recovery needs, or NULL. */
struct segment *segments_needed(const struct wal *w);
/* Called by recovery. Adds the old segments to the list of segments. `seqs` has their numbers, as
 * uint64_t. first_seq is the first segment that recovery needs; old files from there on are invalid
 * and are removed. */
int history_meet(struct recovery *v, const struct kvs_buf *seqs, uint64_t first_seq,
                 struct kvs_error *err);
/* Indexes the newest of the old segments that have no index yet. Returns 1, or 0 if there is none,
 * or KVS_ENOMEM. On the reading thread. */
int history_read(struct wal *w);
/* Indexes the frames of `s` from `next` up to the given number or position, and advances `next`.
 * Returns KVS_ECORRUPT, KVS_EIO or KVS_ENOMEM. */
int frames_note(struct wal *w, const struct segment *s, struct place *next, uint64_t until_number,
                uint64_t until_pos, struct run_index *to, struct kvs_error *err);
/* The name of the n-th reusable file. */
void free_path(char out[64], uint32_t n);
/* Opens a segment file for reading, old or not. `path` receives its name. */
int segment_open(struct wal *w, uint64_t seq, char path[64], struct kvs_file **ret_file,
                 struct kvs_error *err);

/* recover.c */
struct recovery {
    struct wal *w;
    const struct kvs_recover_ops *ops;
    void *arg;
    struct kvs_recover_report *report;
    uint64_t total_bytes;
    /* For damage.c. salvage NULL: the first damage ends the recovery. */
    const struct kvs_salvage *salvage;
    kvs_gap_fn *gap;              /* NULL: the service takes no remains */
    struct manifest manifest;     /* all 0: there is none */
    struct stream_map listed;     /* the offset of each snapshot that the manifest names */
    struct stream_map unreadable; /* 1 + offset of each damaged snapshot */
    struct stream_map passed;     /* the end of the batches that the service has got */
    struct stream_map last;       /* the end of the last batch in the journal */
    struct kvs_error cause;       /* the first damage that was found */
    struct kvs_buf decrypted;     /* the batch that is being passed */
    uint32_t is_tail_unreadable;  /* the disk cannot read what follows the last frame */
};

/* Checks the header of a segment, and copies its fields to s. */
int segment_head_read(struct reader *r, struct segment *s, struct kvs_error *err);
/* Opens a segment file, reads its header and adds it to the list. */
int segment_meet(struct recovery *v, uint64_t seq, uint32_t is_old, struct kvs_error *err);
/* Counts n more bytes that were read and reports the progress. */
void recovery_progress(struct recovery *v, uint64_t n);
int wal_recover(void *self, const struct kvs_recover_ops *ops, void *arg,
                struct kvs_recover_report *ret_report, struct kvs_error *err);
int wal_salvage(void *self, const struct kvs_recover_ops *ops, const struct kvs_salvage *salvage,
                void *arg, struct kvs_recover_report *ret_report, struct kvs_error *err);
int wal_salvage_remains(void *self, const struct kvs_recover_ops *ops,
                        const struct kvs_salvage *salvage, kvs_gap_fn *gap, void *arg,
                        struct kvs_recover_report *ret_report, struct kvs_error *err);
/* Writes the marker of a clean shutdown. */
int clean_write(struct wal *w, struct kvs_error *err);

/* manifest.c */
#define MANIFEST_NAME "manifest"

/* Fills v->manifest, v->listed and wal.ends, after voids_read. first_seq: of the oldest segment
 * that recovery needs. */
int manifest_read(struct recovery *v, uint64_t first_seq, struct kvs_error *err);
/* Replaces the manifest, if the journal keeps one; all frames must be durable. A failure is logged,
 * and leaves the former one valid. Returns whether it has succeeded. On the journal thread. */
int manifest_write(struct wal *w);

/* damage.c. Each function that takes a result `rc` returns 0 in place of KVS_ECORRUPT if the
 * recovery goes on, after it has noted the damage that `err` describes. */
int damage_in_file(struct recovery *v, int rc, const struct kvs_error *err);
int damage_in_segment(struct recovery *v, uint64_t seq, int rc, const struct kvs_error *err);
int damage_in_snapshot(struct recovery *v, uint64_t stream, uint64_t offset, int rc,
                       struct kvs_error *err);
/* Sets *ret_follows if the batch may be passed on: nothing of its stream is missing before it. */
int damage_check_batch(struct recovery *v, const struct segment *s, const struct run *batch,
                       int *ret_follows, struct kvs_error *err);
/* Compares what was read with the manifest, and tells the service which streams are damaged. */
int damage_judge(struct recovery *v, struct kvs_error *err);
/* Logs and counts a damaged file. */
void damage_tell(struct wal *w, const struct kvs_error *what, const char *effect);
/* Renames a damaged file, so that recovery ignores it. */
void damage_set_aside(struct wal *w, const char *path);
/* Whether any stream is still damaged. On the journal thread. */
int damage_remains(struct wal *w);

/* The end of what the service has got of a stream, or STREAM_DROPPED. */
uint64_t damage_reached(const struct recovery *v, uint64_t stream);

/* remains.c. Passes what remains of the damaged streams whose snapshots are lost. */
int remains_pass(struct recovery *v, struct kvs_error *err);

/* scrub.c */
struct scrub;

void scrub_start(struct wal *w); /* these two on loop 0 */
void scrub_stop(struct wal *w);
void scrub_free(struct wal *w);
/* Asks for the snapshots that make a damaged segment unnecessary. On the journal thread. */
void scrub_replace(struct wal *w, const struct segment *damaged);
/* Asks for a snapshot with at least this offset. `wishes` is wal.wanted or wal.stale. */
void snapshot_want(struct wal *w, struct stream_map *wishes, uint64_t stream, uint64_t offset);
/* The same for all that make a segment unnecessary. On the journal thread. */
void snapshots_want(struct wal *w, struct stream_map *wishes, const struct segment *last);
/* Whether the journal may be written. Called with `turn` held. */
int journal_is_writable(struct wal *w);
uint32_t wal_needs_snapshot(void *self, uint64_t stream);

/* snapshot.c */
int wal_snapshot_begin(void *self, const struct kvs_snapshot_info *info, const char *codec,
                       struct kvs_snapshot **ret_snapshot, struct kvs_error *err);
void wal_snapshot_block(void *self, struct kvs_snapshot *snapshot, struct kvs_snapshot_step *step);
void wal_snapshot_commit(void *self, struct kvs_snapshot *snapshot, struct kvs_snapshot_step *step);
void wal_snapshot_abort(void *self, struct kvs_snapshot *snapshot);

/* Reports the keys of the snapshots that are being written. */
void snapshots_report_active(struct wal *w, struct kvs_rekey *rekey);
/* The key of an open snapshot file; 0 if its header is damaged. */
int snapshot_key_read(struct reader *r, const struct kvs_snapshot_info *which, uint64_t *ret_key_id,
                      struct kvs_error *err);

void snapshot_path(char out[80], uint64_t stream, uint64_t offset, int tmp);
/* Whether a snapshot with at least this offset is being written. Called with streams_lock held. */
int snapshot_writing_locked(const struct wal *w, uint64_t stream, uint64_t offset);
/* Frees the snapshots that were neither committed nor aborted. Called when the threads have
 * ended. */
void snapshots_free(struct wal *w);
/* Sets the size of a stream's snapshot in the totals; 0 if it has none. */
void snapshot_count(struct wal *w, uint64_t stream, uint64_t size);
/* The offset of a stream's snapshot, STREAM_DROPPED, or 0. Thread-safe. */
uint64_t snapshot_offset(struct wal *w, uint64_t stream);
/* Asks the journal thread to call segments_trim. */
void trim_ask(struct wal *w);
struct snapshot_file; /* a snapshot found at recovery */

/* Finds the newest snapshot of each stream that was not dropped, and adds their sizes to
 * total_bytes. */
int snapshots_find(struct recovery *v, struct snapshot_file **ret_list, struct kvs_error *err);
/* Passes the snapshots to the service. */
int snapshots_read(struct recovery *v, const struct snapshot_file *list, struct kvs_error *err);
void snapshots_forget(struct recovery *v, struct snapshot_file *take_list);
/* Passes the intact blocks of a damaged snapshot file to the service, and the gaps between them. */
int snapshot_remains(struct recovery *v, const char *path, uint64_t stream, uint64_t offset,
                     struct kvs_error *err);
/* Parses a file name that begins with "<stream>-<offset>.snap". Returns what follows, or NULL. */
const char *snapshot_name_read(const char *name, uint64_t *ret_stream, uint64_t *ret_offset);
/* Checks the block of an open snapshot file that is at at->pos, or its header if that is 0, and
 * advances `at`. Sets *ret_done after the last block. */
int snapshot_check(struct reader *r, const struct kvs_snapshot_info *which, struct place *at,
                   int *ret_done, struct kvs_error *err);
/* Removes obsolete snapshots, and with `temporary` also unfinished ones. The removal is durable. */
int snapshots_tidy(struct wal *w, int temporary, struct kvs_error *err);
/* Removes all complete snapshots of a stream. The removal is durable. */
int snapshots_remove(struct wal *w, uint64_t stream, struct kvs_error *err);

/* drop.c */
int wal_erase(void *self, struct kvs_error *err);
int wal_stream_drop(void *self, uint64_t stream, struct kvs_snapshot_step *step);
/* Reads the list of dropped streams that the journal may still contain. */
int dropped_read(struct wal *w, struct kvs_error *err);
int dropped_write(struct wal *w, struct kvs_error *err); /* on the snapshot thread */
/* Notes that the snapshots of all dropped streams have been removed. */
void dropped_tidied(struct wal *w);
void dropped_free(struct wal *w);

/* runs.c, called with read_lock held if other threads use the index */
/* Adds a durable batch to the index. `follow` and `cut` are ignored. If memory runs out, reads do
 * not find the batch. */
void runs_note(struct wal *w, struct run_index *x, const struct run *batch);
/* Notes that a void batch of the stream comes next in the file. */
void runs_cut(struct run_index *x, uint64_t stream);
/* Finds the run of a stream that has this record. Returns 0 if there is none. */
int run_find(struct wal *w, struct run_index *x, uint64_t stream, uint64_t offset,
             struct run *ret_run);
/* Removes the records of a stream from `offset` on from the indexes of all segments. */
void runs_truncate_locked(struct wal *w, uint64_t stream, uint64_t offset);
/* Finds the first run that has this record, beginning with segment `s`. Returns 0 if there is
 * none. */
int runs_find_locked(struct wal *w, struct segment *s, uint64_t stream, uint64_t offset,
                     struct segment **ret_s, struct run *ret_run);
/* The lowest offset from which the index has the stream without gaps. UINT64_MAX if there is
 * none. */
uint64_t runs_begin_locked(const struct wal *w, uint64_t stream);
/* The end of the stream in the index. */
uint64_t runs_end_locked(const struct wal *w, uint64_t stream);
void runs_free(struct wal *w, struct run_index *index);
void wal_measure(void *self, uint64_t stream, struct kvs_stream_size *ret_size); /* locks itself */

/* inherit.c */
#define STREAM_NONE UINT64_MAX

int wal_inherit(void *self, uint64_t stream, uint64_t former);
/* The stream that this one inherits from, or STREAM_NONE. Thread-safe. */
uint64_t inherit_former(struct wal *w, uint64_t stream);
/* Like runs_begin_locked, with what the stream inherits. Thread-safe. */
uint64_t inherit_begin(struct wal *w, uint64_t stream);
/* Whether a stream is held at records that it inherits from the segment. Called with streams_lock
 * held. */
int inherit_holds_locked(const struct wal *w, const struct segment *s);

/* detail.c, on the reading thread while `s` is pinned. void_count: wal.void_count when the read
 * began. */
/* Counts the bytes of other streams that a read had to skip. */
void detail_wasted(struct wal *w, const struct segment *s, uint64_t void_count, uint64_t bytes);
/* Shortens the run to the part that has this record, if the segment has an index for that. */
void detail_narrow(struct wal *w, const struct segment *s, uint64_t void_count, uint64_t offset,
                   struct run *run);
/* Frees the indexes that have not been used for a while, or all of them if `unused` is 0.
 * Thread-safe. */
void details_free(struct wal *w, int unused);

/* read.c */
int wal_read(void *self, struct kvs_journal_read *read);
void wal_hold(void *self, uint64_t stream, uint64_t offset);
void reads_pause(struct wal *w, uint32_t pauses); /* 1: also waits for the running one */
/* Removes the oldest segment from the list. Returns 0 if it is being read; if `waits` is set, waits
 * for the end of that read instead. On the journal thread. */
int segment_unlink(struct wal *w, int waits);

/* truncate.c */
struct voided;

int wal_truncate(void *self, uint64_t stream, uint64_t offset, struct kvs_snapshot_step *step);
int wal_reset(void *self, uint64_t stream, struct kvs_snapshot_step *step);
/* Whether this entry in the list of appends is a truncation or a reset. */
static inline int append_is_void(struct kvs_task *task)
{
    return append_of(task)->batch.ptr == NULL;
}
/* Makes truncations durable and removes their records from the index. All earlier appends must have
 * been written. After KVS_ENOSPC or KVS_ENOMEM, nothing has changed; after any other code, the
 * outcome is unknown. On the journal thread. */
int voids_commit(struct wal *w, struct kvs_task *first, struct kvs_error *err);
/* Called by recovery before anything else is read. Reads the list of truncations and completes
 * resets. */
int voids_read(struct wal *w, struct kvs_error *err);
/* Called by recovery at the end. Checks that the journal has all frames that the list of
 * truncations refers to. */
int voids_check(struct wal *w, struct kvs_error *err);
/* Whether a batch of the stream is void, given the number of its frame and the offset at which it
 * ends. */
int voids_hold(const struct wal *w, uint64_t stream, uint64_t frame_number, uint64_t end);
/* Sets the members of the manifest that identify the list of truncations. */
void voids_describe(const struct wal *w, struct manifest *m);
/* Applies the truncations that are newer than the manifest to what was read from it. */
void voids_apply_newer(struct recovery *v);
/* Writes the list again, after its file was damaged. On the journal thread. */
int voids_write(struct wal *w, struct kvs_error *err);
/* Whether the stream is being reset; UINT64_MAX: any stream. Thread-safe. */
int reset_pending(struct wal *w, uint64_t stream);
void voids_free(struct wal *w);

/* blob.c */
int wal_blob_put(void *self, const char *name, struct kvs_slice bytes, struct kvs_error *err);
int wal_blob_get(void *self, const char *name, void *buf, size_t buf_size, size_t *ret_len,
                 struct kvs_error *err);
/* Reports the key of a file in the folder of blobs, after rewriting it if that is asked for.
 * Called with blob_lock held. */
int blob_rekey(struct wal *w, const char *name, struct kvs_rekey *rekey, struct kvs_error *err);
/* Like wal_blob_put and wal_blob_get, for any path, and never encrypted; `dir` may be "".
 * ret_bytes must be initialized; it stays empty if the file does not exist. */
int file_put(struct wal *w, const char *dir, const char *name, struct kvs_slice bytes,
             struct kvs_error *err);
/* Replaces a file. Sets *ret_named if the new file already has its name, even if an error is
 * returned. */
int file_replace(struct wal *w, const char *dir, const char *name, struct kvs_slice bytes,
                 int *ret_named, struct kvs_error *err);
/* wal.c. Creates the folders, at the start and if somebody has removed one. */
int make_dirs(struct wal *w, struct kvs_error *err);
int file_get(struct wal *w, const char *dir, const char *name, size_t size_max,
             struct kvs_buf *ret_bytes, struct kvs_error *err);

#endif
