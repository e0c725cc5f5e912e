/* SPDX-License-Identifier: MIT
 *
 * Memory, time and signals of this program. */
#define _GNU_SOURCE /* O_TMPFILE, memfd_create */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "frame/ctl.h"

volatile int interrupted;

static void on_signal(int n)
{
    (void)n;
    interrupted = 1;
}

void catch_interrupt(void)
{
    struct sigaction act = {.sa_handler = on_signal, .sa_flags = (int)SA_RESETHAND}, hangup;

    (void)sigaction(SIGINT, &act, NULL); /* the second signal ends the program immediately */
    (void)sigaction(SIGTERM, &act, NULL);
    if (sigaction(SIGHUP, NULL, &hangup) == 0 && hangup.sa_handler != SIG_IGN) { /* not nohup */
        act.sa_flags = 0; /* a terminal that closes sends it twice */
        (void)sigaction(SIGHUP, &act, NULL);
    }
}

void end_if_unread(int fd)
{
    struct pollfd out = {.fd = fd};

    if (poll(&out, 1, 0) == 1 && (out.revents & POLLERR) != 0) {
        (void)signal(SIGPIPE, SIG_DFL);
        (void)raise(SIGPIPE);
    }
}

int temporary_try(void)
{
    const char *folder = getenv("TMPDIR");
    const int flags = O_TMPFILE | O_RDWR | O_CLOEXEC;
    int fd = open(folder == NULL ? "/var/tmp" : folder, flags, 0600); /* /tmp may be memory */

    return fd < 0 && folder == NULL ? open("/tmp", flags, 0600) : fd;
}

int temporary_open(void)
{
    int fd = temporary_try();

    fd = fd >= 0 ? fd : memfd_create("kvsctl", MFD_CLOEXEC); /* containers may be read-only */
    need_memory(fd >= 0);
    return fd;
}

/* ---- commands of users ----------------------------------------------------------------------- */

pid_t command_start(struct ctl *ctl, size_t first, int in, const sigset_t *mask)
{
    const char *const *words = &ctl->line.words[first];
    pid_t parent = getpid(), pid;

    (void)fflush(NULL);
    pid = fork();
    if (pid != 0) {
        return pid;
    }
    (void)prctl(PR_SET_PDEATHSIG, SIGTERM);
    if (mask != NULL) {
        (void)sigprocmask(SIG_SETMASK, mask, NULL);
    }
    (void)signal(SIGINT, SIG_DFL);
    (void)signal(SIGPIPE, SIG_DFL);
    if (getppid() == parent && (in < 0 || dup2(in, STDIN_FILENO) >= 0)) {
        (void)execvp(words[0], (char *const *)(uintptr_t)words);
        (void)fail(ctl, MISUSED, "%s cannot be run: %s", words[0], strerror(errno));
        fail_end(ctl);
    }
    _exit(127);
}

enum outcome command_status(int status)
{
    return (enum outcome)(WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status));
}

/* ---- memory ---------------------------------------------------------------------------------- */

const struct kvs_mem_tag ctl_memory = {"ctl"};

_Noreturn void out_of_memory(void)
{
    (void)fputs("kvsctl: out of memory\n", stderr);
    exit(REFUSED);
}

static void *heap_realloc(void *ctx, const struct kvs_mem_tag *tag, void *ptr, size_t old_size,
                          size_t new_size)
{
    void *p = realloc(ptr, new_size);

    (void)ctx;
    (void)tag;
    (void)old_size;
    need_memory(p != NULL);
    return p;
}

static void *heap_alloc(void *ctx, const struct kvs_mem_tag *tag, size_t size)
{
    return heap_realloc(ctx, tag, NULL, 0, size);
}

static void heap_free(void *ctx, const struct kvs_mem_tag *tag, void *ptr, size_t size)
{
    (void)ctx;
    (void)tag;
    (void)size;
    free(ptr);
}

static uint64_t heap_now_ms(void *ctx)
{
    (void)ctx;
    return now_ms();
}

static int64_t clock_zero_ms = KVS_CLOCK_OWN;

const struct kvs_host ctl_heap = {
    .size = sizeof(struct kvs_host),
    .alloc = heap_alloc,
    .realloc = heap_realloc,
    .free = heap_free,
    .now_ms = heap_now_ms,
    .clock_zero_ms = &clock_zero_ms,
};

char *textv(struct ctl *ctl, const char *fmt, va_list args)
{
    va_list again;
    char *p;
    int len;

    va_copy(again, args);
    len = vsnprintf(NULL, 0, fmt, again);
    va_end(again);
    p = kvs_arena_alloc(&ctl->arena, (size_t)(len < 0 ? 0 : len) + 1);
    *p = '\0';
    (void)vsnprintf(p, (size_t)(len < 0 ? 0 : len) + 1, fmt, args);
    return p;
}

char *textf(struct ctl *ctl, const char *fmt, ...)
{
    va_list args;
    char *p;

    va_start(args, fmt);
    p = textv(ctl, fmt, args);
    va_end(args);
    return p;
}

/* ---- time ------------------------------------------------------------------------------------ */

uint64_t now_ms(void)
{
    struct timespec t;

    (void)clock_gettime(CLOCK_REALTIME, &t);
    return (uint64_t)t.tv_sec * 1000u + (uint64_t)t.tv_nsec / 1000000u;
}

uint64_t mono_us(void)
{
    struct timespec t;

    (void)clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000000u + (uint64_t)t.tv_nsec / 1000u;
}
