/* SPDX-License-Identifier: MIT
 *
 * What is wrong with the metadata servers and their state; see health.h. */
#include <stdio.h>
#include <string.h>

#include "health.h"

/* Since when this member is down; 0: it is up, or this is unknown. Only the leader is in contact
 * with the other members. Without a leader, the result comes from the outages that the last leader
 * recorded. */
static uint64_t lost_since(const struct look *l, const struct kvs_consensus_status *st,
                           const struct kvs_member *m)
{
    if (strcmp(m->id, st->id) == 0) {
        return 0;
    }
    if (st->state == KVS_CONSENSUS_LEADER) {
        return m->online ? 0 : l->now_ms;
    }
    return st->leader_id[0] == '\0' ? outages_recorded(l->self, m->id, "member_lost") : 0;
}

/* Reports voters that respond, but do not store the log. */
static void look_stalled(struct look *l, const struct kvs_consensus_status *st)
{
    uint32_t voters = 0, storing = 0;

    for (uint32_t i = 0; i < st->member_count && i < KVS_CONSENSUS_MEMBER_MAX; i++) {
        const struct kvs_member *m = &st->members[i];

        voters += m->role == KVS_ROLE_VOTER;
        storing += m->role == KVS_ROLE_VOTER && m->online && !members_is_stalled(l->self, m);
    }
    for (uint32_t i = 0; i < st->member_count && i < KVS_CONSENSUS_MEMBER_MAX; i++) {
        if (st->members[i].role == KVS_ROLE_VOTER && members_is_stalled(l->self, &st->members[i])) {
            look_add(l, storing > voters / 2 ? "warn" : "bad", st->members[i].id, "member_stalled",
                     storing > voters / 2
                         ? "does not store the metadata in time, so it cannot replace another voter"
                         : "does not store the metadata in time: changes and failovers wait for it",
                     "look for a failing, full or throttled disk");
        }
    }
}

const char *stranded_advice(const struct metadata *self, const char *id)
{
    struct kvs_consensus_status st = metadata_quorum(self);

    return self->leading && state_member(&self->view->state, id) != NULL &&
                   quorum_member(&st, id) == NULL
               ? "it belongs to a former quorum. Stop it, move only the folder 'consensus' out of "
                 "its data directory, and let it join"
               : NULL;
}

int look_stranger(struct look *l, const char *severity, const char *id, const char *code)
{
    char advice[192 + META_NODE_ID_SIZE];

    if (!l->self->leading || !links_find_stranger(l->self, id)) {
        return 0;
    }
    (void)snprintf(advice, sizeof advice,
                   "put its data directory back. If that is lost, take the server out of the "
                   "quorum, so that it can join as a new one: kvsctl quorum remove %s",
                   id);
    look_add(l, severity, id, code, "runs with another data directory, so the quorum refuses it",
             advice);
    return 1;
}

static void add_lost(struct look *l, const char *id, int leaderless)
{
    char advice[160 + META_NODE_ID_SIZE] = "check its log and start it";

    if (look_stranger(l, "warn", id, "member_lost")) {
        return;
    }
    if (!leaderless && state_node_removed(&l->self->view->state, id) != NULL) {
        (void)snprintf(advice, sizeof advice,
                       "it was removed as a storage server. If it will not return, remove it from "
                       "the quorum, too: kvsctl quorum remove %s",
                       id);
    }
    look_add(l, leaderless ? "bad" : "warn", id, "member_lost",
             "is down, or cannot reach the other metadata servers", advice);
}

/* R25 */
static void look_rebuild(struct look *l)
{
    enum rebuild_need need = rebuild_need(l->self);

    if (need == REBUILD_AWAITED) {
        look_add(l, "bad", "cluster", "metadata_lost",
                 "has new metadata, but storage servers wait with the data of a former cluster",
                 "put the folders 'consensus' of the metadata servers back, or start all storage "
                 "servers and rebuild all but the tokens (--decline begins without their data): "
                 "kvsctl cluster rebuild");
    } else if (need == REBUILD_OVERDUE) {
        look_add(
            l, "bad", "cluster", "metadata_lost",
            "has new metadata, and storage servers wait with the data of another cluster",
            "if this cluster has the tables that you want, stop those servers: they have the wrong "
            "disk or cluster. Only if it has lost its tables: kvsctl cluster rebuild");
    }
}

void look_members(struct look *l)
{
    struct kvs_consensus_status st = metadata_quorum(l->self);
    int leaderless;

    leaderless = st.leader_id[0] == '\0';
    if (l->self->is_claimed) {
        look_add(l, "bad", st.id, "member_without_data",
                 "is a second cluster: another one counts it as a member that has lost its data",
                 claim_advice(l->self));
    }
    if (state_is_set_back(&l->self->view->state)) {
        look_add(l, "bad", "cluster", "metadata_set_back",
                 "has older metadata than its storage servers have seen, so they do not follow it",
                 SETBACK_ADVICE);
    }
    look_rebuild(l);
    if (leaderless) {
        look_add(
            l, "bad", "cluster", "no_quorum",
            "has no metadata leader: most metadata servers are down, or cannot reach each other",
            "check their logs and start them. If this server was removed from the cluster, ask "
            "another one");
    }
    for (uint32_t i = 0; i < st.member_count && i < KVS_CONSENSUS_MEMBER_MAX; i++) {
        const char *id = st.members[i].id;
        uint64_t since = lost_since(l, &st, &st.members[i]);
        struct holdup seat = voters_holdup(l->self, &st, id);

        if (since > 0) {
            look_remember(l, since, id, "member_lost", 0);
            add_lost(l, id, leaderless);
        }
        if (since > 0 && seat.text != NULL) {
            look_add(l, "warn", id, "seat_waits", seat.text, seat.advice);
        }
    }
    look_stalled(l, &st);
    look_quorum_links(l, &st);
}
