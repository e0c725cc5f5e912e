/* SPDX-License-Identifier: MIT
 *
 * Handles calls of other servers (kvs.v1.Peer); see grpc_private.h and message.c. Errors are part
 * of the response message, so that callers get the same statuses and problems as with any other
 * transport. After Peer/Calls has sent a response, it waits for the next request. */
#include "grpc_private.h"

static struct kvs_slice peer_param(struct kvs_request *req, const char *name, uint32_t nth)
{
    const struct stream *st = req->transport_data;
    const struct peer_request *p = &st->peer;

    for (uint32_t i = 0; i < p->argument_count; i++) {
        if (kvs_slice_eq_str(p->arguments[(size_t)2 * i], name) && nth-- == 0) {
            return p->arguments[(size_t)2 * i + 1];
        }
    }
    return kvs_slice(NULL, 0);
}

int peer_admit(struct stream *st)
{
    const struct kvs_host *host = st->hub->grpc->host;

    stream_request_begin(st);
    st->req.access = KVS_ACCESS_PEER;
    return host->admit(host->ctx, &st->req);
}

void peer_serve(struct stream *st)
{
    struct peer_request *p = &st->peer;

    stream_request_begin(st);
    if (peer_request_read(kvs_slice(st->in.data, st->in.len), &st->req.arena, p) != 0) {
        stream_end(st, GRPC_INVALID_ARGUMENT, "the message is not a CallRequest, or has no method");
        return;
    }
    if (p->version != PEER_VERSION) {
        kvs_refuse(
            &st->req, 400, "peer_version",
            "the caller uses another version of the peer protocol; this server uses version %u",
            PEER_VERSION);
        peer_answer(st);
        return;
    }
    st->req.access = KVS_ACCESS_PEER;
    st->link->leaves_ns = UINT64_MAX;
    st->req.forwarded = (p->flags & KVS_CALL_FORWARDED) != 0;
    st->begun = 0;
    stream_request(st, kvs_arena_xstrdup(&st->req.arena, p->method), peer_param, p->body,
                   p->content_type);
}

/* The caller would take a message that it cannot accept for a lost server, and try again. */
static void response_refuse(struct kvs_request *req)
{
    int may_write = (req->method->flags & KVS_METHOD_WRITE) != 0;

    kvs_problem(
        req,
        &(struct kvs_problem){.status = 413,
                              .code = "too_large",
                              .outcome = may_write ? KVS_OUTCOME_UNKNOWN : KVS_OUTCOME_NONE},
        "the response is too large to be passed on by another server: see "
        "message_size_max of transport-grpc");
}

void peer_answer(struct stream *st)
{
    struct kvs_response *r = &st->req.response;

    if (st->req.forwarded && r->body.len > st->hub->grpc->conf->message_size_max) {
        response_refuse(&st->req);
    }
    peer_response_write(&st->out, r);
    if (st->out.failed) {
        stream_end(st, GRPC_RESOURCE_EXHAUSTED, "out of memory");
        return;
    }
    st->body = r->body;
    if (st->rpc->many) {
        stream_send(st);
    } else {
        stream_end(st, GRPC_OK, NULL);
    }
}
