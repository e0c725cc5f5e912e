/* SPDX-License-Identifier: MIT
 *
 * One slice of FT.SEARCH: it counts the matches, and returns the best of them; see commands.h.
 *
 * The contents of a hit are read in the slice that has found it, so they are what has matched. To
 * read few in vain, a slice only counts the matches behind a *bound*: an order up to which its
 * partition has found enough. The cursor has the sized position, and then the samples from which
 * bound.c derives that. */
#include <math.h>
#include <stdio.h>

#include "commands.h"

#define HITS_MAX 256u /* of a slice, since their contents take time, too */

struct hit {
    struct kvs_slice order; /* must be first */
    struct kvs_slice position, second_order;
    struct kvs_slice sort_text; /* ptr is NULL unless it is sorted by a text */
    double sort_number;         /* otherwise NAN */
    double distances[DISTANCE_COUNT_MAX];
};

struct slice {
    struct request request;
    struct kvs_slice samples; /* of the earlier slices */
    struct kvs_slice bound;   /* empty: there is none yet */
    uint64_t match_count;
    struct kvs_buf order, hits;
};

static size_t hit_count(const struct slice *slice)
{
    return slice->hits.len / sizeof(struct hit);
}

static struct hit *hits_of(const struct slice *slice)
{
    return (struct hit *)(void *)slice->hits.ptr;
}

/* ---- orders ---------------------------------------------------------------------------------- */

/* A document without a value comes last, in either direction. A zero byte of a text is followed by
 * FF, and two zeros end it, so that a text sorts before all longer ones that begin with it. */
static void order_write(struct kvs_buf *order, const struct hit *hit, int is_descending)
{
    char number[8];

    kvs_buf_clear(order);
    kvs_buf_u8(order, hit->sort_text.ptr == NULL && isnan(hit->sort_number));
    if (hit->sort_text.ptr != NULL) {
        for (size_t i = 0; i < hit->sort_text.len; i++) {
            kvs_buf_append(order, &hit->sort_text.ptr[i], 1);
            kvs_buf_append(order, "\377", hit->sort_text.ptr[i] == '\0');
        }
        kvs_buf_u16(order, 0);
    } else if (!isnan(hit->sort_number)) {
        number_order(hit->sort_number, number);
        kvs_buf_append(order, number, sizeof number);
    }
    for (size_t i = 1; is_descending && i < order->len; i++) {
        order->ptr[i] = (char)~order->ptr[i];
    }
    kvs_buf_append(order, hit->position.ptr, hit->position.len);
}

static double distance_or_nan(struct step *s, const struct query *q, const struct node *n,
                              const struct row *row)
{
    double distance;

    if (!row_distance(s, n, row, &distance) || (n != q->nearest && distance > n->high)) {
        return (double)NAN;
    }
    return distance;
}

/* Sets what the hit is sorted by. That may read the key, after which *row is another one. */
static int sort_value_find(struct step *s, const struct request *r, const struct row **row,
                           struct hit *hit)
{
    const struct field *f = r->sort_field;
    struct kvs_reader values;

    hit->sort_number = (double)NAN;
    if (r->sort_distance != NULL) {
        hit->sort_number = distance_or_nan(s, &r->query, r->sort_distance, *row);
    }
    if (f == NULL || row_field(*row, f).len == 0) {
        return 1;
    }
    if (f->type == FIELD_NUMERIC) {
        values = row_values(*row, f);
        hit->sort_number = values.rest.len > 0 ? double_take(&values) : (double)NAN;
        return 1;
    }
    if (!field_has(f, SORTABLE)) {
        const struct row *fuller;

        if (!row_find(s, &r->schema, hit->position, f, &fuller)) {
            return 0;
        }
        if (fuller == NULL) {
            return 1; /* only a key that has come back after its deadline could differ so */
        }
        *row = fuller;
    }
    values = kvs_read_begin(row_field(*row, f));
    hit->sort_text = sort_text_take(&values);
    return step_spend(s, hit->sort_text.len / 8);
}

/* ---- choosing -------------------------------------------------------------------------------- */

