/* SPDX-License-Identifier: MIT
 *
 * Encodes the calls of a pipeline, and decodes the replies; see sdk/proto/kvs/v1/items.proto and
 * client_private.h. This code uses no sockets.
 *
 * Each message begins with five bytes: 0 for "not compressed", and the length of the rest. A call
 * contains its id and the request. */
#include "client_private.h"
#include "kvs/binary.h"

#define HEAD_SIZE        5u
#define MESSAGE_SIZE_MAX (1u << 20) /* replies are shorter; see pipeline.c of transport-grpc */

enum { VARINT = 0, BYTES = 2 };                 /* types of the wire format */
enum { TABLE = 1, KEY = 2, PARTITION_KEY = 3 }; /* fields that all requests have */
enum { ID = 1 };                                /* of a call and its reply */

/* Fields of a reply. */
enum {
    STATUS = 2,
    VERSION = 3,
    EXPIRES_AT = 4,
    PARTITION = 5,
    CONTENT_TYPE = 7,
    REQUEST_ID = 8,
    MAP_VERSION = 9,
    PROBLEM = 10,
    VALUE = 15,
    LOOP = 16,
};

/* The field numbers of the request in a call, and of the fields in the request; 0 if the request
 * has no such field. */
static const struct shape {
    uint8_t request, value, content_type, ttl, acks, read, if_version, if_absent, indexes, key;
} SHAPES[] = {
    [KVS_OP_GET] = {.request = 3, .read = 4},
    [KVS_OP_PUT] = {.request = 2,
                    .value = 4,
                    .content_type = 5,
                    .ttl = 6,
                    .acks = 7,
                    .if_version = 8,
                    .if_absent = 9,
                    .indexes = 10,
                    .key = 11},
    [KVS_OP_DELETE] = {.request = 4, .acks = 4, .if_version = 5, .key = 6},
};

/* ---- writing --------------------------------------------------------------------------------- */

/* Writes a tag, and the number or the length that follows it. */
static void put_tagged(struct kvs_buf *b, uint32_t tag, uint64_t v)
{
    const size_t most = (size_t)2 * KVS_VARINT_SIZE_MAX;
    char *room = kvs_buf_reserve(b, most);
    struct kvs_writer w;

    if (room != NULL) {
        w = kvs_write_begin(room, most);
        kvs_write_varint(&w, tag);
        kvs_write_varint(&w, v);
        b->len += kvs_written(&w);
    }
}

static inline void put_number(struct kvs_buf *b, uint32_t field, uint64_t v)
{
    if (field != 0 && v != 0) {
        put_tagged(b, field << 3 | VARINT, v);
    }
}

/* Writes tag and length of a field with `len` bytes. */
static void put_head(struct kvs_buf *b, uint32_t field, size_t len)
{
    put_tagged(b, field << 3 | BYTES, len);
}

static inline void put_bytes(struct kvs_buf *b, uint32_t field, struct kvs_slice bytes)
{
    if (field != 0 && bytes.ptr != NULL && bytes.len > 0) {
        put_head(b, field, bytes.len);
        kvs_buf_append(b, bytes.ptr, bytes.len);
    }
}

/* The size of a field with `len` bytes when it is encoded. */
static size_t size_of(size_t len)
{
    size_t size = 2 + len;

    for (; len >= 0x80; len >>= 7) {
        size++;
    }
    return size;
}

/* Writes map<string, IndexValues>: each entry has a name, and a list with one string. */
static void put_indexes(struct kvs_buf *b, uint32_t field, const char *const *index)
{
    for (; field != 0 && index != NULL && index[0] != NULL && index[1] != NULL; index += 2) {
        size_t name = strlen(index[0]), text = strlen(index[1]);
        size_t value = size_of(text), list = size_of(value);

        put_head(b, field, size_of(name) + size_of(list));
        put_head(b, 1, name);
        kvs_buf_append(b, index[0], name);
        put_head(b, 2, list);
        put_head(b, 1, value);
        put_head(b, 1, text);
        kvs_buf_append(b, index[1], text);
    }
}

/* Writes the size of the message that begins at `begin` into its first bytes. */
static void close_message(struct kvs_buf *b, size_t begin)
{
    size_t size = b->len - begin - HEAD_SIZE;

    for (size_t i = HEAD_SIZE - 1; i > 0 && !b->failed; i--, size >>= 8) {
        b->ptr[begin + i] = (char)size;
    }
}

