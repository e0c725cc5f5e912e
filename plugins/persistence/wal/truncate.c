/* SPDX-License-Identifier: MIT
 *
 * Truncates streams, and resets them to be empty: the records are marked as void; see
 * wal_private.h.
 *
 * The file journal/voids (layout in blob.c) has an entry of 40 bytes for each truncation or reset:
 *
 *   offset size  field                little-endian
 *        0    8  stream
 *        8    8  offset               batches that end after it are void
 *       16    8  number               .. if they are in a frame with a lower number
 *       24    8  seq                  the last segment with such frames
 *       32    4  flags                1: a reset whose snapshots must still be removed
 *       36    4  reserved             0
 *
 * The list has a file of its own, because recovery must know what is void before it reads the
 * journal.
 *
 * A truncation is passed to the journal thread as a struct kvs_append without a batch, so that it
 * stays in order with the appends of its loop. Earlier appends are synced first. Otherwise a power
 * failure could remove their frames; new frames would get the same numbers, and their batches would
 * be void.
 *
 * A reset has three steps. First an entry with the flag is written, which makes the records void.
 * Then the snapshots are removed. Finally the entry is written without the flag. If the server
 * restarts in between, recovery completes the reset. If the disk is full then, the last step
 * follows before the next write that finds room. An entry is removed when the segments that it
 * refers to are gone. */
#include <inttypes.h>
#include <stdlib.h>

#include "kvs/hashing.h"
#include "wal_private.h"

#define VOIDS_NAME  "voids"
#define VOID_SIZE   40u
#define VOID_RESET  1u
#define VOIDS_MAX   65536u
#define VOIDS_BYTES 16u /* position of the first entry in the file */

struct voided {
    uint64_t stream, offset, number, seq;
    uint32_t flags;
    uint32_t is_done; /* only in memory: the reset lacks nothing but its last step */
};

enum void_kind { VOID_TRUNCATE, VOID_RESET_BEGIN, VOID_RESET_END };

/* A truncation or reset, as requested by a loop. */
struct void_ask {
    struct kvs_append append; /* without a batch; base_offset is the first void record */
    struct kvs_work work;
    struct wal *wal;
    struct kvs_snapshot_step *step;
    enum void_kind kind;
};

static struct void_ask *ask_of(struct kvs_task *task)
{
    return KVS_CONTAINER_OF(append_of(task), struct void_ask, append);
}

/* ---- the list -------------------------------------------------------------------------------- */

int voids_hold(const struct wal *w, uint64_t stream, uint64_t frame_number, uint64_t end)
{
    size_t from = 0, to = w->void_size;

    while (from < to) { /* binary search, because recovery calls this for every batch */
        size_t middle = from + (to - from) / 2;

        if (w->voids[middle].stream < stream) {
            from = middle + 1;
        } else {
            to = middle;
        }
    }
    for (; from < w->void_size && w->voids[from].stream == stream; from++) {
        if (frame_number < w->voids[from].number && end > w->voids[from].offset) {
            return 1;
        }
    }
    return 0;
}

int reset_pending(struct wal *w, uint64_t stream)
{
    int found = 0;

    (void)pthread_mutex_lock(&w->read_lock);
    for (size_t i = 0; i < w->void_size; i++) {
        found |= (w->voids[i].stream == stream || stream == UINT64_MAX) &&
                 (w->voids[i].flags & VOID_RESET) != 0;
    }
    (void)pthread_mutex_unlock(&w->read_lock);
    return found;
}

void voids_free(struct wal *w)
{
    kvs_free(w->host, &wal_memory, w->voids, w->void_cap * sizeof *w->voids);
    w->voids = NULL;
    w->void_size = w->void_cap = 0;
}

/* Whether all segments that the entry refers to have been durably removed. */
static int outlived(struct wal *w, const struct voided *v)
{
    return v->flags == 0 && v->seq < atomic_load(&w->oldest_seq);
}

static int list_write(struct wal *w, const struct voided *list, size_t count, int *ret_named,
                      struct kvs_error *err)
{
    size_t size = count * VOID_SIZE;
    uint8_t *bytes = kvs_calloc(w->host, &wal_memory, size + 1);
    int rc;

