/* SPDX-License-Identifier: MIT
 *
 * Commands for the life cycle of a node; see machine.h.
 *
 *   registers -> active <-> draining -> removed
 *                not responding: fenced, until it registers again
 *
 * A node epoch is the log index of the registration. It ends when the node is fenced; later
 * commands with that epoch are rejected. */
#include <inttypes.h>
#include <stdio.h>

#include "machine.h"

int endpoints_read(const json_t *list, struct meta_endpoint *ret_list, uint32_t *ret_count)
{
    size_t i;
    json_t *v;

    *ret_count = 0;
    json_array_foreach(list, i, v)
    {
        const char *url = json_string_value(v);

        if (url == NULL || strlen(url) >= sizeof ret_list->url || i >= META_ENDPOINT_MAX) {
            return KVS_EINVAL;
        }
        memcpy(ret_list[(*ret_count)++].url, url, strlen(url) + 1);
    }
    return 0;
}

/* R3, R6: removes the node from the ISR, and all that are fenced together with it. If too few
 * remain, all of them stay eligible: nothing was committed without any of them. */
static void isr_end(const struct meta_work *w, struct meta_partition *p, uint32_t slot,
                    uint32_t min_isr)
{
    struct slots isr = state_slots_in(p, IN_ISR), kept = {0};

    for (uint8_t i = 0; i < isr.count; i++) {
        if (isr.at[i] != slot &&
            (w->level < KVS_LEVEL_SURVIVORS || state_is_live(&w->s->nodes[isr.at[i]]))) {
            kept.at[kept.count++] = isr.at[i];
        }
    }
    roster_isr_set(p, kept.at, kept.count, min_isr);
}

/* What holds for a replica once the session of its node has ended. */
static void assert_distrusted(const struct meta_work *w, const struct meta_partition *p,
                              uint32_t slot, const struct evidence *e)
{
    KVS_DASSERT(w->s->host, "R3", !state_is_in(p, slot, IN_ISR));
    KVS_DASSERT(w->s->host, "R8", e->loss != LOSS_ALL || !state_is_in(p, slot, IN_ELR));
    KVS_DASSERT(w->s->host, "R20", e->loss != LOSS_CERTAIN || !state_is_in(p, slot, IN_ELR));
    KVS_DASSERT(w->s->host, "R21",
                !e->is_restart || w->level < KVS_LEVEL_PROOF || !state_is_in(p, slot, IN_ELR) ||
                    p->elr_restarted);
}

/* Updates every partition that has a replica on the node, and applies the rules that follow.
 * `ended` is NULL unless the session has ended. */
static void node_settle(struct meta_work *w, uint32_t slot, const struct evidence *ended)
{
    struct meta_state *s = w->s;

    for (uint32_t k = 0; k < s->table_count; k++) {
        struct meta_table *t = s->tables[k];

        for (uint32_t i = 0; i < t->spec.partitions; i++) {
            struct meta_partition *p = &t->partitions[i], before;

            if (!state_slot_in(p->replicas, p->replica_count, slot)) {
                continue;
            }
            t = state_own(s, t);
            p = &t->partitions[i];
            before = *p;
            if (ended != NULL) {
                isr_end(w, p, slot, t->spec.min_isr);
                if (p->leader == (int32_t)slot) {
                    partition_leader_set(w, p, -1);
                } else if (p->replica_count == 1 && w->level >= KVS_LEVEL_CARRIED) {
                    /* R17: an only replica accepts writes even if it is not elected. */
                    p->leader_epoch = epoch_after(w, p->leader_epoch);
                }
                trust_update(w, t, i, slot, ended);
                assert_distrusted(w, p, slot, ended);
            }
            (void)partition_settle(w, t, p, &before);
        }
    }
}

void node_session_end(struct meta_work *w, uint32_t slot, const struct evidence *e)
{
    w->s->nodes[slot].state = NODE_FENCED;
    node_settle(w, slot, e);
}

/* ---- registration ---------------------------------------------------------------------------- */

struct registration {
    struct meta_node fresh;
    uint64_t clean_epoch, takeover, level, stays_out, crashed;
    /* The command comes from a leader of release f57b77b, which checks that the old process has
     * ended. */
    uint32_t plain;
};

