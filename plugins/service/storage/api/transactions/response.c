/* SPDX-License-Identifier: MIT
 *
 * The response to a transaction, as it is remembered and as the client gets it; see
 * transactions.h. A failure is: varints index, result, epoch, offset and limit; sized detail. */
#include <inttypes.h>

#include "api/transactions/transactions.h"

/* J12: the same as for the selections of a batch, but a result also has the item's properties. */
#define RESULT_SIZE_SMALL 512u
#define RESULT_SIZE_MAX   (64u << 10)
#define RESULTS_SIZE_MAX  (4u << 20)

#define NOT_KEPT                                                                                   \
    "{\"status\":410,\"problem\":{\"type\":\"about:blank\",\"title\":\"Gone\",\"status\":410,"     \
    "\"code\":\"response_not_kept\",\"detail\":\"the first attempt has taken effect, but this "    \
    "result was too large to be remembered: get the item\",\"retryable\":false,"                   \
    "\"outcome\":\"applied\"}}"

/* ---- results and failures -------------------------------------------------------------------- */

struct failure failure_of(struct storage *s, const struct table *t, const struct execution *x)
{
    const struct write_op *op = &x->wb.ops[x->wb.failed_at];

    if (op->result == WRITE_BAD_INDEX) {
        figures_not_indexed(s);
    }
    return (struct failure){x->wb.failed_at, op->result, op->version,
                            op->result == WRITE_NO_ROOM ? x->max_bytes : t->limits.max_value_bytes,
                            kvs_slice_str(op->detail)};
}

void failure_put(struct kvs_buf *b, const struct failure *f)
{
    kvs_buf_varint(b, f->index);
    kvs_buf_varint(b, f->result);
    kvs_buf_varint(b, f->version.epoch);
    kvs_buf_varint(b, f->version.offset);
    kvs_buf_varint(b, f->limit);
    kvs_buf_sized(b, f->detail);
}

struct failure failure_take(struct kvs_reader *in)
{
    struct failure f = {.index = (uint32_t)kvs_read_varint(in)};

    f.result = (uint32_t)kvs_read_varint(in);
    f.version.epoch = (uint32_t)kvs_read_varint(in);
    f.version.offset = kvs_read_varint(in);
    f.limit = kvs_read_varint(in);
    f.detail = kvs_read_sized(in);
    return f;
}

void result_put(struct kvs_buf *b, struct kvs_arena *arena, const struct write_op *op,
                const char *more)
{
    char size[KVS_VARINT_SIZE_MAX];
    size_t at = b->len, len, size_len;

    result_render(b, arena, op, 0);
    if (more != NULL && !b->failed) {
        b->len -= strlen("}");
        kvs_buf_printf(b, "%s}", more);
    }
    len = b->len - at;
    size_len = kvs_varint_put(size, len);
    if (kvs_buf_reserve(b, size_len) != NULL) {
        memmove(b->ptr + at + size_len, b->ptr + at, len);
        memcpy(b->ptr + at, size, size_len);
        b->len += size_len;
    }
}

/* ---- remembering ----------------------------------------------------------------------------- */

void response_abridge(const struct storage *s, struct kvs_slice response, struct kvs_buf *b)
{
    struct kvs_reader in = kvs_read_begin(response);
    size_t begin = b->len;

    if (kvs_read_u8(&in) != RESPONSE_RESULTS) {
        kvs_buf_append(b, response.ptr, response.len);
        return;
    }
    kvs_buf_u8(b, RESPONSE_RESULTS);
    while (in.rest.len > 0) {
        struct kvs_slice result = kvs_read_sized(&in);
        int fits = result.len <= RESULT_SIZE_SMALL ||
                   (result.len <= RESULT_SIZE_MAX && b->len - begin < RESULTS_SIZE_MAX &&
                    account_takes_selections(&s->account));

        kvs_buf_sized(b, fits ? result : kvs_slice_str(NOT_KEPT));
    }
}

/* Where the member begins whose value follows this text. A version is never the first member. */
static size_t version_member_at(struct kvs_slice before)
{
    while (before.len > 0 && before.ptr[--before.len] != ',') {
    }
    return before.len;
}

/* Returns 0 if a version is no longer known. */
static int result_fill(struct kvs_slice rest, const struct version *firsts, uint32_t count,
                       struct kvs_buf *b)
{
    const char *gap;

    while ((gap = memchr(rest.ptr, VERSION_GAP, rest.len)) != NULL) {
        const char *end = memchr(gap, '"', rest.len - (size_t)(gap - rest.ptr));
        struct version first;
        uint64_t at;

        if (end != NULL && firsts == NULL) {
            kvs_buf_append(b, rest.ptr,
                           version_member_at(kvs_slice(rest.ptr, (size_t)(gap - rest.ptr))));
            rest = kvs_slice(end + 1, rest.len - (size_t)(end + 1 - rest.ptr));
            continue;
        }
        if (end == NULL || kvs_u64_parse(kvs_slice(gap + 1, (size_t)(end - gap - 1)), &at) != 0 ||
            at >> 32 >= count || firsts[at >> 32].epoch == 0) {
            return 0;
        }
        first = firsts[at >> 32];
        kvs_buf_append(b, rest.ptr, (size_t)(gap - rest.ptr));
        render_version_text(b, (struct version){first.epoch, first.offset + (at & UINT32_MAX)});
        rest = kvs_slice(end, rest.len - (size_t)(end - rest.ptr));
    }
    kvs_buf_append(b, rest.ptr, rest.len);
    return 1;
}

