/* SPDX-License-Identifier: MIT
 *
 * Parses the operators of a query; see parser.h. A stack of frames takes the place of recursion.
 *
 * From dialect 2 on, a space binds more tightly than a bar, and a minus, a tilde or a field applies
 * to one operand. In dialect 1, a bar binds more tightly, plain words that follow each other are
 * one operand, and those three operators reach further; see frame_reaches. */
#include <stdlib.h>

#include "parser.h"

#define DEPTH_MAX 256u

/* A parenthesis that is open, or an operator whose operands have not ended. */
struct frame {
    enum { FRAME_GROUP, FRAME_NOT, FRAME_OPTIONAL, FRAME_SCOPE } kind;
    const struct scope *scope;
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
    while (p->rest.len > 0 && !is_among(p->rest.ptr[0], "()[]{}|-~@%:") && !term_is_next(p) &&
           !has_prefix(p->rest, kvs_slice_str("=>"))) {
        p->rest = slice_from(p->rest, 1);
    }
}

/* A minus before a digit is the sign of a number. */
static int negation_is_next(const struct parser *p)
{
    return next_is(p, '-') && !term_is_next(p);
}

/* ---- frames ---------------------------------------------------------------------------------- */

static int tight_end(struct parser *p, struct frame *frame)
{
    struct node *n = frame->tight.node;

    frame->tight = (struct operands){0};
    return operands_add(p, &frame->loose, is_first_dialect(p) ? NODE_AND : NODE_OR, n);
}

static int frame_add(struct parser *p, struct frame *frame, struct node *n)
{
    int is_tight = is_first_dialect(p) ? frame->has_bar != 0 : !frame->has_bar;

    if (!is_tight && !tight_end(p, frame)) {
        return 0;
    }
    frame->has_operand = 1;
    frame->has_bar = 0;
    return operands_add(p, &frame->tight, is_first_dialect(p) ? NODE_OR : NODE_AND, n);
}

static int operand_expect(struct parser *p, const struct frame *top)
{
    return top->has_operand || syntax_error(p, "a word or a condition was expected");
}

/* Removes the top frame, and yields what it stands for. */
static int frame_pop(struct parser *p, struct stack *stack, struct node **ret)
{
    struct frame *top = top_of(stack);

    if (!operand_expect(p, top) || !tight_end(p, top)) {
        return 0;
    }
    stack->count--;
    *ret = top->loose.node;
    if (*ret == NULL || top->kind == FRAME_GROUP || top->kind == FRAME_SCOPE) {
        return 1;
    }
    *ret = node_wrap(p, top->kind == FRAME_NOT ? NODE_NOT : NODE_OPTIONAL, *ret);
    return *ret != NULL;
}

/* Whether a field follows, perhaps behind a bar, and the open operators include another field.
 * Redis would then look for words that are in both fields at once, and never find any. */
static int field_is_displaced(const struct parser *p, const struct stack *stack)
{
    struct parser ahead = *p;

    (void)text_skip(&ahead, "|");
    blanks_skip(&ahead);
    for (uint32_t i = stack->count - 1; stack->frames[i].kind != FRAME_GROUP; i--) {
        if (stack->frames[i].kind == FRAME_SCOPE) {
            return next_is(&ahead, '@');
        }
    }
    return 0;
}

/* Whether the operator on top, which has an operand, also applies to what follows. This is the
 * precedence that the grammar of Redis has for dialect 1. */
