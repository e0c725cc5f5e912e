/* SPDX-License-Identifier: MIT
 *
 * The log of a partition as the service sees it; see the section "replication" in partition.h. The
 * changes of the role, and following a leader, are in recovery/replica.c. */
#include "state.h"

uint32_t partition_role(const struct partition *p)
{
    return p->log.role;
}

uint64_t partition_hw(const struct partition *p)
{
    return p->items.hw;
}

int partition_failed(const struct partition *p)
{
    return p->log.failed;
}

uint64_t partition_durable(const struct partition *p)
{
    return p->items.durable;
}

uint64_t partition_epoch_start(const struct partition *p)
{
    return p->log.epoch_start;
}

void partition_refuse_all(struct partition *p, uint32_t refuse)
{
    p->log.refuse_all = refuse;
}

void partition_compared(struct partition *p, uint32_t are_all_compared)
{
    p->log.are_all_compared = are_all_compared;
}

void partition_probation_set(struct partition *p, uint32_t is_on_probation)
{
    p->log.is_on_probation = is_on_probation;
}

void partition_hw_set(struct partition *p, uint64_t hw)
{
    commit_to(&p->log, hw < p->items.durable ? hw : p->items.durable);
}

void partition_witnessed(struct partition *p, uint32_t is_witnessed)
{
    p->log.is_witnessed = is_witnessed;
}

void partition_followers_full(struct partition *p, uint32_t are_full)
{
    p->log.followers_are_full = are_full;
}

void partition_epochs(const struct partition *p, uint64_t offset, struct kvs_buf *meta)
{
    epochs_encode(&p->log, offset, meta);
}

void partition_slim(struct partition *p)
{
    log_slim(&p->log);
}

int partition_may_confirm(const struct partition *p)
{
    return log_may_confirm(&p->log);
}

int partition_confirm(struct partition *p, void (*done)(void *arg, int rc), void *arg)
{
    return log_confirm(&p->log, done, arg);
}

uint32_t partition_epoch_at(const struct partition *p, uint64_t offset)
{
    return log_epoch_at(&p->log, offset);
}

uint32_t partition_last_epoch(const struct partition *p)
{
    return log_last_epoch(&p->log);
}

void partition_epoch_end(const struct partition *p, uint32_t epoch, uint32_t *ret_epoch,
                         uint64_t *ret_end)
{
    log_epoch_end(&p->log, epoch, ret_epoch, ret_end);
}

int partition_forgot_epoch(const struct partition *p, uint32_t epoch)
{
    return log_forgot_epoch(&p->log, epoch);
}

int partition_knows_history(const struct partition *p, uint64_t offset)
{
    return log_knows_history(&p->log, offset);
}

uint64_t partition_diverged(const struct partition *p, uint32_t epoch, uint64_t end)
{
    return log_diverged(&p->log, epoch, end);
}

void partition_trim_recent(struct partition *p, uint64_t keep_bytes)
{
    log_trim_recent(&p->log, keep_bytes);
}

int partition_fetch(struct partition *p, uint64_t from, uint64_t max_bytes, struct kvs_buf *b)
{
    return log_fetch(&p->log, from, max_bytes, b);
}

int partition_knows_committed(const struct partition *p)
{
    return log_knows_committed(&p->log);
}

int partition_is_frozen(const struct partition *p)
{
    return log_is_frozen(&p->log);
}

int partition_may_read(const struct partition *p, uint32_t read)
{
    return log_may_read(&p->log, read);
}

int partition_too_few(const struct partition *p)
{
    return log_has_too_few(&p->log);
}

uint64_t partition_leo(const struct partition *p)
{
    return log_end(&p->log);
}

uint64_t partition_sealed(const struct partition *p)
{
    return log_fetchable_end(&p->log);
}

int partition_busy(const struct partition *p)
{
    return log_is_busy(&p->log);
}

int partition_readable(const struct partition *p)
{
    return log_is_readable(&p->log);
}

int partition_within_unit(const struct partition *p, uint64_t offset)
{
    return log_within_unit(&p->log, offset);
}

uint64_t partition_whole_end(const struct partition *p)
{
    return log_whole_end(&p->log);
}

void partition_give_up(struct partition *p)
{
    log_give_up(&p->log);
}
