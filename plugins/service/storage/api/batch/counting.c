/* SPDX-License-Identifier: MIT
 *
 * Tells the host which tables and items a batch or a transaction uses; see batch.h. */
#include "api/batch/batch.h"
#include "node/usage.h"

static void operation_describe(const void *batch, uint32_t index, struct kvs_slice *ret_table,
                               struct kvs_slice *ret_key)
{
    const struct operation *o = &((const struct batch_request *)batch)->ops[index];

    if (o->table != NULL) {
        *ret_table = o->table->name;
    }
    if (o->wrong == NULL && !o->is_query) {
        *ret_key = o->op.key;
    }
}

void batch_count_items(const struct batch_request *b)
{
    const struct kvs_items items = {sizeof items, b->count, b, operation_describe};

    kvs_count_items(b->svc->host, b->req, &items);
}

void batch_count_tables(const struct batch_request *b)
{
    if (KVS_HAS(b->req, further_usage)) {
        b->req->further_usage = NULL; /* the request may have begun again */
    }
    for (const struct named_table *n = b->tables; n != NULL; n = n->next) {
        const struct table *t = map_table_by_name(loop_here(b->svc)->map, n->name);

        if (n == b->tables) {
            usage_charge(b->req, t);
        } else {
            usage_charge_further(b->req, t);
        }
    }
}
