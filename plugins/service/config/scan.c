/* SPDX-License-Identifier: MIT
 *
 * Puts the files of a plain directory into the index of the mirror; see config.h.
 *
 * git lists the files, because it defines what .gitignore hides, and reads them, because a process
 * can be stopped if a file system hangs. `git add` would do both, but it fails as a whole for one
 * unreadable file, and passes over clones and unreadable folders. Here, each of these gets a
 * marker in the index instead. */
#define _GNU_SOURCE /* memfd_create */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "config.h"

/* The settings of this machine or of a clone must not run programs, or make an index that libgit2
 * cannot read. */
#define SETTINGS                                                                                   \
    "-c", "core.hooksPath=/dev/null", "-c", "core.fsmonitor=", "-c", "core.fsync=all", "-c",       \
        "core.splitIndex=false", "-c", "index.skipHash=false"
/* Attributes in the mirror override every .gitattributes, and core.autocrlf. */
#define NO_CONVERSIONS "* -text -ident -filter !working-tree-encoding\n"
#define WORD_MAX       4u /* arguments of a command of git */

/* Paths are relative to the directory, and those of folders are empty or end with a slash. */
struct scan {
    struct config *self;
    const char *mirror; /* an absolute path in the data directory */
    char index[CONFIG_PATH_SIZE];
    char root[PATH_MAX]; /* the folder in which git runs: the directory itself, or a clone */
    FILE *files;         /* the readable ones, each with a NUL */
    /* Paths, each with a NUL. In `markers`, a byte with the enum marker precedes each. */
    struct kvs_buf clones, markers;
    int is_closed; /* the directory as a whole cannot be read */
};

static void mark(struct scan *s, enum marker marker, const char *name, size_t len)
{
    size_t begin = s->markers.len + 1;

    kvs_buf_printf(&s->markers, "%c%s%.*s", (char)marker, s->root, (int)len, name);
    s->is_closed |= s->markers.len == begin;
    kvs_buf_append(&s->markers, "", 1);
}

/* ---- git ------------------------------------------------------------------------------------- */

/* git only warns of a folder that it cannot list, and of a clone's rules that it cannot read. */
static void on_line(void *arg, const char *line)
{
    static const char FOLDER[] = "warning: could not open directory '";
    const char *end = strrchr(line, '\'');

    if (strncmp(line, FOLDER, strlen(FOLDER)) == 0 && end >= line + strlen(FOLDER) &&
        strstr(end, "No such file") == NULL) {
        const char *name = line + strlen(FOLDER);

        mark(arg, MARKER_FOLDER, name, end[-1] == '/' ? (size_t)(end - name) : 0); /* or "." */
    } else if (strstr(line, "unable to access '") != NULL &&
               strstr(line, "info/exclude'") != NULL) {
        mark(arg, MARKER_FOLDER, "", 0);
    }
}

/* Runs git in s->root. `words` ends with NULL, unless it is full. */
static int run(struct scan *s, const char *const words[WORD_MAX], FILE *input, FILE *output,
               struct kvs_error *err)
{
    char folder[2 * PATH_MAX], index[CONFIG_PATH_SIZE + 16];
    const char *const argv[] = {"git",         "-C",        folder,
                                SETTINGS,      "--git-dir", s->root[0] == '\0' ? s->mirror : ".git",
                                "--work-tree", ".",         words[0],
                                "-z",          words[1],    words[2],
                                words[3],      NULL};
    const char *const env[] = {"LC_ALL=C", index, NULL};
    const struct process p = {.host = s->self->host,
                              .argv = argv,
                              .env = env,
                              .input = input,
                              .output = output,
                              .silent_ms = s->self->conf->timeout_ms,
                              .stopping = &s->self->stopping,
                              .heard = on_line,
                              .arg = s};

    (void)snprintf(folder, sizeof folder, "%s/%s", s->self->conf->repository, s->root);
    (void)snprintf(index, sizeof index, "GIT_INDEX_FILE=%s", s->index);
    return process_run(&p, NULL, err);
}

static int list_open(FILE **ret_list, struct kvs_error *err)
{
    int fd = memfd_create("paths", MFD_CLOEXEC), rc;

    *ret_list = fd < 0 ? NULL : fdopen(fd, "w+");
    rc = *ret_list == NULL ? kvs_err_os(err, errno, "cannot list the directory") : 0;
    if (fd >= 0 && *ret_list == NULL) {
        (void)close(fd);
    }
    return rc;
}

