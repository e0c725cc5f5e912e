/* SPDX-License-Identifier: MIT
 *
 * service-dashboard: the web pages, the login, and access to the API of the cluster at the same
 * origin; see dashboard.h. */
#include <stdio.h>

#include <sodium.h>

#include "dashboard.h"
#include "kvs/files.h"
#include "kvs/service.h"
#include "kvs/url.h"
#include "runs.h"

#define TOKEN_SIZE_MAX 4096u

const struct kvs_mem_tag dashboard_memory = {"service.dashboard"};

#define AT(field) offsetof(struct dashboard_conf, field)

static const struct kvs_opt options[] = {
    {"pages", KVS_OPT_STR, 0, NULL, 0, 4000, AT(pages), NULL,
     "Directory of the built pages; reloaded on change. Default: the installed ones."},
    {"users_file", KVS_OPT_STR, 0, NULL, 0, 4000, AT(users_file), NULL,
     "File with the users, managed by `kvsd user` and read at each login. Default: `users` in the "
     "data directory."},
    {"session_timeout", KVS_OPT_DURATION, KVS_OPT_RELOAD, "12h", 1000, 30LL * 86400000,
     AT(session_timeout_ms), NULL, "A session ends after this time without requests."},
    {"cluster", KVS_OPT_LIST, 0, NULL, 0, 0, AT(cluster), NULL,
     "URLs of servers, such as http://127.0.0.1:9200; the first one that responds is used. "
     "Default: this process."},
    {"token_file", KVS_OPT_STR, 0, NULL, 0, 4000, AT(token_file), NULL,
     "File with an admin token for the servers in `cluster`; each request is limited to the role "
     "of its user."},
    {"name", KVS_OPT_STR, 0, NULL, 0, 63, AT(name), NULL,
     "Name of the cluster as shown on the pages. Default: the cluster's own name."},
    {"url", KVS_OPT_STR, 0, NULL, 0, 900, AT(url), NULL,
     "The address at which browsers reach the dashboard, such as https://kvs.example.org. With it, "
     "they can sign in at an issuer, which must accept the redirect URI URL/session/callback."},
    KVS_OPTS_END,
};

void answer(struct dashboard *d, struct kvs_request *req)
{
    kvs_complete(d->host, req);
}

void answer_problem(struct dashboard *d, struct kvs_request *req, uint32_t status, const char *code,
                    const char *detail)
{
    kvs_refuse(req, status, code, "%s", detail);
    answer(d, req);
}

void respond_json(struct kvs_request *req, uint32_t status, struct kvs_buf *take_text)
{
    kvs_response_header(req, "Cache-Control", "no-store");
    kvs_respond_buf(req, status, "application/json", take_text);
}

int refuse_unreported(struct dashboard *d, struct kvs_request *req, uint32_t level)
{
    if (!kvs_audit_refuses(d->host, level)) {
        return 0;
    }
    kvs_postpone(req, 503, "busy", 1000, KVS_AUDIT_FULL);
    answer(d, req);
    return 1;
}

static int only_reads(const struct kvs_request *req)
{
    return req->verb == KVS_VERB_GET || req->verb == KVS_VERB_HEAD;
}

static const char SIGN_IN[] = "dashboard.login";

static const char *action_of(const struct kvs_request *req)
{
    struct kvs_slice path = path_of(req);
    int deletes = req->verb == KVS_VERB_DELETE;

    if (users_is(path)) {
        return only_reads(req) ? "users.list" : deletes ? "users.delete" : "users.create";
    }
    if (runs_is(path) && !only_reads(req)) {
        int stops = memcmp(path.ptr + path.len - strlen("/stop"), "/stop", strlen("/stop")) == 0;

        return deletes ? "runs.delete" : stops ? "runs.stop" : "runs.start";
    }
    return kvs_slice_eq_str(path, "/session/callback") ||
                   (kvs_slice_eq_str(path, "/session") && req->verb == KVS_VERB_POST)
               ? SIGN_IN
               : "dashboard.request";
}

