/* SPDX-License-Identifier: MIT
 *
 * The jobs that carry out plans (spread.c) as ordinary moves (R12); see machine.h.
 *
 *   replicate  gives every partition of a table the table's number of replicas. Min ISR falls
 *              first and rises last, so that no write is refused meanwhile.
 *   balance    evens out the replicas and preferred leaders of all tables
 *
 * Both end by electing the preferred leaders. */
#include "machine.h"

/* Below KVS_LEVEL_FACTOR_FOLLOWS, a provisional table expects more nodes only for so long. */
#define PROVISIONAL_MS 600000u

struct starter {
    struct meta_work *w;
    uint32_t room, begun;
};

static int start_move(void *arg, const struct meta_change *c)
{
    struct starter *st = arg;
    const struct meta_partition *p = &c->table->partitions[c->partition];

    if (move_width(p, c->target, c->count) <= META_SLOT_MAX) {
        move_begin(st->w, c->table, c->partition, c->target, c->count);
        st->begun++;
    }
    return st->begun == st->room;
}

/* Starts as many moves of a plan as may run. Returns whether it has started any. */
static int start_moves(struct meta_work *w, uint32_t table, uint32_t factor)
{
    uint64_t max = setting_get(w->s, SETTING_REPLICA_MOVES_MAX), moves = state_moves_running(w->s);
    struct starter st = {.w = w, .room = moves < max ? (uint32_t)(max - moves) : 0};

    if (st.room > 0) {
        state_plan(w->s, table, factor, start_move, &st);
    }
    return st.begun > 0;
}

static int count_change(void *arg, const struct meta_change *c)
{
    (void)c;
    ++*(uint32_t *)arg;
    return 0;
}

uint32_t growth_left(const struct meta_state *s, const struct meta_job *job)
{
    const struct meta_table *t = state_table_by_id(s, job->table);
    uint32_t left = 0;

    if (job->kind == JOB_BALANCE) {
        state_plan(s, 0, 0, count_change, &left);
        return left + state_moves_running(s);
    }
    for (uint32_t i = 0; t != NULL && i < t->spec.partitions; i++) {
        const struct meta_partition *p = &t->partitions[i];

        left += p->target_count > 0 || p->replica_count != t->spec.replication_factor ||
                (job->min_isr > t->spec.min_isr && state_count_in(p, IN_ISR) < job->min_isr);
    }
    return left;
}

int replicate_step(struct meta_work *w, struct meta_job *job)
{
    struct meta_table *t = state_table_by_id(w->s, job->table);

    if (t == NULL) {
        job_fail(w, job, JOB_DROPPED);
        return 1;
    }
    if (growth_left(w->s, job) > 0) {
        return !job->is_guided && start_moves(w, t->id, t->spec.replication_factor);
    }
    t = state_own(w->s, t);
    t->spec.min_isr = job->min_isr;
    t->min_isr_wanted = 0;
    t->changed = w->s->version + 1;
    table_settle(w, t);
    (void)table_prefer(w, t, UINT32_MAX, 1);
    job_end(w, job, JOB_DONE);
    return 1;
}

void growth_end(struct meta_work *w, struct meta_job *job)
{
    for (uint32_t k = 0; k < w->s->table_count; k++) {
        (void)table_prefer(w, w->s->tables[k], UINT32_MAX, 1);
    }
    job_end(w, job, JOB_DONE);
}

int balance_step(struct meta_work *w, struct meta_job *job)
{
    if (start_moves(w, 0, 0)) {
        return 1;
    }
    if (state_moves_running(w->s) > 0) {
        return 0;
    }
    growth_end(w, job);
    return 1;
}

struct meta_job *state_growth_running(const struct meta_state *s, uint32_t table)
{
    for (uint32_t i = 0; i < s->job_count; i++) {
        if (s->jobs[i].state == JOB_RUNNING && s->jobs[i].table == table &&
            s->jobs[i].kind == (table == 0 ? JOB_BALANCE : JOB_REPLICATE)) {
            return &s->jobs[i];
        }
    }
    return NULL;
}

