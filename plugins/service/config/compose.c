/* SPDX-License-Identifier: MIT
 *
 * Selects the documents of an application; see config.h. These criteria determine their precedence;
 * the first one is the most important. In each line, the highest precedence comes first:
 *
 *   profile    the last one requested, then earlier ones, then files without a profile
 *   folder     the last search path, then earlier ones, then the root of the repository
 *   name       the application's, then `application`, which applies to all
 *   extension  .properties, .yml, .yaml
 *   position   later documents of a file
 *
 * Missing files are ignored. Files in `spring.config.import` take precedence over the document that
 * imports them, their versions for a profile over them, and the overrides in the settings over
 * everything. */
#include "config.h"

#include <stdio.h>

#define EVERYBODY    "application"
#define FOLDER_MAX   1000u
#define VISITED_MAX  100000u /* folders that are looked at for a request */
#define LEVEL_MAX    64u     /* how deep ** goes */
#define IMPORTED_MAX 256u    /* files per request */

static const char *const ENDINGS[] = {".properties", ".yml", ".yaml", NULL};

/* ---- folders --------------------------------------------------------------------------------- */

struct folder {
    const char *path; /* "" or "shared/" */
    git_tree *tree;
};

struct work {
    const struct config *self;
    git_repository *repo;
    const struct asked *who;
    enum door door;
    struct kvs_arena *arena;
    struct config_problems *problems;
    struct kvs_error *err;
    struct composed *out;
    struct folder *folders;
    uint32_t folder_count, visited;
    /* The requested profiles, or "default"; then the profiles that they include. */
    const char *profiles[CONFIG_PROFILE_MAX];
    uint32_t profile_count;
    const char *imports[IMPORTED_MAX]; /* paths */
    uint32_t import_count;
};

static int add_folder(struct work *w, const char *path, const git_tree *tree)
{
    struct folder *f = &w->folders[w->folder_count];

    for (uint32_t i = 0; i < w->folder_count; i++) {
        if (strcmp(w->folders[i].path, path) == 0) {
            return 0;
        }
    }
    if (w->folder_count == FOLDER_MAX) {
        return kvs_err(w->err, KVS_ETOOMANY, "search_paths match more than %u folders", FOLDER_MAX);
    }
    f->path = path;
    if (git_tree_dup(&f->tree, (git_tree *)(uintptr_t)tree) != 0) {
        return kvs_err(w->err, KVS_ENOMEM, "out of memory");
    }
    w->folder_count++;
    return 0;
}

/* Adds the folders below `tree` whose names match the rest of a pattern. Recursion is limited by
 * the pattern and LEVEL_MAX. */
static int match_folders(struct work *w, const git_tree *tree, const char *path,
                         const char *pattern, uint32_t level)
{
    const char *rest = pattern;
    struct kvs_slice segment = search_segment(&rest);
    int is_deep = kvs_slice_eq_str(segment, "**"), rc = 0;

    if (segment.len == 0) {
        return path[0] == '\0' ? 0 : add_folder(w, path, tree);
    }
    if (is_deep && (++w->visited > VISITED_MAX || level > LEVEL_MAX)) {
        return kvs_err(w->err, KVS_ETOOMANY,
                       "search_paths with ** look at more than %u folders, or "
                       "%u levels: name the folders",
                       VISITED_MAX, LEVEL_MAX);
    }
    if (is_deep && *rest != '\0') {
        rc = match_folders(w, tree, path, rest, level);
    }
    for (size_t i = 0; rc == 0 && i < git_tree_entrycount(tree); i++) {
        const git_tree_entry *e = git_tree_entry_byindex(tree, i);
        const char *name = git_tree_entry_name(e), *below;
        git_tree *child = NULL;

        /* A wildcard passes over such a folder, which may have nothing to do with the server. */
        if (marker_of(e) == MARKER_FOLDER && kvs_slice_eq_str(segment, name)) {
            return kvs_err(w->err, KVS_ECONFLICT, "the folder '%.50s%.50s' " CONFIG_UNREADABLE,
                           path, name);
        }
        if (git_tree_entry_type(e) != GIT_OBJECT_TREE ||
            !search_segment_matches(segment, kvs_slice_str(name))) {
            continue;
        }
        below = kvs_arena_printf(w->arena, "%s%s/", path, name);
        if (below == NULL) {
            return kvs_err(w->err, KVS_ENOMEM, "out of memory");
        }
        if (git_tree_lookup(&child, w->repo, git_tree_entry_id(e)) != 0) {
            return kvs_err(w->err, KVS_ECORRUPT, "cannot read folder '%.100s' of the mirror",
                           below);
        }
        rc = is_deep && *rest == '\0' ? add_folder(w, below, child) : 0;
        rc = rc != 0 ? rc : match_folders(w, child, below, is_deep ? pattern : rest, level + 1);
        git_tree_free(child);
    }
    return rc;
}

