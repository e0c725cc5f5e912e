/* SPDX-License-Identifier: MIT
 *
 * Merges sorted edits into the items of a space; see leaves.h.
 *
 * An item that has edits is taken apart, and its small entries join the run: neighbours that are
 * not written yet. A short run also takes the items beside it. Then it is cut into leaves. Items
 * behind the run are untouched, so the homes of the remaining edits stay right. */
#include "leaves.h"

/* Joined leaves, and those of a long run, keep some room for new entries. */
#define FILL_SIZE  (LEAF_SIZE - LEAF_SIZE / 8)
#define FILL_COUNT (LEAF_COUNT - LEAF_COUNT / 8)
#define RUN_SIZE   ((size_t)4 * LEAF_SIZE) /* beyond that, its first leaves are written */

#define EDITS_AHEAD ((size_t)8) /* whose bytes are loaded into the cache */

struct merge {
    struct collection *of;
    enum space space;
    const struct sorted *edits; /* the remaining ones */
    uint64_t edit_count;
    int has_homes;
    size_t leaf_size; /* less than LEAF_SIZE if max_value_bytes was lowered */
    /* The run. */
    size_t len, count;
    struct kvs_slice bound;  /* the key of its first leaf; ptr is NULL until that is known */
    struct kvs_slice stored; /* the leaf under that key; ptr is NULL if there is none */
    uint32_t has_shrunk, is_appended;
    struct kvs_slice written; /* the key of the last leaf that was written, or NULL */
    char bound_room[LEAF_KEY_SIZE], written_room[LEAF_KEY_SIZE];
    char bytes[RUN_SIZE + LEAF_SIZE_MAX];
};

static const struct kvs_slice NONE = {NULL, 0};

static int is_same_key(struct kvs_slice a, struct kvs_slice b)
{
    return a.ptr == NULL || b.ptr == NULL ? a.ptr == b.ptr : kvs_slice_eq(a, b);
}

/* ---- bounds ---------------------------------------------------------------------------------- */

static void bound_set(struct merge *m, struct kvs_slice key, struct kvs_slice stored)
{
    if (key.len > sizeof m->bound_room) {
        (void)call_check(m->of->call, FAILURE_DAMAGED);
        return;
    }
    m->bound = kvs_slice(memmove(m->bound_room, key.ptr, key.len), key.len);
    m->stored = stored;
}

static void leaf_delete(const struct merge *m, struct kvs_slice key)
{
    loose_delete(m->of, m->space, key);
    m->of->blocks.count[m->space]--;
}

static void bound_drop(struct merge *m)
{
    if (m->stored.ptr != NULL) {
        leaf_delete(m, m->bound);
    }
    m->bound = m->stored = NONE;
}

static void run_drop(struct merge *m, size_t len, size_t count)
{
    m->len -= len;
    m->count -= count;
    memmove(m->bytes, m->bytes + len, m->len);
}

/* Gives the run the shortest bound above a key. Entries that share too many digits with the one
 * before them become loose, so colliding hashes cannot enlarge a leaf. */
static void bound_choose(struct merge *m, struct kvs_slice before)
{
    char keys[2][LEAF_KEY_SIZE], value[LEAF_NUMBER_SIZE];

    for (uint32_t i = 0; m->len > 0; i++) {
        struct kvs_slice key = encoded_key(m->space, m->bytes, keys[i % 2]);
        size_t shared = 0;

        if (kvs_slice_cmp(before, key) >= 0) {
            (void)call_check(m->of->call, FAILURE_DAMAGED);
            return;
        }
        while (shared < before.len && before.ptr[shared] == key.ptr[shared]) {
            shared++;
        }
        if (is_leaf(m->space, kvs_slice(key.ptr, shared + 1))) {
            bound_set(m, kvs_slice(key.ptr, shared + 1), NONE);
            return;
        }
        loose_put(m->of, m->space, key, encoded_value(m->of->type, m->bytes, value));
        run_drop(m, encoded_size(m->of->type, m->bytes), 1);
        before = key;
    }
}

/* Both are for a run that has entries. */
static int seek_before(const struct merge *m, struct items *it)
{
    char room[LEAF_KEY_SIZE];

    return items_seek(it, m->of, m->space,
                      m->bound.ptr != NULL ? m->bound : encoded_key(m->space, m->bytes, room),
                      KVS_WALK_BACKWARD | KVS_WALK_AFTER);
}

static int seek_behind(const struct merge *m, struct items *it)
{
    const char *last = m->bytes;
    char room[LEAF_KEY_SIZE];
    struct kvs_slice key;

    for (size_t i = 1; i < m->count; i++) {
        last += encoded_size(m->of->type, last);
    }
    key = encoded_key(m->space, last, room);
    return call_check(m->of->call, m->bound.ptr != NULL && kvs_slice_cmp(key, m->bound) < 0
                                       ? FAILURE_DAMAGED
                                       : 0) &&
           items_seek(it, m->of, m->space, key, KVS_WALK_AFTER);
}

