/* SPDX-License-Identifier: MIT
 *
 * Requests for tests with several fake hosts. They can be forwarded to another host, and the test
 * does not wait for the responses; see kvs_mock_ask in kvs/mock.h. */
#include <stdlib.h>

#include "kvs/service.h"
#include "mock_private.h"

struct ask {
    struct kvs_request req;
    LIST_ENTRY(ask) others;
    struct kvs_mock *mock;
    void (*cb)(void *arg, const struct kvs_mock_answer *answer);
    void *arg;
    const struct kvs_call_arg *forward_arg;
    const char *params[2 * KVS_METHOD_PARAM_LIMIT + 1]; /* name, value, .., NULL */
};

static void ask_done(struct kvs_request *req)
{
    struct ask *a = KVS_CONTAINER_OF(req, struct ask, req);
    const struct kvs_response *r = &req->response;

    LIST_REMOVE(a, others);
    a->cb(a->arg, &(struct kvs_mock_answer){.status = r->status,
                                            .content_type = r->content_type,
                                            .body = r->body,
                                            .headers = r->headers,
                                            .header_count = r->header_count});
    if (r->body_free != NULL) {
        r->body_free(r->body_arg);
    }
    kvs_arena_fini(&req->arena);
    free(a);
}

/* Frees the requests that are in progress, except for their arenas, which are freed with the memory
 * of the host. */
void mock_asks_forget(struct kvs_mock *m)
{
    while (!LIST_EMPTY(&m->asks)) {
        struct ask *a = LIST_FIRST(&m->asks);

        LIST_REMOVE(a, others);
        free(a);
    }
}

static const struct kvs_method *method_find(struct kvs_mock *m, const char *name, void **ret_self)
{
    const void *found;

    for (uint32_t i = 0; m->host.each(m, KVS_KIND_SERVICE, i, NULL, &found, ret_self) == 0; i++) {
        const struct kvs_service_ops *ops = found;

        for (uint32_t k = 0; k < ops->method_count; k++) {
            if (strcmp(ops->methods[k].name, name) == 0) {
                return &ops->methods[k];
            }
        }
    }
    return NULL;
}

static char *keep(struct kvs_request *req, struct kvs_slice text)
{
    return kvs_arena_xstrdup(&req->arena, text);
}

/* Returns a parameter as if the request came from another server. */
static struct kvs_slice param_of(struct kvs_request *req, const char *name, uint32_t nth)
{
    const struct ask *a = KVS_CONTAINER_OF(req, struct ask, req);

    if (a->forward_arg != NULL && nth == 0 && strcmp(a->forward_arg->name, name) == 0) {
        return a->forward_arg->value;
    }
    for (const char *const *p = a->params; *p != NULL; p += 2) {
        if (strcmp(p[0], name) == 0 && nth-- == 0) {
            return kvs_slice_str(p[1]);
        }
    }
    return kvs_slice(NULL, 0);
}

static void ask_begin(struct kvs_task *task)
{
    struct kvs_request *req = KVS_CONTAINER_OF(task, struct kvs_request, task);

    req->method->handler(req->service, req);
}

int kvs_mock_ask(struct kvs_mock *m, const struct kvs_mock_ask *ask)
{
    return kvs_mock_ask_numbered(m, ask, NULL, NULL);
}

int kvs_mock_ask_numbered(struct kvs_mock *m, const struct kvs_mock_ask *ask,
                          struct kvs_sequence *sequence, const struct kvs_call_arg *forward_arg)
{
    void *service = NULL;
    const struct kvs_method *method = method_find(m, ask->method, &service);
    struct kvs_request *req;
    struct ask *a;

    if (method == NULL) {
        return KVS_ENOTFOUND;
    }
    a = mock_need(calloc(1, sizeof *a));
    req = &a->req;
    *a = (struct ask){.mock = m, .cb = ask->cb, .arg = ask->arg, .forward_arg = forward_arg};
    LIST_INSERT_HEAD(&m->asks, a, others);
    mock_request_init(m, req, method, service);
    req->loop = ask->loop;
    req->done = ask_done;
    req->forwarded = ask->forwarded;
    req->sequence = sequence;
    req->param = ask->forwarded ? param_of : NULL;
    if (ask->body.len > 0) {
        req->body = kvs_slice(keep(req, ask->body), ask->body.len);
    }
    if (ask->content_type != NULL) {
        req->content_type = kvs_slice_str(keep(req, kvs_slice_str(ask->content_type)));
    }
    for (uint32_t i = 0; ask->params != NULL && ask->params[i] != NULL; i++) {
        if (i == 2 * KVS_METHOD_PARAM_LIMIT) {
            mock_stop_test("too many parameters");
        }
        a->params[i] = keep(req, kvs_slice_str(ask->params[i]));
    }
    if (mock_request_check(req, a->params)) {
        req->task.run = ask_begin;
        mock_push(m, &m->tasks[ask->loop], &req->task);
    } else {
        m->host.complete(m, req);
    }
    return 0;
}

static struct ask *ask_to_cancel(const struct kvs_mock *m, const void *arg)
{
    struct ask *a = LIST_FIRST(&m->asks);

    while (a != NULL && (a->arg != arg || kvs_canceled(&a->req))) {
        a = LIST_NEXT(a, others);
    }
    return a;
}

