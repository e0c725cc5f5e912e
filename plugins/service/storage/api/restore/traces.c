/* SPDX-License-Identifier: MIT
 *
 * Gives the partitions of a copy the traces of a backup; see traces.h. The method backup.traces
 * does that for one partition. POST /v1/restore calls it for the lists in its body. */
#include "api/restore/traces.h"

#include <inttypes.h>

#include "api/restore/restore.h"

#define AHEAD_MS 5000u /* the time of a trace is rounded up, and may be that of a transaction */
#define WAY_OUT  ". Try again when they have expired, or add lose=retries"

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

/* ---- backup.traces --------------------------------------------------------------------------- */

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
    const struct table *t = route_table(s, req, BACKUP_TRACES_MAP_VERSION);
    struct adoption *a;

    if (t == NULL || answer_no_partition(s, req, t, req->args[BACKUP_TRACES_PARTITION].u)) {
        return;
    }
    if (answer_below_level(s, req, t, KVS_LEVEL_SAVED_TRACES, "restoring fingerprints")) {
        return;
    }
    a = kvs_arena_xcalloc(&req->arena, sizeof *a);
    a->route = (struct route){.svc = s, .req = req, .run = adopt};
    route_partition(&a->route, t, (uint32_t)req->args[BACKUP_TRACES_PARTITION].u);
}

/* ---- POST /v1/restore ------------------------------------------------------------------------ */

static int is_wanted(const struct load *l, struct kvs_slice line)
{
    if (kvs_arg_given(l->req, RESTORE_LOSE)) {
        return 0;
    }
    return trace_list_until(line) > kvs_now_ms(l->e.svc->host);
}

static void words_add(struct waiting_traces *w, struct kvs_slice words, struct trace_reach reach)
{
    int has_same_reach = reach.first == w->reach.first && reach.end == w->reach.end;

    if (w->words.len > 0 && (!has_same_reach || w->words.len + words.len > TRACES_BODY_SIZE_MAX)) {
        w->is_full = 1;
        return;
    }
    w->reach = reach;
    kvs_buf_append(&w->words, words.ptr, words.len);
}

const char *traces_take(struct load *l, struct kvs_slice line)
{
    json_t *list;
    struct kvs_slice words;
    int is_valid;

    KVS_ASSERT(l->e.svc->host, l->traces.sent_count == 0);
    if (!is_wanted(l, line)) {
        return NULL;
    }
    if (loop_here(l->e.svc)->map->feature_level < KVS_LEVEL_SAVED_TRACES) {
        return "the backup has fingerprints of recent writes, and some servers of this cluster are "
               "older than 0.12.0" WAY_OUT;
    }
    if (l->only_checks) {
        return NULL;
    }
    list = json_loadb(line.ptr, line.len, 0, NULL);
    words = kvs_slice_str(json_string_value(json_object_get(list, "traces")));
    is_valid = words.ptr != NULL && words.len <= TRACES_BODY_SIZE_MAX;
    if (is_valid) {
        words_add(&l->traces, words,
                  trace_list_reach(list, json_object_get(l->head, "table"), l->copy));
    }
    json_decref(list);
    return is_valid ? NULL : "the fingerprints of recent writes are damaged" WAY_OUT;
}

static void on_sent(struct retried_call *e)
{
    struct load *l = (struct load *)e;
    struct waiting_traces *w = &l->traces;
    struct kvs_problem_seen p;

    if (e->call.status == 204) {
        if (++w->sent_count == w->reach.end - w->reach.first) {
            kvs_buf_clear(&w->words);
            w->sent_count = w->is_full = 0;
        }
        job_go_on(l);
        return;
    }
    if ((e->call.status == 0 || e->call.status == 504) && retried_again(e)) {
        return;
    }
    if (e->call.status == 507 || e->call.status == 400) {
        kvs_problem_read(e->call.reply, &p);
        kvs_refuse(l->req, e->call.status, e->call.status == 400 ? "invalid_backup" : p.code,
                   "%s" WAY_OUT ". Nothing was restored", p.detail);
    } else {
        retried_refuse(e, l->req);
    }
    load_give_up(l);
}

void traces_send(struct load *l)
{
    struct waiting_traces *w = &l->traces;

    KVS_ASSERT(l->e.svc->host, w->words.len > 0);
    w->is_full = 1;
    (void)snprintf(w->number, sizeof w->number, "%" PRIu32, w->reach.first + w->sent_count);
    load_call(l, "backup.traces", kvs_buf_slice(&w->words), on_sent);
}
