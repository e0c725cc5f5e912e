/* SPDX-License-Identifier: MIT
 *
 * Converts the JSON that a service returns into the bytes of a message; transcode.c has the
 * rules. */
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

#include "grpc_private.h"

static int json_value(struct kvs_json_reader *r, const ProtobufCFieldDescriptor *f,
                      const struct kvs_json_value *v, int base64, struct kvs_buf *b);
static int json_message(struct kvs_json_reader *r, const ProtobufCMessageDescriptor *d,
                        struct kvs_buf *b);

/* Makes everything written since `begin` the contents of a bytes field. */
static void wrap(struct kvs_buf *b, size_t begin, uint32_t number)
{
    uint8_t head[20];
    size_t len = b->len - begin, n;

    if (b->failed) {
        return;
    }
    n = kvs_varint_put(head, (uint64_t)number << 3 | 2);
    n += kvs_varint_put(head + n, len);
    if (kvs_buf_reserve(b, n) != NULL) {
        memmove(b->ptr + begin + n, b->ptr + begin, len);
        memcpy(b->ptr + begin, head, n);
        b->len += n;
    }
}

static void put_base64(struct kvs_buf *b, uint32_t number, struct kvs_slice text)
{
    size_t begin = b->len, len = 0;
    char *to = kvs_buf_reserve(b, text.len + 1);

    if (to != NULL && kvs_base64_decode(text, to, text.len, &len) == 0) {
        b->len += len;
    }
    wrap(b, begin, number);
}

static void put_double(struct kvs_buf *b, uint32_t number, struct kvs_slice text)
{
    char copy[64], bytes[8];
    uint64_t bits;
    double d;

    (void)snprintf(copy, sizeof copy, "%.*s", (int)(text.len > 63 ? 63 : text.len), text.ptr);
    d = strtod(copy, NULL);
    memcpy(&bits, &d, sizeof bits);
    kvs_put_u64(bytes, bits);
    field_put_tag(b, number, 1);
    kvs_buf_append(b, bytes, sizeof bytes);
}

/* Writes the value of an enum, whose name in JSON lacks the prefix: "all" is ACKS_ALL of Acks. */
static void put_enum(struct kvs_buf *b, uint32_t number, const ProtobufCEnumDescriptor *d,
                     struct kvs_slice text)
{
    for (unsigned i = 0; i < d->n_values; i++) {
        const char *name = d->values[i].name + message_enum_prefix(d);
        size_t k = 0;

        while (k < text.len && name[k] != '\0' && tolower((unsigned char)name[k]) == text.ptr[k]) {
            k++;
        }
        if (k == text.len && name[k] == '\0') {
            field_put_varint(b, number, (uint64_t)d->values[i].value);
            return;
        }
    }
}

/* Some messages stand for a single value, and have a field for each type that it can have. Finds
 * the field for this JSON type. */
static const ProtobufCFieldDescriptor *scalar_field(const ProtobufCMessageDescriptor *d,
                                                    uint32_t json_type)
{
    ProtobufCType want = json_type == KVS_JSON_STRING   ? PROTOBUF_C_TYPE_STRING
                         : json_type == KVS_JSON_NUMBER ? PROTOBUF_C_TYPE_DOUBLE
                                                        : PROTOBUF_C_TYPE_BYTES;

    for (unsigned i = 0; i < d->n_fields; i++) {
        if (d->fields[i].type == want) {
            return &d->fields[i];
        }
    }
    return NULL;
}

/* Reads {"base64": ".."}, which stands for the bytes of such a single value. */
static int json_base64_object(struct kvs_json_reader *r, const ProtobufCFieldDescriptor *f,
                              struct kvs_buf *b)
{
    struct kvs_json_value v;
    struct kvs_slice name;
    uint32_t count = 0;
    int more;

    while ((more = kvs_json_member(r, &count, &name)) > 0) {
        if (kvs_json_read(r, &v) != 0) {
            return -1;
        }
        if (f != NULL && v.type == KVS_JSON_STRING && kvs_slice_eq_str(name, "base64")) {
            put_base64(b, f->id, v.text);
        }
        if (kvs_json_skip(r, &v) != 0) {
            return -1;
        }
    }
    return more;
}

/* Writes {"subject": "a", "text": "is lost"} as the string "a is lost". The reasons of a cluster
 * are such objects in JSON, and strings in its message. */
