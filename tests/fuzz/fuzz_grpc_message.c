/* SPDX-License-Identifier: MIT
 *
 * Messages of the public services: the first byte chooses a gRPC method, and the rest is its
 * request as protobuf and the answer of a service as JSON. If a request can be decoded, its
 * parameters are within the input and its body is JSON. An answer that is JSON becomes a message
 * that protobuf-c can decode. */
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include "grpc_private.h"
#include "kvs/mock.h"
#include "kvs/v1/documents.pb-c.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct kvs_host *host;

static void check(int holds, const char *what)
{
    if (!holds) {
        (void)fprintf(stderr, "fuzz: %s\n", what);
        abort();
    }
}

static void check_json(struct kvs_slice text)
{
    struct kvs_json_reader r;
    struct kvs_json_value v;

    kvs_json_begin(&r, text, NULL);
    check(kvs_json_read(&r, &v) == 0 && kvs_json_skip_document(&r, &v) == 0 &&
              kvs_json_end(&r) == 0,
          "the body of a request is not JSON");
}

/* Whether documents.c refuses this message before it makes a body. */
static int has_invalid_json(const ProtobufCMessage *m, struct kvs_arena *arena)
{
    const ProtobufCFieldDescriptor *list = field_named(m->descriptor, kvs_slice_str("operations"));
    const ProtobufCMessage *const *operations;
    size_t count;

    if (list == NULL || list->descriptor != &kvs__v1__document_operation__descriptor) {
        return 0;
    }
    memcpy(&count, (const char *)m + list->quantifier_offset, sizeof count);
    memcpy((void *)&operations, (const char *)m + list->offset, sizeof operations);
    for (size_t i = 0; i < count; i++) {
        const ProtobufCMessage *operation = operations[i];

        for (unsigned k = 0; k < operation->descriptor->n_fields; k++) {
            const ProtobufCFieldDescriptor *f = &operation->descriptor->fields[k];
            struct kvs_slice text = field_text(operation, f, arena);
            struct kvs_json_reader r;

            if (field_is_json(f) && text.ptr != NULL && !text_is_json(text, &r)) {
                return 1;
            }
        }
    }
    return 0;
}

/* The transport unpacks some messages itself, and must read the same as protobuf-c. */
static void compare(const ProtobufCMessage *m, uint64_t sent, struct kvs_slice bytes,
                    struct kvs_arena *arena)
{
    ProtobufCMessage *other =
        protobuf_c_message_unpack(m->descriptor, NULL, bytes.len, (const uint8_t *)bytes.ptr);

    check(other != NULL, "protobuf-c refuses a request that was accepted");
    for (unsigned i = 0; i < m->descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *f = &m->descriptor->fields[i];
        struct kvs_slice text = field_text(other, f, arena);

        check(kvs_slice_eq(text, field_text(m, f, arena)), "protobuf-c reads another value");
        check(text.ptr == NULL || (sent >> f->id % 64 & 1) != 0, "a field counts as missing");
    }
    protobuf_c_message_free_unpacked(other, NULL);
}

static void on_request(const struct rpc *rpc, struct kvs_slice bytes)
{
    struct kvs_arena arena;
    ProtobufCMessage *m;
    uint64_t sent;

    kvs_arena_init(&arena, host, NULL, 0);
    m = message_unpack(rpc->request, bytes, &arena, &sent);
    if (m != NULL) {
        compare(m, sent, bytes, &arena);
    }
    for (unsigned i = 0; m != NULL && i < rpc->request->n_fields; i++) {
        const ProtobufCFieldDescriptor *f = &rpc->request->fields[i];
        struct kvs_slice text = field_text(m, f, &arena), name, value;

        check(text.len <= bytes.len + 32, "a parameter is longer than its message");
        if (rpc->body != NULL && strcmp(f->name, rpc->body) == 0 &&
            f->type == PROTOBUF_C_TYPE_MESSAGE && !has_invalid_json(m, &arena)) {
            struct kvs_buf b;

            kvs_buf_init(&b, host, &grpc_memory);
            message_json(&b, m, f);
            check(!b.failed, "out of memory");
            check_json(kvs_buf_slice(&b));
            kvs_buf_fini(&b);
        }
        if (strcmp(f->name, "indexes") == 0) {
            for (uint32_t n = 0; message_index(m, n, &name, &value, &arena); n++) {
                check(name.len + value.len <= bytes.len + 32, "an index key is too long");
            }
        }
    }
    kvs_arena_fini(&arena);
}

static void on_answer(const struct rpc *rpc, struct json_response response)
{
    struct kvs_arena arena;
    struct kvs_buf b;

    kvs_arena_init(&arena, host, NULL, 0);
    kvs_buf_init(&b, host, &grpc_memory);
    if (json_to_message(response, rpc->reply, rpc->list, &arena, &b) == 0) {
        ProtobufCMessage *m =
            protobuf_c_message_unpack(rpc->reply, NULL, b.len, (const uint8_t *)b.ptr);

        check(m != NULL, "an answer becomes a message that cannot be read");
        protobuf_c_message_free_unpacked(m, NULL);
    }
    kvs_buf_fini(&b);
    kvs_arena_fini(&arena);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct kvs_mock *mock = kvs_mock_new(&(struct kvs_mock_conf){.seed = 1});
    uint32_t count = 0, wanted;

    check(mock != NULL, "out of memory");
    host = kvs_mock_host(mock);
    for (const struct rpc *rpc = RPCS; rpc->path != NULL; rpc++) {
        count += rpc->request != NULL;
    }
    check(count > 0, "there is no method");
    wanted = size == 0 ? 0 : data[0] % count;
    for (const struct rpc *rpc = RPCS; size > 0 && rpc->path != NULL; rpc++) {
        if (rpc->request != NULL && wanted-- == 0) {
            on_request(rpc, kvs_slice(data + 1, size - 1));
            on_answer(rpc, (struct json_response){kvs_slice(data + 1, size - 1), 0});
            on_answer(rpc, (struct json_response){kvs_slice(data + 1, size - 1), 1});
            break;
        }
    }
    kvs_mock_free(mock); /* aborts if memory is left */
    return 0;
}
