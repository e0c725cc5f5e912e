/* SPDX-License-Identifier: MIT
 *
 * Makes a commit of a plain directory, after scan.c has put its files into the index of the
 * mirror; see config.h.
 *
 * A link that stays within the directory becomes a copy of its target. Links are resolved in git's
 * trees and never in the file system, so none can lead outside. Kubernetes mounts a ConfigMap as
 * such links into hidden folders, which are left out:
 *
 *   shop.yml -> ..data/shop.yml      ..data -> ..2026_01_05_10_00_00.1 */
#include <stdio.h>

#include "config.h"

#define PATH_SIZE    1100u
#define FOLLOWED_MAX 16u /* links that are followed for one path */
#define ENTRY_MAX                                                                                  \
    200000u /* links to folders can multiply files; after so many they are not followed */

struct directory {
    git_repository *repo;
    git_tree *top;
    uint32_t entry_count;
};

/* Replaces path[begin..end], which is a link, with its target. Returns 0 if that is impossible. */
static int put_target(const struct directory *d, char path[PATH_SIZE], size_t begin, size_t end,
                      const git_tree_entry *link)
{
    size_t rest = strlen(path + end) + 1, len;
    git_blob *blob = NULL;
    const char *target;
    int ok;

    if (git_blob_lookup(&blob, d->repo, git_tree_entry_id(link)) != 0) {
        return 0;
    }
    target = git_blob_rawcontent(blob);
    len = (size_t)git_blob_rawsize(blob);
    ok = len > 0 && *target != '/' && begin + len + rest <= PATH_SIZE;
    if (ok) {
        memmove(path + begin + len, path + end, rest);
        memcpy(path + begin, target, len);
    }
    git_blob_free(blob);
    return ok;
}

/* Follows the links in a path, which is changed. Returns the entry that it leads to, or NULL. */
static git_tree_entry *follow(const struct directory *d, char path[PATH_SIZE])
{
    uint32_t links = 0;

    for (size_t begin = 0; links <= FOLLOWED_MAX;) {
        size_t end = begin + strcspn(path + begin, "/");
        git_tree_entry *entry = NULL;
        char after = path[end];
        int ok;

        path[end] = '\0';
        ok = git_tree_entry_bypath(&entry, d->top, path) == 0;
        path[end] = after;
        if (ok && git_tree_entry_filemode(entry) == GIT_FILEMODE_LINK) {
            ok = put_target(d, path, begin, end, entry) && mirror_path_tidy(path);
            links++;
            begin = 0;
        } else if (after == '\0' || path[end + 1] == '\0' ||
                   (ok && marker_of(entry) == MARKER_FOLDER)) { /* it stands for all in it */
            return entry;
        } else {
            begin = end + 1;
        }
        git_tree_entry_free(entry);
        if (!ok) {
            break;
        }
    }
    return NULL;
}

static int is_within(const char *folder, const char *outer)
{
    return strncmp(folder, outer, strlen(outer)) == 0;
}

static int copy_folder(struct directory *d, const git_oid *id, const char *folder, uint32_t depth,
                       git_oid *ret_id);

/* Adds an entry of `folder` to its copy. A link that leads nowhere, or to a folder that contains
 * it, remains a link. */
static int copy_entry(struct directory *d, git_treebuilder *copy, const git_tree_entry *entry,
                      const char *folder, uint32_t depth)
{
    const char *name = git_tree_entry_name(entry);
    git_tree_entry *target = NULL;
    char path[PATH_SIZE + 1];
    int fits = (size_t)snprintf(path, PATH_SIZE, "%s%s", folder, name) < PATH_SIZE, rc = 0;
    git_oid id;

    if (fits && ++d->entry_count < ENTRY_MAX &&
        git_tree_entry_filemode(entry) == GIT_FILEMODE_LINK) {
        target = follow(d, path);
    }
    if (!mirror_is_folder(path)) {
        memcpy(path + strlen(path), "/", 2);
    }
    entry = target != NULL && !is_within(folder, path) ? target : entry;
    id = *git_tree_entry_id(entry);
    if (fits && git_tree_entry_type(entry) == GIT_OBJECT_TREE && depth < CONFIG_DEPTH_MAX) {
        rc = copy_folder(d, git_tree_entry_id(entry), path, depth + 1, &id);
    }
    rc = rc != 0 ? rc
                 : git_treebuilder_insert(NULL, copy, name, &id, git_tree_entry_filemode(entry));
    git_tree_entry_free(target);
    return rc;
}

