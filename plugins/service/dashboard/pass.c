/* SPDX-License-Identifier: MIT
 *
 * Forwards requests of browsers to the cluster, with the role of the user; see dashboard.h.
 *
 * Requests for items go to storage servers, others to the leader of the metadata quorum. */
#include <stdio.h>
#include <strings.h>

#include "dashboard.h"

#define TIMEOUT_MS 360000u /* longer than any long poll */
#define READ_MS    4000u   /* for the cluster's state; the leader may first ask others */
#define ITEMS_MS   15000u  /* for reads of items; less than the timeout of browsers */

/* Headers that are forwarded: the lists in one line, and the others with one line more than the
 * server allows, so that it refuses too many. */
static const char *const LISTS[] = {"Accept", "If-Match", "If-None-Match"};
static const struct {
    const char *name;
    uint32_t lines;
} HEADERS[] = {{"Idempotency-Key", 2}, {"KVS-Route", 2}, {"KVS-Map-Version", 2}, {"KVS-Index", 65}};

struct pass {
    struct ask ask; /* must be first */
    struct kvs_request *req;
    struct user user;
    uint32_t is_as_peer; /* then no server reports it to the audit trail */
};

int pass_is(struct kvs_slice path)
{
    static const char *const ALONE[] = {"/version", "/metrics", "/openapi.json", "/readyz",
                                        "/healthz"};

    for (size_t i = 0; i < KVS_ARRAY_COUNT(ALONE); i++) {
        if (kvs_slice_eq_str(path, ALONE[i])) {
            return 1;
        }
    }
    /* Calls between servers are never allowed for users, whatever token the dashboard has. */
    return path.len >= 4 && memcmp(path.ptr, "/v1/", 4) == 0 &&
           (path.len < 9 || memcmp(path.ptr, "/v1/peer/", 9) != 0);
}

static void headers_take(struct ask *a, struct kvs_request *req)
{
    if (req->peer != NULL) {
        ask_header(a, "X-Forwarded-For", kvs_slice_str(req->peer));
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(LISTS); i++) {
        ask_header(a, LISTS[i], kvs_header_list(req, LISTS[i]));
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(HEADERS); i++) {
        for (uint32_t nth = 0; nth < HEADERS[i].lines; nth++) {
            struct kvs_slice value = req->header(req, HEADERS[i].name, nth);

            if (value.ptr == NULL) {
                break;
            }
            ask_header(a, HEADERS[i].name, value);
        }
    }
}

/* Copies the response, which is freed with the call. Values from tables must not run as pages of
 * this site. */
static int reply_take(struct kvs_request *req, const struct kvs_call *call)
{
    struct kvs_response *r = &req->response;
    char *body = NULL;

    r->status = call->status;
    kvs_response_header(req, "Content-Security-Policy", "default-src 'none'; sandbox");
    kvs_response_header(req, "X-Content-Type-Options", "nosniff");
    kvs_response_header(req, "Cache-Control", "no-store");
    for (uint64_t i = 0; i < call->reply_header_count && r->header_count < KVS_RESPONSE_HEADER_MAX;
         i++) {
        const char *name = call->reply_headers[i].name;

        if (strcasecmp(name, "Content-Security-Policy") == 0 ||
            strcasecmp(name, "X-Content-Type-Options") == 0 || strcasecmp(name, "Vary") == 0 ||
            strcasecmp(name, "Cache-Control") == 0 || strcasecmp(name, "Set-Cookie") == 0) {
            continue;
        }
        name = kvs_arena_strdup(&req->arena, kvs_slice_str(name));
        if (name == NULL) {
            return KVS_ENOMEM;
        }
        kvs_response_header(
            req, name, kvs_arena_strdup(&req->arena, kvs_slice_str(call->reply_headers[i].value)));
    }
    if (call->reply_type != NULL) {
        body = kvs_arena_strdup(&req->arena, call->reply);
        r->content_type = kvs_arena_strdup(&req->arena, kvs_slice_str(call->reply_type));
        r->body = kvs_slice(body, call->reply.len);
    }
    return call->reply_type != NULL && (body == NULL || r->content_type == NULL) ? KVS_ENOMEM : 0;
}

