/* SPDX-License-Identifier: MIT
 *
 * The search: see linear.h. */
#include "linear.h"

#include <stdlib.h>
#include <string.h>

#define NONE      UINT32_MAX
#define OTHER     1u /* all values that no operation asks for */
#define MEMO_SIZE 4096u
#define GROUPS    3u

/* Unanswered operations of one group are interchangeable and remain possible forever. Of two
 * configurations, the one that has used fewer of each group can do everything that the other can.
 */
enum { GROUP_DELETE, GROUP_PUT, GROUP_CREATE, GROUP_NONE };

struct node {
    struct linear_op op;
    /* Random: the set of completed operations is identified by the xor of their marks. */
    uint64_t mark[2];
    uint32_t twin; /* an earlier unanswered operation with the same effect, or NONE */
    uint32_t prev, next;
    uint8_t done, forced, group;
    uint32_t state_before;
    uint64_t hash_before[2];
};

/* A configuration, and how many operations of each group led to it. */
struct memo {
    uint64_t hash[2]; /* both 0: unused */
    uint16_t used[GROUPS];
};

struct search {
    struct node *nodes; /* [count], sorted by begin */
    uint32_t count, head, states;
    uint32_t *stack, depth; /* completed operations, in order */
    uint32_t *askers;  /* [states] number of remaining answered operations that need this state */
    uint32_t *writers; /* [states] number of remaining operations that leave this state */
    uint8_t *once;     /* [states] at most one operation leaves this state */
    uint32_t state, must_left;
    /* [states] marks of the remaining unanswered operations that need this state. */
    uint64_t (*hopeful)[2];
    uint64_t hash[2], steps;
    uint16_t used[GROUPS];
    struct memo *memo; /* [memo_size] */
    uint64_t memo_size, memo_used;
};

static void *must(void *p)
{
    if (p == NULL) {
        abort();
    }
    return p;
}

static uint64_t mix(uint64_t x)
{
    x += 0x9e3779b97f4a7c15u;
    x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9u;
    x = (x ^ (x >> 27)) * 0x94d049bb133111ebu;
    return x ^ (x >> 31);
}

/* ---- configurations that were visited -------------------------------------------------------- */

static int no_more(const uint16_t *a, const uint16_t *b)
{
    return a[0] <= b[0] && a[1] <= b[1] && a[2] <= b[2];
}

/* 1: it is new; 0: there is one that can do at least as much. */
static int memo_put(struct memo *memo, uint64_t size, const struct memo *m, uint64_t *used)
{
    for (uint64_t i = m->hash[0] & (size - 1);; i = (i + 1) & (size - 1)) {
        if (memo[i].hash[0] == 0 && memo[i].hash[1] == 0) {
            memo[i] = *m;
            ++*used;
            return 1;
        }
        if (memo[i].hash[0] == m->hash[0] && memo[i].hash[1] == m->hash[1]) {
            if (no_more(memo[i].used, m->used)) {
                return 0;
            }
            if (no_more(m->used, memo[i].used)) {
                memo[i] = *m;
                return 1;
            }
        }
    }
}

static int remember(struct search *s)
{
    struct memo m = {
        .hash = {s->hash[0] ^ mix(s->state), s->hash[1] ^ mix(s->state + (1ull << 40))}};

    memcpy(m.used, s->used, sizeof m.used);
    if (s->memo_used * 2 >= s->memo_size) {
        struct memo *wider = must(calloc(s->memo_size * 2, sizeof *wider));

        s->memo_used = 0;
        for (uint64_t i = 0; i < s->memo_size; i++) {
            if (s->memo[i].hash[0] != 0 || s->memo[i].hash[1] != 0) {
                (void)memo_put(wider, s->memo_size * 2, &s->memo[i], &s->memo_used);
            }
        }
        free(s->memo);
        s->memo = wider;
        s->memo_size *= 2;
    }
    return memo_put(s->memo, s->memo_size, &m, &s->memo_used);
}

/* ---- doing and undoing a step ---------------------------------------------------------------- */

