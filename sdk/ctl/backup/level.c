/* SPDX-License-Identifier: MIT
 *
 * Finds data of Redis in a backup that older servers would misread; see backup.h. */
#include <errno.h>

#include "backup/backup.h"
#include "files/files.h"

int lines_need_level(struct kvs_slice lines)
{
    static const char TYPE[] = ",\"content_type\":\"application/x.";
    const char *at = lines.ptr, *end = lines.len == 0 ? at : at + lines.len, *eol;
    int is_new = 0;

    for (; !is_new && at < end && (eol = memchr(at, '\n', (size_t)(end - at))) != NULL;
         at = eol + 1) {
        struct kvs_arena arena;
        struct kvs_op op;

        if (line_find(at, eol, TYPE, strlen(TYPE)) != NULL) {
            kvs_arena_init(&arena, &ctl_heap, NULL, 0);
            is_new = item_of_line(&arena, kvs_slice(at, (size_t)(eol - at)), &op) == NULL &&
                     item_needs_level(&op);
            kvs_arena_fini(&arena);
        }
    }
    return is_new;
}

static int stop_at_new(void *arg, struct kvs_slice lines)
{
    int *is_new = arg;

    *is_new = lines_need_level(lines);
    return *is_new || interrupted ? ECANCELED : 0;
}

int file_needs_level(const struct file *file)
{
    int is_new = 0;

    (void)file_read(file, stop_at_new, &is_new); /* the restore reports a file that is unreadable */
    return is_new;
}
