/* SPDX-License-Identifier: MIT
 *
 * Encodes and decodes what gRPC adds to HTTP/2; see grpc_private.h. The input is not trusted.
 *
 * The messages of kvs.v1.Peer are read and written by hand, so that their bodies need not be
 * copied: replicated batches can be as large as 64 MiB. */
#include <inttypes.h>
#include <stdio.h>

#include "grpc_private.h"
#include "kvs/binary.h"

/* ---- framing --------------------------------------------------------------------------------- */

/* Makes room for the message. Memory grows with the bytes that arrive, since the announced length
 * cannot be trusted. */
static int message_room(struct message *m, const struct kvs_host *host)
{
    size_t cap = m->cap == 0 ? MESSAGE_FIRST_SIZE : 2 * m->cap;
    char *grown;

    if (m->len < m->cap) {
        return 0;
    }
    cap = cap > m->size ? m->size : cap;
    grown = m->data == NULL ? kvs_alloc(host, &grpc_memory, cap)
                            : host->realloc(host->ctx, &grpc_memory, m->data, m->cap, cap);
    if (grown == NULL) {
        return KVS_ENOMEM;
    }
    m->data = grown;
    m->cap = cap;
    return 0;
}

static int message_begin(struct message *m, size_t size_max)
{
    m->size = (uint32_t)m->head[1] << 24 | (uint32_t)m->head[2] << 16 | (uint32_t)m->head[3] << 8 |
              m->head[4];
    if (m->head[0] != 0) {
        return KVS_ENOTSUP;
    }
    m->complete = m->size == 0;
    return m->size > size_max ? KVS_ETOOBIG : 0;
}

int message_take(struct message *m, const struct kvs_host *host, struct kvs_slice bytes,
                 size_t size_max, size_t *ret_taken)
{
    size_t at = 0;
    int rc = 0;

    if (m->head_len < sizeof m->head && bytes.len > 0) {
        at = sizeof m->head - m->head_len;
        at = at < bytes.len ? at : bytes.len;
        memcpy(m->head + m->head_len, bytes.ptr, at);
        m->head_len += (uint8_t)at;
        rc = m->head_len == sizeof m->head ? message_begin(m, size_max) : 0;
    }
    while (rc == 0 && at < bytes.len && !m->complete) {
        size_t n = bytes.len - at;

        rc = message_room(m, host);
        if (rc == 0) {
            size_t room = (m->size < m->cap ? m->size : m->cap) - m->len;

            n = n > room ? room : n;
            memcpy(m->data + m->len, bytes.ptr + at, n);
            m->len += n;
            at += n;
            m->complete = m->len == m->size;
        }
    }
    *ret_taken = at;
    return rc;
}

void message_clear(struct message *m, const struct kvs_host *host)
{
    kvs_free(host, &grpc_memory, m->data, m->cap);
    memset(m, 0, sizeof *m);
}

void message_next(struct message *m, const struct kvs_host *host)
{
    if (m->cap > MESSAGE_FIRST_SIZE) {
        message_clear(m, host);
    } else {
        *m = (struct message){.data = m->data, .cap = m->cap};
    }
}

size_t message_open(struct kvs_buf *b)
{
    size_t begin = b->len;

    kvs_buf_append(b, "\0\0\0\0", 5);
    return begin;
}

void message_close(struct kvs_buf *b, size_t begin, size_t more)
{
    size_t size = b->len - begin - 5 + more;

    for (size_t i = 4; i > 0 && !b->failed; i--, size >>= 8) {
        b->ptr[begin + i] = (char)size;
    }
}

/* ---- texts of headers ------------------------------------------------------------------------ */

