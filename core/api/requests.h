/* SPDX-License-Identifier: MIT
 *
 * Requests, from a transport to the method of a service and back; see kvs/method.h. This folder
 * knows method tables, but no plugins.
 *
 *   router.c     finds the method for a verb and target     (any thread, read-only after boot)
 *   arguments.c  reads and checks parameters                (any thread)
 *   request.c    dispatch, completion, calls between services
 *   admission.c  lets costly requests wait for their turn
 *   forward.c    lets another server answer
 *   relay.c      the same for methods that do not run here
 *   openapi.c    the OpenAPI document
 *   sample.c     slow requests and hot keys; see sample.h */
#ifndef KVS_CORE_REQUESTS_H
#define KVS_CORE_REQUESTS_H

#include <stdio.h>

#include "access/access.h"
#include "kvs/service.h"
#include "kvs/support.h"

/* ---- router.c -------------------------------------------------------------------------------- */

struct kvs__route {
    const struct kvs_method *method;
    void *self;
    const struct kvs_service_ops *absent; /* its service, if that runs only on other servers */
    struct kvs_metric_ref *count[6];      /* requests by status / 100; [0] is unused */
    struct kvs_metric_ref *seconds, *failed_seconds;
    uint32_t none_match; /* index of the parameter If-None-Match, or param_count */
    /* Bit i: parameter i must be given, or has a default. */
    uint32_t never_missing;
    /* The defaults, parsed; text.ptr is NULL if a request has to do that itself. */
    struct kvs_arg defaults[KVS_METHOD_PARAM_LIMIT];
};

extern const char *const kvs__verb_names[]; /* indexed by verb; ends with NULL */
/* Adds the methods of a service. Call it before the loops run. Returns KVS_ECONFLICT if two methods
 * have the same name or path. */
int kvs__router_add(const struct kvs_service_ops *ops, void *self, struct kvs_error *err);
/* Adds the methods of a service that runs on other servers, after all that run here. */
void kvs__router_add_absent(const struct kvs_service_ops *ops);
/* Finds a server for a path that no service here has. Returns 0 if none is known. */
#define KVS__ELSEWHERE_SIZE 256u
int kvs__router_elsewhere(struct kvs_slice path, char ret_url[KVS__ELSEWHERE_SIZE]);
/* See host->count_commands. The first creates the metrics, on the main thread. */
void kvs__commands_init(void);
void kvs__commands_count(void *unused, const struct kvs_commands *all);
void kvs__operations_count(const struct kvs_request *req, uint32_t count, uint32_t errors);
/* For a completed request that carries no commands. */
void kvs__operation_served(const struct kvs_request *req, uint64_t duration_ns);
void kvs__operation_failed(const struct kvs_request *req);
/* The head of the list of all counters that a request adds to. */
struct kvs_further_usage kvs__usages_of(const struct kvs_request *req);
int kvs__commands_stats(const char *name, struct kvs_method_stats *ret);
/* See host->method_stats. */
int kvs__router_stats(void *unused, const char *method, struct kvs_method_stats *ret);
void kvs__router_fini(void);
/* Finds the method of a request. Returns 0, or 1 with a response. */
int kvs__router_route(struct kvs_request *req);

/* ---- arguments.c ----------------------------------------------------------------------------- */

/* Calls kvs_refuse. The value of the expression is 1. */
#define KVS__REFUSE(...) (kvs_refuse(__VA_ARGS__), 1)

/* Sets never_missing and defaults. */
void kvs__args_prepare(struct kvs__route *r);
/* Reads and checks the parameters of req->method into req->args. Returns 0, or 1 with a response.
 */
int kvs__args_named(struct kvs_request *req); /* for calls by name */
/* path: the undecoded path parameters. */
int kvs__args_sent(struct kvs_request *req, const struct kvs_slice *path, uint32_t count,
                   struct kvs_slice query);
/* Makes text from a client printable and short enough for a message. */
const char *kvs__shown(struct kvs_slice s, char text[64]);
void kvs__request_id(struct kvs_request *req); /* assigns an id if the request has none */

/* ---- admission.c ----------------------------------------------------------------------------- */

struct kvs__lane;

void kvs__admission_init(void); /* on the main thread */
/* Returns 1 if the request may go to kvs__request_handle now. Otherwise it does so later, or is
 * refused. */
int kvs__admit(const struct kvs_host *host, struct kvs_request *req);
/* Both let another request of its lane begin. The first is for one that has req->slot and is being
 * delivered. The second is for any that begins a long wait, on any loop. */
void kvs__slot_end(struct kvs_request *req);
void kvs__slot_leave(struct kvs_request *req);
/* The lane whose cost includes the work for this request; NULL: none. */
void kvs__request_meter(struct kvs_request *req, struct kvs__lane *lane);
/* From now on, this thread works for that lane, or for none. Returns the former one. */
struct kvs__lane *kvs__meter_turn(struct kvs__lane *lane);
struct kvs__lane *kvs__meter_lane(void);

/* ---- request.c, forward.c, relay.c ----------------------------------------------------------- */

#define KVS__REQUEST_DISPATCHED 1u /* flags in req->flags, besides KVS__REQUEST_ADMITTED */
#define KVS__REQUEST_COMPLETED  2u

/* Finds the method and checks parameters and rights. Returns 0, or 1 with a response. */
int kvs__request_route(struct kvs_request *req);
/* host: that of the transport, or of the plugin that calls. */
void kvs__request_dispatch(const struct kvs_host *host, struct kvs_request *req);
void kvs__request_handle(struct kvs_request *req); /* calls its handler */
void kvs__request_complete(struct kvs_request *req);
int kvs__request_call(const struct kvs_host *host, struct kvs_call *call, struct kvs_error *err);
void kvs__request_call_cancel(const struct kvs_host *host, struct kvs_call *call);
void kvs__request_forward(const struct kvs_host *host, struct kvs_request *req, const char *peer,
                          uint64_t timeout_ms);
/* The same with the peer, method, arguments and timeout of this call. */
void kvs__request_forward_as(const struct kvs_host *host, struct kvs_request *req,
                             const struct kvs_call *like);
uint64_t kvs__args_count(const struct kvs_request *req); /* of all values of its parameters */
/* Whether a request that is being routed may be given to kvs__relay. Otherwise it gets a 421. */
int kvs__relay_is_wanted(struct kvs_request *req);
/* The handler of all absent methods. */
void kvs__relay(const struct kvs_host *host, struct kvs_request *req);
/* Called on each loop when the server stops. Answers the forwarded long polls that are still
 * waiting for a peer. */
void kvs__forwards_end(void *unused);
uint64_t kvs__requests_in_flight(void);

/* ---- openapi.c ------------------------------------------------------------------------------- */

/* Builds the document from the methods of these services. */
int kvs__openapi_make(const struct kvs_service_ops *const *services, uint32_t count,
                      struct kvs_error *err);
struct kvs_slice kvs__openapi(void);
void kvs__openapi_fini(void);

#endif
