/* SPDX-License-Identifier: MIT
 *
 * Reads the mirror, a bare git repository with the fetched commits, through libgit2; see config.h.
 * Files are read from the trees of a commit and not from a file system, so links and ".." have no
 * effect. */
#define _GNU_SOURCE /* nftw, renameat2 */
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>

#include "config.h"

#define PREFIX_MIN 7u
#define REF_SIZE   (2 * (size_t)CONFIG_NAME_MAX)
#define PATH_SIZE  1100u /* files with longer paths are ignored */

int mirror_problem(struct kvs_error *err, int code, const char *what)
{
    const git_error *e = git_error_last();

    return kvs_err(err, code, "%s: %s", what, e == NULL ? "unknown error" : e->message);
}

int mirror_open(const struct config *self, const char *path, git_repository **ret_repo,
                struct kvs_error *err)
{
    git_repository_init_options options = {.version = GIT_REPOSITORY_INIT_OPTIONS_VERSION};
    git_repository *repo = NULL;
    git_odb *odb = NULL;
    int is_open;

    options.flags = GIT_REPOSITORY_INIT_BARE | GIT_REPOSITORY_INIT_MKDIR;
    options.mode = 0700; /* configurations may contain secrets */
    is_open = (git_repository_open_bare(&repo, path) == 0 ||
               git_repository_init_ext(&repo, path, &options) == 0) &&
              git_repository_odb(&odb, repo) == 0 && guard_add(odb, self->host->fs, path) == 0;
    git_odb_free(odb);
    if (!is_open) {
        git_repository_free(repo);
        return mirror_problem(err, KVS_EIO, "cannot open the mirror");
    }
    *ret_repo = repo;
    return 0;
}

static int remove_one(const char *path, const struct stat *st, int type, struct FTW *at)
{
    (void)st;
    (void)type;
    (void)at;
    (void)remove(path); /* if this fails, the next mirror_open finds the remains */
    return 0;
}

void mirror_remove(const char *path)
{
    (void)nftw(path, remove_one, 16, FTW_DEPTH | FTW_PHYS);
}

static int remove_lock(const char *path, const struct stat *st, int type, struct FTW *at)
{
    const char *dot = strrchr(path + at->base, '.');

    return dot != NULL && strcmp(dot, ".lock") == 0 ? remove_one(path, st, type, at) : 0;
}

static int remove_temporary(const char *path, const struct stat *st, int type, struct FTW *at)
{
    (void)st;
    (void)type;
    if (strncmp(path + at->base, "tmp_", 4) == 0 || strncmp(path + at->base, "incoming-", 9) == 0) {
        mirror_remove(path);
    }
    return 0;
}

/* Branches and tags may be named like temporary files, but not like locks. */
void mirror_tidy(const char *path)
{
    char objects[CONFIG_PATH_SIZE];

    (void)snprintf(objects, sizeof objects, "%s/objects", path);
    (void)nftw(objects, remove_temporary, 16, FTW_DEPTH | FTW_PHYS);
    (void)nftw(path, remove_lock, 16, FTW_DEPTH | FTW_PHYS);
}

struct salvage {
    git_odb *from, *to;
};

static int salvage_object(const git_oid *id, void *arg)
{
    const struct salvage *s = arg;
    git_odb_object *o = NULL;
    git_oid same;

    if (!git_odb_exists(s->to, id) && git_odb_read(&o, s->from, id) == 0) {
        (void)git_odb_write(&same, s->to, git_odb_object_data(o), git_odb_object_size(o),
                            git_odb_object_type(o));
    }
    git_odb_object_free(o);
    return 0;
}

void mirror_salvage(const struct config *self, git_repository *repo, const char *path)
{
    char objects[CONFIG_PATH_SIZE];
    struct salvage s = {NULL, NULL};

    (void)snprintf(objects, sizeof objects, "%s/objects", path);
    if (git_odb_open(&s.from, objects) == 0 && guard_add(s.from, self->host->fs, path) == 0 &&
        git_repository_odb(&s.to, repo) == 0) {
        (void)git_odb_foreach(s.from, salvage_object, &s); /* the caller verifies the result */
    }
    git_odb_free(s.to);
    git_odb_free(s.from);
}

