/* SPDX-License-Identifier: MIT
 *
 * Counts the processors that this process can use; see processors.h. */
#define _GNU_SOURCE /* sched_getaffinity */
#include "base/processors.h"

#include <limits.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "kvs/support.h"

/* Reads the rest of the first line that begins with `lead`, or "" if there is none. */
static void read_line(const char *path, const char *lead, char *line, int size)
{
    FILE *f = fopen(path, "re");
    size_t lead_len = strlen(lead);
    int found = 0;

    while (f != NULL && !found && fgets(line, size, f) != NULL) {
        found = strncmp(line, lead, lead_len) == 0;
    }
    if (f != NULL) {
        (void)fclose(f);
    }
    if (found) {
        memmove(line, line + lead_len, strlen(line + lead_len) + 1);
        line[strcspn(line, "\n")] = '\0';
    } else {
        line[0] = '\0';
    }
}

/* Parses the file cpu.max. "150000 100000" (microseconds per period) is rounded up to two
 * processors; "max 100000" means no quota. */
static uint32_t quota_of(const char *group)
{
    char path[PATH_MAX + 16], text[64];
    uint64_t quota_us, period_us, n;
    size_t len;

    (void)snprintf(path, sizeof path, "%s/cpu.max", group);
    read_line(path, "", text, sizeof text);
    len = strcspn(text, " ");
    if (text[len] == '\0' || kvs_u64_parse(kvs_slice(text, len), &quota_us) != 0 ||
        kvs_u64_parse(kvs_slice_str(text + len + 1), &period_us) != 0 || period_us == 0) {
        return UINT32_MAX;
    }
    n = quota_us / period_us + (quota_us % period_us != 0);
    return n < UINT32_MAX ? (uint32_t)n : UINT32_MAX;
}

uint32_t kvs__processors_quota(const char *groups, const char *root)
{
    char name[PATH_MAX], group[PATH_MAX];
    size_t root_len = strlen(root);
    uint32_t least = UINT32_MAX;

    read_line(groups, "0::", name, sizeof name);
    if (name[0] != '/' || root_len + strlen(name) >= sizeof group) {
        return UINT32_MAX;
    }
    (void)snprintf(group, sizeof group, "%s%s", root, name);
    for (;;) { /* read the root, too: in a container it may be the container's own group */
        uint32_t quota = quota_of(group);

        least = quota < least ? quota : least;
        if (strlen(group) <= root_len) {
            return least;
        }
        *strrchr(group, '/') = '\0';
    }
}

uint32_t kvs__processors(void)
{
    uint32_t quota = kvs__processors_quota("/proc/self/cgroup", "/sys/fs/cgroup");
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
