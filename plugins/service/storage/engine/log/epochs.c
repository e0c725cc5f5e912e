/* SPDX-License-Identifier: MIT
 *
 * The epochs of a log; see the section "replication" in partition.h.
 *
 * The log of a replica is a sequence of epochs, each started by one leader. If two logs have a
 * record of the same epoch at the same offset, they are equal up to that record. So a follower
 * finds out where its log diverges from the leader's by comparing the ends of epochs (R10). This
 * works only if a leader never gives an offset to two records in its epoch when a follower may
 * already have received the first one. */
#include "partition_private.h"

int epoch_note(struct partition *p, uint32_t epoch, uint64_t start)
{
    while (p->epoch_count > 0 && p->epochs[p->epoch_count - 1].start >= start) {
        p->epoch_count--; /* no records were written in that epoch */
    }
    if (p->epoch_count > 0 && p->epochs[p->epoch_count - 1].epoch == epoch) {
        return 0;
    }
    if (p->epoch_count > 0 && p->epochs[p->epoch_count - 1].epoch > epoch) {
        /* This epoch is lower than the previous one, so forget the older epochs. That happens only
         * in a journal of the first release: the second release continued it, but started again at
         * epoch 1. */
        p->epoch_count = 0;
    }
    if (p->epoch_count == EPOCH_MAX) {
        p->epoch_count--;
        memmove(p->epochs, p->epochs + 1, p->epoch_count * sizeof *p->epochs);
    }
    if (p->epoch_count == p->epoch_cap) {
        uint32_t cap = p->epoch_cap == 0 ? 4 : p->epoch_cap * 2;
        struct epoch *grown = kvs_alloc(p->host, &storage_other, cap * sizeof *grown);

        if (grown == NULL) {
            return KVS_ENOMEM;
        }
        if (p->epoch_count > 0) {
            memcpy(grown, p->epochs, p->epoch_count * sizeof *grown);
        }
        kvs_free(p->host, &storage_other, p->epochs, p->epoch_cap * sizeof *p->epochs);
        p->epochs = grown;
        p->epoch_cap = cap;
    }
    p->epochs[p->epoch_count++] = (struct epoch){.start = start, .epoch = epoch};
    return 0;
}

void epochs_truncate(struct partition *p, uint64_t offset)
{
    while (p->epoch_count > 0 && p->epochs[p->epoch_count - 1].start >= offset) {
        p->epoch_count--;
    }
}

void epochs_encode(const struct partition *p, uint64_t end, struct kvs_buf *b)
{
    for (uint32_t i = 0; i < p->epoch_count && p->epochs[i].start < end; i++) {
        kvs_buf_u32(b, p->epochs[i].epoch);
        kvs_buf_u64(b, p->epochs[i].start);
    }
}

void partition_epochs(const struct partition *p, uint64_t offset, struct kvs_buf *meta)
{
    epochs_encode(p, offset, meta);
}

int epochs_decode(struct partition *p, struct kvs_slice meta)
{
    struct kvs_reader in = kvs_read_begin(meta);
    uint64_t start = 0;

    if (meta.len % 12 != 0 || meta.len / 12 > EPOCH_MAX) {
        return KVS_ECORRUPT;
    }
    while (in.rest.len > 0) {
        uint32_t next_epoch = kvs_read_u32(&in);
        uint64_t next_start = kvs_read_u64(&in);

        if (p->epoch_count > 0 && next_start <= start) {
            return KVS_ECORRUPT;
        }
        start = next_start;
        if (epoch_note(p, next_epoch, start) != 0) {
            return KVS_ENOMEM;
        }
    }
    return 0;
}

uint32_t partition_epoch_at(const struct partition *p, uint64_t offset)
{
    uint32_t n = p->epoch_count;

    while (n > 0 && p->epochs[n - 1].start > offset) {
        n--;
    }
    return n == 0 ? 0 : p->epochs[n - 1].epoch;
}

uint32_t partition_last_epoch(const struct partition *p)
{
    return p->leo == 0 ? 0 : partition_epoch_at(p, p->leo - 1);
}

void partition_epoch_end(const struct partition *p, uint32_t epoch, uint32_t *ret_epoch,
                         uint64_t *ret_end)
{
    uint32_t n = p->epoch_count;

    while (n > 0 && p->epochs[n - 1].epoch > epoch) {
        n--;
    }
    *ret_epoch = n == 0 ? 0 : p->epochs[n - 1].epoch;
    *ret_end = n == 0 ? 0 : n == p->epoch_count ? p->leo : p->epochs[n].start;
}

int partition_forgot_epoch(const struct partition *p, uint32_t epoch)
{
    return p->epoch_count > 0 && p->epochs[0].start > 0 && p->epochs[0].epoch > epoch;
}

int partition_knows_history(const struct partition *p, uint64_t offset)
{
    return p->epoch_count == 0 || p->epochs[0].start == 0 || p->epochs[0].start < offset;
}

uint64_t partition_diverged(const struct partition *p, uint32_t epoch, uint64_t end)
{
    uint32_t own_epoch;
    uint64_t own_end;

    partition_epoch_end(p, epoch, &own_epoch, &own_end);
    return own_epoch == epoch && end < own_end ? end : own_end;
}

struct version log_position(const struct partition *p, uint64_t offset)
{
    return (struct version){offset == 0 ? 0 : partition_epoch_at(p, offset - 1), offset};
}
