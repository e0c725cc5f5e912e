/* SPDX-License-Identifier: MIT
 *
 * Checks that the headers of a request follow HTTP strictly; see rest_private.h.
 *
 * libmicrohttpd uses the first of two lengths, and some versions read to the end of the stream if
 * the encoding is unknown. In such cases, a proxy and this server can disagree on where a request
 * ends (request smuggling). These requests are refused, and the connection is closed. library.c
 * makes sure that the lines themselves are unambiguous. */
#include <strings.h>

#include "kvs/support.h"
#include "rest_private.h"

#define IN_NAME   1u /* allowed in a token, such as the name of a field */
#define IN_VALUE  2u /* allowed in a value: no control characters except tab */
#define IN_TARGET 4u /* allowed in a target: no control characters, spaces or fragments */

#define A   (IN_NAME | IN_VALUE | IN_TARGET)
#define H   (IN_NAME | IN_VALUE)
#define S   (IN_VALUE | IN_TARGET)
#define V   IN_VALUE
#define S16 S, S, S, S, S, S, S, S, S, S, S, S, S, S, S, S
/* clang-format off */
static const unsigned char CLASS_OF[256] = {
    0, 0, 0, 0, 0, 0, 0, 0, 0, V, 0, 0, 0, 0, 0, 0, /* controls, tab */
    0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, /* controls */
    V, A, S, H, A, A, A, A, S, S, A, A, S, A, A, S, /* ! " # $ % & ' ( ) * + , - . / */
    A, A, A, A, A, A, A, A, A, A, S, S, S, S, S, S, /* 0 to 9 : ; < = > ? */
    S, A, A, A, A, A, A, A, A, A, A, A, A, A, A, A, /* @ A to O */
    A, A, A, A, A, A, A, A, A, A, A, S, S, S, A, A, /* P to Z [ \ ] ^ _ */
    A, A, A, A, A, A, A, A, A, A, A, A, A, A, A, A, /* ` a to o */
    A, A, A, A, A, A, A, A, A, A, A, S, A, S, A, 0, /* p to z { | } ~ DEL */
    S16, S16, S16, S16, S16, S16, S16, S16,
};
/* clang-format on */
#undef A
#undef H
#undef S
#undef V
#undef S16

static int only(unsigned cls, const char *text, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        if ((CLASS_OF[(unsigned char)text[i]] & cls) == 0) {
            return 0;
        }
    }
    return 1;
}

/* Like only(IN_VALUE, ..), but skips eight printable bytes at once: a JWT has about a thousand. */
static int is_value(const char *text, size_t len)
{
    const uint64_t ones = UINT64_MAX / 0xff;
    size_t at = 0;

    for (uint64_t word; at + sizeof word <= len; at += sizeof word) {
        memcpy(&word, text + at, sizeof word);
        if ((((word - ' ' * ones) | (word + ones)) & 0x80 * ones) != 0) {
            break;
        }
    }
    return only(IN_VALUE, text + at, len - at);
}

struct walk {
    struct exchange *x;
    uint32_t hosts;
    const char *fault;
};

static int is_name(const char *name, const char *key, size_t len)
{
    return strlen(name) == len && strncasecmp(name, key, len) == 0;
}

/* Notes what a header says about the length of the body, and counts the hosts. */
static const char *note_field(struct walk *w, const char *key, size_t key_len,
                              struct kvs_slice value)
{
    struct exchange *x = w->x;

    if (is_name("Host", key, key_len)) {
        w->hosts++;
    } else if (is_name("Content-Length", key, key_len)) {
        if (x->length != LENGTH_NONE) {
            return "there is more than one Content-Length";
        }
        if (kvs_u64_parse(value, &x->length) != 0 || x->length == LENGTH_NONE) {
            return "Content-Length is not a number";
        }
    } else if (is_name("Transfer-Encoding", key, key_len)) {
        if (x->chunked || value.len != 7 || strncasecmp(value.ptr, "chunked", 7) != 0) {
            return "the only supported Transfer-Encoding is chunked";
        }
        x->chunked = 1;
    } else if (is_name("Expect", key, key_len)) {
        x->expects = 1;
    }
    return NULL;
}

static enum MHD_Result visit(void *arg, enum MHD_ValueKind kind, const char *key, size_t key_len,
                             const char *value, size_t value_len)
{
    struct walk *w = arg;

    (void)kind;
    lengths_add(&w->x->name_lengths, key_len);
    if (key_len == 0 || !only(IN_NAME, key, key_len)) {
        w->fault = "a header name contains an invalid character";
    } else if (!is_value(value, value_len)) {
        w->fault = "a header value contains a control character";
    } else {
        w->fault = note_field(w, key, key_len, kvs_slice(value, value_len));
    }
    return w->fault == NULL ? MHD_YES : MHD_NO;
}

const char *head_fault(struct exchange *x, const char *method, const char *url, const char *version)
{
    struct walk w = {.x = x};

    x->head_size = library_head_size(x->mhd);
    if (!only(IN_NAME, method, strlen(method)) ||
        !only(IN_TARGET, x->req.target.ptr, x->req.target.len)) {
        return HEAD_FAULT_REQUEST_LINE;
    }
    w.fault = library_head_fault(x, method, url, version);
    if (w.fault == NULL) {
        (void)MHD_get_connection_values_n(x->mhd, MHD_HEADER_KIND, visit, &w);
    }
    if (w.fault != NULL) {
        return w.fault;
    }
    x->has_lengths = 1;
    if (x->chunked && x->length != LENGTH_NONE) {
        return "Content-Length and Transfer-Encoding cannot be used together";
    }
    if (strcmp(version, "HTTP/1.0") == 0) {
        return x->chunked ? "HTTP/1.0 does not support Transfer-Encoding" : NULL;
    }
    return w.hosts == 1 ? NULL : "HTTP/1.1 requires exactly one Host header";
}

/* Reduces "http://host:port/path" to "/path", which is equivalent (RFC 9112, 3.2.2). */
struct kvs_slice head_origin_form(struct kvs_slice target)
{
    size_t skip = strncasecmp(target.ptr, "http://", 7) == 0    ? 7
                  : strncasecmp(target.ptr, "https://", 8) == 0 ? 8
                                                                : 0;
    const char *path = skip == 0 ? NULL : strchr(target.ptr + skip, '/');

    return path == NULL ? target : kvs_slice(path, target.len - (size_t)(path - target.ptr));
}
