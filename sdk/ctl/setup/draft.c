/* SPDX-License-Identifier: MIT
 *
 * The check of the future files; see apply.h.
 *
 * The draft is a hidden folder in etc with the new files, and with the machine's other settings. In
 * all settings there, the path of a file that this run writes or removes leads into the draft. */
#define _GNU_SOURCE /* nftw, memmem */
#include <ctype.h>
#include <ftw.h>
#include <unistd.h>

#include "setup/apply.h"

#define NAME_SIZE 100u /* of a file in a bundle */

static int is_path_letter(char c)
{
    return isalnum((unsigned char)c) || c == '.' || c == '_' || c == '/';
}

struct kvs_slice text_replace(struct ctl *ctl, struct kvs_slice text, const char *old,
                              const char *fresh)
{
    const char *from = text.ptr, *end = text.ptr + text.len, *at;
    struct kvs_buf b;

    if (text.len == 0) {
        return kvs_slice("", 0);
    }
    kvs_buf_init(&b, &ctl_heap, &ctl_memory);
    while ((at = memmem(from, (size_t)(end - from), old, strlen(old))) != NULL) {
        kvs_buf_append(&b, from, (size_t)(at - from));
        kvs_buf_append_str(&b, fresh);
        from = at + strlen(old);
    }
    kvs_buf_append(&b, from, (size_t)(end - from));
    return kvs_arena_keep(&ctl->arena, &b);
}

static int is_managed(const struct applying *a, const char *name)
{
    return files_get(&a->files, name).ptr != NULL || was_written(a, name);
}

int future_read(const struct applying *a, const char *path, struct kvs_slice *ret)
{
    size_t len = strlen(a->etc);

    if (strncmp(path, a->etc, len) == 0 && path[len] == '/' && is_managed(a, path + len + 1)) {
        *ret = files_get(&a->files, path + len + 1);
        return 1;
    }
    return disk_read(a->ctl, path, ret);
}

/* Whether the text begins with the whole name of a file that this run writes or removes. */
static int names_managed(const struct applying *a, const char *text, const char *end)
{
    char name[NAME_SIZE];
    size_t len = 0;

    for (; text < end && (is_path_letter(*text) || *text == '-'); text++) {
        if (len == sizeof name - 1) {
            return 0;
        }
        name[len++] = *text;
    }
    name[len] = '\0';
    return is_managed(a, name);
}

/* It takes one pass, because each copy of the text lasts as long as the command. */
static struct kvs_slice redirected(const struct applying *a, struct kvs_slice text)
{
    const char *etc = disk_path(a->ctl, a->etc, ""), *end = text.ptr + text.len;
    const char *copied = text.ptr, *at = text.ptr;
    struct kvs_buf b;

    kvs_buf_init(&b, &ctl_heap, &ctl_memory);
    for (; (at = memmem(at, (size_t)(end - at), etc, strlen(etc))) != NULL; at++) {
        if (at < copied || (at > text.ptr && is_path_letter(at[-1]))) {
            continue;
        }
        if (names_managed(a, at + strlen(etc), end)) {
            kvs_buf_append(&b, copied, (size_t)(at - copied));
            kvs_buf_printf(&b, "%s/", a->draft);
            copied = at + strlen(etc);
        }
    }
    if (copied == text.ptr) {
        kvs_buf_fini(&b);
        return text;
    }
    kvs_buf_append(&b, copied, (size_t)(end - copied));
    return kvs_arena_keep(&a->ctl->arena, &b);
}

static int put(const struct applying *a, const char *name, struct kvs_slice text)
{
    return disk_write(a->ctl, disk_path(a->ctl, a->draft, name), text, a->group);
}

static int link_put(const struct applying *a, const char *name, const char *target)
{
    const char *path = disk_path(a->ctl, a->draft, name);

    return symlink(target, path) == 0 || disk_refuse(a->ctl, "create", path);
}

/* Through a link, kvsd also finds out whether it may read the file. */
static int local_put(const struct applying *a, const char *name)
{
    const char *path = disk_path(a->ctl, a->etc, name);
    struct kvs_slice text, fresh;

    if (!disk_read(a->ctl, path, &text)) {
        return 0;
    }
    fresh = text.len == 0 ? text : redirected(a, text);
    return fresh.len == text.len ? link_put(a, name, path) : put(a, name, fresh);
}

static int locals_put(const struct applying *a, const char *folder)
{
    json_t *names;
    int ok = disk_list(a->ctl, disk_path(a->ctl, a->etc, folder), &names);

    for (size_t i = 0; ok && i < json_array_size(names); i++) {
        const char *name = disk_path(a->ctl, folder, text_at(names, i)), *dot = strrchr(name, '.');

        ok = dot == NULL || strcmp(dot, ".yaml") != 0 || is_managed(a, name) || local_put(a, name);
    }
    return ok;
}

