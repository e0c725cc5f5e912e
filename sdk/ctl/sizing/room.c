/* SPDX-License-Identifier: MIT
 *
 * See sizing.h. */
#include <stdlib.h>

#include "sizing/sizing.h"

#define PEEK_MS 5000u

void room_begin(struct room *r, struct ctl *ctl, size_t table_count_max)
{
    *r = (struct room){
        .ctl = ctl,
        .nodes = json_object_get(ctl_peek(ctl, NULL, "/v1/nodes", PEEK_MS), "nodes"),
        .demands = kvs_arena_calloc(&ctl->arena, (table_count_max + 1) * sizeof *r->demands)};
}

/* The dry run of an empty restore says where a new table would go. */
static const json_t *servers_ask(struct room *r, const char *table)
{
    struct ctl *ctl = r->ctl;
    json_t *body = json_pack("{s:{s:i, s:n}, s:O*}", "table", "partitions", 1, "replication_factor",
                             "planned", r->planned);
    char *text = json_dumps(body, JSON_COMPACT);
    const struct kvs_ask ask = {.verb = "POST",
                                .path = path_of(ctl, "/v1/tables/%s/restores?dry_run=true", table),
                                .body = kvs_slice_str(text),
                                .flags = KVS_ASK_REPEATABLE,
                                .timeout_ms = PEEK_MS};
    struct kvs_result *result = NULL;
    json_t *plan = kvs_ask_run(ctl->client, &ask, &result) == 0
                       ? json_loadb(result->body.ptr, result->body.len, 0, NULL)
                       : NULL;
    json_t *planned = json_object_get(plan, "servers"), *names = json_object(), *server;
    size_t i;

    json_array_foreach(planned, i, server)
    {
        const char *name = s_of(server, "name");

        if (u_of(server, "replicas") > u_of(find_in(r->planned, "name", name), "replicas")) {
            (void)json_object_set_new(names, name, json_true());
        }
    }
    r->planned = planned != NULL ? planned : r->planned;
    (void)json_array_append_new(ctl->documents, names);
    (void)json_array_append_new(ctl->documents, plan);
    kvs_result_free(result);
    free(text);
    json_decref(body);
    return names;
}

struct demand *room_demand(struct room *r, const char *table)
{
    struct demand *d = &r->demands[r->count++];
    struct ctl *ctl = r->ctl;
    const char *packing;

    d->table = textf(ctl, "%s", table);
    d->definition = ctl_peek(ctl, NULL, path_of(ctl, "/v1/tables/%s", table), PEEK_MS);
    if (d->definition != NULL) {
        d->partitions = json_object_get(
            ctl_peek(ctl, NULL, path_of(ctl, "/v1/tables/%s/partitions", table), PEEK_MS),
            "partitions");
    } else {
        d->servers = servers_ask(r, table);
    }
    r->cluster = r->cluster != NULL ? r->cluster : ctl_peek(ctl, NULL, "/v1/cluster", PEEK_MS);
    packing =
        d->definition != NULL ? s_of(d->definition, "packing") : s_of(r->cluster, "redis_packing");
    d->has_blocks = strcmp(packing, "none") != 0;
    d->has_leaves = strcmp(packing, "leaves") == 0;
    return d;
}

static int is_active(const json_t *node)
{
    return strcmp(s_of(node, "state"), "active") == 0;
}

/* What a server can take, and what it gets. */
struct share {
    double room_bytes, bytes;
};

static struct share share_of(const struct room *r, const json_t *node)
{
    struct share s = {(double)u_of(node, "memory_limit_bytes") -
                          (double)u_of(node, "memory_bytes") +
                          (double)u_of(node, "evictable_bytes"),
                      0};
    double limit = (double)u_of(node, "memory_limit_bytes"), held = 0, most;
    const json_t *partition;
    size_t i;

    for (const struct demand *d = r->demands; d < r->demands + r->count; d++) {
        s.bytes += has(d->servers, s_of(node, "id")) ? (double)demand_memory(d) : 0;
        json_array_foreach(d->partitions, i, partition)
        {
            const json_t *replica =
                find_in(json_object_get(partition, "replica_status"), "node", s_of(node, "id"));

            if (replica != NULL) {
                held += (double)u_of(replica, "memory_bytes");
                s.bytes += (double)demand_memory(d) / (double)json_array_size(d->partitions);
            }
        }
    }
    /* The figures of a server are those of its last heartbeat, and may be older than `held`. */
    most = r->keeps_keys ? limit - held : limit;
    s.room_bytes += r->keeps_keys ? 0 : held;
    s.room_bytes = limit == 0 ? (double)INT64_MAX : s.room_bytes < most ? s.room_bytes : most;
    s.room_bytes = s.room_bytes < 0 ? 0 : s.room_bytes;
    return s;
}

static const char *server_shortage(const struct room *r, double scale)
{
    struct ctl *ctl = r->ctl;
    const json_t *node;
    size_t i;

    json_array_foreach(r->nodes, i, node)
    {
        struct share s = share_of(r, node);

        if (is_active(node) && s.bytes * scale > s.room_bytes) {
            return textf(ctl,
                         "the keys need about %s on %s, where the memory_limit of %s leaves %s",
                         bytes_text(ctl, (uint64_t)s.bytes), shown(ctl, s_of(node, "id")),
                         bytes_text(ctl, u_of(node, "memory_limit_bytes")),
                         bytes_text(ctl, (uint64_t)s.room_bytes));
        }
    }
    return NULL;
}

static uint64_t bytes_used(const struct demand *d)
{
    uint64_t sum = 0;
    const json_t *p;
    size_t i;

    json_array_foreach(d->partitions, i, p)
    {
        sum +=
            u_of(find_in(json_object_get(p, "replica_status"), "node", s_of(p, "leader")), "bytes");
    }
    return sum;
}

const char *room_shortage(const struct room *r, double scale)
{
    for (const struct demand *d = r->demands; d < r->demands + r->count; d++) {
        uint64_t limit = u_of(d->definition, "max_bytes");
        uint64_t kept = r->keeps_keys ? bytes_used(d) : 0;

        if (limit != 0 && (double)d->bytes * scale + (double)kept > (double)limit) {
            return textf(r->ctl, "the keys need about %s in table %s, whose max_bytes is %s",
                         bytes_text(r->ctl, d->bytes + kept), d->table, bytes_text(r->ctl, limit));
        }
    }
    return server_shortage(r, scale);
}
