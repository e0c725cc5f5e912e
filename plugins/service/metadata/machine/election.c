/* SPDX-License-Identifier: MIT
 *
 * Leader, ISR and ELR of a partition; see machine.h.
 *
 * The ISR contains only nodes with a live session: fencing removes a node (R3). If too few nodes
 * remain when a node leaves, nothing more is committed, so the node that left still has every
 * committed record. It becomes eligible as leader, that is, it enters the ELR (R6). When the ISR is
 * large enough again, commits resume and the ELR is emptied. */
#include "machine.h"

int state_slot_in(const uint16_t *list, uint8_t count, uint32_t slot)
{
    for (uint8_t i = 0; i < count; i++) {
        if (list[i] == slot) {
            return 1;
        }
    }
    return 0;
}

void slots_add(uint16_t *list, uint8_t *count, uint32_t slot)
{
    if (!state_slot_in(list, *count, slot)) {
        list[(*count)++] = (uint16_t)slot;
    }
}

void slots_remove(uint16_t *list, uint8_t *count, uint32_t slot)
{
    for (uint8_t i = 0; i < *count; i++) {
        if (list[i] == slot) {
            memmove(&list[i], &list[i + 1], (size_t)(*count - i - 1) * sizeof *list);
            list[--*count] = 0;
            return;
        }
    }
}

static void slots_clear(uint16_t *list, uint8_t *count)
{
    memset(list, 0, *count * sizeof *list);
    *count = 0;
}

/* ---- epochs ---------------------------------------------------------------------------------- */

#define YEAR_2026_MS UINT64_C(1767225600000)

uint32_t epoch_of_time(uint64_t unix_ms)
{
    uint64_t ticks = unix_ms < YEAR_2026_MS ? 0 : (unix_ms - YEAR_2026_MS) / EPOCH_TICK_MS;

    return ticks < EPOCH_FIRST_MAX ? (uint32_t)ticks : EPOCH_FIRST_MAX;
}

uint32_t epoch_after(const struct meta_work *w, uint32_t epoch)
{
    uint32_t least = w->level >= KVS_LEVEL_RULES ? epoch_of_time(w->now) : 0;

    return epoch < least ? least : epoch + 1;
}

void table_epochs_raise(struct meta_work *w, struct meta_table *t, uint32_t epoch)
{
    for (uint32_t i = 0; i < t->spec.partitions; i++) {
        struct meta_partition *p = &t->partitions[i];

        p->leader_epoch = epoch_after(w, p->leader_epoch > epoch ? p->leader_epoch : epoch);
        p->partition_epoch++;
    }
}

/* ---- leaders --------------------------------------------------------------------------------- */

static void count_leads(struct meta_work *w)
{
    const struct meta_state *s = w->s;

    if (w->counted) {
        return;
    }
    w->counted = 1;
    memset(w->leads, 0, sizeof w->leads);
    for (uint32_t t = 0; t < s->table_count; t++) {
        for (uint32_t i = 0; i < s->tables[t]->spec.partitions; i++) {
            int32_t leader = s->tables[t]->partitions[i].leader;

            if (leader >= 0) {
                w->leads[leader]++;
            }
        }
    }
}

void partition_leader_set(struct meta_work *w, struct meta_partition *p, int32_t slot)
{
    if (w->counted && p->leader >= 0) {
        w->leads[p->leader]--;
    }
    p->leader = slot;
    if (w->counted && slot >= 0) {
        w->leads[slot]++;
    }
}

/* The lowest leader_cost of the nodes in `list` that have this state; UINT32_MAX: there is none. */
static uint32_t lowest_cost(const struct meta_state *s, const struct meta_partition *p,
                            const uint16_t *list, uint8_t count, uint32_t node_state)
{
    uint32_t lowest = UINT32_MAX;

    for (uint8_t i = 0; i < p->replica_count && lowest > 0; i++) {
        uint32_t slot = p->replicas[i];

        if (s->nodes[slot].state == node_state && state_slot_in(list, count, slot)) {
            uint32_t cost = leader_cost(s, p, slot);

            lowest = cost < lowest ? cost : lowest;
        }
    }
    return lowest;
}

