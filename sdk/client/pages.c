/* SPDX-License-Identifier: MIT
 *
 * Requests one page of a list, a query or the changes of a table; see kvs/client.h. */
#include <stdio.h>

#include "client_private.h"

static void query_number(struct kvs_buf *b, const char *name, uint64_t value)
{
    char text[24];

    (void)snprintf(text, sizeof text, "%llu", (unsigned long long)value);
    query_bytes(b, name, kvs_slice_str(value == 0 ? NULL : text));
}

static void query_list(struct kvs_buf *b, const char *name, const char *const *values)
{
    for (; values != NULL && *values != NULL; values++) {
        query_bytes(b, name, kvs_slice_str(*values));
    }
}

static const char *const *any_of(const struct kvs_query *q)
{
    return q->clauses == NULL ? NULL : q->clauses->any_of;
}

/* Appends the parameters that select items. */
static void query_range(struct kvs_buf *b, const struct kvs_query *q)
{
    if (q->index != NULL) {
        query_bytes(b, "eq", q->eq);
        query_list(b, "eq", q->eq_list);
        query_list(b, "in", any_of(q));
        query_bytes(b, "prefix", q->prefix.len == 0 ? kvs_slice(NULL, 0) : q->prefix);
        query_bytes(b, "from", q->from);
        query_bytes(b, "to", q->to);
    } else {
        query_bytes(b, "prefix", q->prefix);
        query_bytes(b, "start", q->start);
        query_bytes(b, "end", q->end);
    }
    query_bytes(b, "order", kvs_slice_str(q->descending ? "desc" : NULL));
    query_bytes(b, "where", kvs_slice_str(where_of(q->clauses)));
    query_bytes(b, "partition_key", q->partition_key);
}

/* Appends the parameters that say what a page has of its items. */
static void query_contents(struct kvs_buf *b, const struct kvs_query *q)
{
    query_bytes(b, "select", kvs_slice_str(select_of(q->clauses)));
    query_bytes(b, "values", kvs_slice_str(q->without_values ? "false" : NULL));
    query_number(b, "max_bytes", q->page_bytes);
}

static void items_path(struct kvs_buf *b, const struct page_ask *ask)
{
    const struct kvs_query *q = &ask->query;

    path_of_table(b, ask->table, q->index == NULL ? "/items" : "/indexes/");
    if (q->index != NULL) {
        kvs_percent_encode(b, kvs_slice_str(q->index));
        kvs_buf_append_str(b, "/items");
    }
    query_range(b, q);
    query_bytes(b, "exact",
                kvs_slice_str(q->exact || q->partition_key.ptr != NULL ? "true" : NULL));
    query_bytes(b, "read", kvs_slice_str(read_name(q->read)));
    if (ask->kind == PAGE_COUNT) {
        query_bytes(b, "count", kvs_slice_str("true"));
        query_bytes(b, "stats", kvs_slice_str(ask->stats));
        query_bytes(b, "group_by", kvs_slice_str(ask->group_by));
    } else {
        query_contents(b, q);
        query_number(b, "limit", q->page_items == 0 ? KVS_LIST_LIMIT_MAX : q->page_items);
    }
    query_bytes(b, ask->kind == PAGE_BEFORE ? "before" : "cursor", kvs_slice_str(ask->cursor));
}

/* Returns how long the server may wait. */
static uint64_t changes_path(struct call *call, struct kvs_buf *b, const struct page_ask *ask)
{
    path_of_table(b, ask->table, ask->kind == PAGE_LIVE ? "/live" : "/changes");
    query_bytes(b, "index", kvs_slice_str(ask->query.index));
    query_range(b, &ask->query);
    query_contents(b, &ask->query);
    query_number(b, "limit", ask->query.page_items);
    if (ask->kind == PAGE_CHANGES && feed_has_ranges(ask->cursor)) {
        return feed_range_ask(call, ask, b);
    }
    query_bytes(b, "after", kvs_slice_str(ask->cursor));
    return ask->cursor == NULL ? 0 : CLIENT_WAIT_MS; /* the first page comes immediately */
}

static void make_path(struct call *call, const struct page_ask *ask)
{
    uint64_t wait_ms = 0;
    struct kvs_buf b;

    kvs_buf_init(&b, &client_heap, &client_memory);
    if (ask->kind >= PAGE_CHANGES) {
        wait_ms = changes_path(call, &b, ask);
    } else {
        items_path(&b, ask);
    }
    call->path = record_text(call->record, kvs_buf_slice(&b));
    call->no_memory |= b.failed != 0;
    kvs_buf_fini(&b);
    if (wait_ms > 0) {
        call_wait(call, wait_ms, 0);
    }
}

static int read_page(struct call *call)
{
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
    if (any_of(q) != NULL && (q->index == NULL || any_of(q)[0] == NULL)) {
        return "any_of must have a value, and needs an index";
    }
    return clauses_wrong(q->clauses);
}

int page_check(struct record *rec, const struct page_ask *ask)
{
    const char *wrong = within_wrong(ask->table);

    if (wrong == NULL && ask->kind == PAGE_BEFORE &&
        (ask->cursor == NULL || *ask->cursor == '\0')) {
        wrong = "the cursor of the previous page is missing";
    }
    wrong = wrong != NULL ? wrong : query_wrong(&ask->query);
    if (wrong == NULL) {
        return 0;
    }
    rec->r.problem = "malformed";
    record_fail(rec, KVS_EINVAL, "%s", wrong);
    return KVS_EINVAL;
}

int page_start(struct kvs_client *c, const struct page_ask *ask, kvs_done_fn done, void *arg,
               struct call **ret_call)
{
    struct page_ask placed = *ask;
    struct call *call;
    int rc;

    call = call_new(c, ask->kind >= PAGE_CHANGES ? 0 : ask->query.timeout_ms, done, arg, &rc);
    if (call == NULL) {
        return rc;
    }
    within_apply(&call->record->arena, &placed.table, &placed.query.partition_key);
    call->flags = CALL_ITEMS;
    call->verb = "GET";
    call->table = record_text(call->record, kvs_slice_str(placed.table));
    call->partition_key = placed.query.partition_key;
    call->no_memory |= record_keep(call->record, &call->partition_key);
    call->read = read_page;
    call->record->is_live = ask->kind == PAGE_LIVE;
    if (ask->query.without_json && ask->kind != PAGE_LIVE && ask->kind != PAGE_COUNT) {
        call_header(call, "Accept", KVS_MEDIA_LEAN);
    }
    make_path(call, &placed);
    *ret_call = call;
    call_start(call, page_check(call->record, &placed));
    return 0;
}

struct kvs_result *page_run(struct kvs_client *c, const struct page_ask *ask)
{
    struct waiter w = {NULL};
    struct kvs_result *page;
    struct call *call;

    (void)waiter_wait(c, page_start(c, ask, waiter_done, &w, &call), &w, &page);
    return page;
}

int kvs_page_start(struct kvs_client *c, const char *table, const struct kvs_query *query,
                   const char *cursor, kvs_done_fn done, void *arg)
{
    struct page_ask ask = {.kind = PAGE_ITEMS, .table = table, .cursor = cursor};
    struct call *call;

    if (query != NULL) {
        ask.query = *query;
    }
    return page_start(c, &ask, done, arg, &call);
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
