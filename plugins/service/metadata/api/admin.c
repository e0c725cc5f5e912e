/* SPDX-License-Identifier: MIT
 *
 * Requests of operators: drain, remove, move, elect; and the jobs they start. */
#include <inttypes.h>
#include <stdio.h>

#include "metadata.h"

#define SNAPSHOT_TIMEOUT_MS 3000u

enum { ARG_FIRST = 0, ARG_PARTITION = 1 };

static const char *subject(struct kvs_request *req, const char *kind, const char *name)
{
    return kvs_arena_xprintf(&req->arena, "%s '%s'", kind, name);
}

/* ---- jobs ------------------------------------------------------------------------------------ */

static const char *const FAULTS[JOB_FAULTS] = {
    [JOB_DROPPED] = "its table no longer exists",
    [JOB_OUTDATED] = "the table was split meanwhile, so it has other partitions: move those",
    [JOB_TARGET_LOST] = "one of the chosen servers was lost or removed: choose again",
    [JOB_TOO_FEW] = "the chosen servers are now fewer than min_in_sync_replicas: choose more",
};

json_t *job_view(const struct meta_state *s, const struct meta_job *job)
{
    static const char *const KINDS[] = {"drain",   "remove", "reassign", "replicate",
                                        "balance", "repair", "split",    "restore"};
    static const char *const STATES[] = {"running", "done", "failed", "canceled"};
    const struct meta_node *holdup = state_job_holdup(s, job);
    uint32_t left = state_job_left(s, job);
    json_t *o = json_pack("{s:I, s:s, s:s, s:I, s:o, s:{s:I, s:I}}", "id", (json_int_t)job->id,
                          "kind", KINDS[job->kind], "state", STATES[job->state], "created_at",
                          (json_int_t)job->created_at, "finished_at",
                          job->state == JOB_RUNNING ? json_null()
                                                    : json_integer((json_int_t)job->finished_at),
                          "progress", "total", (json_int_t)(left > job->total ? left : job->total),
                          "left", (json_int_t)left);

    if (holdup != NULL) {
        int lacks_memory = holdup->state != NODE_FENCED && (holdup->drain & DRAIN_FULL) == 0;

        (void)json_object_set_new(
            o, "waits_for",
            json_pack("{s:s, s:s, s:o*}", "node", holdup->id, "cause",
                      holdup->state == NODE_FENCED ? "lost"
                      : lacks_memory               ? "memory"
                                                   : "disk_full",
                      "bytes", lacks_memory ? json_integer((json_int_t)job->lack_bytes) : NULL));
    }
    if (job->table != 0) {
        const struct meta_table *t = state_table_by_id(s, job->table);

        (void)json_object_set_new(o, "table", t == NULL ? json_null() : json_string(t->name));
    }
    if (job->kind == JOB_SPLIT) {
        split_job_show(job, o);
    } else if (job->kind == JOB_RESTORE) {
        restore_job_show(s, job, o);
    } else if (job->state == JOB_FAILED && job->fault >= JOB_DROPPED && job->fault < JOB_FAULTS) {
        (void)json_object_set_new(o, "failure", json_string(FAULTS[job->fault]));
    }
    if (job->kind == JOB_REPLICATE) {
        (void)json_object_set_new(o, "min_in_sync_replicas", json_integer(job->min_isr));
    } else if (job->kind == JOB_REASSIGN) {
        (void)json_object_set_new(o, "partition", json_integer(job->partition));
        (void)json_object_set_new(o, "replicas", node_ids(s, job->target, job->target_count));
    } else if (job->node[0] != '\0') {
        (void)json_object_set_new(o, "node", json_string(job->node));
    }
    return o;
}

/* Whether a caller who may only use the tables in `globs` may see this job. A job can name a table,
 * and callers must not learn the names of other tables. */
static int job_is_in(const struct meta_state *s, const struct meta_job *job, const char *globs)
{
    const struct meta_table *t = state_table_by_id(s, job->table);

    return t == NULL || table_is_in(t, globs);
}

static void jobs_on_view(struct metadata *self, struct kvs_request *req)
{
    const struct meta_state *s = &self->view->state;
    json_t *list = json_array();

    for (uint32_t i = 0; i < s->job_count; i++) {
        if (job_is_in(s, &s->jobs[i], req->tables)) {
            (void)json_array_append_new(list, job_view(s, &s->jobs[i]));
        }
    }
    metadata_reply_list(self, req, 0, "jobs", "id", list);
}

static struct meta_job *job_wanted(struct metadata *self, struct kvs_request *req)
{
    struct meta_job *job = state_job(&self->view->state, req->args[ARG_FIRST].u);

