/* SPDX-License-Identifier: MIT
 *
 * Writes and reads problem documents (RFC 9457), the responses with status 400 or above; see
 * kvs/method.h. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "kvs/budget.h"
#include "kvs/method.h"
#include "kvs/support.h"

static const struct kvs_mem_tag tag = {"request.problem"};

static const char *const OUTCOMES[] = {NULL, "not_applied", "applied", "unknown", NULL};
static const char NOT_APPLIED[] = "\"outcome\":\"not_applied\"";

#define NO_MEMORY(outcome)                                                                         \
    "{\"type\":\"about:blank\",\"title\":\"Insufficient Storage\",\"status\":507,"                 \
    "\"code\":\"no_memory\",\"detail\":\"out of memory\",\"retryable\":true" outcome "}"

/* Used if there is no memory for the text of a problem. Index: the outcome. */
static const char *const NO_MEMORY_TEXTS[] = {
    NO_MEMORY(""), NO_MEMORY(",\"outcome\":\"not_applied\""), NO_MEMORY(",\"outcome\":\"applied\""),
    NO_MEMORY(",\"outcome\":\"unknown\"")};

static const char *title_of(uint32_t status)
{
    static const struct {
        uint32_t status;
        const char *title;
    } TITLES[] = {
        {307, "Temporary Redirect"},
        {400, "Bad Request"},
        {401, "Unauthorized"},
        {403, "Forbidden"},
        {404, "Not Found"},
        {405, "Method Not Allowed"},
        {406, "Not Acceptable"},
        {408, "Request Timeout"},
        {409, "Conflict"},
        {410, "Gone"},
        {412, "Precondition Failed"},
        {413, "Content Too Large"},
        {414, "URI Too Long"},
        {415, "Unsupported Media Type"},
        {421, "Misdirected Request"},
        {422, "Unprocessable Content"},
        {429, "Too Many Requests"},
        {431, "Request Header Fields Too Large"},
        {499, "Client Closed Request"},
        {500, "Internal Server Error"},
        {501, "Not Implemented"},
        {503, "Service Unavailable"},
        {504, "Gateway Timeout"},
        {505, "HTTP Version Not Supported"},
        {507, "Insufficient Storage"},
    };

    for (size_t i = 0; i < KVS_ARRAY_COUNT(TITLES); i++) {
        if (TITLES[i].status == status) {
            return TITLES[i].title;
        }
    }
    return "Error";
}

/* Writes a text, unless it is NULL. A text that is not UTF-8, because it quotes what a client has
 * sent, is percent-encoded. Otherwise the document would be invalid. */
static void put_text(struct kvs_buf *b, const char *name, const char *text)
{
    struct kvs_slice s = kvs_slice_str(text);

    if (text == NULL) {
        return;
    }
    kvs_buf_printf(b, ",\"%s\":", name);
    if (kvs_utf8_valid(s)) {
        kvs_json_str(b, s);
    } else {
        kvs_buf_append_str(b, "\"");
        for (size_t i = 0; i < s.len; i++) {
            unsigned char c = (unsigned char)s.ptr[i];

            if (c < 0x20 || c >= 0x7f || c == '"' || c == '\\') {
                kvs_buf_printf(b, "%%%02X", c);
            } else {
                kvs_buf_append(b, &s.ptr[i], 1);
            }
        }
        kvs_buf_append_str(b, "\"");
    }
}

static void compose(struct kvs_buf *b, const struct kvs_problem *p, const char *instance,
                    const char *detail)
{
    static const char *const REASONS[] = {NULL,      "too_old", "lost",    "new_table",
                                          "missing", "exists",  "version", "where"};

    kvs_buf_printf(b, "{\"type\":\"about:blank\",\"title\":\"%s\",\"status\":%" PRIu32,
                   title_of(p->status), p->status);
    put_text(b, "code", p->code);
    put_text(b, "detail", detail);
    put_text(b, "instance", instance);
    kvs_buf_printf(b, ",\"retryable\":%s", p->retryable ? "true" : "false");
    put_text(b, "outcome", OUTCOMES[p->outcome & 3]);
    put_text(b, "leader", p->leader);
    if (p->limit != 0) {
        kvs_buf_printf(b, ",\"limit\":%" PRIu64, p->limit);
    }
    put_text(b, "role", p->role);
    /* The structure cannot grow, so a duplicate has its index in `needs`, up to a quote. */
    if (p->needs != NULL && p->code != NULL && strcmp(p->code, "duplicate") == 0) {
        kvs_buf_append_str(b, ",\"index\":");
        kvs_json_str(b, kvs_slice(p->needs, strcspn(p->needs, "'")));
    } else {
        put_text(b, "needs", p->needs);
    }
    put_text(b, "reason", p->reason < KVS_ARRAY_COUNT(REASONS) ? REASONS[p->reason] : NULL);
    if (p->retry_after_ms != 0) {
        kvs_buf_printf(b, ",\"retry_after_ms\":%" PRIu64, p->retry_after_ms);
    }
    kvs_buf_append_str(b, "}");
}

