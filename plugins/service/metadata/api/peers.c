/* SPDX-License-Identifier: MIT
 *
 * Requests of storage servers to the metadata leader: registration, heartbeats, ISR changes. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "metadata.h"

#define CHANGE_COUNT_MAX 2000u /* partitions in one request */

static const char *id_of(const json_t *body)
{
    const char *id = json_string_value(json_object_get(body, "id"));

    return id == NULL ? "" : id;
}

static int flag_of(const json_t *body, const char *name)
{
    return json_is_true(json_object_get(body, name));
}

static void stale(struct metadata *self, struct kvs_request *req)
{
    metadata_problem(self, req, 409, "stale_epoch", 1,
                     "the server's session has ended: register again");
}

static int same_incarnation(const struct meta_node *n, const json_t *body)
{
    const char *given = json_string_value(json_object_get(body, "incarnation"));
    char text[17];

    (void)snprintf(text, sizeof text, "%016" PRIx64, n->incarnation);
    return given == NULL || strcmp(given, text) == 0;
}

/* ---- registration ---------------------------------------------------------------------------- */

static void registered(struct metadata *self, struct kvs_request *req)
{
    const struct meta_state *s = &self->view->state;
    uint32_t slot;
    const struct meta_node *n = state_node(s, (const char *)req->state, &slot);
    json_t *body;

    if (n == NULL || n->state == NODE_FENCED) {
        metadata_problem(self, req, 409, "conflict", 1,
                         "the server was fenced again in the meantime");
        return;
    }
    self->nodes[slot] = (struct node_watch){.heard_ns = kvs_mono_ns(self->host),
                                            .node_epoch = n->node_epoch,
                                            .conduct = self->nodes[slot].conduct};
    checkups_forget(self, n->id);
    body = json_loadb(req->body.ptr, req->body.len, 0, NULL);
    if (same_incarnation(n, body)) {
        levels_heard(self, slot, body);
    }
    json_decref(body);
    metadata_reply(self, req, 200,
                   json_pack("{s:s, s:I, s:I, s:s, s:b, s:o}", "id", n->id, "node_epoch",
                             (json_int_t)n->node_epoch, "version", (json_int_t)s->version,
                             "cluster_id", s->cluster_id, "set_back", (int)n->was_set_back, "clock",
                             clocks_response(self)));
}

/* R9: whether the request comes from the storage service in this process, whose former process has
 * certainly ended. Then its session need not be fenced first, unless it is tied to others. */
static int takes_over(const struct metadata *self, const struct kvs_request *req,
                      const json_t *body)
{
    uint32_t slot;

    return strcmp(req->transport, "local") == 0 && strcmp(id_of(body), self->host->node_id) == 0 &&
           (state_node(&self->view->state, id_of(body), &slot) == NULL ||
            !lease_is_tied(self, slot));
}

/* Adds to the command that the server has crashed, and when it was last heard. */
static void note_crash(const struct metadata *self, const json_t *body, json_t *command)
{
    uint32_t slot;

    (void)json_object_set_new(command, "crashed", json_integer(1));
    if (state_node(&self->view->state, id_of(body), &slot) != NULL) {
        (void)json_object_set_new(command, "silent_since",
                                  json_integer((json_int_t)lease_silent_since_ms(self, slot)));
        (void)json_object_set_new(command, "unheard",
                                  json_integer(self->nodes[slot].heard_ns == 0));
    }
}

/* Notes that another process is trying to use the id of an active node. After a restart, that lasts
 * only until the former process is fenced; if it lasts longer, two servers have the same id. */
static void note_claim(struct metadata *self, const json_t *body)
{
    uint32_t slot;
    const struct meta_node *n = state_node(&self->view->state, id_of(body), &slot);

    if (n != NULL && n->state != NODE_FENCED && !same_incarnation(n, body)) {
        struct node_watch *w = &self->nodes[slot];

        w->claimed_last_ns = kvs_mono_ns(self->host);
        w->claimed_ns = w->claimed_ns == 0 ? w->claimed_last_ns : w->claimed_ns;
    }
}

