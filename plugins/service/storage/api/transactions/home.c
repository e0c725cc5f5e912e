/* SPDX-License-Identifier: MIT
 *
 * What the leader of the first item's partition does for a transaction that writes: it looks for
 * earlier attempts, executes its own operations, and decides (T3); see transactions.h. */
#include "api/transactions/transactions.h"
#include "features/procedures/procedures.h"
#include "table_sets.h"

/* NULL if this replica no longer has it on this loop, under the same name. */
static struct partition *home_find(const struct coordinator *c, const struct table **ret_t)
{
    const struct party *home = c->attempt.home;
    struct storage *s = c->route.svc;
    struct partition *p;

    if (home == NULL ||
        loop_of(s, home->to.table_id, home->to.partition) != s->host->loop_current(s->host->ctx)) {
        return NULL;
    }
    p = part_here(s, home->to.table_id, home->to.partition, ret_t);
    return p != NULL && (*ret_t)->naming == home->to.naming ? p : NULL;
}

/* Returns NULL if the attempt has ended, or c->task is run later. */
static struct partition *home_enter(struct coordinator *c, const struct table **ret_t)
{
    struct partition *p = home_find(c, ret_t);

    kvs_charge(c->route.req);
    if (p == NULL || partition_role(p) != PARTITION_LEADER || partition_is_frozen(p)) {
        c->attempt.trouble = TROUBLE_STALE; /* even a failure may be that of a retry */
        attempt_fail(c);
        return NULL;
    }
    return partition_defer(p, &c->task) ? NULL : p;
}

void home_release(struct coordinator *c, uint32_t keep_ms)
{
    const struct table *t;
    struct partition *p = home_find(c, &t);

    if (p != NULL) {
        partition_release(p, c->attempt.id, 0);
        partition_release(p, c->reservation, keep_ms);
    }
}

/* Ends an attempt that has written nothing. */
static void home_refuse(struct coordinator *c, int rc)
{
    c->attempt.trouble = TROUBLE_NONE;
    trouble_code(c, rc);
    attempt_fail(c);
}

/* ---- after the commit ------------------------------------------------------------------------ */

static void respond_filled(struct coordinator *c, const struct version *firsts, uint32_t count)
{
    struct kvs_buf unfilled = c->outcome;

    kvs_buf_init(&c->outcome, c->route.svc->host, &transaction_memory);
    response_fill(kvs_buf_slice(&unfilled), firsts, count, &c->outcome);
    kvs_buf_fini(&unfilled);
    coordinator_respond(c);
}

static void on_delivered(struct recipient *r, const struct version *firsts, uint32_t count)
{
    struct coordinator *c = KVS_CONTAINER_OF(r, struct coordinator, recipient);
    struct kvs_request *req = c->route.req;

    if (firsts == NULL) {
        kvs_problem(req,
                    &(struct kvs_problem){.status = 504,
                                          .code = "timeout",
                                          .outcome = KVS_OUTCOME_APPLIED,
                                          .retryable = c->name.key.ptr != NULL,
                                          .retry_after_ms = 200},
                    "the transaction has taken effect, but one of its partitions has not confirmed "
                    "that yet. A retry with the same Idempotency-Key gets the results");
        coordinator_end(c);
        kvs_complete(c->route.svc->host, req);
        return;
    }
    respond_filled(c, firsts, count);
}

static void on_committed(struct write_batch *wb, int rc)
{
    struct coordinator *c = KVS_CONTAINER_OF(wb, struct coordinator, wb);
    struct storage *s = c->route.svc;
    struct kvs_request *req = c->route.req;
    const char *detail;

    if (rc != 0) {
        /* T6: otherwise only the log says whether the decision counts. */
        if (write_problem(rc, 1, &detail).outcome == KVS_OUTCOME_UNKNOWN || c->is_replayed) {
            kvs_effect_possible(req);
        } else {
            attempt_abort(c);
        }
        coordinator_end(c);
        answer_write_failed(s, req, rc, !c->is_replayed);
        return;
    }
    if (c->outcome.len > 0 && c->outcome.ptr[0] != RESPONSE_FAILURE) {
        kvs_effect_possible(req);
        s->host->metric_add(s->host->ctx, s->metrics[METRIC_COMMITS], !c->is_replayed);
    } else {
        kvs_effect_none(req);
    }
    if (c->decision.len == 0) {
        coordinator_respond(c);
        return;
    }
    if (c->needs_no_versions) { /* T5: the intents hold the items, so every read waits for them */
        delivery_join(s, &c->attempt.home->to, c->decided, kvs_buf_slice(&c->decision), NULL);
        respond_filled(c, NULL, 0);
        return;
    }
    c->recipient.done = on_delivered;
    delivery_join(s, &c->attempt.home->to, c->decided, kvs_buf_slice(&c->decision), &c->recipient);
}