int timeout_parse(struct kvs_slice text, uint64_t *ret_ms)
{
    static const struct {
        char unit;
        uint64_t ns;
    } UNITS[] = {{'H', 3600000000000u}, {'M', 60000000000u}, {'S', 1000000000u},
                 {'m', 1000000u},       {'u', 1000u},        {'n', 1u}};
    uint64_t v;

    if (text.len < 2 || text.len > 9 || kvs_u64_parse(kvs_slice(text.ptr, text.len - 1), &v) != 0) {
        return KVS_EINVAL;
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(UNITS); i++) {
        if (UNITS[i].unit == text.ptr[text.len - 1]) {
            /* 8 digits of hours are 3.6e20 ns, which is too much for 64 bits. So calculate in ms,
             * unless the unit is finer. */
            *ret_ms = UNITS[i].ns >= 1000000u ? v * (UNITS[i].ns / 1000000u)
                                              : (v * UNITS[i].ns + 999999u) / 1000000u;
            return 0;
        }
    }
    return KVS_EINVAL;
}

void status_text(struct kvs_buf *b, struct kvs_slice text)
{
    for (size_t i = 0; i < text.len; i++) {
        unsigned char c = (unsigned char)text.ptr[i];

        if (c < 0x20 || c > 0x7e || c == '%') {
            kvs_buf_printf(b, "%%%02X", c);
        } else {
            kvs_buf_append(b, &text.ptr[i], 1);
        }
    }
}

uint32_t status_of(uint32_t http_status, struct kvs_slice problem_code)
{
    static const struct {
        uint32_t http, grpc;
    } CODES[] = {
        {400, GRPC_INVALID_ARGUMENT},   {401, GRPC_UNAUTHENTICATED},
        {403, GRPC_PERMISSION_DENIED},  {404, GRPC_NOT_FOUND},
        {405, GRPC_UNIMPLEMENTED},      {409, GRPC_ABORTED},
        {410, GRPC_OUT_OF_RANGE},       {412, GRPC_FAILED_PRECONDITION},
        {413, GRPC_RESOURCE_EXHAUSTED}, {415, GRPC_INVALID_ARGUMENT},
        {421, GRPC_UNAVAILABLE},        {422, GRPC_INVALID_ARGUMENT},
        {429, GRPC_RESOURCE_EXHAUSTED}, {431, GRPC_RESOURCE_EXHAUSTED},
        {500, GRPC_INTERNAL},           {501, GRPC_UNIMPLEMENTED},
        {503, GRPC_UNAVAILABLE},        {504, GRPC_DEADLINE_EXCEEDED},
        {507, GRPC_RESOURCE_EXHAUSTED},
    };

    if (http_status < 400) {
        return GRPC_OK;
    }
    if (http_status == 409 && (kvs_slice_eq_str(problem_code, "exists") ||
                               kvs_slice_eq_str(problem_code, "already_exists"))) {
        return GRPC_ALREADY_EXISTS;
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CODES); i++) {
        if (CODES[i].http == http_status) {
            return CODES[i].grpc;
        }
    }
    return GRPC_UNKNOWN;
}

/* ---- fields of protobuf ---------------------------------------------------------------------- */

int field_next(struct kvs_slice *from, struct field *f)
{
    struct kvs_reader r = kvs_read_begin(*from);
    uint64_t tag;

    if (from->len == 0) {
        return 0;
    }
    tag = kvs_read_varint(&r);
    if (tag >> 3 == 0 || tag >> 3 >= 1u << 29) {
        return -1;
    }
    *f = (struct field){.number = (uint32_t)(tag >> 3), .wire = (uint32_t)(tag & 7)};
    switch (f->wire) {
    case 0:
        f->v = kvs_read_varint(&r);
        break;
    case 1:
        f->v = kvs_read_u64(&r);
        break;
    case 2:
        f->bytes = kvs_read_sized(&r);
        f->v = f->bytes.len;
        break;
    case 5:
        f->v = kvs_read_u32(&r);
        break;
    default:
        return -1;
    }
    *from = r.rest;
    return r.failed ? -1 : 1;
}

void field_put_tag(struct kvs_buf *b, uint32_t number, uint32_t wire)
{
    kvs_buf_varint(b, (uint64_t)number << 3 | wire);
}