static int writes_now(const struct search *s, const struct linear_op *op)
{
    return op->need == LINEAR_EXPIRES ? s->state == op->needed : op->writes;
}

/* by: -1 when the operation is completed, 1 when it is taken back. */
static void account(struct search *s, const struct node *n, uint32_t by)
{
    const struct linear_op *op = &n->op;

    if (!op->maybe) {
        s->must_left += by;
        s->askers[op->need == LINEAR_NEED_IS ? op->needed : OTHER] += by;
    }
    if (op->writes) {
        s->writers[op->left] += by;
    }
    if (n->group != GROUP_NONE) {
        s->used[n->group] = (uint16_t)(s->used[n->group] - by);
    } else if (op->maybe && op->needed > OTHER) {
        s->hopeful[op->needed][0] ^= n->mark[0];
        s->hopeful[op->needed][1] ^= n->mark[1];
    }
}

/* The state cannot return, so the operations that need it can be considered completed. */
static void give_up(struct search *s, uint32_t state)
{
    s->hash[0] ^= s->hopeful[state][0];
    s->hash[1] ^= s->hopeful[state][1];
}

static void step(struct search *s, uint32_t i, uint8_t forced)
{
    struct node *n = &s->nodes[i];

    n->state_before = s->state;
    memcpy(n->hash_before, s->hash, sizeof s->hash);
    n->forced = forced;
    n->done = 1;
    account(s, n, UINT32_MAX);
    if (n->group == GROUP_NONE) {
        s->hash[0] ^= n->mark[0];
        s->hash[1] ^= n->mark[1];
    }
    if (writes_now(s, &n->op)) {
        s->state = n->op.need == LINEAR_EXPIRES ? LINEAR_ABSENT : n->op.left;
        if (n->state_before > OTHER && s->writers[n->state_before] == 0) {
            give_up(s, n->state_before);
        }
    }
    *(n->prev == NONE ? &s->head : &s->nodes[n->prev].next) = n->next;
    if (n->next != NONE) {
        s->nodes[n->next].prev = n->prev;
    }
    s->stack[s->depth++] = i;
    s->steps++;
}

static uint32_t step_back(struct search *s)
{
    uint32_t i = s->stack[--s->depth];
    struct node *n = &s->nodes[i];

    s->state = n->state_before;
    memcpy(s->hash, n->hash_before, sizeof s->hash);
    n->done = 0;
    account(s, n, 1);
    *(n->prev == NONE ? &s->head : &s->nodes[n->prev].next) = i;
    if (n->next != NONE) {
        s->nodes[n->next].prev = i;
    }
    return i;
}

/* ---- possible next operations ---------------------------------------------------------------- */

static int fits(const struct search *s, const struct linear_op *op)
{
    switch (op->need) {
    case LINEAR_NEED_IS:
        return s->state == op->needed;
    case LINEAR_NEED_IS_NOT:
        return s->state != op->needed;
    default:
        return 1;
    }
}

/* Operations that begin after this time must wait for an earlier one. */
static uint64_t horizon(const struct search *s)
{
    uint64_t end = LINEAR_NEVER;

    for (uint32_t i = s->head; i != NONE && s->nodes[i].op.begin <= end; i = s->nodes[i].next) {
        end = s->nodes[i].op.end < end ? s->nodes[i].op.end : end;
    }
    return end;
}

/* Whether the operation leaves the state unchanged, now and at any other possible time. */
static int idle(const struct search *s, const struct linear_op *op)
{
    if (op->maybe || writes_now(s, op)) {
        return 0;
    }
    return op->need != LINEAR_EXPIRES || s->writers[op->needed] == 0;
}

static int worth(const struct search *s, const struct node *n)
{
    const struct linear_op *op = &n->op;
    uint32_t waiting = s->askers[s->state];

    if (!fits(s, op) || (n->twin != NONE && !s->nodes[n->twin].done)) {
        return 0;
    }
    if (!writes_now(s, op)) {
        return !op->maybe;
    }
    waiting -= !op->maybe && op->need == LINEAR_NEED_IS; /* it needs exactly this state */
    return s->state <= OTHER || !s->once[s->state] || waiting == 0;
}