/* Responds with an error if no server has responded, or the connection was lost. */
static void refuse(struct kvs_request *req, uint32_t of, int rc)
{
    int reached = rc != KVS_EUNREACHABLE, items = of == ASK_ITEMS && !reached;

    kvs_problem(
        req,
        &(struct kvs_problem){.status = reached ? 504 : 503,
                              .code = items ? "node_unreachable" : "peer_unreachable",
                              .retryable = 1,
                              .outcome = reached && req->verb != KVS_VERB_GET ? KVS_OUTCOME_UNKNOWN
                                                                              : KVS_OUTCOME_NONE},
        "%s: %s", items ? "no storage server responds" : "no server of the cluster responds",
        kvs_code_text(rc));
}

static void on_reply(struct ask *a, int rc)
{
    struct kvs_request *req = ((struct pass *)a)->req;
    int reads = req->verb == KVS_VERB_GET || req->verb == KVS_VERB_HEAD;
    const struct pass *p = (struct pass *)a;
    struct user user;

    if (reads && !session_find(a->d, req, &user)) { /* the session may have ended in the meantime */
        session_refuse(a->d, req);
        return;
    }
    if (rc == KVS_ECANCELED && kvs_canceled(req)) {
        kvs_no_client(req);
    } else if (rc != 0) {
        refuse(req, a->of, rc);
    } else if (p->is_as_peer && a->call.status == 401) { /* not the user's fault */
        kvs_refuse(req, 502, "peer_unreachable", "server '%s' has another cluster secret",
                   a->server);
    } else if (reply_take(req, &a->call) != 0) {
        req->response.header_count = 0;
        kvs_no_memory(req);
    }
    if (p->is_as_peer) {
        report_as(a->d, req, KVS_AUDIT_READS, a->call.method, p->user.name, a->server);
    }
    answer(a->d, req);
}

/* ---- choice of the server -------------------------------------------------------------------- */

/* What each server knows only itself: "/v1/nodes/ID/plugins" is its /v1/plugins. */
static const struct own {
    const char *suffix, *path, *method;
    uint32_t needs; /* the role, as in that method */
} OWN[] = {{"/plugins", "/v1/plugins", "host.plugins", KVS_ACCESS_VIEWER},
           {"/version", "/version", "host.version", KVS_ACCESS_VIEWER},
           {"/quorum", "/v1/quorum", "quorum.get", KVS_ACCESS_VIEWER},
           {"/history", "/v1/history", "host.history", KVS_ACCESS_VIEWER},
           {"/encryption", "/v1/encryption", "host.encryption", KVS_ACCESS_VIEWER},
           {"/requests", "/v1/requests", "host.requests", KVS_ACCESS_OPERATOR}};

/* Returns NULL if the path is for no certain server. */
static const struct own *own_find(struct kvs_slice path, struct kvs_slice *ret_server)
{
    static const char BEFORE[] = "/v1/nodes/";
    size_t before = sizeof BEFORE - 1;

    for (const struct own *o = OWN; o < OWN + KVS_ARRAY_COUNT(OWN); o++) {
        size_t after = strlen(o->suffix);

        if (path.len > before + after && memcmp(path.ptr, BEFORE, before) == 0 &&
            memcmp(path.ptr + path.len - after, o->suffix, after) == 0) {
            *ret_server = kvs_slice(path.ptr + before, path.len - before - after);
            return o;
        }
    }
    return NULL;
}

/* Calls the method as a server of the cluster, so the role has to be checked here. Returns 0 with a
 * refusal if the user lacks it. */
