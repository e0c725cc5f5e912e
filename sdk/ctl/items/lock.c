/* SPDX-License-Identifier: MIT
 *
 * kvsctl lock: runs a command while holding a lock.
 *
 * If renewals fail, the command and all processes started by it are ended before another client can
 * get the lock. But if kvsctl was suspended, the command may still run for a moment when both
 * resume. Therefore each holder receives a number that is greater than all earlier ones, so that
 * the protected resource can refuse an older holder.
 *
 * The command remains in the process group of kvsctl, so that terminals, Ctrl-C and pipes treat
 * both as one. Processes that outlive the command become children of kvsctl, so they can still be
 * found.
 *
 * kvsctl may die without a chance to act. So the command is the child of a second process, the
 * guard, which ends everything below it when kvsctl is gone. If the guard dies, kvsctl does
 * that instead. */
#define _GNU_SOURCE /* ppoll */
#include <dirent.h>
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "frame/ctl.h"

#define TTL_MS      15000u
#define TTL_MIN_MS  1000u
#define GRACE_SHARE 6u   /* a sixth of the time to live passes between SIGTERM and SIGKILL */
#define IDLE_MS     250u /* interval of checks otherwise; timers do not count a suspension */
#define LOOK_MS     100u /* interval of checks while a command is being ended */

/* ---- acquiring the lock ---------------------------------------------------------------------- */

static char *holder_text(struct ctl *ctl)
{
    char host[65] = "";
    json_t *o;
    char *text, *out;

    (void)gethostname(host, sizeof host - 1);
    o = json_pack("{s:s, s:i, s:I}", "host", host, "pid", (int)getpid(), "since",
                  (json_int_t)now_ms());
    text = json_dumps(o, JSON_COMPACT);
    out = textf(ctl, "%s", text == NULL ? "{}" : text);
    free(text);
    json_decref(o);
    return out;
}

/* Describes who holds the lock, such as "web-1, process 4711", as far as the item says. */
static const char *holder_of(struct ctl *ctl, const char *table, struct kvs_slice key)
{
    struct kvs_op op = {.kind = KVS_OP_GET, .key = key};
    struct kvs_result *r = ctl_item(ctl, table, &op);
    json_t *o = r->code != 0 ? NULL : json_loadb(r->item.value.ptr, r->item.value.len, 0, NULL);
    const char *out = !has(o, "host")
                          ? "another program"
                          : textf(ctl, "%s, process %" PRIu64, s_of(o, "host"), u_of(o, "pid"));

    json_decref(o);
    kvs_result_free(r);
    return out;
}

static enum outcome lock_take(struct ctl *ctl, struct kvs_lease **ret_lease)
{
    const char *table = ctl->line.words[0], *name;
    struct kvs_op op = {.key = kvs_slice_str(ctl->line.words[1]),
                        .value = kvs_slice_str(holder_text(ctl)),
                        .content_type = "application/json",
                        .ttl_ms = option_number(ctl, "ttl", TTL_MS)};
    uint64_t wait_ms = option_number(ctl, "wait", UINT64_MAX);
    struct kvs_result *r;
    enum outcome how;

    if (op.ttl_ms < TTL_MIN_MS) {
        return fail(ctl, MISUSED, "--ttl must be at least 1s");
    }
    name = key_text(ctl, op.key);
    how = kvs_lock(ctl->client, table, &op, ret_lease, &r) == 0 ? DONE : outcome_of(r);
    if (how == CONDITION && wait_ms > 0) {
        kvs_result_free(r);
        live(ctl, textf(ctl, "waiting for %s, locked by %s", name, holder_of(ctl, table, op.key)));
        op.wait_ms = wait_ms;
        how = kvs_lock(ctl->client, table, &op, ret_lease, &r) == 0 ? DONE : outcome_of(r);
        live(ctl, "");
    }
    if (how == CONDITION) {
        how = fail(ctl, LATER, "%s is locked by %s", name, holder_of(ctl, table, op.key));
    } else if (how != DONE) {
        how = fail_result(ctl, r);
    }
    kvs_result_free(r);
    return how;
}

/* ---- ending the command ---------------------------------------------------------------------- */

/* Returns a field of /proc/PID/stat after the second, the name, which may contain anything. */
static const char *stat_field(const char *text, int number)
{
    const char *at = strrchr(text, ')');

    for (int n = 2; at != NULL && n < number; n++) {
        at = strchr(at + 1, ' ');
    }
    return at == NULL ? "" : at + 1;
}

/* Returns the parent of a process, or 0 if the process has ended. One whose first thread has left
 * is shown as a zombie, although the others run. */
static pid_t parent_of(pid_t pid)
{
    enum { STATE = 3, PARENT = 4, THREAD_COUNT = 20 };
    char path[32], text[512] = "";
    FILE *f;

    (void)snprintf(path, sizeof path, "/proc/%d/stat", (int)pid);
    f = fopen(path, "re");
    if (f != NULL) {
        text[fread(text, 1, sizeof text - 1, f)] = '\0';
        (void)fclose(f);
    }
    if (*stat_field(text, STATE) == 'Z' && strtol(stat_field(text, THREAD_COUNT), NULL, 10) <= 1) {
        return 0;
    }
    return (pid_t)strtol(stat_field(text, PARENT), NULL, 10);
}

