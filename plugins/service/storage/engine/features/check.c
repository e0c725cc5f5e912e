/* SPDX-License-Identifier: MIT
 *
 * Digests to compare replicas with each other, and checks that compare indexes with items. */
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "features/features_private.h"

#define DIGEST_BYTES (1u << 20) /* maximum bytes read in one step */

/* ---- digests --------------------------------------------------------------------------------- */

static uint64_t digest_of(const struct item *it, uint32_t epoch)
{
    uint64_t fields[3] = {item_offset(it), epoch, item_expires_at(it)};
    char room[KVS_KEY_SIZE_MAX];
    struct item_parts parts;

    item_parts(it, &parts, room);
    return XXH3_64bits_withSeed(item_name(it).ptr, item_name_len(it),
                                XXH3_64bits_withSeed(parts.value.ptr, item_value_len(it),
                                                     XXH3_64bits(fields, sizeof fields)));
}

struct digest {
    const struct partition *p;
    uint64_t sum, bytes;
};

static int digest_visit(void *arg, void *entry)
{
    struct digest *d = arg;
    const struct item *it = version_visible(&d->p->items, entry, READ_COMMITTED);

    if (it != NULL) {
        d->sum += digest_of(it, item_stored_version(&d->p->items, it).epoch);
        d->bytes += item_size(it);
    }
    return 0;
}

uint64_t partition_digest(struct partition *p)
{
    struct digest d = {.p = p};

    (void)p->conf.index->each(p->items.index, digest_visit, &d);
    return d.sum;
}

static enum walk_next digest_some(void *digest, struct item *newest)
{
    const struct digest *d = digest;

    (void)digest_visit(digest, newest);
    return d->bytes < DIGEST_BYTES ? WALK_ON : WALK_REST;
}

int partition_digest_step(struct partition *p, struct digest_walk *walk, uint32_t max)
{
    struct digest d = {.p = p};
    int rc;

    if (!walk->begun) {
        walk->begun = 1;
        walk->hw = p->items.hw;
    }
    if (walk->hw != p->items.hw) {
        return KVS_ECONFLICT;
    }
    if (p->conf.index->seek == NULL) { /* a scan could count an item twice */
        walk->sum = partition_digest(p);
        return 0;
    }
    rc = item_walk_step(&p->items, &walk->items, max, digest_some, &d);
    walk->sum += d.sum;
    return rc < 0 ? rc : rc == 0;
}

uint64_t partition_item_digest(const struct partition *p, const struct item_view *item)
{
    return digest_of(item->item, item_stored_version(&p->items, item->item).epoch);
}

/* ---- indexes --------------------------------------------------------------------------------- */

struct verify {
    struct partition *p;
    struct secondary *s; /* the index being checked */
    uint64_t expected, found, unbacked;
};

static int verify_key(void *arg, struct secondary *s, struct kvs_slice encoded)
{
    struct verify *v = arg;

    (void)encoded;
    v->expected += s == v->s;
    return 0;
}

static int verify_item(void *arg, void *entry)
{
    struct verify *v = arg;

    for (struct item *it = entry; it != NULL; it = version_older(&v->p->items, it)) {
        (void)secondaries_each(&v->p->items, it, verify_key, v);
    }
    return 0;
}

/* Checks an entry of the index: the item must have a version with this value. */
static int verify_entry(void *arg, void *entry)
{
    struct verify *v = arg;
    const struct entry *e = entry;
    struct kvs_slice key = entry_name(e);
    int has = 0, is_pointed_to = e->item == NULL;

    v->found += e->refs;
    for (struct item *it = v->p->conf.index->get(v->p->items.index, key); it != NULL;
         it = version_older(&v->p->items, it)) {
        has |= secondary_has(&v->p->items, it, v->s, entry_value(e));
        is_pointed_to |= e->item == it;
    }
    v->unbacked += !has || !is_pointed_to;
    return 0;
}

uint64_t partition_verify(struct partition *p)
{
    uint64_t wrong = 0;

    for (uint32_t i = 0; i < p->items.secondary_count; i++) {
        struct verify v = {.p = p, .s = p->items.secondaries[i]};

        if (v.s->state != BUILD_READY) {
            continue;
        }
        (void)p->conf.index->each(p->items.index, verify_item, &v);
        (void)p->conf.ordered->each(v.s->map, verify_entry, &v);
        wrong += v.unbacked + (v.found > v.expected ? v.found - v.expected : v.expected - v.found);
    }
    return wrong;
}

/* ---- checks while the partition is in use ---------------------------------------------------- */

struct missing {
    struct partition *p;
    const struct item *it;
    uint64_t count;
};

static int look_up(void *arg, struct secondary *s, struct kvs_slice encoded)
{
    struct missing *m = arg;

    m->count +=
        build_has(&m->p->items, s, m->it) && !secondary_finds(&m->p->items, s, m->it, encoded);
    return 0;
}

uint64_t partition_item_unindexed(struct partition *p, const struct item_view *item)
{
    struct missing m = {.p = p, .it = item->item};

    (void)secondaries_each(&p->items, item->item, look_up, &m);
    return m.count;
}

int partition_index_step(struct partition *p, struct index_walk *walk, uint32_t max)
{
    const struct kvs_index_ops *ops = p->conf.ordered;
    struct verify v = {.p = p};
    struct kvs_index_cursor c;
    const struct entry *last = NULL;

    if (walk->index >= p->items.secondary_count) {
        return 0;
    }
    v.s = p->items.secondaries[walk->index];
    ops->seek(v.s->map, kvs_buf_slice(&walk->after), KVS_INDEX_GT, &c);
    for (uint32_t n = 0; n < max && c.entry != NULL; n++) {
        last = c.entry;
        (void)verify_entry(&v, c.entry);
        ops->next(&c);
    }
    walk->unbacked += v.unbacked;
    kvs_buf_clear(&walk->after);
    if (c.entry != NULL && last != NULL) {
        kvs_buf_append(&walk->after, entry_position(last).ptr, last->len);
    } else {
        walk->index++;
    }
    return walk->after.failed ? KVS_ENOMEM : walk->index < p->items.secondary_count;
}
