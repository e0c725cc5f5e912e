/* SPDX-License-Identifier: MIT
 *
 * Reports refused clients; see refusals.h. */
#include "refusals.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>
#include <time.h>

#include "kvs/support.h"

#define LASTING_MS 5000u  /* a shorter series is not reported */
#define QUIET_MS   20000u /* without a refusal; this ends a series */
#define NOTE_MS    500u   /* between refusals that are looked at */
#define TEXT_SIZE  128u

/* Adds a refusal to the series, and returns whether to report it. */
static int is_due(struct kvs_refusals *r, const struct kvs_host *host)
{
    uint64_t now_ms = host->mono_ns(host->ctx) / 1000000u;
    uint64_t last_ms = atomic_load(&r->last_ms);

    if (now_ms < last_ms + NOTE_MS ||
        !atomic_compare_exchange_strong(&r->last_ms, &last_ms, now_ms)) {
        return 0;
    }
    if (last_ms == 0 || now_ms > last_ms + QUIET_MS) {
        atomic_store(&r->first_ms, now_ms);
    }
    return now_ms >= atomic_load(&r->first_ms) + LASTING_MS;
}

static void report(const struct kvs_host *host, const char *text, const char *advice)
{
    struct kvs_finding f = {
        .name = "clients_refused", .text = text, .advice = advice, .is_fault = 1};

    host->finding(host->ctx, &f);
    f.text = ""; /* so it ends by itself */
    f.from_ms = (uint64_t)time(NULL) * 1000u + QUIET_MS;
    host->finding(host->ctx, &f);
}

void kvs_refused_at_limit(struct kvs_refusals *r, const struct kvs_host *host,
                          const char *transport)
{
    char text[TEXT_SIZE];

    if (is_due(r, host)) {
        (void)snprintf(text, sizeof text,
                       "refuses new clients: it has reached plugins.transport.%s.connections_max",
                       transport);
        report(host, text, "look for a program that leaks connections, or raise that setting");
    }
}

void kvs_refused_by_system(struct kvs_refusals *r, const struct kvs_host *host, int error)
{
    char text[TEXT_SIZE];

    if (is_due(r, host)) {
        (void)snprintf(text, sizeof text, "cannot accept new clients: %s", strerror(error));
        report(host, text,
               "look for a program that leaks connections, or raise the limits of the process");
    }
}

void kvs_refused_for_reserve(struct kvs_refusals *r, const struct kvs_host *host)
{
    if (host->mono_ns(host->ctx) / 1000000u < atomic_load(&r->last_ms) + NOTE_MS) {
        return;
    }
    KVS_LOG(host, KVS_LOG_WARN, "accept_failed", "error='%s' next='%s'", strerror(EMFILE),
            "refusing new clients: the remaining descriptors are reserved");
    kvs_refused_by_system(r, host, EMFILE);
}
