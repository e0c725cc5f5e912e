/* SPDX-License-Identifier: MIT
 *
 * Fetches commits; see config.h. The program `git` communicates with the repository, because
 * operators know its transports, certificates and credentials. A plain directory becomes a commit
 * in the mirror whenever it has changed, so all other files handle only commits. */
#include <stdio.h>
#include <unistd.h>

#include "config.h"
#include "kvs/url.h"

#define QUIET "-c", "core.hooksPath=/dev/null", "-c", "core.fsync=all", "-c", "gc.autoDetach=false"
/* git's cleanup runs after this many fetches. It does not run by itself. */
#define TIDY_FETCHES 100u
#define DEPTH_ALL    2147483647 /* git's depth for the whole history */

int source_repository_ok(const struct config_conf *conf, struct kvs_error *err)
{
    static const char *const SCHEMES[] = {"file://", "https://", "http://", "ssh://", "/", NULL};
    const char *at = conf->repository, *colon = strchr(at, ':');
    char shown[CONFIG_REPOSITORY_MAX + 1];

    if (conf->backend == CONFIG_DIRECTORY) {
        return at[0] == '/' ? 0
                            : kvs_err(err, KVS_EINVAL,
                                      "if 'backend' is 'directory', 'repository' must be an "
                                      "absolute path, not '%s'",
                                      source_shown(conf, shown));
    }
    for (const char *const *s = SCHEMES; *s != NULL; s++) {
        if (strncmp(at, *s, strlen(*s)) == 0) {
            return 0;
        }
    }
    /* Accept git@host:path, which people copy from web pages. */
    if (colon != NULL && colon > at && colon[1] != '\0' && kvs_url_split(at).scheme.ptr == NULL &&
        at[0] != '-' && strcspn(at, "/") > (size_t)(colon - at)) {
        return 0;
    }
    return kvs_err(err, KVS_EINVAL,
                   "repository '%s' is not one of https://.., http://.., ssh://.., git@host:path, "
                   "file:///.., /path",
                   source_shown(conf, shown));
}

/* Even a plain user name is hidden. Otherwise clients would see a different address when the user
 * name changes. */
const char *source_shown(const struct config_conf *conf, char buf[CONFIG_REPOSITORY_MAX + 1])
{
    struct kvs_slice secret = kvs_address_secret(kvs_slice_str(conf->repository));
    struct kvs_url url = kvs_url_split(conf->repository);
    const char *from = url.rest;
    const char *at = secret.ptr != NULL                               ? secret.ptr + secret.len
                     : url.scheme.ptr != NULL && url.user.ptr != NULL ? url.address.ptr - 1
                                                                      : NULL;

    (void)snprintf(buf, CONFIG_REPOSITORY_MAX + 1, "%.*s%s", (int)(from - conf->repository),
                   conf->repository, at == NULL ? from : at + 1);
    return buf;
}

/* A credential helper for git, so that the password is not an argument. */
#define CREDENTIALS                                                                                \
    "credential.helper=!f() { test \"$1\" != get || printf 'username=%s\\npassword=%s\\n' "        \
    "\"$KVS_GIT_USERNAME\" \"$KVS_GIT_PASSWORD\"; }; f"
static const char SSH[] = "GIT_SSH_COMMAND=test -z \"$KVS_GIT_KEY\" || chmod 600 \"$KVS_GIT_KEY\";"
                          " ssh -F none -o BatchMode=yes -o StrictHostKeyChecking=yes"
                          " ${KVS_GIT_KEY:+-o IdentitiesOnly=yes -i \"$KVS_GIT_KEY\"}"
                          " ${KVS_GIT_KNOWN_HOSTS:+-o UserKnownHostsFile=\"$KVS_GIT_KNOWN_HOSTS\"}";

static void on_line(void *self, const char *line)
{
    config_sync_progress(self, line);
}

/* The address without its credentials, and the credentials. Those in the settings take precedence
 * over those in the address. login_make returns nonzero if there is a user name. */