void report(struct dashboard *d, const struct kvs_request *req, const char *who, const char *name)
{
    report_as(d, req, KVS_AUDIT_CHANGES, action_of(req), who, name);
}

void report_as(struct dashboard *d, const struct kvs_request *req, uint32_t level,
               const char *action, const char *who, const char *name)
{
    uint32_t status = req->response.status;
    struct kvs_problem_seen problem;

    kvs_problem_read(status == 401 || status == 403 || status == 429 ? req->response.body
                                                                     : kvs_slice("", 0),
                     &problem);
    kvs_audit(d->host, &(struct kvs_audit_event){
                           .size = sizeof(struct kvs_audit_event),
                           .level = level,
                           .status = status,
                           .is_refused = status == 401 || status == 403 || status == 429,
                           .who = who,
                           .from = req->peer == NULL ? "local" : req->peer,
                           .transport = req->transport,
                           .action = action,
                           .is_sign_in = strcmp(action, SIGN_IN) == 0,
                           .request = req->id,
                           .reason = kvs_slice_str(problem.detail),
                           .name = name == NULL ? kvs_slice(NULL, 0) : kvs_slice_str(name)});
}

struct kvs_slice path_of(const struct kvs_request *req)
{
    const char *mark = req->target.len == 0 ? NULL : memchr(req->target.ptr, '?', req->target.len);

    return kvs_slice(req->target.ptr,
                     mark == NULL ? req->target.len : (size_t)(mark - req->target.ptr));
}

struct kvs_slice query_of(const struct kvs_request *req)
{
    size_t at = path_of(req).len + 1;

    return at < req->target.len ? kvs_slice(req->target.ptr + at, req->target.len - at)
                                : kvs_slice("", 0);
}

const char *decoded(struct kvs_request *req, struct kvs_slice coded)
{
    char *text = kvs_arena_calloc(&req->arena, coded.len + 1);
    size_t len;

    return text != NULL && kvs_percent_decode(coded, 1, text, coded.len, &len) == 0 &&
                   kvs_utf8_valid(kvs_slice(text, len))
               ? text
               : "";
}

int file_read(const struct kvs_host *host, const char *path, uint64_t size_max,
              struct kvs_slice *ret, struct kvs_error *err)
{
    const struct kvs_fs *fs = host->fs;
    struct kvs_file *file;
    char *text = NULL;
    uint64_t size = 0;
    size_t n = 0;
    int rc = fs->open(fs->ctx, path, KVS_FS_READ, &file, err);

    if (rc != 0) {
        return rc;
    }
    rc = fs->file_size(fs->ctx, file, &size, err);
    if (rc == 0 && size > size_max) {
        rc = kvs_err(err, KVS_ETOOBIG, "'%s' is too large", path);
    }
    if (rc == 0) {
        text = kvs_alloc(host, &dashboard_memory, size + 1);
        rc = text == NULL ? kvs_err(err, KVS_ENOMEM, "out of memory")
                          : fs->read(fs->ctx, file, 0, text, size, &n, err);
    }
    if (rc == 0 && n != size) {
        rc = kvs_err(err, KVS_EIO, "'%s' changed while it was read", path);
    }
    fs->close(fs->ctx, file);
    if (rc != 0) {
        kvs_free(host, &dashboard_memory, text, size + 1);
        return rc;
    }
    text[n] = '\0';
    *ret = kvs_slice(text, n);
    return 0;
}

int file_write(const struct kvs_host *host, const char *path, struct kvs_slice text,
               struct kvs_error *err)
{
    char part[FILE_NAME_SIZE + 8];

    (void)snprintf(part, sizeof part, "%.*s.part", (int)FILE_NAME_SIZE, path);
    return kvs_fs_replace(host->fs, path, part, &text, 1, NULL, err);
}

int text_read(const struct kvs_host *host, const char *path, uint64_t size_max,
              struct kvs_slice *ret, struct kvs_error *err)
{
    struct kvs_slice raw;
    struct kvs_buf plain;
    char *text;
    int rc = file_read(host, path, size_max, &raw, err);

