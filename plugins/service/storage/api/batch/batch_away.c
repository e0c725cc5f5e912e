/* SPDX-License-Identifier: MIT
 *
 * Operations of a batch for partitions that other servers lead; see batch.h.
 *
 * Each group is forwarded as a batch of its own, with the operations as the client wrote them. The
 * results are copied into the response without being parsed. */
#include <inttypes.h>
#include <strings.h>

#include "api/batch/batch.h"

/* Reads the members of a result, and sets *ret_size to the size of the value that it announces. */
static int result_read(struct kvs_json_reader *r, uint64_t *ret_size)
{
    struct kvs_json_value v;
    struct kvs_slice name;
    uint32_t n = 0;
    int more;

    *ret_size = 0;
    if (kvs_json_read(r, &v) != 0 || v.type != KVS_JSON_OBJECT) {
        return KVS_EPEER;
    }
    while ((more = kvs_json_member(r, &n, &name)) > 0) {
        if (kvs_json_read(r, &v) != 0 || kvs_json_skip_document(r, &v) != 0) {
            return KVS_EPEER;
        }
        if (kvs_slice_eq_str(name, "size") && kvs_u64_parse(v.text, ret_size) != 0) {
            return KVS_EPEER;
        }
    }
    return more == 0 ? 0 : KVS_EPEER;
}

/* The reply is JSON, or has the lean form. Both begin with one line of JSON. */
static int results_take(struct group *g, struct kvs_slice reply)
{
    struct away_result *results = kvs_arena_alloc(&g->arena, (g->wb.count + 1) * sizeof *results);
    const char *copy = kvs_arena_strdup(&g->arena, reply), *values;
    struct kvs_json_reader r;
    struct kvs_json_value v;
    uint32_t n = 0, at = 0;

    if (copy == NULL || results == NULL) {
        return KVS_EPEER; /* the operations took effect, but their results are lost */
    }
    values = memchr(copy, '\n', reply.len);
    values = values == NULL ? copy + reply.len : values + 1;
    kvs_json_begin(&r, kvs_slice(copy, (size_t)(values - copy)), NULL);
    if (kvs_json_read(&r, &v) != 0 || v.type != KVS_JSON_ARRAY) {
        return KVS_EPEER;
    }
    while (kvs_json_element(&r, &n) > 0) {
        const char *begin = r.at;
        uint64_t size;

        if (at == g->wb.count || result_read(&r, &size) != 0 ||
            size > (uint64_t)(copy + reply.len - values)) {
            return KVS_EPEER;
        }
        results[at++] =
            (struct away_result){kvs_slice(begin, (size_t)(r.at - begin)), kvs_slice(values, size)};
        values += size;
    }
    g->results = at == g->wb.count ? results : NULL;
    return g->results == NULL ? KVS_EPEER : 0;
}

static int is_replayed(const struct kvs_call *call)
{
    uint64_t i = 0;

    while (i < call->reply_header_count &&
           strcasecmp(call->reply_headers[i].name, "KVS-Replayed") != 0) {
        i++;
    }
    return i < call->reply_header_count;
}

/* Returns 0 if there is no room for the results of a group of gets, which then get an error. */
static int results_reserve(struct group *g, size_t len)
{
    const struct kvs_host *host = g->b->svc->host;
    struct kvs_reservation *r = &g->b->loops[host->loop_current(host->ctx)].results;

    if (share_reserve(host, r, &g->b->reserved_bytes, r->bytes + 2 * len, 0) || !g->wb.reads) {
        return 1;
    }
    for (uint32_t i = 0; i < g->wb.count; i++) {
        g->wb.ops[i].result = WRITE_BUSY;
    }
    return 0;
}

static void on_answer(struct away *a, int rc)
{
    struct group *g = KVS_CONTAINER_OF(a, struct group, away);

    if (rc == 0 && results_reserve(g, a->call.reply.len)) {
        g->anew = !g->wb.reads && !is_replayed(&a->call);
        rc = results_take(g, a->call.reply);
    }
    group_done(g, rc);
}

static struct kvs_slice body_make(struct group *g, struct kvs_slice shape)
{
    struct batch_request *b = g->b;
    size_t len = shape.len + 2;
    char *body, *at;

    for (uint32_t i = 0; i < b->count; i++) {
        len += b->ops[i].group == g ? b->ops[i].text.len + 1 : 0;
    }
    body = at = kvs_arena_alloc(&g->arena, len);
    if (at == NULL || shape.ptr == NULL) {
        return kvs_slice(NULL, 0);
    }
    memcpy(at, shape.ptr, shape.len);
    at += shape.len;
    *at++ = '[';
    for (uint32_t i = 0; i < b->count; i++) {
        if (b->ops[i].group == g) {
            memcpy(at, b->ops[i].text.ptr, b->ops[i].text.len);
            at += b->ops[i].text.len;
            *at++ = ',';
        }
    }
    at[-1] = ']'; /* replaces the last comma; a group is never empty */
    return kvs_slice(body, (size_t)(at - body));
}

void group_send_away(struct group *g)
{
    static const uint32_t PASSED[] = {BATCH_TABLE, BATCH_ACKS, BATCH_MAX_BYTES, BATCH_RESTORE};
    struct kvs_call *call = &g->away.call;
    const struct kvs_request *req = g->b->req;
    struct kvs_call_arg *args =
        kvs_arena_alloc(&g->arena, (KVS_ARRAY_COUNT(PASSED) + 5) * sizeof *args);
    const char *hash = kvs_arena_printf(&g->arena, "%" PRIu64, g->b->id.hash);
    struct kvs_slice shape = shape_of(g);
    const char *shape_size = kvs_arena_printf(&g->arena, "%zu", shape.len);

    call->body = body_make(g, shape);
    if (args == NULL || hash == NULL || shape_size == NULL || call->body.ptr == NULL) {
        group_done(g, KVS_ENOMEM);
        return;
    }
    call->arg_count = 0;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(PASSED); i++) {
        if (kvs_arg_given(req, PASSED[i])) {
            args[call->arg_count++] =
                (struct kvs_call_arg){req->method->params[PASSED[i]].name, kvs_arg(req, PASSED[i])};
        }
    }
    if (g->b->is_lean) {
        args[call->arg_count++] = (struct kvs_call_arg){req->method->params[BATCH_ACCEPT].name,
                                                        kvs_slice_str(KVS_MEDIA_LEAN)};
    }
    if (g->wb.idempotency_key.ptr != NULL) {
        args[call->arg_count++] = (struct kvs_call_arg){
            req->method->params[BATCH_IDEMPOTENCY_KEY].name, g->wb.idempotency_key};
    }
    args[call->arg_count++] = (struct kvs_call_arg){BATCH_HASH_ARG, kvs_slice_str(hash)};
    if (shape.len > 0) {
        args[call->arg_count++] = (struct kvs_call_arg){BATCH_SHAPE_ARG, kvs_slice_str(shape_size)};
    }
    naming_tell(g->b->naming, &g->away.naming);
    args[call->arg_count++] = g->away.naming.arg;
    call->method = "items.batch";
    call->args = args;
    call->content_type = "application/json";
    g->away.answered = on_answer;
    gather_away(g->b->svc, &g->away);
}
