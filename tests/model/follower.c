/* SPDX-License-Identifier: MIT
 *
 * Fetching, R10; see state.h. A response reaches the follower in the same step or never, because a
 * follower ignores late responses. */
#include "replica/fate.h"
#include "state.h"

struct fetch fetch_make(struct state *s, int f)
{
    struct node *r = &s->nodes[f];

    if (wrong != FOLLOWER_UNSYNCED) {
        log_sync(r, r->end);
    }
    return (struct fetch){.from = (uint8_t)f,
                          .to = has(r->map.replicas, f) ? r->map.leader : NOBODY,
                          .node_epoch = r->node_epoch,
                          .leader_epoch = r->map.leader_epoch,
                          .end = r->end,
                          .last_epoch = r->end > 0 ? (uint8_t)epoch_of(r->log[r->end - 1]) : 0};
}

int fetch_served(const struct state *s, const struct fetch *q)
{
    return q->to != NOBODY && leads(s, q->to) &&
           (s->nodes[q->to].map.leader_epoch == q->leader_epoch || wrong == NO_LEADER_EPOCH);
}

/* Finds the end of the leader's log for the epoch of the fetch's last entry, or for an earlier
 * epoch if the leader has none of that one. */
static int diverges(const struct node *l, const struct fetch *q, int *ret_epoch, int *ret_end)
{
    if (q->end == 0 || wrong == CUT_TO_HW) {
        return 0;
    }
    *ret_end = log_epoch_end(l, q->last_epoch);
    *ret_epoch = *ret_end > 0 ? epoch_of(l->log[*ret_end - 1]) : 0;
    return *ret_epoch != q->last_epoch || *ret_end < q->end;
}

/* A fetch confirms that the follower's log is durable up to its end. */
static void confirm(struct state *s, const struct fetch *q)
{
    struct node *l = &s->nodes[q->to];

    if (has(l->map.replicas, q->from) &&
        (q->node_epoch >= l->seen[q->from] || wrong == FORMER_FETCH)) {
        l->match[q->from] = (uint8_t)(q->end + 1);
        l->seen[q->from] = q->node_epoch;
        leader_advance(s, q->to);
    }
}

void fetch_arrives(struct state *s, const struct fetch *q)
{
    int epoch, end;

    if (!diverges(&s->nodes[q->to], q, &epoch, &end) || wrong == DIVERGED_CONFIRMS) {
        confirm(s, q);
    }
}

/* If the follower's log does not contain the epoch named by the leader, it is truncated to the end
 * of its own previous epoch. That may be beyond the leader's end, which the next fetch detects. */
static int where_to_cut(const struct node *r, int epoch, int end)
{
    int own_end = log_epoch_end(r, epoch);
    int own_epoch = own_end > 0 ? epoch_of(r->log[own_end - 1]) : 0;

    if (wrong == CUT_TO_LEADERS_END) {
        return least(end, r->end);
    }
    return own_epoch == epoch ? least(end, own_end) : own_end;
}

void fetch_done(struct state *s, int f)
{
    struct fetch q = fetch_make(s, f);
    struct node *r = &s->nodes[f], *l = &s->nodes[q.to];
    int epoch, end;

    fetch_arrives(s, &q);
    if (diverges(l, &q, &epoch, &end)) {
        end = where_to_cut(r, epoch, end);
        /* No disk loses a record here, so nothing but a truncation is ever needed. */
        if (fate_of(&(struct facts){.leader = LED_BY_ANOTHER,
                                    .leader_epoch = r->map.leader_epoch,
                                    .is_synced = 1,
                                    .last_epoch = q.last_epoch,
                                    .answer = end < r->hw ? ANSWER_CUTS_COMMITTED
                                                          : ANSWER_DIVERGES}) != FATE_TRUNCATE) {
            s->broken = CUT_COMMITTED;
        }
        log_cut(r, end);
        return;
    }
    for (int o = r->end; o < l->end; o++) {
        log_append(r, l->log[o]);
    }
    if (leader_reports(l) && l->hw > r->hw) {
        r->hw = (uint8_t)least(l->hw, r->end);
    }
}
