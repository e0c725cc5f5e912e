/* SPDX-License-Identifier: MIT
 *
 * Finds the commits of the mirror that have changed a file; see config.h. */
#include "config.h"

#define HISTORY_MAX 10000u /* maximum number of commits examined */

/* Returns the id of a path in a commit, or zeros if it does not exist. */
static git_oid entry_at(const git_commit *commit, const char *path)
{
    git_tree_entry *entry = NULL;
    git_tree *tree = NULL;
    git_oid id = {{0}};

    if (git_commit_tree(&tree, commit) == 0 && git_tree_entry_bypath(&entry, tree, path) == 0) {
        id = *git_tree_entry_id(entry);
    }
    git_tree_entry_free(entry);
    git_tree_free(tree);
    return id;
}

/* Returns whether this commit has changed the file. A merge that took it from a parent has not. */
static int is_changed(const git_commit *commit, const char *path)
{
    git_oid now = entry_at(commit, path);
    unsigned parents = git_commit_parentcount(commit);

    for (unsigned i = 0; i < parents; i++) {
        git_commit *parent = NULL;
        git_oid was = {{0}};

        if (git_commit_parent(&parent, commit, i) == 0) {
            was = entry_at(parent, path);
        }
        git_commit_free(parent);
        if (git_oid_equal(&was, &now)) {
            return 0;
        }
    }
    return parents > 0 || !git_oid_is_zero(&now);
}

/* A commit of the history that was found; `commit` is NULL once it was examined. */
struct found {
    git_oid id;
    git_commit *commit;
};

/* Adds a commit, unless it was found before or is missing. Commits are missing if the repository
 * was fetched with a depth; libgit2's own iterator would fail there, so it is not used. */
static void add_found(git_repository *repo, struct found *list, uint32_t *count, const git_oid *id)
{
    git_commit *commit = NULL;

    for (uint32_t i = 0; i < *count; i++) {
        if (git_oid_equal(&list[i].id, id)) {
            return;
        }
    }
    if (*count < HISTORY_MAX && git_commit_lookup(&commit, repo, id) == 0) {
        list[(*count)++] = (struct found){*id, commit};
    }
}

/* Takes the newest commit from the list; of several with the same time, the one that was found
 * first, because commits are found before their parents. Returns NULL if there is none. All commits
 * before list[*first] were already examined. */
static git_commit *take_newest(struct found *list, uint32_t count, uint32_t *first)
{
    struct found *newest = NULL;
    git_commit *commit;

    while (*first < count && list[*first].commit == NULL) {
        ++*first;
    }
    for (uint32_t i = *first; i < count; i++) {
        if (list[i].commit != NULL &&
            (newest == NULL || git_commit_time(list[i].commit) > git_commit_time(newest->commit))) {
            newest = &list[i];
        }
    }
    if (newest == NULL) {
        return NULL;
    }
    commit = newest->commit;
    newest->commit = NULL;
    return commit;
}

int history_find(git_repository *repo, const char *commit, const char *path, uint64_t limit,
                 struct kvs_arena *arena, void (*fn)(void *arg, const git_commit *commit),
                 void *arg, struct kvs_error *err)
{
    struct found *list = kvs_arena_alloc(arena, HISTORY_MAX * sizeof *list);
    uint32_t count = 0, first = 0;
    uint64_t changes = 0;
    git_commit *c;
    git_oid id;

    if (list == NULL) {
        return kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    if (git_oid_fromstr(&id, commit) == 0) {
        add_found(repo, list, &count, &id);
    }
    if (count == 0) {
        return mirror_problem(err, KVS_ECORRUPT, "cannot read the mirror");
    }
    while ((c = take_newest(list, count, &first)) != NULL) {
        if (changes < limit && is_changed(c, path)) {
            fn(arg, c);
            changes++;
        }
        for (unsigned i = 0; changes < limit && i < git_commit_parentcount(c); i++) {
            add_found(repo, list, &count, git_commit_parent_id(c, i));
        }
        git_commit_free(c);
    }
    return changes > 0 ? 0 : kvs_err(err, KVS_ENOTFOUND, "no commit has a file '%.100s'", path);
}
