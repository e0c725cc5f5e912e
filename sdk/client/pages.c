/* SPDX-License-Identifier: MIT
 *
 * Lists, queries and changes, page by page; see kvs/client.h. As soon as an iterator has received a
 * page, it requests the next one, so that the servers work while the caller processes the items.
 * That may take any time, so it does not count towards the timeout of the request. */
#include <stdio.h>
#include <stdlib.h>

#include "client_private.h"

/* ---- a page ---------------------------------------------------------------------------------- */

static void query_number(struct kvs_buf *b, const char *name, uint64_t value)
{
    char text[24];

    (void)snprintf(text, sizeof text, "%llu", (unsigned long long)value);
    query_bytes(b, name, kvs_slice_str(value == 0 ? NULL : text));
}

static void page_path(struct call *call, const char *table, const struct kvs_query *q,
                      const char *cursor, enum page_kind kind)
{
    struct kvs_buf b;

    kvs_buf_init(&b, &client_heap, &client_memory);
    path_of_table(&b, table, q->index == NULL ? "/items" : "/indexes/");
    if (q->index != NULL) {
        kvs_percent_encode(&b, kvs_slice_str(q->index));
        kvs_buf_append_str(&b, "/items");
        query_bytes(&b, "eq", q->eq);
        for (const char *const *eq = q->eq_list; eq != NULL && *eq != NULL; eq++) {
            query_bytes(&b, "eq", kvs_slice_str(*eq));
        }
        query_bytes(&b, "prefix", q->prefix.len == 0 ? kvs_slice(NULL, 0) : q->prefix);
        query_bytes(&b, "from", q->from);
        query_bytes(&b, "to", q->to);
    } else {
        query_bytes(&b, "prefix", q->prefix);
        query_bytes(&b, "start", q->start);
        query_bytes(&b, "end", q->end);
    }
    query_bytes(&b, "order", kvs_slice_str(q->descending ? "desc" : NULL));
    query_bytes(&b, "where", kvs_slice_str(where_of(q->clauses)));
    query_bytes(&b, "partition_key", q->partition_key);
    query_bytes(&b, "exact",
                kvs_slice_str(q->exact || q->partition_key.ptr != NULL ? "true" : NULL));
    query_bytes(&b, "read", kvs_slice_str(read_name(q->read)));
    if (kind == PAGE_COUNT) {
        query_bytes(&b, "count", kvs_slice_str("true"));
    } else {
        query_bytes(&b, "select", kvs_slice_str(select_of(q->clauses)));
        query_bytes(&b, "values", kvs_slice_str(q->without_values ? "false" : NULL));
        query_number(&b, "limit", q->page_items == 0 ? KVS_LIST_LIMIT_MAX : q->page_items);
        query_number(&b, "max_bytes", q->page_bytes);
    }
    query_bytes(&b, "cursor", kvs_slice_str(cursor));
    call->path = record_text(call->record, kvs_buf_slice(&b));
    call->no_memory |= b.failed != 0;
    kvs_buf_fini(&b);
}

static void changes_path(struct call *call, const char *table, const struct kvs_query *q,
                         const char *cursor)
{
    struct kvs_buf b;

    kvs_buf_init(&b, &client_heap, &client_memory);
    path_of_table(&b, table, "/changes");
    query_bytes(&b, "prefix", q->prefix);
    query_bytes(&b, "values", kvs_slice_str(q->without_values ? "false" : NULL));
    query_number(&b, "max_bytes", q->page_bytes);
    query_bytes(&b, "after", kvs_slice_str(cursor));
    call->path = record_text(call->record, kvs_buf_slice(&b));
    call->no_memory |= b.failed != 0;
    kvs_buf_fini(&b);
    if (cursor != NULL) { /* without one, the server returns a cursor immediately */
        call_wait(call, CLIENT_WAIT_MS, 0);
    }
}

static int read_page(struct call *call)
{
    call->record->r.next = NULL;
    return answer_page(call->record, answer_of(call->record));
}

/* A bound that does not apply must not select all items. */
static const char *query_wrong(const struct kvs_query *q)
{
    if (q->index != NULL && *q->index == '\0') {
        return "the name of the index is empty";
    }
    if (q->index == NULL &&
        (q->eq.ptr != NULL || q->eq_list != NULL || q->from.len + q->to.len > 0)) {
        return "eq, from and to need an index. For a range of keys, use start and end";
    }
    if (q->index != NULL && q->start.len + q->end.len > 0) {
        return "start and end are for keys. For a range of an index, use from and to";
    }
    if (q->eq_list != NULL && (q->eq.ptr != NULL || q->eq_list[0] == NULL)) {
        return "eq_list must have a value, and does not go with eq";
    }
    return clauses_wrong(q->clauses);
}

static int query_check(struct record *rec, const struct kvs_query *q)
{
    const char *wrong = query_wrong(q);

    if (wrong == NULL) {
        return 0;
    }
    rec->r.problem = "malformed";
    record_fail(rec, KVS_EINVAL, "%s", wrong);
    return KVS_EINVAL;
}

int page_start(struct kvs_client *c, const char *table, const struct kvs_query *q,
               const char *cursor, enum page_kind kind, kvs_done_fn done, void *arg,
               struct call **ret_call)
{
    struct call *call;
    int rc;