/* Writes the fields of a request, except for the value. */
static void put_fields(struct kvs_buf *b, const struct call *call)
{
    const struct kvs_op *op = call->op;
    const struct shape *s = &SHAPES[op->kind];
    char ttl[32];

    put_bytes(b, TABLE, kvs_slice_str(call->table));
    put_bytes(b, KEY, op->key);
    put_bytes(b, PARTITION_KEY, op->partition_key);
    put_bytes(b, s->content_type, kvs_slice_str(op->content_type));
    put_bytes(b, s->ttl, kvs_slice_str(ttl_text(op->ttl_ms, ttl)));
    put_number(b, s->acks, acks_name(op->acks) == NULL ? 0 : op->acks);
    put_number(b, s->read, read_name(op->read) == NULL ? 0 : op->read);
    put_bytes(b, s->if_version, kvs_slice_str(op->if_version));
    put_number(b, s->if_absent, (op->flags & KVS_OP_IF_ABSENT) != 0);
    put_indexes(b, s->indexes, op->index);
    put_bytes(b, s->key, kvs_slice_str(call->record->r.idempotency_key));
}

void message_write(const struct call *call, uint64_t id, struct kvs_buf *b)
{
    const struct shape *s = &SHAPES[call->op->kind];
    struct kvs_buf *fields = &call->client->wire.request;
    size_t begin = b->len, value = call->body.len == 0 ? 0 : size_of(call->body.len);

    kvs_buf_clear(fields);
    put_fields(fields, call);
    kvs_buf_append(b, "\0\0\0\0", HEAD_SIZE);
    put_number(b, ID, id);
    put_head(b, s->request, fields->len + value);
    kvs_buf_append(b, fields->ptr, fields->len);
    put_bytes(b, s->value, call->body);
    b->failed |= fields->failed;
    close_message(b, begin);
}

/* ---- reading --------------------------------------------------------------------------------- */

struct field {
    uint64_t number, v;
    struct kvs_slice bytes;
};

/* Reads the next field. Returns 1, 0 at the end, or -1 if the message is invalid. */
static inline int take_field(struct kvs_slice *from, struct field *f)
{
    struct kvs_reader in = kvs_read_begin(*from);
    uint64_t tag;

    if (from->len == 0) {
        return 0;
    }
    tag = kvs_read_varint(&in);
    f->number = tag >> 3;
    f->v = kvs_read_varint(&in);
    f->bytes = (tag & 7) == BYTES ? kvs_read_bytes(&in, f->v) : kvs_slice(NULL, 0);
    *from = in.rest;
    return in.failed || f->number == 0 || ((tag & 7) != BYTES && (tag & 7) != VARINT) ? -1 : 1;
}

int message_next(struct kvs_slice *from, struct kvs_slice *ret_message)
{
    size_t size = 0;

    if (from->len < HEAD_SIZE) {
        return 0;
    }
    for (uint32_t i = 1; i < HEAD_SIZE; i++) {
        size = size << 8 | (unsigned char)from->ptr[i];
    }
    if (from->ptr[0] != 0 || size > MESSAGE_SIZE_MAX) {
        return -1;
    }
    if (from->len - HEAD_SIZE < size) {
        return 0;
    }
    *ret_message = kvs_slice(from->ptr + HEAD_SIZE, size);
    *from = kvs_slice(from->ptr + HEAD_SIZE + size, from->len - HEAD_SIZE - size);
    return 1;
}

/* Returns the first field with this number. */
static struct field field_of(struct kvs_slice message, uint64_t number)
{
    struct field f;

    while (take_field(&message, &f) > 0) {
        if (f.number == number) {
            return f;
        }
    }
    return (struct field){.number = 0};
}

uint64_t message_id(struct kvs_slice message)
{
    return field_of(message, ID).v;
}

int message_read(struct call *call, struct kvs_slice message)
{
    struct record *rec = call->record;
    struct field f;
    int more, status = 0;

    while ((more = take_field(&message, &f)) > 0) {
        switch (f.number) {
        case STATUS:
            status = f.v >= 200 && f.v < 600 && f.v != 303 ? (int)f.v : 0;
            break;
        case VERSION:
            rec->r.item.version = record_text(rec, f.bytes);
            break;
        case EXPIRES_AT:
            rec->r.item.expires_at_ms = f.v;
            break;
        case PARTITION:
            call->placed = 1;
            break;
        case CONTENT_TYPE:
            rec->r.item.content_type = record_text(rec, f.bytes);
            break;
        case REQUEST_ID:
            rec->r.request_id = record_text(rec, f.bytes);
            break;
        case MAP_VERSION:
            call->map_version = f.v;
            break;
        case LOOP:
            lanes_learn(call, f.v);
            break;
        case PROBLEM:
        case VALUE:
            (void)reply_body(call, f.bytes.ptr, f.bytes.len); /* the call has the reason */
            break;
        default:
            break;
        }
    }
    return more < 0 || (status >= 400 && rec->body.len == 0) ? 0 : status;
}

int message_names_cluster(struct kvs_slice bytes, const char *cluster_id)
{
    const uint32_t CLUSTER_ID = 3; /* number of the field in kvs.v1.ClusterStatus */
    struct kvs_slice message;

    return message_next(&bytes, &message) > 0 &&
           kvs_slice_eq_str(field_of(message, CLUSTER_ID).bytes, cluster_id);
}
