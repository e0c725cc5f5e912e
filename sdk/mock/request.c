/* SPDX-License-Identifier: MIT
 *
 * Requests and calls on the fake host: passes a request to the handler that the test names, and
 * answers calls of services with the functions that the test has set. */
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "kvs/transport.h"
#include "mock_private.h"

/* A request that is in progress. The kvs_request is freed as soon as it is delivered, as a
 * transport may do, so that sanitizers detect a service that still uses it. */
struct pending {
    struct kvs_mock *mock;
    int done;
};

/* ---- parameters ------------------------------------------------------------------------------ */

static int refuse(struct kvs_request *req, const char *name, const char *what)
{
    kvs_refuse(req, 400, "malformed", "parameter '%s' %s", name, what);
    return 0;
}

/* Reads a parameter that the test has passed. Returns 0 if it is refused; the response is then
 * set. */
static int take_param(struct kvs_request *req, const char *name, const char *value)
{
    const struct kvs_method *m = req->method;
    char text[KVS_WRONG_SIZE];
    const char *wrong;
    struct kvs_arg *arg;
    uint32_t i = 0;

    while (i < m->param_count && strcmp(name, m->params[i].name) != 0) {
        i++;
    }
    if (i == m->param_count && req->param != NULL) {
        return 1; /* servers may send each other parameters that the method does not declare */
    }
    if (i == m->param_count) {
        kvs_refuse(req, 400, "unknown_parameter", "unknown parameter '%s'", name);
        return 0;
    }
    arg = kvs_arg_at(req, i);
    if (arg->text.ptr != NULL) {
        if ((m->params[i].flags & KVS_PARAM_REPEAT) == 0) {
            return refuse(req, name, "is given twice");
        }
        while (arg->next != NULL) {
            arg = arg->next;
        }
        arg = arg->next = kvs_arena_xcalloc(&req->arena, sizeof *arg);
    }
    arg->text = kvs_slice_str(value == NULL ? "" : value);
    wrong = kvs_param_parse(&m->params[i], arg, text);
    if (wrong != NULL) {
        return refuse(req, name, wrong);
    }
    if ((m->params[i].flags & KVS_PARAM_WAIT) != 0 && arg->u > 0) {
        req->flags |= KVS_REQUEST_WAITS;
    }
    return 1;
}

/* Reads the parameters: name, value, name, value, .., NULL. A value of NULL means an empty one. */
static int fill_args(struct kvs_request *req, const char *const *params)
{
    const struct kvs_method *m = req->method;
    char text[KVS_WRONG_SIZE];

    for (const char *const *p = params; p != NULL && *p != NULL; p += 2) {
        if (!take_param(req, p[0], p[1])) {
            return 0;
        }
    }
    for (uint32_t i = 0; i < m->param_count; i++) {
        const struct kvs_param *p = &m->params[i];

        if (kvs_arg_at(req, i)->text.ptr != NULL) {
            continue;
        }
        if ((p->flags & KVS_PARAM_REQUIRED) != 0 || p->place == KVS_IN_PATH) {
            return refuse(req, p->name, "is required");
        }
        if (p->fallback != NULL) {
            kvs_arg_at(req, i)->text = kvs_slice_str(p->fallback);
            if (kvs_param_parse(p, kvs_arg_at(req, i), text) != NULL) {
                mock_stop_test("a parameter's own default is malformed");
            }
        }
    }
    return 1;
}

int mock_request_check(struct kvs_request *req, const char *const *params)
{
    uint64_t size_max = req->method->body_size_max;

    if (!fill_args(req, params)) {
        return 0;
    }
    if (size_max != 0 && req->body.len > size_max) {
        kvs_refuse(req, 413, "too_large", "the body is too large");
        return 0;
    }
    return kvs_body_check(req) == 0;
}

/* ---- requests -------------------------------------------------------------------------------- */

static char *keep(char **at, const void *ptr, size_t len)
{
    char *to = *at;

    if (len > 0) {
        memcpy(to, ptr, len);
    }
    to[len] = '\0';
    *at = to + len + 1;
    return to;
}

/* Copies the response, because the test uses it after the request was freed. The names of headers
 * are constants, so they are not copied. */
