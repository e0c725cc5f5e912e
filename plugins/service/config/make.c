/* SPDX-License-Identifier: MIT
 *
 * Builds responses: a configuration, a file, a history, a comparison. make_history runs on the slow
 * queue, the others run on the read queue; see config.h. */
#include <stdio.h>

#include "config.h"

static int is_text(struct kvs_slice s)
{
    return s.len == 0 || (kvs_utf8_valid(s) && memchr(s.ptr, '\0', s.len) == NULL);
}

int make_file(struct config_ask *a, git_repository *repo, struct kvs_buf *b, struct kvs_error *err)
{
    struct kvs_slice bytes;
    int rc;

    if (compose_is_foreign(a->loop->self, a->path, &a->who)) {
        return owners_refuse(a->path, err);
    }
    rc = mirror_read(repo, a->commit, a->path, CONFIG_FILE_MAX, &a->arena, &bytes, err);
    if (rc == 0 && !is_text(bytes)) {
        rc = kvs_err(err, KVS_EFORMAT, "'%.100s' is not UTF-8 text; only text files are served",
                     a->path);
    }
    if (rc == 0) {
        kvs_buf_append(b, bytes.ptr, bytes.len);
    }
    return rc;
}

/* Merges the documents and resolves placeholders. */
static int get(struct config_ask *a, git_repository *repo, const char *content, struct composed *c,
               struct tree *tree, struct kvs_error *err)
{
    struct config_problems problems = {0};
    struct resolver r;
    struct kvs_arena *arena = &a->arena;
    char text[400];
    int rc = compose(a->loop->self, repo, content, &a->who, DOOR_OWN, arena, c, &problems, err);

    rc = rc != 0 ? rc : compose_tree(c, DOOR_OWN, arena, tree, &problems);
    r = tree_resolver(tree, &problems);
    rc = rc != 0 ? rc : values_resolve(&r, &tree->root);
    return problems.count == 0 ? rc
                               : kvs_err(err, KVS_ECONFLICT, "%s",
                                         config_problem_text(&problems.list[0], text, sizeof text));
}

static int no_document(const struct config_ask *a, struct kvs_error *err)
{
    return kvs_err(err, KVS_ENOTFOUND,
                   "there is no document for '%s': no %s.yaml, .yml or .properties", a->application,
                   a->application);
}

int make_config(struct config_ask *a, git_repository *repo, struct kvs_buf *b,
                struct kvs_error *err)
{
    const char *before = NULL;
    struct composed c;
    struct tree tree;
    int rc = get(a, repo, a->content, &c, &tree, err);

    if (rc != 0 || c.file_count == 0) {
        return rc != 0 ? rc : no_document(a, err);
    }
    kvs_buf_append_str(b, "{\"application\":");
    kvs_json_str(b, kvs_slice_str(a->application));
    kvs_json_text(b, "profile", a->profile);
    kvs_json_text(b, "label", a->who.label);
    kvs_buf_printf(b, ",\"version\":\"%s\",\"sources\":[", a->version);
    /* Begin with the lowest precedence. A file with several documents is listed once. */
    for (uint32_t i = c.count; i-- > 0;) {
        if (before == NULL || strcmp(before, c.list[i]->path) != 0) {
            kvs_buf_append_str(b, before == NULL ? "" : ",");
            kvs_json_str(b, kvs_slice_str(c.list[i]->path));
        }
        before = c.list[i]->path;
    }
    kvs_buf_append_str(b, "],\"config\":");
    value_json(b, &tree.root, DOOR_OWN);
    if ((a->flags & MAKE_ORIGINS) != 0) {
        kvs_buf_append_str(b, ",\"origins\":");
        value_origins(b, &tree.root);
    }
    kvs_buf_append_str(b, "}\n");
    return 0;
}

/* ---- history --------------------------------------------------------------------------------- */

static void put_commit(void *arg, const git_commit *commit)
{
    struct kvs_buf *b = arg;
    const git_signature *author = git_commit_author(commit);
    char id[CONFIG_COMMIT_SIZE];
    const char *summary = git_commit_message(commit);
    struct kvs_slice line = kvs_slice(summary, summary == NULL ? 0 : strcspn(summary, "\n"));
    struct kvs_slice name = kvs_slice_str(author == NULL ? "" : author->name);

    kvs_buf_append_str(b, buf_ends_with(b, '[') ? "" : ",");
    kvs_buf_printf(b, "{\"version\":\"%s\",\"committed_at\":%lld,\"author\":",
                   git_oid_tostr(id, sizeof id, git_commit_id(commit)),
                   (long long)git_commit_time(commit) * 1000);
    kvs_json_str(b, kvs_utf8_valid(name) ? name : kvs_slice_str("?"));
    kvs_buf_append_str(b, ",\"message\":");
    kvs_json_str(b, kvs_utf8_valid(line) ? line : kvs_slice_str("?"));
    kvs_buf_append_str(b, "}");
}