/* Whether a process descends from this one. If an ancestor ends during the walk, its children get
 * another parent, so the walk begins again. */
static int is_descendant(pid_t pid)
{
    pid_t below = pid, at = parent_of(pid);

    while (at > 1 && at != getpid()) {
        pid_t above = parent_of(at);

        if (above == 0 && parent_of(below) != at) {
            at = pid;
            above = parent_of(pid);
        }
        below = at;
        at = above;
    }
    return at == getpid();
}

/* Sends a signal to all descendants of this process, or to those in a process group if `group` is
 * not 0. Returns their number. */
static int signal_all(int signal, pid_t group)
{
    DIR *dir = opendir("/proc");
    const struct dirent *e;
    int count = 0;

    while (dir != NULL && (e = readdir(dir)) != NULL) {
        pid_t pid = (pid_t)strtol(e->d_name, NULL, 10);

        if (pid > 1 && is_descendant(pid) && (group == 0 || getpgid(pid) == group) &&
            kill(pid, signal) == 0) {
            count++;
        }
    }
    if (dir != NULL) {
        (void)closedir(dir);
    }
    return count;
}

/* Ends the processes that signal_all finds: with SIGTERM, and after grace_ms with SIGKILL. */
static void end_all(pid_t group, uint64_t grace_ms)
{
    uint64_t kill_us = mono_us() + grace_ms * 1000;

    (void)signal_all(SIGTERM, group);
    while (signal_all(mono_us() < kill_us ? 0 : SIGKILL, group) > 0) {
        (void)poll(NULL, 0, LOOK_MS / 5);
    }
}

/* ---- the guard ------------------------------------------------------------------------------- */

/* Whether kvsctl has begun to end the command; its SIGTERM also reaches the guard. */
static int is_being_ended(void)
{
    sigset_t pending;

    return sigpending(&pending) == 0 && sigismember(&pending, SIGTERM) == 1;
}

/* Reaps the children that have ended. Returns whether any are left. */
static int reap(pid_t command, int *status)
{
    pid_t ended;
    int one;

    while ((ended = waitpid(-1, &one, WNOHANG)) > 0) {
        *status = ended == command ? one : *status;
    }
    return ended == 0;
}

/* Waits for the command, and for all that it has started if they are being ended. Returns the
 * command's status from wait(2), or -1 if the holder has died before it. */
static int guard_wait(pid_t holder, pid_t command)
{
    sigset_t child;
    int status = -1;

    (void)sigemptyset(&child);
    (void)sigaddset(&child, SIGCHLD);
    while (reap(command, &status) && (status == -1 || is_being_ended()) && getppid() == holder) {
        (void)sigwaitinfo(&child, NULL);
    }
    return status;
}

/* Runs the command, and returns the exit status of the guard. All signals are blocked. */
static enum outcome guard(struct ctl *ctl, pid_t holder, uint64_t grace_ms, const sigset_t *mask)
{
    pid_t group = getpgrp(), command;
    int status;

    (void)prctl(PR_SET_CHILD_SUBREAPER, 1);
    (void)prctl(PR_SET_PDEATHSIG, SIGCHLD);
    if (getppid() != holder) {
        return REFUSED;
    }
    command = command_start(ctl, 2, -1, mask);
    if (command < 0) {
        (void)fail(ctl, REFUSED, "cannot start a process: %s", strerror(errno));
        fail_end(ctl);
        return REFUSED;
    }
    /* The guard must survive SIGKILL for the process group, or for all that are named kvsctl. It
     * leaves the session, too: otherwise the end of the command could orphan the caller's group,
     * and the kernel would send it SIGHUP if one of its processes is paused. */
    (void)setsid();
    (void)prctl(PR_SET_NAME, "kvs-lock-guard");
    status = guard_wait(holder, command);
    if (getppid() == holder && signal_all(0, group) > 0) {
        /* The command has left processes behind, which may be writing its last output. Daemons,
         * which have their own process group, are not its work. */
        (void)poll(NULL, 0, LOOK_MS);
        end_all(group, grace_ms);
    }
    if (getppid() != holder) {
        end_all(0, is_being_ended() ? 0 : grace_ms);
    }
    return command_status(status);
}

/* ---- the command ----------------------------------------------------------------------------- */

struct held {
    struct ctl *ctl;
    struct kvs_lease *lease;
    uint64_t grace_ms;
    /* The time by which the command must end, because the lock is lost or may soon be. 0 while the
     * lock is held. */
    uint64_t kill_us;
    int is_ending; /* SIGTERM was sent */
};

static void on_child(int n)
{
    (void)n; /* the signal only has to interrupt ppoll */
}

