/* SPDX-License-Identifier: MIT
 *
 * Users whom an access plugin of the cluster knows; see dashboard.h. POST /v1/login gives them a
 * pass, with which their session acts until it ends. The browser never sees it.
 *
 * A sign-in at an issuer keeps nothing here. Its cookie is "SECRET.PLUGIN", and the state, the
 * nonce and the verifier of PKCE are derived from that. So only the browser that began it can end
 * it. */
#include <jansson.h>
#include <sodium.h>
#include <stdio.h>

#include "dashboard.h"

#define TIMEOUT_MS 8000u /* longer than the host takes for a sign-in */
#define FLOW       "flow"
#define REFUSAL    "refusal"
#define WITH_MAX   40u
#define BASE64     sodium_base64_VARIANT_URLSAFE_NO_PADDING

struct guest_call {
    struct ask ask; /* must be first */
    struct kvs_request *req;
    const char *typed; /* the name; NULL without a password */
    void (*done)(struct guest_call *g, uint32_t status, const json_t *reply);
};

static const char *text_of(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));

    return text == NULL ? "" : text;
}

static void on_reply(struct ask *a, int rc)
{
    struct guest_call *g = (struct guest_call *)a;
    json_t *reply = rc != 0 ? NULL : json_loadb(a->call.reply.ptr, a->call.reply.len, 0, NULL);

    g->done(g, rc != 0 ? 0 : a->call.status, reply);
    json_decref(reply);
}

/* Sends a request with a target, and with a body unless that is NULL. Frees both. */
static void guest_call(struct dashboard *d, struct kvs_request *req, struct kvs_buf *take_method,
                       struct kvs_buf *take_body, const char *typed,
                       void (*done)(struct guest_call *g, uint32_t status, const json_t *reply))
{
    struct guest_call *g = kvs_arena_xcalloc(&req->arena, sizeof *g);

    ask_init(&g->ask, d, NULL);
    g->req = req;
    g->typed = typed == NULL ? NULL : kvs_arena_xstrdup(&req->arena, kvs_slice_str(typed));
    g->done = done;
    g->ask.done = on_reply;
    g->ask.call.method = kvs_arena_keep(&req->arena, take_method).ptr;
    g->ask.call.timeout_ms = TIMEOUT_MS;
    if (take_body != NULL) {
        g->ask.call.body = kvs_arena_keep(&req->arena, take_body);
        g->ask.call.content_type = "application/json";
    }
    if (kvs_arena_failed(&req->arena) || ask_send(&g->ask, NULL) != 0) {
        done(g, 0, NULL);
    }
}

static struct kvs_buf text_begin(struct dashboard *d, const char *text)
{
    struct kvs_buf b;

    kvs_buf_init(&b, d->host, &dashboard_memory);
    kvs_buf_append_str(&b, text);
    return b;
}

static void refusal_take(struct kvs_request *req, uint32_t status, const json_t *reply)
{
    const char *detail = text_of(reply, "detail");

    req->response.header_count = 0;
    if (status == 401 || status == 403) {
        kvs_refuse(req, status, status == 401 ? "unauthenticated" : "forbidden", "%s", detail);
    } else if (status == 429) {
        kvs_postpone(req, 429, "too_many", 3000, "%s", detail);
    } else {
        kvs_postpone(req, 503, "not_ready", 1000, "%s",
                     detail[0] != '\0' ? detail : "no server of the cluster responds");
    }
}

/* Returns 0 if the reply has no pass that fits. */
static int pass_take(struct guest_call *g, uint32_t status, const json_t *reply, struct user *ret)
{
    json_int_t life_ms = json_integer_value(json_object_get(reply, "expires_in_ms"));

    *ret = (struct user){0};
    (void)snprintf(ret->name, sizeof ret->name, "%s", text_of(reply, "name"));
    if (status != 200 || life_ms <= 0 ||
        kvs_role_parse(kvs_slice_str(text_of(reply, "role")), &ret->role) != 0 ||
        snprintf(ret->authorization, PASS_SIZE, "Bearer %s", text_of(reply, "token")) >=
            (int)PASS_SIZE) {
        return 0;
    }
    g->req->response.header_count = 0;
    session_begin(g->ask.d, g->req, ret, 0, (uint64_t)life_ms);
    return 1;
}

/* ---- with a password ------------------------------------------------------------------------- */

static void on_password(struct guest_call *g, uint32_t status, const json_t *reply)
{
    struct user user;
    int is_in = pass_take(g, status, reply, &user);

    if ((status == 0 && g->req->response.status == 401) || status == 401 || status == 403 ||
        status == 429 || status == 503) {
        refusal_take(g->req, status, reply);
    }
    login_end(g->ask.d, g->req, g->typed, is_in ? &user : NULL, 1);
}

