/* SPDX-License-Identifier: MIT
 *
 * Requests: finding the method by verb and target, and checking parameters (core/api/router.c and
 * request.c). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "api/requests.h"
#include "base/mem.h"
#include "kvs/support.h"
#include "kvs/transport.h"

/* ---- the methods ----------------------------------------------------------------------------- */

enum { P_TABLE, P_KEY, P_LIMIT, P_VALUES, P_WAIT, P_TTL, P_ORDER, P_TEXT, P_RAW, P_INDEX, P_TAG };

static const char *const ORDERS[] = {"asc", "desc", NULL};

static const struct kvs_param PARAMS[] = {
    [P_TABLE] = {.name = "table", .place = KVS_IN_PATH, .type = KVS_PARAM_STR, .min = 1, .max = 8},
    [P_KEY] = {.name = "key", .place = KVS_IN_PATH, .type = KVS_PARAM_BYTES, .min = 1, .max = 8},
    [P_LIMIT] = {.name = "limit",
                 .place = KVS_IN_QUERY,
                 .type = KVS_PARAM_UINT,
                 .min = 1,
                 .max = 1000,
                 .fallback = "100"},
    [P_VALUES] = {.name = "values", .place = KVS_IN_QUERY, .type = KVS_PARAM_BOOL},
    [P_WAIT] =
        {.name = "wait", .place = KVS_IN_QUERY, .type = KVS_PARAM_DURATION, .min = 0, .max = 60000},
    [P_TTL] = {.name = "ttl", .place = KVS_IN_QUERY, .type = KVS_PARAM_TTL, .min = 1, .max = 60000},
    [P_ORDER] = {.name = "order",
                 .place = KVS_IN_QUERY,
                 .type = KVS_PARAM_ENUM,
                 .choices = ORDERS,
                 .fallback = "asc"},
    [P_TEXT] = {.name = "text", .place = KVS_IN_QUERY, .type = KVS_PARAM_STR, .max = 4},
    [P_RAW] = {.name = "raw", .place = KVS_IN_QUERY, .type = KVS_PARAM_BYTES},
    [P_INDEX] = {.name = "X-Index",
                 .place = KVS_IN_HEADER,
                 .type = KVS_PARAM_STR,
                 .flags = KVS_PARAM_REPEAT},
    [P_TAG] = {.name = "X-Tag", .place = KVS_IN_HEADER, .type = KVS_PARAM_UINT, .max = 9},
};

static const struct kvs_param NEEDED[] = {
    {.name = "id", .place = KVS_IN_QUERY, .type = KVS_PARAM_UINT, .flags = KVS_PARAM_REQUIRED},
};

static const struct kvs_param FILES[] = {
    {.name = "path", .place = KVS_IN_PATH, .type = KVS_PARAM_STR, .flags = KVS_PARAM_REST},
};

static const struct kvs_param FOREIGN[] = {
    {.name = "any", .place = KVS_IN_PATH, .type = KVS_PARAM_STR},
    {.name = "more", .place = KVS_IN_PATH, .type = KVS_PARAM_STR},
    {.name = "known", .place = KVS_IN_QUERY, .type = KVS_PARAM_STR},
};

static const struct kvs_param CONDITIONS[] = {
    {.name = "If-Match", .place = KVS_IN_HEADER, .type = KVS_PARAM_STR},
};

static uint32_t handled;

static void handle(void *self, struct kvs_request *req)
{
    assert_string_equal(self, "self");
    handled++;
    req->response.status = 200;
    kvs__request_complete(req);
}

#define ITEM    "/v1/tables/{table}/items/{key}"
#define WITH(a) .params = (a), .param_count = KVS_ARRAY_COUNT(a)

