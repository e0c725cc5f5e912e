/* SPDX-License-Identifier: MIT
 *
 * Figures that storage servers report with their heartbeats, for the last five minutes. Only the
 * leader receives them; a new leader starts over.
 *
 *   "stats": {"version","configuration","clock_ms","echo" (see ../../clocks.h),
 *             "items","bytes","memory_bytes","memory_limit_bytes","full_partitions","behind",
 *             "reads_per_second","writes_per_second",
 *             "read_p50_us","read_p99_us","write_p50_us","write_p99_us","sync_us",
 *             "cut_from":[ids of the servers that do not answer its fetches],
 *             "slow":[ids of the followers that it waits long for],"wait_us","ping_us",
 *             "trips":{zone: the round trip to it in microseconds},
 *             "crowded":[ids of the tables that are near their max_items or max_bytes],
 *             "large","busy":[ids of the tables that need more partitions for that reason],
 *             "large_groups","busy_groups":[[id of such a table, what most of that is about]..],
 *             "redis_prefix" (the table_prefix of its Redis transport),
 *             "checkup","calls":[[table id, procedure_mark]..] (see checkups.h),
 *             "rewritten":[ids of the tables that need split_above_bytes],
 *             "loose":[table id * 2^32 + KiB that leaves would save in what one loop leads],
 *             "held":[[table id, id of the table that decides, its partition, for a minute]..],
 *             "derived_bytes" (of memory_bytes: search indexes, which give way),
 *             "diverged":[streams in which it keeps committed records that the leader lacks]} */
#include <stdio.h>

#include "metadata.h"

#define POINT_MS     5000u
#define POINT_COUNT  60u
#define DIVERGED_MAX 16u /* further streams are named when these are resolved */
#define NAMED_MAX    16u /* tables, for each reason */

static const struct kvs_mem_tag TAG = {"metadata.traffic"};

/* The names in heartbeats and in responses. Figures from FIGURE_POINT on are kept over time. */
static const struct {
    const char *told, *shown;
    double scale; /* 0: shown as an integer */
} FIGURES[] = {
    {"items", "items", 0},
    {"bytes", "bytes", 0},
    {"memory_limit_bytes", "memory_limit_bytes", 0},
    {"full_partitions", "full_partitions", 0},
    {"evictable_bytes", "evictable_bytes", 0},
    {"memory_bytes", "memory_bytes", 0},
    {"behind", "lag", 0},
    {"reads_per_second", "reads_per_second", 0},
    {"writes_per_second", "writes_per_second", 0},
    {"read_p50_us", "read_p50_ms", 1e-3},
    {"read_p99_us", "read_p99_ms", 1e-3},
    {"write_p50_us", "write_p50_ms", 1e-3},
    {"write_p99_us", "write_p99_ms", 1e-3},
    {"sync_us", "sync_ms", 1e-3},
};

#define FIGURE_COUNT     KVS_ARRAY_COUNT(FIGURES)
#define FIGURE_LIMIT     2u
#define FIGURE_FULL      3u
#define FIGURE_EVICTABLE 4u
#define FIGURE_POINT     5u /* memory_bytes */
#define FIGURE_LAG       6u
#define FIGURE_READS     7u /* followed by the writes */
#define FIGURE_SYNC      13u

/* Each server keeps the history of its metrics on its own disk. The metadata servers also keep
 * these sums, so that charts of the cluster still include a server that was lost. */
static const struct kvs_metric SUMS[] = {
    KVS_METRIC("kvs_metadata_reads_per_second", GAUGE, "",
               "Reads per second from all storage servers; 0 unless this server is the leader.",
               "If this is much lower than what clients send, their requests fail or wait."),
    KVS_METRIC("kvs_metadata_writes_per_second", GAUGE, "",
               "Writes per second to all storage servers; 0 unless this server is the leader.",
               "If this is much lower than what clients send, their requests fail or wait."),
};

static const char *const NEEDS[TABLE_NEEDS] = {[TABLE_CROWDED] = "crowded",
                                               [TABLE_LARGE] = "large",
                                               [TABLE_BUSY] = "busy",
                                               [TABLE_REWRITTEN] = "rewritten"};

