/* SPDX-License-Identifier: MIT
 *
 * Markers stand for what a source has but its commit lacks; see config.h. They are stored like
 * submodules, whose commits need not exist, with ids that no commit has. */
#include "config.h"

git_oid marker_id(enum marker marker)
{
    unsigned char bytes[GIT_OID_RAWSZ] = "kvs left this out: ";
    git_oid id;

    bytes[GIT_OID_RAWSZ - 1] = (unsigned char)marker;
    (void)git_oid_fromraw(&id, bytes);
    return id;
}

enum marker marker_of(const git_tree_entry *entry)
{
    if (git_tree_entry_filemode(entry) != GIT_FILEMODE_COMMIT) {
        return MARKER_NONE;
    }
    for (enum marker marker = MARKER_FILE; marker < MARKER_SUBMODULE; marker++) {
        git_oid id = marker_id(marker);

        if (git_oid_equal(&id, git_tree_entry_id(entry))) {
            return marker;
        }
    }
    return MARKER_SUBMODULE;
}

enum marker marker_at(const git_tree *tree, const char *path)
{
    git_tree_entry *entry = NULL;
    enum marker marker =
        git_tree_entry_bypath(&entry, tree, path) == 0 ? marker_of(entry) : MARKER_NONE;

    git_tree_entry_free(entry);
    return marker;
}

/* A repository has submodules for other reasons, and cannot ignore them. */
int marker_is_needed(const struct config *self, enum marker marker, const char *path,
                     const struct value *imports)
{
    size_t len = strlen(path);

    if (marker == MARKER_FILE || marker == MARKER_SUBMODULE) {
        return marker == MARKER_FILE;
    }
    for (const struct value *v = imports->child; v != NULL; v = v->next) {
        if (v->name.len > len && memcmp(v->name.ptr, path, len) == 0 && v->name.ptr[len] == '/') {
            return 1;
        }
    }
    return search_enters_folder(self, path);
}

int marker_report(const struct config *self, enum marker marker, const char *path,
                  struct config_problems *problems)
{
    const char *text = NULL;

    switch (marker) {
    case MARKER_NONE:
        break;
    case MARKER_FILE:
    case MARKER_FOLDER:
        text = strcmp(path, "lost+found") == 0 ? NULL : CONFIG_UNREADABLE; /* volumes have one */
        break;
    case MARKER_CLONE:
        text = "is a git clone, whose files are not served: set serve_clones, or name it in "
               ".gitignore";
        break;
    case MARKER_SUBMODULE:
        if (search_enters_folder(self, path)) {
            text = "is a submodule, whose files are not served: commit them to this repository, "
                   "or leave it out of search_paths";
        }
        break;
    }
    if (text != NULL) {
        config_problem_add(problems, path, 0, 0, "%s", text);
    }
    return text != NULL;
}
