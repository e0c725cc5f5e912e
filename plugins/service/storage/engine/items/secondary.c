/* SPDX-License-Identifier: MIT
 *
 * Secondary indexes: their definitions and entries. secondary_keys.c finds the values of an item.
 *
 * The composite key of an entry is the value followed by the name of the item, so entries are
 * sorted by value and then by key. Entries are reference-counted: versions of an item that have the
 * same value share an entry. So a reader has to check that the visible version has the value.
 *
 * A put or a patch is refused if an index cannot hold its value (too long, too many, wrong type).
 * Such values of Redis commands, and of items that are stored already, are left out and counted. */
#include "items/items.h"
#include "kvs/levels.h"
#include "kvs/method.h"

/* ---- builds ---------------------------------------------------------------------------------- */

int build_has(const struct items *items, const struct secondary *s, const struct item *it)
{
    return s->state == BUILD_READY || (s->state == BUILD_RUNNING && item_is_marked(items, it));
}

void build_forget(struct items *items, const struct secondary *s)
{
    if (items->build.index == s) {
        items->build.index = NULL;
        items->build.uneven |= !items->build.searching;
    }
}

int build_is_in_doubt(const struct secondary *s)
{
    return s->def.is_unchecked && (s->is_searched ? s->unfit_reason[0] != '\0' : s->left_out > 0);
}

/* ---- entries --------------------------------------------------------------------------------- */

static struct kvs_slice composite(struct items *items, uint32_t type, struct kvs_slice encoded,
                                  struct kvs_slice key, size_t *ret_prefix_len)
{
    kvs_buf_clear(&items->scratch);
    partition_position(&items->scratch, type, encoded);
    *ret_prefix_len = items->scratch.len;
    kvs_buf_append(&items->scratch, key.ptr, key.len);
    return items->scratch.failed ? kvs_slice(NULL, 0) : kvs_buf_slice(&items->scratch);
}

static size_t entry_size(const struct entry *e)
{
    return sizeof *e + (e->has_tag ? TAG_SIZE : 0u) + e->len;
}

/* Returns NULL if out of memory. */
static struct entry *entry_new(struct items *items, struct item *it, struct kvs_slice key,
                               size_t prefix_len)
{
    size_t tag_size = item_has_tag(it) ? TAG_SIZE : 0u;
    size_t size = sizeof(struct entry) + tag_size + key.len;
    struct entry *packed, *e;

    if (items->entry_slabs == NULL && items->item_count >= PACK_COUNT_MIN) {
        items->entry_slabs = slabs_new(items->host, &storage_index);
    }
    packed = items->entry_slabs == NULL ? NULL : slabs_alloc(items->entry_slabs, size);
    e = packed != NULL ? packed : kvs_alloc(items->host, &storage_index, size);
    if (e == NULL) {
        return NULL;
    }
    *e = (struct entry){.item = it,
                        .refs = 1,
                        .len = key.len & ENTRY_LEN_MAX,
                        .prefix_len = prefix_len & ENTRY_PREFIX_MAX,
                        .has_tag = tag_size > 0,
                        .is_packed = packed != NULL};
    memcpy(e->bytes, item_name(it).ptr - tag_size, tag_size);
    memcpy(e->bytes + tag_size, key.ptr, key.len);
    items->entry_bytes += size;
    return e;
}

static void entry_free(struct items *items, struct entry *e)
{
    items->entry_bytes -= entry_size(e);
    if (e->is_packed) {
        slabs_free(items->entry_slabs, e, entry_size(e));
    } else {
        kvs_free(items->host, &storage_index, e, entry_size(e));
    }
}

struct entry *secondary_entry(struct items *items, const struct secondary *s, struct kvs_slice name,
                              struct kvs_slice encoded)
{
    size_t prefix_len;
    struct kvs_slice key = composite(items, s->def.type, encoded, name, &prefix_len);

    /* If the entry exists, the scratch buffer has been large enough for its key before. */
    return key.ptr == NULL ? NULL : items->conf->ordered->get(s->map, key);
}

int secondary_finds(struct items *items, const struct secondary *s, const struct item *it,
                    struct kvs_slice encoded)
{
    size_t prefix_len;
    struct kvs_slice key = composite(items, s->def.type, encoded, item_name(it), &prefix_len);

    return key.ptr == NULL || items->conf->ordered->get(s->map, key) != NULL;
}

struct change {
    struct items *items;
    struct item *it;
    struct item *copy;            /* for secondaries_move */
    const struct secondary *only; /* NULL: every index */
    const struct secondary *last; /* that of the previous key */
    uint32_t done, limit;
};

static int is_changed(const struct change *c, const struct secondary *s)
{
    return c->only != NULL ? c->only == s : build_has(c->items, s, c->it);
}

