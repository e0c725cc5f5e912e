/* SPDX-License-Identifier: MIT
 *
 * partitions.kept: the items of a diverged replica, page by page; see api.h.
 *
 * R22: its log has only the changed parts of a large key, and may be gone. Its items do not change
 * while it keeps records apart, so all pages are of one moment. */
#include "api/api.h"

#define PAGE_BYTES (256u << 10)

static const struct kvs_mem_tag kept_memory = {"storage.kept"};

/* Returns 0 after responding if the request cannot go on with the items that `own` stands for. */
static int position_read(const struct route *r, struct cursor *own)
{
    struct cursor given;

    if (!kvs_arg_given(r->req, KEPT_CURSOR)) {
        return 1;
    }
    if (cursor_read(r->svc, &r->req->arena, kvs_arg(r->req, KEPT_CURSOR), &given) != 0 ||
        given.query != own->query || given.table_id != own->table_id ||
        given.secondary_id != own->secondary_id) {
        answer_malformed(r->svc, r->req, "the cursor belongs to another copy: start again");
        return 0;
    }
    own->position = given.position;
    return 1;
}

static void page_send(const struct route *r, struct partition *p, struct cursor *own)
{
    struct partition_cursor c;
    const char *next = NULL;
    struct kvs_buf out;

    kvs_buf_init(&out, kvs_output_memory(r->svc->host, r->req), &kept_memory);
    partition_seek_after(p, own->position, READ_WHOLE, kvs_now_ms(r->svc->host), &c);
    for (; c.valid && !c.rests && !out.failed; partition_next(&c)) {
        render_item(&out, p, &c.item, 1);
        kvs_buf_append_str(&out, "\n");
        if (out.len >= PAGE_BYTES) {
            break;
        }
    }
    if (c.valid) {
        own->position = c.position;
        next = cursor_make(r->svc, &r->req->arena, own);
        out.failed |= next == NULL;
    }
    kvs_respond_buf(r->req, 200, NDJSON, &out);
    if (next != NULL) {
        kvs_response_header(r->req, "KVS-Next", next);
    }
    kvs_complete(r->svc->host, r->req);
}

static void page_begin(struct route *r, const struct table *t, struct partition *p)
{
    struct cursor own = {.query = partition_whole_end(p),
                         .table_id = t->id,
                         .secondary_id = r->partition,
                         .position = kvs_slice("", 0)};

    if (t->parts[r->partition]->health != HEALTH_DIVERGED) {
        answer_not_apart(r);
    } else if (!t->ordered) {
        answer_malformed(r->svc, r->req, "this table has a hash index, so it cannot be listed");
    } else if (position_read(r, &own)) {
        page_send(r, p, &own);
    }
}

void partitions_kept(void *self, struct kvs_request *req)
{
    const struct table *t = route_table(self, req, KEPT_MAP_VERSION);
    uint32_t partition = (uint32_t)req->args[KEPT_PARTITION].u;
    struct route *r;

    if (t == NULL || answer_no_partition(self, req, t, partition)) {
        return;
    }
    r = kvs_arena_xcalloc(&req->arena, sizeof *r);
    *r = (struct route){.svc = self, .req = req, .run = page_begin};
    route_replica(r, t, partition, kvs_arg(req, KEPT_NODE));
}
