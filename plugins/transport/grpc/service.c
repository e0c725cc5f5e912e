/* SPDX-License-Identifier: MIT
 *
 * The public services; see grpc_private.h and rpc.c.
 *
 * Each gRPC method corresponds to a method of the host, and each parameter of the host's method to
 * the field of the same name, in lower case, with '_' instead of '-', and without "KVS-". ALIASES
 * lists the exceptions. In the same way, response headers become fields of the reply. Other fields
 * come from the body, which is either JSON or the bytes of a value.
 *
 * List and Query read one page after the other, each when the client has read the previous one
 * completely. Changes and Live do the same, but their pages wait for changes. Watch waits for the
 * next version of the map. */
#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <strings.h>

#include "grpc_private.h"

/* Small, because each list that waits for its turn keeps a page in memory. */
#define PAGE_BYTES       "262144"
#define PAGE_ITEMS       "1000"
#define PAGE_ITEMS_MAX   1000u
#define WATCH_WAIT_MS    20000u
#define WATCH_PAUSE_MS   20u
#define CHANGES_WAIT_MS  15000u
#define KNOWN_NAME_TRIES 4u
#define CANNOT_WRITE     "the service's response is not JSON, or the server is out of memory"

/* ---- parameters ------------------------------------------------------------------------------ */

enum how { HOW_SAME, HOW_TAG, HOW_STAR, HOW_NOT, HOW_INDEX, HOW_EACH };

/* Parameters whose field has a different name or form. */
static const struct alias {
    const char *param, *field;
    enum how how;
} ALIASES[] = {
    {"If-Match", "if_version", HOW_TAG},      {"If-None-Match", "if_not_version", HOW_TAG},
    {"If-None-Match", "if_absent", HOW_STAR}, {"values", "keys_only", HOW_NOT},
    {"from", "from_value", HOW_SAME},         {"to", "to_value", HOW_SAME},
    {"KVS-Index", "indexes", HOW_INDEX},      {"in", "any_of", HOW_EACH},
};

/* Converts the name of a parameter to that of its field: "KVS-Served-By" to served_by. */
static struct kvs_slice canonical(const char *name, char text[64])
{
    size_t n = 0;

    name += strncasecmp(name, "KVS-", 4) == 0 ? 4 : 0;
    for (; name[n] != '\0' && n < 63; n++) {
        text[n] = name[n] == '-' ? '_' : (char)tolower((unsigned char)name[n]);
    }
    return kvs_slice(text, n);
}

/* Writes the nth entry of a map of IndexValues as name=value, both percent-encoded. */
static struct kvs_slice index_text(const struct stream *st, struct kvs_arena *arena, uint32_t nth)
{
    struct kvs_slice name, value;
    struct kvs_buf b;

    if (!message_index(st->message, nth, &name, &value, arena)) {
        return kvs_slice(NULL, 0);
    }
    kvs_buf_init(&b, arena->host, &grpc_memory);
    kvs_percent_encode(&b, name);
    kvs_buf_append_str(&b, "=");
    kvs_percent_encode(&b, value);
    return kvs_arena_keep(arena, &b);
}

static struct kvs_slice alias_text(struct kvs_slice text, uint32_t how, struct kvs_arena *arena)
{
    if (text.ptr == NULL) {
        return text;
    }
    switch ((enum how)how) {
    case HOW_TAG: /* the entity tag has quotes, the version has none */
        return text.ptr[0] == '"' || kvs_slice_eq_str(text, "*")
                   ? text
                   : kvs_slice_str(kvs_arena_printf(arena, "\"%.*s\"", (int)text.len, text.ptr));
    case HOW_STAR:
        return kvs_slice_str("*");
    case HOW_NOT:
        return kvs_slice_str("false");
    default:
        return text;
    }
}

static struct place param_place(const ProtobufCMessageDescriptor *d, const char *name)
{
    const ProtobufCFieldDescriptor *same;
    char text[64];

    for (size_t i = 0; i < KVS_ARRAY_COUNT(ALIASES); i++) {
        const struct alias *a = &ALIASES[i];
        const ProtobufCFieldDescriptor *f =
            strcmp(a->param, name) == 0 ? field_named(d, kvs_slice_str(a->field)) : NULL;

        if (f != NULL) {
            return (struct place){f, a->how};
        }
    }
    same = field_named(d, canonical(name, text));
    if (same != NULL && same->label == PROTOBUF_C_LABEL_REPEATED &&
        same->type == PROTOBUF_C_TYPE_BYTES) {
        return (struct place){same, HOW_EACH};
    }
    return (struct place){same, HOW_SAME};
}

