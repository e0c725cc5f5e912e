/* SPDX-License-Identifier: MIT
 *
 * The cluster map: lookups and memory; see map.h. */
#include "map.h"
#include "kvs/hashing.h"
#include "redis_slots.h"

#include <stdlib.h>

#include "service.h"

struct table *map_table_by_id(const struct map *m, uint32_t id)
{
    uint32_t low = 0, high = m->table_count;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;

        if (m->by_id[middle]->id == id) {
            return m->by_id[middle];
        }
        if (m->by_id[middle]->id < id) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return NULL;
}

struct table *map_table_by_name(const struct map *m, struct kvs_slice name)
{
    uint32_t low = 0, high = m->table_count;

    while (low < high) {
        uint32_t middle = (low + high) / 2;
        int c = kvs_slice_cmp(kvs_slice_str(m->tables[middle]->name), name);

        if (c == 0) {
            return m->tables[middle] != m->successor && !m->tables[middle]->limits.is_copy
                       ? m->tables[middle]
                       : NULL;
        }
        if (c < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return NULL;
}

int map_has_session(const struct map *m, uint64_t node_epoch)
{
    return m->me >= 0 && node_epoch != 0 && m->nodes[m->me].node_epoch == node_epoch;
}

static int is_among(const int16_t *nodes, uint8_t count, int node)
{
    for (uint8_t i = 0; i < count; i++) {
        if (nodes[i] == node) {
            return 1;
        }
    }
    return 0;
}

int placement_has(const struct placement *p, int node)
{
    return is_among(p->replicas, p->replica_count, node);
}

int placement_is_in_sync(const struct placement *p, int node)
{
    return is_among(p->isr, p->isr_count, node);
}

int placement_is_eligible(const struct placement *p, int node)
{
    return placement_is_in_sync(p, node) || is_among(p->elr, p->elr_count, node);
}

int placement_was_eligible(const struct placement *p, int node)
{
    return placement_is_eligible(p, node) || is_among(p->last_known, p->last_known_count, node);
}

int placement_is_kept(const struct placement *p, int node)
{
    return is_among(p->kept, p->kept_count, node);
}

char *map_text_copy(struct storage *s, const char *text)
{
    char *copy = text == NULL ? NULL : kvs_alloc(s->host, &storage_service, strlen(text) + 1);

    return copy == NULL ? NULL : memcpy(copy, text, strlen(text) + 1);
}

char *map_text_of(struct storage *s, const json_t *value, size_t flags)
{
    char *text = json_dumps(value, JSON_COMPACT | flags), *copy = map_text_copy(s, text);

    free(text);
    return copy;
}

static void map_text_free(struct storage *s, char *take_text)
{
    kvs_free(s->host, &storage_service, take_text, take_text == NULL ? 0 : strlen(take_text) + 1);
}

void table_free(struct storage *s, struct table *t)
{
    const struct kvs_host *host = s->host;

    if (t == NULL) {
        return;
    }
    map_text_free(s, t->definition);
    map_text_free(s, t->check);
    map_text_free(s, t->former_check);
    kvs_free(host, &storage_service, t->parts, t->partition_count * sizeof(struct part *));
    kvs_free(host, &storage_service, t->secondaries,
             (t->secondary_count + 1) * sizeof *t->secondaries);
    kvs_free(host, &storage_service, t->placements, t->partition_count * sizeof *t->placements);
    kvs_free(host, &storage_service, t, sizeof *t);
}

void map_free(struct storage *s, struct map *m)
{
    for (uint32_t i = 0; m->tables != NULL && i < m->table_count; i++) {
        table_free(s, m->tables[i]);
    }
    kvs_free(s->host, &storage_service, m->tables, (m->table_count + 1) * sizeof(struct table *));
    kvs_free(s->host, &storage_service, m->by_id, (m->table_count + 1) * sizeof(struct table *));
    kvs_free(s->host, &storage_service, m->nodes, (m->node_count + 1) * sizeof *m->nodes);
    map_text_free(s, m->head);
    kvs_free(s->host, &storage_service, m, sizeof *m);
}

void map_release(struct storage *s, struct map *m)
{
    if (m != NULL && atomic_fetch_sub_explicit(&m->refs, 1, memory_order_acq_rel) == 1) {
        map_free(s, m);
    }
}

uint32_t table_root(const struct table *t, uint32_t partition)
{
    return partition / table_fanout(t);
}

int keys_share_slot(struct kvs_slice a, struct kvs_slice b)
{
    return redis_item_partition(a, REDIS_SLOT_COUNT) == redis_item_partition(b, REDIS_SLOT_COUNT);
}

uint32_t table_partition(const struct table *t, struct kvs_slice key)
{
    return t->limits.slot_ranges > 1
               ? redis_item_partition(key, t->partition_count)
               : kvs_hash_bucket2(key, t->seed, t->root_count, t->partition_count);
}

struct table *map_table_of_lineage(const struct map *m, uint32_t first_id)
{
    struct table *t = map_table_by_id(m, first_id);

    for (uint32_t i = 0; t == NULL && i < m->table_count; i++) {
        t = m->tables[i]->first_id == first_id && m->tables[i] != m->successor ? m->tables[i]
                                                                               : NULL;
    }
    return t;
}

int table_has_had_id(const struct map *m, const struct table *t, uint64_t id)
{
    const struct table *owner;

    if (id < t->first_id || id > t->id) {
        return 0;
    }
    owner = map_table_of_lineage(m, (uint32_t)id);
    return owner == NULL || owner == t;
}

uint64_t table_named_until(const struct table *t, const char *name)
{
    for (uint32_t i = 0; i < FORMER_NAME_MAX && t->former_names[i].name[0] != '\0'; i++) {
        if (strcmp(t->former_names[i].name, name) == 0) {
            return t->former_names[i].until_ms;
        }
    }
    return 0;
}

int map_node_index(const struct map *m, const char *id)
{
    for (uint32_t i = 0; i < m->node_count; i++) {
        if (strcmp(m->nodes[i].id, id) == 0) {
            return (int)i;
        }
    }
    return -1;
}

uint64_t node_mark(const char *id)
{
    return kvs_hash64(kvs_slice_str(id), 0) | 1;
}

const char *node_way(const struct map_node *n, uint32_t tries)
{
    return tries % 2 == 0 || n->rest[0] == '\0' ? n->peer : n->rest;
}
