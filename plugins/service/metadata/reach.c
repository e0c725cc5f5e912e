/* SPDX-License-Identifier: MIT
 *
 * Checks whether storage servers can be reached at the address they advertise. Clients and other
 * servers use that address, so the leader calls it from time to time; receiving heartbeats proves
 * nothing about it. Fenced servers are called, too: one that runs but refuses the call has another
 * cluster secret. */
#include <stdio.h>

#include "metadata.h"

#define ASK_PERIOD_MS  5000u
#define ASK_TIMEOUT_MS 3000u
#define FAILURES_MAX   2u /* consecutive failures */

struct reach {
    struct kvs_call call; /* cb NULL: no call in progress */
    char url[sizeof(struct meta_endpoint)];
    uint64_t asked_ns;
    uint32_t failures;
    uint32_t is_fenced; /* it was fenced when it was called, so it need not respond */
    uint32_t refuses;   /* it has not accepted the cluster secret of this server */
};

static const struct kvs_mem_tag TAG = {"metadata.reach"};

static void on_answer(struct kvs_call *call, int rc)
{
    struct reach *r = KVS_CONTAINER_OF(call, struct reach, call);

    r->failures = rc == 0 || r->is_fenced ? 0 : r->failures + 1;
    r->refuses = rc == 0 && (call->status == 401 || call->status == 429);
    r->call.cb = NULL;
}

static void ask(struct metadata *self, const struct meta_node *n, struct reach *r, uint64_t now)
{
    const char *url = endpoint_http(n->endpoints, n->endpoint_count);

    if (url == NULL || r->call.cb != NULL ||
        (r->failures == 0 && now - r->asked_ns < ASK_PERIOD_MS * 1000000ull)) {
        return;
    }
    if (strcmp(r->url, url) != 0) {
        (void)snprintf(r->url, sizeof r->url, "%s", url);
        r->failures = 0;
    }
    r->asked_ns = now;
    r->is_fenced = n->state == NODE_FENCED;
    r->call = (struct kvs_call){
        .peer = r->url, .method = "host.version", .timeout_ms = ASK_TIMEOUT_MS, .cb = on_answer};
    if (self->host->call(self->host->ctx, &r->call, NULL) != 0) {
        on_answer(&r->call, KVS_EUNREACHABLE);
    }
}

void reach_ask(struct metadata *self)
{
    const struct meta_state *s = &self->view->state;
    uint64_t now = kvs_mono_ns(self->host);

    for (uint32_t i = 0; i < s->node_count; i++) {
        const struct meta_node *n = &s->nodes[i];

        if (n->state == NODE_REMOVED ||
            strcmp(n->id, self->host->node_id) == 0) { /* it is in this process */
            continue;
        }
        if (self->reach[i] == NULL) {
            self->reach[i] = kvs_calloc(self->host, &TAG, sizeof *self->reach[i]);
        }
        if (self->reach[i] != NULL) {
            ask(self, n, self->reach[i], now);
        }
    }
}

const char *reach_missing(const struct metadata *self, uint32_t slot)
{
    const struct reach *r = self->leading ? self->reach[slot] : NULL;

    return r == NULL || r->failures < FAILURES_MAX ? NULL : r->url;
}

int reach_refuses(const struct metadata *self, uint32_t slot)
{
    return self->leading && self->reach[slot] != NULL && self->reach[slot]->refuses;
}

void reach_fini(struct metadata *self)
{
    for (uint32_t i = 0; i < META_NODE_MAX; i++) {
        kvs_free(self->host, &TAG, self->reach[i], sizeof *self->reach[i]);
        self->reach[i] = NULL;
    }
}