/* R18: whether no member of the ISR in the state of this one would lead better. */
static int is_fittest(const struct meta_state *s, const struct meta_partition *p, uint32_t slot)
{
    uint32_t cost = leader_cost(s, p, slot);

    return cost == 0 || cost <= lowest_cost(s, p, p->isr, p->isr_count, s->nodes[slot].state);
}

/* R7: chooses among the fittest nodes in `list` that have this state: the preferred replica,
 * otherwise the node that leads the fewest partitions. If several lead equally few, the first of
 * them in `replicas` is chosen. Returns -1 if there is none. */
static int32_t choose(struct meta_work *w, const struct meta_partition *p, const uint16_t *list,
                      uint8_t count, uint32_t node_state)
{
    uint32_t cost = lowest_cost(w->s, p, list, count, node_state);
    int32_t best = -1;

    for (uint8_t i = 0; i < p->replica_count; i++) {
        uint32_t slot = p->replicas[i];

        if (w->s->nodes[slot].state != node_state || !state_slot_in(list, count, slot) ||
            leader_cost(w->s, p, slot) > cost) {
            continue;
        }
        if (i == 0) {
            return (int32_t)slot;
        }
        count_leads(w);
        if (best < 0 || w->leads[slot] < w->leads[best]) {
            best = (int32_t)slot;
        }
    }
    return best;
}

/* Like choose, for live nodes. A draining node is chosen only if there is no other. */
static int32_t choose_live(struct meta_work *w, const struct meta_partition *p,
                           const uint16_t *list, uint8_t count)
{
    int32_t slot = choose(w, p, list, count, NODE_ACTIVE);

    return slot >= 0 ? slot : choose(w, p, list, count, NODE_DRAINING);
}

static void isr_only(struct meta_partition *p, uint32_t slot)
{
    slots_clear(p->isr, &p->isr_count);
    slots_add(p->isr, &p->isr_count, slot);
    slots_remove(p->elr, &p->elr_count, slot);
    slots_remove(p->last_known, &p->last_known_count, slot);
}

/* R21: puts the leader that is being elected on probation, unless the former one still was. */
static void probation_begin(const struct meta_work *w, struct meta_partition *p)
{
    if (w->level >= KVS_LEVEL_PROOF && p->probation_epoch == 0) {
        p->probation_epoch = epoch_after(w, p->leader_epoch);
    }
}

/* R7: makes a replica the leader although it may lack committed records. */
static void lead_unclean(struct meta_work *w, struct meta_partition *p, int32_t slot)
{
    isr_only(p, (uint32_t)slot);
    slots_clear(p->elr, &p->elr_count);
    slots_clear(p->last_known, &p->last_known_count);
    partition_leader_set(w, p, slot);
    p->unclean++;
    p->unclean_epoch = w->level >= KVS_LEVEL_PROOF ? epoch_after(w, p->leader_epoch) : 0;
    probation_begin(w, p);
    w->s->unclean_elections++;
}

/* R7: called if no eligible replica is alive. Elects another one if the table's policy allows
 * it. */
static void elect_unclean(struct meta_work *w, const struct meta_table *t, struct meta_partition *p)
{
    int32_t slot = -1;

    if (t->spec.unclean_recovery == RECOVERY_PROACTIVE ||
        (t->spec.unclean_recovery == RECOVERY_BALANCED && p->isr_count + p->elr_count == 0)) {
        slot = choose_live(w, p, p->last_known, p->last_known_count);
    }
    if (slot < 0 && t->spec.unclean_recovery == RECOVERY_PROACTIVE) {
        slot = choose_live(w, p, p->replicas, p->replica_count);
    }
    if (slot >= 0) {
        lead_unclean(w, p, slot);
    }
}

/* R7: elects a live member of the ISR, otherwise one of the ELR. If there is neither, the partition
 * has no leader, unless the table allows an unclean election. */
