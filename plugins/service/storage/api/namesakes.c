/* SPDX-License-Identifier: MIT
 *
 * N4: before a write with an idempotency key runs, asks the tables that have recently had the same
 * name whether they know that key; see api.h and ../renaming.md.
 *
 * Each question is a call of answers.find to this process, which routes it like any request. */
#include <stdio.h>

#include "api/api.h"
#include "kvs/hashing.h"

#define SKEW_MS 60000u /* the time of a renaming comes from another server */
#define ASK_MS  10000u
#define DIVIDED ".split." /* in the keys of the requests into which the C client divides a batch */

struct namesake {
    struct namesake *next;
    const struct table *table; /* valid until inquiry_run returns */
    uint8_t *is_asked;         /* by partition */
};

struct inquiry {
    struct gather gather;
    struct kvs_request *req;
    struct kvs_slice key, name;
    struct namesake *namesakes;
    uint64_t naming;
    uint32_t table_id, is_known;
    const char *silent; /* the name of a table that has not answered; or NULL */
    void (*then)(void *arg, const struct table *t);
    void *arg;
};

struct question {
    struct kvs_call call; /* must be first */
    struct inquiry *inquiry;
    struct kvs_call_arg args[FIND_OF + 1];
};

/* ---- asking ---------------------------------------------------------------------------------- */

/* R24: until it has joined the cluster, a server may not know that its clock is ahead. */
static int is_recent(const struct storage *s, uint64_t renamed_ms)
{
    return renamed_ms != 0 &&
           (kvs_now_ms(s->host) < renamed_ms + s->conf->idempotency_window_ms + SKEW_MS ||
            !loop_here(s)->has_joined);
}

struct inquiry *inquiry_new(struct storage *s, struct kvs_request *req, const struct table *t,
                            struct kvs_slice key)
{
    const struct map *m = loop_here(s)->map;
    struct inquiry *q;

    if (key.ptr == NULL || !is_recent(s, t->namesake_ms) || m == NULL) {
        return NULL;
    }
    q = kvs_arena_xcalloc(&req->arena, sizeof *q);
    *q = (struct inquiry){
        .gather.svc = s, .req = req, .key = key, .naming = t->naming, .table_id = t->id};
    q->name = kvs_slice_str(kvs_arena_xstrdup(&req->arena, kvs_slice_str(t->name)));
    for (uint32_t i = 0; i < m->table_count; i++) {
        const struct table *other = m->tables[i];

        if (other->first_id != t->first_id && other != m->successor &&
            is_recent(s, table_named_until(other, t->name))) {
            struct namesake *n = kvs_arena_xcalloc(&req->arena, sizeof *n);

            *n = (struct namesake){q->namesakes, other,
                                   kvs_arena_xcalloc(&req->arena, other->partition_count)};
            q->namesakes = n;
        }
    }
    return q;
}

void inquiry_add_key(struct inquiry *q, struct kvs_slice key)
{
    for (struct namesake *n = q->namesakes; n != NULL; n = n->next) {
        n->is_asked[table_partition(n->table, key)] = 1;
    }
}

void inquiry_add_place(struct inquiry *q, uint64_t partition, uint64_t of)
{
    for (struct namesake *n = q->namesakes; n != NULL; n = n->next) {
        n->is_asked[partition * n->table->partition_count / of] = 1;
    }
}

static void conclude(struct gather *g)
{
    struct inquiry *q = KVS_CONTAINER_OF(g, struct inquiry, gather);
    struct kvs_request *req = q->req;
    const struct table *t = map_table_by_name(loop_here(g->svc)->map, q->name);

    if (q->is_known) {
        answer_replaced(g->svc, req, q->name);
    } else if (t == NULL || t->naming != q->naming) {
        answer_no_leader(g->svc, req, RENAMED);
    } else if (t->id != q->table_id) {
        answer_no_leader(g->svc, req, "the table was split");
    } else if (q->silent != NULL) {
        answer_no_leader(g->svc, req,
                         kvs_arena_xprintf(&req->arena,
                                           "table '%s' had this name until recently, and does not "
                                           "tell whether this is a retry: start its servers, or "
                                           "delete it",
                                           q->silent));
    } else {
        q->then(q->arg, t);
    }
}

static void on_answer(struct kvs_call *call, int rc)
{
    struct inquiry *q = ((struct question *)call)->inquiry;

    q->is_known |= rc == 0 && call->status == 200;
    if (rc != 0 || (call->status != 200 && call->status != 204)) {
        q->silent = call->args[FIND_TABLE].value.ptr;
    }
    gather_answered(&q->gather);
}

static struct kvs_slice number_of(struct kvs_request *req, uint64_t n)
{
    return kvs_slice_str(render_number(&req->arena, n));
}

