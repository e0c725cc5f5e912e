/* SPDX-License-Identifier: MIT
 *
 * Calls to other servers or services, whose results are needed to answer a request. They are
 * repeated until a server responds; see reach.h. */
#include "reach/reach.h"

#define AGAIN_MS 100u
/* How long to repeat a call; less than the transports' timeout for responses. */
#define PATIENCE_S 30u
#define CALL_MS    20000u

static void ask(void *arg);

static int over(const struct retried_call *e)
{
    const struct kvs_host *host = e->svc->host;

    return kvs_mono_ns(host) > e->until_ns || loop_here(e->svc)->ending ||
           (e->wanted_by != NULL && kvs_canceled(e->wanted_by));
}

int retried_again(struct retried_call *e)
{
    const struct kvs_host *host = e->svc->host;

    if (over(e)) {
        return 0;
    }
    (void)host->timer_start(host->ctx, AGAIN_MS, 0, ask, e);
    return 1;
}

/* The problem in the last response; empty if that was a success. */
static const struct kvs_problem_seen *problem_of(const struct retried_call *e,
                                                 struct kvs_problem_seen *p)
{
    kvs_problem_read(e->call.status < 400 ? kvs_slice(NULL, 0) : e->call.reply, p);
    return p;
}

static uint32_t outcome_of(const struct retried_call *e)
{
    struct kvs_problem_seen p;

    return problem_of(e, &p)->outcome;
}

static void on_answer(struct kvs_call *call, int rc)
{
    struct retried_call *e = (struct retried_call *)call;
    uint32_t nobody = rc == KVS_EUNREACHABLE || (rc == 0 && call->status == 503);

    e->in_doubt |= rc != 0 ? rc != KVS_EUNREACHABLE : outcome_of(e) == KVS_OUTCOME_UNKNOWN;
    e->server += nobody; /* ask the next server: it may know the leader */
    if ((nobody || (rc == 0 && call->status == 429)) && retried_again(e)) {
        return;
    }
    if (rc != 0) {
        call->status = 0;
        call->reply = kvs_slice(NULL, 0);
    }
    e->done(e);
}

static void ask(void *arg)
{
    struct retried_call *e = arg;
    const struct kvs_host *host = e->svc->host;
    const struct kvs_str_list *servers = &e->svc->conf->metadata;
    /* Begin with the server that answers the heartbeats: another one may not answer at all. */
    uint64_t at = atomic_load(&e->svc->metadata_at) + e->server;
    struct kvs_error err;

    e->call.peer =
        e->to_metadata && servers->count > 0 ? servers->items[at % servers->count] : NULL;
    e->call.timeout_ms = CALL_MS;
    e->call.cb = on_answer;
    if (host->call(host->ctx, &e->call, &err) != 0) {
        on_answer(&e->call, KVS_EUNREACHABLE);
    }
}

void retried_run(struct retried_call *e)
{
    const struct kvs_host *host = e->svc->host;

    e->in_doubt = 0;
    e->until_ns = kvs_mono_ns(host) + PATIENCE_S * UINT64_C(1000000000);
    (void)host->timer_start(host->ctx, 0, 0, ask, e);
}

int retried_had_no_effect(const struct retried_call *e)
{
    return !e->in_doubt && (e->call.status == 0 || outcome_of(e) == KVS_OUTCOME_NOT_APPLIED);
}

int retried_refused_as(const struct retried_call *e, const char *code)
{
    struct kvs_problem_seen p;

    return strcmp(problem_of(e, &p)->code, code) == 0;
}

void retried_refuse(const struct retried_call *e, struct kvs_request *req)
{
    struct kvs_problem_seen p;

    if (problem_of(e, &p)->code[0] != '\0') {
        kvs_problem(req,
                    &(struct kvs_problem){
                        .status = e->call.status, .code = p.code, .retryable = p.retryable},
                    "%s", p.detail);
    } else {
        kvs_postpone(req, 503, "no_leader", 1000,
                     e->to_metadata ? "no metadata server responded"
                                    : "the leader of a partition did not respond");
    }
}
