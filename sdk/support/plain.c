/* SPDX-License-Identifier: MIT
 *
 * Text files, which are UTF-8; see kvs/support.h. */
#include <errno.h>
#include <stdio.h>

#include "kvs/support.h"

static int begins_with(struct kvs_slice text, const char *mark, size_t len)
{
    return text.len >= len && memcmp(text.ptr, mark, len) == 0;
}

int kvs_text_check(struct kvs_slice bytes, struct kvs_error *err)
{
    if (begins_with(bytes, "\xff\xfe\0\0", 4) || begins_with(bytes, "\0\0\xfe\xff", 4)) {
        return kvs_err(err, KVS_EFORMAT, "this is UTF-32 text: save it as UTF-8");
    }
    if (begins_with(bytes, "\xff\xfe", 2) || begins_with(bytes, "\xfe\xff", 2)) {
        return kvs_err(err, KVS_EFORMAT, "this is UTF-16 text: save it as UTF-8");
    }
    for (size_t number = 1; bytes.len > 0; number++) {
        const char *end = memchr(bytes.ptr, '\n', bytes.len);
        size_t len = end == NULL ? bytes.len : (size_t)(end + 1 - bytes.ptr);

        if (memchr(bytes.ptr, '\0', len) != NULL) {
            return kvs_err(err, KVS_EFORMAT,
                           "line %zu has a NUL byte, as UTF-16 and UTF-32 do: save it as UTF-8",
                           number);
        }
        if (!kvs_utf8_valid(kvs_slice(bytes.ptr, len))) {
            return kvs_err(err, KVS_EFORMAT,
                           "line %zu is in another encoding, such as Latin-1: save it as UTF-8",
                           number);
        }
        bytes = kvs_slice(bytes.ptr + len, bytes.len - len);
    }
    return 0;
}

size_t kvs_text_tidy(char *text, size_t len)
{
    size_t to = 0;

    for (size_t i = begins_with(kvs_slice(text, len), "\xef\xbb\xbf", 3) ? 3 : 0; i < len; i++) {
        if (text[i] != '\r' || i + 1 == len || text[i + 1] != '\n') {
            text[to++] = text[i];
        }
    }
    return to;
}

/* Tidies the text from this position on, and adds a NUL that is not counted. */
static void text_end(struct kvs_buf *out, size_t from)
{
    if (kvs_buf_reserve(out, 1) != NULL) {
        out->len = from + kvs_text_tidy(out->ptr + from, out->len - from);
        out->ptr[out->len] = '\0';
    }
}

void kvs_text_plain(struct kvs_buf *out, struct kvs_slice bytes)
{
    size_t from = out->len;

    kvs_buf_append(out, bytes.ptr, bytes.len);
    text_end(out, from);
}

int kvs_text_read(struct kvs_buf *out, const char *path, size_t size_max, struct kvs_error *err)
{
    const char *name = path == NULL ? "standard input" : path;
    FILE *f = path == NULL ? stdin : fopen(path, "re");
    size_t from = out->len, n;
    char part[4096];
    int os;

    if (f == NULL) {
        return kvs_err_os(err, errno, "'%s'", name);
    }
    while ((n = fread(part, 1, sizeof part, f)) > 0 && out->len - from <= size_max) {
        kvs_buf_append(out, part, n);
    }
    os = ferror(f) != 0 ? errno : 0;
    if (path != NULL) {
        (void)fclose(f);
    }
    text_end(out, from);
    if (os != 0) {
        return kvs_err_os(err, os, "'%s'", name);
    }
    if (out->failed || out->ptr == NULL) {
        return kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    if (n > 0 || out->len - from > size_max) {
        return kvs_err(err, KVS_ETOOBIG, "'%s' is longer than %zu bytes", name, size_max);
    }
    if (kvs_text_check(kvs_slice(out->ptr + from, out->len - from), err) != 0) {
        (void)kvs_err_wrap(err, "'%s'", name);
        return KVS_EFORMAT;
    }
    return 0;
}
