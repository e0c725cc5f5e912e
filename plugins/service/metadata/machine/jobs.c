/* SPDX-License-Identifier: MIT
 *
 * Jobs, most of which consist of moves of replicas (R12); see machine.h.
 *
 *   drain     hands over every leadership of a node that another live replica can take
 *   remove    moves the node's replicas to others, a few partitions at a time, then removes it
 *   reassign  gives one partition the requested replicas
 *
 * growth.c, guided.c and split.c have the others. A setting limits how many moves run at once. */
#include "machine.h"

/* ---- the list of jobs ------------------------------------------------------------------------ */

struct meta_job *state_job(const struct meta_state *s, uint64_t id)
{
    for (uint32_t i = 0; i < s->job_count; i++) {
        if (s->jobs[i].id == id) {
            return &s->jobs[i];
        }
    }
    return NULL;
}

struct meta_job *state_job_running(const struct meta_state *s, uint32_t kind, const char *node)
{
    for (uint32_t i = 0; i < s->job_count; i++) {
        if (s->jobs[i].state == JOB_RUNNING && s->jobs[i].kind == kind &&
            strcmp(s->jobs[i].node, node) == 0) {
            return &s->jobs[i];
        }
    }
    return NULL;
}

struct meta_job *state_reassignment(const struct meta_state *s, uint32_t table, uint32_t partition)
{
    for (uint32_t i = 0; i < s->job_count; i++) {
        if (s->jobs[i].state == JOB_RUNNING && s->jobs[i].kind == JOB_REASSIGN &&
            s->jobs[i].table == table && s->jobs[i].partition == partition) {
            return &s->jobs[i];
        }
    }
    return NULL;
}

struct meta_job *job_new(struct meta_work *w, uint32_t kind)
{
    struct meta_state *s = w->s;
    struct meta_job *job;
    uint64_t last;
    uint32_t i = 0;

    if (s->jobs == NULL) {
        s->jobs = state_must_alloc(s, META_JOB_MAX * sizeof *s->jobs);
    }
    if (s->job_count == META_JOB_MAX) {
        while (i < s->job_count && s->jobs[i].state == JOB_RUNNING) {
            i++;
        }
        if (i == s->job_count) {
            return NULL;
        }
        memmove(&s->jobs[i], &s->jobs[i + 1], (--s->job_count - i) * sizeof *s->jobs);
    }
    last = s->job_count == 0 ? 0 : s->jobs[s->job_count - 1].id;
    job = &s->jobs[s->job_count++];
    memset(job, 0, sizeof *job);
    /* Commands in the same log entry have the same index, but ids must differ. */
    job->id = w->index > last ? w->index : last + 1;
    job->kind = kind;
    job->is_guided = (uint8_t)w->is_guided;
    job->created_at = w->now;
    s->jobs_running++;
    return job;
}

void job_end(struct meta_work *w, struct meta_job *job, uint32_t state)
{
    job->state = state;
    job->finished_at = w->now;
    w->s->jobs_running--;
}

void job_fail(struct meta_work *w, struct meta_job *job, enum job_fault fault)
{
    if (w->level >= KVS_LEVEL_GUIDED) {
        job->fault = fault;
    }
    job_end(w, job, JOB_FAILED);
}

static uint32_t replicas_on(const struct meta_state *s, uint32_t slot)
{
    uint32_t n = 0;

    for (uint32_t t = 0; t < s->table_count; t++) {
        for (uint32_t i = 0; i < s->tables[t]->spec.partitions; i++) {
            const struct meta_partition *p = &s->tables[t]->partitions[i];

            n += (uint32_t)state_slot_in(p->replicas, p->replica_count, slot);
        }
    }
    return n;
}

static int is_all_or_nothing(const struct meta_job *job)
{
    return job->kind == JOB_REASSIGN || job->kind == JOB_SPLIT || job->kind == JOB_RESTORE;
}

uint32_t state_job_left(const struct meta_state *s, const struct meta_job *job)
{
    uint32_t slot;

    if (job->state != JOB_RUNNING) {
        return job->state == JOB_DONE ? 0 : is_all_or_nothing(job) ? job->total : job->left;
    }
    if (job->kind == JOB_REASSIGN) {
        return 1;
    }
    if (job->kind == JOB_SPLIT || job->kind == JOB_RESTORE) {
        return job->total - (job->kind == JOB_SPLIT ? s->split.percent : job->percent);
    }
    if (job->is_guided && (job->kind == JOB_BALANCE || job->kind == JOB_REPAIR)) {
        return job->left + state_moves_running(s);
    }
    if (job->kind == JOB_REPLICATE || job->kind == JOB_BALANCE) {
        return growth_left(s, job);
    }
    if (state_node(s, job->node, &slot) == NULL) {
        return 0;
    }
    return job->kind == JOB_DRAIN ? state_leads_movable(s, slot) : replicas_on(s, slot);
}

