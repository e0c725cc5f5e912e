/* SPDX-License-Identifier: MIT
 *
 * ISR changes proposed by leaders; see state.h.
 *
 * R3, R4, R5. Only the leader of the current epoch may change the ISR, and only if it knows the
 * current state. It must be in the new ISR itself. Each new member needs a live session with the
 * node epoch under which the leader saw it catch up, and must not be shutting down. */
#include "machine.h"

static int list_read(const struct meta_state *s, const json_t *list, struct alter_change *c)
{
    size_t i;
    json_t *v;

    if (!json_is_array(list) || json_array_size(list) == 0 ||
        json_array_size(list) > META_SLOT_MAX) {
        return KVS_EINVAL;
    }
    json_array_foreach(list, i, v)
    {
        const char *id = command_text(v, "id", META_NODE_ID_SIZE - 1);
        uint64_t epoch = UINT64_MAX;
        uint32_t slot = 0;

        if (id == NULL || command_u64(v, "node_epoch", INT64_MAX, &epoch) != 0 ||
            epoch == UINT64_MAX) {
            return KVS_EINVAL;
        }
        if (state_node(s, id, &slot) == NULL) {
            c->unknown = 1;
            continue;
        }
        for (uint32_t k = 0; k < c->isr_count; k++) {
            if (c->isr[k] == slot) {
                return KVS_EINVAL;
            }
        }
        c->node_epochs[c->isr_count] = epoch;
        c->isr[c->isr_count++] = (uint16_t)slot;
    }
    return 0;
}

int alter_read(const struct meta_state *s, const json_t *v, struct alter_change *ret_change)
{
    uint64_t partition = UINT64_MAX, leader_epoch = UINT64_MAX, partition_epoch = UINT64_MAX;
    uint64_t yields = 0;

    memset(ret_change, 0, sizeof *ret_change);
    ret_change->table = UINT64_MAX;
    if (!json_is_object(v) || command_u64(v, "table", UINT32_MAX, &ret_change->table) != 0 ||
        command_u64(v, "partition", UINT32_MAX, &partition) != 0 ||
        command_u64(v, "leader_epoch", UINT32_MAX, &leader_epoch) != 0 ||
        command_u64(v, "partition_epoch", UINT32_MAX, &partition_epoch) != 0 ||
        command_u64(v, "yields", leader_epoch & UINT32_MAX, &yields) != 0 ||
        ret_change->table == UINT64_MAX || partition == UINT64_MAX || leader_epoch == UINT64_MAX ||
        partition_epoch == UINT64_MAX) {
        return KVS_EINVAL;
    }
    ret_change->yields = (uint32_t)yields;
    ret_change->leaves_one_out = json_is_true(json_object_get(v, "leaves_one_out"));
    ret_change->partition = (uint32_t)partition;
    ret_change->leader_epoch = (uint32_t)leader_epoch;
    ret_change->partition_epoch = (uint32_t)partition_epoch;
    return list_read(s, json_object_get(v, "isr"), ret_change);
}

static enum alter_status check_members(const struct meta_state *s, const struct meta_partition *p,
                                       const struct alter_change *c)
{
    int leader_in = 0;

    if (c->unknown) {
        return ALTER_INELIGIBLE;
    }
    for (uint32_t i = 0; i < c->isr_count; i++) {
        const struct meta_node *n = &s->nodes[c->isr[i]];

        leader_in |= p->leader == (int32_t)c->isr[i];
        if (!state_slot_in(p->replicas, p->replica_count, c->isr[i])) {
            return ALTER_INELIGIBLE;
        }
        if (state_is_in(p, c->isr[i], IN_ISR)) {
            continue;
        }
        if (n->node_epoch != c->node_epochs[i]) { /* R4, R5: the node has registered again */
            return ALTER_STALE_NODE_EPOCH;
        }
        if (n->state == NODE_FENCED || (n->drain & DRAIN_SHUTDOWN) != 0) {
            return ALTER_INELIGIBLE;
        }
    }
    return leader_in ? ALTER_OK : ALTER_INELIGIBLE;
}