/* Replaces "{what}" in a pattern with a name. A name that is itself a pattern matches nothing. */
static const char *filled(struct work *w, const char *pattern, const char *what, const char *name)
{
    const char *at = pattern == NULL ? NULL : strstr(pattern, what);

    if (at == NULL) {
        return pattern;
    }
    if (name[strcspn(name, "*?[\\")] != '\0') {
        return "";
    }
    pattern = kvs_arena_printf(w->arena, "%.*s%s%s", (int)(at - pattern), pattern, name,
                               at + strlen(what));
    return filled(w, pattern, what, name); /* this ends, because names contain no braces */
}

static int find_folders(struct work *w, const git_tree *top)
{
    const struct kvs_str_list *paths = &w->self->conf->search_paths;
    int rc = add_folder(w, "", top);

    for (uint64_t i = 0; i < paths->count; i++) {
        for (uint32_t p = 0; p < w->profile_count; p++) {
            for (uint32_t n = 0; rc == 0 && n < w->who->name_count; n++) {
                const char *pattern = filled(w, paths->items[i], "{application}", w->who->names[n]);

                pattern = filled(w, pattern, "{profile}", w->profiles[p]);
                pattern = filled(w, pattern, "{label}", w->who->label);
                rc = pattern == NULL ? kvs_err(w->err, KVS_ENOMEM, "out of memory")
                                     : match_folders(w, top, "", pattern, 0);
            }
        }
    }
    return rc;
}

/* ---- documents ------------------------------------------------------------------------------- */

static int add(const struct work *w, struct composed *out, struct document *d)
{
    if (out->count == out->room) {
        uint32_t room = 2 * out->room + 16;
        struct document **more = kvs_arena_alloc(w->arena, room * sizeof(struct document *));

        if (more == NULL) {
            return kvs_err(w->err, KVS_ENOMEM, "out of memory");
        }
        if (out->count > 0) {
            memcpy(more, out->list, out->count * sizeof(struct document *));
        }
        out->list = more;
        out->room = room;
    }
    out->list[out->count++] = d;
    return 0;
}

static struct kvs_slice as_invalid(struct kvs_arena *arena, struct kvs_slice name)
{
    static const char PREFIX[] = "invalid.";
    char *text = kvs_arena_alloc(arena, sizeof PREFIX + name.len);

    if (text != NULL) {
        memcpy(text, PREFIX, sizeof PREFIX);
        memcpy(text + sizeof PREFIX - 1, name.ptr, name.len + 1);
    }
    return kvs_slice(text, sizeof PREFIX - 1 + name.len);
}

/* Decrypts values. For one that cannot be decrypted, Spring's clients expect `invalid.NAME` with
 * the value <n/a>. Our own get an error, since they would use the value that it overrides. */
static int open_values(struct work *w, struct document *d)
{
    int rc;

    for (struct value *v = d->root.child; v != NULL; v = v->next) {
        if (v->kind != VALUE_TEXT || !keys_is_sealed(v->text)) {
            continue;
        }
        v->state = VALUE_IS_FINAL;
        rc = keys_open(&w->self->keys, v->text, w->arena, &v->text);
        if (rc == 0) {
            continue;
        }
        if (rc == KVS_ENOMEM) {
            return kvs_err(w->err, rc, "out of memory");
        }
        if (w->door == DOOR_OWN) {
            config_problem_add(w->problems, v->path, v->line, v->column, CONFIG_BAD_SECRET,
                               (int)(v->key.len < 80 ? v->key.len : 80), v->key.ptr);
            return KVS_ECONFLICT;
        }
        v->text = kvs_slice_str("<n/a>");
        v->key = as_invalid(w->arena, v->key);
        v->own = as_invalid(w->arena, v->own);
        v->dotted_len = (uint32_t)v->own.len;
        if (v->key.ptr == NULL || v->own.ptr == NULL) {
            return kvs_err(w->err, KVS_ENOMEM, "out of memory");
        }
    }
    return 0;
}

