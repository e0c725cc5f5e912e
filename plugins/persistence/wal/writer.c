/* SPDX-License-Identifier: MIT
 *
 * Group commit on the journal thread; see wal_private.h.
 *
 * All waiting appends form a group. It becomes one frame, which takes one write, without copying
 * the batches, and one fdatasync. Appends that arrive in the meantime form the next group. So under
 * load, groups grow until the disk can keep up.
 *
 * The first write to a block of a new file also changes the file's metadata, which makes the next
 * sync slower. So when a frame reaches new blocks, the same write also fills the blocks after it
 * with zeros. The next small frames are then synced quickly. */
#include "wal_private.h"

#define QUICK_SIZE_MAX (16u << 10)
#define ENCRYPTED_KEEP (1u << 20) /* a larger buffer is freed after its frame */
#define QUICK_NS_MAX   20000000u  /* after a slower sync, loops leave all writes to the thread */

KVS_STATIC_ASSERT(QUICK_SIZE_MAX / KVS_BATCH_HEADER_SIZE <= GROUP_COUNT_MAX, "one group");

void frame_encode(uint8_t head[FRAME_HEADER_SIZE], const struct frame *f, uint32_t crc)
{
    struct kvs_writer to = header_begin(head, FRAME_HEADER_SIZE, FRAME_MAGIC);

    kvs_write_u32(&to, f->size);
    kvs_write_u32(&to, 0);
    kvs_write_u64(&to, f->salt);
    kvs_write_u64(&to, f->number);
    kvs_write_u64(&to, f->durable);
    kvs_put_u32(head + HEADER_CRC_AT, crc);
}

uint32_t frame_crc(const uint8_t *head)
{
    return header_crc(head, FRAME_HEADER_SIZE, kvs_slice(NULL, 0));
}

int frame_read(const uint8_t *head, struct frame *ret_f, uint32_t *ret_crc)
{
    struct kvs_reader from = kvs_read_begin(kvs_slice(head, FRAME_HEADER_SIZE));
    uint32_t magic = kvs_read_u32(&from);

    *ret_crc = kvs_read_u32(&from);
    ret_f->size = kvs_read_u32(&from);
    ret_f->reserved = kvs_read_u32(&from);
    ret_f->salt = kvs_read_u64(&from);
    ret_f->number = kvs_read_u64(&from);
    ret_f->durable = kvs_read_u64(&from);
    return magic == FRAME_MAGIC;
}

int frame_decode(const uint8_t *head, uint64_t salt, struct frame *ret_f, uint32_t *ret_crc)
{
    return frame_read(head, ret_f, ret_crc) && ret_f->salt == salt && ret_f->size != 0 &&
           ret_f->reserved == 0;
}

/* ---- failures -------------------------------------------------------------------------------- */

void writer_fail(struct wal *w, const struct kvs_error *err)
{
    if (atomic_exchange(&w->failed, err->code == 0 ? KVS_EIO : err->code) != 0) {
        return; /* an earlier failure was already reported */
    }
    atomic_store(&w->last_append, KVS_EFAILED);
    KVS_LOG(w->host, KVS_LOG_ERROR, "journal_failed",
            "error='%s' effect='no writes are accepted until a restart; reads still work'",
            err->msg);
    w->host->ready_set(w->host->ctx, "journal", 0, "a write or fsync of the journal failed");
}

/* ---- one group ------------------------------------------------------------------------------- */

struct group {
    struct append_list list;
    uint32_t count;
    uint32_t frees;    /* it contains only deletes, which free space */
    uint32_t is_urged; /* it contains only deletes and copies (KVS_APPEND_COPY) */
    uint32_t syncs;    /* one of its appends waits for that */
    uint64_t size;     /* of its batches, before encryption */
};

/* Takes the next group from the list: the truncations at its beginning, or else as many appends as
 * fit into one frame. */
static void group_cut(struct append_list *list, struct group *g)
{
    int is_void = append_is_void(list->head);

    append_list_clear(&g->list);
    g->count = g->syncs = 0;
    g->frees = g->is_urged = 1;
    g->size = 0;
    while (list->head != NULL && g->count < GROUP_COUNT_MAX) {
        uint64_t size = append_of(list->head)->batch.len;

        if ((g->count > 0 && g->size + size > GROUP_SIZE_MAX) ||
            append_is_void(list->head) != is_void) {
            break;
        }
        g->size += size;
        g->count++;
        g->syncs |= is_void || append_of(list->head)->rc != APPEND_UNSYNCED;
        g->frees &= append_of(list->head)->frees == 1;
        g->is_urged &=
            append_of(list->head)->frees == 1 || append_of(list->head)->frees == KVS_APPEND_COPY;
        append_list_push(&g->list, append_list_pop(list));
    }
}

