/* SPDX-License-Identifier: MIT
 *
 * partitions.log: the changes in the log of one replica, page by page; see api.h.
 *
 * R22: a replica that keeps records apart serves no clients, so this is how an operator sees
 * them. It also returns those that it does not know to be committed. */
#include <inttypes.h>

#include "api/api.h"

#define CONTINUED  ",\"continued\":true}" /* the next change was written together with this one */
#define PAGE_BYTES (256u << 10)           /* of batches */

static const struct kvs_mem_tag log_memory = {"storage.logs"};

struct log_page {
    struct route route; /* must be first */
    struct kvs_journal_read read;
    struct partition *partition;
    uint64_t end;
    struct kvs_buf out;
    uint32_t count, is_continued; /* is_continued: `out` ends with CONTINUED */
};

static void take(void *arg, const struct log_change *c)
{
    struct log_page *pg = arg;

    kvs_buf_append(&pg->out, ",", pg->count++ > 0);
    render_change(&pg->out, pg->partition, pg->route.partition, c,
                  pg->route.req->args[LOG_VALUES].u != 0 ? VALUE_IN_JSON : VALUE_OMITTED);
    pg->out.len -= !pg->out.failed;
    kvs_buf_append_str(&pg->out, CONTINUED);
    pg->is_continued = !pg->out.failed;
}

/* Takes one batch at a time, to mark where their units end. */
static int batches_take(struct log_page *pg, struct kvs_slice batches, struct change_reader *r)
{
    size_t left = 0;
    int rc = 0;

    while (rc == 0 && batches.len > 0 && batches.len != left) {
        left = batches.len;
        r->room = 1;
        rc = partition_changes_of(pg->partition, &batches, pg->end, r);
        if (pg->is_continued && !r->is_within_unit) {
            pg->out.len -= strlen(CONTINUED);
            kvs_buf_append_str(&pg->out, "}");
            pg->is_continued = 0;
        }
    }
    return rc;
}

/* rc is 0 if `batches` are valid. */
static void page_send(struct log_page *pg, struct kvs_slice batches, int rc)
{
    struct kvs_request *req = pg->route.req;
    struct change_reader reader = {.at.offset = pg->read.from_offset, .take = take, .arg = pg};

    kvs_buf_init(&pg->out, kvs_output_memory(pg->route.svc->host, req), &log_memory);
    kvs_buf_printf(&pg->out, "{\"from\":%" PRIu64 ",\"changes\":[", reader.at.offset);
    rc = rc != 0 ? rc : batches_take(pg, batches, &reader);
    kvs_buf_append_str(&pg->out, "]");
    if (reader.at.offset < pg->end) {
        kvs_buf_printf(&pg->out, ",\"next\":%" PRIu64, reader.at.offset);
        rc = rc == 0 && reader.at.offset == pg->read.from_offset ? KVS_ENOTFOUND : rc;
    }
    kvs_buf_append_str(&pg->out, "}");
    if (rc == 0) {
        kvs_respond_buf(req, 200, "application/json", &pg->out);
    } else if (rc == KVS_ENOTFOUND || rc == KVS_ECORRUPT) {
        kvs_refuse(req, 410, "changes_gone", "this replica no longer has the changes from %" PRIu64,
                   pg->read.from_offset);
    } else {
        kvs_problem(req, &(struct kvs_problem){.status = 503, .code = "not_ready", .retryable = 1},
                    "the log cannot be read now: %s", kvs_code_text(rc));
    }
    if (rc != 0) {
        kvs_buf_fini(&pg->out);
    }
}

static void on_read(struct kvs_journal_read *read, int rc)
{
    struct log_page *pg = KVS_CONTAINER_OF(read, struct log_page, read);
    const struct route *r = &pg->route;
    const struct table *t;

    page_send(pg, read->bytes,
              part_here(r->svc, r->table_id, r->partition, &t) == pg->partition ? rc
                                                                                : KVS_ECANCELED);
    if (rc == 0) {
        read->free(read);
    }
    kvs_complete(r->svc->host, r->req);
}

void answer_not_apart(const struct route *r)
{
    kvs_refuse(r->req, 409, "conflict",
               "this replica keeps no changes apart, or has not heard from its leader yet");
    kvs_complete(r->svc->host, r->req);
}

static void page_begin(struct route *r, const struct table *t, struct partition *p)
{
    struct log_page *pg = (struct log_page *)r;
    const struct part *part = t->parts[r->partition];
    int is_apart = part->health == HEALTH_DIVERGED, rc = 0;

    if (!is_apart && !kvs_arg_given(r->req, LOG_FROM)) {
        answer_not_apart(r);
        return;
    }
    if (!is_apart && !part_may_read(part, r->any_replica ? READ_ANY : READ_COMMITTED)) {
        answer_no_leader(r->svc, r->req, UNCONFIRMED);
        return;
    }
    pg->partition = p;
    pg->end = is_apart ? partition_whole_end(p) : partition_hw(p);
    pg->read = (struct kvs_journal_read){
        .from_offset = kvs_arg_given(r->req, LOG_FROM) ? r->req->args[LOG_FROM].u : part->fork,
        .max_bytes = PAGE_BYTES,
        .cb = on_read};
    if (pg->read.from_offset >= pg->end || (rc = part_read_log(part, &pg->read)) != 0) {
        page_send(pg, kvs_slice(NULL, 0), rc);
        kvs_complete(r->svc->host, r->req);
    }
}

void route_replica(struct route *r, const struct table *t, uint32_t partition, struct kvs_slice id)
{
    const struct map *m = map_routing(loop_here(r->svc));
    int node = map_node_index(m, kvs_arena_xstrdup(&r->req->arena, id));

    r->any_replica = 1;
    if (node < 0 || !placement_has(&t->placements[partition], node)) {
        kvs_refuse(r->req, 404, "node_not_found", "that server has no replica of %s/%u", t->name,
                   partition);
        kvs_complete(r->svc->host, r->req);
    } else if (node == m->me) {
        route_here(r, t, partition);
    } else if (!route_away(r->svc, r->req, &m->nodes[node])) {
        answer_no_leader(r->svc, r->req, "the server of that replica cannot be reached");
    }
}

void partitions_log(void *self, struct kvs_request *req)
{
    struct storage *s = self;
    const struct table *t = route_table(s, req, LOG_MAP_VERSION);
    uint32_t partition = (uint32_t)req->args[LOG_PARTITION].u;
    struct log_page *pg;

    if (t == NULL || answer_no_partition(s, req, t, partition)) {
        return;
    }
    pg = kvs_arena_xcalloc(&req->arena, sizeof *pg);
    pg->route = (struct route){.svc = s, .req = req, .run = page_begin};
    if (kvs_arg_given(req, LOG_NODE)) {
        route_replica(&pg->route, t, partition, kvs_arg(req, LOG_NODE));
    } else {
        route_partition(&pg->route, t, partition);
    }
}
