/* SPDX-License-Identifier: MIT
 *
 * Access to the disk: implements struct kvs_fs below the data directory, and manages the lock,
 * format and identity of that directory.
 *
 *   <data_dir>/lock     locked with flock while kvsd runs
 *   <data_dir>/tokens-required  the path of the tokens file, if the server has ever had one. While
 *                       it exists, settings without tokens are refused
 *   <data_dir>/facts    see facts.h
 *   <data_dir>/first-format  after an upgrade: the number in "format" before the first one
 *   <data_dir>/format   "kvs 10": the KVS_FEATURE_LEVEL of the newest kvsd that opened it, which
 *                       is raised before anything else is written. Higher numbers are refused. The
 *                       next line names the oldest release that can read it
 *   <data_dir>/node_id  the server that owns the data; it must match node.id */
#define _GNU_SOURCE /* fallocate */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/uio.h>
#include <unistd.h>

#include "host/host_private.h"
#include "kvs/files.h"
#include "obs/log.h"

/* The first two releases wrote 1; 0.2.0 and 0.3.0 wrote 2. All refuse higher numbers. */
#define FORMAT      ((int)KVS_FEATURE_LEVEL)
#define FORMAT_READ "0.12.0" /* the oldest release that can read this format */
#define IOV_AT_ONCE 512u

struct kvs_file {
    int fd;
};

static int root_fd = -1, lock_fd = -1;
static uint32_t first_format;
static char root_path[PATH_MAX];

static int fs_open(void *ctx, const char *path, uint32_t flags, struct kvs_file **ret_file,
                   struct kvs_error *err)
{
    int os = (flags & KVS_FS_WRITE) != 0 ? O_RDWR : O_RDONLY;
    struct kvs_file *file = malloc(sizeof *file);

    (void)ctx;
    if (file == NULL) {
        return kvs_err(err, KVS_ENOMEM, "cannot open '%s': out of memory", path);
    }
    os |= (flags & KVS_FS_CREATE) != 0 ? O_CREAT : 0;
    os |= (flags & KVS_FS_EXCLUSIVE) != 0 ? O_EXCL : 0;
    file->fd = openat(root_fd, path, os | O_CLOEXEC, 0640);
    if (file->fd < 0) {
        int e = errno;

        free(file);
        return path[0] == '/' ? kvs_err_os(err, e, "cannot open '%s'", path)
                              : kvs_err_os(err, e, "cannot open '%s/%s'", root_path, path);
    }
    if ((flags & KVS_FS_LOCK) != 0 && flock(file->fd, LOCK_EX) != 0) {
        int e = errno;

        (void)close(file->fd);
        free(file);
        return kvs_err_os(err, e, "cannot lock '%s'", path);
    }
    if ((flags & KVS_FS_UNCACHED) != 0) {
        (void)posix_fadvise(file->fd, 0, 0, POSIX_FADV_DONTNEED); /* only a hint */
    }
    *ret_file = file;
    return 0;
}

static void fs_close(void *ctx, struct kvs_file *file)
{
    (void)ctx;
    if (file != NULL) {
        /* An error does not matter, because everything important was synced before. */
        (void)close(file->fd);
        free(file);
    }
}

static int fs_read(void *ctx, struct kvs_file *file, uint64_t offset, void *buf, size_t len,
                   size_t *ret_len, struct kvs_error *err)
{
    size_t done = 0;

    (void)ctx;
    while (done < len) {
        ssize_t n = pread(file->fd, (char *)buf + done, len - done, (off_t)(offset + done));

        if (n < 0 && errno == EINTR) {
            continue;
        }
        if (n < 0) {
            return kvs_err_os(err, errno, "read");
        }
        if (n == 0) {
            break;
        }
        done += (size_t)n;
    }
    *ret_len = done;
    return 0;
}

/* Writes all of iov, even if the system writes only a part at a time. Modifies iov. */
static int write_iov(int fd, uint64_t *offset, struct iovec *iov, int count, struct kvs_error *err)
{
    while (count > 0) {
        ssize_t n = pwritev(fd, iov, count, (off_t)*offset);

        if (n < 0 && errno == EINTR) {
            continue;
        }
        if (n < 0) {
            return kvs_err_os(err, errno, "write");
        }
        *offset += (uint64_t)n;
        while (count > 0 && (size_t)n >= iov->iov_len) {
            n -= (ssize_t)iov->iov_len;
            iov++;
            count--;
        }
        if (count > 0) {
            iov->iov_base = (char *)iov->iov_base + n;
            iov->iov_len -= (size_t)n;
        }
    }
    return 0;
}

