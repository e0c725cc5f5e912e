/* SPDX-License-Identifier: MIT
 *
 * The course of an attempt; see transactions.h.
 *
 *   a read   [reserve] -> read and look -> verify, if there are several partitions
 *   others   [reserve] -> home_begin -> prepare, likewise -> home_decide
 *   staged   [reserve] -> [look] -> home_begin -> prepare -> look and seek -> verify -> home_decide
 *
 * The first attempt reserves only if the client asks for that. After a collision, all do (T10).
 * After one that has found no memory, the next waits for precedence (T18). */
#include "api/transactions/transactions.h"
#include "kvs/levels.h"

/* With reservations, an attempt collides only if one has ended meanwhile. */
#define COLLISIONS_MAX 8u
/* With precedence, memory is short only if other requests are slow to free theirs. */
#define SHORTAGES_MAX  8u
#define NARROW_MAX     8u /* partitions */
#define RENEW_AFTER_NS (RESERVED_MS_MAX / 2 * UINT64_C(1000000))

static void attempt_begin(struct coordinator *c);

static int has_level(const struct coordinator *c, uint32_t level)
{
    const struct map *m = loop_here(c->route.svc)->map;

    return m != NULL && m->feature_level >= level;
}

static uint32_t flags_of(const struct coordinator *c)
{
    uint32_t flags = c->positions == POSITIONS_ITEMS ? STEP_TELLS_SINCE : 0;

    if (has_level(c, KVS_LEVEL_PRECEDENCE)) {
        flags |= c->precedence.is_held ? STEP_HAS_PRECEDENCE : 0;
        flags |= c->attempt.party_count <= NARROW_MAX ? STEP_IS_NARROW : 0;
    }
    return flags;
}

static void step_begin(struct party *party, enum step_kind kind, uint64_t attempt)
{
    const struct coordinator *c = party->c;

    message_begin(
        c->route.svc, &party->message,
        &(struct step_head){kind, party->to, attempt, c->reservation, c->keep_ms, flags_of(c)});
    party->may_hold = 1;
}

static void operations_put(const struct party *party, struct kvs_buf *b)
{
    const struct batch_request *request = party->c->b;

    kvs_buf_varint(b, request->max_bytes);
    kvs_buf_varint(b, party->count);
    for (uint32_t i = 0; i < party->count; i++) {
        operation_put(b, &request->ops[party->places[i].index].op);
    }
}

void round_begin(struct coordinator *c, void (*then)(struct coordinator *c))
{
    c->attempt.awaited_count = 1;
    c->attempt.then = then;
}

void round_end(struct coordinator *c)
{
    if (--c->attempt.awaited_count == 0) {
        c->attempt.then(c);
    }
}

/* Has `send` ask each party but the home, in the current round. */
static void parties_ask(struct coordinator *c, void (*send)(struct party *party))
{
    struct attempt *a = &c->attempt;

    for (struct party *party = a->parties; party < a->parties + a->party_count; party++) {
        if (party != a->home) {
            a->awaited_count++;
            send(party);
        }
    }
}

/* ---- endings --------------------------------------------------------------------------------- */

void attempt_abort(struct coordinator *c)
{
    struct attempt *a = &c->attempt;

    home_release(c, 0); /* T6: first, so that nothing can be decided */
    for (struct party *party = a->parties; party < a->parties + a->party_count; party++) {
        if (party != a->home && party->may_hold) {
            party->to.naming = 0;
            party->may_hold = 0;
            message_tell(c->route.svc,
                         &(struct step_head){STEP_ABORT, party->to, a->id, c->reservation, 0, 0});
        }
    }
    looks_end(c);
    anchors_release(c, 0);
}

void coordinator_end(struct coordinator *c)
{
    admit_end(c->route.svc, &c->ticket);
    anchors_release(c, c->keep_ms);
    plan_end(c);
    precedence_end(c);
    kvs_buf_fini(&c->logs.text);
    kvs_buf_fini(&c->outcome);
    kvs_buf_fini(&c->decision);
}

void coordinator_respond(struct coordinator *c)
{
    struct kvs_request *req = c->route.req;

    if (c->outcome.failed) {
        kvs_no_memory(req);
    } else {
        response_give(c->b, kvs_buf_slice(&c->outcome));
    }
    kvs_response_header(req, "KVS-Served-By", c->route.svc->host->node_id);
    if (c->is_replayed) {
        kvs_response_header(req, "KVS-Replayed", "true");
    }
    coordinator_end(c);
    kvs_complete(c->route.svc->host, req);
}

static void answer_trouble(struct coordinator *c)
{
    struct storage *s = c->route.svc;
    struct kvs_request *req = c->route.req;
    const struct attempt *a = &c->attempt;

    if (a->trouble == TROUBLE_STALE) {
        const char *bar = transaction_bar(c);

        coordinator_end(c);
        answer_no_leader(s, req,
                         bar != NULL ? bar : "a partition of this transaction has no leader");
        return;
    }
    if (a->trouble == TROUBLE_ERROR) {
        kvs_problem(req, &a->problem, "%s", a->detail);
    } else if (a->trouble == TROUBLE_NO_ROOM) {
        problem_no_room(req);
    } else {
        kvs_postpone(req, 503, "held", 100,
                     "other transactions keep using the items of this one: try again");
    }
    coordinator_end(c);
    kvs_complete(s->host, req);
}

