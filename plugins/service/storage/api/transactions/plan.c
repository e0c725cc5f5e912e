/* SPDX-License-Identifier: MIT
 *
 * Sorts the operations of an attempt by partition, and collects what the partitions reply; see
 * transactions.h. */
#include <stdlib.h>

#include "api/transactions/transactions.h"

/* ---- troubles -------------------------------------------------------------------------------- */

void trouble_note(struct coordinator *c, enum trouble trouble)
{
    c->attempt.trouble = trouble > c->attempt.trouble ? trouble : c->attempt.trouble;
}

static struct kvs_slice text_keep(struct coordinator *c, struct kvs_slice text)
{
    return kvs_slice(kvs_arena_xstrdup(&c->attempt.arena, text), text.len);
}

void trouble_fail(struct coordinator *c, const struct party *party, struct failure failure)
{
    failure.index = party->places[failure.index].index;
    trouble_fail_at(c, failure);
}

void trouble_fail_at(struct coordinator *c, struct failure failure)
{
    struct attempt *a = &c->attempt;

    if (failure.result == WRITE_BUSY) {
        trouble_note(c, TROUBLE_NO_ROOM);
        return;
    }
    if (a->trouble != TROUBLE_FAILURE || failure.index < a->failure.index) {
        a->failure = failure;
        a->failure.detail = text_keep(c, failure.detail);
    }
    trouble_note(c, TROUBLE_FAILURE);
}

void trouble_problem(struct coordinator *c, struct kvs_problem problem, const char *detail)
{
    c->attempt.problem = problem;
    c->attempt.problem.outcome = KVS_OUTCOME_NOT_APPLIED;
    c->attempt.detail = detail;
    trouble_note(c, TROUBLE_ERROR);
}

void trouble_code(struct coordinator *c, int rc)
{
    const char *detail;
    struct kvs_problem problem = write_problem(rc, 0, &detail);

    if (rc == KVS_ENOTLEADER || rc == KVS_ECONFLICT || rc == KVS_EUNREACHABLE) {
        trouble_note(c, TROUBLE_STALE);
    } else if (rc == KVS_ENOMEM && kvs_memory_is_short(c->route.svc->host)) {
        trouble_note(c, TROUBLE_NO_ROOM);
    } else {
        trouble_problem(c, problem, detail);
    }
}

/* A step has had an error. Whatever it has left behind is aborted. */
static void trouble_relay(struct coordinator *c, const struct kvs_call *call, int rc)
{
    struct kvs_problem_seen seen = {0};

    if (rc == 0) {
        kvs_problem_read(call->reply, &seen);
    }
    if (rc == KVS_ECANCELED || (rc == 0 && call->status == 504)) {
        trouble_note(c, TROUBLE_STALE);
    } else if (strcmp(seen.code, "busy") == 0) {
        trouble_note(c, TROUBLE_NO_ROOM);
    } else if (seen.code[0] == '\0') {
        trouble_code(c, rc == KVS_ENOMEM || rc == KVS_ESTATE ? rc : KVS_ETIMEDOUT);
    } else {
        trouble_problem(c,
                        (struct kvs_problem){.status = call->status,
                                             .code = text_keep(c, kvs_slice_str(seen.code)).ptr,
                                             .retryable = seen.retryable,
                                             .retry_after_ms = seen.retryable ? 200 : 0},
                        text_keep(c, kvs_slice_str(seen.detail)).ptr);
    }
}

/* ---- the plan -------------------------------------------------------------------------------- */

static int place_compare(const void *left, const void *right)
{
    const struct place *a = left, *b = right;
    int order;

    if (a->first_id != b->first_id) {
        return a->first_id < b->first_id ? -1 : 1;
    }
    if (a->partition != b->partition) {
        return a->partition < b->partition ? -1 : 1;
    }
    order = kvs_slice_cmp(a->partition_key, b->partition_key);
    return order != 0 ? order : a->index < b->index ? -1 : 1;
}

static int share_partition(const struct place *a, const struct place *b)
{
    return a->first_id == b->first_id && a->partition == b->partition;
}

const struct table *plan_table(const struct coordinator *c, uint32_t operation)
{
    const struct named_table *named = c->b->ops[operation].table;
    const struct map *m = loop_here(c->route.svc)->map;
    const struct table *t = m == NULL ? NULL : map_table_by_name(m, named->name);

    return t != NULL && t->naming == named->naming && !t->limits.is_frozen ? t : NULL;
}

static int may_take_values(const struct table *t, const struct write_op *op)
{
    if (op->kind != WRITE_PUT && op->kind != WRITE_PATCH && op->kind != WRITE_ADD) {
        return 0;
    }
    for (uint32_t i = 0; i < t->secondary_count; i++) {
        if (t->secondaries[i].unique != UNIQUE_NOT) {
            return 1;
        }
    }
    return 0;
}