static struct place header_place(const ProtobufCMessageDescriptor *d, const char *name)
{
    char text[64];

    return (struct place){field_named(d, strcasecmp(name, "ETag") == 0 ? kvs_slice_str("version")
                                                                       : canonical(name, text)),
                          HOW_SAME};
}

/* Like `find`, but with a cache, since all requests use the same few names. Most names are
 * literals, so their address selects the slot; then the text is compared. */
static struct place place_of(struct hub *hub, const ProtobufCMessageDescriptor *d, const char *name,
                             struct place (*find)(const ProtobufCMessageDescriptor *d,
                                                  const char *name))
{
    size_t at = (uintptr_t)name ^ (uintptr_t)d >> 4;
    struct known_name *k = NULL;

    for (size_t i = 0; i < KNOWN_NAME_TRIES && (k == NULL || k->message != NULL); i++) {
        k = &hub->names[(at + i) % KNOWN_NAME_MAX];
        if (k->find == find && k->message == d && strcmp(k->name, name) == 0) {
            return k->place;
        }
    }
    if (strlen(name) >= sizeof k->name) {
        return find(d, name);
    }
    *k = (struct known_name){.find = find, .message = d, .place = find(d, name)};
    memcpy(k->name, name, strlen(name));
    return k->place;
}

static const struct binding *binding_of(struct hub *hub, const ProtobufCMessageDescriptor *d,
                                        const struct kvs_method *m)
{
    struct binding *b = hub->bindings;

    while (b->message != NULL && (b->message != d || b->method != m)) {
        b++;
        KVS_ASSERT(hub->grpc->host, b < hub->bindings + BINDING_MAX);
    }
    if (b->message == NULL) {
        b->message = d;
        b->method = m;
        for (uint32_t i = 0; i < m->param_count; i++) {
            b->places[i] = param_place(d, m->params[i].name);
            b->field_bits[i] =
                b->places[i].field == NULL ? 0 : UINT64_C(1) << b->places[i].field->id % 64;
        }
    }
    return b;
}

/* The host asks for the parameters of a method in order, with the very names of its table. */
static struct place bound_place(struct stream *st, const char *name)
{
    const struct kvs_method *m = st->req.method;

    for (uint32_t i = st->param_at; m != NULL && i < m->param_count; i++) {
        if (m->params[i].name == name) {
            if (st->binding == NULL) {
                st->binding = binding_of(st->hub, st->message->descriptor, m);
            }
            st->param_at = i;
            return st->binding->places[i];
        }
    }
    return place_of(st->hub, st->message->descriptor, name, param_place);
}

__attribute__((noinline)) static struct kvs_slice param_text(struct stream *st, const char *name,
                                                             uint32_t nth)
{
    struct kvs_request *req = &st->req;
    struct place at = bound_place(st, name);

    if (at.field != NULL && at.how == HOW_INDEX) {
        return index_text(st, &req->arena, nth);
    }
    if (at.field != NULL && at.how == HOW_EACH) {
        return field_element(st->message, at.field, nth);
    }
    return at.field == NULL || nth > 0
               ? kvs_slice(NULL, 0)
               : alias_text(field_text(st->message, at.field, &req->arena), at.how, &req->arena);
}

/* Most parameters are missing, which costs little if the host asks for the next one. */
struct kvs_slice field_param(struct kvs_request *req, const char *name, uint32_t nth)
{
    struct stream *st = req->transport_data;
    const struct binding *b = st->binding;
    uint32_t i = st->param_at + (nth == 0);

    if (b == NULL || i >= b->method->param_count || b->method->params[i].name != name) {
        return param_text(st, name, nth);
    }
    st->param_at = i;
    if ((st->fields_sent & b->field_bits[i]) == 0) {
        return kvs_slice(NULL, 0);
    }
    return param_text(st, name, nth);
}

/* ---- the request ----------------------------------------------------------------------------- */

int stream_unpack(struct stream *st, struct kvs_slice bytes)
{
    st->message = message_unpack(st->rpc->request, bytes, &st->arena, &st->fields_sent);
    if (kvs_arena_failed(&st->arena)) {
        stream_end(st, GRPC_RESOURCE_EXHAUSTED, "out of memory");
        return KVS_ENOMEM;
    }
    if (st->message == NULL) {
        stream_end(st, GRPC_INVALID_ARGUMENT,
                   "the message is malformed, or a string is not UTF-8 or contains NUL");
        return KVS_EINVAL;
    }
    return 0;
}

