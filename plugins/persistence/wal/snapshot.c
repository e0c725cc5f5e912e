/* SPDX-License-Identifier: MIT
 *
 * Writes snapshots, on a separate thread so that the journal never waits for them; see
 * snapshot_read.c for the format. A snapshot is written to a temporary file, synced and renamed.
 * Then the previous snapshot is removed, and so are the journal segments that are no longer
 * needed. */
#include <inttypes.h>
#include <stdio.h>

#include "wal_private.h"

/* A block with a very large item is stored as it is, unless it shrinks to this size. Otherwise a
 * full server would need memory for a second copy. */
#define COMPRESSED_MAX (4u << 20)

enum step_kind { STEP_BLOCK = 1, STEP_COMMIT, STEP_ABORT };

struct step_work {
    struct kvs_work work;
    struct kvs_work before; /* for a commit: syncs the journal, before `work` runs */
    struct kvs_snapshot *snapshot;
    struct kvs_snapshot_step *step;
    enum step_kind kind;
    uint32_t busy;
};

struct kvs_snapshot {
    struct kvs_snapshot *next; /* next one in wal->active */
    struct wal *wal;
    struct kvs_snapshot_info info;
    uint8_t *meta;
    const struct kvs_compression_ops *codec;
    void *codec_self;
    struct kvs_file *file;
    uint64_t end, raw_bytes;
    uint32_t block_count;
    int32_t failed;
    uint32_t aborted; /* guarded by: streams_lock */
    uint8_t *stored;  /* the compressed block */
    size_t stored_cap;
    uint64_t key_id; /* set with streams_lock held, so that wal_rekey cannot miss it */
    struct kvs_buf envelope;
    struct step_work slots[3];
};

void snapshot_path(char out[80], uint64_t stream, uint64_t offset, int tmp)
{
    (void)snprintf(out, 80, "snapshots/%016" PRIx64 "-%016" PRIx64 ".snap%s", stream, offset,
                   tmp ? ".tmp" : "");
}

uint64_t snapshot_offset(struct wal *w, uint64_t stream)
{
    uint64_t offset;

    (void)pthread_mutex_lock(&w->streams_lock);
    offset = stream_map_get(&w->snapshots, stream);
    (void)pthread_mutex_unlock(&w->streams_lock);
    return offset;
}

/* Raises the value of the snapshot's stream in `m` to the offset of the snapshot. */
static int offset_raise(struct wal *w, struct stream_map *m, const struct kvs_snapshot *s)
{
    int rc;

    (void)pthread_mutex_lock(&w->streams_lock);
    rc = stream_map_raise(w, m, s->info.stream, s->info.offset);
    (void)pthread_mutex_unlock(&w->streams_lock);
    return rc;
}

static void snapshot_unlist(struct kvs_snapshot *s)
{
    struct wal *w = s->wal;

    (void)pthread_mutex_lock(&w->streams_lock);
    for (struct kvs_snapshot **at = &w->active; *at != NULL; at = &(*at)->next) {
        if (*at == s) {
            *at = s->next;
            break;
        }
    }
    (void)pthread_mutex_unlock(&w->streams_lock);
}

static void snapshot_free(struct kvs_snapshot *s)
{
    struct wal *w = s->wal;

    snapshot_unlist(s);
    if (s->file != NULL) {
        w->host->fs->close(w->host->fs->ctx, s->file);
    }
    kvs_free(w->host, &wal_memory, s->meta, s->info.meta.len);
    kvs_free(w->host, &wal_memory, s->stored, s->stored_cap);
    kvs_buf_fini(&s->envelope);
    kvs_free(w->host, &wal_memory, s, sizeof *s);
}

void snapshots_free(struct wal *w)
{
    while (w->active != NULL) {
        snapshot_free(w->active); /* the next start removes its file */
    }
}

void snapshots_report_active(struct wal *w, struct kvs_rekey *rekey)
{
    char path[80];

    (void)pthread_mutex_lock(&w->streams_lock);
    for (const struct kvs_snapshot *s = w->active; s != NULL; s = s->next) {
        snapshot_path(path, s->info.stream, s->info.offset, 1);
        rekey->report(rekey, path, KVS_FILE_LIVE, s->key_id, 0);
    }
    (void)pthread_mutex_unlock(&w->streams_lock);
}

