/* SPDX-License-Identifier: MIT
 *
 * Who leads a partition; see machine.h. standing.c says which replicas may.
 *
 * The ISR contains only nodes with a live session: fencing removes a node (R3). */
#include "machine.h"

#define GOLDEN_RATIO 0x9e3779b9u /* its fraction, in units of 2^-32 */

/* ---- epochs ---------------------------------------------------------------------------------- */

#define YEAR_2026_MS UINT64_C(1767225600000)

uint32_t epoch_of_time(uint64_t unix_ms)
{
    uint64_t ticks = unix_ms < YEAR_2026_MS ? 0 : (unix_ms - YEAR_2026_MS) / EPOCH_TICK_MS;

    return ticks < EPOCH_FIRST_MAX ? (uint32_t)ticks : EPOCH_FIRST_MAX;
}

uint32_t epoch_after(const struct meta_work *w, uint32_t epoch)
{
    uint32_t least = w->level >= KVS_LEVEL_CARRIED ? epoch_of_time(w->now) : 0;

    return epoch < least ? least : epoch + 1;
}

uint32_t table_highest_epoch(const struct meta_table *t)
{
    uint32_t highest = 0;

    for (uint32_t i = 0; i < t->spec.partitions; i++) {
        uint32_t epoch = t->partitions[i].leader_epoch;

        highest = epoch > highest ? epoch : highest;
    }
    return highest;
}

/* Epochs beyond EPOCH_FIRST_MAX may wrap around, so nothing is asserted about their order. */
static int is_above(uint32_t later, uint32_t epoch)
{
    return later > epoch || epoch > EPOCH_FIRST_MAX;
}

