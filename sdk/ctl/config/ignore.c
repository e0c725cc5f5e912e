/* SPDX-License-Identifier: MIT
 *
 * Applies .gitignore files as described in gitignore(5); see config.h. */
#include <fnmatch.h>

#include "config/config.h"

#define IGNORE_BYTES (1u << 20)
#define PART_SIZE    1024u

struct ignore_rule {
    const struct ignore_rule *next; /* the one with the next lower precedence */
    const char *pattern;
    size_t folder_len; /* of the path of the folder that has the file, with its slash */
    int is_negated, is_for_folders, is_anchored;
};

static const struct ignore_rule *rule_add(struct ctl *ctl, const struct ignore_rule *rules,
                                          size_t folder_len, struct kvs_slice line)
{
    struct ignore_rule rule = {.next = rules, .folder_len = folder_len}, *kept;
    char *pattern;

    while (line.len > 0 && line.ptr[line.len - 1] == ' ' &&
           (line.len == 1 || line.ptr[line.len - 2] != '\\')) {
        line.len--;
    }
    if (line.len == 0 || *line.ptr == '#') {
        return rules;
    }
    rule.is_negated = *line.ptr == '!';
    rule.is_for_folders = line.ptr[line.len - 1] == '/';
    line.len -= (size_t)rule.is_for_folders;
    pattern = kvs_arena_strdup(&ctl->arena, line) + rule.is_negated;
    rule.is_anchored = strchr(pattern, '/') != NULL;
    rule.pattern = pattern + (*pattern == '/');
    kept = kvs_arena_alloc(&ctl->arena, sizeof *kept);
    *kept = rule;
    return kept;
}

const struct ignore_rule *ignore_read(struct ctl *ctl, const struct ignore_rule *rules,
                                      const char *folder, const char *relative,
                                      struct kvs_error *err)
{
    struct kvs_buf text;
    int rc;

    kvs_buf_init(&text, &ctl_heap, &ctl_memory);
    rc = kvs_text_read(&text, textf(ctl, "%s/.gitignore", folder), IGNORE_BYTES, err);
    if (rc == KVS_EFORMAT && strlen(text.ptr) == text.len) {
        rc = err->code = 0; /* git compares bytes, so Latin-1 works */
    }
    if (rc == 0) {
        for (size_t at = 0, len; at < text.len; at += len + 1) {
            len = strcspn(text.ptr + at, "\n");
            rules = rule_add(ctl, rules, strlen(relative) + (*relative != '\0'),
                             kvs_slice(text.ptr + at, len));
        }
    }
    kvs_buf_fini(&text);
    return rules;
}

/* Compares part by part. Two stars stand for any number of parts. */
static int matches(const char *pattern, const char *path)
{
    const char *after_stars = NULL, *retry = NULL;
    char glob[PART_SIZE], name[PART_SIZE];

    while (*path != '\0') {
        size_t n = strcspn(pattern, "/"), len = strcspn(path, "/");

        (void)snprintf(glob, sizeof glob, "%.*s", (int)n, pattern);
        (void)snprintf(name, sizeof name, "%.*s", (int)len, path);
        if (strcmp(pattern, "**") == 0) {
            return 1;
        }
        if (strcmp(glob, "**") == 0) {
            after_stars = pattern += n + 1;
            retry = path;
        } else if (fnmatch(glob, name, 0) == 0) {
            pattern += n + (pattern[n] == '/');
            path += len + (path[len] == '/');
        } else if (retry != NULL && strchr(retry, '/') != NULL) {
            pattern = after_stars;
            path = retry = strchr(retry, '/') + 1;
        } else {
            return 0;
        }
    }
    return *pattern == '\0';
}

int ignore_hides(const struct ignore_rule *rules, const char *relative, int is_folder)
{
    const char *slash = strrchr(relative, '/'), *name = slash == NULL ? relative : slash + 1;

    for (const struct ignore_rule *r = rules; r != NULL; r = r->next) {
        if ((is_folder || !r->is_for_folders) &&
            matches(r->pattern, r->is_anchored ? relative + r->folder_len : name)) {
            return !r->is_negated;
        }
    }
    return 0;
}
