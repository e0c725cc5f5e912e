/* SPDX-License-Identifier: MIT
 *
 * Segment files of the journal; see wal_private.h.
 *
 *   offset size  field                little-endian
 *        0    4  magic                "KVSG"
 *        4    4  crc32c               over bytes 8 .. 511
 *        8    4  format               2; with a key 3; after a compaction 4
 *       12    4  flags                SEGMENT_MANIFEST
 *       16    8  seq                  as in the file's name
 *       24    8  salt                 random, new each time the file is reused
 *       32    8  first_number         number of its first frame
 *       40    8  size                 of the file when it was created
 *       48    8  begun                creation time in Unix ms; 0: written by an older version
 *       56    8  imported             bytes of copied history in the segment before; see history.c
 *       64    8  key_id               of its batches; see stored.c
 *       72    8  skipped              in format 4, what to add to first_number; see compact.c
 *       80  432  reserved             0
 *      512       frames, each at a multiple of 512
 *
 * A file that is no longer needed is reused (history.c). Its blocks are already allocated, so
 * writing to it changes no metadata, and a sync needs only a single disk write. The salt
 * distinguishes new frames from old ones, which must be under the same key. A file gets the name of
 * its segment only when header and size are durable, so a file with such a name and an invalid
 * header is damaged. */
#include <inttypes.h>
#include <stdio.h>

#include "wal_private.h"

#define KEY_ID_AT 64u

/* ---- stream maps ----------------------------------------------------------------------------- */

static uint64_t slot_of(const struct stream_map *m, uint64_t stream)
{
    uint64_t at = (stream * 0x9e3779b97f4a7c15u >> 32) & (m->cap - 1);

    while (m->slots[at][0] != 0 && m->slots[at][0] != stream + 1) {
        at = (at + 1) & (m->cap - 1);
    }
    return at;
}

static int stream_map_grow(struct wal *w, struct stream_map *m)
{
    struct stream_map bigger = {NULL, m->cap == 0 ? 16 : m->cap * 2, m->count};
    size_t bytes = bigger.cap * sizeof *bigger.slots;

    bigger.slots = kvs_calloc(w->host, &wal_memory, bytes);
    if (bigger.slots == NULL) {
        return KVS_ENOMEM;
    }
    for (uint64_t i = 0; i < m->cap; i++) {
        if (m->slots[i][0] != 0) {
            uint64_t at = slot_of(&bigger, m->slots[i][0] - 1);

            bigger.slots[at][0] = m->slots[i][0];
            bigger.slots[at][1] = m->slots[i][1];
        }
    }
    stream_map_free(w, m);
    *m = bigger;
    return 0;
}

int stream_map_set(struct wal *w, struct stream_map *m, uint64_t stream, uint64_t value)
{
    uint64_t at;

    if (stream == UINT64_MAX) {
        return KVS_EINVAL; /* not a valid stream: `stream + 1` would mark the slot as empty */
    }
    if (m->cap > 0 && m->slots[slot_of(m, stream)][0] != 0) {
        m->slots[slot_of(m, stream)][1] = value;
        return 0;
    }
    if ((m->count + 1) * 2 > m->cap) {
        int rc = stream_map_grow(w, m);

        if (rc != 0 && m->count + 1 >= m->cap) {
            return rc;
        }
    }
    at = slot_of(m, stream);
    m->count++;
    m->slots[at][0] = stream + 1;
    m->slots[at][1] = value;
    return 0;
}

int stream_map_raise(struct wal *w, struct stream_map *m, uint64_t stream, uint64_t value)
{
    uint64_t before = stream_map_get(m, stream);

    return stream_map_set(w, m, stream, before < value ? value : before);
}

uint64_t stream_map_get(const struct stream_map *m, uint64_t stream)
{
    return m->cap == 0 || stream == UINT64_MAX ? 0 : m->slots[slot_of(m, stream)][1];
}

void stream_map_lower(struct stream_map *m, uint64_t stream, uint64_t value)
{
    if (stream_map_get(m, stream) > value) {
        m->slots[slot_of(m, stream)][1] = value;
    }
}