    if (bytes == NULL) {
        return kvs_err(err, KVS_ENOMEM, "cannot write 'journal/" VOIDS_NAME "': out of memory");
    }
    for (size_t i = 0; i < count; i++) {
        struct kvs_writer to = kvs_write_begin(bytes + i * VOID_SIZE, VOID_SIZE);

        kvs_write_u64(&to, list[i].stream);
        kvs_write_u64(&to, list[i].offset);
        kvs_write_u64(&to, list[i].number);
        kvs_write_u64(&to, list[i].seq);
        kvs_write_u32(&to, list[i].flags);
    }
    rc = file_replace(w, "journal", VOIDS_NAME, kvs_slice(bytes, size), ret_named, err);
    kvs_free(w->host, &wal_memory, bytes, size + 1);
    return rc;
}

int voids_write(struct wal *w, struct kvs_error *err)
{
    int named;

    return list_write(w, w->voids, w->void_size, &named, err);
}

void voids_describe(const struct wal *w, struct manifest *m)
{
    m->void_number = m->voids_sum = 0;
    for (size_t i = 0; i < w->void_size; i++) {
        const struct voided *v = &w->voids[i];
        uint8_t bytes[3 * sizeof(uint64_t)];
        struct kvs_writer to = kvs_write_begin(bytes, sizeof bytes);

        kvs_write_u64(&to, v->stream);
        kvs_write_u64(&to, v->offset);
        kvs_write_u64(&to, v->number);
        /* The order does not matter. CRCs are linear, so those of similar entries would cancel. */
        m->voids_sum += (uint32_t)kvs_hash64(kvs_slice(bytes, sizeof bytes), 0);
        m->void_number = v->number > m->void_number ? v->number : m->void_number;
    }
}

/* ---- at recovery ----------------------------------------------------------------------------- */

static int by_stream(const void *a, const void *b)
{
    const struct voided *v = a, *o = b;

    return (v->stream > o->stream) - (v->stream < o->stream);
}

static int list_read(struct wal *w, const struct kvs_buf *bytes, struct kvs_error *err)
{
    size_t count = bytes->len / VOID_SIZE;

    if (count == 0) {
        return 0;
    }
    w->voids = kvs_alloc(w->host, &wal_memory, count * sizeof *w->voids);
    if (w->voids == NULL) {
        return kvs_err(err, KVS_ENOMEM, "cannot read 'journal/" VOIDS_NAME "': out of memory");
    }
    w->void_cap = w->void_size = count;
    for (size_t i = 0; i < count; i++) {
        struct kvs_reader from = kvs_read_begin(kvs_slice(bytes->ptr + i * VOID_SIZE, VOID_SIZE));
        struct voided *v = &w->voids[i];

        v->stream = kvs_read_u64(&from);
        v->offset = kvs_read_u64(&from);
        v->number = kvs_read_u64(&from);
        v->seq = kvs_read_u64(&from);
        v->flags = kvs_read_u32(&from);
        v->is_done = 0;
    }
    qsort(w->voids, count, sizeof *w->voids, by_stream);
    return 0;
}

/* Completes resets that were in progress when the server stopped. */
static int resets_finish(struct wal *w, struct kvs_error *err)
{
    const struct kvs_fs *fs = w->host->fs;
    int rc = 0, any = 0;

    for (size_t i = 0; i < w->void_size && rc == 0; i++) {
        if ((w->voids[i].flags & VOID_RESET) != 0) {
            /* Before snapshots are removed, the file `voids` must be durable under its name. The
             * server may have stopped before it ensured that. */
            rc = any ? 0 : fs->sync_dir(fs->ctx, "journal", err);
            rc = rc != 0 ? rc : snapshots_remove(w, w->voids[i].stream, err);
            w->voids[i].flags = 0;
            w->voids[i].is_done = 1;
            any = 1;
        }
    }
    if (rc != 0 || !any) {
        return rc;
    }
    rc = voids_write(w, err);
    /* As long as the file has the flag, a start would remove a new snapshot, so none is made. */
    w->owes_voids = rc == KVS_ENOSPC;
    for (size_t i = 0; i < w->void_size && w->owes_voids; i++) {
        w->voids[i].flags |= w->voids[i].is_done ? VOID_RESET : 0;
    }
    return w->owes_voids ? 0 : rc;
}

