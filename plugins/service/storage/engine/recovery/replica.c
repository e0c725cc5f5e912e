/* SPDX-License-Identifier: MIT
 *
 * Leading and following; see the section "replication" in partition.h. The rules R1 to R25 are in
 * replication.md. */
#include "partition_private.h"

/* ---- roles ----------------------------------------------------------------------------------- */

uint32_t partition_role(const struct partition *p)
{
    return p->role;
}

static void memory_truncate(struct partition *p, uint64_t offset)
{
    KVS_DASSERT(p->host, "R10", offset >= p->hw);
    waiters_lose(p, offset);
    log_truncate(p, offset);
}

void partition_replicated_set(struct partition *p, uint32_t replicated)
{
    if (p->conf.replicated != replicated) {
        long_call_stop(p, KVS_ENOTLEADER);
    }
    if (p->conf.replicated && !replicated) {
        p->conf.replicated = p->refuse_all = p->is_on_probation = 0;
        cache_cut(p, 0);
        /* The journal truncates before it stores later appends. So remove the truncated records
         * from memory now, before anything is appended. */
        if (p->truncating) {
            memory_truncate(p, p->truncate_to);
            p->truncate_to = UINT64_MAX;
        }
        waiters_lose(p, UINT64_MAX); /* no other replica can still commit the truncated records */
        commit_to(p, p->durable);    /* no other replica has to confirm these records */
    }
    p->conf.replicated = replicated;
}

uint64_t partition_hw(const struct partition *p)
{
    return p->hw;
}

int partition_failed(const struct partition *p)
{
    return p->failed;
}

uint64_t partition_durable(const struct partition *p)
{
    return p->durable;
}

void partition_built(struct partition *p)
{
    offsets_set_durable(p, p->leo);
}

uint64_t partition_epoch_start(const struct partition *p)
{
    return p->epoch_start;
}

void partition_refuse_all(struct partition *p, uint32_t refuse)
{
    p->refuse_all = refuse;
}

void partition_compared(struct partition *p, uint32_t are_all_compared)
{
    p->are_all_compared = are_all_compared;
}

void partition_probation_set(struct partition *p, uint32_t is_on_probation)
{
    p->is_on_probation = is_on_probation;
}

void partition_hw_set(struct partition *p, uint64_t hw)
{
    commit_to(p, hw < p->durable ? hw : p->durable);
}

/* Removes records that the journal has refused, before a new epoch begins. Followers that have
 * these records truncate them. If the disk was full, accepts writes again, because there may be
 * space now. */
static void forget_refused(struct partition *p)
{
    if (p->appends_under_way == 0 && p->leo > p->durable) {
        log_truncate(p, p->durable);
        fail_waiters(p, p->durable, KVS_ENOTLEADER);
    }
    if (p->failed == KVS_ENOSPC) {
        p->failed = 0;
    }
}

int partition_lead(struct partition *p, uint32_t epoch)
{
    uint32_t former = p->conf.leader_epoch;
    int rc;

    if (p->role == PARTITION_LEADER && former == epoch) {
        return 0;
    }
    long_call_stop(p, KVS_ENOTLEADER);
    confirmations_fail(p);
    holds_wake(p); /* T3 */
    times_lead(p);
    if (p->open != NULL) {
        batch_seal(p); /* these records belong to the previous epoch */
    }
    if (p->conf.replicated && partition_busy(p)) {
        /* Appends are in progress. Refuse writes until they are complete; otherwise there might
         * always be new ones. */
        partition_follow(p, former);
        return KVS_EBUSY;
    }
    forget_refused(p);
    if (unit_is_open(p)) {
        waiters_lose(p, unit_begin(p, p->leo));
        unit_abandon(p, unit_begin(p, p->leo));
    }
    if (p->conf.replicated && p->cut.is_owed) { /* followers must not read it from the journal */
        partition_follow(p, former);
        (void)unit_cut(p);
        return KVS_EBUSY;
    }
    KVS_DASSERT(p->host, "R19", !unit_is_open(p));
    rc = epoch_note(p, epoch, p->leo);
    if (rc != 0) {
        return rc;
    }
    p->conf.leader_epoch = epoch;
    p->epoch_start = p->leo;
    p->served = p->durable;
    p->told = 0;
    p->are_all_compared = 0;
    if (p->conf.replicated) {
        rc = append_noop(p); /* R11: each epoch starts with an empty record */
    }
    if (rc != 0) {
        p->conf.leader_epoch = former;
        epochs_truncate(p, p->leo);
        return rc;
    }
    /* R11: nothing of this epoch is committed yet. */
    KVS_ASSERT(p->host,
               !p->conf.replicated || (p->hw <= p->epoch_start && p->epoch_start < p->leo));
    p->role = PARTITION_LEADER;
    return 0;
}