/* Calls fn for each path that a command of git prints. */
static int each_path(struct scan *s, const char *const words[WORD_MAX],
                     void (*fn)(void *arg, const char *path), void *arg, struct kvs_error *err)
{
    FILE *list = NULL;
    char *path = NULL;
    size_t size = 0;
    int rc = list_open(&list, err);

    if (list == NULL) {
        return rc;
    }
    rc = run(s, words, NULL, list, err);
    rewind(list);
    while (rc == 0 && !s->self->stopping && getdelim(&path, &size, '\0', list) > 0) {
        fn(arg, path);
    }
    if (rc == 0 && !feof(list)) {
        rc = s->self->stopping ? kvs_err(err, KVS_ECANCELED, "the server is stopping")
                               : kvs_err_os(err, errno, "cannot list the directory");
    }
    free(path);
    (void)fclose(list);
    return rc;
}

/* ---- choosing the files ---------------------------------------------------------------------- */

/* Whether git would lack the permission to read this file or link. Other errors are left to it. */
static int is_forbidden(const struct scan *s, const char *name)
{
    char path[3 * PATH_MAX];
    struct stat st;

    (void)snprintf(path, sizeof path, "%s/%s%s", s->self->conf->repository, s->root, name);
    return (lstat(path, &st) != 0 ||
            (S_ISREG(st.st_mode) && faccessat(AT_FDCWD, path, R_OK, AT_EACCESS) != 0)) &&
           errno == EACCES;
}

/* Whether git would find no rule in this .gitignore, and hide nothing, because it is UTF-16 or
 * UTF-32. Both have a NUL in each line. */
static int is_wide(const struct scan *s, const char *name)
{
    const struct kvs_fs *fs = s->self->host->fs;
    char path[3 * PATH_MAX], whole[PATH_MAX], head[1024];
    struct kvs_file *file;
    struct stat st;
    size_t len = 0;
    int rc;

    (void)snprintf(path, sizeof path, "%s/%s%s", s->self->conf->repository, s->root, name);
    if (lstat(path, &st) != 0 || !S_ISREG(st.st_mode) || realpath(path, whole) == NULL) {
        return 0;
    }
    if (fs->open(fs->ctx, whole, KVS_FS_READ, &file, NULL) != 0) {
        return 0;
    }
    rc = fs->read(fs->ctx, file, 0, head, sizeof head, &len, NULL);
    fs->close(fs->ctx, file);
    return rc == 0 && memchr(head, '\0', len) != NULL;
}

static void choose(void *arg, const char *name)
{
    struct scan *s = arg;
    const char *slash = strrchr(name, '/'), *last = slash == NULL ? name : slash + 1;
    int has_rules = strcmp(last, ".gitignore") == 0;

    if (*last == '\0' && s->self->conf->serves_clones) { /* git lists no other folders */
        kvs_buf_printf(&s->clones, "%s%s%c", s->root, name, '\0');
    } else if (*last == '\0') {
        mark(s, MARKER_CLONE, name, strlen(name));
    } else if (!is_forbidden(s, name) && !(has_rules && is_wide(s, name))) {
        (void)fprintf(s->files, "%s%s%c", s->root, name, '\0');
    } else if (has_rules) { /* it may hide any file of its folder */
        mark(s, MARKER_FOLDER, name, (size_t)(last - name));
    } else {
        mark(s, MARKER_FILE, name, strlen(name));
    }
}

/* Lists the directory, then each clone that is served, which may contain further ones. */
static int choose_all(struct scan *s, struct kvs_error *err)
{
    static const char *const LIST[WORD_MAX] = {"ls-files", "--others", "--exclude-standard"};
    int rc = each_path(s, LIST, choose, s, err);

    for (size_t at = 0; rc == 0 && at < s->clones.len && !s->clones.failed;) {
        (void)snprintf(s->root, sizeof s->root, "%s", s->clones.ptr + at);
        at += strlen(s->clones.ptr + at) + 1;
        rc = each_path(s, LIST, choose, s, err);
        if (rc == KVS_EFAILED) { /* its .git is damaged or closed */
            mark(s, MARKER_FOLDER, "", 0);
            rc = 0;
        }
    }
    s->root[0] = '\0';
    if (rc == 0 && s->is_closed) {
        return kvs_err(err, KVS_EACCES,
                       "the server may not read '%.100s' or its .gitignore: check the permissions, "
                       "and save .gitignore as UTF-8",
                       s->self->conf->repository);
    }
    return rc == 0 && (s->clones.failed || s->markers.failed || fflush(s->files) != 0 ||
                       ferror(s->files))
               ? kvs_err(err, KVS_ENOMEM, "out of memory")
               : rc;
}

