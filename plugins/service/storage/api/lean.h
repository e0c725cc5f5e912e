/* SPDX-License-Identifier: MIT
 *
 * The lean form of pages, batches and changes; see "The lean form" in sdk/client/protocol.md. It is
 * one line of JSON, in which `size` stands for each value, and then the values as they are stored.
 *
 * Until the response is written, a row keeps its value in front of its JSON, also between servers:
 *
 *   u8 LEAN_MARK, u32 size, the value, {.., "size":N, ..}
 *
 * A row that has no value, such as that of a delete, is only JSON. */
#ifndef STORAGE_LEAN_H
#define STORAGE_LEAN_H

#include "kvs/binary.h"
#include "kvs/support.h"

#define LEAN_MARK 2 /* JSON cannot have this byte */

/* Begins a row. Its JSON must follow. */
static inline void lean_value_put(struct kvs_buf *b, struct kvs_slice value)
{
    kvs_buf_u8(b, LEAN_MARK);
    kvs_buf_u32(b, (uint32_t)value.len);
    kvs_buf_append(b, value.ptr, value.len);
}

/* Removes the value from the beginning of a row, and returns it. It is empty if there is none. */
static inline struct kvs_slice lean_value_take(struct kvs_slice *row)
{
    struct kvs_reader in = kvs_read_begin(*row);
    struct kvs_slice value;

    if (kvs_read_u8(&in) != LEAN_MARK) {
        return kvs_slice("", 0);
    }
    value = kvs_read_bytes(&in, kvs_read_u32(&in));
    if (in.failed) {
        return kvs_slice("", 0);
    }
    *row = in.rest;
    return value;
}

#endif