/* Creates the body of the request: the bytes of a value, or a part of the message as JSON. */
static void body_make(struct stream *st, struct kvs_slice *ret_body, struct kvs_slice *ret_type)
{
    const ProtobufCFieldDescriptor *f =
        st->rpc->body == NULL ? NULL : field_named(st->rpc->request, kvs_slice_str(st->rpc->body));
    struct kvs_buf b;

    *ret_body = *ret_type = kvs_slice("", 0);
    if (f == NULL) {
        return;
    }
    if (f->type == PROTOBUF_C_TYPE_BYTES) {
        *ret_body = field_text(st->message, f, &st->req.arena);
        *ret_type = field_param(&st->req, "Content-Type", 0);
        return;
    }
    kvs_buf_init(&b, st->hub->grpc->host, &grpc_memory);
    message_json(&b, st->message, f);
    *ret_body = kvs_arena_keep(&st->req.arena, &b);
    *ret_type = kvs_slice_str("application/json");
}

void request_make(struct stream *st, const char *method)
{
    struct kvs_slice body, type;

    stream_request_begin(st);
    st->param_at = 0;
    body_make(st, &body, &type);
    stream_request(st, method, st->rpc->param, body, type);
}

void unary_serve(struct stream *st)
{
    if (st->message != NULL || stream_unpack(st, kvs_slice(st->in.data, st->in.len)) == 0) {
        request_make(st, st->rpc->method);
    }
}

/* Also makes room for the reply, which has about the same size. */
static struct json_response response_take(struct stream *st)
{
    const struct kvs_response *r = &st->req.response;

    (void)kvs_buf_reserve(&st->out, r->body.len); /* the conversion notices a failure */
    return (struct json_response){r->body, r->content_type != NULL &&
                                               strcmp(r->content_type, KVS_MEDIA_LEAN) == 0};
}

/* Appends a JSON body as fields of the reply. The memory for parsing is freed immediately, because
 * it may take long until the client has read the reply. */
static int put_json(struct stream *st, const char *list)
{
    struct kvs_arena arena;
    int rc;

    kvs_arena_init(&arena, st->hub->grpc->host, NULL, 0);
    rc = json_to_message(response_take(st), st->rpc->reply, list, &arena, &st->out);
    rc = kvs_arena_failed(&arena) ? KVS_ENOMEM : rc;
    kvs_arena_fini(&arena);
    return rc;
}

/* ---- the reply ------------------------------------------------------------------------------- */

static void put_field(struct kvs_buf *b, const ProtobufCFieldDescriptor *f, const char *text)
{
    size_t len = strlen(text);
    uint64_t v = len == 4 && memcmp(text, "true", 4) == 0;

    if (f->type != PROTOBUF_C_TYPE_STRING) {
        if (v || kvs_u64_parse(kvs_slice(text, len), &v) == 0) {
            field_put_varint(b, f->id, v);
        }
        return;
    }
    /* Converts an entity tag into a version by removing its quotes. */
    if (len >= 2 && text[0] == '"' && text[len - 1] == '"') {
        text++;
        len -= 2;
    }
    field_put_bytes(b, f->id, kvs_slice(text, len));
}

const ProtobufCFieldDescriptor *reply_field(const struct stream *st, const char *name)
{
    return st->rpc->reply == NULL ? NULL
                                  : place_of(st->hub, st->rpc->reply, name, header_place).field;
}

void reply_headers(const struct stream *st, struct kvs_buf *b)
{
    const struct kvs_response *r = &st->req.response;
    const ProtobufCFieldDescriptor *f = reply_field(st, "status");

    if (f != NULL && f->type == PROTOBUF_C_TYPE_UINT32) {
        field_put_varint(b, f->id, r->status);
    }
    for (uint32_t i = 0; i < r->header_count; i++) {
        f = reply_field(st, r->headers[i].name);
        if (f != NULL) {
            put_field(b, f, r->headers[i].value);
        }
    }
}

/* Sends the value without copying it. */
static void put_value(struct stream *st)
{
    const struct kvs_response *r = &st->req.response;
    const ProtobufCFieldDescriptor *type = reply_field(st, "content_type"),
                                   *f = reply_field(st, st->rpc->value);

    reply_headers(st, &st->out);
    if (type != NULL && r->content_type != NULL) {
        field_put_bytes(&st->out, type->id, kvs_slice_str(r->content_type));
    }
    if (r->body.len > 0) {
        field_put_bytes_head(&st->out, f->id, r->body.len);
        st->body = r->body;
    }
}

