/* SPDX-License-Identifier: MIT
 *
 * In each program with ThreadSanitizer. libuv closes files with syscall(SYS_close), which the
 * sanitizer does not see: it would take the next file with that number for the former, and report a
 * race between their threads. This syscall() precedes that of the C library, and calls close().
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* syscall, RTLD_NEXT */
#endif
#include <dlfcn.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

__attribute__((visibility("default"))) long syscall(long which, ...)
{
    static _Atomic(void *) found; /* relaxed: an order between the callers would hide races */
    void *at = atomic_load_explicit(&found, memory_order_relaxed);
    long (*next)(long, ...), a[6]; /* the kernel reads only the arguments that a call has */
    va_list args;

    va_start(args, which);
    for (size_t i = 0; i < 6; i++) {
        a[i] = va_arg(args, long);
    }
    va_end(args);
    if (which == SYS_close) {
        return close((int)a[0]);
    }
    if (at == NULL) {
        at = dlsym(RTLD_NEXT, "syscall");
        atomic_store_explicit(&found, at, memory_order_relaxed);
    }
    memcpy(&next, &at, sizeof next);
    return next(which, a[0], a[1], a[2], a[3], a[4], a[5]);
}
