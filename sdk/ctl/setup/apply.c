/* SPDX-License-Identifier: MIT
 *
 * kvsctl setup apply; see apply.h. */
#include "setup/apply.h"

#include <unistd.h>

static const char *contents_flaw(const struct applying *a)
{
    int has_certificate = *s_of(a->description, "key") == '\0';
    const struct {
        const char *name;
        int is_needed;
    } files[] = {{"ca.pem", 1},
                 {"cluster", 1},
                 {"tokens", 1},
                 {"users", 1},
                 {"keys", flag_of(a->description, "encrypt")},
                 {"server.key", has_certificate},
                 {"server.pem", has_certificate}};

    for (size_t i = 0; i < KVS_ARRAY_COUNT(files); i++) {
        if ((files_get(&a->files, files[i].name).ptr != NULL) != files[i].is_needed) {
            return textf(a->ctl, "%s is %s", files[i].name,
                         files[i].is_needed ? "missing" : "unexpected");
        }
    }
    return description_flaw(a->description);
}

static int bundle_read(struct applying *a)
{
    struct kvs_slice bytes;
    const char *flaw;

    if (!disk_read_fd(a->ctl, STDIN_FILENO, "the bundle", BUNDLE_SIZE_MAX, &bytes)) {
        return 0;
    }
    flaw = tar_read(a->ctl, bytes, &a->files);
    if (flaw == NULL) {
        bytes = files_get(&a->files, DESCRIPTION);
        a->description =
            setup_keep(a->ctl, json_loadb(bytes.ptr, bytes.len, JSON_REJECT_DUPLICATES, NULL));
        a->machine = s_of(a->description, "machine");
        flaw = contents_flaw(a);
    }
    return flaw == NULL ||
           setup_refuse(a->ctl, "this bundle cannot be used: %s. Nothing was changed", flaw);
}

static int is_successor(const struct applying *a)
{
    const json_t *installed = json_object_get(a->sums, "serial");
    const json_t *former = json_object_get(a->description, "former");
    int found = json_equal(installed, json_object_get(a->description, "serial"));

    for (size_t i = 0; i < json_array_size(former); i++) {
        found |= json_equal(installed, json_array_get(former, i));
    }
    return found;
}

static int origin_check(const struct applying *a)
{
    if (!has(a->sums, "folder")) {
        return 1;
    }
    if (strcmp(s_of(a->sums, "folder"), s_of(a->description, "id")) != 0) {
        return setup_refuse(
            a->ctl,
            "this machine was set up from another setup directory. To use it for another cluster, "
            "stop it, and move away its data, %s/" SUMS_FILE " and the files named there",
            a->etc);
    }
    if (strcmp(s_of(a->sums, "machine"), a->machine) != 0) {
        return setup_refuse(a->ctl, "this bundle is for %s, but this machine is %s", a->machine,
                            s_of(a->sums, "machine"));
    }
    return is_successor(a) || option_set(a->ctl, "overwrite") ||
           setup_refuse(
               a->ctl,
               "this bundle is older than the machine's, of %s, or comes from a copy of the setup "
               "directory "
               "that lacks those changes. Use the latest copy. If that is lost, compare yours "
               "with %s, and use --overwrite",
               time_text(a->ctl, u_of(a->sums, "serial")), a->etc);
}

/* Turns the files of the bundle into those of this machine. */
static int files_render(struct applying *a)
{
    for (struct setup_file *f = a->files.list; f < a->files.list + a->files.count; f++) {
        if (strcmp(f->name, DESCRIPTION) == 0) {
            *f = (struct setup_file){OWN_SETTINGS,
                                     settings_text(a->ctl, a->description, a->etc, a->id, a->join)};
        } else if (is_settings_name(f->name)) {
            f->text = text_replace(a->ctl, text_replace(a->ctl, f->text, "@MACHINE@", a->machine),
                                   "@ETC@", a->etc);
        }
        if (f->text.len > SETUP_FILE_MAX) {
            return setup_refuse(a->ctl, "%s would be larger than 1 MiB", f->name);
        }
    }
    return 1;
}

static void changes_say(const struct applying *a)
{
    const char *names = "";

    for (size_t i = 0; i < json_array_size(a->changed); i++) {
        const char *name = text_at(a->changed, i);

        names = textf(a->ctl, "%s, %s%s", names, name,
                      files_get(&a->files, name).ptr == NULL ? " (removed)" : "");
    }
    if (*names == '\0') {
        setup_say(a->ctl, "%s is up to date.", a->machine);
    } else {
        setup_say(a->ctl, "%s: updated in %s: %s.", a->machine, a->etc, names + 2);
    }
    if (a->needs_start && !a->data.has_peers) {
        setup_say(a->ctl, "It %s the cluster '%s'.", is_joiner(a) ? "joins" : "founds",
                  s_of(a->description, "name"));
    }
}

static void next_steps_say(const struct applying *a)
{
    if (a->needs_start && a->data.has_tables && !a->data.has_peers) {
        setup_say(a->ctl, "Its tables have one replica. Once three servers run: kvsctl tables "
                          "change TABLE --replication-factor 3");
    }
    if (*a->data.id != '\0' && a->was_joiner == is_joiner(a) && !has(a->before, KEY_FILE) &&
        has(a->after, KEY_FILE)) {
        setup_say(a->ctl, "To encrypt what it has stored before: kvsctl encryption rewrite");
    }
}

enum outcome setup_apply_run(struct ctl *ctl)
{
    struct applying a = {.ctl = ctl};
    int lock_fd, ok;

    if (isatty(STDIN_FILENO)) {
        (void)fail(ctl, MISUSED,
                   "this reads a bundle from standard input. On the workstation, run:");
        return advise(ctl, "kvsctl setup bundle FOLDER MACHINE | ssh MACHINE sudo %s",
                      same(ctl, ""));
    }
    if (!bundle_read(&a) || !target_find(&a) || !disk_lock(ctl, a.etc, &lock_fd) ||
        !disk_read_json(ctl, disk_path(ctl, a.etc, SUMS_FILE), &a.sums) || !origin_check(&a)) {
        return ctl->outcome;
    }
    ok = draft_begin(&a) && role_choose(&a) && secret_check(&a) && files_render(&a) &&
         draft_check(&a) && install_files(&a);
    draft_end(&a);
    if (!ok) {
        return ctl->outcome;
    }
    changes_say(&a);
    if (!service_update(&a)) {
        return ctl->outcome;
    }
    next_steps_say(&a);
    if (fails_as_json(ctl)) {
        put_new(ctl, json_pack("{s:s, s:O}", "machine", a.machine, "changed", a.changed),
                "machine");
    }
    return DONE;
}