struct kvs_slice snapshot_label(uint8_t label[SNAPSHOT_LABEL_SIZE], uint64_t stream,
                                uint64_t offset, const uint8_t *head)
{
    struct kvs_writer to = kvs_write_begin(label, SNAPSHOT_LABEL_SIZE);

    kvs_write_u64(&to, stream);
    kvs_write_u64(&to, offset);
    if (head != NULL) { /* without its checksum */
        kvs_write_bytes(&to, head + sizeof(uint32_t), SNAPSHOT_BLOCK_HEADER - sizeof(uint32_t));
    }
    return kvs_slice(label, kvs_written(&to));
}

/* ---- on the snapshot thread ------------------------------------------------------------------ */

static int write_at_end(struct kvs_snapshot *s, const struct kvs_slice *slices, uint32_t count,
                        struct kvs_error *err)
{
    const struct kvs_fs *fs = s->wal->host->fs;
    int rc = fs->write(fs->ctx, s->file, s->end, slices, count, err);

    for (uint32_t i = 0; i < count && rc == 0; i++) {
        s->end += slices[i].len;
    }
    return rc;
}

/* Replaces `bytes` with their envelope. `head`: see snapshot_label. */
static int bytes_encrypt(struct kvs_snapshot *s, const uint8_t *head, struct kvs_slice *bytes,
                         struct kvs_error *err)
{
    uint8_t label[SNAPSHOT_LABEL_SIZE];
    int rc;

    kvs_buf_clear(&s->envelope);
    rc = kvs_encrypt(s->wal->host->keys, s->key_id,
                     snapshot_label(label, s->info.stream, s->info.offset, head), *bytes,
                     &s->envelope, err);
    *bytes = kvs_buf_slice(&s->envelope);
    return rc;
}

static int header_put(struct kvs_snapshot *s, struct kvs_error *err)
{
    const struct kvs_fs *fs = s->wal->host->fs;
    uint8_t h[SNAPSHOT_HEADER_SIZE];
    struct kvs_writer to = header_begin(h, sizeof h, SNAPSHOT_MAGIC);
    struct kvs_slice slices[2] = {{(const char *)h, sizeof h}, s->info.meta};
    char path[80];
    int rc;

    snapshot_path(path, s->info.stream, s->info.offset, 1);
    rc = fs->open(fs->ctx, path, KVS_FS_WRITE | KVS_FS_CREATE, &s->file, err);
    if (rc == KVS_ENOTFOUND) {
        rc = make_dirs(s->wal, err);
        rc = rc != 0 ? rc : fs->open(fs->ctx, path, KVS_FS_WRITE | KVS_FS_CREATE, &s->file, err);
    }
    rc = rc != 0 ? rc : fs->truncate(fs->ctx, s->file, 0, err);
    rc = rc != 0 || s->key_id == 0 ? rc : bytes_encrypt(s, NULL, &slices[1], err);
    if (rc != 0) {
        return rc;
    }
    kvs_write_u32(&to, s->key_id != 0                 ? SNAPSHOT_FORMAT_ENCRYPTED
                       : kvs_codec_sees_all(s->codec) ? SNAPSHOT_FORMAT
                                                      : SNAPSHOT_FORMAT_PLAIN);
    kvs_write_u32(&to, s->codec == NULL ? KVS_CODEC_NONE : s->codec->id);
    kvs_write_u64(&to, s->info.stream);
    kvs_write_u64(&to, s->info.offset);
    kvs_write_u64(&to, s->info.item_count);
    kvs_write_u32(&to, s->info.leader_epoch);
    kvs_write_u32(&to, (uint32_t)slices[1].len);
    kvs_write_u64(&to, s->key_id);
    header_end(h, sizeof h, slices[1]);
    return write_at_end(s, slices, 2, err);
}

/* Compresses a block into s->stored. Returns the original block if compression does not help, or
 * NULL if a codec that sees all has failed. */
static struct kvs_slice compress(struct kvs_snapshot *s, struct kvs_slice raw)
{
    int sees_all = kvs_codec_sees_all(s->codec);
    size_t len = 0, room;