/* Adds the documents of a file, the last one first. */
static int add_documents(const struct work *w, struct composed *out, struct document *d)
{
    struct document *reversed = NULL, *next;
    int rc = 0;

    for (; d != NULL; d = next) {
        next = d->next;
        d->next = reversed;
        reversed = d;
    }
    for (d = reversed; rc == 0 && d != NULL; d = d->next) {
        rc = d->root.child == NULL ? 0 : add(w, out, d);
    }
    return rc;
}

/* Adds the documents of a file below a folder. `path` is its whole path. */
static int read_file(struct work *w, const git_tree *folder, const char *file, const char *path,
                     struct composed *out)
{
    uint32_t before = w->problems->count;
    struct kvs_slice text;
    struct document *d;
    int rc = mirror_file(w->repo, folder, file, path, CONFIG_TEXT_MAX, w->arena, &text, w->err);

    if (rc != 0 && rc != KVS_ENOMEM && rc != KVS_ECORRUPT) {
        config_problem_add(w->problems, path, 0, 0, "%s", w->err == NULL ? "" : w->err->msg);
        return KVS_ECONFLICT;
    }
    if (rc != 0) {
        return rc;
    }
    w->out->file_count++;
    d = document_parse(w->arena, path, text, w->door, w->problems);
    if (w->problems->no_memory) {
        return kvs_err(w->err, KVS_ENOMEM, "out of memory");
    }
    return w->problems->count > before ? KVS_ECONFLICT : add_documents(w, out, d);
}

/* Like read_file, for a name that the request has chosen. */
static int read_asked(struct work *w, const struct folder *f, const char *file,
                      struct composed *out)
{
    const char *path;

    if (!mirror_has(f->tree, file)) {
        return 0;
    }
    path = kvs_arena_printf(w->arena, "%s%s", f->path, file);
    if (path == NULL) {
        return kvs_err(w->err, KVS_ENOMEM, "out of memory");
    }
    if (owners_hide(w->self, w->who->owners, path)) {
        return owners_refuse(path, w->err);
    }
    return read_file(w, f->tree, file, path, out);
}

/* Reads all files of a profile, or those without a profile if it is NULL. */
static int read_profile(struct work *w, const char *profile, struct composed *out)
{
    int is_all = w->who->name_count == 1 && strcmp(w->who->names[0], EVERYBODY) == 0, rc = 0;
    char file[2 * CONFIG_NAME_MAX + 16];

    for (uint32_t f = w->folder_count; f-- > 0;) {
        for (uint32_t n = w->who->name_count + !is_all; n-- > 0;) {
            const char *name = is_all || n == 0 ? EVERYBODY : w->who->names[n - 1];

            for (const char *const *e = ENDINGS; rc == 0 && *e != NULL; e++) {
                (void)snprintf(file, sizeof file, "%s%s%s%s", name, profile == NULL ? "" : "-",
                               profile == NULL ? "" : profile, *e);
                rc = read_asked(w, &w->folders[f], file, out);
            }
        }
    }
    return rc;
}

/* ---- imports --------------------------------------------------------------------------------- */

static int add_applying(struct work *w, struct composed *from);

/* Returns the path of the file for a profile: "sites/nginx.conf" becomes
 * "sites/nginx-PROFILE.conf". */
static const char *of_profile(struct kvs_arena *arena, const char *path, const char *profile)
{
    const char *slash = strrchr(path, '/'), *dot = strrchr(path, '.');
    int len =
        (int)(dot == NULL || (slash != NULL && dot < slash) ? strlen(path) : (size_t)(dot - path));

    return kvs_arena_printf(arena, "%.*s-%s%s", len, path, profile, path + len);
}

int compose_import(const git_tree *top, const struct listed *it, struct kvs_arena *arena,
                   struct config_problems *problems, const char **ret_path)
{
    const char *from = it->value->path, *slash = strrchr(from, '/'),
               *name = kvs_arena_strdup(arena, it->text);
    int folder = slash == NULL ? 0 : (int)(slash + 1 - from), is_optional, is_inside;
    char *path;

