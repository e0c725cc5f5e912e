/* SPDX-License-Identifier: MIT
 *
 * DELETE /v1/tables/{table}. A table may have the decisions of transactions that other tables have
 * applied only in part. So it is closed first, and deleted once the storage servers have no notes
 * that link it with another table (T16 in storage/transactions-backups.md).
 *
 * The request does all of that. If it is lost, whichever member leads reopens the table. */
#include <inttypes.h>

#include "metadata.h"

#define PATIENCE_MS 10000u
#define ORPHAN_MS   13000u /* by then, a request has had its last count */
#define MAPS_MS     2000u  /* for storage servers to learn of the closure */
#define LOOK_MS     4u     /* at first; the pauses grow */

enum { ARG_TABLE, ARG_ID, ARG_FORCE };

struct drop {
    uint32_t first_id;
    uint64_t closed; /* see meta_table */
    int has_links;   /* at the last count */
};

static metadata_fn drop_on_view, links_ask;

static const char *subject_of(struct kvs_request *req, const struct meta_table *t)
{
    return kvs_arena_xprintf(&req->arena, "table '%s'", t->name);
}

static json_t *reopening_of(const struct meta_table *t)
{
    return json_pack("{s:s, s:I, s:I}", "op", "table.reopen", "table", (json_int_t)t->id, "closed",
                     (json_int_t)t->closed);
}

void drop_tick(struct metadata *self)
{
    const struct meta_state *s = &self->view->state;
    uint64_t now_ms = kvs_now_ms(self->host);

    if (self->is_reopening || self->draining || state_is_set_back(s)) {
        return;
    }
    for (uint32_t k = 0; k < s->table_count; k++) {
        const struct meta_table *t = s->tables[k];

        if (t->closed != 0 &&
            (now_ms > t->closed_at + ORPHAN_MS || now_ms + ORPHAN_MS < t->closed_at)) {
            metadata_propose_own(self, reopening_of(t), &self->is_reopening);
            return;
        }
    }
}

/* ---- endings --------------------------------------------------------------------------------- */

static void reply_dropped(struct metadata *self, struct kvs_request *req)
{
    req->response.status = 204;
    metadata_complete(self, req);
}

static void dropped(struct metadata *self, struct kvs_request *req)
{
    tables_await_nodes(self, req, reply_dropped);
}

static void drop_propose(struct metadata *self, struct kvs_request *req, const struct meta_table *t,
                         uint64_t closed)
{
    metadata_propose_or(self, req,
                        json_pack("{s:s, s:s, s:o*}", "op", "table.drop", "name", t->name, "closed",
                                  closed == 0 ? NULL : json_integer((json_int_t)closed)),
                        subject_of(req, t), dropped, drop_on_view);
}

static void refuse_linked(struct metadata *self, struct kvs_request *req)
{
    const struct drop *d = req->state;

    kvs_effect_none(req);
    metadata_problem(self, req, 409, "conflict", 0,
                     "the table was not deleted, because %s unfinished transactions with other "
                     "tables. See kvsctl cluster status. With force=true, or --force in kvsctl, "
                     "those tables may keep only a part of such a transaction",
                     d->has_links ? "it has" : "partitions without a leader may have its");
}

static void refuse_needed(struct metadata *self, struct kvs_request *req)
{
    kvs_effect_none(req);
    metadata_problem(self, req, 409, "conflict", 0,
                     "the table was not deleted, because another one has just got its name, and "
                     "needs it to recognize retries. Wait until idempotency.window has passed, by "
                     "default ten minutes. With force=true, or --force in kvsctl, the retry of an "
                     "earlier write may be applied again");
}

/* ---- counting the links ---------------------------------------------------------------------- */

static uint64_t waited_ms(const struct metadata *self, const struct kvs_request *req)
{
    return (kvs_mono_ns(self->host) - req->start_ns) / NS_PER_MS;
}

/* Returns NULL if the closure has ended. The request has then started again. */
static const struct meta_table *closed_table(struct metadata *self, struct kvs_request *req)
{
    const struct drop *d = req->state;
    const struct meta_table *t = state_table_of(&self->view->state, d->first_id);

    if (t == NULL) {
        dropped(self, req); /* by another request */
    } else if (!self->leading || self->draining) {
        metadata_failed(self, req, KVS_ENOTLEADER);
    } else if (t->closed == 0 || t->closed != d->closed) {
        drop_on_view(self, req);
    } else {
        return t;
    }
    return NULL;
}

/* Whether all leaders of the table, or all those of the other tables, have counted. Either is
 * enough, since a link has a note at both ends. If one has changed meanwhile, two servers may have
 * counted the same partition. */