static int fs_write(void *ctx, struct kvs_file *file, uint64_t offset,
                    const struct kvs_slice *slices, uint32_t count, struct kvs_error *err)
{
    struct iovec iov[IOV_AT_ONCE];
    int rc = 0;

    (void)ctx;
    while (count > 0 && rc == 0) {
        uint32_t n = count < IOV_AT_ONCE ? count : IOV_AT_ONCE;
        int used = 0;

        for (uint32_t i = 0; i < n; i++) {
            if (slices[i].len > 0) {
                /* This casts const away, which is safe because writev only reads the data. */
                uintptr_t base = (uintptr_t)slices[i].ptr;

                iov[used].iov_base = (void *)base; /* NOLINT(performance-no-int-to-ptr) */
                iov[used++].iov_len = slices[i].len;
            }
        }
        rc = write_iov(file->fd, &offset, iov, used, err);
        slices += n;
        count -= n;
    }
    return rc;
}

static int fs_sync(void *ctx, struct kvs_file *file, struct kvs_error *err)
{
    (void)ctx;
    return fdatasync(file->fd) == 0 ? 0 : kvs_err_os(err, errno, "fdatasync");
}

static int fs_file_size(void *ctx, struct kvs_file *file, uint64_t *ret_size, struct kvs_error *err)
{
    struct stat st;

    (void)ctx;
    if (fstat(file->fd, &st) != 0) {
        return kvs_err_os(err, errno, "stat");
    }
    *ret_size = (uint64_t)st.st_size;
    return 0;
}

/* btrfs copies a block whenever it is written again, so reserved space would last for one write
 * only. This turns that off, which is possible while the file is empty. */
static void write_in_place(int fd)
{
    struct statfs disk;
    int flags = 0;

    if (fstatfs(fd, &disk) == 0 && (uint32_t)disk.f_type == BTRFS_SUPER_MAGIC &&
        ioctl(fd, FS_IOC_GETFLAGS, &flags) == 0) {
        flags |= FS_NOCOW_FL;
        (void)ioctl(fd, FS_IOC_SETFLAGS, &flags);
    }
}

static int fs_allocate(void *ctx, struct kvs_file *file, uint64_t size, struct kvs_error *err)
{
    struct stat st;

    (void)ctx;
    write_in_place(file->fd);
    if (fallocate(file->fd, 0, 0, (off_t)size) == 0) {
        return 0;
    }
    if (errno != EOPNOTSUPP && errno != ENOSYS) {
        return kvs_err_os(err, errno, "cannot reserve %llu bytes on the disk",
                          (unsigned long long)size);
    }
    /* This file system cannot reserve space, so only the length is set. */
    if (fstat(file->fd, &st) != 0) {
        return kvs_err_os(err, errno, "stat");
    }
    if ((uint64_t)st.st_size < size && ftruncate(file->fd, (off_t)size) != 0) {
        return kvs_err_os(err, errno, "truncate");
    }
    return 0;
}

static int fs_truncate(void *ctx, struct kvs_file *file, uint64_t size, struct kvs_error *err)
{
    (void)ctx;
    return ftruncate(file->fd, (off_t)size) == 0 ? 0 : kvs_err_os(err, errno, "truncate");
}

static int fs_rename(void *ctx, const char *from, const char *to, struct kvs_error *err)
{
    (void)ctx;
    return renameat(root_fd, from, root_fd, to) == 0
               ? 0
               : kvs_err_os(err, errno, "cannot rename '%s' to '%s'", from, to);
}

static int fs_remove(void *ctx, const char *path, struct kvs_error *err)
{
    (void)ctx;
    return unlinkat(root_fd, path, 0) == 0 ? 0 : kvs_err_os(err, errno, "cannot remove '%s'", path);
}

static int fs_mkdir(void *ctx, const char *path, struct kvs_error *err)
{
    (void)ctx;
    return mkdirat(root_fd, path, 0750) == 0 || errno == EEXIST
               ? 0
               : kvs_err_os(err, errno, "cannot create directory '%s'", path);
}

/* Without a free descriptor, the directory is synced with its whole file system. Its caller has
 * just renamed a file, and could neither undo that nor try again. */
