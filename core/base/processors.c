/* SPDX-License-Identifier: MIT
 *
 * Counts the processors that this process can use; see processors.h. */
#define _GNU_SOURCE /* sched_getaffinity */
#include "base/processors.h"

#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/groups.h"
#include "kvs/support.h"

uint32_t kvs__processors(void)
{
    uint32_t quota = kvs__groups_processors(OWN_GROUPS, GROUPS_ROOT);
    cpu_set_t allowed;
    long n = sched_getaffinity(0, sizeof allowed, &allowed) == 0
                 ? CPU_COUNT(&allowed)
                 /* sched_getaffinity fails if the machine has more processors than a cpu_set_t can
                  * hold */
                 : sysconf(_SC_NPROCESSORS_ONLN);

    n = n < (long)quota ? n : (long)quota;
    return n < 1 ? 1 : (uint32_t)n;
}

/* Parses "3 user nice system idle iowait ..", the rest of a line that begins with "cpu". */
static uint64_t idle_ticks_of(char *text, const cpu_set_t *allowed)
{
    uint64_t n[6];

    for (size_t i = 0; i < KVS_ARRAY_COUNT(n); i++) {
        n[i] = strtoull(text, &text, 10);
    }
    return n[0] < CPU_SETSIZE && CPU_ISSET(n[0], allowed) ? n[4] + n[5] : 0;
}

uint64_t kvs__processors_idle_ns(const char *stat)
{
    long ticks_per_second = sysconf(_SC_CLK_TCK);
    uint64_t ticks = 0;
    cpu_set_t allowed;
    char line[256];
    FILE *f;

    if (ticks_per_second <= 0 || sched_getaffinity(0, sizeof allowed, &allowed) != 0 ||
        (f = fopen(stat, "re")) == NULL) {
        return UINT64_MAX;
    }
    while (fgets(line, sizeof line, f) != NULL && strncmp(line, "cpu", 3) == 0) {
        ticks += line[3] == ' ' ? 0 : idle_ticks_of(line + 3, &allowed); /* the first has sums */
    }
    (void)fclose(f);
    return ticks == 0 ? UINT64_MAX : ticks * (1000000000u / (uint64_t)ticks_per_second);
}
