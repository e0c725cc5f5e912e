/* SPDX-License-Identifier: MIT
 *
 * Batches: many operations in one request, as a JSON array or as one JSON object per line (NDJSON).
 *
 *   1. Every operation is parsed and validated; an invalid one gets a result and is not executed.
 *   2. Operations are grouped by partition, keeping their order. After writes/start.c has dealt
 *      with the idempotency key, each group is sent to its loop. There the engine writes it in one
 *      go, or in slices: one in each round of the loop.
 *   3. Groups whose partition has no leader are sent again for about a second (route.c).
 *   4. After the last group has finished, the response lists the results in the order of the
 *      request. */
#include <inttypes.h>

#include "api/batch/batch.h"
#include "features/procedures/procedures.h"

static void on_later(struct kvs_task *task)
{
    struct batch_request *b = KVS_CONTAINER_OF(task, struct batch_request, later);

    kvs_charge(b->req);
    b->go_on(task);
}

void batch_later(struct batch_request *b, void (*run)(struct kvs_task *task))
{
    const struct kvs_host *host = b->svc->host;

    b->go_on = run;
    b->later.run = on_later;
    kvs_post(host, host->loop_current(host->ctx), &b->later);
}

static void groups_again(struct storage *s, struct kvs_request *req);

static int comes_again(const struct group *g)
{
    return g->rc == KVS_EUNREACHABLE || g->rc == KVS_ECONFLICT || g->undecided;
}

/* A forwarded request is not handed back once a part of it was executed. */
static int waits_for_thaw(struct batch_request *b)
{
    return (b->has_begun || !b->req->forwarded) && route_wait_frozen(b->svc, b->req, groups_again);
}

static void finish(struct gather *gathered)
{
    struct batch_request *b = KVS_CONTAINER_OF(gathered, struct batch_request, gather);
    uint32_t turned_back = 0;

    kvs_charge(b->req);
    for (uint32_t i = 0; i < b->group_count; i++) {
        const struct group *g = b->groups[i];

        turned_back += comes_again(g) || g->is_cut;
        b->has_begun |= g->is_cut && !comes_again(g);
    }
    b->req->state = b;
    if (turned_back == 0 || !(waits_for_thaw(b) || route_wait(b->svc, b->req, groups_again))) {
        batch_answer(b);
    }
}

/* ---- on the loops ---------------------------------------------------------------------------- */

void group_done(struct group *g, int rc)
{
    g->rc = rc;
    gather_answered(&g->b->gather);
}

/* A part of a group that is written in one go. */
struct slice {
    struct write_batch wb;
    struct group *g;
    struct batch_loop *loop;
};

static void slice_end(struct group *g)
{
    const struct write_op *ops = g->wb.ops;
    uint32_t i = 1;

    if (--g->under_way > 0) {
        return;
    }
    while (i < g->wb.count && ops[i].failed == ops[0].failed) {
        i++;
    }
    group_done(g, i == g->wb.count ? ops[0].failed : 0);
}

static void slice_failed(struct slice *s, int rc)
{
    s->g->anew |= rc != 0;
    for (uint32_t i = 0; i < s->wb.count; i++) {
        s->wb.ops[i].failed = rc;
    }
}

static void on_written(struct write_batch *wb, int rc)
{
    struct slice *s = KVS_CONTAINER_OF(wb, struct slice, wb);

    for (uint32_t i = 0; i < wb->count; i++) {
        s->g->undecided |= wb->ops[i].result == WRITE_UNDECIDED;
        s->g->anew |= !wb->replayed && wb->ops[i].kind != WRITE_GET;
    }
    s->loop->patched_bytes -= (int64_t)wb->patched_bytes;
    if (s->loop->is_paused && s->loop->patched_bytes <= BATCH_PATCHED_MAX) {
        const struct kvs_host *host = s->g->b->svc->host;

        s->loop->is_paused = 0;
        kvs_post(host, host->loop_current(host->ctx), &s->loop->task);
    }
    slice_failed(s, rc);
    slice_end(s->g);
}

/* The engine remembers each slice under its own key: the client's key, a zero byte (which clients
 * cannot use) and the place of the slice (S7). A repeated request is divided in the same way, so it
 * finds the same keys. */
static int slice_key(struct group *g, struct kvs_slice *key)
{
    char *name;

    if (key->ptr == NULL || g->place == 0) {
        return 0;
    }
    name = kvs_arena_alloc(&g->arena, key->len + 1 + sizeof g->place);
    if (name == NULL) {
        return KVS_ENOMEM;
    }
    memcpy(name, key->ptr, key->len);
    name[key->len] = '\0';
    memcpy(name + key->len + 1, &g->place, sizeof g->place);
    *key = kvs_slice(name, key->len + 1 + sizeof g->place);
    return 0;
}