static int dir_sync_unopened(const char *path, int why, struct kvs_error *err)
{
    struct stat dir, root;

    if ((why != EMFILE && why != ENFILE) || fstatat(root_fd, path, &dir, AT_EMPTY_PATH) != 0 ||
        fstat(root_fd, &root) != 0 || dir.st_dev != root.st_dev) {
        return kvs_err_os(err, why, "cannot open directory '%s'", path);
    }
    return syncfs(root_fd) == 0 ? 0 : kvs_err_os(err, errno, "cannot sync directory '%s'", path);
}

static int fs_sync_dir(void *ctx, const char *path, struct kvs_error *err)
{
    int fd = openat(root_fd, path[0] == '\0' ? "." : path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int rc = 0;

    (void)ctx;
    if (fd < 0) {
        return dir_sync_unopened(path, errno, err);
    }
    if (fsync(fd) != 0) {
        rc = kvs_err_os(err, errno, "cannot sync directory '%s'", path);
    }
    (void)close(fd);
    return rc;
}

static int fs_list(void *ctx, const char *path, int (*fn)(void *arg, const char *name), void *arg,
                   struct kvs_error *err)
{
    struct dirent **entries;
    int n = scandirat(root_fd, path[0] == '\0' ? "." : path, &entries, NULL, alphasort), rc = 0;

    (void)ctx;
    if (n < 0) {
        return kvs_err_os(err, errno, "cannot list directory '%s'", path);
    }
    for (int i = 0; i < n; i++) {
        const char *name = entries[i]->d_name;

        if (rc == 0 && strcmp(name, ".") != 0 && strcmp(name, "..") != 0) {
            rc = fn(arg, name);
        }
        free(entries[i]);
    }
    free(entries);
    return rc;
}

const struct kvs_fs kvs__fs = {
    .size = sizeof(struct kvs_fs),
    .open = fs_open,
    .close = fs_close,
    .read = fs_read,
    .write = fs_write,
    .sync = fs_sync,
    .file_size = fs_file_size,
    .allocate = fs_allocate,
    .truncate = fs_truncate,
    .rename = fs_rename,
    .remove = fs_remove,
    .mkdir = fs_mkdir,
    .sync_dir = fs_sync_dir,
    .list = fs_list,
};

/* ---- the data directory ---------------------------------------------------------------------- */

static int make_dir(const char *path, mode_t mode, struct kvs_error *err)
{
    if (mkdir(path, mode) == 0) {
        (void)kvs_name_sync(path); /* the parent may be one that cannot be opened */
        return 0;
    }
    return errno == EEXIST ? 0
                           : kvs_err(err, KVS_EIO,
                                     "cannot create data directory '%s': %s. Set node.data_dir to "
                                     "another directory",
                                     path, strerror(errno));
}

static int make_dirs(const char *path, struct kvs_error *err)
{
    char part[PATH_MAX];
    int rc = 0;

    (void)snprintf(part, sizeof part, "%s", path);
    for (char *p = part + 1; *p != '\0' && rc == 0; p++) {
        if (*p == '/') {
            *p = '\0';
            rc = make_dir(part, 0755, err);
            *p = '/';
        }
    }
    return rc != 0 ? rc : make_dir(part, 0750, err);
}

/* Reads a small file into buf; length 0 if it does not exist. */
static int small_read_at(int dir_fd, const char *dir, const char *name, char *buf, size_t size,
                         struct kvs_error *err)
{
    int fd = openat(dir_fd, name, O_RDONLY | O_CLOEXEC);
    ssize_t n;

    buf[0] = '\0';
    if (fd < 0) {
        return errno == ENOENT ? 0 : kvs_err_os(err, errno, "cannot open '%s/%s'", dir, name);
    }
    n = read(fd, buf, size - 1);
    (void)close(fd);
    if (n < 0) {
        return kvs_err_os(err, errno, "cannot read '%s/%s' (if it is damaged, delete it)", dir,
                          name);
    }
    buf[n] = '\0';
    return 0;
}

static int small_read(const char *name, char *buf, size_t size, struct kvs_error *err)
{
    return small_read_at(root_fd, root_path, name, buf, size, err);
}

int kvs__datadir_jot(const char *name, struct kvs_slice text, struct kvs_error *err)
{
    struct kvs_file *file = NULL;
    char tmp[128];
    int rc;

    (void)snprintf(tmp, sizeof tmp, "%s.tmp", name);
    (void)unlinkat(root_fd, tmp, 0);
    rc = fs_open(NULL, tmp, KVS_FS_WRITE | KVS_FS_CREATE, &file, err);
    if (file == NULL) {
        return rc;
    }
    rc = fs_write(NULL, file, 0, &text, 1, err);
    fs_close(NULL, file);
    return rc != 0 ? rc : fs_rename(NULL, tmp, name, err);
}

int kvs__datadir_put(const char *name, struct kvs_slice text, struct kvs_error *err)
{
    char tmp[128];
    int rc;

    (void)snprintf(tmp, sizeof tmp, "%s.tmp", name);
    rc = kvs_fs_replace(&kvs__fs, name, tmp, &text, 1, NULL, err);
    return rc == 0 ? 0 : kvs_err_wrap(err, "data directory '%s'", root_path);
}

void kvs__datadir_remove(const char *name)
{
    if (lock_fd >= 0) { /* this process has locked the directory */
        (void)unlinkat(root_fd, name, 0);
    }
}

void kvs__datadir_check(void)
{
    char path[PATH_MAX + 16];

    (void)snprintf(path, sizeof path, "%s/format", root_path);
    if (access(path, F_OK) != 0 && errno == ENOENT) {
        kvs__finding_set(KVS__DATA_GONE, "could not restart: its data is no longer in '%s'",
                         root_path);
    } else {
        kvs__finding_clear(KVS__DATA_GONE);
    }
}

void kvs__datadir_note_tokens(const char *tokens_file)
{
    struct kvs_error err = {0};
    char former[PATH_MAX];

    if (tokens_file == NULL || tokens_file[0] == '\0') {
        return;
    }
    (void)small_read(KVS__TOKENS_REQUIRED, former, sizeof former, NULL); /* it is then replaced */
    if (strcmp(former, tokens_file) != 0 &&
        kvs__datadir_put(KVS__TOKENS_REQUIRED, kvs_slice_str(tokens_file), &err) != 0) {
        KVS__LOG(KVS_LOG_WARN, "host", "file_not_written", "file=%s error='%s'",
                 KVS__TOKENS_REQUIRED, err.msg);
    }
}

static int lock_take(struct kvs_error *err)
{
    char text[32];
    ssize_t n;

    lock_fd = openat(root_fd, "lock", O_RDWR | O_CREAT | O_CLOEXEC, 0640);
    if (lock_fd < 0) {
        return kvs_err_os(err, errno, "cannot create '%s/lock'", root_path);
    }
    if (flock(lock_fd, LOCK_EX | LOCK_NB) != 0) {
        n = pread(lock_fd, text, sizeof text - 1, 0);
        (void)close(lock_fd);
        lock_fd = -1;
        text[n < 0 ? 0 : n] = '\0';
        text[strcspn(text, "\n")] = '\0';
        return kvs_err(err, KVS_ELOCKED,
                       "data directory '%s' is in use by another kvsd%s%s. Stop it, or set "
                       "node.data_dir to another directory",
                       root_path, text[0] != '\0' ? ", process " : "", text);
    }
    n = snprintf(text, sizeof text, "%ld\n", (long)getpid());
    if (ftruncate(lock_fd, 0) != 0 || pwrite(lock_fd, text, (size_t)n, 0) != n) {
        return kvs_err_os(err, errno, "cannot write '%s/lock'", root_path);
    }
    return 0;
}

/* The file "format" is about to be replaced, so an upgrade keeps its number. */
static int first_format_find(long format, struct kvs_error *err)
{
    char text[32];
    int rc = small_read("first-format", text, sizeof text, err);
    long kept = rc == 0 ? strtol(text, NULL, 10) : 0;

    first_format = (uint32_t)(kept > 0 ? kept : format > 0 ? format : FORMAT);
    if (rc != 0 || kept > 0 || first_format == FORMAT) {
        return rc;
    }
    (void)snprintf(text, sizeof text, "%ld\n", format);
    return kvs__datadir_put("first-format", kvs_slice_str(text), err);
}

uint32_t kvs__datadir_first_level(void)
{
    return first_format;
}

/* Checks the format and the owner of a directory. */
static int identity_read(int dir_fd, const char *dir, const char *node_id, long *ret_format,
                         int *ret_has_id, struct kvs_error *err)
{
    char text[256], *needs;
    long format = 0;
    char *end = text;
    int rc = small_read_at(dir_fd, dir, "format", text, sizeof text, err);

    if (rc != 0) {
        return rc;
    }
    needs = text + strcspn(text, "\n");
    needs += *needs == '\n' ? strspn(needs, "\n") : 0;
    if (text[0] != '\0') {
        format = strncmp(text, "kvs ", 4) == 0 ? strtol(text + 4, &end, 10) : -1;
        if (format <= 0 || (*end != '\0' && *end != '\n')) {
            return kvs_err(err, KVS_EFORMAT,
                           "'%s/format' contains '%.*s': this is not a kvs data directory. If it "
                           "is one, and no newer version has used it, delete that file",
                           dir, (int)strcspn(text, "\n"), text);
        }
    }
    if (format > FORMAT) {
        needs[strcspn(needs, "\n")] = '\0';
        return kvs_err(
            err, KVS_EFORMAT,
            "data directory '%s' was written by a newer version of kvs. This is " KVS_VERSION
            ": install %.32s or later. Nothing was changed",
            dir, needs[0] == '\0' ? "the version that wrote it" : needs);
    }
    rc = small_read_at(dir_fd, dir, "node_id", text, sizeof text, err);
    if (rc != 0) {
        return rc;
    }
    text[strcspn(text, "\n")] = '\0';
    if (text[0] != '\0' && strcmp(text, node_id) != 0) {
        return kvs_err(err, KVS_ECONFLICT,
                       "data directory '%s' belongs to node '%.64s', but node.id is '%.64s'. If "
                       "its file 'node_id' is damaged, delete that",
                       dir, text, node_id);
    }
    *ret_format = format;
    *ret_has_id = text[0] != '\0';
    return 0;
}

/* Trying the lock could make a start fail, so this goes by the process that the file names. */
static int is_in_use(int dir_fd)
{
    char text[32];
    long pid = small_read_at(dir_fd, "", "lock", text, sizeof text, NULL) == 0
                   ? strtol(text, NULL, 10)
                   : 0;

    return pid > 0 && pid != getpid() && (kill((pid_t)pid, 0) == 0 || errno == EPERM);
}

void kvs__datadir_look(const char *path, const char *node_id, struct kvs__datadir_look *ret)
{
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC), rc;
    struct kvs_error err = {0};
    long format;

    *ret = (struct kvs__datadir_look){0};
    if (fd < 0) {
        if (errno == ENOTDIR) {
            ret->has_data = 1; /* something is there */
            (void)kvs_err_os(&ret->refusal, ENOTDIR, "cannot open '%s'", path);
        }
        return;
    }
    rc = identity_read(fd, path, node_id, &format, &ret->has_data, &err);
    if (rc == KVS_EFORMAT || rc == KVS_ECONFLICT) {
        ret->has_data = 1;
        ret->refusal = err;
    }
    ret->is_in_use = is_in_use(fd);
    ret->requires_tokens = faccessat(fd, KVS__TOKENS_REQUIRED, F_OK, 0) == 0;
    (void)close(fd);
}