static const struct kvs_method METHODS[] = {
    {.name = "item.get", .verb = KVS_VERB_GET, .path = ITEM, WITH(PARAMS), .handler = handle},
    {.name = "item.put",
     .verb = KVS_VERB_PUT,
     .path = ITEM,
     .flags = KVS_METHOD_BODY_REQUIRED | KVS_METHOD_WRITE,
     .body_types = "application/json text/x",
     WITH(PARAMS),
     .handler = handle},
    {.name = "item.list",
     .verb = KVS_VERB_GET,
     .path = "/v1/tables/{table}/items",
     .params = PARAMS,
     .param_count = 1,
     .handler = handle},
    {.name = "item.new", .verb = KVS_VERB_GET, .path = "/v1/tables/new", .handler = handle},
    {.name = "any.body",
     .verb = KVS_VERB_POST,
     .path = "/any",
     .flags = KVS_METHOD_BODY_OPTIONAL,
     .body_types = "*",
     .handler = handle},
    {.name = "needed", .verb = KVS_VERB_GET, .path = "/needed", WITH(NEEDED), .handler = handle},
    {.name = "file", .verb = KVS_VERB_GET, .path = "/files/{path}", WITH(FILES), .handler = handle},
    {.name = "conditional",
     .verb = KVS_VERB_POST,
     .path = "/conditional",
     .flags = KVS_METHOD_WRITE,
     WITH(CONDITIONS),
     .handler = handle},
    {.name = "foreign",
     .verb = KVS_VERB_GET,
     .path = "/{any}/{more}",
     .flags = KVS_METHOD_FOREIGN,
     WITH(FOREIGN),
     .handler = handle},
    {.name = "peers", .access = KVS_ACCESS_PEER, WITH(NEEDED), .handler = handle},
};

static const struct kvs_service_ops OPS = {
    .size = sizeof OPS, .method_count = KVS_ARRAY_COUNT(METHODS), .methods = METHODS};

/* ---- a transport in a few lines -------------------------------------------------------------- */

static struct {
    struct kvs_request req;
    struct {
        const char *name, *value;
    } headers[80];
    uint32_t header_count, done;
} t;

static struct kvs_slice header(struct kvs_request *req, const char *name, uint32_t nth)
{
    static const struct kvs_slice NO_MEMORY = {NULL, 1};

    (void)req;
    for (uint32_t i = 0; i < t.header_count; i++) {
        if (strcmp(t.headers[i].name, name) == 0 && nth-- == 0) {
            return t.headers[i].value == NULL ? NO_MEMORY : kvs_slice_str(t.headers[i].value);
        }
    }
    return kvs_slice(NULL, 0);
}

static void done(struct kvs_request *req)
{
    assert_ptr_equal(req, &t.req);
    t.done++;
}

static void with_header(const char *name, const char *value)
{
    t.headers[t.header_count].name = name;
    t.headers[t.header_count++].value = value;
}

static void request_clear(void)
{
    kvs_arena_fini(&t.req.arena);
    memset(&t.req, 0, sizeof t.req);
    t.done = 0;
    t.req.magic = KVS_REQUEST_MAGIC;
    t.req.size = sizeof t.req;
    t.req.loop = KVS_LOOP_NONE; /* complete() calls done() at once */
    t.req.header = header;
    t.req.param = header;
    t.req.done = done;
    kvs_arena_init(&t.req.arena, kvs__mem_host(), NULL, 0);
}

static int route(uint32_t verb, const char *target)
{
    request_clear();
    t.req.verb = verb;
    t.req.target = kvs_slice_str(target);
    return kvs__request_route(&t.req);
}

/* A GET of this target finds its method. */
static void good(const char *target)
{
    if (route(KVS_VERB_GET, target) != 0) {
        fail_msg("%s: %.*s", target, (int)t.req.response.body.len, t.req.response.body.ptr);
    }
}