/* ---- the index ------------------------------------------------------------------------------- */

static int forbid_conversions(const struct scan *s, struct kvs_error *err)
{
    const struct kvs_fs *fs = s->self->host->fs;
    const struct kvs_slice text = kvs_slice_str(NO_CONVERSIONS);
    const char *mirror = s->mirror + strlen(s->self->host->data_dir) + 1;
    struct kvs_file *file = NULL;
    char path[CONFIG_PATH_SIZE];
    int rc = fs->mkdir(fs->ctx, mirror, err); /* libgit2 has made it, but not through the host */

    (void)snprintf(path, sizeof path, "%s/info", mirror);
    rc = rc != 0 ? rc : fs->mkdir(fs->ctx, path, err);
    (void)snprintf(path, sizeof path, "%s/info/attributes", mirror);
    rc = rc != 0 ? rc : fs->open(fs->ctx, path, KVS_FS_WRITE | KVS_FS_CREATE, &file, err);
    rc = rc != 0 ? rc : fs->write(fs->ctx, file, 0, &text, 1, err);
    rc = rc != 0 ? rc : fs->truncate(fs->ctx, file, text.len, err);
    if (file != NULL) {
        fs->close(fs->ctx, file);
    }
    return rc;
}

/* Whether a folder that contains this path has a marker. */
static int is_covered(git_index *index, char *path)
{
    int found = 0;

    for (char *slash = strchr(path, '/'); !found && slash != NULL; slash = strchr(slash + 1, '/')) {
        *slash = '\0';
        found = git_index_get_bypath(index, path, 0) != NULL;
        *slash = '/';
    }
    return found;
}

/* The marker of a folder replaces all that is in it. */
static int add_markers(struct scan *s, git_index *index)
{
    int rc = 0;

    for (size_t at = 0; rc == 0 && at < s->markers.len;) {
        char *path = s->markers.ptr + at + 1;
        size_t len = strlen(path);
        const git_index_entry entry = {
            .mode = GIT_FILEMODE_COMMIT, .id = marker_id((enum marker)path[-1]), .path = path};

        at += len + 2;
        path[len - (path[len - 1] == '/')] = '\0';
        if (!is_covered(index, path)) {
            rc = git_index_remove_directory(index, path, 0);
            rc = rc != 0 ? rc : git_index_add(index, &entry);
        }
    }
    return rc;
}

static void drop(void *index, const char *path)
{
    (void)git_index_remove(index, path, 0); /* git has just found it there */
}

static int fill_index(struct scan *s, git_repository *repo, struct kvs_error *err)
{
    /* --remove is for files that were deleted since they were listed. */
    static const char *const READ[WORD_MAX] = {"update-index", "--add", "--remove", "--stdin"};
    static const char *const HIDDEN[WORD_MAX] = {"ls-files", "--cached", "--ignored",
                                                 "--exclude-standard"};
    git_index *index = NULL;
    int rc;

    rewind(s->files);
    rc = run(s, READ, s->files, NULL, err);
    if (rc == 0 && (git_repository_index(&index, repo) != 0 || add_markers(s, index) != 0 ||
                    (s->clones.len > 0 && git_index_write(index) != 0))) {
        rc = mirror_problem(err, KVS_EIO, "cannot make a commit of the directory");
    }
    if (rc == 0 && s->clones.len > 0) { /* a .gitignore also applies to the clones below it */
        rc = each_path(s, HIDDEN, drop, index, err);
    }
    git_index_free(index);
    return rc;
}

int scan_directory(struct config *self, git_repository *repo, const char *mirror,
                   struct kvs_error *err)
{
    struct scan s = {.self = self, .mirror = mirror};
    int rc = list_open(&s.files, err);

    if (s.files == NULL) {
        return rc;
    }
    kvs_buf_init(&s.clones, self->host, &config_memory);
    kvs_buf_init(&s.markers, self->host, &config_memory);
    /* With an index, git skips files whose size and times, in whole seconds, seem unchanged. */
    (void)snprintf(s.index, sizeof s.index, "%s/index", mirror);
    mirror_remove(s.index);
    rc = forbid_conversions(&s, err);
    rc = rc != 0 ? rc : choose_all(&s, err);
    rc = rc != 0 ? rc : fill_index(&s, repo, err);
    kvs_buf_fini(&s.markers);
    kvs_buf_fini(&s.clones);
    (void)fclose(s.files);
    return rc;
}