static int entry_remove(const char *path, const struct stat *st, int type, struct FTW *where)
{
    (void)st;
    (void)type;
    (void)where;
    return remove(path);
}

/* Not with FTW_MOUNT: on an overlay, files can have another device than their folder. */
void draft_end(const struct applying *a)
{
    (void)nftw(a->draft, entry_remove, 4, FTW_DEPTH | FTW_PHYS);
}

int draft_begin(struct applying *a)
{
    static const char *const FOLDERS[] = {"", "/conf.d", "/standalone.d", "/files"};
    int ok = 1;

    a->draft = disk_path(a->ctl, a->etc, ".setup-draft");
    draft_end(a); /* of a run that was killed */
    for (size_t i = 0; ok && i < KVS_ARRAY_COUNT(FOLDERS); i++) {
        ok = disk_make_folder(a->ctl, textf(a->ctl, "%s%s", a->draft, FOLDERS[i]), a->group);
    }
    return ok && put(a, "ca.pem", files_get(&a->files, "ca.pem")); /* to ask other machines */
}

static int draft_fill(const struct applying *a)
{
    int ok = local_put(a, textf(a->ctl, "%s.yaml", instance_of(a, is_joiner(a)))) &&
             locals_put(a, "conf.d") && locals_put(a, "standalone.d") &&
             link_put(a, "join.d", "standalone.d");

    for (const struct setup_file *f = a->files.list; ok && f < a->files.list + a->files.count;
         f++) {
        ok = put(a, f->name, is_settings_name(f->name) ? redirected(a, f->text) : f->text);
    }
    return ok;
}

static int kvsd_ask(const struct applying *a, const char *option, const char **ret_said)
{
    int ok = kvsd_run(a, a->draft, is_joiner(a), option, ret_said);

    *ret_said = text_replace(a->ctl, kvs_slice_str(*ret_said), a->draft, a->etc).ptr;
    if (!ok) {
        (void)setup_refuse(a->ctl,
                           "the server could not run with this bundle, so nothing was changed:");
    }
    return ok || said_explain(a->ctl, *ret_said);
}

static int certificate_check(const struct applying *a)
{
    const char *path = s_of(a->after, "plugins.transport.rest.tls.certificate"), *flaw;
    const json_t *balancer = json_object_get(a->description, "balancer"), *doubts;
    struct kvs_slice chain, ca = files_get(&a->files, "ca.pem");

    if (!future_read(a, path, &chain)) {
        return 0;
    }
    flaw = certificate_flaw(a->ctl, ca, chain, a->machine);
    if (flaw != NULL) {
        return setup_refuse(a->ctl, "the certificate %s %s", path, flaw);
    }
    doubts = certificate_doubts(a->ctl, ca, chain);
    for (size_t i = 0; i < json_array_size(doubts); i++) {
        ctl_warn(a->ctl, textf(a->ctl, "the certificate %s %s", path, text_at(doubts, i)));
    }
    flaw = json_array_size(balancer) == 0
               ? NULL
               : certificate_flaw(a->ctl, ca, chain, text_at(balancer, 0));
    if (flaw != NULL) {
        ctl_warn(a->ctl, textf(a->ctl, "the certificate %s %s, the load balancer", path, flaw));
    }
    return 1;
}

/* kvs@join reads join.d, which must be standalone.d under another name. */
static int link_check(const struct applying *a)
{
    struct stat join, own;

    return a->download != NULL || !is_joiner(a) ||
           stat(disk_path(a->ctl, a->etc, "join.d"), &join) != 0 ||
           (stat(disk_path(a->ctl, a->etc, "standalone.d"), &own) == 0 &&
            own.st_ino == join.st_ino) ||
           setup_refuse(
               a->ctl,
               "move the files of %s/join.d into standalone.d, and remove it: it becomes a link",
               a->etc);
}

int draft_check(struct applying *a)
{
    const char *said;

    if (!link_check(a) || !draft_fill(a) || !kvsd_ask(a, "--print-config", &said)) {
        return 0;
    }
    a->after = settings_parse(a->ctl, said);
    /* For a key that is missing, losses_check has the better advice. */
    if (!losses_check(a) || !kvsd_ask(a, "--check", &said)) {
        return 0;
    }
    for (struct kvs_slice left = kvs_slice_str(said); left.len > 0;) {
        const char *at =
            strstr(kvs_arena_strdup(&a->ctl->arena, kvs_list_next(&left, '\n')), ": warning: ");

        if (at != NULL) {
            ctl_warn(a->ctl, at + strlen(": warning: "));
        }
    }
    return certificate_check(a);
}