/* A GET of this target gets this error, whose detail contains this text. */
static void bad(const char *target, uint32_t status, const char *code, const char *detail)
{
    char body[600], code_text[64];

    (void)snprintf(code_text, sizeof code_text, "\"code\":\"%s\"", code);
    assert_int_equal(route(KVS_VERB_GET, target), 1);
    (void)snprintf(body, sizeof body, "%.*s", (int)t.req.response.body.len,
                   t.req.response.body.ptr);
    if (t.req.response.status != status || strstr(body, code_text) == NULL ||
        strstr(body, detail) == NULL) {
        fail_msg("%s: %u %s", target, t.req.response.status, body);
    }
    assert_string_equal(t.req.response.content_type, "application/problem+json");
    assert_int_equal(strlen(t.req.id), 16);
}

static void arg_is(uint32_t i, const char *bytes, size_t len)
{
    assert_int_equal(t.req.args[i].text.len, len);
    assert_memory_equal(t.req.args[i].text.ptr, bytes, len);
}

static const char *allowed(void)
{
    assert_int_equal(t.req.response.header_count, 1);
    assert_string_equal(t.req.response.headers[0].name, "Allow");
    return t.req.response.headers[0].value;
}

static int setup(void **state)
{
    struct kvs_error err;
    static char self[] = "self";

    (void)state;
    return kvs__router_add(&OPS, self, &err);
}

static int teardown(void **state)
{
    (void)state;
    kvs_arena_fini(&t.req.arena);
    kvs__router_fini();
    return 0;
}

static int no_headers(void **state)
{
    (void)state;
    t.header_count = 0;
    return 0;
}

/* ---- paths ----------------------------------------------------------------------------------- */

/* Literal segments take precedence over parameters. A similar path is not found. */
static void test_router__paths__lead_to_methods(void **state)
{
    (void)state;
    good("/v1/tables/new");
    assert_string_equal(t.req.method->name, "item.new");
    good("/v1/tables/new/items");
    assert_string_equal(t.req.method->name, "item.list");
    good("/v1/tables/t/items/k?limit=7&");
    assert_string_equal(t.req.method->name, "item.get");
    assert_int_equal(t.req.args[P_LIMIT].u, 7);
    assert_int_equal(route(KVS_VERB_HEAD, "/v1/tables/t/items/k"), 0);
    assert_string_equal(t.req.method->name, "item.get");
    bad("/", 404, "resource_not_found", "'/'");
    bad("", 404, "resource_not_found", "");
    bad("/v1/tables/t", 404, "resource_not_found", "/v1/tables/t");
    bad("/v1/tables/t/items/", 404, "resource_not_found", "");
    bad("/v1/tables//items/k", 404, "resource_not_found", "");
    bad("/v1/tables/t/items/k/", 404, "resource_not_found", "");
    bad("/v1/tables/t/items/k/l", 404, "resource_not_found", "");
    bad("v1/tables/t/items/k", 404, "resource_not_found", "");
    bad("/v1/tables/t/ite%6ds/k", 404, "resource_not_found", "");
}

/* A parameter may contain the rest of the path. It is decoded once, and slashes stay. */
static void test_router__rest_of_a_path__is_one_parameter(void **state)
{
    (void)state;
    good("/files/a/b%2Fc/%252F?");
    assert_string_equal(t.req.method->name, "file");
    assert_true(kvs_slice_eq_str(t.req.args[0].text, "a/b/c/%2F"));
    good("/files/a");
    assert_true(kvs_slice_eq_str(t.req.args[0].text, "a"));
    bad("/files/", 404, "resource_not_found", "");
    bad("/files//a", 404, "resource_not_found", "");
    bad("/files", 404, "resource_not_found", "");
}

/* A parameter may be the first segment, but does not match "v1". Query parameters that clients of
 * other software add are ignored there. */
static void test_router__foreign_paths__leave_ours_alone(void **state)
{
    (void)state;
    good("/shop/prod?strange=1&known=2");
    assert_string_equal(t.req.method->name, "foreign");
    arg_is(2, "2", 1);
    good("/any/body");
    bad("/v1/prod", 404, "resource_not_found", "/v1/prod");
    bad("/v1/tables", 404, "resource_not_found", "/v1/tables");
}

