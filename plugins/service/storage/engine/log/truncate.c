/* SPDX-License-Identifier: MIT
 *
 * Removes records from the end of the log. */
#include "log/log.h"

void roll_back(struct log *log, uint64_t offset)
{
    event_undoing(log, offset);
    units_truncate(log, offset);
    log->rollback_count += log->items->leo > offset;
    while (log->items->leo > offset && log->items->leo > log->items->hw) {
        const struct pending record = offsets_pop(log->items);

        if (record.answer != NULL) {
            event_answer_undone(log, record.answer);
        } else if (record.item != NULL) {
            version_undo(log->items, &record);
        }
    }
    if (log->items->leo > offset) {
        /* Replay committed the rest, which a snapshot may have. It stays, and is replayed again. */
        offsets_reset(log->items, offset);
    }
    items_post(log->items);
}

void open_undo(struct log *log)
{
    struct batch *b = log->open;

    if (b != NULL) {
        log->open = NULL;
        roll_back(log, b->append.base_offset);
        batch_release(b);
    }
}

void log_truncate(struct log *log, uint64_t offset)
{
    /* Records that a snapshot has are committed before the journal takes them; see roll_back. */
    KVS_DASSERT(log->host, "R10",
                offset >= log->items->hw || offset < log->recover_end ||
                    offset < log->superseded_end);
    KVS_ASSERT(log->host, !log->is_occupied); /* its writer has to be stopped first */
    open_undo(log);
    for (struct batch *b = log->flight; b != NULL; b = b->next) {
        if (b->append.base_offset >= offset) {
            b->undone = 1;
            cache_remove(log, b);
        }
    }
    roll_back(log, offset);
    epochs_truncate(log, offset);
    cache_cut(log, offset);
    offsets_set_durable(log->items, offset < log->items->durable ? offset : log->items->durable);
}
