/* SPDX-License-Identifier: MIT
 *
 * Passes batches of records to the journal and then commits them or rolls them back; see
 * partition_private.h. */
#include <stdatomic.h>

#include "partition_private.h"

/* Of one write: its operations, its response and a note. */
#define RECORDS_OF_ONE_MAX (KVS_BATCH_OPERATION_COUNT_MAX + 2)

static void on_seal(struct kvs_task *task);
static void on_appended(struct kvs_append *append, int rc);
static void durable_to(struct partition *p, uint64_t end);

/* ---- buffers --------------------------------------------------------------------------------- */

struct batch *batch_new(struct partition *p)
{
    struct batch *b = p->spare;

    if (b != NULL) {
        p->spare = NULL;
        kvs_buf_clear(&b->buf);
    } else {
        b = kvs_calloc(p->host, &storage_batches, sizeof *b);
        if (b == NULL) {
            return NULL;
        }
        b->p = p;
        kvs_buf_init(&b->buf, p->host, &storage_batches);
    }
    b->append = (struct kvs_append){.cb = on_appended, .stream = p->conf.stream};
    b->adds = b->undone = b->expires = b->is_continued = b->may_wait = 0;
    b->newer = b->older = NULL;
    b->in_flight = b->cached = 0;
    b->codec_rc = 0;
    b->time_max_ms = 0;
    return b;
}

static void batch_free(struct batch *b)
{
    if (b != NULL) {
        kvs_buf_fini(&b->buf);
        kvs_free(b->p->host, &storage_batches, b, sizeof *b);
    }
}

void batch_release(struct batch *b)
{
    struct partition *p = b->p;

    if (b->in_flight || b->cached) {
        return;
    }
    if (p->spare == NULL && b->buf.cap <= SPARE_BATCH_SIZE) {
        p->spare = b;
        return;
    }
    batch_free(b);
}

void partition_slim(struct partition *p)
{
    if (p->followed > 0 && --p->followed == 0 && !p->conf.replicated) {
        cache_cut(p, 0);
    }
    if (p->leo == p->slim_leo) {
        batch_free(p->spare);
        p->spare = NULL;
    }
    ring_slim(p);
    p->slim_leo = p->leo;
}

void batches_free(struct partition *p)
{
    cache_cut(p, 0);
    batch_free(p->open);
    batch_free(p->spare);
    p->open = p->spare = NULL;
}

struct batch *batch_begin(struct partition *p)
{
    struct batch *b = epoch_note(p, p->conf.leader_epoch, p->leo) != 0 ? NULL : batch_new(p);

    if (b == NULL) {
        return NULL;
    }
    if (kvs_buf_reserve(&b->buf, KVS_BATCH_HEADER_SIZE) == NULL) {
        batch_release(b);
        return NULL;
    }
    b->buf.len = KVS_BATCH_HEADER_SIZE;
    b->append.base_offset = p->leo;
    return b;
}

static void seal_arm(struct partition *p)
{
    if (!p->seal_armed) {
        p->seal_armed = 1;
        p->seal_task.run = on_seal;
        seal_soon(p);
    }
}

void batch_hurry(struct partition *p)
{
    if (p->open != NULL && p->open->may_wait) {
        p->open->may_wait = 0;
        seal_arm(p);
    }
}

struct batch *batch_open(struct partition *p, uint64_t bytes)
{
    struct batch *b = p->open;

    KVS_ASSERT(p->host, p->long_call == NULL);
    if (b != NULL && (b->buf.len + bytes > OPEN_BATCH_SIZE ||
                      b->append.count > KVS_BATCH_RECORD_MAX - RECORDS_OF_ONE_MAX ||
                      (b->time_max_ms != 0 && b->time_max_ms < kvs_now_ms(p->host)))) {
        batch_seal(p);
        b = p->open;
    }
    if (b == NULL) {
        b = batch_begin(p);
        if (b == NULL) {
            return NULL;
        }
        p->open = b;
        seal_arm(p);
    }
    batch_hurry(p);
    /* Reserve the memory now, so that writing this many bytes into the batch cannot fail. */
    if (kvs_buf_reserve(&b->buf, bytes) == NULL) {
        b->buf.failed = 0;
        return NULL;
    }
    return b;
}

