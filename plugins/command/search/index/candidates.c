/* SPDX-License-Identifier: MIT
 *
 * Chooses the posting lists that hold all rows which can match a query; see index.h.
 *
 * A word, tag, prefix or range has the lists of its terms, an OR has those of all its operands, and
 * an AND those of its cheapest one. Anything else, and anything that has too many, needs all
 * rows. */
#include "index.h"

#define ALL_ROWS        UINT64_MAX /* as a cost */
#define RANGE_TERMS_MAX 2048u      /* for one range or prefix */
#define LISTS_MAX       65536u     /* for a query */
#define LIST_COST       4u         /* to open a list, beside 1 for a row */

struct choice {
    struct step *step;
    const struct index *index;
    struct kvs_buf lists; /* of struct set *, for all leaves */
};

static size_t list_count(const struct choice *c)
{
    return c->lists.len / sizeof(struct set *);
}

static void list_offer(struct choice *c, struct node *n, const struct term *term)
{
    const struct set *rows = &term->rows;

    kvs_buf_append(&c->lists, &rows, sizeof rows);
    n->cost += LIST_COST + rows->count;
    c->step->work += 2;
}

static void term_offer(struct choice *c, struct node *n, struct kvs_slice value)
{
    char room[TERM_SIZE_MAX];
    const struct term *term = set_find(&c->index->terms, term_name(n->field, value, room));

    if (term != NULL) {
        list_offer(c, n, term);
    }
}

/* The terms from `low` on that are at most `high`, or begin with it. */
static void range_offer(struct choice *c, struct node *n, struct kvs_slice low,
                        struct kvs_slice high)
{
    char low_room[TERM_SIZE_MAX], high_room[TERM_SIZE_MAX];
    struct set_walk w = set_from(&c->index->terms, term_name(n->field, low, low_room));

    high = term_name(n->field, high, high_room);
    for (uint32_t count = 0; w.member != NULL; set_next(&w), count++) {
        const struct term *term = w.member;

        if (kvs_slice_cmp(term->name, high) > 0 && !has_prefix(term->name, high)) {
            return;
        }
        if (count == RANGE_TERMS_MAX || list_count(c) >= LISTS_MAX) {
            n->cost = ALL_ROWS;
            return;
        }
        list_offer(c, n, term);
    }
}

static void leaf_weigh(struct choice *c, struct node *n)
{
    int has_text = n->kind == NODE_WORD || n->kind == NODE_TAG;
    char low[8], high[8];

    if (n->kind == NODE_NUMBER) {
        if (n->low <= n->high) {
            number_order(n->low, low);
            number_order(n->high, high);
            range_offer(c, n, kvs_slice(low, sizeof low), kvs_slice(high, sizeof high));
        }
    } else if (has_text && n->pattern == BEGINS) {
        range_offer(c, n, n->text, n->text);
    } else if (has_text && n->pattern == EXACT) {
        term_offer(c, n, n->text);
        if (n->stem.len > 0 && !kvs_slice_eq(n->stem, n->text)) {
            term_offer(c, n, n->stem);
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
        n->lists_begin = list_count(c);
        if (n->first == NULL) {
            leaf_weigh(c, n);
        } else {
            parent_weigh(n);
        }
        n->lists_end = list_count(c);
        if (!step_check(c->step, &c->lists) || !step_spend(c->step, 8)) {
            return 0;
        }
    }
    return 1;
}

static int is_chosen(const struct node *n, const struct node *root)
{
    for (; n != root; n = n->parent) {
        if (n->parent->kind != NODE_OR && n->parent->cheapest != n) {
            return 0;
        }
    }
    return 1;
}

/* ---- the union of the lists ------------------------------------------------------------------ */

static int is_before(const struct set_walk *a, const struct set_walk *b)
{
    return kvs_slice_cmp(*(const struct kvs_slice *)a->member,
                         *(const struct kvs_slice *)b->member) < 0;
}

static void heap_sink(struct candidates *all, size_t at)
{
    for (size_t child = 2 * at + 1; child < all->count; at = child, child = 2 * at + 1) {
        struct set_walk sinking = all->heap[at];

        if (child + 1 < all->count && is_before(&all->heap[child + 1], &all->heap[child])) {
            child++;
        }
        if (!is_before(&all->heap[child], &sinking)) {
            return;
        }
        all->heap[at] = all->heap[child];
        all->heap[child] = sinking;
    }
}

static void list_open(struct candidates *all, const struct set *list, struct kvs_slice after)
{
    all->heap[all->count] = set_after(list, after);
    all->count += all->heap[all->count].member != NULL;
}

static int lists_open(struct choice *c, struct node *root, struct kvs_slice after,
                      struct candidates *all)
{
    const struct set *const *lists = (const void *)c->lists.ptr;

    list_open(all, &c->index->unlisted, after);
    for (const struct node *n = node_first(root); n != NULL; n = node_next(n, root)) {
        if (n->lists_begin == n->lists_end || !is_chosen(n, root)) {
            continue;
        }
        for (size_t i = n->lists_begin; i < n->lists_end; i++) {
            list_open(all, lists[i], after);
        }
        if (!step_spend(c->step, LIST_COST * (n->lists_end - n->lists_begin))) {
            return 0;
        }
    }
    for (size_t i = all->count / 2; i-- > 0;) {
        heap_sink(all, i);
    }
    return 1;
}

static int candidates_choose(struct choice *c, struct node *root, struct kvs_slice after,
                             struct candidates *all)
{
    if (root != NULL && !tree_weigh(c, root)) {
        return 0;
    }
    /* A row costs more in a union than in a walk through all rows. */
    if (root == NULL || root->cost / 4 > LIST_COST + c->index->rows.count / 8) {
        all->heap = step_alloc(c->step, 1, sizeof *all->heap);
        if (all->heap != NULL) {
            list_open(all, &c->index->rows, after);
        }
        return all->heap != NULL;
    }
    all->heap = step_alloc(c->step, list_count(c) + 1, sizeof *all->heap);
    return all->heap != NULL && lists_open(c, root, after, all);
}

int candidates_begin(struct step *s, const struct index *index, const struct query *q,
                     struct kvs_slice after, struct candidates *ret)
{
    struct choice c = {.step = s, .index = index};
    int goes_on;

    *ret = (struct candidates){0};
    step_buf_init(s, &c.lists);
    goes_on = candidates_choose(&c, q == NULL ? NULL : q->root, after, ret);
    kvs_buf_fini(&c.lists);
    return goes_on;
}

const struct row *candidates_take(struct candidates *all)
{
    const struct row *row = all->count == 0 ? NULL : all->heap[0].member;

    while (all->count > 0 && all->heap[0].member == row) {
        set_next(&all->heap[0]);
        if (all->heap[0].member == NULL) {
            all->heap[0] = all->heap[--all->count];
        }
        heap_sink(all, 0);
    }
    return row;
}
