/* SPDX-License-Identifier: MIT
 *
 * The metadata service, as a single state machine: R3, R5, R6, R7; see state.h. */
#include "state.h"

/* The sets of a state are kept, since maps have them; they change as the table of standings
 * says. */
void metadata_notes(struct state *s, int n, enum standing_event what, int isr)
{
    enum standing now = has(s->map.isr, n) ? STANDING_IN_SYNC
                        : has(s->elr, n)   ? STANDING_ELIGIBLE
                                           : STANDING_BEHIND;
    enum standing next = standing_after(now, what, count(isr) >= MIN_ISR ? PEERS_SUFFICE : 0);

    s->map.isr = (uint8_t)((s->map.isr & ~(1 << n)) | (next == STANDING_IN_SYNC) << n);
    s->elr = (uint8_t)((s->elr & ~(1 << n)) | (next == STANDING_ELIGIBLE) << n);
}

static void isr_set(struct state *s, int isr)
{
    for (int n = 0; n < NODES; n++) {
        metadata_notes(s, n, has(isr, n) ? ON_JOINING : ON_LEAVING, isr);
        metadata_notes(s, n, ON_SETTLING, isr);
    }
}

int metadata_candidates(const struct state *s)
{
    int isr = s->map.isr & ~s->fenced;

    return isr != 0 ? isr : s->elr & ~s->fenced;
}

void metadata_elects(struct state *s, int n)
{
    s->map.leader = (uint8_t)n;
    s->map.leader_epoch++;
    s->map.partition_epoch++;
    isr_set(s, s->map.isr | 1 << n);
}

/* R3: removes the node from the ISR, even if it is the last member. */
void metadata_fences(struct state *s, int n)
{
    int changed = s->map.leader == n;

    s->fenced |= (uint8_t)(1 << n);
    if (has(s->map.isr, n) && wrong != FENCED_STAYS) {
        isr_set(s, s->map.isr & ~(1 << n));
        changed = 1;
    }
    s->map.leader = s->map.leader == n ? NOBODY : s->map.leader;
    s->map.partition_epoch += (uint8_t)changed;
}

void metadata_registers(struct state *s, int n)
{
    s->node_epochs[n]++;
    s->fenced &= (uint8_t) ~(1 << n);
}

static int is_current(const struct state *s, const struct change *c)
{
    return c->from == s->map.leader && c->leader_epoch == s->map.leader_epoch &&
           c->partition_epoch == s->map.partition_epoch && c->node_epoch == s->node_epochs[c->from];
}

static int may_all_enter(const struct state *s, const struct change *c)
{
    for (int f = 0; f < NODES; f++) {
        if (c->added[f] != 0 &&
            (c->added[f] != s->node_epochs[f] || has(s->fenced, f) || !has(s->map.replicas, f))) {
            return 0;
        }
    }
    return 1;
}

/* A repeated change may have been accepted before. Its sender only needs to know whether the ISR is
 * now as requested. */
static int is_so(const struct state *s, const struct change *c)
{
    return c->from == s->map.leader && c->leader_epoch == s->map.leader_epoch &&
           c->partition_epoch < s->map.partition_epoch && c->isr == s->map.isr;
}

static void answer(struct state *s, const struct change *c, int accepted, int current)
{
    struct node *r = &s->nodes[c->from];

    if (!leads(s, c->from) || r->map.leader_epoch != c->leader_epoch ||
        r->map.partition_epoch != c->partition_epoch || r->node_epoch != c->node_epoch) {
        return; /* the leader has a newer map */
    }
    if (accepted) {
        leader_answered(s, c);
    } else if (wrong == ROLLED_BACK || (wrong == ROLLED_BACK_IF_CURRENT && current)) {
        r->proposed = 0;
        leader_advance(s, c->from);
    }
}

int metadata_decides(struct state *s, int i, int answered)
{
    struct change c = s->changes[i];
    int current = is_current(s, &c), accepted = current && may_all_enter(s, &c);

    s->changes[i] = (struct change){0};
    if (accepted) {
        isr_set(s, c.isr);
        s->map.partition_epoch++;
    }
    if (answered) {
        answer(s, &c, accepted || is_so(s, &c), current);
    }
    return accepted;
}