void kvs_mock_cancel(struct kvs_mock *m, const void *arg)
{
    uint32_t before = m->current;

    for (struct ask *a = ask_to_cancel(m, arg); a != NULL; a = ask_to_cancel(m, arg)) {
        m->current = a->req.loop;
        kvs_cancel(&a->req);
    }
    m->current = before;
}

uint32_t kvs_mock_asked(const struct kvs_mock *m)
{
    uint32_t n = 0;

    for (const struct ask *a = LIST_FIRST(&m->asks); a != NULL; a = LIST_NEXT(a, others)) {
        n++;
    }
    return n;
}

/* ---- forwarding ------------------------------------------------------------------------------ */

struct forward {
    struct kvs_call call; /* must be first */
    struct kvs_mock *mock;
    struct kvs_request *req;
    struct kvs_call_arg args[2 * KVS_METHOD_PARAM_LIMIT + 1]; /* from the test, and defaults */
};

static void refuse(struct forward *f, int rc)
{
    int sent = rc == KVS_ETIMEDOUT || rc == KVS_EPEER || rc == KVS_ECANCELED;

    kvs_problem(
        f->req,
        &(struct kvs_problem){.status = sent ? 504 : 503,
                              .code = sent ? "peer_lost" : "peer_unreachable",
                              .retryable = 1,
                              .outcome = sent ? KVS_OUTCOME_UNKNOWN : KVS_OUTCOME_NOT_APPLIED},
        "the leader did not respond: %s", kvs_code_text(rc));
}

static int turned_back(struct forward *f, int rc)
{
    struct kvs_request *req = f->req;
    void (*again)(struct kvs_request * req) = req->turned_back;

    if (!kvs_may_forward_again(req, rc, f->call.status)) {
        return 0;
    }
    if (again == NULL) {
        refuse(f, KVS_EUNREACHABLE);
        f->mock->host.complete(f->mock, req);
        return 1;
    }
    req->turned_back = NULL;
    again(req);
    return 1;
}

static void on_reply(struct kvs_call *call, int rc)
{
    struct forward *f = (struct forward *)call;
    struct kvs_request *req = f->req;

    if (turned_back(f, rc)) {
        return;
    }
    if (rc != 0) {
        refuse(f, rc);
    } else {
        req->response.status = call->status;
        req->response.header_count = 0;
        for (uint64_t i = 0; i < call->reply_header_count; i++) {
            const struct kvs_header *h = &call->reply_headers[i];

            kvs_response_header(req, keep(req, kvs_slice_str(h->name)),
                                keep(req, kvs_slice_str(h->value)));
        }
        if (call->reply_type != NULL) {
            req->response.content_type = keep(req, kvs_slice_str(call->reply_type));
            req->response.body = kvs_slice(keep(req, call->reply), call->reply.len);
        }
    }
    f->mock->host.complete(f->mock, req);
}

/* Forwards a request like kvsd, except that parameters cannot have several values. */
static void forward(struct kvs_mock *m, struct kvs_request *req, const char *peer,
                    uint64_t timeout_ms)
{
    struct forward *f = kvs_arena_xcalloc(&req->arena, sizeof *f);
    int rc;

    kvs_on_cancel(req, NULL, NULL);
    *f = (struct forward){.mock = m, .req = req};
    f->call = (struct kvs_call){.peer = keep(req, kvs_slice_str(peer)),
                                .method = req->method->name,
                                .args = f->args,
                                .body = req->body,
                                .content_type = keep(req, req->content_type),
                                .timeout_ms = timeout_ms,
                                .flags = KVS_CALL_FORWARDED,
                                .cb = on_reply};
    for (uint32_t i = 0; i < req->method->param_count; i++) {
        for (const struct kvs_arg *a = kvs_arg_at(req, i); a != NULL && a->text.ptr != NULL;
             a = a->next) {
            f->args[f->call.arg_count++] =
                (struct kvs_call_arg){req->method->params[i].name, a->text};
        }
    }
    if (req->forward_arg != NULL) {
        f->args[f->call.arg_count++] = *req->forward_arg;
    }
    rc = m->host.call(m, &f->call, NULL);
    if (rc != 0 && !turned_back(f, rc)) {
        refuse(f, rc);
        m->host.complete(m, req);
    }
}

/* Forwards a request. If it was made with kvs_mock_request, the response only names the peer, so
 * that a test sees where the request would have gone. */
static void mock_forward(void *ctx, struct kvs_request *req, const char *peer, uint64_t timeout_ms)
{
    struct kvs_mock *m = ctx;

    if (req->forwarded || m->current != req->loop) {
        mock_stop_test("a request is forwarded again, or on another loop than it came to");
    }
    if (kvs_arena_failed(&req->arena)) {
        m->host.complete(m, req);
        return;
    }
    if (req->done == ask_done) {
        forward(m, req, peer, timeout_ms);
        return;
    }
    kvs_problem(req, &(struct kvs_problem){.status = 502, .code = "forwarded", .leader = peer},
                "the fake host has no peers");
    m->host.complete(m, req);
}

void mock_ask_fill(struct kvs_mock *m)
{
    m->host.forward = mock_forward;
}