/* Whether the table is frozen, or was split, by the map of this loop. */
static int is_switching(const struct batch_request *b)
{
    const struct table *t = map_table_by_id(loop_here(b->svc)->map, b->table_id);

    return t == NULL || t->limits.is_frozen;
}

/* Like part_here. N5: a table that was renamed has no partitions for this request. */
static struct partition *part_for(const struct batch_request *b, uint32_t partition)
{
    const struct table *t;
    struct partition *p = part_here(b->svc, b->table_id, partition, &t);

    return p != NULL && t->naming == b->naming ? p : NULL;
}

enum progress { GROUP_ENDED, GROUP_GOES_ON, GROUP_LOOKS };

/* Writes the next slice of a group. `work` limits its size. After GROUP_LOOKS, l->task is run
 * later. */
static enum progress group_write(struct batch_loop *l, struct group *g, uint32_t *work)
{
    struct storage *svc = g->b->svc;
    struct slice *s = kvs_arena_xcalloc(&g->arena, sizeof *s);
    struct partition *p = part_for(g->b, g->partition);
    int rc;

    *s = (struct slice){g->wb, g, l};
    s->wb.ops += g->given;
    s->wb.count -= g->given;
    s->wb.begin = g->place;
    s->wb.work = work;
    s->wb.reservation = &l->results;
    s->wb.cb = on_written;
    rc = p == NULL ? part_missing(svc, g->b->first_id) : slice_key(g, &s->wb.idempotency_key);
    g->under_way += g->slices++ == 0 ? 2 : 1;
    if (rc == 0) {
        rc = write_uniquely(svc, map_table_by_id(loop_here(svc)->map, g->b->table_id), g->partition,
                            p, &s->wb, &l->search, &l->task);
    }
    if (rc == WRITE_MUST_LOOK) {
        g->under_way -= --g->slices == 0 ? 2 : 1;
        admit_end(svc, &g->ticket);
        return GROUP_LOOKS;
    }
    if (rc != 0) { /* refused immediately, so neither this slice nor a later one was written */
        s->wb.count = g->wb.count - g->given;
        slice_failed(s, rc == KVS_ENOTLEADER ? KVS_EUNREACHABLE : rc);
        g->under_way--;
        g->is_cut = rc == KVS_ENOTLEADER && g->given > 0 && is_switching(g->b);
    } else {
        l->patched_bytes += (int64_t)s->wb.patched_bytes;
        g->given += s->wb.count;
        g->place = s->wb.end;
        if (g->given < g->wb.count) {
            return GROUP_GOES_ON;
        }
    }
    admit_end(svc, &g->ticket);
    slice_end(g);
    return GROUP_ENDED;
}

/* Whether the task is run again when it is its turn at the partition. */
static int must_wait(const struct batch_request *b, uint32_t partition, struct kvs_task *task)
{
    struct partition *p = part_for(b, partition);

    return p != NULL && partition_defer(p, task);
}

/* T7: whether the task is run again when no transaction has the items of the next slice. If that
 * takes too long, their operations fail. */
static int is_held(struct batch_loop *l, struct group *g, struct kvs_task *task)
{
    struct partition *p = part_for(l->b, g->partition);
    uint32_t left = g->wb.count - g->given;
    char room[HELD_DETAIL_SIZE];
    enum hold_turn turn;

    if (p == NULL) {
        return 0;
    }
    if (g->wb.reads && partition_has_holds(p)) {
        l->horizon = l->horizon != 0 ? l->horizon : horizon_now(l->b->svc->host);
        l->wait.horizon = l->horizon;
    }
    turn = (g->wb.reads ? partition_await_read : partition_await_write)(
        p, &l->wait, g->wb.ops + g->given,
        left < BATCH_SLICE_WORK || g->wb.atomic ? left : BATCH_SLICE_WORK, task);
    g->wb.horizon = l->wait.horizon;
    if (turn == TURN_MISSED) {
        g->wb.held_detail =
            kvs_arena_xstrdup(&g->arena, kvs_slice_str(held_detail(l->b->svc, &l->wait, room)));
        l->wait.horizon = 0;
    }
    return turn == TURN_LATER;
}

/* The size of the values says little about their entries in indexes, or about the results of
 * patches. So a group that was admitted asks again before each slice. */
static enum verdict slice_admit(struct batch_request *b, struct group *g, struct kvs_task *task)
{
    struct storage *s = b->svc;