static void bound_find(struct merge *m)
{
    char room[LEAF_KEY_SIZE];
    struct items it;
    struct leaf l;

    if (!seek_before(m, &it)) {
        bound_set(m, kvs_slice("", 0), NONE);
    } else if (!is_leaf(m->space, it.at.name)) {
        bound_choose(m, it.at.name);
    } else if (leaf_open(m->of, it.at.value, &l)) {
        bound_choose(m, encoded_key(m->space, leaf_at(&l, l.count - 1), room));
    }
}

/* ---- writing the run ------------------------------------------------------------------------- */

static void leaf_write(struct merge *m, size_t len, size_t count)
{
    if (!kvs_slice_eq(m->stored, kvs_slice(m->bytes, len))) {
        loose_put(m->of, m->space, m->bound, kvs_slice(m->bytes, len));
    }
    m->of->blocks.count[m->space] += m->stored.ptr == NULL;
    m->of->blocks.entries[m->space] += count;
    m->written = kvs_slice(memmove(m->written_room, m->bound_room, m->bound.len), m->bound.len);
    m->bound = m->stored = NONE;
    run_drop(m, len, count);
}

/* Writes about so many bytes, and at most so many entries, as a leaf. The run always shrinks. */
static void run_cut(struct merge *m, size_t wanted_len, size_t count_max)
{
    size_t len = 0, count = 0, last = 0;
    char room[LEAF_KEY_SIZE];
    struct kvs_slice key;

    if (m->bound.ptr == NULL) {
        bound_find(m);
    }
    if (m->len == 0 || call_has_failed(m->of->call)) {
        m->len = m->count = 0;
        return;
    }
    if (m->len <= wanted_len && m->len <= m->leaf_size && m->count <= count_max) {
        leaf_write(m, m->len, m->count);
        return;
    }
    for (; len < m->len && count < count_max; count++) {
        size_t size = encoded_size(m->of->type, m->bytes + len);

        if (count > 0 && (len + size / 2 > wanted_len || len + size > m->leaf_size)) {
            break;
        }
        last = len;
        len += size;
    }
    key = encoded_key(m->space, m->bytes + last, room);
    leaf_write(m, len, count);
    bound_choose(m, key);
}

static void run_add(struct merge *m, struct kvs_slice entries, size_t count)
{
    memcpy(m->bytes + m->len, entries.ptr, entries.len);
    m->len += entries.len;
    m->count += count;
    while (m->len > RUN_SIZE) {
        run_cut(m, FILL_SIZE, FILL_COUNT);
    }
}

static size_t leaves_needed(const struct merge *m)
{
    size_t by_size = (m->len + m->leaf_size - 1) / m->leaf_size;
    size_t by_count = (m->count + LEAF_COUNT - 1) / LEAF_COUNT;

    return by_size > by_count ? by_size : by_count;
}

/* Cuts it evenly, unless scores are rising: then only the last leaf will grow. */
static void run_write(struct merge *m)
{
    struct items it;
    int fills =
        m->space == ORDERED && m->is_appended && leaves_needed(m) > 1 && !seek_behind(m, &it);

    for (size_t count; (count = leaves_needed(m)) > 0;) {
        run_cut(m, fills || count == 1 ? LEAF_SIZE : m->len / count, LEAF_COUNT);
    }
    bound_drop(m);
    m->has_shrunk = 0;
}

/* ---- taking items ---------------------------------------------------------------------------- */

static struct pair next_home(const struct merge *m)
{
    return m->has_homes ? ((const struct edit *)entry_of(m->edits[0]))->home
                        : (struct pair){NONE, NONE};
}

/* The next edit, if this is the key of its home. */
static const struct pair *edit_in(const struct merge *m, struct kvs_slice home)
{
    return m->edit_count > 0 && is_same_key(next_home(m).name, home) && call_spend(m->of->call, 1)
               ? entry_of(m->edits[0])
               : NULL;
}

static int is_small(const struct merge *m, struct pair e)
{
    return entry_is_small(m->of->type, m->space, e);
}

static void entry_add(struct merge *m, struct pair e)
{
    char room[LEAF_ENTRY_ROOM];

    run_add(m, entry_encode(m->of->type, m->space, e, room), 1);
    m->is_appended = 1;
}

/* In the order of their hashes, the edits of a large command are scattered in memory. */
static inline __attribute__((always_inline)) void edits_foresee(const struct merge *m)
{
    if (m->edit_count > 2 * EDITS_AHEAD) {
        const struct pair *soon = entry_of(m->edits[EDITS_AHEAD]);

        __builtin_prefetch(entry_of(m->edits[2 * EDITS_AHEAD]));
        __builtin_prefetch(soon->name.ptr);
        __builtin_prefetch(soon->value.ptr);
    }
}

