/* SPDX-License-Identifier: MIT
 *
 * Merges what the slices of FT.SEARCH have found, and replies; commands.h has the format.
 *
 * The merged result is the u64 number of matches, its own u64 size after it was last trimmed, and
 * the hits in any order. It is trimmed only when it has doubled, so most merges only append. */
#include "commands.h"

#define HEAD_SIZE  (2 * sizeof(uint64_t))
#define SLACK_SIZE (64u << 10)

struct result {
    struct kvs_slice order; /* must be first */
    struct kvs_slice body;
};

/* Returns whether there is a further pair of sized fields. */
static int pair_take(struct kvs_reader *r, struct result *ret)
{
    ret->order = kvs_read_sized(r);
    ret->body = kvs_read_sized(r);
    return !r->failed;
}

/* Yields the best of the merged results, in their order. They point into c->result. */
static int best_choose(struct step *s, const struct page *page, struct result **ret,
                       size_t *ret_count)
{
    struct kvs_reader merged = kvs_read_begin(kvs_buf_slice(s->call->result)), counted;
    struct result *all, passed;
    size_t count = 0;

    (void)kvs_read_bytes(&merged, HEAD_SIZE);
    for (counted = merged; pair_take(&counted, &passed);) {
        count++;
    }
    all = step_alloc(s, count, sizeof *all);
    if (all == NULL) {
        return 0;
    }
    for (size_t i = 0; i < count; i++) {
        (void)pair_take(&merged, &all[i]);
    }
    qsort(all, count, sizeof *all, slices_compare);
    *ret = all;
    *ret_count = count < page->kept_count ? count : page->kept_count;
    return 1;
}

static int merged_trim(struct step *s, const struct page *page)
{
    struct kvs_buf *merged = s->call->result, trimmed;
    struct result *best;
    size_t count;

    if (!best_choose(s, page, &best, &count)) {
        return 0;
    }
    kvs_buf_init(&trimmed, merged->host, merged->tag);
    kvs_buf_append(&trimmed, merged->ptr, HEAD_SIZE);
    for (size_t i = 0; i < count; i++) {
        kvs_buf_sized(&trimmed, best[i].order);
        kvs_buf_sized(&trimmed, best[i].body);
    }
    if (!trimmed.failed) {
        kvs_put_u64(trimmed.ptr + sizeof(uint64_t), trimmed.len);
    }
    kvs_buf_fini(merged);
    *merged = trimmed;
    return 1;
}

int search_merge(struct step *s, const struct plan *plan)
{
    struct kvs_reader partial = kvs_read_begin(s->call->partial);
    uint64_t match_count = kvs_read_u64(&partial), trimmed_size;
    struct kvs_buf *merged = s->call->result;

    if (merged->len == 0) {
        kvs_buf_u64(merged, 0);
        kvs_buf_u64(merged, 0);
    }
    kvs_buf_append(merged, partial.rest.ptr, partial.rest.len);
    if (merged->failed) {
        return step_fail(s); /* the host notices that */
    }
    kvs_put_u64(merged->ptr, kvs_get_u64(merged->ptr) + match_count);
    trimmed_size = kvs_get_u64(merged->ptr + sizeof match_count);
    if (merged->len > 2 * trimmed_size + SLACK_SIZE || merged->len > KVS_COMMAND_REPLY_SIZE_MAX) {
        return merged_trim(s, &plan->page);
    }
    return 1;
}

/* ---- the reply ------------------------------------------------------------------------------- */

/* For page.is_sorted_again. */
static void results_reorder(struct result *all, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        struct kvs_reader body = kvs_read_begin(all[i].body);

        (void)kvs_read_sized(&body);
        all[i].order = kvs_read_sized(&body);
    }
    qsort(all, count, sizeof *all, slices_compare);
}

static void contents_reply(struct kvs_command_call *c, struct kvs_slice contents)
{
    struct kvs_reader r = kvs_read_begin(contents);
    uint64_t count = 0;
    struct result pair;

    while (pair_take(&r, &pair)) {
        count++;
    }
    kvs_resp_map(c, count);
    for (r = kvs_read_begin(contents); pair_take(&r, &pair);) {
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
                         struct kvs_reader body)
{
    struct kvs_slice key = kvs_read_sized(&body), sort_key;

    (void)kvs_read_sized(&body);
    sort_key = kvs_read_sized(&body);
    if (c->protocol != 2) {
        kvs_resp_map(c, 2u + (page->has_sort_keys != 0) + (page->has_contents != 0));
    }
    label_reply(c, "id");
    kvs_resp_string(c, key);
    if (page->has_sort_keys) {
        label_reply(c, "sortkey");
        if (sort_key.len > 0) {
            kvs_resp_string(c, sort_key);
        } else {
            kvs_resp_null(c);
        }
    }
    if (page->has_contents) {
        label_reply(c, "extra_attributes");
        contents_reply(c, kvs_read_sized(&body));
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
    struct kvs_reader merged = kvs_read_begin(kvs_buf_slice(s->call->result));
    uint64_t total = kvs_read_u64(&merged), first;
    struct result *all;
    size_t count;

    if (!best_choose(s, page, &all, &count)) {
        return 0;
    }
    if (page->is_sorted_again) {
        results_reorder(all, count);
    }
    first = page->offset < count ? page->offset : count;
    count = count - first < page->limit ? count - first : page->limit;
    head_reply(s->call, page, total < page->total_max ? total : page->total_max, count);
    for (size_t i = 0; i < count; i++) {
        result_reply(s->call, page, kvs_read_begin(all[first + i].body));
    }
    return 1;
}
