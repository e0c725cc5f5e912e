/* SPDX-License-Identifier: MIT
 *
 * Sets responses; see kvs/method.h. */
#include "kvs/budget.h"
#include "kvs/method.h"
#include "kvs/support.h"

void kvs_response_header(struct kvs_request *req, const char *name, const char *value)
{
    struct kvs_response *r = &req->response;

    KVS_ASSERT(req->arena.host, r->header_count < KVS_RESPONSE_HEADER_MAX);
    r->headers[r->header_count].name = name;
    r->headers[r->header_count].value = value;
    r->header_count++;
}

void kvs_respond(struct kvs_request *req, uint32_t status, const char *type, struct kvs_slice body)
{
    req->response.status = status;
    req->response.content_type = type;
    req->response.body = body;
}

const struct kvs_host *kvs_output_memory(const struct kvs_host *host, const struct kvs_request *req)
{
    return (req->flags & KVS_REQUEST_FIRST) != 0 ? host->budget->output_first
                                                 : host->budget->output;
}

void kvs_buf_count(struct kvs_buf *b)
{
    const struct kvs_budget *budget = b->cap < KVS_BUDGET_SMALL ? NULL : b->host->budget;

    if (budget != NULL && b->host != budget->output && b->host != budget->output_first) {
        budget->count(KVS_FOR_INPUT, b->host == budget->input ? b->cap : 0, 0);
        budget->count(KVS_FOR_OUTPUT, 0, b->cap);
        b->host = budget->output;
    }
}

static void body_free(void *arg)
{
    kvs_buf_fini(arg);
}

void kvs_respond_buf(struct kvs_request *req, uint32_t status, const char *type,
                     struct kvs_buf *take_body)
{
    struct kvs_buf *b;

    if (take_body->failed) {
        kvs_buf_fini(take_body);
        kvs_no_memory(req);
        return;
    }
    b = kvs_arena_xcalloc(&req->arena, sizeof *b);
    *b = *take_body;
    kvs_buf_init(take_body, take_body->host, take_body->tag);
    /* What servers exchange for themselves, such as the log, has limits of its own. */
    if (req->method == NULL || req->method->access != KVS_ACCESS_PEER) {
        kvs_buf_count(b);
    }
    kvs_respond(req, status, type, kvs_buf_slice(b));
    req->response.body_free = body_free;
    req->response.body_arg = b;
}

void kvs_complete(const struct kvs_host *host, struct kvs_request *req)
{
    host->complete(host->ctx, req);
}

void *kvs_request_alloc(const struct kvs_host *host, struct kvs_request *req, size_t n)
{
    void *p = kvs_arena_calloc(&req->arena, n);

    if (p == NULL) {
        kvs_no_memory(req);
        kvs_complete(host, req);
    }
    return p;
}
