/* SPDX-License-Identifier: MIT
 *
 * Merges the rows of the shares into a page, and decides which shares have to read more; see
 * list.h. */
#include "api/list/list.h"
#include "api/list/list_heap.h"

#define SPARE_BYTES    (16u << 10)
#define WINDOW_ENTRIES 1024u /* of a share of a count; more if each window takes a call */

/* ---- quotas ---------------------------------------------------------------------------------- */

static uint64_t root_of(uint64_t n)
{
    uint64_t root = 1;

    while ((root + 1) * (root + 1) <= n) {
        root++;
    }
    return root;
}

/* The part of `total` that a share with `own` of `all` partitions will most likely not exceed.
 * Items are spread by a hash, so a number of rows is binomial. It gets one and a half standard
 * deviations beyond its mean: more would waste more rows than a second round costs. */
static struct amount quota_of(const struct amount *total, uint32_t own, uint32_t all)
{
    struct amount quota = *total;

    for (uint32_t i = 0; i < MEASURE_COUNT && own < all; i++) {
        uint64_t mean, likely;

        if (total->of[i] == UNLIMITED) {
            continue;
        }
        mean = (total->of[i] * own + all - 1) / all;
        likely = i == MEASURE_ITEMS || i == MEASURE_ENTRIES
                     ? mean + root_of(9 * mean * (all - own) / all / 4)
                     : mean + mean / 4 + SPARE_BYTES;
        quota.of[i] = likely < total->of[i] ? likely : total->of[i];
    }
    return quota;
}

/* Limits the quota of a share of a count to one window. */
static void quota_narrow(struct share *sh)
{
    uint64_t *entries = &sh->quota.of[MEASURE_ENTRIES];
    uint64_t window = sh->owner == OWNER_HERE ? WINDOW_ENTRIES : 4 * WINDOW_ENTRIES;

    window += 2 * share_width(sh);
    if (list_forgets(sh->list) && *entries > window) {
        *entries = window;
    }
}

void quotas_begin(struct list *l)
{
    uint32_t all = 0;

    for (const struct share *sh = l->shares; sh < l->shares + l->share_count; sh++) {
        all += sh->partition_count;
    }
    for (struct share *sh = l->shares; sh < l->shares + l->share_count; sh++) {
        if (query_sweeps(&l->q)) {
            sh->quota = l->q.page;
        } else {
            sh->quota = quota_of(&l->q.page, sh->partition_count, all);
            quota_narrow(sh);
        }
    }
}

/* The short shares divide what the page lacked when each ran out. A quota is at least what the
 * share had last, which bounds the rounds if the entries lie in few partitions. */
static void quotas_divide(struct list *l, uint32_t short_count)
{
    for (struct share *sh = l->shares; sh < l->shares + l->share_count; sh++) {
        struct amount lacking = sh->quota;

        if (!sh->is_short) {
            continue;
        }
        sh->quota = quota_of(&lacking, 1, short_count);
        for (uint32_t i = 0; i < MEASURE_COUNT; i++) {
            uint64_t twice = 2 * sh->filled.of[i];

            if (sh->quota.of[i] < twice) {
                sh->quota.of[i] = twice < lacking.of[i] ? twice : lacking.of[i];
            }
        }
        quota_narrow(sh);
    }
}

/* ---- merging --------------------------------------------------------------------------------- */

static void share_runs_out(struct share *sh, struct page *page)
{
    const struct amount *limit = &sh->list->q.page;

    sh->is_short = 1;
    page->short_count++;
    for (uint32_t i = 0; i < MEASURE_COUNT; i++) {
        sh->quota.of[i] = limit->of[i] == UNLIMITED ? UNLIMITED : limit->of[i] - page->amount.of[i];
    }
}

static void page_add(const struct list *l, struct page *page, const struct share *sh,
                     const struct row *row)
{
    if (l->q.stats != NULL && row->kind == ROW_MATCH) {
        page->is_unsummed = !stats_add(l->q.stats, row_json(sh, row), NULL, &page->detail);
    } else if (l->is_for_peer || row->json_len > 0) {
        kvs_buf_append(&page->rows, &(struct page_row){sh, row}, sizeof(struct page_row));
    }
    amount_add(&page->amount, row);
    page->last = row_position(sh, row);
    page->is_too_costly = row->kind == ROW_TOO_COSTLY;
}

static int page_is_full(const struct list *l, const struct page *page)
{
    return page->is_too_costly || page->is_unsummed || amount_reaches(&page->amount, &l->q.page) ||
           (l->q.stats != NULL && stats_group_count(l->q.stats) >= PAGE_GROUPS_MAX);
}

