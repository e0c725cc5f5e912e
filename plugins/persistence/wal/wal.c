/* SPDX-License-Identifier: MIT
 *
 * persistence-wal: the server's shared journal; see wal_private.h and README.md.
 *
 * This file has the part that runs on the event loops. An append is added to the list of its loop.
 * At the end of the round the list is passed to the journal thread, which writes the appends of all
 * loops as one frame and syncs once. Then each loop gets its appends back and calls their callbacks
 * in order. */
#include "wal_private.h"

const struct kvs_mem_tag wal_memory = {"persistence.wal"};

#define TRIM_MS 60000u      /* how often to check the age of kept files */
#define ROOM_NS 1000000000u /* how often to look for room on a full disk */

static const char *const SYNC_CHOICES[] = {"always", "interval", "os", NULL};

#define AT(field) offsetof(struct wal_conf, field)

static const struct kvs_opt options[] = {
    {"sync", KVS_OPT_ENUM, 0, "always", 0, 0, AT(sync), SYNC_CHOICES,
     "always: acknowledged writes are on disk. interval: a power failure may lose up to "
     "sync_interval of acknowledged writes. os: it may lose everything that the kernel has not "
     "written yet."},
    {"sync_interval", KVS_OPT_DURATION, 0, "100ms", 1, 60000, AT(sync_interval_ms), NULL,
     "How often the journal is flushed to disk with sync: interval, and for tables with "
     "durability: interval."},
    {"segment_size", KVS_OPT_BYTES, 0, "64MiB", 1 << 20, 1 << 30, AT(segment_size), NULL,
     "Size of a journal file; files are reused."},
    {"snapshot_interval", KVS_OPT_DURATION, 0, "60s", 1000, 86400000, AT(snapshot_interval_ms),
     NULL,
     "How often changed tables are written to snapshots, so that the journal can be truncated."},
    {"journal_size_max", KVS_OPT_BYTES, 0, "0", 0, INT64_MAX, AT(journal_size_max), NULL,
     "Write snapshots earlier if the journal grows beyond this size; 0: the size of the data, at "
     "least 16 segments."},
    {"keep_size", KVS_OPT_BYTES, 0, "1GiB", 0, INT64_MAX, AT(keep_size), NULL,
     "Keep journal files that recovery no longer needs while the journal is within this size, so "
     "that clients and replicas can read older changes. If the disk is full, they are deleted "
     "first. The changes that new replicas bring along may take as much again. 0: keep none."},
    {"keep_time", KVS_OPT_DURATION, 0, "24h", 0, INT64_C(1000) * 86400 * 3650, AT(keep_time_ms),
     NULL, "Maximum age of journal files that recovery no longer needs."},
    {"scrub_rate", KVS_OPT_BYTES, 0, "2MiB", 0, 1 << 30, AT(scrub_rate), NULL,
     "Bytes per second that are read in the background to find damaged files, which are then "
     "written again from memory. 0: none."},
    {"scrub_pause", KVS_OPT_DURATION, 0, "1m", 100, INT64_C(1000) * 86400 * 365, AT(scrub_pause_ms),
     NULL, "Pause before each pass of that check."},
    KVS_OPTS_END,
};

int hex16(const char *text, uint64_t *ret_v)
{
    uint64_t v = 0;

    for (int i = 0; i < 16; i++) {
        const char *digits = "0123456789abcdef";
        const char *at = text[i] == '\0' ? NULL : strchr(digits, text[i]);

        if (at == NULL) {
            return 0;
        }
        v = v << 4 | (uint64_t)(at - digits);
    }
    *ret_v = v;
    return 1;
}

/* ---- completion ------------------------------------------------------------------------------ */

/* Moves the appends of this loop that are still in the inbox to its outbox. They follow an append
 * that has failed, so they must fail, too. */
static void inbox_take_locked(struct wal *w, uint32_t loop)
{
    struct append_list all = {NULL, &all.head};

    append_list_join(&all, &w->inbox);
    while (all.head != NULL) {
        struct kvs_task *task = append_list_pop(&all);

        append_list_push(append_of(task)->loop == loop ? &w->loops[loop].outbox : &w->inbox, task);
    }
}

