/* SPDX-License-Identifier: MIT
 *
 * grpc.health.v1 and grpc.reflection; see grpc_private.h. Their messages are so small that they are
 * read and written field by field. Health corresponds to /readyz and is NOT_SERVING as soon as a
 * shutdown begins. */
#include "descriptors.h"
#include "grpc_private.h"

#define WATCH_MS 1000u
/* Limit for responses that a client has requested but not read. */
#define UNREAD_SIZE_MAX (1u << 20)

enum { SERVING = 1, NOT_SERVING = 2, SERVICE_UNKNOWN = 3 };

/* Returns the string in the field with this number. If there are several, the last one counts. */
static struct kvs_slice string_field(struct kvs_slice bytes, uint32_t number)
{
    struct kvs_slice found = {NULL, 0};
    struct field f;

    while (field_next(&bytes, &f) > 0) {
        if (f.number == number && f.wire == 2) {
            found = f.bytes;
        }
    }
    return found;
}

/* ---- health ---------------------------------------------------------------------------------- */

static struct kvs_slice no_param(struct kvs_request *req, const char *name, uint32_t nth)
{
    (void)req;
    (void)name;
    (void)nth;
    return kvs_slice(NULL, 0);
}

static int service_known(struct kvs_slice name)
{
    for (const struct rpc *rpc = RPCS; rpc->path != NULL; rpc++) {
        const char *service = rpc->path + 1;

        if (name.len == 0 || kvs_slice_eq(name, kvs_slice(service, strcspn(service, "/")))) {
            return 1;
        }
    }
    return 0;
}

static void send_health(struct stream *st, uint64_t status)
{
    size_t at = message_open(&st->out);

    field_put_varint(&st->out, 1, status);
    message_close(&st->out, at, 0);
}

static uint64_t health_of(const struct stream *st)
{
    if (atomic_load_explicit(&st->hub->grpc->draining, memory_order_relaxed) != 0) {
        return NOT_SERVING;
    }
    return st->req.response.status == 200 ? SERVING : NOT_SERVING;
}

static void ask_ready(struct stream *st)
{
    stream_request_begin(st);
    stream_request(st, "host.ready", no_param, kvs_slice("", 0), kvs_slice("", 0));
}

void health_check_serve(struct stream *st)
{
    if (!service_known(string_field(kvs_slice(st->in.data, st->in.len), 1))) {
        stream_end(st, GRPC_NOT_FOUND, "this server has no such service");
    } else {
        ask_ready(st);
    }
}

void health_check_answer(struct stream *st)
{
    send_health(st, health_of(st));
    stream_end(st, st->out.failed ? GRPC_RESOURCE_EXHAUSTED : GRPC_OK, NULL);
}

void health_watch_serve(struct stream *st)
{
    if (service_known(string_field(kvs_slice(st->in.data, st->in.len), 1))) {
        ask_ready(st);
    } else {
        send_health(st, SERVICE_UNKNOWN);
        /* The list of services does not change, so there is nothing more to send. */
        stream_pause(st, UINT32_MAX);
        stream_send(st);
    }
}

/* Sends the status if it has changed. st->count is the last status that was sent, plus one. */
void health_watch_answer(struct stream *st)
{
    uint64_t status = health_of(st);

    if (st->count != status + 1) {
        st->count = status + 1;
        send_health(st, status);
        stream_send(st);
    }
    if (atomic_load_explicit(&st->hub->grpc->draining, memory_order_relaxed) != 0) {
        stream_end(st, GRPC_UNAVAILABLE, STOPPING_TEXT);
    } else {
        stream_pause(st, WATCH_MS);
    }
}

void health_watch_more(struct stream *st)
{
    ask_ready(st);
}

/* ---- reflection ------------------------------------------------------------------------------ */

/* The numbers of the fields in descriptor.proto and reflection.proto that are used here. */
enum { SET_FILE = 1, FILE_NAME = 1, FILE_PACKAGE = 2, FILE_MESSAGE = 4, FILE_ENUM = 5 };
enum { FILE_SERVICE = 6, ANY_NAME = 1 };
enum { ASK_FILE = 3, ASK_SYMBOL = 4, ASK_EXTENSION = 5, ASK_NUMBERS = 6, ASK_SERVICES = 7 };
enum { TELL_HOST = 1, TELL_REQUEST = 2, TELL_FILE = 4, TELL_SERVICES = 6, TELL_ERROR = 7 };

/* Whether this file declares the symbol. Compares the first part of its name after the package. */
static int file_declares(struct kvs_slice file, struct kvs_slice symbol)
{
    struct kvs_slice package = string_field(file, FILE_PACKAGE), part;
    struct field f;
    const char *dot;

    if (package.len == 0 || symbol.len <= package.len + 1 ||
        memcmp(symbol.ptr, package.ptr, package.len) != 0 || symbol.ptr[package.len] != '.') {
        return 0;
    }
    part = kvs_slice(symbol.ptr + package.len + 1, symbol.len - package.len - 1);
    dot = memchr(part.ptr, '.', part.len);
    part.len = dot == NULL ? part.len : (size_t)(dot - part.ptr);
    while (field_next(&file, &f) > 0) {
        if ((f.number == FILE_MESSAGE || f.number == FILE_ENUM || f.number == FILE_SERVICE) &&
            kvs_slice_eq(string_field(f.bytes, ANY_NAME), part)) {
            return 1;
        }
    }
    return 0;
}