/* Completes all operations that need no decision. */
static void go_idle(struct search *s)
{
    for (int again = 1; again;) {
        uint64_t end = horizon(s);

        again = 0;
        for (uint32_t i = s->head, next; i != NONE && s->nodes[i].op.begin <= end; i = next) {
            next = s->nodes[i].next;
            if (idle(s, &s->nodes[i].op) && fits(s, &s->nodes[i].op)) {
                step(s, i, 1);
                again = 1;
            }
        }
    }
}

/* The next candidate after `from` (NONE: the first): answered operations first, then unanswered
 * ones. */
static uint32_t choice(const struct search *s, uint32_t from)
{
    uint64_t end = horizon(s);
    uint8_t maybe = from != NONE && s->nodes[from].op.maybe;
    uint32_t i = from == NONE ? s->head : s->nodes[from].next;

    for (;; maybe++, i = s->head) {
        for (; i != NONE && s->nodes[i].op.begin <= end; i = s->nodes[i].next) {
            if (s->nodes[i].op.maybe == maybe && worth(s, &s->nodes[i])) {
                return i;
            }
        }
        if (maybe) {
            return NONE;
        }
    }
}

static enum linear_verdict search_run(struct search *s, uint64_t steps_max)
{
    uint32_t from = NONE;

    while (s->steps < steps_max) {
        uint32_t i;

        if (from == NONE) {
            go_idle(s);
        }
        if (s->must_left == 0) {
            return LINEAR_OK;
        }
        i = choice(s, from);
        if (i != NONE) {
            step(s, i, 0);
            from = remember(s) ? NONE : step_back(s);
            continue;
        }
        do {
            if (s->depth == 0) {
                return LINEAR_BAD;
            }
            from = step_back(s);
        } while (s->nodes[from].forced);
    }
    return LINEAR_UNDECIDED;
}

/* ---- preparation ----------------------------------------------------------------------------- */

static int by_begin(const void *a, const void *b)
{
    const struct node *x = a, *y = b;

    return x->op.begin < y->op.begin ? -1 : x->op.begin > y->op.begin;
}

static int same_effect(const struct linear_op *a, const struct linear_op *b)
{
    return a->need == b->need && a->needed == b->needed && a->left == b->left &&
           a->writes == b->writes;
}

/* Replaces values by small numbers: absent, OTHER, then those that some operation needs. */
static void number_states(struct search *s, uint32_t *initial)
{
    uint32_t *asked = must(calloc(s->count + 1u, sizeof *asked)), n = 0;

    for (uint32_t i = 0; i < s->count; i++) {
        struct linear_op *op = &s->nodes[i].op;
        uint32_t k = 0;

        if (op->need == LINEAR_NEED_NOTHING || op->needed == LINEAR_ABSENT) {
            op->needed = LINEAR_ABSENT;
            continue;
        }
        while (k < n && asked[k] != op->needed) {
            k++;
        }
        asked[k] = op->needed;
        n += k == n;
        op->needed = OTHER + 1 + k;
    }
    for (uint32_t i = 0; i <= s->count; i++) {
        uint32_t *left = i < s->count ? &s->nodes[i].op.left : initial, k = 0;

        while (k < n && asked[k] != *left) {
            k++;
        }
        *left = *left == LINEAR_ABSENT ? LINEAR_ABSENT : k < n ? OTHER + 1 + k : OTHER;
    }
    s->states = OTHER + 1 + n;
    free(asked);
}

static uint8_t group_of(const struct linear_op *op)
{
    if (!op->maybe || !op->writes || op->needed != LINEAR_ABSENT || op->left > OTHER) {
        return GROUP_NONE;
    }
    if (op->need == LINEAR_NEED_NOTHING) {
        return op->left == LINEAR_ABSENT ? GROUP_DELETE : GROUP_PUT;
    }
    return op->need == LINEAR_NEED_IS && op->left == OTHER ? GROUP_CREATE : GROUP_NONE;
}

