/* SPDX-License-Identifier: MIT
 *
 * Keeps libgit2 away from files of objects that are cut off, on which it loops forever; see
 * config.h. The guard is a backend without objects, which libgit2 asks before its own. */
#include <git2/sys/odb_backend.h>
#include <stdio.h>
#include <stdlib.h>
#include <zlib.h>

#include "config.h"

#define PRIORITY   100 /* those of libgit2 are 1 and 2 */
#define CHUNK_SIZE 8192u

struct guard {
    git_odb_backend backend; /* must be first */
    const struct kvs_fs *fs;
    char mirror[CONFIG_PATH_SIZE];
};

static int is_complete(const struct kvs_fs *fs, struct kvs_file *file)
{
    unsigned char in[CHUNK_SIZE], out[CHUNK_SIZE];
    z_stream z = {0};
    int rc = inflateInit(&z);

    while (rc == Z_OK) {
        if (z.avail_in == 0) {
            size_t len = 0;

            z.next_in = in;
            z.avail_in =
                fs->read(fs->ctx, file, z.total_in, in, sizeof in, &len, NULL) == 0 ? (uInt)len : 0;
        }
        z.next_out = out;
        z.avail_out = sizeof out;
        rc = inflate(&z, Z_NO_FLUSH);
    }
    (void)inflateEnd(&z);
    return rc == Z_STREAM_END;
}

static int on_read(void **ret_data, size_t *ret_size, git_object_t *ret_type,
                   git_odb_backend *backend, const git_oid *id)
{
    char digits[CONFIG_COMMIT_SIZE], path[CONFIG_PATH_SIZE + 2 * CONFIG_COMMIT_SIZE];
    int rc = GIT_ENOTFOUND;
    const struct guard *g = (struct guard *)backend;
    struct kvs_file *file;

    *ret_data = NULL;
    *ret_size = 0;
    *ret_type = GIT_OBJECT_INVALID;
    (void)git_oid_tostr(digits, sizeof digits, id);
    (void)snprintf(path, sizeof path, "%s/objects/%.2s/%s", g->mirror, digits, digits + 2);
    if (g->fs->open(g->fs->ctx, path, KVS_FS_READ, &file, NULL) == 0) {
        rc = is_complete(g->fs, file) ? rc : GIT_ERROR;
        g->fs->close(g->fs->ctx, file);
    }
    return rc;
}

static int on_foreach(git_odb_backend *backend, git_odb_foreach_cb fn, void *arg)
{
    (void)backend;
    (void)fn;
    (void)arg;
    return 0;
}

static void on_free(git_odb_backend *backend)
{
    free(backend);
}

int guard_add(git_odb *odb, const struct kvs_fs *fs, const char *mirror)
{
    struct guard *g = malloc(sizeof *g);

    if (g == NULL) {
        return KVS_ENOMEM;
    }
    g->backend = (git_odb_backend){.version = GIT_ODB_BACKEND_VERSION,
                                   .read = on_read,
                                   .foreach = on_foreach,
                                   .free = on_free};
    g->fs = fs;
    (void)snprintf(g->mirror, sizeof g->mirror, "%s", mirror);
    if (git_odb_add_backend(odb, &g->backend, PRIORITY) != 0) {
        free(g);
        return KVS_ENOMEM;
    }
    return 0;
}