    if (g->slices == 0 && b->verdict == WAIT) {
        g->wb.verdict = admit(s, &g->ticket, g->size, task);
        return g->wb.verdict;
    }
    if (g->slices == 0 && !g->ticket.is_woken) {
        g->wb.verdict = b->verdict;
    }
    if (g->ticket.is_woken || (g->size > 0 && g->wb.verdict == GRANTED &&
                               account_ask(&s->account, FOR_GROWTH, 0) != GRANTED)) {
        admit_end(s, &g->ticket);
        g->wb.verdict = admit(s, &g->ticket, BATCH_SLICE_SIZE, task);
    }
    return g->wb.verdict;
}

static void loop_arrives(struct kvs_task *task)
{
    struct batch_loop *l = KVS_CONTAINER_OF(task, struct batch_loop, task);
    const struct kvs_host *host = l->b->svc->host;
    struct group *g = l->groups, *next;
    uint32_t work = BATCH_SLICE_WORK;
    enum progress progress;

    kvs_charge(l->b->req);
    for (; g != NULL; g = next) {
        next = g->next; /* read this now: after this group, another loop may free it */
        l->groups = g;
        l->is_paused = l->patched_bytes > BATCH_PATCHED_MAX;
        if (l->is_paused || must_wait(l->b, g->partition, task)) {
            return;
        }
        if (work != 0 && (is_held(l, g, task) || slice_admit(l->b, g, task) == WAIT)) {
            return;
        }
        if (l->b->leaves_room && account_ask(&l->b->svc->account, FOR_RESTORE,
                                             g->slices == 0 ? g->size : 0) != GRANTED) {
            g->wb.verdict = REFUSED;
        }
        progress = work == 0 ? GROUP_GOES_ON : group_write(l, g, &work);
        if (progress == GROUP_GOES_ON) {
            kvs_post(host, host->loop_current(host->ctx), task);
        }
        if (progress != GROUP_ENDED) {
            return;
        }
    }
}

/* ---- sending --------------------------------------------------------------------------------- */

static struct kvs_task *groups_of(struct gather *g, uint32_t loop)
{
    struct batch_loop *l = &KVS_CONTAINER_OF(g, struct batch_request, gather)->loops[loop];

    return l->groups == NULL ? NULL : &l->task;
}

void batch_send(struct batch_request *b)
{
    uint32_t n = b->svc->host->loop_count, count = 0;
    uint64_t size = 0;

    KVS_ASSERT(b->svc->host, n > 0);
    for (uint32_t i = 0; i < n; i++) {
        b->loops[i] =
            (struct batch_loop){.b = b, .task.run = loop_arrives, .results = b->loops[i].results};
    }
    for (uint32_t i = b->group_count; i > 0; i--) {
        struct group *g = b->groups[i - 1];
        struct batch_loop *l = &b->loops[loop_of(b->svc, b->table_id, g->partition)];

        count += g->goes;
        if (g->goes && g->away.call.peer == NULL && g->rc == 0) {
            g->next = l->groups;
            l->groups = g;
            size += g->size;
        }
    }
    b->verdict = admit_together(b->svc, size);
    gather_begin(&b->gather, b->svc, count, finish);
    for (uint32_t i = 0; i < b->group_count; i++) {
        struct group *g = b->groups[i];

        if (g->goes && g->rc != 0) {
            group_done(g, g->rc);
        } else if (g->goes && g->away.call.peer != NULL) {
            group_send_away(g);
        }
    }
    gather_here(&b->gather, groups_of);
}

/* An atomic batch that does not run as a transaction must be one group. */
static int answer_scattered(struct batch_request *b)
{
    if (!b->atomic || b->group_count <= 1) {
        return 0;
    }
    groups_fini(b);
    kvs_refuse(b->req, 409, "conflict",
               "in a restore, the operations of an atomic batch must belong to one partition: give "
               "them the same partition_key");
    kvs_complete(b->svc->host, b->req);
    return 1;
}

uint64_t batch_hash(const struct batch_request *b, uint64_t seed)
{
    uint64_t hash = seed;

    for (uint32_t i = 0; i < b->count; i++) {
        hash = kvs_hash64(b->ops[i].text, hash);
    }
    return hash;
}

/* If another server has forwarded a part of a batch, it has also sent the hash of the whole batch,
 * which is used instead of the part's. */
static void identify(struct batch_request *b)
{
    struct kvs_slice key = kvs_arg(b->req, BATCH_IDEMPOTENCY_KEY), whole = {NULL, 0};

    if (key.ptr == NULL) {
        return;
    }
    if (b->req->forwarded && b->req->param != NULL) {
        whole = b->req->param(b->req, BATCH_HASH_ARG, 0);
    }
    b->id = (struct idempotency){key, batch_hash(b, b->atomic), former_hash};
    if (whole.ptr != NULL && kvs_u64_parse(whole, &b->id.hash) != 0) {
        b->id.hash = 0;
    }
}