void unary_answer(struct stream *st)
{
    const struct kvs_response *r = &st->req.response;
    size_t begin;
    int rc = 0;

    if (r->status >= 400) {
        stream_end_problem(st);
        return;
    }
    begin = message_open(&st->out);
    if (st->rpc->value != NULL) {
        put_value(st);
    } else if (r->body.len > 0) {
        rc = put_json(st, st->rpc->list);
        if (st->rpc->has_headers) {
            reply_headers(st, &st->out);
        }
    } else {
        reply_headers(st, &st->out);
    }
    message_close(&st->out, begin, st->body.len);
    if (rc != 0 || st->out.failed) {
        kvs_buf_clear(&st->out);
        st->body = kvs_slice(NULL, 0);
        stream_end(st, rc == KVS_EINVAL ? GRPC_INTERNAL : GRPC_RESOURCE_EXHAUSTED,
                   rc == KVS_EINVAL ? "the service's response is not JSON" : "out of memory");
        return;
    }
    stream_end_well(st);
}

/* ---- pages ----------------------------------------------------------------------------------- */

static const char *header_of(const struct kvs_response *r, const char *name)
{
    for (uint32_t i = 0; i < r->header_count; i++) {
        if (strcasecmp(r->headers[i].name, name) == 0) {
            return r->headers[i].value;
        }
    }
    return NULL;
}

struct kvs_slice page_param(struct kvs_request *req, const char *name, uint32_t nth)
{
    const struct stream *st = req->transport_data;

    if (nth > 0) {
        return kvs_slice(NULL, 0);
    }
    if (strcmp(name, "Accept") == 0) {
        return kvs_slice_str(KVS_MEDIA_LEAN);
    }
    if (strcmp(name, "max_bytes") == 0) {
        return kvs_slice_str(PAGE_BYTES);
    }
    if (strcmp(name, "limit") == 0) {
        return kvs_slice_str(
            st->limit == 0 || st->limit - st->count >= PAGE_ITEMS_MAX
                ? PAGE_ITEMS
                : kvs_arena_xprintf(&req->arena, "%" PRIu64, st->limit - st->count));
    }
    if (strcmp(name, "cursor") == 0 && st->cursor.len > 0) {
        return kvs_buf_slice(&st->cursor);
    }
    return field_param(req, name, nth);
}

void pages_serve(struct stream *st)
{
    struct kvs_slice limit;

    if (stream_unpack(st, kvs_slice(st->in.data, st->in.len)) != 0) {
        return;
    }
    limit =
        field_text(st->message, field_named(st->rpc->request, kvs_slice_str("limit")), &st->arena);
    if (limit.ptr != NULL) {
        (void)kvs_u64_parse(limit, &st->limit);
    }
    stream_schedule(st);
}

void pages_more(struct stream *st)
{
    stream_owe(st, KVS_VALUE_SIZE_MAX); /* a page may consist of a single item of this size */
    request_make(st, st->rpc->method);
}

/* Sends the response of the service as a message, after which more will follow. */
static void send_message(struct stream *st)
{
    size_t begin = message_open(&st->out);
    int rc = put_json(st, NULL);

    message_close(&st->out, begin, 0);
    if (rc == 0 && !st->cursor.failed) {
        stream_send(st);
    } else {
        kvs_buf_clear(&st->out);
        stream_end(st, GRPC_INTERNAL, CANNOT_WRITE);
    }
}

/* If the stream ends with this page, the header becomes a trailer. */
static void cursor_announce(struct kvs_request *req, const char *header, struct kvs_slice cursor)
{
    if (cursor.ptr != NULL) {
        kvs_response_header(req, header, kvs_arena_xstrdup(&req->arena, cursor));
    }
}

/* Appends a message for each item of a page, and keeps the cursor of the next page. */
static int put_items(struct stream *st)
{
    struct json_page page;
    struct kvs_arena arena;
    int rc;

    kvs_arena_init(&arena, st->hub->grpc->host, NULL, 0);
    rc = json_to_items(response_take(st), st->rpc->reply, &arena, &st->out, &page);
    st->count += page.item_count;
    cursor_announce(&st->req, "KVS-Previous", page.previous);
    cursor_announce(&st->req, "KVS-Next", page.next);
    kvs_buf_clear(&st->cursor);
    kvs_buf_append(&st->cursor, page.next.ptr, page.next.len);
    kvs_arena_fini(&arena);
    return st->cursor.failed ? KVS_ENOMEM : rc;
}