int mirror_replace(const char *path, const char *fresh, struct kvs_error *err)
{
    if (renameat2(AT_FDCWD, fresh, AT_FDCWD, path, RENAME_EXCHANGE) == 0) {
        return 0;
    }
    mirror_remove(path); /* some file systems cannot exchange names */
    return rename(fresh, path) == 0
               ? 0
               : kvs_err_os(err, errno, "cannot move the new mirror into place");
}

struct reading {
    git_odb *odb;
    const _Atomic uint32_t *stopping;
};

static int read_object(const git_oid *id, void *arg)
{
    const struct reading *r = arg;
    git_odb_object *o = NULL;
    int rc = *r->stopping ? 1 : git_odb_read(&o, r->odb, id); /* this verifies its hash */

    git_odb_object_free(o);
    return rc;
}

int mirror_sound(const struct config *self, const char *path)
{
    git_repository *repo = NULL;
    git_reference *head = NULL;
    git_strarray refs = {NULL, 0};
    git_odb *odb = NULL;
    int ok = mirror_open(self, path, &repo, NULL) == 0 &&
             git_reference_lookup(&head, repo, "HEAD") == 0 &&
             git_reference_list(&refs, repo) == 0 && git_repository_odb(&odb, repo) == 0 &&
             git_odb_foreach(odb, read_object, &(struct reading){odb, &self->stopping}) == 0;

    git_odb_free(odb);
    git_strarray_dispose(&refs);
    git_reference_free(head);
    git_repository_free(repo);
    return ok || self->stopping;
}

/* ---- commits --------------------------------------------------------------------------------- */

int mirror_ref_get(git_repository *repo, const char *ref, char ret_commit[CONFIG_COMMIT_SIZE])
{
    git_reference *found = NULL;
    git_object *commit = NULL;
    int rc = git_reference_lookup(&found, repo, ref);
    int is_missing = rc == GIT_ENOTFOUND;

    rc = rc != 0 ? rc : git_reference_peel(&commit, found, GIT_OBJECT_COMMIT);
    if (rc == 0) {
        (void)git_oid_tostr(ret_commit, CONFIG_COMMIT_SIZE, git_object_id(commit));
    }
    git_object_free(commit);
    git_reference_free(found);
    if (is_missing || rc == GIT_EINVALIDSPEC || rc == GIT_EPEEL) { /* or it names no commit */
        return KVS_ENOTFOUND;
    }
    return rc == 0 ? 0 : KVS_ECORRUPT;
}

int mirror_commit(git_repository *repo, const git_oid *tree, char (*parents)[CONFIG_COMMIT_SIZE],
                  uint32_t parent_count, char ret_commit[CONFIG_COMMIT_SIZE], struct kvs_error *err)
{
    const git_commit *before[CONFIG_PARENT_MAX];
    git_signature *nobody = NULL;
    git_tree *top = NULL;
    uint32_t found = 0;
    git_oid id;
    int rc = git_tree_lookup(&top, repo, tree);

    while (rc == 0 && found < parent_count) {
        git_commit *parent = NULL;

        rc = git_oid_fromstr(&id, parents[found]);
        rc = rc != 0 ? rc : git_commit_lookup(&parent, repo, &id);
        before[found] = parent;
        found += rc == 0;
    }
    rc = rc != 0 ? rc : git_signature_new(&nobody, "kvs", "kvs@localhost", 0, 0);
    rc = rc != 0 ? rc
                 : git_commit_create(&id, repo, NULL, nobody, nobody, NULL, "what is served", top,
                                     parent_count, before);
    if (rc == 0) {
        (void)git_oid_tostr(ret_commit, CONFIG_COMMIT_SIZE, &id);
    }
    git_signature_free(nobody);
    while (found > 0) {
        git_commit_free((git_commit *)(uintptr_t)before[--found]);
    }
    git_tree_free(top);
    return rc == 0 ? 0 : mirror_problem(err, KVS_EIO, "cannot make a commit");
}