/* Sorts the hits, and keeps only as many as the reply can need. */
static void hits_trim(struct slice *slice)
{
    size_t kept_count = slice->request.page.kept_count;

    if (hit_count(slice) == 0) {
        return;
    }
    qsort(hits_of(slice), hit_count(slice), sizeof(struct hit), slices_compare);
    if (hit_count(slice) >= kept_count) {
        slice->hits.len = kept_count * sizeof(struct hit);
        slice->bound = hits_of(slice)[kept_count - 1].order;
    }
}

static int hit_keep(struct step *s, struct slice *slice, const struct row *row, struct hit *hit)
{
    const struct request *r = &slice->request;

    if (!step_keep(s, kvs_buf_slice(&slice->order), &hit->order)) {
        return 0;
    }
    for (uint32_t i = 0; i < r->query.distance_count; i++) {
        hit->distances[i] = distance_or_nan(s, &r->query, r->query.distances[i], row);
    }
    if (r->query.nearest != NULL && !sort_value_find(s, r, &row, hit)) {
        return 0;
    }
    if (hit->sort_text.ptr != NULL && !step_keep(s, hit->sort_text, &hit->sort_text)) {
        return 0;
    }
    if (r->page.is_sorted_again) {
        order_write(&slice->order, hit, (int)r->is_descending);
        if (!step_check(s, &slice->order) ||
            !step_keep(s, kvs_buf_slice(&slice->order), &hit->second_order)) {
            return 0;
        }
    }
    kvs_buf_append(&slice->hits, hit, sizeof *hit);
    if (hit_count(slice) / 2 >= r->page.kept_count) {
        hits_trim(slice);
    }
    return step_check(s, &slice->hits) && step_spend(s, 8);
}

/* Whether INKEYS allows the key. */
static int key_is_listed(struct step *s, struct arguments keys, struct kvs_slice position)
{
    struct kvs_command_key key;

    if (keys.at == NULL) {
        return 1;
    }
    if (!s->call->find(s->call, position, &key)) {
        return step_fail(s);
    }
    return key.name.ptr != NULL && step_spend(s, WORK_PER_US) &&
           bsearch(&key.name, keys.at, (size_t)(keys.end - keys.at), sizeof *keys.at,
                   slices_compare) != NULL;
}

static int row_offer(struct step *s, struct slice *slice, const struct row *row,
                     struct kvs_slice position)
{
    const struct request *r = &slice->request;
    struct hit hit = {.position = position};

    if (!query_matches(s, &r->query, row) || !key_is_listed(s, r->keys, position)) {
        return !s->has_failed;
    }
    if (r->query.nearest != NULL && !row_distance(s, r->query.nearest, row, &hit.sort_number)) {
        return !s->has_failed;
    }
    slice->match_count++;
    if (r->page.kept_count == 0) {
        return 1;
    }
    if (r->query.nearest == NULL && !sort_value_find(s, r, &row, &hit)) {
        return 0;
    }
    order_write(&slice->order, &hit, r->is_descending && r->query.nearest == NULL);
    if (!step_check(s, &slice->order)) {
        return 0;
    }
    if (slice->bound.len > 0 && kvs_slice_cmp(kvs_buf_slice(&slice->order), slice->bound) > 0) {
        return 1;
    }
    return hit_keep(s, slice, row, &hit);
}

/* ---- the result ------------------------------------------------------------------------------ */

/* Redis marks a number with #, unless it has read that as a text, along with a whole hash. */
static void sort_key_append(struct kvs_buf *to, const struct request *r, const struct hit *hit)
{
    int is_text = r->sort_field != NULL && !r->schema.is_json &&
                  !field_has(r->sort_field, SORTABLE) && r->returned == NULL;
    char text[NUMBER_SIZE] = "";

    if (hit->sort_text.ptr != NULL) {
        kvs_buf_varint(to, 1 + hit->sort_text.len);
        kvs_buf_append_str(to, "$");
        kvs_buf_append(to, hit->sort_text.ptr, hit->sort_text.len);
        return;
    }
    if (!isnan(hit->sort_number)) {
        (void)snprintf(text, sizeof text, "%c%.17g", is_text ? '$' : '#', hit->sort_number);
    }
    kvs_buf_sized(to, kvs_slice_str(text));
}