int voids_read(struct wal *w, struct kvs_error *err)
{
    struct kvs_buf bytes;
    int rc;

    kvs_buf_init(&bytes, w->host, &wal_memory);
    rc = file_get(w, "journal", VOIDS_NAME, (size_t)VOIDS_MAX * VOID_SIZE, &bytes, err);
    if (rc == 0 && bytes.len % VOID_SIZE != 0) {
        rc = kvs_err(err, KVS_ECORRUPT,
                     "'journal/" VOIDS_NAME "' is damaged at offset 12: "
                     "wrong size");
    }
    rc = rc != 0 ? rc : list_read(w, &bytes, err);
    kvs_buf_fini(&bytes);
    return rc != 0 ? rc : resets_finish(w, err);
}

void voids_apply_newer(struct recovery *v)
{
    struct wal *w = v->w;

    for (size_t i = 0; i < w->void_size; i++) {
        const struct voided *o = &w->voids[i];

        if (o->number >= v->manifest.number) {
            stream_map_lower(&w->ends, o->stream, o->offset);
            stream_map_lower(&v->listed, o->stream, 0);
        }
    }
}

int voids_check(struct wal *w, struct kvs_error *err)
{
    for (size_t i = 0; i < w->void_size; i++) {
        if (w->voids[i].number > w->next_number) {
            return kvs_err(err, KVS_ECORRUPT,
                           "the journal is damaged: it ends before frame %" PRIu64
                           ", but according to 'journal/" VOIDS_NAME "' (offset %zu) frame %" PRIu64
                           " was on disk. Restore the journal. If that is not possible, move the "
                           "data directory away, and restore a backup",
                           w->next_number, VOIDS_BYTES + i * VOID_SIZE, w->voids[i].number - 1);
        }
    }
    return 0;
}

/* ---- on the journal thread ------------------------------------------------------------------- */

/* Adds a request to the list and removes the entries that it replaces. The list must have room. */
static void list_apply(struct wal *w, const struct void_ask *ask, struct voided *list,
                       size_t *count)
{
    struct voided v = {.stream = ask->append.stream,
                       .offset = ask->append.base_offset,
                       .number = w->next_number,
                       .seq = w->next_seq == 0 ? 0 : w->next_seq - 1,
                       .flags = ask->kind == VOID_RESET_BEGIN ? VOID_RESET : 0};
    size_t n = 0;

    for (size_t i = 0; i < *count; i++) {
        struct voided *o = &list[i];

        if (o->stream == v.stream && ask->kind == VOID_RESET_END) {
            o->flags = 0;
        } else if (o->stream == v.stream && o->offset >= v.offset) {
            v.flags |= o->flags;
            continue;
        }
        list[n++] = *o;
    }
    *count = n;
    if (ask->kind != VOID_RESET_END) {
        list[(*count)++] = v;
    }
}

/* Lowers the end offset that each segment has for the stream, so that no segment is kept only for
 * void records. */
static void notes_lower(struct wal *w, uint64_t stream, uint64_t offset)
{
    for (struct segment *s = w->segments; s != NULL; s = s->next) {
        stream_map_lower(&s->streams, stream, offset);
    }
    stream_map_lower(&w->ends, stream, offset);
    (void)pthread_mutex_lock(&w->streams_lock);
    stream_map_lower(&w->wanted, stream, offset + 1);
    (void)pthread_mutex_unlock(&w->streams_lock);
}

/* A damaged stream is whole again once it has been truncated. The manifest has to record that: it
 * may not name the damage yet, which the next start would then find anew. */
static void damage_end(struct wal *w, struct kvs_task *first)
{
    uint64_t count = 0;

    for (struct kvs_task *t = first; t != NULL; t = t->next) {
        count += stream_map_get(&w->damaged, append_of(t)->stream);
        stream_map_lower(&w->damaged, append_of(t)->stream, 0);
    }
    if (count > 0) {
        (void)manifest_write(w);
    }
}