static void answer_take(struct kvs_mock *m, const struct kvs_response *r)
{
    size_t type_len = r->content_type == NULL ? 0 : strlen(r->content_type);
    size_t size = r->body.len + type_len + 2;
    char *at;

    for (uint32_t i = 0; i < r->header_count; i++) {
        size += strlen(r->headers[i].value) + 1;
    }
    mock_request_free(m);
    m->answer_text = at = mock_need(malloc(size));
    m->answer.status = r->status;
    m->answer.body = kvs_slice(keep(&at, r->body.ptr, r->body.len), r->body.len);
    m->answer.content_type = r->content_type == NULL ? NULL : keep(&at, r->content_type, type_len);
    for (uint32_t i = 0; i < r->header_count; i++) {
        m->answer_headers[i].name = r->headers[i].name;
        m->answer_headers[i].value = keep(&at, r->headers[i].value, strlen(r->headers[i].value));
    }
    m->answer.headers = m->answer_headers;
    m->answer.header_count = r->header_count;
}

static void request_done(struct kvs_request *req)
{
    struct pending *p = req->transport_data;

    answer_take(p->mock, &req->response);
    if (req->response.body_free != NULL) {
        req->response.body_free(req->response.body_arg);
    }
    kvs_arena_fini(&req->arena);
    free(req);
    p->done = 1;
}

void mock_request_free(struct kvs_mock *m)
{
    free(m->answer_text);
    m->answer_text = NULL;
    memset(&m->answer, 0, sizeof m->answer);
}

static struct kvs_slice no_header(struct kvs_request *req, const char *name, uint32_t nth)
{
    (void)req;
    (void)name;
    (void)nth;
    return kvs_slice(NULL, 0);
}

void mock_request_init(struct kvs_mock *m, struct kvs_request *req, const struct kvs_method *method,
                       void *service)
{
    req->magic = KVS_REQUEST_MAGIC;
    req->size = sizeof *req;
    req->verb = method->verb;
    req->header = no_header;
    req->transport = "mock";
    req->method = method;
    req->service = service;
    req->access = KVS_ACCESS_PEER;
    req->body_size_max = method->body_size_max;
    req->start_ns = m->now_ns;
    memcpy(req->id, "mock", 5);
    kvs_arena_init(&req->arena, &m->host, NULL, 0);
    kvs_args_clear(req);
}

const struct kvs_mock_answer *kvs_mock_request(struct kvs_mock *m, const struct kvs_method *method,
                                               void *service, const char *const *params,
                                               struct kvs_slice body, const char *content_type)
{
    /* This allocation is not counted as the plugin's memory, and is never made to fail. */
    struct kvs_request *req = mock_need(calloc(1, sizeof *req));
    struct pending p = {.mock = m};
    uint32_t before = m->current;

    mock_request_init(m, req, method, service);
    req->done = request_done;
    req->transport_data = &p;
    req->body = body;
    req->content_type = kvs_slice_str(content_type);
    if (mock_request_check(req, params)) {
        m->current = 0;
        m->depth++;
        m->serves_anyone = method->access == KVS_ACCESS_NONE;
        method->handler(service, req);
        m->serves_anyone = 0;
        mock_returned(m);
        m->depth--;
        m->current = before;
        kvs_mock_run_until(m, &p.done);
    } else {
        request_done(req);
    }
    return &m->answer;
}

static void hand_over(struct kvs_task *task)
{
    struct kvs_request *req = KVS_CONTAINER_OF(task, struct kvs_request, task);
    struct kvs_mock *m = req->host_data;

    if (m->current == req->loop) {
        req->done(req);
    } else {
        mock_push(m, &m->tasks[req->loop], task);
    }
}

static void mock_complete(void *ctx, struct kvs_request *req)
{
    struct kvs_mock *m = ctx;

    if (req->magic != KVS_REQUEST_MAGIC ||
        (!kvs_response_judge(req) && req->response.status == 0)) {
        mock_stop_test("a request was completed twice or without a status");
    }
    if ((req->flags & KVS_REQUEST_SUSPENDED) != 0) {
        mock_stop_test("a suspended request was completed: wake it, and complete it in `resume`");
    }
    req->magic = 0;
    if (m->current == req->loop) {
        kvs_on_cancel(req, NULL, NULL);
    }
    req->host_data = m;
    req->task.run = hand_over;
    if (m->current != KVS_LOOP_NONE && m->depth > 0) {
        mock_push(m, &m->after, &req->task);
    } else {
        hand_over(&req->task);
    }
}