/* `body` and `contents` are room to work in. */
static int hit_append(struct step *s, const struct request *r, const struct hit *hit,
                      struct kvs_buf *body, struct kvs_buf *contents)
{
    struct kvs_command_key key;

    if (!s->call->find(s->call, hit->position, &key)) {
        return step_fail(s);
    }
    if (key.name.ptr == NULL) {
        return refuse(s, "ERR the index has a key that does not exist, which is a bug of kvs");
    }
    kvs_buf_clear(contents);
    if (r->page.has_contents && !contents_append(s, r, key.name, hit->distances, contents)) {
        return 0;
    }
    kvs_buf_clear(body);
    kvs_buf_sized(body, key.name);
    kvs_buf_sized(body, hit->second_order);
    if (r->page.has_sort_keys) {
        sort_key_append(body, r, hit);
    } else {
        kvs_buf_sized(body, kvs_slice("", 0));
    }
    kvs_buf_sized(body, kvs_buf_slice(contents));
    kvs_buf_sized(s->call->result, hit->order);
    kvs_buf_sized(s->call->result, kvs_buf_slice(body));
    if (s->call->result->len > KVS_COMMAND_REPLY_SIZE_MAX) {
        return refuse(s, "ERR the results would exceed %u MiB: use a smaller LIMIT, or RETURN",
                      KVS_COMMAND_REPLY_SIZE_MAX >> 20);
    }
    return step_check(s, contents) && step_check(s, body) && step_spend(s, 8 + body->len / 64);
}

static int result_write(struct step *s, struct slice *slice)
{
    struct kvs_buf contents;
    int goes_on = 1;

    step_buf_init(s, &contents);
    kvs_buf_u64(s->call->result, slice->match_count);
    for (size_t i = 0; goes_on && i < hit_count(slice); i++) {
        goes_on = hit_append(s, &slice->request, &hits_of(slice)[i], &slice->order, &contents);
    }
    kvs_buf_fini(&contents);
    return goes_on;
}

static int cursor_write(struct step *s, const struct slice *slice, struct kvs_slice position)
{
    struct kvs_slice *orders = step_alloc(s, hit_count(slice), sizeof *orders);

    if (orders == NULL) {
        return 0;
    }
    for (size_t i = 0; i < hit_count(slice); i++) {
        orders[i] = hits_of(slice)[i].order;
    }
    kvs_buf_sized(s->call->next, position);
    samples_append(s->call->next, slice->samples, orders, hit_count(slice),
                   slice->request.page.kept_count);
    return 1;
}

static int slice_run(struct step *s, struct slice *slice)
{
    const struct request *r = &slice->request;
    struct kvs_reader cursor = kvs_read_begin(s->call->cursor);
    struct kvs_slice after = kvs_read_sized(&cursor);
    struct index *index = r->reads_keys ? NULL : state_index(s, &r->schema);
    const struct row *row;
    struct walk w;

    slice->samples = cursor.rest;
    slice->bound = samples_bound(slice->samples, r->page.kept_count);
    if (!walk_begin(s, &r->schema, index, &r->query, after, &w)) {
        return 0;
    }
    while (hit_count(slice) < HITS_MAX && walk_next(s, &w, &row) && row != NULL) {
        if (!row_offer(s, slice, row, w.position)) {
            return 0;
        }
    }
    if (s->has_failed) {
        return 0;
    }
    hits_trim(slice);
    if (w.stage != WALK_DONE && !cursor_write(s, slice, w.position)) {
        return 0;
    }
    return result_write(s, slice);
}

int search_scan(struct step *s, const struct plan *plan)
{
    struct slice slice = {0};
    int goes_on;

    if (!request_parse(s, plan->stored, &slice.request)) {
        return 0;
    }
    if (slice.request.query.root == NULL) {
        return 1;
    }
    step_buf_init(s, &slice.order);
    step_buf_init(s, &slice.hits);
    goes_on = slice_run(s, &slice);
    kvs_buf_fini(&slice.order);
    kvs_buf_fini(&slice.hits);
    return goes_on;
}
