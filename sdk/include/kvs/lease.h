/* SPDX-License-Identifier: MIT
 *
 * Chooses one server of a cluster for a task, in kvs::sdk. sdk/manual/tasks.md has an example.
 *
 * Each server that runs the task competes for a lock: an item that expires unless its holder renews
 * it. It is the same lock as that of `kvsctl lock` and the client libraries. The servers need
 * service-storage, and a table that does not evict. Until they have both,
 * nobody gains the lease, and the log says why in `lease_failed`.
 *
 * A holder that was paused, or its request that is still on its way, may overlap with the next
 * holder. What the task writes to can reject those by the fence. */
#ifndef KVS_LEASE_H
#define KVS_LEASE_H

#include "kvs/host.h"

#ifdef __cplusplus
extern "C" {
#endif

struct kvs_lease_conf {
    const char *table, *key; /* valid until kvs_lease_stop has returned */
    /* After the holder has died, another server takes over in about this time. From a
     * second to a day; 0: 15 seconds. */
    uint64_t ttl_ms;
    /* These two alternate, on loop 0. The fence is valid until on_lost; compared as text, it is
     * greater than all earlier ones. After a loss, the server competes again. */
    void (*on_gained)(void *arg, const char *fence);
    void (*on_lost)(void *arg);
    void *arg;
};

struct kvs_contender;

/* For a plugin's `start`. Returns 0, or KVS_EINVAL. */
int kvs_lease_start(const struct kvs_host *host, const struct kvs_lease_conf *conf,
                    struct kvs_contender **ret_contender, struct kvs_error *err);
/* For its `drain`: stops competing, and lets another server take over at once. A holder gets
 * on_lost first. Calls done(arg) within a second; if storage is slower, the lease expires. */
void kvs_lease_release(struct kvs_contender *contender, void (*done)(void *arg), void *arg);
/* For its `stop`. A holder gets on_lost first. Accepts NULL. */
void kvs_lease_stop(struct kvs_contender *take_contender);
/* Ask before each step of the task: after a pause, that may come before on_lost. Only on loop 0. */
int kvs_lease_is_held(const struct kvs_contender *contender);

#ifdef __cplusplus
}
#endif

#endif