enum alter_status alter_check(const struct meta_state *s, uint32_t sender,
                              const struct alter_change *c, struct meta_partition **ret_p)
{
    struct meta_table *t = state_table_by_id(s, c->table);
    struct meta_partition *p;

    *ret_p = NULL;
    if (t == NULL || c->partition >= t->spec.partitions) {
        return ALTER_NOT_FOUND;
    }
    p = &t->partitions[c->partition];
    *ret_p = p;
    if (p->leader != (int32_t)sender) {
        return ALTER_NOT_LEADER;
    }
    if (p->leader_epoch != c->leader_epoch) {
        return ALTER_STALE_LEADER_EPOCH;
    }
    if (p->partition_epoch != c->partition_epoch) {
        return ALTER_STALE_PARTITION_EPOCH;
    }
    return c->yields != 0 ? ALTER_OK : check_members(s, p, c);
}

/* Replaces the ISR with the proposed one. R6: removed members were in sync until now, so they
 * become eligible if too few remain. R5: the partition epoch increases even if the ISR stays the
 * same. A leader can therefore abandon an earlier proposal by proposing the current ISR: the
 * earlier one is then rejected as stale. R21: any proposal ends a probation. */
static void change_apply(struct meta_work *w, const struct alter_change *c)
{
    struct meta_table *t = state_own(w->s, state_table_by_id(w->s, c->table));
    struct meta_partition *p = &t->partitions[c->partition], before = *p;

    if (w->level >= KVS_LEVEL_LATE_REPLICAS && c->leaves_one_out && p->probation_epoch != 0 &&
        !t->spec.syncs_later) {
        p->unawaited_epoch = p->probation_epoch;
        roster_note_others(p, p->leader, ON_PASSING_OVER);
    }
    KVS_DASSERT(w->s->host, "R3",
                p->leader >= 0 &&
                    state_slot_in(c->isr, (uint8_t)c->isr_count, (uint32_t)p->leader));
    p->probation_epoch = 0;
    roster_isr_set(p, c->isr, c->isr_count, t->spec.min_isr);
    if (!partition_settle(w, t, p, &before)) {
        p->partition_epoch++;
        t->changed = w->s->version + 1;
    }
    KVS_DASSERT(w->s->host, "R5",
                before.partition_epoch == c->partition_epoch &&
                    p->partition_epoch != c->partition_epoch);
}

/* R21. If the successor has registered again, its log is unknown, and the leader starts over. */
static void change_yield(struct meta_work *w, const struct alter_change *c)
{
    struct meta_table *t = state_own(w->s, state_table_by_id(w->s, c->table));
    struct meta_partition *p = &t->partitions[c->partition], before = *p;
    int32_t heir = c->isr[0];

    p->probation_epoch = c->yields;
    if (!c->unknown && w->s->nodes[heir].node_epoch == c->node_epochs[0] &&
        state_slot_in(p->replicas, p->replica_count, c->isr[0])) {
        roster_note_others(p, -1, ON_YIELDING);
        if (heir != p->leader) {
            roster_note(p, (uint32_t)heir, ON_PROVING_FULLER);
        }
    }
    partition_leader_set(w, p, -1);
    (void)partition_settle(w, t, p, &before);
}

/* {"op":"isr.alter","id","node_epoch","changes":[{"table","partition","leader_epoch",
 *  "partition_epoch","isr":[{"id","node_epoch"}..],"yields":n?,"leaves_one_out":true?}]}
 *
 * Each change is accepted or rejected individually; the sender sees the result in the state.
 * KVS_ESTATE: the sender's own epoch has ended. */
int isr_alter(struct meta_work *w, const json_t *cmd)
{
    const char *id = command_text(cmd, "id", META_NODE_ID_SIZE - 1);
    const json_t *changes = json_object_get(cmd, "changes");
    struct meta_node *n = id == NULL ? NULL : state_node(w->s, id, NULL);
    uint64_t epoch = UINT64_MAX;
    int changed = 0;
    size_t i;
    json_t *v;

    if (id == NULL || !json_is_array(changes) ||
        command_u64(cmd, "node_epoch", INT64_MAX, &epoch) != 0) {
        return KVS_EINVAL;
    }
    if (n == NULL || n->state == NODE_FENCED || n->node_epoch != epoch) {
        return KVS_ESTATE;
    }
    json_array_foreach(changes, i, v)
    {
        struct meta_partition *p;
        struct alter_change c;

        if (alter_read(w->s, v, &c) == 0 &&
            alter_check(w->s, (uint32_t)(n - w->s->nodes), &c, &p) == ALTER_OK) {
            (c.yields != 0 ? change_yield : change_apply)(w, &c);
            changed = 1;
        }
    }
    return changed ? 0 : COMMAND_NO_EFFECT;
}
