/* SPDX-License-Identifier: MIT
 *
 * What the role and the offsets of a replica allow it to do. */
#include <stdatomic.h>

#include "log/log.h"

int log_knows_committed(const struct log *log)
{
    return log->role == PARTITION_LEADER && log->items->hw >= log->epoch_start &&
           !log->is_on_probation;
}

int log_is_frozen(const struct log *log)
{
    return log->conf->limits.is_frozen != 0;
}

int log_may_read(const struct log *log, uint32_t read)
{
    if (log_is_frozen(log)) {
        return 0;
    }
    if (!log->conf->replicated) {
        return 1;
    }
    if (read == READ_UNCOMMITTED) {
        return log->role == PARTITION_LEADER;
    }
    return log_knows_committed(log) &&
           (log->conf->lease == NULL || log->conf->lease(log->conf->on_progress_arg));
}

int log_has_too_few(const struct log *log)
{
    return log->role == PARTITION_LEADER && log->refuse_all && !log_knows_committed(log);
}

int is_new_leader(const struct log *log)
{
    return log->conf->replicated && log->role == PARTITION_LEADER &&
           log->items->hw <= log->epoch_start;
}

int may_lack_renewals(const struct log *log)
{
    return is_new_leader(log) && !log->are_all_compared;
}

int cannot_decide_expiry(const struct log *log)
{
    return may_lack_renewals(log) && log->items->hw == log->items->leo;
}

int write_is_possible(const struct log *log)
{
    if (log->closing) {
        return KVS_ECANCELED;
    }
    if (log->failed != 0) {
        return log->failed;
    }
    return takes_writes(log) ? 0 : KVS_ENOTLEADER;
}

uint64_t log_end(const struct log *log)
{
    return log->is_occupied ? log->occupied_from : log->items->leo;
}

uint64_t sealed_end(const struct log *log)
{
    return log->open != NULL ? log->open->append.base_offset : log_end(log);
}

/* If the disk was full recently, for any partition, followers get only what this disk has stored.
 * It may refuse the next append, and a replica must not lead if its followers have records that it
 * lacks. */
uint64_t log_fetchable_end(const struct log *log)
{
    uint64_t end = sealed_end(log);
    int was_full = log->full_until_ns != 0 ||
                   (log->conf->full_at_ns != NULL &&
                    atomic_load_explicit(log->conf->full_at_ns, memory_order_relaxed) != 0);

    return was_full && log->items->durable < end ? log->items->durable : end;
}

int log_is_busy(const struct log *log)
{
    return log->appends_under_way > 0 || log->truncating || log->cut.is_under_way;
}

int log_is_readable(const struct log *log)
{
    return log->items->durable >= log->recover_end;
}

void log_occupy(struct log *log)
{
    KVS_ASSERT(log->host, !log->is_occupied && log->open == NULL);
    log->is_occupied = 1;
    log->occupied_from = log->items->leo;
    purge_end(log);
}

void log_vacate(struct log *log)
{
    KVS_ASSERT(log->host, log->is_occupied);
    log->is_occupied = 0;
}