/* ---- earlier attempts ------------------------------------------------------------------------ */

static void answer_traced(struct coordinator *c)
{
    struct kvs_request *req = c->route.req;
    struct kvs_problem problem;
    const char *detail;

    problem_of(&(struct write_op){.result = WRITE_TRACED}, 0, &problem, &detail);
    kvs_problem(req, &problem, "%s", detail);
    coordinator_end(c);
    kvs_complete(c->route.svc->host, req);
}

static void replay(struct coordinator *c, struct partition *p, int what,
                   const struct recollection *r)
{
    struct decision d = {.response = r->bytes};
    int rc = 0;

    if (what == RECALLED_DECISION) {
        (void)decision_read(r->bytes, &d); /* it was found by what it says */
        kvs_buf_append(&c->decision, r->bytes.ptr, r->bytes.len);
        c->decided = r->attempt;
    }
    kvs_buf_append(&c->outcome, d.response.ptr, d.response.len);
    c->is_replayed = 1;
    c->wb = (struct write_batch){.cb = on_committed};
    if (c->outcome.failed || c->decision.failed) {
        rc = KVS_ENOMEM;
    } else if (!r->is_committed) {
        rc = partition_await_log(p, &c->wb);
    }
    if (rc != 0 || r->is_committed) {
        on_committed(&c->wb, rc);
    }
}

/* T3: returns 1 if an earlier attempt has ended the request. */
static int recall(struct coordinator *c, const struct table *t, struct partition *p)
{
    struct recollection r;
    int what = partition_recall_request(p, &c->name, &r);
    struct batch_request *b = c->b;

    if (what == RECALLED_NOTHING) {
        return 0;
    }
    if (what < 0 || (what == RECALLED_BATCH && b->names_tables)) {
        home_refuse(c, KVS_EREUSED);
    } else if (what == RECALLED_TRACE) {
        attempt_abort(c);
        answer_traced(c);
    } else if (what == RECALLED_BATCH) {
        attempt_abort(c);
        coordinator_end(c);
        batch_begin_plain(b, t);
    } else {
        attempt_abort(c);
        replay(c, p, what, &r);
    }
    return 1;
}

/* ---- deciding -------------------------------------------------------------------------------- */

static uint32_t acks_of(const struct coordinator *c)
{
    return c->is_dated || c->attempt.is_staged ? 2 : c->b->acks;
}

/* Keeps the draft, or undoes it after an error. c->outcome is the response. */
static void draft_finish(struct coordinator *c, struct partition *p, const struct draft *d, int rc)
{
    struct storage *s = c->route.svc;
    struct kvs_buf abridged;

    if (rc == 0 && c->decision.len == 0 && c->name.key.ptr != NULL) {
        kvs_buf_init(&abridged, s->host, &transaction_memory);
        response_abridge(s, kvs_buf_slice(&c->outcome), &abridged);
        rc =
            abridged.failed ? KVS_ENOMEM : draft_remember(p, d, &c->name, kvs_buf_slice(&abridged));
        kvs_buf_fini(&abridged);
    }
    if (rc != 0) {
        draft_undo(p, d);
        home_refuse(c, rc);
        return;
    }
    admit_end(s, &c->ticket);
    home_release(c, c->keep_ms);
    c->wb = (struct write_batch){.acks = acks_of(c), .cb = on_committed};
    rc = draft_end(p, d, &c->wb);
    if (rc != 0) {
        home_refuse(c, rc); /* the draft was empty */
    }
}

/* A failed condition is remembered, because the client may rely on it. It may also rest on writes
 * that are not committed yet. */
static void home_fail(struct coordinator *c, struct partition *p)
{
    const struct failure *f = &c->attempt.failure;
    struct write_op op = {.kind = c->b->ops[f->index].op.kind, .result = f->result};
    struct draft d;
    int rc;

    if (!op_is_refused(&op)) {
        attempt_fail(c);
        return;
    }
    attempt_abort(c);
    kvs_buf_u8(&c->outcome, RESPONSE_FAILURE);
    failure_put(&c->outcome, f);
    rc = draft_begin(p, &(struct write_batch){.acks = acks_of(c)}, &d);
    if (rc != 0) {
        home_refuse(c, rc);
        return;
    }
    draft_finish(c, p, &d, c->outcome.failed ? KVS_ENOMEM : 0);
}

