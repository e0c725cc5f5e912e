/* SPDX-License-Identifier: MIT
 *
 * What a request for a table allows, but its sender may not expect. The response has it in
 * `warnings`, and tools only print that. Everything runs on loop 0. */
#include <inttypes.h>
#include <stdio.h>

#include "metadata.h"

static void warn(json_t *view, json_t *take_text)
{
    if (view != NULL && json_object_get(view, "warnings") == NULL) {
        (void)json_object_set_new(view, "warnings", json_array());
    }
    (void)json_array_append_new(json_object_get(view, "warnings"), take_text);
}

json_t *warn_of_new_table(const struct metadata *self, const struct meta_table *t, json_t *view)
{
    enum redis_name name = t->spec.partitions > 1 && redis_is_served(&self->view->state)
                               ? redis_name_of(self, t)
                               : NAME_ORDINARY;

    if (name == NAME_OF_CHANNELS) {
        warn(view,
             json_sprintf("PUBLISH and SUBSCRIBE need one partition in %s. If it is meant for "
                          "them, delete it, and create it with --partitions 1",
                          t->name));
    } else if (name == NAME_OF_DATABASE && t->spec.slots != SLOTS_ON) {
        warn(view, json_sprintf("no Redis command works in %s, which has several partitions and no "
                                "slots. If it is meant for Redis, delete it, and create it with "
                                "--partitions 1 or --slots on",
                                t->name));
    }
    return view;
}

static void warn_of_share(json_t *view, const struct meta_table *t, const char *limit,
                          const char *share)
{
    warn(view, json_sprintf("%s is divided evenly: each partition may then hold %s, and %s. All "
                            "items with the same %s are in one partition",
                            limit, share, t->spec.evicts ? "evicts the rest" : "refuses more",
                            t->spec.slots == SLOTS_ON ? "tag" : "partition key"));
}

void warn_of_room(const struct meta_state *s, const struct estimate *e, const char *job,
                  json_t *view)
{
    if (e->evicted_bytes != 0) {
        warn(view, json_sprintf("caches will evict about %" PRIu64
                                " MiB on a server, to make room for the second copy",
                                (e->evicted_bytes >> 20) + 1));
    }
    for (uint32_t slot = 0; slot < s->node_count; slot++) {
        const struct portion *p = &e->portions[slot];

        if (p->disk.is_known && p->disk_bytes > p->disk.free_bytes) {
            warn(view,
                 json_sprintf(
                     "server '%s' has %" PRIu64 " MiB of free disk, and may need %" PRIu64
                     " MiB. It then deletes older changes of all tables, and if that is not "
                     "enough, the %s fails",
                     s->nodes[slot].id, p->disk.free_bytes >> 20, (p->disk_bytes >> 20) + 1, job));
        }
    }
}

static void warn_of_group(const struct metadata *self, const struct meta_table *t,
                          enum table_need need, json_t *view)
{
    const char *group = traffic_undividable(self, t->id, need);

    if (group != NULL) {
        warn(view, json_sprintf("its %s partition is mostly the items with %s, which stay together",
                                need == TABLE_LARGE ? "largest" : "busiest", group));
    }
}

json_t *warn_of_split(const struct metadata *self, const struct meta_table *t,
                      const struct estimate *e, json_t *view)
{
    uint32_t partitions = e->partitions;
    char text[32];

    if (t->spec.max_bytes != 0) {
        warn_of_share(view, t, "max_bytes",
                      kvs_bytes_text((t->spec.max_bytes + partitions - 1) / partitions, text));
    }
    if (t->spec.max_items != 0) {
        (void)snprintf(text, sizeof text, "%" PRIu64,
                       (t->spec.max_items + partitions - 1) / partitions);
        warn_of_share(view, t, "max_items", text);
    }
    warn_of_room(&self->view->state, e, "split", view);
    warn_of_group(self, t, TABLE_LARGE, view);
    warn_of_group(self, t, TABLE_BUSY, view);
    return view;
}