/* Allow lists the verbs of a path, for OPTIONS and with 405. */
static void test_router__verbs__are_allowed_or_named(void **state)
{
    (void)state;
    assert_int_equal(route(KVS_VERB_OPTIONS, "/v1/tables/t/items/k"), 1);
    assert_int_equal(t.req.response.status, 204);
    assert_string_equal(allowed(), "OPTIONS, GET, HEAD, PUT");
    assert_int_equal(route(KVS_VERB_DELETE, "/v1/tables/t/items/k"), 1);
    assert_int_equal(t.req.response.status, 405);
    assert_string_equal(allowed(), "OPTIONS, GET, HEAD, PUT");
    assert_int_equal(route(UINT32_MAX, "/any"), 1);
    assert_int_equal(t.req.response.status, 405);
    assert_string_equal(allowed(), "OPTIONS, POST");
    assert_int_equal(route(KVS_VERB_HEAD, "/any"), 1);
    assert_int_equal(t.req.response.status, 405);
    assert_int_equal(route(KVS_VERB_OPTIONS, "*"), 1);
    assert_int_equal(t.req.response.status, 204);
    assert_int_equal(route(KVS_VERB_OPTIONS, "/v1/tables/t"), 1);
    assert_int_equal(t.req.response.status, 404);
    assert_int_equal(route(KVS_VERB_GET, "*"), 1);
    assert_int_equal(t.req.response.status, 404);
}

/* Two methods cannot have the same name or path. */
static void test_router__methods_in_conflict__are_refused(void **state)
{
    static const struct kvs_method NAME = {
        .name = "needed", .verb = KVS_VERB_GET, .path = "/other", .handler = handle};
    static const struct kvs_method PLACE = {.name = "other",
                                            .verb = KVS_VERB_GET,
                                            .path = "/v1/tables/{name}/items",
                                            .handler = handle};
    struct kvs_service_ops ops = {.size = sizeof ops, .method_count = 1, .methods = &NAME};
    struct kvs_error err;

    (void)state;
    assert_int_equal(kvs__router_add(&ops, NULL, &err), KVS_ECONFLICT);
    assert_non_null(strstr(err.msg, "'needed'"));
    ops.methods = &PLACE;
    assert_int_equal(kvs__router_add(&ops, NULL, &err), KVS_ECONFLICT);
    assert_non_null(strstr(err.msg, "'item.list' and 'other'"));
}

/* ---- parameters ------------------------------------------------------------------------------ */

/* Escapes are decoded once and may stand for any byte. '+' is a space in the query, and itself in
 * the path. */
static void test_router__escapes__are_decoded_once(void **state)
{
    (void)state;
    for (unsigned b = 0; b < 256; b++) {
        char target[80], byte = (char)b;

        (void)snprintf(target, sizeof target, "/v1/tables/t/items/a%%%02xb?raw=%%%02X", b, b);
        good(target);
        arg_is(P_KEY, (char[]){'a', byte, 'b'}, 3);
        arg_is(P_RAW, &byte, 1);
    }
    good("/v1/tables/t/items/a+b?raw=a+b%2B&%6cimit=5");
    arg_is(P_KEY, "a+b", 3);
    arg_is(P_RAW, "a b+", 4);
    assert_int_equal(t.req.args[P_LIMIT].u, 5);
    good("/v1/tables/t/items/%2525");
    arg_is(P_KEY, "%25", 3);
    bad("/v1/tables/t/items/%", 400, "malformed", "escape");
    bad("/v1/tables/t/items/%4", 400, "malformed", "escape");
    bad("/v1/tables/t/items/%g0", 400, "malformed", "escape");
    bad("/v1/tables/t/items/k?raw=%0", 400, "malformed", "escape");
    bad("/v1/tables/t/items/k?%zz=1", 400, "malformed", "escape");
}

#define Q(query) "/v1/tables/t/items/k?" query

