/* SPDX-License-Identifier: MIT
 *
 * What the map says about a table, for other plugins of this server. */
#include "api/api.h"
#include "redis_places.h"

static void roles_put(struct kvs_buf *b, const struct table *t, int node)
{
    int is_database = t != NULL && (t->partition_count == 1 || t->limits.slot_ranges > 0);
    uint32_t count = is_database ? t->partition_count : 0;

    kvs_buf_varint(b, count);
    for (uint32_t i = 0; i < count; i++) {
        const struct placement *pl = &t->placements[i];

        kvs_buf_u8(b, pl->leader == node        ? PLACE_LEADER
                      : placement_has(pl, node) ? PLACE_REPLICA
                                                : PLACE_NONE);
    }
}

/* See redis_places.h. It asks no other server, because clients need it most while one has
 * failed. */
void storage_places(void *self, struct kvs_request *req)
{
    struct storage *s = self;
    const struct map *m = map_routing(loop_here(s));
    struct kvs_buf b;

    kvs_buf_init(&b, s->host, &storage_service);
    for (uint32_t i = 0; m != NULL && i < m->node_count; i++) {
        const struct map_node *n = &m->nodes[i];

        if (n->active && n->redis[0] != '\0') {
            kvs_buf_sized(&b, kvs_slice_str(n->id));
            kvs_buf_sized(&b, kvs_slice_str(n->redis));
            roles_put(&b, map_table_by_name(m, kvs_arg(req, PLACES_TABLE)), (int)i);
        }
    }
    kvs_respond_buf(req, 200, "application/octet-stream", &b);
    kvs_complete(s->host, req);
}

void storage_databases(void *self, struct kvs_request *req)
{
    struct storage *s = self;
    struct kvs_slice prefix = kvs_arg(req, DATABASES_PREFIX);
    struct kvs_buf b;

    if (answer_without_map(s, req)) {
        return;
    }
    kvs_buf_init(&b, s->host, &storage_service);
    for (uint32_t i = 0; i < req->args[DATABASES_COUNT].u; i++) {
        char name[KVS_TABLE_NAME_SIZE_MAX + 12];
        const struct table *t;

        (void)snprintf(name, sizeof name, "%.*s%u", (int)prefix.len, prefix.ptr, i);
        t = map_table_by_name(map_routing(loop_here(s)), kvs_slice_str(name));
        kvs_buf_u64(&b, t == NULL ? 0 : t->naming);
    }
    kvs_respond_buf(req, 200, "application/octet-stream", &b);
    kvs_complete(s->host, req);
}

void storage_table(void *self, struct kvs_request *req)
{
    struct storage *s = self;
    struct kvs_slice name = kvs_arg(req, PLACES_TABLE);
    const struct table *t;

    if (answer_without_map(s, req)) {
        return;
    }
    t = map_table_by_name(map_routing(loop_here(s)), name);
    if (t == NULL) {
        kvs_refuse(req, 404, "table_not_found", "no such table: run `kvsctl tables create %.*s`",
                   (int)name.len, name.ptr);
    } else {
        kvs_respond(req, 200, "application/json",
                    kvs_slice_str(kvs_arena_xstrdup(&req->arena, kvs_slice_str(t->definition))));
    }
    kvs_complete(s->host, req);
}
