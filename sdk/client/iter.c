/* SPDX-License-Identifier: MIT
 *
 * Iterators over lists, queries and changes; see kvs/client.h. As soon as an iterator has received
 * a page, it requests the next one, so that the servers work while the caller processes the items.
 * That may take any time, so it does not count towards the timeout of the request. */
#include <stdlib.h>

#include "client_private.h"

/* ---- iterators ------------------------------------------------------------------------------- */

/* A page that was requested. It may arrive after the iterator was freed. */
struct page {
    struct kvs_result *result;
    struct call *call; /* valid until the result has arrived */
    int is_unwanted, is_repeated;
};

struct kvs_iter {
    struct kvs_client *client;
    struct record *texts;  /* owns the copies of table and query */
    struct page_ask ask;   /* with the cursor of the last request */
    struct live *live;     /* or NULL */
    int of_changes, early; /* early: the code with which kvs_watch has failed */
    struct kvs_buf from;   /* for changes: the cursor with which the current page was requested */
    /* now: the current page; failed: the reason why there is no next one. */
    struct kvs_result *now, *failed;
    size_t at;           /* index in now->items */
    struct page *coming; /* the next page, or NULL */
    uint64_t left_ms;    /* when the caller last stopped waiting for that */
};

static void page_done(void *arg, struct kvs_result *take_result)
{
    struct page *p = arg;

    if (p->is_unwanted) {
        kvs_result_free(take_result);
        free(p);
    } else {
        p->result = take_result;
    }
}

int kvs_iter_begin(struct kvs_client *c, const char *table, const struct kvs_query *query,
                   struct kvs_iter **ret_iter)
{
    struct kvs_iter *it = calloc(1, sizeof *it);
    int failed;

    if (it != NULL) {
        it->texts = record_new();
    }
    if (it == NULL || it->texts == NULL) {
        free(it);
        return KVS_ENOMEM;
    }
    it->client = c;
    kvs_buf_init(&it->from, &client_heap, &client_memory);
    it->ask.table = record_text(it->texts, kvs_slice_str(table));
    it->ask.query = query == NULL ? (struct kvs_query){.index = NULL} : *query;
    it->ask.query.index = it->ask.query.index == NULL
                              ? NULL
                              : record_text(it->texts, kvs_slice_str(it->ask.query.index));
    failed =
        record_keep(it->texts, &it->ask.query.prefix) |
        record_keep(it->texts, &it->ask.query.start) | record_keep(it->texts, &it->ask.query.end) |
        record_keep(it->texts, &it->ask.query.eq) |
        record_keep(it->texts, &it->ask.query.partition_key) |
        record_keep(it->texts, &it->ask.query.from) | record_keep(it->texts, &it->ask.query.to) |
        clauses_keep(it->texts, &it->ask.query.clauses) |
        record_keep_list(it->texts, &it->ask.query.eq_list);
    if (failed) {
        kvs_iter_end(it);
        return KVS_ENOMEM;
    }
    *ret_iter = it;
    return 0;
}

void kvs_iter_end(struct kvs_iter *it)
{
    if (it == NULL) {
        return;
    }
    process_check_fork(it->client);
    if (it->coming != NULL && it->coming->result == NULL) {
        it->coming->is_unwanted = 1;
        if (it->of_changes) { /* the server may wait for a long time */
            call_cancel(it->coming->call);
        }
    } else if (it->coming != NULL) {
        kvs_result_free(it->coming->result);
        free(it->coming);
    }
    kvs_result_free(it->now);
    kvs_result_free(it->failed);
    kvs_result_free(&it->texts->r);
    kvs_buf_fini(&it->from);
    live_free(it->live);
    free(it);
}

/* Returns the cursor of the page after the current one. NULL stands for the first page. */
static const char *next_cursor(const struct kvs_iter *it)
{
    return it->now != NULL ? it->now->next : it->from.len > 0 ? it->from.ptr : NULL;
}