struct point {
    uint64_t at_ms;
    uint64_t value[FIGURE_COUNT - FIGURE_POINT];
};

struct traffic {
    /* Version of the program, and version of the configuration from the config server. */
    char version[32], configuration[64];
    uint64_t value[FIGURE_COUNT], derived_bytes;
    struct point points[POINT_COUNT]; /* a ring */
    uint32_t next, count;
    uint64_t diverged[DIVERGED_MAX], named[TABLE_NEEDS][NAMED_MAX], loose[NAMED_MAX];
    struct links links;
    json_t *held, *trips;
    struct group {
        uint64_t table_id;
        char label[64];
    } large_groups[NAMED_MAX], busy_groups[NAMED_MAX];
    char redis_prefix[KVS_TABLE_NAME_SIZE_MAX + 1];
    uint32_t knows_plugins; /* it has sent a checkup, and so has found its prefix */
};

static void take_text(const json_t *stats, const char *name, char *to, size_t size)
{
    const char *text = json_string_value(json_object_get(stats, name));

    (void)snprintf(to, size, "%s", text == NULL ? "" : text);
}

static void take_slots(const struct meta_state *s, const json_t *ids, struct slots *to)
{
    to->count = 0;
    for (size_t i = 0; i < json_array_size(ids) && to->count < KVS_ARRAY_COUNT(to->at); i++) {
        const char *id = json_string_value(json_array_get(ids, i));
        uint32_t slot;

        if (id != NULL && state_node(s, id, &slot) != NULL) {
            to->at[to->count++] = (uint16_t)slot;
        }
    }
}

static void take_ids(const json_t *ids, uint64_t *to, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        to[i] = (uint64_t)json_integer_value(json_array_get(ids, i));
    }
}

static void take_groups(const json_t *list, struct group *to)
{
    for (size_t i = 0; i < NAMED_MAX; i++) {
        const char *label = json_string_value(json_array_get(json_array_get(list, i), 1));

        take_ids(json_array_get(list, i), &to[i].table_id, 1);
        (void)snprintf(to[i].label, sizeof to[i].label, "%s", label == NULL ? "" : label);
    }
}

void traffic_take(struct metadata *self, uint32_t slot, const json_t *stats)
{
    struct traffic *t = self->traffic[slot];
    uint64_t now = kvs_now_ms(self->host);
    struct point *last;

    if (!json_is_object(stats)) {
        return;
    }
    if (t == NULL) {
        t = self->traffic[slot] = kvs_calloc(self->host, &TAG, sizeof *t);
    }
    if (t == NULL) {
        return; /* the figures are not essential */
    }
    take_text(stats, "version", t->version, sizeof t->version);
    take_text(stats, "configuration", t->configuration, sizeof t->configuration);
    for (size_t i = 0; i < FIGURE_COUNT; i++) {
        json_int_t v = json_integer_value(json_object_get(stats, FIGURES[i].told));

        t->value[i] = v < 0 ? 0 : (uint64_t)v;
    }
    t->derived_bytes = (uint64_t)json_integer_value(json_object_get(stats, "derived_bytes"));
    take_slots(&self->view->state, json_object_get(stats, "cut_from"), &t->links.cut_from);
    take_slots(&self->view->state, json_object_get(stats, "slow"), &t->links.slow);
    t->links.wait_us = (uint64_t)json_integer_value(json_object_get(stats, "wait_us"));
    t->links.ping_us = (uint64_t)json_integer_value(json_object_get(stats, "ping_us"));
    take_ids(json_object_get(stats, "diverged"), t->diverged, DIVERGED_MAX);
    take_ids(json_object_get(stats, "loose"), t->loose, NAMED_MAX);
    take_groups(json_object_get(stats, "large_groups"), t->large_groups);
    take_groups(json_object_get(stats, "busy_groups"), t->busy_groups);
    take_text(stats, "redis_prefix", t->redis_prefix, sizeof t->redis_prefix);
    json_decref(t->held);
    t->held = json_incref(json_object_get(stats, "held"));
    json_decref(t->trips);
    t->trips = json_incref(json_object_get(stats, "trips"));
    t->knows_plugins |= json_object_get(stats, "checkup") != NULL;
    for (size_t i = 0; i < TABLE_NEEDS; i++) {
        take_ids(json_object_get(stats, NEEDS[i]), t->named[i], NAMED_MAX);
    }
    last = &t->points[(t->next + POINT_COUNT - 1) % POINT_COUNT];
    if (t->count > 0 && now - last->at_ms < POINT_MS) {
        return;
    }
    t->points[t->next].at_ms = now;
    memcpy(t->points[t->next].value, t->value + FIGURE_POINT, sizeof t->points[0].value);
    t->next = (t->next + 1) % POINT_COUNT;
    t->count += t->count < POINT_COUNT;
}