struct login {
    char address[CONFIG_REPOSITORY_MAX + 1], username[600], password[CONFIG_REPOSITORY_MAX + 1];
};

static int login_make(const struct config_conf *conf, struct login *l)
{
    struct kvs_slice secret = kvs_address_secret(kvs_slice_str(conf->repository));
    const char *colon = secret.ptr == NULL ? NULL : memchr(secret.ptr, ':', secret.len);
    struct kvs_slice name = {secret.ptr, colon == NULL ? secret.len : (size_t)(colon - secret.ptr)};
    int is_web = strncmp(conf->repository, "http", 4) == 0;
    size_t len = 0;

    memset(l, 0, sizeof *l);
    if (secret.ptr == NULL) {
        (void)snprintf(l->address, sizeof l->address, "%s", conf->repository);
    } else {
        (void)snprintf(l->address, sizeof l->address, "%.*s%.*s%s",
                       (int)(secret.ptr - conf->repository), conf->repository,
                       is_web ? 0 : (int)name.len, name.ptr, secret.ptr + secret.len + is_web);
        (void)kvs_percent_decode(name, 0, l->username, sizeof l->username - 1, &len);
    }
    if (conf->username[0] != '\0') {
        (void)snprintf(l->username, sizeof l->username, "%s", conf->username);
    }
    if (colon != NULL && conf->password_file[0] == '\0') {
        (void)kvs_percent_decode(kvs_slice(colon + 1, secret.len - name.len - 1), 0, l->password,
                                 sizeof l->password - 1, &len);
    }
    if (is_web && l->username[0] == '\0' &&
        (l->password[0] != '\0' || conf->password_file[0] != '\0')) {
        /* Without a name git sends no token. GitHub wants this one for some; GitLab takes any. */
        (void)snprintf(l->username, sizeof l->username, "x-access-token");
    }
    return l->username[0] != '\0';
}

/* Writes a copy of the private key, because ssh refuses a file that has Windows line ends, lacks
 * the last line end, or can be read by others (see SSH). */
static int key_copy(const struct config *self, const char *path, struct kvs_error *err)
{
    const struct kvs_fs *fs = self->host->fs;
    char key[KEYS_FILE_SIZE];
    struct kvs_slice text = {key, 0};
    struct kvs_file *file = NULL;
    int rc = keys_read(self->host, self->conf->key_file, key, &text.len, err);

    if (rc != 0) {
        return kvs_err_wrap(err, "key_file");
    }
    key[text.len++] = '\n'; /* in place of the NUL */
    rc = fs->open(fs->ctx, path, KVS_FS_WRITE | KVS_FS_CREATE, &file, err);
    rc = rc != 0 ? rc : fs->write(fs->ctx, file, 0, &text, 1, err);
    rc = rc != 0 ? rc : fs->truncate(fs->ctx, file, text.len, err); /* an old copy may be longer */
    if (file != NULL) {
        fs->close(fs->ctx, file);
    }
    sodium_memzero(key, sizeof key);
    return rc;
}

/* The environment of commands that do not contact the repository. */
static const char *const LOCAL[] = {"LC_ALL=C", NULL};

static int run(struct config *self, const char *const *argv, const char *const *env,
               struct kvs_error *err)
{
    const struct process p = {.host = self->host,
                              .argv = argv,
                              .env = env,
                              .silent_ms = self->conf->timeout_ms,
                              .stopping = &self->stopping,
                              .heard = on_line,
                              .arg = self};

    return process_run(&p, NULL, err);
}