/* Limits are defined by the method, and the error names them. */
static void test_router__bounds__are_checked(void **state)
{
    (void)state;
    good("/v1/tables/t/items/12345678");
    bad("/v1/tables/t/items/123456789", 400, "malformed", "'key' must be 1 to 8 bytes");
    bad("/v1/tables/123456789/items/k", 400, "malformed", "'table'");
    bad("/v1/tables/%ff/items/k", 400, "malformed", "UTF-8");
    bad("/v1/tables/%00/items/k", 400, "malformed", "UTF-8");
    good(Q("limit=1"));
    good(Q("limit=1000"));
    bad(Q("limit=0"), 400, "malformed", "'limit' must be 1 to 1000");
    bad(Q("limit=1001"), 400, "malformed", "1 to 1000");
    bad(Q("limit="), 400, "malformed", "whole number");
    bad(Q("limit=-1"), 400, "malformed", "whole number");
    bad(Q("limit=1.0"), 400, "malformed", "whole number");
    bad(Q("limit=18446744073709551617"), 400, "malformed", "whole number");
    good(Q("values=true"));
    bad(Q("values=True"), 400, "malformed", "true or false");
    bad(Q("values"), 400, "malformed", "true or false");
    good(Q("wait=0s"));
    good(Q("wait=1m"));
    assert_int_equal(t.req.args[P_WAIT].u, 60000);
    bad(Q("wait=61s"), 400, "malformed", "'wait' must be");
    bad(Q("wait=none"), 400, "malformed", "duration");
    bad(Q("wait=5"), 400, "malformed", "duration");
    good(Q("ttl=none"));
    assert_int_equal(t.req.args[P_TTL].u, 0);
    bad(Q("ttl=0s"), 400, "malformed", "'ttl' must be");
    good(Q("order=desc"));
    assert_int_equal(t.req.args[P_ORDER].u, 1);
    bad(Q("order=up"), 400, "malformed", "one of asc, desc");
    good(Q("text=%e2%82%ac"));
    bad(Q("text=12345"), 400, "malformed", "bytes long");
    bad(Q("text=%c0%80"), 400, "malformed", "UTF-8");
}

/* Unknown, repeated and missing parameters are errors. An absent optional one has its default. */
static void test_router__names__are_known_and_come_once(void **state)
{
    (void)state;
    bad(Q("limti=1"), 400, "unknown_parameter", "'limti'. Did you mean 'limit'?");
    bad(Q("zzzzzz=1"), 400, "unknown_parameter", "unknown parameter 'zzzzzz'\"");
    bad(Q("key=1"), 400, "unknown_parameter", "'key'");
    bad(Q("%00'=1"), 400, "unknown_parameter",
        "'?"
        "?'");
    bad(Q("limit=1&limit=1"), 400, "malformed", "'limit' is given twice");
    bad(Q("raw&raw"), 400, "malformed", "'raw' is given twice");
    bad("/needed", 400, "malformed", "'id' is required");
    good("/needed?id=3");
    good(Q("&&raw=&"));
    arg_is(P_RAW, "", 0);
    assert_int_equal(t.req.args[P_LIMIT].u, 100);
    assert_int_equal(t.req.args[P_ORDER].u, 0);
    assert_false(kvs_arg_given(&t.req, P_VALUES));
}

/* Headers are parameters as well, and some may be repeated. */
static void test_router__headers__are_parameters(void **state)
{
    (void)state;
    with_header("X-Index", "a");
    with_header("X-Index", "b");
    with_header("X-Tag", "7");
    good(Q(""));
    arg_is(P_INDEX, "a", 1);
    assert_memory_equal(t.req.args[P_INDEX].next->text.ptr, "b", 1);
    assert_null(t.req.args[P_INDEX].next->next);
    assert_int_equal(t.req.args[P_TAG].u, 7);
    with_header("X-Tag", "8");
    bad(Q(""), 400, "malformed", "header 'X-Tag' is given twice");
    t.header_count = 0;
    with_header("X-Tag", "10");
    bad(Q(""), 400, "malformed", "header 'X-Tag' must be 0 to 9");
    t.header_count = 0;
    with_header("X-Index", "\xff");
    bad(Q(""), 400, "malformed", "header 'X-Index' must be UTF-8");
    t.header_count = 0;
    for (uint32_t i = 0; i < 70; i++) {
        with_header("X-Index", "a");
    }
    bad(Q(""), 400, "malformed", "more than 64 times");
}

