/* SPDX-License-Identifier: MIT
 *
 * Runs a program that must make progress; see config.h. It gets its own process group, so that its
 * children end with it. It gets no environment variables that would make git use another
 * repository. */
#define _GNU_SOURCE /* pipe2 */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "config.h"

#define OUTPUT_MAX (16u << 10)
#define LINE_SIZE  1000u /* longer lines are truncated */
#define STEP_MS    50    /* how quickly a shutdown is noticed */

extern char **environ;

/* Returns whether to pass this variable to git. Variables that name another repository would
 * mislead it; those for certificates are needed. */
static int env_passes(const char *pair)
{
    return strncmp(pair, "GIT_", 4) != 0 || strncmp(pair, "GIT_SSL_", 8) == 0;
}

/* Creates the environment. Our own variables come first: if a name occurs twice, the first variable
 * counts. */
static char **env_make(const char *const *more)
{
    size_t n = 0, k = 0;
    char **env;

    while (environ[n] != NULL) {
        n++;
    }
    for (const char *const *m = more; *m != NULL; m++) {
        n++;
    }
    env = calloc(n + 1, sizeof *env);
    for (const char *const *m = more; env != NULL && *m != NULL; m++) {
        memcpy(&env[k++], m, sizeof *env); /* posix_spawn takes non-const pointers */
    }
    for (char **e = environ; env != NULL && *e != NULL; e++) {
        if (env_passes(*e)) {
            env[k++] = *e;
        }
    }
    return env;
}

static int spawn(const struct process *p, int output, pid_t *ret_pid)
{
    posix_spawn_file_actions_t files;
    posix_spawnattr_t attr;
    sigset_t none, usual;
    char **env = env_make(p->env), *const * args;
    int rc;

    if (env == NULL) {
        return ENOMEM;
    }
    memcpy(&args, &p->argv, sizeof args);
    (void)sigemptyset(&none);
    (void)sigemptyset(&usual);
    (void)sigaddset(&usual, SIGPIPE);
    (void)posix_spawnattr_init(&attr);
    (void)posix_spawnattr_setpgroup(&attr, 0);
    (void)posix_spawnattr_setsigmask(&attr, &none);
    (void)posix_spawnattr_setsigdefault(&attr, &usual);
    (void)posix_spawnattr_setflags(&attr, POSIX_SPAWN_SETPGROUP | POSIX_SPAWN_SETSIGMASK |
                                              POSIX_SPAWN_SETSIGDEF);
    (void)posix_spawn_file_actions_init(&files);
    if (p->input == NULL) {
        (void)posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
    } else {
        (void)posix_spawn_file_actions_adddup2(&files, fileno(p->input), STDIN_FILENO);
    }
    (void)posix_spawn_file_actions_adddup2(&files, p->output == NULL ? output : fileno(p->output),
                                           STDOUT_FILENO);
    (void)posix_spawn_file_actions_adddup2(&files, output, STDERR_FILENO);
    /* libcurl opens the server's connections without O_CLOEXEC. */
    (void)posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO + 1);
    rc = posix_spawnp(ret_pid, p->argv[0], &files, &attr, args, env);
    (void)posix_spawn_file_actions_destroy(&files);
    (void)posix_spawnattr_destroy(&attr);
    free(env);
    return rc;
}

struct output {
    const struct process *p;
    struct kvs_buf *lines;
    char line[LINE_SIZE], before[LINE_SIZE];
    size_t len;
    int returned; /* the last character was CR */
    int progress; /* a line differed from the previous one */
};

/* Handles the end of a line. git ends progress lines with a CR only: they count as progress but are
 * not kept. */
static void end_line(struct output *o, int is_kept)
{
    o->line[o->len] = '\0';
    o->progress |= strcmp(o->line, o->before) != 0;
    memcpy(o->before, o->line, o->len + 1);
    if (o->len > 0 && o->p->heard != NULL) {
        o->p->heard(o->p->arg, o->line);
    }
    if (is_kept && o->lines->len < OUTPUT_MAX) {
        kvs_buf_append(o->lines, o->line, o->len);
        kvs_buf_append_str(o->lines, "\n");
    }
    o->len = 0;
}

/* Reads the available output. Returns 0 at its end. */
static int drain(int fd, struct output *o)
{
    char part[4096];
    ssize_t n = read(fd, part, sizeof part);

    for (ssize_t i = 0; i < n; i++) {
        if (part[i] == '\n' || o->returned) {
            end_line(o, part[i] == '\n');
        }
        o->returned = part[i] == '\r';
        if (o->returned || part[i] == '\n') {
            continue;
        }
        if (o->len + 1 < sizeof o->line) {
            o->line[o->len++] = part[i];
        }
    }
    if (n == 0 && o->len > 0) {
        end_line(o, 1);
    }
    return n > 0 || (n < 0 && errno == EINTR);
}

