/* SPDX-License-Identifier: MIT
 *
 * The epochs of a log; see the section "replication" in partition.h.
 *
 * The log of a replica is a sequence of epochs, each started by one leader. If two logs have a
 * record of the same epoch at the same offset, they are equal up to that record. So a follower
 * finds out where its log diverges from the leader's by comparing the ends of epochs (R10). This
 * works only if a leader never gives an offset to two records in its epoch when a follower may
 * already have received the first one. */
#include "log/log.h"

int epoch_note(struct log *log, uint32_t epoch, uint64_t start)
{
    while (log->epoch_count > 0 && log->epochs[log->epoch_count - 1].start >= start) {
        log->epoch_count--; /* no records were written in that epoch */
    }
    if (log->epoch_count > 0 && log->epochs[log->epoch_count - 1].epoch == epoch) {
        return 0;
    }
    if (log->epoch_count > 0 && log->epochs[log->epoch_count - 1].epoch > epoch) {
        /* This epoch is lower than the previous one, so forget the older epochs. That happens only
         * in a journal of the first release: the second release continued it, but started again at
         * epoch 1. */
        log->epoch_count = 0;
    }
    if (log->epoch_count == EPOCH_MAX) {
        log->epoch_count--;
        memmove(log->epochs, log->epochs + 1, log->epoch_count * sizeof *log->epochs);
    }
    if (log->epoch_count == log->epoch_cap) {
        uint32_t cap = log->epoch_cap == 0 ? 4 : log->epoch_cap * 2;
        struct epoch *grown = kvs_alloc(log->host, &storage_other, cap * sizeof *grown);

        if (grown == NULL) {
            return KVS_ENOMEM;
        }
        if (log->epoch_count > 0) {
            memcpy(grown, log->epochs, log->epoch_count * sizeof *grown);
        }
        kvs_free(log->host, &storage_other, log->epochs, log->epoch_cap * sizeof *log->epochs);
        log->epochs = grown;
        log->epoch_cap = cap;
    }
    log->epochs[log->epoch_count++] = (struct epoch){.start = start, .epoch = epoch};
    return 0;
}

void epochs_truncate(struct log *log, uint64_t offset)
{
    while (log->epoch_count > 0 && log->epochs[log->epoch_count - 1].start >= offset) {
        log->epoch_count--;
    }
}

void epochs_encode(const struct log *log, uint64_t end, struct kvs_buf *b)
{
    for (uint32_t i = 0; i < log->epoch_count && log->epochs[i].start < end; i++) {
        kvs_buf_u32(b, log->epochs[i].epoch);
        kvs_buf_u64(b, log->epochs[i].start);
    }
}

int epochs_decode(struct log *log, struct kvs_slice meta)
{
    struct kvs_reader in = kvs_read_begin(meta);
    uint64_t start = 0;

    if (meta.len % 12 != 0 || meta.len / 12 > EPOCH_MAX) {
        return KVS_ECORRUPT;
    }
    while (in.rest.len > 0) {
        uint32_t next_epoch = kvs_read_u32(&in);
        uint64_t next_start = kvs_read_u64(&in);

        if (log->epoch_count > 0 && next_start <= start) {
            return KVS_ECORRUPT;
        }
        start = next_start;
        if (epoch_note(log, next_epoch, start) != 0) {
            return KVS_ENOMEM;
        }
    }
    return 0;
}

uint32_t log_epoch_at(const struct log *log, uint64_t offset)
{
    uint32_t n = log->epoch_count;

    while (n > 0 && log->epochs[n - 1].start > offset) {
        n--;
    }
    return n == 0 ? 0 : log->epochs[n - 1].epoch;
}

uint32_t log_last_epoch(const struct log *log)
{
    return log->items->leo == 0 ? 0 : log_epoch_at(log, log->items->leo - 1);
}

void log_epoch_end(const struct log *log, uint32_t epoch, uint32_t *ret_epoch, uint64_t *ret_end)
{
    uint32_t n = log->epoch_count;

    while (n > 0 && log->epochs[n - 1].epoch > epoch) {
        n--;
    }
    *ret_epoch = n == 0 ? 0 : log->epochs[n - 1].epoch;
    *ret_end = n == 0 ? 0 : n == log->epoch_count ? log->items->leo : log->epochs[n].start;
}

int log_forgot_epoch(const struct log *log, uint32_t epoch)
{
    return log->epoch_count > 0 && log->epochs[0].start > 0 && log->epochs[0].epoch > epoch;
}

int log_knows_history(const struct log *log, uint64_t offset)
{
    return log->epoch_count == 0 || log->epochs[0].start == 0 || log->epochs[0].start < offset;
}

uint64_t log_diverged(const struct log *log, uint32_t epoch, uint64_t end)
{
    uint32_t own_epoch;
    uint64_t own_end;

    log_epoch_end(log, epoch, &own_epoch, &own_end);
    return own_epoch == epoch && end < own_end ? end : own_end;
}

struct version log_position(const struct log *log, uint64_t offset)
{
    return (struct version){offset == 0 ? 0 : log_epoch_at(log, offset - 1), offset};
}
