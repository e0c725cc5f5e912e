/* SPDX-License-Identifier: MIT
 *
 * The round of FT.SEARCH that gathers the statistics for its scores; see commands.h.
 *
 * A complete index knows them for its listed rows and for whole words, so a slice looks only at the
 * rows that are unlisted or may fit a pattern. Otherwise it looks at all. The cursor has a u8 that
 * says which, the sized position, and the statistics so far. Only the last slice has a result, so a
 * partition can start again the other way if it loses its index. */
#include "commands.h"

struct measure {
    struct request request;
    struct statistics sums;
    uint32_t reads_all;
};

/* Whether the lengths of its posting lists tell how many rows have the word. */
static int is_countable(const struct node *n)
{
    return n->pattern == EXACT && n->text.len < TERM_TEXT_MAX && n->stem.len < TERM_TEXT_MAX;
}

/* Yields a query for the rows that may have any of the other words. */
static int uncountable_query(struct step *s, const struct query *q, struct query *ret)
{
    struct node *any = step_alloc(s, 1, sizeof *any);

    *ret = (struct query){.schema = q->schema, .root = any};
    for (const struct node *n = q->words; any != NULL && n != NULL; n = n->next_word) {
        struct node *copy = is_countable(n) ? NULL : step_alloc(s, 1, sizeof *copy);

        if (copy != NULL) {
            *copy = *n;
            copy->parent = any;
            copy->next = any->first;
            any->first = copy;
        }
    }
    if (any != NULL) {
        any->kind = any->first != NULL ? NODE_OR : NODE_NONE;
    }
    return !s->has_failed;
}

/* Counts either what an index knows of a listed row, or what it does not. */
static int row_count(struct step *s, struct measure *m, const struct row *row, int countable,
                     uint64_t change)
{
    const struct query *q = &m->request.query;

    if (row == NULL || row->is_failed) {
        return 1;
    }
    if (countable) {
        statistics_count_row(q->schema, row, change, &m->sums);
    }
    for (const struct node *n = q->words; n != NULL && !s->has_failed; n = n->next_word) {
        if (is_countable(n) == countable) {
            statistics_count_word(s, q->schema, n, row, change, &m->sums);
        }
    }
    return step_spend(s, 1 + row->size / 64);
}

static int lists_count(struct step *s, struct measure *m, const struct index *index,
                       const struct rows *overdue)
{
    const struct query *q = &m->request.query;

    m->sums.all[0] += index->listed_count;
    for (uint32_t i = 0; i < q->schema->counts[FIELD_TEXT]; i++) {
        m->sums.word_counts[i] += index->word_counts[i];
    }
    for (const struct node *n = q->words; n != NULL && step_spend(s, 16); n = n->next_word) {
        for (enum form form = 0; is_countable(n) && form < FORM_COUNT; form++) {
            struct kvs_slice text = form_text(n, form);
            const struct set *list = list_find(index, form_kind(form), NULL, text);

            form_counts_of(&m->sums, n)[form] += text.len > 0 && list != NULL ? list->count : 0;
        }
    }
    for (size_t i = 0; i < overdue->count; i++) {
        const struct row *fresh;

        if (!row_count(s, m, overdue->all[i], 1, UINT64_MAX) ||
            !row_find(s, q->schema, overdue->all[i]->position, NULL, &fresh) ||
            !row_count(s, m, fresh, 1, 1)) {
            return 0;
        }
    }
    return !s->has_failed;
}

static int start_again(struct step *s)
{
    kvs_buf_u8(s->call->next, 1);
    return 1;
}

static int measure_run(struct step *s, struct measure *m, struct index *index,
                       struct kvs_slice after)
{
    const struct request *r = &m->request;
    struct query uncountable;
    struct rows overdue;
    const struct row *row;
    struct walk w;

    if (!uncountable_query(s, &r->query, &uncountable) ||
        !walk_begin(s, &r->schema, index, m->reads_all ? NULL : &uncountable, after, &w)) {
        return 0;
    }
    if (!m->reads_all && (w.index == NULL || !w.index->is_complete ||
                          !overdue_find(index, s->call->now_ms, &overdue))) {
        return start_again(s);
    }
    while (walk_next(s, &w, &row) && row != NULL) {
        int is_unknown = m->reads_all || set_find(&index->unlisted, 0, w.position) != NULL;

        if (!row_count(s, m, row, 0, 1) || (is_unknown && !row_count(s, m, row, 1, 1))) {
            return 0;
        }
    }
    if (s->has_failed ||
        (w.stage == WALK_DONE && !m->reads_all && !lists_count(s, m, index, &overdue))) {
        return 0;
    }
    if (w.stage != WALK_DONE) {
        kvs_buf_u8(s->call->next, (uint8_t)m->reads_all);
        kvs_buf_sized(s->call->next, w.position);
    }
    statistics_write(&m->sums, w.stage == WALK_DONE ? s->call->result : s->call->next);
    return 1;
}

int measure_scan(struct step *s, const struct plan *plan)
{
    struct kvs_reader cursor = kvs_read_begin(s->call->cursor);
    struct measure m = {.reads_all = kvs_read_u8(&cursor) != 0};
    struct kvs_slice after = kvs_read_sized(&cursor);

    if (!request_parse(s, plan->stored, &m.request) ||
        !statistics_begin(s, &m.request.query, cursor.rest, &m.sums)) {
        return 0;
    }
    return measure_run(s, &m, request_index(s, &m.request), after);
}

int measure_merge(struct step *s, const struct plan *plan)
{
    struct kvs_reader partial = kvs_read_begin(s->call->partial);
    struct kvs_buf *sums = s->call->result;

    (void)plan;
    for (size_t at = 0; partial.rest.len >= sizeof(uint64_t); at += sizeof(uint64_t)) {
        if (at < sums->len) {
            kvs_put_u64(sums->ptr + at, kvs_get_u64(sums->ptr + at) + kvs_read_u64(&partial));
        } else {
            kvs_buf_u64(sums, kvs_read_u64(&partial));
        }
    }
    return 1;
}

int measure_finish(struct step *s, const struct plan *plan)
{
    struct plan next = *plan;

    next.action = ACTION_SEARCH;
    next.statistics = kvs_buf_slice(s->call->result);
    plan_append(s->call->next, &next);
    return 1;
}
