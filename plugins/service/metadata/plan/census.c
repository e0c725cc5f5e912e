/* SPDX-License-Identifier: MIT
 *
 * A state together with the sizes of its partitions; see plan.h. */
#include "plan.h"

static const struct kvs_mem_tag TAG = {"metadata.plans"};

int census_init(struct census *c, const struct meta_state *s)
{
    if (state_copy(s, &c->state) != 0) {
        return KVS_ENOMEM;
    }
    c->first = kvs_calloc(s->host, &TAG, (s->table_count + 1) * sizeof *c->first);
    if (c->first == NULL) {
        return KVS_ENOMEM;
    }
    for (uint32_t k = 0; k < s->table_count; k++) {
        c->first[k + 1] = c->first[k] + s->tables[k]->spec.partitions;
    }
    c->bytes = kvs_calloc(s->host, &TAG, (c->first[s->table_count] + 1) * sizeof *c->bytes);
    return c->bytes == NULL ? KVS_ENOMEM : 0;
}

void census_fini(struct census *c)
{
    const struct meta_state *s = &c->state;

    if (c->first != NULL) {
        kvs_free(s->host, &TAG, c->bytes, (c->first[s->table_count] + 1) * sizeof *c->bytes);
        kvs_free(s->host, &TAG, c->first, (s->table_count + 1) * sizeof *c->first);
    }
    state_fini(&c->state);
}

uint64_t *census_sizes(const struct census *c, uint64_t table_id, uint32_t *ret_count)
{
    for (uint32_t k = 0; k < c->state.table_count; k++) {
        if (c->state.tables[k]->id == table_id) {
            *ret_count = c->state.tables[k]->spec.partitions;
            return c->bytes + c->first[k];
        }
    }
    *ret_count = 0;
    return NULL;
}

static void needs_add(const struct census *c, const struct meta_state *s, uint64_t *needs)
{
    for (uint32_t k = 0; k < s->table_count; k++) {
        const struct meta_table *t = s->tables[k];
        uint32_t count;
        const uint64_t *sizes = census_sizes(c, t->id, &count);

        for (uint32_t i = 0; i < count && i < t->spec.partitions; i++) {
            for (uint8_t r = 0; r < t->partitions[i].replica_count; r++) {
                needs[t->partitions[i].replicas[r]] += census_need(t, sizes[i]);
            }
        }
    }
}

void census_needs(const struct census *c, const struct meta_state *s,
                  uint64_t ret_needs[META_NODE_MAX])
{
    memset(ret_needs, 0, META_NODE_MAX * sizeof *ret_needs);
    needs_add(c, &c->state, ret_needs);
    for (uint32_t i = 0; i < c->state.node_count; i++) {
        ret_needs[i] = c->needed[i] > ret_needs[i] ? c->needed[i] - ret_needs[i] : 0;
    }
    needs_add(c, s, ret_needs);
}
