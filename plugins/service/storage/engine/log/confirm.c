/* SPDX-License-Identifier: MIT
 *
 * Strong reads of a leader whose lease has lapsed (R14); see partition_confirm.
 *
 * The response is held until a record is committed that no follower had at the time of the read. A
 * successor comes from the followers that confirm this record, so there was none at that time. The
 * reads of one round share the record, and that of any write will do.
 *
 * A read waits as long as a write would, or until the leader has no witness or a lease again. If
 * nothing is committed in that time, further reads are refused at once, until the log moves again.
 * So a leader that is cut off does not fill its log, and clients soon look for another one. */
#include "log/log.h"

struct confirmation {
    STAILQ_ENTRY(confirmation) next;
    uint64_t offset; /* of the record that it waits for */
    uint64_t since_ns;
    void (*done)(void *arg, int rc);
    void *arg;
};

int log_may_confirm(const struct log *log)
{
    int is_stalled = log->items->hw < log->stalled_end && log->items->hw < log->items->leo;

    return log->conf->replicated && log_knows_committed(log) && log->is_witnessed && !is_stalled &&
           !log->refuse_all && !log->closing && log->failed == 0 && !log->conf->limits.is_frozen;
}

/* Makes sure that the log has a record which no follower has. */
static int news_write(struct log *log)
{
    int rc = skip_told(log);

    return rc == 0 && sealed_end(log) == log->items->leo ? append_noop(log) : rc;
}

void confirmations_resume(struct log *log)
{
    if (!STAILQ_EMPTY(&log->confirmations) && log_may_confirm(log)) {
        (void)news_write(log); /* otherwise they expire */
    }
}

int log_confirm(struct log *log, void (*done)(void *arg, int rc), void *arg)
{
    struct confirmation *c;
    int rc;

    KVS_ASSERT(log->host, log_may_confirm(log));
    rc = log->is_occupied ? 0 : news_write(log);
    c = rc != 0 ? NULL : kvs_alloc(log->host, &storage_other, sizeof *c);
    if (c == NULL) {
        return KVS_ENOMEM;
    }
    *c =
        (struct confirmation){.offset = log->is_occupied ? log->occupied_from : log->items->leo - 1,
                              .since_ns = kvs_mono_ns(log->host),
                              .done = done,
                              .arg = arg};
    KVS_DASSERT(log->host, "R14", c->offset >= log->served);
    STAILQ_INSERT_TAIL(&log->confirmations, c, next);
    batch_hurry(log);
    return 0;
}

/* ---- batches --------------------------------------------------------------------------------- */

static void on_batch_confirmed(void *arg, int rc)
{
    struct write_batch *wb = arg;

    /* KVS_ENOTLEADER makes the outcome unknown: the first attempt may have been executed. */
    wb->cb(wb, rc != 0 && wb->replayed ? KVS_ENOTLEADER : rc);
}

int confirm_batch(struct log *log, struct write_batch *wb)
{
    if (log_may_read(log, READ_COMMITTED)) {
        wb->cb(wb, 0);
        return 0;
    }
    return log_may_confirm(log) ? log_confirm(log, on_batch_confirmed, wb) : KVS_ENOTLEADER;
}

/* ---- the end --------------------------------------------------------------------------------- */

static void end_oldest(struct log *log, int rc)
{
    struct confirmation *oldest = STAILQ_FIRST(&log->confirmations), c = *oldest;

    STAILQ_REMOVE_HEAD(&log->confirmations, next);
    kvs_free(log->host, &storage_other, oldest, sizeof *oldest);
    c.done(c.arg, rc);
}

void confirmations_commit(struct log *log)
{
    while (!STAILQ_EMPTY(&log->confirmations) &&
           STAILQ_FIRST(&log->confirmations)->offset < log->items->hw) {
        KVS_ASSERT(log->host, log->role == PARTITION_LEADER);
        end_oldest(log, 0);
    }
}

void confirmations_expire(struct log *log, uint64_t now_ns)
{
    while (!STAILQ_EMPTY(&log->confirmations)) {
        const struct confirmation *c = STAILQ_FIRST(&log->confirmations);

        if (log_may_read(log, READ_COMMITTED)) {
            end_oldest(log, 0);
        } else if (!log->is_witnessed) {
            end_oldest(log, KVS_EUNREACHABLE);
        } else if (c->since_ns + WRITE_WAIT_MS * UINT64_C(1000000) < now_ns) {
            log->stalled_end = c->offset + 1;
            end_oldest(log, KVS_EUNREACHABLE);
        } else {
            return;
        }
    }
}

void confirmations_fail(struct log *log)
{
    log->stalled_end = 0;
    while (!STAILQ_EMPTY(&log->confirmations)) {
        end_oldest(log, KVS_EUNREACHABLE);
    }
}