/* The new replica of a move that cannot catch up, because its node is down or has a full disk. */
static const struct meta_node *move_holdup(const struct meta_state *s,
                                           const struct meta_partition *p)
{
    for (uint8_t i = (uint8_t)(p->replica_count - p->adding_count); i < p->replica_count; i++) {
        const struct meta_node *n = &s->nodes[p->replicas[i]];

        if ((n->state == NODE_FENCED || (n->drain & DRAIN_FULL) != 0) &&
            state_slot_in(p->target, p->target_count, p->replicas[i]) &&
            !state_is_in(p, p->replicas[i], IN_ISR)) {
            return n;
        }
    }
    return NULL;
}

/* Whether the job cannot end while this partition is being moved. */
static int job_needs(const struct meta_state *s, const struct meta_job *job,
                     const struct meta_table *t, uint32_t partition)
{
    const struct meta_partition *p = &t->partitions[partition];
    uint32_t slot;

    if (job->kind == JOB_REMOVE || job->kind == JOB_REPAIR) {
        return state_node(s, job->node, &slot) != NULL &&
               state_slot_in(p->replicas, p->replica_count, slot);
    }
    if (job->kind == JOB_REASSIGN) {
        return job->table == t->id && job->partition == partition;
    }
    return job->kind == JOB_BALANCE || (job->kind != JOB_RESTORE && job->table == t->id);
}

const struct meta_node *state_job_holdup(const struct meta_state *s, const struct meta_job *job)
{
    uint64_t room = setting_get(s, SETTING_REPLICA_MOVES_MAX), held = 0;

    if (job->state != JOB_RUNNING || job->kind == JOB_DRAIN || job->kind == JOB_RESTORE) {
        return NULL;
    }
    if (job->kind == JOB_SPLIT) {
        return state_split_holdup(s);
    }
    for (uint32_t k = 0; k < s->table_count; k++) {
        for (uint32_t i = 0; i < s->tables[k]->spec.partitions; i++) {
            const struct meta_node *n = move_holdup(s, &s->tables[k]->partitions[i]);

            if (n != NULL && (job_needs(s, job, s->tables[k], i) || ++held >= room)) {
                return n;
            }
        }
    }
    return job->lack_bytes > 0 ? &s->nodes[job->lack_slot] : NULL;
}

/* ---- advancing jobs -------------------------------------------------------------------------- */

/* Whether a move waits in vain for this node of its target. If the operator has chosen the node, it
 * must also be being removed. */
static int is_lost(const struct meta_state *s, const struct meta_partition *p, uint32_t slot,
                   int is_chosen)
{
    const struct meta_node *n = &s->nodes[slot];
    int is_new =
        state_slot_in(p->replicas + (p->replica_count - p->adding_count), p->adding_count, slot);

    return n->state == NODE_FENCED &&
           ((is_new && !is_chosen) || state_job_running(s, JOB_REMOVE, n->id) != NULL);
}

/* Whether the leader would plan the move anew, and for a node with room, if it were undone. */
static int is_replanned(const struct meta_state *s, const struct meta_table *t,
                        const struct meta_partition *p, uint32_t lost)
{
    for (uint32_t i = 0; i < s->job_count; i++) {
        if (s->jobs[i].state == JOB_RUNNING && !s->jobs[i].is_guided &&
            s->jobs[i].kind != JOB_DRAIN &&
            job_needs(s, &s->jobs[i], t, (uint32_t)(p - t->partitions))) {
            return 0;
        }
    }
    return state_guided_jobs(s) != 0 &&
           state_slot_in(p->replicas + (p->replica_count - p->adding_count), p->adding_count, lost);
}

/* Undoes a move, or sends it to another node, if one of its target is lost. Returns whether it did.
 */