/* Runs a command that contacts the repository, with the credentials of the settings. */
static int run_remote(struct config *self, const char *const *argv, const struct login *l,
                      struct kvs_error *err)
{
    const struct config_conf *c = self->conf;
    char username[700], name[700], copy[sizeof self->mirror + 4] = "", key[sizeof copy + 16];
    char known_hosts[4200];
    char password[KEYS_FILE_SIZE + CONFIG_REPOSITORY_MAX + 32], secret[KEYS_FILE_SIZE] = "";
    const char *const env[] = {"GIT_TERMINAL_PROMPT=0",
                               "GIT_ALLOW_PROTOCOL=file:https:http:ssh",
                               "LC_ALL=C",
                               SSH,
                               username,
                               password,
                               key,
                               known_hosts,
                               l->username[0] != '\0' ? "GIT_CONFIG_COUNT=1" : NULL,
                               "GIT_CONFIG_KEY_0=credential.username",
                               name,
                               NULL};
    size_t len;
    int rc = c->password_file[0] == '\0'
                 ? 0
                 : keys_read(self->host, c->password_file, secret, &len, err);

    if (rc != 0) {
        return kvs_err_wrap(err, "password_file");
    }
    if (c->key_file[0] != '\0') {
        (void)snprintf(copy, sizeof copy, "%s.key", self->mirror);
        rc = key_copy(self, copy, err);
    }
    (void)snprintf(username, sizeof username, "KVS_GIT_USERNAME=%s", l->username);
    (void)snprintf(name, sizeof name, "GIT_CONFIG_VALUE_0=%s", l->username);
    (void)snprintf(password, sizeof password, "KVS_GIT_PASSWORD=%s%s", l->password, secret);
    (void)snprintf(key, sizeof key, "KVS_GIT_KEY=%s", copy);
    (void)snprintf(known_hosts, sizeof known_hosts, "KVS_GIT_KNOWN_HOSTS=%s", c->known_hosts);
    rc = rc != 0 ? rc : run(self, argv, env, err);
    if (copy[0] != '\0') {
        (void)self->host->fs->remove(self->host->fs->ctx, copy, NULL);
    }
    sodium_memzero(secret, sizeof secret);
    sodium_memzero(password, sizeof password);
    return rc;
}

/* git may exit with 0 although it has not updated a branch. */
static int confirm_fetch(const struct config *self, const char *mirror, struct kvs_error *err)
{
    git_repository *repo = NULL;
    int rc = mirror_open(self, mirror, &repo, err);

    if (rc == 0 && mirror_is_behind(repo, self->label)) {
        rc = kvs_err(err, KVS_EFAILED,
                     "git has not fetched '%s', and gave no error: check that the server's user "
                     "can clone the repository",
                     self->label);
    }
    git_repository_free(repo);
    return rc;
}

static int fetch_git(struct config *self, const char *mirror, struct kvs_error *err)
{
    struct login login;
    /* Without credentials in the settings, those configured for git on this machine are used. */
    const char *credentials = login_make(self->conf, &login) || self->conf->password_file[0] != '\0'
                                  ? CREDENTIALS
                                  : "kvs.credentials=none";
    /* Without this option or a depth, git rejects the branches of a shallow source. */
    char depth[40] = "--update-shallow", path[CONFIG_PATH_SIZE];
    const char *const tidy[] = {"git", "--git-dir", mirror, QUIET, "gc", "--auto", NULL};
    const char *const fetch[] = {"git",
                                 "--git-dir",
                                 mirror,
                                 QUIET,
                                 "-c",
                                 credentials,
                                 "fetch",
                                 "--no-auto-maintenance",
                                 "--progress",
                                 depth,
                                 "--force",
                                 "--prune",
                                 "--no-tags",
                                 "--write-fetch-head",
                                 "--",
                                 login.address,
                                 "+refs/heads/*:refs/heads/*",
                                 "+refs/tags/*:refs/tags/*",
                                 NULL};
    int rc;

    (void)snprintf(path, sizeof path, "%s/shallow", mirror);
    if (self->conf->depth > 0 || access(path, F_OK) == 0) { /* it stays shallow otherwise */
        (void)snprintf(depth, sizeof depth, "--depth=%lld",
                       self->conf->depth > 0 ? (long long)self->conf->depth : DEPTH_ALL);
    }
    (void)snprintf(path, sizeof path, "%s/FETCH_HEAD", mirror);
    mirror_remove(path);
    rc = run_remote(self, fetch, &login, err);
    rc = rc != 0 ? rc : confirm_fetch(self, mirror, err);
    sodium_memzero(&login, sizeof login);
    if (rc != 0) {
        mirror_tidy(mirror);
    } else if (++self->fetch_count % TIDY_FETCHES == 0) {
        /* If this fails, there are only more files than necessary. */
        (void)run(self, tidy, LOCAL, NULL);
        self->is_suspect = 1; /* to find damage before a client does */
    }
    return rc;
}