/* Writes a tag and a varint, and makes room for `more` bytes. Returns 0 if out of memory. */
static inline int put_head(struct kvs_buf *b, uint32_t number, uint32_t wire, uint64_t v,
                           size_t more)
{
    const size_t most = (size_t)2 * KVS_VARINT_SIZE_MAX;
    char *room = kvs_buf_reserve(b, most + more);
    struct kvs_writer w;

    if (room == NULL) {
        return 0;
    }
    w = kvs_write_begin(room, most);
    kvs_write_varint(&w, (uint64_t)number << 3 | wire);
    kvs_write_varint(&w, v);
    b->len += kvs_written(&w);
    return 1;
}

void field_put_varint(struct kvs_buf *b, uint32_t number, uint64_t v)
{
    (void)put_head(b, number, 0, v, 0);
}

void field_put_bytes_head(struct kvs_buf *b, uint32_t number, size_t len)
{
    (void)put_head(b, number, 2, len, 0);
}

void field_put_bytes(struct kvs_buf *b, uint32_t number, struct kvs_slice bytes)
{
    if (put_head(b, number, 2, bytes.len, bytes.len) && bytes.len > 0) {
        memcpy(b->ptr + b->len, bytes.ptr, bytes.len);
        b->len += bytes.len;
    }
}

/* ---- kvs.v1.Peer ----------------------------------------------------------------------------- */

#define METHOD_LEN_MAX 256u

enum { METHOD = 1, ARGUMENTS = 2, REQUEST_TYPE = 3, FLAGS = 4, REQUEST_VERSION = 5, BODY = 15 };
enum { STATUS = 1, RESPONSE_TYPE = 2, HEADERS = 3 };

/* Reads a CallArgument or CallHeader: a name and a value. */
static int pair_read(struct kvs_slice bytes, struct kvs_slice pair[2])
{
    struct field f;
    int more;

    pair[0] = pair[1] = kvs_slice("", 0);
    while ((more = field_next(&bytes, &f)) > 0) {
        if (f.wire == 2 && (f.number == 1 || f.number == 2)) {
            pair[f.number - 1] = f.bytes;
        }
    }
    return more == 0 ? 0 : KVS_EINVAL;
}

static void pair_write(struct kvs_buf *b, uint32_t number, struct kvs_slice name,
                       struct kvs_slice value)
{
    uint8_t scratch[10];
    size_t size = 2 + kvs_varint_put(scratch, name.len) + name.len +
                  kvs_varint_put(scratch, value.len) + value.len;

    field_put_bytes_head(b, number, size);
    field_put_bytes(b, 1, name);
    field_put_bytes(b, 2, value);
}

/* Counts the fields with this number. Returns -1 if the message is malformed. */
static int64_t count_fields(struct kvs_slice bytes, uint32_t number)
{
    struct field f;
    int64_t n = 0;
    int more;

    while ((more = field_next(&bytes, &f)) > 0) {
        n += f.number == number && f.wire == 2;
    }
    return more == 0 ? n : -1;
}

int peer_request_read(struct kvs_slice bytes, struct kvs_arena *arena, struct peer_request *ret)
{
    int64_t count = count_fields(bytes, ARGUMENTS);
    struct field f;

    memset(ret, 0, sizeof *ret);
    if (count < 0 || count > CALL_ARGUMENTS_MAX) {
        return KVS_EINVAL;
    }
    ret->arguments = kvs_arena_xcalloc(arena, ((size_t)count + 1) * 2 * sizeof *ret->arguments);
    while (field_next(&bytes, &f) > 0) {
        if (f.number == FLAGS && f.wire == 0) {
            ret->flags = f.v;
        } else if (f.number == REQUEST_VERSION && f.wire == 0) {
            ret->version = f.v;
        } else if (f.wire != 2) {
            continue;
        } else if (f.number == METHOD) {
            ret->method = f.bytes;
        } else if (f.number == REQUEST_TYPE) {
            ret->content_type = f.bytes;
        } else if (f.number == BODY) {
            ret->body = f.bytes;
        } else if (f.number == ARGUMENTS) {
            if (pair_read(f.bytes, &ret->arguments[(size_t)2 * ret->argument_count]) != 0) {
                return KVS_EINVAL;
            }
            ret->argument_count++;
        }
    }
    return ret->method.len == 0 || ret->method.len > METHOD_LEN_MAX ? KVS_EINVAL : 0;
}

