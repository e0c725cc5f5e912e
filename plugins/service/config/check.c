/* SPDX-License-Identifier: MIT
 *
 * Finds the invalid files of a commit; see config.h.
 *
 * Every commit is served. If a file is invalid, its last valid version is served instead until the
 * file is corrected. To do this, documents are read from the "content", a commit created here that
 * contains the valid versions. Its parents are the served commit and the last commits in which
 * those files were valid. If an application gets exactly the configuration of one of these parents,
 * that parent is reported as its version (ask.c).
 *
 * The valid version is searched along the first parents, so that servers agree whichever commits
 * they have seen. What was served before shortens that search, and is the fallback.
 *
 * For our own door, a secret that cannot be decrypted makes its file invalid, too. Then only the
 * version that was served before may stand in. With a wrong key, a search would end at the version
 * from before the secret was added, and bring back the value that the secret overrides. */
#include "config.h"

#include <stdlib.h>

#define PAST_COMMITS_MAX  1000u /* that are searched for a valid version of a file */
#define PAST_VERSIONS_MAX 20u   /* of the file that are checked there */
#define NEEDED_FILES_MAX  16u   /* invalid ones that are replaced for a request */

struct check {
    struct config *self;
    git_repository *repo;
    const char *commit;
    git_tree *tree;      /* the tree of `commit` */
    git_tree *good;      /* the content served before; NULL: none */
    const char *served;  /* the commit served before, if there is such content */
    const char *content; /* the commit of that content */
    const char *good_at; /* set while `good` is the tree of this earlier commit */
    struct config_problems *problems, *hints; /* hints: NULL if not wanted */
    struct config_problems *unneeded;         /* markers that are no problems; or NULL */
    struct kvs_error *err;
    git_tree_update *kept; /* valid versions of invalid files */
    size_t kept_count, kept_room;
    uint32_t searches_past, past_count;
    char past[CONFIG_PARENT_MAX][CONFIG_COMMIT_SIZE]; /* where that search has found some */
    /* The paths that are imported, and the files outside the folders that are read which were
     * checked because of them. */
    struct kvs_arena arena;
    struct values all;
    struct value imports, imported;
    void (*left_out)(void *arg, const char *path); /* see check_files; may be NULL */
    void *arg;
};

/* ---- configurations for kvsd ----------------------------------------------------------------- */

static int is_for_kvsd(const struct document *d)
{
    for (; d != NULL; d = d->next) {
        for (const struct value *v = d->root.child; v != NULL; v = v->next) {
            if ((v->key.len > 8 && memcmp(v->key.ptr, "plugins.", 8) == 0) ||
                (v->key.len > 5 && memcmp(v->key.ptr, "node.", 5) == 0)) {
                return 1;
            }
        }
    }
    return 0;
}

/* Checks one of the configurations that contain a document: that of the application name[0..cut]
 * with the profile after the dash. */
static int check_one(struct check *c, const char *name, int cut, int len, struct kvs_arena *arena)
{
    struct config_problems found = {0}, warnings = {0};
    struct asked who = {.name_count = 1, .label = c->self->label};
    struct resolver r;
    struct composed all;
    struct tree tree;
    int rc;

    who.names[0] = kvs_arena_printf(arena, "%.*s", cut, name);
    who.profile_count = cut < len;
    who.profiles[0] =
        cut < len ? kvs_arena_printf(arena, "%.*s", len - cut - 1, name + cut + 1) : NULL;
    if (who.names[0] == NULL || (cut < len && who.profiles[0] == NULL)) {
        return kvs_err(c->err, KVS_ENOMEM, "out of memory");
    }
    if (compose(c->self, c->repo, c->commit, &who, DOOR_OWN, arena, &all, &found, NULL) != 0) {
        return 0; /* caused by another document, which is checked separately */
    }
    rc = compose_tree(&all, DOOR_OWN, arena, &tree, &found);
    r = tree_resolver(&tree, &found);
    rc = rc != 0 ? rc : values_resolve(&r, &tree.root);
    rc = rc != 0 ? rc : composition_check(c->self, &tree, &found, &warnings, c->err);
    if (c->hints != NULL) {
        config_problems_merge(c->hints, &warnings);
    } else if (warnings.count > 0) {
        KVS_LOG(c->self->host, KVS_LOG_WARN, "plugin_unknown", "file='%s' reason='%s'",
                warnings.list[0].path, warnings.list[0].text);
    }
    config_problems_merge(c->problems, &found);
    return rc == KVS_ECONFLICT ? 0 : rc;
}

