/* SPDX-License-Identifier: MIT
 *
 * Signing in, and who a caller is: /v1/login and /v1/whoami.
 *
 * Plugins check passwords and codes on a few queues. A sign-in that takes too long gets its
 * response without them, so it has its own copy of everything, and is freed when its work has
 * ended. */
#include <inttypes.h>
#include <sodium.h>

#include "base/mem.h"
#include "host/host_private.h"
#include "obs/log.h"

#define QUEUE_COUNT 4u
#define WAITING_MAX 256u /* for each queue */
#define LOGIN_MS    5000u
#define JSON        "application/json"

enum { NAME, PASSWORD, WITH, CODE, REDIRECT_URI, VERIFIER, NONCE, MEMBER_COUNT };

struct lane {
    struct kvs_queue *queue;
    uint32_t waiting; /* atomic */
};

struct login {
    struct kvs_work work;
    struct kvs_request *req; /* NULL once it has its response; only on its loop */
    struct kvs_timer *timer;
    struct lane *lane;
    uint64_t until_ns;
    struct kvs_arena arena;
    char *members[MEMBER_COUNT];
    struct kvs__guess guess;
    struct kvs__renewal renewal; /* of a password */
    uint32_t is_renewal;
    /* The result. */
    int rc;
    uint64_t wait_ms;
    const struct kvs__guard *guard;
    struct kvs_identity identity;
    struct kvs_error err;
};

static const struct kvs_mem_tag TAG = {"core.logins"};
static struct lane lanes[QUEUE_COUNT];

static int offers(const struct kvs__guard *g, uint32_t kind)
{
    return g->ops.login != NULL && g->ops.offers != NULL && g->ops.offers(g->self, kind) &&
           (kind != KVS_PROOF_CODE || g->ops.sign_in_url != NULL);
}

/* The next plugin from *at on that offers this, and has this name unless that is NULL. */
static const struct kvs__guard *guard_next(uint32_t *at, uint32_t kind, const char *name)
{
    const struct kvs__guard *g;

    while ((g = kvs__guard((*at)++)) != NULL &&
           (!offers(g, kind) || (name != NULL && strcmp(g->name, name) != 0))) {
    }
    return g;
}

static void answer(struct kvs_request *req, struct kvs_buf *take_b)
{
    kvs_response_header(req, "Cache-Control", "no-store");
    kvs_respond_buf(req, 200, JSON, take_b);
}

static void restriction_put(struct kvs_buf *b, const char *name, struct kvs_slice list)
{
    if (list.ptr != NULL) {
        kvs_buf_printf(b, ",\"%s\":", name);
        kvs_json_str(b, list);
    }
}

static void grants_put(struct kvs_buf *b, const struct kvs__caller *caller)
{
    struct kvs_slice groups = caller->groups;

    kvs_json_text(b, "grant", caller->grants[0]->text);
    kvs_buf_append_str(b, ",\"grants\":[");
    for (uint32_t i = 0; i < caller->grant_count; i++) {
        kvs_json_comma(b);
        kvs_json_str(b, kvs_slice_str(caller->grants[i]->text));
    }
    kvs_buf_append_str(b, "],\"groups\":[");
    for (size_t at = 0; at < groups.len; at += strlen(groups.ptr + at) + 1) {
        if (kvs_utf8_valid(kvs_slice_str(groups.ptr + at))) {
            kvs_json_comma(b);
            kvs_json_str(b, kvs_slice_str(groups.ptr + at));
        }
    }
    kvs_buf_append_str(b, "]");
}

static void caller_put(struct kvs_buf *b, const struct kvs__caller *caller)
{
    char time[32];

    if (caller->name != NULL && caller->name[0] != '\0') {
        kvs_json_text(b, "name", caller->name);
    }
    kvs_json_text(b, "role", kvs_role_name(caller->role));
    kvs_json_text(b, "tables", caller->tables == NULL ? "*" : caller->tables);
    if (caller->restrictions != NULL && caller->grant_count <= 1) {
        struct restrictions r = restrictions_read(kvs_slice_str(caller->restrictions));

        restriction_put(b, "deny", r.deny);
        restriction_put(b, "channels", r.channels);
    }
    if (caller->grant_count > 0) {
        grants_put(b, caller);
    }
    if (caller->expires_ms / 1000 < UINT32_MAX) {
        kvs_json_text(b, "expires", kvs_time_text(caller->expires_ms / 1000, time));
    }
}

