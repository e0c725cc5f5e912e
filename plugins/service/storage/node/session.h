/* SPDX-License-Identifier: MIT
 *
 * The state of the session with the metadata service, for the files of this folder. Only loop 0
 * uses it, and only session_move changes its state:
 *
 *   UNMAPPED <-> MAPPING -> RECOVERING -> APART <-> REGISTERING -> ACTIVE -> RELEASED
 *       ^                    |     |        ^           |            |          |
 *       '--------------------'     v        |           v            |          |
 *                              UNUSABLE     |        REMOVED         |          |
 *                                           '------------------------'----------'
 *
 * A shutdown can begin in any state (departure.c). Once storage.stopped is set, nothing begins. */
#ifndef STORAGE_SESSION_H
#define STORAGE_SESSION_H

#include "node/node.h"

enum session_state {
    SESSION_UNMAPPED,
    SESSION_MAPPING, /* it has asked for its first map */
    SESSION_RECOVERING,
    SESSION_UNUSABLE, /* the recovery has failed: the server keeps running, but does not join */
    SESSION_APART,    /* it has its data, and no session */
    SESSION_REGISTERING,
    SESSION_REMOVED, /* an operator has removed it from the cluster */
    SESSION_ACTIVE,
    SESSION_RELEASED, /* the session has ended, all other servers know it, and this one may stop */
};

struct session {
    enum session_state state;
    struct kvs_timer *begin_timer;
    uint32_t refusal_count, endpoint_tries; /* of its registration */
    uint32_t secret_is_wrong; /* the metadata service has refused the last call for that reason */
    uint32_t wants_whole_map; /* the next time, instead of the changes */
    uint32_t has_offered, offer_is_wanted; /* R25 */
    uint64_t role_epoch; /* R24: the node epoch once the clock is judged, until then 0 */
    struct clock_link clock;
    struct {
        uint32_t is_awaited;     /* the leader needs a registration in order to raise the level */
        uint64_t ask_ns, log_ns; /* when it may ask and log again */
    } floor;                     /* see floor.c */

    struct kvs_timer *heartbeat;
    uint32_t heartbeat_busy;
    uint32_t wants_pings, others_stall; /* from the last response */
    uint32_t heartbeat_trip_ms;         /* of the last one that was answered */
    uint64_t heartbeat_ms, heartbeat_sent_ns;
    uint64_t heard_ns;  /* time of the last response */
    uint64_t leased_ns; /* when it last got a lease, or turned to another metadata server for one */

    struct kvs_timer *leave_timer; /* runs while it hands over its leaderships */
    uint64_t leave_until_ns;
    void (*departed)(struct storage *s);
};

/* Asserts that the move is one of the drawing. */
void session_move(struct storage *s, enum session_state to);

static inline int session_is_registered(const struct storage *s)
{
    return s->session->state == SESSION_ACTIVE || s->session->state == SESSION_RELEASED;
}

static inline int session_is_leaving(const struct storage *s)
{
    return s->session->leave_timer != NULL;
}

#endif