/* R17: how long a server that returns has to wait for its registration. The metadata may have been
 * put back to an earlier copy, and the last process may have begun epochs in this tick. */
static uint64_t tick_left_ms(const struct metadata *self, const json_t *body)
{
    uint64_t now_ms = kvs_now_ms(self->host);

    return now_ms / EPOCH_TICK_MS == self->started_ms / EPOCH_TICK_MS &&
                   state_node(&self->view->state, id_of(body), NULL) != NULL && !self->draining
               ? EPOCH_TICK_MS - now_ms % EPOCH_TICK_MS
               : 0;
}

/* Whether the server comes back with the data directory that it had. */
static int has_known_disk(const struct metadata *self, const json_t *body)
{
    const struct meta_node *n = state_node(&self->view->state, id_of(body), NULL);
    const char *disk = json_string_value(json_object_get(body, "disk"));

    return n != NULL && (n->disk == 0 || disk == NULL || strtoull(disk, NULL, 16) == n->disk);
}

static void register_on_leader(struct metadata *self, struct kvs_request *req)
{
    json_t *body = metadata_body(self, req), *command;
    uint64_t wait_ms = tick_left_ms(self, body);
    static const char *const OPTIONAL[] = {"disk", "tried", "progress", "damaged"};

    if (body == NULL) {
        return;
    }
    if (!rebuild_admit(self, req, body) || !levels_admit(self, req, id_of(body), body) ||
        !setback_admit(self, req, body) ||
        (!has_known_disk(self, body) && !checkups_admit(self, req, id_of(body), body))) {
        json_decref(body);
        return;
    }
    if (wait_ms > 0) {
        json_decref(body);
        metadata_wait(self, req, UINT64_MAX, wait_ms, register_on_leader, register_on_leader);
        return;
    }
    note_claim(self, body);
    clocks_heard(self, id_of(body), json_object_get(body, "clock"));
    req->state = kvs_arena_xstrdup(&req->arena, kvs_slice_str(id_of(body)));
    command =
        json_pack("{s:s, s:O?, s:O?, s:O?, s:O?, s:O?, s:i}", "op", "node.register", "id",
                  json_object_get(body, "id"), "rack", json_object_get(body, "rack"), "incarnation",
                  json_object_get(body, "incarnation"), "endpoints",
                  json_object_get(body, "endpoints"), "clean_epoch",
                  json_object_get(body, "clean_epoch"), "takeover", takes_over(self, req, body));
    if (json_is_false(json_object_get(body, "rejoin")) &&
        !setting_get(&self->view->state, SETTING_REMOVED_SERVERS_REJOIN)) {
        (void)json_object_set_new(command, "stays_out", json_integer(1));
    }
    if (json_is_true(json_object_get(body, "crashed"))) {
        note_crash(self, body, command);
    }
    (void)json_object_set_new(command, "level", json_integer(levels_told(body)));
    for (size_t i = 0; i < KVS_ARRAY_COUNT(OPTIONAL); i++) {
        if (json_object_get(body, OPTIONAL[i]) != NULL) {
            (void)json_object_set(command, OPTIONAL[i], json_object_get(body, OPTIONAL[i]));
        }
    }
    json_decref(body);
    metadata_propose(self, req, command, "the node", registered);
}

/* ---- heartbeats ------------------------------------------------------------------------------ */

/* R14: the lease is not renewed for a node that uses an old map, nor while it is being fenced,
 * because another node may become leader at that moment. A new metadata leader does not know which
 * leaderships the node lost earlier, so the node's map must first be as new as the leader's. */
static uint64_t renew_lease(struct metadata *self, uint32_t slot)
{
    struct node_watch *w = &self->nodes[slot];
    uint64_t lease_ms = lease_length_ms(self), end_ns;

    if (w->unled_version == 0 && lease_ms > 0) {
        w->unled_version = self->view->state.version;
    }
    if (w->doomed_epoch == self->view->state.nodes[slot].node_epoch ||
        w->map_version < w->unled_version) {
        return 0;
    }
    KVS_DASSERT(self->host, "R14", lease_ms <= metadata_session_timeout(self));
    end_ns = kvs_mono_ns(self->host) + lease_ms * 1000000u;
    w->lease_end_ns = end_ns > w->lease_end_ns ? end_ns : w->lease_end_ns;
    return lease_ms;
}

