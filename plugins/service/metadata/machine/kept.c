/* SPDX-License-Identifier: MIT
 *
 * R22: replicas that may have committed records which their leader lacks; see machine.h. No move
 * and no split drops one, until it has caught up or an operator has decided. */
#include "machine.h"

int state_drops_kept(const struct meta_partition *p, const uint16_t *target, uint8_t count)
{
    const struct slots kept = state_slots_in(p, IN_KEPT);

    for (uint8_t i = 0; i < kept.count; i++) {
        if (!state_slot_in(target, count, kept.at[i])) {
            return 1;
        }
    }
    return 0;
}

int state_has_kept(const struct meta_table *t)
{
    for (uint32_t i = 0; i < t->spec.partitions; i++) {
        if (state_count_in(&t->partitions[i], IN_KEPT) > 0) {
            return 1;
        }
    }
    return 0;
}

static int tell(struct meta_work *w, struct meta_table *shared, uint32_t i, uint32_t slot,
                enum standing_event what)
{
    struct meta_partition before = shared->partitions[i];
    struct meta_table *t;

    if (!state_would_change(&before, slot, what)) {
        return 0;
    }
    t = state_own(w->s, shared);
    roster_note(&t->partitions[i], slot, what);
    return partition_settle(w, t, &t->partitions[i], &before);
}

/* {"op":"replicas.keep","id","node_epoch","streams":[n..]}: the node keeps records of these
 * partitions apart. */
int replicas_keep(struct meta_work *w, const json_t *cmd)
{
    const char *id = command_text(cmd, "id", META_NODE_ID_SIZE - 1);
    uint32_t slot = 0;
    const struct meta_node *n = id == NULL ? NULL : state_node(w->s, id, &slot);
    uint64_t epoch = 0;
    int changed = 0;
    size_t i;
    json_t *v;

    if (n == NULL || command_u64(cmd, "node_epoch", INT64_MAX, &epoch) != 0 ||
        epoch != n->node_epoch) {
        return KVS_ESTATE;
    }
    json_array_foreach(json_object_get(cmd, "streams"), i, v)
    {
        uint64_t stream = (uint64_t)json_integer_value(v);
        struct meta_table *t = state_table_by_id(w->s, stream >> 32);

        if (t != NULL && (uint32_t)stream < t->spec.partitions) {
            changed |= tell(w, t, (uint32_t)stream, slot, ON_KEEPING);
        }
    }
    return changed ? 0 : COMMAND_NO_EFFECT;
}

/* {"op":"replicas.release","table":id,"partition":n,"partition_epoch":n}: they give up what the
 * leader lacks. It leads on in a new epoch, so that they ask again. */
int replicas_release(struct meta_work *w, const json_t *cmd)
{
    uint64_t id = 0, i = UINT64_MAX, epoch = 0;
    struct meta_partition *p, before;
    struct meta_table *t;

    if (command_u64(cmd, "table", UINT32_MAX, &id) != 0 ||
        command_u64(cmd, "partition", UINT32_MAX, &i) != 0 ||
        command_u64(cmd, "partition_epoch", UINT32_MAX, &epoch) != 0) {
        return KVS_EINVAL;
    }
    t = state_table_by_id(w->s, id);
    if (t == NULL || i >= t->spec.partitions) {
        return KVS_ENOTFOUND;
    }
    before = t->partitions[i];
    if (before.partition_epoch != epoch || before.leader < 0 || before.probation_epoch != 0 ||
        state_count_in(&before, IN_KEPT) == 0) {
        return KVS_ECONFLICT;
    }
    t = state_own(w->s, t);
    p = &t->partitions[i];
    roster_note_others(p, -1, ON_RELEASING);
    p->unclean_epoch = p->unclean_epoch < p->leader_epoch ? p->leader_epoch - 1 : p->unclean_epoch;
    p->leader_epoch = epoch_after(w, p->leader_epoch);
    (void)partition_settle(w, t, p, &before);
    return 0;
}

int kept_abandon(struct meta_work *w, uint32_t slot)
{
    int changed = 0;

    for (uint32_t k = 0; k < w->s->table_count; k++) {
        for (uint32_t i = 0; i < w->s->tables[k]->spec.partitions; i++) {
            changed |= tell(w, w->s->tables[k], i, slot, ON_ABANDONING);
        }
    }
    return changed;
}