static void elect(struct meta_work *w, const struct meta_table *t, struct meta_partition *p)
{
    int32_t slot = choose_live(w, p, p->isr, p->isr_count);

    if (slot >= 0) {
        partition_leader_set(w, p, slot);
        return;
    }
    slot = choose_live(w, p, p->elr, p->elr_count);
    if (slot < 0) {
        elect_unclean(w, t, p);
        return;
    }
    while (p->isr_count > 0) { /* only in states of format 1: members without a live session */
        partition_isr_leave(p, p->isr[0], UINT32_MAX);
    }
    isr_only(p, (uint32_t)slot); /* R3 */
    if (p->elr_restarted) {
        probation_begin(w, p);
    }
    partition_leader_set(w, p, slot);
}

/* ---- ISR and ELR ----------------------------------------------------------------------------- */

void partition_isr_leave(struct meta_partition *p, uint32_t slot, uint32_t min_isr)
{
    if (!state_slot_in(p->isr, p->isr_count, slot)) {
        return;
    }
    slots_remove(p->isr, &p->isr_count, slot);
    if (p->isr_count < min_isr) { /* R6 */
        slots_add(p->elr, &p->elr_count, slot);
    }
}

void partition_yield(struct meta_partition *p, int32_t heir)
{
    while (p->isr_count > 0) {
        slots_add(p->last_known, &p->last_known_count, p->isr[0]);
        slots_remove(p->isr, &p->isr_count, p->isr[0]);
    }
    if (heir >= 0) {
        slots_remove(p->last_known, &p->last_known_count, (uint32_t)heir);
        slots_add(p->elr, &p->elr_count, (uint32_t)heir);
    }
}

/* R6: empties the ELR when enough replicas are in sync, since records can then be committed without
 * it. */
static void elr_settle(struct meta_partition *p, uint32_t min_isr)
{
    if (p->isr_count >= min_isr) {
        slots_clear(p->elr, &p->elr_count);
        slots_clear(p->last_known, &p->last_known_count);
        p->elr_restarted = 0;
    }
}

int move_ready(const struct meta_partition *p, uint32_t min_isr)
{
    uint32_t in_sync = 0;

    for (uint8_t i = 0; i < p->target_count; i++) {
        in_sync += (uint32_t)state_slot_in(p->isr, p->isr_count, p->target[i]);
    }
    for (uint8_t i = 0; i < p->adding_count; i++) {
        uint16_t slot = p->replicas[p->replica_count - p->adding_count + i];

        if (state_slot_in(p->target, p->target_count, slot) &&
            !state_slot_in(p->isr, p->isr_count, slot)) {
            return 0;
        }
    }
    return p->target_count > 0 && in_sync >= min_isr && p->probation_epoch == 0;
}

int state_move_waits(const struct meta_table *t, const struct meta_partition *p)
{
    return p->handed && move_ready(p, t->spec.min_isr) && p->leader >= 0 &&
           state_slot_in(p->target, p->target_count, (uint32_t)p->leader);
}

/* R12, R14: completes the move when it is ready. A leader that is being removed hands over first.
 * Any replica that is being removed may have led a moment ago, so it stays in the ISR until it
 * knows that it does not lead (move.finish). Until then, nothing is committed without it, so its
 * lease is harmless. Returns whether there is a new leader epoch. */
static int move_settle(struct meta_work *w, struct meta_partition *p, uint32_t min_isr)
{
    int32_t heir;

    if (!move_ready(p, min_isr)) {
        return 0;
    }
    if (p->leader >= 0 && !state_slot_in(p->target, p->target_count, (uint32_t)p->leader)) {
        uint16_t heirs[META_SLOT_MAX];
        uint8_t count = 0;

        for (uint8_t i = 0; i < p->isr_count; i++) {
            if (state_slot_in(p->target, p->target_count, p->isr[i])) {
                heirs[count++] = p->isr[i];
            }
        }
        heir = choose_live(w, p, heirs, count);
        if (heir >= 0) {
            partition_leader_set(w, p, heir);
            p->handed = 1;
        }
        return heir >= 0;
    }
    p->handed |= w->level >= KVS_LEVEL_RULES && p->target_count < p->replica_count;
    if (p->handed && !w->finishing) {
        return 0;
    }
    KVS_ASSERT(w->s->host, p->isr_count >= min_isr); /* R12 */
    memcpy(p->replicas, p->target, sizeof p->replicas);
    p->replica_count = p->target_count;
    p->adding_count = 0;
    p->handed = 0;
    slots_clear(p->target, &p->target_count);
    return 1;
}

