/* SPDX-License-Identifier: MIT
 *
 * A store in a folder; see store.h. A file is written under another name and synced, and then gets
 * its own name; see kvs_file_publish. */
#define _GNU_SOURCE /* fts */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "archive/store_private.h"
#include "kvs/files.h"

#define PATH_SIZE  2048u /* store_check limits the folder's path, and STORE_NAME_SIZE a name */
#define READ_BYTES (1u << 20)

static char *path_of(const struct store *s, const char *name, char path[PATH_SIZE])
{
    (void)snprintf(path, PATH_SIZE, "%s/%s", s->where, name);
    return path;
}

static int folder_get(struct store *s, const char *name, struct kvs_buf *out, struct kvs_error *err)
{
    char path[PATH_SIZE];
    int fd = open(path_of(s, name, path), O_RDONLY | O_CLOEXEC), rc = 0;
    ssize_t n = 1;

    if (fd < 0) {
        return kvs_err_os(err, errno, "cannot read '%s'", name);
    }
    while (rc == 0 && n != 0) {
        char *to = out->len > STORE_FILE_SIZE_MAX ? NULL : kvs_buf_reserve(out, READ_BYTES);

        n = to == NULL ? 0 : read(fd, to, READ_BYTES);
        if (to == NULL) {
            rc = kvs_err(err, KVS_ENOMEM, "cannot read '%s': it is too large", name);
        } else if (n < 0 && errno != EINTR) {
            rc = kvs_err_os(err, errno, "cannot read '%s'", name);
        }
        out->len += n > 0 ? (size_t)n : 0;
    }
    (void)close(fd);
    return rc;
}

/* ---- writing --------------------------------------------------------------------------------- */

/* Creates the folders of a path, from the store's own on. Those above it must exist: if they do
 * not, a disk is probably not mounted. Returns 0 or an errno. */
static int make_parents(const struct store *s, char *path)
{
    int e = 0;

    for (char *slash = path + strlen(s->where); slash != NULL && e == 0;
         slash = strchr(slash + 1, '/')) {
        *slash = '\0';
        if (mkdir(path, 0750) == 0) {
            e = kvs_name_sync(path);
        } else if (errno != EEXIST) {
            e = errno;
        }
        *slash = '/';
    }
    return e;
}

static int folder_put(struct store *s, const char *name, struct kvs_slice bytes,
                      enum store_mode mode, struct kvs_error *err)
{
    char path[PATH_SIZE], incoming[PATH_SIZE];
    uint64_t chance;
    int e;

    s->host->random(s->host->ctx, &chance, sizeof chance);
    (void)snprintf(incoming, sizeof incoming, "%s/" STORE_INCOMING "/%016" PRIx64, s->where,
                   chance);
    e = make_parents(s, incoming);
    e = e != 0 ? e : make_parents(s, path_of(s, name, path));
    if (e == 0) {
        e = kvs_file_publish(open(incoming, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0640),
                             incoming, path, bytes,
                             mode == STORE_CREATE ? KVS_PUBLISH_CREATE : KVS_PUBLISH_REPLACE);
    }
    return e == 0 ? 0 : kvs_err_os(err, e, "cannot write '%s'", name);
}

/* ---- the rest -------------------------------------------------------------------------------- */

static int folder_remove(struct store *s, const char *name, struct kvs_error *err)
{
    char path[PATH_SIZE];
    const char *top = path_of(s, name, path) + strlen(s->where);

    if (unlink(path) != 0 && errno != ENOENT) {
        return kvs_err_os(err, errno, "cannot remove '%s'", name);
    }
    for (char *slash = strrchr(path, '/'); slash > top; slash = strrchr(path, '/')) {
        *slash = '\0';
        if (rmdir(path) != 0 && errno != ENOENT) {
            break;
        }
    }
    return 0;
}

static int folder_list(struct store *s, const char *folder, const char *after, size_t max,
                       struct kvs_buf *out, struct kvs_error *err)
{
    char path[PATH_SIZE];
    DIR *d = opendir(path_of(s, folder, path));
    const struct dirent *entry;
    int e;

    (void)after;
    (void)max;
    if (d == NULL) {
        return errno == ENOENT ? 0 : kvs_err_os(err, errno, "cannot list '%s'", folder);
    }
    for (errno = 0; (entry = readdir(d)) != NULL; errno = 0) {
        kvs_buf_append(out, entry->d_name, strlen(entry->d_name) + 1);
    }
    e = errno;
    (void)closedir(d);
    return e == 0 ? 0 : kvs_err_os(err, e, "cannot list '%s'", folder);
}

/* Counts one entry of the folder. The cursor is its name. */
static int folder_measure(struct store *s, const char *folder, struct kvs_buf *cursor,
                          uint64_t *bytes, struct kvs_error *err)
{
    char path[PATH_SIZE], *const roots[] = {path, NULL};
    json_t *names = NULL;
    int rc = store_list(s, folder, cursor->len == 0 ? "" : cursor->ptr, 1, &names, err);
    const char *name = json_string_value(json_array_get(names, 0));
    FTS *tree = NULL;

    kvs_buf_clear(cursor);
    if (name != NULL) {
        kvs_buf_append(cursor, name, strlen(name) + 1);
        (void)snprintf(path, sizeof path, "%s/%s/%s", s->where, folder, name);
        tree = fts_open(roots, FTS_PHYSICAL | FTS_NOCHDIR, NULL);
    }
    if (tree != NULL) {
        for (const FTSENT *e = fts_read(tree); e != NULL; e = fts_read(tree)) {
            *bytes += e->fts_info == FTS_F ? (uint64_t)e->fts_statp->st_size : 0;
        }
        (void)fts_close(tree);
    }
    json_decref(names);
    return rc;
}

static void folder_close(struct store *s)
{
    kvs_free(s->host, &store_memory, s, sizeof *s);
}

int folder_open(const struct kvs_host *host, struct store **ret_store, struct kvs_error *err)
{
    static const struct store_ops OPS = {folder_get,  folder_put,     folder_remove,
                                         folder_list, folder_measure, folder_close};
    struct store *s = kvs_calloc(host, &store_memory, sizeof *s);

    if (s == NULL) {
        return kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    s->ops = &OPS;
    *ret_store = s;
    return 0;
}
