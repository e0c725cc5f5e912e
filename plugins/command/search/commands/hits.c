/* SPDX-License-Identifier: MIT
 *
 * Counts the matches among the rows of one slice, and keeps the best of them; see commands.h.
 *
 * It only counts the matches behind a *bound*: an order up to which enough are known. Most rows are
 * behind it, so that is tested before their order is written. */
#include <math.h>
#include <stdio.h>

#include "commands.h"

#define HITS_MAX      256u         /* of a slice, since their contents take time, too */
#define KEPT_SIZE_MAX (256u << 10) /* of their orders, which can have long texts */

struct hit {
    struct kvs_slice order; /* must be first */
    struct kvs_slice position, second_order;
    double score;
    struct sort_value {
        struct kvs_slice text; /* ptr is NULL unless it is sorted by a text */
        double number;         /* otherwise NAN */
    } value;
    double distances[DISTANCE_COUNT_MAX];
};

static struct hit *hit_at(const struct hits *hits, size_t index)
{
    return (struct hit *)(void *)hits->all.ptr + index;
}

void hits_begin(struct step *s, const struct request *r, const struct plan *plan, struct hits *ret)
{
    int has_scores = plan->statistics.len > 0;

    *ret = (struct hits){.request = r, .bound_key = UINT64_MAX, .has_scores = (uint8_t)has_scores};
    ret->is_ranked = has_scores && !request_has_order(r);
    ret->is_descending = ret->is_ranked || (r->is_descending && r->query.nearest == NULL);
    ret->has_contents = r->page.has_contents && (!plan->defers || plan->action == ACTION_FETCH);
    step_buf_init(s, &ret->order);
    ret->all = ret->order;
}

void hits_end(struct hits *hits)
{
    kvs_buf_fini(&hits->order);
    kvs_buf_fini(&hits->all);
}

int hits_are_full(const struct hits *hits)
{
    return hits->count >= HITS_MAX || hits->kept_size >= KEPT_SIZE_MAX;
}

/* ---- orders ---------------------------------------------------------------------------------- */

/* A document without a value comes last, in either direction. A zero byte of a text is followed by
 * FF, and two zeros end it, so that a text sorts before all longer ones that begin with it. */
static void order_write(struct kvs_buf *order, const struct sort_value *value,
                        struct kvs_slice position, int is_descending)
{
    kvs_buf_clear(order);
    kvs_buf_u8(order, value->text.ptr == NULL && isnan(value->number));
    if (value->text.ptr != NULL) {
        for (size_t i = 0; i < value->text.len; i++) {
            kvs_buf_append(order, &value->text.ptr[i], 1);
            kvs_buf_append(order, "\377", value->text.ptr[i] == '\0');
        }
        kvs_buf_u16(order, 0);
    } else if (!isnan(value->number)) {
        for (int shift = 56; shift >= 0; shift -= 8) {
            kvs_buf_u8(order, (uint8_t)(number_key(value->number) >> shift));
        }
    }
    for (size_t i = 1; is_descending && i < order->len; i++) {
        order->ptr[i] = (char)~order->ptr[i];
    }
    kvs_buf_append(order, position.ptr, position.len);
}

void hits_bound_set(struct hits *hits, struct kvs_slice bound)
{
    hits->bound = bound;
    hits->bound_key = UINT64_MAX;
    for (size_t i = 1; bound.len > sizeof(uint64_t) && bound.ptr[0] == 0 && i <= sizeof(uint64_t);
         i++) {
        hits->bound_key = hits->bound_key << 8 | (uint8_t)bound.ptr[i];
    }
}

/* It may miss some that are. */
static int is_behind_bound(const struct hits *hits, const struct sort_value *value,
                           struct kvs_slice position)
{
    if (!isnan(value->number)) {
        uint64_t key = number_key(value->number);

        return (hits->is_descending ? ~key : key) > hits->bound_key;
    }
    return value->text.ptr == NULL && hits->bound.len > 0 &&
           (hits->bound.ptr[0] == 0 || kvs_slice_cmp(position, slice_from(hits->bound, 1)) > 0);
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

/* Finds the value for SORTBY. That may read the key, after which *row is another one. */
static int sort_value_find(struct step *s, const struct request *r, const struct row **row,
                           struct kvs_slice position, struct sort_value *ret)
{
    const struct field *f = r->sort_field;
    struct kvs_reader values;