static int check_compositions(struct check *c, const char *path, struct kvs_arena *arena)
{
    const char *name = strrchr(path, '/');
    uint32_t before = c->problems->count;
    int len, rc = 0;

    name = name == NULL ? path : name + 1;
    len = (int)(strrchr(name, '.') - name);
    for (int cut = len; rc == 0 && cut > 0 && c->problems->count == before; cut--) {
        if (cut == len || name[cut] == '-') {
            rc = check_one(c, name, cut, len, arena);
        }
    }
    return rc;
}

/* ---- files ----------------------------------------------------------------------------------- */

/* Reads a file of this tree. If it is invalid, adds problems. Returns an error only if out of
 * memory, or if the mirror is damaged. */
static int check_file(struct check *c, git_tree *tree, const char *path, struct kvs_arena *arena,
                      struct config_problems *problems, struct document **ret)
{
    struct kvs_error err = {0};
    struct kvs_slice text;
    int rc = mirror_file(c->repo, tree, path, path, CONFIG_TEXT_MAX, arena, &text, &err);

    *ret = NULL;
    if (rc == 0) {
        *ret = document_parse(arena, path, text, DOOR_OWN, problems);
        return problems->no_memory ? kvs_err(c->err, KVS_ENOMEM, "out of memory") : 0;
    }
    if (rc == KVS_ECORRUPT || rc == KVS_ENOMEM) {
        return kvs_err(c->err, rc, "%s", err.msg);
    }
    config_problem_add(problems, path, 0, 0, "%s", err.msg);
    return 0;
}

/* Adds a file or folder of c->good to the list of kept ones. */
static int add_kept(struct check *c, const char *path)
{
    git_tree_entry *entry = NULL;
    git_tree_update *u;

    if (git_tree_entry_bypath(&entry, c->good, path) != 0) {
        return kvs_err(c->err, KVS_ECORRUPT, "cannot read the mirror");
    }
    if (c->kept_count == c->kept_room) {
        size_t room = 2 * c->kept_room + 8;
        git_tree_update *more = kvs_alloc(c->self->host, &config_memory, room * sizeof *more);

        if (more == NULL) {
            git_tree_entry_free(entry);
            return kvs_err(c->err, KVS_ENOMEM, "out of memory");
        }
        if (c->kept_count > 0) {
            memcpy(more, c->kept, c->kept_count * sizeof *more);
        }
        kvs_free(c->self->host, &config_memory, c->kept, c->kept_room * sizeof *more);
        c->kept = more;
        c->kept_room = room;
    }
    u = &c->kept[c->kept_count];
    *u = (git_tree_update){GIT_TREE_UPDATE_UPSERT, *git_tree_entry_id(entry),
                           git_tree_entry_filemode(entry), strdup(path)};
    git_tree_entry_free(entry);
    c->kept_count += u->path != NULL;
    return u->path == NULL ? kvs_err(c->err, KVS_ENOMEM, "out of memory") : 0;
}

static int is_kept(const struct check *c, const char *path)
{
    for (size_t i = 0; i < c->kept_count; i++) {
        if (strcmp(c->kept[i].path, path) == 0) {
            return 1;
        }
    }
    return 0;
}

static int keep_from_past(struct check *c, const char *from, const char *until, const char *path,
                          int is_parsed, int *ret_kept);

/* Records the last valid version of an invalid file, if there is one, so that it is served instead.
 * Does the same for the files that this version imports, if they were deleted. The recursion ends
 * because each file is recorded once. */
