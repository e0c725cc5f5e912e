/* SPDX-License-Identifier: MIT
 *
 * service-config: configuration for any program from a git repository. config.h describes the
 * files, README.md the behaviour. */
#include <stdio.h>

#include "config.h"
#include "kvs/batch.h" /* kvs_crc32c */
#include "kvs/files.h"
#include "kvs/plugin.h"
#include "kvs/service.h"

#define FOLDER          "config"    /* below the data directory */
#define TREE_CACHED_MAX (16u << 20) /* the trees of 10,000 files take about 350 KB */

const struct kvs_mem_tag config_memory = {"config"};

static const char *const BACKENDS[] = {"git", "directory", NULL};

#define AT(field) offsetof(struct config_conf, field)

static const struct kvs_opt OPTIONS[] = {
    {"repository", KVS_OPT_STR, KVS_OPT_REQUIRED, NULL, 1, CONFIG_REPOSITORY_MAX, AT(repository),
     NULL,
     "Location of the configuration: https://.., ssh://.., git@host:path, file:///.., or a path."},
    {"backend", KVS_OPT_ENUM, 0, "git", 0, 0, AT(backend), BACKENDS,
     "git, or directory: a plain folder, in which each change creates a new version."},
    {"serve_clones", KVS_OPT_BOOL, 0, "false", 0, 0, AT(serves_clones), NULL,
     "With backend: directory, also serve the files of git clones in the folder, except for .git "
     "and what they ignore."},
    {"default_label", KVS_OPT_STR, 0, "main", 1, CONFIG_NAME_MAX, AT(default_label), NULL,
     "The branch, tag or commit that is served by default. 'main' also finds 'master'."},
    {"label", KVS_OPT_STR, 0, NULL, 0, CONFIG_NAME_MAX, AT(label), NULL,
     "Another name of default_label."},
    {"search_paths", KVS_OPT_LIST, KVS_OPT_COMMAS, NULL, 0, 0, AT(search_paths), NULL,
     "Folders to read in addition to the top level: shared,{application},sites/*. ** matches any "
     "depth. {application}, "
     "{profile} and {label} stand for the names in the request."},
    {"nest_keys", KVS_OPT_STR, 0, "unquoted", 0, 0, AT(nest_keys), NULL,
     "Has no effect, and must be 'unquoted': keys with dots are nested unless they are in quotes."},
    {"overrides", KVS_OPT_LIST, KVS_OPT_MAP | KVS_OPT_SECRET, NULL, 0, 0, AT(overrides), NULL,
     "Values that override all documents: {db.pool: 20}."},
    {"depth", KVS_OPT_INT, 0, "0", 0, 1000000, AT(depth), NULL,
     "How many commits of each branch to fetch, for a repository with a long history; 0: all."},
    {"interval", KVS_OPT_DURATION, 0, "30s", 100, 86400000, AT(interval_ms), NULL,
     "How often to check for new commits."},
    {"timeout", KVS_OPT_DURATION, 0, "30s", 100, 600000, AT(timeout_ms), NULL,
     "Stop git if it makes no progress for this long."},
    {"username", KVS_OPT_STR, 0, NULL, 0, 200, AT(username), NULL,
     "User name for https://.., used with password_file. Most tokens need none."},
    {"password_file", KVS_OPT_STR, 0, NULL, 0, 4096, AT(password_file), NULL,
     "File with the password or token for https://.."},
    {"key_file", KVS_OPT_STR, 0, NULL, 0, 4096, AT(key_file), NULL,
     "File with the private key for ssh://.., without a passphrase."},
    {"known_hosts", KVS_OPT_STR, 0, NULL, 0, 4096, AT(known_hosts), NULL,
     "File with the trusted host keys for ssh://.. . Get them with ssh-keyscan HOST, and verify "
     "them."},
    {"cipher_key_file", KVS_OPT_STR, 0, NULL, 0, 4096, AT(cipher_key_file), NULL,
     "File with the key that decrypts {cipher} values: 64 hexadecimal digits (openssl rand -hex "
     "32)."},
    {"encrypt_key_file", KVS_OPT_STR, 0, NULL, 0, 4096, AT(encrypt_key_file), NULL,
     "File with the encrypt.key or RSA key of a Spring Cloud Config server, to decrypt its "
     "{cipher} values."},
    {"webhook_secret_file", KVS_OPT_STR, 0, NULL, 0, 4096, AT(webhook_secret_file), NULL,
     "File with the secret that signs webhooks to POST /v1/config/refresh."},
    KVS_OPTS_END,
};