static void handle_whoami(void *self, struct kvs_request *req)
{
    struct kvs__caller caller;
    struct kvs_buf b;

    (void)self;
    if (!kvs__access_caller(req, &caller)) {
        caller = (struct kvs__caller){
            .name = req->caller, .restrictions = req->restrictions, .expires_ms = UINT64_MAX};
    }
    caller.role = req->access;
    caller.tables = req->tables;
    if (caller.grant_count > 1 && req->header(req, "KVS-Role", 0).len == 0) {
        kvs__rights_add(kvs__access_now(), NULL, &req->arena, &caller);
    }
    kvs_buf_init(&b, kvs__mem_host(), &TAG);
    kvs_buf_append_str(&b, "{");
    caller_put(&b, &caller);
    kvs_buf_append_str(&b, "}\n");
    answer(req, &b);
    kvs__request_complete(req);
}

/* ---- on a queue ------------------------------------------------------------------------------ */

static uint32_t kind_of(const struct login *l)
{
    return l->members[CODE] != NULL ? KVS_PROOF_CODE : KVS_PROOF_PASSWORD;
}

/* The first plugin that knows the name decides. */
static int guards_ask(struct login *l)
{
    const struct kvs_sign_in sign_in = {.redirect_uri = l->members[REDIRECT_URI],
                                        .nonce = l->members[NONCE],
                                        .verifier = l->members[VERIFIER]};
    const struct kvs_proof proof = {
        .size = sizeof proof,
        .kind = kind_of(l),
        .bytes = kvs_slice_str(l->members[kind_of(l) == KVS_PROOF_CODE ? CODE : PASSWORD]),
        .name = l->members[NAME],
        .sign_in = &sign_in};
    int rc = KVS_ENOTFOUND;

    for (uint32_t at = 0; rc == KVS_ENOTFOUND &&
                          (l->guard = guard_next(&at, proof.kind, l->members[WITH])) != NULL;) {
        kvs_buf_fini(&l->identity.groups);
        kvs__identity_init(&l->identity);
        rc = l->guard->ops.login(l->guard->self, &proof, &l->identity, &l->err);
        rc = kvs__identity_judge(rc, &l->identity, &l->err);
    }
    return rc;
}

/* An attempt counts only while it runs, so a pool of connections can sign in at once. */
static void login_run(struct kvs_work *work)
{
    struct login *l = KVS_CONTAINER_OF(work, struct login, work);

    if (kvs__mono_ns() >= l->until_ns) {
        l->rc = kvs_err(&l->err, KVS_EBUSY, "earlier sign-ins have taken too long");
        return;
    }
    if (l->is_renewal) {
        l->rc = kvs__renewal_recall(&l->renewal, &l->guard, &l->identity);
        if (l->rc != KVS_ENOTFOUND) {
            (void)kvs_err(&l->err, KVS_EACCES, "this password was refused for another connection");
            return;
        }
    }
    l->wait_ms = kvs__guess_count(&l->guess);
    l->rc = l->wait_ms > 0 ? KVS_ETOOMANY : guards_ask(l);
    if (l->rc == 0 || l->rc == KVS_EBUSY) {
        kvs__guess_take_back(&l->guess);
    }
    if (l->is_renewal && l->rc != KVS_EBUSY && l->rc != KVS_ETOOMANY) {
        kvs__renewal_note(&l->renewal, l->rc == 0 ? l->guard : NULL, &l->identity);
    } else if (l->rc == 0) {
        kvs__renewal_forget(&l->renewal);
    }
    if (l->rc == KVS_EBUSY && l->guard != NULL) {
        KVS__LOG(KVS_LOG_WARN, "host", "login_failed", "plugin=%s error='%s'", l->guard->name,
                 l->err.msg);
    }
}