int make_history(struct config_ask *a, git_repository *repo, struct kvs_buf *b,
                 struct kvs_error *err)
{
    int rc;

    if (a->loop->self->stopping) { /* queued requests must not delay the shutdown */
        return kvs_err(err, KVS_ECANCELED, "the server is stopping");
    }
    if (compose_is_foreign(a->loop->self, a->path, &a->who)) {
        return owners_refuse(a->path, err);
    }
    kvs_buf_append_str(b, "{\"path\":");
    kvs_json_str(b, kvs_slice_str(a->path));
    kvs_buf_append_str(b, ",\"commits\":[");
    rc = history_find(repo, a->commit, a->path, a->limit, &a->arena, put_commit, b, err);
    kvs_buf_append_str(b, "]}\n");
    return rc;
}

/* ---- changes --------------------------------------------------------------------------------- */

static void put_change(struct kvs_buf *b, const struct kvs_buf *path, const struct value *from,
                       const struct value *to)
{
    kvs_buf_append_str(b, buf_ends_with(b, '[') ? "{\"name\":" : ",{\"name\":");
    kvs_json_str(b, kvs_buf_slice(path));
    if (from != NULL) {
        kvs_buf_append_str(b, ",\"from\":");
        value_json(b, from, DOOR_OWN);
    }
    if (to != NULL) {
        kvs_buf_append_str(b, ",\"to\":");
        value_json(b, to, DOOR_OWN);
    }
    kvs_buf_append_str(b, "}");
}

static int same(struct kvs_buf *like, const struct value *x, const struct value *y)
{
    struct kvs_buf a, b;
    int equal;

    kvs_buf_init(&a, like->host, like->tag);
    kvs_buf_init(&b, like->host, like->tag);
    value_json(&a, x, DOOR_OWN);
    value_json(&b, y, DOOR_OWN);
    equal = kvs_slice_eq(kvs_buf_slice(&a), kvs_buf_slice(&b));
    like->failed |= a.failed | b.failed;
    kvs_buf_fini(&a);
    kvs_buf_fini(&b);
    return equal;
}

struct changes {
    struct kvs_buf *b, path;
    struct tree from, to;
};

static void compare(struct changes *c, const struct value *old, const struct value *new);

/* Compares the members that existed before, then new ones. Either map may be NULL. */
static void compare_members(struct changes *c, const struct value *old, const struct value *new)
{
    size_t len = c->path.len;

    for (int pass = 0; pass < 2; pass++) {
        const struct value *map = pass == 0 ? old : new, *other = pass == 0 ? new : old;

        for (const struct value *v = map == NULL ? NULL : map->child; v != NULL; v = v->next) {
            const struct value *w =
                other == NULL ? NULL
                              : value_find(pass == 0 ? &c->to.all : &c->from.all, other, v->name);

            if (v != map->self && (pass == 0 || w == NULL)) {
                kvs_buf_append_str(&c->path, len == 0 ? "" : ".");
                kvs_buf_append(&c->path, v->name.ptr, v->name.len);
                compare(c, pass == 0 ? v : NULL, pass == 0 ? w : v);
                c->path.len = len;
            }
        }
    }
}

static const struct value *map_of(const struct value *v)
{
    return v != NULL && v->kind == VALUE_MAP ? v : NULL;
}

/* Either value may be NULL. Recursion is limited to CONFIG_DEPTH_MAX. */
static void compare(struct changes *c, const struct value *old, const struct value *new)
{
    const struct value *was = map_of(old), *is = map_of(new);

    if ((was != NULL && (is != NULL || was->self != NULL)) || (is != NULL && is->self != NULL)) {
        compare(c, was == NULL ? old : was->self, is == NULL ? new : is->self);
        compare_members(c, was, is);
    } else if (old == NULL || new == NULL ? old != new : !same(c->b, old, new)) {
        put_change(c->b, &c->path, old, new);
    }
}

int make_changes(struct config_ask *a, git_repository *repo, struct kvs_buf *b,
                 struct kvs_error *err)
{
    char before[CONFIG_COMMIT_SIZE];
    struct composed old, new;
    struct changes c = {.b = b};
    int rc = mirror_resolve(repo, a->from, before, err);

    rc = rc != 0 ? rc : get(a, repo, before, &old, &c.from, err);
    rc = rc != 0 ? rc : get(a, repo, a->content, &new, &c.to, err);
    if (rc != 0 || old.file_count + new.file_count == 0) { /* one of them may have no document */
        return rc != 0 ? rc : no_document(a, err);
    }
    kvs_buf_init(&c.path, b->host, b->tag);
    kvs_buf_printf(b, "{\"from\":\"%s\",\"to\":\"%s\",\"changes\":[", before, a->version);
    compare_members(&c, &c.from.root, &c.to.root);
    kvs_buf_append_str(b, "]}\n");
    b->failed |= c.path.failed;
    kvs_buf_fini(&c.path);
    return 0;
}