/* Sorts the list in the order of `replicas` and drops nodes that are not among them, so that equal
 * sets have equal bytes. */
static void slots_order(const struct meta_partition *p, uint16_t *list, uint8_t *count)
{
    uint16_t ordered[META_SLOT_MAX] = {0};
    uint8_t n = 0;

    for (uint8_t i = 0; i < p->replica_count; i++) {
        if (state_slot_in(list, *count, p->replicas[i])) {
            ordered[n++] = p->replicas[i];
        }
    }
    memcpy(list, ordered, sizeof ordered);
    *count = n;
}

/* Whether a node would be elected if it joined an ISR of draining nodes. */
static int would_take_over(const struct meta_state *s, const struct meta_partition *p,
                           uint32_t slot)
{
    return s->nodes[slot].state == NODE_ACTIVE ||
           (!p->handed &&
            leader_cost(s, p, slot) < lowest_cost(s, p, p->isr, p->isr_count, NODE_DRAINING));
}

/* R18: a leader that is cut off may have dropped its followers from the ISR. One of the ELR returns
 * to it then, and takes over. The former leader stays in the ISR, so that nothing is committed
 * while it may have a lease (R14). That leaves no room for a probation (R21). */
static void recall_heir(struct meta_work *w, struct meta_partition *p)
{
    int32_t heir;

    if (p->leader < 0 || (w->s->nodes[p->leader].drain & DRAIN_CUT) == 0 || p->elr_restarted ||
        choose(w, p, p->isr, p->isr_count, NODE_ACTIVE) >= 0) {
        return;
    }
    heir = choose_live(w, p, p->elr, p->elr_count);
    if (heir >= 0 && would_take_over(w->s, p, (uint32_t)heir)) {
        slots_remove(p->elr, &p->elr_count, (uint32_t)heir);
        slots_add(p->isr, &p->isr_count, (uint32_t)heir);
    }
}

static int leads_well(const struct meta_work *w, const struct meta_partition *p)
{
    const struct meta_node *nodes = w->s->nodes;

    if (p->leader < 0 || !state_slot_in(p->isr, p->isr_count, (uint32_t)p->leader)) {
        return 0;
    }
    /* R12: the heir of a move stays, or the lead could return to the replica that is leaving. */
    if (!p->handed && !is_fittest(w->s, p, (uint32_t)p->leader)) {
        return 0;
    }
    if (nodes[p->leader].state != NODE_DRAINING) {
        return nodes[p->leader].state == NODE_ACTIVE;
    }
    /* R13: a draining leader hands over as soon as another node can lead. */
    for (uint8_t i = 0; i < p->isr_count; i++) {
        if (nodes[p->isr[i]].state == NODE_ACTIVE) {
            return 0;
        }
    }
    return 1;
}

/* What holds after every change of a partition, whatever the state and the command were. A failed
 * assertion would stop every member, so nothing here may depend on those. */
static void assert_settled(const struct meta_work *w, const struct meta_table *t,
                           const struct meta_partition *p, const struct meta_partition *before)
{
    const struct kvs_host *host = w->s->host;

    KVS_ASSERT(host, p->isr_count < t->spec.min_isr || p->elr_count == 0); /* R6 */
    if (p->leader >= 0) {
        uint32_t state = w->s->nodes[p->leader].state;

        KVS_ASSERT(host, state_slot_in(p->isr, p->isr_count, (uint32_t)p->leader)); /* R7 */
        KVS_ASSERT(host, state == NODE_ACTIVE || state == NODE_DRAINING);           /* R9 */
        KVS_ASSERT(host, leads_well(w, p));                                         /* R13 */
        KVS_ASSERT(host, p->leader == before->leader ||
                             p->leader_epoch != before->leader_epoch); /* R17 */
    }
}