/* ---- on the loop ----------------------------------------------------------------------------- */

static void refusal_explain(struct kvs_request *req, const char *reason)
{
    kvs__trail_explain(req, reason);
    kvs__audit_refusal(req, reason);
}

static void pass_give(struct login *l, struct kvs_request *req)
{
    const struct kvs__access *a = kvs__access_now();
    struct kvs_identity *id = &l->identity;
    uint64_t now_ms = kvs__now_ms();
    struct kvs_slice pass = {NULL, 0};
    struct kvs__caller caller;
    struct kvs_buf b;

    id->expires_ms =
        id->expires_ms < now_ms + a->pass_time_ms ? id->expires_ms : now_ms + a->pass_time_ms;
    kvs__caller_make(a, &req->arena, l->guard->name, id, &caller);
    req->caller = caller.name;
    if (caller.grant_count > 1) {
        kvs__rights_add(a, NULL, &req->arena, &caller);
    }
    if (caller.role != KVS_ACCESS_NONE && a->secret_count > 0) {
        pass = kvs__pass_of_identity(a, &req->arena, &caller);
    }
    if (pass.ptr == NULL || pass.len > KVS_PROOF_SIZE_MAX) {
        const char *reason =
            pass.ptr == NULL
                ? kvs__caller_refusal(&caller, &req->arena)
                : "the groups of this caller match more grants than a login token can hold";

        kvs_refuse(req, 403, "forbidden", "%s", reason);
        refusal_explain(req, reason);
        return;
    }
    kvs_buf_init(&b, kvs__mem_host(), &TAG);
    kvs_buf_append_str(&b, "{");
    kvs_json_text(&b, "token", pass.ptr);
    caller_put(&b, &caller);
    kvs_buf_printf(&b, ",\"expires_in_ms\":%" PRIu64 "}\n",
                   id->expires_ms > now_ms ? id->expires_ms - now_ms : 0);
    answer(req, &b);
}

static void login_free(struct login *l)
{
    if (l->members[PASSWORD] != NULL) {
        sodium_memzero(l->members[PASSWORD], strlen(l->members[PASSWORD]));
    }
    kvs_buf_fini(&l->identity.groups);
    kvs_arena_fini(&l->arena);
    kvs__mem_free(&TAG, l, sizeof *l);
}

static void login_done(struct kvs_work *work)
{
    struct login *l = KVS_CONTAINER_OF(work, struct login, work);
    struct kvs_request *req = l->req;

    (void)__atomic_fetch_sub(&l->lane->waiting, 1, __ATOMIC_RELAXED);
    if (req != NULL) {
        kvs__timer_stop(l->timer);
        if (l->rc == 0) {
            pass_give(l, req);
        } else if (l->rc == KVS_ETOOMANY) {
            kvs_postpone(req, 429, "too_many", l->wait_ms, "too many failed sign-ins");
            refusal_explain(req, "too many failed sign-ins");
        } else if (l->rc == KVS_EBUSY) {
            kvs_postpone(req, 503, "not_ready", 1000, "cannot sign in now: %s", l->err.msg);
            kvs__trail_explain(req, l->err.msg);
        } else { /* a stranger must not learn which names exist */
            kvs_refuse(req, 401, "unauthenticated", "%s",
                       kind_of(l) == KVS_PROOF_CODE ? l->err.msg : "wrong name or password");
            refusal_explain(req,
                            l->rc == KVS_ENOTFOUND ? "no directory has this name" : l->err.msg);
        }
        kvs__request_complete(req);
    }
    login_free(l);
}

static void on_late(void *arg)
{
    struct login *l = arg;

    kvs_postpone(l->req, 503, "not_ready", 1000,
                 "cannot sign in now: the directory or issuer did not respond in time");
    kvs__trail_explain(l->req, "the directory or issuer did not respond in time");
    kvs__request_complete(l->req);
    l->req = NULL;
}