static void on_hangup(int n)
{
    (void)n;
    interrupted = 1;
}

/* Ends the command if the lock is or will soon be lost, or the user interrupts: first with SIGTERM,
 * then with SIGKILL. Returns the ms until the next check. */
static uint64_t watch_over(struct held *h)
{
    uint64_t left = kvs_lease_left_ms(h->lease), now = mono_us();
    int in_trouble = left <= h->grace_ms;

    if (in_trouble && h->kill_us == 0) {
        h->kill_us = now + (left > 0 ? left : h->grace_ms) * 1000;
        (void)fail(h->ctl, REFUSED,
                   left == 0 ? "the lock %s was lost: stopping the command"
                             : "no server renewed the lock %s in time: stopping the command",
                   key_text(h->ctl, kvs_slice_str(h->ctl->line.words[1])));
    }
    if ((in_trouble || interrupted) && !h->is_ending) {
        h->is_ending = 1;
        (void)signal_all(SIGTERM, 0);
        if (!in_trouble) { /* a paused process could not end, and would hold the lock for ever */
            (void)signal_all(SIGCONT, 0);
        }
    }
    if (h->kill_us != 0 && now >= h->kill_us) {
        (void)signal_all(SIGKILL, 0);
    }
    if (h->is_ending) {
        return LOOK_MS;
    }
    return left - h->grace_ms < IDLE_MS ? left - h->grace_ms : IDLE_MS;
}

/* Renews the lock until the command has ended. If the command is being stopped, also waits for all
 * processes that it has started, so that none of them outlives the lock. Returns the guard's
 * status from wait(2). */
static int attend(struct held *h, pid_t pid, const sigset_t *mask)
{
    struct pollfd fd = {.fd = kvs_client_fd(h->ctl->client), .events = POLLIN};
    int status = -1;

    for (;;) {
        uint64_t ms = watch_over(h);
        const struct timespec t = {.tv_nsec = (long)ms * 1000000};
        int runs = h->is_ending && signal_all(0, 0) > 0;

        (void)reap(pid, &status);
        if (status != -1 && WIFSIGNALED(status) && !h->is_ending) { /* the guard was killed */
            end_all(0, h->grace_ms);
        }
        if (status != -1 && !runs) {
            return status;
        }
        (void)ppoll(&fd, 1, &t, mask);
        (void)kvs_client_process(h->ctl->client);
    }
}

static void catch_signals(void)
{
    struct sigaction hangup;

    (void)sigaction(SIGCHLD, &(struct sigaction){.sa_handler = on_child}, NULL);
    (void)signal(SIGINT, SIG_IGN); /* the command gets Ctrl-C too */
    if (sigaction(SIGHUP, NULL, &hangup) == 0 && hangup.sa_handler != SIG_IGN) { /* not nohup */
        (void)sigaction(SIGHUP, &(struct sigaction){.sa_handler = on_hangup}, NULL);
    }
}

static enum outcome run_locked(struct held *h)
{
    pid_t holder = getpid(), pid;
    sigset_t blocked, mask;
    int status;

    catch_signals();
    (void)prctl(PR_SET_CHILD_SUBREAPER, 1);
    (void)setenv("KVS_LOCK_VERSION", kvs_lease_fence(h->lease), 1);
    (void)sigfillset(&blocked);
    (void)sigprocmask(SIG_BLOCK, &blocked, &mask);
    (void)fflush(NULL);
    pid = fork();
    if (pid == 0) {
        _exit((int)guard(h->ctl, holder, h->grace_ms, &mask));
    }
    blocked = mask;
    (void)sigaddset(&blocked, SIGCHLD);
    (void)sigprocmask(SIG_SETMASK, &blocked, NULL);
    if (pid < 0) {
        return fail(h->ctl, REFUSED, "cannot start a process: %s", strerror(errno));
    }
    status = attend(h, pid, &mask);
    return h->kill_us != 0 ? REFUSED : command_status(status);
}

static enum outcome lock_run(struct ctl *ctl)
{
    struct held h = {.ctl = ctl, .grace_ms = option_number(ctl, "ttl", TTL_MS) / GRACE_SHARE};
    enum outcome how = lock_take(ctl, &h.lease);

    if (how == DONE) {
        catch_interrupt();
        how = run_locked(&h);
        (void)kvs_unlock(h.lease);
    }
    return how;
}

static const struct option_row OPTIONS[] = {
    {"ttl", "15s", "time until release if this process dies; default: 15s", OPTION_DURATION},
    {"wait", "1m", "how long to wait for the lock; default: forever", OPTION_DURATION},
    {NULL, NULL, NULL, 0},
};

const struct command LOCK_COMMANDS[] = {
    {"lock", NULL, "TABLE KEY COMMAND..", "run a command while holding a lock", OPTIONS,
     "kvsctl lock jobs nightly -- ./backup.sh --full\n"
     "kvsctl lock jobs nightly --wait 0s -- ./backup.sh",
     lock_run, 0, NULL},
    {.noun = NULL},
};
