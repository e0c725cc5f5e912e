/* SPDX-License-Identifier: MIT
 *
 * The body of a request in memory, and refusals of what is too large or not valid HTTP; see
 * rest_private.h. */
#include "kvs/support.h"
#include "rest_private.h"

/* Bodies up to this size are accepted however much memory others use. */
#define BODY_SMALL (64u << 10)

void exchange_refuse(struct exchange *x, const struct kvs_problem *problem, const char *detail)
{
    x->req.response.header_count = 0;
    kvs_problem(&x->req, problem, "%s", detail);
    kvs_effect_judge(&x->req); /* of earlier pieces of the body */
    exchange_move(x, EXCHANGE_REFUSED);
}

void exchange_refuse_as(struct exchange *x, uint32_t status)
{
    const struct rest_conf *conf = x->server->rest->conf;
    /* If the verb is unknown, the request may be a write. So the response says that it was not
     * applied. */
    struct kvs_problem p = {.status = status,
                            .outcome = x->req.verb == KVS_VERB_NONE ? KVS_OUTCOME_NOT_APPLIED
                                                                    : KVS_OUTCOME_NONE};
    const char *detail = "the request is not valid HTTP/1.1";

    switch (status) {
    case 413:
        p.code = "too_large";
        p.limit = conf->body_size_max;
        detail = "the body is larger than this server accepts";
        break;
    case 414:
        p.code = "target_too_long";
        p.limit = conf->header_size_max;
        detail = "the request target is longer than this server accepts";
        break;
    case 431:
        p.code = "header_too_large";
        p.limit = conf->header_size_max;
        detail = "the headers are larger than this server accepts";
        break;
    case 505:
        p.code = "version_not_supported";
        detail = "this server speaks HTTP/1.1";
        break;
    default:
        p.code = status < 500 ? "malformed" : "internal";
    }
    exchange_refuse(x, &p, detail);
}

void exchange_refuse_size(struct exchange *x)
{
    exchange_refuse(
        x, &(struct kvs_problem){.status = 413, .code = "too_large", .limit = x->req.body_size_max},
        "the body is larger than this method accepts");
}

void body_reserve(struct exchange *x, size_t n)
{
    size_t cap = x->body_cap == 0 ? n : x->body_cap;
    char *grown;

    if (x->body_cap - x->body_len >= n) {
        return;
    }
    while (cap - x->body_len < n) {
        cap *= 2;
    }
    x->heard_ns = x->server->now_ns;
    grown = x->peer && cap <= KVS_PEER_BODY_SMALL ? kvs_arena_alloc(&x->req.arena, cap)
                                                  : kvs_arena_reserve(&x->req.arena, cap, 0);
    if (grown == NULL) {
        exchange_refuse(x,
                        &(struct kvs_problem){.status = 507, .code = "no_memory", .retryable = 1},
                        "out of memory");
        return;
    }
    if (x->body_len > 0) {
        memcpy(grown, x->body, x->body_len);
    }
    x->body = grown;
    x->body_cap = cap;
}

/* Whether the bodies of all requests use too much memory. Small bodies are always accepted, so that
 * slow clients with large bodies cannot block other clients. */
static int bodies_full(const struct exchange *x, size_t n)
{
    const struct rest *rest = x->server->rest;

    return x->body_len + n > BODY_SMALL && !x->peer &&
           atomic_load_explicit(&rest->bodies, memory_order_relaxed) + n >
               rest->conf->bodies_size_max;
}

void body_take(struct exchange *x, const char *data, size_t n)
{
    if (x->state == EXCHANGE_REFUSED) {
        return;
    }
    if (n > x->req.body_size_max - x->body_len) {
        exchange_refuse_size(x);
    } else if (bodies_full(x, n)) {
        exchange_refuse(x,
                        &(struct kvs_problem){
                            .status = 503, .code = "busy", .retryable = 1, .retry_after_ms = 1000},
                        "the requests in progress have reached bodies_size_max: try again");
    } else {
        body_reserve(x, n);
    }
    if (x->state == EXCHANGE_BODY) {
        memcpy(x->body + x->body_len, data, n);
        x->body_len += n;
        x->heard_ns = x->server->now_ns;
        total_add(&x->server->rest->bodies, &x->server->bodies, n);
    }
}

void body_drop(struct exchange *x)
{
    total_add(&x->server->rest->bodies, &x->server->bodies, 0 - (uint64_t)x->body_len);
    x->body_len = 0;
}