static int registration_read(struct meta_work *w, const json_t *cmd, struct registration *r)
{
    const char *id = command_text(cmd, "id", META_NODE_ID_SIZE - 1);
    const char *rack = command_text(cmd, "rack", META_NODE_ID_SIZE - 1);
    struct meta_node *n = &r->fresh;

    memset(r, 0, sizeof *r);
    r->level = UINT32_MAX; /* leaders before 0.4.0 do not pass it on */
    if (id == NULL || id[0] == '\0' || rack == NULL ||
        command_hex(cmd, "incarnation", &n->incarnation) != 0 ||
        (json_object_get(cmd, "disk") != NULL && command_hex(cmd, "disk", &n->disk) != 0) ||
        command_u64(cmd, "clean_epoch", INT64_MAX, &r->clean_epoch) != 0 ||
        command_u64(cmd, "takeover", 1, &r->takeover) != 0 ||
        command_u64(cmd, "level", UINT32_MAX, &r->level) != 0 ||
        (w->level >= KVS_LEVEL_ENFORCED && command_u64(cmd, "stays_out", 1, &r->stays_out) != 0) ||
        (w->level >= KVS_LEVEL_ENFORCED && command_u64(cmd, "crashed", 1, &r->crashed) != 0) ||
        (w->level >= KVS_LEVEL_PROOF &&
         command_u64(cmd, "progress", INT64_MAX, &n->progress) != 0) ||
        endpoints_read(json_object_get(cmd, "endpoints"), n->endpoints, &n->endpoint_count) != 0) {
        return KVS_EINVAL;
    }
    if (r->level < w->s->level) {
        return KVS_EFORMAT;
    }
    r->plain = json_object_get(cmd, "takeover") == NULL;
    memcpy(n->id, id, strlen(id) + 1);
    memcpy(n->rack, rack, strlen(rack) + 1);
    n->node_epoch = w->index;
    n->registered_at = w->now;
    return 0;
}

/* Whether this is a node that was removed, and must not return on its own: its process or, with
 * stays_out, any process with its disk. */
static int was_removed(const struct meta_state *s, const struct registration *r)
{
    for (uint32_t i = 0; i < s->node_count; i++) {
        const struct meta_node *n = &s->nodes[i];

        if (n->state == NODE_REMOVED && strcmp(n->id, r->fresh.id) == 0 &&
            (n->incarnation == r->fresh.incarnation ||
             (r->stays_out && n->disk != 0 && n->disk == r->fresh.disk))) {
            return 1;
        }
    }
    return 0;
}

static int job_names(const struct meta_state *s, uint32_t slot)
{
    for (uint32_t i = 0; i < s->job_count; i++) {
        if (s->jobs[i].state == JOB_RUNNING &&
            state_slot_in(s->jobs[i].target, s->jobs[i].target_count, slot)) {
            return 1;
        }
    }
    return 0;
}

static int slot_for_new(struct meta_state *s, uint32_t *ret_slot)
{
    if (s->node_count < META_NODE_MAX) {
        state_must_grow(s, (void **)&s->nodes, s->node_count, &s->node_cap, sizeof *s->nodes);
        *ret_slot = s->node_count++;
        return 0;
    }
    for (uint32_t i = 0; i < s->node_count; i++) {
        /* The slot of a removed node can be used again: a node is removed only when it has no
         * replicas. */
        if (s->nodes[i].state == NODE_REMOVED && !job_names(s, i)) {
            *ret_slot = i;
            return 0;
        }
    }
    return KVS_ETOOMANY;
}

/* R8: whether the restarted node proves that it has everything it acknowledged. Either it knows the
 * epoch of its last session, or, if it never received the response to that registration, it has
 * listed the attempt in `tried`. */
static int shows_all(const json_t *cmd, const struct meta_node *n, uint64_t clean_epoch)
{
    const json_t *tried = json_object_get(cmd, "tried"), *v;
    char last[17];
    size_t i;

    (void)snprintf(last, sizeof last, "%016" PRIx64, n->incarnation);
    json_array_foreach(tried, i, v)
    {
        if (json_is_string(v) && strcmp(json_string_value(v), last) == 0) {
            return 1;
        }
    }
    return clean_epoch == n->node_epoch;
}

/* R8, R20: what the node `n` may have lost before it has restarted. */
static enum loss loss_of(const json_t *cmd, const struct meta_node *n, const struct registration *r)
{
    const struct meta_node *fresh = &r->fresh;
    /* R25: rebuilt metadata knows no sessions, only the disks that were offered. */
    int is_offered = n->incarnation == 0 && n->disk != 0 && n->disk == fresh->disk;
    int knows_session = shows_all(cmd, n, r->clean_epoch) || is_offered;

