/* SPDX-License-Identifier: MIT
 *
 * What a bundle would take away from this machine; see apply.h. A line can be lost in two ways: its
 * file is replaced, or the settings name another file. Lines are secret, so messages have only
 * their numbers. */
#include <pwd.h>
#include <stdlib.h>

#include "setup/apply.h"

static const struct credential {
    const char *name, *setting;
} CREDENTIALS[] = {
    {"keys", KEY_FILE}, {"tokens", TOKENS_FILE}, {"users", USERS_FILE}, {"cluster", SECRET_FILE}};

int is_credential(const char *name)
{
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CREDENTIALS); i++) {
        if (strcmp(CREDENTIALS[i].name, name) == 0) {
            return 1;
        }
    }
    return 0;
}

static const json_t *written_of(const struct applying *a, const char *name)
{
    return json_object_get(json_object_get(a->sums, "files"), name);
}

static int overwrites(const struct applying *a)
{
    return option_set(a->ctl, "overwrite");
}

/* Returns the lines that would be lost, as a script for sed: "2p;5p". Except for credentials, it
 * ends after the first. */
static const char *lost_lines(const struct applying *a, const char *name, struct kvs_slice present,
                              struct kvs_slice future)
{
    const json_t *own =
        strcmp(name, "keys") == 0 || may_have_keys(a, name) ? NULL : written_of(a, name);
    struct line_set kept;
    struct kvs_buf b;

    if (present.len == 0 || record_has_whole(own, present)) {
        return NULL;
    }
    line_set_init(&kept, name, future);
    kvs_buf_init(&b, &ctl_heap, &ctl_memory);
    for (size_t number = 1; present.len > 0 && (b.len == 0 || is_credential(name)); number++) {
        struct kvs_slice line = line_next(&present);

        if (line_counts(name, line) && !line_set_has(&kept, line) && !record_has_line(own, line)) {
            kvs_buf_printf(&b, "%s%zup", b.len > 0 ? ";" : "", number);
        }
    }
    line_set_fini(&kept);
    return b.len == 0 ? NULL : kvs_arena_keep(&a->ctl->arena, &b).ptr;
}

/* Not as root: the service may have made the file a link. */
static const char *print_command(const struct applying *a, const char *path)
{
    const struct passwd *account = getpwuid(a->user);

    return account == NULL || (a->download != NULL && getenv("SUDO_USER") == NULL)
               ? textf(a->ctl, "cat %s", quoted(a->ctl, path))
               : textf(a->ctl, "sudo -u %s cat %s", quoted(a->ctl, account->pw_name),
                       quoted(a->ctl, path));
}

/* `name` is the file of the folder that takes the place of `path`. */
static int lines_check(const struct applying *a, const char *name, const char *path,
                       struct kvs_slice future)
{
    struct ctl *ctl = a->ctl;
    int are_keys = strcmp(name, "keys") == 0;
    const char *lost, *print;
    struct kvs_slice present;

    if (!disk_read(ctl, path, &present)) {
        return 0;
    }
    lost = overwrites(a) && !are_keys ? NULL : lost_lines(a, name, present, future);
    if (lost == NULL) {
        return 1;
    }
    if (may_have_keys(a, name)) {
        return setup_refuse(
            ctl,
            "%s would lose lines, and the key_command may read a key from it. If the data needs "
            "none of them, use --overwrite, which keeps a copy beside it",
            path);
    }
    if (are_keys) {
        (void)setup_refuse(ctl,
                           "%s has an encryption key that the bundle lacks. To retire a key that "
                           "nothing needs any more, delete its line there. Otherwise add it to the "
                           "setup directory:",
                           path);
    } else if (is_credential(name)) {
        (void)setup_refuse(ctl,
                           "%s has entries that the bundle lacks. Drop them with --overwrite, or "
                           "add them to the setup directory:",
                           path);
    } else if (!record_would_list(name, present)) {
        return setup_refuse(ctl,
                            "%s is not as `kvsctl setup` has written it, and would lose lines. "
                            "Move your changes into the setup directory, then use --overwrite",
                            path);
    } else {
        return setup_refuse(
            ctl,
            "line %.*s of %s was not written by `kvsctl setup`, and would be lost. "
            "Move your changes into the setup directory or another file, then use --overwrite",
            (int)strcspn(lost, "p"), lost, path);
    }
    print = print_command(a, path);
    (void)advise(ctl, "ssh %s %s | sed -n '%s' >> %s", a->machine, quoted(ctl, print), lost,
                 quoted(ctl, disk_path(ctl, s_of(a->description, "name"), name)));
    return 0;
}