    *ret_path = NULL;
    if (name == NULL) {
        return KVS_ENOMEM;
    }
    is_optional = strncmp(name, "optional:", 9) == 0;
    name += is_optional ? 9 : 0;
    name += strncmp(name, "file:", 5) == 0 ? 5 : 0;
    if (strchr(name, ':') != NULL || name[0] == '/') {
        return 0;
    }
    path = kvs_arena_printf(arena, "%.*s%s", folder, from, name);
    if (path == NULL) {
        return KVS_ENOMEM;
    }
    is_inside = mirror_path_tidy(path);
    if (is_optional || (is_inside && (*path == '\0' || mirror_has(top, path)))) {
        *ret_path = is_inside ? path : NULL;
        return 0;
    }
    config_problem_add(problems, from, it->value->line, it->value->column,
                       "imports '%.60s', which %s. If it is optional, write 'optional:' before it",
                       is_inside ? path : name,
                       is_inside ? "does not exist" : "is outside the repository");
    return KVS_ECONFLICT;
}

static const char *name_of(const char *path)
{
    const char *slash = strrchr(path, '/');

    return slash == NULL ? path : slash + 1;
}

/* Reads an imported file, unless it is missing or was imported before. `path` is NULL if there was
 * no memory for it. The import spells out given_len bytes of its name, and the request the rest. */
static int import_file(struct work *w, const char *path, size_t given_len)
{
    struct composed found = {0};
    int rc;

    if (path == NULL) {
        return kvs_err(w->err, KVS_ENOMEM, "out of memory");
    }
    for (uint32_t i = 0; i < w->import_count; i++) {
        if (strcmp(w->imports[i], path) == 0) {
            return 0;
        }
    }
    if (!mirror_has(w->folders[0].tree, path)) {
        return 0;
    }
    if (owners_hide_name(w->who->owners, name_of(path), given_len)) {
        return owners_refuse(path, w->err);
    }
    if (w->import_count == IMPORTED_MAX) {
        return kvs_err(w->err, KVS_ETOOMANY, "more than %u files are imported", IMPORTED_MAX);
    }
    w->imports[w->import_count++] = path;
    rc = read_file(w, w->folders[0].tree, path, path, &found);
    return rc != 0 ? rc : add_applying(w, &found);
}

/* Reads the version of an import for a profile, or the import itself if that is NULL. A folder
 * stands for the files that the application would get from it as a search path. */
static int import_profile(struct work *w, const char *path, const char *profile)
{
    int rc = 0;

    if (!mirror_is_folder(path)) {
        const char *name = name_of(path), *dot = strrchr(name, '.');

        return import_file(w, profile == NULL ? path : of_profile(w->arena, path, profile),
                           dot == NULL ? strlen(name) : (size_t)(dot - name));
    }
    for (uint32_t f = 0; f < w->folder_count; f++) {
        if (strcmp(w->folders[f].path, path) == 0) {
            return 0; /* it is read anyway */
        }
    }
    for (uint32_t n = w->who->name_count + 1; n-- > 0;) {
        for (const char *const *e = ENDINGS; rc == 0 && *e != NULL; e++) {
            rc = import_file(w,
                             kvs_arena_printf(w->arena, "%s%s%s%s%s", path,
                                              n == 0 ? EVERYBODY : w->who->names[n - 1],
                                              profile == NULL ? "" : "-",
                                              profile == NULL ? "" : profile, *e),
                             0);
        }
    }
    return rc;
}

/* Reads the imports of a document, the last one first, and all versions for a profile before those
 * of an earlier profile. */
static int import_all(struct work *w, const struct document *d)
{
    struct listed list[CONFIG_IMPORT_MAX];
    const char *paths[CONFIG_IMPORT_MAX];
    uint32_t count = document_list(d, CONFIG_IMPORT, list, CONFIG_IMPORT_MAX);
    int rc = 0;

    if (count > CONFIG_IMPORT_MAX) {
        config_problem_add(w->problems, d->path, list[0].value->line, list[0].value->column,
                           CONFIG_TOO_MANY_IMPORTS);
        return KVS_ECONFLICT;
    }
    for (uint32_t i = 0; rc == 0 && i < count; i++) {
        rc = compose_import(w->folders[0].tree, &list[i], w->arena, w->problems, &paths[i]);
    }
    for (uint32_t p = w->profile_count + 1; rc == 0 && p-- > 0;) {
        for (uint32_t i = count; rc == 0 && i-- > 0;) {
            rc = paths[i] == NULL ? 0
                                  : import_profile(w, paths[i], p == 0 ? NULL : w->profiles[p - 1]);
        }
    }
    return rc;
}

