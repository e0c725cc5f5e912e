/* SPDX-License-Identifier: MIT
 *
 * Writing small files durably; see kvs/files.h. */
#define _GNU_SOURCE /* renameat2 */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "kvs/files.h"

/* The length of the folder in a path, with its last slash. Trailing slashes do not count. */
static int folder_len(const char *path)
{
    size_t n = strlen(path);

    while (n > 1 && path[n - 1] == '/') {
        n--;
    }
    while (n > 0 && path[n - 1] != '/') {
        n--;
    }
    return (int)n;
}

/* ---- through the host ------------------------------------------------------------------------ */

static int fs_name_sync(const struct kvs_fs *fs, const char *path, struct kvs_error *err)
{
    char folder[PATH_MAX];
    int len = folder_len(path);

    (void)snprintf(folder, sizeof folder, "%.*s", len > 0 ? len - 1 : 0, path);
    return fs->sync_dir(fs->ctx, folder, err);
}

int kvs_fs_replace(const struct kvs_fs *fs, const char *path, const char *draft,
                   const struct kvs_slice *slices, uint32_t count, int *ret_named,
                   struct kvs_error *err)
{
    struct kvs_file *file = NULL;
    int rc = fs->open(fs->ctx, draft, KVS_FS_WRITE | KVS_FS_CREATE, &file, err);

    if (rc == 0) {
        rc = fs->truncate(fs->ctx, file, 0, err);
        rc = rc != 0 ? rc : fs->write(fs->ctx, file, 0, slices, count, err);
        rc = rc != 0 ? rc : fs->sync(fs->ctx, file, err);
        fs->close(fs->ctx, file);
        rc = rc != 0 ? rc : fs->rename(fs->ctx, draft, path, err);
        if (rc != 0) {
            /* Frees its space. If that fails, it is overwritten next time. */
            (void)fs->remove(fs->ctx, draft, &(struct kvs_error){0});
        }
    }
    if (ret_named != NULL) {
        *ret_named = rc == 0;
    }
    rc = rc != 0 ? rc : fs_name_sync(fs, path, err);
    if (rc != 0) {
        (void)kvs_err_wrap(err, "cannot write '%s'", path);
    }
    return rc;
}

int kvs_fs_make_folder(const struct kvs_fs *fs, const char *path, struct kvs_error *err)
{
    int rc = fs->mkdir(fs->ctx, path, err);

    return rc != 0 ? rc : fs_name_sync(fs, path, err);
}

/* ---- without a host -------------------------------------------------------------------------- */

static int sync_and_close(int fd, int e)
{
    if (e == 0 && fsync(fd) != 0) {
        e = errno;
    }
    return close(fd) != 0 && e == 0 ? errno : e;
}

int kvs_name_sync(const char *path)
{
    char folder[PATH_MAX];
    int fd, e;

    if (snprintf(folder, sizeof folder, "%.*s.", folder_len(path), path) >= PATH_MAX) {
        return ENAMETOOLONG;
    }
    fd = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    e = fd < 0 ? errno : sync_and_close(fd, 0);
    return e == EINVAL || e == ENOTSUP ? 0 : e; /* some shares cannot sync a folder */
}

static int write_all(int fd, struct kvs_slice bytes)
{
    while (bytes.len > 0) {
        ssize_t n = write(fd, bytes.ptr, bytes.len);

        if (n >= 0) {
            bytes = kvs_slice(bytes.ptr + n, bytes.len - (size_t)n);
        } else if (errno != EINTR) {
            return errno;
        }
    }
    return 0;
}

static int is_unsupported(int e)
{
    return e == EPERM || e == EACCES || e == ENOTSUP || e == ENOSYS || e == EINVAL;
}

/* Gives the draft a name that must be new. exFAT, shares and mounted buckets have no hard links,
 * and some cannot refuse a rename either; there, two writers at the same instant may both
 * succeed. */
static int name_new(const char *draft, const char *path)
{
    struct stat st;

    if (link(draft, path) == 0) {
        (void)unlink(draft);
        return 0;
    }
    if (is_unsupported(errno) &&
        renameat2(AT_FDCWD, draft, AT_FDCWD, path, RENAME_NOREPLACE) == 0) {
        return 0;
    }
    if (!is_unsupported(errno)) {
        return errno;
    }
    if (lstat(path, &st) == 0) {
        return EEXIST;
    }
    return errno == ENOENT && rename(draft, path) == 0 ? 0 : errno;
}

int kvs_file_publish(int take_fd, const char *draft, const char *path, struct kvs_slice bytes,
                     uint32_t how)
{
    int e;

    if (take_fd < 0) {
        return errno;
    }
    e = sync_and_close(take_fd, write_all(take_fd, bytes));
    if (e == 0 && how == KVS_PUBLISH_CREATE) {
        e = name_new(draft, path);
    } else if (e == 0 && rename(draft, path) != 0) {
        e = errno;
    }
    if (e != 0) {
        (void)unlink(draft);
    }
    return e != 0 ? e : kvs_name_sync(path);
}
