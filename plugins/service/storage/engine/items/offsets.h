/* SPDX-License-Identifier: MIT
 *
 * The only code that changes the offsets of a log. Everything else sees them as constants. An offset
 * that comes from a file or from another server must be checked before it is passed to these
 * functions, because a failed assertion stops the server. */
#ifndef STORAGE_OFFSETS_H
#define STORAGE_OFFSETS_H

#include "items/items.h"

/* Adds a record at leo. The caller has reserved room for it in the ring. */
static inline void offsets_push(struct items *items, struct pending record)
{
    KVS_ASSERT(items->host, items->leo - items->purged < items->ring_cap);
    *pending_at(items, items->leo) = record;
    items->offsets.leo++;
}

/* Removes the last record, and returns it. R10: a committed record is never removed. */
static inline struct pending offsets_pop(struct items *items)
{
    KVS_ASSERT(items->host, items->hw < items->leo);
    return *pending_at(items, --items->offsets.leo);
}

static inline void offsets_commit(struct items *items, uint64_t hw)
{
    KVS_ASSERT(items->host, items->hw <= hw && hw <= items->leo);
    items->offsets.hw = hw;
}

/* Takes the oldest record out of the ring, and returns it. It must be committed. */
static inline struct pending offsets_purge_next(struct items *items)
{
    KVS_ASSERT(items->host, items->purged < items->hw);
    return *pending_at(items, items->offsets.purged++);
}

static inline void offsets_set_durable(struct items *items, uint64_t end)
{
    KVS_ASSERT(items->host, end <= items->leo);
    items->offsets.durable = end;
}

/* For a recovery: lets the log end at this offset, with everything before it committed. The ring
 * must be empty, or its versions would never be freed. */
static inline void offsets_reset(struct items *items, uint64_t offset)
{
    KVS_ASSERT(items->host, items->purged == items->leo);
    items->offsets.leo = items->offsets.hw = items->offsets.purged = offset;
}

#endif
