/* SPDX-License-Identifier: MIT
 *
 * The installation on this machine, and its programs; see apply.h.
 *
 * kvsd loads the plugins that the settings name, so it never runs with more rights than the
 * service. The owner of a download can replace any of its files by a link or a program, so root
 * does nothing there as root. */
#define _GNU_SOURCE /* pipe2 */
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <libgen.h>
#include <limits.h>
#include <pwd.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "download/download.h"
#include "setup/apply.h"

#define PACKAGED_ETC "/etc/kvs"
#define SERVICE_USER "kvs"

/* Returns 0 with errno if that fails. */
static int become(uid_t user, gid_t group)
{
    const struct passwd *account = getpwuid(user);

    if (user == geteuid()) {
        return 1;
    }
    group = account != NULL ? account->pw_gid : group;
    return (account != NULL ? initgroups(account->pw_name, group) : setgroups(0, NULL)) == 0 &&
           setgid(group) == 0 && setuid(user) == 0;
}

static int download_take(struct applying *a, const char *folder)
{
    struct ctl *ctl = a->ctl;
    char whole[PATH_MAX];
    struct kvs_slice noted;
    struct stat st;

    if (realpath(folder, whole) == NULL || !disk_has(ctl, whole, "start") ||
        !disk_has(ctl, whole, "etc/standalone.yaml") || stat(whole, &st) != 0) {
        return setup_refuse(
            ctl, "%s is not an unpacked tar archive: it lacks start or etc/standalone.yaml",
            folder);
    }
    if (strpbrk(whole, "\"\\$") != NULL || shown(ctl, whole) != whole) {
        return setup_refuse(
            ctl,
            "move the unpacked tar archive to a path without \", \\, $ and control characters");
    }
    a->download = textf(ctl, "%s", whole);
    a->etc = disk_path(ctl, whole, "etc");
    a->kvsd = disk_path(ctl, whole, "bin/kvsd");
    a->group = NO_GROUP;
    if (st.st_uid == 0 && lstat(a->etc, &st) != 0) {
        return disk_refuse(ctl, "open", a->etc);
    }
    a->user = st.st_uid;
    if (!become(st.st_uid, st.st_gid)) {
        return setup_refuse(ctl, "run this as the owner of %s, who must also run the server",
                            whole);
    }
    if (!disk_read(ctl, disk_path(ctl, a->etc, "data-dir"), &noted)) {
        return 0;
    }
    a->download_data = noted.len > 0 ? noted.ptr : disk_path(ctl, whole, "data");
    return 1;
}

static int packages_take(struct applying *a)
{
    const struct passwd *account = getpwnam(SERVICE_USER);
    char program[PATH_MAX] = "";
    const char *bin =
        readlink("/proc/self/exe", program, sizeof program - 1) > 0 ? dirname(program) : "";

    a->etc = PACKAGED_ETC;
    if (account == NULL || access(PACKAGED_ETC, F_OK) != 0) {
        return setup_refuse(a->ctl, "the package kvs-server is not installed. Install it, or name "
                                    "an unpacked tar archive with --download FOLDER");
    }
    if (geteuid() != 0) {
        return fail(a->ctl, DENIED, "only root can change " PACKAGED_ETC ": use sudo") == DONE;
    }
    a->user = account->pw_uid;
    a->group = account->pw_gid;
    a->kvsd = disk_path(a->ctl, disk_has(a->ctl, bin, "kvsd") ? bin : "/usr/bin", "kvsd");
    return 1;
}

int target_find(struct applying *a)
{
    struct download own;

    if (option_set(a->ctl, "download")) {
        return download_take(a, option_text(a->ctl, "download"));
    }
    return download_find(&own) ? download_take(a, own.folder) : packages_take(a);
}

/* ---- programs -------------------------------------------------------------------------------- */