/* ---- life cycle ------------------------------------------------------------------------------ */

void config_name_refs(struct config *self, int with_password)
{
    const struct config_conf *conf = self->conf;
    const char *address = conf->repository;
    struct kvs_slice secret = kvs_address_secret(kvs_slice_str(address));
    uint32_t place = conf->backend;

    if (secret.ptr != NULL && !with_password) {
        place = kvs_crc32c(place, address, (size_t)(secret.ptr - address));
        address = secret.ptr + secret.len + 1; /* after the @ */
    }
    place = kvs_crc32c(place, address, strlen(address));
    place = kvs_crc32c(place, self->label, strlen(self->label));
    (void)snprintf(self->served_ref, sizeof self->served_ref, "refs/kvs/served-%08x", place);
    (void)snprintf(self->content_refs[DOOR_SPRING], sizeof self->content_refs[0],
                   "refs/kvs/content-%08x", place);
    (void)snprintf(self->content_refs[DOOR_OWN], sizeof self->content_refs[0],
                   "refs/kvs/own-content-%08x", place);
}

static int check(const void *conf, struct kvs_error *err)
{
    const struct config_conf *c = conf;

    if (strcmp(c->nest_keys, "unquoted") != 0) {
        return kvs_err(
            err, KVS_EINVAL,
            "nest_keys: only 'unquoted' is possible. Remove this setting. In your files, "
            "put quotes around the keys with dots that must stay whole, and no others");
    }
    return source_repository_ok(c, err);
}

static void fini(void *arg)
{
    struct config *self = arg;
    const struct kvs_host *host = self->host;

    for (uint32_t i = 0; self->loops != NULL && i < self->loop_count; i++) {
        ask_cache_clear(&self->loops[i]);
        config_view_unref(self->loops[i].view);
    }
    kvs_free(host, &config_memory, self->loops, self->loop_count * sizeof *self->loops);
    keys_unload(&self->keys);
    kvs_free(host, &config_memory, self, sizeof *self);
    (void)git_libgit2_shutdown();
}

static int init(const struct kvs_host *host, const void *conf, void **ret_self,
                struct kvs_error *err)
{
    struct config *self = kvs_calloc(host, &config_memory, sizeof *self);
    int rc;