/* If there is no memory for a header, the request must not be executed as if it were missing. */
static void test_router__a_header_without_memory__is_not_missing(void **state)
{
    (void)state;
    with_header("X-Tag", NULL);
    bad(Q(""), 507, "no_memory", "out of memory");
    t.header_count = 0;
    with_header("X-Index", "a");
    with_header("X-Index", NULL);
    bad(Q(""), 507, "no_memory", "out of memory");
}

/* A condition that the method does not support is refused. If it were ignored, the write would do
 * what the caller wanted to prevent. */
static void test_router__conditions__are_looked_at_or_refused(void **state)
{
    (void)state;
    with_header("If-None-Match", "*");
    good(Q(""));
    assert_int_equal(route(KVS_VERB_PUT, Q("")), 1);
    assert_int_equal(t.req.response.status, 400);
    assert_non_null(strstr(t.req.response.body.ptr, "'If-None-Match'"));
    t.header_count = 0;
    with_header("If-Match", "\"1-1\"");
    assert_int_equal(route(KVS_VERB_PUT, Q("")), 1);
    assert_int_equal(t.req.response.status, 400);
    assert_int_equal(route(KVS_VERB_POST, "/conditional"), 0);
}

/* ---- dispatch -------------------------------------------------------------------------------- */

/* The status of a request with this body. The handler runs only if it is 200. */
static uint32_t dispatched(uint32_t verb, const char *target, const char *type, const char *body)
{
    handled = 0;
    assert_int_equal(route(verb, target), 0);
    t.req.content_type = type == NULL ? kvs_slice(NULL, 0) : kvs_slice_str(type);
    t.req.body = kvs_slice_str(body);
    kvs__request_dispatch(kvs__mem_host(), &t.req);
    assert_int_equal(t.done, 1);
    assert_int_equal(handled, t.req.response.status == 200);
    return t.req.response.status;
}

/* A method gets the kind of body that it declares, or is not called. */
static void test_request__bodies__fit_their_method(void **state)
{
    const char *item = "/v1/tables/t/items/k";

    (void)state;
    assert_int_equal(dispatched(KVS_VERB_GET, item, NULL, ""), 200);
    assert_int_equal(dispatched(KVS_VERB_GET, item, NULL, "x"), 400);
    assert_int_equal(dispatched(KVS_VERB_PUT, item, "application/json", "x"), 200);
    assert_int_equal(dispatched(KVS_VERB_PUT, item, "APPLICATION/JSON ;a=b", "x"), 200);
    assert_int_equal(dispatched(KVS_VERB_PUT, item, "text/x", "x"), 200);
    assert_int_equal(dispatched(KVS_VERB_PUT, item, "application/json", ""), 400);
    assert_int_equal(dispatched(KVS_VERB_PUT, item, "application/jso", "x"), 415);
    assert_int_equal(dispatched(KVS_VERB_PUT, item, "application/json2", "x"), 415);
    assert_int_equal(dispatched(KVS_VERB_PUT, item, "text/x text/x", "x"), 415);
    assert_int_equal(dispatched(KVS_VERB_PUT, item, "", "x"), 415);
    assert_int_equal(dispatched(KVS_VERB_PUT, item, NULL, "x"), 415);
    assert_non_null(strstr(t.req.response.body.ptr, "\"outcome\":\"not_applied\""));
    assert_int_equal(dispatched(KVS_VERB_POST, "/any", NULL, "x"), 200);
    assert_int_equal(dispatched(KVS_VERB_POST, "/any", "whatever", ""), 200);
}

