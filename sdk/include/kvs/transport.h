/* SPDX-License-Identifier: MIT
 *
 * Kind `transport`: listens for connections, converts requests into struct kvs_request, sends the
 * responses, and calls peers. It knows nothing about services: host->route and host->dispatch find
 * the method.
 *
 * There is one listener per loop (SO_REUSEPORT), opened in start, so that a request is handled by
 * the loop that accepted it.
 *
 * Options. The addresses are in the option `listen`: "host:port", one string or a list. The host
 * finds the option by that name, and refuses addresses that other machines can reach unless they
 * are protected: `tls.certificate` must be set, and also node.access.tokens_file or
 * `tls.client_ca`. node.access.insecure turns this check off. If the option has another name, the
 * addresses are not checked, and without tokens everyone who can reach them has the role admin.
 *
 * Authentication. route finds the token in header("Authorization"), as "Bearer TOKEN". If there are
 * no tokens, it refuses requests that come from web pages of other sites, which it recognizes by
 * header("Host") and header("Origin").
 *
 * Clients that leave. If nobody waits for the response to a dispatched request any more, the
 * transport calls kvs_cancel. It keeps the request until `done` is called.
 *
 * Shutdown. First drain is called. Then services complete or refuse their pending requests, and
 * `done` of each request is called. Finally stop is called. If this takes longer than
 * node.shutdown_timeout, some requests may still be pending in stop; `done` may then be called
 * until the loops end, which is before fini.
 *
 * Peer calls. A call has a method name, named arguments, and a body of arbitrary bytes; the
 * transport defines the encoding (rest: POST /v1/peer/{method}, grpc: kvs.v1.Peer/Calls). On the
 * other side it becomes a request with `method_name` set and access KVS_ACCESS_PEER. If a call
 * fails, KVS_EUNREACHABLE means that it has certainly not reached the peer, for example because the
 * connection was refused. After KVS_ETIMEDOUT or KVS_EPEER it may have, so the outcome is
 * unknown. */
#ifndef KVS_TRANSPORT_H
#define KVS_TRANSPORT_H

#include "kvs/method.h"
#include "kvs/plugin.h"

