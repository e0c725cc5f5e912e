/* SPDX-License-Identifier: MIT
 *
 * Parses the operators of a query; see parser.h. A stack of frames takes the place of recursion.
 *
 * From dialect 2 on, a space binds more tightly than a bar, and a minus or a field applies to one
 * operand. In dialect 1, a bar binds more tightly, and words that follow each other are one
 * operand. */
#include "parser.h"

#define DEPTH_MAX 256u

/* A parenthesis that is open, or an operator that waits for its operand. */
struct frame {
    enum { FRAME_GROUP, FRAME_NOT, FRAME_OPTIONAL, FRAME_SCOPE } kind;
    const struct scope *scope;
    /* For a group: */
    struct operands loose, tight; /* those of the two operators; `tight` is one of `loose` */
    uint32_t has_operand;         /* since its beginning, or since the last bar */
    uint32_t has_bar;
};

struct stack {
    struct frame frames[DEPTH_MAX];
    uint32_t count;
};

static struct frame *top_of(struct stack *stack)
{
    return &stack->frames[stack->count - 1];
}

static int frame_push(struct parser *p, struct stack *stack, struct frame frame)
{
    if (stack->count == DEPTH_MAX) {
        return refuse(p->step, "ERR a query may be nested %u levels deep", DEPTH_MAX);
    }
    frame.scope = frame.scope != NULL ? frame.scope : top_of(stack)->scope;
    stack->frames[stack->count++] = frame;
    return 1;
}

/* Skips blanks, and the punctuation that has no meaning in a query. */
static void separators_skip(struct parser *p)
{
    while (p->rest.len > 0 && !term_is_next(p) && !has_prefix(p->rest, kvs_slice_str("=>"))) {
        if (p->rest.ptr[0] != '\0' && strchr("()[]{}|-~@%:", p->rest.ptr[0]) != NULL) {
            return;
        }
        p->rest = slice_from(p->rest, 1);
    }
}

/* ---- groups ---------------------------------------------------------------------------------- */

static int is_first_dialect(const struct parser *p)
{
    return p->options->dialect == 1;
}

static int tight_end(struct parser *p, struct frame *group)
{
    struct node *n = group->tight.node;

    group->tight = (struct operands){0};
    return operands_add(p, &group->loose, is_first_dialect(p) ? NODE_AND : NODE_OR, n);
}

static int group_add(struct parser *p, struct frame *group, struct node *n)
{
    int is_tight = is_first_dialect(p) ? group->has_bar != 0 : !group->has_bar;

    if (!is_tight && !tight_end(p, group)) {
        return 0;
    }
    group->has_operand = 1;
    group->has_bar = 0;
    return operands_add(p, &group->tight, is_first_dialect(p) ? NODE_OR : NODE_AND, n);
}

static int operand_expect(struct parser *p, const struct frame *top)
{
    if (top->kind != FRAME_GROUP || !top->has_operand) {
        return syntax_error(p, "a word or a condition was expected");
    }
    return 1;
}

static int group_end(struct parser *p, struct frame *group, struct node **ret)
{
    if (!operand_expect(p, group) || !tight_end(p, group)) {
        return 0;
    }
    *ret = group->loose.node;
    return 1;
}

/* ---- operands -------------------------------------------------------------------------------- */

/* Skips an arrow and this bracket, if both are next. */
static int arrow_skip(struct parser *p, const char *bracket)
{
    struct kvs_slice before = p->rest;

    blanks_skip(p);
    if (text_skip(p, "=>")) {
        blanks_skip(p);
        if (text_skip(p, bracket)) {
            return 1;
        }
    }
    p->rest = before;
    return 0;
}

/* Applies its attributes and the operators before it, and adds it to its group. */
static int operand_end(struct parser *p, struct stack *stack, struct node *n)
{
    if (arrow_skip(p, "{") && !attributes_take(p, n)) {
        return 0;
    }
    for (; top_of(stack)->kind != FRAME_GROUP; stack->count--) {
        if (n == NULL || top_of(stack)->kind == FRAME_SCOPE) {
            continue;
        }
        /* An optional part would only change the score. */
        n = top_of(stack)->kind == FRAME_NOT ? node_negate(p, n) : node_new(p, NODE_ALL);
        if (n == NULL) {
            return 0;
        }
    }
    return group_add(p, top_of(stack), n);
}

static int missing_is_next(const struct parser *p)
{
    const size_t len = strlen("ismissing(");

    return p->rest.len >= len && word_is(kvs_slice(p->rest.ptr, len), "ismissing(");
}

/* For dialect 1: the terms that follow each other. */
static int term_list_take(struct parser *p, const struct scope *scope, struct node **ret)
{
    struct operands terms = {0};

    do {
        if (!term_take(p, scope, ret) || !operands_add(p, &terms, NODE_AND, *ret)) {
            return 0;
        }
        separators_skip(p);
    } while (term_is_next(p) && !missing_is_next(p));
    *ret = terms.node;
    return 1;
}

