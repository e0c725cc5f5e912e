/* SPDX-License-Identifier: MIT
 *
 * Finds the leader of a key, for the load tests of a dashboard with the option `cluster`;
 * see runs.h. */
#include <stdio.h>

#include "kvs/hashing.h"
#include "runs.h"

#define TIMEOUT_MS 10000u

static uint8_t name_of(struct leaders *s, const char *id)
{
    for (uint32_t i = 0; i < s->names; i++) {
        if (strcmp(s->name[i], id) == 0) {
            return (uint8_t)(i + 1);
        }
    }
    if (s->names == LEADER_NAMES || strlen(id) >= SERVER_ID_SIZE) {
        return 0;
    }
    (void)snprintf(s->name[s->names++], SERVER_ID_SIZE, "%s", id);
    return (uint8_t)s->names;
}

static void on_leaders(struct ask *a, int rc)
{
    struct leaders *s = KVS_CONTAINER_OF(a, struct leaders, ask);
    json_t *root = rc != 0 || a->call.status != 200
                       ? NULL
                       : json_loadb(a->call.reply.ptr, a->call.reply.len, 0, NULL);
    const json_t *list = json_object_get(root, "partitions"), *o;
    size_t i, count = json_array_size(list);

    json_array_foreach(list, i, o)
    {
        const char *leader = json_string_value(json_object_get(o, "leader"));
        json_int_t id = json_integer_value(json_object_get(o, "id"));

        if (id >= 0 && id < KVS_PARTITION_COUNT_MAX) {
            __atomic_store_n(&s->of[id], leader == NULL ? 0 : name_of(s, leader), __ATOMIC_RELEASE);
        }
    }
    if (count > 0 && count <= KVS_PARTITION_COUNT_MAX && s->seed != 0 && s->roots != 0 &&
        count % s->roots == 0) {
        __atomic_store_n(&s->partitions, (uint32_t)count, __ATOMIC_RELEASE);
    }
    json_decref(root);
    s->asking = 0;
    s->done(s);
}

/* Handles the first response, which has the hash seed of the table. Later requests ask for the
 * leaders. */
static void on_table(struct ask *a, int rc)
{
    struct leaders *s = KVS_CONTAINER_OF(a, struct leaders, ask);
    json_t *root = rc != 0 || a->call.status != 200
                       ? NULL
                       : json_loadb(a->call.reply.ptr, a->call.reply.len, 0, NULL);
    const json_t *hash = json_object_get(root, "hash");
    const char *seed = json_string_value(json_object_get(hash, "seed"));
    const char *algorithm = json_string_value(json_object_get(hash, "algorithm"));

    if (seed != NULL && algorithm != NULL && strcmp(algorithm, KVS_HASH_ALGORITHM) == 0) {
        const json_t *roots = json_object_get(root, "roots");

        s->roots = (uint32_t)json_integer_value(
            roots != NULL ? roots : json_object_get(root, "partitions"));
        (void)kvs_u64_parse(kvs_slice_str(seed), &s->seed);
    }
    json_decref(root);
    s->asking = 0;
    s->done(s);
}

void leaders_look(struct leaders *s, const struct fill *f)
{
    if (!is_remote(f->run->d) || s->asking) {
        return;
    }
    ask_init(&s->ask, f->run->d, &f->run->user);
    (void)snprintf(s->method, sizeof s->method, "GET /v1/tables/%s%s", f->table,
                   s->seed == 0 ? "" : "/partitions");
    s->ask.call.method = s->method;
    s->ask.call.timeout_ms = TIMEOUT_MS;
    s->ask.done = s->seed == 0 ? on_table : on_leaders;
    s->asking = ask_send(&s->ask, NULL) == 0;
}

void leaders_choose(const struct leaders *s, struct ask *a, struct kvs_slice key)
{
    uint32_t count = __atomic_load_n(&s->partitions, __ATOMIC_ACQUIRE), leader = 0;

    if (count > 0) {
        leader = __atomic_load_n(&s->of[kvs_hash_bucket2(key, s->seed, s->roots, count)],
                                 __ATOMIC_ACQUIRE);
    }
    a->of = leader == 0 ? ASK_ITEMS : ASK_SERVER;
    a->server = leader == 0 ? NULL : s->name[leader - 1];
}
