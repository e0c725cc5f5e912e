/* SPDX-License-Identifier: MIT
 *
 * Passes sealed batches to the journal, and acts on its results. */
#include <stdatomic.h>

#include "log/log.h"

static void on_appended(struct kvs_append *append, int rc);

/* Whether the journal should store batches of this partition even on a full disk, for a while. */
static int is_copy(const struct log *log)
{
    const struct kvs_persistence_ops *journal = log->conf->persistence;

    return log->role == PARTITION_FOLLOWER && journal->is_full != NULL;
}

static uint32_t frees_of(const struct log *log, const struct batch *b)
{
    if (b->append.base_offset < log->superseded_end && journal_inherits(log->conf->persistence)) {
        return KVS_APPEND_HISTORY;
    }
    return !b->adds ? 1 : is_copy(log) ? KVS_APPEND_COPY : 0;
}

static int journal_append(const struct log *log, struct kvs_append *append)
{
    const struct kvs_persistence_ops *journal = log->conf->persistence;

    if (log->conf->limits.syncs_later && journal->append_unsynced != NULL) {
        return journal->append_unsynced(log->conf->persistence_self, append);
    }
    return journal->append(log->conf->persistence_self, append);
}

void batch_append(struct log *log, struct batch *b)
{
    int rc;

    KVS_ASSERT(log->host, !b->in_flight && b != log->open);
    KVS_ASSERT(log->host, !log->is_occupied);
    b->append.cb = on_appended;
    b->append.batch = kvs_buf_slice(&b->buf);
    b->in_flight = 1;
    b->append.frees = frees_of(log, b);
    units_note(log, b->append.base_offset, b->append.count, b->is_continued);
    log->appends_under_way++;
    (void)atomic_fetch_add_explicit(&log->conf->account->flight, b->append.batch.len,
                                    memory_order_relaxed);
    items_post(log->items);
    b->next = log->flight;
    log->flight = b;
    if (b->codec_rc != 0) {
        on_appended(&b->append, b->codec_rc);
        return;
    }
    if (log->conf->replicated || log->followed > 0) {
        cache_add(log, b);
    }
    if (log->conf->replicated) {
        /* Followers can fetch the batch now, and write it at the same time as this replica. */
        log->conf->on_progress(log->conf->on_progress_arg);
    }
    rc = unit_cut(log);
    rc = rc != 0 ? rc : journal_append(log, &b->append);
    if (rc != 0) {
        on_appended(&b->append, rc);
    }
}

/* Called when the journal has refused a batch. Discards it and everything after it, including the
 * open batch. */
static void undo_from(struct log *log, uint64_t offset, int rc)
{
    uint64_t begin = unit_begin(log, offset);

    KVS_ASSERT(log->host, log->role != PARTITION_LEADER || offset >= log->items->hw); /* R1 */
    log->told = log->items->leo > log->told ? log->items->leo : log->told;
    if (begin < offset && log->role == PARTITION_LEADER) {
        unit_abandon(log, begin);
    } else {
        log_truncate(log, offset);
    }
    /* On a follower, these are writes from the time when it led. The new leader may have their
     * records, so their outcome is unknown. */
    fail_waiters(log, offset, log->role == PARTITION_FOLLOWER ? KVS_ENOTLEADER : rc);
}

static void flight_remove(struct log *log, struct batch *b)
{
    struct batch **at = &log->flight;

    while (*at != b) {
        at = &(*at)->next;
    }
    *at = b->next;
    log->appends_under_way--;
    (void)atomic_fetch_sub_explicit(&log->conf->account->flight, b->append.batch.len,
                                    memory_order_relaxed);
}

static void note_full(struct log *log, int rc)
{
    log->full_until_ns =
        rc == KVS_ENOSPC ? kvs_mono_ns(log->host) + FULL_MS * UINT64_C(1000000) : 0;
    if (rc == KVS_ENOSPC && log->conf->full_at_ns != NULL) {
        atomic_store_explicit(log->conf->full_at_ns, kvs_mono_ns(log->host), memory_order_relaxed);
    }
}

/* Deletes do not prove that there is room, since they succeed on a full disk. */
static void note_room(struct log *log)
{
    log->full_until_ns = 0;
    if (log->conf->full_at_ns != NULL &&
        atomic_load_explicit(log->conf->full_at_ns, memory_order_relaxed) != 0) {
        atomic_store_explicit(log->conf->stored_at_ns, kvs_mono_ns(log->host),
                              memory_order_relaxed);
    }
}

uint64_t full_until(const struct log *log)
{
    uint64_t stored_ns;

    if (log->full_until_ns == 0 || log->conf->stored_at_ns == NULL ||
        kvs_mono_ns(log->host) < log->full_until_ns) {
        return log->full_until_ns;
    }
    stored_ns = atomic_load_explicit(log->conf->stored_at_ns, memory_order_relaxed);
    return stored_ns + FULL_MS * UINT64_C(1000000) > log->full_until_ns ? 0 : log->full_until_ns;
}

int disk_is_full(const struct log *log)
{
    uint64_t at_ns = log->conf->full_at_ns == NULL
                         ? 0
                         : atomic_load_explicit(log->conf->full_at_ns, memory_order_relaxed);
    uint64_t until_ns = at_ns == 0 ? log->full_until_ns : at_ns + FULL_MS * UINT64_C(1000000);

    return (KVS_UNLIKELY(until_ns != 0) && kvs_mono_ns(log->host) < until_ns) ||
           (log->followers_are_full && log->conf->replicated);
}

int disk_is_behind(const struct log *log)
{
    return atomic_load_explicit(&log->conf->account->flight, memory_order_relaxed) >
           FLIGHT_BYTES_MAX;
}

static void on_appended(struct kvs_append *append, int rc)
{
    struct batch *b = (struct batch *)append;
    struct log *log = b->log;

    flight_remove(log, b);
    b->in_flight = 0;
    if (!b->undone && rc != 0) {
        event_append_failed(log);
    }
    if (!b->undone) {
        if (rc == 0) {
            log->journaled_bytes += append->batch.len;
            if (b->adds) {
                note_room(log);
            }
            durable_to(log, append->base_offset + append->count);
        } else if (log->conf->replicated && log->role == PARTITION_LEADER &&
                   (append->base_offset < log->served ||
                    log_within_unit(log, append->base_offset))) {
            /* Followers have these records, so their offsets must not be used again, and this
             * replica can no longer lead. Setting `failed` makes the service give up the
             * leadership. The outcome of the writes is unknown. */
            cache_remove(log, b);
            /* The open batch follows the records that failed, and the log must not have a gap. */
            open_undo(log);
            log->failed = log->failed != 0 ? log->failed : rc == KVS_ENOMEM ? KVS_ENOSPC : rc;
            note_full(log, rc);
            fail_waiters(log, append->base_offset, KVS_ENOTLEADER);
        } else {
            cache_remove(log, b);
            if (rc != KVS_ENOSPC && rc != KVS_ENOMEM) {
                log->failed = rc == KVS_ESTATE || rc == KVS_ECANCELED ? rc : KVS_EFAILED;
            }
            note_full(log, rc);
            undo_from(log, append->base_offset, rc == KVS_ENOMEM ? KVS_ENOSPC : rc);
        }
    }
    if (rc != 0 && log->conf->replicated) {
        log->conf->on_progress(
            log->conf->on_progress_arg); /* a follower requests the batch again */
    }
    batch_release(b);
    close_check(log);
}