/* ---- sealing --------------------------------------------------------------------------------- */

#define PLAIN_BATCHES 31u

int batch_compress(const struct partition *p, struct kvs_buf *buf)
{
    const struct kvs_compression_ops *codec = p->conf.codec;
    struct kvs_slice raw = {buf->ptr + KVS_BATCH_HEADER_SIZE, buf->len - KVS_BATCH_HEADER_SIZE};
    size_t len_max =
        kvs_codec_sees_all(codec) ? KVS_BATCH_SIZE_MAX - KVS_BATCH_HEADER_SIZE : raw.len - 1;
    size_t len = 0, bound = codec->bound(p->conf.codec_self, raw.len);
    struct kvs_buf packed;
    char *room;
    int rc;

    kvs_buf_init(&packed, p->host, &storage_batches);
    room = kvs_buf_reserve(&packed, KVS_BATCH_HEADER_SIZE + bound);
    rc = room == NULL
             ? KVS_ENOMEM
             : codec->compress(p->conf.codec_self, raw, room + KVS_BATCH_HEADER_SIZE, bound, &len);
    if (rc != 0 || len > len_max) {
        kvs_buf_fini(&packed);
        return rc != 0 ? rc : KVS_ETOOBIG;
    }
    packed.len = KVS_BATCH_HEADER_SIZE + len;
    kvs_buf_fini(buf);
    /* The batch may stay for followers, and then only its length counts. */
    if (packed.len < packed.cap / 2 && kvs_buf_reserve(buf, packed.len) != NULL) {
        kvs_buf_append(buf, packed.ptr, packed.len);
        kvs_buf_fini(&packed);
    } else {
        *buf = packed;
    }
    return 0;
}

/* Replaces the payload with its compressed form if that is smaller. Trying costs up to eight
 * instructions for each byte, so after a batch that has saved less than a quarter, the next
 * PLAIN_BATCHES stay as they are. None of this applies to a codec that sees all. */
static uint32_t maybe_compress(struct partition *p, struct batch *b)
{
    const struct kvs_compression_ops *codec = p->conf.codec;
    size_t raw_len = b->buf.len - KVS_BATCH_HEADER_SIZE;
    int sees_all = kvs_codec_sees_all(codec), rc;

    if (!sees_all &&
        (codec == NULL || raw_len < COMPRESS_SIZE_MIN || raw_len > KVS_COMPRESSION_BLOCK_MAX)) {
        return KVS_CODEC_NONE;
    }
    if (!sees_all && p->left_plain > 0) {
        p->left_plain--;
        return KVS_CODEC_NONE;
    }
    p->left_plain = PLAIN_BATCHES;
    rc = batch_compress(p, &b->buf);
    if (rc != 0) {
        b->codec_rc = !sees_all ? 0 : rc == KVS_ENOMEM ? rc : KVS_EFAILED;
        return KVS_CODEC_NONE;
    }
    p->left_plain = b->buf.len - KVS_BATCH_HEADER_SIZE < raw_len - raw_len / 4 ? 0 : PLAIN_BATCHES;
    return codec->id;
}

void batch_pack(struct partition *p, struct batch *b, uint64_t now_ms)
{
    uint64_t lag = b->append.base_offset + b->append.count - p->hw;
    struct kvs_batch_header h;

    KVS_ASSERT(p->host, p->role == PARTITION_LEADER);
    /* R10, R17: an offset that a follower may have received is not given to another record. */
    KVS_ASSERT(p->host, !p->conf.replicated || b->append.base_offset >= p->served);
    memset(&h, 0, sizeof h);
    h.raw_size = (uint32_t)(b->buf.len - KVS_BATCH_HEADER_SIZE);
    h.codec = maybe_compress(p, b);
    h.total_size = (uint32_t)b->buf.len;
    h.flags = (b->expires ? KVS_BATCH_EXPIRES : 0) | (b->is_continued ? KVS_BATCH_CONTINUED : 0);
    h.flags |= lag <= KVS_BATCH_LAG_MAX ? (uint32_t)lag << KVS_BATCH_LAG_SHIFT : 0;
    h.leader_epoch = p->conf.leader_epoch;
    h.count = b->append.count;
    h.stream = p->conf.stream;
    h.base_offset = b->append.base_offset;
    h.append_time_ms = times_of_batch(p, b, now_ms);
    kvs_batch_seal(b->buf.ptr, &h);
}