static int identify(const char *node_id, struct kvs_error *err)
{
    char text[256];
    long format = 0;
    int has_id = 0, rc = identity_read(root_fd, root_path, node_id, &format, &has_id, err);

    if (rc == 0 && !has_id) {
        (void)snprintf(text, sizeof text, "%s\n", node_id);
        rc = kvs__datadir_put("node_id", kvs_slice_str(text), err);
    }
    rc = rc != 0 ? rc : first_format_find(format, err);
    /* Written last, so that a directory that was refused stays unchanged. */
    if (rc == 0 && format < FORMAT) {
        (void)snprintf(text, sizeof text, "kvs %d\n" FORMAT_READ "\n", FORMAT);
        rc = kvs__datadir_put("format", kvs_slice_str(text), err);
    }
    return rc;
}

int kvs__datadir_open(const char *path, const char *node_id, const char **ret_path,
                      struct kvs_error *err)
{
    int rc = make_dirs(path, err);

    if (rc != 0) {
        return rc;
    }
    if (realpath(path, root_path) == NULL) {
        return kvs_err_os(err, errno, "cannot open data directory '%s'", path);
    }
    root_fd = open(root_path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (root_fd < 0) {
        return kvs_err_os(err, errno, "cannot open data directory '%s'", root_path);
    }
    rc = lock_take(err);
    rc = rc != 0 ? rc : identify(node_id, err);
    *ret_path = root_path;
    return rc;
}

void kvs__datadir_close(void)
{
    if (lock_fd >= 0) {
        (void)close(lock_fd); /* releases the lock */
    }
    if (root_fd >= 0) {
        (void)close(root_fd);
    }
    lock_fd = root_fd = -1;
}
