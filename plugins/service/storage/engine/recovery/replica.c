/* SPDX-License-Identifier: MIT
 *
 * Leading and following; see the section "replication" in partition.h. The rules R1 to R27 are in
 * replication.md. */
#include "recovery/recovery.h"

/* ---- roles ----------------------------------------------------------------------------------- */

static void memory_truncate(struct partition *p, uint64_t offset)
{
    KVS_DASSERT(p->host, "R10", offset >= p->items.hw);
    waiters_lose(&p->log, offset);
    log_truncate(&p->log, offset);
}

void partition_replicated_set(struct partition *p, uint32_t replicated)
{
    if (p->conf.replicated != replicated) {
        long_call_stop(p, KVS_ENOTLEADER);
    }
    if (p->conf.replicated && !replicated) {
        p->conf.replicated = p->log.refuse_all = p->log.is_on_probation = 0;
        cache_cut(&p->log, 0);
        /* The journal truncates before it stores later appends. So remove the truncated records
         * from memory now, before anything is appended. */
        if (p->log.truncating) {
            memory_truncate(p, p->log.truncate_to);
            p->log.truncate_to = UINT64_MAX;
        }
        waiters_lose(&p->log,
                     UINT64_MAX); /* no other replica can still commit the truncated records */
        commit_to(&p->log, p->items.durable); /* no other replica has to confirm these records */
    }
    p->conf.replicated = replicated;
}

void partition_built(struct partition *p)
{
    offsets_set_durable(&p->items, p->items.leo);
}

/* Removes records that the journal has refused, before a new epoch begins. Followers that have
 * these records truncate them. If the disk was full, accepts writes again, because there may be
 * space now. */
static void forget_refused(struct partition *p)
{
    if (p->log.appends_under_way == 0 && p->items.leo > p->items.durable) {
        log_truncate(&p->log, p->items.durable);
        fail_waiters(&p->log, p->items.durable, KVS_ENOTLEADER);
    }
    if (p->log.failed == KVS_ENOSPC) {
        p->log.failed = 0;
    }
}

int partition_lead(struct partition *p, uint32_t epoch)
{
    uint32_t former = p->conf.leader_epoch;
    int rc;

    if (p->log.role == PARTITION_LEADER && former == epoch) {
        return 0;
    }
    long_call_stop(p, KVS_ENOTLEADER);
    confirmations_fail(&p->log);
    holds_wake(p); /* T3 */
    times_lead(p);
    if (p->log.open != NULL) {
        batch_seal(&p->log); /* these records belong to the previous epoch */
    }
    if (p->conf.replicated && log_is_busy(&p->log)) {
        /* Appends are in progress. Refuse writes until they are complete; otherwise there might
         * always be new ones. */
        partition_follow(p, former);
        return KVS_EBUSY;
    }
    forget_refused(p);
    if (unit_is_open(&p->log)) {
        waiters_lose(&p->log, unit_begin(&p->log, p->items.leo));
        unit_abandon(&p->log, unit_begin(&p->log, p->items.leo));
    }
    if (p->conf.replicated &&
        p->log.cut.is_owed) { /* followers must not read it from the journal */
        partition_follow(p, former);
        (void)unit_cut(&p->log);
        return KVS_EBUSY;
    }
    KVS_DASSERT(p->host, "R19", !unit_is_open(&p->log));
    rc = epoch_note(&p->log, epoch, p->items.leo);
    if (rc != 0) {
        return rc;
    }
    p->conf.leader_epoch = epoch;
    p->log.epoch_start = p->items.leo;
    p->log.served = p->items.durable;
    p->log.told = 0;
    p->log.are_all_compared = 0;
    if (p->conf.replicated) {
        rc = append_noop(&p->log); /* R11: each epoch starts with an empty record */
    }
    if (rc != 0) {
        p->conf.leader_epoch = former;
        epochs_truncate(&p->log, p->items.leo);
        return rc;
    }
    /* R11: nothing of this epoch is committed yet. */
    KVS_ASSERT(p->host, !p->conf.replicated || (p->items.hw <= p->log.epoch_start &&
                                                p->log.epoch_start < p->items.leo));
    p->log.role = PARTITION_LEADER;
    return 0;
}

void partition_epoch_retry(struct partition *p)
{
    if (p->log.role == PARTITION_LEADER && p->items.leo == p->log.epoch_start &&
        p->log.failed == 0 && !p->log.closing) {
        (void)append_noop(&p->log); /* otherwise at the next call */
    }
}

static void step_down(struct partition *p, uint32_t role)
{
    long_call_stop(p, KVS_ENOTLEADER);
    if (p->log.role == PARTITION_LEADER) {
        uint64_t sealed = sealed_end(&p->log);

        open_undo(&p->log);
        fail_waiters(&p->log, sealed, KVS_EUNREACHABLE);
        forget_refused(p);
        partition_wake(p);
    }
    if (role == PARTITION_IDLE) {
        waiters_end(&p->log, KVS_ENOTLEADER);
    }
    p->log.refuse_all = 0;
    p->log.role = role;
    confirmations_fail(&p->log);
}

void partition_follow(struct partition *p, uint32_t epoch)
{
    step_down(p, PARTITION_FOLLOWER);
    p->conf.leader_epoch = epoch;
}

void partition_idle(struct partition *p)
{
    step_down(p, PARTITION_IDLE);
}

