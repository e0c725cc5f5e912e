/* SPDX-License-Identifier: MIT
 *
 * The writes that wait until their records are durable or committed. */
#include "partition_private.h"

int wait_or_answer(struct partition *p, struct write_batch *wb)
{
    /* Whether nothing remains to be committed or stored. Then nothing would call wb->cb later. */
    int settled = p->hw == p->leo || (p->conf.replicated && wb->acks == 1 && p->durable == p->leo);

    if (settled) {
        int rc = confirm_batch(p, wb);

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
    KVS_ASSERT(p->host, p->role == PARTITION_LEADER && p->hw < p->leo);
    KVS_ASSERT(p->host, wb->acks != 2 || !p->refuse_all); /* R2 */
    batch_hurry(p);
    wb->last_offset = p->leo - 1;
    wb->epoch = p->conf.leader_epoch;
    wb->since_ns = kvs_mono_ns(p->host);
    wb->next = NULL;
    if (p->conf.replicated && wb->acks == 1) {
        *p->durable_tail = wb;
        p->durable_tail = &wb->next;
        seal_now(p);
    } else {
        *p->waiters_tail = wb;
        p->waiters_tail = &wb->next;
    }
    return 0;
}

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

/* Completes the writes of a list that end below this offset. */
static void answer_list(struct partition *p, struct write_batch **head, struct write_batch ***tail,
                        const uint64_t *end)
{
    while (*head != NULL && (*head)->last_offset < *end) {
        struct write_batch *wb = *head;

        *head = wb->next;
        if (*head == NULL) {
            *tail = head;
        }
        answer_waiter(p, wb);
    }
}

void waiters_durable(struct partition *p)
{
    answer_list(p, &p->durable_waiters, &p->durable_tail, &p->durable);
}

void waiters_committed(struct partition *p)
{
    answer_list(p, &p->waiters, &p->waiters_tail, &p->hw);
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
void lost_look(struct partition *p)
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