int partition_settle(struct meta_work *w, struct meta_table *t, struct meta_partition *p,
                     const struct meta_partition *before)
{
    int new_epoch = move_settle(w, p, t->spec.min_isr);

    trust_recall(p);
    slots_order(p, p->elr, &p->elr_count);
    recall_heir(w, p);
    slots_order(p, p->isr, &p->isr_count);
    slots_order(p, p->last_known, &p->last_known_count);
    elr_settle(p, t->spec.min_isr);
    if (!leads_well(w, p)) {
        partition_leader_set(w, p, -1);
        elect(w, t, p);
        elr_settle(p, t->spec.min_isr);
        new_epoch |= p->leader >= 0 || before->leader >= 0;
    }
    if (new_epoch) {
        p->leader_epoch = epoch_after(w, p->leader_epoch);
    }
    slots_order(p, p->damaged, &p->damaged_count);
    if (p->leader >= 0) { /* R20: they now give up what they cannot use */
        slots_clear(p->damaged, &p->damaged_count);
    }
    trust_recall(p); /* only forgets one that has left last_known since */
    p->probation_epoch = p->replica_count > 1 ? p->probation_epoch : 0;
    assert_settled(w, t, p, before);
    if (memcmp(p, before, sizeof *p) == 0) {
        return 0;
    }
    p->partition_epoch++;
    t->changed = w->s->version + 1;
    return 1;
}

void table_settle(struct meta_work *w, struct meta_table *t)
{
    for (uint32_t i = 0; i < t->spec.partitions; i++) {
        struct meta_partition before = t->partitions[i];

        (void)partition_settle(w, t, &t->partitions[i], &before);
    }
}

/* Makes a live member of the ISR the leader. */
static void partition_lead_by(struct meta_work *w, struct meta_table *t, struct meta_partition *p,
                              uint32_t slot)
{
    KVS_ASSERT(w->s->host, state_slot_in(p->isr, p->isr_count, slot)); /* R15 */
    partition_leader_set(w, p, (int32_t)slot);
    p->leader_epoch = epoch_after(w, p->leader_epoch);
    p->partition_epoch++;
    t->changed = w->s->version + 1;
}

/* ---- commands: leaders.prefer, partition.recover --------------------------------------------- */

static int prefers_another(const struct meta_state *s, const struct meta_partition *p)
{
    return p->leader >= 0 && p->leader != p->replicas[0] &&
           s->nodes[p->replicas[0]].state == NODE_ACTIVE &&
           state_slot_in(p->isr, p->isr_count, p->replicas[0]) && is_fittest(s, p, p->replicas[0]);
}

uint32_t table_prefer(struct meta_work *w, struct meta_table *shared, uint32_t max, int settled)
{
    struct meta_table *t = shared;
    uint32_t moved = 0;

    for (uint32_t i = 0; i < t->spec.partitions && moved < max; i++) {
        if (prefers_another(w->s, &t->partitions[i]) && !(settled && t->partitions[i].handed)) {
            t = state_own(w->s, t);
            partition_lead_by(w, t, &t->partitions[i], t->partitions[i].replicas[0]);
            moved++;
        }
    }
    return moved;
}

/* R15: {"op":"leaders.prefer","table":name?,"max":n?,"settled":0|1?}. settled: skips partitions
 * whose leader was replaced because its replica is being removed (R12). Returning the leadership to
 * that replica would stop the move. Commands of earlier releases lack this member and keep their
 * effect. */
int leaders_prefer(struct meta_work *w, const json_t *cmd, uint64_t *ret_moved)
{
    const char *name = command_text(cmd, "table", KVS_TABLE_NAME_SIZE_MAX);
    uint64_t max = UINT32_MAX, moved = 0, settled = 0;

    if (command_u64(cmd, "max", UINT32_MAX, &max) != 0 ||
        command_u64(cmd, "settled", 1, &settled) != 0) {
        return KVS_EINVAL;
    }
    if (name != NULL && state_table(w->s, name) == NULL) {
        return KVS_ENOTFOUND;
    }
    for (uint32_t t = 0; t < w->s->table_count; t++) {
        if (name == NULL || strcmp(name, w->s->tables[t]->name) == 0) {
            moved += table_prefer(w, w->s->tables[t], (uint32_t)(max - moved), (int)settled);
        }
    }
    *ret_moved = moved;
    return moved == 0 ? COMMAND_NO_EFFECT : 0;
}