int writer_erase(struct wal *w, struct kvs_error *err)
{
    static const char zeros[FRAME_HEADER_SIZE];
    const struct kvs_slice bytes = {zeros, sizeof zeros};
    int rc;

    if (!w->erase) {
        return 0;
    }
    rc = w->host->fs->write(w->host->fs->ctx, w->file, w->current->end, &bytes, 1, err);
    if (rc == 0) {
        w->erase = 0;
        w->dirty = 1;
        rc = writer_sync(w, err);
    }
    return rc;
}

/* Adds zeros after a frame that ends at `end`, if the next blocks of the file are new. `n` is the
 * number of slices so far. Returns the new number. */
static uint32_t write_ahead(struct wal *w, uint64_t end, uint32_t n)
{
    static const char zeros[ZEROS_SIZE];
    struct segment *s = w->current;
    uint64_t to = (end / AHEAD_SIZE + 1) * AHEAD_SIZE;

    if (end <= s->written) {
        return n;
    }
    s->written = to < s->size ? to : s->size;
    while (end < s->written) {
        uint64_t len = s->written - end < sizeof zeros ? s->written - end : sizeof zeros;

        w->slices[n++] = kvs_slice(zeros, len);
        end += len;
    }
    return n;
}

/* The size of the group's payload in the current segment. */
static uint64_t payload_size(const struct wal *w, const struct group *g)
{
    return stored_size(w->current->key_id, g->size, g->count);
}

/* Fills w->encrypted, if the current segment has a key. */
static int group_encrypt(struct wal *w, const struct group *g, struct kvs_error *err)
{
    int rc = 0;

    kvs_buf_clear(&w->encrypted);
    if (w->current->key_id == 0) {
        return 0;
    }
    (void)kvs_buf_reserve(&w->encrypted, payload_size(w, g)); /* stored_put reports a failure */
    for (struct kvs_task *t = g->list.head; t != NULL && rc == 0; t = t->next) {
        rc = stored_put(w, w->current->key_id, append_of(t), &w->encrypted, err);
    }
    return rc;
}

static int frame_write(struct wal *w, struct group *g, uint64_t total, struct kvs_error *err)
{
    static const char zeros[FRAME_ALIGN];
    struct frame f = {.size = (uint32_t)payload_size(w, g),
                      .salt = w->current->salt,
                      .number = w->next_number,
                      .durable = w->durable_number};
    uint8_t head[FRAME_HEADER_SIZE];
    uint32_t n = 1, crc;

    /* It follows the last frame, in whole sectors of the newest segment. */
    KVS_ASSERT(w->host, w->current->next == NULL && !w->erase);
    KVS_ASSERT(w->host, w->current->end % FRAME_ALIGN == 0);
    KVS_ASSERT(w->host, w->current->end + total <= w->current->size);
    KVS_ASSERT(w->host, f.durable <= f.number);
    frame_encode(head, &f, 0);
    crc = frame_crc(head);
    if (w->current->key_id != 0) {
        w->slices[n++] = kvs_buf_slice(&w->encrypted);
    }
    for (struct kvs_task *t = g->list.head; t != NULL && w->current->key_id == 0; t = t->next) {
        w->slices[n++] = append_of(t)->batch;
    }
    for (uint32_t i = 1; i < n; i++) {
        crc = kvs_crc32c(crc, w->slices[i].ptr, w->slices[i].len);
    }
    kvs_put_u32(head + HEADER_CRC_AT, crc);
    w->slices[0] = kvs_slice(head, sizeof head);
    w->slices[n++] = kvs_slice(zeros, total - FRAME_HEADER_SIZE - f.size);
    n = write_ahead(w, w->current->end + total, n);
    KVS_ASSERT(w->host, n <= SLICES_MAX);
    return w->host->fs->write(w->host->fs->ctx, w->file, w->current->end, w->slices, n, err);
}

