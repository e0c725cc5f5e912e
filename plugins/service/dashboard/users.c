/* SPDX-License-Identifier: MIT
 *
 * Management of users by administrators: GET and POST of /users, DELETE of /users/NAME.
 *
 * Only a users file in the data directory is changed, with the same lock as `kvsd user`. Another
 * file may be a mounted secret, or shared by several machines, so it is read-only. So is the file
 * of a server whose cluster has other dashboards, which a change would not reach. Administrators
 * cannot delete themselves, so one always remains. */
#include <stdio.h>

#include <sodium.h>

#include "dashboard.h"

#define PASSWORD_LEN_MIN 8u

struct change {
    struct kvs_work work;
    struct others others;
    struct dashboard *d;
    struct kvs_request *req;
    struct user by, user;
    char password[PASSWORD_SIZE], hash[crypto_pwhash_STRBYTES];
    struct kvs_buf text; /* the new contents of the file, or the response */
    struct kvs_error err;
};

/* The name of the users file in the data directory, or NULL if it is elsewhere. */
static const char *own_file(const struct dashboard *d)
{
    size_t n = strlen(d->host->data_dir);

    return strncmp(d->users_file, d->host->data_dir, n) == 0 && d->users_file[n] == '/' &&
                   strchr(d->users_file + n + 1, '/') == NULL &&
                   strlen(d->users_file) - n <= FILE_NAME_SIZE
               ? d->users_file + n + 1
               : NULL;
}

/* ---- on the login queue ---------------------------------------------------------------------- */

int users_check(struct kvs_slice text, struct kvs_error *err)
{
    struct kvs_credential one;
    uint32_t line = 0;
    int rc;

    while ((rc = kvs_credential_next(&text, &line, &one, err)) > 0) {
        char hash[crypto_pwhash_STRBYTES];

        (void)snprintf(hash, sizeof hash, "%.*s", (int)one.hash.len, one.hash.ptr);
        if (crypto_pwhash_str_needs_rehash(hash, crypto_pwhash_OPSLIMIT_INTERACTIVE,
                                           crypto_pwhash_MEMLIMIT_INTERACTIVE) < 0) {
            return kvs_err(err, KVS_EINVAL, "line %u: the hash is malformed", line);
        }
    }
    return rc;
}

static int list(struct change *c, struct kvs_slice text)
{
    struct kvs_slice left = text;
    struct kvs_credential one;
    struct kvs_error flaw = {0};
    const char *comma = "";
    uint32_t line = 0;
    int rc;

    kvs_buf_append_str(&c->text, "{\"file\":");
    kvs_json_str(&c->text, kvs_slice_str(c->d->users_file));
    if (c->others.reason != NULL) {
        kvs_json_text(&c->text, "reason", c->others.reason);
    }
    kvs_buf_printf(&c->text, ",\"writable\":%s,\"users\":[",
                   c->others.reason == NULL ? "true" : "false");
    while ((rc = kvs_credential_next(&left, &line, &one, NULL)) != 0) {
        if (rc < 0) {
            continue;
        }
        kvs_buf_printf(&c->text, "%s{\"name\":\"%.*s\",\"role\":\"%s\",\"created\":", comma,
                       (int)one.name.len, one.name.ptr, kvs_role_name(one.role));
        kvs_json_str(&c->text, one.created);
        kvs_buf_append_str(&c->text, "}");
        comma = ",";
    }
    kvs_buf_append_str(&c->text, "]");
    if (users_check(text, &flaw) != 0) {
        kvs_json_text(&c->text, "flaw", flaw.msg);
    }
    kvs_buf_append_str(&c->text, "}\n");
    return 0;
}

/* Hashes the password. This takes a while, so it is done before the file is locked; `kvsd user`
 * does not have to wait. */
static int hash_password(struct change *c)
{
    return c->password[0] == '\0' || crypto_pwhash_str(c->hash, c->password, strlen(c->password),
                                                       crypto_pwhash_OPSLIMIT_INTERACTIVE,
                                                       crypto_pwhash_MEMLIMIT_INTERACTIVE) == 0
               ? 0
               : kvs_err(&c->err, KVS_ENOMEM, "out of memory");
}

static int add(struct change *c, struct kvs_slice text)
{
    struct kvs_credential one;

    if (kvs_credential_find(text, c->user.name, &one, NULL).ptr != NULL) {
        return kvs_err(&c->err, KVS_EEXIST, "user '%s' already exists", c->user.name);
    }
    one = (struct kvs_credential){.name = kvs_slice_str(c->user.name),
                                  .role = c->user.role,
                                  .hash = kvs_slice_str(c->hash),
                                  .tables = kvs_slice_str("*")};
    kvs_buf_append(&c->text, text.ptr, text.len);
    kvs_credential_add(&c->text, &one, kvs_now_ms(c->d->host) / 1000u);
    return 0;
}

static int drop(struct change *c, struct kvs_slice text)
{
    return kvs_credential_remove(&c->text, text, c->user.name) > 0
               ? 0
               : kvs_err(&c->err, KVS_ENOTFOUND, "there is no user '%s'", c->user.name);
}

static int change(struct change *c, struct kvs_slice text)
{
    int rc = c->req->verb == KVS_VERB_POST ? add(c, text) : drop(c, text);

    rc = rc == 0 && c->text.failed ? kvs_err(&c->err, KVS_ENOMEM, "out of memory") : rc;
    return rc != 0 ? rc : file_write(c->d->host, own_file(c->d), kvs_buf_slice(&c->text), &c->err);
}