static int tells_outcome(void)
{
    kvs_problem(&t.req,
                &(struct kvs_problem){
                    .status = 421, .code = "not_leader", .outcome = KVS_OUTCOME_NOT_APPLIED},
                "another one leads");
    return strstr(t.req.response.body.ptr, "\"outcome\"") != NULL;
}

/* The outcome is added for writes only, so callers of kvs_problem need not know whether it was one.
 */
static void test_problem__outcome__is_told_of_writes_alone(void **state)
{
    (void)state;
    assert_int_equal(route(KVS_VERB_PUT, "/v1/tables/t/items/k"), 0);
    assert_true(tells_outcome());
    assert_int_equal(route(KVS_VERB_GET, "/v1/tables/t/items/k"), 0);
    assert_false(tells_outcome());
}

/* Methods for nodes have no path, and only nodes may call them by name. */
static void test_request__methods_of_peers__are_for_peers(void **state)
{
    (void)state;
    for (uint32_t access = KVS_ACCESS_VIEWER; access <= KVS_ACCESS_PEER; access++) {
        t.header_count = 0;
        with_header("id", "3");
        request_clear();
        t.req.method_name = "peers";
        t.req.access = access;
        assert_int_equal(kvs__router_route(&t.req), 0);
        assert_int_equal(t.req.args[0].u, 3);
        kvs__request_dispatch(kvs__mem_host(), &t.req);
        assert_int_equal(t.req.response.status, access == KVS_ACCESS_PEER ? 200 : 403);
    }
    t.header_count = 0;
    request_clear();
    t.req.method_name = "peers";
    assert_int_equal(kvs__router_route(&t.req), 1);
    assert_int_equal(t.req.response.status, 400);
    request_clear();
    t.req.method_name = "nobody";
    assert_int_equal(kvs__router_route(&t.req), 1);
    assert_int_equal(t.req.response.status, 404);
}

/* A transport that uses a request again can keep its arguments, but not its rights. */
static void test_router__same_args__are_kept_and_rights_are_checked(void **state)
{
    struct kvs_arg id;

    (void)state;
    with_header("id", "3");
    request_clear();
    t.req.method_name = "peers";
    assert_int_equal(kvs__router_route(&t.req), 0);
    id = t.req.args[0];
    t.header_count = 0;
    request_clear();
    t.req.method_name = "peers";
    t.req.args[0] = id;
    t.req.flags = KVS_REQUEST_SAME_ARGS;
    assert_int_equal(kvs__request_route(&t.req), 1);
    assert_int_equal(t.req.response.status, 403);
    assert_int_equal(t.req.args[0].u, 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_router__paths__lead_to_methods, no_headers),
        cmocka_unit_test_setup(test_router__rest_of_a_path__is_one_parameter, no_headers),
        cmocka_unit_test_setup(test_router__foreign_paths__leave_ours_alone, no_headers),
        cmocka_unit_test_setup(test_router__verbs__are_allowed_or_named, no_headers),
        cmocka_unit_test_setup(test_router__escapes__are_decoded_once, no_headers),
        cmocka_unit_test_setup(test_router__bounds__are_checked, no_headers),
        cmocka_unit_test_setup(test_router__names__are_known_and_come_once, no_headers),
        cmocka_unit_test_setup(test_router__headers__are_parameters, no_headers),
        cmocka_unit_test_setup(test_router__a_header_without_memory__is_not_missing, no_headers),
        cmocka_unit_test_setup(test_router__conditions__are_looked_at_or_refused, no_headers),
        cmocka_unit_test_setup(test_request__bodies__fit_their_method, no_headers),
        cmocka_unit_test_setup(test_problem__outcome__is_told_of_writes_alone, no_headers),
        cmocka_unit_test_setup(test_request__methods_of_peers__are_for_peers, no_headers),
        cmocka_unit_test_setup(test_router__same_args__are_kept_and_rights_are_checked, no_headers),
        cmocka_unit_test_setup(test_router__methods_in_conflict__are_refused, no_headers),
    };

    return cmocka_run_group_tests(tests, setup, teardown);
}
