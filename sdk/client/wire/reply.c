/* SPDX-License-Identifier: MIT
 *
 * Reads responses into the call that waits for them; see client_private.h. This code uses no
 * sockets.
 *
 * reply_take parses HTTP/1.1 itself, but only what kvs servers send: a status, headers, and a body
 * with a known length. Everything else (chunks, HTTP/1.0, interim responses, folded lines) is left
 * to libcurl. */
#define _GNU_SOURCE /* memmem */
#include "client_private.h"

#define HEAD_SIZE_MAX 32768u

/* Splits "Name: value\r\n". If there is no colon, the whole line is the name. */
void reply_split(const char *line, size_t len, struct kvs_slice *ret_name,
                 struct kvs_slice *ret_value)
{
    const char *colon = memchr(line, ':', len);
    size_t at = colon == NULL ? len : (size_t)(colon - line);

    *ret_name = kvs_slice(line, at);
    at += at < len;
    while (at < len && line[at] == ' ') {
        at++;
    }
    while (len > at && (line[len - 1] == '\r' || line[len - 1] == '\n' || line[len - 1] == ' ')) {
        len--;
    }
    *ret_value = kvs_slice(line + at, len - at);
}

/* Compares a name. Inline, so that the length of `text` is a constant. */
static inline int is(struct kvs_slice name, const char *text)
{
    if (name.len != strlen(text)) {
        return 0;
    }
    for (size_t i = 0; i < name.len; i++) {
        if (name.ptr[i] != text[i] && ascii_lower(name.ptr[i]) != ascii_lower(text[i])) {
            return 0;
        }
    }
    return 1;
}

/* Reads "1-2", or W/"1-2": proxies that compress make the tag weak. */
static void read_entity_tag(struct record *rec, struct kvs_slice tag)
{
    if (tag.len >= 2 && memcmp(tag.ptr, "W/", 2) == 0) {
        tag = kvs_slice(tag.ptr + 2, tag.len - 2);
    }
    if (tag.len >= 2 && tag.ptr[0] == '"') {
        rec->r.item.version = record_text(rec, kvs_slice(tag.ptr + 1, tag.len - 2));
    }
}

void reply_header(struct call *call, struct kvs_slice name, struct kvs_slice v)
{
    struct kvs_result *r = &call->record->r;

    if (is(name, "KVS-Request-Id")) {
        r->request_id = record_text(call->record, v);
    } else if (is(name, "KVS-Map-Version")) {
        (void)kvs_u64_parse(v, &call->map_version);
    } else if (is(name, "KVS-Partition")) {
        call->placed = 1;
    } else if (is(name, "KVS-Expires-At")) {
        (void)kvs_u64_parse(v, &r->item.expires_at_ms);
    } else if (is(name, "KVS-Next")) {
        r->next = record_text(call->record, v);
    } else if (is(name, "Content-Type")) {
        r->item.content_type = record_text(call->record, v);
    } else if (is(name, "ETag")) {
        read_entity_tag(call->record, v);
    } else if (is(name, "Content-Length")) {
        uint64_t n;

        if (kvs_u64_parse(v, &n) == 0 && n <= call->client->conf.answer_bytes_max) {
            (void)kvs_buf_reserve(&call->record->body, n + 1); /* reply_body notices a failure */
        }
    }
}

int reply_body(struct call *call, const char *data, size_t n)
{
    struct kvs_buf *body = &call->record->body;

    if (body->len + n > call->client->conf.answer_bytes_max) {
        call->too_big = 1;
        return -1;
    }
    (void)kvs_buf_reserve(body, n + 1); /* for the NUL that follows the body of a result */
    kvs_buf_append(body, data, n);
    call->no_memory |= body->failed != 0;
    return body->failed ? -1 : 0;
}

/* ---- HTTP/1.1 -------------------------------------------------------------------------------- */

/* Returns the status in "HTTP/1.1 200 OK", or 0. */
static int32_t status_of(const char *line, size_t len)
{
    uint64_t status;

    return len > 12 && memcmp(line, "HTTP/1.1 ", 9) == 0 && (line[12] == ' ' || line[12] == '\r') &&
                   kvs_u64_parse(kvs_slice(line + 9, 3), &status) == 0 && status >= 200
               ? (int32_t)status
               : 0;
}

