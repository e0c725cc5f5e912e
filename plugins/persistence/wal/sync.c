/* SPDX-License-Identifier: MIT
 *
 * Syncs of the journal; see wal_private.h.
 *
 * A sync that appends wait for is made by whoever has the turn. The others are made on a thread of
 * their own, without the turn, so that appends go on meanwhile. Two syncs never overlap: the kernel
 * reports a failure to only one of them. */
#include "wal_private.h"

/* Called with sync_lock held, which it releases. */
static int file_sync(struct wal *w, struct kvs_file *file, struct kvs_error *err)
{
    const struct kvs_host *host = w->host;
    uint64_t began_ns = kvs_mono_ns(host);
    int rc;

    if (atomic_load(&w->failed) != 0) { /* a second fsync could hide a loss */
        rc = kvs_err(err, KVS_EFAILED, "it has failed before");
    } else {
        rc = host->fault(host->ctx, "wal.sync");
        rc = rc != 0 ? kvs_err(err, rc, "injected") : host->fs->sync(host->fs->ctx, file, err);
    }
    if (rc != 0) {
        (void)kvs_err_wrap(err, "cannot sync the journal");
        writer_fail(w, err);
    } else {
        (void)atomic_fetch_add_explicit(&w->sync_count, 1, memory_order_relaxed);
        host->metric_observe(host->ctx, w->sync_seconds, kvs_mono_ns(host) - began_ns);
    }
    (void)pthread_mutex_unlock(&w->sync_lock);
    return rc == 0 ? 0 : KVS_EFAILED;
}

/* The frames below this number are durable. */
static void note_durable(struct wal *w, uint64_t number)
{
    if (number == w->next_number) {
        w->dirty = 0;
        atomic_store(&w->owes_sync, 0);
    }
    if (number >= w->durable_number) {
        w->durable_number = number;
        atomic_store_explicit(&w->progress, number + 1, memory_order_relaxed);
    }
}

int writer_sync(struct wal *w, struct kvs_error *err)
{
    int rc;

    if (w->file == NULL || !w->dirty) {
        return 0;
    }
    (void)pthread_mutex_lock(&w->sync_lock);
    rc = file_sync(w, w->file, err);
    if (rc == 0) {
        note_durable(w, w->next_number);
    }
    return rc;
}

/* A mutex is not fair: while appends keep coming, the writer would take the turn again at once. So
 * both queue up at `turnstile`. */
void turn_take(struct wal *w)
{
    (void)pthread_mutex_lock(&w->turnstile);
    (void)pthread_mutex_lock(&w->turn);
    (void)pthread_mutex_unlock(&w->turnstile);
}

/* The file stays open meanwhile: it is still dirty, so segment_roll waits for sync_lock. */
int sync_aside(struct wal *w)
{
    uint64_t began_ns = kvs_mono_ns(w->host), number;
    struct kvs_error err = {0};
    struct kvs_file *file;
    int rc;

    turn_take(w);
    writer_flush(w); /* the timer of these appends may be the one that has fired */
    file = w->dirty ? w->file : NULL;
    number = w->next_number;
    if (file == NULL) {
        (void)pthread_mutex_unlock(&w->turn);
        return atomic_load(&w->failed) == 0 ? 0 : KVS_EFAILED;
    }
    (void)pthread_mutex_lock(&w->sync_lock);
    atomic_store(&w->aside_ns, began_ns);
    (void)pthread_mutex_unlock(&w->turn);
    rc = file_sync(w, file, &err);
    atomic_store_explicit(&w->commit_ns, kvs_mono_ns(w->host) - began_ns, memory_order_relaxed);
    atomic_store(&w->aside_ns, 0);
    if (rc == 0) {
        turn_take(w);
        note_durable(w, number);
        (void)pthread_mutex_unlock(&w->turn);
    }
    return rc;
}

void sync_run(struct kvs_work *work)
{
    struct wal *w = KVS_CONTAINER_OF(work, struct wal, sync_work);

    atomic_store(&w->sync_busy, 0);
    (void)sync_aside(w); /* a failure is logged, and permanent */
}
