/* SPDX-License-Identifier: MIT
 *
 * Converts protobuf messages into what services use, and back: parameters are text, and bodies are
 * JSON. The conversion depends only on the descriptors of the messages; see grpc_private.h.
 *
 *   message           JSON
 *   field             member of the same name, omitted if not set
 *   bytes             "name", or "name_base64" if it is not UTF-8
 *   enum              the value's name without the enum's prefix, in lower case; 0 means not set
 *   map               object
 *   string            in replies also {"subject": .., "text": ..}, joined by a blank
 *   string json, merge or patch      the JSON value that it contains, with its text unchanged
 *   repeated bytes    "name_base64"
 *   any_of, from_value, to_value     "in", "from", "to"
 *   keys_only                        "values": false
 *   DocumentGet                      an operation of a batch, with "op": "get"
 *   an add without `by`              "by": null, which is refused; over HTTP it would add 1
 *   { repeated values }              array          IndexValues
 *   { oneof, nothing else }          its value      IndexValue; {"base64": ..} is its bytes
 *
 * Members that a message does not have are ignored, so that services may add some. No message type
 * contains itself, so recursion is limited. */
#include <ctype.h>
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "grpc_private.h"

/* An unpacked message may take up to twice its size, plus this. */
#define EXPANSION_SIZE (8u << 20)
#define FLAT_SIZE_MAX  2048u

/* ---- unpacking ------------------------------------------------------------------------------- */

struct allowance {
    struct kvs_arena *arena;
    size_t left;
};

static void *arena_alloc(void *data, size_t size)
{
    struct allowance *a = data;

    if (size > a->left) {
        return NULL;
    }
    a->left -= size;
    return kvs_arena_alloc(a->arena, size == 0 ? 1 : size);
}

static void arena_free(void *data, void *ptr)
{
    (void)data;
    (void)ptr;
}

static int string_valid(struct kvs_slice text)
{
    return memchr(text.ptr, 0, text.len) == NULL && kvs_utf8_valid(text);
}

/* Checks the strings of a message before it is unpacked. They become C strings, so they must not
 * contain NUL, and they must be UTF-8. */
static int strings_valid(const ProtobufCMessageDescriptor *d, struct kvs_slice bytes)
{
    struct field f;
    int more;

    while ((more = field_next(&bytes, &f)) > 0) {
        const ProtobufCFieldDescriptor *fd =
            f.wire != 2 ? NULL : protobuf_c_message_descriptor_get_field(d, f.number);

        if (fd == NULL || f.bytes.len == 0) {
            continue;
        }
        if (fd->type == PROTOBUF_C_TYPE_STRING && !string_valid(f.bytes)) {
            return 0;
        }
        if (fd->type == PROTOBUF_C_TYPE_MESSAGE && !strings_valid(fd->descriptor, f.bytes)) {
            return 0;
        }
    }
    return more == 0;
}

/* Stores a single string, bytes or a small number in its member. Returns 0 for anything else. */
static int flat_field(void *member, const ProtobufCFieldDescriptor *fd, const struct field *f,
                      struct kvs_arena *arena)
{
    uint32_t word = (uint32_t)f->v;
    char *copy;

    if (fd->label != PROTOBUF_C_LABEL_NONE || fd->flags != 0) {
        return 0;
    }
    if (fd->type == PROTOBUF_C_TYPE_ENUM || fd->type == PROTOBUF_C_TYPE_BOOL) {
        memcpy(member, &word, sizeof word);
        return f->wire == 0 && f->v <= (fd->type == PROTOBUF_C_TYPE_BOOL ? 1 : INT32_MAX);
    }
    copy = f->wire == 2 ? kvs_arena_strdup(arena, f->bytes) : NULL;
    if (copy != NULL && fd->type == PROTOBUF_C_TYPE_STRING) {
        memcpy(member, (const void *)&copy, sizeof copy);
        return string_valid(f->bytes);
    }
    if (copy != NULL && fd->type == PROTOBUF_C_TYPE_BYTES) {
        memcpy(member, &(ProtobufCBinaryData){f->bytes.len, (uint8_t *)copy},
               sizeof(ProtobufCBinaryData));
        return 1;
    }
    return 0;
}