/* After a share has run out, the merge goes on without it. So it finds all shares that can be short
 * of rows for this page: with more rows, the page can only end earlier. */
static void rows_merge(struct list *l, struct heap *h, struct page *page)
{
    int has_ended = 0;

    while (h->count > 0 && !has_ended) {
        struct share *sh = h->at[0].source;

        page_add(l, page, sh, sh->next++);
        has_ended = page_is_full(l, page);
        if (sh->next < share_rows(sh) + share_row_count(sh)) {
            heap_advance(h, row_position(sh, sh->next));
            continue;
        }
        heap_pop(h);
        has_ended |= sh->more && sh->is_blocked;
        page->more |= sh->more;
        if (sh->more && !has_ended) {
            share_runs_out(sh, page);
            has_ended = list_forgets(l);
        }
    }
    page->more |= h->count > 0;
}

/* The merge of a count stops where a share has run out, and what it has passed is final. The other
 * shares read on at the same time, unless they have much left. */
static void count_go_on(struct list *l, struct page *page)
{
    l->counted = page->amount;
    for (struct share *sh = l->shares; sh < l->shares + l->share_count; sh++) {
        size_t left = share_row_count(sh) - (size_t)(sh->next - share_rows(sh));

        if (!sh->is_short && sh->more && !sh->is_blocked && left < WINDOW_ENTRIES / 2) {
            share_runs_out(sh, page);
        }
    }
}

void page_merge(struct list *l, struct page *ret)
{
    struct heap h = {.at = kvs_arena_xcalloc(&l->req->arena, l->share_count * sizeof *h.at),
                     .descending = l->q.descending};

    *ret = (struct page){.amount = l->counted};
    kvs_buf_init(&ret->rows, l->svc->host, &list_memory);
    for (struct share *sh = l->shares; sh < l->shares + l->share_count; sh++) {
        sh->is_short = 0;
        sh->next = share_rows(sh);
        if (share_row_count(sh) > 0) {
            h.at[h.count++] = (struct heap_entry){row_position(sh, sh->next), sh};
        }
    }
    heap_order(&h);
    rows_merge(l, &h, ret);
    if (list_forgets(l) && ret->short_count > 0) {
        count_go_on(l, ret);
    }
    quotas_divide(l, ret->short_count);
}

/* ---- the other ways -------------------------------------------------------------------------- */

void page_collect(struct list *l, struct page *ret)
{
    *ret = (struct page){.last = l->q.through, .more = l->q.through.ptr != NULL};
    kvs_buf_init(&ret->rows, l->svc->host, &list_memory);
    for (const struct share *sh = l->shares; sh < l->shares + l->share_count; sh++) {
        for (size_t i = 0; i < share_row_count(sh); i++) {
            kvs_buf_append(&ret->rows, &(struct page_row){sh, &share_rows(sh)[i]},
                           sizeof(struct page_row));
        }
    }
}

void page_begin_again(struct list *l, struct page *page, enum way way)
{
    l->q.way = way;
    if (way == WAY_ROWS) {
        l->q.portion = 0;
        l->q.through = kvs_slice(NULL, 0);
    }
    for (struct share *sh = l->shares; sh < l->shares + l->share_count; sh++) {
        kvs_buf_clear(&sh->rows);
        kvs_buf_clear(&sh->positions);
        kvs_buf_clear(&sh->json);
        kvs_buf_clear(&sh->after);
        sweep_reset(&sh->sweep, l->svc->host);
        sh->is_short = 1;
    }
    quotas_begin(l);
    page->short_count = l->share_count;
}

/* ---- the response ---------------------------------------------------------------------------- */

static void put_items(const struct list *l, const struct page *page, struct kvs_buf *b)
{
    const struct page_row *rows = page_rows(page);
    size_t count = page_row_count(page);

    (void)kvs_buf_reserve(b, page->amount.of[MEASURE_BYTES] + 256);
    kvs_buf_append_str(b, l->q.ndjson ? "" : "{\"items\":[");
    for (size_t i = 0; i < count; i++) {
        struct kvs_slice json = row_json(rows[i].share, rows[i].row);

        if (l->q.is_lean) {
            (void)lean_value_take(&json); /* see put_values */
        }
        kvs_buf_append_str(b, i > 0 && !l->q.ndjson ? "," : "");
        kvs_buf_append(b, json.ptr, json.len);
        kvs_buf_append_str(b, l->q.ndjson ? "\n" : "");
    }
    kvs_buf_append_str(b, l->q.ndjson ? "" : "]");
}

