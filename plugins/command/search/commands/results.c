/* SPDX-License-Identifier: MIT
 *
 * Merges what the slices of FT.SEARCH have found, and replies; commands.h has the format. */
#include "commands.h"

struct entry {
    struct kvs_slice order, body;
};

struct result {
    struct kvs_slice second_order; /* must be first */
    struct kvs_slice key, sort_key, contents;
};

/* Returns whether there is a further one. */
static int entry_take(struct kvs_reader *r, struct entry *ret)
{
    ret->order = kvs_read_sized(r);
    ret->body = kvs_read_sized(r);
    return !r->failed;
}

int search_merge(struct step *s, const struct plan *plan)
{
    struct kvs_buf *result = s->call->result, merged;
    struct kvs_reader lists[] = {kvs_read_begin(kvs_buf_slice(result)),
                                 kvs_read_begin(s->call->partial)};
    uint64_t total = kvs_read_u64(&lists[0]);
    struct entry heads[2];

    total += kvs_read_u64(&lists[1]);
    if (lists[1].rest.len == 0 && result->len >= sizeof total) {
        kvs_put_u64(result->ptr, total);
        return 1;
    }
    kvs_buf_init(&merged, result->host, result->tag);
    (void)kvs_buf_reserve(&merged, result->len + s->call->partial.len); /* or it has failed */
    kvs_buf_u64(&merged, total);
    (void)entry_take(&lists[0], &heads[0]);
    (void)entry_take(&lists[1], &heads[1]);
    for (uint64_t n = 0; n < plan->page.kept_count && !(lists[0].failed && lists[1].failed); n++) {
        int i = lists[0].failed ||
                (!lists[1].failed && kvs_slice_cmp(heads[1].order, heads[0].order) < 0);

        kvs_buf_sized(&merged, heads[i].order);
        kvs_buf_sized(&merged, heads[i].body);
        (void)entry_take(&lists[i], &heads[i]);
    }
    kvs_buf_fini(result);
    *result = merged;
    return 1;
}

/* ---- the reply ------------------------------------------------------------------------------- */

static int results_compare(const void *a, const void *b)
{
    return kvs_slice_cmp(*(const struct kvs_slice *)a, *(const struct kvs_slice *)b);
}

static int results_read(struct step *s, struct kvs_reader entries, struct result **ret,
                        size_t *ret_count)
{
    struct kvs_reader counted = entries;
    struct result *all;
    size_t count = 0;
    struct entry e;

    while (entry_take(&counted, &e)) {
        count++;
    }
    all = step_alloc(s, count, sizeof *all);
    if (all == NULL) {
        return 0;
    }
    for (size_t i = 0; i < count && entry_take(&entries, &e); i++) {
        struct kvs_reader body = kvs_read_begin(e.body);

        all[i].key = kvs_read_sized(&body);
        all[i].second_order = kvs_read_sized(&body);
        all[i].sort_key = kvs_read_sized(&body);
        all[i].contents = kvs_read_sized(&body);
    }
    *ret = all;
    *ret_count = count;
    return 1;
}

static void contents_reply(struct kvs_command_call *c, struct kvs_slice contents)
{
    struct kvs_reader r = kvs_read_begin(contents);
    uint64_t count = 0;
    struct entry pair;

    while (entry_take(&r, &pair)) {
        count++;
    }
    kvs_resp_map(c, count);
    for (r = kvs_read_begin(contents); entry_take(&r, &pair);) {
        kvs_resp_string(c, pair.order);
        kvs_resp_string(c, pair.body);
    }
}

/* RESP3 has a map for each result, and RESP2 only the values. */
static void label_reply(struct kvs_command_call *c, const char *name)
{
    if (c->protocol != 2) {
        kvs_resp_status(c, name);
    }
}

static void result_reply(struct kvs_command_call *c, const struct page *page,
                         const struct result *result)
{
    if (c->protocol != 2) {
        kvs_resp_map(c, 2u + (page->has_sort_keys != 0) + (page->has_contents != 0));
    }
    label_reply(c, "id");
    kvs_resp_string(c, result->key);
    if (page->has_sort_keys) {
        label_reply(c, "sortkey");
        if (result->sort_key.len > 0) {
            kvs_resp_string(c, result->sort_key);
        } else {
            kvs_resp_null(c);
        }
    }
    if (page->has_contents) {
        label_reply(c, "extra_attributes");
        contents_reply(c, result->contents);
    }
    if (c->protocol != 2) {
        label_reply(c, "values");
        kvs_resp_array(c, 0);
    }
}

static void head_reply(struct kvs_command_call *c, const struct page *page, uint64_t total,
                       uint64_t count)
{
    if (c->protocol == 2) {
        kvs_resp_array(c,
                       1 + count * (1u + (page->has_sort_keys != 0) + (page->has_contents != 0)));
        kvs_resp_integer(c, (int64_t)total);
        return;
    }
    kvs_resp_map(c, 5);
    label_reply(c, "attributes");
    kvs_resp_array(c, 0);
    label_reply(c, "warning");
    kvs_resp_array(c, 0);
    label_reply(c, "total_results");
    kvs_resp_integer(c, (int64_t)total);
    label_reply(c, "format");
    kvs_resp_status(c, "STRING");
    label_reply(c, "results");
    kvs_resp_array(c, count);
}

int search_finish(struct step *s, const struct plan *plan)
{
    const struct page *page = &plan->page;
    struct kvs_reader entries = kvs_read_begin(kvs_buf_slice(s->call->result));
    uint64_t total = kvs_read_u64(&entries), first;
    struct result *all;
    size_t count;

    if (!results_read(s, entries, &all, &count)) {
        return 0;
    }
    if (page->is_sorted_again) {
        qsort(all, count, sizeof *all, results_compare);
    }
    first = page->offset < count ? page->offset : count;
    count = count - first < page->limit ? count - first : page->limit;
    head_reply(s->call, page, total < page->total_max ? total : page->total_max, count);
    for (size_t i = 0; i < count; i++) {
        result_reply(s->call, page, &all[first + i]);
    }
    return 1;
}
