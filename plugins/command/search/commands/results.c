/* SPDX-License-Identifier: MIT
 *
 * Merges what the slices of FT.SEARCH have found, and replies; commands.h has the format.
 *
 * The merged result is the u64 number of matches, its own u64 size after it was last trimmed, the
 * highest score, and the hits in any order. It is trimmed only when it has doubled, so most merges
 * only append. */
#include "commands.h"

#define HEAD_SIZE (3 * sizeof(uint64_t))
/* Of SEARCH and FETCH. After them, each partition sends the contents of all documents up to the end
 * of the page, which for a late page are very many. */
#define ATTEMPTS_MAX      3u
#define LATE_ATTEMPTS_MAX 100u
#define LATE_OFFSET_MIN   100u
#define SLACK_SIZE        (64u << 10)

struct result {
    struct kvs_slice order; /* must be first */
    struct kvs_slice body;
};

struct body {
    struct kvs_slice key, second_order, sort_key, contents;
    double score;
    uint64_t partition, position_len;
};

/* What the reply is made of. */
struct outcome {
    uint64_t total;
    double top_score;
    struct result *all;
    size_t count;
};

static struct body body_read(const struct result *result)
{
    struct kvs_reader r = kvs_read_begin(result->body);
    struct body body;

    body.key = kvs_read_sized(&r);
    body.second_order = kvs_read_sized(&r);
    body.sort_key = kvs_read_sized(&r);
    body.contents = kvs_read_sized(&r);
    body.score = double_take(&r);
    body.partition = kvs_read_varint(&r);
    body.position_len = kvs_read_varint(&r);
    return body;
}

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
    uint64_t top_score = plan->page.is_normalized ? kvs_read_u64(&partial) : 0;
    struct kvs_buf *merged = s->call->result;

    while (merged->len < HEAD_SIZE && !merged->failed) {
        kvs_buf_u64(merged, 0);
    }
    kvs_buf_append(merged, partial.rest.ptr, partial.rest.len);
    if (merged->failed) {
        return step_fail(s); /* the host notices that */
    }
    kvs_put_u64(merged->ptr, kvs_get_u64(merged->ptr) + match_count);
    /* The bits of scores sort as they do, since none is negative. */
    if (top_score > kvs_get_u64(merged->ptr + 2 * sizeof top_score)) {
        kvs_put_u64(merged->ptr + 2 * sizeof top_score, top_score);
    }
    trimmed_size = kvs_get_u64(merged->ptr + sizeof match_count);
    if (merged->len > 2 * trimmed_size + SLACK_SIZE || merged->len > KVS_COMMAND_REPLY_SIZE_MAX) {
        return merged_trim(s, &plan->page);
    }
    return 1;
}

/* ---- the reply ------------------------------------------------------------------------------- */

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

static uint64_t optional_count(const struct page *page)
{
    return 0u + (page->has_scores != 0) + (page->has_sort_keys != 0) + (page->has_contents != 0);
}

