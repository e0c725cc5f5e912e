/* SPDX-License-Identifier: MIT
 *
 * Sorts the operations of a batch into one group for each partition; see batch.h.
 *
 * S7: a response is remembered by the places of its operations, and a split changes the groups. So
 * places count within the root, which a split does not change. A group that is not its whole root
 * is forwarded with a shape, which precedes the body. It has a digit for each place of the root,
 * the sum of the SHAPE_* that apply. */
#include <stdio.h>

#include "api/batch/batch.h"
#include "kvs/hashing.h"

#define SHAPE_ADD  1 /* the operation is an add; see write_batch.root */
#define SHAPE_OWN  2 /* it is in the body */
#define SHAPE_DONE 4 /* the first slice of the group begins after this place */

/* ---- places ---------------------------------------------------------------------------------- */

int shape_take(struct batch_request *b)
{
    struct kvs_request *req = b->req;
    struct kvs_slice size = req->forwarded && req->param != NULL
                                ? req->param(req, BATCH_SHAPE_ARG, 0)
                                : kvs_slice(NULL, 0);
    uint64_t len = 0;

    if (size.ptr != NULL && (kvs_u64_parse(size, &len) != 0 || len > req->body.len)) {
        return KVS_EINVAL;
    }
    b->shape = kvs_slice(req->body.ptr, len);
    b->body = len == 0 ? req->body : kvs_slice(req->body.ptr + len, req->body.len - len);
    return 0;
}

struct kvs_slice shape_of(struct group *g)
{
    const struct write_batch *wb = &g->wb;
    char *shape;

    if (wb->root.len == 0 || wb->root.len == wb->count) {
        return kvs_slice("", 0);
    }
    shape = kvs_arena_alloc(&g->arena, wb->root.len);
    for (size_t i = 0; shape != NULL && i < wb->root.len; i++) {
        shape[i] = (char)('0' + (wb->root.ptr[i] & SHAPE_ADD) + (i < wb->begin ? SHAPE_DONE : 0));
    }
    for (uint32_t i = 0; shape != NULL && i < wb->count; i++) {
        shape[wb->ops[i].place] |= SHAPE_OWN;
    }
    return kvs_slice(shape, wb->root.len);
}

/* The operations of a forwarded group have one root, and the places that its shape says. */
static int places_read(struct batch_request *b, const struct table *t)
{
    uint32_t count = 0, begin = 0;

    for (uint32_t i = 0; i < b->shape.len; i++) {
        begin = count == 0 && (b->shape.ptr[i] & SHAPE_DONE) != 0 ? i + 1 : begin;
        if ((b->shape.ptr[i] & SHAPE_OWN) != 0) {
            if (count == b->count || i < begin) {
                return KVS_EINVAL;
            }
            b->ops[count].begin = begin;
            b->ops[count++].op.place = i;
        }
    }
    for (uint32_t i = 0; i < t->root_count; i++) {
        b->roots[i] = b->shape;
    }
    return count == b->count ? 0 : KVS_EINVAL;
}

static int places_count(struct batch_request *b, const struct table *t)
{
    char *kinds = kvs_arena_alloc(&b->req->arena, b->count + 1), *at = kinds;

    if (kinds == NULL) {
        return KVS_ENOMEM;
    }
    for (struct operation *o = b->ops; o < b->ops + b->count; o++) {
        if (o->wrong == NULL) {
            o->op.place = (uint32_t)b->roots[table_root(t, o->partition)].len++;
        }
    }
    for (uint32_t i = 0; i < t->root_count; i++) {
        b->roots[i].ptr = at;
        at += b->roots[i].len;
    }
    for (const struct operation *o = b->ops; o < b->ops + b->count; o++) {
        if (o->wrong == NULL) {
            kinds[b->roots[table_root(t, o->partition)].ptr - kinds + o->op.place] =
                o->op.kind == WRITE_ADD ? SHAPE_ADD : 0;
        }
    }
    return 0;
}