    if (rc != 0) {
        return rc;
    }
    rc = kvs_text_check(raw, err);
    kvs_buf_init(&plain, host, &dashboard_memory);
    kvs_text_plain(&plain, raw);
    kvs_free(host, &dashboard_memory, (void *)(uintptr_t)raw.ptr, raw.len + 1);
    if (rc != 0) {
        kvs_buf_fini(&plain);
        (void)kvs_err_wrap(err, "'%s'", path);
        return rc;
    }
    text = plain.failed ? NULL : kvs_alloc(host, &dashboard_memory, plain.len + 1);
    if (text != NULL) {
        memcpy(text, plain.ptr, plain.len + 1);
        *ret = kvs_slice(text, plain.len);
    }
    kvs_buf_fini(&plain);
    return text != NULL ? 0 : kvs_err(err, KVS_ENOMEM, "out of memory");
}

/* ---- requests -------------------------------------------------------------------------------- */

/* A page of another site cannot send the header KVS-Dashboard, so it cannot misuse the session
 * cookie. */
static int is_ours(struct kvs_request *req)
{
    return only_reads(req) || kvs_slice_eq_str(req->header(req, "KVS-Dashboard", 0), "1");
}

int has_role(struct kvs_request *req, const struct user *user, uint32_t needs)
{
    if (user->role < needs) {
        kvs_problem(req,
                    &(struct kvs_problem){.status = 403,
                                          .code = "forbidden",
                                          .role = kvs_role_name(user->role),
                                          .needs = kvs_role_name(needs)},
                    "this requires the role %s", kvs_role_name(needs));
    }
    return user->role >= needs;
}

/* The same for changes to what the dashboard keeps itself. A user that a guest has made would
 * outlast the guest's rights. Nothing checks here that the grant of a pass still holds. */
static int is_allowed(struct kvs_request *req, const struct user *user, struct kvs_slice path)
{
    if (is_guest(user) && (users_is(path) || user->token == NO_TOKEN)) {
        kvs_refuse(
            req, 403, "forbidden", "only the dashboard's own users %s: log in as one of them",
            users_is(path) ? "can manage users" : "and tokens can manage load tests and mock data");
        return 0;
    }
    return has_role(req, user, users_is(path) ? KVS_ACCESS_ADMIN : runs_need(path));
}

/* Serves the users and the runs, which the dashboard keeps itself. */
static void own_serve(struct dashboard *d, struct kvs_request *req, const struct user *user)
{
    struct kvs_slice path = path_of(req);

    if (runs_is(path) && only_reads(req)) {
        runs_serve(d, req, user);
    } else if (!is_allowed(req, user, path)) {
        answer(d, req);
        report(d, req, user->name, NULL);
    } else if (!only_reads(req) && refuse_unreported(d, req, KVS_AUDIT_CHANGES)) {
        return;
    } else if (users_is(path)) {
        users_serve(d, req, user);
    } else {
        runs_serve(d, req, user);
        report(d, req, user->name, NULL);
    }
}

static void front(void *self, struct kvs_request *req)
{
    struct dashboard *d = self;
    struct kvs_slice path = path_of(req);
    struct user user;

    cluster_want(d);
    if (path.len == 0) {
        answer_problem(d, req, 404, "not_found",
                       "this address does not serve the dashboard: use the one of `listen: "
                       "ADDRESS/dashboard`");
    } else if (!is_ours(req)) {
        answer_problem(d, req, 403, "forbidden", "the header KVS-Dashboard: 1 is missing");
        report(d, req, NULL, NULL);
    } else if (kvs_slice_eq_str(path, "/session")) {
        session_serve(d, req);
    } else if (guests_serve(d, req)) {
        return;
    } else if (!pass_is(path) && !runs_is(path) && !users_is(path)) {
        pages_serve(d, req);
    } else if (!session_find(d, req, &user)) {
        session_refuse(d, req);
        report(d, req, NULL, NULL);
    } else if (pass_is(path)) {
        pass_serve(d, req, &user);
    } else {
        serve_if_valid(d, req, &user, own_serve);
    }
}

