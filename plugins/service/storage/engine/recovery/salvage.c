/* SPDX-License-Identifier: MIT
 *
 * Continues with what is left of a damaged partition; see replay.h. */

#include "recovery/recovery.h"

void partition_damage(struct partition *p)
{
    p->items.is_damaged = 1;
    p->conf.replicated = 1; /* an only replica would serve reads without a role */
    p->log.role = PARTITION_IDLE;
    items_post(&p->items);
}

static void on_salvaged(struct kvs_snapshot_step *step, int rc)
{
    struct partition *p = KVS_CONTAINER_OF(step, struct partition, log.cut.step);

    p->log.cut.is_under_way = 0;
    p->items.is_damaged = rc != 0;
    items_post(&p->items);
    close_check(&p->log);
}

int partition_salvage(struct partition *p)
{
    const struct kvs_persistence_ops *journal = p->conf.persistence;
    void *self = p->conf.persistence_self;

    if (p->items.is_damaged && !p->log.cut.is_under_way) {
        int is_empty = p->items.leo == 0 && p->log.recover_end == 0;

        p->log.cut.step = (struct kvs_snapshot_step){.cb = on_salvaged};
        p->log.cut.is_under_way = (is_empty ? journal->reset(self, p->conf.stream, &p->log.cut.step)
                                            : journal->truncate(self, p->conf.stream, p->items.leo,
                                                                &p->log.cut.step)) == 0;
    }
    return !p->items.is_damaged;
}

int partition_skip_lost(struct partition *p, uint32_t epoch)
{
    /* The skipped offsets belong to the new epoch, so no other log matches this one there. */
    int rc = log_is_busy(&p->log) ? KVS_EBUSY : epoch_note(&p->log, epoch, p->items.leo);

    if (rc == 0) {
        remains_free(p);
        units_truncate(&p->log, 0);
        cache_cut(&p->log, 0);
        p->conf.leader_epoch = epoch;
        offsets_reset(&p->items, p->log.recover_end);
        offsets_set_durable(&p->items, p->items.leo);
    }
    return rc;
}
