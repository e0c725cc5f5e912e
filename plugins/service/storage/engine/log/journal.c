/* SPDX-License-Identifier: MIT
 *
 * Passes sealed batches to the journal, and acts on its results. */
#include <stdatomic.h>

#include "partition_private.h"

static void on_appended(struct kvs_append *append, int rc);

/* Whether the journal should store batches of this partition even on a full disk, for a while. */
static int is_copy(const struct partition *p)
{
    const struct kvs_persistence_ops *journal = p->conf.persistence;

    return p->role == PARTITION_FOLLOWER && journal->is_full != NULL;
}

static uint32_t frees_of(const struct partition *p, const struct batch *b)
{
    if (b->append.base_offset < p->superseded_end && journal_inherits(p->conf.persistence)) {
        return KVS_APPEND_HISTORY;
    }
    return !b->adds ? 1 : is_copy(p) ? KVS_APPEND_COPY : 0;
}

static int journal_append(const struct partition *p, struct kvs_append *append)
{
    const struct kvs_persistence_ops *journal = p->conf.persistence;

    if (p->conf.limits.syncs_later && journal->append_unsynced != NULL) {
        return journal->append_unsynced(p->conf.persistence_self, append);
    }
    return journal->append(p->conf.persistence_self, append);
}

void batch_append(struct partition *p, struct batch *b)
{
    int rc;

    b->append.cb = on_appended;
    b->append.batch = kvs_buf_slice(&b->buf);
    b->in_flight = 1;
    b->append.frees = frees_of(p, b);
    units_note(p, b->append.base_offset, b->append.count, b->is_continued);
    p->appends_under_way++;
    (void)atomic_fetch_add_explicit(&p->conf.account->flight, b->append.batch.len,
                                    memory_order_relaxed);
    partition_post(p);
    b->next = p->flight;
    p->flight = b;
    if (b->codec_rc != 0) {
        on_appended(&b->append, b->codec_rc);
        return;
    }
    if (p->conf.replicated || p->followed > 0) {
        cache_add(p, b);
    }
    if (p->conf.replicated) {
        /* Followers can fetch the batch now, and write it at the same time as this replica. */
        p->conf.on_progress(p->conf.on_progress_arg);
    }
    rc = unit_cut(p);
    rc = rc != 0 ? rc : journal_append(p, &b->append);
    if (rc != 0) {
        on_appended(&b->append, rc);
    }
}

/* Called when the journal has refused a batch. Discards it and everything after it, including the
 * open batch. */
static void undo_from(struct partition *p, uint64_t offset, int rc)
{
    uint64_t begin = unit_begin(p, offset);

    KVS_ASSERT(p->host, p->role != PARTITION_LEADER || offset >= p->hw); /* R1 */
    p->told = p->leo > p->told ? p->leo : p->told;
    if (begin < offset && p->role == PARTITION_LEADER) {
        unit_abandon(p, begin);
    } else {
        log_truncate(p, offset);
    }
    /* On a follower, these are writes from the time when it led. The new leader may have their
     * records, so their outcome is unknown. */
    fail_waiters(p, offset, p->role == PARTITION_FOLLOWER ? KVS_ENOTLEADER : rc);
}

static void flight_remove(struct partition *p, struct batch *b)
{
    struct batch **at = &p->flight;

    while (*at != b) {
        at = &(*at)->next;
    }
    *at = b->next;
    p->appends_under_way--;
    (void)atomic_fetch_sub_explicit(&p->conf.account->flight, b->append.batch.len,
                                    memory_order_relaxed);
}

static void note_full(struct partition *p, int rc)
{
    p->full_until_ns = rc == KVS_ENOSPC ? kvs_mono_ns(p->host) + FULL_MS * UINT64_C(1000000) : 0;
    if (rc == KVS_ENOSPC && p->conf.full_at_ns != NULL) {
        atomic_store_explicit(p->conf.full_at_ns, kvs_mono_ns(p->host), memory_order_relaxed);
    }
}

/* Deletes do not prove that there is room, since they succeed on a full disk. */
static void note_room(struct partition *p)
{
    p->full_until_ns = 0;
    if (p->conf.full_at_ns != NULL &&
        atomic_load_explicit(p->conf.full_at_ns, memory_order_relaxed) != 0) {
        atomic_store_explicit(p->conf.stored_at_ns, kvs_mono_ns(p->host), memory_order_relaxed);
    }
}

uint64_t full_until(const struct partition *p)
{
    uint64_t stored_ns;

    if (p->full_until_ns == 0 || p->conf.stored_at_ns == NULL ||
        kvs_mono_ns(p->host) < p->full_until_ns) {
        return p->full_until_ns;
    }
    stored_ns = atomic_load_explicit(p->conf.stored_at_ns, memory_order_relaxed);
    return stored_ns + FULL_MS * UINT64_C(1000000) > p->full_until_ns ? 0 : p->full_until_ns;
}

int disk_is_full(const struct partition *p)
{
    uint64_t at_ns = p->conf.full_at_ns == NULL
                         ? 0
                         : atomic_load_explicit(p->conf.full_at_ns, memory_order_relaxed);
    uint64_t until_ns = at_ns == 0 ? p->full_until_ns : at_ns + FULL_MS * UINT64_C(1000000);

    return (KVS_UNLIKELY(until_ns != 0) && kvs_mono_ns(p->host) < until_ns) ||
           (p->followers_are_full && p->conf.replicated);
}

void partition_followers_full(struct partition *p, uint32_t are_full)
{
    p->followers_are_full = are_full;
}

int disk_is_behind(const struct partition *p)
{
    return atomic_load_explicit(&p->conf.account->flight, memory_order_relaxed) > FLIGHT_BYTES_MAX;
}

static void on_appended(struct kvs_append *append, int rc)
{
    struct batch *b = (struct batch *)append;
    struct partition *p = b->p;

    flight_remove(p, b);
    b->in_flight = 0;
    if (!b->undone && rc != 0) {
        event_append_failed(p);
    }
    if (!b->undone) {
        if (rc == 0) {
            p->journaled_bytes += append->batch.len;
            if (b->adds) {
                note_room(p);
            }
            durable_to(p, append->base_offset + append->count);
        } else if (p->conf.replicated && p->role == PARTITION_LEADER &&
                   (append->base_offset < p->served ||
                    partition_within_unit(p, append->base_offset))) {
            /* Followers have these records, so their offsets must not be used again, and this
             * replica can no longer lead. Setting `failed` makes the service give up the
             * leadership. The outcome of the writes is unknown. */
            cache_remove(p, b);
            /* The open batch follows the records that failed, and the log must not have a gap. */
            open_undo(p);
            p->failed = p->failed != 0 ? p->failed : rc == KVS_ENOMEM ? KVS_ENOSPC : rc;
            note_full(p, rc);
            fail_waiters(p, append->base_offset, KVS_ENOTLEADER);
        } else {
            cache_remove(p, b);
            if (rc != KVS_ENOSPC && rc != KVS_ENOMEM) {
                p->failed = rc == KVS_ESTATE || rc == KVS_ECANCELED ? rc : KVS_EFAILED;
            }
            note_full(p, rc);
            undo_from(p, append->base_offset, rc == KVS_ENOMEM ? KVS_ENOSPC : rc);
        }
    }
    if (rc != 0 && p->conf.replicated) {
        p->conf.on_progress(p->conf.on_progress_arg); /* a follower requests the batch again */
    }
    batch_release(b);
    close_check(p);
}
