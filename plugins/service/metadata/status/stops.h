/* SPDX-License-Identifier: MIT
 *
 * Whether servers may stop. The leader answers, on loop 0.
 *
 * They may if the voters and the replicas in sync that remain are enough. Only servers count that
 * have been heard since the question, that are not stopping, and that can reach a common leader.
 * Where one absence is too many even with all servers up, no wait would help: there, one may be
 * absent, with a warning. That does not hold for a server that would lose its data.
 *
 * A POST that gets a yes also gives the servers a *turn*: they count as stopping until they have
 * restarted, or for STOP_TURN_MS. The leader notes that at once, so the next question sees it, and
 * responds when the log has it, so the next leader does. */
#ifndef KVS_METADATA_STOPS_H
#define KVS_METADATA_STOPS_H

#include <jansson.h>

#include "kvs/service.h"

#define STOP_TURN_MS 60000

struct metadata;

struct stops {
    uint64_t started_ns; /* of this process */
    /* These are by the id of the server, and NULL at first. */
    json_t *turns;  /* those that this process has given, as in state_turns */
    json_t *starts; /* the Unix ms at which the process of a member began */
    json_t *heard;  /* the monotonic ns of its last report */
};

kvs_handler_fn cluster_can_stop;
/* `uptime` is what a member has reported, in ms; or NULL. */
void stops_heard(struct metadata *self, const char *id, const json_t *uptime);
/* When a server last sent a report or a heartbeat; 0: never. */
uint64_t stops_heard_ns(const struct metadata *self, const char *id);
json_t *stops_uptime(const struct metadata *self);
void stops_fini(struct stops *stops);

#endif