int replicate_begin(struct meta_work *w, const struct meta_table *t, const json_t *wish,
                    struct meta_spec *spec)
{
    struct meta_job *job = state_growth_running(w->s, t->id);
    uint64_t factor = 0, min_isr = 0;

    if (command_u64(wish, "factor", META_REPLICA_MAX, &factor) != 0 ||
        command_u64(wish, "min_isr", factor, &min_isr) != 0 || min_isr == 0) {
        return KVS_EINVAL;
    }
    if (factor > t->spec.replication_factor && factor > state_active_nodes(w->s)) {
        return KVS_ENOREPLICAS;
    }
    if (job != NULL && factor != t->spec.replication_factor) {
        return KVS_ECONFLICT;
    }
    job = job != NULL ? job : job_new(w, JOB_REPLICATE);
    if (job == NULL) {
        return KVS_ETOOMANY;
    }
    job->table = t->id;
    job->min_isr = (uint32_t)min_isr;
    job->total = t->spec.partitions;
    spec->replication_factor = (uint32_t)factor;
    spec->min_isr = min_isr < spec->min_isr ? (uint32_t)min_isr : spec->min_isr;
    return 0;
}

void provisional_begin(struct meta_work *w, struct meta_table *t)
{
    struct meta_spec usual;

    spec_defaults(&usual, META_NODE_MAX);
    if (w->level >= KVS_LEVEL_ENFORCED && t->spec.replication_factor < usual.replication_factor &&
        w->now < INT64_MAX - PROVISIONAL_MS) {
        t->provisional_until = w->now + PROVISIONAL_MS;
    }
}

static int is_provisional(const struct meta_work *w, const struct meta_table *t)
{
    return w->level >= KVS_LEVEL_FACTOR_FOLLOWS ? t->provisional_until != 0
                                                : w->now < t->provisional_until;
}

/* If there is no room for another job, the status reports the missing replicas. */
void provisional_grow(struct meta_work *w)
{
    struct meta_spec usual;

    spec_defaults(&usual, state_table_room(w->s, w->level));
    for (uint32_t k = 0; k < w->s->table_count; k++) {
        struct meta_table *t = w->s->tables[k];
        struct meta_job *job;

        if (!is_provisional(w, t) || state_is_copy(t) ||
            t->spec.replication_factor >= usual.replication_factor) {
            continue;
        }
        t = state_own(w->s, t);
        t->spec.replication_factor = usual.replication_factor;
        t->min_isr_wanted = usual.min_isr;
        t->changed = w->s->version + 1;
        job = state_growth_running(w->s, t->id);
        job = job != NULL ? job : job_new(w, JOB_REPLICATE);
        if (job != NULL) {
            job->table = t->id;
            job->min_isr = usual.min_isr;
            /* The table may be large by now, and only the leader knows where it fits. */
            job->is_guided |= w->level >= KVS_LEVEL_FACTOR_FOLLOWS;
            job->total = t->spec.partitions;
        }
    }
}

/* {"op":"cluster.balance","guided":1?,"left":n?}: returns the job. */
int job_balance(struct meta_work *w, const json_t *cmd, uint64_t *ret_id)
{
    struct meta_job *job = state_growth_running(w->s, 0);
    uint64_t left = 0;

    if (w->is_guided && command_u64(cmd, "left", INT32_MAX, &left) != 0) {
        return KVS_EINVAL;
    }
    if (job != NULL) {
        *ret_id = job->id;
        return COMMAND_NO_EFFECT;
    }
    job = job_new(w, JOB_BALANCE);
    if (job == NULL) {
        return KVS_ETOOMANY;
    }
    job->left = (uint32_t)left;
    job->total = state_job_left(w->s, job);
    *ret_id = job->id;
    return 0;
}

void factor_follow(struct meta_work *w, struct meta_table *t)
{
    uint8_t least = META_REPLICA_MAX;

    for (uint32_t i = 0; i < t->spec.partitions; i++) {
        uint8_t count = state_final_count(&t->partitions[i]);

        least = count < least ? count : least;
    }
    if (least > t->spec.replication_factor && state_growth_running(w->s, t->id) == NULL) {
        t = state_own(w->s, t);
        t->spec.replication_factor = least;
        t->changed = w->s->version + 1;
    }
}