void response_fill(struct kvs_slice response, const struct version *firsts, uint32_t count,
                   struct kvs_buf *b)
{
    struct kvs_reader in = kvs_read_begin(response);
    struct kvs_buf result;
    size_t begin = b->len;
    int is_known = 1;

    kvs_buf_init(&result, b->host, &transaction_memory);
    kvs_buf_u8(b, kvs_read_u8(&in));
    while (is_known && in.rest.len > 0) {
        kvs_buf_clear(&result);
        is_known = result_fill(kvs_read_sized(&in), firsts, count, &result);
        kvs_buf_sized(b, kvs_buf_slice(&result));
        b->failed |= result.failed;
    }
    kvs_buf_fini(&result);
    if (!is_known) {
        b->len = begin;
        kvs_buf_u8(b, RESPONSE_LOST);
    }
}

/* ---- answering ------------------------------------------------------------------------------- */

void problem_at(struct kvs_request *req, const struct kvs_problem *problem, const char *detail,
                uint32_t index, struct version version)
{
    struct kvs_slice json =
        kvs_problem_json(&req->arena, problem, req->id[0] != '\0' ? req->id : NULL, detail);
    struct kvs_buf b;

    kvs_problem(req, problem, "%s", detail); /* for its headers, and if memory is short */
    if (json.len == 0 || req->response.status != problem->status) {
        return;
    }
    kvs_buf_init(&b, req->arena.host, &transaction_memory);
    kvs_buf_append(&b, json.ptr, json.len - strlen("}"));
    kvs_buf_printf(&b, ",\"operation\":%" PRIu32, index);
    render_version_member(&b, version);
    kvs_buf_append_str(&b, "}");
    kvs_respond_buf(req, problem->status, "application/problem+json", &b);
}

static struct write_op failed_op(const struct batch_request *b, const struct failure *f)
{
    struct write_op op = b->ops[f->index].op;

    op.result = f->result;
    op.version = f->version;
    op.detail = f->detail.len == 0 ? NULL : kvs_arena_xstrdup(&b->req->arena, f->detail);
    return op;
}

static void answer_failure(const struct batch_request *b, const struct failure *f)
{
    const struct write_op op = failed_op(b, f);
    struct kvs_problem problem;
    const char *detail;

    problem_of(&op, f->limit, &problem, &detail);
    problem.outcome = KVS_OUTCOME_NOT_APPLIED;
    if (b->ops[f->index].is_query && op.result == WRITE_PRECONDITION) {
        detail = "the condition is not met: the result of the query has changed";
    } else if (b->ops[f->index].is_query && op.detail != NULL) {
        detail = op.detail;
    }
    problem_at(b->req, &problem, detail, f->index,
               problem.status == 412 && op.version.epoch != EPOCH_UNKNOWN ? op.version
                                                                          : (struct version){0});
}

/* `f` is NULL unless an atomic batch has failed. */
static void result_give(const struct batch_request *b, uint32_t index, struct kvs_reader *results,
                        const struct failure *f, struct kvs_buf *out)
{
    struct write_op op = {.kind = b->ops[index].op.kind, .result = WRITE_CONFLICT};
    struct kvs_slice result = f == NULL ? kvs_read_sized(results) : kvs_slice(NULL, 0);

    if (f != NULL) {
        op = index == f->index ? failed_op(b, f) : op;
        result_render(out, &b->req->arena, &op, f->limit);
    } else if (op.kind == WRITE_GET && out->len + result.len > b->max_bytes) {
        op.result = WRITE_NO_ROOM;
        result_render(out, &b->req->arena, &op, b->max_bytes);
    } else {
        kvs_buf_append(out, result.ptr, result.len);
    }
}

static void answer_results(const struct batch_request *b, struct kvs_reader *results,
                           const struct failure *f)
{
    struct kvs_buf out;

    kvs_buf_init(&out, b->svc->host, &transaction_memory);
    (void)kvs_buf_reserve(&out, results->rest.len + strlen("[]\n"));
    kvs_buf_append_str(&out, b->ndjson ? "" : "[");
    for (uint32_t i = 0; i < b->count; i++) {
        kvs_buf_append_str(&out, i == 0 || b->ndjson ? "" : ",");
        result_give(b, i, results, f, &out);
        kvs_buf_append_str(&out, b->ndjson ? "\n" : "");
    }
    kvs_buf_append_str(&out, b->ndjson ? "" : "]\n");
    kvs_respond_buf(b->req, 200, b->ndjson ? NDJSON : "application/json", &out);
}

void response_give(struct batch_request *b, struct kvs_slice response)
{
    struct kvs_reader in = kvs_read_begin(response);
    uint8_t kind = kvs_read_u8(&in);
    struct failure f = kind == RESPONSE_FAILURE ? failure_take(&in) : (struct failure){0};

    if (kind == RESPONSE_RESULTS) {
        answer_results(b, &in, NULL);
    } else if (kind != RESPONSE_FAILURE || in.failed || f.index >= b->count) {
        kvs_problem(b->req,
                    &(struct kvs_problem){
                        .status = 410, .code = "response_not_kept", .outcome = KVS_OUTCOME_APPLIED},
                    "the transaction has taken effect, but the versions that it has written are "
                    "no longer known: get the items");
    } else if (b->names_tables) {
        answer_failure(b, &f);
    } else {
        answer_results(b, &in, &f);
    }
}