struct kvs_slice kvs_problem_json(struct kvs_arena *arena, const struct kvs_problem *problem,
                                  const char *instance, const char *detail)
{
    struct kvs_buf b;

    kvs_buf_init(&b, arena->host, &tag);
    compose(&b, problem, instance, detail);
    return kvs_arena_keep(arena, &b);
}

/* Whether the request is a write. If no method was found for it, the verb decides, so that the
 * response to a PUT, for example, also says that nothing was applied. */
static int is_write(const struct kvs_request *req)
{
    return req->method != NULL ? (req->method->flags & KVS_METHOD_WRITE) != 0
                               : req->verb == KVS_VERB_PUT || req->verb == KVS_VERB_POST ||
                                     req->verb == KVS_VERB_DELETE || req->verb == KVS_VERB_PATCH;
}

/* An allocation that the budget has refused fails like any other. This tells the client the cause,
 * and returns the detail for that, or NULL. */
static const char *lack_explain(const struct kvs_request *req, struct kvs_problem *p)
{
    const struct kvs_budget *budget = req->arena.host->budget;
    int is_no_memory = p->status == 507 && strcmp(p->code, "no_memory") == 0;
    uint32_t lack = is_no_memory && budget != NULL ? budget->lack() : KVS_LACK_NONE;

    if (lack == KVS_LACK_PASSING) {
        p->status = 503;
        p->code = "busy";
        p->retry_after_ms = 100;
        return KVS_DETAIL_NO_ROOM;
    }
    if (lack == KVS_LACK_LASTING) {
        p->code = "memory_limit";
        return "this request needs more memory than the server has left: send or read less at a "
               "time, or raise memory_limit";
    }
    return NULL;
}

static void problem_set(struct kvs_request *req, struct kvs_problem p, const char *detail_fmt,
                        va_list args) KVS_PRINTF(3, 0);

static void problem_set(struct kvs_request *req, struct kvs_problem p, const char *detail_fmt,
                        va_list args)
{
    const char *lack = lack_explain(req, &p);
    char detail[512];

    if (vsnprintf(detail, sizeof detail, detail_fmt, args) < 0) {
        detail[0] = '\0';
    }
    if (p.outcome == KVS_OUTCOME_NONE && is_write(req)) {
        p.outcome = KVS_OUTCOME_NOT_APPLIED;
    } else if (req->method != NULL && !is_write(req)) {
        p.outcome = KVS_OUTCOME_NONE;
    }
    req->response.status = p.status;
    req->response.content_type = "application/problem+json";
    req->response.body = kvs_problem_json(&req->arena, &p, req->id[0] != '\0' ? req->id : NULL,
                                          lack != NULL ? lack : detail);
    if (req->response.body.ptr == NULL) {
        req->response.status = 507;
        req->response.body = kvs_slice_str(NO_MEMORY_TEXTS[p.outcome & 3]);
    }
    if (p.retry_after_ms != 0) {
        kvs_response_header(
            req, "Retry-After",
            kvs_arena_xprintf(&req->arena, "%" PRIu64, (p.retry_after_ms + 999) / 1000));
    }
}

void kvs_problem(struct kvs_request *req, const struct kvs_problem *problem, const char *detail_fmt,
                 ...)
{
    va_list args;

    va_start(args, detail_fmt);
    problem_set(req, *problem, detail_fmt, args);
    va_end(args);
}

