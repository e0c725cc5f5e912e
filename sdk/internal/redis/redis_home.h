/* SPDX-License-Identifier: MIT
 *
 * The number by which transport-resp and procedure-redis know a server in ADDED_HOME. It stands for
 * the address, because servers that advertise the same balancer are one to a client. */
#ifndef ENCODINGS_REDIS_HOME_H
#define ENCODINGS_REDIS_HOME_H

#include "kvs/host.h"
#include "kvs/transport.h"
#include "redis_frame.h"

/* Returns that of this server, or 0 while it has no address. *cache is 0 at first. */
static inline uint64_t server_home(const struct kvs_host *host, uint64_t *cache)
{
    struct kvs_error err;
    const void *ops;
    void *self;
    char url[256];

    if (*cache == 0 && host->find(host->ctx, KVS_KIND_TRANSPORT, "resp", &ops, &self, &err) == 0 &&
        kvs_transport_url(ops, self, 0, url, sizeof url) > 0) {
        *cache = server_mark(url);
    }
    return *cache;
}

#endif