    ret->number = (double)NAN;
    if (r->sort_distance != NULL) {
        ret->number = distance_or_nan(s, &r->query, r->sort_distance, *row);
    }
    if (f == NULL || row_field(*row, f).len == 0) {
        return 1;
    }
    if (f->type == FIELD_NUMERIC) {
        values = row_values(*row, f);
        ret->number = values.rest.len > 0 ? double_take(&values) : (double)NAN;
        return 1;
    }
    if (!field_has(f, SORTABLE)) {
        const struct row *fuller;

        if (!row_find(s, &r->schema, position, f, &fuller)) {
            return 0;
        }
        if (fuller == NULL) {
            return 1; /* only a key that has come back after its deadline could differ so */
        }
        *row = fuller;
    }
    values = kvs_read_begin(row_field(*row, f));
    ret->text = sort_text_take(&values);
    return step_spend(s, ret->text.len / 8);
}

/* ---- choosing -------------------------------------------------------------------------------- */

void hits_trim(struct hits *hits)
{
    size_t kept_count = hits->request->page.kept_count;

    if (hits->count == 0) {
        return;
    }
    qsort(hit_at(hits, 0), hits->count, sizeof(struct hit), slices_compare);
    if (hits->count >= kept_count) {
        hits->count = kept_count;
        hits->all.len = kept_count * sizeof(struct hit);
        hits_bound_set(hits, hit_at(hits, kept_count - 1)->order);
    }
}

struct kvs_slice *hits_orders(struct step *s, const struct hits *hits)
{
    struct kvs_slice *orders = step_alloc(s, hits->count, sizeof *orders);

    for (size_t i = 0; orders != NULL && i < hits->count; i++) {
        orders[i] = hit_at(hits, i)->order;
    }
    return orders;
}

static int hit_keep(struct step *s, struct hits *hits, const struct row *row, struct hit hit)
{
    const struct request *r = hits->request;

    if (!step_keep(s, kvs_buf_slice(&hits->order), &hit.order)) {
        return 0;
    }
    if (hits->has_scores && !hits->is_ranked) {
        hit.score = query_score(s, &r->query, row);
    }
    for (uint32_t i = 0; i < r->query.distance_count; i++) {
        hit.distances[i] = distance_or_nan(s, &r->query, r->query.distances[i], row);
    }
    if (r->query.nearest != NULL && !sort_value_find(s, r, &row, hit.position, &hit.value)) {
        return 0;
    }
    if (hit.value.text.ptr != NULL && !step_keep(s, hit.value.text, &hit.value.text)) {
        return 0;
    }
    if (r->page.is_sorted_again) {
        order_write(&hits->order, &hit.value, hit.position, (int)r->is_descending);
        if (!step_check(s, &hits->order) ||
            !step_keep(s, kvs_buf_slice(&hits->order), &hit.second_order)) {
            return 0;
        }
    }
    kvs_buf_append(&hits->all, &hit, sizeof hit);
    if (!step_check(s, &hits->all)) {
        return 0;
    }
    hits->kept_size += hit.order.len + hit.second_order.len;
    if (++hits->count / 2 >= r->page.kept_count) {
        hits_trim(hits);
    }
    return step_spend(s, 8);
}

/* Whether INKEYS allows the key. */
static int key_is_listed(struct step *s, struct arguments keys, struct kvs_slice position)
{
    struct kvs_command_key key;

    if (!s->call->find(s->call, position, &key)) {
        return step_fail(s);
    }
    return key.name.ptr != NULL && step_spend(s, WORK_PER_US) &&
           bsearch(&key.name, keys.at, (size_t)(keys.end - keys.at), sizeof *keys.at,
                   slices_compare) != NULL;
}

int hits_offer(struct step *s, struct hits *hits, const struct row *row, struct kvs_slice position)
{
    const struct request *r = hits->request;
    struct sort_value value = {0};
    double score = 0;

    if (!query_matches(s, &r->query, row) ||
        (r->keys.at != NULL && !key_is_listed(s, r->keys, position)) ||
        (r->query.nearest != NULL && !row_distance(s, r->query.nearest, row, &value.number))) {
        return !s->has_failed;
    }
    hits->match_count++;
    if (r->page.kept_count == 0) {
        return 1;
    }
    if (hits->is_ranked || (hits->has_scores && r->page.is_normalized)) {
        score = query_score(s, &r->query, row);
        hits->top_score = fmax(hits->top_score, score);
    }
    if (hits->is_ranked) {
        value.number = score;
    } else if (r->query.nearest == NULL && !sort_value_find(s, r, &row, position, &value)) {
        return 0;
    }
    if (is_behind_bound(hits, &value, position)) {
        return !s->has_failed;
    }
    order_write(&hits->order, &value, position, hits->is_descending);
    if (!step_check(s, &hits->order) || hits->order.ptr == NULL) {
        return 0;
    }
    if (hits->bound.len > 0 && kvs_slice_cmp(kvs_buf_slice(&hits->order), hits->bound) > 0) {
        return 1;
    }
    value.number = hits->is_ranked ? (double)NAN : value.number; /* a score is no sort key */
    return hit_keep(s, hits, row,
                    (struct hit){.position = position, .score = score, .value = value});
}

/* ---- the result ------------------------------------------------------------------------------ */

/* Redis marks a number with #, unless it has read that as a text, along with a whole hash. */
static void sort_key_append(struct kvs_buf *to, const struct request *r,
                            const struct sort_value *value)
{
    int is_text = r->sort_field != NULL && !r->schema.is_json &&
                  !field_has(r->sort_field, SORTABLE) && r->returned == NULL;
    char text[NUMBER_SIZE] = "";

    if (value->text.ptr != NULL) {
        kvs_buf_varint(to, 1 + value->text.len);
        kvs_buf_append_str(to, "$");
        kvs_buf_append(to, value->text.ptr, value->text.len);
        return;
    }
    if (!isnan(value->number)) {
        (void)snprintf(text, sizeof text, "%c%.17g", is_text ? '$' : '#', value->number);
    }
    kvs_buf_sized(to, kvs_slice_str(text));
}

/* `contents` is room to work in. */
static int hit_append(struct step *s, struct hits *hits, const struct hit *hit,
                      struct kvs_buf *contents)
{
    const struct request *r = hits->request;
    struct kvs_buf *body = &hits->order;
    struct kvs_command_key key;

