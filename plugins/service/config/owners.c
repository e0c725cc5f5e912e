/* SPDX-License-Identifier: MIT
 *
 * Decides which application a file or folder belongs to; see config.h.
 *
 * Names alone cannot tell: shop-admin.yml is the profile admin of shop, and also the file of an
 * application shop-admin. So the tokens and grants of this server decide. The *stems* of a name are
 * its beginnings that end before a dash, a dot or a slash, and the owner is the longest stem that
 * one of them names. A pattern names the shortest stem that it matches: shop* names shop, and
 * shop-* names shop-admin. */
#define _GNU_SOURCE /* memmem */
#include "config.h"

#define EVERYBODY "application"

/* ---- the names ------------------------------------------------------------------------------- */

struct gathering {
    struct kvs_buf names, patterns;
};

static void gather(void *arg, const char *tables)
{
    struct gathering *g = arg;

    kvs_buf_append_str(&g->names, tables);
    kvs_buf_append_str(&g->names, ",");
    if (strpbrk(tables, "*?[\\") != NULL && !kvs_table_in(tables, kvs_slice_str("*"))) {
        kvs_buf_append(&g->patterns, tables, strlen(tables) + 1);
    }
}

/* A long poll comes here whenever it wakes up, so only a change takes more memory. */
static int update(struct kvs_arena *arena, struct kvs_slice *kept, const struct kvs_buf *b)
{
    if (b->failed) {
        return KVS_ENOMEM;
    }
    if (kvs_slice_eq(*kept, kvs_buf_slice(b))) {
        return 0;
    }
    *kept = kvs_slice(kvs_arena_strdup(arena, kvs_buf_slice(b)), b->len);
    return kept->ptr == NULL ? KVS_ENOMEM : 0;
}

int owners_update(const struct config *self, struct kvs_request *req, struct owners *o)
{
    struct gathering g;
    int rc;

    kvs_buf_init(&g.names, self->host, &config_memory);
    kvs_buf_init(&g.patterns, self->host, &config_memory);
    kvs_buf_append_str(&g.names, ",");
    self->host->tables_each(self->host->ctx, gather, &g);
    o->tables = req->tables;
    rc = update(&req->arena, &o->names, &g.names);
    if (rc == 0) {
        rc = update(&req->arena, &o->patterns, &g.patterns);
    }
    kvs_buf_fini(&g.patterns);
    kvs_buf_fini(&g.names);
    return rc;
}

int owners_have(const struct owners *o, struct kvs_slice name)
{
    char word[CONFIG_NAME_MAX + 3];
    int len;

    if (name.len > CONFIG_NAME_MAX) {
        return 0;
    }
    len = snprintf(word, sizeof word, ",%.*s,", (int)name.len, name.ptr);
    return memmem(o->names.ptr, o->names.len, word, (size_t)len) != NULL;
}

/* `shorter` is the stem before this one, or empty. */
static int is_named(const struct owners *o, struct kvs_slice stem, struct kvs_slice shorter)
{
    for (size_t at = 0; at < o->patterns.len; at += strlen(o->patterns.ptr + at) + 1) {
        const char *list = o->patterns.ptr + at;

        if (kvs_table_in(list, stem) && !kvs_table_in(list, shorter)) {
            return 1;
        }
    }
    return owners_have(o, stem);
}

/* ---- paths ----------------------------------------------------------------------------------- */

enum owner { OWNER_NONE, OWNER_ALL, OWNER_CALLER, OWNER_OTHER };

/* Judges the end of a path that begins with `name`, by its stems of more than `skipped` bytes. The
 * extension of a file is part of none. */
static enum owner owner_of(const struct owners *o, const char *name, size_t skipped)
{
    const char *dot = strrchr(name, '.');
    size_t end = dot == NULL || strchr(dot, '/') != NULL ? strlen(name) : (size_t)(dot - name);
    struct kvs_slice shorter = kvs_slice(name, 0);
    enum owner owner = OWNER_NONE;

    for (size_t len = 1; len <= end && len <= CONFIG_NAME_MAX; len++) {
        struct kvs_slice stem = kvs_slice(name, len);

        if (len < end && strchr("-./", name[len]) == NULL) {
            continue;
        }
        if (len <= skipped) {
            owner = OWNER_NONE;
        } else if (kvs_slice_eq_str(stem, EVERYBODY)) {
            owner = OWNER_ALL;
        } else if (kvs_table_in(o->tables, stem)) {
            owner = OWNER_CALLER;
        } else if (is_named(o, stem, shorter)) {
            owner = OWNER_OTHER;
        }
        shorter = stem;
    }
    return owner;
}

/* Whether search_paths spells out this name of a folder, which then serves all applications. */
static int is_shared_folder(const struct config *self, struct kvs_slice name)
{
    const struct kvs_str_list *paths = &self->conf->search_paths;

    for (uint64_t i = 0; i < paths->count; i++) {
        for (const char *p = paths->items[i]; *p != '\0';) {
            if (kvs_slice_eq(search_segment(&p), name)) {
                return 1;
            }
        }
    }
    return 0;
}

int owners_hide_name(const struct owners *o, const char *name, size_t given_len)
{
    return o != NULL && o->tables != NULL && owner_of(o, name, given_len) == OWNER_OTHER;
}

int owners_hide(const struct config *self, const struct owners *o, const char *path)
{
    int is_document = document_is_one(path);

    if (o == NULL || o->tables == NULL) {
        return 0;
    }
    for (const char *rest = path; *rest != '\0';) {
        struct kvs_slice name = search_segment(&rest);

        if (*rest != '\0' && is_shared_folder(self, name)) {
            continue;
        }
        if (owner_of(o, name.ptr, 0) == OWNER_OTHER) {
            return 1;
        }
        if (!is_document && kvs_table_in(o->tables, name)) {
            return 0; /* shop/nginx.conf belongs to shop, even if there is an application nginx */
        }
    }
    return 0;
}

int owners_show_problem(const struct config *self, const struct owners *o, const char *path)
{
    if (owners_hide(self, o, path)) {
        return 0;
    }
    for (const char *rest = path; *rest != '\0';) {
        const char *name = search_segment(&rest).ptr;
        enum owner owner = owner_of(o, name, 0);

        if (owner == OWNER_CALLER || (owner == OWNER_ALL && name == path)) {
            return 1;
        }
    }
    return 0;
}

int owners_refuse(const char *path, struct kvs_error *err)
{
    return kvs_err(err, CONFIG_EFOREIGN,
                   "'%.100s' belongs to an application that this token does not cover. If a "
                   "profile has the name of that application, rename the profile",
                   path);
}