int stream_map_next(const struct stream_map *m, uint64_t *at, uint64_t *ret_stream,
                    uint64_t *ret_value)
{
    while (*at < m->cap) {
        const uint64_t *slot = m->slots[(*at)++];

        if (slot[1] != 0) {
            *ret_stream = slot[0] - 1;
            *ret_value = slot[1];
            return 1;
        }
    }
    return 0;
}

void stream_map_free(struct wal *w, struct stream_map *m)
{
    kvs_free(w->host, &wal_memory, m->slots, m->cap * sizeof *m->slots);
    memset(m, 0, sizeof *m);
}

/* ---- files ----------------------------------------------------------------------------------- */

void segment_path(char out[64], uint64_t seq)
{
    (void)snprintf(out, 64, "journal/%016" PRIx64 ".seg", seq);
}

struct segment *segment_newest(const struct wal *w)
{
    struct segment *s = w->segments;

    while (s != NULL && s->next != NULL) {
        s = s->next;
    }
    return s;
}

void segment_add(struct wal *w, struct segment *take_s)
{
    struct segment *last = segment_newest(w);

    (void)pthread_mutex_lock(&w->read_lock);
    *(last == NULL ? &w->segments : &last->next) = take_s;
    (void)pthread_mutex_unlock(&w->read_lock);
    if (w->segments == take_s) {
        atomic_store(&w->oldest_seq, take_s->seq);
    }
    if (segments_needed(w) == take_s) {
        atomic_store(&w->first_seq, take_s->seq);
    }
    segment_count(w, take_s, 1);
    w->imported += take_s->imported;
}

void segment_count(struct wal *w, const struct segment *s, int sign)
{
    uint64_t bytes = sign > 0 ? s->size : 0 - s->size;

    if (s->is_old) { /* does not count towards the journal size, which triggers snapshots */
        w->old_bytes += bytes;
        w->host->metric_set(w->host->ctx, w->kept_bytes, (int64_t)w->old_bytes);
        return;
    }
    (void)atomic_fetch_add_explicit(&w->journal_segments, (uint64_t)sign, memory_order_relaxed);
    (void)atomic_fetch_add_explicit(&w->journal_bytes, bytes, memory_order_relaxed);
    w->host->metric_add(w->host->ctx, w->segment_gauge, sign);
}

void segment_drop(struct wal *w, struct segment *s)
{
    segment_count(w, s, -1);
    w->imported -= s->imported;
    stream_map_free(w, &s->streams);
    runs_free(w, &s->index);
    kvs_free(w->host, &wal_memory, s, sizeof *s);
}

void segments_free(struct wal *w)
{
    while (w->segments != NULL) {
        struct segment *next = w->segments->next;

        segment_drop(w, w->segments);
        w->segments = next;
    }
    w->current = NULL;
}

void segment_note(struct wal *w, struct segment *s, uint64_t stream, uint64_t end)
{
    if (stream_map_raise(w, &s->streams, stream, end) != 0) {
        s->keep = 1; /* the segment's list of streams is incomplete, so never remove the segment */
    }
}

int segment_head_write(struct wal *w, struct kvs_file *file, const struct segment *s,
                       struct kvs_error *err)
{
    uint8_t h[SEGMENT_HEADER_SIZE];
    struct kvs_writer to = header_begin(h, sizeof h, SEGMENT_MAGIC);
    struct kvs_slice bytes = {(const char *)h, sizeof h};

    kvs_write_u32(&to, s->format);
    kvs_write_u32(&to, s->flags);
    kvs_write_u64(&to, s->seq);
    kvs_write_u64(&to, s->salt);
    kvs_write_u64(&to, s->first_number);
    kvs_write_u64(&to, s->size);
    kvs_write_u64(&to, s->begun_ms);
    kvs_write_u64(&to, s->imported);
    kvs_write_u64(&to, s->key_id);
    kvs_write_u64(&to, s->skipped);
    header_end(h, sizeof h, kvs_slice(NULL, 0));
    return w->host->fs->write(w->host->fs->ctx, file, 0, &bytes, 1, err);
}

int segment_key_read(struct reader *r, uint64_t *ret_key_id, struct kvs_error *err)
{
    uint8_t h[SEGMENT_HEADER_SIZE];
    size_t len = 0;
    int rc = sectors_read(r->w, r->file, 0, h, sizeof h, &len, err);

    if (rc != 0 || len != sizeof h || kvs_get_u32(h) != SEGMENT_MAGIC ||
        kvs_get_u32(h + HEADER_CRC_AT) != header_crc(h, len, kvs_slice(NULL, 0))) {
        return rc < 0 ? rc : KVS_ECORRUPT;
    }
    *ret_key_id = kvs_get_u64(h + KEY_ID_AT);
    return 0;
}

