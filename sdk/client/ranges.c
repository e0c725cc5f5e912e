/* SPDX-License-Identifier: MIT
 *
 * Calls that combine several pages of a list or query: a page that is full, and a count. See
 * kvs/client.h, and "Pages" in protocol.md. */
#include "client_private.h"

#define PAGE_ITEMS_DEFAULT 100u

/* Requests the pages of one range, one after the other. */
struct reader {
    struct kvs_client *client;
    struct page_ask ask;
    uint64_t deadline_ms; /* shared by pages that make no progress */
};

static struct reader reader_of(struct kvs_client *c, const char *table,
                               const struct kvs_query *query, enum page_kind kind)
{
    struct reader reader = {.client = c, .ask = {.kind = kind, .table = table}};

    if (query != NULL) {
        reader.ask.query = *query;
    }
    reader.deadline_ms = wire_now_ms() + client_timeout_ms(c, reader.ask.query.timeout_ms);
    return reader;
}

static struct kvs_result *fetch(struct reader *reader, const char *cursor)
{
    struct kvs_client *c = reader->client;
    struct kvs_result *page;

    if (wire_now_ms() >= reader->deadline_ms) {
        return page_stuck();
    }
    reader->ask.cursor = cursor == NULL || *cursor == '\0' ? NULL : cursor;
    page = page_run(c, &reader->ask);
    if (page->code == 0 && page_has_progress(page)) {
        reader->deadline_ms = wire_now_ms() + client_timeout_ms(c, reader->ask.query.timeout_ms);
    }
    return page;
}

static struct record *record_of(struct kvs_result *r)
{
    return (struct record *)(void *)r;
}

/* Gives the page that was read last the items of all, and the cursor that leads back from the
 * first. `earlier` lists the others, beginning with the latest. All have `count` items together. */
static int join(struct record *last, const struct record *earlier, size_t count, int is_backwards)
{
    struct kvs_item *items = kvs_arena_alloc(&last->arena, (count + 1) * sizeof *items);
    size_t done = 0;

    if (items == NULL) {
        return KVS_ENOMEM;
    }
    for (const struct record *page = last; page != NULL;
         page = page == last ? earlier : page->next) {
        size_t n = page->r.item_count;

        if (n > 0) {
            memcpy(items + (is_backwards ? done : count - done - n), page->r.items,
                   n * sizeof *items);
        }
        done += n;
        if (is_backwards) {
            last->r.next = page->r.next;
        } else {
            last->r.previous = page->r.previous;
        }
    }
    KVS_ASSERT(&client_heap, done == count);
    last->r.items = items;
    last->r.item_count = count;
    return 0;
}

static int read_full_page(struct reader *reader, const char *cursor, struct kvs_result **ret_result)
{
    uint32_t *asked = &reader->ask.query.page_items;
    size_t limit = *asked == 0 ? PAGE_ITEMS_DEFAULT : *asked, count = 0;
    int rc, is_backwards = reader->ask.kind == PAGE_BEFORE;
    struct kvs_result *page = NULL, *before;
    struct record *earlier = NULL;

    do {
        before = page;
        *asked =
            (uint32_t)(limit - count < KVS_LIST_LIMIT_MAX ? limit - count : KVS_LIST_LIMIT_MAX);
        page = fetch(reader, cursor);
        cursor = is_backwards ? page->previous : page->next;
        count += page->item_count;
        if (before != NULL && (before->item_count > 0 || earlier == NULL)) {
            record_of(before)->next = earlier;
            earlier = record_of(before);
        } else {
            kvs_result_free(before);
        }
    } while (page->code == 0 && cursor != NULL && count < limit);
    if (earlier != NULL && page->code == 0 &&
        join(record_of(page), earlier, count, is_backwards) != 0) {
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

int kvs_page_run(struct kvs_client *c, const char *table, const struct kvs_query *query,
                 const char *cursor, struct kvs_result **ret_result)
{
    struct reader reader = reader_of(c, table, query, PAGE_ITEMS);

    return read_full_page(&reader, cursor, ret_result);
}

int kvs_page_before(struct kvs_client *c, const char *table, const struct kvs_query *query,
                    const char *previous, struct kvs_result **ret_result)
{
    struct reader reader = reader_of(c, table, query, PAGE_BEFORE);

    return read_full_page(&reader, previous, ret_result);
}

int kvs_stats_run(struct kvs_client *c, const char *table, const struct kvs_query *query,
                  const char *of, const char *group_by, const char *cursor,
                  struct kvs_result **ret_result)
{
    struct reader reader = reader_of(c, table, query, PAGE_COUNT);
    struct kvs_result *page;
    int rc;

    reader.ask.stats = of;
    reader.ask.group_by = group_by;
    page = fetch(&reader, cursor);
    rc = page->code;
    result_hand_over(page, ret_result);
    return rc;
}

int kvs_count_run(struct kvs_client *c, const char *table, const struct kvs_query *query,
                  uint64_t *ret_count, struct kvs_result **ret_result)
{
    struct reader reader = reader_of(c, table, query, PAGE_COUNT);
    struct kvs_result *page = NULL;
    uint64_t count = 0;
    int rc;

    do {
        struct kvs_result *before = page;

        page = fetch(&reader, before == NULL ? NULL : before->next);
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