int mirror_parent(git_repository *repo, const char *commit, uint32_t index,
                  char ret_parent[CONFIG_COMMIT_SIZE])
{
    const git_oid *parent = NULL;
    git_commit *c = NULL;
    git_oid id;

    if (git_oid_fromstr(&id, commit) == 0 && git_commit_lookup(&c, repo, &id) == 0) {
        parent = git_commit_parent_id(c, index);
    }
    if (parent != NULL) {
        (void)git_oid_tostr(ret_parent, CONFIG_COMMIT_SIZE, parent);
    }
    git_commit_free(c);
    return parent != NULL;
}

int mirror_ref_set(git_repository *repo, const char *ref, const char *commit, struct kvs_error *err)
{
    git_reference *made = NULL;
    git_oid id;
    int rc = git_oid_fromstr(&id, commit);

    rc = rc != 0 ? rc : git_reference_create(&made, repo, ref, &id, 1, NULL);
    git_reference_free(made);
    return rc == 0 ? 0 : mirror_problem(err, KVS_EIO, "cannot store the commit in a git ref");
}

static int by_digits(git_repository *repo, const char *label, char ret_commit[CONFIG_COMMIT_SIZE])
{
    size_t len = strlen(label);
    git_commit *commit = NULL;
    git_odb *odb = NULL;
    git_oid prefix, id;
    /* A read by a prefix would bypass the guard. */
    int is_found = len >= PREFIX_MIN && len < CONFIG_COMMIT_SIZE &&
                   label[strspn(label, "0123456789abcdef")] == '\0' &&
                   git_oid_fromstrp(&prefix, label) == 0 && git_repository_odb(&odb, repo) == 0 &&
                   git_odb_exists_prefix(&id, odb, &prefix, len) == 0 &&
                   git_commit_lookup(&commit, repo, &id) == 0;

    git_odb_free(odb);
    if (!is_found) {
        return KVS_ENOTFOUND;
    }
    (void)git_oid_tostr(ret_commit, CONFIG_COMMIT_SIZE, git_commit_id(commit));
    git_commit_free(commit);
    return 0;
}

/* Finds the branch or tag that a label names. Returns the codes of mirror_ref_get. */
static int by_name(git_repository *repo, const char *label, char ret_ref[REF_SIZE],
                   char ret_commit[CONFIG_COMMIT_SIZE])
{
    static const char *const PLACES[] = {"refs/heads/", "refs/tags/", NULL};
    int rc = KVS_ENOTFOUND;

    for (const char *const *p = PLACES; *p != NULL && rc == KVS_ENOTFOUND; p++) {
        (void)snprintf(ret_ref, REF_SIZE, "%s%s", *p, label);
        rc = mirror_ref_get(repo, ret_ref, ret_commit);
    }
    if (rc == KVS_ENOTFOUND && strcmp(label, "main") == 0) {
        (void)snprintf(ret_ref, REF_SIZE, "refs/heads/master");
        rc = mirror_ref_get(repo, ret_ref, ret_commit);
    }
    return rc;
}

struct fetched {
    char ref[REF_SIZE];
    git_oid id;
    int is_found;
};

static int find_fetched(const char *ref, const char *address, const git_oid *id, unsigned is_merged,
                        void *arg)
{
    struct fetched *f = arg;

    (void)address;
    (void)is_merged;
    f->is_found = ref != NULL && strcmp(ref, f->ref) == 0 && git_oid_equal(id, &f->id);
    return f->is_found;
}

int mirror_is_behind(git_repository *repo, const char *label)
{
    char commit[CONFIG_COMMIT_SIZE];
    struct fetched f = {0};

    if (by_name(repo, label, f.ref, commit) != 0 ||
        git_reference_name_to_id(&f.id, repo, f.ref) != 0) {
        return 0;
    }
    (void)git_repository_fetchhead_foreach(repo, find_fetched, &f);
    return !f.is_found;
}