static int json_sentence(struct kvs_json_reader *r, uint32_t number, struct kvs_buf *b)
{
    struct kvs_slice name, subject = {NULL, 0}, text = {NULL, 0};
    struct kvs_json_value v;
    size_t begin = b->len;
    uint32_t count = 0;
    int more;

    while ((more = kvs_json_member(r, &count, &name)) > 0) {
        if (kvs_json_read(r, &v) != 0 || kvs_json_skip(r, &v) != 0) {
            return -1;
        }
        if (v.type == KVS_JSON_STRING && kvs_slice_eq_str(name, "subject")) {
            subject = v.text;
        } else if (v.type == KVS_JSON_STRING && kvs_slice_eq_str(name, "text")) {
            text = v.text;
        }
    }
    if (subject.len > 0 && text.len > 0) {
        kvs_buf_append(b, subject.ptr, subject.len);
        kvs_buf_append_str(b, " ");
        kvs_buf_append(b, text.ptr, text.len);
        wrap(b, begin, number);
    }
    return more;
}

/* Writes the contents of a message from its JSON form, which may not be an object; see
 * transcode.c. */
static int json_inside(struct kvs_json_reader *r, const ProtobufCMessageDescriptor *d,
                       const struct kvs_json_value *v, struct kvs_buf *b)
{
    if (message_is_scalar(d)) {
        const ProtobufCFieldDescriptor *f = scalar_field(d, v->type);

        if (v->type == KVS_JSON_OBJECT) {
            return json_base64_object(r, f, b);
        }
        return f == NULL ? kvs_json_skip(r, v) : json_value(r, f, v, 0, b);
    }
    if (message_is_list(d)) {
        return json_value(r, &d->fields[0], v, 0, b);
    }
    return v->type == KVS_JSON_OBJECT ? json_message(r, d, b) : kvs_json_skip(r, v);
}

static int json_map(struct kvs_json_reader *r, const ProtobufCFieldDescriptor *f, struct kvs_buf *b)
{
    const ProtobufCMessageDescriptor *d = f->descriptor;
    struct kvs_json_value v;
    struct kvs_slice name;
    uint32_t count = 0;
    int more;

    while ((more = kvs_json_member(r, &count, &name)) > 0) {
        size_t begin = b->len;

        field_put_bytes(b, 1, name);
        if (kvs_json_read(r, &v) != 0 || json_value(r, &d->fields[1], &v, 0, b) != 0) {
            return -1;
        }
        wrap(b, begin, f->id);
    }
    return more;
}

static int json_array(struct kvs_json_reader *r, const ProtobufCFieldDescriptor *f,
                      struct kvs_buf *b)
{
    struct kvs_json_value v;
    uint32_t count = 0;
    int more;

    while ((more = kvs_json_element(r, &count)) > 0) {
        if (kvs_json_read(r, &v) != 0 || json_value(r, f, &v, 0, b) != 0) {
            return -1;
        }
    }
    return more;
}

static void json_scalar(const ProtobufCFieldDescriptor *f, const struct kvs_json_value *v,
                        int base64, struct kvs_buf *b)
{
    uint64_t number;

    switch (f->type) {
    case PROTOBUF_C_TYPE_STRING:
        if (v->type == KVS_JSON_STRING || v->type == KVS_JSON_NUMBER) {
            field_put_bytes(b, f->id, v->text);
        }
        break;
    case PROTOBUF_C_TYPE_BYTES:
        if (v->type == KVS_JSON_STRING && base64) {
            put_base64(b, f->id, v->text);
        } else if (v->type == KVS_JSON_STRING) {
            field_put_bytes(b, f->id, v->text);
        }
        break;
    case PROTOBUF_C_TYPE_BOOL:
        if (v->type == KVS_JSON_TRUE) {
            field_put_varint(b, f->id, 1);
        }
        break;
    case PROTOBUF_C_TYPE_ENUM:
        if (v->type == KVS_JSON_STRING) {
            put_enum(b, f->id, f->descriptor, v->text);
        }
        break;
    case PROTOBUF_C_TYPE_DOUBLE:
        if (v->type == KVS_JSON_NUMBER) {
            put_double(b, f->id, v->text);
        }
        break;
    default:
        if (v->type == KVS_JSON_NUMBER && kvs_u64_parse(v->text, &number) == 0) {
            field_put_varint(b, f->id, number);
        }
        break;
    }
}

