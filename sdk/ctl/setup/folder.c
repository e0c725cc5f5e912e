/* SPDX-License-Identifier: MIT
 *
 * The folder on the workstation, and kvsctl setup new; see setup.h.
 *
 * Once a bundle was made, servers may depend on the credentials. So one that is missing is then an
 * error, and is never created again. */
#include <libgen.h>
#include <limits.h>
#include <stdlib.h>

#include "setup/setup.h"

#define OPTIONS     "setup.json"
#define TOKEN_NAME  "setup"
#define SECRET_SIZE 32u

static int folder_has(const struct setup_folder *f, const char *name)
{
    return disk_has(f->ctl, f->path, name);
}

int setup_folder_read(const struct setup_folder *f, const char *name, struct kvs_slice *ret)
{
    return disk_read(f->ctl, disk_path(f->ctl, f->path, name), ret);
}

int setup_folder_write(const struct setup_folder *f, const char *name, struct kvs_slice text)
{
    return disk_write(f->ctl, disk_path(f->ctl, f->path, name), text, NO_GROUP);
}

static int machines_list(struct setup_folder *f)
{
    const char *path = disk_path(f->ctl, f->path, "machines");
    int ok = disk_list(f->ctl, path, &f->machines);

    for (size_t i = 0; ok && i < json_array_size(f->machines); i++) {
        const char *name = text_at(f->machines, i);

        ok = (is_machine_name(name) && disk_has(f->ctl, path, disk_path(f->ctl, name, "."))) ||
             setup_refuse(f->ctl, "%s/%s is not the directory of a machine: move it away", path,
                          name);
    }
    return ok;
}

int setup_folder_open(struct ctl *ctl, const char *path, struct setup_folder *ret)
{
    char whole[PATH_MAX];

    *ret = (struct setup_folder){.ctl = ctl, .path = path};
    if (realpath(path, whole) == NULL) {
        return disk_refuse(ctl, "open", path);
    }
    ret->whole = textf(ctl, "%s", whole);
    return disk_lock(ctl, path, &ret->lock_fd) &&
           disk_read_json(ctl, disk_path(ctl, path, OPTIONS), &ret->options) && machines_list(ret);
}

int setup_folder_check(const struct setup_folder *f)
{
    const char *const names[] = {
        "ca.pem", "cluster", "tokens", "users", flag_of(f->options, "encrypt") ? "keys" : NULL,
        NULL};

    for (const char *const *name = names; *name != NULL; name++) {
        if (!folder_has(f, *name)) {
            return setup_refuse(
                f->ctl,
                "%s/%s is missing. Put it back from your copy of the setup directory, or from "
                "/etc/kvs of a machine",
                f->path, *name);
        }
    }
    return 1;
}

int setup_folder_save(struct setup_folder *f)
{
    return setup_folder_write(f, OPTIONS, disk_json_text(f->ctl, f->options)) && machines_list(f) &&
           derived_write(f);
}

/* ---- new ------------------------------------------------------------------------------------- */

static json_t *list_parse(const char *text, int are_numbers)
{
    json_t *list = json_array();

    for (struct kvs_slice left = kvs_slice_str(text); left.len > 0;) {
        struct kvs_slice word = kvs_list_next(&left, ',');
        uint64_t n = 0;

        (void)json_array_append_new(list, are_numbers && kvs_u64_parse(word, &n) == 0
                                              ? json_integer((json_int_t)n)
                                              : json_stringn_nocheck(word.ptr, word.len));
    }
    return list;
}

