/* SPDX-License-Identifier: MIT
 *
 * The writes that wait until their records are durable or committed. */
#include "log/log.h"

int wait_or_answer(struct log *log, struct write_batch *wb)
{
    /* Whether nothing remains to be committed or stored. Then nothing would call wb->cb later. */
    int settled = log->items->hw == log->items->leo || (log->conf->replicated && wb->acks == 1 &&
                                                        log->items->durable == log->items->leo);

    if (settled) {
        int rc = confirm_batch(log, wb);

        if (rc == 0 || !wb->replayed) {
            return rc;
        }
        /* Passed to cb, this code means that the outcome is unknown: the first attempt may have
         * been executed. */
        wb->cb(wb, KVS_ENOTLEADER);
        return 0;
    }
    if (wb->acks == 0) {
        wb->cb(wb, 0);
        return 0;
    }
    KVS_ASSERT(log->host, log->role == PARTITION_LEADER && log->items->hw < log->items->leo);
    KVS_ASSERT(log->host, wb->acks != 2 || !log->refuse_all); /* R2 */
    if (wb->may_ride) {
        seal_ride(log);
    } else {
        batch_hurry(log);
        seal_riders(log);
    }
    wb->last_offset = log->items->leo - 1;
    wb->epoch = log->conf->leader_epoch;
    wb->since_ns = kvs_mono_ns(log->host);
    wb->next = NULL;
    if (log->conf->replicated && wb->acks == 1) {
        *log->durable_tail = wb;
        log->durable_tail = &wb->next;
        seal_now(log);
    } else {
        *log->waiters_tail = wb;
        log->waiters_tail = &wb->next;
    }
    return 0;
}

/* Completes a write that was waiting. A request that has added nothing to the log is a read. Its
 * response is only valid if this replica has led the whole time, in the same epoch (R14). Otherwise
 * another leader may have committed newer versions. */
static void answer_waiter(struct log *log, struct write_batch *wb)
{
    if (!wb->is_read || !log->conf->replicated) {
        wb->cb(wb, 0);
    } else if (log->conf->leader_epoch != wb->epoch || confirm_batch(log, wb) != 0) {
        wb->cb(wb, wb->replayed ? KVS_ENOTLEADER : KVS_EUNREACHABLE);
    }
}

/* Completes the writes of a list that end below *end, which their callbacks may change. */
static void answer_list(struct log *log, struct write_batch **head, struct write_batch ***tail,
                        const uint64_t *end)
{
    while (*head != NULL && (*head)->last_offset < *end) {
        struct write_batch *wb = *head;

        *head = wb->next;
        if (*head == NULL) {
            *tail = head;
        }
        answer_waiter(log, wb);
    }
}

void waiters_durable(struct log *log)
{
    answer_list(log, &log->durable_waiters, &log->durable_tail, &log->items->durable);
}

void waiters_committed(struct log *log)
{
    answer_list(log, &log->waiters, &log->waiters_tail, &log->items->hw);
}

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

void fail_waiters(struct log *log, uint64_t offset, int rc)
{
    struct write_batch *all = cut(&log->waiters, &log->waiters_tail, offset);
    struct write_batch *leader = cut(&log->durable_waiters, &log->durable_tail, offset);

    fail_list(all, rc);
    fail_list(leader, rc);
}

void waiters_end(struct log *log, int rc)
{
    struct write_batch *lost = cut(&log->lost, &log->lost_tail, 0);

    fail_waiters(log, 0, rc);
    fail_list(lost, rc);
}

void waiters_lose(struct log *log, uint64_t offset)
{
    struct write_batch *older = cut(&log->lost, &log->lost_tail, 0);

    /* These writes have waited since an earlier truncation. Their outcome is unknown. */
    fail_list(older, KVS_ENOTLEADER);
    *log->lost_tail = cut(&log->waiters, &log->waiters_tail, offset);
    if (log->lost != NULL) {
        log->lost_from = offset;
        log->lost_epoch = log_last_epoch(log);
    }
    while (*log->lost_tail != NULL) {
        log->lost_tail = &(*log->lost_tail)->next;
    }
}

void lost_look(struct log *log)
{
    uint32_t epoch;
    uint64_t end;

    if (KVS_LIKELY(log->lost == NULL) || log->items->hw <= log->lost_from) {
        return;
    }
    log_epoch_end(log, log->lost_epoch, &epoch, &end);
    fail_list(cut(&log->lost, &log->lost_tail, 0),
              end <= log->lost_from ? KVS_EUNREACHABLE : KVS_ENOTLEADER);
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

void log_give_up(struct log *log)
{
    uint64_t now_ns = kvs_mono_ns(log->host);

    if (!log->closing) {
        (void)unit_cut(log); /* the next upkeep tries again */
    }
    if (log->conf->replicated &&
        (log->units == NULL || log->unit_moved_ns + WRITE_WAIT_MS * UINT64_C(1000000) < now_ns)) {
        give_up(&log->waiters, &log->waiters_tail, now_ns);
        give_up(&log->durable_waiters, &log->durable_tail, now_ns);
        give_up(&log->lost, &log->lost_tail, now_ns);
    }
    if (log->conf->replicated) {
        confirmations_expire(log, now_ns);
    }
}
