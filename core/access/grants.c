/* SPDX-License-Identifier: MIT
 *
 * The lines of node.access.grants; see access.h.
 *
 *   [+]ROLE TABLES [deny=..] [channels=..] PLUGIN user|group PATTERN
 *
 * The search ends with the first line that matches and has no plus. */
#include "access/access.h"

#define SHOWN_SIZE_MAX 600u /* of the groups in a refusal */

static const char *word_take(char **rest)
{
    char *word = *rest + strspn(*rest, " "), *end = word + strcspn(word, " ");

    *rest = end + strspn(end, " ");
    *end = '\0';
    return word;
}

/* Takes the next words that are restrictions. Returns NULL if there are none. */
static const char *restrictions_take(char **rest)
{
    char *first = *rest, *end = NULL;

    while (restrictions_exist(restrictions_read(kvs_slice(*rest, strcspn(*rest, " "))))) {
        end = *rest + strcspn(*rest, " ");
        *rest = end + strspn(end, " ");
    }
    if (end == NULL) {
        return NULL;
    }
    *end = '\0';
    return first;
}

int kvs__grant_read(const char *text, char *words, struct kvs__grant *ret, struct kvs_error *err)
{
    const char *role = word_take(&words), *tables = word_take(&words);
    const char *restrictions = restrictions_take(&words);
    const char *plugin = word_take(&words), *kind = word_take(&words);

    *ret = (struct kvs__grant){.text = text,
                               .plugin = plugin,
                               .pattern = words,
                               .tables = strcmp(tables, "*") == 0 ? NULL : tables,
                               .restrictions = restrictions,
                               .is_for_group = strcmp(kind, "group") == 0,
                               .is_open = role[0] == '+'};
    if (words[0] == '\0' || (!ret->is_for_group && strcmp(kind, "user") != 0) ||
        !kvs_credential_tables_ok(kvs_slice_str(tables))) {
        return kvs_err(err, KVS_EINVAL,
                       "expected ROLE TABLES PLUGIN user|group PATTERN; deny= and channels= may "
                       "follow the tables");
    }
    if (kvs_role_parse(kvs_slice_str(role + ret->is_open), &ret->role) != 0) {
        return kvs_err(err, KVS_EINVAL, "'%.40s' is not viewer, writer, operator or admin", role);
    }
    return restrictions == NULL ? 0 : kvs__rights_check_text(restrictions, err);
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

void kvs__grants_find(const struct kvs__access *a, struct kvs_arena *arena, struct kvs__caller *c)
{
    struct kvs_slice plugin = {c->name, strcspn(c->name, ":")};
    uint32_t is_open = 1;

    c->grants = kvs_arena_xcalloc(arena, (a->grant_count + 1) * sizeof(void *));
    for (uint64_t i = 0; is_open && i < a->grant_count; i++) {
        const struct kvs__grant *g = &a->grants[i];

        if (!kvs_slice_eq_str(plugin, g->plugin)) {
            continue;
        }
        if (g->is_for_group ? kvs__grant_group(g, g->plugin, c->groups) != NULL
                            : matches(g->pattern, c->name + plugin.len + 1)) {
            c->grants[c->grant_count++] = g;
            is_open = g->is_open;
        } else if (g->is_for_group && c->lacks_groups) { /* a later one could give more */
            c->grant_count = is_open = 0;
        }
    }
    if (c->grant_count > 0) { /* settings are kept until the process ends */
        c->role = c->grants[0]->role;
        c->tables = c->grants[0]->tables;
        c->restrictions = c->grants[0]->restrictions;
    }
}

void kvs__caller_make(const struct kvs__access *a, struct kvs_arena *arena, const char *plugin,
                      const struct kvs_identity *id, struct kvs__caller *ret)
{
    *ret = (struct kvs__caller){.name = kvs_arena_xprintf(arena, "%s:%s", plugin, id->name),
                                .groups = kvs_buf_slice(&id->groups),
                                .lacks_groups = id->lacks_groups,
                                .expires_ms = id->expires_ms};
    kvs__grants_find(a, arena, ret);
}

const char *kvs__caller_refusal(const struct kvs__caller *c, struct kvs_arena *arena)
{
    char shown[SHOWN_SIZE_MAX] = " none";
    size_t len = 0, hidden_count = 0;

    if (c->lacks_groups) {
        return kvs_arena_xprintf(arena,
                                 "the issuer has left out the groups of '%s', probably because "
                                 "there are too many: have it send only those for kvs, or add a "
                                 "grant for this user above those for groups",
                                 c->name);
    }
    for (size_t at = 0; at < c->groups.len; at += strlen(c->groups.ptr + at) + 1) {
        struct kvs_slice group = kvs_slice_str(c->groups.ptr + at);

        if (kvs_identity_name_ok(group) && len + group.len + sizeof " ''" <= sizeof shown) {
            len += (size_t)snprintf(shown + len, sizeof shown - len, " '%s'", group.ptr);
        } else {
            hidden_count++;
        }
    }
    return kvs_arena_xprintf(
        arena, "no grant matches '%s': see node.access.grants. Its groups:%s%s", c->name, shown,
        hidden_count == 0 ? "" : kvs_arena_xprintf(arena, " (%zu not shown)", hidden_count));
}
