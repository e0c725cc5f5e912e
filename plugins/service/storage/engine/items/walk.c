/* SPDX-License-Identifier: MIT
 *
 * Walks through the items. */
#include "partition_private.h"

struct scan {
    void (*fn)(void *arg, void *entry);
    void *arg;
};

static int scan_visit(void *arg, void *entry)
{
    const struct scan *s = arg;

    s->fn(s->arg, entry);
    return 0;
}

uint64_t items_scan(const struct partition *p, uint64_t at, void (*fn)(void *arg, void *entry),
                    void *arg)
{
    struct scan s = {fn, arg};

    if (items_have_scan(p)) {
        return p->conf.index->scan(p->index, at, fn, arg);
    }
    (void)p->conf.index->each(p->index, scan_visit, &s);
    return 0;
}
