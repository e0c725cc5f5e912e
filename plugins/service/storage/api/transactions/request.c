/* SPDX-License-Identifier: MIT
 *
 * Checks a transaction, and takes it to its home; see transactions.h. An atomic batch joins at
 * transaction_of_batch. */
#include "api/transactions/transactions.h"
#include "kvs/hashing.h"
#include "kvs/levels.h"

#define TRANSACTION_SEED 2u /* of its hash; those of batches are 0 and 1 */

/* ---- checks ---------------------------------------------------------------------------------- */

int refuse_operation(struct batch_request *b, uint32_t index, const char *detail)
{
    problem_at(b->req,
               &(struct kvs_problem){
                   .status = 400, .code = "malformed", .outcome = KVS_OUTCOME_NOT_APPLIED},
               detail, index, (struct version){0});
    kvs_complete(b->svc->host, b->req);
    return 1;
}

static int answer_invalid(struct batch_request *b)
{
    int may_write = (b->req->method->flags & KVS_METHOD_WRITE) != 0;

    for (uint32_t i = 0; i < b->count; i++) {
        if (b->ops[i].wrong != NULL) {
            return refuse_operation(b, i, b->ops[i].wrong);
        }
        if (!may_write && !op_only_reads(&b->ops[i].op)) {
            return refuse_operation(b, i,
                                    "a consistent read takes only gets, checks and queries: send a "
                                    "transaction with writes to POST /v1/transactions");
        }
    }
    return 0;
}

static int answer_forbidden(struct batch_request *b)
{
    struct kvs_request *req = b->req;

    for (const struct named_table *n = b->tables; n != NULL && req->tables != NULL; n = n->next) {
        if (!kvs_table_in(req->tables, n->name)) {
            kvs_problem(req,
                        &(struct kvs_problem){
                            .status = 403, .code = "forbidden", .role = kvs_role_name(req->access)},
                        "this token does not cover the table '%.*s'", (int)n->name.len,
                        n->name.ptr);
            kvs_complete(b->svc->host, req);
            return 1;
        }
    }
    return 0;
}

/* Whether one of its tables is missing or cannot be used, or has changed since it was parsed. */
static int answer_tables(struct batch_request *b)
{
    for (const struct named_table *n = b->tables; n != NULL; n = n->next) {
        const struct table *t = route_table_named(b->svc, b->req, n->name, TRANSACTION_MAP_VERSION);

        if (t == NULL) {
            return 1;
        }
        if (t->naming != n->naming) {
            transactions_commit(b->svc, b->req);
            return 1;
        }
    }
    return 0;
}

static const struct table *table_of(const struct batch_request *b, const struct operation *o)
{
    return map_table_by_name(loop_here(b->svc)->map, o->table->name);
}

/* Whether it has several partition keys or tables. */
static int is_dated(const struct batch_request *b)
{
    for (uint32_t i = 1; i < b->count; i++) {
        if (b->ops[i].table != b->ops[0].table ||
            !kvs_slice_eq(placing_key(&b->ops[i].op), placing_key(&b->ops[0].op))) {
            return 1;
        }
    }
    return 0;
}

/* Whether its items are in one partition by more than chance. */
static int stays_together(const struct batch_request *b, const struct table *t)
{
    if (b->tables->next != NULL || (t->partition_count > 1 && t->limits.slot_ranges == 0)) {
        return 0;
    }
    for (uint32_t i = 1; i < b->count && t->partition_count > 1; i++) {
        if (!keys_share_slot(placing_key(&b->ops[0].op), placing_key(&b->ops[i].op))) {
            return 0;
        }
    }
    return 1;
}

/* An atomic batch may also rely on the partitions that its keys have now, as it could before it
 * became a transaction. */
