/* SPDX-License-Identifier: MIT
 *
 * Lists the applications and profiles of a commit; see config.h. They are derived from file names,
 * which are ambiguous: a-b-c.yml could be for profile c of a-b, for profile b-c of a, or for an
 * application a-b-c. The first of these rules that fits decides:
 *
 *   application a-b-c    if a token or grant names it
 *   profile c of a-b     if there is an a-b.yml, or a-b is named
 *   profile b-c of a     if there is an a.yml, a is named, or b-c is a profile elsewhere
 *   profile c of a-b     if c is a profile elsewhere
 *   application a-b-c    otherwise */
#include "config.h"

#define EVERYBODY "application"

struct names {
    const struct config *self;
    const struct owners *owners;
    struct values all;
    struct value files;    /* without folder and extension */
    struct value profiles; /* of any application */
    struct value common;   /* for all applications: application-prod.yml */
    struct value found;    /* applications, with profiles as children */
};

static int add_file(void *arg, const char *path)
{
    struct names *n = arg;
    const char *name = strrchr(path, '/');
    struct kvs_slice stem;

    if (!compose_reads(n->self, path) || owners_hide(n->self, n->owners, path)) {
        return 0;
    }
    name = name == NULL ? path : name + 1;
    stem = kvs_slice(name, (size_t)(strrchr(name, '.') - name));
    stem.ptr = kvs_arena_strdup(n->all.arena, stem);
    return stem.ptr != NULL && value_member(&n->all, &n->files, stem) != NULL ? 0 : KVS_ENOMEM;
}

static struct kvs_slice behind(struct kvs_slice name, size_t dash)
{
    return kvs_slice(name.ptr + dash + 1, name.len - dash - 1);
}

/* Returns the position of the last dash that follows the name of another file or, if by_profile is
 * set, of the first dash that precedes the name of a profile. Returns 0 if there is none. */
static size_t part_at(const struct names *n, struct kvs_slice name, int by_profile)
{
    size_t found = 0;

    if (owners_have(n->owners, name)) {
        return 0;
    }
    for (size_t i = 1; i + 1 < name.len; i++) {
        struct kvs_slice before = kvs_slice(name.ptr, i);
        int fits =
            name.ptr[i] == '-' &&
            (by_profile ? found == 0 && value_find(&n->all, &n->profiles, behind(name, i)) != NULL
                        : kvs_slice_eq_str(before, EVERYBODY) || owners_have(n->owners, before) ||
                              value_find(&n->all, &n->files, before) != NULL);

        found = fits ? i : found;
    }
    return found;
}

static int add_profile(struct names *n, struct kvs_slice name, struct kvs_slice profile)
{
    struct value *application =
        kvs_slice_eq_str(name, EVERYBODY) ? &n->common : value_member(&n->all, &n->found, name);

    return application != NULL && value_member(&n->all, &n->profiles, profile) != NULL &&
                   value_member(&n->all, application, profile) != NULL
               ? 0
               : KVS_ENOMEM;
}

static int sort_out(struct names *n)
{
    int rc = 0;

    for (int by_profile = 0; by_profile < 2; by_profile++) {
        for (struct value *f = n->files.child; rc == 0 && f != NULL; f = f->next) {
            size_t dash = f->state != 0 ? 0 : part_at(n, f->name, by_profile);

            if (dash > 0) {
                rc = add_profile(n, kvs_slice(f->name.ptr, dash), behind(f->name, dash));
                f->state = 1; /* it has been classified */
            }
        }
    }
    for (struct value *f = n->files.child; rc == 0 && f != NULL; f = f->next) {
        if (f->state == 0 && !kvs_slice_eq_str(f->name, EVERYBODY)) {
            rc = value_member(&n->all, &n->found, f->name) == NULL ? KVS_ENOMEM : 0;
        }
    }
    return rc;
}

static void put(struct kvs_buf *b, const struct names *n, const struct value *application)
{
    kvs_buf_append_str(b, buf_ends_with(b, '[') ? "{\"name\":" : ",{\"name\":");
    kvs_json_str(b, application->name);
    kvs_buf_append_str(b, ",\"profiles\":[\"default\"");
    for (const struct value *p = application->child; p != NULL; p = p->next) {
        if (!kvs_slice_eq_str(p->name, "default")) {
            kvs_buf_append_str(b, ",");
            kvs_json_str(b, p->name);
        }
    }
    for (const struct value *p = n->common.child; p != NULL; p = p->next) {
        if (value_find(&n->all, application, p->name) == NULL &&
            !kvs_slice_eq_str(p->name, "default")) {
            kvs_buf_append_str(b, ",");
            kvs_json_str(b, p->name);
        }
    }
    kvs_buf_append_str(b, "]}");
}

int make_applications(struct config_ask *a, git_repository *repo, struct kvs_buf *b,
                      struct kvs_error *err)
{
    static const char EVERYBODYS[] = EVERYBODY;
    struct names n = {.self = a->loop->self, .owners = &a->owners, .all = {.arena = &a->arena}};
    const struct value everybody = {.name = {EVERYBODYS, sizeof EVERYBODYS - 1}};
    git_tree *tree = NULL;
    int rc = mirror_tree(repo, a->content, &tree, err);

    rc = rc != 0 ? rc : mirror_changes(repo, tree, NULL, add_file, &n, err);
    rc = rc != 0 ? rc : sort_out(&n);
    git_tree_free(tree);
    if (rc != 0) {
        return rc == KVS_ENOMEM ? kvs_err(err, rc, "out of memory") : rc;
    }
    kvs_buf_append_str(b, "{\"label\":");
    kvs_json_str(b, kvs_slice_str(a->who.label));
    kvs_buf_printf(b, ",\"version\":\"%s\",\"applications\":[", a->version);
    if (value_find(&n.all, &n.files, everybody.name) != NULL) {
        put(b, &n, &everybody);
    }
    for (const struct value *v = n.found.child; v != NULL; v = v->next) {
        if (a->req->tables == NULL || kvs_table_in(a->req->tables, v->name)) {
            put(b, &n, v);
        }
    }
    kvs_buf_append_str(b, "]}\n");
    return 0;
}
