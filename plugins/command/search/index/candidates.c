/* SPDX-License-Identifier: MIT
 *
 * Chooses the rows that can match a query; see index.h and union.c.
 *
 * A word, tag or prefix has the posting lists of its terms, and a range has a run of numbers. These
 * are its *sources*. An OR has those of all its operands, and an AND those of its cheapest one.
 * Anything else, and anything that has too many, needs all rows.
 *
 * To look at a row costs a cache miss, and so does each comparison of two positions. A sieve costs
 * neither. So sources that are large and need merging or sorting become a sieve for all rows, and
 * the other operands of an AND become sieves for its cheapest one. */
#include <stdlib.h>

#include "index.h"

#define ALL_ROWS          UINT64_MAX /* as a cost */
#define SOURCES_MAX       65536u     /* for a query */
#define SOURCE_COST       4u         /* to open one, beside 1 for a row */
#define SORTED_ROWS_MAX   16384u     /* these two bound what each slice has to prepare */
#define SIEVED_ROWS_MAX   262144u
#define SIFTED_PER_MERGED 64u /* so many rows pass a sieve in the time that one is merged */
#define SIFTED_PER_SPARED 16u /* so many fill a sieve in the time of one that it spares */

struct source {
    const struct set *list; /* or NULL for a run of numbers */
    struct set_walk from;   /* of that */
    size_t count;
};

struct choice {
    struct step *step;
    const struct index *index;
    struct kvs_slice after;
    struct kvs_buf sources, chosen; /* of struct source: for all leaves, and for one node */
};

static size_t source_count(const struct kvs_buf *b)
{
    return b->len / sizeof(struct source);
}

static const struct source *sources_of(const struct kvs_buf *b)
{
    return (const void *)b->ptr;
}

/* ---- the cost of each node ------------------------------------------------------------------- */

static void source_offer(struct choice *c, struct node *n, struct source source)
{
    c->step->work += 8;
    if (source_count(&c->sources) == SOURCES_MAX || n->cost == ALL_ROWS) {
        n->cost = ALL_ROWS;
    } else if (source.count > 0) {
        kvs_buf_append(&c->sources, &source, sizeof source);
        n->cost += SOURCE_COST + source.count;
    }
}

static void term_offer(struct choice *c, struct node *n, enum term_kind kind, struct kvs_slice text)
{
    const struct set *list = list_find(c->index, kind, n->field, text);

    source_offer(c, n, (struct source){.list = list, .count = list == NULL ? 0 : list->count});
}

static void prefix_offer(struct choice *c, struct node *n)
{
    const struct set *terms = &c->index->terms[n->kind == NODE_TAG ? TERM_TAG : TERM_WORD];
    char room[TERM_SIZE_MAX];
    struct term_name name = term_name(n->field, n->text, room);

    for (struct set_walk w = set_from(terms, name.key, name.bytes);
         w.member != NULL && n->cost != ALL_ROWS; set_next(&w)) {
        const struct term *term = w.member;

        if (!has_prefix(term->name, name.bytes)) {
            return;
        }
        source_offer(c, n, (struct source){.list = &term->rows, .count = term->rows.count});
    }
}

static void range_offer(struct choice *c, struct node *n)
{
    const struct set *numbers = &c->index->numbers[n->field->ordinal];
    struct source run = {.from = set_from(numbers, number_key(n->low), kvs_slice("", 0))};

    run.count = set_distance(run.from, set_from(numbers, number_key(n->high) + 1, kvs_slice("", 0)),
                             SIEVED_ROWS_MAX);
    c->step->work += run.count / 128;
    source_offer(c, n, run);
    n->cost = run.count > SIEVED_ROWS_MAX ? ALL_ROWS : n->cost;
}

