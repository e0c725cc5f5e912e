/* SPDX-License-Identifier: MIT
 *
 * Joins resident pages into huge ones; see huge.h. */
#define _GNU_SOURCE /* madvise, mincore */
#include "base/huge.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include "base/pages.h"
#include "kvs/host.h"

#ifndef MADV_COLLAPSE /* the C library of Debian 12 lacks it */
#define MADV_COLLAPSE 25
#endif

#define SETTINGS     "/sys/kernel/mm/transparent_hugepage/"
#define HUGE_SIZE    (2u << 20)
#define PAGE_COUNT   (HUGE_SIZE / KVS_PAGE_SIZE)
#define MISSING_MAX  4u           /* pages of a huge one, which joining makes resident */
#define RUN_SIZE_MAX (64u << 20)  /* for one system call, each of which interrupts all processors */
#define LARGE_SIZE   (256u << 20) /* less memory gains little */
#define CHANGE_SIZE  (16u << 20)
#define REST_FACTOR  20u /* after a pass, the thread rests for so many times its processor time */

static struct {
    _Atomic uint32_t is_running;
    _Atomic uint64_t rests_until_ns;
    /* For the main thread: at the beginning of the last pass. `resident` is 0 before the first. */
    uint64_t resident, fault_count;
} passes;

static int file_has(const char *path, const char *text)
{
    FILE *f = fopen(path, "re");
    char line[128];
    int has;

    if (f == NULL) {
        return 0;
    }
    has = fgets(line, sizeof line, f) != NULL && strstr(line, text) != NULL;
    (void)fclose(f);
    return has;
}

/* MADV_COLLAPSE would ignore an administrator's "never". With "always", the system does it all. */
static int system_allows(void)
{
    return sysconf(_SC_PAGESIZE) == KVS_PAGE_SIZE && file_has(SETTINGS "enabled", "[madvise]") &&
           file_has(SETTINGS "hpage_pmd_size", "2097152");
}

static void *address_of(uintptr_t at)
{
    return (void *)at; /* NOLINT(performance-no-int-to-ptr) */
}

/* Returns whether this part should be a huge page. If it has been one, and some of it was returned,
 * the system would keep all of it until memory is scarce. Advice about one page makes it split. */
static int part_review(uintptr_t at)
{
    unsigned char is_resident[PAGE_COUNT];
    uint32_t count = 0, last = 0;

    if (mincore(address_of(at), HUGE_SIZE, is_resident) != 0) {
        return 0;
    }
    for (uint32_t i = 0; i < PAGE_COUNT; i++) {
        count += is_resident[i] & 1u;
        last = (is_resident[i] & 1u) != 0 ? i : last;
    }
    if (count > 0 && count + MISSING_MAX < PAGE_COUNT) {
        (void)madvise(address_of(at + (uintptr_t)last * KVS_PAGE_SIZE), KVS_PAGE_SIZE, MADV_COLD);
    }
    return count + MISSING_MAX >= PAGE_COUNT;
}

/* A failure does no harm: the system has no free huge page now, or the mapping has gone. */
static void run_join(uintptr_t from, uintptr_t to)
{
    if (from < to) {
        (void)madvise(address_of(from), to - from, MADV_COLLAPSE);
    }
}

static void mapping_review(uintptr_t begin, uintptr_t end)
{
    uintptr_t at = (begin + HUGE_SIZE - 1) / HUGE_SIZE * HUGE_SIZE, run = at;

    for (; at + HUGE_SIZE <= end; at += HUGE_SIZE) {
        if (!part_review(at)) {
            run_join(run, at);
            run = at + HUGE_SIZE;
        } else if (at - run >= RUN_SIZE_MAX) {
            run_join(run, at);
            run = at;
        }
    }
    run_join(run, at);
}

/* The allocator's mappings are private and writable, and belong to no file. */
static void line_review(const char *line)
{
    static const char ANONYMOUS[] = " rw-p 00000000 00:00 0 ";
    char *rest;
    uintptr_t begin = strtoull(line, &rest, 16);
    uintptr_t end = *rest == '-' ? strtoull(rest + 1, &rest, 16) : 0;

    if (strncmp(rest, ANONYMOUS, strlen(ANONYMOUS)) == 0) {
        mapping_review(begin, end);
    }
}

static uint64_t clock_ns(clockid_t clock)
{
    struct timespec t = {0};

    (void)clock_gettime(clock, &t);
    return (uint64_t)t.tv_sec * 1000000000u + (uint64_t)t.tv_nsec;
}

static void *pass_main(void *unused)
{
    FILE *maps = system_allows() ? fopen("/proc/self/maps", "re") : NULL;
    char line[512];

    (void)unused;
    while (maps != NULL && fgets(line, sizeof line, maps) != NULL) {
        line_review(line);
    }
    if (maps != NULL) {
        (void)fclose(maps);
    }
    atomic_store(&passes.rests_until_ns,
                 clock_ns(CLOCK_MONOTONIC) + REST_FACTOR * clock_ns(CLOCK_THREAD_CPUTIME_ID));
    atomic_store(&passes.is_running, 0);
    return NULL;
}

static uint64_t fault_count(void)
{
    struct rusage usage;

    return getrusage(RUSAGE_SELF, &usage) == 0 ? (uint64_t)usage.ru_minflt : 0;
}

void kvs__huge_pulse(void)
{
    uint64_t faults = fault_count(), resident;
    int has_grown = (faults - passes.fault_count) * KVS_PAGE_SIZE >= CHANGE_SIZE;
    pthread_t thread;

    if ((!has_grown && passes.resident == 0) || atomic_load(&passes.is_running) ||
        clock_ns(CLOCK_MONOTONIC) < atomic_load(&passes.rests_until_ns)) {
        return;
    }
    resident = kvs__pages_resident();
    if (resident + CHANGE_SIZE > passes.resident && !has_grown) {
        return;
    }
    passes.fault_count = faults;
    if (resident < LARGE_SIZE && passes.resident == 0) {
        return;
    }
    passes.resident = resident;
    atomic_store(&passes.is_running, 1);
    if (pthread_create(&thread, NULL, pass_main, NULL) != 0) {
        atomic_store(&passes.is_running, 0);
        return;
    }
    (void)pthread_detach(thread);
}