static void edit_apply(struct merge *m)
{
    struct pair e = *entry_of(*m->edits++);

    m->edit_count--;
    edits_foresee(m);
    if (e.value.ptr == NULL) {
        m->has_shrunk = 1;
    } else if (is_small(m, e)) {
        entry_add(m, e);
    } else {
        run_write(m);
        loose_put(m->of, m->space, e.name, e.value);
    }
}

static void entries_keep(struct merge *m, const struct leaf *l, uint32_t first, uint32_t end)
{
    if (first < end) {
        run_add(m, kvs_slice(leaf_at(l, first), (size_t)(l->offsets[end] - l->offsets[first])),
                end - first);
        m->is_appended = 0;
    }
}

static void leaf_take(struct merge *m, struct pair item)
{
    uint32_t at = 0;
    struct leaf l;

    if (!leaf_open(m->of, item.value, &l)) {
        return;
    }
    m->of->blocks.entries[m->space] -= l.count;
    if (m->len == 0) {
        bound_set(m, item.name, item.value);
    } else {
        leaf_delete(m, item.name);
    }
    for (const struct pair *e; (e = edit_in(m, item.name)) != NULL;) {
        uint32_t first = at;
        int is_replaced = leaf_find(&l, m->space, e->name, &at);

        entries_keep(m, &l, first, at);
        at += (uint32_t)is_replaced;
        edit_apply(m);
    }
    entries_keep(m, &l, at, l.count);
}

/* A command that only frees memory writes no more than it must. */
static int may_convert(const struct merge *m, struct pair loose)
{
    return is_small(m, loose) && call_adds(m->of->call);
}

static void loose_take(struct merge *m, struct pair item)
{
    const struct pair *e = edit_in(m, item.name);

    if (e != NULL && kvs_slice_eq(e->name, item.name)) {
        if (e->value.ptr == NULL || is_small(m, *e)) {
            loose_delete(m->of, m->space, item.name);
        }
        edit_apply(m);
    } else if (may_convert(m, item)) {
        loose_delete(m->of, m->space, item.name);
        entry_add(m, item);
    } else {
        run_write(m);
    }
}

/* Adds an item to the run, with the edits whose home it is. */
static void item_take(struct merge *m, struct pair item)
{
    if (is_leaf(m->space, item.name)) {
        leaf_take(m, item);
        return;
    }
    if (item.name.ptr != NULL) {
        loose_take(m, item);
    }
    while (edit_in(m, item.name) != NULL) {
        edit_apply(m);
    }
}

/* ---- joining --------------------------------------------------------------------------------- */

static int is_short(const struct merge *m)
{
    return m->len > 0 && m->len < LEAF_SIZE / 2 && m->count < LEAF_COUNT / 2;
}

static int leaf_fits(const struct merge *m, struct kvs_slice bytes, struct leaf *ret)
{
    return m->len + bytes.len <= FILL_SIZE && leaf_open(m->of, bytes, ret) &&
           m->count + ret->count <= FILL_COUNT;
}

static int may_take(const struct merge *m, struct pair item)
{
    int has_edits = edit_in(m, item.name) != NULL; /* then it is written anyway */
    char room[LEAF_ENTRY_ROOM];
    struct leaf l;

    if (is_leaf(m->space, item.name)) {
        return (has_edits && is_short(m)) || leaf_fits(m, item.value, &l);
    }
    return has_edits || (may_convert(m, item) && m->count < FILL_COUNT &&
                         m->len + entry_encode(m->of->type, m->space, item, room).len <= LEAF_SIZE);
}

static void run_join(struct merge *m)
{
    struct items it;
    struct leaf l;

    while (m->len > 0 && call_spend(m->of->call, 1) && seek_behind(m, &it) && may_take(m, it.at)) {
        item_take(m, it.at);
    }
    if (is_short(m) && seek_before(m, &it) && is_leaf(m->space, it.at.name) &&
        !is_same_key(it.at.name, m->written) && leaf_fits(m, it.at.value, &l)) {
        memmove(m->bytes + it.at.value.len, m->bytes, m->len);
        memcpy(m->bytes, l.bytes, it.at.value.len);
        m->len += it.at.value.len;
        m->count += l.count;
        m->of->blocks.entries[m->space] -= l.count;
        bound_drop(m);
        bound_set(m, it.at.name, it.at.value);
    }
}

void edits_merge(struct collection *k, enum space space, const struct sorted *edits, uint64_t count,
                 int has_homes)
{
    struct merge m;

    memset(&m, 0, offsetof(struct merge, bound_room));
    m.of = k;
    m.space = space;
    m.leaf_size =
        k->call->txn->value_size_max < LEAF_SIZE ? k->call->txn->value_size_max : LEAF_SIZE;
    m.has_homes = has_homes;
    m.edits = edits;
    m.edit_count = count;
    while (m.edit_count > 0 && !call_has_failed(k->call)) {
        item_take(&m, next_home(&m));
        if (m.bound.ptr == NULL || (m.has_shrunk && is_short(&m))) {
            run_join(&m);
        }
        run_write(&m);
    }
}