static void users_run(struct kvs_work *work)
{
    struct change *c = KVS_CONTAINER_OF(work, struct change, work);
    const struct kvs_host *host = c->d->host;
    const struct kvs_fs *fs = host->fs;
    struct kvs_file *lock = NULL;
    int reads = c->req->verb == KVS_VERB_GET, rc = hash_password(c);
    struct kvs_slice text;

    rc =
        rc != 0 ? rc : fs->open(fs->ctx, host->data_dir, KVS_FS_READ | KVS_FS_LOCK, &lock, &c->err);
    rc = rc != 0 ? rc : text_read(host, c->d->users_file, CREDENTIAL_MAX, &text, &c->err);
    if (rc == 0) {
        rc = reads ? list(c, text) : change(c, text);
        kvs_free(host, &dashboard_memory, (void *)(uintptr_t)text.ptr, text.len + 1);
    }
    c->err.code = rc;
    if (lock != NULL) {
        fs->close(fs->ctx, lock);
    }
    if (rc == 0 && !reads) {
        session_check_all(c->d);
    }
}

/* ---- on the event loop ----------------------------------------------------------------------- */

static void users_done(struct kvs_work *work)
{
    struct change *c = KVS_CONTAINER_OF(work, struct change, work);
    struct dashboard *d = c->d;
    struct kvs_request *req = c->req;

    if (req->verb != KVS_VERB_GET && c->others.reason != NULL) {
        kvs_refuse(req, own_file(d) == NULL ? 400 : 409,
                   own_file(d) == NULL ? "malformed" : "conflict",
                   "%s. So change %s with `kvsd user`, and the same file on every server that has "
                   "a dashboard. Or use an API token, which works on all of them",
                   c->others.reason, d->users_file);
    } else if (c->err.code != 0) {
        kvs_problem_code(req, c->err.code, c->err.msg);
    } else if (req->verb == KVS_VERB_GET) {
        respond_json(req, 200, &c->text);
    } else {
        KVS_LOG(d->host, KVS_LOG_INFO, req->verb == KVS_VERB_POST ? "user_added" : "user_deleted",
                "who=%s user=%s", c->by.name, c->user.name);
        req->response.status = req->verb == KVS_VERB_POST ? 201 : 204;
    }
    if (req->verb != KVS_VERB_GET) {
        report(d, req, c->by.name, c->user.name);
    }
    kvs_buf_fini(&c->text);
    sodium_memzero(c->password, sizeof c->password);
    kvs_free(d->host, &dashboard_memory, c, sizeof *c);
    answer(d, req);
}

static void on_others(struct others *o)
{
    struct change *c = KVS_CONTAINER_OF(o, struct change, others);

    if (o->reason != NULL && c->req->verb != KVS_VERB_GET) {
        users_done(&c->work);
    } else {
        c->d->host->queue_submit(c->d->host->ctx, c->d->logins, &c->work);
    }
}

int users_is(struct kvs_slice path)
{
    return path.len >= 6 && memcmp(path.ptr, "/users", 6) == 0 &&
           (path.len == 6 || path.ptr[6] == '/');
}

/* Reads the request into c->user and c->password. Returns NULL, or an error. */
static const char *users_read(struct change *c, struct kvs_slice name)
{
    if (c->req->verb == KVS_VERB_GET) {
        return NULL;
    }
    if (c->req->verb == KVS_VERB_POST) {
        return user_read(c->req, &c->user, c->password) != 0 || c->user.role == 0
                   ? "expected {\"name\":\"..\",\"role\":\"..\",\"password\":\"..\"}"
               : !kvs_credential_name_ok(kvs_slice_str(c->user.name))
                   ? "a name must have up to 63 letters, digits and ._@-, and begin with a letter "
                     "or digit"
               : strlen(c->password) < PASSWORD_LEN_MIN
                   ? "the password must have at least 8 characters"
                   : NULL;
    }
    (void)snprintf(c->user.name, sizeof c->user.name, "%.*s", (int)name.len, name.ptr);
    return strcmp(c->user.name, c->by.name) == 0
               ? "you cannot delete yourself: ask another administrator"
               : NULL;
}

void users_serve(struct dashboard *d, struct kvs_request *req, const struct user *user)
{
    struct kvs_slice path = path_of(req),
                     name = kvs_slice(path.ptr + 7, path.len > 7 ? path.len - 7 : 0);
    const char *wrong;
    struct change *c;

    if (name.len > 0 ? req->verb != KVS_VERB_DELETE
                     : req->verb != KVS_VERB_GET && req->verb != KVS_VERB_POST) {
        kvs_response_header(req, "Allow", name.len > 0 ? "DELETE" : "GET, POST");
        answer_problem(d, req, 405, "method_not_allowed",
                       "/users supports GET and POST, /users/NAME supports DELETE");
        return;
    }
    c = kvs_calloc(d->host, &dashboard_memory, sizeof *c);
    if (c == NULL) {
        answer_problem(d, req, 507, "no_memory", "out of memory");
        return;
    }
    c->d = d;
    c->req = req;
    c->by = *user;
    wrong = users_read(c, name);
    if (wrong != NULL) {
        sodium_memzero(c, sizeof *c);
        kvs_free(d->host, &dashboard_memory, c, sizeof *c);
        answer_problem(d, req, 400, "malformed", wrong);
        return;
    }
    kvs_buf_init(&c->text, d->host, &dashboard_memory);
    c->work.run = users_run;
    c->work.done = users_done;
    c->work.reply_loop = req->loop;
    c->others.arena = &req->arena;
    c->others.done = on_others;
    if (own_file(d) == NULL) {
        c->others.reason = "the users file is outside the data directory";
        on_others(&c->others);
    } else {
        others_find(d, &c->others);
    }
}