static int commit_directory(struct config *self, const char *mirror, struct kvs_error *err)
{
    char head[2 * CONFIG_NAME_MAX];
    git_repository *repo = NULL;
    int rc = mirror_open(self, mirror, &repo, err);

    (void)snprintf(head, sizeof head, "refs/heads/%s", self->label);
    if (rc == 0 && git_repository_set_head(repo, head) != 0) {
        rc = kvs_err(err, KVS_EINVAL, "'%s' cannot be the name of a branch", self->label);
    }
    rc = rc != 0 ? rc : scan_directory(self, repo, mirror, err);
    rc = rc != 0 ? rc : directory_commit(repo, head, err);
    git_repository_free(repo);
    return rc;
}

static int fetch_into(struct config *self, const char *mirror, struct kvs_error *err)
{
    git_repository *repo = NULL;
    int rc = mirror_open(self, mirror, &repo, err);

    git_repository_free(repo);
    return rc != 0                                   ? rc
           : self->conf->backend == CONFIG_DIRECTORY ? commit_directory(self, mirror, err)
                                                     : fetch_git(self, mirror, err);
}

int source_fetch(struct config *self, struct kvs_error *err)
{
    return fetch_into(self, self->mirror, err);
}

/* The walk finds missing objects. Unlike git fsck, it accepts odd commits, which a new mirror
 * would have too. */
int source_verify(struct config *self, const char *mirror)
{
    const char *const walk[] = {"git",       "--git-dir", mirror,
                                "rev-list",  "--all",     "--indexed-objects",
                                "--objects", "--quiet",   "--progress=Checking objects",
                                NULL};

    return run(self, walk, LOCAL, NULL) != KVS_EFAILED && mirror_sound(self, mirror);
}

/* Takes over what only the old mirror has: the last good versions of invalid files, and the history
 * of a directory. Returns 0 if the damage has come with it. */
static int salvage(struct config *self, const char *fresh)
{
    int is_directory = self->conf->backend == CONFIG_DIRECTORY;
    char head[2 * CONFIG_NAME_MAX];
    git_repository *repo = NULL;

    if (self->version[0] == '\0' || mirror_open(self, fresh, &repo, NULL) != 0) {
        return 1;
    }
    mirror_salvage(self, repo, self->mirror);
    /* Each of these fails if its commit is lost. */
    (void)mirror_ref_set(repo, self->served_ref, self->version, NULL);
    for (uint32_t door = 0; door < DOOR_COUNT; door++) {
        (void)mirror_ref_set(repo, self->content_refs[door], self->contents.of[door], NULL);
    }
    if (is_directory) {
        (void)snprintf(head, sizeof head, "refs/heads/%s", self->label);
        (void)mirror_ref_set(repo, head, self->version, NULL);
    }
    git_repository_free(repo);
    return (!is_directory || fetch_into(self, fresh, NULL) == 0) && source_verify(self, fresh);
}

int source_repair(struct config *self, struct kvs_error *err)
{
    char fresh[sizeof self->mirror + 4];
    int rc;

    (void)snprintf(fresh, sizeof fresh, "%s.new", self->mirror);
    mirror_remove(fresh);
    rc = fetch_into(self, fresh, err);
    if (rc == 0 && !salvage(self, fresh)) {
        mirror_remove(fresh);
        rc = fetch_into(self, fresh, err);
    }
    rc = rc != 0 ? rc : mirror_replace(self->mirror, fresh, err);
    mirror_remove(fresh);
    self->is_checked = 0; /* the content commit may be lost */
    return rc;
}