/* The C client ends the key of a request with ".ROOT.NUMBER.TRY", where TRY is the first with which
 * the key hashes to the root. Returns that of the first request for this partition of `t`, which
 * has run if any has; or the key of the inquiry, if that is of another form. */
static struct kvs_slice first_key(const struct inquiry *q, const struct table *t,
                                  uint32_t partition)
{
    const char *text = kvs_arena_xstrdup(&q->req->arena, q->key), *mark = strstr(text, DIVIDED);
    uint32_t root = table_root(t, partition);
    struct kvs_slice key = q->key;
    size_t size = q->key.len + 32;
    char *room = mark == NULL ? NULL : kvs_arena_xcalloc(&q->req->arena, size);

    for (uint32_t i = 0; room != NULL && i < BATCH_KEY_TRIES; i++) {
        key = kvs_slice(room, (size_t)snprintf(room, size, "%.*s" DIVIDED "%u.0.%x",
                                               (int)(mark - text), text, root, i));
        if (kvs_hash_bucket(key, t->seed, t->root_count) == root) {
            break;
        }
    }
    return key;
}

static void ask(struct inquiry *q, const struct table *t, uint32_t partition, struct kvs_slice key)
{
    const struct storage *s = q->gather.svc;
    struct kvs_request *req = q->req;
    struct question *one = kvs_arena_xcalloc(&req->arena, sizeof *one);

    *one = (struct question){
        .call = {.method = "answers.find",
                 .args = one->args,
                 .arg_count = KVS_ARRAY_COUNT(one->args),
                 .body = key,
                 .content_type = "application/octet-stream",
                 .timeout_ms = route_timeout_ms(s, req, ASK_MS),
                 .cb = on_answer},
        .inquiry = q,
        .args = {{"table", kvs_slice_str(kvs_arena_xstrdup(&req->arena, kvs_slice_str(t->name)))},
                 {NAMING_ARG, number_of(req, t->naming)},
                 {"partition", number_of(req, partition)},
                 {"of", number_of(req, t->partition_count)}}};
    gather_more(&q->gather);
    if (s->host->call(s->host->ctx, &one->call, NULL) != 0) {
        on_answer(&one->call, KVS_EUNREACHABLE);
    }
}

void inquiry_run(struct inquiry *q, void (*then)(void *arg, const struct table *t), void *arg)
{
    q->then = then;
    q->arg = arg;
    gather_begin(&q->gather, q->gather.svc, 0, conclude);
    for (const struct namesake *n = q->namesakes; n != NULL; n = n->next) {
        for (uint32_t i = 0; i < n->table->partition_count; i++) {
            struct kvs_slice first = n->is_asked[i] ? first_key(q, n->table, i) : q->key;

            if (n->is_asked[i]) {
                ask(q, n->table, i, q->key);
            }
            if (kvs_slice_cmp(first, q->key) != 0) {
                ask(q, n->table, i, first);
            }
        }
    }
    gather_answered(&q->gather);
}

void answer_replaced(struct storage *s, struct kvs_request *req, struct kvs_slice name)
{
    kvs_effect_possible(req);
    kvs_refuse(
        req, 410, "response_not_kept",
        "this request was not executed again: its first attempt went to the table that '%.*s' "
        "has replaced since. Read the data to see whether it is still needed",
        (int)name.len, name.ptr);
    kvs_complete(s->host, req);
}

/* ---- answering ------------------------------------------------------------------------------- */

/* The renaming has begun a new epoch, so a leader that knows what is committed has every response
 * that was given under the former name. It needs no lease for that. */
static void find_run(struct route *r, const struct table *t, struct partition *p)
{
    (void)t;
    if (!partition_knows_committed(p)) {
        answer_no_leader(r->svc, r->req, UNCONFIRMED);
        return;
    }
    r->req->response.status = partition_has_answered(p, r->req->body) ? 200 : 204;
    kvs_complete(r->svc->host, r->req);
}

void answers_find(void *self, struct kvs_request *req)
{
    struct storage *s = self;
    const struct table *t = route_table(s, req, FIND_MAP_VERSION);
    struct route *r;

    if (t == NULL) {
        return;
    }
    if (req->args[FIND_NAMING].u != t->naming || req->args[FIND_OF].u != t->partition_count ||
        req->args[FIND_PARTITION].u >= t->partition_count) {
        answer_no_leader(s, req, RENAMED);
        return;
    }
    r = kvs_arena_xcalloc(&req->arena, sizeof *r);
    *r = (struct route){.svc = s, .req = req, .run = find_run};
    route_partition(r, t, (uint32_t)req->args[FIND_PARTITION].u);
}