void loops_tell(struct wal *w, uint64_t loops)
{
    for (loops &= atomic_load(&w->untold); loops != 0; loops &= loops - 1) {
        uint32_t i = (uint32_t)__builtin_ctzll(loops);
        uint64_t bit = UINT64_C(1) << i;

        if ((atomic_fetch_and(&w->untold, ~bit) & bit) != 0) {
            kvs_post(w->host, i, &w->loops[i].completed);
        }
    }
}

static void on_completed(struct kvs_task *task)
{
    struct loop_state *l = KVS_CONTAINER_OF(task, struct loop_state, completed);
    struct wal *w = l->wal;
    struct append_list list = {NULL, &list.head};
    int failing;

    /* The first loop that is woken often takes the processor from the journal thread. It tells the
     * later ones itself, so that their appends complete in the same round. */
    loops_tell(w, ~UINT64_C(1) << (l - w->loops));
    (void)pthread_mutex_lock(&w->lock);
    l->posted = 0;
    failing = l->failing != 0;
    l->failing = 0;
    append_list_join(&list, &l->outbox);
    if (failing) {
        /* An append has failed. Those that the loop has made since then fail, too. */
        inbox_take_locked(w, (uint32_t)(l - w->loops));
        append_list_join(&l->outbox, &l->mine);
        for (struct kvs_task *t = l->outbox.head; t != NULL; t = t->next) {
            append_of(t)->rc = KVS_ENOSPC;
        }
        append_list_join(&list, &l->outbox);
    }
    (void)pthread_mutex_unlock(&w->lock);
    while (list.head != NULL) {
        struct kvs_append *a = append_of(append_list_pop(&list));

        a->cb(a, a->rc);
    }
}

/* ---- append ---------------------------------------------------------------------------------- */

static void on_sync_timer(void *arg)
{
    struct loop_state *l = arg;
    struct wal *w = l->wal;

    l->sync_timer = NULL; /* a timer that has fired is freed by the host */
    atomic_store(&w->has_sync_timer, 0);
    if (atomic_exchange(&w->sync_busy, 1) == 0) {
        w->host->queue_submit(w->host->ctx, w->syncs, &w->sync_work);
    }
}

static void inbox_fill(struct loop_state *l)
{
    (void)pthread_mutex_lock(&l->wal->lock);
    append_list_join(&l->wal->inbox, &l->mine);
    (void)pthread_mutex_unlock(&l->wal->lock);
}

void loop_flush(struct loop_state *l)
{
    struct wal *w = l->wal;
    int submit;

    if (l->mine.head != NULL) {
        inbox_fill(l);
    }
    if (l->has_unsynced) {
        l->has_unsynced = 0;
        if (w->conf->sync != WAL_SYNC_OS && atomic_exchange(&w->has_sync_timer, 1) == 0) {
            l->sync_timer =
                w->host->timer_start(w->host->ctx, w->conf->sync_interval_ms, 0, on_sync_timer, l);
        }
        writer_try(w);
    }
    (void)pthread_mutex_lock(&w->lock);
    submit = !w->writing && w->inbox.head != NULL;
    w->writing |= (uint32_t)submit;
    (void)pthread_mutex_unlock(&w->lock);
    if (submit) {
        (void)writer_busy(w); /* other work of the journal's thread may hold the appends up */
        w->host->queue_submit(w->host->ctx, w->journal, &w->work);
    }
}

static void on_flush(struct kvs_task *task)
{
    struct loop_state *l = KVS_CONTAINER_OF(task, struct loop_state, flush);

    l->flush_armed = 0;
    loop_flush(l);
}

/* The other loops of this thread add their appends before the writer starts, so that one sync
 * serves them all. */
static void on_gather(struct kvs_task *task)
{
    struct loop_state *l = KVS_CONTAINER_OF(task, struct loop_state, flush);

    inbox_fill(l);
    task->run = on_flush;
    l->wal->host->defer(l->wal->host->ctx, task);
}

void loop_push(struct loop_state *l, struct kvs_append *append)
{
    const struct kvs_host *host = l->wal->host;

    append_list_push(&l->mine, &append->task);
    if (!l->flush_armed) {
        l->flush_armed = 1;
        l->flush.run = host->loop_count > 1 ? on_gather : on_flush;
        host->defer(host->ctx, &l->flush);
    }
}