/* R7: {"op":"partition.recover","table":name,"partition":n,"node":id?}: manual recovery of a
 * partition without a leader. Without "node", a damaged replica becomes the leader, else a member
 * of the last known ELR, else any live replica, and gives way to a fuller one (R21). "overrides":1
 * replaces a leader (R22). */
int partition_recover(struct meta_work *w, const json_t *cmd)
{
    const char *name = command_text(cmd, "table", KVS_TABLE_NAME_SIZE_MAX);
    const char *id = command_text(cmd, "node", META_NODE_ID_SIZE - 1);
    struct meta_table *t = name == NULL ? NULL : state_table(w->s, name);
    struct meta_partition *p, before;
    uint64_t at = UINT64_MAX;
    uint32_t slot = 0;
    int32_t chosen;

    if (t == NULL || command_u64(cmd, "partition", t->spec.partitions - 1, &at) != 0 ||
        at == UINT64_MAX) {
        return t == NULL ? KVS_ENOTFOUND : KVS_EINVAL;
    }
    p = &t->partitions[at];
    before = *p;
    if (p->leader >= 0 &&
        (w->level < KVS_LEVEL_PROOF || json_object_get(cmd, "overrides") == NULL)) {
        return KVS_ECONFLICT;
    }
    if (id != NULL) {
        const struct meta_node *n = state_node(w->s, id, &slot);
        int live = n != NULL && state_is_live(n);

        chosen = live && state_slot_in(p->replicas, p->replica_count, slot) ? (int32_t)slot : -1;
    } else {
        /* A damaged replica gives up its remains if another leads, even an empty one. */
        chosen =
            w->level >= KVS_LEVEL_SALVAGE ? choose_live(w, p, p->damaged, p->damaged_count) : -1;
        chosen = chosen >= 0 ? chosen : choose_live(w, p, p->last_known, p->last_known_count);
        chosen = chosen >= 0 ? chosen : choose_live(w, p, p->replicas, p->replica_count);
    }
    if (chosen < 0) {
        return KVS_ENOREPLICAS;
    }
    t = state_own(w->s, t);
    p = &t->partitions[at];
    lead_unclean(w, p, chosen);
    p->probation_epoch = id == NULL ? p->probation_epoch : 0;
    p->leader_epoch = epoch_after(w, p->leader_epoch);
    (void)partition_settle(w, t, p, &before);
    return 0;
}

/* ---- questions ------------------------------------------------------------------------------- */

uint32_t state_leads_movable(const struct meta_state *s, uint32_t slot)
{
    uint32_t n = 0;

    for (uint32_t t = 0; t < s->table_count; t++) {
        for (uint32_t i = 0; i < s->tables[t]->spec.partitions; i++) {
            const struct meta_partition *p = &s->tables[t]->partitions[i];
            uint8_t r = 0;

            while (r < p->replica_count && s->nodes[p->replicas[r]].state != NODE_ACTIVE) {
                r++;
            }
            n += p->leader == (int32_t)slot && r < p->replica_count;
        }
    }
    return n;
}

uint32_t state_leader_imbalance(const struct meta_state *s)
{
    uint32_t preferred[META_NODE_MAX] = {0}, away[META_NODE_MAX] = {0}, worst = 0;

    for (uint32_t t = 0; t < s->table_count; t++) {
        for (uint32_t i = 0; i < s->tables[t]->spec.partitions; i++) {
            const struct meta_partition *p = &s->tables[t]->partitions[i];

            preferred[p->replicas[0]]++;
            away[p->replicas[0]] += !p->handed && prefers_another(s, p);
        }
    }
    for (uint32_t i = 0; i < s->node_count; i++) {
        uint32_t percent = preferred[i] == 0 ? 0 : away[i] * 100 / preferred[i];

        worst = percent > worst ? percent : worst;
    }
    return worst;
}
