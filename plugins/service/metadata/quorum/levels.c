/* SPDX-License-Identifier: MIT
 *
 * The feature level of the cluster; see KVS_FEATURE_LEVEL and META_LEVEL. Everything runs on loop
 * 0.
 *
 * Up to level 3, it is the lowest that a metadata server has reported; those levels ask nothing of
 * storage servers. Beyond that, the leader raises it with a command once every server has reported
 * the higher one. That includes servers that are down, so that each of them can return as it is.
 *
 * Storage servers report their level when they register and with each heartbeat. The reports are
 * not in the state, because members of an earlier release would drop them.
 *
 * From then on, the state machine refuses older storage servers, and the consensus plugin older
 * members. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "metadata.h"

#define NAMED_MAX       5u    /* servers that a message names */
#define REPORTS_COME_MS 5000u /* after an election, from the members of a new cluster */

static uint32_t member_level(const struct metadata *self, const char *id)
{
    const struct meta_member *m = state_member(&self->view->state, id);

    if (strcmp(id, self->host->node_id) == 0) {
        return META_LEVEL;
    }
    return m == NULL || m->level == 0 ? 1 : m->level;
}

/* A standby that has not reported its level yet is joining, and does not count. */
static uint32_t least_level(const struct metadata *self, int with_standbys)
{
    struct kvs_consensus_status st = metadata_quorum(self);
    uint32_t least = META_LEVEL;

    for (uint32_t i = 0; i < st.member_count && i < KVS_CONSENSUS_MEMBER_MAX; i++) {
        const struct kvs_member *m = &st.members[i];
        uint32_t level = member_level(self, m->id);
        int counts = m->role == KVS_ROLE_VOTER || (with_standbys && m->role == KVS_ROLE_STANDBY &&
                                                   state_member(&self->view->state, m->id) != NULL);

        least = counts && level < least ? level : least;
    }
    return least;
}

uint32_t members_voters_level(const struct metadata *self)
{
    return least_level(self, 0);
}

uint32_t members_level(const struct metadata *self)
{
    uint32_t reached = self->view->state.level, least;

    if (reached >= KVS_LEVEL_RULES) {
        return reached;
    }
    least = least_level(self, 1);
    return least < KVS_LEVEL_RULES ? least : KVS_LEVEL_RULES;
}

/* ---- storage servers ------------------------------------------------------------------------- */

uint32_t levels_told(const json_t *body)
{
    json_int_t level = json_integer_value(json_object_get(body, "level"));

    return level > KVS_LEVEL_RULES && level <= UINT32_MAX ? (uint32_t)level : KVS_LEVEL_RULES;
}

static uint32_t node_level(const struct metadata *self, uint32_t slot)
{
    const struct node_level *told = &self->node_levels[slot];

    return told->level != 0 && told->incarnation == self->view->state.nodes[slot].incarnation
               ? told->level
               : KVS_LEVEL_RULES;
}

void levels_heard(struct metadata *self, uint32_t slot, const json_t *body)
{
    uint32_t before = node_level(self, slot);

    self->node_levels[slot] = (struct node_level){
        .incarnation = self->view->state.nodes[slot].incarnation, .level = levels_told(body)};
    if (levels_told(body) > before) {
        levels_raise(self);
    }
}

void levels_refuse(struct metadata *self, struct kvs_request *req, const char *id)
{
    metadata_problem(self, req, 409, "server_too_old", 0,
                     "'%.64s' is too old for this cluster: upgrade it to kvs %s", id,
                     self->host->version);
}

int levels_admit(struct metadata *self, struct kvs_request *req, const char *id, const json_t *body)
{
    uint32_t least = self->view->state.level;

    if (levels_told(body) >= least) {
        return 1;
    }
    KVS_LOG(self->host, KVS_LOG_WARN, "server_too_old",
            "node='%.64s' feature_level=%" PRIu32 " effect='it is refused until it is upgraded'",
            id, least);
    levels_refuse(self, req, id);
    return 0;
}

/* ---- rising ---------------------------------------------------------------------------------- */

json_t *levels_behind(const struct metadata *self, uint32_t level)
{
    const struct meta_state *s = &self->view->state;
    struct kvs_consensus_status st = metadata_quorum(self);
    json_t *ids = json_array();

    for (uint32_t i = 0; s->level < level && i < st.member_count && i < KVS_CONSENSUS_MEMBER_MAX;
         i++) {
        if (member_level(self, st.members[i].id) < level) {
            (void)json_array_append_new(ids, json_string(st.members[i].id));
        }
    }
    for (uint32_t i = 0; s->level < level && i < s->node_count; i++) {
        const struct meta_node *n = &s->nodes[i];
        int is_listed = quorum_member(&st, n->id) != NULL && member_level(self, n->id) < level;

        if (n->state != NODE_REMOVED && node_level(self, i) < level && !is_listed) {
            (void)json_array_append_new(ids, json_string(n->id));
        }
    }
    return ids;
}

