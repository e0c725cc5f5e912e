/* SPDX-License-Identifier: MIT
 *
 * Strong reads under a lease (R14), in discrete time; see lease.c. */
#ifndef KVS_MODEL_LEASE_H
#define KVS_MODEL_LEASE_H

#include "search.h"

/* Durations in ticks. */
struct lease_times {
    int lease, drift;
    int horizon; /* no lease lasts longer than this after a majority confirmed who grants it */
    int silence; /* a node may be fenced this long after its last heartbeat, on any evidence */
    int waiting; /* a new metadata leader fences nobody for this long */
    int lag;
};
extern struct lease_times lease_times;
extern const struct lease_times LEASE_DEFAULTS;

#define LEASE_VARIANTS(X)                                                                          \
    X(ANY_MAP, "r14-any-map", "a heartbeat renews the lease even if the node has an old map")      \
    X(FROM_ANSWER, "r14-from-answer", "the lease counts from the arrival of the response")         \
    X(WHILE_FENCING, "r14-while-fencing", "a node gets a lease while its fencing is agreed on")    \
    X(FENCING_FORGOTTEN, "r14-fencing-forgotten",                                                  \
      "a fencing that was not agreed on in time is considered void")                               \
    X(FENCED_AT_ONCE, "r14-fenced-at-once", "an operator's command fences a running node")         \
    X(NO_HORIZON, "r14-no-horizon", "a metadata leader without a majority grants whole leases")    \
    X(EVICTED_AT_ONCE, "r14-evicted-at-once",                                                      \
      "a new leader immediately removes replicas that have not fetched yet from the ISR")

#define LEASE_VARIANT(id, name, what) id,
enum lease_variant { LEASE_RIGHT, LEASE_VARIANTS(LEASE_VARIANT) LEASE_VARIANT_COUNT };
#undef LEASE_VARIANT
extern enum lease_variant lease_wrong;

extern const struct model LEASE_MODEL;

/* Nonzero: these times satisfy the inequalities of R14. */
int lease_times_safe(const struct lease_times *t);

#endif
