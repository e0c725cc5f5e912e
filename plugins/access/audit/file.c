/* SPDX-License-Identifier: MIT
 *
 * Opens, rotates and deletes the files of a trail; see file.h. */
#include "file.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "kvs/files.h"

#define NAME_SIZE      (PATH_MAX + 24)
#define STAMP_LEN      17u
#define SHARE_PART     16u /* of the disk: a trail may always have this much */
#define SHARE_SIZE_MAX (256u << 20)
#define SHARE_FILES    4u /* so many files fit into that part */

static uint64_t least(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t line_events(const char *line, size_t len)
{
    static const char *const COUNTS[] = {"\"lost\"", "\"discarded\"", NULL};
    struct kvs_slice rest = {line, len};
    uint64_t count;

    (void)kvs_list_next(&rest, ','); /* the time */
    rest = kvs_list_next(&rest, ',');
    return kvs_word_index(kvs_list_next(&rest, ':'), COUNTS) >= 0 &&
                   kvs_u64_parse(kvs_list_next(&rest, '}'), &count) == 0
               ? count
               : 1;
}

uint64_t events_count(const char *lines, size_t from, size_t to)
{
    uint64_t count = 0;

    while (from > 0 && lines[from - 1] != '\n') {
        from--;
    }
    for (const char *end; from < to && (end = memchr(lines + from, '\n', to - from)) != NULL;
         from = (size_t)(end + 1 - lines)) {
        count += line_events(lines + from, (size_t)(end - lines) - from);
    }
    return count;
}

/* ---- the current file ------------------------------------------------------------------------ */

int file_is_with_data(const struct file *f)
{
    size_t len = strlen(f->host->data_dir);

    return strncmp(f->path, f->host->data_dir, len) == 0 && f->path[len] == '/' &&
           strstr(f->path + len, "/../") == NULL;
}

int file_is_gone(const struct file *f)
{
    struct stat own, named;

    /* The name of a pipe is left to its reader, which may make it again. */
    if (fstat(f->fd, &own) != 0 ||
        (stat(f->path, &named) != 0 ? errno != ENOENT || !S_ISREG(own.st_mode)
                                    : named.st_ino == own.st_ino && named.st_dev == own.st_dev)) {
        return 0;
    }
    KVS_LOG(f->host, own.st_nlink == 0 ? KVS_LOG_WARN : KVS_LOG_INFO,
            own.st_nlink == 0 ? "file_deleted" : "file_moved",
            "file='%s' bytes=%jd effect='starting a new one'", f->path, (intmax_t)own.st_size);
    return 1;
}

/* Whether a crash or a full disk has left half a line. */
static int ends_within_line(const struct file *f)
{
    struct stat status;
    char last = '\n';
    int fd;

    if (fstat(f->fd, &status) != 0 || !S_ISREG(status.st_mode) || status.st_size == 0 ||
        (fd = open(f->path, O_RDONLY | O_CLOEXEC)) < 0) {
        return 0;
    }
    last = pread(fd, &last, 1, status.st_size - 1) == 1 ? last : (char)'\n';
    (void)close(fd);
    return last != '\n';
}

void file_close(struct file *f)
{
    if (f->fd >= 0) {
        (void)close(f->fd);
        f->fd = -1;
    }
}

int file_try(const char *path)
{
    char folder[sizeof((struct file *)NULL)->path];
    struct stat st;

    if (stat(path, &st) == 0) {
        return S_ISDIR(st.st_mode) ? EISDIR : access(path, W_OK) == 0 ? 0 : errno;
    }
    (void)snprintf(folder, sizeof folder, "%.*s/", (int)(strrchr(path, '/') - path), path);
    return access(folder, W_OK) == 0 ? 0 : errno;
}

int file_open(struct file *f)
{
    file_close(f);
    f->fd = open(f->path, O_WRONLY | O_APPEND | O_CREAT | O_NONBLOCK | O_CLOEXEC, 0640);
    if (f->fd < 0 || (ends_within_line(f) && write(f->fd, "\n", 1) != 1)) {
        int reason = errno;

        file_close(f);
        return reason;
    }
    (void)kvs_name_sync(f->path); /* its folder need not be readable */
    return 0;
}

/* Pipes and terminals cannot be synced. */
int file_sync(const struct file *f)
{
    return f->fd < 0 || fdatasync(f->fd) == 0 || errno == EINVAL || errno == EROFS ? 0 : errno;
}

/* ---- former files ---------------------------------------------------------------------------- */

struct formers {
    uint64_t count, size, oldest, newest; /* the last two are numbers in names */
};

static const char *former_name(const struct file *f, uint64_t number, char ret[NAME_SIZE])
{
    (void)snprintf(ret, NAME_SIZE, "%s.%" PRIu64 "Z", f->path, number);
    return ret;
}

/* What other programs have rotated, such as FILE.1 and FILE.20270104, is not among them. */
static int formers_find(const struct file *f, struct formers *ret)
{
    const char *slash = strrchr(f->path, '/'), *base = slash + 1;
    size_t len = strlen(base);
    char name[NAME_SIZE];
    DIR *folder;

    *ret = (struct formers){.oldest = UINT64_MAX};
    (void)snprintf(name, sizeof name, "%.*s", (int)(base - f->path), f->path);
    folder = opendir(name);
    if (folder == NULL) {
        return errno;
    }
    for (const struct dirent *e; (e = readdir(folder)) != NULL;) {
        struct stat status;
        uint64_t number;

        if (strncmp(e->d_name, base, len) == 0 && strlen(e->d_name) == len + STAMP_LEN + 2 &&
            kvs_u64_parse(kvs_slice(e->d_name + len + 1, STAMP_LEN), &number) == 0 &&
            strcmp(former_name(f, number, name) + (base - f->path), e->d_name) == 0 &&
            lstat(name, &status) == 0 && S_ISREG(status.st_mode)) {
            ret->count++;
            ret->size += (uint64_t)status.st_size;
            ret->oldest = least(ret->oldest, number);
            ret->newest = number > ret->newest ? number : ret->newest;
        }
    }
    (void)closedir(folder);
    return 0;
}

static int former_delete(struct file *f, uint64_t number)
{
    char name[NAME_SIZE], piece[512];
    FILE *file = fopen(former_name(f, number, name), "re");
    uint64_t count = 0;

    for (int is_first = 1; file != NULL && fgets(piece, sizeof piece, file) != NULL;
         is_first = strchr(piece, '\n') != NULL) {
        count += is_first ? line_events(piece, strlen(piece)) : 0;
    }
    if (file != NULL) {
        (void)fclose(file);
    }
    if (unlink(name) != 0) {
        return errno;
    }
    f->discarded += count;
    KVS_LOG(f->host, KVS_LOG_INFO, "file_discarded", "file='%s' events=%" PRIu64, name, count);
    return 0;
}

/* The digits of the time, so that no name is used again after files were moved away. */
static uint64_t stamp_after(const struct file *f, uint64_t newest)
{
    uint64_t now_ms = kvs_now_ms(f->host), stamp = 0;
    char text[32];

    for (const char *at = kvs_time_text(now_ms / 1000, text); *at != '\0'; at++) {
        stamp = *at >= '0' && *at <= '9' ? stamp * 10 + (uint64_t)(*at - '0') : stamp;
    }
    stamp = stamp * 1000 + now_ms % 1000;
    return stamp > newest ? stamp : newest + 1;
}

static int file_rotate(struct file *f)
{
    char name[NAME_SIZE];
    struct formers all;
    int reason = formers_find(f, &all);

    reason = reason != 0 ? reason : file_sync(f);
    if (reason == 0 && rename(f->path, former_name(f, stamp_after(f, all.newest), name)) != 0) {
        reason = errno;
    }
    return reason != 0 ? reason : file_open(f);
}

/* ---- room ------------------------------------------------------------------------------------ */

struct room {
    uint64_t file_size, trail_size; /* the most that they may have now */
};

static struct room room_of(const struct file *f, dev_t device, const struct file_limits *limits)
{
    struct room room = {limits->rotate_size, UINT64_MAX};
    struct statvfs disk;
    struct stat data;

    if (limits->keep_free > 0 && stat(f->host->data_dir, &data) == 0 && data.st_dev == device &&
        fstatvfs(f->fd, &disk) == 0 && disk.f_blocks > 0) {
        uint64_t size = (uint64_t)disk.f_blocks * disk.f_frsize;

        room.file_size = least(room.file_size, size / SHARE_PART / SHARE_FILES);
        if ((uint64_t)disk.f_bavail * disk.f_frsize < least(limits->keep_free, size / 2)) {
            room.trail_size = least(size / SHARE_PART, SHARE_SIZE_MAX);
            room.file_size = least(room.file_size, room.trail_size / SHARE_FILES);
        }
    }
    return room;
}

int file_make_room(struct file *f, const struct file_limits *limits)
{
    struct stat own, named;
    struct formers all;
    struct room room;
    int reason = 0;

    if (fstat(f->fd, &own) != 0 || !S_ISREG(own.st_mode)) {
        return 0;
    }
    room = room_of(f, own.st_dev, limits);
    /* A link, such as /dev/stdout, must keep its name. */
    if (limits->rotate_size == 0 || lstat(f->path, &named) != 0 || !S_ISREG(named.st_mode)) {
        return (uint64_t)own.st_size < room.trail_size ? 0 : FILE_YIELDS;
    }
    if ((uint64_t)own.st_size >= room.file_size) {
        reason = file_rotate(f);
    } else if (room.trail_size == UINT64_MAX) {
        return 0;
    }
    while (
        reason == 0 && (reason = formers_find(f, &all)) == 0 && all.count > 0 &&
        (all.count > (uint64_t)limits->keep_files || all.size + room.file_size > room.trail_size)) {
        reason = all.count > 1 ? former_delete(f, all.oldest) : FILE_YIELDS;
        room = room_of(f, own.st_dev, limits);
    }
    return reason;
}
