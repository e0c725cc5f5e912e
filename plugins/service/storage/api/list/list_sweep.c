/* SPDX-License-Identifier: MIT
 *
 * Counts, sums and filters where the items are; see list.h.
 *
 * A page must end at the same position in all partitions. Rows find that position by merging every
 * entry, which takes longer than a filter. A *sweep* agrees on it beforehand: it is the earliest
 * position at which a partition has its portion of the page's entries. Each share then reads its
 * partitions up to this *cut*, one after the other, and returns only its figures or its matches.
 *
 * Whatever is unusual makes the page begin again with rows, which also find the right error: an
 * item that fails, too many matches or groups, or entries that lie in only a few partitions. So a
 * list sweeps only if its cursor says that the previous page had few matches. */
#include <stdlib.h>

#include "api/list/list.h"
#include "kvs/levels.h"

#define PORTION_MIN 16u /* with fewer entries, the earliest cut would leave a page nearly empty */
#define FILLING_MIN 4u  /* a page with less than this part of its entries is read with rows */

static int may_sweep(const struct query *q, const struct map *m, uint32_t partition_count)
{
    return query_is_plain(q) && query_is_bounded(q) && forms_are_given(&q->forms) &&
           q->page.of[MEASURE_ENTRIES] / partition_count >= PORTION_MIN && m != NULL &&
           m->feature_level >= KVS_LEVEL_SWEEPS;
}

void sweep_choose(struct query *q, const struct map *m, uint32_t partition_count)
{
    int is_first_count = q->counts && q->cursor.ptr == NULL;

    if ((is_first_count || q->is_sparse) && may_sweep(q, m, partition_count)) {
        q->way = WAY_CUT;
        q->portion = (uint32_t)(q->page.of[MEASURE_ENTRIES] / partition_count);
    }
}

int sweep_is_promising(const struct list *l, const struct page *page)
{
    const uint64_t *limit = l->q.page.of, *has = page->amount.of;

    if (!may_sweep(&l->q, loop_here(l->svc)->map, l->partition_count)) {
        return 0;
    }
    if (query_sweeps(&l->q)) {
        return 1;
    }
    return has[MEASURE_ENTRIES] >= limit[MEASURE_ENTRIES] &&
           has[MEASURE_ITEMS] <= limit[MEASURE_ITEMS] / 2 &&
           (l->q.counts || has[MEASURE_BYTES] <= limit[MEASURE_BYTES] / 2);
}

void sweep_reset(struct sweep *w, const struct kvs_host *host)
{
    kvs_arena_fini(&w->arena);
    *w = (struct sweep){0};
    kvs_arena_init(&w->arena, host, NULL, 0);
}

/* A sweep cannot end within its range, so it may reach the limit of the entries, but no other. */
static int amount_fits(struct amount a, const struct amount *limit)
{
    a.of[MEASURE_ENTRIES] -= a.of[MEASURE_ENTRIES] > 0;
    return !amount_reaches(&a, limit);
}

/* ---- one loop -------------------------------------------------------------------------------- */

enum progress { IS_DONE, HAS_PAUSED, HAS_FAILED };

static void last_row_add(struct share *sh, enum row_kind kind, struct kvs_slice position)
{
    const uint64_t *has = sh->filled.of;
    struct row row = {.json_at = (uint32_t)sh->json.len,
                      .cost = (uint32_t)timing_at_most(has[MEASURE_COST], UINT32_MAX),
                      .kind = kind};

    if (kind == ROW_SWEPT) {
        kvs_buf_varint(&sh->json, has[MEASURE_ITEMS]);
        kvs_buf_varint(&sh->json, has[MEASURE_ENTRIES]);
    }
    if (kind == ROW_SWEPT && sh->sweep.stats != NULL) {
        stats_pack(sh->sweep.stats, &sh->json);
    }
    (void)share_add(sh, row, position);
    sweep_reset(&sh->sweep, sh->list->svc->host);
}

static struct kvs_slice cut_find(struct share *sh, const struct table *t)
{
    const struct cursor_range range = query_range(&sh->list->q);
    struct kvs_slice cut = {0};

    for (uint32_t i = 0; i < t->partition_count; i++) {
        struct partition *p = share_partition(sh, t, i);

        if (p != NULL) {
            cut = cut_earlier(cut, partition_cut(p, &range, sh->list->q.portion));
        }
    }
    return cut;
}