/* Waits until the process has exited, has been silent for too long, or the server stops. */
static int watch(const struct process *p, pid_t pid, int fd, struct kvs_buf *out, int *ret_status)
{
    uint64_t end = kvs_mono_ns(p->host) + p->silent_ms * 1000000u;
    struct output o = {.p = p, .lines = out};
    int more = 1, rc = 0;

    for (;;) {
        struct pollfd at = {more ? fd : -1, POLLIN, 0};

        if (poll(&at, 1, more ? STEP_MS : 1) > 0) {
            more = drain(fd, &o);
            end = o.progress ? kvs_mono_ns(p->host) + p->silent_ms * 1000000u : end;
            o.progress = 0;
        } else if (waitpid(pid, ret_status, WNOHANG) == pid) {
            return 0;
        }
        rc = *p->stopping ? KVS_ECANCELED : kvs_mono_ns(p->host) >= end ? KVS_ETIMEDOUT : 0;
        if (rc != 0) {
            (void)kill(-pid, SIGKILL);
            (void)waitpid(pid, ret_status, 0);
            return rc;
        }
    }
}

/* Returns the previous line, or the same one if it is the first. */
static const char *line_before(const char *text, const char *at)
{
    while (at > text && at[-1] != '\n') {
        at--;
    }
    at -= at > text;
    while (at > text && at[-1] != '\n') {
        at--;
    }
    return at;
}

/* Finds the message that explains the failure. git prints the cause first and a hint last; messages
 * of ssh precede both. */
static int complain(const struct kvs_buf *out, struct kvs_error *err)
{
    static const char *const WORDS[] = {"fatal: ", "error: ", NULL};
    static const char SSH_FAILED[] = "Could not read from remote repository";
    static const char DUBIOUS[] = "detected dubious ownership";
    const char *said = out->failed || out->ptr == NULL ? "" : out->ptr, *at = NULL, *from;

    for (const char *const *w = WORDS; at == NULL && *w != NULL; w++) {
        at = strstr(said, *w);
        at = at == NULL ? NULL : at + strlen(*w);
    }
    if (at != NULL && strncmp(at, SSH_FAILED, sizeof SSH_FAILED - 1) == 0) {
        at = line_before(said, at);
    }
    if (at == NULL) {
        at = said[0] == '\0' ? "no reason was given" : said;
    }
    if (strncmp(at, DUBIOUS, sizeof DUBIOUS - 1) == 0) {
        from = strchr(at, '\'');
        return kvs_err(err, KVS_EFAILED,
                       "the repository belongs to another user. If that is intended: git config "
                       "--system --add safe.directory %.*s",
                       from == NULL ? 1 : (int)strcspn(from, "\r\n"), from == NULL ? "*" : from);
    }
    return kvs_err(err, KVS_EFAILED, "%.*s", (int)strcspn(at, "\r\n"), at);
}

static int run(const struct process *p, struct kvs_buf *out, struct kvs_error *err)
{
    int ends[2], status = 0, rc;
    char text[32];
    pid_t pid = -1;

    if (pipe2(ends, O_CLOEXEC) != 0) {
        return kvs_err_os(err, errno, "cannot start '%s'", p->argv[0]);
    }
    rc = spawn(p, ends[1], &pid);
    (void)close(ends[1]);
    if (rc != 0) {
        (void)close(ends[0]);
        return rc == ENOENT ? kvs_err(err, KVS_ENOTFOUND, "'%s' is not installed", p->argv[0])
                            : kvs_err_os(err, rc, "cannot start '%s'", p->argv[0]);
    }
    rc = watch(p, pid, ends[0], out, &status);
    (void)close(ends[0]);
    if (rc == KVS_ETIMEDOUT) {
        return kvs_err(err, rc, "'%s' made no progress for %s", p->argv[0],
                       kvs_duration_text(p->silent_ms, text));
    }
    if (rc != 0) {
        return kvs_err(err, rc, "the server is stopping");
    }
    out->len = out->ptr == NULL ? 0 : kvs_secrets_hide(out->ptr, out->len);
    kvs_buf_append(out, "", 1); /* adds the NUL */
    return WIFEXITED(status) && WEXITSTATUS(status) == 0 ? 0 : complain(out, err);
}

int process_run(const struct process *p, struct kvs_buf *out, struct kvs_error *err)
{
    struct kvs_buf own; /* the error needs the output in any case */
    int rc;

    kvs_buf_init(&own, p->host, &config_memory);
    rc = run(p, out == NULL ? &own : out, err);
    kvs_buf_fini(&own);
    return rc;
}
