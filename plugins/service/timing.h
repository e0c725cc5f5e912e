/* SPDX-License-Identifier: MIT
 *
 * The time limits by which metadata and storage servers judge each other. All follow from three
 * cluster settings, so that they still fit together when an operator changes those.
 *
 *   default  limit
 *     50 ms  slow wait      a replica is slow from here on, if the others are ten times as fast
 *    100 ms  heartbeat_interval
 *    100 ms  loan wait      an idle leader answers a follower that asks for loans
 *    200 ms  slow sync      a disk is slow from here on, if the others are much faster
 *    400 ms  lease          1 s while zones are far apart
 *    500 ms  fetch wait     an idle leader answers its follower
 *    500 ms  bad sync       a disk is reported as slow, whatever the others are
 *    600 ms  horizon        every lease has ended; a knock has no answer
 *      1 s   heartbeat wait a storage server tries another metadata server
 *      2 s   cut            a follower reports that its leader does not answer
 *      3 s   session_timeout
 *      5 s   stall          a metadata server that has not stored an entry is reported
 *      6 s   link           a server that one follower cannot reach is sidelined
 *      6 s   alone          a leader drops the last of its followers from the ISR
 *     15 s   calm           a sidelined server that is well may lead; doubles with each relapse
 *     60 s   relapse        a server that fails again within this time keeps failing */
#ifndef KVS_SERVICE_TIMING_H
#define KVS_SERVICE_TIMING_H

#include <stdint.h>

/* Zones are far apart from this round trip on. Beyond the second one, a link counts as slow. */
#define TRIP_FAR_US     40000u
#define TRIP_LONGEST_US 400000u
#define TRIP_PIPED_US                                                                              \
    10000u /* from here on, followers use lanes (R27), and reads stay in their zone */

struct timing {
    uint64_t heartbeat_ms, lease_ms, session_ms;
};

static inline uint64_t timing_at_least(uint64_t ms, uint64_t least_ms)
{
    return ms > least_ms ? ms : least_ms;
}

static inline uint64_t timing_at_most(uint64_t ms, uint64_t most_ms)
{
    return ms < most_ms ? ms : most_ms;
}

/* R14: no lease lasts longer than this after a majority has last confirmed the metadata leader. */
static inline uint64_t timing_horizon_ms(struct timing t)
{
    return t.lease_ms + 2 * t.heartbeat_ms;
}

/* Long enough for a response that still brings a lease; three attempts fit into a session. */
static inline uint64_t timing_heartbeat_wait_ms(struct timing t)
{
    return timing_at_most(timing_at_least(timing_horizon_ms(t), 1000), t.session_ms / 3);
}

/* The first timeout of a fetch. A long session does not lengthen it, since writes wait until a lost
 * response is noticed. */
static inline uint64_t timing_fetch_timeout_ms(struct timing t)
{
    return timing_at_most(t.session_ms, 3000);
}

static inline uint64_t timing_fetch_wait_ms(struct timing t)
{
    return timing_fetch_timeout_ms(t) / 6;
}

/* R26: a loan ends with a lease, so it has to be renewed as often. */
static inline uint64_t timing_loan_wait_ms(struct timing t)
{
    return timing_at_most(timing_fetch_wait_ms(t), timing_at_least(t.lease_ms / 4, 10));
}

/* R18: the metadata leader acts a horizon later, so about when a silent server would be fenced. */
static inline uint64_t timing_cut_ms(struct timing t)
{
    return t.session_ms - t.session_ms / 3;
}

/* R18: by then, the metadata leader has replaced a leader that its followers cannot reach. */
static inline uint64_t timing_alone_ms(struct timing t)
{
    return 2 * t.session_ms;
}

/* R18: by then, a follower that is cut off itself has missed other servers, too. */
static inline uint64_t timing_link_ms(struct timing t)
{
    return 2 * t.session_ms;
}

static inline uint64_t timing_stall_ms(struct timing t)
{
    return timing_at_least(t.session_ms, 5000);
}

static inline uint64_t timing_slow_sync_ms(struct timing t)
{
    return timing_at_least(t.session_ms / 15, 200);
}

static inline uint64_t timing_bad_sync_ms(struct timing t)
{
    return timing_slow_sync_ms(t) * 5 / 2;
}

static inline uint64_t timing_calm_ms(struct timing t)
{
    return 5 * t.session_ms;
}

static inline uint64_t timing_relapse_ms(struct timing t)
{
    return 20 * t.session_ms;
}

static inline uint64_t timing_slow_wait_us(struct timing t)
{
    return timing_at_least(t.session_ms / 60, 50) * 1000;
}

/* R18: the part of a wait that the round trip to another zone explains. */
static inline uint64_t timing_distance_us(uint64_t trip_us)
{
    return trip_us <= TRIP_LONGEST_US ? trip_us : 0;
}

/* R18: whether a wait is slow beside the usual one. A sidelined server must do twice as well. */
static inline int timing_is_slow(struct timing t, uint64_t us, uint64_t usual_us, int is_sidelined)
{
    return us >= timing_at_least(10 * usual_us, timing_slow_wait_us(t)) >> (is_sidelined != 0);
}

#endif
