/* SPDX-License-Identifier: MIT
 *
 * Judges the settings with files that this process has not loaded; see candidate.h.
 *
 * A process cannot load a plugin a second time, a damaged file could crash it, and an upgrade
 * replaces kvsd as well. So it runs the kvsd that a restart would run, with --check. */
#define _GNU_SOURCE /* memfd_create, environ */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "host/candidate.h"
#include "sched/sched.h"

#define LOOK_MS     10u
#define PATIENCE_MS 10000u
#define SAID_SIZE   8192u
#define REST_FACTOR 20u /* a slow check is repeated only after so many times its duration */

/* Returns 0 or an errno. */
static int check_start(const struct kvs__run_args *args, struct kvs__conf *c, int errors,
                       pid_t *ret_pid)
{
    const char **words = kvs__conf_alloc(c, (2 * (size_t)args->set_count + 7) * sizeof *words);
    posix_spawn_file_actions_t files;
    size_t n = 0;
    int e;

    words[n++] = kvs__loader_program();
    words[n++] = "-c";
    words[n++] = args->conf_path;
    for (uint32_t i = 0; i < args->set_count; i++) {
        words[n++] = "--set";
        words[n++] = args->sets[i];
    }
    if (kvs__served_now() != NULL && kvs__served_now()->cache) { /* the cache will do */
        words[n++] = "--set";
        words[n++] = "config_server.timeout=1s";
    }
    words[n] = "--check";
    (void)posix_spawn_file_actions_init(&files);
    e = posix_spawn_file_actions_adddup2(&files, errors, STDERR_FILENO);
    e = e != 0 ? e : posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null", O_RDWR, 0);
    e = e != 0 ? e : posix_spawn_file_actions_adddup2(&files, STDIN_FILENO, STDOUT_FILENO);
    e = e != 0 ? e : posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO + 1);
    /* This casts const away, which is safe because the words are only read. */
    e = e != 0 ? e
               : posix_spawn(ret_pid, words[0], &files, NULL, (char *const *)(uintptr_t)words,
                             environ);
    (void)posix_spawn_file_actions_destroy(&files);
    return e;
}

/* Returns 0 or an errno. */
static int check_await(pid_t pid, int *ret_status)
{
    for (uint32_t ms = 0; ms < PATIENCE_MS; ms += LOOK_MS) {
        pid_t ended = waitpid(pid, ret_status, WNOHANG);

        if (ended != 0) {
            return ended < 0 ? errno : 0;
        }
        (void)nanosleep(&(struct timespec){0, LOOK_MS * 1000000L}, NULL);
    }
    (void)kill(pid, SIGKILL);
    (void)waitpid(pid, NULL, 0);
    return ETIMEDOUT;
}

/* Copies the first line with this mark, without the mark. Returns 0 if there is none. */
static int why_take(struct kvs__candidate *k, const char *said, const char *mark)
{
    const char *at = strstr(said, mark), *begin = at, *rest;

    if (at == NULL) {
        return 0;
    }
    while (begin > said && begin[-1] != '\n') {
        begin--;
    }
    rest = at + strlen(mark);
    (void)snprintf(k->why, sizeof k->why, "%.*s: %.*s", (int)(at - begin), begin,
                   (int)strcspn(rest, "\n"), rest);
    return 1;
}

static void verdict_take(struct kvs__candidate *k, const char *replaced, int status,
                         const char *said)
{
    if (WIFSIGNALED(status)) {
        k->verdict = KVS_VERDICT_REFUSED;
        (void)snprintf(k->why, sizeof k->why, "'%.200s' was replaced, and kvsd --check crashes: %s",
                       replaced, strsignal(WTERMSIG(status)));
    } else if (WEXITSTATUS(status) != 0) {
        k->verdict =
            strstr(said, "but could not serve") != NULL ? KVS_VERDICT_UNFIT : KVS_VERDICT_REFUSED;
        if (!why_take(k, said, ": error: ")) {
            (void)snprintf(k->why, sizeof k->why,
                           "'%.150s' was replaced, and kvsd --check fails: %.*s", replaced,
                           (int)strcspn(said, "\n"), said);
        }
    } else {
        k->verdict = why_take(k, said, ": warning: ") ? KVS_VERDICT_DOUBTFUL : KVS_VERDICT_FINE;
    }
}

static void check_run(const struct kvs__run_args *args, struct kvs__candidate *k,
                      const char *replaced)
{
    int errors = memfd_create("kvsd-check", MFD_CLOEXEC), status = 0, e;
    char said[SAID_SIZE] = "";
    pid_t pid = 0;

    e = errors < 0 ? errno : check_start(args, k->c, errors, &pid);
    e = e != 0 ? e : check_await(pid, &status);
    if (e == 0 && pread(errors, said, sizeof said - 1, 0) < 0) {
        e = errno;
    }
    if (e == 0) {
        verdict_take(k, replaced, status, said);
    } else if (kvs__conf_errors(k->c) == 0) {
        k->verdict = e == ENOEXEC || e == EACCES ? KVS_VERDICT_REFUSED : KVS_VERDICT_DOUBTFUL;
        (void)snprintf(k->why, sizeof k->why,
                       "'%.200s' was replaced, and kvsd --check cannot be run: %s", replaced,
                       strerror(e));
    }
    if (errors >= 0) {
        (void)close(errors);
    }
}

void kvs__recheck(const struct kvs__run_args *args, struct kvs__candidate *k, int has_news)
{
    static struct {
        enum kvs_verdict verdict;
        char why[KVS__WHY_SIZE];
        uint64_t until_ns;
    } last;
    const char *replaced = kvs__loader_replaced();
    uint64_t begin_ns = kvs__mono_ns();

    /* Some objections are known only to the server that runs. */
    if (replaced == NULL || (kvs__conf_errors(k->c) == 0 && k->verdict > KVS_VERDICT_DOUBTFUL)) {
        last.until_ns = 0;
        return;
    }
    if (!has_news && begin_ns < last.until_ns) {
        k->verdict = last.verdict;
        memcpy(k->why, last.why, sizeof k->why);
        return;
    }
    check_run(args, k, replaced);
    last.verdict = k->verdict;
    memcpy(last.why, k->why, sizeof last.why);
    last.until_ns = begin_ns + REST_FACTOR * (kvs__mono_ns() - begin_ns);
}
