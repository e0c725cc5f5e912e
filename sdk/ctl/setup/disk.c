/* SPDX-License-Identifier: MIT
 *
 * Small secret files and their folders; see setup.h. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/file.h>
#include <unistd.h>

#include "kvs/files.h"
#include "setup/setup.h"

#define READ_SIZE_MAX (64u << 20)

char *disk_path(struct ctl *ctl, const char *folder, const char *name)
{
    return textf(ctl, "%s/%s", folder, name);
}

int disk_has(struct ctl *ctl, const char *folder, const char *name)
{
    struct stat st;

    return lstat(disk_path(ctl, folder, name), &st) == 0;
}

int disk_refuse(struct ctl *ctl, const char *verb, const char *path)
{
    return setup_refuse(ctl, "cannot %s %s: %s", verb, path, strerror(errno));
}

int disk_read_fd(struct ctl *ctl, int fd, const char *name, size_t size_max, struct kvs_slice *ret)
{
    struct kvs_buf b;
    char piece[16384];
    ssize_t n;
    int ok;

    kvs_buf_init(&b, &ctl_heap, &ctl_memory);
    do {
        n = read(fd, piece, sizeof piece);
        kvs_buf_append(&b, piece, n > 0 ? (size_t)n : 0);
    } while (b.len <= size_max && (n > 0 || (n < 0 && errno == EINTR)));
    ok = n >= 0 || disk_refuse(ctl, "read", name);
    *ret = b.len == 0 ? kvs_slice("", 0) : kvs_arena_keep(&ctl->arena, &b);
    kvs_buf_fini(&b);
    return ok && (ret->len <= size_max ||
                  setup_refuse(ctl, "%s is larger than %s", name, bytes_text(ctl, size_max)));
}

int disk_read(struct ctl *ctl, const char *path, struct kvs_slice *ret)
{
    struct stat st;
    int fd, ok;

    *ret = kvs_slice(NULL, 0);
    if (stat(path, &st) == 0 && !S_ISREG(st.st_mode)) {
        return setup_refuse(ctl, "%s is not a regular file", path);
    }
    fd = open(path, O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    if (fd < 0) {
        return errno == ENOENT || disk_refuse(ctl, "read", path);
    }
    ok = disk_read_fd(ctl, fd, path, READ_SIZE_MAX, ret);
    (void)close(fd);
    return ok;
}

int disk_read_json(struct ctl *ctl, const char *path, json_t **ret)
{
    json_error_t error = {.line = 1};
    struct kvs_slice text;

    *ret = NULL;
    if (!disk_read(ctl, path, &text)) {
        return 0;
    }
    *ret = setup_keep(ctl,
                      text.ptr == NULL ? json_object() : json_loadb(text.ptr, text.len, 0, &error));
    return json_is_object(*ret) ||
           setup_refuse(ctl, "%s is not a JSON object: see line %d", path, error.line);
}

struct kvs_slice disk_json_text(struct ctl *ctl, const json_t *o)
{
    char *dump = json_dumps(o, JSON_INDENT(2) | JSON_SORT_KEYS);
    const char *text;

    need_memory(dump != NULL);
    text = textf(ctl, "%s\n", dump);
    free(dump);
    return kvs_slice_str(text);
}

int disk_write(struct ctl *ctl, const char *path, struct kvs_slice text, gid_t group)
{
    const char *draft = textf(ctl, "%s.new~", path);
    struct kvs_slice present;
    int fd;

    if (!disk_read(ctl, path, &present)) {
        return 0;
    }
    if (present.ptr != NULL && kvs_slice_eq(present, text)) {
        return 1;
    }
    (void)unlink(draft); /* of a command that was killed */
    fd = open(draft, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd >= 0 && group != NO_GROUP &&
        (fchown(fd, (uid_t)-1, group) != 0 || fchmod(fd, 0640) != 0)) {
        (void)disk_refuse(ctl, "set the group of", draft);
        (void)close(fd);
        (void)unlink(draft);
        return 0;
    }
    errno = kvs_file_publish(fd, draft, path, text, KVS_PUBLISH_REPLACE);
    return errno == 0 || disk_refuse(ctl, "write", path);
}

int disk_make_folder(struct ctl *ctl, const char *path, gid_t group)
{
    /* Its files are protected, so one step gives the group access, and a kill cannot prevent it. */
    mode_t mask = umask(0);
    int rc = mkdir(path, group == NO_GROUP ? 0700 : 0755) == 0 ? kvs_name_sync(path) : errno;

    (void)umask(mask);
    errno = rc;
    return rc == 0 || rc == EEXIST || disk_refuse(ctl, "create", path);
}

static int is_listed(const struct dirent *entry)
{
    return entry->d_name[0] != '.' && entry->d_name[strlen(entry->d_name) - 1] != '~';
}

int disk_list(struct ctl *ctl, const char *path, json_t **ret)
{
    struct dirent **entries;
    int count;

    *ret = setup_keep(ctl, json_array());
    count = scandir(path, &entries, is_listed, alphasort);
    if (count < 0) {
        return errno == ENOENT || disk_refuse(ctl, "read", path);
    }
    for (int i = 0; i < count; i++) {
        (void)json_array_append_new(*ret, json_string_nocheck(entries[i]->d_name));
        free(entries[i]);
    }
    free(entries);
    return 1;
}

int disk_lock(struct ctl *ctl, const char *folder, int *ret_fd)
{
    *ret_fd = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (*ret_fd < 0) {
        return disk_refuse(ctl, "open", folder);
    }
    return flock(*ret_fd, LOCK_EX) == 0 || disk_refuse(ctl, "lock", folder);
}