/* ---- following ------------------------------------------------------------------------------- */

static int no_memory(struct kvs_error *err)
{
    return kvs_err(err, KVS_ENOMEM, "replicate: out of memory");
}

static int apply_batch(struct partition *p, const struct kvs_batch_header *h,
                       struct kvs_slice payload, uint32_t *ret_adds, struct kvs_error *err)
{
    struct kvs_slice raw = payload;
    uint64_t leo = p->items.leo, begun = p->items.work;
    char *owned;
    int rc = batch_unpack(&p->log, h, &raw, &owned, err);

    if (rc == 0) {
        rc = replay_records(p, h, raw, ret_adds, err);
    }
    kvs_free(p->host, &storage_batches, owned, (size_t)h->raw_size + 1);
    p->log.written += p->items.work - begun;
    if (rc != 0) {
        roll_back(&p->log, leo);
    }
    return rc;
}

static int replicate_one(struct partition *p, struct kvs_slice bytes,
                         const struct kvs_batch_header *h, struct kvs_slice payload,
                         struct kvs_error *err)
{
    struct batch *b;
    int rc;

    if (h->stream != p->conf.stream || h->base_offset != p->items.leo ||
        h->leader_epoch > p->conf.leader_epoch || h->leader_epoch < log_last_epoch(&p->log)) {
        return kvs_err(err, KVS_ECONFLICT,
                       "a batch of the leader (offset %llu, epoch %u) does not follow this log "
                       "(offset %llu, epoch %u)",
                       (unsigned long long)h->base_offset, h->leader_epoch,
                       (unsigned long long)p->items.leo, log_last_epoch(&p->log));
    }
    if (h->base_offset < p->log.recover_end && h->leader_epoch > p->recovery.epoch) {
        return kvs_err(err, KVS_ESTATE,
                       "an unclean election has discarded records that this replica contains, so "
                       "it must be rebuilt");
    }
    b = batch_new(&p->log);
    if (b == NULL || kvs_buf_reserve(&b->buf, h->total_size) == NULL ||
        epoch_note(&p->log, h->leader_epoch, h->base_offset) != 0) {
        if (b != NULL) {
            b->buf.failed = 0;
            batch_release(b);
        }
        return no_memory(err);
    }
    rc = apply_batch(p, h, payload, &b->adds, err);
    if (rc != 0) {
        epochs_truncate(&p->log, h->base_offset);
        batch_release(b);
        return rc;
    }
    kvs_buf_append(&b->buf, bytes.ptr, h->total_size);
    b->append.base_offset = h->base_offset;
    b->append.count = h->count;
    b->is_continued = (h->flags & KVS_BATCH_CONTINUED) != 0;
    batch_append(&p->log, b);
    return 0;
}

int partition_replicate(struct partition *p, struct kvs_slice batches, struct kvs_error *err)
{
    while (batches.len > 0) {
        struct kvs_batch_header h;
        struct kvs_slice payload;
        int rc;

        if (p->log.role != PARTITION_FOLLOWER || p->log.closing || p->log.failed != 0) {
            return kvs_err(err, p->log.failed != 0 ? KVS_EFAILED : KVS_ESTATE,
                           "this replica accepts no records: it is not a follower, is closing, "
                           "or has failed");
        }
        rc = kvs_batch_open(batches, &h, &payload, err);
        if (rc == 0) {
            rc = replicate_one(p, batches, &h, payload, err);
        }
        if (rc != 0) {
            return rc;
        }
        batches.ptr += h.total_size;
        batches.len -= h.total_size;
    }
    return 0;
}

/* Called after an attempt to truncate the journal. If it succeeded, removes the records from
 * memory, too. If it failed because the disk is full, the leader will send the same response again,
 * which leads to another attempt. */
static void on_truncated(struct kvs_snapshot_step *step, int rc)
{
    struct partition *p = KVS_CONTAINER_OF(step, struct partition, log.truncate);

    p->log.truncating = 0;
    /* UINT64_MAX: partition_replicated_set has already removed the records from memory. */
    if (p->log.truncate_to == UINT64_MAX) {
        p->log.failed = rc != 0 && p->log.failed == 0 ? rc : p->log.failed;
    } else if (rc == 0) {
        memory_truncate(p, p->log.truncate_to);
    } else if (rc != KVS_ENOSPC && p->log.failed == 0) {
        p->log.failed = rc; /* only a restart shows whether the journal was truncated */
    }
    p->conf.on_progress(p->conf.on_progress_arg);
    close_check(&p->log);
}

int partition_truncate(struct partition *p, uint64_t offset)
{
    int rc;

    if (p->log.appends_under_way > 0 || p->log.open != NULL || p->log.truncating) {
        return KVS_EBUSY;
    }
    if (offset < p->items.hw) {
        return KVS_ESTATE;
    }
    if (offset >= p->items.leo) {
        return 0;
    }
    p->log.truncate = (struct kvs_snapshot_step){.cb = on_truncated};
    rc = p->conf.persistence->truncate == NULL
             ? KVS_ENOTSUP
             : p->conf.persistence->truncate(p->conf.persistence_self, p->conf.stream, offset,
                                             &p->log.truncate);
    if (rc == 0) {
        p->log.truncating = 1;
        p->log.truncate_to = offset;
    }
    return rc;
}