/* ---- groups ---------------------------------------------------------------------------------- */

/* `first` is its first operation. */
static void group_init(struct group *g, struct batch_request *b, const struct table *t,
                       const struct operation *first, struct write_op *ops)
{
    g->b = b;
    g->partition = first->partition;
    g->goes = 1;
    g->wb.ops = ops;
    g->wb.atomic = b->atomic;
    g->wb.acks = b->acks;
    g->wb.reads = 1; /* cleared if the group has a write */
    g->wb.arena = &g->arena;
    g->wb.room = &b->room;
    g->wb.node_room = &b->svc->gets_room;
    g->wb.reserved_bytes = &b->reserved_bytes;
    if (b->roots != NULL) {
        idempotency_attach(&b->id, b->req, &g->wb);
        g->wb.root = b->roots[table_root(t, g->partition)];
        g->wb.begin = g->place = first->begin;
    }
    kvs_arena_init(&g->arena, b->svc->host, NULL, 0);
}

static void group_add(struct group *g, struct operation *o)
{
    o->group = g;
    o->position = g->wb.count++;
    g->wb.reads &= o->op.kind == WRITE_GET;
    g->wb.ops[o->position] = o->op;
    g->size += operation_size(&o->op);
}

/* The memory for new groups. It is allocated first, so that sorting cannot fail. */
struct sorting {
    struct bin {
        uint32_t count, at; /* its operations, and where they begin in `ops` */
        struct group *group;
    } * bins; /* [partition_count] */
    struct write_op *ops;
    struct group *groups;
    struct group **list; /* for the present groups and these */
};

/* Whether the operation has not been executed, and will be in a new group. */
static int is_loose(const struct operation *o)
{
    return o->wrong == NULL && (o->group == NULL || o->group->goes ||
                                (o->group->is_cut && o->position >= o->group->given));
}

static int sorting_begin(struct batch_request *b, const struct table *t, struct sorting *s)
{
    struct kvs_arena *arena = &b->req->arena;
    uint32_t count = 0, groups = 0;

    s->bins = kvs_arena_calloc(arena, t->partition_count * sizeof *s->bins);
    if (s->bins == NULL) {
        return KVS_ENOMEM;
    }
    for (const struct operation *o = b->ops; o < b->ops + b->count; o++) {
        if (is_loose(o)) {
            groups += s->bins[o->partition].count++ == 0;
        }
    }
    for (uint32_t i = 0; i < t->partition_count; i++) {
        s->bins[i].at = count;
        count += s->bins[i].count;
    }
    s->ops = batch_alloc(b, (count + 1) * sizeof *s->ops);
    s->groups = kvs_arena_calloc(arena, (groups + 1) * sizeof *s->groups);
    s->list = kvs_arena_alloc(arena, (b->group_count + groups + 1) * sizeof(struct group *));
    return s->ops == NULL || s->groups == NULL || s->list == NULL ? KVS_ENOMEM : 0;
}

/* A counting sort, which keeps the order of the operations. The new groups follow the first `kept`
 * of s->list. */
static void sorting_end(struct batch_request *b, const struct table *t, const struct sorting *s,
                        uint32_t kept)
{
    b->groups = s->list;
    b->group_count = kept;
    for (uint32_t i = 0; i < t->partition_count; i++) {
        if (s->bins[i].count > 0) {
            s->bins[i].group = &s->groups[b->group_count - kept];
            b->groups[b->group_count++] = s->bins[i].group;
        }
    }
    for (struct operation *o = b->ops; o < b->ops + b->count; o++) {
        if (o->wrong == NULL && o->group == NULL) {
            const struct bin *bin = &s->bins[o->partition];

            if (bin->group->b == NULL) {
                group_init(bin->group, b, t, o, &s->ops[bin->at]);
            }
            group_add(bin->group, o);
        }
    }
}