static void show(json_t *o, size_t i, uint64_t value)
{
    (void)json_object_set_new(o, FIGURES[i].shown,
                              FIGURES[i].scale == 0 ? json_integer((json_int_t)value)
                                                    : json_real((double)value * FIGURES[i].scale));
}

static json_t *history(const struct traffic *t)
{
    json_t *list = json_array();

    for (uint32_t k = 0; k < t->count; k++) {
        const struct point *p = &t->points[(t->next + POINT_COUNT - t->count + k) % POINT_COUNT];
        json_t *o = json_pack("{s:I}", "at", (json_int_t)p->at_ms);

        for (size_t i = FIGURE_POINT; i < FIGURE_COUNT; i++) {
            show(o, i, p->value[i - FIGURE_POINT]);
        }
        (void)json_array_append_new(list, o);
    }
    return list;
}

void traffic_show(const struct metadata *self, uint32_t slot, json_t *o)
{
    const struct traffic *t = self->traffic[slot];

    if (t == NULL || !self->leading) {
        return;
    }
    (void)json_object_set_new(o, "version", json_string(t->version));
    (void)json_object_set_new(o, "configuration", json_string(t->configuration));
    for (size_t i = 0; i < FIGURE_COUNT; i++) {
        show(o, i, t->value[i]);
    }
    (void)json_object_set_new(o, "history", history(t));
}

const char *traffic_configuration(const struct metadata *self, uint32_t slot)
{
    const struct traffic *t = self->leading ? self->traffic[slot] : NULL;

    return t == NULL ? "" : t->configuration;
}

const char *traffic_redis_prefix(const struct metadata *self, uint32_t slot)
{
    const struct traffic *t = self->leading ? self->traffic[slot] : NULL;

    return t == NULL ? "" : t->redis_prefix;
}

int traffic_knows_plugins(const struct metadata *self, uint32_t slot)
{
    return self->traffic[slot] != NULL && self->traffic[slot]->knows_plugins;
}

struct node_memory traffic_memory(const struct metadata *self, uint32_t slot)
{
    const struct traffic *t = self->leading ? self->traffic[slot] : NULL;
    uint64_t used, needed;

    if (t == NULL || self->view->state.nodes[slot].state == NODE_FENCED) {
        return (struct node_memory){0};
    }
    used = t->value[FIGURE_POINT];
    needed = used > t->value[FIGURE_EVICTABLE] ? used - t->value[FIGURE_EVICTABLE] : 0;
    return (struct node_memory){used, t->value[FIGURE_LIMIT], needed,
                                needed > t->derived_bytes ? needed - t->derived_bytes : 0};
}

uint32_t traffic_memory_percent(const struct metadata *self, uint32_t slot)
{
    struct node_memory m = traffic_memory(self, slot);

    return m.limit == 0 ? 0 : (uint32_t)(m.needed * 100 / m.limit);
}

uint64_t traffic_full(const struct metadata *self, uint32_t slot)
{
    const struct traffic *t = self->leading ? self->traffic[slot] : NULL;

    return t == NULL ? 0 : t->value[FIGURE_FULL];
}

uint64_t traffic_lag(const struct metadata *self, uint32_t slot)
{
    const struct traffic *t = self->leading ? self->traffic[slot] : NULL;

    return t == NULL ? 0 : t->value[FIGURE_LAG];
}

uint64_t traffic_sync_us(const struct metadata *self, uint32_t slot)
{
    const struct traffic *t = self->leading ? self->traffic[slot] : NULL;

    return t == NULL ? 0 : t->value[FIGURE_SYNC];
}

