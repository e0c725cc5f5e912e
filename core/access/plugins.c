/* SPDX-License-Identifier: MIT
 *
 * The instances of the kind `access`, in the order of the settings; see access.h. */
#include "access/access.h"

static struct kvs__guard guards[KVS__GUARD_MAX];
static uint32_t guard_count;

void kvs__guards_add(const char *name, const struct kvs_access_ops *ops, void *self)
{
    struct kvs__guard *g = &guards[guard_count++];

    *g = (struct kvs__guard){.name = name, .self = self};
    memcpy(&g->ops, ops, ops->size < sizeof g->ops ? ops->size : sizeof g->ops);
    kvs__trail_review();
}

void kvs__guards_fini(void)
{
    guard_count = 0;
    kvs__identities_fini();
    kvs__trail_review();
}

struct kvs__guard *kvs__guard(uint32_t i)
{
    return i < guard_count ? &guards[i] : NULL;
}
