/* SPDX-License-Identifier: MIT
 *
 * Reads single items. */
#include "operations/operations.h"

/* Whether the item has expired. Reads the clock only for items with a deadline. */
static int gone_by(const struct partition *p, const struct item *it)
{
    return (it->flags & ITEM_EXPIRES) != 0 && item_expired(it, kvs_now_ms(p->host));
}

int version_undecided(const struct partition *p, const struct item *newest, uint64_t now_ms)
{
    const struct item *it = newest, *next = NULL;

    while (it != NULL && item_pending(&p->items, it)) {
        next = it;
        it = version_older(&p->items, it);
    }
    if (it == NULL || (it->flags & ITEM_TOMBSTONE) != 0 || !item_expired(it, now_ms)) {
        return 0;
    }
    if (may_lack_renewals(&p->log)) {
        return 1;
    }
    return next != NULL ? (next->flags & ITEM_TOMBSTONE) == 0 : item_is_held(p, it);
}

int partition_get(struct partition *p, struct kvs_slice key, struct kvs_slice partition_key,
                  uint32_t read, struct item_view *ret_item)
{
    struct item *it;
    char room[KVS_KEY_SIZE_MAX];

    p->counts.reads++;
    access_count(p, key, partition_key);
    it = version_visible(&p->items, newest_version(&p->items, key, partition_key), read);
    it = it == NULL || gone_by(p, it) ? NULL : it;
    get_count(p, it);
    if (it == NULL) {
        return 0;
    }
    item_view_fill(&p->items, it, ret_item, room);
    ret_item->key = key; /* the caller's key, since `room` is only valid here */
    ret_item->partition_key = partition_key.len > 0 ? partition_key : key;
    return 1;
}

int partition_undecided(const struct partition *p, struct kvs_slice key,
                        struct kvs_slice partition_key)
{
    return version_undecided(p, newest_version(&p->items, key, partition_key), kvs_now_ms(p->host));
}

struct indexes_visit {
    void (*fn)(void *arg, const struct item_index *key);
    void *arg;
};

static int index_visit(void *arg, struct secondary *s, struct kvs_slice encoded)
{
    const struct indexes_visit *v = arg;

    v->fn(v->arg, &(struct item_index){NULL, s->def.name, s->def.type, encoded});
    return 0;
}

void partition_item_indexes(struct partition *p, const struct item_view *item,
                            void (*fn)(void *arg, const struct item_index *key), void *arg)
{
    struct indexes_visit v = {fn, arg};

    if (item->item != NULL) {
        (void)secondary_keys_visit(
            item->item, &(struct key_visit){&p->items, index_visit, &v, .skips_compound = 1});
    }
    for (const struct item_index *key = item->indexes; key != NULL; key = key->next) {
        fn(arg, key);
    }
}