    if (s->codec == NULL || raw.len == 0) {
        return raw;
    }
    room = s->codec->bound(s->codec_self, raw.len);
    room = sees_all || room < COMPRESSED_MAX ? room : COMPRESSED_MAX;
    if (buffer_room(s->wal, &s->stored, &s->stored_cap, room) != 0 ||
        s->codec->compress(s->codec_self, raw, s->stored, s->stored_cap, &len) != 0 ||
        len > (sees_all ? KVS_CODEC_BOUND_MAX(raw.len) : raw.len - 1)) {
        return sees_all ? kvs_slice(NULL, 0) : raw;
    }
    return kvs_slice(s->stored, len);
}

uint32_t block_crc(const uint8_t head[SNAPSHOT_BLOCK_HEADER], struct kvs_slice stored)
{
    uint32_t crc = kvs_crc32c(0, head + sizeof crc, SNAPSHOT_BLOCK_HEADER - sizeof crc);

    return kvs_crc32c(crc, stored.ptr, stored.len);
}

static int block_put(struct kvs_snapshot *s, struct kvs_slice raw, struct kvs_error *err)
{
    struct kvs_slice stored = compress(s, raw), slices[2];
    uint8_t h[SNAPSHOT_BLOCK_HEADER];
    struct kvs_writer to = kvs_write_begin(h, sizeof h);
    int is_encrypted = s->key_id != 0 && raw.len > 0;
    int rc = s->file == NULL ? header_put(s, err) : 0;

    if (rc != 0) {
        return rc;
    }
    if (stored.ptr == NULL) {
        return kvs_err(err, KVS_EFAILED, "codec %" PRIu32 " has failed", s->codec->id);
    }
    kvs_write_u32(&to, 0);
    kvs_write_u32(&to, (uint32_t)(is_encrypted
                                      ? (stored.len + KVS_ENVELOPE_OVERHEAD) | SNAPSHOT_ENCRYPTED
                                      : stored.len) |
                           (kvs_codec_sees_all(s->codec) && raw.len > 0 ? SNAPSHOT_CODED : 0));
    kvs_write_u32(&to, (uint32_t)raw.len);
    kvs_write_u32(&to, s->block_count);
    rc = is_encrypted ? bytes_encrypt(s, h, &stored, err) : 0;
    if (rc != 0) {
        return rc;
    }
    kvs_put_u32(h, block_crc(h, stored));
    slices[0] = kvs_slice(h, sizeof h);
    slices[1] = stored;
    s->block_count++;
    s->raw_bytes += raw.len;
    return write_at_end(s, slices, 2, err);
}

void snapshot_count(struct wal *w, uint64_t stream, uint64_t size)
{
    uint64_t before;
    int rc;

    (void)pthread_mutex_lock(&w->streams_lock);
    before = stream_map_get(&w->sizes, stream);
    rc = stream_map_set(w, &w->sizes, stream, size);
    (void)pthread_mutex_unlock(&w->streams_lock);
    if (rc == 0) { /* otherwise memory ran out, and the totals do not include this snapshot */
        (void)atomic_fetch_add_explicit(&w->snapshot_bytes, size - before, memory_order_relaxed);
        (void)atomic_fetch_add_explicit(&w->snapshot_count,
                                        (uint64_t)(size != 0) - (uint64_t)(before != 0),
                                        memory_order_relaxed);
    }
}

/* Removes the segments that are no longer needed. Runs on the journal thread, which owns them. */
static void trim_run(struct kvs_work *work)
{
    struct wal *w = KVS_CONTAINER_OF(work, struct wal, trim_work);

    atomic_store(&w->trim_busy, 0);
    (void)pthread_mutex_lock(&w->turn);
    segments_trim(w);
    (void)pthread_mutex_unlock(&w->turn);
}

void trim_ask(struct wal *w)
{
    (void)pthread_mutex_lock(&w->streams_lock);
    if (!w->stopping && atomic_exchange(&w->trim_busy, 1) == 0) {
        w->trim_work.run = trim_run;
        w->trim_work.reply_loop = KVS_LOOP_NONE;
        w->host->queue_submit(w->host->ctx, w->journal, &w->trim_work);
    }
    (void)pthread_mutex_unlock(&w->streams_lock);
}

