/* SPDX-License-Identifier: MIT
 *
 * Takes a step of a transaction on the leader of a partition; see transactions.h. */
#include "api/transactions/transactions.h"
#include "kvs/levels.h"

/* ---- replies --------------------------------------------------------------------------------- */

void reply_begin(struct step *st, enum reply reply)
{
    kvs_buf_init(&st->reply, st->route.svc->host, &transaction_memory);
    kvs_buf_u8(&st->reply, (uint8_t)reply);
}

static void reply_send(struct step *st)
{
    kvs_reserve_anyway(st->route.svc->host, &st->memory, 0);
    kvs_respond_buf(st->route.req, 200, "application/octet-stream", &st->reply);
    kvs_complete(st->route.svc->host, st->route.req);
}

void reply_only(struct step *st, enum reply reply)
{
    reply_begin(st, reply);
    reply_send(st);
}

void step_refuse(struct step *st, int rc, int from_callback)
{
    kvs_reserve_anyway(st->route.svc->host, &st->memory, 0);
    kvs_buf_fini(&st->reply);
    answer_write_failed(st->route.svc, st->route.req, rc, from_callback);
}

static void on_settled(struct write_batch *wb, int rc)
{
    struct step *st = KVS_CONTAINER_OF(wb, struct step, wb);

    if (rc != 0) {
        step_refuse(st, rc, 1);
        return;
    }
    if (st->voter != NULL) {
        kvs_buf_u64(&st->reply, partition_floor(st->voter)); /* T12: from after the commit */
    }
    reply_send(st);
}

void reply_after(struct step *st, struct partition *p,
                 int (*await)(struct partition *p, struct write_batch *wb))
{
    int rc;

    kvs_buf_count(&st->reply);
    st->wb = (struct write_batch){
        .ops = st->ops, .count = st->count, .acks = 2, .may_ride = st->may_ride, .cb = on_settled};
    rc = await(p, &st->wb);
    if (rc != 0) {
        step_refuse(st, rc, 0);
    }
}

/* ---- operations ------------------------------------------------------------------------------ */

static int only_read(const struct write_op *ops, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (!op_only_reads(&ops[i])) {
            return 0;
        }
    }
    return 1;
}

/* Returns 0 after responding. */
static int operations_read(struct step *st)
{
    struct kvs_request *req = st->route.req;
    struct kvs_reader *in = &st->in;
    struct preparation *prep = &st->preparation;
    int is_prepare = st->head.kind != STEP_READ;

    if (st->ops != NULL) {
        return 1;
    }
    if (is_prepare) {
        prep->home_id = kvs_read_u32(in);
        prep->home_key = kvs_read_sized(in);
        prep->first_number = (uint32_t)kvs_read_varint(in);
    }
    st->max_bytes = kvs_read_varint(in);
    st->count = (uint32_t)kvs_read_varint(in);
    st->ops = operations_take(in, st->count, &req->arena);
    if (st->ops != NULL && is_prepare) {
        prep->votes = kvs_arena_alloc(&req->arena, st->count * sizeof *prep->votes);
    }
    if (kvs_arena_failed(&req->arena) || (st->ops == NULL && !in->failed)) {
        answer_unreadable(st->route.svc, req, KVS_ENOMEM, NULL);
        return 0;
    }
    if (!kvs_read_done(in) || st->max_bytes > KVS_ANSWER_BYTES_MAX ||
        prep->home_key.len > KVS_KEY_SIZE_MAX || (!is_prepare && !only_read(st->ops, st->count))) {
        answer_malformed(st->route.svc, req, "the operations are malformed");
        return 0;
    }
    return 1;
}

static void votes_put(struct step *st)
{
    const struct preparation *prep = &st->preparation;
    struct kvs_buf votes;

    kvs_buf_init(&votes, st->route.svc->host, &transaction_memory);
    for (uint32_t i = 0; i < prep->vote_count; i++) {
        vote_put(&votes, &prep->votes[i]);
    }
    kvs_buf_sized(&st->reply, kvs_buf_slice(&votes));
    st->reply.failed |= votes.failed;
    kvs_buf_fini(&votes);
}

static void takings_put(struct step *st, const struct takings *k)
{
    struct kvs_buf b;

    kvs_buf_init(&b, st->route.svc->host, &transaction_memory);
    for (uint32_t i = 0; i < k->count; i++) {
        kvs_buf_varint(&b, k->all[i].op);
        kvs_buf_u8(&b, (uint8_t)k->all[i].is_new);
        kvs_buf_sized(&b, k->all[i].value);
    }
    kvs_buf_sized(&st->reply, kvs_buf_slice(&b));
    st->reply.failed |= b.failed;
    kvs_buf_fini(&b);
}

static enum reply reply_of(int rc)
{
    switch (rc) {
    case 0:
        return REPLY_DONE;
    case STEP_FAILED:
        return REPLY_FAILED;
    case STEP_MUST_LOOK: /* the coordinator does not know of a unique index yet */
        return REPLY_STALE;
    default:
        return REPLY_NO;
    }
}