/* Writes a JSON value as a field, or as several fields if it is repeated. Returns 0 or -1. */
static int json_value(struct kvs_json_reader *r, const ProtobufCFieldDescriptor *f,
                      const struct kvs_json_value *v, int base64, struct kvs_buf *b)
{
    size_t begin = b->len;

    if (v->type == KVS_JSON_NULL) {
        return 0;
    }
    if (v->type == KVS_JSON_ARRAY && f->label == PROTOBUF_C_LABEL_REPEATED) {
        return json_array(r, f, b);
    }
    if (v->type == KVS_JSON_OBJECT && message_is_map(f)) {
        return json_map(r, f, b);
    }
    if (v->type == KVS_JSON_OBJECT && f->type == PROTOBUF_C_TYPE_STRING) {
        return json_sentence(r, f->id, b);
    }
    if (f->type != PROTOBUF_C_TYPE_MESSAGE) {
        json_scalar(f, v, base64, b);
        return kvs_json_skip(r, v);
    }
    if (json_inside(r, f->descriptor, v, b) != 0) {
        return -1;
    }
    wrap(b, begin, f->id);
    return 0;
}

/* Writes the text of the next value as it is, without decoding its strings and numbers. */
static int json_verbatim(struct kvs_json_reader *r, uint32_t number, struct kvs_buf *b)
{
    struct kvs_json_reader raw = *r;
    struct kvs_json_value v;
    const char *begin = r->at;

    raw.arena = NULL;
    if (kvs_json_read(&raw, &v) != 0 || kvs_json_skip_document(&raw, &v) != 0) {
        return -1;
    }
    r->at = raw.at;
    field_put_bytes(b, number, kvs_slice(begin, (size_t)(r->at - begin)));
    return 0;
}

/* Reads the value of a member. `f` is NULL if the message has no field for it. */
static int json_member(struct kvs_json_reader *r, const ProtobufCFieldDescriptor *f, int base64,
                       struct kvs_buf *b)
{
    struct kvs_json_value v;

    if (f != NULL && field_is_json(f)) {
        return json_verbatim(r, f->id, b);
    }
    if (kvs_json_read(r, &v) != 0) {
        return -1;
    }
    return f == NULL ? kvs_json_skip_document(r, &v) : json_value(r, f, &v, base64, b);
}

/* Whether this member has occurred before. A second one would write the field twice, which
 * protobuf-c rejects in some messages. */
static int comes_again(const ProtobufCMessageDescriptor *d, const ProtobufCFieldDescriptor *f,
                       uint64_t *seen)
{
    uint64_t bit = 1ULL << (f - d->fields) % 64;
    int again = f->label != PROTOBUF_C_LABEL_REPEATED && (*seen & bit) != 0;

    *seen |= bit;
    return again;
}

static int json_message(struct kvs_json_reader *r, const ProtobufCMessageDescriptor *d,
                        struct kvs_buf *b)
{
    static const char BASE64[] = "_base64";
    uint64_t seen = 0;
    struct kvs_slice name;
    uint32_t count = 0;
    int more;

    while ((more = kvs_json_member(r, &count, &name)) > 0) {
        size_t suffix = sizeof BASE64 - 1;
        int base64 = name.len > suffix && memcmp(name.ptr + name.len - suffix, BASE64, suffix) == 0;
        const ProtobufCFieldDescriptor *f;

        name.len -= base64 ? suffix : 0;
        f = field_named(d, name);
        if ((f != NULL && comes_again(d, f, &seen)) || json_member(r, f, base64, b) != 0) {
            return -1;
        }
    }
    return more;
}

int json_to_message(struct kvs_slice text, const ProtobufCMessageDescriptor *d, const char *list,
                    struct kvs_arena *arena, struct kvs_buf *b)
{
    struct kvs_json_reader r;
    struct kvs_json_value v;
    int rc;

    kvs_json_begin(&r, text, arena);
    if (kvs_json_read(&r, &v) != 0) {
        return KVS_EINVAL;
    }
    if (list != NULL) {
        rc = json_value(&r, field_named(d, kvs_slice_str(list)), &v, 0, b);
    } else {
        rc = json_inside(&r, d, &v, b);
    }
    if (rc != 0 || kvs_json_end(&r) != 0) {
        return KVS_EINVAL;
    }
    return b->failed ? KVS_ENOMEM : 0;
}
