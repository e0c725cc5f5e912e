/* SPDX-License-Identifier: MIT
 *
 * R20: repairs a replica whose files lack records; see replica.h.
 *
 * Its registration has named it, so it is not eligible. While the partition has no leader, its
 * files stay as they are, and an operator can restore them. A leader is either a whole replica, or
 * was elected uncleanly. Then this one gives up what follows the gap, and is an ordinary replica
 * with a short log.
 *
 * If blocks of its snapshot are lost, its items are no state that the partition ever had. It keeps
 * them only if it leads itself. It then has no history, so on probation it gives way to any replica
 * with records (R21); otherwise the others are rebuilt from it, and all cursors are lost. */
#include <inttypes.h>

#include "engine/recovery/replay.h"
#include "replica/replica.h"

#define SLICE 256u /* items read between requests */

static void repair_end(struct part *part)
{
    struct loop *l = &part->svc->loops[part->loop];

    part_health_move(part, HEALTH_SOUND);
    KVS_LOG(l->svc->host, KVS_LOG_WARN, "damage_removed",
            "partition=%s/%u records_kept=%" PRIu64 " leader=%s", part_table(part)->name,
            part->number, partition_leo(part->partition),
            part_placement(part)->leader == l->map->me ? "this" : "another");
    roles_take(l, part_table(part), part);
    l->needs_fetchers = 1;
    part_progress(part);
}

static void on_snapshot(void *arg, int rc)
{
    struct part *part = arg;

    if (rc == 0 && !part->closed) {
        repair_end(part);
    }
}

/* Whether it has to lead although its log ends before the newest item of its snapshot. */
static int must_skip(const struct part *part)
{
    const struct placement *pl = part_placement(part);

    return pl->leader == part->svc->loops[part->loop].map->me &&
           !partition_readable(part->partition);
}

/* Returns 0 while the replica has remains that it has to give up, since another one leads. */
static int remains_settle(struct part *part)
{
    struct loop *l = &part->svc->loops[part->loop];
    struct partition *empty;

    if (partition_loss(part->partition) == NULL || part_placement(part)->leader == l->map->me) {
        return 1;
    }
    if (partition_busy(part->partition) || part_renew(part->svc, part, &empty) != 0) {
        return 0;
    }
    partition_discard(l, part->partition);
    part->partition = empty;
    part->renewed++;
    partition_damage(empty);
    return 1;
}

void repair_look(struct part *part)
{
    const struct loop *l = &part->svc->loops[part->loop];

    if (part->health == HEALTH_DAMAGED && map_has_session(l->map, l->node_epoch) &&
        part_fate(part) == FATE_SALVAGE && remains_settle(part) &&
        partition_salvage(part->partition)) {
        if (!must_skip(part)) {
            repair_end(part);
        } else if (partition_skip_lost(part->partition, part_placement(part)->leader_epoch) == 0) {
            part->epoch_skipped = part_placement(part)->leader_epoch;
            part_health_move(part, HEALTH_MENDING);
        }
    }
    if (part->health == HEALTH_MENDING) { /* refused while one is being written */
        (void)partition_snapshot_begin(part->partition, SLICE, on_snapshot, part);
    }
}