/* Replies with what partition_prepare or partition_observe has returned. */
static void execution_tell(struct step *st, const struct table *t, struct partition *p,
                           struct execution *x, int rc)
{
    struct storage *s = st->route.svc;
    int has_voted = rc == 0 && st->head.kind != STEP_READ;
    int tells_since = (st->head.flags & STEP_TELLS_SINCE) != 0;
    struct failure failure;

    reply_begin(st, reply_of(rc));
    if (has_voted) {
        votes_put(st);
        st->voter = p;
    }
    for (uint32_t i = 0; rc == 0 && i < st->count; i++) {
        const struct write_op *op = &st->ops[i];

        result_put(&st->reply, &x->arena, op,
                   tells_since ? position_members(&x->arena, &st->head.to, p, op) : NULL);
    }
    if (rc == 0 && x->wb.takings != NULL) {
        takings_put(st, x->wb.takings);
    }
    if (rc == STEP_COLLIDED && partition_has_rival(p, st->head.reservation, st->ops, st->count)) {
        kvs_buf_u8(&st->reply, 1);
    }
    if (rc == STEP_FAILED) {
        failure = failure_of(s, t, x);
        failure_put(&st->reply, &failure);
    }
    execution_fini(x, s);
    if (rc < 0) {
        step_refuse(st, rc, 0);
    } else if (rc == STEP_COLLIDED || rc == STEP_MUST_LOOK) {
        reply_send(st);
    } else {
        reply_after(st, p, has_voted ? partition_await_commit : partition_await_reads);
    }
}

/* ---- steps ----------------------------------------------------------------------------------- */

static uint32_t has_precedence(const struct step *st)
{
    return (st->head.flags & STEP_HAS_PRECEDENCE) != 0;
}

/* T18: whether intents of this size are written however many others there are. */
static int passes_crowd(const struct step *st, uint64_t size)
{
    if (has_precedence(st) || size == 0) {
        return 1;
    }
    if (loop_here(st->route.svc)->map->feature_level < KVS_LEVEL_PRECEDENCE) {
        return 1; /* its coordinator could not take a turn */
    }
    return (st->head.flags & STEP_IS_NARROW) != 0 && size <= KVS_BUDGET_SMALL;
}

static void intents_try(struct step *st, const struct table *t, struct partition *p, uint64_t size)
{
    struct storage *s = st->route.svc;
    struct preparation *prep = &st->preparation;
    /* Until it is applied, the data is in the intent, too. */
    enum verdict verdict = admit(s, &st->ticket, 2 * size, &st->route.req->task);
    struct execution x;
    struct takings takings = {.arena = &x.arena};
    int rc;

    if (verdict == WAIT) {
        return;
    }
    execution_init(&x, s, st->ops, st->count, st->max_bytes, has_precedence(st));
    x.wb.verdict = verdict;
    x.wb.takings = st->head.kind == STEP_STAGE ? &takings : NULL;
    prep->wb = &x.wb;
    prep->attempt = st->head.attempt;
    prep->reservation = st->head.reservation;
    rc = partition_prepare(p, prep);
    prep->wb = NULL;
    admit_end(s, &st->ticket);
    if (rc == 0) {
        partition_release(p, st->head.reservation, st->head.keep_ms);
    }
    execution_tell(st, t, p, &x, rc);
}

static void step_prepare(struct step *st, const struct table *t, struct partition *p)
{
    struct storage *s = st->route.svc;
    uint64_t size;

    if (prepare_is_barred(s, t, st->preparation.home_id)) {
        admit_end(s, &st->ticket);
        reply_only(st, REPLY_STALE);
        return;
    }
    size = operations_size(p, st->ops, st->count);
    if (account_intend(&s->account, size) || passes_crowd(st, size)) {
        intents_try(st, t, p, size);
    } else {
        admit_end(s, &st->ticket);
        problem_no_room(st->route.req);
        kvs_complete(s->host, st->route.req);
    }
    account_intended(&s->account, size);
}

static void step_read(struct step *st, const struct table *t, struct partition *p)
{
    struct route *r = &st->route;
    struct execution x;
    int rc;

    if (st->head.reservation != 0 && st->head.keep_ms == 0) {
        partition_release_expect(p, st->head.reservation);
    }
    if (!route_has_turn(r, &st->wait,
                        partition_await_read(p, &st->wait, st->ops, st->count, &r->req->task))) {
        return;
    }
    execution_init(&x, r->svc, st->ops, st->count, st->max_bytes, has_precedence(st));
    rc = partition_observe(p, &x.wb, st->head.attempt);
    if (rc == 0 && st->head.attempt == 0) {
        partition_release(p, st->head.reservation, st->head.keep_ms);
    }
    execution_tell(st, t, p, &x, rc);
}

static void step_verify(struct step *st, struct partition *p)
{
    if (!partition_is_unchanged(p, st->head.attempt)) {
        reply_only(st, REPLY_NO);
        return;
    }
    partition_release(p, st->head.reservation, st->head.keep_ms);
    reply_begin(st, REPLY_DONE);
    reply_after(st, p, partition_await_reads);
}