/* Checks whether the snapshot may replace the newest one, whose offset is returned in *ret_former
 * (0 if there is none). The result stays valid until the commit, because drops run on this thread,
 * too, and only one snapshot of a stream is written at a time. */
static int commit_check(struct kvs_snapshot *s, uint64_t *ret_former, struct kvs_error *err)
{
    struct wal *w = s->wal;

    *ret_former = snapshot_offset(w, s->info.stream);
    if (*ret_former == STREAM_DROPPED) {
        return kvs_err(err, KVS_ECANCELED, "the stream was dropped");
    }
    if (reset_pending(w, s->info.stream)) {
        return kvs_err(err, KVS_ECONFLICT, "the stream is being reset");
    }
    if (s->info.offset < *ret_former) {
        return kvs_err(err, KVS_ECONFLICT,
                       "a snapshot that covers more already exists: offset %" PRIu64, *ret_former);
    }
    return 0;
}

/* Completes the temporary file and makes it durable. */
static int commit_file(struct kvs_snapshot *s, struct kvs_error *err)
{
    const struct kvs_fs *fs = s->wal->host->fs;
    int rc = block_put(s, kvs_slice("", 0), err); /* an empty block marks the end */

    rc = rc != 0 ? rc : fs->sync(fs->ctx, s->file, err);
    if (s->file != NULL) {
        fs->close(fs->ctx, s->file);
        s->file = NULL;
    }
    return rc;
}

/* Notes that the stream no longer depends on a damaged file, or on one of a former key, if this
 * snapshot covers enough. */
static void wish_fulfil(const struct kvs_snapshot *s)
{
    struct wal *w = s->wal;
    uint64_t wanted;
    int is_enough;

    (void)pthread_mutex_lock(&w->streams_lock);
    wanted = stream_map_get(&w->wanted, s->info.stream);
    is_enough = wanted != 0 && wanted - 1 <= s->info.offset;
    if (is_enough) {
        stream_map_lower(&w->wanted, s->info.stream, 0);
    }
    stream_map_lower(&w->stale, s->info.stream, 0); /* if it does not, rekey.c asks again */
    (void)pthread_mutex_unlock(&w->streams_lock);
    if (is_enough) {
        KVS_LOG(w->host, KVS_LOG_INFO, "damage_repaired",
                "stream=%016" PRIx64 " how='a new snapshot was written from memory'",
                s->info.stream);
    }
}

/* Removes the previous snapshot, and the journal segments that are no longer needed. */
static void commit_tidy(struct kvs_snapshot *s, uint64_t former)
{
    struct wal *w = s->wal;
    const struct kvs_fs *fs = w->host->fs;
    struct kvs_error err = {0};
    char path[80];
    int has_former, rc = 0;

    (void)pthread_mutex_lock(&w->streams_lock);
    has_former = former != 0 || stream_map_get(&w->sizes, s->info.stream) != 0;
    (void)pthread_mutex_unlock(&w->streams_lock);
    snapshot_count(w, s->info.stream, s->end);
    wish_fulfil(s);
    if (offset_raise(w, &w->snapshots, s) != 0) {
        return; /* out of memory: the next snapshot removes the segments */
    }
    snapshot_path(path, s->info.stream, former, 0);
    if (has_former && former != s->info.offset) {
        rc = fs->remove(fs->ctx, path, &err);
    }
    if (rc != 0 && rc != KVS_ENOTFOUND) {
        KVS_LOG(w->host, KVS_LOG_WARN, "snapshot_not_removed",
                "error='%s' effect='the next start removes it'", err.msg);
    }
    trim_ask(w);
}

