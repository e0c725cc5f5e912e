/* SPDX-License-Identifier: MIT
 *
 * Calls from one service to a method of another. kvs/method.h includes this. */
#ifndef KVS_CALL_H
#define KVS_CALL_H

#include "kvs/host.h"

#ifdef __cplusplus
extern "C" {
#endif

struct kvs_call_arg {
    const char *name;
    struct kvs_slice value; /* as text, without percent-encoding */
};

/* A call to a method of a service, in this process or on a peer. It and everything it points to
 * must stay valid until cb is called. cb is called once, on the loop that made the call, but never
 * before host->call has returned; if the host stops, it gets KVS_ECANCELED. If host->call returns
 * an error (KVS_ENOTFOUND: no such method here), cb is not called. Calls can only be made on
 * loops. */
struct kvs_call {
    struct kvs_task task;
    /* "host:port" for HTTP, or a URL as returned by endpoint(), such as "http://h:p" or
     * "grpcs://h:p". NULL: this process. */
    const char *peer;
    /* "metadata.get". To call like a client, over HTTP or within the process, use "GET
     * /v1/nodes?a=b": the arguments are then headers.
     *
     * A call has the rights that it names. With the argument Authorization, it has exactly those of
     * that token, so an unknown one gets 401. The header KVS-Role can lower them. A call within the
     * process that has neither has all rights of a server. So to act for a caller, always pass its
     * Authorization on, with an empty value if it has sent none. */
    const char *method;
    const struct kvs_call_arg *args; /* [arg_count] */
    uint64_t arg_count;
    struct kvs_slice body;
    const char *content_type;
    uint64_t timeout_ms; /* 0: none */
    void (*cb)(struct kvs_call *call, int rc);
    /* The response, valid in cb if rc is 0. A status of 400 or above is a response, too, and not an
     * error in rc. */
    uint32_t status;
    uint32_t flags; /* set by the caller: KVS_CALL_* */
    struct kvs_slice reply;
    void *host_data;        /* used by the transport */
    const char *reply_type; /* content type of the response; NULL: it has none */
    /* [reply_header_count]; without the headers that belong to the connection. */
    const struct kvs_header *reply_headers;
    uint64_t reply_header_count;
    /* host->call sets this for the transport: the value of the header Authorization, which proves
     * that this server belongs to the cluster; NULL if none is needed. It must be copied within
     * ops->call. */
    const char *authorization;
};

/* The call forwards a client's request, so `forwarded` is set in the peer's request. */
#define KVS_CALL_FORWARDED 1u
/* Only opens a TCP connection, and sends nothing. rc is KVS_ENOTFOUND if the peer's
 * machine has refused it, or has not answered in time; a process that is only busy accepts it. A
 * transport may ignore this flag and make an ordinary call, which never ends with that code. */
#define KVS_CALL_KNOCK 2u

#ifdef __cplusplus
}
#endif

#endif