static void heartbeat_reply(struct metadata *self, struct kvs_request *req,
                            const struct meta_node *n, int may_shutdown)
{
    static const char *const STATES[] = {"active", "fenced", "draining", "removed"};
    const struct meta_state *s = &self->view->state;
    uint64_t lease_ms = n->state == NODE_FENCED ? 0 : renew_lease(self, (uint32_t)(n - s->nodes));

    metadata_reply(self, req, 200,
                   json_pack("{s:I, s:s, s:I, s:b, s:I, s:I, s:b, s:b, s:o}", "version",
                             (json_int_t)s->version, "state", STATES[n->state], "lease_ms",
                             (json_int_t)lease_ms, "may_shutdown", may_shutdown,
                             "session_timeout_ms", (json_int_t)metadata_session_timeout(self),
                             "heartbeat_ms", (json_int_t)setting_get(s, SETTING_HEARTBEAT_INTERVAL),
                             "ping", (int)self->needs_pings, "others_stall",
                             evidence_others_stall(self, (uint32_t)(n - s->nodes)), "clock",
                             clocks_response(self)));
}

/* Called after a step of the shutdown. Responds with the current state of the node, which may exit
 * once it is fenced under its own epoch. */
static void shutdown_went_on(struct metadata *self, struct kvs_request *req)
{
    json_t *body = metadata_body(self, req);
    const struct meta_node *n =
        body == NULL ? NULL : state_node(&self->view->state, id_of(body), NULL);

    if (n != NULL) {
        heartbeat_reply(self, req, n, n->state == NODE_FENCED);
    } else if (body != NULL) {
        stale(self, req);
    }
    json_decref(body);
}

int nodes_use_map(const struct metadata *self, uint64_t version, enum unheard unheard)
{
    const struct meta_state *s = &self->view->state;

    for (uint32_t i = 0; i < s->node_count; i++) {
        const struct node_watch *w = &self->nodes[i];

        if ((s->nodes[i].state == NODE_ACTIVE || s->nodes[i].state == NODE_DRAINING) &&
            (w->map_version != 0 || unheard == UNHEARD_DO_NOT) && w->map_version < version) {
            return 0;
        }
    }
    return 1;
}

/* Whether the node leads a partition that it may yet hand over. A probation ends only after
 * a record of its leader is durable, so a node that leaves for its disk must not wait for that. */
static int has_handovers(const struct meta_state *s, uint32_t slot, int for_disk)
{
    uint32_t stuck = 0;

    for (uint32_t t = 0; for_disk && t < s->table_count; t++) {
        for (uint32_t i = 0; i < s->tables[t]->spec.partitions; i++) {
            const struct meta_partition *p = &s->tables[t]->partitions[i];

            stuck += p->leader == (int32_t)slot && p->probation_epoch != 0;
        }
    }
    return state_leads_movable(s, slot) > stuck;
}

/* R13: hands over leaderships and ends the session when the other storage servers know about it, so
 * that no server waits for acknowledgements of a process that has exited. Returns whether it has
 * answered. */
static int shutdown_step(struct metadata *self, struct kvs_request *req, const struct meta_node *n,
                         uint32_t slot, int for_disk)
{
    struct node_watch *w = &self->nodes[slot];
    const char *op = NULL;

    /* A process that stops accepts no requests, so it would miss the heartbeats of the others. */
    if (!for_disk && strcmp(n->id, self->host->node_id) == 0 && quorum_abdicate(self)) {
        return 0;
    }
    if ((n->drain & DRAIN_SHUTDOWN) == 0) {
        op = "node.shutdown";
    } else if (has_handovers(&self->view->state, slot, for_disk)) {
        w->moved_version = 0;
    } else {
        /* It may have led again between two heartbeats, as the last replica in sync. */
        if (w->moved_version == 0 || w->moved_version < w->unled_version) {
            w->moved_version = self->view->state.version;
        }
        /* R14: the node itself, too, or it may still serve reads with its last lease. */
        op = nodes_use_map(self, w->moved_version, UNHEARD_DO) ? "node.fence" : NULL;
    }
    if (op == NULL) {
        return 0;
    }
    metadata_propose(self, req,
                     json_pack("{s:s, s:s, s:I, s:i}", "op", op, "id", n->id, "node_epoch",
                               (json_int_t)n->node_epoch, "disk", for_disk),
                     "the node", shutdown_went_on);
    return 1;
}