static void on_precedence(struct coordinator *c, uint32_t has_it)
{
    if (has_it) {
        attempt_begin(c);
    } else {
        answer_trouble(c);
    }
}

void attempt_fail(struct coordinator *c)
{
    struct storage *s = c->route.svc;
    const struct attempt *a = &c->attempt;
    int is_wanted = !kvs_canceled(c->route.req);

    /* T10: if it kept some items, it would reserve the others out of order, and could deadlock. */
    attempt_abort(c);
    if (a->trouble == TROUBLE_COLLISION) {
        s->host->metric_add(s->host->ctx, s->metrics[METRIC_COLLISIONS], 1);
    }
    if (a->trouble == TROUBLE_COLLISION && is_wanted && ++c->collision_count < COLLISIONS_MAX) {
        kvs_step_aside(c->route.req);
        plan_end(c);
        attempt_begin(c);
    } else if (a->trouble == TROUBLE_NO_ROOM && is_wanted && ++c->shortage_count < SHORTAGES_MAX) {
        admit_end(s, &c->ticket);
        plan_end(c);
        kvs_buf_fini(&c->outcome);
        kvs_buf_fini(&c->decision);
        precedence_await(c, on_precedence);
    } else if (a->trouble == TROUBLE_FAILURE) {
        kvs_buf_clear(&c->outcome);
        kvs_buf_u8(&c->outcome, RESPONSE_FAILURE);
        failure_put(&c->outcome, &a->failure);
        coordinator_respond(c);
    } else {
        answer_trouble(c);
    }
}

/* ---- T9: reads ------------------------------------------------------------------------------- */

static void read_end(struct coordinator *c)
{
    if (c->attempt.trouble == TROUBLE_NONE) {
        looks_merge(c);
    }
    if (c->attempt.trouble != TROUBLE_NONE) {
        attempt_fail(c);
        return;
    }
    logs_attach(c);
    results_join(c, &c->outcome);
    coordinator_respond(c);
}

static void on_verified(struct message *m, int rc)
{
    struct party *party = (struct party *)m;

    party->may_hold = !party_answered(party, STEP_VERIFY, rc);
    round_end(party->c);
}

static void verify_send(struct party *party)
{
    step_begin(party, STEP_VERIFY, party->c->attempt.id);
    message_send(party->c->route.svc, &party->message, on_verified);
}

static void read_verify(struct coordinator *c)
{
    if (c->attempt.trouble != TROUBLE_NONE || attempt_reads_once(&c->attempt)) {
        read_end(c);
        return;
    }
    round_begin(c, read_end);
    parties_ask(c, verify_send);
    looks_verify(c);
    round_end(c);
}

static void on_read(struct message *m, int rc)
{
    struct party *party = (struct party *)m;
    struct coordinator *c = party->c;

    (void)party_answered(party, STEP_READ, rc);
    party->may_hold = c->is_reserved || !attempt_reads_once(&c->attempt);
    round_end(c);
}

static void read_send(struct party *party)
{
    const struct attempt *a = &party->c->attempt;

    step_begin(party, STEP_READ, attempt_reads_once(a) ? 0 : a->id);
    operations_put(party, &party->message.body);
    message_send(party->c->route.svc, &party->message, on_read);
}

/* ---- T2: prepares ---------------------------------------------------------------------------- */

static enum step_kind prepare_kind(const struct coordinator *c)
{
    return c->attempt.is_staged ? STEP_STAGE : STEP_PREPARE;
}

static void on_vote(struct message *m, int rc)
{
    struct party *party = (struct party *)m;

    (void)party_answered(party, prepare_kind(party->c), rc);
    round_end(party->c);
}

static void prepare_send(struct party *party)
{
    const struct coordinator *c = party->c;
    struct kvs_buf *b = &party->message.body;

    step_begin(party, prepare_kind(c), c->attempt.id);
    kvs_buf_u32(b, c->attempt.home->to.first_id);
    kvs_buf_sized(b, c->name.home_key);
    kvs_buf_varint(b, party->first_vote);
    operations_put(party, b);
    message_send(c->route.svc, &party->message, on_vote);
}

void attempt_prepare(struct coordinator *c)
{
    round_begin(c, c->attempt.is_staged ? staged_look : home_decide);
    parties_ask(c, prepare_send);
    round_end(c);
}

/* ---- T10: reservations ----------------------------------------------------------------------- */

static void attempt_run(struct coordinator *c)
{
    if (c->only_reads) {
        round_begin(c, read_verify);
        parties_ask(c, read_send);
        looks_send(c);
        round_end(c);
    } else if (c->attempt.is_staged) {
        staged_begin(c);
    } else {
        home_begin(c);
    }
}