int table_leads_above(const struct meta_table *t, uint32_t epoch)
{
    for (uint32_t i = 0; i < t->spec.partitions; i++) {
        if (t->partitions[i].leader >= 0 && !is_above(t->partitions[i].leader_epoch, epoch)) {
            return 0;
        }
    }
    return 1;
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

/* The lowest leader_cost of the nodes `among` that have this state; UINT32_MAX: there is none. */
static uint32_t lowest_cost(const struct meta_state *s, const struct meta_table *t,
                            const struct meta_partition *p, struct slots among, uint32_t node_state)
{
    uint32_t lowest = UINT32_MAX;

    for (uint8_t i = 0; i < among.count && lowest > 0; i++) {
        if (s->nodes[among.at[i]].state == node_state) {
            uint32_t cost = leader_cost(s, t, p, among.at[i]);

            lowest = cost < lowest ? cost : lowest;
        }
    }
    return lowest;
}

/* R18: whether no member of the ISR in the state of this one would lead better. */
static int is_fittest(const struct meta_state *s, const struct meta_table *t,
                      const struct meta_partition *p, uint32_t slot)
{
    uint32_t cost = leader_cost(s, t, p, slot);

    return cost == 0 ||
           cost <= lowest_cost(s, t, p, state_slots_in(p, IN_ISR), s->nodes[slot].state);
}

/* The fittest of these nodes that have this state. R15: if the zone for leaders has some of them,
 * only those. */
static struct slots candidates_of(const struct meta_state *s, const struct meta_table *t,
                                  const struct meta_partition *p, struct slots among,
                                  uint32_t node_state)
{
    uint32_t cost = lowest_cost(s, t, p, among, node_state);
    struct slots all = {0}, in_zone = {0};

    for (uint8_t i = 0; i < among.count; i++) {
        uint16_t slot = among.at[i];

        if (s->nodes[slot].state != node_state || leader_cost(s, t, p, slot) > cost) {
            continue;
        }
        all.at[all.count++] = slot;
        if (state_in_leader_zone(s, t, slot)) {
            in_zone.at[in_zone.count++] = slot;
        }
    }
    return in_zone.count > 0 ? in_zone : all;
}

/* Steps of the golden ratio spread any run of partitions evenly, and also every n-th of them, so
 * the leaderships of a server reach all its loops. */
uint32_t state_zone_choice(const struct meta_table *t, uint32_t partition, struct slots in_zone)
{
    uint32_t turn = (t->id + partition) * GOLDEN_RATIO;
    uint32_t wanted = (uint32_t)((uint64_t)turn * in_zone.count >> 32);

    for (uint8_t i = 1; i < in_zone.count; i++) {
        uint32_t rank = 0;

        for (uint8_t k = 0; k < in_zone.count; k++) {
            rank += in_zone.at[k] < in_zone.at[i];
        }
        if (rank == wanted) {
            return in_zone.at[i];
        }
    }
    return in_zone.at[0];
}

uint32_t state_preferred(const struct meta_state *s, const struct meta_table *t,
                         const struct meta_partition *p)
{
    struct slots best;

    if (state_leader_zone(s, t)[0] == '\0') {
        return p->replicas[0];
    }
    best = candidates_of(s, t, p, state_slots_in(p, IN_ISR), NODE_ACTIVE);
    if (best.count == 0 || best.at[0] == p->replicas[0] ||
        !state_in_leader_zone(s, t, best.at[0])) {
        return p->replicas[0];
    }
    return state_zone_choice(t, (uint32_t)(p - t->partitions), best);
}

/* R7: chooses among the candidates: the first replica, otherwise the node that leads the fewest
 * partitions. If several lead equally few, the first of them is chosen. Returns -1 if there is
 * none. */
static int32_t choose(struct meta_work *w, const struct meta_table *t,
                      const struct meta_partition *p, struct slots among, uint32_t node_state)
{
    const struct slots candidates = candidates_of(w->s, t, p, among, node_state);
    int32_t best = -1;

    for (uint8_t i = 0; i < candidates.count; i++) {
        uint32_t slot = candidates.at[i];

        if (slot == p->replicas[0]) {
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
static int32_t choose_live(struct meta_work *w, const struct meta_table *t,
                           const struct meta_partition *p, struct slots among)
{
    int32_t slot = choose(w, t, p, among, NODE_ACTIVE);

    return slot >= 0 ? slot : choose(w, t, p, among, NODE_DRAINING);
}

static int32_t choose_in(struct meta_work *w, const struct meta_table *t,
                         const struct meta_partition *p, uint32_t set)
{
    return choose_live(w, t, p, state_slots_in(p, set));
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
    roster_note_others(p, slot, ON_OVERRULING);
    roster_note(p, (uint32_t)slot, ON_JOINING);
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
        (t->spec.unclean_recovery == RECOVERY_BALANCED &&
         state_count_in(p, IN_ISR | IN_ELR) == 0)) {
        slot = choose_in(w, t, p, IN_LAST_KNOWN);
    }
    if (slot < 0 && t->spec.unclean_recovery == RECOVERY_PROACTIVE) {
        slot = choose_in(w, t, p, IN_ANY);
    }
    if (slot >= 0) {
        KVS_DASSERT(w->s->host, "R7", t->spec.unclean_recovery != RECOVERY_MANUAL);
        lead_unclean(w, p, slot);
    }
}

/* The members of the ISR that stay after the move. */
static struct slots heirs_of(const struct meta_partition *p)
{
    struct slots isr = state_slots_in(p, IN_ISR), heirs = {0};

    for (uint8_t i = 0; i < isr.count; i++) {
        if (state_slot_in(p->target, p->target_count, isr.at[i])) {
            heirs.at[heirs.count++] = isr.at[i];
        }
    }
    return heirs;
}

/* R7: elects a live member of the ISR, otherwise one of the ELR. If there is neither, the partition
 * has no leader, unless the table allows an unclean election. */
static void elect(struct meta_work *w, const struct meta_table *t, struct meta_partition *p)
{
    int32_t slot = -1;

    /* R12: the move would not end under a leader that is leaving. */
    if (p->handed && w->level >= KVS_LEVEL_HEIRS) {
        slot = choose(w, t, p, heirs_of(p), NODE_ACTIVE);
    }
    if (slot < 0) {
        slot = choose_in(w, t, p, IN_ISR);
    }
    if (slot >= 0) {
        partition_leader_set(w, p, slot);
        return;
    }
    slot = choose_in(w, t, p, IN_ELR);
    if (slot < 0) {
        elect_unclean(w, t, p);
        return;
    }
    /* Only in states of format 1 are there others, without a live session. */
    roster_isr_set(p, &(uint16_t){(uint16_t)slot}, 1, UINT32_MAX);
    if (p->elr_restarted) {
        probation_begin(w, p);
    }
    KVS_DASSERT(w->s->host, "R21",
                !p->elr_restarted || w->level < KVS_LEVEL_PROOF || p->probation_epoch != 0 ||
                    p->leader_epoch > EPOCH_FIRST_MAX);
    partition_leader_set(w, p, slot);
}

/* ---- what follows from a change -------------------------------------------------------------- */

int move_ready(const struct meta_partition *p, uint32_t min_isr)
{
    uint32_t in_sync = 0;

    for (uint8_t i = 0; i < p->target_count; i++) {
        in_sync += (uint32_t)state_is_in(p, p->target[i], IN_ISR);
    }
    for (uint8_t i = 0; i < p->adding_count; i++) {
        uint16_t slot = p->replicas[p->replica_count - p->adding_count + i];

        if (state_slot_in(p->target, p->target_count, slot) && !state_is_in(p, slot, IN_ISR)) {
            return 0;
        }
    }
    return p->target_count > 0 && in_sync >= min_isr && p->probation_epoch == 0 &&
           !state_drops_kept(p, p->target, p->target_count);
}

int state_move_waits(const struct meta_table *t, const struct meta_partition *p)
{
    return p->handed && move_ready(p, t->spec.min_isr) && p->leader >= 0 &&
           state_slot_in(p->target, p->target_count, (uint32_t)p->leader);
}

__attribute__((unused)) static int has_new_replicas_in_sync(const struct meta_partition *p)
{
    for (int i = p->replica_count - p->adding_count; i < p->replica_count; i++) {
        if (state_slot_in(p->target, p->target_count, p->replicas[i]) &&
            !state_is_in(p, p->replicas[i], IN_ISR)) {
            return 0;
        }
    }
    return 1;
}

/* R12, R14: completes the move when it is ready. A leader that is being removed hands over first.
 * Any replica that is being removed may have led a moment ago, so it stays in the ISR until it
 * knows that it does not lead (move.finish). Until then, nothing is committed without it, so its
 * lease is harmless. Returns whether there is a new leader epoch. */
static int move_settle(struct meta_work *w, const struct meta_table *t, struct meta_partition *p)
{
    uint32_t min_isr = t->spec.min_isr;
    int32_t heir;

    if (!move_ready(p, min_isr)) {
        return 0;
    }
    if (p->leader >= 0 && !state_slot_in(p->target, p->target_count, (uint32_t)p->leader)) {
        heir = choose_live(w, t, p, heirs_of(p));
        if (heir >= 0) {
            partition_leader_set(w, p, heir);
            p->handed = 1;
        }
        return heir >= 0;
    }
    p->handed |= w->level >= KVS_LEVEL_CARRIED && p->target_count < p->replica_count;
    if (p->handed && !w->finishing) {
        return 0;
    }
    KVS_ASSERT(w->s->host, state_count_in(p, IN_ISR) >= min_isr); /* R12 */
    KVS_DASSERT(w->s->host, "R12", has_new_replicas_in_sync(p));
    KVS_DASSERT(w->s->host, "R14",
                p->target_count >= p->replica_count || w->finishing ||
                    w->level < KVS_LEVEL_CARRIED);
    KVS_DASSERT(w->s->host, "R22", !state_drops_kept(p, p->target, p->target_count));
    roster_keep(p, p->target, p->target_count);
    memset(p->target, 0, sizeof p->target);
    p->target_count = p->adding_count = p->handed = 0;
    return 1;
}

/* Whether a node would be elected if it joined an ISR of draining nodes. */
static int would_take_over(const struct meta_state *s, const struct meta_table *t,
                           const struct meta_partition *p, uint32_t slot)
{
    return s->nodes[slot].state == NODE_ACTIVE ||
           (!p->handed && leader_cost(s, t, p, slot) <
                              lowest_cost(s, t, p, state_slots_in(p, IN_ISR), NODE_DRAINING));
}

/* R18: a leader that is cut off may have dropped its followers from the ISR. One of the ELR returns
 * to it then, and takes over. The former leader stays in the ISR, so that nothing is committed
 * while it may have a lease (R14). That leaves no room for a probation (R21). */
static void recall_heir(struct meta_work *w, const struct meta_table *t, struct meta_partition *p)
{
    int32_t heir;

    if (p->leader < 0 || (w->s->nodes[p->leader].drain & DRAIN_CUT) == 0 || p->elr_restarted ||
        choose(w, t, p, state_slots_in(p, IN_ISR), NODE_ACTIVE) >= 0) {
        return;
    }
    heir = choose_in(w, t, p, IN_ELR);
    if (heir >= 0 && would_take_over(w->s, t, p, (uint32_t)heir)) {
        roster_note(p, (uint32_t)heir, ON_JOINING);
    }
}

static int leads_well(const struct meta_work *w, const struct meta_table *t,
                      const struct meta_partition *p)
{
    const struct meta_node *nodes = w->s->nodes;

    if (p->leader < 0 || !state_is_in(p, (uint32_t)p->leader, IN_ISR)) {
        return 0;
    }
    /* R12: the heir of a move stays, or the lead could return to the replica that is leaving. */
    if (!p->handed && !is_fittest(w->s, t, p, (uint32_t)p->leader)) {
        return 0;
    }
    if (nodes[p->leader].state != NODE_DRAINING) {
        return nodes[p->leader].state == NODE_ACTIVE;
    }
    /* R13: a draining leader hands over as soon as another node can lead. */
    return lowest_cost(w->s, t, p, state_slots_in(p, IN_ISR), NODE_ACTIVE) == UINT32_MAX;
}

/* R6: how many have to be in sync for a commit. During a probation, no number is enough. */
static uint32_t isr_needed(const struct meta_work *w, const struct meta_table *t,
                           const struct meta_partition *p)
{
    return w->level >= KVS_LEVEL_LATE_REPLICAS && p->probation_epoch != 0 && p->replica_count > 1
               ? UINT32_MAX
               : t->spec.min_isr;
}

/* What holds after every change of a partition, whatever the state and the command were. A failed
 * assertion would stop every member, so nothing here may depend on those. */
static void assert_settled(const struct meta_work *w, const struct meta_table *t,
                           const struct meta_partition *p, const struct meta_partition *before)
{
    const struct kvs_host *host = w->s->host;

    KVS_ASSERT(host, state_count_in(p, IN_ISR) < isr_needed(w, t, p) ||
                         state_count_in(p, IN_ELR) == 0); /* R6 */
    KVS_DASSERT(host, "R17",
                p->leader_epoch == before->leader_epoch ||
                    is_above(p->leader_epoch, before->leader_epoch));
    if (p->leader >= 0) {
        uint32_t state = w->s->nodes[p->leader].state;

        KVS_ASSERT(host, state_is_in(p, (uint32_t)p->leader, IN_ISR));    /* R7 */
        KVS_ASSERT(host, state == NODE_ACTIVE || state == NODE_DRAINING); /* R9 */
        KVS_ASSERT(host, leads_well(w, t, p));                            /* R13 */
        KVS_ASSERT(host, p->leader == before->leader ||
                             p->leader_epoch != before->leader_epoch); /* R17 */
    }
}

int partition_settle(struct meta_work *w, struct meta_table *t, struct meta_partition *p,
                     const struct meta_partition *before)
{
    int new_epoch = move_settle(w, t, p);

    recall_heir(w, t, p);
    roster_settle(p, isr_needed(w, t, p));
    if (!leads_well(w, t, p)) {
        partition_leader_set(w, p, -1);
        elect(w, t, p);
        roster_settle(p, isr_needed(w, t, p));
        new_epoch |= p->leader >= 0 || before->leader >= 0;
    }
    if (new_epoch) {
        p->leader_epoch = epoch_after(w, p->leader_epoch);
    }
    p->probation_epoch = p->replica_count > 1 ? p->probation_epoch : 0;
    assert_settled(w, t, p, before);
    if (memcmp(p, before, sizeof *p) == 0) {
        return 0;
    }
    if (p->unclean != before->unclean && spec_uniqueness(&t->spec) == UNIQUE_PER_TABLE) {
        index_scan_order(w, t); /* U19: the write that has freed a value may be lost */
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
    KVS_ASSERT(w->s->host, state_is_in(p, slot, IN_ISR)); /* R15 */
    partition_leader_set(w, p, (int32_t)slot);
    p->leader_epoch = epoch_after(w, p->leader_epoch);
    p->partition_epoch++;
    t->changed = w->s->version + 1;
}

/* ---- commands: leaders.gather, leaders.prefer, partition.recover ----------------------------- */

static int prefers_another(const struct meta_state *s, const struct meta_table *t,
                           const struct meta_partition *p)
{
    uint32_t slot = state_preferred(s, t, p);

    return p->leader >= 0 && p->leader != (int32_t)slot && s->nodes[slot].state == NODE_ACTIVE &&
           state_is_in(p, slot, IN_ISR) && is_fittest(s, t, p, slot);
}

int32_t state_heir(const struct meta_state *s, const struct meta_table *t,
                   const struct meta_partition *p)
{
    return !p->handed && prefers_another(s, t, p) ? (int32_t)state_preferred(s, t, p) : -1;
}

int32_t state_zone_heir(const struct meta_state *s, const struct meta_table *t,
                        const struct meta_partition *p)
{
    int32_t slot;

    if (p->leader < 0 || state_in_leader_zone(s, t, (uint32_t)p->leader)) {
        return -1;
    }
    slot = state_heir(s, t, p);
    return slot >= 0 && state_in_leader_zone(s, t, (uint32_t)slot) ? slot : -1;
}

/* R15: {"op":"leaders.gather","nodes":[slot..],"max":n}: these nodes take the leaderships that
 * belong in their zone. */
int leaders_gather(struct meta_work *w, const json_t *cmd)
{
    const json_t *nodes = json_object_get(cmd, "nodes");
    uint8_t is_named[META_NODE_MAX] = {0};
    uint64_t max = 0, moved = 0;

    if (command_u64(cmd, "max", UINT32_MAX, &max) != 0) {
        return KVS_EINVAL;
    }
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        json_int_t slot = json_integer_value(json_array_get(nodes, i));

        if (slot < 0 || slot >= w->s->node_count) {
            return KVS_EINVAL;
        }
        is_named[slot] = 1;
    }
    for (uint32_t k = 0; k < w->s->table_count; k++) {
        struct meta_table *t = w->s->tables[k];

        for (uint32_t i = 0; i < t->spec.partitions && moved < max; i++) {
            int32_t heir = state_zone_heir(w->s, t, &t->partitions[i]);

            if (heir >= 0 && is_named[heir]) {
                t = state_own(w->s, t);
                partition_lead_by(w, t, &t->partitions[i], (uint32_t)heir);
                moved++;
            }
        }
    }
    return moved == 0 ? COMMAND_NO_EFFECT : 0;
}

uint32_t table_prefer(struct meta_work *w, struct meta_table *shared, uint32_t max, int settled)
{
    struct meta_table *t = shared;
    uint32_t moved = 0;

    for (uint32_t i = 0; i < t->spec.partitions && moved < max; i++) {
        if (prefers_another(w->s, t, &t->partitions[i]) && !(settled && t->partitions[i].handed)) {
            t = state_own(w->s, t);
            partition_lead_by(w, t, &t->partitions[i], state_preferred(w->s, t, &t->partitions[i]));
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
        chosen = w->level >= KVS_LEVEL_SALVAGE ? choose_in(w, t, p, IN_DAMAGED) : -1;
        chosen = chosen >= 0 ? chosen : choose_in(w, t, p, IN_LAST_KNOWN);
        chosen = chosen >= 0 ? chosen : choose_in(w, t, p, IN_ANY);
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
            uint32_t slot = state_preferred(s, s->tables[t], p);

            preferred[slot]++;
            away[slot] += !p->handed && prefers_another(s, s->tables[t], p);
        }
    }
    for (uint32_t i = 0; i < s->node_count; i++) {
        uint32_t percent = preferred[i] == 0 ? 0 : away[i] * 100 / preferred[i];

        worst = percent > worst ? percent : worst;
    }
    return worst;
}
