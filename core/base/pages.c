/* SPDX-License-Identifier: MIT
 *
 * Tells jemalloc when to return freed pages; see pages.h. */
#include "base/pages.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/groups.h"

#define SPARE_PART 8u   /* of the container is never used for kept pages */
#define STEP_PART  128u /* and this much may be allocated by a thread between two checks */
#define STEP_MIN   (1u << 20)
#define ALL_ARENAS "arena.4096" /* MALLCTL_ARENAS_ALL */

static _Atomic uint64_t container_bytes; /* 0 without a limit, and while no pages are kept */

/* NULL without jemalloc, as under a sanitizer. */
int mallctl(const char *name, void *old, size_t *old_size, void *value, size_t size)
    __attribute__((weak));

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
    atomic_store_explicit(&container_bytes, kvs__groups_memory(OWN_GROUPS, GROUPS_ROOT),
                          memory_order_relaxed);
    (void)mallctl("arenas.dirty_decay_ms", NULL, NULL, &delay_ms, sizeof delay_ms); /* new ones */
    (void)mallctl("opt.narenas", &count, &size, NULL, 0);
    for (unsigned i = 0; i < count; i++) {
        (void)snprintf(name, sizeof name, "arena.%u.dirty_decay_ms", i);
        (void)mallctl(name, NULL, NULL, &delay_ms, sizeof delay_ms);
    }
}

int64_t kvs__pages_make_room(uint64_t coming)
{
    uint64_t limit = atomic_load_explicit(&container_bytes, memory_order_relaxed);

    if (limit != 0 && kvs__pages_resident() + coming > limit - limit / SPARE_PART) {
        (void)mallctl(ALL_ARENAS ".purge", NULL, NULL, NULL, 0);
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