/* Creates a file at SEGMENT_NEW_PATH with s->size bytes, a header and no valid frames. Uses one of
 * the reusable files if there is one. */
static int file_make(struct wal *w, struct segment *s, struct kvs_file **ret_file,
                     struct kvs_error *err)
{
    const struct kvs_fs *fs = w->host->fs;
    uint64_t key_id = 0;
    int rc, recycled = 0;

    if (w->recyclable > 0 && s->size == w->conf->segment_size) {
        struct kvs_error ignored;
        char from[64];

        free_path(from, w->recyclable - 1);
        recycled = fs->rename(fs->ctx, from, SEGMENT_NEW_PATH, &ignored) == 0;
        /* If the reusable file is gone, a new one is created. */
        w->recyclable = recycled ? w->recyclable - 1 : 0;
    }
    rc = fs->open(fs->ctx, SEGMENT_NEW_PATH, KVS_FS_WRITE | KVS_FS_CREATE, ret_file, err);
    if (rc != 0) {
        return lack_soften(rc, err);
    }
    if (recycled && s->key_id != 0) {
        rc = segment_key_read(&(struct reader){.w = w, .file = *ret_file}, &key_id, err);
        rc = rc == KVS_ECORRUPT ? 0 : rc;
        recycled = key_id == s->key_id;
    }
    s->written = recycled ? s->size : 0;
    rc = rc != 0 || recycled ? rc : fs->truncate(fs->ctx, *ret_file, 0, err);
    rc = rc != 0 ? rc : fs->allocate(fs->ctx, *ret_file, s->size, err);
    rc = rc != 0 ? rc : segment_head_write(w, *ret_file, s, err);
    return rc != 0 ? rc : fs->sync(fs->ctx, *ret_file, err);
}

/* Creates the file of a segment. The file gets its final name when its header and size are durable.
 * Sets *ret_named once it has that name, even if an error follows. */
static int file_begin(struct wal *w, struct segment *s, struct kvs_file **ret_file, int *ret_named,
                      struct kvs_error *err)
{
    const struct kvs_fs *fs = w->host->fs;
    struct kvs_error ignored;
    char path[64];
    int rc = file_make(w, s, ret_file, err);

    segment_path(path, s->seq);
    rc = rc != 0 ? rc : fs->rename(fs->ctx, SEGMENT_NEW_PATH, path, err);
    if (rc == 0) {
        *ret_named = 1;
        rc = fs->sync_dir(fs->ctx, "journal", err);
    } else {
        /* Free the space of the unfinished file. If that fails, it is overwritten later. */
        (void)fs->remove(fs->ctx, SEGMENT_NEW_PATH, &ignored);
    }
    if (rc != 0 && *ret_file != NULL) {
        fs->close(fs->ctx, *ret_file);
    }
    return rc;
}

/* Frees the unused space at the end of the last segment from before the restart. This is only
 * allowed once the segment has a successor: until then, a file that is shorter than when it was
 * created counts as damaged. */
static void segment_shorten(struct wal *w)
{
    const struct kvs_fs *fs = w->host->fs;
    struct segment *s = segment_newest(w);
    struct kvs_file *file = NULL;
    struct kvs_error err = {0};
    char path[64];
    int rc;

    w->cut = 0;
    if (s == NULL || s->size <= s->end || s->is_damaged) {
        return;
    }
    KVS_ASSERT(w->host, w->current->seq > s->seq);
    segment_path(path, s->seq);
    rc = fs->open(fs->ctx, path, KVS_FS_WRITE, &file, &err);
    rc = rc != 0 ? rc : fs->truncate(fs->ctx, file, s->end, &err);
    if (file != NULL) {
        fs->close(fs->ctx, file);
    }
    if (rc != 0) {
        KVS_LOG(w->host, KVS_LOG_WARN, "segment_not_cut",
                "error='%s' effect='the file uses more space than it needs'", err.msg);
        return;
    }
    (void)atomic_fetch_sub_explicit(&w->journal_bytes, s->size - s->end, memory_order_relaxed);
    s->size = s->end;
}

