/* SPDX-License-Identifier: MIT
 *
 * Guided jobs; see machine.h. Their moves depend on sizes, which the state does not have. So the
 * leader plans them (../plan/), and the commands name each move.
 *
 *   repair   moves the replicas of a node that is down to others; the node stays in the cluster */
#include "machine.h"

int state_runs_guided(const struct meta_job *job)
{
    return job->state == JOB_RUNNING && job->is_guided;
}

/* The others end when the state shows that they are complete. */
static int is_ended_by_leader(const struct meta_job *job)
{
    return job->kind == JOB_BALANCE || job->kind == JOB_REPAIR;
}

uint64_t state_guided_jobs(const struct meta_state *s)
{
    uint64_t sum = 0;

    for (uint32_t i = 0; s->jobs_running > 0 && i < s->job_count; i++) {
        sum += state_runs_guided(&s->jobs[i]) ? s->jobs[i].id : 0;
    }
    return sum;
}

int state_may_move(const struct meta_state *s, const struct meta_table *t,
                   const struct meta_partition *p, const struct slots *target)
{
    for (uint8_t i = 0; i < target->count; i++) {
        if (s->nodes[target->at[i]].state != NODE_ACTIVE &&
            !state_slot_in(p->replicas, p->replica_count, target->at[i])) {
            return 0;
        }
    }
    return p->target_count == 0 && p->leader >= 0 && target->count >= t->spec.min_isr &&
           move_width(p, target->at, target->count) <= META_SLOT_MAX;
}

int state_would_note(const struct meta_state *s, uint32_t lack_slot, uint64_t lack_bytes)
{
    for (uint32_t i = 0; i < s->job_count; i++) {
        const struct meta_job *job = &s->jobs[i];

        /* Sizes change all the time, and each command makes a new map. */
        if (state_runs_guided(job) &&
            (is_ended_by_leader(job)
                 ? job->left > 0 || state_moves_running(s) == 0
                 : lack_bytes > 2 * job->lack_bytes || 2 * lack_bytes < job->lack_bytes ||
                       (lack_bytes > 0 &&
                        s->nodes[lack_slot].state != s->nodes[job->lack_slot].state))) {
            return 1;
        }
    }
    return 0;
}

/* [table id, partition, [replicas before], [target]]. It is skipped if it no longer applies. */
static void move_take(struct meta_work *w, const json_t *move)
{
    struct meta_state *s = w->s;
    struct meta_table *t =
        state_table_by_id(s, (uint64_t)json_integer_value(json_array_get(move, 0)));
    uint64_t i = (uint64_t)json_integer_value(json_array_get(move, 1));
    struct slots before = {0}, target = {0};

    if (t != NULL && i < t->spec.partitions &&
        load_slots(json_array_get(move, 2), s->node_count, before.at, &before.count) == 0 &&
        load_slots(json_array_get(move, 3), s->node_count, target.at, &target.count) == 0 &&
        before.count == t->partitions[i].replica_count &&
        memcmp(before.at, t->partitions[i].replicas, sizeof before.at) == 0 &&
        state_may_move(s, t, &t->partitions[i], &target)) {
        struct meta_job *job = state_reassignment(s, t->id, (uint32_t)i);

        if (job != NULL && job->target_count == target.count &&
            memcmp(job->target, target.at, sizeof target.at) == 0) {
            reassign_begun(job);
        }
        move_begin(w, t, (uint32_t)i, target.at, target.count);
    }
}

/* {"op":"moves.begin","jobs":n,"moves":[..],"left":n,"lack":[slot, bytes],"ends":0|1}: `jobs` is
 * the state_guided_jobs for which they were planned, `left` the number of further steps. */
int moves_begin(struct meta_work *w, const json_t *cmd)
{
    struct meta_state *s = w->s;
    const json_t *lack = json_object_get(cmd, "lack"), *move;
    uint64_t lack_slot = (uint64_t)json_integer_value(json_array_get(lack, 0));
    json_int_t lack_bytes = json_integer_value(json_array_get(lack, 1));
    uint64_t jobs = 0, left = 0, ends = 0;
    size_t i;

    if (command_u64(cmd, "jobs", INT64_MAX, &jobs) != 0 ||
        command_u64(cmd, "left", INT32_MAX, &left) != 0 ||
        command_u64(cmd, "ends", 1, &ends) != 0 || lack_slot >= s->node_count + (lack_bytes == 0) ||
        lack_bytes < 0) {
        return KVS_EINVAL;
    }
    if (jobs == 0 || jobs != state_guided_jobs(s)) {
        return KVS_ESTATE;
    }
    json_array_foreach(json_object_get(cmd, "moves"), i, move)
    {
        move_take(w, move);
    }
    for (struct meta_job *job = s->jobs; job < s->jobs + s->job_count; job++) {
        if (state_runs_guided(job) && !is_ended_by_leader(job)) {
            job->lack_slot = lack_bytes == 0 ? 0 : (uint32_t)lack_slot;
            job->lack_bytes = (uint64_t)lack_bytes;
        } else if (state_runs_guided(job)) {
            job->left = (uint32_t)left;
            job->total = state_job_left(s, job) > job->total ? state_job_left(s, job) : job->total;
            if (ends && state_moves_running(s) == 0) {
                growth_end(w, job);
            }
        }
    }
    return 0;
}

/* {"op":"node.repair","id","guided":1}: returns the job. KVS_ESTATE: the node is not down. */
int job_repair(struct meta_work *w, const json_t *cmd, uint64_t *ret_id)
{
    const char *id = command_text(cmd, "id", META_NODE_ID_SIZE - 1);
    const struct meta_node *n = id == NULL ? NULL : state_node(w->s, id, NULL);
    struct meta_job *job;

    if (n == NULL || n->state != NODE_FENCED || !w->is_guided ||
        state_job_running(w->s, JOB_REPAIR, id) != NULL) {
        return KVS_ESTATE;
    }
    job = job_new(w, JOB_REPAIR);
    if (job == NULL) {
        return KVS_ETOOMANY;
    }
    memcpy(job->node, id, strlen(id) + 1);
    *ret_id = job->id;
    return 0;
}

/* Moves that have begun go on when the node returns. */
int repair_step(struct meta_work *w, struct meta_job *job)
{
    const struct meta_node *n = state_node(w->s, job->node, NULL);

    if (n != NULL && n->state == NODE_FENCED) {
        return 0;
    }
    job_end(w, job, JOB_DONE);
    return 1;
}