static int append_begin(struct wal *w, struct kvs_append *append, int is_synced)
{
    const struct kvs_host *host = w->host;
    uint32_t loop = host->loop_current(host->ctx);

    KVS_ASSERT(host, loop < host->loop_count);
    if (atomic_load_explicit(&w->failed, memory_order_relaxed) != 0) {
        return KVS_EFAILED;
    }
    if (atomic_load_explicit(&w->open, memory_order_acquire) == 0) {
        return KVS_ESTATE;
    }
    if (append->batch.len < KVS_BATCH_HEADER_SIZE || append->batch.len > KVS_BATCH_SIZE_MAX) {
        return KVS_ETOOBIG;
    }
    /* Check the batch's header: if its size were wrong, nothing after this batch could be read. */
    KVS_ASSERT(host, kvs_get_u32(append->batch.ptr) == KVS_BATCH_MAGIC);
    KVS_ASSERT(host, kvs_batch_size(append->batch.ptr) == append->batch.len);
    append->loop = loop;
    append->rc = is_synced ? 0 : APPEND_UNSYNCED;
    w->loops[loop].has_unsynced |= !is_synced;
    loop_push(&w->loops[loop], append);
    return 0;
}

static int wal_append(void *self, struct kvs_append *append)
{
    struct wal *w = self;

    return append_begin(w, append, w->conf->sync == WAL_SYNC_ALWAYS);
}

static int wal_append_unsynced(void *self, struct kvs_append *append)
{
    return append_begin(self, append, 0);
}

/* ---- life cycle ------------------------------------------------------------------------------ */

static void metrics_make(struct wal *w)
{
    static const struct kvs_metric SYNC =
        KVS_METRIC("kvs_wal_fsync_seconds", HISTOGRAM, "seconds", "Duration of an fdatasync.",
                   "Every durable write waits for one: a slow disk shows up here first.");
    static const struct kvs_metric BYTES = KVS_METRIC("kvs_wal_write_bytes_total", COUNTER, "bytes",
                                                      "Bytes written to the journal.", "");
    static const struct kvs_metric READ = KVS_METRIC(
        "kvs_wal_read_bytes_total", COUNTER, "bytes",
        "Bytes of batches read back from the journal.",
        "Grows while followers that are too far behind to be served from memory catch up.");
    static const struct kvs_metric GROUP =
        KVS_METRIC("kvs_wal_group_appends", HISTOGRAM, "",
                   "Appends per write, and per fdatasync with sync: always.",
                   "Under load, a value near 1 means that clients send one write at a time.");
    static const struct kvs_metric SEGMENTS =
        KVS_METRIC("kvs_wal_segments", GAUGE, "", "Journal files in use.",
                   "If this keeps growing, a table is not being written to snapshots.");
    static const struct kvs_metric KEPT =
        KVS_METRIC("kvs_wal_kept_bytes", GAUGE, "bytes",
                   "Journal files that are kept only so that older changes can be read.",
                   "At most keep_size, up to twice that after replicas have arrived, and less if "
                   "the disk is full.");
    static const struct kvs_metric SINCE = KVS_METRIC(
        "kvs_wal_kept_since_seconds", GAUGE, "seconds",
        "Unix time of the oldest change that can be read.",
        "If this is only minutes ago, clients that follow changes may miss some: raise keep_size.");
    static const struct kvs_metric DAMAGED = KVS_METRIC(
        "kvs_wal_damaged_files_total", COUNTER, "", "Files that were found damaged or missing.",
        "The log names them. Check the disk, and replace it if this keeps growing.");

    w->damaged_files = w->host->metric(w->host->ctx, &DAMAGED, "");
    w->sync_seconds = w->host->metric(w->host->ctx, &SYNC, "");
    w->write_bytes = w->host->metric(w->host->ctx, &BYTES, "");
    w->read_bytes = w->host->metric(w->host->ctx, &READ, "");
    w->group_size = w->host->metric(w->host->ctx, &GROUP, "");
    w->segment_gauge = w->host->metric(w->host->ctx, &SEGMENTS, "");
    w->kept_bytes = w->host->metric(w->host->ctx, &KEPT, "");
    w->kept_since = w->host->metric(w->host->ctx, &SINCE, "");
}

