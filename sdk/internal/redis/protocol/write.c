/* SPDX-License-Identifier: MIT
 *
 * Writes replies; see resp.h. */
#include <math.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "resp.h"

#define HEAD_SIZE_MAX     24u /* a kind, a number and a line break */
#define MESSAGE_SIZE      1024u
#define MEASURED_SIZE_MIN 1024u /* to copy a shorter string costs less than to find it again */

struct kvs_slice integer_text(int64_t v, char text[NUMBER_TEXT_SIZE])
{
    char *end = text + NUMBER_TEXT_SIZE, *at = end;
    uint64_t rest = v < 0 ? 0 - (uint64_t)v : (uint64_t)v;

    do {
        *--at = (char)('0' + rest % 10);
        rest /= 10;
    } while (rest != 0);
    if (v < 0) {
        *--at = '-';
    }
    return kvs_slice(at, (size_t)(end - at));
}

__extension__ typedef unsigned __int128 wide;

/* What the loop of double_text finds, for 1e-3 < |v| < 1e14, with exact integer arithmetic. v is
 * m / 2^shift. Rounded to a multiple of 1 / unit, it is read as v again if it has moved by less
 * than half of 1 / 2^shift. It cannot move by exactly that, which would need more digits. */
static struct kvs_slice fraction_text(double v, char text[NUMBER_TEXT_SIZE])
{
    char *end = text + NUMBER_TEXT_SIZE, *at = end;
    uint64_t bits, m, unit = UINT64_C(100000000000000), digits;
    uint32_t shift, decimals = 14;

    memcpy(&bits, &v, sizeof bits);
    m = (bits & ((UINT64_C(1) << 52) - 1)) | UINT64_C(1) << 52;
    shift = 1075 - (uint32_t)(bits >> 52 & 0x7ff);
    for (uint64_t whole = m >> shift; whole >= 10; whole /= 10, decimals--) {
        unit /= 10;
    }
    for (uint64_t scaled = m; scaled >> shift == 0; scaled *= 10, decimals++) {
        unit *= 10;
    }
    for (;; unit *= 10, decimals++) {
        wide exact = (wide)m * unit, one = (wide)1 << shift, rest = exact & (one - 1);
        int rounds_up;

        digits = (uint64_t)(exact >> shift);
        rounds_up = 2 * rest > one || (2 * rest == one && digits % 2 == 1);
        digits += (uint64_t)rounds_up;
        if (2 * (rounds_up ? one - rest : rest) < unit) {
            break;
        }
    }
    for (; digits % 10 == 0; digits /= 10) {
        decimals--;
    }
    for (uint32_t i = 0; digits != 0 || i <= decimals; i++, digits /= 10) {
        if (i == decimals) {
            *--at = '.';
        }
        *--at = (char)('0' + digits % 10);
    }
    if (v < 0) {
        *--at = '-';
    }
    return kvs_slice(at, (size_t)(end - at));
}

struct kvs_slice double_text(double v, char text[NUMBER_TEXT_SIZE])
{
    if (!isfinite(v)) {
        return kvs_slice_str(isnan(v) ? "nan" : v < 0 ? "-inf" : "inf");
    }
    if (fabs(v) < 1e17 && v == (double)(int64_t)v) {
        return integer_text((int64_t)v, text);
    }
    if (fabs(v) > 1e-3 && fabs(v) < 1e14) {
        return fraction_text(v, text);
    }
    for (int digits = 15; digits <= 17; digits++) {
        (void)snprintf(text, NUMBER_TEXT_SIZE, "%.*g", digits, v);
        if (strtod(text, NULL) == v) {
            break;
        }
    }
    return kvs_slice_str(text);
}

static char *line_end(char *at)
{
    at[0] = '\r';
    at[1] = '\n';
    return at + 2;
}

__attribute__((noinline)) static char *number_put(char *at, int64_t number)
{
    char text[NUMBER_TEXT_SIZE];
    struct kvs_slice digits = integer_text(number, text);

    return (char *)memcpy(at, digits.ptr, digits.len) + digits.len;
}

/* Writes at most HEAD_SIZE_MAX bytes, and returns their end. Most numbers are short lengths. */
static inline char *head_put(char *at, char kind, int64_t number)
{
    uint32_t n = (uint32_t)number;

    *at++ = kind;
    if ((uint64_t)number > 999) {
        return line_end(number_put(at, number));
    }
    if (n > 99) {
        *at++ = (char)('0' + n / 100);
    }
    if (n > 9) {
        *at++ = (char)('0' + n / 10 % 10);
    }
    *at++ = (char)('0' + n % 10);
    return line_end(at);
}