void guest_login(struct dashboard *d, struct kvs_request *req, const char *name,
                 const char *password)
{
    struct kvs_buf method = text_begin(d, "POST /v1/login"), body = text_begin(d, "{");

    kvs_json_text(&body, "name", name);
    kvs_json_text(&body, "password", password);
    kvs_buf_append_str(&body, "}");
    guest_call(d, req, &method, &body, name, on_password);
}

/* ---- with an issuer -------------------------------------------------------------------------- */

/* A decoded parameter of the query, or "" if it is missing or no text. */
static const char *query_text(struct kvs_request *req, const char *name)
{
    for (struct kvs_slice rest = query_of(req); rest.len > 0;) {
        struct kvs_slice pair = kvs_list_next(&rest, '&');

        if (kvs_slice_eq_str(kvs_list_next(&pair, '='), name)) {
            return decoded(req, pair);
        }
    }
    return "";
}

static const char *encoded(struct kvs_request *req, const unsigned char bytes[32])
{
    return sodium_bin2base64(kvs_arena_xcalloc(&req->arena, SECRET_SIZE), SECRET_SIZE, bytes, 32,
                             BASE64);
}

static const char *derived(struct kvs_request *req, struct kvs_slice cookie, const char *purpose)
{
    unsigned char hash[32];

    (void)crypto_generichash(hash, sizeof hash, (const unsigned char *)cookie.ptr, cookie.len,
                             (const unsigned char *)purpose, strlen(purpose));
    return encoded(req, hash);
}

static const char *callback_of(const struct dashboard *d, struct kvs_request *req)
{
    return kvs_arena_xprintf(&req->arena, "%s/session/callback", d->conf->url);
}

static void redirect(struct kvs_request *req, const char *url)
{
    req->response.status = 303;
    kvs_response_header(req, "Cache-Control", "no-store");
    kvs_response_header(req, "Location", kvs_arena_xstrdup(&req->arena, kvs_slice_str(url)));
}

/* Completes a step of a sign-in. A browser is sent back to the login page with the reason of a
 * refusal. That travels in a cookie, so that no link can put its own text on the page. */
static void flow_answer(struct dashboard *d, struct kvs_request *req)
{
    struct kvs_slice accepted = req->header(req, "Accept", 0), body = req->response.body;

    if (req->response.status >= 400 && accepted.len > 0 &&
        kvs_slice_eq_str(kvs_list_next(&accepted, ','), "text/html")) {
        json_t *problem = json_loadb(body.ptr, body.len, 0, NULL);
        struct kvs_buf reason = text_begin(d, "");

        kvs_percent_encode(&reason, kvs_slice_str(text_of(problem, "detail")));
        cookie_set(d, req, REFUSAL, kvs_arena_xstrdup(&req->arena, kvs_buf_slice(&reason)),
                   "; Max-Age=60");
        kvs_buf_fini(&reason);
        json_decref(problem);
        redirect(req, "/");
    }
    answer(d, req);
}

static void on_url(struct guest_call *g, uint32_t status, const json_t *reply)
{
    const char *url = text_of(reply, "url");

    if (status == 200 && strncmp(url, "https://", 8) == 0 && strpbrk(url, "\r\n") == NULL) {
        redirect(g->req, url);
    } else {
        refusal_take(g->req, status, reply);
    }
    flow_answer(g->ask.d, g->req);
}

static void flow_start(struct dashboard *d, struct kvs_request *req)
{
    const char *with = query_text(req, "with"), *verifier;
    unsigned char bytes[32];
    struct kvs_slice cookie;
    struct kvs_buf method;

    if (with[0] == '\0' || strlen(with) > WITH_MAX ||
        with[strspn(with, "abcdefghijklmnopqrstuvwxyz0123456789-/")] != '\0') {
        answer_problem(d, req, 400, "malformed", "`with` must name a plugin: see /session/ways");
        return;
    }
    d->host->random(d->host->ctx, bytes, sizeof bytes);
    cookie = kvs_slice_str(kvs_arena_xprintf(&req->arena, "%s.%s", encoded(req, bytes), with));
    cookie_set(d, req, FLOW, cookie.ptr, "; Max-Age=900");
    verifier = derived(req, cookie, "verifier of a sign-in");
    (void)crypto_hash_sha256(bytes, (const unsigned char *)verifier, strlen(verifier));
    method = text_begin(d, "GET /v1/login/url");
    kvs_buf_printf(&method, "?with=%s&state=%s&nonce=%s&challenge=%s&redirect_uri=", with,
                   derived(req, cookie, "state of a sign-in"),
                   derived(req, cookie, "nonce of a sign-in"), encoded(req, bytes));
    kvs_percent_encode(&method, kvs_slice_str(callback_of(d, req)));
    guest_call(d, req, &method, NULL, NULL, on_url);
}