static void say_full(struct wal *w, const struct kvs_error *err)
{
    if (atomic_exchange(&w->last_append, KVS_ENOSPC) == 0) {
        KVS_LOG(w->host, KVS_LOG_ERROR, "journal_full",
                "error='%s' effect='writes are refused until there is space'", err->msg);
    }
}

/* Whether the current segment has room for a frame, and for `spare` bytes after it. The first frame
 * of a segment may use these bytes, too. */
static int has_room(const struct wal *w, const struct group *g, uint64_t spare)
{
    const struct segment *s = w->current;
    uint64_t total = s == NULL ? 0 : frame_total(payload_size(w, g));

    return s != NULL && s->end + total <= s->size &&
           (s->end + total + spare <= s->size || s->end == SEGMENT_HEADER_SIZE);
}

static uint64_t share_of_segment(const struct wal *w, uint64_t share)
{
    return w->conf->segment_size / share & ~(uint64_t)(FRAME_ALIGN - 1);
}

/* Whether any append may go to the current segment. A new key begins a new one. */
static int fits(const struct wal *w, const struct group *g)
{
    return has_room(w, g, share_of_segment(w, RESERVE_SHARE)) &&
           w->current->key_id == kvs_key_first(w->host->keys);
}

/* Makes room for a frame. While the disk has no room for another segment, the end of the current
 * one is reserved, whatever its key; see RESERVE_SHARE. */
static int room_make(struct wal *w, const struct group *g, struct kvs_error *err)
{
    int rc;

    if (fits(w, g)) {
        return 0;
    }
    do {
        rc = segment_roll(w, g->size, g->count, err);
    } while (rc == KVS_ENOSPC && history_shed(w));
    if (rc == KVS_ENOSPC && w->current == NULL) {
        rc = segment_resume(w, err);
        if (rc != 0 || fits(w, g)) {
            return rc;
        }
        rc = KVS_ENOSPC;
    }
    if (rc == KVS_ENOSPC && g->is_urged &&
        has_room(w, g, g->frees ? 0 : share_of_segment(w, SPARE_SHARE))) {
        atomic_store(&w->is_full, 1);
        say_full(w, err);
        return 0;
    }
    return rc;
}

static void say_room(struct wal *w)
{
    if (!atomic_load(&w->is_full) && atomic_exchange(&w->last_append, 0) != 0) {
        KVS_LOG(w->host, KVS_LOG_INFO, "journal_has_room", "effect='writes are accepted again'");
    }
}

int writer_roll(struct wal *w)
{
    struct kvs_error err = {0};
    int rc = writer_erase(w, &err);

    rc = rc != 0 ? rc : segment_roll(w, 0, 0, &err);
    if (rc != 0 && rc != KVS_ENOSPC && rc != KVS_ENOMEM && rc != KVS_EFAILED) {
        writer_fail(w, &err);
    }
    return rc;
}

void writer_room_run(struct kvs_work *work)
{
    struct wal *w = KVS_CONTAINER_OF(work, struct wal, room_work);

    (void)pthread_mutex_lock(&w->turn);
    if (atomic_load(&w->is_full) && atomic_load(&w->failed) == 0 && atomic_load(&w->open) &&
        writer_roll(w) == 0) {
        say_room(w);
    }
    (void)pthread_mutex_unlock(&w->turn);
    atomic_store(&w->room_busy, 0);
}

static int group_write(struct wal *w, struct group *g, struct kvs_error *err)
{
    const struct kvs_host *host = w->host;
    uint64_t total;
    int rc = host->fault(host->ctx, "wal.write");

    if (rc != 0) {
        return kvs_err(err, rc, "cannot write the journal: injected");
    }
    rc = writer_erase(w, err);
    rc = rc != 0 ? rc : room_make(w, g, err);
    rc = rc != 0 ? rc : group_encrypt(w, g, err);
    if (rc != 0) {
        return rc;
    }
    total = frame_total(payload_size(w, g));
    rc = frame_write(w, g, total, err);
    if (w->encrypted.cap > ENCRYPTED_KEEP) {
        kvs_buf_fini(&w->encrypted);
    }
    if (rc != 0) {
        struct kvs_error second = {0};
        int erased;

        (void)kvs_err_wrap(err, "cannot write the journal");
        if (rc != KVS_ENOSPC) {
            return rc;
        }
        /* Although the write has failed, the file may contain the complete frame. Recovery must
         * never find it, because its appends are reported as failed and their offsets will be used
         * again. If the disk is too full to erase the frame now, it is erased before the next group
         * is written. */
        w->erase = 1;
        erased = writer_erase(w, &second);
        return erased == 0 || erased == KVS_ENOSPC ? rc : erased;
    }
    w->dirty = 1;
    w->current->end += total;
    w->next_number++;
    host->metric_add(host->ctx, w->write_bytes, (int64_t)total);
    (void)atomic_fetch_add_explicit(&w->appended_bytes, total, memory_order_relaxed);
    return 0;
}