static void wal_free(struct wal *w)
{
    segments_free(w);
    snapshots_free(w);
    dropped_free(w);
    stream_map_free(w, &w->snapshots);
    stream_map_free(w, &w->sizes);
    stream_map_free(w, &w->holds);
    stream_map_free(w, &w->formers);
    stream_map_free(w, &w->doubts);
    stream_map_free(w, &w->ends);
    stream_map_free(w, &w->damaged);
    stream_map_free(w, &w->wanted);
    stream_map_free(w, &w->stale);
    kvs_buf_fini(&w->encrypted);
    scrub_free(w);
    voids_free(w);
    details_free(w, 0);
    kvs_free(w->host, &wal_memory, w->scratch, w->scratch_size);
    kvs_free(w->host, &wal_memory, w->slices, SLICES_MAX * sizeof *w->slices);
    (void)pthread_mutex_destroy(&w->lock);
    (void)pthread_mutex_destroy(&w->streams_lock);
    (void)pthread_mutex_destroy(&w->read_lock);
    (void)pthread_mutex_destroy(&w->turn);
    (void)pthread_mutex_destroy(&w->turnstile);
    (void)pthread_mutex_destroy(&w->sync_lock);
    (void)pthread_mutex_destroy(&w->blob_lock);
    (void)pthread_cond_destroy(&w->unpinned);
    kvs_free(w->host, &wal_memory, w, sizeof *w);
}

static void queues_free(struct wal *w)
{
    const struct kvs_host *host = w->host;

    host->queue_free(host->ctx, w->syncs);
    host->queue_free(host->ctx, w->journal);
    host->queue_free(host->ctx, w->pool);
    host->queue_free(host->ctx, w->reads);
    w->syncs = w->journal = w->pool = w->reads = NULL;
}

int make_dirs(struct wal *w, struct kvs_error *err)
{
    static const char *const DIRS[] = {"journal", "snapshots", "blobs"};
    const struct kvs_fs *fs = w->host->fs;
    int rc = 0;

    for (size_t i = 0; i < KVS_ARRAY_COUNT(DIRS) && rc == 0; i++) {
        rc = fs->mkdir(fs->ctx, DIRS[i], err);
    }
    return rc != 0 ? rc : fs->sync_dir(fs->ctx, "", err);
}

static int wal_init(const struct kvs_host *host, const void *conf, void **ret_self,
                    struct kvs_error *err)
{
    struct wal *w;
    int rc;

    if (host->loop_count > WAL_LOOP_MAX) {
        return kvs_err(err, KVS_ETOOMANY, "persistence-wal serves at most %u event loops",
                       WAL_LOOP_MAX);
    }
    w = kvs_xcalloc(host, &wal_memory, sizeof *w);
    w->host = host;
    w->conf = conf;
    kvs_buf_init(&w->encrypted, host, &wal_memory);
    append_list_clear(&w->inbox);
    w->work.run = writer_run;
    w->work.reply_loop = KVS_LOOP_NONE;
    w->room_work = (struct kvs_work){.run = writer_room_run, .reply_loop = KVS_LOOP_NONE};
    w->sync_work.run = sync_run;
    w->sync_work.reply_loop = KVS_LOOP_NONE;
    (void)pthread_mutex_init(&w->lock, NULL);
    (void)pthread_mutex_init(&w->streams_lock, NULL);
    (void)pthread_mutex_init(&w->read_lock, NULL);
    (void)pthread_mutex_init(&w->turn, NULL);
    (void)pthread_mutex_init(&w->turnstile, NULL);
    (void)pthread_mutex_init(&w->sync_lock, NULL);
    (void)pthread_mutex_init(&w->blob_lock, NULL);
    (void)pthread_cond_init(&w->unpinned, NULL);
    w->pinned = UINT64_MAX;
    for (uint32_t i = 0; i < WAL_LOOP_MAX; i++) {
        w->loops[i].wal = w;
        append_list_clear(&w->loops[i].mine);
        append_list_clear(&w->loops[i].outbox);
        w->loops[i].completed.run = on_completed;
    }
    metrics_make(w);
    w->slices = kvs_xcalloc(host, &wal_memory, SLICES_MAX * sizeof *w->slices);
    rc = make_dirs(w, err);
    rc = rc != 0 ? rc : host->queue_new(host->ctx, "journal", 1, &w->journal, err);
    rc = rc != 0 ? rc : host->queue_new(host->ctx, "sync", 0, &w->syncs, err);
    rc = rc != 0 ? rc : host->queue_new(host->ctx, "snapshot", 0, &w->pool, err);
    rc = rc != 0 ? rc : host->queue_new(host->ctx, "journal-read", 0, &w->reads, err);
    if (rc != 0) {
        queues_free(w);
        wal_free(w);
        return rc;
    }
    *ret_self = w;
    return 0;
}