/* Requests the next page, or the first one. */
static int ask(struct kvs_iter *it)
{
    int rc;

    it->coming = calloc(1, sizeof *it->coming);
    if (it->coming == NULL) {
        return KVS_ENOMEM;
    }
    it->ask.cursor = next_cursor(it);
    rc = page_start(it->client, &it->ask, page_done, it->coming, &it->coming->call);
    if (rc != 0) {
        free(it->coming);
        it->coming = NULL;
    }
    return rc;
}

static int set_from(struct kvs_iter *it, const char *cursor)
{
    kvs_buf_clear(&it->from);
    if (cursor != NULL) {
        kvs_buf_append(&it->from, cursor, strlen(cursor) + 1);
    }
    return it->from.failed ? KVS_ENOMEM : 0;
}

/* Called when the caller begins to wait for the next page. Its request may have run out of time
 * already, if the program has made other calls. A watch may be polled all the time, and must still
 * notice an outage, so only its long pauses are excused. */
static int resume(struct kvs_iter *it)
{
    uint64_t pause_ms = wire_now_ms() - it->left_ms;
    struct page *p = it->coming;
    int rc;

    if (p->result == NULL) {
        if (!it->of_changes || pause_ms >= p->call->try_timeout_ms) {
            call_extend(p->call, pause_ms);
        }
        return 0;
    }
    rc = p->result->code;
    if (p->is_repeated || (rc != KVS_ETIMEDOUT && rc != KVS_EUNREACHABLE && rc != KVS_EBUSY)) {
        return 0;
    }
    kvs_result_free(p->result);
    free(p);
    rc = ask(it);
    if (rc == 0) {
        it->coming->is_repeated = 1;
    }
    return rc;
}

/* Makes a page that has arrived the current one, unless it is an error. */
static int take_page(struct kvs_iter *it, struct kvs_result *take_result)
{
    struct kvs_result *r = take_result;

    if (r->code != 0 && it->ask.kind == PAGE_CHANGES) {
        r = feed_divide(it->client, &it->ask, r);
    }
    if (r->code == 0 &&
        ((it->of_changes && it->now != NULL && set_from(it, it->now->next) != 0) ||
         (it->live != NULL && live_take(it->live, (struct record *)(void *)r) != 0))) {
        kvs_result_free(r); /* the page is requested again later */
        r = record_no_memory();
    }
    kvs_result_free(it->failed);
    it->failed = r->code != 0 ? r : NULL;
    if (r->code != 0) {
        return r->code;
    }
    kvs_result_free(it->now);
    it->now = r;
    it->at = 0;
    it->ask.idle_count = r->item_count > 0 ? 0 : it->ask.idle_count + 1;
    it->left_ms = wire_now_ms();
    /* If this request fails, the page is requested again when it is needed. */
    if (r->next != NULL && r->item_count > 0 && ask(it) == 0) {
        client_turn(it->client, 0);
    }
    return 0;
}

/* Waits for the next page, and makes it the current one. If the request has failed, `failed` gets
 * the result. If the page does not arrive in time, nothing changes. */
static int turn_page(struct kvs_iter *it, uint64_t until_ms)
{
    struct kvs_result *r;
    int rc;

    process_check_fork(it->client);
    rc = it->coming != NULL ? resume(it) : ask(it);
    while (rc == 0 && it->coming->result == NULL) {
        uint64_t now = wire_now_ms(), left = until_ms > now ? until_ms - now : 0;

        if (left == 0) {
            it->left_ms = now;
            return 0;
        }
        client_turn(it->client, left > INT32_MAX ? -1 : (int)left);
    }
    if (rc != 0) {
        return rc;
    }
    r = it->coming->result;
    free(it->coming);
    it->coming = NULL;
    return take_page(it, r);
}

/* Gives up waiting for an item. Without this, a server could send empty pages forever, each of them
 * in time. */
static int no_item(struct kvs_iter *it)
{
    kvs_result_free(it->failed);
    it->failed = page_stuck();
    return it->failed->code;
}

