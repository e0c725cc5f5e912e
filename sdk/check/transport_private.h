/* SPDX-License-Identifier: MIT
 *
 * Declarations shared by the checks of kind `transport`: transport.c checks listening and calls to
 * peers, transport_http.c checks HTTP, and echo.c answers the requests. */
#ifndef KVS_CHECK_TRANSPORT_PRIVATE_H
#define KVS_CHECK_TRANSPORT_PRIVATE_H

#include "check.h"
#include "kvs/transport.h"

#define WAIT_MS   5000u
#define BODY_SIZE 100000u

/* How the check answers requests: it returns the body after "echo:", immediately or one round
 * later. */
extern struct echo {
    const struct kvs_host *host;
    int later;
    uint32_t dispatched;
    struct kvs_request *held; /* requests that wait for echo_release(), linked by `state` */
    int is_held;
} echo;

extern const struct kvs_method ECHO_METHOD;

int echo_route(struct kvs_request *req);
void echo_answer(void *self, struct kvs_request *req);
void echo_dispatch(struct kvs_request *req);
void echo_hold(struct kvs_request *req); /* answers nothing until echo_release() */
void echo_release(void);

/* Starts the plugin on a free port. echo.c answers its requests. */
void transport_start(struct world *w, uint32_t loop_count);
/* Splits "scheme://host:port" into host and port. */
void transport_endpoint(struct world *w, char text[128], char host[64], char port[8]);
int transport_connect(struct world *w);

/* These checks are in transport_http.c. */
void transport_http_at_once(void);
void transport_http_later(void);
void transport_http_refused(void);
void transport_http_beside_waiting(void);

#endif
