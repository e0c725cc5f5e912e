/* SPDX-License-Identifier: MIT
 *
 * Slow requests and hot keys: GET /v1/requests.
 *
 * Slow requests: the 64 slowest of the current and of the previous quarter of an hour. Each request
 * is compared with the fastest of them, and only a slower one takes the lock. Long polls and calls
 * between servers are left out: most of their time is spent waiting.
 *
 * Hot keys: each thread records the table and key of every 64th operation in a ring of 2,048
 * entries. An operation is a request, or one of the commands or items that it carries. A key with
 * one percent of all operations appears there about twenty times. Lists have a table but no key.
 *
 * Limits: 0.6 MB of memory, nothing on disk. Keys are truncated to 64 bytes, and then told apart by
 * a hash. */
#ifndef KVS_CORE_SAMPLE_H
#define KVS_CORE_SAMPLE_H

#include "kvs/service.h"
#include "kvs/transport.h"

extern const struct kvs_service_ops kvs__sample_ops;

/* Called for each answered request, on any thread. */
void kvs__sample_take(const struct kvs_request *req, uint64_t duration_ns);
/* The same for its commands. If they were slow, the first is listed. */
void kvs__sample_commands(const struct kvs_commands *all);
/* See kvs_count_items. */
void kvs__sample_items(void *unused, struct kvs_request *req, const struct kvs_items *items);

#endif