    call = call_new(c, kind == PAGE_CHANGES ? 0 : q->timeout_ms, done, arg, &rc);
    if (call == NULL) {
        return rc;
    }
    call->flags = CALL_ITEMS;
    call->verb = "GET";
    call->table = record_text(call->record, kvs_slice_str(table));
    if (q->partition_key.ptr != NULL) {
        call->partition_key = kvs_slice(kvs_arena_strdup(&call->record->arena, q->partition_key),
                                        q->partition_key.len);
    }
    call->read = read_page;
    if (q->without_json) {
        call_header(call, "Accept", KVS_MEDIA_LEAN);
    }
    if (kind == PAGE_CHANGES) {
        changes_path(call, table, q, cursor);
    } else {
        page_path(call, table, q, cursor, kind);
    }
    *ret_call = call;
    call_start(call, query_check(call->record, q));
    return 0;
}

int kvs_page_start(struct kvs_client *c, const char *table, const struct kvs_query *query,
                   const char *cursor, kvs_done_fn done, void *arg)
{
    static const struct kvs_query all = {.index = NULL};
    struct call *call;

    return page_start(c, table, query == NULL ? &all : query, cursor, PAGE_ITEMS, done, arg, &call);
}

int page_has_progress(const struct kvs_result *page)
{
    return page->item_count > 0 || ((const struct record *)(const void *)page)->examined > 0;
}

struct kvs_result *page_stuck(void)
{
    struct record *rec = record_new();

    if (rec == NULL) {
        return record_no_memory();
    }
    rec->r.problem = "no_answer";
    record_fail(rec, KVS_ETIMEDOUT, "the server sent no item in time, only empty pages");
    return &rec->r;
}

/* ---- iterators ------------------------------------------------------------------------------- */

/* A page that was requested. It may arrive after the iterator was freed. */
struct page {
    struct kvs_result *result;
    struct call *call; /* valid until the result has arrived */
    int is_unwanted, is_repeated;
};

struct kvs_iter {
    struct kvs_client *client;
    struct record *texts; /* owns the copies of table and query */
    const char *table;
    struct kvs_query query;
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

/* Replaces q->eq_list with a copy. Returns nonzero if out of memory. */
static int keep_eq_list(struct record *rec, struct kvs_query *q)
{
    const char **copy;
    size_t count = 0;

    if (q->eq_list == NULL) {
        return 0;
    }
    while (q->eq_list[count] != NULL) {
        count++;
    }
    copy = kvs_arena_alloc(&rec->arena, (count + 1) * sizeof *copy);
    if (copy == NULL) {
        return 1;
    }
    for (size_t i = 0; i < count; i++) {
        copy[i] = kvs_arena_strdup(&rec->arena, kvs_slice_str(q->eq_list[i]));
        if (copy[i] == NULL) {
            return 1;
        }
    }
    copy[count] = NULL;
    q->eq_list = copy;
    return 0;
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
    it->table = record_text(it->texts, kvs_slice_str(table));
    it->query = query == NULL ? (struct kvs_query){.index = NULL} : *query;
    it->query.index =
        it->query.index == NULL ? NULL : record_text(it->texts, kvs_slice_str(it->query.index));
    failed = record_keep(it->texts, &it->query.prefix) | record_keep(it->texts, &it->query.start) |
             record_keep(it->texts, &it->query.end) | record_keep(it->texts, &it->query.eq) |
             record_keep(it->texts, &it->query.partition_key) |
             record_keep(it->texts, &it->query.from) | record_keep(it->texts, &it->query.to) |
             clauses_keep(it->texts, &it->query.clauses) | keep_eq_list(it->texts, &it->query);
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
    rc = page_start(it->client, it->table, &it->query, next_cursor(it),
                    it->of_changes ? PAGE_CHANGES : PAGE_ITEMS, page_done, it->coming,
                    &it->coming->call);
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
    kvs_result_free(it->failed);
    it->failed = NULL;
    if (r->code != 0) {
        it->failed = r;
        return r->code;
    }
    if (it->of_changes && it->now != NULL && set_from(it, it->now->next) != 0) {
        kvs_result_free(r); /* the page is requested again later */
        return KVS_ENOMEM;
    }
    kvs_result_free(it->now);
    it->now = r;
    it->at = 0;
    it->left_ms = wire_now_ms();
    /* If this request fails, the page is requested again when it is needed. */
    if (r->next != NULL && r->item_count > 0 && ask(it) == 0) {
        client_turn(it->client, 0);
    }
    return 0;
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
    uint64_t ms = it->query.timeout_ms, now = wire_now_ms();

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

int kvs_watch(struct kvs_client *c, const char *table, const struct kvs_query *query,
              const char *cursor, struct kvs_iter **ret_iter)
{
    struct kvs_query taken = query == NULL ? (struct kvs_query){.index = NULL} : *query;
    struct kvs_iter *it;
    int rc;

    taken.prefix = kvs_slice(NULL, 0);
    taken.without_values = taken.without_json = 0;
    taken.page_bytes = taken.timeout_ms = 0;
    if (memcmp(&taken, &(struct kvs_query){.index = NULL}, sizeof taken) != 0) {
        return KVS_EINVAL;
    }
    rc = kvs_iter_begin(c, table, query, &it);
    if (rc != 0) {
        return rc;
    }
    it->of_changes = 1;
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

const char *kvs_iter_cursor(const struct kvs_iter *it)
{
    return it->now != NULL && it->at == it->now->item_count ? it->now->next
           : it->from.len > 0                               ? it->from.ptr
                                                            : NULL;
}
