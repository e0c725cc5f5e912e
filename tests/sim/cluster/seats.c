/* SPDX-License-Identifier: MIT
 *
 * Five metadata servers, of which three vote; see cluster.h. While troubles last, voters that are
 * down give their seats to standbys. Afterwards two voters are lost in turn, with nobody awake.
 *
 *   there are never fewer than three voters, and only one more while a seat is handed over
 *   after each loss, three servers that run vote again, also if the leader changes meanwhile
 *   the lost ones return as standbys */
#include "cluster.h"

#define VOTERS    3
#define SETTLE_MS 60000u
#define LOOK_MS   50u

static int count_of(uint32_t nodes)
{
    return __builtin_popcount(nodes);
}

void seats_changed(struct world *w)
{
    int count = count_of(agreed_voters(w));

    world_tell(w, "the voters are 0x%x", agreed_voters(w));
    if (count != VOTERS && count != VOTERS + 1) {
        world_fail(w, "the quorum has %d voters", count);
    }
}

static void settle(struct world *w, uint32_t lost)
{
    for (uint32_t ms = 0; (agreed_voters(w) & lost) != 0 || count_of(agreed_voters(w)) != VOTERS;
         ms += LOOK_MS) {
        uint32_t before = agreed_voters(w);

        if (ms > SETTLE_MS) {
            world_fail(w, "the voters stay 0x%x after the loss of 0x%x", agreed_voters(w), lost);
        }
        world_run(w, LOOK_MS);
        if (agreed_voters(w) != before && world_random(w, 2) == 0) {
            agreed_depose(w);
        }
    }
}

void seats_judge(struct world *w)
{
    uint32_t lost = 0, voters;

    settle(w, lost);
    while (count_of(lost) < 2) {
        uint32_t node = (uint32_t)world_random(w, w->conf->metadata_count);

        if ((agreed_voters(w) >> node & 1) != 0) {
            lost |= 1u << node;
            node_cut(&w->nodes[node]);
            settle(w, lost);
        }
    }
    voters = agreed_voters(w);
    for (uint32_t i = 0; i < w->conf->metadata_count; i++) {
        if ((lost >> i & 1) != 0) {
            node_boot(&w->nodes[i]);
        }
    }
    world_run(w, SETTLE_MS / 6);
    if (agreed_voters(w) != voters && !w->conf->zones) { /* which may need them */
        world_fail(w, "servers that have returned vote again: 0x%x", agreed_voters(w));
    }
    settle(w, 0);
}
