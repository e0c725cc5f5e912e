/* SPDX-License-Identifier: MIT
 *
 * Methods and requests: how services are called, independent of the transport.
 *
 * A service declares each method once: name, HTTP verb and path, parameters with type, location,
 * limits and help text, the required role, its responses. From this table the host routes and
 * validates requests, checks access, collects statistics, and generates /openapi.json. A handler
 * receives a request with decoded and validated parameters. It completes the request once, now or
 * later, on any thread, and has nothing to do with sockets.
 *
 * Path of a request (T transport, H host, S service)
 *   T  fills verb, target, header(), arena of a request; calls host->route
 *   H  finds the method, decodes path and query once, checks every parameter and the caller's role;
 *      on failure fills the response and returns nonzero: T sends it without reading the body
 *   T  reads the body (at most req->body_size_max bytes; 0: its own limit), sets body and
 *      content_type, calls host->dispatch. Before that, T may still send a response of its own or
 *      drop the request; the host never completes a request that was not dispatched
 *   H  calls the handler on this loop
 *   S  fills req->response, now or later, on any thread, and calls host->complete
 *   H  collects statistics and calls req->done on req->loop. If S completed the request in its
 *      handler, this happens before host->dispatch returns
 *   T  sends, calls response.body_free if there is one, then frees the request with its arena
 *
 * On a loop, host->complete only marks the request. It and its arena stay valid, and nothing else
 * runs, until the callback that the host has called returns: the handler, a task, a timer or the
 * like. The response must not change meanwhile. On other threads, the request is gone at once. A
 * request that was posted to another loop, or forwarded, belongs to its receiver.
 *
 * If the client leaves before the response, T calls kvs_cancel; S must still complete the request.
 * A request that waits for something does so with kvs_suspend, which notices that.
 *
 * A transport other than HTTP (gRPC) sets `method_name` instead of the target and provides
 * parameters through `param()`; the rest is the same. Method names are the operationId in
 * /openapi.json, which also lists their parameters and responses. */
#ifndef KVS_METHOD_H
#define KVS_METHOD_H

#include "kvs/base.h"
#include "kvs/call.h"
#include "kvs/error.h"
#include "kvs/host.h"

