/* SPDX-License-Identifier: MIT
 *
 * The response to a batch: a result for each operation, in the order of the request; see batch.h.
 */
#include <inttypes.h>

#include "api/batch/batch.h"
#include "features/transactions/steps.h"

static const struct kvs_mem_tag batch_memory = {"storage.client_batches"};

static const struct version NONE;

/* ---- results --------------------------------------------------------------------------------- */

/* Writes the error of an operation. `current` is the version that made a condition fail, or 0. */
static void render_problem(struct kvs_buf *out, struct kvs_arena *arena,
                           const struct kvs_problem *problem, const char *detail,
                           struct version current)
{
    struct kvs_slice text = kvs_problem_json(arena, problem, NULL, detail);

    kvs_buf_printf(out, "{\"status\":%" PRIu32, problem->status);
    render_version_member(out, current.epoch == EPOCH_UNKNOWN ? NONE : current);
    kvs_buf_append_str(out, ",\"problem\":");
    kvs_buf_append(out, text.ptr, text.len);
    out->failed |= text.ptr == NULL;
    kvs_buf_append_str(out, "}");
}

static void render_done(struct kvs_buf *out, const struct write_op *op)
{
    static const uint32_t STATUS[] = {[WRITE_CREATED] = 201,
                                      [WRITE_REPLACED] = 204,
                                      [WRITE_DELETED] = 204,
                                      [WRITE_TOUCHED] = 204,
                                      [WRITE_GOT] = 200};

    kvs_buf_append_str(out, "{\"status\":");
    kvs_json_u64(out, op->selected.ptr != NULL && op->result != WRITE_CREATED ? 200
                                                                              : STATUS[op->result]);
    render_version_member(out, op->result == WRITE_GOT ? op->got.version : op->version);
    if (op->result == WRITE_GOT && op->selected.ptr != NULL) {
        kvs_buf_append_str(out, ",\"item\":");
        render_selected(out, NULL, &op->got, op->selected);
    } else if (op->result == WRITE_GOT) {
        kvs_buf_append_str(out, ",\"item\":");
        render_item(out, NULL, &op->got, 1);
    } else if (op->expires_at_ms != 0 && op->result != WRITE_DELETED) {
        kvs_buf_printf(out, ",\"expires_at\":%" PRIu64, op->expires_at_ms);
    }
    if (op->kind == WRITE_ADD) {
        kvs_buf_printf(out, ",\"value\":\"%" PRId64 "\"", op->number);
    }
    if (op->kind == WRITE_PATCH && op->selected.ptr != NULL) {
        kvs_buf_append_str(out, ",\"json\":");
        kvs_buf_append(out, op->selected.ptr, op->selected.len);
    }
    kvs_buf_append_str(out, "}");
}

void result_render(struct kvs_buf *out, struct kvs_arena *arena, const struct write_op *op,
                   uint64_t limit)
{
    struct kvs_problem problem;
    const char *detail;

    if (op->result == WRITE_GOT && item_is_in_pieces(&op->got)) {
        render_problem(out, arena, &(struct kvs_problem){.status = 409, .code = "conflict"},
                       PIECES_REFUSAL, NONE);
    } else if (op->result >= WRITE_CREATED && op->result <= WRITE_GOT) {
        render_done(out, op);
    } else if (op->result == WRITE_CHECKED) {
        kvs_buf_append_str(out, "{\"status\":204}");
    } else {
        problem_of(op, limit, &problem, &detail);
        if (op->kind != WRITE_GET && op->result != WRITE_FORGOTTEN && op->result != WRITE_TRACED) {
            problem.outcome = KVS_OUTCOME_NOT_APPLIED;
        }
        render_problem(out, arena, &problem, detail, problem.status == 412 ? op->version : NONE);
    }
}

/* The error code of an operation, or 0. An error of the group applies to all of its operations. */
static int failure(const struct group *g, const struct write_op *op)
{
    return g->rc != 0 ? g->rc : op->failed;
}

/* Writes the result of a get in the lean form, and returns the value that it announces. */
static struct kvs_slice render_lean_get(struct kvs_buf *out, const struct write_op *op)
{
    struct kvs_slice value;

    kvs_buf_append_str(out, "{\"status\":200");
    render_version_member(out, op->got.version);
    value = render_lean_members(out, NULL, &op->got, op->selected, 1);
    kvs_buf_append_str(out, "}");
    return value;
}