    if (job == NULL || !job_is_in(&self->view->state, job, req->tables)) {
        metadata_problem(self, req, 404, "job_not_found", 0,
                         "there is no job %" PRIu64 "; finished jobs are removed after a while",
                         req->args[ARG_FIRST].u);
        return NULL;
    }
    return job;
}

static void job_on_view(struct metadata *self, struct kvs_request *req)
{
    const struct meta_job *job = job_wanted(self, req);

    if (job != NULL) {
        metadata_reply(self, req, 200, job_view(&self->view->state, job));
    }
}

static void cancel_on_leader(struct metadata *self, struct kvs_request *req)
{
    const struct meta_job *job = job_wanted(self, req);

    if (job == NULL) {
        return;
    }
    if (job->state != JOB_RUNNING) {
        metadata_problem(self, req, 409, "conflict", 0, "job %" PRIu64 " has already ended",
                         job->id);
        return;
    }
    metadata_propose(self, req,
                     json_pack("{s:s, s:I}", "op", "job.cancel", "id", (json_int_t)job->id),
                     "the job (its new replicas may be needed already)", job_on_view);
}

void job_accepted(struct metadata *self, struct kvs_request *req, uint32_t kind, const char *node,
                  uint32_t table, uint32_t partition)
{
    const struct meta_state *s = &self->view->state;

    for (uint32_t i = s->job_count; i > 0; i--) {
        const struct meta_job *job = &s->jobs[i - 1];

        if (job->kind == kind && strcmp(job->node, node) == 0 && job->table == table &&
            (kind != JOB_REASSIGN || job->partition == partition)) {
            kvs_response_header(req, "Location",
                                kvs_arena_xprintf(&req->arena, "/v1/jobs/%" PRIu64, job->id));
            metadata_reply(self, req, 202, job_view(s, job));
            return;
        }
    }
    metadata_problem(self, req, 409, "conflict", 1, "the job has ended and was already removed");
}

/* ---- nodes ----------------------------------------------------------------------------------- */

static void drain_accepted(struct metadata *self, struct kvs_request *req)
{
    char id[META_NODE_ID_SIZE];

    metadata_arg_text(req, ARG_FIRST, id, sizeof id);
    job_accepted(self, req, JOB_DRAIN, id, 0, 0);
}

static void remove_accepted(struct metadata *self, struct kvs_request *req)
{
    char id[META_NODE_ID_SIZE];

    metadata_arg_text(req, ARG_FIRST, id, sizeof id);
    job_accepted(self, req, JOB_REMOVE, id, 0, 0);
}

static void propose_for_node(struct metadata *self, struct kvs_request *req, const char *op,
                             metadata_fn *fn)
{
    uint32_t slot;
    const struct meta_node *n = nodes_wanted(self, req, &slot);

    if (n != NULL) {
        metadata_propose(self, req, json_pack("{s:s, s:s}", "op", op, "id", n->id),
                         subject(req, "node", n->id), fn);
    }
}

static void drain_on_leader(struct metadata *self, struct kvs_request *req)
{
    propose_for_node(self, req, "node.drain", drain_accepted);
}

static void undrained(struct metadata *self, struct kvs_request *req)
{
    uint32_t slot;
    const struct meta_node *n = nodes_wanted(self, req, &slot);

    if (n != NULL) {
        metadata_reply(self, req, 200, node_view(n));
    }
}

static void undrain_on_leader(struct metadata *self, struct kvs_request *req)
{
    propose_for_node(self, req, "node.undrain", undrained);
}

enum { ARG_FORCE = 2 };

static void remove_on_leader(struct metadata *self, struct kvs_request *req)
{
    uint32_t slot, partition = 0;
    const struct meta_node *n = nodes_wanted(self, req, &slot);
    const struct meta_partition *p;
    const char *table = "";
    int rc;

    if (n == NULL) {
        return;
    }
    /* A repeated request returns the running job. */
    rc = state_job_running(&self->view->state, JOB_REMOVE, n->id) != NULL
             ? 0
             : state_removable(&self->view->state, slot, &table, &partition);
    p = rc == 0 ? NULL : &state_table(&self->view->state, table)->partitions[partition];
    if (rc == KVS_ECONFLICT) {
        metadata_problem(
            self, req, 409, "last_replica", 0,
            "server '%s' is down and has the last replica of table '%s', partition %u that is "
            "known to be complete: start it first. If it is lost, %srun `kvsctl partitions recover "
            "%s`",
            n->id, table, partition,
            p->replica_count == 1 ? "start a server with its id on a new disk, then " : "", table);
    } else if (rc != 0 && p->adding_count > 0) {
        metadata_problem(self, req, 409, "not_enough_nodes", 1,
                         "table '%s', partition %u is being moved, and no other server is up to "
                         "take its replica: wait for that job or cancel it; see `kvsctl jobs list`",
                         table, partition);
    } else if (rc != 0) {
        metadata_problem(self, req, 409, "not_enough_nodes", 0,
                         "no other server is up to take the replica of table '%s', partition %u: "
                         "add a server first, return one that is drained or sidelined to service, "
                         "or lower the table's replication_factor",
                         table, partition);
    } else {
        metadata_propose(self, req,
                         json_pack("{s:s, s:s, s:o*}", "op", "node.remove", "id", n->id, "guided",
                                   req->args[ARG_FORCE].u != 0 ? NULL : json_integer(1)),
                         subject(req, "node", n->id), remove_accepted);
    }
}

