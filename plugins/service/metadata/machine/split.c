/* SPDX-License-Identifier: MIT
 *
 * Gives a table more partitions; see machine.h, and storage/splitting.md for the rules S1 to S10.
 *
 *               split.freeze            split.swap
 *   copying ------------------> frozen ------------> the successor has the table's name
 *      |    <------------------   |
 *      |         split.thaw       |
 *      '--------------------------'--> job.cancel, split.fail, split_step: it serves as before
 *
 * One table is split at a time. The leader's commands name the successor, and the freeze if they
 * depend on it, so one that comes late has no effect on a later attempt. */
#include "machine.h"

#define PERCENT_ALL 100u

/* ---- questions ------------------------------------------------------------------------------- */

int state_may_split(uint64_t from, uint64_t to)
{
    return to > from && to % from == 0 && to / from <= SPLIT_FACTOR_MAX &&
           to <= SPLIT_PARTITIONS_MAX;
}

static void successor_of(const struct meta_table *t, uint32_t id, uint32_t partitions,
                         struct meta_table *ret_t)
{
    memset(ret_t, 0, sizeof *ret_t);
    memcpy(ret_t, t, offsetof(struct meta_table, partitions));
    ret_t->first_id = state_first_id(t);
    ret_t->roots = t->roots != 0 ? t->roots : t->spec.partitions;
    ret_t->id = id;
    ret_t->spec.partitions = partitions;
}

void state_successor(const struct meta_state *s, struct meta_table *ret_t)
{
    successor_of(state_table_by_id(s, s->split.table), s->split.successor, s->split.partitions,
                 ret_t);
}

int state_split_uses(const struct meta_state *s, uint32_t slot)
{
    for (uint32_t i = 0; i < s->split.partitions; i++) {
        if (slots_have(&s->split.replicas[i], slot)) {
            return 1;
        }
    }
    return 0;
}

/* The replicas of the first child that has too few on the marked nodes, or NULL. */
static const struct slots *child_lacking(const struct meta_state *s, const uint8_t *is_marked)
{
    uint32_t min_isr = state_table_by_id(s, s->split.table)->spec.min_isr;

    for (uint32_t i = 0; i < s->split.partitions; i++) {
        const struct slots *replicas = &s->split.replicas[i];
        uint32_t count = 0;

        for (uint8_t r = 0; r < replicas->count; r++) {
            count += is_marked[replicas->at[r]];
        }
        if (count < min_isr) {
            return replicas;
        }
    }
    return NULL;
}

int state_split_suffices(const struct meta_state *s, const uint8_t *is_marked)
{
    return child_lacking(s, is_marked) == NULL;
}

const struct meta_node *state_split_holdup(const struct meta_state *s)
{
    uint8_t is_live[META_NODE_MAX];
    const struct slots *replicas;

    for (uint32_t slot = 0; slot < s->node_count; slot++) {
        is_live[slot] = (uint8_t)state_is_live(&s->nodes[slot]);
    }
    replicas = child_lacking(s, is_live);
    for (uint8_t r = 0; replicas != NULL && r < replicas->count; r++) {
        if (!is_live[replicas->at[r]]) {
            return &s->nodes[replicas->at[r]];
        }
    }
    return NULL;
}

static struct meta_job *job_of(const struct meta_state *s)
{
    return state_job_running(s, JOB_SPLIT, "");
}

/* Whether the command is for the running split, and finds the table as frozen as it assumes. */
static int is_current(const struct meta_state *s, const json_t *cmd)
{
    uint64_t successor = 0, freeze = 0;

    return command_u64(cmd, "successor", UINT32_MAX, &successor) == 0 &&
           command_u64(cmd, "freeze", UINT32_MAX, &freeze) == 0 && successor != 0 &&
           successor == s->split.successor && freeze == s->split.freeze;
}

/* ---- beginning and failing ------------------------------------------------------------------- */

static void children_place(struct meta_work *w, const struct meta_table *t, const json_t *cmd)
{
    struct meta_partition children[SPLIT_PARTITIONS_MAX] = {0};
    struct meta_split *split = &w->s->split;
    struct meta_table draft;
    uint32_t group;

    successor_of(t, split->successor, split->partitions, &draft);
    draft.partitions = children;
    place_table(w, &draft, json_object_get(cmd, "placement"));
    /* The plan is by sizes, so only children of one parent may change places, unless each node has
     * them all. */
    group = state_table_room(w->s, w->level) == t->spec.replication_factor
                ? split->partitions
                : split->partitions / t->spec.partitions;
    for (uint32_t i = 0; i < split->partitions; i += group) {
        place_over_loops(children + i, group);
    }
    for (uint32_t i = 0; i < split->partitions; i++) {
        memcpy(split->replicas[i].at, children[i].replicas, sizeof children[i].replicas);
        split->replicas[i].count = children[i].replica_count;
    }
}