/* Whether this member is only behind because it has yet to introduce itself. */
static int report_may_come(const struct metadata *self, const char *id)
{
    return state_member(&self->view->state, id) == NULL &&
           state_node(&self->view->state, id, NULL) == NULL &&
           kvs_mono_ns(self->host) - self->leader_since_ns < REPORTS_COME_MS * (uint64_t)NS_PER_MS;
}

int levels_require(struct metadata *self, struct kvs_request *req, uint32_t level)
{
    const char *names = "";
    json_t *ids;
    size_t count, awaited_count = 0;

    if (level <= 1 || members_level(self) >= level) {
        return 1;
    }
    ids = levels_behind(self, level);
    count = json_array_size(ids);
    for (size_t i = 0; i < count && i < NAMED_MAX; i++) {
        names = kvs_arena_xprintf(&req->arena, "%s%s%s", names, i == 0 ? "" : ", ",
                                  json_string_value(json_array_get(ids, i)));
        awaited_count += (size_t)report_may_come(self, json_string_value(json_array_get(ids, i)));
    }
    json_decref(ids);
    if (count == awaited_count) {
        metadata_problem(self, req, 503, "not_ready", 1,
                         "the cluster is about to reach feature level %" PRIu32 ": try again",
                         level);
    } else {
        metadata_problem(self, req, 409, "upgrade_unfinished", 0,
                         "this needs feature level %" PRIu32 ", which is held back by %s%s: "
                         "upgrade each of them and start it, or remove it",
                         level, names, count > NAMED_MAX ? " and others" : "");
    }
    return 0;
}

/* Unlike an empty list of levels_behind, this cannot be for lack of memory. */
static int all_support(const struct metadata *self, uint32_t level)
{
    const struct meta_state *s = &self->view->state;
    struct kvs_consensus_status st = metadata_quorum(self);
    int all = st.member_count > 0;

    for (uint32_t i = 0; i < st.member_count && i < KVS_CONSENSUS_MEMBER_MAX; i++) {
        all &= member_level(self, st.members[i].id) >= level;
    }
    for (uint32_t i = 0; i < s->node_count; i++) {
        all &= s->nodes[i].state == NODE_REMOVED || node_level(self, i) >= level;
    }
    return all;
}

int levels_will_rise(const struct metadata *self)
{
    const struct meta_state *s = &self->view->state;
    struct kvs_consensus_status st = metadata_quorum(self);
    int will =
        self->leading && s->level < KVS_LEVEL_PROOF && s->origin >= KVS_LEVEL_PROOF &&
        kvs_mono_ns(self->host) - self->leader_since_ns < REPORTS_COME_MS * (uint64_t)NS_PER_MS;

    for (uint32_t i = 0; will && i < st.member_count && i < KVS_CONSENSUS_MEMBER_MAX; i++) {
        will = state_member(s, st.members[i].id) == NULL ||
               member_level(self, st.members[i].id) >= KVS_LEVEL_PROOF;
    }
    for (uint32_t i = 0; will && i < s->node_count; i++) {
        will = self->node_levels[i].level == 0 || node_level(self, i) >= KVS_LEVEL_PROOF;
    }
    return will;
}

void levels_raise(struct metadata *self)
{
    const struct meta_state *s = &self->view->state;
    uint32_t level = META_LEVEL;
    uint64_t node_epoch = 0;

    if (!self->leading || self->draining || self->raising || s->level >= META_LEVEL ||
        s->cluster_id[0] == '\0') {
        return;
    }
    while (level >= KVS_LEVEL_ENFORCED && !all_support(self, level)) {
        level--;
    }
    if (level < KVS_LEVEL_ENFORCED || level <= s->level) {
        return;
    }
    for (uint32_t i = 0; i < s->node_count; i++) {
        node_epoch = s->nodes[i].node_epoch > node_epoch ? s->nodes[i].node_epoch : node_epoch;
    }
    metadata_propose_own(self,
                         json_pack("{s:s, s:i, s:i, s:I}", "op", "level.raise", "origin",
                                   (int)s->origin, "level", (int)level, "node_epoch",
                                   (json_int_t)node_epoch),
                         &self->raising);
}

void levels_view(struct metadata *self)
{
    const struct kvs_consensus_ops *c = self->consensus;
    uint32_t level = self->view == NULL ? 0 : self->view->state.level;

    if (KVS_HAS(c, levels) && c->levels != NULL) { /* members before 0.4.0 tell no level */
        c->levels(self->consensus_self, META_LEVEL, level < KVS_LEVEL_ENFORCED ? 0 : level);
    }
    if (self->view != NULL) {
        levels_raise(self);
    }
}