static void render_result(struct batch_request *b, struct kvs_buf *out, struct operation *o)
{
    struct kvs_problem problem;
    const struct write_op *op;
    const struct group *g = o->group;
    const char *detail;

    if (g == NULL) {
        problem = (struct kvs_problem){
            .status = 400, .code = "malformed", .outcome = KVS_OUTCOME_NOT_APPLIED};
        render_problem(out, &b->req->arena, &problem, o->wrong, NONE);
        return;
    }
    op = &g->wb.ops[o->position];
    if (g->results != NULL) { /* from another server, which has updated its own metrics */
        const struct away_result *result = &g->results[o->position];

        kvs_buf_append(out, result->json.ptr, result->json.len);
        o->value = result->value;
    } else if (failure(g, op) != 0) {
        problem = write_problem(failure(g, op), 1, &detail);
        render_problem(out, &b->req->arena, &problem, detail, NONE);
    } else if (b->is_lean && op->result == WRITE_GOT && !item_is_in_pieces(&op->got)) {
        o->value = render_lean_get(out, op);
    } else {
        if (op->result == WRITE_BAD_INDEX) {
            figures_not_indexed(b->svc);
        }
        result_render(out, &b->req->arena, op,
                      op->result == WRITE_NO_ROOM ? b->max_bytes : b->max_value_bytes);
    }
}

/* The minimum size of the result of a get. */
static size_t least_size(const struct operation *o)
{
    const struct group *g = o->group;

    return g == NULL            ? 0
           : g->results != NULL ? g->results[o->position].json.len
                                : g->wb.ops[o->position].got.value.len;
}

/* Writes the result of one operation. If a get does not fit into the response, writes an error
 * instead: the engine has limited the size of the values, but they grow when they are converted to
 * JSON. J16: a value that the batch has overwritten is written anyway. */
static void render_one(struct batch_request *b, struct kvs_buf *out, struct operation *o)
{
    static const struct write_op NO_ROOM = {.kind = WRITE_GET, .result = WRITE_NO_ROOM};
    int must_fit = o->op.kind == WRITE_GET && o->op.unread == NULL;
    size_t len = out->len;

    if (!must_fit || len + b->values_bytes + least_size(o) <= b->max_bytes) {
        render_result(b, out, o);
        if (!must_fit || out->len + b->values_bytes + o->value.len <= b->max_bytes) {
            b->values_bytes += o->value.len;
            return;
        }
        out->len = len;
        o->value.len = 0;
    }
    result_render(out, &b->req->arena, &NO_ROOM, b->max_bytes);
}

/* Some batches get a single error instead of results: atomic ones that failed, those whose
 * idempotency key was used for another request, and forwarded ones that the other server has to
 * send again. For such a batch, sets the error and returns 1. */
static int answer_whole(struct batch_request *b)
{
    int rc = b->group_count == 0 ? 0 : b->groups[0]->rc, comes_again;
    struct kvs_problem problem;
    const char *detail;

    if (b->req->forwarded && b->group_count == 1 && b->groups[0]->undecided) {
        kvs_postpone(b->req, status_no_leader(b->req), "not_committed", 100, UNDECIDED);
        return 1;
    }
    for (uint32_t i = 1; i < b->group_count; i++) {
        rc = b->groups[i]->rc == rc ? rc : 0;
    }
    comes_again = rc == KVS_EUNREACHABLE || rc == KVS_ECONFLICT;
    if (rc == 0 || (!b->atomic && rc != KVS_EREUSED && !(comes_again && b->req->forwarded))) {
        return 0;
    }
    problem = write_problem(rc, 1, &detail);
    problem.status = comes_again ? status_no_leader(b->req) : problem.status;
    kvs_problem(b->req, &problem, "%s", detail);
    return 1;
}

/* The common outcome of all operations, for a response that has no results. */
static uint32_t outcome_of(const struct batch_request *b)
{
    uint32_t outcome = KVS_OUTCOME_NOT_APPLIED;
    const char *detail;

    for (uint32_t i = 0; i < b->group_count; i++) {
        const struct group *g = b->groups[i];

        if (g->results != NULL && !g->wb.reads) {
            return KVS_OUTCOME_UNKNOWN; /* the results of another server are not parsed */
        }
        for (uint32_t k = 0; k < g->wb.count; k++) {
            const struct write_op *op = &g->wb.ops[k];
            int rc = failure(g, op);

            if (rc != 0 ? write_problem(rc, 1, &detail).outcome == KVS_OUTCOME_UNKNOWN
                        : op->result == WRITE_TRACED) {
                return KVS_OUTCOME_UNKNOWN;
            }
            if (rc == 0 && ((op->result >= WRITE_CREATED && op->result <= WRITE_TOUCHED) ||
                            op->result == WRITE_FORGOTTEN)) {
                outcome = KVS_OUTCOME_APPLIED;
            }
        }
    }
    return outcome;
}

