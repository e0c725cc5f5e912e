/* SPDX-License-Identifier: MIT
 *
 * The entries that are packed into a head; see entries.h.
 *
 * What a command has read must stay valid. So a change makes a copy in the arena, and only an entry
 * at the end is added in place. A command that looks up many entries gets a hash table for them. */
#include "blocks.h"

#define COPIES_MAX  8192u /* a command that changes a collection more often spreads it */
#define LOOKUPS_FEW 8u    /* in one copy; they do not pay for a table */
#define SLOT_COUNT  ((size_t)4 * PACKED_COUNT_MAX)

struct packed_table {
    const char *bytes;
    size_t len; /* of those that it covers */
    uint32_t count;
    struct kvs_slice last_ordered;
    uint16_t slots[SLOT_COUNT]; /* offsets plus 1 */
};

/* Where an entry is or belongs, as offsets in `packed`. */
struct place {
    size_t begin, end; /* equal if there is no such entry */
    uint32_t others;
    struct kvs_slice value;
};

/* Returns where the entry ends, or 0 if there is none. */
static inline size_t entry_at(const struct collection *k, size_t at, struct packed_entry *ret)
{
    struct kvs_reader r = kvs_read_begin(kvs_slice(k->packed.ptr + at, k->packed.len - at));

    return packed_read(&r, ret) ? k->packed.len - r.rest.len : 0;
}

static inline int is_named(const struct packed_entry *e, enum space space, struct kvs_slice name)
{
    return e->space == space && e->name.len == name.len &&
           (name.len == 0 || (e->name.ptr[name.len - 1] == name.ptr[name.len - 1] &&
                              memcmp(e->name.ptr, name.ptr, name.len) == 0));
}

/* Returns NULL unless it covers all entries. */
static const struct packed_table *table_update(struct collection *k)
{
    struct packed_table *t = k->table != NULL ? k->table : call_alloc(k->call, sizeof *t);
    struct packed_entry e;

    if (t == NULL) {
        return NULL;
    }
    if (k->table == NULL || t->bytes != k->packed.ptr) {
        *t = (struct packed_table){.bytes = k->packed.ptr, .last_ordered = {"", 0}};
        k->table = t;
    }
    for (size_t end; t->count < PACKED_COUNT_MAX && (end = entry_at(k, t->len, &e)) > 0;
         t->len = end, t->count++) {
        size_t slot = name_hash(e.name) % SLOT_COUNT;

        while (t->slots[slot] != 0) {
            slot = (slot + 1) % SLOT_COUNT;
        }
        t->slots[slot] = (uint16_t)(t->len + 1);
        t->last_ordered = e.space == ORDERED ? e.name : t->last_ordered;
    }
    return t->len == k->packed.len ? t : NULL;
}

static struct place table_find(const struct collection *k, enum space space, struct kvs_slice name)
{
    const struct packed_table *t = k->table;
    struct packed_entry e;

    for (size_t slot = name_hash(name) % SLOT_COUNT; t->slots[slot] != 0;
         slot = (slot + 1) % SLOT_COUNT) {
        size_t at = t->slots[slot] - 1u, end = entry_at(k, at, &e);

        if (end > 0 && is_named(&e, space, name)) {
            return (struct place){at, end, 0, e.value};
        }
    }
    return (struct place){.begin = t->len, .end = t->len, .others = t->count};
}

/* Without `keeps_order`, a missing entry belongs at the end. */
static struct place packed_find(struct collection *k, enum space space, struct kvs_slice name,
                                int keeps_order)
{
    struct kvs_reader r = kvs_read_begin(k->packed);
    struct place p = {.begin = k->packed.len, .end = k->packed.len};
    const struct packed_table *t = ++k->lookups > LOOKUPS_FEW ? table_update(k) : NULL;
    struct packed_entry e;

    if (t != NULL && (!keeps_order || kvs_slice_cmp(t->last_ordered, name) < 0)) {
        return table_find(k, space, name);
    }
    for (size_t at = 0; packed_read(&r, &e); at = k->packed.len - r.rest.len) {
        if (is_named(&e, space, name)) {
            return (struct place){at, k->packed.len - r.rest.len, 0, e.value};
        }
        if (keeps_order && e.space == ORDERED && at < p.begin && kvs_slice_cmp(e.name, name) > 0) {
            p.begin = p.end = at;
        }
        p.others++;
    }
    return p;
}

/* Replaces the bytes of a place with `len` others, and returns a writer for them. */
static struct kvs_writer packed_splice(struct collection *k, struct place p, size_t len)
{
    struct kvs_slice old = k->packed;
    size_t size = old.len - (p.end - p.begin) + len;
    int appends = p.begin == old.len;
    char *copy = k->room;

    if (!appends || copy != old.ptr) {
        copy = call_alloc(k->call, appends ? PACKED_SIZE_MAX : size + 1);
        if (copy == NULL) {
            return (struct kvs_writer){0};
        }
        memcpy(copy, old.ptr, p.begin);
        memcpy(copy + p.begin + len, old.ptr + p.end, old.len - p.end);
        k->room = appends ? copy : NULL;
        k->copies++;
        k->lookups = 0;
    }
    k->packed = kvs_slice(copy, size);
    return kvs_write_begin(copy + p.begin, len);
}

int packed_get(struct collection *k, enum space space, struct kvs_slice name,
               struct kvs_slice *ret_value)
{
    struct place p = packed_find(k, space, name, 0);

    *ret_value = p.value;
    return p.begin != p.end;
}

static size_t packed_size(size_t name_len, size_t value_len)
{
    return (name_len < 64 ? 1 : 2) + name_len + (value_len < 128 ? 1 : 2) + value_len;
}

int packed_has_room(const struct collection *k, struct pair first, uint64_t count)
{
    uint64_t others = (count - 1) * packed_size(first.name.len, 0);

    return k->packed.len + packed_size(first.name.len, first.value.len) + others <= PACKED_SIZE_MAX;
}

int packed_put(struct collection *k, enum space space, struct kvs_slice name,
               struct kvs_slice value)
{
    struct place p = packed_find(k, space, name, space == ORDERED);
    size_t len = packed_size(name.len, value.len);
    struct kvs_writer w;

    if (p.others >= PACKED_COUNT_MAX || k->packed.len - (p.end - p.begin) + len > PACKED_SIZE_MAX ||
        k->copies > COPIES_MAX) {
        return 0;
    }
    if (p.begin != p.end && kvs_slice_eq(p.value, value)) {
        return 1;
    }
    w = packed_splice(k, p, len);
    if (w.begin != NULL) {
        kvs_write_varint(&w, 2 * name.len + (space == ORDERED));
        kvs_write_bytes(&w, name.ptr, name.len);
        kvs_write_varint(&w, value.len);
        kvs_write_bytes(&w, value.ptr, value.len);
    }
    return 1;
}

void packed_delete(struct collection *k, enum space space, struct kvs_slice name)
{
    (void)packed_splice(k, packed_find(k, space, name, 0), 0);
}