/* Unpacks a short message that has only such fields, as most requests for items do, in a third of
 * the time that protobuf-c takes. Returns NULL for all other messages. */
static ProtobufCMessage *flat_unpack(const ProtobufCMessageDescriptor *d, struct kvs_slice bytes,
                                     struct kvs_arena *arena, uint64_t *ret_sent)
{
    char *m = bytes.len > FLAT_SIZE_MAX ? NULL : kvs_arena_alloc(arena, d->sizeof_message);
    struct field f;
    int more;

    if (m == NULL) {
        return NULL;
    }
    *ret_sent = 0;
    d->message_init((ProtobufCMessage *)(void *)m);
    while ((more = field_next(&bytes, &f)) > 0) {
        const ProtobufCFieldDescriptor *fd =
            f.number <= d->n_fields ? &d->fields[f.number - 1] : NULL;

        if (fd == NULL || fd->id != f.number || !flat_field(m + fd->offset, fd, &f, arena)) {
            return NULL;
        }
        *ret_sent |= UINT64_C(1) << f.number % 64;
    }
    return more == 0 ? (ProtobufCMessage *)(void *)m : NULL;
}

ProtobufCMessage *message_unpack(const ProtobufCMessageDescriptor *d, struct kvs_slice bytes,
                                 struct kvs_arena *arena, uint64_t *ret_sent)
{
    struct allowance a = {arena, 2 * bytes.len + EXPANSION_SIZE};
    ProtobufCAllocator allocator = {arena_alloc, arena_free, &a};
    ProtobufCMessage *flat = flat_unpack(d, bytes, arena, ret_sent);

    if (flat != NULL) {
        return flat;
    }
    *ret_sent = UINT64_MAX;
    return strings_valid(d, bytes)
               ? protobuf_c_message_unpack(d, &allocator, bytes.len, (const uint8_t *)bytes.ptr)
               : NULL;
}

/* ---- fields of an unpacked message ----------------------------------------------------------- */

static const void *at(const ProtobufCMessage *m, unsigned offset)
{
    return (const char *)m + offset;
}

static uint32_t number_at(const ProtobufCMessage *m, unsigned offset)
{
    uint32_t v;

    memcpy(&v, at(m, offset), sizeof v);
    return v;
}

static size_t count_of(const ProtobufCMessage *m, const ProtobufCFieldDescriptor *f)
{
    size_t n;

    memcpy(&n, at(m, f->quantifier_offset), sizeof n);
    return n;
}