/* Replaces the list in memory with the one that was written, and updates the index for reads. */
static void voids_adopt(struct wal *w, struct kvs_task *first, struct voided *take_list,
                        size_t count, size_t cap)
{
    qsort(take_list, count, sizeof *take_list, by_stream); /* voids_hold uses binary search */
    (void)pthread_mutex_lock(&w->read_lock);
    kvs_free(w->host, &wal_memory, w->voids, w->void_cap * sizeof *w->voids);
    w->voids = take_list;
    w->void_size = count;
    w->void_cap = cap;
    w->void_count++;
    for (struct kvs_task *t = first; t != NULL; t = t->next) {
        if (ask_of(t)->kind != VOID_RESET_END) {
            runs_truncate_locked(w, append_of(t)->stream, append_of(t)->base_offset);
        }
    }
    (void)pthread_mutex_unlock(&w->read_lock);
    for (struct kvs_task *t = first; t != NULL; t = t->next) {
        if (ask_of(t)->kind != VOID_RESET_END) {
            notes_lower(w, append_of(t)->stream, append_of(t)->base_offset);
        }
    }
}

int voids_commit(struct wal *w, struct kvs_task *first, struct kvs_error *err)
{
    size_t count = 0, cap = w->void_size;
    struct voided *list;
    int named = 0, rc;

    /* Erase a frame whose write failed, because it must not reappear, and sync all other frames. */
    rc = writer_erase(w, err);
    rc = rc != 0 ? rc : writer_sync(w, err);
    if (rc != 0) {
        return rc;
    }
    KVS_ASSERT(w->host, w->durable_number == w->next_number); /* so no frame number repeats */
    for (struct kvs_task *t = first; t != NULL; t = t->next) {
        cap++;
    }
    list = kvs_alloc(w->host, &wal_memory, cap * sizeof *list);
    if (list == NULL) {
        return kvs_err(err, KVS_ENOMEM, "cannot write 'journal/" VOIDS_NAME "': out of memory");
    }
    for (size_t i = 0; i < w->void_size; i++) {
        if (!outlived(w, &w->voids[i])) {
            list[count] = w->voids[i];
            list[count++].flags &= w->voids[i].is_done ? ~VOID_RESET : ~0u;
        }
    }
    for (struct kvs_task *t = first; t != NULL; t = t->next) {
        list_apply(w, ask_of(t), list, &count);
    }
    rc = count > VOIDS_MAX ? kvs_err(err, KVS_ENOSPC, "'journal/" VOIDS_NAME "' would be too long")
                           : list_write(w, list, count, &named, err);
    if (rc == 0) {
        w->owes_voids = 0;
        voids_adopt(w, first, list, count, cap);
        damage_end(w, first);
        return 0;
    }
    kvs_free(w->host, &wal_memory, list, cap * sizeof *list);
    /* If `named` is set, the new file has replaced the old one, but a power failure may undo that.
     * It is then unknown whether the records are void. */
    return named ? KVS_EIO : lack_soften(rc, err);
}

/* ---- on the snapshot thread ------------------------------------------------------------------ */

static void reset_run(struct kvs_work *work)
{
    struct void_ask *ask = KVS_CONTAINER_OF(work, struct void_ask, work);
    struct wal *w = ask->wal;
    uint64_t stream = ask->append.stream;
    struct kvs_error err = {0};
    int rc = snapshots_remove(w, stream, &err);

    /* Not KVS_ENOSPC, which would mean that nothing has changed. */
    ask->append.rc = rc == KVS_ENOSPC ? KVS_EIO : rc;
    if (rc != 0) {
        KVS_LOG(w->host, KVS_LOG_WARN, "stream_not_reset",
                "stream=%016" PRIx64 " error='%s' effect='completed at the next start'", stream,
                err.msg);
        return;
    }
    (void)pthread_mutex_lock(&w->streams_lock);
    if (stream_map_get(&w->snapshots, stream) != STREAM_DROPPED) {
        stream_map_lower(&w->snapshots, stream, 0);
    }
    stream_map_lower(&w->doubts, stream, 0);
    stream_map_lower(&w->wanted, stream, 0);
    (void)pthread_mutex_unlock(&w->streams_lock);
    snapshot_count(w, stream, 0);
}