void partition_epoch_retry(struct partition *p)
{
    if (p->role == PARTITION_LEADER && p->leo == p->epoch_start && p->failed == 0 && !p->closing) {
        (void)append_noop(p); /* otherwise at the next call */
    }
}

static void step_down(struct partition *p, uint32_t role)
{
    long_call_stop(p, KVS_ENOTLEADER);
    if (p->role == PARTITION_LEADER) {
        uint64_t sealed = sealed_end(p);

        open_undo(p);
        fail_waiters(p, sealed, KVS_EUNREACHABLE);
        forget_refused(p);
        partition_wake(p);
    }
    if (role == PARTITION_IDLE) {
        waiters_end(p, KVS_ENOTLEADER);
    }
    p->refuse_all = 0;
    p->role = role;
    confirmations_fail(p);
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
    uint64_t leo = p->leo, begun = p->work;
    char *owned;
    int rc = batch_unpack(p, h, &raw, &owned, err);

    if (rc == 0) {
        rc = replay_records(p, h, raw, ret_adds, err);
    }
    kvs_free(p->host, &storage_batches, owned, (size_t)h->raw_size + 1);
    p->written += p->work - begun;
    if (rc != 0) {
        roll_back(p, leo);
    }
    return rc;
}

static int replicate_one(struct partition *p, struct kvs_slice bytes,
                         const struct kvs_batch_header *h, struct kvs_slice payload,
                         struct kvs_error *err)
{
    struct batch *b;
    int rc;

    if (h->stream != p->conf.stream || h->base_offset != p->leo ||
        h->leader_epoch > p->conf.leader_epoch || h->leader_epoch < partition_last_epoch(p)) {
        return kvs_err(err, KVS_ECONFLICT,
                       "a batch of the leader (offset %llu, epoch %u) does not follow this log "
                       "(offset %llu, epoch %u)",
                       (unsigned long long)h->base_offset, h->leader_epoch,
                       (unsigned long long)p->leo, partition_last_epoch(p));
    }
    if (h->base_offset < p->recover_end && h->leader_epoch > p->recover_epoch) {
        return kvs_err(err, KVS_ESTATE,
                       "an unclean election has discarded records that this replica contains, so "
                       "it must be rebuilt");
    }
    b = batch_new(p);
    if (b == NULL || kvs_buf_reserve(&b->buf, h->total_size) == NULL ||
        epoch_note(p, h->leader_epoch, h->base_offset) != 0) {
        if (b != NULL) {
            b->buf.failed = 0;
            batch_release(b);
        }
        return no_memory(err);
    }
    rc = apply_batch(p, h, payload, &b->adds, err);
    if (rc != 0) {
        epochs_truncate(p, h->base_offset);
        batch_release(b);
        return rc;
    }
    kvs_buf_append(&b->buf, bytes.ptr, h->total_size);
    b->append.base_offset = h->base_offset;
    b->append.count = h->count;
    b->is_continued = (h->flags & KVS_BATCH_CONTINUED) != 0;
    batch_append(p, b);
    return 0;
}

int partition_replicate(struct partition *p, struct kvs_slice batches, struct kvs_error *err)
{
    while (batches.len > 0) {
        struct kvs_batch_header h;
        struct kvs_slice payload;
        int rc;

        if (p->role != PARTITION_FOLLOWER || p->closing || p->failed != 0) {
            return kvs_err(err, p->failed != 0 ? KVS_EFAILED : KVS_ESTATE,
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
    struct partition *p = KVS_CONTAINER_OF(step, struct partition, truncate);

    p->truncating = 0;
    /* UINT64_MAX: partition_replicated_set has already removed the records from memory. */
    if (p->truncate_to == UINT64_MAX) {
        p->failed = rc != 0 && p->failed == 0 ? rc : p->failed;
    } else if (rc == 0) {
        memory_truncate(p, p->truncate_to);
    } else if (rc != KVS_ENOSPC && p->failed == 0) {
        p->failed = rc; /* only a restart shows whether the journal was truncated */
    }
    p->conf.on_progress(p->conf.on_progress_arg);
    close_check(p);
}

int partition_truncate(struct partition *p, uint64_t offset)
{
    int rc;

    if (p->appends_under_way > 0 || p->open != NULL || p->truncating) {
        return KVS_EBUSY;
    }
    if (offset < p->hw) {
        return KVS_ESTATE;
    }
    if (offset >= p->leo) {
        return 0;
    }
    p->truncate = (struct kvs_snapshot_step){.cb = on_truncated};
    rc = p->conf.persistence->truncate == NULL
             ? KVS_ENOTSUP
             : p->conf.persistence->truncate(p->conf.persistence_self, p->conf.stream, offset,
                                             &p->truncate);
    if (rc == 0) {
        p->truncating = 1;
        p->truncate_to = offset;
    }
    return rc;
}
