/* SPDX-License-Identifier: MIT
 *
 * Leading and following; see the section "replication" in partition.h. The rules R1 to R25 are in
 * replication.md.
 *
 * Recent batches stay in memory for followers; older ones are read from the journal. */
#include <stdatomic.h>

#include "partition_private.h"

/* ---- recent batches -------------------------------------------------------------------------- */

void cache_remove(struct partition *p, struct batch *b)
{
    if (!b->cached) {
        return;
    }
    *(b->newer != NULL ? &b->newer->older : &p->cache_newest) = b->older;
    *(b->older != NULL ? &b->older->newer : &p->cache_oldest) = b->newer;
    p->cache_read = p->cache_read == b ? NULL : p->cache_read;
    b->newer = b->older = NULL;
    b->cached = 0;
    p->cache_bytes -= b->buf.len;
    p->cache_memory -= sizeof *b + b->buf.cap;
}

void cache_cut(struct partition *p, uint64_t offset)
{
    while (p->cache_newest != NULL &&
           p->cache_newest->append.base_offset + p->cache_newest->append.count > offset) {
        struct batch *b = p->cache_newest;

        cache_remove(p, b);
        batch_release(b);
    }
}

static void cache_drop_oldest(struct partition *p)
{
    struct batch *b = p->cache_oldest;

    cache_remove(p, b);
    batch_release(b);
}

/* Frees the oldest batches that end before `end`, until the others fit into keep_bytes. */
static void cache_trim(struct partition *p, uint64_t keep_bytes, uint64_t end)
{
    while (p->cache_memory > keep_bytes && !p->cache_oldest->in_flight &&
           p->cache_oldest->append.base_offset + p->cache_oldest->append.count <= end) {
        cache_drop_oldest(p);
    }
}

void cache_add(struct partition *p, struct batch *b)
{
    if (p->cache_share != 0) {
        cache_trim(p, 2 * p->cache_share, p->hw);
    }
    b->newer = NULL;
    b->older = p->cache_newest;
    *(b->older != NULL ? &b->older->newer : &p->cache_oldest) = b;
    p->cache_newest = b;
    b->cached = 1;
    p->cache_bytes += b->buf.len;
    p->cache_memory += sizeof *b + b->buf.cap;
    while (p->cache_oldest != NULL && p->cache_bytes > p->conf.cache_bytes &&
           !p->cache_oldest->in_flight) {
        cache_drop_oldest(p);
    }
}

void partition_trim_recent(struct partition *p, uint64_t keep_bytes)
{
    p->cache_share = keep_bytes;
    cache_trim(p, keep_bytes, p->slim_leo < p->hw ? p->slim_leo : p->hw);
}

/* Finds the batch that contains `from`. There may be thousands of batches, so the search begins at
 * the nearer end. */
const struct batch *cache_find(const struct partition *p, uint64_t from)
{
    const struct batch *old = p->cache_oldest, *at = p->cache_newest;

    if (old == NULL || from < old->append.base_offset) {
        return NULL;
    }
    if (p->cache_read != NULL && p->cache_read->append.base_offset <= from) {
        old = p->cache_read;
    }
    if (from - old->append.base_offset < (at->append.base_offset - old->append.base_offset) / 2) {
        while (old->append.base_offset + old->append.count <= from) {
            old = old->newer;
        }
        return old;
    }
    while (at->append.base_offset > from) {
        at = at->older;
    }
    return at;
}

int partition_fetch(struct partition *p, uint64_t from, uint64_t max_bytes, struct kvs_buf *b)
{
    const struct batch *at = p->cache_newest;
    uint64_t end = partition_sealed(p);
    size_t begun = b->len;

    if (at == NULL || from >= at->append.base_offset + at->append.count) {
        return from >= partition_leo(p) || p->open != NULL || at != NULL ? 0 : KVS_ENOTFOUND;
    }
    at = cache_find(p, from);
    if (at == NULL) {
        return KVS_ENOTFOUND;
    }
    for (; at != NULL && at->append.base_offset < end &&
           (b->len == begun || b->len - begun + at->buf.len <= max_bytes);
         at = at->newer) {
        kvs_buf_append(b, at->buf.ptr, at->buf.len);
        p->served = at->append.base_offset + at->append.count > p->served
                        ? at->append.base_offset + at->append.count
                        : p->served;
        if (at->is_continued) {
            break; /* however well it is compressed, it is enough work for one round */
        }
    }
    return b->failed ? KVS_ENOMEM : 0;
}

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