int mirror_resolve(git_repository *repo, const char *label, char ret_commit[CONFIG_COMMIT_SIZE],
                   struct kvs_error *err)
{
    char ref[REF_SIZE];
    int rc = by_name(repo, label, ref, ret_commit);

    if (rc != KVS_ENOTFOUND) {
        return rc == 0 ? 0 : mirror_problem(err, rc, "cannot read the mirror");
    }
    if (by_digits(repo, label, ret_commit) == 0) {
        return 0;
    }
    /* Several labels get KVS_EINVAL, because some clients interpret "not found" as "nothing is
     * configured" and would start without a configuration. */
    return strchr(label, ',') != NULL
               ? kvs_err(err, KVS_EINVAL, "'%s' names several labels: request only one", label)
               : kvs_err(err, KVS_ENOTFOUND, "there is no branch, tag or commit '%s'", label);
}

int mirror_tree(git_repository *repo, const char *id, git_tree **ret_tree, struct kvs_error *err)
{
    git_object *object = NULL, *tree = NULL;
    git_oid oid;
    int rc = git_oid_fromstr(&oid, id);

    rc = rc != 0 ? rc : git_object_lookup(&object, repo, &oid, GIT_OBJECT_ANY);
    rc = rc != 0 ? rc : git_object_peel(&tree, object, GIT_OBJECT_TREE);
    git_object_free(object);
    if (rc != 0) {
        return mirror_problem(err, KVS_ECORRUPT, "cannot read the mirror");
    }
    *ret_tree = (git_tree *)tree;
    return 0;
}

/* ---- trees ----------------------------------------------------------------------------------- */

/* Follows a path through folders. Returns the entry at which it ends, or which is not a folder, and
 * its path in `part`. Returns NULL if there is none. */
static git_tree_entry *entry_on_way(const git_tree *tree, const char *path, char part[PATH_SIZE])
{
    for (size_t len = strcspn(path, "/"); len < PATH_SIZE;
         len += 1 + strcspn(path + len + 1, "/")) {
        git_tree_entry *entry = NULL;

        (void)snprintf(part, PATH_SIZE, "%.*s", (int)len, path);
        if (git_tree_entry_bypath(&entry, tree, part) != 0 || path[len] == '\0' ||
            git_tree_entry_type(entry) != GIT_OBJECT_TREE) {
            return entry;
        }
        git_tree_entry_free(entry);
    }
    return NULL;
}

/* libgit2 replaces an entry only with one of the same type, so others are removed first. */
int mirror_tree_with(git_repository *repo, git_tree *tree, const git_tree_update *entries,
                     size_t count, git_oid *ret_id)
{
    git_tree *base = NULL;
    int rc = git_tree_dup(&base, tree);

    for (size_t i = 0; rc == 0 && i < count; i++) {
        char part[PATH_SIZE];
        git_tree_entry *old = entry_on_way(base, entries[i].path, part);
        const git_tree_update removal = {.action = GIT_TREE_UPDATE_REMOVE, .path = part};

        if (old != NULL && (git_tree_entry_filemode(old) != entries[i].filemode ||
                            strcmp(part, entries[i].path) != 0)) {
            rc = git_tree_create_updated(ret_id, repo, base, 1, &removal);
            git_tree_free(base);
            base = NULL;
            rc = rc != 0 ? rc : git_tree_lookup(&base, repo, ret_id);
        }
        git_tree_entry_free(old);
    }
    rc = rc != 0 ? rc : git_tree_create_updated(ret_id, repo, base, count, entries);
    git_tree_free(base);
    return rc;
}

/* ---- files ----------------------------------------------------------------------------------- */

