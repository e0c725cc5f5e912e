/* SPDX-License-Identifier: MIT
 *
 * Walks the items of a partition in the order of their names or of a secondary index; see struct
 * partition_cursor in partition.h. */
#include "operations/operations.h"

#define FETCHED_COUNT 2u /* so many steps ahead */
#define MEMBERS_AHEAD 4u /* the same if it fetches only some members, so that steps are short */

/* ---- steps ----------------------------------------------------------------------------------- */

static void place_step(const struct partition_cursor *c, struct kvs_index_cursor *at)
{
    if (c->descending) {
        c->ops->prev(at);
    } else {
        c->ops->next(at);
    }
}

static void entry_fetch(struct partition_cursor *c)
{
    if (c->next_entries.entry != NULL) {
        item_prefetch(c->next_entries.entry, LINE_SIZE + 1);
        place_step(c, &c->next_entries);
    }
}

static void item_fetch(struct partition_cursor *c)
{
    const void *entry = c->next_items.entry;

    if (entry == NULL) {
        return;
    }
    if (c->secondary != 0) {
        item_prefetch(((const struct entry *)entry)->item, c->fetched_size);
    } else if (c->fetched_members != NULL) {
        item_prefetch_members(entry, *c->fetched_members, c->fetched_size);
    } else {
        item_prefetch(entry, c->fetched_size);
    }
    place_step(c, &c->next_items);
}

/* Neighbours in an index lie far apart in memory, so a walk would mostly wait for that. In the
 * primary index, the first stage fetches the beginning of an item, which has its outline. */
static void fetching_begin(struct partition_cursor *c)
{
    uint32_t ahead = c->fetched_members != NULL ? MEMBERS_AHEAD : FETCHED_COUNT;

    c->next_items = c->at;
    if (c->secondary != 0 || c->fetched_members != NULL) {
        c->next_entries = c->at;
    }
    for (uint32_t i = 0; i <= 2 * ahead; i++) {
        entry_fetch(c);
    }
    for (uint32_t i = 0; i < ahead; i++) {
        item_fetch(c);
    }
}

static void step(struct partition_cursor *c)
{
    if (c->source == SOURCE_NAMESAKE) {
        namesake_seek(c, position_in(c->secondary, c->at.entry), KVS_INDEX_GT);
        return;
    }
    entry_fetch(c);
    item_fetch(c);
    place_step(c, &c->at);
}

/* ---- what a reader sees ---------------------------------------------------------------------- */

static struct item *version_whole(const struct partition *p, struct item *v)
{
    while (v != NULL && item_pending(&p->items, v) && item_offset(v) >= log_whole_end(&p->log)) {
        v = version_older(&p->items, v);
    }
    return v;
}

static struct item *newest_of(const struct partition *p, const struct entry *e)
{
    if (e->item != NULL && (e->item->flags & ITEM_SUPERSEDED) == 0) {
        return e->item;
    }
    return p->conf.index->get(p->items.index, entry_name(e));
}

const struct item *cursor_version(struct partition_cursor *c, void *entry)
{
    struct item *newest = c->secondary != 0 ? newest_of(c->p, entry) : entry;
    const struct item *it;

    if (newest == NULL) {
        c->undecided = 0;
        return NULL;
    }
    it = version_visible(&c->p->items, c->read == READ_WHOLE ? version_whole(c->p, newest) : newest,
                         c->read);
    c->has_met_change |= item_pending(&c->p->items, newest) != 0;
    if (it == NULL || item_expired(it, c->now_ms)) {
        c->has_met_change |= it != NULL;
        c->undecided = c->read == READ_COMMITTED && version_undecided(c->p, newest, c->now_ms);
        return NULL;
    }
    if (c->secondary != 0 && item_offset(newest) >= c->p->items.purged &&
        !secondary_has(&c->p->items, it, secondary_find(&c->p->items, c->secondary),
                       entry_value(entry))) {
        return NULL; /* the value belongs to another version of the item */
    }
    return it;
}

/* Whether the item is shown at another entry of the range. */
static int is_repeated(const struct partition_cursor *c, const struct item *it)
{
    const struct entry *e = c->at.entry;
    struct kvs_slice begin = c->is_reversed ? c->end : c->begin;
    uint32_t descending = c->descending != c->is_reversed;

    if (c->secondary == 0 || (!descending && kvs_slice_eq(entry_value(e), begin))) {
        return 0;
    }
    return secondary_has_earlier(&c->p->items, it, secondary_find(&c->p->items, c->secondary),
                                 entry_position(e), begin, descending);
}

static void stand_at(struct partition_cursor *c, const struct item *it)
{
    const struct entry *e = c->at.entry;

    c->valid = 1;
    if (it != NULL) {
        item_view_fill(&c->p->items, it, &c->item, c->room);
        c->position = item_name(it);
    }
    if (c->secondary != 0) {
        c->position = entry_position(e);
        c->secondary_key = entry_value(e);
    }
}

