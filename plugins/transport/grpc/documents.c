/* SPDX-License-Identifier: MIT
 *
 * The services Documents and Transactions; see their .proto files. They follow the rules of
 * service.c, but refuse a request of which some part would be lost on its way to the host: a field
 * that this server does not know, a bound that the chosen method lacks, or a text that is not one
 * JSON value. */
#include <inttypes.h>

#include "grpc_private.h"
#include "kvs/v1/documents.pb-c.h"
#include "kvs/v1/transactions.pb-c.h"

/* Each check returns 1 after it has put its refusal into `req`. */

static int has_unknown_field(struct kvs_request *req, const ProtobufCMessage *m)
{
    if (m->n_unknown_fields == 0) {
        return 0;
    }
    kvs_refuse(req, 400, "unknown_member",
               "this server does not know field %" PRIu32 " of %s. Leave it out, or upgrade the "
               "server",
               m->unknown_fields[0].tag, m->descriptor->short_name);
    return 1;
}

static int has_foreign_bound(struct kvs_request *req, const Kvs__V1__PageRequest *page)
{
    int has_index = page->index[0] != '\0';

    if (has_index && (page->start.len > 0 || page->end.len > 0)) {
        kvs_refuse(req, 400, "malformed",
                   "'start' and 'end' bound the keys, so they cannot be used with 'index'. Use "
                   "'from_value' and 'to_value'");
        return 1;
    }
    if (!has_index &&
        (page->n_eq + page->n_any_of > 0 || page->from_value.len > 0 || page->to_value.len > 0)) {
        kvs_refuse(req, 400, "malformed",
                   "'eq', 'any_of', 'from_value' and 'to_value' need 'index'. To bound the keys, "
                   "use 'start' "
                   "and 'end'");
        return 1;
    }
    return 0;
}

static int has_invalid_json(struct kvs_request *req, const ProtobufCMessage *operation, size_t at)
{
    const ProtobufCMessageDescriptor *d = operation->descriptor;

    for (const ProtobufCFieldDescriptor *f = d->fields; f < d->fields + d->n_fields; f++) {
        struct kvs_json_reader r;
        struct kvs_slice text;
        uint64_t line, column;

        if (!field_is_json(f)) {
            continue;
        }
        text = field_text(operation, f, &req->arena);
        if (text.ptr == NULL || text_is_json(text, &r)) {
            continue;
        }
        kvs_json_place(&r, &line, &column);
        kvs_refuse(req, 400, "malformed_json",
                   "operations[%zu].%s is not JSON: line %" PRIu64 ", column %" PRIu64 ": %s", at,
                   f->name, line, column, r.wrong);
        return 1;
    }
    return 0;
}

/* Returns the message, or NULL if the stream has ended. Afterwards st->req can take a refusal. */
static const void *unpacked(struct stream *st)
{
    if (stream_unpack(st, kvs_slice(st->in.data, st->in.len)) != 0) {
        return NULL;
    }
    stream_request_begin(st);
    if (has_unknown_field(&st->req, st->message)) {
        stream_end_problem(st);
        return NULL;
    }
    return st->message;
}

/* The lean form of a selection would lack the content type and the index entries of its item. */
struct kvs_slice documents_page_param(struct kvs_request *req, const char *name, uint32_t nth)
{
    const struct stream *st = req->transport_data;
    const Kvs__V1__PageRequest *page = (const void *)st->message;

    if (nth == 0 && page->select[0] == '\0' && strcmp(name, "Accept") == 0) {
        return kvs_slice_str(KVS_MEDIA_LEAN);
    }
    return field_param(req, name, nth);
}

void documents_page_serve(struct stream *st)
{
    const Kvs__V1__PageRequest *page = unpacked(st);

    if (page == NULL) {
        return;
    }
    if (has_foreign_bound(&st->req, page)) {
        stream_end_problem(st);
        return;
    }
    request_make(st, page->index[0] == '\0' ? "items.list" : "items.query");
}

void documents_live_serve(struct stream *st)
{
    if (unpacked(st) != NULL) {
        request_make(st, st->rpc->method);
    }
}

void documents_read_serve(struct stream *st)
{
    const Kvs__V1__ReadRequest *read = unpacked(st);

    if (read == NULL) {
        return;
    }
    for (size_t i = 0; i < read->n_gets; i++) {
        if (has_unknown_field(&st->req, &read->gets[i]->base)) {
            stream_end_problem(st);
            return;
        }
    }
    request_make(st, st->rpc->method);
}

static void operations_serve(struct stream *st, Kvs__V1__DocumentOperation *const *operations,
                             size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const ProtobufCMessage *operation = &operations[i]->base;

        if (has_unknown_field(&st->req, operation) || has_invalid_json(&st->req, operation, i)) {
            stream_end_problem(st);
            return;
        }
    }
    request_make(st, st->rpc->method);
}

void documents_write_serve(struct stream *st)
{
    const Kvs__V1__WriteRequest *write = unpacked(st);

    if (write != NULL) {
        operations_serve(st, write->operations, write->n_operations);
    }
}

void transactions_commit_serve(struct stream *st)
{
    const Kvs__V1__CommitRequest *commit = unpacked(st);

    if (commit != NULL) {
        operations_serve(st, commit->operations, commit->n_operations);
    }
}

void transactions_read_serve(struct stream *st)
{
    const Kvs__V1__ConsistentReadRequest *read = unpacked(st);

    if (read != NULL) {
        operations_serve(st, read->operations, read->n_operations);
    }
}
