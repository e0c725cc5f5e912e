/* SPDX-License-Identifier: MIT
 *
 * Twins, in which the entries of one partition key lie together; see partition_private.h.
 *
 * The twin of an ordered index points to the same entries as that index, but only to those of items
 * with a partition key. Its keys begin four bytes earlier, with the tag: a hash of the partition
 * key. So after the tag, both have the same order and the same positions. Readers still compare the
 * partition key, because two of them can have the same tag. A twin exists only in memory, and only
 * from its first entry on.
 *
 * The namesake of a partition key is the item that has it as its key. It belongs to the same items,
 * but is in no twin. */
#include "partition_private.h"

static struct kvs_slice key_of_item(void *arg, const void *item)
{
    (void)arg;
    return item_twin_key(item);
}

static struct kvs_slice key_of_entry(void *arg, const void *entry)
{
    (void)arg;
    return entry_twin_key(entry);
}

static int twin_put(struct partition *p, struct kvs_index_map **twin,
                    struct kvs_slice (*key_of)(void *arg, const void *entry), void *entry)
{
    struct kvs_index_conf conf = {.key_of = key_of, .tag = &storage_index};
    void *old;

    if (*twin == NULL && p->conf.ordered->map_new(p->conf.ordered_self, &conf, twin) != 0) {
        return KVS_ENOMEM;
    }
    return p->conf.ordered->put(*twin, entry, &old);
}

int names_put_tagged(struct partition *p, struct item *it, void **ret_old)
{
    int rc = p->conf.index->put(p->index, it, ret_old);

    if (rc != 0 || p->conf.index->seek == NULL || p->conf.ordered == NULL) {
        return rc; /* an unordered table has no lists */
    }
    rc = twin_put(p, &p->twin, key_of_item, it);
    if (rc != 0) {
        KVS_ASSERT(p->host, *ret_old == NULL); /* replacing never fails */
        (void)p->conf.index->del(p->index, item_name(it));
    }
    return rc;
}

void names_del(struct partition *p, const struct item *it)
{
    (void)p->conf.index->del(p->index, item_name(it));
    if (p->twin != NULL && item_has_tag(it)) {
        (void)p->conf.ordered->del(p->twin, item_twin_key(it));
    }
}

int entries_put(struct partition *p, struct secondary *s, struct entry *e)
{
    void *old;
    int rc = p->conf.ordered->put(s->map, e, &old);

    if (rc == 0 && e->has_tag) {
        rc = twin_put(p, &s->twin, key_of_entry, e);
        if (rc != 0) {
            (void)p->conf.ordered->del(s->map, entry_position(e));
        }
    }
    return rc;
}

void entries_del(struct partition *p, struct secondary *s, const struct entry *e)
{
    (void)p->conf.ordered->del(s->map, entry_position(e));
    if (e->has_tag) {
        (void)p->conf.ordered->del(s->twin, entry_twin_key(e));
    }
}

/* ---- cursors --------------------------------------------------------------------------------- */

void twin_seek(struct partition_cursor *c, struct kvs_slice from, uint32_t mode)
{
    struct kvs_index_map *twin =
        c->secondary == 0 ? c->p->twin : secondary_find(c->p, c->secondary)->twin;
    char key[TAG_SIZE + KVS_INDEX_MAP_KEY_MAX];
    size_t len = TAG_SIZE + from.len;

    KVS_ASSERT(c->p->host, len <= sizeof key);
    c->tag = tag_of(c->owner);
    kvs_put_u32(key, c->tag);
    if (from.len > 0) {
        memcpy(key + TAG_SIZE, from.ptr, from.len);
    } else if (c->descending) {
        len = position_behind(key, TAG_SIZE);
    }
    if (twin != NULL) {
        c->ops->seek(twin, kvs_slice(key, len), mode, &c->at);
    }
}

int twin_is_left(const struct partition_cursor *c)
{
    return kvs_get_u32(position_in(c->secondary, c->at.entry).ptr - TAG_SIZE) != c->tag;
}

/* Looks for the entry of the namesake that the cursor meets first. */
struct nearest {
    struct partition_cursor *c;
    struct kvs_slice name, from;
    int includes_from;
};

static void nearest_offer(struct nearest *n, void *entry)
{
    struct partition_cursor *c = n->c;
    struct kvs_slice at = position_in(c->secondary, entry);
    int sign = c->descending ? -1 : 1;
    int order = n->from.ptr == NULL ? 1 : sign * kvs_slice_cmp(at, n->from);

    if (order < 0 || (order == 0 && !n->includes_from)) {
        return;
    }
    if (c->at.entry == NULL ||
        sign * kvs_slice_cmp(at, position_in(c->secondary, c->at.entry)) < 0) {
        c->at.entry = entry;
    }
}

static int nearest_visit(void *nearest, struct secondary *s, struct kvs_slice encoded)
{
    struct nearest *n = nearest;
    void *e = s->def.id == n->c->secondary ? secondary_entry(n->c->p, s, n->name, encoded) : NULL;

    if (e != NULL) {
        nearest_offer(n, e);
    }
    return 0;
}

void namesake_seek(struct partition_cursor *c, struct kvs_slice from, uint32_t mode)
{
    char room[NAME_SIZE_MAX];
    struct nearest n = {c, name_make(c->owner, kvs_slice(NULL, 0), room), from,
                        mode == KVS_INDEX_GE || mode == KVS_INDEX_LE};
    struct item *it = c->p->conf.index->get(c->p->index, n.name);

    c->at.entry = NULL;
    if (it != NULL && c->secondary == 0) {
        nearest_offer(&n, it);
    }
    for (; it != NULL && c->secondary != 0; it = version_older(c->p, it)) {
        (void)secondaries_each(c->p, it, nearest_visit, &n);
    }
}