/* Determines which groups other servers have to execute. If there is only one group, and another
 * server leads its partition, forwards the whole request and returns 1. So it does after handing a
 * request back to a server that does not know of a split yet. */
static int place_groups(struct batch_request *b, const struct table *t)
{
    struct storage *s = b->svc;
    const struct map *m = loop_here(s)->map;
    int stays = b->req->forwarded && !b->has_begun;

    if (stays && b->group_count > 1 && t->first_id != t->id) {
        groups_fini(b);
        kvs_postpone(b->req, status_no_leader(b->req), "no_leader", 0, "the table was split");
        kvs_complete(s->host, b->req);
        return 1;
    }
    for (uint32_t i = 0; i < b->group_count; i++) {
        struct group *g = b->groups[i];
        int owner = owner_of(m, t, g->partition);

        if (!g->goes || owner == OWNER_HERE) {
            continue;
        }
        if (owner == OWNER_NONE || stays || m->nodes[owner].peer[0] == '\0') {
            g->rc = KVS_EUNREACHABLE;
        } else if (b->group_count == 1) {
            groups_fini(b);
            return route_away(s, b->req, &m->nodes[owner]);
        } else {
            g->away.call.peer = away_peer(b->req, &m->nodes[owner]);
            g->rc = g->away.call.peer == NULL ? KVS_ENOMEM : 0;
        }
    }
    return 0;
}

/* N5: starts the request again with the table that has its name now, unless that would divide its
 * writes among two tables. */
static void leave_renamed(struct batch_request *b)
{
    uint32_t has_written = b->has_begun;

    for (uint32_t i = 0; i < b->group_count; i++) {
        const struct group *g = b->groups[i];

        has_written |= !g->wb.reads && g->rc != KVS_EUNREACHABLE && g->rc != KVS_ECONFLICT;
    }
    if (has_written) {
        batch_answer(b);
    } else {
        groups_fini(b);
        items_batch(b->svc, b->req);
    }
}

/* Sends the groups of a failed attempt again. Runs on the request's loop, after a newer map has
 * arrived. */
static void groups_again(struct storage *s, struct kvs_request *req)
{
    struct batch_request *b = req->state;
    const struct table *t = map_table_of_lineage(s->loops[req->loop].map, b->first_id);
    uint32_t is_cut = 0;

    if (s->loops[req->loop].ending) {
        batch_answer(b);
        return;
    }
    if (waits_for_thaw(b)) {
        return;
    }
    if (t != NULL && t->naming != b->naming) {
        leave_renamed(b);
        return;
    }
    for (uint32_t i = 0; i < b->group_count; i++) {
        b->groups[i]->goes = (uint32_t)comes_again(b->groups[i]);
        is_cut |= b->groups[i]->is_cut;
    }
    if (t != NULL && (t->id != b->table_id || is_cut)) {
        if (groups_remake(b, t) != 0) {
            batch_answer(b);
            return;
        }
        if (answer_scattered(b)) {
            return;
        }
    } else {
        groups_renew(b);
    }
    for (uint32_t i = 0; t == NULL && i < b->group_count; i++) {
        b->groups[i]->rc = b->groups[i]->goes ? KVS_ENOTFOUND : b->groups[i]->rc;
    }
    if (t == NULL || !place_groups(b, t)) {
        batch_send(b);
    }
}

void batch_refuse(struct batch_request *b, int rc, const char *detail)
{
    struct kvs_request *req = b->req;

    if (rc == KVS_EINVAL) {
        kvs_refuse(req, 400, "malformed", "%s", detail);
    } else if (rc == KVS_ETOOMANY) {
        kvs_problem(
            req,
            &(struct kvs_problem){.status = 413, .code = "too_large", .limit = batch_count_max(b)},
            "%s has at most %u operations", b->names_tables ? "a transaction" : "a batch",
            batch_count_max(b));
    } else if (rc == KVS_ENOTFOUND) {
        struct kvs_problem problem = write_problem(rc, 0, &detail);

        kvs_problem(req, &problem, "%s while reading the batch", detail);
    } else {
        kvs_problem_code(req, rc, "out of memory");
    }
    kvs_complete(b->svc->host, req);
}