/* ---- on the loops ---------------------------------------------------------------------------- */

static void ask_finish(struct void_ask *ask, int rc)
{
    struct kvs_snapshot_step *step = ask->step;

    kvs_free(ask->wal->host, &wal_memory, ask, sizeof *ask);
    step->cb(step, rc);
}

static void ask_push(struct void_ask *ask)
{
    ask->append.rc = 0;
    loop_push(&ask->wal->loops[ask->append.loop], &ask->append);
}

static void on_removed(struct kvs_work *work)
{
    struct void_ask *ask = KVS_CONTAINER_OF(work, struct void_ask, work);

    if (ask->append.rc == 0 && atomic_load(&ask->wal->open) == 0) {
        ask->append.rc = KVS_ECANCELED; /* the next start completes the reset */
    }
    if (ask->append.rc != 0) {
        ask_finish(ask, ask->append.rc);
        return;
    }
    ask->kind = VOID_RESET_END;
    ask_push(ask);
}

static void on_void(struct kvs_append *append, int rc)
{
    struct void_ask *ask = KVS_CONTAINER_OF(append, struct void_ask, append);
    struct wal *w = ask->wal;

    if (rc == KVS_ENOSPC && ask->kind == VOID_RESET_END) {
        rc = KVS_EIO;
    }
    if (rc == 0 && ask->kind == VOID_RESET_BEGIN) {
        if (atomic_load(&w->open) != 0) {
            ask->work.run = reset_run;
            ask->work.done = on_removed;
            ask->work.reply_loop = append->loop;
            w->host->queue_submit(w->host->ctx, w->pool, &ask->work);
            return;
        }
        rc = KVS_ECANCELED;
    }
    ask_finish(ask, rc);
}

/* Returns 0 if the request is possible now. A truncation is refused if a snapshot, complete or
 * being written, contains records at or after `offset`. A reset is refused while any snapshot of
 * the stream is being written. */
static int refused(struct wal *w, uint64_t stream, uint64_t offset, enum void_kind kind)
{
    uint64_t covered, doubt;
    int writing;

    if (atomic_load_explicit(&w->failed, memory_order_relaxed) != 0) {
        return KVS_EFAILED;
    }
    if (atomic_load_explicit(&w->open, memory_order_acquire) == 0) {
        return KVS_ESTATE;
    }
    (void)pthread_mutex_lock(&w->streams_lock);
    covered = stream_map_get(&w->snapshots, stream);
    doubt = stream_map_get(&w->doubts, stream);
    writing = snapshot_writing_locked(w, stream, kind == VOID_TRUNCATE ? offset + 1 : 0);
    (void)pthread_mutex_unlock(&w->streams_lock);
    if (kind == VOID_TRUNCATE) {
        return covered > offset || doubt > offset || writing ? KVS_ECONFLICT : 0;
    }
    return writing ? KVS_EBUSY : 0;
}

static int ask_begin(struct wal *w, uint64_t stream, uint64_t offset, enum void_kind kind,
                     struct kvs_snapshot_step *step)
{
    const struct kvs_host *host = w->host;
    uint32_t loop = host->loop_current(host->ctx);
    struct void_ask *ask;
    int rc = refused(w, stream, offset, kind);

    KVS_ASSERT(host, loop < host->loop_count);
    KVS_ASSERT(host, stream != UINT64_MAX);
    if (rc != 0) {
        return rc;
    }
    ask = kvs_xcalloc(host, &wal_memory, sizeof *ask);
    ask->wal = w;
    ask->step = step;
    ask->kind = kind;
    ask->append.stream = stream;
    ask->append.base_offset = offset;
    ask->append.loop = loop;
    ask->append.frees = 1;
    ask->append.cb = on_void;
    ask_push(ask);
    return 0;
}

int wal_truncate(void *self, uint64_t stream, uint64_t offset, struct kvs_snapshot_step *step)
{
    return ask_begin(self, stream, offset, VOID_TRUNCATE, step);
}

int wal_reset(void *self, uint64_t stream, struct kvs_snapshot_step *step)
{
    return ask_begin(self, stream, 0, VOID_RESET_BEGIN, step);
}
