/* SPDX-License-Identifier: MIT
 *
 * Cursors through the entries of one partition key: those in a twin, and those of its namesake. See
 * items/twins.c. */
#include "operations/operations.h"

void twin_seek(struct partition_cursor *c, struct kvs_slice from, uint32_t mode)
{
    struct kvs_index_map *twin =
        c->secondary == 0 ? c->p->items.twin : secondary_find(&c->p->items, c->secondary)->twin;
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
    void *e =
        s->def.id == n->c->secondary ? secondary_entry(&n->c->p->items, s, n->name, encoded) : NULL;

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
    struct item *it = c->p->conf.index->get(c->p->items.index, n.name);

    c->at.entry = NULL;
    if (it != NULL && c->secondary == 0) {
        nearest_offer(&n, it);
    }
    for (; it != NULL && c->secondary != 0; it = version_older(&c->p->items, it)) {
        (void)secondaries_each(&c->p->items, it, nearest_visit, &n);
    }
}