static int is_batch_of_one_partition(const struct batch_request *b, const struct table *t)
{
    uint32_t first;

    if (b->names_tables) {
        return 0;
    }
    first = table_partition(t, placing_key(&b->ops[0].op));
    for (uint32_t i = 1; i < b->count; i++) {
        if (table_partition(t, placing_key(&b->ops[i].op)) != first) {
            return 0;
        }
    }
    return 1;
}

/* All commands of a Redis database would have to wait for each intent, and a table that syncs later
 * could lose its part of a transaction. */
static int answer_unsupported(struct batch_request *b)
{
    for (const struct named_table *n = b->tables; n != NULL; n = n->next) {
        const struct table *t = map_table_by_name(loop_here(b->svc)->map, n->name);
        int is_of_redis = t->limits.is_database || t->limits.slot_ranges != 0;

        if ((is_of_redis || t->limits.syncs_later) && !stays_together(b, t) &&
            !is_batch_of_one_partition(b, t)) {
            kvs_refuse(b->req, 501, "not_supported",
                       is_of_redis ? "table '%s' is a Redis database, so a transaction must stay "
                                     "within one of its slots"
                                   : "table '%s' has durability: interval, so a transaction must "
                                     "stay within one of its partition keys, or the table needs "
                                     "another durability",
                       t->name);
            kvs_complete(b->svc->host, b->req);
            return 1;
        }
    }
    return 0;
}

/* U9: the writes of a transaction with a query go into intents, which Redis commands would wait
 * for. */
static int answer_unstageable(const struct coordinator *c)
{
    struct batch_request *b = c->b;

    for (uint32_t i = 0; c->query_count > 0 && !c->only_reads && i < b->count; i++) {
        const struct table *t = table_of(b, &b->ops[i]);

        if (t->limits.is_database || t->limits.slot_ranges != 0) {
            kvs_refuse(b->req, 501, "not_supported",
                       "table '%s' is a Redis database, so a transaction that uses it cannot both "
                       "query and write",
                       t->name);
            kvs_complete(b->svc->host, b->req);
            return 1;
        }
    }
    return 0;
}

static int answer_unfit(struct batch_request *b, int is_dated)
{
    const struct table *t = NULL;

    for (struct operation *o = b->ops; o < b->ops + b->count; o++) {
        t = o > b->ops && o->table == o[-1].table ? t : table_of(b, o);
        if (!o->is_query && answer_barred(b->svc, b->req, t, &o->op)) {
            return 1;
        }
    }
    return is_dated && answer_unsupported(b);
}

/* ---- the way to the home --------------------------------------------------------------------- */

static void on_arrival(struct route *r, const struct table *t, struct partition *p)
{
    (void)t;
    (void)p;
    coordinator_run((struct coordinator *)r);
}

static struct coordinator *coordinator_new(struct batch_request *b)
{
    struct coordinator *c = kvs_arena_xcalloc(&b->req->arena, sizeof *c);

    c->route = (struct route){.svc = b->svc, .req = b->req, .is_unnamed = 1, .run = on_arrival};
    c->b = b;
    while (c->first + 1 < b->count && b->ops[c->first].is_query) {
        c->first++;
    }
    c->name = (struct request_name){b->id.key, b->id.hash, placing_key(&b->ops[c->first].op)};
    c->only_reads = 1;
    for (uint32_t i = 0; i < b->count; i++) {
        c->only_reads &= (uint32_t)op_only_reads(&b->ops[i].op);
    }
    return c;
}

/* `t` is the table of the home. */
static void coordinator_begin(struct coordinator *c, const struct table *t)
{
    if (!queries_read(c) || answer_unstageable(c)) {
        return;
    }
    c->is_dated = (uint32_t)is_dated(c->b);
    if (answer_unfit(c->b, c->is_dated && !c->only_reads)) {
        return;
    }
    if (c->only_reads) {
        coordinator_run(c);
        return;
    }
    start_routed(&c->route, t, &c->b->id, c->name.home_key);
}