uint64_t partition_leo(const struct partition *p)
{
    return p->long_call != NULL ? long_call_begin(p) : p->leo;
}

uint64_t partition_hw(const struct partition *p)
{
    return p->hw;
}

uint64_t sealed_end(const struct partition *p)
{
    return p->open != NULL ? p->open->append.base_offset : partition_leo(p);
}

/* If the disk was full recently, for any partition, followers get only what this disk has stored.
 * It may refuse the next append, and a replica must not lead if its followers have records that it
 * lacks. */
uint64_t partition_sealed(const struct partition *p)
{
    uint64_t end = sealed_end(p);
    int was_full = p->full_until_ns != 0 ||
                   (p->conf.full_at_ns != NULL &&
                    atomic_load_explicit(p->conf.full_at_ns, memory_order_relaxed) != 0);

    return was_full && p->durable < end ? p->durable : end;
}

int partition_busy(const struct partition *p)
{
    return p->appends_under_way > 0 || p->truncating || p->cut.is_under_way;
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

int partition_readable(const struct partition *p)
{
    return p->durable >= p->recover_end;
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

int append_noop(struct partition *p)
{
    struct record r = {.kind = RECORD_NOOP};
    struct batch *b = ring_reserve(p, 1) != 0 ? NULL : batch_open(p, 128);

    if (b == NULL) {
        return KVS_ENOMEM;
    }
    record_put(&b->buf, &r);
    b->append.count++;
    offsets_push(p, (struct pending){NULL, NULL, NULL});
    return 0;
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

/* Applies a record that changes no item. */
static int apply_nothing(struct partition *p, struct kvs_error *err)
{
    if (ring_reserve(p, 1) != 0) {
        return no_memory(err);
    }
    offsets_push(p, (struct pending){NULL, NULL, NULL});
    return 0;
}

/* Determines the version that a record creates, based on the newest version of its key. Returns 0
 * if nothing changes. */
static int version_of(struct partition *p, const struct record *r, struct item_parts *parts,
                      char room[KVS_KEY_SIZE_MAX])
{
    const struct item *it;

    parts->key = r->key;
    parts->partition_key = r->partition_key;
    if (r->kind == RECORD_PUT) {
        parts->value = r->value;
        parts->content_type = r->content_type;
        parts->indexes = r->indexes;
        parts->expires_at_ms = r->expires_at_ms;
        return 1;
    }
    it = newest_version(p, r->key, r->partition_key);
    if (it == NULL || (it->flags & ITEM_TOMBSTONE) != 0) {
        return 0; /* deleted by a later record, which the snapshot already includes */
    }
    if (r->kind == RECORD_TOUCH) {
        version_parts(p, it, parts, room);
        parts->expires_at_ms = r->expires_at_ms;
    } else {
        parts->tombstone = 1;
    }
    return 1;
}

int record_apply(struct partition *p, const struct record *r, uint32_t epoch, uint64_t offset,
                 struct kvs_error *err)
{
    struct item_parts parts = {0};
    char room[KVS_KEY_SIZE_MAX];
    struct item *fresh;
    int rc;

    if (r->kind == RECORD_ANSWER || r->kind == RECORD_REPLY) {
        return answer_apply(p, r, offset) == 0 ? 0 : no_memory(err);
    }
    if (r->kind == RECORD_TRACES) { /* B9: they stay even if the record is rolled back */
        rc = traces_load(p, r->answers);
        if (rc == KVS_ECORRUPT) {
            return kvs_err(err, KVS_EFORMAT, "the traces in a batch cannot be decoded");
        }
        return rc != 0 ? no_memory(err) : apply_nothing(p, err);
    }
    times_note(p, &r->origin);
    if (r->kind == RECORD_NOOP || !version_of(p, r, &parts, room)) {
        return apply_nothing(p, err);
    }
    parts.epoch = epoch;
    parts.offset = offset;
    p->work++;
    fresh = item_make(p, &parts);
    if (fresh == NULL) {
        return no_memory(err);
    }
    /* Keys that an index cannot store are left out, as they were when the item was written. */
    rc = secondaries_add(p, fresh, NULL);
    if (rc == 0) {
        rc = version_apply(p, fresh);
        if (rc != 0) {
            secondaries_remove(p, fresh);
        }
    }
    if (rc != 0) {
        item_discard(p, fresh);
        return no_memory(err);
    }
    return 0;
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