static void on_trim_timer(void *arg)
{
    const struct wal *w = arg;

    if (atomic_load(&w->open) != 0) { /* while this is 0, recovery may be using the journal */
        trim_ask(arg);
    }
}

/* Whether a timer must check the age of kept files. Without new writes, nothing else would remove
 * them. */
static int keeps(const struct wal *w)
{
    return w->conf->keep_size > 0 && w->conf->keep_time_ms > 0;
}

static void start_timers(void *arg)
{
    struct wal *w = arg;

    scrub_start(w);
    if (keeps(w)) {
        w->trim_timer = w->host->timer_start(w->host->ctx, TRIM_MS, TRIM_MS, on_trim_timer, w);
    }
}

static void stop_timers(void *arg)
{
    struct wal *w = arg;

    kvs_timer_end(w->host, &w->trim_timer);
    scrub_stop(w);
}

/* Runs on every loop after `open` was set to 0. Passes the last appends to the journal thread; new
 * ones are refused from then on. */
static void stop_on_loop(void *arg)
{
    struct loop_state *l = arg;
    struct wal *w = l->wal;

    loop_flush(l);
    kvs_timer_end(w->host, &l->sync_timer);
    if (l == &w->loops[0]) {
        stop_timers(w);
    }
}

static int wal_start(void *self, struct kvs_error *err)
{
    struct wal *w = self;

    w->host->run_on(w->host->ctx, 0, start_timers, w);
    if (keeps(w) && w->trim_timer == NULL) {
        return kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    return 0;
}

static void wal_stop(void *self)
{
    struct wal *w = self;
    const struct kvs_host *host = w->host;
    struct kvs_error err = {0};
    uint32_t was_open;
    int rc = 0;

    (void)pthread_mutex_lock(&w->streams_lock);
    was_open = atomic_exchange(&w->open, 0);
    w->stopping = 1;
    (void)pthread_mutex_unlock(&w->streams_lock);
    for (uint32_t i = 0; i < host->loop_count && w->journal != NULL; i++) {
        host->run_on(host->ctx, i, stop_on_loop, &w->loops[i]);
    }
    /* Freeing a queue waits for its work. The journal's queues are freed first, because their work
     * may submit work to the queue for snapshots. Because of `stopping`, nothing is submitted in
     * the opposite direction. */
    queues_free(w);
    if (was_open && atomic_load(&w->failed) == 0 && !w->is_loss_unknown) {
        rc = writer_erase(w, &err);
        rc = rc != 0 ? rc : writer_sync(w, &err);
        rc = rc != 0 ? rc : clean_write(w, &err);
        if (rc != 0) {
            KVS_LOG(host, KVS_LOG_ERROR, "clean_stop_failed",
                    "error='%s' effect='the next start treats this as a crash'", err.msg);
        } else {
            w->current = NULL; /* so that the manifest accounts for all of it */
            (void)manifest_write(w);
        }
    }
}

static void wal_fini(void *self)
{
    struct wal *w = self;

    queues_free(w); /* wal_stop has done this, unless the plugin was never started */
    if (w->file != NULL) {
        w->host->fs->close(w->host->fs->ctx, w->file);
    }
    wal_free(w);
}

static uint64_t wal_commit_ns(void *self)
{
    const struct wal *w = self;

    return atomic_load_explicit(&w->commit_ns, memory_order_relaxed);
}

static uint64_t wal_progress(void *self)
{
    const struct wal *w = self;

    return atomic_load_explicit(&w->progress, memory_order_relaxed);
}

static uint32_t wal_is_full(void *self)
{
    struct wal *w = self;

    if (!atomic_load(&w->is_full)) {
        return 0;
    }
    if (atomic_load(&w->open) && kvs_mono_ns(w->host) - atomic_load(&w->room_ns) >= ROOM_NS &&
        atomic_exchange(&w->room_busy, 1) == 0) {
        atomic_store(&w->room_ns, kvs_mono_ns(w->host));
        w->host->queue_submit(w->host->ctx, w->journal, &w->room_work);
    }
    return 1;
}

static void wal_status(void *self, struct kvs_persistence_status *ret)
{
    struct wal *w = self;
    uint64_t aside_ns = atomic_load_explicit(&w->aside_ns, memory_order_relaxed);
    uint64_t busy_ns =
        aside_ns != 0 ? aside_ns : atomic_load_explicit(&w->busy_ns, memory_order_relaxed);
    uint64_t now_ns = kvs_mono_ns(w->host);

    memset(ret, 0, sizeof *ret);
    ret->waited_ms =
        busy_ns == 0 || now_ns < busy_ns ? 0 : (uint32_t)((now_ns - busy_ns) / 1000000u);
    ret->journal_bytes = atomic_load_explicit(&w->journal_bytes, memory_order_relaxed);
    ret->journal_segments = atomic_load_explicit(&w->journal_segments, memory_order_relaxed);
    ret->snapshot_bytes = atomic_load_explicit(&w->snapshot_bytes, memory_order_relaxed);
    ret->snapshot_count = atomic_load_explicit(&w->snapshot_count, memory_order_relaxed);
    ret->appended_bytes = atomic_load_explicit(&w->appended_bytes, memory_order_relaxed);
    ret->synced_batches = atomic_load_explicit(&w->synced_batches, memory_order_relaxed);
    ret->sync_count = atomic_load_explicit(&w->sync_count, memory_order_relaxed);
    ret->failed = atomic_load_explicit(&w->failed, memory_order_relaxed);
    ret->last_append = atomic_load_explicit(&w->last_append, memory_order_relaxed);
    ret->snapshot_interval_ms = w->conf->snapshot_interval_ms;
    ret->synced = w->conf->sync == WAL_SYNC_ALWAYS;
    ret->journal_size_max = w->conf->journal_size_max;
}

static const struct kvs_persistence_ops ops = {
    .size = sizeof ops,
    .recover = wal_recover,
    .append = wal_append,
    .snapshot_begin = wal_snapshot_begin,
    .snapshot_block = wal_snapshot_block,
    .snapshot_commit = wal_snapshot_commit,
    .snapshot_abort = wal_snapshot_abort,
    .stream_drop = wal_stream_drop,
    .blob_put = wal_blob_put,
    .blob_get = wal_blob_get,
    .status = wal_status,
    .commit_ns = wal_commit_ns,
    .is_full = wal_is_full,
    .append_unsynced = wal_append_unsynced,
    .read = wal_read,
    .hold = wal_hold,
    .truncate = wal_truncate,
    .reset = wal_reset,
    .salvage = wal_salvage,
    .progress = wal_progress,
    .needs_snapshot = wal_needs_snapshot,
    .salvage_remains = wal_salvage_remains,
    .erase = wal_erase,
    .inherit = wal_inherit,
    .measure = wal_measure,
};

KVS_PLUGIN(.kind = KVS_KIND_PERSISTENCE, .caps = KVS_CAP_ANY_THREAD | KVS_PERSISTENCE_CAP_DURABLE,
           .name = "wal", .version = "1.0.0",
           .summary = "one write-ahead journal for all tables, and snapshots", .opts = options,
           .conf_size = sizeof(struct wal_conf), .ops = &ops, .init = wal_init, .start = wal_start,
           .stop = wal_stop, .fini = wal_fini, .rekey = wal_rekey);
