/* SPDX-License-Identifier: MIT
 *
 * Buffers that grow; see kvs/support.h. The size doubles each time, so that appending n bytes
 * copies O(n) bytes in total. */
#include <stdarg.h>
#include <stdio.h>

#include "kvs/support.h"

#define BUF_HUGE_SIZE  (4u << 20)
#define BUF_HUGE_SPARE (1u << 20)
#define BUF_CAP_MIN    256u

void kvs_buf_init(struct kvs_buf *b, const struct kvs_host *host, const struct kvs_mem_tag *tag)
{
    memset(b, 0, sizeof *b);
    b->host = host;
    b->tag = tag;
}

void kvs_buf_fini(struct kvs_buf *b)
{
    kvs_free(b->host, b->tag, b->ptr, b->cap);
    kvs_buf_init(b, b->host, b->tag);
}

void kvs_buf_clear(struct kvs_buf *b)
{
    b->len = 0;
    b->failed = 0;
}

void kvs_buf_drop(struct kvs_buf *b, size_t n)
{
    if (n > 0) {
        b->len -= n;
        memmove(b->ptr, b->ptr + n, b->len);
    }
}

/* Makes sure that the buffer has room for `need` bytes. */
static int buf_resize(struct kvs_buf *b, size_t need)
{
    size_t cap = b->cap < BUF_CAP_MIN ? BUF_CAP_MIN : b->cap;
    char *grown;

    while (cap < need) {
        if (cap > SIZE_MAX / 2) {
            return KVS_ENOMEM;
        }
        cap *= 2;
    }
    /* A buffer that gets one huge value is unlikely to get much more. */
    if (need > BUF_HUGE_SIZE && need / 2 > b->cap && cap - need > BUF_HUGE_SPARE) {
        cap = need + BUF_HUGE_SPARE;
    }
    if (b->ptr == NULL) {
        grown = (char *)kvs_alloc(b->host, b->tag, cap);
    } else {
        grown = (char *)b->host->realloc(b->host->ctx, b->tag, b->ptr, b->cap, cap);
    }
    if (grown == NULL) {
        return KVS_ENOMEM;
    }
    b->ptr = grown;
    b->cap = cap;
    return 0;
}

int kvs_buf_grow(struct kvs_buf *b, size_t n)
{
    if (b->failed || n > SIZE_MAX - b->len || buf_resize(b, b->len + n) != 0) {
        b->failed = 1;
        return KVS_ENOMEM;
    }
    return 0;
}

void kvs_buf_printf(struct kvs_buf *b, const char *fmt, ...)
{
    size_t room = b->failed || b->cap < b->len ? 0 : b->cap - b->len;
    va_list args;
    char *at;
    int n;

    va_start(args, fmt);
    n = vsnprintf(room > 0 ? b->ptr + b->len : NULL, room, fmt, args);
    va_end(args);
    if (n < 0) {
        b->failed = 1;
        return;
    }
    if ((size_t)n < room) {
        b->len += (size_t)n;
        return;
    }
    at = kvs_buf_reserve(b, (size_t)n + 1);
    if (at == NULL) {
        return;
    }
    va_start(args, fmt);
    (void)vsnprintf(at, (size_t)n + 1, fmt, args);
    va_end(args);
    b->len += (size_t)n;
}
