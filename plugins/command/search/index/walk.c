/* SPDX-License-Identifier: MIT
 *
 * Yields the rows that a slice has to look at; see index.h.
 *
 * It first reads the marked keys again, for as long as it has time, and stays within the part that
 * is then fresh. So the posting lists do not change while it walks them. Behind the part that the
 * index covers, it reads the keys, and extends the index with them if there is room. */
#include "index.h"

static int is_over(const struct step *s, const struct walk *w)
{
    return s->is_late && s->work >= w->least_work && !kvs_slice_eq(w->position, w->after);
}

/* Reads the keys behind w->position. */
static int keys_stage_begin(struct step *s, struct walk *w)
{
    const struct index *index = w->index;

    w->stage = WALK_KEYS;
    w->builds = index != NULL && !index->is_broken &&
                kvs_slice_eq(w->position, kvs_buf_slice(&index->built)) &&
                s->call->memory_percent(s->call) < BUILD_BELOW_PERCENT;
    return keys_begin(s, w->schema, w->position, &w->keys);
}

static int marks_refresh(struct step *s, struct walk *w)
{
    do {
        if (!index_refresh(s, w->index, w->schema, w->position, &w->fresh)) {
            return 0;
        }
    } while (w->fresh.len > 0 && !w->index->is_broken && !s->is_late);
    if (set_after(&w->index->marks, 0, w->position).member == NULL) {
        w->fresh.len = 0;
    }
    return 1;
}

int walk_begin(struct step *s, const struct schema *schema, struct index *index,
               const struct query *q, struct kvs_slice after, struct walk *ret)
{
    uint64_t preparation = s->work, before;

    ret->schema = schema;
    ret->index = index;
    ret->after = ret->position = after;
    ret->stage = WALK_ROWS;
    if (index != NULL && !marks_refresh(s, ret)) {
        return 0;
    }
    before = s->work;
    if (index == NULL || index->is_broken) {
        ret->index = NULL;
        if (!keys_stage_begin(s, ret)) {
            return 0;
        }
    } else if (!candidates_begin(s, index, q, after, &ret->candidates)) {
        return 0;
    }
    /* Each slice parses the query and opens its lists again, which has to be worth it. */
    preparation += s->work - before;
    ret->least_work = s->work + preparation;
    return 1;
}

/* No candidate is left in the part that is fresh. */
static int rows_stage_end(struct step *s, struct walk *w)
{
    struct kvs_slice built = kvs_buf_slice(&w->index->built);

    if (w->fresh.len > 0) {
        w->stage = WALK_PAUSED;
        return step_keep(s, position_slice(&w->fresh), &w->position);
    }
    if (w->index->is_complete) {
        w->stage = WALK_DONE;
        return 1;
    }
    if (kvs_slice_cmp(built, w->position) > 0 && !step_keep(s, built, &w->position)) {
        return 0;
    }
    return keys_stage_begin(s, w);
}

static int row_next(struct step *s, struct walk *w, const struct row **ret)
{
    const struct row *row = candidates_take(s, &w->candidates);

    if (row == NULL ||
        (w->fresh.len > 0 && kvs_slice_cmp(row->position, position_slice(&w->fresh)) > 0)) {
        return rows_stage_end(s, w);
    }
    w->position = row->position;
    if (row_is_overdue(row, s->call->now_ms)) {
        return row_find(s, w->schema, row->position, NULL, ret);
    }
    *ret = row;
    return step_spend(s, 1);
}

static int key_next(struct step *s, struct walk *w, const struct row **ret)
{
    const struct kvs_command_key key = w->keys.key;

    w->builds = w->builds && !w->index->is_broken;
    if (key.name.ptr == NULL) {
        if (w->builds) {
            w->index->is_complete = 1;
            kvs_buf_fini(&w->index->built);
            kvs_buf_fini(&w->index->counted);
        }
        w->stage = WALK_DONE;
        return 1;
    }
    if (!row_read(s, w->schema, &key, NULL, ret)) {
        return 0;
    }
    if (w->builds) {
        index_extend(s, w->index, w->schema, key.position, *ret);
    }
    w->position = key.position;
    return keys_next(s, &w->keys);
}

int walk_next(struct step *s, struct walk *w, const struct row **ret)
{
    *ret = NULL;
    while (*ret == NULL && (w->stage == WALK_ROWS || w->stage == WALK_KEYS)) {
        if (is_over(s, w)) {
            w->stage = WALK_PAUSED;
            break;
        }
        if (w->stage == WALK_ROWS ? !row_next(s, w, ret) : !key_next(s, w, ret)) {
            return 0;
        }
    }
    return 1;
}
