/* SPDX-License-Identifier: MIT
 *
 * Parses what follows the name of a field; see parser.h. */
#include <math.h>

#include "parser.h"

#define NO_END ((double)INFINITY)

static struct node *predicate_new(struct parser *p, enum node_kind kind, const struct field *f)
{
    struct node *n = node_new(p, kind);

    if (n != NULL) {
        n->field = f;
    }
    return n;
}

static int number_take(struct parser *p, double *ret)
{
    struct kvs_slice text;
    int is_negated;

    blanks_skip(p);
    is_negated = has_prefix(p->rest, kvs_slice_str("-$"));
    if (is_negated || has_prefix(p->rest, kvs_slice_str("+$"))) {
        p->rest = slice_from(p->rest, 1);
    }
    if (!value_take(p, &text)) {
        return 0;
    }
    if (!number_parse(text, ret)) {
        (void)refuse(p->step, "Syntax error: '%.*s' is not a number", SHOWN(text));
        return 0;
    }
    *ret = is_negated ? -*ret : *ret;
    blanks_skip(p);
    (void)text_skip(p, ",");
    return 1;
}

/* ---- numbers --------------------------------------------------------------------------------- */

/* The nearest number beyond an excluded end. Nothing lies beyond an infinite one. */
static double end_exclude(double end, double toward)
{
    return end == toward ? (double)NAN : nextafter(end, toward);
}

static int end_take(struct parser *p, double toward, double *ret)
{
    int is_excluded;

    blanks_skip(p);
    is_excluded = text_skip(p, "(");
    if (!number_take(p, ret)) {
        return 0;
    }
    if (is_excluded) {
        *ret = end_exclude(*ret, toward);
    }
    return 1;
}

static int range_take(struct parser *p, struct node *n)
{
    int is_excluded;

    blanks_skip(p);
    is_excluded = next_is(p, '(');
    if (!end_take(p, NO_END, &n->low)) {
        return 0;
    }
    if (next_is(p, ']') && !is_excluded) {
        n->high = n->low;
        return 1;
    }
    return end_take(p, -NO_END, &n->high);
}

static int comparison_take(struct parser *p, const struct field *f, struct node **ret)
{
    enum { EQUAL, UNEQUAL, AT_LEAST, AT_MOST, ABOVE, BELOW, COUNT };
    static const char *const OPERATORS[COUNT] = {"==", "!=", ">=", "<=", ">", "<"};
    struct node *n = predicate_new(p, NODE_NUMBER, f);
    int how = 0;

    while (how < COUNT && !text_skip(p, OPERATORS[how])) {
        how++;
    }
    if (how == COUNT) {
        return syntax_error(p, "a colon was expected after the name of the field");
    }
    if (n == NULL || !field_expect(p, f, FIELD_NUMERIC) || !number_take(p, &n->low)) {
        return 0;
    }
    n->high = n->low;
    if (how == AT_LEAST || how == ABOVE) {
        n->low = how == ABOVE ? end_exclude(n->low, NO_END) : n->low;
        n->high = NO_END;
    } else if (how == AT_MOST || how == BELOW) {
        n->high = how == BELOW ? end_exclude(n->high, -NO_END) : n->high;
        n->low = -NO_END;
    }
    *ret = how == UNEQUAL ? node_wrap(p, NODE_NOT, n) : n;
    return *ret != NULL;
}

/* ---- places and vectors ---------------------------------------------------------------------- */

static int circle_take(struct parser *p, struct node *n)
{
    static const char *const UNITS[] = {"m", "km", "mi", "ft", NULL};
    static const double METERS[] = {1, 1000, 1609.34, 0.3048};
    struct kvs_slice name;
    int unit;

    if (!number_take(p, &n->longitude) || !number_take(p, &n->latitude)) {
        return 0;
    }
    if (fabs(n->longitude) > 180 || fabs(n->latitude) > LATITUDE_MAX) {
        return refuse(p->step, "ERR a longitude is at most 180, and a latitude at most 85.05");
    }
    if (!number_take(p, &n->high) || !value_take(p, &name)) {
        return 0;
    }
    if (n->high < 0) {
        return refuse(p->step, "ERR a radius must not be negative");
    }
    unit = word_among(name, UNITS);
    if (unit < 0) {
        return refuse(p->step, "ERR the unit of a radius is m, km, mi or ft, not '%.*s'",
                      SHOWN(name));
    }
    n->high *= METERS[unit];
    return 1;
}

int vector_take(struct parser *p, struct node *n)
{
    const struct field *f = n->field;
    struct kvs_slice given;
    char *decoded;

    if (!text_expect(p, "$") || !parameter_take(p, &given)) {
        return 0;
    }
    if (given.len != vector_given_size(f)) {
        return refuse(p->step,
                      "ERR the vector of the query has %zu bytes, but '%.*s' needs %zu: %u numbers "
                      "of the type %s",
                      given.len, SHOWN(f->name), vector_given_size(f), f->dimensions,
                      ELEMENT_NAMES[f->element]);
    }
    decoded = step_alloc(p->step, 1, vector_size(f));
    if (decoded == NULL) {
        return 0;
    }
    if (!vector_of_bytes(f, given, decoded)) {
        return refuse(p->step, "ERR the vector of the query has a number that is not finite");
    }
    n->text = kvs_slice(decoded, vector_size(f));
    return step_spend(p->step, f->dimensions / 4);
}