static int is_oneof(const ProtobufCFieldDescriptor *f)
{
    return (f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0;
}

/* A single value of any type. */
union value {
    const ProtobufCMessage *message;
    const char *text;
    struct kvs_slice bytes;
    uint64_t u;
    double d;
};

static union value value_at(const void *where, const ProtobufCFieldDescriptor *f)
{
    union value v = {.u = 0};
    ProtobufCBinaryData data;
    uint32_t word;

    switch (f->type) {
    case PROTOBUF_C_TYPE_MESSAGE:
    case PROTOBUF_C_TYPE_STRING:
        memcpy((void *)&v.message, where, sizeof v.message);
        break;
    case PROTOBUF_C_TYPE_BYTES:
        memcpy(&data, where, sizeof data);
        v.bytes = kvs_slice(data.len == 0 ? "" : (const char *)data.data, data.len);
        break;
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_UINT64:
        memcpy(&v.u, where, sizeof v.u);
        break;
    case PROTOBUF_C_TYPE_DOUBLE:
        memcpy(&v.d, where, sizeof v.d);
        break;
    default: /* uint32, bool, enum */
        memcpy(&word, where, sizeof word);
        v.u = word;
        break;
    }
    return v;
}

static int is_set(const ProtobufCMessage *m, const ProtobufCFieldDescriptor *f)
{
    union value v;

    if (f->label == PROTOBUF_C_LABEL_REPEATED) {
        return count_of(m, f) > 0;
    }
    if (is_oneof(f)) {
        return number_at(m, f->quantifier_offset) == f->id;
    }
    v = value_at(at(m, f->offset), f);
    switch (f->type) {
    case PROTOBUF_C_TYPE_MESSAGE:
        return v.message != NULL;
    case PROTOBUF_C_TYPE_STRING:
        return v.text != NULL && v.text[0] != '\0';
    case PROTOBUF_C_TYPE_BYTES:
        return v.bytes.len > 0;
    case PROTOBUF_C_TYPE_DOUBLE:
        return v.d < 0 || v.d > 0;
    default:
        return v.u != 0;
    }
}

static size_t element_size(const ProtobufCFieldDescriptor *f)
{
    switch (f->type) {
    case PROTOBUF_C_TYPE_BYTES:
        return sizeof(ProtobufCBinaryData);
    case PROTOBUF_C_TYPE_MESSAGE:
    case PROTOBUF_C_TYPE_STRING:
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_UINT64:
    case PROTOBUF_C_TYPE_DOUBLE:
        return 8;
    default:
        return 4;
    }
}

static union value element_at(const ProtobufCMessage *m, const ProtobufCFieldDescriptor *f,
                              size_t i)
{
    const char *array;

    memcpy((void *)&array, at(m, f->offset), sizeof array);
    return value_at(array + i * element_size(f), f);
}

static union value value_of(const ProtobufCMessage *m, const ProtobufCFieldDescriptor *f)
{
    return value_at(at(m, f->offset), f);
}

/* The length of the prefix that the values of an enum have in common: ACKS_ALL of Acks becomes
 * "all". */
size_t message_enum_prefix(const ProtobufCEnumDescriptor *d)
{
    return strlen(d->short_name) + 1;
}

static void enum_text(struct kvs_buf *b, const ProtobufCEnumDescriptor *d, uint64_t number)
{
    const ProtobufCEnumValue *v = protobuf_c_enum_descriptor_get_value(d, (int)number);

    for (const char *p = v == NULL ? "" : v->name + message_enum_prefix(d); *p != '\0'; p++) {
        char c = (char)tolower((unsigned char)*p);

        kvs_buf_append(b, &c, 1);
    }
    if (v == NULL) {
        kvs_buf_printf(b, "%" PRIu64, number);
    }
}

/* ---- parameters ------------------------------------------------------------------------------ */

const ProtobufCFieldDescriptor *field_named(const ProtobufCMessageDescriptor *d,
                                            struct kvs_slice name)
{
    for (unsigned i = 0; i < d->n_fields; i++) {
        if (name.len > 0 && name.ptr[0] == d->fields[i].name[0] &&
            kvs_slice_eq_str(name, d->fields[i].name)) {
            return &d->fields[i];
        }
    }
    return NULL;
}

struct kvs_slice field_text(const ProtobufCMessage *m, const ProtobufCFieldDescriptor *f,
                            struct kvs_arena *arena)
{
    struct kvs_slice none = {NULL, 0};
    struct kvs_buf b;
    union value v;

    if (f->label == PROTOBUF_C_LABEL_REPEATED || !is_set(m, f)) {
        return none;
    }
    v = value_of(m, f);
    switch (f->type) {
    case PROTOBUF_C_TYPE_STRING:
        return kvs_slice_str(v.text);
    case PROTOBUF_C_TYPE_BYTES:
        return v.bytes;
    case PROTOBUF_C_TYPE_BOOL:
        return kvs_slice_str(v.u != 0 ? "true" : "false");
    case PROTOBUF_C_TYPE_ENUM:
        kvs_buf_init(&b, arena->host, &grpc_memory);
        enum_text(&b, f->descriptor, v.u);
        return kvs_arena_keep(arena, &b);
    case PROTOBUF_C_TYPE_MESSAGE:
        return none;
    default:
        return kvs_slice_str(kvs_arena_xprintf(arena, "%" PRIu64, v.u));
    }
}

struct kvs_slice field_element(const ProtobufCMessage *m, const ProtobufCFieldDescriptor *f,
                               uint32_t nth)
{
    return nth < count_of(m, f) ? element_at(m, f, nth).bytes : kvs_slice(NULL, 0);
}

/* ---- from messages to JSON ------------------------------------------------------------------- */

int message_is_list(const ProtobufCMessageDescriptor *d)
{
    return d->n_fields == 1 && d->fields[0].label == PROTOBUF_C_LABEL_REPEATED &&
           strcmp(d->fields[0].name, "values") == 0;
}

int message_is_scalar(const ProtobufCMessageDescriptor *d)
{
    for (unsigned i = 0; i < d->n_fields; i++) {
        if (!is_oneof(&d->fields[i])) {
            return 0;
        }
    }
    return d->n_fields > 1;
}

int message_is_map(const ProtobufCFieldDescriptor *f)
{
    const ProtobufCMessageDescriptor *d = f->descriptor;
    size_t len;

    if (f->label != PROTOBUF_C_LABEL_REPEATED || f->type != PROTOBUF_C_TYPE_MESSAGE) {
        return 0;
    }
    len = strlen(d->short_name);
    return d->n_fields == 2 && len > 5 && strcmp(d->short_name + len - 5, "Entry") == 0;
}

int field_is_json(const ProtobufCFieldDescriptor *f)
{
    static const char *const NAMES[] = {"json", "merge", "patch", "by"};

    for (size_t i = 0; f->type == PROTOBUF_C_TYPE_STRING && i < KVS_ARRAY_COUNT(NAMES); i++) {
        if (f->name[0] == NAMES[i][0] && strcmp(f->name, NAMES[i]) == 0) {
            return 1;
        }
    }
    return 0;
}

int text_is_json(struct kvs_slice text, struct kvs_json_reader *ret_reader)
{
    struct kvs_json_value v;

    kvs_json_begin(ret_reader, text, NULL);
    return kvs_json_read(ret_reader, &v) == 0 && kvs_json_skip_document(ret_reader, &v) == 0 &&
           kvs_json_end(ret_reader) == 0;
}

static void json_put_field(struct kvs_buf *b, const ProtobufCMessage *m,
                           const ProtobufCFieldDescriptor *f);

/* Writes a number. JSON has neither infinity nor NaN. */
static void json_put_double(struct kvs_buf *b, double d)
{
    if (isfinite(d)) {
        kvs_buf_printf(b, "%.17g", d);
    } else {
        kvs_buf_append_str(b, "null");
    }
}

static void json_put_scalar(struct kvs_buf *b, const ProtobufCMessage *m)
{
    for (unsigned i = 0; i < m->descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *f = &m->descriptor->fields[i];

        if (is_set(m, f)) {
            union value v = value_of(m, f);

            if (f->type == PROTOBUF_C_TYPE_STRING) {
                kvs_json_str(b, kvs_slice_str(v.text));
            } else if (f->type == PROTOBUF_C_TYPE_DOUBLE) {
                json_put_double(b, v.d);
            } else {
                kvs_buf_append_str(b, "{\"base64\":\"");
                kvs_base64(b, v.bytes);
                kvs_buf_append_str(b, "\"}");
            }
            return;
        }
    }
    kvs_buf_append_str(b, "null");
}

/* The value of a message for which message_is_scalar is true, as the text of a parameter. */
static struct kvs_slice scalar_text(const ProtobufCMessage *m, struct kvs_arena *arena)
{
    for (unsigned i = 0; i < m->descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *f = &m->descriptor->fields[i];

        if (is_set(m, f) && f->type == PROTOBUF_C_TYPE_DOUBLE) {
            return kvs_slice_str(kvs_arena_xprintf(arena, "%.17g", value_of(m, f).d));
        }
        if (is_set(m, f)) {
            return field_text(m, f, arena);
        }
    }
    return kvs_slice("", 0);
}

static void json_put_list(struct kvs_buf *b, const ProtobufCMessage *m,
                          const ProtobufCFieldDescriptor *f);

/* Code that was generated from a `by` without presence sends nothing for 0. */
static int lacks_amount(const ProtobufCMessage *m)
{
    const ProtobufCFieldDescriptor *op = field_named(m->descriptor, kvs_slice_str("op"));
    const ProtobufCFieldDescriptor *by = field_named(m->descriptor, kvs_slice_str("by"));
    const ProtobufCEnumValue *kind;

    if (op == NULL || by == NULL || is_set(m, by)) {
        return 0;
    }
    kind = protobuf_c_enum_descriptor_get_value(op->descriptor, (int)value_of(m, op).u);
    return kind != NULL && strcmp(kind->name, "OP_ADD") == 0;
}

static void json_put_message(struct kvs_buf *b, const ProtobufCMessage *m)
{
    const ProtobufCMessageDescriptor *d = m->descriptor;
    const char *lead = "";

    if (message_is_scalar(d)) {
        json_put_scalar(b, m);
        return;
    }
    if (message_is_list(d)) {
        json_put_list(b, m, &d->fields[0]);
        return;
    }
    kvs_buf_append_str(b, "{");
    if (strcmp(d->short_name, "DocumentGet") == 0) {
        kvs_buf_append_str(b, "\"op\":\"get\"");
        lead = ",";
    }
    for (unsigned i = 0; i < d->n_fields; i++) {
        if (is_set(m, &d->fields[i])) {
            kvs_buf_append_str(b, lead);
            json_put_field(b, m, &d->fields[i]);
            lead = ",";
        }
    }
    kvs_buf_append_str(b, lacks_amount(m) ? ",\"by\":null}" : "}");
}

static void json_put_value(struct kvs_buf *b, const ProtobufCFieldDescriptor *f, union value v)
{
    switch (f->type) {
    case PROTOBUF_C_TYPE_MESSAGE:
        json_put_message(b, v.message);
        break;
    case PROTOBUF_C_TYPE_STRING:
        kvs_json_str(b, kvs_slice_str(v.text));
        break;
    case PROTOBUF_C_TYPE_BYTES: /* in an array */
        kvs_buf_append_str(b, "\"");
        kvs_base64(b, v.bytes);
        kvs_buf_append_str(b, "\"");
        break;
    case PROTOBUF_C_TYPE_BOOL:
        kvs_buf_append_str(b, v.u != 0 ? "true" : "false");
        break;
    case PROTOBUF_C_TYPE_ENUM:
        kvs_buf_append_str(b, "\"");
        enum_text(b, f->descriptor, v.u);
        kvs_buf_append_str(b, "\"");
        break;
    case PROTOBUF_C_TYPE_DOUBLE:
        json_put_double(b, v.d);
        break;
    case PROTOBUF_C_TYPE_INT64:
        kvs_buf_printf(b, "%" PRId64, (int64_t)v.u);
        break;
    default:
        kvs_json_u64(b, v.u);
        break;
    }
}

static void json_put_list(struct kvs_buf *b, const ProtobufCMessage *m,
                          const ProtobufCFieldDescriptor *f)
{
    size_t n = count_of(m, f);

    kvs_buf_append_str(b, "[");
    for (size_t i = 0; i < n; i++) {
        kvs_buf_append_str(b, i == 0 ? "" : ",");
        json_put_value(b, f, element_at(m, f, i));
    }
    kvs_buf_append_str(b, "]");
}

static void json_put_map(struct kvs_buf *b, const ProtobufCMessage *m,
                         const ProtobufCFieldDescriptor *f)
{
    size_t n = count_of(m, f);

    kvs_buf_append_str(b, "{");
    for (size_t i = 0; i < n; i++) {
        const ProtobufCMessage *entry = element_at(m, f, i).message;
        const ProtobufCFieldDescriptor *fields = entry->descriptor->fields;

        kvs_buf_append_str(b, i == 0 ? "" : ",");
        kvs_json_str(b, kvs_slice_str(value_of(entry, &fields[0]).text));
        kvs_buf_append_str(b, ":");
        if (is_set(entry, &fields[1])) {
            json_put_value(b, &fields[1], value_of(entry, &fields[1]));
        } else {
            kvs_buf_append_str(b, "null");
        }
    }
    kvs_buf_append_str(b, "}");
}

/* Some names of the API are keywords in the languages that code is generated for. */
static const char *member_name_of(const ProtobufCFieldDescriptor *f)
{
    static const char *const FIELDS[] = {"any_of", "from_value", "to_value", NULL};
    static const char *const MEMBERS[] = {"in", "from", "to"};
    int i = kvs_word_index(kvs_slice_str(f->name), FIELDS);

    return i < 0 ? f->name : MEMBERS[i];
}

/* Writes a member: "name": value */
static void json_put_field(struct kvs_buf *b, const ProtobufCMessage *m,
                           const ProtobufCFieldDescriptor *f)
{
    if (f->type == PROTOBUF_C_TYPE_BYTES && f->label == PROTOBUF_C_LABEL_REPEATED) {
        kvs_buf_printf(b, "\"%s_base64\":", member_name_of(f));
        json_put_list(b, m, f);
        return;
    }
    if (f->type == PROTOBUF_C_TYPE_BYTES) {
        kvs_json_bytes_member(b, member_name_of(f), value_of(m, f).bytes);
        return;
    }
    if (f->type == PROTOBUF_C_TYPE_BOOL && strcmp(f->name, "keys_only") == 0) {
        kvs_buf_append_str(b, "\"values\":false");
        return;
    }
    kvs_json_str(b, kvs_slice_str(f->name));
    kvs_buf_append_str(b, ":");
    if (message_is_map(f)) {
        json_put_map(b, m, f);
    } else if (f->label == PROTOBUF_C_LABEL_REPEATED) {
        json_put_list(b, m, f);
    } else if (field_is_json(f)) {
        /* documents.c has checked that this is one value, so it cannot add members. */
        kvs_buf_append_str(b, value_of(m, f).text);
    } else {
        json_put_value(b, f, value_of(m, f));
    }
}

void message_json(struct kvs_buf *b, const ProtobufCMessage *m, const ProtobufCFieldDescriptor *f)
{
    if (f->label == PROTOBUF_C_LABEL_REPEATED) {
        json_put_list(b, m, f);
    } else if (is_set(m, f)) {
        json_put_message(b, value_of(m, f).message);
    } else {
        kvs_buf_append_str(b, "{}");
    }
}

int message_index(const ProtobufCMessage *m, uint32_t nth, struct kvs_slice *ret_name,
                  struct kvs_slice *ret_value, struct kvs_arena *arena)
{
    const ProtobufCFieldDescriptor *map = field_named(m->descriptor, kvs_slice_str("indexes"));

    for (size_t i = 0; i < count_of(m, map); i++) {
        const ProtobufCMessage *entry = element_at(m, map, i).message;
        const ProtobufCMessage *list = value_of(entry, &entry->descriptor->fields[1]).message;
        const ProtobufCFieldDescriptor *values;
        size_t n;

        if (list == NULL) {
            continue;
        }
        values = &list->descriptor->fields[0];
        n = count_of(list, values);
        if (nth < n) {
            *ret_name = kvs_slice_str(value_of(entry, &entry->descriptor->fields[0]).text);
            *ret_value = scalar_text(element_at(list, values, nth).message, arena);
            return 1;
        }
        nth -= (uint32_t)n;
    }
    return 0;
}
