/* SPDX-License-Identifier: MIT
 *
 * Counts the items of a range without visiting each; see partition_count_range in partition.h.
 *
 * An ordered index knows the rank of each position, so the number of entries in a range is a
 * difference. That includes entries which a reader does not see, and may lack some that it sees.
 * All of those belong to items that have a version in the pending ring, or have expired. Such items
 * are few, and are looked at one by one. */
#include <stdlib.h>

#include "operations/operations.h"

/* With more work than this, in bytes of values, a cursor counts in several rounds of the loop. */
#define WORK_MAX         (256u << 10)
#define WORK_PER_VERSION 128u

struct counting {
    struct partition_cursor reader;
    const struct secondary *index; /* NULL: the primary one */
    struct kvs_index_map *map;
    struct kvs_slice low, high; /* as in cursor_range, of what is left to count */
    struct kvs_slice name;      /* of the item that is being looked at */
    struct kvs_buf entries;     /* pointers to its entries in the range */
    uint64_t count, work;
};

static int is_in_range(const struct counting *k, struct kvs_slice position)
{
    return kvs_slice_cmp(position, k->low) >= 0 &&
           (k->high.ptr == NULL || kvs_slice_cmp(position, k->high) < 0);
}

static int entry_collect(void *counting, struct secondary *s, struct kvs_slice encoded)
{
    struct counting *k = counting;
    void *e = s == k->index ? secondary_entry(&k->reader.p->items, s, k->name, encoded) : NULL;

    if (e != NULL && is_in_range(k, entry_position(e))) {
        kvs_buf_append(&k->entries, (const void *)&e, sizeof e);
    }
    return 0;
}

static int addresses_compare(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(void *));
}

/* Takes back the entries of an item that the reader does not see. */
static void entries_correct(struct counting *k, struct item *newest)
{
    struct partition *p = k->reader.p;
    void **entries;
    size_t n;

    k->name = item_name(newest);
    kvs_buf_clear(&k->entries);
    for (struct item *v = newest; v != NULL && k->work <= WORK_MAX;
         v = version_older(&p->items, v)) {
        k->work += WORK_PER_VERSION + item_value_len(v);
        (void)secondaries_each(&p->items, v, entry_collect, k);
    }
    entries = (void **)(void *)k->entries.ptr;
    n = k->entries.len / sizeof *entries;
    if (n > 1) {
        qsort((void *)entries, n, sizeof *entries, addresses_compare);
    }
    for (size_t i = 0; i < n; i++) {
        if (i == 0 || entries[i] != entries[i - 1]) {
            k->count -= cursor_version(&k->reader, entries[i]) == NULL;
            k->work += k->reader.undecided ? WORK_MAX : 0;
        }
    }
}

static void item_correct(struct counting *k, struct item *newest)
{
    k->work += WORK_PER_VERSION;
    if (k->index != NULL) {
        entries_correct(k, newest);
    } else if (is_in_range(k, item_name(newest))) {
        k->count += cursor_version(&k->reader, newest) != NULL;
        k->count -= (newest->flags & ITEM_TOMBSTONE) == 0;
        k->work += k->reader.undecided ? WORK_MAX : 0;
    }
}

/* Returns 0 if that is too much work. */
static int count_correct(struct counting *k)
{
    struct partition *p = k->reader.p;
    struct kvs_index_cursor at = {0};

    for (uint64_t offset = p->items.purged; offset < p->items.leo && k->work <= WORK_MAX;
         offset++) {
        struct item *it = pending_at(&p->items, offset)->item;

        k->work += 8;
        if (it != NULL && (it->flags & ITEM_SUPERSEDED) == 0) {
            item_correct(k, it);
        }
    }
    if (p->items.expiry != NULL && expiry_first(&p->items) != NULL) {
        p->conf.ordered->seek(p->items.expiry, kvs_slice(NULL, 0), KVS_INDEX_GE, &at);
    }
    while (at.entry != NULL && item_expired(at.entry, k->reader.now_ms) && k->work <= WORK_MAX) {
        if (item_offset(at.entry) < p->items.purged) {
            item_correct(k, at.entry);
        }
        p->conf.ordered->next(&at);
    }
    return k->work <= WORK_MAX && !k->entries.failed && !p->items.expiry_dirty;
}

/* Whether the ranks count each item of the range once. */
static int is_ranked(const struct counting *k, const struct cursor_range *range)
{
    const struct partition *p = k->reader.p;
    struct kvs_index_cursor first, last;

    if (k->index == NULL) { /* its ranks leave out the items that have a partition key */
        return p->conf.ordered != NULL &&
               (p->items.twin == NULL || p->conf.ordered->count(p->items.twin) == 0);
    }
    if (!k->index->has_had_several) {
        return 1;
    }
    k->reader.ops->seek(k->map, range->low, KVS_INDEX_GE, &first);
    k->reader.ops->seek(k->map, range->high, KVS_INDEX_LT, &last);
    return first.entry == NULL || last.entry == NULL ||
           kvs_slice_cmp(entry_value(first.entry), entry_value(last.entry)) >= 0;
}

static struct kvs_slice successor(struct kvs_slice position, char room[KVS_INDEX_MAP_KEY_MAX + 1])
{
    memcpy(room, position.ptr, position.len);
    room[position.len] = '\0';
    return kvs_slice(room, position.len + 1);
}

static void ranks_subtract(struct counting *k, struct range_count *t)
{
    const struct kvs_index_ops *ops = k->reader.ops;
    uint64_t first = k->low.len == 0 ? 0 : ops->rank(k->map, k->low), end;
    struct kvs_index_cursor at;

    if (k->high.ptr != NULL) {
        end = k->high.len == 0 ? 0 : ops->rank(k->map, k->high);
    } else {
        end = k->index != NULL ? ops->count(k->map) : k->reader.p->items.item_count;
    }
    k->count = end > first ? end - first : 0;
    t->cut = kvs_slice(NULL, 0);
    if (k->count > t->portion) {
        ops->seek_rank(k->map, first + t->portion - 1, &at);
        t->cut = position_in(k->reader.secondary, at.entry);
    }
}

int partition_count_range(struct partition *p, const struct cursor_range *range, uint32_t read,
                          uint64_t now_ms, struct range_count *t)
{
    char low[KVS_INDEX_MAP_KEY_MAX + 1], high[KVS_INDEX_MAP_KEY_MAX + 1];
    struct counting k = {.index = secondary_find(&p->items, range->secondary_id),
                         .map = p->items.index};
    int is_exact;

    KVS_ASSERT(p->host, (k.index != NULL) == (range->secondary_id != 0));
    cursor_begin(&k.reader, p, read, now_ms);
    if (k.index != NULL) {
        k.reader.secondary = range->secondary_id;
        k.reader.ops = p->conf.ordered;
        k.map = k.index->map;
    }
    if (k.reader.ops->rank == NULL || !is_ranked(&k, range)) {
        return 0;
    }
    k.low = range->after.ptr == NULL ? range->low
            : range->includes_after  ? range->after
                                     : successor(range->after, low);
    k.high = t->through.ptr == NULL ? range->high : successor(t->through, high);
    ranks_subtract(&k, t);
    kvs_buf_init(&k.entries, p->host, &storage_other);
    is_exact = count_correct(&k);
    kvs_buf_fini(&k.entries);
    t->count = k.count;
    return is_exact;
}