static int vector_range_take(struct parser *p, struct node *n)
{
    blanks_skip(p);
    if (!word_is(name_take(&p->rest), "VECTOR_RANGE")) {
        return syntax_error(p, "VECTOR_RANGE was expected for a vector");
    }
    if (!number_take(p, &n->high)) {
        return 0;
    }
    if (n->high < 0 && n->field->metric != METRIC_IP) {
        return refuse(p->step, "ERR a radius must not be negative");
    }
    return vector_take(p, n);
}

/* What is between the brackets. */
static int bracketed_take(struct parser *p, const struct field *f, struct node **ret)
{
    struct node *n = predicate_new(p, NODE_NUMBER, f);

    if (n == NULL) {
        return 0;
    }
    *ret = n;
    if (f->type == FIELD_GEO) {
        n->kind = NODE_CIRCLE;
        return circle_take(p, n);
    }
    if (f->type == FIELD_VECTOR) {
        n->kind = NODE_VECTOR;
        return vector_range_take(p, n);
    }
    return field_expect(p, f, FIELD_NUMERIC) && range_take(p, n);
}

/* ---- fields ---------------------------------------------------------------------------------- */

/* For words in the field `f`, and in those that follow it after bars. */
static int scope_take(struct parser *p, const struct field *f, const struct scope *outer,
                      const struct scope **ret)
{
    struct scope *scope = step_alloc(p->step, 1, sizeof *scope);

    if (scope == NULL) {
        return 0;
    }
    *ret = scope;
    for (;;) {
        if (!field_expect(p, f, FIELD_TEXT)) {
            return 0;
        }
        if (scope_has(outer, f->number)) {
            scope_add(scope, f->number);
        }
        blanks_skip(p);
        if (!text_skip(p, "|")) {
            return 1;
        }
        blanks_skip(p);
        (void)text_skip(p, "@");
        if (!field_name_take(p, &f)) {
            return 0;
        }
    }
}

int predicate_take(struct parser *p, const struct scope *outer, struct node **ret,
                   const struct scope **ret_scope)
{
    const struct field *f;

    *ret_scope = NULL;
    if (!field_name_take(p, &f)) {
        return 0;
    }
    blanks_skip(p);
    if (next_is(p, '|')) {
        return scope_take(p, f, outer, ret_scope) && text_expect(p, ":");
    }
    if (!text_skip(p, ":")) {
        return comparison_take(p, f, ret);
    }
    blanks_skip(p);
    if (text_skip(p, "{")) {
        return field_expect(p, f, FIELD_TAG) && tags_take(p, f, ret);
    }
    if (text_skip(p, "[")) {
        return bracketed_take(p, f, ret) && text_expect(p, "]");
    }
    if (next_is(p, '|')) {
        return syntax_error(p, "a word was expected");
    }
    return scope_take(p, f, outer, ret_scope);
}

int missing_take(struct parser *p, struct node **ret)
{
    const struct field *f;

    if (!text_expect(p, "(") || !text_expect(p, "@") || !field_name_take(p, &f)) {
        return 0;
    }
    if (!field_has(f, INDEX_MISSING)) {
        return refuse(p->step, "ERR for ismissing, the field '%.*s' needs INDEXMISSING",
                      SHOWN(f->name));
    }
    *ret = predicate_new(p, NODE_MISSING, f);
    return *ret != NULL && text_expect(p, ")");
}

int query_restrict(struct step *s, struct query *q, struct arguments filter)
{
    const struct query_options options = {.nearness.slop = -1};
    struct parser p = {.step = s, .options = &options, .query = q};
    struct operands both = {q->root, 1};
    const struct field *f;
    struct node *n;

    if (!field_resolve(&p, *filter.at++, &f)) {
        return 0;
    }
    if (!field_expect(&p, f, filter.end - filter.at == 2 ? FIELD_NUMERIC : FIELD_GEO)) {
        return 0;
    }
    kvs_buf_clear(&s->text);
    for (; arguments_remain(&filter); filter.at++) {
        kvs_buf_append(&s->text, filter.at->ptr, filter.at->len);
        kvs_buf_append_str(&s->text, " ");
    }
    p.all = p.rest = kvs_buf_slice(&s->text);
    if (!step_check(s, &s->text) || !bracketed_take(&p, f, &n)) {
        return 0;
    }
    blanks_skip(&p);
    if (p.rest.len > 0) {
        return syntax_error(&p, "a filter has one value in each argument");
    }
    if (q->root == NULL) {
        return 1;
    }
    if (!operands_add(&p, &both, NODE_AND, n)) {
        return 0;
    }
    q->root = both.node;
    return 1;
}