static void head_append(struct out *o, char kind, int64_t number)
{
    char *at = kvs_buf_reserve(o->buf, HEAD_SIZE_MAX);

    if (at != NULL) {
        o->buf->len += (size_t)(head_put(at, kind, number) - at);
    }
}

void reply_head(struct out *o, enum aggregate kind, uint64_t count)
{
    if (o->protocol == 2) {
        head_append(o, AS_ARRAY, (int64_t)(kind == AS_MAP ? 2 * count : count));
    } else {
        head_append(o, (char)kind, (int64_t)count);
    }
}

void reply_move_before(struct out *o, size_t at, size_t end)
{
    size_t len = o->buf->len - end;
    char head[MOVED_SIZE_MAX];

    if (o->buf->failed) {
        return;
    }
    KVS_ASSERT(o->buf->host, len <= sizeof head);
    memcpy(head, o->buf->ptr + end, len);
    memmove(o->buf->ptr + at + len, o->buf->ptr + at, end - at);
    memcpy(o->buf->ptr + at, head, len);
}

void reply_head_at(struct out *o, size_t at, enum aggregate kind, uint64_t count)
{
    size_t end = o->buf->len;

    reply_head(o, kind, count);
    reply_move_before(o, at, end);
}

static int fits(struct out *o, size_t len)
{
    o->is_over |= o->len_max != 0 && o->buf->len + len > o->len_max;
    return !o->is_over;
}

void reply_line(struct out *o, char kind, struct kvs_slice text)
{
    char *at = fits(o, text.len) ? kvs_buf_reserve(o->buf, text.len + 3) : NULL;

    if (at == NULL) {
        return;
    }
    *at++ = kind;
    for (size_t i = 0; i < text.len; i++) {
        *at++ = (char)(text.ptr[i] == '\r' || text.ptr[i] == '\n' ? ' ' : text.ptr[i]);
    }
    (void)line_end(at);
    o->buf->len += text.len + 3;
}

void reply_error(struct out *o, const char *fmt, ...)
{
    char message[MESSAGE_SIZE];
    va_list args;

    va_start(args, fmt);
    (void)vsnprintf(message, sizeof message, fmt, args);
    va_end(args);
    reply_line(o, '-', kvs_slice_str(message));
}

void reply_int(struct out *o, int64_t v)
{
    head_append(o, ':', v);
}

int reply_omits(struct out *o, size_t len)
{
    if (!fits(o, len)) {
        return 1;
    }
    if (len < MEASURED_SIZE_MIN || o->measured_from == 0 || o->buf->len <= o->measured_from) {
        return 0;
    }
    o->measured_size += len;
    o->len_max -= len;
    return 1;
}

void reply_bulk(struct out *o, struct kvs_slice bytes)
{
    char *begin, *at;

    if (reply_omits(o, bytes.len)) {
        return;
    }
    begin = kvs_buf_reserve(o->buf, HEAD_SIZE_MAX + bytes.len + 2);
    if (begin == NULL) {
        return;
    }
    at = head_put(begin, '$', (int64_t)bytes.len);
    if (bytes.len > 0) {
        memcpy(at, bytes.ptr, bytes.len);
    }
    o->buf->len += (size_t)(line_end(at + bytes.len) - begin);
}

void reply_double(struct out *o, double v)
{
    char text[NUMBER_TEXT_SIZE];

    if (o->protocol == 2) {
        reply_bulk(o, double_text(v, text));
    } else {
        reply_line(o, ',', double_text(v, text));
    }
}

void reply_verbatim(struct out *o, struct kvs_slice text)
{
    if (o->protocol == 2) {
        reply_bulk(o, text);
        return;
    }
    head_append(o, '=', (int64_t)text.len + 4);
    kvs_buf_append_str(o->buf, "txt:");
    kvs_buf_append(o->buf, text.ptr, text.len);
    kvs_buf_append_str(o->buf, "\r\n");
}

void reply_null(struct out *o)
{
    kvs_buf_append_str(o->buf, o->protocol == 2 ? "$-1\r\n" : "_\r\n");
}

void reply_null_array(struct out *o)
{
    kvs_buf_append_str(o->buf, o->protocol == 2 ? "*-1\r\n" : "_\r\n");
}

void reply_command(struct out *o, const struct kvs_slice *argv, uint32_t argc)
{
    reply_array(o, argc);
    for (uint32_t i = 0; i < argc; i++) {
        reply_bulk(o, argv[i]);
    }
}
