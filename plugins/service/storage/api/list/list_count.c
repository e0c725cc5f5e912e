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
    uint32_t portion = (uint32_t)(q->page.of[MEASURE_ENTRIES] / partition_count);

    if (q->counts && query_is_plain(q) && !forms_are_given(&q->forms) && portion > 0) {
        q->way = WAY_RANKS;
        q->portion = portion;
    }
}

void ranks_read(struct share *sh, const struct table *t)
{
    const struct query *q = &sh->list->q;
    const struct cursor_range range = query_range(q);
    struct row row = {.kind = ROW_RANKED};
    struct kvs_slice cut = {0};
    uint64_t count = 0;

    for (uint32_t i = 0; i < t->partition_count && row.kind == ROW_RANKED; i++) {
        struct range_count c = {.through = q->through, .portion = q->portion};
        struct partition *p = share_partition(sh, t, i);

        if (p != NULL && !partition_count_range(p, &range, q->read, q->now_ms, &c)) {
            row.kind = ROW_GIVEN_UP;
        }
        count += c.count;
        cut = cut_earlier(cut, c.cut);
    }
    row.cost = (uint32_t)timing_at_most(count, UINT32_MAX);
    (void)share_add(sh, row, cut);
}

void ranks_merge(struct list *l, struct page *ret)
{
    struct query *q = &l->q;
    struct kvs_slice cut = {0};
    uint64_t count = 0;
    int is_ranked = 1;

    page_collect(l, ret);
    for (size_t i = 0; i < page_row_count(ret); i++) {
        const struct page_row *r = &page_rows(ret)[i];

        is_ranked &= r->row->kind == ROW_RANKED;
        count += r->row->cost;
        cut = cut_earlier(cut, row_position(r->share, r->row));
    }
    if (l->is_for_peer || (is_ranked && count <= q->page.of[MEASURE_ENTRIES])) {
        ret->amount.of[MEASURE_ITEMS] = ret->amount.of[MEASURE_ENTRIES] = count;
    } else if (is_ranked && cut.len > 0 && q->through.ptr == NULL) {
        q->through = kvs_slice(kvs_arena_xstrdup(&l->req->arena, cut), cut.len);
        page_begin_again(l, ret, WAY_RANKS);
    } else {
        page_begin_again(l, ret, WAY_ROWS);
    }
}