    /* One that knows its session and its progress has lost only the file with the id. */
    if (n->disk != 0 && fresh->disk != 0 && n->disk != fresh->disk &&
        !(knows_session && fresh->progress != 0)) {
        return LOSS_ALL;
    }
    if (fresh->progress != 0 && fresh->progress < n->progress) {
        return LOSS_CERTAIN;
    }
    return r->plain         ? LOSS_NONE
           : !knows_session ? LOSS_POSSIBLE
           : r->crashed     ? LOSS_UNSYNCED
                            : LOSS_NONE;
}

/* {"op":"node.register","id","rack","incarnation":hex,"endpoints":[..],"clean_epoch":n?,
 *  "tried":[hex..]?,"disk":hex?,"takeover":0|1?,"level":n?,"stays_out":0|1?,"crashed":0|1?,
 *  "progress":n?,"damaged":true|[stream..]?,"silent_since":n?,"unheard":0|1?}
 *
 * R9: another process may take the place of the node only after the former one was fenced, unless
 * the former one is known to have ended (takeover). The same process may register again, and after
 * being fenced it returns with all its data: only a restart can lose data (R8). */
int node_register(struct meta_work *w, const json_t *cmd, uint64_t *ret_epoch)
{
    struct meta_state *s = w->s;
    struct registration r;
    struct meta_node *n;
    struct evidence e = {.is_restart = 1};
    int restart, rc = registration_read(w, cmd, &r);
    uint32_t slot;

    if (rc != 0) {
        return rc;
    }
    n = state_node(s, r.fresh.id, &slot);
    if (n == NULL) {
        rc = was_removed(s, &r) ? KVS_ESTATE : slot_for_new(s, &slot);
        if (rc == 0) {
            s->nodes[slot] = r.fresh;
            *ret_epoch = w->index;
            provisional_grow(w);
        }
        return rc;
    }
    restart = n->incarnation != r.fresh.incarnation;
    if (n->state != NODE_FENCED && !restart) {
        *ret_epoch = n->node_epoch;
        return COMMAND_NO_EFFECT;
    }
    if (n->state != NODE_FENCED && !r.takeover && !r.plain) {
        return KVS_EBUSY;
    }
    e.loss = restart ? loss_of(cmd, n, &r) : LOSS_NONE;
    e.damaged = w->level >= KVS_LEVEL_PROOF ? json_object_get(cmd, "damaged") : NULL;
    r.fresh.was_set_back = e.loss == LOSS_CERTAIN;
    r.fresh.progress = r.fresh.progress == 0 ? n->progress : r.fresh.progress;
    r.fresh.progress_at = n->progress_at;
    if (r.fresh.disk == 0) {
        r.fresh.disk = n->disk;
    }
    /* An earlier command in the same log entry may have used this epoch. */
    if (r.fresh.node_epoch <= n->node_epoch) {
        r.fresh.node_epoch = n->node_epoch + 1;
    }
    r.fresh.drain = n->drain & (restart ? DRAIN_OPERATOR : DRAIN_OPERATOR | DRAIN_SIDELINED);
    r.fresh.misses = restart ? r.fresh.misses : n->misses;
    r.fresh.lacks = n->lacks; /* until it has told its plugins */
    memcpy(r.fresh.redis_prefix, n->redis_prefix, sizeof n->redis_prefix);
    r.fresh.state = r.fresh.drain != 0 ? NODE_DRAINING : NODE_ACTIVE;
    KVS_DASSERT(s->host, "R9", r.fresh.node_epoch > n->node_epoch);
    *n = r.fresh;
    if (restart && w->level >= KVS_LEVEL_CARRIED) { /* R17: tables may be missing from this state */
        s->dropped_epoch = epoch_after(w, s->dropped_epoch) - 1;
    }
    if (restart && r.crashed && w->level >= KVS_LEVEL_CRASHES) {
        outage_crashed(w, n->id, cmd);
    }
    node_settle(w, slot, restart ? &e : NULL);
    *ret_epoch = n->node_epoch;
    return 0;
}

/* ---- fencing, shutdown, draining ------------------------------------------------------------- */

/* Finds the node that a command names. Returns KVS_ESTATE if the command has an older epoch of the
 * node. */
static int node_of(const struct meta_state *s, const json_t *cmd, struct meta_node **ret_n,
                   uint32_t *ret_slot)
{
    const char *id = command_text(cmd, "id", META_NODE_ID_SIZE - 1);
    uint64_t epoch = UINT64_MAX;

    if (id == NULL || command_u64(cmd, "node_epoch", INT64_MAX, &epoch) != 0) {
        return KVS_EINVAL;
    }
    *ret_n = state_node(s, id, ret_slot);
    if (*ret_n == NULL) {
        return KVS_ENOTFOUND;
    }
    return epoch == UINT64_MAX || epoch == (*ret_n)->node_epoch ? 0 : KVS_ESTATE;
}