static int refuse_kind(const git_tree_entry *e, const char *path, struct kvs_error *err)
{
    if (marker_of(e) == MARKER_FILE) {
        return kvs_err(err, KVS_ECONFLICT, "'%.100s' " CONFIG_UNREADABLE, path);
    }
    if (marker_of(e) == MARKER_FOLDER) {
        return kvs_err(err, KVS_ECONFLICT, "the folder '%.100s' " CONFIG_UNREADABLE,
                       git_tree_entry_name(e));
    }
    switch (git_tree_entry_filemode(e)) {
    case GIT_FILEMODE_BLOB:
    case GIT_FILEMODE_BLOB_EXECUTABLE:
        return 0;
    case GIT_FILEMODE_LINK:
        return kvs_err(err, KVS_EACCES, "'%.100s' is a symbolic link; links are not followed",
                       path);
    default:
        return kvs_err(err, KVS_EACCES, "'%.100s' is not a file", path);
    }
}

static int read_blob(git_repository *repo, const git_oid *id, const char *path, size_t size_max,
                     struct kvs_arena *arena, struct kvs_slice *ret_bytes, struct kvs_error *err)
{
    git_blob *blob = NULL;
    git_odb *odb = NULL;
    git_object_t type;
    size_t size = 0;
    int rc = git_repository_odb(&odb, repo);
    char *copy;

    rc = rc != 0 ? rc : git_odb_read_header(&size, &type, odb, id); /* reads only the size */
    git_odb_free(odb);
    if (rc == 0 && size > size_max) {
        return kvs_err(err, KVS_ETOOBIG, "'%.100s' has %zu bytes; the limit is %zu", path, size,
                       size_max);
    }
    if (rc != 0 || git_blob_lookup(&blob, repo, id) != 0) {
        return mirror_problem(err, KVS_ECORRUPT, "cannot read the mirror");
    }
    size = (size_t)git_blob_rawsize(blob); /* unlike the header, this was verified */
    copy = kvs_arena_strdup(arena, kvs_slice(git_blob_rawcontent(blob), size));
    git_blob_free(blob);
    if (copy == NULL) {
        return kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    *ret_bytes = kvs_slice(copy, size);
    return 0;
}

int mirror_path_tidy(char *path)
{
    char *to = path;

    for (const char *from = path; *from != '\0';) {
        size_t len = strcspn(from, "/"), used = len + (from[len] == '/');

        if (len == 2 && from[0] == '.' && from[1] == '.') {
            if (to == path) {
                return 0;
            }
            do {
                to--;
            } while (to > path && to[-1] != '/');
        } else if (len > 1 || (len == 1 && *from != '.')) {
            memmove(to, from, used);
            to += used;
        }
        from += used;
    }
    *to = '\0';
    return 1;
}

/* Returns 0, KVS_ENOTFOUND, or KVS_ECORRUPT if a folder on the way cannot be read. libgit2 has the
 * same code for a name and for an object that is missing. The marker of an unreadable folder stands
 * for every path in it. */
static int find_entry(const git_tree *tree, const char *path, git_tree_entry **ret_entry)
{
    int rc = git_tree_entry_bypath(ret_entry, tree, path);
    const git_error *e = git_error_last();
    char part[PATH_SIZE];
    git_tree_entry *last;

    if (rc == 0) {
        return 0;
    }
    if (rc != GIT_ENOTFOUND || e == NULL || e->klass != GIT_ERROR_TREE) {
        return KVS_ECORRUPT;
    }
    last = entry_on_way(tree, path, part);
    if (last == NULL || marker_of(last) != MARKER_FOLDER) {
        git_tree_entry_free(last);
        return KVS_ENOTFOUND;
    }
    *ret_entry = last;
    return 0;
}

int mirror_has(const git_tree *tree, const char *path)
{
    git_tree_entry *entry = NULL;
    int found = strchr(path, '/') == NULL ? git_tree_entry_byname(tree, path) != NULL
                                          : find_entry(tree, path, &entry) != KVS_ENOTFOUND;

    git_tree_entry_free(entry);
    return found;
}

int mirror_has_folder(const git_tree *tree, const char *path)
{
    git_tree_entry *entry = NULL;
    int found = git_tree_entry_bypath(&entry, tree, path) == 0 &&
                git_tree_entry_type(entry) == GIT_OBJECT_TREE;

    git_tree_entry_free(entry);
    return found;
}

int mirror_file(git_repository *repo, const git_tree *tree, const char *path, const char *shown,
                size_t size_max, struct kvs_arena *arena, struct kvs_slice *ret_bytes,
                struct kvs_error *err)
{
    git_tree_entry *entry = NULL;
    int rc = path[0] == '\0' ? KVS_ENOTFOUND : find_entry(tree, path, &entry);

