/* SPDX-License-Identifier: MIT
 *
 * Reads and writes binary formats field by field, so that no code computes offsets. Integers are
 * little-endian, and varints are LEB128.
 *
 *   struct kvs_reader r = kvs_read_begin(bytes);
 *   uint32_t epoch = kvs_read_u32(&r);
 *   struct kvs_slice key = kvs_read_sized(&r);
 *
 *   if (r.failed) { return KVS_ECORRUPT; }
 *
 * C does not define the order in which it evaluates arguments and initializers, so read at most one
 * field in each statement. */
#ifndef KVS_BINARY_H
#define KVS_BINARY_H

#include <stdlib.h>

#include "kvs/support.h"

#define KVS_VARINT_SIZE_MAX 10u

/* ---- reading --------------------------------------------------------------------------------- */

/* The input is not trusted. A field that is incomplete or malformed sets `failed`; it and all later
 * ones are 0 or empty, so it is enough to check once at the end. */
struct kvs_reader {
    struct kvs_slice rest; /* what has not been read */
    uint32_t failed;
};

static inline struct kvs_reader kvs_read_begin(struct kvs_slice bytes)
{
    struct kvs_reader r = {bytes, 0};

    return r;
}

static inline void kvs_read_fail(struct kvs_reader *r)
{
    r->rest.len = 0;
    r->failed = 1;
}

/* Returns the next n bytes, which stay in the input. */
static inline struct kvs_slice kvs_read_bytes(struct kvs_reader *r, uint64_t n)
{
    const char *at = r->rest.ptr;

    if (KVS_UNLIKELY(n > r->rest.len)) {
        kvs_read_fail(r);
        return kvs_slice("", 0);
    }
    if (n > 0) {
        r->rest = kvs_slice(at + n, r->rest.len - n);
    }
    return kvs_slice(at, n);
}

static inline uint8_t kvs_read_u8(struct kvs_reader *r)
{
    struct kvs_slice s = kvs_read_bytes(r, 1);

    return s.len == 0 ? 0 : (uint8_t)s.ptr[0];
}

static inline uint16_t kvs_read_u16(struct kvs_reader *r)
{
    struct kvs_slice s = kvs_read_bytes(r, 2);

    return s.len == 0 ? 0 : kvs_get_u16(s.ptr);
}

static inline uint32_t kvs_read_u32(struct kvs_reader *r)
{
    struct kvs_slice s = kvs_read_bytes(r, 4);

    return s.len == 0 ? 0 : kvs_get_u32(s.ptr);
}

static inline uint64_t kvs_read_u64(struct kvs_reader *r)
{
    struct kvs_slice s = kvs_read_bytes(r, 8);

    return s.len == 0 ? 0 : kvs_get_u64(s.ptr);
}

static inline uint64_t kvs_read_varint(struct kvs_reader *r)
{
    uint64_t v = r->rest.len == 0 ? 0x80u : (uint8_t)r->rest.ptr[0];
    size_t n = 1;

    if (KVS_UNLIKELY(v >= 0x80u)) {
        uint64_t longer = 0;

        n = kvs_varint_get(r->rest, &longer);
        if (n == 0) {
            kvs_read_fail(r);
            return 0;
        }
        v = longer;
    }
    r->rest = kvs_slice(r->rest.ptr + n, r->rest.len - n);
    return v;
}

/* Reads a length as a varint, and then that many bytes. */
static inline struct kvs_slice kvs_read_sized(struct kvs_reader *r)
{
    return kvs_read_bytes(r, kvs_read_varint(r));
}

/* Whether all fields were read, and nothing follows them. */
static inline int kvs_read_done(const struct kvs_reader *r)
{
    return !r->failed && r->rest.len == 0;
}

/* ---- writing --------------------------------------------------------------------------------- */

/* Writes into memory whose size the caller has calculated. A field that does not fit is a bug,
 * which aborts the process. */
struct kvs_writer {
    char *begin, *at, *end;
};

static inline struct kvs_writer kvs_write_begin(void *to, size_t size)
{
    struct kvs_writer w = {(char *)to, (char *)to, (char *)to + size};

    return w;
}

/* The number of bytes written so far. */
static inline size_t kvs_written(const struct kvs_writer *w)
{
    return (size_t)(w->at - w->begin);
}

/* Returns the next n bytes, for the caller to fill. */
static inline char *kvs_write_room(struct kvs_writer *w, size_t n)
{
    if (KVS_UNLIKELY(n > (size_t)(w->end - w->at))) {
        abort();
    }
    w->at += n;
    return w->at - n;
}

static inline void kvs_write_bytes(struct kvs_writer *w, const void *bytes, size_t n)
{
    if (n > 0) {
        memcpy(kvs_write_room(w, n), bytes, n);
    }
}

static inline void kvs_write_zeros(struct kvs_writer *w, size_t n)
{
    memset(kvs_write_room(w, n), 0, n);
}

static inline void kvs_write_u8(struct kvs_writer *w, uint8_t v)
{
    *kvs_write_room(w, 1) = (char)v;
}

static inline void kvs_write_u16(struct kvs_writer *w, uint16_t v)
{
    kvs_put_u16(kvs_write_room(w, 2), v);
}

static inline void kvs_write_u32(struct kvs_writer *w, uint32_t v)
{
    kvs_put_u32(kvs_write_room(w, 4), v);
}

static inline void kvs_write_u64(struct kvs_writer *w, uint64_t v)
{
    kvs_put_u64(kvs_write_room(w, 8), v);
}

static inline void kvs_write_varint(struct kvs_writer *w, uint64_t v)
{
    for (; v >= 0x80u; v >>= 7) {
        kvs_write_u8(w, (uint8_t)(v | 0x80u));
    }
    kvs_write_u8(w, (uint8_t)v);
}

/* For formats whose size is not known in advance: append to a buffer. */
static inline void kvs_buf_u8(struct kvs_buf *b, uint8_t v)
{
    kvs_buf_append(b, &v, 1);
}

static inline void kvs_buf_u16(struct kvs_buf *b, uint16_t v)
{
    char bytes[sizeof v];

    kvs_put_u16(bytes, v);
    kvs_buf_append(b, bytes, sizeof bytes);
}

static inline void kvs_buf_u32(struct kvs_buf *b, uint32_t v)
{
    char bytes[sizeof v];

    kvs_put_u32(bytes, v);
    kvs_buf_append(b, bytes, sizeof bytes);
}

static inline void kvs_buf_u64(struct kvs_buf *b, uint64_t v)
{
    char bytes[sizeof v];

    kvs_put_u64(bytes, v);
    kvs_buf_append(b, bytes, sizeof bytes);
}

static inline void kvs_buf_varint(struct kvs_buf *b, uint64_t v)
{
    char *at = kvs_buf_reserve(b, KVS_VARINT_SIZE_MAX);

    b->len += at == NULL ? 0 : kvs_varint_put(at, v);
}

static inline void kvs_buf_sized(struct kvs_buf *b, struct kvs_slice bytes)
{
    kvs_buf_varint(b, bytes.len);
    kvs_buf_append(b, bytes.ptr, bytes.len);
}

#endif