/* {"op":"node.fence","id","node_epoch"?,"failed":0|1?}: ends the session. failed: the node's
 * journal stopped accepting writes, so its data are in doubt (R8). */
int node_fence(struct meta_work *w, const json_t *cmd)
{
    struct meta_node *n;
    uint64_t failed = 0;
    uint32_t slot;
    int rc = node_of(w->s, cmd, &n, &slot);

    if (rc != 0 || command_u64(cmd, "failed", 1, &failed) != 0) {
        return rc != 0 ? rc : KVS_EINVAL;
    }
    if (n->state == NODE_FENCED) {
        return COMMAND_NO_EFFECT;
    }
    node_session_end(w, slot, &(struct evidence){.loss = failed != 0 ? LOSS_POSSIBLE : LOSS_NONE});
    return 0;
}

/* R6: {"op":"nodes.fence","nodes":[{"id","node_epoch"}..]}: ends these sessions at once. */
int nodes_fence(struct meta_work *w, const json_t *cmd)
{
    uint16_t slots[META_NODE_MAX];
    uint32_t count = 0, slot;
    struct meta_node *n;
    size_t i;
    json_t *v;

    if (w->level < KVS_LEVEL_SURVIVORS) {
        return KVS_EINVAL;
    }
    json_array_foreach(json_object_get(cmd, "nodes"), i, v)
    {
        if (node_of(w->s, v, &n, &slot) == 0 && state_is_live(n)) {
            n->state = NODE_FENCED;
            slots[count++] = (uint16_t)slot;
        }
    }
    for (i = 0; i < count; i++) {
        node_session_end(w, slots[i], &(struct evidence){.loss = LOSS_NONE});
    }
    return count == 0 ? COMMAND_NO_EFFECT : 0;
}

void node_drain_set(struct meta_work *w, uint32_t slot, uint32_t drain)
{
    struct meta_node *n = &w->s->nodes[slot];

    n->drain = drain;
    if (n->state != NODE_FENCED) {
        n->state = drain != 0 ? NODE_DRAINING : NODE_ACTIVE;
        node_settle(w, slot, NULL);
    }
}

/* R13: {"op":"node.shutdown","id","node_epoch","disk":0|1?}: hands over the leaderships of a node
 * that is about to stop. The node remains a follower until it is fenced, but enters no ISR. */
int node_shutdown(struct meta_work *w, const json_t *cmd)
{
    struct meta_node *n;
    uint64_t disk = 0;
    uint32_t slot;
    int rc = node_of(w->s, cmd, &n, &slot);

    if (rc != 0 || command_u64(cmd, "disk", 1, &disk) != 0) {
        return rc != 0 ? rc : KVS_EINVAL;
    }
    if (n->state == NODE_FENCED) {
        return KVS_ESTATE;
    }
    if ((n->drain & DRAIN_SHUTDOWN) != 0) {
        return COMMAND_NO_EFFECT;
    }
    node_drain_set(w, slot,
                   n->drain | DRAIN_SHUTDOWN |
                       (disk && w->level >= KVS_LEVEL_CARRIED ? DRAIN_DISK : 0));
    return 0;
}

/* R18: {"op":"node.sideline","id","node_epoch","slow":0|1,"cut":0|1,"full":0|1,"late":0|1,
 * "flaps":0|1,"clock":0|1}: sets or clears these causes for draining the node. */
int node_sideline(struct meta_work *w, const json_t *cmd)
{
    struct meta_node *n;
    uint64_t slow = 0, cut = 0, full = 0, late = 0, flaps = 0, clock = 0;
    uint32_t slot, drain;
    int rc = node_of(w->s, cmd, &n, &slot);

    if (rc != 0 || command_u64(cmd, "slow", 1, &slow) != 0 ||
        command_u64(cmd, "cut", 1, &cut) != 0 || command_u64(cmd, "full", 1, &full) != 0 ||
        command_u64(cmd, "late", 1, &late) != 0 || command_u64(cmd, "flaps", 1, &flaps) != 0 ||
        command_u64(cmd, "clock", 1, &clock) != 0) {
        return rc != 0 ? rc : KVS_EINVAL;
    }
    drain = (n->drain & ~DRAIN_SIDELINED) | (slow ? DRAIN_SLOW : 0) | (cut ? DRAIN_CUT : 0) |
            (full ? DRAIN_FULL : 0);
    if (w->level >= KVS_LEVEL_PROOF) {
        drain |= (late ? DRAIN_LATE : 0) | (flaps ? DRAIN_FLAPS : 0);
    }
    drain |= clock && w->level >= KVS_LEVEL_CLOCKS ? DRAIN_CLOCK : 0;
    if (drain == n->drain) {
        return COMMAND_NO_EFFECT;
    }
    node_drain_set(w, slot, drain);
    return 0;
}