static int add_one(void *arg, struct secondary *s, struct kvs_slice encoded)
{
    struct change *c = arg;
    const struct kvs_index_ops *ops = c->items->conf->ordered;
    struct kvs_slice key;
    struct entry *e;
    size_t prefix_len;

    if (!is_changed(c, s)) {
        return 0;
    }
    s->has_had_several |= c->last == s;
    c->last = s;
    key = composite(c->items, s->def.type, encoded, item_name(c->it), &prefix_len);
    if (key.ptr == NULL) {
        return KVS_ENOMEM;
    }
    e = ops->get(s->map, key);
    if (e != NULL && e->refs == ENTRY_REFS_MAX) {
        return KVS_ENOMEM;
    }
    if (e != NULL) {
        e->refs++;
        e->item = c->it;
        c->done++;
        return 0;
    }
    e = entry_new(c->items, c->it, key, prefix_len);
    if (e == NULL) {
        return KVS_ENOMEM;
    }
    if (entries_put(c->items, s, e) != 0) {
        entry_free(c->items, e);
        return KVS_ENOMEM;
    }
    c->done++;
    return 0;
}

static int remove_one(void *arg, struct secondary *s, struct kvs_slice encoded)
{
    struct change *c = arg;
    struct entry *e;

    if (!is_changed(c, s)) {
        return 0;
    }
    if (c->done++ == c->limit) {
        return 1; /* undo only the keys that were added */
    }
    e = secondary_entry(c->items, s, item_name(c->it), encoded);
    if (e != NULL && e->item == c->it) {
        e->item = NULL;
    }
    if (e != NULL && --e->refs == 0) {
        entries_del(c->items, s, e);
        entry_free(c->items, e);
    }
    return 0;
}

static int move_one(void *arg, struct secondary *s, struct kvs_slice encoded)
{
    struct change *c = arg;
    struct entry *e =
        is_changed(c, s) ? secondary_entry(c->items, s, item_name(c->it), encoded) : NULL;

    if (e != NULL) {
        e->item = c->copy;
    }
    return 0;
}

void secondaries_move(struct items *items, struct item *it, struct item *copy)
{
    (void)secondaries_each(items, it, move_one,
                           &(struct change){.items = items, .it = it, .copy = copy});
}

/* Counts a version in or out, in those indexes of the change that have left a value of it out. */
static void count_left_out(const struct change *c, uint32_t left_out, int is_added)
{
    for (uint32_t i = 0; left_out != 0; i++, left_out >>= 1) {
        struct secondary *s = c->items->secondaries[i];

        if ((left_out & 1u) != 0 && is_changed(c, s)) {
            s->left_out = is_added ? s->left_out + 1 : s->left_out - 1;
        }
    }
}

static int add_all(struct change *c, struct misfit *ret_misfit)
{
    struct key_visit v = {
        .items = c->items, .fn = add_one, .arg = c, .finds_misfit = ret_misfit != NULL};
    int rc = secondary_keys_visit(c->it, &v);

    if (rc == 0 && ret_misfit != NULL && v.misfit.cause != MISFIT_NONE) {
        *ret_misfit = v.misfit;
        rc = KVS_EINVAL;
    }
    if (rc == 0) {
        count_left_out(c, v.left_out, 1);
    } else {
        struct change undo = {.items = c->items, .it = c->it, .only = c->only, .limit = c->done};

        (void)secondaries_each(c->items, c->it, remove_one, &undo);
    }
    return rc;
}

int secondaries_add(struct items *items, struct item *it, struct misfit *ret_misfit)
{
    return add_all(&(struct change){.items = items, .it = it}, ret_misfit);
}

int secondary_add(struct items *items, struct secondary *s, struct item *it)
{
    return add_all(&(struct change){.items = items, .it = it, .only = s}, NULL);
}

void secondaries_remove(struct items *items, struct item *it)
{
    struct change c = {.items = items, .it = it, .limit = UINT32_MAX};
    struct key_visit v = {.items = items, .fn = remove_one, .arg = &c};

    (void)secondary_keys_visit(it, &v);
    count_left_out(&c, v.left_out, 0);
}

struct has {
    struct items *items;
    const struct secondary *s;
    struct kvs_slice prefix;
};

static int has_one(void *arg, struct secondary *s, struct kvs_slice encoded)
{
    struct has *h = arg;

    if (s != h->s) {
        return 0;
    }
    kvs_buf_clear(&h->items->scratch);
    partition_position(&h->items->scratch, s->def.type, encoded);
    return kvs_slice_eq(kvs_buf_slice(&h->items->scratch), h->prefix);
}

int secondary_has(struct items *items, const struct item *it, struct secondary *s,
                  struct kvs_slice prefix)
{
    struct has h = {items, s, prefix};

    return secondaries_each(items, it, has_one, &h) == 1;
}