/* ---- an application -------------------------------------------------------------------------- */

/* Adds those documents of `from` that apply to the request, each after the files that it imports.
 * Recursion is as deep as the imports. */
static int add_applying(struct work *w, struct composed *from)
{
    int rc = 0;

    for (uint32_t i = 0; rc == 0 && i < from->count; i++) {
        struct document *d = from->list[i];

        if (!document_applies(d, w->profiles, w->profile_count, w->problems)) {
            continue;
        }
        rc = import_all(w, d);
        rc = rc != 0 ? rc : open_values(w, d);
        rc = rc != 0 ? rc : add(w, w->out, d);
    }
    return rc;
}

/* Reads the files without a profile first, because they may include further profiles, but adds
 * their documents last, because they have the lowest precedence. */
static int read_files(struct work *w)
{
    struct composed weak = {0}, strong = {0};
    int rc = read_profile(w, NULL, &weak);

    if (rc == 0) {
        rc = profiles_expand(weak.list, weak.count, w->arena, w->profiles, &w->profile_count);
        rc =
            rc == 0 ? 0
            : rc == KVS_ETOOMANY
                ? kvs_err(
                      w->err, rc,
                      "at most %u profiles are allowed, counting those that other profiles include",
                      CONFIG_PROFILE_MAX)
                : kvs_err(w->err, rc, "out of memory");
    }
    for (uint32_t p = w->profile_count; rc == 0 && p-- > 0;) {
        rc = read_profile(w, w->profiles[p], &strong);
    }
    rc = rc != 0 ? rc : add_applying(w, &strong);
    return rc != 0 ? rc : add_applying(w, &weak);
}

/* Adds the values of the option `overrides`, a list such as "heat=100". Clients get \${x} as
 * ${x}. */
static int add_overrides(struct work *w)
{
    const struct kvs_str_list *list = &w->self->conf->overrides;
    struct document *d = list->count == 0 ? NULL : kvs_arena_alloc(w->arena, sizeof *d);
    struct values all = {.arena = w->arena};

    if (list->count == 0) {
        return 0;
    }
    if (d != NULL) {
        *d = (struct document){.path = CONFIG_OVERRIDES};
    }
    for (uint64_t i = 0; d != NULL && i < list->count; i++) {
        size_t len = strcspn(list->items[i], "=");
        struct value *v = value_member(&all, &d->root, kvs_slice(list->items[i], len));
        char *text = kvs_arena_printf(w->arena, "%s", list->items[i] + len + 1), *at = text;

        if (v == NULL || text == NULL) {
            d = NULL;
            break;
        }
        while ((at = strstr(at, "\\${")) != NULL) {
            memmove(at, at + 1, strlen(at));
        }
        v->key = v->own = v->name;
        v->dotted_len = (uint32_t)len;
        v->kind = VALUE_TEXT;
        v->text = kvs_slice_str(text);
        v->path = d->path;
    }
    return d == NULL ? kvs_err(w->err, KVS_ENOMEM, "out of memory") : add(w, w->out, d);
}

/* Finds the folders of an application at a commit or tree; free them with work_end. */
static int work_begin(struct work *w, const char *content)
{
    git_tree *top = NULL;
    int rc = mirror_tree(w->repo, content, &top, w->err);

    w->profile_count = w->who->profile_count == 0 ? 1 : w->who->profile_count;
    memcpy(w->profiles, w->who->profiles, sizeof w->profiles);
    if (w->who->profile_count == 0) {
        w->profiles[0] = "default";
    }
    w->folders = kvs_arena_alloc(w->arena, FOLDER_MAX * sizeof *w->folders);
    if (rc == 0 && w->folders == NULL) {
        rc = kvs_err(w->err, KVS_ENOMEM, "out of memory");
    }
    rc = rc != 0 ? rc : find_folders(w, top);
    git_tree_free(top);
    return rc;
}

