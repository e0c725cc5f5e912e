/* SPDX-License-Identifier: MIT
 *
 * The metric of the items that indexes leave out; see usage.h. Only an index that leaves some out
 * has a series. */
#include <stdio.h>

#include "node/usage.h"
#include "replica/replica.h"

static const struct kvs_metric METRIC = KVS_METRIC(
    "kvs_index_left_out_items", GAUGE, "",
    "Items in the replicas on this server that have a value which an index cannot hold, by table "
    "and index.",
    "Queries do not find them by that value. `kvsctl items query TABLE INDEX --left-out` lists "
    "them.");

void left_out_count(const struct loop *l, const struct table *t)
{
    struct usage_cell *c = &t->usage->cells[l->index];

    for (uint32_t i = 0; i < t->secondary_count; i++) {
        uint64_t sum = 0;

        for (uint32_t k = 0; k < t->partition_count; k++) {
            const struct part *part = loop_of(l->svc, t->id, k) == l->index ? t->parts[k] : NULL;

            if (part != NULL && !part->closed) {
                sum += partition_left_out(part->partition, t->secondaries[i].id);
            }
        }
        __atomic_store_n(&c->left_out[i], sum, __ATOMIC_RELAXED);
    }
}

static void series_end(struct storage *s, struct left_out_series *series)
{
    if (series->ref != NULL) {
        s->host->metric_free(s->host->ctx, series->ref);
        series->ref = NULL;
    }
}

void left_out_end(struct storage *s, struct usage *u)
{
    for (uint32_t i = 0; i < KVS_INDEX_COUNT_MAX; i++) {
        series_end(s, &u->left_out[i]);
        for (uint32_t k = 0; k < s->host->loop_count; k++) {
            __atomic_store_n(&u->cells[k].left_out[i], 0, __ATOMIC_RELAXED);
        }
    }
}

static void index_show(struct storage *s, const struct table *t, uint32_t i)
{
    struct left_out_series *series = &t->usage->left_out[i];
    char labels[2 * KVS_TABLE_NAME_SIZE_MAX + 32];
    uint64_t sum = 0;

    for (uint32_t k = 0; k < s->host->loop_count; k++) {
        sum += __atomic_load_n(&t->usage->cells[k].left_out[i], __ATOMIC_RELAXED);
    }
    if (sum == 0) {
        series_end(s, series);
        return;
    }
    if (series->ref == NULL) {
        (void)snprintf(labels, sizeof labels, "table=\"%s\",index=\"%s\"", t->name,
                       t->secondaries[i].name);
        series->ref = s->host->metric(s->host->ctx, &METRIC, labels);
        series->index_id = t->secondaries[i].id;
    }
    s->host->metric_set(s->host->ctx, series->ref, (int64_t)sum);
}

void left_out_show(struct storage *s, struct usage *u)
{
    const struct table *t = s->newest == NULL ? NULL : map_table_by_id(s->newest, u->table_id);

    if (t == NULL || t->usage != u) {
        return;
    }
    /* First for all indexes, because one that has moved would share its old series. */
    for (uint32_t i = 0; i < KVS_INDEX_COUNT_MAX; i++) {
        if (i >= t->secondary_count || u->left_out[i].index_id != t->secondaries[i].id) {
            series_end(s, &u->left_out[i]);
        }
    }
    for (uint32_t i = 0; i < t->secondary_count; i++) {
        index_show(s, t, i);
    }
}
