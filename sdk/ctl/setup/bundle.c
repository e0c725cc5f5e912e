/* SPDX-License-Identifier: MIT
 *
 * kvsctl setup bundle; see setup.h. The folder changes only once the bundle is complete. */
#include <unistd.h>

#include "setup/setup.h"

#define LIFETIME_MS_MAX (UINT64_C(7300) * 86400000)
#define FORMER_MAX      1000u
#define APPLE_MS_MAX    (UINT64_C(824) * 86400000)

struct bundling {
    struct ctl *ctl;
    struct setup_folder folder;
    const char *machine, *home; /* machines/MACHINE */
    json_t *options;            /* HOME/options.json */
    json_t *description;
    uint64_t lifetime_ms;
    struct key_pair ca, server;
    struct setup_files files;
};

static int describe(struct bundling *b)
{
    static const char *const KEPT[] = {"zone", "listen", "lifetime", "certificate", "key"};
    struct ctl *ctl = b->ctl;
    json_t *others = setup_keep(ctl, json_array());
    const char *flaw;

    (void)json_object_update_missing_new(b->options, json_pack("{s:s}", "lifetime", "730d"));
    (void)json_object_set_new(b->folder.options, "bundled", json_true());
    (void)json_object_set_new(b->folder.options, "encrypt",
                              json_boolean(disk_has(ctl, b->folder.path, "keys")));
    b->description = setup_keep(ctl, json_copy(b->folder.options));
    for (size_t i = 0; i < KVS_ARRAY_COUNT(KEPT); i++) {
        if (option_set(ctl, KEPT[i])) {
            (void)json_object_set_new(b->options, KEPT[i],
                                      json_string_nocheck(option_text(ctl, KEPT[i])));
        }
        (void)json_object_set(b->description, KEPT[i], json_object_get(b->options, KEPT[i]));
    }
    for (size_t i = 0; i < json_array_size(b->folder.machines); i++) {
        if (strcmp(text_at(b->folder.machines, i), b->machine) != 0) {
            (void)json_array_append(others, json_array_get(b->folder.machines, i));
        }
    }
    (void)json_object_set(b->description, "others", others);
    (void)json_object_set_new(b->description, "machine", json_string(b->machine));
    flaw = description_flaw(b->description);
    if (kvs_duration_parse(kvs_slice_str(s_of(b->options, "lifetime")), &b->lifetime_ms) != 0 ||
        b->lifetime_ms < 1000 || b->lifetime_ms > LIFETIME_MS_MAX) {
        flaw = "--lifetime takes 1s to 7300d";
    } else if (option_number(ctl, "lifetime", 0) > APPLE_MS_MAX) {
        ctl_warn(ctl, "macOS and iOS refuse certificates that last 825 days or more");
    }
    return flaw == NULL || fail(ctl, MISUSED, "%s", flaw) == DONE;
}

static int add(struct bundling *b, const char *name, struct kvs_slice text)
{
    if (text.len > SETUP_FILE_MAX || b->files.count == SETUP_FILES_MAX) {
        return setup_refuse(b->ctl, "%s does not fit: a bundle has up to %u files of 1 MiB", name,
                            SETUP_FILES_MAX);
    }
    b->files.list[b->files.count++] = (struct setup_file){name, text};
    return 1;
}

/* Refuses a file that has a copy of a secret which must stay on the workstation. */
static int check_lacks(struct bundling *b, const char *name, const char *text,
                       const char *secret_name)
{
    struct kvs_slice secret;

    if (!setup_folder_read(&b->folder, secret_name, &secret)) {
        return 0;
    }
    return secret.len < 2 ||
           strstr(text, textf(b->ctl, "%.*s", (int)secret.len - 1, secret.ptr)) == NULL ||
           setup_refuse(b->ctl, "%s/%s contains %s, which no machine may have", b->folder.path,
                        name, secret_name);
}

