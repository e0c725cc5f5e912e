/* SPDX-License-Identifier: MIT
 *
 * Names of items; see name.h. */
#include "name.h"

#define OWN    2
#define BEFORE 1
#define BEHIND 3

struct kvs_slice name_from(struct kvs_slice key, char room[NAME_SIZE_MAX])
{
    size_t len = key.len;

    if (KVS_LIKELY(key.len == 0 || memchr(key.ptr, '\0', key.len) == NULL)) {
        memcpy(room, key.len == 0 ? "" : key.ptr, key.len);
        return kvs_slice(room, len);
    }
    len = 0;
    for (size_t i = 0; i < key.len; i++) {
        room[len++] = key.ptr[i];
        if (key.ptr[i] == '\0') {
            room[len++] = '\xff';
        }
    }
    return kvs_slice(room, len);
}

struct kvs_slice name_make(struct kvs_slice key, struct kvs_slice partition_key,
                           char room[NAME_SIZE_MAX])
{
    size_t len = name_from(key, room).len;
    int order = partition_key.len == 0 ? 0 : kvs_slice_cmp(partition_key, key);

    room[len++] = '\0';
    room[len++] = order == 0 ? OWN : order < 0 ? BEFORE : BEHIND;
    if (order != 0) {
        memcpy(room + len, partition_key.ptr, partition_key.len);
        len += partition_key.len;
    }
    return kvs_slice(room, len);
}

struct kvs_slice name_key(struct kvs_slice name, size_t partition_key_len,
                          char room[KVS_KEY_SIZE_MAX])
{
    struct kvs_slice written = {name.ptr, name.len - partition_key_len - 2};
    size_t len = 0;

    if (KVS_LIKELY(memchr(written.ptr, '\0', written.len) == NULL)) {
        return written;
    }
    /* So that no load waits for another, a byte is judged by the one before it. */
    written.len -= written.ptr[written.len - 2] == '\0';
    for (size_t i = 0, counts = 1; i < written.len; i++) {
        char byte = written.ptr[i];

        room[len] = byte;
        len += counts;
        counts = byte != '\0';
    }
    return kvs_slice(room, len);
}
