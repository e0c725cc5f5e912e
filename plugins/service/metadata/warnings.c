/* SPDX-License-Identifier: MIT
 *
 * What a request for a table allows, but its sender may not expect. The response has it in
 * `warnings`, and tools only print that. Everything runs on loop 0. */
#include <inttypes.h>
#include <stdio.h>

#include "metadata.h"

#define REDIS_PREFIX "redis-" /* a transport with another table_prefix has to be asked itself */

static int has_redis_endpoint(const struct meta_endpoint *list, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (strncmp(list[i].url, "redis", strlen("redis")) == 0) {
            return 1;
        }
    }
    return 0;
}

static int redis_is_served(const struct meta_state *s)
{
    int is_served = 0;

    for (uint32_t i = 0; i < s->node_count; i++) {
        is_served |= s->nodes[i].state != NODE_REMOVED &&
                     has_redis_endpoint(s->nodes[i].endpoints, s->nodes[i].endpoint_count);
    }
    return is_served;
}

enum redis_name redis_name_of(const struct meta_table *t)
{
    const char *rest = t->name + strlen(REDIS_PREFIX);

    if (strncmp(t->name, REDIS_PREFIX, strlen(REDIS_PREFIX)) != 0) {
        return NAME_ORDINARY;
    }
    return strcmp(rest, "channels") == 0              ? NAME_OF_CHANNELS
           : rest[strspn(rest, "0123456789")] == '\0' ? NAME_OF_DATABASE
                                                      : NAME_ORDINARY;
}

int table_is_of_channels(const struct meta_state *s, const struct meta_table *t)
{
    return t->spec.partitions == 1 && redis_name_of(t) == NAME_OF_CHANNELS && redis_is_served(s);
}

static void warn(json_t *view, json_t *take_text)
{
    if (view != NULL && json_object_get(view, "warnings") == NULL) {
        (void)json_object_set_new(view, "warnings", json_array());
    }
    (void)json_array_append_new(json_object_get(view, "warnings"), take_text);
}

json_t *warn_of_new_table(const struct meta_state *s, const struct meta_table *t, json_t *view)
{
    enum redis_name name =
        t->spec.partitions > 1 && redis_is_served(s) ? redis_name_of(t) : NAME_ORDINARY;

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

json_t *warn_of_split(const struct meta_table *t, uint32_t partitions, uint64_t evicted_bytes,
                      json_t *view)
{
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
    if (evicted_bytes != 0) {
        warn(view, json_sprintf("caches will evict about %" PRIu64
                                " MiB on a server, to make room for the second copy",
                                (evicted_bytes >> 20) + 1));
    }
    return view;
}