/* ---- the answer ------------------------------------------------------------------------------ */

/* Whether all writes were replayed. The response then has the header KVS-Replayed, as for a single
 * write. */
static int is_replayed(const struct batch_request *b)
{
    uint32_t writes = 0;

    for (uint32_t i = 0; i < b->group_count; i++) {
        const struct group *g = b->groups[i];

        if (g->anew || g->rc != 0) {
            return 0;
        }
        writes += !g->wb.reads;
    }
    return writes > 0;
}

static void complete(struct batch_request *b)
{
    const struct kvs_host *host = b->svc->host;

    kvs_response_header(b->req, "KVS-Served-By", host->node_id);
    if (is_replayed(b)) {
        kvs_response_header(b->req, "KVS-Replayed", "true");
    }
    groups_fini(b);
    kvs_complete(host, b->req);
}

static void answer_results(struct batch_request *b)
{
    const char *type = b->ndjson ? NDJSON : "application/json";

    kvs_respond_buf(b->req, 200, b->is_lean ? KVS_MEDIA_LEAN : type, &b->out);
    if (b->req->response.status != 200) {
        /* kvs_respond_buf has reported that nothing was applied, which is wrong here. */
        kvs_problem(
            b->req,
            &(struct kvs_problem){.status = 507, .code = "no_memory", .outcome = outcome_of(b)},
            "out of memory while writing the results: see `outcome`");
    }
}

static int has_lines(const struct batch_request *b)
{
    return b->ndjson && !b->is_lean;
}

/* Writes as many of the values of the lean form as one slice allows. */
static void attach_on(struct kvs_task *task)
{
    struct batch_request *b = KVS_CONTAINER_OF(task, struct batch_request, later);
    size_t size = b->out.len + 4 * (size_t)BATCH_SLICE_SIZE; /* copying is faster than escaping */

    for (; b->values_bytes > 0 && b->out.len < size; b->attached++) {
        struct kvs_slice value = b->ops[b->attached].value;

        kvs_buf_append(&b->out, value.ptr, value.len);
        b->values_bytes -= value.len;
    }
    if (b->values_bytes > 0) {
        batch_later(b, attach_on);
        return;
    }
    answer_results(b);
    complete(b);
}

/* Writes as many results as one slice allows. */
static void render_on(struct kvs_task *task)
{
    struct batch_request *b = KVS_CONTAINER_OF(task, struct batch_request, later);
    uint32_t until = b->rendered + BATCH_SLICE_COUNT;
    size_t size = b->out.len + BATCH_SLICE_SIZE;

    for (; b->rendered < b->count && b->rendered < until && b->out.len < size; b->rendered++) {
        kvs_buf_append_str(&b->out, b->rendered == 0 || has_lines(b) ? "" : ",");
        render_one(b, &b->out, &b->ops[b->rendered]);
        kvs_buf_append_str(&b->out, has_lines(b) ? "\n" : "");
    }
    if (b->rendered < b->count) {
        batch_later(b, render_on);
        return;
    }
    kvs_buf_append_str(&b->out, has_lines(b) ? "" : "]\n");
    (void)kvs_buf_reserve(&b->out, b->values_bytes);
    attach_on(task);
}

/* A buffer that grows is copied each time, which would need more memory than was reserved. */
static void out_size(struct batch_request *b)
{
    uint64_t values = b->max_bytes - (uint64_t)atomic_load(&b->room);

    if (values > BATCH_SLICE_SIZE) {
        (void)kvs_buf_reserve(&b->out, result_bytes(values) - values + BATCH_SLICE_SIZE);
    }
}

void batch_answer(struct batch_request *b)
{
    if (outcome_of(b) != KVS_OUTCOME_NOT_APPLIED) {
        kvs_effect_possible(b->req);
    }
    if (answer_whole(b)) {
        complete(b);
        return;
    }
    kvs_buf_init(&b->out, b->svc->host, &batch_memory);
    out_size(b);
    kvs_buf_append_str(&b->out, has_lines(b) ? "" : "[");
    render_on(&b->later);
}