/* Each operation that is no query gets a place. Returns 0 if a table has changed. */
static int places_fill(struct coordinator *c, struct place *places)
{
    const struct batch_request *b = c->b;
    const struct table *t = NULL;
    struct place *at = places;

    c->attempt.is_staged = !c->only_reads && c->query_count > 0;
    for (uint32_t i = 0; i < b->count; i++) {
        const struct operation *o = &b->ops[i];

        t = i > 0 && o->table == o[-1].table ? t : plan_table(c, i);
        if (t == NULL) {
            return 0;
        }
        if (!o->is_query) {
            *at++ = (struct place){i, t->first_id, table_partition(t, placing_key(&o->op)),
                                   placing_key(&o->op)};
            c->attempt.is_staged |= (uint32_t)may_take_values(t, &o->op);
        }
    }
    while (!c->attempt.is_staged && at-- > places) {
        if (c->only_reads || share_partition(at, places)) {
            at->partition_key = kvs_slice("", 0);
        }
    }
    return 1;
}

struct party party_make(struct coordinator *c, const struct table *t, uint32_t partition)
{
    struct party party = {.c = c, .to = address_of(t, partition)};

    party.to.naming = t->naming;
    if (owner_of(loop_here(c->route.svc)->map, t, partition) == OWNER_NONE) {
        trouble_note(c, TROUBLE_STALE);
    }
    return party;
}

static void party_add(struct coordinator *c, const struct place *first)
{
    struct attempt *a = &c->attempt;
    const struct table *t = plan_table(c, first->index);
    struct party *party = &a->parties[a->party_count++];

    KVS_ASSERT(c->route.svc->host, t != NULL);
    *party = party_make(c, t, first->partition);
    party->places = first;
    party->first_vote = a->vote_count;
    party->may_hold = c->is_reserved;
}

static void home_choose(struct coordinator *c, struct party *party)
{
    struct attempt *a = &c->attempt;

    a->home = party;
    if (a->is_staged) {
        a->home = kvs_arena_xcalloc(&a->arena, sizeof *a->home);
        *a->home = (struct party){.c = c, .to = party->to};
    }
}

static void parties_fill(struct coordinator *c, const struct place *places, uint32_t count)
{
    struct attempt *a = &c->attempt;

    for (const struct place *at = places; at < places + count; at++) {
        int is_first = at == places || !share_partition(at, at - 1);
        struct party *party;

        if (is_first) {
            party_add(c, at);
        }
        party = &a->parties[a->party_count - 1];
        party->count++;
        if (at->index == c->first && !c->only_reads) {
            home_choose(c, party);
        }
        if (at->partition_key.len > 0 &&
            (is_first || !kvs_slice_eq(at->partition_key, at[-1].partition_key))) {
            party->vote_count++;
            a->vote_count++;
        }
    }
}

static uint32_t party_count_of(const struct place *places, uint32_t count)
{
    uint32_t party_count = 1;

    for (uint32_t i = 1; i < count; i++) {
        party_count += !share_partition(&places[i], &places[i - 1]);
    }
    return party_count;
}

void *plan_alloc(struct coordinator *c, size_t size)
{
    uint64_t parsed_bytes = 2 * c->b->req->body.len + c->b->count * sizeof *c->b->ops;
    void *room = kvs_arena_reserve(&c->attempt.arena, size, parsed_bytes);

    if (room == NULL) {
        trouble_code(c, KVS_ENOMEM);
    }
    return room;
}

/* Their execution changes them. */
static void home_ops_copy(struct coordinator *c)
{
    struct attempt *a = &c->attempt;

    a->home_ops = plan_alloc(c, a->home->count * sizeof *a->home_ops);
    for (uint32_t i = 0; a->home_ops != NULL && i < a->home->count; i++) {
        a->home_ops[i] = c->b->ops[a->home->places[i].index].op;
    }
}

void plan_make(struct coordinator *c)
{
    struct storage *s = c->route.svc;
    struct attempt *a = &c->attempt;
    uint32_t count = c->b->count, place_count = count - c->query_count;
    struct place *places;

    *a = (struct attempt){.memory.use = KVS_FOR_OUTPUT, .takings.arena = &a->arena};
    kvs_arena_init(&a->arena, s->host, NULL, 0);
    places = plan_alloc(c, count * sizeof *places);
    if (places != NULL && !places_fill(c, places)) {
        trouble_note(c, TROUBLE_STALE);
    }
    a->id = a->is_staged ? looker_id(s->host, c->collision_count) : attempt_id(s->host);
    if (places == NULL || a->trouble != TROUBLE_NONE) {
        return;
    }
    qsort(places, place_count, sizeof *places, place_compare);
    a->parties = plan_alloc(c, party_count_of(places, place_count) * sizeof *a->parties);
    a->results = plan_alloc(c, count * sizeof *a->results);
    a->votes = plan_alloc(c, count * sizeof *a->votes);
    if (a->parties == NULL || a->results == NULL || a->votes == NULL) {
        return;
    }
    parties_fill(c, places, place_count);
    if (a->home != NULL && !a->is_staged) {
        home_ops_copy(c);
    }
    if (c->query_count > 0) {
        looks_plan(c);
    }
}