struct earlier {
    struct items *items;
    const struct item *it;
    const struct secondary *s;
    struct kvs_slice entry, begin;
    uint32_t descending;
};

static int is_earlier(void *arg, struct secondary *s, struct kvs_slice encoded)
{
    const struct earlier *e = arg;
    struct kvs_slice key;
    size_t prefix_len;

    if (s != e->s) {
        return 0;
    }
    /* This cannot fail: the scratch buffer has been large enough for this key before. */
    key = composite(e->items, s->def.type, encoded, item_name(e->it), &prefix_len);
    KVS_ASSERT(e->items->host, key.ptr != NULL);
    if (e->descending) {
        return kvs_slice_cmp(key, e->entry) > 0 &&
               (e->begin.ptr == NULL || kvs_slice_cmp(key, e->begin) < 0);
    }
    return kvs_slice_cmp(key, e->entry) < 0 &&
           (e->begin.ptr == NULL || kvs_slice_cmp(key, e->begin) >= 0);
}

int secondary_has_earlier(struct items *items, const struct item *it, struct secondary *s,
                          struct kvs_slice entry, struct kvs_slice begin, uint32_t descending)
{
    struct earlier e = {items, it, s, entry, begin, descending};

    return s->has_had_several && secondaries_each(items, it, is_earlier, &e) == 1;
}

/* ---- explicit keys --------------------------------------------------------------------------- */

static const char *no_such_index(const struct items *items, struct kvs_slice name,
                                 struct kvs_arena *arena)
{
    const char **names = kvs_arena_alloc(arena, (items->secondary_count + 1) * sizeof *names);
    char guess[KVS_GUESS_SIZE];
    char shown[KVS_TABLE_NAME_SIZE_MAX + 1] = ""; /* name may contain any bytes */

    if (names == NULL) {
        return NULL;
    }
    for (size_t i = 0; i < name.len && i < KVS_TABLE_NAME_SIZE_MAX; i++) {
        shown[i] = name.ptr[i] < ' ' || name.ptr[i] > '~' ? '?' : name.ptr[i];
    }
    for (uint32_t i = 0; i < items->secondary_count; i++) {
        names[i] = items->secondaries[i]->def.name;
    }
    names[items->secondary_count] = NULL;
    return kvs_arena_printf(arena, "the table has no index '%s'%s", shown,
                            kvs_guess(name, names, guess));
}

/* Checks whether the client may set values of this index. Returns 0; KVS_EINVAL with the reason in
 * *ret_detail; or KVS_ENOMEM if there is no memory for the reason. */
static int explicit_check(const struct items *items, struct kvs_slice name, struct kvs_arena *arena,
                          const char **ret_detail)
{
    uint32_t i = 0;

    while (i < items->secondary_count && !kvs_slice_eq_str(name, items->secondaries[i]->def.name)) {
        i++;
    }
    if (i < items->secondary_count && items->secondaries[i]->def.path[0] == '\0') {
        return 0;
    }
    *ret_detail =
        i == items->secondary_count
            ? no_such_index(items, name, arena)
            : kvs_arena_printf(
                  arena, "index '%s' reads its keys from the value: leave them out of the request",
                  items->secondaries[i]->def.name);
    return *ret_detail == NULL ? KVS_ENOMEM : KVS_EINVAL;
}

static void explicit_put(struct kvs_buf *b, uint32_t id, struct kvs_slice encoded)
{
    kvs_buf_varint(b, id);
    kvs_buf_sized(b, encoded);
}

static int explicit_refuse(const struct secondary_def *def, enum misfit_cause cause,
                           struct kvs_arena *arena, const char **ret_detail)
{
    *ret_detail = misfit_text(&(struct misfit){def, cause}, arena);
    return *ret_detail == NULL ? KVS_ENOMEM : KVS_EINVAL;
}

/* Encodes the values, grouped by index, because they are returned in that order. */
int explicit_encode(struct items *items, const struct index_value *values, uint32_t count,
                    struct kvs_buf *b, struct kvs_arena *arena, const char **ret_detail)
{
    char encoded[KVS_INDEX_KEY_SIZE_MAX];
    uint32_t taken = 0;
    size_t len;

