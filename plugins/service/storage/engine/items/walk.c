/* SPDX-License-Identifier: MIT
 *
 * Walks through the items; see walk.h. */
#include "items/items.h"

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

uint64_t items_scan(const struct items *items, uint64_t at, void (*fn)(void *arg, void *entry),
                    void *arg)
{
    struct scan s = {fn, arg};

    if (items_have_scan(items)) {
        return items->conf->index->scan(items->index, at, fn, arg);
    }
    (void)items->conf->index->each(items->index, scan_visit, &s);
    return 0;
}

void item_walk_init(struct item_walk *w, const struct kvs_host *host)
{
    *w = (struct item_walk){0};
    kvs_buf_init(&w->name, host, &storage_other);
}

void item_walk_reset(struct item_walk *w)
{
    kvs_buf_fini(&w->name);
    w->scan = 0;
}

int item_walk_reserve(struct item_walk *w)
{
    if (kvs_buf_reserve(&w->name, NAME_SIZE_MAX) == NULL) {
        item_walk_reset(w);
        return KVS_ENOMEM;
    }
    return 0;
}

static int step_ordered(const struct items *items, struct item_walk *w, uint32_t max,
                        walk_fn *visit, void *arg)
{
    const struct kvs_index_ops *ops = items->conf->index;
    uint32_t size = w->prefetches ? prefetch_size(items) : 0;
    enum walk_next next = WALK_ON;
    const struct item *last = NULL;
    struct kvs_index_cursor at, ahead;

    ops->seek(items->index, kvs_buf_slice(&w->name), KVS_INDEX_GT, &at);
    ahead = at;
    for (uint32_t n = 0; n < max && at.entry != NULL && next == WALK_ON; n++) {
        if (w->prefetches && ahead.entry != NULL) {
            ops->next(&ahead);
            item_prefetch(ahead.entry, size);
        }
        next = visit(arg, at.entry);
        if (next != WALK_RETRY) {
            last = at.entry;
            ops->next(&at);
        }
    }
    if (last != NULL) {
        kvs_buf_clear(&w->name);
        kvs_buf_append(&w->name, item_name(last).ptr, item_name(last).len);
    }
    if (at.entry == NULL) {
        return 1;
    }
    return w->name.failed ? KVS_ENOMEM : 0;
}

struct visitor {
    walk_fn *visit;
    void *arg;
    enum walk_next next; /* the strongest of its results */
};

static void visitor_call(void *visitor, void *entry)
{
    struct visitor *v = visitor;
    enum walk_next next = v->visit(v->arg, entry);

    v->next = next > v->next ? next : v->next;
}

static int step_hashed(const struct items *items, struct item_walk *w, uint32_t max,
                       struct visitor *v)
{
    for (uint32_t n = 0; n < max && v->next == WALK_ON; n++) {
        uint64_t scan = items_scan(items, w->scan, visitor_call, v);

        if (v->next == WALK_RETRY) {
            return 0;
        }
        w->scan = scan;
        if (scan == 0) {
            return 1;
        }
    }
    return 0;
}

int item_walk_step(const struct items *items, struct item_walk *w, uint32_t max, walk_fn *visit,
                   void *arg)
{
    if (items->conf->index->seek != NULL) {
        return step_ordered(items, w, max, visit, arg);
    }
    return step_hashed(items, w, max, &(struct visitor){visit, arg, WALK_ON});
}