/* R18: {"op":"node.links","id","node_epoch","misses":[slot..]}: who gives it no answer. */
int node_links(struct meta_work *w, const json_t *cmd)
{
    struct slots misses = {0};
    struct meta_node *n;
    uint32_t slot;
    int rc = node_of(w->s, cmd, &n, &slot);

    if (rc != 0 || load_slots(json_object_get(cmd, "misses"), w->s->node_count, misses.at,
                              &misses.count) != 0) {
        return rc != 0 ? rc : KVS_EINVAL;
    }
    if (memcmp(&misses, &n->misses, sizeof misses) == 0) {
        return COMMAND_NO_EFFECT;
    }
    n->misses = misses;
    node_settle(w, slot, NULL);
    return 0;
}

/* ---- metadata servers ------------------------------------------------------------------------ */

/* {"op":"member.endpoints","id","endpoints":[..],"level":n?,"rack"?}: the addresses, META_LEVEL and
 * zone of a metadata server. Without addresses, the server is removed from the list. */
int member_endpoints(struct meta_work *w, const json_t *cmd)
{
    const char *id = command_text(cmd, "id", META_NODE_ID_SIZE - 1);
    struct meta_state *s = w->s;
    const char *rack = command_text(cmd, "rack", META_NODE_ID_SIZE - 1);
    struct meta_member fresh;
    uint64_t level = 0;
    uint32_t at = 0;

    memset(&fresh, 0, sizeof fresh);
    if (id == NULL || id[0] == '\0' || command_u64(cmd, "level", UINT32_MAX, &level) != 0 ||
        endpoints_read(json_object_get(cmd, "endpoints"), fresh.endpoints, &fresh.endpoint_count) !=
            0) {
        return KVS_EINVAL;
    }
    fresh.level = (uint32_t)level;
    if (rack != NULL && w->level >= KVS_LEVEL_GUIDED) {
        memcpy(fresh.rack, rack, strlen(rack) + 1);
    }
    memcpy(fresh.id, id, strlen(id) + 1);
    while (at < s->member_count && strcmp(s->members[at].id, id) < 0) {
        at++;
    }
    if (at < s->member_count && strcmp(s->members[at].id, id) == 0) {
        if (fresh.endpoint_count > 0) {
            if (memcmp(&s->members[at], &fresh, sizeof fresh) == 0) {
                return COMMAND_NO_EFFECT;
            }
            s->members[at] = fresh;
            return 0;
        }
        memmove(&s->members[at], &s->members[at + 1], (--s->member_count - at) * sizeof fresh);
        memset(&s->members[s->member_count], 0, sizeof fresh);
        return 0;
    }
    if (fresh.endpoint_count == 0) {
        return KVS_ENOTFOUND;
    }
    if (s->member_count == META_MEMBER_MAX) {
        return KVS_ETOOMANY;
    }
    memmove(&s->members[at + 1], &s->members[at], (s->member_count - at) * sizeof fresh);
    s->members[at] = fresh;
    s->member_count++;
    return 0;
}

/* ---- the feature level ----------------------------------------------------------------------- */

/* {"op":"level.raise","level":n,"node_epoch":n,"origin":n?}: the leader has seen that all servers
 * support this level. node_epoch is that of the last registration it knew; a later one may be of an
 * old server. `origin` repeats that of cluster.init, which older members have dropped. */
int level_raise(struct meta_work *w, const json_t *cmd)
{
    struct meta_state *s = w->s;
    uint64_t level = 0, node_epoch = 0, origin = 0;

    if (command_u64(cmd, "level", META_LEVEL, &level) != 0 ||
        command_u64(cmd, "origin", UINT32_MAX, &origin) != 0 ||
        command_u64(cmd, "node_epoch", INT64_MAX, &node_epoch) != 0) {
        return KVS_EINVAL;
    }
    if (level <= s->level) {
        return COMMAND_NO_EFFECT;
    }
    for (uint32_t i = 0; i < s->node_count; i++) {
        if (s->nodes[i].node_epoch > node_epoch) {
            return KVS_ESTATE;
        }
    }
    level_reach(s, (uint32_t)level, (uint32_t)origin);
    return 0;
}