static int keep(struct check *c, const char *path, struct kvs_arena *arena, int *ret_kept)
{
    struct config_problems problems = {0};
    struct listed list[CONFIG_IMPORT_MAX];
    struct document *d;
    int rc;

    *ret_kept = is_kept(c, path);
    if (*ret_kept || c->good == NULL || !mirror_has(c->good, path)) {
        return 0;
    }
    rc = check_file(c, c->good, path, arena, &problems, &d);
    if (rc == 0 && problems.count > 0 && c->good_at != NULL) { /* broken before it was deleted */
        return keep_from_past(c, c->good_at, NULL, path, 0, ret_kept);
    }
    if (rc != 0 || problems.count > 0) {
        return rc;
    }
    rc = add_kept(c, path);
    *ret_kept = rc == 0;
    for (; rc == 0 && d != NULL; d = d->next) {
        uint32_t count = document_list(d, CONFIG_IMPORT, list, CONFIG_IMPORT_MAX);

        for (uint32_t i = 0; rc == 0 && i < count && i < CONFIG_IMPORT_MAX; i++) {
            const char *import;
            int ignored;

            rc = compose_import(c->good, &list[i], arena, &problems, &import);
            rc = rc == KVS_ENOMEM ? kvs_err(c->err, rc, "out of memory")
                 : import != NULL && !mirror_is_folder(import) && !mirror_has(c->tree, import)
                     ? keep(c, import, arena, &ignored)
                     : 0;
        }
    }
    return rc;
}

/* Adds a problem for each encrypted value that cannot be decrypted. */
static int check_seals(struct check *c, const struct document *d, struct kvs_arena *arena,
                       struct config_problems *problems)
{
    for (; d != NULL; d = d->next) {
        for (const struct value *v = d->root.child; v != NULL; v = v->next) {
            struct kvs_slice text;
            int rc;

            if (v->kind != VALUE_TEXT || !keys_is_sealed(v->text)) {
                continue;
            }
            rc = keys_open(&c->self->keys, v->text, arena, &text);
            if (rc == KVS_ENOMEM) {
                return kvs_err(c->err, rc, "out of memory");
            }
            if (rc != 0) {
                config_problem_add(problems, v->path, v->line, v->column, CONFIG_BAD_SECRET,
                                   (int)(v->key.len < 80 ? v->key.len : 80), v->key.ptr);
            }
        }
    }
    return 0;
}

static int remember(struct check *c, struct value *set, const char *path)
{
    struct kvs_slice name = kvs_slice_str(path);

    name.ptr = kvs_arena_strdup(&c->arena, name);
    return name.ptr == NULL || value_member(&c->all, set, name) == NULL
               ? kvs_err(c->err, KVS_ENOMEM, "out of memory")
               : 0;
}

/* Checks that the imported files exist, and remembers them for check_imported. */
static int check_imports(struct check *c, const struct document *d, struct kvs_arena *arena)
{
    struct listed list[CONFIG_IMPORT_MAX];
    const char *path;
    int rc = 0;

    for (; d != NULL && rc == 0; d = d->next) {
        uint32_t count = document_list(d, CONFIG_IMPORT, list, CONFIG_IMPORT_MAX);

        if (count > CONFIG_IMPORT_MAX) {
            config_problem_add(c->problems, d->path, list[0].value->line, list[0].value->column,
                               CONFIG_TOO_MANY_IMPORTS);
        }
        for (uint32_t i = 0; i < count && i < CONFIG_IMPORT_MAX && rc == 0; i++) {
            rc = compose_import(c->tree, &list[i], arena, c->problems, &path);
            rc = rc == KVS_ENOMEM ? kvs_err(c->err, rc, "out of memory")
                 : path != NULL   ? remember(c, &c->imports, path)
                                  : 0;
        }
    }
    return rc;
}

/* Frees an arena. Returns rc, unless the arena has failed: then the check was incomplete. */
static int arena_end(const struct check *c, struct kvs_arena *arena, int rc)
{
    int failed = kvs_arena_failed(arena);

    kvs_arena_fini(arena);
    return failed ? kvs_err(c->err, KVS_ENOMEM, "out of memory") : rc;
}

/* Adds the problems that make a file of c->commit invalid. */
static int check_validity(struct check *c, const char *path, struct kvs_arena *arena,
                          struct document **ret)
{
    uint32_t before = c->problems->count;
    int rc = check_file(c, c->tree, path, arena, c->problems, ret);

    rc = rc != 0 ? rc : check_imports(c, *ret, arena);
    if (rc == 0 && c->problems->count == before && is_for_kvsd(*ret)) {
        rc = check_compositions(c, path, arena);
    }
    return rc;
}

static void past_add(struct check *c, const char *commit)
{
    for (uint32_t i = 0; i < c->past_count; i++) {
        if (strcmp(c->past[i], commit) == 0) {
            return;
        }
    }
    if (c->past_count < CONFIG_PARENT_MAX) {
        memcpy(c->past[c->past_count++], commit, CONFIG_COMMIT_SIZE);
    }
}

