/* SPDX-License-Identifier: MIT
 *
 * Creates and frees the items of a partition, with their indexes. */
#include "items/items.h"
#include "kvs/procedure.h"

#define RING_MIN  64u
#define NOTE_TYPE "\x01note" /* not printable, so no client can give it */

static struct kvs_slice primary_key(void *arg, const void *entry)
{
    (void)arg;
    return item_name(entry);
}

static struct kvs_slice expiry_key(void *arg, const void *entry)
{
    (void)arg;
    return item_expiry_key(entry);
}

/* Ranks are for procedures without a partition key, so they count what those see. */
static int is_counted(void *arg, const void *entry)
{
    const struct item *it = entry;

    (void)arg;
    return (it->flags & ITEM_TOMBSTONE) == 0 && item_partition_key_len(it) == 0;
}

static int maps_new(struct items *items)
{
    struct kvs_index_conf primary = {.key_of = primary_key, .tag = &storage_index};
    struct kvs_index_conf expiry = {.key_of = expiry_key, .tag = &storage_index};
    int rc = items->conf->index->map_new(items->conf->index_self, &primary, &items->index);

    if (rc == 0 && items->conf->index->rank_by != NULL) {
        items->conf->index->rank_by(items->index, is_counted);
    }
    if (rc == 0 && items->conf->ordered != NULL) {
        rc = items->conf->ordered->map_new(items->conf->ordered_self, &expiry, &items->expiry);
    }
    return rc;
}

int items_init(struct items *items, const struct partition_conf *conf)
{
    items->host = conf->host;
    items->conf = conf;
    items->types[items->type_count++] = kvs_slice_str("");
    items->types[items->type_count++] = kvs_slice_str(KVS_PART_TYPE);
    items->types[items->type_count++] = kvs_slice_str(NOTE_TYPE);
    kvs_buf_init(&items->scratch, items->host, &storage_other);
    item_walk_init(&items->build.walk, items->host);
    items->build.walk.prefetches = 1;
    items->ring_cap = RING_MIN;
    items->ring = kvs_alloc(items->host, &storage_other, items->ring_cap * sizeof *items->ring);
    return items->ring == NULL ? KVS_ENOMEM : maps_new(items);
}

static int item_free_visit(void *arg, void *entry)
{
    struct items *items = arg;

    item_free(items->host, items->slabs, entry);
    return 0;
}

/* Frees the superseded versions, which only the ring refers to. */
static void ring_free(struct items *items)
{
    for (uint64_t o = items->purged; items->ring != NULL && o < items->leo; o++) {
        struct item *previous = pending_at(items, o)->previous;

        if (previous != NULL) {
            item_free(items->host, items->slabs, previous);
        }
    }
    kvs_free(items->host, &storage_other, items->ring, items->ring_cap * sizeof *items->ring);
}

void items_fini(struct items *items)
{
    ring_free(items);
    secondaries_free(items);
    if (items->expiry != NULL) {
        items->conf->ordered->map_free(items->expiry);
    }
    if (items->twin != NULL) {
        items->conf->ordered->map_free(items->twin);
    }
    if (items->index != NULL) {
        (void)items->conf->index->each(items->index, item_free_visit, items);
        items->conf->index->map_free(items->index);
    }
    slabs_end(items->slabs);
    slabs_end(items->entry_slabs);
    epoch_table_fini(items->host, &storage_other, &items->item_epochs);
    for (uint32_t i = TYPE_NOTE + 1; i < items->type_count; i++) {
        kvs_free(items->host, &storage_other, (void *)(uintptr_t)items->types[i].ptr,
                 items->types[i].len);
    }
    kvs_buf_fini(&items->scratch);
    item_walk_reset(&items->build.walk);
}