void batch_seal(struct partition *p)
{
    struct batch *b = p->open;

    p->open = NULL;
    if (b->append.count == 0) {
        batch_release(b);
        partition_post(p); /* a write that has failed may have left an index larger */
        return;
    }
    KVS_ASSERT(p->host, b->append.base_offset + b->append.count == p->leo); /* the log has no gap */
    batch_pack(p, b, kvs_now_ms(p->host));
    seal_begun(p);
    batch_append(p, b);
}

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

static void on_seal(struct kvs_task *task)
{
    struct partition *p = KVS_CONTAINER_OF(task, struct partition, seal_task);

    p->seal_armed = 0;
    /* The deletes of clients must not join a batch of expiries. */
    KVS_DASSERT(p->host, "C11", p->open == NULL || !p->open->expires);
    if (p->open != NULL && !p->open->may_wait) {
        batch_seal(p);
    }
    close_check(p);
}

/* ---- results from the journal ---------------------------------------------------------------- */

/* Splits a list: the writes that end below `offset` stay in it, the others are returned. */
static struct write_batch *cut(struct write_batch **head, struct write_batch ***tail,
                               uint64_t offset)
{
    struct write_batch **at = head, *rest;

    while (*at != NULL && (*at)->last_offset < offset) {
        at = &(*at)->next;
    }
    rest = *at;
    *at = NULL;
    *tail = at;
    return rest;
}

static void fail_list(struct write_batch *failed, int rc)
{
    while (failed != NULL) {
        struct write_batch *wb = failed;

        failed = wb->next;
        wb->cb(wb, rc);
    }
}

void fail_waiters(struct partition *p, uint64_t offset, int rc)
{
    struct write_batch *all = cut(&p->waiters, &p->waiters_tail, offset);
    struct write_batch *leader = cut(&p->durable_waiters, &p->durable_tail, offset);

    fail_list(all, rc);
    fail_list(leader, rc);
}

void waiters_end(struct partition *p, int rc)
{
    struct write_batch *lost = cut(&p->lost, &p->lost_tail, 0);

    fail_waiters(p, 0, rc);
    fail_list(lost, rc);
}

void waiters_lose(struct partition *p, uint64_t offset)
{
    struct write_batch *older = cut(&p->lost, &p->lost_tail, 0);

    /* These writes have waited since an earlier truncation. Their outcome is unknown. */
    fail_list(older, KVS_ENOTLEADER);
    *p->lost_tail = cut(&p->waiters, &p->waiters_tail, offset);
    if (p->lost != NULL) {
        p->lost_from = offset;
        p->lost_epoch = partition_last_epoch(p);
    }
    while (*p->lost_tail != NULL) {
        p->lost_tail = &(*p->lost_tail)->next;
    }
}

/* Fails the waiting writes whose records were truncated, as soon as other records are committed at
 * their offsets. */
static void lost_look(struct partition *p)
{
    uint32_t epoch;
    uint64_t end;

    if (KVS_LIKELY(p->lost == NULL) || p->hw <= p->lost_from) {
        return;
    }
    partition_epoch_end(p, p->lost_epoch, &epoch, &end);
    fail_list(cut(&p->lost, &p->lost_tail, 0),
              end <= p->lost_from ? KVS_EUNREACHABLE : KVS_ENOTLEADER);
}

static void give_up(struct write_batch **head, struct write_batch ***tail, uint64_t now_ns)
{
    while (*head != NULL && (*head)->since_ns + WRITE_WAIT_MS * UINT64_C(1000000) < now_ns) {
        struct write_batch *wb = *head;

        *head = wb->next;
        if (*head == NULL) {
            *tail = head;
        }
        wb->cb(wb, KVS_ETIMEDOUT);
    }
}

void partition_give_up(struct partition *p)
{
    uint64_t now_ns = kvs_mono_ns(p->host);

    if (!p->closing) {
        (void)unit_cut(p); /* the next upkeep tries again */
    }
    if (p->conf.replicated &&
        (p->units == NULL || p->unit_moved_ns + WRITE_WAIT_MS * UINT64_C(1000000) < now_ns)) {
        give_up(&p->waiters, &p->waiters_tail, now_ns);
        give_up(&p->durable_waiters, &p->durable_tail, now_ns);
        give_up(&p->lost, &p->lost_tail, now_ns);
    }
    if (p->conf.replicated) {
        confirmations_expire(p, now_ns);
    }
}

