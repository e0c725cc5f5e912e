/* SPDX-License-Identifier: MIT
 *
 * backup.traces: gives a partition of a copy the traces of a backup; see traces.h. */
#include "api/restore/traces.h"

#include <inttypes.h>

#define AHEAD_MS 5000u /* the time of a trace is rounded up, and may be that of a transaction */

struct adoption {
    struct route route; /* must be first */
    struct ticket ticket;
    struct write_batch wb;
};

void traces_render_end(struct kvs_buf *b, const struct storage *s, uint32_t partition, uint32_t of)
{
    kvs_buf_printf(b, "\",\"partition\":%" PRIu32 ",\"of\":%" PRIu32 ",\"until\":%" PRIu64 "}",
                   partition, of,
                   kvs_now_ms(s->host) + (uint64_t)s->conf->idempotency_window_ms + AHEAD_MS);
}

static void on_written(struct write_batch *wb, int rc)
{
    const struct route *r = &KVS_CONTAINER_OF(wb, struct adoption, wb)->route;

    if (rc != 0) {
        answer_write_failed(r->svc, r->req, rc, 1);
        return;
    }
    r->req->response.status = 204;
    kvs_complete(r->svc->host, r->req);
}

static void adopt(struct route *r, const struct table *t, struct partition *p)
{
    struct adoption *a = (struct adoption *)r;
    struct storage *s = r->svc;
    enum verdict verdict = admit(s, &a->ticket, 2 * r->req->body.len, &r->req->task);
    struct ticket ticket = a->ticket; /* the response may free the request */
    int rc;

    (void)t;
    if (verdict == WAIT) {
        return;
    }
    if (verdict != GRANTED) {
        admit_end(s, &ticket);
        kvs_refuse(r->req, 507, "memory_limit",
                   "server '%s' has no room for the fingerprints of recent writes",
                   s->host->node_id);
        kvs_complete(s->host, r->req);
        return;
    }
    a->wb = (struct write_batch){.acks = 2, .cb = on_written};
    rc = partition_adopt_traces(p, r->req->body, &a->wb);
    admit_end(s, &ticket);
    if (rc == KVS_EINVAL) {
        answer_malformed(s, r->req,
                         "each fingerprint must have 32 hexadecimal digits, and end with a space");
    } else if (rc != 0) {
        answer_write_failed(s, r->req, rc, 0);
    }
}

void backup_traces(void *self, struct kvs_request *req)
{
    struct storage *s = self;
    const struct table *t = route_table(s, req, TRACES_MAP_VERSION);
    struct adoption *a;

    if (t == NULL || answer_no_partition(s, req, t, req->args[TRACES_PARTITION].u)) {
        return;
    }
    if (answer_below_level(s, req, t, KVS_LEVEL_SAVED_TRACES, "restoring fingerprints")) {
        return;
    }
    a = kvs_arena_xcalloc(&req->arena, sizeof *a);
    a->route = (struct route){.svc = s, .req = req, .run = adopt};
    route_partition(&a->route, t, (uint32_t)req->args[TRACES_PARTITION].u);
}