    if (!s->call->find(s->call, hit->position, &key)) {
        return step_fail(s);
    }
    if (key.name.ptr == NULL) {
        return refuse(s, "ERR the index has a key that does not exist, which is a bug of kvs");
    }
    kvs_buf_clear(contents);
    if (hits->has_contents && !contents_append(s, r, key.name, hit->distances, contents)) {
        return 0;
    }
    kvs_buf_clear(body);
    kvs_buf_sized(body, key.name);
    kvs_buf_sized(body, hit->second_order);
    if (r->page.has_sort_keys) {
        sort_key_append(body, r, &hit->value);
    } else {
        kvs_buf_sized(body, kvs_slice("", 0));
    }
    kvs_buf_sized(body, kvs_buf_slice(contents));
    double_put(body,
               r->scorer == SCORER_TANH ? tanh(hit->score / (double)r->tanh_factor) : hit->score);
    kvs_buf_varint(body, s->call->partition);
    kvs_buf_varint(body, hit->position.len);
    kvs_buf_sized(s->call->result, hit->order);
    kvs_buf_sized(s->call->result, kvs_buf_slice(body));
    if (s->call->result->len > KVS_COMMAND_REPLY_SIZE_MAX) {
        return refuse(s, "ERR the results would exceed %u MiB: use a smaller LIMIT, or RETURN",
                      KVS_COMMAND_REPLY_SIZE_MAX >> 20);
    }
    return step_check(s, contents) && step_check(s, body) && step_spend(s, 8 + body->len / 64);
}

int hits_write(struct step *s, struct hits *hits)
{
    struct kvs_buf contents;
    int goes_on = 1;

    hits_trim(hits);
    step_buf_init(s, &contents);
    kvs_buf_u64(s->call->result, hits->match_count);
    if (hits->request->page.is_normalized) {
        double_put(s->call->result, hits->top_score);
    }
    for (size_t i = 0; goes_on && i < hits->count; i++) {
        goes_on = hit_append(s, hits, hit_at(hits, i), &contents);
    }
    kvs_buf_fini(&contents);
    return goes_on;
}
