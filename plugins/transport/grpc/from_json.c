/* SPDX-License-Identifier: MIT
 *
 * Converts the JSON that a service returns into the bytes of a message; transcode.c has the
 * rules.
 *
 * Pages of whole items arrive in the lean form (sdk/client/protocol.md), so that their values are
 * only copied, and not escaped and decoded again. What that form leaves out of an item is put back
 * here. */
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

#include "grpc_private.h"
#include "kvs/v1/documents.pb-c.h"

#define FIELD_HEAD_SIZE_MAX 20u /* a tag and a length */

struct source {
    struct kvs_json_reader json;
    struct kvs_slice values; /* of the lean form, those that are left; otherwise ptr is NULL */
};

static int json_value(struct source *s, const ProtobufCFieldDescriptor *f,
                      const struct kvs_json_value *v, int base64, struct kvs_buf *b);
static int json_message(struct source *s, const ProtobufCMessageDescriptor *d, struct kvs_buf *b);

/* Makes everything written since `begin` the contents of a bytes field. */
static void wrap(struct kvs_buf *b, size_t begin, uint32_t number)
{
    uint8_t head[FIELD_HEAD_SIZE_MAX];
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
static int json_base64_object(struct source *s, const ProtobufCFieldDescriptor *f,
                              struct kvs_buf *b)
{
    struct kvs_json_value v;
    struct kvs_slice name;
    uint32_t count = 0;
    int more;

    while ((more = kvs_json_member(&s->json, &count, &name)) > 0) {
        if (kvs_json_read(&s->json, &v) != 0) {
            return -1;
        }
        if (f != NULL && v.type == KVS_JSON_STRING && kvs_slice_eq_str(name, "base64")) {
            put_base64(b, f->id, v.text);
        }
        if (kvs_json_skip(&s->json, &v) != 0) {
            return -1;
        }
    }
    return more;
}

/* Writes {"subject": "a", "text": "is lost"} as the string "a is lost". The reasons of a cluster
 * are such objects in JSON, and strings in its message. */
static int json_sentence(struct source *s, uint32_t number, struct kvs_buf *b)
{
    struct kvs_slice name, subject = {NULL, 0}, text = {NULL, 0};
    struct kvs_json_value v;
    size_t begin = b->len;
    uint32_t count = 0;
    int more;

    while ((more = kvs_json_member(&s->json, &count, &name)) > 0) {
        if (kvs_json_read(&s->json, &v) != 0 || kvs_json_skip(&s->json, &v) != 0) {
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
static int json_inside(struct source *s, const ProtobufCMessageDescriptor *d,
                       const struct kvs_json_value *v, struct kvs_buf *b)
{
    if (message_is_scalar(d)) {
        const ProtobufCFieldDescriptor *f = scalar_field(d, v->type);

        if (v->type == KVS_JSON_OBJECT) {
            return json_base64_object(s, f, b);
        }
        return f == NULL ? kvs_json_skip(&s->json, v) : json_value(s, f, v, 0, b);
    }
    if (message_is_list(d)) {
        return json_value(s, &d->fields[0], v, 0, b);
    }
    return v->type == KVS_JSON_OBJECT ? json_message(s, d, b) : kvs_json_skip(&s->json, v);
}

static int json_map(struct source *s, const ProtobufCFieldDescriptor *f, struct kvs_buf *b)
{
    const ProtobufCMessageDescriptor *d = f->descriptor;
    struct kvs_json_value v;
    struct kvs_slice name;
    uint32_t count = 0;
    int more;

    while ((more = kvs_json_member(&s->json, &count, &name)) > 0) {
        size_t begin = b->len;

        field_put_bytes(b, 1, name);
        if (kvs_json_read(&s->json, &v) != 0 || json_value(s, &d->fields[1], &v, 0, b) != 0) {
            return -1;
        }
        wrap(b, begin, f->id);
    }
    return more;
}

static int json_array(struct source *s, const ProtobufCFieldDescriptor *f, struct kvs_buf *b)
{
    struct kvs_json_value v;
    uint32_t count = 0;
    int more;

    while ((more = kvs_json_element(&s->json, &count)) > 0) {
        if (kvs_json_read(&s->json, &v) != 0 || json_value(s, f, &v, 0, b) != 0) {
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
static int json_value(struct source *s, const ProtobufCFieldDescriptor *f,
                      const struct kvs_json_value *v, int base64, struct kvs_buf *b)
{
    size_t begin = b->len;

    if (v->type == KVS_JSON_NULL) {
        return 0;
    }
    if (v->type == KVS_JSON_ARRAY && f->label == PROTOBUF_C_LABEL_REPEATED) {
        return json_array(s, f, b);
    }
    if (v->type == KVS_JSON_OBJECT && message_is_map(f)) {
        return json_map(s, f, b);
    }
    if (v->type == KVS_JSON_OBJECT && f->type == PROTOBUF_C_TYPE_STRING) {
        return json_sentence(s, f->id, b);
    }
    if (f->type != PROTOBUF_C_TYPE_MESSAGE) {
        json_scalar(f, v, base64, b);
        return kvs_json_skip(&s->json, v);
    }
    if (json_inside(s, f->descriptor, v, b) != 0) {
        return -1;
    }
    wrap(b, begin, f->id);
    return 0;
}

/* Writes the text of the next value as it is, without decoding its strings and numbers. */
static int json_verbatim(struct source *s, uint32_t number, struct kvs_buf *b)
{
    struct kvs_json_reader raw = s->json;
    struct kvs_json_value v;
    const char *begin = s->json.at;

    raw.arena = NULL;
    if (kvs_json_read(&raw, &v) != 0 || kvs_json_skip_document(&raw, &v) != 0) {
        return -1;
    }
    s->json.at = raw.at;
    field_put_bytes(b, number, kvs_slice(begin, (size_t)(s->json.at - begin)));
    return 0;
}

/* Reads the value of a member. `f` is NULL if the message has no field for it. */
static int json_member(struct source *s, const ProtobufCFieldDescriptor *f, int base64,
                       struct kvs_buf *b)
{
    struct kvs_json_value v;

    if (f != NULL && field_is_json(f)) {
        return json_verbatim(s, f->id, b);
    }
    if (kvs_json_read(&s->json, &v) != 0) {
        return -1;
    }
    return f == NULL ? kvs_json_skip_document(&s->json, &v) : json_value(s, f, &v, base64, b);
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

/* Items and documents have these numbers for their fields. */
enum { ITEM_KEY = 1, ITEM_PARTITION_KEY, ITEM_VALUE, ITEM_CONTENT_TYPE };

static int is_item(const ProtobufCMessageDescriptor *d)
{
    return d == &kvs__v1__item__descriptor || d == &kvs__v1__document__descriptor;
}

/* Reads the member `size` of the lean form, and writes the value that it announces. */
static int lean_value(struct source *s, struct kvs_buf *b)
{
    struct kvs_json_value v;
    uint64_t size;

    if (kvs_json_read(&s->json, &v) != 0 || v.type != KVS_JSON_NUMBER) {
        return -1;
    }
    if (kvs_u64_parse(v.text, &size) != 0 || size > s->values.len) {
        return -1;
    }
    field_put_bytes(b, ITEM_VALUE, kvs_slice(s->values.ptr, size));
    s->values = kvs_slice(s->values.ptr + size, s->values.len - size);
    return 0;
}

/* Adds the fields that the lean form leaves out of the item at `begin`, which starts with its key.
 * `seen` has a bit for each field that it has, as in comes_again. */
static void lean_complete(struct kvs_buf *b, size_t begin, uint64_t seen)
{
    struct kvs_slice item;
    struct field key;

    if ((seen & 1u << (ITEM_CONTENT_TYPE - 1)) == 0) {
        field_put_bytes(b, ITEM_CONTENT_TYPE, kvs_slice_str("application/json"));
    }
    if ((seen & 1u << (ITEM_PARTITION_KEY - 1)) != 0 || b->len == begin) {
        return;
    }
    /* With this room, the key stays in its place while it is copied. */
    if (kvs_buf_reserve(b, KVS_KEY_SIZE_MAX + FIELD_HEAD_SIZE_MAX) == NULL) {
        return;
    }
    item = kvs_slice(b->ptr + begin, b->len - begin);
    if (field_next(&item, &key) > 0 && key.number == ITEM_KEY &&
        key.bytes.len <= KVS_KEY_SIZE_MAX) {
        field_put_bytes(b, ITEM_PARTITION_KEY, key.bytes);
    }
}

static int json_message(struct source *s, const ProtobufCMessageDescriptor *d, struct kvs_buf *b)
{
    static const char BASE64[] = "_base64";
    const int is_lean = s->values.ptr != NULL && is_item(d);
    const size_t begin = b->len;
    uint64_t seen = 0;
    struct kvs_slice name;
    uint32_t count = 0;
    int more;

    while ((more = kvs_json_member(&s->json, &count, &name)) > 0) {
        size_t suffix = sizeof BASE64 - 1;
        int base64 = name.len > suffix && memcmp(name.ptr + name.len - suffix, BASE64, suffix) == 0;
        int is_size = is_lean && kvs_slice_eq_str(name, "size");
        const ProtobufCFieldDescriptor *f;

        name.len -= base64 ? suffix : 0;
        f = is_size ? &d->fields[ITEM_VALUE - 1] : field_named(d, name);
        if (f != NULL && comes_again(d, f, &seen)) {
            return -1;
        }
        if ((is_size ? lean_value(s, b) : json_member(s, f, base64, b)) != 0) {
            return -1;
        }
    }
    if (is_lean) {
        lean_complete(b, begin, seen);
    }
    return more;
}

/* Reads the first value of a response. */
static int source_begin(struct source *s, struct json_response response, struct kvs_arena *arena,
                        struct kvs_json_value *ret)
{
    struct kvs_slice line = response.body;

    s->values = kvs_slice(NULL, 0);
    if (response.is_lean) {
        const char *end = line.len == 0 ? NULL : memchr(line.ptr, '\n', line.len);

        if (end == NULL) {
            return -1;
        }
        line.len = (size_t)(end + 1 - line.ptr);
        s->values = kvs_slice(end + 1, response.body.len - line.len);
    }
    kvs_json_begin(&s->json, line, arena);
    return kvs_json_read(&s->json, ret);
}

static int source_end(struct source *s, const struct kvs_buf *b)
{
    if (kvs_json_end(&s->json) != 0 || s->values.len > 0) {
        return KVS_EINVAL;
    }
    return b->failed ? KVS_ENOMEM : 0;
}

int json_to_message(struct json_response response, const ProtobufCMessageDescriptor *d,
                    const char *list, struct kvs_arena *arena, struct kvs_buf *b)
{
    struct kvs_json_value v;
    struct source s;
    int rc;

    if (source_begin(&s, response, arena, &v) != 0) {
        return KVS_EINVAL;
    }
    if (list != NULL) {
        rc = json_value(&s, field_named(d, kvs_slice_str(list)), &v, 0, b);
    } else {
        rc = json_inside(&s, d, &v, b);
    }
    return rc != 0 ? KVS_EINVAL : source_end(&s, b);
}

/* Writes each element of an array as a message of a stream. */
static int json_stream(struct source *s, const ProtobufCMessageDescriptor *d, struct kvs_buf *b,
                       uint32_t *count)
{
    struct kvs_json_value v;
    int more;

    while ((more = kvs_json_element(&s->json, count)) > 0) {
        size_t begin = message_open(b);

        if (kvs_json_read(&s->json, &v) != 0 || json_inside(s, d, &v, b) != 0) {
            return -1;
        }
        message_close(b, begin, 0);
    }
    return more;
}

int json_to_items(struct json_response response, const ProtobufCMessageDescriptor *d,
                  struct kvs_arena *arena, struct kvs_buf *b, struct json_page *ret)
{
    struct kvs_json_value v;
    struct kvs_slice name;
    struct source s;
    uint32_t count = 0;
    int more;

    *ret = (struct json_page){.item_count = 0};
    if (source_begin(&s, response, arena, &v) != 0 || v.type != KVS_JSON_OBJECT) {
        return KVS_EINVAL;
    }
    while ((more = kvs_json_member(&s.json, &count, &name)) > 0) {
        int is_items, rc;

        if (kvs_json_read(&s.json, &v) != 0) {
            return KVS_EINVAL;
        }
        is_items = v.type == KVS_JSON_ARRAY && kvs_slice_eq_str(name, "items");
        rc = is_items ? json_stream(&s, d, b, &ret->item_count) : kvs_json_skip(&s.json, &v);
        if (rc != 0) {
            return KVS_EINVAL;
        }
        if (v.type == KVS_JSON_STRING && kvs_slice_eq_str(name, "next")) {
            ret->next = v.text;
        } else if (v.type == KVS_JSON_STRING && kvs_slice_eq_str(name, "previous")) {
            ret->previous = v.text;
        }
    }
    return more < 0 ? KVS_EINVAL : source_end(&s, b);
}