static uint32_t change_count_of(const struct attempt *a, uint32_t table_id, uint32_t at_home)
{
    uint32_t count = table_id == a->home->to.first_id ? at_home : 0;

    for (uint32_t i = 0; i < a->vote_count; i++) {
        count += a->votes[i].table_id == table_id ? a->votes[i].change_count : 0;
    }
    return count;
}

static uint64_t tables_changed(const struct attempt *a, uint32_t at_home)
{
    uint64_t tables = at_home > 0 ? table_set_of(a->home->to.first_id) : 0;

    for (uint32_t i = 0; i < a->vote_count; i++) {
        tables |= a->votes[i].change_count > 0 ? table_set_of(a->votes[i].table_id) : 0;
    }
    return tables;
}

/* T12. Within one partition, the order of the log is enough for a restore, so the clock will do. */
static struct origin origin_of(const struct attempt *a, struct partition *p, uint32_t at_home,
                               uint64_t now_ms)
{
    struct origin origin = {now_ms, a->id, change_count_of(a, a->home->to.first_id, at_home), 0};

    if (attempt_is_spread(a)) {
        uint64_t floor_ms = partition_floor(p);

        origin.time_ms = a->floor_ms > floor_ms ? a->floor_ms : floor_ms;
        origin.tables = tables_changed(a, at_home);
    }
    return origin;
}

static int decision_write(struct coordinator *c, struct partition *p, const struct draft *d,
                          const struct origin *origin)
{
    const struct attempt *a = &c->attempt;
    struct storage *s = c->route.svc;
    struct kvs_buf votes, abridged;
    struct vote v = {0};
    int rc;

    kvs_buf_init(&votes, s->host, &transaction_memory);
    kvs_buf_init(&abridged, s->host, &transaction_memory);
    for (uint32_t i = 0; i < a->vote_count; i++) {
        uint32_t count = v.table_id == a->votes[i].table_id
                             ? v.change_count
                             : change_count_of(a, a->votes[i].table_id, draft_count(p, d));

        v = a->votes[i];
        v.change_count = count;
        vote_put(&votes, &v);
    }
    if (c->name.key.ptr != NULL) {
        response_abridge(s, kvs_buf_slice(&c->outcome), &abridged);
    }
    decision_put(&c->decision,
                 &(struct decision){c->name, origin->time_ms, origin->tables, a->vote_count,
                                    kvs_buf_slice(&votes), kvs_buf_slice(&abridged)});
    c->decided = a->id;
    rc = votes.failed || abridged.failed || c->decision.failed
             ? KVS_ENOMEM
             : draft_decide(p, d, a->id, c->name.home_key, kvs_buf_slice(&c->decision));
    kvs_buf_fini(&votes);
    kvs_buf_fini(&abridged);
    return rc;
}

/* Gives the draft its time (T12) and its decision, and writes the response. */
static int draft_complete(struct coordinator *c, struct partition *p, const struct draft *d)
{
    const struct attempt *a = &c->attempt;
    struct origin origin = {0};
    int rc = 0;

    results_join(c, &c->outcome);
    if (c->outcome.failed) {
        return KVS_ENOMEM;
    }
    if (c->is_dated || a->is_staged) {
        origin = origin_of(a, p, draft_count(p, d), kvs_now_ms(c->route.svc->host));
        rc = draft_date(p, d, &origin);
    }
    return rc == 0 && attempt_is_spread(a) ? decision_write(c, p, d, &origin) : rc;
}

static void results_keep(struct coordinator *c, struct execution *x)
{
    struct kvs_reader in;
    struct kvs_buf results;

    kvs_buf_init(&results, c->route.svc->host, &transaction_memory);
    for (uint32_t i = 0; i < x->wb.count; i++) {
        result_put(&results, &x->arena, &x->wb.ops[i], NULL);
    }
    execution_fini(x, c->route.svc);
    in = kvs_read_begin(kvs_buf_slice(&results));
    if (results.failed) {
        trouble_code(c, KVS_ENOMEM);
    } else {
        party_results_take(c->attempt.home, &in);
    }
    kvs_buf_fini(&results);
}

static void home_execute(struct coordinator *c, const struct table *t, struct partition *p,
                         enum verdict verdict)
{
    struct storage *s = c->route.svc;
    struct attempt *a = &c->attempt;
    struct execution x;
    struct draft d;
    int rc;

