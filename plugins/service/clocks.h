/* SPDX-License-Identifier: MIT
 *
 * R24: how a server shows its clock to the metadata leader, and learns the time of the majority.
 *
 *   report    {"clock_ms": its own clock, "echo": [term, stamp, ms for which it has held them]}
 *   response  {"stamp": [term, the leader's monotonic ms], "now": the majority's time, or
 *              "pending": true while the leader waits for more clocks; neither with under three}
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

static inline json_t *clock_report(const struct clock_link *link, const struct kvs_host *host)
{
    return json_pack("{s:I, s:[I, I, I]}", "clock_ms", (json_int_t)host->now_ms(host->ctx), "echo",
                     link->term, link->stamp_ms,
                     (json_int_t)((kvs_mono_ns(host) - link->heard_ns) / 1000000u));
}

/* Waits for a verdict, but not for ever: the other servers may be down. */
static inline void clock_wait(struct clock_link *link, const struct kvs_host *host, uint64_t max_ms)
{
    uint64_t now_ns = kvs_mono_ns(host);

    link->pending_ns = link->pending_ns == 0 ? now_ns : link->pending_ns;
    if (!kvs_clock_is_judged(host) && now_ns - link->pending_ns > max_ms * 1000000u) {
        kvs_clock_set(host, KVS_CLOCK_OWN);
    }
}

/* Applies the response to a request that was sent at sent_ns. NULL: the leader is older. */
static inline void clock_take(struct clock_link *link, const struct kvs_host *host,
                              const json_t *response, uint64_t sent_ns, uint64_t wait_ms)
{
    json_int_t now_ms = json_integer_value(json_object_get(response, "now"));
    int64_t zero_ms = kvs_clock_get(host), least_ms, most_ms;

    link->heard_ns = kvs_mono_ns(host);
    link->term = json_integer_value(json_array_get(json_object_get(response, "stamp"), 0));
    link->stamp_ms = json_integer_value(json_array_get(json_object_get(response, "stamp"), 1));
    if (json_is_true(json_object_get(response, "pending"))) {
        clock_wait(link, host, wait_ms);
        return;
    }
    if (now_ms <= 0) {
        kvs_clock_set(host, KVS_CLOCK_OWN);
        return;
    }
    /* The leader read that time between the request and the response. Within those bounds, what
     * this server has believed so far is as good as any other value. */
    least_ms = now_ms - (int64_t)(link->heard_ns / 1000000u);
    most_ms = now_ms - (int64_t)(sent_ns / 1000000u);
    zero_ms = kvs_clock_is_agreed(zero_ms) ? zero_ms : kvs_clock_own(host);
    kvs_clock_set(host, zero_ms < least_ms ? least_ms : zero_ms > most_ms ? most_ms : zero_ms);
}

#endif