/* Returns 0 unless the body has all members of one way to sign in, and no others. */
static int members_read(struct login *l, struct kvs_request *req)
{
    static const char *const NAMES[] = {"name",         "password", "with",  "code",
                                        "redirect_uri", "verifier", "nonce", NULL};
    const uint32_t of_password = 1u << NAME | 1u << PASSWORD;
    struct kvs_json_reader r;
    struct kvs_json_value v;
    struct kvs_slice name;
    uint32_t count = 0, given = 0;

    kvs_json_begin(&r, req->body, &req->arena);
    if (kvs_json_read(&r, &v) != 0 || v.type != KVS_JSON_OBJECT) {
        return 0;
    }
    while (kvs_json_member(&r, &count, &name) > 0 && kvs_json_read(&r, &v) == 0) {
        int i = kvs_word_index(name, NAMES);

        if (i < 0 || v.type != KVS_JSON_STRING || v.text.len == 0 ||
            memchr(v.text.ptr, '\0', v.text.len) != NULL) {
            return 0;
        }
        l->members[i] = kvs_arena_xstrdup(&l->arena, v.text);
        given |= 1u << i;
    }
    if (given == of_password) {
        kvs__renewal_init(&l->renewal, l->members[NAME], l->members[PASSWORD]);
        l->is_renewal = (req->flags & KVS_REQUEST_RENEWAL) != 0;
    }
    return kvs_json_end(&r) == 0 &&
           (given == of_password || given == (((1u << MEMBER_COUNT) - 1) & ~of_password));
}

/* Returns NULL if all are full. Renewals with the same password wait for each other. */
static struct lane *lane_take(const struct login *l)
{
    struct lane *best = &lanes[l->is_renewal ? l->renewal.slot % QUEUE_COUNT : 0];

    for (uint32_t i = 1; i < QUEUE_COUNT && !l->is_renewal; i++) {
        struct lane *one = &lanes[i];

        best = __atomic_load_n(&one->waiting, __ATOMIC_RELAXED) <
                       __atomic_load_n(&best->waiting, __ATOMIC_RELAXED)
                   ? one
                   : best;
    }
    if (__atomic_load_n(&best->waiting, __ATOMIC_RELAXED) >=
        WAITING_MAX * (l->is_renewal ? QUEUE_COUNT : 1)) {
        return NULL;
    }
    (void)__atomic_fetch_add(&best->waiting, 1, __ATOMIC_RELAXED);
    return best;
}

static void refuse_way(struct kvs_request *req)
{
    kvs_refuse(req, 501, "not_supported",
               "no plugin of this server offers this way to sign in: see GET /v1/login");
}

/* Whether a dashboard has passed it on for one of its users. It counts only the attempts at its own
 * login form, and the host does not count those of a dashboard. */
static int is_passed_on(struct kvs_request *req)
{
    return req->header(req, "KVS-Role", 0).len > 0 ||
           (req->peer == NULL && req->header(req, "Authorization", 0).len > 0);
}

static void handle_login(void *self, struct kvs_request *req)
{
    struct login *l = kvs__mem_xcalloc(&TAG, sizeof *l);
    struct lane *lane;

    (void)self;
    kvs_arena_init(&l->arena, kvs__mem_host(), NULL, 0);
    kvs__identity_init(&l->identity);
    if (is_passed_on(req)) {
        kvs_refuse(
            req, 403, "forbidden",
            "a sign-in cannot use a dashboard's session or KVS-Role: send it to the API itself");
    } else if (!members_read(l, req)) {
        kvs_refuse(req, 400, "invalid_body",
                   "expected {\"name\":\"..\",\"password\":\"..\"}, or `with`, `code`, "
                   "`redirect_uri`, `verifier` and `nonce`; none may be empty");
    } else if (guard_next(&(uint32_t){0}, kind_of(l), l->members[WITH]) == NULL) {
        refuse_way(req);
    } else if ((lane = lane_take(l)) == NULL) {
        kvs_postpone(req, 503, "busy", 1000, "too many sign-ins are waiting: try again");
    } else {
        l->req = req;
        l->lane = lane;
        if (kind_of(l) == KVS_PROOF_PASSWORD) { /* a code cannot be guessed */
            kvs__guess_init(&l->guess, req, l->members[NAME], &l->arena);
        }
        l->until_ns = kvs__mono_ns() + LOGIN_MS * 1000000ULL;
        l->timer = kvs__timer_start(LOGIN_MS, 0, on_late, l);
        l->work = (struct kvs_work){.reply_loop = req->loop, .run = login_run, .done = login_done};
        kvs__queue_submit(lane->queue, &l->work);
        return;
    }
    login_free(l);
    kvs__request_complete(req);
}