/* S2: {"op":"split.begin","table":id,"partitions":n,"placement":[[slot..]..]?}: returns the job.
 * KVS_ECONFLICT: a table is being split, or this one is getting another name or factor. */
int split_begin(struct meta_work *w, const json_t *cmd, uint64_t *ret_id)
{
    struct meta_state *s = w->s;
    uint64_t id = 0, partitions = 0;
    const struct meta_table *t;
    struct meta_job *job;

    if (command_u64(cmd, "table", UINT32_MAX, &id) != 0 ||
        command_u64(cmd, "partitions", UINT32_MAX, &partitions) != 0) {
        return KVS_EINVAL;
    }
    t = state_table_by_id(s, id);
    if (t == NULL) {
        return KVS_ENOTFOUND;
    }
    if (!state_may_split(t->spec.partitions, partitions) || t->spec.slots == SLOTS_WARN) {
        return KVS_EINVAL;
    }
    if (s->split.table != 0 || state_growth_running(s, t->id) != NULL ||
        state_is_renaming(s, t->id)) {
        return KVS_ECONFLICT;
    }
    if (t->spec.replication_factor > state_table_room(s, w->level) || state_active_nodes(s) == 0) {
        return KVS_ENOREPLICAS;
    }
    job = job_new(w, JOB_SPLIT);
    if (job == NULL) {
        return KVS_ETOOMANY;
    }
    job->table = s->split.table = t->id;
    job->partitions = s->split.partitions = (uint32_t)partitions;
    job->total = PERCENT_ALL;
    s->split.successor = s->next_table_id++;
    children_place(w, t, cmd);
    *ret_id = job->id;
    return 0;
}

/* S5: this also thaws the table. */
static void split_end(struct meta_work *w, struct meta_job *job, uint32_t state)
{
    job_end(w, job, state);
    memset(&w->s->split, 0, sizeof w->s->split);
}

void split_abort(struct meta_work *w, enum split_fault fault, const char *node)
{
    struct meta_job *job = job_of(w->s);

    if (job != NULL) {
        job->fault = fault;
        memcpy(job->node, node, strlen(node) + 1);
        split_end(w, job, fault == SPLIT_OK ? JOB_CANCELED : JOB_FAILED);
    }
}

/* S3: {"op":"split.fail","successor","freeze","fault":n,"id":node} */
int split_fail(struct meta_work *w, const json_t *cmd)
{
    const char *node = command_text(cmd, "id", META_NODE_ID_SIZE - 1);
    uint64_t fault = SPLIT_OK;

    if (node == NULL || command_u64(cmd, "fault", SPLIT_FAULTS - 1, &fault) != 0 ||
        fault == SPLIT_OK) {
        return KVS_EINVAL;
    }
    if (!is_current(w->s, cmd)) {
        return KVS_ESTATE;
    }
    split_abort(w, (enum split_fault)fault, node);
    return 0;
}

int split_step(struct meta_work *w)
{
    const struct meta_state *s = w->s;
    const struct meta_table *t = state_table_by_id(s, s->split.table);

    if (t == NULL) {
        split_abort(w, SPLIT_DROPPED, "");
        return 1;
    }
    if (t->spec.replication_factor != s->split.replicas[0].count ||
        state_growth_running(s, t->id) != NULL) {
        split_abort(w, SPLIT_REPLICATED, "");
        return 1;
    }
    for (uint32_t slot = 0; slot < s->node_count; slot++) {
        const struct meta_node *n = &s->nodes[slot];

        if ((n->state == NODE_REMOVED || state_job_running(s, JOB_REMOVE, n->id) != NULL) &&
            state_split_uses(s, slot)) {
            split_abort(w, SPLIT_REMOVED, n->id);
            return 1;
        }
    }
    return 0;
}

/* {"op":"split.progress","successor","percent":n}, so that every member can show it. */
int split_progress(struct meta_work *w, const json_t *cmd)
{
    uint64_t percent = 0;

    if (command_u64(cmd, "percent", PERCENT_ALL - 1, &percent) != 0) {
        return KVS_EINVAL;
    }
    if (!is_current(w->s, cmd)) {
        return KVS_ESTATE;
    }
    w->s->split.percent = (uint32_t)percent;
    return 0;
}

/* ---- freezing and swapping ------------------------------------------------------------------- */

/* S4: {"op":"split.freeze","successor"}. All partitions get the same epoch, which names the freeze.
 */
