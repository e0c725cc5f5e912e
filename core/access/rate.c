/* SPDX-License-Identifier: MIT
 *
 * Rate limits of tokens, per server.
 *
 * A token has one number: the time until which its requests so far would last at its rate (the
 * generic cell rate algorithm). A request is admitted unless that time is more than a second away,
 * so a token can use a whole second's requests at once. The number starts over when the list of
 * tokens is replaced.
 *
 * A refusal costs nearly as much as a read. A client that ignored it and asked again at once would
 * keep the server as busy as without a limit. So the refusal is held back for a while, and the
 * connection rests meanwhile. The time varies, or all connections would return together. */
#include "access/access.h"
#include "obs/log.h"

#define SECOND_NS    UINT64_C(1000000000)
#define HOLD_MS      100u /* on average */
#define RETRY_MS_MIN 100u
#define TOLD_NS      (60 * SECOND_NS) /* time between two lines of the log about one token */

uint64_t kvs__rate_take(struct kvs__token *t, uint64_t now_ns)
{
    uint64_t until = __atomic_load_n(&t->used_until_ns, __ATOMIC_RELAXED), next;

    do {
        next = (until > now_ns ? until : now_ns) + SECOND_NS / t->rate;
        if (next > now_ns + SECOND_NS) {
            return (next - now_ns - SECOND_NS + 999999) / 1000000;
        }
    } while (!__atomic_compare_exchange_n(&t->used_until_ns, &until, next, 1, __ATOMIC_RELAXED,
                                          __ATOMIC_RELAXED));
    return 0;
}

static void tell(struct kvs__token *t, const struct kvs_request *req)
{
    uint64_t told = __atomic_load_n(&t->told_ns, __ATOMIC_RELAXED);

    if ((told == 0 || req->start_ns > told + TOLD_NS) &&
        __atomic_compare_exchange_n(&t->told_ns, &told, req->start_ns, 0, __ATOMIC_RELAXED,
                                    __ATOMIC_RELAXED)) {
        KVS__LOG(KVS_LOG_WARN, "host", "token_limited", "token=%s rate=%u from=%s", t->name,
                 t->rate, req->peer == NULL ? req->transport : req->peer);
    }
}

void kvs__rate_check(struct kvs_request *req, struct kvs__token *t)
{
    uint64_t wait_ms = kvs__rate_take(t, req->start_ns);

    if (wait_ms == 0) {
        return;
    }
    tell(t, req);
    req->flags |= KVS__REQUEST_LIMITED | KVS_REQUEST_WAITS;
    kvs_problem(
        req,
        &(struct kvs_problem){.status = 429,
                              .code = "rate_limited",
                              .retryable = 1,
                              .limit = t->rate,
                              .retry_after_ms = wait_ms > RETRY_MS_MIN ? wait_ms : RETRY_MS_MIN},
        "the token '%s' is limited to %u requests per second on each server", t->name, t->rate);
}

struct hold {
    struct kvs_wait wait; /* must be first */
    const struct kvs_host *host;
    struct kvs_request *req;
};

static void on_resume(struct kvs_wait *w, uint32_t why)
{
    const struct hold *h = (struct hold *)w;

    (void)why;
    kvs_complete(h->host, h->req);
}

void kvs__rate_hold(const struct kvs_host *host, struct kvs_request *req)
{
    struct hold *h = kvs_arena_xcalloc(&req->arena, sizeof *h);
    uint64_t state = req->start_ns;

    /* Without its client, too: canceling a request must not be a way around the pause. */
    *h = (struct hold){{.resume = on_resume, .flags = KVS_WAIT_WITHOUT_CLIENT}, host, req};
    kvs_suspend(host, req, &h->wait, HOLD_MS / 2 + kvs_random_next(&state) % HOLD_MS);
}