/* Keeps the version of an earlier commit, if it was valid there. */
static int keep_from(struct check *c, const char *commit, git_tree *tree, const char *path,
                     int *ret_kept)
{
    struct config_problems problems = {0};
    struct check then = {.self = c->self,
                         .repo = c->repo,
                         .commit = commit,
                         .tree = tree,
                         .problems = &problems,
                         .err = c->err};
    const char *good_at = c->good_at;
    git_tree *good = c->good;
    struct document *d;
    int rc;

    kvs_arena_init(&then.arena, c->self->host, NULL, 0);
    then.all.arena = &then.arena;
    rc = check_validity(&then, path, &then.arena, &d);
    if (rc == 0 && problems.count == 0) {
        c->good = tree;
        c->good_at = commit;
        rc = keep(c, path, &then.arena, ret_kept);
        c->good = good;
        c->good_at = good_at;
        past_add(c, commit);
    }
    return arena_end(c, &then.arena, rc);
}

/* Searches the commits between `from` and `until` (may be NULL), back to where the file was added.
 * If the file could be parsed, other files may be why it is invalid, so in the nearest commits it
 * is checked even if it is the same. */
static int keep_from_past(struct check *c, const char *from, const char *until, const char *path,
                          int is_parsed, int *ret_kept)
{
    char commit[CONFIG_COMMIT_SIZE];
    uint32_t checked_count = 0;
    git_oid checked = {0};
    int rc = 0, goes_on = until == NULL || strcmp(from, until) != 0;

    memcpy(commit, from, sizeof commit);
    for (uint32_t i = 0; goes_on && i < PAST_COMMITS_MAX; i++) {
        git_tree_entry *entry = NULL;
        git_tree *tree = NULL;

        goes_on = mirror_parent(c->repo, commit, 0, commit) &&
                  (until == NULL || strcmp(commit, until) != 0) &&
                  mirror_tree(c->repo, commit, &tree, NULL) == 0 &&
                  git_tree_entry_bypath(&entry, tree, path) == 0;
        if (goes_on && ((is_parsed && i < PAST_VERSIONS_MAX / 2) ||
                        !git_oid_equal(git_tree_entry_id(entry), &checked))) {
            checked = *git_tree_entry_id(entry);
            rc = keep_from(c, commit, tree, path, ret_kept);
            goes_on = rc == 0 && !*ret_kept && ++checked_count < PAST_VERSIONS_MAX;
        }
        git_tree_entry_free(entry);
        git_tree_free(tree);
    }
    return rc;
}

static int check_document(struct check *c, const char *path)
{
    uint32_t before = c->problems->count;
    struct kvs_arena arena;
    struct document *d;
    int rc, kept = 0;

    if (c->self->stopping) { /* do not check thousands of files first */
        return kvs_err(c->err, KVS_ECANCELED, "the server is stopping");
    }
    kvs_arena_init(&arena, c->self->host, NULL, 0);
    rc = check_validity(c, path, &arena, &d);
    if (rc == 0 && c->problems->count > before) {
        if (c->served != NULL) {
            rc = keep_from_past(c, c->commit, c->served, path, d != NULL, &kept);
        }
        rc = rc != 0 ? rc : keep(c, path, &arena, &kept);
        if (rc == 0 && !kept && c->searches_past) {
            rc = keep_from_past(c, c->commit, NULL, path, d != NULL, &kept);
        }
    }
    for (uint32_t i = before; kept && i < c->problems->count && i < CONFIG_PROBLEM_MAX; i++) {
        c->problems->list[i].serving = SERVING_GOOD_VERSION;
    }
    if (rc == 0 && c->problems->count == before) {
        rc = check_seals(c, d, &arena, c->problems);
        rc = rc != 0 || c->hints == NULL
                 ? rc
                 : hints_find(c->self, c->repo, c->commit, path, d, &arena, c->hints);
    }
    return arena_end(c, &arena, rc);
}

static int check_path(void *arg, const char *path)
{
    struct check *c = arg;

    return compose_reads(c->self, path) ? check_document(c, path) : 0;
}

