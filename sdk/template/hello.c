/* SPDX-License-Identifier: MIT
 *
 * The smallest possible plugin: a service with one method, GET /v1/hello.
 *
 *   descriptor   KVS_PLUGIN at the end: what kvsd reads after loading the file
 *   ops          the functions required by the kind; a service also provides a table of methods
 *   self         one instance; there are no global variables that change
 *
 * It is valid as C11 and as C++20. */
#include "kvs/service.h"

struct hello {
    const struct kvs_host *host;
};

static const struct kvs_mem_tag hello_memory = {"hello"};

/* Runs on an event loop, so it must not block. Each request must be completed exactly once, now or
 * later. */
static void hello_get(void *self, struct kvs_request *req)
{
    const struct hello *hello = (const struct hello *)self;

    req->response.status = 200;
    req->response.content_type = "application/json";
    req->response.body = kvs_slice_str("{\"message\":\"hello\"}\n");
    hello->host->complete(hello->host->ctx, req);
}

static int hello_init(const struct kvs_host *host, const void *conf, void **ret_self,
                      struct kvs_error *err)
{
    struct hello *hello = (struct hello *)kvs_calloc(host, &hello_memory, sizeof *hello);

    (void)conf; /* there are no options */
    if (hello == NULL) {
        return kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    hello->host = host;
    *ret_self = hello;
    return 0;
}

static void hello_fini(void *self)
{
    struct hello *hello = (struct hello *)self;

    kvs_free(hello->host, &hello_memory, hello, sizeof *hello);
}

static const struct kvs_answer answers[] = {
    KVS_ANSWER(200, "application/json", "Hello", NULL, "A greeting."),
};

static const struct kvs_method methods[] = {
    KVS_METHOD("hello.get", GET, "/v1/hello", NONE, hello_get, KVS_ANSWERS(answers),
               .summary = "Say hello"),
};

static const struct kvs_schema schemas[] = {
    {"Hello", "{message: string}"},
    {NULL, NULL},
};

static const struct kvs_service_ops ops = {
    .size = sizeof ops,
    .method_count = KVS_ARRAY_COUNT(methods),
    .methods = methods,
    .schemas = schemas,
};

KVS_PLUGIN(.kind = KVS_KIND_SERVICE, .caps = KVS_CAP_ANY_THREAD, .name = "hello",
           .version = "0.1.0", .summary = "says hello: the template of a plugin", .ops = &ops,
           .init = hello_init, .fini = hello_fini);
