/* SPDX-License-Identifier: MIT
 *
 * Moves the checked files into place; see apply.h.
 *
 * All files are complete in the draft before the first is renamed, so a full disk changes nothing.
 * Settings come after the files that they name, and go before them. setup.sums is written before
 * and after, so that the next run knows every line that it may find. */
#include <errno.h>
#include <libgen.h>
#include <unistd.h>

#include "kvs/files.h"
#include "setup/apply.h"

int sums_write(const struct applying *a)
{
    return disk_write(a->ctl, disk_path(a->ctl, a->etc, SUMS_FILE), disk_json_text(a->ctl, a->sums),
                      a->group);
}

static int is_protected(const struct applying *a, const char *path)
{
    struct stat st;

    return lstat(path, &st) == 0 &&
           (S_ISLNK(st.st_mode) ||
            (st.st_uid == geteuid() &&
             (a->group == NO_GROUP ? (st.st_mode & 0777) == 0600
                                   : (st.st_mode & 0777) == 0640 && st.st_gid == a->group)));
}

/* Adds the files of one kind that have to be written to a->changed. */
static int writes_prepare(const struct applying *a, int are_settings)
{
    int ok = 1;

    for (const struct setup_file *f = a->files.list; ok && f < a->files.list + a->files.count;
         f++) {
        const char *path = disk_path(a->ctl, a->etc, f->name);
        struct kvs_slice present;

        if (is_settings_name(f->name) != are_settings) {
            continue;
        }
        ok = disk_read(a->ctl, path, &present);
        if (ok &&
            (present.ptr == NULL || !kvs_slice_eq(present, f->text) || !is_protected(a, path))) {
            (void)json_array_append_new(a->changed, json_string(f->name));
            ok = disk_write(a->ctl, disk_path(a->ctl, a->draft, f->name), f->text, a->group);
        }
    }
    return ok;
}

static void removals_prepare(const struct applying *a, int are_settings)
{
    const char *name;
    json_t *unused;

    json_object_foreach(json_object_get(a->sums, "files"), name, unused)
    {
        if (is_bundle_name(name) && is_settings_name(name) == are_settings &&
            files_get(&a->files, name).ptr == NULL) {
            (void)json_array_append_new(a->changed, json_string(name));
        }
    }
}

static int name_sync(const struct applying *a, int rc, const char *path)
{
    errno = rc == 0 ? kvs_name_sync(path) : errno;
    return errno == 0 || disk_refuse(a->ctl, "change", path);
}

static int file_change(const struct applying *a, const char *name)
{
    const char *path = disk_path(a->ctl, a->etc, name);

    if (may_have_keys(a, name) && disk_has(a->ctl, a->etc, name) &&
        !name_sync(a, link(path, textf(a->ctl, "%s.until-%" PRIu64, path, now_ms())), path)) {
        return 0;
    }
    if (files_get(&a->files, name).ptr == NULL) {
        return !disk_has(a->ctl, a->etc, name) || name_sync(a, unlink(path), path);
    }
    return disk_make_folder(a->ctl, dirname(textf(a->ctl, "%s", path)), a->group) &&
           name_sync(a, rename(disk_path(a->ctl, a->draft, name), path), path);
}

static json_t *sums_make(const struct applying *a)
{
    static const char *const SETTINGS[] = {DATA_DIR, TOKENS_FILE, SECRET_FILE,
                                           KEY_FILE, KEY_COMMAND, USERS_FILE};
    json_t *files = json_object(), *settings = json_object();

    for (size_t i = 0; i < a->files.count; i++) {
        (void)json_object_set_new(files, a->files.list[i].name,
                                  record_new(a->files.list[i].name, a->files.list[i].text));
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(SETTINGS); i++) {
        (void)json_object_set(settings, SETTINGS[i], json_object_get(a->after, SETTINGS[i]));
    }
    return setup_keep(
        a->ctl, json_pack("{s:s, s:s, s:s, s:I, s:s, s:s, s:b, s:o, s:o}", "#",
                          "What `kvsctl setup apply` has written. The server does not read this.",
                          "folder", s_of(a->description, "id"), "machine", a->machine, "serial",
                          (json_int_t)u_of(a->description, "serial"), "id", a->id, "join", a->join,
                          "unstarted", a->needs_start && a->download == NULL, "settings", settings,
                          "files", files));
}

int install_files(struct applying *a)
{
    const char *link = disk_path(a->ctl, a->etc, "join.d");
    json_t *sums = sums_make(a);
    int ok;

    a->changed = setup_keep(a->ctl, json_array());
    ok = writes_prepare(a, 0) && writes_prepare(a, 1);
    removals_prepare(a, 1);
    removals_prepare(a, 0);
    if (ok && json_array_size(a->changed) > 0) {
        if (!flag_of(a->sums, "unfinished")) {
            (void)json_object_set_new(a->sums, "finished",
                                      json_deep_copy(json_object_get(a->sums, "files")));
        }
        (void)json_object_update_recursive(a->sums, sums);
        (void)json_object_set_new(a->sums, "unfinished", json_true());
        ok = sums_write(a);
    }
    for (size_t i = 0; ok && i < json_array_size(a->changed); i++) {
        ok = file_change(a, text_at(a->changed, i));
    }
    if (ok && a->download == NULL && is_joiner(a) && !disk_has(a->ctl, a->etc, "join.d")) {
        ok = name_sync(a, symlink("standalone.d", link), link);
    }
    a->sums = sums;
    return ok && sums_write(a);
}