void transaction_of_batch(struct batch_request *b, const struct table *t)
{
    b->tables = kvs_arena_xcalloc(&b->req->arena, sizeof *b->tables);
    b->tables->name = kvs_slice_str(kvs_arena_xstrdup(&b->req->arena, kvs_slice_str(t->name)));
    b->tables->naming = t->naming;
    for (uint32_t i = 0; i < b->count; i++) {
        b->ops[i].table = b->tables;
    }
    coordinator_begin(coordinator_new(b), t);
}

/* ---- POST /v1/transactions ------------------------------------------------------------------- */

/* A consistent read lacks some of the parameters. */
static struct kvs_arg arg_of(const struct kvs_request *req, uint32_t i)
{
    return i < req->method->param_count ? req->args[i] : (struct kvs_arg){0};
}

static void transaction_go(struct batch_request *b)
{
    struct kvs_request *req = b->req;
    struct kvs_slice key = arg_of(req, TRANSACTION_IDEMPOTENCY_KEY).text;
    struct kvs_slice reservation = arg_of(req, TRANSACTION_RESERVATION).text;
    struct kvs_arg acks = arg_of(req, TRANSACTION_ACKS);
    const struct table *t;
    struct coordinator *c;

    if (key.ptr != NULL) {
        b->id = (struct idempotency){.key = key, .hash = batch_hash(b, TRANSACTION_SEED)};
    }
    c = coordinator_new(b);
    t = table_of(b, &b->ops[c->first]);
    b->acks = acks.text.ptr != NULL ? (uint32_t)acks.u : t->acks;
    c->reservation = reservation.ptr == NULL ? 0 : kvs_hash64(reservation, 0) | 1;
    c->is_reserved = reservation.ptr != NULL;
    c->keep_ms = (uint32_t)arg_of(req, TRANSACTION_RESERVE).u;
    c->positions = (enum positions)arg_of(req, TRANSACTION_POSITIONS).u;
    c->fails_if_busy =
        arg_of(req, TRANSACTION_IF_BUSY).u == IF_BUSY_FAIL && b->ops[0].op.kind == WRITE_CHECK;
    c->needs_no_versions = arg_of(req, TRANSACTION_VERSIONS).u == VERSIONS_OPTIONAL &&
                           loop_here(b->svc)->map->feature_level >= KVS_LEVEL_RIDERS;
    coordinator_begin(c, t);
}

static void read_on(struct kvs_task *task)
{
    struct batch_request *b = KVS_CONTAINER_OF(task, struct batch_request, later);
    const char *detail = NULL;
    int rc = batch_read(b, NULL, &detail);

    if (rc == KVS_EBUSY) {
        batch_later(b, read_on);
    } else if (rc != 0) {
        batch_refuse(b, rc, detail);
    } else if (b->count == 0) {
        response_give(b, kvs_slice((const char[]){RESPONSE_RESULTS}, 1));
        kvs_complete(b->svc->host, b->req);
    } else if (!answer_forbidden(b) && !answer_invalid(b) && !answer_tables(b)) {
        batch_count_tables(b);
        batch_count_items(b);
        transaction_go(b);
    }
}

void transactions_commit(void *self, struct kvs_request *req)
{
    struct batch_request *b;

    if (answer_without_map(self, req)) {
        return;
    }
    if (arg_of(req, TRANSACTION_RESERVE).u != 0 &&
        arg_of(req, TRANSACTION_RESERVATION).text.ptr == NULL) {
        answer_malformed(self, req,
                         "`reserve` needs `reservation`, an id with which the next transaction "
                         "uses the items");
        return;
    }
    b = kvs_arena_xcalloc(&req->arena, sizeof *b);
    b->svc = self;
    b->req = req;
    b->body = req->body;
    b->atomic = b->is_transaction = b->names_tables = 1;
    b->ndjson = (uint32_t)text_is_media(req->content_type, NDJSON);
    b->max_bytes = req->args[TRANSACTION_MAX_BYTES].u;
    read_on(&b->later);
}
