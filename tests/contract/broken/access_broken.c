/* SPDX-License-Identifier: MIT
 *
 * Defect: it wants events, but does not say which. */
#include "kvs/access.h"

static void broken_audit(void *self, const struct kvs_audit_event *event)
{
    (void)self;
    (void)event;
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

static const struct kvs_access_ops OPS = {.size = sizeof OPS, .audit = broken_audit};

KVS_PLUGIN(.kind = KVS_KIND_ACCESS, .name = "broken", .version = "1", .summary = "has a defect",
           .ops = &OPS, .init = broken_init, .fini = broken_fini);