void batch_begin_plain(struct batch_request *b, const struct table *t)
{
    int rc;

    if (t->id != b->table_id) {
        items_batch(b->svc, b->req); /* it was split */
        return;
    }
    for (struct operation *o = b->ops; o < b->ops + b->count; o++) {
        if (o->wrong == NULL && answer_barred(b->svc, b->req, t, &o->op)) {
            return;
        }
    }
    rc = groups_make(b, t);
    if (rc != 0) {
        batch_refuse(b, rc, "the shape does not match the operations");
        return;
    }
    if (answer_scattered(b)) {
        return;
    }
    if (!place_groups(b, t)) { /* returns 1 if the whole request was forwarded */
        start_batch(b, t);
    }
}

/* An atomic batch is refused as a whole if it has an invalid operation. */
static int answer_invalid(struct batch_request *b)
{
    for (uint32_t i = 0; b->atomic && i < b->count; i++) {
        if (b->ops[i].wrong != NULL) {
            kvs_refuse(b->req, 400, "malformed",
                       "operation %" PRIu32 ": %s. None of this atomic batch took effect", i + 1,
                       b->ops[i].wrong);
            kvs_complete(b->svc->host, b->req);
            return 1;
        }
    }
    return 0;
}

/* J14: items.read needs only the role viewer, so nothing but its gets may be executed. */
static int answer_not_a_read(struct batch_request *b, const struct table *t)
{
    if ((b->req->method->flags & KVS_METHOD_WRITE) != 0) {
        return 0;
    }
    for (uint32_t i = 0; i < b->count; i++) {
        if (!op_only_reads(&b->ops[i].op) && b->ops[i].op.kind != 0) {
            kvs_refuse(b->req, 400, "malformed",
                       "operation %" PRIu32
                       " is not a get: send a batch with writes to POST /v1/tables/%s/batch",
                       i + 1, t->name);
            kvs_complete(b->svc->host, b->req);
            return 1;
        }
    }
    return 0;
}

static void read_on(struct kvs_task *task);

static void read_some(struct batch_request *b, const struct table *t)
{
    const char *detail = NULL;
    int rc = batch_read(b, t, &detail);

    if (rc == KVS_EBUSY) {
        batch_later(b, read_on);
        return;
    }
    if (rc != 0) {
        batch_refuse(b, rc, detail);
        return;
    }
    if (answer_not_a_read(b, t) || answer_invalid(b)) {
        return;
    }
    identify(b);
    batch_count_items(b);
    if (b->is_transaction && b->count > 0) {
        transaction_of_batch(b, t);
    } else {
        batch_begin_plain(b, t);
    }
}

/* Parses the next slice of the body. Finds the table again, because the map may have changed since
 * the last slice. */
static void read_on(struct kvs_task *task)
{
    struct batch_request *b = KVS_CONTAINER_OF(task, struct batch_request, later);
    const struct table *t = map_table_by_id(b->svc->loops[b->req->loop].map, b->table_id);

    if (t == NULL && part_missing(b->svc, b->first_id) == KVS_ENOTFOUND) {
        batch_refuse(b, KVS_ENOTFOUND, NULL);
    } else if (t == NULL || t->naming != b->naming) {
        items_batch(b->svc, b->req); /* it was split or renamed */
    } else {
        read_some(b, t);
    }
}

void items_batch(void *self, struct kvs_request *req)
{
    struct storage *s = self;
    const struct table *t = route_table(s, req, BATCH_MAP_VERSION);
    struct batch_request *b;

    if (t == NULL) {
        return;
    }
    b = kvs_arena_xcalloc(&req->arena, sizeof *b);
    b->svc = s;
    b->req = req;
    b->table_id = t->id;
    b->first_id = t->first_id;
    b->naming = t->naming;
    b->leaves_room = t->limits.is_copy && !t->is_alone && loop_here(s)->map->table_count > 1;
    b->max_value_bytes = t->limits.max_value_bytes;
    b->ndjson = (uint32_t)text_is_media(req->content_type, NDJSON);
    b->is_lean = accepted_form(kvs_arg(req, BATCH_ACCEPT)) == ACCEPTS_LEAN;
    b->atomic = req->args[BATCH_ATOMIC].u != 0;
    b->is_transaction = b->atomic && !t->limits.is_copy;
    b->acks = kvs_arg_given(req, BATCH_ACKS) ? (uint32_t)req->args[BATCH_ACKS].u : t->acks;
    b->max_bytes = req->args[BATCH_MAX_BYTES].u;
    atomic_init(&b->room, (int64_t)b->max_bytes);
    if (shape_take(b) != 0) {
        batch_refuse(b, KVS_EINVAL, "the shape is longer than the body");
    } else {
        read_some(b, t);
    }
}