/* Lets reads find the group, which is the last frame of `current`. */
static void group_publish(struct wal *w, const struct group *g)
{
    uint64_t pos = w->current->end - frame_total(payload_size(w, g)) + FRAME_HEADER_SIZE;

    KVS_ASSERT(w->host, !g->syncs || w->durable_number == w->next_number);
    (void)pthread_mutex_lock(&w->read_lock);
    for (struct kvs_task *t = g->list.head; t != NULL; t = t->next) {
        const struct kvs_append *a = append_of(t);
        struct run run = {.stream = a->stream,
                          .base = a->base_offset,
                          .next = a->base_offset + a->count,
                          .pos = (uint32_t)pos,
                          .end =
                              (uint32_t)(pos + stored_size(w->current->key_id, a->batch.len, 1))};

        runs_note(w, &w->current->index, &run);
        pos = run.end;
    }
    (void)pthread_mutex_unlock(&w->read_lock);
}

/* Notes which streams a written group contains, and syncs it. */
static int group_finish(struct wal *w, const struct group *g, struct kvs_error *err)
{
    int rc = 0;

    for (struct kvs_task *t = g->list.head; t != NULL; t = t->next) {
        const struct kvs_append *a = append_of(t);

        segment_note(w, w->current, a->stream, a->base_offset + a->count);
        w->importing += a->frees == KVS_APPEND_HISTORY ? a->batch.len : 0;
    }
    if (g->syncs) {
        rc = writer_sync(w, err);
    } else {
        atomic_store(&w->owes_sync, 1);
    }
    if (rc == 0) {
        group_publish(w, g);
        (void)atomic_fetch_add_explicit(&w->synced_batches, g->count, memory_order_relaxed);
        w->host->metric_observe(w->host->ctx, w->group_size, g->count);
    }
    return rc;
}

static int group_commit(struct wal *w, struct group *g)
{
    struct kvs_error err = {0};
    int is_void = append_is_void(g->list.head);
    int rc = w->owes_voids && !is_void ? voids_commit(w, NULL, &err) : 0;

    if (rc != 0 && rc != KVS_ENOSPC && rc != KVS_ENOMEM) {
        writer_fail(w, &err);
        return KVS_EFAILED;
    }
    do {
        rc = is_void ? voids_commit(w, g->list.head, &err) : group_write(w, g, &err);
    } while (is_void && rc == KVS_ENOSPC && history_shed(w));
    if (rc != 0 && rc != KVS_ENOSPC && rc != KVS_ENOMEM) {
        writer_fail(w, &err);
        return KVS_EFAILED;
    }
    if (rc != 0) {
        say_full(w, &err);
        return KVS_ENOSPC;
    }
    rc = is_void ? 0 : group_finish(w, g, &err);
    /* An append proves that there is room again. Deletes and truncations do not, since they succeed
     * even on a full disk. */
    if (rc == 0 && !g->frees) {
        say_room(w);
    }
    return rc;
}

/* Fails the appends in the list whose loop does not know yet that an earlier append has failed. */
static void take_failing_locked(struct wal *w, struct append_list *list)
{
    struct append_list all = {NULL, &all.head};

    append_list_join(&all, list);
    while (all.head != NULL) {
        struct kvs_task *task = append_list_pop(&all);
        struct loop_state *l = &w->loops[append_of(task)->loop];

        if (l->failing) { /* l->completed has been posted, and will clear `failing` */
            append_of(task)->rc = KVS_ENOSPC;
            append_list_push(&l->outbox, task);
        } else {
            append_list_push(list, task);
        }
    }
}

