/* SPDX-License-Identifier: MIT
 *
 * The lines of node.access.grants: ROLE TABLES PLUGIN user|group PATTERN. See access.h. */
#include "access/access.h"

static const char *word_take(char **rest)
{
    char *word = *rest + strspn(*rest, " "), *end = word + strcspn(word, " ");

    *rest = end + strspn(end, " ");
    *end = '\0';
    return word;
}

int kvs__grant_read(const char *text, char *words, struct kvs__grant *ret, struct kvs_error *err)
{
    const char *role = word_take(&words), *tables = word_take(&words), *plugin = word_take(&words),
               *kind = word_take(&words);

    *ret = (struct kvs__grant){.text = text,
                               .plugin = plugin,
                               .pattern = words,
                               .tables = strcmp(tables, "*") == 0 ? NULL : tables,
                               .is_for_group = strcmp(kind, "group") == 0};
    if (words[0] == '\0' || (!ret->is_for_group && strcmp(kind, "user") != 0) ||
        !kvs_credential_tables_ok(kvs_slice_str(tables))) {
        return kvs_err(err, KVS_EINVAL, "expected ROLE TABLES PLUGIN user|group PATTERN");
    }
    return kvs_role_parse(kvs_slice_str(role), &ret->role) == 0
               ? 0
               : kvs_err(err, KVS_EINVAL, "'%.40s' is not viewer, writer, operator or admin", role);
}

/* Only `*` is special, because the names of a directory contain backslashes and brackets. */
static int matches(const char *pattern, const char *text)
{
    const char *after_star = NULL, *tried = NULL;

    while (*text != '\0') {
        if (*pattern == '*') {
            after_star = ++pattern;
            tried = text;
        } else if (*pattern == *text) {
            pattern++;
            text++;
        } else if (after_star != NULL) {
            pattern = after_star;
            text = ++tried;
        } else {
            return 0;
        }
    }
    return pattern[strspn(pattern, "*")] == '\0';
}

const char *kvs__grant_group(const struct kvs__grant *g, const char *plugin,
                             struct kvs_slice groups)
{
    if (!g->is_for_group || strcmp(g->plugin, plugin) != 0) {
        return NULL;
    }
    for (size_t at = 0; at < groups.len; at += strlen(groups.ptr + at) + 1) {
        if (matches(g->pattern, groups.ptr + at)) {
            return groups.ptr + at;
        }
    }
    return NULL;
}

const struct kvs__grant *kvs__grant_find(const struct kvs__access *a, const char *plugin,
                                         const char *name, struct kvs_slice groups)
{
    for (uint64_t i = 0; i < a->grant_count; i++) {
        const struct kvs__grant *g = &a->grants[i];

        if (g->is_for_group ? kvs__grant_group(g, plugin, groups) != NULL
                            : strcmp(g->plugin, plugin) == 0 && matches(g->pattern, name)) {
            return g;
        }
    }
    return NULL;
}

void kvs__caller_make(struct kvs_arena *arena, const char *name, const struct kvs__grant *grant,
                      uint64_t expires_ms, struct kvs__caller *ret)
{
    *ret = (struct kvs__caller){.name = kvs_arena_xstrdup(arena, kvs_slice_str(name)),
                                .expires_ms = expires_ms};
    if (grant != NULL) { /* settings are kept until the process ends */
        ret->role = grant->role;
        ret->tables = grant->tables;
        ret->grant = grant->text;
    }
}