static void search_init(struct search *s, const struct linear_op *ops, uint32_t count,
                        uint32_t initial)
{
    *s = (struct search){.count = count, .head = count == 0 ? NONE : 0, .memo_size = MEMO_SIZE};
    s->nodes = must(calloc(count + 1u, sizeof *s->nodes));
    s->stack = must(calloc(count + 1u, sizeof *s->stack));
    s->memo = must(calloc(s->memo_size, sizeof *s->memo));
    for (uint32_t i = 0; i < count; i++) {
        s->nodes[i].op = ops[i];
        s->nodes[i].op.end = ops[i].maybe ? LINEAR_NEVER : ops[i].end;
    }
    qsort(s->nodes, count, sizeof *s->nodes, by_begin);
    number_states(s, &initial);
    s->state = initial;
    s->askers = must(calloc(s->states, sizeof *s->askers));
    s->writers = must(calloc(s->states, sizeof *s->writers));
    s->once = must(calloc(s->states, sizeof *s->once));
    s->hopeful = must(calloc(s->states, sizeof *s->hopeful));
    for (uint32_t i = 0; i < count; i++) {
        struct node *n = &s->nodes[i];

        if (n->op.maybe && n->op.left == s->state && s->state > OTHER) {
            n->op.writes = 0; /* it created the initial state */
        }
        n->mark[0] = mix(2 * i + 1);
        n->mark[1] = mix(2 * i + 2 + (1ull << 32));
        n->prev = i == 0 ? NONE : i - 1;
        n->next = i + 1 == count ? NONE : i + 1;
        n->twin = NONE;
        n->group = group_of(&n->op);
        for (uint32_t k = i; n->op.maybe && k-- > 0;) {
            if (s->nodes[k].op.maybe && same_effect(&s->nodes[k].op, &n->op)) {
                n->twin = k;
                break;
            }
        }
        account(s, n, 1);
    }
    for (uint32_t v = 0; v < s->states; v++) {
        s->once[v] = s->writers[v] <= 1;
    }
    memset(s->used, 0, sizeof s->used);
}

static void search_fini(struct search *s)
{
    free(s->nodes);
    free(s->stack);
    free(s->memo);
    free(s->askers);
    free(s->writers);
    free(s->once);
    free(s->hopeful);
}

static enum linear_verdict check_from(const struct linear_op *ops, uint32_t count, uint32_t initial,
                                      uint64_t steps_max, uint64_t *steps)
{
    struct search s;
    enum linear_verdict verdict;

    search_init(&s, ops, count, initial);
    verdict = search_run(&s, steps_max);
    if (steps != NULL) {
        *steps += s.steps;
    }
    search_fini(&s);
    return verdict;
}

/* Whether the value needed by ops[i] could be the initial one: it was not written by an answered
 * operation, and not tried before. */
static int could_be_initial(const struct linear_op *ops, uint32_t count, uint32_t i)
{
    const struct linear_op *op = &ops[i];
    int asks = op->need == LINEAR_NEED_IS || op->need == LINEAR_EXPIRES;

    for (uint32_t k = 0; k < count && asks; k++) {
        asks = !(ops[k].writes && !ops[k].maybe && ops[k].left == op->needed) &&
               !(k < i && ops[k].need == op->need && ops[k].needed == op->needed);
    }
    return asks && op->needed != LINEAR_ABSENT;
}

enum linear_verdict linear_check(const struct linear_op *ops, uint32_t count, uint32_t initial,
                                 uint64_t steps_max, uint64_t *ret_steps)
{
    enum linear_verdict verdict;

    if (count > LINEAR_OPS_MAX) {
        return LINEAR_UNDECIDED;
    }
    if (initial != LINEAR_ANY) {
        return check_from(ops, count, initial, steps_max, ret_steps);
    }
    /* Tries a value that no operation needs, no value, and each needed value that no operation
     * certainly wrote. */
    verdict = check_from(ops, count, UINT32_MAX - 1, steps_max, ret_steps);
    if (verdict == LINEAR_BAD) {
        verdict = check_from(ops, count, LINEAR_ABSENT, steps_max, ret_steps);
    }
    for (uint32_t i = 0; i < count && verdict == LINEAR_BAD; i++) {
        if (could_be_initial(ops, count, i)) {
            verdict = check_from(ops, count, ops[i].needed, steps_max, ret_steps);
        }
    }
    return verdict;
}