    if (rc == KVS_ECORRUPT) {
        return mirror_problem(err, rc, "cannot read the mirror");
    }
    if (rc != 0) {
        return kvs_err(err, KVS_ENOTFOUND, "there is no '%.100s'", shown);
    }
    rc = refuse_kind(entry, shown, err);
    rc = rc != 0
             ? rc
             : read_blob(repo, git_tree_entry_id(entry), shown, size_max, arena, ret_bytes, err);
    git_tree_entry_free(entry);
    return rc;
}

int mirror_read(git_repository *repo, const char *commit, const char *path, size_t size_max,
                struct kvs_arena *arena, struct kvs_slice *ret_bytes, struct kvs_error *err)
{
    git_tree *tree = NULL;
    int rc = mirror_tree(repo, commit, &tree, err);

    rc = rc != 0 ? rc : mirror_file(repo, tree, path, path, size_max, arena, ret_bytes, err);
    git_tree_free(tree);
    return rc == KVS_ENOTFOUND ? kvs_err(err, rc, "there is no '%.100s' at commit %s", path, commit)
                               : rc;
}

/* ---- changes --------------------------------------------------------------------------------- */

struct changes {
    git_repository *repo;
    int (*fn)(void *arg, const char *path);
    void *arg;
    struct kvs_error *err;
};

static int same(const git_tree_entry *a, const git_tree_entry *b)
{
    return a != NULL && b != NULL && git_oid_equal(git_tree_entry_id(a), git_tree_entry_id(b)) &&
           git_tree_entry_filemode(a) == git_tree_entry_filemode(b);
}

static int walk(struct changes *c, const git_tree *tree, const git_tree *good, const char *folder,
                uint32_t depth);

/* Compares the contents of a folder that has changed. */
static int walk_folder(struct changes *c, const git_tree_entry *entry, const git_tree_entry *was,
                       const char *path, uint32_t depth)
{
    git_tree *tree = NULL, *good = NULL;
    int rc;

    if (git_tree_lookup(&tree, c->repo, git_tree_entry_id(entry)) != 0) {
        return mirror_problem(c->err, KVS_ECORRUPT, "cannot read the mirror");
    }
    if (was != NULL && git_tree_entry_type(was) == GIT_OBJECT_TREE) {
        /* If this fails, all files in the folder count as new. */
        (void)git_tree_lookup(&good, c->repo, git_tree_entry_id(was));
    }
    rc = walk(c, tree, good, path, depth + 1);
    git_tree_free(good);
    git_tree_free(tree);
    return rc;
}

static int walk(struct changes *c, const git_tree *tree, const git_tree *good, const char *folder,
                uint32_t depth)
{
    char path[PATH_SIZE];
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < git_tree_entrycount(tree); i++) {
        const git_tree_entry *e = git_tree_entry_byindex(tree, i);
        const char *name = git_tree_entry_name(e);
        const git_tree_entry *was = good == NULL ? NULL : git_tree_entry_byname(good, name);

        if (same(e, was) || (size_t)snprintf(path, sizeof path, "%s%s%s", folder,
                                             depth == 0 ? "" : "/", name) >= sizeof path) {
            continue;
        }
        if (git_tree_entry_type(e) == GIT_OBJECT_TREE) {
            rc = depth < CONFIG_DEPTH_MAX ? walk_folder(c, e, was, path, depth) : 0;
        } else {
            rc = c->fn(c->arg, path);
        }
    }
    return rc;
}

int mirror_changes(git_repository *repo, const git_tree *tree, const git_tree *good,
                   int (*fn)(void *arg, const char *path), void *arg, struct kvs_error *err)
{
    struct changes c = {repo, fn, arg, err};

    return walk(&c, tree, good, "", 0);
}
