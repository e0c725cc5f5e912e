/* SPDX-License-Identifier: MIT
 *
 * Inserts values into a filter as JSON literals; see kvs_where in kvs/client.h. */
#include <math.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "client_private.h"

/* Moves *format past a conversion, if this one is next. */
static int take(const char **format, const char *conversion)
{
    size_t len = strlen(conversion);

    if (strncmp(*format, conversion, len) != 0) {
        return 0;
    }
    *format += len;
    return 1;
}

static void put_string(struct kvs_buf *b, struct kvs_slice text)
{
    if (text.ptr == NULL) {
        kvs_buf_append_str(b, "null");
    } else {
        kvs_json_str(b, text);
    }
}

/* Uses the fewest digits that stand for this double, because filters compare with stored digits.
 * The decimal point does not depend on the locale. */
static int put_double(struct kvs_buf *b, double value)
{
    char text[48];
    size_t whole, point;

    if (!isfinite(value)) {
        return KVS_EINVAL;
    }
    for (int digits = 15; digits <= 17; digits++) {
        (void)snprintf(text, sizeof text, "%.*g", digits, value);
        if (strtod(text, NULL) == value) {
            break;
        }
    }
    whole = strspn(text, "-0123456789");
    point = strcspn(text + whole, "0123456789e");
    kvs_buf_printf(b, "%.*s%s%s", (int)whole, text, point > 0 ? "." : "", text + whole + point);
    return 0;
}

/* Appends the next argument. *format is at the percent sign of its conversion. */
static int put_argument(struct kvs_buf *b, const char **format, va_list *args)
{
    if (take(format, "%s")) {
        put_string(b, kvs_slice_str(va_arg(*args, const char *)));
    } else if (take(format, "%.*s")) {
        int len = va_arg(*args, int);

        if (len < 0) {
            return KVS_EINVAL;
        }
        put_string(b, kvs_slice(va_arg(*args, const char *), (size_t)len));
    } else if (take(format, "%d")) {
        kvs_buf_printf(b, "%d", va_arg(*args, int));
    } else if (take(format, "%ld")) {
        kvs_buf_printf(b, "%ld", va_arg(*args, long));
    } else if (take(format, "%lld")) {
        kvs_buf_printf(b, "%lld", va_arg(*args, long long));
    } else if (take(format, "%u")) {
        kvs_buf_printf(b, "%u", va_arg(*args, unsigned));
    } else if (take(format, "%lu")) {
        kvs_buf_printf(b, "%lu", va_arg(*args, unsigned long));
    } else if (take(format, "%llu")) {
        kvs_buf_printf(b, "%llu", va_arg(*args, unsigned long long));
    } else if (take(format, "%zu")) {
        kvs_buf_printf(b, "%zu", va_arg(*args, size_t));
    } else if (take(format, "%g")) {
        return put_double(b, va_arg(*args, double));
    } else {
        return KVS_EINVAL;
    }
    return 0;
}

static int put_filter(struct kvs_buf *b, const char *format, va_list *args)
{
    char quote = '\0'; /* that of the string which is open */
    int is_escaped = 0;

    while (*format != '\0') {
        char c = *format;

        if (c == '%' && format[1] != '%') {
            /* Within quotes, the quote of a literal would end the string. */
            if (quote != '\0' || put_argument(b, &format, args) != 0) {
                return KVS_EINVAL;
            }
            continue;
        }
        kvs_buf_append(b, &c, 1);
        format += c == '%' ? 2 : 1;
        if (quote == '\0' && (c == '"' || c == '\'')) {
            quote = c;
        } else if (c == quote && !is_escaped) {
            quote = '\0';
        }
        is_escaped = c == '\\' && !is_escaped;
    }
    return 0;
}

const char *kvs_where(char *buf, size_t size, const char *format, ...)
{
    struct kvs_buf b;
    va_list args;
    int rc;

    KVS_ASSERT(&client_heap, size > 0);
    kvs_buf_init(&b, &client_heap, &client_memory);
    va_start(args, format);
    rc = put_filter(&b, format, &args);
    va_end(args);
    kvs_buf_append(&b, "", 1);
    if (rc == 0 && !b.failed && b.len <= size) {
        memcpy(buf, b.ptr, b.len);
    } else {
        *buf = '\0';
    }
    kvs_buf_fini(&b);
    return buf;
}