struct node_call {
    struct kvs_call call; /* must be the first member */
    struct kvs_call_arg begin;
    struct metadata *self;
    struct kvs_request *req;
};

static void on_snapshot(struct kvs_call *call, int rc)
{
    struct node_call *c = (struct node_call *)call;

    if (rc == 0 && call->status == 200) {
        metadata_reply(c->self, c->req, c->req->method->verb == KVS_VERB_POST ? 202 : 200,
                       json_loadb(call->reply.ptr, call->reply.len, 0, NULL));
    } else {
        metadata_problem(c->self, c->req, 503, "node_unreachable", 1,
                         "the server does not respond: is it running?");
    }
}

static void snapshot_on_view(struct metadata *self, struct kvs_request *req)
{
    uint32_t slot;
    const struct meta_node *n = nodes_wanted(self, req, &slot);
    struct node_call *c = kvs_arena_xcalloc(&req->arena, sizeof *c);
    int rc;

    if (n == NULL) {
        return;
    }
    *c = (struct node_call){.self = self, .req = req};
    c->begin.name = "begin";
    c->begin.value = kvs_slice_str(req->method->verb == KVS_VERB_POST ? "true" : "false");
    c->call = (struct kvs_call){.method = "storage.snapshot",
                                .args = &c->begin,
                                .arg_count = 1,
                                .timeout_ms = SNAPSHOT_TIMEOUT_MS,
                                .cb = on_snapshot};
    rc = node_call(self, req, n, &c->call);
    if (rc != 0) {
        on_snapshot(&c->call, rc);
    }
}

/* ---- partitions ------------------------------------------------------------------------------ */

/* The table and partition in the path, or NULL after answering 404. */
static struct meta_table *partition_wanted(struct metadata *self, struct kvs_request *req,
                                           uint32_t *ret_partition)
{
    uint64_t partition = req->args[ARG_PARTITION].u;
    struct meta_table *t = tables_wanted(self, req);

    *ret_partition = (uint32_t)partition;
    if (t != NULL && partition >= t->spec.partitions) {
        metadata_problem(self, req, 404, "partition_not_found", 0,
                         "table '%s' has partitions 0 to %u", t->name, t->spec.partitions - 1);
        return NULL;
    }
    return t;
}

static void reassigned(struct metadata *self, struct kvs_request *req)
{
    uint32_t partition;
    const struct meta_table *t = partition_wanted(self, req, &partition);

    if (t != NULL) {
        job_accepted(self, req, JOB_REASSIGN, "", t->id, partition);
    }
}

/* Checks the list against the current view; the state machine checks it again. If it is invalid,
 * responds with an error and returns 0. */
static int replicas_valid(struct metadata *self, struct kvs_request *req, const json_t *list,
                          const struct meta_table *t, uint32_t partition)
{
    const struct meta_partition *p = &t->partitions[partition];
    size_t i;
    json_t *v;

    if (!json_is_array(list) || json_array_size(list) < t->spec.min_isr ||
        json_array_size(list) > META_REPLICA_MAX) {
        metadata_problem(self, req, 400, "invalid_body", 0,
                         "'replicas' must be a list of %u to %u node ids, the preferred leader "
                         "first",
                         t->spec.min_isr, META_REPLICA_MAX);
        return 0;
    }
    json_array_foreach(list, i, v)
    {
        const char *id = json_string_value(v);
        uint32_t slot;
        const struct meta_node *n = id == NULL ? NULL : state_node(&self->view->state, id, &slot);

        if (n == NULL) {
            metadata_problem(self, req, 404, "node_not_found", 0, "there is no server '%.64s'",
                             id == NULL ? "" : id);
            return 0;
        }
        for (size_t k = 0; k < i; k++) {
            if (json_equal(json_array_get(list, k), v)) {
                metadata_problem(self, req, 400, "invalid_body", 0,
                                 "'replicas' lists server '%s' twice", id);
                return 0;
            }
        }
        if (n->state != NODE_ACTIVE && !state_slot_in(p->replicas, p->replica_count, slot)) {
            metadata_problem(self, req, 409, "node_not_active", 0,
                             "server '%s' is down or draining and cannot take a new replica", id);
            return 0;
        }
    }
    return 1;
}

