/* SPDX-License-Identifier: MIT
 *
 * Removes records from the end of the log. */
#include "partition_private.h"

void roll_back(struct partition *p, uint64_t offset)
{
    event_undoing(p, offset);
    units_truncate(p, offset);
    p->rollback_count += p->leo > offset;
    while (p->leo > offset && p->leo > p->hw) {
        const struct pending record = offsets_pop(p);

        if (record.answer != NULL) {
            event_answer_undone(p, record.answer);
        } else if (record.item != NULL) {
            version_undo(p, &record);
        }
    }
    if (p->leo > offset) {
        /* Replay committed the rest, which a snapshot may have. It stays, and is replayed again. */
        offsets_reset(p, offset);
    }
    partition_post(p);
}

void open_undo(struct partition *p)
{
    struct batch *b = p->open;

    if (b != NULL) {
        p->open = NULL;
        roll_back(p, b->append.base_offset);
        batch_release(b);
    }
}

void log_truncate(struct partition *p, uint64_t offset)
{
    /* Records that a snapshot has are committed before the journal takes them; see roll_back. */
    KVS_DASSERT(p->host, "R10",
                offset >= p->hw || offset < p->recover_end || offset < p->superseded_end);
    open_undo(p);
    for (struct batch *b = p->flight; b != NULL; b = b->next) {
        if (b->append.base_offset >= offset) {
            b->undone = 1;
            cache_remove(p, b);
        }
    }
    roll_back(p, offset);
    epochs_truncate(p, offset);
    cache_cut(p, offset);
    offsets_set_durable(p, offset < p->durable ? offset : p->durable);
}
