/* SPDX-License-Identifier: MIT
 *
 * Encoding of peer calls, for both sides; see rest_private.h.
 *
 *   POST /v1/peer/{method}       Content-Type: application/vnd.kvs.peer
 *
 *   u8      version, 1
 *   u8      flags, KVS_CALL_*
 *   varint  number of arguments, then for each: varint length, name, varint length, value
 *   varint  length, content type of the body
 *           body, to the end
 *
 * The arguments are part of the body, because they may not fit into a request line. This also means
 * that the body is never empty, which is needed to prevent libcurl from sending a call twice
 * (client.c). */
#include "kvs/binary.h"
#include "rest_private.h"

#define VERSION       1u
#define PREFIX        "/v1/peer/"
#define ARG_COUNT_MAX 256u
#define METHOD_MAX    64u

int peer_is(const struct exchange *x)
{
    return x->req.verb == KVS_VERB_POST && x->req.target.len > sizeof PREFIX - 1 &&
           memcmp(x->req.target.ptr, PREFIX, sizeof PREFIX - 1) == 0;
}

/* ---- writing --------------------------------------------------------------------------------- */

void peer_encode(struct kvs_buf *b, const struct kvs_call *call)
{
    const char head[2] = {VERSION, (char)call->flags};

    kvs_buf_append(b, head, sizeof head);
    kvs_buf_varint(b, call->arg_count);
    for (uint64_t i = 0; i < call->arg_count; i++) {
        kvs_buf_sized(b, kvs_slice_str(call->args[i].name));
        kvs_buf_sized(b, call->args[i].value);
    }
    kvs_buf_sized(b, kvs_slice_str(call->content_type));
}

/* ---- reading --------------------------------------------------------------------------------- */

static struct kvs_slice peer_param(struct kvs_request *req, const char *name, uint32_t nth)
{
    const struct exchange *x = req->transport_data;

    for (uint64_t i = 0; i < x->peer_arg_count; i++) {
        if (kvs_slice_eq_str(x->peer_args[2 * i], name) && nth-- == 0) {
            return x->peer_args[2 * i + 1];
        }
    }
    return kvs_slice(NULL, 0);
}

static int decode(struct exchange *x)
{
    struct kvs_reader r = kvs_read_begin(x->req.body);
    uint8_t version = kvs_read_u8(&r);
    uint64_t n;

    x->req.forwarded = (kvs_read_u8(&r) & KVS_CALL_FORWARDED) != 0;
    if (r.failed || version != VERSION) {
        return KVS_EFORMAT;
    }
    n = kvs_read_varint(&r);
    if (n > ARG_COUNT_MAX) {
        return KVS_EINVAL;
    }
    x->peer_args = kvs_arena_xcalloc(&x->req.arena, (size_t)(2 * n) * sizeof *x->peer_args);
    x->peer_arg_count = n;
    for (uint64_t i = 0; i < 2 * n; i++) {
        x->peer_args[i] = kvs_read_sized(&r);
    }
    x->req.content_type = kvs_read_sized(&r);
    x->req.body = r.rest;
    return r.failed ? KVS_EINVAL : 0;
}

int peer_route(struct exchange *x)
{
    const struct kvs_host *host = x->server->rest->host;
    struct kvs_slice name = {x->req.target.ptr + sizeof PREFIX - 1,
                             x->req.target.len - (sizeof PREFIX - 1)};
    int rc = name.len > METHOD_MAX ? KVS_EINVAL : decode(x);

    if (rc == KVS_EFORMAT) {
        kvs_refuse(
            &x->req, 400, "peer_version",
            "the caller uses another version of the peer protocol; this server uses version %u",
            VERSION);
        return rc;
    }
    if (rc != 0) {
        kvs_refuse(&x->req, 400, "malformed", "not a peer call");
        return rc;
    }
    x->req.method_name = kvs_arena_xstrdup(&x->req.arena, name);
    x->req.param = peer_param;
    return host->route(host->ctx, &x->req);
}
