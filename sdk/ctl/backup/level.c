/* SPDX-License-Identifier: MIT
 *
 * Tells from the data of Redis in a backup which releases it belongs to; see backup.h. */
#include <errno.h>

#include "backup/backup.h"
#include "files/files.h"

#define LONG_COUNT 128u /* members from which a list or stream would have got blocks */

struct findings {
    int is_new;      /* an item needs KVS_LEVEL_REDIS_ENCODINGS; this ends the search */
    int is_unpacked; /* a long list or stream has no blocks */
};

static int is_unpacked(const struct kvs_op *op)
{
    struct kvs_slice type = kvs_slice_str(op->content_type);
    struct kvs_reader r = kvs_read_begin(op->value);

    if (!kvs_slice_eq_str(type, HEAD_PREFIX "list") &&
        !kvs_slice_eq_str(type, HEAD_PREFIX "stream")) {
        return 0;
    }
    if (is_digest(op->key)) {
        (void)kvs_read_sized(&r);
    }
    (void)kvs_read_u8(&r);
    return kvs_read_u8(&r) == HEAD_SPREAD && kvs_read_varint(&r) >= LONG_COUNT;
}

static int examine(void *arg, struct kvs_slice lines)
{
    static const char TYPE[] = ",\"content_type\":\"application/x.";
    const char *at = lines.ptr, *end = lines.len == 0 ? at : at + lines.len, *eol;
    struct findings *f = arg;

    for (; !f->is_new && at < end && (eol = memchr(at, '\n', (size_t)(end - at))) != NULL;
         at = eol + 1) {
        struct kvs_arena arena;
        struct kvs_op op;

        if (line_find(at, eol, TYPE, strlen(TYPE)) != NULL) {
            kvs_arena_init(&arena, &ctl_heap, NULL, 0);
            if (item_of_line(&arena, kvs_slice(at, (size_t)(eol - at)), &op) == NULL) {
                f->is_new = item_needs_level(&op);
                f->is_unpacked |= is_unpacked(&op);
            }
            kvs_arena_fini(&arena);
        }
    }
    return f->is_new || interrupted ? ECANCELED : 0;
}

int lines_need_level(struct kvs_slice lines)
{
    struct findings f = {0};

    (void)examine(&f, lines);
    return f.is_new;
}

static struct findings file_examine(const struct file *file)
{
    struct findings f = {0};

    (void)file_read(file, examine, &f); /* the restore reports a file that is unreadable */
    return f;
}

int file_needs_level(const struct file *file)
{
    return file_examine(file).is_new;
}

int file_predates_blocks(const struct file *file)
{
    struct findings f = file_examine(file);

    return f.is_unpacked && !f.is_new;
}