int split_freeze(struct meta_work *w, const json_t *cmd)
{
    struct meta_state *s = w->s;
    struct meta_table *t;
    uint32_t highest;

    if (!is_current(s, cmd) || s->split.freeze != 0) {
        return KVS_ESTATE;
    }
    t = state_own(s, state_table_by_id(s, s->split.table));
    highest = table_highest_epoch(t);
    table_epochs_raise(w, t, highest);
    KVS_DASSERT(s->host, "S4", table_leads_above(t, highest));
    t->changed = s->version + 1;
    s->split.freeze = t->partitions[0].leader_epoch;
    s->split.percent = PERCENT_ALL - 1;
    return 0;
}

/* S5: {"op":"split.thaw","successor","freeze"} */
int split_thaw(struct meta_work *w, const json_t *cmd)
{
    if (!is_current(w->s, cmd)) {
        return KVS_ESTATE;
    }
    w->s->split.freeze = 0;
    return 0;
}

/* R5: a report counts only in the session that has made it. */
static int complete_read(const struct meta_state *s, const json_t *list, uint8_t *is_complete)
{
    json_int_t slot, epoch;
    size_t i;
    json_t *v;

    json_array_foreach(list, i, v)
    {
        if (json_unpack(v, "[II]", &slot, &epoch) != 0 || slot < 0 || slot >= s->node_count) {
            return KVS_EINVAL;
        }
        if (s->nodes[slot].node_epoch != (uint64_t)epoch || !state_is_live(&s->nodes[slot])) {
            return KVS_ESTATE;
        }
        is_complete[slot] = 1;
    }
    return state_split_suffices(s, is_complete) ? 0 : KVS_ESTATE;
}

/* The children have no leaders yet, and the epoch of the newest parent. */
static struct meta_partition *children_make(const struct meta_work *w, const struct meta_table *t,
                                            const uint8_t *is_complete)
{
    struct meta_state *s = w->s;
    enum standing incomplete = w->level >= KVS_LEVEL_LEFT_OUT ? STANDING_LEFT_OUT : STANDING_BEHIND;
    struct meta_partition *children = state_must_alloc(s, s->split.partitions * sizeof *children);
    uint32_t factor = s->split.partitions / t->spec.partitions, epoch = table_highest_epoch(t);

    for (uint32_t i = 0; i < s->split.partitions; i++) {
        const struct meta_partition *parent = &t->partitions[i / factor];
        const struct slots *replicas = &s->split.replicas[i];
        struct meta_partition *p = &children[i];

        /* R22: a replica that is not complete may have records that the parent has lost. */
        *p = (struct meta_partition){.leader = -1,
                                     .leader_epoch = epoch,
                                     .swap_epoch = epoch,
                                     .unclean = parent->unclean,
                                     .unclean_epoch = parent->unclean_epoch};
        for (uint8_t r = 0; r < replicas->count; r++) {
            roster_add(p, replicas->at[r],
                       is_complete[replicas->at[r]] ? STANDING_IN_SYNC : incomplete);
        }
    }
    return children;
}

/* The jobs of a table stay its own. Moves of its former partitions cannot go on. */
static void jobs_hand_over(struct meta_work *w)
{
    struct meta_state *s = w->s;

    for (struct meta_job *job = s->jobs; job < s->jobs + s->job_count; job++) {
        if (job->table == s->split.table) {
            job->table = s->split.successor;
            if (job->kind == JOB_REASSIGN && job->state == JOB_RUNNING) {
                job_fail(w, job, JOB_OUTDATED);
            }
        }
    }
}

/* S5: {"op":"split.swap","successor","freeze","complete":[[slot, node epoch]..]}. The nodes have
 * synced the cut in all their replicas of the successor. */
int split_swap(struct meta_work *w, const json_t *cmd)
{
    uint8_t is_complete[META_NODE_MAX] = {0};
    struct meta_state *s = w->s;
    struct meta_table successor, *t;
    int rc = is_current(s, cmd) && s->split.freeze != 0 &&
                     !state_has_kept(state_table_by_id(s, s->split.table))
                 ? complete_read(s, json_object_get(cmd, "complete"), is_complete)
                 : KVS_ESTATE;

    if (rc != 0) {
        return rc;
    }
    t = state_own(s, state_table_by_id(s, s->split.table));
    state_successor(s, &successor);
    successor.partitions = children_make(w, t, is_complete);
    successor.split_at = w->now;
    KVS_DASSERT(s->host, "S1",
                successor.first_id == state_first_id(t) && successor.seed == t->seed);
    KVS_DASSERT(s->host, "S2", state_may_split(t->spec.partitions, successor.spec.partitions));
    KVS_DASSERT(s->host, "S5", successor.partitions[0].leader_epoch >= table_highest_epoch(t));
    if (w->level >= KVS_LEVEL_LEAN_COPIES) {
        memcpy(successor.formers + 1, t->formers, sizeof t->formers - sizeof *t->formers);
        successor.formers[0] = (struct meta_former){t->id, t->spec.partitions};
    }
    state_free(s, t->partitions, t->spec.partitions * sizeof *t->partitions);
    memcpy(t, &successor, offsetof(struct meta_table, refs));
    table_settle(w, t);
    jobs_hand_over(w);
    split_end(w, job_of(s), JOB_DONE);
    return 0;
}

