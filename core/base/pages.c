/* SPDX-License-Identifier: MIT
 *
 * Tells jemalloc when to return freed pages; see pages.h. */
#include "base/pages.h"

#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/groups.h"

#define SPARE_PART  8u   /* of the container is not used for kept pages */
#define URGENT_PART 32u  /* with only this much left, an allocation waits for them to be returned */
#define STEP_PART   128u /* and this much may be allocated by a thread between two checks */
#define STEP_MIN    (1u << 20)
#define HEAD_START  (16u << 20)  /* may be allocated before the purger runs */
#define ALL_ARENAS  "arena.4096" /* MALLCTL_ARENAS_ALL */

static _Atomic uint64_t container_bytes, expected_bytes; /* 0 without a limit */
static _Atomic uint32_t is_keeping;

/* Returning pages takes a system call for each run of them: up to 0.3 s for a GiB. */
static struct {
    pthread_once_t once;
    sem_t wanted;
    _Atomic uint32_t is_wanted;
} purger = {.once = PTHREAD_ONCE_INIT};

/* NULL without jemalloc, as under a sanitizer. */
int mallctl(const char *name, void *old, size_t *old_size, void *value, size_t size)
    __attribute__((weak));

int kvs__pages_limit_changed(void)
{
    uint64_t limit = kvs__groups_memory(OWN_GROUPS, GROUPS_ROOT);

    return atomic_exchange_explicit(&container_bytes, limit, memory_order_relaxed) != limit;
}

void kvs__pages_expect(uint64_t bytes)
{
    atomic_store_explicit(&expected_bytes, bytes, memory_order_relaxed);
}

static uint64_t limit_now(void)
{
    uint64_t container = atomic_load_explicit(&container_bytes, memory_order_relaxed);
    uint64_t expected = atomic_load_explicit(&expected_bytes, memory_order_relaxed);

    return expected != 0 && (container == 0 || expected < container) ? expected : container;
}

void kvs__pages_keep(void)
{
    const char *chosen = getenv("MALLOC_CONF");
    ssize_t delay_ms = 1000;
    unsigned count = 0;
    size_t size = sizeof count;
    char name[48];

    if (mallctl == NULL || (chosen != NULL && strstr(chosen, "dirty_decay_ms") != NULL)) {
        return;
    }
    atomic_store_explicit(&is_keeping, 1, memory_order_relaxed);
    (void)mallctl("arenas.dirty_decay_ms", NULL, NULL, &delay_ms, sizeof delay_ms); /* new ones */
    (void)mallctl("opt.narenas", &count, &size, NULL, 0);
    for (unsigned i = 0; i < count; i++) {
        (void)snprintf(name, sizeof name, "arena.%u.dirty_decay_ms", i);
        (void)mallctl(name, NULL, NULL, &delay_ms, sizeof delay_ms);
    }
}

static void purge(void)
{
    (void)mallctl(ALL_ARENAS ".purge", NULL, NULL, NULL, 0);
}

static void *purger_main(void *unused)
{
    (void)unused;
    for (;;) {
        if (sem_wait(&purger.wanted) == 0) {
            atomic_store(&purger.is_wanted, 0);
            purge();
        }
    }
    return NULL;
}

/* If this fails, pages are still returned when that is urgent. */
static void purger_start(void)
{
    pthread_t thread;

    if (sem_init(&purger.wanted, 0, 0) == 0 &&
        pthread_create(&thread, NULL, purger_main, NULL) == 0) {
        (void)pthread_detach(thread);
    }
}

static void purger_wake(void)
{
    if (atomic_exchange(&purger.is_wanted, 1) == 0) {
        (void)pthread_once(&purger.once, purger_start);
        (void)sem_post(&purger.wanted);
    }
}

int64_t kvs__pages_make_room(uint64_t coming)
{
    uint64_t limit = limit_now();

    if (limit != 0 && atomic_load_explicit(&is_keeping, memory_order_relaxed)) {
        uint64_t needed = kvs__pages_resident() + coming,
                 left = needed < limit ? limit - needed : 0;

        if (left < limit / SPARE_PART && left < limit / URGENT_PART + HEAD_START) {
            purge(); /* a pause is better than being killed */
        } else if (left < limit / SPARE_PART + HEAD_START) {
            purger_wake();
        }
    }
    return limit / STEP_PART > STEP_MIN ? (int64_t)(limit / STEP_PART) : STEP_MIN;
}

uint64_t kvs__pages_resident(void)
{
    FILE *f = fopen("/proc/self/statm", "re");
    char text[128], *second;
    uint64_t pages = 0;

    if (f == NULL) {
        return 0;
    }
    if (fgets(text, sizeof text, f) != NULL && (second = strchr(text, ' ')) != NULL) {
        pages = strtoull(second, NULL, 10);
    }
    (void)fclose(f);
    return pages * (uint64_t)sysconf(_SC_PAGESIZE);
}