int groups_make(struct batch_request *b, const struct table *t)
{
    struct kvs_arena *arena = &b->req->arena;
    struct sorting s;
    int rc = 0;

    b->loops = kvs_arena_calloc(arena, b->svc->host->loop_count * sizeof *b->loops);
    for (uint32_t i = 0; b->loops != NULL && i < b->svc->host->loop_count; i++) {
        b->loops[i].results.use = KVS_FOR_OUTPUT;
    }
    if (kvs_arg_given(b->req, BATCH_IDEMPOTENCY_KEY)) {
        b->roots = kvs_arena_calloc(arena, t->root_count * sizeof *b->roots);
        rc = b->roots == NULL   ? KVS_ENOMEM
             : b->shape.len > 0 ? places_read(b, t)
                                : places_count(b, t);
    }
    rc = rc != 0 ? rc : rewrites_link(b);
    rc = rc != 0 ? rc : b->loops == NULL ? KVS_ENOMEM : sorting_begin(b, t, &s);
    if (rc == 0) {
        sorting_end(b, t, &s, 0);
    }
    return rc;
}

/* ---- further attempts ------------------------------------------------------------------------ */

/* Returns the memory that was reserved for the value of a get. */
static void room_give(struct batch_request *b, const struct operation *o)
{
    int64_t n = (int64_t)o->group->wb.ops[o->position].got.value.len;

    (void)atomic_fetch_add_explicit(&b->room, n, memory_order_relaxed);
    (void)atomic_fetch_add_explicit(&b->svc->gets_room, n, memory_order_relaxed);
}

void groups_renew(struct batch_request *b)
{
    for (const struct operation *o = b->ops; o < b->ops + b->count; o++) {
        if (o->group != NULL && o->group->goes) {
            room_give(b, o);
            o->group->wb.ops[o->position] = o->op;
        }
    }
    for (uint32_t i = 0; i < b->group_count; i++) {
        struct group *g = b->groups[i];

        if (g->goes) {
            g->given = g->slices = g->undecided = g->anew = 0;
            g->place = g->wb.begin;
            g->away.call.peer = NULL;
            g->rc = 0;
            g->wb.held_detail = NULL; /* it is in the arena */
            kvs_arena_fini(&g->arena);
            kvs_arena_init(&g->arena, b->svc->host, NULL, 0);
        }
    }
}

int groups_remake(struct batch_request *b, const struct table *t)
{
    struct sorting s;
    uint32_t kept = 0;

    for (struct operation *o = b->ops; o < b->ops + b->count; o++) {
        if (is_loose(o)) {
            o->partition = table_partition(t, placing_key(&o->op));
        }
    }
    if (sorting_begin(b, t, &s) != 0) {
        return KVS_ENOMEM;
    }
    for (struct operation *o = b->ops; o < b->ops + b->count; o++) {
        if (is_loose(o)) {
            room_give(b, o);
            o->begin = o->group->goes ? o->group->wb.begin : o->group->place;
            o->group = NULL;
        }
    }
    for (uint32_t i = 0; i < b->group_count; i++) {
        struct group *g = b->groups[i];

        if (g->goes) {
            kvs_arena_fini(&g->arena);
            continue;
        }
        g->wb.count = g->is_cut ? g->given : g->wb.count;
        g->is_cut = 0;
        s.list[kept++] = g;
    }
    b->table_id = t->id;
    sorting_end(b, t, &s, kept);
    return 0;
}

void groups_fini(struct batch_request *b)
{
    int64_t left = atomic_exchange_explicit(&b->room, (int64_t)b->max_bytes, memory_order_relaxed);

    (void)atomic_fetch_add_explicit(&b->svc->gets_room, (int64_t)b->max_bytes - left,
                                    memory_order_relaxed);
    for (uint32_t i = 0; i < b->group_count; i++) {
        kvs_arena_fini(&b->groups[i]->arena);
    }
    for (uint32_t i = 0; i < b->svc->host->loop_count; i++) {
        kvs_reserve_anyway(b->svc->host, &b->loops[i].results, 0);
    }
    atomic_store_explicit(&b->reserved_bytes, 0, memory_order_relaxed);
}