void peer_request_write(struct kvs_buf *b, const struct kvs_call *call)
{
    size_t begin = message_open(b);

    field_put_bytes(b, METHOD, kvs_slice_str(call->method));
    for (uint64_t i = 0; i < call->arg_count; i++) {
        pair_write(b, ARGUMENTS, kvs_slice_str(call->args[i].name), call->args[i].value);
    }
    if (call->content_type != NULL) {
        field_put_bytes(b, REQUEST_TYPE, kvs_slice_str(call->content_type));
    }
    if (call->flags != 0) {
        field_put_varint(b, FLAGS, call->flags);
    }
    field_put_varint(b, REQUEST_VERSION, PEER_VERSION);
    if (call->body.len > 0) {
        field_put_bytes_head(b, BODY, call->body.len);
    }
    message_close(b, begin, call->body.len);
}

static int header_read(struct kvs_slice bytes, struct kvs_arena *arena, struct kvs_header *ret)
{
    struct kvs_slice pair[2];

    if (pair_read(bytes, pair) != 0) {
        return KVS_EINVAL;
    }
    ret->name = kvs_arena_strdup(arena, pair[0]);
    ret->value = kvs_arena_strdup(arena, pair[1]);
    return ret->name == NULL || ret->value == NULL ? KVS_ENOMEM : 0;
}

int peer_response_read(struct kvs_slice bytes, struct kvs_arena *arena, struct kvs_call *call)
{
    int64_t count = count_fields(bytes, HEADERS);
    struct kvs_header *headers;
    struct field f;
    int rc = 0;

    if (count < 0 || count > CALL_HEADERS_MAX) {
        return KVS_EINVAL;
    }
    headers = kvs_arena_xcalloc(arena, ((size_t)count + 1) * sizeof *headers);
    call->status = 0;
    call->reply = kvs_slice("", 0);
    call->reply_type = NULL;
    call->reply_headers = headers;
    call->reply_header_count = 0;
    while (rc == 0 && field_next(&bytes, &f) > 0) {
        if (f.number == STATUS && f.wire == 0) {
            call->status = f.v > 999 ? 0 : (uint32_t)f.v;
        } else if (f.wire != 2) {
            continue;
        } else if (f.number == RESPONSE_TYPE) {
            call->reply_type = kvs_arena_strdup(arena, f.bytes);
            rc = call->reply_type == NULL ? KVS_ENOMEM : 0;
        } else if (f.number == BODY) {
            call->reply = f.bytes;
        } else if (f.number == HEADERS) {
            rc = header_read(f.bytes, arena, &headers[call->reply_header_count++]);
        }
    }
    return rc != 0 ? rc : call->status < 100 ? KVS_EINVAL : 0;
}

void peer_response_write(struct kvs_buf *b, const struct kvs_response *r)
{
    size_t begin = message_open(b);

    field_put_varint(b, STATUS, r->status);
    if (r->content_type != NULL) {
        field_put_bytes(b, RESPONSE_TYPE, kvs_slice_str(r->content_type));
    }
    for (uint32_t i = 0; i < r->header_count; i++) {
        pair_write(b, HEADERS, kvs_slice_str(r->headers[i].name),
                   kvs_slice_str(r->headers[i].value));
    }
    if (r->body.len > 0) {
        field_put_bytes_head(b, BODY, r->body.len);
    }
    message_close(b, begin, r->body.len);
}
