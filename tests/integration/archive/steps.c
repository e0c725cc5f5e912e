/* SPDX-License-Identifier: MIT
 *
 * A library to preload, which interferes with the steps that change an archive in a folder.
 *
 *   LD_PRELOAD=archive_steps.so KVS_ARCHIVE=FOLDER KVS_STEPS=DIR kvsd ..
 *
 * If DIR/full exists, no file can be added. If DIR/kill exists, the process is killed at each point
 * at which none was killed before, and the point is recorded as a file in DIR/kill. A point is
 * before or after the first or second step of a kind since the start: "after-create-items-2". */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define EXPORT __attribute__((visibility("default")))

enum action { CREATE, REPLACE, REMOVE, ACTION_COUNT };

static const char *const ACTIONS[] = {"create", "replace", "remove"};
static const char *const PLACES[] = {"backups", "items", "changes", "clusters", "kvs-archive"};

#define PLACE_COUNT (sizeof PLACES / sizeof *PLACES)

static _Atomic unsigned counts[ACTION_COUNT][PLACE_COUNT]; /* steps run side by side */

static int place_of(const char *path)
{
    const char *archive = getenv("KVS_ARCHIVE");

    if (archive == NULL || strncmp(path, archive, strlen(archive)) != 0) {
        return -1;
    }
    for (size_t i = 0; i < PLACE_COUNT; i++) {
        if (strstr(path + strlen(archive), PLACES[i]) != NULL) {
            return (int)i;
        }
    }
    return -1;
}

static void pass(const char *when, enum action action, int place, unsigned number)
{
    char path[1024];

    (void)snprintf(path, sizeof path, "%s/kill/%s-%s-%s-%u", getenv("KVS_STEPS"), when,
                   ACTIONS[action], PLACES[place], number);
    if (number <= 2 && open(path, O_WRONLY | O_CREAT | O_EXCL, 0600) >= 0) {
        (void)raise(SIGKILL);
    }
}

static int is_full(void)
{
    char path[1024];

    (void)snprintf(path, sizeof path, "%s/full", getenv("KVS_STEPS"));
    return access(path, F_OK) == 0;
}

static int run(enum action action, const char *from, const char *path)
{
    return action == CREATE    ? linkat(AT_FDCWD, from, AT_FDCWD, path, 0)
           : action == REPLACE ? renameat(AT_FDCWD, from, AT_FDCWD, path)
                               : unlinkat(AT_FDCWD, path, 0);
}

static int step(enum action action, const char *from, const char *path)
{
    int place = place_of(path), rc, e;
    unsigned number;

    if (place < 0) {
        return run(action, from, path);
    }
    if (action != REMOVE && is_full()) {
        errno = ENOSPC;
        return -1;
    }
    number = ++counts[action][place];
    pass("before", action, place, number);
    rc = run(action, from, path);
    e = errno;
    pass("after", action, place, number);
    errno = e;
    return rc;
}

EXPORT int link(const char *from, const char *to)
{
    return step(CREATE, from, to);
}

EXPORT int rename(const char *old, const char *new)
{
    return step(REPLACE, old, new);
}

EXPORT int unlink(const char *name)
{
    return step(REMOVE, NULL, name);
}
