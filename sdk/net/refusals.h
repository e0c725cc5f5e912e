/* SPDX-License-Identifier: MIT
 *
 * Makes it a reason in the status that a transport keeps refusing new clients. A short burst is
 * none, because clients retry. */
#ifndef KVS_NET_REFUSALS_H
#define KVS_NET_REFUSALS_H

#include "kvs/host.h"

/* A series of refusals. Zero at first. */
struct kvs_refusals {
    _Atomic uint64_t first_ms, last_ms;
};

/* Notes a connection that was closed because of connections_max. Thread-safe. */
void kvs_refused_at_limit(struct kvs_refusals *r, const struct kvs_host *host,
                          const char *transport);
/* Notes that accept has failed with this errno. Thread-safe. */
void kvs_refused_by_system(struct kvs_refusals *r, const struct kvs_host *host, int error);
/* Notes a connection that was closed because its descriptor is reserved. Thread-safe. */
void kvs_refused_for_reserve(struct kvs_refusals *r, const struct kvs_host *host);

#endif
