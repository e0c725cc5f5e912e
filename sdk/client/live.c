/* SPDX-License-Identifier: MIT
 *
 * Finds the differences that a page makes to the result of a live query; see kvs_live, and "Live
 * queries" in protocol.md. Of each item, only its name and version are kept. */
#include <jansson.h>
#include <stdlib.h>

#include "client_private.h"

/* An entry is a string of jansson with this head, and then the key and the partition key. */
struct head {
    uint64_t reset_count; /* when a page last had the item */
    uint64_t expires_at_ms;
    size_t key_len;
    char version[32];
};

struct live {
    json_t *entries; /* by id */
    uint64_t reset_count;
    int has_stale;   /* some entries may be from before the last reset */
    int needs_ready; /* the program has not heard that the present result is complete */
    int has_failed;  /* an entry is missing for lack of memory */
};

/* The differences of one page. */
struct turn {
    struct live *live;
    struct record *page;
    struct kvs_item *items;
    size_t count;
};

struct live *live_new(void)
{
    struct live *l = malloc(sizeof *l);
    json_t *entries = json_object();

    if (l == NULL || entries == NULL) {
        free(l);
        json_decref(entries);
        return NULL;
    }
    *l = (struct live){.entries = entries, .needs_ready = 1};
    return l;
}

void live_free(struct live *l)
{
    if (l != NULL) {
        json_decref(l->entries);
        free(l);
    }
}

static struct head head_of(const json_t *entry)
{
    struct head head = {0};

    if (entry != NULL) {
        memcpy(&head, json_string_value(entry), sizeof head);
    }
    return head;
}

static int take_item(struct turn *t, const struct kvs_item *item)
{
    const json_t *entry = json_object_get(t->live->entries, item->id);
    struct head old = head_of(entry),
                now = {t->live->reset_count, item->expires_at_ms, item->key.len, ""};
    struct kvs_buf b;
    int failed;

    memcpy(now.version, item->version, strnlen(item->version, sizeof now.version - 1));
    if (entry == NULL || old.expires_at_ms != now.expires_at_ms ||
        strcmp(old.version, now.version) != 0) {
        t->items[t->count] = *item;
        t->items[t->count++].change = entry == NULL ? KVS_CHANGE_ENTER : KVS_CHANGE_CHANGE;
    }
    kvs_buf_init(&b, &client_heap, &client_memory);
    kvs_buf_append(&b, &now, sizeof now);
    kvs_buf_append(&b, item->key.ptr, item->key.len);
    kvs_buf_append(&b, item->partition_key.ptr, item->partition_key.len);
    failed = b.failed || json_object_set_new_nocheck(t->live->entries, item->id,
                                                     json_stringn_nocheck(b.ptr, b.len)) != 0;
    kvs_buf_fini(&b);
    return failed;
}

static int take_removal(struct turn *t, const char *id)
{
    const json_t *entry = json_object_get(t->live->entries, id);
    struct kvs_slice keys, own_id = kvs_slice_str(id);
    size_t key_len = head_of(entry).key_len;

    if (entry == NULL) {
        return 0;
    }
    keys = kvs_slice(json_string_value(entry) + sizeof(struct head),
                     json_string_length(entry) - sizeof(struct head));
    if (record_keep(t->page, &keys) != 0 || record_keep(t->page, &own_id) != 0) {
        return 1;
    }
    t->items[t->count++] =
        (struct kvs_item){.key = kvs_slice(keys.ptr, key_len),
                          .partition_key = kvs_slice(keys.ptr + key_len, keys.len - key_len),
                          .change = KVS_CHANGE_LEAVE,
                          .id = own_id.ptr};
    (void)json_object_del(t->live->entries, own_id.ptr);
    return 0;
}

/* Removes the items that have not come again since the last reset. */
static int remove_stale(struct turn *t)
{
    const char *id;
    json_t *entry;
    void *next;
    int failed = 0;

    json_object_foreach_safe(t->live->entries, next, id, entry)
    {
        if (head_of(entry).reset_count != t->live->reset_count) {
            failed |= take_removal(t, id);
        }
    }
    t->live->has_stale = 0;
    return failed;
}

int live_take(struct live *l, struct record *page)
{
    int sweeps = page->is_ready && (l->has_stale || page->is_reset);
    size_t most = page->r.item_count + (sweeps ? json_object_size(l->entries) : 0) + 1;
    struct turn t = {l, page, kvs_arena_alloc(&page->arena, most * sizeof *t.items), 0};

    if (t.items == NULL || l->has_failed) {
        return KVS_ENOMEM;
    }
    l->reset_count += page->is_reset != 0;
    l->has_stale |= page->is_reset;
    for (size_t i = 0; i < page->r.item_count; i++) {
        const struct kvs_item *item = &page->r.items[i];

        l->has_failed |= item->sort != NULL ? take_item(&t, item) : take_removal(&t, item->id);
    }
    l->has_failed |= sweeps && remove_stale(&t);
    l->needs_ready |= t.count > 0;
    if (page->is_ready && l->needs_ready) {
        t.items[t.count++] = (struct kvs_item){.change = KVS_CHANGE_READY};
        l->needs_ready = 0;
    }
    page->r.items = t.items;
    page->r.item_count = t.count;
    return l->has_failed ? KVS_ENOMEM : 0;
}