    execution_init(&x, s, a->home_ops, a->home->count, c->b->max_bytes, c->precedence.is_held);
    x.wb.acks = acks_of(c);
    x.wb.verdict = verdict;
    rc = draft_begin(p, &x.wb, &d);
    if (rc == STEP_FAILED) {
        trouble_fail(c, a->home, failure_of(s, t, &x));
    }
    if (rc == 0) {
        results_keep(c, &x);
        draft_finish(c, p, &d, a->trouble != TROUBLE_NONE ? KVS_ENOMEM : draft_complete(c, p, &d));
        return;
    }
    execution_fini(&x, s);
    admit_end(s, &c->ticket);
    if (rc == STEP_COLLIDED) {
        trouble_note(c, TROUBLE_COLLISION);
    }
    if (rc == STEP_MUST_LOOK) { /* an index has become unique since the plan was made */
        trouble_note(c, TROUBLE_COLLISION);
    }
    if (a->trouble == TROUBLE_FAILURE) {
        home_fail(c, p);
    } else if (a->trouble != TROUBLE_NONE) {
        attempt_fail(c);
    } else {
        home_refuse(c, rc);
    }
}

static void collision_look(struct coordinator *c, struct partition *p)
{
    struct attempt *a = &c->attempt;

    if (!partition_is_free(p, c->reservation, a->home_ops, a->home->count)) {
        a->has_rival =
            (uint32_t)partition_has_rival(p, c->reservation, a->home_ops, a->home->count);
        trouble_note(c, TROUBLE_COLLISION);
    }
}

/* T11: the commit of a function does not wait for a rival, which will most likely change what it
 * has read. Its first check fails instead. That is remembered like any failure, so no earlier
 * attempt with the same key can commit afterwards. */
static void collision_judge(struct coordinator *c)
{
    if (c->attempt.trouble == TROUBLE_COLLISION && c->attempt.has_rival && c->fails_if_busy) {
        c->attempt.failure =
            (struct failure){.result = WRITE_PRECONDITION, .version.epoch = EPOCH_UNKNOWN};
        trouble_note(c, TROUBLE_FAILURE);
    }
}

/* Returns 1 if a trouble has ended the attempt. */
static int home_gives_up(struct coordinator *c, struct partition *p)
{
    trouble_note(c, decision_trouble(c, p));
    collision_judge(c);
    if (c->attempt.trouble == TROUBLE_NONE) {
        return 0;
    }
    if (c->attempt.trouble == TROUBLE_FAILURE) {
        home_fail(c, p);
    } else {
        attempt_fail(c);
    }
    return 1;
}

static void on_turn_to_decide(struct kvs_task *task)
{
    home_decide(KVS_CONTAINER_OF(task, struct coordinator, task));
}

void home_decide(struct coordinator *c)
{
    struct attempt *a = &c->attempt;
    const struct table *t;
    struct partition *p;
    enum verdict verdict;

    c->task.run = on_turn_to_decide;
    p = home_enter(c, &t);
    if (p == NULL || recall(c, t, p)) {
        return;
    }
    if (a->trouble == TROUBLE_NONE && attempt_is_spread(a) &&
        !partition_attempt_is_open(p, a->id)) {
        trouble_note(c, TROUBLE_STALE);
    }
    if (a->trouble == TROUBLE_NONE) {
        collision_look(c, p);
    }
    if (home_gives_up(c, p)) {
        return;
    }
    verdict =
        admit(c->route.svc, &c->ticket, operations_size(p, a->home_ops, a->home->count), &c->task);
    if (verdict != WAIT) {
        home_execute(c, t, p, verdict);
    }
}

/* ---- beginning ------------------------------------------------------------------------------- */

static void on_turn_to_begin(struct kvs_task *task)
{
    home_begin(KVS_CONTAINER_OF(task, struct coordinator, task));
}

void home_begin(struct coordinator *c)
{
    struct attempt *a = &c->attempt;
    const struct table *t;
    struct partition *p;
    int rc;

    if (!attempt_is_spread(a)) {
        home_decide(c);
        return;
    }
    c->task.run = on_turn_to_begin;
    p = home_enter(c, &t);
    if (p == NULL || recall(c, t, p)) {
        return;
    }
    collision_look(c, p);
    if (home_gives_up(c, p)) {
        return;
    }
    rc = partition_attempt_open(p, a->id);
    if (rc != 0) {
        home_refuse(c, rc);
    } else {
        attempt_prepare(c);
    }
}