static int divert_one(struct meta_work *w, struct meta_table *t, uint32_t partition, uint32_t *load)
{
    const struct meta_partition *p = &t->partitions[partition];
    struct meta_job *chooser = state_reassignment(w->s, t->id, partition);
    int is_chosen = chooser != NULL && chooser->begun;

    for (uint8_t i = 0; i < p->target_count && p->replica_count < META_SLOT_MAX; i++) {
        uint32_t lost = p->target[i];
        int other =
            !is_lost(w->s, p, lost, is_chosen)
                ? -1
                : placement_pick(w->s, p->replicas, p->replica_count, (int)lost, NULL, load);

        if (other < 0) {
            continue;
        }
        if (is_chosen) {
            job_fail(w, chooser, JOB_TARGET_LOST); /* the partition gets other replicas */
        }
        t = state_own(w->s, t);
        if (!is_replanned(w->s, t, &t->partitions[partition], lost) ||
            move_cancel(w, t, partition) != 0) {
            move_divert(w, t, partition, lost, (uint32_t)other);
            load[other]++;
        }
        return 1;
    }
    return 0;
}

static int divert_moves(struct meta_work *w)
{
    struct meta_state *s = w->s;
    uint32_t load[META_NODE_MAX];
    int diverted = 0;

    placement_load(s, load);
    for (uint32_t k = 0; k < s->table_count; k++) {
        for (uint32_t i = 0; i < s->tables[k]->spec.partitions; i++) {
            if (s->tables[k]->partitions[i].target_count > 0) {
                diverted |= divert_one(w, s->tables[k], i, load);
            }
        }
    }
    return diverted;
}

static int remove_step(struct meta_work *w, struct meta_job *job)
{
    uint32_t load[META_NODE_MAX], slot, moves = state_moves_running(w->s);
    struct meta_state *s = w->s;
    struct meta_node *n = state_node(s, job->node, &slot);
    int left = 0, begun = 0;

    placement_load(s, load);
    for (uint32_t k = 0; n != NULL && k < s->table_count; k++) {
        for (uint32_t i = 0; i < s->tables[k]->spec.partitions; i++) {
            struct meta_partition *p = &s->tables[k]->partitions[i];
            uint16_t target[META_SLOT_MAX];
            int other;

            if (!state_slot_in(p->replicas, p->replica_count, slot)) {
                continue;
            }
            left = 1;
            other = job->is_guided || p->target_count > 0 ||
                            moves >= setting_get(s, SETTING_REPLICA_MOVES_MAX) ||
                            p->replica_count == META_SLOT_MAX
                        ? -1
                        : placement_pick(s, p->replicas, p->replica_count, (int)slot, NULL, load);
            if (other < 0) {
                continue;
            }
            for (uint8_t r = 0; r < p->replica_count; r++) {
                target[r] = p->replicas[r] == slot ? (uint16_t)other : p->replicas[r];
            }
            move_begin(w, s->tables[k], i, target, p->replica_count);
            load[other]++;
            moves++;
            begun = 1;
        }
    }
    if (!left && n != NULL) {
        n->state = NODE_REMOVED;
        n->drain = 0;
    }
    if (!left) {
        job_end(w, job, JOB_DONE);
    }
    return begun || !left;
}

void reassign_begun(struct meta_job *job)
{
    job->begun = 1;
    job->is_guided = 0;
    job->lack_bytes = job->lack_slot = 0;
}

static int reassign_step(struct meta_work *w, struct meta_job *job)
{
    struct meta_table *t = state_table_by_id(w->s, job->table);
    struct meta_partition *p =
        t == NULL || job->partition >= t->spec.partitions ? NULL : &t->partitions[job->partition];
    struct slots target = {.count = job->target_count};
    int has_lost_one = 0;

    if (p == NULL) {
        job_fail(w, job, JOB_DROPPED);
        return 1;
    }
    if (job->begun) {
        if (p->target_count > 0) {
            return 0;
        }
        if (w->level >= KVS_LEVEL_CARRIED) {
            factor_follow(w, t);
        }
        job_end(w, job, JOB_DONE);
        return 1;
    }
    for (uint8_t i = 0; i < job->target_count; i++) {
        has_lost_one |= w->s->nodes[job->target[i]].state == NODE_REMOVED;
    }
    if (has_lost_one || job->target_count < t->spec.min_isr) {
        job_fail(w, job, has_lost_one ? JOB_TARGET_LOST : JOB_TOO_FEW);
        return 1;
    }
    if (p->target_count > 0 || move_width(p, job->target, job->target_count) > META_SLOT_MAX ||
        state_moves_running(w->s) >= setting_get(w->s, SETTING_REPLICA_MOVES_MAX)) {
        return 0;
    }
    if (w->level >= KVS_LEVEL_GUIDED && p->leader < 0 && p->replica_count == 1 &&
        target.count == 1 && p->replicas[0] == job->target[0]) {
        job_end(w, job, JOB_DONE); /* an election would not end this move, which changes nothing */
        return 1;
    }
    memcpy(target.at, job->target, sizeof target.at);
    if (job->is_guided && state_may_move(w->s, t, p, &target)) {
        return 0; /* the leader begins it when there is room */
    }
    move_begin(w, t, job->partition, job->target, job->target_count);
    reassign_begun(job);
    return 1;
}