/* Reads a header that determines the length of the body, or whether the connection can be used
 * again. Ignores others. Returns 0 if the header is not supported. */
static int frame(struct reply *r, const char *line, size_t len, int *lengths)
{
    struct kvs_slice name, v;

    reply_split(line, len, &name, &v);
    if (is(name, "Transfer-Encoding") || line[0] == ' ' || line[0] == '\t') {
        return 0;
    }
    if (is(name, "Content-Length")) {
        return kvs_u64_parse(v, &r->left) == 0 && ++*lengths == 1;
    }
    r->keeps &= !is(name, "Connection");
    return 1;
}

/* Reads the headers; `head` includes the empty line. Returns 0 if they are not supported; the call
 * is then unchanged. */
static int read_head(struct reply *r, struct call *call, struct kvs_slice head)
{
    const char *end = head.ptr + head.len - 2, *first = memchr(head.ptr, '\n', head.len), *at, *lf;
    int lengths = 0;

    r->status = status_of(head.ptr, (size_t)(first - head.ptr));
    r->keeps = 1;
    r->left = 0;
    for (at = first + 1; at < end; at = lf + 1) {
        lf = memchr(at, '\n', (size_t)(end - at));
        if (lf == NULL || lf == at || lf[-1] != '\r' ||
            !frame(r, at, (size_t)(lf - at), &lengths)) {
            return 0;
        }
    }
    if (r->status == 304) { /* the length is that of a body that is not sent */
        r->left = 0;
    } else if (r->status == 0 || (lengths == 0 && r->status != 204) ||
               (r->status == 204 && r->left > 0)) {
        return 0;
    }
    for (at = first + 1; at < end; at = lf + 1) {
        struct kvs_slice name, value;

        lf = memchr(at, '\n', (size_t)(end - at));
        reply_split(at, (size_t)(lf - at), &name, &value);
        reply_header(call, name, value);
    }
    return 1;
}

/* Returns the complete headers, which may have begun in earlier bytes, or len 0 if they are not
 * complete yet. *ret_used is how many of `bytes` belong to them. */
static struct kvs_slice head_of(struct reply *r, struct kvs_slice bytes, size_t *ret_used)
{
    size_t before = r->head.len;
    const char *end = before > 0 ? NULL : memmem(bytes.ptr, bytes.len, "\r\n\r\n", 4);

    *ret_used = bytes.len;
    if (end == NULL) {
        kvs_buf_append(&r->head, bytes.ptr, bytes.len);
        bytes = kvs_buf_slice(&r->head);
        end = bytes.ptr == NULL ? NULL : memmem(bytes.ptr, bytes.len, "\r\n\r\n", 4);
    }
    if (end == NULL) {
        return kvs_slice(NULL, 0);
    }
    bytes.len = (size_t)(end + 4 - bytes.ptr);
    *ret_used = bytes.len - before;
    return bytes;
}

enum reply_state reply_take(struct reply *r, struct call *call, struct kvs_slice bytes)
{
    size_t used = 0;

    if (!r->headed) {
        struct kvs_slice head = head_of(r, bytes, &used);

        if (head.len == 0) {
            return r->head.failed || r->head.len > HEAD_SIZE_MAX ? REPLY_ODD : REPLY_MORE;
        }
        if (!read_head(r, call, head)) {
            return REPLY_ODD;
        }
        r->headed = 1;
    }
    bytes = kvs_slice(bytes.ptr + used, bytes.len - used);
    /* After more bytes than the response has announced, do not use the connection again. */
    if (bytes.len > r->left) {
        bytes.len = r->left;
        r->keeps = 0;
    }
    r->left -= bytes.len;
    if (reply_body(call, bytes.ptr, bytes.len) != 0) {
        r->keeps = 0;
        return REPLY_WHOLE;
    }
    return r->left == 0 ? REPLY_WHOLE : REPLY_MORE;
}

void reply_clear(struct reply *r)
{
    kvs_buf_clear(&r->head);
    r->headed = 0;
}