static struct kvs_slice file_find(uint32_t ask, struct kvs_slice what)
{
    struct kvs_slice set = kvs_slice(GRPC_DESCRIPTORS, GRPC_DESCRIPTORS_SIZE);
    struct field f;

    while (field_next(&set, &f) > 0) {
        if (f.number == SET_FILE &&
            (ask == ASK_FILE ? kvs_slice_eq(string_field(f.bytes, FILE_NAME), what)
                             : file_declares(f.bytes, what))) {
            return f.bytes;
        }
    }
    return kvs_slice(NULL, 0);
}

static void put_service(struct kvs_buf *list, struct kvs_slice package, struct kvs_slice name)
{
    struct kvs_buf one, full;

    kvs_buf_init(&one, list->host, list->tag);
    kvs_buf_init(&full, list->host, list->tag);
    kvs_buf_append(&full, package.ptr, package.len);
    kvs_buf_append_str(&full, ".");
    kvs_buf_append(&full, name.ptr, name.len);
    field_put_bytes(&one, 1, kvs_buf_slice(&full));
    field_put_bytes(list, 1, kvs_buf_slice(&one));
    list->failed |= one.failed | full.failed;
    kvs_buf_fini(&one);
    kvs_buf_fini(&full);
}

static void tell_services(struct kvs_buf *inside)
{
    struct kvs_slice set = kvs_slice(GRPC_DESCRIPTORS, GRPC_DESCRIPTORS_SIZE);
    struct field file, f;

    while (field_next(&set, &file) > 0) {
        struct kvs_slice rest = file.bytes;

        while (field_next(&rest, &f) > 0) {
            if (f.number == FILE_SERVICE) {
                put_service(inside, string_field(file.bytes, FILE_PACKAGE),
                            string_field(f.bytes, ANY_NAME));
            }
        }
    }
}

static uint32_t tell_error(struct kvs_buf *inside, uint32_t status, const char *text)
{
    field_put_varint(inside, 1, status);
    field_put_bytes(inside, 2, kvs_slice_str(text));
    return TELL_ERROR;
}

/* Writes the contents of the response. Returns the number of the field that has to contain them. */
static uint32_t tell(struct kvs_buf *inside, const struct field *ask)
{
    struct kvs_slice file;

    if (ask->number == ASK_SERVICES) {
        tell_services(inside);
        return TELL_SERVICES;
    }
    if (ask->number == ASK_FILE || ask->number == ASK_SYMBOL) {
        file = file_find(ask->number, ask->bytes);
        if (file.ptr == NULL) {
            return tell_error(inside, GRPC_NOT_FOUND, "there is no such file or symbol");
        }
        field_put_bytes(inside, 1, file);
        return TELL_FILE;
    }
    if (ask->number == ASK_EXTENSION || ask->number == ASK_NUMBERS) {
        return tell_error(inside, GRPC_NOT_FOUND, "there are no extensions");
    }
    return tell_error(inside, GRPC_INVALID_ARGUMENT, "the request is empty");
}

void reflection_serve(struct stream *st)
{
    struct kvs_slice request = kvs_slice(st->in.data, st->in.len), rest = request;
    struct field f, ask = {.number = 0};
    struct kvs_buf inside;
    uint32_t number;
    size_t at;
    int more;

    while ((more = field_next(&rest, &f)) > 0) {
        ask = f.wire == 2 && f.number >= ASK_FILE && f.number <= ASK_SERVICES ? f : ask;
    }
    if (more < 0) {
        stream_end(st, GRPC_INVALID_ARGUMENT, "the message is malformed");
        return;
    }
    kvs_buf_init(&inside, st->hub->grpc->host, &grpc_memory);
    number = tell(&inside, &ask);
    at = message_open(&st->out);
    field_put_bytes(&st->out, TELL_HOST, string_field(request, 1));
    field_put_bytes(&st->out, TELL_REQUEST, request);
    field_put_bytes(&st->out, number, kvs_buf_slice(&inside));
    message_close(&st->out, at, 0);
    st->out.failed |= inside.failed;
    kvs_buf_fini(&inside);
    message_next(&st->in, st->hub->grpc->host); /* more may arrive before the response is sent */
    if (st->out.failed || st->out.len - st->out_at > UNREAD_SIZE_MAX || st->link->owed > OWED_MAX) {
        stream_end(st, GRPC_RESOURCE_EXHAUSTED, "the client does not read its responses");
    } else {
        stream_send(st);
    }
}