uint64_t traffic_diverged(const struct metadata *self, uint32_t slot, uint32_t i)
{
    const struct traffic *t = self->traffic[slot];

    return t == NULL || i >= DIVERGED_MAX || !state_is_live(&self->view->state.nodes[slot])
               ? 0
               : t->diverged[i];
}

const char *traffic_undividable(const struct metadata *self, uint64_t table_id,
                                enum table_need need)
{
    const struct meta_state *s = &self->view->state;

    for (uint32_t slot = 0; self->leading && slot < s->node_count; slot++) {
        const struct traffic *t = state_is_live(&s->nodes[slot]) ? self->traffic[slot] : NULL;

        for (uint32_t i = 0; t != NULL && i < NAMED_MAX; i++) {
            const struct group *g = need == TABLE_LARGE ? &t->large_groups[i] : &t->busy_groups[i];

            if (g->table_id == table_id) {
                return g->label;
            }
        }
    }
    return NULL;
}

int traffic_names(const struct metadata *self, uint64_t table_id, enum table_need need)
{
    const struct meta_state *s = &self->view->state;

    for (uint32_t slot = 0; self->leading && slot < s->node_count; slot++) {
        const struct traffic *t = state_is_live(&s->nodes[slot]) ? self->traffic[slot] : NULL;

        for (uint32_t i = 0; t != NULL && i < NAMED_MAX && t->named[need][i] != 0; i++) {
            if (t->named[need][i] == table_id) {
                return 1;
            }
        }
    }
    return 0;
}

uint64_t traffic_loose_bytes(const struct metadata *self, uint64_t table_id)
{
    const struct meta_state *s = &self->view->state;
    uint64_t kib = 0;

    for (uint32_t slot = 0; self->leading && slot < s->node_count; slot++) {
        const struct traffic *t = state_is_live(&s->nodes[slot]) ? self->traffic[slot] : NULL;

        for (uint32_t i = 0; t != NULL && i < NAMED_MAX && t->loose[i] != 0; i++) {
            kib += t->loose[i] >> 32 == table_id ? t->loose[i] & UINT32_MAX : 0;
        }
    }
    return kib << 10;
}

const json_t *traffic_held(const struct metadata *self, uint32_t slot)
{
    const struct traffic *t = self->leading ? self->traffic[slot] : NULL;

    return t == NULL || !state_is_live(&self->view->state.nodes[slot]) ? NULL : t->held;
}

json_t *traffic_trips(const struct metadata *self, uint32_t slot)
{
    const struct traffic *t = self->leading ? self->traffic[slot] : NULL;

    return t == NULL || !state_is_live(&self->view->state.nodes[slot]) ? NULL : t->trips;
}

const struct links *traffic_links(const struct metadata *self, uint32_t slot)
{
    static const struct links NONE;

    return self->leading && self->traffic[slot] != NULL ? &self->traffic[slot]->links : &NONE;
}

void traffic_measure(struct metadata *self)
{
    const struct kvs_host *host = self->host;
    const struct view *v = self->leading ? self->view : NULL;

    for (size_t i = 0; i < KVS_ARRAY_COUNT(SUMS); i++) {
        uint64_t sum = 0;

        for (uint32_t slot = 0; v != NULL && slot < v->state.node_count; slot++) {
            uint32_t state = v->state.nodes[slot].state;

            if (self->traffic[slot] != NULL && (state == NODE_ACTIVE || state == NODE_DRAINING)) {
                sum += self->traffic[slot]->value[FIGURE_READS + i];
            }
        }
        if (self->traffic_metrics[i] == NULL) {
            self->traffic_metrics[i] = host->metric(host->ctx, &SUMS[i], "");
        }
        if (self->traffic_metrics[i] != NULL) {
            host->metric_set(host->ctx, self->traffic_metrics[i], (int64_t)sum);
        }
    }
}

void traffic_fini(struct metadata *self)
{
    for (uint32_t i = 0; i < META_NODE_MAX; i++) {
        json_decref(self->traffic[i] == NULL ? NULL : self->traffic[i]->held);
        json_decref(self->traffic[i] == NULL ? NULL : self->traffic[i]->trips);
        kvs_free(self->host, &TAG, self->traffic[i], sizeof *self->traffic[i]);
        self->traffic[i] = NULL;
    }
}