static int job_step(struct meta_work *w, struct meta_job *job)
{
    if (job->kind == JOB_REMOVE) {
        return remove_step(w, job);
    }
    if (job->kind == JOB_REASSIGN) {
        return reassign_step(w, job);
    }
    if (job->kind == JOB_REPLICATE) {
        return replicate_step(w, job);
    }
    if (job->kind == JOB_BALANCE) {
        return !job->is_guided && balance_step(w, job);
    }
    if (job->kind == JOB_REPAIR) {
        return repair_step(w, job);
    }
    if (job->kind == JOB_SPLIT) {
        return split_step(w);
    }
    if (job->kind == JOB_RESTORE) {
        return restore_step(w, job);
    }
    if (state_job_left(w->s, job) > 0) {
        return 0;
    }
    job_end(w, job, JOB_DONE);
    return 1;
}

void jobs_step(struct meta_work *w)
{
    int again = w->s->jobs_running > 0;

    /* Terminates: each round starts moves, whose number is limited, replaces fenced nodes in moves
     * with active ones, or ends jobs. */
    while (again) {
        again = w->level >= KVS_LEVEL_CARRIED && divert_moves(w);
        for (uint32_t i = 0; i < w->s->job_count; i++) {
            if (w->s->jobs[i].state == JOB_RUNNING) {
                again |= job_step(w, &w->s->jobs[i]);
            }
        }
    }
}

/* ---- commands -------------------------------------------------------------------------------- */

/* Lets a running removal of the server know what to go back to if it is canceled. */
static void removal_note_drain(struct meta_work *w, const char *id, uint32_t is_drained)
{
    struct meta_job *removal = state_job_running(w->s, JOB_REMOVE, id);

    if (removal != NULL && w->level >= KVS_LEVEL_KEPT_DRAINS) {
        removal->is_drained = is_drained;
    }
}

/* {"op":"node.drain","id"}: returns the job. */
int job_drain(struct meta_work *w, const json_t *cmd, uint64_t *ret_id)
{
    const char *id = command_text(cmd, "id", META_NODE_ID_SIZE - 1);
    uint32_t slot;
    struct meta_node *n = id == NULL ? NULL : state_node(w->s, id, &slot);
    struct meta_job *job;

    if (n == NULL) {
        return KVS_ENOTFOUND;
    }
    job = state_job_running(w->s, JOB_DRAIN, id);
    if (job != NULL) {
        *ret_id = job->id;
        return COMMAND_NO_EFFECT;
    }
    job = job_new(w, JOB_DRAIN);
    if (job == NULL) {
        return KVS_ETOOMANY;
    }
    memcpy(job->node, id, strlen(id) + 1);
    job->total = state_leads_movable(w->s, slot);
    removal_note_drain(w, id, 1);
    *ret_id = job->id;
    node_drain_set(w, slot, n->drain | DRAIN_OPERATOR);
    return 0;
}

/* `left` is what state_job_left has said before any move was undone. */
static void job_end_canceled(struct meta_work *w, struct meta_job *job, uint32_t left)
{
    if (w->level >= KVS_LEVEL_JOB_RESTS) {
        job->left = left;
    }
    job_end(w, job, JOB_CANCELED);
}

static void undrain(struct meta_work *w, const char *id)
{
    struct meta_job *job = state_job_running(w->s, JOB_DRAIN, id);
    uint32_t slot;
    struct meta_node *n = state_node(w->s, id, &slot);

    if (job != NULL) {
        job_end_canceled(w, job, state_job_left(w->s, job));
    }
    removal_note_drain(w, id, 0);
    if (n != NULL) {
        node_drain_set(w, slot, n->drain & ~DRAIN_OPERATOR);
    }
}