static void failed_fenced(struct metadata *self, struct kvs_request *req)
{
    stale(self, req);
}

/* Fences a node whose journal has failed. It must not stay in any ISR, nor change one. */
static void fence_failed(struct metadata *self, struct kvs_request *req, const struct meta_node *n)
{
    KVS_LOG(self->host, KVS_LOG_ERROR, "node_failed", "node=%s fencing=true", n->id);
    metadata_propose(self, req,
                     json_pack("{s:s, s:s, s:I, s:i}", "op", "node.fence", "id", n->id,
                               "node_epoch", (json_int_t)n->node_epoch, "failed", 1),
                     "the node", failed_fenced);
}

static void heartbeat(struct metadata *self, struct kvs_request *req, const json_t *body)
{
    json_int_t epoch = json_integer_value(json_object_get(body, "node_epoch"));
    uint32_t slot;
    const struct meta_node *n = state_node(&self->view->state, id_of(body), &slot);
    int leaving = flag_of(body, "want_shutdown");

    if (n == NULL || (uint64_t)epoch != n->node_epoch || !same_incarnation(n, body)) {
        stale(self, req);
        return;
    }
    /* The session of an older server outlasts the lift to the floor. */
    if (!levels_admit(self, req, n->id, body)) {
        return;
    }
    setback_heard(self, slot, body);
    if (flag_of(body, "failed")) {
        self->nodes[slot].failed_epoch = n->node_epoch;
    }
    if (n->state == NODE_FENCED) {
        if (leaving) {
            heartbeat_reply(self, req, n, 1);
        } else {
            stale(self, req);
        }
        return;
    }
    if (flag_of(body, "failed")) {
        fence_failed(self, req, n);
        return;
    }
    self->nodes[slot].heard_ns = kvs_mono_ns(self->host);
    self->nodes[slot].map_version = (uint64_t)json_integer_value(json_object_get(body, "version"));
    levels_heard(self, slot, body);
    traffic_take(self, slot, json_object_get(body, "stats"));
    checkups_heard(self, n->id, json_object_get(json_object_get(body, "stats"), "checkup"));
    plugins_called(self, n->id, json_object_get(json_object_get(body, "stats"), "calls"));
    split_heard(self, slot, json_object_get(json_object_get(body, "stats"), "split"));
    indexes_heard(self, slot, json_object_get(json_object_get(body, "stats"), "index_checks"));
    rename_tick(self, self->nodes[slot].heard_ns); /* the tables wait */
    clocks_heard(self, n->id, json_object_get(body, "stats"));
    if (!leaving || !shutdown_step(self, req, n, slot, flag_of(body, "for_disk"))) {
        heartbeat_reply(self, req, n, 0);
    }
}

static void heartbeat_on_leader(struct metadata *self, struct kvs_request *req)
{
    json_t *body = metadata_body(self, req);

    if (body != NULL && setback_admit(self, req, body)) {
        heartbeat(self, req, body);
    }
    json_decref(body);
}

/* ---- changes of the ISR ---------------------------------------------------------------------- */

static int same_set(const struct meta_partition *p, const struct alter_change *c)
{
    if (c->unknown || state_count_in(p, IN_ISR) != c->isr_count) {
        return 0;
    }
    for (uint32_t i = 0; i < c->isr_count; i++) {
        if (!state_is_in(p, c->isr[i], IN_ISR)) {
            return 0;
        }
    }
    return 1;
}

/* The result of a change, derived from the state after the command. The sender needs to know the
 * partition's current state, even if it was caused by another change. */