static void on_code(struct guest_call *g, uint32_t status, const json_t *reply)
{
    struct user user;
    int is_in = pass_take(g, status, reply, &user);

    if (is_in) {
        redirect(g->req, "/");
    } else {
        refusal_take(g->req, status, reply);
    }
    cookie_set(g->ask.d, g->req, FLOW, "", "; Max-Age=0");
    report(g->ask.d, g->req, is_in ? user.name : NULL, NULL);
    flow_answer(g->ask.d, g->req);
}

static void flow_end(struct dashboard *d, struct kvs_request *req)
{
    struct kvs_slice cookie = cookie_of(req, FLOW);
    const char *state = query_text(req, "state"), *code = query_text(req, "code");
    struct kvs_buf method, body;

    if (cookie.len <= SECRET_SIZE || cookie.len > SECRET_SIZE + WITH_MAX ||
        !kvs_utf8_valid(cookie) || strlen(state) != SECRET_SIZE - 1 ||
        sodium_memcmp(state, derived(req, cookie, "state of a sign-in"), SECRET_SIZE - 1) != 0) {
        kvs_refuse(req, 401, "unauthenticated",
                   "this browser has not begun this sign-in, or too long ago: start again at %s",
                   d->conf->url);
    } else if (code[0] == '\0') {
        kvs_refuse(req, 401, "unauthenticated", "the issuer has refused the sign-in: %s",
                   query_text(req, "error"));
    } else {
        method = text_begin(d, "POST /v1/login");
        body = text_begin(d, "{\"with\":");
        kvs_json_str(&body, kvs_slice(cookie.ptr + SECRET_SIZE, cookie.len - SECRET_SIZE));
        kvs_json_text(&body, "code", code);
        kvs_json_text(&body, "redirect_uri", callback_of(d, req));
        kvs_json_text(&body, "verifier", derived(req, cookie, "verifier of a sign-in"));
        kvs_json_text(&body, "nonce", derived(req, cookie, "nonce of a sign-in"));
        kvs_buf_append_str(&body, "}");
        guest_call(d, req, &method, &body, NULL, on_code);
        return;
    }
    report(d, req, NULL, NULL);
    flow_answer(d, req);
}

static void on_ways(struct guest_call *g, uint32_t status, const json_t *reply)
{
    const json_t *names = status == 200 ? json_object_get(reply, "browser") : NULL;
    struct kvs_slice refusal = cookie_of(g->req, REFUSAL);
    struct kvs_buf b = text_begin(g->ask.d, "{\"browser\":[");

    for (size_t i = 0; json_is_string(json_array_get(names, i)); i++) {
        kvs_json_comma(&b);
        kvs_json_str(&b, kvs_slice_str(json_string_value(json_array_get(names, i))));
    }
    kvs_buf_append_str(&b, "]");
    if (refusal.len > 0) {
        kvs_json_text(&b, REFUSAL, decoded(g->req, refusal));
        cookie_set(g->ask.d, g->req, REFUSAL, "", "; Max-Age=0");
    }
    kvs_buf_append_str(&b, "}\n");
    respond_json(g->req, 200, &b);
    answer(g->ask.d, g->req);
}

int guests_serve(struct dashboard *d, struct kvs_request *req)
{
    static const char *const PATHS[] = {"/session/ways", "/session/start", "/session/callback",
                                        NULL};
    int path = req->verb == KVS_VERB_GET ? kvs_word_index(path_of(req), PATHS) : -1;

    if (path == 0 && d->conf->url[0] == '\0') {
        on_ways(&(struct guest_call){.ask.d = d, .req = req}, 0, NULL);
    } else if (path == 0) {
        struct kvs_buf method = text_begin(d, "GET /v1/login");

        guest_call(d, req, &method, NULL, NULL, on_ways);
    } else if (path > 0 && d->conf->url[0] == '\0') {
        answer_problem(d, req, 501, "not_supported",
                       "to sign in at an issuer, set plugins.service.dashboard.url");
    } else if (path == 1) {
        flow_start(d, req);
    } else if (path == 2 && !refuse_unreported(d, req, KVS_AUDIT_CHANGES)) {
        flow_end(d, req);
    }
    return path >= 0;
}