/* {"op":"node.undrain","id"}. KVS_ECONFLICT: the node is being removed. */
int job_undrain(struct meta_work *w, const json_t *cmd)
{
    const char *id = command_text(cmd, "id", META_NODE_ID_SIZE - 1);
    const struct meta_node *n = id == NULL ? NULL : state_node(w->s, id, NULL);

    if (n == NULL) {
        return KVS_ENOTFOUND;
    }
    if (state_job_running(w->s, JOB_REMOVE, id) != NULL) {
        return KVS_ECONFLICT;
    }
    if ((n->drain & DRAIN_OPERATOR) == 0) {
        return COMMAND_NO_EFFECT;
    }
    undrain(w, id);
    return 0;
}

/* {"op":"node.remove","id","guided":1?}: returns the job. One that is not guided ignores memory. */
int job_remove(struct meta_work *w, const json_t *cmd, uint64_t *ret_id)
{
    const char *id = command_text(cmd, "id", META_NODE_ID_SIZE - 1), *table;
    uint32_t slot, partition;
    struct meta_node *n = id == NULL ? NULL : state_node(w->s, id, &slot);
    struct meta_job *job;
    int rc;

    if (n == NULL) {
        return KVS_ENOTFOUND;
    }
    job = state_job_running(w->s, JOB_REMOVE, id);
    if (job != NULL) {
        *ret_id = job->id;
        rc = n->state == NODE_FENCED && kept_abandon(w, slot) ? 0 : COMMAND_NO_EFFECT;
        if (!job->is_guided || w->is_guided) {
            return rc;
        }
        job->is_guided = 0;
        job->lack_bytes = job->lack_slot = 0;
        return 0;
    }
    rc = state_removable(w->s, slot, &table, &partition);
    if (rc != 0) {
        return rc;
    }
    job = job_new(w, JOB_REMOVE);
    if (job == NULL) {
        return KVS_ETOOMANY;
    }
    memcpy(job->node, id, strlen(id) + 1);
    job->total = replicas_on(w->s, slot);
    removal_note_drain(w, id, (n->drain & DRAIN_OPERATOR) != 0);
    *ret_id = job->id;
    if (n->state == NODE_FENCED) {
        (void)kept_abandon(w, slot);
    }
    node_drain_set(w, slot, n->drain | DRAIN_OPERATOR);
    return 0;
}

/* Validates the requested replicas: known nodes, no duplicates, new ones active. */
static int target_read(const struct meta_state *s, const json_t *list, struct meta_partition *p,
                       struct meta_job *job)
{
    size_t i;
    json_t *v;

    if (!json_is_array(list) || json_array_size(list) == 0 ||
        json_array_size(list) > META_REPLICA_MAX) {
        return KVS_EINVAL;
    }
    json_array_foreach(list, i, v)
    {
        const char *id = json_string_value(v);
        uint32_t slot;
        const struct meta_node *n = id == NULL ? NULL : state_node(s, id, &slot);

        if (n == NULL || state_slot_in(job->target, job->target_count, slot)) {
            return id == NULL || n != NULL ? KVS_EINVAL : KVS_ENOTFOUND;
        }
        if (n->state != NODE_ACTIVE && !state_slot_in(p->replicas, p->replica_count, slot)) {
            return KVS_ENOREPLICAS;
        }
        job->target[job->target_count++] = (uint16_t)slot;
    }
    return move_width(p, job->target, job->target_count) > META_SLOT_MAX ? KVS_ETOOMANY : 0;
}

/* R12: {"op":"partition.reassign","table":name,"partition":n,"replicas":[id..]}: returns the job.
 * KVS_ECONFLICT: the partition is already being moved. A job that is not guided replaces one that
 * waits for room. */
