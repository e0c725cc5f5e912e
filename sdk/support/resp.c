/* SPDX-License-Identifier: MIT
 *
 * Reads and writes the replies of commands; see kvs/command.h. */
#include <math.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "kvs/command.h"

#define HEAD_SIZE_MAX    24u /* a kind, a number and a line break */
#define MESSAGE_SIZE_MAX 1000u

/* ---- reading --------------------------------------------------------------------------------- */

/* Removes so many bytes, and the line break that must follow them. */
static int text_take(struct kvs_slice *rest, uint64_t len, struct kvs_slice *ret)
{
    if (rest->len < 2 || len > rest->len - 2 || memcmp(rest->ptr + len, "\r\n", 2) != 0) {
        return 0;
    }
    *ret = kvs_slice(rest->ptr, len);
    *rest = kvs_slice(rest->ptr + len + 2, rest->len - len - 2);
    return 1;
}

/* Only its shortest form, which all clients read. */
static int number_parse(struct kvs_slice text, int64_t *ret)
{
    return kvs_i64_parse(text, ret) == 0 && (text.len == 1 || text.ptr[text.ptr[0] == '-'] > '0');
}

/* For a string or an aggregate, whose first line is in v->text. */
static int sized_take(struct kvs_slice *rest, char kind, struct kvs_resp *v)
{
    int64_t count;

    if (!number_parse(v->text, &count) || count > (int64_t)rest->len) {
        return 0;
    }
    if (count < 0) {
        *v = (struct kvs_resp){.type = KVS_RESP_NULL, .text = {"", 0}};
        return count == -1 && (kind == '$' || kind == '*');
    }
    if (kind == '$') {
        return text_take(rest, (uint64_t)count, &v->text);
    }
    *v = (struct kvs_resp){KVS_RESP_ARRAY, 0, kind == '%' ? 2 * count : count, *rest};
    return 1;
}

/* Removes a value, but not its elements. */
static int head_take(struct kvs_slice *rest, uint32_t protocol, struct kvs_resp *ret)
{
    struct kvs_slice line;
    size_t len = 0;

    while (len < rest->len && rest->ptr[len] != '\r' && rest->ptr[len] != '\n') {
        len++;
    }
    if (len == 0 || !text_take(rest, len, &line)) {
        return 0;
    }
    *ret = (struct kvs_resp){.type = KVS_RESP_STRING, .text = {line.ptr + 1, len - 1}};
    switch (line.ptr[0]) {
    case '+':
        return 1;
    case '-':
        ret->type = KVS_RESP_ERROR;
        return 1;
    case ':':
        ret->type = KVS_RESP_INTEGER;
        return number_parse(ret->text, &ret->number);
    case '$':
    case '*':
        return sized_take(rest, line.ptr[0], ret);
    case '%':
    case '~':
        return protocol == 3 && sized_take(rest, line.ptr[0], ret);
    case ',':
        return protocol == 3 && len > 1;
    case '_':
        ret->type = KVS_RESP_NULL;
        return protocol == 3 && len == 1;
    default:
        return 0;
    }
}

static int elements_skip(struct kvs_slice *rest, uint32_t protocol, int64_t count)
{
    int64_t outer[KVS_RESP_DEPTH_MAX - 1]; /* what the enclosing arrays still lack */
    uint32_t depth = 0;
    struct kvs_resp v;

    while (count > 0 || depth > 0) {
        if (count-- == 0) {
            count = outer[--depth];
        } else if (!head_take(rest, protocol, &v)) {
            return 0;
        } else if (v.type == KVS_RESP_ARRAY) {
            if (depth == KVS_ARRAY_COUNT(outer)) {
                return 0;
            }
            outer[depth++] = count;
            count = v.number;
        }
    }
    return 1;
}

int kvs_resp_next(struct kvs_slice *values, uint32_t protocol, struct kvs_resp *ret)
{
    struct kvs_slice rest = *values;
    struct kvs_resp v;

    if (!head_take(&rest, protocol, &v)) {
        return 0;
    }
    if (v.type == KVS_RESP_ARRAY) {
        if (!elements_skip(&rest, protocol, v.number)) {
            return 0;
        }
        v.text.len -= rest.len;
    }
    *values = rest;
    *ret = v;
    return 1;
}

/* ---- writing --------------------------------------------------------------------------------- */

static void head_put(struct kvs_command_call *c, char kind, int64_t number)
{
    char text[HEAD_SIZE_MAX], *end = text + sizeof text, *at = end;
    uint64_t rest = number < 0 ? 0 - (uint64_t)number : (uint64_t)number;

    *--at = '\n';
    *--at = '\r';
    do {
        *--at = (char)('0' + rest % 10);
        rest /= 10;
    } while (rest != 0);
    if (number < 0) {
        *--at = '-';
    }
    *--at = kind;
    kvs_buf_append(c->reply, at, (size_t)(end - at));
}

static void line_put(struct kvs_command_call *c, char kind, const char *text)
{
    kvs_buf_append(c->reply, &kind, 1);
    for (; *text != '\0'; text++) {
        kvs_buf_append(c->reply, *text == '\r' || *text == '\n' ? " " : text, 1);
    }
    kvs_buf_append_str(c->reply, "\r\n");
}

void kvs_resp_null(struct kvs_command_call *c)
{
    kvs_buf_append_str(c->reply, c->protocol == 2 ? "$-1\r\n" : "_\r\n");
}

void kvs_resp_status(struct kvs_command_call *c, const char *text)
{
    line_put(c, '+', text);
}

void kvs_resp_error(struct kvs_command_call *c, const char *fmt, ...)
{
    char message[MESSAGE_SIZE_MAX + 1];
    va_list args;

    va_start(args, fmt);
    (void)vsnprintf(message, sizeof message, fmt, args);
    va_end(args);
    line_put(c, '-', message);
}

void kvs_resp_integer(struct kvs_command_call *c, int64_t number)
{
    head_put(c, ':', number);
}

void kvs_resp_double(struct kvs_command_call *c, double number)
{
    char text[32] = "nan";

    for (int digits = 15; digits <= 17 && !isnan(number) && strtod(text, NULL) != number;
         digits++) {
        (void)snprintf(text, sizeof text, "%.*g", digits, number);
    }
    if (c->protocol == 2) {
        kvs_resp_string(c, kvs_slice_str(text));
    } else {
        line_put(c, ',', text);
    }
}

void kvs_resp_string(struct kvs_command_call *c, struct kvs_slice bytes)
{
    if (c->reply->len <= KVS_COMMAND_REPLY_SIZE_MAX) { /* otherwise it is refused anyway */
        head_put(c, '$', (int64_t)bytes.len);
        kvs_buf_append(c->reply, bytes.ptr, bytes.len);
        kvs_buf_append_str(c->reply, "\r\n");
    }
}

void kvs_resp_array(struct kvs_command_call *c, uint64_t count)
{
    head_put(c, '*', (int64_t)count);
}

void kvs_resp_map(struct kvs_command_call *c, uint64_t count)
{
    head_put(c, c->protocol == 2 ? '*' : '%', (int64_t)(c->protocol == 2 ? 2 * count : count));
}