static int is_complete(const struct survey_plan *v, const struct meta_state *now)
{
    const struct meta_state *then = &v->census.state;
    uint64_t own = 0, others = 0;
    int is_own_sure = 0, are_others_sure = 1;

    for (uint32_t k = 0; k < now->table_count; k++) {
        const struct meta_table *t = now->tables[k];
        int is_sure = t->changed <= timing_at_most(then->version, v->links.version);

        if (t->id == v->wish.counted) {
            own = t->spec.partitions;
            is_own_sure = is_sure;
        } else if (!state_is_copy(t)) {
            others += t->spec.partitions;
            are_others_sure &= is_sure;
        }
    }
    return (is_own_sure && v->links.own == own) || (are_others_sure && v->links.others == others);
}

static int is_unlinked(const struct survey_plan *v, const struct kvs_request *req)
{
    const struct drop *d = req->state;

    if (v->rc != 0 || v->links.count > 0) {
        return 0;
    }
    /* A cluster without transactions can delete a table whose servers are gone. */
    if (!v->links.is_dated &&
        (v->links.version >= d->closed || waited_ms(v->self, req) > MAPS_MS)) {
        return 1;
    }
    return is_complete(v, &v->self->view->state);
}

static void links_judge(const struct survey_plan *v, struct kvs_request *req,
                        const struct meta_table *t)
{
    struct metadata *self = v->self;
    struct drop *d = req->state;
    uint64_t ms = waited_ms(self, req);

    d->has_links = v->links.count > 0;
    if (v->links.has_retries && req->args[ARG_FORCE].u == 0) { /* N4 */
        metadata_propose(self, req, reopening_of(t), subject_of(req, t), refuse_needed);
    } else if (is_unlinked(v, req)) {
        drop_propose(self, req, t, d->closed);
    } else if (ms < PATIENCE_MS) {
        metadata_wait(self, req, UINT64_MAX, timing_at_most(LOOK_MS + ms / 8, PATIENCE_MS - ms),
                      links_ask, links_ask);
    } else if (req->args[ARG_FORCE].u != 0) {
        KVS_LOG(self->host, KVS_LOG_WARN, "deletion_forced",
                "table=%s effect='other tables may keep a part of a transaction'", t->name);
        drop_propose(self, req, t, d->closed);
    } else {
        metadata_propose(self, req, reopening_of(t), subject_of(req, t), refuse_linked);
    }
}

static void links_counted(struct survey_plan *take_plan)
{
    const struct meta_table *t = closed_table(take_plan->self, take_plan->arg);

    if (t != NULL) {
        links_judge(take_plan, take_plan->arg, t);
    }
    survey_free(take_plan);
}

static void links_ask(struct metadata *self, struct kvs_request *req)
{
    const struct meta_table *t = closed_table(self, req);
    int rc;

    if (t == NULL) {
        return;
    }
    rc = survey_begin(self, &(struct wish){.repairs = -1, .is_restore = 1, .counted = t->id},
                      links_counted, req);
    if (rc != 0) {
        metadata_failed(self, req, rc);
    }
}

static void on_closed(struct metadata *self, struct kvs_request *req)
{
    struct drop *d = req->state;
    const struct meta_table *t = state_table_of(&self->view->state, d->first_id);

    d->closed = t == NULL ? 0 : t->closed;
    links_ask(self, req);
}

/* ---- the request ----------------------------------------------------------------------------- */

/* Tables do not know the ids between the splits of 0.6.0. */
static int has_had_id(const struct meta_state *s, const struct meta_table *t, uint64_t id)
{
    const struct meta_table *owner = state_table_of(s, id);

    return owner != NULL ? owner == t
                         : id >= state_first_id(t) && id <= t->id && t->rename_count == 0;
}

static void drop_begin(struct metadata *self, struct kvs_request *req, const struct meta_table *t)
{
    const struct meta_state *s = &self->view->state;
    struct drop *d;

    if (state_is_set_back(s)) { /* R23: it cannot be closed */
        drop_propose(self, req, t, 0);
        return;
    }
    d = kvs_arena_xcalloc(&req->arena, sizeof *d);
    d->first_id = state_first_id(t);
    req->state = d;
    metadata_propose_or(self, req,
                        json_pack("{s:s, s:I}", "op", "table.close", "table", (json_int_t)t->id),
                        subject_of(req, t), on_closed, drop_on_view);
}

static void drop_on_view(struct metadata *self, struct kvs_request *req)
{
    struct meta_table *t =
        rename_is_awaited(self, req, drop_on_view) ? NULL : tables_wanted(self, req);

    if (t != NULL && kvs_arg_given(req, ARG_ID) &&
        !has_had_id(&self->view->state, t, req->args[ARG_ID].u)) {
        metadata_problem(self, req, 404, "table_not_found", 0, "table '%s' has the id %" PRIu32,
                         t->name, t->id);
    } else if (t != NULL) {
        drop_begin(self, req, t);
    }
}

METADATA_HANDLER(tables_drop, NEED_LEADER, drop_on_view);
