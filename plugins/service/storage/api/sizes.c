/* SPDX-License-Identifier: MIT
 *
 * storage.sizes: the memory of each replica on this server, for the planner of the metadata leader.
 * The response is {"sizes":[table id, partition, bytes, ..]}. The request visits one loop after the
 * other. */
#include <inttypes.h>

#include "api/api.h"

static const struct kvs_mem_tag sizes_memory = {"storage.sizes"};

struct tour {
    struct kvs_task task;
    struct storage *svc;
    struct kvs_request *req;
    struct kvs_buf text;
    uint32_t loop, count;
};

static void tour_run(struct kvs_task *task)
{
    struct tour *tour = KVS_CONTAINER_OF(task, struct tour, task);
    struct storage *s = tour->svc;
    const struct map *m = s->loops[tour->loop].map;

    for (uint32_t k = 0; m != NULL && k < m->table_count; k++) {
        const struct table *t = m->tables[k];

        for (uint32_t i = 0; i < t->partition_count; i++) {
            if (loop_of(s, t->id, i) == tour->loop && t->parts[i] != NULL) {
                kvs_buf_printf(&tour->text, "%s%" PRIu32 ",%" PRIu32 ",%" PRIu64,
                               tour->count++ > 0 ? "," : "", t->id, i,
                               partition_posted(t->parts[i]->partition).all);
            }
        }
    }
    if (++tour->loop < s->host->loop_count) {
        kvs_post(s->host, tour->loop, task);
        return;
    }
    kvs_buf_append_str(&tour->text, "]}");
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
    kvs_buf_append_str(&tour->text, "{\"sizes\":[");
    kvs_post(tour->svc->host, 0, &tour->task);
}
