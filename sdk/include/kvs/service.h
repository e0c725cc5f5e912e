/* SPDX-License-Identifier: MIT
 *
 * Kind `service`: what a server does for its clients. A service registers methods (method.h). It
 * has nothing to do with transports, opens no sockets, and gets files, time and random numbers from
 * the host. */
#ifndef KVS_SERVICE_H
#define KVS_SERVICE_H

#include "kvs/method.h"
#include "kvs/plugin.h"

struct kvs_service_ops {
    uint32_t size;
    uint32_t method_count;
    const struct kvs_method *methods; /* [method_count]; static */
    const struct kvs_schema *schemas; /* ends with a row that has no name; may be NULL */
    /* The first step of a shutdown. The service completes or refuses every pending request, makes
     * its data durable, and then calls done(arg) once, on any thread. The loops are still running.
     * The host has already resumed the requests that were suspended (kvs_suspend). May be NULL if
     * there is nothing to do. */
    void (*drain)(void *self, void (*done)(void *arg), void *arg);
    /* Called for a path that no service here has. If servers of another kind have it, writes the
     * URL of one of them to buf and returns its length, otherwise 0. In this way, clients that ask
     * the wrong server of a cluster are referred to the right one. Only on loops. May be NULL. */
    size_t (*elsewhere)(void *self, struct kvs_slice path, char *buf, size_t buf_size);
    /* The name of the service to which `elsewhere` refers, or NULL. If its plugin is installed but
     * does not run in this process, the host passes requests for its methods on to the server that
     * `elsewhere` names for their `path`, and /openapi.json describes them. */
    const char *partner;
    /* Whether the response to this request would come in pieces. Such a request is redirected and
     * not passed on. Called without an instance, so it may only read the request. May be NULL. */
    int (*streams)(const struct kvs_request *req);
};

#endif
