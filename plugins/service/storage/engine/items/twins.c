/* SPDX-License-Identifier: MIT
 *
 * Twins, in which the entries of one partition key lie together.
 *
 * The twin of an ordered index points to the same entries as that index, but only to those of items
 * with a partition key. Its keys begin four bytes earlier, with the tag: a hash of the partition
 * key. So after the tag, both have the same order and the same positions. Readers still compare the
 * partition key, because two of them can have the same tag. A twin exists only in memory, and only
 * from its first entry on.
 *
 * The namesake of a partition key is the item that has it as its key. It belongs to the same items,
 * but is in no twin. */
#include "items/items.h"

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

static int twin_put(struct items *items, struct kvs_index_map **twin,
                    struct kvs_slice (*key_of)(void *arg, const void *entry), void *entry)
{
    struct kvs_index_conf conf = {.key_of = key_of, .tag = &storage_index};
    void *old;

    if (*twin == NULL &&
        items->conf->ordered->map_new(items->conf->ordered_self, &conf, twin) != 0) {
        return KVS_ENOMEM;
    }
    return items->conf->ordered->put(*twin, entry, &old);
}

int names_put_tagged(struct items *items, struct item *it, void **ret_old)
{
    int rc = items->conf->index->put(items->index, it, ret_old);

    if (rc != 0 || items->conf->index->seek == NULL || items->conf->ordered == NULL) {
        return rc; /* an unordered table has no lists */
    }
    rc = twin_put(items, &items->twin, key_of_item, it);
    if (rc != 0) {
        KVS_ASSERT(items->host, *ret_old == NULL); /* replacing never fails */
        (void)items->conf->index->del(items->index, item_name(it));
    }
    return rc;
}

void names_del(struct items *items, const struct item *it)
{
    (void)items->conf->index->del(items->index, item_name(it));
    if (items->twin != NULL && item_has_tag(it)) {
        (void)items->conf->ordered->del(items->twin, item_twin_key(it));
    }
}

int entries_put(struct items *items, struct secondary *s, struct entry *e)
{
    void *old;
    int rc = items->conf->ordered->put(s->map, e, &old);

    if (rc == 0 && e->has_tag) {
        rc = twin_put(items, &s->twin, key_of_entry, e);
        if (rc != 0) {
            (void)items->conf->ordered->del(s->map, entry_position(e));
        }
    }
    return rc;
}

void entries_del(struct items *items, struct secondary *s, const struct entry *e)
{
    (void)items->conf->ordered->del(s->map, entry_position(e));
    if (e->has_tag) {
        (void)items->conf->ordered->del(s->twin, entry_twin_key(e));
    }
}