static int commit_put(struct kvs_snapshot *s, struct kvs_error *err)
{
    const struct kvs_fs *fs = s->wal->host->fs;
    char from[80], to[80];
    uint64_t former = 0;
    int rc = commit_check(s, &former, err);

    snapshot_path(from, s->info.stream, s->info.offset, 1);
    snapshot_path(to, s->info.stream, s->info.offset, 0);
    rc = rc != 0 ? rc : commit_file(s, err);
    /* From now on recovery may find this snapshot, even if the commit fails. So note its offset:
     * `truncate` must not cut the end of the log back to before it. */
    if (rc == 0 && offset_raise(s->wal, &s->wal->doubts, s) != 0) {
        rc = kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    rc = rc != 0 ? rc : fs->rename(fs->ctx, from, to, err);
    rc = rc != 0 ? rc : fs->sync_dir(fs->ctx, "snapshots", err);
    if (rc == 0) {
        commit_tidy(s, former);
    }
    return rc;
}

static void abort_put(struct kvs_snapshot *s)
{
    const struct kvs_fs *fs = s->wal->host->fs;
    struct kvs_error err;
    char path[80];

    if (s->file != NULL) {
        fs->close(fs->ctx, s->file);
        s->file = NULL;
    }
    snapshot_path(path, s->info.stream, s->info.offset, 1);
    (void)fs->remove(fs->ctx, path, &err); /* the next start removes what is left */
}

static void step_run(struct kvs_work *work)
{
    struct step_work *sw = KVS_CONTAINER_OF(work, struct step_work, work);
    struct kvs_snapshot *s = sw->snapshot;
    struct kvs_error err = {0};

    if (sw->kind == STEP_ABORT) {
        abort_put(s);
        snapshot_free(s);
        return;
    }
    if (s->failed == 0) {
        s->failed =
            sw->kind == STEP_BLOCK ? block_put(s, sw->step->block, &err) : commit_put(s, &err);
        if (s->failed != 0) {
            KVS_LOG(s->wal->host, KVS_LOG_WARN, "snapshot_failed",
                    "stream=%016" PRIx64 " error='%s' effect='the journal keeps growing for now'",
                    s->info.stream, err.msg);
        }
        if (s->failed == KVS_ENOSPC) {
            history_make_room(s->wal); /* so that the next attempt can succeed */
        }
    }
    sw->step->rc = s->failed;
}

/* ---- on the loops ---------------------------------------------------------------------------- */

static void step_done(struct kvs_work *work)
{
    struct step_work *sw = KVS_CONTAINER_OF(work, struct step_work, work);
    struct kvs_snapshot_step *step = sw->step;
    struct kvs_snapshot *finished = sw->kind == STEP_COMMIT && step->rc == 0 ? sw->snapshot : NULL;

    sw->busy = 0;
    if (finished != NULL) {
        snapshot_free(finished);
    }
    step->cb(step, step->rc);
}

static void step_cancel(struct kvs_task *task)
{
    struct kvs_snapshot_step *step = KVS_CONTAINER_OF(task, struct kvs_snapshot_step, task);

    step->cb(step, KVS_ECANCELED);
}

/* Syncs the journal before the snapshot becomes valid. The snapshot may contain records that are
 * not synced yet. If a power failure removed them from the journal, recovery would fail, because
 * the snapshot would contain records that the journal lacks. */
static void journal_first(struct kvs_work *work)
{
    struct step_work *sw = KVS_CONTAINER_OF(work, struct step_work, before);
    struct wal *w = sw->snapshot->wal;

    if (sync_aside(w) != 0) {
        sw->snapshot->failed = KVS_EFAILED;
    }
    w->host->queue_submit(w->host->ctx, w->pool, &sw->work);
}

static void submit(struct kvs_snapshot *s, struct kvs_snapshot_step *step, enum step_kind kind)
{
    const struct kvs_host *host = s->wal->host;
    struct step_work *sw = NULL;

    if (atomic_load(&s->wal->open) == 0) { /* stopping: the next start removes the file */
        if (step != NULL) {
            step->task.run = step_cancel;
            kvs_post(host, host->loop_current(host->ctx), &step->task);
        }
        return;
    }

    for (size_t i = 0; i < KVS_ARRAY_COUNT(s->slots) && sw == NULL; i++) {
        sw = s->slots[i].busy ? NULL : &s->slots[i];
    }
    KVS_ASSERT(host, sw != NULL);
    memset(sw, 0, sizeof *sw);
    sw->busy = 1;
    sw->snapshot = s;
    sw->step = step;
    sw->kind = kind;
    sw->work.run = step_run;
    sw->work.done = kind == STEP_ABORT ? NULL : step_done;
    sw->work.reply_loop = kind == STEP_ABORT ? KVS_LOOP_NONE : host->loop_current(host->ctx);
    if (kind == STEP_COMMIT && atomic_load(&s->wal->owes_sync)) {
        sw->before.run = journal_first;
        sw->before.reply_loop = KVS_LOOP_NONE;
        host->queue_submit(host->ctx, s->wal->syncs, &sw->before);
    } else {
        host->queue_submit(host->ctx, s->wal->pool, &sw->work);
    }
}

int snapshot_writing_locked(const struct wal *w, uint64_t stream, uint64_t offset)
{
    int found = 0;

    for (const struct kvs_snapshot *s = w->active; s != NULL; s = s->next) {
        found |= s->info.stream == stream && s->info.offset >= offset && !s->aborted;
    }
    return found;
}

static int claim_stream(struct kvs_snapshot *s, struct kvs_error *err)
{
    struct wal *w = s->wal;
    int taken = 0;

    (void)pthread_mutex_lock(&w->streams_lock);
    for (const struct kvs_snapshot *o = w->active; o != NULL; o = o->next) {
        taken |= o->info.stream == s->info.stream;
    }
    if (!taken) {
        s->key_id = kvs_key_first(w->host->keys);
        s->next = w->active;
        w->active = s;
    }
    (void)pthread_mutex_unlock(&w->streams_lock);
    return taken ? kvs_err(err, KVS_EBUSY, "a snapshot of this partition is already being written")
                 : 0;
}

int wal_snapshot_begin(void *self, const struct kvs_snapshot_info *info, const char *codec,
                       struct kvs_snapshot **ret_snapshot, struct kvs_error *err)
{
    struct wal *w = self;
    struct kvs_snapshot *s;
    const void *ops = NULL;
    int rc = 0;

    if (info->meta.len > KVS_SNAPSHOT_META_MAX) {
        return kvs_err(err, KVS_ETOOBIG, "snapshot meta is larger than 64 KiB");
    }
    if (atomic_load_explicit(&w->open, memory_order_acquire) == 0) {
        return kvs_err(err, KVS_ESTATE, "the journal is not open");
    }
    s = kvs_xcalloc(w->host, &wal_memory, sizeof *s);
    s->wal = w;
    kvs_buf_init(&s->envelope, w->host, &wal_memory);
    s->info = *info;
    s->info.meta.len = 0;
    if (info->meta.len > 0) {
        s->meta = kvs_alloc(w->host, &wal_memory, info->meta.len);
        if (s->meta != NULL) {
            memcpy(s->meta, info->meta.ptr, info->meta.len);
            s->info.meta = kvs_slice(s->meta, info->meta.len);
        }
        rc = s->meta == NULL ? kvs_err(err, KVS_ENOMEM, "out of memory") : 0;
    }
    if (rc == 0 && strcmp(codec, "none") != 0) {
        rc = w->host->find(w->host->ctx, KVS_KIND_COMPRESSION, codec, &ops, &s->codec_self, err);
        s->codec = ops;
    }
    rc = rc != 0 ? rc : claim_stream(s, err);
    if (rc != 0) {
        snapshot_free(s);
        return rc;
    }
    *ret_snapshot = s;
    return 0;
}

void wal_snapshot_block(void *self, struct kvs_snapshot *snapshot, struct kvs_snapshot_step *step)
{
    struct wal *w = self;

    /* An empty block would mark the end of the file. */
    KVS_ASSERT(w->host, step->block.len > 0 && step->block.len <= KVS_SNAPSHOT_BLOCK_MAX);
    submit(snapshot, step, STEP_BLOCK);
}

void wal_snapshot_commit(void *self, struct kvs_snapshot *snapshot, struct kvs_snapshot_step *step)
{
    (void)self;
    submit(snapshot, step, STEP_COMMIT);
}

void wal_snapshot_abort(void *self, struct kvs_snapshot *snapshot)
{
    struct wal *w = self;

    (void)pthread_mutex_lock(&w->streams_lock);
    snapshot->aborted = 1;
    (void)pthread_mutex_unlock(&w->streams_lock);
    submit(snapshot, NULL, STEP_ABORT);
}