/* Returns the appends of a finished group to their loops. If rc is KVS_ENOSPC, also fails the
 * appends of these loops in `rest`. It does so before it releases the lock, because a loop uses
 * their offsets again as soon as it learns of the failure. */
static void group_return(struct wal *w, struct group *g, int rc, struct append_list *rest)
{
    uint64_t to_post = 0;

    (void)pthread_mutex_lock(&w->lock);
    while (g->list.head != NULL) {
        struct kvs_append *a = append_of(append_list_pop(&g->list));
        struct loop_state *l = &w->loops[a->loop];

        a->rc = rc;
        append_list_push(&l->outbox, &a->task);
        if (rc == KVS_ENOSPC) {
            l->failing = 1;
        }
        if (!l->posted) {
            l->posted = 1;
            to_post |= 1ULL << a->loop;
        }
    }
    if (rc == KVS_ENOSPC) {
        take_failing_locked(w, rest);
    }
    (void)pthread_mutex_unlock(&w->lock);
    (void)atomic_fetch_or(&w->untold, to_post);
    loops_tell(w, to_post);
}

uint64_t writer_busy(struct wal *w)
{
    uint64_t since_ns = 0, now_ns = kvs_mono_ns(w->host);

    return atomic_compare_exchange_strong(&w->busy_ns, &since_ns, now_ns) ? now_ns : since_ns;
}

void writer_flush(struct wal *w)
{
    struct append_list list = {NULL, &list.head};

    (void)pthread_mutex_lock(&w->lock);
    append_list_join(&list, &w->inbox);
    take_failing_locked(w, &list);
    (void)pthread_mutex_unlock(&w->lock);
    while (list.head != NULL) {
        struct group g;
        uint64_t began_ns;
        int rc;

        group_cut(&list, &g);
        began_ns = writer_busy(w);
        rc = atomic_load(&w->failed) != 0 ? KVS_EFAILED : group_commit(w, &g);
        if (g.syncs || w->conf->sync == WAL_SYNC_OS) {
            atomic_store_explicit(&w->commit_ns, kvs_mono_ns(w->host) - began_ns,
                                  memory_order_relaxed);
        }
        atomic_store_explicit(&w->busy_ns, 0, memory_order_relaxed);
        group_return(w, &g, rc, &list);
    }
}

/* Whether the inbox is one group that can be written without waiting for the disk. During a sync,
 * even a write to the page cache may have to. */
static int is_quick_locked(const struct wal *w)
{
    struct group g = {0};

    if (w->writing || w->erase || atomic_load(&w->failed) != 0 || atomic_load(&w->aside_ns) != 0 ||
        atomic_load_explicit(&w->commit_ns, memory_order_relaxed) >= QUICK_NS_MAX) {
        return 0;
    }
    for (struct kvs_task *t = w->inbox.head; t != NULL; t = t->next) {
        g.size += append_of(t)->batch.len;
        g.count++;
        if (append_is_void(t) || append_of(t)->rc != APPEND_UNSYNCED || g.size > QUICK_SIZE_MAX) {
            return 0;
        }
    }
    return fits(w, &g);
}

/* This saves two wake-ups. */
void writer_try(struct wal *w)
{
    struct append_list list = {NULL, &list.head};
    struct group g;

    if (pthread_mutex_trylock(&w->turn) != 0) {
        return;
    }
    (void)pthread_mutex_lock(&w->lock);
    if (is_quick_locked(w)) {
        append_list_join(&list, &w->inbox);
        take_failing_locked(w, &list);
    }
    (void)pthread_mutex_unlock(&w->lock);
    if (list.head != NULL) {
        group_cut(&list, &g);
        group_return(w, &g, group_commit(w, &g), &list);
    }
    (void)pthread_mutex_unlock(&w->turn);
}

void writer_run(struct kvs_work *work)
{
    struct wal *w = KVS_CONTAINER_OF(work, struct wal, work);
    int more;

    do {
        turn_take(w);
        writer_flush(w);
        (void)pthread_mutex_unlock(&w->turn);
        (void)pthread_mutex_lock(&w->lock);
        more = w->inbox.head != NULL;
        w->writing = (uint32_t)more;
        atomic_store_explicit(&w->busy_ns, 0, memory_order_relaxed); /* also if nothing was left */
        (void)pthread_mutex_unlock(&w->lock);
    } while (more);
}