static enum alter_status became(const struct meta_state *s, uint32_t sender,
                                const struct alter_change *c, struct meta_partition **ret_p)
{
    enum alter_status status = alter_check(s, sender, c, ret_p);

    if (status == ALTER_STALE_PARTITION_EPOCH && (*ret_p)->partition_epoch > c->partition_epoch &&
        same_set(*ret_p, c) && (*ret_p)->probation_epoch == 0) {
        return ALTER_OK;
    }
    if (status == ALTER_OK && !same_set(*ret_p, c)) {
        return ALTER_INELIGIBLE; /* the change was rejected, though it would be accepted now */
    }
    return status;
}

static json_t *result_json(const struct meta_state *s, uint32_t sender, const json_t *v)
{
    static const char *const STATUS[] = {
        "ok",
        "not_found",
        "not_leader",
        "stale_leader_epoch",
        "stale_partition_epoch",
        "stale_node_epoch",
        "ineligible_replica",
    };
    struct meta_partition *p = NULL;
    struct alter_change c;
    json_t *o;

    if (alter_read(s, v, &c) != 0) {
        return NULL;
    }
    o = json_pack("{s:I, s:I, s:s}", "table", (json_int_t)c.table, "partition",
                  (json_int_t)c.partition, "status", STATUS[became(s, sender, &c, &p)]);
    if (p != NULL) {
        /* A leader that learns of a smaller ISR must not use an older, smaller min ISR (R1, R6). */
        (void)json_object_set_new(o, "min_in_sync_replicas",
                                  json_integer(state_table_by_id(s, c.table)->spec.min_isr));
        (void)json_object_set_new(o, "partition_epoch", json_integer(p->partition_epoch));
        (void)json_object_set_new(o, "leader_epoch", json_integer(p->leader_epoch));
        const struct slots isr = state_slots_in(p, IN_ISR);

        (void)json_object_set_new(o, "isr", node_ids(s, isr.at, isr.count));
    }
    return o;
}

static void altered(struct metadata *self, struct kvs_request *req)
{
    const struct meta_state *s = &self->view->state;
    json_t *body = metadata_body(self, req), *results, *v;
    uint32_t slot;
    size_t i;

    if (body == NULL) {
        return;
    }
    if (state_node(s, id_of(body), &slot) == NULL) {
        stale(self, req);
        json_decref(body);
        return;
    }
    results = json_array();
    json_array_foreach(json_object_get(body, "changes"), i, v)
    {
        (void)json_array_append_new(results, result_json(s, slot, v));
    }
    json_decref(body);
    metadata_reply(self, req, 200,
                   json_pack("{s:o, s:I}", "results", results, "version", (json_int_t)s->version));
}

static void alter_on_leader(struct metadata *self, struct kvs_request *req)
{
    json_t *body = metadata_body(self, req), *changes = json_object_get(body, "changes"), *v;
    struct alter_change c;
    size_t i;

    if (body == NULL) {
        return;
    }
    if (!json_is_array(changes) || json_array_size(changes) > CHANGE_COUNT_MAX) {
        metadata_problem(self, req, 400, "invalid_body", 0,
                         "'changes' must be an array of at most %u changes", CHANGE_COUNT_MAX);
        json_decref(body);
        return;
    }
    json_array_foreach(changes, i, v)
    {
        if (alter_read(&self->view->state, v, &c) != 0) {
            metadata_problem(self, req, 400, "invalid_body", 0,
                             "changes[%zu] needs table, partition, leader_epoch, partition_epoch "
                             "and isr, a list of {id, node_epoch}",
                             i);
            json_decref(body);
            return;
        }
    }
    metadata_propose(self, req,
                     json_pack("{s:s, s:O?, s:O?, s:O}", "op", "isr.alter", "id",
                               json_object_get(body, "id"), "node_epoch",
                               json_object_get(body, "node_epoch"), "changes", changes),
                     "the node", altered);
    json_decref(body);
}

/* ---- entries --------------------------------------------------------------------------------- */

METADATA_HANDLER(nodes_register, NEED_LEADER, register_on_leader);
METADATA_HANDLER(nodes_heartbeat, NEED_LEADER, heartbeat_on_leader);
METADATA_HANDLER(partitions_alter, NEED_LEADER, alter_on_leader);