static int peer_call_make(struct pass *p, const struct own *own)
{
    struct kvs_request *req = p->req;
    struct ask *a = &p->ask;

    p->is_as_peer = 1;
    a->call.method = own->method;
    a->call.arg_count = 0;
    a->call.body = kvs_slice(NULL, 0);
    for (struct kvs_slice rest = query_of(req); rest.len > 0;) {
        struct kvs_slice pair = kvs_list_next(&rest, '&'), name = kvs_list_next(&pair, '=');

        ask_header(a, decoded(req, name), kvs_slice_str(decoded(req, pair)));
    }
    return has_role(req, &p->user, own->needs);
}

/* Returns 0 with a refusal if the call must not be sent. */
static int target_take(struct pass *p)
{
    static const char *const VERBS[] = {"",       "GET",   "PUT", "POST",
                                        "DELETE", "PATCH", "GET", "OPTIONS"};
    struct kvs_request *req = p->req;
    struct ask *a = &p->ask;
    struct kvs_slice path = path_of(req), server, target = req->target;
    const struct own *own = own_find(path, &server);
    const char *verb = VERBS[req->verb < 8 ? req->verb : 7];

    a->of = kvs_path_has_items(path) ? ASK_ITEMS : ASK_CLUSTER;
    if (own != NULL) {
        a->of = ASK_SERVER;
        a->server = kvs_arena_xstrdup(&req->arena, server);
        if (ask_is_for_neighbour(a) && !is_guest(&p->user) && strcmp(verb, "GET") == 0) {
            return peer_call_make(p, own);
        }
        target = kvs_slice_str(kvs_arena_xprintf(
            &req->arena, "%s%.*s", own->path, (int)(target.len - path.len), target.ptr + path.len));
    }
    a->call.method = kvs_arena_printf(&req->arena, "%s %.*s", verb, (int)target.len, target.ptr);
    return 1;
}

/* A server that hangs must not block the pages, so requests that only read continue with the next
 * server. */
static void timeout_set(struct ask *a, const struct kvs_request *req)
{
    int reads = req->verb == KVS_VERB_GET || req->verb == KVS_VERB_HEAD;
    /* Any query may contain ?wait=30s. */
    int polls = a->of == ASK_CLUSTER && path_of(req).len < req->target.len;

    a->reads = reads && !polls && a->of == ASK_CLUSTER;
    a->call.timeout_ms = !reads || polls ? TIMEOUT_MS : a->of == ASK_ITEMS ? ITEMS_MS : READ_MS;
}

static void on_cancel(void *arg)
{
    struct ask *a = arg;

    a->d->host->call_cancel(a->d->host->ctx, &a->call);
}

void pass_serve(struct dashboard *d, struct kvs_request *req, const struct user *user)
{
    struct pass *p = kvs_arena_calloc(&req->arena, sizeof *p);
    struct kvs_error err = {0};
    int rc = p == NULL ? KVS_ENOMEM : 0;

    if (rc == 0) {
        struct ask *a = &p->ask;

        p->req = req;
        p->user = *user;
        ask_init(a, d, &p->user);
        a->done = on_reply;
        a->call.body = req->body;
        a->call.content_type = kvs_arena_strdup(&req->arena, req->content_type);
        headers_take(a, req);
        if (!target_take(p)) {
            answer(d, req);
            report_as(d, req, KVS_AUDIT_CHANGES, a->call.method, user->name, a->server);
            return;
        }
        if (p->is_as_peer && refuse_unreported(d, req, KVS_AUDIT_READS)) {
            return;
        }
        timeout_set(a, req);
        rc = a->call.method == NULL ? KVS_ENOMEM : ask_send(a, &err);
    }
    if (rc == KVS_EUNREACHABLE) {
        refuse(req, p->ask.of, rc);
    } else if (rc != 0) {
        kvs_problem_code(req, rc, err.msg[0] != '\0' ? err.msg : "out of memory");
    }
    if (rc != 0) {
        answer(d, req);
    } else if (req->verb == KVS_VERB_GET) {
        kvs_on_cancel(req, on_cancel, &p->ask);
    }
}