/* ---- the plugin ------------------------------------------------------------------------------ */

/* Whether it is the URL of a web server, without a path. */
static int is_origin(const char *text)
{
    struct kvs_url url = kvs_url_split(text);

    return (kvs_slice_eq_str(url.scheme, "http") || kvs_slice_eq_str(url.scheme, "https")) &&
           url.path[0] == '\0';
}

static int dashboard_check(const void *conf_, struct kvs_error *err)
{
    const struct dashboard_conf *conf = conf_;

    if (conf->url[0] != '\0' && !is_origin(conf->url)) {
        return kvs_err(err, KVS_EINVAL,
                       "url: expected one without a path: https://kvs.example.org");
    }
    for (uint64_t i = 0; i < conf->cluster.count; i++) {
        const char *url = conf->cluster.items[i];

        if (!is_origin(url) || strlen(url) > 200) {
            return kvs_err(err, KVS_EINVAL,
                           "cluster: '%.100s' is not a URL such as http://127.0.0.1:9200", url);
        }
    }
    return conf->cluster.count > CLUSTER_MAX ? kvs_err(err, KVS_EINVAL, "cluster: too many URLs")
                                             : 0;
}

static void dashboard_fini(void *self)
{
    struct dashboard *d = self;

    pages_unload(d);
    runs_free(d);
    cluster_free(d);
    sessions_fini(d);
    if (d->authorization != NULL) {
        kvs_free(d->host, &dashboard_memory, d->authorization, TOKEN_SIZE_MAX + 8);
    }
    (void)pthread_mutex_destroy(&d->lock);
    kvs_free(d->host, &dashboard_memory, d, sizeof *d);
}

static int read_token(struct dashboard *d, struct kvs_error *err)
{
    struct kvs_slice text;
    int rc;

    if (d->conf->token_file[0] == '\0') {
        return 0;
    }
    rc = text_read(d->host, d->conf->token_file, TOKEN_SIZE_MAX, &text, err);
    if (rc != 0) {
        return kvs_err_wrap(err, "token_file");
    }
    d->authorization = kvs_alloc(d->host, &dashboard_memory, TOKEN_SIZE_MAX + 8);
    if (d->authorization != NULL) {
        (void)snprintf(d->authorization, TOKEN_SIZE_MAX + 8, "Bearer %.*s",
                       (int)strcspn(text.ptr, " \t\r\n"), text.ptr);
    }
    kvs_free(d->host, &dashboard_memory, (void *)(uintptr_t)text.ptr, text.len + 1);
    return d->authorization == NULL ? kvs_err(err, KVS_ENOMEM, "out of memory") : 0;
}

static int dashboard_init(const struct kvs_host *host, const void *conf, void **ret_self,
                          struct kvs_error *err)
{
    struct dashboard *d = kvs_calloc(host, &dashboard_memory, sizeof *d);
    int rc;

