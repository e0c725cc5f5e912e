/* SPDX-License-Identifier: MIT
 *
 * The patterns of search_paths; see config.h. A segment ** stands for any number of folders, and at
 * the end for at least one. */
#include <fnmatch.h>
#include <stdio.h>

#include "config.h"

struct kvs_slice search_segment(const char **p)
{
    struct kvs_slice segment;

    *p += strspn(*p, "/");
    segment = kvs_slice(*p, strcspn(*p, "/"));
    *p += segment.len;
    *p += strspn(*p, "/");
    return segment;
}

int search_segment_matches(struct kvs_slice segment, struct kvs_slice name)
{
    char texts[2][256];

    (void)snprintf(texts[0], sizeof texts[0], "%.*s", (int)segment.len, segment.ptr);
    (void)snprintf(texts[1], sizeof texts[1], "%.*s", (int)name.len, name.ptr);
    return segment.len < sizeof texts[0] && fnmatch(texts[0], texts[1], FNM_PERIOD) == 0;
}

/* Whether compose.c would find this folder, or with or_below, look into it. Recursion is as deep as
 * the pattern. */
static int path_matches(const char *pattern, const char *path, int or_below)
{
    struct kvs_slice segment = search_segment(&pattern);
    int is_deep = kvs_slice_eq_str(segment, "**");

    if (or_below && *path == '\0') {
        return 1;
    }
    if (segment.len == 0 ||
        (is_deep && *pattern != '\0' && path_matches(pattern, path, or_below))) {
        return segment.len > 0 || *path == '\0';
    }
    while (*path != '\0' && search_segment_matches(segment, search_segment(&path))) {
        if (path_matches(pattern, path, or_below)) {
            return 1;
        }
        if (!is_deep) {
            break;
        }
    }
    return 0;
}

static int is_search_path(const char *pattern, const char *folder, size_t len,
                          const struct asked *who, int or_below)
{
    uint32_t count = who == NULL ? 1 : who->name_count;
    char glob[1024], path[1024];

    (void)snprintf(path, sizeof path, "%.*s", (int)len, folder);
    for (uint32_t i = 0; i < count; i++) {
        size_t n = 0;

        for (const char *p = pattern + strspn(pattern, "/"); *p != '\0' && n < 800;) {
            const char *close = *p == '{' ? strchr(p, '}') : NULL;

            if (close == NULL) {
                glob[n++] = *p++;
                continue;
            }
            n += (size_t)snprintf(
                glob + n, sizeof glob - n, "%s",
                who != NULL && strncmp(p, "{application}", 13) == 0 ? who->names[i] : "*");
            p = close + 1;
        }
        glob[n] = '\0';
        if (path_matches(glob, path, or_below)) {
            return 1;
        }
    }
    return 0;
}

int search_has_folder(const struct config *self, const char *folder, size_t len,
                      const struct asked *who)
{
    const struct kvs_str_list *paths = &self->conf->search_paths;

    for (uint64_t i = 0; i < paths->count; i++) {
        if (is_search_path(paths->items[i], folder, len, who, 0)) {
            return 1;
        }
    }
    return 0;
}

int search_enters_folder(const struct config *self, const char *folder)
{
    const struct kvs_str_list *paths = &self->conf->search_paths;

    for (uint64_t i = 0; i < paths->count; i++) {
        if (is_search_path(paths->items[i], folder, strlen(folder), NULL, 1)) {
            return 1;
        }
    }
    return 0;
}
