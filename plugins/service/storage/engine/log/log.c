/* SPDX-License-Identifier: MIT
 *
 * The life cycle of a log. */
#include "log/log.h"

void log_init(struct log *log, const struct partition_conf *conf, struct items *items)
{
    log->host = conf->host;
    log->conf = conf;
    log->items = items;
    log->role = conf->replicated ? PARTITION_IDLE : PARTITION_LEADER;
    log->waiters_tail = &log->waiters;
    log->durable_tail = &log->durable_waiters;
    log->lost_tail = &log->lost;
    STAILQ_INIT(&log->confirmations);
}

void log_fini(struct log *log)
{
    purge_end(log);
    units_truncate(log, 0);
    batches_free(log);
    kvs_free(log->host, &storage_other, log->epochs, log->epoch_cap * sizeof *log->epochs);
}

void close_check(struct log *log)
{
    void (*done)(void *arg) = log->close_done;

    if (done != NULL && log->appends_under_way == 0 && log->open == NULL && log->pin_count == 0 &&
        !log->seal_armed && !log->truncating && !log->cut.is_under_way) {
        log->close_done = NULL;
        waiters_end(log, KVS_ECANCELED);
        done(log->close_arg);
    }
}

void log_close(struct log *log, void (*done)(void *arg), void *arg)
{
    KVS_ASSERT(log->host, log->closing);
    log->close_done = done;
    log->close_arg = arg;
    if (log->open != NULL) {
        batch_seal(log);
    }
    seal_now(log);
    close_check(log);
}

void log_pin(struct log *log)
{
    log->pin_count++;
}

void log_unpin(struct log *log)
{
    KVS_ASSERT(log->host, log->pin_count > 0);
    log->pin_count--;
    close_check(log);
}