/* Whether a document imports this file, its folder, or the file that it is a version of. */
static int is_imported(const struct check *c, const char *path)
{
    const char *slash = strrchr(path, '/'), *name = slash == NULL ? path : slash + 1;
    char base[1200];

    if (value_find(&c->all, &c->imports, kvs_slice_str(path)) != NULL) {
        return 1;
    }
    if (!document_is_one(name)) {
        return 0;
    }
    for (const char *dash = strchr(name, '-'); dash != NULL; dash = strchr(dash + 1, '-')) {
        (void)snprintf(base, sizeof base, "%.*s%s", (int)(dash - path), path, strrchr(name, '.'));
        if (value_find(&c->all, &c->imports, kvs_slice_str(base)) != NULL) {
            return 1;
        }
    }
    return value_find(&c->all, &c->imports, kvs_slice(path, (size_t)(name - path))) != NULL;
}

/* Checks an imported file once, unless that is done anyway because of its folder. */
static int check_imported(void *arg, const char *path)
{
    struct check *c = arg;
    int rc;

    if (compose_reads(c->self, path) ||
        value_find(&c->all, &c->imported, kvs_slice_str(path)) != NULL || !is_imported(c, path)) {
        return 0;
    }
    if (c->hints != NULL && !document_is_one(path)) {
        config_problem_add(
            c->hints, path, 0, 0,
            "is imported, but not read: its name must end in .yml, .yaml or .properties");
    }
    rc = remember(c, &c->imported, path);
    return rc != 0 ? rc : check_document(c, path);
}

/* Whether the change of this file can make unchanged documents invalid, because they import it.
 * That is so if the file was deleted, or is only checked as an import. */
static int may_be_import(void *arg, const char *path)
{
    const struct check *c = arg;

    return document_is_one(path) && (!compose_reads(c->self, path) || !mirror_has(c->tree, path));
}

/* Reports a document that no application gets. */
static int find_left_out(void *arg, const char *path)
{
    const struct check *c = arg;

    if (document_is_one(path) && !compose_reads(c->self, path) &&
        value_find(&c->all, &c->imported, kvs_slice_str(path)) == NULL) {
        c->left_out(c->arg, path);
    }
    return 0;
}

/* Reports a marker, unless it was checked as a document. If a folder has become unreadable, keeps
 * what was served of it. */
static int check_marker(void *arg, const char *path)
{
    struct check *c = arg;
    enum marker marker = marker_at(c->tree, path);
    uint32_t at = c->problems->count;
    int is_kept, is_needed;

    if (marker == MARKER_NONE || compose_reads(c->self, path) ||
        value_find(&c->all, &c->imported, kvs_slice_str(path)) != NULL) {
        return 0;
    }
    is_kept = marker == MARKER_FOLDER && c->good != NULL && mirror_has_folder(c->good, path);
    is_needed = is_kept || marker_is_needed(c->self, marker, path, &c->imports);
    if ((!is_needed && c->unneeded == NULL) ||
        !marker_report(c->self, marker, path, is_needed ? c->problems : c->unneeded) || !is_kept) {
        return 0;
    }
    if (at < CONFIG_PROBLEM_MAX) {
        c->problems->list[at].serving = SERVING_GOOD_VERSION;
    }
    return add_kept(c, path);
}

/* Checks the files that differ from c->good, or all files. */
static int check_tree(struct check *c, int all)
{
    int rc = mirror_tree(c->repo, c->commit, &c->tree, c->err);

    if (rc != 0) {
        return rc;
    }
    kvs_arena_init(&c->arena, c->self->host, NULL, 0);
    c->all.arena = &c->arena;
    all = all || c->good == NULL ||
          mirror_changes(c->repo, c->tree, c->good, may_be_import, c, NULL) != 0 ||
          mirror_changes(c->repo, c->good, c->tree, may_be_import, c, NULL) != 0;
    rc = mirror_changes(c->repo, c->tree, all ? NULL : c->good, check_path, c, c->err);
    for (uint32_t known = 0; rc == 0 && known < c->imports.count;) { /* those may import others */
        known = c->imports.count;
        rc = mirror_changes(c->repo, c->tree, NULL, check_imported, c, c->err);
    }
    rc = rc != 0 ? rc : mirror_changes(c->repo, c->tree, NULL, check_marker, c, c->err);
    if (rc == 0 && c->left_out != NULL) {
        rc = mirror_changes(c->repo, c->tree, NULL, find_left_out, c, c->err);
    }
    return arena_end(c, &c->arena, rc);
}

/* Finds one of the commits from which documents were served until now, by its index. Returns 0 if
 * there are no more. */