static void handle_ways(void *self, struct kvs_request *req)
{
    const struct kvs__guard *g;
    struct kvs_buf b;

    (void)self;
    kvs_buf_init(&b, kvs__mem_host(), &TAG);
    kvs_buf_printf(&b, "{\"password\":%s,\"browser\":[",
                   guard_next(&(uint32_t){0}, KVS_PROOF_PASSWORD, NULL) != NULL ? "true" : "false");
    for (uint32_t at = 0; (g = guard_next(&at, KVS_PROOF_CODE, NULL)) != NULL;) {
        kvs_json_comma(&b);
        kvs_json_str(&b, kvs_slice_str(g->name));
    }
    kvs_buf_append_str(&b, "]}\n");
    answer(req, &b);
    kvs__request_complete(req);
}

#define TEXT(name, size, text)                                                                     \
    KVS_QUERY(name, STR, .flags = KVS_PARAM_REQUIRED, .min = 1, .max = (size), .help = (text))

static const struct kvs_param URL_PARAMS[] = {
    TEXT("with", 64, "one of the plugins that GET /v1/login lists"),
    TEXT("redirect_uri", 1024, "where the issuer sends the browser back to"),
    TEXT("nonce", 128, "a random text, which POST /v1/login needs again"),
    TEXT("state", 128, "a random text, which the browser brings back"),
    TEXT("challenge", 128, "SHA-256 of the `verifier` for POST /v1/login, in base64url"),
};

static void handle_url(void *self, struct kvs_request *req)
{
    const char *args[KVS_ARRAY_COUNT(URL_PARAMS)];
    const struct kvs__guard *g;
    struct kvs_error err = {0};
    struct kvs_buf url, b;

    (void)self;
    for (uint32_t i = 0; i < KVS_ARRAY_COUNT(args); i++) {
        args[i] = kvs_arena_xstrdup(&req->arena, kvs_arg(req, i));
    }
    g = guard_next(&(uint32_t){0}, KVS_PROOF_CODE, args[0]);
    kvs_buf_init(&url, kvs__mem_host(), &TAG);
    if (g == NULL) {
        refuse_way(req);
    } else if (g->ops.sign_in_url(g->self,
                                  &(struct kvs_sign_in){args[1], args[2], args[3], args[4], NULL},
                                  &url, &err) != 0) {
        kvs_postpone(req, 503, "not_ready", 1000, "cannot sign in now: %s", err.msg);
    } else {
        kvs_buf_init(&b, kvs__mem_host(), &TAG);
        kvs_buf_append_str(&b, "{\"url\":");
        kvs_json_str(&b, kvs_buf_slice(&url));
        kvs_buf_append_str(&b, "}\n");
        b.failed |= url.failed;
        answer(req, &b);
    }
    kvs_buf_fini(&url);
    kvs__request_complete(req);
}

/* ---- life cycle ------------------------------------------------------------------------------ */

int kvs__logins_start(struct kvs_error *err)
{
    int is_needed = guard_next(&(uint32_t){0}, KVS_PROOF_PASSWORD, NULL) != NULL ||
                    guard_next(&(uint32_t){0}, KVS_PROOF_CODE, NULL) != NULL;
    int rc = 0;

    for (uint32_t i = 0; is_needed && rc == 0 && i < QUEUE_COUNT; i++) {
        rc = kvs__queue_new("logins", 0, &lanes[i].queue, err);
    }
    return rc;
}

