/* SPDX-License-Identifier: MIT
 *
 * Finds data of Redis that servers below feature level 4 would misread; see backup.h. The format is
 * that of "The data as items" in the manual on the Redis protocol. */
#include <errno.h>

#include "backup/backup.h"
#include "files/files.h"
#include "kvs/binary.h"
#include "kvs/procedure.h"
#include "protocol/items.h"

#define STREAM_NUMBERS 6u  /* in a head: the number of members, and the fields */
#define GROUP          'g' /* the first byte of the name of a consumer group's entry */

enum layout { PACKED = 0, WITH_BLOCKS = 2 };

static int begins(struct kvs_slice s, const char *prefix)
{
    return s.len >= strlen(prefix) && memcmp(s.ptr, prefix, strlen(prefix)) == 0;
}

static int packs_group(struct kvs_reader *r)
{
    for (uint32_t i = 0; i < STREAM_NUMBERS; i++) {
        (void)kvs_read_varint(r);
    }
    while (r->rest.len > 0 && !r->failed) {
        struct kvs_slice name = kvs_read_bytes(r, kvs_read_varint(r) / 2);

        if (name.len > 0 && name.ptr[0] == GROUP) {
            return 1;
        }
        (void)kvs_read_sized(r);
    }
    return 0;
}

static int is_new_head(const struct kvs_op *op, struct kvs_slice type)
{
    struct kvs_reader r = kvs_read_begin(op->value);
    uint8_t layout;

    if (begins(op->key, LONG_PREFIX)) {
        (void)kvs_read_sized(&r);
    }
    (void)kvs_read_u8(&r);
    layout = kvs_read_u8(&r);
    return begins(type, HEAD_PREFIX "pieces") || layout == WITH_BLOCKS ||
           (layout == PACKED && begins(type, HEAD_PREFIX "stream") && packs_group(&r));
}

static int is_new_item(const struct kvs_op *op)
{
    struct kvs_slice type = kvs_slice_str(op->content_type), key = op->key;

    if (begins(type, HEAD_PREFIX)) {
        return is_new_head(op, type);
    }
    return begins(type, KVS_PART_TYPE) && begins(key, ENTRY_PREFIX) &&
           key.len > ENTRY_SPACE_AT + 1 && key.ptr[ENTRY_SPACE_AT] == 'o' &&
           key.ptr[ENTRY_SPACE_AT + 1] == GROUP;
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
                     is_new_item(&op);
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