static void leaf_weigh(struct choice *c, struct node *n)
{
    if (n->kind == NODE_NUMBER) {
        if (n->low <= n->high) {
            range_offer(c, n);
        }
    } else if ((n->kind == NODE_WORD || n->kind == NODE_TAG) && n->pattern == BEGINS) {
        prefix_offer(c, n);
    } else if (n->kind == NODE_TAGS) {
        for (size_t i = 0; i < n->tag_count; i++) {
            term_offer(c, n, TERM_TAG, n->tags[i]);
        }
    } else if (n->kind == NODE_WORD && n->pattern == EXACT) {
        for (enum form form = 0; form < FORM_COUNT; form++) {
            if (form_text(n, form).len > 0) {
                term_offer(c, n, form_kind(form), form_text(n, form));
            }
        }
    } else if (n->kind != NODE_NONE) {
        n->cost = ALL_ROWS;
    }
}

static void parent_weigh(struct node *n)
{
    n->cheapest = n->first;
    for (const struct node *child = n->first; child != NULL; child = child->next) {
        if (child->cost < n->cheapest->cost) {
            n->cheapest = child;
        }
        n->cost = child->cost > ALL_ROWS - n->cost ? ALL_ROWS : n->cost + child->cost;
    }
    if (n->kind == NODE_NOT || n->kind == NODE_OPTIONAL) {
        n->cost = ALL_ROWS;
    } else if (n->kind != NODE_OR) {
        n->cost = n->cheapest->cost;
    }
}

static int tree_weigh(struct choice *c, struct node *root)
{
    for (struct node *n = node_first(root); n != NULL; n = node_next(n, root)) {
        n->cost = 0;
        n->sources_begin = source_count(&c->sources);
        if (n->first == NULL) {
            leaf_weigh(c, n);
        } else {
            parent_weigh(n);
        }
        n->sources_end = source_count(&c->sources);
        if (!step_check(c->step, &c->sources) || !step_spend(c->step, 8)) {
            return 0;
        }
    }
    return 1;
}

/* ---- the sources of a node ------------------------------------------------------------------- */

static int is_chosen(const struct node *n, const struct node *root)
{
    for (; n != root; n = n->parent) {
        if (n->parent->kind != NODE_OR && n->parent->cheapest != n) {
            return 0;
        }
    }
    return 1;
}

/* Fills c->chosen. */
static int sources_choose(struct choice *c, struct node *root)
{
    kvs_buf_clear(&c->chosen);
    for (const struct node *n = node_first(root); n != NULL; n = node_next(n, root)) {
        if (n->sources_begin < n->sources_end && is_chosen(n, root)) {
            kvs_buf_append(&c->chosen, sources_of(&c->sources) + n->sources_begin,
                           (n->sources_end - n->sources_begin) * sizeof(struct source));
        }
        c->step->work++;
    }
    return step_check(c->step, &c->chosen);
}

static size_t chosen_run_rows(const struct choice *c)
{
    size_t count = 0;

    for (size_t i = 0; i < source_count(&c->chosen); i++) {
        count += sources_of(&c->chosen)[i].list == NULL ? sources_of(&c->chosen)[i].count : 0;
    }
    return count;
}

static int sieve_add(struct choice *c, struct node *n, struct candidates *all)
{
    struct sieve *sieve = &all->sieves[all->sieve_count++];

    if (!sources_choose(c, n) || !sieve_begin(c->step, n->cost, sieve)) {
        return 0;
    }
    for (size_t i = 0; i < source_count(&c->chosen); i++) {
        const struct source *source = &sources_of(&c->chosen)[i];

        sieve_fill(sieve, source->list != NULL ? set_first(source->list) : source->from,
                   source->count);
    }
    return step_spend(c->step, n->cost / SIFTED_PER_SPARED + 2 * source_count(&c->chosen));
}

static int cells_compare(const void *a, const void *b)
{
    return kvs_slice_cmp(*((const union cell *)a)->member, *((const union cell *)b)->member);
}