/* Statistics read the whole value, so that they can use its outline. */
static int sweep_begin(struct sweep *w, const struct query *q)
{
    struct forms texts = q->forms;
    struct forms_result result;
    const char *detail;

    if (q->stats_of.ptr != NULL || q->group_by.ptr != NULL) {
        texts.select = kvs_slice_str("$");
        w->stats = stats_parse(&w->arena, q->stats_of, q->group_by, &detail);
        if (w->stats == NULL || !stats_begin(w->stats, &w->arena)) {
            return 0;
        }
    }
    return forms_parse(&w->arena, &texts, &w->forms, &result) == FORMS_DONE;
}

static int match_count(struct share *sh, struct kvs_slice value)
{
    struct sweep *w = &sh->sweep;
    const char *detail;

    sh->filled.of[MEASURE_ITEMS]++;
    if (w->stats == NULL) {
        return 1;
    }
    return stats_add(w->stats, value, forms_outline(w->forms), &detail) &&
           stats_group_count(w->stats) <= PAGE_GROUPS_MAX &&
           stats_text_bytes(w->stats) < sh->quota.of[MEASURE_BYTES];
}

/* Returns 0 if the sweep has failed. */
static int item_take(struct share *sh, struct partition_cursor *c)
{
    struct forms_result result;
    char room[FORMS_LOOP_ROOM_SIZE];
    struct kvs_arena arena;
    enum forms_outcome outcome;
    int is_good;

    kvs_arena_init(&arena, sh->list->svc->host, room, sizeof room);
    outcome = item_apply(c->p, c->read, &arena, sh->sweep.forms, &c->item, &result);
    is_good = outcome == FORMS_DONE || outcome == FORMS_UNMATCHED;
    sh->filled.of[MEASURE_COST] += result.cost + c->position.len;
    if (outcome == FORMS_DONE && !sh->list->q.counts) {
        struct row row = {.json_at = (uint32_t)sh->json.len, .kind = ROW_MATCH};

        share_render(sh, c->p, &c->item, result.selected, c->position);
        (void)share_add(sh, row, c->position);
    } else {
        sh->filled.of[MEASURE_ENTRIES]++;
        is_good &= outcome != FORMS_DONE || match_count(sh, result.selected);
    }
    kvs_arena_fini(&arena);
    return is_good && amount_fits(sh->filled, &sh->quota);
}

static uint64_t work_of(const struct share *sh)
{
    const uint64_t *has = sh->filled.of;

    return has[MEASURE_ENTRIES] * WORK_PER_ENTRY + has[MEASURE_COST] + 2 * has[MEASURE_BYTES];
}

/* Pauses when work_of reaches *work_end, which it lowers for the work that is not counted there. */
static enum progress partition_sweep(struct share *sh, struct partition *p,
                                     struct cursor_range range, int64_t *work_end)
{
    const struct query *q = &sh->list->q;
    struct partition_cursor c;

    range.after = share_after(sh);
    range.includes_after = share_includes_after(sh);
    *work_end -= (int64_t)WORK_PER_SEEK;
    for (partition_seek_range(p, &range, q->read, q->now_ms, &c); c.valid; partition_next(&c)) {
        if (c.undecided && !q->is_from_any) {
            return HAS_FAILED;
        }
        if (c.rests) {
            *work_end -= (int64_t)WORK_PER_REST;
        } else if (!item_take(sh, &c)) {
            return HAS_FAILED;
        }
        if ((int64_t)work_of(sh) > *work_end) {
            kvs_buf_clear(&sh->after);
            kvs_buf_append(&sh->after, c.position.ptr, c.position.len);
            return HAS_PAUSED;
        }
    }
    kvs_buf_clear(&sh->after);
    return IS_DONE;
}

static enum progress partitions_sweep(struct share *sh, const struct table *t)
{
    const struct query *q = &sh->list->q;
    struct cursor_range range = query_range(q);
    int64_t work_end = (int64_t)(work_of(sh) + ROUND_WORK);
    char high[KVS_INDEX_MAP_KEY_MAX + 1];

    range.reads_values = 1;
    range.members = &forms_outline(sh->sweep.forms)->read;
    if (q->through.ptr != NULL) { /* no position lies between a text and that with a zero byte */
        memcpy(high, q->through.ptr, q->through.len);
        high[q->through.len] = '\0';
        range.high = kvs_slice(high, q->through.len + 1);
    }
    for (; sh->sweep.partition < t->partition_count; sh->sweep.partition++) {
        struct partition *p = share_partition(sh, t, sh->sweep.partition);
        enum progress progress = p == NULL ? IS_DONE : partition_sweep(sh, p, range, &work_end);

        if (progress != IS_DONE) {
            return progress;
        }
    }
    return IS_DONE;
}