/* In a child: takes the user and the environment of the service, and leaves the terminal. */
static int service_enter(const struct applying *a, json_t *variables)
{
    const char *name;
    json_t *value;

    if (a->download != NULL) {
        return setsid() >= 0 && setenv("KVS_DATA_DIR", a->download_data, 0) == 0;
    }
    (void)clearenv();
    json_object_foreach(variables, name, value)
    {
        (void)setenv(name, json_string_value(value), 1);
    }
    return setsid() >= 0 && chdir("/") == 0 && become(a->user, a->group) &&
           prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0;
}

/* With variables, it runs as the service. */
static int run(const struct applying *a, const char *const *words, json_t *variables,
               const char **ret_said)
{
    struct kvs_slice said;
    int ends[2], status = -1, ok;
    pid_t pid = pipe2(ends, O_CLOEXEC) == 0 ? fork() : -1;

    if (pid < 0) {
        *ret_said = textf(a->ctl, "cannot run %s: %s", words[0], strerror(errno));
        return 0;
    }
    if (pid == 0) {
        if (dup2(ends[1], STDOUT_FILENO) >= 0 && dup2(ends[1], STDERR_FILENO) >= 0 &&
            dup2(open("/dev/null", O_RDONLY | O_CLOEXEC), STDIN_FILENO) >= 0 &&
            (variables == NULL || service_enter(a, variables))) {
            (void)execvp(words[0], (char *const *)(uintptr_t)words);
        }
        (void)fprintf(stderr, "cannot run %s: %s\n", words[0], strerror(errno));
        _exit(127);
    }
    (void)close(ends[1]);
    ok = disk_read_fd(a->ctl, ends[0], words[0], BUNDLE_SIZE_MAX, &said);
    (void)close(ends[0]);
    *ret_said = said.ptr;
    return waitpid(pid, &status, 0) == pid && status == 0 && ok;
}

int systemctl_run(const struct applying *a, const char *verb, const char *option, int joins,
                  const char **ret_said)
{
    const char *unit = textf(a->ctl, "kvs@%s", instance_of(a, joins));

    return run(a, (const char *const[]){"systemctl", verb, option, unit, NULL}, NULL, ret_said);
}

int kvsd_run(const struct applying *a, const char *etc, int joins, const char *option,
             const char **ret_said)
{
    const char *instance = instance_of(a, joins);
    const char *const words[] = {a->kvsd, "-c", textf(a->ctl, "%s/%s.yaml", etc, instance), option,
                                 NULL};

    return run(a, words, service_environment(a, joins), ret_said);
}

json_t *settings_parse(struct ctl *ctl, const char *said)
{
    json_t *settings = setup_keep(ctl, json_object());

    for (struct kvs_slice left = kvs_slice_str(said); left.len > 0;) {
        char *line = kvs_arena_strdup(&ctl->arena, kvs_list_next(&left, '\n'));
        char *value = strstr(line, ": "), *origin = strrchr(line, '#');
        struct kvs_slice plain;

        if (value == NULL || origin == NULL || strcmp(origin, "# default") == 0) {
            continue;
        }
        *value = '\0';
        plain = kvs_slice_str(value + 2);
        plain = kvs_list_next(&plain, '#');
        (void)json_object_set_new(
            settings, line,
            value[2] == '"' ? json_loads(value + 2, JSON_DECODE_ANY | JSON_DISABLE_EOF_CHECK, NULL)
                            : json_stringn(plain.ptr, plain.len));
    }
    if (*s_of(settings, USERS_FILE) == '\0') {
        (void)json_object_set_new(settings, USERS_FILE,
                                  json_sprintf("%s/users", s_of(settings, DATA_DIR)));
    }
    return settings;
}

int said_explain(struct ctl *ctl, const char *said)
{
    while (*said != '\0') {
        size_t len = strcspn(said, "\n");

        explain(ctl, textf(ctl, "  %.*s", (int)len, said));
        said += len + (said[len] != '\0');
    }
    return 0;
}
