/* SPDX-License-Identifier: MIT
 *
 * Calls that combine several pages of a list or query: a page that is full, and a count. See
 * kvs/client.h, and "Pages" in protocol.md. */
#include "client_private.h"

#define PAGE_ITEMS_DEFAULT 100u

/* Requests the pages of one range, one after the other. */
struct reader {
    struct kvs_client *client;
    const char *table;
    struct kvs_query query;
    uint64_t deadline_ms; /* shared by pages that make no progress */
};

static struct reader reader_of(struct kvs_client *c, const char *table,
                               const struct kvs_query *query)
{
    struct reader reader = {.client = c, .table = table};

    if (query != NULL) {
        reader.query = *query;
    }
    reader.deadline_ms = wire_now_ms() + client_timeout_ms(c, reader.query.timeout_ms);
    return reader;
}

static struct kvs_result *fetch(struct reader *reader, const char *cursor, enum page_kind kind)
{
    struct kvs_client *c = reader->client;
    struct waiter w = {NULL};
    struct kvs_result *page;
    struct call *call;
    int rc;

    if (wire_now_ms() >= reader->deadline_ms) {
        return page_stuck();
    }
    rc = page_start(c, reader->table, &reader->query, cursor, kind, waiter_done, &w, &call);
    if (waiter_wait(c, rc, &w, &page) == 0 && page_has_progress(page)) {
        reader->deadline_ms = wire_now_ms() + client_timeout_ms(c, reader->query.timeout_ms);
    }
    return page;
}

static struct record *record_of(struct kvs_result *r)
{
    return (struct record *)(void *)r;
}

/* Puts the items of the earlier pages before those of the last one. `earlier` is their list,
 * beginning with the latest, and count is the number of all items. */
static int join(struct record *last, const struct record *earlier, size_t count)
{
    struct kvs_item *items = kvs_arena_alloc(&last->arena, count * sizeof *items);
    size_t at = count;

    if (items == NULL) {
        return KVS_ENOMEM;
    }
    for (const struct record *page = last; page != NULL;
         page = page == last ? earlier : page->next) {
        at -= page->r.item_count;
        if (page->r.item_count > 0) {
            memcpy(items + at, page->r.items, page->r.item_count * sizeof *items);
        }
    }
    KVS_ASSERT(&client_heap, at == 0);
    last->r.items = items;
    last->r.item_count = count;
    return 0;
}

int kvs_page_run(struct kvs_client *c, const char *table, const struct kvs_query *query,
                 const char *cursor, struct kvs_result **ret_result)
{
    struct reader reader = reader_of(c, table, query);
    size_t limit = reader.query.page_items == 0 ? PAGE_ITEMS_DEFAULT : reader.query.page_items;
    struct kvs_result *page = NULL, *before;
    struct record *earlier = NULL;
    size_t count = 0;
    int rc;

    cursor = cursor == NULL || *cursor == '\0' ? NULL : cursor;
    do {
        before = page;
        reader.query.page_items =
            (uint32_t)(limit - count < KVS_LIST_LIMIT_MAX ? limit - count : KVS_LIST_LIMIT_MAX);
        page = fetch(&reader, before == NULL ? cursor : before->next, PAGE_ITEMS);
        count += page->item_count;
        if (before != NULL && before->item_count > 0) {
            record_of(before)->next = earlier;
            earlier = record_of(before);
        } else {
            kvs_result_free(before);
        }
    } while (page->code == 0 && page->next != NULL && count < limit);
    if (earlier != NULL && page->code == 0 && join(record_of(page), earlier, count) != 0) {
        kvs_result_free(page);
        page = record_no_memory();
    }
    if (page->code == 0) {
        record_of(page)->parts = earlier;
    } else if (earlier != NULL) {
        kvs_result_free(&earlier->r); /* with those that follow it */
    }
    rc = page->code;
    result_hand_over(page, ret_result);
    return rc;
}

int kvs_count_run(struct kvs_client *c, const char *table, const struct kvs_query *query,
                  uint64_t *ret_count, struct kvs_result **ret_result)
{
    struct reader reader = reader_of(c, table, query);
    struct kvs_result *page = NULL;
    uint64_t count = 0;
    int rc;

    do {
        struct kvs_result *before = page;

        page = fetch(&reader, before == NULL ? NULL : before->next, PAGE_COUNT);
        kvs_result_free(before);
        count += page->code == 0 ? record_of(page)->count : 0;
    } while (page->code == 0 && page->next != NULL);
    rc = page->code;
    if (rc == 0) {
        *ret_count = count;
    }
    result_hand_over(page, ret_result);
    return rc;
}