static int entries_check(const struct bundling *b, const char *name, struct kvs_slice text)
{
    struct kvs_credential one;
    struct kvs_error err = {0};
    struct kvs_buf plain;
    uint32_t line = 0;
    int rc, has_admin = 0;

    if (kvs_text_check(text, &err) != 0) {
        return setup_refuse(b->ctl, "%s/%s: %s", b->folder.path, name, err.msg);
    }
    kvs_buf_init(&plain, &ctl_heap, &ctl_memory);
    kvs_text_plain(&plain, text);
    text = kvs_arena_keep(&b->ctl->arena, &plain);
    while ((rc = kvs_credential_next(&text, &line, &one, &err)) > 0) {
        has_admin |= one.role == KVS_ACCESS_ADMIN;
    }
    if (rc == 0 && !has_admin && strcmp(name, "tokens") == 0) {
        ctl_warn(b->ctl,
                 textf(b->ctl, "%s/tokens has no administrator, so admin.token will not work",
                       b->folder.path));
    }
    return rc == 0 || setup_refuse(b->ctl, "%s/%s: %s", b->folder.path, name, err.msg);
}

/* The one that a name breaks which no bundle may have. */
static const char *name_rule(const char *name)
{
    const char *base = strrchr(name, '/');

    if (base == NULL || !is_plain_name(base + 1)) {
        return "use up to 63 letters, digits and the signs ._-";
    }
    return is_settings_name(name) ? "kvsctl setup writes a file of that name itself"
                                  : "settings must end in .yaml";
}

static int file_add(struct bundling *b, const char *name)
{
    struct kvs_slice text;

    if (!is_bundle_name(name)) {
        return setup_refuse(b->ctl, "rename %s/%s: %s", b->folder.path, name, name_rule(name));
    }
    if (!setup_folder_read(&b->folder, name, &text)) {
        return 0;
    }
    if (text.ptr == NULL) {
        return setup_refuse(b->ctl, "%s/%s is a link to nothing", b->folder.path, name);
    }
    if (strcmp(name, "ca.pem") == 0 && strstr(text.ptr, "PRIVATE KEY") != NULL) {
        return setup_refuse(b->ctl, "%s/ca.pem has a private key, but is public: remove the key",
                            b->folder.path);
    }
    if ((strcmp(name, "tokens") == 0 || strcmp(name, "users") == 0) &&
        !entries_check(b, name, text)) {
        return 0;
    }
    return check_lacks(b, name, text.ptr, "ca.key") &&
           check_lacks(b, name, text.ptr, "admin.token") && add(b, name, text);
}

static int folder_add(struct bundling *b, const char *name)
{
    json_t *names;
    int ok = disk_list(b->ctl, disk_path(b->ctl, b->folder.path, name), &names);

    for (size_t i = 0; ok && i < json_array_size(names); i++) {
        ok = file_add(b, disk_path(b->ctl, name, text_at(names, i)));
    }
    return ok;
}

static int certificate_add(struct bundling *b)
{
    struct ctl *ctl = b->ctl;
    const struct setup_folder *f = &b->folder;
    json_t *names = setup_keep(ctl, json_pack("[s]", b->machine));

    if (*s_of(b->options, "key") != '\0') {
        return !option_set(ctl, "renew") ||
               setup_refuse(ctl, "your own CA renews this certificate: replace %s on %s",
                            s_of(b->options, "certificate"), b->machine);
    }
    if (!setup_folder_read(f, "ca.key", &b->ca.key) ||
        !setup_folder_read(f, disk_path(ctl, b->home, "server.key"), &b->server.key) ||
        (!option_set(ctl, "renew") &&
         !setup_folder_read(f, disk_path(ctl, b->home, "server.pem"), &b->server.certificate))) {
        return 0;
    }
    if (b->ca.key.ptr == NULL) {
        return setup_refuse(ctl,
                            "there is no %s/ca.key. If your own CA issues the certificates, name "
                            "their files on the machine with --certificate and --key",
                            f->path);
    }
    b->ca.certificate = files_get(&b->files, "ca.pem");
    (void)json_array_extend(names, json_object_get(f->options, "balancer"));
    return certificate_renew(ctl, &b->ca, names, b->lifetime_ms / 1000, &b->server) &&
           add(b, "server.key", b->server.key) && add(b, "server.pem", b->server.certificate);
}

static int files_add(struct bundling *b)
{
    return add(b, DESCRIPTION, disk_json_text(b->ctl, b->description)) && file_add(b, "ca.pem") &&
           file_add(b, "cluster") && file_add(b, "tokens") && file_add(b, "users") &&
           (!flag_of(b->description, "encrypt") || file_add(b, "keys")) && certificate_add(b) &&
           folder_add(b, "files") && folder_add(b, "standalone.d");
}