/* A token or user that was deleted here, perhaps in an emergency, must not return unnoticed. */
static int deletions_check(const struct applying *a, const char *name)
{
    const char *path = disk_path(a->ctl, a->etc, name);
    struct kvs_slice present, future = files_get(&a->files, name);
    /* An unfinished run may not have written its new lines, so their absence means nothing. */
    const json_t *written = flag_of(a->sums, "unfinished")
                                ? json_object_get(json_object_get(a->sums, "finished"), name)
                                : written_of(a, name);
    struct line_set here;
    int ok = 1;

    if (!disk_read(a->ctl, path, &present)) {
        return 0;
    }
    if (present.ptr == NULL || written == NULL) {
        return 1;
    }
    line_set_init(&here, name, present);
    while (ok && future.len > 0) {
        struct kvs_slice line = line_next(&future);

        if (line_counts(name, line) && !line_set_has(&here, line) &&
            record_has_line(written, line)) {
            const char *text = kvs_arena_strdup(&a->ctl->arena, line);

            ok = setup_refuse(
                a->ctl,
                "'%.*s' was deleted from %s. Delete it from the setup directory, too, or "
                "bring it back with --overwrite",
                (int)strcspn(text, " \t"), text, path);
        }
    }
    line_set_fini(&here);
    return ok;
}

/* A server sends its first secret, and accepts all. */
static int accepts(struct kvs_slice receiver, struct kvs_slice sender)
{
    struct kvs_slice first = kvs_slice("", 0);
    struct line_set accepted;
    int is_accepted;

    while (sender.len > 0 && !line_counts("cluster", first)) {
        first = line_next(&sender);
    }
    line_set_init(&accepted, "cluster", receiver);
    is_accepted = line_set_has(&accepted, first);
    line_set_fini(&accepted);
    return is_accepted;
}

int secret_check(const struct applying *a)
{
    struct kvs_slice present, future = files_get(&a->files, "cluster");
    const char *path = has(a->sums, "folder") ? disk_path(a->ctl, a->etc, "cluster")
                                              : s_of(a->before, SECRET_FILE);

    if (!disk_read(a->ctl, path, &present)) {
        return 0;
    }
    if (!a->data.has_peers || present.len == 0 ||
        (accepts(present, future) && accepts(future, present))) {
        return 1;
    }
    if (!has(a->sums, "folder")) {
        return setup_refuse(a->ctl,
                            "this server is a member of a cluster with another secret. Keep "
                            "changing its files by hand, or remove it from there first");
    }
    return overwrites(a) ||
           setup_refuse(
               a->ctl, "this cluster secret would cut the server off from the others. Change it in "
                       "three rounds: add it as the second line, make it the first, delete the "
                       "old one. If this server has missed a round, stop it, and use --overwrite");
}

static int setting_check(const struct applying *a, const struct credential *c)
{
    const char *own = disk_path(a->ctl, a->etc, c->name);
    const char *before = s_of(a->before, c->setting), *after = s_of(a->after, c->setting);
    struct kvs_slice future;

    if (strcmp(after, own) != 0 && files_get(&a->files, c->name).ptr != NULL) {
        ctl_warn(
            a->ctl,
            textf(a->ctl,
                  "the setup directory's %s will have no effect here: another file overrides %s",
                  c->name, c->setting));
    }
    return (strcmp(before, own) == 0 && strcmp(after, own) == 0) || /* file_check does that */
           (future_read(a, after, &future) && lines_check(a, c->name, before, future));
}

static int file_check(const struct applying *a, const char *name)
{
    const char *path = disk_path(a->ctl, a->etc, name);
    struct kvs_slice present, future = files_get(&a->files, name);
    struct stat st;

    if (!lines_check(a, name, path, future) || !disk_read(a->ctl, path, &present)) {
        return 0;
    }
    return overwrites(a) || lstat(path, &st) != 0 || !S_ISLNK(st.st_mode) ||
           kvs_slice_eq(present, future) ||
           setup_refuse(
               a->ctl,
               "%s is a link. Update its target yourself, or replace it by a file with --overwrite",
               path);
}

int losses_check(const struct applying *a)
{
    const char *name;
    json_t *unused;
    int ok = !has(a->before, KEY_COMMAND) || has(a->after, KEY_COMMAND) ||
             setup_refuse(a->ctl, "the server would lose its " KEY_COMMAND
                                  ". If that is intended, change it on this machine first");

    if (*a->data.id != '\0' && a->was_joiner == is_joiner(a) &&
        strcmp(s_of(a->before, DATA_DIR), s_of(a->after, DATA_DIR)) != 0 &&
        (a->data.has_tables || a->data.has_peers) &&
        !disk_has(a->ctl, s_of(a->after, DATA_DIR), "node_id")) {
        ok = setup_refuse(
            a->ctl,
            "the server would leave its data in %s behind. Stop it, and copy that to %s first",
            s_of(a->before, DATA_DIR), s_of(a->after, DATA_DIR));
    }
    /* All losses are named at once. */
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CREDENTIALS); i++) {
        ok &= setting_check(a, &CREDENTIALS[i]);
    }
    for (size_t i = 0; i < a->files.count; i++) {
        ok &= file_check(a, a->files.list[i].name);
    }
    json_object_foreach(json_object_get(a->sums, "files"), name, unused)
    {
        ok = ok && (files_get(&a->files, name).ptr != NULL || file_check(a, name));
    }
    return ok && (overwrites(a) || (deletions_check(a, "tokens") && deletions_check(a, "users")));
}