void kvs_refuse(struct kvs_request *req, uint32_t status, const char *code, const char *detail_fmt,
                ...)
{
    va_list args;

    va_start(args, detail_fmt);
    problem_set(req, (struct kvs_problem){.status = status, .code = code}, detail_fmt, args);
    va_end(args);
}

void kvs_postpone(struct kvs_request *req, uint32_t status, const char *code, uint64_t after_ms,
                  const char *detail_fmt, ...)
{
    va_list args;

    va_start(args, detail_fmt);
    problem_set(req,
                (struct kvs_problem){
                    .status = status, .code = code, .retryable = 1, .retry_after_ms = after_ms},
                detail_fmt, args);
    va_end(args);
}

void kvs_problem_code(struct kvs_request *req, int code, const char *detail)
{
    static const struct {
        int code;
        struct kvs_problem problem;
    } MAP[] = {
        {KVS_EINVAL, {.status = 400, .code = "malformed"}},
        {KVS_ENOMEM, {.status = 507, .code = "no_memory", .retryable = 1}},
        {KVS_EIO, {.status = 503, .code = "storage_failed"}},
        {KVS_EFAILED, {.status = 503, .code = "storage_failed"}},
        {KVS_ENOSPC, {.status = 507, .code = "no_space", .retryable = 1, .retry_after_ms = 1000}},
        {KVS_ENOTFOUND, {.status = 404, .code = "not_found"}},
        {KVS_EEXIST, {.status = 409, .code = "exists"}},
        {KVS_ECONFLICT, {.status = 409, .code = "conflict"}},
        {KVS_ESTATE, {.status = 409, .code = "conflict"}},
        {KVS_EPRECONDITION, {.status = 412, .code = "precondition_failed"}},
        {KVS_ETOOBIG, {.status = 413, .code = "too_large"}},
        {KVS_ETOOMANY, {.status = 429, .code = "too_many", .retryable = 1, .retry_after_ms = 1000}},
        {KVS_EBUSY, {.status = 503, .code = "busy", .retryable = 1, .retry_after_ms = 1000}},
        {KVS_ENOTLEADER,
         {.status = 503, .code = "no_leader", .retryable = 1, .retry_after_ms = 1000}},
        {KVS_ENOREPLICAS,
         {.status = 503, .code = "not_enough_replicas", .retryable = 1, .retry_after_ms = 1000}},
        {KVS_ENOKEY, {.status = 503, .code = "storage_failed"}},
        {KVS_EACCES, {.status = 403, .code = "forbidden"}},
        {KVS_ENOTSUP, {.status = 501, .code = "not_supported"}},
        {KVS_EREUSED, {.status = 422, .code = "idempotency_reused"}},
        {KVS_ECANCELED,
         {.status = 503, .code = "stopping", .retryable = 1, .outcome = KVS_OUTCOME_UNKNOWN}},
        {KVS_ETIMEDOUT,
         {.status = 504, .code = "timeout", .retryable = 1, .outcome = KVS_OUTCOME_UNKNOWN}},
    };
    struct kvs_problem problem = {.status = 500, .code = "internal"};

    for (size_t i = 0; i < KVS_ARRAY_COUNT(MAP); i++) {
        if (MAP[i].code == code) {
            problem = MAP[i].problem;
        }
    }
    if (req->method == NULL || (req->method->flags & KVS_METHOD_WRITE) == 0) {
        problem.outcome = KVS_OUTCOME_NONE;
    }
    kvs_problem(req, &problem, "%s", detail);
}

void kvs_no_memory(struct kvs_request *req)
{
    kvs_problem_code(req, KVS_ENOMEM, "out of memory");
}

void kvs_no_client(struct kvs_request *req)
{
    kvs_postpone(req, 499, "canceled", 0, "the client has left");
}

/* Returns where a problem says that nothing was applied, or NULL. No text of a client can look like
 * that member, because its quotes would be escaped. */
static const char *not_applied_in(struct kvs_slice problem)
{
    for (size_t i = 0; i + sizeof NOT_APPLIED - 1 <= problem.len; i++) {
        if (memcmp(problem.ptr + i, NOT_APPLIED, sizeof NOT_APPLIED - 1) == 0) {
            return problem.ptr + i;
        }
    }
    return NULL;
}