int sweep_read(struct share *sh, const struct table *t)
{
    const struct query *q = &sh->list->q;
    int has_begun = sh->sweep.forms != NULL;
    struct kvs_slice cut = has_begun || q->way != WAY_CUT ? kvs_slice(NULL, 0) : cut_find(sh, t);
    enum progress progress = HAS_FAILED;

    if (cut.len > 0) {
        last_row_add(sh, ROW_RANKED, cut);
        return 0;
    }
    if (has_begun || sweep_begin(&sh->sweep, q)) {
        progress = partitions_sweep(sh, t);
    }
    if (progress != HAS_PAUSED) {
        last_row_add(sh, progress == IS_DONE ? ROW_SWEPT : ROW_GIVEN_UP, kvs_slice(NULL, 0));
    }
    return progress == HAS_PAUSED;
}

/* ---- the page -------------------------------------------------------------------------------- */

static int rows_compare(const void *a, const void *b)
{
    const struct page_row *x = a, *y = b;

    return kvs_slice_cmp(row_position(x->share, x->row), row_position(y->share, y->row));
}

/* Returns 0 if the figures are malformed, or there is no memory for them. */
static int figures_take(struct list *l, struct page *page, const struct page_row *r)
{
    struct kvs_reader in = kvs_read_begin(row_json(r->share, r->row));

    page->amount.of[MEASURE_ITEMS] += kvs_read_varint(&in);
    page->amount.of[MEASURE_ENTRIES] += kvs_read_varint(&in);
    page->amount.of[MEASURE_COST] += r->row->cost;
    page->amount.of[MEASURE_BYTES] += in.rest.len;
    return !in.failed && (l->q.stats == NULL || stats_merge(l->q.stats, in.rest));
}

/* Leaves only the matches in the page, in their order. Returns whether it is valid. */
static int page_fill(struct list *l, struct page *page)
{
    const struct query *q = &l->q;
    struct page_row *rows = page_rows(page);
    size_t kept = 0;

    for (size_t i = 0; i < page_row_count(page); i++) {
        if (rows[i].row->kind == ROW_MATCH) {
            page->amount.of[MEASURE_BYTES] += rows[i].row->json_len + 1;
            rows[kept++] = rows[i];
        } else if (!figures_take(l, page, &rows[i])) {
            return 0;
        }
    }
    page->rows.len = kept * sizeof *rows;
    if (kept > 1) {
        qsort(rows, kept, sizeof *rows, rows_compare);
    }
    if (page->more &&
        page->amount.of[MEASURE_ENTRIES] < q->page.of[MEASURE_ENTRIES] / FILLING_MIN) {
        return 0;
    }
    return amount_fits(page->amount, &q->page) &&
           (q->stats == NULL || stats_group_count(q->stats) <= PAGE_GROUPS_MAX);
}

static void rows_begin(struct list *l, struct page *page)
{
    struct query *q = &l->q;
    const char *detail;

    if (q->stats != NULL) {
        kvs_arena_fini(&l->groups);
        kvs_arena_init(&l->groups, l->svc->host, NULL, 0);
        q->stats = stats_parse(&l->req->arena, q->stats_of, q->group_by, &detail);
        page->rows.failed |= q->stats == NULL || !stats_begin(q->stats, &l->groups);
    }
    page_begin_again(l, page, WAY_ROWS);
}

void sweep_merge(struct list *l, struct page *ret)
{
    struct kvs_slice cut = {0};
    int has_failed = 0;

    page_collect(l, ret);
    if (l->is_for_peer || ret->rows.failed) {
        return;
    }
    for (size_t i = 0; i < page_row_count(ret); i++) {
        const struct page_row *r = &page_rows(ret)[i];

        has_failed |= r->row->kind == ROW_GIVEN_UP;
        if (r->row->kind == ROW_RANKED) {
            cut = cut_earlier(cut, row_position(r->share, r->row));
        }
    }
    if (cut.len > 0 && cut.len <= KVS_INDEX_MAP_KEY_MAX) {
        l->q.through = kvs_slice(kvs_arena_xstrdup(&l->req->arena, cut), cut.len);
        page_begin_again(l, ret, WAY_SWEEP);
    } else if (has_failed || cut.len > 0 || !page_fill(l, ret)) {
        rows_begin(l, ret);
    }
}