/* In the lean form, they follow the JSON. */
static void put_values(const struct page *page, struct kvs_buf *b)
{
    const struct page_row *rows = page_rows(page);

    for (size_t i = 0; i < page_row_count(page); i++) {
        struct kvs_slice row = row_json(rows[i].share, rows[i].row), value = lean_value_take(&row);

        kvs_buf_append(b, value.ptr, value.len);
    }
}

static void rows_reverse(const struct page *page)
{
    struct page_row *rows = page_rows(page);

    for (size_t i = 0, end = page_row_count(page); i + 1 < end; i++, end--) {
        struct page_row first = rows[i];

        rows[i] = rows[end - 1];
        rows[end - 1] = first;
    }
}

/* The cursors at both ends of a page; NULL where nothing follows. */
struct ends {
    const char *previous, *next;
};

static struct ends ends_make(struct list *l, const struct page *page)
{
    const struct query *q = &l->q;
    struct kvs_arena *arena = &l->req->arena;
    struct cursor c = {.query = q->is_backward ? hash_flipped(q->hash) : q->hash,
                       .table_id = q->first_id,
                       .secondary_id = q->scope.secondary_id,
                       .position = page->last};
    const char *near = q->cursor.ptr != NULL ? kvs_arena_xstrdup(arena, q->cursor) : NULL;
    const char *far = NULL;

    if (page->more && sweep_is_promising(l, page)) {
        c.query = hash_sparse(c.query);
    }
    if (page->more) {
        far = query_is_bounded(q) ? cursor_make_secret(l->svc, arena, &c)
                                  : cursor_make(l->svc, arena, &c);
    }
    return q->is_backward ? (struct ends){far, near} : (struct ends){near, far};
}

static void put_headers(struct list *l, const struct page *page, struct ends ends)
{
    if (query_is_bounded(&l->q)) {
        kvs_response_header(l->req, "KVS-Examined",
                            render_number(&l->req->arena, page->amount.of[MEASURE_ENTRIES]));
    }
    if (ends.previous != NULL) {
        kvs_response_header(l->req, "KVS-Previous", ends.previous);
    }
    if (ends.next != NULL) {
        kvs_response_header(l->req, "KVS-Next", ends.next);
    }
}

static void put_members(const struct list *l, const struct page *page, struct ends ends,
                        struct kvs_buf *b)
{
    if (query_is_bounded(&l->q)) {
        kvs_buf_append_str(b, ",\"examined\":");
        kvs_json_u64(b, page->amount.of[MEASURE_ENTRIES]);
    }
    if (ends.previous != NULL) {
        kvs_json_text(b, "previous", ends.previous);
    }
    if (ends.next != NULL) {
        kvs_json_text(b, "next", ends.next);
    }
    kvs_buf_append_str(b, "}\n");
}

/* If the arena fails, the host replaces the response. */
void page_respond(struct list *l, const struct page *page)
{
    struct kvs_request *req = l->req;
    struct ends ends;
    struct kvs_buf b;

    if (page->is_too_costly) {
        kvs_refuse(req, 413, "too_large", TOO_COSTLY);
        return;
    }
    if (page->is_unsummed && page->detail == NULL) {
        kvs_no_memory(req);
        return;
    }
    if (page->is_unsummed) {
        kvs_refuse(req, 409, "wrong_type", "%s", page->detail);
        return;
    }
    ends = ends_make(l, page);
    if (l->q.is_backward) {
        rows_reverse(page);
    }
    kvs_buf_init(&b, l->svc->host, &list_memory);
    if (l->q.counts) {
        kvs_buf_append_str(&b, "{\"count\":");
        kvs_json_u64(&b, page->amount.of[MEASURE_ITEMS]);
    } else {
        put_items(l, page, &b);
    }
    if (l->q.stats != NULL) {
        kvs_buf_append_str(&b, ",\"groups\":");
        stats_put(l->q.stats, &b);
    }
    if (l->q.ndjson) {
        put_headers(l, page, ends);
    }
    if (l->q.counts || !l->q.ndjson) {
        put_members(l, page, ends, &b);
    }
    kvs_response_header(req, "Vary", "Accept");
    if (l->q.is_lean) {
        put_values(page, &b);
        kvs_respond_buf(req, 200, KVS_MEDIA_LEAN, &b);
    } else {
        kvs_respond_buf(req, 200, l->q.ndjson ? NDJSON : "application/json", &b);
    }
}