static void work_end(struct work *w)
{
    for (uint32_t i = 0; i < w->folder_count; i++) {
        git_tree_free(w->folders[i].tree);
    }
}

int compose(const struct config *self, git_repository *repo, const char *content,
            const struct asked *who, enum door door, struct kvs_arena *arena, struct composed *ret,
            struct config_problems *problems, struct kvs_error *err)
{
    struct work w = {.self = self,
                     .repo = repo,
                     .who = who,
                     .door = door,
                     .arena = arena,
                     .problems = problems,
                     .err = err,
                     .out = ret};
    int rc;

    memset(ret, 0, sizeof *ret);
    rc = work_begin(&w, content);
    rc = rc != 0 ? rc : add_overrides(&w);
    rc = rc != 0 ? rc : read_files(&w);
    work_end(&w);
    return rc;
}

int compose_plain(const struct config *self, git_repository *repo, const char *commit,
                  const struct asked *who, const char *path, struct kvs_arena *arena,
                  const char **ret_path, struct kvs_slice *ret_bytes, struct kvs_error *err)
{
    struct work w = {.self = self, .repo = repo, .who = who, .arena = arena, .err = err};
    int rc = work_begin(&w, commit), found = 0;

    for (uint32_t f = 0; rc == 0 && !found && f < w.folder_count; f++) {
        for (uint32_t p = 0; rc == 0 && !found && p <= w.profile_count; p++) {
            const char *name = p == w.profile_count ? path : of_profile(arena, path, w.profiles[p]);
            const char *shown =
                name == NULL ? NULL : kvs_arena_printf(arena, "%s%s", w.folders[f].path, name);

            if (shown == NULL) {
                rc = kvs_err(err, KVS_ENOMEM, "out of memory");
            } else if (mirror_has(w.folders[f].tree, name)) {
                rc = mirror_file(repo, w.folders[f].tree, name, shown, CONFIG_FILE_MAX, arena,
                                 ret_bytes, err);
                *ret_path = shown;
                found = 1;
            }
        }
    }
    work_end(&w);
    return rc != 0 || found ? rc : kvs_err(err, KVS_ENOTFOUND, "there is no file '%.100s'", path);
}

int compose_tree(const struct composed *c, enum door door, struct kvs_arena *arena,
                 struct tree *ret, struct config_problems *problems)
{
    int rc = 0;

    tree_init(ret, door, arena);
    for (uint32_t i = c->count; i-- > 0;) {
        for (const struct value *v = c->list[i]->root.child; rc == 0 && v != NULL; v = v->next) {
            rc = tree_put(ret, v, c->count - i, problems);
        }
    }
    return rc;
}

/* ---- files and applications ------------------------------------------------------------------ */

int compose_reads(const struct config *self, const char *path)
{
    const char *slash = strrchr(path, '/');

    return document_is_one(path) &&
           (slash == NULL || search_has_folder(self, path, (size_t)(slash - path), NULL));
}

static int is_document_of(const char *name, const char *application)
{
    size_t n = strlen(application);

    return strncmp(name, application, n) == 0 && (name[n] == '-' || name + n == strrchr(name, '.'));
}

int compose_is_foreign(const struct config *self, const char *path, const struct asked *who)
{
    size_t len = strlen(path), folder;
    char clean[1100], *name;

    if (who->owners->tables == NULL) {
        return 0;
    }
    len -= len > 0 && path[len - 1] == '/'; /* git treats "a.yaml/" like "a.yaml" */
    (void)snprintf(clean, sizeof clean, "%.*s", (int)len, path);
    if (owners_hide(self, who->owners, clean)) {
        return 1;
    }
    name = strrchr(clean, '/');
    folder = name == NULL ? 0 : (size_t)(name - clean);
    name = name == NULL ? clean : name + 1;
    if (folder > 0 && !search_has_folder(self, clean, folder, NULL)) {
        return 0; /* a folder for all applications */
    }
    if (folder > 0 && !search_has_folder(self, clean, folder, who)) {
        return 1;
    }
    for (uint32_t i = 0; i < who->name_count; i++) {
        if (is_document_of(name, who->names[i])) {
            return 0;
        }
    }
    return document_is_one(name) && !is_document_of(name, EVERYBODY);
}
