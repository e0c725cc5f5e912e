/* SPDX-License-Identifier: MIT
 *
 * Takes a single write, a batch or a transaction from its handler to its partitions; see writes.h.
 *
 *   1. Ask. A retry may follow an attempt that went to another table with the same name (N4).
 *   2. Claim. The partition to which the idempotency key hashes, its *recorder*, notes which
 *      request has used the key. So a different request with that key is refused, wherever it goes.
 *   3. Send the request to its partitions.
 *
 * The first two steps are for requests with an idempotency key. A request that is forwarded as a
 * whole takes them on the server that executes it. */
#include "api/batch/batch.h"

#define SEVERAL UINT32_MAX

struct start {
    struct route to_recorder; /* must be first; it has the service and the request */
    struct write_batch claim;
    struct idempotency id;
    uint32_t partition; /* the one to which the request goes, or SEVERAL */
    /* Only one of these is set. */
    struct route *route;
    struct batch_request *batch;
};

uint64_t former_hash(const void *request)
{
    const struct kvs_request *req = request;

    return kvs_hash64(req->body, kvs_hash64(req->target, req->verb));
}

void idempotency_attach(const struct idempotency *id, const struct kvs_request *req,
                        struct write_batch *wb)
{
    wb->idempotency_key = id->key;
    wb->idempotency_hash = id->hash;
    wb->former_hash = id->former_hash;
    wb->former_arg = req;
}

static int is_led_here(const struct storage *s, const struct table *t, uint32_t partition)
{
    return owner_of(map_routing(loop_here(s)), t, partition) == OWNER_HERE;
}

static void start_send(const struct start *st, const struct table *t)
{
    if (st->batch != NULL) {
        batch_send(st->batch);
    } else {
        route_partition(st->route, t, st->partition);
    }
}

static void on_claimed(struct write_batch *wb, int rc)
{
    const struct start *st = KVS_CONTAINER_OF(wb, struct start, claim);
    const struct route *r = &st->to_recorder;
    const struct table *t = NULL;

    if (rc == 0 && part_here(r->svc, r->table_id, r->partition, &t) == NULL) {
        rc = part_missing(r->svc, r->first_id);
    }
    if (rc != 0) { /* a claim changes no item, so this attempt has had no effect */
        if (st->route != NULL) {
            answer_headers(r->svc, r->req, st->partition);
        }
        answer_write_failed(r->svc, r->req, rc, 0);
        return;
    }
    if (t->naming != r->naming) { /* N5 */
        answer_no_leader(r->svc, r->req, RENAMED);
        return;
    }
    start_send(st, t);
}

static void claim_run(struct route *r, const struct table *t, struct partition *p)
{
    struct start *st = (struct start *)r;
    int rc;

    (void)t;
    st->claim =
        (struct write_batch){.acks = 1, .claim = 1, .arena = &r->req->arena, .cb = on_claimed};
    idempotency_attach(&st->id, r->req, &st->claim);
    rc = partition_write(p, &st->claim);
    if (rc != 0) {
        on_claimed(&st->claim, rc);
    }
}

/* A serial key is unique without a claim. No claim goes to another server, and none is needed if
 * the recorder executes the whole request. */
static void start_claim(void *start, const struct table *t)
{
    struct start *st = start;
    uint32_t recorder;

    if (serial_key_of(st->id.key).is_serial) {
        start_send(st, t);
        return;
    }
    recorder = table_partition(t, st->id.key);
    if (recorder == st->partition || !is_led_here(st->to_recorder.svc, t, recorder)) {
        start_send(st, t);
        return;
    }
    route_here(&st->to_recorder, t, recorder);
}

static struct start *start_new(struct storage *s, struct kvs_request *req,
                               const struct idempotency *id, uint32_t partition)
{
    struct start *st = kvs_arena_xcalloc(&req->arena, sizeof *st);

    KVS_ASSERT(s->host, id->key.ptr != NULL);
    st->to_recorder = (struct route){.svc = s, .req = req, .run = claim_run};
    st->id = *id;
    st->partition = partition;
    return st;
}

void start_routed(struct route *r, const struct table *t, const struct idempotency *id,
                  struct kvs_slice placing_key)
{
    uint32_t partition = table_partition(t, placing_key);
    struct inquiry *q;
    struct start *st;

    if (id->key.ptr == NULL || !is_led_here(r->svc, t, partition)) {
        route_partition(r, t, partition);
        return;
    }
    st = start_new(r->svc, r->req, id, partition);
    st->route = r;
    st->to_recorder.is_unnamed = r->is_unnamed;
    q = inquiry_new(r->svc, r->req, t, id->key);
    if (q == NULL) {
        start_claim(st, t);
        return;
    }
    inquiry_add_key(q, placing_key);
    inquiry_run(q, start_claim, st);
}

static int batch_writes(const struct batch_request *b)
{
    for (uint32_t i = 0; i < b->group_count; i++) {
        if (!b->groups[i]->wb.reads) {
            return 1;
        }
    }
    return 0;
}

/* Whether it is one group of a batch that another server has started. */
static int batch_is_group(const struct batch_request *b)
{
    struct kvs_request *req = b->req;

    return req->forwarded && req->param != NULL && req->param(req, NAMING_ARG, 0).ptr != NULL;
}

void start_batch(struct batch_request *b, const struct table *t)
{
    struct inquiry *q;
    struct start *st;

    if (b->id.key.ptr == NULL || !batch_writes(b) || batch_is_group(b)) {
        batch_send(b);
        return;
    }
    st = start_new(b->svc, b->req, &b->id, b->group_count == 1 ? b->groups[0]->partition : SEVERAL);
    st->batch = b;
    q = inquiry_new(b->svc, b->req, t, b->id.key);
    if (q == NULL) {
        start_claim(st, t);
        return;
    }
    for (const struct operation *o = b->ops; o < b->ops + b->count; o++) {
        if (o->wrong == NULL && o->op.kind != WRITE_GET) {
            inquiry_add_key(q, placing_key(&o->op));
        }
    }
    inquiry_run(q, start_claim, st);
}
