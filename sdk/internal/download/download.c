/* SPDX-License-Identifier: MIT
 *
 * Finds the folder of the download; see download.h. */
#include "download/download.h"

#include <libgen.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define PLAIN "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._-+@"

static int has_file(const char *folder, const char *name)
{
    char path[DOWNLOAD_PATH_SIZE + 32];

    (void)snprintf(path, sizeof path, "%s/%s", folder, name);
    return access(path, F_OK) == 0;
}

int download_find(struct download *ret)
{
    char program[DOWNLOAD_PATH_SIZE] = "", word[DOWNLOAD_WORD_SIZE];
    const char *folder;

    *ret = (struct download){.kvsd = "kvsd"};
    if (readlink("/proc/self/exe", program, sizeof program - 1) <= 0) {
        return 0;
    }
    folder = dirname(dirname(program));
    if (!has_file(folder, "start") || !has_file(folder, "etc/standalone.yaml")) {
        return 0;
    }
    (void)snprintf(ret->folder, sizeof ret->folder, "%s", folder);
    (void)snprintf(ret->kvsd, sizeof ret->kvsd, "%s/bin/kvsd", download_word(folder, word));
    return 1;
}

const char *download_word(const char *path, char text[DOWNLOAD_WORD_SIZE])
{
    size_t len = 0;

    if (path[strspn(path, PLAIN)] == '\0' || strlen(path) > DOWNLOAD_PATH_SIZE) {
        return path;
    }
    text[len++] = '\'';
    for (; *path != '\0'; path++) {
        if (*path == '\'') {
            text[len++] = '\'';
            text[len++] = '\\';
            text[len++] = '\'';
        }
        text[len++] = *path;
    }
    text[len++] = '\'';
    text[len] = '\0';
    return text;
}
