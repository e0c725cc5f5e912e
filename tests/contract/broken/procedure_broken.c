/* SPDX-License-Identifier: MIT
 *
 * A procedure with a defect: it reports a refused write with 1 instead of a code. */
#include "kvs/procedure.h"

static int broken_run(void *self, struct kvs_txn *txn, struct kvs_slice input,
                      struct kvs_buf *output, struct kvs_error *err)
{
    (void)self;
    (void)output;
    (void)err;
    return txn->put(txn, &(struct kvs_txn_item){.key = input}, 0) != 0;
}

static int broken_init(const struct kvs_host *host, const void *conf, void **ret_self,
                       struct kvs_error *err)
{
    (void)conf;
    (void)err;
    *ret_self = (void *)(uintptr_t)host;
    return 0;
}

static void broken_fini(void *self)
{
    (void)self;
}

static const struct kvs_procedure_ops ops = {
    .size = sizeof ops, .content_type = "text/plain", .example = "key", .run = broken_run};

KVS_PLUGIN(.kind = KVS_KIND_PROCEDURE, .name = "broken", .version = "1",
           .summary = "returns no code", .ops = &ops, .init = broken_init, .fini = broken_fini);
