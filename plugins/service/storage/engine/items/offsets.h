/* SPDX-License-Identifier: MIT
 *
 * The only code that changes the offsets of a log. Everything else sees them as constants. An offset
 * that comes from a file or from another server must be checked before it is passed to these
 * functions, because a failed assertion stops the server. */
#ifndef STORAGE_OFFSETS_H
#define STORAGE_OFFSETS_H

/* Adds a record at leo. The caller has reserved room for it in the ring. */
static inline void offsets_push(struct partition *p, struct pending record)
{
    KVS_ASSERT(p->host, p->leo - p->purged < p->ring_cap);
    *pending_at(p, p->leo) = record;
    p->offsets.leo++;
}

/* Removes the last record, and returns it. R10: a committed record is never removed. */
static inline struct pending offsets_pop(struct partition *p)
{
    KVS_ASSERT(p->host, p->hw < p->leo);
    return *pending_at(p, --p->offsets.leo);
}

static inline void offsets_commit(struct partition *p, uint64_t hw)
{
    KVS_ASSERT(p->host, p->hw <= hw && hw <= p->leo);
    p->offsets.hw = hw;
}

/* Takes the oldest record out of the ring, and returns it. It must be committed. */
static inline struct pending offsets_purge_next(struct partition *p)
{
    KVS_ASSERT(p->host, p->purged < p->hw);
    return *pending_at(p, p->offsets.purged++);
}

static inline void offsets_set_durable(struct partition *p, uint64_t end)
{
    KVS_ASSERT(p->host, end <= p->leo);
    p->offsets.durable = end;
}

/* For a recovery: lets the log end at this offset, with everything before it committed. The ring
 * must be empty, or its versions would never be freed. */
static inline void offsets_reset(struct partition *p, uint64_t offset)
{
    KVS_ASSERT(p->host, p->purged == p->leo);
    p->offsets.leo = p->offsets.hw = p->offsets.purged = offset;
}

#endif