void plan_end(struct coordinator *c)
{
    kvs_reserve_anyway(c->route.svc->host, &c->attempt.memory, 0);
    kvs_arena_fini(&c->attempt.arena);
}

/* ---- replies --------------------------------------------------------------------------------- */

struct kvs_slice reply_keep(struct coordinator *c, struct kvs_slice bytes)
{
    struct attempt *a = &c->attempt;
    const char *copy = NULL;

    /* They are in memory twice, since they are joined. */
    if (share_reserve(c->route.svc->host, &a->memory,
                      c->precedence.is_held ? NULL : &a->reserved_bytes,
                      a->memory.bytes + 2 * bytes.len, a->party_count == 1 && a->look_count == 0)) {
        copy = kvs_arena_strdup(&a->arena, bytes);
    }
    if (copy == NULL) {
        trouble_code(c, KVS_ENOMEM);
    }
    return kvs_slice(copy, copy == NULL ? 0 : bytes.len);
}

void party_results_take(struct party *party, struct kvs_reader *in)
{
    struct attempt *a = &party->c->attempt;

    in->rest = reply_keep(party->c, in->rest);
    if (in->rest.ptr == NULL) {
        kvs_read_fail(in);
        return;
    }
    for (uint32_t i = 0; i < party->count; i++) {
        a->results[party->places[i].index] = kvs_read_sized(in);
    }
}

static void votes_take(struct party *party, struct kvs_reader *in)
{
    struct attempt *a = &party->c->attempt;
    struct kvs_reader votes = kvs_read_begin(kvs_read_sized(in));

    for (uint32_t i = 0; i < party->vote_count; i++) {
        struct vote *v = &a->votes[party->first_vote + i];

        *v = vote_take(&votes);
        v->partition_key = text_keep(party->c, v->partition_key);
        v->table_id = party->to.first_id;
    }
    if (!kvs_read_done(&votes)) {
        kvs_read_fail(in);
    }
}

static void done_take(struct party *party, enum step_kind kind, struct kvs_reader *in)
{
    struct attempt *a = &party->c->attempt;
    int is_vote = kind == STEP_PREPARE || kind == STEP_STAGE;
    uint64_t floor_ms;

    if (kind == STEP_RESERVE && a->reserved_ns == 0) {
        a->reserved_ns = kvs_mono_ns(party->c->route.svc->host);
    }
    if (kind == STEP_LOOK) {
        look_take((struct look *)party, in);
    }
    if (is_vote) {
        votes_take(party, in);
    }
    if (is_vote || kind == STEP_READ) {
        party_results_take(party, in);
    }
    if (kind == STEP_STAGE) {
        values_take(party, in);
    }
    if (is_vote) {
        floor_ms = kvs_read_u64(in);
        a->floor_ms = floor_ms > a->floor_ms ? floor_ms : a->floor_ms;
    }
}

int party_answered(struct party *party, enum step_kind kind, int rc)
{
    struct coordinator *c = party->c;
    struct kvs_reader in = {0};
    int reply = reply_open(&party->message, rc, &in);
    struct failure failure;

    kvs_charge(c->route.req);
    if (reply == REPLY_DONE) {
        done_take(party, kind, &in);
    } else if (reply == REPLY_FAILED) {
        failure = failure_take(&in);
        in.failed |= failure.index >= party->count;
        if (!in.failed) {
            trouble_fail(c, party, failure);
        }
    } else if (reply < 0) {
        trouble_relay(c, &party->message.call, rc);
    } else {
        c->attempt.has_rival |= reply == REPLY_NO && in.rest.len > 0;
        trouble_note(c, reply == REPLY_NO ? TROUBLE_COLLISION : TROUBLE_STALE);
    }
    if (in.failed && c->attempt.trouble == TROUBLE_NONE) {
        trouble_code(c, KVS_EPEER);
    }
    return reply == REPLY_DONE && !in.failed;
}

void results_join(const struct coordinator *c, struct kvs_buf *b)
{
    size_t size = 1;

    for (uint32_t i = 0; i < c->b->count; i++) {
        size += c->attempt.results[i].len + KVS_VARINT_SIZE_MAX;
    }
    (void)kvs_buf_reserve(b, size);
    kvs_buf_u8(b, RESPONSE_RESULTS);
    for (uint32_t i = 0; i < c->b->count; i++) {
        kvs_buf_sized(b, c->attempt.results[i]);
    }
}