    for (uint32_t i = 0; i < count; i++) {
        int rc = explicit_check(items, values[i].name, arena, ret_detail);

        /* Count the search for a similar name as work: it takes as long as several writes. */
        if (rc != 0) {
            items->work += items->secondary_count * values[i].name.len / 4;
            return rc;
        }
    }
    for (uint32_t at = 0; at < items->secondary_count; at++) {
        const struct secondary_def *def = &items->secondaries[at]->def;

        for (uint32_t i = 0; i < count; i++) {
            if (!kvs_slice_eq_str(values[i].name, def->name)) {
                continue;
            }
            if (taken == KVS_INDEX_KEYS_PER_ITEM_MAX) {
                return explicit_refuse(def, MISFIT_MANY, arena, ret_detail);
            }
            if (secondary_encode(def->type, values[i].value, encoded, &len) != 0) {
                return explicit_refuse(
                    def, def->type == SECONDARY_NUMBER ? MISFIT_NO_NUMBER : MISFIT_LONG, arena,
                    ret_detail);
            }
            if (def->type == SECONDARY_NUMBER &&
                items->conf->limits.feature_level < KVS_LEVEL_EXACT_NUMBERS) {
                len = secondary_number_round(encoded, len);
            }
            taken++;
            explicit_put(b, def->id, kvs_slice(encoded, len));
        }
    }
    *ret_detail = b->failed ? "out of memory" : NULL;
    return b->failed ? KVS_ENOMEM : 0;
}

/* ---- definitions ----------------------------------------------------------------------------- */

static struct kvs_slice entry_key(void *arg, const void *entry)
{
    (void)arg;
    return entry_position(entry);
}

static int is_any(void *arg, const void *entry)
{
    (void)arg;
    (void)entry;
    return 1;
}

static void secondary_drop(struct items *items, struct secondary *s)
{
    build_forget(items, s);
    s->next = items->dropped;
    items->dropped = s;
}

int secondaries_shed(struct items *items, uint32_t max)
{
    const struct kvs_index_ops *ops = items->conf->ordered;
    struct secondary *s = items->dropped;

    for (uint32_t i = 0; s != NULL && i < max; i++) {
        struct kvs_index_cursor c;

        ops->seek(s->map, kvs_slice(NULL, 0), KVS_INDEX_GE, &c);
        if (c.entry == NULL) {
            items->dropped = s->next;
            ops->map_free(s->map);
            if (s->twin != NULL) {
                ops->map_free(s->twin);
            }
            kvs_free(items->host, &storage_other, s, sizeof *s);
            return 1;
        }
        entries_del(items, s, c.entry);
        entry_free(items, c.entry);
    }
    return s != NULL;
}

void secondaries_free(struct items *items)
{
    while (items->secondary_count > 0) {
        secondary_drop(items, items->secondaries[--items->secondary_count]);
    }
    while (secondaries_shed(items, UINT32_MAX)) {
    }
}

struct secondary *secondary_find(const struct items *items, uint32_t id)
{
    for (uint32_t i = 0; i < items->secondary_count; i++) {
        if (items->secondaries[i]->def.id == id) {
            return items->secondaries[i];
        }
    }
    return NULL;
}

static int secondary_new(struct items *items, const struct secondary_def *def,
                         struct kvs_error *err)
{
    struct kvs_index_conf conf = {.key_of = entry_key, .tag = &storage_index};
    struct secondary *s = kvs_calloc(items->host, &storage_other, sizeof *s);

    if (s == NULL ||
        items->conf->ordered->map_new(items->conf->ordered_self, &conf, &s->map) != 0) {
        kvs_free(items->host, &storage_other, s, sizeof *s);
        return kvs_err(err, KVS_ENOMEM, "index '%s': out of memory", def->name);
    }
    if (items->conf->ordered->rank_by != NULL) {
        items->conf->ordered->rank_by(s->map, is_any);
    }
    s->def = *def;
    s->state = items->conf->index->count(items->index) == 0 ? BUILD_READY : BUILD_WAITS;
    items->secondaries[items->secondary_count++] = s;
    return 0;
}

int secondaries_set(struct items *items, const struct secondary_def *defs, uint32_t count,
                    struct kvs_error *err)
{
    uint32_t kept = 0;
    int rc = 0;

    if (count > KVS_INDEX_COUNT_MAX || (count > 0 && items->conf->ordered == NULL)) {
        return kvs_err(err, KVS_EINVAL, "too many indexes, or no ordered index plugin is loaded");
    }
    for (uint32_t i = 0; i < items->secondary_count; i++) {
        struct secondary *s = items->secondaries[i];
        int wanted = 0;

        for (uint32_t k = 0; k < count; k++) {
            wanted |= defs[k].id == s->def.id;
        }
        if (wanted) {
            items->secondaries[kept++] = s;
        } else {
            secondary_drop(items, s);
        }
    }
    items->secondary_count = kept;
    items->has_unique = 0;
    for (uint32_t k = 0; k < count && rc == 0; k++) {
        struct secondary *s = secondary_find(items, defs[k].id);

        if (s == NULL) {
            rc = secondary_new(items, &defs[k], err);
        } else {
            s->def.is_unchecked = defs[k].is_unchecked;
            s->def.unique = defs[k].unique;
            s->def.awaits_scan = defs[k].awaits_scan;
        }
        items->has_unique |= defs[k].unique != UNIQUE_NOT;
    }
    items_post(items);
    return rc;
}