/* ---- snapshots ------------------------------------------------------------------------------- */

void split_save(const struct meta_state *s, json_t *root)
{
    const struct meta_split *split = &s->split;
    json_t *replicas = split->table == 0 ? NULL : json_array();

    for (uint32_t i = 0; i < split->partitions; i++) {
        (void)json_array_append_new(replicas,
                                    slots_json(split->replicas[i].at, split->replicas[i].count));
    }
    if (split->table != 0) {
        (void)json_object_set_new(root, "split",
                                  json_pack("{s:I, s:I, s:I, s:o}", "successor",
                                            (json_int_t)split->successor, "freeze",
                                            (json_int_t)split->freeze, "percent",
                                            (json_int_t)split->percent, "replicas", replicas));
    }
}

int split_load(struct meta_state *s, const json_t *root)
{
    const json_t *o = json_object_get(root, "split"), *replicas = json_object_get(o, "replicas");
    uint64_t successor = 0, freeze = 0, percent = 0, running = 0;
    const struct meta_job *job = job_of(s);
    const struct meta_table *t = job == NULL ? NULL : state_table_by_id(s, job->table);

    for (uint32_t i = 0; i < s->job_count; i++) {
        running += s->jobs[i].kind == JOB_SPLIT && s->jobs[i].state == JOB_RUNNING;
    }
    if (o == NULL && running == 0) {
        return 0;
    }
    if (t == NULL || running != 1 || job->total != PERCENT_ALL ||
        !state_may_split(t->spec.partitions, job->partitions) ||
        command_u64(o, "successor", UINT32_MAX, &successor) != 0 || successor <= t->id ||
        command_u64(o, "freeze", UINT32_MAX, &freeze) != 0 ||
        command_u64(o, "percent", PERCENT_ALL - 1, &percent) != 0) {
        return KVS_ECORRUPT;
    }
    s->split.table = t->id;
    s->split.successor = (uint32_t)successor;
    s->split.partitions = job->partitions;
    s->split.freeze = (uint32_t)freeze;
    s->split.percent = (uint32_t)percent;
    for (uint32_t i = 0; i < job->partitions; i++) {
        struct slots *to = &s->split.replicas[i];

        if (load_slots(json_array_get(replicas, i), s->node_count, to->at, &to->count) != 0 ||
            to->count == 0) {
            return KVS_ECORRUPT;
        }
    }
    return 0;
}

json_t *formers_json(const struct meta_table *t)
{
    json_t *list = t->formers[0].id == 0 ? NULL : json_array();

    for (uint32_t i = 0; i < META_FORMER_MAX && t->formers[i].id != 0; i++) {
        (void)json_array_append_new(list,
                                    json_pack("{s:I, s:I}", "id", (json_int_t)t->formers[i].id,
                                              "partitions", (json_int_t)t->formers[i].partitions));
    }
    return list;
}

static int formers_load(const json_t *list, struct meta_table *t)
{
    struct meta_former later = {t->id, t->spec.partitions};

    for (size_t i = 0; i < json_array_size(list); i++) {
        uint64_t id = 0, partitions = 0;

        if (i == META_FORMER_MAX ||
            command_u64(json_array_get(list, i), "id", later.id - 1, &id) != 0 ||
            command_u64(json_array_get(list, i), "partitions", UINT32_MAX, &partitions) != 0 ||
            id == 0 || partitions == 0 || !state_may_split(partitions, later.partitions)) {
            return KVS_ECORRUPT;
        }
        later = t->formers[i] = (struct meta_former){(uint32_t)id, (uint32_t)partitions};
    }
    return 0;
}

int lineage_load(const json_t *o, struct meta_table *t)
{
    uint64_t first_id = 0, roots = 0;

    if (command_u64(o, "first_id", t->id, &first_id) != 0 ||
        command_u64(o, "roots", t->spec.partitions, &roots) != 0 ||
        command_u64(o, "split_at", INT64_MAX, &t->split_at) != 0 ||
        (first_id == 0) != (roots == 0) || (roots != 0 && t->spec.partitions % roots != 0)) {
        return KVS_ECORRUPT;
    }
    t->first_id = (uint32_t)first_id;
    t->roots = (uint32_t)roots;
    return names_load(o, t) != 0 || renewals_load(o, t) != 0 ||
                   restore_read(json_object_get(o, "restore"), &t->restore) != 0
               ? KVS_ECORRUPT
               : formers_load(json_object_get(o, "formers"), t);
}