void kvs_effect_judge(struct kvs_request *req)
{
    struct kvs_response *r = &req->response;
    const char *at, *rest, *text;

    if (r->status < 400) {
        if (req->next == NULL && is_write(req)) {
            kvs_effect_possible(req);
        }
        return;
    }
    at = (req->flags & KVS_REQUEST_EFFECT) == 0 ? NULL : not_applied_in(r->body);
    if (at == NULL) {
        return;
    }
    rest = at + sizeof NOT_APPLIED - 1;
    text = kvs_arena_printf(&req->arena, "%.*s\"outcome\":\"unknown\"%.*s", (int)(at - r->body.ptr),
                            r->body.ptr, (int)(r->body.ptr + r->body.len - rest), rest);
    r->status = text == NULL ? 507 : r->status;
    r->body = kvs_slice_str(text == NULL ? NO_MEMORY_TEXTS[KVS_OUTCOME_UNKNOWN] : text);
}

int kvs_response_judge(struct kvs_request *req)
{
    struct kvs_response *r = &req->response;
    struct kvs_problem_seen seen;
    uint32_t outcome = KVS_OUTCOME_NONE;

    if (KVS_LIKELY(!kvs_arena_failed(&req->arena)) || req->next != NULL) {
        kvs_effect_judge(req);
        return 0;
    }
    kvs_problem_read(r->status >= 400 ? r->body : kvs_slice(NULL, 0), &seen);
    if (is_write(req) && seen.outcome != KVS_OUTCOME_NONE) {
        outcome = seen.outcome;
    } else if (is_write(req)) { /* status 0: the handler has stopped without a response */
        outcome = r->status == 0 ? KVS_OUTCOME_NOT_APPLIED : KVS_OUTCOME_UNKNOWN;
    }
    if (outcome == KVS_OUTCOME_NOT_APPLIED && (req->flags & KVS_REQUEST_EFFECT) != 0) {
        outcome = KVS_OUTCOME_UNKNOWN;
    }
    if (r->body_free != NULL) {
        r->body_free(r->body_arg);
    }
    *r = (struct kvs_response){0};
    kvs_problem(req,
                &(struct kvs_problem){
                    .status = 507, .code = "no_memory", .retryable = 1, .outcome = outcome},
                "out of memory");
    return 1;
}

/* ---- reading --------------------------------------------------------------------------------- */

static void text_read(const struct kvs_json_value *v, char *to, size_t size)
{
    size_t len = 0;

    if (v->type != KVS_JSON_STRING || kvs_json_unescape(v->text, to, size - 1, &len) != 0) {
        len = 0;
    }
    to[len] = '\0';
}

void kvs_problem_read(struct kvs_slice text, struct kvs_problem_seen *ret)
{
    struct kvs_json_reader r;
    struct kvs_json_value v;
    struct kvs_slice name;
    uint32_t count = 0;

    ret->outcome = KVS_OUTCOME_NONE;
    ret->retryable = 0;
    ret->code[0] = ret->leader[0] = ret->detail[0] = '\0';
    if (text.len == 0) {
        return;
    }
    kvs_json_begin(&r, text, NULL);
    if (kvs_json_read(&r, &v) != 0 || v.type != KVS_JSON_OBJECT) {
        return;
    }
    while (kvs_json_member(&r, &count, &name) > 0 && kvs_json_read(&r, &v) == 0) {
        if (kvs_slice_eq_str(name, "code")) {
            text_read(&v, ret->code, sizeof ret->code);
        } else if (kvs_slice_eq_str(name, "leader")) {
            text_read(&v, ret->leader, sizeof ret->leader);
        } else if (kvs_slice_eq_str(name, "detail")) {
            text_read(&v, ret->detail, sizeof ret->detail);
        } else if (kvs_slice_eq_str(name, "retryable")) {
            ret->retryable = v.type == KVS_JSON_TRUE;
        } else if (kvs_slice_eq_str(name, "outcome") && v.type == KVS_JSON_STRING) {
            ret->outcome = (uint32_t)(kvs_word_index(v.text, OUTCOMES + 1) + 1);
        }
        if (kvs_json_skip(&r, &v) != 0) {
            return;
        }
    }
}