/* Completes the options with the defaults, and then applies the command line. */
static int options_take(struct ctl *ctl, const char *path, json_t *o)
{
    const char *flaw;

    (void)json_object_update_missing_new(
        o,
        json_pack("{s:i, s:s, s:o, s:o, s:[], s:b, s:b}", "format", 1, "id", random_hex(ctl, 16),
                  "name", json_string_nocheck(basename(textf(ctl, "%s", path))), "ports",
                  list_parse("9200,9300,6379,9310,9207", 1), "balancer", "redis", 0, "search", 1));
    if (option_set(ctl, "ports")) {
        (void)json_object_set_new(o, "ports", list_parse(option_text(ctl, "ports"), 1));
    }
    if (option_set(ctl, "balancer")) {
        (void)json_object_set_new(o, "balancer", list_parse(option_text(ctl, "balancer"), 0));
    }
    if (option_set(ctl, "leader-zone")) {
        const char *zone = option_text(ctl, "leader-zone");

        (void)json_object_set_new(o, "leader_zone",
                                  json_string_nocheck(strcmp(zone, "none") == 0 ? "" : zone));
    }
    if (option_set(ctl, "redis")) {
        (void)json_object_set_new(o, "redis", json_true());
    }
    flaw = cluster_flaw(o);
    return flaw == NULL || fail(ctl, MISUSED, "%s", flaw) == DONE;
}

/* A slip such as `setup new ~` must not fill a folder that has another purpose. */
static int folder_claim(const struct setup_folder *f)
{
    static const char *const NAMES[] = {"ca.pem",       "ca.key",   "cluster",    "tokens",
                                        "admin.token",  "users",    "keys",       "files",
                                        "standalone.d", "machines", "lost+found", NULL};
    json_t *names = NULL;
    int ok = folder_has(f, OPTIONS) || disk_list(f->ctl, f->path, &names);

    if (names != NULL && json_array_size(f->machines) > 0) {
        return setup_refuse(
            f->ctl, "%s/" OPTIONS " is missing. Put it back from your copy of the setup directory",
            f->path);
    }
    for (size_t i = 0; ok && i < json_array_size(names); i++) {
        ok = kvs_word_index(kvs_slice_str(text_at(names, i)), NAMES) >= 0 ||
             setup_refuse(f->ctl, "%s has other files, such as %s. Name a new directory", f->path,
                          text_at(names, i));
    }
    return ok && (chmod(f->path, 0700) == 0 || disk_refuse(f->ctl, "protect", f->path));
}

static int secret_create(const struct setup_folder *f, const char *name, const char *prefix)
{
    return folder_has(f, name) ||
           setup_folder_write(
               f, name,
               kvs_slice_str(textf(f->ctl, "%s%s\n", prefix, random_hex(f->ctl, SECRET_SIZE))));
}

/* The key is written first, since ca.pem alone means that another CA issues the certificates. */
static int authority_create(const struct setup_folder *f)
{
    const char *name = s_of(f->options, "name");
    struct key_pair ca;

    name = textf(f->ctl, "kvs %.40s CA %s", is_plain_name(name) ? name : "cluster",
                 random_hex(f->ctl, 4));
    return folder_has(f, "ca.pem") ||
           (setup_folder_read(f, "ca.key", &ca.key) && authority_make(f->ctl, name, &ca) &&
            (folder_has(f, "ca.key") || setup_folder_write(f, "ca.key", ca.key)) &&
            setup_folder_write(f, "ca.pem", ca.certificate));
}

static int token_create(const struct setup_folder *f)
{
    struct kvs_credential admin = {
        .name = kvs_slice_str(TOKEN_NAME), .tables = kvs_slice_str("*"), .role = KVS_ACCESS_ADMIN};
    struct kvs_slice token, tokens;
    struct kvs_buf b;

    if (!secret_create(f, "admin.token", "kvs_") || !setup_folder_read(f, "admin.token", &token) ||
        !setup_folder_read(f, "tokens", &tokens)) {
        return 0;
    }
    token.len = token.ptr == NULL ? 0 : strcspn(token.ptr, " \t\r\n");
    if (token.len < SECRET_SIZE) {
        return setup_refuse(f->ctl, "%s/admin.token has no token. Delete it to get a new one",
                            f->path);
    }
    admin.hash = kvs_slice_str(sha256_text(f->ctl, token));
    if (tokens.ptr == NULL) {
        tokens = kvs_slice_str("# name, role, hash, made, tables: see `kvsd token --help`\n");
    } else if (strstr(tokens.ptr, admin.hash.ptr) != NULL) {
        return 1;
    }
    kvs_buf_init(&b, &ctl_heap, &ctl_memory);
    (void)kvs_credential_remove(&b, tokens, TOKEN_NAME);
    kvs_credential_add(&b, &admin, now_ms() / 1000);
    return setup_folder_write(f, "tokens", kvs_arena_keep(&f->ctl->arena, &b));
}