/* A client reserves what it reads, in order to write it afterwards. */
static void reserve_send(struct party *party, enum step_kind kind,
                         void (*answered)(struct message *m, int rc))
{
    const struct coordinator *c = party->c;

    step_begin(party, kind, 0);
    for (uint32_t i = 0; i < party->count; i++) {
        kvs_buf_u64(&party->message.body, hold_of(&c->b->ops[party->places[i].index].op) |
                                              (c->keep_ms != 0 ? HOLD_WRITES : 0));
    }
    message_send(c->route.svc, &party->message, answered);
}

static int reserves(const struct coordinator *c)
{
    return c->collision_count > 0 || c->keep_ms != 0;
}

/* Its caller has left. Nobody would use a reservation, or end it, and others wait for the items. */
static void turn_pass(struct party *party)
{
    struct coordinator *c = party->c;
    uint32_t flags = has_level(c, KVS_LEVEL_PRECEDENCE) ? STEP_IS_GIVEN_UP : 0;

    trouble_note(c, TROUBLE_COLLISION);
    for (struct party *held = c->attempt.parties; held <= party; held++) {
        held->may_hold = 0;
        message_tell(c->route.svc,
                     &(struct step_head){STEP_ABORT, held->to, 0, c->reservation, 0, flags});
    }
}

static void reserving_fail(struct coordinator *c)
{
    if (c->only_reads) {
        attempt_fail(c);
    } else {
        home_decide(c); /* an earlier attempt may be the cause */
    }
}

static void on_all_renewed(struct coordinator *c)
{
    if (c->attempt.trouble != TROUBLE_NONE) {
        reserving_fail(c);
    } else {
        attempt_run(c);
    }
}

void on_renewed(struct message *m, int rc)
{
    struct party *party = (struct party *)m;

    (void)party_answered(party, STEP_TRY, rc);
    round_end(party->c);
}

/* While it has waited for a busy item, its earlier reservations may have ended. If others have got
 * those, it passes its turn on now. Otherwise it would fail later, and waste the turn. */
static void reservations_renew(struct coordinator *c)
{
    struct attempt *a = &c->attempt;

    round_begin(c, on_all_renewed);
    if (a->reserved_ns != 0 && has_level(c, KVS_LEVEL_RULES) &&
        kvs_mono_ns(c->route.svc->host) - a->reserved_ns > RENEW_AFTER_NS) {
        anchors_renew(c);
        for (uint32_t i = 0; reserves(c) && i + 1 < a->party_count; i++) {
            a->awaited_count++;
            reserve_send(&a->parties[i], STEP_TRY, on_renewed);
        }
    }
    round_end(c);
}

static void on_reserved(struct message *m, int rc)
{
    struct party *party = (struct party *)m;
    struct coordinator *c = party->c;

    if (party_answered(party, STEP_RESERVE, rc) && kvs_canceled(c->route.req)) {
        turn_pass(party);
    }
    if (c->attempt.trouble != TROUBLE_NONE) {
        reserving_fail(c);
    } else if (party + 1 < c->attempt.parties + c->attempt.party_count) {
        reserve_send(party + 1, STEP_RESERVE, on_reserved);
    } else {
        reservations_renew(c);
    }
}

void attempt_reserve(struct coordinator *c)
{
    if (c->attempt.trouble != TROUBLE_NONE) {
        reserving_fail(c);
    } else if (reserves(c) && c->attempt.party_count > 0) {
        reserve_send(c->attempt.parties, STEP_RESERVE, on_reserved);
    } else {
        reservations_renew(c);
    }
}

static void attempt_begin(struct coordinator *c)
{
    plan_make(c);
    if (c->only_reads && transaction_bar(c) != NULL) { /* a home first looks for a retry */
        trouble_note(c, TROUBLE_STALE);
    }
    if (c->attempt.trouble != TROUBLE_NONE) {
        attempt_fail(c);
        return;
    }
    if (reserves(c)) {
        /* The end of the former reservation may still be on its way. */
        c->reservation = c->keep_ms != 0 ? c->reservation : ~c->attempt.id | 1;
        c->is_reserved = 1;
    }
    if (c->query_count > 0) {
        anchors_reserve(c);
    } else {
        attempt_reserve(c);
    }
}

void coordinator_run(struct coordinator *c)
{
    const struct kvs_host *host = c->route.svc->host;

    kvs_buf_init(&c->outcome, host, &transaction_memory);
    kvs_buf_init(&c->decision, host, &transaction_memory);
    kvs_buf_init(&c->logs.text, host, &transaction_memory);
    if (!c->only_reads || !has_level(c, KVS_LEVEL_POSITIONS)) {
        c->positions = POSITIONS_NONE;
    }
    if (c->positions == POSITIONS_LOGS) {
        logs_ask(c, attempt_begin); /* first, so that the moment of the read is after them */
    } else {
        attempt_begin(c);
    }
}
