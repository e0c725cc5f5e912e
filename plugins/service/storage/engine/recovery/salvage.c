/* SPDX-License-Identifier: MIT
 *
 * Continues with what is left of a damaged partition; see replay.h. */
#include "replay.h"

#include "partition_private.h"
#include "remains.h"

void partition_damage(struct partition *p)
{
    p->is_damaged = 1;
    p->conf.replicated = 1; /* an only replica would serve reads without a role */
    p->role = PARTITION_IDLE;
    partition_post(p);
}

static void on_salvaged(struct kvs_snapshot_step *step, int rc)
{
    struct partition *p = KVS_CONTAINER_OF(step, struct partition, cut.step);

    p->cut.is_under_way = 0;
    p->is_damaged = rc != 0;
    partition_post(p);
    close_check(p);
}

int partition_salvage(struct partition *p)
{
    const struct kvs_persistence_ops *journal = p->conf.persistence;
    void *self = p->conf.persistence_self;

    if (p->is_damaged && !p->cut.is_under_way) {
        int is_empty = p->leo == 0 && p->recover_end == 0;

        p->cut.step = (struct kvs_snapshot_step){.cb = on_salvaged};
        p->cut.is_under_way =
            (is_empty ? journal->reset(self, p->conf.stream, &p->cut.step)
                      : journal->truncate(self, p->conf.stream, p->leo, &p->cut.step)) == 0;
    }
    return !p->is_damaged;
}

int partition_skip_lost(struct partition *p, uint32_t epoch)
{
    /* The skipped offsets belong to the new epoch, so no other log matches this one there. */
    int rc = partition_busy(p) ? KVS_EBUSY : epoch_note(p, epoch, p->leo);

    if (rc == 0) {
        remains_free(p);
        units_truncate(p, 0);
        cache_cut(p, 0);
        p->conf.leader_epoch = epoch;
        offsets_reset(p, p->recover_end);
        offsets_set_durable(p, p->leo);
    }
    return rc;
}