/* Returns the time at which kvs_iter_next has to return. */
static uint64_t patience_until(const struct kvs_iter *it)
{
    uint64_t ms = it->ask.query.timeout_ms, now = wire_now_ms();

    ms = ms != 0 ? ms : it->of_changes ? UINT64_MAX : it->client->conf.timeout_ms;
    return ms < UINT64_MAX - now ? now + ms : UINT64_MAX;
}

int kvs_iter_next(struct kvs_iter *it, const struct kvs_item **ret_item)
{
    uint64_t until_ms = 0;
    int rc = it->early;

    it->early = 0;
    while (rc == 0 && (it->now == NULL || it->at == it->now->item_count)) {
        until_ms = until_ms == 0 ? patience_until(it) : until_ms;
        if ((it->now != NULL && it->now->next == NULL) ||
            (it->of_changes && wire_now_ms() >= until_ms)) {
            *ret_item = NULL;
            return 0;
        }
        if (wire_now_ms() >= until_ms) {
            return no_item(it);
        }
        /* For lists, each page has its own timeout. */
        rc = turn_page(it, it->of_changes ? until_ms : UINT64_MAX);
        if (rc == 0 && !it->of_changes && page_has_progress(it->now)) {
            until_ms = 0; /* a filter may hide the items of many pages */
        }
    }
    if (rc == 0) {
        *ret_item = &it->now->items[it->at++];
    }
    return rc;
}

const struct kvs_result *kvs_iter_result(const struct kvs_iter *it)
{
    return it->failed != NULL ? it->failed : it->now;
}

/* ---- changes --------------------------------------------------------------------------------- */

/* Whether the query has members that only pages of items can obey. */
static int has_paging(const struct kvs_query *q)
{
    return q->descending || q->read != 0 || q->page_items != 0;
}

/* Whether it selects items by more than a prefix and a partition key. */
static int has_range(const struct kvs_query *q)
{
    return q->start.ptr != NULL || q->end.ptr != NULL || q->index != NULL || q->eq.ptr != NULL ||
           q->eq_list != NULL || q->from.ptr != NULL || q->to.ptr != NULL || q->exact ||
           q->clauses != NULL;
}

int kvs_watch(struct kvs_client *c, const char *table, const struct kvs_query *query,
              const char *cursor, struct kvs_iter **ret_iter)
{
    struct kvs_iter *it;
    int rc;

    if (query != NULL && (has_paging(query) || has_range(query))) {
        return KVS_EINVAL;
    }
    rc = kvs_iter_begin(c, table, query, &it);
    if (rc != 0) {
        return rc;
    }
    it->of_changes = 1;
    it->ask.kind = PAGE_CHANGES;
    if (set_from(it, cursor) != 0) {
        kvs_iter_end(it);
        return KVS_ENOMEM;
    }
    if (cursor == NULL) {
        it->early = turn_page(it, UINT64_MAX);
    }
    *ret_iter = it;
    return 0;
}

int kvs_live(struct kvs_client *c, const char *table, const struct kvs_query *query,
             struct kvs_iter **ret_iter)
{
    struct kvs_iter *it;
    int rc;

    if (query != NULL && (query->read != 0 || (query->descending && query->page_items == 0))) {
        return KVS_EINVAL;
    }
    rc = kvs_iter_begin(c, table, query, &it);
    if (rc != 0) {
        return rc;
    }
    it->of_changes = 1;
    it->ask.kind = PAGE_LIVE;
    it->live = live_new();
    if (it->live == NULL) {
        kvs_iter_end(it);
        return KVS_ENOMEM;
    }
    *ret_iter = it;
    return 0;
}

const char *kvs_iter_cursor(const struct kvs_iter *it)
{
    return it->now != NULL && it->at == it->now->item_count ? it->now->next
           : it->from.len > 0                               ? it->from.ptr
                                                            : NULL;
}