/* Whether one of the new replicas is on a server that has a memory limit. */
static int needs_room(const struct metadata *self, const struct meta_partition *p,
                      const json_t *list)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        uint32_t slot = 0;

        (void)state_node(&self->view->state, json_string_value(json_array_get(list, i)), &slot);
        if (!state_slot_in(p->replicas, p->replica_count, slot) &&
            traffic_memory(self, slot).limit != 0) {
            return 1;
        }
    }
    return 0;
}

enum { ARG_MOVE_FORCE = 3 };

static void reassign_on_leader(struct metadata *self, struct kvs_request *req)
{
    static const char *const MEMBERS[] = {"replicas", NULL};
    uint32_t partition;
    const struct meta_table *t = partition_wanted(self, req, &partition);
    json_t *body = t == NULL ? NULL : metadata_body_of(self, req, MEMBERS), *list;

    if (body == NULL) {
        return;
    }
    list = json_object_get(body, "replicas");
    if (t->partitions[partition].target_count > 0) {
        metadata_problem(self, req, 409, "conflict", 0,
                         "the partition is already being moved: cancel the running job first");
    } else if (replicas_valid(self, req, list, t, partition)) {
        int waits =
            req->args[ARG_MOVE_FORCE].u == 0 && needs_room(self, &t->partitions[partition], list);

        metadata_propose(self, req,
                         json_pack("{s:s, s:s, s:I, s:O, s:o*}", "op", "partition.reassign",
                                   "table", t->name, "partition", (json_int_t)partition, "replicas",
                                   list, "guided", waits ? json_integer(1) : NULL),
                         subject(req, "a replica list of table", t->name), reassigned);
    }
    json_decref(body);
}

static void recovered(struct metadata *self, struct kvs_request *req)
{
    uint32_t partition;
    const struct meta_table *t = partition_wanted(self, req, &partition);
    json_t *o;

    if (t != NULL) {
        o = partition_view(self, req, &t->partitions[partition]);
        (void)json_object_set_new(o, "id", json_integer((json_int_t)partition));
        metadata_reply(self, req, 200, o);
    }
}

/* Returns why a partition cannot be recovered from its replica on the server `node`, or NULL if it
 * can. If no server is named, any running replica will do. */
static const char *unrecoverable(const struct meta_state *s, const struct meta_partition *p,
                                 const json_t *node)
{
    const char *id = json_string_value(node);
    uint32_t slot, live = 0;
    const struct meta_node *n = id == NULL ? NULL : state_node(s, id, &slot);

    if (node == NULL || json_is_null(node)) {
        for (uint32_t i = 0; i < p->replica_count; i++) {
            live += (uint32_t)state_is_live(&s->nodes[p->replicas[i]]);
        }
        return live > 0 ? NULL
                        : "no server with a replica is running: start one of them, on a new disk "
                          "if its own is lost";
    }
    return n == NULL                                             ? "there is no such server"
           : !state_slot_in(p->replicas, p->replica_count, slot) ? "this server has no replica"
           : !state_is_live(n) ? "this server is down: start it, or choose another replica"
                               : NULL;
}

/* Whether a replica counts as running only because it did under an earlier leader. Electing it
 * could be in vain: its next process would report the same damage, and lose the lead again. */
static int has_unheard_replica(const struct metadata *self, const struct meta_partition *p)
{
    for (uint8_t r = 0; r < p->replica_count; r++) {
        uint16_t slot = p->replicas[r];

        if (state_is_live(&self->view->state.nodes[slot]) && self->nodes[slot].heard_ns == 0) {
            return 1;
        }
    }
    return 0;
}

/* R22 */
static void release_on_leader(struct metadata *self, struct kvs_request *req)
{
    static const char *const MEMBERS[] = {"partition_epoch", NULL};
    uint32_t partition;
    const struct meta_table *t = partition_wanted(self, req, &partition);
    json_t *body = t == NULL ? NULL : metadata_body_of(self, req, MEMBERS);
    json_t *epoch = json_object_get(body, "partition_epoch");

    if (body != NULL && !json_is_integer(epoch)) {
        metadata_problem(self, req, 400, "invalid_body", 0,
                         "'partition_epoch' must be that of the partition");
    } else if (body != NULL) {
        metadata_propose(self, req,
                         json_pack("{s:s, s:I, s:I, s:O}", "op", "replicas.release", "table",
                                   (json_int_t)t->id, "partition", (json_int_t)partition,
                                   "partition_epoch", epoch),
                         subject(req, "the replicas of table", t->name), recovered);
    }
    json_decref(body);
}

