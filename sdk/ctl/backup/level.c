/* SPDX-License-Identifier: MIT
 *
 * Keeps data of Redis out of a cluster whose servers would misread it; see backup.h. */
#include <errno.h>
#include <time.h>

#include "backup/backup.h"
#include "files/files.h"

#define RISE_US 10000000u /* for the feature level of a cluster that has just started */

int item_needs_level(const struct kvs_op *op)
{
    return op->content_type != NULL &&
           redis_needs_level(op->key, kvs_slice_str(op->content_type), op->value);
}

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

/* Waits only at a server that could have the level. */
enum outcome level_require(struct ctl *ctl, const char *subject)
{
    uint64_t until = mono_us() + RISE_US;
    const json_t *cluster = ctl_get(ctl, "/v1/cluster");

    while (u_of(cluster, "feature_level") < REDIS_ENCODINGS_LEVEL &&
           has(cluster, "feature_level_held_by") && mono_us() < until && !interrupted) {
        (void)nanosleep(&(struct timespec){.tv_nsec = 200000000}, NULL);
        cluster = ctl_get(ctl, "/v1/cluster");
    }
    if (cluster == NULL || u_of(cluster, "feature_level") >= REDIS_ENCODINGS_LEVEL) {
        return cluster == NULL ? ctl->outcome : DONE;
    }
    return fail(ctl, REFUSED,
                "%s has data of Redis that only kvs 0.4.0 or later can read: upgrade all servers",
                subject);
}