#ifdef __cplusplus
extern "C" {
#endif

/* A transport may set this flag before route if it uses a request again, with the same method_name
 * and the same parameters. `args` must be as the last successful route has left them: the host need
 * not read and check them again. It does check the caller's rights. This is not for parameters that
 * let a request wait, or that occur several times. */
#define KVS_REQUEST_SAME_ARGS 0x8000000u
/* With this flag and `access` KVS_ACCESS_PEER before route, a request is the transport's own and
 * needs no credential. The transport checks the rights of those who get its result. */
#define KVS_REQUEST_OWN 4u

/* The commands that one request has carried, such as a pipeline of the Redis protocol. With
 * KVS_REQUEST_COMMANDS, they count instead of the request as operations and in /v1/requests. If
 * any has failed, the request is one error of its usage. */
struct kvs_commands {
    uint32_t size, reserved;
    /* How many read [0] and write [1], and how many of those failed as with 429 or 5xx. */
    uint32_t counts[2], failures[2];
    uint64_t start_ns, duration_ns; /* their client has waited for all of them */
    const struct kvs_request *req;  /* it has its response, and still its arena */
    /* Returns the name of one, as a static string, and its first key unless it has none. */
    const char *(*describe)(const struct kvs_commands *all, uint32_t index,
                            struct kvs_slice *ret_key);
};

/* A service sets this flag if kvs_request.usage is the first member of the following struct. */
#define KVS_REQUEST_OPERATIONS 0x800000u

/* An operation is a command, or a request that carries none. Read and written atomically. */
struct kvs_operations {
    struct kvs_usage usage;
    uint64_t count, errors;
};

/* With this flag as well, that struct is the first member of the following one. */
#define KVS_REQUEST_TIMED 0x4000000u

/* The host observes how long the operations took that read [0] and write [1] and did not fail.
 * The pointers are read atomically. They may be NULL, and their series may be freed at any time. */
struct kvs_timed_operations {
    struct kvs_operations operations;
    struct kvs_metric_ref *seconds[2];
};

/* With this in kvs_request.sequence, a transport may repeat a procedures.run whose outcome is
 * unknown: the call takes effect once, and each attempt gets its response. The transport keeps the
 * struct, the arguments and the body until an attempt has succeeded or it gives up. If one fails,
 * the outcome stays unknown, whatever its problem says.
 *
 * Responses take memory until a later call brings a floor above their numbers, so a transport that
 * becomes idle should send one more. While they fill their share of it, calls get a 429. */
struct kvs_sequence {
    /* Set by the transport. `sender` is random, and its numbers rise from 1. The floor is the
     * lowest one that it has open for this partition: no call below that will run any more. */
    uint64_t sender, number, floor;
    uint32_t is_repeated;
    /* 0 at first. Unless the service sets it for the first attempt, that must not be repeated. */
    uint32_t is_repeatable;
    uint64_t place, epoch, first_ns; /* used by the service */
};

#define KVS_TRANSPORT_CAP_CALL   1u /* it has the function call() */
#define KVS_TRANSPORT_CAP_STREAM 2u /* reserved for streams between peers */

struct kvs_transport_ops {
    uint32_t size;
    uint32_t reserved;
    /* Writes the i-th address on which the transport listens after start, such as
     * "http://127.0.0.1:9200" (or https, grpc, grpcs), to buf. Returns its length, or 0 if there is
     * no i-th address. The host shows these addresses in the log and in endpoints.json. */
    size_t (*endpoint)(void *self, uint32_t i, char *buf, size_t buf_size);
    /* The first step of a shutdown: accepts no more connections, lets pending requests finish, and
     * answers later requests on open connections with 503 and Connection: close. Called on the main
     * thread; returns immediately. */
    void (*drain)(void *self);
    /* Calls a method on a peer; see host->call. Returns KVS_ENOTSUP if the URL has the scheme of
     * another transport, and host->call then tries the next one. "host:port" without a scheme means
     * HTTP. NULL without KVS_TRANSPORT_CAP_CALL. */
    int (*call)(void *self, struct kvs_call *call, struct kvs_error *err);
    /* Writes the i-th address at which other machines reach this server, if it differs from the one
     * on which the transport listens (because of a proxy or NAT, or because it listens on all
     * addresses). Called like endpoint. If it returns 0 for i = 0, the addresses of endpoint are
     * used instead. Servers tell each other these addresses. May be NULL. */
    size_t (*advertised)(void *self, uint32_t i, char *buf, size_t buf_size);
    /* Writes the i-th address that only serves the web pages of one service: all requests to it go
     * unchanged to the method "<service>.front". It is called like endpoint, which does not return
     * these addresses. May be NULL. */
    size_t (*front)(void *self, uint32_t i, const char **ret_service, char *buf, size_t buf_size);
    /* See host->hang_up. May be NULL; calls to the peer then end with their timeout. */
    void (*hang_up)(void *self, const char *peer);
    /* See host->call_cancel. Returns 0 if it has no such call. May be NULL; calls then end with
     * their response or their timeout. */
    int (*call_cancel)(void *self, struct kvs_call *call);
    /* Answers what this transport on another server asks through the method storage.inquire, such
     * as which clients are connected here. The bodies of the request and the response are its own.
     * It is called on the loop of the request, and must complete that. May be NULL. */
    void (*inquire)(void *self, struct kvs_request *req);
};

/* Writes the i-th address at which others reach this server: one of `advertised` or, if there are
 * none, of `endpoint`. */
static inline size_t kvs_transport_url(const struct kvs_transport_ops *ops, void *self, uint32_t i,
                                       char *buf, size_t buf_size)
{
    int told = ops->advertised != NULL && ops->advertised(self, 0, buf, buf_size) > 0;

    return told ? ops->advertised(self, i, buf, buf_size) : ops->endpoint(self, i, buf, buf_size);
}

#ifdef __cplusplus
}
#endif

#endif