    if (self == NULL) {
        return kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    (void)git_libgit2_init();
    /* A tree is read again for each of its files, and by default libgit2 does not cache large
     * trees. */
    (void)git_libgit2_opts(GIT_OPT_SET_CACHE_OBJECT_LIMIT, GIT_OBJECT_TREE,
                           (size_t)TREE_CACHED_MAX);
    /* The mirror has the only copy of a directory's history. */
    (void)git_libgit2_opts(GIT_OPT_ENABLE_FSYNC_GITDIR, 1);
    /* libgit2 needs none of git's settings, and would fail if the home folder is closed. */
    for (int level = GIT_CONFIG_LEVEL_SYSTEM; level <= GIT_CONFIG_LEVEL_GLOBAL; level++) {
        (void)git_libgit2_opts(GIT_OPT_SET_SEARCH_PATH, level, "");
    }
    self->host = host;
    self->conf = conf;
    self->label = self->conf->label[0] != '\0' ? self->conf->label : self->conf->default_label;
    self->loop_count = host->loop_count;
    self->loops = kvs_calloc(host, &config_memory, self->loop_count * sizeof *self->loops);
    config_name_refs(self, 0);
    (void)snprintf(self->mirror, sizeof self->mirror, "%s/" FOLDER "/mirror.git", host->data_dir);
    rc = self->loops == NULL ? kvs_err(err, KVS_ENOMEM, "out of memory")
                             : kvs_fs_make_folder(host->fs, FOLDER, err);
    rc = rc != 0 ? rc
                 : keys_load(host,
                             &(struct keys_files){self->conf->cipher_key_file,
                                                  self->conf->encrypt_key_file,
                                                  self->conf->webhook_secret_file},
                             &self->keys, err);
    if (rc != 0) {
        fini(self);
        return rc;
    }
    for (uint32_t i = 0; i < self->loop_count; i++) {
        self->loops[i].self = self;
        self->loops[i].index = i;
    }
    *ret_self = self;
    return 0;
}

static void on_interval(void *arg)
{
    struct config *self = arg;

    config_sync_submit(self, NULL, NULL, NULL);
}

static void start_timer(void *arg)
{
    struct config *self = arg;

    self->timer = self->host->timer_start(self->host->ctx, self->conf->interval_ms,
                                          self->conf->interval_ms, on_interval, self);
}

static void first_look(void *arg)
{
    on_interval(arg);
}

static void stop_timer(void *arg)
{
    struct config *self = arg;

    kvs_timer_end(self->host, &self->timer);
}

static void stop(void *arg)
{
    struct config *self = arg;

    self->stopping = 1;
    self->host->run_on(self->host->ctx, 0, stop_timer, self);
    self->host->queue_free(self->host->ctx, self->sync);
    self->host->queue_free(self->host->ctx, self->read);
    self->host->queue_free(self->host->ctx, self->slow);
    self->sync = self->read = self->slow = NULL;
}

static int start(void *arg, struct kvs_error *err)
{
    struct config *self = arg;
    const struct kvs_host *host = self->host;
    int rc = host->queue_new(host->ctx, "config-sync", 0, &self->sync, err);

    if (rc != 0) {
        return rc;
    }
    rc = host->queue_new(host->ctx, "config-read", 0, &self->read, err);
    if (rc != 0) {
        host->queue_free(host->ctx, self->sync);
        return rc;
    }
    rc = host->queue_new(host->ctx, "config-slow", 0, &self->slow, err);
    if (rc != 0) {
        host->queue_free(host->ctx, self->sync);
        host->queue_free(host->ctx, self->read);
        return rc;
    }
    mirror_tidy(self->mirror);
    config_sync_resume(self); /* serves immediately what the previous process served */
    host->run_on(host->ctx, 0, start_timer, self);
    if (self->timer == NULL) {
        stop(self);
        return kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    host->run_on(host->ctx, 0, first_look, self);
    return 0;
}

static void review(const void *conf, const struct kvs_review *r)
{
    const struct config_conf *c = conf;
    const struct keys_files files = {c->cipher_key_file, c->encrypt_key_file,
                                     c->webhook_secret_file};
    struct config_keys keys = {0};
    struct kvs_error err = {0};

    if (keys_load(r->host, &files, &keys, &err) != 0) {
        r->object(r->ctx, KVS_VERDICT_BLOCKED, "%s", err.msg);
    }
    keys_unload(&keys);
}

KVS_PLUGIN(.kind = KVS_KIND_SERVICE, .caps = KVS_CAP_ANY_THREAD, .name = "config",
           .version = "0.1.0",
           .summary = "configuration for all your services, from a git repository", .opts = OPTIONS,
           .conf_size = sizeof(struct config_conf), .ops = &config_ops, .check = check,
           .review = review, .init = init, .start = start, .stop = stop, .fini = fini);
