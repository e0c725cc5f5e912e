/* SPDX-License-Identifier: MIT
 *
 * Asks several loops and servers for their parts of an answer; see reach.h. */
#include "reach/reach.h"

#define AWAY_MS 30000u

void gather_begin(struct gather *g, struct storage *s, uint32_t count,
                  void (*done)(struct gather *g))
{
    g->svc = s;
    g->done = done;
    /* Count one more, so that `done` is not called before every part has been requested. */
    atomic_store_explicit(&g->left, count + 1, memory_order_relaxed);
}

void gather_more(struct gather *g)
{
    (void)atomic_fetch_add_explicit(&g->left, 1, memory_order_relaxed);
}

void gather_answered(struct gather *g)
{
    /* Release and acquire, so that `done` sees what all parts have written. */
    if (atomic_fetch_sub_explicit(&g->left, 1, memory_order_acq_rel) == 1) {
        g->done(g);
    }
}

void gather_here(struct gather *g, struct kvs_task *(*part_of)(struct gather *g, uint32_t loop))
{
    const struct kvs_host *host = g->svc->host;
    uint32_t n = host->loop_count, here = host->loop_current(host->ctx);

    /* Begin with the other loops, so that they work at the same time as this one. */
    for (uint32_t i = 1; i <= n; i++) {
        struct kvs_task *task = part_of(g, (here + i) % n);

        if (task != NULL && i < n) {
            kvs_post(host, (here + i) % n, task);
        } else if (task != NULL) {
            task->run(task);
        }
    }
    gather_answered(g);
}

/* ---- other nodes ----------------------------------------------------------------------------- */

int away_was_refused(const struct away *a, const char *code, struct kvs_problem_seen *ret)
{
    if (a->call.status != 503) {
        return 0;
    }
    kvs_problem_read(a->call.reply, ret);
    return strcmp(ret->code, code) == 0;
}

/* The error code for a response with status 503. */
static int refusal_of(const struct away *a)
{
    struct kvs_problem_seen problem;

    return away_was_refused(a, "not_enough_replicas", &problem) ? KVS_ENOREPLICAS
                                                                : KVS_EUNREACHABLE;
}

static void on_reply(struct kvs_call *call, int rc)
{
    struct away *a = KVS_CONTAINER_OF(call, struct away, call);

    if (rc != 0) {
        call->status = 0;
    } else if (call->status != 200) {
        rc = call->status == 503   ? refusal_of(a)
             : call->status == 421 ? KVS_EUNREACHABLE
             : call->status == 422 ? KVS_EREUSED
             : call->status == 404 ? KVS_ENOTFOUND
                                   : KVS_EPEER;
    }
    a->answered(a, rc);
}

void gather_away(struct storage *s, struct away *a)
{
    int rc;

    a->call.timeout_ms = a->call.timeout_ms != 0 ? a->call.timeout_ms : AWAY_MS;
    a->call.flags = KVS_CALL_FORWARDED;
    a->call.cb = on_reply;
    a->call.status = 0;
    rc = s->host->call(s->host->ctx, &a->call, NULL);
    if (rc != 0) {
        a->answered(a, rc == KVS_ENOMEM ? rc : KVS_EUNREACHABLE);
    }
}

const char *away_peer(struct kvs_request *req, const struct map_node *node)
{
    return kvs_arena_xstrdup(&req->arena, kvs_slice_str(node_way(node, req->routing.restarts)));
}
