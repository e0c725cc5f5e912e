/* SPDX-License-Identifier: MIT
 *
 * R24: how a server shows its clock to the metadata leader, and learns the time of the majority.
 *
 *   report    {"clock_ms": its own clock, "agreed_ms": the time that a majority has once agreed on,
 *              as it has counted on, "echo": [term, stamp, ms for which it has held them]}
 *   response  {"stamp": [term, the leader's monotonic ms]}, and with three servers or more one of:
 *             "now": the time of the majority
 *             "now" and "latest": the earliest and the latest clock, while there is no such time
 *             "pending": true, while the leader waits for more clocks
 *
 * The echo tells the leader how long the round trip took, so a report that was held up somewhere
 * does not look like a clock that is behind. */
#ifndef KVS_SERVICE_CLOCKS_H
#define KVS_SERVICE_CLOCKS_H

#include <jansson.h>

#include "kvs/host.h"

/* What a server remembers of the last response. */
struct clock_link {
    json_int_t term, stamp_ms;
    uint64_t heard_ns;
    uint64_t pending_ns; /* since when it has waited for a verdict; 0: it has not */
};

/* Whether this server has a time that most servers have agreed on, however long ago. */
static inline int clock_is_certain(const struct kvs_host *host)
{
    return kvs_clock_is_agreed(kvs_clock_get(host)) && kvs_clock_latest(host) == 0;
}

/* latest_ms: see kvs_clock_latest. Whoever finds it 0 must also find the new zero. */
static inline void clock_set(const struct kvs_host *host, int64_t zero_ms, int64_t latest_ms)
{
    if (latest_ms == 0) {
        kvs_clock_set(host, zero_ms);
    }
    __atomic_store_n(host->clock_latest_ms, latest_ms, __ATOMIC_RELEASE);
    kvs_clock_set(host, zero_ms);
}

/* Uses the range of these zeros and of this server's own clock, which may be the only right one. */
static inline void clock_doubt(const struct kvs_host *host, int64_t earliest_ms, int64_t latest_ms)
{
    int64_t own_ms = kvs_clock_own(host);

    clock_set(host, own_ms < earliest_ms ? own_ms : earliest_ms,
              own_ms > latest_ms ? own_ms : latest_ms);
}

static inline json_t *clock_report(const struct clock_link *link, const struct kvs_host *host)
{
    uint64_t now_ns = kvs_mono_ns(host);
    json_int_t agreed_ms = kvs_clock_get(host) + (json_int_t)(now_ns / 1000000u);

    return json_pack("{s:I, s:o*, s:[I, I, I]}", "clock_ms", (json_int_t)host->now_ms(host->ctx),
                     "agreed_ms", clock_is_certain(host) ? json_integer(agreed_ms) : NULL, "echo",
                     link->term, link->stamp_ms,
                     (json_int_t)((now_ns - link->heard_ns) / 1000000u));
}

/* Waits for a verdict, but not for ever. */
static inline void clock_wait(struct clock_link *link, const struct kvs_host *host, uint64_t max_ms)
{
    uint64_t now_ns = kvs_mono_ns(host);

    link->pending_ns = link->pending_ns == 0 ? now_ns : link->pending_ns;
    if (!kvs_clock_is_judged(host) && now_ns - link->pending_ns > max_ms * 1000000u) {
        kvs_clock_set(host, KVS_CLOCK_OWN);
    }
}

/* Applies the response to a request that was sent at sent_ns. */
static inline void clock_take(struct clock_link *link, const struct kvs_host *host,
                              const json_t *response, uint64_t sent_ns, uint64_t wait_ms)
{
    json_int_t now_ms = json_integer_value(json_object_get(response, "now"));
    json_int_t latest_ms = json_integer_value(json_object_get(response, "latest"));
    json_int_t term = json_integer_value(json_array_get(json_object_get(response, "stamp"), 0));
    int64_t zero_ms, least_ms, most_ms;

    link->heard_ns = kvs_mono_ns(host);
    link->pending_ns = term == link->term ? link->pending_ns : 0;
    link->term = term;
    link->stamp_ms = json_integer_value(json_array_get(json_object_get(response, "stamp"), 1));
    if (json_is_true(json_object_get(response, "pending"))) {
        clock_wait(link, host, wait_ms);
        return;
    }
    if (now_ms <= 0) {
        clock_set(host, KVS_CLOCK_OWN, 0);
        return;
    }
    /* The leader read that time between the request and the response. Within those bounds, what
     * this server has believed so far is as good as any other value. */
    least_ms = now_ms - (int64_t)(link->heard_ns / 1000000u);
    most_ms = now_ms - (int64_t)(sent_ns / 1000000u);
    if (latest_ms <= 0) {
        zero_ms = clock_is_certain(host) ? kvs_clock_get(host) : kvs_clock_own(host);
        clock_set(host, zero_ms < least_ms ? least_ms : zero_ms > most_ms ? most_ms : zero_ms, 0);
    } else if (!clock_is_certain(host)) {
        clock_doubt(host, least_ms, latest_ms - (int64_t)(sent_ns / 1000000u));
    }
}

#endif
