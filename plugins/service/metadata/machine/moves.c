/* SPDX-License-Identifier: MIT
 *
 * Moves of replicas (R12); see machine.h. A move adds the new replicas and waits until they are in
 * sync. Then partition_settle completes it. */
#include "machine.h"

uint32_t state_moves_running(const struct meta_state *s)
{
    uint32_t n = 0;

    for (uint32_t t = 0; t < s->table_count; t++) {
        for (uint32_t i = 0; i < s->tables[t]->spec.partitions; i++) {
            n += s->tables[t]->partitions[i].target_count > 0;
        }
    }
    return n;
}

uint32_t move_width(const struct meta_partition *p, const uint16_t *target, uint8_t count)
{
    uint32_t width = p->replica_count;

    for (uint8_t i = 0; i < count; i++) {
        width += !state_slot_in(p->replicas, p->replica_count, target[i]);
    }
    return width;
}

void move_begin(struct meta_work *w, struct meta_table *shared, uint32_t partition,
                const uint16_t *target, uint8_t count)
{
    struct meta_table *t = state_own(w->s, shared);
    struct meta_partition *p = &t->partitions[partition], before = *p;

    for (uint8_t i = 0; i < count; i++) {
        if (!state_slot_in(before.replicas, before.replica_count, target[i])) {
            roster_add(p, target[i], STANDING_BEHIND);
            p->adding_count++;
        }
        slots_add(p->target, &p->target_count, target[i]);
    }
    (void)partition_settle(w, t, p, &before);
}

static int is_added(const struct meta_partition *p, uint32_t slot)
{
    return state_slot_in(p->replicas + (p->replica_count - p->adding_count), p->adding_count, slot);
}

/* Removes a replica that the move has added. The caller must start a new leader epoch: the replica
 * drops its log, but one of its fetches may still wait at the leader. If the replica returned in
 * the same epoch, that fetch would acknowledge records that the replica no longer has. */
static void added_remove(struct meta_partition *p, uint32_t slot)
{
    roster_remove(p, slot);
    p->adding_count--;
}

void move_divert(struct meta_work *w, struct meta_table *shared, uint32_t partition, uint32_t lost,
                 uint32_t other)
{
    struct meta_table *t = state_own(w->s, shared);
    struct meta_partition *p = &t->partitions[partition], before = *p;

    for (uint8_t i = 0; i < p->target_count; i++) {
        p->target[i] = p->target[i] == lost ? (uint16_t)other : p->target[i];
    }
    if (is_added(p, lost) && !state_is_in(p, lost, IN_ISR | IN_ELR | IN_KEPT)) {
        added_remove(p, lost);
        p->leader_epoch = epoch_after(w, p->leader_epoch);
    }
    slots_add(p->replicas, &p->replica_count, other);
    p->adding_count++;
    (void)partition_settle(w, t, p, &before);
}

/* R14: whether a new replica is in sync. Then it may have led, and may still have its lease. */
static int added_in_sync(const struct meta_partition *p)
{
    for (uint8_t i = (uint8_t)(p->replica_count - p->adding_count); i < p->replica_count; i++) {
        if (p->standings[i] == STANDING_IN_SYNC) {
            return 1;
        }
    }
    return 0;
}

/* Makes the former replicas the target, so that the new ones leave as in any other move. */
static int move_reverse(struct meta_partition *p, uint32_t min_isr)
{
    memset(p->target, 0, sizeof p->target);
    p->target_count = (uint8_t)(p->replica_count - p->adding_count);
    memcpy(p->target, p->replicas, p->target_count * sizeof *p->target);
    return move_ready(p, min_isr) ? 0 : KVS_ECONFLICT;
}

/* Ends the move at once, without the new replicas. */
static int move_undo(struct meta_work *w, struct meta_partition *p, uint32_t min_isr)
{
    int needed = 0;

    if (state_drops_kept(p, p->replicas, (uint8_t)(p->replica_count - p->adding_count))) {
        return KVS_ECONFLICT;
    }
    if (p->adding_count > 0) {
        p->leader_epoch = epoch_after(w, p->leader_epoch);
    }
    while (p->adding_count > 0) {
        needed |= state_is_in(p, p->replicas[p->replica_count - 1], IN_ISR | IN_ELR);
        added_remove(p, p->replicas[p->replica_count - 1]);
    }
    memset(p->target, 0, sizeof p->target);
    p->target_count = 0;
    p->handed = 0;
    return needed && state_count_in(p, IN_ISR | IN_ELR) < min_isr ? KVS_ECONFLICT : 0;
}

int move_cancel(struct meta_work *w, struct meta_table *shared, uint32_t partition)
{
    struct meta_table *t = state_own(w->s, shared);
    struct meta_partition *p = &t->partitions[partition], before = *p;
    int rc = w->level >= KVS_LEVEL_CARRIED && added_in_sync(p) ? move_reverse(p, t->spec.min_isr)
                                                               : move_undo(w, p, t->spec.min_isr);

    if (rc != 0) {
        *p = before;
        return rc;
    }
    (void)partition_settle(w, t, p, &before);
    return 0;
}

/* {"op":"move.finish","table":id,"partition":n,"leader_epoch":n}: completes a move that has waited
 * until the replicas that leave know that they do not lead, or have no lease. */
int move_finish(struct meta_work *w, const json_t *cmd)
{
    uint64_t id = 0, partition = UINT64_MAX, leader_epoch = 0;
    struct meta_partition *p, before;
    struct meta_table *t;

    if (command_u64(cmd, "table", UINT32_MAX, &id) != 0 ||
        command_u64(cmd, "partition", UINT32_MAX, &partition) != 0 ||
        command_u64(cmd, "leader_epoch", UINT32_MAX, &leader_epoch) != 0) {
        return KVS_EINVAL;
    }
    t = state_table_by_id(w->s, id);
    if (t == NULL || partition >= t->spec.partitions) {
        return KVS_ENOTFOUND;
    }
    if (!state_move_waits(t, &t->partitions[partition]) ||
        t->partitions[partition].leader_epoch != leader_epoch) {
        return KVS_ESTATE;
    }
    t = state_own(w->s, t);
    p = &t->partitions[partition];
    before = *p;
    w->finishing = 1;
    (void)partition_settle(w, t, p, &before);
    w->finishing = 0;
    return 0;
}