void kvs__logins_stop(void)
{
    for (uint32_t i = 0; i < QUEUE_COUNT && lanes[i].queue != NULL; i++) {
        kvs__queue_free(lanes[i].queue);
        lanes[i].queue = NULL;
    }
    kvs__renewals_fini();
}

#define PROBLEM(status, text) KVS_ANSWER(status, "application/problem+json", "Problem", NULL, text)

static const struct kvs_answer WHOAMI_ANSWERS[] = {
    KVS_ANSWER(200, JSON, "Caller", NULL, "The caller.")};
static const struct kvs_answer WAYS_ANSWERS[] = {
    KVS_ANSWER(200, JSON, "LoginWays", NULL, "The ways.")};
static const struct kvs_answer URL_ANSWERS[] = {
    KVS_ANSWER(200, JSON, "LoginUrl", NULL, "The address."),
    PROBLEM(501, "There is no such plugin."), PROBLEM(503, "The issuer has not responded yet.")};
static const struct kvs_answer LOGIN_ANSWERS[] = {
    KVS_ANSWER(200, JSON, "Pass", NULL, "The login token."),
    PROBLEM(401, "The name, password or code is wrong."),
    PROBLEM(403, "No grant matches this caller."),
    PROBLEM(429, "Too many sign-ins have failed."),
    PROBLEM(501, "No plugin offers this way."),
    PROBLEM(503, "The directory or issuer does not respond.")};

static const struct kvs_method METHODS[] = {
    KVS_METHOD("host.whoami", GET, "/v1/whoami", VIEWER, handle_whoami, KVS_ANSWERS(WHOAMI_ANSWERS),
               .summary = "Get the caller's name and rights, and the grant that gives them"),
    KVS_METHOD("host.login_ways", GET, "/v1/login", NONE, handle_ways, KVS_ANSWERS(WAYS_ANSWERS),
               .summary = "List the ways to sign in"),
    KVS_METHOD("host.login_url", GET, "/v1/login/url", NONE, handle_url, KVS_PARAMS(URL_PARAMS),
               KVS_ANSWERS(URL_ANSWERS), .summary = "Get the address at which a browser signs in"),
    KVS_METHOD("host.login", POST, "/v1/login", NONE, handle_login,
               .flags = KVS_METHOD_BODY_REQUIRED | KVS_METHOD_AUDITED | KVS_METHOD_SIGNS_IN,
               .body_types = JSON, .body_schema = "Login", .body_size_max = 8192,
               KVS_ANSWERS(LOGIN_ANSWERS),
               .summary = "Exchange a password or an authorization code for a login token",
               .help = "A login token is a bearer token that all servers of the cluster accept. "
                       "The setting node.access.pass_time says for how long."),
};

#define CALLER                                                                                     \
    "role: string, tables: string, deny?: string, channels?: string, grant?: string, grants?: "    \
    "[string], groups?: [string], expires?: string"

static const struct kvs_schema SCHEMAS[] = {
    {"Caller", "{name?: string, " CALLER "}"},
    {"Pass", "{token: string, name: string, " CALLER ", expires_in_ms: integer}"},
    {"Login",
     "{name?: string (The user's name, to sign in with a password.), password?: string (The user's "
     "password.), with?: string (To sign in with a code: the plugin that was named in GET "
     "/v1/login/url.), code?: string (The authorization code that the browser has brought back "
     "from the issuer.), redirect_uri?: string (The same address as in GET /v1/login/url.), "
     "verifier?: string (The random text whose hash was the `challenge` in GET /v1/login/url.), "
     "nonce?: string (The same nonce as in GET /v1/login/url.)}"},
    {"LoginWays", "{password: boolean, browser: [string]}"},
    {"LoginUrl", "{url: string}"},
    {NULL, NULL},
};

const struct kvs_service_ops kvs__login_ops = {
    .size = sizeof kvs__login_ops,
    .method_count = KVS_ARRAY_COUNT(METHODS),
    .methods = METHODS,
    .schemas = SCHEMAS,
};
