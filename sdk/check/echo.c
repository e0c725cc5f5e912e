/* SPDX-License-Identifier: MIT
 *
 * The service behind a transport that is checked; see transport_private.h. */
#include <stdio.h>

#include "transport_private.h"

struct echo echo;

static const char PREFIX[5] = {'e', 'c', 'h', 'o', ':'};

void echo_answer(void *self, struct kvs_request *req)
{
    char *text = kvs_arena_alloc(&req->arena, req->body.len + sizeof PREFIX);

    (void)self;
    CHECK(text != NULL, "the arena of a request has no memory");
    memcpy(text, PREFIX, sizeof PREFIX);
    if (req->body.len > 0) {
        memcpy(text + sizeof PREFIX, req->body.ptr, req->body.len);
    }
    req->response.status = 200;
    kvs_response_header(req, "KVS-Check", "header");
    req->response.content_type = "application/octet-stream";
    req->response.body = kvs_slice(text, req->body.len + sizeof PREFIX);
    echo.host->complete(echo.host->ctx, req);
}

const struct kvs_method ECHO_METHOD = {
    .name = "check.echo",
    .verb = KVS_VERB_POST,
    .flags = KVS_METHOD_BODY_OPTIONAL,
    .path = "/check",
    .body_types = "*",
    .summary = "Return the body",
    .handler = echo_answer,
};

/* Checks that a call between servers has arrived as it was sent; see make_call. */
static int route_call(struct kvs_request *req)
{
    CHECK(strcmp(req->method_name, "check.echo") == 0, "a call of check.echo arrives as '%s'",
          req->method_name);
    CHECK(req->access == KVS_ACCESS_PEER, "a peer call arrives with access %u", req->access);
    CHECK(req->forwarded == 1, "KVS_CALL_FORWARDED does not arrive");
    CHECK(kvs_slice_eq(req->param(req, "bytes", 0), kvs_slice("a\0b/%", 5)),
          "an argument with arbitrary bytes arrives changed");
    CHECK(kvs_slice_eq_str(req->param(req, "twice", 0), "1") &&
              kvs_slice_eq_str(req->param(req, "twice", 1), "2") &&
              req->param(req, "twice", 2).ptr == NULL,
          "an argument given twice does not arrive twice");
    CHECK(req->param(req, "empty", 0).ptr != NULL && req->param(req, "empty", 0).len == 0 &&
              req->param(req, "absent", 0).ptr == NULL,
          "empty and absent arguments cannot be distinguished");
    req->body_size_max = 0;
    return 0;
}

int echo_route(struct kvs_request *req)
{
    CHECK(req->magic == KVS_REQUEST_MAGIC && req->size >= sizeof *req && req->done != NULL &&
              req->header != NULL && req->transport != NULL,
          "route gets an incomplete request");
    CHECK(req->loop == echo.host->loop_current(echo.host->ctx),
          "route is called on loop %u for a request of loop %u",
          echo.host->loop_current(echo.host->ctx), req->loop);
    req->method = &ECHO_METHOD;
    req->service = NULL;
    (void)snprintf(req->id, sizeof req->id, "check");
    if (req->method_name != NULL) {
        return route_call(req);
    }
    if (kvs_slice_eq_str(req->target, "/refused")) {
        kvs_problem(req, &(struct kvs_problem){.status = 404, .code = "not_found"}, "nothing here");
        return KVS_ENOTFOUND;
    }
    CHECK(kvs_slice_eq_str(req->target, "/check?a=%00b"), "the target arrives as '%.*s'",
          (int)req->target.len, req->target.ptr);
    return 0;
}

static void on_later(struct kvs_task *task)
{
    echo_answer(NULL, KVS_CONTAINER_OF(task, struct kvs_request, task));
}

void echo_dispatch(struct kvs_request *req)
{
    echo.dispatched++;
    if (echo.later) {
        req->task.run = on_later;
        kvs_post(echo.host, req->loop, &req->task);
    } else {
        echo_answer(NULL, req);
    }
}

void echo_hold(struct kvs_request *req)
{
    req->state = echo.held;
    echo.held = req;
    echo.is_held = 1;
}

void echo_release(void)
{
    echo.is_held = 0;
    while (echo.held != NULL) {
        struct kvs_request *req = echo.held;

        echo.held = req->state;
        echo_answer(NULL, req);
    }
}
