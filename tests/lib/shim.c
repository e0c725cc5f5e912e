/* SPDX-License-Identifier: MIT
 *
 * A library to preload. While the process runs, it can simulate a disk that fails, is full or is
 * slow, a clock that jumps, and a name service that does not answer.
 *
 *   LD_PRELOAD=shim.so KVS_SHIM=FILE kvsd ..
 *
 * FILE must exist before the process starts. It has 21 bytes, which may be overwritten in place at
 * any time:
 *   0       - or f: fsync and fdatasync fail with EIO
 *   1       - or e: pwrite, pwritev and fallocate fail with ENOSPC
 *   2..7    delay of each fsync, fdatasync and io_submit in milliseconds, six digits
 *   8..19   seconds added to CLOCK_REALTIME, a sign and eleven digits
 *   20      - or n: no name can be resolved; this byte may be missing
 * The name at-127.0.0.1 resolves to 127.0.0.1, and both-127.0.0.1-127.0.0.2-x.test to both
 * addresses in this order. Without KVS_SHIM nothing else changes.
 *
 * With KVS_SHIM_UNREADABLE=OFFSET:PATH, reads that include this byte of this file fail with EIO,
 * under whatever name the file is opened. */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <netdb.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define COMMAND_SIZE 20u /* minimum size */
#define EXPORT       __attribute__((visibility("default")))

static const volatile char *command; /* mapped file; NULL: none */

__attribute__((constructor)) static void begin(void)
{
    const char *path = getenv("KVS_SHIM");
    int fd = path == NULL ? -1 : open(path, O_RDONLY | O_CLOEXEC);
    void *at;

    if (fd < 0) {
        return;
    }
    if (lseek(fd, 0, SEEK_END) >= (off_t)COMMAND_SIZE) {
        at = mmap(NULL, COMMAND_SIZE, PROT_READ, MAP_SHARED, fd, 0);
        command = at == MAP_FAILED ? NULL : at;
    }
    (void)close(fd);
}

static struct stat unreadable;
static off_t unreadable_at = -1;

/* The file stays open, so that no other one gets its inode. */
__attribute__((constructor)) static void begin_unreadable(void)
{
    const char *text = getenv("KVS_SHIM_UNREADABLE");
    char *colon = NULL;
    off_t at = text == NULL ? -1 : strtol(text, &colon, 10);
    int fd = at < 0 || *colon != ':' ? -1 : open(colon + 1, O_RDONLY | O_CLOEXEC);

    unreadable_at = fd >= 0 && fstat(fd, &unreadable) == 0 ? at : -1;
}

static void look_up(const char *name, _Atomic(void *) *found, void *ret_function, size_t size)
{
    void *at = *found;

    if (at == NULL && (*found = at = dlsym(RTLD_NEXT, name)) == NULL) {
        abort();
    }
    memcpy(ret_function, &at, size);
}

/* Sets `next` to the function that the calling one replaces. It is looked up once: allocators and
 * locks come here, also from within dlerror, whose state a further dlsym would free. */
#define ORIGINAL(next)                                                                             \
    do {                                                                                           \
        static _Atomic(void *) found;                                                              \
        look_up(__func__, &found, &(next), sizeof(next));                                          \
    } while (0)

static long number(size_t from, size_t until)
{
    long n = 0;

    for (size_t i = from; i < until; i++) {
        char c = command[i];

        n = c >= '0' && c <= '9' ? n * 10 + (c - '0') : n;
    }
    return command[from] == '-' ? -n : n;
}

static long delay_ms(void)
{
    return command == NULL ? 0 : number(2, 8);
}

/* Looks at the delay again and again, so that a disk is fast as soon as the fault ends. */
static void wait_for_disk(void)
{
    static const struct timespec STEP = {.tv_nsec = 1000000};
    struct timespec began, now;

    (void)clock_gettime(CLOCK_MONOTONIC, &began);
    now = began;
    while ((now.tv_sec - began.tv_sec) * 1000 + (now.tv_nsec - began.tv_nsec) / 1000000 <
           delay_ms()) {
        (void)nanosleep(&STEP, NULL);
        (void)clock_gettime(CLOCK_MONOTONIC, &now);
    }
}

static int sync_fails(void)
{
    wait_for_disk();
    errno = EIO;
    return command != NULL && command[0] == 'f';
}