#ifdef __cplusplus
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wshadow" /* some functions have the names of structures */
extern "C" {
#endif

enum kvs_verb {
    KVS_VERB_NONE = 0,
    KVS_VERB_GET = 1, /* also for HEAD; the transport then leaves out the body */
    KVS_VERB_PUT = 2,
    KVS_VERB_POST = 3,
    KVS_VERB_DELETE = 4,
    KVS_VERB_PATCH = 5,
    KVS_VERB_HEAD = 6,
    KVS_VERB_OPTIONS = 7, /* the host answers it: 204 with the header Allow */
};

enum kvs_place {
    KVS_IN_PATH = 1,
    KVS_IN_QUERY = 2,
    KVS_IN_HEADER = 3,
};

enum kvs_param_type {
    KVS_PARAM_BYTES = 1,    /* any bytes; min and max limit the length */
    KVS_PARAM_STR = 2,      /* UTF-8 without NUL; min and max limit the length */
    KVS_PARAM_UINT = 3,     /* a decimal number from min to max -> arg.u */
    KVS_PARAM_BOOL = 4,     /* true | false -> arg.u */
    KVS_PARAM_DURATION = 5, /* 500ms 30s 5m 24h, from min to max -> arg.u in ms */
    KVS_PARAM_ENUM = 6,     /* one of the choices -> arg.u is its index */
    KVS_PARAM_TTL = 7,      /* a duration, or "none" -> arg.u in ms, 0 for none */
};

#define KVS_PARAM_REQUIRED 1u
/* For a header or a query parameter that may occur several times; follow arg.next. A
 * client or proxy may also join headers with commas, and then they are one value. */
#define KVS_PARAM_REPEAT 2u
#define KVS_PARAM_REST   4u /* the last parameter of a path: includes slashes */
/* For a header that is a list; repeated headers are joined with commas. */
#define KVS_PARAM_LIST 8u
/* For a duration: unless it is 0, the request may wait for a long time. */
#define KVS_PARAM_WAIT 16u
/* A parameter of the path has them also by its name: `application`,
 * `table` and `key`, in this order.
 *
 * It names what the request concerns. A caller who is limited to some tables may call the method
 * only if its patterns match this value. A method has at most one such parameter, in its path. */
#define KVS_PARAM_SCOPE 32u
/* The same, for the name of a table. The audit trail and the slow requests show it as that, and a
 * caller's restrictions keep it out of the tables that they protect. */
#define KVS_PARAM_TABLE 64u
/* It names an item, so the audit trail and the hot keys treat it as a key. Outside of the path, it
 * takes the place of the path's key if it is given. */
#define KVS_PARAM_KEY 128u

struct kvs_param {
    const char *name; /* as in requests: "partition_key", "If-Match" */
    uint32_t place;   /* enum kvs_place */
    uint32_t type;    /* enum kvs_param_type */
    uint32_t flags;   /* KVS_PARAM_REQUIRED ... */
    uint32_t reserved;
    uint64_t min, max;          /* the meaning depends on the type; both 0: unlimited */
    const char *fallback;       /* the default as text, which is documented and parsed; or NULL */
    const char *const *choices; /* ENUM: ends with NULL */
    const char *help;
};

/* Entries for a table of parameters, with a name, a type and further members:
 *   KVS_QUERY("limit", UINT, .min = 1, .max = 1000, .help = "maximum number of items") */
#define KVS_PATH(name_, type_, ...)                                                                \
    {                                                                                              \
        .name = (name_), .place = KVS_IN_PATH, .type = KVS_PARAM_##type_, __VA_ARGS__              \
    }
#define KVS_QUERY(name_, type_, ...)                                                               \
    {                                                                                              \
        .name = (name_), .place = KVS_IN_QUERY, .type = KVS_PARAM_##type_, __VA_ARGS__             \
    }
#define KVS_HEADER(name_, type_, ...)                                                              \
    {                                                                                              \
        .name = (name_), .place = KVS_IN_HEADER, .type = KVS_PARAM_##type_, __VA_ARGS__            \
    }

/* The role that a caller needs. Each role includes the rights of those above it in this list. */
enum kvs_access {
    KVS_ACCESS_NONE = 0, /* everyone: health, version */
    KVS_ACCESS_VIEWER = 1,
    KVS_ACCESS_WRITER = 2,
    KVS_ACCESS_OPERATOR = 3,
    KVS_ACCESS_ADMIN = 4,
    KVS_ACCESS_PEER = 5, /* only other servers of the cluster; not in /openapi.json */
};

struct kvs_answer {
    uint32_t status;
    uint32_t reserved;
    const char *content_type; /* NULL if there is no body */
    const char *schema;  /* name of a schema of this service or of the host ("Problem"), or NULL */
    const char *headers; /* names of headers, separated by spaces: "ETag KVS-Partition"; or NULL */
    const char *help;
};

/* A schema with its name, for components/schemas of the OpenAPI document: a JSON Schema (2020-12),
 * or its short form, in which lowercase words are the types of JSON Schema or `any`, and
 * capitalized ones are other schemas:
 *
 *   {id: integer, name?: string|null, state: 'up'|'down', nodes: [Node], by: {*: any}}
 *
 * A range (integer 1..9, string ..63), a pattern (string /^[a-z]+$/) and a description in
 * parentheses can follow a type, in this order. */
struct kvs_schema {
    const char *name;
    const char *json;
};

#define KVS_METHOD_PARAM_MAX   20u /* so many fit into kvs_request.args */
#define KVS_METHOD_PARAM_LIMIT 32u /* a method with more than 20 must read them with kvs_arg_at */

#define KVS_METHOD_BODY_NONE     0u /* a request with a body is refused with 400 */
#define KVS_METHOD_BODY_OPTIONAL 1u
#define KVS_METHOD_BODY_REQUIRED 2u
/* May wait for a long time, so the time limit for requests does not apply. */
#define KVS_METHOD_LONG_POLL 16u
#define KVS_METHOD_WRITE     32u /* problems of this method have the member `outcome` */
/* Requests with the header X-Hub-Signature-256 need no token, because the handler checks the
 * signature. The same holds for X-Hub-Signature and X-Gitlab-Token, if the method declares that
 * header and the request has no Authorization. */
#define KVS_METHOD_SIGNED 64u
/* The body may have any size. It comes in pieces if the transport supports that; see `next`. */
#define KVS_METHOD_BODY_PIECES 128u
/* The body names the table. The handler must check that kvs_request.tables includes it. */
#define KVS_METHOD_BODY_TABLE 256u
/* For clients that were written for other servers. Query parameters that are not declared are
 * ignored, and the token may be the password of Basic authentication. */
#define KVS_METHOD_FOREIGN 512u
/* 1024 is KVS_METHOD_AUDITED; see kvs/access.h.
 *
 * It can give a table the name or the contents of another one, which would evade deny=. So callers
 * with that restriction are refused. */
#define KVS_METHOD_REPLACES_TABLES 2048u
/* It creates tokens or the like, which could have more rights. So callers with any restriction are
 * refused. */
#define KVS_METHOD_MAKES_CREDENTIALS 4096u
#define KVS_METHOD_SIGNS_IN          8192u /* see kvs_audit_event.is_sign_in */
/* Since ABI 1.11. It reads the data of applications, or writes it if it has KVS_METHOD_WRITE. So
 * its requests count in the throughput, latency and errors of the server. Its table and key are
 * the parameters with KVS_PARAM_TABLE and KVS_PARAM_KEY, or those of kvs_count_items. */
#define KVS_METHOD_DATA 16384u

struct kvs_request;
typedef void kvs_handler_fn(void *self, struct kvs_request *req);

struct kvs_method {
    const char *name; /* "items.put" */
    uint32_t verb;    /* enum kvs_verb; KVS_VERB_NONE: not available over HTTP */
    uint32_t flags;   /* KVS_METHOD_* */
    /* "/v1/tables/{table}/items/{key}"; each segment is a literal or a parameter. */
    const char *path;
    uint32_t access; /* enum kvs_access */
    uint32_t reserved;
    const struct kvs_param *params; /* [param_count]; those of the path first, in its order */
    uint32_t param_count;           /* <= KVS_METHOD_PARAM_LIMIT */
    uint32_t answer_count;
    /* [answer_count]; problems that are common (400, 401, ..) need not be listed. */
    const struct kvs_answer *answers;
    /* Accepted content types, separated by spaces. "*": any; NULL: there is no body. */
    const char *body_types;
    const char *body_schema; /* schema of the JSON body, or NULL */
    uint64_t body_size_max;  /* 0: the limit of the transport; the handler may have a lower one */
    const char *summary;     /* one line */
    const char *help;        /* a paragraph, or NULL */
    /* Called on req->loop, or on the loop of a caller within the process. Must complete the request
     * once, now or later. */
    kvs_handler_fn *handler;
};

/* An entry for a table of methods, and its lists of parameters and answers:
 *   KVS_METHOD("notes.get", GET, "/v1/notes/{id}", VIEWER, notes_get, KVS_PARAMS(NOTE_PARAMS),
 *              KVS_ANSWERS(NOTE_ANSWERS), .summary = "Read a note")
 * In C++, the arguments after the handler must be in the order of the structure. */
#if defined(__cplusplus) && __cplusplus >= 201402L
static constexpr kvs_method kvs_method_with(kvs_method m, const char *name, uint32_t verb,
                                            const char *path, uint32_t access,
                                            kvs_handler_fn *handler)
{
    m.name = name;
    m.verb = verb;
    m.path = path;
    m.access = access;
    m.handler = handler;
    return m;
}
#define KVS_METHOD(name_, verb_, path_, access_, handler_, ...)                                    \
    kvs_method_with({__VA_ARGS__}, (name_), KVS_VERB_##verb_, (path_), KVS_ACCESS_##access_,       \
                    (handler_))
#else
#define KVS_METHOD(name_, verb_, path_, access_, handler_, ...)                                    \
    {                                                                                              \
        .name = (name_), .verb = KVS_VERB_##verb_, .path = (path_),                                \
        .access = KVS_ACCESS_##access_, .handler = (handler_), __VA_ARGS__                         \
    }
#endif
#define KVS_ANSWER(status_, content_type_, schema_, headers_, help_)                               \
    {                                                                                              \
        .status = (status_), .content_type = (content_type_), .schema = (schema_),                 \
        .headers = (headers_), .help = (help_)                                                     \
    }
#define KVS_PARAMS(list)  .params = (list), .param_count = KVS_ARRAY_COUNT(list)
#define KVS_ANSWERS(list) .answer_count = KVS_ARRAY_COUNT(list), .answers = (list)

/* ---- request --------------------------------------------------------------------------------- */

struct kvs_arg {
    struct kvs_slice text; /* decoded; ptr is NULL if it is missing and has no default */
    uint64_t u;            /* for UINT, BOOL, DURATION, ENUM and TTL */
    struct kvs_arg *next;  /* for REPEAT: the next value */
};

#define KVS_RESPONSE_HEADER_MAX 12u

struct kvs_header {
    const char *name;  /* static */
    const char *value; /* ends with NUL; static or in the arena */
};

struct kvs_response {
    uint32_t status;
    uint32_t header_count;
    struct kvs_header headers[KVS_RESPONSE_HEADER_MAX];
    const char *content_type; /* ends with NUL; static or in the arena; NULL: no body */
    /* Valid until body_free is called, or as long as the arena. For a 304, set the body of the 200:
     * its length is reported, but it is not sent. */
    struct kvs_slice body;
    void (*body_free)(void *arg); /* called once, on any thread; may be NULL */
    void *body_arg;
};

/* What requests have used. Read and written atomically. Errors are 429 and 5xx; bytes are those of
 * the bodies. */
struct kvs_usage {
    uint64_t requests, errors, received_bytes, sent_bytes;
};

/* The counters of a further table that a request uses. They are of the same kind as its `usage`. */
struct kvs_further_usage {
    struct kvs_usage *usage;
    const struct kvs_further_usage *next;
};

#define KVS_REQUEST_ID_SIZE 24
#define KVS_REQUEST_MAGIC   0x4b565251u /* "KVRQ" */
/* It has the header KVS-Route: direct. Do not forward it, but name the right server (421). */
#define KVS_REQUEST_DIRECT    8u
#define KVS_REQUEST_WAITS     16u /* it has a parameter with KVS_PARAM_WAIT; see kvs_may_rest */
#define KVS_REQUEST_EFFECT    32u /* it may have taken effect; see kvs_effect_possible */
#define KVS_REQUEST_SUSPENDED 0x20000u /* it must not be completed before it is resumed */
/* Set by a transport after route: it reports the commands within; see struct kvs_commands. */
#define KVS_REQUEST_COMMANDS 0x400000u
/* Set by route: the client's certificate has ended, or is about to. The transport should close the
 * connection gracefully, so that the client can present a new one. */
#define KVS_REQUEST_LAST 0x20000000u

/* For a service that sends requests on; 0 at first. */
struct kvs_routing {
    uint16_t restarts; /* how often it has started the request again */
    uint16_t stage;    /* where the request is */
};

struct kvs_request {
    uint32_t magic; /* KVS_REQUEST_MAGIC */
    uint32_t size;
    /* For the owner of the request, for example to post it to another loop. */
    struct kvs_task task;

    /* Set by the transport before route. */
    uint32_t loop;           /* the loop on which it arrived, and on which done is called */
    uint32_t verb;           /* enum kvs_verb */
    struct kvs_slice target; /* path and query, not decoded */
    const char *method_name; /* "items.put", instead of verb and target; or NULL */
    /* Returns the value of a request header, whose name is compared without case. ptr is NULL if
     * the header is missing (len is 0) or if out of memory (len is not 0). `nth` counts repeated
     * headers from 0. */
    struct kvs_slice (*header)(struct kvs_request *req, const char *name, uint32_t nth);
    /* Like header, for a parameter by its exact name. Only used with method_name. */
    struct kvs_slice (*param)(struct kvs_request *req, const char *name, uint32_t nth);
    void (*done)(struct kvs_request *req);
    const char *transport; /* "rest", "grpc", "local" */
    const char *peer;      /* address of the caller, for the audit log; or NULL */
    void *transport_data;
    struct kvs_arena arena;

    /* Set by route. */
    const struct kvs_method *method;           /* NULL if there is no such method */
    void *service;                             /* `self` of the service */
    struct kvs_arg args[KVS_METHOD_PARAM_MAX]; /* in the order of method->params */
    uint64_t body_size_max;
    /* Ends with NUL; the response has it in the header KVS-Request-Id. */
    char id[KVS_REQUEST_ID_SIZE];
    uint64_t start_ns; /* monotonic clock */

    /* Set by the transport before dispatch. */
    struct kvs_slice body;         /* the whole body; valid until done is called */
    struct kvs_slice content_type; /* the header as it was sent, or empty */

    /* Set by the service. */
    struct kvs_response response;
    void *state; /* for the handler, if it works in several steps */

    void *host_data; /* used by the host */
    /* The caller's role, enum kvs_access. route sets it. If a request claims to come from another
     * server, the transport first sets KVS_ACCESS_PEER, and route verifies that. */
    uint32_t access;
    uint32_t flags; /* KVS_REQUEST_*; set by the host */
    /* Another server has forwarded this request, so it must not be forwarded again; set by the
     * transport. */
    uint32_t forwarded;
    struct kvs_routing routing;
    /* Name of the caller: its token, "TOKEN/USER", "PLUGIN:NAME" (see kvs/access.h), or a user of
     * this process; or NULL. */
    const char *caller;
    /* The only tables that the caller may access, see kvs_table_in; NULL: all. */
    const char *tables;
    /* The service may set this before host->forward. It is called on `loop` if another server can
     * be tried: the peer was unreachable, responded with 421, or was lost during a read. If it is
     * NULL, the caller gets a 503 or 504. */
    void (*turned_back)(struct kvs_request *req);

    /* For bodies and responses that are too large for one piece. The transport sets these. pieces:
     * it can send a response in pieces; body_more: `body` is only a piece, and more will follow
     * (KVS_METHOD_BODY_PIECES); gone: the client has disconnected.
     *
     * A service that has more to do sets `next` before it calls host->complete. A status other than
     * 0 means that the response has a piece to send. Status 0 means that the service has processed
     * this piece of the body and waits for more. When the piece has been sent, or more has arrived,
     * `next` is called on `loop`, and must complete the request again. To finish, the service
     * completes the request without setting `next`.
     *
     * Status, content type and headers are those of the first piece. If a later piece has a status
     * of 400 or above, the status is logged, the body is sent, and the connection is then cut off,
     * so that the client does not believe that the response is complete. If `gone` is set, `next`
     * must only clean up and complete the request for the last time. */
    uint32_t pieces, body_more, gone;
    /* Used by the host: identifies the tokens that were valid when the request was admitted. */
    uint32_t rights;
    void (*next)(struct kvs_request *req);

    /* Nobody waits for the response any more. Use these members only through
     * kvs_cancel, kvs_canceled and kvs_on_cancel. */
    uint64_t canceled;
    void (*on_cancel)(void *arg);
    void *cancel_arg;
    /* A service may set this. The host then adds the request to these counters,
     * which must outlive it. */
    struct kvs_usage *usage;

    /* Set by the host before `done`: 1 + the loop on which the request would have cost least,
     * because it was served there; or 0. A transport may move the connection to that loop. */
    uint64_t best_loop_plus_one;
    struct kvs_sequence *sequence;          /* see kvs/transport.h; or NULL */
    const struct kvs_call_arg *forward_arg; /* host->forward adds it for param(); or NULL */
    /* Set by the transport before route: the client's certificate (DER), if the transport has
     * verified it with tls.client_ca; otherwise empty. Valid until done is called. */
    struct kvs_slice certificate;
    /* Set by route: the Redis commands that the caller is denied, and its only channels, as in
     * "deny=keys channels=shop:*"; or NULL. */
    const char *restrictions;
    /* Why the host has refused the caller, for the audit trail; or NULL. It may say more than the
     * caller should learn. */
    const char *reason;

    /* Since ABI 1.11. Used by the host; see kvs_charge. */
    void (*charge)(void *lane);
    void (*step_aside)(struct kvs_request *req);
    void *lane, *slot;
    /* A service may set this, like `usage`. The list must be valid as long as the arena. */
    const struct kvs_further_usage *further_usage;
    struct kvs_slice first_table, first_key; /* used by the host; see kvs_count_items */
};

/* The items that the body of a request names. */
struct kvs_items {
    uint32_t size, count;
    const void *arg;
    /* Sets the key of one, unless it has none, and its table, unless that is the method's. */
    void (*describe)(const void *arg, uint32_t index, struct kvs_slice *ret_table,
                     struct kvs_slice *ret_key);
};

/* Tells the host which items a request uses, if its parameters do not say so. Each of them then
 * counts for the hot keys, and the slow requests show the first. Call this after checking the
 * caller's rights, and before completing the request. Only the first call has an effect. */
static inline void kvs_count_items(const struct kvs_host *host, struct kvs_request *req,
                                   const struct kvs_items *items)
{
    host->count_items(host->ctx, req, items);
}

/* The `detail` of the 503 `busy` with which the host refuses a request that has waited in vain. */
#define KVS_DETAIL_OVERLOADED "this server has more such requests than it can serve: try again"

/* Has the rest of the running task counted as the cost of this request. The host lets costly kinds
 * of requests wait before their handler, so that a crowd of them cannot stop the server. It sees
 * the time of the handler by itself. Call this in each further task that may compute for long. */
static inline void kvs_charge(const struct kvs_request *req)
{
    if (KVS_HAS(req, slot) && req->charge != NULL) {
        req->charge(req->lane);
    }
}

/* Lets the next request of its kind begin. Call this when a request starts to wait for something
 * that the others may not need, such as a certain item. */
static inline void kvs_step_aside(struct kvs_request *req)
{
    if (KVS_HAS(req, slot) && req->slot != NULL) {
        req->step_aside(req);
    }
}

/* ---- Support library (statically linked) ----------------------------------------------------- */

struct kvs_buf;

/* Writes the text of a kvs_schema as JSON. Returns KVS_EINVAL if it is malformed. */
int kvs_schema_put(struct kvs_buf *b, const char *text);

/* Adds a response header. `value` must be valid as long as the arena. More than
 * KVS_RESPONSE_HEADER_MAX headers are a bug, which aborts the process. */
void kvs_response_header(struct kvs_request *req, const char *name, const char *value);

/* Whether the request may wait for minutes, because of its method or a parameter. Call it only
 * after route has read the path and the query. */
static inline int kvs_may_rest(const struct kvs_request *req)
{
    return (req->flags & KVS_REQUEST_WAITS) != 0 ||
           (req->method != NULL && (req->method->flags & KVS_METHOD_LONG_POLL) != 0);
}

/* How long the request asks to wait, by its parameter with KVS_PARAM_WAIT. */
static inline uint64_t kvs_wait_ms(const struct kvs_request *req)
{
    for (uint32_t i = 0; (req->flags & KVS_REQUEST_WAITS) != 0 && i < req->method->param_count;
         i++) {
        if ((req->method->params[i].flags & KVS_PARAM_WAIT) != 0) {
            return req->args[i].u;
        }
    }
    return 0;
}

/* Whether the client has left, so that the response will be discarded. Any thread may ask. */
static inline int kvs_canceled(const struct kvs_request *req)
{
    return __atomic_load_n(&req->canceled, __ATOMIC_RELAXED) != 0;
}

/* Has fn(arg) called once if the request is canceled from now on; check kvs_canceled first. This
 * function and fn run on req->loop. It holds until it is called with NULL, or the request is
 * forwarded, suspended or completed. Call it with NULL before another thread gets the request. This
 * is for passing a cancellation on to a call; to wait, use kvs_suspend. */
static inline void kvs_on_cancel(struct kvs_request *req, void (*fn)(void *arg), void *arg)
{
    req->on_cancel = fn;
    req->cancel_arg = arg;
}

/* For transports: says that nobody waits for the response to a dispatched request. Call it on
 * req->loop, before `done` was called, which may happen within this function. */
static inline void kvs_cancel(struct kvs_request *req)
{
    void (*fn)(void *arg) = req->on_cancel;

    __atomic_store_n(&req->canceled, 1u, __ATOMIC_RELAXED);
    req->on_cancel = NULL;
    if (fn != NULL) {
        fn(req->cancel_arg);
    }
}

/* A write calls kvs_effect_possible before the step that may change something. If it then ends with
 * a problem, the host reports the outcome `unknown` instead of `not_applied`, whoever has written
 * the problem. Only kvs_effect_none, for a step that is known to have failed, takes that back. */
static inline void kvs_effect_possible(struct kvs_request *req)
{
    req->flags |= KVS_REQUEST_EFFECT;
}

static inline void kvs_effect_none(struct kvs_request *req)
{
    req->flags &= ~KVS_REQUEST_EFFECT;
}

/* For hosts, when a request is completed, and for transports that replace a response: applies the
 * rule of kvs_effect_possible. A write that has succeeded counts as one with an effect. */
void kvs_effect_judge(struct kvs_request *req);
/* For hosts, before a response goes to the transport: replaces it with a 507 if req->arena has
 * failed, unless more pieces follow. Returns whether it did. Includes kvs_effect_judge. */
int kvs_response_judge(struct kvs_request *req);

/* For hosts: whether a forwarded request may be sent to another server after the first one has
 * returned this rc and status. That is safe if the first server did not execute the request, or if
 * the request only reads and the connection was lost. */
static inline int kvs_may_forward_again(const struct kvs_request *req, int rc, uint32_t status)
{
    int lost = rc == KVS_EPEER || (rc == KVS_ETIMEDOUT && kvs_may_rest(req));
    int reads = req->method->verb == KVS_VERB_GET && req->turned_back != NULL;

    return rc == KVS_EUNREACHABLE || (rc == 0 && status == 421) || (lost && reads);
}

/* The argument for parameter i. If they do not all fit into req->args, the last place there points
 * to the remaining ones. */
static inline struct kvs_arg *kvs_arg_at(const struct kvs_request *req, uint32_t i)
{
    const uint32_t last = KVS_METHOD_PARAM_MAX - 1;

    if (i >= last && req->method->param_count > KVS_METHOD_PARAM_MAX) {
        return &req->args[last].next[i - last];
    }
    return (struct kvs_arg *)(uintptr_t)(req->args + i);
}

/* For hosts: makes all arguments of req->method missing. */
static inline void kvs_args_clear(struct kvs_request *req)
{
    const uint32_t last = KVS_METHOD_PARAM_MAX - 1, count = req->method->param_count;

    memset(req->args, 0, (count <= last ? count : last + 1) * sizeof req->args[0]);
    if (count > KVS_METHOD_PARAM_MAX) {
        req->args[last].next =
            (struct kvs_arg *)kvs_arena_xcalloc(&req->arena, (count - last) * sizeof req->args[0]);
    }
}

/* The value of parameter i, or its default. ptr is NULL if it has neither. */
static inline struct kvs_slice kvs_arg(const struct kvs_request *req, uint32_t i)
{
    return kvs_arg_at(req, i)->text;
}

static inline int kvs_arg_given(const struct kvs_request *req, uint32_t i)
{
    return kvs_arg_at(req, i)->text.ptr != NULL;
}

/* All lines of a request header that is a list, joined with commas (RFC 9110, 5.3). ptr is NULL if
 * the header is missing, or if the arena has failed. */
struct kvs_slice kvs_header_list(struct kvs_request *req, const char *name);

/* ---- problems (RFC 9457) --------------------------------------------------------------------- */

enum kvs_outcome {
    KVS_OUTCOME_NONE = 0, /* not a write */
    KVS_OUTCOME_NOT_APPLIED = 1,
    KVS_OUTCOME_APPLIED = 2,
    KVS_OUTCOME_UNKNOWN = 3,
};

/* In JSON, a reason is the end of its name in lowercase, such as too_old. */
enum kvs_reason {
    KVS_REASON_NONE = 0,
    /* Why changes can no longer be read (410). */
    KVS_REASON_TOO_OLD = 1,   /* they were deleted because of their age */
    KVS_REASON_LOST = 2,      /* a replica that did not have them became leader */
    KVS_REASON_NEW_TABLE = 3, /* the cursor belongs to another table */
    /* Which condition has failed (412). */
    KVS_REASON_MISSING = 4, /* the item does not exist */
    KVS_REASON_EXISTS = 5,  /* it exists already */
    KVS_REASON_VERSION = 6, /* it has another version */
    KVS_REASON_WHERE = 7,   /* its value does not pass the filter */
};

/* Code words that tell clients what went wrong, by HTTP status. If `retryable` is set, the same
 * request may succeed later.
 *
 *   307  not_here
 *   400  malformed, malformed_json, invalid_backup, invalid_body, invalid_setting,
 *        unknown_parameter, unknown_member, unknown_plugin, unknown_setting, peer_version
 *   401  unauthenticated               403  forbidden
 *   404  not_found, table_not_found, index_not_found, partition_not_found, node_not_found,
 *        member_not_found, job_not_found, backup_not_found, resource_not_found (no such path here)
 *   405  method_not_allowed            406  not_acceptable
 *   409  conflict, exists, already_exists, not_a_number, not_enough_nodes, limit_reached,
 *        node_active, node_alive, node_not_active, last_replica, quorum_at_risk, foreign_cluster,
 *        offset_passed, stale_epoch, fenced, upgrade_unfinished, server_too_old, layout_changed,
 *        metadata_lost, patch_failed, index_refused, wrong_type, duplicate, check_failed
 *   410  changes_gone, response_not_kept, table_replaced
 *   412  precondition_failed           413  too_large
 *   414  target_too_long               415  unsupported_media
 *   421  not_leader, not_here          422  idempotency_reused
 *   429  too_many, backup_running, rate_limited   431  header_too_large
 *   499  canceled (the client has left, so this is seen in logs and metrics only)
 *   500  internal                      501  not_supported
 *   503  busy, held, no_leader, not_enough_replicas, not_committed, not_ready, index_building,
 *        table_changed, node_unreachable, peer_unreachable, not_dropped, stopping, storage_failed
 *   504  timeout, outcome_unknown, peer_lost      505  version_not_supported
 *   507  no_space, no_memory, memory_limit, table_full */
struct kvs_problem {
    uint32_t status;
    uint32_t outcome; /* enum kvs_outcome */
    uint32_t retryable;
    uint32_t reason;    /* 410 and 412: enum kvs_reason */
    const char *code;   /* a word from the list above, such as "precondition_failed" */
    const char *leader; /* for 421: address of the leader; or NULL */
    /* For 413 and 429: the limit that was exceeded. For layout_changed: the number of partitions.
     * 0: none. */
    uint64_t limit;
    /* For 429 and 503; 0: none. Also sent as Retry-After, rounded up to seconds. */
    uint64_t retry_after_ms;
    const char *role, *needs; /* for 403: the caller's role, and the one that is needed; or NULL */
};

/* Sets the response to a problem (application/problem+json). `detail` should say what the caller
 * can do. Does not complete the request. If the method has KVS_METHOD_WRITE, the outcome NONE is
 * sent as not_applied; but see kvs_effect_possible. */
void kvs_problem(struct kvs_request *req, const struct kvs_problem *problem, const char *detail_fmt,
                 ...) KVS_PRINTF(3, 4);
/* Writes a problem as JSON into the arena, for the results of a batch. Returns an empty text if out
 * of memory. */
struct kvs_slice kvs_problem_json(struct kvs_arena *arena, const struct kvs_problem *problem,
                                  const char *instance, const char *detail);
/* Sets the response to the problem that corresponds to a KVS_E* code, with this detail. */
void kvs_problem_code(struct kvs_request *req, int code, const char *detail);
/* Like kvs_problem, for problems that have only a status and a code. */
void kvs_refuse(struct kvs_request *req, uint32_t status, const char *code, const char *detail_fmt,
                ...) KVS_PRINTF(4, 5);
/* Like kvs_refuse, but the client may try again after this time. */
void kvs_postpone(struct kvs_request *req, uint32_t status, const char *code, uint64_t after_ms,
                  const char *detail_fmt, ...) KVS_PRINTF(5, 6);
/* Sets the response to 507, because the server is out of memory. Not needed if the allocation was
 * in req->arena. */
void kvs_no_memory(struct kvs_request *req);
/* Sets the response to 499, because the request was canceled. */
void kvs_no_client(struct kvs_request *req);

/* A problem as its recipient sees it. Members that are missing, or too long, are 0 or "". */
struct kvs_problem_seen {
    uint32_t outcome; /* enum kvs_outcome */
    uint32_t retryable;
    char code[64], leader[256], detail[2048];
};

/* Reads a problem document without allocating memory. The text is not trusted; if it is not a JSON
 * object, everything is missing. */
void kvs_problem_read(struct kvs_slice text, struct kvs_problem_seen *ret);

/* ---- responses ------------------------------------------------------------------------------- */

/* Sets the response, whose body must be valid until the request is freed. */
void kvs_respond(struct kvs_request *req, uint32_t status, const char *type, struct kvs_slice body);
/* Like kvs_respond, with the contents of `take_body` as the body. The buffer is freed with the
 * request, or immediately if it ran out of memory, in which case the response is 507. Either way,
 * `take_body` is empty afterwards. */
void kvs_respond_buf(struct kvs_request *req, uint32_t status, const char *type,
                     struct kvs_buf *take_body);
/* Completes a request whose response is set. */
void kvs_complete(const struct kvs_host *host, struct kvs_request *req);
/* Allocates zeroed memory of a size that the client decides, which is freed with the request. If
 * out of memory, responds with 507, completes the request and returns NULL. New code should use
 * kvs_arena_calloc, and complete the request itself. */
void *kvs_request_alloc(const struct kvs_host *host, struct kvs_request *req, size_t n);

/* ---- waiting --------------------------------------------------------------------------------- */

enum kvs_wake_reason {
    KVS_WAKE_READY = 0,    /* the service has called kvs_wake */
    KVS_WAKE_TIME = 1,     /* limit_ms is over */
    KVS_WAKE_CANCELED = 2, /* the client has left; this takes precedence over the other reasons */
    KVS_WAKE_STOPPING = 3, /* the service is about to drain, or has done so: do not wait again */
};

/* The work must go on if the client leaves, so the reason is never KVS_WAKE_CANCELED. */
#define KVS_WAIT_WITHOUT_CLIENT 1u
/* The service needs the request while it drains. KVS_WAKE_STOPPING comes only after that. */
#define KVS_WAIT_THROUGH_DRAIN 2u

#define KVS_WAIT_FOREVER UINT64_MAX

struct kvs_waits;

/* Usually a member of the service's state, in the request's arena. It must start as zero, and can
 * be used again when `resume` has been called. */
struct kvs_wait {
    void (*resume)(struct kvs_wait *w, uint32_t why); /* why: enum kvs_wake_reason */
    uint32_t flags;                                   /* KVS_WAIT_* */
    /* Used by the host. */
    uint32_t why;
    struct kvs_task task;
    struct kvs_request *req;
    struct kvs_waits *waits;
    struct kvs_wait *next, **link;
    struct kvs_timer *timer;
    uint64_t reserved[2];
};

/* Lets a request wait on the current loop, which need not be req->loop. The host watches the time,
 * the client and the shutdown; the service only keeps what the request waits for.
 *
 * w->resume is called exactly once, on this loop, and never within kvs_suspend or kvs_wake. That
 * also holds if the client has already left, or the server already stops. Until then the service
 * must not complete, post or forward the request. */
static inline void kvs_suspend(const struct kvs_host *host, struct kvs_request *req,
                               struct kvs_wait *w, uint64_t limit_ms)
{
    host->suspend(host->ctx, req, w, limit_ms);
}

/* Has w->resume called at the end of this round. Only on the loop on which it waits. Does nothing
 * if another reason has come first, or if w does not wait. Nothing runs within this function, so a
 * service can call it while it walks a list. */
static inline void kvs_wake(const struct kvs_host *host, struct kvs_wait *w)
{
    host->wake(host->ctx, w);
}

#ifdef __cplusplus
}
#pragma GCC diagnostic pop
#endif

#endif