/* A serial number is the time at which the contents changed, so the same folder gives the same
 * bytes. A bundle has the former numbers, too: a copy of the folder that is out of date lacks the
 * one that the machine has. */
static struct kvs_slice pack(struct bundling *b)
{
    const char *contents = sha256_text(b->ctl, tar_write(b->ctl, &b->files));
    uint64_t serial = u_of(b->options, "serial"), now = now_ms();
    json_t *former = setup_keep(b->ctl, json_array());

    (void)json_array_extend(former, json_object_get(b->options, "former"));
    if (strcmp(contents, s_of(b->options, "contents")) != 0) {
        (void)json_array_insert(former, 0, json_object_get(b->options, "serial"));
        (void)json_array_remove(former, FORMER_MAX);
        serial = now > serial ? now : serial + 1;
    }
    (void)json_object_update_new(b->options,
                                 json_pack("{s:s, s:I, s:O}", "contents", contents, "serial",
                                           (json_int_t)serial, "former", former));
    (void)json_object_set_new(b->description, "serial", json_integer((json_int_t)serial));
    (void)json_object_set(b->description, "former", former);
    b->files.list[0].text = disk_json_text(b->ctl, b->description);
    return tar_write(b->ctl, &b->files);
}

static int remember(struct bundling *b)
{
    struct ctl *ctl = b->ctl;
    struct setup_folder *f = &b->folder;

    if (!disk_has(ctl, f->path, b->home)) {
        setup_say(ctl, "%s is new in the setup directory. If the name is wrong: rm -r %s",
                  b->machine, quoted(ctl, disk_path(ctl, f->path, b->home)));
    }
    return disk_make_folder(ctl, disk_path(ctl, f->path, "machines"), NO_GROUP) &&
           disk_make_folder(ctl, disk_path(ctl, f->path, b->home), NO_GROUP) &&
           (b->server.key.ptr == NULL ||
            (setup_folder_write(f, disk_path(ctl, b->home, "server.key"), b->server.key) &&
             setup_folder_write(f, disk_path(ctl, b->home, "server.pem"),
                                b->server.certificate))) &&
           setup_folder_write(f, disk_path(ctl, b->home, "options.json"),
                              disk_json_text(ctl, b->options)) &&
           setup_folder_save(f);
}

enum outcome setup_bundle_run(struct ctl *ctl)
{
    const char *path = ctl->line.words[0], *machine = ctl->line.words[1];
    struct bundling b = {
        .ctl = ctl, .machine = machine, .home = disk_path(ctl, "machines", machine)};
    struct kvs_slice bytes;
    struct stat out;

    if (!is_machine_name(machine)) {
        return fail(ctl, MISUSED, "%s", description_flaw(NULL));
    }
    if (!disk_has(ctl, path, "setup.json")) {
        (void)fail(ctl, MISSING,
                   "%s is not a setup directory. For a new cluster, create it:", path);
        return advise(ctl, "kvsctl setup new %s", quoted(ctl, path));
    }
    if (isatty(STDOUT_FILENO)) {
        (void)fail(ctl, MISUSED,
                   "a bundle has secrets, so it is not printed. Send it to its machine:");
        return advise(ctl, "%s | ssh %s sudo kvsctl setup apply", same(ctl, ""), machine);
    }
    if (!setup_folder_open(ctl, path, &b.folder) || !setup_folder_check(&b.folder) ||
        !disk_read_json(ctl, textf(ctl, "%s/%s/options.json", path, b.home), &b.options) ||
        !describe(&b) || !files_add(&b)) {
        return ctl->outcome;
    }
    bytes = pack(&b);
    if (bytes.len > BUNDLE_SIZE_MAX) {
        return fail(ctl, REFUSED, "the bundle would be larger than 8 MiB: see %s/files", path);
    }
    if (!remember(&b)) {
        return ctl->outcome;
    }
    (void)close(b.folder.lock_fd); /* the reader may be slow */
    if (fstat(STDOUT_FILENO, &out) == 0 && S_ISREG(out.st_mode)) {
        (void)fchmod(STDOUT_FILENO, 0600);
    }
    (void)fwrite(bytes.ptr, 1, bytes.len, stdout); /* main reports a failure */
    return DONE;
}