    if (d == NULL || sodium_init() < 0) {
        kvs_free(host, &dashboard_memory, d, sizeof *d);
        return kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    d->host = host;
    d->conf = conf;
    (void)download_find(&d->download);
    host->random(host->ctx, d->mark, sizeof d->mark);
    d->session_timeout_ms = d->conf->session_timeout_ms;
    (void)pthread_mutex_init(&d->lock, NULL);
    (void)snprintf(d->users_file, sizeof d->users_file, "%s%s",
                   d->conf->users_file[0] != '\0' ? d->conf->users_file : host->data_dir,
                   d->conf->users_file[0] != '\0' ? "" : "/users");
    kvs_reload_on_change(host, d->users_file);
    rc = read_token(d, err);
    rc = rc != 0 ? rc : pages_load(d, err);
    if (rc != 0) {
        dashboard_fini(d);
        return rc;
    }
    session_check_all(d);
    *ret_self = d;
    return 0;
}

/* Stops a running load test; its result so far is kept. */
static void dashboard_drain(void *self, void (*done)(void *arg), void *arg)
{
    runs_drain(self, done, arg);
}

static void dashboard_stop(void *self)
{
    struct dashboard *d = self;

    cluster_stop(d);
    runs_stop(d);
    if (d->logins != NULL) {
        d->host->queue_free(d->host->ctx, d->logins);
        d->logins = NULL;
    }
}

static int dashboard_start(void *self, struct kvs_error *err)
{
    struct dashboard *d = self;

    int rc = d->host->queue_new(d->host->ctx, "dashboard-logins", 0, &d->logins, err);

    rc = rc != 0 ? rc : runs_start(d, err);
    rc = rc != 0 ? rc : cluster_start(d, err);
    if (rc != 0) {
        dashboard_stop(d);
    }
    return rc;
}

static int dashboard_reload(void *self, const void *conf, struct kvs_error *err)
{
    const struct dashboard_conf *changed = conf;
    struct dashboard *d = self;

    __atomic_store_n(&d->session_timeout_ms, changed->session_timeout_ms, __ATOMIC_RELAXED);
    session_check_all(d);
    return pages_load(d, err);
}

static const struct kvs_answer ANSWERS[] = {
    KVS_ANSWER(200, "*", NULL, NULL, "A page, or the response of the cluster."),
};

static const struct kvs_method METHODS[] = {
    KVS_METHOD("dashboard.front", NONE, "", NONE, front,
               .flags = KVS_METHOD_BODY_OPTIONAL | KVS_METHOD_LONG_POLL, .body_types = "*",
               KVS_ANSWERS(ANSWERS), .summary = "Serve the dashboard to browsers"),
};

static const struct kvs_service_ops ops = {
    .size = sizeof ops,
    .method_count = KVS_ARRAY_COUNT(METHODS),
    .methods = METHODS,
    .drain = dashboard_drain,
};

static void file_review(const struct kvs_review *r, const char *option, const char *path)
{
    const struct kvs_fs *fs = r->host->fs;
    struct kvs_error err = {0};
    struct kvs_file *file;

    if (path[0] == '\0') {
        return;
    }
    kvs_reload_on_change(r->host, path);
    if (fs->open(fs->ctx, path, KVS_FS_READ, &file, &err) == 0) {
        fs->close(fs->ctx, file);
    } else {
        r->object(r->ctx, KVS_VERDICT_BLOCKED, "%s: %s", option, err.msg);
    }
}

/* The file may be missing until the first user is added. */
static void users_review(const struct kvs_review *r, const char *path)
{
    struct kvs_error err = {0};
    struct kvs_slice text;
    int rc =
        path[0] == '\0' ? KVS_ENOTFOUND : text_read(r->host, path, CREDENTIAL_MAX, &text, &err);

    if (rc == 0) {
        kvs_free(r->host, &dashboard_memory, (void *)(uintptr_t)text.ptr, text.len + 1);
    } else if (rc == KVS_EFORMAT) {
        r->object(r->ctx, KVS_VERDICT_BLOCKED, "users_file: %s", err.msg);
    }
}

static void dashboard_review(const void *conf, const struct kvs_review *r)
{
    const struct dashboard_conf *c = conf;

    file_review(r, "token_file", c->token_file);
    file_review(r, "pages", c->pages);
    users_review(r, c->users_file);
}

KVS_PLUGIN(.kind = KVS_KIND_SERVICE, .caps = KVS_CAP_ANY_THREAD, .name = "dashboard",
           .version = "1.0.0", .summary = "the web interface of a cluster, with a login",
           .opts = options, .conf_size = sizeof(struct dashboard_conf), .ops = &ops,
           .check = dashboard_check, .review = dashboard_review, .init = dashboard_init,
           .start = dashboard_start, .stop = dashboard_stop, .fini = dashboard_fini,
           .reload = dashboard_reload);