void open_undo(struct partition *p)
{
    struct batch *b = p->open;

    if (b != NULL) {
        p->open = NULL;
        roll_back(p, b->append.base_offset);
        batch_release(b);
    }
}

void log_truncate(struct partition *p, uint64_t offset)
{
    /* Records that a snapshot has are committed before the journal takes them; see roll_back. */
    KVS_DASSERT(p->host, "R10",
                offset >= p->hw || offset < p->recover_end || offset < p->superseded_end);
    open_undo(p);
    for (struct batch *b = p->flight; b != NULL; b = b->next) {
        if (b->append.base_offset >= offset) {
            b->undone = 1;
            cache_remove(p, b);
        }
    }
    roll_back(p, offset);
    epochs_truncate(p, offset);
    cache_cut(p, offset);
    offsets_set_durable(p, offset < p->durable ? offset : p->durable);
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

void close_check(struct partition *p)
{
    void (*done)(void *arg) = p->close_done;

    if (done != NULL && p->appends_under_way == 0 && p->open == NULL && p->snapshot == NULL &&
        !p->seal_armed && !p->truncating && !p->cut.is_under_way && !p->turns.is_posted) {
        p->close_done = NULL;
        waiters_end(p, KVS_ECANCELED);
        done(p->close_arg);
    }
}

void partition_close(struct partition *p, void (*done)(void *arg), void *arg)
{
    p->closing = 1;
    long_call_stop(p, KVS_ECANCELED);
    confirmations_fail(p);
    purge_end(p);
    partition_wake(p);
    p->close_done = done;
    p->close_arg = arg;
    if (p->open != NULL) {
        batch_seal(p);
    }
    seal_now(p);
    close_check(p);
}

/* ---- commit and roll back -------------------------------------------------------------------- */

/* Completes a write that was waiting. A request that has added nothing to the log is a read. Its
 * response is only valid if this replica has led the whole time, in the same epoch (R14). Otherwise
 * another leader may have committed newer versions. */
static void answer_waiter(struct partition *p, struct write_batch *wb)
{
    if (!wb->is_read || !p->conf.replicated) {
        wb->cb(wb, 0);
    } else if (p->conf.leader_epoch != wb->epoch || confirm_batch(p, wb) != 0) {
        wb->cb(wb, wb->replayed ? KVS_ENOTLEADER : KVS_EUNREACHABLE);
    }
}

/* Called when all records below `end` are in the journal. Commits them if there is only one
 * replica, otherwise completes writes with acks=leader. */
static void durable_to(struct partition *p, uint64_t end)
{
    KVS_ASSERT(p->host, end <= sealed_end(p));
    offsets_set_durable(p, end);
    if (!p->conf.replicated) {
        commit_to(p, end);
        return;
    }
    while (p->durable_waiters != NULL && p->durable_waiters->last_offset < end) {
        struct write_batch *wb = p->durable_waiters;

        p->durable_waiters = wb->next;
        if (p->durable_waiters == NULL) {
            p->durable_tail = &p->durable_waiters;
        }
        answer_waiter(p, wb);
    }
    p->conf.on_progress(p->conf.on_progress_arg);
}

void commit_to(struct partition *p, uint64_t hw)
{
    KVS_ASSERT(p->host, p->purged <= p->hw && hw <= p->leo);
    hw = KVS_UNLIKELY(p->units != NULL) ? units_reach(p, hw) : hw; /* R19 */
    if (p->hw < hw) {
        event_committing(p, hw);
        offsets_commit(p, hw);
        KVS_DASSERT(p->host, "R19", !partition_within_unit(p, p->hw));
        units_committed(p);
        purge_soon(p);
        seal_committed(p);
    }
    while (p->waiters != NULL && p->waiters->last_offset < p->hw) {
        struct write_batch *wb = p->waiters;

        p->waiters = wb->next;
        if (p->waiters == NULL) {
            p->waiters_tail = &p->waiters;
        }
        answer_waiter(p, wb);
    }
    confirmations_commit(p);
    lost_look(p);
}
