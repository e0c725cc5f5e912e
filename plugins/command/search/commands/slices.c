/* SPDX-License-Identifier: MIT
 *
 * The slices of FT.SEARCH that find its matches, and those that fetch its page; see commands.h.
 * Both offer rows to hits.c.
 *
 * The cursor of the first kind has the sized position, and then the samples from which bound.c
 * derives a bound. That of the second has the sized positions that are left to fetch. */
#include "commands.h"

static int cursor_write(struct step *s, const struct hits *hits, struct kvs_slice position,
                        struct kvs_slice samples)
{
    struct kvs_slice *orders = hits_orders(s, hits);

    if (orders == NULL) {
        return 0;
    }
    kvs_buf_sized(s->call->next, position);
    samples_append(s->call->next, samples, orders, hits->count, hits->request->page.kept_count);
    return 1;
}

/* Reads the key if `row` is NULL or past its deadline. */
static int position_offer(struct step *s, struct hits *hits, struct kvs_slice position,
                          const struct row *row)
{
    if ((row == NULL || row_is_overdue(row, s->call->now_ms)) &&
        !row_find(s, &hits->request->schema, position, NULL, &row)) {
        return 0;
    }
    return row == NULL || hits_offer(s, hits, row, position);
}

static int rows_offer(struct step *s, struct hits *hits, const struct rows *rows)
{
    for (size_t i = 0; i < rows->count; i++) {
        if (!position_offer(s, hits, rows->all[i]->position, rows->all[i])) {
            return 0;
        }
    }
    return 1;
}

/* For a query that matches all documents, an index may have the count and the best ones at hand.
 * Returns whether it has. Then the step may have failed. */
static int shortcut_take(struct step *s, struct hits *hits, const struct walk *w)
{
    const struct request *r = hits->request;
    const struct field *f = r->sort_field;
    struct rows leading, overdue;

    if (r->query.root->kind != NODE_ALL || r->query.nearest != NULL || r->keys.at != NULL ||
        (f != NULL && (f->type != FIELD_NUMERIC || field_has(f, NO_INDEX)))) {
        return 0;
    }
    if (w->after.len > 0 || !walk_has_whole_index(w) || r->page.kept_count > ROWS_MAX ||
        w->index->unlisted.count > ROWS_MAX || !overdue_find(w->index, s->call->now_ms, &overdue) ||
        !leading_find(w->index, f, (int)r->is_descending, r->page.kept_count, s->call->now_ms,
                      &leading)) {
        return 0;
    }
    hits->match_count = w->index->listed_count - leading.count - overdue.count;
    if (rows_offer(s, hits, &leading) && rows_offer(s, hits, &overdue)) {
        struct set_walk unlisted = set_first(&w->index->unlisted);

        while (unlisted.member != NULL &&
               position_offer(s, hits, *(struct kvs_slice *)unlisted.member, unlisted.member)) {
            set_next(&unlisted);
        }
    }
    return 1;
}

static int matches_find(struct step *s, struct hits *hits, const struct plan *plan)
{
    const struct request *r = hits->request;
    struct kvs_reader cursor = kvs_read_begin(s->call->cursor);
    struct kvs_slice after = kvs_read_sized(&cursor);
    const struct row *row;
    struct walk w;

    (void)plan;
    hits_bound_set(hits, samples_bound(cursor.rest, r->page.kept_count));
    if (!walk_begin(s, &r->schema, request_index(s, r), &r->query, after, &w)) {
        return 0;
    }
    if (shortcut_take(s, hits, &w)) {
        return !s->has_failed;
    }
    while (!hits_are_full(hits) && walk_next(s, &w, &row) && row != NULL) {
        if (!hits_offer(s, hits, row, w.position)) {
            return 0;
        }
    }
    if (s->has_failed) {
        return 0;
    }
    hits_trim(hits);
    return w.stage == WALK_DONE || cursor_write(s, hits, w.position, cursor.rest);
}

/* Each document is tested again, because it may have changed since it was found. */
static int page_fetch(struct step *s, struct hits *hits, const struct plan *plan)
{
    struct kvs_reader cursor = kvs_read_begin(s->call->cursor);
    const struct index *index = request_index(s, hits->request);

    hits_bound_set(hits, plan->fetch.bound);
    while (cursor.rest.len > 0 && !hits_are_full(hits) && (hits->count == 0 || !s->is_late)) {
        struct kvs_slice position = kvs_read_sized(&cursor);
        const struct row *row = index == NULL ? NULL : index_row(index, position, s->call->now_ms);

        if (position.len > 0 && position.len <= KVS_COMMAND_POSITION_SIZE_MAX &&
            !position_offer(s, hits, position, row)) {
            return 0;
        }
        if (!step_spend(s, WORK_PER_US)) {
            return 0;
        }
    }
    kvs_buf_append(s->call->next, cursor.rest.ptr, cursor.rest.len);
    return 1;
}

int search_scan(struct step *s, const struct plan *plan)
{
    struct statistics statistics;
    struct request r;
    struct hits hits;
    int goes_on;

    if (!request_parse(s, plan->stored, &r)) {
        return 0;
    }
    if (r.query.root == NULL) {
        return 1;
    }
    if (plan->statistics.len > 0) {
        if (!statistics_begin(s, &r.query, plan->statistics, &statistics)) {
            return 0;
        }
        scores_prepare(&r.query, &statistics);
    }
    hits_begin(s, &r, plan, &hits);
    goes_on = (plan->action == ACTION_FETCH ? page_fetch : matches_find)(s, &hits, plan) &&
              hits_write(s, &hits);
    hits_end(&hits);
    return goes_on;
}
