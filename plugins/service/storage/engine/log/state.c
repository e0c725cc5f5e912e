/* SPDX-License-Identifier: MIT
 *
 * What the role and the offsets of a replica allow it to do. */
#include <stdatomic.h>

#include "partition_private.h"

int partition_knows_committed(const struct partition *p)
{
    return p->role == PARTITION_LEADER && p->hw >= p->epoch_start && !p->is_on_probation;
}

int partition_is_frozen(const struct partition *p)
{
    return p->conf.limits.is_frozen != 0;
}

int partition_may_read(const struct partition *p, uint32_t read)
{
    if (partition_is_frozen(p)) {
        return 0;
    }
    if (!p->conf.replicated) {
        return 1;
    }
    if (read == READ_UNCOMMITTED) {
        return p->role == PARTITION_LEADER;
    }
    return partition_knows_committed(p) &&
           (p->conf.lease == NULL || p->conf.lease(p->conf.on_progress_arg));
}

int partition_too_few(const struct partition *p)
{
    return p->role == PARTITION_LEADER && p->refuse_all && !partition_knows_committed(p);
}

int is_new_leader(const struct partition *p)
{
    return p->conf.replicated && p->role == PARTITION_LEADER && p->hw <= p->epoch_start;
}

int may_lack_renewals(const struct partition *p)
{
    return is_new_leader(p) && !p->are_all_compared;
}

int cannot_decide_expiry(const struct partition *p)
{
    return may_lack_renewals(p) && p->hw == p->leo;
}

int write_is_possible(const struct partition *p)
{
    if (p->closing) {
        return KVS_ECANCELED;
    }
    if (p->failed != 0) {
        return p->failed;
    }
    return takes_writes(p) ? 0 : KVS_ENOTLEADER;
}

uint64_t partition_leo(const struct partition *p)
{
    return p->is_occupied ? p->occupied_from : p->leo;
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

int partition_readable(const struct partition *p)
{
    return p->durable >= p->recover_end;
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

void log_occupy(struct partition *p)
{
    KVS_ASSERT(p->host, !p->is_occupied && p->open == NULL);
    p->is_occupied = 1;
    p->occupied_from = p->leo;
    purge_end(p);
}