/* Recursion is limited to CONFIG_DEPTH_MAX. */
static int copy_folder(struct directory *d, const git_oid *id, const char *folder, uint32_t depth,
                       git_oid *ret_id)
{
    git_treebuilder *copy = NULL;
    git_tree *tree = NULL;
    int rc = git_tree_lookup(&tree, d->repo, id), is_mount;

    rc = rc != 0 ? rc : git_treebuilder_new(&copy, d->repo, NULL);
    is_mount = rc == 0 && git_tree_entry_byname(tree, "..data") != NULL;
    for (size_t i = 0; rc == 0 && i < git_tree_entrycount(tree); i++) {
        const git_tree_entry *entry = git_tree_entry_byindex(tree, i);

        if (!is_mount || strncmp(git_tree_entry_name(entry), "..", 2) != 0) {
            rc = copy_entry(d, copy, entry, folder, depth);
        }
    }
    rc = rc != 0 ? rc : git_treebuilder_write(ret_id, copy);
    git_treebuilder_free(copy);
    git_tree_free(tree);
    return rc;
}

static int commit(git_repository *repo, const char *ref, const git_commit *before,
                  const git_oid *id)
{
    git_signature *nobody = NULL;
    git_tree *tree = NULL;
    git_oid made;
    int rc = git_tree_lookup(&tree, repo, id);

    rc = rc != 0 ? rc : git_signature_now(&nobody, "kvs", "kvs@localhost");
    rc = rc != 0 ? rc
                 : git_commit_create(&made, repo, ref, nobody, nobody, NULL,
                                     "the directory changed\n", tree, before != NULL, &before);
    git_signature_free(nobody);
    git_tree_free(tree);
    return rc;
}

static int delete_other_labels(git_repository *repo, const char *ref)
{
    git_strarray refs = {NULL, 0};
    int rc = git_reference_list(&refs, repo);

    for (size_t i = 0; rc == 0 && i < refs.count; i++) {
        const char *name = refs.strings[i];

        if ((is_within(name, "refs/heads/") || is_within(name, "refs/tags/")) &&
            strcmp(name, ref) != 0) {
            rc = git_reference_remove(repo, name);
        }
    }
    git_strarray_dispose(&refs);
    return rc;
}

int directory_commit(git_repository *repo, const char *ref, struct kvs_error *err)
{
    struct directory d = {.repo = repo};
    git_commit *before = NULL;
    git_index *index = NULL;
    git_oid added, id;
    int rc = delete_other_labels(repo, ref);

    rc = rc != 0 ? rc : git_repository_index(&index, repo);
    if (rc == 0 && git_reference_name_to_id(&id, repo, ref) == 0) {
        rc = git_commit_lookup(&before, repo, &id);
    }
    rc = rc != 0 ? rc : git_index_write_tree(&added, index);
    rc = rc != 0 ? rc : git_tree_lookup(&d.top, repo, &added);
    rc = rc != 0 ? rc : copy_folder(&d, &added, "", 0, &id);
    if (rc == 0 && (before == NULL ? git_index_entrycount(index) > 0
                                   : !git_oid_equal(git_commit_tree_id(before), &id))) {
        rc = commit(repo, ref, before, &id);
    }
    git_tree_free(d.top);
    git_commit_free(before);
    git_index_free(index);
    return rc == 0 ? 0 : mirror_problem(err, KVS_EIO, "cannot make a commit of the directory");
}