static int mock_route(void *ctx, struct kvs_request *req)
{
    (void)ctx;
    (void)req;
    mock_stop_test("the fake host routes nothing: use kvs_mock_request");
}

static void mock_dispatch(void *ctx, struct kvs_request *req)
{
    (void)ctx;
    (void)req;
    mock_stop_test("the fake host dispatches nothing: use kvs_mock_request");
}

/* ---- calls ----------------------------------------------------------------------------------- */

void kvs_mock_on_call(struct kvs_mock *m, const char *method,
                      void (*fn)(void *arg, struct kvs_call *call), void *arg)
{
    uint32_t i = 0;

    while (i < m->answer_count && strcmp(m->answers[i].method, method) != 0) {
        i++;
    }
    if (i == KVS_ARRAY_COUNT(m->answers)) {
        mock_stop_test("kvs_mock_on_call was used for too many different methods");
    }
    m->answer_count += i == m->answer_count;
    m->answers[i].method = method;
    m->answers[i].fn = fn;
    m->answers[i].arg = arg;
}

static void call_answer(struct kvs_task *task)
{
    struct kvs_call *call = KVS_CONTAINER_OF(task, struct kvs_call, task);

    call->cb(call, 0);
}

static int names_rights(const struct kvs_call *call)
{
    for (uint64_t i = 0; i < call->arg_count; i++) {
        if (strcasecmp(call->args[i].name, "Authorization") == 0 ||
            strcasecmp(call->args[i].name, "KVS-Role") == 0) {
            return 1;
        }
    }
    return 0;
}

static int mock_call(void *ctx, struct kvs_call *call, struct kvs_error *err)
{
    struct kvs_mock *m = ctx;

    if (m->current == KVS_LOOP_NONE) {
        mock_stop_test("call outside a loop");
    }
    if (call->peer != NULL) {
        return kvs_call_peer(&m->host, call, err);
    }
    if (m->serves_anyone && strchr(call->method, ' ') != NULL && !names_rights(call)) {
        mock_stop_test("a method that admits anyone calls like a client, but with the rights of a "
                       "server: pass the caller's Authorization on, even if it is empty");
    }
    for (uint32_t i = 0; i < m->answer_count; i++) {
        if (strcmp(m->answers[i].method, call->method) == 0) {
            m->answers[i].fn(m->answers[i].arg, call);
            call->task.run = call_answer;
            if (call->status != 0) {
                mock_push(m, &m->tasks[m->current], &call->task);
            }
            return 0;
        }
    }
    return kvs_err(err, KVS_ENOTFOUND, "no method '%s'", call->method);
}

/* Calls within the process are not canceled: the test decides when they end. */
static void mock_call_cancel(void *ctx, struct kvs_call *call)
{
    const struct kvs_mock *m = ctx;

    if (call->peer != NULL) {
        kvs_call_peer_cancel(&m->host, call);
    }
}

static void mock_hang_up(void *ctx, const char *peer)
{
    struct kvs_mock *m = ctx;
    const void *found;
    void *self;

    for (uint32_t i = 0; m->host.each(m, KVS_KIND_TRANSPORT, i, NULL, &found, &self) == 0; i++) {
        const struct kvs_transport_ops *ops = found;

        if (ops->hang_up != NULL) {
            ops->hang_up(self, peer);
        }
    }
}

static int mock_method_stats(void *ctx, const char *method, struct kvs_method_stats *ret)
{
    (void)ctx;
    (void)method;
    memset(ret, 0, sizeof *ret);
    return 0;
}

/* Allows every request, and never revokes a permission. */
static int mock_admit(void *ctx, struct kvs_request *req)
{
    (void)ctx;
    (void)req;
    return 0;
}

static int mock_cluster_key(void *ctx, const char *purpose, uint32_t index,
                            uint8_t ret_key[KVS_CLUSTER_KEY_SIZE])
{
    (void)ctx;
    (void)purpose;
    (void)index;
    (void)ret_key;
    return KVS_ENOTFOUND;
}

void mock_request_fill(struct kvs_mock *m)
{
    m->host.admit = mock_admit;
    m->host.revoked = mock_admit;
    m->host.cluster_key = mock_cluster_key;
    m->host.method_stats = mock_method_stats;
    m->host.route = mock_route;
    m->host.dispatch = mock_dispatch;
    m->host.complete = mock_complete;
    m->host.call = mock_call;
    m->host.hang_up = mock_hang_up;
    m->host.call_cancel = mock_call_cancel;
}
