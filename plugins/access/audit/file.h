/* SPDX-License-Identifier: MIT
 *
 * The file of a trail, and its former ones: FILE.YYYYMMDDHHMMSSmmmZ. The plugin opens them
 * itself, because they may be outside the data directory, or a pipe. Only one thread uses them.
 *
 * On the disk of the data directory, a trail yields to the tables. While less than `keep_free` is
 * free, it may have only a small share. To stay within that, it deletes former files if it rotates,
 * but never the newest. If that is not enough, it takes no more lines. */
#ifndef AUDIT_FILE_H
#define AUDIT_FILE_H

#include <limits.h>

#include "kvs/access.h"

struct file_limits {
    uint64_t rotate_size; /* 0: it neither rotates nor deletes */
    int64_t keep_files;
    uint64_t keep_free;
};

struct file {
    const struct kvs_host *host;
    char path[PATH_MAX];
    int fd;             /* -1: it is closed */
    uint64_t discarded; /* events of the files that it has deleted; the owner resets this */
};

#define FILE_YIELDS (-1) /* in place of an errno: the tables need the room */

/* Counts the lines that end within this range. One with a count stands for that many. */
uint64_t events_count(const char *lines, size_t from, size_t to);
/* Whether it is in the data directory, or below. */
int file_is_with_data(const struct file *f);
/* Whether its name no longer leads to the open file. */
int file_is_gone(const struct file *f);
void file_close(struct file *f);
/* These return 0 or an errno. */
int file_open(struct file *f);
int file_try(const char *path); /* what that would return; the path has a slash */
int file_sync(const struct file *f);
/* Rotates and deletes as needed. Call it between two lines. */
int file_make_room(struct file *f, const struct file_limits *limits);

#endif