static int contents_create(const struct setup_folder *f)
{
    static const char *const FOLDERS[] = {"standalone.d", "files", "machines"};
    static const char USERS[] =
        "# Passwords for the dashboard: see `kvsd user --help`. Tokens sign in, too.\n";
    int ok =
        flag_of(f->options, "bundled")
            ? setup_folder_check(f)
            : authority_create(f) && secret_create(f, "cluster", "") && token_create(f) &&
                  (folder_has(f, "users") || setup_folder_write(f, "users", kvs_slice_str(USERS)));

    for (size_t i = 0; ok && i < KVS_ARRAY_COUNT(FOLDERS); i++) {
        ok = disk_make_folder(f->ctl, disk_path(f->ctl, f->path, FOLDERS[i]), NO_GROUP);
    }
    ok = ok && (!option_set(f->ctl, "encrypt") || secret_create(f, "keys", ""));
    (void)json_object_set_new(f->options, "encrypt", json_boolean(folder_has(f, "keys")));
    return ok;
}

static void next_steps_say(const struct setup_folder *f)
{
    struct ctl *ctl = f->ctl;

    setup_say(ctl, "%s has the credentials of the cluster '%s'. Keep a copy in a safe place%s.",
              f->path, s_of(f->options, "name"),
              flag_of(f->options, "encrypt") ? ": without its keys, the data is lost" : "");
    if (json_array_size(f->machines) > 0 && option_set(ctl, "leader-zone")) {
        const char *zone = s_of(f->options, "leader_zone");

        setup_say(ctl, "To change the leader zone of a running cluster without a restart:");
        setup_say(ctl, "  kvsctl settings change --leader-zone %s",
                  *zone == '\0' ? "none" : quoted(ctl, zone));
    }
    if (json_array_size(f->machines) > 0) {
        setup_say(ctl, "To apply changes, run this for each machine (%s):",
                  list_text(ctl, f->machines, NULL, ", "));
        setup_say(ctl, "  kvsctl setup bundle %s MACHINE | ssh MACHINE sudo kvsctl setup apply",
                  quoted(ctl, f->path));
    } else {
        setup_say(ctl, "Set up the first machine, and then the others without --first:");
        setup_say(ctl,
                  "  kvsctl setup bundle %s MACHINE --zone a%s | ssh MACHINE sudo kvsctl setup "
                  "apply --first",
                  quoted(ctl, f->path),
                  folder_has(f, "ca.key") ? "" : " --certificate PATH --key PATH");
    }
}

enum outcome setup_new_run(struct ctl *ctl)
{
    const char *path = ctl->line.words[0];
    struct setup_folder f;

    /* The options are checked before the folder is created. */
    if (!options_take(ctl, path, setup_keep(ctl, json_object())) ||
        !disk_make_folder(ctl, path, NO_GROUP) || !setup_folder_open(ctl, path, &f) ||
        !options_take(ctl, f.whole, f.options) || !folder_claim(&f) || !contents_create(&f) ||
        !setup_folder_save(&f)) {
        return ctl->outcome;
    }
    next_steps_say(&f);
    if (fails_as_json(ctl)) {
        put_json(ctl, f.options);
    }
    return DONE;
}