static int is_past_end(const struct partition_cursor *c)
{
    int order;

    if (c->source == SOURCE_TWIN && twin_is_left(c)) {
        return 1;
    }
    if (c->end.ptr == NULL) {
        return 0;
    }
    order = kvs_slice_cmp(position_in(c->secondary, c->at.entry), c->end);
    return c->descending ? order < 0 : order >= 0;
}

/* Moves the cursor to the first entry that the reader may see, starting with the current one. */
static void settle(struct partition_cursor *c)
{
    c->valid = 0;
    c->rests = c->undecided = 0;
    for (uint32_t skipped = 0; c->at.entry != NULL && !is_past_end(c); skipped++) {
        const struct item *it = cursor_version(c, c->at.entry);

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

/* ---- seeking --------------------------------------------------------------------------------- */

void cursor_begin(struct partition_cursor *c, struct partition *p, uint32_t read, uint64_t now_ms)
{
    memset(c, 0, offsetof(struct partition_cursor, room));
    c->p = p;
    c->ops = p->conf.index;
    c->read = read;
    c->now_ms = now_ms;
    p->counts.reads++;
}

void partition_seek(struct partition *p, struct kvs_slice key, uint32_t read, uint64_t now_ms,
                    struct partition_cursor *ret_c)
{
    char room[NAME_SIZE_MAX];

    cursor_begin(ret_c, p, read, now_ms);
    p->conf.index->seek(p->items.index, name_from(key, room), KVS_INDEX_GE, &ret_c->at);
    settle(ret_c);
}

void partition_seek_after(struct partition *p, struct kvs_slice position, uint32_t read,
                          uint64_t now_ms, struct partition_cursor *ret_c)
{
    cursor_begin(ret_c, p, read, now_ms);
    p->conf.index->seek(p->items.index, position, KVS_INDEX_GT, &ret_c->at);
    settle(ret_c);
}

void partition_peek_range(struct partition *p, const struct cursor_range *range, uint32_t read,
                          uint64_t now_ms, struct partition_cursor *ret_c)
{
    const struct secondary *s = secondary_find(&p->items, range->secondary_id);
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
    if (range->after.ptr != NULL && range->includes_after) {
        mode = range->descending ? KVS_INDEX_LE : KVS_INDEX_GE;
    }
    ret_c->secondary = range->secondary_id;
    ret_c->descending = range->descending;
    ret_c->begin = range->descending ? range->high : range->low;
    ret_c->end = range->descending ? range->low : range->high;
    ret_c->is_reversed = range->is_reversed;
    ret_c->source = range->source;
    ret_c->owner = range->owner;
    if (s != NULL || range->source == SOURCE_TWIN) {
        ret_c->ops = p->conf.ordered;
    }
    if (range->source == SOURCE_NAMESAKE) {
        namesake_seek(ret_c, from, mode);
    } else if (range->source == SOURCE_TWIN) {
        twin_seek(ret_c, from, mode);
    } else {
        ret_c->ops->seek(s != NULL ? s->map : p->items.index, from, mode, &ret_c->at);
    }
    if (range->source == SOURCE_INDEX && !range->is_short) {
        ret_c->fetched_size = range->reads_values ? prefetch_size(&p->items) : LINE_SIZE + 1;
        ret_c->fetched_members = s == NULL ? range->members : NULL;
    }
    if (ret_c->at.entry != NULL && !is_past_end(ret_c)) {
        ret_c->valid = ret_c->is_unsettled = 1;
        ret_c->position = position_in(ret_c->secondary, ret_c->at.entry);
    }
}

void partition_seek_on(struct partition_cursor *c)
{
    c->is_unsettled = 0;
    if (c->fetched_size != 0) {
        fetching_begin(c);
    }
    settle(c);
}

void partition_seek_range(struct partition *p, const struct cursor_range *range, uint32_t read,
                          uint64_t now_ms, struct partition_cursor *ret_c)
{
    partition_peek_range(p, range, read, now_ms, ret_c);
    if (ret_c->valid) {
        partition_seek_on(ret_c);
    }
}

struct kvs_slice partition_cut(struct partition *p, const struct cursor_range *range,
                               uint32_t count)
{
    struct partition_cursor c;
    const void *last = NULL;

    partition_peek_range(p, range, READ_COMMITTED, 0, &c);
    for (uint32_t i = 0; c.valid && i < count && c.at.entry != NULL; i++) {
        last = c.at.entry;
        place_step(&c, &c.at);
    }
    if (last == NULL || c.at.entry == NULL || is_past_end(&c)) {
        return kvs_slice(NULL, 0);
    }
    return position_in(c.secondary, last);
}

void partition_next(struct partition_cursor *c)
{
    if (c->valid) {
        step(c);
        settle(c);
    }
}
