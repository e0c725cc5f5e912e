/* SPDX-License-Identifier: MIT
 *
 * Walks the items of a partition in the order of their names or of a secondary index; see struct
 * partition_cursor in partition.h. */
#include "partition_private.h"

static void step(struct partition_cursor *c)
{
    const struct kvs_index_ops *ops = c->secondary != 0 ? c->p->conf.ordered : c->p->conf.index;

    if (c->descending) {
        ops->prev(&c->at);
    } else {
        ops->next(&c->at);
    }
}

static struct item *version_whole(const struct partition *p, struct item *v)
{
    while (v != NULL && item_pending(p, v) && item_offset(v) >= partition_whole_end(p)) {
        v = version_older(p, v);
    }
    return v;
}

/* The version of the current entry that the reader may see, or NULL. */
static const struct item *behind(struct partition_cursor *c)
{
    const struct entry *e = c->at.entry;
    struct item *newest = c->at.entry;
    const struct item *it;

    if (c->secondary != 0) {
        newest = c->p->conf.index->get(
            c->p->index, kvs_slice(e->key + e->prefix_len, (size_t)e->len - e->prefix_len));
    }
    it = version_visible(c->p, c->read == READ_WHOLE ? version_whole(c->p, newest) : newest,
                         c->read);
    if (it == NULL || item_expired(it, c->now_ms)) {
        c->undecided = c->read == READ_COMMITTED && version_undecided(c->p, newest, c->now_ms);
        return NULL;
    }
    if (c->secondary != 0 && item_offset(newest) >= c->p->purged &&
        !secondary_has(c->p, it, secondary_find(c->p, c->secondary),
                       kvs_slice(e->key, e->prefix_len))) {
        return NULL; /* the value belongs to another version of the item */
    }
    return it;
}

/* Whether the item was already shown at another entry of the range. */
static int is_repeated(const struct partition_cursor *c, const struct item *it)
{
    const struct entry *e = c->at.entry;

    if (c->secondary == 0 ||
        (!c->descending && kvs_slice_eq(kvs_slice(e->key, e->prefix_len), c->begin))) {
        return 0;
    }
    return secondary_has_earlier(c->p, it, secondary_find(c->p, c->secondary),
                                 kvs_slice(e->key, e->len), c->begin, c->descending);
}

static void stand_at(struct partition_cursor *c, const struct item *it)
{
    const struct entry *e = c->at.entry;

    c->valid = 1;
    if (it != NULL) {
        item_view_fill(c->p, it, &c->item, c->room);
        c->position = item_name(it);
    }
    if (c->secondary != 0) {
        c->position = kvs_slice(e->key, e->len);
        c->secondary_key = kvs_slice(e->key, e->prefix_len);
    }
}

static int is_past_end(const struct partition_cursor *c)
{
    const struct entry *e = c->at.entry;
    int order;

    if (c->end.ptr == NULL) {
        return 0;
    }
    order = kvs_slice_cmp(c->secondary != 0 ? kvs_slice(e->key, e->len) : item_name(c->at.entry),
                          c->end);
    return c->descending ? order < 0 : order >= 0;
}

/* Moves the cursor to the first entry that the reader may see, starting with the current one. */
static void settle(struct partition_cursor *c)
{
    c->valid = 0;
    c->rests = c->undecided = 0;
    for (uint32_t skipped = 0; c->at.entry != NULL && !is_past_end(c); skipped++) {
        const struct item *it = behind(c);

        if (it != NULL && !is_repeated(c, it)) {
            stand_at(c, it);
            return;
        }
        /* Finding a repetition has read the whole value, so the reader must count that work. */
        if (it != NULL || skipped == CURSOR_SKIP_MAX || c->undecided) {
            c->rests = 1;
            stand_at(c, c->secondary == 0 ? c->at.entry : NULL);
            return;
        }
        step(c);
    }
}

static void cursor_begin(struct partition_cursor *c, struct partition *p, uint32_t read,
                         uint64_t now_ms)
{
    memset(c, 0, offsetof(struct partition_cursor, room));
    c->p = p;
    c->read = read;
    c->now_ms = now_ms;
    p->reads++;
}

void partition_seek(struct partition *p, struct kvs_slice key, uint32_t read, uint64_t now_ms,
                    struct partition_cursor *ret_c)
{
    char room[NAME_SIZE_MAX];

    cursor_begin(ret_c, p, read, now_ms);
    p->conf.index->seek(p->index, name_from(key, room), KVS_INDEX_GE, &ret_c->at);
    settle(ret_c);
}

void partition_seek_after(struct partition *p, struct kvs_slice position, uint32_t read,
                          uint64_t now_ms, struct partition_cursor *ret_c)
{
    cursor_begin(ret_c, p, read, now_ms);
    p->conf.index->seek(p->index, position, KVS_INDEX_GT, &ret_c->at);
    settle(ret_c);
}

void partition_seek_range(struct partition *p, const struct cursor_range *range, uint32_t read,
                          uint64_t now_ms, struct partition_cursor *ret_c)
{
    const struct secondary *s = secondary_find(p, range->secondary_id);
    struct kvs_slice from = range->descending ? range->high : range->low;
    uint32_t mode = range->descending ? KVS_INDEX_LT : KVS_INDEX_GE;

    cursor_begin(ret_c, p, read, now_ms);
    if (range->secondary_id != 0 && s == NULL) {
        return;
    }
    if (range->high.ptr != NULL && range->high.len == 0) {
        return; /* to an index, an empty bound would mean that there is none */
    }
    if (range->after.ptr != NULL) {
        from = range->after;
        mode = range->descending ? KVS_INDEX_LT : KVS_INDEX_GT;
    }
    ret_c->secondary = range->secondary_id;
    ret_c->descending = range->descending;
    ret_c->begin = range->descending ? range->high : range->low;
    ret_c->end = range->descending ? range->low : range->high;
    if (range->secondary_id != 0) {
        p->conf.ordered->seek(s->map, from, mode, &ret_c->at);
    } else {
        p->conf.index->seek(p->index, from, mode, &ret_c->at);
    }
    settle(ret_c);
}

void partition_next(struct partition_cursor *c)
{
    if (c->valid) {
        step(c);
        settle(c);
    }
}