int segment_roll(struct wal *w, uint64_t size, uint64_t count, struct kvs_error *err)
{
    struct kvs_file *file = NULL;
    struct segment *s;
    int rc, named = 0;

    /* Recovery relies on this: a segment is durable before the next one contains a frame. */
    rc = writer_sync(w, err);
    if (rc != 0) {
        return rc;
    }
    KVS_ASSERT(w->host, w->durable_number == w->next_number && !w->erase);
    s = kvs_xcalloc(w->host, &wal_memory, sizeof *s);
    s->seq = w->next_seq;
    s->key_id = kvs_key_first(w->host->keys);
    s->format = s->key_id != 0 ? SEGMENT_FORMAT_ENCRYPTED : SEGMENT_FORMAT;
    s->flags = w->has_manifest ? SEGMENT_MANIFEST : 0;
    s->first_number = w->next_number;
    s->end = SEGMENT_HEADER_SIZE;
    s->size = SEGMENT_HEADER_SIZE + frame_total(stored_size(s->key_id, size, count));
    s->size = s->size < w->conf->segment_size ? w->conf->segment_size : s->size;
    s->begun_ms = kvs_now_ms(w->host);
    s->imported = w->importing;
    w->host->random(w->host->ctx, &s->salt, sizeof s->salt);
    rc = file_begin(w, s, &file, &named, err);
    if (rc != 0) {
        kvs_free(w->host, &wal_memory, s, sizeof *s);
        (void)kvs_err_wrap(err, "cannot create segment %" PRIu64, w->next_seq);
        /* The current segment already has a successor on disk, so recovery would ignore further
         * frames in it. The failure is therefore permanent, even if only the disk was full. */
        return named ? KVS_EIO : rc;
    }
    if (w->file != NULL) {
        w->host->fs->close(w->host->fs->ctx, w->file);
    }
    w->file = file;
    w->current = s;
    w->importing = 0;
    w->next_seq++;
    atomic_store(&w->is_full, 0);
    if (w->cut) {
        segment_shorten(w);
    }
    segment_add(w, s);
    KVS_LOG(w->host, KVS_LOG_DEBUG, "segment_begun", "seq=%" PRIu64 " first_frame=%" PRIu64, s->seq,
            s->first_number);
    (void)manifest_write(w);
    segments_trim(w);
    return 0;
}

/* Overwrites the remains of unfinished frames with zeros. If a new frame were written in front of
 * them, they could look valid again. */
static int torn_erase(struct wal *w, struct kvs_file *file, struct segment *s,
                      struct kvs_error *err)
{
    static const char zeros[FRAME_ALIGN];
    const struct kvs_fs *fs = w->host->fs;
    int rc = 0;

    for (uint64_t at = 0; at < s->torn && rc == 0; at += sizeof zeros) {
        uint64_t left = s->torn - at;
        struct kvs_slice bytes = {zeros, left < sizeof zeros ? left : sizeof zeros};

        rc = fs->write(fs->ctx, file, s->end + at, &bytes, 1, err);
    }
    if (rc == 0 && s->torn > 0) {
        rc = fs->sync(fs->ctx, file, err);
    }
    return rc;
}

int segment_resume(struct wal *w, struct kvs_error *err)
{
    const struct kvs_fs *fs = w->host->fs;
    struct segment *s = segment_newest(w);
    struct kvs_file *file = NULL;
    char path[64];
    int rc;

    if (s == NULL || s->format < SEGMENT_FORMAT || s->is_damaged || s->seq + 1 != w->next_seq) {
        return KVS_ENOSPC; /* `err` already says that the disk is full */
    }
    segment_path(path, s->seq);
    rc = fs->open(fs->ctx, path, KVS_FS_WRITE, &file, err);
    rc = rc != 0 ? rc : torn_erase(w, file, s, err);
    if (rc != 0) {
        if (file != NULL) {
            fs->close(fs->ctx, file);
        }
        return kvs_err_wrap(err, "cannot continue in '%s'", path);
    }
    s->torn = 0;
    w->file = file;
    w->current = s;
    (void)manifest_write(w); /* the segment is no longer closed */
    return 0;
}