/* ---- the window ------------------------------------------------------------------------------ */

struct window {
    const struct linear_op *ops; /* [count] by begin */
    uint32_t count;
    uint64_t steps_max, *steps;
    struct linear_op *picked; /* [count] */
};

static int op_by_begin(const void *a, const void *b)
{
    const struct linear_op *x = a, *y = b;

    return x->begin < y->begin ? -1 : x->begin > y->begin;
}

/* The operations between the two times; those that extend over an edge count as unanswered. */
static uint32_t pick(const struct window *w, uint64_t from, uint64_t until)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < w->count; i++) {
        struct linear_op op = w->ops[i];

        if (op.begin > until || (!op.maybe && op.end < from)) {
            continue;
        }
        if (op.begin < from || op.end > until) {
            op.maybe = 1;
            /* Its response is outside, so it is unknown whether it needed its state. A conditional
             * write whose condition was false has no effect. */
            op.need = op.need == LINEAR_EXPIRES ? LINEAR_EXPIRES : LINEAR_NEED_NOTHING;
        }
        w->picked[n++] = op;
    }
    return n;
}

static int window_bad(const struct window *w, uint64_t from, uint64_t until)
{
    uint32_t n = pick(w, from, until);

    return linear_check(w->picked, n, from == 0 ? LINEAR_ABSENT : LINEAR_ANY, w->steps_max,
                        w->steps) == LINEAR_BAD;
}

static int by_time(const void *a, const void *b)
{
    const uint64_t *x = a, *y = b;

    return *x < *y ? -1 : *x > *y;
}

static void find_window(struct window *w, struct linear_report *ret)
{
    uint64_t *ends = must(calloc(w->count, sizeof *ends)), from = 0, until;
    uint32_t low = 0, high = 0, n = 0;

    for (uint32_t i = 0; i < w->count; i++) {
        if (!w->ops[i].maybe) {
            ends[n++] = w->ops[i].end;
        }
    }
    qsort(ends, n, sizeof *ends, by_time);
    for (high = n - 1; low < high;) { /* the first response that cannot be explained */
        uint32_t mid = low + (high - low) / 2;

        if (window_bad(w, 0, ends[mid])) {
            high = mid;
        } else {
            low = mid + 1;
        }
    }
    until = ends[low];
    for (low = 0, high = w->count;
         low + 1 < high;) { /* the last begin with which it still cannot */
        uint32_t mid = low + (high - low) / 2;

        if (w->ops[mid].begin <= until && window_bad(w, w->ops[mid].begin, until)) {
            low = mid;
            from = w->ops[mid].begin;
        } else {
            high = mid;
        }
    }
    ret->window_count = pick(w, from, until);
    ret->window = must(calloc(ret->window_count + 1u, sizeof *ret->window));
    for (uint32_t i = 0; i < ret->window_count; i++) {
        ret->window[i] = w->picked[i].tag;
    }
    free(ends);
}

enum linear_verdict linear_explain(const struct linear_op *ops, uint32_t count, uint64_t steps_max,
                                   struct linear_report *ret)
{
    struct linear_op *sorted;
    struct window w = {.count = count, .steps_max = steps_max, .steps = &ret->steps};
    enum linear_verdict verdict;

    *ret = (struct linear_report){0};
    verdict = linear_check(ops, count, LINEAR_ABSENT, steps_max, &ret->steps);
    if (verdict != LINEAR_BAD) {
        return verdict;
    }
    sorted = must(calloc(count, sizeof *sorted));
    for (uint32_t i = 0; i < count; i++) {
        sorted[i] = ops[i];
        sorted[i].tag = i;
    }
    qsort(sorted, count, sizeof *sorted, op_by_begin);
    w.ops = sorted;
    w.picked = must(calloc(count, sizeof *w.picked));
    find_window(&w, ret);
    free(w.picked);
    free(sorted);
    return LINEAR_BAD;
}
