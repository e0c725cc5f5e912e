/* SPDX-License-Identifier: MIT
 *
 * People who sign in with an API token, as the password for its name; see dashboard.h.
 *
 * Their requests carry the token, so the cluster checks them. Before the dashboard serves one
 * itself, it asks /v1/whoami again. That must return the name: a server that requires no tokens
 * calls everyone an administrator, without a name. */
#include <jansson.h>
#include <stdio.h>

#include "dashboard.h"

#define TIMEOUT_MS    4000u
#define TOKEN_PREFIX  "kvs_"
#define TOKEN_LEN_MIN 36u
#define TOKEN_LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"

enum standing {
    TOKEN_VALID,
    TOKEN_BUSY, /* valid, but at its rate limit, so its name and rights are not told */
    TOKEN_INVALID,
    TOKEN_UNKNOWN,
};

struct check {
    struct ask ask; /* must be first */
    struct kvs_request *req;
    struct user user;
    serve_fn serve; /* NULL for a login */
    int is_counted;
};

struct kvs_slice token_in(const char *text)
{
    for (; (text = strstr(text, TOKEN_PREFIX)) != NULL; text++) {
        if (strspn(text, TOKEN_LETTERS) >= TOKEN_LEN_MIN) {
            return kvs_slice(text, strspn(text, TOKEN_LETTERS));
        }
    }
    return kvs_slice(NULL, 0);
}

/* Gives the user the rights that the token has now. */
static enum standing standing_take(const struct kvs_call *call, struct user *user)
{
    json_t *reply = json_loadb(call->reply.ptr, call->reply.len, 0, NULL);
    const char *name = "", *role = "", *tables = "", *code = "";
    enum standing standing = TOKEN_UNKNOWN;

    (void)json_unpack(reply, "{s?s, s?s, s?s, s?s}", "name", &name, "role", &role, "tables",
                      &tables, "code", &code);
    if (call->status == 200 && strcmp(name, user->name) == 0 &&
        kvs_role_parse(kvs_slice_str(role), &user->role) == 0) {
        user->token = strcmp(tables, "*") == 0 ? TOKEN_FOR_ALL : TOKEN_FOR_SOME;
        standing = TOKEN_VALID;
    } else if (strcmp(code, "rate_limited") == 0) {
        standing = TOKEN_BUSY;
    } else if (call->status < 500) {
        standing = TOKEN_INVALID;
    }
    json_decref(reply);
    return standing;
}

static void login_checked(struct check *c, enum standing standing)
{
    c->req->response.header_count = 0;
    if (standing == TOKEN_VALID) {
        session_begin(c->ask.d, c->req, &c->user, 0, UINT64_MAX / 2);
    } else if (standing == TOKEN_INVALID) {
        kvs_refuse(c->req, 401, "unauthenticated",
                   "wrong name or token. The user name is the name of the token");
    } else if (standing == TOKEN_BUSY) {
        kvs_postpone(c->req, 429, "rate_limited", 1000,
                     "this token is at its rate limit: try again");
    } else {
        kvs_postpone(c->req, 503, "not_ready", 1000, "the token cannot be checked now: try again");
    }
    login_end(c->ask.d, c->req, c->user.name, standing == TOKEN_VALID ? &c->user : NULL,
              c->is_counted);
}

static void on_reply(struct ask *a, int rc)
{
    struct check *c = (struct check *)a;
    uint32_t role = c->user.role, token = c->user.token;
    enum standing standing = rc != 0 ? TOKEN_UNKNOWN : standing_take(&a->call, &c->user);

    if (c->serve == NULL) {
        login_checked(c, standing);
    } else if (standing == TOKEN_UNKNOWN) {
        kvs_postpone(c->req, 503, "not_ready", 1000, "your token cannot be checked now: try again");
        answer(a->d, c->req);
    } else if (standing == TOKEN_INVALID || role != c->user.role || token != c->user.token) {
        session_end(a->d, c->req);
        answer_problem(a->d, c->req, 401, "unauthenticated",
                       "your token was deleted or changed, or has expired");
        report(a->d, c->req, c->user.name, NULL);
    } else { /* also if it is busy: its load test may be the cause, and must be stoppable */
        c->serve(a->d, c->req, &c->user);
    }
}

static void check_begin(struct dashboard *d, struct kvs_request *req, const struct user *user,
                        serve_fn serve, int is_counted)
{
    struct check *c = kvs_arena_xcalloc(&req->arena, sizeof *c);
    int rc;

    c->req = req;
    c->user = *user;
    c->serve = serve;
    c->is_counted = is_counted;
    ask_init(&c->ask, d, &c->user);
    if (req->peer != NULL) {
        ask_header(&c->ask, "X-Forwarded-For", kvs_slice_str(req->peer));
    }
    c->ask.call.method = "GET /v1/whoami";
    c->ask.call.timeout_ms = TIMEOUT_MS;
    c->ask.reads = 1;
    c->ask.done = on_reply;
    rc = ask_send(&c->ask, NULL);
    if (rc != 0) {
        on_reply(&c->ask, rc);
    }
}

void token_login(struct dashboard *d, struct kvs_request *req, const char *name,
                 struct kvs_slice token, int is_counted)
{
    struct user user = {0};

    (void)snprintf(user.name, sizeof user.name, "%s", name);
    (void)snprintf(user.authorization, sizeof user.authorization, "Bearer %.*s", (int)token.len,
                   token.ptr);
    check_begin(d, req, &user, NULL, is_counted);
}

void serve_if_valid(struct dashboard *d, struct kvs_request *req, const struct user *user,
                    serve_fn serve)
{
    if (user->token == NO_TOKEN) {
        serve(d, req, user);
    } else {
        check_begin(d, req, user, serve, 0);
    }
}
