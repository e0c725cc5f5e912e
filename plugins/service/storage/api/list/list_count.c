/* SPDX-License-Identifier: MIT
 *
 * Counts without a filter, by the ranks of the indexes; see list.h.
 *
 * Each partition counts the rest of the range. If the sum exceeds the limit of a page, they count
 * again, up to the earliest position at which one of them has its portion of that limit. If a
 * partition has no usable ranks, the page is read like any other. */
#include "api/list/list.h"

void ranks_choose(struct query *q, uint32_t partition_count)
{
    int is_plain = q->scope.owner.ptr == NULL && q->scope.spans[0].head_size == 0 &&
                   !q->descending && !q->is_backward;

    if (q->counts && is_plain && !forms_are_given(&q->forms)) {
        q->portion = (uint32_t)(q->page.of[MEASURE_ENTRIES] / partition_count);
    }
}

static struct kvs_slice cut_earlier(struct kvs_slice a, struct kvs_slice b)
{
    return a.len == 0 || (b.len > 0 && kvs_slice_cmp(b, a) < 0) ? b : a;
}

void ranks_read(struct share *sh, const struct table *t)
{
    const struct query *q = &sh->list->q;
    const struct cursor_range range = {.secondary_id = q->scope.secondary_id,
                                       .low = q->scope.spans[0].low,
                                       .high = q->scope.spans[0].high,
                                       .after = q->after,
                                       .includes_after = q->includes_after};
    struct row row = {.kind = ROW_RANKED};
    struct kvs_slice cut = {0};
    uint64_t count = 0;

    for (uint32_t i = 0; i < t->partition_count && row.kind == ROW_RANKED; i++) {
        struct range_count c = {.through = q->through, .portion = q->portion};
        struct partition *p = share_partition(sh, t, i);

        if (p != NULL && !partition_count_range(p, &range, q->read, q->now_ms, &c)) {
            row.kind = ROW_UNRANKED;
        }
        count += c.count;
        cut = cut_earlier(cut, c.cut);
    }
    row.cost = (uint32_t)timing_at_most(count, UINT32_MAX);
    row.position_len = (uint32_t)cut.len;
    kvs_buf_append(&sh->positions, cut.ptr, cut.len);
    kvs_buf_append(&sh->rows, &row, sizeof row);
}

void ranks_merge(struct list *l, struct page *ret)
{
    struct query *q = &l->q;
    struct kvs_slice cut = {0};
    uint64_t count = 0;
    int is_ranked = 1;

    *ret = (struct page){.last = q->through, .more = q->through.ptr != NULL};
    kvs_buf_init(&ret->rows, l->svc->host, &list_memory);
    for (const struct share *sh = l->shares; sh < l->shares + l->share_count; sh++) {
        for (size_t i = 0; i < share_row_count(sh); i++) {
            const struct row *row = &share_rows(sh)[i];

            kvs_buf_append(&ret->rows, &(struct page_row){sh, row}, sizeof(struct page_row));
            is_ranked &= row->kind == ROW_RANKED;
            count += row->cost;
            cut = cut_earlier(cut, row_position(sh, row));
        }
    }
    if (l->is_for_peer || (is_ranked && count <= q->page.of[MEASURE_ENTRIES])) {
        ret->amount.of[MEASURE_ITEMS] = ret->amount.of[MEASURE_ENTRIES] = count;
        return;
    }
    if (is_ranked && cut.len > 0 && q->through.ptr == NULL) {
        q->through = kvs_slice(kvs_arena_xstrdup(&l->req->arena, cut), cut.len);
    } else {
        q->portion = 0;
    }
    for (struct share *sh = l->shares; sh < l->shares + l->share_count; sh++) {
        kvs_buf_clear(&sh->rows);
        kvs_buf_clear(&sh->positions);
        sh->is_short = 1;
    }
    ret->short_count = l->share_count;
}
