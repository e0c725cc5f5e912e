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

#define SETTING_SIZE 64

/* Reads the first line of a file of a control group, or "" if there is none. */
static void read_setting(const char *group, const char *name, char text[SETTING_SIZE])
{
    char path[PATH_MAX + 32];
    FILE *f;

    (void)snprintf(path, sizeof path, "%s/%s", group, name);
    f = fopen(path, "re");
    if (f == NULL || fgets(text, SETTING_SIZE, f) == NULL) {
        text[0] = '\0';
    }
    if (f != NULL) {
        (void)fclose(f);
    }
    text[strcspn(text, "\n")] = '\0';
}

/* 150000 microseconds in a period of 100000 are rounded up to two processors. "max" and "-1" mean
 * no quota. */
static uint32_t whole_processors(const char *quota, const char *period)
{
    uint64_t quota_us, period_us, n;

    if (kvs_u64_parse(kvs_slice_str(quota), &quota_us) != 0 ||
        kvs_u64_parse(kvs_slice_str(period), &period_us) != 0 || period_us == 0) {
        return UINT32_MAX;
    }
    n = quota_us / period_us + (quota_us % period_us != 0);
    return n < UINT32_MAX ? (uint32_t)n : UINT32_MAX;
}

/* Version 2 has both numbers in one file, and version 1 has a file for each. */
static uint32_t quota_of(const char *group)
{
    char quota[SETTING_SIZE], period[SETTING_SIZE], *blank;

    read_setting(group, "cpu.max", quota);
    blank = strchr(quota, ' ');
    if (blank != NULL) {
        *blank = '\0';
        return whole_processors(quota, blank + 1);
    }
    read_setting(group, "cpu.cfs_quota_us", quota);
    read_setting(group, "cpu.cfs_period_us", period);
    return whole_processors(quota, period);
}

/* The lowest quota from a group up to the root of its hierarchy, which in a container may be the
 * container's own group. */
static uint32_t least_quota(const char *root, const char *hierarchy, const char *name)
{
    size_t root_len = strlen(root) + strlen(hierarchy);
    uint32_t least = UINT32_MAX;
    char group[PATH_MAX];
    int len = snprintf(group, sizeof group, "%s%s%s", root, hierarchy, name);

    if (len < 0 || (size_t)len >= sizeof group) {
        return UINT32_MAX;
    }
    for (;;) {
        uint32_t quota = quota_of(group);

        least = quota < least ? quota : least;
        if (strlen(group) <= root_len) {
            return least;
        }
        *strrchr(group, '/') = '\0';
    }
}

/* "0::/name" is a group of version 2. "4:cpu,cpuacct:/name" is one of version 1, whose hierarchy is
 * mounted, or linked, under the name of each controller. */
static uint32_t quota_of_line(char *line, const char *root)
{
    char *name = strstr(line, ":/"), *rest;

    if (name == NULL) {
        return UINT32_MAX;
    }
    *name++ = '\0';
    name[strcspn(name, "\n")] = '\0';
    if (strcmp(line, "0:") == 0) {
        return least_quota(root, "", name);
    }
    for (char *word = strtok_r(line, ":,", &rest); word != NULL;
         word = strtok_r(NULL, ":,", &rest)) {
        if (strcmp(word, "cpu") == 0) {
            return least_quota(root, "/cpu", name);
        }
    }
    return UINT32_MAX;
}

uint32_t kvs__processors_quota(const char *groups, const char *root)
{
    FILE *f = fopen(groups, "re");
    uint32_t quota = UINT32_MAX;
    char line[PATH_MAX];

    if (f == NULL) {
        return UINT32_MAX;
    }
    while (quota == UINT32_MAX && fgets(line, sizeof line, f) != NULL) {
        quota = quota_of_line(line, root);
    }
    (void)fclose(f);
    return quota;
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