/* In dialect 1, a field also applies to the terms behind a bar. */
static int term_lists_take(struct parser *p, const struct frame *top, struct node **ret)
{
    struct operands lists = {0};

    for (;;) {
        struct kvs_slice before;

        if (!term_list_take(p, top->scope, ret) || !operands_add(p, &lists, NODE_OR, *ret)) {
            return 0;
        }
        before = p->rest;
        if (top->kind != FRAME_SCOPE || !text_skip(p, "|")) {
            break;
        }
        separators_skip(p);
        if (!term_is_next(p)) {
            p->rest = before;
            break;
        }
    }
    *ret = lists.node;
    return 1;
}

static int field_part_take(struct parser *p, struct stack *stack)
{
    const struct scope *scope;
    struct node *n = NULL;

    if (!predicate_take(p, &n, &scope)) {
        return 0;
    }
    if (scope != NULL) {
        return frame_push(p, stack, (struct frame){.kind = FRAME_SCOPE, .scope = scope});
    }
    return operand_end(p, stack, n);
}

/* Reads one operator, parenthesis or operand. */
static int part_take(struct parser *p, struct stack *stack)
{
    struct frame *top = top_of(stack);
    struct node *n = NULL;

    if (text_skip(p, "(")) {
        return frame_push(p, stack, (struct frame){.kind = FRAME_GROUP});
    }
    if (text_skip(p, "-")) {
        return frame_push(p, stack, (struct frame){.kind = FRAME_NOT});
    }
    if (text_skip(p, "~")) {
        return frame_push(p, stack, (struct frame){.kind = FRAME_OPTIONAL});
    }
    if (text_skip(p, "@")) {
        return field_part_take(p, stack);
    }
    if (next_is(p, '|')) {
        if (!operand_expect(p, top)) {
            return 0;
        }
        top->has_operand = 0;
        top->has_bar = 1;
        return text_skip(p, "|");
    }
    if (stack->count > 1 && text_skip(p, ")")) {
        if (!group_end(p, top, &n)) {
            return 0;
        }
        stack->count--;
    } else if (missing_is_next(p)) {
        p->rest = slice_from(p->rest, strlen("ismissing("));
        if (!missing_take(p, &n)) {
            return 0;
        }
    } else if (next_is(p, '%')) {
        return refuse_unsupported(p->step, "fuzzy words such as %word%");
    } else if (!term_is_next(p)) {
        return syntax_error(p, "this character is not expected here");
    } else if (is_first_dialect(p) ? !term_lists_take(p, top, &n) : !term_take(p, top->scope, &n)) {
        return 0;
    }
    return operand_end(p, stack, n);
}

/* ---- the whole query ------------------------------------------------------------------------- */

/* SLOP and INORDER need the place of each operand in the text, which only a word has. */
static int nearness_check(struct parser *p, struct node *n)
{
    uint32_t with_words = 0, positional = 0;

    for (const struct node *child = n->first; child != NULL; child = child->next) {
        with_words += child->has_words;
        positional += child->is_positional;
    }
    if (with_words < 2) {
        n->nearness = (struct nearness){.slop = -1};
    }
    if (n->nearness.slop < 0 && !n->nearness.is_ordered) {
        return 1;
    }
    if (positional < with_words) {
        return refuse_unsupported(p->step, "SLOP or INORDER for phrases and nested groups");
    }
    if (positional > NEAR_COUNT_MAX) {
        return refuse(p->step, "ERR SLOP and INORDER apply to at most %u words", NEAR_COUNT_MAX);
    }
    return 1;
}

static int tree_check(struct parser *p, struct node *root)
{
    for (struct node *n = node_first(root); n != NULL; n = node_next(n, root)) {
        n->has_words = n->kind == NODE_WORD;
        n->is_positional = n->kind == NODE_WORD || n->kind == NODE_OR;
        for (const struct node *child = n->first; child != NULL; child = child->next) {
            n->has_words |= n->kind != NODE_NOT && child->has_words;
            n->is_positional &= child->is_positional;
        }
        if (n->kind == NODE_AND && !nearness_check(p, n)) {
            return 0;
        }
    }
    return 1;
}

int query_parse(struct step *s, const struct schema *schema, const struct query_options *options,
                struct kvs_slice text, struct query *ret)
{
    struct parser p = {.step = s, .options = options, .query = ret, .all = text, .rest = text};
    struct stack stack;

    *ret = (struct query){.schema = schema};
    stack.frames[0] = (struct frame){.kind = FRAME_GROUP, .scope = &options->scope};
    stack.count = 1;
    separators_skip(&p);
    if (p.rest.len == 0) {
        return 1;
    }
    for (; p.rest.len > 0 && ret->nearest == NULL; separators_skip(&p)) {
        int goes_on =
            stack.count == 1 && arrow_skip(&p, "[") ? nearest_take(&p) : part_take(&p, &stack);

        if (!goes_on || !step_spend(s, 1)) {
            return 0;
        }
    }
    if (p.rest.len > 0) {
        return syntax_error(&p, "KNN must be the last part of a query");
    }
    if (stack.count > 1 && top_of(&stack)->kind == FRAME_GROUP) {
        return syntax_error(&p, "a closing parenthesis is missing");
    }
    if (!group_end(&p, top_of(&stack), &ret->root)) {
        return 0;
    }
    return ret->root == NULL || tree_check(&p, ret->root);
}
