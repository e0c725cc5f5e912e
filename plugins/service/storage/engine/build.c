/* SPDX-License-Identifier: MIT
 *
 * Builds a secondary index for existing items, in steps between requests.
 *
 * One index is built at a time; the others wait and use no memory. While an index is built, every
 * new version is added to it when it is written, and the build adds the older ones. A version is in
 * the index if its flag ITEM_MARK equals the partition's mark. New versions get that mark. A build
 * starts by inverting the partition's mark, so that no version counts as marked. After an aborted
 * build, some versions are marked and others are not, so the next build first gives all of them the
 * same mark.
 *
 * An ordered table is read in the order of names. An unordered one is read by scanning its hash
 * table, which may visit an item twice. */
#include "partition_private.h"

static int is_marked(const struct partition *p, const struct item *it)
{
    return (it->flags & ITEM_MARK) == p->mark;
}

int build_has(const struct partition *p, const struct secondary *s, const struct item *it)
{
    return s->state == BUILD_READY || (s->state == BUILD_RUNNING && is_marked(p, it));
}

void build_forget(struct partition *p, const struct secondary *s)
{
    if (p->build.index == s) {
        p->build.index = NULL;
        p->build.uneven = 1;
    }
}

/* Adds all versions of an item that the index does not have yet. */
static void visit(void *arg, void *entry)
{
    struct partition *p = arg;
    struct build *b = &p->build;

    b->done += !b->evening;
    for (struct item *v = entry; v != NULL && b->rc == 0; v = version_older(p, v)) {
        if (!is_marked(p, v) && !b->evening) {
            b->rc = secondary_add(p, b->index, v);
        }
        if (b->rc == 0) {
            v->flags = (uint8_t)((v->flags & ~ITEM_MARK) | p->mark);
        }
    }
}

/* Reads the next `max` items. Returns 1 at the end. If out of memory, the next step tries the same
 * items again. */
static int walk_ordered(struct partition *p, uint32_t max)
{
    const struct kvs_index_ops *ops = p->conf.index;
    struct kvs_index_cursor c;
    struct kvs_slice name;

    ops->seek(p->index, kvs_buf_slice(&p->build.name), KVS_INDEX_GT, &c);
    for (uint32_t n = 0; n < max && c.entry != NULL; n++) {
        visit(p, c.entry);
        if (p->build.rc != 0) {
            return 0;
        }
        name = item_name(c.entry);
        kvs_buf_clear(&p->build.name);
        kvs_buf_append(&p->build.name, name.ptr, name.len);
        ops->next(&c);
    }
    return c.entry == NULL;
}

static int walk_unordered(struct partition *p, uint32_t max)
{
    for (uint32_t n = 0; n < max; n++) {
        uint64_t next = items_scan(p, p->build.scan, visit, p);

        if (p->build.rc != 0) {
            return 0;
        }
        p->build.scan = next;
        if (next == 0) {
            return 1;
        }
    }
    return 0;
}

static void begin(struct partition *p, struct secondary *s)
{
    p->build.index = s;
    p->build.evening = p->build.uneven;
    p->build.uneven = 0;
    p->build.scan = p->build.done = 0;
    kvs_buf_clear(&p->build.name);
    if (!p->build.evening) {
        p->mark ^= ITEM_MARK;
        s->state = BUILD_RUNNING;
    }
}

static void end(struct partition *p)
{
    struct secondary *s = p->build.index;

    if (p->build.evening) {
        begin(p, s); /* all marks are equal, so the build itself can begin */
        return;
    }
    s->state = BUILD_READY;
    p->build.index = NULL;
    kvs_buf_fini(&p->build.name);
}

const char *partition_building(const struct partition *p, uint32_t i, uint64_t *ret_done)
{
    for (uint32_t k = 0; k < p->secondary_count; k++) {
        const struct secondary *s = p->secondaries[k];

        if (s->state == BUILD_READY || i-- > 0) {
            continue;
        }
        *ret_done = s->state != BUILD_RUNNING       ? 0
                    : p->build.done < p->item_count ? p->build.done
                                                    : p->item_count;
        return s->def.name;
    }
    return NULL;
}

void partition_secondary_defer(struct partition *p, uint32_t secondary_id)
{
    struct secondary *s = secondary_find(p, secondary_id);

    KVS_ASSERT(p->host, p->item_count == 0);
    if (s != NULL) {
        s->state = BUILD_WAITS;
    }
}

void partition_defer_like(struct partition *p, const struct partition *former)
{
    for (uint32_t i = 0; i < former->secondary_count; i++) {
        if (former->secondaries[i]->state != BUILD_READY) {
            partition_secondary_defer(p, former->secondaries[i]->def.id);
        }
    }
}

int partition_is_shedding(const struct partition *p)
{
    return p->dropped != NULL;
}

static int build_step(struct partition *p, uint32_t max)
{
    if (secondaries_shed(p, max)) {
        return 1;
    }
    if (!partition_readable(p)) {
        /* Wait until the log has reached the newest version in the snapshot. Until then, replayed
         * records replace items, which would have to be indexed again. */
        return 0;
    }
    for (uint32_t i = 0; p->build.index == NULL && i < p->secondary_count; i++) {
        if (p->secondaries[i]->state == BUILD_WAITS) {
            begin(p, p->secondaries[i]);
        }
    }
    if (p->build.index == NULL) {
        return 0;
    }
    p->build.rc = 0;
    if (p->conf.index->seek != NULL ? walk_ordered(p, max) : walk_unordered(p, max)) {
        end(p);
    }
    return 1;
}

int partition_build_step(struct partition *p, uint32_t max)
{
    int has_worked = build_step(p, max);

    if (has_worked) {
        partition_post(p);
    }
    return has_worked;
}
