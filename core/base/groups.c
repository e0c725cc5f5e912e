/* SPDX-License-Identifier: MIT
 *
 * Reads the limits of control groups; see groups.h. */
#include "base/groups.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "kvs/support.h"

#define SETTING_SIZE 64
#define NO_LIMIT     UINT64_MAX
#define MEMORY_MAX   (UINT64_C(1) << 60) /* version 1 says "no limit" with a larger number */

struct controller {
    const char *hierarchy; /* its folder in version 1 */
    uint64_t (*limit_of)(const char *group);
};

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
static uint64_t whole_processors(const char *quota, const char *period)
{
    uint64_t quota_us, period_us;

    if (kvs_u64_parse(kvs_slice_str(quota), &quota_us) != 0 ||
        kvs_u64_parse(kvs_slice_str(period), &period_us) != 0 || period_us == 0) {
        return NO_LIMIT;
    }
    return quota_us / period_us + (quota_us % period_us != 0);
}

/* Version 2 has both numbers in one file, and version 1 has a file for each. */
static uint64_t quota_of(const char *group)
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

static uint64_t bytes_in(const char *group, const char *name)
{
    char text[SETTING_SIZE];
    uint64_t bytes;

    read_setting(group, name, text);
    return kvs_u64_parse(kvs_slice_str(text), &bytes) == 0 && bytes < MEMORY_MAX ? bytes : NO_LIMIT;
}

/* Above memory.high, the kernel slows a process without swap to a standstill. */
static uint64_t memory_of(const char *group)
{
    uint64_t max = bytes_in(group, "memory.max"), high = bytes_in(group, "memory.high");
    uint64_t least = high < max ? high : max;

    return least != NO_LIMIT ? least : bytes_in(group, "memory.limit_in_bytes");
}

/* The lowest limit from a group up to the root of its hierarchy, which in a container may be the
 * container's own group. */
static uint64_t least_limit(const struct controller *c, const char *root, const char *hierarchy,
                            const char *name)
{
    size_t root_len = strlen(root) + strlen(hierarchy);
    uint64_t least = NO_LIMIT;
    char group[PATH_MAX];
    int len = snprintf(group, sizeof group, "%s%s%s", root, hierarchy, name);

    if (len < 0 || (size_t)len >= sizeof group) {
        return NO_LIMIT;
    }
    for (;;) {
        uint64_t limit = c->limit_of(group);

        least = limit < least ? limit : least;
        if (strlen(group) <= root_len) {
            return least;
        }
        *strrchr(group, '/') = '\0';
    }
}

/* "0::/name" is a group of version 2. "4:cpu,cpuacct:/name" is one of version 1, whose hierarchy is
 * mounted, or linked, under the name of each controller. */
static uint64_t limit_of_line(const struct controller *c, char *line, const char *root)
{
    char *name = strstr(line, ":/"), *rest;

    if (name == NULL) {
        return NO_LIMIT;
    }
    *name++ = '\0';
    name[strcspn(name, "\n")] = '\0';
    if (strcmp(line, "0:") == 0) {
        return least_limit(c, root, "", name);
    }
    for (char *word = strtok_r(line, ":,", &rest); word != NULL;
         word = strtok_r(NULL, ":,", &rest)) {
        if (strcmp(word, c->hierarchy + 1) == 0) {
            return least_limit(c, root, c->hierarchy, name);
        }
    }
    return NO_LIMIT;
}

static uint64_t limit_find(const struct controller *c, const char *groups, const char *root)
{
    FILE *f = fopen(groups, "re");
    uint64_t limit = NO_LIMIT;
    char line[PATH_MAX];

    if (f == NULL) {
        return NO_LIMIT;
    }
    while (limit == NO_LIMIT && fgets(line, sizeof line, f) != NULL) {
        limit = limit_of_line(c, line, root);
    }
    (void)fclose(f);
    return limit;
}

uint32_t kvs__groups_processors(const char *groups, const char *root)
{
    uint64_t count = limit_find(&(struct controller){"/cpu", quota_of}, groups, root);

    return count < UINT32_MAX ? (uint32_t)count : UINT32_MAX;
}

uint64_t kvs__groups_memory(const char *groups, const char *root)
{
    uint64_t bytes = limit_find(&(struct controller){"/memory", memory_of}, groups, root);

    return bytes == NO_LIMIT ? 0 : bytes;
}
