/* SPDX-License-Identifier: MIT
 *
 * R25: copies the data directory before replicas that rebuilt metadata lacks are removed; see
 * node.h. The replicas share the files of the journal, so they cannot be moved one by one. The copy
 * is a data directory from which metadata can be rebuilt in turn. */
#include <inttypes.h>
#include <stdio.h>

#include "kvs/encryption.h"
#include "kvs/files.h"
#include "node/node.h"

#define PREFIX     "set-aside-"
#define PATH_SIZE  512u
#define CHUNK_SIZE (1u << 20)

struct copy {
    const struct kvs_fs *fs;
    const char *from, *to; /* folders; `from` is "" or ends with a slash */
    char *chunk;           /* [CHUNK_SIZE] */
    struct kvs_error *err;
};

static int bytes_copy(const struct copy *c, struct kvs_file *in, struct kvs_file *out)
{
    const struct kvs_fs *fs = c->fs;
    struct kvs_slice chunk = kvs_slice(c->chunk, CHUNK_SIZE);
    int rc = 0;

    for (uint64_t at = 0; rc == 0 && chunk.len == CHUNK_SIZE; at += chunk.len) {
        rc = fs->read(fs->ctx, in, at, c->chunk, CHUNK_SIZE, &chunk.len, c->err);
        rc = rc != 0 ? rc : fs->write(fs->ctx, out, at, &chunk, 1, c->err);
    }
    return rc != 0 ? rc : fs->sync(fs->ctx, out, c->err);
}

static int file_copy(const struct copy *c, const char *from, const char *to)
{
    const struct kvs_fs *fs = c->fs;
    struct kvs_file *in, *out;
    int rc = fs->open(fs->ctx, from, KVS_FS_READ, &in, c->err);

    if (rc != 0) {
        return rc == KVS_ENOTFOUND ? 0 : rc; /* a draft that has got its name */
    }
    (void)fs->remove(fs->ctx, to, NULL); /* of an attempt that was interrupted */
    rc = fs->open(fs->ctx, to, KVS_FS_WRITE | KVS_FS_CREATE, &out, c->err);
    if (rc == 0) {
        rc = bytes_copy(c, in, out);
        fs->close(fs->ctx, out);
    }
    fs->close(fs->ctx, in);
    return rc;
}

static int skip_name(void *arg, const char *name)
{
    (void)arg;
    (void)name;
    return 0;
}

static int is_folder(const struct kvs_fs *fs, const char *path)
{
    return fs->list(fs->ctx, path, skip_name, NULL, NULL) == 0;
}

static int is_left_out(const char *path)
{
    return strcmp(path, "consensus") == 0 || strcmp(path, "lost+found") == 0 ||
           strncmp(path, PREFIX, strlen(PREFIX)) == 0 || strstr(path, ".damaged") != NULL;
}

static int folder_copy(struct copy *c);

/* NOLINTNEXTLINE(misc-no-recursion): as deep as the folders, whose paths have a limit */
static int entry_copy(void *arg, const char *name)
{
    struct copy *c = arg, inner = *c;
    char from[PATH_SIZE], to[PATH_SIZE];
    int len = snprintf(from, sizeof from - 1, "%s%s", c->from, name);

    if (is_left_out(from)) {
        return 0;
    }
    if (snprintf(to, sizeof to, "%s/%s", c->to, name) >= (int)sizeof to) { /* longer than `from` */
        return kvs_err(c->err, KVS_ETOOBIG, "the path '%.200s' is too long", from);
    }
    if (!is_folder(c->fs, from)) {
        return file_copy(c, from, to);
    }
    memcpy(from + len, "/", 2);
    inner.from = from;
    inner.to = to;
    return folder_copy(&inner);
}

/* NOLINTNEXTLINE(misc-no-recursion): see entry_copy */
static int folder_copy(struct copy *c)
{
    const struct kvs_fs *fs = c->fs;
    int rc = kvs_fs_make_folder(fs, c->to, c->err);

    rc = rc != 0 ? rc : fs->list(fs->ctx, c->from, entry_copy, c, c->err);
    return rc != 0 ? rc : fs->sync_dir(fs->ctx, c->to, c->err);
}

int aside_copy(struct storage *s, uint64_t version, struct kvs_error *err)
{
    const struct kvs_fs *fs = s->host->fs;
    char name[48], draft[sizeof name + 1];
    struct kvs_error why = {0};
    struct copy c = {fs, "", draft, NULL, &why};
    int rc;

    (void)snprintf(name, sizeof name, PREFIX "%" PRIu64, version);
    (void)snprintf(draft, sizeof draft, "%s~", name);
    if (is_folder(fs, name)) {
        return 0;
    }
    s->host->ready_set(s->host->ctx, "data", 0, "setting aside replicas that the metadata lacks");
    c.chunk = kvs_alloc(s->host, &storage_service, CHUNK_SIZE);
    rc = c.chunk == NULL ? kvs_err(&why, KVS_ENOMEM, "out of memory") : folder_copy(&c);
    kvs_free(s->host, &storage_service, c.chunk, CHUNK_SIZE);
    rc = rc != 0 ? rc : fs->rename(fs->ctx, draft, name, &why);
    rc = rc != 0 ? rc : fs->sync_dir(fs->ctx, "", &why);
    if (rc != 0) {
        return kvs_err(err, rc,
                       "cannot set aside the replicas that the rebuilt metadata lacks: %.120s. To "
                       "go on without a copy, create the folder '%s' and restart",
                       why.msg, name);
    }
    KVS_LOG(s->host, KVS_LOG_WARN, "replicas_set_aside",
            "folder=%s/%s reason='the rebuilt metadata does not have them on this server'",
            s->host->data_dir, name);
    return 0;
}

static int aside_visit(void *arg, const char *name)
{
    struct kvs_rekey *rekey = arg;

    if (strncmp(name, PREFIX, strlen(PREFIX)) == 0) {
        rekey->report(rekey, name, KVS_FILE_SET_ASIDE, 0, 0);
    }
    return 0;
}

int aside_report(struct storage *s, struct kvs_rekey *rekey, struct kvs_error *err)
{
    return s->host->fs->list(s->host->fs->ctx, "", aside_visit, rekey, err);
}