static int served_before(const struct check *c, uint32_t index, char ret[CONFIG_COMMIT_SIZE])
{
    const struct config *self = c->self;

    if (c->served == NULL) {
        return 0;
    }
    if (strcmp(self->version, c->content) != 0) {
        return mirror_parent(c->repo, c->content, index, ret);
    }
    memcpy(ret, self->version, sizeof self->version);
    return index == 0;
}

/* Whether this commit contains the valid version of an invalid file. */
static int holds_kept(const struct check *c, const char *commit)
{
    git_tree *tree = NULL;
    int found = 0;

    if (mirror_tree(c->repo, commit, &tree, NULL) != 0) {
        return 0;
    }
    for (size_t i = 0; !found && i < c->kept_count; i++) {
        git_tree_entry *entry = NULL;

        found = git_tree_entry_bypath(&entry, tree, c->kept[i].path) == 0 &&
                git_oid_equal(git_tree_entry_id(entry), &c->kept[i].id);
        git_tree_entry_free(entry);
    }
    git_tree_free(tree);
    return found;
}

/* Creates the content: a commit like the served one, but with the valid versions of invalid
 * files. */
static int put_kept(struct check *c, char ret_content[CONFIG_COMMIT_SIZE])
{
    char parents[CONFIG_PARENT_MAX][CONFIG_COMMIT_SIZE];
    const git_error *e;
    uint32_t count = 1;
    git_oid id;

    if (mirror_tree_with(c->repo, c->tree, c->kept, c->kept_count, &id) != 0) {
        e = git_error_last();
        return kvs_err(c->err, KVS_EIO, "cannot save the last good version of '%.100s': %s",
                       c->kept[0].path, e == NULL ? "unknown error" : e->message);
    }
    memcpy(parents[0], c->commit, sizeof parents[0]);
    for (uint32_t i = 0; count < CONFIG_PARENT_MAX && served_before(c, i, parents[count]); i++) {
        count += holds_kept(c, parents[count]) ? 1 : 0;
    }
    for (uint32_t i = 0; count < CONFIG_PARENT_MAX && i < c->past_count; i++) {
        memcpy(parents[count++], c->past[i], sizeof parents[0]);
    }
    return mirror_commit(c->repo, &id, parents, count, ret_content, c->err);
}

static void check_fini(struct check *c)
{
    for (size_t i = 0; i < c->kept_count; i++) {
        free((char *)(uintptr_t)c->kept[i].path);
    }
    kvs_free(c->self->host, &config_memory, c->kept, c->kept_room * sizeof *c->kept);
    git_tree_free(c->good);
    git_tree_free(c->tree);
}

/* Sets what was served until now at this door. */
static void good_open(struct check *c, enum door door)
{
    c->content = c->self->contents.of[door];
    if (c->content[0] != '\0' && mirror_tree(c->repo, c->content, &c->good, NULL) != 0) {
        c->good = NULL; /* lost with a damaged mirror */
    }
    c->served = c->good == NULL ? NULL : c->self->version;
}

static int count_bad_secrets(struct check *c, git_tree *tree, const char *path,
                             struct kvs_arena *arena, uint32_t *ret_count)
{
    struct config_problems ignored = {0}, found = {0};
    struct document *d;
    int rc = check_file(c, tree, path, arena, &ignored, &d);

    if (rc == 0) {
        rc = check_seals(c, d, arena, &found);
    }
    *ret_count = found.count;
    return rc;
}

/* Keeps the served version of a changed file, if only that one can be decrypted. */
static int keep_decrypted(void *arg, const char *path)
{
    struct check *c = arg;
    uint32_t bad_now = 0, bad_before = 0;
    struct kvs_arena arena;
    int rc, kept = 0;

    if (!document_is_one(path) || !mirror_has(c->good, path)) {
        return 0;
    }
    kvs_arena_init(&arena, c->self->host, NULL, 0);
    rc = count_bad_secrets(c, c->tree, path, &arena, &bad_now);
    if (rc == 0 && bad_now > 0) {
        rc = count_bad_secrets(c, c->good, path, &arena, &bad_before);
    }
    if (rc == 0 && bad_now > 0 && bad_before == 0) {
        rc = keep(c, path, &arena, &kept);
    }
    for (uint32_t i = 0; kept && i < c->problems->count && i < CONFIG_PROBLEM_MAX; i++) {
        if (strcmp(c->problems->list[i].path, path) == 0) {
            c->problems->list[i].serving = SERVING_GOOD_VERSION;
        }
    }
    return arena_end(c, &arena, rc);
}