void pages_answer(struct stream *st)
{
    if (st->req.response.status >= 400) {
        stream_end_problem(st);
        return;
    }
    if (put_items(st) != 0) {
        kvs_buf_clear(&st->out);
        stream_end(st, GRPC_INTERNAL, CANNOT_WRITE);
        return;
    }
    if (st->cursor.len == 0 || (st->limit != 0 && st->count >= st->limit)) {
        stream_end_well(st); /* with the header KVS-Next, if there is more */
    } else {
        stream_send(st);
    }
}

/* ---- the map --------------------------------------------------------------------------------- */

/* The time to wait for the next version of the map, limited by the deadline of the caller. */
static struct kvs_slice watch_wait(struct kvs_request *req, const struct stream *st,
                                   uint64_t max_ms)
{
    uint64_t passed_ms = (kvs_mono_ns(st->hub->grpc->host) - st->since_ns) / 1000000u;
    uint64_t left_ms = st->timeout_ms > passed_ms ? st->timeout_ms - passed_ms : 1;

    return kvs_slice_str(
        kvs_arena_xprintf(&req->arena, "%" PRIu64 "ms", left_ms < max_ms ? left_ms : max_ms));
}

struct kvs_slice watch_param(struct kvs_request *req, const char *name, uint32_t nth)
{
    const struct stream *st = req->transport_data;

    if (nth == 0 && strcmp(name, "wait") == 0) {
        return watch_wait(req, st, WATCH_WAIT_MS);
    }
    if (nth == 0 && strcmp(name, "after") == 0 && st->cursor.len > 0) {
        return kvs_buf_slice(&st->cursor);
    }
    return field_param(req, name, nth);
}

static int is_draining(struct stream *st)
{
    int draining = atomic_load_explicit(&st->hub->grpc->draining, memory_order_relaxed) != 0;

    if (draining) {
        stream_end(st, GRPC_UNAVAILABLE, STOPPING_TEXT);
    }
    return draining;
}

void watch_more(struct stream *st)
{
    if (!is_draining(st)) {
        request_make(st, st->rpc->method);
    }
}

void watch_answer(struct stream *st)
{
    const struct kvs_response *r = &st->req.response;
    const char *tag = header_of(r, "ETag");

    if (r->status >= 400) {
        stream_end_problem(st);
        return;
    }
    if (tag != NULL && tag[0] == '"') {
        kvs_buf_clear(&st->cursor);
        kvs_buf_append(&st->cursor, tag + 1, strcspn(tag + 1, "\""));
    }
    if (r->status == 304) {
        stream_pause(st, WATCH_PAUSE_MS);
        return;
    }
    send_message(st);
}

/* ---- changes --------------------------------------------------------------------------------- */

/* Parameters for the next page of changes. The first page does not wait, because the client needs
 * the cursor in it. */
struct kvs_slice changes_param(struct kvs_request *req, const char *name, uint32_t nth)
{
    const struct stream *st = req->transport_data;

    if (nth == 0 && strcmp(name, "max_bytes") == 0) {
        return kvs_slice_str(PAGE_BYTES);
    }
    if (nth == 0 && strcmp(name, "wait") == 0) {
        return st->cursor.len == 0 ? kvs_slice(NULL, 0) : watch_wait(req, st, CHANGES_WAIT_MS);
    }
    return watch_param(req, name, nth);
}

/* Returns the last string of a page, which is the cursor. */
static struct kvs_slice last_text(struct kvs_slice page)
{
    size_t end = page.len, begin;

    while (end > 0 && page.ptr[end - 1] != '"') {
        end--;
    }
    end -= end > 0;
    begin = end;
    while (begin > 0 && page.ptr[begin - 1] != '"') {
        begin--;
    }
    return kvs_slice(page.ptr + begin, end - begin);
}

void changes_answer(struct stream *st)
{
    const struct kvs_response *r = &st->req.response;
    struct kvs_slice next = last_text(r->body);

    if (r->status >= 400) {
        stream_end_problem(st);
        return;
    }
    kvs_buf_clear(&st->cursor);
    kvs_buf_append(&st->cursor, next.ptr, next.len);
    send_message(st);
}