int job_reassign(struct meta_work *w, const json_t *cmd, uint64_t *ret_id)
{
    const char *name = command_text(cmd, "table", KVS_TABLE_NAME_SIZE_MAX);
    struct meta_table *t = name == NULL ? NULL : state_table(w->s, name);
    struct meta_job wanted, *job;
    struct meta_partition *p;
    uint64_t at = UINT64_MAX;
    int rc;

    if (t == NULL || command_u64(cmd, "partition", t->spec.partitions - 1, &at) != 0 ||
        at == UINT64_MAX) {
        return t == NULL ? KVS_ENOTFOUND : KVS_EINVAL;
    }
    p = &t->partitions[at];
    job = state_reassignment(w->s, t->id, (uint32_t)at);
    if (p->target_count > 0 || (job != NULL && (!job->is_guided || w->is_guided))) {
        return KVS_ECONFLICT;
    }
    memset(&wanted, 0, sizeof wanted);
    rc = target_read(w->s, json_object_get(cmd, "replicas"), p, &wanted);
    if (rc != 0 || wanted.target_count < t->spec.min_isr) {
        return rc != 0 ? rc : KVS_EINVAL;
    }
    if (job != NULL) {
        job_end(w, job, JOB_CANCELED);
    }
    job = job_new(w, JOB_REASSIGN);
    if (job == NULL) {
        return KVS_ETOOMANY;
    }
    job->table = t->id;
    job->partition = (uint32_t)at;
    job->total = 1;
    job->target_count = wanted.target_count;
    memcpy(job->target, wanted.target, sizeof job->target);
    *ret_id = job->id;
    return 0;
}

/* Reverts the moves of the removal, except those whose new replicas are already needed: they
 * complete. */
static void remove_cancel(struct meta_work *w, struct meta_job *job)
{
    struct meta_state *s = w->s;
    uint32_t slot, left = state_job_left(s, job);

    for (uint32_t k = 0; state_node(s, job->node, &slot) != NULL && k < s->table_count; k++) {
        for (uint32_t i = 0; i < s->tables[k]->spec.partitions; i++) {
            /* Look the table up each time: cancelling a move may replace it. */
            struct meta_table *t = s->tables[k];
            const struct meta_partition *p = &t->partitions[i];

            if (p->target_count > 0 && state_slot_in(p->replicas, p->replica_count, slot) &&
                !state_slot_in(p->target, p->target_count, slot) &&
                state_reassignment(s, t->id, i) == NULL) {
                (void)move_cancel(w, t, i);
            }
        }
    }
    job_end_canceled(w, job, left);
    if (!job->is_drained) {
        undrain(w, job->node);
    }
}

/* Reverts the running moves that no reassignment has asked for, as far as possible. A removal
 * starts its own again. What has been moved stays. */
static void growth_cancel(struct meta_work *w, struct meta_job *job)
{
    struct meta_state *s = w->s;
    uint32_t left = state_job_left(s, job);

    for (uint32_t k = 0; k < s->table_count; k++) {
        for (uint32_t i = 0; i < s->tables[k]->spec.partitions; i++) {
            struct meta_table *t = s->tables[k];

            if ((job->kind != JOB_REPLICATE || t->id == job->table) &&
                t->partitions[i].adding_count > 0 && state_reassignment(s, t->id, i) == NULL) {
                (void)move_cancel(w, t, i);
            }
        }
    }
    job_end_canceled(w, job, left);
}

/* {"op":"job.cancel","id":n}. KVS_ESTATE: the job has ended; KVS_ECONFLICT: its move cannot be
 * undone now. */
int job_cancel(struct meta_work *w, const json_t *cmd)
{
    uint64_t id = 0;
    struct meta_job *job;
    struct meta_table *t;

    if (command_u64(cmd, "id", INT64_MAX, &id) != 0) {
        return KVS_EINVAL;
    }
    job = state_job(w->s, id);
    if (job == NULL || job->state != JOB_RUNNING) {
        return job == NULL ? KVS_ENOTFOUND : KVS_ESTATE;
    }
    if (job->kind == JOB_REMOVE) {
        remove_cancel(w, job);
        return 0;
    }
    if (job->kind == JOB_DRAIN) {
        undrain(w, job->node);
        return 0;
    }
    if (job->kind == JOB_SPLIT) {
        split_abort(w, SPLIT_OK, "");
        return 0;
    }
    if (job->kind == JOB_RESTORE) {
        restore_give_up(w, job->table, RESTORE_CANCELED, "");
        return 0;
    }
    if (job->kind != JOB_REASSIGN) {
        growth_cancel(w, job);
        return 0;
    }
    t = state_table_by_id(w->s, job->table);
    if (job->begun && t != NULL && job->partition < t->spec.partitions &&
        t->partitions[job->partition].target_count > 0) {
        int rc = move_cancel(w, t, job->partition);

        if (rc != 0) {
            return rc;
        }
    }
    job_end(w, job, JOB_CANCELED);
    return 0;
}