/* Makes the content for our own door from that for Spring's. */
static int check_secrets(const struct check *whole, struct config_contents *contents)
{
    const char *base = contents->of[DOOR_SPRING];
    char parent[CONFIG_COMMIT_SIZE];
    struct check c = {.self = whole->self,
                      .repo = whole->repo,
                      .commit = whole->commit,
                      .problems = whole->problems,
                      .err = whole->err};
    int rc = mirror_tree(c.repo, base, &c.tree, c.err);

    good_open(&c, DOOR_OWN);
    if (rc == 0 && c.good != NULL) {
        rc = mirror_changes(c.repo, c.tree, c.good, keep_decrypted, &c, c.err);
    }
    for (uint32_t i = 1; whole->kept_count > 0 && mirror_parent(c.repo, base, i, parent); i++) {
        past_add(&c, parent);
    }
    if (rc == 0 && c.kept_count > 0) {
        rc = put_kept(&c, contents->of[DOOR_OWN]);
    }
    check_fini(&c);
    return rc;
}

int check_commit(struct config *self, git_repository *repo, const char *commit, int all,
                 struct config_problems *problems, struct config_problems *left_out,
                 struct config_contents *ret, struct kvs_error *err)
{
    struct check c = {.self = self,
                      .repo = repo,
                      .commit = commit,
                      .problems = problems,
                      .unneeded = left_out,
                      .err = err,
                      .searches_past = 1};
    int rc;

    memset(problems, 0, sizeof *problems);
    memset(left_out, 0, sizeof *left_out);
    memcpy(ret->of[DOOR_SPRING], commit, CONFIG_COMMIT_SIZE);
    good_open(&c, DOOR_SPRING);
    rc = check_tree(&c, all);
    if (rc == 0 && c.kept_count > 0) {
        rc = put_kept(&c, ret->of[DOOR_SPRING]);
    }
    memcpy(ret->of[DOOR_OWN], ret->of[DOOR_SPRING], CONFIG_COMMIT_SIZE);
    if (rc == 0 && problems->count > 0) {
        rc = check_secrets(&c, ret);
    }
    check_fini(&c);
    return rc;
}

/* Keeps a valid version of the first file of `content` that the application cannot read. */
static int keep_needed(struct check *c, const struct asked *who, enum door door,
                       const char *content)
{
    struct config_problems found = {0};
    struct kvs_arena arena;
    struct composed all;
    int rc;

    kvs_arena_init(&arena, c->self->host, NULL, 0);
    rc = compose(c->self, c->repo, content, who, door, &arena, &all, &found, NULL);
    rc = rc == KVS_ECONFLICT && found.count > 0 ? check_document(c, found.list[0].path) : 0;
    return arena_end(c, &arena, rc);
}

int check_needed(struct config *self, git_repository *repo, const char *commit,
                 const struct asked *who, enum door door, char ret_content[CONFIG_COMMIT_SIZE],
                 struct kvs_error *err)
{
    struct config_problems problems = {0};
    struct check c = {.self = self,
                      .repo = repo,
                      .commit = commit,
                      .problems = &problems,
                      .err = err,
                      .searches_past = 1};
    int rc = mirror_tree(repo, commit, &c.tree, err);

    memcpy(ret_content, commit, CONFIG_COMMIT_SIZE);
    kvs_arena_init(&c.arena, self->host, NULL, 0);
    c.all.arena = &c.arena;
    for (uint32_t i = 0; rc == 0 && i < NEEDED_FILES_MAX; i++) {
        size_t before = c.kept_count;

        rc = keep_needed(&c, who, door, ret_content);
        if (rc != 0 || c.kept_count == before) {
            break;
        }
        rc = put_kept(&c, ret_content);
    }
    check_fini(&c);
    return arena_end(&c, &c.arena, rc);
}

int check_files(struct config *self, git_repository *repo, const char *commit,
                struct config_problems *problems, struct config_problems *hints,
                void (*left_out)(void *arg, const char *path), void *arg, struct kvs_error *err)
{
    struct check c = {.self = self,
                      .repo = repo,
                      .commit = commit,
                      .problems = problems,
                      .hints = hints,
                      .left_out = left_out,
                      .arg = arg,
                      .err = err};
    int rc = check_tree(&c, 1);

    git_tree_free(c.tree);
    return rc;
}