static int frame_reaches(const struct parser *p, struct stack *stack)
{
    if (!is_first_dialect(p) || p->rest.len == 0 || is_among(p->rest.ptr[0], ")~=") ||
        field_is_displaced(p, stack)) {
        return 0;
    }
    switch (top_of(stack)->kind) {
    case FRAME_NOT:
        return !negation_is_next(p) && !next_is(p, '"');
    case FRAME_SCOPE:
        return next_is(p, '|');
    default:
        return 1;
    }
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

/* Applies its attributes, adds it to its frame, and ends the operators that reach no further. */
static int operand_end(struct parser *p, struct stack *stack, struct node *n)
{
    if (arrow_skip(p, "{") && !attributes_take(p, n)) {
        return 0;
    }
    separators_skip(p);
    while (frame_add(p, top_of(stack), n)) {
        if (top_of(stack)->kind == FRAME_GROUP || frame_reaches(p, stack)) {
            return 1;
        }
        if (!frame_pop(p, stack, &n)) {
            return 0;
        }
    }
    return 0;
}

/* Whether the word ismissing and a parenthesis are next. */
static int missing_is_next(const struct parser *p)
{
    struct parser ahead = *p;

    if (!word_is(name_take(&ahead.rest), "ismissing")) {
        return 0;
    }
    blanks_skip(&ahead);
    return next_is(&ahead, '(');
}

/* One term, or in dialect 1 the plain words that follow each other. */
static int terms_take(struct parser *p, const struct scope *scope, struct node **ret)
{
    int is_list = is_first_dialect(p) && plain_word_is_next(p);
    struct operands terms = {0};

    do {
        if (!term_take(p, scope, ret) || !operands_add(p, &terms, NODE_AND, *ret)) {
            return 0;
        }
        separators_skip(p);
    } while (is_list && plain_word_is_next(p) && !missing_is_next(p));
    *ret = terms.node;
    return 1;
}

static int field_part_take(struct parser *p, struct stack *stack)
{
    const struct scope *scope;
    struct node *n = NULL;

    if (!predicate_take(p, top_of(stack)->scope, &n, &scope)) {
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
    if (negation_is_next(p)) {
        return text_skip(p, "-") && frame_push(p, stack, (struct frame){.kind = FRAME_NOT});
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
        if (!frame_pop(p, stack, &n)) {
            return 0;
        }
    } else if (missing_is_next(p)) {
        (void)name_take(&p->rest);
        if (!missing_take(p, &n)) {
            return 0;
        }
    } else if (next_is(p, '%')) {
        return refuse_unsupported(p->step, "fuzzy words such as %word%");
    } else if (!term_is_next(p)) {
        return syntax_error(p, "this character is not expected here");
    } else if (!terms_take(p, top->scope, &n)) {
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

static void word_register(struct query *q, struct node *word)
{
    if (word->pattern == EXACT) {
        word->digests[0] = word_digest(word->text);
        word->digests[1] = word_digest(word->stem.len > 0 ? word->stem : word->text);
    }
    for (const struct node *n = word; n != NULL; n = n->parent) {
        if (n->kind == NODE_NOT) {
            return;
        }
    }
    word->is_scored = 1;
    word->word_number = q->word_count++;
    word->next_word = q->words;
    q->words = word;
}

static int tree_check(struct parser *p, struct node *root)
{
    for (struct node *n = node_first(root); n != NULL; n = node_next(n, root)) {
        if (n->kind == NODE_WORD) {
            word_register(p->query, n);
        } else if (n->kind == NODE_TAGS) {
            qsort(n->tags, n->tag_count, sizeof *n->tags, slices_compare);
        }
        if (!step_spend(p->step, 1 + (uint64_t)4 * n->tag_count)) {
            return 0;
        }
        n->has_words = n->kind == NODE_WORD;
        n->is_positional = n->kind == NODE_WORD || n->kind == NODE_OR;
        for (const struct node *child = n->first; child != NULL; child = child->next) {
            n->has_words |= n->kind != NODE_NOT && n->kind != NODE_OPTIONAL && child->has_words;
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
    if (!frame_pop(&p, &stack, &ret->root)) {
        return 0;
    }
    if (ret->root == NULL && ret->nearest != NULL) { /* its filter has only stop words */
        ret->root = node_new(&p, NODE_ALL);
        return ret->root != NULL;
    }
    return ret->root == NULL || tree_check(&p, ret->root);
}