static void step_reserve(struct step *st, struct partition *p)
{
    struct route *r = &st->route;

    if (route_has_turn(
            r, &st->wait,
            partition_reserve(p, &st->wait, st->head.reservation, st->in.rest, &r->req->task))) {
        reply_only(st, REPLY_DONE);
    }
}

static void step_try(struct step *st, struct partition *p)
{
    if (partition_reserve(p, &st->wait, st->head.reservation, st->in.rest, NULL) == TURN_NOW) {
        reply_only(st, REPLY_DONE);
        return;
    }
    reply_begin(st, REPLY_NO);
    kvs_buf_u8(&st->reply, 1);
    reply_send(st);
}

static void step_apply(struct step *st, struct partition *p)
{
    struct kvs_reader *in = &st->in;
    struct origin origin = {.time_ms = kvs_read_u64(in), .id = st->head.attempt};
    uint32_t flags;
    int rc = 0;

    origin.tables = kvs_read_u64(in);
    flags = kvs_read_u8(in);
    st->may_ride = (flags & APPLY_MAY_RIDE) != 0 && partition_is_unawaited(p);
    reply_begin(st, REPLY_DONE);
    while (rc == 0 && in->rest.len > 0) {
        struct vote vote = vote_take(in);
        struct version first = {0};

        origin.change_count = vote.change_count;
        rc = in->failed ? KVS_EPEER
                        : partition_apply(p, &origin, &vote, flags & APPLY_REMEMBERS, &first);
        kvs_buf_u32(&st->reply, first.epoch);
        kvs_buf_u64(&st->reply, first.offset);
    }
    if (rc != 0) {
        step_refuse(st, rc, 0);
    } else {
        reply_after(st, p, partition_await_log);
    }
}

static void step_abort(struct step *st, struct partition *p)
{
    if ((st->head.flags & STEP_IS_GIVEN_UP) != 0) {
        partition_turn_pass(p, st->head.reservation);
        reply_only(st, REPLY_DONE);
        return;
    }
    partition_release(p, st->head.attempt, 0);
    partition_release(p, st->head.reservation, st->head.keep_ms);
    (void)partition_abort(p, st->head.attempt); /* otherwise the partition asks the home */
    reply_only(st, REPLY_DONE);
}

static void step_ask(struct step *st, struct partition *p)
{
    if (partition_knows_attempt(p, st->head.attempt)) {
        reply_only(st, REPLY_DONE);
        return;
    }
    reply_begin(st, REPLY_NO);
    reply_after(st, p, partition_await_log);
}

static void step_locate(struct step *st, struct partition *p)
{
    reply_begin(st, REPLY_DONE);
    position_put(&st->reply, p);
    reply_send(st);
}

static void step_run(struct route *r, const struct table *t, struct partition *p)
{
    static void (*const STEPS[])(struct step * st, struct partition * p) = {
        [STEP_RESERVE] = step_reserve, [STEP_VERIFY] = step_verify, [STEP_APPLY] = step_apply,
        [STEP_ABORT] = step_abort,     [STEP_ASK] = step_ask,       [STEP_LOCATE] = step_locate,
        [STEP_TRY] = step_try,         [STEP_LOOK] = step_look,     [STEP_AGAIN] = step_look_again,
        [STEP_SEEK] = step_seek,       [STEP_SCAN] = step_scan};
    struct step *st = (struct step *)r;
    enum step_kind kind = st->head.kind;

    if (t->limits.is_frozen) {
        reply_only(st, REPLY_STALE);
    } else if (partition_role(p) != PARTITION_LEADER) {
        answer_no_leader(r->svc, r->req, why_not_led(r, UNCONFIRMED));
    } else if (STEPS[kind] != NULL) {
        STEPS[kind](st, p);
    } else if (operations_read(st)) {
        (kind == STEP_READ ? step_read : step_prepare)(st, t, p);
    }
}

void transactions_step(void *self, struct kvs_request *req)
{
    struct storage *s = self;
    struct step *st = kvs_arena_xcalloc(&req->arena, sizeof *st);
    const struct address *to = &st->head.to;
    const struct table *t;

    if (answer_without_map(s, req)) {
        return;
    }
    st->route = (struct route){.svc = s, .req = req, .run = step_run, .is_unnamed = 1};
    st->memory.use = KVS_FOR_OUTPUT;
    st->in = kvs_read_begin(req->body);
    st->head = head_take(&st->in);
    t = map_table_of_lineage(loop_here(s)->map, to->first_id);
    if (st->in.failed ||
        (t != NULL && t->id == to->table_id && to->partition >= t->partition_count)) {
        answer_malformed(s, req, "the step is malformed");
    } else if (t == NULL ? !lineage_is_gone(loop_here(s)->map, to->first_id)
                         : t->id < to->table_id) {
        answer_no_leader(s, req, "this server does not know the table yet");
    } else if (t == NULL || t->id != to->table_id || t->limits.is_frozen ||
               (to->naming != 0 && t->naming != to->naming)) {
        reply_only(st, REPLY_STALE);
    } else {
        route_partition(&st->route, t, to->partition);
    }
}
