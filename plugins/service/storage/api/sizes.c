/* SPDX-License-Identifier: MIT
 *
 * storage.sizes: the memory of each replica on this server, for the planner of the metadata leader.
 * The response is {"sizes":[table id, partition, bytes, ..],"responses":[..]}; the second list has
 * the part of those bytes that is remembered responses. The request visits one loop after the
 * other. */
#include <inttypes.h>

#include "api/api.h"

static const struct kvs_mem_tag sizes_memory = {"storage.sizes"};

struct tour {
    struct kvs_task task;
    struct storage *svc;
    struct kvs_request *req;
    struct kvs_buf text, responses;
    uint32_t loop;
};

static void size_put(struct kvs_buf *list, const struct table *t, uint32_t i, uint64_t bytes)
{
    kvs_buf_printf(list, "%s%" PRIu32 ",%" PRIu32 ",%" PRIu64,
                   list->len > 0 && list->ptr[list->len - 1] != '[' ? "," : "", t->id, i, bytes);
}

static void tour_run(struct kvs_task *task)
{
    struct tour *tour = KVS_CONTAINER_OF(task, struct tour, task);
    struct storage *s = tour->svc;
    const struct map *m = s->loops[tour->loop].map;

    for (uint32_t k = 0; m != NULL && k < m->table_count; k++) {
        const struct table *t = m->tables[k];

        for (uint32_t i = 0; i < t->partition_count; i++) {
            const struct part *part = loop_of(s, t->id, i) == tour->loop ? t->parts[i] : NULL;

            if (part != NULL) {
                size_put(&tour->text, t, i, partition_posted(part->partition).all);
            }
            if (part != NULL && partition_response_bytes(part->partition) > 0) {
                size_put(&tour->responses, t, i, partition_response_bytes(part->partition));
            }
        }
    }
    if (++tour->loop < s->host->loop_count) {
        kvs_post(s->host, tour->loop, task);
        return;
    }
    kvs_buf_append_str(&tour->text, "],\"responses\":[");
    kvs_buf_append(&tour->text, tour->responses.ptr, tour->responses.len);
    kvs_buf_append_str(&tour->text, "]}");
    tour->text.failed |= tour->responses.failed;
    kvs_buf_fini(&tour->responses);
    kvs_respond_buf(tour->req, 200, "application/json", &tour->text);
    kvs_complete(s->host, tour->req);
}

void storage_sizes(void *self, struct kvs_request *req)
{
    struct tour *tour = kvs_arena_xcalloc(&req->arena, sizeof *tour);

    tour->task.run = tour_run;
    tour->svc = self;
    tour->req = req;
    kvs_buf_init(&tour->text, tour->svc->host, &sizes_memory);
    kvs_buf_init(&tour->responses, tour->svc->host, &sizes_memory);
    kvs_buf_append_str(&tour->text, "{\"sizes\":[");
    kvs_post(tour->svc->host, 0, &tour->task);
}
