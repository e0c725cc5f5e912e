/* SPDX-License-Identifier: MIT
 *
 * Broken on purpose: its long poll waits on a timer of its own, so it notices neither that the
 * client leaves nor that the server stops. */
#include "kvs/service.h"

static void deaf_get(void *self, struct kvs_request *req);

#define METHOD_HANDLER deaf_get
#define METHOD_FLAGS   KVS_METHOD_LONG_POLL
#include "service_base.h"

static void on_time(void *arg)
{
    struct kvs_request *req = arg;

    base_get(req->service, req);
}

static void deaf_get(void *self, struct kvs_request *req)
{
    const struct base *base = self;

    (void)base->host->timer_start(base->host->ctx, 60000, 0, on_time, req); /* the defect */
}

KVS_PLUGIN(.kind = KVS_KIND_SERVICE, .name = "deaf", .version = "1", .summary = "waits it out",
           .ops = &ops, .init = base_init, .fini = base_fini);