static void result_reply(struct kvs_command_call *c, const struct page *page, struct body body,
                         double top_score)
{
    if (c->protocol != 2) {
        kvs_resp_map(c, 2 + optional_count(page));
    }
    label_reply(c, "id");
    kvs_resp_string(c, body.key);
    if (page->has_scores) {
        label_reply(c, "score");
        kvs_resp_double(c, top_score > 0 ? body.score / top_score : body.score);
    }
    if (page->has_sort_keys) {
        label_reply(c, "sortkey");
        if (body.sort_key.len > 0) {
            kvs_resp_string(c, body.sort_key);
        } else {
            kvs_resp_null(c);
        }
    }
    if (page->has_contents) {
        label_reply(c, "extra_attributes");
        contents_reply(c, body.contents);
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
        kvs_resp_array(c, 1 + count * (1 + optional_count(page)));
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

static int outcome_reply(struct kvs_command_call *c, const struct page *page,
                         const struct outcome *o)
{
    head_reply(c, page, o->total < page->total_max ? o->total : page->total_max, o->count);
    for (size_t i = 0; i < o->count; i++) {
        result_reply(c, page, body_read(&o->all[i]), o->top_score);
    }
    return 1;
}

/* ---- the end of a round ---------------------------------------------------------------------- */

static int outcome_read(struct step *s, const struct page *page, struct outcome *ret)
{
    struct kvs_reader merged = kvs_read_begin(kvs_buf_slice(s->call->result));

    ret->total = kvs_read_u64(&merged);
    (void)kvs_read_u64(&merged);
    ret->top_score = double_take(&merged);
    return best_choose(s, page, &ret->all, &ret->count);
}

static void outcome_sort_again(const struct page *page, struct outcome *o)
{
    if (!page->is_sorted_again) {
        return;
    }
    for (size_t i = 0; i < o->count; i++) {
        o->all[i].order = body_read(&o->all[i]).second_order;
    }
    qsort(o->all, o->count, sizeof *o->all, slices_compare);
}

static int partitions_compare(const void *a, const void *b)
{
    uint64_t of_a = body_read(a).partition, of_b = body_read(b).partition;

    return of_a < of_b ? -1 : of_a > of_b;
}

/* Gives each partition that has a part of the page the positions of that part. */
static int fetch_begin(struct step *s, struct plan plan, const struct outcome *o)
{
    struct kvs_buf *cursor = &s->row;

    qsort(o->all, o->count, sizeof *o->all, partitions_compare);
    for (size_t i = 0; i < o->count; i++) {
        struct kvs_slice order = o->all[i].order;
        struct body body = body_read(&o->all[i]);

        if (body.position_len <= order.len) {
            kvs_buf_sized(cursor, slice_from(order, order.len - body.position_len));
        }
        if (i + 1 < o->count && body_read(&o->all[i + 1]).partition == body.partition) {
            continue;
        }
        if (!step_check(s, cursor) ||
            !s->call->resume(s->call, (uint32_t)body.partition, kvs_buf_slice(cursor))) {
            return step_fail(s);
        }
        kvs_buf_clear(cursor);
    }
    plan.action = ACTION_FETCH;
    plan.fetch.total = o->total;
    plan.fetch.count = o->count;
    plan.fetch.top_score = o->top_score;
    plan_append(s->call->next, &plan);
    return 1;
}

int search_finish(struct step *s, const struct plan *plan)
{
    const struct page *page = &plan->page;
    struct plan next = *plan;
    struct outcome o;
    uint64_t first;

    if (!outcome_read(s, page, &o)) {
        return 0;
    }
    next.fetch.bound =
        o.count > 0 && o.total > o.count ? o.all[o.count - 1].order : kvs_slice("", 0);
    outcome_sort_again(page, &o);
    first = page->offset < o.count ? page->offset : o.count;
    o.all += first;
    o.count = o.count - first < page->limit ? o.count - first : page->limit;
    return plan->defers && o.count > 0 ? fetch_begin(s, next, &o)
                                       : outcome_reply(s->call, page, &o);
}

/* A page must not be short while there are further matches, so a gap makes the search start again.
 * If the page has half of all matches anyway, deferring would not save much. */
int fetch_finish(struct step *s, const struct plan *plan)
{
    struct plan next = *plan;
    struct outcome o;

    if (!outcome_read(s, &plan->page, &o)) {
        return 0;
    }
    if (o.count == plan->fetch.count) {
        o.total = plan->fetch.total;
        o.top_score = o.top_score > plan->fetch.top_score ? o.top_score : plan->fetch.top_score;
        outcome_sort_again(&plan->page, &o);
        return outcome_reply(s->call, &plan->page, &o);
    }
    next.action = ACTION_SEARCH;
    next.attempt++;
    next.defers =
        next.attempt < (plan->page.offset < LATE_OFFSET_MIN ? ATTEMPTS_MAX : LATE_ATTEMPTS_MAX) &&
        plan->fetch.total / 2 > plan->fetch.count;
    plan_append(s->call->next, &next);
    return 1;
}