/* Makes one posting list of the chosen runs, in the memory of the step. It may repeat a row. */
static int runs_open(struct choice *c, size_t count, struct candidates *all)
{
    struct chunk *chunk = step_alloc(c->step, 1, sizeof *chunk + count * sizeof(union cell));
    struct chunk **chunks = step_alloc(c->step, 1, sizeof *chunks);
    struct set *list = step_alloc(c->step, 1, sizeof *list);

    if (chunk == NULL || chunks == NULL || list == NULL) {
        return 0;
    }
    for (size_t i = 0; i < source_count(&c->chosen); i++) {
        struct source run = sources_of(&c->chosen)[i];

        for (; run.list == NULL && run.count > 0; run.count--, set_next(&run.from)) {
            __builtin_prefetch(run.from.member);
            __builtin_prefetch((const char *)run.from.member + CACHE_LINE_SIZE);
            chunk->cells[chunk->count++].member = run.from.member;
        }
    }
    qsort(chunk->cells, count, sizeof *chunk->cells, cells_compare);
    *chunks = chunk;
    *list = (struct set){.chunks = chunks, .count = count, .chunk_count = 1};
    candidates_add(all, list, c->after, 1);
    return step_spend(c->step, 6 * count);
}

/* Opens the unlisted rows, and the sources of a node, or else all rows. */
static int sources_open(struct choice *c, struct node *root, struct candidates *all)
{
    const size_t row_count = c->index->rows.count;
    int needs_all = root == NULL || root->cost / 4 > SOURCE_COST + row_count / 8;
    size_t count = 0, run_rows = 0;

    if (!needs_all) {
        if (!sources_choose(c, root)) {
            return 0;
        }
        count = source_count(&c->chosen);
        run_rows = chosen_run_rows(c);
        needs_all = run_rows > SORTED_ROWS_MAX ||
                    ((count > 1 || run_rows > 0) && root->cost <= SIEVED_ROWS_MAX &&
                     root->cost > row_count / SIFTED_PER_MERGED);
        if (needs_all && root->cost <= SIEVED_ROWS_MAX && !sieve_add(c, root, all)) {
            return 0;
        }
    }
    all->heap = step_alloc(c->step, 2 + (needs_all ? 0 : count), sizeof *all->heap);
    if (all->heap == NULL) {
        return 0;
    }
    candidates_add(all, &c->index->unlisted, c->after, 0);
    if (needs_all) {
        candidates_add(all, &c->index->rows, c->after, 1);
        return 1;
    }
    for (size_t i = 0; i < count && step_spend(c->step, SOURCE_COST); i++) {
        if (sources_of(&c->chosen)[i].list != NULL) {
            candidates_add(all, sources_of(&c->chosen)[i].list, c->after, 1);
        }
    }
    return !c->step->has_failed && (run_rows == 0 || runs_open(c, run_rows, all));
}

/* Adds the sieves for the other operands of an AND or a phrase. It leaves room for one more. */
static int operands_sieve(struct choice *c, const struct node *root, struct candidates *all)
{
    for (; root->first != NULL && root->kind != NODE_OR && root->cost != ALL_ROWS;
         root = root->cheapest) {
        for (struct node *n = root->first; n != NULL; n = n->next) {
            if (n != root->cheapest && all->sieve_count + 1 < SIEVE_COUNT_MAX &&
                n->cost <= SIEVED_ROWS_MAX && n->cost <= c->index->rows.count / 2 &&
                n->cost / SIFTED_PER_SPARED < root->cost && !sieve_add(c, n, all)) {
                return 0;
            }
        }
    }
    return 1;
}

int candidates_begin(struct step *s, const struct index *index, const struct query *q,
                     struct kvs_slice after, struct candidates *ret)
{
    struct choice c = {.step = s, .index = index, .after = after};
    struct node *root = q == NULL ? NULL : q->root;
    int goes_on;

    *ret = (struct candidates){0};
    step_buf_init(s, &c.sources);
    c.chosen = c.sources;
    goes_on = (root == NULL || (tree_weigh(&c, root) && operands_sieve(&c, root, ret))) &&
              sources_open(&c, root, ret);
    kvs_buf_fini(&c.sources);
    kvs_buf_fini(&c.chosen);
    if (goes_on) {
        candidates_start(ret);
    }
    return goes_on;
}