static int disk_full(void)
{
    errno = ENOSPC;
    return command != NULL && command[1] == 'e';
}

EXPORT int fsync(int fd)
{
    int (*next)(int);

    ORIGINAL(next);
    return sync_fails() ? -1 : next(fd);
}

EXPORT int fdatasync(int fd)
{
    int (*next)(int);

    ORIGINAL(next);
    return sync_fails() ? -1 : next(fd);
}

/* The Raft library writes its log with io_submit, which has no wrapper in the C library. Told that
 * a write would block, it repeats it on a thread of its own. The kernel reads only the arguments
 * that a call has, so all six are passed on. */
EXPORT __attribute__((no_sanitize("address"))) long syscall(long which, ...)
{
    long (*next)(long, ...), a[6];
    va_list args;

    va_start(args, which);
    for (size_t i = 0; i < 6; i++) {
        a[i] = va_arg(args, long);
    }
    va_end(args);
    if (which == SYS_io_submit && delay_ms() > 0) {
        if (((*(struct iocb **)a[2])->aio_rw_flags & RWF_NOWAIT) != 0) {
            errno = EAGAIN;
            return -1;
        }
        wait_for_disk();
    }
    ORIGINAL(next);
    return next(which, a[0], a[1], a[2], a[3], a[4], a[5]);
}

/* An offset of -1 is the position of the file. */
static int read_fails(int fd, off_t offset, size_t len)
{
    struct stat st;

    if (unreadable_at < 0 || fstat(fd, &st) != 0 || st.st_ino != unreadable.st_ino ||
        st.st_dev != unreadable.st_dev || st.st_size <= unreadable_at) {
        return 0;
    }
    offset = offset < 0 ? lseek(fd, 0, SEEK_CUR) : offset;
    errno = EIO;
    return offset <= unreadable_at && (size_t)(unreadable_at - offset) < len;
}

EXPORT ssize_t read(int fd, void *buf, size_t len)
{
    return read_fails(fd, -1, len) ? -1 : syscall(SYS_read, fd, buf, len);
}

EXPORT ssize_t pread(int fd, void *buf, size_t len, off_t offset)
{
    ssize_t (*next)(int, void *, size_t, off_t);

    ORIGINAL(next);
    return read_fails(fd, offset, len) ? -1 : next(fd, buf, len, offset);
}

EXPORT ssize_t pwrite(int fd, const void *bytes, size_t len, off_t offset)
{
    ssize_t (*next)(int, const void *, size_t, off_t);

    ORIGINAL(next);
    return disk_full() ? -1 : next(fd, bytes, len, offset);
}

EXPORT ssize_t pwritev(int fd, const struct iovec *iov, int count, off_t offset)
{
    ssize_t (*next)(int, const struct iovec *, int, off_t);

    ORIGINAL(next);
    return disk_full() ? -1 : next(fd, iov, count, offset);
}

EXPORT int fallocate(int fd, int mode, off_t offset, off_t len)
{
    int (*next)(int, int, off_t, off_t);

    ORIGINAL(next);
    return disk_full() ? -1 : next(fd, mode, offset, len);
}

EXPORT int clock_gettime(clockid_t id, struct timespec *t)
{
    int (*next)(clockid_t, struct timespec *);
    int rc;

    ORIGINAL(next);
    rc = next(id, t);
    if (rc == 0 && command != NULL && id == CLOCK_REALTIME) {
        t->tv_sec += number(8, 20);
    }
    return rc;
}

EXPORT int getaddrinfo(const char *node, const char *service, const struct addrinfo *hints,
                       struct addrinfo **list)
{
    int (*next)(const char *, const char *, const struct addrinfo *, struct addrinfo **);
    char first[16], second[16];

    ORIGINAL(next);
    if (command != NULL && command[20] == 'n') {
        return EAI_AGAIN;
    }
    if (node != NULL && sscanf(node, "both-%15[0-9.]-%15[0-9.]", first, second) == 2) {
        int rc = next(first, service, hints, list);

        while (rc == 0 && *list != NULL) {
            list = &(*list)->ai_next;
        }
        return rc != 0 ? rc : next(second, service, hints, list);
    }
    return next(node != NULL && strncmp(node, "at-", 3) == 0 ? node + 3 : node, service, hints,
                list);
}