/* R7: manual unclean recovery. */
static void elect_unclean_on_leader(struct metadata *self, struct kvs_request *req)
{
    static const char *const MEMBERS[] = {"node", "accept_data_loss", NULL};
    uint32_t partition;
    const struct meta_table *t = partition_wanted(self, req, &partition);
    json_t *body = t == NULL ? NULL : metadata_body_of(self, req, MEMBERS), *command, *node;
    const char *why;
    int overrides;

    if (body == NULL) {
        return;
    }
    node = json_object_get(body, "node");
    overrides = json_is_string(node) && kept_any(self, t, partition);
    why = unrecoverable(&self->view->state, &t->partitions[partition], node);
    if (!json_is_true(json_object_get(body, "accept_data_loss"))) {
        metadata_problem(self, req, 400, "invalid_body", 0,
                         "the replica may lack acknowledged writes, which would be lost: to accept "
                         "that, set \"accept_data_loss\": true");
    } else if (t->partitions[partition].leader >= 0 && !overrides) {
        metadata_problem(self, req, 409, "conflict", 0,
                         "the partition has a leader, '%s': there is nothing to recover",
                         self->view->state.nodes[t->partitions[partition].leader].id);
    } else if (why != NULL) {
        metadata_problem(self, req, 409, "not_enough_nodes", 0,
                         "the partition has no leader, and %s", why);
    } else if (has_unheard_replica(self, &t->partitions[partition])) {
        metadata_problem(self, req, 503, "not_ready", 1,
                         "it is not known yet which replicas are running: try again in a moment");
    } else {
        command = json_pack("{s:s, s:s, s:I}", "op", "partition.recover", "table", t->name,
                            "partition", (json_int_t)partition);
        if (node != NULL && !json_is_null(node)) {
            (void)json_object_set(command, "node", node);
        }
        if (overrides) {
            (void)json_object_set_new(command, "overrides", json_integer(1));
        }
        metadata_propose(self, req, command, subject(req, "the recovery of table", t->name),
                         recovered);
    }
    json_decref(body);
}

static void preferred(struct metadata *self, struct kvs_request *req)
{
    const struct meta_table *t = tables_wanted(self, req);
    uint32_t led = 0;

    if (t == NULL) {
        return;
    }
    for (uint32_t i = 0; i < t->spec.partitions; i++) {
        led += t->partitions[i].leader ==
               (int32_t)state_preferred(&self->view->state, t, &t->partitions[i]);
    }
    metadata_reply(self, req, 200,
                   json_pack("{s:I, s:I}", "partitions", (json_int_t)t->spec.partitions,
                             "led_by_preferred", (json_int_t)led));
}

static void elect_preferred_on_leader(struct metadata *self, struct kvs_request *req)
{
    const struct meta_table *t = tables_wanted(self, req);

    if (t != NULL) {
        sideline_pardon(self);
        metadata_propose(self, req, monitor_prefer(t->name, KVS_PARTITION_COUNT_MAX),
                         subject(req, "table", t->name), preferred);
    }
}

/* ---- entries --------------------------------------------------------------------------------- */

METADATA_HANDLER(nodes_drain, NEED_LEADER, drain_on_leader);
METADATA_HANDLER(nodes_undrain, NEED_LEADER, undrain_on_leader);
METADATA_HANDLER(nodes_remove, NEED_LEADER, remove_on_leader);
METADATA_HANDLER(nodes_snapshot, NEED_VIEW, snapshot_on_view);
METADATA_HANDLER(partitions_reassign, NEED_LEADER, reassign_on_leader);
METADATA_HANDLER(partitions_release, NEED_LEADER, release_on_leader);
METADATA_HANDLER(partitions_elect_unclean, NEED_LEADER, elect_unclean_on_leader);
METADATA_HANDLER(tables_elect_preferred, NEED_LEADER, elect_preferred_on_leader);
/* The leader answers these, because it is the first to know a new job. */
METADATA_HANDLER(jobs_list, NEED_WATCH, jobs_on_view);
METADATA_HANDLER(jobs_get, NEED_WATCH, job_on_view);
METADATA_HANDLER(jobs_cancel, NEED_LEADER, cancel_on_leader);
